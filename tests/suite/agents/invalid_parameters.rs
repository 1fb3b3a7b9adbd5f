//! A failed stop gets its node fenced, so no mistake in a bundled agent's parameters may cause one.

use super::*;
use crate::SYSTOLE;

type Params<'a> = &'a [(&'a str, &'a str)];

/// For each agent, parameters with which it must not start.
const MISTAKES: &[(&str, Params<'_>)] = &[
    ("Dummy", &[("state", "/proc")]),
    ("HealthCPU", &[("red_limit", "x"), ("state", "/proc")]),
    ("HealthIOWait", &[("red_limit", "x"), ("state", "/proc")]),
    ("HealthSMART", &[("temp_warning", "x"), ("state", "/proc")]),
    ("IPaddr2", &[]),
    ("IPaddr2", &[("ip", "192.0.2.300")]),
    ("IPaddr2", &[("ip", "192.0.2.7/24")]),
    ("IPaddr2", &[("ip", "0.0.0.0")]),
    ("IPaddr2", &[("ip", "fe80::7")]),
    ("IPaddr2", &[("ip", "192.0.2.7"), ("cidr_netmask", "33")]),
    ("IPaddr2", &[("ip", "192.0.2.7"), ("nic", "absent")]),
    ("IPaddr2", &[("ip", "192.0.2.7"), ("drain", "long")]),
    (
        "IPaddr2",
        &[("ip", "192.0.2.7"), ("network_namespace", "a/b")],
    ),
    ("Addresses", &[]),
    ("Addresses", &[("addresses", "192.0.2.300")]),
    (
        "Addresses",
        &[("addresses", "192.0.2.7, 192.0.2.8 nic=absent")],
    ),
    ("Director", &[]),
    ("Director", &[("servers", "a 192.0.2.7 80 {")]),
    ("Routes", &[]),
    ("Routes", &[("routes", "198.51.100.0/33 via")]),
    ("Routes", &[("rules", "frm 192.0.2.7")]),
    ("Stateful", &[("state", "/proc")]),
    ("VirtualServer", &[]),
    ("VirtualServer", &[("address", "192.0.2.300 80")]),
    ("VirtualServer", &[("network_namespace", "a/b")]),
    ("attribute", &[("active_value", "0"), ("state", "/proc")]),
    ("check", &[]),
    ("check", &[("command", "true"), ("rise", "x")]),
    ("counter", &[]),
    ("ethmonitor", &[]),
    ("hostconfig", &[("pidfile", "x")]),
    ("linkmonitor", &[]),
    ("linkmonitor", &[("interface", "d0"), ("attribute", "-")]),
    ("notify", &[]),
    ("ping", &[("pidfile", "/proc")]),
    ("portcheck", &[("port", "http")]),
    ("postgresql", &[]),
    ("postgresql", &[("password", "x"), ("port", "http")]),
    ("process", &[("pidfile", "/proc"), ("stop_timeout", "x")]),
    ("provider", &[]),
    (
        "provider",
        &[("ip", "x"), ("assign", "'"), ("holder", "true")],
    ),
    ("IPaddr2", &[("ip", "192.0.2.7"), ("bgp", "yes")]),
    ("vrrp", &[]),
    (
        "vrrp",
        &[("interface", "d0"), ("vrid", "256"), ("addresses", "x")],
    ),
];

/// Mistakes that only a start can find.
fn passes_validation(agent: &str, params: Params<'_>) -> bool {
    matches!(agent, "Dummy" | "Stateful") || agent == "Routes" && !params.is_empty()
}

/// Installs the native agents and creates a link. Returns false if there can be no link.
async fn prepare(lab: &Lab) -> bool {
    systole_cluster::agents::install(&lab.place.own_agents, Path::new(SYSTOLE)).expect("writable");
    written_down(
        &lab.place.tools.join("attrd_updater"),
        &lab.dir.path().join("log"),
    );
    for line in [
        "ip link add d0 type veth peer name d1",
        "ip addr add 192.0.2.2/24 dev d0",
        "ip link set d1 up",
        "ip link set d0 up",
    ] {
        if !command(line).await {
            skip("this kernel has no pairs of links");
            return false;
        }
    }
    true
}

async fn probe(lab: &Lab, agent: &str, params: Params<'_>, rc: i32) {
    let params = [params, &[("CRM_meta_interval", "0")]].concat();
    lab.expect(agent, "monitor", &params, rc).await;
}

#[test]
fn only_start_and_validation_fail() {
    let scripts = systole_cluster::agents::OCF
        .into_iter()
        .map(|(name, _)| name);
    for name in scripts.chain(systole_cluster::agents::NATIVE) {
        assert!(MISTAKES.iter().any(|it| it.0 == name), "add {name}");
    }
    in_namespaces(async |lab: Lab| {
        if !prepare(&lab).await {
            return;
        }
        for (name, params) in MISTAKES {
            let agent = &format!("ocf:systole:{name}");
            probe(&lab, agent, params, 7).await;
            lab.expect(agent, "stop", params, 0).await;
            for task in ["validate-all", "start"] {
                if task == "start" || !passes_validation(name, params) {
                    let outcome = lab.act(agent, task, params).await;
                    let is_explained = outcome.reason.is_some() || *name == "Dummy";
                    assert!(
                        outcome.rc.0 != 0 && is_explained,
                        "{name} {params:?}: {outcome:?}"
                    );
                }
            }
            lab.expect(agent, "stop", params, 0).await;
            probe(&lab, agent, params, 7).await;
        }
    });
}

#[test]
fn resource_that_was_started_before_the_mistake_is_stopped() {
    const ADDRESS: Params<'_> = &[("ip", "192.0.2.7"), ("arp_count", "0")];
    const SLEEP: Params<'_> = &[("command", "/bin/sleep"), ("args", "100")];
    let cases: &[(&str, Params<'_>, Params<'_>)] = &[
        ("IPaddr2", ADDRESS, &[]),
        ("IPaddr2", ADDRESS, &[("ip", "192.0.2.300")]),
        ("IPaddr2", ADDRESS, &[("ip", "192.0.2.8"), ("lease", "x")]),
        ("linkmonitor", &[("interface", "d0")], &[]),
        (
            "process",
            SLEEP,
            &[("stop_timeout", "x"), ("stop_signal", "x")],
        ),
        (
            "Routes",
            &[("routes", "198.51.100.0/24 via 192.0.2.1")],
            &[],
        ),
    ];
    in_namespaces(async move |lab: Lab| {
        if !prepare(&lab).await {
            return;
        }
        for (name, valid, invalid) in cases {
            let agent = &format!("ocf:systole:{name}");
            lab.expect(agent, "start", valid, 0).await;
            probe(&lab, agent, invalid, 0).await;
            lab.expect(agent, "stop", invalid, 0).await;
            probe(&lab, agent, valid, 7).await;
        }
        assert!(!command("ip route get 198.51.100.1").await);
    });
}

#[test]
fn rejected_route_does_not_remove_a_similar_one_of_the_host() {
    in_namespaces(async |lab: Lab| {
        if !prepare(&lab).await {
            return;
        }
        assert!(command("ip route add default via 192.0.2.1 metric 100").await);
        for routes in [
            "default",
            "default via 192.0.2.1 metirc 5",
            "default via 192.0.2.1",
        ] {
            lab.act("ocf:systole:Routes", "start", &[("routes", routes)])
                .await;
            for _ in 0..2 {
                lab.expect("ocf:systole:Routes", "stop", &[("routes", routes)], 0)
                    .await;
            }
            assert!(command("ip route get 198.51.100.1").await, "{routes}");
        }
    });
}
