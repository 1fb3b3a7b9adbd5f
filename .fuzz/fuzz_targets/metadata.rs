//! Agent output: metadata and exit reasons.
#![no_main]

use libfuzzer_sys::fuzz_target;
use systole_protocol::executor::agent::{metadata, ocf};

fuzz_target!(|output: &str| {
    let _ = metadata::parse(output);
    let _ = ocf::exit_reason(output);
});
