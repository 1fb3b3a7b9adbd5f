//! What all connections between nodes share: how they are opened, and how slow they may be.
//!
//! Inputs: a peer's address, TLS parameters, measured round trips.
//!
//! Outputs: TLS connections whose timeouts fit their link.
//!
//! Side effects: opens sockets.

mod source;

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(crate) use source::{connect_from, set_member_addresses, source_address};

/// From this many members on, learners send and get fewer messages.
pub(crate) const LARGE_CLUSTER_MEMBERS: usize = 12;

/// The longest round trip to which timeouts adapt. A slower link counts as broken.
pub(crate) const MAX_ROUND_TRIP_MS: u64 = 4_000;
/// How long a reply is awaited if waiting delays nothing else.
pub(crate) const LATE_REPLY_TIMEOUT: Duration = Duration::from_millis(MAX_ROUND_TRIP_MS + 1_000);
/// Timeout of the TCP and TLS handshakes together, which take two round trips.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(3 * MAX_ROUND_TRIP_MS);
/// Delay between parallel connection attempts.
const REDIAL_DELAY: Duration = Duration::from_millis(200);
/// Delay before heartbeats also try the RPC port.
const DETOUR_DELAY: Duration = Duration::from_millis(300);
/// The first byte of a heartbeat connection to the RPC port. No TLS record begins with it.
const HEARTBEAT_MARKER: u8 = 1;
/// The datagrams that test a lease port. The reply is no longer, and is not itself a request.
pub(crate) const ECHO_REQUEST: &[u8] = b"systole echo?";
pub(crate) const ECHO_REPLY: &[u8] = b"systole echo!";
/// Maximum number of parallel connection attempts.
const MAX_DIALS: usize = 6;

/// The round-trip time that a link has sustained. One late reply, as after an interruption or a
/// pause of the process, does not raise it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RoundTrip {
    last_ms: u64,
    sustained_ms: u64,
}

impl RoundTrip {
    pub(crate) fn record(&mut self, ms: u64) {
        self.sustained_ms = ms.min(self.last_ms).min(MAX_ROUND_TRIP_MS);
        self.last_ms = ms;
    }

    pub(crate) fn ms(&self) -> u64 {
        self.sustained_ms
    }
}

/// Opens a TLS connection. The kernel drops it once data has been unacknowledged for
/// `unacked_timeout` plus three of the link's round trips.
pub(crate) async fn connect_tls(
    dialing: impl Future<Output = io::Result<TcpStream>>,
    name: ServerName<'static>,
    config: Arc<ClientConfig>,
    unacked_timeout: Duration,
) -> io::Result<TlsStream<TcpStream>> {
    let connecting = async {
        let began = Instant::now();
        let stream = dialing.await?;
        let dialed = began.elapsed();
        configure_socket(
            &stream,
            unacked_timeout + 3 * dialed.min(LATE_REPLY_TIMEOUT),
        )?;
        let stream = TlsConnector::from(config).connect(name, stream).await?;
        // Either handshake may have waited for the end of an interruption.
        let round_trip = dialed.min(began.elapsed() - dialed);
        configure_socket(stream.get_ref().0, unacked_timeout + 3 * round_trip)?;
        Ok(stream)
    };
    timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| {
        let why = format!("no answer within {} ms", CONNECT_TIMEOUT.as_millis());
        io::Error::new(io::ErrorKind::TimedOut, why)
    })?
}

/// Connects, starting further attempts while the first is pending. The kernel retransmits a lost
/// SYN only after one second, which would prolong every network outage by that much. The first
/// attempt is never given up, because the link may only be slow.
pub(crate) async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    let source = source_address(address).await;
    let mut attempts = Vec::new();
    loop {
        if attempts.len() == MAX_DIALS {
            drop(attempts.remove(1));
        }
        attempts.push(Box::pin(connect_from(source, address)));
        let any = poll_fn(|context| {
            let mut polls = attempts.iter_mut().map(|it| it.as_mut().poll(context));
            polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        if let Ok(result) = timeout(REDIAL_DELAY, any).await {
            return result;
        }
    }
}

/// Connects to an RPC port, and marks the connection as one for heartbeats.
pub(crate) async fn dial_marked(address: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = dial(address).await?;
    stream.write_all(&[HEARTBEAT_MARKER]).await?;
    Ok(stream)
}

/// Connects to a node's lease port or, if a firewall blocks that, to its RPC port, which is one
/// lower. The node then hands the connection to its lease thread.
pub(crate) async fn dial_for_heartbeats(address: SocketAddr) -> io::Result<TcpStream> {
    let began = Instant::now();
    let rpc_address = SocketAddr::new(address.ip(), address.port().saturating_sub(1));
    let mut direct = pin!(dial(address));
    // A restarting daemon refuses the detour for a moment, and the direct attempt may never end.
    let detour = async {
        loop {
            match dial_marked(rpc_address).await {
                Ok(stream) => return stream,
                Err(_) => tokio::time::sleep(REDIAL_DELAY).await,
            }
        }
    };
    let result = match timeout(DETOUR_DELAY, &mut direct).await {
        Ok(result) => result,
        Err(_) => tokio::select! {
            biased;
            result = &mut direct => result,
            stream = detour => return Ok(stream),
        },
    };
    match result {
        // The daemon may only be restarting, so a silent RPC port must not delay the next attempt.
        Err(error) => (timeout(began.elapsed() + REDIAL_DELAY, dial_marked(rpc_address)).await)
            .unwrap_or(Err(error)),
        connected => connected,
    }
}

/// Whether a connection to the RPC port is for heartbeats. Consumes its marker if so.
pub(crate) async fn take_heartbeat_marker(stream: &mut TcpStream) -> io::Result<bool> {
    let mut first = [0];
    let is_marked = stream.peek(&mut first).await? == 1 && first == [HEARTBEAT_MARKER];
    Ok(is_marked && stream.read_u8().await? == HEARTBEAT_MARKER)
}

/// Disables Nagle's algorithm and sets the TCP user timeout.
pub(crate) fn configure_socket(stream: &TcpStream, unacked_timeout: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    socket2::SockRef::from(stream).set_tcp_user_timeout(Some(unacked_timeout))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    /// They refuse connections until they listen. A closed listener may live on in a fork.
    fn adjacent_ports() -> (TcpSocket, TcpSocket) {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        loop {
            let (rpc, lease) = (TcpSocket::new_v4().unwrap(), TcpSocket::new_v4().unwrap());
            rpc.bind(at(0)).unwrap();
            if lease.bind(at(rpc.local_addr().unwrap().port() + 1)).is_ok() {
                return (rpc, lease);
            }
        }
    }

    #[tokio::test]
    async fn heartbeats_use_the_rpc_port_only_if_the_lease_port_is_closed() {
        let (rpc, lease) = adjacent_ports();
        let rpc = rpc.listen(1).unwrap();
        let address = lease.local_addr().unwrap();
        let mut detoured = dial_for_heartbeats(address).await.unwrap();
        assert_eq!(detoured.peer_addr().unwrap(), rpc.local_addr().unwrap());
        detoured.write_all(b"x").await.unwrap();
        let (mut accepted, _) = rpc.accept().await.unwrap();
        assert!(take_heartbeat_marker(&mut accepted).await.unwrap());
        assert!(!take_heartbeat_marker(&mut accepted).await.unwrap());
        assert_eq!(accepted.read_u8().await.unwrap(), b'x');

        let _listener = lease.listen(1).unwrap();
        let direct = dial_for_heartbeats(address).await.unwrap();
        assert_eq!(direct.peer_addr().unwrap(), address);
    }

    #[tokio::test]
    async fn heartbeats_reach_a_restarted_daemon_whose_lease_port_drops_packets() {
        let (rpc, lease) = adjacent_ports();
        let address = lease.local_addr().unwrap();
        // With a full accept queue, the kernel drops packets.
        let (_full, mut queued) = (lease.listen(0).unwrap(), Vec::new());
        while let Ok(stream) = timeout(DETOUR_DELAY, TcpStream::connect(address)).await {
            queued.push(stream.unwrap());
        }
        let mut dialing = pin!(dial_for_heartbeats(address));
        assert!(timeout(2 * DETOUR_DELAY, &mut dialing).await.is_err());
        let rpc = rpc.listen(1).unwrap();
        let stream = timeout(CONNECT_TIMEOUT, dialing).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), rpc.local_addr().unwrap());
    }

    #[test]
    fn only_repeated_delays_raise_the_round_trip() {
        let mut round_trip = RoundTrip::default();
        let sustained = [1, 3_000, 1, 2_000, 2_100, 9_000, 9_000, 2].map(|ms| {
            round_trip.record(ms);
            round_trip.ms()
        });
        assert_eq!(sustained, [0, 1, 1, 1, 2_000, 2_100, MAX_ROUND_TRIP_MS, 2]);
    }
}
