//! Reads and checks the submitted values. Each field is submitted together with the value that it
//! had when the form was loaded. That tells the user's changes from those of other users, so
//! changes to different fields are merged, and changes to the same field are a conflict.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    apply::ObjectEdit,
    build::ObjectForm,
    field::{Conflict, Field, FieldProblem, OperationPart, PairSet, Slot, ValueType},
};
use crate::{
    cib::config::options,
    language::secret::MASK,
    out::escape_controls,
    terms::span,
    xml::{digest, forbidden, is_id},
};

/// Prefix of the key under which [`Field::base`] is submitted. A missing base is empty.
pub const BASE_PREFIX: &str = "base:";
/// Prefix of the key under which [`Conflict::token`] is submitted.
pub const OVERWRITE_PREFIX: &str = "overwrite:";

/// The submitted values by key.
type Submitted = BTreeMap<String, String>;

impl ObjectForm {
    /// Fills the fields with the submitted values, and checks them. A field that was not submitted
    /// keeps its configured or suggested value. `salt` must be unknown to the user and the same for
    /// each request; it keeps the base of a secret from revealing the secret.
    pub fn read_input(&mut self, submitted: &BTreeMap<String, String>, salt: &str) {
        for field in &mut self.fields {
            field.read(submitted, salt);
        }
        let problems: Vec<_> = self.fields.iter().map(|it| self.check(it)).collect();
        for (field, problem) in self.fields.iter_mut().zip(problems) {
            field.problem = problem;
        }
        let editable = self.fields.iter().filter(|it| it.lock.is_none());
        let editable: BTreeSet<String> = editable.map(|it| it.slot.key()).collect();
        // Only the keys of fields contain a dot but no prefix.
        let is_field = |key: &str| {
            key.contains('.') && !key.starts_with(BASE_PREFIX) && !key.starts_with(OVERWRITE_PREFIX)
        };
        let vanished = submitted.iter().filter(|(key, value)| {
            is_field(key)
                && !editable.contains(*key)
                && *value != MASK
                && *value != base_of(submitted, key)
        });
        self.vanished = vanished.map(|(key, _)| key.clone()).collect();
    }

    /// Returns the change that the input requests, or `None` if the input is not accepted.
    pub fn edit(&self) -> Option<ObjectEdit> {
        if !self.vanished.is_empty() || self.fields.iter().any(Field::is_rejected) {
            return None;
        }
        let is_written = |field: &&Field| match &field.slot {
            _ if self.is_in_unused_operation(field) => false,
            // A new operation also gets the advertised values.
            Slot::Operation(operation, OperationPart::Attribute(_)) if operation.id.is_none() => {
                !field.input.is_empty()
            }
            _ => field.is_changed,
        };
        let changes = self.fields.iter().filter(is_written);
        let changes = changes.map(|it| (it.slot.clone(), it.input.clone()));
        Some(ObjectEdit {
            target: self.target.clone(),
            changes: changes.collect(),
        })
    }

    /// Returns the input in a field, which is empty if the form has no such field.
    pub fn input(&self, slot: &Slot) -> &str {
        let field = self.fields.iter().find(|it| it.slot == *slot);
        field.map_or("", |it| &it.input)
    }

    fn is_in_unused_operation(&self, field: &Field) -> bool {
        let Slot::Operation(operation, OperationPart::Attribute(_)) = &field.slot else {
            return false;
        };
        let used = Slot::Operation(operation.clone(), OperationPart::Used);
        self.input(&used).is_empty()
    }

    /// Checks the input in a field. A configured value that the user has not changed is accepted.
    fn check(&self, field: &Field) -> Option<FieldProblem> {
        let value = field.input.as_str();
        if self.is_in_unused_operation(field) {
            return None;
        }
        if value.trim().is_empty() && field.is_required {
            return (field.is_changed || self.target.is_new()).then_some(FieldProblem::Missing);
        }
        if value.is_empty() || !field.is_changed {
            return None;
        }
        let is_like = |other| value == self.input(&Slot::Attribute(other));
        field.check_type().or_else(|| match &field.slot {
            Slot::Id if self.used_ids.contains(value) => Some(FieldProblem::IdTaken),
            Slot::Attribute("rsc") if is_like("with-rsc") => Some(FieldProblem::Repeated),
            Slot::Attribute("with-rsc") if is_like("rsc") => Some(FieldProblem::Repeated),
            Slot::Attribute("first") if is_like("then") => Some(FieldProblem::Repeated),
            Slot::Attribute("then") if is_like("first") => Some(FieldProblem::Repeated),
            Slot::Cloning if !self.input(&Slot::Group).is_empty() => {
                Some(FieldProblem::GroupAndClone)
            }
            Slot::Pair(PairSet::Property, name) => {
                let kind = options::find(name)?.kind;
                (!kind.accepts(value)).then(|| FieldProblem::Expected(kind.describe()))
            }
            _ => None,
        })
    }
}

fn base_of<'a>(submitted: &'a Submitted, key: &str) -> &'a str {
    let base = submitted.get(&format!("{BASE_PREFIX}{key}"));
    base.map_or("", String::as_str)
}

impl Field {
    fn read(&mut self, submitted: &Submitted, salt: &str) {
        let key = self.slot.key();
        self.input = self.displayed().to_owned();
        self.base = match self.is_secret && !self.current.is_empty() {
            true => digest::bytes(format!("{salt}{key}{}{salt}", self.current).as_bytes()),
            false => self.current.clone(),
        };
        if self.lock.is_some() {
            return;
        }
        let Some(typed) = submitted.get(&key) else {
            if let Some(suggested) = &self.suggested {
                (self.input, self.is_changed) = (suggested.clone(), true);
            }
            return;
        };
        let base = base_of(submitted, &key);
        let loaded = match self.is_secret && !base.is_empty() {
            true => MASK,
            false => base,
        };
        let value = match self.value_type {
            ValueType::Text => typed,
            _ => typed.trim(),
        };
        if typed == loaded || (value == self.input && value != MASK) {
            return;
        }
        if base != self.base {
            let token = std::mem::replace(&mut self.base, base.to_owned());
            self.conflict = Some(Conflict {
                theirs: self.displayed().to_owned(),
                is_accepted: submitted.get(&format!("{OVERWRITE_PREFIX}{key}")) == Some(&token),
                token,
            });
        }
        (self.input, self.is_changed) = (value.to_owned(), true);
    }

    fn check_type(&self) -> Option<FieldProblem> {
        let value = self.input.as_str();
        if forbidden(value).is_some() || escape_controls(value) != value {
            return Some(FieldProblem::ControlCharacter);
        }
        // Typing into a masked field without clearing it would make the mask part of the secret.
        let is_around_mask = value.starts_with(MASK) || value.ends_with(MASK);
        if value == MASK || (self.is_secret && is_around_mask) {
            return Some(FieldProblem::ContainsMask);
        }
        let is_integer = value.parse::<i64>().is_ok();
        let (is_valid, problem) = match &self.value_type {
            ValueType::Text | ValueType::Flag => return None,
            ValueType::Id => (is_id(value), FieldProblem::InvalidId),
            ValueType::Integer => (is_integer, FieldProblem::NotInteger),
            ValueType::Duration => (span::parse_ms(value).is_ok(), FieldProblem::NotDuration),
            ValueType::Score => (
                is_integer || matches!(value, "INFINITY" | "+INFINITY" | "-INFINITY"),
                FieldProblem::NotScore,
            ),
            ValueType::Choice(choices) => (
                choices.iter().any(|it| it == value),
                FieldProblem::NotAvailable,
            ),
            ValueType::List(choices) => {
                let mut seen = BTreeSet::new();
                if !value.split_whitespace().all(|it| seen.insert(it)) {
                    return Some(FieldProblem::Repeated);
                }
                let is_known = |id: &&str| choices.iter().any(|it| it == id);
                (seen.iter().all(is_known), FieldProblem::NotAvailable)
            }
        };
        (!is_valid).then_some(problem)
    }
}
