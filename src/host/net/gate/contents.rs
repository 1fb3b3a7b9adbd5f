//! Reads the gate's tables back from the kernel, to detect changes by other programs.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;

use netlink_packet_netfilter::NetfilterProtoFamily as Family;
use netlink_packet_netfilter::nftables::{
    NfTablesMessage, RuleAttribute, RuleMessage, TableAttribute, TableMessage,
};

use super::rules::{self, OPEN, Set};
use super::{Endpoint, GateTables};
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
    /// The keys in each set of endpoints.
    sets: Vec<(Set, BTreeSet<Vec<u8>>)>,
}

impl Contents {
    /// Fails with `NotFound` if a table or a set is missing.
    pub(super) fn read(netlink: &mut NfTables, tables: GateTables) -> io::Result<Self> {
        let (mut contents, mut hasher) = (Self::default(), DefaultHasher::new());
        let name = tables.name();
        let name = name.as_str();
        for family in [Family::Inet, Family::ARP] {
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
            for set in rules::endpoint_sets(family, tables.lease) {
                let elements = netlink.elements(family, name, set.name)?;
                contents
                    .sets
                    .push((*set, elements.into_iter().map(|it| it.key).collect()));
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

    /// Whether the sets hold exactly these endpoints.
    pub(super) fn covers(&self, endpoints: &BTreeSet<Endpoint>) -> bool {
        (self.sets.iter()).all(|(set, keys)| *keys == set.keys(endpoints))
    }
}
