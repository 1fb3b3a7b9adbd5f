//! Access to the store of a node whose daemon is not running, for backup and restore.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, mpsc};

use openraft::{CommittedLeaderId, EmptyNode, EntryPayload, Membership};

use super::dedup::Dedup;
use super::snapshot;
use super::state::{self, State};
use super::store::{Contents, DATABASE_FILE, Store, TAIL_FILE, Write, disk_error};
use super::type_config::{LogId, SnapshotMeta, StoredMembership, Vote, term_of};
use super::types::Error;
use crate::terms::{NodeId, Term};

impl Store {
    /// Returns the state after the last entry in the log of the node in `dir`. Entries that are not
    /// known to be committed are applied too, because the stored commit index lags behind
    /// acknowledged writes.
    ///
    /// Opening a store writes to it, so its files are first copied to the directory `scratch`.
    ///
    /// # Errors
    /// Fails if the store is missing, corrupt or from a newer release.
    #[doc(hidden)]
    pub fn read_state(dir: &Path, scratch: &Path) -> Result<State, Error> {
        // Copy the tail file first: if its copy were newer than the copy of the database, the store
        // would appear to have lost data.
        for name in [TAIL_FILE, DATABASE_FILE] {
            let file = dir.join(name);
            if name == DATABASE_FILE || file.exists() {
                std::fs::copy(&file, scratch.join(name))
                    .map_err(|e| disk_error("copy", &file, &e))?;
            }
        }
        let (store, contents) = Self::open_with_contents(scratch, None)?;
        let state = store.replay(&contents, &dir.join(DATABASE_FILE));
        store.close();
        state
    }

    fn replay(&self, contents: &Contents, path: &Path) -> Result<State, Error> {
        let (mut state, mut dedup, first) = match &contents.snapshot {
            Some((meta, data)) => {
                let (state, dedup) =
                    snapshot::restore(data).map_err(|e| disk_error("read", path, &e))?;
                (state, dedup, meta.last_log_id.map_or(0, |id| id.index + 1))
            }
            None => (State::default(), Dedup::default(), 0),
        };
        for (entry, _) in self.read_log(first, u64::MAX)? {
            let EntryPayload::Normal(request) = entry.payload else {
                continue;
            };
            if let Some(level) = request.unsupported_level() {
                let why = format!("cluster level {level} requires a newer release");
                return Err(disk_error("read", path, &why));
            }
            let (index, term) = (entry.log_id.index, Term(term_of(&entry.log_id)));
            for write in request.0 {
                state::apply(&mut state, &mut dedup, index, term, write);
            }
        }
        Ok(state)
    }

    /// Writes a cluster's initial state, as a snapshot, to the newly created store of its first
    /// node.
    pub(crate) fn import_state(dir: &Path, state: &State) -> Result<(), Error> {
        let store = Self::open(dir, None)?;
        let me = store.identity().node;
        let results = store.queue_initial_state(state, BTreeSet::from([me]));
        store.close();
        results.try_iter().collect()
    }

    /// Queues the writes that give an empty store this state and these voters. Returns the channel
    /// on which their results arrive.
    pub(super) fn queue_initial_state(
        &self,
        state: &State,
        voters: BTreeSet<NodeId>,
    ) -> mpsc::Receiver<Result<(), Error>> {
        let first = voters.first().copied().unwrap_or_default();
        let id = LogId::new(CommittedLeaderId::new(1, first), 1);
        let nodes = voters.iter().chain(state.members.keys());
        let nodes: BTreeMap<_, _> = nodes.map(|id| (*id, EmptyNode {})).collect();
        let membership = Membership::new(vec![voters], nodes);
        let meta = SnapshotMeta {
            last_log_id: Some(id),
            last_membership: StoredMembership::new(Some(id), membership),
            snapshot_id: "1-1".into(),
        };
        let data = Arc::new(snapshot::save(state, &Dedup::default()));
        self.set_committed(Some(id));
        let (sender, results) = mpsc::channel();
        for write in [
            Write::Vote(Vote::new(1, first)),
            Write::Snapshot(meta, data),
            Write::Purge(id),
        ] {
            let sender = sender.clone();
            self.write(write, Box::new(move |result| drop(sender.send(result))));
        }
        results
    }
}
