//! Systole, a high-availability cluster resource manager.
//!
//! | Task | Modules |
//! |---|---|
//! | Read and change a CIB | [`cib`], [`xml`], [`terms`] |
//! | Parse and print crm shell syntax | [`language`] |
//! | Compute what the cluster would do | [`policy`], [`graph`], [`simulate`] |
//! | Query or change a running cluster | [`cli::access`] |
//!
//! The other modules are deprecated for use outside Systole. They remain for programs that were
//! written against earlier releases. `docs/library.md` has an example.

mod released;

pub use released::cli::cli;
pub use released::cluster::{
    agents, alerts, attributes, coordinator, executor, fencer, node, presence, raft, sbd, wire,
};
pub use released::core::{cib, graph, language, seeded, simulate, terms, xml};
pub use released::host::{balance, blocks, clock, counts, files, net, process, vip, vrrp};
pub use released::policy::policy;
pub use released::programs::{daemon, demo, web};
pub use released::rpc::rpc;
#[doc(hidden)]
pub use systole_core::typed_index;
