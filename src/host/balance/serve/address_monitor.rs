//! Monitors the local addresses and reports changes.

use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use rtnetlink::MulticastGroup;
use tokio::sync::mpsc;

use super::LoopEvent;
use crate::balance::machine::{Event, LocalAddress};
use crate::net::link::RouteNetlink;

/// Poll interval in the absence of netlink notifications, and after a failed query.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn watch(sender: mpsc::Sender<LoopEvent>) {
    let groups = [MulticastGroup::Ipv4Ifaddr, MulticastGroup::Ipv6Ifaddr];
    let changes =
        rtnetlink::new_multicast_connection(&groups).map(|(connection, handle, changes)| {
            tokio::spawn(connection);
            (handle, changes)
        });
    let mut changes = changes.ok();
    loop {
        if let Some(addresses) = query_addresses().await
            && sender
                .send(LoopEvent::Machine(Event::Addresses(addresses)))
                .await
                .is_err()
        {
            return;
        }
        match &mut changes {
            Some((_, changes)) => {
                let _ = tokio::time::timeout(POLL_INTERVAL, changes.next()).await;
                // Notifications come in bursts; one query covers them all.
                while let Some(Some(_)) = changes.next().now_or_never() {}
            }
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Returns the current addresses, or `None` if the query fails.
pub(super) async fn query_addresses() -> Option<Vec<LocalAddress>> {
    let snapshot = RouteNetlink::connect().ok()?.snapshot(None).await.ok()?;
    Some(LocalAddress::list(&snapshot))
}
