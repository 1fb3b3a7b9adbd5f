//! RPC messages are the JSON form of Rust types, so renaming a field or variant breaks rolling
//! upgrades.
//!
//! `rpc_messages.txt` was generated from the type definitions and serde attributes in the sources
//! of e8396a7, and ea75f568 sends the same. `more` has the keys of 0.3.0.
//! Every variant of every nested type occurs at least once, and every optional field
//! both with a value and as `null`. A line is `KIND JSON`; the kinds `PeerCall/NAME` and
//! `AdminCall/NAME` are responses to named calls. The join messages have private types and are
//! checked in `src/cluster/rpc/tests/released_messages.rs`.

use serde_json::Value;
use systole_cluster::raft::ClientWrite;
use systole_cluster::rpc::{self, AdminCall, AdminRequest, PeerCall, PeerRequest, Question};
use systole_cluster::{attributes, fencer};

use super::round_trip::{assert_preserved, round_trip};

#[test]
fn released_rpc_messages_survive_a_round_trip() {
    assert_preserved(include_str!("rpc_messages.txt"), |kind, json| match kind {
        "PeerRequest" => round_trip::<PeerRequest>(json),
        "PeerResponse" => round_trip::<rpc::PeerResponse>(json),
        "AdminRequest" => round_trip::<AdminRequest>(json),
        "AdminResponse" => round_trip::<rpc::AdminResponse>(json),
        "ChangeNotice" => round_trip::<rpc::ChangeNotice>(json),
        "ToRemote" => round_trip::<rpc::ToRemote>(json),
        "FromRemote" => round_trip::<rpc::FromRemote>(json),
        "ClientWrite" => round_trip::<ClientWrite>(json),
        "PeerCall" => peer_call(json),
        "AdminCall" => admin_call(json),
        "Impersonation" => impersonation(json),
        "PeerCall/certificates" => response::<PeerRequest, rpc::PeerCertificateRequest>(json),
        "PeerCall/checkup" => response::<PeerRequest, rpc::HealthReportRequest>(json),
        "PeerCall/guests-note" => response::<PeerRequest, rpc::RedeemLoginCode>(json),
        "PeerCall/inputs" => response::<PeerRequest, rpc::NodeInputsRequest>(json),
        "PeerCall/report-part" => response::<PeerRequest, rpc::NodeReportPartRequest>(json),
        "PeerCall/said" => response::<PeerRequest, Vec<String>>(json),
        "PeerCall/secrets" => response::<PeerRequest, rpc::SecretRequest>(json),
        "AdminCall/attributes" => response::<AdminRequest, attributes::Request>(json),
        "AdminCall/checkup" => response::<AdminRequest, rpc::HealthReportRequest>(json),
        "AdminCall/fencer" => response::<AdminRequest, fencer::FencerToolRequest>(json),
        "AdminCall/guests" => response::<AdminRequest, rpc::WebAuthRequest>(json),
        "AdminCall/inputs" => response::<AdminRequest, rpc::InputsRequest>(json),
        "AdminCall/metrics" => response::<AdminRequest, ()>(json),
        "AdminCall/report-part" => response::<AdminRequest, rpc::ReportPartRequest>(json),
        "AdminCall/said" => response::<AdminRequest, Vec<String>>(json),
        "AdminCall/secrets" => response::<AdminRequest, rpc::SecretRequest>(json),
        _ => panic!("unknown kind {kind}"),
    });
}

/// Round trip of the response to the named call whose body has the type `Body`.
fn response<Request, Body: Question<Request>>(json: &str) -> Result<Value, String> {
    round_trip::<Body::Answer>(json)
}

fn peer_call(json: &str) -> Result<Value, String> {
    let Ok(PeerRequest::Call(name, body)) = serde_json::from_str(json) else {
        return Err("not a named call".into());
    };
    let call = PeerCall::read(&name, body).map_err(|e| e.to_string())?;
    serde_json::to_value(PeerRequest::from(call)).map_err(|e| e.to_string())
}

fn admin_call(json: &str) -> Result<Value, String> {
    let Ok(AdminRequest::Call(name, body)) = serde_json::from_str(json) else {
        return Err("not a named call".into());
    };
    let call = AdminCall::read(&name, body).map_err(|e| e.to_string())?;
    serde_json::to_value(AdminRequest::from(call)).map_err(|e| e.to_string())
}

fn impersonation(json: &str) -> Result<Value, String> {
    let Ok(AdminRequest::Call(_, body)) = serde_json::from_str(json) else {
        return Err("not a named call".into());
    };
    let call: rpc::ImpersonatedRequest = serde_json::from_value(body).map_err(|e| e.to_string())?;
    serde_json::to_value(AdminRequest::from(call)).map_err(|e| e.to_string())
}
