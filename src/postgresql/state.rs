//! What a node remembers: about its data directory on disk, and about its server until a reboot.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use systole_host::clock::Mono;
use systole_host::files;

use crate::config::{Synchrony, Upstream};
use crate::params::Paths;
use crate::record::Lsn;
use crate::{Context, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// Created or adopted, or consistent and a part of its term's history.
    Standby,
    /// Elected, and perhaps on a timeline that the record does not have.
    Elected,
    /// Recorded as the primary of its term.
    Primary,
    /// Promoted by someone other than the cluster, and so on a timeline of its own.
    Forked,
    /// Unusable unless the rewind finishes.
    Rewinding,
    /// Rewound or copied, and in need of its term's log to become consistent.
    Inconsistent,
}

/// Proves that the agent has created or adopted the data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marker {
    /// The last term whose primary it has followed, or been.
    pub(crate) term: u64,
    pub(crate) phase: Phase,
    /// The server's last run as a primary since the phase began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<Run>,
    /// Whether the server has since failed to start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_failed_to_resume: bool,
}

/// Identifies a run of the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    /// The Unix time of its start.
    pub(crate) started_s: i64,
    /// The latest checkpoint at some time during the run.
    pub(crate) checkpoint: Lsn,
}

impl Marker {
    fn path(paths: &Paths) -> PathBuf {
        paths.home.join("state.json")
    }

    pub(crate) fn load(paths: &Paths) -> Result<Option<Self>> {
        load(&Self::path(paths))
    }

    pub(crate) fn store(paths: &Paths, term: u64, phase: Phase) -> Result<Self> {
        let marker = Self {
            term,
            phase,
            run: None,
            has_failed_to_resume: false,
        };
        marker.save(paths).map(|()| marker)
    }

    pub(crate) fn save(&self, paths: &Paths) -> Result<()> {
        store(&Self::path(paths), self)
    }
}

/// Exists from the start of the resource to its stop.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Runtime {
    pub(crate) is_promoted: bool,
    pub(crate) upstream: Upstream,
    pub(crate) synchrony: Synchrony,
    /// Whether backends may still acknowledge commits without waiting for a standby.
    pub(crate) was_asynchronous: bool,
    /// Since when the primary has had no standby, in monotonic milliseconds.
    pub(crate) alone_since_ms: Option<u64>,
    pub(crate) launch: Option<Launch>,
}

/// The last launch of the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) at_ms: u64,
    /// The length of the log file before it.
    pub(crate) log_offset: u64,
    /// Whether a setting was raised to what the last primary had.
    pub(crate) has_raised_limits: bool,
}

impl Launch {
    pub(crate) fn age_ms(&self) -> u64 {
        Mono::now().since(Mono(self.at_ms))
    }
}

impl Runtime {
    pub(crate) fn path(paths: &Paths) -> PathBuf {
        paths.run.join("state.json")
    }
}

pub(crate) fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read
            .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
            .context(format_args!("read {}", path.display())),
    }
}

pub(crate) fn store(path: &Path, value: &impl Serialize) -> Result<()> {
    write_if_changed(path, &serde_json::json!(value).to_string()).map(drop)
}

/// Returns whether the file has changed.
pub(crate) fn write_if_changed(path: &Path, text: &str) -> Result<bool> {
    if fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(false);
    }
    files::replace(path, text.as_bytes()).context(format_args!("write {}", path.display()))?;
    Ok(true)
}

pub(crate) fn remove_dir(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.context(format_args!("remove {}", path.display())),
    }
}

/// Renames a directory durably.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<()> {
    let renamed = fs::rename(from, to).and_then(|()| {
        let mut parents = [to, from].into_iter().filter_map(Path::parent);
        parents.try_for_each(|it| fs::File::open(it)?.sync_all())
    });
    renamed.context(format_args!(
        "rename {} to {}",
        from.display(),
        to.display()
    ))
}
