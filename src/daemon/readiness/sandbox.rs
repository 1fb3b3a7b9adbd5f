//! The environment in which agents that are not ours validate parameters without changing the host.

use std::cell::OnceCell;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Once;

use systole_host::process::sandbox;
use uuid::Uuid;

use crate::cib::Cib;
use crate::executor::agent::AgentEnvironment;
use crate::xml::write;

/// The sandbox has no connection to the daemon, so the tools that an agent calls use a copy of the
/// CIB. They then also see the change that is being checked.
pub(super) struct Sandbox<'a> {
    host: &'a AgentEnvironment,
    cib: Cib,
    cib_file: PathBuf,
    environment: OnceCell<AgentEnvironment>,
}

impl<'a> Sandbox<'a> {
    pub(super) fn new(host: &'a AgentEnvironment, cib: Cib) -> Self {
        let name = format!("systole-validation-{}.xml", Uuid::new_v4());
        Self {
            host,
            cib,
            cib_file: host.rsctmp.join(name),
            environment: OnceCell::new(),
        }
    }

    /// Returns the environment for an agent. The first call writes the CIB.
    pub(super) fn environment(&self) -> &AgentEnvironment {
        self.environment.get_or_init(|| {
            let mut options = OpenOptions::new();
            let file = options
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&self.cib_file);
            let text = write::compact(self.cib.root());
            if let Err(error) = file.and_then(|mut it| it.write_all(text.as_bytes())) {
                tracing::warn!("failed to write {}: {error}", self.cib_file.display());
            }
            let mut environment = self.host.clone();
            let cib_file = ("CIB_file".to_owned(), self.cib_file.display().to_string());
            environment.extra_env.extend([variable(), cib_file]);
            environment
        })
    }
}

impl Drop for Sandbox<'_> {
    fn drop(&mut self) {
        if self.environment.get().is_some() {
            // The directory is emptied at boot.
            let _ = std::fs::remove_file(&self.cib_file);
        }
    }
}

/// Returns the variable that puts an agent in the sandbox.
pub(super) fn variable() -> (String, String) {
    (sandbox::VARIABLE.to_owned(), "1".to_owned())
}

/// Whether a failed validation says nothing about the parameters.
pub(super) fn is_inconclusive(output: &str) -> bool {
    static LOGGED: Once = Once::new();
    if let Some(line) = output.lines().find(|it| it.contains(sandbox::UNAVAILABLE)) {
        LOGGED.call_once(|| {
            tracing::warn!("readiness checks skip the agents' own validation: {line}; allow the daemon to create namespaces");
        });
    }
    sandbox::is_inconclusive(output)
}
