//! Generates a clone for each virtual server, and the constraints between that clone and the
//! server's address. The clone is ready on all nodes before the address starts.

use std::collections::BTreeSet;

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, VirtualServerBlock};
use crate::import::keepalived::read::server_text;
use crate::import::note::BlockSyntaxError;

use super::alert::MailSubjects;
use super::params::{Params, format_per_host};
use super::{FailoverUnit, unique_id};

/// Generates all virtual servers. `placed` holds the failover units with their resource names.
/// Returns the names of the clones.
pub(super) fn write(
    hosts: &[HostConfig],
    placed: &[(&FailoverUnit<'_>, String)],
    subjects: &mut MailSubjects,
    builder: &mut ImportBuilder,
) -> Result<Vec<String>, BlockSyntaxError> {
    let mut names: Vec<&str> = Vec::new();
    for server in hosts.iter().flat_map(|host| &host.servers) {
        if !names.contains(&server.name.as_str()) {
            names.push(&server.name);
        }
    }
    let mut clones = Vec::new();
    for name in names {
        let has =
            |host: &'_ HostConfig| host.servers.iter().position(|server| server.name == *name);
        let per_host: Vec<(&HostConfig, &VirtualServerBlock)> = hosts
            .iter()
            .filter_map(|host| Some((host, &host.servers[has(host)?])))
            .collect();
        clones.push(write_virtual_server(
            &per_host, hosts, placed, subjects, builder,
        )?);
    }
    Ok(clones)
}

fn write_virtual_server(
    per_host: &[(&HostConfig, &VirtualServerBlock)],
    hosts: &[HostConfig],
    placed: &[(&FailoverUnit<'_>, String)],
    subjects: &mut MailSubjects,
    builder: &mut ImportBuilder,
) -> Result<String, BlockSyntaxError> {
    let (_, first) = per_host[0];
    let at = &first.at;
    let without: Vec<&str> = hosts
        .iter()
        .filter(|host| !per_host.iter().any(|(has, _)| has.name == host.name))
        .map(|host| host.name.as_str())
        .collect();
    if !without.is_empty() {
        let text = format!(
            "the virtual server must run on every host that can hold its address, so it also runs \
             on {}, whose keepalived.conf does not define it",
            without.join(", ")
        );
        builder.note_no_equivalent(at, first.name.as_str(), text);
    }
    // Hosts without their own definition use that of the first host.
    let params: Vec<(&str, Params)> = hosts
        .iter()
        .map(|host| {
            let own = per_host.iter().find(|(has, _)| has.name == host.name);
            let (from, server) = own.unwrap_or(&per_host[0]);
            (host.name.as_str(), parameters(from, server))
        })
        .collect();
    let name = unique_id(&first.name, builder);
    builder.add_statement(
        at,
        &format!(
            "primitive {name} ocf:systole:VirtualServer {} op start interval=0 timeout=20s op stop interval=0 timeout=20s op \
             monitor interval=5s timeout=20s",
            format_per_host(&params)
        ),
    )?;
    let clone = unique_id(&format!("{name}-all"), builder);
    builder.add_statement(at, &format!("clone {clone} {name}"))?;
    subjects.add_virtual_server(&name, first);
    let addresses: BTreeSet<_> = per_host
        .iter()
        .flat_map(|(_, server)| &server.addresses)
        .collect();
    let mut has_address = false;
    for (unit, vip) in placed {
        let mut instances = unit.instances();
        // A firewall mark does not identify an address, so it may belong to any failover unit.
        let is_related = addresses.is_empty()
            || instances.any(|(_, it)| {
                it.addresses
                    .iter()
                    .any(|address| addresses.contains(&address.ip))
            });
        if !is_related {
            continue;
        }
        has_address = true;
        // The IPVS table is set up before the address starts, but later health check failures do
        // not stop the address.
        //
        // The location rule has a positive score. The address therefore leaves a node that reaches
        // too few real servers only if another node reaches enough of them. A negative score would
        // stop the address when no node reaches enough.
        //
        // The colocation score is finite, so that the address stays up when this virtual server
        // stops. Other services may be using the address.
        for line in [
            format!("order {name}-before-{vip} Optional: {clone} {vip}"),
            format!("colocation {vip}-beside-{name} 1000: {vip} {clone}"),
            format!("location {vip}-sees-{name} {vip} rule 1000: lb-{name} eq 1"),
        ] {
            builder.add_statement(at, &line)?;
        }
    }
    if !has_address {
        builder.note_no_equivalent(
            at,
            first.name.as_str(),
            "no vrrp_instance has this virtual server's address; if another resource provides it, \
             colocate the two: crm configure colocation ID inf: ADDRESS CLONE",
        );
    }
    Ok(clone)
}

pub(super) fn parameters(host: &HostConfig, server: &VirtualServerBlock) -> Params {
    let mut params = vec![
        ("address", server.frontends.join(", ")),
        ("config", server_text(&server.config)),
    ];
    let globals = &host.globals;
    // This agent separates user and group with a space.
    let user = globals.user.as_ref().map(|user| user.replace(':', " "));
    params.extend(user.map(|user| ("user", user)));
    if !globals.lvs_params.contains_key("network_namespace") {
        params.extend(
            globals
                .namespace
                .clone()
                .map(|namespace| ("network_namespace", namespace)),
        );
    }
    params.extend(
        globals
            .lvs_params
            .iter()
            .map(|(name, value)| (*name, value.clone())),
    );
    params
}
