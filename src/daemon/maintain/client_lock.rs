//! The lock that `systole maintain` holds while it runs. The kernel releases it however the process
//! ends, which is how the daemon learns of that.

use std::fs::{File, TryLockError};
use std::os::unix::fs::OpenOptionsExt as _;
use std::time::Duration;

use systole_admin::failure::Failure;

use crate::rpc::Paths;
use crate::terms::CrmExit;

const FILE: &str = "maintain.lock";

/// Takes the lock until the file is dropped.
pub(super) fn acquire(paths: &Paths) -> Result<File, Failure> {
    let path = paths.data.join(FILE);
    let mut options = File::options();
    let file = (options.create(true).append(true).mode(0o600).open(&path)).map_err(|e| {
        let message = format!("failed to open {}: {e}", path.display());
        Failure::new(Failure::from(e).exit, message)
            .with_hint("run it as root on a member of the cluster")
    })?;
    // The daemon holds the lock for a moment when it tests it.
    for _ in 0..10 {
        if file.try_lock().is_ok() {
            return Ok(file);
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    let message = "another `systole maintain` is running on this node";
    Err(Failure::new(CrmExit::EXISTS, message).with_hint("see `systole maintain --status`"))
}

/// Whether a client runs on this node. In doubt, it does.
pub(super) fn is_held(paths: &Paths) -> bool {
    match File::open(paths.data.join(FILE)) {
        Ok(file) => matches!(
            file.try_lock_shared(),
            Err(TryLockError::WouldBlock | TryLockError::Error(_))
        ),
        Err(e) => e.kind() != std::io::ErrorKind::NotFound,
    }
}
