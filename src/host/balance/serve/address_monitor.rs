//! Monitors the local addresses and reports changes.

use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use rtnetlink::MulticastGroup;
use tokio::sync::mpsc;

use super::Happening;
use crate::balance::machine::{Address, Event};
use crate::net::Seen;
use crate::net::link::Kernel;

/// Poll interval in the absence of netlink notifications, and after a failed query.
const AGAIN: Duration = Duration::from_secs(5);

pub(super) async fn watch(sender: mpsc::Sender<Happening>) {
    let groups = [MulticastGroup::Ipv4Ifaddr, MulticastGroup::Ipv6Ifaddr];
    let changes =
        rtnetlink::new_multicast_connection(&groups).map(|(connection, handle, changes)| {
            tokio::spawn(connection);
            (handle, changes)
        });
    let mut changes = changes.ok();
    loop {
        if let Some(addresses) = look().await
            && sender
                .send(Happening::Machine(Event::Addresses(addresses)))
                .await
                .is_err()
        {
            return;
        }
        match &mut changes {
            Some((_, changes)) => {
                let _ = tokio::time::timeout(AGAIN, changes.next()).await;
                // Notifications come in bursts; one query covers them all.
                while let Some(Some(_)) = changes.next().now_or_never() {}
            }
            None => tokio::time::sleep(AGAIN).await,
        }
    }
}

/// Returns the current addresses, or `None` if the query fails.
pub(super) async fn look() -> Option<Vec<Address>> {
    let seen = Kernel::connect().ok()?.seen(None).await.ok()?;
    Some(addresses(&seen))
}

fn addresses(seen: &Seen) -> Vec<Address> {
    let link = |index| seen.links.iter().find(|link| link.index == index);
    let one = |address: &crate::net::SeenAddress| Address {
        ip: address.ip,
        is_on_loopback: link(address.link).is_some_and(|link| link.name == "lo"),
        is_silent: link(address.link).is_some_and(|link| !link.broadcast),
    };
    seen.addresses.iter().map(one).collect()
}
