//! A browser drops the response to a form that is submitted again, as by a double tap. The second submission of a login
//! form therefore gets the result of the first. Only that browser knows the form's random id.

use std::sync::{Mutex, PoisonError};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};

use super::daemon::{AdmissionError, DaemonAuthenticator};
use crate::clock::Mono;
use crate::rpc::{AuthenticatedClient, BearerSecret, WebAuthRequest};

const LIFETIME_MS: u64 = 30_000;

type Login = Result<AuthenticatedClient, AdmissionError>;

/// Each submission's form id and code, its time, and its result.
#[derive(Default)]
pub(super) struct Submissions(Mutex<Vec<([String; 2], Mono, Shared<BoxFuture<'static, Login>>)>>);

impl Submissions {
    /// Redeems a login code, also if the request is aborted meanwhile.
    pub(super) fn redeem(
        &self,
        daemon: &DaemonAuthenticator,
        form: Option<String>,
        code: String,
    ) -> impl Future<Output = Login> {
        let key = [
            form.unwrap_or_else(|| uuid::Uuid::new_v4().to_string()),
            code.clone(),
        ];
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| Mono::now().since(it.1) < LIFETIME_MS);
        if let Some((.., login)) = all.iter().find(|it| it.0 == key) {
            return login.clone();
        }
        let daemon = daemon.clone();
        let task = tokio::spawn(async move {
            daemon
                .authenticate(WebAuthRequest::Enter(BearerSecret(code)))
                .await
        });
        let login =
            task.map(|it| it.unwrap_or_else(|e| Err(AdmissionError::Unavailable(e.to_string()))));
        let login = login.boxed().shared();
        all.push((key, Mono::now(), login.clone()));
        login
    }
}
