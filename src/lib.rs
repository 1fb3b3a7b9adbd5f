//! Systole, a high-availability cluster resource manager.
//!
//! | Task | Modules |
//! |---|---|
//! | Read and change a CIB | [`cib`], [`xml`], [`terms`] |
//! | Parse and print crm shell syntax | [`language`] |
//! | Compute what the cluster would do | [`policy`], [`graph`], [`simulate`] |
//! | Query or change a running cluster | [`cli::access`], [`cli::failure`], [`rpc`] |
//!
//! `docs/library.md` has an example.

pub use systole_core::{cib, graph, language, policy, simulate, terms, xml};

/// Access to a cluster or a CIB file, as the command-line tools have it.
pub mod cli {
    pub use systole_admin::{access, failure};
}

/// The admin protocol: the requests that a node's daemon accepts on its socket, and its responses.
pub mod rpc {
    pub use systole_protocol::rpc::{
        AdminCall, AdminRequest, AdminResponse, CertificateSummary, ChangeNotice, Client,
        ClusterStatus, Error, PathState, PathStatus, Paths, Question, UnconfirmedChangeInfo,
        call_all_blocking, call_blocking,
    };
}
