//! `systole check-settings`, and the daemon's knowledge of mistakes in its settings files.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Duration;

use super::outcome::{rpc_failure, run_and_report};
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::rpc::{self, Paths};
use crate::terms::CrmExit;

const COMMAND: &str = "check-settings";
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of the last inspection, so that a status request reads no file.
static PROBLEM: Mutex<Option<String>> = Mutex::new(None);

/// Arguments of `systole check-settings`.
#[derive(Debug, clap::Args)]
pub struct CheckSettingsArgs {
    /// Node directory. Default: /var/lib/systole and /run/systole
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// A file to check as systole.toml. Default: the files that this node uses
    file: Option<PathBuf>,
}

/// Runs `systole check-settings`.
pub fn check_settings(args: &CheckSettingsArgs) -> ExitCode {
    run_and_report(COMMAND, || {
        let paths = Paths::from_dir_or_env(args.dir.as_deref());
        let warnings = rpc::check_settings(&paths, args.file.as_deref());
        let warnings = warnings.map_err(|e| (CrmExit::CONFIG, rpc_failure(e).1))?;
        Ok(warnings.join("\n"))
    })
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

/// Returns a check that `node.toml` and the certificates can be loaded. It blocks on the disk.
pub(super) fn node_files_check(paths: Paths) -> impl FnOnce() -> Result<(), String> {
    move || {
        // Without this test, the error would advise initializing the node.
        let file = paths.config();
        (file.metadata()).map_err(|e| format!("failed to read {}: {e}", file.display()))?;
        let config = rpc::NodeConfig::load(&paths).map_err(|e| e.to_string())?;
        rpc::Keyring::load(&paths, config.cluster, config.node).map_err(|e| e.to_string())?;
        Ok(())
    }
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
        // An earlier release lacks the command.
        ProcessExit::Exited(code) if code == CrmExit::USAGE.0 => last_problem().map_or(Ok(()), Err),
        ProcessExit::Exited(code) if code == CrmExit::CONFIG.0 => Err(output.trim().into()),
        how => Err(format!(
            "failed to run `{} {COMMAND}` ({how:?}) {output}",
            program.display()
        )),
    }
}
