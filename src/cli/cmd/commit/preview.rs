//! The preview of a commit, as text and as JSON.

use serde_json::json;

use crate::{
    analysis::forecast,
    args::CommitArgs,
    change::{Plan, objections::ObjectionKind},
    cmd::secret,
    failure::Failure,
    shell::Shell,
};

pub(super) fn print(shell: &mut Shell, plan: &Plan, options: &CommitArgs) -> Result<(), Failure> {
    let (secrets, faults) = (secret::pending_names(shell), &plan.trial.risks);
    if options.json {
        let mut report = forecast::as_json(&plan.forecast);
        if let Some(risks) = report["guard_rails"].as_array_mut() {
            let lifted = (plan.objections.iter()).filter(|it| it.kind == ObjectionKind::LiftedHold);
            risks.extend(lifted.map(|it| json!({ "kind": "removes-safeguard", "text": it.text })));
            risks.extend((faults.iter()).map(|it| json!({ "kind": "validation", "text": it })));
        }
        report["version"] = json!(plan.mark.version);
        report["digest"] = json!(plan.mark.digest);
        report["diff"] = json!(plan.diff);
        report["secrets"] = json!(secrets);
        return shell.print_line(&format!("{report:#}"));
    }
    let mut text = forecast::as_text(&plan.forecast);
    if plan.forecast.rails.is_empty() && !faults.is_empty() {
        text.push_str("Warnings:\n");
    }
    text.extend(faults.iter().map(|it| format!("  ! {it}\n")));
    text.extend((secrets.iter()).map(|it| format!("Stores the secret {it}.\n")));
    shell.show(&text)?;
    match options.dry_run && !plan.diff.is_empty() {
        true => shell.print_line(&plan.diff),
        false => Ok(()),
    }
}
