//! The gate's tables as netlink messages. Pure. `nft` lists the `inet` table like this, and the `arp`
//! table is similar:
//!
//! ```text
//! set open { type mark; flags dynamic, timeout; }     has the key 0 while the timer runs
//! chain renew { meta mark STEP add @open { ... } update @open { meta mark & 0 timeout TIME } drop; ...; drop }
//! chain prerouting { ip daddr @ipv4 meta mark & 0 != @open drop; ... }
//! chain output { oif lo meta mark & 0xffffff00 == MARK goto renew; ip saddr @ipv4 ... drop; ... }
//! ```
//!
//! The tables of the run lease also cut off cgroups and ports:
//!
//! ```text
//! chain input { iif != lo meta mark & 0 != @open goto cut_in }
//! chain cut_in { CGROUP @cgroups drop; ...; tcp dport @ports drop; ... }
//! chain cut_out { CGROUP @cgroups goto refuse; ...; tcp sport @ports goto refuse; ... }
//! ```
//!
//! On `lo` they separate them only from the host's other daemons, which could be proxies. A hook
//! knows one end of a packet, so `output` notes the sender in the priority, which `lo` ignores.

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

use super::{CGROUP_TEST_STEP, Endpoint, GateLease, GateTables, cgroup_match};
use crate::net::nf_tables::Change;

/// The chains run before connection tracking and other programs' rules.
const PRIORITY: i32 = -450;
const LOOPBACK_INDEX: u32 = 1;
pub(super) const REGISTER: Register = Register::Reg1;
/// A netlink attribute holds at most 64 KiB.
const ELEMENTS_PER_MESSAGE: usize = 1024;
/// Attributes of the expression `dynset`, which the netlink library lacks.
const DYNSET_NAME: u16 = 1;
const DYNSET_OPERATION: u16 = 3;
const DYNSET_KEY_REGISTER: u16 = 4;
const DYNSET_TIMEOUT: u16 = 6;
const REJECT_TYPE: u16 = 1;
const REJECT_CODE: u16 = 2;
/// The priorities of local packets while the gate is closed.
const FROM_SERVICE: u32 = 0x5359_0001;
const FROM_DAEMON: u32 = 0x5359_0002;

#[derive(Debug, Clone, Copy, PartialEq)]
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
const IPV4: Set = Set {
    name: "ipv4",
    key_type: 7,
    key_bytes: 4,
};
const IPV6: Set = Set {
    name: "ipv6",
    key_type: 8,
    key_bytes: 16,
};

const PORTS: Set = Set {
    name: "ports",
    key_type: 13,
    key_bytes: 2,
};
const CGROUPS: Set = Set {
    name: "cgroups",
    key_type: cgroup_match::KEY_TYPE,
    key_bytes: 4,
};
/// The guard's cgroup, in which the daemon and its agents run too.
const OWN_CGROUP: Set = Set {
    name: "own",
    ..CGROUPS
};
const LOCAL_USERS: Set = Set {
    name: "users",
    ..CGROUPS
};
/// The cgroups of logins and of systemd. Any other socket belongs to a daemon.
const BYSTANDERS: Set = Set {
    name: "bystanders",
    ..CGROUPS
};
/// The cgroups of the daemons that run inside those.
const DAEMONS: Set = Set {
    name: "daemons",
    ..CGROUPS
};

impl Set {
    /// Returns the keys of the endpoints that belong in this set.
    pub(super) fn keys(self, endpoints: &BTreeSet<Endpoint>) -> BTreeSet<Vec<u8>> {
        let key = |endpoint: &Endpoint| match (endpoint, self) {
            (Endpoint::Address(IpAddr::V4(ip)), IPV4) => Some(ip.octets().into()),
            (Endpoint::Address(IpAddr::V6(ip)), IPV6) => Some(ip.octets().into()),
            (Endpoint::Port(port), PORTS) => Some(port.to_be_bytes().into()),
            (Endpoint::Cgroup(id), CGROUPS | OWN_CGROUP | BYSTANDERS | DAEMONS)
            | (Endpoint::LocalUser(id), LOCAL_USERS) => Some(cgroup_match::key(*id).into()),
            _ => None,
        };
        endpoints.iter().filter_map(key).collect()
    }
}

/// Returns the sets that say what a table covers.
pub(super) fn endpoint_sets(family: Family, lease: GateLease) -> &'static [Set] {
    match (family, lease) {
        (Family::ARP, _) => &[IPV4],
        (_, GateLease::Short) => &[IPV4, IPV6],
        (_, GateLease::Run) => &[IPV4, IPV6, CGROUPS, LOCAL_USERS, PORTS],
    }
}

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
        } else if set.key_type == cgroup_match::KEY_TYPE {
            attributes.push(SetAttribute::UserData(cgroup_match::set_user_data()));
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

    fn replace_elements(&mut self, set: Set, endpoints: &BTreeSet<Endpoint>) {
        let attributes = vec![
            SetElementList::Table(self.name.into()),
            SetElementList::Set(set.name.into()),
        ];
        let all = SetElementMessage { attributes };
        self.push(NfTablesMessage::DeleteSetElement(all.clone()));
        let elements: Vec<_> = (set.keys(endpoints).iter())
            .map(|key| ListAttribute::Element(vec![SetElementAttribute::Key(value(key))]))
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
    tables: GateTables,
    timeouts_ms: impl Iterator<Item = u64> + Clone,
) -> Vec<Change> {
    let (name, mark) = (&tables.name(), tables.mark);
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
        let is_local = [meta(interface), equals(&LOOPBACK_INDEX.to_ne_bytes())];
        [
            is_local,
            masked_mark(0xffff_ff00),
            [equals(&mark.to_ne_bytes()), goto("renew")],
        ]
        .concat()
    };
    let [mut inet, mut arp] = Table::both(name);
    for table in [&mut inet, &mut arp] {
        table.push(NfTablesMessage::NewTable(table.message()));
        table.add_set(OPEN);
        for set in endpoint_sets(table.family, tables.lease) {
            table.add_set(*set);
        }
        table.add_chain("renew", None, renew.clone());
    }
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
    let mut output = vec![
        goto_renew(MetaKey::Oif),
        drop_ip(IPV4, 12),
        drop_ip(IPV6, 8),
    ];
    if tables.lease == GateLease::Run {
        add_service_chains(&mut inet);
        let test_mark = (mark | CGROUP_TEST_STEP).to_ne_bytes();
        output.insert(
            0,
            vec![meta(MetaKey::Mark), equals(&test_mark), goto("test")],
        );
        output.push(goto_if_closed(MetaKey::Oif, Operator::NotEqual, "cut_out"));
        output.push(goto_if_closed(MetaKey::Oif, Operator::Equal, "local_out"));
    }
    inet.add_chain("output", Some(libc::NF_INET_LOCAL_OUT), output);
    arp.add_chain("input", Some(libc::NF_ARP_IN), [goto_renew(MetaKey::Iif)]);
    let by_sender = [drop_if_closed(IPV4, 14)];
    arp.add_chain("output", Some(libc::NF_ARP_OUT), by_sender);
    [remove(name), inet.changes, arp.changes]
        .into_iter()
        .flatten()
        .collect()
}

/// Adds the chains that cut off cgroups and ports.
fn add_service_chains(inet: &mut Table<'_>) {
    let by_cgroup = |set, verdict: Expressions| {
        let rule = move |load| [load, [lookup(set, 0), verdict.clone()]].concat();
        cgroup_match::load_keys().map(rule)
    };
    let is_protocol = |number: i32| [meta(MetaKey::L4Proto), equals(&[number as u8])];
    let by_service = |port_offset, verdict: Expressions| {
        let port = payload(libc::NFT_PAYLOAD_TRANSPORT_HEADER, port_offset, PORTS);
        let by_port = [libc::IPPROTO_TCP, libc::IPPROTO_UDP].map(|it| {
            [
                &is_protocol(it)[..],
                &[port.clone(), lookup(PORTS, 0), verdict.clone()],
            ]
            .concat()
        });
        by_cgroup(CGROUPS, verdict).chain(by_port)
    };
    // A connection that is only silenced would deliver its old data once the gate has opened.
    let reset = reject(libc::NFT_REJECT_TCP_RST, None);
    let reset = [&is_protocol(libc::IPPROTO_TCP)[..], &[reset]].concat();
    inet.add_set(OWN_CGROUP);
    inet.add_set(BYSTANDERS);
    inet.add_set(DAEMONS);
    inet.add_chain("test", None, by_cgroup(OWN_CGROUP, discard()));
    inet.add_chain("refuse", None, [reset.clone(), vec![discard()]]);
    inet.add_chain("cut_out", None, by_service(0, goto("refuse")));
    inet.add_chain("cut_in", None, by_service(2, discard()));

    // A stop that waited for a local resolver's answer might miss its timeout.
    let code = DefaultNla::new(REJECT_CODE, vec![libc::NFT_REJECT_ICMPX_PORT_UNREACH as u8]);
    let unreachable = reject(libc::NFT_REJECT_ICMPX_UNREACH, Some(code));
    inet.add_chain("refuse_local", None, [reset, vec![unreachable]]);
    let by_party = |if_service, if_daemon: Expressions| {
        // The root is never in the set, so this matches each packet that has a socket.
        let is_other = [
            lookup(BYSTANDERS, libc::NFT_LOOKUP_F_INV),
            if_daemon.clone(),
        ];
        let others = cgroup_match::load_keys().take(1);
        by_cgroup(CGROUPS, if_service)
            .chain(by_cgroup(OWN_CGROUP, accept()))
            .chain(by_cgroup(LOCAL_USERS, accept()))
            .chain(by_cgroup(DAEMONS, if_daemon))
            .chain(by_cgroup(BYSTANDERS, accept()))
            .chain(others.map(move |load| [load, is_other.clone()].concat()))
    };
    inet.add_chain("from_service", None, [set_priority(FROM_SERVICE)]);
    inet.add_chain("from_daemon", None, [set_priority(FROM_DAEMON)]);
    let by_sender = by_party(goto("from_service"), goto("from_daemon"));
    inet.add_chain("local_out", None, by_sender);
    inet.add_chain("to_service", None, by_service(2, goto("refuse_local")));
    inet.add_chain("to_daemon", None, by_party(accept(), goto("refuse_local")));
    let by_priority = [(FROM_DAEMON, "to_service"), (FROM_SERVICE, "to_daemon")];
    let by_priority = by_priority.map(|(it, chain)| {
        vec![
            meta(MetaKey::Priority),
            equals(&it.to_ne_bytes()),
            goto(chain),
        ]
    });
    inet.add_chain("local_in", None, by_priority);
    let input = [
        goto_if_closed(MetaKey::Iif, Operator::NotEqual, "cut_in"),
        goto_if_closed(MetaKey::Iif, Operator::Equal, "local_in"),
    ];
    inet.add_chain("input", Some(libc::NF_INET_LOCAL_IN), input);
}

/// Replaces the covered endpoints.
pub(super) fn cover(tables: GateTables, endpoints: &BTreeSet<Endpoint>) -> Vec<Change> {
    let name = tables.name();
    let changes = Table::both(&name).map(|mut table| {
        for set in endpoint_sets(table.family, tables.lease) {
            table.replace_elements(*set, endpoints);
        }
        table.changes
    });
    changes.concat()
}

/// Names the guard's cgroup, whose packets are dropped if they have the mark of the test, and those that
/// tell logins from daemons.
pub(super) fn set_host_cgroups(
    tables: GateTables,
    own: u64,
    bystanders: &BTreeSet<Endpoint>,
    daemons: &BTreeSet<Endpoint>,
) -> Vec<Change> {
    let name = tables.name();
    let [mut inet, _] = Table::both(&name);
    inet.replace_elements(OWN_CGROUP, &[Endpoint::Cgroup(own)].into());
    inet.replace_elements(BYSTANDERS, bystanders);
    inet.replace_elements(DAEMONS, daemons);
    inet.changes
}

/// `to_loopback` says how the packet's interface must compare with `lo`.
fn goto_if_closed(interface: MetaKey, to_loopback: Operator, chain: &str) -> Vec<Expressions> {
    [
        [
            meta(interface),
            compare(to_loopback, &LOOPBACK_INDEX.to_ne_bytes()),
        ],
        masked_mark(0),
        [lookup(OPEN, libc::NFT_LOOKUP_F_INV), goto(chain)],
    ]
    .concat()
}

fn set_priority(priority: u32) -> Vec<Expressions> {
    vec![
        Expressions::Immediate(vec![
            Immediate::DestinationRegister(REGISTER),
            Immediate::Data(value(&priority.to_ne_bytes())),
        ]),
        Expressions::Meta(vec![
            Meta::Key(MetaKey::Priority),
            Meta::SourceRegister(REGISTER),
        ]),
    ]
}

fn reject(kind: i32, code: Option<DefaultNla>) -> Expressions {
    let kind = DefaultNla::new(REJECT_TYPE, kind.to_be_bytes().into());
    Expressions::Other {
        expression_type: "reject".into(),
        attributes: std::iter::once(kind).chain(code).collect(),
    }
}

/// Drops a packet whose network header has a covered address at `offset`, unless the timer runs.
fn drop_if_closed(set: Set, offset: u32) -> Vec<Expressions> {
    let address = payload(libc::NFT_PAYLOAD_NETWORK_HEADER, offset, set);
    [
        [address, lookup(set, 0)],
        masked_mark(0),
        [lookup(OPEN, libc::NFT_LOOKUP_F_INV), discard()],
    ]
    .concat()
}

/// Loads a key for `set` from a header.
fn payload(header: i32, offset: u32, set: Set) -> Expressions {
    Expressions::Payload(vec![
        Payload::DestinationRegister(REGISTER),
        Payload::Base(header.cast_unsigned()),
        Payload::Offset(offset),
        Payload::Len(set.key_bytes),
    ])
}

fn lookup(set: Set, flags: i32) -> Expressions {
    Expressions::Lookup(vec![
        Lookup::Set(set.name.into()),
        Lookup::SourceRegister(REGISTER),
        Lookup::Flags(flags.cast_unsigned()),
    ])
}

fn goto(chain: &str) -> Expressions {
    verdict(vec![
        VerdictAttribute::Code(Verdict::Goto),
        VerdictAttribute::Chain(chain.into()),
    ])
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
    compare(Operator::Equal, bytes)
}

fn compare(operator: Operator, bytes: &[u8]) -> Expressions {
    Expressions::Cmp(vec![
        Cmp::SourceRegister(REGISTER),
        Cmp::Op(operator),
        Cmp::Data(value(bytes)),
    ])
}

fn value(bytes: &[u8]) -> DataAttribute {
    DataAttribute::Value(bytes.to_vec())
}

fn discard() -> Expressions {
    final_verdict(libc::NF_DROP)
}

fn accept() -> Expressions {
    final_verdict(libc::NF_ACCEPT)
}

fn final_verdict(code: i32) -> Expressions {
    verdict(vec![VerdictAttribute::Code(Verdict::Other(
        code.cast_unsigned(),
    ))])
}

fn verdict(attributes: Vec<VerdictAttribute>) -> Expressions {
    Expressions::Immediate(vec![
        Immediate::DestinationRegister(Register::Verdict),
        Immediate::Data(DataAttribute::Verdict(attributes)),
    ])
}
