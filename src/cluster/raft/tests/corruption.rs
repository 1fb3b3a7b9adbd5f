//! Corrupt store files: each is rejected with an error that names it, and its data is never served.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use openraft::{EntryPayload, testing::log_id};
use tempfile::TempDir;
use uuid::Uuid;

use super::super::dedup::Dedup;
use super::super::snapshot;
use super::super::state::State;
use super::super::store::{Store, Write};
use super::super::type_config::{Entry, Request, SnapshotMeta, Vote};
use super::super::types::{ClientWrite, Error};
use super::identity;
use crate::cib::Command;
use crate::terms::NodeId;
use crate::xml::Element;

fn entry(index: u64) -> (u64, Vec<u8>) {
    let value = format!("value {index}").repeat(20);
    let command = Command::modify("crm_config", Element::new("x").with("value", value));
    let request = Request(vec![ClientWrite::cib(Uuid::from_u128(3), index, command)]);
    let payload = if index == 0 {
        EntryPayload::Blank
    } else {
        EntryPayload::Normal(request)
    };
    let log_id = log_id::<NodeId>(1, NodeId(0), index);
    let entry = Entry { log_id, payload };
    (index, serde_json::to_vec(&entry).expect("serialises"))
}

async fn fill_store(dir: &Path) {
    Store::create(dir, identity(1)).expect("created");
    let store = Store::open(dir, Some(&identity(1))).expect("opened");
    store
        .write_wait(Write::Vote(Vote::new(1, NodeId(1))))
        .await
        .expect("written");
    let data = snapshot::save(&State::default(), &Dedup::default());
    let snapshot = Write::Snapshot(SnapshotMeta::default(), Arc::new(data));
    store.write_wait(snapshot).await.expect("written");
    for index in 0..40 {
        store
            .write_wait(Write::Append(vec![entry(index)]))
            .await
            .expect("written");
    }
    store.close();
}

/// Returns the store's contents as text, or the error from opening it.
fn contents(dir: &Path) -> Result<String, Error> {
    let (store, contents) = Store::open_with_contents(dir, Some(&identity(1)))?;
    let log = store.read_log(0, u64::MAX);
    store.close();
    let log: Vec<_> = log?.into_iter().map(|(entry, _)| entry).collect();
    let ends = log.first().zip(log.last());
    let range = ends.map(|(first, last)| (first.log_id.index, last.log_id.index));
    Ok(format!("{contents:?} log: {range:?} {log:?}"))
}

fn copy(from: &Path) -> TempDir {
    let to = TempDir::new().expect("a temporary directory");
    for file in ["raft.redb", "raft.tail"] {
        std::fs::copy(from.join(file), to.path().join(file)).expect("copied");
    }
    to
}

#[tokio::test]
async fn any_flipped_bit_is_reported_or_harmless() {
    let original = TempDir::new().expect("a temporary directory");
    fill_store(original.path()).await;
    let expected = contents(copy(original.path()).path()).expect("intact");
    let bytes = std::fs::metadata(original.path().join("raft.redb"))
        .expect("present")
        .len();
    // redb panics on some of these flips; silence the panic output.
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let (mut detected, mut random) = (0, 12_345_u64);
    let mut undetected = Vec::new();
    for round in 0..300_u64 {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        // Aim a share of the flips at redb's header.
        let at = if round % 4 == 0 {
            (random >> 20) % 320
        } else {
            (random >> 20) % bytes
        };
        let dir = copy(original.path());
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(dir.path().join("raft.redb"));
        let file = file.expect("present");
        let mut byte = [0];
        file.read_exact_at(&mut byte, at).expect("read");
        file.write_all_at(&[byte[0] ^ (1 << (round % 8))], at)
            .expect("written");
        match contents(dir.path()) {
            Ok(text) if text == expected => {}
            Ok(text) => undetected.push(format!("flip at {at}: {}", &text[..200])),
            Err(e @ Error::Damaged { .. }) => {
                detected += 1;
                let text = e.to_string();
                assert!(
                    text.contains("raft.redb") && text.contains("join again"),
                    "{text}"
                );
            }
            Err(e) => undetected.push(format!("flip at {at}: {e}")),
        }
    }
    std::panic::set_hook(hook);
    assert_eq!(undetected, Vec::<String>::new());
    assert!(detected > 20, "only {detected} of 300 flips were noticed");
}

#[tokio::test]
async fn truncated_file_is_reported() {
    let original = TempDir::new().expect("a temporary directory");
    fill_store(original.path()).await;
    let path = original.path().join("raft.redb");
    let bytes = std::fs::metadata(&path).expect("present").len();
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    for part in [0, 100, bytes / 3, bytes / 2, bytes - 4096] {
        let dir = copy(original.path());
        let file = OpenOptions::new()
            .write(true)
            .open(dir.path().join("raft.redb"));
        file.expect("present").set_len(part).expect("truncated");
        let error = contents(dir.path()).expect_err("torn");
        assert!(matches!(error, Error::Damaged { .. }), "{error}");
    }
    std::panic::set_hook(hook);
}

/// An older copy of the file is self-consistent; only the tail file reveals the lost commit.
#[tokio::test]
async fn lost_commit_is_detected() {
    let dir = TempDir::new().expect("a temporary directory");
    Store::create(dir.path(), identity(1)).expect("created");
    let old = copy(dir.path());
    let store = Store::open(dir.path(), Some(&identity(1))).expect("opened");
    store
        .write_wait(Write::Vote(Vote::new(3, NodeId(2))))
        .await
        .expect("written");
    store.close();
    std::fs::copy(old.path().join("raft.redb"), dir.path().join("raft.redb")).expect("copied");
    let error = contents(dir.path())
        .expect_err("a vote is missing")
        .to_string();
    assert!(
        error.contains("the data after commit 1 is damaged (raft.tail shows that commit 2 was"),
        "{error}"
    );
}

/// Simulates a crash by copying the file while it is still open.
#[tokio::test]
async fn unclean_shutdown_loses_nothing() {
    let dir = TempDir::new().expect("a temporary directory");
    Store::create(dir.path(), identity(1)).expect("created");
    let store = Store::open(dir.path(), Some(&identity(1))).expect("opened");
    for index in 0..3 {
        store
            .write_wait(Write::Append(vec![entry(index)]))
            .await
            .expect("written");
    }
    let crashed = copy(dir.path());
    let text = contents(crashed.path()).expect("intact");
    assert!(text.contains("log: Some((0, 2))"), "{text}");
}

/// openraft purges the log after passing a snapshot to the state machine, without waiting until the
/// snapshot is on disk.
#[tokio::test]
async fn log_is_kept_until_its_replacement_snapshot_is_written() {
    use openraft::storage::RaftLogStorage;

    let dir = TempDir::new().expect("a temporary directory");
    Store::create(dir.path(), identity(1)).expect("created");
    let (store, mut log, _) = super::open(dir.path(), 1);
    let first = Write::Append((0..10).map(entry).collect());
    store.write_wait(first).await.expect("written");
    let upto = log_id::<NodeId>(1, NodeId(0), 30);
    log.purge(upto).await.expect("truncated");
    let crashed = copy(dir.path());
    let text = contents(crashed.path()).expect("the store opens in its previous state");
    assert!(
        text.contains("purged: None") && text.contains("log: Some((0, 9))"),
        "{text}"
    );

    // The snapshot, the purge and the append are committed together.
    let appender = store.clone();
    let after =
        tokio::spawn(async move { appender.write_wait(Write::Append(vec![entry(31)])).await });
    let meta = SnapshotMeta {
        last_log_id: Some(upto),
        ..SnapshotMeta::default()
    };
    let data = snapshot::save(&State::default(), &Dedup::default());
    let snapshot = Write::Snapshot(meta, Arc::new(data));
    store.write_wait(snapshot).await.expect("written");
    after.await.expect("no panic").expect("written");
    store.close();
    let text = contents(dir.path()).expect("intact");
    assert!(text.contains("log: Some((31, 31))"), "{text}");
}

/// Earlier releases left a purged log without a snapshot if the power failed while they were
/// installing the snapshot.
#[tokio::test]
async fn purged_log_without_a_snapshot_is_reported() {
    let dir = TempDir::new().expect("a temporary directory");
    Store::create(dir.path(), identity(1)).expect("created");
    super::super::records::purge_without_snapshot(dir.path(), 30);
    let error = contents(dir.path()).expect_err("the purged entries are lost");
    let text = error.to_string();
    assert!(
        text.contains("entry 30 is damaged") && text.contains("join again"),
        "{text}"
    );
}

#[tokio::test]
async fn newer_store_is_not_reported_as_damaged() {
    let dir = TempDir::new().expect("a temporary directory");
    fill_store(dir.path()).await;
    let newer = copy(dir.path());
    super::super::records::set_future_format(newer.path());
    let error = contents(newer.path())
        .expect_err("the store is from a newer release")
        .to_string();
    assert!(
        error.contains("newer release (format 9, this release supports 2): upgrade this node")
            && !error.contains("delete"),
        "{error}"
    );

    // redb file formats that are too old or too new.
    for (layout, expected) in [(2, "start the previous release"), (4, "upgrade this node")] {
        let other = copy(dir.path());
        let path = other.path().join("raft.redb");
        let file = OpenOptions::new().write(true).open(path).expect("present");
        for random in [64, 192] {
            file.write_all_at(&[layout], random).expect("written");
        }
        let error = contents(other.path()).expect_err("foreign").to_string();
        assert!(
            error.contains(expected) && !error.contains("delete"),
            "{error}"
        );
    }
}

/// Existing records stay readable, and new ones are protobuf.
#[tokio::test]
async fn store_is_upgraded_in_one_commit_and_stays_usable() {
    let dir = TempDir::new().expect("a temporary directory");
    fill_store(dir.path()).await;
    super::super::records::set_json_format(dir.path(), &identity(1));
    let has_header = || {
        let loaded = super::super::records::load(&dir.path().join("raft.redb"));
        loaded.expect("intact").has_header
    };
    let before = contents(dir.path()).expect("intact");
    assert!(!has_header(), "opening converts nothing");
    let store = Store::open(dir.path(), Some(&identity(1))).expect("opened");
    store.write_wait(Write::Committed).await.expect("written");
    let crashed = copy(dir.path());
    assert_eq!(contents(crashed.path()).expect("intact"), before);
    let (_, json) = entry(40);
    let next: Entry = serde_json::from_slice(&json).expect("an entry");
    let protobuf = super::super::codec::encode(&next);
    assert_ne!(protobuf, json);
    let append = Write::Append(vec![(40, protobuf)]);
    store.write_wait(append).await.expect("written");
    store.close();
    let store = Store::open(dir.path(), Some(&identity(1))).expect("opened");
    let log = store.read_log(39, 41).expect("read");
    assert_eq!(log.len(), 2);
    assert_eq!(log[1].0, next);
    store.close();
    assert!(has_header());
}

#[tokio::test]
async fn rejects_another_nodes_data() {
    let dir = TempDir::new().expect("a temporary directory");
    let missing = Store::open(dir.path(), Some(&identity(2))).expect_err("not there");
    assert!(
        missing.to_string().contains("the file is missing"),
        "{missing}"
    );
    let missing = Store::open(dir.path(), None).expect_err("not there");
    assert!(missing.to_string().contains("systole join"), "{missing}");

    Store::create(dir.path(), identity(1)).expect("created");
    assert!(
        Store::create(dir.path(), identity(1)).is_err(),
        "an existing store is not overwritten"
    );
    let error = Store::open(dir.path(), Some(&identity(2)))
        .expect_err("node 1's")
        .to_string();
    assert!(error.contains("belongs to node 1 of cluster"), "{error}");
    let mut other = identity(1);
    other.incarnation = Uuid::from_u128(99);
    let error = Store::open(dir.path(), Some(&other))
        .expect_err("the incarnation differs")
        .to_string();
    assert!(error.contains("incarnation"), "{error}");
    let store = Store::open(dir.path(), Some(&identity(1))).expect("opened");
    let error = Store::open(dir.path(), Some(&identity(1)))
        .expect_err("in use")
        .to_string();
    assert!(error.contains("another daemon is using it"), "{error}");
    store.close();
}
