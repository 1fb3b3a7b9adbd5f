//! Connection synchronization between directors, so that connections survive a failover. The kernel
//! has one setting per network namespace: it starts with the first virtual server that requests it
//! and stops with the last.
//!
//! A node that holds a virtual address sends, and one that does not receives. With addresses on
//! several nodes, a node may do both.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::balance::dataplane::{DataPlane, SyncDaemon, SyncRoles};

/// Retry delay after a kernel error; the interface may appear later.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Synchronization request of one virtual server.
#[derive(Debug, Clone, Copy)]
pub(super) struct SyncRequest<'a> {
    pub(super) name: &'a str,
    pub(super) sync: &'a SyncDaemon,
    /// Whether its address is on this node; `None` if unknown.
    pub(super) is_here: Option<bool>,
}

type DesiredSync = Option<(SyncDaemon, SyncRoles)>;

/// Synchronization state of the node.
#[derive(Debug, Default)]
pub(super) struct ConnectionSync {
    wanted: DesiredSync,
    /// The virtual server whose settings apply, and those with conflicting settings.
    first: String,
    others: Vec<String>,
    hand: Option<(watch::Sender<DesiredSync>, watch::Receiver<Option<String>>)>,
}

impl ConnectionSync {
    /// Applies the combined requests. The background task holds `busy` to delay the exit of the
    /// process until the kernel is updated.
    pub(super) fn apply_requests<'a>(
        &mut self,
        wishes: impl Iterator<Item = SyncRequest<'a>>,
        plane: Option<&Arc<DataPlane>>,
        busy: &Arc<()>,
    ) {
        let wishes: Vec<SyncRequest<'_>> = wishes.collect();
        let wanted = merge_requests(&wishes);
        let first = wishes.first();
        self.first = first.map_or_else(String::new, |wish| wish.name.to_owned());
        let differs = |wish: &&SyncRequest<'_>| first.is_some_and(|first| first.sync != wish.sync);
        let others = wishes.iter().filter(differs);
        self.others = others.map(|wish| wish.name.to_owned()).collect();
        if self.wanted == wanted {
            return;
        }
        self.wanted = wanted.clone();
        let Some(plane) = plane else { return };
        let (sender, _) = self.hand.get_or_insert_with(|| {
            let (sender, wants) = watch::channel(None);
            let (tell, trouble) = watch::channel(None);
            tokio::spawn(run_sync_task(
                Arc::clone(plane),
                wants,
                tell,
                Arc::clone(busy),
            ));
            (sender, trouble)
        });
        let _ = sender.send(wanted);
    }

    /// Returns how many references to `busy` this holds even when idle.
    pub(super) fn idle_task_count(&self) -> usize {
        usize::from(self.hand.is_some())
    }

    /// Returns why a virtual server's connections are not synchronized as configured.
    pub(super) fn problem(&self, name: &str) -> Option<String> {
        if self.others.iter().any(|other| other == name) {
            return Some(format!(
                "parameter sync: a node has only one sync configuration, and {} has different \
                 settings; use the same value for both",
                self.first
            ));
        }
        let (_, trouble) = self.hand.as_ref().filter(|_| self.first == name)?;
        trouble.borrow().clone()
    }
}

/// Combines the requests. The settings of the first apply to all.
fn merge_requests(wishes: &[SyncRequest<'_>]) -> DesiredSync {
    let first = wishes.first()?;
    let roles = SyncRoles {
        tells: wishes.iter().any(|wish| wish.is_here != Some(false)),
        listens: wishes.iter().any(|wish| wish.is_here != Some(true)),
    };
    Some((first.sync.clone(), roles))
}

async fn run_sync_task(
    plane: Arc<DataPlane>,
    mut wants: watch::Receiver<DesiredSync>,
    tell: watch::Sender<Option<String>>,
    _busy: Arc<()>,
) {
    let mut last: Option<SyncDaemon> = None;
    loop {
        let wanted = wants.borrow_and_update().clone();
        let done = match (&wanted, &last) {
            (Some((sync, roles)), _) => plane.share(sync, *roles).await,
            (None, Some(sync)) => plane.share(sync, SyncRoles::default()).await,
            (None, None) => Ok(()),
        };
        last = wanted.map(|(sync, _)| sync).or(last);
        let trouble = done.err().map(|error| error.to_string());
        if let Some(trouble) = &trouble {
            tracing::warn!(
                error = trouble,
                "failed to configure connection synchronization; retrying: {trouble}"
            );
        }
        let failed = trouble.is_some();
        drop(tell.send_replace(trouble));
        tokio::select! {
            changed = wants.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_DELAY), if failed => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sync(interface: &str) -> SyncDaemon {
        SyncDaemon {
            interface: interface.to_owned(),
            id: 0,
            max_bytes: None,
            group: None,
            port: None,
            ttl: None,
        }
    }

    #[test]
    fn address_holder_sends_and_others_receive() {
        let (one, two) = (sync("eth1"), sync("eth2"));
        let roles = |places: &[Option<bool>]| {
            let wishes: Vec<_> = places
                .iter()
                .map(|is_here| SyncRequest {
                    name: "web",
                    sync: &one,
                    is_here: *is_here,
                })
                .collect();
            merge_requests(&wishes).map(|(_, roles)| (roles.tells, roles.listens))
        };
        assert_eq!(roles(&[]), None);
        assert_eq!(roles(&[Some(true)]), Some((true, false)));
        assert_eq!(roles(&[Some(false)]), Some((false, true)));
        assert_eq!(roles(&[Some(false), Some(true)]), Some((true, true)));
        assert_eq!(
            roles(&[None]),
            Some((true, true)),
            "a firewall mark needs both roles"
        );

        let wish = |name, sync| SyncRequest {
            name,
            sync,
            is_here: Some(true),
        };
        let mut sharing = ConnectionSync::default();
        let wishes = [wish("mail", &one), wish("web", &two)];
        sharing.apply_requests(wishes.into_iter(), None, &Arc::new(()));
        assert_eq!(sharing.problem("mail"), None);
        let said = sharing.problem("web").unwrap();
        assert!(said.contains("mail has different settings"), "{said}");
    }
}
