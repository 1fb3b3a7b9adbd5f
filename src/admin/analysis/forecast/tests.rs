//! Tests of forecasts and drills on small clusters.

use super::*;
use crate::xml::{Limits, parse};

const SPLIT: &str = "<nvpair id='q' name='no-quorum-policy' value='ignore'/>";
const NO_FENCING: &str = "<nvpair id='f' name='stonith-enabled' value='false'/>";

fn dummy(id: &str, inside: &str) -> String {
    format!("<primitive id='{id}' class='ocf' provider='systole' type='Dummy'>{inside}</primitive>")
}

/// Builds a CIB with two online nodes and no active resources.
fn cib(options: &str, resources: &str, constraints: &str) -> Element {
    let text = format!(
        "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1' admin_epoch='0' epoch='5' num_updates='1'>\
         <configuration><crm_config><cluster_property_set id='o'>{options}</cluster_property_set></crm_config>\
         <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>{resources}</resources>\
         <constraints>{constraints}</constraints></configuration><status>\
         <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
         <node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>"
    );
    parse(&text, &Limits::CIB).expect("well-formed")
}

fn input() -> Input {
    Input::at(1_700_000_000)
}

/// Returns the CIB after the cluster has converged.
fn converge(cib: &Element) -> Element {
    let run = simulate_until_stable(cib, &input()).expect("simulation succeeds");
    let pending: Vec<String> = run
        .last
        .graph
        .actions()
        .map(|action| action.key.clone())
        .collect();
    assert!(run.converged, "remaining actions: {pending:?}");
    run.cib
}

/// Forecasts applying the configuration of `new` to a cluster that has converged on `old`.
fn forecast_change(old: &Element, new: &Element) -> Forecast {
    let old = converge(old);
    let mut changed = old.clone();
    let configuration = new.child("configuration").expect("element exists").clone();
    *changed.child_or_new("configuration") = configuration;
    forecast(&old, &[changed], &input()).expect("forecast succeeds")
}

fn warning_texts(forecast: &Forecast) -> Vec<String> {
    forecast.rails.iter().map(ToString::to_string).collect()
}

#[test]
fn changed_monitor_interval_causes_no_warning() {
    let every = |interval: &str| {
        let op =
            format!("<operations><op id='m' name='monitor' interval='{interval}'/></operations>");
        cib(NO_FENCING, &dummy("db", &op), "")
    };
    let result = forecast_change(&every("10s"), &every("12s"));
    assert!(result.settles && result.rails.is_empty(), "{result:?}");
    assert!(result.summary.is_empty() && result.interruptions.is_empty());
}

#[test]
fn changed_non_reloadable_parameter_causes_one_restart() {
    let at = |ip: &str| {
        let ip = format!(
            "<instance_attributes id='a'><nvpair id='a-ip' name='ip' value='{ip}'/>\
             <nvpair id='a-n' name='arp_count' value='5'/></instance_attributes>"
        );
        cib(NO_FENCING, &dummy("vip", &ip), "")
    };
    let mut old = converge(&at("10.0.0.1"));
    // Record the restart digest as a node would for an agent whose `arp_count` is reloadable.
    let digest = crate::xml::digest::operation([("ip", "10.0.0.1")]);
    for state in old.child_or_new("status").children_mut() {
        let entries = state.children_mut().flat_map(Element::children_mut);
        for op in entries
            .flat_map(Element::children_mut)
            .flat_map(Element::children_mut)
        {
            op.set("op-force-restart", " ip nic ");
            op.set("op-restart-digest", &digest);
        }
    }
    let mut new = old.clone();
    *new.child_or_new("configuration") = at("10.0.0.2")
        .child("configuration")
        .expect("element exists")
        .clone();
    let result = forecast(&old, std::slice::from_ref(&new), &input()).expect("forecast succeeds");
    assert!(result.settles && result.rails.is_empty(), "{result:?}");
    assert_eq!(result.summary.len(), 1, "{result:?}");
    assert!(result.summary[0].starts_with("Restart vip"), "{result:?}");
}

#[test]
fn move_causes_downtime_but_no_warning() {
    let preference = "<rsc_location id='l' rsc='db' node='n2' score='100'/>";
    let old = cib(NO_FENCING, &dummy("db", ""), "");
    let result = forecast_change(&old, &cib(NO_FENCING, &dummy("db", ""), preference));
    assert_eq!(result.summary, ["Move db (n1 -> n2)"]);
    assert_eq!(result.objects[0].to_string(), "+l");
    let [downtime] = result.interruptions.as_slice() else {
        panic!("{result:?}");
    };
    assert_eq!((downtime.rsc.as_str(), downtime.ms), ("db", Some(0)));
    assert!(result.rails.is_empty() && result.settles && result.due_anyway == 0);
    let text = as_text(&result);
    assert!(
        text.contains("Changed: +l\n") && text.contains("  Move db (n1 -> n2)\n"),
        "{text}"
    );
}

#[test]
fn warns_with_reason_when_resource_would_run_nowhere() {
    let bans = "<rsc_location id='l1' rsc='db' node='n1' score='-INFINITY'/>\
                 <rsc_location id='l2' rsc='db' node='n2' score='-INFINITY'/>";
    let old = cib(NO_FENCING, &dummy("db", ""), "");
    let result = warning_texts(&forecast_change(
        &old,
        &cib(NO_FENCING, &dummy("db", ""), bans),
    ));
    let [result] = result.as_slice() else {
        panic!("{result:?}");
    };
    assert!(
        result.starts_with(
            "stops db, which runs nowhere afterwards: no node may run it (n1: location l1"
        ),
        "{result}"
    );
    let stopped = "<meta_attributes id='m'><nvpair id='m-r' name='target-role' value='Stopped'/></meta_attributes>";
    let result = warning_texts(&forecast_change(
        &old,
        &cib(NO_FENCING, &dummy("db", stopped), ""),
    ));
    assert_eq!(
        result,
        ["stops db, which runs nowhere afterwards: it is disabled (target-role=Stopped)"]
    );
}

#[test]
fn warns_about_last_instance_and_deleting_running_resource() {
    let clone = |meta: &str| format!("<clone id='c'>{meta}{}</clone>", dummy("web", ""));
    let none = "<meta_attributes id='m'><nvpair id='m-r' name='target-role' value='Stopped'/></meta_attributes>";
    let one =
        "<meta_attributes id='m'><nvpair id='m-r' name='clone-max' value='1'/></meta_attributes>";
    let old = cib(NO_FENCING, &clone(""), "");
    assert_eq!(
        warning_texts(&forecast_change(&old, &cib(NO_FENCING, &clone(one), ""))),
        [""; 0]
    );
    let result = warning_texts(&forecast_change(&old, &cib(NO_FENCING, &clone(none), "")));
    assert!(
        result[0].starts_with("stops all 2 running instances of web: "),
        "{result:?}"
    );
    let result = warning_texts(&forecast_change(&old, &cib(NO_FENCING, "", "")));
    assert_eq!(
        result,
        ["deletes web, which runs on n1 and n2: it is stopped"]
    );
    // An orphan from an earlier deletion causes no warning.
    let keep = "<nvpair id='k' name='stop-removed-resources' value='false'/>";
    let options = format!("{NO_FENCING}{keep}");
    let without = cib(&options, "", "");
    let mut left = converge(&cib(&options, &dummy("web", ""), ""));
    *left.child_or_new("configuration") = without
        .child("configuration")
        .expect("element exists")
        .clone();
    let result = warning_texts(&forecast_change(
        &left,
        &cib(&options, &dummy("db", ""), ""),
    ));
    assert_eq!(result, [""; 0]);
}

#[test]
fn warns_once_when_safety_is_disabled() {
    let watchdog = "<nvpair id='w' name='have-watchdog' value='true'/>\
                    <nvpair id='t' name='stonith-watchdog-timeout' value='10s'/>";
    let old = cib(watchdog, "", "");
    let result = warning_texts(&forecast_change(
        &old,
        &cib(&format!("{watchdog}{NO_FENCING}{SPLIT}"), "", ""),
    ));
    assert!(result[0].starts_with("turns fencing off"), "{result:?}");
    assert!(
        result[1].starts_with("neither fencing nor quorum protects the cluster"),
        "{result:?}"
    );
    let split = cib(&format!("{NO_FENCING}{SPLIT}"), "", "");
    let more = cib(&format!("{NO_FENCING}{SPLIT}"), &dummy("db", ""), "");
    assert_eq!(
        warning_texts(&forecast_change(&split, &more)),
        [""; 0],
        "existing risks cause no warning"
    );
}

#[test]
fn clone_instances_share_a_base_id_for_durations() {
    assert_eq!(durations::strip_instance_number("web:12"), "web");
    assert_eq!(durations::strip_instance_number("a:b"), "a:b");
}

fn lost(name: &str, quorate: bool) -> FailureScenario {
    FailureScenario {
        name: name.to_owned(),
        nodes: vec![name.to_owned()],
        quorate: Some(quorate),
    }
}

#[test]
fn drill_reports_moves_losses_and_remaining_capacity() {
    let utilization =
        "<utilization id='u'><nvpair id='u-m' name='memory' value='3'/></utilization>";
    let resources = format!(
        "{}{}<clone id='c'>{}</clone>",
        dummy("db", utilization),
        dummy("pinned", ""),
        dummy("web", "")
    );
    let constraints = "<rsc_location id='l' rsc='pinned' node='n2' score='-INFINITY'/>\
        <rsc_location id='m' rsc='db' node='n1' score='50'/>";
    let options =
        format!("{NO_FENCING}<nvpair id='p' name='placement-strategy' value='utilization'/>");
    let mut start = cib(&options, &resources, constraints);
    for node in start
        .child_or_new("configuration")
        .child_or_new("nodes")
        .children_mut()
    {
        let id = node.id().unwrap_or_default().to_owned();
        let pair = Element::new("nvpair")
            .with("id", format!("u{id}-m"))
            .with("name", "memory")
            .with("value", "4");
        let own = Element::new("utilization").with("id", format!("u{id}"));
        node.push(own.with_child(pair));
    }
    let now = converge(&start);
    let result = Drill::new(&now, &input())
        .simulate(&lost("n1", true))
        .expect("drill succeeds");
    let outcome_of = |rsc: &str| {
        let found = result.fates.iter().find(|(id, _)| id == rsc);
        found.map(|(_, outcome_of)| outcome_of.clone()).expect(rsc)
    };
    assert_eq!(
        outcome_of("db"),
        DrillOutcome::Moves {
            from: vec!["n1".into()],
            to: vec!["n2".into()]
        }
    );
    assert_eq!(
        outcome_of("web"),
        DrillOutcome::Fewer {
            on: vec!["n2".into()],
            before: 2
        }
    );
    std::assert_matches!(outcome_of("pinned"), DrillOutcome::Lost { why } if why.contains("location l"));
    assert_eq!(result.lost_resources().collect::<Vec<_>>(), ["pinned"]);
    assert_eq!(result.capacity, [("n2".into(), "memory".into(), 1, 4)]);
    let downtime: Vec<&str> = result
        .interruptions
        .iter()
        .map(|it| it.rsc.as_str())
        .collect();
    assert_eq!(downtime, ["db", "pinned"]);

    let other = Drill::new(&now, &input())
        .simulate(&lost("n2", true))
        .expect("drill succeeds");
    assert_eq!(other.lost_resources().count(), 0);

    let cut_off = Drill::new(&now, &input())
        .simulate(&lost("n1", false))
        .expect("drill succeeds");
    assert!(
        cut_off.lost_resources().any(|rsc| rsc == "web"),
        "no quorum, nothing runs"
    );
}

#[test]
fn drill_fences_failed_node_when_fencing_is_enabled() {
    let device = "<primitive id='f' class='stonith' type='fence_x'/>";
    let now = converge(&cib("", &format!("{device}{}", dummy("db", "")), ""));
    let facts = crate::policy::facts::read(&now, &input());
    let db = current_placement(&facts)["db"]
        .keys()
        .next()
        .cloned()
        .expect("it runs");
    let result = Drill::new(&now, &input())
        .simulate(&lost(&db, true))
        .expect("drill succeeds");
    assert_eq!(result.fenced, [db.as_str()]);
    assert_eq!(result.lost_resources().count(), 0);
    let result = Drill::new(&now, &input())
        .simulate(&lost(&db, false))
        .expect("drill succeeds");
    assert!(
        result.lost_resources().any(|rsc| rsc == "db"),
        "without quorum there is no fencing and no recovery: {result:?}"
    );
    let all = FailureScenario {
        name: "all".into(),
        nodes: vec!["n1".into(), "n2".into()],
        quorate: Some(false),
    };
    let result = Drill::new(&now, &input())
        .simulate(&all)
        .expect("drill succeeds");
    assert_eq!(result.lost_resources().count(), 2);
}

#[test]
fn survivors_stop_without_quorum_and_fence_device() {
    let clone = format!("<clone id='c'>{}</clone>", dummy("web", ""));
    let mut now = converge(&cib(NO_FENCING, &clone, ""));
    let configuration = now.child_or_new("configuration");
    let options = configuration.child_or_new("crm_config");
    options.retain_children(|_| false);
    let result = Drill::new(&now, &input())
        .simulate(&lost("n1", false))
        .expect("drill succeeds");
    assert_eq!(result.lost_resources().collect::<Vec<_>>(), ["web"]);
}

#[test]
fn drill_includes_clone_with_fewer_instances_than_nodes() {
    let clone_max =
        "<meta_attributes id='m'><nvpair id='x' name='clone-max' value='1'/></meta_attributes>";
    let clone = format!("<clone id='c'>{}{clone_max}</clone>", dummy("web", ""));
    let now = converge(&cib(NO_FENCING, &clone, ""));
    let result = Drill::new(&now, &input())
        .simulate(&lost("n2", true))
        .expect("drill succeeds");
    let result: Vec<&str> = result.fates.iter().map(|(rsc, _)| rsc.as_str()).collect();
    assert_eq!(result, ["web"]);
}

#[test]
fn change_that_ends_failover_causes_a_warning() {
    let group = format!(
        "<group id='g'>{}{}</group>",
        dummy("ip", ""),
        dummy("web", "")
    );
    let with = |constraints| cib(NO_FENCING, &group, constraints);
    let cycle = "<rsc_order id='back' first='web' then='ip'/>";
    let ban = "<rsc_location id='never' rsc='g' node='n2' score='-INFINITY'/>";
    for (constraint, cause) in [(cycle, "`back`"), (ban, "never")] {
        let texts = warning_texts(&forecast_change(&with(""), &with(constraint)));
        let is_named = |it: &String| {
            it.starts_with("ip would no longer fail over if n1 is lost") && it.contains(cause)
        };
        assert!(texts.iter().any(is_named), "{texts:?}");
    }
    let preference = "<rsc_location id='home' rsc='g' node='n1' score='5'/>";
    assert_eq!(forecast_change(&with(""), &with(preference)).rails, []);
    let both = format!("{ban}{preference}");
    assert_eq!(forecast_change(&with(ban), &with(&both)).rails, []);
}

#[test]
fn drills_that_share_their_work_give_the_results_of_separate_ones() {
    let pinned = "<rsc_location id='l' rsc='b' node='n2' score='-INFINITY'/>";
    let resources = ["a", "b", "c"].map(|id| dummy(id, "")).concat();
    let now = converge(&cib(NO_FENCING, &resources, pinned));
    let mut shared = Drill::new(&now, &input());
    for (node, quorate) in [("n1", true), ("n2", true), ("n1", false), ("n1", true)] {
        let failure = lost(node, quorate);
        let result = shared.simulate(&failure).expect("drill succeeds");
        assert_eq!(
            Drill::new(&now, &input()).simulate(&failure),
            Ok(result.clone())
        );
        for (rsc, outcome) in &result.fates {
            let is_affected = *outcome != DrillOutcome::Stays;
            assert_eq!(result.interruption(rsc).is_some(), is_affected, "{rsc}");
        }
    }
}
