//! End-to-end scheduler tests: from CIB text to summary text.

use std::fmt::Write as _;

use super::{Outcome, schedule};
use crate::graph;
use crate::policy::Input;
use crate::policy::causes::{Cause, CauseEffect};
use crate::terms::Verb;
use crate::xml::read;

/// Schedules a running three-node cluster. `resources` and `constraints` are XML; `running` gives
/// each primitive's node.
fn decide(
    options: &str,
    resources: &str,
    constraints: &str,
    lost: &str,
    running: &[(&str, &str)],
) -> Outcome {
    let nodes = ["h1", "h2", "h3"];
    let mut text = String::from(
        "<cib validate-with=\"pacemaker-4.0\" have-quorum=\"1\" dc-uuid=\"1\"><configuration><crm_config><cluster_property_set id=\"o\">",
    );
    text.push_str(options);
    text.push_str("</cluster_property_set></crm_config><nodes>");
    for (at, name) in nodes.iter().enumerate() {
        write!(text, "<node id=\"{}\" uname=\"{name}\"/>", at + 1)
            .expect("writing to a string cannot fail");
    }
    write!(text, "</nodes><resources><primitive id=\"fence\" class=\"stonith\" type=\"x\"/>{resources}</resources>")
        .expect("writing to a string cannot fail");
    write!(
        text,
        "<constraints>{constraints}</constraints><rsc_defaults><meta_attributes id=\"d\"><nvpair id=\"s\" name=\"resource-stickiness\" value=\"10\"/></meta_attributes></rsc_defaults></configuration><status>"
    )
    .expect("writing to a string cannot fail");
    for (at, name) in nodes.iter().enumerate() {
        let (in_ccm, crmd) = if *name == lost {
            ("false", "offline")
        } else {
            ("true", "online")
        };
        let id = at + 1;
        write!(
            text,
            "<node_state id=\"{id}\" uname=\"{name}\" in_ccm=\"{in_ccm}\" crmd=\"{crmd}\" join=\"member\" expected=\"member\"><lrm id=\"{id}\"><lrm_resources>"
        )
        .expect("writing to a string cannot fail");
        for (rsc, _) in running {
            let here = running
                .iter()
                .any(|(other, node)| other == rsc && node == name);
            let (task, rc) = if here { ("start", 0) } else { ("monitor", 7) };
            write!(
                text,
                "<lrm_resource id=\"{rsc}\" class=\"ocf\" provider=\"x\" type=\"D\"><lrm_rsc_op id=\"{rsc}_last_0\" operation_key=\"{rsc}_{task}_0\" operation=\"{task}\" transition-key=\"1:1:{rc}:u\" transition-magic=\"0:{rc};1:1:{rc}:u\" call-id=\"1\" rc-code=\"{rc}\" op-status=\"0\" interval=\"0\" op-digest=\"f2317cad3d54cec5d7d7aa7d0bf35cf8\"/></lrm_resource>"
            )
            .expect("writing to a string cannot fail");
        }
        text.push_str("</lrm_resources></lrm></node_state>");
    }
    text.push_str("</status></cib>");
    let cib =
        read::parse(text.as_bytes(), &read::Limits::default()).expect("the text is well-formed");
    schedule(&cib, &Input::at(1_000))
}

fn primitive(id: &str) -> String {
    format!("<primitive id=\"{id}\" class=\"ocf\" provider=\"x\" type=\"D\"/>")
}

/// Returns the summary with normalised whitespace, without the fence device's start.
fn lines(outcome: &Outcome) -> Vec<String> {
    let words = |line: String| line.split_whitespace().collect::<Vec<_>>().join(" ");
    let all = outcome.summary.iter().map(|line| words(line.text()));
    all.filter(|line| !line.starts_with("Start fence"))
        .collect()
}

#[test]
fn correctly_placed_resource_needs_no_action() {
    let outcome = decide("", &primitive("db"), "", "", &[("db", "h2")]);
    assert_eq!(lines(&outcome), [""; 0]);
}

#[test]
fn without_startup_probes_only_a_rejoined_node_is_probed() {
    let probed = |second: &str| {
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0" have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="o1" name="stonith-enabled" value="false"/><nvpair id="o2" name="enable-startup-probes" value="false"/>
            </cluster_property_set></crm_config><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
            <resources>{}</resources><constraints/></configuration><status>
            <node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/>
            <node_state id="2" uname="n2" in_ccm="true" crmd="online" join="member" expected="member" {second}/></status></cib>"#,
            primitive("db"),
        );
        let cib = read::parse(text.as_bytes(), &read::Limits::default()).expect("well-formed");
        let outcome = schedule(&cib, &Input::at(1_000));
        let probes = outcome
            .graph
            .actions()
            .filter(|it| it.key == "db_monitor_0");
        let on = probes.filter_map(|it| Some(it.node.as_ref()?.name.to_string()));
        on.collect::<Vec<_>>()
    };
    assert!(probed("").is_empty());
    assert_eq!(probed("probe-all=\"true\""), ["n2"]);
    assert!(probed("probe-all=\"false\"").is_empty());
}

#[test]
fn location_constraint_causes_a_move_and_is_recorded_as_cause() {
    let prefer = "<rsc_location id=\"prefer\" rsc=\"db\" node=\"h3\" score=\"100\"/>";
    let outcome = decide("", &primitive("db"), prefer, "", &[("db", "h2")]);
    assert_eq!(lines(&outcome), ["Move db ( h2 -> h3 )"]);
    let text = format!("{:?}", outcome.causes.scores);
    assert!(text.contains("\"prefer\""), "{text}");
}

#[test]
fn a_lost_node_is_fenced_before_its_resource_starts_elsewhere() {
    let outcome = decide("", &primitive("db"), "", "h2", &[("db", "h2")]);
    let lines = lines(&outcome);
    assert!(lines[0].starts_with("Fence (reboot) h2"), "{lines:?}");
    let start = outcome
        .graph
        .synapses
        .iter()
        .find(|it| it.action.key == "db_start_0")
        .expect("db is restarted");
    let before = start
        .inputs
        .iter()
        .filter_map(|input| outcome.graph.action(*input));
    assert!(
        before.into_iter().any(|action| action.is_fencing()),
        "{:?}",
        start.inputs
    );
}

#[test]
fn ordering_restarts_the_dependent_and_is_recorded_as_cause() {
    let both = primitive("db") + &primitive("web");
    let rules = "<rsc_order id=\"db-first\" first=\"db\" then=\"web\"/><rsc_location id=\"go\" rsc=\"db\" node=\"h3\" score=\"INFINITY\"/>";
    let outcome = decide("", &both, rules, "", &[("db", "h1"), ("web", "h2")]);
    assert_eq!(
        lines(&outcome),
        [
            "Move db ( h1 -> h3 )",
            "Restart web ( h2 ) due to required db start"
        ]
    );
    let through = outcome.causes.consequences.iter().find(|it| {
        let descriptor = outcome
            .describe_action(it.action)
            .expect("it is in the plan");
        it.effect == CauseEffect::Required && descriptor.task == Verb::Start
    });
    assert_eq!(
        through.and_then(|it| it.constraint.as_deref()),
        Some("db-first")
    );
}

#[test]
fn one_or_more_gate_waits_for_the_group_start_to_begin() {
    let resources = format!(
        "<group id=\"g\">{}</group>{}",
        primitive("a"),
        primitive("b")
    );
    let order = "<rsc_order id=\"o\"><resource_set id=\"s1\" require-all=\"false\"><resource_ref id=\"g\"/></resource_set><resource_set id=\"s2\"><resource_ref id=\"b\"/></resource_set></rsc_order>";
    let outcome = decide("", &resources, order, "", &[]);
    let waits_for = |key: &str| -> Vec<&str> {
        let synapse = outcome.graph.synapses.iter();
        let inputs = synapse
            .filter(|it| it.action.key == key)
            .flat_map(|it| &it.inputs);
        let keys = inputs.filter_map(|input| outcome.graph.action(*input));
        keys.map(|action| action.key.as_str()).collect()
    };
    assert_eq!(waits_for("one-or-more:s1"), ["g_start_0"]);
    assert!(waits_for("b_start_0").contains(&"one-or-more:s1"));
}

#[test]
fn scheduling_terminates_on_cyclic_orderings() {
    let both = primitive("a") + &primitive("b");
    let cycle =
        "<rsc_order id=\"x\" first=\"a\" then=\"b\"/><rsc_order id=\"y\" first=\"b\" then=\"a\"/>";
    let outcome = decide("", &both, cycle, "", &[("a", "h1"), ("b", "h2")]);
    assert_eq!(lines(&outcome), [""; 0]);
}

#[test]
fn warning_names_contradictory_orderings() {
    let orders = "<rsc_order id=\"x\" first=\"a\" then=\"b\"/>\
        <rsc_order id=\"y\" first=\"a\" first-action=\"stop\" then=\"b\" then-action=\"stop\"/>";
    let both = primitive("a") + &primitive("b");
    let lost = decide("", &both, orders, "h1", &[("a", "h1"), ("b", "h1")]);
    let texts: Vec<&str> = lost.warnings.iter().map(|it| &*it.text).collect();
    let cycle = texts
        .iter()
        .find(|text| text.contains("waits for the first of these"));
    let cycle = cycle.unwrap_or_else(|| panic!("no cycle warning in {texts:?}"));
    for expected in ["a_stop_0", "b_stop_0", "`x`", "`y`"] {
        assert!(cycle.contains(expected), "{expected} is not in {cycle}");
    }
    let quiet = decide(
        "",
        &both,
        "<rsc_order id=\"x\" first=\"a\" then=\"b\"/>",
        "h1",
        &[("a", "h1"), ("b", "h1")],
    );
    assert!(quiet.warnings.is_empty(), "{:?}", quiet.warnings);
}

#[test]
fn a_chain_of_a_thousand_orderings_needs_little_stack() {
    let names: Vec<String> = (0..1000).map(|at| format!("r{at}")).collect();
    let resources: String = names.iter().map(|id| primitive(id)).collect();
    let mut rules =
        String::from("<rsc_location id=\"go\" rsc=\"r0\" node=\"h3\" score=\"INFINITY\"/>");
    for pair in names.windows(2) {
        write!(
            rules,
            "<rsc_order id=\"o{0}\" first=\"{0}\" then=\"{1}\"/>",
            pair[0], pair[1]
        )
        .expect("writing to a string cannot fail");
    }
    let running: Vec<(&str, &str)> = names.iter().map(|id| (id.as_str(), "h1")).collect();
    let outcome = decide("", &resources, &rules, "", &running);
    let restarted = lines(&outcome)
        .iter()
        .filter(|line| line.starts_with("Restart") || line.starts_with("Move"))
        .count();
    assert_eq!(restarted, 1000);
}

/// Returns the typed causes of the action with this key in the graph.
fn causes_of(outcome: &Outcome, key: &str, effect: CauseEffect) -> Vec<Cause> {
    let step = outcome.graph.actions().find(|action| action.key == key);
    let number = step.unwrap_or_else(|| panic!("{key} is in the graph")).id;
    let found = outcome.causes.actions.iter();
    found
        .filter(|it| it.action == number)
        .flat_map(|it| it.causes.iter().filter(|it| it.0 == effect))
        .map(|(_, cause)| cause.clone())
        .collect()
}

#[test]
fn fencing_actions_record_their_cause() {
    let lost = decide("", &primitive("db"), "", "h2", &[("db", "h2")]);
    assert_eq!(
        causes_of(&lost, "stonith-h2-reboot", CauseEffect::Required),
        [Cause::NodeState("peer is no longer part of the cluster")]
    );
    let ticket = "<rsc_ticket id=\"t\" ticket=\"site\" rsc=\"db\" loss-policy=\"fence\"/>";
    let deadman = decide("", &primitive("db"), ticket, "", &[("db", "h2")]);
    assert_eq!(
        causes_of(&deadman, "stonith-h2-reboot", CauseEffect::Required),
        [Cause::Ticket {
            ticket: "site".into(),
            constraint: "t".into()
        }]
    );
}

#[test]
fn every_action_of_a_move_records_its_cause() {
    let db = "<primitive id=\"db\" class=\"ocf\" provider=\"x\" type=\"D\"><operations><op id=\"db-m\" name=\"monitor\" interval=\"10s\"/></operations></primitive>";
    let go = "<rsc_location id=\"go\" rsc=\"db\" node=\"h3\" score=\"INFINITY\"/>";
    let outcome = decide("", db, go, "", &[("db", "h1")]);
    let (rsc, facts) = (
        outcome.facts.rsc_by_id("db").expect("db is configured"),
        &outcome.facts,
    );
    let placed = Cause::Placed {
        rsc,
        from: facts.node_by_name("h1"),
        to: facts.node_by_name("h3"),
    };
    for key in ["db_stop_0", "db_start_0"] {
        assert_eq!(
            causes_of(&outcome, key, CauseEffect::Required),
            std::slice::from_ref(&placed),
            "{key}"
        );
    }
    let operation = Cause::Operation { id: "db-m".into() };
    assert_eq!(
        causes_of(&outcome, "db_monitor_10000", CauseEffect::Required),
        [operation]
    );
}

#[test]
fn every_action_has_a_cause() {
    let both = primitive("db") + &primitive("web");
    let rules = "<rsc_order id=\"db-first\" first=\"db\" then=\"web\"/>";
    let outcome = decide("", &both, rules, "h2", &[("db", "h2"), ("web", "h1")]);
    assert!(!outcome.causes.actions.is_empty());
    for action in &outcome.causes.actions {
        let descriptor = outcome
            .describe_action(action.action)
            .expect("it is in the plan");
        let has_consequence = outcome.causes.consequences.iter();
        let has_consequence = has_consequence.clone().any(|it| it.action == action.action);
        assert!(
            has_consequence || !action.causes.is_empty(),
            "{descriptor:?} has no cause"
        );
    }
}

#[test]
fn a_node_that_is_configured_twice_is_fenced_once() {
    let twice = "<node id=\"1\" uname=\"h1\"/>".repeat(2);
    let text = format!(
        "<cib validate-with=\"pacemaker-4.0\" have-quorum=\"1\" dc-uuid=\"1\"><configuration><crm_config/><nodes>{twice}</nodes><resources><primitive id=\"fence\" class=\"stonith\" type=\"x\"/></resources><constraints/></configuration><status/></cib>"
    );
    let cib = read::parse(&text, &crate::xml::Limits::default()).expect("well-formed");
    let outcome = schedule(&cib, &Input::at(1_700_000_000));
    let fencings = outcome.graph.actions().filter(|action| action.kills_node());
    assert_eq!(fencings.count(), 1);
    assert_eq!(crate::graph::check_against(&outcome.graph, &cib), []);
}

/// Schedules two nodes without fencing. `history` belongs to n1 and `more` to n2.
fn on_two_nodes(resources: &str, constraints: &str, history: &str, more: &str) -> Outcome {
    with_a_second_node("", resources, constraints, history, more)
}

/// Like `on_two_nodes`, with `second` inserted into the definition of n2.
fn with_a_second_node(
    second: &str,
    resources: &str,
    constraints: &str,
    history: &str,
    more: &str,
) -> Outcome {
    let state = |n: u32, inside: &str| {
        format!(
            r#"<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm id="{n}"><lrm_resources>{inside}</lrm_resources></lrm></node_state>"#
        )
    };
    let text = format!(
        r#"<cib validate-with="pacemaker-4.0" have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
        <nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="n1"/><node id="2" uname="n2">{second}</node></nodes><resources>{resources}</resources>
        <constraints>{constraints}</constraints></configuration><status>{}{}</status></cib>"#,
        state(1, history),
        state(2, more),
    );
    let cib = read::parse(text.as_bytes(), &read::Limits::default()).expect("well-formed");
    schedule(&cib, &Input::at(1_000))
}

/// Builds a history entry with one result.
fn row(rsc: &str, task: &str, rc: i32) -> String {
    format!(
        r#"<lrm_resource id="{rsc}" class="ocf" provider="x" type="D"><lrm_rsc_op id="{rsc}_last_0" operation_key="{rsc}_{task}_0"
        operation="{task}" transition-key="1:1:0:u" transition-magic="0:{rc};1:1:0:u" call-id="1" rc-code="{rc}" op-status="0"
        interval="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource>"#
    )
}

fn keys(outcome: &Outcome) -> Vec<&str> {
    outcome
        .graph
        .actions()
        .map(|action| action.key.as_str())
        .collect()
}

#[test]
fn resource_blocked_by_colocation_gets_no_monitor() {
    let group = format!(
        "<group id=\"g\">{}{}</group>",
        primitive("a"),
        primitive("b")
    );
    let monitored = r#"<primitive id="c" class="ocf" provider="x" type="D"><operations><op id="m" name="monitor"
        interval="10s"/></operations></primitive>"#;
    let together = r#"<rsc_colocation id="t" rsc="c" with-rsc="a" score="INFINITY"/>"#;
    let outcome = on_two_nodes(&(group + monitored), together, &row("b", "stop", 1), "");
    let blocked = lines(&outcome);
    assert!(
        blocked
            .iter()
            .any(|line| line.starts_with("Start c") && line.ends_with("(blocked)")),
        "{blocked:?}"
    );
    assert!(!keys(&outcome).contains(&"c_monitor_10000"));
    assert_eq!(graph::check(&outcome.graph, None), []);
}

#[test]
fn start_that_never_runs_does_not_restart_dependents() {
    let maintenance = r#"<instance_attributes id="i"><nvpair id="i1" name="maintenance" value="true"/></instance_attributes>"#;
    let order = r#"<rsc_order id="x" first="a" then="b"/>"#;
    let both = primitive("a") + &primitive("b");
    // `a` is multiply active, and would be restarted if one copy were not on a node in maintenance.
    let twice = |more: &str| {
        let history = row("a", "start", 0) + more;
        with_a_second_node(maintenance, &both, order, &history, &row("a", "start", 0))
    };
    let stopped = twice("");
    assert_eq!(lines(&stopped), ["Start b ( n1 )"]);
    assert_eq!(graph::check(&stopped.graph, None), []);
    assert_eq!(lines(&twice(&row("b", "start", 0))), [""; 0]);
}

#[test]
fn dependents_inherit_the_inputs_of_an_unmanaged_start() {
    let managed = |on: bool| {
        format!(
            r#"<meta_attributes id="m{on}"><nvpair id="n{on}" name="is-managed" value="{on}"/></meta_attributes>"#
        )
    };
    // The clone's own start is a pseudo-action that is never executed.
    let clone = format!(
        r#"<clone id="c">{}<primitive id="a" class="ocf" provider="x" type="D">{}</primitive></clone>"#,
        managed(false),
        managed(true)
    );
    let outcome = on_two_nodes(&clone, "", "", "");
    let waits_for_probe = |synapse: &graph::Synapse| {
        let mut inputs = synapse.inputs.iter();
        inputs.any(|input| {
            let first = outcome.graph.action(*input);
            first.is_some_and(|first| first.task == Verb::Monitor)
        })
    };
    let starts: Vec<bool> = outcome
        .graph
        .synapses
        .iter()
        .filter(|synapse| synapse.action.task == Verb::Start)
        .map(waits_for_probe)
        .collect();
    assert_eq!(starts, [true, true]);
    assert_eq!(graph::check(&outcome.graph, None), []);
}

#[test]
fn pending_probe_is_not_a_definition_change() {
    let with = |status: i32, rc: i32, call: i32| {
        format!(
            r#"<lrm_resource id="a" class="ocf" provider="x" type="D"><lrm_rsc_op id="a_last_0" operation_key="a_start_0"
            operation="start" transition-key="5:-1:0:u" transition-magic="0:0;5:-1:0:u" call-id="5" rc-code="0" op-status="0"
            interval="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/><lrm_rsc_op id="a_monitor_0" operation_key="a_monitor_0"
            operation="monitor" transition-key="1:1:7:v" transition-magic="{status}:{rc};1:1:7:v" rc-code="{rc}"
            op-status="{status}" call-id="{call}" interval="0"/></lrm_resource>"#
        )
    };
    let probed = row("a", "monitor", 7);
    let pending = on_two_nodes(&primitive("a"), "", &with(-1, 193, -1), &probed);
    assert_eq!(lines(&pending), [""; 0]);
    // A completed probe without a digest is treated as a definition change.
    let done = on_two_nodes(&primitive("a"), "", &with(0, 0, 6), &probed);
    assert_eq!(
        lines(&done),
        ["Restart a ( n1 ) due to resource definition change"]
    );
}

#[test]
fn nothing_waits_for_clear_failcount_on_a_lost_node() {
    let text = r#"<cib validate-with="pacemaker-4.0" have-quorum="1" dc-uuid="1"><configuration><crm_config/>
        <nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes><resources/><constraints/></configuration><status>
        <node_state id="1" uname="h1" in_ccm="true" expected="member"><transient_attributes id="1"><instance_attributes id="a">
          <nvpair id="f" name="fail-count-gone#monitor_5000" value="1"/></instance_attributes></transient_attributes></node_state>
        <node_state id="2" uname="h2" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="2"><lrm_resources>
          <lrm_resource id="gone" class="ocf" provider="x" type="D"><lrm_rsc_op id="gone_last_0" operation="start"
            call-id="1" rc-code="0" op-status="0" interval="0" transition-key="1:1:0:u"/></lrm_resource>
          <lrm_resource id="fence" class="stonith" type="x"><lrm_rsc_op id="fence_last_0" operation="start"
            call-id="1" rc-code="0" op-status="0" interval="0" transition-key="1:1:0:u"/></lrm_resource>
        </lrm_resources></lrm></node_state></status></cib>"#;
    let cib = read::parse(text, &read::Limits::default()).expect("well-formed");
    let outcome = schedule(&cib, &Input::at(1_700_000_000));
    let keys: Vec<&str> = outcome.graph.actions().map(|a| a.key.as_str()).collect();
    assert!(keys.contains(&"stonith-h1-reboot") && keys.contains(&"gone_stop_0"));
    assert!(!keys.contains(&"gone_clear_failcount_0"));
    let violations = graph::check(&outcome.graph, None);
    assert!(violations.is_empty(), "{violations:?}");
}

#[test]
fn no_container_is_moved_into_a_node_of_its_own_bundle() {
    let row = |id: &str, agent: &str, call: u32| {
        format!(
            r#"<lrm_resource id="{id}" class="ocf" {agent}><lrm_rsc_op id="{id}_last_0" operation="start" call-id="{call}" rc-code="0"
            op-status="0" interval="0" transition-key="1:1:0:u"/></lrm_resource>"#
        )
    };
    let (podman, remote) = (
        r#"provider="heartbeat" type="podman""#,
        r#"provider="pacemaker" type="remote""#,
    );
    let rows = [
        row("b-podman-0", podman, 1),
        row("b-podman-1", podman, 2),
        row("b-0", remote, 3),
        row("b-1", remote, 4),
    ]
    .concat();
    let text = format!(
        r##"<cib validate-with="pacemaker-4.0" have-quorum="1" dc-uuid="1"><configuration><crm_config>
        <cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="h1"/></nodes><resources><bundle id="b"><podman image="i" replicas="2" replicas-per-host="2"/>
          <network control-port="9999"/><primitive id="a" class="ocf" provider="x" type="D"/></bundle></resources>
        <constraints><rsc_location id="l" rsc="b"><rule id="r" score="100"><expression id="e" attribute="#uname" operation="ne"
          value="h1"/></rule></rsc_location></constraints></configuration><status>
        <node_state id="1" uname="h1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources>
          {rows}</lrm_resources></lrm></node_state></status></cib>"##
    );
    let cib = read::parse(&*text, &read::Limits::default()).expect("well-formed");
    let outcome = schedule(&cib, &Input::at(1_700_000_000));
    let place = |id: &str| {
        let container = outcome.facts.rsc_by_id(id).expect("a replica");
        let mut placed = outcome.placed.iter().filter(|(rsc, _)| *rsc == container);
        let (_, place) = placed
            .next()
            .expect("every primitive has a placement entry");
        place.map(|node| outcome.facts.nodes[node].name.as_str().to_owned())
    };
    // Only one container can be placed on the single host.
    let places = [place("b-podman-0"), place("b-podman-1")];
    assert_eq!(places, [Some("h1".to_owned()), None]);
    let violations = graph::check(&outcome.graph, None);
    assert!(violations.is_empty(), "{violations:?}");
}
