//! What the test programs and the crates' unit tests share. It depends on no crate of the product.

#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    missing_docs,
    reason = "test code: it starts programs, waits in real time, and fails by panicking"
)]

use std::path::Path;

pub mod fixtures;
pub mod guide;
pub mod loopback;
pub mod metric_lines;
pub mod page;
pub mod released;
pub mod rng;
pub mod wait;

/// Returns the top directory of the checkout.
pub fn repository() -> &'static Path {
    let mut parents = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    parents.nth(2).expect("this crate is in tests/support")
}
