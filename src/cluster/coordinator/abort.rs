//! Transition aborts: why a transition stops early and what happens next. In-flight actions are not
//! interrupted; pending actions are not started. // rules/cluster §10.1

/// What happens once the current transition has no actions in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Completion {
    /// Rerun the policy engine to confirm the result if the transition executed a real action.
    /// Otherwise, go idle.
    Done,
    /// Go idle without rerunning the policy engine.
    Stop,
    /// Rerun the policy engine.
    Restart,
}

/// A request to abort the current transition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Abort {
    /// Synapses with a lower priority are not started.
    pub priority: i64,
    /// What happens after the transition ends.
    pub completion: Completion,
    /// The abort reason, in Pacemaker's wording.
    pub text: &'static str,
}

impl Abort {
    /// Aborts all pending actions and reruns the policy engine.
    pub fn restart(text: &'static str) -> Self {
        Self {
            priority: crate::coordinator::walk::ABORT_ALL_PRIORITY,
            completion: Completion::Restart,
            text,
        }
    }

    /// Aborts all pending actions; the policy engine does not run until the next event.
    pub fn stop(text: &'static str) -> Self {
        Self {
            completion: Completion::Stop,
            ..Self::restart(text)
        }
    }

    /// Merges a second abort into this one, keeping the higher priority and the greater
    /// `Completion` value.
    pub fn join(&mut self, other: Self) {
        if other.priority > self.priority {
            self.priority = other.priority;
            self.text = other.text;
        }
        self.completion = self.completion.max(other.completion);
    }
}
