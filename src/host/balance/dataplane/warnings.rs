//! Warnings about configurations that no data plane can implement.

use std::net::SocketAddr;

use crate::balance::table::{Front, Method, Server, Table};

/// Describes the servers that will not receive traffic as configured.
pub(super) fn said(table: &Table) -> Vec<String> {
    let said = |server: &Server| {
        let name = SocketAddr::new(server.ip, server.port);
        let tunnels = matches!(server.method, Method::Tunnel(_));
        let same_family = |front: &Front| match front {
            Front::Address(ip, _) => ip.is_ipv6() == server.ip.is_ipv6(),
            Front::Mark { v6, .. } => *v6 == server.ip.is_ipv6(),
        };
        if !tunnels && !table.fronts.iter().any(same_family) {
            return Some(format!(
                "server {name} gets no traffic: clients use the other IP version, which requires \
                 a tunnel"
            ));
        }
        let other_port = |front: &Front| matches!(front, Front::Address(_, port) if ![0, *port].contains(&server.port));
        let keeps_port = server.method != Method::Nat;
        (keeps_port && table.fronts.iter().any(other_port)).then(|| {
            format!(
                "server {name} receives packets on the virtual server's port: only NAT can change \
                 the port"
            )
        })
    };
    table.servers.iter().filter_map(said).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::table::{Flags, Protocol, Scheduler, Timeouts};

    #[test]
    fn warns_about_family_and_port_mismatch() {
        let server = |ip: &str, method| Server {
            ip: ip.parse().unwrap(),
            port: 8080,
            weight: 1,
            method,
            upper: 0,
            lower: 0,
        };
        let table = Table {
            name: "web".to_owned(),
            fronts: vec![Front::Address("192.0.2.100".parse().unwrap(), 80)],
            protocol: Protocol::Tcp,
            scheduler: Scheduler::Rr,
            flags: Flags::default(),
            persistence: None,
            one_packet: false,
            timeouts: Timeouts::default(),
            servers: vec![
                server("10.0.0.1", Method::Nat),
                server("10.0.0.2", Method::Direct),
                server("fd00::1", Method::Nat),
            ],
        };
        assert_eq!(
            said(&table),
            [
                "server 10.0.0.2:8080 receives packets on the virtual server's port: only NAT can change the port",
                "server [fd00::1]:8080 gets no traffic: clients use the other IP version, which requires a tunnel",
            ]
        );
    }
}
