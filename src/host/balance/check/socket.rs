//! Connects to a real server from the configured source. This is all that `TCP_CHECK` does.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

use super::timeout::{CheckError, with_timeout};
use crate::balance::config::CheckTarget;

/// Opens a TCP connection.
pub(super) async fn connect(target: &CheckTarget) -> Result<TcpStream, CheckError> {
    with_timeout(target, "connect", async {
        let socket = match target.address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        configure_socket(&SockRef::from(&socket), target)?;
        socket.connect(target.address).await
    })
    .await
}

/// Opens a connected UDP socket, which receives only the server's datagrams and ICMP errors.
pub(super) fn connect_udp(target: &CheckTarget) -> io::Result<UdpSocket> {
    let socket = connect_socket(target, Type::DGRAM, None)?;
    // By default the kernel reports a closed port, but not an unreachable host.
    match target.address {
        SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4RecvErr, &true)?,
        SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvErr, &true)?,
    }
    Ok(socket)
}

/// Opens a connected socket for any protocol directly above IP.
pub(super) fn connect_socket(
    target: &CheckTarget,
    kind: Type,
    protocol: Option<Protocol>,
) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(target.address), kind, protocol)?;
    configure_socket(&SockRef::from(&socket), target)?;
    socket.connect(&target.address.into())?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket.into())
}

fn configure_socket(socket: &SockRef<'_>, target: &CheckTarget) -> io::Result<()> {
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
        // With a fixed source port, the previous check's connection stays in `TIME_WAIT` for a
        // minute, so allow the port to be reused.
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::new(target.from.unwrap_or(any), target.from_port).into())?;
    }
    Ok(())
}
