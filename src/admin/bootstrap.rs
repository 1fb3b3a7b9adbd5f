//! Implements `crm cluster init|join|token` by re-executing this binary as
//! `systole init|join|token`. Bootstrapping belongs to the daemon module, which this module must
//! not import.

use std::os::unix::process::CommandExt;

use crate::terms::CrmExit;

use super::failure::Failure;

/// Replaces this process with the command. Returns only if the `exec` call fails.
pub fn run(args: &[String]) -> Result<(), Failure> {
    let program = std::env::current_exe()?;
    #[expect(
        clippy::disallowed_methods,
        reason = "exec replaces this process and keeps the terminal; nothing is spawned"
    )]
    let error = std::process::Command::new(program)
        .arg0("systole")
        .args(args)
        .exec();
    Err(Failure::new(
        CrmExit::OS,
        format!("failed to run systole {}: {error}", args.join(" ")),
    ))
}
