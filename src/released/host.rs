//! The modules of `systole-host`.

/// **Not for new programs.** Load balancer: distributes connections to a virtual address across
/// healthy real servers.
pub mod balance {
    #[doc(hidden)]
    pub use self::{InvocationMode as Call, dataplane as plane, status as picture};
    pub use systole_host::balance::{InvocationMode, called_as, main};
    /// Runs a single health check of a real server.
    pub mod check {
        #[doc(hidden)]
        pub use self::check_prerequisites as is_possible;
        pub use systole_host::balance::check::{ask, check_prerequisites};
    }
    /// Virtual server configuration: parses the parameters `address` and `config` (keepalived
    /// syntax) into types.
    pub mod config {
        #[doc(hidden)]
        pub use self::{
            BodyPattern as Pattern, CheckKind as Probe, CheckSchedule as Times,
            CheckTarget as Target, ClientIdentity as Identity, DnsCheck as Question,
            ExpectedReply as Reply, FileCheck as Number, HttpCheck as Pages,
            RealServerConfig as Real, ScriptCheck as Script, SorryServer as Sorry,
            TlsOptions as Tls, UdpCheck as Datagram, UrlCheck as Url,
            VirtualServerConfig as Service,
        };
        pub use systole_host::balance::config::{
            BodyPattern, Check, CheckKind, CheckSchedule, CheckTarget, ClientIdentity, DnsCheck,
            ExpectedReply, FileCheck, HttpCheck, HttpVersion, Program, RealServerConfig,
            ScriptCheck, SorryServer, TlsOptions, UdpCheck, UrlCheck, User, VirtualServerConfig,
            read,
        };
    }
    /// Data plane that forwards connections to real servers in the kernel: IPVS, with nftables as
    /// the fallback.
    pub mod dataplane {
        #[doc(hidden)]
        pub use self::{
            DataPlane as Plane, DataPlaneChoice as Wanted, DataPlaneError as PlaneError,
            SYNC_UNSUPPORTED as UNSHARED, SyncRoles as Roles,
        };
        pub use systole_host::balance::dataplane::{
            DataPlane, DataPlaneChoice, DataPlaneError, SYNC_UNSUPPORTED, SyncDaemon, SyncRoles,
        };
    }
    /// Parses keepalived's global settings.
    pub mod global {
        pub use systole_host::balance::global::{identity, sync, timeouts};
    }
    /// State machine for all virtual servers of a node: schedules health checks and turns their
    /// results into kernel tables.
    pub mod machine {
        #[doc(hidden)]
        pub use self::{
            CheckResult as Answer, CheckScope as Part, LocalAddress as Address,
            PersistedState as Known,
        };
        pub use systole_host::balance::machine::{
            CheckId, CheckResult, CheckScope, Effect, Event, LocalAddress, Machine, PersistedState,
        };
    }
    /// Detailed virtual server status, published as JSON in the node attribute `#lb-NAME` alongside
    /// `lb-NAME`.
    pub mod status {
        #[doc(hidden)]
        pub use self::{ServerProblem as Trouble, VirtualServerState as Picture};
        pub use systole_host::balance::status::{Server, ServerProblem, VirtualServerState};
    }
    /// Desired kernel state of a virtual server, independent of the data plane: its real servers
    /// and scheduling.
    pub mod table {
        #[doc(hidden)]
        pub use self::{ForwardingMethod as Method, Frontend as Front, SchedulerFlags as Flags};
        pub use systole_host::balance::table::{
            Checksum, ForwardingMethod, Frontend, Persistence, Protocol, Scheduler, SchedulerFlags,
            Server, Table, Timeouts, Tunnel,
        };
    }
}

/// **Not for new programs.** Parses keepalived.conf syntax into lines and blocks.
pub mod blocks {
    #[doc(hidden)]
    pub use self::{
        BlockSyntaxError as Broken, IncludedFile as Text, SourceLocation as Place,
        expand_braces as braces,
    };
    pub use systole_host::blocks::{
        BlockSyntaxError, Include, IncludedFile, Item, SourceLocation, Tree, expand_braces, read,
        read_parameter,
    };
}

/// **Not for new programs.** The only source of time.
pub mod clock {
    #[doc(hidden)]
    pub use self::set_wall_offset_s as jump_ahead_s;
    #[doc(hidden)]
    #[cfg(any(debug_assertions, feature = "simulation"))]
    pub use systole_host::clock::simulated;
    #[cfg(any(debug_assertions, feature = "simulation"))]
    pub use systole_host::clock::thread_us;
    pub use systole_host::clock::{
        LAB_CLOCK, Mono, boot_us, input_at, set_wall_offset_s, utc_offset_s, wall_ms, wall_s,
    };
}

/// **Not for new programs.** Internal metrics, collected for the exporter.
pub mod counts {
    #[doc(hidden)]
    pub use self::{
        HistogramData as Spread, LabeledMetric as By, MetricFamily as Family, MetricKind as Kind,
    };
    pub use systole_host::counts::{
        ACTION_FAILURES, ACTIONS, ADDRESS_MOVES, COMMIT, Counter, DECISION, DISK_SYNC, FENCING,
        FENCING_TIME, Histogram, HistogramData, LEADER_CHANGES, LEASE_LOSSES, LEASE_MARGIN,
        LabeledMetric, MetricFamily, MetricKind, NODE_LOSSES, QUEUE_FULL, SUSPICIONS, Sample,
        TRANSITION_TIME, TRANSITIONS, TRIALS, Value, WITHDRAWN, read,
    };
}

/// **Not for new programs.** Shared file helpers: atomic replacement and checksummed records.
pub mod files {
    #[doc(hidden)]
    pub use self::{CHECKSUM_LEN as SEAL, add_checksum as seal, verify_checksum as unseal};
    pub use systole_host::files::{CHECKSUM_LEN, add_checksum, replace, verify_checksum};
}

/// **Not for new programs.** Interfaces, addresses and frames: kernel networking for the address
/// and load balancer agents.
pub mod net {
    #[doc(hidden)]
    pub use self::{
        AddressInfo as SeenAddress, LinkInfo as SeenLink, NetworkChange as Step,
        NetworkSnapshot as Seen, RouteInfo as SeenRoute,
    };
    pub use systole_host::net::{
        AddressInfo, LinkInfo, NetworkChange, NetworkSnapshot, NewAddress, RouteInfo,
    };
    /// Gratuitous ARP.
    pub mod garp {
        #[doc(hidden)]
        pub use self::{PacketSocket as Wire, PacketSocketError as WireError};
        pub use systole_host::net::garp::{Mac, PacketSocket, PacketSocketError, mac_text};
    }
    #[doc(hidden)]
    pub mod gate {
        pub use systole_host::net::gate::{GateControl, GateTables, GateTimer, MAX_OPEN_MS};
    }
    /// Leased addresses.
    pub mod lease {
        #[doc(hidden)]
        pub use self::{LIFETIME_S as LIFE_S, MAX_EXPIRY_MS as GONE_MS};
        pub use systole_host::net::lease::{LIFETIME_S, MAX_EXPIRY_MS, RENEW_MS};
    }
    /// Reads and changes links and addresses over one netlink socket, without helper programs.
    pub mod link {
        #[doc(hidden)]
        pub use self::RouteNetlink as Kernel;
        pub use systole_host::net::link::{LinkError, RouteNetlink, lock, promotes_secondaries};
    }
    /// Wrapper for `nft`, which applies a text of rules in one transaction.
    pub mod nft {
        pub use systole_host::net::nft::{Nft, NftError};
    }
}

/// **Not for new programs.** The only place that spawns processes.
pub mod process {
    #[doc(hidden)]
    pub use self::{
        CapturedOutput as Captured, EnvMarker as Marked, KillScope as Kill, ProcessExit as How,
        ProcessOutput as Ended, ProcessSpec as Spec, describe_bind_error as cannot_listen,
        fifo as pipe, nss as names, set_realtime_priority as favour_this_thread,
    };
    pub use systole_host::process::{
        CapturedOutput, ControlGroup, EnvMarker, KillScope, ProcessExit, ProcessOutput,
        ProcessSpec, Usage, describe_bind_error, detach, detach_silent, kill_leftovers,
        kill_marked, run, set_realtime_priority, signal_text,
    };
    #[doc(hidden)]
    pub use systole_host::process::{kill_marked_now, launch_if_called};
    /// Non-blocking writes to a FIFO.
    pub mod fifo {
        pub use systole_host::process::fifo::write_line;
    }
    /// User, group and host name lookups.
    pub mod nss {
        pub use systole_host::process::nss::{User, addresses, group, ids};
    }
    /// CIB secrets: the parameter value `lrm://` refers to a root-only file with a digest file next
    /// to it (rules/cluster §14.4).
    pub mod secrets {
        #[doc(hidden)]
        pub use self::{SecretError as NoSecret, remove_references as leave_out};
        pub use systole_host::process::secrets::{
            REFERENCE, Secret, SecretError, remove, remove_references, resolve, since_ms,
        };
    }
}

/// **Not for new programs.** The VIP agent `ocf:systole:IPaddr2`, which adds, monitors and
/// announces a virtual address.
pub mod vip {
    pub use agent::main;
    pub use systole_host::vip::called_as;
    /// OCF entry point: maps an action and its parameters to an exit status and reason.
    pub mod agent {
        pub use systole_host::vip::agent::main;
    }
}

/// **Not for new programs.** The agent `ocf:systole:vrrp`, which takes part in a VRRP election
/// alongside keepalived or routers.
pub mod vrrp {
    #[doc(hidden)]
    pub use self::{status as story, validate as hear};
    pub use systole_host::vrrp::called_as;
    #[doc(hidden)]
    pub use systole_host::vrrp::check_parameters;
    /// VRRP election state machine of one speaker.
    pub mod machine {
        #[doc(hidden)]
        pub use self::{PeerMaster as Other, SyncGroupState as Others};
        pub use systole_host::vrrp::machine::{
            Effect, Event, Machine, PeerMaster, Settings, State, SyncGroupState,
        };
    }
    /// Encoding and decoding of VRRP adverts.
    pub mod packet {
        #[doc(hidden)]
        pub use self::{
            AuthHeader as Seal, Ipv4HeaderFields as Envelope, MalformedAdvert as Unreadable,
        };
        pub use systole_host::vrrp::packet::{
            AH, Advert, Auth, AuthHeader, Checksum, Datagram, GROUP_V4, GROUP_V6, Ipv4HeaderFields,
            MalformedAdvert, TRAFFIC_CLASS, VRRP, Version,
        };
    }
    /// Detailed speaker status, published as JSON in the node attribute `#vrrp-NAME` alongside
    /// `vrrp-NAME`.
    pub mod status {
        #[doc(hidden)]
        pub use self::{RejectionDetails as Refused, SpeakerState as Story};
        pub use systole_host::vrrp::status::{RejectionDetails, SpeakerState};
    }
    /// Validates incoming adverts.
    pub mod validate {
        #[doc(hidden)]
        pub use self::{
            AcceptedAdvert as Heard, AdvertValidator as Ear, ExpectedAdvert as Expected,
            RejectReason as Why, RejectedAdvert as Dropped,
        };
        pub use systole_host::vrrp::validate::{
            AcceptedAdvert, AdvertValidator, ExpectedAdvert, RejectReason, RejectedAdvert,
        };
    }
}
