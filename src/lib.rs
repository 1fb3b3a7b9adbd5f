//! Systole, a high-availability cluster resource manager. This crate only re-exports the crates
//! below `src/`; ARCHITECTURE.md describes them.

#[cfg(not(doc))]
mod released;

pub use current::*;
#[cfg(not(doc))]
pub use released::{
    alerts, attributes, balance, blocks, cib, cli, clock, coordinator, counts, daemon, demo,
    executor, fencer, files, graph, language, net, policy, presence, process, raft, rpc, sbd,
    simulate, terms, vip, vrrp, web,
};

#[allow(
    unused_imports,
    unreachable_pub,
    reason = "`released` shadows most of these outside the documentation"
)]
mod current {
    pub use systole_cluster::{
        agents, alerts, attributes, coordinator, executor, fencer, node, presence, raft, rpc, sbd,
        wire,
    };
    pub use systole_core::{cib, graph, language, policy, seeded, simulate, terms, xml};
    pub use systole_daemon as daemon;
    pub use systole_host::{balance, blocks, clock, counts, files, net, process, vip, vrrp};
    pub use systole_lab as demo;
    pub use systole_web as web;

    /// The command-line interface, and the administration layer below it.
    pub mod cli {
        pub use systole_admin::{
            access, bootstrap, failure, links, out, scheduler_inputs, schemas, show,
        };
        pub use systole_cli::{
            args, cmd, completions, dispatch, entry, man, prompt, shell, tools, watch,
        };
    }
}
