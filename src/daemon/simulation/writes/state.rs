//! Writes and commands that await a response.

use crate::node::reports::ReportBatch;
use crate::terms::{NodeId, Term};
use crate::{attributes, coordinator, executor};
use tokio::task::AbortHandle;
use uuid::Uuid;

/// A write's client and sequence number.
pub(in crate::simulation) type WriteKey = (Uuid, u64);

#[derive(Clone, Copy)]
pub(super) enum WriteKind {
    Report,
    Node,
    Other,
}

/// The component that waits for a write's result.
#[derive(Debug)]
pub(in crate::simulation) enum Waiter {
    Coordinator(coordinator::WriteId),
    Attributes(attributes::WriteId),
    Reports(ReportBatch),
    Client,
}

/// A write that has no response yet.
#[derive(Debug)]
pub(in crate::simulation) struct PendingWrite {
    pub(in crate::simulation) waiter: Waiter,
    pub(super) task: AbortHandle,
}

/// A command that its target has not accepted yet.
#[derive(Debug)]
pub(in crate::simulation) struct Delivery {
    pub(super) to: NodeId,
    pub(super) incarnation: u64,
    pub(super) is_for_remote: bool,
    pub(super) term: Term,
    pub(super) command: executor::Command,
    pub(super) retry_at: u64,
    pub(super) rejections: u32,
}
