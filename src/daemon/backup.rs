//! `systole backup` and `systole restore`: the configuration, resource secrets and configuration
//! history of a cluster in one file.

mod archive;
mod encryption;
pub(super) mod nodes;
mod restore;

use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use systole_admin::access::{self, Access};
use systole_admin::ops::cluster::cluster_status;

pub(super) use archive::Archive;
pub(super) use encryption::PassphraseSource;
pub use restore::{RestoreArgs, restore};

use crate::clock::wall_s;
use crate::outcome::{Failure, admin_failure, rpc_failure, run_and_report, warn};
use crate::process::secrets::Secret;
use crate::raft::{HistoryEntry, State, Store};
use crate::rpc::{self, AdminRequest, AdminResponse, NodeConfig, Paths};
use crate::secrets::{has_owner, referenced_secrets};
use crate::terms::CrmExit;
use crate::xml::write::compact;

/// `systole backup`.
#[derive(Debug, Args)]
pub struct BackupArgs {
    /// The backup file
    file: PathBuf,
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Check an existing backup and describe it, instead of writing one
    #[arg(long, conflicts_with_all = ["overwrite", "allow_missing_secrets"])]
    verify: bool,
    /// Replace the file if it exists
    #[arg(long)]
    overwrite: bool,
    /// Write the backup even if this node lacks secrets that the configuration refers to
    #[arg(long)]
    allow_missing_secrets: bool,
    #[command(flatten)]
    passphrase: PassphraseSource,
}

/// Writes or verifies a backup.
pub fn backup(args: &BackupArgs) -> ExitCode {
    run_and_report("backup", || {
        let file = args.file.display();
        if args.verify {
            let archive = Archive::read(&args.file, &args.passphrase)?;
            return Ok(format!("{file} is intact: {archive}"));
        }
        if let Ok(existing) = args.file.symlink_metadata() {
            if !existing.is_file() {
                let text = format!("{file} is not a regular file: choose another name");
                return Err((CrmExit::CANNOT_CREATE, text));
            }
            if !args.overwrite {
                let text = format!("{file} exists: choose another name, or use --overwrite");
                return Err((CrmExit::EXISTS, text));
            }
        }
        let paths = node_paths(args.dir.as_deref());
        let scratch = ScratchDir::beside(&args.file)?;
        let mut archive = match is_daemon_running(&paths) {
            true => from_daemon(&mut *access::connect_to_socket(paths.socket.clone()))?,
            false => from_store(&paths, &scratch.0)?,
        };
        archive.secrets = read_secrets(&paths)?;
        if let Ok(cib) = crate::xml::parse(&archive.cib, &crate::xml::Limits::STORED) {
            let configuration = crate::cib::edit::configuration_of(&cib);
            (archive.secrets).retain(|it| has_owner(&configuration, &it.rsc));
        }
        if let Some(missing) = missing_secrets(&archive)? {
            let text = format!("these secrets are missing or corrupt on this node: {missing}");
            if !args.allow_missing_secrets {
                let hint = "back up another node, set them again with `crm resource secret`, or \
                            use --allow-missing-secrets";
                return Err((CrmExit::NO_SUCH, format!("{text}; {hint}")));
            }
            warn(&text);
        }
        let passphrase = args.passphrase.for_writing()?;
        archive.write(&args.file, &scratch.0, passphrase.as_ref())?;
        let form = match passphrase {
            Some(_) => "",
            None => ". It is not encrypted: see --passphrase-file",
        };
        Ok(format!("wrote and verified {file}: {archive}{form}"))
    })
}

/// Returns a node's paths. If `--dir` names the default node directory, the default socket is used,
/// although it is outside that directory. A socket inside the directory takes precedence.
pub(super) fn node_paths(dir: Option<&Path>) -> Paths {
    let (named, default) = (Paths::from_dir_or_env(dir), Paths::new(None));
    match named.data == default.data && !named.socket.exists() {
        true => default,
        false => named,
    }
}

pub(super) fn is_daemon_running(paths: &Paths) -> bool {
    let error = UnixStream::connect(&paths.socket).err().map(|e| e.kind());
    // No daemon can listen on a path that is too long for a socket (`InvalidInput`).
    !matches!(
        error,
        Some(ErrorKind::NotFound | ErrorKind::ConnectionRefused | ErrorKind::InvalidInput)
    )
}

/// Reads everything but the secrets from a running daemon.
fn from_daemon(daemon: &mut dyn Access) -> Result<Archive, Failure> {
    let status = cluster_status(daemon).map_err(admin_failure)?;
    let cib = daemon.deciding().map_err(admin_failure)?;
    if !status.quorate {
        warn("this node has no quorum, so the backup may lack the latest changes");
    }
    if status.trial.is_some() {
        warn(UNCONFIRMED_CHANGE_WARNING);
    }
    let mut history = Vec::new();
    for summary in fetch_history(daemon, AdminRequest::Log { last: usize::MAX })? {
        let number = summary.number;
        match fetch_history(daemon, AdminRequest::Show { number }) {
            Ok(entries) => history.extend(entries),
            // A new change has pushed the entry out of the history.
            Err((CrmExit::NO_SUCH, _)) => history.push(summary),
            Err(failure) => return Err(failure),
        }
    }
    Ok(Archive {
        cluster_name: status.name,
        cluster: status.uuid.ok_or_else(no_state_error)?,
        created_s: wall_s(),
        cib: compact(cib.root()),
        secrets: Vec::new(),
        history,
    })
}

const UNCONFIRMED_CHANGE_WARNING: &str = "the backup includes a change that awaits confirmation";

pub(super) fn fetch_history(
    daemon: &mut dyn Access,
    request: AdminRequest,
) -> Result<Vec<HistoryEntry>, Failure> {
    match daemon.ask(request).map_err(admin_failure)? {
        AdminResponse::History(entries) => Ok(entries),
        other => Err(admin_failure(access::unexpected_response(&other))),
    }
}

/// Reads the replicated state of a stopped node from a copy of its store in `scratch`.
pub(super) fn read_stored_state(paths: &Paths, scratch: &Path) -> Result<State, Failure> {
    Store::read_state(&paths.data, scratch).map_err(|e| {
        let text = format!("failed to read a copy of {}: {e}", paths.data.display());
        (CrmExit::DATA, text)
    })
}

/// Reads everything but the secrets from the directory of a stopped node, without changing it.
fn from_store(paths: &Paths, scratch: &Path) -> Result<Archive, Failure> {
    NodeConfig::load(paths).map_err(rpc_failure)?;
    let state = read_stored_state(paths, scratch)?;
    let cluster = state.uuid.ok_or_else(no_state_error)?;
    warn("the daemon is not running, so the backup lacks any changes made since it stopped");
    if state.trial.is_some() {
        warn(UNCONFIRMED_CHANGE_WARNING);
    }
    let history = state.history.entries();
    Ok(Archive {
        cluster_name: state.name.clone(),
        cluster,
        created_s: wall_s(),
        cib: compact(state.cib.root()),
        secrets: Vec::new(),
        history: history.map(|entry| entry.as_ref().clone()).collect(),
    })
}

fn no_state_error() -> Failure {
    let text = "this node has not received the cluster's state yet: back up another node";
    (CrmExit::NO_SUCH, text.into())
}

pub(super) fn secrets_dir(paths: &Paths) -> PathBuf {
    paths.data.join("secrets")
}

/// Returns the intact resource secrets of a node. Web credentials are bound to their cluster and
/// are left out.
pub(super) fn read_secrets(paths: &Paths) -> Result<Vec<Secret>, Failure> {
    let dir = secrets_dir(paths);
    let mut secrets = Vec::new();
    for rsc in file_names(&dir)?.iter().filter(|rsc| *rsc != rpc::OWNER) {
        let params = file_names(&dir.join(rsc))?.into_iter();
        secrets.extend(params.filter_map(|param| Secret::read(&dir, rsc, &param)));
    }
    Ok(secrets)
}

/// Returns the sorted names in a directory; none if there is no such directory.
pub(super) fn file_names(dir: &Path) -> Result<Vec<String>, Failure> {
    let names = std::fs::read_dir(dir).and_then(|entries| {
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect::<std::io::Result<Vec<_>>>()
    });
    match names {
        Ok(mut names) => {
            names.sort();
            Ok(names)
        }
        Err(e) if matches!(e.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        Err(e) => Err(io_failure("read", dir, e)),
    }
}

/// Lists the secrets that the backup's configuration refers to and that the backup lacks.
fn missing_secrets(archive: &Archive) -> Result<Option<String>, Failure> {
    let mut missing = referenced_secrets(&archive.parse_cib()?);
    missing.retain(|(rsc, param)| {
        let mut secrets = archive.secrets.iter();
        !secrets.any(|secret| secret.rsc == *rsc && secret.param == *param)
    });
    let names = missing
        .iter()
        .map(|(rsc, param)| format!("{param} of {rsc}"));
    Ok((!missing.is_empty()).then(|| names.collect::<Vec<_>>().join(", ")))
}

/// A private directory for temporary files, removed on drop.
pub(super) struct ScratchDir(PathBuf);

impl ScratchDir {
    /// Creates the scratch directory on the same file system as `file`, so that a rename from it to
    /// `file` is atomic.
    pub(super) fn beside(file: &Path) -> Result<Self, Failure> {
        let dir = file.with_file_name(format!(".systole-backup-{}", uuid::Uuid::new_v4()));
        let created = std::fs::DirBuilder::new().mode(0o700).create(&dir);
        created.map_err(|e| (CrmExit::CANNOT_CREATE, io_failure("write", file, e).1))?;
        Ok(Self(dir))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // If the removal fails, the remaining files are readable only by this user.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub(super) fn io_failure(action: &str, path: &Path, error: std::io::Error) -> Failure {
    let (exit, cause) = admin_failure(error.into());
    let text = format!("failed to {action} {}: {cause}", path.display());
    (exit, text)
}
