//! Change feed: the latest CIB changes with their log indexes. Indexes are the same on all nodes,
//! so a client can resume from its last index on any node.

use std::collections::{BTreeSet, VecDeque};

use serde::Serialize;

use crate::cib::{Change, Patch};
use crate::rpc::ChangeNotice;
use crate::terms::TransitionKey;
use crate::xml::{Element, Limits, parse};
use systole_admin::analysis::events::{ClusterEventRecord, operation_event};

/// Maximum number of retained changes.
const MAX_CHANGES: usize = 2_000;
/// Maximum number of ids or operations listed per change.
const MAX_LISTED_IDS: usize = 100;

/// One change. It lists what changed but not how; clients read the details with their own
/// permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct FeedEntry {
    /// Log index of the change. Writes that were committed together share an index.
    pub(super) index: u64,
    /// Position in this process's feed.
    #[serde(skip)]
    pub(super) serial: u64,
    /// The CIB version after the change.
    pub(super) version: String,
    /// Whether the configuration changed.
    pub(super) configuration: bool,
    /// Ids of the nodes whose status changed.
    pub(super) nodes: BTreeSet<String>,
    /// Ids of the changed configuration objects, and of resources with new operations.
    pub(super) objects: BTreeSet<String>,
    /// Completed resource operations.
    #[serde(skip)]
    pub(super) operations: Vec<ClusterEventRecord>,
    /// The transitions to which the completed and the pending operations belong.
    #[serde(skip)]
    pub(super) transitions: BTreeSet<i64>,
}

/// The retained changes.
#[derive(Debug, Default)]
pub(super) struct ChangeFeed {
    /// All changes after this index are retained.
    from: u64,
    /// The CIB version after the latest change, if known.
    version: String,
    entries: VecDeque<FeedEntry>,
    /// Number of changes recorded so far.
    recorded: u64,
    /// Whether the daemon has skipped changes, so that the next notice follows a gap.
    has_gap: bool,
}

/// The retained changes that a subscriber has not yet received, up to a requested log index.
pub(super) struct Unsent {
    /// The changes that the subscriber lacks.
    pub(super) entries: Vec<FeedEntry>,
    /// Serial number of the last change up to the requested index, to pass to the next call.
    pub(super) serial: Option<u64>,
}

impl ChangeFeed {
    /// Records that the subscription to the daemon's changes starts at index `from`. If changes
    /// before that index may have been missed, the retained changes are discarded.
    pub(super) fn start_at(&mut self, from: u64) {
        if from > self.latest_index() {
            self.entries.clear();
            self.from = from;
        }
    }

    /// Records a change.
    pub(super) fn record(&mut self, notice: &ChangeNotice) {
        if notice.version.is_empty() {
            self.has_gap = true;
            return;
        }
        let has_gap = std::mem::take(&mut self.has_gap);
        if notice.index <= self.from && self.entries.is_empty() {
            self.version.clone_from(&notice.version);
            return;
        }
        // Ignore a write that changed nothing, and a notice that was delivered twice.
        if !has_gap && (notice.index < self.latest_index() || notice.version == self.version) {
            return;
        }
        let patch = notice.patch.as_ref();
        let patch = patch.and_then(|text| parse(text, &Limits::STORED).ok());
        let patch = patch.and_then(|patch| Patch::from_element(&patch).ok());
        self.version.clone_from(&notice.version);
        let Some(patch) = patch.filter(|_| !has_gap) else {
            // After a gap or an oversized change, clients must reread everything.
            self.entries.clear();
            self.from = notice.index;
            return;
        };
        if self.entries.len() >= MAX_CHANGES
            && let Some(oldest) = self.entries.pop_front()
        {
            self.from = oldest.index;
        }
        self.recorded += 1;
        self.entries
            .push_back(summarize_change(notice, &patch, self.recorded));
    }

    /// Returns the index of the latest change.
    pub(super) fn latest_index(&self) -> u64 {
        self.entries.back().map_or(self.from, |it| it.index)
    }

    /// Returns the changes after index `sent` and up to index `until`, or `None` if not all of them
    /// are retained. More changes with index `sent` may have arrived since the previous call. To
    /// receive those too, pass the `serial` that the previous call returned.
    pub(super) fn unsent(&self, sent: u64, serial: Option<u64>, until: u64) -> Option<Unsent> {
        if !(self.from..=self.latest_index()).contains(&sent.min(until)) {
            return None;
        }
        let due = || self.entries.iter().filter(|it| it.index <= until);
        let is_late = |it: &FeedEntry| it.index == sent && serial.is_some_and(|s| it.serial > s);
        let entries = due().filter(|it| it.index > sent || is_late(it));
        Some(Unsent {
            entries: entries.cloned().collect(),
            serial: due().next_back().map(|it| it.serial),
        })
    }
}

fn summarize_change(notice: &ChangeNotice, patch: &Patch, serial: u64) -> FeedEntry {
    let mut found = FeedEntry {
        index: notice.index,
        serial,
        version: notice.version.clone(),
        configuration: false,
        nodes: BTreeSet::new(),
        objects: BTreeSet::new(),
        operations: Vec::new(),
        transitions: BTreeSet::new(),
    };
    for change in &patch.changes {
        let created = match change {
            Change::Create { node, .. } => node.as_element(),
            _ => None,
        };
        match (created, change) {
            (Some(element), _) => collect_operations(&mut found, change.path(), element),
            (None, Change::Modify { path, result, .. }) => {
                collect_operations(&mut found, path, result)
            }
            _ => {}
        }
        let mut path = change.path().to_owned();
        if let Some(element) = created {
            let id = element.id().map(|id| format!("[@id='{id}']"));
            path.push_str(&format!("/{}{}", element.tag(), id.unwrap_or_default()));
        }
        let steps: Vec<(&str, Option<&str>)> = path.split('/').map(split_path_step).collect();
        found.configuration |= steps.iter().any(|(tag, _)| *tag == "configuration");
        let is_status = steps.iter().any(|(tag, _)| *tag == "status");
        for (tag, id) in steps {
            let Some(id) = id else { continue };
            let into = match (tag, is_status) {
                ("node_state", true) => &mut found.nodes,
                ("lrm_resource", true) => &mut found.objects,
                (_, true) => continue,
                (_, false) => &mut found.objects,
            };
            if into.len() < MAX_LISTED_IDS {
                into.insert(id.to_owned());
            }
            // A change inside an object is attributed to that object.
            if !is_status {
                break;
            }
        }
    }
    found
}

/// Collects the resource operations in this new or changed part of the status.
fn collect_operations(found: &mut FeedEntry, path: &str, part: &Element) {
    let inside = path.split('/').map(split_path_step).rev();
    let mut inside = inside.filter(|(tag, _)| *tag == "lrm_resource");
    let above = inside.next().and_then(|(_, id)| id).unwrap_or_default();
    // An operation is either inside a new resource element, or added alone to an existing one.
    let resources = part.descendants().filter(|it| it.tag() == "lrm_resource");
    let below = resources.flat_map(|rsc| {
        let ops = rsc.children_named("lrm_rsc_op");
        ops.map(move |op| (rsc.id().unwrap_or_default(), op))
    });
    let itself = (part.tag() == "lrm_rsc_op").then_some((above, part));
    for (rsc, op) in below.chain(itself) {
        if found.operations.len() >= MAX_LISTED_IDS {
            return;
        }
        let key = op.get("transition-key").map(str::parse::<TransitionKey>);
        let number = key.and_then(Result::ok).map(|key| key.transition);
        let number = number.filter(|number| *number >= 0);
        found.transitions.extend(number);
        let event = operation_event(op.get("on_node").unwrap_or_default(), rsc, op);
        // Skip duplicates: the CIB records a failed operation both as the last operation and as the
        // last failure.
        if let Some(event) =
            event.filter(|event| !event.routine && !found.operations.contains(event))
        {
            found.operations.push(event);
        }
    }
}

/// Splits a path step such as `primitive[@id='vip']` into its tag and id.
fn split_path_step(text: &str) -> (&str, Option<&str>) {
    match text.split_once("[@id='") {
        Some((tag, id)) => (tag, id.strip_suffix("']")),
        None => (text, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::patch::diff;
    use crate::xml::write;

    impl ChangeFeed {
        fn changes_after(&self, index: u64) -> Option<Vec<FeedEntry>> {
            self.unsent(index, None, u64::MAX).map(|it| it.entries)
        }
    }

    fn notice(index: u64, old: &str, new: &str) -> ChangeNotice {
        let read = |text: &str| parse(text, &Limits::CIB).expect("well-formed");
        let patch = diff(&read(old), &read(new)).to_element();
        ChangeNotice {
            index,
            version: format!("0.{index}.0"),
            patch: Some(write::compact(&patch)),
        }
    }

    #[test]
    fn lists_changed_objects_without_their_content() {
        let with = |resources: &str, status: &str| {
            format!(
                "<cib><configuration><resources>{resources}</resources></configuration><status>{status}</status></cib>"
            )
        };
        let op = "<node_state id='2'><lrm id='2'><lrm_resources><lrm_resource id='vip'/></lrm_resources></lrm></node_state>";
        let vip = "<primitive id='vip'><meta_attributes id='vip-meta'/></primitive>";
        let mut feed = ChangeFeed::default();
        feed.start_at(5);
        feed.record(&notice(6, &with("", ""), &with(vip, "")));
        let empty = "<node_state id='2'><lrm id='2'><lrm_resources/></lrm></node_state>";
        feed.record(&notice(7, &with(vip, empty), &with(vip, op)));
        let entries = feed.changes_after(5).expect("all changes are retained");
        let entries: Vec<_> = entries
            .iter()
            .map(|it| {
                (
                    it.configuration,
                    it.nodes.len(),
                    it.objects.contains("vip"),
                    it.objects.len(),
                )
            })
            .collect();
        assert_eq!(entries, [(true, 0, true, 1), (false, 1, true, 1)]);
        assert_eq!(feed.changes_after(6).map(|it| it.len()), Some(1));
        assert_eq!(feed.changes_after(7), Some(Vec::new()));
        assert_eq!(feed.changes_after(4), None, "earlier changes are unknown");
        assert_eq!(
            feed.changes_after(8),
            None,
            "the index is ahead of the feed"
        );
    }

    /// A change to the given epoch, committed at `index`.
    fn epoch_change(index: u64, epoch: u64) -> ChangeNotice {
        let text = |n: u64| format!("<cib epoch='{n}'/>");
        ChangeNotice {
            index,
            ..notice(epoch, &text(epoch - 1), &text(epoch))
        }
    }

    #[test]
    fn writes_that_share_a_log_index_are_each_delivered_once() {
        let versions =
            |unsent: &Unsent| Vec::from_iter(unsent.entries.iter().map(|it| it.version.clone()));
        let mut feed = ChangeFeed::default();
        feed.start_at(5);
        feed.record(&epoch_change(6, 1));
        feed.record(&epoch_change(6, 2));
        let first = feed.unsent(5, None, 6).expect("retained");
        assert_eq!(versions(&first), ["0.1.0", "0.2.0"]);
        feed.record(&epoch_change(6, 3));
        feed.record(&ChangeNotice {
            patch: None,
            ..epoch_change(7, 3)
        });
        let second = feed
            .unsent(6, first.serial, 6)
            .expect("a no-op write is not a gap");
        assert_eq!(versions(&second), ["0.3.0"]);
        let third = feed.unsent(6, second.serial, 6).expect("retained");
        assert!(third.entries.is_empty());
    }

    #[test]
    fn changes_that_the_daemon_skipped_are_a_gap() {
        let mut feed = ChangeFeed::default();
        feed.record(&epoch_change(1, 1));
        feed.record(&ChangeNotice {
            index: 0,
            version: String::new(),
            patch: None,
        });
        feed.record(&epoch_change(9, 9));
        assert_eq!(feed.changes_after(1), None);
        assert_eq!(feed.changes_after(9), Some(Vec::new()));
    }

    #[test]
    fn evicts_oldest_changes_and_reports_the_gap() {
        let mut feed = ChangeFeed::default();
        let text = |n: u64| write::compact(&Element::new("cib").with("epoch", n.to_string()));
        for n in 1..=MAX_CHANGES as u64 + 1 {
            feed.record(&notice(n, &text(n - 1), &text(n)));
        }
        assert_eq!(feed.changes_after(0), None);
        assert_eq!(feed.changes_after(1).map(|it| it.len()), Some(MAX_CHANGES));
        feed.start_at(1);
        assert!(feed.changes_after(1).is_some(), "nothing was missed");
        feed.start_at(10_000);
        assert_eq!(
            feed.changes_after(5_000),
            None,
            "changes were missed while disconnected"
        );
    }
}
