//! Derives the coordinator's authority from three inputs: the lease, the Raft leadership, and
//! whether this node has applied all log entries of earlier terms.

use crate::clock::Mono;
use crate::coordinator::CommandAuthority;
use crate::raft::Leadership;
use crate::seeded::{Bug, seeded};
use crate::terms::Term;

/// The inputs that determine the authority.
#[derive(Debug, Clone)]
pub(crate) struct AuthorityInputs {
    /// When this daemon started.
    pub(crate) started: Mono,
    /// Whether the lease is held; `None` before the first lease.
    pub(crate) held: Option<bool>,
    /// The incarnation that holds the newest lease. Results are attributed to this incarnation.
    /// `None` before the first lease.
    pub(crate) incarnation: Option<u64>,
    /// The Raft leadership.
    pub(crate) leadership: Leadership,
    /// The newest term in which this node, as leader, is known to have applied all entries of
    /// earlier terms.
    pub(crate) caught_up: Option<Term>,
    /// How long a daemon that has never held a lease waits before it considers itself partitioned.
    pub(crate) first_lease_timeout_ms: u64,
    /// Whether this node runs resources.
    pub(crate) runs_resources: bool,
    /// Whether this node is shutting down and cannot request a graceful shutdown from the cluster.
    pub(crate) leaving_without_cluster: bool,
    /// Set in two-node mode while it is unknown which node is down. Local resources then keep
    /// running, and nothing is scheduled.
    pub(crate) undecided: bool,
}

impl AuthorityInputs {
    /// Returns the resulting authority.
    pub(crate) fn authority(&self, now: Mono) -> CommandAuthority {
        let term = self.leadership.term;
        let is_isolated = match self.held {
            Some(held) => !held,
            // This daemon has never held a lease. Once the timeout has passed, any lease of an
            // earlier daemon has expired. The resources that the earlier daemon left running are
            // then no longer covered by a lease.
            None => now.since(self.started) >= self.first_lease_timeout_ms,
        };
        if is_isolated && self.undecided && !self.leaving_without_cluster {
            return CommandAuthority::None;
        }
        if self.leaving_without_cluster || is_isolated && !seeded(Bug::AloneKeepsRunning) {
            return if self.runs_resources {
                CommandAuthority::Alone(term)
            } else {
                CommandAuthority::None
            };
        }
        if self.held == Some(true) && self.leadership.mine && self.caught_up == Some(term) {
            return CommandAuthority::Leader(term);
        }
        CommandAuthority::None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn authority_inputs() -> AuthorityInputs {
        AuthorityInputs {
            started: Mono(1_000),
            held: None,
            incarnation: None,
            leadership: Leadership::default(),
            caught_up: None,
            first_lease_timeout_ms: 2_000,
            runs_resources: true,
            leaving_without_cluster: false,
            undecided: false,
        }
    }

    #[test]
    fn partitioned_node_in_two_node_mode_waits_for_proof() {
        let mut inputs = authority_inputs();
        (inputs.held, inputs.undecided) = (Some(false), true);
        assert_eq!(inputs.authority(Mono(1_100)), CommandAuthority::None);
        inputs.leaving_without_cluster = true;
        assert_eq!(
            inputs.authority(Mono(1_100)),
            CommandAuthority::Alone(Term(0))
        );
    }

    #[test]
    fn leader_has_no_authority_until_caught_up() {
        let mut inputs = authority_inputs();
        inputs.held = Some(true);
        inputs.leadership = Leadership {
            term: Term(4),
            leader: None,
            mine: true,
        };
        assert_eq!(inputs.authority(Mono(1_100)), CommandAuthority::None);
        inputs.caught_up = Some(Term(3));
        assert_eq!(inputs.authority(Mono(1_100)), CommandAuthority::None);
        inputs.caught_up = Some(Term(4));
        assert_eq!(
            inputs.authority(Mono(1_100)),
            CommandAuthority::Leader(Term(4))
        );
    }

    #[test]
    fn a_lost_lease_outweighs_leadership() {
        let mut inputs = authority_inputs();
        inputs.leadership = Leadership {
            term: Term(4),
            leader: None,
            mine: true,
        };
        inputs.caught_up = Some(Term(4));
        inputs.held = Some(false);
        assert_eq!(
            inputs.authority(Mono(1_100)),
            CommandAuthority::Alone(Term(4))
        );
    }

    #[test]
    fn daemon_without_first_lease_acts_alone_after_timeout() {
        let inputs = authority_inputs();
        assert_eq!(inputs.authority(Mono(2_900)), CommandAuthority::None);
        assert_eq!(
            inputs.authority(Mono(3_000)),
            CommandAuthority::Alone(Term(0))
        );
    }

    #[test]
    fn witness_has_no_authority_without_quorum() {
        let mut inputs = authority_inputs();
        inputs.runs_resources = false;
        inputs.held = Some(false);
        assert_eq!(inputs.authority(Mono(9_000)), CommandAuthority::None);
    }
}
