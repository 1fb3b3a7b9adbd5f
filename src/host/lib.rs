//! Host-level facilities that do not depend on the cluster: time, files, processes and the native
//! resource agents. Each module imports only those listed above it.

pub use systole_core::{cib, graph, language, policy, seeded, simulate, terms, xml};

pub mod clock;
pub mod control_socket;
pub mod counts;
pub mod crypto;
pub mod files;

pub mod process;

pub mod ocf;

pub mod blocks;

pub mod net;

pub mod vip;

#[doc(hidden)]
pub mod pair_control;

pub mod keepalived;

pub mod vrrp;

pub mod balance;

#[doc(hidden)]
pub mod pair;

#[doc(hidden)]
pub mod in_process;

#[doc(hidden)]
pub mod health_check;
#[doc(hidden)]
pub mod kernel_events;

#[cfg(test)]
use systole_test_support::fixtures;
