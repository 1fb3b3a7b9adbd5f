//! Data plane that forwards connections to real servers in the kernel: IPVS, with nftables as the
//! fallback.
//!
//! Inputs: a [`Table`]; the current kernel state.
//!
//! Outputs: minimal changes to the kernel's tables, so that open connections survive.
//!
//! Side effects: netlink, `nft` and sysctls under `/proc/sys/net`, all in the calling thread's
//! network namespace.

mod names;
mod netlink;
mod warnings;

mod ipvs;
mod nft;

#[cfg(test)]
mod kernel_tests;

use std::net::IpAddr;

use super::table::Table;
use ipvs::Ipvs;
use nft::NftPlane;

/// Choice of data plane.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DataPlaneChoice {
    /// IPVS if the kernel supports it, otherwise nftables.
    #[default]
    Auto,
    /// IPVS only.
    Ipvs,
    /// nftables only.
    Nftables,
}

/// Configuration of connection synchronization between directors (spec keepalived §5.4). A field
/// that is `None` uses the kernel's default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncDaemon {
    /// Sync interface. Any host on its network can read and forge sync messages.
    pub interface: String,
    /// Sync ID, which separates clusters on one network.
    pub id: u8,
    /// Maximum message size.
    pub max_bytes: Option<u16>,
    /// Multicast group.
    pub group: Option<IpAddr>,
    /// UDP port.
    pub port: Option<u16>,
    /// Multicast TTL.
    pub ttl: Option<u8>,
}

/// This host's roles in connection synchronization.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SyncRoles {
    /// Whether it sends its connection state.
    pub tells: bool,
    /// Whether it receives connection state.
    pub listens: bool,
}

/// Error from the data plane.
#[derive(Debug, thiserror::Error)]
pub enum DataPlaneError {
    /// A prerequisite is missing. The message names it and explains how to get it.
    #[error("{0}")]
    Missing(String),
    /// Insufficient privileges.
    #[error("failed to {0}: not permitted; run it as root (CAP_NET_ADMIN)")]
    Permission(String),
    /// Any other failure.
    #[error("failed to {what}: {cause}")]
    Refused {
        /// The failed operation.
        what: String,
        /// The underlying error message.
        cause: String,
    },
}

/// Message for a [`SyncDaemon`] on a data plane that does not support it.
pub const SYNC_UNSUPPORTED: &str = "parameter sync: nftables cannot synchronize connections between directors; use lvs_sched mh with \
     mh-port so that connections survive a failover";

/// A data plane available on this host.
#[derive(Debug)]
pub struct DataPlane {
    backend: PlaneBackend,
}

#[derive(Debug)]
enum PlaneBackend {
    Ipvs(Ipvs),
    Nftables(NftPlane),
}

impl DataPlane {
    /// Detects the data plane.
    ///
    /// # Errors
    /// [`DataPlaneError::Missing`] if the requested one is unavailable.
    pub async fn find(choice: DataPlaneChoice) -> Result<Self, DataPlaneError> {
        let ipvs = match choice {
            DataPlaneChoice::Nftables => None,
            DataPlaneChoice::Auto | DataPlaneChoice::Ipvs => Ipvs::detect().await?,
        };
        let backend = match (ipvs, choice) {
            (Some(ipvs), _) => PlaneBackend::Ipvs(ipvs),
            (None, DataPlaneChoice::Ipvs) => {
                let missing = "plane=ipvs: this kernel has no IPVS; install its module ip_vs, or set plane=auto";
                return Err(DataPlaneError::Missing(missing.to_owned()));
            }
            (None, _) => PlaneBackend::Nftables(NftPlane::detect().await?),
        };
        Ok(Self { backend })
    }

    /// `ipvs` or `nftables`.
    pub fn name(&self) -> &'static str {
        match &self.backend {
            PlaneBackend::Ipvs(_) => "ipvs",
            PlaneBackend::Nftables(_) => "nftables",
        }
    }

    /// Describes the table's unsupported features and the fallback for each.
    pub fn unsupported(&self, table: &Table) -> Vec<String> {
        let mut messages = warnings::table_warnings(table);
        if let PlaneBackend::Nftables(_) = &self.backend {
            messages.extend(nft::unsupported_features(table));
        }
        messages
    }

    /// Installs the table, replacing any earlier version. Returns whether anything changed.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub async fn install(&self, table: &Table) -> Result<bool, DataPlaneError> {
        match &self.backend {
            PlaneBackend::Ipvs(ipvs) => ipvs.apply(table).await,
            PlaneBackend::Nftables(nft) => nft.apply(table).await,
        }
    }

    /// Removes the table if present, leaving all others untouched.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub async fn remove(&self, table: &Table) -> Result<(), DataPlaneError> {
        match &self.backend {
            PlaneBackend::Ipvs(ipvs) => ipvs.remove(table).await,
            PlaneBackend::Nftables(nft) => nft.remove(table).await,
        }
    }

    /// Whether the kernel has exactly this table.
    ///
    /// # Errors
    /// Fails if the kernel cannot be queried.
    pub async fn is_installed(&self, table: &Table) -> Result<bool, DataPlaneError> {
        match &self.backend {
            PlaneBackend::Ipvs(ipvs) => ipvs.is_applied(table).await,
            PlaneBackend::Nftables(nft) => nft.is_applied(table).await,
        }
    }

    /// Returns once another program has removed the table. Firewalls do that only to nftables.
    pub(super) async fn await_removal(&self, table: &Table) {
        match &self.backend {
            PlaneBackend::Ipvs(_) => std::future::pending().await,
            PlaneBackend::Nftables(_) => NftPlane::await_removal(table).await,
        }
    }

    /// Returns the active connections of each server, in the order of `table.servers`.
    ///
    /// # Errors
    /// Fails if the kernel cannot be queried.
    pub async fn connections(&self, table: &Table) -> Result<Vec<u32>, DataPlaneError> {
        match &self.backend {
            PlaneBackend::Ipvs(ipvs) => ipvs.connections(table).await,
            PlaneBackend::Nftables(nft) => nft.connections(table).await,
        }
    }

    /// Whether connection synchronization is supported.
    pub fn supports_sync(&self) -> bool {
        matches!(self.backend, PlaneBackend::Ipvs(_))
    }

    /// Configures connection synchronization for the given roles. If no role is given, stops
    /// synchronization. The setting applies to all virtual servers of a network namespace.
    ///
    /// # Errors
    /// Returns the kernel's error. Always fails with nftables.
    pub async fn configure_sync(
        &self,
        sync: &SyncDaemon,
        roles: SyncRoles,
    ) -> Result<(), DataPlaneError> {
        match &self.backend {
            PlaneBackend::Ipvs(ipvs) => ipvs.configure_sync(sync, roles).await,
            PlaneBackend::Nftables(_) => Err(DataPlaneError::Missing(SYNC_UNSUPPORTED.to_owned())),
        }
    }
}
