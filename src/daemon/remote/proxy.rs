//! Serves tools on a remote node (typically called by agents) through the member that holds the
//! connection. // rules/cluster §14.5
//!
//! The caller identity reported by the remote node is trusted, so root on that node can change the
//! CIB. Requests that affect membership or keys are rejected.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::types::ForwardedRequest;
use crate::attributes::Request;
use crate::cib::{Command, Op};
use crate::executor;
use crate::node::reports;
use crate::route::Router;
use crate::rpc::{
    AdminCall, AdminRequest, AdminResponse, AdminService, Caller, JOIN_TOKENS_CALL, ToRemote,
    WEB_AUTH_CALL, WEB_SESSION_CALL,
};
use crate::service::Service;
use crate::terms::{CrmExit, NodeName};

/// Serves forwarded requests, each in its own task.
pub(crate) async fn serve(
    service: Arc<Service>,
    admin_group: String,
    mut requests: mpsc::UnboundedReceiver<ForwardedRequest>,
) {
    while let Some(forwarded) = requests.recv().await {
        let (service, admin_group) = (Arc::clone(&service), admin_group.clone());
        tokio::spawn(async move {
            let ForwardedRequest {
                node,
                number,
                caller,
                request,
                sender,
            } = forwarded;
            let response = handle_request(&service, &admin_group, &node, caller, request).await;
            // The connection may be gone, and the client with it.
            let _ = sender
                .send(ToRemote::Answer(number, Box::new(response)))
                .await;
        });
    }
}

async fn handle_request(
    service: &Service,
    admin_group: &str,
    node: &NodeName,
    caller: Caller,
    mut request: AdminRequest,
) -> AdminResponse {
    if is_members_only(&request) {
        let why = format!(
            "{node} is a remote node: this command can only be run on a member of the cluster"
        );
        return AdminResponse::failed(CrmExit::UNSATISFIED, why);
    }
    let grant = match service.grant(&caller, admin_group, &request) {
        Ok(grant) => grant,
        Err(denied) => {
            tracing::warn!(error = %denied, "{denied}");
            return AdminResponse::failed(CrmExit::INSUFFICIENT_PRIV, denied.to_string());
        }
    };
    rewrite_local_node(node, &mut request);
    match service.admin(caller, grant, request).await {
        AdminResponse::Status(mut status) => {
            status.remote = Some(node.clone());
            AdminResponse::Status(status)
        }
        response => response,
    }
}

/// Whether a request concerns membership, keys, daemons or leadership, which remote nodes may not
/// control.
fn is_members_only(request: &AdminRequest) -> bool {
    match request {
        AdminRequest::Token { .. }
        | AdminRequest::Remove { .. }
        | AdminRequest::SetRole { .. }
        | AdminRequest::SetAddresses { .. }
        | AdminRequest::Rotate { .. }
        | AdminRequest::TwoNode { .. }
        | AdminRequest::Shutdown
        | AdminRequest::StepDown { .. }
        | AdminRequest::Confirm { .. } => true,
        AdminRequest::Query { .. }
        | AdminRequest::Write { .. }
        | AdminRequest::Try { .. }
        | AdminRequest::EndTrial { .. }
        | AdminRequest::Status
        | AdminRequest::Subscribe
        | AdminRequest::Explain { .. }
        | AdminRequest::Cleanup { .. }
        | AdminRequest::Fence { .. }
        | AdminRequest::Log { .. }
        | AdminRequest::Show { .. }
        | AdminRequest::About { .. } => false,
        AdminRequest::Call(name, _) => {
            [WEB_AUTH_CALL, WEB_SESSION_CALL, JOIN_TOKENS_CALL].contains(&name.as_str())
        }
    }
}

/// Rewrites a request so that references to the local node mean the remote node, not the member
/// that serves the request.
fn rewrite_local_node(node: &NodeName, request: &mut AdminRequest) {
    match request {
        AdminRequest::Write { command, .. } | AdminRequest::Try { command, .. } => {
            set_origin_node(node, command);
        }
        AdminRequest::Call(name, body) => match AdminCall::read(name, body.clone()) {
            Ok(AdminCall::Attributes(mut attribute_request)) => {
                if let Request::Update { node: of, .. } | Request::Query { node: of, .. } =
                    &mut attribute_request
                {
                    let is_local =
                        |name: &NodeName| matches!(name.as_str(), "" | "auto" | "localhost");
                    if of.as_ref().is_none_or(is_local) {
                        *of = Some(node.clone());
                    }
                }
                *request = AdminCall::Attributes(attribute_request).into();
            }
            // These calls name their target explicitly. The handler rejects malformed ones.
            Ok(
                AdminCall::Checkup(_)
                | AdminCall::Said(_)
                | AdminCall::Part(_)
                | AdminCall::Secrets(_)
                | AdminCall::Fencer(_)
                | AdminCall::Guests(_)
                | AdminCall::Inputs(_)
                | AdminCall::Metrics(()),
            )
            | Err(_) => {}
        },
        _ => {}
    }
}

fn set_origin_node(node: &NodeName, command: &mut Command) {
    command.origin.node = node.to_string();
    if let Op::CommitTransaction(parts) = &mut command.op {
        parts
            .iter_mut()
            .for_each(|part| set_origin_node(node, part));
    }
}

impl Router {
    /// Processes a remote node's reports, then passes them back to their connection, which writes
    /// them to the CIB.
    pub(crate) fn on_remote(&mut self, batch: super::RemoteReports) {
        if self.node.is_isolated() {
            // The connection is being closed. The reports are resent on the next connection.
            return;
        }
        self.alert_results(&batch.reports);
        self.forward_outcomes(&batch.reports, &batch.node);
        self.remote_connections.write_reports(batch);
    }

    /// Notifies the coordinator of outcomes that produce no CIB write.
    fn forward_outcomes(&self, batch: &[executor::Report], node: &NodeName) {
        for key in reports::completed_actions(batch) {
            let done = crate::coordinator::Event::ActionCompleted(key.clone());
            self.coordinator.send(done);
        }
        for (key, why) in reports::rejected_actions(batch) {
            tracing::info!(%node, error = %why, "action was not executed on {node}: {why}");
            self.notifier
                .notify_not_executed(key.clone(), format!("{why} on {node}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_node_resolves_to_the_remote_node() {
        let node = NodeName::from("r");
        let query = |of: Option<&str>| {
            let query = Request::Query {
                name: "a".into(),
                node: of.map(NodeName::from),
                all: false,
            };
            let mut request = AdminCall::Attributes(query).into();
            rewrite_local_node(&node, &mut request);
            let AdminRequest::Call(_, body) = request else {
                panic!("still a call");
            };
            match serde_json::from_value(body).expect("a request") {
                Request::Query { node, .. } => node.map(|node| node.to_string()),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(query(None).as_deref(), Some("r"));
        assert_eq!(query(Some("auto")).as_deref(), Some("r"));
        assert_eq!(query(Some("h1")).as_deref(), Some("h1"));
    }

    #[test]
    fn key_and_membership_requests_are_for_members_only() {
        let token = AdminRequest::Token {
            role: crate::raft::MemberRole::Voter,
            valid_s: 1,
            remote: None,
            short: false,
        };
        assert!(is_members_only(&token));
        let list = crate::rpc::Question::request(crate::rpc::JoinTokenRequest::List);
        assert!(is_members_only(&list));
        assert!(!is_members_only(&AdminRequest::Status));
    }
}
