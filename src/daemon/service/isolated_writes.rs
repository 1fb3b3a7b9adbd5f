//! With `no-quorum-policy=ignore`, a node without quorum starts and promotes resources, and their
//! agents store attributes meanwhile. These writes apply to the node's local CIB, stay on its disk,
//! and are committed when it has quorum again.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Notify, oneshot};

use super::Service;
use crate::cib::{self, Cib, Command, config::options};
use crate::outcome::Failure;
use crate::shared::RouterRequest;
use crate::terms::CrmExit;
use crate::xml::Element;
use crate::{clock, files};

const FILE_NAME: &str = "isolated-writes.json";
/// Bounds the file if agents keep changing attributes.
const MAX_WRITES: usize = 1_000;
const QUORUM_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The writes that are not committed yet, oldest first.
pub(crate) struct IsolatedWrites {
    file: PathBuf,
    pending: Mutex<Vec<Command>>,
    added: Notify,
}

impl IsolatedWrites {
    /// Reads what the previous daemon has left in the data directory.
    pub(crate) fn load(data: &std::path::Path) -> Self {
        let file = data.join(FILE_NAME);
        let stored = std::fs::read(&file).ok().and_then(|bytes| {
            let parsed = serde_json::from_slice(&bytes);
            parsed
                .inspect_err(|e| tracing::error!("failed to read {}: {e}", file.display()))
                .ok()
        });
        Self {
            file,
            pending: Mutex::new(stored.unwrap_or_default()),
            added: Notify::new(),
        }
    }

    async fn store(&self, writes: &[Command]) -> std::io::Result<()> {
        let (file, bytes) = (self.file.clone(), serde_json::to_vec(writes)?);
        tokio::task::spawn_blocking(move || files::replace(&file, &bytes)).await?
    }
}

impl Service {
    /// Applies a write locally. Returns false if it needs quorum.
    pub(super) async fn write_without_quorum(&self, command: &Command) -> Result<bool, Failure> {
        let mut pending = self.isolated_writes.pending.lock().await;
        let before = self.local_cib();
        if !self.is_isolated() || !clock::effective_options(&before).ignores_quorum() {
            return Ok(false);
        }
        let applied = cib::apply(&before, command);
        if applied.answer.is_err()
            || command.flags.dry_run
            || !only_attributes_differ(&before, &applied.cib)
        {
            return Ok(false);
        }
        let mut writes = pending.clone();
        writes.retain(|it| attribute_id(it).is_none_or(|id| attribute_id(command) != Some(id)));
        writes.push(command.clone());
        if writes.len() > MAX_WRITES {
            return Ok(false);
        }
        let failure = |e| (CrmExit::IO, format!("failed to store the attribute: {e}"));
        self.isolated_writes.store(&writes).await.map_err(failure)?;
        self.apply_to_overlay(&writes).await;
        *pending = writes;
        self.isolated_writes.added.notify_one();
        Ok(true)
    }

    async fn apply_to_overlay(&self, writes: &[Command]) {
        let (done, applied) = oneshot::channel();
        // The router is gone only when the daemon exits.
        let _ = (self.router_requests).send(RouterRequest::IsolatedWrites(writes.to_vec(), done));
        let _ = applied.await;
    }

    /// Commits the pending writes whenever there is a leader.
    pub(crate) async fn commit_isolated_writes(self: Arc<Self>) {
        let own = &self.isolated_writes;
        self.apply_to_overlay(&own.pending.lock().await).await;
        loop {
            while own.pending.lock().await.is_empty() {
                own.added.notified().await;
            }
            tokio::time::sleep(QUORUM_POLL_INTERVAL).await;
            if self.is_isolated() || self.raft.leadership().borrow().leader.is_none() {
                continue;
            }
            let writes = own.pending.lock().await.clone();
            let mut committed = 0;
            // A write that the cluster rejects has become obsolete.
            while committed < writes.len()
                && self.raft.propose(writes[committed].clone()).await.is_ok()
            {
                committed += 1;
            }
            let mut pending = own.pending.lock().await;
            pending.retain(|it| !writes[..committed].contains(it));
            if let Err(e) = own.store(&pending).await {
                tracing::warn!("failed to update {}: {e}", own.file.display());
            }
            self.apply_to_overlay(&pending).await;
        }
    }
}

/// Returns the id of the one attribute that a command sets or deletes.
fn attribute_id(command: &Command) -> Option<&str> {
    let all = command.input.iter().flat_map(Element::descendants);
    let mut pairs = all.filter(|it| it.is("nvpair"));
    pairs.next().filter(|_| pairs.next().is_none())?.id()
}

/// Whether two CIBs differ only in permanent node attributes, and in properties that are no options.
fn only_attributes_differ(before: &Cib, after: &Cib) -> bool {
    let rest = |cib: &Cib| {
        let mut configuration = cib.configuration()?.clone();
        for node in configuration.child_or_new("nodes").children_mut() {
            node.retain_children(|it| !it.is("instance_attributes"));
        }
        let sets = configuration.child_or_new("crm_config");
        for set in sets.children_mut() {
            set.retain_children(|it| it.get("name").is_none_or(|it| options::find(it).is_some()));
        }
        sets.retain_children(|it| it.children().next().is_some());
        Some(configuration)
    };
    before.status() == after.status() && rest(before) == rest(after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    fn cib(option: &str, node: &str, resources: &str) -> Cib {
        let text = format!(
            "<cib><configuration><crm_config>{option}</crm_config><nodes><node id='1'>{node}</node>\
             </nodes><resources>{resources}</resources></configuration><status/></cib>"
        );
        Cib::parse(text, &Limits::CIB).unwrap()
    }

    #[test]
    fn only_the_state_of_agents_is_written_without_quorum() {
        let set =
            |tag: &str, name: &str| format!("<{tag} id='s'><nvpair id='p' name='{name}'/></{tag}>");
        let property = |name| cib(&set("cluster_property_set", name), "", "");
        let is_allowed = |after| only_attributes_differ(&cib("", "", ""), &after);
        assert!(is_allowed(property("redis_REPL_INFO")));
        assert!(is_allowed(cib(
            "",
            &set("instance_attributes", "pgsql-data-status"),
            ""
        )));
        assert!(!is_allowed(property("stonith-enabled")));
        assert!(!is_allowed(cib("", "", "<primitive id='new'/>")));
    }
}
