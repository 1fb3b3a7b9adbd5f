//! State directory of the balancer process, and how the process is found, started and killed.
//!
//! ```text
//!   HA_RSCTMP/systole-VirtualServer[@NAMESPACE]/
//!     socket       control socket for agents
//!     process      PID file, locked while the process runs
//!     NAME.json    parameters and server health of one virtual server
//! ```

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};

use super::machine::PersistedState;
use super::status::VirtualServerState;
use crate::ocf::{self, Env, OcfError};
use crate::process;

/// Persisted state of a virtual server, read by the next process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StateRecord {
    #[serde(rename = "given")]
    pub(super) params: Env,
    #[serde(rename = "known")]
    pub(super) saved: PersistedState,
    /// Last status, which holds the failure start times.
    #[serde(default, rename = "picture")]
    pub(super) status: VirtualServerState,
}

/// State directory and network namespace of one balancer process.
#[derive(Debug, Clone)]
pub(super) struct StateDir {
    dir: PathBuf,
    namespace: String,
    /// The environment for a new balancer process.
    env: Env,
}

impl StateDir {
    pub(super) fn new(env: &Env, namespace: &str) -> Result<Self, OcfError> {
        if !namespace.is_empty() {
            ocf::namespace(namespace)?;
        }
        let state = ocf::state_dir(env);
        let name = match namespace {
            "" => "systole-VirtualServer".to_owned(),
            name => format!("systole-VirtualServer@{name}"),
        };
        // The balancer process belongs to no single resource, and must survive when a resource's
        // processes are killed.
        let mut shared = env.clone();
        shared.retain(|name, _| {
            !name.starts_with("OCF_RESKEY_") && !name.starts_with("OCF_RESOURCE_")
        });
        Ok(Self {
            env: shared,
            dir: state.join(name),
            namespace: namespace.to_owned(),
        })
    }

    /// Returns the directory that has a record of this resource, in whichever network namespace.
    pub(super) fn find(env: &Env, name: &str) -> Option<Self> {
        let own = Self::new(env, "").ok()?;
        let entries = fs::read_dir(own.dir.parent()?).ok()?.flatten();
        let in_namespaces = entries.filter_map(|entry| {
            let dir = entry.file_name().into_string().ok()?;
            Self::new(env, dir.strip_prefix("systole-VirtualServer@")?).ok()
        });
        let mut all = std::iter::once(own).chain(in_namespaces);
        all.find(|it| it.record_path(name).exists())
    }

    pub(super) fn socket_path(&self) -> PathBuf {
        self.dir.join("socket")
    }

    pub(super) fn record_path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.json"))
    }

    /// Enters the network namespace. Must be called before opening any socket.
    pub(super) fn enter_namespace(&self) -> Result<(), OcfError> {
        if self.namespace.is_empty() {
            return Ok(());
        }
        ocf::enter_namespace(&self.namespace)
    }

    /// Starts a detached balancer process. The new process exits by itself if another is already
    /// running.
    pub(super) fn start_process(&self) -> Result<(), OcfError> {
        let mut command = ocf::background_command("VirtualServer", &["serve", &self.namespace]);
        command.env_clear().envs(&self.env);
        // Agents do not inherit `JOURNAL_STREAM`, so set it here to make the balancer process log
        // to the journal.
        if Path::new("/run/systemd/journal/socket").exists() {
            command.env("JOURNAL_STREAM", "0:0");
        }
        let started = command.spawn().and_then(|child| {
            process::reset_oom_protection(Pid::from_child(&child));
            process::reap_in_background(child)
        });
        started.map_err(|error| {
            OcfError::error(format!("failed to start the balancer process: {error}"))
        })
    }

    /// Whether the process runs a different binary, as after an upgrade.
    pub(super) fn is_outdated(&self) -> bool {
        self.differs_in("exe")
    }

    /// Whether the process is in a deleted network namespace whose name has been reused. Call after
    /// [`Self::enter_namespace`].
    pub(super) fn is_in_stale_namespace(&self) -> bool {
        !self.namespace.is_empty() && self.differs_in("ns/net")
    }

    /// Whether `/proc/PID/{file}` of the balancer process refers to a different file than the same
    /// entry of the calling process.
    fn differs_in(&self, file: &str) -> bool {
        let file_id = |pid: &str| {
            let file = fs::metadata(format!("/proc/{pid}/{file}"));
            file.map(|it| (it.dev(), it.ino()))
        };
        let pid = fs::read_to_string(self.dir.join("process")).unwrap_or_default();
        matches!((file_id(pid.trim()), file_id("self")), (Ok(theirs), Ok(ours)) if theirs != ours)
    }

    /// Kills a process that is hung, outdated or in a stale namespace.
    pub(super) fn kill_process(&self) {
        let Ok(mut file) = File::open(self.dir.join("process")) else {
            return;
        };
        let mut text = String::new();
        // If the lock is free, no process is running and the PID may have been reused.
        if file.try_lock().is_ok() || file.read_to_string(&mut text).is_err() {
            return;
        }
        if let Some(pid) = text.trim().parse().ok().and_then(Pid::from_raw) {
            let _ = rustix::process::kill_process(pid, Signal::KILL);
        }
    }

    /// Locks the state directory. The lock is held as long as the returned file is open. Returns
    /// `None` if another process holds the lock.
    pub(super) fn try_lock(&self) -> io::Result<Option<File>> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.dir)?;
        let path = self.dir.join("process");
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(path)?;
        if file.try_lock().is_err() {
            return Ok(None);
        }
        file.set_len(0)?;
        write!(file, "{}", std::process::id())?;
        match fs::remove_file(self.socket_path()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(Some(file)),
        }
    }

    /// Loads the state saved by the previous process.
    pub(super) fn load_records(&self) -> Vec<(String, StateRecord)> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        entries
            .filter_map(|entry| {
                let path = entry.path();
                let name = path
                    .file_name()?
                    .to_str()?
                    .strip_suffix(".json")?
                    .to_owned();
                let read = fs::read(&path).map_err(|error| error.to_string());
                match read.and_then(|bytes| {
                    serde_json::from_slice(&bytes).map_err(|error| error.to_string())
                }) {
                    Ok(record) => Some((name, record)),
                    Err(error) => {
                        tracing::error!(
                            resource = name,
                            path = %path.display(),
                            error,
                            "failed to read the state of virtual server {name} from {}: {error}",
                            path.display()
                        );
                        None
                    }
                }
            })
            .collect()
    }

    pub(super) fn save_record(&self, name: &str, record: &StateRecord) -> io::Result<()> {
        let path = self.record_path(name);
        let new = path.with_extension("new");
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&new)?;
        file.write_all(&serde_json::to_vec(record)?)?;
        fs::rename(&new, path)
    }

    pub(super) fn remove_record(&self, name: &str) {
        let _ = fs::remove_file(self.record_path(name));
    }
}
