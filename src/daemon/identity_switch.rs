//! Replaces a node's cluster identity and state inside its data directory, and keeps the old files.
//!
//! The directory itself is not renamed, because it may be a mount point and holds the state of
//! agents whose resources still run. Each step is one rename, and the next step follows from the
//! directory's contents alone, so an interrupted switch can always be finished.
//!
//! ```text
//!   1. The caller prepares the new node in identity.staging/. Nothing has changed yet.
//!   2. The old files move to identity.outgoing/, node.toml first. This commits the switch.
//!   3. identity.staging/ becomes identity.incoming/, and identity.outgoing/ becomes former/N/.
//!   4. The new files move into place, node.toml last.
//! ```

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

use crate::backup::{file_names, io_failure, is_daemon_running, read_secrets, secrets_dir};
use crate::outcome::{Failure, rpc_failure};
use crate::rpc::{self, Paths};
use crate::terms::CrmExit;

const STAGING: &str = "identity.staging";
const OUTGOING: &str = "identity.outgoing";
const INCOMING: &str = "identity.incoming";
const FORMER: &str = "former";
const CONFIG: &str = "node.toml";

/// Whether an entry of the data directory belongs to the machine rather than to its cluster.
fn stays(name: &str) -> bool {
    ["agents", "tools", "run", "lost+found", FORMER].contains(&name)
        || ["guard.", "sbd-", "identity."]
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

/// Whether a switch was committed but not finished.
pub(super) fn is_interrupted(paths: &Paths) -> bool {
    let has_config = |dir: &&str| paths.data.join(dir).join(CONFIG).exists();
    [OUTGOING, INCOMING].iter().any(has_config)
}

/// Fails if a switch was committed but not finished.
pub(super) fn check_not_interrupted(paths: &Paths) -> Result<(), Failure> {
    if !is_interrupted(paths) {
        return Ok(());
    }
    let text = format!(
        "`systole force-quorum` or `systole join --rejoin` was interrupted in {}: run the same \
         command again",
        paths.data.display()
    );
    Err((CrmExit::UNSAFE, text))
}

/// Prevents a switch until the returned file is closed. The daemon holds this lock while it runs.
pub(super) fn lock_for_daemon(paths: &Paths) -> Result<Option<File>, Failure> {
    // A missing directory is reported when the configuration is loaded.
    let dir = File::open(&paths.data).ok();
    let locked = dir.as_ref();
    let locked = locked.map(|dir| flock(dir, FlockOperation::NonBlockingLockShared));
    if locked == Some(Err(rustix::io::Errno::WOULDBLOCK)) {
        let text = "`systole force-quorum` or `systole join --rejoin` is running: start the \
                    daemon when it has finished";
        return Err((CrmExit::UNSAFE, text.into()));
    }
    check_not_interrupted(paths).map(|()| dir)
}

/// Whether the new node gets the old one's resource secrets. The old files keep them in any case.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Secrets {
    /// The new cluster is formed from this node's data, and has no other source of secrets.
    Copy,
    /// The node joins a cluster, whose own secrets must not be overridden.
    LeaveBehind,
}

/// Exclusive access to the data directory of a stopped node.
pub(super) struct IdentitySwitch<'a> {
    paths: &'a Paths,
    _lock: File,
}

impl<'a> IdentitySwitch<'a> {
    /// Locks the data directory, so that no daemon starts.
    pub(super) fn lock(paths: &'a Paths) -> Result<Self, Failure> {
        let lock = File::open(&paths.data).map_err(|e| io_failure("open", &paths.data, e))?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            // A daemon of release 0.2.0 or earlier, which is to be stopped first, holds no lock.
            Ok(()) if !is_daemon_running(paths) => Ok(Self { paths, _lock: lock }),
            Ok(()) | Err(rustix::io::Errno::WOULDBLOCK) => {
                let text = format!(
                    "{} is in use by the daemon or another command: run `systole stop`, then retry",
                    paths.data.display()
                );
                Err((CrmExit::UNSAFE, text))
            }
            Err(e) => Err(io_failure("lock", &paths.data, e.into())),
        }
    }

    /// Returns the directory in which the caller prepares the new node.
    pub(super) fn staging(&self) -> Paths {
        Paths::new(Some(self.path(STAGING)))
    }

    /// Discards what an earlier attempt prepared.
    pub(super) fn clear_staging(&self) -> Result<(), Failure> {
        remove_dir(&self.path(STAGING))
    }

    /// Replaces the node with the prepared one, and returns the directory with the old files. The
    /// node keeps its settings.
    pub(super) fn commit(self, secrets: Secrets) -> Result<PathBuf, Failure> {
        let staging = self.staging();
        rpc::copy_settings(self.paths, &staging).map_err(rpc_failure)?;
        let dir = secrets_dir(&staging);
        remove_dir(&dir)?;
        if secrets == Secrets::Copy {
            for secret in read_secrets(self.paths)? {
                let written = secret.write(&dir).and_then(|()| sync_dir(&dir));
                written.map_err(|e| io_failure("write", &dir, e))?;
            }
        }
        sync_dir(&staging.data).map_err(|e| io_failure("write", &staging.data, e))?;
        self.begin()?;
        self.finish()
    }

    fn begin(&self) -> Result<(), Failure> {
        for dir in [OUTGOING, FORMER].map(|name| self.path(name)) {
            let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
            let created = created.and_then(|()| sync_dir(&self.paths.data));
            created.map_err(|e| io_failure("create", &dir, e))?;
        }
        rename(&self.path(CONFIG), &self.path(OUTGOING).join(CONFIG))
    }

    /// Finishes a committed switch, and returns the directory with the old files.
    pub(super) fn finish(self) -> Result<PathBuf, Failure> {
        while let Some((from, to)) = self.next_rename()? {
            rename(&from, &to)?;
        }
        // The directory is empty, and does no harm if it remains.
        let _ = std::fs::remove_dir(self.path(INCOMING));
        Ok(self.former(self.last_former()?))
    }

    fn next_rename(&self) -> Result<Option<(PathBuf, PathBuf)>, Failure> {
        let [staging, outgoing, incoming] = [STAGING, OUTGOING, INCOMING].map(|it| self.path(it));
        if outgoing.join(CONFIG).exists() {
            if !staging.exists() {
                return Ok(Some((outgoing, self.former(self.last_former()? + 1))));
            }
            let names = file_names(&self.paths.data)?;
            return Ok(Some(match names.iter().find(|name| !stays(name)) {
                Some(name) => (self.path(name), outgoing.join(name)),
                None => (staging, incoming),
            }));
        }
        let names = file_names(&incoming)?;
        let next = names.iter().min_by_key(|name| *name == CONFIG);
        Ok(next.map(|name| (incoming.join(name), self.path(name))))
    }

    /// Returns the number of the latest directory in `former/`, or 0.
    fn last_former(&self) -> Result<u64, Failure> {
        let names = file_names(&self.path(FORMER))?;
        let numbers = names.iter().filter_map(|name| name.parse::<u32>().ok());
        Ok(numbers.max().map_or(0, u64::from))
    }

    fn former(&self, number: u64) -> PathBuf {
        self.path(FORMER).join(number.to_string())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.paths.data.join(name)
    }
}

/// Renames a file or directory durably.
fn rename(from: &Path, to: &Path) -> Result<(), Failure> {
    let renamed = std::fs::rename(from, to).and_then(|()| {
        let mut dirs = [to, from].into_iter().filter_map(Path::parent);
        dirs.try_for_each(sync_dir)
    });
    renamed.map_err(|e| io_failure("move", from, e))
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

fn remove_dir(dir: &Path) -> Result<(), Failure> {
    match std::fs::remove_dir_all(dir) {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(io_failure("remove", dir, e)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [&str; 4] = ["ca.pem", CONFIG, "raft.redb", "secrets/db/passwd"];

    fn write(dir: &Path, name: &str, text: &str) {
        let file = dir.join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }

    #[test]
    fn switch_can_be_finished_after_a_crash_at_any_step() {
        for steps in 0.. {
            let dir = tempfile::tempdir().unwrap();
            let paths = Paths::new(Some(dir.path().into()));
            let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap();
            for name in FILES {
                write(dir.path(), name, "old");
                write(&dir.path().join(STAGING), name, "new");
            }
            for name in ["promises", "run/rsctmp/state", "former/1/node.toml"] {
                write(dir.path(), name, "earlier");
            }

            let switch = IdentitySwitch::lock(&paths).unwrap();
            assert!(IdentitySwitch::lock(&paths).is_err() && lock_for_daemon(&paths).is_err());
            switch.begin().unwrap();
            for _ in 0..steps {
                let (from, to) = switch.next_rename().unwrap().unwrap();
                rename(&from, &to).unwrap();
            }
            let is_complete = switch.next_rename().unwrap().is_none();
            assert_eq!(paths.config().exists(), is_complete);
            assert_eq!(is_interrupted(&paths), !is_complete);

            assert_eq!(switch.finish().unwrap(), dir.path().join("former/2"));
            for name in FILES {
                assert_eq!(read(name), "new", "{name} after {steps} steps");
                assert_eq!(read(&format!("former/2/{name}")), "old");
            }
            for name in [
                "former/2/promises",
                "run/rsctmp/state",
                "former/1/node.toml",
            ] {
                assert_eq!(read(name), "earlier");
            }
            if is_complete {
                assert!(steps >= 2 * FILES.len());
                break;
            }
        }
    }
}
