//! Transactions and queries of nftables over netlink, without `nft`.
//!
//! The kernel handles a request while it is sent, so its response never has to be awaited. Only a
//! transaction can block, behind that of another program.

use std::io;
use std::os::fd::OwnedFd;

use netlink_packet_core::{
    NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REQUEST, NLMSG_DONE, NLMSG_ERROR, NetlinkMessage,
    NetlinkPayload,
};
use netlink_packet_netfilter::nftables::{
    GenAttribute, GenMessage, NfTablesMessage, RuleAttribute, RuleMessage, TableAttribute,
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
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};

/// The largest datagram of a netlink dump.
const MAX_RESPONSE_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 16;

/// One change within a transaction.
pub(crate) type Change = (Family, NfTablesMessage);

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
        use NfTablesMessage::{DeleteSetElement, DeleteTable};
        let mut batch = encode(Family::Unspec, ControlMessage::BatchBegin, 0);
        for (family, change) in changes {
            let flags = match change {
                DeleteTable(_) | DeleteSetElement(_) => 0,
                _ => NLM_F_CREATE | NLM_F_APPEND,
            };
            batch.extend(encode(family, change, flags));
        }
        batch.extend(encode(Family::Unspec, ControlMessage::BatchEnd, 0));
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
        let response =
            NetlinkMessage::<NetfilterMessage>::deserialize(&response).map_err(io::Error::other)?;
        if let NetlinkPayload::InnerMessage(message) = response.payload
            && let NetfilterMessageInner::NfTables(NfTablesMessage::NewGen(message)) = message.inner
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

    /// Counts the rules in the `inet` and `arp` tables of this name.
    pub(crate) fn count_rules(&mut self, table: &str) -> io::Result<usize> {
        let attributes = vec![RuleAttribute::Table(table.to_owned())];
        let request = NfTablesMessage::GetRule(RuleMessage { attributes });
        let mut count = |family| {
            Ok(self
                .exchange(&encode(family, request.clone(), NLM_F_DUMP))?
                .len())
        };
        [Family::Inet, Family::ARP]
            .map(&mut count)
            .into_iter()
            .sum()
    }

    /// Returns the messages of the response, or its first error.
    fn exchange(&mut self, request: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        send(&self.0, request, SendFlags::empty())?;
        let (mut buffer, mut messages) = (vec![0; MAX_RESPONSE_BYTES], Vec::new());
        loop {
            let mut rest = match recv(&self.0, &mut buffer[..], RecvFlags::DONTWAIT) {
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

fn encode(family: Family, message: impl Into<NetfilterMessageInner>, flags: u16) -> Vec<u8> {
    let header = NetfilterHeader::new(family, 0, u8::from(NetfilterSubsystem::NfTables).into());
    let mut message = NetlinkMessage::from(NetfilterMessage::new(header, message));
    message.header.flags = NLM_F_REQUEST | flags;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    bytes
}
