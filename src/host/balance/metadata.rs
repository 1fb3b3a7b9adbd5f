//! OCF metadata of the agent.

use crate::ocf::{About, Parameter, parameter};

pub(super) const ABOUT: About = About {
    name: "VirtualServer",
    short: "Load balancer with checks, in keepalived's words",
    long: "Spreads connections to a virtual address over real servers that are well, by IPVS or nftables, and checks them as keepalived does. Clone it, so that the table is on each node where the address may come. The node attribute lb-NAME is 1 with a quorum of servers and 0 without; lb-NAME-servers says how each one is.",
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
        "What clients connect to: 192.0.2.100 80, several with commas between them, or fwmark 7.",
    ).required(),
    parameter(
        "config",
        "string",
        None,
        "Real servers and their checks",
        "What stands in a virtual_server block of keepalived.conf, with ; for the end of a line: protocol TCP; delay_loop 2; real_server 10.0.1.1 80 { TCP_CHECK { } }; real_server 10.0.2.1 80 { TCP_CHECK { } }",
    ).required().reloadable(),
    parameter(
        "drained",
        "string",
        None,
        "Servers without new connections",
        "Real servers that get no new connections and keep those that they have: 10.0.1.1:80, several with commas between them.",
    ).reloadable(),
    parameter(
        "sync",
        "string",
        None,
        "Share connections with other directors",
        "Interface on which directors tell each other of connections, with keepalived's words of lvs_sync_daemon behind it: eth1 id 51 maxlen 1400 port 8848 ttl 1 group 224.0.0.81. The node with the address tells, the others listen. IPVS only.",
    ).reloadable(),
    parameter(
        "timeouts",
        "string",
        None,
        "How long silent connections are remembered",
        "Seconds, in keepalived's words of lvs_timeouts: tcp 900 tcpfin 120 udp 300. IPVS has one setting for all virtual servers of a node.",
    ).reloadable(),
    parameter(
        "ssl",
        "string",
        None,
        "Certificate for SSL_GET",
        "Who SSL_GET is, for real servers that ask: certificate /etc/ssl/check.pem; key /etc/ssl/check.key",
    ).reloadable(),
    parameter(
        "fifo",
        "string",
        None,
        "Named pipes that are told of changes",
        "Named pipes, blanks between them, that get a line when a real server or the quorum comes or goes, as keepalived's lvs_notify_fifo. Nobody is waited for.",
    ).reloadable(),
    parameter(
        "plane",
        "string",
        Some("auto"),
        "auto, ipvs or nftables",
        "What spreads the connections: ipvs, nftables, or auto, which is IPVS where the kernel has it.",
    ),
    parameter(
        "strict",
        "boolean",
        Some("false"),
        "Nothing less than what config says",
        "When true, start fails if config wants what nftables can't do. When false, it does what comes next to it.",
    ).reloadable(),
    parameter(
        "user",
        "string",
        None,
        "User of programs",
        "User, and group behind a blank, of programs in config that name none. root if not given.",
    ).reloadable(),
    parameter(
        "log_all",
        "boolean",
        Some("false"),
        "Log all failures",
        "Log each bad answer of a server, also those that change nothing yet.",
    ).reloadable(),
    parameter(
        "network_namespace",
        "string",
        None,
        "Network namespace",
        "Name of the network namespace (as in `ip netns`) in which everything is done.",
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
