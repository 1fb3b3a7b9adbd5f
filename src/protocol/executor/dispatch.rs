//! Chooses whether an action runs inside the daemon or as a process.

use std::pin::Pin;
use std::sync::Arc;

use systole_host::in_process;

use crate::process::{self, ProcessOutput, ProcessSpec};

type PendingValue = Pin<Box<dyn Future<Output = Option<String>> + Send>>;

/// Reads a transient attribute of the local node.
#[derive(Clone)]
pub struct AttributeReader(pub Arc<dyn Fn(String) -> PendingValue + Send + Sync>);

impl std::fmt::Debug for AttributeReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AttributeReader")
    }
}

pub(super) async fn run(
    attributes: Option<AttributeReader>,
    spec: ProcessSpec,
    stop: impl Future<Output = ()>,
) -> ProcessOutput {
    if let Some(attributes) = attributes
        && in_process::check::is_agent(&spec.program)
    {
        let read = |name| attributes.0(name);
        return Box::pin(in_process::check::run(spec, read, stop)).await;
    }
    let mut stop = std::pin::pin!(stop);
    match in_process::run(&spec, &mut stop).await {
        Some(output) => output,
        None => process::run_action(spec, stop).await,
    }
}
