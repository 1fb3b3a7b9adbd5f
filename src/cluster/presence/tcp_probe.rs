//! TCP probe that distinguishes a daemon exit from a machine failure. When a daemon exits, the
//! kernel closes its connections and refuses new ones. The node then gets time to restart the
//! daemon. A machine that is shutting down may also close its connections, but then stops
//! responding entirely.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::Timing;
use super::types::Event;
use crate::link;
use crate::terms::NodeId;

/// Number of connection attempts in one reachability check. TCP itself retransmits a SYN only after
/// a second.
const CONNECT_ATTEMPTS: u32 = 3;

/// Probes a node whose kernel has closed a connection. Probing continues during the extra time that
/// the node gets to restart its daemon. Sends `Event::HostDown` if the machine stops responding.
pub(super) async fn probe_node(
    node: NodeId,
    addresses: Vec<SocketAddr>,
    timing: Timing,
    events: mpsc::Sender<Event>,
) {
    let wait = Duration::from_millis(timing.suspect_ms / 2);
    let end = Instant::now() + Duration::from_millis(timing.lease_ms);
    while Instant::now() < end {
        if !is_host_reachable(&addresses, wait).await {
            tracing::debug!(
                peer = %node,
                "node {node} closed its connection and no longer responds to TCP probes"
            );
            let _ = events.send(Event::HostDown(node)).await;
            return;
        }
        sleep(Duration::from_millis(timing.renew_ms)).await;
    }
}

/// Whether a kernel responds at one of these addresses, even if only to refuse the connection.
async fn is_host_reachable(addresses: &[SocketAddr], wait: Duration) -> bool {
    let attempt = |address: SocketAddr, number: u32| async move {
        sleep(wait / CONNECT_ATTEMPTS * number).await;
        match link::connect_from(link::source_address(address).await, address).await {
            Ok(_) => true,
            Err(e) => e.kind() == std::io::ErrorKind::ConnectionRefused,
        }
    };
    let attempts = addresses
        .iter()
        .flat_map(|address| (0..CONNECT_ATTEMPTS).map(|number| attempt(*address, number)));
    let mut attempts: FuturesUnordered<_> = attempts.collect();
    let one = async {
        while let Some(responded) = attempts.next().await {
            if responded {
                return true;
            }
        }
        false
    };
    timeout(wait, one).await.unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;

    const WAIT: Duration = Duration::from_millis(300);

    #[tokio::test]
    async fn refused_connection_counts_as_alive_and_dropped_packets_do_not() {
        let closed = {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
            listener.local_addr().expect("its address")
        };
        assert!(is_host_reachable(&[closed], WAIT).await);

        // With a full accept queue the kernel drops packets, like a machine without power.
        let any: SocketAddr = "127.0.0.1:0".parse().expect("an address");
        let full = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None)
            .expect("a socket");
        full.bind(&any.into()).expect("a free port");
        full.listen(0).expect("listens");
        let address = full.local_addr().expect("its address").as_socket();
        let address = address.expect("an IP address");
        let mut waiting = Vec::new();
        while let Ok(Ok(stream)) = timeout(WAIT, TcpStream::connect(address)).await {
            waiting.push(stream);
        }
        assert!(!is_host_reachable(&[address], WAIT).await);
        assert!(
            is_host_reachable(&[address, closed], WAIT).await,
            "over another path"
        );
        assert!(!is_host_reachable(&[], WAIT).await);
    }
}
