//! An edit of the configuration, and its three-way merge into a configuration that has changed since. Sessions, staged
//! edits, the editor, undo and the rollback of an unconfirmed change all use it.

mod fields;
mod objects;

use std::fmt;

use super::{Command, Op, Target, patch};
use crate::xml::{Element, xpath::literal};

/// A change of the `<configuration>` element, with the version that its author saw.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigEdit {
    /// The configuration before the edit.
    pub base: Element,
    /// The configuration after it.
    pub result: Element,
}

/// What wins where an edit conflicts with a later change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    /// The later change.
    Keep,
    /// The later change, except that the edit deletes its objects, and with them what depends on them.
    Delete,
    /// The edit.
    Overwrite,
}

/// The result of a merge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Merged {
    /// The current configuration with the edit.
    pub configuration: Element,
    /// The conflicts, each settled by the resolution.
    pub conflicts: Vec<Conflict>,
}

/// A place where an edit and a later change disagree. It holds no value, since that may be secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The name of the object.
    pub object: String,
    /// What the later change did.
    pub kind: ConflictKind,
    /// Whether the merged configuration follows the edit.
    pub edit_wins: bool,
}

/// What a later change did to an object that the edit changes or deletes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConflictKind {
    /// It gave this field another value.
    Field(String),
    /// It changed an object that the edit deletes.
    Changed,
    /// It made this other object depend on one that the edit deletes.
    NeededBy(String),
    /// It deleted an object that the edit changes or refers to.
    Deleted,
}

impl Conflict {
    /// Whether the edit would delete what a later change has built on.
    pub fn is_dependency(&self) -> bool {
        matches!(self.kind, ConflictKind::Changed | ConflictKind::NeededBy(_))
    }

    /// Describes the later change alone.
    pub fn cause(&self) -> String {
        let object = &self.object;
        match &self.kind {
            ConflictKind::Field(field) => format!("another change has set {field} of {object}"),
            ConflictKind::Changed => format!("another change has modified {object}"),
            ConflictKind::NeededBy(other) => {
                format!("another change has made {other} depend on {object}")
            }
            ConflictKind::Deleted => format!("another change has deleted {object}"),
        }
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let object = &self.object;
        let outcome = match (&self.kind, self.edit_wins) {
            (ConflictKind::Field(_), true) => "this overwrites that value".to_owned(),
            (ConflictKind::Field(_), false) => "that value stays".to_owned(),
            (ConflictKind::Changed, true) => "this deletes it".to_owned(),
            (ConflictKind::NeededBy(_), true) => {
                format!("this deletes {object} and takes that change back")
            }
            (ConflictKind::Changed | ConflictKind::NeededBy(_), false) => format!("{object} stays"),
            (ConflictKind::Deleted, true) => "this creates it again".to_owned(),
            (ConflictKind::Deleted, false) => "it stays deleted".to_owned(),
        };
        write!(f, "{}; {outcome}", self.cause())
    }
}

impl ConfigEdit {
    /// Returns the edit that leads from one CIB to another.
    pub fn between(old: &Element, new: &Element) -> Self {
        Self {
            base: configuration_of(old),
            result: configuration_of(new),
        }
    }

    /// Applies the edit to the current configuration, field by field.
    pub fn merge(&self, current: &Element, resolution: Resolution) -> Merged {
        let without_conflicts = |configuration: &Element| Merged {
            configuration: configuration.clone(),
            conflicts: Vec::new(),
        };
        match [&self.base, &self.result, current] {
            [base, result, current] if base == current => without_conflicts(result),
            [base, result, current] if base == result => without_conflicts(current),
            versions => objects::merge(versions, resolution),
        }
    }
}

/// Returns the `<configuration>` of a CIB, which is empty if ACLs hide it.
pub fn configuration_of(cib: &Element) -> Element {
    let found = cib.child("configuration").cloned();
    found.unwrap_or_else(|| Element::new("configuration"))
}

/// Returns a CIB with another configuration.
pub fn with_configuration(cib: &Element, configuration: Element) -> Element {
    let mut root = cib.clone();
    *root.child_or_new("configuration") = configuration;
    root
}

/// Returns the command that changes the CIB `old` into `new`. It fails with `Error::NoSuch` if the configuration is no
/// longer that of `old`. Status updates do not make it fail, and it needs no permission beyond the change itself.
pub fn conditional_patch(old: &Element, new: &Element) -> Command {
    const BOOKKEEPING: [&str; 6] = [
        "epoch",
        "num_updates",
        "cib-last-written",
        "update-origin",
        "update-client",
        "update-user",
    ];
    let has_epoch = |name| Some(format!("[@{name}={}]", literal(old.get(name)?)));
    let version: String = ["admin_epoch", "epoch"]
        .into_iter()
        .filter_map(has_epoch)
        .collect();
    let target = Target::XPath(format!("/cib{version}/configuration"));
    // A write to a copy has set these. The cluster sets them itself, and a user may lack the permission to.
    let mut new = new.clone();
    for name in BOOKKEEPING {
        match old.get(name) {
            Some(value) => new.set(name, value),
            None => drop(new.unset(name)),
        }
    }
    let patch = patch::diff(old, &new).without_versions();
    Command::transaction(vec![
        Command::new(Op::Modify, target, Some(Element::new("configuration"))),
        Command::new(Op::Patch, Target::Whole, Some(patch.to_element())),
    ])
}

#[cfg(test)]
mod tests;
