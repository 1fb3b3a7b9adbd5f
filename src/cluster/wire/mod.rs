//! Protobuf messages, which are compatible across releases.
//!
//! Inputs: the files in `proto/`, at build time.
//! Outputs: a type for each message, which the owning module converts to its own types.
//! Side effects: none.

/// Run leases.
pub mod lease {
    include!(concat!(env!("OUT_DIR"), "/systole.lease.v1.rs"));
}

/// The Raft log and other on-disk data.
#[allow(
    clippy::large_enum_variant,
    reason = "generated; a message is destructured as soon as it is read"
)]
#[expect(
    missing_docs,
    reason = "documented in `proto/` where the name is not enough"
)]
pub mod store {
    include!(concat!(env!("OUT_DIR"), "/systole.store.v1.rs"));
}
