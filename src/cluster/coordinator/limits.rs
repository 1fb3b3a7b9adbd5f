//! Concurrency limits, which all running transitions share. // rules/cluster §9.2

use std::collections::BTreeMap;

use systole_host::in_process::InProcessKind;

use crate::graph::{Action, ActionKind, Graph, RscRef, Task};
use crate::terms::Verb;

/// How many waves can use a node's default limit in full at the same time.
const FULL_WAVES: usize = 4;

/// The most actions of one wave that are queued on a node.
const MAX_QUEUED: usize = 64;
/// An agent that takes longer gains nothing from being queued, and would delay an abort.
const QUICK_MS: u64 = 200;

/// The work that one event has caused. Each wave has a node's default limit to itself, so slow
/// actions do not keep a later recovery waiting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wave {
    /// The first plan that contained the work.
    pub(super) plan: u64,
    /// Whether the event was a change of the configuration, rather than a fault.
    pub(super) is_requested: bool,
}

impl Wave {
    /// Returns by how much a stop that an activation waits for may exceed its node's limit. Moves
    /// cannot take the last place, which is for a service that is down.
    fn spare_stops(self) -> usize {
        if self.is_requested { 1 } else { 2 }
    }
}

/// The limits in effect.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConcurrencyLimits {
    /// Whether stops, demotions and notifications are exempt from the other limits.
    pub(super) exempts_stops: bool,
    /// Total number of actions; 0 = no limit.
    pub(super) batch: usize,
    pub(super) per_node: NodeLimit,
    /// Whether the default limit lets actions be queued on their nodes.
    pub(super) may_queue: bool,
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

/// Which of a node's limits an action counts against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    Ordinary,
    /// Its agent runs inside the daemon.
    InProcess,
    /// It waits for its turn on the node, so that the pending entries and results of many such
    /// actions share a commit. That takes as many quick results of its agent as are queued.
    Queued,
    /// An ordinary stop. Those of all waves also share one limit, because a stop that times out
    /// beside too many others gets its node fenced.
    Stop,
}

/// How an action counts against its node's limit.
#[derive(Debug, Clone, Copy)]
struct Slot {
    /// Indexes into `Load::counts`.
    node: usize,
    wave: usize,
    is_batched: bool,
    /// For a stop, by how much the stops on the node may exceed the limit.
    spare_stops: Option<usize>,
    /// Index into `Load::streaks`, if the action may be queued.
    streak: Option<usize>,
}

/// The actions in flight in the cluster, indexed for the synapses of one graph. Thousands of them
/// may be checked after each result.
#[derive(Debug)]
pub(super) struct Load {
    /// Per synapse; `None` if no node limit applies.
    slots: Vec<Option<Slot>>,
    /// The index into `counts` of each node, and of each wave on it.
    indexes: BTreeMap<String, BTreeMap<Option<Wave>, usize>>,
    /// By lane.
    counts: Vec<[usize; 4]>,
    /// Whether each of these queues was at most half full. Refilling it after every result would
    /// make the commits small again.
    has_room: Vec<bool>,
    /// The number of quick results in a row, for each wave, agent and task.
    streaks: Vec<usize>,
    migrations: BTreeMap<String, usize>,
    total: usize,
}

impl Load {
    /// Creates an empty load. For each synapse, `awaited` tells whether an activation needs it.
    pub(super) fn new(graph: &Graph, waves: &[Wave], awaited: &[bool]) -> Self {
        let (mut indexes, mut counts) = (BTreeMap::<_, BTreeMap<_, _>>::new(), Vec::new());
        let mut streaks = BTreeMap::new();
        let slots =
            (graph.actions().zip(waves).zip(awaited)).map(|((action, wave), is_awaited)| {
                let node = limited_node(action).filter(|_| !monitors_connection(action))?;
                let of_node = indexes.entry(node.to_owned()).or_default();
                let streak = queued_kind(action).map(|kind| {
                    let next = streaks.len();
                    *streaks.entry((*wave, kind)).or_insert(next)
                });
                let spare_stops = wave.spare_stops();
                let [node, wave] = [None, Some(*wave)].map(|key| {
                    *of_node.entry(key).or_insert_with(|| {
                        counts.push([0; 4]);
                        counts.len() - 1
                    })
                });
                Some(Slot {
                    node,
                    wave,
                    is_batched: is_batched(action),
                    spare_stops: (action.task == Verb::Stop).then_some(if *is_awaited {
                        spare_stops
                    } else {
                        0
                    }),
                    streak,
                })
            });
        Self {
            slots: slots.collect(),
            indexes,
            has_room: vec![true; counts.len()],
            counts,
            streaks: vec![0; streaks.len()],
            migrations: BTreeMap::new(),
            total: 0,
        }
    }

    /// Counts an action of any transition that has begun (1) or ended (-1).
    pub(super) fn count(&mut self, action: &Action, (wave, lane): (Wave, Lane), change: isize) {
        let add = |count: &mut usize| *count = count.saturating_add_signed(change);
        add(&mut self.total);
        for node in migration_nodes(action) {
            add(self.migrations.entry(node.to_owned()).or_default());
        }
        if let Some(of_node) = limited_node(action).and_then(|it| self.indexes.get(it)) {
            for index in [None, Some(wave)].iter().filter_map(|it| of_node.get(it)) {
                add(&mut self.counts[*index][lane as usize]);
                if lane == Lane::Stop {
                    add(&mut self.counts[*index][Lane::Ordinary as usize]);
                }
            }
        }
    }

    /// Replaces the counts with those of these actions.
    pub(super) fn recount<'a>(&mut self, all: impl Iterator<Item = (&'a Action, (Wave, Lane))>) {
        self.counts.fill([0; 4]);
        self.migrations.clear();
        self.total = 0;
        all.for_each(|(action, share)| self.count(action, share, 1));
        for (has_room, counts) in self.has_room.iter_mut().zip(&self.counts) {
            *has_room = counts[Lane::Queued as usize] <= MAX_QUEUED / 2;
        }
    }

    /// Takes the time for which the agent of this synapse has run.
    pub(super) fn record_duration(&mut self, synapse: usize, ms: u64) {
        if let Some(index) = self.slots[synapse].and_then(|it| it.streak) {
            let streak = &mut self.streaks[index];
            *streak = if ms < QUICK_MS { *streak + 1 } else { 0 };
        }
    }

    /// Returns the lane in which the action of this synapse would begin.
    pub(super) fn lane(&self, synapse: usize, limits: &ConcurrencyLimits) -> Lane {
        match (self.slots[synapse], limits.per_node) {
            (Some(slot), _) if slot.is_batched => Lane::InProcess,
            (Some(slot), NodeLimit::Default(_)) if slot.spare_stops.is_some() => Lane::Stop,
            (Some(slot), NodeLimit::Default(limit))
                if limits.may_queue && self.queue_length(slot) > limit =>
            {
                Lane::Queued
            }
            _ => Lane::Ordinary,
        }
    }

    /// Whether the action of this synapse must wait for its turn on its node. Beside a queue, that
    /// is the only way to keep the node's limit.
    pub(super) fn takes_turns(&self, synapse: usize, limits: &ConcurrencyLimits) -> bool {
        let (Some(slot), NodeLimit::Default(limit)) = (self.slots[synapse], limits.per_node) else {
            return false;
        };
        match self.lane(synapse, limits) {
            Lane::Queued => true,
            Lane::Ordinary => {
                slot.streak.is_some() && self.counts[slot.wave][Lane::Queued as usize] > limit
            }
            Lane::InProcess | Lane::Stop => false,
        }
    }

    fn queue_length(&self, slot: Slot) -> usize {
        slot.streak.map_or(0, |it| self.streaks[it].min(MAX_QUEUED))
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
        let is_full = |slot| self.is_full(slot, self.lane(synapse, limits), limits.per_node);
        if self.slots[synapse].is_some_and(is_full) {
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

    fn is_full(&self, slot: Slot, lane: Lane, limit: NodeLimit) -> bool {
        let [on_node, in_wave] = [slot.node, slot.wave].map(|it| self.counts[it][lane as usize]);
        match (limit, lane) {
            (NodeLimit::Configured(limit), _) => {
                self.counts[slot.node][..Lane::Stop as usize]
                    .iter()
                    .sum::<usize>()
                    >= limit
            }
            (NodeLimit::Default(_), Lane::InProcess) => on_node >= InProcessKind::BATCH_SIZE,
            (NodeLimit::Default(_), Lane::Queued) => {
                in_wave >= self.queue_length(slot) || !self.has_room[slot.wave]
            }
            (NodeLimit::Default(stops), Lane::Stop) => {
                on_node >= stops + slot.spare_stops.unwrap_or(0)
                    || self.is_full(slot, Lane::Ordinary, limit)
            }
            (NodeLimit::Default(limit), Lane::Ordinary) => {
                // The rest of a queue is running, and takes up the slots.
                let queued = self.counts[slot.wave][Lane::Queued as usize];
                let running = in_wave + if queued <= limit { queued } else { 0 };
                running >= limit || on_node >= limit.saturating_mul(FULL_WAVES)
            }
        }
    }
}

/// Returns the agent of a start or monitor that a member may queue, and whether it is a start.
fn queued_kind(action: &Action) -> Option<(&str, Option<&str>, &str, bool)> {
    let rsc = action.rsc.as_deref().filter(|it| &*it.class != "stonith")?;
    let is_start = action.task == Verb::Start;
    let is_eligible = (is_start || action.task == Verb::Monitor)
        && action.router.is_none()
        && &*rsc.kind != "remote";
    is_eligible.then(|| (&*rsc.class, rsc.provider.as_deref(), &*rsc.kind, is_start))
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
