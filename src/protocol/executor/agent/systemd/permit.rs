//! What this boot knows about a resource's unit: whether it may start here, and which parts it has.
//! The files are in `/run`, where the guard can read them without a disk.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{fs, io};

use super::parts::Parts;
use super::{AgentEnvironment, drop_in};

/// In the unit directory. systemd ignores hidden files.
const DIRECTORY: &str = ".systole";
/// The names of all units in the configuration.
const CONFIGURED: &str = "configured";

/// The directory of one unit.
#[derive(Debug)]
pub(super) struct UnitFiles<'a> {
    agent_env: &'a AgentEnvironment,
    unit: &'a str,
}

/// Keeps an action and an update of the configuration from changing a permit at the same time.
fn lock() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<'a> UnitFiles<'a> {
    pub(super) fn new(agent_env: &'a AgentEnvironment, unit: &'a str) -> Self {
        Self { agent_env, unit }
    }

    fn directory(&self) -> PathBuf {
        self.agent_env.units.join(DIRECTORY).join(self.unit)
    }

    /// Returns the file without which no part starts. A skipped start shows its name.
    pub(super) fn permit(&self) -> PathBuf {
        (self.directory()).join(format!(
            "permit of the cluster, or of: systole release {}",
            self.unit
        ))
    }

    fn by_hand(&self) -> PathBuf {
        self.directory().join("by-hand")
    }

    fn parts_file(&self) -> PathBuf {
        self.directory().join("parts.json")
    }

    /// Exists after a stop command has failed.
    pub(super) fn failed_stop(&self) -> PathBuf {
        self.directory().join("failed-stop")
    }

    /// An empty file fits into a full `/run`.
    pub(super) fn touch(&self, file: PathBuf) -> io::Result<()> {
        fs::create_dir_all(self.directory())?;
        fs::write(file, "")
    }

    /// Whether the unit has had a permit, or has been seen running, since the boot.
    pub(super) fn is_known(&self) -> bool {
        self.directory().exists()
    }

    pub(super) fn parts(&self) -> Option<Parts> {
        serde_json::from_slice(&fs::read(self.parts_file()).ok()?).ok()
    }

    /// Without the record, the unit counts as not contained.
    pub(super) fn record(&self, parts: &Parts) {
        let _ = drop_in::replace(
            &self.parts_file(),
            &serde_json::json!(parts).to_string(),
            self.unit,
        );
    }

    /// Makes this node the unit's owner. Returns whether systemd must be reloaded.
    pub(super) fn grant(&self, parts: &Parts) -> bool {
        let _lock = lock();
        let has_changed = drop_in::write(self.agent_env, parts);
        if let Err(error) = self.touch(self.permit()) {
            tracing::error!(%error, "failed to write the permit of {}: {error}", self.unit);
        }
        has_changed
    }

    /// Keeps the parts from starting again, unless they are left to the administrator.
    pub(super) fn revoke(&self) {
        let _lock = lock();
        if !self.by_hand().exists() {
            let _ = fs::remove_file(self.permit());
        }
    }

    /// Forgets a unit that has stopped. Returns its parts if systemd must be reloaded.
    pub(super) fn release(&self) -> Option<Parts> {
        self.revoke();
        let parts = self.parts().unwrap_or_else(|| Parts::only(self.unit));
        let _ = fs::remove_file(self.parts_file());
        drop_in::remove(self.agent_env, &parts).then_some(parts)
    }

    /// Lets the administrator start the unit.
    pub(super) fn permit_by_hand(&self) -> io::Result<()> {
        let _lock = lock();
        self.touch(self.by_hand())?;
        self.touch(self.permit())
    }

    /// Undoes [`Self::permit_by_hand`].
    pub(super) fn end_by_hand(&self) {
        let _lock = lock();
        if fs::remove_file(self.by_hand()).is_ok() && !drop_in::exists(self.agent_env, self.unit) {
            let _ = fs::remove_file(self.permit());
        }
    }
}

/// Returns the units that are resources. None of them is a part of another.
pub(super) fn configured_units(agent_env: &AgentEnvironment) -> BTreeSet<String> {
    let text = fs::read_to_string(agent_env.units.join(DIRECTORY).join(CONFIGURED));
    text.unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Sets [`configured_units`], and deletes the files of other units that are not running.
pub(super) fn set_configured_units(agent_env: &AgentEnvironment, units: &BTreeSet<String>) {
    let directory = agent_env.units.join(DIRECTORY);
    let text = String::from_iter(units.iter().map(|it| format!("{it}\n")));
    if configured_units(agent_env) != *units {
        let _ = drop_in::replace(&directory.join(CONFIGURED), &text, CONFIGURED);
    }
    let _lock = lock();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.path().is_dir() && !units.contains(&name) && !drop_in::exists(agent_env, &name) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Whether a unit has had a permit on this node, or has been seen running, since the boot.
pub fn was_permitted(agent_env: &AgentEnvironment, unit: &str) -> bool {
    UnitFiles::new(agent_env, unit).is_known() || drop_in::exists(agent_env, unit)
}
