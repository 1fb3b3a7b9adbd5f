//! Protocol between the agent and the balancer process, and the mapping of errors to OCF exit
//! codes.

use serde::{Deserialize, Serialize};

use super::dataplane::PlaneError;
use crate::ocf::{Env, Refusal};
use crate::terms::OcfExit;

impl From<PlaneError> for Refusal {
    fn from(error: PlaneError) -> Self {
        let exit = match error {
            PlaneError::Missing(_) => OcfExit::NOT_INSTALLED,
            PlaneError::Permission(_) => OcfExit::INSUFFICIENT_PRIV,
            PlaneError::Refused { .. } => OcfExit::ERROR,
        };
        Refusal::new(exit, error.to_string())
    }
}

/// Action requested of the balancer process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Action {
    Start,
    Stop,
    Monitor,
    Reload,
}

/// A request, sent as one line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) action: Action,
    /// Resource name.
    pub(super) name: String,
    pub(super) given: Env,
}

/// A response, sent as one line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) exit: OcfExit,
    pub(super) reason: Option<String>,
}
