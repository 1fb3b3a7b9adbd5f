//! A copy of the member list outside the store, so that a node whose store is damaged finds its peers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use crate::files;
use crate::raft::{Member, Raft};
use crate::rpc::Paths;
use crate::terms::NodeId;

fn path(paths: &Paths) -> PathBuf {
    paths.data.join("members.json")
}

/// Returns the members that the last daemon knew; none if it left no readable copy.
pub(crate) fn read(paths: &Paths) -> BTreeMap<NodeId, Member> {
    let bytes = std::fs::read(path(paths)).unwrap_or_default();
    let members: Vec<Member> = serde_json::from_slice(&bytes).unwrap_or_default();
    members.into_iter().map(|it| (it.id, it)).collect()
}

/// Keeps the copy current until Raft stops.
pub(crate) async fn run_loop(raft: Raft, paths: Paths) {
    let (mut states, mut saved) = (raft.watch(), Arc::default());
    loop {
        let changed = states.wait_for(|it| it.members != saved).await;
        let Ok(members) = changed.map(|it| Arc::clone(&it.members)) else {
            return;
        };
        let json = serde_json::to_vec(&Vec::from_iter(members.values()));
        let (json, file) = (json.expect("members have no maps"), path(&paths));
        // A failing disk is reported elsewhere.
        let _ = tokio::task::spawn_blocking(move || files::replace(&file, &json)).await;
        saved = members;
    }
}
