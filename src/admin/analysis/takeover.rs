//! Computes how long recovery waits after a node fails, and which resources stay blocked until an
//! operator confirms that the node is off.

use std::collections::BTreeMap;

use crate::cib::Cib;
use crate::cib::status::node_state::NodeState;
use crate::coordinator::ownership::{
    self, Backstop, Exposure, GATE_MARGIN_MS, LeaseExpiryAction, OwnershipEntry,
};
use crate::policy::facts::Facts;
use crate::presence::Timing;
use crate::rpc::ClusterStatus;
use crate::show;
use crate::terms::span::readable;
use crate::xml::Element;

/// The time from a node's failure until one of its resources may start elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TakeoverDelay {
    /// Milliseconds until the node's run lease has expired and its gate has cut the resource off.
    Isolation(u64),
    /// Milliseconds until the node's watchdog has reset it.
    Watchdog(u64),
    /// Milliseconds until the node's run lease has expired and the time allowed for stopping the
    /// resource (its stop budget) has passed.
    Budget(u64),
    /// Milliseconds until fencing begins. The wait is shorter if the fence device reports the node
    /// as off.
    Fencing(u64),
    /// The node keeps running the resource, so recovery waits for proof that the node is off.
    Confirmation,
}

impl TakeoverDelay {
    /// Returns the wait, excluding the time that a fence device takes.
    pub fn ms(self) -> Option<u64> {
        match self {
            Self::Isolation(ms) | Self::Watchdog(ms) | Self::Budget(ms) | Self::Fencing(ms) => {
                Some(ms)
            }
            Self::Confirmation => None,
        }
    }

    /// Returns the machine-readable name of this kind of delay.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Isolation(_) => "isolation",
            Self::Watchdog(_) => "watchdog",
            Self::Budget(_) => "stop-budget",
            Self::Fencing(_) => "fencing",
            Self::Confirmation => "confirmation",
        }
    }

    /// Describes the wait as text.
    pub fn text(self) -> String {
        match self {
            Self::Isolation(ms) => {
                format!("after {} (its lease ends, which cuts it off)", readable(ms))
            }
            Self::Watchdog(ms) => format!("after {} (watchdog)", readable(ms)),
            Self::Budget(ms) => format!("after {} (lease and stop budget)", readable(ms)),
            Self::Fencing(ms) => format!("after {} plus the fence device's time", readable(ms)),
            Self::Confirmation => "when the node returns, or after crm node clearstate".into(),
        }
    }
}

/// Returns the takeover delay of each resource on the given nodes. Empty if the CIB has no
/// ownership record (`<ownership>`, which lists where each resource may be active).
pub fn takeover_delays(
    cib: &Cib,
    facts: &Facts,
    cluster: Option<&ClusterStatus>,
    nodes: &[String],
) -> BTreeMap<String, TakeoverDelay> {
    let timing = cluster.and_then(|it| it.more.timing);
    let timing: Timing = timing.unwrap_or(Timing::NORMAL);
    let options =
        crate::policy::EffectiveOptions::evaluate(cib, &crate::clock::input_at(facts.now_s));
    let loss_ms = crate::presence::loss_timeout_ms(options.as_cib(), &timing);
    let lease_ms = timing.run_lease_ms(loss_ms) + timing.drift_ms;
    let protections = show::protections(cib, facts);
    let mut delays = BTreeMap::new();
    for owner in ownership::owners(cib).filter(|it| nodes.iter().any(|node| node == it.node())) {
        let protection = protections.iter().find(|it| it.node == owner.node());
        let watchdog_ms =
            owner_node_state(cib, owner).and_then(|it| it.get("watchdog-ms")?.parse().ok());
        let watchdog = watchdog_ms.filter(|ms: &u64| *ms > 0);
        let watchdog = watchdog.map(|ms| TakeoverDelay::Watchdog(lease_ms + ms));
        let commitment = owner.commitment();
        let short_ms = commitment.and_then(|it| it.short_lease_wait_ms(timing.drift_ms));
        let delay = match (protection.map(|it| it.by), commitment) {
            (Some(show::Mechanism::Fencing | show::Mechanism::Watchdog), Some(it))
                if it.is_gated =>
            {
                TakeoverDelay::Budget(short_ms.unwrap_or(lease_ms))
            }
            (Some(show::Mechanism::Fencing), _) => TakeoverDelay::Fencing(loss_ms),
            (Some(show::Mechanism::Watchdog), _) if facts.options.fencing_enabled => {
                watchdog.unwrap_or(TakeoverDelay::Confirmation)
            }
            (Some(show::Mechanism::Nothing), _) => TakeoverDelay::Confirmation,
            (Some(show::Mechanism::Lease | show::Mechanism::Watchdog), Some(it)) => {
                match it.on_loss {
                    LeaseExpiryAction::Keep => TakeoverDelay::Confirmation,
                    LeaseExpiryAction::Stop | LeaseExpiryAction::Demote
                        if owner.may_outlast(it) =>
                    {
                        TakeoverDelay::Confirmation
                    }
                    // The entry of a failed stop does not expire with its budget.
                    LeaseExpiryAction::Stop if owner.stop_failed() => {
                        watchdog.unwrap_or(TakeoverDelay::Confirmation)
                    }
                    LeaseExpiryAction::Ignore => continue,
                    LeaseExpiryAction::Stop | LeaseExpiryAction::Demote => {
                        let budget = match it.isolation.ms() {
                            Some(..=GATE_MARGIN_MS) => {
                                TakeoverDelay::Isolation(lease_ms + it.wait_ms())
                            }
                            // It waits for the stop of a resource that uses it.
                            Some(_) => TakeoverDelay::Budget(lease_ms + it.wait_ms()),
                            None => {
                                TakeoverDelay::Budget(short_ms.unwrap_or(lease_ms + it.budget_ms))
                            }
                        };
                        watchdog
                            .filter(|it| it.ms() < budget.ms())
                            .unwrap_or(budget)
                    }
                }
            }
            _ => continue,
        };
        let longest = delays
            .entry(owner.base_resource().to_owned())
            .or_insert(delay);
        *longest = delay.max(*longest);
    }
    delays
}

/// Whether killing the known processes of a resource may leave it running, so that `stop-grace` has no effect.
pub(crate) fn survives_kill(owner: OwnershipEntry<'_>) -> bool {
    owner.commitment().is_some_and(|it| {
        it.backstop != Backstop::Kill || it.isolation.exposure() == Some(Exposure::OutsideCgroup)
    })
}

/// Says why a lost node must be given the time to stop a service.
pub(crate) fn describe_exposure(exposure: Exposure) -> &'static str {
    match exposure {
        Exposure::SharedStorage => "it can write to storage that another node may write too",
        Exposure::OutsideCgroup => "part of it may run outside its cgroup",
        Exposure::OwnNetwork => "it has a network of its own, or a packet socket",
        Exposure::LocalProxy => {
            "it listens only on a Unix socket, and has neither an address nor a proxy as a member"
        }
        Exposure::NoGate => {
            "its node's kernel cannot cut it off the network; that node's log says why"
        }
    }
}

fn owner_node_state<'a>(cib: &'a Cib, owner: OwnershipEntry<'_>) -> Option<&'a Element> {
    cib.status()?.child_by_id("node_state", owner.node_id())
}

/// Returns the resources that may still be active on offline nodes.
pub(crate) fn blocking_owners(cib: &Cib) -> impl Iterator<Item = OwnershipEntry<'_>> {
    let is_offline = move |owner: &OwnershipEntry<'_>| {
        owner_node_state(cib, *owner).is_none_or(|state| match state.get("remote_node") {
            Some("true") => NodeState::read(state).in_ccm.unwrap_or(0) == 0,
            _ => !NodeState::read(state).is_active(),
        })
    };
    let blocks = |owner: &OwnershipEntry<'_>| match owner.commitment().map(|it| it.on_loss) {
        Some(LeaseExpiryAction::Ignore) => false,
        Some(LeaseExpiryAction::Demote) => owner.is_promoted(),
        _ => !owner.is_on_guest(),
    };
    ownership::owners(cib).filter(blocks).filter(is_offline)
}

/// If a resource is down only because it may still be active on a node that is offline, says how long that lasts.
pub(crate) fn describe_wait(
    cib: &Cib,
    facts: &Facts,
    rsc: crate::policy::RscIdx,
) -> Option<String> {
    let parts = Vec::from_iter(facts.leaves(rsc).into_iter().map(|it| &facts.rscs[it]));
    let is_waiting = |id: &str| {
        parts
            .iter()
            .all(|it| it.xml_id != id || it.active.is_empty())
    };
    let mut owners = Vec::from_iter(blocking_owners(cib));
    owners.retain(|it| {
        parts.iter().any(|part| part.xml_id == it.base_resource()) && is_waiting(it.base_resource())
    });
    let (id, node) = (&facts.rscs[rsc].xml_id, owners.first()?.node());
    let delays = takeover_delays(cib, facts, None, &[node.to_owned()]);
    let delay = owners
        .iter()
        .filter_map(|it| delays.get(it.base_resource()))
        .max();
    let when = match delay.and_then(|it| it.ms()) {
        Some(ms) => format!(
            "It starts elsewhere {} after the loss, when {node} must have stopped it. ",
            readable(ms)
        ),
        None => String::new(),
    };
    Some(format!(
        "{id} does not run, because it may still be active on {node}, which is lost. {when}If {node} is off, `crm node clearstate {node}` ends the wait."
    ))
}

/// Returns one line for each offline node that may still run resources: whether the wait ends by
/// itself, and the remedy.
pub fn describe_blocking_nodes(cib: &Cib, facts: &Facts) -> Vec<String> {
    let mut by_node: BTreeMap<&str, Vec<OwnershipEntry<'_>>> = BTreeMap::new();
    for owner in blocking_owners(cib) {
        by_node.entry(owner.node()).or_default().push(owner);
    }
    let line = |(node, owners): (&str, Vec<OwnershipEntry<'_>>)| {
        const SHOWN: usize = 5;
        let names: Vec<&str> = owners.iter().take(SHOWN).map(|it| it.resource()).collect();
        let more = match owners.len() - names.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let delays = takeover_delays(cib, facts, None, &[node.to_owned()]);
        let timed_ms = |owner: &OwnershipEntry<'_>| match delays.get(owner.base_resource())? {
            TakeoverDelay::Isolation(ms)
            | TakeoverDelay::Watchdog(ms)
            | TakeoverDelay::Budget(ms) => Some(*ms),
            TakeoverDelay::Fencing(_) | TakeoverDelay::Confirmation => None,
        };
        let all_ms: Option<Vec<u64>> = owners.iter().map(timed_ms).collect();
        let end = match all_ms.and_then(|it| it.into_iter().max()) {
            Some(ms) => format!(
                "The wait ends by itself about {} after the loss. ",
                readable(ms)
            ),
            None => String::new(),
        };
        format!(
            "RECOVERY BLOCKED: {}{more} may still be active on {node}. {end}If {node} is off, or you \
             have stopped these resources there: crm node clearstate {node}",
            names.join(", ")
        )
    };
    by_node.into_iter().map(line).collect()
}

/// Returns one line for each node that has stopped responding but still counts as online, with what
/// the recovery of its resources waits for.
pub fn describe_unresponsive_nodes(facts: &Facts, cluster: &ClusterStatus) -> Vec<String> {
    let line = |entry: &systole_protocol::rpc::details::UnresponsivePeer| {
        let mut members = cluster.members.iter();
        let name = &members.find(|it| entry.id == it.id)?.name;
        let node = facts.node_by_name(name.as_str())?;
        let left_s = entry.lease_left_ms.div_ceil(1000);
        let awaited = match (facts.options.fencing_enabled, left_s) {
            (true, _) => "it to be declared lost and fenced".to_owned(),
            (false, 0) => "its resources' stop budgets to pass".to_owned(),
            (false, _) => format!(
                "its run lease to end, in about {left_s} s at most (leases last longer shortly \
                 after a daemon has started)"
            ),
        };
        (cluster.quorate && facts.nodes[node].online)
            .then(|| format!("NOT RESPONDING: {name}. Recovery waits for {awaited}"))
    };
    cluster.more.unresponsive.iter().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::facts::facts_of;
    use crate::xml::{Limits, parse};

    fn cib(n2: &str) -> Cib {
        cib_with_vm(n2, "on-loss='keep'")
    }

    fn cib_with_vm(n2: &str, vm: &str) -> Cib {
        let text = format!(
            "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1' epoch='5'><configuration>\
             <crm_config><cluster_property_set id='o'><nvpair id='s' name='stonith-enabled' value='false'/>\
             </cluster_property_set></crm_config>\
             <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources/><constraints/>\
             </configuration><status>\
             <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member'/>\
             <node_state id='2' uname='n2' {n2}/><ownership>\
             <owner id='ip@2' resource='ip' node-id='2' node='n2' on-loss='stop' budget-ms='350' short-lease-ms='1100'/>\
             <owner id='fs@2' resource='fs' node-id='2' node='n2' on-loss='stop' budget-ms='60200'/>\
             <owner id='vm@2' resource='vm' node-id='2' node='n2' {vm} budget-ms='200'/>\
             </ownership></status></cib>"
        );
        Cib::new(parse(&text, &Limits::CIB).unwrap())
    }

    fn delays_of(cib: &Cib) -> Vec<TakeoverDelay> {
        let delays = takeover_delays(cib, &facts_of(cib), None, &["n2".to_owned()]);
        ["ip", "fs", "vm"].map(|id| delays[id]).into()
    }

    const ONLINE: &str = "in_ccm='true' crmd='online' join='member'";
    const OFFLINE: &str = "in_ccm='false' crmd='offline' join='down'";

    fn blocking_lines(cib: &Cib) -> Vec<String> {
        describe_blocking_nodes(cib, &facts_of(cib))
    }

    #[test]
    fn a_watchdog_shortens_only_long_budgets() {
        let (address, needs_confirmation) =
            (TakeoverDelay::Budget(1_550), TakeoverDelay::Confirmation);
        assert_eq!(
            delays_of(&cib(ONLINE)),
            [address, TakeoverDelay::Budget(65_500), needs_confirmation]
        );
        let with_watchdog = cib(&format!("{ONLINE} watchdog-ms='5000'"));
        assert_eq!(
            delays_of(&with_watchdog),
            [address, TakeoverDelay::Watchdog(10_300), needs_confirmation]
        );
    }

    #[test]
    fn owners_on_an_offline_node_are_listed_with_remedy() {
        assert_eq!(blocking_lines(&cib(ONLINE)), [""; 0]);
        let lines = blocking_lines(&cib(OFFLINE));
        assert_eq!(lines.len(), 1);
        assert!(lines[0].contains("ip, fs, vm may still be active on n2"));
        assert!(lines[0].ends_with("crm node clearstate n2"));
    }

    #[test]
    fn only_a_wait_that_ends_by_itself_has_a_duration() {
        let line = |vm| blocking_lines(&cib_with_vm(OFFLINE, vm)).remove(0);
        let end = format!("ends by itself about {} after", readable(65_500));
        assert!(line("on-loss='stop'").contains(&end));
        for vm in ["on-loss='keep'", "on-loss='stop' stop-failed='true'"] {
            assert!(!line(vm).contains("by itself"), "{vm}");
            let delays = delays_of(&cib_with_vm(OFFLINE, vm));
            assert_eq!(delays[2], TakeoverDelay::Confirmation, "{vm}");
        }
    }
}
