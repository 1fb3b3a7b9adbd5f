//! Fetches saved scheduler inputs. Each input is stored on the node that was the coordinator when
//! the input was saved.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::Service;
use crate::outcome::Failure;
use crate::rpc::{
    InputsRequest, NodeInputs, NodeInputsRequest, NodeInputsResponse, SavedSchedulerInput,
};
use crate::terms::NodeId;
use systole_admin::scheduler_inputs;

/// Timeout for a node that may be down.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Chunk size in bytes. Chunks are small because a Raft message may have to wait while one is sent.
const CHUNK_BYTES: usize = 256 << 10;

impl Service {
    /// Queries one node, or all nodes.
    pub(super) async fn scheduler_inputs(
        &self,
        request: InputsRequest,
    ) -> Result<Vec<NodeInputs>, Failure> {
        let members = self.raft.local().members.clone();
        let targets: Vec<NodeId> = match &request.node {
            Some(node) => vec![self.resolve_member(node)?],
            None => members.keys().copied().collect(),
        };
        let tasks = targets.into_iter().map(|id| {
            let (peers, node_request, own) =
                (self.peers.clone(), request.ask.clone(), id == self.me);
            let data = self.report_parts.node_dir().to_owned();
            let response = tokio::spawn(async move {
                match own {
                    true => handle_request(&data, node_request).await,
                    false => match peers.call_named(id, node_request, NODE_TIMEOUT).await {
                        Ok(response) => response,
                        Err(why) => NodeInputsResponse::Failed(why),
                    },
                }
            });
            let node = members.get(&id).map(|it| it.name.to_string());
            (node.unwrap_or_default(), own, response)
        });
        let tasks: Vec<_> = tasks.collect();
        let mut all = Vec::new();
        for (node, own, response) in tasks {
            let response = response.await;
            let response = response.unwrap_or_else(|e| NodeInputsResponse::Failed(e.to_string()));
            all.push(NodeInputs {
                node,
                own,
                told: response,
            });
        }
        Ok(all)
    }
}

/// Lists or reads this node's saved inputs.
pub(super) async fn handle_request(
    data: &Path,
    node_request: NodeInputsRequest,
) -> NodeInputsResponse {
    let data = data.to_owned();
    let result = tokio::task::spawn_blocking(move || match node_request {
        NodeInputsRequest::List { last } => list_inputs(&data, last),
        NodeInputsRequest::Read { name, offset } => read_chunk(&data, &name, offset),
    });
    let result = result.await.unwrap_or_else(|e| Err(e.to_string()));
    result.unwrap_or_else(NodeInputsResponse::Failed)
}

fn list_inputs(data: &Path, last: u64) -> Result<NodeInputsResponse, String> {
    let mut all = match scheduler_inputs::list_with_times(data) {
        Ok(all) => all,
        // This node has never been the coordinator.
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        Err(e) => return Err(format!("{}: {e}", scheduler_inputs::folder(data).display())),
    };
    let last = usize::try_from(last).unwrap_or(usize::MAX);
    let newest = all.split_off(all.len().saturating_sub(last));
    let listed = newest.into_iter().map(|(at, name)| {
        let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
        SavedSchedulerInput {
            name: name.to_string(),
            kept_ms: i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
        }
    });
    Ok(NodeInputsResponse::Listed(listed.collect()))
}

fn read_chunk(data: &Path, name: &str, offset: u64) -> Result<NodeInputsResponse, String> {
    // Only valid input names map to files.
    let name = scheduler_inputs::InputName::parse(name)
        .ok_or_else(|| format!("{name:?} is not the name of a scheduler input"))?;
    let failed = |e: std::io::Error| format!("{name}: {e}");
    let file = File::open(scheduler_inputs::file(data, name)).map_err(failed)?;
    let total = file.metadata().map_err(failed)?.len();
    let mut bytes = vec![0; CHUNK_BYTES];
    let read = file.read_at(&mut bytes, offset).map_err(failed)?;
    let bytes = STANDARD.encode(&bytes[..read]);
    Ok(NodeInputsResponse::Piece { bytes, of: total })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::Cib;

    #[tokio::test]
    async fn lists_and_reads_only_saved_inputs() {
        let data = tempfile::tempdir().expect("a temporary folder");
        let list = |last| NodeInputsRequest::List { last };
        let read = |name: &str, offset| NodeInputsRequest::Read {
            name: name.to_owned(),
            offset,
        };
        let none = handle_request(data.path(), list(9)).await;
        assert_eq!(
            none,
            NodeInputsResponse::Listed(Vec::new()),
            "a node that was never the coordinator has no inputs"
        );
        std::fs::create_dir(scheduler_inputs::folder(data.path())).expect("a folder");
        let packed = scheduler_inputs::pack(Cib::empty().root(), 9, 1_000, None)
            .expect("compressing in memory succeeds");
        for name in ["pe-input-1", "pe-input-2"] {
            let name = scheduler_inputs::InputName::parse(name).expect("a name");
            std::fs::write(scheduler_inputs::file(data.path(), name), &packed)
                .expect("the write succeeds");
        }
        let NodeInputsResponse::Listed(found) = handle_request(data.path(), list(1)).await else {
            panic!("a list")
        };
        assert_eq!(found.len(), 1);
        let total = packed.len() as u64;
        let whole = NodeInputsResponse::Piece {
            bytes: STANDARD.encode(&packed),
            of: total,
        };
        assert_eq!(
            handle_request(data.path(), read("pe-input-1", 0)).await,
            whole
        );
        let end = handle_request(data.path(), read("pe-input-1", total)).await;
        std::assert_matches!(end, NodeInputsResponse::Piece { bytes, .. } if bytes.is_empty());
        for other in ["../node.toml", "pe-input-3", "/etc/passwd"] {
            let rejected = handle_request(data.path(), read(other, 0)).await;
            assert!(matches!(rejected, NodeInputsResponse::Failed(_)), "{other}");
        }
    }
}
