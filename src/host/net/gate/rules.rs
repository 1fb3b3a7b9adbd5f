//! The gate's tables as netlink messages. Pure. `nft` lists the `inet` table like this, and the `arp`
//! table is similar:
//!
//! ```text
//! set open { type mark; flags dynamic, timeout; }     has the key 0 while the timer runs
//! chain renew { meta mark STEP add @open { ... } update @open { meta mark & 0 timeout TIME } drop; ...; drop }
//! chain prerouting { ip daddr @ipv4 meta mark & 0 != @open drop; ... }
//! chain output { oif lo meta mark & 0xffffff00 == MARK goto renew; ip saddr @ipv4 ... drop; ... }
//! ```

use std::collections::BTreeSet;
use std::net::IpAddr;

use netlink_packet_core::DefaultNla;
use netlink_packet_netfilter::NetfilterProtoFamily as Family;
use netlink_packet_netfilter::nftables::{
    Bitwise, ChainAttribute, ChainMessage, Cmp, DataAttribute, Expressions, Hook, HookNumber,
    Immediate, ListAttribute, Lookup, Meta, MetaKey, NfTablesMessage, Operator, Payload, Register,
    RuleAttribute, RuleMessage, SetAttribute, SetDescription, SetElementAttribute, SetElementList,
    SetElementMessage, SetFlags, SetMessage, TableAttribute, TableMessage, Verdict,
    VerdictAttribute,
};
use nix::libc;

use crate::net::nf_tables::Change;

/// The chains run before connection tracking and other programs' rules.
const PRIORITY: i32 = -450;
const LOOPBACK_INDEX: u32 = 1;
const REGISTER: Register = Register::Reg1;
/// A netlink attribute holds at most 64 KiB.
const ELEMENTS_PER_MESSAGE: usize = 1024;
/// Attributes of the expression `dynset`, which the netlink library lacks.
const DYNSET_NAME: u16 = 1;
const DYNSET_OPERATION: u16 = 3;
const DYNSET_KEY_REGISTER: u16 = 4;
const DYNSET_TIMEOUT: u16 = 6;

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Set {
    pub(super) name: &'static str,
    /// The number by which `nft` knows the key's type.
    key_type: u32,
    key_bytes: u32,
}

pub(super) const OPEN: Set = Set {
    name: "open",
    key_type: 19,
    key_bytes: 4,
};
pub(super) const IPV4: Set = Set {
    name: "ipv4",
    key_type: 7,
    key_bytes: 4,
};
pub(super) const IPV6: Set = Set {
    name: "ipv6",
    key_type: 8,
    key_bytes: 16,
};

/// Collects the changes of one table.
struct Table<'a> {
    family: Family,
    name: &'a str,
    changes: Vec<Change>,
}

impl<'a> Table<'a> {
    fn both(name: &'a str) -> [Self; 2] {
        [Family::Inet, Family::ARP].map(|family| Self {
            family,
            name,
            changes: Vec::new(),
        })
    }

    fn push(&mut self, message: NfTablesMessage) {
        self.changes.push(Change::new(self.family, message));
    }

    fn message(&self) -> TableMessage {
        TableMessage {
            attributes: vec![TableAttribute::Name(self.name.into())],
        }
    }

    fn add_set(&mut self, set: Set) {
        let mut attributes = vec![
            SetAttribute::Table(self.name.into()),
            SetAttribute::Name(set.name.into()),
            SetAttribute::KeyType(set.key_type),
            SetAttribute::KeyLen(set.key_bytes),
            SetAttribute::Id(set.key_type),
        ];
        if set == OPEN {
            attributes.push(SetAttribute::Flags(SetFlags::Timeout | SetFlags::Eval));
            attributes.push(SetAttribute::Description(vec![SetDescription::Size(1024)]));
        }
        self.push(NfTablesMessage::NewSet(SetMessage { attributes }));
    }

    fn add_chain(
        &mut self,
        name: &str,
        hook: Option<i32>,
        rules: impl IntoIterator<Item = Vec<Expressions>>,
    ) {
        let mut attributes = vec![
            ChainAttribute::Table(self.name.into()),
            ChainAttribute::Name(name.into()),
        ];
        if let Some(hook) = hook {
            let number = Hook::Number(HookNumber::Other(hook.cast_unsigned()));
            attributes.push(ChainAttribute::Hook(vec![
                number,
                Hook::Priority(PRIORITY.cast_unsigned()),
            ]));
            attributes.push(ChainAttribute::Type("filter".into()));
        }
        self.push(NfTablesMessage::NewChain(ChainMessage { attributes }));
        for rule in rules {
            let attributes = vec![
                RuleAttribute::Table(self.name.into()),
                RuleAttribute::Chain(name.into()),
                RuleAttribute::Expressions(rule.into_iter().map(Into::into).collect()),
            ];
            self.push(NfTablesMessage::NewRule(RuleMessage { attributes }));
        }
    }

    fn replace_elements(&mut self, set: Set, addresses: &BTreeSet<IpAddr>) {
        let attributes = vec![
            SetElementList::Table(self.name.into()),
            SetElementList::Set(set.name.into()),
        ];
        let all = SetElementMessage { attributes };
        self.push(NfTablesMessage::DeleteSetElement(all.clone()));
        let keys = addresses.iter().filter_map(|ip| match (ip, set) {
            (IpAddr::V4(ip), IPV4) => Some(value(&ip.octets())),
            (IpAddr::V6(ip), IPV6) => Some(value(&ip.octets())),
            _ => None,
        });
        let elements: Vec<_> = keys
            .map(|key| ListAttribute::Element(vec![SetElementAttribute::Key(key)]))
            .collect();
        for elements in elements.chunks(ELEMENTS_PER_MESSAGE) {
            let mut message = all.clone();
            message
                .attributes
                .push(SetElementList::Elements(elements.to_vec()));
            self.push(NfTablesMessage::NewSetElement(message));
        }
    }
}

/// Deletes the tables. Creating them first makes that succeed if they are absent.
pub(super) fn remove(name: &str) -> Vec<Change> {
    let steps = [NfTablesMessage::NewTable, NfTablesMessage::DeleteTable];
    Table::both(name)
        .map(|table| steps.map(|step| Change::new(table.family, step(table.message()))))
        .concat()
}

/// Replaces the tables. A packet with the mark `mark + n` sets the timer to the nth timeout.
pub(super) fn install(
    name: &str,
    mark: u32,
    timeouts_ms: impl Iterator<Item = u64> + Clone,
) -> Vec<Change> {
    let renewal = |(mark, ms): (u32, u64)| {
        let is_step = [meta(MetaKey::Mark), equals(&mark.to_ne_bytes())];
        // An element keeps its first timeout, and a saved rule set fails to load if an update has
        // exceeded it. `add` leaves a running timer alone.
        let create = set_timer(libc::NFT_DYNSET_OP_ADD, super::MAX_OPEN_MS);
        let restart = set_timer(libc::NFT_DYNSET_OP_UPDATE, ms);
        [
            &is_step[..],
            &masked_mark(0),
            &[create],
            &masked_mark(0),
            &[restart, discard()],
        ]
        .concat()
    };
    let renew = (mark..)
        .zip(timeouts_ms)
        .map(renewal)
        .chain([vec![discard()]]);
    let goto_renew = |interface| {
        let goto = verdict(vec![
            VerdictAttribute::Code(Verdict::Goto),
            VerdictAttribute::Chain("renew".into()),
        ]);
        let is_local = [meta(interface), equals(&LOOPBACK_INDEX.to_ne_bytes())];
        [
            is_local,
            masked_mark(0xffff_ff00),
            [equals(&mark.to_ne_bytes()), goto],
        ]
        .concat()
    };
    let [mut inet, mut arp] = Table::both(name);
    for table in [&mut inet, &mut arp] {
        table.push(NfTablesMessage::NewTable(table.message()));
        table.add_set(OPEN);
        table.add_set(IPV4);
        table.add_chain("renew", None, renew.clone());
    }
    inet.add_set(IPV6);
    let drop_ip = |set, offset| {
        let family = if set == IPV4 {
            Family::IPv4
        } else {
            Family::IPv6
        };
        [
            vec![meta(MetaKey::Nfproto), equals(&[family.into()])],
            drop_if_closed(set, offset),
        ]
        .concat()
    };
    let by_destination = [drop_ip(IPV4, 16), drop_ip(IPV6, 24)];
    inet.add_chain(
        "prerouting",
        Some(libc::NF_INET_PRE_ROUTING),
        by_destination,
    );
    // Neighbour advertisements have the advertised address as their source.
    let by_source = [
        goto_renew(MetaKey::Oif),
        drop_ip(IPV4, 12),
        drop_ip(IPV6, 8),
    ];
    inet.add_chain("output", Some(libc::NF_INET_LOCAL_OUT), by_source);
    arp.add_chain("input", Some(libc::NF_ARP_IN), [goto_renew(MetaKey::Iif)]);
    let by_sender = [drop_if_closed(IPV4, 14)];
    arp.add_chain("output", Some(libc::NF_ARP_OUT), by_sender);
    [remove(name), inet.changes, arp.changes]
        .into_iter()
        .flatten()
        .collect()
}

/// Replaces the covered addresses.
pub(super) fn cover(name: &str, addresses: &BTreeSet<IpAddr>) -> Vec<Change> {
    let [mut inet, mut arp] = Table::both(name);
    inet.replace_elements(IPV4, addresses);
    inet.replace_elements(IPV6, addresses);
    arp.replace_elements(IPV4, addresses);
    inet.changes.into_iter().chain(arp.changes).collect()
}

/// Drops a packet whose network header has a covered address at `offset`, unless the timer runs.
fn drop_if_closed(set: Set, offset: u32) -> Vec<Expressions> {
    let address = Expressions::Payload(vec![
        Payload::DestinationRegister(REGISTER),
        Payload::Base(libc::NFT_PAYLOAD_NETWORK_HEADER.cast_unsigned()),
        Payload::Offset(offset),
        Payload::Len(set.key_bytes),
    ]);
    let lookup = |set: Set, flags: i32| {
        Expressions::Lookup(vec![
            Lookup::Set(set.name.into()),
            Lookup::SourceRegister(REGISTER),
            Lookup::Flags(flags.cast_unsigned()),
        ])
    };
    [
        [address, lookup(set, 0)],
        masked_mark(0),
        [lookup(OPEN, libc::NFT_LOOKUP_F_INV), discard()],
    ]
    .concat()
}

fn set_timer(operation: i32, ms: u64) -> Expressions {
    Expressions::Other {
        expression_type: "dynset".into(),
        attributes: vec![
            DefaultNla::new(DYNSET_NAME, format!("{}\0", OPEN.name).into()),
            DefaultNla::new(DYNSET_OPERATION, operation.to_be_bytes().into()),
            DefaultNla::new(
                DYNSET_KEY_REGISTER,
                u32::from(REGISTER).to_be_bytes().into(),
            ),
            DefaultNla::new(DYNSET_TIMEOUT, ms.to_be_bytes().into()),
        ],
    }
}

fn masked_mark(mask: u32) -> [Expressions; 2] {
    let and = Expressions::Bitwise(vec![
        Bitwise::SourceRegister(REGISTER),
        Bitwise::DestinationRegister(REGISTER),
        Bitwise::Length(4),
        Bitwise::Mask(value(&mask.to_ne_bytes())),
        Bitwise::Xor(value(&[0; 4])),
    ]);
    [meta(MetaKey::Mark), and]
}

fn meta(key: MetaKey) -> Expressions {
    Expressions::Meta(vec![Meta::Key(key), Meta::DestinationRegister(REGISTER)])
}

fn equals(bytes: &[u8]) -> Expressions {
    Expressions::Cmp(vec![
        Cmp::SourceRegister(REGISTER),
        Cmp::Op(Operator::Equal),
        Cmp::Data(value(bytes)),
    ])
}

fn value(bytes: &[u8]) -> DataAttribute {
    DataAttribute::Value(bytes.to_vec())
}

fn discard() -> Expressions {
    verdict(vec![VerdictAttribute::Code(Verdict::Other(
        libc::NF_DROP.cast_unsigned(),
    ))])
}

fn verdict(attributes: Vec<VerdictAttribute>) -> Expressions {
    Expressions::Immediate(vec![
        Immediate::DestinationRegister(Register::Verdict),
        Immediate::Data(DataAttribute::Verdict(attributes)),
    ])
}
