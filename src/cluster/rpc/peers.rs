//! Connections to the other nodes. There is one path to each address of a peer. The first working
//! path, in the peer's order of preference, is used. If a response is late and the path is
//! unresponsive, the request is also sent over the next path and the first response wins. Failover
//! to another network therefore completes before the failure detector times out.
//!
//! Duplicate requests are harmless: Raft messages are idempotent, and calls carry an id by which
//! the receiver deduplicates them (`server.rs`).

mod leader_placement;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use uuid::Uuid;

use super::path::{Path, PeerTlsParams, RequestKind};
use super::path_health::PathCondition;
use super::types::PathStatus;
use super::wire::Frame;
use super::{Keyring, PeerRequest, PeerResponse, Question, convert, tls};
use crate::raft::{Member, Transport, TransportError};
use crate::terms::NodeId;

/// The connections to all peers. Clones share them.
#[derive(Clone)]
pub struct Peers {
    inner: Arc<Inner>,
}

struct Inner {
    keys: Keyring,
    /// The size of the cluster.
    members: Arc<AtomicUsize>,
    by_node: Mutex<BTreeMap<NodeId, PeerPaths>>,
}

/// The paths to one peer.
#[derive(Clone)]
struct PeerPaths {
    paths: Vec<Arc<Path>>,
    /// Number of old paths at the end of `paths`. An old path uses this node's previous key or
    /// leads to a previous address of the peer. Previous addresses are kept because the peer may
    /// not know yet that its addresses changed.
    former: usize,
}

impl Peers {
    /// Creates connections that authenticate with these keys.
    pub fn new(keys: Keyring) -> Self {
        let by_node = Mutex::default();
        Self {
            inner: Arc::new(Inner {
                keys,
                members: Arc::default(),
                by_node,
            }),
        }
    }

    /// Re-establishes all connections with this node's current key. The old connections are used
    /// until the new ones work.
    pub fn renew(&self) {
        let mut by_node = self.inner.by_node.lock().expect("no panic while held");
        for (id, peer) in by_node.iter_mut() {
            let tls_params = self.tls_params(*id);
            let current_len = peer.paths.len() - peer.former;
            let old = peer.paths[..current_len].to_vec();
            let new = old.iter();
            peer.paths = new
                .map(|path| {
                    Path::open(
                        *id,
                        path.address,
                        tls_params.clone(),
                        Arc::clone(&self.inner.members),
                    )
                })
                .collect();
            peer.former = old.len();
            peer.paths.extend(old);
        }
    }

    /// Whether the connections from before the last key renewal are no longer in use.
    pub fn are_renewed(&self) -> bool {
        let mut by_node = self.inner.by_node.lock().expect("no panic while held");
        by_node.values_mut().all(|peer| {
            peer.drop_old_paths();
            let former = peer.paths.iter().rev().take(peer.former);
            former
                .into_iter()
                .all(|path| path.condition() == PathCondition::Down)
        })
    }

    fn tls_params(&self, to: NodeId) -> PeerTlsParams {
        let keys = self.inner.keys.clone();
        let (cluster, _) = keys.identity();
        PeerTlsParams {
            name: tls::this_node(cluster, to),
            config: Arc::new(move || keys.client()),
        }
    }

    /// Sends a request to another daemon.
    ///
    /// # Errors
    /// `Unreachable`: definitely not delivered. `Lost`: possibly delivered.
    pub async fn call(
        &self,
        to: NodeId,
        request: &PeerRequest,
    ) -> Result<PeerResponse, TransportError> {
        let mut frame = convert::encode_frame(request);
        frame.data = Bytes::copy_from_slice(Uuid::new_v4().as_bytes());
        let response = self
            .paths_to(to)?
            .request(to, RequestKind::Call, frame)
            .await?;
        convert::decode_frame(&response).map_err(|e| TransportError::Lost {
            to,
            why: e.message().to_owned(),
        })
    }

    /// Makes a named call to another daemon and decodes its response.
    ///
    /// # Errors
    /// Returns a human-readable reason.
    pub async fn call_named<Q: Question<PeerRequest>>(
        &self,
        to: NodeId,
        call: Q,
        timeout: Duration,
    ) -> Result<Q::Answer, String> {
        match tokio::time::timeout(timeout, self.call(to, &call.request())).await {
            Ok(Ok(response)) => response.read::<Q>(),
            Ok(Err(e)) => Err(e.to_string()),
            Err(_) => Err(format!("no answer within {} s", timeout.as_secs())),
        }
    }

    /// Returns the address in use for each peer, if any.
    pub fn paths(&self) -> Vec<(NodeId, Option<SocketAddr>)> {
        let by_node = self.inner.by_node.lock().expect("no panic while held");
        let in_use = |peer: &PeerPaths| peer.active_path().map(|path| path.address);
        by_node
            .iter()
            .map(|(id, peer)| (*id, in_use(peer)))
            .collect()
    }

    /// Returns the status of all paths to all peers.
    pub fn path_statuses(&self) -> Vec<PathStatus> {
        let by_node = self.inner.by_node.lock().expect("no panic while held");
        let mut all = Vec::new();
        for peer in by_node.values() {
            let in_use = peer.active_path().map(|path| path.address);
            let current_len = peer.paths.len() - peer.former;
            all.extend(peer.paths[..current_len].iter().map(|path| PathStatus {
                used: in_use == Some(path.address),
                ..path.status()
            }));
        }
        all
    }

    /// Sets peer addresses, for example from a join response before the replicated state has them.
    pub fn set_addresses(&self, members: impl IntoIterator<Item = (NodeId, Vec<SocketAddr>)>) {
        let mut others: BTreeMap<NodeId, Vec<SocketAddr>> = members.into_iter().collect();
        if let Some(own) = others.remove(&self.inner.keys.identity().1) {
            crate::link::set_member_addresses(own, others.values().flatten().copied().collect());
        }
        let mut by_node = self.inner.by_node.lock().expect("no panic while held");
        for (id, addresses) in others {
            let peer = match by_node.remove(&id) {
                Some(peer) if peer.has_addresses(&addresses) => peer,
                before => self.connect(id, &addresses, before),
            };
            by_node.insert(id, peer);
        }
    }

    fn paths_to(&self, to: NodeId) -> Result<PeerPaths, TransportError> {
        let mut by_node = self.inner.by_node.lock().expect("no panic while held");
        let peer = by_node
            .get_mut(&to)
            .ok_or_else(|| TransportError::Unreachable {
                to,
                why: "its addresses are unknown to this node".into(),
            })?;
        peer.drop_old_paths();
        Ok(peer.clone())
    }

    /// Builds a peer's paths, keeping the connections of unchanged addresses.
    fn connect(
        &self,
        to: NodeId,
        addresses: &[SocketAddr],
        before: Option<PeerPaths>,
    ) -> PeerPaths {
        let mut old = before.map(|peer| peer.paths).unwrap_or_default();
        let tls_params = self.tls_params(to);
        let mut paths = Vec::new();
        for address in addresses {
            let existing = old.iter().position(|path| path.address == *address);
            paths.push(match existing {
                Some(at) => old.remove(at),
                None => Path::open(
                    to,
                    *address,
                    tls_params.clone(),
                    Arc::clone(&self.inner.members),
                ),
            });
        }
        // Drop old paths that are down.
        old.retain(|path| path.condition() < PathCondition::Down);
        let former = old.len();
        paths.extend(old);
        PeerPaths { paths, former }
    }
}

impl PeerPaths {
    fn has_addresses(&self, addresses: &[SocketAddr]) -> bool {
        let now = &self.paths[..self.paths.len() - self.former];
        now.iter().map(|path| &path.address).eq(addresses)
    }

    fn active_path(&self) -> Option<&Arc<Path>> {
        let best = self.paths.iter().min_by_key(|path| path.condition())?;
        matches!(best.condition(), PathCondition::Up | PathCondition::Suspect).then_some(best)
    }

    /// Drops the old paths once a new one is up. A working new path shows that the peer listens on
    /// all its new addresses.
    fn drop_old_paths(&mut self) {
        let current_len = self.paths.len() - self.former;
        if self.former > 0
            && self.paths[..current_len]
                .iter()
                .any(|p| p.condition() == PathCondition::Up)
        {
            self.paths.truncate(current_len);
            self.former = 0;
        }
    }

    async fn request(
        &self,
        to: NodeId,
        kind: RequestKind,
        frame: Frame,
    ) -> Result<Frame, TransportError> {
        let mut order = self.paths.clone();
        // A stable sort keeps the peer's order of preference among paths in the same state.
        order.sort_by_key(|path| path.condition());
        let mut order = order.into_iter();
        let bytes = frame.body.len() + frame.data.len();
        let mut attempts = FuturesUnordered::new();
        let mut suspicions = FuturesUnordered::new();
        let mut next = |attempts: &mut FuturesUnordered<_>,
                        suspicions: &mut FuturesUnordered<_>| {
            let Some(path) = order.next() else {
                return false;
            };
            if order.len() > 0 {
                suspicions.push(Arc::clone(&path).wait_until_suspect(bytes));
            }
            attempts.push(path.request(kind, frame.clone()));
            true
        };
        next(&mut attempts, &mut suspicions);
        let mut reasons = Vec::new();
        let mut maybe_delivered = false;
        loop {
            let failed = tokio::select! {
                response = attempts.next() => match response {
                    Some(Ok(response)) => return Ok(response),
                    Some(Err(failed)) => failed,
                    None => break,
                },
                Some(()) = suspicions.next() => {
                    next(&mut attempts, &mut suspicions);
                    continue;
                }
            };
            maybe_delivered |= !failed.unsent;
            let is_final = failed.is_peer_error;
            reasons.push(failed.why);
            if is_final || (attempts.is_empty() && !next(&mut attempts, &mut suspicions)) {
                break;
            }
        }
        let why = match reasons.is_empty() {
            true => "no address is configured for it".to_owned(),
            false => reasons.join("; "),
        };
        Err(match maybe_delivered {
            true => TransportError::Lost { to, why },
            false => TransportError::Unreachable { to, why },
        })
    }
}

#[async_trait::async_trait]
impl Transport for Peers {
    async fn raft(&self, to: NodeId, message: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        let frame = convert::raw_frame(message);
        let response = self
            .paths_to(to)?
            .request(to, RequestKind::Raft, frame)
            .await?;
        Ok(response.data.to_vec())
    }

    fn members(&self, members: &BTreeMap<NodeId, Member>) {
        self.inner.members.store(members.len(), Ordering::Relaxed);
        self.set_addresses(members.values().map(|m| (m.id, m.addresses.clone())));
        let mut by_node = self.inner.by_node.lock().expect("no panic while held");
        by_node.retain(|id, _| members.contains_key(id));
        for (id, peer) in by_node.iter() {
            peer.paths
                .iter()
                .for_each(|it| it.set_peer_name(members[id].name.as_str()));
        }
    }
}
