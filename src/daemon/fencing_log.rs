//! Writes the fencer's log entries as lifecycle transitions.

use std::time::Duration;

use crate::clock::wall_s;
use crate::fencer::FencingOrder;
use crate::fencer::driver::LogWriter;
use crate::fencer::log::LogWrite;
use crate::lifecycle::{FencingRequest, Transition};
use crate::presence;
use crate::raft::{self, ClientWrite, Raft};

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns how the cluster orders a fencing that begins now.
pub(crate) fn order(raft: &Raft) -> FencingOrder {
    FencingOrder::of_cluster(raft.two_node().is_some())
}

/// Retries a write until the log has decided, and returns whether it was accepted. `incarnation` is
/// this node's.
pub(crate) async fn write(raft: &Raft, write: &LogWrite, incarnation: u64) -> bool {
    let (LogWrite::Open(entry) | LogWrite::Close(entry)) = write;
    let (op, requester) = (entry.op.to_string(), raft.node());
    let member = raft
        .local()
        .member_named(entry.target.as_str())
        .map(|it| it.id);
    let run = entry
        .run
        .map(|it| (format!("{op}.{requester}.{}", it.number), it));
    let transition = match (write, run) {
        (LogWrite::Open(_), None) => Transition::Request(op, member),
        (LogWrite::Open(_), Some((id, run))) => {
            let request = |target| FencingRequest {
                target,
                requester,
                incarnation,
                timeout_ms: run.timeout_ms,
                holds: run.holds,
            };
            match (entry.term, member.map(request)) {
                (Some(_), request) => Transition::Arm(op, request.map(|it| (id, it))),
                (None, Some(request)) => Transition::BeginFencing(id, request),
                (None, None) => return true,
            }
        }
        (LogWrite::Close(_), Some((id, _))) => Transition::EndFencing(id, None),
        (LogWrite::Close(_), None) => Transition::Withdraw(op),
    };
    let (client, seq) = raft.next_write();
    let write = ClientWrite {
        term: entry.term.filter(|_| matches!(write, LogWrite::Open(_))),
        ..ClientWrite::cib(client, seq, raft::trusted_command(&transition).at(wall_s()))
    };
    loop {
        match raft.write(write.clone()).await {
            Ok(response) => return response.outcome.message().is_none(),
            Err(raft::Error::Stopped(_)) => return false,
            Err(e) => {
                tracing::warn!(error = %e, "failed to record the fencing of {}; retrying: {e}", entry.target)
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// The daemon's [`LogWriter`].
pub(crate) struct Writer(pub(crate) Raft, pub(crate) presence::Handle);

#[async_trait::async_trait]
impl LogWriter for Writer {
    fn order(&self) -> FencingOrder {
        order(&self.0)
    }

    async fn write(&self, entry: &LogWrite) -> bool {
        let incarnation = self.1.snapshot().incarnation;
        write(&self.0, entry, incarnation).await
    }
}
