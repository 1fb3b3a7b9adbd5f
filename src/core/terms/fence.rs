//! Fencing actions.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The action that a fence device performs on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FenceAction {
    /// Power off.
    Off,
    /// Power off and on.
    Reboot,
    /// Power on or restore access (unfencing).
    On,
}

impl FenceAction {
    /// Returns the action name for agents and output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Reboot => "reboot",
            Self::On => "on",
        }
    }

    /// Parses an action name. `poweroff` is a legacy alias of `off`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "off" | "poweroff" => Some(Self::Off),
            "reboot" => Some(Self::Reboot),
            "on" => Some(Self::On),
            _ => None,
        }
    }

    /// Whether the action stops the node, at least temporarily.
    #[must_use]
    pub fn kills(self) -> bool {
        match self {
            Self::Off | Self::Reboot => true,
            Self::On => false,
        }
    }
}

impl fmt::Display for FenceAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
