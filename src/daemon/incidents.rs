//! Writes what a node has observed to its `node_state`.

use crate::cib::{Command, Origin};
use crate::clock::wall_s;
use crate::raft::Raft;

/// Writes to the status section, as this daemon.
pub(super) async fn write_status(raft: &Raft, command: Command) -> Result<(), String> {
    let me = raft
        .local()
        .members
        .get(&raft.node())
        .map(|it| it.name.to_string());
    let origin = Origin {
        node: me.unwrap_or_default(),
        client: "systole".into(),
        ..Origin::default()
    };
    let response = raft.propose(command.from(origin).at(wall_s())).await;
    response
        .map_err(|e| e.to_string())?
        .outcome
        .message()
        .map_or(Ok(()), Err)
}
