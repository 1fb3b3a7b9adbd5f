//! Resource action names. All known actions are listed here. Agent-specific actions are passed
//! through unchanged.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::Str;

/// Declares an enum of keywords with their spellings, plus a catch-all variant for any other text.
/// Create values with `From`, which never puts a known keyword into the catch-all variant.
macro_rules! keywords {
    (
        $(#[$doc:meta])* $name:ident,
        $(#[$other_doc:meta])* $other:ident,
        $($(#[$word_doc:meta])* $word:ident = $text:literal,)*
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum $name {
            $(#[doc = concat!("`", $text, "`")] $(#[$word_doc])* $word,)*
            $(#[$other_doc])* $other($crate::terms::Str),
        }

        impl $name {
            /// Returns the keyword.
            #[must_use]
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$word => $text,)*
                    Self::$other(text) => text,
                }
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                match text {
                    $($text => Self::$word,)*
                    _ => Self::$other(text.into()),
                }
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                self.as_str()
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}
pub(crate) use keywords;

keywords! {
    /// An action on a resource, performed by its agent or by the executor. Ordered by name, and
    /// serialized as a string.
    #[derive(Serialize, Deserialize)]
    #[serde(from = "Str", into = "Str")]
    Verb,
    /// An agent-specific action.
    Other,
    Start = "start",
    Stop = "stop",
    /// A probe if it is non-recurring.
    Monitor = "monitor",
    Promote = "promote",
    Demote = "demote",
    Notify = "notify",
    /// Runs on the source node of a live migration.
    MigrateTo = "migrate_to",
    /// Runs on the target node of a live migration.
    MigrateFrom = "migrate_from",
    /// The legacy action for applying changed parameters.
    Reload = "reload",
    /// The current action for applying changed parameters.
    ReloadAgent = "reload-agent",
    MetaData = "meta-data",
    /// Cancels a recurring operation.
    Cancel = "cancel",
    /// Deletes the operation history.
    Delete = "delete",
}

impl Verb {
    /// Whether the action's result is recorded in the operation history. // rules/cluster §9.3
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        match self {
            Self::Cancel | Self::Delete | Self::Notify | Self::MetaData => false,
            Self::Start
            | Self::Stop
            | Self::Monitor
            | Self::Promote
            | Self::Demote
            | Self::MigrateTo
            | Self::MigrateFrom
            | Self::Reload
            | Self::ReloadAgent
            | Self::Other(_) => true,
        }
    }
}

impl From<Str> for Verb {
    fn from(text: Str) -> Self {
        match Self::from(&*text) {
            Self::Other(_) => Self::Other(text),
            known => known,
        }
    }
}

impl From<Verb> for Str {
    fn from(verb: Verb) -> Self {
        match verb {
            Verb::Other(text) => text,
            known => known.as_str().into(),
        }
    }
}

impl Ord for Verb {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}

impl PartialOrd for Verb {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_and_unknown_verbs_serialize_as_strings() {
        for text in ["migrate_to", "meta-data", "pre_notify_start", ""] {
            let verb = Verb::from(text);
            assert_eq!(verb.to_string(), text);
            let bytes = serde_json::to_vec(&verb).unwrap();
            assert_eq!(bytes, serde_json::to_vec(text).unwrap());
            assert_eq!(serde_json::from_slice::<Verb>(&bytes).unwrap(), verb);
        }
        assert_eq!(Verb::from("stop"), Verb::Stop);
        assert_eq!(Verb::from("Stop"), Verb::Other("Stop".into()));
    }

    #[test]
    fn verbs_sort_by_name() {
        let sorted = ["monitor", "notify", "probe", "promote", "start"].map(Verb::from);
        assert!(sorted.is_sorted());
    }
}
