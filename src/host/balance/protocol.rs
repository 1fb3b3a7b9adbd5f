//! Protocol between the agent and the balancer process, and the mapping of errors to OCF exit
//! codes.

use serde::{Deserialize, Serialize};

use super::dataplane::DataPlaneError;
use crate::ocf::{Env, OcfError};
use crate::terms::OcfExit;

/// The heartbeat that the balancer process sends while it works on a request, to show that it is
/// not hung. The heartbeat is white space, so the JSON parser skips it when it reads the response.
pub(super) const HEARTBEAT: &[u8] = b" ";

impl From<DataPlaneError> for OcfError {
    fn from(error: DataPlaneError) -> Self {
        let exit = match error {
            DataPlaneError::Missing(_) => OcfExit::NOT_INSTALLED,
            DataPlaneError::Permission(_) => OcfExit::INSUFFICIENT_PRIV,
            DataPlaneError::Refused { .. } => OcfExit::ERROR,
        };
        OcfError::new(exit, error.to_string())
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
    #[serde(rename = "given")]
    pub(super) params: Env,
}

/// A response, sent as one line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) exit: OcfExit,
    pub(super) reason: Option<String>,
}
