//! Conntrack queries for a virtual server: counts connections per server and deletes those of
//! removed servers.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, PoisonError};

use netlink_packet_netfilter::conntrack::{
    ConntrackAttribute, ConntrackMessage, IPTuple, ProtoInfo, ProtoInfoTCP, ProtoTuple, Tuple,
};
use netlink_packet_netfilter::{
    NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily,
};
use netlink_proto::sys::protocols::NETLINK_NETFILTER;
use nix::errno::Errno;
use tokio::sync::OnceCell;

use super::text::Family;
use crate::balance::dataplane::netlink::NetlinkSocket;
use crate::balance::table::{Frontend, Protocol, Server, Table};

/// The kernel's value for the TCP state `ESTABLISHED`.
const ESTABLISHED: u8 = 3;

/// A connection with destination NAT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TrackedConnection {
    protocol: u8,
    /// Original destination.
    original_dest: SocketAddr,
    /// The real server.
    server: SocketAddr,
    /// Whether the connection is established.
    is_active: bool,
    /// Original tuple, which identifies the entry.
    name: Vec<Tuple>,
}

impl TrackedConnection {
    fn parse(message: &NetfilterMessage) -> Option<Self> {
        let NetfilterMessageInner::Conntrack(ConntrackMessage::New(attributes)) = &message.inner
        else {
            return None;
        };
        let (mut original, mut reply, mut state) = (None, None, None);
        for attribute in attributes {
            match attribute {
                ConntrackAttribute::CtaTupleOrig(tuple) => original = Some(tuple),
                ConntrackAttribute::CtaTupleReply(tuple) => reply = Some(tuple),
                ConntrackAttribute::CtaProtoInfo(info) => state = tcp_state(info),
                _ => {}
            }
        }
        let (original, reply) = (original?, reply?);
        let (protocol, _, original_dest) = tuple_endpoints(original)?;
        let (_, server, _) = tuple_endpoints(reply)?;
        (original_dest != server).then(|| Self {
            protocol,
            original_dest,
            server,
            is_active: state.is_none_or(|state| state == ESTABLISHED),
            name: original.clone(),
        })
    }

    /// Whether the connection is addressed to this virtual server. A firewall mark front end never
    /// matches, because conntrack entries do not include the packet's mark.
    fn belongs_to(&self, table: &Table) -> bool {
        let protocol = match table.protocol {
            Protocol::Tcp => 6,
            Protocol::Udp => 17,
            Protocol::Sctp => 132,
        };
        self.protocol == protocol
            && table.fronts.iter().any(|frontend| match frontend {
                Frontend::Address(ip, port) => {
                    *ip == self.original_dest.ip()
                        && (*port == 0 || *port == self.original_dest.port())
                }
                Frontend::Mark { .. } => false,
            })
    }

    fn is_served_by(&self, server: &Server) -> bool {
        let port = if server.port == 0 {
            self.original_dest.port()
        } else {
            server.port
        };
        self.server == SocketAddr::new(server.ip, port)
    }
}

fn tcp_state(info: &[ProtoInfo]) -> Option<u8> {
    let tcp = info.iter().find_map(|info| match info {
        ProtoInfo::TCP(tcp) => Some(tcp),
        _ => None,
    })?;
    tcp.iter().find_map(|tcp| match tcp {
        ProtoInfoTCP::State(state) => Some(*state),
        _ => None,
    })
}

/// Returns the protocol, source and destination.
fn tuple_endpoints(tuple: &[Tuple]) -> Option<(u8, SocketAddr, SocketAddr)> {
    let (mut from, mut to): (Option<IpAddr>, Option<IpAddr>) = (None, None);
    let (mut protocol, mut from_port, mut to_port) = (None, None, None);
    for part in tuple {
        match part {
            Tuple::Ip(ips) => {
                for ip in ips {
                    match ip {
                        IPTuple::SourceAddress(ip) => from = Some(*ip),
                        IPTuple::DestinationAddress(ip) => to = Some(*ip),
                        _ => {}
                    }
                }
            }
            Tuple::Proto(parts) => {
                for part in parts {
                    match part {
                        ProtoTuple::Protocol(number) => protocol = Some(u8::from(*number)),
                        ProtoTuple::SourcePort(port) => from_port = Some(*port),
                        ProtoTuple::DestinationPort(port) => to_port = Some(*port),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    let from = SocketAddr::new(from?, from_port?);
    Some((protocol?, from, SocketAddr::new(to?, to_port?)))
}

fn message(family: Family, inner: ConntrackMessage) -> NetfilterMessage {
    let family = match family {
        Family::V4 => NetfilterProtoFamily::IPv4,
        Family::V6 => NetfilterProtoFamily::IPv6,
    };
    NetfilterMessage::new(NetfilterHeader::new(family, 0, 0), inner)
}

/// Lists all connections of one family that have destination NAT.
async fn list_connections(
    socket: &NetlinkSocket<NetfilterMessage>,
    family: Family,
) -> io::Result<Vec<TrackedConnection>> {
    let response = socket
        .dump(message(family, ConntrackMessage::Get(Vec::new())))
        .await?;
    Ok(response
        .iter()
        .filter_map(TrackedConnection::parse)
        .collect())
}

/// Shares dumps among concurrent updates, because each one walks the kernel's whole hash table.
#[derive(Debug, Default)]
pub(super) struct SharedDumps(
    std::sync::Mutex<BTreeMap<Family, Arc<OnceCell<Arc<[TrackedConnection]>>>>>,
);

impl SharedDumps {
    /// Returns a dump that began after this call.
    async fn next(&self, family: Family) -> io::Result<Arc<[TrackedConnection]>> {
        let upcoming = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let shared = Arc::clone(upcoming().entry(family).or_default());
        let dump = || async {
            // Lets the other tables of the same transaction join.
            tokio::task::yield_now().await;
            upcoming().remove(&family);
            list_connections(&NetlinkSocket::open(NETLINK_NETFILTER)?, family)
                .await
                .map(Arc::from)
        };
        shared.get_or_try_init(dump).await.cloned()
    }
}

/// Counts the active connections of each server.
pub(super) async fn count_connections(table: &Table) -> io::Result<Vec<u32>> {
    let socket = NetlinkSocket::open(NETLINK_NETFILTER)?;
    let mut counts = vec![0; table.servers.len()];
    let marked = |f: &Frontend| matches!(f, Frontend::Mark { .. });
    let any_mark = table.fronts.iter().any(marked);
    for family in Family::BOTH {
        if !table
            .servers
            .iter()
            .any(|s| Family::from_ip(s.ip) == family)
        {
            continue;
        }
        for tracked in list_connections(&socket, family).await? {
            let is_ours = tracked.is_active && (any_mark || tracked.belongs_to(table));
            let index = table.servers.iter().position(|s| tracked.is_served_by(s));
            if let Some(index) = index.filter(|_| is_ours) {
                counts[index] += 1;
            }
        }
    }
    Ok(counts)
}

/// Deletes the conntrack entries of removed servers. The client's next packet then goes to another
/// server, which resets the connection so that the client reconnects immediately. Connections to a
/// firewall mark front end cannot be matched to the table, so they are identified by the server
/// addresses in `removed`.
pub(super) async fn delete_connections(
    dumps: &SharedDumps,
    table: &Table,
    family: Family,
    removed: &[SocketAddr],
) -> io::Result<()> {
    let socket = NetlinkSocket::open(NETLINK_NETFILTER)?;
    for tracked in dumps.next(family).await?.iter() {
        let is_configured = table.servers.iter().any(|s| tracked.is_served_by(s));
        let at = |removed: &SocketAddr| {
            removed.ip() == tracked.server.ip()
                && [0, tracked.server.port()].contains(&removed.port())
        };
        if is_configured || !(tracked.belongs_to(table) || removed.iter().any(at)) {
            continue;
        }
        let name = vec![ConntrackAttribute::CtaTupleOrig(tracked.name.clone())];
        match socket
            .execute(message(family, ConntrackMessage::Delete(name)))
            .await
        {
            // The connection has already closed.
            Err(e) if e.raw_os_error() == Some(Errno::ENOENT as i32) => {}
            response => response?,
        }
    }
    Ok(())
}
