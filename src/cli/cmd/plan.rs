//! Shows the transition for a CIB in `crm_simulate` format.

use crate::{
    access::require_quorum,
    cmd::simulate::{self, SimulationOutput, Source},
    failure::Failure,
    shell::Shell,
    terms::CrmExit,
    xml::Element,
};

/// Simulates the pending changes.
pub(super) fn simulate_pending(shell: &mut Shell, what: SimulationOutput) -> Result<(), Failure> {
    let root = shell.session()?.changed();
    if shell.session()?.is_changed() {
        require_quorum(&mut *shell.access)?;
    }
    simulate_cib(shell, root, what)
}

/// Simulates this CIB.
pub(super) fn simulate_cib(
    shell: &mut Shell,
    root: Element,
    what: SimulationOutput,
) -> Result<(), Failure> {
    match simulate::show(
        Source::InMemory(root),
        what,
        &mut shell.out,
        &mut shell.errors,
    ) {
        CrmExit::OK => Ok(()),
        // The error has already been printed.
        exit => Err(Failure::new(exit, "")),
    }
}
