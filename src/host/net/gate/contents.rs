//! Reads the gate's tables back from the kernel, to detect changes by other programs.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::net::IpAddr;

use netlink_packet_netfilter::NetfilterProtoFamily as Family;
use netlink_packet_netfilter::nftables::{
    NfTablesMessage, RuleAttribute, RuleMessage, TableAttribute, TableMessage,
};

use super::rules::{IPV4, IPV6, OPEN};
use crate::net::nf_tables::{Change, NfTables, RuleOutline, has_table_flags};

/// What the `inet` and `arp` tables contain.
#[derive(Debug, Default)]
pub(super) struct Contents {
    rules: Vec<RuleOutline>,
    has_flags: bool,
    /// A hash of the tables' flags, handles and rules.
    pub(super) digest: u64,
    /// For each running timer, whether it expires.
    pub(super) timers: Vec<bool>,
    inet_addresses: BTreeSet<IpAddr>,
    arp_addresses: BTreeSet<IpAddr>,
}

impl Contents {
    /// Fails with `NotFound` if a table or a set is missing.
    pub(super) fn read(netlink: &mut NfTables, name: &str) -> io::Result<Self> {
        let (mut contents, mut hasher) = (Self::default(), DefaultHasher::new());
        for (family, sets, addresses) in [
            (
                Family::Inet,
                &[IPV4, IPV6][..],
                &mut contents.inet_addresses,
            ),
            (Family::ARP, &[IPV4], &mut contents.arp_addresses),
        ] {
            let attributes = vec![TableAttribute::Name(name.into())];
            let table = netlink.query(
                family,
                NfTablesMessage::GetTable(TableMessage { attributes }),
            )?;
            let attributes = vec![RuleAttribute::Table(name.into())];
            let rules =
                netlink.query(family, NfTablesMessage::GetRule(RuleMessage { attributes }))?;
            contents.has_flags |= table.iter().any(|it| has_table_flags(it));
            let outlines = rules.iter().map(|it| RuleOutline::parse(it));
            contents.rules.extend(outlines);
            (table, rules).hash(&mut hasher);
            for set in sets {
                let elements = netlink.elements(family, name, set.name)?;
                addresses.extend(elements.iter().filter_map(|it| parse_address(&it.key)));
            }
            let timers = netlink.elements(family, name, OPEN.name)?;
            contents.timers.extend(timers.iter().map(|it| it.expires));
        }
        contents.digest = hasher.finish();
        Ok(contents)
    }

    /// Whether the tables are active and have the rules that these changes add.
    pub(super) fn results_from(&self, changes: &[Change]) -> bool {
        let added: Vec<_> = changes.iter().filter_map(Change::rule).collect();
        !self.has_flags && self.rules == added
    }

    /// Whether the sets hold exactly these addresses.
    pub(super) fn covers(&self, addresses: &BTreeSet<IpAddr>) -> bool {
        let ipv4 = addresses.iter().filter(|it| it.is_ipv4());
        self.inet_addresses == *addresses && ipv4.eq(&self.arp_addresses)
    }
}

fn parse_address(key: &[u8]) -> Option<IpAddr> {
    let ipv4 = <[u8; 4]>::try_from(key).map(IpAddr::from);
    ipv4.or(<[u8; 16]>::try_from(key).map(IpAddr::from)).ok()
}
