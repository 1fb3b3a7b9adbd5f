//! Stops may queue behind one lock, as the agents of one storage tool do. While other stops keep
//! completing, a stop's timeout therefore begins again.

use std::time::Duration;

use tokio::sync::watch;

use crate::clock::timeout_excluding_stalls;
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{ExecStatus, OcfExit, Standard, Verb, span};

/// The coordinator gives an action up when `cluster-delay`, by default 60 s, has passed after its timeout.
pub(super) const MAX_EXTENSION_MS: u64 = 50_000;
/// A quicker stop has held up no other.
const MIN_RUN_MS: u64 = 500;

/// Announces each slow stop that has succeeded on this node.
#[derive(Debug, Clone, Default)]
pub(super) struct StopProgress(watch::Sender<()>);

/// The timeout of one stop.
pub(super) struct StopTimer {
    progress: watch::Receiver<()>,
    timeout_ms: u64,
}

impl StopProgress {
    /// Takes over the timeout of a call, if it is the stop of a script.
    pub(super) fn take_timeout(&self, call: &mut Invocation) -> Option<StopTimer> {
        let is_script = matches!(call.agent.standard(), Standard::Ocf | Standard::Lsb)
            && call.agent.provider.as_deref() != Some("systole");
        (call.task == Verb::Stop && is_script).then(|| {
            let timeout_ms = call.timeout_ms;
            call.timeout_ms += MAX_EXTENSION_MS;
            StopTimer {
                progress: self.0.subscribe(),
                timeout_ms,
            }
        })
    }

    pub(super) fn note(&self, task: &Verb, outcome: &Outcome) {
        let is_ok = outcome.status == ExecStatus::Done && outcome.rc == OcfExit::OK;
        if *task == Verb::Stop && is_ok && outcome.run_ms >= MIN_RUN_MS {
            self.0.send_replace(());
        }
    }
}

impl StopTimer {
    /// Returns the outcome once a whole timeout has passed without progress.
    pub(super) async fn expired(mut self) -> Outcome {
        let limit = Duration::from_millis(self.timeout_ms);
        while let Some(Ok(())) = timeout_excluding_stalls(limit, self.progress.changed()).await {}
        let reason = format!(
            "Resource agent did not complete within {}",
            span::readable(self.timeout_ms)
        );
        Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, reason)
    }
}
