//! The messages of `proto/progress.proto`. They are not in `wire`, whose types are released.

#![allow(unreachable_pub, reason = "generated")]

include!(concat!(env!("OUT_DIR"), "/systole.progress.v1.rs"));
