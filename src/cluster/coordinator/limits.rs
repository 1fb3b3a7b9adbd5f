//! Concurrency limits, which all running transitions share. // rules/cluster §9.2

use std::collections::BTreeMap;

use systole_host::in_process::InProcessKind;

use crate::graph::{Action, ActionKind, Graph, RscRef, Task};
use crate::terms::Verb;

/// How many waves can use a node's default limit in full at the same time.
const FULL_WAVES: usize = 4;

/// The work that one event has caused, identified by the first plan that contained it. Each wave has
/// a node's default limit to itself, so slow actions do not keep a later recovery waiting.
pub(super) type Wave = u64;

/// The limits in effect.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConcurrencyLimits {
    /// Whether stops, demotions and notifications are exempt from the other limits.
    pub(super) exempts_stops: bool,
    /// Total number of actions; 0 = no limit.
    pub(super) batch: usize,
    pub(super) per_node: NodeLimit,
    /// Maximum number of migrations per node, counted on both source and target; `None` = no limit.
    pub(super) migrations: Option<usize>,
}

/// The limit on a node's resource actions.
#[derive(Debug, Clone, Copy)]
pub(super) enum NodeLimit {
    /// `node-action-limit`, which applies to all actions together.
    Configured(usize),
    /// Applies to each wave. Agents that run inside the daemon have a higher limit of their own.
    Default(usize),
}

/// How an action counts against its node's limit.
#[derive(Debug, Clone, Copy)]
struct Slot {
    /// Indexes into `Load::counts`.
    node: usize,
    wave: usize,
    is_batched: bool,
}

/// The actions in flight in the cluster, indexed for the synapses of one graph. Thousands of them
/// may be checked after each result.
#[derive(Debug)]
pub(super) struct Load {
    /// Per synapse; `None` if no node limit applies.
    slots: Vec<Option<Slot>>,
    /// The index into `counts` of each node, and of each wave on it.
    indexes: BTreeMap<String, BTreeMap<Option<Wave>, usize>>,
    /// Ordinary actions, then batched ones.
    counts: Vec<[usize; 2]>,
    migrations: BTreeMap<String, usize>,
    total: usize,
}

impl Load {
    /// Creates an empty load. `waves` has an entry for each synapse.
    pub(super) fn new(graph: &Graph, waves: &[Wave]) -> Self {
        let (mut indexes, mut counts) = (BTreeMap::<_, BTreeMap<_, _>>::new(), Vec::new());
        let slots = graph.actions().zip(waves).map(|(action, wave)| {
            let node = limited_node(action).filter(|_| !monitors_connection(action))?;
            let of_node = indexes.entry(node.to_owned()).or_default();
            let [node, wave] = [None, Some(*wave)].map(|key| {
                *of_node.entry(key).or_insert_with(|| {
                    counts.push([0; 2]);
                    counts.len() - 1
                })
            });
            Some(Slot {
                node,
                wave,
                is_batched: is_batched(action),
            })
        });
        Self {
            slots: slots.collect(),
            indexes,
            counts,
            migrations: BTreeMap::new(),
            total: 0,
        }
    }

    /// Counts an action of any transition that has begun (1) or ended (-1).
    pub(super) fn count(&mut self, action: &Action, wave: Wave, change: isize) {
        let add = |count: &mut usize| *count = count.saturating_add_signed(change);
        add(&mut self.total);
        for node in migration_nodes(action) {
            add(self.migrations.entry(node.to_owned()).or_default());
        }
        if let Some(of_node) = limited_node(action).and_then(|it| self.indexes.get(it)) {
            for index in [None, Some(wave)].iter().filter_map(|it| of_node.get(it)) {
                add(&mut self.counts[*index][usize::from(is_batched(action))]);
            }
        }
    }

    pub(super) fn clear(&mut self) {
        self.counts.fill([0; 2]);
        self.migrations.clear();
        self.total = 0;
    }

    /// Whether the limits allow the action of this synapse to begin.
    pub(super) fn admits(
        &self,
        synapse: usize,
        action: &Action,
        limits: &ConcurrencyLimits,
    ) -> bool {
        use Verb::{Demote, Notify, Stop};
        if limits.exempts_stops && matches!(action.task, Task::Resource(Stop | Demote | Notify)) {
            return true;
        }
        if self.slots[synapse].is_some_and(|slot| self.is_full(slot, limits.per_node)) {
            return false;
        }
        let may_migrate = |limit| {
            migration_nodes(action).all(|it| self.migrations.get(it).is_none_or(|n| *n < limit))
        };
        (limits.batch == 0 || self.total < limits.batch)
            && limits.migrations.is_none_or(may_migrate)
            || action.kind == ActionKind::Pseudo
            || action.kills_node()
            || monitors_connection(action)
    }

    fn is_full(&self, slot: Slot, limit: NodeLimit) -> bool {
        let [ordinary, batched] = self.counts[slot.node];
        match limit {
            NodeLimit::Configured(limit) => ordinary + batched >= limit,
            NodeLimit::Default(_) if slot.is_batched => batched >= InProcessKind::BATCH_SIZE,
            NodeLimit::Default(limit) => {
                self.counts[slot.wave][0] >= limit || ordinary >= limit.saturating_mul(FULL_WAVES)
            }
        }
    }
}

/// Whether an action is the recurring monitor of a connection to a remote node. Only that monitor
/// reports a lost connection, so it must not wait for actions that need the connection.
fn monitors_connection(action: &Action) -> bool {
    let is_connection =
        |rsc: &RscRef| rsc.provider.as_deref() == Some("pacemaker") && &*rsc.kind == "remote";
    action.task == Verb::Monitor
        && action.rsc.as_deref().is_some_and(is_connection)
        && action.interval_ms() > 0
}

pub(super) fn is_batched(action: &Action) -> bool {
    (action.rsc.as_deref())
        .is_some_and(|rsc| InProcessKind::is_batched(rsc.provider.as_deref(), &rsc.kind))
}

fn is_migration(action: &Action) -> bool {
    action.kind == ActionKind::Resource
        && matches!(
            action.task,
            Task::Resource(Verb::MigrateTo | Verb::MigrateFrom)
        )
}

fn migration_nodes(action: &Action) -> impl Iterator<Item = &str> {
    let names = is_migration(action).then_some(["migrate_source", "migrate_target"]);
    (names.into_iter().flatten()).filter_map(|name| action.meta(name))
}

/// Returns the node against whose action limit an action counts.
fn limited_node(action: &Action) -> Option<&str> {
    let node = (action.router.as_ref()).or(action.node.as_ref().map(|it| &it.name))?;
    (action.kind == ActionKind::Resource && !is_migration(action)).then(|| node.as_str())
}
