//! The modules of `systole-cluster`, except RPC.

/// **Not for new programs.** Bundled agents, embedded in the binary, and their installation on
/// disk.
pub mod agents {
    #[doc(hidden)]
    pub use systole_cluster::agents::ocf_scripts;
    pub use systole_cluster::agents::{
        ALERT, FENCE, InstallError, NATIVE, NATIVE_FENCE, OCF, install,
    };
}

/// **Not for new programs.** Alerts: reports cluster events by running the agents configured in the
/// CIB.
pub mod alerts {
    #[doc(hidden)]
    pub use self::{
        AlertCall as Call, AlertDispatcher as Machine, AlertEvent as Happened,
        AlertFilter as Select, AlertKind as What, AlertRecipient as Receiver, driver as shell,
    };
    pub use systole_cluster::alerts::{
        AlertCall, AlertDispatcher, AlertEvent, AlertFilter, AlertKind, AlertRecipient, Effect,
        Event, Moment, receivers,
    };
    /// Alert driver: one loop that feeds the state machine, and one task per running agent.
    pub mod driver {
        pub use systole_cluster::alerts::driver::{Config, Handle, User, start};
    }
}

/// **Not for new programs.** Transient node attributes: replicated to every node immediately and
/// written to the CIB after dampening.
pub mod attributes {
    #[doc(hidden)]
    pub use self::{
        AckMode as Wait, AttributeCell as Cell, AttributeChange as Changed,
        AttributeManager as Machine, AttributeRejection as Refusal, AttributeResponse as Answer,
        AttributeSelector as Which, AttributeSettings as Kind, CurrentTime as Now,
        LogicalTimestamp as Stamp, driver as shell,
    };
    pub use systole_cluster::attributes::{
        AckMode, AttributeCell, AttributeChange, AttributeManager, AttributeRejection,
        AttributeResponse, AttributeSelector, AttributeSettings, CurrentTime, Effect, Event,
        LogicalTimestamp, Message, NAME, Request, Ticket, WriteId,
    };
    /// Attribute manager driver: one loop that feeds events and time to the state machine and
    /// forwards effects to the daemon.
    pub mod driver {
        pub use systole_cluster::attributes::driver::{Handle, start};
    }
}

/// **Not for new programs.** The coordinator (DC) executes transition graphs.
pub mod coordinator {
    #[doc(hidden)]
    pub use self::{
        ActionCommand as Order, CommandAuthority as Authority, CoordinatorMachine as Machine,
        CoordinatorStatus as Picture, FencingFailureReason as Lost, NodeLevelAction as Deed,
        PeerLiveness as Peer, TimeWithoutLease as Lapse, isolated_cib as alone,
        watched_sbd_disks as obeyed, with_all_resources_stopped as stopping,
        with_node_lost as without,
    };
    pub use systole_cluster::coordinator::{
        Abort, ActionCommand, CommandAuthority, Completion, CoordinatorMachine, CoordinatorStatus,
        Effect, Event, FencingFailureReason, Handle, NodeLevelAction, PeerLiveness, Planner,
        Settings, WriteId, isolated_cib, spawn, watched_sbd_disks, with_all_resources_stopped,
        with_node_lost,
    };
    #[doc(hidden)]
    pub use systole_cluster::coordinator::{
        BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE, Startup, TimeWithoutLease, state_of,
    };
    /// The ownership record: which resources may be active on which node.
    pub mod ownership {
        #[doc(hidden)]
        pub use self::{ExpiryCommitment as Undertaking, LeaseExpiryAction as OnLoss};
        pub use systole_cluster::coordinator::ownership::{
            ExpiryCommitment, LeaseExpiryAction, OwnershipEntry, find, owners, owners_on,
        };
    }
}

/// **Not for new programs.** The executor runs agents on this node: one action at a time per
/// resource, several resources in parallel.
pub mod executor {
    #[doc(hidden)]
    pub use self::{
        AgentOutputStore as Said, CommandRejection as Refusal, FAILURE_OUTPUT_QUERY as SAID,
        FailureOutput as Words, OperationCommand as Order, PendingWriteMode as Pending,
        RunOutput as Heard, driver as shell,
    };
    pub use systole_cluster::executor::{
        AgentOutputStore, Command, CommandRejection, DeviceTask, Digests, Effect, Event, Execution,
        FAILURE_OUTPUT_QUERY, FailureOutput, Invocation, Machine, Metadata, Now, OperationCommand,
        Outcome, Parameter, PendingWriteMode, Report, RunId, RunOutput,
    };
    /// Agent calling conventions: maps a resource action to a process, and maps the process's
    /// termination to an outcome.
    pub mod agent {
        #[doc(hidden)]
        pub use self::AgentEnvironment as Place;
        pub use systole_cluster::executor::agent::AgentEnvironment;
        /// Agent lookup.
        pub mod find {
            #[doc(hidden)]
            pub use self::AgentLookupError as NotFound;
            pub use systole_cluster::executor::agent::find::{AgentLookupError, find, find_fence};
        }
        #[doc(hidden)]
        pub mod inherited {
            pub use systole_cluster::executor::agent::inherited::environment;
        }
        /// LSB init scripts: three actions, no parameters, and their own exit codes.
        pub mod lsb {
            pub use systole_cluster::executor::agent::lsb::{outcome, spec};
        }
        /// Parses the XML that an agent's `meta-data` action prints.
        pub mod metadata {
            pub use systole_cluster::executor::agent::metadata::{missing, parse, root};
        }
        /// OCF agents: the action is the only argument, parameters are environment variables, the
        /// exit code is the result, and a prefixed line on standard error gives the exit reason.
        pub mod ocf {
            #[doc(hidden)]
            pub use self::NODE_MARKER_VARIABLE as NODE_MARK;
            pub use systole_cluster::executor::agent::ocf::{
                NODE_MARKER_VARIABLE, REASON_PREFIX, environment, exit_reason, outcome, spec,
            };
        }
        /// systemd units, controlled over D-Bus.
        pub mod systemd {
            pub use systole_cluster::executor::agent::systemd::{
                KILL, is_unit, metadata_text, run,
            };
        }
    }
    /// Async driver for the executor: one loop that steps the state machine, and one task per
    /// running agent.
    pub mod driver {
        #[doc(hidden)]
        pub use self::{
            ExecutorOutput as Out, ExecutorStatus as Picture, GuardNotifier as Guard,
            PreStartHook as Ready, kill_leftover_processes as kill_what_is_left,
            run_agent_with_output as run_and_hear,
        };
        #[doc(hidden)]
        pub use systole_cluster::executor::driver::start_with_agent_registry;
        pub use systole_cluster::executor::driver::{
            Config, ExecutorOutput, ExecutorStatus, GuardNotifier, Handle, PreStartHook,
            kill_leftover_processes, metadata_text, run_agent, run_agent_with_output, start,
            start_with_term,
        };
    }
}

/// **Not for new programs.** The fencer ensures that a node is down before its resources are
/// recovered.
pub mod fencer {
    #[doc(hidden)]
    pub use self::{
        DeviceQuery as Query, DeviceRunRequest as PeerRun, FenceAgentFeatures as Features,
        FencerIncarnation as Life, FencerResponse as Answer, FencerToolRequest as Question,
        MANUAL_CONFIRMATION_DELEGATE as A_HUMAN, OperationUpdate as Notice, PeerRequestId as AskId,
        PriorityDelay as Delay, driver as shell,
    };
    pub use systole_cluster::fencer::{
        Action, AgentRun, Capability, Command, Device, DeviceCall, DeviceQuery, DeviceRunRequest,
        DeviceVerb, Effect, Event, Failure, FenceAgentFeatures, FencerIncarnation, FencerResponse,
        FencerToolRequest, Level, LevelTarget, MANUAL_CONFIRMATION_DELEGATE, Machine, Message,
        NAME, Now, OpId, OperationUpdate, Outcome, PeerRequestId, PriorityDelay, Record, Reply,
        Request, RunId, SBD_AGENT, State, Target, Ticket, WATCHDOG_AGENT,
    };
    /// Fence agents: `NAME=VALUE` lines on standard input, success only by exit status 0, metadata
    /// on standard output.
    pub mod agent {
        #[doc(hidden)]
        pub use self::{FenceAgentEnv as Place, run_device_action as ask};
        pub use systole_cluster::fencer::agent::{
            FenceAgentEnv, Result, features, run, run_device_action,
        };
    }
    /// Async driver for the fencer: one loop that steps the state machine, and one task per running
    /// fence agent.
    pub mod driver {
        #[doc(hidden)]
        pub use self::FencerOutput as Out;
        pub use systole_cluster::fencer::driver::{
            Config, FencerOutput, Handle, start, start_with_term,
        };
    }
}

/// **Not for new programs.** The node state machine.
pub mod node {
    pub use systole_cluster::node::{Effect, Event, Lease, Machine, Member, Now, Settings};
    #[doc(hidden)]
    pub use systole_cluster::node::{guarded_targets, loss_timeout_ms};
    #[doc(hidden)]
    pub mod convert {
        pub use systole_cluster::node::convert::has_joined;
    }
    #[doc(hidden)]
    pub mod devices {
        pub use systole_cluster::node::devices::{
            device_call_event, device_result_event, fencing_enabled, read_cluster_option,
        };
    }
    #[doc(hidden)]
    pub mod reports {
        pub use systole_cluster::node::reports::{
            ReportBatch, ReportIncarnation, ReportQueue, completed_actions, flatten_transactions,
            rejected_actions,
        };
    }
    #[doc(hidden)]
    pub mod stop_plan {
        pub use systole_cluster::node::stop_plan::{StopPlan, StopStep};
    }
    #[doc(hidden)]
    pub mod stop_rules {
        pub use systole_cluster::node::stop_rules::{
            KILL_RESERVE_MS, LocalResources, NEVER_CONTAINED_AGENTS, StopRules,
        };
    }
    #[doc(hidden)]
    pub mod two_node {
        pub use systole_cluster::node::two_node::raft_fencing_result;
    }
}

/// **Not for new programs.** Failure detector and run leases: which nodes are alive, and until when
/// a node may run resources without contact with a majority.
pub mod presence {
    #[doc(hidden)]
    pub use self::{
        AdvertisedPolicy as Word, LeaderGrant as Grant, LeaseRefusal as Refusal,
        LeaseSnapshot as View, QUORUM_LEASE_LEVEL as PROMISES, QuorumHeartbeat as Question,
        RenewalRequest as Renewal, VoterConfigId as Roll, VoterRecord as Note,
        VoterRecordStore as Notebook, VoterResponse as Answer,
    };
    pub use super::super::presence_machine::Machine;
    pub use systole_cluster::presence::{
        AdvertisedPolicy, Effect, Event, Handle, LONGEST_LEASE_MS, LeaderGrant, LeaseRefusal,
        LeaseSnapshot, OVERLAP_MS, PeerState, QUORUM_LEASE_LEVEL, QuorumHeartbeat, RenewalRequest,
        Settings, Timing, Tls, VoterConfigId, VoterRecord, VoterRecordStore, VoterResponse, spawn,
    };
    #[doc(hidden)]
    pub use systole_cluster::presence::{ShortLease, Startup};
}

/// **Not for new programs.** Replication of the CIB with Raft.
pub mod raft {
    #[doc(hidden)]
    pub use self::{
        AffectedObject as Touched, ChangeStream as Changes, LevelUpgradeStatus as LevelPicture,
        ObjectChangeKind as How, ObservedMember as Seen, PeerLoss as Loss, TwoNodeRequest as Want,
        UnconfirmedChange as Trial, WriteBody as Body, WriteResponse as Answer,
        next_voter_replacement as spare, two_node::TwoNodeStatus as TwoNodePicture,
        validate_node_addresses as usable,
    };
    #[doc(hidden)]
    pub use systole_cluster::raft::EXECUTOR_CLIENTS;
    pub use systole_cluster::raft::{
        AffectedObject, AuthorityRecord, Change, ChangeStream, ClientWrite, ClusterChange, Config,
        Credential, Error, History, HistoryEntry, Identity, KeyChange, Leadership, Level,
        LevelUpgradeStatus, Member, MemberRole, ObjectChangeKind, ObservedMember, Outcome,
        PeerLoss, Raft, State, Store, Timing, TokenRecord, Transport, TransportError, TwoNodePhase,
        TwoNodeRequest, UnconfirmedChange, WriteBody, WriteResponse, next_voter_replacement,
        validate_node_addresses,
    };
    #[doc(hidden)]
    #[cfg(any(debug_assertions, feature = "simulation"))]
    pub mod simulated {
        pub use systole_cluster::raft::simulated::{
            Disk, OpenStore, StoreWriter, compact, in_order, receive, start, term_of_vote,
            wake_deferred, with_wake_order,
        };
    }
    /// Two-node mode, for two voters without a witness.
    pub mod two_node {
        #[doc(hidden)]
        pub use self::TwoNodeStatus as Picture;
        pub use systole_cluster::raft::two_node::{
            Effect, Event, Hello, LogPosition, Machine, PeerDownProof, Phase, ReportedState,
            TwoNodeRecord, TwoNodeStatus, VotingStatus, next_term,
        };
    }
}

/// **Not for new programs.** SBD (storage-based death): self-fencing through messages on a shared
/// disk, compatible with Debian's `sbd`.
pub mod sbd {
    #[doc(hidden)]
    pub use self::{SbdArgs as Tool, run_if_invoked_as_sbd as called_as};
    #[doc(hidden)]
    pub use systole_cluster::sbd::read_headers;
    pub use systole_cluster::sbd::{
        DEFAULTS, Disk, Error, Header, Health, Mailbox, Message, SbdArgs, as_node_toml, run,
        run_if_invoked_as_sbd,
    };
}

/// **Not for new programs.** Protobuf messages, which are compatible across releases.
pub mod wire {
    /// Run leases.
    pub mod lease {
        pub use systole_cluster::wire::lease::{
            Answer, Life, Note, Pledge, Question, Refusal, Roll, Suspicion, VoterSet, Word,
        };
    }
    /// The Raft log and other on-disk data.
    pub mod store {
        pub use systole_cluster::wire::store::{
            AddAuthority, Answer, Answered, Append, Appended, Authority, Ballot, Changed, CibError,
            Client, ClusterChange, Command, Credential, Denied, Done, EndTrial, Enrol, Entry,
            Exists, Flags, Found, Head, Hello, History, How, Identity, Join, LogId, Member,
            Membership, Message, NotLeader, Nothing, OldData, Op, Origin, Part, PeerDead, Proof,
            Raise, Refused, Remove, Reply, Role, Says, Schema, SetAddresses, SetRole, Snapshot,
            SnapshotHead, Speaks, State, StoredMembership, Token, Touched, Trial, Trusts, Try,
            Used, Uses, Version, Violation, Vote, Voted, Voters, WouldVote, Write, Writes,
        };
        /// Nested message and enum types in `Answer`.
        pub mod answer {
            pub use systole_cluster::wire::store::answer::Outcome;
        }
        /// Nested message and enum types in `Appended`.
        pub mod appended {
            pub use systole_cluster::wire::store::appended::Result;
        }
        /// Nested message and enum types in `CibError`.
        pub mod cib_error {
            pub use systole_cluster::wire::store::cib_error::Error;
        }
        /// Nested message and enum types in `ClusterChange`.
        pub mod cluster_change {
            pub use systole_cluster::wire::store::cluster_change::Change;
        }
        /// Nested message and enum types in `Command`.
        pub mod command {
            pub use systole_cluster::wire::store::command::Target;
        }
        /// Nested message and enum types in `Entry`.
        pub mod entry {
            pub use systole_cluster::wire::store::entry::Payload;
        }
        /// Nested message and enum types in `Message`.
        pub mod message {
            pub use systole_cluster::wire::store::message::Message;
        }
        /// Nested message and enum types in `Proof`.
        pub mod proof {
            pub use systole_cluster::wire::store::proof::By;
        }
        /// Nested message and enum types in `Reply`.
        pub mod reply {
            pub use systole_cluster::wire::store::reply::Reply;
        }
        /// Nested message and enum types in `Write`.
        pub mod write {
            pub use systole_cluster::wire::store::write::Body;
        }
    }
}
