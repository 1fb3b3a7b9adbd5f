//! Turns fencing back on once every node has a working device, if Systole has turned it off.

use std::time::Duration;

use systole_admin::ops::facts::facts_of;
use systole_cluster::readiness::{FencingCoverage, ReadinessRequest};

use super::Service;
use crate::cib::config::automatic::{AUTO_FENCING, FENCING_ENABLED, remove_options};
use crate::cib::config::options;
use crate::cib::{Cib, Command, edit::conditional_patch};
use crate::clock;
use crate::policy::facts::NodeKind;
use crate::terms::NodeName;
use crate::xml::Element;

/// The pause after a test that could not be completed.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// Whether each node can be fenced as far as the record knows, and none would be fenced at once.
fn is_covered(cib: &Cib) -> bool {
    let facts = &facts_of(cib);
    let nodes = |kind| {
        let all = facts
            .node_order
            .iter()
            .filter(move |it| facts.node_kind(**it) == kind);
        all.map(|it| &facts.nodes[*it])
    };
    let name = |it: &crate::policy::facts::Node| NodeName::from(it.name.as_str());
    let input = clock::input_at(clock::wall_s());
    let coverage = FencingCoverage::new(cib, &input, nodes(NodeKind::Cluster).map(name));
    let mut targets = nodes(NodeKind::Cluster).chain(nodes(NodeKind::Remote));
    // A failed stop has its node fenced.
    let has_failed_stop = facts
        .rscs
        .iter()
        .any(|it| it.flags.failed && it.flags.blocked);
    // So may any other failure, with `on-fail=fence`.
    let is_fencing_due = || {
        let enabled = Cib::new(without_options(cib, &FENCING_ENABLED));
        facts_of(&enabled).nodes.iter().any(|it| it.unclean)
    };
    nodes(NodeKind::Cluster).count() > 1
        && !has_failed_stop
        && !is_fencing_due()
        && targets.all(|it| it.online && coverage.obstacle(&name(it)).is_none())
}

fn without_options(cib: &Cib, names: &[&str]) -> Element {
    let mut new = cib.root().clone();
    remove_options(new.child_or_new("configuration"), names);
    new
}

/// Returns the write that deletes these options.
fn deletion(cib: &Cib, names: &[&str]) -> Command {
    conditional_patch(cib.root(), &without_options(cib, names))
}

fn has_device(cib: &Cib) -> bool {
    let mut all = cib
        .section("resources")
        .into_iter()
        .flat_map(|it| it.descendants());
    all.any(|it| it.get("class") == Some("stonith"))
}

impl Service {
    /// Runs for as long as the daemon does.
    pub(crate) async fn run_auto_fencing(&self) {
        let mut states = self.raft.watch();
        loop {
            let state = states.borrow_and_update().clone();
            let cib = &state.cib;
            let is_due = self.raft.leadership().borrow().mine
                && state.trial.is_none()
                && options::boolean(cib, AUTO_FENCING);
            if is_due && clock::effective_options(cib).fencing_enabled() {
                // An administrator has turned it on, and may later turn it off for good.
                let _ = self.write_options(deletion(cib, &[AUTO_FENCING])).await;
            } else if is_due
                && has_device(cib)
                && is_covered(cib)
                && !self.test_and_enable(cib).await
            {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            if states.changed().await.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns false if the test must be repeated. A device that fails is on record afterwards.
    async fn test_and_enable(&self, tested: &Cib) -> bool {
        let responses = crate::readiness::broadcast(self, &ReadinessRequest::Refresh).await;
        let is_complete = !responses.is_empty() && responses.iter().all(|it| it.1.is_ok());
        let Some(state) = self.raft.barrier().await.ok().filter(|_| is_complete) else {
            return false;
        };
        let cib = &state.cib;
        if cib.configuration() != tested.configuration() || !is_covered(cib) {
            return true;
        }
        tracing::info!("turning fencing on: every node has a device that has passed its test");
        let names = [&FENCING_ENABLED[..], &[AUTO_FENCING]].concat();
        self.write_options(deletion(cib, &names)).await.is_ok()
    }
}
