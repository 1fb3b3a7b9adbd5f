//! Chooses whether an action runs inside the daemon or as a process.

use std::path::Path;

use systole_host::in_process;

use crate::attributes::{AttributeResponse, Request, driver::Handle};
use crate::process::{self, ProcessOutput, ProcessSpec};

pub(super) async fn run(
    attributes: Option<Handle>,
    spec: ProcessSpec,
    stop: impl Future<Output = ()>,
) -> ProcessOutput {
    if let Some(attributes) = attributes
        && is_bundled_check(&spec.program)
    {
        let read = |name| read_attribute(attributes, name);
        return Box::pin(in_process::check::run(spec, read, stop)).await;
    }
    let mut stop = std::pin::pin!(stop);
    match in_process::run(&spec, &mut stop).await {
        Some(output) => output,
        None => process::run(spec, stop).await,
    }
}

/// False for an edited or upgraded script, whose state file may differ.
fn is_bundled_check(program: &Path) -> bool {
    program.ends_with("systole/check")
        && std::fs::read_to_string(program)
            .is_ok_and(|text| crate::agents::OCF.contains(&("check", &text)))
}

async fn read_attribute(attributes: Handle, name: String) -> Option<String> {
    let query = Request::Query {
        name,
        node: None,
        all: false,
    };
    match attributes.request(query).await? {
        AttributeResponse::Values(mut values) => values.pop().map(|(_, value)| value),
        _ => None,
    }
}
