//! Computes the transition that the DC would run now.

use crate::{
    cib::Cib,
    clock,
    graph::{Action, ActionKind},
    policy::{Outcome, emit::SummaryLine, schedule},
    terms::Verb,
};

/// Computes the transition, without explanations.
pub(crate) fn outcome(cib: &Cib) -> Outcome {
    let mut input = clock::input_at(clock::wall_s());
    (input.causes, input.scores) = (false, false);
    schedule(cib.root(), &input)
}

/// Whether the cluster is idle: no actions are pending or required.
pub fn is_settled(cib: &Cib) -> bool {
    describe_remaining_actions(cib).is_none()
}

/// Like [`is_settled`], for the primitives of one top-level resource.
pub(crate) fn is_resource_settled(cib: &Cib, id: &str) -> bool {
    let outcome = outcome(cib);
    let facts = &outcome.facts;
    let members = facts
        .rsc_named(id)
        .map(|it| facts.leaves(it))
        .unwrap_or_default();
    let members = Vec::from_iter(members.iter().map(|it| &facts.rscs[*it]));
    let mut actions = outcome
        .graph
        .actions()
        .filter(|it| is_awaited(it, &outcome, cib));
    members.iter().all(|it| it.pending.is_none())
        && !actions.any(|action| {
            (action.rsc.iter()).any(|rsc| members.iter().any(|it| it.xml_id == rsc.id.base()))
        })
}

/// Summarizes the pending or required actions; `None` if the cluster is idle.
pub fn describe_remaining_actions(cib: &Cib) -> Option<String> {
    let outcome = outcome(cib);
    let actions = outcome.graph.actions();
    let actions = actions.filter(|it| is_awaited(it, &outcome, cib)).count();
    let facts = &outcome.facts;
    let mut lines: Vec<String> = facts
        .rscs
        .iter()
        .filter_map(|rsc| {
            let pending = rsc.pending.as_ref()?;
            let node = &facts.nodes[pending.node].name;
            Some(format!("{} of {} on {node}", pending.task, rsc.id))
        })
        .collect();
    if actions == 0 && lines.is_empty() {
        return None;
    }
    if lines.is_empty() {
        lines = summary(&outcome);
    }
    if lines.is_empty() {
        let s = if actions == 1 { "" } else { "s" };
        return Some(format!("{actions} action{s}"));
    }
    Some(lines.join(", "))
}

/// Whether an action keeps the cluster from being idle. Some are scheduled again after they ran:
/// pseudo actions when utilization is in use, the notifications of a blocked action, the cancellation
/// of a failed monitor, and the monitor of an unmanaged resource whose failure has expired.
fn is_awaited(action: &Action, outcome: &Outcome, cib: &Cib) -> bool {
    if action.task == Verb::Cancel {
        let entry = || {
            let state = (cib.status()?).child_by_id("node_state", &action.node.as_ref()?.uuid)?;
            state.find_id(&action.cancels()?.to_string())
        };
        return entry().is_some();
    }
    let is_unmanaged = || {
        let (facts, rsc) = (&outcome.facts, action.rsc.as_ref()?);
        let index = facts.rsc_by_id(rsc.long_id.as_ref().unwrap_or(&rsc.id).as_str())?;
        Some(!facts.rscs[index].flags.managed)
    };
    let is_monitor = action.task == Verb::Monitor && action.interval_ms() > 0;
    action.kind != ActionKind::Pseudo
        && action.task != Verb::Notify
        && !(is_monitor && is_unmanaged() == Some(true))
}

/// Returns the transition summary lines with whitespace collapsed.
pub fn summary(outcome: &Outcome) -> Vec<String> {
    summary_text(&outcome.summary)
}

/// Like [`summary`], for the lines alone.
pub fn summary_text(lines: &[SummaryLine]) -> Vec<String> {
    let words = |line: String| line.split_whitespace().collect::<Vec<_>>().join(" ");
    let lines = lines.iter().map(|line| words(line.text()));
    // `crm_simulate` gives this reason for every stop without a start, also for a requested one.
    let lines = lines.map(|line| line.replace(" due to node availability", ""));
    lines
        .map(|line| line.replace("( ", "(").replace(" )", ")"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cib_with_failure(entry: &str, meta: &str, value: bool) -> Cib {
        let op = |id, task, interval, call, rc| {
            format!(
                r#"<lrm_rsc_op id="{id}" operation_key="r_{task}_{interval}" operation="{task}"
                interval="{interval}" call-id="{call}" rc-code="{rc}" op-status="0" last-rc-change="1000"
                transition-key="1:1:0:00000000-0000-0000-0000-000000000000"
                op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>"#
            )
        };
        let history = op("r_last_0", "start", 0, 1, 0) + &op(entry, "monitor", 5000, 2, 1);
        let text = format!(
            r#"<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config>
            <cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="false"/>
            </cluster_property_set></crm_config><nodes><node id="1" uname="h1"/></nodes><resources>
            <primitive id="r" class="ocf" provider="x" type="S"><meta_attributes id="m">
            <nvpair id="a" name="{meta}" value="{value}"/>
            <nvpair id="b" name="failure-timeout" value="10s"/></meta_attributes>
            <operations><op id="c" name="monitor" interval="5s"/></operations></primitive>
            </resources><constraints/></configuration><status>
            <node_state id="1" uname="h1" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm id="1"><lrm_resources><lrm_resource id="r" class="ocf" provider="x" type="S">
            {history}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
        );
        Cib::parse(&text, &crate::xml::Limits::default()).unwrap()
    }

    #[test]
    fn cancellation_is_awaited_only_until_the_entry_of_the_monitor_is_gone() {
        let is_settled_with = |entry| is_settled(&cib_with_failure(entry, "maintenance", true));
        assert!(!is_settled_with("r_monitor_5000"));
        assert!(is_settled_with("r_last_failure_0"));
    }

    #[test]
    fn expired_failure_of_an_unmanaged_resource_is_not_awaited() {
        let unmanaged = cib_with_failure("r_last_failure_0", "is-managed", false);
        assert!(
            !schedule(unmanaged.root(), &clock::input_at(2_000))
                .graph
                .is_empty()
        );
        assert_eq!(describe_remaining_actions(&unmanaged), None);
        assert!(!is_settled(&cib_with_failure(
            "r_last_failure_0",
            "is-managed",
            true
        )));
    }
}
