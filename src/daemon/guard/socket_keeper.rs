//! Restores the guard's socket and lock file if something deletes them. They are the only link to the
//! guard, and a second one would stop the resources that the first still covers.
//!
//! This has a thread of its own, because the guard's must not wait for a disk.

use std::fs::File;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use super::{event_loop::listen, lock_path};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The guard's listener.
pub(super) struct KeptListener {
    current: UnixListener,
    replacements: Receiver<UnixListener>,
}

impl KeptListener {
    /// Also returns a handle that must be dropped before the next guard may start. That ends the thread.
    pub(super) fn bind(socket: &Path) -> std::io::Result<(Self, Sender<()>)> {
        let current = listen(socket)?;
        let ((alive, ended), (replace, replacements)) = (mpsc::channel(), mpsc::channel());
        let socket = socket.to_owned();
        std::thread::Builder::new()
            .name("socket".into())
            .spawn(move || {
                let mut _lock = None;
                while ended.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    if let Ok(lock) = File::create_new(lock_path(&socket)) {
                        _lock = lock.try_lock().is_ok().then_some(lock);
                    }
                    if socket.try_exists().is_ok_and(|it| !it)
                        && let Ok(listener) = listen(&socket)
                    {
                        tracing::warn!("restored {}, which had been deleted", socket.display());
                        let _ = replace.send(listener);
                    }
                }
            })?;
        Ok((
            Self {
                current,
                replacements,
            },
            alive,
        ))
    }

    pub(super) fn get(&mut self) -> &UnixListener {
        if let Ok(replacement) = self.replacements.try_recv() {
            self.current = replacement;
        }
        &self.current
    }
}
