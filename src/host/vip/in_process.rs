//! The address agent inside a long-running process, where concurrent actions share their work.

use std::cell::RefCell;

use super::duties::{HelperDir, HelperScope};
use super::session::NetworkSession;
use super::{agent, param};
use crate::ocf::{Env, OcfError};
use crate::terms::OcfExit;

/// Runs the actions of `ocf:systole:IPaddr2` on the current thread.
pub(crate) struct InProcessAgent {
    session: NetworkSession,
    /// The helper that renews this node's addresses, while there are any.
    helper: RefCell<Option<HelperDir>>,
}

impl InProcessAgent {
    pub(crate) fn open() -> Result<Self, OcfError> {
        Ok(Self {
            session: NetworkSession::open()?,
            helper: RefCell::default(),
        })
    }

    /// Returns `None` for an action that needs a process: it blocks, enters a namespace, leaves a
    /// process of its own behind, or has invalid parameters.
    pub(crate) async fn run(&self, action: &str, env: &Env) -> Option<Result<OcfExit, OcfError>> {
        let param = param::parse_params(env, false).ok()?;
        let is_supported = match action {
            "monitor" => true,
            "start" | "reload-agent" => !param.announce.check_duplicate,
            "stop" => !agent::recovery(env).has_fault(),
            _ => false,
        };
        if !is_supported || param.namespace.is_some() {
            return None;
        }
        let result = agent::perform(&self.session, HelperScope::Node, action, env, &param).await;
        if result == Ok(OcfExit::OK) && self.helper.borrow().is_none() {
            self.helper.replace(HelperDir::leasing(env, &param));
        }
        Some(result)
    }

    /// Closes sockets, and replaces a killed helper before its addresses expire. Returns whether to
    /// call this again.
    pub(crate) fn maintain(&self) -> bool {
        self.session.close_sockets();
        let mut helper = self.helper.borrow_mut();
        helper.take_if(|it| !it.has_leases());
        if let Some(Err(error)) = helper.as_ref().map(|it| it.ensure_running(&Env::new())) {
            tracing::error!(%error, "failed to restart the process that renews virtual addresses: {error}");
        }
        helper.is_some()
    }
}
