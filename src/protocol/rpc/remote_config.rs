//! A remote node's identity (`remote.toml`).

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::node::Settings;
use super::{Error, Paths};
use crate::terms::{CrmExit, NodeName};

/// A remote node's configuration, written by `systole remote join`. `admin_group` may be edited.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RemoteConfig {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Identity of the cluster.
    pub cluster: Uuid,
    /// Name of this remote node.
    pub name: NodeName,
    /// Members of this group have full access.
    pub admin_group: String,
}

impl RemoteConfig {
    /// Returns the path of the file.
    pub fn path(paths: &Paths) -> PathBuf {
        paths.data.join("remote.toml")
    }

    /// Whether this machine is enrolled as a remote node.
    pub fn exists(paths: &Paths) -> bool {
        Self::path(paths).exists()
    }

    /// Loads the configuration.
    ///
    /// # Errors
    /// Fails if this machine is not a remote node, or the file is invalid.
    pub fn load(paths: &Paths) -> Result<Self, Error> {
        let path = Self::path(paths);
        if !path.exists() {
            return Err(Error::Refused {
                exit: CrmExit::CONFIG,
                message: format!(
                    "this machine is not a remote node: create a token with `systole token \
                     --remote NAME` on a member, then run `systole remote join TOKEN` here ({} is \
                     missing)",
                    path.display()
                ),
            });
        }
        let config: Self = super::settings_files::load(paths, &path)?;
        let set = Settings::load_or_last_good(paths)?;
        Ok(Self {
            admin_group: set.admin_group.unwrap_or(config.admin_group),
            ..config
        })
    }
}
