//! Tests of side effects that crmsh users expect from commands.

use super::session_on;

const CIB: &str = r#"<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="a" class="ocf" provider="systole" type="Dummy"/>
<group id="g"><primitive id="b" class="ocf" provider="systole" type="Dummy"/>
<primitive id="c" class="ocf" provider="systole" type="Dummy"/></group></resources>
<constraints/></configuration><status/></cib>"#;

/// Runs the commands and returns the output of the last one.
fn last_output(lines: &[&str]) -> String {
    let all = session_on(CIB, lines);
    let output = all.rsplit("$ ").next().unwrap_or_default();
    output.split_once('\n').unwrap_or_default().1.to_owned()
}

#[test]
fn explicitly_stopped_member_stays_stopped() {
    let started = last_output(&["resource stop b", "resource start g"]);
    assert!(started.contains("b stays stopped"), "{started}");
    let show = "configure show b";
    let after = last_output(&["resource stop b", "resource start g", show]);
    assert!(after.contains("target-role=Stopped"), "{after}");
    let forced = last_output(&["resource stop b", "-F resource start g", show]);
    assert!(!forced.contains("target-role"), "{forced}");
    let again = [
        "resource stop b",
        "resource stop g",
        "resource start g",
        show,
    ];
    assert!(last_output(&again).contains("target-role=Stopped"));
    // Stopping a group overrides all its members.
    let stopped = last_output(&["resource start b", "resource stop g", show]);
    assert!(!stopped.contains("target-role"), "{stopped}");
    // A clone's setting also overrides that of its only member.
    let clone = ["resource stop a", "configure clone as a"];
    let clone = last_output(&[clone[0], clone[1], "resource start as", "configure show a"]);
    assert!(!clone.contains("target-role"), "{clone}");
}

#[test]
fn conflicting_attributes_are_removed_or_reported() {
    let on = "resource maintenance a on";
    let output = last_output(&[on, "resource manage a"]);
    assert!(output.contains("a stays unmanaged"), "{output}");
    let whole = last_output(&["maintenance on", "resource manage a"]);
    assert!(whole.contains("crm maintenance off"), "{whole}");
    let above = last_output(&["resource unmanage g", "resource maintenance b off"]);
    assert!(above.contains("g stays unmanaged"), "{above}");
    let own = last_output(&["resource unmanage g", "resource manage b"]);
    assert_eq!(own, "", "a member's setting overrides its group's");
    let quiet = last_output(&[on, "resource unmanage a"]);
    assert_eq!(
        quiet, "",
        "no warning: the resource is unmanaged as requested"
    );
    for forced in [
        "-F resource manage a",
        "-F resource unmanage a",
        "-F node maintenance n1",
        "-F configure property maintenance-mode=true",
    ] {
        let after = last_output(&[on, forced, "configure show a"]);
        assert!(!after.contains("maintenance"), "{forced}: {after}");
    }
    let node = last_output(&[
        "node maintenance n1",
        "-F configure property maintenance-mode=true",
        "configure show n1",
    ]);
    assert!(!node.contains("maintenance"), "{node}");
}

#[test]
fn node_maintenance_ignores_resources_on_other_nodes() {
    let state = |id: &str, inside: &str| {
        format!(
            "<node_state id='{id}' uname='n{id}' in_ccm='true' crmd='online' join='member' expected='member'>\
             <lrm id='{id}'><lrm_resources>{inside}</lrm_resources></lrm></node_state>"
        )
    };
    let runs = "<lrm_resource id='a' class='ocf' provider='systole' type='Dummy'><lrm_rsc_op id='a_last_0' \
                operation_key='a_start_0' operation='start' call-id='2' rc-code='0' op-status='0' interval='0' \
                transition-key='1:0:0:u' transition-magic='0:0;1:0:0:u'/></lrm_resource>";
    let status = format!("<status>{}{}</status>", state("1", ""), state("2", runs));
    let cib = CIB.replace("<status/>", &status);
    let lines = |node: &str| {
        let maintenance = format!("-F node maintenance {node}");
        session_on(
            &cib,
            &["resource unmanage a", &maintenance, "configure show a"],
        )
    };
    assert!(lines("n1").contains("is-managed=false"));
    assert!(lines("n2").contains("is-managed=false of a"));
    assert!(!lines("n2").contains("meta is-managed"));
}

#[test]
fn objects_removed_by_filter_are_deleted() {
    let take = |what: &str| format!("configure filter sed\t/{what}/d a b l t u");
    let before = [
        "configure location l a 100: n1",
        "configure rsc_template t ocf:systole:Dummy",
        "configure primitive u @t",
    ];
    let after = |what: &str| {
        let filter = take(what);
        let lines = [before[0], before[1], before[2], &filter, "configure show"];
        (last_output(&lines[..4]), last_output(&lines))
    };
    let (output, remaining) = after("primitive.a");
    assert!(
        output.contains("also deleted: l") || !remaining.contains("location"),
        "{output}{remaining}"
    );
    assert!(
        !remaining.contains("primitive a ") && remaining.contains("primitive b "),
        "{remaining}"
    );
    let (_, remaining) = after("primitive.b");
    assert!(
        !remaining.contains("primitive b ") && remaining.contains("group g c"),
        "{remaining}"
    );
    // A template can be deleted only after the resources that use it.
    let (output, remaining) = after("t");
    assert!(!remaining.contains("rsc_template"), "{output}{remaining}");
    let (output, remaining) = after("rsc_template");
    assert!(
        output.contains("used by") && remaining.contains("rsc_template"),
        "{output}"
    );
}

#[test]
fn selectors_combine_with_and_and_or() {
    let tag = "configure tag shop: a b";
    let names = |words: &str| {
        let output = last_output(&[tag, &format!("configure show {words}")]);
        let lines = output.lines().filter_map(|line| line.split(' ').nth(1));
        lines.map(str::to_owned).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names("tag:shop and b"), "b");
    assert_eq!(names("type:primitive and tag:shop"), "a b");
    assert_eq!(names("type:primitive and b or c"), "b c");
    assert_eq!(names("a or c"), "a c");
    assert_eq!(names("type:node and b"), "");
}

#[test]
fn legacy_command_aliases_work() {
    let nodes = last_output(&["node list"]);
    assert!(nodes.contains("n1") && nodes.contains("n2"), "{nodes}");
    let created = last_output(&["configure master ms-a a", "configure show ms-a"]);
    assert!(created.contains("ms-a a"), "{created}");
    let deleted = last_output(&["configure rm a", "configure show"]);
    assert!(!deleted.contains("primitive a "), "{deleted}");
}

#[test]
fn a_probe_is_traced_as_a_monitor_that_runs_once() {
    let op = "configure monitor a 10s";
    let traced = last_output(&[op, "resource trace a probe", "configure show a"]);
    let probe = traced
        .split("op monitor interval=0")
        .nth(1)
        .unwrap_or_default();
    assert!(probe.contains("trace_ra=1"), "{traced}");
    let untraced = last_output(&[
        op,
        "resource trace a probe",
        "resource untrace a probe",
        "configure show a",
    ]);
    assert!(
        !untraced.contains("interval=0") && untraced.contains("interval=10s"),
        "{untraced}"
    );
}

#[test]
fn resources_that_need_corosync_are_rejected_with_reason() {
    for statement in [
        "configure primitive dlm ocf:pacemaker:controld",
        "configure primitive dlm systemd:dlm",
        "configure primitive f ocf:heartbeat:Filesystem device=/dev/x directory=/x fstype=gfs2",
    ] {
        let output = last_output(&[statement]);
        assert!(
            output.contains("Corosync") && output.contains("[78]"),
            "{output}"
        );
    }
    let without_locking = "configure primitive f ocf:heartbeat:Filesystem device=/dev/x directory=/x fstype=gfs2 options=lockproto=lock_nolock";
    let output = last_output(&[without_locking]);
    assert!(!output.contains("Corosync"), "{output}");
}
