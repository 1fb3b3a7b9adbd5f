use super::*;
use crate::balance::table::{SchedulerFlags, Timeouts};

fn server(ip: &str, weight: u32, method: ForwardingMethod) -> Server {
    Server {
        ip: ip.parse().unwrap(),
        port: 8080,
        weight,
        method,
        upper: 0,
        lower: 0,
    }
}

fn table() -> Table {
    Table {
        name: "web".to_owned(),
        fronts: vec![Frontend::Address("192.0.2.100".parse().unwrap(), 80)],
        protocol: Protocol::Tcp,
        scheduler: Scheduler::Wrr,
        flags: SchedulerFlags::default(),
        persistence: None,
        one_packet: false,
        timeouts: Timeouts::default(),
        servers: vec![
            server("10.0.1.1", 3, ForwardingMethod::Nat),
            server("10.0.2.1", 1, ForwardingMethod::Nat),
        ],
    }
}

/// Renders all tables of a resource.
fn text(table: &Table, local: &[LocalAddress]) -> String {
    let parts = Family::BOTH.map(|family| build_family_table(table, family, local));
    let text = |part: &FamilyTable| {
        let family = part.family.keyword();
        format!(
            "table {family} {} {{\n{}}}\n",
            nft_table_name(&table.name),
            part.body()
        )
    };
    parts.iter().flatten().map(text).collect()
}

#[test]
fn weighted_round_robin() {
    insta::assert_snapshot!(text(&table(), &[]));
}

#[test]
fn persistence_with_limited_and_drained_servers() {
    let mut table = table();
    table.persistence = Some(Persistence {
        timeout_s: 300,
        prefix: 24,
        engine: None,
    });
    table.servers[0].upper = 100;
    table
        .servers
        .push(server("10.0.3.1", 0, ForwardingMethod::Nat));
    insta::assert_snapshot!(text(&table, &[]));
}

#[test]
fn dual_stack_marks_with_failover_scheduler() {
    let mut table = table();
    table.scheduler = Scheduler::Fo;
    table.fronts = vec![
        Frontend::Mark { mark: 7, v6: false },
        Frontend::Mark { mark: 7, v6: true },
    ];
    table.servers[1].weight = 9;
    table
        .servers
        .push(server("fd00::1", 1, ForwardingMethod::Nat));
    insta::assert_snapshot!(text(&table, &[]));
}

/// Includes a real server that is also a director, and a sorry server reached by NAT.
#[test]
fn direct_routing() {
    let mut table = table();
    table.scheduler = Scheduler::Fo;
    table.servers[0].method = ForwardingMethod::Direct;
    table.servers[1].method = ForwardingMethod::Direct;
    table
        .servers
        .push(server("10.0.3.1", 0, ForwardingMethod::Nat));
    let address = |ip, is_silent| LocalAddress {
        ip,
        is_on_loopback: is_silent,
        is_silent,
    };
    let (own, vip) = (table.servers[1].ip, "192.0.2.100".parse().unwrap());
    let local = [address(own, false), address(vip, true), address(vip, false)];
    insta::assert_snapshot!(text(&table, &local));
    let standby = text(&table, &local[..2]);
    assert!(
        standby.contains("ip daddr != { 192.0.2.100 } goto known"),
        "{standby}"
    );
}

#[test]
fn hash_scheduler_distributes_by_client() {
    let mut table = table();
    table.scheduler = Scheduler::Mh;
    let text = text(&table, &[]);
    let rule = text.lines().find(|l| l.contains("jhash")).unwrap();
    assert!(
        rule.contains("jhash ip saddr mod 251 seed 0x5157 vmap { 0 : jump to_10.0."),
        "{rule}"
    );
    assert_eq!(rule.matches("10.0.1.1").count(), 188);
    assert_eq!(rule.matches("10.0.2.1").count(), 63);
}

#[test]
fn resource_names_are_escaped_for_nft() {
    assert_eq!(nft_table_name("web-1.a_b"), "systole_lb_web-1.a_b");
    assert_eq!(nft_table_name("a b:0"), "systole_lb_a/20b/3a0");
}

#[test]
fn unsupported_features_are_reported() {
    let mut table = table();
    assert_eq!(unsupported_features(&table), [""; 0]);
    table.scheduler = Scheduler::Wlc;
    table.one_packet = true;
    table.servers[0].lower = 5;
    table.servers[1].method = ForwardingMethod::Tunnel(crate::balance::table::Tunnel::Ipip);
    insta::assert_snapshot!(unsupported_features(&table).join("\n"));
}
