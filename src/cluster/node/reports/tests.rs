//! Tests for report batching and ownership claims.

use super::samples::{execution, result};
use super::*;
use crate::cib::apply;
use crate::terms::RscId;

fn forgotten(rsc: &str) -> Report {
    Report::Forgotten {
        rsc: RscId::from(rsc),
        by: execution("a_delete_0", 0).key,
    }
}

fn sizes(reports: Vec<Report>) -> Vec<usize> {
    let mut waiting = reports.into();
    let name = NodeName::from("h1");
    let batches = std::iter::from_fn(|| ReportBatch::take_next(&mut waiting, NodeId(1), &name));
    batches.map(|batch| batch.reports.len()).collect()
}

#[test]
fn result_is_not_batched_with_a_report_that_overwrites_it() {
    assert_eq!(
        sizes(vec![result("a_start_0", 0), result("b_start_0", 0)]),
        [2],
        "other resources share a write"
    );
    assert_eq!(
        sizes(vec![result("a_monitor_0", 0), forgotten("a")]),
        [1, 1]
    );
    assert_eq!(sizes(vec![forgotten("a"), result("a_monitor_0", 0)]), [2]);
    assert_eq!(
        sizes(vec![result("a_monitor_5", 1), result("a_monitor_7", 1)]),
        [1, 1],
        "both results use the last_failure entry"
    );
    assert_eq!(
        sizes(vec![result("a_stop_0", 0), Report::Known(Vec::new())]),
        [1, 1]
    );
}

#[test]
fn every_result_shows_in_some_version_of_the_document() {
    let mut waiting = VecDeque::from([
        result("a_monitor_0", 7),
        forgotten("a"),
        result("a_monitor_0", 0),
    ]);
    let name = NodeName::from("h1");
    let mut cib = Cib::empty();
    let mut exit_codes = Vec::new();
    while let Some(batch) = ReportBatch::take_next(&mut waiting, NodeId(1), &name) {
        let applied = apply(
            &cib,
            &batch.command(&cib, None).expect("something to write"),
        );
        applied.answer.expect("the write is accepted");
        cib = applied.cib;
        let entry = cib.root().find_id("a_last_0");
        exit_codes.push(entry.and_then(|op| op.get("rc-code")).map(str::to_owned));
    }
    assert_eq!(exit_codes, [Some("7".to_owned()), Some("0".to_owned())]);
}

#[test]
fn unexecuted_action_is_not_written_to_cib() {
    let key = execution("a_start_0", 0).key;
    let reason = "a_start_0: leaves".to_owned();
    let reports = vec![Report::NotDone { key, why: reason }];
    assert_eq!(rejected_actions(&reports).count(), 1);
    let name = NodeName::from("h1");
    let batch = ReportBatch::take_next(&mut reports.into(), NodeId(1), &name).expect("a batch");
    assert!(batch.command(&Cib::empty(), None).is_none());
}

#[test]
fn result_of_earlier_incarnation_is_rejected() {
    let entry = |incarnation: &str| {
        let text = format!(
            r#"<cib><configuration/><status><node_state id="1" uname="h1" incarnation="{incarnation}"/></status></cib>"#
        );
        Cib::parse(&text, &crate::xml::Limits::default()).expect("a CIB")
    };
    let name = NodeName::from("h1");
    let mut waiting = VecDeque::from([result("a_start_0", 0)]);
    let batch = ReportBatch::take_next(&mut waiting, NodeId(1), &name).expect("a batch");
    let write = |cib: &Cib| apply(cib, &batch.command(cib, Some(7)).expect("a write"));
    let same = write(&entry("7"));
    same.answer.expect("the write is accepted");
    assert!(same.cib.root().find_id("a_last_0").is_some());
    let later = entry("8");
    let refused = write(&later);
    assert!(refused.answer.is_err());
    assert_eq!(refused.cib.root(), later.root());
    let mut dead = same.cib.root().clone();
    let states = dead.child_mut("status").expect("a status").children_mut();
    states.for_each(|state| state.set("fenced-incarnation", "7"));
    assert!(
        write(&Cib::new(dead)).answer.is_err(),
        "a fenced incarnation's write is rejected"
    );
}

/// Returns the ownership entry of resource `a` on node 1 after these reports, as (promoted,
/// pending, stop failed).
fn claim_after(reports: Vec<Report>) -> Option<(bool, bool, bool)> {
    let mut cib = Cib::empty();
    for report in reports {
        let batch = ReportBatch::take_next(&mut [report].into(), NodeId(1), &"h1".into());
        let command = batch
            .and_then(|it| it.command(&cib, None))
            .expect("a write");
        let applied = apply(&cib, &command);
        applied.answer.expect("the write is accepted");
        cib = applied.cib;
    }
    let owner = crate::coordinator::ownership::find(&cib, "1", "a")?;
    Some((owner.is_promoted(), owner.is_pending(), owner.stop_failed()))
}

#[test]
fn a_claim_precedes_the_start_and_only_a_stop_or_probe_ends_it() {
    let pending = |op| Report::Pending(execution(op, 193));
    let after = |more: Vec<Report>| claim_after([vec![pending("a_start_0")], more].concat());
    assert_eq!(after(vec![]), Some((false, true, false)));
    assert_eq!(
        after(vec![result("a_start_0", 1), forgotten("a")]),
        Some((false, false, false))
    );
    assert_eq!(
        after(vec![pending("a_promote_0")]),
        Some((true, true, false))
    );
    assert_eq!(
        after(vec![pending("a_promote_0"), result("a_demote_0", 1)]),
        Some((true, true, false))
    );
    assert_eq!(
        after(vec![pending("a_promote_0"), result("a_demote_0", 0)]),
        Some((false, false, false))
    );
    assert_eq!(
        after(vec![result("a_stop_0", 1)]),
        Some((false, false, true))
    );
    assert_eq!(after(vec![result("a_stop_0", 0)]), None);
    assert_eq!(after(vec![result("a_monitor_0", 7)]), None);
    assert_eq!(
        claim_after(vec![result("a_monitor_0", 8)]),
        Some((true, false, false))
    );
}

/// Two nodes that write to one CIB.
struct Rivals {
    cib: Cib,
    queues: [ReportQueue; 2],
}

impl Rivals {
    fn new(resources: &str, is_record_complete: bool) -> Self {
        let text = format!(
            "<cib><configuration><resources>{resources}</resources></configuration><status/></cib>"
        );
        let queue = |id: u32| ReportQueue {
            rules: is_record_complete.then(Arc::default),
            ..ReportQueue::new(NodeId(id), &NodeName::from(format!("h{id}")))
        };
        Self {
            cib: Cib::parse(&text, &crate::xml::Limits::default()).expect("a CIB"),
            queues: [queue(1), queue(2)],
        }
    }

    /// Writes a node's reports. Returns whether all of its pending operations may run.
    fn report(&mut self, node: usize, reports: Vec<Report>) -> bool {
        let (queue, mut may_run) = (&mut self.queues[node], true);
        queue.enqueue((0, None), reports);
        while let Some((mut batch, command)) = queue.next_batch(&self.cib) {
            let applied = apply(&self.cib, &command);
            if applied.answer.is_err() {
                queue.requeue_results(&mut batch);
                assert_eq!(batch.unrecorded_actions().count(), 0, "a result is lost");
                may_run = false;
            }
            self.cib = applied.cib;
        }
        may_run
    }

    fn begins(&mut self, node: usize, op: &str) -> bool {
        self.report(node, vec![Report::Pending(execution(op, 193))])
    }
}

#[test]
fn only_one_of_two_starts_in_flight_may_run() {
    let primitive = r#"<primitive id="a"/>"#;
    for resources in [primitive, &format!(r#"<group id="g">{primitive}</group>"#)] {
        let mut nodes = Rivals::new(resources, true);
        assert!(nodes.begins(0, "a_start_0"));
        assert!(nodes.begins(0, "a_start_0"), "its own claim is no obstacle");
        assert!(!nodes.begins(1, "a_start_0"));
        nodes.report(0, vec![result("a_stop_0", 0)]);
        assert!(nodes.begins(1, "a_start_0"));
    }
}

#[test]
fn rejected_claim_loses_no_result_of_its_batch() {
    let mut nodes = Rivals::new(r#"<primitive id="a"/>"#, true);
    nodes.begins(0, "a_start_0");
    let start = Report::Pending(execution("a_start_0", 193));
    assert!(!nodes.report(1, vec![result("b_monitor_0", 7), start]));
    assert!(nodes.cib.root().find_id("b_last_0").is_some());
}

#[test]
fn promotion_is_exclusive_unless_the_clone_allows_more() {
    let second_promotion_runs = |meta: &str| {
        let clone = format!(
            r#"<clone id="c"><meta_attributes id="m">{meta}</meta_attributes><primitive id="a"/></clone>"#
        );
        let mut nodes = Rivals::new(&clone, true);
        assert!(nodes.begins(0, "a_start_0") && nodes.begins(1, "a_start_0"));
        assert!(nodes.begins(0, "a_promote_0"));
        nodes.begins(1, "a_promote_0")
    };
    assert!(!second_promotion_runs(""));
    assert!(second_promotion_runs(
        r#"<nvpair id="p" name="promoted-max" value="2"/>"#
    ));
}

#[test]
fn claims_are_not_exclusive_while_the_record_is_incomplete() {
    let mut nodes = Rivals::new(r#"<primitive id="a"/>"#, false);
    assert!(nodes.begins(0, "a_start_0") && nodes.begins(1, "a_start_0"));
}

#[test]
fn an_outdated_cib_does_not_make_a_result_replace_the_commitment() {
    let writes_commitment = |joined: u64, owner: &str, report: Report| {
        let text = format!(
            r#"<cib><configuration><nodes><node id="1" uname="h1"/></nodes><resources>
            <primitive id="a" class="ocf" provider="x" type="S"/></resources></configuration><status>
            <node_state id="1" uname="h1" incarnation="{joined}"/><ownership>{owner}</ownership>
            </status></cib>"#
        );
        let cib = Cib::parse(&text, &crate::xml::Limits::default()).expect("a CIB");
        let (name, input) = (
            NodeName::from("h1"),
            crate::policy::Input::at(1_800_000_000),
        );
        let protection = crate::node::stop_rules::NodeProtection::default();
        let mut queue = ReportQueue::new(NodeId(1), &name);
        queue.rules = Some(Arc::new(StopRules::evaluate(
            &cib, &input, &name, protection,
        )));
        queue.enqueue((0, Some(7)), vec![report]);
        let (_, command) = queue.next_batch(&cib).expect("a write");
        let current = Cib::parse(
            text.replace(r#""6""#, r#""7""#),
            &crate::xml::Limits::default(),
        );
        let written = apply(&current.expect("a CIB"), &command).cib;
        let entry = crate::coordinator::ownership::find(&written, "1", "a").expect("an entry");
        entry.commitment().is_some()
    };
    let (probe, entry) = (|| result("a_monitor_0", 0), r#"<owner id="a@1"/>"#);
    assert!(writes_commitment(
        7,
        "",
        Report::Pending(execution("a_start_0", 193))
    ));
    assert!(writes_commitment(7, "", probe()));
    assert!(!writes_commitment(6, "", probe()));
    assert!(!writes_commitment(7, entry, probe()));
    assert!(!writes_commitment(7, "", result("a_start_0", 0)));
}

#[test]
fn probe_does_not_revive_a_monitor_that_a_restart_cancelled() {
    let mut queue = ReportQueue::new(NodeId(1), &NodeName::from("h1"));
    let mut cib = Cib::empty();
    let history = [
        ("a_monitor_4000", 0),
        ("a_monitor_4000", 1),
        ("a_start_0", 0),
        ("a_monitor_5000", 0),
        ("a_monitor_0", 0),
        ("a_monitor_0", 0),
    ];
    for (call_id, (op, rc)) in (8..).zip(history) {
        let execution = Execution {
            call_id,
            ..execution(op, rc)
        };
        queue.enqueue((0, None), vec![Report::Result(execution)]);
        let (_, command) = queue.next_batch(&cib).expect("a write");
        let applied = apply(&cib, &command);
        applied.answer.expect("the write is accepted");
        cib = applied.cib;
    }
    let entries = cib.root().descendants().filter(|it| it.is("lrm_rsc_op"));
    let ids: BTreeSet<&str> = entries.filter_map(|it| it.id()).collect();
    assert_eq!(
        ids,
        ["a_last_0", "a_last_failure_0", "a_monitor_5000"].into()
    );
}
