//! What the simulator needs to run the production Raft code: a disk in memory, a way to start on
//! that disk, and the seeded bugs that stand for bugs inside openraft.
//!
//! Inputs: a simulated disk, a transport, and Raft messages to alter.
//! Outputs: a running Raft.
//! Side effects: none outside that disk and transport.

mod disk;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use openraft::raft::{AppendEntriesResponse, VoteResponse};
use redb::Database;
use uuid::Uuid;

use super::handle::{Config, Raft};
use super::network::{Message, Reply, decode, encode};
use super::records;
use super::state::State;
use super::store::{self, Contents, FinishedCommit, Identity, Store, Write, Writer, disk_error};
use super::types::{Error, Outcome, Transport, WriteResponse};
pub use super::wake_order::{in_order, wake_deferred, with_wake_order};
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;
pub use disk::Disk;

/// A store on a simulated disk, before Raft has started on it.
pub struct OpenStore(Store, Contents);

/// Takes the place of the store's thread. The simulator decides how long each commit takes.
pub struct StoreWriter {
    writer: Writer,
    disk: Disk,
    in_flight: Option<FinishedCommit>,
}

impl StoreWriter {
    /// Begins to commit the queued writes, unless a commit is in flight. Returns whether one began.
    pub fn begin_commit(&mut self) -> bool {
        while self.in_flight.is_none()
            && let Ok((write, done)) = self.writer.queue.try_recv()
        {
            self.in_flight = self.writer.commit_group(write, done);
            if self.in_flight.is_some() {
                return true;
            }
        }
        false
    }

    /// Makes the commit in flight durable, and notifies its writers.
    pub fn finish_commit(&mut self) {
        if let Some(commit) = self.in_flight.take() {
            self.disk.flush();
            commit.notify();
        }
    }
}

fn database_path() -> PathBuf {
    store::DATABASE_FILE.into()
}

impl Disk {
    /// Returns a disk with the empty store of a node that has just joined.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    pub fn with_empty_store(identity: Identity) -> Result<Self, Error> {
        let disk = Self::default();
        let written = store::write_identity(&disk.open_database()?, &identity);
        written.map_err(|e| disk_error("write to", &database_path(), &e))?;
        disk.flush();
        Ok(disk)
    }

    /// Returns a disk whose store holds the initial state and voters of a cluster.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    pub fn with_state(
        identity: Identity,
        state: &State,
        voters: BTreeSet<NodeId>,
    ) -> Result<Self, Error> {
        let disk = Self::with_empty_store(identity)?;
        let (OpenStore(store, _), mut writer) = disk.open()?;
        let results = store.queue_initial_state(state, voters);
        while writer.begin_commit() {
            writer.finish_commit();
        }
        disk.close_files();
        results.try_iter().collect::<Result<(), Error>>()?;
        Ok(disk)
    }

    /// Opens and verifies the store, as a starting daemon does.
    ///
    /// # Errors
    /// Fails if the store is corrupt or has lost a commit.
    pub fn open(&self) -> Result<(OpenStore, StoreWriter), Error> {
        // The daemon syncs the file before it reads it.
        self.flush();
        let loaded = records::read_database(&database_path(), self.open_database()?)?;
        let tail = Box::new(self.tail_file());
        let (store, contents, writer) = Store::assemble(database_path(), loaded, tail)?;
        // A retry would block the simulator's only thread.
        store.health().stop_retries();
        let writer = StoreWriter {
            writer,
            disk: self.clone(),
            in_flight: None,
        };
        Ok((OpenStore(store, contents), writer))
    }

    fn open_database(&self) -> Result<Database, Error> {
        Database::builder()
            .set_cache_size(records::CACHE_BYTES)
            .create_with_backend(self.database_file())
            .map_err(|e| disk_error("open", &database_path(), &e))
    }
}

/// Starts Raft. `client` takes the place of the daemon's random id.
///
/// # Errors
/// As for [`Raft::start`].
pub async fn start(
    config: Config,
    transport: Arc<dyn Transport>,
    OpenStore(store, contents): OpenStore,
    client: Uuid,
) -> Result<Raft, Error> {
    Raft::start_on(config, transport, (store, contents), client).await
}

/// Takes a snapshot and purges the whole log before it, as happens after large writes. A follower
/// that lags then needs the snapshot.
pub async fn compact(raft: &Raft) {
    let applied = raft.local().index;
    if raft.snapshot_now().await.is_ok() {
        // An error means that Raft has stopped, which the simulator checks separately.
        let _ = raft.inner.core().trigger().purge_log(applied).await;
    }
}

/// Returns the term in which a request or response shows that its sender has granted a vote or
/// leads. A candidate's vote for itself binds it only once it leads.
pub fn term_of_vote(bytes: &[u8], is_request: bool) -> Option<u64> {
    let vote = match is_request {
        true => match decode(bytes).ok()?.0 {
            Message::Append(request) => request.vote,
            _ => return None,
        },
        false => match decode(bytes).ok()?.0 {
            Reply::Vote(Ok(response)) if response.vote_granted => response.vote,
            _ => return None,
        },
    };
    Some(vote.leader_id.term)
}

/// Like [`Raft::receive`]. Bugs cannot be seeded inside openraft, so those that would be there
/// alter its requests and responses here.
pub async fn receive(raft: &Raft, from: NodeId, bytes: &[u8]) -> Vec<u8> {
    let bugs = [
        Bug::AckBeforeCommit,
        Bug::ApplyUncommitted,
        Bug::HearOldLeader,
        Bug::TruncateOnAppend,
        Bug::VoteTwice,
    ];
    let request = bugs.into_iter().any(seeded).then(|| decode(bytes));
    let Some(Ok((request, _))) = request else {
        return raft.receive(from, bytes).await;
    };
    let reply = match request {
        Message::Write(write) if seeded(Bug::AckBeforeCommit) => {
            let (raft, index) = (raft.clone(), raft.local().index);
            tokio::spawn(async move { drop(raft.inner.submit(write, 0).await) });
            let outcome = Outcome::Done(None);
            Reply::Written(WriteResponse { index, outcome })
        }
        Message::Append(mut request) if seeded(Bug::ApplyUncommitted) => {
            let last = request.entries.last().map(|entry| entry.log_id);
            request.leader_commit = request.leader_commit.max(last);
            let altered = encode(&Message::Append(request), &[]);
            return raft.receive(from, &altered).await;
        }
        Message::Append(request)
            if seeded(Bug::HearOldLeader) && request.vote.leader_id.term < raft.inner.term() =>
        {
            Reply::Append(Ok(AppendEntriesResponse::Success))
        }
        Message::Append(request) if seeded(Bug::TruncateOnAppend) => {
            if let Some(last) = request.entries.last() {
                let truncate = Write::Truncate(last.log_id.index + 1);
                raft.inner.store.write(truncate, Box::new(|_| {}));
            }
            return raft.receive(from, bytes).await;
        }
        Message::Vote(request)
            if seeded(Bug::VoteTwice) && request.vote.leader_id.term == raft.inner.term() =>
        {
            Reply::Vote(Ok(VoteResponse {
                vote: request.vote,
                vote_granted: true,
                last_log_id: None,
            }))
        }
        _ => return raft.receive(from, bytes).await,
    };
    encode(&reply, &[])
}
