//! Comparison operators in rule expressions. // rules/input §5.2

use std::cmp::Ordering;

use super::keywords;

keywords! {
    /// The operator of an attribute expression.
    Comparison,
    /// An unknown operator. The expression never passes.
    Unknown,
    Equal = "eq",
    Different = "ne",
    Less = "lt",
    AtMost = "lte",
    Greater = "gt",
    AtLeast = "gte",
    /// The attribute is set.
    Defined = "defined",
    /// The attribute is not set.
    NotDefined = "not_defined",
}

impl Comparison {
    /// The operators that need a value to compare with.
    pub const WITH_VALUE: [Self; 6] = [
        Self::Less,
        Self::Greater,
        Self::AtMost,
        Self::AtLeast,
        Self::Equal,
        Self::Different,
    ];

    /// Whether this is an ordering comparison, which requires both values to be set.
    pub fn is_ordering(&self) -> bool {
        matches!(
            self,
            Self::Less | Self::AtMost | Self::Greater | Self::AtLeast
        )
    }

    /// Evaluates the operator, given how the attribute compares to the value. Returns `None` for
    /// operators that take no value.
    pub fn passes(&self, attribute: Ordering) -> Option<bool> {
        Some(match self {
            Self::Equal => attribute.is_eq(),
            Self::Different => attribute.is_ne(),
            Self::Less => attribute.is_lt(),
            Self::AtMost => attribute.is_le(),
            Self::Greater => attribute.is_gt(),
            Self::AtLeast => attribute.is_ge(),
            Self::Defined | Self::NotDefined | Self::Unknown(_) => return None,
        })
    }
}
