//! A REST API request and its response: parameters, body, this node's view of the cluster, and the
//! caller's permissions.

use std::collections::BTreeMap;
use std::path::PathBuf;

use axum::http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::problem::Problem;
use crate::cib::{Cib, Command};
use crate::clock;
use crate::daemon::DaemonSnapshot;
use crate::language::SecretMasker;
use crate::rpc::{AdminRequest, AdminResponse, ClusterStatus};
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::access::Access;
use systole_admin::failure::Failure;
use systole_admin::masking::masker_for;
use systole_admin::show::time::Time;

/// An API request with its context.
pub(super) struct ApiRequest {
    /// Read-only snapshot of the cluster, available even without quorum.
    pub(super) access: SnapshotAccess,
    /// Path and query parameters.
    pub(super) params: BTreeMap<String, String>,
    /// The query parameters in order, including repeated ones.
    pub(super) query: Vec<(String, String)>,
    /// The request body.
    pub(super) body: Vec<u8>,
    /// The daemon's data directory, for the files that it stores there.
    pub(super) data_dir: PathBuf,
}

impl ApiRequest {
    /// Returns a path parameter, as declared in the route table.
    pub(super) fn path_param(&self, name: &str) -> &str {
        self.params
            .get(name)
            .map(String::as_str)
            .unwrap_or_default()
    }

    /// Returns a path or query parameter, if present.
    pub(super) fn optional_param(&self, name: &str) -> Option<&str> {
        self.params.get(name).map(String::as_str)
    }

    /// Parses an optional numeric parameter.
    pub(super) fn numeric_param(&self, name: &str) -> Result<Option<u64>, Problem> {
        let parse = |text: &str| {
            text.parse().map_err(|_| {
                let detail = format!("{name}={text:?} is not a number");
                Problem::new(
                    StatusCode::BAD_REQUEST,
                    "usage",
                    &detail,
                    "use a non-negative integer",
                )
            })
        };
        self.optional_param(name).map(parse).transpose()
    }

    /// Parses the JSON body. An empty body is treated as `{}`.
    pub(super) fn json_body<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        let body = match self.body.as_slice() {
            [] => b"{}",
            body => body,
        };
        serde_json::from_slice(body).map_err(invalid_body)
    }

    /// Returns live access to the cluster, with the caller's permissions.
    pub(super) fn cluster(&mut self) -> &mut dyn Access {
        &mut *self.access.daemon
    }
}

/// Cluster access that serves the CIB and status from this request's snapshot, and forwards
/// everything else to the daemon.
pub(super) struct SnapshotAccess {
    cib: Cib,
    status: ClusterStatus,
    /// Whether ACLs hide a part of the CIB from the caller.
    is_partial: bool,
    /// The CIB before ACLs are applied. Used only to find the names of private parameters.
    unrestricted_cib: Cib,
    daemon: Box<dyn Access>,
}

impl SnapshotAccess {
    /// Combines this process's snapshot with the caller's connection to the daemon.
    pub(super) fn new(snapshot: DaemonSnapshot, daemon: Box<dyn Access>) -> Self {
        Self {
            unrestricted_cib: snapshot.cib.clone(),
            cib: snapshot.cib,
            status: snapshot.status,
            is_partial: false,
            daemon,
        }
    }

    /// Limits the snapshot to the part of the CIB that the caller may read. Also drops the parts of
    /// the status that could name hidden objects.
    pub(super) fn restrict_to(&mut self, readable_cib: Cib) {
        self.cib = readable_cib;
        self.is_partial = true;
        self.status.more = Default::default();
        if let Some(trial) = &mut self.status.trial {
            trial.comment.clear();
        }
    }

    /// Returns the view metadata for the response.
    pub(super) fn view(&self) -> View {
        let status = &self.status;
        let me = status.members.iter().find(|it| it.id == status.me);
        View {
            node: me.map(|it| it.name.to_string()).unwrap_or_default(),
            quorate: status.quorate,
            index: status.index,
            at: Time::from_unix_ms(clock::wall_ms()),
        }
    }
}

impl Access for SnapshotAccess {
    fn cib(&mut self) -> Result<Cib, Failure> {
        Ok(self.cib.clone())
    }

    fn secrets(&mut self) -> Result<SecretMasker, Failure> {
        Ok(masker_for(self.unrestricted_cib.root()).for_reader(self.is_read_only()))
    }

    fn deciding(&mut self) -> Result<Cib, Failure> {
        if !self.is_partial {
            return self.cib();
        }
        let text = "nothing was done: a plan depends on the whole CIB, and ACLs hide a part of it \
             from this user";
        let hint = "send the change without \"dry_run\", or use a role with `read xpath:/cib`";
        Err(Failure::new(CrmExit::INSUFFICIENT_PRIV, text).with_hint(hint))
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        self.daemon.write(command)
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminResponse, Failure> {
        match request {
            AdminRequest::Status => Ok(AdminResponse::Status(Box::new(self.status.clone()))),
            request => self.daemon.ask(request),
        }
    }

    fn is_read_only(&self) -> bool {
        self.daemon.is_read_only()
    }

    fn live(&self) -> bool {
        true
    }
}

/// The node whose view of the cluster this response shows. A partitioned node's view is stale.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct View {
    /// The responding node.
    pub(super) node: String,
    /// Whether the node has quorum.
    pub(super) quorate: bool,
    /// Index of the latest cluster log entry known to the node.
    pub(super) index: u64,
    /// Time of the response.
    pub(super) at: Time,
}

/// Deserializes part of the request body.
pub(super) fn deserialize_body<T: DeserializeOwned>(value: Value) -> Result<T, Problem> {
    serde_json::from_value(value).map_err(invalid_body)
}

fn invalid_body(e: serde_json::Error) -> Problem {
    let detail = format!("failed to parse the JSON request body: {e}");
    let hint = "GET /api/v1/ shows an example of each request";
    Problem::new(StatusCode::BAD_REQUEST, "usage", &detail, hint)
}

/// A response body.
#[derive(Debug)]
pub(super) enum ApiResponse {
    /// A JSON object; `view` is added to it.
    Json(Value),
    /// Text with the given content type.
    Text(&'static str, String),
}

impl ApiResponse {
    /// Serializes a JSON response.
    pub(super) fn json(response: impl Serialize) -> Result<Self, Problem> {
        serde_json::to_value(response)
            .map(Self::Json)
            .map_err(schema_mismatch)
    }
}

/// Reports a response that cannot be serialized, which is a bug.
fn schema_mismatch(e: serde_json::Error) -> Problem {
    tracing::error!(error = %e, "failed to serialize an API response: {e}");
    let status = StatusCode::INTERNAL_SERVER_ERROR;
    let hint = "use crm with --json instead, and please report this bug";
    Problem::new(status, "failed", &e.to_string(), hint)
}
