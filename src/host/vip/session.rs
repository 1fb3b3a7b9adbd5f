//! Access to the kernel for many addresses at once. Concurrent actions share netlink dumps and
//! packet sockets.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use tokio::sync::Mutex;

use crate::net::garp::{PacketSocket, PacketSocketError};
use crate::net::link::{LinkError, RouteNetlink};
use crate::net::{LinkInfo, NetworkChange, NetworkSnapshot};

/// Whether a dump has IPv4 routes (`true`), IPv6 routes, or none.
type RouteFamily = Option<bool>;

/// The kernel connections of one thread.
pub(crate) struct NetworkSession {
    pub(super) netlink: RouteNetlink,
    dumps_begun: Cell<u64>,
    /// The latest dumps and their numbers. Changes take this lock too, because a dump misses entries
    /// while addresses are removed.
    dumps: Mutex<BTreeMap<RouteFamily, (u64, Rc<NetworkSnapshot>)>>,
    sockets: RefCell<BTreeMap<u32, (LinkInfo, PacketSocket)>>,
}

impl NetworkSession {
    pub(crate) fn open() -> Result<Self, LinkError> {
        Ok(Self {
            netlink: RouteNetlink::connect()?,
            dumps_begun: Cell::default(),
            dumps: Mutex::default(),
            sockets: RefCell::default(),
        })
    }

    /// Returns a dump that began after this call.
    pub(super) async fn snapshot(
        &self,
        routes_for: Option<IpAddr>,
    ) -> Result<Rc<NetworkSnapshot>, LinkError> {
        let (family, too_old) = (routes_for.map(|ip| ip.is_ipv4()), self.dumps_begun.get());
        let mut dumps = self.dumps.lock().await;
        if let Some((_, dump)) = dumps.get(&family).filter(|(number, _)| *number > too_old) {
            return Ok(Rc::clone(dump));
        }
        let number = self.dumps_begun.get() + 1;
        self.dumps_begun.set(number);
        // On the shared socket, the rest of a cancelled dump would make the next one fail.
        let dump = Rc::new(RouteNetlink::connect()?.snapshot(routes_for).await?);
        dumps.insert(family, (number, Rc::clone(&dump)));
        Ok(dump)
    }

    pub(super) async fn apply(&self, change: &NetworkChange) -> Result<(), LinkError> {
        let _no_dump = self.dumps.lock().await;
        self.netlink.apply(change).await
    }

    /// Sends one announcement. The socket stays open, because closing it takes 10 ms.
    pub(super) fn announce(&self, link: &LinkInfo, ip: IpAddr) -> Result<(), PacketSocketError> {
        let mut sockets = self.sockets.borrow_mut();
        let open = sockets
            .get_mut(&link.index)
            .filter(|(opened_for, _)| opened_for == link);
        // A socket reports an error after its link was down, so try a new one.
        if open.is_some_and(|(_, socket)| socket.announce(ip).is_ok()) {
            return Ok(());
        }
        let mut socket = PacketSocket::open_sender(link)?;
        socket.announce(ip)?;
        sockets.insert(link.index, (link.clone(), socket));
        Ok(())
    }

    /// Closes the packet sockets, each of which gets a copy of its link's traffic.
    pub(super) fn close_sockets(&self) {
        self.sockets.take();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_requests_share_a_dump_but_never_get_an_earlier_one() {
        let session = NetworkSession::open().unwrap();
        let all = futures_util::future::try_join_all((0..20).map(|_| session.snapshot(None)));
        all.await.unwrap();
        // The first dump had begun before the other requests.
        assert_eq!(session.dumps_begun.get(), 2);
        session.snapshot(None).await.unwrap();
        assert_eq!(session.dumps_begun.get(), 3);
    }
}
