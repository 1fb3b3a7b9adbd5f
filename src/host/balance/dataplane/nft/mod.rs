//! nftables data plane, for kernels without IPVS. There is one table per resource and address
//! family, replaced atomically.
//!
//! Inputs: a `Table`; the output of `nft list`.
//!
//! Outputs: one `nft` transaction.
//!
//! Side effects: runs `nft`; reads and deletes conntrack entries over netlink.

mod conntrack;
mod set_counts;
mod slots;
mod text;
mod transaction;

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::DataPlaneError;
use crate::balance::table::Table;
use crate::net::link::RouteNetlink;
use crate::net::nft::{Nft as Program, NftError};
use text::{Family, FamilyTable};
use transaction::NftTransaction;

/// Poll interval and maximum number of polls for a table that is being written.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_POLLS: u32 = 20;

pub(super) use text::unsupported_features;

/// The nftables data plane, driven through `nft`.
#[derive(Debug)]
pub(super) struct NftPlane {
    program: Program,
}

impl NftPlane {
    pub(super) async fn detect() -> Result<Self, DataPlaneError> {
        let missing = |e| DataPlaneError::Missing(format!("{e}, or load the module ip_vs"));
        let program = Program::find().map_err(missing)?;
        // Query one table, which need not exist: listing all tables makes `nft` read every rule.
        match program.ask(&["list", "table", "ip", "systole"]).await {
            Ok(_) => Ok(Self { program }),
            Err(e) if e.is_absent() => Ok(Self { program }),
            Err(NftError::Refused(cause)) => Err(DataPlaneError::Missing(format!(
                "the kernel has no nftables ({cause}); load the module nf_tables or ip_vs"
            ))),
            Err(other) => Err(nft_error("query the kernel for nftables", other)),
        }
    }

    pub(super) async fn apply(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let here = local_addresses().await?;
        let name = text::nft_table_name(&table.name);
        let mut differed = false;
        for family in Family::BOTH {
            let part = text::build_family_table(table, family, &here);
            let listed = self.list(family, &name).await?;
            if transaction::is_sealed(part.as_ref(), listed.as_deref()) {
                continue;
            }
            differed = true;
            let change = NftTransaction::new(&name, family, part.as_ref(), listed.as_deref());
            let what = format!("set table {} {name}", family.keyword());
            let done = self.program.apply(change.text()).await;
            done.map_err(|e| nft_error(&what, e))?;
            let Some(part) = &part else { continue };
            // Directly routed connections are not tracked.
            if !text::uses_direct_routing(table) {
                let gone =
                    transaction::removed_servers(listed.as_deref().unwrap_or_default(), part);
                let forgotten = conntrack::delete_connections(table, family, &gone).await;
                forgotten
                    .map_err(|e| conntrack_error("close connections to removed servers", &e))?;
            }
            self.seal(&name, part).await?;
        }
        Ok(differed)
    }

    /// Adds the seal: an empty chain whose name is a digest of the table (see `transaction`).
    async fn seal(&self, name: &str, part: &FamilyTable) -> Result<(), DataPlaneError> {
        let family = part.family;
        let Some(listed) = self.list(family, name).await? else {
            return Err(DataPlaneError::Refused {
                what: format!("set table {} {name}", family.keyword()),
                cause: "another process deleted the table concurrently".to_owned(),
            });
        };
        let seal = transaction::seal_chain_name(part, &listed);
        let what = format!(
            "add the checksum chain to table {} {name}",
            family.keyword()
        );
        let args = ["add", "chain", family.keyword(), name, &seal];
        self.run_nft(&what, &args).await.map(drop)
    }

    pub(super) async fn remove(&self, table: &Table) -> Result<(), DataPlaneError> {
        let name = text::nft_table_name(&table.name);
        for family in Family::BOTH {
            if self.list(family, &name).await?.is_some() {
                let what = format!("delete table {} {name}", family.keyword());
                let args = ["delete", "table", family.keyword(), &name];
                self.run_nft(&what, &args).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn is_applied(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let here = local_addresses().await?;
        let name = text::nft_table_name(&table.name);
        for family in Family::BOTH {
            let part = text::build_family_table(table, family, &here);
            let mut listed = self.list(family, &name).await?;
            for _ in 0..MAX_POLLS {
                if !listed.as_deref().is_some_and(transaction::is_unfinished) {
                    break;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                listed = self.list(family, &name).await?;
            }
            if !transaction::is_sealed(part.as_ref(), listed.as_deref()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn connections(&self, table: &Table) -> Result<Vec<u32>, DataPlaneError> {
        if !text::uses_direct_routing(table) {
            let counts = conntrack::count_connections(table).await;
            return counts.map_err(|e| conntrack_error("count connections", &e));
        }
        let name = text::nft_table_name(&table.name);
        let mut counts = vec![0; table.servers.len()];
        for family in Family::BOTH {
            if self.list(family, &name).await?.is_none() {
                continue;
            }
            let what = format!("list connections of table {} {name}", family.keyword());
            let args = ["-j", "list", "table", family.keyword(), &name];
            let listed = self.run_nft(&what, &args).await?;
            let remembered = set_counts::parse_set_counts(&listed);
            let remembered = remembered.map_err(|cause| DataPlaneError::Refused { what, cause })?;
            for (server, count) in table.servers.iter().zip(&mut counts) {
                *count += remembered
                    .get(&text::connection_set_name(server))
                    .copied()
                    .unwrap_or(0);
            }
        }
        Ok(counts)
    }

    /// Lists a table without set elements. Returns `None` if it does not exist.
    async fn list(&self, family: Family, name: &str) -> Result<Option<String>, DataPlaneError> {
        let what = format!("list table {} {name}", family.keyword());
        let args = ["-s", "-t", "-n", "list", "table", family.keyword(), name];
        match self.program.ask(&args).await {
            Ok(listed) => Ok(Some(listed)),
            Err(e) if e.is_absent() => Ok(None),
            Err(e) => Err(nft_error(&what, e)),
        }
    }

    async fn run_nft(&self, what: &str, args: &[&str]) -> Result<String, DataPlaneError> {
        let told = self.program.ask(args).await;
        told.map_err(|e| nft_error(what, e))
    }
}

fn nft_error(what: &str, error: NftError) -> DataPlaneError {
    match error {
        NftError::Permission => DataPlaneError::Permission(what.to_owned()),
        other => DataPlaneError::Refused {
            what: what.to_owned(),
            cause: other.to_string(),
        },
    }
}

fn conntrack_error(what: &str, error: &io::Error) -> DataPlaneError {
    if error.kind() == io::ErrorKind::PermissionDenied {
        return DataPlaneError::Permission(what.to_owned());
    }
    DataPlaneError::Refused {
        what: what.to_owned(),
        cause: format!("connection tracking: {error}"),
    }
}

/// Returns the local addresses.
async fn local_addresses() -> Result<Vec<IpAddr>, DataPlaneError> {
    let refused = |e: crate::net::link::LinkError| DataPlaneError::Refused {
        what: "list the local addresses".to_owned(),
        cause: e.to_string(),
    };
    let kernel = RouteNetlink::connect().map_err(refused)?;
    let seen = kernel.seen(None).await.map_err(refused)?;
    Ok(seen.addresses.iter().map(|a| a.ip).collect())
}
