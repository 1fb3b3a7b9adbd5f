//! Dry run of a cluster change. It writes nothing, so an invalid request from an unauthenticated
//! peer can be rejected without growing the log.

use uuid::Uuid;

use super::dedup::Dedup;
use super::state::{State, apply};
use super::types::{ClientWrite, ClusterChange, Outcome};

impl State {
    /// Returns the outcome that applying `change` to this state would have.
    pub fn dry_run(&self, change: &ClusterChange) -> Outcome {
        let mut state = self.clone();
        let write = ClientWrite::cluster(Uuid::nil(), 1, change.clone());
        let (next, term) = (self.index + 1, self.term);
        let (response, _) = apply(&mut state, &mut Dedup::default(), next, term, write);
        response.outcome
    }
}
