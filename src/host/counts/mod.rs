//! Internal metrics, collected for the exporter.
//!
//! Inputs: events and durations, recorded where they occur by drivers, never by pure state
//! machines.
//!
//! Outputs: serializable metric families; no text formatting.
//!
//! Side effects: none beyond atomics and short locks, so a scrape blocks nothing.

mod family;
mod instruments;

pub use family::{HistogramData, MetricFamily, MetricKind, Sample, Value};
pub use instruments::{Counter, Histogram, LabeledMetric};

/// Bucket bounds for durations from milliseconds to minutes, in seconds.
const DURATION_BUCKETS: &[f64] = &[
    0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 60.0,
];

/// Bucket bounds for disk latency, in seconds.
const DISK_LATENCY_BUCKETS: &[f64] = &[
    0.00025, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
];

/// Leader changes.
pub static LEADER_CHANGES: Counter = Counter::new(
    "systole_leader_changes",
    "Number of leader changes seen by this node.",
);

/// Remaining fraction of the lease at each renewal.
pub static LEASE_MARGIN: Histogram = Histogram::new(
    "systole_lease_margin_ratio",
    "Fraction of this node's lease remaining when it was renewed.",
    &[0.05, 0.1, 0.2, 0.33, 0.5, 0.67, 0.8, 0.9, 1.0],
);

/// Lease expirations.
pub static LEASE_LOSSES: Counter = Counter::new(
    "systole_lease_losses",
    "Number of times this node's lease expired.",
);

/// Heartbeat timeouts by peer. Leader only.
pub static SUSPICIONS: LabeledMetric<1, u64> = LabeledMetric::counters(
    "systole_suspicions",
    "Number of times this node, as leader, suspected an unresponsive peer.",
    ["peer"],
);

/// Withdrawn suspicions by peer. Leader only.
pub static WITHDRAWN: LabeledMetric<1, u64> = LabeledMetric::counters(
    "systole_suspicions_withdrawn",
    "Number of times a suspected peer responded again before being declared lost, narrowly \
     avoiding a failover.",
    ["peer"],
);

/// Node losses by node and type of proof.
pub static NODE_LOSSES: LabeledMetric<2, u64> = LabeledMetric::counters(
    "systole_node_losses",
    "Number of proven node losses seen by this node. Recovery starts only once a loss is proven.",
    ["node", "proof"],
);

/// Fencing operations by target and result.
pub static FENCING: LabeledMetric<2, u64> = LabeledMetric::counters(
    "systole_fencing",
    "Number of fencing operations handled by this node, by target and result.",
    ["node", "result"],
);

/// Fencing duration by target.
pub static FENCING_TIME: LabeledMetric<1, HistogramData> = LabeledMetric::histograms(
    "systole_fencing_seconds",
    "Duration of fencing operations handled by this node.",
    ["node"],
    DURATION_BUCKETS,
);

/// Commit latency. Leader only.
pub static COMMIT: Histogram = Histogram::new(
    "systole_commit_seconds",
    "Time from proposing a write on this node, as leader, until a majority has stored it.",
    DISK_LATENCY_BUCKETS,
);

/// Time to sync the Raft log to disk. Every step of a failover waits for this.
pub static DISK_SYNC: Histogram = Histogram::new(
    "systole_disk_sync_seconds",
    "Time to sync one Raft log write to this node's disk.",
    DISK_LATENCY_BUCKETS,
);

/// Policy engine run time.
pub static DECISION: Histogram = Histogram::new(
    "systole_decision_seconds",
    "Duration of one policy engine run on this node, as leader.",
    DURATION_BUCKETS,
);

/// Transitions by result.
pub static TRANSITIONS: LabeledMetric<1, u64> = LabeledMetric::counters(
    "systole_transitions",
    "Number of transitions executed by this node as leader, by result.",
    ["result"],
);

/// Transition duration.
pub static TRANSITION_TIME: Histogram = Histogram::new(
    "systole_transition_seconds",
    "Time taken to execute a transition.",
    DURATION_BUCKETS,
);

/// Action duration by agent rather than resource, to keep cardinality low.
pub static ACTIONS: LabeledMetric<2, HistogramData> = LabeledMetric::histograms(
    "systole_action_seconds",
    "Duration of agent actions on this node.",
    ["agent", "action"],
    DURATION_BUCKETS,
);

/// Action failures by resource, action and reason.
pub static ACTION_FAILURES: LabeledMetric<3, u64> = LabeledMetric::counters(
    "systole_action_failures",
    "Number of failed agent actions on this node, by reason: exit status, timeout or agent not \
     installed.",
    ["resource", "action", "reason"],
);

/// Virtual address activations by resource.
pub static ADDRESS_MOVES: LabeledMetric<1, u64> = LabeledMetric::counters(
    "systole_address_moves",
    "Number of times a virtual address became active on this node.",
    ["resource"],
);

/// Waits on a full queue, by queue.
pub static QUEUE_FULL: LabeledMetric<1, u64> = LabeledMetric::counters(
    "systole_queue_full",
    "Number of times a sender had to wait because a queue was full.",
    ["queue"],
);

/// Changes with automatic rollback (`--confirm-within`), by outcome.
pub static TRIALS: LabeledMetric<1, u64> = LabeledMetric::counters(
    "systole_unconfirmed_changes",
    "Number of changes awaiting confirmation that this node confirmed, rolled back on request, or \
     rolled back at their deadline.",
    ["result"],
);

/// Returns all metrics collected since the process started.
pub fn read() -> Vec<MetricFamily> {
    vec![
        LEADER_CHANGES.read(),
        LEASE_MARGIN.read(),
        LEASE_LOSSES.read(),
        SUSPICIONS.read(),
        WITHDRAWN.read(),
        NODE_LOSSES.read(),
        FENCING.read(),
        FENCING_TIME.read(),
        COMMIT.read(),
        DISK_SYNC.read(),
        DECISION.read(),
        TRANSITIONS.read(),
        TRANSITION_TIME.read(),
        ACTIONS.read(),
        ACTION_FAILURES.read(),
        ADDRESS_MOVES.read(),
        QUEUE_FULL.read(),
        TRIALS.read(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_names_are_unique_and_well_formed() {
        let all = read();
        let mut names: Vec<&str> = all.iter().map(|family| family.name.as_str()).collect();
        names.sort_unstable();
        let before = names.len();
        names.dedup();
        assert_eq!(names.len(), before);
        for family in &all {
            // The exporter adds the suffix.
            assert!(!family.name.ends_with("_total"), "{}", family.name);
            assert!(family.help.ends_with('.'), "{}", family.name);
        }
    }
}
