//! Tests that read CIB fragments and compare a text table of the resulting facts.

use std::fmt::Write;

use super::{Facts, SchedulerCache, read, read_cached};
use crate::policy::Input;
use crate::terms::Verb;
use crate::xml::{self, Limits};

const NOW_S: i64 = 1_700_000_000;

/// Builds a CIB with these options and resources, and two online nodes with the given histories.
fn cib(options: &[(&str, &str)], resources: &str, histories: [&str; 2]) -> String {
    let mut pairs = String::new();
    for (name, value) in options {
        let _ = write!(
            pairs,
            r#"<nvpair id="o-{name}" name="{name}" value="{value}"/>"#
        );
    }
    let state = |n: usize, history: &str| {
        format!(
            r#"<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" expected="member">
               <lrm id="{n}"><lrm_resources>{history}</lrm_resources></lrm></node_state>"#
        )
    };
    format!(
        r#"<cib have-quorum="1" crm_feature_set="3.19.0"><configuration>
        <crm_config><cluster_property_set id="o">{pairs}</cluster_property_set></crm_config>
        <nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
        <resources>{resources}</resources><constraints/></configuration>
        <status>{}{}</status></cib>"#,
        state(1, histories[0]),
        state(2, histories[1]),
    )
}

fn facts_of(text: &str) -> Facts {
    let cib = xml::parse(text, &Limits::default()).expect("the test's CIB is well-formed");
    read(&cib, &Input::at(NOW_S))
}

/// Formats one line per primitive: role, active nodes, flags and scores.
fn table(facts: &Facts) -> String {
    let mut out = String::new();
    for &top in &facts.top {
        for leaf in facts.leaves(top) {
            let resource = &facts.rscs[leaf];
            let names = |nodes: &[crate::policy::NodeIdx]| {
                nodes
                    .iter()
                    .map(|&n| facts.nodes[n].name.to_string())
                    .collect::<Vec<_>>()
                    .join(",")
            };
            let _ = write!(
                out,
                "{} {:?} [{}]",
                resource.id,
                resource.role,
                names(&resource.active)
            );
            let flags = [
                (resource.flags.failed, "failed"),
                (resource.flags.stop_required, "stop"),
                (!resource.flags.managed, "unmanaged"),
                (resource.flags.blocked, "blocked"),
                (resource.flags.removed, "removed"),
                (resource.flags.start_pending, "starting"),
            ];
            for (_, label) in flags.iter().filter(|(set, _)| *set) {
                let _ = write!(out, " {label}");
            }
            for &node in &facts.node_order {
                if let Some(score) = resource.allowed.score(node) {
                    let _ = write!(out, " {}={score}", facts.nodes[node].name);
                }
            }
            out.push('\n');
        }
    }
    out
}

const DB: &str = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"/>"#;

fn op(task: &str, interval_ms: u64, call: u32, rc: u32, target: i32) -> String {
    let status = if i64::from(rc) == i64::from(target) {
        0
    } else {
        4
    };
    format!(
        r#"<lrm_rsc_op id="x_{task}_{interval_ms}_{call}" operation="{task}" operation_key="x_{task}_{interval_ms}"
           interval="{interval_ms}" call-id="{call}" rc-code="{rc}" op-status="{status}"
           transition-key="1:1:{target}:u" last-rc-change="{}"/>"#,
        NOW_S - 100
    )
}

fn entry(id: &str, ops: &[String]) -> String {
    format!(
        r#"<lrm_resource id="{id}" class="ocf" provider="systole" type="Dummy">{}</lrm_resource>"#,
        ops.concat()
    )
}

#[test]
fn start_marks_active_and_stop_marks_stopped() {
    let started = entry("db", &[op("start", 0, 3, 0, 0)]);
    let stopped = entry("db", &[op("start", 0, 3, 0, 0), op("stop", 0, 4, 0, 0)]);
    let facts = facts_of(&cib(&[], DB, [&started, &stopped]));
    assert_eq!(table(&facts), "db Started [n1] n1=0 n2=0\n");
}

#[test]
fn failed_monitor_requires_stop_and_failed_stop_requires_fencing() {
    let monitored = entry(
        "db",
        &[op("start", 0, 3, 0, 0), op("monitor", 10_000, 4, 7, 0)],
    );
    let facts = facts_of(&cib(&[], DB, [&monitored, ""]));
    assert_eq!(table(&facts), "db Started [n1] failed stop n1=0 n2=0\n");

    let stuck = entry("db", &[op("start", 0, 3, 0, 0), op("stop", 0, 4, 1, 0)]);
    let facts = facts_of(&cib(&[], DB, [&stuck, ""]));
    assert_eq!(
        table(&facts),
        "db Started [n1] failed stop n1=-INFINITY n2=0\n"
    );
    assert!(facts.nodes[facts.node_order[0]].unclean);

    let facts = facts_of(&cib(&[("fencing-enabled", "false")], DB, [&stuck, ""]));
    assert_eq!(
        table(&facts),
        "db Started [n1] failed unmanaged blocked n1=-INFINITY n2=0\n"
    );
}

#[test]
fn completed_op_without_call_id_sorts_before_ops_with_one() {
    let monitored = op("monitor", 10_000, 9, 0, 0).replace(r#"call-id="9""#, "");
    let stopped = entry("db", &[monitored, op("stop", 0, 4, 0, 0)]);
    let facts = facts_of(&cib(&[], DB, [&stopped, ""]));
    assert_eq!(table(&facts), "db Stopped [] n1=0 n2=0\n");
}

#[test]
fn instance_uses_the_history_name_under_which_it_is_active() {
    let clone = format!(r#"<clone id="c">{DB}</clone>"#);
    let stopped = entry("db", &[op("stop", 0, 4, 0, 0)]);
    let started = entry("db:0", &[op("start", 0, 3, 0, 0)]);
    let facts = facts_of(&cib(&[], &clone, [&format!("{stopped}{started}"), ""]));
    let db = &facts.rscs[facts.rsc_by_id("db:0").expect("the first instance")];
    assert_eq!((db.active.len(), db.history_id.as_ref()), (1, None));
}

#[test]
fn unmanaged_resource_stays_on_its_node() {
    let started = entry("db", &[op("start", 0, 3, 0, 0)]);
    let facts = facts_of(&cib(&[("maintenance-mode", "true")], DB, [&started, ""]));
    assert_eq!(
        table(&facts),
        "db Started [n1] unmanaged n1=INFINITY n2=0\n"
    );
}

#[test]
fn history_without_configuration_is_a_removed_resource() {
    let started = entry("gone", &[op("start", 0, 3, 0, 0)]);
    let facts = facts_of(&cib(&[], "", [&started, ""]));
    assert_eq!(
        table(&facts),
        "gone Started [n1] removed n1=-INFINITY n2=-INFINITY\n"
    );
}

#[test]
fn instances_are_numbered_as_histories_are_read() {
    let clone = format!(r#"<clone id="c">{DB}</clone>"#);
    let started = entry("db", &[op("start", 0, 3, 0, 0)]);
    let facts = facts_of(&cib(&[], &clone, ["", &started]));
    assert_eq!(
        table(&facts),
        "db:0 Started [n2] n1=0 n2=0\ndb:1 Stopped [] n1=0 n2=0\n"
    );
}

#[test]
fn the_last_block_wins_and_inside_a_block_the_first_pair() {
    let db = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy">
        <meta_attributes id="a"><nvpair id="a1" name="priority" value="1"/></meta_attributes>
        <meta_attributes id="b"><nvpair id="b1" name="priority" value="2"/><nvpair id="b2" name="priority" value="3"/></meta_attributes>
        <meta_attributes id="c" score="-1"><nvpair id="c1" name="priority" value="4"/><nvpair id="c2" name="notify" value="true"/></meta_attributes>
        </primitive>"#;
    let facts = facts_of(&cib(&[], db, ["", ""]));
    let rsc = &facts.rscs[facts.top[0]];
    assert_eq!(rsc.priority.value(), 2);
    assert!(rsc.flags.notify);
}

#[test]
fn primitive_inherits_template_operations_unless_overridden() {
    let resources = r#"<template id="t" class="ocf" provider="systole" type="Dummy"><operations>
            <op id="t1" name="monitor" interval="10s"/><op id="t2" name="start" interval="0" timeout="7s"/>
        </operations></template>
        <primitive id="db" template="t"><operations><op id="p1" name="monitor" interval="20s"/></operations></primitive>"#;
    let facts = facts_of(&cib(&[], resources, ["", ""]));
    let db = facts.top[0];
    let ids: Vec<&str> = facts.rscs[db].ops.iter().map(|op| &*op.id).collect();
    assert_eq!(ids, ["p1", "t2"]);
    assert_eq!(
        facts.op_meta(db, None, &Verb::Start.into(), 0).timeout_ms,
        7_000
    );
    assert_eq!(
        facts.op_meta(db, None, &Verb::Stop.into(), 0).timeout_ms,
        20_000
    );
}

#[test]
fn failures_count_until_they_expire() {
    let db = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><meta_attributes id="m">
        <nvpair id="m1" name="failure-timeout" value="50s"/></meta_attributes></primitive>"#;
    let text = cib(&[], db, ["", ""]).replacen(
        "<lrm ",
        &format!(
            r#"<transient_attributes id="1"><instance_attributes id="s">
            <nvpair id="s1" name="fail-count-db#monitor_10000" value="2"/>
            <nvpair id="s2" name="fail-count-db#start_0" value="INFINITY"/>
            <nvpair id="s3" name="last-failure-db#monitor_10000" value="{}"/>
            </instance_attributes></transient_attributes><lrm "#,
            NOW_S - 51
        ),
        1,
    );
    let facts = facts_of(&text);
    let (db, node) = (facts.top[0], facts.node_order[0]);
    let mut off = super::TimeoutsOff::new();
    let mut count = |effective| {
        let query = super::FailQuery {
            effective,
            launched: true,
        };
        facts
            .fail_count(&mut off, db, node, query)
            .count
            .to_string()
    };
    assert_eq!((count(false), count(true)), ("INFINITY".into(), "0".into()));
}

#[test]
fn pending_fail_count_expiry_sets_recheck_time() {
    let db = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><meta_attributes id="m">
        <nvpair id="m1" name="failure-timeout" value="50s"/></meta_attributes></primitive>"#;
    // The failure in the fail count has already expired, but a later failed probe has not.
    let history = format!(
        r#"<lrm_resource id="db" class="ocf" provider="systole" type="Dummy"><lrm_rsc_op id="db_last_failure_0"
        operation="monitor" operation_key="db_monitor_0" call-id="7" rc-code="0" op-status="0" interval="0"
        transition-key="6:8:7:0" transition-magic="0:0;6:8:7:0" last-rc-change="{}"/></lrm_resource>"#,
        NOW_S - 20
    );
    let counted = format!(
        r#"<transient_attributes id="1"><instance_attributes id="s">
        <nvpair id="s1" name="fail-count-db#monitor_10000" value="1"/>
        <nvpair id="s2" name="last-failure-db#monitor_10000" value="{}"/>
        </instance_attributes></transient_attributes><lrm "#,
        NOW_S - 60
    );
    let text = cib(&[], db, [&history, ""]);
    let cleared = |facts: &Facts| facts.clears_failcount(facts.top[0], facts.node_order[0]);
    let facts = facts_of(&text.replacen("<lrm ", &counted, 1));
    assert!(!cleared(&facts));
    let at_s = facts.recheck_by().expect("the expiry sets a recheck time");
    assert_eq!(at_s, NOW_S + 30);
    let cib = xml::parse(text.replacen("<lrm ", &counted, 1), &Limits::default());
    let later = read(&cib.expect("well-formed"), &Input::at(at_s));
    assert!(cleared(&later));
    // Without a fail count, no recheck is needed.
    assert_eq!(facts_of(&text).recheck_by(), None);
}

#[test]
fn bundle_expands_to_containers_addresses_connections_and_instances() {
    let bundle = format!(
        r#"<bundle id="b"><docker image="i" replicas="2"/><network ip-range-start="10.0.0.253" control-port="3200"/>{DB}</bundle>"#
    );
    let facts = facts_of(&cib(&[], &bundle, ["", ""]));
    let ids: Vec<String> = facts
        .descend(facts.top[0])
        .iter()
        .map(|&at| facts.rscs[at].id.to_string())
        .collect();
    assert_eq!(
        ids,
        [
            "b",
            "b-docker-0",
            "b-ip-10.0.0.253",
            "b-0",
            "b-docker-1",
            "b-ip-10.0.0.254",
            "b-1",
            "b-clone",
            "db:0",
            "db:1"
        ]
    );
    let container = facts.rsc_by_id("b-docker-1").expect("the container exists");
    assert_eq!(
        facts.params(container, None).get("run_opts"),
        Some(
            " --restart=no -h b-1 -e PCMK_stderr=1 -e PCMK_remote_port=3200 \
             -v /etc/pacemaker/authkey:/etc/pacemaker/authkey -v /var/log/pacemaker/bundles/b-1:/var/log \
             -p 10.0.0.254:3200:3200  --add-host=b-0:10.0.0.253 --add-host=b-1:10.0.0.254"
        )
    );
    assert_eq!(facts.nodes.len(), 4);
}

#[test]
fn lost_and_unseen_nodes_are_unclean() {
    let text = cib(&[], DB, ["", ""]).replacen(
        r#"in_ccm="true" crmd="online""#,
        r#"in_ccm="false" crmd="offline""#,
        1,
    );
    let facts = facts_of(&text);
    let reasons: Vec<String> = facts
        .wishes
        .iter()
        .filter_map(|request| match request {
            super::ActionRequest::Fence {
                reason,
                priority_delay,
                ..
            } => Some(format!("{reason} {priority_delay}")),
            _ => None,
        })
        .collect();
    assert_eq!(reasons, ["peer is no longer part of the cluster true"]);

    let text = cib(&[], DB, ["", ""]).replace(
        r#"<node id="2" uname="n2"/>"#,
        r#"<node id="2" uname="n2"/><node id="3" uname="n3"/>"#,
    );
    let facts = facts_of(&text);
    let third = facts.node_by_name("n3").expect("configured");
    assert!(facts.nodes[third].unclean && !facts.nodes[third].online);
}

#[test]
fn date_rules_use_the_current_time_and_set_recheck_time() {
    let db = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy">
        <meta_attributes id="m"><rule id="r" boolean-op="and"><date_expression id="d" operation="in_range"
            start="2023-11-14 22:00:00Z" end="2023-11-14 23:00:00Z"/></rule>
            <nvpair id="m1" name="target-role" value="Stopped"/></meta_attributes></primitive>"#;
    let facts = facts_of(&cib(&[], db, ["", ""]));
    assert_eq!(
        facts.rscs[facts.top[0]].target_role,
        Some(crate::terms::Role::Stopped)
    );
    assert_eq!(facts.recheck_by(), Some(1_700_002_801));
    assert_eq!(facts.counts.disabled, 1);
}

/// Builds a configuration with a date rule. The rule forces every run to re-read the configuration,
/// so only the resource definitions are cached.
fn with_a_rule(op_defaults: &str, resources: &str) -> crate::xml::Element {
    let rule = r#"<rule id="r" score="0"><date_expression id="d" operation="gt" start="2000-01-01"/></rule>"#;
    let text = cib(&[], resources, [""; 2])
        .replace(r#"<nodes>"#, &format!(r#"{op_defaults}<nodes>"#))
        .replace(
            "</crm_config>",
            &format!(
                r#"<cluster_property_set id="timed">{rule}</cluster_property_set></crm_config>"#
            ),
        );
    xml::parse(&text, &Limits::default()).expect("the test's CIB is well-formed")
}

#[test]
fn invalid_group_member_causes_a_warning_on_every_run() {
    let group = r#"<group id="g"><primitive id="a" class="ocf" provider="systole" type="Dummy"/>
        <primitive id="b" class="ocf" provider="systole"/></group>"#;
    let cib = with_a_rule("", group);
    let mut cache = SchedulerCache::default();
    let input = Input::at(NOW_S);
    let first = read_cached(&cib, &input, &mut cache).warnings;
    assert!(
        first.iter().any(|it| it.text.contains("`b` has no agent")),
        "{first:?}"
    );
    assert_eq!(read_cached(&cib, &input, &mut cache).warnings, first);
}

#[test]
fn defaults_are_reread_when_a_referenced_set_changes() {
    let defaults = r#"<op_defaults><meta_attributes id-ref="shared"/></op_defaults>"#;
    let plain = r#"<primitive id="b" class="ocf" provider="systole" type="Dummy"/>"#;
    let with_shared_set = r#"<primitive id="a" class="ocf" provider="systole" type="Dummy"><meta_attributes id="shared">
        <nvpair id="t" name="timeout" value="7s"/></meta_attributes></primitive>"#;
    let mut cib = with_a_rule(defaults, &format!("{plain}{with_shared_set}"));
    let mut cache = SchedulerCache::default();
    let input = Input::at(NOW_S);
    let timeout_ms = |facts: &Facts| {
        let rsc = facts.rsc_by_id("b").expect("b is configured");
        facts.op_meta(rsc, None, &Verb::Start.into(), 0).timeout_ms
    };
    assert_eq!(timeout_ms(&read_cached(&cib, &input, &mut cache)), 7_000);
    let pair = ["configuration", "resources"]
        .into_iter()
        .try_fold(&mut cib, |at, tag| at.child_mut(tag))
        .and_then(|resources| resources.children_mut().last())
        .and_then(|with_shared_set| {
            with_shared_set
                .child_mut("meta_attributes")?
                .child_mut("nvpair")
        })
        .expect("the timeout nvpair exists");
    pair.set("value", "9s");
    assert_eq!(timeout_ms(&read_cached(&cib, &input, &mut cache)), 9_000);
}

#[test]
fn duplicate_resource_ids_are_rejected() {
    let guest = |id: &str| {
        format!(
            r#"<primitive id="{id}" class="ocf" provider="systole" type="Dummy"><meta_attributes id="{id}-m">
            <nvpair id="{id}-n" name="remote-node" value="guest"/></meta_attributes></primitive>"#
        )
    };
    let group = |id: &str| format!(r#"<group id="{id}">{DB}</group>"#);
    let facts = facts_of(&cib(
        &[],
        &(DB.to_owned() + &group("g") + &guest("vm1") + &guest("vm2")),
        [""; 2],
    ));
    let ids: Vec<&str> = facts
        .top
        .iter()
        .map(|at| facts.rscs[*at].id.as_str())
        .collect();
    assert_eq!(ids, ["db", "vm1", "vm2", "guest"]);
    let launcher = facts
        .rsc_by_id("guest")
        .and_then(|at| facts.rscs[at].launcher);
    assert_eq!(launcher, facts.rsc_by_id("vm1"));
    let texts: Vec<&str> = facts.warnings.iter().map(|it| &*it.text).collect();
    for expected in [
        "`g` contains the id `db`, which another resource already uses: change one of the two ids",
        "`vm2` defines the guest node `guest`, but a resource with that id exists: choose a different remote-node",
    ] {
        assert!(texts.contains(&expected), "{expected}: {texts:?}");
    }
}

#[test]
fn monitor_after_start_is_newer_regardless_of_on_node() {
    let monitored = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><operations>
        <op id="m" name="monitor" interval="10s"/></operations></primitive>"#;
    let rows = [op("start", 0, 1, 0, 0), op("monitor", 10_000, 2, 0, 0)];
    let variants = ["", r#"on_node="n1""#, r#"on_node="n9""#];
    for (first, second) in variants
        .iter()
        .flat_map(|one| variants.map(|two| (*one, two)))
    {
        let rows: Vec<String> = rows
            .iter()
            .zip([first, second])
            .map(|(row, named)| row.replacen("<lrm_rsc_op", &format!("<lrm_rsc_op {named}"), 1))
            .collect();
        let facts = facts_of(&cib(&[], monitored, [&entry("db", &rows), ""]));
        let recorded = facts.history.at(0).recorded;
        let tasks: Vec<&str> = recorded.ops.iter().map(|op| op.task.as_str()).collect();
        assert_eq!(tasks, ["start", "monitor"], "{first} {second}");
        assert_eq!(recorded.start_index, 0, "{first} {second}");
    }
}

#[test]
fn stopped_role_monitor_does_not_lift_standby() {
    let monitored = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><operations>
        <op id="m1" name="monitor" interval="10s" on-fail="standby"/><op id="m2" name="monitor" interval="25s" role="Stopped"/>
        </operations></primitive>"#;
    let mut rows = vec![
        op("start", 0, 1, 0, 0),
        op("monitor", 10_000, 2, 9, 0),
        op("stop", 0, 3, 0, 0),
    ];
    let in_standby = |rows: &[String]| {
        let facts = facts_of(&cib(&[], monitored, [&entry("db", rows), ""]));
        let node = facts.node_by_name("n1").expect("n1 is configured");
        facts.nodes[node].standby
    };
    assert!(in_standby(&rows));
    rows.push(op("monitor", 25_000, 4, 7, 7));
    assert!(in_standby(&rows));
    // A later probe shows that the failure was cleaned up.
    rows.push(op("monitor", 0, 5, 7, 7));
    assert!(!in_standby(&rows));
}

#[test]
fn duplicate_bundle_leaves_nodes_linked_to_the_first_bundle() {
    let bundle = |id: &str, inner: &str| {
        format!(
            r#"<bundle id="{id}"><podman image="i" replicas="1"/><network control-port="9999"/>
            <primitive id="{inner}" class="ocf" provider="systole" type="Dummy"/></bundle>"#
        )
    };
    let text = cib(
        &[],
        &(bundle("b", "db") + &bundle("b", "web") + DB),
        [""; 2],
    );
    let facts = facts_of(&text);
    let ids: Vec<&str> = facts
        .top
        .iter()
        .map(|at| facts.rscs[*at].id.as_str())
        .collect();
    assert_eq!(ids, ["b"]);
    let node = facts.node_by_name("b-0").expect("the bundle's node");
    let connection = facts.nodes[node]
        .connection
        .expect("the node has a connection");
    assert_eq!(facts.root_of(connection), facts.top[0]);
}

#[test]
fn excessive_instance_count_is_capped() {
    let primitive =
        |id: &str| format!(r#"<primitive id="{id}" class="ocf" provider="x" type="D"/>"#);
    let resources = format!(
        r#"<clone id="c"><meta_attributes id="m"><nvpair id="m1" name="clone-max" value="4000000000"/></meta_attributes>{}</clone>
        <clone id="few"><meta_attributes id="n"><nvpair id="n1" name="clone-max" value="999"/></meta_attributes>{}</clone>
        <bundle id="b"><podman image="i" replicas="2000000000"/><network control-port="9999"/>{}</bundle>"#,
        primitive("a"),
        primitive("f"),
        primitive("d")
    );
    let facts = facts_of(&cib(&[], &resources, [""; 2]));
    let instances = |id: &str| {
        let of = facts.rsc_by_id(id).expect("configured");
        facts.rscs[of].children.len()
    };
    assert_eq!([instances("c"), instances("few")], [1_000, 999]);
    let bundle = facts.rsc_by_id("b").expect("configured");
    assert_eq!(
        facts.rscs[bundle].bundle().map(|it| it.replicas.len()),
        Some(1_000)
    );
    let texts: Vec<&str> = facts.warnings.iter().map(|it| &*it.text).collect();
    assert_eq!(
        texts,
        [
            "`c` has clone-max=4000000000, but only 1000 instances are created: set clone-max to the intended number",
            "`b` has replicas=2000000000, but only 1000 instances are created: set replicas to the intended number",
        ]
    );
}

/// The defaults shown to users and those built into the policy engine are defined separately and
/// must agree.
#[test]
fn an_option_set_to_its_default_changes_nothing() {
    let options = crate::cib::config::options::OPTIONS.iter();
    for option in options {
        let Some(default) = option.default else {
            continue;
        };
        let [unset, set] = [&[][..], &[(option.name, default)][..]].map(|given| {
            let mut options = facts_of(&cib(given, "", [""; 2])).options;
            options.table = Default::default();
            format!("{options:?}")
        });
        assert_eq!(set, unset, "{}", option.name);
    }
}
