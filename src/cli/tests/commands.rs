//! Tests of crm shell commands other than configuration statements.

use super::session_on;

const CIB: &str = r#"<cib crm_feature_set="3.19.0" validate-with="pacemaker-4.0" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="a" class="ocf" provider="systole" type="Dummy">
<instance_attributes id="a-params"><nvpair id="a-delay" name="delay" value="1"/></instance_attributes>
<operations><op id="a-mon" name="monitor" interval="10s" timeout="5s"/></operations></primitive></resources>
<constraints/></configuration><status/></cib>"#;

fn run(lines: &[&str]) -> String {
    session_on(CIB, lines)
}

#[test]
fn traces_and_untraces_operation() {
    let on = run(&["resource trace a monitor", "configure show a"]);
    assert!(on.contains("trace_ra=1"), "{on}");
    let off = run(&[
        "resource trace a monitor",
        "resource untrace a monitor",
        "configure show a",
    ]);
    let shown = off.rsplit("$ configure show a").next().unwrap_or_default();
    assert!(
        !shown.contains("trace_ra") && shown.contains("interval=10s"),
        "{off}"
    );
    let untraced = run(&["resource untrace a"]);
    assert!(untraced.contains("no operation is traced"), "{untraced}");
}

#[test]
fn set_and_monitor_change_single_values() {
    let set = run(&[
        "configure set a.delay 7",
        "configure set a.monitor.timeout 21s",
        "configure monitor a 30s:20s",
        "configure show a",
    ]);
    for part in ["delay=7", "timeout=21s", "interval=30s"] {
        assert!(set.contains(part), "{part}: {set}");
    }
    let invalid = run(&["configure set a.nothing 7", "configure set z.delay 7"]);
    assert!(
        invalid.contains("a has no attribute \"nothing\"") && invalid.contains("no object \"z\""),
        "{invalid}"
    );
    let twice = run(&["configure monitor a 10s"]);
    assert!(
        twice.contains("already has a monitor with interval 10s"),
        "{twice}"
    );
}

#[test]
fn get_property_falls_back_to_defaults() {
    let output = run(&[
        "configure get_property no-quorum-policy",
        "maintenance on",
        "configure get_property maintenance-mode",
        "configure schema",
        "node server",
    ]);
    let lines: Vec<&str> = output
        .lines()
        .filter(|line| !line.starts_with('$'))
        .collect();
    assert_eq!(
        lines,
        ["stop", "true", "pacemaker-4.0", "n1", "n2"],
        "{output}"
    );
}

#[test]
fn filter_rewrites_objects() {
    let output = run(&["configure filter cat a", "configure show a"]);
    assert!(output.contains("delay=1"), "{output}");
    let output = run(&["configure filter false a", "configure show a"]);
    assert!(
        output.contains("exit code 1") && output.contains("delay=1"),
        "{output}"
    );
}

#[test]
fn unsupported_commands_name_an_alternative() {
    for (line, hint) in [
        ("corosync show", "crm cluster status"),
        ("cluster start", "systemctl start"),
        ("script list", "crm -f FILE"),
        ("template new x", "crm configure load"),
        ("cibstatus node n1 offline", "systole simulate"),
        ("options show", "EDITOR"),
        ("configure rsctest a", "crm maintenance action"),
        ("history refresh", "crm report"),
    ] {
        let output = run(&[line]);
        assert!(output.contains(hint), "{line}: {output}");
    }
}

#[test]
fn shows_graph_and_scores() {
    let output = run(&["configure graph", "resource scores"]);
    assert!(output.contains("<svg") && output.contains("a"), "{output}");
}

#[test]
fn ms_creates_promotable_clone() {
    let created = run(&["configure ms m a", "configure show m", "resource promote m"]);
    assert!(created.contains("clone m a"), "{created}");
    assert!(
        created.contains("promotable=true") && !created.contains('['),
        "{created}"
    );
    let plain = run(&["resource promote a", "resource demote nothing"]);
    assert!(plain.contains("a is not promotable"), "{plain}");
    assert!(plain.contains("no resource \"nothing\""), "{plain}");
}

#[test]
fn reports_likely_mistakes() {
    let traced = run(&["resource trace a junk", "configure show a"]);
    assert!(
        traced.contains("a has no operation \"junk\"") && !traced.contains("trace_ra"),
        "{traced}"
    );
    let unknown = run(&["resource operations nothing", "history exclude"]);
    assert!(unknown.contains("no resource \"nothing\""), "{unknown}");
    assert!(unknown.contains("nothing is excluded"), "{unknown}");
    let names = run(&[
        "configure fencing_topology n1",
        "configure alert al /nothing/there",
    ]);
    assert!(names.contains("no fence device \"n1\""), "{names}");
    assert!(
        names.contains("alert agent /nothing/there not found"),
        "{names}"
    );
}
