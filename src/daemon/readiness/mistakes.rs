//! Finds mistakes in the configuration that no agent would report.

use std::collections::BTreeMap;
use std::path::Path;

use systole_admin::analysis::readiness::Candidate;
use systole_cluster::readiness::{Fault, FaultKind};

use crate::executor::agent::systemd::{self, unit_gate::SYSTEM_UNITS};
use crate::raft::Member;

/// Returns a fault for each resource that has the address or the unit of another one.
pub(super) fn find_duplicates(resources: &[Candidate]) -> Vec<Fault> {
    let mut first = BTreeMap::new();
    let faults = resources.iter().filter_map(|it| {
        let keys = if it.is_address() {
            Vec::from_iter(
                systole_host::vip::list::ips_of(&it.agent, &it.params)
                    .iter()
                    .map(|ip| (ip.to_string(), it.param("nic"))),
            )
        } else {
            Vec::from_iter(systemd::is_unit(&it.agent).then(|| (unit_behind(&it.agent.kind), None)))
        };
        let cause = keys.into_iter().find_map(|key| {
            let other = first
                .insert(key.clone(), &it.id)
                .filter(|other| **other != it.id)?;
            Some(format!("{other} also manages {}", key.0))
        })?;
        Some(Fault::new(FaultKind::Misconfigured, &it.id, &cause))
    });
    faults.collect()
}

/// Returns the name of the unit without `.service`, or that of its target if it is an alias.
fn unit_behind(kind: &str) -> String {
    let name = systemd::unit_name(kind);
    let directories = [
        SYSTEM_UNITS,
        "/usr/lib/systemd/system",
        "/lib/systemd/system",
    ];
    let link = (directories.iter()).find_map(|it| Path::new(it).join(&name).read_link().ok());
    let target = link.as_deref().and_then(|it| it.file_name()?.to_str());
    // A masked unit links to /dev/null, and an instance to its template.
    let target = target.filter(|it| it.contains('.') && !it.contains("@."));
    target.unwrap_or(&name).trim_end_matches(".service").into()
}

/// Returns a mistake in the operations that shows only in a move.
pub(super) fn check_operations(resource: &Candidate, members: &[Member]) -> Option<Fault> {
    let mut words = resource
        .health_checks
        .iter()
        .filter_map(|it| it.split_once("://")?.1.split(['/', ':']).next());
    let owner = words.find_map(|host| {
        members.iter().find(|it| {
            it.addresses
                .iter()
                .any(|it| !it.ip().is_loopback() && host.parse() == Ok(it.ip()))
        })
    });
    let cause = match (owner, resource.stop_timeout_ms) {
        (Some(node), _) if members.len() > 1 => {
            format!("its health check always tests node {}", node.name)
        }
        (_, ms @ 1..1000) => {
            format!("its stop timeout is only {ms} ms, so a stop may get its node fenced")
        }
        _ => return None,
    };
    Some(Fault::new(FaultKind::Misconfigured, &resource.id, &cause))
}
