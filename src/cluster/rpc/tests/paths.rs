//! Tests for failover and recovery with several paths to one node.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;

/// A TCP proxy between two nodes that can silently stall traffic.
struct Proxy {
    address: SocketAddr,
    /// Throughput in bytes per millisecond.
    bytes_per_ms: Arc<AtomicU64>,
    forward: Arc<AtomicBool>,
    reverse: Arc<AtomicBool>,
}

impl Proxy {
    async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback");
        let proxy = Self {
            address: listener.local_addr().expect("bound"),
            bytes_per_ms: Arc::new(u64::MAX.into()),
            forward: Arc::new(true.into()),
            reverse: Arc::new(true.into()),
        };
        let (forward, reverse) = (Arc::clone(&proxy.forward), Arc::clone(&proxy.reverse));
        let bytes_per_ms = Arc::clone(&proxy.bytes_per_ms);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let far = TcpStream::connect(target).await.expect("listens");
                let ((near_in, near_out), (far_in, far_out)) =
                    (near.into_split(), far.into_split());
                let paces = (Arc::clone(&bytes_per_ms), Arc::clone(&bytes_per_ms));
                tokio::spawn(relay(near_in, far_out, Arc::clone(&forward), paces.0));
                tokio::spawn(relay(far_in, near_out, Arc::clone(&reverse), paces.1));
            }
        });
        proxy
    }

    fn set(&self, forward: bool, reverse: bool) {
        self.forward.store(forward, Ordering::SeqCst);
        self.reverse.store(reverse, Ordering::SeqCst);
    }
}

async fn relay(
    mut from: tokio::net::tcp::OwnedReadHalf,
    mut to: tokio::net::tcp::OwnedWriteHalf,
    open: Arc<AtomicBool>,
    bytes_per_ms: Arc<AtomicU64>,
) {
    let mut buffer = vec![0; 1 << 14];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        sleep(Duration::from_millis(
            count as u64 / bytes_per_ms.load(Ordering::SeqCst),
        ))
        .await;
        while !open.load(Ordering::SeqCst) {
            sleep(Duration::from_millis(5)).await;
        }
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

async fn call_count(from: &Node) -> u64 {
    let call = PeerRequest::Call("count".into(), serde_json::Value::Null);
    let response = from.peers.call(NodeId(2), &call).await.expect("answered");
    let PeerResponse::Json(value) = response else {
        panic!("{response:?}");
    };
    value.as_u64().expect("a number")
}

fn state_of(node: &Node, address: SocketAddr) -> (PathState, bool) {
    let all = node.peers.path_statuses();
    let path = all.iter().find(|path| path.remote == address);
    path.map_or((PathState::Unknown, false), |path| (path.state, path.used))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unresponsive_path_fails_over_quickly_and_recovers() {
    let first = bootstrapped().await;
    let second = joined(&first, "n2", MemberRole::Learner).await;
    let direct = second.common.config.addresses[0];
    let proxy = Proxy::to(direct).await;
    first
        .peers
        .set_addresses([(NodeId(2), vec![proxy.address, direct])]);
    wait_until("both are up", || {
        state_of(&first, proxy.address) == (PathState::Up, true)
            && state_of(&first, direct) == (PathState::Up, false)
    })
    .await;
    assert_eq!(call_count(&first).await, 1);

    let mut count = 1;
    // A busy machine can only lengthen a call, so one quick failover shows the mechanism.
    for attempt in 1.. {
        // The request arrives but the response does not. The retry over the other path must not be
        // executed again.
        proxy.set(true, false);
        let began = Instant::now();
        count += 1;
        assert_eq!(call_count(&first).await, count);
        let took = began.elapsed();
        if took < Duration::from_millis(800) {
            break;
        }
        assert!(attempt < 5, "{took:?}");
        proxy.set(true, true);
        wait_until("used again", || {
            state_of(&first, proxy.address) == (PathState::Up, true)
        })
        .await;
    }
    // From now on the other path is tried first.
    assert_eq!(call_count(&first).await, count + 1, "done once");
    wait_until("seen as down", || {
        state_of(&first, proxy.address).0 == PathState::Down
    })
    .await;
    assert_eq!(state_of(&first, direct), (PathState::Up, true));
    let why = first.peers.path_statuses();
    let why = why.iter().find(|path| path.remote == proxy.address);
    let why = why.and_then(|path| path.error.clone()).unwrap_or_default();
    assert!(why.contains("no answer within"), "{why}");

    proxy.set(true, true);
    wait_until("used again", || {
        state_of(&first, proxy.address) == (PathState::Up, true)
    })
    .await;
    assert_eq!(call_count(&first).await, count + 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_address_is_used_until_the_new_one_responds() {
    let first = bootstrapped().await;
    let second = joined(&first, "n2", MemberRole::Learner).await;
    let direct = second.common.config.addresses[0];
    wait_until("it is up", || state_of(&first, direct).0 == PathState::Up).await;
    let proxy = Proxy::to(direct).await;
    proxy.set(false, false);
    first
        .peers
        .set_addresses([(NodeId(2), vec![proxy.address])]);
    assert_eq!(call_count(&first).await, 1, "the old address is still used");
    let paths = first.peers.path_statuses();
    assert_eq!(
        paths.len(),
        1,
        "only current addresses are listed: {paths:?}"
    );
    proxy.set(true, true);
    wait_until("the new address is in use", || {
        state_of(&first, proxy.address) == (PathState::Up, true)
    })
    .await;
    assert_eq!(call_count(&first).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_message_arrives_over_a_slow_link() {
    let first = bootstrapped().await;
    let second = joined(&first, "n2", MemberRole::Learner).await;
    let proxy = Proxy::to(second.common.config.addresses[0]).await;
    first
        .peers
        .set_addresses([(NodeId(2), vec![proxy.address])]);
    wait_until("it is up", || {
        state_of(&first, proxy.address).0 == PathState::Up
    })
    .await;
    // 2 Mbit/s.
    proxy.bytes_per_ms.store(250, Ordering::SeqCst);
    let long = serde_json::Value::from("x".repeat(2 << 20));
    let began = Instant::now();
    let call = PeerRequest::Call("count".into(), long);
    let response = first.peers.call(NodeId(2), &call).await;
    assert_eq!(response.expect("it arrives"), PeerResponse::Json(1.into()));
    println!("2 MiB took {:?}", began.elapsed());
    let path = first.peers.path_statuses();
    assert!(
        path.iter()
            .all(|path| path.state == PathState::Up && path.for_ms > 5000),
        "it was up all the time: {path:?}"
    );
}
