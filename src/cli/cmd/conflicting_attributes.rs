//! Handles existing attributes that conflict with the attribute being set. They are removed if
//! `--force` is given or the user confirms. Otherwise a warning explains their effect.

use crate::{
    failure::Failure,
    ops::conflicts::{self, ConflictingAttribute, RequestedAttribute},
    shell::Shell,
    xml::Element,
};

/// Sets a meta attribute on resources and handles conflicting attributes.
pub(super) fn set_meta(
    shell: &mut Shell,
    ids: &[String],
    name: &str,
    value: &str,
) -> Result<(), Failure> {
    let root = shell.cib()?.into_root();
    let mut conflicting = Vec::new();
    for id in ids {
        conflicting.extend(conflicts_to_remove(
            shell,
            &root,
            RequestedAttribute::Resource { id, name, value },
        )?);
    }
    let outcome = conflicts::set_meta(&mut *shell.access, ids, name, value, &conflicting)?;
    for why in outcome.held {
        shell.warn(&why);
    }
    shell.settle(outcome.changed)
}

/// Returns the conflicting attributes to remove.
pub(super) fn conflicts_to_remove(
    shell: &mut Shell,
    root: &Element,
    requested: RequestedAttribute<'_>,
) -> Result<Vec<ConflictingAttribute>, Failure> {
    let found = conflicts::find_conflicts(root, requested);
    if found.is_empty() {
        return Ok(found);
    }
    let names: Vec<String> = found.iter().map(ToString::to_string).collect();
    let names = names.join(", ");
    if shell.force {
        shell.warn(&format!("also removed: {names}"));
        return Ok(found);
    }
    let confirmed =
        shell.person && shell.confirm(&format!("Conflicting attributes: {names}. Remove them?"))?;
    Ok(if confirmed { found } else { Vec::new() })
}
