//! Dispatches named calls from peers and clients.

use std::net::SocketAddr;

use super::{Service, scheduler_inputs, web_auth};
use crate::clock::Mono;
use crate::outcome::Failure;
use crate::rpc::{
    AccessGrant, AdminCall, AdminRequest, AdminResponse, Caller, HealthReportRequest,
    InputsRequest, NodeInputsRequest, NodeReportPartRequest, PeerCall, PeerResponse, Question,
    RedeemLoginCode, ReportPartRequest, SecretRequest, WebAuthRequest,
};
use crate::terms::{CrmExit, NodeId};
use crate::{attributes, fencer};
use crate::{diagnostics, secrets};

impl Service {
    /// Handles a call from a peer.
    pub(super) async fn handle_peer_call(&self, from: NodeId, call: PeerCall) -> PeerResponse {
        match call {
            PeerCall::Attributes(message) => {
                let told = attributes::Event::Told(from, message);
                self.attributes.send(told).await;
                PeerResponse::to::<attributes::Message>(&())
            }
            PeerCall::Checkup(request) => PeerResponse::to::<HealthReportRequest>(
                &diagnostics::local_report(self, request).await,
            ),
            PeerCall::Said(rscs) => {
                PeerResponse::to::<Vec<String>>(&self.executor.said().of(&rscs))
            }
            PeerCall::Part(ask) => {
                PeerResponse::to::<NodeReportPartRequest>(&self.parts.handle_request(ask))
            }
            PeerCall::Secrets(ask) => {
                secrets::handle_request(self.executor.place().secrets.clone(), ask).await
            }
            PeerCall::Note(ask) => PeerResponse::to::<RedeemLoginCode>(
                &self.guests.notes.take(&ask.digest, Mono::now()),
            ),
            PeerCall::Inputs(ask) => PeerResponse::to::<NodeInputsRequest>(
                &scheduler_inputs::handle_request(self.parts.node_dir(), ask).await,
            ),
            PeerCall::Certificates(question) => {
                self.certificates.handle_peer_request(from, question).await
            }
            PeerCall::Addresses(wanted) => match self.addresses.prepare(&wanted) {
                Ok(()) => PeerResponse::to::<Vec<SocketAddr>>(&()),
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
                let answer = self.attributes.ask(request).await;
                json_response::<attributes::Request>(&answer.ok_or_else(shutting_down_error)?)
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
            AdminCall::Fencer(question) => {
                json_response::<fencer::FencerToolRequest>(&self.query_fencer(question).await?)
            }
            AdminCall::Secrets(ask) if web_auth::is_reserved(&ask) => Err((
                CrmExit::INSUFFICIENT_PRIV,
                "these secrets are reserved for web authentication: change them with `systole \
                 token --web`"
                    .to_owned(),
            )),
            AdminCall::Guests(ask) => {
                json_response::<WebAuthRequest>(&self.handle_web_auth(caller, grant, ask).await?)
            }
            AdminCall::Secrets(ask) => {
                let ask = secrets::stamp_as_newest(ask, &self.executor.place().secrets);
                json_response::<SecretRequest>(&self.broadcast_secret_request(ask).await)
            }
            AdminCall::Inputs(request) => {
                json_response::<InputsRequest>(&self.scheduler_inputs(request).await?)
            }
            AdminCall::Metrics(()) => json_response::<()>(&self.collect_metrics()),
        }
    }

    async fn query_fencer(
        &self,
        question: fencer::FencerToolRequest,
    ) -> Result<fencer::Reply, Failure> {
        use fencer::{FencerToolRequest, Reply};
        let FencerToolRequest::Fence {
            target,
            action,
            timeout_ms,
            delay,
            tolerance_ms,
            client,
        } = question
        else {
            return self
                .fencer
                .ask(question)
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

fn json_response<Q: Question<AdminRequest>>(answer: &Q::Answer) -> Result<AdminResponse, Failure> {
    serde_json::to_value(answer)
        .map(AdminResponse::Json)
        .map_err(|e| (CrmExit::USAGE, e.to_string()))
}
