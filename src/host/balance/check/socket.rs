//! Connects to a real server from the configured source. This is all that `TCP_CHECK` does.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

use super::timeout::{Trouble, within};
use crate::balance::config::Target;

/// Opens a TCP connection.
pub(super) async fn connect(target: &Target) -> Result<TcpStream, Trouble> {
    within(target, "connect", async {
        let socket = match target.address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        prepare(&SockRef::from(&socket), target)?;
        socket.connect(target.address).await
    })
    .await
}

/// Opens a connected UDP socket, which receives only the server's datagrams and ICMP errors.
pub(super) fn datagrams(target: &Target) -> io::Result<UdpSocket> {
    connected(target, Type::DGRAM, None)
}

/// Opens a connected socket for any protocol directly above IP.
pub(super) fn connected(
    target: &Target,
    kind: Type,
    protocol: Option<Protocol>,
) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(target.address), kind, protocol)?;
    prepare(&SockRef::from(&socket), target)?;
    socket.connect(&target.address.into())?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket.into())
}

fn prepare(socket: &SockRef<'_>, target: &Target) -> io::Result<()> {
    if let Some(interface) = &target.interface {
        socket.bind_device(Some(interface.as_bytes()))?;
    }
    if let Some(mark) = target.mark {
        socket.set_mark(mark)?;
    }
    if target.from.is_some() || target.from_port != 0 {
        let any = match target.address {
            SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        };
        // Otherwise the previous check's port stays in `TIME_WAIT` for a minute.
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::new(target.from.unwrap_or(any), target.from_port).into())?;
    }
    Ok(())
}
