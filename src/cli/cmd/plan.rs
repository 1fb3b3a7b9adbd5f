//! Shows the transition for a CIB in `crm_simulate` format.

use crate::{
    cmd::simulate::{self, Shown, Source},
    failure::Failure,
    shell::Shell,
    terms::CrmExit,
    xml::Element,
};

/// Simulates the pending changes.
pub(super) fn show(shell: &mut Shell) -> Result<(), Failure> {
    let root = shell.session()?.changed();
    shown(shell, root, Shown::Transition)
}

/// Simulates this CIB.
pub(super) fn shown(shell: &mut Shell, root: Element, what: Shown) -> Result<(), Failure> {
    match simulate::show(Source::Here(root), what, &mut shell.out, &mut shell.errors) {
        CrmExit::OK => Ok(()),
        // The error has already been printed.
        exit => Err(Failure::new(exit, "")),
    }
}
