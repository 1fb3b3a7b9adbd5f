//! Dispatches named calls from peers and clients.

use std::net::SocketAddr;

use super::{Service, scheduler_inputs, web_auth};
use crate::clock::Mono;
use crate::outcome::Failure;
use crate::rpc::{
    AccessGrant, AdminCall, AdminRequest, AdminResponse, Caller, ClusterRequest,
    HealthReportRequest, InputsRequest, NodeConfig, NodeInputsRequest, NodeReportPartRequest,
    PeerCall, PeerResponse, Question, RedeemLoginCode, ReportPartRequest, SecretRequest,
    WebAuthRequest,
};
use crate::terms::{CrmExit, NodeId};
use crate::{attributes, fencer};
use crate::{diagnostics, secrets};

impl Service {
    /// Handles a call from a peer.
    pub(super) async fn handle_peer_call(&self, from: NodeId, call: PeerCall) -> PeerResponse {
        match call {
            PeerCall::Attributes(message) => {
                let event = attributes::Event::Message(from, message);
                self.attributes.send(event).await;
                PeerResponse::encode_reply::<attributes::Message>(&())
            }
            PeerCall::Checkup(request) => PeerResponse::encode_reply::<HealthReportRequest>(
                &diagnostics::local_report(self, request).await,
            ),
            PeerCall::Said(rscs) => PeerResponse::encode_reply::<Vec<String>>(
                &self.executor.agent_output().failures_for(&rscs),
            ),
            PeerCall::Part(query) => PeerResponse::encode_reply::<NodeReportPartRequest>(
                &self.report_parts.handle_request(query),
            ),
            PeerCall::Secrets(query) => {
                secrets::handle_request(self.executor.agent_environment().secrets.clone(), query)
                    .await
            }
            PeerCall::Note(query) => PeerResponse::encode_reply::<RedeemLoginCode>(
                &self.web_auth.login_codes.redeem(&query.digest, Mono::now()),
            ),
            PeerCall::Inputs(query) => PeerResponse::encode_reply::<NodeInputsRequest>(
                &scheduler_inputs::handle_request(self.report_parts.node_dir(), query).await,
            ),
            PeerCall::Certificates(tool_request) => {
                self.certificates
                    .handle_peer_request(from, tool_request)
                    .await
            }
            PeerCall::Addresses(addresses) => match self.addresses.prepare(&addresses) {
                Ok(()) => PeerResponse::encode_reply::<Vec<SocketAddr>>(&()),
                Err(why) => PeerResponse::Refused(why),
            },
        }
    }

    /// Handles a call from a client.
    pub(super) async fn handle_client_call(
        &self,
        caller: Caller,
        grant: AccessGrant,
        call: AdminCall,
    ) -> Result<AdminResponse, Failure> {
        match call {
            AdminCall::Attributes(request) => {
                let response = self.attributes.request(request).await;
                json_response::<attributes::Request>(&response.ok_or_else(shutting_down_error)?)
            }
            AdminCall::Checkup(request) => json_response::<HealthReportRequest>(
                &diagnostics::collect_reports(self, request).await,
            ),
            AdminCall::Said(rscs) => {
                json_response::<Vec<String>>(&self.collect_agent_output(rscs).await)
            }
            AdminCall::Part(request) => {
                json_response::<ReportPartRequest>(&self.report_part(request).await?)
            }
            AdminCall::Fencer(tool_request) => {
                json_response::<fencer::FencerToolRequest>(&self.query_fencer(tool_request).await?)
            }
            AdminCall::Secrets(query) if web_auth::is_reserved(&query) => Err((
                CrmExit::INSUFFICIENT_PRIV,
                "these secrets are reserved for web authentication: change them with `systole \
                 token --web`"
                    .to_owned(),
            )),
            AdminCall::Guests(query) => {
                json_response::<WebAuthRequest>(&self.handle_web_auth(caller, grant, query).await?)
            }
            AdminCall::Secrets(query) => {
                let query =
                    secrets::stamp_as_newest(query, &self.executor.agent_environment().secrets);
                json_response::<SecretRequest>(&self.broadcast_secret_request(query).await)
            }
            AdminCall::Inputs(request) => {
                json_response::<InputsRequest>(&self.scheduler_inputs(request).await?)
            }
            AdminCall::Metrics(()) => json_response::<()>(&self.collect_metrics()),
        }
    }

    pub(super) async fn handle_cluster_call(
        &self,
        user: &str,
        body: serde_json::Value,
    ) -> Result<AdminResponse, Failure> {
        let text =
            match serde_json::from_value(body).map_err(|e| (CrmExit::USAGE, e.to_string()))? {
                ClusterRequest::ExpectVotes(votes) => self.expect_votes(votes, user).await?,
                ClusterRequest::CheckReload => {
                    let checked = self.check_reload().await;
                    checked
                        .map(|()| String::new())
                        .map_err(|why| (CrmExit::UNSAFE, why))?
                }
                ClusterRequest::Rename { node, name } => {
                    self.rename(node.as_deref(), &name, user).await?
                }
            };
        json_response::<ClusterRequest>(&text)
    }

    async fn check_reload(&self) -> Result<(), String> {
        let (paths, running) = (self.web_auth.paths.clone(), self.common.config.clone());
        let check_files = move || {
            let next = NodeConfig::load(&paths).map_err(|e| e.to_string())?;
            match next.watchdog == running.watchdog && next.sbd == running.sbd {
                true => Ok(()),
                false => {
                    Err("a change of [watchdog] or [sbd] needs `systemctl restart systole`".into())
                }
            }
        };
        crate::progress::check_restart(&self.raft, &self.presence, check_files).await
    }

    async fn query_fencer(
        &self,
        tool_request: fencer::FencerToolRequest,
    ) -> Result<fencer::Reply, Failure> {
        use fencer::{FencerToolRequest, Reply};
        let FencerToolRequest::Fence {
            target,
            action,
            timeout_ms,
            delay,
            tolerance_ms,
            client,
        } = tool_request
        else {
            return self
                .fencer
                .request(tool_request)
                .await
                .ok_or_else(shutting_down_error);
        };
        let request = fencer::Request {
            term: None,
            target: self.resolve_fence_target(target.as_str())?,
            action,
            timeout_ms,
            delay,
            client,
            allow_self: false,
            tag: String::new(),
            tolerance_ms,
        };
        Ok(match self.fence(request).await {
            Ok(()) => Reply::Done,
            Err(why) => Reply::Failed(why),
        })
    }
}

fn shutting_down_error() -> Failure {
    (
        CrmExit::DISCONNECTED,
        "the daemon is shutting down".to_owned(),
    )
}

fn json_response<Q: Question<AdminRequest>>(
    response: &Q::Answer,
) -> Result<AdminResponse, Failure> {
    serde_json::to_value(response)
        .map(AdminResponse::Json)
        .map_err(|e| (CrmExit::USAGE, e.to_string()))
}
