//! Notices that another program has removed a table, as the reload of a firewall does.

use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;

use netlink_packet_netfilter::NetfilterProtoFamily as Family;
use tokio::sync::watch;

use crate::net::nf_tables::NfTables;

/// One query for all tables. A subscription would slow down every transaction of the host.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

static NETLINK: LazyLock<Mutex<Option<NfTables>>> = LazyLock::new(|| NfTables::open().ok().into());

/// The rule set's generation, which every transaction changes.
static GENERATION: LazyLock<watch::Sender<Option<u32>>> = LazyLock::new(|| {
    tokio::spawn(async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let now = query(|it| it.generation().ok()).flatten();
            GENERATION.send_if_modified(|known| std::mem::replace(known, now) != now);
        }
    });
    watch::Sender::new(None)
});

fn query<T>(ask: impl FnOnce(&mut NfTables) -> T) -> Option<T> {
    let mut netlink = NETLINK.lock().unwrap_or_else(PoisonError::into_inner);
    netlink.as_mut().map(ask)
}

/// Returns once the rule set has changed, and has this table in neither address family.
pub(super) async fn await_removal(name: &str) {
    let mut generation = GENERATION.subscribe();
    let lacks = |it: &mut NfTables| {
        [Family::IPv4, Family::IPv6]
            .iter()
            .all(|f| it.lacks_table(*f, name))
    };
    while generation.changed().await.is_ok() && query(lacks) != Some(true) {}
}
