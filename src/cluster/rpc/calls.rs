//! Named RPC calls. A node rejects an unknown name and carries on, so a new call does not have to
//! wait until all nodes support it. This module maps between the names and typed calls.

use std::net::SocketAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::health_report::{HEALTH_REPORT_CALL, HealthReportRequest, NodeHealthReport};
use super::metrics::{METRICS, MetricsResponse};
use super::report_part::{
    NodeReportPartRequest, REPORT_PART_CALL, ReportPartRequest, ReportPartResponse,
};
use super::scheduler_inputs::{
    INPUTS, InputsRequest, NodeInputs, NodeInputsRequest, NodeInputsResponse,
};
use super::secrets::{SECRETS, SecretRequest, SecretResponse};
use super::types::{AdminRequest, PeerRequest};
use super::web_auth::{RedeemResult, WEB_AUTH_CALL, WebAuthRequest, WebAuthResponse};
use crate::process::secrets::Secret;
use crate::{attributes, executor, fencer};

/// Error for a call that cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum CallDecodeError {
    /// The name is unknown. The call may come from a newer release. Clients match the start of this
    /// message, so it must not change.
    #[error("nothing is called `{0}`")]
    Unknown(String),
    /// The body does not match the expected type.
    #[error("failed to decode the request: {0}")]
    Body(#[from] serde_json::Error),
}

/// A named call carried in the request type `R`. The caller and the handler both use the call's
/// `Answer` type for the response.
pub trait Question<R>: Sized {
    /// The response type; `()` for a plain acknowledgement.
    type Answer: Serialize + DeserializeOwned;

    /// Wraps the call in a request.
    fn request(self) -> R;
}

/// Declares calls with their body type, response type, name and enclosing request type.
macro_rules! calls {
    (
        $(#[$doc:meta])* $calls:ident in $request:ident,
        $($(#[$call_doc:meta])* $call:ident($body:ty) -> $answer:ty = $name:expr,)*
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq)]
        pub enum $calls {
            $($(#[$call_doc])* $call($body),)*
        }

        impl $calls {
            /// Decodes the call with this name.
            pub fn read(name: &str, body: Value) -> Result<Self, CallDecodeError> {
                $(if name == $name {
                    return Ok(Self::$call(serde_json::from_value(body)?));
                })*
                Err(CallDecodeError::Unknown(name.to_owned()))
            }
        }

        impl From<$calls> for $request {
            fn from(call: $calls) -> Self {
                let (name, body) = match call {
                    $($calls::$call(body) => ($name, serde_json::to_value(body)),)*
                };
                let body = body.expect("our types have only string map keys");
                Self::Call(name.to_owned(), body)
            }
        }

        $(impl Question<$request> for $body {
            type Answer = $answer;

            fn request(self) -> $request {
                $calls::$call(self).into()
            }
        })*
    };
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

calls! {
    /// Named calls from a tool to the local daemon.
    AdminCall in AdminRequest,
    /// Transient attributes.
    Attributes(attributes::Request) -> attributes::AttributeResponse = attributes::NAME,
    /// Requests the health reports of all nodes.
    Checkup(HealthReportRequest) -> Vec<NodeHealthReport> = HEALTH_REPORT_CALL,
    /// Requests the output of the failed agent actions of these resources from all nodes.
    Said(Vec<String>) -> Vec<executor::FailureOutput> = executor::FAILURE_OUTPUT_QUERY,
    /// Requests one node's part of a report.
    Part(ReportPartRequest) -> ReportPartResponse = REPORT_PART_CALL,
    /// Manages resource secrets on all members.
    Secrets(SecretRequest) -> Vec<SecretResponse> = SECRETS,
    /// A query or command for the node's fencer.
    Fencer(fencer::FencerToolRequest) -> fencer::Reply = fencer::NAME,
    /// Requests the node's metrics.
    Metrics(()) -> MetricsResponse = METRICS,
    /// Issues and verifies credentials of web clients.
    Guests(WebAuthRequest) -> WebAuthResponse = WEB_AUTH_CALL,
    /// Requests saved scheduler inputs from one node or all.
    Inputs(InputsRequest) -> Vec<NodeInputs> = INPUTS,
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
    use super::super::secrets::SecretVersionInfo;
    use super::*;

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
    fn peer_call_wire_format_is_stable() {
        let calls = [
            PeerCall::Attributes(attributes::Message::default()),
            PeerCall::Checkup(HealthReportRequest {
                agents: vec!["ocf:heartbeat:Dummy".into()],
                names: vec!["h1".into()],
                cib: true,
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
