//! Rejects an address resource with a node's own address. Its probe would find it active on that
//! node, its stop would cut the node off, and the node would be fenced.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use systole_host::vip::list;

use super::dry_run_cib;
use crate::cib::{Cib, Command, Op};
use crate::outcome::Failure;
use crate::raft::State;
use crate::terms::{AgentName, CrmExit, NodeName};
use crate::xml::Element;

pub(super) fn check(state: &State, command: &Command) -> Result<(), Failure> {
    if command.is_status_only() {
        return Ok(());
    }
    let members = state.members.values();
    let owners: BTreeMap<IpAddr, &NodeName> = members
        .flat_map(|it| it.addresses.iter().map(|at| (at.ip(), &it.name)))
        .collect();
    // Skip the dry run if the write names no such address.
    if !names_address(command, &|ip| owners.contains_key(&ip)) {
        return Ok(());
    }
    let Some(after) = dry_run_cib(&state.cib, command) else {
        return Ok(());
    };
    // A configuration that an earlier release accepted stays editable.
    let (old, new) = (managed_addresses(&state.cib), managed_addresses(&after));
    let mut added = new.difference(&old);
    match added.find_map(|(id, ip)| Some((id, ip, owners.get(ip)?))) {
        None => Ok(()),
        Some((id, ip, node)) => Err((
            CrmExit::UNSAFE,
            format!(
                "nothing was changed: resource {id}: {ip} is the address of node {node}, which \
                 would lose it. Give the resource an address that no node uses"
            ),
        )),
    }
}

fn names_address(command: &Command, is_wanted: &impl Fn(IpAddr) -> bool) -> bool {
    if let Op::CommitTransaction(parts) = &command.op {
        return parts.iter().any(|it| names_address(it, is_wanted));
    }
    let elements = command
        .input
        .iter()
        .flat_map(|it| it.descendants().chain([it]));
    let values = elements.filter_map(|it| it.get("value"));
    values.flat_map(list::ips).any(is_wanted)
}

/// Returns each address resource's id with each of its addresses.
fn managed_addresses(cib: &Cib) -> BTreeSet<(&str, IpAddr)> {
    let all = cib.section("resources").into_iter();
    let primitives = all
        .flat_map(Element::descendants)
        .filter(|it| it.is("primitive"));
    let mut found = BTreeSet::new();
    for primitive in primitives {
        let (Some(id), Some(kind @ ("IPaddr" | "IPaddr2" | list::AGENT))) =
            (primitive.id(), primitive.get("type"))
        else {
            continue;
        };
        let agent = AgentName::new("ocf", primitive.get("provider"), kind);
        let sets = primitive.children_named("instance_attributes");
        for pair in sets.flat_map(|it| it.children_named("nvpair")) {
            let text = |name| pair.get(name).unwrap_or_default().to_owned();
            let ips = list::ips_of(&agent, &[(text("name"), text("value"))]);
            found.extend(ips.into_iter().map(|ip| (id, ip)));
        }
    }
    found
}
