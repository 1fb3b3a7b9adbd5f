//! Tests of the import for one host of a pair.

use super::*;
use crate::import::{ImportResult, PairSettings};

pub(super) fn import_for(node: &str, conf: &str) -> ImportResult {
    let context = ImportContext {
        pair: Some(PairSettings {
            file: "/k.conf",
            probes: false,
            has_unit_name: true,
        }),
        ..default_context()
    };
    let source = keepalived_source(Some(node), "k.conf", conf);
    import(&[source], &context).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn checks_belong_to_the_pair_process() {
    assert_eq!(
        Vec::from_iter(import_for("lb2", BOTH).pair.checks.keys()),
        ["carrier-eth1", "carrier-eth2", "check-proxy"]
    );
    let text = text(&import_for("lb2", BOTH));
    for part in [
        "priority=100",
        "pair=true ask=false higher_prio_send_advert=true",
        "requires=nothing",
        "failure-timeout=30s",
        "pair-mode=true",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert!(!text.contains("rule"), "{text}");
}

#[test]
fn lines_of_other_hosts_are_a_problem_only_if_none_names_this_host() {
    let verdicts_on = |node| verdicts(&import_for(node, BOTH), "lines with @lb");
    std::assert_matches!(&verdicts_on("lb1")[..], [only] if only.ends_with("not needed"));
    std::assert_matches!(&verdicts_on("other")[..], [first, _] if first.ends_with("warning"));
}

#[test]
fn notify_scripts_are_searched_in_the_path() {
    let conf = BOTH.replace("/usr/local/bin/came now", "came now");
    let text = format!("{:?}", import_for("lb1", &conf).pair);
    assert!(text.contains("/usr/bin/env came now"), "{text}");
}

/// Returns a file with one instance that has these lines.
fn instance(lines: &str) -> String {
    format!("vrrp_instance A {{\ninterface eth0\nvirtual_router_id 7\n{lines}\n}}\n")
}

/// Returns a parameter of the speaker of `A`.
fn parameter(conf: &str, name: &str) -> Option<String> {
    import_for("lb1", conf).pair.instances["A"]
        .params
        .get(name)
        .cloned()
}

#[test]
fn senders_are_checked_only_on_request() {
    for (lines, is_checked) in [
        ("unicast_peer {\n10.0.0.2\n}", false),
        ("check_unicast_src\nunicast_peer {\n10.0.0.2\n}", true),
        ("unicast_peer {\n10.0.0.2 min_ttl 250\n}", true),
    ] {
        let value = parameter(&instance(lines), "check_unicast_src");
        assert_eq!(value.is_some(), is_checked, "{lines}");
    }
}

#[test]
fn master_without_a_priority_is_the_owner() {
    let priority = |lines| parameter(&instance(lines), "priority").unwrap();
    assert_eq!(priority("state MASTER"), "255");
    assert_eq!(priority("state MASTER\npriority 100"), "100");
    assert_eq!(priority("state BACKUP"), "100");
}

#[test]
fn first_of_two_notify_lines_runs() {
    let imported = import_for("lb1", &instance("notify /bin/first\nnotify /bin/second"));
    assert_eq!(
        imported.pair.instances["A"].notifications.params["notify"],
        "/bin/first"
    );
    assert_eq!(
        verdicts(&imported, "notify /bin/second"),
        ["5 no equivalent"]
    );
}

#[test]
fn options_of_use_vmac_are_no_name() {
    for (words, name) in [
        ("netlink_notify_msg", None),
        ("name group group 3", Some("group")),
        ("v1 2:0:0:0:0:1", Some("v1")),
    ] {
        let conf = instance(&format!("use_vmac {words}"));
        assert_eq!(parameter(&conf, "vmac_name").as_deref(), name, "{words}");
    }
}
