//! `crm doctor`: reports latent problems that cause no failure yet.

use crate::{
    analysis::doctor::{Finding, Severity},
    args::DoctorArgs,
    failure::Failure,
    reports::doctor::run_checks,
    shell::Shell,
    terms::CrmExit,
};

/// Runs all checks and prints the findings.
pub fn run(shell: &mut Shell, doctor: &DoctorArgs) -> Result<(), Failure> {
    let found = run_checks(&mut *shell.access)?;
    if doctor.json {
        shell.print_json(&found)?;
    } else if found.is_empty() {
        shell.say("no problems found")?;
    } else {
        let texts: Vec<String> = found.iter().map(as_text).collect();
        shell.show(&texts.join("\n"))?;
    }
    let of = |severity| found.iter().filter(|it| it.severity == severity).count();
    let (dangers, warnings) = (of(Severity::Danger), of(Severity::Warning));
    let counted = |count: usize, what: &str| match count {
        1 => format!("1 {what}"),
        n => format!("{n} {what}s"),
    };
    let (danger, warning) = (counted(dangers, "danger"), counted(warnings, "warning"));
    match (dangers, warnings) {
        (0, 0) => Ok(()),
        (0, _) => Err(Failure::new(CrmExit::ERROR, warning)),
        (_, 0) => Err(Failure::new(CrmExit(2), danger)),
        (_, _) => Err(Failure::new(CrmExit(2), format!("{danger}, {warning}"))),
    }
}

fn as_text(it: &Finding) -> String {
    let word = match it.severity {
        Severity::Danger => "DANGER",
        Severity::Warning => "Warning",
        Severity::Note => "Note",
    };
    let command = if it.command.is_empty() {
        String::new()
    } else {
        format!("\n    fix: {}", it.command)
    };
    format!("{word}: {}\n    {}{command}", it.what, it.why)
}
