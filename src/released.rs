//! Everything that the library exports, listed by name, so that a new `pub` item of an inner crate
//! is not exported by accident. Hidden aliases keep the names of earlier releases.

#![allow(
    clippy::module_inception,
    reason = "a file with one module has its name"
)]

pub(crate) mod cli;
pub(crate) mod cluster;
pub(crate) mod core;
pub(crate) mod host;
pub(crate) mod policy;
mod presence_machine;
pub(crate) mod programs;
pub(crate) mod rpc;
