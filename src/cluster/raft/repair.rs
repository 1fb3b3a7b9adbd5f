//! Rebuilds a damaged store from the leader's state, before Raft starts.
//!
//! The node has forgotten its votes and the entries that it acknowledged, so it must not take part
//! until they cannot matter. The leader therefore first commits a write, which a majority must do
//! without this node, and then takes a snapshot. Every entry that this node acknowledged is in that
//! snapshot or superseded, and a candidate for which it voted lacks the write and cannot win.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use prost::Message as _;
use tokio::time::{sleep, timeout};

use super::handle::{Config, Inner, Raft};
use super::network::{Message, Reply, decode, encode};
use super::store::{DATABASE_FILE, Store, TAIL_FILE, Write, disk_error};
use super::type_config::{SnapshotMeta, Vote};
use super::types::{Error, Member, Transport};
use crate::cib::Command;
use crate::progress_wire::{Fetch, Fetched};
use crate::terms::NodeId;

/// How long to wait for a leader, which the others may have to elect first.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The damaged database is kept under this name.
const DAMAGED_FILE: &str = "raft.redb.damaged";

/// What a new store needs.
struct Image {
    vote: Vote,
    meta: SnapshotMeta,
    data: Vec<u8>,
}

impl Inner {
    /// Returns the encoded image, if this node leads and can commit.
    pub(super) async fn build_image(self: &Arc<Self>) -> Option<Vec<u8>> {
        let vote = self.metrics().vote;
        if !self.leadership.borrow().mine {
            return None;
        }
        let inner = Arc::clone(self);
        let (raft, term) = (Raft { inner }, crate::terms::Term(vote.leader_id.term));
        let nothing = Command::transaction(Vec::new());
        raft.propose_in(term, nothing).await.ok()?;
        let written = self.machine.applied_index();
        raft.snapshot_now().await.ok()?;
        let snapshot = self.core().get_snapshot().await.ok()??;
        let is_current = snapshot.meta.last_log_id.map(|id| id.index) >= written;
        (is_current && self.metrics().vote == vote).then(|| {
            let data = snapshot.snapshot.get_ref();
            encode(&Message::Snapshot(vote, snapshot.meta.clone()), data)
        })
    }
}

async fn request_image(transport: &dyn Transport, peer: NodeId) -> Option<Image> {
    let request = Fetch {
        wants_image: true,
        ..Fetch::default()
    };
    let request = encode(&Message::Barrier, &request.encode_to_vec());
    let response = transport.raft(peer, request).await.ok()?;
    let fetched = Fetched::decode(decode::<Reply>(&response).ok()?.1).ok()?;
    let (Message::Snapshot(vote, meta), data) = decode(&fetched.image).ok()? else {
        return None;
    };
    super::snapshot::check_format(data).ok()?;
    let data = data.to_vec();
    Some(Image { vote, meta, data })
}

/// Asks all other members until one of them leads.
async fn fetch_image(
    transport: &dyn Transport,
    me: NodeId,
    members: &BTreeMap<NodeId, Member>,
) -> Option<Image> {
    let ask = async |peer: NodeId| loop {
        match request_image(transport, peer).await {
            Some(image) => return image,
            None => sleep(RETRY_DELAY).await,
        }
    };
    let peers = members.keys().copied().filter(|id| *id != me);
    let mut requests: FuturesUnordered<_> = peers.map(ask).collect();
    timeout(FETCH_TIMEOUT, requests.next()).await.ok()?
}

/// Replaces the store's files. After a crash in between, the old tail file marks it as damaged.
fn install(config: &Config, image: Image) -> Result<(), Error> {
    let (dir, staging) = (&config.dir, config.dir.join("repair"));
    // An interrupted repair may have left it.
    let _ = fs::remove_dir_all(&staging);
    fs::create_dir(&staging).map_err(|e| disk_error("create", &staging, &e))?;
    Store::create(&staging, config.identity)?;
    let (store, last) = (Store::open(&staging, None)?, image.meta.last_log_id);
    store.set_committed(last);
    let snapshot = Write::Snapshot(image.meta, Arc::new(image.data));
    let (sender, results) = mpsc::channel();
    for write in [Write::Vote(image.vote), snapshot]
        .into_iter()
        .chain(last.map(Write::Purge))
    {
        let sender = sender.clone();
        store.write(write, Box::new(move |result| drop(sender.send(result))));
    }
    store.close();
    results.try_iter().collect::<Result<(), _>>()?;
    let replace = || {
        // Only evidence for a later analysis.
        let _ = fs::remove_file(dir.join(DAMAGED_FILE));
        let _ = fs::hard_link(dir.join(DATABASE_FILE), dir.join(DAMAGED_FILE));
        for name in [DATABASE_FILE, TAIL_FILE] {
            fs::rename(staging.join(name), dir.join(name))?;
        }
        fs::remove_dir(&staging)?;
        fs::File::open(dir)?.sync_all()
    };
    replace().map_err(|e| disk_error("replace the store in", dir, &e))
}

impl Raft {
    /// Like [`Self::start`], but rebuilds a damaged store with the help of `members`, which are those
    /// that the node last knew.
    ///
    /// # Errors
    /// Names the damage if the others have no leader without this node.
    #[doc(hidden)]
    pub async fn start_or_repair(
        config: Config,
        transport: Arc<dyn Transport>,
        members: &BTreeMap<NodeId, Member>,
    ) -> Result<Self, Error> {
        let damage = match Self::start(config.clone(), Arc::clone(&transport)).await {
            Err(damage @ Error::Damaged { .. }) => damage,
            started => return started,
        };
        transport.members(members);
        let Some(image) = fetch_image(&*transport, config.identity.node, members).await else {
            return Err(damage);
        };
        let target = config.clone();
        let installed = tokio::task::spawn_blocking(move || install(&target, image)).await;
        installed.map_err(|e| Error::Stopped(e.to_string()))??;
        tracing::warn!(
            "the store was damaged, and has been rebuilt from the leader's; check the disk of {}",
            config.dir.display()
        );
        Self::start(config, transport).await
    }

    /// Returns whether another node leads and would supply an image. Hands leadership over if needed.
    pub(crate) async fn can_be_repaired(&self) -> bool {
        if self.leadership().borrow().mine && self.step_down(None).await.is_err() {
            return false;
        }
        let (transport, members) = (&*self.inner.transport, self.local().members.clone());
        let image = fetch_image(transport, self.node(), &members).await;
        image.is_some()
    }
}
