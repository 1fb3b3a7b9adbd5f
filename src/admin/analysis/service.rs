//! The state of each service: the one model behind `crm status`, the web UI, the REST API and the
//! metrics. A service is a primitive or a bundle; all instances of a clone form one service.
//!
//! A service is available from the end of its start to the beginning of its stop. For a promotable
//! clone, promotion and demotion take their place.

mod instances;
mod replicas;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::cib::Cib;
use crate::policy::facts::{Facts, ResourceKind};
use crate::policy::{NodeIdx, RscIdx};
use crate::rpc::ClusterStatus;
use crate::terms::{Role, Verb};
use crate::xml::Element;

use super::pair::{self, Election};
use super::problems::is_target_stopped;
pub use instances::Impairment;
pub(crate) use replicas::{MAX_STALL_MS, stall_cause};
pub use replicas::{RECORD_TAG, ReplicaReport, ReplicaRole, record_path, report_attribute};

/// The state of a service, from the worst to the least urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ServiceState {
    /// Unknown: the responding node has no quorum and does not run the service itself.
    NoQuorum,
    /// Recovery cannot proceed: a failure needs an operator, or the service's node is lost and not
    /// yet proven to be off.
    Blocked,
    /// Failed, and not yet being recovered.
    Failed,
    /// Should run, but does not.
    Down,
    /// An IP address that the responding node keeps silent, because its short lease has expired.
    Suspended,
    /// A stop or demotion is in progress.
    Stopping,
    /// A start or promotion is in progress.
    Starting,
    /// Available, although an instance has failed, is blocked, or is of no use.
    Degraded,
    /// Available.
    Running,
    /// Not managed by the cluster, whether it runs or not.
    Unmanaged,
    /// Waiting for a ticket that this site does not hold.
    Waiting,
    /// Stopped on request.
    Stopped,
}

impl ServiceState {
    /// Returns the name used in text, JSON and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoQuorum => "no-quorum",
            Self::Blocked => "blocked",
            Self::Failed => "failed",
            Self::Down => "down",
            Self::Suspended => "suspended",
            Self::Stopping => "stopping",
            Self::Starting => "starting",
            Self::Degraded => "degraded",
            Self::Running => "running",
            Self::Unmanaged => "unmanaged",
            Self::Waiting => "waiting",
            Self::Stopped => "stopped",
        }
    }
}

/// The desired and actual state of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// The configured id of the primitive or bundle.
    pub id: String,
    /// The current state.
    pub state: ServiceState,
    /// Whether it should run: it is managed, not disabled, and not waiting for a ticket.
    pub wanted: bool,
    /// The nodes on which it is available to clients.
    pub available_on: Vec<String>,
    /// The nodes on which an instance runs, in any role.
    pub active_on: Vec<String>,
    /// The nodes that are up, but whose instance of a clone is missing or of no use.
    pub impaired_on: Vec<(String, Impairment)>,
    /// What the instances of a replicated database report, by node.
    pub replicas: Vec<(String, ReplicaReport)>,
}

impl Service {
    /// Describes the replicas in one line, such as `h1 primary; h2 synchronous, lag 0 MiB`.
    pub fn describe_replicas(&self) -> String {
        Vec::from_iter(
            self.replicas
                .iter()
                .map(|(node, it)| format!("{node} {it}")),
        )
        .join("; ")
    }

    /// Whether clients can use the service on some node.
    pub fn is_available(&self) -> bool {
        !self.available_on.is_empty()
    }

    /// Returns the number of usable instances, and the number that the nodes which are up could run.
    pub fn instances(&self) -> (usize, usize) {
        let is_usable = |node: &&String| self.impaired_on.iter().all(|it| it.0 != **node);
        let usable = self.active_on.iter().filter(is_usable).count();
        (
            usable,
            (usable + self.impaired_on.len()).max(self.wanted.into()),
        )
    }

    /// Whether the service should run and is known to be unavailable.
    pub fn is_down(&self) -> bool {
        self.wanted && !self.is_available() && self.state != ServiceState::NoQuorum
    }
}

/// Services by id.
pub type Services = BTreeMap<String, Service>;

/// Returns all services as the responding node sees them. Without `cluster`, the CIB is taken to be
/// current.
pub fn services(cib: &Cib, facts: &Facts, cluster: Option<&ClusterStatus>) -> Services {
    let waiting = resources_without_ticket(cib, facts);
    let elections = if pair::is_enabled(cib) {
        pair::elections(facts)
    } else {
        Vec::new()
    };
    let mut instances: BTreeMap<&str, Vec<RscIdx>> = BTreeMap::new();
    for (id, rsc) in service_instances(facts) {
        instances.entry(id).or_default().push(rsc);
    }
    let services = instances.into_iter().map(|(id, instances)| {
        let mut service = evaluate(facts, id, &instances, &waiting);
        if instances.iter().any(|it| needs_promotion(facts, *it)) {
            // An unmanaged instance does not renew its report.
            let all = instances.iter().map(|it| &facts.rscs[*it]);
            let nodes = all.filter(|it| it.flags.managed).flat_map(|it| &it.active);
            let managed_on = Vec::from_iter(nodes.map(|it| facts.nodes[*it].name.to_string()));
            service.replicas = replicas::reports(facts, id, &managed_on);
        }
        if service.wanted {
            service.impaired_on = instances::impaired_instances(cib, facts, id, &instances);
        }
        if service.state == ServiceState::Running && !service.impaired_on.is_empty() {
            service.state = ServiceState::Degraded;
        }
        if let Some(cluster) = cluster.filter(|cluster| !cluster.quorate) {
            limit_to_local_node(&mut service, cluster);
        }
        if service.state == ServiceState::Running
            && elections
                .iter()
                .any(|it| it.0 == id && matches!(it.1, Election::Impaired(_)))
        {
            (service.state, service.available_on) = (ServiceState::Failed, Vec::new());
        }
        let mut suspended = cluster
            .and_then(|it| it.more.suspended.as_ref())
            .into_iter()
            .flatten();
        if service.is_available() && suspended.any(|it| it == id) {
            (service.state, service.available_on) = (ServiceState::Suspended, Vec::new());
        }
        (id.to_owned(), service)
    });
    services.collect()
}

/// Returns the services that a resource consists of or belongs to.
pub(crate) fn services_of<'s>(facts: &Facts, rsc: RscIdx, all: &'s Services) -> Vec<&'s Service> {
    let parts = match facts.bundle_of(rsc) {
        Some(bundle) => vec![bundle],
        None if matches!(facts.rscs[rsc].kind, ResourceKind::Bundle(_)) => vec![rsc],
        None => facts.leaves(rsc),
    };
    let parts = parts.into_iter().map(|part| &facts.rscs[part]);
    parts
        .filter(|it| !it.flags.removed)
        .filter_map(|it| all.get(it.xml_id.as_str()))
        .collect()
}

/// Returns the service that determines the state of a resource with these services.
pub(crate) fn decisive_service<'s>(services: &[&'s Service]) -> Option<&'s Service> {
    let all = || services.iter().copied();
    let worst = all().min_by_key(|it| (!it.is_down(), it.state))?;
    // The other members of a group are down while they wait for the one that is in progress.
    let in_progress = all().find(|it| {
        it.is_down() && matches!(it.state, ServiceState::Stopping | ServiceState::Starting)
    });
    let waits = worst.state == ServiceState::Down;
    Some(in_progress.filter(|_| waits).unwrap_or(worst))
}

/// Returns the names of the nodes that are offline.
pub fn offline_nodes(facts: &Facts) -> BTreeSet<String> {
    let offline = facts.nodes.iter().filter(|node| !node.online);
    offline.map(|node| node.name.to_string()).collect()
}

/// Summarizes the services in one line, such as `1 starting (db), 4 running`. Returns `None` if all
/// of them are in their desired state.
pub fn summarize_unsettled(services: &Services) -> Option<String> {
    const MAX_NAMES: usize = 3;
    let mut by_state: BTreeMap<ServiceState, Vec<&str>> = BTreeMap::new();
    for service in services.values() {
        by_state.entry(service.state).or_default().push(&service.id);
    }
    let is_settled = |state: &ServiceState| *state >= ServiceState::Running;
    let parts = by_state.iter().map(|(state, ids)| {
        let label = match state {
            ServiceState::NoQuorum => "unknown without quorum",
            state => state.as_str(),
        };
        match ids.len() {
            count if is_settled(state) => format!("{count} {label}"),
            count @ ..=MAX_NAMES => format!("{count} {label} ({})", ids.join(", ")),
            count => format!("{count} {label} ({}, ...)", ids[..MAX_NAMES].join(", ")),
        }
    });
    (!by_state.keys().all(is_settled)).then(|| parts.collect::<Vec<_>>().join(", "))
}

/// A recorded action that began or ended the availability of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AvailabilityChange {
    /// The node that ran the action.
    pub node: String,
    /// True for a completed start or promotion, false for a stop or demotion.
    pub became_available: bool,
    /// The earliest Unix time, in milliseconds, at which the availability can have changed. The CIB
    /// records whole seconds, so the true time is up to one second later.
    pub earliest_ms: i64,
    /// Whether the time was recorded in milliseconds instead.
    pub is_exact: bool,
}

/// Returns, by service id, the changes of availability that the operation history records.
pub fn recorded_changes(facts: &Facts) -> BTreeMap<String, Vec<AvailabilityChange>> {
    let ids: BTreeMap<RscIdx, &str> = service_instances(facts)
        .map(|(id, rsc)| (rsc, id))
        .collect();
    let mut found: BTreeMap<String, Vec<AvailabilityChange>> = BTreeMap::new();
    for entry in facts.history.iter() {
        let Some(id) = entry.rsc.and_then(|rsc| ids.get(&rsc)) else {
            continue;
        };
        let stop_time = entry
            .recorded
            .element
            .get(crate::cib::status::record::STOP_TIME_ATTRIBUTE);
        if let Some(earliest_ms) = stop_time.and_then(|it| it.parse().ok()) {
            let changes = found.entry((*id).to_owned()).or_default();
            changes.push(AvailabilityChange {
                node: facts.nodes[entry.node].name.to_string(),
                became_available: false,
                earliest_ms,
                is_exact: true,
            });
        }
        for op in &entry.recorded.ops {
            let became_available = match op.task {
                Verb::Start | Verb::Promote if op.rc == Some(0) => true,
                Verb::Stop | Verb::Demote => false,
                _ => continue,
            };
            let Some(recorded_s) = op.last_rc_change else {
                continue;
            };
            // The executor records the time of completion minus the whole seconds of the run time.
            let run_ms = op.element.get("exec-time").and_then(|ms| ms.parse().ok());
            let run_ms: i64 = run_ms.unwrap_or(0);
            let began_ms = recorded_s
                .saturating_mul(1000)
                .saturating_sub(run_ms % 1000);
            let changes = found.entry((*id).to_owned()).or_default();
            changes.push(AvailabilityChange {
                node: facts.nodes[entry.node].name.to_string(),
                became_available,
                earliest_ms: began_ms.saturating_add(if became_available { run_ms } else { 0 }),
                is_exact: false,
            });
        }
    }
    found
}

/// Returns the configured instances of all services, each with the id of its service.
fn service_instances(facts: &Facts) -> impl Iterator<Item = (&str, RscIdx)> {
    let all = facts.top.iter().flat_map(|top| -> Vec<(&str, RscIdx)> {
        let it = &facts.rscs[*top];
        match &it.kind {
            // A bundle has the state of its containers, because all other components of the bundle
            // depend on the containers.
            ResourceKind::Bundle(bundle) => {
                let containers = bundle.replicas.iter().map(|one| one.container);
                containers.map(|rsc| (it.xml_id.as_str(), rsc)).collect()
            }
            _ => {
                let leaves = facts.leaves(*top).into_iter();
                leaves
                    .map(|rsc| (facts.rscs[rsc].xml_id.as_str(), rsc))
                    .collect()
            }
        }
    });
    all.filter(|(_, rsc)| !facts.rscs[*rsc].flags.removed)
}

fn evaluate(facts: &Facts, id: &str, instances: &[RscIdx], waiting: &BTreeSet<&str>) -> Service {
    let any = |holds: &dyn Fn(RscIdx) -> bool| instances.iter().any(|rsc| holds(*rsc));
    // The policy engine treats a blocked resource as unmanaged, but the operator wants it to run.
    let is_managed = |rsc: RscIdx| facts.rscs[rsc].flags.managed || facts.rscs[rsc].flags.blocked;
    let wanted = any(&|rsc| {
        is_managed(rsc) && !is_target_stopped(facts, rsc) && !lacks_ticket(facts, rsc, waiting)
    });
    let nodes = instances.iter().flat_map(|rsc| serving_nodes(facts, *rsc));
    let available_on: Vec<String> = nodes
        .map(|node| facts.nodes[node].name.to_string())
        .collect();
    let blocked = any(&|rsc| facts.rscs[rsc].flags.blocked);
    let failed = any(&|rsc| facts.rscs[rsc].flags.failed);
    let awaits_fencing = any(&|rsc| {
        let mut active = facts.rscs[rsc].active.iter();
        active.any(|node| facts.nodes[*node].unclean)
    });
    let has_pending = |state| any(&|rsc| pending_state(facts, rsc).is_some_and(|it| it.0 == state));
    let state = match available_on.is_empty() {
        _ if !any(&is_managed) => ServiceState::Unmanaged,
        false if blocked || failed => ServiceState::Degraded,
        false => ServiceState::Running,
        true if has_pending(ServiceState::Stopping) => ServiceState::Stopping,
        true if has_pending(ServiceState::Starting) => ServiceState::Starting,
        true if blocked || awaits_fencing => ServiceState::Blocked,
        true if wanted && failed => ServiceState::Failed,
        true if wanted => ServiceState::Down,
        true if any(&|rsc| is_target_stopped(facts, rsc)) => ServiceState::Stopped,
        true => ServiceState::Waiting,
    };
    let working = instances
        .iter()
        .map(|it| &facts.rscs[*it])
        .filter(|it| !it.flags.failed && !it.flags.start_pending);
    let active = working
        .flat_map(|it| &it.active)
        .filter(|it| is_up(facts, **it));
    Service {
        id: id.to_owned(),
        state,
        wanted,
        available_on,
        active_on: active
            .map(|node| facts.nodes[*node].name.to_string())
            .collect(),
        impaired_on: Vec::new(),
        replicas: Vec::new(),
    }
}

/// Drops what a node without quorum cannot know: the state of resources on other nodes.
fn limit_to_local_node(service: &mut Service, cluster: &ClusterStatus) {
    let me = cluster.members.iter().find(|it| it.id == cluster.me);
    let is_local = |node: &String| me.is_some_and(|me| me.name.as_str() == node);
    service.available_on.retain(is_local);
    if service.wanted && !service.is_available() {
        service.state = ServiceState::NoQuorum;
    }
}

fn lacks_ticket(facts: &Facts, rsc: RscIdx, waiting: &BTreeSet<&str>) -> bool {
    let mut ancestors = std::iter::successors(Some(rsc), |it| facts.rscs[*it].parent);
    ancestors.any(|it| waiting.contains(facts.rscs[it].xml_id.as_str()))
}

/// Whether the node is a healthy member. Lost nodes are not, whether fenced or not.
fn is_up(facts: &Facts, node: NodeIdx) -> bool {
    facts.nodes[node].online && !facts.nodes[node].unclean
}

/// Whether only the promoted instances of this resource serve clients.
fn needs_promotion(facts: &Facts, rsc: RscIdx) -> bool {
    let top = &facts.rscs[facts.top_of(rsc)];
    top.flags.promotable && top.target_role != Some(Role::Unpromoted)
}

/// Returns `Starting` or `Stopping`, with the node, if an operation in progress makes the instance
/// unavailable there.
pub(super) fn pending_state(facts: &Facts, rsc: RscIdx) -> Option<(ServiceState, NodeIdx)> {
    let pending = facts.rscs[rsc].pending.as_ref()?;
    let state = match pending.task {
        Verb::Start | Verb::Promote => ServiceState::Starting,
        Verb::Stop => ServiceState::Stopping,
        Verb::Demote if needs_promotion(facts, rsc) => ServiceState::Stopping,
        _ => return None,
    };
    is_up(facts, pending.node).then_some((state, pending.node))
}

/// Returns the nodes on which the instance is available to clients.
fn serving_nodes(facts: &Facts, rsc: RscIdx) -> Vec<NodeIdx> {
    let it = &facts.rscs[rsc];
    if it.flags.failed && !it.flags.failure_ignored {
        return Vec::new();
    }
    let busy = pending_state(facts, rsc).map(|(_, node)| node);
    let mut nodes = it.active.clone();
    if needs_promotion(facts, rsc) && it.role != Role::Promoted {
        nodes.clear();
    }
    // A pending live migration replaces the start in the operation history, but does not interrupt
    // the service.
    if let Some(pending) = &it.pending
        && matches!(pending.task, Verb::MigrateTo | Verb::MigrateFrom)
        && nodes.is_empty()
        && !needs_promotion(facts, rsc)
    {
        nodes.push(pending.node);
    }
    nodes.retain(|node| is_up(facts, *node) && Some(*node) != busy);
    nodes
}

/// Returns the resources that need a ticket that this site does not hold. Another site runs these
/// resources.
fn resources_without_ticket<'c>(cib: &'c Cib, facts: &Facts) -> BTreeSet<&'c str> {
    let constraints = cib.root().descend(&["configuration", "constraints"]);
    let constraints = constraints.into_iter();
    let tickets = constraints.flat_map(|all| all.children_named("rsc_ticket"));
    let missing = tickets.filter(|constraint| {
        let ticket = constraint.get("ticket").unwrap_or_default();
        let mut states = facts.tickets.iter();
        !states.any(|(id, ticket_state)| {
            let id: &str = id.as_ref();
            id == ticket && ticket_state.granted && !ticket_state.standby
        })
    });
    let named = missing.flat_map(Element::descendants);
    named
        .filter_map(|element| match element.tag() {
            "rsc_ticket" => element.get("rsc"),
            "resource_ref" => element.id(),
            _ => None,
        })
        .collect()
}

#[cfg(test)]
mod tests;
