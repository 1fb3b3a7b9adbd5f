//! Transactions and queries of nftables over netlink, without `nft`.
//!
//! The kernel handles a request while it is sent, so its response never has to be awaited. Only a
//! transaction can block, behind that of another program.

use std::io;
use std::os::fd::OwnedFd;

use netlink_packet_core::{
    NLA_HEADER_SIZE, NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REQUEST, NLMSG_DONE,
    NLMSG_ERROR, NetlinkMessage, NetlinkPayload, NlasIterator,
};
use netlink_packet_netfilter::nftables::{
    GenAttribute, GenMessage, NfTablesMessage, SetElementList, SetElementMessage, TableAttribute,
    TableMessage,
};
use netlink_packet_netfilter::none::ControlMessage;
use netlink_packet_netfilter::{
    NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily as Family,
    NetfilterSubsystem,
};
use nix::sys::socket::{
    AddressFamily, SockFlag, SockProtocol, SockType, setsockopt, socket, sockopt,
};
use rustix::buffer::spare_capacity;
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};

/// The largest datagram of a netlink dump.
const MAX_RESPONSE_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 16;
const NFTA_TABLE_FLAGS: u16 = 2;
const NFTA_RULE_CHAIN: u16 = 2;
const NFTA_RULE_EXPRESSIONS: u16 = 4;
const NFTA_EXPR_NAME: u16 = 1;
const NFTA_SET_ELEM_LIST_ELEMENTS: u16 = 3;
const NFTA_LIST_ELEM: u16 = 1;
const NFTA_SET_ELEM_KEY: u16 = 1;
const NFTA_SET_ELEM_EXPIRATION: u16 = 5;
const NFTA_DATA_VALUE: u16 = 1;

/// One change within a transaction. It is encoded at once, because the guard's allocator would keep
/// the memory of hundreds of message trees.
#[derive(Debug, Clone)]
pub(crate) struct Change {
    bytes: Vec<u8>,
    adds_rule: bool,
}

impl Change {
    pub(crate) fn new(family: Family, message: NfTablesMessage) -> Self {
        let flags = match message {
            NfTablesMessage::DeleteTable(_) | NfTablesMessage::DeleteSetElement(_) => 0,
            _ => NLM_F_CREATE | NLM_F_APPEND,
        };
        Self {
            adds_rule: matches!(message, NfTablesMessage::NewRule(_)),
            bytes: encode(family, message, flags),
        }
    }

    /// Returns the outline of the rule that this change adds, if any.
    pub(crate) fn rule(&self) -> Option<RuleOutline> {
        self.adds_rule
            .then(|| RuleOutline::parse(&self.bytes[HEADER_BYTES + 4..]))
    }
}

/// The names of a rule's chain and expressions. Unlike the expressions' attributes, every kernel
/// returns them as they were sent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RuleOutline(Vec<u8>);

impl RuleOutline {
    pub(crate) fn parse(attributes: &[u8]) -> Self {
        let expressions = values(attributes, NFTA_RULE_EXPRESSIONS)
            .flat_map(|it| values(it, NFTA_LIST_ELEM))
            .flat_map(|it| values(it, NFTA_EXPR_NAME));
        let names = values(attributes, NFTA_RULE_CHAIN).chain(expressions);
        Self(names.flatten().copied().collect())
    }
}

/// Whether the table with these attributes has a flag, such as `dormant`.
pub(crate) fn has_table_flags(attributes: &[u8]) -> bool {
    values(attributes, NFTA_TABLE_FLAGS).any(|it| it != [0; 4])
}

/// An element of a set.
#[derive(Debug)]
pub(crate) struct SetElement {
    pub(crate) key: Vec<u8>,
    pub(crate) expires: bool,
}

impl SetElement {
    fn parse(attributes: &[u8]) -> Self {
        let mut keys =
            values(attributes, NFTA_SET_ELEM_KEY).flat_map(|it| values(it, NFTA_DATA_VALUE));
        Self {
            key: keys.next().unwrap_or_default().to_vec(),
            expires: values(attributes, NFTA_SET_ELEM_EXPIRATION)
                .next()
                .is_some(),
        }
    }
}

/// Returns the values of the netlink attributes of one kind.
fn values(attributes: &[u8], kind: u16) -> impl Iterator<Item = &[u8]> {
    let all = NlasIterator::new(attributes).map_while(Result::ok);
    all.filter(move |it| it.kind() == kind).filter_map(|it| {
        let end = usize::from(it.length());
        it.into_inner().get(NLA_HEADER_SIZE..end)
    })
}

/// A netlink socket for nftables, for one caller at a time.
#[derive(Debug)]
pub(crate) struct NfTables(OwnedFd);

impl NfTables {
    pub(crate) fn open() -> io::Result<Self> {
        let protocol = SockProtocol::NetlinkNetFilter;
        Ok(Self(socket(
            AddressFamily::Netlink,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            protocol,
        )?))
    }

    /// Applies all changes or none.
    pub(crate) fn commit(&mut self, changes: Vec<Change>) -> io::Result<()> {
        let mut messages = vec![encode(Family::Unspec, ControlMessage::BatchBegin, 0)];
        messages.extend(changes.into_iter().map(|it| it.bytes));
        messages.push(encode(Family::Unspec, ControlMessage::BatchEnd, 0));
        let batch = messages.concat();
        // A transaction is one datagram. In a user namespace, the default size has to do.
        let _ = setsockopt(&self.0, sockopt::SndBufForce, &batch.len());
        self.exchange(&batch).map(drop)
    }

    /// Returns a number that every transaction in this network namespace changes.
    pub(crate) fn generation(&mut self) -> io::Result<u32> {
        let request = NfTablesMessage::GetGen(GenMessage {
            attributes: Vec::new(),
        });
        let response = self.exchange(&encode(Family::Unspec, request, 0))?.concat();
        if let NfTablesMessage::NewGen(message) = decode(&response)?
            && let Some(GenAttribute::Id(id)) = message.attributes.first()
        {
            return Ok(*id);
        }
        Err(io::Error::other("the kernel's response has no generation"))
    }

    /// Whether a table certainly does not exist.
    pub(crate) fn lacks_table(&mut self, family: Family, name: &str) -> bool {
        let attributes = vec![TableAttribute::Name(name.to_owned())];
        let request = encode(
            family,
            NfTablesMessage::GetTable(TableMessage { attributes }),
            0,
        );
        self.exchange(&request)
            .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    /// Runs a query. Returns the objects without the headers, which differ between responses.
    pub(crate) fn query(
        &mut self,
        family: Family,
        request: NfTablesMessage,
    ) -> io::Result<Vec<Vec<u8>>> {
        let flags = match request {
            NfTablesMessage::GetTable(_) => 0,
            _ => NLM_F_DUMP,
        };
        let messages = self.exchange(&encode(family, request, flags))?;
        let body = |message: Vec<u8>| message.into_iter().skip(HEADER_BYTES + 4).collect();
        Ok(messages.into_iter().map(body).collect())
    }

    /// Returns the elements of a set.
    pub(crate) fn elements(
        &mut self,
        family: Family,
        table: &str,
        set: &str,
    ) -> io::Result<Vec<SetElement>> {
        let attributes = vec![
            SetElementList::Table(table.into()),
            SetElementList::Set(set.into()),
        ];
        let request = NfTablesMessage::GetSetElement(SetElementMessage { attributes });
        // The netlink library's parser needs seconds for a thousand elements.
        let messages = self.query(family, request)?;
        let lists = messages
            .iter()
            .flat_map(|it| values(it, NFTA_SET_ELEM_LIST_ELEMENTS));
        let elements = lists.flat_map(|it| values(it, NFTA_LIST_ELEM));
        Ok(elements.map(SetElement::parse).collect())
    }

    /// Returns the messages of the response, or its first error.
    fn exchange(&mut self, request: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        send(&self.0, request, SendFlags::empty())?;
        let (mut buffer, mut messages) = (Vec::with_capacity(MAX_RESPONSE_BYTES), Vec::new());
        loop {
            buffer.clear();
            let mut rest = match recv(&self.0, spare_capacity(&mut buffer), RecvFlags::DONTWAIT) {
                Ok((length, _)) => &buffer[..length],
                Err(Errno::AGAIN) => return messages.into_iter().collect(),
                // The socket must be drained before the next request.
                Err(Errno::NOBUFS) => {
                    messages.push(Err(Errno::NOBUFS.into()));
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            while let Some(&[a, b, c, d, e, f, .., w, x, y, z]) =
                rest.first_chunk::<{ HEADER_BYTES + 4 }>()
            {
                let length = (u32::from_ne_bytes([a, b, c, d]) as usize).next_multiple_of(4);
                let (message, next) = rest.split_at(length.clamp(HEADER_BYTES, rest.len()));
                match (u16::from_ne_bytes([e, f]), i32::from_ne_bytes([w, x, y, z])) {
                    (NLMSG_DONE | NLMSG_ERROR, 0..) => {}
                    (NLMSG_DONE | NLMSG_ERROR, code) => {
                        messages.push(Err(io::Error::from_raw_os_error(-code)))
                    }
                    _ => messages.push(Ok(message.to_vec())),
                }
                rest = next;
            }
        }
    }
}

fn decode(bytes: &[u8]) -> io::Result<NfTablesMessage> {
    let response =
        NetlinkMessage::<NetfilterMessage>::deserialize(bytes).map_err(io::Error::other)?;
    if let NetlinkPayload::InnerMessage(message) = response.payload
        && let NetfilterMessageInner::NfTables(message) = message.inner
    {
        return Ok(message);
    }
    Err(io::Error::other(
        "the kernel's response is not about nftables",
    ))
}

fn encode(family: Family, message: impl Into<NetfilterMessageInner>, flags: u16) -> Vec<u8> {
    let header = NetfilterHeader::new(family, 0, u8::from(NetfilterSubsystem::NfTables).into());
    let mut message = NetlinkMessage::from(NetfilterMessage::new(header, message));
    message.header.flags = NLM_F_REQUEST | flags;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    bytes
}
