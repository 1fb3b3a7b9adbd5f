//! `crm doctor`: reports latent problems that cause no failure yet.

use serde_json::{Value, json};

use crate::{
    access::Access,
    analysis::doctor::{Finding, Patient, Severity, examine, request},
    args::Doctor,
    clock,
    failure::Failure,
    ops::{
        cluster::{cluster_status, reports},
        facts::facts_of,
    },
    shell::Shell,
    terms::CrmExit,
};

/// Runs all checks.
#[doc(hidden)]
pub fn found(access: &mut dyn Access) -> Result<Vec<Finding>, Failure> {
    let cib = access.cib()?;
    let facts = facts_of(&cib);
    let (cluster, nodes) = if access.live() {
        let cluster = cluster_status(access)?;
        let nodes = reports(access, request(&facts, &cluster))?;
        (Some(cluster), nodes)
    } else {
        (None, Vec::new())
    };
    Ok(examine(&Patient {
        cib: &cib,
        facts: &facts,
        cluster: cluster.as_ref(),
        nodes: &nodes,
        now_s: clock::wall_s(),
    }))
}

/// Runs all checks and prints the findings.
pub fn run(shell: &mut Shell, doctor: &Doctor) -> Result<(), Failure> {
    let found = found(&mut *shell.access)?;
    if doctor.json {
        let values: Vec<Value> = found.iter().map(as_json).collect();
        shell.say(&format!("{:#}", Value::from(values)))?;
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

/// Formats a finding as JSON.
#[doc(hidden)]
pub fn as_json(it: &Finding) -> Value {
    json!({
        "severity": match it.severity {
            Severity::Danger => "danger",
            Severity::Warning => "warning",
            Severity::Note => "note",
        },
        "kind": it.kind,
        "object": it.object,
        "what": it.what,
        "why": it.why,
        "command": it.command,
    })
}
