//! Resource roles and their ordering.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A resource role. Later variants compare greater than earlier ones. // rules/input §1.7
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub enum Role {
    /// Unknown or unspecified.
    #[default]
    Unknown,
    /// Not running.
    Stopped,
    /// Running.
    Started,
    /// A running, unpromoted instance of a promotable clone.
    Unpromoted,
    /// Running and promoted.
    Promoted,
}

impl Role {
    /// Parses a role case-insensitively, including the legacy names `Master` and `Slave`.
    pub fn parse(text: &str) -> Option<Self> {
        const NAMES: [(&str, Role); 7] = [
            ("Started", Role::Started),
            ("Stopped", Role::Stopped),
            ("Unpromoted", Role::Unpromoted),
            ("Promoted", Role::Promoted),
            ("Slave", Role::Unpromoted),
            ("Master", Role::Promoted),
            ("Unknown", Role::Unknown),
        ];
        NAMES
            .iter()
            .find(|(name, _)| text.eq_ignore_ascii_case(name))
            .map(|(_, role)| *role)
    }

    /// Returns the schema's spelling of a current or legacy role name given in any case.
    pub fn canonical_spelling(text: &str) -> Option<&'static str> {
        let old = ["Master", "Slave"].into_iter();
        let mut old = old.filter(|name| text.eq_ignore_ascii_case(name));
        old.next().or_else(|| Self::parse(text).map(Self::as_str))
    }

    /// The role's name.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Unknown => "Unknown",
            Role::Stopped => "Stopped",
            Role::Started => "Started",
            Role::Unpromoted => "Unpromoted",
            Role::Promoted => "Promoted",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_names_parse_and_roles_are_ordered() {
        assert_eq!(Role::parse("mAster"), Some(Role::Promoted));
        assert_eq!(Role::parse("slave"), Some(Role::Unpromoted));
        assert_eq!(Role::canonical_spelling("mAster"), Some("Master"));
        assert_eq!(Role::canonical_spelling("promoted"), Some("Promoted"));
        assert_eq!(Role::parse("x"), None);
        assert!(Role::Unknown < Role::Stopped && Role::Unpromoted < Role::Promoted);
    }
}
