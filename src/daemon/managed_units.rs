//! Follows the systemd units in the configuration: gates them, so that only the cluster starts them,
//! and records their own timeouts for the policy engine.

mod hand_starts;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::watch;

use crate::cib::{Cib, Command, config::constraint};
use crate::clock::Mono;
use crate::coordinator::ownership;
use crate::executor::agent::AgentEnvironment;
use crate::executor::agent::systemd::unit_gate::ExclusiveUnits;
use crate::executor::agent::systemd::{self, inspection, unit_gate};
use crate::policy::facts::{self, unit_timeouts};
use crate::raft::Raft;
use crate::terms::{AgentName, NodeId, NodeName, RscId, Standard};
use crate::xml::Element;
use crate::{clock, coordinator, incidents};

/// How soon an edited unit file is noticed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// How soon unfinished work is continued.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The units of the configuration.
#[derive(Debug, Default, PartialEq, Eq)]
struct Units {
    /// The agent types, as the resources name them.
    kinds: BTreeSet<String>,
    exclusive: ExclusiveUnits,
    /// The units of the unmanaged resources among those, by resource.
    unmanaged: BTreeMap<String, String>,
}

/// Returns the units that are gated on this node.
pub(crate) fn exclusive_units(cib: &Cib, node: &str) -> ExclusiveUnits {
    units_of(cib, node).exclusive
}

/// Whether the cluster manages a resource with this unit, and only other nodes own it.
pub(crate) async fn runs_elsewhere(
    raft: Raft,
    node: NodeName,
    resource: RscId,
    unit: String,
) -> bool {
    // A node that has just joined may be probed before it has applied the log.
    let state = raft.barrier().await.unwrap_or_else(|_| raft.local());
    let owners = Vec::from_iter(ownership::owners_of(&state.cib, resource.as_str()));
    if owners.is_empty() || owners.iter().any(|it| it.node() == node.as_str()) {
        return false;
    }
    let units = exclusive_units(&state.cib, node.as_str());
    units.managed.contains(&unit) || units.scripts.contains(&unit)
}

/// Gates each set of units that is sent, which must be that of the current configuration.
/// Only the system's own daemon, `is_system`, writes to `/etc`.
pub(crate) fn spawn_gate(
    agent_env: AgentEnvironment,
    is_system: bool,
) -> watch::Sender<ExclusiveUnits> {
    let (sender, mut sets) = watch::channel(ExclusiveUnits::default());
    if is_system && agent_env.units.is_dir() {
        tokio::spawn(async move {
            let (mut is_open, mut is_current, mut last_error) =
                (sets.changed().await.is_ok(), true, None);
            while is_open {
                let units = sets.borrow_and_update().clone();
                let result = unit_gate::set_gated(&agent_env, &units, is_current).await;
                let is_done = matches!(result, Ok(true));
                let error = result.err().map(|e| e.to_string());
                if let Some(e) = error.as_ref().filter(|_| error != last_error) {
                    tracing::warn!(
                        "failed to update the drop-ins of managed units, so one may start at boot: {e}"
                    );
                }
                last_error = error;
                // A unit may get new parts, and an unmanaged one may be started or stopped by hand.
                let pause = if is_done {
                    REFRESH_INTERVAL + 5 * RETRY_INTERVAL
                } else {
                    RETRY_INTERVAL
                };
                let next = tokio::time::timeout(pause, sets.changed()).await;
                (is_open, is_current) = (
                    !matches!(next, Ok(Err(_))),
                    next.is_ok() || is_current && !is_done,
                );
            }
        });
    }
    sender
}

fn units_of(cib: &Cib, node: &str) -> Units {
    if !has_units(cib) {
        return Units::default();
    }
    let mut root = cib.root().clone();
    root.child_or_new("status").retain_children(|_| false);
    let facts = facts::read(&root, &clock::input_at(clock::wall_s()));
    let in_maintenance = facts
        .nodes
        .iter()
        .any(|it| it.name == node && it.maintenance);
    // Where the cluster does not look for a resource, its unit may serve something else.
    let constraints = cib
        .section("constraints")
        .into_iter()
        .flat_map(Element::children);
    let limited = constraints.filter(|it| {
        it.get("resource-discovery")
            .is_some_and(|it| it != "always")
    });
    let undiscovered: BTreeSet<&str> = limited.flat_map(constraint::referenced_resources).collect();
    let mut units = Units::default();
    for (at, rsc) in facts.rscs.enumerate() {
        let agent = AgentName::new(&rsc.agent.class, None, &rsc.agent.kind);
        let has_unit = matches!(
            agent.standard(),
            Standard::Systemd | Standard::Service | Standard::Lsb
        );
        if !rsc.is_primitive() || !has_unit || !systemd::is_valid_name(&agent.kind) {
            continue;
        }
        units
            .kinds
            .extend(systemd::is_unit(&agent).then(|| agent.kind.clone()));
        // The cluster itself may need a cloned unit, such as a VPN, before it can start anything.
        let top = &facts.rscs[facts.root_of(at)];
        let is_exclusive = top.clone_facts().is_none()
            && top.bundle().is_none()
            && [rsc, top]
                .iter()
                .all(|it| !undiscovered.contains(it.xml_id.as_str()));
        let (name, all) = (systemd::unit_name(&agent.kind), &mut units.exclusive);
        if !is_exclusive {
            all.others.insert(name);
        } else if rsc.flags.managed && !in_maintenance {
            match systemd::is_unit(&agent) {
                true => all.managed.insert(name),
                false => all.scripts.insert(name),
            };
        } else {
            if ownership::owners_of(cib, rsc.xml_id.as_str()).any(|it| it.node() != node) {
                all.elsewhere.insert(name.clone());
            }
            all.unmanaged.insert(name.clone());
            units.unmanaged.insert(rsc.xml_id.to_string(), name);
        }
    }
    units
}

/// Runs for as long as the daemon does. `probe` has a resource probed on all nodes, or returns false.
pub(super) async fn run_loop<F: Future<Output = bool> + Send>(
    raft: Raft,
    me: NodeId,
    agent_env: AgentEnvironment,
    is_system: bool,
    probe: impl Fn(String) -> F + Send + Sync + 'static,
) {
    if !agent_env.units.is_dir() {
        return;
    }
    let unmanaged = hand_starts::spawn(raft.clone(), me, agent_env.clone(), probe);
    let (mut states, gate) = (raft.watch(), spawn_gate(agent_env.clone(), is_system));
    // Asking systemd about every unit is too slow for each change of the configuration.
    let (mut known, mut timeouts, mut refresh_at) = (None, None, Mono(0));
    loop {
        // An outdated configuration would release units.
        while !raft.removed() && raft.barrier().await.is_err() {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        if raft.removed() {
            gate.send_replace(ExclusiveUnits::default());
            return std::future::pending().await;
        }
        let cib = states.borrow_and_update().cib.clone();
        let (input, node) = (cib.clone(), agent_env.node.clone());
        let read = tokio::task::spawn_blocking(move || units_of(&input, node.as_str()));
        let Ok(units) = read.await else { return };
        if known.as_ref() != Some(&units) || Mono::now() >= refresh_at {
            refresh_at = Mono::now().plus(REFRESH_INTERVAL.as_millis() as u64 / 2);
            gate.send_replace(units.exclusive.clone());
            unmanaged.send_replace(units.unmanaged.clone());
            timeouts = read_timeouts(&agent_env, &units.kinds).await;
            known = Some(units);
        }
        if let Some(timeouts) = timeouts
            .clone()
            .filter(|it| recorded(&cib, me).is_some_and(|old| old != it))
        {
            let state = Element::new("node_state").with("id", me.to_string());
            let command = Command::modify("status", state.with(unit_timeouts::ATTRIBUTE, timeouts));
            let _ = incidents::write_status(&raft, command).await;
        }
        let changed = states.wait_for(|now| {
            let is_same = |(a, b): (&Element, &Element)| a.ptr_eq(b);
            !now.cib
                .configuration()
                .zip(cib.configuration())
                .is_some_and(is_same)
                || recorded(&now.cib, me) != recorded(&cib, me)
                || now.was_removed(me)
        });
        if let Ok(Err(_)) = tokio::time::timeout(REFRESH_INTERVAL, changed).await {
            return;
        }
    }
}

fn has_units(cib: &Cib) -> bool {
    let all = cib.section("resources").into_iter();
    (all.flat_map(Element::descendants))
        .any(|it| matches!(it.get("class"), Some("systemd" | "service" | "lsb")))
}

/// Returns this node's record, or `None` if it has no state yet.
fn recorded(cib: &Cib, me: NodeId) -> Option<&str> {
    let state = coordinator::state_of(cib, me)?;
    Some(state.get(unit_timeouts::ATTRIBUTE).unwrap_or_default())
}

async fn read_timeouts(agent_env: &AgentEnvironment, kinds: &BTreeSet<String>) -> Option<String> {
    let mut entries = Vec::new();
    for kind in kinds {
        let read = inspection::timeouts_us(agent_env, kind);
        let timeouts = tokio::time::timeout(Duration::from_secs(10), read)
            .await
            .ok()?
            .ok()?;
        entries.extend(timeouts.map(|(start, stop)| unit_timeouts::entry(kind, start, stop)));
    }
    Some(entries.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    #[test]
    fn only_single_instance_units_are_gated() {
        let unit = |id: &str, body: &str| {
            format!("<primitive id='{id}' class='systemd' type='{id}'>{body}</primitive>")
        };
        let unmanaged = "<meta_attributes id='m'><nvpair id='p' name='is-managed' value='false'/>\
                         </meta_attributes>";
        let text = format!(
            "<cib><configuration><resources><group id='g'>{}</group><clone id='c'>{}</clone>{}{}{}\
             </resources><constraints><rsc_location id='l' rsc='own' node='n1' score='-INFINITY' \
             resource-discovery='never'/></constraints></configuration></cib>",
            unit("db", ""),
            unit("vpn", ""),
            unit("old", unmanaged),
            unit("own", ""),
            unit("../elsewhere", ""),
        );
        let units = units_of(&Cib::parse(text, &Limits::CIB).unwrap(), "n1");
        assert_eq!(Vec::from_iter(units.exclusive.managed), ["db.service"]);
        assert_eq!(Vec::from_iter(units.exclusive.unmanaged), ["old.service"]);
        assert_eq!(units.kinds.len(), 4);
    }
}
