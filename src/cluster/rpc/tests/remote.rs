//! Tests for remote node enrollment and authentication.

use super::*;
use crate::executor::Report;
use crate::rpc::{
    ClusterCa, CommandStamp, EnrollmentParams, FromRemote, RemoteKeys, Secret, ToRemote, authkey,
    call_remote, enrol, introduce, serve_remote, to_pem, wait_for_enrollment,
};

async fn token_for(node: &Node, remote: &str) -> JoinToken {
    let for_it = (MemberRole::Voter, Some(remote.into()));
    make_token(&node.raft, &node.common.ca_fingerprint(), for_it, 60)
        .await
        .expect("created")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn remote_and_member_tokens_are_not_interchangeable() {
    let first = bootstrapped().await;
    let (_dir, paths) = directory();
    let remote = token_for(&first, "r.1").await;
    let why = join(&paths, joining(remote.clone(), "n2"))
        .await
        .expect_err("no member")
        .to_string();
    assert!(why.contains("for the remote node `r.1`"), "{why}");
    let (_dir, paths) = directory();
    let member = token(&first, MemberRole::Voter).await;
    let why = enrol(&paths, &member)
        .await
        .expect_err("a member's")
        .to_string();
    assert!(why.contains("systole token --remote NAME"), "{why}");
    let config = enrol(&paths, &remote).await.expect("admitted");
    assert_eq!(config.name.as_str(), "r.1");
    assert_eq!(first.raft.local().members.len(), 1);
    let (_dir, other) = directory();
    let why = enrol(&other, &remote).await.expect_err("used").to_string();
    assert!(why.contains("was used by another machine"), "{why}");
    let fingerprint = first.common.ca_fingerprint();
    let taken = make_token(
        &first.raft,
        &fingerprint,
        (MemberRole::Voter, Some("n1".into())),
        60,
    );
    let why = taken.await.expect_err("a member's name").to_string();
    assert!(why.contains("`n1` is a member"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_connects_only_to_the_intended_remote_node() {
    let first = bootstrapped().await;
    let (_dir, paths) = directory();
    let config = enrol(&paths, &token_for(&first, "r1").await)
        .await
        .expect("admitted");
    let keys = RemoteKeys::load(&paths, &config).expect("readable");
    let (connections, mut incoming) = tokio::sync::mpsc::channel(4);
    let at = "127.0.0.1:0".parse().expect("an address");
    let listener = serve_remote(&[at], keys, connections)
        .await
        .expect("listens");
    let port = listener.addresses[0].port();
    let member = &first.common.keys;
    let mut here = call_remote(member, &"r1".into(), "127.0.0.1", port)
        .await
        .expect("a connection");
    let (from, mut there) = incoming.recv().await.expect("a connection");
    assert_eq!(from, NodeId(1));
    here.out.send(ToRemote::Poke(3)).await.expect("open");
    let received = there.words.recv().await;
    assert_eq!(received, Some(Ok(ToRemote::Poke(3))));
    let sent = FromRemote::Reports(1, Vec::<Report>::new());
    there.out.send(sent.clone()).await.expect("open");
    assert_eq!(here.words.recv().await, Some(Ok(sent)));
    // The last message is delivered even though the connection closes after it.
    let by = CommandStamp::default();
    there
        .out
        .send(FromRemote::Replaced { by })
        .await
        .expect("open");
    drop(there);
    let last = here.words.recv().await;
    assert_eq!(last, Some(Ok(FromRemote::Replaced { by })));
    std::assert_matches!(here.words.recv().await, Some(Err(_)) | None);

    let other = call_remote(member, &"r2".into(), "127.0.0.1", port).await;
    let why = other.expect_err("it is r1").to_string();
    assert!(why.contains("belongs to another node"), "{why}");
    let foreign = bootstrapped().await;
    let foreign_call = call_remote(&foreign.common.keys, &"r1".into(), "127.0.0.1", port).await;
    foreign_call.expect_err("another cluster's");
    assert!(
        incoming.try_recv().is_err(),
        "no other connection was accepted"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn remote_node_certificate_is_replaced_at_runtime() {
    let first = bootstrapped().await;
    let (_dir, paths) = directory();
    let config = enrol(&paths, &token_for(&first, "r1").await)
        .await
        .expect("admitted");
    let keys = RemoteKeys::load(&paths, &config).expect("readable");
    let before = keys.certificate_info().expect("readable");
    assert!(before.issuer.is_some());
    let (cluster, _) = first.common.keys.identity();
    let next = ClusterCa::create(cluster).expect("generated");
    let sign = |request: &[u8], name: &str| {
        let signed = next.sign_remote(request, cluster, &name.into(), Some(4_000_000_000));
        to_pem(&signed.expect("signed"))
    };
    keys.replace("").expect_err("no key was generated");
    let request = keys.generate_key().expect("generated");
    let signed = sign(&request, "r1");
    let why = keys.replace(&signed).expect_err("unknown").to_string();
    assert!(why.contains("unknown CA"), "{why}");
    assert_eq!(keys.certificate_info().expect("readable"), before);

    let present: Vec<String> = first.common.keys.trusted().into_values().collect();
    let both = [present, vec![to_pem(next.certificate())]].concat();
    keys.trust(&both).expect("written");
    keys.replace(&signed).expect("for its key");
    let after = keys.certificate_info().expect("readable");
    assert_eq!(after.issuer, Some(next.fingerprint()));
    let again = RemoteKeys::load(&paths, &config).expect("readable");
    assert_eq!(
        again.certificate_info().expect("readable"),
        after,
        "it is on disk"
    );

    // A certificate for an earlier key no longer matches.
    keys.generate_key().expect("generated");
    keys.replace(&signed).expect_err("of another key");
    assert_eq!(keys.certificate_info().expect("readable"), after);
}

/// Starts a container listener with this authkey and returns its port.
async fn start_container(
    text: &str,
) -> (
    tempfile::TempDir,
    u16,
    tokio::task::JoinHandle<RemoteConfig>,
) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let paths = Paths::new(Some(dir.path().join("data")));
    let file = dir.path().join("authkey");
    std::fs::write(&file, text).expect("writable");
    let address = free_address();
    let enrollment = tokio::spawn(async move {
        let enrollment = wait_for_enrollment(&paths, &file, &[address]).await;
        enrollment.expect("enrolled")
    });
    // Wait until it accepts connections.
    while tokio::net::TcpStream::connect(address).await.is_err() {
        sleep(Duration::from_millis(5)).await;
    }
    (dir, address.port(), enrollment)
}

async fn enroll_container(member: &Node, name: &str, port: u16) -> Result<bool, Error> {
    let authority = ClusterCa::all(&member.paths.data).expect("readable");
    let params = EnrollmentParams {
        name: name.into(),
        cluster_name: "c".into(),
        secrets: authority.iter().map(Secret::from_ca).collect(),
    };
    let keys = &member.common.keys;
    let (cluster, _) = keys.identity();
    let sign = |request: &[u8]| {
        let signed = authority[0].sign_remote(request, cluster, &name.into(), None);
        signed.map(|it| to_pem(&it)).map_err(|e| e.to_string())
    };
    introduce(keys, ("127.0.0.1", port), params, sign).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn container_is_enrolled_only_by_a_member() {
    let (member, foreign) = (bootstrapped().await, bootstrapped().await);
    let file = |node: &Node| {
        let authority = ClusterCa::all(&node.paths.data).expect("readable");
        let trusted: Vec<String> = node.common.keys.trusted().into_values().collect();
        authkey(&authority[0], &trusted)
    };
    let (dir, port, enrollment) = start_container(&file(&member)).await;
    // A member of another cluster is rejected, even if it has the secret.
    let thief = enroll_container(&foreign, "b-0", port).await;
    assert!(!matches!(thief, Ok(true)), "{thief:?}");
    assert_eq!(
        enroll_container(&member, "b-0", port).await.ok(),
        Some(true)
    );
    let config = enrollment.await.expect("no panic");
    assert_eq!(config.name.as_str(), "b-0");

    let paths = Paths::new(Some(dir.path().join("data")));
    let keys = RemoteKeys::load(&paths, &config).expect("readable");
    let (connections, _incoming) = tokio::sync::mpsc::channel(4);
    let at = format!("127.0.0.1:{port}").parse().expect("an address");
    let _listener = serve_remote(&[at], keys, connections)
        .await
        .expect("listens");
    let call =
        async |name: &str| call_remote(&member.common.keys, &name.into(), "127.0.0.1", port).await;
    call("b-0").await.expect("a connection");
    call("b-1")
        .await
        .expect_err("the node has a different name");
    // An enrolled container is not enrolled again.
    assert_eq!(
        enroll_container(&member, "b-1", port).await.ok(),
        Some(false)
    );

    // A container with a different authkey is rejected.
    let (_dir, port, enrollment) = start_container("a secret supplied by the operator").await;
    let why = enroll_container(&member, "b-0", port).await;
    let why = why.expect_err("another secret").to_string();
    assert!(why.contains("copy the same file to all nodes"), "{why}");
    enrollment.abort();
}
