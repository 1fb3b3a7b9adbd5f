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

use super::PlaneError;
use crate::balance::table::Table;
use crate::net::link::Kernel;
use crate::net::nft::{Nft as Program, NftError};
use text::{Family, Part};
use transaction::Change;

/// Poll interval and maximum number of polls for a table that is being written.
const PAUSE: Duration = Duration::from_millis(50);
const LOOKS: u32 = 20;

pub(super) use text::unsupported;

/// The nftables data plane, driven through `nft`.
#[derive(Debug)]
pub(super) struct Nft {
    program: Program,
}

impl Nft {
    pub(super) async fn find() -> Result<Self, PlaneError> {
        let missing = |e| PlaneError::Missing(format!("{e}, or load the module ip_vs"));
        let program = Program::find().map_err(missing)?;
        // Query one table, which need not exist: listing all tables makes `nft` read every rule.
        match program.ask(&["list", "table", "ip", "systole"]).await {
            Ok(_) => Ok(Self { program }),
            Err(e) if e.is_absent() => Ok(Self { program }),
            Err(NftError::Refused(cause)) => Err(PlaneError::Missing(format!(
                "the kernel has no nftables ({cause}); load the module nf_tables or ip_vs"
            ))),
            Err(other) => Err(failed("query the kernel for nftables", other)),
        }
    }

    pub(super) async fn put(&self, table: &Table) -> Result<bool, PlaneError> {
        let here = here().await?;
        let name = text::name(&table.name);
        let mut differed = false;
        for family in Family::BOTH {
            let part = text::part(table, family, &here);
            let listed = self.list(family, &name).await?;
            if transaction::is_sealed(part.as_ref(), listed.as_deref()) {
                continue;
            }
            differed = true;
            let change = Change::new(&name, family, part.as_ref(), listed.as_deref());
            let what = format!("set table {} {name}", family.word());
            let done = self.program.apply(change.text()).await;
            done.map_err(|e| failed(&what, e))?;
            let Some(part) = &part else { continue };
            // Directly routed connections are not tracked.
            if !text::passes_on(table) {
                let gone = transaction::gone(listed.as_deref().unwrap_or_default(), part);
                let forgotten = conntrack::forget(table, family, &gone).await;
                forgotten.map_err(|e| untracked("close connections to removed servers", &e))?;
            }
            self.seal(&name, part).await?;
        }
        Ok(differed)
    }

    /// Adds the seal that records the table's correct state.
    async fn seal(&self, name: &str, part: &Part) -> Result<(), PlaneError> {
        let family = part.family;
        let Some(listed) = self.list(family, name).await? else {
            return Err(PlaneError::Refused {
                what: format!("set table {} {name}", family.word()),
                cause: "another process deleted the table concurrently".to_owned(),
            });
        };
        let seal = transaction::seal(part, &listed);
        let what = format!("seal table {} {name}", family.word());
        let args = ["add", "chain", family.word(), name, &seal];
        self.ask(&what, &args).await.map(drop)
    }

    pub(super) async fn remove(&self, table: &Table) -> Result<(), PlaneError> {
        let name = text::name(&table.name);
        for family in Family::BOTH {
            if self.list(family, &name).await?.is_some() {
                let what = format!("delete table {} {name}", family.word());
                let args = ["delete", "table", family.word(), &name];
                self.ask(&what, &args).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn holds(&self, table: &Table) -> Result<bool, PlaneError> {
        let here = here().await?;
        let name = text::name(&table.name);
        for family in Family::BOTH {
            let part = text::part(table, family, &here);
            let mut listed = self.list(family, &name).await?;
            for _ in 0..LOOKS {
                if !listed.as_deref().is_some_and(transaction::is_unfinished) {
                    break;
                }
                tokio::time::sleep(PAUSE).await;
                listed = self.list(family, &name).await?;
            }
            if !transaction::is_sealed(part.as_ref(), listed.as_deref()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn connections(&self, table: &Table) -> Result<Vec<u32>, PlaneError> {
        if !text::passes_on(table) {
            let counts = conntrack::count(table).await;
            return counts.map_err(|e| untracked("count connections", &e));
        }
        let name = text::name(&table.name);
        let mut counts = vec![0; table.servers.len()];
        for family in Family::BOTH {
            if self.list(family, &name).await?.is_none() {
                continue;
            }
            let what = format!("list connections of table {} {name}", family.word());
            let args = ["-j", "list", "table", family.word(), &name];
            let listed = self.ask(&what, &args).await?;
            let remembered = set_counts::read(&listed);
            let remembered = remembered.map_err(|cause| PlaneError::Refused { what, cause })?;
            for (server, count) in table.servers.iter().zip(&mut counts) {
                *count += remembered.get(&text::open(server)).copied().unwrap_or(0);
            }
        }
        Ok(counts)
    }

    /// Lists a table without set elements. Returns `None` if it does not exist.
    async fn list(&self, family: Family, name: &str) -> Result<Option<String>, PlaneError> {
        let what = format!("list table {} {name}", family.word());
        let args = ["-s", "-t", "-n", "list", "table", family.word(), name];
        match self.program.ask(&args).await {
            Ok(listed) => Ok(Some(listed)),
            Err(e) if e.is_absent() => Ok(None),
            Err(e) => Err(failed(&what, e)),
        }
    }

    async fn ask(&self, what: &str, args: &[&str]) -> Result<String, PlaneError> {
        let told = self.program.ask(args).await;
        told.map_err(|e| failed(what, e))
    }
}

fn failed(what: &str, error: NftError) -> PlaneError {
    match error {
        NftError::Permission => PlaneError::Permission(what.to_owned()),
        other => PlaneError::Refused {
            what: what.to_owned(),
            cause: other.to_string(),
        },
    }
}

fn untracked(what: &str, error: &io::Error) -> PlaneError {
    if error.kind() == io::ErrorKind::PermissionDenied {
        return PlaneError::Permission(what.to_owned());
    }
    PlaneError::Refused {
        what: what.to_owned(),
        cause: format!("connection tracking: {error}"),
    }
}

/// Returns the local addresses.
async fn here() -> Result<Vec<IpAddr>, PlaneError> {
    let refused = |e: crate::net::link::LinkError| PlaneError::Refused {
        what: "list the local addresses".to_owned(),
        cause: e.to_string(),
    };
    let kernel = Kernel::connect().map_err(refused)?;
    let seen = kernel.seen(None).await.map_err(refused)?;
    Ok(seen.addresses.iter().map(|a| a.ip).collect())
}
