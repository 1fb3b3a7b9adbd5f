//! The preview of a commit, as text and as JSON.

use serde_json::json;

use crate::{
    analysis::forecast::{self, Forecast},
    args::CommitArgs,
    change::{
        self, config_version, configuration_diff, forecast_steps, query_quorum, risks::Trial,
    },
    cib::{Cib, edit::configuration_of},
    clock,
    cmd::secret,
    failure::Failure,
    ops::safeguards::removed_safeguards,
    shell::Shell,
    xml::Element,
};

/// What a change would do.
pub(super) struct Preview {
    forecast: Forecast,
    diff: String,
    removed_safeguards: Vec<String>,
    version: String,
    /// Identifies the plan, also for a commit through the REST API.
    pub(super) digest: String,
}

impl Preview {
    pub(super) fn new(shell: &mut Shell, old: &Element, new: &Element) -> Result<Self, Failure> {
        let forecast = forecast_steps(
            old,
            std::slice::from_ref(new),
            query_quorum(&mut *shell.access)?,
        )?;
        let diff = configuration_diff(old, new);
        Ok(Self {
            digest: change::digest(&forecast, old, &diff, &[]),
            version: config_version(&Cib::new(old.clone())),
            removed_safeguards: removed_safeguards(
                &configuration_of(old),
                &configuration_of(new),
                clock::wall_s(),
            ),
            forecast,
            diff,
        })
    }

    /// Returns what `--safe` rejects.
    pub(super) fn risks(&self, trial: &Trial) -> Vec<String> {
        let forecast = self.forecast.rails.iter().map(ToString::to_string);
        let tried = trial.risks.iter().map(|it| it.text.clone());
        forecast
            .chain(self.removed_safeguards.clone())
            .chain(tried)
            .collect()
    }

    pub(super) fn print(
        &self,
        shell: &mut Shell,
        trial: &Trial,
        options: &CommitArgs,
    ) -> Result<(), Failure> {
        let secrets = secret::pending_names(shell);
        if options.json {
            let mut report = forecast::as_json(&self.forecast);
            if let Some(risks) = report["guard_rails"].as_array_mut() {
                let removed = self.removed_safeguards.iter();
                risks.extend(
                    removed.map(|text| json!({ "kind": "removes-safeguard", "text": text })),
                );
                risks.extend(trial.risks.iter().map(|it| json!(it)));
            }
            report["version"] = json!(self.version);
            report["digest"] = json!(self.digest);
            report["diff"] = json!(self.diff);
            report["secrets"] = json!(secrets);
            return shell.print_line(&format!("{report:#}"));
        }
        let mut text = forecast::as_text(&self.forecast);
        if self.forecast.rails.is_empty() && !trial.risks.is_empty() {
            text.push_str("Warnings:\n");
        }
        text.extend(trial.risks.iter().map(|it| format!("  ! {}\n", it.text)));
        text.extend(
            secrets
                .iter()
                .map(|it| format!("Stores the secret {it}.\n")),
        );
        shell.show(&text)?;
        match options.dry_run && !self.diff.is_empty() {
            true => shell.print_line(&self.diff),
            false => Ok(()),
        }
    }
}
