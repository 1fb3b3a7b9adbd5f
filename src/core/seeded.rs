//! Deliberately seeded bugs, used to verify that the simulation detects them.
//!
//! Inputs: the bug that the test enables for this thread.
//! Outputs: whether a given code site should misbehave.
//! Side effects: one thread-local. A release build without the `simulation` feature uses a
//! constant, so the bugs are compiled out.

/// A bug that the simulation must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// A follower acknowledges entries before they are on its disk.
    AckBeforeFsync,
    /// A voter votes for a candidate with a shorter log.
    VoteForShortLog,
    /// A vote is forgotten in a crash.
    ForgetVote,
    /// An entry counts as committed when one node has it.
    CommitAlone,
    /// A retried write is applied twice.
    ApplyTwice,
    /// Lease expiry is not detected.
    LeaseNeverEnds,
    /// Fencing counts as done although the device failed.
    FenceFailureIsSuccess,
    /// An unresponsive node is immediately treated as if its lease had expired.
    SilenceIsProof,
    /// A node accepts commands meant for an earlier incarnation, and accepts commands without
    /// holding a lease.
    TakeAnyOrder,
    /// The guard is not notified of resources that may be running.
    GuardNotTold,
    /// The executor runs commands from a deposed coordinator.
    IgnoreTerm,
    /// Results are not written to the status section.
    LoseResults,
    /// An isolated node behaves as if it had quorum.
    AloneKeepsRunning,
    /// An action ignores its first dependency.
    DropGraphEdge,
    /// Actions that depend on fencing proceed as soon as fencing is requested.
    FenceNotAwaited,
    /// Operation history from before a daemon restart remains valid.
    KeepOldHistory,
    /// The resources of a fenced node are still considered active there.
    FencedKeepsHistory,
    /// A fenced incarnation of a node is readmitted.
    CondemnForgotten,
    /// The coordinator keeps waiting for commands sent to an offline node.
    LostOrdersKept,
    /// A failed action counts as successful.
    FailedIsDone,
    /// A transition is never aborted.
    NoAbort,
    /// An unresponsive node is considered alive.
    NeverSuspect,
    /// A node that acted without quorum rejoins with the same incarnation.
    SameIncarnation,
    /// Two operations on a node share a call ID.
    ReuseCallId,
    /// A duplicate command is executed twice.
    OrderTwice,
    /// A start is not recorded before it runs.
    StartUnrecorded,
    /// A fence agent timeout counts as success.
    FenceTimeoutIsSuccess,
    /// The fencer accepts commands from a deposed coordinator.
    OldFenceAccepted,
    /// The guard never acts.
    GuardBlind,
    /// The guard forgets its resources when a daemon starts.
    GuardForgets,
    /// The guard extends every lease by five seconds.
    GuardTrustsLonger,
    /// A leader acknowledges entries that are proposed but not committed.
    AckBeforeCommit,
    /// A node applies uncommitted entries.
    ApplyUncommitted,
    /// A follower truncates its log after the entries of an append request, which may be stale.
    TruncateOnAppend,
    /// A voter votes for several candidates in one term.
    VoteTwice,
    /// A voter follows a leader of an older term.
    HearOldLeader,
    /// A voter that has just heard from its leader votes for another candidate.
    VoteWithinLease,
    /// The executor is not notified of a new term before the vote response is sent.
    TermNotTold,
    /// Writes of a deposed coordinator are committed under its successor.
    OldTermWrites,
    /// A node that regains its lease keeps using the copy of the CIB that it modified while
    /// isolated.
    OverlayKept,
    /// A coordinator receives the peer states before it learns that it has become the leader.
    PeersTooEarly,
    /// A coordinator is not notified that its node is isolated.
    AloneUntold,
    /// The executor is not notified of lease renewals.
    LeaseNotPassedOn,
    /// The guard is not notified of leases.
    GuardNotFed,
    /// Two-node mode: a node treats its peer as dead because an earlier incarnation of the peer was
    /// fenced, although it has since heard from a newer incarnation.
    TwoNodeLateShot,
    /// Two-node mode: a starting node does not wait for its peer.
    TwoNodeStartsAtOnce,
    /// Two-node mode: a fencing attempt with an unknown result counts as successful.
    TwoNodeUnknownIsDead,
    /// Two-node mode: a node ignores which of the two has the newer log.
    TwoNodeAnyLog,
    /// Two-node mode: a node has just proven its peer dead, but omits that fact from its response
    /// to the peer.
    TwoNodeSilentDecision,
    /// Two-node mode: the survivor keeps its old term.
    TwoNodeOldTerm,
    /// Two-node mode: the survivor acts before its decision is on disk.
    TwoNodeActsBeforeDisk,
    /// Two-node mode: the survivor tells its peer that the peer is a voter again before persisting
    /// that change.
    TwoNodeWordBeforeDisk,
    /// Lease grants: a restarted voter assumes that its grants have expired.
    PromiseForgotten,
    /// Lease grants: a restarted voter grants a lease immediately, even to a node it refused
    /// before.
    PromiseAtOnce,
    /// Lease grants: a voter again grants a lease to a node that it has refused.
    RefusalForgotten,
    /// Lease grants: a voter records each grant with a fixed duration instead of the duration that
    /// it granted.
    OwnLength,
    /// Lease grants: a refusal never expires.
    OldRefusalCounts,
    /// Lease grants: a voter grants a lease to a node whose voter set is outdated.
    OutdatedVotersCount,
    /// Lease grants: to decide whether a peer's lease has expired, a node uses an outdated voter
    /// set instead of the newest set in its log.
    OutdatedJudge,
    /// Lease grants: the cluster does not wait for the grants of former voters to expire.
    FormerVotersForgotten,
    /// Lease grants: a voter grants a lease for longer than the maximum duration that it has
    /// persisted.
    LongerBeforeNoted,
    /// Lease grants: a voter persists a duration shorter than one of its outstanding grants.
    ShorterTooSoon,
    /// Lease grants: a voter change is persisted as settled while leases granted by the former
    /// voters are still valid.
    SettledTooSoon,
    /// Takeover: a suspected node counts as lost at once.
    SuspectIsLost,
    /// Takeover: starts do not consult the ownership record.
    OwnershipIgnored,
    /// Takeover: the guard does not kill a resource at its deadline.
    DeadlineIgnored,
    /// Takeover: a run lease does not outlast the loss timeout.
    ShortRunLease,
    /// Takeover: a service that runs outside its cgroup gets the short stop timeout that is meant
    /// only for services inside their cgroup.
    AllContained,
    /// Takeover: a node stops unmanaged resources when its lease ends.
    UnmanagedStopped,
    /// Takeover: a restart of the daemon drops its node's transient attributes.
    AttributesDropped,
    /// Takeover: a restarted daemon with an outdated CIB relaxes the stop deadlines that the guard
    /// process already holds.
    PlanWeakened,
    /// Takeover: the boot ID of a node that joined at an older cluster level is not recorded.
    BootUnrecorded,
    /// Takeover: a migration target is assumed to have been reset by a watchdog, although it never
    /// declared one.
    ResetAssumed,
    /// Isolation: a node records that its gate cuts off a resource that it does not cover.
    IsolationAssumed,
    /// Isolation: a new lease opens the gate for a resource that is still stopping.
    GateReopened,
    /// Isolation: the gate releases a resource while the ownership record still relies on it.
    GateLiftedEarly,
    /// Raft: a follower's acknowledgement counts before the entry is on the leader's disk.
    LeaderDiskIgnored,
    /// Voter changes: a leader that loses its vote does not hand over.
    DemotedLeaderStays,
    /// Voter changes: a node whose demotion is not committed votes only for logs as long as its own.
    DemotedVoterRefuses,
    /// Membership: a node can be removed while resources may be active on it.
    OwnerRemoved,
    /// Two-node mode: a node keeps Raft paused although its peer responds without the latest voters.
    TwoNodeWaitsForever,
}

impl Bug {
    /// The bugs that whole-node simulations must detect.
    pub const ALL: [Self; 44] = [
        Self::AckBeforeFsync,
        Self::VoteForShortLog,
        Self::ForgetVote,
        Self::CommitAlone,
        Self::ApplyTwice,
        Self::LeaseNeverEnds,
        Self::FenceFailureIsSuccess,
        Self::SilenceIsProof,
        Self::TakeAnyOrder,
        Self::GuardNotTold,
        Self::IgnoreTerm,
        Self::LoseResults,
        Self::AloneKeepsRunning,
        Self::DropGraphEdge,
        Self::FenceNotAwaited,
        Self::KeepOldHistory,
        Self::FencedKeepsHistory,
        Self::CondemnForgotten,
        Self::LostOrdersKept,
        Self::FailedIsDone,
        Self::NoAbort,
        Self::NeverSuspect,
        Self::SameIncarnation,
        Self::ReuseCallId,
        Self::OrderTwice,
        Self::StartUnrecorded,
        Self::FenceTimeoutIsSuccess,
        Self::OldFenceAccepted,
        Self::GuardBlind,
        Self::GuardForgets,
        Self::GuardTrustsLonger,
        Self::AckBeforeCommit,
        Self::ApplyUncommitted,
        Self::TruncateOnAppend,
        Self::VoteTwice,
        Self::HearOldLeader,
        Self::VoteWithinLease,
        Self::TermNotTold,
        Self::OldTermWrites,
        Self::OverlayKept,
        Self::PeersTooEarly,
        Self::AloneUntold,
        Self::LeaseNotPassedOn,
        Self::GuardNotFed,
    ];

    /// The bugs that the scenarios with a loss timeout and stop budgets must detect.
    pub const TAKEOVER: [Self; 9] = [
        Self::SuspectIsLost,
        Self::OwnershipIgnored,
        Self::DeadlineIgnored,
        Self::ShortRunLease,
        Self::AllContained,
        Self::UnmanagedStopped,
        Self::AttributesDropped,
        Self::PlanWeakened,
        Self::BootUnrecorded,
    ];

    /// The bugs that the scenarios in which the gate cuts services off must detect.
    pub const ISOLATION: [Self; 3] = [
        Self::IsolationAssumed,
        Self::GateReopened,
        Self::GateLiftedEarly,
    ];

    /// The bugs in replication and membership changes that only the production Raft code can have.
    pub const MEMBERSHIP: [Self; 5] = [
        Self::TwoNodeWaitsForever,
        Self::LeaderDiskIgnored,
        Self::DemotedLeaderStays,
        Self::DemotedVoterRefuses,
        Self::OwnerRemoved,
    ];

    /// The bugs in two-node mode (no witness). The exhaustive search of interleavings must detect
    /// them.
    pub const TWO_NODE: [Self; 8] = [
        Self::TwoNodeLateShot,
        Self::TwoNodeStartsAtOnce,
        Self::TwoNodeUnknownIsDead,
        Self::TwoNodeAnyLog,
        Self::TwoNodeSilentDecision,
        Self::TwoNodeOldTerm,
        Self::TwoNodeActsBeforeDisk,
        Self::TwoNodeWordBeforeDisk,
    ];

    /// The bugs in voter-granted leases. The exhaustive search of interleavings of grants and
    /// refusals must detect them.
    pub const QUORUM_LEASE: [Self; 11] = [
        Self::PromiseForgotten,
        Self::PromiseAtOnce,
        Self::RefusalForgotten,
        Self::OwnLength,
        Self::OldRefusalCounts,
        Self::OutdatedVotersCount,
        Self::OutdatedJudge,
        Self::FormerVotersForgotten,
        Self::LongerBeforeNoted,
        Self::ShorterTooSoon,
        Self::SettledTooSoon,
    ];
}

#[cfg(any(debug_assertions, feature = "simulation"))]
thread_local! {
    static SEEDED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Enables a bug in this thread, or clears it.
#[cfg(any(debug_assertions, feature = "simulation"))]
pub fn seed(bug: Option<Bug>) {
    SEEDED.set(bug);
}

/// Whether this bug is enabled in this thread.
#[cfg(any(debug_assertions, feature = "simulation"))]
pub fn seeded(bug: Bug) -> bool {
    SEEDED.get() == Some(bug)
}

/// Whether this bug is enabled: always false outside the simulation.
#[cfg(not(any(debug_assertions, feature = "simulation")))]
pub const fn seeded(_: Bug) -> bool {
    false
}
