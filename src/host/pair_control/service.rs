//! Starts and stops the pair process, through systemd if it has a unit.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use super::{PID_FILE, Request, SavedOptions, is_running, run_dir, send};
use crate::process::reap_in_background;
use crate::process::script::Script;

const UNIT: &str = "systole-pair.service";
const KEEPALIVED_UNIT: &str = "keepalived.service";
const TIMEOUT: Duration = Duration::from_secs(60);

fn find_unit(name: &str) -> Option<PathBuf> {
    let dirs = ["/etc", "/usr/lib", "/lib"]
        .iter()
        .filter(|_| Path::new("/run/systemd/system").is_dir());
    dirs.into_iter().find_map(|it| {
        Path::new(it)
            .join("systemd/system")
            .join(name)
            .canonicalize()
            .ok()
    })
}

/// Whether `keepalived.service` is the unit of the pair process.
pub fn has_keepalived_unit() -> bool {
    find_unit(KEEPALIVED_UNIT).is_some()
        && std::fs::read_link("/usr/sbin/keepalived").is_ok_and(|it| it.ends_with("systole"))
}

/// Starts the process in the background, and waits until it listens in `dir`.
///
/// # Errors
/// Fails if it exits first.
pub async fn spawn(dir: &Path, args: &[String], data: Option<&Path>) -> Result<(), String> {
    let failed = |error| format!("failed to start the pair process: {error}");
    #[expect(
        clippy::disallowed_methods,
        reason = "process::run waits; this child must outlive us"
    )]
    let mut command = std::process::Command::new(std::env::current_exe().map_err(failed)?);
    command
        .arg0("keepalived")
        .arg("--dont-fork")
        .args(args)
        .process_group(0);
    command
        .env_remove("NOTIFY_SOCKET")
        .envs(data.map(|it| ("SYSTOLE_DIR", it)));
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(failed)?;
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    while !is_running(dir) {
        if child.try_wait().map_err(failed)?.is_some() || tokio::time::Instant::now() > deadline {
            return Err("the pair process did not start; see the system log".to_owned());
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    reap_in_background(child).map_err(failed)
}

/// Starts the process of the node with this data directory.
///
/// # Errors
/// Says where to find the cause.
pub async fn start(data: &Path) -> Result<(), String> {
    let own = Some(data).filter(|it| *it != Path::new("/var/lib/systole"));
    if own.is_some() || find_unit(UNIT).is_none() {
        return spawn(&run_dir(PID_FILE), &[], own).await;
    }
    if has_keepalived_unit() && systemctl("is-enabled").await.is_err() {
        systemctl("enable").await?;
    }
    systemctl("start").await
}

/// Starts the process of a pair's host, unless it has run since the boot or [`stop`]: a script may
/// have ended it to give up the addresses.
///
/// # Errors
/// As for [`start`].
pub async fn start_once(data: &Path) -> Result<(), String> {
    match SavedOptions::path(data).exists() && !run_dir(PID_FILE).join("socket").exists() {
        // An operator who has disabled keepalived wants it to stay off.
        true if has_keepalived_unit() && systemctl("is-enabled").await.is_err() => Ok(()),
        true => start(data).await,
        false => Ok(()),
    }
}

/// Ends the process of a pair's host.
pub async fn stop(data: &Path) {
    let dir = run_dir(PID_FILE);
    if SavedOptions::path(data).exists()
        && !matches!(send(&dir, &Request::Stop, TIMEOUT).await, Some(Err(_)))
    {
        let _ = std::fs::remove_dir_all(dir);
    }
}

/// Ends the process for good, because the host is now a node of a larger cluster.
pub async fn retire(data: &Path) {
    send(&run_dir(PID_FILE), &Request::Retire, TIMEOUT).await;
    let _ = std::fs::remove_file(SavedOptions::path(data));
    if find_unit(UNIT).is_some()
        && let Err(why) = systemctl("disable").await
    {
        tracing::warn!("{why}");
    }
}

async fn systemctl(verb: &str) -> Result<(), String> {
    let unit = if has_keepalived_unit() {
        KEEPALIVED_UNIT
    } else {
        UNIT
    };
    let script = Script {
        words: ["systemctl", verb, unit].map(Into::into).into(),
        user: None,
    };
    script
        .run(Some(TIMEOUT))
        .await
        .map_err(|why| format!("failed to {verb} {unit}: {why}; see `journalctl -u {unit}`"))
}
