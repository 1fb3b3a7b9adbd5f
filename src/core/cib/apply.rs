//! Applies a command to a CIB. This is the only way to change a CIB. The steps run in a fixed
//! order: operation, ACL check, version update, schema validation. // rules/cluster §2.3
//!
//! Small writes must stay cheap: the diff skips shared subtrees, status changes are not validated,
//! and digests are computed only on demand.

use super::{
    Change, Cib, Command, Error, Patch, Version,
    acl::Acl,
    ops::{self, CounterUpdate},
    patch,
    schema::{self, SchemaStrictness},
    upgrade,
};
use crate::{
    terms::{DateTime, FEATURE_SET, text},
    xml::Element,
};

/// The result of applying a command.
#[derive(Debug, Clone)]
pub struct Applied {
    /// The resulting CIB; the same shared tree if nothing changed.
    pub cib: Cib,
    /// The response to the client.
    pub answer: Result<Option<Element>, Error>,
    /// The changes, if any.
    pub patch: Option<Patch>,
    /// The predicted result, for a dry run.
    pub preview: Option<Preview>,
}

/// The result of a dry run.
#[derive(Debug, Clone)]
pub struct Preview {
    /// The CIB that would result.
    pub cib: Cib,
    /// The changes that would be made.
    pub patch: Patch,
}

/// Applies a command under this release's rules. Pure and deterministic.
pub fn apply(cib: &Cib, command: &Command) -> Applied {
    apply_with_validation(
        cib,
        command,
        ValidationMode::Ours(SchemaStrictness::Lenient),
    )
}

/// Applies a command with the validation strictness that all cluster members enforce.
pub fn apply_with_strictness(
    cib: &Cib,
    command: &Command,
    strictness: SchemaStrictness,
) -> Applied {
    apply_with_validation(cib, command, ValidationMode::Ours(strictness))
}

/// Applies a command to a CIB file, which may come from Pacemaker. Existing content that only our
/// schema rejects is tolerated.
pub fn apply_to_file(cib: &Cib, command: &Command) -> Applied {
    apply_with_validation(cib, command, ValidationMode::Inherited)
}

/// The validation rules for a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ValidationMode {
    /// Systole's full schema, at the given strictness.
    Ours(SchemaStrictness),
    /// Systole's schema, except that a violation is tolerated if the document already had it and
    /// Pacemaker accepts it.
    Inherited,
}

fn apply_with_validation(cib: &Cib, command: &Command, mode: ValidationMode) -> Applied {
    let unchanged = |answer| Applied {
        cib: cib.clone(),
        answer,
        patch: None,
        preview: None,
    };
    if !command.op.writes() {
        return unchanged(query(cib, command));
    }
    let (next, answer, patch) = match compute_change(cib, command, mode) {
        Ok(changed) => changed,
        Err(error) => return unchanged(Err(error)),
    };
    if command.flags.dry_run {
        let preview = Some(Preview { cib: next, patch });
        return Applied {
            preview,
            ..unchanged(Ok(answer))
        };
    }
    if patch.changes.is_empty() {
        return unchanged(Ok(answer));
    }
    Applied {
        cib: next,
        answer: Ok(answer),
        patch: Some(patch),
        preview: None,
    }
}

/// Runs a query and omits what the user may not read.
pub fn query(cib: &Cib, command: &Command) -> Result<Option<Element>, Error> {
    let (target, flags) = (&command.target, &command.flags);
    match Acl::for_origin(cib, &command.origin) {
        Some(acl) => ops::query(&acl.redact(cib.root())?, target, flags).map(Some),
        None => ops::query(cib.root(), target, flags).map(Some),
    }
}

type ChangeOutput = (Cib, Option<Element>, Patch);

fn compute_change(
    cib: &Cib,
    command: &Command,
    mode: ValidationMode,
) -> Result<ChangeOutput, Error> {
    let old = cib.root();
    let outcome = ops::perform(old, command)?;
    let mut new = outcome.root;
    let resources = |root: &Element| root.descend(&["configuration", "resources"]).cloned();
    let same = resources(old)
        .zip(resources(&new))
        .is_some_and(|(a, b)| a.ptr_eq(&b));
    if !same && let Some(converted) = upgrade::convert_obsolete_syntax(&new) {
        new = converted;
    }
    let mut patch = patch::diff(old, &new);
    if patch.changes.is_empty() {
        return Ok((cib.clone(), outcome.answer, patch));
    }
    if let Some(acl) = Acl::for_origin(cib, &command.origin) {
        acl.check(old, &new, &patch)?;
    }
    check_feature_set(&new)?;
    check_version(old, &new, &outcome.counters)?;

    update_version_counters(&mut new, &patch, &outcome.counters);
    if patch.configuration_changed() && !command.flags.as_received {
        record_origin(&mut new, command);
    }
    patch.set_root_change(old, &new);
    let next = Cib::new(new);
    if !command.is_status_only() {
        check_schema(cib, &next, mode)?;
    }
    Ok((next, outcome.answer, patch))
}

fn check_feature_set(new: &Element) -> Result<(), Error> {
    match new.get("crm_feature_set") {
        Some(feature_set) if text::compare_versions(feature_set, FEATURE_SET).is_gt() => {
            Err(Error::FeatureSet(feature_set.into()))
        }
        _ => Ok(()),
    }
}

/// Validates the schema only if the configuration or `validate-with` changed.
fn check_schema(old: &Cib, new: &Cib, mode: ValidationMode) -> Result<(), Error> {
    let same = match (old.configuration(), new.configuration()) {
        (Some(old), Some(new)) => old.ptr_eq(new),
        _ => false,
    };
    let root_same = old.root().get("validate-with") == new.root().get("validate-with");
    if same && root_same {
        return Ok(());
    }
    let strictness = match mode {
        ValidationMode::Ours(strictness) => strictness,
        ValidationMode::Inherited => SchemaStrictness::Lenient,
    };
    let mut violations = schema::check_replicated(new, strictness);
    if !violations.is_empty() && mode == ValidationMode::Inherited {
        let before = schema::check_replicated(old, strictness);
        let common = schema::check_replicated(new, SchemaStrictness::Common);
        violations.retain(|it| common.contains(it) || !before.contains(it));
    }
    if violations.is_empty() {
        Ok(())
    } else {
        Err(Error::Schema(violations))
    }
}

/// Rejects a decrease of either epoch. `num_updates` may decrease.
fn check_version(old: &Element, new: &Element, counters: &CounterUpdate) -> Result<(), Error> {
    let (current, found) = (Version::from_element(old), Version::from_element(new));
    let decreases = (found.admin_epoch, found.epoch) < (current.admin_epoch, current.epoch);
    if decreases && !matches!(counters, CounterUpdate::AsReceived) {
        return Err(Error::OldData { found, current });
    }
    Ok(())
}

// Increments or sets the version counters after a change. rules/cluster §1.2
fn update_version_counters(new: &mut Element, patch: &Patch, counters: &CounterUpdate) {
    let mut version = Version::from_element(new);
    match counters {
        CounterUpdate::AsReceived => return,
        CounterUpdate::Exactly(target) => version = *target,
        CounterUpdate::Managed if !patch.configuration_changed() => {
            version.num_updates = version.num_updates.saturating_add(1);
        }
        CounterUpdate::Managed | CounterUpdate::Configuration => {
            version.epoch = version.epoch.saturating_add(1);
            version.num_updates = 0;
        }
    }
    version.write_to(new);
}

/// Records who changed the configuration and when. Uses UTC so that all nodes write the same value.
fn record_origin(new: &mut Element, command: &Command) {
    new.set(
        "cib-last-written",
        &DateTime::from_epoch(command.time_s).ctime(),
    );
    let origin = &command.origin;
    for (name, value) in [
        ("update-origin", &origin.node),
        ("update-client", &origin.client),
        ("update-user", &origin.user),
    ] {
        if value.is_empty() {
            new.unset(name);
        } else {
            new.set(name, value);
        }
    }
}

impl Patch {
    /// Whether anything at or below `/cib/configuration` changed. // rules/cluster §3.2
    pub fn configuration_changed(&self) -> bool {
        self.touches("/cib/configuration")
    }

    /// Whether anything at or below this path changed, including creation of the element itself.
    pub fn touches(&self, path: &str) -> bool {
        let below = |changed: &str| {
            changed
                .strip_prefix(path)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        self.changes.iter().any(|change| match change {
            Change::Create {
                path: parent, node, ..
            } => {
                below(parent)
                    || node
                        .as_element()
                        .is_some_and(|e| below(&patch::path_below(parent, e)))
            }
            other => below(other.path()),
        })
    }
}

#[cfg(test)]
mod tests;
