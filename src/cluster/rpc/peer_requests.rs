//! Requests between daemons, and their responses.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use systole_protocol::calls;

use super::{
    HEALTH_REPORT_CALL, HealthReportRequest, INPUTS, NodeHealthReport, NodeInputsRequest,
    NodeInputsResponse, NodeReportPartRequest, Question, READINESS_CALL, REPORT_PART_CALL,
    RedeemResult, ReportPartResponse, SECRETS, SecretRequest,
};
use crate::process::secrets::Secret;
use crate::terms::{NodeId, NodeName, Term, TransitionKey};
use crate::{attributes, executor, fencer};
use systole_protocol::readiness::{Fault, ReadinessRequest};

/// A request between daemons. Raft messages and joins use separate RPCs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PeerRequest {
    /// A command for the peer's executor. The response only says whether the command was accepted.
    /// The command's result is written to the CIB.
    Execute {
        /// The incarnation of the target node, as known to the failure detector.
        life: u64,
        /// The command.
        command: executor::Command,
        /// The remote node that the command is for. Set only if the peer hosts the connection to
        /// that remote node.
        #[serde(default)]
        remote: Option<NodeName>,
    },
    /// Tells the DC that an action of its graph will not be executed and that no result will be
    /// written.
    NotDone {
        /// The action.
        key: TransitionKey,
        /// The reporting component and the reason.
        why: String,
    },
    /// A message between fencers.
    Fencer(fencer::Message),
    /// Asks the peer's fencer to fence a node. The response is sent on completion.
    Fence(fencer::Request),
    /// Transfers leadership to this node, or to any node.
    StepDown(Option<NodeId>),
    /// Stops the peer's daemon after its resources have been moved away.
    Shutdown {
        /// The sender's term.
        term: Term,
    },
    /// A named call: a `PeerCall`, if this release knows the name.
    Call(String, serde_json::Value),
}

/// A daemon's response to a peer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PeerResponse {
    /// The request was accepted.
    Done,
    /// The result of a named call.
    Json(serde_json::Value),
    /// The request was rejected for this reason.
    Refused(String),
}

impl PeerResponse {
    /// Encodes the response to a named call.
    pub fn encode_reply<Q: Question<PeerRequest>>(response: &Q::Answer) -> Self {
        match serde_json::to_value(response) {
            Ok(serde_json::Value::Null) => Self::Done,
            Ok(value) => Self::Json(value),
            Err(e) => Self::Refused(e.to_string()),
        }
    }

    /// Decodes the response to a named call, or returns the reason for its failure.
    pub fn read<Q: Question<PeerRequest>>(self) -> Result<Q::Answer, String> {
        let value = match self {
            Self::Done => serde_json::Value::Null,
            Self::Json(value) => value,
            Self::Refused(why) => return Err(why),
        };
        serde_json::from_value(value)
            .map_err(|e| format!("its response does not match the request: {e}"))
    }
}

/// The daemon's interface for peers.
#[async_trait::async_trait]
pub trait PeerService: Send + Sync + 'static {
    /// Handles a request from the node that the connection's certificate identifies.
    async fn peer(&self, from: NodeId, request: PeerRequest) -> PeerResponse;

    /// Takes a heartbeat connection before its TLS handshake.
    #[doc(hidden)]
    fn adopt_heartbeats(&self, _stream: std::net::TcpStream) {}
}

calls! {
    /// Named calls between daemons.
    PeerCall in PeerRequest,
    /// A message between attribute managers.
    Attributes(attributes::Message) -> () = attributes::NAME,
    /// Requests the node's health report.
    Checkup(HealthReportRequest) -> NodeHealthReport = HEALTH_REPORT_CALL,
    /// Requests the output of the failed agent actions of these resources.
    Said(Vec<String>) -> Vec<executor::FailureOutput> = executor::FAILURE_OUTPUT_QUERY,
    /// Requests the node's part of a report.
    Part(NodeReportPartRequest) -> ReportPartResponse = REPORT_PART_CALL,
    /// Stores or requests resource secrets. The response is empty except for
    /// `SecretRequest::Newer`.
    Secrets(SecretRequest) -> Vec<Secret> = SECRETS,
    /// Keys and certificates.
    Certificates(PeerCertificateRequest) -> String = "certificates",
    /// Asks the node to verify these addresses and listen on them.
    Addresses(Vec<SocketAddr>) -> () = "addresses",
    /// Redeems the login code with this digest and returns its user.
    Note(RedeemLoginCode) -> RedeemResult = "guests-note",
    /// Requests the scheduler inputs that the node saved as DC.
    Inputs(NodeInputsRequest) -> NodeInputsResponse = INPUTS,
}

impl Question<PeerRequest> for ReadinessRequest {
    type Answer = Vec<Fault>;

    fn request(self) -> PeerRequest {
        PeerRequest::Call(READINESS_CALL.into(), serde_json::json!(self))
    }
}

/// Request to redeem a login code that the receiving member may have issued.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedeemLoginCode {
    /// The digest of the code.
    pub digest: String,
}

/// Key and certificate requests between nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerCertificateRequest {
    /// Requests a certificate for the calling node, with this generation, from this CA.
    Sign {
        /// The signing request, in base64.
        request: String,
        /// The generation of the new certificate.
        generation: u64,
        /// The fingerprint of the CA.
        authority: String,
    },
    /// Requests the key of this CA.
    Key(String),
    /// Tells the node to renew its certificate.
    Renew,
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::Value;

    use super::*;
    use crate::rpc::{
        AdminCall, AdminRequest, InputsRequest, ReportPartRequest, SecretVersionInfo,
        WebAuthRequest,
    };

    /// The wire format of each call from tools. A tool may be from the previous release.
    fn admin_call_json(call: &AdminCall) -> &'static str {
        match call {
            AdminCall::Attributes(_) => {
                r#"{"Call":["attributes",{"Query":{"all":false,"name":"a","node":"h1"}}]}"#
            }
            AdminCall::Checkup(_) => r#"{"Call":["checkup",{"agents":[],"cib":false,"names":[]}]}"#,
            AdminCall::Said(_) => r#"{"Call":["said",["db"]]}"#,
            AdminCall::Part(_) => {
                r#"{"Call":["report-part",{"ask":{"Collect":{"from_s":1,"logs":[],"masks":[],"patterns":[],"search":false,"to_s":2}},"node":"h1"}]}"#
            }
            AdminCall::Secrets(_) => r#"{"Call":["secrets",{"Forget":{"param":"pw","rsc":"db"}}]}"#,
            AdminCall::Fencer(_) => r#"{"Call":["fencer",{"Able":["h1",5000]}]}"#,
            AdminCall::Metrics(()) => r#"{"Call":["metrics",null]}"#,
            AdminCall::Guests(_) => {
                r#"{"Call":["guests",{"Token":{"name":"p","scope":"read","valid_s":60}}]}"#
            }
            AdminCall::Inputs(_) => {
                r#"{"Call":["inputs",{"ask":{"Read":{"name":"pe-input-7","offset":9}},"node":"h1"}]}"#
            }
        }
    }

    fn forget() -> SecretRequest {
        SecretRequest::Forget {
            rsc: "db".into(),
            param: "pw".into(),
        }
    }

    fn assert_wire_format<R>(request: &R, text: &str)
    where
        R: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
    {
        assert_eq!(serde_json::to_string(request).expect("JSON"), text);
        assert_eq!(
            serde_json::from_str::<R>(text).expect("a request"),
            *request
        );
    }

    #[test]
    fn admin_call_wire_format_is_stable() {
        let calls = [
            AdminCall::Attributes(attributes::Request::Query {
                name: "a".into(),
                node: Some("h1".into()),
                all: false,
            }),
            AdminCall::Checkup(HealthReportRequest::default()),
            AdminCall::Said(vec!["db".into()]),
            AdminCall::Part(ReportPartRequest {
                node: "h1".into(),
                ask: NodeReportPartRequest::Collect(super::super::ReportPartSpec {
                    from_s: 1,
                    to_s: 2,
                    ..Default::default()
                }),
            }),
            AdminCall::Secrets(forget()),
            AdminCall::Fencer(fencer::FencerToolRequest::Able("h1".into(), 5000)),
            AdminCall::Metrics(()),
            AdminCall::Guests(WebAuthRequest::Token {
                name: "p".into(),
                scope: super::super::Scope::Read,
                valid_s: 60,
            }),
            AdminCall::Inputs(InputsRequest {
                node: Some("h1".into()),
                ask: NodeInputsRequest::Read {
                    name: "pe-input-7".into(),
                    offset: 9,
                },
            }),
        ];
        for call in calls {
            let request = AdminRequest::from(call.clone());
            assert_wire_format(&request, admin_call_json(&call));
            let AdminRequest::Call(name, body) = request else {
                panic!("{request:?} is a call");
            };
            assert_eq!(AdminCall::read(&name, body).expect("known"), call);
        }
    }

    /// The wire format of each call between nodes. Other releases read it, so it must never change.
    fn peer_call_json(call: &PeerCall) -> &'static str {
        match call {
            PeerCall::Attributes(_) => {
                r#"{"Call":["attributes",{"born":0,"cells":[],"refresh":false,"want":false}]}"#
            }
            PeerCall::Checkup(_) => {
                r#"{"Call":["checkup",{"agents":["ocf:heartbeat:Dummy"],"cib":true,"names":["h1"]}]}"#
            }
            PeerCall::Said(_) => r#"{"Call":["said",["db"]]}"#,
            PeerCall::Part(_) => {
                r#"{"Call":["report-part",{"Read":{"offset":7,"part":"00000000-0000-0000-0000-000000000000"}}]}"#
            }
            PeerCall::Secrets(SecretRequest::Keep(_)) => {
                r#"{"Call":["secrets",{"Keep":{"param":"pw","rsc":"db","since_ms":7,"value":"s"}}]}"#
            }
            PeerCall::Secrets(SecretRequest::Forget { .. }) => {
                r#"{"Call":["secrets",{"Forget":{"param":"pw","rsc":"db"}}]}"#
            }
            PeerCall::Secrets(SecretRequest::Newer(_)) => {
                r#"{"Call":["secrets",{"Newer":[{"param":"pw","rsc":"db","since_ms":null}]}]}"#
            }
            PeerCall::Certificates(PeerCertificateRequest::Sign { .. }) => {
                r#"{"Call":["certificates",{"Sign":{"authority":"a","generation":2,"request":"r"}}]}"#
            }
            PeerCall::Certificates(PeerCertificateRequest::Key(_)) => {
                r#"{"Call":["certificates",{"Key":"a"}]}"#
            }
            PeerCall::Certificates(PeerCertificateRequest::Renew) => {
                r#"{"Call":["certificates","Renew"]}"#
            }
            PeerCall::Addresses(_) => {
                r#"{"Call":["addresses",["10.0.0.1:7300","[fd00::1]:7300"]]}"#
            }
            PeerCall::Note(_) => r#"{"Call":["guests-note",{"digest":"d"}]}"#,
            PeerCall::Inputs(_) => r#"{"Call":["inputs",{"List":{"last":9}}]}"#,
        }
    }

    #[test]
    fn peer_call_wire_format_is_stable() {
        let calls = [
            PeerCall::Attributes(attributes::Message::default()),
            PeerCall::Checkup(HealthReportRequest {
                agents: vec!["ocf:heartbeat:Dummy".into()],
                names: vec!["h1".into()],
                cib: true,
                ..HealthReportRequest::default()
            }),
            PeerCall::Said(vec!["db".into()]),
            PeerCall::Part(NodeReportPartRequest::Read {
                part: uuid::Uuid::nil(),
                offset: 7,
            }),
            PeerCall::Secrets(SecretRequest::Keep(Secret {
                rsc: "db".into(),
                param: "pw".into(),
                value: "s".into(),
                since_ms: Some(7),
            })),
            PeerCall::Secrets(forget()),
            PeerCall::Secrets(SecretRequest::Newer(vec![SecretVersionInfo {
                rsc: "db".into(),
                param: "pw".into(),
                since_ms: None,
            }])),
            PeerCall::Certificates(PeerCertificateRequest::Sign {
                request: "r".into(),
                generation: 2,
                authority: "a".into(),
            }),
            PeerCall::Certificates(PeerCertificateRequest::Key("a".into())),
            PeerCall::Certificates(PeerCertificateRequest::Renew),
            PeerCall::Addresses(vec![
                "10.0.0.1:7300".parse().expect("an address"),
                "[fd00::1]:7300".parse().expect("an address"),
            ]),
            PeerCall::Note(RedeemLoginCode { digest: "d".into() }),
            PeerCall::Inputs(NodeInputsRequest::List { last: 9 }),
        ];
        for call in calls {
            let request = PeerRequest::from(call.clone());
            assert_wire_format(&request, peer_call_json(&call));
            let PeerRequest::Call(name, body) = request else {
                panic!("{request:?} is a call");
            };
            assert_eq!(PeerCall::read(&name, body).expect("known"), call);
        }
    }

    #[test]
    fn unknown_call_is_rejected_by_name() {
        let error = PeerCall::read("weather", Value::Null).expect_err("unknown");
        assert_eq!(error.to_string(), "nothing is called `weather`");
        let error = PeerCall::read(HEALTH_REPORT_CALL, Value::Null).expect_err("it has a body");
        assert!(
            error
                .to_string()
                .starts_with("failed to decode the request: ")
        );
    }
}
