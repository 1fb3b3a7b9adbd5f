//! Computes the smallest set of IPVS requests that turns the current state into the desired state.
//! Unchanged servers are not touched, and servers are added before others are removed.

use std::fmt;
use std::net::SocketAddr;

use super::message::{Command, Dest, Message, Service};
use crate::balance::dataplane::names;
use crate::balance::table::{ForwardingMethod, Frontend, Server, Table};

/// Flag that the kernel sets in responses.
const HASHED_FLAG: u32 = 2;

/// A service with its real servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServiceWithDests {
    pub(super) service: Service,
    pub(super) dests: Vec<Dest>,
}

/// One request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct IpvsOperation {
    pub(super) command: Command,
    pub(super) service: Service,
    pub(super) dest: Option<Dest>,
}

impl IpvsOperation {
    pub(super) fn message(&self) -> Message {
        Message::new(self.command, Some(&self.service), self.dest.as_ref())
    }
}

impl fmt::Display for IpvsOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self.command {
            Command::NewService | Command::NewDest | Command::NewDaemon => "add",
            Command::SetService | Command::SetDest | Command::SetConfig => "change",
            Command::DelService | Command::DelDest | Command::DelDaemon => "remove",
            Command::GetService | Command::GetDest | Command::GetDaemon => "list",
        };
        write!(f, "{verb} ")?;
        if let Some(dest) = &self.dest {
            let dest = SocketAddr::new(dest.ip, dest.port);
            write!(f, "server {dest} of ")?;
        }
        match self.service.frontend {
            Frontend::Mark { mark, .. } => write!(f, "virtual server fwmark {mark}"),
            Frontend::Address(ip, port) => {
                let protocol = names::protocol(self.service.protocol);
                write!(f, "virtual server {protocol} {}", SocketAddr::new(ip, port))
            }
        }
    }
}

/// Converts the table to IPVS services.
pub(super) fn desired_services(table: &Table) -> Vec<ServiceWithDests> {
    let virtual_server = |frontend: &Frontend| ServiceWithDests {
        service: to_ipvs_service(table, *frontend),
        dests: table
            .servers
            .iter()
            .filter_map(|s| to_ipvs_dest(s, *frontend))
            .collect(),
    };
    table.fronts.iter().map(virtual_server).collect()
}

pub(super) fn to_ipvs_service(table: &Table, frontend: Frontend) -> Service {
    let flags = [
        table.persistence.is_some(),
        false,
        table.one_packet,
        table.flags.fallback,
        table.flags.port,
        table.flags.third,
    ];
    let flags = (0..).zip(flags).map(|(bit, on)| u32::from(on) << bit).sum();
    let all = if is_v6(frontend) { 128 } else { 32 };
    let persistence = table.persistence.as_ref();
    Service {
        frontend,
        protocol: table.protocol,
        scheduler: names::scheduler(table.scheduler).to_owned(),
        flags,
        timeout_s: persistence.map_or(0, |p| p.timeout_s),
        prefix: persistence.map_or(all, |p| p.prefix.min(all)),
        engine: persistence.and_then(|p| p.engine.clone()),
    }
}

fn is_v6(frontend: Frontend) -> bool {
    match frontend {
        Frontend::Address(ip, _) => ip.is_ipv6(),
        Frontend::Mark { v6, .. } => v6,
    }
}

/// Returns the IPVS destination for a server. Returns `None` if the front end's packets cannot
/// reach the server because the two use different IP versions.
pub(super) fn to_ipvs_dest(server: &Server, frontend: Frontend) -> Option<Dest> {
    if server.ip.is_ipv6() != is_v6(frontend)
        && !matches!(server.method, ForwardingMethod::Tunnel(_))
    {
        return None;
    }
    let port = match frontend {
        // Only NAT can change a port.
        Frontend::Address(_, port)
            if server.method != ForwardingMethod::Nat || server.port == 0 =>
        {
            port
        }
        Frontend::Mark { .. } if server.method != ForwardingMethod::Nat => 0,
        _ => server.port,
    };
    Some(Dest {
        ip: server.ip,
        port,
        method: Some(server.method),
        weight: server.weight,
        upper: server.upper,
        lower: server.lower,
    })
}

/// Whether both identify the same service.
pub(super) fn is_same_service(a: &Service, b: &Service) -> bool {
    let marked = matches!(a.frontend, Frontend::Mark { .. });
    a.frontend == b.frontend && (marked || a.protocol == b.protocol)
}

/// Whether both have the same address and port.
pub(super) fn is_same_dest(a: &Dest, b: &Dest) -> bool {
    (a.ip, a.port) == (b.ip, b.port)
}

/// Returns the requests that turn the `current` services into the `desired` ones.
pub(super) fn diff_services(
    desired: &[ServiceWithDests],
    current: &[ServiceWithDests],
) -> Vec<IpvsOperation> {
    let mut steps = Vec::new();
    for target in desired {
        let existing = current
            .iter()
            .find(|s| is_same_service(&s.service, &target.service));
        let step = |command, dest: Option<&Dest>| IpvsOperation {
            command,
            service: target.service.clone(),
            dest: dest.cloned(),
        };
        match existing {
            None => steps.push(step(Command::NewService, None)),
            Some(existing) if !service_matches(&target.service, &existing.service) => {
                steps.push(step(Command::SetService, None));
            }
            Some(_) => {}
        }
        let installed = existing.map_or(&[][..], |existing| &existing.dests);
        for dest in &target.dests {
            match installed.iter().find(|d| is_same_dest(d, dest)) {
                None => steps.push(step(Command::NewDest, Some(dest))),
                Some(old) if !dest_matches(dest, old) => {
                    steps.push(step(Command::SetDest, Some(dest)))
                }
                Some(_) => {}
            }
        }
        let removed = |old: &&Dest| !target.dests.iter().any(|d| is_same_dest(d, old));
        let removed = installed.iter().filter(removed);
        steps.extend(removed.map(|old| step(Command::DelDest, Some(old))));
    }
    steps
}

fn service_matches(target: &Service, existing: &Service) -> bool {
    let existing = Service {
        flags: existing.flags & !HASHED_FLAG,
        protocol: target.protocol,
        ..existing.clone()
    };
    *target == existing
}

fn dest_matches(target: &Dest, existing: &Dest) -> bool {
    let existing = Dest {
        method: existing.method.or(target.method),
        ..existing.clone()
    };
    *target == existing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::table::{Persistence, Protocol, Scheduler, SchedulerFlags, Timeouts};

    fn table(servers: &[(&str, u32)]) -> Table {
        let server = |(ip, weight): &(&str, u32)| Server {
            ip: ip.parse().unwrap(),
            port: 8080,
            weight: *weight,
            method: ForwardingMethod::Nat,
            upper: 0,
            lower: 0,
        };
        Table {
            name: "web".to_owned(),
            fronts: vec![Frontend::Address("192.0.2.100".parse().unwrap(), 80)],
            protocol: Protocol::Tcp,
            scheduler: Scheduler::Wrr,
            flags: SchedulerFlags::default(),
            persistence: None,
            one_packet: false,
            timeouts: Timeouts::default(),
            servers: servers.iter().map(server).collect(),
        }
    }

    /// Renders the requests, one per line.
    fn change(from: &[ServiceWithDests], to: &Table) -> String {
        let steps = diff_services(&desired_services(to), from);
        let lines: Vec<String> = steps.iter().map(IpvsOperation::to_string).collect();
        lines.join("\n")
    }

    #[test]
    fn only_differences_are_applied() {
        let old = desired_services(&table(&[("10.0.0.1", 1), ("10.0.0.2", 1), ("10.0.0.3", 1)]));
        let new = table(&[("10.0.0.4", 1), ("10.0.0.2", 1), ("10.0.0.3", 0)]);
        insta::assert_snapshot!(change(&old, &new), @"
            add server 10.0.0.4:8080 of virtual server tcp 192.0.2.100:80
            change server 10.0.0.3:8080 of virtual server tcp 192.0.2.100:80
            remove server 10.0.0.1:8080 of virtual server tcp 192.0.2.100:80
        ");
        assert_eq!(change(&desired_services(&new), &new), "");
        insta::assert_snapshot!(change(&[], &new), @"
            add virtual server tcp 192.0.2.100:80
            add server 10.0.0.4:8080 of virtual server tcp 192.0.2.100:80
            add server 10.0.0.2:8080 of virtual server tcp 192.0.2.100:80
            add server 10.0.0.3:8080 of virtual server tcp 192.0.2.100:80
        ");
    }

    #[test]
    fn existing_service_is_adopted() {
        let mut new = table(&[("10.0.0.1", 1)]);
        let mut installed = desired_services(&new);
        installed[0].service.flags |= HASHED_FLAG;
        // The kernel reports no forwarding method for a local server.
        installed[0].dests[0].method = None;
        assert_eq!(change(&installed, &new), "");
        new.persistence = Some(Persistence {
            timeout_s: 300,
            prefix: 24,
            engine: None,
        });
        insta::assert_snapshot!(change(&installed, &new), @"
            change virtual server tcp 192.0.2.100:80
        ");
    }

    #[test]
    fn ports_are_changed_by_nat_only() {
        let mut new = table(&[("10.0.0.1", 1), ("fd00::1", 1)]);
        new.servers[0].method = ForwardingMethod::Direct;
        new.fronts.push(Frontend::Mark { mark: 5, v6: true });
        insta::assert_snapshot!(change(&[], &new), @"
            add virtual server tcp 192.0.2.100:80
            add server 10.0.0.1:80 of virtual server tcp 192.0.2.100:80
            add virtual server fwmark 5
            add server [fd00::1]:8080 of virtual server fwmark 5
        ");
    }
}
