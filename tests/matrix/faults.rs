//! The first two axes of the matrix: what Systole depends on, and how each dependency fails.

/// What a fault does to the node that has it. This decides what the cluster is allowed to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Impact {
    /// The node must go on working.
    Harmless,
    /// The node cannot take new work. It keeps its services, and may count as lost only when a
    /// recovery waits for it.
    Degrades,
    /// The other nodes cannot tell the node from a dead one.
    Isolates,
    /// This service cannot be started or kept running on the node.
    BreaksService(&'static str),
    /// This service cannot be stopped on the node, which may be fenced for that.
    BreaksStop(&'static str),
    /// The node cannot be fenced.
    BreaksFencing,
}

/// One way in which one dependency fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) dependency: &'static str,
    pub(crate) mode: &'static str,
    pub(crate) impact: Impact,
}

impl Fault {
    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.dependency, self.mode)
    }

    /// Returns the agent action that the fault affects.
    pub(crate) fn action(&self) -> Option<&'static str> {
        self.dependency.strip_prefix("agent-")
    }

    /// Returns the service whose recovery depends most on the faulty dependency.
    pub(crate) fn service(&self) -> &'static str {
        match self.dependency {
            "systemd" | "dbus" => "unit",
            "agent-promote" | "agent-demote" | "agent-notify" => "db",
            _ => "app",
        }
    }

    /// Whether the fault is a property of a running process, so that it cannot precede a boot.
    pub(crate) fn needs_daemon(&self) -> bool {
        self.mode == "restarted"
            || matches!(
                self.dependency,
                "daemon" | "guard" | "memory" | "descriptors" | "nftables"
            )
    }

    /// Whether the fault can end without a reboot, after having lasted.
    pub(crate) fn can_recover(&self) -> bool {
        let needs_reboot = matches!(
            (self.dependency, self.mode),
            ("disk", "error") | ("cgroups", _) | ("run", "absent")
        );
        self.mode != "restarted" && !needs_reboot
    }

    /// Whether `systemctl` is unusable while the fault lasts.
    pub(crate) fn blocks_systemctl(&self) -> bool {
        self.dependency == "systemd" && self.mode == "hung"
    }

    /// Whether `crm doctor` must report the fault before anything else has failed.
    pub(crate) fn is_reportable(&self) -> bool {
        match self.impact {
            Impact::BreaksFencing => true,
            Impact::Degrades => matches!(self.dependency, "disk" | "rpc-in"),
            _ => self.dependency == "agent-file",
        }
    }
}

/// Returns all faults. `Hosts::set_fault` and `host/fault` implement them.
pub(crate) fn all() -> Vec<Fault> {
    use Impact::{BreaksFencing, BreaksService, BreaksStop, Degrades, Harmless, Isolates};
    let table: &[(&str, &[&str], Impact)] = &[
        ("disk", &["full", "error", "hung"], Degrades),
        ("disk", &["slow"], Harmless),
        ("run", &["full", "absent"], Degrades),
        ("log", &["absent", "hung", "restarted"], Harmless),
        ("settings", &["absent", "error", "wrong"], Harmless),
        ("rpc-in", &["error", "hung"], Degrades),
        ("rpc-out", &["error", "hung"], Degrades),
        ("lease-tcp-in", &["error", "hung"], Harmless),
        ("lease-tcp-out", &["error", "hung"], Harmless),
        ("lease-udp-in", &["error", "hung"], Harmless),
        ("lease-udp-out", &["error", "hung"], Harmless),
        ("link", &["absent", "hung"], Isolates),
        ("link", &["wrong", "slow", "error", "restarted"], Harmless),
        ("address", &["absent"], Isolates),
        ("address", &["restarted"], Harmless),
        ("names", &["absent", "hung"], Harmless),
        ("systemd", &["hung"], BreaksStop("unit")),
        ("systemd", &["slow", "restarted"], Harmless),
        ("dbus", &["absent", "hung"], BreaksStop("unit")),
        ("dbus", &["restarted"], Harmless),
        ("cgroups", &["absent"], Harmless),
        ("nftables", &["restarted", "wrong"], Harmless),
        ("clock", &["wrong"], Harmless),
        ("memory", &["full"], Degrades),
        ("descriptors", &["full"], Degrades),
        ("daemon", &["restarted"], Harmless),
        ("daemon", &["error", "hung"], Isolates),
        ("guard", &["restarted", "hung"], Harmless),
        ("device", &["absent", "error", "hung"], BreaksFencing),
        ("device", &["slow", "wrong"], Harmless),
        ("agent-file", &["absent"], BreaksStop("app")),
        ("agent-start", &["error", "hung"], BreaksService("app")),
        ("agent-start", &["slow"], Harmless),
        ("agent-stop", &["error", "hung"], BreaksStop("app")),
        ("agent-stop", &["slow"], Harmless),
        (
            "agent-monitor",
            &["error", "hung", "wrong"],
            BreaksService("app"),
        ),
        ("agent-monitor", &["slow"], Harmless),
        ("agent-promote", &["error", "hung"], BreaksService("db")),
        ("agent-demote", &["error", "hung"], BreaksService("db")),
        ("agent-notify", &["error", "slow", "hung"], Harmless),
        ("agent-meta-data", &["error", "hung", "wrong"], Harmless),
        ("agent-reload", &["error", "hung"], BreaksService("app")),
    ];
    let rows = table.iter().flat_map(|&(dependency, modes, impact)| {
        modes.iter().map(move |&mode| Fault {
            dependency,
            mode,
            impact,
        })
    });
    rows.collect()
}
