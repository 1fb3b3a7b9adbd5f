//! The lifetime of a listener.

use std::net::SocketAddr;

use tokio::sync::watch;

/// A listener handle. Dropping it stops the listener.
pub struct ListenerHandle {
    /// The bound addresses, with their actual ports.
    pub addresses: Vec<SocketAddr>,
    stop: watch::Sender<bool>,
}

impl ListenerHandle {
    /// Creates a handle that sets `stop` when it is dropped.
    pub fn with_addresses(addresses: Vec<SocketAddr>, stop: watch::Sender<bool>) -> Self {
        Self { addresses, stop }
    }
}

impl Drop for ListenerHandle {
    fn drop(&mut self) {
        self.stop.send_replace(true);
    }
}
