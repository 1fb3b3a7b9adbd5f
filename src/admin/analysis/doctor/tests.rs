//! Tests of `crm doctor` findings on small clusters.

use super::*;
use crate::analysis::problem_record::{ProblemKind, RecordedProblem, update_command};
use crate::ops::facts::facts_of;
use crate::raft::{Member, MemberRole};
use crate::terms::NodeId;
use crate::xml::{Limits, parse};

fn kinds(found: &[Finding]) -> Vec<(&'static str, String)> {
    found
        .iter()
        .map(|it| (it.kind, it.object.clone()))
        .collect()
}

fn has(found: &[Finding], kind: &str, object: &str) -> bool {
    found
        .iter()
        .any(|it| it.kind == kind && it.object == object)
}

fn cib(options: &str, resources: &str, constraints: &str) -> Cib {
    let text = format!(
        "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1' admin_epoch='0' epoch='5' num_updates='1'>\
         <configuration><crm_config><cluster_property_set id='o'>{options}</cluster_property_set></crm_config>\
         <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>{resources}</resources>\
         <constraints>{constraints}</constraints></configuration><status>\
         <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
         <node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>"
    );
    Cib::new(parse(&text, &Limits::CIB).expect("well-formed"))
}

fn run_doctor(
    cib: &Cib,
    cluster: Option<&ClusterStatus>,
    nodes: &[NodeHealthReport],
) -> Vec<Finding> {
    let facts = facts_of(cib);
    run_all_checks(&DoctorInput {
        cib,
        facts: &facts,
        cluster,
        nodes,
        now_s: 1_700_000_000,
    })
}

fn member(id: u32) -> Member {
    Member {
        id: NodeId(id),
        name: format!("n{id}").as_str().into(),
        addresses: vec!["192.0.2.1:5405".parse().expect("an address")],
        role: MemberRole::Voter,
        key: String::new(),
    }
}

fn report(name: &str) -> NodeHealthReport {
    NodeHealthReport {
        name: name.into(),
        version: "1".into(),
        certificate_until_s: Some(2_000_000_000),
        guard: true,
        ..NodeHealthReport::default()
    }
}

#[test]
fn reports_degraded_nodes_also_in_the_status() {
    for (cause, symptom) in [
        ("disk", "cannot write"),
        ("unreachable", "do not get through"),
    ] {
        let mut root = cib("", "", "").root().clone();
        let state = root.child_or_new("status").children_mut().last();
        state.expect("n2").set("degraded", cause);
        let cib = Cib::new(root);
        let found = run_doctor(&cib, None, &[]);
        assert!(has(&found, "degraded", "n2") && !has(&found, "degraded", "n1"));
        let problems = crate::analysis::problems::find_problems(&cib, &facts_of(&cib), None);
        assert!(problems[0].what.node() == Some("n2") && problems[0].why.contains(symptom));
    }
}

#[test]
fn reports_unsafe_options_and_leftover_constraints() {
    let options = "<nvpair id='f' name='stonith-enabled' value='false'/>\
                   <nvpair id='q' name='no-quorum-policy' value='ignore'/>\
                   <nvpair id='p' name='enable-startup-probes' value='false'/>";
    let db = "<primitive id='db' class='ocf' provider='systole' type='Dummy'/>";
    let constraints = "<rsc_location id='cli-ban-db-on-n2' rsc='db' node='n2' score='-INFINITY'/>\
        <rsc_location id='old' rsc='db'><rule id='r' score='1'>\
        <date_expression id='d' operation='lt' end='2001-01-01'/></rule></rsc_location>";
    let disk = "<primitive id='disk' class='ocf' provider='heartbeat' type='Filesystem'/>";
    let found = run_doctor(&cib(options, &[db, disk].concat(), constraints), None, &[]);
    assert!(has(&found, "no-fencing", "stonith-enabled"));
    assert!(has(&found, "outlives-its-node", "disk") && !has(&found, "outlives-its-node", "db"));
    assert!(has(&found, "quorum-ignored", "no-quorum-policy"));
    assert!(has(&found, "not-probed", "enable-startup-probes"));
    assert!(has(&found, "move-left-behind", "cli-ban-db-on-n2"));
    assert!(has(&found, "expired", "old"));
    assert!(has(&found, "no-monitor", "db"));
    assert_eq!(
        found[0].severity,
        Severity::Danger,
        "most severe finding comes first"
    );

    let monitored = "<primitive id='f' class='stonith' type='x'><operations>\
        <op id='m' name='monitor' interval='60s'/></operations></primitive>";
    let found = run_doctor(&cib("", monitored, ""), None, &[]);
    assert_eq!(kinds(&found), []);
    let one = monitored.replace(
        "<operations>",
        "<instance_attributes id='p'><nvpair id='h' name='pcmk_host_list' value='n1'/></instance_attributes><operations>",
    );
    let found = run_doctor(&cib("", &one, ""), None, &[]);
    assert_eq!(kinds(&found), [("not-fenced", "n2".to_owned())]);
}

#[test]
fn reports_single_points_of_failure_and_untested_failover() {
    let options = "<nvpair id='f' name='stonith-enabled' value='false'/>";
    let dummy = |id: &str| {
        format!(
            "<primitive id='{id}' class='ocf' provider='systole' type='Dummy'><operations>\
             <op id='{id}-m' name='monitor' interval='10s'/></operations></primitive>"
        )
    };
    let constraints = "<rsc_location id='l' rsc='pinned' node='n2' score='-INFINITY'/>";
    let before = cib(
        options,
        &format!("{}{}", dummy("db"), dummy("pinned")),
        constraints,
    );
    let history = |id: &str| {
        format!(
            "<lrm_resource id='{id}' class='ocf' provider='systole' type='Dummy'>\
             <lrm_rsc_op id='{id}_last_0' operation_key='{id}_start_0' operation='start' call-id='1' rc-code='0' \
             op-status='0' interval='0' transition-key='1:1:0:x' transition-magic='0:0;1:1:0:x' exec-time='1'/></lrm_resource>"
        )
    };
    let mut root = before.root().clone();
    let lrm = format!(
        "<lrm id='1'><lrm_resources>{}{}</lrm_resources></lrm>",
        history("db"),
        history("pinned")
    );
    let lrm = parse(&lrm, &Limits::CIB).expect("well-formed");
    let states = root.child_or_new("status");
    states.children_mut().next().expect("n1").push(lrm);
    let cib = Cib::new(root);
    let found = run_doctor(&cib, None, &[]);
    let lost = found.iter().find(|it| it.kind == "single-point");
    let lost = lost.expect("n1 is a single point of failure");
    assert_eq!(
        lost.what,
        "without n1, pinned would be lost: no node may run it (n1: it is offline; n2: location l)"
    );
    assert!(has(&found, "never-failed-over", "db"));
    for (lost, is_untested) in [("n1", true), ("n2", false)] {
        let loss = RecordedProblem {
            about: vec![lost.into(), "db".into()],
            ..RecordedProblem::new(ProblemKind::NodeLost, format!("node {lost}"), "", "", 0)
        };
        let record = update_command(&[], &[loss]).expect("a change");
        let found = run_doctor(&crate::cib::apply(&cib, &record).cib, None, &[]);
        assert_eq!(has(&found, "never-failed-over", "db"), is_untested);
    }
}

#[test]
fn reports_node_problems_and_differences_between_nodes() {
    let healthy = cib(
        "",
        "<primitive id='f' class='stonith' type='x'><operations><op id='m' name='monitor' interval='60s'/></operations></primitive>",
        "",
    );
    let cluster = ClusterStatus {
        me: NodeId(1),
        members: vec![member(1), member(2)],
        paths: vec![(NodeId(2), None)],
        ..ClusterStatus::default()
    };
    let with = |agent: Option<&str>, mtu: u64| {
        let mut node = report("n1");
        node.agents
            .insert("ocf:heartbeat:pgsql".into(), agent.map(str::to_owned));
        node.mtus.insert("a".into(), ("eth0".into(), mtu));
        node.cib = Some((7, "a".into()));
        node
    };
    let mut n2 = with(Some("2"), 9000);
    n2.name = "n2".into();
    n2.ahead_ms = -60_000;
    n2.guard = false;
    n2.certificate_until_s = Some(1_700_000_000 + 86_400);
    n2.unresolved = vec!["n1".into()];
    n2.disk_busy_ms = 4_000;
    n2.disk_free_mib = Some(3);
    n2.in_vain = vec!["start db on n1".into()];
    n2.cib = Some((7, "b".into()));
    let found = run_doctor(&healthy, Some(&cluster), &[with(Some("1"), 1500)]);
    assert!(has(&found, "not-reached", "n2") && has(&found, "one-path", "network"));
    let found = run_doctor(
        &healthy,
        Some(&cluster),
        &[with(Some("1"), 1500), n2.clone()],
    );
    for (kind, object) in [
        ("votes", "quorum"),
        ("clock", "n2"),
        ("no-guard", "n2"),
        ("certificate", "n2"),
        ("disk", "n2"),
        ("disk-full", "n2"),
        ("in-vain", "n2"),
        ("name", "n2"),
        ("agent-differs", "ocf:heartbeat:pgsql"),
        ("mtu", "network"),
        ("cib-differs", "cib"),
    ] {
        assert!(has(&found, kind, object), "{kind}: {:?}", kinds(&found));
    }
    let clock = found
        .iter()
        .find(|it| it.kind == "clock")
        .expect("finding is reported");
    assert!(clock.what.contains("far behind: 1m"), "{}", clock.what);

    n2.agents.insert("ocf:heartbeat:pgsql".into(), None);
    let unresponsive = NodeHealthReport {
        name: "n3".into(),
        silent: Some("gone".into()),
        ..NodeHealthReport::default()
    };
    let found = run_doctor(&healthy, None, &[with(Some("1"), 9000), n2, unresponsive]);
    assert!(has(&found, "agent-missing", "ocf:heartbeat:pgsql"));
    assert!(has(&found, "silent", "n3") && !has(&found, "no-guard", "n3"));
    assert!(!has(&found, "mtu", "network"));
}

#[test]
fn reports_nodes_that_do_not_monitor_their_sbd_slot() {
    let device = "<primitive id='disk' class='stonith' type='fence_sbd'/>";
    let text = cib("", device, "").root().to_string().replace(
        "uname=\"n2\" in_ccm",
        "uname=\"n2\" incarnation=\"5\" sbd-disks=\"5:00000000-0000-0000-0000-000000000007\" in_ccm",
    );
    let cib = Cib::new(parse(&text, &Limits::CIB).expect("well-formed"));
    let mut n1 = report("n1");
    n1.disks_unread = Some("/dev/a has a msgwait of 5 s".into());
    n1.sbd_defaults = Some("[sbd] devices = [\"/dev/a\"]".into());
    let found = run_doctor(&cib, None, &[n1]);
    assert!(has(&found, "disk-not-read", "n1"), "{:?}", kinds(&found));
    assert!(!has(&found, "disk-not-read", "n2") && !has(&found, "not-fenced", "n1"));
    let problem = found
        .iter()
        .find(|it| it.kind == "disk-not-read")
        .expect("finding is reported");
    assert!(problem.what.contains("msgwait of 5 s"), "{}", problem.what);
    assert!(has(&found, "sbd-defaults", "n1"));
}

#[test]
fn reports_virtual_server_and_vrrp_problems() {
    let resources = "<primitive id='lb' class='ocf' provider='systole' type='VirtualServer'><instance_attributes id='i'>\
        <nvpair id='i1' name='address' value='192.0.2.100 80'/>\
        <nvpair id='i2' name='config' value='delay_loop 2; real_server 10.0.0.1 80 { TCP_CHECK { } }'/>\
        </instance_attributes></primitive><primitive id='gw' class='ocf' provider='systole' type='vrrp'/>";
    let server_status = r#"{"plane":"nftables","lacks":["wlc is a hash"],"off":"net.ipv4.ip_forward","rival":"02:00:00:00:00:07"}"#;
    let speaker_status = r#"{"state":"backup","priority":100,"master":"192.0.2.7","master_priority":100,"quiet_since_s":1699900000,
        "refused":{"from":"192.0.2.8","why":"its interval is 2 s","cure":["advert_int","2"]}}"#;
    let quoted = |text: &str| text.replace('"', "&quot;");
    let attributes = format!(
        "join=\"member\" expected=\"member\"><transient_attributes id=\"1\"><instance_attributes id=\"t\">\
         <nvpair id=\"t1\" name=\"#lb-lb\" value=\"{}\"/><nvpair id=\"t2\" name=\"#vrrp-gw\" value=\"{}\"/>\
         </instance_attributes></transient_attributes></node_state>",
        quoted(server_status),
        quoted(speaker_status)
    );
    let text = cib("", resources, "").root().to_string();
    let text = text.replacen("join=\"member\" expected=\"member\"/>", &attributes, 1);
    let cib = Cib::new(parse(&text, &Limits::CIB).expect("well-formed"));
    let found = run_doctor(&cib, None, &[]);
    for kind in ["slow-check", "not-forwarded", "answers-arp", "plane"] {
        assert!(has(&found, kind, "lb"), "{kind}: {:?}", kinds(&found));
    }
    for kind in ["adverts-dropped", "equal-priorities", "no-outsiders"] {
        assert!(has(&found, kind, "gw"), "{kind}: {:?}", kinds(&found));
    }
    let hint = found.iter().find(|it| it.kind == "adverts-dropped");
    let hint = &hint.expect("finding is reported").command;
    assert_eq!(hint, "crm resource param gw set advert_int 2");
}

#[test]
fn reports_md_array_without_fencing() {
    let options = "<nvpair id='f' name='stonith-enabled' value='false'/>";
    let array = "<primitive id='md' class='ocf' provider='heartbeat' type='Raid1'/>";
    let found = run_doctor(&cib(options, array, ""), None, &[]);
    assert!(has(&found, "outlives-its-node", "md"));
}

#[test]
fn reports_ineffective_watchdog_and_timeout_below_msgwait() {
    use serde_json::json;
    let device = "<primitive id='disk' class='stonith' type='fence_sbd'/>";
    let found = |watchdog| {
        let cluster = ClusterStatus {
            me: NodeId(1),
            members: vec![member(1), member(2)],
            more: serde_json::from_value(serde_json::json!({ "watchdog": watchdog }))
                .expect("a valid status"),
            ..ClusterStatus::default()
        };
        let found = run_doctor(&cib("", device, ""), Some(&cluster), &[]);
        let ineffective = has(&found, "watchdog-ineffective", "n1");
        (ineffective, has(&found, "sbd-timeout", "disk"))
    };
    assert_eq!(found(json!(null)), (false, false));
    assert_eq!(found(json!({ "why": "no such file" })), (true, false));
    assert_eq!(found(json!({ "is_test_file": true })), (true, false));
    let disks = |ms: u64| json!({ "why": null, "disks": [{ "msgwait_ms": ms }] });
    assert_eq!(found(disks(10_000)), (false, false));
    assert_eq!(found(disks(120_000)), (false, true));
}

#[test]
fn lost_quorum_comes_first() {
    let first = |quorate| {
        let cluster = ClusterStatus {
            me: NodeId(1),
            members: (1..=3).map(member).collect(),
            quorate,
            ..ClusterStatus::default()
        };
        run_doctor(&cib("", "", ""), Some(&cluster), &[report("n1")]).remove(0)
    };
    assert_eq!(first(false).what, "no quorum: 1 of 3 voters respond");
    assert!(
        first(false)
            .command
            .contains("n2, n3; only if they are off for good: systole force-quorum")
    );
    assert_ne!(first(true).kind, "no-quorum");
}
