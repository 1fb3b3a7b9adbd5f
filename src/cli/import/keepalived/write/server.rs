//! Generates a clone for each virtual server, or one for many, and the constraints between it and the
//! server's address. The clone is ready on all nodes before the address starts.

use std::collections::BTreeSet;

use systole_host::balance::director::{self, LISTS, MAX_LIST_BYTES, Member};

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, VirtualServerBlock};
use crate::import::keepalived::read::server_text;
use crate::import::note::{BlockSyntaxError, SourceLocation};

use super::alert::MailSubjects;
use super::params::{Params, format_per_host};
use super::{FailoverUnit, MAX_SEPARATE, unique_id};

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
    let mut servers = Vec::from_iter(names.into_iter().map(|name| {
        let own = hosts
            .iter()
            .filter_map(|host| Some((host, host.servers.iter().find(|it| it.name == name)?)));
        Server::new(own.collect(), hosts, builder)
    }));
    let mut clones = Vec::new();
    if let Some((id, members)) = extract_director(&mut servers, builder) {
        let (at, params) = (&members[0].per_host[0].1.at, director_params(&members)?);
        let clone = write_clone(at, &id, (director::AGENT, 120), &params, builder)?;
        for it in &members {
            builder.note_converted(
                &it.per_host[0].1.at,
                it.name.as_str(),
                format!("a virtual server of {id}"),
            );
        }
        write_constraints(&members, (&id, &clone), placed, subjects, builder)?;
        clones.push(clone);
    }
    for mut it in servers {
        it.name = unique_id(&it.per_host[0].1.name, builder);
        let clone = write_clone(
            &it.per_host[0].1.at,
            &it.name,
            ("VirtualServer", 20),
            &it.params,
            builder,
        )?;
        write_constraints(
            std::slice::from_ref(&it),
            (&it.name, &clone),
            placed,
            subjects,
            builder,
        )?;
        clones.push(clone);
    }
    Ok(clones)
}

/// Takes out the virtual servers that share a resource, and returns them with its id. Each stays with
/// the resource that it has.
fn extract_director<'m>(
    servers: &mut Vec<Server<'m>>,
    builder: &ImportBuilder,
) -> Option<(String, Vec<Server<'m>>)> {
    let previous = &builder.previous;
    let earlier = servers.iter().find_map(|it| previous.director_of(&it.name));
    let mut names = BTreeSet::new();
    let is_new = |it: &Server<'_>| {
        !previous.resource_ids.contains(&it.name) && it.entries().all(|it| it.is_some())
    };
    // Half of the space is left for edits.
    let mut bytes = 0;
    for it in servers
        .iter()
        .filter(|it| previous.director_of(&it.name).is_some() || is_new(it))
    {
        bytes += it.entries().flatten().map(|it| it.len()).max().unwrap_or(0);
        if bytes < LISTS.len() * MAX_LIST_BYTES / 2 || previous.director_of(&it.name).is_some() {
            names.insert(it.name.clone());
        }
    }
    let mut unused = (1..u32::MAX)
        .map(|n| format!("director-{n}"))
        .filter(|it| !previous.resource_ids.contains(it) && !builder.is_taken(it));
    let new = unused
        .next()
        .filter(|_| builder.may_combine && names.len() > MAX_SEPARATE);
    Some((
        earlier.map(str::to_owned).or(new)?,
        servers
            .extract_if(.., |it| names.contains(&it.name))
            .collect(),
    ))
}

fn director_params<'m>(members: &[Server<'m>]) -> Result<Vec<(&'m str, Params)>, BlockSyntaxError> {
    let mut per_host = members[0].params.clone();
    for (host, (_, params)) in per_host.iter_mut().enumerate() {
        let mut lists = LISTS.map(|name| (name, String::new()));
        for it in members {
            let added = it.entries().nth(host).flatten().and_then(|entry| {
                let list = lists
                    .iter_mut()
                    .find(|it| it.1.len() + entry.len() < MAX_LIST_BYTES)?;
                list.1
                    .extend([if list.1.is_empty() { "" } else { "; " }, &entry]);
                Some(())
            });
            added.ok_or_else(|| {
                BlockSyntaxError::at(
                    &it.per_host[0].1.at,
                    format!("{} no longer fits into its director", it.name),
                )
                .with_hint("import the files without it, then with it")
            })?;
        }
        params.splice(..2, lists.into_iter().filter(|it| !it.1.is_empty()));
    }
    Ok(per_host)
}

/// A virtual server of any host.
struct Server<'m> {
    name: String,
    /// The hosts that define it.
    per_host: Vec<(&'m HostConfig, &'m VirtualServerBlock)>,
    /// The parameters of each host, which begin with `address` and `config`.
    params: Vec<(&'m str, Params)>,
}

impl<'m> Server<'m> {
    /// A firewall mark does not identify an address, so it may belong to any failover unit.
    fn belongs_to(&self, unit: &FailoverUnit<'_>) -> bool {
        let addresses = BTreeSet::from_iter(self.per_host.iter().flat_map(|it| &it.1.addresses));
        addresses.is_empty()
            || unit
                .instances()
                .flat_map(|it| &it.1.addresses)
                .any(|it| addresses.contains(&it.ip))
    }

    /// Returns each host's entry for a director, if that can express it.
    fn entries(&self) -> impl Iterator<Item = Option<String>> {
        self.params.iter().map(|(_, params)| {
            let member = Member {
                name: &self.name,
                address: &params[0].1,
                config: &params[1].1,
            };
            Some(member.to_string())
                .filter(|it| it.len() < MAX_LIST_BYTES && director::members(it) == Ok(vec![member]))
        })
    }

    fn new(
        per_host: Vec<(&'m HostConfig, &'m VirtualServerBlock)>,
        hosts: &'m [HostConfig],
        builder: &mut ImportBuilder,
    ) -> Self {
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
        Self {
            name: unique_id(&first.name, builder),
            per_host,
            params,
        }
    }
}

/// Returns the clone's id.
fn write_clone(
    at: &SourceLocation,
    id: &str,
    (agent, timeout_s): (&str, u32),
    params: &[(&str, Params)],
    builder: &mut ImportBuilder,
) -> Result<String, BlockSyntaxError> {
    let operations = ["start interval=0", "stop interval=0", "monitor interval=5s"]
        .map(|it| format!(" op {it} timeout={timeout_s}s"));
    builder.add_statement(
        at,
        &format!(
            "primitive {id} ocf:systole:{agent} {}{}",
            format_per_host(params),
            operations.concat()
        ),
    )?;
    let clone = unique_id(&format!("{id}-all"), builder);
    builder.add_statement(at, &format!("clone {clone} {id}"))?;
    Ok(clone)
}

fn write_constraints(
    servers: &[Server<'_>],
    (id, clone): (&str, &str),
    placed: &[(&FailoverUnit<'_>, String)],
    subjects: &mut MailSubjects,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    for (unit, vip) in placed {
        let Some(first) = servers.iter().find(|it| it.belongs_to(unit)) else {
            continue;
        };
        // The IPVS table is set up before the address starts, but later health check failures do
        // not stop the address.
        //
        // The location rule has a positive score. The address therefore leaves a node that reaches
        // too few real servers only if another node reaches enough of them. A negative score would
        // stop the address when no node reaches enough.
        //
        // The colocation score is finite, so that the address stays up when this virtual server
        // stops. Other services may be using the address.
        //
        // A director has no location rule: one of its virtual servers must not move the others.
        let rule = (first.name == id)
            .then(|| format!("location {vip}-sees-{id} {vip} rule 1000: lb-{id} eq 1"));
        let lines = [
            format!("order {id}-before-{vip} Optional: {clone} {vip}"),
            format!("colocation {vip}-beside-{id} 1000: {vip} {clone}"),
        ];
        for line in lines.into_iter().chain(rule) {
            builder.add_statement(&first.per_host[0].1.at, &line)?;
        }
    }
    for server in servers {
        let (_, first) = server.per_host[0];
        subjects.add_virtual_server(&server.name, first);
        if placed.iter().any(|it| server.belongs_to(it.0)) {
            continue;
        }
        builder.note_no_equivalent(
            &first.at,
            first.name.as_str(),
            "no vrrp_instance has this virtual server's address; if another resource provides it, \
             colocate the two: crm configure colocation ID inf: ADDRESS CLONE",
        );
    }
    Ok(())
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
