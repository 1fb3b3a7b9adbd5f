//! The crates `systole-daemon`, `systole-lab` and `systole-web`.

/// **Not for new programs.** The daemon runs one cluster node.
pub mod daemon {
    #[doc(hidden)]
    pub use self::{InitArgs as Init, JoinArgs as Join, StopArgs as Stop, TokenArgs as Token};
    #[doc(hidden)]
    pub use systole_cli::man::run as man;
    #[doc(hidden)]
    pub use systole_daemon::{
        BackupArgs, ForceQuorumArgs, RestoreArgs, backup, force_quorum, restore,
    };
    pub use systole_daemon::{
        InitArgs, JoinArgs, Options, StopArgs, TokenArgs, guard_process, init, join, links, run,
        schemas, start_log, stop, token, unit,
    };
    /// The guard stops the resources of a dead or frozen daemon before another node may take them
    /// over.
    pub mod guard {
        #[doc(hidden)]
        pub use self::{
            CachedWatchdogStatus as Look, GuardClient as Feeder, GuardMessage as Word,
            SbdSlots as Slots, WatchdogSettings as Wanted, WatchdogStatus as Dog,
            socket_path as socket_of,
        };
        pub use systole_daemon::guard::{
            CachedWatchdogStatus, GuardClient, GuardMessage, Lease, SbdSlots, SharedDisk, StopCall,
            WatchdogSettings, WatchdogStatus, run, socket_path,
        };
    }
    /// Remote nodes: machines that run resources without being cluster members.
    pub mod remote {
        #[doc(hidden)]
        pub use self::{RemoteArgs as Options, RemoteJoinArgs as Join};
        pub use systole_daemon::remote::{RemoteArgs, RemoteJoinArgs, called_as, join, run};
    }
    /// Deterministic simulation of whole nodes: the daemon's state machines and its Raft, from
    /// openraft down to the store, with a faulty network, disks, agents and fence devices.
    #[cfg(any(debug_assertions, feature = "simulation"))]
    pub mod simulation {
        #[doc(hidden)]
        pub use self::{
            LeaderCpuTime as Work, SeedReport as Report, SimArgs as Sim,
            find_detecting_seed as hunt,
        };
        pub use systole_daemon::simulation::{
            Counters, GENERATED, LeaderCpuTime, SCENARIOS, Scenario, SeedReport, SimArgs,
            TAKEOVER_SCENARIOS, Takeover, find_detecting_seed, find_detecting_seed_in, lab, run,
        };
    }
}

/// **Not for new programs.** Demo and test lab: real daemons on simulated hosts, with a switch, a
/// client and a fence device, all in private namespaces on one machine.
pub mod demo {
    #[doc(hidden)]
    pub use self::{
        disk_freezer as keeper, dispatch as called_as, impairment as rough, namespaces as enclose,
    };
    pub use systole_lab::dispatch;
    /// A test cluster in the lab, set up as an operator would: `init`, `token`, `join`, a daemon on
    /// each host, and the crm shell.
    pub mod cluster {
        pub use systole_lab::cluster::{Cluster, ClusterError, Prober};
    }
    /// The disk freezer, a helper process that freezes and thaws file systems.
    pub mod disk_freezer {
        #[doc(hidden)]
        pub use self::StallTiming as Stutter;
        pub use systole_lab::disk_freezer::StallTiming;
    }
    /// Real disks for lab hosts: each host has its own file system on a loop device.
    pub mod disks {}
    /// Network impairment in user space: frames to a host pass through this process, which drops,
    /// delays, duplicates or rate-limits them.
    pub mod impairment {
        #[doc(hidden)]
        pub use self::Impairment as Rough;
        pub use systole_lab::impairment::Impairment;
    }
    /// The lab, a test harness of simulated hosts: it boots hosts, runs programs on them, unplugs
    /// cables and cuts power.
    pub mod lab {
        #[doc(hidden)]
        pub use self::{AddressHold as Held, AddressOverlap as Twice, LabConfig as Plan};
        pub use systole_lab::lab::{
            AddressHold, AddressOverlap, CLIENT, Job, Lab, LabConfig, LabError, Output,
        };
    }
    /// Enters private namespaces, so that everything the lab creates is isolated and disappears
    /// when it exits.
    pub mod namespaces {
        #[doc(hidden)]
        pub use self::{
            NamespaceError as Refused, NamespaceSide as Side, enter_namespaces as enclose,
        };
        pub use systole_lab::namespaces::{NamespaceError, NamespaceSide, enter_namespaces};
    }
    /// Measures availability from the client.
    pub mod prober {
        #[doc(hidden)]
        pub use self::{ProbeLog as Record, ProbeReply as Heard, ReplyGap as Silence};
        pub use systole_lab::prober::{ProbeLog, ProbeReply, ReplyGap};
    }
    /// The real services of the examples, nginx and PostgreSQL.
    pub mod service {
        pub use systole_lab::service::{ServiceError, after_fault, before_fault, check, prepare};
    }
}

/// **Not for new programs.** The HTTP server: web UI, REST API and metrics.
pub mod web {
    #[doc(hidden)]
    pub use self::{WebArgs as Web, remote_access as outside};
    pub use systole_web::{PORT, WebArgs, run};
    /// Access to the web UI from other machines.
    pub mod remote_access {
        #[doc(hidden)]
        pub use self::parse as words;
        /// Parsers for request headers and form fields.
        pub mod parse {
            #[doc(hidden)]
            pub use self::{encode_field as as_field, local_path as own_place};
            pub use systole_web::remote_access::parse::{
                bearer, cookie, encode_field, field, host, local_path,
            };
        }
    }
}
