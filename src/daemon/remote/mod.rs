//! Remote nodes: machines that run resources without being cluster members.
//!
//! Inputs: operations on connection resources (`ocf:pacemaker:remote`), commands for remote nodes,
//! messages from remote nodes.
//! Outputs: results of those operations; CIB writes of the remote nodes' results; responses to
//! clients on remote nodes.
//! Side effects: the same as the daemon's.
//!
//! ```text
//!   coordinator ─command─► host of the connection ──────► `systole remote`: executor, agents
//!                               │      ▲                        │
//!         CIB ◄──results────────┘      └──results, client requests
//! ```
//!
//! The remote node accepts commands only from the connection with the highest stamp: the term,
//! transition and action number of the command that opened the connection (`session.rs`). A host's
//! writes on the remote node's behalf apply only while the CIB records that host's stamp
//! (`write.rs`).

mod driver;
mod key_updates;
pub(super) mod machine;
mod node;
mod pid1;
mod proxy;
pub(super) mod session;
mod settings;
pub(super) mod types;
pub(super) mod write;

pub(super) use driver::{RemoteConnections, Settings};
pub use node::{RemoteArgs, RemoteJoinArgs, called_as, join, run};
pub(super) use proxy::serve as serve_tools;
pub(super) use types::RemoteReports;
pub(super) use write::{remote_node_hosts, status_location};
