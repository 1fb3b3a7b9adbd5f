//! Authentication requests to the local daemon, which alone holds the keys.

use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::rpc::{
    AdminCall, AdminRequest, AdminResponse, AuthenticatedClient, BearerSecret, Client,
    WebAuthRequest, WebAuthResponse, WebSessionRequest, WebSessionResponse,
};
use crate::terms::CrmExit;

/// Timeout for requests to the daemon. It includes the time that the daemon needs to ask other
/// members about an unknown login code.
pub(super) const DAEMON_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the token of an open event stream is verified again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Why a client was not admitted.
#[derive(Debug, Clone)]
pub(super) enum AdmissionError {
    /// The credentials are invalid.
    Denied(String),
    /// The credentials could not be checked, because the daemon is unavailable or failed.
    Unavailable(String),
}

/// Sends authentication requests to the daemon at a socket.
#[derive(Debug, Clone)]
pub(super) struct DaemonAuthenticator {
    socket: PathBuf,
}

impl DaemonAuthenticator {
    /// Creates a client for the daemon at this socket.
    pub(super) fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    /// Asks the daemon to authenticate a web client.
    pub(super) async fn authenticate(
        &self,
        request: WebAuthRequest,
    ) -> Result<AuthenticatedClient, AdmissionError> {
        match self.request(request, DAEMON_TIMEOUT).await? {
            WebAuthResponse::Guest(authenticated) => Ok(authenticated),
            _ => Err(unexpected_response()),
        }
    }

    /// Completes when the daemon rejects the token because it has expired or was revoked. While the
    /// daemon is down, the token is assumed to be valid, so that the client learns of the outage.
    pub(super) async fn wait_until_rejected(self, token: BearerSecret) {
        loop {
            tokio::time::sleep(RECHECK_INTERVAL).await;
            let request = WebAuthRequest::Whose {
                ticket: token.clone(),
                active: false,
            };
            if let Err(AdmissionError::Denied(_)) = self.authenticate(request).await {
                return;
            }
        }
    }

    /// Asks the daemon for a session, and returns its client and token.
    pub(super) async fn open_session(
        &self,
        request: WebSessionRequest,
    ) -> Result<(AuthenticatedClient, BearerSecret), AdmissionError> {
        let WebSessionResponse::Session(mut client) = self.request_session(request).await? else {
            return Err(unexpected_response());
        };
        let token = client.ticket.take().ok_or_else(unexpected_response)?;
        Ok((client, token))
    }

    /// Sends a session request.
    pub(super) async fn request_session(
        &self,
        request: WebSessionRequest,
    ) -> Result<WebSessionResponse, AdmissionError> {
        self.call(request.into(), DAEMON_TIMEOUT).await
    }

    /// Sends a request. A timeout cancels the request and any work started for it.
    pub(super) async fn request(
        &self,
        request: WebAuthRequest,
        timeout: Duration,
    ) -> Result<WebAuthResponse, AdmissionError> {
        self.call(AdminCall::Guests(request).into(), timeout).await
    }

    async fn call<T: DeserializeOwned>(
        &self,
        request: AdminRequest,
        timeout: Duration,
    ) -> Result<T, AdmissionError> {
        let unavailable = |why: String| AdmissionError::Unavailable(why);
        let call = async {
            let mut client = Client::connect(&self.socket).await?;
            client.call(&request).await
        };
        let response = tokio::time::timeout(timeout, call).await;
        let response = response
            .map_err(|_| unavailable(format!("no response from the daemon within {timeout:?}")))?;
        match response.map_err(|e| unavailable(e.to_string()))? {
            AdminResponse::Json(json) => {
                serde_json::from_value(json).map_err(|e| unavailable(e.to_string()))
            }
            AdminResponse::Failed { exit, message } if exit == CrmExit::INSUFFICIENT_PRIV => {
                Err(AdmissionError::Denied(message))
            }
            AdminResponse::Failed { message, .. } => Err(unavailable(message)),
            _ => Err(unexpected_response()),
        }
    }
}

fn unexpected_response() -> AdmissionError {
    AdmissionError::Unavailable("unexpected response from the daemon".into())
}
