//! A form field: where its value is stored, which values it accepts, and the user's input.

use crate::{language::secret::MASK, show::resource_options::Opt};

/// A kind of name-value set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PairSet {
    /// Parameters for the agent.
    Parameter,
    /// Meta attributes.
    Meta,
    /// Cluster properties.
    Property,
}

impl PairSet {
    pub(super) fn tag(self) -> &'static str {
        match self {
            Self::Parameter => "instance_attributes",
            Self::Meta => "meta_attributes",
            Self::Property => "cluster_property_set",
        }
    }
}

/// An operation of a primitive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperationRef {
    /// The id of a configured operation; `None` for one that the agent only advertises.
    pub id: Option<String>,
    /// The action, such as `monitor`.
    pub name: String,
    /// The role to which the operation is limited.
    pub role: Option<String>,
}

/// A setting of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperationPart {
    /// Whether the operation is configured at all.
    Used,
    /// One of its attributes, such as `timeout`.
    Attribute(&'static str),
}

/// The place in the configuration that a field stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Slot {
    /// The id of a new object.
    Id,
    /// An XML attribute of the object.
    Attribute(&'static str),
    /// A name-value pair.
    Pair(PairSet, String),
    /// The resources in a group or clone, separated by spaces.
    Members,
    /// The existing group to which a new primitive is appended.
    Group,
    /// Whether a new primitive is created inside a `clone` or a `promotable` clone.
    Cloning,
    /// A setting of an operation.
    Operation(OperationRef, OperationPart),
}

impl Slot {
    /// Returns the name under which the value is submitted. It does not depend on the field's
    /// position, so it stays valid if another user changes the object.
    pub fn key(&self) -> String {
        match self {
            Self::Id => "object.id".to_owned(),
            Self::Attribute(name) => format!("attribute.{name}"),
            Self::Pair(PairSet::Parameter, name) => format!("parameter.{name}"),
            Self::Pair(PairSet::Meta, name) => format!("meta.{name}"),
            Self::Pair(PairSet::Property, name) => format!("property.{name}"),
            Self::Members => "object.members".to_owned(),
            Self::Group => "object.group".to_owned(),
            Self::Cloning => "object.cloning".to_owned(),
            Self::Operation(operation, part) => {
                let part = match part {
                    OperationPart::Used => "used",
                    OperationPart::Attribute(name) => name,
                };
                match (&operation.id, &operation.role) {
                    (Some(id), _) => format!("op.{id}.{part}"),
                    (None, Some(role)) => format!("action.{}.{role}.{part}", operation.name),
                    (None, None) => format!("action.{}.{part}", operation.name),
                }
            }
        }
    }
}

/// The values that a field accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueType {
    /// Any text. It is stored exactly as typed.
    Text,
    /// An id that is not in use yet.
    Id,
    /// A whole number.
    Integer,
    /// A time span.
    Duration,
    /// A whole number, `INFINITY` or `-INFINITY`.
    Score,
    /// One of these values.
    Choice(Vec<String>),
    /// An ordered list of some of these values.
    List(Vec<String>),
    /// `yes`, or empty.
    Flag,
}

impl ValueType {
    pub(super) fn choice(values: &[&str]) -> Self {
        Self::Choice(values.iter().map(|it| (*it).to_owned()).collect())
    }

    /// Returns the choice of true and false, spelt like the default. Some agents understand only
    /// their own spelling.
    pub(super) fn boolean(default: Option<&str>) -> Self {
        let spellings = [["yes", "no"], ["on", "off"], ["1", "0"]];
        let mut spellings = spellings.into_iter();
        let own = spellings.find(|pair| default.is_some_and(|it| pair.contains(&it)));
        Self::choice(&own.unwrap_or(["true", "false"]))
    }

    /// Returns the type for a type name in agent metadata. Agents often declare `integer` for other
    /// numbers too, so that type counts only if the default fits it.
    pub(super) fn from_metadata(kind: &str, choices: Vec<String>, default: Option<&str>) -> Self {
        match kind {
            _ if !choices.is_empty() => Self::Choice(choices),
            "boolean" => Self::boolean(default),
            "integer" | "port" if default.is_none_or(|it| it.parse::<i64>().is_ok()) => {
                Self::Integer
            }
            "duration" | "timeout" => Self::Duration,
            "score" => Self::Score,
            _ => Self::Text,
        }
    }
}

/// A part of a form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldSection {
    /// The id, members and attributes.
    General,
    /// The agent's parameters.
    Parameters,
    /// The parameters that all fence devices have.
    Fencing,
    /// Operations.
    Operations,
    /// Meta attributes.
    Meta,
    /// Cluster properties.
    Properties,
}

/// The reason why a form cannot change a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lock {
    /// The value is stored outside the CIB with `crm resource secret`.
    StoredSecret,
    /// The value belongs to another object and is included with `id-ref`.
    Shared,
    /// The value contains control characters, which a browser would not return unchanged.
    ControlCharacters,
    /// The value is fixed when the object is created.
    Fixed,
}

/// The reason why the input in a field is not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FieldProblem {
    /// A required field is empty.
    Missing,
    /// The value is not a valid id.
    InvalidId,
    /// Another object has this id.
    IdTaken,
    /// The value is not a whole number.
    NotInteger,
    /// The value is not a time span.
    NotDuration,
    /// The value is not a score.
    NotScore,
    /// The value is not among the choices.
    NotAvailable,
    /// The value is not valid for this cluster property. Holds an English description of the valid
    /// values.
    Expected(String),
    /// The value contains a control character.
    ControlCharacter,
    /// The value contains the mask that stands for a secret.
    ContainsMask,
    /// The same resource is chosen twice.
    Repeated,
    /// A new primitive is both cloned and added to a group.
    GroupAndClone,
}

/// Another user's change to a field that this user has changed too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The other user's value, masked if it is secret.
    pub theirs: String,
    /// The value to submit under `OVERWRITE_PREFIX` and the field's key to replace theirs.
    pub token: String,
    /// Whether the user has chosen to replace it.
    pub is_accepted: bool,
}

/// A field of a form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field {
    /// Where the value is stored.
    pub slot: Slot,
    /// The part of the form.
    pub section: FieldSection,
    /// The accepted values.
    pub value_type: ValueType,
    /// Whether the field must not be empty.
    pub is_required: bool,
    /// Whether the field is rarely needed and has no value.
    pub is_advanced: bool,
    /// Whether the value is masked.
    pub is_secret: bool,
    /// Whether a set with a rule also has a value for this name.
    pub has_rule: bool,
    /// Why the field is read-only.
    pub lock: Option<Lock>,
    /// A short English description.
    pub summary: String,
    /// A longer English description.
    pub details: String,
    /// The value that applies if the field is empty.
    pub default: Option<String>,
    /// The text to display in the field.
    pub input: String,
    /// Identifies the value on which the input is based. It is submitted under `BASE_PREFIX` and
    /// the field's key, and reveals no secret.
    pub base: String,
    /// Whether the input differs from the configuration.
    pub is_changed: bool,
    /// Why the input is not accepted.
    pub problem: Option<FieldProblem>,
    /// A concurrent change to this field.
    pub conflict: Option<Conflict>,
    /// The configured value.
    pub(super) current: String,
    /// The initial input for a new object.
    pub(super) suggested: Option<String>,
}

impl Field {
    pub(super) fn new(slot: Slot, section: FieldSection, value_type: ValueType) -> Self {
        Self {
            slot,
            section,
            value_type,
            is_required: false,
            is_advanced: false,
            is_secret: false,
            has_rule: false,
            lock: None,
            summary: String::new(),
            details: String::new(),
            default: None,
            input: String::new(),
            base: String::new(),
            is_changed: false,
            problem: None,
            conflict: None,
            current: String::new(),
            suggested: None,
        }
    }

    /// Creates the field for a meta attribute or a common fence device parameter.
    pub(super) fn from_option(set: PairSet, section: FieldSection, option: &Opt) -> Self {
        let choices = option.choice.iter().map(|it| (*it).to_owned()).collect();
        let value_type = ValueType::from_metadata(option.kind, choices, option.default);
        Self {
            is_advanced: option.advanced,
            summary: option.help.to_owned(),
            default: option.default.map(str::to_owned),
            ..Self::new(Slot::Pair(set, option.name.to_owned()), section, value_type)
        }
    }

    /// Whether the field prevents the change.
    pub fn is_rejected(&self) -> bool {
        self.problem.is_some() || self.conflict.as_ref().is_some_and(|it| !it.is_accepted)
    }

    /// Returns the configured value as it is displayed.
    pub(super) fn displayed(&self) -> &str {
        match self.is_secret && !self.current.is_empty() {
            true => MASK,
            false => &self.current,
        }
    }
}
