//! Typed operation history entries, and extraction of the entries that a patch wrote.

use crate::{
    cib::{Change, Cib, Patch},
    terms::{OpKey, RscId, TransitionKey, text},
    xml::Element,
};

/// One `<lrm_rsc_op>`. Parsing never fails: invalid fields get default values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The entry's id within the resource.
    pub id: String,
    /// The operation key, with the resource id that is used in the history.
    pub op: OpKey,
    /// The call id on the node; -1 while pending.
    pub call_id: i64,
    /// The execution status (`op-status`); -1 while pending.
    pub status: i32,
    /// Exit status.
    pub rc: i32,
    /// Identifies the transition action that requested the operation.
    pub key: TransitionKey,
    /// Time of the last result change, in Unix seconds.
    pub last_rc_change_s: Option<i64>,
    /// The reason for the failure.
    pub exit_reason: String,
    /// The digest of the operation's parameters (`op-digest`).
    pub digest: Option<String>,
    /// The node that ran the operation.
    pub on_node: Option<String>,
}

impl Entry {
    /// Reads an entry of this resource.
    pub fn read(rsc: &RscId, element: &Element) -> Self {
        let number = |name| element.get(name).and_then(text::integer);
        let number_or = |name, default: i32| {
            number(name)
                .and_then(|n| i32::try_from(n).ok())
                .unwrap_or(default)
        };
        let owned = |name| element.get(name).map(str::to_string);
        let interval_ms = number("interval")
            .and_then(|n| u64::try_from(n).ok())
            .unwrap_or(0);
        let key = element
            .get("transition-key")
            .and_then(|key| key.parse().ok());
        Self {
            id: owned("id").unwrap_or_default(),
            op: OpKey::new(
                rsc.clone(),
                element.get("operation").unwrap_or_default(),
                interval_ms,
            ),
            call_id: number("call-id").unwrap_or(-1),
            status: number_or("op-status", -1),
            rc: number_or("rc-code", -1),
            key: key.unwrap_or_else(TransitionKey::unreadable),
            last_rc_change_s: number("last-rc-change"),
            exit_reason: owned("exit-reason").unwrap_or_default(),
            digest: owned("op-digest"),
            on_node: owned("on_node"),
        }
    }

    /// Whether the operation is still running.
    pub fn is_pending(&self) -> bool {
        self.status == -1
    }
}

/// A history entry that a write created or changed, with its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenEntry {
    /// The id of the `<node_state>`.
    pub node_id: String,
    /// The entry after the write.
    pub entry: Entry,
}

/// Returns the entries that a patch created or changed, in document order.
pub fn written(patch: &Patch) -> Vec<WrittenEntry> {
    let mut out = Vec::new();
    for change in &patch.changes {
        match change {
            Change::Create { path, node, .. } if path.starts_with("/cib/status") => {
                let Some(element) = node.as_element() else {
                    continue;
                };
                let node_id = extract_id(path, "node_state");
                let rsc = extract_id(path, "lrm_resource");
                collect_written_entries(element, node_id.as_deref(), rsc.as_deref(), &mut out);
            }
            Change::Modify { path, result, .. } if result.is("lrm_rsc_op") => {
                let node_id = extract_id(path, "node_state");
                let rsc = extract_id(path, "lrm_resource");
                collect_written_entries(result, node_id.as_deref(), rsc.as_deref(), &mut out);
            }
            _ => {}
        }
    }
    out
}

fn collect_written_entries(
    element: &Element,
    node_id: Option<&str>,
    rsc: Option<&str>,
    out: &mut Vec<WrittenEntry>,
) {
    let (mut node_id, mut rsc) = (node_id, rsc);
    match element.tag() {
        "node_state" => node_id = element.id(),
        "lrm_resource" => rsc = element.id(),
        "lrm_rsc_op" => {
            if let (Some(node_id), Some(rsc)) = (node_id, rsc) {
                let entry = Entry::read(&rsc.into(), element);
                out.push(WrittenEntry {
                    node_id: node_id.into(),
                    entry,
                });
            }
            return;
        }
        _ => {}
    }
    element
        .children()
        .for_each(|child| collect_written_entries(child, node_id, rsc, out));
}

/// Extracts the id of the element with this tag from a patch path.
fn extract_id(path: &str, tag: &str) -> Option<String> {
    let (_, rest) = path.split_once(&format!("/{tag}[@id='"))?;
    let ends = rest.match_indices("']").map(|(end, _)| end);
    let mut ends = ends.filter(|end| matches!(rest.as_bytes().get(end + 2), None | Some(b'/')));
    ends.next().map(|end| rest[..end].to_string())
}

/// All entries of all resources on a node, in document order.
pub fn of_node(cib: &Cib, node_id: &str) -> Vec<Entry> {
    let mut found = Vec::new();
    if let Some(state) = cib
        .status()
        .and_then(|s| s.child_by_id("node_state", node_id))
    {
        collect_written_entries(state, None, None, &mut found);
    }
    found.into_iter().map(|written| written.entry).collect()
}
