//! Fetches saved scheduler inputs from the nodes that were coordinator at the time.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::Service;
use crate::outcome::Failure;
use crate::rpc::{INPUTS, InputsAsk, InputsRequest, InputsTold, KeptInput, NodeInputs, Unread};
use crate::terms::NodeId;
use systole_admin::scheduler_inputs;

/// Timeout for a node that may be down.
const PATIENCE: Duration = Duration::from_secs(3);
/// Chunk size in bytes. A Raft message may be queued behind one chunk.
const PIECE: usize = 256 << 10;

impl Service {
    /// Queries one node, or all nodes.
    pub(super) async fn inputs(&self, request: InputsRequest) -> Result<Vec<NodeInputs>, Failure> {
        let members = self.raft.local().members.clone();
        let wanted: Vec<NodeId> = match &request.node {
            Some(node) => vec![self.member(node)?],
            None => members.keys().copied().collect(),
        };
        let asked = wanted.into_iter().map(|id| {
            let (peers, ask, own) = (self.peers.clone(), request.ask.clone(), id == self.me);
            let data = self.parts.data().to_owned();
            let told = tokio::spawn(async move {
                match own {
                    true => told(&data, ask).await,
                    false => match peers.ask(id, ask, PATIENCE).await {
                        Ok(told) => told,
                        Err(why) => InputsTold::Failed(readable(why)),
                    },
                }
            });
            let node = members.get(&id).map(|it| it.name.to_string());
            (node.unwrap_or_default(), own, told)
        });
        let asked: Vec<_> = asked.collect();
        let mut all = Vec::new();
        for (node, own, told) in asked {
            let told = told.await;
            let told = told.unwrap_or_else(|e| InputsTold::Failed(e.to_string()));
            all.push(NodeInputs { node, own, told });
        }
        Ok(all)
    }
}

/// Rewords the error from a node with an earlier release, which is normal during a rolling upgrade.
fn readable(why: String) -> String {
    let unknown = Unread::Unknown(INPUTS.to_owned()).to_string();
    match why.contains(&unknown) {
        true => "not queried: its release does not support this; run the command on that node, or \
             upgrade it"
            .to_owned(),
        false => why,
    }
}

/// Lists or reads this node's saved inputs.
pub(super) async fn told(data: &Path, ask: InputsAsk) -> InputsTold {
    let data = data.to_owned();
    let looked = tokio::task::spawn_blocking(move || match ask {
        InputsAsk::List { last } => list(&data, last),
        InputsAsk::Read { name, offset } => piece(&data, &name, offset),
    });
    let looked = looked.await.unwrap_or_else(|e| Err(e.to_string()));
    looked.unwrap_or_else(InputsTold::Failed)
}

fn list(data: &Path, last: u64) -> Result<InputsTold, String> {
    let mut all = match scheduler_inputs::dated(data) {
        Ok(all) => all,
        // This node has never been the coordinator.
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        Err(e) => return Err(format!("{}: {e}", scheduler_inputs::folder(data).display())),
    };
    let last = usize::try_from(last).unwrap_or(usize::MAX);
    let newest = all.split_off(all.len().saturating_sub(last));
    let listed = newest.into_iter().map(|(at, name)| {
        let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
        KeptInput {
            name: name.to_string(),
            kept_ms: i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
        }
    });
    Ok(InputsTold::Listed(listed.collect()))
}

fn piece(data: &Path, name: &str, offset: u64) -> Result<InputsTold, String> {
    // Only valid input names map to files.
    let name = scheduler_inputs::Name::parse(name)
        .ok_or_else(|| format!("{name:?} is not the name of a scheduler input"))?;
    let failed = |e: std::io::Error| format!("{name}: {e}");
    let file = File::open(scheduler_inputs::file(data, name)).map_err(failed)?;
    let of = file.metadata().map_err(failed)?.len();
    let mut bytes = vec![0; PIECE];
    let read = file.read_at(&mut bytes, offset).map_err(failed)?;
    let bytes = STANDARD.encode(&bytes[..read]);
    Ok(InputsTold::Piece { bytes, of })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::Cib;

    #[tokio::test]
    async fn lists_and_reads_only_saved_inputs() {
        let data = tempfile::tempdir().expect("a temporary folder");
        let list = |last| InputsAsk::List { last };
        let read = |name: &str, offset| InputsAsk::Read {
            name: name.to_owned(),
            offset,
        };
        let none = told(data.path(), list(9)).await;
        assert_eq!(none, InputsTold::Listed(Vec::new()), "never a coordinator");
        std::fs::create_dir(scheduler_inputs::folder(data.path())).expect("a folder");
        let packed =
            scheduler_inputs::pack(Cib::empty().root(), 9, 1_000).expect("memory takes all");
        for name in ["pe-input-1", "pe-input-2"] {
            let name = scheduler_inputs::Name::parse(name).expect("a name");
            std::fs::write(scheduler_inputs::file(data.path(), name), &packed)
                .expect("it is written");
        }
        let InputsTold::Listed(found) = told(data.path(), list(1)).await else {
            panic!("a list")
        };
        assert_eq!(found.len(), 1);
        let of = packed.len() as u64;
        let whole = InputsTold::Piece {
            bytes: STANDARD.encode(&packed),
            of,
        };
        assert_eq!(told(data.path(), read("pe-input-1", 0)).await, whole);
        let end = told(data.path(), read("pe-input-1", of)).await;
        assert!(matches!(end, InputsTold::Piece { bytes, .. } if bytes.is_empty()));
        for other in ["../node.toml", "pe-input-3", "/etc/passwd"] {
            let refused = told(data.path(), read(other, 0)).await;
            assert!(matches!(refused, InputsTold::Failed(_)), "{other}");
        }
    }

    #[test]
    fn reports_node_with_earlier_release_as_not_queried() {
        let refused = "it refused: nothing is called `inputs`".to_owned();
        assert!(readable(refused).starts_with("not queried"));
        assert_eq!(readable("no answer".into()), "no answer");
    }
}
