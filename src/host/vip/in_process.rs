//! The address agent inside a long-running process, where concurrent actions share their work.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::duties::{HelperDir, HelperScope};
use super::session::NetworkSession;
use super::{agent, list_agent, param, state_files};
use crate::ocf::{Env, OcfError};
use crate::terms::OcfExit;

/// Runs the actions of `ocf:systole:IPaddr2` and `Addresses` on the current thread.
pub(crate) struct InProcessAgent {
    session: NetworkSession,
    /// The helpers that renew this node's addresses.
    helpers: RefCell<BTreeSet<HelperDir>>,
}

impl InProcessAgent {
    pub(crate) fn open() -> Result<Self, OcfError> {
        Ok(Self {
            session: NetworkSession::open()?,
            helpers: RefCell::default(),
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
        if !is_supported || param.namespace.is_some() || super::routed::is_routed(env) {
            return None;
        }
        let result = agent::perform(&self.session, HelperScope::Node, action, env, &param).await;
        let helper = state_files::base_path(env, &param)
            .and_then(|it| HelperDir::leasing(&it, HelperScope::Node));
        self.helpers.borrow_mut().extend(helper);
        Some(result)
    }

    /// Like [`Self::run`], for a list.
    pub(crate) async fn run_list(
        &self,
        action: &str,
        env: &Env,
    ) -> Option<Result<OcfExit, OcfError>> {
        if !matches!(action, "start" | "stop" | "monitor" | "reload-agent")
            || list_agent::namespace(env).is_some()
        {
            return None;
        }
        let result = list_agent::perform(&self.session, HelperScope::Lists, action, env).await;
        self.helpers.borrow_mut().extend(HelperDir::leasing(
            &state_files::list_path(env),
            HelperScope::Lists,
        ));
        Some(result)
    }

    /// Closes sockets, and replaces a killed helper before its addresses expire. Returns whether to
    /// call this again.
    pub(crate) fn maintain(&self) -> bool {
        self.session.close_sockets();
        let mut helpers = self.helpers.borrow_mut();
        helpers.retain(HelperDir::has_leases);
        for error in helpers
            .iter()
            .filter_map(|it| it.ensure_running(&Env::new()).err())
        {
            tracing::error!(%error, "failed to restart the process that renews virtual addresses: {error}");
        }
        !helpers.is_empty()
    }
}
