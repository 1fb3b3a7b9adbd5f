//! The data for one page: a single snapshot of the CIB and status, so that the page is
//! self-consistent.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::cib::{Cib, Command};
use crate::clusters::MonitoredCluster;
use crate::daemon::DaemonSnapshot;
use crate::event_log::EventLogEntry;
use crate::i18n::Locale;
use crate::language::SecretMasker;
use crate::rpc::{AdminRequest, AdminResponse, Caller, ClusterStatus, Scope, call_blocking};
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::access::Access;
use systole_admin::analysis::dashboard::ClusterDashboard;
use systole_admin::analysis::forecast::DrillResult;
use systole_admin::failure::Failure;
use systole_admin::masking::masker_for;

/// Timeout for further requests to the daemon.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A snapshot of the cluster, and the user viewing it.
pub(super) struct PageContext {
    /// Read-only cluster access, through the same interface as `crm` uses.
    pub(super) access: ReadOnlyAccess,
    /// Resources and nodes.
    pub(super) dashboard: ClusterDashboard,
    /// The node loss forecast, if already computed.
    pub(super) forecast: Option<Arc<Vec<DrillResult>>>,
    /// The current user.
    pub(super) caller: Caller,
    /// The scope of the user's token, which limits their permissions.
    pub(super) scope: Scope,
    /// The readable part of the CIB, if ACLs restrict this user. Nothing else is then shown.
    pub(super) readable_cib: Option<Cib>,
    /// The group whose members administer the cluster.
    pub(super) admin_group: String,
    /// The UI language.
    pub(super) locale: Locale,
    /// The last known state of other clusters.
    pub(super) clusters: Vec<MonitoredCluster>,
    /// The observed events, for the views that show them.
    pub(super) log_entries: Vec<EventLogEntry>,
    /// Opens cluster access with this user's permissions. All changes go through it.
    pub(super) connect: AccessFactory,
    /// Makes the open pages refresh.
    pub(super) notify: Arc<dyn Fn() + Send + Sync>,
}

/// A thread-safe factory for cluster access.
pub(super) type AccessFactory = Arc<dyn Fn() -> Box<dyn Access> + Send + Sync>;

impl PageContext {
    /// Computes the data that all views share.
    pub(super) fn new(
        snapshot: DaemonSnapshot,
        forecast: Option<Arc<Vec<DrillResult>>>,
        socket: &Path,
        caller: Caller,
        connect: AccessFactory,
    ) -> Self {
        Self {
            caller,
            scope: Scope::Admin,
            readable_cib: None,
            locale: Locale::default(),
            clusters: Vec::new(),
            log_entries: Vec::new(),
            connect,
            notify: Arc::new(|| ()),
            admin_group: snapshot.metrics.admin_group,
            dashboard: ClusterDashboard::build(&snapshot.cib, Some(&snapshot.status)),
            access: ReadOnlyAccess {
                cib: snapshot.cib,
                status: snapshot.status,
                socket: socket.to_owned(),
            },
            forecast,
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
    pub(super) fn user_access(&self) -> Box<dyn Access> {
        (self.connect)()
    }

    /// Returns the CIB.
    pub(super) fn cib(&self) -> &Cib {
        &self.access.cib
    }

    /// Returns the masker for this cluster's secrets.
    pub(super) fn secrets(&self) -> SecretMasker {
        masker_for(self.cib().root()).for_reader(self.user_access().is_read_only())
    }

    /// Returns this node's name.
    pub(super) fn node_name(&self) -> &str {
        let status = self.status();
        let me = status.members.iter().find(|it| it.id == status.me);
        me.map_or(self.locale.this_machine(), |it| it.name.as_str())
    }
}

/// Read-only cluster access backed by the snapshot.
pub(super) struct ReadOnlyAccess {
    cib: Cib,
    status: ClusterStatus,
    socket: PathBuf,
}

impl Access for ReadOnlyAccess {
    fn cib(&mut self) -> Result<Cib, Failure> {
        Ok(self.cib.clone())
    }

    fn write(&mut self, _: Command) -> Result<Option<Element>, Failure> {
        let failure = Failure::new(CrmExit::INSUFFICIENT_PRIV, "this view is read-only");
        Err(failure.with_hint("use crm in a shell"))
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminResponse, Failure> {
        if request == AdminRequest::Status {
            return Ok(AdminResponse::Status(Box::new(self.status.clone())));
        }
        let response = call_blocking(&self.socket, &request, REQUEST_TIMEOUT);
        match response.map_err(|e| Failure::new(e.exit(), e.to_string()))? {
            AdminResponse::Failed { exit, message } => Err(Failure::new(exit, message)),
            response => Ok(response),
        }
    }

    fn live(&self) -> bool {
        true
    }
}
