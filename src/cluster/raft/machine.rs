//! openraft state machine adapter for `state.rs`: applies committed entries, returns responses and
//! builds snapshots. The state is held in memory and rebuilt at startup from the snapshot and the
//! log after it.

use std::io::Cursor;
use std::sync::{Arc, Mutex};

use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{EntryPayload, ErrorSubject, ErrorVerb, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::{broadcast, watch};

use super::dedup::Dedup;
use super::log::storage_error;
use super::snapshot::{self, SnapshotReadError};
use super::state::{self, State};
use super::store::{Contents, Store, Write};
use super::type_config::{
    Entry, LogId, Response, SnapshotMeta, StorageError, StoredMembership, TypeConfig, term_of,
};
use super::types::{Change, Error, Level};
use crate::terms::Term;

/// Number of changes that a subscriber may lag behind before it must reread the whole state.
const MAX_SUBSCRIBER_LAG: usize = 1024;

/// The state machine. Clones share it.
#[derive(Clone)]
pub(crate) struct Machine {
    /// Identifies the openraft instance that this clone serves. It prevents a stopped instance and
    /// its successor from both applying the same entries.
    epoch: u64,
    store: Store,
    shared: Arc<Mutex<Shared>>,
    published: Arc<watch::Sender<Arc<State>>>,
    changes: broadcast::Sender<Arc<Change>>,
}

struct Shared {
    epoch: u64,
    state: State,
    dedup: Dedup,
    applied: Option<LogId>,
    membership: StoredMembership,
    snapshot: Option<(SnapshotMeta, Arc<Vec<u8>>)>,
    /// The published state while it is ahead of the log (`replica.rs`).
    ahead: Option<(State, Dedup)>,
}

impl Machine {
    pub(crate) fn new(store: Store, contents: Contents) -> Result<Self, Error> {
        let mut shared = Shared {
            epoch: 0,
            state: State::default(),
            dedup: Dedup::default(),
            applied: None,
            membership: StoredMembership::default(),
            snapshot: None,
            ahead: None,
        };
        if let Some((meta, data)) = contents.snapshot {
            shared.restore_snapshot(&meta, data).map_err(|why| {
                let (path, record) = ("raft.redb".into(), "the snapshot".into());
                match why {
                    SnapshotReadError::Damaged(detail) => Error::Damaged {
                        path,
                        record,
                        detail,
                    },
                    SnapshotReadError::Newer(detail) => Error::Newer {
                        path,
                        record,
                        detail,
                    },
                }
            })?;
        }
        let published = watch::Sender::new(Arc::new(shared.state.clone()));
        Ok(Self {
            epoch: 0,
            store,
            shared: Arc::new(Mutex::new(shared)),
            published: Arc::new(published),
            changes: broadcast::Sender::new(MAX_SUBSCRIBER_LAG),
        })
    }

    /// Returns a clone for a new openraft instance. The old instance can no longer apply entries.
    pub(crate) fn clone_for_restart(&self) -> Self {
        let mut shared = self.shared();
        shared.epoch += 1;
        Self {
            epoch: shared.epoch,
            ..self.clone()
        }
    }

    pub(crate) fn state(&self) -> watch::Receiver<Arc<State>> {
        self.published.subscribe()
    }

    pub(crate) fn changes(&self) -> broadcast::Receiver<Arc<Change>> {
        self.changes.subscribe()
    }

    fn shared(&self) -> std::sync::MutexGuard<'_, Shared> {
        self.shared.lock().expect("no panic while held")
    }

    /// Returns the index of the last entry that was applied from this node's own log.
    pub(super) fn applied_index(&self) -> Option<u64> {
        self.shared().applied.map(|id| id.index)
    }

    /// Returns the term, index and data of the latest snapshot.
    pub(super) fn latest_snapshot(&self) -> Option<(Term, u64, Arc<Vec<u8>>)> {
        let (meta, data) = self.shared().snapshot.clone()?;
        let id = meta.last_log_id?;
        Some((Term(term_of(&id)), id.index, data))
    }

    /// Applies a peer's snapshot and committed entries to the published state only.
    pub(super) fn apply_ahead(
        &self,
        snapshot: Option<(Term, u64, &[u8])>,
        entries: Vec<Entry>,
    ) -> Result<(), String> {
        let mut shared = self.shared();
        let shared = &mut *shared;
        if let Some((term, index, data)) = snapshot.filter(|it| it.1 > shared.newest().index) {
            let restored = run_blocking(|| snapshot::restore(data));
            let (mut state, dedup) = restored.map_err(|e| e.to_string())?;
            (state.term, state.index) = (term, index);
            self.publish_replacement(&state);
            shared.ahead = Some((state, dedup));
        }
        for entry in entries {
            let (id, newest) = (entry.log_id, shared.newest());
            if id.index == newest.index && term_of(&id) != newest.term.0 {
                return Err(format!("its entry {id} contradicts this node's"));
            }
            if id.index != newest.index + 1 {
                continue;
            }
            let own = || (shared.state.clone(), shared.dedup.clone());
            let (state, dedup) = shared.ahead.get_or_insert_with(own);
            self.apply_entry(state, dedup, entry, true)?;
            self.publish(state, None);
        }
        Ok(())
    }

    /// Returns the state after further entries, which `read` returns from an index on.
    pub(super) fn preview(
        &self,
        read: impl Fn(u64) -> Vec<Entry>,
    ) -> Result<(State, Dedup), String> {
        let (mut state, mut dedup) = {
            let shared = self.shared();
            (shared.ahead.clone()).unwrap_or_else(|| (shared.state.clone(), shared.dedup.clone()))
        };
        loop {
            let entries = read(state.index + 1);
            if entries.is_empty() {
                return Ok((state, dedup));
            }
            for entry in entries {
                self.apply_entry(&mut state, &mut dedup, entry, false)?;
            }
        }
    }

    /// Applies an entry's writes, and returns their responses.
    fn apply_entry(
        &self,
        state: &mut State,
        dedup: &mut Dedup,
        entry: Entry,
        is_news: bool,
    ) -> Result<Response, String> {
        let writes = match entry.payload {
            EntryPayload::Blank | EntryPayload::Membership(_) => Vec::new(),
            EntryPayload::Normal(request) => match request.unsupported_level() {
                None => request.0,
                Some(level) => {
                    return Err(format!(
                        "the cluster is at level {level}, but this release supports only up to \
                         {}: upgrade this node",
                        Level::MAX_SUPPORTED
                    ));
                }
            },
        };
        let (index, term) = (entry.log_id.index, Term(term_of(&entry.log_id)));
        (state.index, state.term) = (index, term);
        let mut responses = Vec::new();
        if !writes.is_empty() {
            run_blocking(|| {
                for write in writes {
                    let (response, change) = state::apply(state, dedup, index, term, write);
                    responses.push(response);
                    if is_news && change.is_some() {
                        self.publish(state, change);
                    }
                }
            });
        }
        Ok(Response(responses))
    }

    /// Publishes a state that was restored from a snapshot.
    fn publish_replacement(&self, state: &State) {
        let before = self.published.borrow().cib.clone();
        let change = Change {
            index: state.index,
            before,
            after: state.cib.clone(),
            patch: None,
            write: None,
            outcome: None,
            members_changed: true,
        };
        self.publish(state, Some(change));
    }

    /// Publishes the state and the change to the rest of the daemon. Having no subscribers is not
    /// an error.
    fn publish(&self, state: &State, change: Option<Change>) {
        self.published.send_replace(Arc::new(state.clone()));
        if let Some(change) = change {
            let _ = self.changes.send(Arc::new(change));
        }
    }
}

impl Shared {
    /// Returns the published state.
    fn newest(&self) -> &State {
        self.ahead.as_ref().map_or(&self.state, |(state, _)| state)
    }

    /// Returns whether this index is beyond the published state. The log has then caught up.
    fn overtake(&mut self, index: u64) -> bool {
        self.ahead.take_if(|(state, _)| state.index < index);
        self.ahead.is_none()
    }

    /// Replaces the whole state with a snapshot.
    fn restore_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: Vec<u8>,
    ) -> Result<(), SnapshotReadError> {
        let (mut state, dedup) = snapshot::restore(&data)?;
        if let Some(id) = &meta.last_log_id {
            state.index = id.index;
            state.term = Term(term_of(id));
        }
        self.state = state;
        self.dedup = dedup;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.snapshot = Some((meta.clone(), Arc::new(data)));
        Ok(())
    }
}

/// Runs slow work, such as processing a large CIB. Tokio first moves this thread's other tasks to
/// another worker thread. They include the daemon's handling of renewed leases; the renewals
/// themselves run on a dedicated thread.
fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
    match tokio::runtime::Handle::current().runtime_flavor() {
        tokio::runtime::RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        let shared = self.shared();
        Ok((shared.applied, shared.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Response>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut responses = Vec::new();
        for entry in entries {
            let mut shared = self.shared();
            let shared = &mut *shared;
            if shared.epoch != self.epoch {
                let why = "raft was restarted";
                return Err(storage_error(
                    ErrorSubject::StateMachine,
                    ErrorVerb::Write,
                    &why,
                ));
            }
            let id = entry.log_id;
            if let Some(applied) = shared.applied
                && (id.index <= applied.index || term_of(&id) < term_of(&applied))
            {
                let why = format!("invariant violated: entry {id} is applied after {applied}");
                return Err(storage_error(
                    ErrorSubject::StateMachine,
                    ErrorVerb::Write,
                    &why,
                ));
            }
            shared.applied = Some(id);
            if let EntryPayload::Membership(membership) = &entry.payload {
                shared.membership = StoredMembership::new(Some(id), membership.clone());
            }
            let is_news = shared.overtake(id.index);
            let response = self.apply_entry(&mut shared.state, &mut shared.dedup, entry, is_news);
            let failed = |why| storage_error(ErrorSubject::StateMachine, ErrorVerb::Write, &why);
            responses.push(response.map_err(failed)?);
            if is_news {
                self.publish(&shared.state, None);
            }
        }
        Ok(responses)
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        let subject = || ErrorSubject::Snapshot(Some(meta.signature()));
        let data = snapshot.into_inner();
        let applied = self.shared().applied;
        if meta.last_log_id.map(|id| id.index) < applied.map(|id| id.index) {
            let why =
                format!("invariant violated: the snapshot ends before applied entry {applied:?}");
            return Err(storage_error(subject(), ErrorVerb::Write, &why));
        }
        // Validate the snapshot before it replaces anything on disk or in memory.
        snapshot::restore(&data).map_err(|why| {
            self.store.reject_snapshot(&why.to_string());
            storage_error(subject(), ErrorVerb::Read, &why)
        })?;
        let write = Write::Snapshot(meta.clone(), Arc::new(data.clone()));
        let written = self.store.write_wait(write).await;
        written.map_err(|e| storage_error(subject(), ErrorVerb::Write, &e))?;
        let mut shared = self.shared();
        if shared.epoch != self.epoch {
            return Err(storage_error(
                subject(),
                ErrorVerb::Write,
                &"raft was restarted",
            ));
        }
        shared
            .restore_snapshot(meta, data)
            .map_err(|e| storage_error(subject(), ErrorVerb::Read, &e))?;
        let index = shared.state.index;
        if shared.overtake(index) {
            self.publish_replacement(&shared.state);
        }
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        let shared = self.shared();
        Ok(shared.snapshot.as_ref().map(|(meta, data)| Snapshot {
            meta: meta.clone(),
            snapshot: Box::new(Cursor::new(data.as_ref().clone())),
        }))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Machine {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError> {
        let (state, dedup, applied, membership) = {
            let shared = self.shared();
            let Shared {
                state,
                dedup,
                applied,
                membership,
                ..
            } = &*shared;
            (state.clone(), dedup.clone(), *applied, membership.clone())
        };
        let data = Arc::new(run_blocking(|| snapshot::save(&state, &dedup)));
        let snapshot_id = applied.map_or("empty".into(), |id| {
            format!("{}-{}", term_of(&id), id.index)
        });
        let meta = SnapshotMeta {
            last_log_id: applied,
            last_membership: membership,
            snapshot_id,
        };
        let write = Write::Snapshot(meta.clone(), Arc::clone(&data));
        let written = self.store.write_wait(write).await;
        let subject = ErrorSubject::Snapshot(Some(meta.signature()));
        written.map_err(|e| storage_error(subject, ErrorVerb::Write, &e))?;
        let mut shared = self.shared();
        if shared
            .snapshot
            .as_ref()
            .is_none_or(|(old, _)| old.last_log_id < meta.last_log_id)
        {
            shared.snapshot = Some((meta.clone(), Arc::clone(&data)));
        }
        Ok(Snapshot {
            meta,
            snapshot: Box::new(Cursor::new(data.as_ref().clone())),
        })
    }
}
