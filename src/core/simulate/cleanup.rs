//! Status cleanup that the executor and the coordinator perform when they run graph actions.
//!
//! crm_simulate skips it, so that a single transition matches Pacemaker's recorded results
//! (rules/simulation §10.1, §10.4). Without it, a simulation of several transitions would schedule
//! the same action forever.

use super::working_cib::{Error, HistoryRecord, WorkingCib, merge_duplicates};
use crate::graph::{Action, RscRef};
use crate::terms::RscId;
use crate::xml::{Element, digest};

/// A node's name and id.
type NodeNameAndId<'a> = (&'a str, Option<&'a str>);

impl WorkingCib {
    /// Clears the status of a guest node that was lost with its host.
    pub(super) fn clear_guest_status(&mut self, at: NodeNameAndId<'_>) -> Result<(), Error> {
        let state = self.node_state(at.0, at.1)?;
        state.retain_children(|child| !child.is("lrm") && !child.is("transient_attributes"));
        Ok(())
    }

    /// Deletes a resource's history on a node.
    pub(super) fn delete_history(
        &mut self,
        at: NodeNameAndId<'_>,
        rsc: &RscRef,
    ) -> Result<(), Error> {
        for entries in entry_lists(self.node_state(at.0, at.1)?) {
            entries.retain_children(|entry| !is_entry_of(entry, rsc));
        }
        Ok(())
    }

    /// Deletes the history of a cancelled recurring operation.
    pub(super) fn delete_operation(
        &mut self,
        at: NodeNameAndId<'_>,
        rsc: &RscRef,
        cancel: &Action,
    ) -> Result<(), Error> {
        let (task, interval_ms) = (cancel.meta("operation"), cancel.interval_ms());
        let is_cancelled = |operation: &Element| {
            let interval = operation.get("interval").and_then(|text| text.parse().ok());
            interval == Some(interval_ms) && (task.is_none() || operation.get("operation") == task)
        };
        let lists = entry_lists(self.node_state(at.0, at.1)?);
        let entries = lists.flat_map(Element::children_mut);
        for entry in entries.filter(|entry| is_entry_of(entry, rsc)) {
            entry.retain_children(|operation| !is_cancelled(operation));
        }
        Ok(())
    }

    /// Clears a resource's fail counts and recorded failures on a node.
    pub(super) fn clear_failures(
        &mut self,
        at: NodeNameAndId<'_>,
        rsc: &RscRef,
    ) -> Result<(), Error> {
        let names = [Some(&rsc.id), rsc.long_id.as_ref()];
        let is_name = |name: &str| {
            let mut known = names.iter().flatten().map(|id| id.as_str());
            known.any(|id| id == name || RscId::from(name).base() == id)
        };
        let is_selected = |pair: &Element| {
            let name = pair.get("name").unwrap_or_default();
            let kinds = ["fail-count-", "last-failure-"];
            let of = kinds.iter().find_map(|kind| name.strip_prefix(kind));
            of.and_then(|of| of.split('#').next()).is_some_and(is_name)
        };
        let state = self.node_state(at.0, at.1)?;
        let attributes = state.children_mut();
        for block in attributes
            .filter(|part| part.is("transient_attributes"))
            .flat_map(Element::children_mut)
        {
            block.retain_children(|pair| !is_selected(pair));
        }
        let entries = entry_lists(state).flat_map(Element::children_mut);
        for entry in entries.filter(|entry| is_entry_of(entry, rsc)) {
            entry.retain_children(|operation| !operation.id().is_some_and(is_failure));
        }
        Ok(())
    }
}

/// Removes older results of the same operation, whatever their ids, since a node keeps only the
/// latest. The last failure is kept separately.
pub(super) fn remove_older_results(
    entry: &mut Element,
    result: &HistoryRecord<'_>,
    ids: &[String],
) {
    entry.retain_children(|operation| {
        let id = operation.id().unwrap_or_default();
        let interval = operation.get("interval").and_then(|text| text.parse().ok());
        let same = operation.get("operation") == Some(result.recorded_task().as_str())
            && interval == Some(result.interval_ms);
        !same || is_failure(id) || ids.iter().any(|retained| retained == id)
    });
}

/// Recomputes the restart and secure digests from the operation's parameters, as a node does.
/// crm_simulate updates only the main digest. With the other two left stale, a resource that was
/// restarted for a parameter change would be restarted again in the next transition.
pub(super) fn recompute_digests(operation: &mut Element, result: &HistoryRecord<'_>) {
    let given = result.parameters.as_deref().unwrap_or_default();
    let parts = [
        ("op-restart-digest", "op-force-restart", true),
        ("op-secure-digest", "op-secure-params", false),
    ];
    for (digest, names, listed) in parts {
        if !operation.has(digest) {
            continue;
        }
        let names = operation.get(names);
        let is_selected = |name: &str| {
            let named = |names: &str| names.split_ascii_whitespace().any(|it| it == name);
            names.is_none_or(|names| named(names) == listed)
        };
        let part = given.iter().copied().filter(|(name, _)| is_selected(name));
        let part = digest::operation(part);
        operation.set(digest, &part);
    }
}

/// Merges duplicate history entries of a resource into one, since a node has a single history per
/// resource.
pub(super) fn merge_duplicate_entries(resources: &mut Element, id: &str) {
    let same = resources.children().filter(|entry| entry.id() == Some(id));
    if same.count() < 2 {
        return;
    }
    merge_duplicates(resources, id);
    let mut found = false;
    resources.retain_children(|entry| {
        let is_duplicate = found && entry.id() == Some(id);
        found |= entry.id() == Some(id);
        !is_duplicate
    });
}

fn entry_lists(state: &mut Element) -> impl Iterator<Item = &mut Element> {
    let histories = state.children_mut().filter(|part| part.is("lrm"));
    histories
        .flat_map(Element::children_mut)
        .filter(|part| part.is("lrm_resources"))
}

fn is_failure(id: &str) -> bool {
    id.ends_with("_last_failure_0")
}

fn is_entry_of(entry: &Element, rsc: &RscRef) -> bool {
    let names = [Some(&rsc.id), rsc.long_id.as_ref()];
    let mut names = names.iter().flatten();
    entry.is("lrm_resource") && names.any(|id| entry.id() == Some(id.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::{ActionId, ActionKind, Graph, NodeRef, Synapse, Task};
    use crate::policy::facts::Facts;
    use crate::simulate::{KnownResources, execute};
    use crate::xml::{Limits, parse};

    const STATUS: &str = r#"<cib><configuration/><status><node_state id="1" uname="n1" in_ccm="true">
        <transient_attributes id="1"><instance_attributes id="a">
          <nvpair id="f1" name="fail-count-db#start_0" value="1"/><nvpair id="f2" name="last-failure-db:0#start_0" value="1"/>
          <nvpair id="f3" name="fail-count-db2#start_0" value="1"/>
        </instance_attributes></transient_attributes>
        <lrm id="1"><lrm_resources>
          <lrm_resource id="db"><lrm_rsc_op id="db_old" operation="start" interval="0"/>
            <lrm_rsc_op id="db_last_failure_0" operation="start" interval="0"/>
            <lrm_rsc_op id="db_monitor_10000" operation="monitor" interval="10000"/></lrm_resource>
          <lrm_resource id="other"><lrm_rsc_op id="other_last_0" operation="start" interval="0"/></lrm_resource>
        </lrm_resources></lrm></node_state></status></cib>"#;

    /// Executes one action and returns the ids remaining in the node's state.
    fn remaining_ids(kind: ActionKind, task: &str, interval_ms: u64, forgets: bool) -> String {
        let key = format!("db_{task}_{interval_ms}");
        let mut action = Action::new(ActionId(1), kind, Task::read(kind, task), &key);
        action.node = Some(NodeRef {
            name: "n1".into(),
            uuid: "1".into(),
        });
        if interval_ms > 0 {
            action.attributes = vec![
                ("CRM_meta_interval".into(), interval_ms.to_string().into()),
                ("CRM_meta_operation".into(), "monitor".into()),
            ];
        }
        action.rsc = Some(RscRef::dummy("db"));
        let mut graph = Graph::default();
        graph.synapses.push(Synapse {
            priority: 0,
            action,
            inputs: Vec::new(),
        });
        let mut working_cib =
            WorkingCib::new(&parse(STATUS, &Limits::default()).expect("well-formed"), 0);
        working_cib.forgets = forgets;
        execute(
            &graph,
            &mut working_cib,
            &KnownResources::from_facts(&Facts::default()),
            &[],
        )
        .expect("the node has one node_state");
        let state = working_cib.cib().descendants().find(|e| e.is("node_state"));
        let inner = state.into_iter().flat_map(Element::descendants).skip(1);
        let tags = ["nvpair", "lrm_resource", "lrm_rsc_op"];
        let ids = inner.filter(|e| tags.iter().any(|tag| e.is(tag)));
        ids.filter_map(Element::id).collect::<Vec<_>>().join(" ")
    }

    const ALL: &str = "f1 f2 f3 db db_old db_last_failure_0 db_monitor_10000 other other_last_0";

    /// By default, cluster events leave the status unchanged (rules/simulation §10.4).
    #[test]
    fn status_is_cleaned_up_only_when_forgets_is_set() {
        use ActionKind::{Cluster, Pseudo, Resource};
        for (kind, task) in [
            (Pseudo, "stonith"),
            (Resource, "delete"),
            (Cluster, "clear_failcount"),
            (Cluster, "do_shutdown"),
        ] {
            assert_eq!(remaining_ids(kind, task, 0, false), ALL, "{task}");
        }
        assert_eq!(remaining_ids(Pseudo, "stonith", 0, true), "");
        assert_eq!(remaining_ids(Cluster, "do_shutdown", 0, true), "");
        assert_eq!(
            remaining_ids(Resource, "delete", 0, true),
            "f1 f2 f3 other other_last_0"
        );
        assert_eq!(
            remaining_ids(Cluster, "clear_failcount", 0, true),
            ALL.replace("f1 f2 ", "").replace("db_last_failure_0 ", "")
        );
        assert_eq!(
            remaining_ids(Resource, "cancel", 10_000, true),
            ALL.replace(" db_monitor_10000", "")
        );
    }

    #[test]
    fn duplicate_history_entries_are_merged() {
        let twice = "<lrm_resource id=\"db\"><lrm_rsc_op id=\"x\"/></lrm_resource>";
        let text = format!("<lrm_resources>{twice}{twice}</lrm_resources>");
        let mut resources = parse(&text, &Limits::default()).expect("well-formed");
        merge_duplicate_entries(&mut resources, "other");
        assert_eq!(resources.children().count(), 2);
        merge_duplicate_entries(&mut resources, "db");
        assert_eq!(resources.children().count(), 1);
    }

    #[test]
    fn only_the_latest_result_of_an_operation_is_kept() {
        let new = " other other_last_0";
        let with_last = ALL.replace(new, " db_last_0 other other_last_0");
        assert_eq!(
            remaining_ids(ActionKind::Resource, "start", 0, false),
            with_last
        );
        assert_eq!(
            remaining_ids(ActionKind::Resource, "start", 0, true),
            with_last.replace(" db_old", "")
        );
    }
}
