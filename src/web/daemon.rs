//! Connection to the local daemon, which may be down, hung or starting. A request fails after two
//! seconds, and the next one reconnects.

use std::path::PathBuf;
use std::time::Duration;

use crate::cib::{self, Cib, Command};
use crate::rpc::{AdminCall, AdminRequest, AdminResponse, Client, ClusterStatus, MetricsResponse};
use crate::xml::Limits;

/// Timeout after which the daemon is considered down.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The connection, if any, and the last CIB read over it.
pub(super) struct DaemonClient {
    socket: PathBuf,
    client: Option<Client>,
    cib: Option<(String, Cib)>,
}

/// A snapshot of the daemon's state.
pub(super) struct DaemonSnapshot {
    /// The cluster as this node sees it.
    pub(super) status: ClusterStatus,
    /// The daemon's metrics.
    pub(super) metrics: MetricsResponse,
    /// The local CIB.
    pub(super) cib: Cib,
}

impl DaemonClient {
    /// Creates a client for the daemon at this socket.
    pub(super) fn new(socket: PathBuf) -> Self {
        Self {
            socket,
            client: None,
            cib: None,
        }
    }

    /// Fetches the status and metrics, and the CIB unless it is already known.
    ///
    /// # Errors
    /// Why the daemon did not respond.
    pub(super) async fn snapshot(
        &mut self,
        known_cib: Option<Cib>,
    ) -> Result<DaemonSnapshot, String> {
        let was_connected = self.client.is_some();
        let request = async {
            match self.fetch_snapshot(known_cib.as_ref()).await {
                // The daemon may have restarted since the last request, so reconnect.
                Err(_) if was_connected => {
                    self.client = None;
                    self.fetch_snapshot(known_cib.as_ref()).await
                }
                response => response,
            }
        };
        let response = tokio::time::timeout(REQUEST_TIMEOUT, request).await;
        let response = response.unwrap_or_else(|_| {
            Err(format!(
                "no response from the daemon within {REQUEST_TIMEOUT:?}"
            ))
        });
        if response.is_err() {
            self.client = None;
        }
        response
    }

    async fn fetch_snapshot(&mut self, known_cib: Option<&Cib>) -> Result<DaemonSnapshot, String> {
        let client = match &mut self.client {
            Some(client) => client,
            none => {
                let connected = Client::connect(&self.socket).await;
                none.insert(connected.map_err(|e| e.to_string())?)
            }
        };
        let (mut other, metrics_request) = (client.clone(), AdminCall::Metrics(()).into());
        let both = tokio::join!(
            client.call(&AdminRequest::Status),
            other.call(&metrics_request)
        );
        let status = match both.0.map_err(|e| e.to_string())? {
            AdminResponse::Status(status) => *status,
            other => return Err(error_message(&other)),
        };
        let daemon_metrics: MetricsResponse = match both.1.map_err(|e| e.to_string())? {
            AdminResponse::Json(value) => {
                serde_json::from_value(value).map_err(|e| e.to_string())?
            }
            other => return Err(error_message(&other)),
        };
        if let Some(cib) = known_cib {
            self.cib = Some((cib.version().to_string(), cib.clone()));
            return Ok(DaemonSnapshot {
                status,
                metrics: daemon_metrics,
                cib: cib.clone(),
            });
        }
        let known_cib = self.cib.take();
        let known_cib =
            known_cib.filter(|(version, _)| !version.is_empty() && *version == daemon_metrics.cib);
        let cib = match known_cib {
            Some((_, cib)) => cib,
            None => read_cib(client).await?,
        };
        self.cib = Some((daemon_metrics.cib.clone(), cib.clone()));
        Ok(DaemonSnapshot {
            status,
            metrics: daemon_metrics,
            cib,
        })
    }
}

/// Reads the local CIB, which works without quorum.
async fn read_cib(client: &mut Client) -> Result<Cib, String> {
    let command = Command::new(cib::Op::Query, cib::Target::Whole, None);
    let query = AdminRequest::Query {
        local: true,
        command: Box::new(command),
    };
    match client.call(&query).await.map_err(|e| e.to_string())? {
        AdminResponse::Xml(text) => Cib::parse(&text, &Limits::STORED).map_err(|e| e.to_string()),
        other => Err(error_message(&other)),
    }
}

fn error_message(response: &AdminResponse) -> String {
    match response {
        AdminResponse::Failed { message, .. } => message.clone(),
        _ => "unexpected response from the daemon".to_owned(),
    }
}
