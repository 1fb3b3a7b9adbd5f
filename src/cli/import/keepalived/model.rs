//! Model of one host's keepalived configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::blocks::Item;
use crate::import::note::SourceLocation;

/// The priority of the VRRP address owner. Weights do not change this priority.
pub(super) const OWNER_PRIORITY: i32 = 255;

/// keepalived 2.4's authentication. Among the speaker's parameters, it marks an instance that must not run.
pub(super) const HMAC: &str = "auth_hmac";

/// Agent parameters by name.
pub(super) type NamedParams = BTreeMap<&'static str, String>;

/// The configuration of one host.
#[derive(Debug, Default)]
pub(super) struct HostConfig {
    pub(super) name: String,
    /// Whether VRRP is used because another host still runs keepalived, or in pair mode.
    pub(super) is_mixed: bool,
    /// Whether the pair process runs the file.
    pub(super) is_pair: bool,
    /// The static addresses, routes and rules.
    pub(super) statics: Vec<RouteOrRule>,
    /// A script that stops keepalived to give up the addresses.
    pub(super) stopped_by: Option<SourceLocation>,
    /// Whether this is the host running the import.
    pub(super) is_local: bool,
    pub(super) globals: Globals,
    pub(super) instances: Vec<Instance>,
    pub(super) groups: Vec<SyncGroup>,
    pub(super) scripts: Vec<Script>,
    pub(super) servers: Vec<VirtualServerBlock>,
}

impl HostConfig {
    /// Whether a process stands in for keepalived's. In mixed mode, a node may still run keepalived itself.
    pub(super) fn has_process(&self) -> bool {
        self.is_pair || !self.is_mixed
    }

    /// Finds the definition of a check. A tracked file is matched by name, regardless of the weight
    /// it is tracked with.
    pub(super) fn script(&self, check: &TrackedCheck) -> Option<&Script> {
        self.scripts
            .iter()
            .find(|script| script.check.is_same_check(check))
    }
}

/// `global_defs`.
#[derive(Debug, Default)]
pub(super) struct Globals {
    pub(super) router_id: Option<String>,
    /// Where the dumps go, by their extension.
    pub(super) dump_files: BTreeMap<String, String>,
    /// The top-level keyword `instance`.
    pub(super) process_name: Option<String>,
    /// The `startup` and `shutdown` scripts, and their timeouts.
    pub(super) hooks: BTreeMap<&'static str, NotifyScript>,
    pub(super) hook_timeouts: NamedParams,
    pub(super) mails: Vec<(SourceLocation, String)>,
    /// Mail agent parameters: sender, server and HELO name.
    pub(super) mail: BTreeMap<&'static str, (SourceLocation, String)>,
    /// The global `smtp_alert` default. The next two fields are the defaults for instances only and
    /// for virtual servers only.
    pub(super) smtp_alert: Option<bool>,
    pub(super) smtp_alert_vrrp: Option<bool>,
    pub(super) smtp_alert_checker: Option<bool>,
    /// The default interface for instances.
    pub(super) nic: Option<String>,
    /// The network namespace of the addresses.
    pub(super) namespace: Option<String>,
    pub(super) garp: GarpOptions,
    /// Default parameters for VRRP speakers; instances can override them.
    pub(super) vrrp_params: NamedParams,
    /// The default user for scripts.
    pub(super) user: Option<String>,
    /// The FIFO that receives all state changes.
    pub(super) fifo: Option<(SourceLocation, String)>,
    /// The script that reads `fifo`.
    pub(super) fifo_reader: Option<NotifyScript>,
    /// Parameters common to all virtual servers.
    pub(super) lvs_params: NamedParams,
    /// The instance whose state determines whether IPVS connections are synced to peers.
    pub(super) sync_instance: Option<String>,
    /// The FIFO that receives only virtual server changes.
    pub(super) server_fifo: Option<String>,
    /// The script that reads `server_fifo`.
    pub(super) server_fifo_reader: Option<NotifyScript>,
}

/// Gratuitous ARP settings; unset values use the agent's defaults.
#[derive(Debug, Default, Clone)]
pub(super) struct GarpOptions {
    pub(super) repeat_delay_s: Option<u32>,
    pub(super) count: Option<u32>,
    pub(super) refresh_s: Option<u32>,
}

/// `vrrp_instance`.
#[derive(Debug)]
pub(super) struct Instance {
    pub(super) at: SourceLocation,
    pub(super) name: String,
    pub(super) router_id: Option<u32>,
    pub(super) nic: Option<String>,
    pub(super) addresses: Vec<Address>,
    pub(super) routes: Vec<RouteOrRule>,
    pub(super) priority: (SourceLocation, i32),
    /// Location of the `state` line, and whether it is MASTER.
    pub(super) state: Option<(SourceLocation, bool)>,
    /// Location of the `nopreempt` line.
    pub(super) nopreempt: Option<SourceLocation>,
    /// Delay before preempting a lower-priority master.
    pub(super) delay_s: Option<(SourceLocation, f64)>,
    pub(super) dont_track_primary: bool,
    pub(super) tracks: Vec<Track>,
    pub(super) notify: Notify,
    pub(super) garp: GarpOptions,
    /// Parameters for its VRRP speaker.
    pub(super) vrrp_params: NamedParams,
}

/// One line of `virtual_ipaddress`.
#[derive(Debug, PartialEq)]
pub(super) struct Address {
    pub(super) at: SourceLocation,
    pub(super) ip: IpAddr,
    pub(super) prefix: u8,
    pub(super) dev: Option<String>,
    /// The whole label for a speaker; otherwise what follows the interface's name.
    pub(super) label: Option<String>,
    pub(super) broadcast: Option<String>,
    /// `peer` and `scope` with their values, which only a speaker supports.
    pub(super) options: String,
    pub(super) noprefixroute: bool,
    /// Whether IPv6 duplicate address detection is on (`-nodad`).
    pub(super) dad: bool,
    /// Whether removal of the address is ignored.
    pub(super) no_track: bool,
    pub(super) preferred_lft: Option<String>,
    /// Whether the address is excluded from adverts.
    pub(super) is_excluded: bool,
}

/// One line of `virtual_routes` or `virtual_rules`, in `ip` syntax.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct RouteOrRule {
    pub(super) at: SourceLocation,
    /// The parameter of `ocf:systole:Routes` that the line belongs to: `routes` or `rules`.
    pub(super) parameter: &'static str,
    pub(super) words: String,
    /// Whether the state of its interface is ignored.
    pub(super) no_track: bool,
}

/// A tracked health check.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TrackedCheck {
    /// A script that succeeds or fails.
    Script(String),
    /// A process that must be running.
    Process(String),
    /// A file that contains a number, and the factor by which the number is multiplied. If the
    /// factor is 0, any non-zero number in the file is a failure.
    File(String, i32),
    /// An interface that must be up.
    Link(String),
}

impl TrackedCheck {
    /// Whether both check the same object.
    pub(super) fn is_same_check(&self, other: &TrackedCheck) -> bool {
        match (self, other) {
            (TrackedCheck::File(name, _), TrackedCheck::File(other, _)) => name == other,
            _ => self == other,
        }
    }

    /// Returns the name used in the configuration file.
    pub(super) fn name(&self) -> &str {
        match self {
            TrackedCheck::Script(name)
            | TrackedCheck::Process(name)
            | TrackedCheck::File(name, _)
            | TrackedCheck::Link(name) => name,
        }
    }

    /// Returns the keyword of the defining block.
    pub(super) fn keyword(&self) -> &'static str {
        match self {
            TrackedCheck::Script(_) => "vrrp_script",
            TrackedCheck::Process(_) => "vrrp_track_process",
            TrackedCheck::File(..) => "track_file",
            TrackedCheck::Link(_) => "track_interface",
        }
    }
}

/// A line of `track_script` or a similar block.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Track {
    pub(super) at: SourceLocation,
    pub(super) check: TrackedCheck,
    pub(super) weight: i32,
    pub(super) reverse: bool,
    /// Whether the check is implied rather than configured: keepalived tracks every interface that
    /// an instance uses, even without `track_interface`.
    pub(super) is_implicit: bool,
}

/// `vrrp_script`, `vrrp_track_process` or `track_file`.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) at: SourceLocation,
    pub(super) check: TrackedCheck,
    pub(super) weight: i32,
    pub(super) reverse: bool,
    pub(super) run: ScriptRunSettings,
    /// The file whose number is read.
    pub(super) file: Option<String>,
    /// Whether `init_file` replaces an existing file.
    pub(super) overwrites: bool,
}

/// How a script is run.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ScriptRunSettings {
    pub(super) command: String,
    pub(super) interval: String,
    pub(super) timeout: Option<String>,
    pub(super) rise: u32,
    pub(super) fall: u32,
    /// The value that the check reports until its first result, or `None` for the agent's default.
    pub(super) first: Option<String>,
    pub(super) user: Option<String>,
}

impl ScriptRunSettings {
    pub(super) fn new() -> Self {
        ScriptRunSettings {
            command: String::new(),
            interval: "1".to_owned(),
            timeout: None,
            rise: 1,
            fall: 1,
            first: None,
            user: None,
        }
    }
}

/// Notification scripts.
#[derive(Debug, Default)]
pub(super) struct Notify {
    /// Scripts keyed by agent parameter.
    pub(super) commands: BTreeMap<&'static str, NotifyScript>,
    /// The value of `smtp_alert`, if it is given.
    pub(super) mails: Option<bool>,
}

/// A notification script.
#[derive(Debug, Clone)]
pub(super) struct NotifyScript {
    pub(super) at: SourceLocation,
    pub(super) command: String,
    pub(super) user: Option<String>,
}

/// `vrrp_sync_group`.
#[derive(Debug)]
pub(super) struct SyncGroup {
    pub(super) at: SourceLocation,
    pub(super) name: String,
    pub(super) members: Vec<String>,
    pub(super) tracks: Vec<Track>,
    pub(super) notify: Notify,
}

/// `virtual_server`.
#[derive(Debug)]
pub(super) struct VirtualServerBlock {
    pub(super) at: SourceLocation,
    /// The resource name, derived from its address, firewall mark or group name.
    pub(super) name: String,
    /// Each entry is `ADDRESS PORT` or `fwmark N`.
    pub(super) frontends: Vec<String>,
    /// The IP addresses in `frontends`.
    pub(super) addresses: BTreeSet<IpAddr>,
    /// The content of its block.
    pub(super) config: Vec<Item>,
    /// Whether state changes are reported by mail.
    pub(super) mails: bool,
}

impl Instance {
    pub(super) fn new(at: &SourceLocation, name: &str) -> Self {
        Instance {
            at: at.clone(),
            name: name.to_owned(),
            router_id: None,
            nic: None,
            addresses: Vec::new(),
            routes: Vec::new(),
            priority: (at.clone(), 100),
            state: None,
            nopreempt: None,
            delay_s: None,
            dont_track_primary: false,
            tracks: Vec::new(),
            notify: Notify::default(),
            garp: GarpOptions::default(),
            vrrp_params: NamedParams::new(),
        }
    }

    pub(super) fn is_master(&self) -> bool {
        self.state.as_ref().is_some_and(|(_, master)| *master)
    }

    /// Whether `nopreempt` is in effect. keepalived clears it if the state is MASTER.
    pub(super) fn is_nopreempt(&self) -> bool {
        self.nopreempt.is_some() && !self.is_master()
    }

    /// Returns the effective `preempt_delay`. Like `nopreempt`, it has no effect if the state is
    /// MASTER.
    pub(super) fn effective_preempt_delay_s(&self) -> Option<f64> {
        let (_, delay_s) = self.delay_s.as_ref()?;
        (!self.is_master() && self.nopreempt.is_none() && *delay_s > 0.0).then_some(*delay_s)
    }
}
