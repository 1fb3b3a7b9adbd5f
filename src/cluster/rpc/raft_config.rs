//! Derives the configuration of Raft from the node's settings.

use super::{NodeConfig, Paths, Profile};
use crate::raft::{Config, Timing};

/// Returns a node's Raft configuration.
pub fn raft_config(node: &NodeConfig, paths: &Paths) -> Config {
    let timing = match node.profile {
        Profile::Fast | Profile::Normal => Timing::default(),
        Profile::Wan => Timing::scaled(5),
    };
    Config {
        dir: paths.data.clone(),
        identity: node.identity(),
        cluster_name: node.cluster_name.clone(),
        name: node.name.clone(),
        addresses: node.addresses.clone(),
        key: node.key.clone(),
        timing,
        snapshot_every: 1000,
    }
}
