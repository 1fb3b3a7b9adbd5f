//! Connection synchronization between directors, so that connections survive a failover. The kernel
//! has one setting per network namespace. Synchronization therefore runs as long as at least one
//! virtual server requests it.
//!
//! The node that holds a virtual address sends connection state, and the other nodes receive it. If
//! the virtual addresses are spread over several nodes, a node may both send and receive.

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
    pub(super) has_address: Option<bool>,
}

type DesiredSync = Option<(SyncDaemon, SyncRoles)>;

/// Synchronization state of the node.
#[derive(Debug, Default)]
pub(super) struct ConnectionSync {
    desired: DesiredSync,
    /// The virtual server whose settings apply. `conflicting` lists the virtual servers with
    /// different settings.
    first: String,
    conflicting: Vec<String>,
    task: Option<(watch::Sender<DesiredSync>, watch::Receiver<Option<String>>)>,
}

impl ConnectionSync {
    /// Applies the combined requests. The background task holds `busy` to delay the exit of the
    /// process until the kernel is updated.
    pub(super) fn apply_requests<'a>(
        &mut self,
        requests: impl Iterator<Item = SyncRequest<'a>>,
        plane: Option<&Arc<DataPlane>>,
        busy: &Arc<()>,
    ) {
        let requests: Vec<SyncRequest<'_>> = requests.collect();
        let desired = merge_requests(&requests);
        let first = requests.first();
        self.first = first.map_or_else(String::new, |request| request.name.to_owned());
        let differs =
            |request: &&SyncRequest<'_>| first.is_some_and(|first| first.sync != request.sync);
        let conflicting = requests.iter().filter(differs);
        self.conflicting = conflicting.map(|request| request.name.to_owned()).collect();
        if self.desired == desired {
            return;
        }
        self.desired = desired.clone();
        let Some(plane) = plane else { return };
        let (sender, _) = self.task.get_or_insert_with(|| {
            let (sender, desired_rx) = watch::channel(None);
            let (error_tx, last_error) = watch::channel(None);
            tokio::spawn(run_sync_task(
                Arc::clone(plane),
                desired_rx,
                error_tx,
                Arc::clone(busy),
            ));
            (sender, last_error)
        });
        let _ = sender.send(desired);
    }

    /// Returns how many references to `busy` the sync task holds even when it is idle.
    pub(super) fn idle_task_count(&self) -> usize {
        usize::from(self.task.is_some())
    }

    /// Returns why a virtual server's connections are not synchronized as configured.
    pub(super) fn problem(&self, name: &str) -> Option<String> {
        if self.conflicting.iter().any(|other| other == name) {
            return Some(format!(
                "parameter sync: a node has only one sync configuration, and virtual server {} has \
                 different settings; use the same value for both",
                self.first
            ));
        }
        let (_, last_error) = self.task.as_ref().filter(|_| self.first == name)?;
        last_error.borrow().clone()
    }
}

/// Combines the requests. The settings of the first request apply to all virtual servers.
fn merge_requests(requests: &[SyncRequest<'_>]) -> DesiredSync {
    let first = requests.first()?;
    let roles = SyncRoles {
        tells: requests
            .iter()
            .any(|request| request.has_address != Some(false)),
        listens: requests
            .iter()
            .any(|request| request.has_address != Some(true)),
    };
    Some((first.sync.clone(), roles))
}

async fn run_sync_task(
    plane: Arc<DataPlane>,
    mut desired_rx: watch::Receiver<DesiredSync>,
    error_tx: watch::Sender<Option<String>>,
    _busy: Arc<()>,
) {
    let mut last: Option<SyncDaemon> = None;
    loop {
        let desired = desired_rx.borrow_and_update().clone();
        let result = match (&desired, &last) {
            (Some((sync, roles)), _) => plane.configure_sync(sync, *roles).await,
            (None, Some(sync)) => plane.configure_sync(sync, SyncRoles::default()).await,
            (None, None) => Ok(()),
        };
        last = desired.map(|(sync, _)| sync).or(last);
        let last_error = result.err().map(|error| error.to_string());
        if let Some(last_error) = &last_error {
            tracing::warn!(
                error = last_error,
                "failed to configure connection synchronization; retrying: {last_error}"
            );
        }
        let failed = last_error.is_some();
        drop(error_tx.send_replace(last_error));
        tokio::select! {
            changed = desired_rx.changed() => if changed.is_err() { return },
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
        let roles = |locations: &[Option<bool>]| {
            let requests: Vec<_> = locations
                .iter()
                .map(|has_address| SyncRequest {
                    name: "web",
                    sync: &one,
                    has_address: *has_address,
                })
                .collect();
            merge_requests(&requests).map(|(_, roles)| (roles.tells, roles.listens))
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

        let request = |name, sync| SyncRequest {
            name,
            sync,
            has_address: Some(true),
        };
        let mut connection_sync = ConnectionSync::default();
        let requests = [request("mail", &one), request("web", &two)];
        connection_sync.apply_requests(requests.into_iter(), None, &Arc::new(()));
        assert_eq!(connection_sync.problem("mail"), None);
        let message = connection_sync.problem("web").unwrap();
        assert!(message.contains("mail has different settings"), "{message}");
    }
}
