//! The state of a running pair process, for hosts without a daemon.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use crate::pair_control::{FILE_ATTRIBUTE, Request, send};
use crate::vrrp::status::SpeakerState;

/// What the process reports.
#[derive(Debug)]
pub struct Summary {
    /// The instances, by resource id.
    pub instances: BTreeMap<String, SpeakerState>,
    /// Why the running configuration is not that of the file.
    pub file_problem: Option<String>,
    /// Why scripts fail.
    pub failed_checks: Vec<String>,
}

impl Summary {
    /// Asks the process with this run directory.
    ///
    /// # Errors
    /// Says that it does not run, or does not respond.
    pub async fn read(dir: &Path) -> Result<Self, String> {
        let response = send(dir, &Request::Status, Duration::from_secs(3)).await;
        let attributes = response.ok_or("the pair process does not run")??;
        let set = || {
            attributes
                .iter()
                .filter_map(|it| Some((it.0, it.1.as_ref()?)))
        };
        let instances = set().filter_map(|(name, value)| {
            let id = name.strip_prefix(&SpeakerState::attribute(""))?;
            Some((id.to_owned(), SpeakerState::read(value)?))
        });
        let checks =
            set().filter_map(|it| Some(format!("{}: {}", it.0.strip_suffix("-reason")?, it.1)));
        Ok(Self {
            instances: instances.collect(),
            file_problem: attributes.get(FILE_ATTRIBUTE).cloned().flatten(),
            failed_checks: checks.collect(),
        })
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.instances.is_empty() {
            writeln!(f, "no instance is running")?;
        }
        for (id, it) in &self.instances {
            writeln!(f, "{id}: {}", it.text)?;
        }
        let mut problems = self.failed_checks.iter().chain(&self.file_problem);
        problems.try_for_each(|it| writeln!(f, "{it}"))
    }
}
