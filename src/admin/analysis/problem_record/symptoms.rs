//! What one version of the CIB shows, grouped by subject.

use std::collections::{BTreeMap, BTreeSet};

use super::{ProblemKind, Subject};
use crate::analysis::problems::{current_problems, describe_failure, is_failure};
use crate::analysis::service::{Impairment, ServiceState, Services, services, services_of};
use crate::cib::Cib;
use crate::ops::facts::facts_of;
use crate::ops::maintenance::recorded_round;
use crate::policy::RscIdx;
use crate::policy::facts::{Facts, NodeKind};

/// Limits of a problem's texts and of its list of objects.
const MAX_TEXT_CHARS: usize = 500;
const MAX_OBJECTS: usize = 20;

/// Something that is wrong now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Symptom {
    pub(super) kind: ProblemKind,
    pub(super) text: String,
    pub(super) command: String,
}

/// The state of the cluster, by subject.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// The worst symptom of each subject.
    pub(super) symptoms: BTreeMap<Subject, Symptom>,
    /// The failures in the history, oldest first, each with a text that identifies it.
    pub(super) failures: BTreeMap<Subject, Vec<(String, Symptom)>>,
    /// The services that clients cannot use.
    pub(super) down: BTreeSet<Subject>,
    /// Those of them that wait for a lost node or for an operator.
    pub(super) blocked: BTreeSet<Subject>,
    /// The state of each service and node, for the end of a problem.
    pub(super) states: BTreeMap<Subject, String>,
    /// The parts of each service, and the services on each node.
    pub(super) about: BTreeMap<Subject, Vec<String>>,
    /// Whether all resources are stopped on request, or a node is in standby, has shut down, or has its
    /// turn of maintenance.
    pub(super) has_planned_work: bool,
}

impl Observation {
    /// Analyses a CIB of a cluster that has quorum.
    pub fn of(cib: &Cib) -> Self {
        let facts = facts_of(cib);
        let mut this = Self {
            has_planned_work: facts.options.stop_all_resources,
            ..Self::default()
        };
        for problem in current_problems(cib, &facts, None) {
            let Some((kind, subject)) = problem.class.clone() else {
                continue;
            };
            let symptom = Symptom::new(kind, &problem.sentence(), problem.look);
            if this.symptoms.get(&subject).is_none_or(|it| kind < it.kind) {
                this.symptoms.insert(subject, symptom);
            }
        }
        this.add_failures(&facts);
        let services = services(cib, &facts, None);
        for top in &facts.top {
            this.add_service(&facts, *top, &services);
        }
        if let Some(turn) = recorded_round(cib).ok().and_then(|it| it.turn) {
            this.excuse_turn(&facts, &services, &turn.request.node);
        }
        let blocked = services
            .values()
            .filter(|it| it.state == ServiceState::Blocked)
            .map(|it| it.id.as_str());
        let waiting = crate::analysis::takeover::blocking_owners(cib).map(|it| it.base_resource());
        let ids = BTreeSet::from_iter(blocked.chain(waiting));
        let is_blocked = |subject: &&Subject| {
            this.about[*subject]
                .iter()
                .any(|it| ids.contains(it.as_str()))
        };
        this.blocked = this.down.iter().filter(is_blocked).cloned().collect();
        for (at, node) in facts.nodes.enumerate() {
            let subject = Subject::Node(node.name.to_string());
            let is_absent =
                (this.symptoms.get(&subject)).is_some_and(|it| it.kind == ProblemKind::NodeAbsent);
            let is_busy = node.standby && !node.standby_on_fail || node.shutdown;
            this.has_planned_work |=
                is_absent || is_busy && facts.node_kind(at) == NodeKind::Cluster;
            let running = node
                .running
                .iter()
                .map(|it| facts.rscs[*it].xml_id.to_string());
            let about = std::iter::once(node.name.to_string()).chain(running);
            this.about
                .insert(subject.clone(), about.take(MAX_OBJECTS).collect());
            let state = if node.online { "online" } else { "offline" };
            this.states
                .insert(subject, format!("{} is {state}", node.name));
        }
        this
    }

    /// A replica may take long to catch up after its node's maintenance. The turn has its own limit.
    fn excuse_turn(&mut self, facts: &Facts, services: &Services, node: &str) {
        self.has_planned_work = true;
        for top in &facts.top {
            let parts = services_of(facts, *top, services);
            let mut impaired = parts.iter().flat_map(|it| &it.impaired_on).peekable();
            let subject = Subject::Resource(facts.rscs[*top].xml_id.to_string());
            let kind = self.symptoms.get(&subject).map(|it| it.kind);
            if kind == Some(ProblemKind::ServiceDegraded)
                && impaired.peek().is_some()
                && impaired.all(|it| it.0 == node && it.1 == Impairment::Unpromotable)
            {
                self.symptoms.remove(&subject);
            }
        }
    }

    fn add_failures(&mut self, facts: &Facts) {
        let op = |it: &crate::policy::facts::FailedOp| {
            let op = &facts.history.at(it.entry.0).recorded.ops[it.entry.1];
            (op.last_rc_change, op.call_id)
        };
        let mut failed = Vec::from_iter(facts.failed_ops.iter().filter(|it| is_failure(facts, it)));
        failed.sort_by_key(|it| op(it));
        for it in failed {
            let (id, top) = (
                &facts.rscs[it.rsc].xml_id,
                &facts.rscs[facts.root_of(it.rsc)].xml_id,
            );
            let text = format!("{id} failed: {}", describe_failure(facts, it));
            let symptom = Symptom::new(
                ProblemKind::ServiceFailed,
                &text,
                format!("crm explain {id}"),
            );
            let identity = format!("{} {} {:?}", facts.nodes[it.node].name, it.key, op(it));
            let known = self
                .failures
                .entry(Subject::Resource(top.to_string()))
                .or_default();
            known.push((identity, symptom));
        }
    }

    fn add_service(&mut self, facts: &Facts, top: RscIdx, services: &Services) {
        let (id, parts) = (&facts.rscs[top].xml_id, services_of(facts, top, services));
        let subject = Subject::Resource(id.to_string());
        if parts.iter().any(|it| it.is_down()) {
            self.down.insert(subject.clone());
        }
        let state = match parts.last() {
            Some(it) if it.is_available() => format!("{id} runs on {}", it.available_on.join(", ")),
            Some(it) if it.state == ServiceState::Stopped => format!("{id} was stopped on request"),
            Some(it) => format!("{id} is {}", it.state.as_str()),
            None => return,
        };
        self.states.insert(subject.clone(), state);
        let parts = BTreeSet::from_iter(
            parts
                .iter()
                .map(|it| it.id.clone())
                .filter(|it| it != id.as_str()),
        );
        let about = std::iter::once(id.to_string()).chain(parts);
        self.about
            .insert(subject, about.take(MAX_OBJECTS).collect());
    }
}

impl Symptom {
    pub(super) fn new(kind: ProblemKind, text: &str, command: String) -> Self {
        let text = text.chars().take(MAX_TEXT_CHARS).collect();
        Self {
            kind,
            text,
            command,
        }
    }
}
