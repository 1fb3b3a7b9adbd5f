//! Has an unmanaged unit probed when it is started by hand on this node. Otherwise the node on which it
//! ran before would start it again after a boot.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::cib::Cib;
use crate::coordinator::{self, ownership};
use crate::executor::agent::{AgentEnvironment, systemd::inspection};
use crate::raft::Raft;
use crate::terms::NodeId;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// With many units, the pause is this multiple of the time that their queries take.
const PAUSE_FACTOR: u32 = 20;
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// Whether the cluster has probed a resource on this node, and counts it as stopped there.
fn counts_as_stopped(cib: &Cib, resource: &str, me: NodeId) -> bool {
    let histories =
        coordinator::state_of(cib, me).and_then(|it| it.descend(&["lrm", "lrm_resources"]));
    histories.is_some_and(|it| it.child_by_id("lrm_resource", resource).is_some())
        && ownership::owners_of(cib, resource).all(|it| it.node_id() != me.to_string())
}

/// Watches each set of units that is sent, by resource.
pub(super) fn spawn<F: Future<Output = bool> + Send>(
    raft: Raft,
    me: NodeId,
    agent_env: AgentEnvironment,
    probe: impl Fn(String) -> F + Send + Sync + 'static,
) -> watch::Sender<BTreeMap<String, String>> {
    let (sender, mut sets) = watch::channel(BTreeMap::<String, String>::new());
    tokio::spawn(async move {
        // A probe may disagree, so each start gets one.
        let mut probed = BTreeSet::new();
        loop {
            let (units, began) = (sets.borrow_and_update().clone(), Instant::now());
            probed.retain(|it| units.contains_key(it));
            for (resource, unit) in &units {
                if !counts_as_stopped(&raft.local().cib, resource, me) {
                    continue;
                }
                let active = inspection::active_parts(&agent_env, unit);
                if active.await.unwrap_or_default().is_empty() {
                    probed.remove(resource);
                } else if !probed.contains(resource) && probe(resource.clone()).await {
                    probed.insert(resource.clone());
                }
            }
            let pause = match units.is_empty() {
                true => Duration::MAX,
                false => (began.elapsed() * PAUSE_FACTOR).clamp(POLL_INTERVAL, MAX_PAUSE),
            };
            if let Ok(Err(_)) = timeout(pause, sets.changed()).await {
                return;
            }
        }
    });
    sender
}
