//! nftables data plane, for kernels without IPVS. There is one table per resource and address
//! family, replaced atomically.
//!
//! Inputs: a `Table`; the output of `nft list`.
//!
//! Outputs: one `nft` transaction.
//!
//! Side effects: runs `nft`; reads and deletes conntrack entries over netlink.

mod batch;
mod conntrack;
mod removal;
mod set_counts;
mod slots;
mod text;
mod transaction;

use std::io;
use std::time::Duration;

use super::DataPlaneError;
use crate::balance::machine::LocalAddress;
use crate::balance::table::Table;
use crate::net::link::RouteNetlink;
use crate::net::nf_tables::NfTables;
use crate::net::nft::{Nft as Program, NftError};
use batch::NftBatcher;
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
    batcher: Box<NftBatcher>,
    dumps: Box<conntrack::SharedDumps>,
}

impl NftPlane {
    /// Returns once another program has removed the table.
    pub(super) async fn await_removal(table: &Table) {
        removal::await_removal(&text::nft_table_name(&table.name)).await;
    }

    pub(super) async fn detect() -> Result<Self, DataPlaneError> {
        let missing = |e| DataPlaneError::Missing(format!("{e}, or load the module ip_vs"));
        let program = Program::find().map_err(missing)?;
        match NfTables::open().and_then(|mut it| it.generation().map(|_| it)) {
            Ok(netlink) => Ok(Self {
                dumps: Box::default(),
                batcher: Box::new(NftBatcher::new(program.clone(), netlink)),
                program,
            }),
            Err(e) if e.kind() == io::ErrorKind::PermissionDenied => Err(
                DataPlaneError::Permission("query the kernel for nftables".to_owned()),
            ),
            Err(cause) => Err(DataPlaneError::Missing(format!(
                "the kernel has no nftables ({cause}); load the module nf_tables or ip_vs"
            ))),
        }
    }

    pub(super) async fn apply(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let local = local_addresses().await?;
        let name = text::nft_table_name(&table.name);
        let mut changed = false;
        for family in Family::BOTH {
            let family_table = text::build_family_table(table, family, &local);
            let listed = self.list(family, &name).await?;
            if transaction::is_sealed(family_table.as_ref(), listed.as_deref()) {
                continue;
            }
            changed = true;
            let change =
                NftTransaction::new(&name, family, family_table.as_ref(), listed.as_deref());
            let operation = format!("set table {} {name}", family.keyword());
            let result = self.batcher.apply(change.text()).await;
            result.map_err(|e| nft_error(&operation, e))?;
            let Some(family_table) = &family_table else {
                continue;
            };
            // Directly routed connections are not tracked.
            if !text::uses_direct_routing(table) {
                let removed = transaction::removed_servers(
                    listed.as_deref().unwrap_or_default(),
                    family_table,
                );
                let deleted =
                    conntrack::delete_connections(&self.dumps, table, family, &removed).await;
                deleted.map_err(|e| conntrack_error("close connections to removed servers", &e))?;
            }
            self.seal(&name, family_table).await?;
        }
        Ok(changed)
    }

    /// Adds the seal: an empty chain whose name is a digest of the table (see `transaction`).
    async fn seal(&self, name: &str, family_table: &FamilyTable) -> Result<(), DataPlaneError> {
        let family = family_table.family;
        let Some(listed) = self.list(family, name).await? else {
            return Err(DataPlaneError::Refused {
                what: format!("set table {} {name}", family.keyword()),
                cause: "another process deleted the table concurrently".to_owned(),
            });
        };
        let seal = transaction::seal_chain_name(family_table, &listed);
        let operation = format!(
            "add the checksum chain to table {} {name}",
            family.keyword()
        );
        let script = format!("add chain {} {name} {seal}\n", family.keyword());
        self.batcher
            .apply(script)
            .await
            .map_err(|e| nft_error(&operation, e))
    }

    pub(super) async fn remove(&self, table: &Table) -> Result<(), DataPlaneError> {
        let name = text::nft_table_name(&table.name);
        for family in Family::BOTH {
            if self.list(family, &name).await?.is_some() {
                let operation = format!("delete table {} {name}", family.keyword());
                let deleted = self.batcher.apply(format!("{operation}\n")).await;
                deleted.map_err(|e| nft_error(&operation, e))?;
            }
        }
        Ok(())
    }

    pub(super) async fn is_applied(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let local = local_addresses().await?;
        let name = text::nft_table_name(&table.name);
        for family in Family::BOTH {
            let family_table = text::build_family_table(table, family, &local);
            let mut listed = self.list(family, &name).await?;
            for _ in 0..MAX_POLLS {
                if !listed.as_deref().is_some_and(transaction::is_unfinished) {
                    break;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                listed = self.list(family, &name).await?;
            }
            if !transaction::is_sealed(family_table.as_ref(), listed.as_deref()) {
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
            let operation = format!("list connections of table {} {name}", family.keyword());
            let args = ["-j", "list", "table", family.keyword(), &name];
            let listed = self.run_nft(&operation, &args).await?;
            let set_sizes = set_counts::parse_set_counts(&listed);
            let set_sizes = set_sizes.map_err(|cause| DataPlaneError::Refused {
                what: operation,
                cause,
            })?;
            for (server, count) in table.servers.iter().zip(&mut counts) {
                *count += set_sizes
                    .get(&text::connection_set_name(server))
                    .copied()
                    .unwrap_or(0);
            }
        }
        Ok(counts)
    }

    /// Lists a table without set elements. Returns `None` if it does not exist.
    async fn list(&self, family: Family, name: &str) -> Result<Option<String>, DataPlaneError> {
        let operation = format!("list table {} {name}", family.keyword());
        let listed = self.batcher.list((family, name.to_owned())).await;
        listed.map_err(|e| nft_error(&operation, e))
    }

    async fn run_nft(&self, operation: &str, args: &[&str]) -> Result<String, DataPlaneError> {
        let result = self.program.query(args).await;
        result.map_err(|e| nft_error(operation, e))
    }
}

fn nft_error(operation: &str, error: NftError) -> DataPlaneError {
    match error {
        NftError::Permission => DataPlaneError::Permission(operation.to_owned()),
        other => DataPlaneError::Refused {
            what: operation.to_owned(),
            cause: other.to_string(),
        },
    }
}

fn conntrack_error(operation: &str, error: &io::Error) -> DataPlaneError {
    if error.kind() == io::ErrorKind::PermissionDenied {
        return DataPlaneError::Permission(operation.to_owned());
    }
    DataPlaneError::Refused {
        what: operation.to_owned(),
        cause: format!("connection tracking: {error}"),
    }
}

/// Returns the local addresses.
async fn local_addresses() -> Result<Vec<LocalAddress>, DataPlaneError> {
    let to_error = |e: crate::net::link::LinkError| DataPlaneError::Refused {
        what: "list the local addresses".to_owned(),
        cause: e.to_string(),
    };
    let netlink = RouteNetlink::connect().map_err(to_error)?;
    let snapshot = netlink.snapshot(None).await.map_err(to_error)?;
    Ok(LocalAddress::list(&snapshot))
}
