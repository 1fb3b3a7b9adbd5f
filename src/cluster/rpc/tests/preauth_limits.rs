//! Tests for unauthenticated peers, which may only send a join request.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::super::path;
use super::super::wire::Frame;
use super::super::wire::peer_client::PeerClient;
use super::*;
use crate::raft::Outcome;

type Client = PeerClient<tonic::transport::Channel>;

/// Creates a client that has a token but no certificate.
fn unauthenticated_client(token: &JoinToken) -> Client {
    let config = tls::pinned_client_config(token.ca_fingerprint.clone()).expect("TLS works");
    let name = any_node(token.cluster);
    PeerClient::new(path::one_shot_channel(token.addresses[0], name, config))
}

fn frame(bytes: usize) -> Frame {
    Frame {
        body: vec![b' '; bytes],
        data: bytes::Bytes::new(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_join_is_not_written_to_the_log() {
    let first = bootstrapped().await;
    let good = token(&first, MemberRole::Learner).await;
    let (_dir, paths) = directory();
    join(&paths, joining(good.clone(), "n2"))
        .await
        .expect("admitted");
    let remote = (MemberRole::Learner, Some(NodeName::from("r")));
    let authority = first.common.ca_fingerprint();
    let remote = make_token(&first.raft, &authority, remote, 60).await;
    let remote = remote.expect("token issued");
    // Wait for the writes that follow the join.
    let mut before = 0;
    while before != first.raft.local().index {
        before = first.raft.local().index;
        sleep(Duration::from_millis(500)).await;
    }
    let guess = JoinToken {
        secret: "guess".into(),
        ..good.clone()
    };
    for (token, why) in [
        (guess.clone(), "does not know the token"),
        (good.clone(), "was used by node 2"),
        (remote, "is for the remote node"),
    ] {
        let (_dir, paths) = directory();
        let refused = join(&paths, joining(token, "n3")).await;
        let refused = refused.expect_err("refused").to_string();
        assert!(refused.contains(why), "{refused}");
    }
    for token in [guess, good] {
        let (_dir, paths) = directory();
        enrol(&paths, &token).await.expect_err("refused");
    }
    assert_eq!(first.raft.local().index, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_peer_is_limited_to_one_small_request() {
    let first = bootstrapped().await;
    let token = token(&first, MemberRole::Voter).await;
    // A small request is read and decoded.
    let mut client = unauthenticated_client(&token);
    let refused = client.join(frame(1000)).await.expect_err("no request");
    assert!(refused.message().contains("failed to decode"), "{refused}");
    let refused = client.join(frame(1000)).await.expect_err("once");
    assert!(
        refused.message().contains("only one join request"),
        "{refused}"
    );
    for bytes in [100 << 10, 10 << 20] {
        let refused = unauthenticated_client(&token).join(frame(bytes)).await;
        let refused = refused.expect_err("the connection is closed");
        assert!(!refused.message().contains("failed to decode"), "{refused}");
        let refused = unauthenticated_client(&token).call(frame(bytes)).await;
        let refused = refused.expect_err("the connection is closed");
        assert!(!refused.message().contains("certificate"), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_do_not_block_members() {
    let first = bootstrapped().await;
    let token = token(&first, MemberRole::Voter).await;
    let address = token.addresses[0];
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(TcpStream::connect(address).await.expect("listens"));
    }
    let second = joined(&first, "n2", MemberRole::Learner).await;
    let who = PeerRequest::Call("who".into(), serde_json::Value::Null);
    let known = [(NodeId(1), first.common.config.addresses.clone())];
    second.peers.set_addresses(known);
    second.peers.call(NodeId(1), &who).await.expect("a member");
    drop(silent);

    // Unauthenticated peers have their own connection slots, which members do not use.
    let mut idle = Vec::new();
    for _ in 0..16 {
        let mut client = unauthenticated_client(&token);
        client.ping(Frame::default()).await.expect_err("no member");
        idle.push(client);
    }
    let (_dir, paths) = directory();
    let late = join(&paths, joining(token, "n3"));
    tokio::pin!(late);
    let waits = timeout(Duration::from_millis(500), &mut late).await;
    assert!(waits.is_err(), "all connection slots are taken: {waits:?}");
    let fresh = Peers::new(second.common.keys.clone());
    fresh.set_addresses([(NodeId(1), first.common.config.addresses.clone())]);
    fresh.call(NodeId(1), &who).await.expect("a member");
    idle.clear();
    late.await.expect("admitted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_unauthenticated_peer_is_disconnected() {
    let first = bootstrapped().await;
    let token = token(&first, MemberRole::Voter).await;
    let config = tls::pinned_client_config(token.ca_fingerprint.clone()).expect("TLS works");
    let stream = TcpStream::connect(token.addresses[0]).await;
    let connector = tokio_rustls::TlsConnector::from(config);
    let stream = connector.connect(any_node(token.cluster), stream.expect("listens"));
    let mut stream = stream.await.expect("the handshake completes");
    let began = Instant::now();
    let hello = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    stream.write_all(hello).await.expect("accepted");
    let mut response = Vec::new();
    let end = stream.read_to_end(&mut response);
    // A clean close and an error are both fine.
    let _ = timeout(Duration::from_secs(20), end)
        .await
        .expect("it ends");
    let took = began.elapsed();
    assert!(took > Duration::from_secs(8), "{took:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_write_is_rejected() {
    let first = bootstrapped().await;
    let change = crate::raft::ClusterChange::DropToken {
        hash: "x".repeat(33 << 20),
    };
    let refused = first.raft.change(change).await.expect_err("too large");
    assert!(
        matches!(refused, crate::raft::Error::TooLarge(..)),
        "{refused}"
    );
    let outcome = first
        .raft
        .local()
        .dry_run(&crate::raft::ClusterChange::TwoNode { on: true });
    assert!(matches!(outcome, Outcome::Refused { .. }), "{outcome:?}");
    assert!(!first.raft.local().two_node, "a dry run changes nothing");
}
