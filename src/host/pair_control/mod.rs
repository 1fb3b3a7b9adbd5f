//! How commands, agents and the daemon find, start and control the pair process.
//!
//! Inputs: OCF actions; the options of `systole pair`.
//!
//! Outputs: requests to the process.
//!
//! Side effects: runs `systemctl` or the process, and uses these files:
//!
//! ```text
//! /run/keepalived.pid
//! /run/keepalived.systole/   locked while the process runs
//!   socket                   one JSON line each way
//!   file                     a link to its keepalived.conf
//!   suspended/ID             the cluster has stopped this resource
//! DATA/pair.json             the options of `systole pair`
//! DATA/pair-suspended/ID     a suspension that outlasts a reboot
//! ```

mod observer;
mod service;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::control_socket;
use crate::ocf::Env;
use crate::ocf::attributes::Attributes;
pub(crate) use observer::observe;
pub use service::{has_keepalived_unit, retire, spawn, start, start_once, stop};

/// The default PID file.
pub const PID_FILE: &str = "/run/keepalived.pid";
/// The link, in the run directory, to the file that the process runs.
pub const FILE_LINK: &str = "file";
/// The parameter that marks a resource as a view of the pair process.
pub const FILE_PARAMETER: &str = "pair_file";
/// The parameter with the [`digest`] of the parameters that the file gave the resource.
pub const DIGEST_PARAMETER: &str = "pair_digest";
/// Starts the name of the node attribute that says what is wrong with an instance's peer.
pub const PEER_ATTRIBUTE: &str = "#vrrp-peer-";
/// The node attribute that says why the running configuration is not that of the file.
pub const FILE_ATTRIBUTE: &str = "#pair-file";
pub(crate) const SUSPENDED: &str = "suspended";
pub(crate) const STORED_SUSPENDED: &str = "pair-suspended";

/// The options of `systole pair`, which later starts and reloads use too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedOptions {
    /// The absolute path of keepalived.conf.
    pub file: String,
    /// Selects the `@ID` lines.
    pub config_id: Option<String>,
    /// Whether a backup takes over without probing.
    pub no_probe: bool,
    /// The lines whose problems the operator has accepted.
    pub accepted: Vec<String>,
}

impl SavedOptions {
    /// Returns their file in a node's data directory.
    pub fn path(data: &Path) -> PathBuf {
        data.join("pair.json")
    }

    /// Reads them, if the node is one host of a pair.
    pub fn load(data: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(Self::path(data)).ok()?).ok()
    }

    /// Stores them, unless they are unchanged: the disk may be full.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save(&self, data: &Path) -> io::Result<()> {
        match Self::load(data) {
            Some(old) if old == *self => Ok(()),
            _ => crate::files::replace(&Self::path(data), &serde_json::to_vec(self)?),
        }
    }
}

/// A request to the process.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Only respond.
    Status,
    /// Read the file again.
    Reload,
    /// Read the suspensions again.
    Suspensions {
        /// Whether the node is shutting down.
        is_shutdown: bool,
    },
    /// Use the parameters of a resource: its id, its [`DIGEST_PARAMETER`] and the others.
    Adjust(String, String, Env),
    /// Write the JSON dump.
    DumpJson,
    /// Resign and exit.
    Stop,
    /// Like `Stop`, but leave the virtual servers to the cluster, and the static entries in place.
    Retire,
}

/// The node attributes, or why the request was refused.
pub type Response = Result<Attributes, String>;

/// Identifies the parameters of an instance or a virtual server.
pub fn digest(params: &Env) -> String {
    let set = params.iter().filter(|it| !it.1.is_empty());
    crate::xml::digest::bytes(
        String::from_iter(set.flat_map(|(name, value)| [name, "=", value, "\n"])).as_bytes(),
    )
}

/// Returns the run directory of the process with this PID file.
pub fn run_dir(pid_file: impl AsRef<Path>) -> PathBuf {
    pid_file.as_ref().with_extension("systole")
}

/// Whether the process with this run directory accepts requests.
pub fn is_running(dir: &Path) -> bool {
    std::os::unix::net::UnixStream::connect(dir.join("socket")).is_ok()
}

/// Sends a request. Returns `None` if the process does not run.
pub async fn send(dir: &Path, request: &Request, limit: Duration) -> Option<Response> {
    let mut stream = tokio::net::UnixStream::connect(dir.join("socket"))
        .await
        .ok()?;
    match control_socket::request(&mut stream, request, limit).await {
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            Some(Err("the pair process does not respond".to_owned()))
        }
        response => response.ok(),
    }
}
