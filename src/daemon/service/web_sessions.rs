//! Web sessions that do not start from a login code: those handed over from another node, and those
//! of users whom a trusted proxy has authenticated. Both work without quorum.

use super::Service;
use crate::clock::{wall_ms, wall_s};
use crate::outcome::{Failure, rpc_failure};
use crate::rpc::{
    AccessTokenClaims, AdminResponse, BearerSecret, Caller, HandoverTicket, ProxySettings,
    TokenSigner, WebSessionRequest, WebSessionResponse, proxy_user,
};
use crate::terms::CrmExit;

impl Service {
    /// Handles a session request from the web server.
    pub(super) async fn handle_web_session(
        &self,
        caller: &Caller,
        body: serde_json::Value,
    ) -> Result<AdminResponse, Failure> {
        if !caller.is_trusted() {
            return Err(denied(format!(
                "permission denied: only root and `hacluster` may request web sessions, not `{}`",
                caller.user
            )));
        }
        let request = serde_json::from_value(body);
        let request =
            request.map_err(|e| (CrmExit::USAGE, format!("failed to decode the request: {e}")))?;
        let response = match request {
            WebSessionRequest::IssueHandover(token) => self.issue_handover(token).await?,
            WebSessionRequest::RedeemHandover(ticket) => self.redeem_handover(ticket).await?,
            WebSessionRequest::ProxyLogin { secret, user } => {
                self.log_in_proxy_user(secret, user).await?
            }
        };
        let json = serde_json::to_value(response).expect("our types have only string map keys");
        Ok(AdminResponse::Json(json))
    }

    async fn issue_handover(&self, token: BearerSecret) -> Result<WebSessionResponse, Failure> {
        let ticket = self
            .with_token_store(move |registry| HandoverTicket::issue(registry, &token.0, wall_s()))
            .await?;
        Ok(WebSessionResponse::Handover(ticket.map_err(denied)?))
    }

    async fn redeem_handover(&self, text: BearerSecret) -> Result<WebSessionResponse, Failure> {
        let ticket = self
            .with_token_store(move |registry| HandoverTicket::verify(registry, &text.0, wall_s()))
            .await?
            .map_err(denied)?;
        let mut marked = Ok(());
        // Do not wait for other members: the one that issued the ticket is probably lost.
        self.update_token_register(|ledger| marked = ticket.mark_used(ledger))
            .await?;
        marked.map_err(denied)?;
        let claims = ticket.session.renewed(wall_s()).unwrap_or(ticket.session);
        let user = claims.caller(&self.common.config.admin_group).user;
        tracing::info!(%user, "user {user} continued a web UI session from another node");
        self.session_response(&claims).await
    }

    async fn log_in_proxy_user(
        &self,
        secret: BearerSecret,
        user: String,
    ) -> Result<WebSessionResponse, Failure> {
        let paths = self.web_auth.paths.clone();
        let admin_group = self.common.config.admin_group.clone();
        let caller = tokio::task::spawn_blocking(move || {
            let settings = ProxySettings::load(&paths).map_err(rpc_failure)?;
            let is_secret = settings.map_or(Ok(false), |it| it.is_secret(&secret));
            if !is_secret.map_err(|e| (CrmExit::CONFIG, e.to_string()))? {
                let why = "the proxy's secret is wrong: send the content of the `secret-file` that \
                     is set in [web-proxy]";
                return Err(denied(why.to_owned()));
            }
            proxy_user(&user, &admin_group).map_err(denied)
        });
        let caller = caller
            .await
            .map_err(|e| (CrmExit::ERROR, e.to_string()))??;
        let claims = AccessTokenClaims::session(&self.with_relevant_groups(&caller), wall_ms());
        self.session_response(&claims).await
    }

    async fn session_response(
        &self,
        claims: &AccessTokenClaims,
    ) -> Result<WebSessionResponse, Failure> {
        let token = TokenSigner::new(&self.web_ca_key().await?).sign(claims);
        let token = token.map_err(|why| (CrmExit::ERROR, why))?;
        Ok(WebSessionResponse::Session(
            self.web_client(claims, Some(token)),
        ))
    }
}

fn denied(why: String) -> Failure {
    (CrmExit::INSUFFICIENT_PRIV, why)
}
