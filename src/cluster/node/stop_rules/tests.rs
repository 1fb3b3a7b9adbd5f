//! Tests for the lease-expiry actions and stop budgets that are derived from a configuration.

use super::*;
use crate::xml::Limits;

const UNFENCED: NodeProtection = NodeProtection {
    is_quorum_ending: false,
    has_device: false,
    short_lease_ms: Some(1_100),
    is_gated: false,
    reset: HostReset::Sysrq,
};

const SHORT_GRACE: &[(&str, &str)] = &[("stop-grace", "2s")];

fn primitive(id: &str, agent: &str, meta: &[(&str, &str)]) -> String {
    let (provider, kind) = agent.split_once(':').expect("provider:type");
    format!(
        r#"<primitive id="{id}" class="ocf" provider="{provider}" type="{kind}">{}<operations>
        <op id="{id}-stop" name="stop" interval="0" timeout="30s"/>
        <op id="{id}-demote" name="demote" interval="0" timeout="10s"/></operations></primitive>"#,
        pairs("meta_attributes", id, meta)
    )
}

fn pairs(tag: &str, id: &str, all: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!(r#"<nvpair id="{id}-{name}" name="{name}" value="{value}"/>"#)
    };
    format!(
        r#"<{tag} id="{id}-set">{}</{tag}>"#,
        all.iter().map(pair).collect::<String>()
    )
}

fn clone_of(id: &str, inner: &str, meta: &[(&str, &str)]) -> String {
    format!(
        r#"<clone id="{id}">{}{inner}</clone>"#,
        pairs("meta_attributes", id, meta)
    )
}

fn rules(
    options: &[(&str, &str)],
    resources: &str,
    constraints: &str,
    protection: NodeProtection,
) -> StopRules {
    let text = format!(
        r#"<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config>{}</crm_config>
        <nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes>
        <resources>{resources}</resources><constraints>{constraints}</constraints></configuration><status/></cib>"#,
        pairs("cluster_property_set", "o", options)
    );
    let cib = Cib::parse(text, &Limits::default()).expect("a CIB");
    StopRules::evaluate(&cib, &Input::at(1_800_000_000), &"h1".into(), protection)
}

fn commitment_of(rules: &StopRules, local: &[(&str, bool)], id: &str) -> ExpiryCommitment {
    let local = local
        .iter()
        .map(|(id, contained)| (RscId::from(*id), *contained));
    rules.commitments(&local.collect(), &LocalIsolation::new())[&RscId::from(id)]
}

#[test]
fn a_service_gets_its_whole_stop_timeout_by_default() {
    let resources = primitive("store", "heartbeat:redis", &[])
        + &primitive("app", "systole:process", &[])
        + &primitive("marker", "systole:attribute", &[]);
    let rules = rules(&[], &resources, "", UNFENCED);
    let budget = |id| commitment_of(&rules, &[(id, true)], id).budget_ms - KILL_RESERVE_MS;
    assert_eq!(
        ["store", "app", "marker"].map(budget),
        [30_000, 30_000, 2_000]
    );
}

#[test]
fn stop_grace_applies_only_to_a_contained_service() {
    let resources = primitive("web", "heartbeat:nginx", SHORT_GRACE)
        + &primitive("app", "systole:process", SHORT_GRACE)
        + &primitive("fs", "heartbeat:Filesystem", SHORT_GRACE)
        + &primitive("db", "heartbeat:pgsql", &[("stop-grace", "9s")]);
    let unfenced = rules(&[], &resources, "", UNFENCED);
    let budget = |rules, id, contained| {
        commitment_of(rules, &[(id, contained)], id).budget_ms - KILL_RESERVE_MS
    };
    assert_eq!(budget(&unfenced, "web", true), 2_000);
    assert_eq!(budget(&unfenced, "web", false), 30_000);
    assert_eq!(budget(&unfenced, "app", true), 2_000);
    assert_eq!(budget(&unfenced, "app", false), 30_000);
    assert_eq!(
        budget(&unfenced, "fs", true),
        30_000,
        "a FUSE helper is not the mount"
    );
    assert_eq!(budget(&unfenced, "db", true), 9_000);
    let protection = NodeProtection {
        is_quorum_ending: false,
        has_device: true,
        short_lease_ms: None,
        is_gated: false,
        reset: HostReset::Sysrq,
    };
    assert_eq!(
        budget(&rules(&[], &resources, "", protection), "web", true),
        60_000,
        "an attempt by the daemon, and one by the guard"
    );
}

#[test]
fn invalid_stop_grace_falls_back_to_the_stop_timeout() {
    let resources = primitive("db", "heartbeat:pgsql", &[("stop-grace", "long")]);
    let rules = rules(&[], &resources, "", UNFENCED);
    let budget_ms = commitment_of(&rules, &[("db", true)], "db").budget_ms;
    assert_eq!(budget_ms, 30_000 + KILL_RESERVE_MS);
}

#[test]
fn budgets_add_up_along_the_chain_of_what_runs_here() {
    let members = primitive("fs", "heartbeat:Filesystem", &[])
        + &primitive("db", "heartbeat:pgsql", SHORT_GRACE);
    let resources = format!(
        r#"<group id="g">{members}</group>{}"#,
        primitive("app", "heartbeat:anything", SHORT_GRACE)
    );
    let rules = rules(
        &[],
        &resources,
        r#"<rsc_order id="o1" first="g" then="app"/>"#,
        UNFENCED,
    );
    let all = [("fs", false), ("db", true), ("app", true)];
    let budgets = all.map(|(id, _)| commitment_of(&rules, &all, id).budget_ms - KILL_RESERVE_MS);
    assert_eq!(budgets, [34_000, 4_000, 2_000]);
    assert_eq!(
        commitment_of(&rules, &all[..2], "fs").budget_ms - KILL_RESERVE_MS,
        32_000
    );
}

#[test]
fn the_configuration_decides_between_stop_demote_and_keep() {
    let resources = primitive("plain", "lab:A", &[])
        + &primitive("unmanaged", "lab:A", &[("is-managed", "false")])
        + &primitive("anywhere", "lab:A", &[("requires", "nothing")])
        + &clone_of(
            "dbs",
            &primitive("db", "lab:A", &[]),
            &[("promotable", "true")],
        );
    let actions = |options| {
        let rules = rules(options, &resources, "", UNFENCED);
        ["plain", "unmanaged", "anywhere", "db"]
            .map(|id| rules.initial_commitment(id).expect("a rule").on_loss)
    };
    use LeaseExpiryAction::{Demote, Ignore, Keep, Stop};
    assert_eq!(actions(&[]), [Stop, Keep, Ignore, Stop]);
    assert_eq!(
        actions(&[("no-quorum-policy", "demote")]),
        [Stop, Keep, Ignore, Demote]
    );
    assert_eq!(actions(&[("maintenance-mode", "True")]), [Keep; 4]);
}

#[test]
fn with_fencing_only_an_address_that_requires_quorum_has_the_short_lease() {
    let quorum = [("requires", "quorum")];
    let resources = primitive("plain", "systole:IPaddr2", &[])
        + &primitive("lone", "systole:IPaddr2", &quorum)
        + &primitive("tied", "systole:IPaddr2", &quorum);
    let constraints = r#"<rsc_colocation id="c" rsc="tied" with-rsc="plain" score="INFINITY"/>"#;
    let protection = NodeProtection {
        has_device: true,
        is_gated: true,
        ..UNFENCED
    };
    let rules = rules(&[], &resources, constraints, protection);
    assert_eq!(rules.resources_awaiting_device(), ["plain".into()].into());
    let wait_ms = |id| rules.initial_commitment(id)?.short_lease_wait_ms(100);
    assert_eq!(
        ["plain", "lone", "tied"].map(wait_ms),
        [None, Some(1_120), None]
    );
}

#[test]
fn only_an_address_that_can_move_by_itself_has_the_short_lease() {
    let address = |id| primitive(id, "systole:IPaddr2", &[]);
    let resources = ["lone", "front", "tied", "follower"].map(address).concat()
        + &format!(
            r#"<group id="pair">{}{}</group>"#,
            address("left"),
            address("right")
        )
        + &format!(
            r#"<group id="g">{}{}</group>"#,
            address("member"),
            primitive("web", "lab:A", &[])
        )
        + &primitive("db", "lab:A", &[])
        + &clone_of("proxies", &primitive("proxy", "lab:A", &[]), &[]);
    let constraints = r#"<rsc_colocation id="c1" rsc="front" with-rsc="proxies" score="INFINITY"/>
        <rsc_order id="o1" first="proxies" then="front"/>
        <rsc_colocation id="c2" rsc="db" with-rsc="tied" score="INFINITY"/>
        <rsc_order id="o2" first="tied" then="follower"/>"#;
    let options = [("stonith-enabled", "false")];
    let rules = rules(&options, &resources, constraints, UNFENCED);
    let is_short = |id: &&str| {
        rules
            .initial_commitment(id)
            .expect("a rule")
            .short_lease_ms
            .is_some()
    };
    let all = [
        "lone", "front", "tied", "follower", "left", "right", "member",
    ];
    let short: Vec<&str> = all.into_iter().filter(is_short).collect();
    assert_eq!(short, ["lone", "front", "left", "right"]);
}

#[test]
fn an_ordering_cycle_leaves_no_resource_waiting() {
    let resources = primitive("a", "lab:A", &[]) + &primitive("b", "lab:A", &[]);
    let cycle = r#"<rsc_order id="o1" first="a" then="b"/><rsc_order id="o2" first="b" then="a"/>"#;
    let rules = rules(&[], &resources, cycle, UNFENCED);
    assert_eq!(rules.order.len(), 2);
    assert!(rules.rules.values().all(|rule| rule.after.is_empty()));
}

#[test]
fn each_step_is_due_when_only_its_own_timeouts_are_left() {
    let promotable = [("promotable", "true"), ("notify", "true")];
    let resources = format!(
        r#"<group id="g">{}{}</group>{}{}"#,
        primitive("fs", "lab:A", &[]),
        primitive("app", "lab:A", &[]),
        primitive("unmanaged", "lab:A", &[("is-managed", "false")]),
        clone_of("dbs", &primitive("db", "lab:A", &[]), &promotable),
    );
    let mut planner = crate::node::stop_plan::StopPlanner::default();
    planner.rules = rules(&[], &resources, "", UNFENCED).into();
    let mut local =
        LocalResources::from(["fs", "app", "unmanaged", "db"].map(|it| (it.into(), false)));
    planner.local = local.clone();
    let record = r#"<cib><configuration/><status><ownership>
        <owner resource="fs" node-id="1" on-loss="stop" budget-ms="60200"/></ownership></status></cib>"#;
    planner.recompute(&Cib::parse(record, &Limits::default()).unwrap(), "1");
    let mut due = |local: &LocalResources, ms| {
        let due = planner.take_due_operations(local, ms).into_iter();
        Vec::from_iter(due.map(|(op, timeout_ms)| format!("{op} {timeout_ms}"))).join(", ")
    };
    assert_eq!(due(&local, 0), "");
    assert_eq!(due(&local, 100), "app_stop_0 30000");
    assert_eq!(due(&local, 30_000), "", "app is still running");
    local.remove("app");
    assert_eq!(due(&local, 30_000), "fs_stop_0 30000");
    assert_eq!(due(&local, 60_000), "db_demote_0 10000, db_stop_0 30000");
}

#[test]
fn service_outside_its_cgroup_is_ended_by_a_reset_where_possible() {
    let resources = primitive("db", "heartbeat:pgsql", &[]);
    let backstop = |reset, is_contained| {
        let rules = rules(&[], &resources, "", NodeProtection { reset, ..UNFENCED });
        commitment_of(&rules, &[("db", is_contained)], "db").backstop
    };
    assert_eq!(backstop(HostReset::Sysrq, false), Backstop::Reset);
    assert_eq!(backstop(HostReset::Sysrq, true), Backstop::Kill);
    assert_eq!(backstop(HostReset::Impossible, false), Backstop::Kill);
}

#[test]
fn a_role_that_no_kill_ends_needs_a_reset_or_blocks_the_next_promotion() {
    let server = primitive("db", "heartbeat:Stateful", &[]);
    let resources = clone_of("dbs", &server, &[("promotable", "true")]);
    for policy in ["stop", "demote"] {
        let commitment = |reset, is_contained| {
            let protection = NodeProtection { reset, ..UNFENCED };
            let rules = rules(&[("no-quorum-policy", policy)], &resources, "", protection);
            commitment_of(&rules, &[("db", is_contained)], "db")
        };
        let is_relied_on = |commitment: ExpiryCommitment, role| {
            let owner = commitment.write_to(crate::xml::Element::new("owner").with("role", role));
            let owner = crate::xml::write::compact(&owner);
            let text = format!("<cib><status><ownership>{owner}</ownership></status></cib>");
            let cib = Cib::parse(text, &Limits::default()).expect("a CIB");
            crate::coordinator::ownership::owners(&cib).any(|it| it.pending_commitment().is_some())
        };
        assert_eq!(
            commitment(HostReset::Sysrq, false).backstop,
            Backstop::Reset
        );
        assert!(is_relied_on(
            commitment(HostReset::Impossible, true),
            "Promoted"
        ));
        let unproven = commitment(HostReset::Impossible, false);
        assert!(!is_relied_on(unproven, "Promoted"));
        assert_eq!(is_relied_on(unproven, "Started"), policy == "stop");
    }
}

#[test]
fn a_service_behind_a_unix_socket_is_cut_off_only_with_its_address_or_proxy() {
    let [app, proxy] = ["app", "proxy"].map(|it| primitive(it, "heartbeat:anything", &[]));
    let is_cut_off = |resources: &str| {
        let rules = rules(&[("stonith-enabled", "false")], resources, "", UNFENCED);
        let found = LocalIsolation::from([
            ("app".into(), Isolation::Exposed(Exposure::LocalProxy)),
            ("proxy".into(), Isolation::After(0)),
        ]);
        let local = found.keys().map(|it| (it.clone(), true)).collect();
        rules.commitments(&local, &found)["app"]
            .isolation
            .ms()
            .is_some()
    };
    assert!(!is_cut_off(&format!("{app}{proxy}")));
    assert!(is_cut_off(&format!("<group id='g'>{app}{proxy}</group>")));
}

#[test]
fn gate_shortens_the_wait_unless_storage_or_a_user_is_exposed() {
    let group = |id: &str, members: [(&str, &str); 2]| {
        let members = members
            .map(|(id, agent)| primitive(id, agent, &[]))
            .concat();
        format!(r#"<group id="{id}">{members}</group>"#)
    };
    let resources = group("plain", [("ip", "systole:IPaddr2"), ("web", "lab:A")])
        + &group(
            "stored",
            [("fs", "heartbeat:Filesystem"), ("files", "lab:A")],
        )
        + &group("used", [("db", "lab:A"), ("container", "lab:A")]);
    let all = ["ip", "web", "fs", "files", "db", "container"];
    let local = LocalResources::from(all.map(|it| (it.into(), true)));
    let mut isolation = LocalIsolation::from(all.map(|it| (it.into(), Isolation::After(0))));
    let outside = Isolation::Exposed(Exposure::OutsideCgroup);
    isolation.insert("container".into(), outside);
    let verdicts = |options, protection| {
        let commitments =
            rules(options, &resources, "", protection).commitments(&local, &isolation);
        all.map(|it| commitments[it].isolation)
    };
    let (short, stored) = (
        Isolation::After(GATE_MARGIN_MS),
        Isolation::Exposed(Exposure::SharedStorage),
    );
    let after_its_user = Isolation::After(30_000 + KILL_RESERVE_MS);
    let unfenced = [("stonith-enabled", "false")];
    assert_eq!(
        verdicts(&unfenced[..], UNFENCED),
        [short, short, stored, stored, after_its_user, outside]
    );
    let maintenance = [unfenced[0], ("maintenance-mode", "true")];
    let with_device = NodeProtection {
        has_device: true,
        ..UNFENCED
    };
    assert_eq!(verdicts(&maintenance, UNFENCED), [Isolation::Unknown; 6]);
    assert_eq!(verdicts(&[], with_device), [Isolation::Unknown; 6]);
}
