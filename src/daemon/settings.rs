//! `systole check-settings`, and the daemon's knowledge of mistakes in its settings files.

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Duration;

use super::outcome::{Failure, rpc_failure, run_and_report};
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::rpc::{self, AdminResponse, ClusterRequest, Paths, Question as _};
use crate::terms::CrmExit;

const COMMAND: &str = "check-settings";
const STORE_FILE: &str = "raft.redb";
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of the last inspection, so that a status request reads no file.
static PROBLEM: Mutex<Option<String>> = Mutex::new(None);

/// Arguments of `systole check-settings`.
#[derive(Debug, clap::Args)]
pub struct CheckSettingsArgs {
    /// Node directory. Default: /var/lib/systole and /run/systole
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Also fail if the running daemon would refuse a reload, or not apply a setting in one
    #[arg(long, conflicts_with = "file")]
    reload: bool,
    /// A file to check as systole.toml. Default: the files that this node uses
    file: Option<PathBuf>,
}

/// Runs `systole check-settings`.
pub fn check_settings(args: &CheckSettingsArgs) -> ExitCode {
    run_and_report(COMMAND, || {
        let paths = Paths::from_dir_or_env(args.dir.as_deref());
        let warnings = rpc::check_settings(&paths, args.file.as_deref());
        let warnings = warnings.map_err(|e| (CrmExit::CONFIG, rpc_failure(e).1))?;
        // Only a starting daemon tolerates an unknown key, which is usually a misspelt one.
        if !warnings.is_empty() {
            return Err((CrmExit::CONFIG, warnings.join("\n")));
        }
        if args.file.is_none() && is_node(&paths) {
            check_node_files(&paths).map_err(|why| {
                let text = format!(
                    "a new daemon could not start: {why}\nrestore the file, or stop this node, \
                     remove it from the cluster and join again"
                );
                (CrmExit::CONFIG, text)
            })?;
            crate::releases::check_running_daemon(&paths).map_err(|why| (CrmExit::CONFIG, why))?;
        }
        if args.reload {
            check_reload(&paths)?;
        }
        Ok(String::new())
    })
}

/// Fails only on a refusal. A daemon that does not respond makes the same checks on the signal.
fn check_reload(paths: &Paths) -> Result<(), Failure> {
    let request = ClusterRequest::CheckReload.request();
    match rpc::call_blocking(&paths.socket, &request, CHECK_TIMEOUT) {
        Ok(AdminResponse::Failed { exit, message }) if exit == CrmExit::UNSAFE => Err((
            exit,
            format!("the daemon cannot be reloaded now: {message}"),
        )),
        _ => Ok(()),
    }
}

/// Returns a closure that runs [`check_node_files`], for another thread.
pub(super) fn node_files_check(paths: Paths) -> impl FnOnce() -> Result<(), String> {
    move || check_node_files(&paths)
}

/// Returns the paths of the node whose agents are installed in `own_agents`.
pub(super) fn node_paths(own_agents: &Path) -> Paths {
    Paths::new(own_agents.parent().map(Path::to_owned))
}

/// Reads the settings files, and returns their first mistake. Blocks on the disk.
pub(super) fn inspect(paths: &Paths) -> Option<String> {
    // The parser's messages quote the line, and mark the place in a line of their own.
    let one_line = |text: String| {
        let lines = text.lines().filter(|it| it.contains(char::is_alphanumeric));
        lines.collect::<Vec<_>>().join(": ")
    };
    let problem = rpc::check_settings(paths, None).err();
    let problem = problem.map(|e| one_line(e.to_string()));
    PROBLEM
        .lock()
        .expect("lock is not poisoned")
        .clone_from(&problem);
    problem
}

/// Whether this machine has joined a cluster. A running daemon shows that after its files are gone.
fn is_node(paths: &Paths) -> bool {
    paths.config().exists()
        || rpc::RemoteConfig::exists(paths)
        || UnixStream::connect(&paths.socket).is_ok()
}

/// Checks that a member's or remote node's identity and certificates load, and that a member has a
/// store. Blocks on the disk.
fn check_node_files(paths: &Paths) -> Result<(), String> {
    let loaded = if paths.config().exists() {
        let store = paths.data.join(STORE_FILE);
        (store.metadata()).map_err(|e| format!("failed to read {}: {e}", store.display()))?;
        rpc::NodeConfig::load(paths)
            .and_then(|it| rpc::Keyring::load(paths, it.cluster, it.node).map(drop))
    } else if rpc::RemoteConfig::exists(paths) {
        rpc::RemoteConfig::load(paths).and_then(|it| rpc::RemoteKeys::load(paths, &it).map(drop))
    } else {
        let dir = paths.data.display();
        return Err(format!("{dir} has neither node.toml nor remote.toml"));
    };
    loaded.map_err(|e| e.to_string())
}

/// Returns the result of the last [`inspect`].
pub(super) fn last_problem() -> Option<String> {
    PROBLEM.lock().expect("lock is not poisoned").clone()
}

/// Has the next daemon's binary check the settings.
///
/// # Errors
/// Returns why that daemon would not start, or would not use the settings.
pub(super) async fn check_with(program: &Path, paths: &Paths) -> Result<(), String> {
    let spec = ProcessSpec::new(program).timeout(CHECK_TIMEOUT);
    let spec = spec.arg(COMMAND).arg("--dir").arg(&paths.data);
    let ended = process::run(spec, std::future::pending()).await;
    let output = ended.stderr.text();
    match ended.how {
        ProcessExit::Exited(0) => Ok(()),
        ProcessExit::Exited(code) if code == CrmExit::CONFIG.0 => Err(output.trim().into()),
        how => Err(format!(
            "failed to run `{} {COMMAND}` ({how:?}) {output}",
            program.display()
        )),
    }
}
