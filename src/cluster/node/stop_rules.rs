//! What the configuration says a node must do with each resource when its lease ends, and how long
//! that may take. Pure.

use std::collections::{BTreeMap, BTreeSet};

use systole_host::vip::list;

use crate::cib::{Cib, upgrade};
use crate::coordinator::ownership::{
    Backstop, ExpiryCommitment, Exposure, GATE_MARGIN_MS, Isolation, LeaseExpiryAction,
};
use crate::graph;
use crate::policy::constraints::{self, Constraints, OrderEnd, OrderItem};
use crate::policy::facts::{self, Facts, QuorumPolicy, Rsc};
use crate::policy::{Input, RscIdx, Task};
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeName, RscId, Verb, span};
pub use systole_protocol::node::NEVER_CONTAINED_AGENTS;

/// The meta attribute that has a contained resource killed before its timeouts have passed. A
/// resource is contained if killing its cgroup stops it.
const STOP_GRACE_ATTRIBUTE: &str = "stop-grace";
/// The meta attribute for storage that the executor cannot recognize as shared.
const SHARED_STORAGE_ATTRIBUTE: &str = "shared-storage";
/// The default grace of the bundled agents that run no service. A service has none by default,
/// because it may be saving its data.
const BUNDLED_AGENT_GRACE_MS: u64 = 2_000;
/// The time at the end of each stop budget that is reserved for killing leftover processes.
pub const KILL_RESERVE_MS: u64 = 200;
/// The time to remove an address, as (base, extra per address on the node).
const ADDRESS_REMOVAL_MS: (u64, u64) = (140, 10);

/// This many addresses of a list are removed as fast as one resource.
const LISTED_PER_REMOVAL: usize = 20;

/// The resources that may be running on a node. The value says whether the resource is contained,
/// meaning that its processes are in a cgroup that can be killed.
pub type LocalResources = BTreeMap<RscId, bool>;

/// What the gate can do for each of those resources by itself, whatever the others need.
pub type LocalIsolation = BTreeMap<RscId, Isolation>;

/// The inputs to a node's stop rules other than the configuration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct NodeProtection {
    /// Whether a fence device can prove the node's loss. Recovery then does not wait for stop
    /// budgets, so nothing is killed early.
    pub(crate) has_device: bool,
    /// Length of the short lease, where it is in use.
    pub(crate) short_lease_ms: Option<u64>,
    /// Whether other nodes may rely on the kernel's gate to end an address with the short lease.
    pub(crate) is_gated: bool,
    /// Whether voters are leaving, and the rest are no majority. No node could take over then, so
    /// no service is killed before its timeouts.
    pub(crate) is_quorum_ending: bool,
    /// How the host is reset if a stop fails.
    pub(crate) reset: HostReset,
}

/// The means by which the guard can reset its host.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum HostReset {
    /// It has none, as in a container.
    Impossible,
    /// The kernel's sysrq trigger, which acts at once.
    #[default]
    Sysrq,
    /// A watchdog with this timeout in milliseconds.
    Watchdog(u64),
}

/// How a resource can be forced to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Containment {
    /// A virtual IP address: removing it takes milliseconds.
    Address,
    /// A bundled agent that runs no service of the operator's, so it stops at once or is killed.
    Always,
    /// The resource can be stopped by killing its processes, provided that the executor has seen
    /// the service run inside the resource's cgroup.
    IfObserved,
    /// Only the resource's agent can stop it.
    Never,
}

/// The rule for one primitive; the instances of a clone share it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StopRule {
    on_loss: LeaseExpiryAction,
    containment: Containment,
    grace_ms: u64,
    pub(super) demote_ms: u64,
    pub(super) stop_ms: u64,
    /// The total timeout of the notifications around demote and stop.
    notify_ms: u64,
    /// Whether the resource is an independent IP address. An address is independent unless it
    /// requires fencing, or is grouped, colocated or ordered with a resource that must wait.
    is_independent: bool,
    /// How many addresses it counts as in the time for their removal.
    removals: usize,
    /// Whether other nodes recover the resource only after a device has fenced this node.
    awaits_device: bool,
    /// Whether it is state of the kernel or of another daemon, which no kill ends.
    is_unkillable: bool,
    /// Whether it is promotable by an agent that is not bundled, so that its role need not be a process.
    has_foreign_role: bool,
    /// Whether recovery waits for its stop, so that the gate would shorten the wait.
    gains_from_gate: bool,
    /// Whether it has shared storage or is unkillable, or starts after something like that, such as a mount.
    uses_storage: bool,
    /// Resources that must stop before this one.
    pub(super) after: BTreeSet<RscId>,
}

/// The rules of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StopRules {
    pub(super) rules: BTreeMap<RscId, StopRule>,
    /// The resources in stop order.
    order: Vec<RscId>,
    protection: NodeProtection,
    /// The Unix time in seconds at which a time-based CIB rule may change these stop rules.
    pub(super) recheck_by: Option<i64>,
}

impl StopRules {
    /// Evaluates the configuration for one node.
    pub(crate) fn evaluate(
        cib: &Cib,
        input: &Input,
        node: &NodeName,
        protection: NodeProtection,
    ) -> Self {
        let mut root = upgrade::to_current_syntax(cib.root());
        for state in root.child_or_new("status").children_mut() {
            state.retain_children(|part| !part.is("lrm"));
        }
        let facts = facts::read(&root, input);
        let constraints = constraints::read(&facts, &root);
        let in_maintenance = facts
            .nodes
            .iter()
            .any(|it| it.name == *node && it.maintenance);
        let mut rules = BTreeMap::new();
        for index in facts.rscs.indexes() {
            let rsc = &facts.rscs[index];
            if rsc.is_primitive() && !rsc.flags.fence_device && !rsc.flags.connection {
                let entry = rules.entry(primitive_id(rsc));
                entry.or_insert_with(|| build_rule(&facts, index, in_maintenance, protection));
            }
        }
        add_orderings(&facts, &constraints, &mut rules);
        mark_independent_addresses(&facts, &constraints, &mut rules);
        let order = sort_topologically(&mut rules);
        mark_storage_users(&order, &mut rules);
        Self {
            order,
            rules,
            protection,
            recheck_by: facts.recheck_by(),
        }
    }

    /// Returns the commitment for a resource that is about to start. The commitment assumes that
    /// the resource is not contained and that none of its dependents are running yet.
    pub(crate) fn initial_commitment(&self, resource: &str) -> Option<ExpiryCommitment> {
        let rule = self.rules.get(&RscId::from(resource))?;
        // No process can have escaped yet.
        Some(self.commitment(rule, true, rule.own_budget_ms(false), rule.removals))
    }

    /// Returns the resources that the cluster manages on this node.
    #[doc(hidden)]
    pub fn managed_resources(&self) -> BTreeSet<RscId> {
        self.resources_where(|rule| rule.on_loss != LeaseExpiryAction::Keep)
    }

    /// Returns the resources whose recovery waits for a fence device instead of a stop budget.
    #[doc(hidden)]
    pub fn resources_awaiting_device(&self) -> BTreeSet<RscId> {
        self.resources_where(|rule| rule.awaits_device)
    }

    /// Whether the gate is to cut this resource off when the run lease ends.
    #[doc(hidden)]
    pub fn isolates(&self, resource: &RscId) -> bool {
        self.rules
            .get(resource.base())
            .is_some_and(|it| it.is_isolable() && !it.uses_storage)
    }

    /// Returns the resources that stop before this one, directly or not.
    #[doc(hidden)]
    pub fn users_of<'a>(&'a self, resource: &'a RscId) -> BTreeSet<&'a str> {
        let (mut users, mut open) = (BTreeSet::new(), vec![resource.base()]);
        while let Some(id) = open.pop() {
            let before = self.rules.get(id).into_iter().flat_map(|it| &it.after);
            open.extend(before.map(RscId::as_str).filter(|it| users.insert(*it)));
        }
        users
    }

    pub(super) fn is_address(&self, resource: &RscId) -> bool {
        self.rules
            .get(resource.base())
            .is_some_and(StopRule::is_removed_quickly)
    }

    fn resources_where(&self, matches: impl Fn(&StopRule) -> bool) -> BTreeSet<RscId> {
        let rules = self.rules.iter().filter(|(_, rule)| matches(rule));
        rules.map(|(id, _)| id.clone()).collect()
    }

    /// Returns the commitment for each resource that may be running on the node. Stop budgets add
    /// up along ordering chains.
    pub(crate) fn commitments(
        &self,
        local: &LocalResources,
        isolation: &LocalIsolation,
    ) -> BTreeMap<RscId, ExpiryCommitment> {
        let mut contained: BTreeMap<&str, bool> = BTreeMap::new();
        for (id, is_contained) in local {
            *contained.entry(id.base()).or_insert(true) &= is_contained;
        }
        let is_address = |id: &&RscId| self.rules[*id].is_removed_quickly();
        let addresses = self
            .order
            .iter()
            .filter(|id| contained.contains_key(id.as_str()));
        let addresses = addresses
            .filter(is_address)
            .map(|id| self.rules[id].removals)
            .sum();
        let mut done_by: BTreeMap<&RscId, u64> = BTreeMap::new();
        let mut commitments = BTreeMap::new();
        for id in &self.order {
            let rule = &self.rules[id];
            let before = rule.after.iter().filter_map(|other| done_by.get(other));
            let mut end = before.copied().max().unwrap_or(0);
            if let Some(is_contained) = contained.get(id.as_str()) {
                end += rule.own_budget_ms(*is_contained);
                let commitment = self.commitment(rule, *is_contained, end, addresses);
                commitments.insert(id.clone(), commitment);
            }
            if end > 0 {
                done_by.insert(id, end);
            }
        }
        // A reset must not cut another resource's stop short.
        let last_ms = commitments.values().map(|it| it.budget_ms).max();
        for it in commitments
            .values_mut()
            .filter(|it| it.backstop == Backstop::Reset)
        {
            it.budget_ms = last_ms.unwrap_or_default();
        }
        self.add_isolation(local, isolation, &mut commitments);
        commitments
    }

    /// A resource that is cut off still serves its own node, so its recovery also waits for the
    /// resources that use it there.
    fn add_isolation(
        &self,
        local: &LocalResources,
        isolation: &LocalIsolation,
        commitments: &mut BTreeMap<RscId, ExpiryCommitment>,
    ) {
        let mut weakest: BTreeMap<&str, Isolation> = BTreeMap::new();
        for id in local.keys() {
            let own = isolation.get(id).copied().unwrap_or_default();
            let all = weakest.entry(id.base()).or_insert(own);
            *all = if all.ms().is_some() { own } else { *all };
        }
        let followed = BTreeSet::from_iter(self.rules.values().flat_map(|it| &it.after));
        let mut silent_by: BTreeMap<&RscId, u64> = BTreeMap::new();
        for id in &self.order {
            let rule = &self.rules[id];
            let users = rule.after.iter().filter_map(|other| silent_by.get(other));
            let mut end = users.copied().fold(GATE_MARGIN_MS, u64::max);
            if let Some(it) = commitments
                .get_mut(id)
                .filter(|it| it.on_loss == LeaseExpiryAction::Stop)
            {
                it.isolation = match weakest[id.as_str()] {
                    _ if !rule.is_isolable() => Isolation::Unknown,
                    _ if rule.uses_storage => Isolation::Exposed(Exposure::SharedStorage),
                    Isolation::After(_) => Isolation::After(end),
                    // Its clients come through the address or the proxy with which it is ordered.
                    Isolation::Exposed(Exposure::LocalProxy)
                        if !rule.after.is_empty() || followed.contains(id) =>
                    {
                        Isolation::After(end)
                    }
                    _ if seeded(Bug::IsolationAssumed) => Isolation::After(end),
                    other => other,
                };
                end = it.wait_ms();
            }
            silent_by.insert(id, end);
        }
    }

    fn commitment(
        &self,
        rule: &StopRule,
        is_contained: bool,
        done_by_ms: u64,
        addresses: usize,
    ) -> ExpiryCommitment {
        let is_short = rule.is_independent && rule.on_loss == LeaseExpiryAction::Stop;
        let short_lease_ms = self.protection.short_lease_ms.filter(|_| is_short);
        // Under the short lease all addresses are removed at once.
        let done_by_ms = short_lease_ms.map_or(done_by_ms, |_| ADDRESS_REMOVAL_MS.0);
        // Nobody waits for the removal of a gated address. A fixed budget saves rewriting all entries
        // after each start.
        let is_gated = short_lease_ms.is_some() && self.protection.is_gated;
        let addresses = if is_gated { rule.removals } else { addresses };
        let per_address_ms = match rule.is_removed_quickly() {
            true => ADDRESS_REMOVAL_MS.1 * addresses as u64,
            false => 0,
        };
        // What has left its cgroup may survive the kill. Being only a doubt, that blocks nothing
        // but a second promotion.
        let may_escape = rule.containment == Containment::IfObserved && !is_contained;
        let may_stay_promoted = may_escape && rule.has_foreign_role;
        let needs_reset = !rule.awaits_device
            && match rule.on_loss {
                LeaseExpiryAction::Stop => {
                    rule.is_unkillable
                        || may_stay_promoted
                        || may_escape && self.protection.reset == HostReset::Sysrq
                }
                LeaseExpiryAction::Demote => may_stay_promoted,
                LeaseExpiryAction::Keep | LeaseExpiryAction::Ignore => false,
            };
        let (backstop, done_by_ms) = match self.protection.reset {
            _ if !needs_reset => (Backstop::Kill, done_by_ms),
            // The watchdog gets no keepalive while the resource may run without a lease.
            HostReset::Watchdog(ms) => (Backstop::Kill, done_by_ms.max(ms)),
            HostReset::Sysrq if !self.protection.is_quorum_ending => (Backstop::Reset, done_by_ms),
            HostReset::Impossible if may_stay_promoted => (Backstop::KillUnpromoted, done_by_ms),
            HostReset::Sysrq | HostReset::Impossible => (Backstop::Nothing, done_by_ms),
        };
        ExpiryCommitment {
            on_loss: rule.on_loss,
            budget_ms: done_by_ms + per_address_ms + KILL_RESERVE_MS,
            backstop,
            short_lease_ms,
            is_gated,
            isolation: Isolation::Unknown,
        }
    }
}

impl StopRule {
    fn is_isolable(&self) -> bool {
        self.gains_from_gate && !self.is_independent
    }

    fn is_removed_quickly(&self) -> bool {
        self.is_independent || self.containment == Containment::Address
    }

    /// Returns how long before its deadline the demotion or stop must begin. The time before that
    /// is left to the policy engine, which also sends the notifications.
    pub(super) fn lead_time_ms(&self, is_contained: bool) -> u64 {
        let budget_ms = self.own_budget_ms(is_contained);
        budget_ms - self.notify_ms.min(budget_ms / 2)
    }

    /// Returns the stop budget of the resource itself, excluding the resources that stop before it.
    fn own_budget_ms(&self, is_contained: bool) -> u64 {
        let timeouts = match self.on_loss {
            LeaseExpiryAction::Stop => self.demote_ms + self.stop_ms + self.notify_ms,
            LeaseExpiryAction::Demote => self.demote_ms + self.notify_ms,
            LeaseExpiryAction::Keep | LeaseExpiryAction::Ignore => return 0,
        };
        match self.containment {
            Containment::Address => ADDRESS_REMOVAL_MS.0,
            Containment::Always => timeouts.min(self.grace_ms),
            Containment::IfObserved if is_contained || seeded(Bug::AllContained) => {
                timeouts.min(self.grace_ms)
            }
            // The guard waits out the daemon's attempt before it makes its own. The budget must
            // cover both, because fencing may be disabled after the node is lost.
            Containment::Never if self.awaits_device => timeouts.saturating_mul(2),
            Containment::IfObserved | Containment::Never => timeouts,
        }
    }
}

fn primitive_id(rsc: &Rsc) -> RscId {
    rsc.id.base().into()
}

/// Builds one resource's rule. `freeze` and `ignore` are not handled here: they apply to the whole
/// node, through its lease-expiry policy.
fn build_rule(
    facts: &Facts,
    index: RscIdx,
    in_maintenance: bool,
    protection: NodeProtection,
) -> StopRule {
    let rsc = &facts.rscs[index];
    let timeout = |verb: Verb| {
        facts
            .op_meta(index, None, &graph::Task::Resource(verb), 0)
            .timeout_ms
    };
    let demotes = facts.options.no_quorum_policy == QuorumPolicy::Demote;
    let requires = |what: &str| {
        let value = rsc.meta.get("requires");
        value.is_some_and(|it| it.eq_ignore_ascii_case(what))
    };
    let on_loss = if (in_maintenance || !rsc.flags.managed) && !seeded(Bug::UnmanagedStopped) {
        LeaseExpiryAction::Keep
    } else if requires("nothing") {
        LeaseExpiryAction::Ignore
    } else if demotes && rsc.flags.promotable {
        LeaseExpiryAction::Demote
    } else {
        LeaseExpiryAction::Stop
    };
    let kind = &*rsc.agent.kind;
    let is_list = kind == list::AGENT && rsc.agent.provider.as_deref() == Some("systole");
    let is_address = is_list || matches!(kind, "IPaddr" | "IPaddr2");
    let listed_on = |node: &_| {
        list::ips(
            facts
                .params(index, Some(*node))
                .get(list::PARAMETER)
                .unwrap_or_default(),
        )
        .count()
    };
    let listed = facts
        .node_order
        .iter()
        .filter(|_| is_list)
        .map(listed_on)
        .max();
    // Routes affect only their own host, so they must not delay the addresses of their group.
    let is_route = kind == "Routes"
        && rsc.agent.provider.as_deref() == Some("systole")
        && rsc.parent.is_some_and(|group| {
            facts
                .leaves(group)
                .iter()
                .any(|it| matches!(&*facts.rscs[*it].agent.kind, "IPaddr2" | list::AGENT))
        });
    let awaits_fencing = facts.options.fencing_enabled && !requires("quorum");
    let is_unkillable = NEVER_CONTAINED_AGENTS.contains(&kind) || kind.ends_with(".mount");
    let containment = if protection.has_device || is_unkillable {
        Containment::Never
    } else if is_address {
        Containment::Address
    } else if protection.is_quorum_ending {
        Containment::Never
    } else if rsc.agent.provider.as_deref() == Some("systole") && !crate::agents::runs_child(kind) {
        Containment::Always
    } else {
        Containment::IfObserved
    };
    // If the value is invalid, do not kill the resource early. The operator probably meant to give
    // the resource more time.
    let grace = rsc.meta.get(STOP_GRACE_ATTRIBUTE);
    let grace = grace.map(|text| span::parse_ms(text).unwrap_or(u64::MAX));
    let rounds = 2 * u64::from(rsc.flags.notify) * (1 + u64::from(rsc.flags.promotable));
    StopRule {
        on_loss,
        containment,
        grace_ms: grace.unwrap_or(match containment {
            Containment::Always => BUNDLED_AGENT_GRACE_MS,
            _ => u64::MAX,
        }),
        demote_ms: if rsc.flags.promotable {
            timeout(Verb::Demote)
        } else {
            0
        },
        stop_ms: timeout(Verb::Stop),
        notify_ms: if rounds > 0 {
            rounds * timeout(Verb::Notify)
        } else {
            0
        },
        is_independent: (is_address || is_route)
            && protection.short_lease_ms.is_some()
            && !awaits_fencing
            && !is_cloned(facts, index),
        removals: 1 + listed.unwrap_or(0) / LISTED_PER_REMOVAL,
        awaits_device: protection.has_device && awaits_fencing && rsc.needs_fencing(),
        is_unkillable,
        has_foreign_role: rsc.flags.promotable && rsc.agent.provider.as_deref() != Some("systole"),
        gains_from_gate: on_loss == LeaseExpiryAction::Stop
            && !(awaits_fencing || protection.has_device || protection.is_quorum_ending),
        // An invalid value must not shorten the wait.
        uses_storage: is_unkillable
            || (rsc.meta.get(SHARED_STORAGE_ATTRIBUTE))
                .is_some_and(|it| crate::terms::text::boolean(it) != Some(false)),
        after: BTreeSet::new(),
    }
}

fn is_cloned(facts: &Facts, rsc: RscIdx) -> bool {
    let root = &facts.rscs[facts.root_of(rsc)];
    root.clone_facts().is_some() || root.bundle().is_some()
}

fn collect_primitives(facts: &Facts, rsc: RscIdx) -> BTreeSet<RscId> {
    let leaves = facts.leaves(rsc).into_iter();
    leaves.map(|leaf| primitive_id(&facts.rscs[leaf])).collect()
}

fn ordering_pairs(constraints: &Constraints) -> impl Iterator<Item = &constraints::Ordering> {
    constraints.orderings.iter().filter_map(|item| match item {
        OrderItem::Pair(pair) => Some(pair),
        OrderItem::Unfencing(_) | OrderItem::Load(_) => None,
    })
}

/// Adds the orderings between stops and demotions, whether configured or implied by a group.
fn add_orderings(facts: &Facts, constraints: &Constraints, rules: &mut BTreeMap<RscId, StopRule>) {
    let stopping_resource = |end: OrderEnd| match end {
        OrderEnd::Task(rsc, task) if matches!(task.folded(), Task::STOP | Task::DEMOTE) => {
            Some(rsc)
        }
        _ => None,
    };
    for pair in ordering_pairs(constraints) {
        let (Some(first), Some(then)) =
            (stopping_resource(pair.first), stopping_resource(pair.then))
        else {
            continue;
        };
        // A group is ordered with each of its members, and may have a thousand.
        if facts.is_ancestor(first, then) || facts.is_ancestor(then, first) {
            continue;
        }
        let (first, then) = (
            collect_primitives(facts, first),
            collect_primitives(facts, then),
        );
        // Skip orderings between a collective resource and its own members, and among the instances
        // of a clone.
        if !first.is_disjoint(&then) {
            continue;
        }
        for id in &then {
            if let Some(rule) = rules.get_mut(id) {
                rule.after.extend(first.iter().cloned());
            }
        }
    }
}

/// Sets `uses_storage` for the resources that stop before one that has it.
fn mark_storage_users(order: &[RscId], rules: &mut BTreeMap<RscId, StopRule>) {
    let mut users = BTreeSet::new();
    for id in order.iter().rev() {
        let Some(rule) = rules.get_mut(id) else {
            continue;
        };
        rule.uses_storage |= users.contains(id);
        if rule.uses_storage {
            users.extend(rule.after.iter().cloned());
        }
    }
}

/// Clears `is_independent` for each IP address that is tied to another kind of resource by a group,
/// colocation or ordering, either directly or through another address. Depending on an anonymous,
/// non-promotable clone does not count, because the clone already runs on other nodes.
fn mark_independent_addresses(
    facts: &Facts,
    constraints: &Constraints,
    rules: &mut BTreeMap<RscId, StopRule>,
) {
    let is_plain_clone = |rsc: RscIdx| {
        let root = &facts.rscs[facts.root_of(rsc)];
        root.clone_facts().is_some() && !root.flags.unique && !root.flags.promotable
    };
    let mut ties: Vec<BTreeSet<RscId>> = facts
        .top
        .iter()
        .map(|top| collect_primitives(facts, *top))
        .collect();
    let mut tie = |dependent: RscIdx, primary: RscIdx| {
        if facts.root_of(dependent) != facts.root_of(primary) && !is_plain_clone(primary) {
            ties.push(&collect_primitives(facts, dependent) | &collect_primitives(facts, primary));
        }
    };
    for colocation in constraints.colocations.iter() {
        tie(colocation.dependent, colocation.primary);
    }
    let mut otherwise_ordered = BTreeSet::new();
    for pair in ordering_pairs(constraints) {
        match (pair.first, pair.then) {
            (OrderEnd::Task(first, task), OrderEnd::Task(then, _)) => match task.folded() {
                Task::STOP | Task::DEMOTE => tie(first, then),
                Task::START | Task::PROMOTE => tie(then, first),
                _ => {}
            },
            (OrderEnd::Task(rsc, _), _) | (_, OrderEnd::Task(rsc, _)) => {
                otherwise_ordered.extend(collect_primitives(facts, rsc));
            }
            _ => {}
        }
    }
    loop {
        let is_tied = |id: &RscId| rules.get(id).is_none_or(|rule| !rule.is_independent);
        let dependent_ids = ties.extract_if(.., |tie| tie.iter().any(is_tied));
        let dependent_ids: Vec<RscId> = dependent_ids
            .flatten()
            .chain(std::mem::take(&mut otherwise_ordered))
            .collect();
        if dependent_ids.is_empty() {
            return;
        }
        for id in dependent_ids {
            rules
                .entry(id)
                .and_modify(|rule| rule.is_independent = false);
        }
    }
}

/// Sorts the resources topologically. Orderings that form a cycle, or that come after a cycle, are
/// dropped so that every resource is eventually stopped.
fn sort_topologically(rules: &mut BTreeMap<RscId, StopRule>) -> Vec<RscId> {
    let known: BTreeSet<RscId> = rules.keys().cloned().collect();
    let mut followers: BTreeMap<RscId, Vec<RscId>> = BTreeMap::new();
    let mut open = BTreeMap::new();
    for (id, rule) in rules.iter_mut() {
        rule.after.retain(|other| known.contains(other));
        open.insert(id.clone(), rule.after.len());
        for other in &rule.after {
            followers.entry(other.clone()).or_default().push(id.clone());
        }
    }
    let mut order: Vec<RscId> = open
        .extract_if(.., |_, n| *n == 0)
        .map(|(id, _)| id)
        .collect();
    let mut next = 0;
    while let Some(id) = order.get(next) {
        next += 1;
        for follower in followers.remove(id).unwrap_or_default() {
            open.entry(follower.clone()).and_modify(|n| *n -= 1);
            if open.get(&follower) == Some(&0) {
                open.remove(&follower);
                order.push(follower);
            }
        }
    }
    for id in open.keys() {
        if let Some(rule) = rules.get_mut(id) {
            rule.after.retain(|other| !open.contains_key(other));
        }
    }
    order.extend(open.into_keys());
    order
}

#[cfg(test)]
mod tests;
