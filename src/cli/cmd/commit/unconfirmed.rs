//! A job that confirms too late must not end the wait of another job's change,
//! so each session of processes remembers the number of its own.

use std::fs;
use std::io::Write as _;
use std::num::NonZeroU32;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::geteuid;

use crate::{
    clock,
    failure::Failure,
    ops::cluster::cluster_status,
    shell::Shell,
    terms::{DateTime, span},
};

/// A later session may get the id of an earlier one.
const NOTE_LIFETIME: Duration = Duration::from_hours(24);

/// Returns `None` if the leader is outside this PID namespace. `getsid` would then panic.
fn session_id() -> Option<NonZeroU32> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let (_, fields) = stat.rsplit_once(')')?;
    fields.split_whitespace().nth(3)?.parse().ok()
}

fn note_path(shell: &mut Shell) -> Option<PathBuf> {
    let cluster = cluster_status(&mut *shell.access).ok()?.uuid?;
    let (user, session) = (geteuid().as_raw(), session_id()?);
    Some(std::env::temp_dir().join(format!("systole-unconfirmed-{cluster}-{user}-{session}")))
}

/// Returns the number of the last change that this session has made with `--confirm-within`.
pub(in crate::cmd) fn own_change(shell: &mut Shell) -> Option<u64> {
    let path = note_path(shell)?;
    let file = path.symlink_metadata().ok()?;
    let age_s = clock::wall_s().saturating_sub(file.mtime()).unsigned_abs();
    (file.uid() == geteuid().as_raw() && age_s < NOTE_LIFETIME.as_secs()).then_some(())?;
    fs::read_to_string(path).ok()?.parse().ok()
}

pub(in crate::cmd) fn remember(shell: &mut Shell, number: Option<u64>) {
    let Some(path) = note_path(shell) else { return };
    let _ = fs::remove_file(&path);
    // Without the note, a confirmation applies to any change of this user.
    if let Some(number) = number {
        let _ = fs::File::create_new(path).and_then(|mut it| write!(it, "{number}"));
    }
}

pub(in crate::cmd) fn pending_number(shell: &mut Shell) -> Result<Option<u64>, Failure> {
    Ok(cluster_status(&mut *shell.access)?
        .trial
        .map(|it| it.number))
}

/// Notes the change that has just been written, and prints its deadline.
pub(super) fn begin_wait(shell: &mut Shell, within_s: u64, is_quiet: bool) -> Result<(), Failure> {
    // A read makes this node's state current. The change may have cut the node off.
    let number = (shell.access.cib().and_then(|_| pending_number(shell))).unwrap_or_default();
    remember(shell, number);
    if is_quiet {
        return Ok(());
    }
    let end = i64::try_from(within_s).unwrap_or(i64::MAX);
    let end = DateTime::from_epoch(clock::wall_s().saturating_add(end));
    shell.print_line(&format!(
        "Confirmation is required within {}: run `crm configure confirm{}`, or the change is \
         rolled back at {end}.",
        span::readable(within_s * 1000),
        number.map(|it| format!(" {it}")).unwrap_or_default()
    ))
}
