//! Errors that abort a lab command before it has a result.

use std::io;

use super::cluster::ClusterError;
use super::lab::LabError;
use super::service::ServiceError;

/// A failure of the lab itself, as opposed to a finding about the cluster under test.
#[derive(Debug, thiserror::Error)]
pub(super) enum HarnessError {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Lab(#[from] LabError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error("failed to write: {0}")]
    Write(#[from] io::Error),
    #[error("failed to write JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("failed to create the hosts' disks: {0}")]
    Disk(nix::Error),
}
