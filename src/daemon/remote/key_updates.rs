//! Updates a remote node's keys on a thread of their own, because their disk may hang.

use std::sync::mpsc;

use super::session::ConnectionId;
use crate::rpc::{FromRemote, RemoteKeys};

/// A task on the node's keys.
pub(super) enum KeyUpdate {
    /// Trust exactly these CAs.
    Trust(Vec<String>),
    /// Generate a key, and ask the member to sign it.
    Renew(ConnectionId),
    /// Use the new key with this certificate.
    Install(ConnectionId, String),
    /// Describe the certificate, so that the member can decide whether to renew it.
    Report(ConnectionId),
}

/// Starts the thread. It performs the updates in order, and passes messages for members to `send`.
pub(super) fn spawn(
    keys: RemoteKeys,
    send: impl Fn(ConnectionId, FromRemote) + Send + 'static,
) -> std::io::Result<mpsc::Sender<KeyUpdate>> {
    let (updates, inbox) = mpsc::channel();
    let thread = std::thread::Builder::new().name("keys".into());
    thread.spawn(move || {
        for update in inbox {
            match perform(&keys, update) {
                Ok(Some((connection, message))) => send(connection, message),
                Ok(None) => {}
                Err(why) => tracing::warn!(error = %why, "{why}"),
            }
        }
    })?;
    Ok(updates)
}

fn perform(
    keys: &RemoteKeys,
    update: KeyUpdate,
) -> Result<Option<(ConnectionId, FromRemote)>, String> {
    match update {
        KeyUpdate::Trust(pems) => keys.trust(&pems).map(|()| None).map_err(|e| {
            format!("failed to update the trusted CAs; keeping the previous set: {e}")
        }),
        KeyUpdate::Renew(connection) => (keys.generate_key())
            .map(|request| Some((connection, FromRemote::Sign(request))))
            .map_err(|e| format!("failed to generate a key for a new certificate: {e}")),
        KeyUpdate::Install(connection, pem) => {
            keys.replace(&pem).map_err(|e| {
                format!("failed to install the new certificate; keeping the previous one: {e}")
            })?;
            tracing::info!("this remote node has a new certificate");
            perform(keys, KeyUpdate::Report(connection))
        }
        KeyUpdate::Report(connection) => (keys.certificate_info())
            .map(|certificate| Some((connection, FromRemote::Shows(certificate))))
            .map_err(|e| format!("failed to read this remote node's certificate: {e}")),
    }
}
