//! OCF metadata of the agent.

use crate::ocf::{About, Parameter, parameter};

pub(super) const ABOUT: About = About {
    name: "vrrp",
    short: "Virtual addresses shared with keepalived or routers (VRRP)",
    long: "Takes part in the election of a VRRP virtual router, for a cluster that shares addresses with keepalived or routers which are no members of it. The cluster as a whole is one speaker. That an address is never active twice is promised among members only: VRRP has no proof that an outsider is dead, and IPaddr2 keeps the promise whole where there are no outsiders. The node attribute vrrp-NAME says master, backup, contested or fault.",
    parameters: PARAMETERS,
    actions: ACTIONS,
    own: &["speak"],
};

/// Network identity comes first: changing those parameters restarts the speaker. The rest are
/// reloaded without interruption.
const PARAMETERS: &[Parameter] = &[
    parameter(
        "interface",
        "string",
        None,
        "Network interface",
        "The interface on which the other speakers are; the addresses are set there, too.",
    ).required(),
    parameter(
        "vrid",
        "integer",
        None,
        "Number of the virtual router",
        "From 1 to 255; keepalived calls it virtual_router_id.",
    ).required(),
    parameter(
        "version",
        "integer",
        Some("2"),
        "Version of VRRP",
        "2 or 3, the same on all speakers. With IPv6 it is 3 if not given.",
    ),
    parameter(
        "source",
        "string",
        None,
        "Source address",
        "Where adverts come from; the first address of the interface if not given, with IPv6 the link-local one.",
    ),
    parameter(
        "group",
        "string",
        None,
        "Multicast group",
        "224.0.0.18 if not given, with IPv6 ff02::12.",
    ),
    parameter(
        "peers",
        "string",
        None,
        "Unicast peers",
        "Addresses of the other speakers, with commas between them. Without them adverts go to the group.",
    ),
    parameter(
        "ttl",
        "integer",
        Some("255"),
        "Time to live of adverts",
        "64 if not given for peers with IPv6, as keepalived has it.",
    ),
    parameter(
        "min_ttl",
        "integer",
        Some("255"),
        "Least time to live that is accepted",
        "With peers it is 0 if not given.",
    ),
    parameter(
        "max_ttl",
        "integer",
        Some("255"),
        "Greatest time to live that is accepted",
        "Adverts with more are dropped.",
    ),
    parameter(
        "vmac",
        "boolean",
        Some("false"),
        "Virtual MAC",
        "Addresses have the MAC of the virtual router, on an interface vrrp.VRID of their own, so that clients need not learn anything when the master changes. Sets arp_ignore, arp_filter and arp_announce of the real interface.",
    ),
    parameter(
        "addresses",
        "string",
        None,
        "Addresses of the virtual router",
        "For example '192.0.2.100/24, 192.0.2.101/24 dev eth1 label eth1:a'. The same ones on all speakers; the order does not matter. IPv4 or IPv6, not both.",
    ).reloadable(),
    parameter(
        "excluded",
        "string",
        None,
        "Addresses that are not in adverts",
        "Set and removed with the others; of either IP version.",
    ).reloadable(),
    parameter(
        "priority",
        "integer",
        Some("100"),
        "Priority",
        "From 1 to 255; the greatest becomes master. 255 means that the addresses are always ours, and nobody is waited for.",
    ).reloadable(),
    parameter(
        "advert_int",
        "string",
        Some("1"),
        "Seconds between adverts",
        "Whole seconds with version 2, the same on all speakers; 0.01 to 40.95 with version 3.",
    ).reloadable(),
    parameter(
        "missed",
        "integer",
        Some("3"),
        "Adverts that are missing before a master counts as silent",
        "The same on all speakers; keepalived calls it down_timer_adverts.",
    ).reloadable(),
    parameter(
        "preempt",
        "boolean",
        Some("true"),
        "Take over from a lower priority",
        "When false, a master with a lower priority is left alone.",
    ).reloadable(),
    parameter(
        "preempt_delay",
        "integer",
        Some("0"),
        "Seconds for which a lower priority is obeyed first",
        "Counted from its first advert. A master that falls silent is not waited for.",
    ).reloadable(),
    parameter(
        "auth_type",
        "string",
        None,
        "Authentication",
        "none, pass or ah; pass if there is an auth_pass. Only version 2 with IPv4 has any, and none of them protects.",
    ).reloadable(),
    parameter(
        "auth_pass",
        "string",
        None,
        "Password",
        "With pass only the first 8 characters count.",
    ).reloadable(),
    parameter(
        "together",
        "string",
        None,
        "Speakers that change with this one",
        "Other resources of this agent on the same node, as 'gw-in gw-out': all are master, or none is, and a fault of one is a fault of all. Each of them names the others, and a group keeps them on one node. keepalived calls it vrrp_sync_group.",
    ).reloadable(),
    parameter(
        "accept",
        "boolean",
        Some("true"),
        "Take packets for the addresses themselves",
        "When false, the addresses can be routed through and not be talked to, unless the priority is 255: nftables drops packets from and to them. keepalived calls it no_accept.",
    ).reloadable(),
    parameter(
        "startup_delay",
        "integer",
        Some("0"),
        "Seconds for which a new speaker only listens",
        "For interfaces that pass no packets at first, as some bonds. It counts wherever the speaker is started, also after the loss of a node. keepalived calls it vrrp_startup_delay.",
    ).reloadable(),
    parameter(
        "checksum",
        "string",
        Some("auto"),
        "Form of checksums with version 3 and IPv4",
        "auto speaks as the other speaker does; pseudo is keepalived's, plain that of RFC 9568 and most routers, group that of keepalived up to 1.3.6.",
    ).reloadable(),
    parameter(
        "ask",
        "boolean",
        Some("true"),
        "Ask the network before addresses are taken",
        "When a master is silent, and somebody still answers for its addresses, they are not taken: its adverts are lost, and there would be two masters.",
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
        "Do not answer lower priorities with an advert",
        "Addresses are announced again nevertheless.",
    ).reloadable(),
    parameter(
        "higher_prio_send_advert",
        "boolean",
        Some("false"),
        "One last advert before a greater priority takes over",
        "It makes the other announce the addresses once more.",
    ).reloadable(),
    parameter(
        "arp_count",
        "integer",
        Some("5"),
        "Announcements in a burst",
        "0 = never.",
    ).reloadable(),
    parameter(
        "arp_interval",
        "integer",
        Some("200"),
        "Milliseconds between announcements",
        "Pause between two announcements of a burst.",
    ).reloadable(),
    parameter(
        "arp_again",
        "integer",
        Some("5000"),
        "Milliseconds until the second burst",
        "0 = none.",
    ).reloadable(),
    parameter(
        "arp_refresh",
        "integer",
        Some("0"),
        "Seconds between refreshing announcements",
        "Announce for as long as we are master. 0 = no.",
    ).reloadable(),
    parameter(
        "notify_master",
        "string",
        None,
        "Program for a new master",
        "Called with its words on the node where the speaker becomes master. Programs are called one after the other, in the order of events; quotes keep blanks, and no shell reads it.",
    ).reloadable(),
    parameter(
        "notify_backup",
        "string",
        None,
        "Program for a backup",
        "Called where the speaker becomes a backup, and where it was master and ends, as it goes on elsewhere.",
    ).reloadable(),
    parameter(
        "notify_fault",
        "string",
        None,
        "Program for a fault",
        "Called where the speaker can't take part.",
    ).reloadable(),
    parameter(
        "notify_stop",
        "string",
        None,
        "Program for the end",
        "Called where the speaker ends since its node leaves the cluster; notify_backup if not given.",
    ).reloadable(),
    parameter(
        "notify_master_rx_lower_pri",
        "string",
        None,
        "Program for a master that hears a lower priority",
        "There were two masters for a moment, and this one stays.",
    ).reloadable(),
    parameter(
        "notify",
        "string",
        None,
        "Program for all changes",
        "Called after the one for that change, with four more words: INSTANCE or GROUP, the name, MASTER, BACKUP, FAULT or STOP, and the priority.",
    ).reloadable(),
    parameter(
        "notify_fifo",
        "string",
        None,
        "Named pipe for all changes",
        "It gets these four words as a line, and is made if it is missing. Nobody is waited for.",
    ).reloadable(),
    parameter(
        "notify_user",
        "string",
        None,
        "User of the programs",
        "USER or USER:GROUP; root if not given.",
    ).reloadable(),
    parameter(
        "notify_as",
        "string",
        None,
        "Name that the programs read",
        "For example 'INSTANCE VI_1' or 'GROUP G1'; INSTANCE and the resource's name if not given.",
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
        let plain = param::read(&env(None)).unwrap();
        for Parameter { name, default, .. } in PARAMETERS {
            if let Some(default) = default {
                let said = param::read(&env(Some((name, default)))).unwrap();
                assert_eq!(said, plain, "default of {name}");
            }
            // Any text is a valid interface, resource or user name, or password.
            if !["interface", "auth_pass", "together", "notify_user"].contains(name) {
                let refusal = param::read(&env(Some((name, "nonsense")))).unwrap_err();
                let prefix = format!("parameter {name}: 'nonsense' is ");
                assert!(refusal.reason.starts_with(&prefix), "{}", refusal.reason);
            }
        }
    }
}
