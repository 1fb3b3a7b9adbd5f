//! OCF metadata of the agent.

use crate::net::recovery::WATCH_ACTION;
use crate::ocf::{OcfMetadata, Parameter, parameter};

pub(super) const AGENT_METADATA: OcfMetadata = OcfMetadata {
    name: "IPaddr2",
    short: "Virtual IPv4 and IPv6 addresses",
    long: "Adds a virtual IPv4 or IPv6 address to an interface and announces it to the network, \
         using netlink and raw frames without helper programs.",
    parameters: PARAMETERS,
    actions: ACTIONS,
    own: &["keep", "forward", WATCH_ACTION],
};

const NONE: Option<&str> = None;

const PARAMETERS: &[Parameter] = &[
    parameter(
        "ip",
        "string",
        NONE,
        "Virtual address",
        "The IPv4 or IPv6 address, without prefix.",
    ).unique().required(),
    parameter(
        "nic",
        "string",
        NONE,
        "Network interface",
        "The interface that gets the address. Defaults to the one whose subnet or directly connected route contains the address. Alternative interface names are accepted.",
    ),
    parameter(
        "cidr_netmask",
        "string",
        NONE,
        "Prefix length",
        "Prefix length (24) or, for IPv4, a dotted mask. Defaults to the prefix length of the matching subnet on the interface.",
    ),
    parameter(
        "bgp",
        "string",
        NONE,
        "Routing daemon: bird or frr",
        "Puts the address on lo as a /32 or /128, for this routing daemon to announce. Start and monitor fail unless it has a BGP session and announces the address.",
    ),
    parameter(
        "broadcast",
        "string",
        NONE,
        "Broadcast address",
        "IPv4 broadcast address; '-' for none. Defaults to the last address of the subnet.",
    ),
    parameter(
        "iflabel",
        "string",
        NONE,
        "Interface label",
        "The address is labelled INTERFACE:LABEL (IPv4 only). Monitor fails when the label is gone.",
    ),
    parameter(
        "proto",
        "integer",
        NONE,
        "Protocol number of the address",
        "Marks the address with this protocol number, as `ip address add ... proto` does.",
    ),
    parameter(
        "lvs_support",
        "boolean",
        Some("false"),
        "Direct routing",
        "Keep the address on loopback while it is inactive on this node: start removes it from \
         loopback, and stop puts it back.",
    ),
    parameter(
        "lvs_ipv6_addrlabel",
        "boolean",
        Some("true"),
        "Accepted for compatibility",
        "No effect.",
    ),
    parameter(
        "lvs_ipv6_addrlabel_value",
        "integer",
        Some("99"),
        "Accepted for compatibility",
        "No effect.",
    ),
    parameter(
        "mac",
        "string",
        NONE,
        "Accepted for compatibility",
        "No effect: shared addresses need CLUSTERIP, which kernels no longer have.",
    ),
    parameter(
        "clusterip_hash",
        "string",
        Some("sourceip-sourceport"),
        "Accepted for compatibility",
        "No effect: shared addresses need CLUSTERIP, which kernels no longer have.",
    ),
    parameter(
        "unique_clone_address",
        "boolean",
        Some("false"),
        "Not supported",
        "Must be false; give each clone its own resource and ip.",
    ),
    parameter(
        "arp_interval",
        "integer",
        Some("200"),
        "Milliseconds between announcements",
        "Interval between the announcements of a burst. An announcement is an ARP request and an \
         ARP reply for IPv4, or one unsolicited neighbour advertisement for IPv6.",
    ).reloadable(),
    parameter(
        "arp_count",
        "integer",
        Some("5"),
        "Announcements in a burst",
        "Number of announcements after start; the first is sent before start returns. 0 = none.",
    ).reloadable(),
    parameter(
        "arp_count_refresh",
        "integer",
        Some("0"),
        "Announcements at each monitor",
        "Number of announcements sent by each recurring monitor.",
    ).reloadable(),
    parameter(
        "arp_bg",
        "boolean",
        Some("true"),
        "Announce in the background",
        "If false, start returns only after the whole first burst, and there is no second burst.",
    ).reloadable(),
    parameter(
        "arp_again",
        "integer",
        Some("5000"),
        "Milliseconds until the second burst",
        "Delay before repeating the burst, for switches that missed the first one. 0 = no second burst.",
    ).reloadable(),
    parameter(
        "arp_refresh",
        "integer",
        Some("0"),
        "Seconds between periodic announcements",
        "Keep announcing while the address is active, and immediately after a link change. 0 = \
         disabled.",
    ).reloadable(),
    parameter(
        "arp_sender",
        "string",
        NONE,
        "Accepted for compatibility",
        "No effect: frames are sent without helper programs.",
    ).reloadable(),
    parameter(
        "send_arp_opts",
        "string",
        NONE,
        "Accepted for compatibility",
        "No effect: frames are sent without helper programs.",
    ).reloadable(),
    parameter(
        "flush_routes",
        "boolean",
        Some("false"),
        "Accepted for compatibility",
        "No effect: kernels have no route cache any more.",
    ),
    parameter(
        "run_arping",
        "boolean",
        Some("false"),
        "Check for a duplicate IPv4 address",
        "Before start, probe the network for 0.75 s and fail if another host has the IPv4 address.",
    ).reloadable(),
    parameter(
        "nodad",
        "boolean",
        Some("false"),
        "No duplicate detection for IPv6",
        "Use the IPv6 address at once. When false, start waits for the kernel's duplicate detection (about a second).",
    ),
    parameter(
        "noprefixroute",
        "boolean",
        Some("false"),
        "No route for the subnet",
        "Do not add a route for the address's subnet.",
    ),
    parameter(
        "preferred_lft",
        "string",
        Some("forever"),
        "Preferred lifetime",
        "Preferred lifetime of the address in seconds, or forever. With 0, the kernel does not \
         choose the address as the source of outgoing connections.",
    ),
    parameter(
        "network_namespace",
        "string",
        NONE,
        "Network namespace",
        "Name of the network namespace (as in `ip netns`) to operate in.",
    ),
    parameter(
        "check_link_status",
        "boolean",
        Some("true"),
        "Monitor the link state",
        "Monitor fails when the interface is down or has no carrier.",
    ).reloadable(),
    parameter(
        "watch",
        "boolean",
        Some("false"),
        "Recover a removed address at once",
        "If another program removes the address, recover it without waiting for the next monitor. \
         Requires a clone of ocf:systole:linkmonitor for the interface.",
    ).reloadable(),
    parameter(
        "lease",
        "boolean",
        Some("false"),
        "Expire the address automatically",
        "Adds the address with a lifetime of two seconds, which a helper process renews while the \
         node's guard process is running. The address therefore expires even if both the daemon \
         and the guard are killed. Each renewal is a netlink event. If it is unset, an independent \
         address gets a lifetime only on a node without the address gate.",
    ),
    parameter(
        "drain",
        "integer",
        Some("0"),
        "Connection drain time in seconds",
        "How long existing TCP connections may continue on the old node after a planned move. New \
         connections go to the new node, which forwards packets of existing ones to the old node. \
         Intended for services that run on both nodes, such as clones. Requires the meta \
         attribute allow-migrate=true, nftables on both nodes, and a shared Ethernet segment. 0 = \
         a move drops connections.",
    ).reloadable(),
];

const ACTIONS: &[(&str, &str)] = &[
    ("start", r#"timeout="20s""#),
    ("stop", r#"timeout="20s""#),
    ("migrate_to", r#"timeout="20s""#),
    ("migrate_from", r#"timeout="20s""#),
    ("monitor", r#"timeout="20s" interval="10s" depth="0""#),
    ("reload-agent", r#"timeout="20s""#),
    ("meta-data", r#"timeout="5s""#),
    ("validate-all", r#"timeout="20s""#),
];
