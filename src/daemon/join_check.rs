//! Verifies that the cluster reaches a node that has just joined and started.

use std::time::Duration;

use systole_admin::access;
use systole_admin::analysis::readiness::current_faults;
use systole_admin::ops::{cluster::cluster_status, facts::facts_of, readiness};

use crate::addresses::format_addresses;

use crate::clock::Mono;
use crate::outcome::{Failure, warn};
use crate::rpc::{NodeConfig, Paths};
use crate::terms::CrmExit;

const CONTACT_TIMEOUT_MS: u64 = 60_000;
/// How long the readiness checks wait for the node to come online.
const ONLINE_TIMEOUT_MS: u64 = 10_000;

fn poll(limit_ms: u64, mut is_done: impl FnMut() -> bool) -> bool {
    let deadline = Mono::now().plus(limit_ms);
    while !is_done() {
        if Mono::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    true
}

/// Waits until the leader has connected to this node, then warns of the node's faults.
pub(super) fn verify(paths: &Paths, config: &NodeConfig) -> Result<(), Failure> {
    let (daemon, name) = (
        &mut *access::connect_to_socket(paths.socket.clone()),
        config.name.as_str(),
    );
    let has_leader = || cluster_status(daemon).is_ok_and(|it| it.leader.is_some() && it.index > 0);
    if !poll(CONTACT_TIMEOUT_MS, has_leader) {
        let text = format!(
            "{name} has joined and its daemon runs, but the cluster has never reached it at {}. \
             Open that TCP port, and the next one for TCP and UDP; the node then comes online by \
             itself. If the address is wrong, use `systole set-address`",
            format_addresses(&config.addresses)
        );
        return Err((CrmExit::UNSATISFIED, text));
    }
    poll(ONLINE_TIMEOUT_MS, || {
        let is_online = |cib| {
            facts_of(&cib)
                .nodes
                .iter()
                .any(|it| it.name == config.name && it.online && !it.pending)
        };
        !config.role.runs_resources() || daemon.cib().is_ok_and(is_online)
    });
    readiness::refresh(daemon);
    let faults = daemon
        .cib()
        .map(|it| current_faults(&it))
        .unwrap_or_default();
    let own = faults
        .iter()
        .filter(|it| it.subject == name || it.nodes.iter().any(|it| it == name));
    own.for_each(|it| warn(&it.text));
    Ok(())
}
