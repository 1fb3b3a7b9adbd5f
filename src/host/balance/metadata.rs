//! OCF metadata of the agent.

use crate::ocf::{OcfMetadata, Parameter, parameter};

pub(super) const AGENT_METADATA: OcfMetadata = OcfMetadata {
    name: "VirtualServer",
    short: "Load balancer with health checks, in keepalived syntax",
    long: "Balances connections to a virtual address across healthy real servers with IPVS or \
         nftables, using keepalived's health checks. Run it as a clone so that the table exists \
         on every node that may hold the address. The node attribute lb-NAME is 1 with a server \
         quorum and 0 without; lb-NAME-servers lists the state of each server.",
    parameters: PARAMETERS,
    actions: ACTIONS,
    own: &[],
};

const PARAMETERS: &[Parameter] = &[
    parameter(
        "address",
        "string",
        None,
        "Virtual address and port",
        "Address that clients connect to, such as 192.0.2.100 80 or fwmark 7. Separate multiple \
         entries with commas.",
    )
    .required(),
    parameter(
        "config",
        "string",
        None,
        "Real servers and their checks",
        "Contents of a keepalived.conf virtual_server block, with ; in place of line breaks: \
         protocol TCP; delay_loop 2; real_server 10.0.1.1 80 { TCP_CHECK { } }; real_server \
         10.0.2.1 80 { TCP_CHECK { } }",
    )
    .required()
    .reloadable(),
    parameter(
        "pair_file",
        "string",
        None,
        "File that configures it in a pair",
        "Set by systole pair. The pair process then does the work, as this file says; the resource \
         shows its state, and stopping the resource suspends it.",).reloadable(),
    parameter("pair_digest", "string", None, "Digest of the file's parameters", "Set by systole pair. A change of another parameter lasts until the file changes this resource.").reloadable(),
    parameter(
        "drained",
        "string",
        None,
        "Drained servers",
        "Comma-separated real servers that get no new connections but keep existing ones, such as \
         10.0.1.1:80.",
    )
    .reloadable(),
    parameter(
        "sync",
        "string",
        None,
        "Connection synchronization between directors",
        "Interface for connection synchronization, followed by the options of keepalived's \
         lvs_sync_daemon: eth1 id 51 maxlen 1400 port 8848 ttl 1 group 224.0.0.81. The node with \
         the address sends and the others receive. IPVS only.",
    )
    .reloadable(),
    parameter(
        "timeouts",
        "string",
        None,
        "Idle connection timeouts",
        "Idle connection timeouts in seconds, in keepalived's lvs_timeouts syntax: tcp 900 tcpfin \
         120 udp 300. With IPVS, all virtual servers of a node share the same timeouts.",
    )
    .reloadable(),
    parameter(
        "ssl",
        "string",
        None,
        "Certificate for SSL_GET",
        "Client certificate that SSL_GET presents to real servers: certificate \
         /etc/ssl/check.pem; key /etc/ssl/check.key",
    )
    .reloadable(),
    parameter(
        "fifo",
        "string",
        None,
        "FIFOs notified of state changes",
        "Space-separated FIFOs that receive a line when a real server or the quorum changes \
         state, like keepalived's lvs_notify_fifo. Writes never block.",
    )
    .reloadable(),
    parameter(
        "plane",
        "string",
        Some("auto"),
        "auto, ipvs or nftables",
        "Data plane: ipvs, nftables, or auto, which uses IPVS if the kernel supports it.",
    ),
    parameter(
        "strict",
        "boolean",
        Some("false"),
        "Fail on unsupported features",
        "If true, start fails when the `config` parameter uses features that nftables does not \
         support. If false, the closest equivalent is used.",
    )
    .reloadable(),
    parameter(
        "user",
        "string",
        None,
        "User for scripts",
        "Default user for scripts in the `config` parameter, optionally followed by a space and a \
         group. Defaults to root.",
    )
    .reloadable(),
    parameter(
        "log_all",
        "boolean",
        Some("false"),
        "Log all failures",
        "Log every failed check, even if the server's state does not change.",
    )
    .reloadable(),
    parameter(
        "network_namespace",
        "string",
        None,
        "Network namespace",
        "Name of the network namespace (as in `ip netns`) to operate in.",
    ),
];

const ACTIONS: &[(&str, &str)] = &[
    ("start", r#"timeout="20s""#),
    ("stop", r#"timeout="20s""#),
    ("monitor", r#"timeout="20s" interval="5s" depth="0""#),
    ("reload-agent", r#"timeout="20s""#),
    ("meta-data", r#"timeout="5s""#),
    ("validate-all", r#"timeout="20s""#),
];
