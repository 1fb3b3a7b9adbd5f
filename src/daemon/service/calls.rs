//! Dispatches named calls from peers and clients.

use std::net::SocketAddr;

use super::{Service, scheduler_inputs, web_auth};
use crate::clock::Mono;
use crate::outcome::Failure;
use crate::rpc::{
    AdminAnswer, AdminCall, AdminRequest, Caller, CheckupRequest, Grant, GuestAsk, InputsAsk,
    InputsRequest, NoteAsk, PartAsk, PartRequest, PeerAnswer, PeerCall, Question, SecretAsk,
};
use crate::terms::{CrmExit, NodeId};
use crate::{attributes, fencer};
use crate::{diagnostics, secrets};

impl Service {
    /// Handles a call from a peer.
    pub(super) async fn called(&self, from: NodeId, call: PeerCall) -> PeerAnswer {
        match call {
            PeerCall::Attributes(message) => {
                let told = attributes::Event::Told(from, message);
                self.attributes.send(told).await;
                PeerAnswer::to::<attributes::Message>(&())
            }
            PeerCall::Checkup(request) => {
                PeerAnswer::to::<CheckupRequest>(&diagnostics::own(self, request).await)
            }
            PeerCall::Said(rscs) => PeerAnswer::to::<Vec<String>>(&self.executor.said().of(&rscs)),
            PeerCall::Part(ask) => PeerAnswer::to::<PartAsk>(&self.parts.answer(ask)),
            PeerCall::Secrets(ask) => {
                secrets::answer(self.executor.place().secrets.clone(), ask).await
            }
            PeerCall::Note(ask) => {
                PeerAnswer::to::<NoteAsk>(&self.guests.notes.take(&ask.digest, Mono::now()))
            }
            PeerCall::Inputs(ask) => {
                PeerAnswer::to::<InputsAsk>(&scheduler_inputs::told(self.parts.data(), ask).await)
            }
            PeerCall::Certificates(question) => self.certificates.answer(from, question).await,
            PeerCall::Addresses(wanted) => match self.addresses.prepare(&wanted) {
                Ok(()) => PeerAnswer::to::<Vec<SocketAddr>>(&()),
                Err(why) => PeerAnswer::Refused(why),
            },
        }
    }

    /// Handles a call from a client.
    pub(super) async fn called_by_tool(
        &self,
        caller: Caller,
        grant: Grant,
        call: AdminCall,
    ) -> Result<AdminAnswer, Failure> {
        match call {
            AdminCall::Attributes(request) => {
                let answer = self.attributes.ask(request).await;
                json::<attributes::Request>(&answer.ok_or_else(ending)?)
            }
            AdminCall::Checkup(request) => {
                json::<CheckupRequest>(&diagnostics::all(self, request).await)
            }
            AdminCall::Said(rscs) => json::<Vec<String>>(&self.said_anywhere(rscs).await),
            AdminCall::Part(request) => json::<PartRequest>(&self.part(request).await?),
            AdminCall::Fencer(question) => {
                json::<fencer::Question>(&self.ask_fencer(question).await?)
            }
            AdminCall::Secrets(ask) if web_auth::is_reserved(&ask) => Err((
                CrmExit::INSUFFICIENT_PRIV,
                "these secrets are reserved for web authentication: change them with `systole \
                 token --web`"
                    .to_owned(),
            )),
            AdminCall::Guests(ask) => json::<GuestAsk>(&self.guests(caller, grant, ask).await?),
            AdminCall::Secrets(ask) => {
                let ask = secrets::dated(ask, &self.executor.place().secrets);
                json::<SecretAsk>(&self.on_all(ask).await)
            }
            AdminCall::Inputs(request) => json::<InputsRequest>(&self.inputs(request).await?),
            AdminCall::Metrics(()) => json::<()>(&self.measured()),
        }
    }

    async fn ask_fencer(&self, question: fencer::Question) -> Result<fencer::Reply, Failure> {
        use fencer::{Question, Reply};
        let Question::Fence {
            target,
            action,
            timeout_ms,
            delay,
            tolerance_ms,
            client,
        } = question
        else {
            return self.fencer.ask(question).await.ok_or_else(ending);
        };
        let request = fencer::Request {
            term: None,
            target: self.target(target.as_str())?,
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

fn ending() -> Failure {
    (
        CrmExit::DISCONNECTED,
        "the daemon is shutting down".to_owned(),
    )
}

fn json<Q: Question<AdminRequest>>(answer: &Q::Answer) -> Result<AdminAnswer, Failure> {
    serde_json::to_value(answer)
        .map(AdminAnswer::Json)
        .map_err(|e| (CrmExit::USAGE, e.to_string()))
}
