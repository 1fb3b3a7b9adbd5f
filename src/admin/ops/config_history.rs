//! The configuration history stored on every node: the author and affected objects of each change.

use std::collections::BTreeMap;

use std::collections::BTreeSet;

use super::agent_state;
use crate::{
    access::{Access, unexpected_response},
    cib::{Cib, config::moves::Move, upgrade},
    clock,
    failure::Failure,
    language::Document,
    rpc::{AdminRequest, AdminResponse},
    terms::CrmExit,
    xml::{Element, Limits, parse},
};

pub use crate::raft::HistoryEntry;

use super::configuration::ConfigSession;

/// Fetches history entries, replacing node ids with node names.
pub fn fetch_entries(
    access: &mut dyn Access,
    request: AdminRequest,
) -> Result<Vec<HistoryEntry>, Failure> {
    let mut entries = match access.ask(request)? {
        AdminResponse::History(entries) => entries,
        other => return Err(unexpected_response(&other)),
    };
    let root = access.cib()?.into_root();
    let nodes = root.descend(&["configuration", "nodes"]).into_iter();
    let names: BTreeMap<&str, &str> = nodes
        .flat_map(Element::children)
        .filter_map(|node| Some((node.id()?, node.get("uname")?)))
        .collect();
    let objects = entries.iter_mut().flat_map(|entry| &mut entry.objects);
    for object in objects {
        if let Some(name) = names.get(object.id.as_str()) {
            object.id = (*name).to_owned();
        }
    }
    Ok(entries)
}

/// Fetches the change with this number.
pub fn fetch_entry(access: &mut dyn Access, number: u64) -> Result<HistoryEntry, Failure> {
    let mut found = fetch_entries(access, AdminRequest::Show { number })?;
    found.pop().ok_or_else(|| {
        Failure::new(
            CrmExit::NO_SUCH,
            format!("change {number} is not in the history"),
        )
    })
}

/// Returns the configuration after a change.
pub fn configuration_after(entry: &HistoryEntry) -> Result<Element, Failure> {
    let number = entry.number;
    let Some(text) = &entry.configuration else {
        return Err(Failure::new(
            CrmExit::NO_SUCH,
            format!("the configuration after change {number} is no longer stored"),
        )
        .with_hint(
            "only the latest 50 configurations are stored (at most 4 MiB in total); `crm cib \
             show` describes a change",
        ));
    };
    parse(text.as_bytes(), &Limits::STORED)
        .map_err(|error| Failure::new(CrmExit::PROTOCOL, format!("change {number}: {error}")))
}

/// Replaces the node list of an earlier configuration with the current node list. A rollback must
/// not change membership, so it restores node attributes but neither adds nor removes nodes.
pub fn with_nodes_of(mut earlier: Element, current: &Element) -> Element {
    let old = earlier.child("nodes").cloned();
    let mut nodes = current
        .child("nodes")
        .cloned()
        .unwrap_or_else(|| Element::new("nodes"));
    for node in nodes.children_mut() {
        let earlier_node = old
            .as_ref()
            .and_then(|old| node.id().and_then(|id| old.child_by_id("node", id)));
        if let Some(earlier_node) =
            earlier_node.filter(|earlier_node| earlier_node.get("uname") == node.get("uname"))
        {
            *node = earlier_node.clone();
        }
    }
    *earlier.child_or_new("nodes") = nodes;
    earlier
}

/// Replaces the session's configuration with an earlier one. Keeps the current nodes. Also keeps
/// the current agent state, except that the keys listed in `reverted` get their earlier values.
pub fn restore_configuration(
    session: &mut ConfigSession,
    earlier: Element,
    reverted: &BTreeSet<String>,
) {
    let current = session.document.configuration().clone();
    let mut whole = session.base.root().clone();
    *whole.child_or_new("configuration") = with_nodes_of(earlier, &current);
    let earlier = upgrade::upgrade_from_inferred_schema(&whole)
        .child("configuration")
        .cloned();
    let mut earlier = earlier.unwrap_or_else(|| current.clone());
    agent_state::synchronize(&mut earlier, &current, reverted);
    session.document = Document::new(earlier);
    session.has_import = true;
}

/// Formats the author of a change, with the uid reported by the kernel.
pub fn format_author(entry: &HistoryEntry) -> String {
    match (entry.user.as_str(), entry.uid) {
        ("", None) => "the cluster".to_owned(),
        ("", Some(uid)) => format!("uid {uid}"),
        (user, None) => user.to_owned(),
        (user, Some(uid)) => format!("{user} ({uid})"),
    }
}

/// A constraint created by move or ban, with its author if the configuration history has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveRecord {
    /// The constraint.
    pub what: Move,
    /// The user who created it.
    pub by: Option<String>,
    /// Creation time, in seconds since the Unix epoch.
    pub since_s: Option<i64>,
}

/// Returns the move and ban constraints with their author and creation time. Offline, the author
/// and time are unknown.
pub fn move_constraints(access: &mut dyn Access, cib: &Cib) -> Vec<MoveRecord> {
    let moves = Move::all(cib.root(), clock::wall_s());
    let ids: Vec<String> = moves.iter().map(|it| it.id.clone()).collect();
    let entries = if ids.is_empty() || !access.live() {
        Vec::new()
    } else {
        // A user who cannot read the history still sees the constraints.
        match access.ask(AdminRequest::About { ids }) {
            Ok(AdminResponse::History(entries)) => entries,
            _ => Vec::new(),
        }
    };
    let of = |what: Move| {
        let entry = entries
            .iter()
            .rev()
            .find(|entry| entry.objects.iter().any(|object| object.id == what.id));
        MoveRecord {
            by: entry.map(format_author),
            since_s: entry.map(|entry| entry.time_s),
            what,
        }
    };
    moves.into_iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_keeps_current_nodes_and_restores_their_attributes() {
        let earlier = read(
            "<configuration><nodes><node id='1' uname='a'><x/></node><node id='2' uname='b'/></nodes><tags/></configuration>",
        );
        let current = read(
            "<configuration><nodes><node id='1' uname='a'/><node id='3' uname='c'/></nodes></configuration>",
        );
        let restored = with_nodes_of(earlier, &current);
        let nodes = restored.child("nodes").expect("element exists");
        let earlier_node: Vec<_> = nodes
            .children()
            .map(|node| (node.get("uname"), node.has_children()))
            .collect();
        assert_eq!(earlier_node, [(Some("a"), true), (Some("c"), false)]);
        assert!(restored.child("tags").is_some());
    }

    fn read(text: &str) -> Element {
        parse(text, &Limits::CIB).expect("well-formed")
    }
}
