//! Reads of the CIB: excerpts, and queries that no leader can confirm.

use super::Service;
use crate::cib::{self, Cib, Command, Excerpt, Origin};
use crate::outcome::Failure;
use crate::rpc::{self, AdminResponse, Caller};
use crate::terms::CrmExit;
use crate::{coordinator, xml::write::compact};

impl Service {
    /// Returns the CIB that clients read while there is no leader.
    fn unconfirmed_cib(&self) -> Cib {
        let cib = self.local_cib();
        // The loss cannot be committed without the peer.
        match self.unfenced_peer().filter(|_| !self.is_isolated()) {
            Some(peer) => coordinator::with_node_lost(&cib, peer),
            None => cib,
        }
    }

    /// Answers a query from the local view.
    pub(super) fn query(
        &self,
        caller: &Caller,
        command: &Command,
    ) -> Result<AdminResponse, Failure> {
        let (cib, mut command) = (self.unconfirmed_cib(), command.clone());
        caller.set_origin(&mut command.origin, &cib);
        match cib::query(&cib, &command) {
            Ok(Some(element)) => Ok(AdminResponse::Xml(compact(&element))),
            Ok(None) => Ok(AdminResponse::Done),
            Err(e) => Err((e.exit(), e.to_string())),
        }
    }

    /// Returns an excerpt of the CIB that a query would read.
    pub(super) async fn read_excerpt(
        &self,
        caller: &Caller,
        body: serde_json::Value,
    ) -> Result<AdminResponse, Failure> {
        let excerpt: Excerpt =
            serde_json::from_value(body).map_err(|e| (CrmExit::USAGE, e.to_string()))?;
        let cib = tokio::select! {
            biased;
            () = self.await_leader_loss() => self.unconfirmed_cib(),
            state = self.raft.barrier() => {
                let state = state.map_err(rpc::Error::from);
                state.map_err(|e| (e.exit(), e.to_string()))?.cib.clone()
            }
        };
        let mut origin = Origin::default();
        caller.set_origin(&mut origin, &cib);
        let mut cache = self.shared.excerpts.lock().expect("lock is not poisoned");
        match excerpt.read(&cib, &origin, &mut cache) {
            Ok(root) => Ok(AdminResponse::Xml(compact(&root))),
            Err(e) => Err((e.exit(), e.to_string())),
        }
    }
}
