//! This node's listen addresses and how they change at run time. A node starts listening on its new
//! addresses before its peers learn of them, and keeps the old ones open for a while, so it is
//! always reachable.
//!
//! ```text
//!   set-address on any node ---> target node: checks the new addresses, listens on them too
//!                          `---> replicated state: all peers connect to the new addresses
//!                                target node: updates node.toml, later closes the old addresses
//! ```

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::process::describe_bind_error;
use crate::raft::{Raft, State};
use crate::rpc::{NodeConfig, Paths, lease_address};
use crate::terms::NodeId;

/// How long the old addresses stay open. A peer that was offline for longer learns the new
/// addresses when it connects to any other member.
const OLD_ADDRESS_GRACE: Duration = Duration::from_secs(30);
/// Interval between checks of whether the old addresses can be closed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The current and requested listen addresses of this node.
pub(super) struct ListenAddresses {
    me: NodeId,
    config: NodeConfig,
    paths: Paths,
    peers: watch::Sender<Vec<SocketAddr>>,
    leases: watch::Sender<Vec<SocketAddr>>,
}

impl ListenAddresses {
    /// Starts with the addresses from both the node configuration and the replicated state.
    pub(super) fn new(config: &NodeConfig, paths: Paths, raft: &Raft) -> Arc<Self> {
        let state = raft.local();
        let (mut peers, mut leases) = (config.addresses.clone(), config.leases());
        for address in member_addresses(&state, config.node) {
            push_unique(&mut peers, address);
            push_unique(&mut leases, lease_address(address));
        }
        Arc::new(Self {
            me: config.node,
            config: config.clone(),
            paths,
            peers: watch::Sender::new(peers),
            leases: watch::Sender::new(leases),
        })
    }

    /// Subscribes to the listen addresses for peer connections.
    pub(super) fn subscribe_peer_addresses(&self) -> watch::Receiver<Vec<SocketAddr>> {
        self.peers.subscribe()
    }

    /// Subscribes to the listen addresses for lease traffic.
    pub(super) fn subscribe_lease_addresses(&self) -> watch::Receiver<Vec<SocketAddr>> {
        self.leases.subscribe()
    }

    /// Starts listening on the `desired` addresses in addition to the current ones. Fails if this
    /// machine cannot bind them.
    pub(super) fn prepare(&self, desired: &[SocketAddr]) -> Result<(), String> {
        for address in desired {
            if self.peers.borrow().contains(address) {
                continue;
            }
            for bound in [*address, lease_address(*address)] {
                std::net::TcpListener::bind(bound).map_err(|e| {
                    format!(
                        "this machine can't listen on {}",
                        describe_bind_error(bound, &e)
                    )
                })?;
            }
        }
        self.listen(desired, true);
        Ok(())
    }

    fn listen(&self, desired: &[SocketAddr], keep_existing: bool) {
        self.peers.send_modify(|current| {
            current.retain(|address| keep_existing || desired.contains(address));
            desired
                .iter()
                .for_each(|address| push_unique(current, *address));
        });
        let desired: Vec<SocketAddr> = desired.iter().copied().map(lease_address).collect();
        self.leases.send_modify(|current| {
            current.retain(|address| keep_existing || desired.contains(address));
            desired
                .iter()
                .for_each(|address| push_unique(current, *address));
        });
    }

    /// Keeps the listeners in sync with the replicated state.
    pub(super) async fn sync_listeners(self: Arc<Self>, raft: Raft) {
        let mut states = raft.watch();
        let mut applied = Vec::new();
        // After `systole set-address`, the cluster may still have the old addresses for a while.
        let is_usable = |all: &[SocketAddr]| {
            all.iter().any(|it| {
                let mut any_port = *it;
                any_port.set_port(0);
                std::net::UdpSocket::bind(any_port).is_ok()
            })
        };
        let mut interval = tokio::time::interval(CHECK_INTERVAL);
        let mut stale_since = None;
        loop {
            let desired = member_addresses(&states.borrow_and_update(), self.me);
            if desired != applied && is_usable(&desired) {
                if desired != self.config.addresses || !applied.is_empty() {
                    tracing::info!("this node now listens on {}", format_addresses(&desired));
                    let written = block_in_place(|| NodeConfig::move_to(&desired, &self.paths));
                    if let Err(e) = written {
                        tracing::error!(
                            error = %e,
                            "failed to save the new listen addresses; a restart would use the old \
                             ones: {e}"
                        );
                    }
                }
                self.listen(&desired, true);
                applied.clone_from(&desired);
            }
            let stale = self.peers.borrow().iter().any(|it| !applied.contains(it));
            if !stale || applied.is_empty() {
                stale_since = None;
            } else if stale_since.get_or_insert_with(Instant::now).elapsed() > OLD_ADDRESS_GRACE {
                self.listen(&applied, false);
            }
            tokio::select! {
                changed = states.changed() => if changed.is_err() {
                    return;
                },
                _ = interval.tick() => {}
            }
        }
    }
}

fn push_unique(all: &mut Vec<SocketAddr>, address: SocketAddr) {
    if !all.contains(&address) {
        all.push(address);
    }
}

/// Returns a member's addresses from the replicated state.
pub(super) fn member_addresses(state: &State, me: NodeId) -> Vec<SocketAddr> {
    let member = state.members.get(&me);
    member.map(|m| m.addresses.clone()).unwrap_or_default()
}

/// Formats addresses as a comma-separated list.
pub(super) fn format_addresses(addresses: &[SocketAddr]) -> String {
    let all: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    all.join(", ")
}
