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
    let findings = run_checks(&mut *shell.access)?;
    if doctor.json {
        shell.print_json(&findings)?;
    } else if findings.is_empty() {
        shell.print_line("no problems found")?;
    } else {
        let texts: Vec<String> = findings.iter().map(as_text).collect();
        shell.show(&texts.join("\n"))?;
    }
    let count_of = |severity| {
        findings
            .iter()
            .filter(|finding| finding.severity == severity)
            .count()
    };
    let (dangers, warnings) = (count_of(Severity::Danger), count_of(Severity::Warning));
    let pluralize = |count: usize, what: &str| match count {
        1 => format!("1 {what}"),
        n => format!("{n} {what}s"),
    };
    let (danger, warning) = (pluralize(dangers, "danger"), pluralize(warnings, "warning"));
    match (dangers, warnings) {
        (0, 0) => Ok(()),
        (0, _) => Err(Failure::new(CrmExit::ERROR, warning)),
        (_, 0) => Err(Failure::new(CrmExit(2), danger)),
        (_, _) => Err(Failure::new(CrmExit(2), format!("{danger}, {warning}"))),
    }
}

fn as_text(finding: &Finding) -> String {
    let label = match finding.severity {
        Severity::Danger => "DANGER",
        Severity::Warning => "Warning",
        Severity::Note => "Note",
    };
    let command = if finding.command.is_empty() {
        String::new()
    } else {
        format!(
            "\n    fix: {}",
            systole_admin::links::runnable(&finding.command)
        )
    };
    format!("{label}: {}\n    {}{command}", finding.what, finding.why)
}
