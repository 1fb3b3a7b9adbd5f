//! Simulated execution of a graph on a copy of the CIB. Every action succeeds unless a failure was
//! requested for it. (rules/simulation §9.2, §10)
//!
//! Synapses are scanned in passes, in graph order. A synapse fires as soon as all its inputs are
//! confirmed. Dependents later in the graph can thus fire in the same pass, and those earlier in
//! the graph in the next pass.

use std::collections::BTreeSet;

use super::inject::{Modification, OpSpec, has_name, increment_failcount};
use super::working_cib::{Error, HistoryRecord, WorkingCib};
use crate::graph::{Action, ActionId, ActionKind, Graph, RscRef, Task};
use crate::policy::facts::Facts;
use crate::terms::{OpKey, RscId, Score, Verb};

/// Minimum priority of the actions that still run after a failure.
const MIN_PRIORITY_AFTER_FAILURE: i32 = 1_000_000;

/// One step of a simulated transition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// A pseudo-action fired.
    Pseudo {
        /// The action key.
        key: String,
        /// The node that the pseudo-action refers to.
        node: Option<String>,
    },
    /// A resource agent would have run.
    Resource {
        /// The resource, by its name in the history.
        rsc: String,
        /// The operation.
        task: Verb,
        /// The interval; 0 if the operation is non-recurring or has no interval to show.
        interval_ms: u64,
        /// The node name.
        node: String,
    },
    /// A cluster action would have run.
    Cluster {
        /// The action's task.
        task: Task,
        /// The resource, if any.
        rsc: Option<String>,
        /// The node name.
        node: String,
    },
    /// A node would have been fenced.
    Fencing {
        /// The node name.
        node: String,
        /// The fence action: `reboot`, `off`, `on`.
        op: String,
    },
    /// A failure was injected for the preceding action.
    Failed {
        /// The id of the failed action.
        id: ActionId,
        /// The simulated exit status of the agent.
        rc: i32,
    },
    /// A fail count attribute was updated for the failure.
    Counted(Modification),
}

/// How a transition ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransitionEnd {
    /// Every action completed or was skipped because of a failure.
    Complete,
    /// Some actions wait for inputs that never complete.
    Terminated,
}

/// The result of executing a graph.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecutionResult {
    /// The executed steps, in order.
    pub steps: Vec<Step>,
    /// How the transition ended.
    pub ending: TransitionEnd,
}

/// The names of all resources in the configuration and history from which the graph was computed.
#[derive(Debug)]
pub struct KnownResources<'f> {
    names: BTreeSet<&'f str>,
}

impl<'f> KnownResources<'f> {
    /// Collects all resource ids in the configuration and in the history.
    pub fn from_facts(facts: &'f Facts) -> Self {
        let ids = facts.rscs.iter().map(|rsc| rsc.id.as_str());
        let history = facts.rscs.iter().filter_map(|rsc| rsc.history_id.as_ref());
        debug_assert!(facts.rscs.iter().all(|rsc| has_name(rsc, &rsc.id)));
        KnownResources {
            names: ids.chain(history.map(RscId::as_str)).collect(),
        }
    }

    /// Returns the name to display and to look up in the history.
    fn name<'a>(&self, rsc: &'a RscRef) -> &'a RscId {
        match &rsc.long_id {
            Some(long) if !self.contains(&rsc.id) && self.contains(long) => long,
            _ => &rsc.id,
        }
    }

    fn contains(&self, id: &RscId) -> bool {
        self.names.contains(id.as_str())
    }
}

/// Simulates the execution of the graph and records the results in the working CIB.
pub fn execute(
    graph: &Graph,
    working_cib: &mut WorkingCib,
    known: &KnownResources<'_>,
    failures: &[(String, OpSpec)],
) -> Result<ExecutionResult, Error> {
    let mut run = GraphRunner {
        graph,
        working_cib,
        known,
        failures,
        steps: Vec::new(),
        abort_priority: 0,
    };
    let count = graph.synapses.len();
    let index_by_id: std::collections::BTreeMap<ActionId, usize> = graph
        .actions()
        .enumerate()
        .map(|(at, action)| (action.id, at))
        .collect();
    let mut missing: Vec<usize> = Vec::with_capacity(count);
    let mut dependents = vec![Vec::new(); count];
    for (at, synapse) in graph.synapses.iter().enumerate() {
        missing.push(synapse.inputs.len());
        for input in &synapse.inputs {
            if let Some(&first) = index_by_id.get(input) {
                dependents[first].push(at);
            }
        }
    }
    let mut done = vec![false; count];
    let mut skipped = false;
    loop {
        let mut fired = false;
        for at in 0..count {
            if done[at] || missing[at] > 0 {
                continue;
            }
            let synapse = &graph.synapses[at];
            if synapse.action.kind != ActionKind::Pseudo && synapse.priority < run.abort_priority {
                skipped = true;
                continue;
            }
            done[at] = true;
            fired = true;
            let succeeded = run.execute_action(&synapse.action)?;
            for &follower in &dependents[at] {
                if succeeded || graph.synapses[follower].priority >= MIN_PRIORITY_AFTER_FAILURE {
                    missing[follower] -= 1;
                }
            }
        }
        if !fired {
            break;
        }
    }
    let stuck = !skipped && run.abort_priority == 0 && done.iter().any(|done| !done);
    let ending = if stuck {
        TransitionEnd::Terminated
    } else {
        TransitionEnd::Complete
    };
    Ok(ExecutionResult {
        steps: run.steps,
        ending,
    })
}

struct GraphRunner<'r> {
    graph: &'r Graph,
    working_cib: &'r mut WorkingCib,
    known: &'r KnownResources<'r>,
    failures: &'r [(String, OpSpec)],
    steps: Vec<Step>,
    /// Actions below this priority are no longer started.
    abort_priority: i32,
}

impl GraphRunner<'_> {
    /// Executes one action. Returns false if it failed.
    fn execute_action(&mut self, action: &Action) -> Result<bool, Error> {
        let node = action.node.as_ref().map(|node| node.name.to_string());
        match action.kind {
            ActionKind::Pseudo => {
                let guest = action.node.as_ref().filter(|_| action.task == Task::Fence);
                if let Some(guest) = guest.filter(|_| self.working_cib.forgets) {
                    let at = (guest.name.as_str(), Some(&*guest.uuid));
                    self.working_cib.clear_guest_status(at)?;
                }
                self.steps.push(Step::Pseudo {
                    key: action.key.clone(),
                    node,
                });
                Ok(true)
            }
            ActionKind::Cluster => {
                let node = node.unwrap_or_default();
                match action.fencing_op() {
                    Some(op) => {
                        let op = op.to_string();
                        self.steps.push(Step::Fencing {
                            node: node.clone(),
                            op,
                        });
                        if action.kills_node() {
                            let uuid = action.node.as_ref().map(|node| &*node.uuid);
                            self.working_cib.take_down(&node, uuid)?;
                        }
                    }
                    None => {
                        if self.working_cib.forgets {
                            self.remove_status_entries(action)?;
                        }
                        let rsc = action.rsc.as_ref().map(|rsc| rsc.id.to_string());
                        self.steps.push(Step::Cluster {
                            task: action.task.clone(),
                            rsc,
                            node,
                        });
                    }
                }
                Ok(true)
            }
            ActionKind::Resource => match (&action.rsc, &action.node) {
                (Some(rsc), Some(_)) if action.task.as_str() != "probe_again" => {
                    self.execute_resource_action(action, rsc)
                }
                _ => Ok(true),
            },
        }
    }

    fn execute_resource_action(&mut self, action: &Action, rsc: &RscRef) -> Result<bool, Error> {
        let (Some(node), Some(op)) = (&action.node, action.op()) else {
            return Ok(true);
        };
        let (name, verb) = (self.known.name(rsc), op.task);
        let without_history = matches!(verb, Verb::Delete | Verb::MetaData);
        let interval_ms = if without_history {
            0
        } else {
            action.interval_ms()
        };
        self.steps.push(Step::Resource {
            rsc: name.to_string(),
            task: verb.clone(),
            interval_ms,
            node: node.name.to_string(),
        });
        if self.working_cib.forgets && matches!(verb, Verb::Delete | Verb::Cancel) {
            self.remove_status_entries(action)?;
            return Ok(true);
        }
        if without_history {
            return Ok(true);
        }
        // Results on a remote node are recorded with that node's name as its id.
        let uuid = if action.router.is_some() {
            node.name.as_str()
        } else {
            &node.uuid
        };
        let at = (node.name.as_str(), Some(uuid));
        let target_rc = action.target_rc();
        let failure = self.injected_failure(action, name, rsc);
        if let Some((failed_id, rc)) = failure {
            self.steps.push(Step::Failed { id: action.id, rc });
            self.abort_priority = MIN_PRIORITY_AFTER_FAILURE;
            let fatal = match verb {
                Verb::Start => self.graph.failed_start_offset >= Score::INFINITY,
                Verb::Stop => self.graph.failed_stop_offset >= Score::INFINITY,
                _ => false,
            };
            let key = OpKey::new(failed_id.clone(), verb.clone(), action.interval_ms());
            let modifications = increment_failcount(self.working_cib, at, &key, fatal)?;
            self.steps.extend(modifications.map(Step::Counted));
        }
        let notify = action
            .meta("notify_type")
            .zip(action.meta("notify_operation"));
        let migration = action
            .meta("migrate_source")
            .zip(action.meta("migrate_target"));
        let is_migration = matches!(verb, Verb::MigrateTo | Verb::MigrateFrom);
        self.working_cib.record(
            at,
            &HistoryRecord {
                entry: name.as_str(),
                rsc: rsc.id.as_str(),
                known_as: rsc.long_id.as_ref().map(RscId::as_str),
                agent: (&rsc.class, rsc.provider.as_deref(), &rsc.kind),
                task: &verb,
                interval_ms,
                rc: failure.map_or(target_rc, |(_, rc)| rc),
                target_rc,
                exit_reason: if failure.is_some() {
                    "User-injected result"
                } else {
                    ""
                },
                notify: notify.filter(|_| verb == Verb::Notify),
                migration: migration.filter(|_| is_migration),
                parameters: Some(digest_parameters(action)),
            },
        )?;
        Ok(failure.is_none())
    }

    /// Removes the status entries that this action deletes.
    fn remove_status_entries(&mut self, action: &Action) -> Result<(), Error> {
        let Some(node) = &action.node else {
            return Ok(());
        };
        let at = (node.name.as_str(), Some(&*node.uuid));
        match (&action.task, &action.rsc) {
            (Task::Shutdown, _) => self.working_cib.take_down(at.0, at.1),
            (Task::Forget | Task::Resource(Verb::Delete), Some(rsc)) => {
                self.working_cib.delete_history(at, rsc)
            }
            (Task::Resource(Verb::Cancel), Some(rsc)) => {
                self.working_cib.delete_operation(at, rsc, action)
            }
            (Task::ClearFailures, Some(rsc)) => self.working_cib.clear_failures(at, rsc),
            (Task::Resource(_) | Task::Fence | Task::Point(_), Some(_)) | (_, None) => Ok(()),
        }
    }

    /// Returns the resource name and exit status of the failure requested for this action, if any.
    /// A clone instance can be named with or without its instance number; the failure is counted
    /// under the name that the request used.
    fn injected_failure<'a>(
        &self,
        action: &Action,
        name: &'a RscId,
        rsc: &'a RscRef,
    ) -> Option<(&'a RscId, i32)> {
        let node = &action.node.as_ref()?.name;
        let matches = |id: &RscId, text: &str| {
            let interval_ms = action.interval_ms();
            let start = format!("{id}_{}_{interval_ms}@{node}=", action.task);
            text.get(..start.len())
                .is_some_and(|head| head.eq_ignore_ascii_case(&start))
        };
        self.failures.iter().find_map(|(text, spec)| {
            let matched = [name, &rsc.id].into_iter().find(|id| matches(id, text));
            matched.map(|id| (id, spec.rc))
        })
    }
}

/// The parameters whose digest is recorded with a result. (rules/cluster §4)
fn digest_parameters(action: &Action) -> Vec<(&str, &str)> {
    const EXCLUDED: [&str; 6] = [
        "id",
        "crm_feature_set",
        "op-digest",
        "on_node",
        "on_node_uuid",
        "pcmk_external_ip",
    ];
    let keeps_timeout = action.interval_ms() > 0;
    let is_included = |name: &str| {
        if name.starts_with("CRM_meta_") {
            keeps_timeout && name == "CRM_meta_timeout"
        } else {
            !EXCLUDED.contains(&name)
        }
    };
    action
        .attributes
        .iter()
        .chain(&action.params)
        .map(|(name, value)| (&**name, &**value))
        .filter(|(name, _)| is_included(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::{NodeRef, Synapse};
    use crate::xml::{Limits, parse};

    fn graph(steps: &[(u32, &str, &[u32])]) -> Graph {
        let mut graph = Graph::default();
        for (id, task, inputs) in steps {
            let key = format!("db_{task}_0");
            let task = Task::read(ActionKind::Resource, task);
            let mut action = Action::new(ActionId(*id), ActionKind::Resource, task, &key);
            action.node = Some(NodeRef {
                name: "n1".into(),
                uuid: "1".into(),
            });
            action.rsc = Some(RscRef::dummy("db"));
            let inputs = inputs.iter().map(|id| ActionId(*id)).collect();
            graph.synapses.push(Synapse {
                priority: 0,
                action,
                inputs,
            });
        }
        graph
    }

    fn run(graph: &Graph, failures: &[&str]) -> (Vec<String>, TransitionEnd) {
        let text = r#"<cib><configuration/><status><node_state id="1" uname="n1"/></status></cib>"#;
        let cib = parse(text, &Limits::default()).expect("well-formed");
        let mut working_cib = WorkingCib::new(&cib, 0);
        let facts = Facts::default();
        let failures: Vec<(String, OpSpec)> = failures
            .iter()
            .map(|text| ((*text).to_owned(), text.parse().expect("a spec")))
            .collect();
        let executed = execute(
            graph,
            &mut working_cib,
            &KnownResources::from_facts(&facts),
            &failures,
        )
        .expect("one state per node");
        let text = executed
            .steps
            .iter()
            .map(super::super::render::step_text)
            .collect();
        (text, executed.ending)
    }

    #[test]
    fn steps_follow_their_inputs() {
        let graph = graph(&[(1, "start", &[2]), (3, "monitor", &[1]), (2, "stop", &[])]);
        let (steps, ending) = run(&graph, &[]);
        let fields: Vec<&str> = steps
            .iter()
            .filter_map(|step| step.split_whitespace().nth(3))
            .collect();
        assert_eq!(fields, ["stop", "start", "monitor"]);
        assert_eq!(ending, TransitionEnd::Complete);
    }

    #[test]
    fn missing_input_terminates_the_transition() {
        let graph = graph(&[(1, "start", &[9])]);
        assert_eq!(run(&graph, &[]).1, TransitionEnd::Terminated);
    }

    #[test]
    fn failure_skips_dependents_and_updates_the_fail_count() {
        let graph = graph(&[(1, "start", &[]), (2, "monitor", &[1])]);
        let (steps, ending) = run(&graph, &["db_start_0@n1=1"]);
        assert_eq!(ending, TransitionEnd::Complete);
        assert_eq!(steps.len(), 4, "{steps:?}");
        assert_eq!(steps[1], "Pretending action 1 failed with rc=1");
        assert_eq!(
            steps[2],
            "Injecting attribute fail-count-db#start_0=INFINITY into /node_state '1'"
        );
    }

    /// Replays recorded graphs and compares the order of steps with the recorded runs.
    #[test]
    fn recorded_graphs_run_in_the_recorded_order() {
        let Some(cases) = crate::graph::tests_support::recorded_cases() else {
            return;
        };
        let read = |kind: &str, name: &str| {
            let path = cases.join(kind).join(format!("{name}.{kind}"));
            String::from_utf8_lossy(&std::fs::read(path).expect("a readable case")).into_owned()
        };
        let mut mismatches = Vec::new();
        let facts = Facts::default();
        for name in crate::graph::tests_support::case_names(&cases) {
            let parsed = |kind| parse(read(kind, &name), &Limits::default()).expect("well-formed");
            let graph = crate::graph::read(&parsed("exp")).expect("a graph");
            let mut working_cib = WorkingCib::new(&parsed("xml"), 0);
            let run = execute(
                &graph,
                &mut working_cib,
                &KnownResources::from_facts(&facts),
                &[],
            )
            .expect("the node has one node_state");
            // Resource names require the facts and are not compared here.
            let without_name = |line: &str| -> Vec<String> {
                let fields = line.trim().trim_start_matches("* ").split_whitespace();
                let resource = line.contains("Resource action:");
                fields
                    .enumerate()
                    .filter(|(at, _)| !resource || *at != 2)
                    .map(|(_, w)| w.to_owned())
                    .collect()
            };
            let actual: Vec<_> = run
                .steps
                .iter()
                .map(|step| without_name(&super::super::render::step_text(step)))
                .collect();
            let summary = read("summary", &name);
            let expected: Vec<_> = summary
                .lines()
                .skip_while(|line| !line.starts_with("Executing Cluster Transition"))
                .skip(1)
                .take_while(|line| line.starts_with(' '))
                .map(without_name)
                .collect();
            if actual != expected || run.ending != TransitionEnd::Complete {
                mismatches.push(name);
            }
        }
        assert!(
            mismatches.is_empty(),
            "{}: {}",
            mismatches.len(),
            mismatches.join(" ")
        );
    }
}
