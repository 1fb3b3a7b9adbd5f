//! Tests of the import for one host of a pair.

use super::*;
use crate::import::{ImportResult, PairSettings};

fn import_for(node: &str, conf: &str) -> ImportResult {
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
