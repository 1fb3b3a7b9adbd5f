//! Named RPC calls. A node rejects an unknown name and carries on, so a new call does not have to
//! wait until all nodes support it. This module maps between the names and typed calls.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::health_report::{HEALTH_REPORT_CALL, HealthReportRequest, NodeHealthReport};
use super::metrics::{METRICS, MetricsResponse};
use super::report_part::{REPORT_PART_CALL, ReportPartRequest, ReportPartResponse};
use super::scheduler_inputs::{INPUTS, InputsRequest, NodeInputs};
use super::secrets::{SECRETS, SecretRequest, SecretResponse};
use super::types::AdminRequest;
use super::web_auth::{WEB_AUTH_CALL, WebAuthRequest, WebAuthResponse};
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
#[macro_export]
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
            pub fn read(name: &str, body: serde_json::Value) -> Result<Self, $crate::rpc::CallDecodeError> {
                $(if name == $name {
                    return Ok(Self::$call(serde_json::from_value(body)?));
                })*
                Err($crate::rpc::CallDecodeError::Unknown(name.to_owned()))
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

        $(impl $crate::rpc::Question<$request> for $body {
            type Answer = $answer;

            fn request(self) -> $request {
                $calls::$call(self).into()
            }
        })*
    };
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
