//! The text of the server's configuration files. Pure.

use std::net::IpAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::params::{Params, SOCKET_DIR};

/// The role with which the nodes connect to each other.
pub(crate) const ROLE: &str = "systole_replication";
/// The beginning of the names of slots and standbys.
pub(crate) const PREFIX: &str = "systole_";

/// Settings that replication relies on, and that `ALTER SYSTEM` must not override.
const MANAGED: [&str; 16] = [
    "data_directory",
    "external_pid_file",
    "full_page_writes",
    "hba_file",
    "hot_standby",
    "ident_file",
    "lc_messages",
    "listen_addresses",
    "port",
    "primary_conninfo",
    "primary_slot_name",
    "recovery_min_apply_delay",
    "recovery_target_timeline",
    "synchronous_standby_names",
    "unix_socket_directories",
    "wal_log_hints",
];

pub(crate) fn is_managed(name: &str) -> bool {
    MANAGED.iter().any(|it| it.eq_ignore_ascii_case(name))
}

/// A node that may run the database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) name: String,
    /// The name of its slot, and its `application_name`.
    pub(crate) slot: String,
    pub(crate) addresses: Vec<IpAddr>,
}

impl Node {
    /// Returns the connection string for the server on this node. A copy from a server that has lost power must fail.
    pub(crate) fn conninfo(&self, params: &Params) -> String {
        let hosts = Vec::from_iter(self.addresses.iter().map(IpAddr::to_string)).join(",");
        let (port, passfile) = (params.port, params.paths.passfile());
        format!(
            "host={hosts} port={port} user={ROLE} passfile={} dbname=postgres connect_timeout=2 \
             keepalives_idle=5 keepalives_interval=2 keepalives_count=3 tcp_user_timeout=15000",
            passfile.display()
        )
    }
}

/// The server that a standby streams from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Upstream {
    #[default]
    None,
    Primary(Node),
    /// A standby that is ahead, before a promotion. It has no slots.
    Standby(Node),
}

/// What a commit waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Synchrony {
    /// One of these standbys. Without any, no commit is acknowledged.
    AnyOf(Vec<String>),
    Off,
}

impl Default for Synchrony {
    fn default() -> Self {
        Self::AnyOf(Vec::new())
    }
}

/// What the configuration depends on, apart from the parameters.
pub(crate) struct Topology<'a> {
    pub(crate) me: &'a Node,
    pub(crate) upstream: &'a Upstream,
    pub(crate) synchrony: &'a Synchrony,
    pub(crate) disk_bytes: u64,
}

fn line(name: &str, value: &str) -> String {
    format!(
        "{name} = '{}'\n",
        value.replace('\\', "\\\\").replace('\'', "''")
    )
}

/// Returns the main configuration file. A later line overrides an earlier one.
pub(crate) fn main_file(params: &Params, topology: &Topology<'_>) -> String {
    let (paths, disk_mib) = (&params.paths, topology.disk_bytes >> 20);
    let text = |path: &Path| path.display().to_string();
    let defaults = [
        (
            "max_slot_wal_keep_size",
            format!("{}MB", (disk_mib / 10).max(32)),
        ),
        (
            "wal_keep_size",
            format!("{}MB", (disk_mib / 20).clamp(32, 1024)),
        ),
        ("wal_sender_timeout", "10s".into()),
        ("wal_receiver_timeout", "10s".into()),
        ("wal_receiver_status_interval", "1s".into()),
        ("wal_retrieve_retry_interval", "100ms".into()),
    ];
    let conninfo = |node: &Node| {
        format!(
            "{} application_name={}",
            node.conninfo(params),
            topology.me.slot
        )
    };
    let (conninfo, slot) = match topology.upstream {
        Upstream::None => Default::default(),
        Upstream::Primary(node) => (conninfo(node), topology.me.slot.clone()),
        Upstream::Standby(node) => (conninfo(node), String::new()),
    };
    let standbys = match topology.synchrony {
        Synchrony::AnyOf(all) if all.is_empty() => format!("ANY 1 ({PREFIX}none)"),
        Synchrony::AnyOf(all) => format!("ANY 1 ({})", all.join(", ")),
        Synchrony::Off => String::new(),
    };
    // In the order of `MANAGED`.
    let managed: [String; MANAGED.len()] = [
        text(&paths.data()),
        text(&paths.external_pid_file()),
        "on".into(),
        text(&paths.hba()),
        "on".into(),
        text(&paths.data().join("pg_ident.conf")),
        "C".into(),
        "*".into(),
        params.port.to_string(),
        conninfo,
        slot,
        "0".into(),
        "latest".into(),
        standbys,
        SOCKET_DIR.into(),
        "on".into(),
    ];
    let own = line(
        "include_if_exists",
        &text(&paths.data().join("postgresql.conf")),
    );
    let lines = (defaults.iter().map(|(name, value)| line(name, value)))
        .chain(
            params
                .settings
                .iter()
                .map(|(name, value)| line(name, value)),
        )
        .chain(
            MANAGED
                .iter()
                .zip(&managed)
                .map(|(name, value)| line(name, value)),
        );
    format!(
        "# Generated by Systole. Change the resource's parameter `settings` instead.\n{own}{}",
        String::from_iter(lines)
    )
}

/// Returns `pg_hba.conf`: the agent's rules around those of the data directory.
pub(crate) fn hba_file(params: &Params, nodes: &[Node], own_rules: &str) -> String {
    let addresses = nodes.iter().flat_map(|it| &it.addresses);
    let peers = String::from_iter(addresses.map(|address| {
        let length = if address.is_ipv4() { 32 } else { 128 };
        format!("host replication,postgres {ROLE} {address}/{length} scram-sha-256\n")
    }));
    let clients = String::from_iter(
        params
            .clients
            .iter()
            .map(|it| format!("host all all {it} scram-sha-256\n")),
    );
    format!(
        "# Generated by Systole. Change the resource's parameter `clients` instead.\n\
         local postgres postgres peer\n{peers}host replication,all {ROLE} all reject\n{own_rules}\n{clients}"
    )
}

pub(crate) fn passfile(params: &Params) -> String {
    format!(
        "*:*:*:{ROLE}:{}\n",
        params.password.replace('\\', "\\\\").replace(':', "\\:")
    )
}

/// Returns `postgresql.auto.conf` without the settings that the agent manages.
pub(crate) fn without_managed(text: &str) -> String {
    let name = |line: &'_ str| {
        line.trim_start()
            .split([' ', '\t', '='])
            .next()
            .is_some_and(is_managed)
    };
    text.split_inclusive('\n')
        .filter(|line| !name(line))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::params::tests::parse;

    #[test]
    fn users_text_stays_a_value_and_a_new_server_acknowledges_nothing() {
        let params = parse(&[("settings", r"application_name=a'b\")]).unwrap();
        let me = Node {
            name: "h1".into(),
            slot: "systole_1".into(),
            addresses: Vec::new(),
        };
        let topology = Topology {
            me: &me,
            upstream: &Upstream::default(),
            synchrony: &Synchrony::default(),
            disk_bytes: 100 << 30,
        };
        let text = main_file(&params, &topology);
        for expected in [
            r"application_name = 'a''b\\'",
            "synchronous_standby_names = 'ANY 1 (systole_none)'",
            "max_slot_wal_keep_size = '10240MB'",
            "port = '5432'",
            "primary_conninfo = ''",
        ] {
            assert!(text.lines().any(|it| it == expected), "{expected}\n{text}");
        }
    }

    #[test]
    fn alter_system_cannot_turn_replication_off() {
        let text = "work_mem = '8MB'\nSynchronous_Standby_Names = ''\nprimary_conninfo='host=x'\n";
        assert_eq!(without_managed(text), "work_mem = '8MB'\n");
    }
}
