//! Tests of the whole module: openraft's storage suite on our store, corrupt files, and in-process
//! clusters of three on a simulated network.

mod cluster;
mod corruption;

use std::path::Path;

use openraft::RaftSnapshotBuilder as _;
use openraft::storage::{RaftLogStorage as _, RaftStateMachine as _};
use openraft::testing::{StoreBuilder, Suite, blank_ent};
use tempfile::TempDir;
use uuid::Uuid;

use super::log::Log;
use super::machine::Machine;
use super::store::{Identity, Store};
use super::type_config::{StorageError, TypeConfig, Vote};
use crate::terms::NodeId;

pub(super) fn identity(node: u32) -> Identity {
    Identity {
        cluster: Uuid::from_u128(7),
        node: NodeId(node),
        incarnation: Uuid::from_u128(u128::from(node)),
        founder: node == 1,
    }
}

pub(super) fn open(dir: &Path, node: u32) -> (Store, Log, Machine) {
    let opened = Store::open_with_contents(dir, Some(&identity(node)));
    let (store, contents) = opened.expect("an intact store");
    let log = Log::new(store.clone(), &contents);
    let machine = Machine::new(store.clone(), contents).expect("an intact snapshot");
    (store, log, machine)
}

struct Builder;

impl StoreBuilder<TypeConfig, Log, Machine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, Log, Machine), StorageError> {
        let dir = TempDir::new().expect("a temporary directory");
        Store::create(dir.path(), identity(1)).expect("created");
        let (_, log, machine) = open(dir.path(), 1);
        Ok((dir, log, machine))
    }
}

#[test]
fn passes_openraft_storage_suite() {
    Suite::test_all(Builder).expect("passes");
}

/// A violation must be reported as a storage error, which stops Raft and the daemon. A panic would
/// stop only one task.
#[tokio::test]
async fn terms_and_applied_entries_never_go_back() {
    let (_dir, mut log, mut machine) = Builder.build().await.expect("created");
    let violated = |result: Result<(), StorageError>| {
        let error = result.expect_err("rejected").to_string();
        assert!(error.contains("invariant violated"), "{error}");
    };
    let entry = |term, index| blank_ent::<TypeConfig>(term, NodeId(1), index);
    log.save_vote(&Vote::new(2, NodeId(1)))
        .await
        .expect("saved");
    violated(log.save_vote(&Vote::new(1, NodeId(1))).await);

    log.save_committed(Some(entry(2, 5).log_id))
        .await
        .expect("saved");
    violated(log.truncate(entry(2, 5).log_id).await);

    let old = machine.build_snapshot().await.expect("built");
    machine.apply([entry(2, 5)]).await.expect("applied");
    violated(machine.apply([entry(2, 5)]).await.map(drop));
    violated(machine.apply([entry(1, 6)]).await.map(drop));
    violated(machine.install_snapshot(&old.meta, old.snapshot).await);
}
