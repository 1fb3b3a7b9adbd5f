//! The checks that the recorded cases (`main.rs`) and the random CIBs of `tests/fuzzing` share.

#![allow(clippy::unwrap_used, missing_docs, reason = "test code")]

pub mod compare;
pub mod excerpts;
