//! Tests of `crm explain` on small clusters.

use std::fmt::Write as _;

use super::session_on;
use crate::scheduler_inputs;
use crate::xml::{Limits, parse};

/// A three-node cluster with a fence device on h1. Each resource in `running` is started on the
/// given nodes. On the other nodes, a probe has found it stopped.
#[derive(Default)]
struct Cluster<'a> {
    options: &'a str,
    resources: &'a str,
    constraints: &'a str,
    /// XML for the configuration of h3.
    h3: &'a str,
    /// XML for the status of h1.
    h1_transient: &'a str,
    h1_history: &'a str,
    lost: &'a str,
    no_quorum: bool,
    running: &'a [(&'a str, &'a str)],
}

/// Digest of an empty parameter set.
const DIGEST: &str = "f2317cad3d54cec5d7d7aa7d0bf35cf8";

impl Cluster<'_> {
    fn text(&self) -> String {
        let mut text = format!(
            r#"<cib validate-with="pacemaker-4.0" have-quorum="{}" dc-uuid="1" admin_epoch="0" epoch="5" num_updates="1" execution-date="1700000000"><configuration><crm_config><cluster_property_set id="o">{}</cluster_property_set></crm_config><nodes><node id="1" uname="h1"/><node id="2" uname="h2"/><node id="3" uname="h3">{}</node></nodes><resources><primitive id="fence" class="stonith" type="x"/>{}</resources><constraints>{}</constraints></configuration><status>"#,
            u8::from(!self.no_quorum),
            self.options,
            self.h3,
            self.resources,
            self.constraints
        );
        for (at, node) in ["h1", "h2", "h3"].into_iter().enumerate() {
            let id = at + 1;
            let (member, daemon) = if node == self.lost {
                ("false", "offline")
            } else {
                ("true", "online")
            };
            write!(text, r#"<node_state id="{id}" uname="{node}" in_ccm="{member}" crmd="{daemon}" join="member" expected="member">"#).expect("writing to a String cannot fail");
            if node == "h1" {
                text.push_str(self.h1_transient);
            }
            write!(text, r#"<lrm id="{id}"><lrm_resources>"#)
                .expect("writing to a String cannot fail");
            let mut all: Vec<&str> = self.running.iter().map(|(rsc, _)| *rsc).collect();
            all.push("fence");
            all.dedup();
            for rsc in all {
                let at = if rsc == "fence" {
                    &("fence", "h1")
                } else {
                    &(rsc, node)
                };
                let runs =
                    (rsc == "fence" && node == "h1") || self.running.contains(at) && rsc != "fence";
                let (task, rc) = if runs { ("start", 0) } else { ("monitor", 7) };
                let agent = if rsc == "fence" {
                    r#"class="stonith" type="x""#
                } else {
                    r#"class="ocf" provider="systole" type="Dummy""#
                };
                write!(text, r#"<lrm_resource id="{rsc}" {agent}><lrm_rsc_op id="{rsc}_last_0" operation_key="{rsc}_{task}_0" operation="{task}" transition-key="1:1:{rc}:u" transition-magic="0:{rc};1:1:{rc}:u" call-id="1" rc-code="{rc}" op-status="0" interval="0" op-digest="{DIGEST}"/>"#).expect("writing to a String cannot fail");
                if node == "h1" && rsc == "db" {
                    text.push_str(self.h1_history);
                }
                text.push_str("</lrm_resource>");
            }
            text.push_str("</lrm_resources></lrm></node_state>");
        }
        text + "</status></cib>"
    }

    fn run(&self, lines: &[&str]) -> String {
        session_on(&self.text(), lines)
    }
}

const DB: &str = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><meta_attributes id="db-m"><nvpair id="db-mt" name="migration-threshold" value="3"/></meta_attributes><operations><op id="db-mon" name="monitor" interval="10s" timeout="20s"/></operations></primitive>"#;
const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Dummy"/>"#;
const STANDBY: &str = r#"<instance_attributes id="h3-i"><nvpair id="h3-s" name="standby" value="on"/></instance_attributes>"#;
const THREE_FAILURES: &str = r#"<transient_attributes id="1"><instance_attributes id="s1"><nvpair id="s1-1" name="fail-count-db#monitor_10000" value="3"/><nvpair id="s1-2" name="last-failure-db#monitor_10000" value="1699999900"/></instance_attributes></transient_attributes>"#;

#[test]
fn explains_placement_and_rejected_nodes() {
    let cluster = Cluster {
        resources: DB,
        constraints: r#"<rsc_location id="cli-prefer-db" rsc="db" node="h2" score="1000"/>"#,
        h3: STANDBY,
        h1_transient: THREE_FAILURES,
        running: &[("db", "h2")],
        ..Cluster::default()
    };
    insta::assert_snapshot!(cluster.run(&[
        "explain db",
        "explain db --node h1",
        "explain node h1",
        "explain node h3",
        "explain db --json",
        "explain dbb",
        "explain node h9",
        "explain db --node h9",
        "explain",
        "explain db --transition 7",
        "explain --transition nowhere/pe-input-1.bz2",
    ]));
}

#[test]
fn suggested_score_is_the_smallest_that_moves() {
    let cluster = Cluster {
        resources: DB,
        constraints: r#"<rsc_location id="near" rsc="db" node="h2" score="70"/><rsc_location id="far" rsc="db" node="h1" score="-30"/>"#,
        running: &[("db", "h2")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db"]);
    insta::assert_snapshot!(output);
    // A score lower by one is not sufficient.
    let less = output
        .lines()
        .find(|line| line.contains("configure location db-on-h1"));
    let words: Vec<&str> = less
        .expect("a score is proposed")
        .split_whitespace()
        .collect();
    let score: i64 = words[5].trim_end_matches(':').parse().expect("a number");
    for (score, moves) in [(score, true), (score - 1, false)] {
        let command = format!("configure location l db {score}: h1");
        let output = cluster.run(&[&command, "explain db"]);
        assert_eq!(
            output.contains("will be moved to h1"),
            moves,
            "{score}: {output}"
        );
    }
}

#[test]
fn explains_recovery_from_lost_node() {
    let cluster = Cluster {
        resources: &format!("{DB}{WEB}"),
        constraints: r#"<rsc_colocation id="web-with-db" rsc="web" with-rsc="db" score="INFINITY"/><rsc_order id="db-first" first="db" then="web"/>"#,
        h3: STANDBY,
        lost: "h2",
        running: &[("db", "h2"), ("web", "h2")],
        ..Cluster::default()
    };
    insta::assert_snapshot!(cluster.run(&[
        "explain web",
        "explain node h2",
        "explain --transition",
        "explain --transition --json",
    ]));
}

#[test]
fn explains_offline_node() {
    let cluster = Cluster {
        options: r#"<nvpair id="o-f" name="fencing-enabled" value="false"/>"#,
        resources: DB,
        lost: "h2",
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    let mut text = cluster.text();
    let mut output = super::session_on(&text, &["explain node h2"]);
    for more in [
        r#"incarnation="7""#,
        r#"incarnation="7" fenced-incarnation="7" proof="fence" expected="down""#,
        r#"incarnation="8" fenced-incarnation="7" proof="fence""#,
    ] {
        text = cluster.text().replace(
            "uname=\"h2\" in_ccm",
            &format!("uname=\"h2\" {more} in_ccm"),
        );
        if more.contains("expected") {
            text = text.replace(
                r#"expected="down" in_ccm="false" crmd="offline" join="member" expected="member""#,
                r#"expected="down" in_ccm="false" crmd="offline" join="down""#,
            );
        }
        output += &super::session_on(&text, &["explain node h2"]);
    }
    let lines: Vec<&str> = output
        .lines()
        .filter(|line| line.starts_with("h2 "))
        .collect();
    assert_eq!(
        lines,
        [
            "h2 is offline: it is not expected to be up. It runs no resources.",
            "h2 is offline: its run lease has expired, so it has stopped its resources (proof: lease). It runs no resources.",
            "h2 is offline: its loss is proven by fence. It runs no resources.",
            "h2 is offline: its run lease has expired, so it has stopped its resources (proof: lease). It runs no resources.",
        ]
    );
}

#[test]
fn explains_promotion() {
    let cluster = Cluster {
        resources: r#"<clone id="s-clone"><meta_attributes id="s-c"><nvpair id="s-p" name="promotable" value="true"/></meta_attributes><primitive id="s" class="ocf" provider="systole" type="Dummy"/></clone>"#,
        h1_transient: r#"<transient_attributes id="1"><instance_attributes id="s1"><nvpair id="s1-1" name="master-s" value="5"/></instance_attributes></transient_attributes>"#,
        h3: STANDBY,
        ..Cluster::default()
    };
    let output = cluster.run(&["explain s-clone"]);
    // The cloned primitive's own id gives the same explanation.
    let inside = cluster.run(&["explain s"]);
    assert_eq!(inside.replace("explain s\n", "explain s-clone\n"), output);
    insta::assert_snapshot!(output);
}

#[test]
fn explains_that_nothing_starts_without_fence_device() {
    let cluster = Cluster {
        resources: DB,
        ..Cluster::default()
    };
    // Turn the fence device into an ordinary resource.
    let agent = r#"class="ocf" provider="systole" type="Dummy""#;
    let text = cluster.text().replace(r#"class="stonith" type="x""#, agent);
    let output = session_on(&text, &["explain db"]);
    assert!(
        output.contains("db does not run, and the cluster takes no action at all: fencing is on, but there is no fence device (`crm configure primitive"),
        "{output}"
    );
}

#[test]
fn explains_blocking_failure() {
    let cluster = Cluster {
        resources: r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><operations><op id="db-mon" name="monitor" interval="10s" on-fail="block"/></operations></primitive>"#,
        h1_history: r#"<lrm_rsc_op id="db_last_failure_0" operation_key="db_monitor_10000" operation="monitor" transition-key="2:1:0:u" transition-magic="0:1;2:1:0:u" call-id="2" rc-code="1" op-status="0" interval="10000" last-rc-change="1699999900"/>"#,
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    insta::assert_snapshot!(cluster.run(&["explain db", "explain node h1"]));
}

#[test]
fn explains_target_role_and_quorum_loss() {
    let stopped = Cluster {
        resources: r#"<group id="g"><meta_attributes id="g-m"><nvpair id="g-t" name="target-role" value="Stopped"/></meta_attributes><primitive id="a" class="ocf" provider="systole" type="Dummy"/></group>"#,
        ..Cluster::default()
    };
    let without_quorum = Cluster {
        resources: DB,
        no_quorum: true,
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    let output =
        stopped.run(&["explain g"]) + &without_quorum.run(&["explain db", "explain --transition"]);
    insta::assert_snapshot!(output);
}

#[test]
fn explains_saved_transition() {
    let cluster = Cluster {
        resources: DB,
        ..Cluster::default()
    };
    let cib = parse(cluster.text(), &Limits::CIB).expect("well-formed XML");
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let file = dir.path().join("pe-input-7.bz2");
    std::fs::write(
        &file,
        scheduler_inputs::pack(&cib, 3, 1_600_000_000, None)
            .expect("writing to memory cannot fail"),
    )
    .expect("a file");
    let shown = file.display().to_string();
    let output = session_on("<cib/>", &[&format!("explain --transition {shown}")]);
    insta::assert_snapshot!(output.replace(&shown, "FILE"));
}

/// Returns the first line of output after the prompt.
fn first_line(output: &str) -> &str {
    output.lines().nth(1).unwrap_or_default()
}

/// History entry of a failed monitor of db on h1.
const FAILED: &str = r#"<lrm_rsc_op id="db_last_failure_0" operation_key="db_monitor_10000" operation="monitor" transition-key="2:1:0:u" transition-magic="0:1;2:1:0:u" call-id="2" rc-code="1" op-status="0" interval="10000" last-rc-change="1699999900"/>"#;

#[test]
fn first_line_states_planned_outcome() {
    let without_quorum = |running| Cluster {
        resources: DB,
        no_quorum: true,
        running,
        ..Cluster::default()
    };
    let output = without_quorum(&[]).run(&["explain db"]);
    let prefix =
        "db does not run, and can't be started on h2: there is no quorum (no-quorum-policy=stop).";
    assert!(first_line(&output).starts_with(prefix), "{output}");
    let output = without_quorum(&[("db", "h1")]).run(&["explain db"]);
    let prefix = "db runs on h1, and will be stopped: there is no quorum (no-quorum-policy=stop).";
    assert!(first_line(&output).starts_with(prefix), "{output}");
}

#[test]
fn reports_root_cause_rather_than_direct_dependency() {
    let stopped = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><meta_attributes id="db-m"><nvpair id="db-t" name="target-role" value="Stopped"/></meta_attributes></primitive>"#;
    let app = r#"<primitive id="app" class="ocf" provider="systole" type="Dummy"/>"#;
    let cluster = Cluster {
        resources: &format!("{stopped}{app}{WEB}"),
        constraints: r#"<rsc_colocation id="app-with-db" rsc="app" with-rsc="db" score="INFINITY"/><rsc_colocation id="web-with-app" rsc="web" with-rsc="app" score="INFINITY"/>"#,
        running: &[("app", "h1"), ("web", "h1")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain web"]);
    assert_eq!(
        first_line(&output),
        "web runs on h1, and will be stopped: db is disabled (target-role=Stopped). \
         `crm resource start db` resolves this."
    );
    assert!(
        output.contains("Dependency chain: app (web-with-app), then db (app-with-db)."),
        "{output}"
    );
}

#[test]
fn group_moves_when_last_member_fails() {
    let a = r#"<primitive id="a" class="ocf" provider="systole" type="Dummy"/>"#;
    let cluster = Cluster {
        resources: &format!(
            r#"<group id="g">{a}{WEB}{}</group>"#,
            DB.replace("\"3\"", "\"1\"")
        ),
        h1_transient: THREE_FAILURES,
        h1_history: FAILED,
        running: &[("a", "h1"), ("web", "h1"), ("db", "h1")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain a"]);
    let prefix = "a runs on h1, and will be moved to h2: migration-threshold 1 is reached: db failed 3 times";
    assert!(first_line(&output).starts_with(prefix), "{output}");
    // The whole group is explained in one answer.
    let output = cluster.run(&["explain g"]);
    assert!(
        first_line(&output).starts_with("db runs on h1, but failed"),
        "{output}"
    );
    assert!(
        output.contains("a and web run on h1, and will be moved to h2"),
        "{output}"
    );
    assert!(output.lines().count() <= 16, "{output}");
}

#[test]
fn suggests_fixes_for_tickets_maintenance_and_health() {
    let assert_explains = |cluster: &Cluster<'_>, why: &str, hint: &str| {
        let output = cluster.run(&["explain db"]);
        let line = first_line(&output);
        assert!(line.contains(why) && line.contains(hint), "{output}");
    };
    let ticket = Cluster {
        resources: DB,
        constraints: r#"<rsc_ticket id="db-needs-t" rsc="db" ticket="t"/>"#,
        ..Cluster::default()
    };
    assert_explains(
        &ticket,
        "ticket t is not granted (db-needs-t)",
        "`crm -F site ticket grant t` resolves this, but only if",
    );
    let maintenance = Cluster {
        options: r#"<nvpair id="o-m" name="maintenance-mode" value="true"/>"#,
        resources: DB,
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    assert_explains(
        &maintenance,
        "the cluster takes no action on it: the cluster is in maintenance",
        "`crm configure property maintenance-mode=false` resolves this",
    );
    let red = r##"<instance_attributes id="h3-i"><nvpair id="h3-h" name="#health-disk" value="red"/></instance_attributes>"##;
    let health = Cluster {
        options: r#"<nvpair id="o-h" name="node-health-strategy" value="migrate-on-red"/>"#,
        resources: DB,
        constraints: r#"<rsc_location id="not-1" rsc="db" node="h1" score="-INFINITY"/><rsc_location id="not-2" rsc="db" node="h2" score="-INFINITY"/>"#,
        h3: red,
        ..Cluster::default()
    };
    assert_explains(
        &health,
        "h3: node health",
        "`crm node attribute h3 delete '#health-disk'` resolves this",
    );
}

#[test]
fn reports_required_and_remaining_capacity() {
    let db = DB.replace(
        "<operations>",
        r#"<utilization id="db-u"><nvpair id="db-u1" name="memory" value="8"/></utilization><operations>"#,
    );
    let cluster = Cluster {
        options: r#"<nvpair id="o-p" name="placement-strategy" value="utilization"/>"#,
        resources: &db,
        h3: r#"<utilization id="h3-u"><nvpair id="h3-u1" name="memory" value="6"/></utilization>"#,
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db"]);
    assert!(
        first_line(&output).contains("h3: requires 8 memory, but only 6 is available"),
        "{output}"
    );
}

#[test]
fn reports_failure_expiry_and_date_rules() {
    let expires = DB.replace(
        r#"value="3"/>"#,
        r#"value="3"/><nvpair id="db-ft" name="failure-timeout" value="10m"/>"#,
    );
    let cluster = |resources| Cluster {
        resources,
        constraints: r#"<rsc_location id="nights" rsc="db"><rule id="r" score="10"><date_expression id="d" operation="gt" start="2023-11-14 23:00:00Z"/></rule></rsc_location>"#,
        h1_transient: THREE_FAILURES,
        running: &[("db", "h2")],
        ..Cluster::default()
    };
    let output = cluster(&expires).run(&["explain db"]);
    assert!(
        output.contains("db can be retried on h1 at 2023-11-14 22:21:41Z (failure-timeout=10m)."),
        "{output}"
    );
    assert!(
        output.contains("Location nights takes effect at 2023-11-14 23:00:01Z (d)."),
        "{output}"
    );
    let output = cluster(DB).run(&["explain db"]);
    assert!(
        output.contains("not retried on h1 automatically"),
        "{output}"
    );
}

#[test]
fn clone_is_explained_in_one_answer() {
    let cluster = Cluster {
        resources: r#"<clone id="s-clone"><primitive id="s" class="ocf" provider="systole" type="Dummy"/></clone>"#,
        h3: STANDBY,
        running: &[("s", "h1"), ("s", "h2")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain s-clone"]);
    assert_eq!(
        first_line(&output),
        "s-clone runs on h1 and h2, and stays there."
    );
    assert!(
        output.contains("Not on h3: it is in standby (`crm node online h3` resolves this)."),
        "{output}"
    );
    assert!(output.lines().count() < 8, "{output}");
}

#[test]
fn score_table_requires_scores_flag() {
    let cluster = Cluster {
        resources: DB,
        constraints: r#"<rsc_location id="near" rsc="db" node="h2" score="70"/>"#,
        running: &[("db", "h2")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db"]);
    assert!(!output.contains("because"), "{output}");
    let output = cluster.run(&["explain db --scores", "explain node h2 --scores"]);
    assert!(
        output.contains("h2           70    <- chosen\n"),
        "{output}"
    );
    assert!(output.contains("+70 location near\n"), "{output}");
    assert!(output.contains("resource      score  now\n"), "{output}");
}

#[test]
fn suggests_fixes_for_masked_causes() {
    let stopped = |id: &str| {
        format!(
            r#"<primitive id="{id}" class="ocf" provider="systole" type="Dummy"><meta_attributes id="{id}-m"><nvpair id="{id}-t" name="target-role" value="Stopped"/></meta_attributes></primitive>"#
        )
    };
    let cluster = Cluster {
        resources: &(stopped("db") + &stopped("web")),
        constraints: r#"<rsc_colocation id="web-with-db" rsc="web" with-rsc="db" score="INFINITY"/>"#,
        ..Cluster::default()
    };
    let output = cluster.run(&["explain web"]);
    assert_eq!(
        first_line(&output),
        "web does not run: it is disabled (target-role=Stopped). \
         `crm resource start web`, then `crm resource start db` resolve this."
    );
}

#[test]
fn node_explanation_reflects_planned_actions() {
    let cluster = Cluster {
        resources: &format!("{DB}{WEB}"),
        no_quorum: true,
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain node h2", "explain node h1"]);
    assert!(!output.contains("will be started here"), "{output}");
    assert!(!output.contains("db: runs, stays"), "{output}");
}

#[test]
fn instance_stop_is_explained_by_its_own_node() {
    let cluster = Cluster {
        resources: r#"<clone id="s-clone"><primitive id="s" class="ocf" provider="systole" type="Dummy"/></clone>"#,
        h3: STANDBY,
        running: &[("s", "h1"), ("s", "h2"), ("s", "h3")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain s-clone"]);
    assert!(
        first_line(&output).ends_with(
            "runs on h3, and will be stopped: h3 is in standby. `crm node online h3` resolves this."
        ),
        "{output}"
    );
}

#[test]
fn suggests_raising_capacity() {
    let db = DB.replace(
        "<operations>",
        r#"<utilization id="db-u"><nvpair id="db-u1" name="memory" value="8"/></utilization><operations>"#,
    );
    let cluster = Cluster {
        options: r#"<nvpair id="o-p" name="placement-strategy" value="utilization"/>"#,
        resources: &db,
        h3: r#"<utilization id="h3-u"><nvpair id="h3-u1" name="memory" value="6"/></utilization>"#,
        ..Cluster::default()
    };
    let output = cluster.run(&[
        "explain db",
        "node utilization h3 set memory 8",
        "explain db",
    ]);
    assert!(
        first_line(&output)
            .contains("memory 8` resolves this, but only if the node really has that capacity."),
        "{output}"
    );
    assert!(
        output.contains("db does not run, and will be started on h3"),
        "{output}"
    );
}

#[test]
fn partial_fix_reports_remaining_obstacle() {
    let stopped = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><meta_attributes id="db-m"><nvpair id="db-t" name="target-role" value="Stopped"/></meta_attributes></primitive>"#;
    let cluster = Cluster {
        resources: stopped,
        no_quorum: true,
        lost: "h3",
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db"]);
    assert!(
        first_line(&output).starts_with(
            "db does not run: it is disabled (target-role=Stopped). `crm resource start db` resolves this. \
             Then db does not run, and can't be started on h"
        ),
        "{output}"
    );
}

#[test]
fn names_nodes_that_must_return_when_no_command_helps() {
    let cluster = Cluster {
        resources: DB,
        no_quorum: true,
        lost: "h3",
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db"]);
    assert!(
        first_line(&output).ends_with(
            "This is resolved when enough of these nodes rejoin (run `systemctl start systole` there): h3."
        ),
        "{output}"
    );
}

#[test]
fn failure_without_fail_count_is_cleaned_up_in_file() {
    let cluster = Cluster {
        resources: &DB.replace(r#"name="monitor""#, r#"name="monitor" on-fail="block""#),
        h1_history: FAILED,
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db", "resource cleanup db", "explain db"]);
    assert!(
        first_line(&output).contains("`crm resource cleanup db` resolves this, but only after"),
        "{output}"
    );
    let then = output.lines().last().unwrap_or_default();
    assert!(
        !output.contains("refresh") && !then.contains("blocked from acting"),
        "{output}"
    );
}

#[test]
fn shows_configured_constraint_ids_and_rule_expressions() {
    let set = r#"<rsc_colocation id="apart" score="-INFINITY"><resource_set id="apart-0"><resource_ref id="db"/><resource_ref id="web"/></resource_set></rsc_colocation>"#;
    let only = r##"<rsc_location id="only-h1" rsc="web"><rule id="r" score="-INFINITY"><expression id="e" attribute="#uname" operation="ne" value="h1"/></rule></rsc_location>"##;
    let cluster = Cluster {
        resources: &format!("{DB}{WEB}"),
        constraints: &format!(
            r#"{set}{only}<rsc_location id="here" rsc="db" node="h1" score="INFINITY"/>"#
        ),
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain web"]);
    let line = first_line(&output);
    assert!(
        line.contains("h1: colocation apart keeps it apart from db")
            && line.contains("h2, h3: location only-h1 (#uname ne h1)"),
        "{output}"
    );
}

#[test]
fn suggests_stickiness_when_healthy_resource_moves() {
    let cluster = Cluster {
        resources: &format!("{DB}{WEB}"),
        running: &[("db", "h1"), ("web", "h1")],
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db", "explain web"]);
    let moved = output.lines().find(|line| line.contains("will be moved"));
    assert!(
        moved.is_some_and(|line| line
            .ends_with("it has no preference for its current node (resource-stickiness=0).")),
        "{output}"
    );
    assert!(output.contains("set resource-stickiness 1   #"), "{output}");
}

#[test]
fn status_and_transition_use_same_sentences() {
    let cluster = Cluster {
        resources: DB,
        constraints: r#"<rsc_location id="not-1" rsc="db" node="h1" score="-INFINITY"/><rsc_location id="not-2" rsc="db" node="h2" score="-INFINITY"/>"#,
        h3: STANDBY,
        ..Cluster::default()
    };
    let output = cluster.run(&["explain db", "status"]);
    let sentence = first_line(&output)
        .split(". `crm")
        .next()
        .expect("split yields at least one part");
    assert!(
        output.contains(&format!("  * {sentence}; details: crm explain db\n")),
        "{output}"
    );
    let failed = Cluster {
        resources: DB,
        h1_history: FAILED,
        running: &[("db", "h1")],
        ..Cluster::default()
    };
    let output = failed.run(&["explain db --json", "explain --transition --json"]);
    let line = r#""db runs on h1, but failed, and will be started on h2 instead: monitor every 10s of db failed on h1: Error occurred (on-fail=restart).""#;
    assert_eq!(output.matches(line).count(), 2, "{output}");
}

#[test]
fn transition_explanation_lists_warnings() {
    let order = |id: &str, first: &str, then: &str| {
        format!(r#"<rsc_order id="{id}" first="{first}" then="{then}"/>"#)
    };
    let cluster = Cluster {
        resources: &format!("{DB}{WEB}"),
        constraints: &(order("one", "db", "web") + &order("two", "web", "db")),
        ..Cluster::default()
    };
    let output = cluster.run(&["explain --transition"]);
    assert!(output.contains("\nWarnings:\n  "), "{output}");
}
