//! The state with which a new cluster starts if it takes over data from an earlier cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use super::dedup::Dedup;
use super::history::{History, HistoryEntry};
use super::state::{self, State};
use super::types::{ClientWrite, Level, Member};
use crate::cib::{Cib, Command};
use crate::terms::Term;
use crate::xml::Element;

impl State {
    /// Returns an otherwise empty state that continues an earlier cluster's configuration history.
    ///
    /// The entries lose their full configurations, so that no undo or rollback can start the
    /// earlier cluster's resources.
    pub(crate) fn with_history<'a>(entries: impl IntoIterator<Item = &'a HistoryEntry>) -> Self {
        let imported = entries.into_iter().map(|entry| HistoryEntry {
            index: 0,
            configuration: None,
            ..entry.clone()
        });
        let imported: Vec<HistoryEntry> = imported.collect();
        let newest = imported.iter().map(|entry| entry.number).max();
        Self {
            history: Arc::new(History::from_snapshot(newest.unwrap_or(0), imported)),
            level: Level::MAX_SUPPORTED,
            ..Self::default()
        }
    }

    /// Returns the state of a new cluster whose only member is `survivor`. It has this state's name,
    /// configuration and history, with `change` applied. Resource status, tickets, tokens and
    /// certificates are not carried over, and no node id is used again.
    ///
    /// # Errors
    /// Returns the reason if `change` is rejected.
    pub(crate) fn successor(
        &self,
        uuid: Uuid,
        survivor: Member,
        change: Command,
    ) -> Result<Self, String> {
        let mut next = Self {
            name: self.name.clone(),
            uuid: Some(uuid),
            cib: without_status(&self.cib),
            members: Arc::new(BTreeMap::from([(survivor.id, survivor)])),
            next_id: self.next_id,
            ..Self::with_history(self.history.entries().map(Arc::as_ref))
        };
        let write = ClientWrite::cib(Uuid::nil(), 1, change);
        let (response, _) = state::apply(&mut next, &mut Dedup::default(), 0, Term(0), write);
        response.outcome.message().map_or(Ok(next), Err)
    }
}

/// Returns the CIB with a status section that only records each cluster node as cleanly shut down.
///
/// A node without such an entry would be fenced at startup, and a reboot could power on a lost node.
/// The entries have no `uname`, so they do not apply to a node that later joins under the same name.
fn without_status(cib: &Cib) -> Cib {
    let nodes = cib.section("nodes").into_iter().flat_map(Element::children);
    let members = nodes.filter(|node| node.get("type") != Some("remote"));
    let entries = members.filter_map(Element::id).map(|id| {
        Element::new("node_state")
            .with("id", id)
            .with("in_ccm", "0")
            .with("crmd", "0")
            .with("join", "down")
            .with("expected", "down")
    });
    let mut root = cib.root().clone();
    *root.child_or_new("status") = Element::new("status").with_children(entries);
    root.unset("dc-uuid");
    root.unset("have-quorum");
    Cib::new(root)
}
