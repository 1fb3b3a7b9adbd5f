//! Former names of items that earlier releases exported. Each module here re-exports the current
//! module of the same path, and adds the former names as aliases. New code uses the current names.

#![allow(
    missing_docs,
    reason = "the documentation shows the modules in `current` instead"
)]

pub mod alerts {
    pub use self::{
        AlertCall as Call, AlertDispatcher as Machine, AlertEvent as Happened,
        AlertFilter as Select, AlertKind as What, AlertRecipient as Receiver, driver as shell,
    };
    pub use systole_cluster::alerts::*;
}

pub mod attributes {
    pub use self::{
        AckMode as Wait, AttributeCell as Cell, AttributeChange as Changed,
        AttributeManager as Machine, AttributeRejection as Refusal, AttributeResponse as Answer,
        AttributeSelector as Which, AttributeSettings as Kind, CurrentTime as Now,
        LogicalTimestamp as Stamp, driver as shell,
    };
    pub use systole_cluster::attributes::*;
}

pub mod balance {
    pub use self::{InvocationMode as Call, dataplane as plane, status as picture};
    pub use systole_host::balance::*;
    pub mod check {
        pub use self::check_prerequisites as is_possible;
        pub use systole_host::balance::check::*;
    }
    pub mod config {
        pub use self::{
            BodyPattern as Pattern, CheckKind as Probe, CheckSchedule as Times,
            CheckTarget as Target, ClientIdentity as Identity, DnsCheck as Question,
            ExpectedReply as Reply, FileCheck as Number, HttpCheck as Pages,
            RealServerConfig as Real, ScriptCheck as Script, SorryServer as Sorry,
            TlsOptions as Tls, UdpCheck as Datagram, UrlCheck as Url,
            VirtualServerConfig as Service,
        };
        pub use systole_host::balance::config::*;
    }
    pub mod dataplane {
        pub use self::{
            DataPlane as Plane, DataPlaneChoice as Wanted, DataPlaneError as PlaneError,
            SYNC_UNSUPPORTED as UNSHARED, SyncRoles as Roles,
        };
        pub use systole_host::balance::dataplane::*;
    }
    pub mod machine {
        pub use self::{
            CheckResult as Answer, CheckScope as Part, LocalAddress as Address,
            PersistedState as Known,
        };
        pub use systole_host::balance::machine::*;
    }
    pub mod status {
        pub use self::{ServerProblem as Trouble, VirtualServerState as Picture};
        pub use systole_host::balance::status::*;
    }
    pub mod table {
        pub use self::{ForwardingMethod as Method, Frontend as Front, SchedulerFlags as Flags};
        pub use systole_host::balance::table::*;
    }
}

pub mod blocks {
    pub use self::{
        BlockSyntaxError as Broken, IncludedFile as Text, SourceLocation as Place,
        expand_braces as braces,
    };
    pub use systole_host::blocks::*;
}

pub mod cib {
    pub use self::apply_with_strictness as apply_by;
    pub use systole_core::cib::*;
    pub mod acl {
        pub use self::AccessLevel as Right;
        pub use systole_core::cib::acl::*;
    }
    pub mod config {
        pub use systole_core::cib::config::*;
        pub mod chains {
            pub use self::OverlongChain as TooLong;
            pub use systole_core::cib::config::chains::*;
        }
        pub mod constraint {
            pub use self::{RESOURCE_ATTRIBUTES as ENDS, referenced_resources as named};
            pub use systole_core::cib::config::constraint::*;
        }
        pub mod members {
            pub use self::{
                ExclusionReason as LeftOut, exclusion_reason as left_out,
                merge_imported_nodes as kept,
            };
            pub use systole_core::cib::config::members::*;
        }
    }
    pub mod schema {
        pub use self::{
            SchemaStrictness as Measure, next_valid_schema as next_fitting,
            unparsable_values as unreadable,
        };
        pub use systole_core::cib::schema::*;
    }
    pub mod status {
        pub mod attribute {
            pub use self::{
                FailCountIncrement as Increment, delete_all as forget_all,
                resources_with_failures as counted,
            };
            pub use systole_core::cib::status::attribute::*;
        }
        pub mod cleanup {
            pub use self::resources_to_clean as to_forget;
            pub use systole_core::cib::status::cleanup::*;
        }
        pub mod history {
            pub use self::WrittenEntry as Written;
            pub use systole_core::cib::status::history::*;
        }
        pub mod node_state {
            pub use self::{
                MembershipUpdate as Membership, NodeIdentity as Place,
                delete_history as forget_history,
            };
            pub use systole_core::cib::status::node_state::*;
        }
        pub mod record {
            pub use self::{
                FailCountOffsets as Counting, delete_resource_history as forgotten,
                merge_history as known, require_incarnation as in_life,
            };
            pub use systole_core::cib::status::record::*;
        }
    }
    pub mod upgrade {
        pub use self::{
            convert_obsolete_syntax as todays_words, option_replacement as option_today,
            prepare_for_validation as to_check, to_current_syntax as understood,
            upgrade_from_inferred_schema as recalled,
        };
        pub use systole_core::cib::upgrade::*;
    }
}

pub mod cli {
    pub use self::{bootstrap as found, dispatch as table, scheduler_inputs as saved};
    pub use crate::current::cli::*;
    pub use crate::language;
    pub mod access {
        pub use self::FileAccess as File;
        pub use systole_admin::access::*;
    }
    pub mod args {
        pub use self::{
            ApplyArgs as Apply, CibCommand as Cib, ClusterCommand as Cluster,
            CommitArgs as Committing, ConfigureCommand as Configure,
            ConfirmFencingArgs as Vouching, CrmArgs as Crm, DefinitionArgs as Words,
            DoctorArgs as Doctor, DrillArgs as Drill, ExplainArgs as Explain,
            ForwardedArgs as Passed, HistoryArgs as History, HistoryCommand as Past,
            ImportArgs as Import, LazySubcommand as Later, MaintenanceCommand as Maintenance,
            NodeCommand as Node, RaCommand as Ra, ResourceCommand as Resource,
            SecretArgs as Secret, ShellLevel as Level, ShellLine as Line, SiteCommand as Site,
            StatusArgs as Status, StatusKeyword as StatusWord, TraceArgs as Trace,
            UndoArgs as Undo, WatchArgs as Watch,
        };
        pub use systole_cli::args::*;
    }
    pub mod cmd {
        pub use self::history_inspect as past;
        pub use systole_cli::cmd::*;
        pub mod configure {
            pub use systole_cli::cmd::configure::*;
        }
        pub mod history_inspect {
            pub use self::HistoryFilter as View;
            pub use systole_cli::shell::HistoryFilter;
        }
    }
    pub mod entry {
        pub use self::report_usage_error as wrong_usage;
        pub use systole_cli::entry::*;
    }
    pub mod links {
        pub use self::{LinkReport as Made, create as make};
        pub use systole_admin::links::*;
    }
    pub mod out {
        pub use self::OutputWriter as Out;
        pub use systole_admin::out::*;
    }
    pub mod scheduler_inputs {
        pub use self::{
            InputName as Name, SavedInput as Saved, list_with_times as dated,
            parse_compressed as unpacked, resolve_name as meant,
        };
        pub use systole_admin::scheduler_inputs::*;
    }
    pub mod schemas {
        pub use self::{DEFAULT_DIR as USUAL, SchemaWriteError as NotWritten};
        pub use systole_admin::schemas::*;
    }
    pub mod shell {
        pub use self::{ConfigSession as Session, HistoryFilter as View};
        pub use systole_cli::shell::*;
    }
    pub mod show {
        pub use self::{
            DisplayOptions as Wanted, FencingHistoryView as Fencing, PageEntry as Entry,
            StyledNode as NodeWords, TextPage as Page, styled_nodes as node_words,
        };
        pub use systole_admin::ops::config_history::MoveRecord as Wish;
        pub use systole_admin::reports::status::move_values;
        pub use systole_admin::show::*;
        pub mod changes {
            pub use self::format_summary as told;
            pub use systole_admin::show::changes::*;
        }
        pub mod monitor {
            pub use self::{
                HtmlHead as Head, MonitorFormat as Form, MonitorOptions as Look,
                RenderedStatus as Page, SectionChange as Change,
            };
            pub use systole_admin::show::monitor::*;
        }
        pub mod quorum {
            pub use self::{MemberListStyle as Style, MemberSortKey as Order};
            pub use systole_admin::show::quorum::*;
        }
        pub mod service_states {
            pub use self::{LoadBalancerStates as States, PerNodeStatus as Said};
            pub use systole_admin::show::service_states::*;
        }
    }
    pub mod tools {
        pub use self::{attrd_updater as updater, crmadmin as admin};
        pub use systole_cli::dispatch::{called_as, names};
        pub use systole_cli::tools::*;
    }
    pub mod watch {
        pub use self::{
            ComparisonCase as Case, SchedulerResult as Answer,
            with_legacy_option_names as in_older_words, without_version_specific_rows as rows,
        };
        pub use systole_cli::watch::*;
    }
}

pub mod clock {
    pub use self::set_wall_offset_s as jump_ahead_s;
    pub use systole_host::clock::*;
}

pub mod coordinator {
    pub use self::{
        ActionCommand as Order, CommandAuthority as Authority, CoordinatorMachine as Machine,
        CoordinatorStatus as Picture, FencingFailureReason as Lost, NodeLevelAction as Deed,
        PeerLiveness as Peer, TimeWithoutLease as Lapse, isolated_cib as alone,
        watched_sbd_disks as obeyed, with_all_resources_stopped as stopping,
        with_node_lost as without,
    };
    pub use systole_cluster::coordinator::*;
    pub mod ownership {
        pub use self::{ExpiryCommitment as Undertaking, LeaseExpiryAction as OnLoss};
        pub use systole_cluster::coordinator::ownership::*;
    }
}

pub mod counts {
    pub use self::{
        HistogramData as Spread, LabeledMetric as By, MetricFamily as Family, MetricKind as Kind,
    };
    pub use systole_host::counts::*;
}

pub mod daemon {
    pub use self::{InitArgs as Init, JoinArgs as Join, StopArgs as Stop, TokenArgs as Token};
    pub use systole_cli::man::run as man;
    pub use systole_daemon::*;
    pub mod guard {
        pub use self::{
            CachedWatchdogStatus as Look, GuardClient as Feeder, GuardMessage as Word,
            SbdSlots as Slots, WatchdogSettings as Wanted, WatchdogStatus as Dog,
            socket_path as socket_of,
        };
        pub use systole_daemon::guard::*;
    }
    pub mod remote {
        pub use self::{RemoteArgs as Options, RemoteJoinArgs as Join};
        pub use systole_daemon::remote::*;
    }
    #[cfg(any(debug_assertions, feature = "simulation"))]
    pub mod simulation {
        pub use self::{
            LeaderCpuTime as Work, SeedReport as Report, SimArgs as Sim,
            find_detecting_seed as hunt,
        };
        pub use systole_daemon::simulation::*;
    }
}

pub mod demo {
    pub use self::{
        disk_freezer as keeper, dispatch as called_as, impairment as rough, namespaces as enclose,
    };
    pub use systole_lab::*;
    pub mod disk_freezer {
        pub use self::StallTiming as Stutter;
        pub use systole_lab::disk_freezer::*;
    }
    pub mod impairment {
        pub use self::Impairment as Rough;
        pub use systole_lab::impairment::*;
    }
    pub mod lab {
        pub use self::{AddressHold as Held, AddressOverlap as Twice, LabConfig as Plan};
        pub use systole_lab::lab::*;
    }
    pub mod namespaces {
        pub use self::{
            NamespaceError as Refused, NamespaceSide as Side, enter_namespaces as enclose,
        };
        pub use systole_lab::namespaces::*;
    }
    pub mod prober {
        pub use self::{ProbeLog as Record, ProbeReply as Heard, ReplyGap as Silence};
        pub use systole_lab::prober::*;
    }
}

pub mod executor {
    pub use self::{
        AgentOutputStore as Said, CommandRejection as Refusal, FAILURE_OUTPUT_QUERY as SAID,
        FailureOutput as Words, OperationCommand as Order, PendingWriteMode as Pending,
        RunOutput as Heard, driver as shell,
    };
    pub use systole_cluster::executor::*;
    pub mod agent {
        pub use self::AgentEnvironment as Place;
        pub use systole_cluster::executor::agent::*;
        pub mod find {
            pub use self::AgentLookupError as NotFound;
            pub use systole_cluster::executor::agent::find::*;
        }
        pub mod ocf {
            pub use self::NODE_MARKER_VARIABLE as NODE_MARK;
            pub use systole_cluster::executor::agent::ocf::*;
        }
    }
    pub mod driver {
        pub use self::{
            ExecutorOutput as Out, ExecutorStatus as Picture, GuardNotifier as Guard,
            PreStartHook as Ready, kill_leftover_processes as kill_what_is_left,
            run_agent_with_output as run_and_hear,
        };
        pub use systole_cluster::executor::driver::*;
    }
}

pub mod fencer {
    pub use self::{
        DeviceQuery as Query, DeviceRunRequest as PeerRun, FenceAgentFeatures as Features,
        FencerIncarnation as Life, FencerResponse as Answer, FencerToolRequest as Question,
        MANUAL_CONFIRMATION_DELEGATE as A_HUMAN, OperationUpdate as Notice, PeerRequestId as AskId,
        PriorityDelay as Delay, driver as shell,
    };
    pub use systole_cluster::fencer::*;
    pub mod agent {
        pub use self::{FenceAgentEnv as Place, run_device_action as ask};
        pub use systole_cluster::fencer::agent::*;
    }
    pub mod driver {
        pub use self::FencerOutput as Out;
        pub use systole_cluster::fencer::driver::*;
    }
}

pub mod files {
    pub use self::{CHECKSUM_LEN as SEAL, add_checksum as seal, verify_checksum as unseal};
    pub use systole_host::files::*;
}

pub mod graph {
    pub use self::DotGraph as Drawing;
    pub use systole_core::graph::*;
}

pub mod language {
    pub use self::{
        ObjectSection as Place, RedirectedConstraint as Followed, SecretMasker as Secrets,
        StatementToken as Word, closest_match as meant,
    };
    pub use systole_core::language::*;
    pub mod secret {
        pub use self::{
            SECRET_NAME_PATTERN as WORDS, SecretMasker as Secrets, UNKNOWN_VALUE_HINT as CURE,
        };
        pub use systole_core::language::secret::*;
    }
}

pub mod net {
    pub use self::{
        AddressInfo as SeenAddress, LinkInfo as SeenLink, NetworkChange as Step,
        NetworkSnapshot as Seen, RouteInfo as SeenRoute,
    };
    pub use systole_host::net::*;
    pub mod garp {
        pub use self::{PacketSocket as Wire, PacketSocketError as WireError};
        pub use systole_host::net::garp::*;
    }
    pub mod lease {
        pub use self::{LIFETIME_S as LIFE_S, MAX_EXPIRY_MS as GONE_MS};
        pub use systole_host::net::lease::*;
    }
    pub mod link {
        pub use self::RouteNetlink as Kernel;
        pub use systole_host::net::link::*;
    }
}

pub mod policy {
    pub use self::{
        AllowedNode as Entry, SchedulerCache as Kept, SetEvaluator as SetsAt, TaskTable as Tasks,
        causes as report, evaluate_date as judge_date, schedule_cached as schedule_again,
    };
    pub use systole_core::policy::*;
    pub mod actions {
        pub use self::causes as why;
        pub use systole_core::policy::actions::*;
        pub mod causes {
            pub use self::CauseRecord as Note;
            pub use systole_core::policy::actions::causes::*;
        }
        pub mod plan {
            pub use self::{
                ActionFlags as Flags, ActionInput as Input, ActionKey as Key,
                ActionOrdering as Order, EdgeKinds as Kinds, ExpectedResult as Expected,
                FlagChange as Because, OpRequirement as Needs, OrderingOrigin as Origin,
                OrderingSide as Side,
            };
            pub use systole_core::policy::actions::plan::*;
        }
    }
    pub mod assign {
        pub use self::state as now;
        pub use systole_core::policy::assign::*;
        pub mod state {
            pub use self::{
                WorkingNode as NodeNow, WorkingResource as RscNow, WorkingState as Now,
            };
            pub use systole_core::policy::assign::state::*;
        }
    }
    pub mod causes {
        pub use self::{
            ActionDescriptor as Whom, CauseEffect as Effect, NO_ELIGIBLE_NODE as NO_PLACE,
        };
        pub use systole_core::policy::causes::*;
    }
    pub mod constraints {
        pub use self::EdgeKinds as Kinds;
        pub use systole_core::policy::constraints::*;
        pub mod ordering {
            pub use self::EdgeKinds as Kinds;
            pub use systole_core::policy::constraints::ordering::*;
        }
    }
    pub mod facts {
        pub use self::{
            ActionRequest as Wish, BundleSettings as Bundle, ClusterOptions as Options,
            DigestComparison as Verdict, GroupSettings as Group, InstanceCounts as Counts,
            OpRequirement as Needs, ParsedEntry as Recorded, PendingAction as Pending,
            ResourceFlags as Flags, ResourceKind as Kind, SchedulerCache as Kept,
            action_request as wish, read_cached as read_again,
        };
        pub use systole_core::policy::facts::*;
        pub type Clone = CloneSettings;
        pub mod action_request {
            pub use self::ActionRequest as Wish;
            pub use systole_core::policy::facts::action_request::*;
        }
        pub mod digest {
            pub use self::{DigestComparison as Verdict, is_digest_parameter as counts};
            pub use systole_core::policy::facts::digest::*;
        }
        pub mod history {
            pub use self::ParsedEntry as Recorded;
            pub use systole_core::policy::facts::history::*;
        }
        pub mod operation {
            pub use self::OpRequirement as Needs;
            pub use systole_core::policy::facts::operation::*;
        }
        pub mod options {
            pub use self::ClusterOptions as Options;
            pub use systole_core::policy::facts::options::*;
        }
        pub mod resource {
            pub use self::{
                BundleSettings as Bundle, GroupSettings as Group, PendingAction as Pending,
                ResourceFlags as Flags, ResourceKind as Kind,
            };
            pub use systole_core::policy::facts::resource::*;
            pub type Clone = CloneSettings;
        }
    }
    pub mod nodetable {
        pub use self::AllowedNode as Entry;
        pub use systole_core::policy::nodetable::*;
    }
}

pub mod presence {
    pub use self::{
        AdvertisedPolicy as Word, LeaderGrant as Grant, LeaseRefusal as Refusal,
        LeaseSnapshot as View, QUORUM_LEASE_LEVEL as PROMISES, QuorumHeartbeat as Question,
        RenewalRequest as Renewal, VoterConfigId as Roll, VoterRecord as Note,
        VoterRecordStore as Notebook, VoterResponse as Answer,
    };
    pub use systole_cluster::presence::*;
}

pub mod process {
    pub use self::{
        CapturedOutput as Captured, EnvMarker as Marked, KillScope as Kill, ProcessExit as How,
        ProcessOutput as Ended, ProcessSpec as Spec, describe_bind_error as cannot_listen,
        fifo as pipe, nss as names, set_realtime_priority as favour_this_thread,
    };
    pub use systole_host::process::*;
    pub mod secrets {
        pub use self::{SecretError as NoSecret, remove_references as leave_out};
        pub use systole_host::process::secrets::*;
    }
}

pub mod raft {
    pub use self::{
        AffectedObject as Touched, ChangeStream as Changes, LevelUpgradeStatus as LevelPicture,
        ObjectChangeKind as How, ObservedMember as Seen, PeerLoss as Loss, TwoNodeRequest as Want,
        UnconfirmedChange as Trial, WriteBody as Body, WriteResponse as Answer,
        next_voter_replacement as spare, two_node::TwoNodeStatus as TwoNodePicture,
        validate_node_addresses as usable,
    };
    pub use systole_cluster::raft::*;
    pub mod two_node {
        pub use self::TwoNodeStatus as Picture;
        pub use systole_cluster::raft::two_node::*;
    }
}

pub mod rpc {
    pub use self::{
        AccessGrant as Grant, AccessTokenClaims as Ticket, AdminResponse as AdminAnswer,
        ApiTokenInfo as Entry, AuthenticatedClient as Guest, AuthorizationError as Denied,
        BearerSecret as Hidden, BootstrapParams as Founding, CERTIFICATE_DAYS_OPTION as LIFETIME,
        CallDecodeError as Unread, CertificateFields as Facts, CertificateSpec as Issue,
        CertificateSummary as CertificateNote, ClusterCa as Authority,
        ClusterMetricsExporters as Tellers, CommandStamp as Stamp, CommonAdminHandler as Common,
        EnrollmentParams as Introduction, HEALTH_REPORT_CALL as CHECKUP,
        HealthReportRequest as CheckupRequest, ImpersonatedRequest as Behalf,
        JoinHandler as Doorkeeper, JoinParams as Joining, JoinToken as Token, KeyAndCsr as NewKey,
        LinkedCluster as ClusterAt, ListenerHandle as Listening, LoginCodeStore as Notes,
        MetricsResponse as Measured, NodeHealthReport as NodeReport,
        NodeInputsRequest as InputsAsk, NodeInputsResponse as InputsTold,
        NodeReportPartRequest as PartAsk, PeerCertificateRequest as CertificateQuestion,
        PeerResponse as PeerAnswer, REPORT_PART_CALL as PART, RedeemLoginCode as NoteAsk,
        RedeemResult as Taken, RemoteCertificateInfo as Shown, RemoteChannel as Line,
        ReportPartRequest as PartRequest, ReportPartResponse as PartAnswer,
        ReportPartSpec as PartWanted, ResolvedToken as Whole, SavedSchedulerInput as KeptInput,
        SecretRequest as SecretAsk, SecretResponse as SecretTold, SecretVersionInfo as KnownSecret,
        TokenLedger as Register, TokenRegistry as Book, TokenSigner as Sealer,
        UnconfirmedChangeInfo as TrialNote, UserCredential as Pass, WEB_AUTH_CALL as GUESTS,
        WebAuthRequest as GuestAsk, WebAuthResponse as GuestTold, WebCa as SiteAuthority,
        WebCertificate as Site, certificate_expiry as good_until, ensure_authkey as keep_authkey,
        ensure_not_member as refuse_member, load_custom_certificate as own_site,
        matches_host as is_named, parse_certificate as certificate_of,
        renew_if_expired as renew_if_ended, wait_for_enrollment as await_name,
    };
    pub use systole_cluster::rpc::*;
}

pub mod sbd {
    pub use self::{SbdArgs as Tool, run_if_invoked_as_sbd as called_as};
    pub use systole_cluster::sbd::*;
}

pub mod simulate {
    pub use self::{
        ExecutionResult as Executed, HistoryRecord as History, InvalidOpSpec as BadSpec,
        KnownResources as Known, TransitionEnd as Ending, WorkingCib as Draft,
    };
    pub use systole_core::simulate::*;
}

pub mod terms {
    pub use self::LeaseExpiryPolicy as Pledge;
    pub use systole_core::terms::*;
    pub mod encoding {
        pub use self::{DecodeError as Illegible, DecodedFile as Written};
        pub use systole_core::terms::encoding::*;
    }
    pub mod span {
        pub use self::InvalidTimeSpan as InvalidSpan;
        pub use systole_core::terms::span::*;
    }
    pub mod text {
        pub use self::ScannedInteger as Scanned;
        pub use systole_core::terms::text::*;
    }
}

pub mod vip {
    pub use agent::main;
    pub use systole_host::vip::*;
    pub mod agent {
        pub use systole_host::vip::agent::*;
    }
}

pub mod vrrp {
    pub use self::{status as story, validate as hear};
    pub use systole_host::vrrp::*;
    pub mod machine {
        pub use self::{PeerMaster as Other, SyncGroupState as Others};
        pub use systole_host::vrrp::machine::*;
    }
    pub mod packet {
        pub use self::{
            AuthHeader as Seal, Ipv4HeaderFields as Envelope, MalformedAdvert as Unreadable,
        };
        pub use systole_host::vrrp::packet::*;
    }
    pub mod status {
        pub use self::{RejectionDetails as Refused, SpeakerState as Story};
        pub use systole_host::vrrp::status::*;
    }
    pub mod validate {
        pub use self::{
            AcceptedAdvert as Heard, AdvertValidator as Ear, ExpectedAdvert as Expected,
            RejectReason as Why, RejectedAdvert as Dropped,
        };
        pub use systole_host::vrrp::validate::*;
    }
}

pub mod web {
    pub use self::{WebArgs as Web, remote_access as outside};
    pub use systole_web::*;
    pub mod remote_access {
        pub use self::parse as words;
        pub mod parse {
            pub use self::{encode_field as as_field, local_path as own_place};
            pub use systole_web::remote_access::parse::*;
        }
    }
}
