//! Keeps the routes, rules and static addresses of the file in the kernel.

use std::time::Duration;

use super::config::Entry;
use super::log::log;
use crate::keepalived::routes::{Ip, Operation};
use crate::ocf::Env;

/// Routes and rules carry keepalived's protocol number, so a removal never hits a similar one of the host.
static IP: Ip<'_> = Ip {
    env: &Env::new(),
    timeout: Duration::from_secs(5),
    protocol: Some("18"),
};

/// The entries that are in the kernel, or may be.
#[derive(Default)]
pub(super) struct Routes {
    entries: Vec<Entry>,
    /// Why some could not be added.
    pub(super) error: Option<String>,
}

impl Routes {
    /// Applies the difference.
    pub(super) async fn set(&mut self, wanted: Vec<Entry>) {
        if self.entries == wanted {
            return;
        }
        let mut old = std::mem::replace(&mut self.entries, wanted);
        old.retain(|it| !self.entries.contains(it));
        remove(&old).await;
        self.restore().await;
    }

    /// Adds what is missing.
    pub(super) async fn restore(&mut self) {
        let error = IP.apply(Operation::Add, &self.entries).await.err();
        if let Some(text) = error.as_ref().filter(|_| error != self.error) {
            log(text);
        }
        self.error = error;
    }
}

/// Removes entries. Most failures mean that a route went with its address.
pub(super) async fn remove(entries: &[Entry]) {
    let _ = IP.apply(Operation::Delete, entries.iter().rev()).await;
}
