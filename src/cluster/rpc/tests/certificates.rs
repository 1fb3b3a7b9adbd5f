//! Tests for key rotation with open connections, and for the rejection of old keys.

use std::collections::BTreeMap;
use std::path::Path;

use super::*;

const WHO: &str = "who";

fn who() -> PeerRequest {
    PeerRequest::Call(WHO.into(), serde_json::Value::Null)
}

/// Gives a node a new certificate, signed by a member that has the CA key.
fn renewed(node: &Node, signer: &Node, generation: u64) {
    let key = KeyAndCsr::create(None).expect("generated");
    let authority = ClusterCa::all(&signer.paths.data).expect("readable");
    let spec = CertificateSpec {
        cluster: node.common.config.cluster,
        node: node.common.config.node,
        generation,
        until_s: Some(clock::wall_s() + 86_400),
    };
    let certificate = authority[0].sign(&key.request, spec).expect("signed");
    node.common
        .keys
        .replace(&key, &certificate)
        .expect("written");
}

/// Copies a node's credential files to a new directory.
fn copied(node: &Node) -> (Arc<TempDir>, Paths) {
    let (dir, paths) = directory();
    std::fs::create_dir_all(&paths.data).expect("created");
    for name in ["node.pem", "node.key", "ca.pem"] {
        let from = node.paths.data.join(name);
        if from.exists() {
            std::fs::copy(from, paths.data.join(name)).expect("copied");
        }
    }
    (dir, paths)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewal_keeps_connections_and_rejects_the_old_certificate() {
    let first = bootstrapped().await;
    let second = joined(&first, "n2", MemberRole::Learner).await;
    let (_dir, stolen) = copied(&second);
    let fields = second.common.keys.certificate_fields();
    assert_eq!((fields.node, fields.generation), (Some(NodeId(2)), 1));
    assert_eq!(
        fields.key, second.common.config.key,
        "the key matches the node's configuration"
    );

    renewed(&second, &first, 2);
    let new = second.common.keys.certificate_fields();
    assert_eq!((new.node, new.generation), (Some(NodeId(2)), 2));
    assert_ne!(new.key, fields.key);
    assert_eq!(second.common.keys.rotation_count(), 1);
    second.peers.renew();
    for _ in 0..20 {
        second
            .peers
            .call(NodeId(1), &who())
            .await
            .expect("answered");
        first.peers.call(NodeId(2), &who()).await.expect("answered");
    }
    wait_until("all connections are re-established", || {
        second.peers.are_renewed()
    })
    .await;
    let min_generations = BTreeMap::from([(NodeId(2), 2)]);
    first
        .common
        .keys
        .set_min_generations(min_generations.clone());
    for _ in 0..20 {
        second
            .peers
            .call(NodeId(1), &who())
            .await
            .expect("answered");
    }

    // The old key can neither make requests as its node, ...
    let config = &second.common.config;
    let old = Keyring::load(&stolen, config.cluster, config.node).expect("valid keys");
    assert_eq!(old.certificate_fields(), fields);
    let thief = Peers::new(old.clone());
    thief.set_addresses([(NodeId(1), first.common.config.addresses.clone())]);
    let refused = thief.call(NodeId(1), &who()).await.expect_err("old");
    assert!(
        refused
            .to_string()
            .contains("node 2 has a newer certificate"),
        "{refused}"
    );
    // ... nor serve them.
    let address = free_address();
    let _listener = serve_peers(
        tokio::sync::watch::channel(vec![address]).1,
        &old,
        second.raft.clone(),
        None,
        Arc::new(Service(
            Arc::clone(&second.common),
            0.into(),
            TokenRegistry::new(&second.paths.data),
        )),
    )
    .await
    .expect("listens");
    let caller = Peers::new(first.common.keys.clone());
    caller.set_addresses([(NodeId(2), vec![address])]);
    let refused = caller.call(NodeId(2), &who()).await.expect_err("old");
    assert!(
        refused
            .to_string()
            .contains("presented an outdated certificate"),
        "{refused}"
    );
    std::assert_matches!(refused, TransportError::Unreachable { .. });

    // A connection that was open when the certificate was superseded is rejected too.
    let first_again = Peers::new(second.common.keys.clone());
    first_again.set_addresses([(NodeId(1), first.common.config.addresses.clone())]);
    first_again.call(NodeId(1), &who()).await.expect("answered");
    first
        .common
        .keys
        .set_min_generations(BTreeMap::from([(NodeId(2), 3)]));
    let refused = first_again.call(NodeId(1), &who()).await.expect_err("old");
    assert!(
        refused.to_string().contains("newer certificate"),
        "{refused}"
    );
}

/// Checks the on-disk state after each step of a key replacement.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_at_any_point_leaves_consistent_keys() {
    let first = bootstrapped().await;
    let config = &first.common.config;
    let load = |paths: &Paths| Keyring::load(paths, config.cluster, config.node);
    let (_dir, old) = copied(&first);
    renewed(&first, &first, 2);
    let read = |name: &str| std::fs::read(first.paths.data.join(name)).expect("present");
    let (pair, authority) = (read("node.pem"), read("ca.pem"));
    assert!(!first.paths.data.join("node.key").exists());
    let generation = |paths: &Paths| {
        load(paths)
            .expect("valid keys")
            .certificate_fields()
            .generation
    };

    assert_eq!(generation(&old), 1);
    std::fs::write(old.data.join("node.new"), &pair[..pair.len() / 2]).expect("written");
    assert_eq!(generation(&old), 1, "a partial temporary file is ignored");
    std::fs::write(old.data.join("node.pem"), &pair).expect("written");
    assert_eq!(generation(&old), 2, "the leftover node.key is ignored");
    std::fs::remove_file(old.data.join("node.key")).expect("removed");
    assert_eq!(generation(&old), 2);
    std::fs::write(old.data.join("ca.new"), &authority[..9]).expect("written");
    assert_eq!(generation(&old), 2);

    // A mismatched key and certificate are never used.
    let text = String::from_utf8(pair).expect("PEM");
    let key_of_another = KeyAndCsr::create(None).expect("generated").key_pem;
    let certificate = &text[text.find("-----BEGIN CERT").expect("present")..];
    let mixed = key_of_another + certificate;
    std::fs::write(old.data.join("node.pem"), mixed).expect("written");
    assert!(load(&old).is_err(), "a mismatched key is rejected");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_is_rotated_while_both_are_trusted() {
    let first = bootstrapped().await;
    let second = joined(&first, "n2", MemberRole::Learner).await;
    let new = ClusterCa::create(first.common.config.cluster).expect("created");
    let (before, after) = (
        first
            .common
            .keys
            .trusted()
            .into_values()
            .next()
            .expect("one"),
        to_pem(new.certificate()),
    );
    for node in [&first, &second] {
        let both = [before.clone(), after.clone()];
        node.common.keys.trust(&both).expect("written");
    }
    // One node has a certificate from the new CA, the other not yet.
    new.store_as_next(&second.paths.data).expect("written");
    let key = KeyAndCsr::create(None).expect("generated");
    let spec = CertificateSpec {
        cluster: second.common.config.cluster,
        node: NodeId(2),
        generation: 2,
        until_s: None,
    };
    let certificate = new.sign(&key.request, spec).expect("signed");
    second
        .common
        .keys
        .replace(&key, &certificate)
        .expect("written");
    assert_eq!(second.common.keys.issuer(), Some(new.fingerprint()));
    second.peers.renew();
    let fresh = Peers::new(first.common.keys.clone());
    fresh.set_addresses([(NodeId(2), second.common.config.addresses.clone())]);
    fresh.call(NodeId(2), &who()).await.expect("trusted");
    second.peers.call(NodeId(1), &who()).await.expect("trusted");

    // Once the old CA is dropped, its certificates are rejected.
    second.common.keys.trust(&[after]).expect("written");
    ClusterCa::retire_previous(&second.paths.data, &new.fingerprint()).expect("written");
    let held = ClusterCa::all(&second.paths.data).expect("readable");
    assert_eq!(held.len(), 1);
    assert_eq!(held[0].fingerprint(), new.fingerprint());
    let late = Peers::new(second.common.keys.clone());
    late.set_addresses([(NodeId(1), first.common.config.addresses.clone())]);
    let refused = late
        .call(NodeId(1), &who())
        .await
        .expect_err("the old CA is no longer trusted");
    assert!(
        refused.to_string().contains("belongs to another cluster"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_certificate_is_reissued_at_startup_if_possible() {
    let first = bootstrapped().await;
    let config = &first.common.config;
    let now_s = clock::wall_s();
    let renew = |now_s: i64| renew_if_expired(&first.paths, config, now_s, Some(now_s + 864_000));
    let generation = || {
        let keys = Keyring::load(&first.paths, config.cluster, config.node).expect("valid keys");
        keys.certificate_fields().generation
    };
    renew(now_s).expect("nothing to do");
    assert_eq!(generation(), 1);
    let far = now_s + 800 * 86_400;
    renew(far).expect("signed by itself");
    assert_eq!(generation(), 2);
    let remove = |name: &str| std::fs::remove_file(Path::new(&first.paths.data).join(name));
    remove("ca.key").expect("removed");
    let why = renew(far + 800 * 86_400)
        .expect_err("a node without the CA key cannot renew")
        .to_string();
    assert!(
        why.contains("has expired") && why.contains("join again"),
        "{why}"
    );
    assert_eq!(generation(), 2);
}

#[test]
fn certificate_validity_errors_include_the_local_time() {
    use rustls::{AlertDescription, CertificateError, Error as TlsError};
    let now = crate::terms::DateTime::from_epoch(clock::wall_s()).to_string();
    let today = now.split(' ').next().expect("a date");
    for wrong in [
        TlsError::InvalidCertificate(CertificateError::Expired),
        TlsError::InvalidCertificate(CertificateError::NotValidYet),
        TlsError::AlertReceived(AlertDescription::CertificateExpired),
    ] {
        let text = tls::explain_handshake_error(&std::io::Error::other(wrong));
        assert!(text.contains("clock") && text.contains(today), "{text}");
    }
}
