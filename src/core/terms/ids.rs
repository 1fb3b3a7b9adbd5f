//! Names and keys of nodes, resources, operations and transitions. Keys are parsed and formatted
//! only here, because their parts may contain the separator.

use std::{fmt, str::FromStr, sync::Arc};

use serde::{Deserialize, Serialize};

use super::Verb;

macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(Arc<str>);

        impl $name {
            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.into())
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(text.into())
            }
        }

        impl From<&String> for $name {
            fn from(text: &String) -> Self {
                Self(text.as_str().into())
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl PartialEq<str> for $name {
            fn eq(&self, other: &str) -> bool {
                &*self.0 == other
            }
        }

        impl PartialEq<&str> for $name {
            fn eq(&self, other: &&str) -> bool {
                &*self.0 == *other
            }
        }
    };
}

name! {
    /// The name of a node (`uname`).
    NodeName
}

name! {
    /// The id of a resource, with the suffix `:N` for a clone instance.
    RscId
}

/// A node's Raft member id, which is also the `id` of its CIB entry. Ids are small and never
/// reused.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct NodeId(pub u32);

/// openraft's storage test suite creates node ids from `u64`.
#[cfg(any(debug_assertions, feature = "simulation"))]
impl From<u64> for NodeId {
    fn from(id: u64) -> Self {
        Self(u32::try_from(id).unwrap_or(u32::MAX))
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl From<u32> for NodeId {
    fn from(id: u32) -> Self {
        Self(id)
    }
}

impl FromStr for NodeId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

/// A Raft term. Commands from an older term are rejected.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Term(pub u64);

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// Error for a malformed key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a valid {what}")]
pub struct InvalidKey {
    what: &'static str,
    text: String,
}

/// An operation key, `RSC_TASK_INTERVAL`. // rules/input §1.8
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OpKey {
    /// The resource.
    pub rsc: RscId,
    /// The action: `start`, `monitor`, `pre_notify_start`, ...
    pub task: Verb,
    /// The interval; 0 for a non-recurring action.
    pub interval_ms: u64,
}

impl OpKey {
    /// The key of this task on this resource.
    pub fn new(rsc: impl Into<RscId>, task: impl Into<Verb>, interval_ms: u64) -> Self {
        Self {
            rsc: rsc.into(),
            task: task.into(),
            interval_ms,
        }
    }

    /// Whether this is a probe, that is, a non-recurring monitor.
    pub fn is_probe(&self) -> bool {
        self.task == Verb::Monitor && self.interval_ms == 0
    }
}

impl fmt::Display for OpKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}_{}", self.rsc, self.task, self.interval_ms)
    }
}

impl FromStr for OpKey {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        // Notification and migration task names contain underscores themselves.
        const BEFORE: [&str; 4] = [
            "_confirmed-pre_notify",
            "_confirmed-post_notify",
            "_pre_notify",
            "_post_notify",
        ];
        let invalid = || InvalidKey {
            what: "operation key",
            text: text.into(),
        };
        let (head, interval) = text.rsplit_once('_').ok_or_else(invalid)?;
        let interval_ms = interval.parse().map_err(|_| invalid())?;
        let cut = ["_migrate_to", "_migrate_from"]
            .iter()
            .find_map(|task| head.ends_with(task).then(|| head.len() - task.len()))
            .or_else(|| head.rfind('_'))
            .ok_or_else(invalid)?;
        let cut = BEFORE
            .iter()
            .find_map(|prefix| head[..cut].ends_with(prefix).then(|| cut - prefix.len()))
            .unwrap_or(cut);
        let (rsc, task) = (&head[..cut], &head[cut + 1..]);
        if rsc.is_empty() || task.is_empty() || text.len() < 5 {
            return Err(invalid());
        }
        Ok(Self::new(rsc, task, interval_ms))
    }
}

impl RscId {
    /// The id without an instance number: `rsc:3` is `rsc`. // rules/input §1.8
    pub fn base(&self) -> &str {
        strip_instance(&self.0)
    }
}

/// The text without a trailing `:` and digits.
fn strip_instance(text: &str) -> &str {
    match text.rsplit_once(':') {
        Some((base, number))
            if !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit()) =>
        {
            base
        }
        _ => text,
    }
}

/// A transition key, `ACTION:TRANSITION:TARGETRC:UUID`. Identifies the transition action that
/// requested an execution.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TransitionKey {
    /// Number of the action in its graph; the call id for executions outside a graph.
    pub action: i64,
    /// Number of the graph; -1 for executions outside one.
    pub transition: i64,
    /// The expected exit status.
    pub target_rc: i32,
    /// UUID of the DC that owns the graph.
    pub uuid: String,
}

impl TransitionKey {
    /// Returns the placeholder for an unparsable key.
    pub fn unreadable() -> Self {
        Self {
            action: -1,
            transition: -1,
            target_rc: -1,
            uuid: String::new(),
        }
    }
}

impl fmt::Display for TransitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}:{}:{}:{}",
            self.action, self.transition, self.target_rc, self.uuid
        )
    }
}

impl FromStr for TransitionKey {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let invalid = || InvalidKey {
            what: "transition key",
            text: text.into(),
        };
        let mut parts = text.splitn(4, ':');
        let mut next = || parts.next().ok_or_else(invalid);
        Ok(Self {
            action: next()?.parse().map_err(|_| invalid())?,
            transition: next()?.parse().map_err(|_| invalid())?,
            target_rc: next()?.parse().map_err(|_| invalid())?,
            uuid: next()?.into(),
        })
    }
}

/// The transition magic, `STATUS:RC;KEY`: an execution's result and its transition key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TransitionMagic {
    /// Execution status (see `ExecStatus`).
    pub status: i32,
    /// Exit status.
    pub rc: i32,
    /// The transition key.
    pub key: TransitionKey,
}

impl fmt::Display for TransitionMagic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{};{}", self.status, self.rc, self.key)
    }
}

impl FromStr for TransitionMagic {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let invalid = || InvalidKey {
            what: "transition magic",
            text: text.into(),
        };
        let (result, key) = text.split_once(';').ok_or_else(invalid)?;
        let (status, rc) = result.split_once(':').ok_or_else(invalid)?;
        Ok(Self {
            status: status.parse().map_err(|_| invalid())?,
            rc: rc.parse().map_err(|_| invalid())?,
            key: key.parse()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_keys_with_underscores_round_trip() {
        for (text, rsc, task, interval) in [
            ("my_rsc_monitor_10000", "my_rsc", "monitor", 10_000),
            ("r_migrate_to_0", "r", "migrate_to", 0),
            ("a_b_migrate_from_0", "a_b", "migrate_from", 0),
            ("r:1_pre_notify_start_0", "r:1", "pre_notify_start", 0),
            (
                "r_confirmed-post_notify_stop_0",
                "r",
                "confirmed-post_notify_stop",
                0,
            ),
            (
                "r_post_notify_migrate_to_0",
                "r",
                "post_notify_migrate_to",
                0,
            ),
        ] {
            let key: OpKey = text.parse().unwrap();
            assert_eq!(
                (key.rsc.as_str(), key.task.as_str(), key.interval_ms),
                (rsc, task, interval)
            );
            assert_eq!(key.to_string(), text);
        }
        for text in [
            "",
            "_",
            "a_b",
            "_start_0",
            "r_start_x",
            "r_start_",
            "start_0",
        ] {
            assert!(text.parse::<OpKey>().is_err(), "{text}");
        }
    }

    #[test]
    fn instance_numbers_are_stripped() {
        assert_eq!(RscId::from("a:12").base(), "a");
        assert_eq!(RscId::from("a:").base(), "a:");
        assert_eq!(RscId::from("a:b").base(), "a:b");
    }

    #[test]
    fn transition_magic_round_trips() {
        let text = "0:7;12:-1:7:0f0e-x";
        let magic: TransitionMagic = text.parse().unwrap();
        assert_eq!(
            (magic.rc, magic.key.action, magic.key.transition),
            (7, 12, -1)
        );
        assert_eq!(magic.to_string(), text);
        assert!("0:7".parse::<TransitionMagic>().is_err());
        assert!("0:7;1:2:3".parse::<TransitionMagic>().is_err());
    }
}
