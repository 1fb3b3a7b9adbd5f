//! Reads of the CIB: excerpts, and queries that no leader can confirm.

use std::sync::Arc;
use std::time::Duration;

use systole_admin::access::reread::{self, Reread};

use super::Service;
use crate::cib::{self, Cib, Command, Excerpt, Origin};
use crate::outcome::Failure;
use crate::rpc::{self, AdminResponse, Caller};
use crate::terms::CrmExit;
use crate::xml::Element;
use crate::{coordinator, xml::write::compact};

/// How many CIBs that clients have read are remembered, and for how long. They share their
/// unchanged parts.
const MAX_COPIES: usize = 8;
const COPY_LIFETIME: Duration = Duration::from_secs(10);

/// What an excerpt call asks for.
#[derive(serde::Deserialize)]
#[serde(untagged)]
enum Part {
    Excerpt(Excerpt),
    Changes(Reread),
}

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
        let part = serde_json::from_value(body).map_err(|e| (CrmExit::USAGE, e.to_string()))?;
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
        let root = match part {
            Part::Excerpt(excerpt) => {
                let mut cache = self.shared.excerpts.lock().expect("lock is not poisoned");
                excerpt.read(&cib, &origin, &mut cache)
            }
            Part::Changes(read) => {
                let query = Command::new(cib::Op::Query, cib::Target::Whole, None).from(origin);
                let visible = cib::query(&cib, &query);
                visible
                    .map(|it| self.changes_since(read, it.unwrap_or_else(|| Element::new("cib"))))
            }
        };
        let root = root.map_err(|e| (e.exit(), e.to_string()))?;
        Ok(AdminResponse::Xml(compact(&root)))
    }

    /// Returns the response to a read, and remembers what the client has then.
    fn changes_since(&self, read: Reread, current: Element) -> Element {
        let known = {
            let mut copies = self.shared.copies.lock().expect("lock is not poisoned");
            let known = copies.extract_if(.., |it| Some(it.0) == read.known).last();
            if copies.len() == MAX_COPIES {
                copies.remove(0);
            }
            copies.push((read.next, current.clone()));
            known
        };
        let shared = Arc::clone(&self.shared);
        tokio::spawn(async move {
            tokio::time::sleep(COPY_LIFETIME).await;
            let mut copies = shared.copies.lock().expect("lock is not poisoned");
            copies.retain(|it| it.0 != read.next);
        });
        reread::response(known.as_ref().map(|it| &it.1), &current)
    }
}
