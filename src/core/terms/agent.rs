//! Agent names: `class:provider:type`.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// An agent's standard, parsed case-insensitively from its class. It determines how the agent is
/// found and invoked. // rules/input §1.9
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standard {
    /// An OCF agent, with parameters and a provider.
    Ocf,
    /// A systemd unit.
    Systemd,
    /// An init script, or a systemd unit if no such script exists.
    Service,
    /// An init script.
    Lsb,
    /// A fence agent.
    Stonith,
    /// An unsupported class.
    Unknown,
}

impl Standard {
    /// Returns the standard for a class name.
    #[must_use]
    pub fn from_class(class: &str) -> Self {
        const CLASSES: [(&str, Standard); 5] = [
            ("ocf", Standard::Ocf),
            ("systemd", Standard::Systemd),
            ("service", Standard::Service),
            ("lsb", Standard::Lsb),
            ("stonith", Standard::Stonith),
        ];
        let mut classes = CLASSES.iter();
        let known = classes.find(|(name, _)| class.eq_ignore_ascii_case(name));
        known.map_or(Self::Unknown, |(_, standard)| *standard)
    }
}

/// The name of an agent: `ocf:heartbeat:Dummy`, `systemd:nginx`, `stonith:fence_ipmilan`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AgentName {
    /// Standard: `ocf`, `systemd`, `service`, `lsb`, `stonith`.
    pub class: String,
    /// Only for `ocf`.
    pub provider: Option<String>,
    /// The agent itself; attribute `type`.
    pub kind: String,
}

/// Error for an invalid agent name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not an agent: write CLASS:TYPE, or ocf:PROVIDER:TYPE")]
pub struct InvalidAgent {
    text: String,
}

impl AgentName {
    /// Creates a name from the attributes `class`, `provider` and `type`.
    pub fn new(class: &str, provider: Option<&str>, kind: &str) -> Self {
        Self {
            class: class.into(),
            provider: provider.map(Into::into),
            kind: kind.into(),
        }
    }

    /// Returns the agent's standard.
    #[must_use]
    pub fn standard(&self) -> Standard {
        Standard::from_class(&self.class)
    }

    /// Whether agents of this class have a provider. // rules/input §1.9
    pub fn has_provider(&self) -> bool {
        self.standard() == Standard::Ocf
    }

    /// Whether this is a fence agent.
    pub fn is_fencing(&self) -> bool {
        self.standard() == Standard::Stonith
    }

    /// Whether this is the built-in connection to a remote or guest node. // rules/input §9.1
    pub fn is_connection(&self) -> bool {
        let provider = self.provider.as_deref().unwrap_or_default();
        self.standard() == Standard::Ocf
            && provider.eq_ignore_ascii_case("pacemaker")
            && self.kind.eq_ignore_ascii_case("remote")
    }
}

impl fmt::Display for AgentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.provider {
            Some(provider) => write!(f, "{}:{}:{}", self.class, provider, self.kind),
            None => write!(f, "{}:{}", self.class, self.kind),
        }
    }
}

impl FromStr for AgentName {
    type Err = InvalidAgent;

    fn from_str(text: &str) -> Result<Self, InvalidAgent> {
        let invalid = || InvalidAgent { text: text.into() };
        let (class, rest) = text.split_once(':').ok_or_else(invalid)?;
        let name = if Standard::from_class(class) == Standard::Ocf {
            let (provider, kind) = rest.split_once(':').ok_or_else(invalid)?;
            if provider.is_empty() || kind.contains(':') {
                return Err(invalid());
            }
            Self::new(class, Some(provider), kind)
        } else {
            // A unit such as systemd:getty@tty1 may well contain a colon.
            Self::new(class, None, rest)
        };
        if name.class.is_empty() || name.kind.is_empty() {
            return Err(invalid());
        }
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_names_round_trip() {
        for text in [
            "ocf:heartbeat:Dummy",
            "systemd:nginx",
            "stonith:fence_x",
            "systemd:a:b",
        ] {
            assert_eq!(text.parse::<AgentName>().unwrap().to_string(), text);
        }
        for text in [
            "Dummy",
            "ocf:Dummy",
            "ocf::Dummy",
            "ocf:heartbeat:",
            ":x",
            "ocf:a:b:c",
        ] {
            assert!(text.parse::<AgentName>().is_err(), "{text}");
        }
    }
}
