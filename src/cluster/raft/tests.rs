//! Tests of the whole module: openraft's storage suite on our store, corrupt files, and in-process
//! clusters of three on a simulated network.

mod cluster;
mod corruption;
#[cfg(debug_assertions)]
mod slow;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::network::{RPCOption, RaftNetwork as _, RaftNetworkFactory as _};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _, RaftStateMachine as _};
use openraft::testing::{StoreBuilder, Suite, blank_ent};
use openraft::{EmptyNode, RaftSnapshotBuilder as _};
use tempfile::TempDir;
use uuid::Uuid;

use super::log::Log;
use super::machine::Machine;
use super::network::{ConnectionFactory, Reply, encode};
use super::store::{Identity, Store};
use super::type_config::{StorageError, TypeConfig, Vote};
use super::types::{Member, Timing, Transport, TransportError};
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

/// A follower that has entered a newer term.
struct DeposingFollower;

#[async_trait::async_trait]
impl Transport for DeposingFollower {
    async fn raft(&self, _: NodeId, _: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        let response = AppendEntriesResponse::HigherVote(Vote::new(9, NodeId(2)));
        let reply = Reply::Append(Ok(response));
        Ok(encode(&reply, &[]))
    }

    fn members(&self, _: &BTreeMap<NodeId, Member>) {}
}

/// openraft stops if it hands a snapshot to a replication task that a higher vote has ended.
#[tokio::test]
async fn heartbeat_to_a_lagging_follower_does_not_end_its_replication() {
    let (_dir, mut log, _) = Builder.build().await.expect("created");
    let entry = blank_ent::<TypeConfig>(1, NodeId(1), 0);
    log.blocking_append([entry.clone()]).await.expect("stored");
    let mut factory = ConnectionFactory::new(Arc::new(DeposingFollower), log, Timing::default());
    let mut peer = factory.new_client(NodeId(2), &EmptyNode {}).await;
    for (prev_log_id, entries, is_reported) in [
        (None, vec![], false),
        (Some(entry.log_id), vec![], true),
        (None, vec![entry], true),
    ] {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(1, NodeId(1)),
            prev_log_id,
            entries,
            leader_commit: None,
        };
        let option = RPCOption::new(Duration::from_secs(1));
        let response = peer.append_entries(request, option).await;
        assert_eq!(response.is_ok(), is_reported, "{response:?}");
    }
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
