//! The data for one page: a single snapshot of the CIB and status, so that the page is
//! self-consistent.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::cib::{Cib, Command};
use crate::clusters::Cluster;
use crate::daemon::Seen;
use crate::event_log::Note;
use crate::i18n::Tongue;
use crate::rpc::{AdminAnswer, AdminRequest, Caller, ClusterStatus, Scope, call_blocking};
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::access::Access;
use systole_admin::analysis::dashboard::Board;
use systole_admin::analysis::forecast::Verdict;
use systole_admin::failure::Failure;

/// Timeout for further requests to the daemon.
const PATIENCE: Duration = Duration::from_secs(5);

/// A snapshot of the cluster, and the user viewing it.
pub(super) struct Now {
    /// Read-only cluster access, through the same interface as `crm` uses.
    pub(super) access: Held,
    /// Resources and nodes.
    pub(super) board: Board,
    /// The node loss forecast, if already computed.
    pub(super) verdicts: Option<Arc<Vec<Verdict>>>,
    /// The current user.
    pub(super) caller: Caller,
    /// The scope of the user's token, which limits their permissions.
    pub(super) scope: Scope,
    /// The readable part of the CIB, if ACLs restrict this user. Nothing else is then shown.
    pub(super) part: Option<Cib>,
    /// The group whose members administer the cluster.
    pub(super) admin_group: String,
    /// The UI language.
    pub(super) say: Tongue,
    /// The last known state of other clusters.
    pub(super) clusters: Vec<Cluster>,
    /// The observed events, for the views that show them.
    pub(super) notes: Vec<Note>,
    /// Opens cluster access with this user's permissions. All changes go through it.
    pub(super) reach: Reach,
}

/// A thread-safe factory for cluster access.
pub(super) type Reach = Arc<dyn Fn() -> Box<dyn Access> + Send + Sync>;

impl Now {
    /// Computes the data that all views share.
    pub(super) fn new(
        seen: Seen,
        verdicts: Option<Arc<Vec<Verdict>>>,
        socket: &Path,
        caller: Caller,
        reach: Reach,
    ) -> Self {
        Self {
            caller,
            scope: Scope::Admin,
            part: None,
            say: Tongue::default(),
            clusters: Vec::new(),
            notes: Vec::new(),
            reach,
            admin_group: seen.measured.admin_group,
            board: Board::of(&seen.cib, Some(&seen.status)),
            access: Held {
                cib: seen.cib,
                status: seen.status,
                socket: socket.to_owned(),
            },
            verdicts,
        }
    }

    /// Returns the cluster status as this node sees it.
    pub(super) fn status(&self) -> &ClusterStatus {
        &self.access.status
    }

    /// Returns the configuration version, which status updates do not change.
    pub(super) fn version(&self) -> String {
        let version = self.access.cib.version();
        format!("{}.{}", version.admin_epoch, version.epoch)
    }

    /// Returns cluster access with the current user's permissions.
    pub(super) fn theirs(&self) -> Box<dyn Access> {
        (self.reach)()
    }

    /// Returns the CIB.
    pub(super) fn cib(&self) -> &Cib {
        &self.access.cib
    }

    /// Returns this node's name.
    pub(super) fn node(&self) -> &str {
        let status = self.status();
        let me = status.members.iter().find(|it| it.id == status.me);
        me.map_or(self.say.this_machine(), |it| it.name.as_str())
    }
}

/// Read-only cluster access backed by the snapshot.
pub(super) struct Held {
    cib: Cib,
    status: ClusterStatus,
    socket: PathBuf,
}

impl Access for Held {
    fn cib(&mut self) -> Result<Cib, Failure> {
        Ok(self.cib.clone())
    }

    fn write(&mut self, _: Command) -> Result<Option<Element>, Failure> {
        let failure = Failure::new(CrmExit::INSUFFICIENT_PRIV, "this view is read-only");
        Err(failure.cure("use crm in a shell"))
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminAnswer, Failure> {
        if request == AdminRequest::Status {
            return Ok(AdminAnswer::Status(Box::new(self.status.clone())));
        }
        let answer = call_blocking(&self.socket, &request, PATIENCE);
        match answer.map_err(|e| Failure::new(e.exit(), e.to_string()))? {
            AdminAnswer::Failed { exit, message } => Err(Failure::new(exit, message)),
            answer => Ok(answer),
        }
    }

    fn live(&self) -> bool {
        true
    }
}
