//! Follows the systemd units in the configuration: gates them, so that only the cluster starts them,
//! and records their own timeouts for the policy engine.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::watch;

use crate::cib::{Cib, Command, config::constraint};
use crate::executor::agent::AgentEnvironment;
use crate::executor::agent::systemd::boot_gate::ExclusiveUnits;
use crate::executor::agent::systemd::{self, boot_gate, inspection};
use crate::policy::facts::{self, unit_timeouts};
use crate::raft::Raft;
use crate::terms::NodeId;
use crate::xml::Element;
use crate::{clock, coordinator, incidents};

/// How soon an edited unit file is noticed, and a failure is retried.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// The units of the configuration.
#[derive(Debug, Default, PartialEq, Eq)]
struct Units {
    /// The agent types, as the resources name them.
    kinds: BTreeSet<String>,
    exclusive: ExclusiveUnits,
}

/// Returns the units that are gated on this node.
pub(crate) fn exclusive_units(cib: &Cib, node: &str) -> ExclusiveUnits {
    units_of(cib, node).exclusive
}

/// Gates each set of units that is sent. Only the system's own daemon, `is_system`, writes to `/etc`.
pub(crate) fn spawn_gate(
    agent_env: AgentEnvironment,
    is_system: bool,
) -> watch::Sender<ExclusiveUnits> {
    let (sender, mut sets) = watch::channel(ExclusiveUnits::default());
    if is_system && agent_env.units.is_dir() {
        tokio::spawn(async move {
            let mut is_open = sets.changed().await.is_ok();
            while is_open {
                let units = sets.borrow_and_update().clone();
                if let Err(e) = boot_gate::set_gated(&agent_env, &units).await {
                    tracing::warn!(
                        "failed to update the drop-ins of managed units, so one may start at boot: {e}"
                    );
                }
                // An unmanaged unit may be started or stopped by hand.
                let next = tokio::time::timeout(REFRESH_INTERVAL, sets.changed()).await;
                is_open = !matches!(next, Ok(Err(_)));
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
        let agent = crate::terms::AgentName::new(&rsc.agent.class, None, &rsc.agent.kind);
        if !rsc.is_primitive() || !systemd::is_unit(&agent) || !systemd::is_valid_name(&agent.kind)
        {
            continue;
        }
        units.kinds.insert(rsc.agent.kind.to_string());
        // The cluster itself may need a cloned unit, such as a VPN, before it can start anything.
        let top = &facts.rscs[facts.root_of(at)];
        let is_exclusive = top.clone_facts().is_none()
            && top.bundle().is_none()
            && [rsc, top]
                .iter()
                .all(|it| !undiscovered.contains(it.xml_id.as_str()));
        let set = match rsc.flags.managed && !in_maintenance {
            true => &mut units.exclusive.managed,
            false => &mut units.exclusive.unmanaged,
        };
        set.extend(is_exclusive.then(|| systemd::unit_name(&rsc.agent.kind)));
    }
    units
}

/// Runs for as long as the daemon does.
pub(super) async fn run_loop(raft: Raft, me: NodeId, agent_env: AgentEnvironment, is_system: bool) {
    if !agent_env.units.is_dir() {
        return;
    }
    // A log that is still being replayed would release the units.
    while raft.barrier().await.is_err() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let (mut states, gate) = (raft.watch(), spawn_gate(agent_env.clone(), is_system));
    loop {
        let cib = states.borrow_and_update().cib.clone();
        let (input, node) = (cib.clone(), agent_env.node.clone());
        let read = tokio::task::spawn_blocking(move || units_of(&input, node.as_str()));
        let Ok(units) = read.await else { return };
        gate.send_replace(units.exclusive);
        let timeouts = read_timeouts(&agent_env, &units.kinds).await;
        if let Some(timeouts) =
            timeouts.filter(|it| recorded(&cib, me).is_some_and(|old| old != it))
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
        });
        if let Ok(Err(_)) = tokio::time::timeout(REFRESH_INTERVAL, changed).await {
            return;
        }
    }
}

fn has_units(cib: &Cib) -> bool {
    let all = cib.section("resources").into_iter();
    (all.flat_map(Element::descendants))
        .any(|it| matches!(it.get("class"), Some("systemd" | "service")))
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
