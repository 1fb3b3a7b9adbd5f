//! Tests a peer's ports with new connections, because a firewall usually lets established ones pass.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};

use super::{Fault, FaultKind};
use crate::link::{self, ECHO_REPLY, ECHO_REQUEST, LATE_REPLY_TIMEOUT};
use crate::raft::{Member, Raft};
use crate::rpc::lease_address;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Returns what is wrong between this node and a peer.
pub async fn test_peer(raft: &Raft, peer: &Member) -> Option<Fault> {
    let (carries_requests, closed) = tokio::join!(
        passes(|| raft.test_both_connections(peer.id)),
        join_all(peer.addresses.iter().map(|it| closed_ports(*it)))
    );
    let closed = closed.concat().join(", ");
    let cause = match (closed.is_empty(), carries_requests) {
        (true, true) => return None,
        (true, false) => "large packets are dropped (MTU), or the peer cannot connect back".into(),
        (false, _) => format!("no response at {closed}"),
    };
    let kind = if carries_requests {
        FaultKind::Port
    } else {
        FaultKind::Link
    };
    Some(Fault::new(kind, peer.name.as_str(), &cause))
}

async fn closed_ports(rpc: SocketAddr) -> Vec<String> {
    let lease = lease_address(rpc);
    let open = tokio::join!(
        passes(|| async { link::dial_marked(rpc).await.is_ok() }),
        passes(|| async { link::dial(lease).await.is_ok() }),
        passes(|| async { echo(lease).await.is_ok() }),
    );
    let all = [
        ("TCP", rpc, open.0),
        ("TCP", lease, open.1),
        ("UDP", lease, open.2),
    ];
    let closed = all.into_iter().filter(|(.., is_open)| !is_open);
    closed
        .map(|(protocol, address, _)| format!("{protocol} {address}"))
        .collect()
}

/// Repeats a test for longer than a reload of the peer takes.
async fn passes<F: Future<Output = bool>>(test: impl Fn() -> F) -> bool {
    let passed = async {
        while !test().await {
            sleep(RETRY_INTERVAL).await;
        }
    };
    timeout(LATE_REPLY_TIMEOUT, passed).await.is_ok()
}

async fn echo(address: SocketAddr) -> io::Result<()> {
    let any: std::net::IpAddr = match address {
        SocketAddr::V4(_) => [0_u8; 4].into(),
        SocketAddr::V6(_) => [0_u8; 16].into(),
    };
    let source = link::source_address(address).await;
    let socket = UdpSocket::bind(source.unwrap_or(SocketAddr::new(any, 0))).await?;
    socket.connect(address).await?;
    let mut reply = [0; ECHO_REPLY.len()];
    while reply != ECHO_REPLY {
        socket.send(ECHO_REQUEST).await?;
        timeout(RETRY_INTERVAL, socket.recv(&mut reply))
            .await
            .unwrap_or(Ok(0))?;
    }
    Ok(())
}
