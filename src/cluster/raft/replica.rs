//! Keeps a node informed while its disk is stalled or failing.
//!
//! openraft then stalls: the node neither votes nor acknowledges entries, and learns of no
//! commit and no new leader. But its agents and tools still read and write the CIB. The node
//! therefore fetches committed entries from a peer and applies them to a copy of its state in
//! memory, until the log has caught up. That changes no Raft state, and needs no disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message as _;
use tokio::time::{sleep, timeout};

use super::codec;
use super::handle::Inner;
use super::network::{Message, Reply, decode, encode};
use super::two_node::Phase;
use super::type_config::Entry;
use crate::clock::Mono;
use crate::progress_wire::{Fetch, Fetched, Snapshot};
use crate::terms::{NodeId, Term};

/// A store that has made no progress for this long counts as stalled.
pub(super) const STALL_MS: u64 = 1_000;
/// After this long, a stalled node rejects Raft messages instead of queueing them without limit.
const REJECT_AFTER_MS: u64 = 30_000;
/// Delay of such a rejection, because the leader repeats its message at once.
const REJECTION_DELAY: Duration = Duration::from_millis(200);
/// Interval between two fetches.
const FETCH_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between two checks of a working store.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Time after which another peer is tried. It doubles, so that a slow link or a large snapshot
/// gets through.
const FETCH_TIMEOUTS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

impl Inner {
    /// Fetches committed entries whenever the store is stalled. Ends when Raft stops.
    pub(super) async fn run_replica(self: Arc<Self>) {
        let mut stop = self.stop.subscribe();
        let work = async {
            let (mut source, mut limit) = (self.me, FETCH_TIMEOUTS.0);
            loop {
                if !self.needs_replica() {
                    crate::clock::next_beat(CHECK_INTERVAL).await;
                    continue;
                }
                let leader = match source == self.me {
                    true => None,
                    false => match timeout(limit, self.fetch_committed(source)).await {
                        Ok(leader) => {
                            limit = FETCH_TIMEOUTS.0.max(limit * 9 / 10);
                            leader
                        }
                        Err(_) => {
                            limit = FETCH_TIMEOUTS.1.min(limit * 2);
                            None
                        }
                    },
                };
                source = leader.unwrap_or_else(|| self.member_after(source));
                sleep(FETCH_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = work => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
    }

    fn is_store_stalled(&self, for_ms: u64) -> bool {
        let health = self.store.health();
        health.failure().is_some() || health.stalled_ms(Mono::now()) > for_ms
    }

    /// A sole voter's peer has nothing newer, unless both have continued alone by mistake.
    fn needs_replica(&self) -> bool {
        self.is_store_stalled(STALL_MS)
            && self.two_node.phase() != Phase::Alone
            && !self.leadership.borrow().mine
    }

    fn member_after(&self, id: NodeId) -> NodeId {
        let members = self.state.borrow().members.clone();
        let mut ids = members.keys().filter(|it| **it > id).chain(members.keys());
        ids.next().copied().unwrap_or(id)
    }

    /// Returns the rejection of a message that openraft could only queue.
    pub(super) async fn reject_while_stalled(&self, message: &Message) -> Option<Reply> {
        let needs_disk = matches!(
            message,
            Message::Append(_)
                | Message::Vote(_)
                | Message::Snapshot(..)
                | Message::PreVote(_)
                | Message::TransferLeadership
        );
        if !needs_disk || !self.is_store_stalled(REJECT_AFTER_MS) {
            return None;
        }
        sleep(REJECTION_DELAY).await;
        let why = format!("node {} cannot write to its disk", self.me);
        Some(Reply::Refused(why))
    }

    /// Returns the term and leader that a peer has reported, unless openraft has a later term.
    pub(super) fn reported_leader(&self, own_term: u64) -> Option<(Term, NodeId)> {
        let reported = *self.reported_leader.lock().expect("no panic while held");
        reported.filter(|(term, _)| term.0 >= own_term)
    }

    pub(super) async fn send_fetch(&self, peer: NodeId, request: &Fetch) -> Option<Fetched> {
        let message = encode(&Message::Barrier, &request.encode_to_vec());
        let response = self.transport.raft(peer, message).await.ok()?;
        let (_, appended) = decode::<Reply>(&response).ok()?;
        Fetched::decode(appended).ok()
    }

    /// Applies what the peer has committed. Returns the leader that it reports.
    async fn fetch_committed(&self, peer: NodeId) -> Option<NodeId> {
        let request = Fetch {
            from: Some(self.state.borrow().index),
            ..Fetch::default()
        };
        let fetched = self.send_fetch(peer, &request).await?;
        let leader = fetched.leader.map(NodeId).filter(|id| *id != self.me);
        let highest_term = self.log.highest_term();
        if let Some(leader) = leader
            && highest_term.fetch_max(fetched.term, Ordering::SeqCst) <= fetched.term
        {
            let reported = Some((Term(fetched.term), leader));
            *self.reported_leader.lock().expect("no panic while held") = reported;
            self.record_leader_contact();
        }
        let entries = fetched.entries.iter().map(|it| codec::decode::<Entry>(it));
        let applied = entries.collect::<Result<_, _>>().and_then(|entries| {
            let snapshot = fetched.snapshot.as_ref();
            let snapshot = snapshot.map(|it| (Term(it.term), it.index, it.data.as_slice()));
            self.machine.apply_ahead(snapshot, entries)
        });
        if let Err(why) = applied {
            tracing::debug!(%peer, error = %why, "ignoring entries from node {peer}: {why}");
        }
        leader
    }

    /// Responds to a [`Fetch`].
    pub(super) async fn serve_fetch(self: &Arc<Self>, peer: NodeId, request: &[u8]) -> Vec<u8> {
        let request = Fetch::decode(request).unwrap_or_default();
        let call_back_failed = request.call_back && !self.test_connection(peer, false).await;
        let leadership = *self.leadership.borrow();
        let leader = (leadership.leader).filter(|id| *id != self.me || leadership.mine);
        let mut fetched = Fetched {
            term: leadership.term.0,
            // Two stalled nodes must not confirm a dead leader to each other.
            leader: (leader.filter(|_| !self.is_store_stalled(STALL_MS))).map(|id| id.0),
            padding: request.padding,
            call_back_failed,
            ..Fetched::default()
        };
        if request.wants_image {
            fetched.image = self.build_image().await.unwrap_or_default();
        }
        let applied = self.machine.applied_index();
        let from = request.from.filter(|from| Some(*from) < applied);
        if let Some((from, applied)) = from
            .zip(applied)
            .filter(|_| self.two_node.is_raft_enabled())
        {
            let entries = self.log.limited_entries(from, applied + 1);
            match entries
                .first()
                .is_some_and(|it| it.log_id.index <= from + 1)
            {
                true => fetched.entries = entries.iter().map(codec::encode).collect(),
                false => {
                    fetched.snapshot = (self.machine.latest_snapshot())
                        .filter(|(_, index, _)| *index > from)
                        .map(|(term, index, data)| Snapshot {
                            term: term.0,
                            index,
                            data: data.to_vec(),
                        });
                }
            }
        }
        encode(&Reply::NotLeader(None), &fetched.encode_to_vec())
    }
}
