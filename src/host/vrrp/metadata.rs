//! OCF metadata of the agent.

use crate::ocf::{OcfMetadata, Parameter, parameter};

pub(super) const AGENT_METADATA: OcfMetadata = OcfMetadata {
    name: "vrrp",
    short: "Virtual addresses shared with keepalived or routers (VRRP)",
    long: "Takes part in the election of a VRRP virtual router, so that a cluster can share \
         addresses with external keepalived hosts or routers. The whole cluster acts as one VRRP \
         speaker. The guarantee that an address is never active twice holds only among cluster \
         members, because VRRP cannot prove that an external peer is dead; without external \
         peers, use IPaddr2 for the full guarantee. The node attribute vrrp-NAME is master, \
         backup, contested or fault.",
    parameters: PARAMETERS,
    actions: ACTIONS,
    own: &[
        "speak",
        super::guard::GUARD_ACTION,
        crate::net::recovery::WATCH_ACTION,
    ],
};

/// All are reloadable. A change of the interface, the VRID or the virtual MAC starts a new election.
const PARAMETERS: &[Parameter] = &[
    parameter(
        "interface",
        "string",
        None,
        "Network interface",
        "The interface that connects to the other VRRP routers and carries the addresses. With \
         peers, it defaults to the one that leads to the first peer.",
    ).reloadable(),
    parameter(
        "vrid",
        "integer",
        None,
        "Virtual router ID",
        "Virtual router ID, from 1 to 255. keepalived calls it virtual_router_id.",
    ).required().reloadable(),
    parameter(
        "version",
        "integer",
        Some("2"),
        "VRRP version",
        "VRRP version: 2 or 3. Must be the same on all speakers. Defaults to 3 with IPv6.",
    ).reloadable(),
    parameter(
        "source",
        "string",
        None,
        "Source address",
        "Source address of adverts. Defaults to the first address of the interface, or its \
         link-local address with IPv6.",
    ).reloadable(),
    parameter(
        "group",
        "string",
        None,
        "Multicast group",
        "Multicast group for adverts. Defaults to 224.0.0.18, or ff02::12 with IPv6.",
    ).reloadable(),
    parameter(
        "peers",
        "string",
        None,
        "Unicast peers",
        "Comma-separated addresses of the other speakers. If unset, adverts go to the multicast \
         group.",
    ).reloadable(),
    parameter(
        "check_unicast_src",
        "boolean",
        Some("false"),
        "Accept adverts only from the unicast peers",
        "Drop adverts whose sender is not among the peers. By default they count, and the sender \
         is logged.",
    ).reloadable(),
    parameter(
        "ttl",
        "integer",
        Some("255"),
        "Time to live of adverts",
        "TTL of outgoing adverts. Defaults to 64 for IPv6 unicast peers, as in keepalived.",
    ).reloadable(),
    parameter(
        "min_ttl",
        "integer",
        Some("255"),
        "Minimum accepted TTL",
        "Adverts with a lower TTL are dropped. Defaults to 0 with unicast peers.",
    ).reloadable(),
    parameter(
        "max_ttl",
        "integer",
        Some("255"),
        "Maximum accepted TTL",
        "Adverts with a higher TTL are dropped.",
    ).reloadable(),
    parameter(
        "vmac",
        "boolean",
        Some("false"),
        "Virtual MAC",
        "Puts the addresses on a separate interface vrrp.VRID with the virtual router's MAC, so \
         that clients need not update their caches when the master changes. Sets arp_ignore, \
         arp_filter and arp_announce on the real interface.",
    ).reloadable(),
    parameter(
        "vmac_name",
        "string",
        None,
        "Name of the virtual MAC interface",
        "Replaces the name vrrp.VRID.",
    ).reloadable(),
    parameter(
        "dont_track_primary",
        "boolean",
        Some("false"),
        "Ignore the state of the interface",
        "If true, a link failure of the speaker's own interface is no fault.",
    ).reloadable(),
    parameter(
        "vmac_xmit_base",
        "boolean",
        Some("false"),
        "Send adverts from the real interface",
        "If true, adverts use the host's own MAC even with vmac, as unicast adverts always do. \
         Required if keepalived has vmac_xmit_base.",
    ).reloadable(),
    parameter(
        "addresses",
        "string",
        None,
        "Addresses of the virtual router",
        "The virtual addresses, for example '192.0.2.100/24, 192.0.2.101/24 dev eth1 label \
         eth1:a'. All speakers must list the same addresses, in any order. Use IPv4 or IPv6, not \
         both. A link failure on an interface given with dev puts the speaker in the fault state, \
         unless the address has no_track. brd, peer, scope, preferred_lft and noprefixroute are those \
         of ip address.",
    ).reloadable(),
    parameter(
        "excluded",
        "string",
        None,
        "Addresses excluded from adverts",
        "Addresses that are added and removed with the others, but not listed in adverts. They may \
         be of either IP version.",
    ).reloadable(),
    parameter(
        "priority",
        "integer",
        Some("100"),
        "Priority",
        "From 1 to 255; the highest priority becomes master. 255 marks the address owner, which \
         becomes master without waiting.",
    ).reloadable(),
    parameter(
        "advert_int",
        "string",
        Some("1"),
        "Seconds between adverts",
        "Seconds between adverts. With version 2, it must be a whole number and the same on all \
         speakers. With version 3, it may be from 0.01 to 40.95.",
    ).reloadable(),
    parameter(
        "missed",
        "integer",
        Some("3"),
        "Missed adverts before the master is considered down",
        "Number of missed adverts after which the master is considered down. Must be the same on \
         all speakers. keepalived calls it down_timer_adverts.",
    ).reloadable(),
    parameter(
        "preempt",
        "boolean",
        Some("true"),
        "Preempt a lower-priority master",
        "If false, this speaker stays backup while a lower-priority master is running.",
    ).reloadable(),
    parameter(
        "preempt_delay",
        "integer",
        Some("0"),
        "Seconds to wait before preempting",
        "Seconds to wait before preempting a lower-priority master, counted from its first advert. \
         Does not apply if that master stops sending adverts.",
    ).reloadable(),
    parameter(
        "auth_type",
        "string",
        None,
        "Authentication",
        "none, pass or ah; defaults to pass if auth_pass is set. Only available with version 2 \
         and IPv4, and no type provides real security.",
    ).reloadable(),
    parameter(
        "auth_pass",
        "string",
        None,
        "Password",
        "Authentication password. With auth_type=pass, only the first 8 characters are used.",
    ).reloadable(),
    parameter(
        "together",
        "string",
        None,
        "Sync group members",
        "Other resources of this agent on the same node, such as 'gw-in gw-out'. Either all are \
         master or none is, and a fault in one puts all of them in the fault state. Each must list \
         the others, and a resource group keeps them on one node. keepalived calls it \
         vrrp_sync_group.",
    ).reloadable(),
    parameter(
        "pair",
        "boolean",
        Some("false"),
        "Speaker of one host of a pair",
        "Set by systole pair, whose cluster has no other node for the speaker. If true, a fault \
         does not fail the resource: the speaker keeps running, and rejoins the election when the \
         fault ends. A daemon that has not responded for 15 seconds also counts as a fault.",
    ).reloadable(),
    parameter(
        "pair_file",
        "string",
        None,
        "File that configures it in a pair",
        "Set by systole pair. The pair process then does the work, as this file says; the resource \
         shows its state, and stopping the resource suspends it.",).reloadable(),
    parameter("pair_digest", "string", None, "Digest of the file's parameters", "Set by systole pair. A change of another parameter lasts until the file changes this resource.").reloadable(),
    parameter(
        "fault",
        "string",
        None,
        "Reason to stay out of the election",
        "While this is set, the speaker is in the fault state and reports this text. Use it with \
         pair=true, in a parameter set whose rule reads the result of a check.",
    ).reloadable(),
    parameter(
        "accept",
        "boolean",
        Some("true"),
        "Accept packets sent to the addresses",
        "If false, and the priority is not 255, nftables drops packets from and to the addresses; \
         traffic can still be routed through them. keepalived calls it no_accept.",
    ).reloadable(),
    parameter(
        "startup_delay",
        "integer",
        Some("0"),
        "Seconds for which a new speaker only listens",
        "Seconds for which a new speaker only listens. Use it for interfaces that pass no packets \
         at first, such as some bonds. Applies to every start of the speaker, including after a \
         node failure. keepalived calls it vrrp_startup_delay.",
    ).reloadable(),
    parameter(
        "boot_delay",
        "integer",
        Some("0"),
        "Seconds after the boot for which a speaker only listens",
        "Like startup_delay, but counted from the boot, so that a later restart does not wait. \
         keepalived calls it vrrp_delay_after_boot.",
    ).reloadable(),
    parameter(
        "checksum",
        "string",
        Some("auto"),
        "Checksum variant for version 3 with IPv4",
        "Checksum variant for version 3 with IPv4: auto uses the same variant as the peer; pseudo \
         matches keepalived; plain matches RFC 9568 and most routers; group matches keepalived up \
         to 1.3.6.",
    ).reloadable(),
    parameter(
        "ask",
        "boolean",
        Some("true"),
        "Probe for the addresses before taking them",
        "If true, a backup probes for the addresses when the master's adverts stop, and does not \
         take over while that master answers a ping or a query of its speaker. Then only the \
         adverts are being lost, and taking over would create two masters.",
    ).reloadable(),
    parameter(
        "skip_check_adv_addr",
        "boolean",
        Some("false"),
        "Trust a known master's addresses",
        "Compare the addresses in adverts only when the master changes.",
    ).reloadable(),
    parameter(
        "lower_prio_no_advert",
        "boolean",
        Some("false"),
        "Send no advert in reply to a lower-priority one",
        "If true, a master that receives a lower-priority advert announces the addresses again, \
         but does not reply with an advert.",
    ).reloadable(),
    parameter(
        "higher_prio_send_advert",
        "boolean",
        Some("false"),
        "Send a last advert before yielding to a higher priority",
        "If true, a master sends one more advert before it yields to a higher priority. That \
         advert makes the new master announce the addresses again.",
    ).reloadable(),
    parameter(
        "arp_count",
        "integer",
        Some("5"),
        "Announcements in a burst",
        "Number of gratuitous ARP or neighbour advertisements sent on becoming master. 0 = none.",
    ).reloadable(),
    parameter(
        "arp_interval",
        "integer",
        Some("200"),
        "Milliseconds between announcements",
        "Interval between the announcements of a burst.",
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
        "Keep announcing while this speaker is master. 0 = disabled.",
    ).reloadable(),
    parameter(
        "notify_master",
        "string",
        None,
        "Script to run on becoming master",
        "Command line run on the node where the speaker becomes master. Scripts start in event \
         order, and each waits up to 2 s for the previous one. Quotes preserve spaces; no shell is involved.",
    ).reloadable(),
    parameter(
        "notify_backup",
        "string",
        None,
        "Script to run on becoming backup",
        "Run when the speaker becomes backup, and when a master stops because it moves to another \
         node.",
    ).reloadable(),
    parameter(
        "notify_fault",
        "string",
        None,
        "Script to run on a fault",
        "Run when the speaker cannot take part in the election.",
    ).reloadable(),
    parameter(
        "notify_stop",
        "string",
        None,
        "Script to run on stop",
        "Run when the speaker stops because its node leaves the cluster. Defaults to \
         notify_backup.",
    ).reloadable(),
    parameter(
        "notify_master_rx_lower_pri",
        "string",
        None,
        "Script to run when a master receives a lower-priority advert",
        "Run on the remaining master after there were briefly two masters.",
    ).reloadable(),
    parameter(
        "notify",
        "string",
        None,
        "Script to run on every state change",
        "Run after the state-specific script, with four extra arguments: INSTANCE or GROUP; the \
         name; MASTER, BACKUP, FAULT or STOP; and the priority.",
    ).reloadable(),
    parameter(
        "notify_fifo",
        "string",
        None,
        "FIFO notified of every state change",
        "FIFO that receives one line per state change, with the four arguments of the notify \
         script. It is created if missing. Writes never block.",
    ).reloadable(),
    parameter(
        "notify_user",
        "string",
        None,
        "User for notify scripts",
        "USER or USER:GROUP. Defaults to root.",
    ).reloadable(),
    parameter(
        "notify_as",
        "string",
        None,
        "Name passed to notify scripts",
        "Type and name passed to notify scripts, for example 'INSTANCE VI_1' or 'GROUP G1'. \
         Defaults to INSTANCE and the resource name.",
    ).reloadable(),
];

const ACTIONS: &[(&str, &str)] = &[
    ("start", r#"timeout="20s""#),
    ("stop", r#"timeout="20s""#),
    ("monitor", r#"timeout="20s" interval="2s" depth="0""#),
    ("migrate_to", r#"timeout="20s""#),
    ("migrate_from", r#"timeout="20s""#),
    ("reload-agent", r#"timeout="20s""#),
    ("meta-data", r#"timeout="5s""#),
    ("validate-all", r#"timeout="20s""#),
];

#[cfg(test)]
mod tests {
    use super::super::param;
    use super::*;
    use crate::ocf::Env;

    fn env(more: Option<(&str, &str)>) -> Env {
        let base = [("interface", "eth0"), ("vrid", "51"), ("auth_pass", "x")];
        let all = base.into_iter().chain(more);
        all.map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()))
            .collect()
    }

    /// Every documented parameter is parsed, and each documented default matches the actual one.
    #[test]
    fn metadata_matches_parser() {
        let plain = param::parse_params(&env(None)).unwrap();
        for Parameter { name, default, .. } in PARAMETERS {
            if let Some(default) = default {
                let parsed = param::parse_params(&env(Some((name, default)))).unwrap();
                assert_eq!(parsed, plain, "default of {name}");
            }
            // Any text is a valid interface, resource or user name, password or fault.
            if ![
                "interface",
                "auth_pass",
                "together",
                "notify_user",
                "fault",
                "vmac_name",
                "pair_file",
                "pair_digest",
            ]
            .contains(name)
            {
                let error = param::parse_params(&env(Some((name, "nonsense")))).unwrap_err();
                let prefix = format!("parameter {name}: 'nonsense' is ");
                assert!(error.reason.starts_with(&prefix), "{}", error.reason);
            }
        }
    }
}
