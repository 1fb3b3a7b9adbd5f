//! Warnings about configurations that no data plane can implement.

use std::net::SocketAddr;

use crate::balance::table::{ForwardingMethod, Frontend, Server, Table};

/// Describes the servers that will not receive traffic as configured.
pub(super) fn table_warnings(table: &Table) -> Vec<String> {
    let warning = |server: &Server| {
        let name = SocketAddr::new(server.ip, server.port);
        let tunnels = matches!(server.method, ForwardingMethod::Tunnel(_));
        let same_family = |frontend: &Frontend| match frontend {
            Frontend::Address(ip, _) => ip.is_ipv6() == server.ip.is_ipv6(),
            Frontend::Mark { v6, .. } => *v6 == server.ip.is_ipv6(),
        };
        if !tunnels && !table.fronts.iter().any(same_family) {
            return Some(format!(
                "server {name} gets no traffic: clients use the other IP version, which requires \
                 a tunnel"
            ));
        }
        let other_port = |frontend: &Frontend| matches!(frontend, Frontend::Address(_, port) if ![0, *port].contains(&server.port));
        let keeps_port = server.method != ForwardingMethod::Nat;
        (keeps_port && table.fronts.iter().any(other_port)).then(|| {
            format!(
                "server {name} receives packets on the virtual server's port: only NAT can change \
                 the port"
            )
        })
    };
    table.servers.iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::table::{Protocol, Scheduler, SchedulerFlags, Timeouts};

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
            fronts: vec![Frontend::Address("192.0.2.100".parse().unwrap(), 80)],
            protocol: Protocol::Tcp,
            scheduler: Scheduler::Rr,
            flags: SchedulerFlags::default(),
            persistence: None,
            one_packet: false,
            timeouts: Timeouts::default(),
            servers: vec![
                server("10.0.0.1", ForwardingMethod::Nat),
                server("10.0.0.2", ForwardingMethod::Direct),
                server("fd00::1", ForwardingMethod::Nat),
            ],
        };
        assert_eq!(
            table_warnings(&table),
            [
                "server 10.0.0.2:8080 receives packets on the virtual server's port: only NAT can change the port",
                "server [fd00::1]:8080 gets no traffic: clients use the other IP version, which requires a tunnel",
            ]
        );
    }
}
