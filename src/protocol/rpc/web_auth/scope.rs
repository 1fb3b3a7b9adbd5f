//! Access token scopes. A scope only restricts: the creator's own permissions are checked
//! afterwards, as on the admin socket.

use super::Scope;
use crate::rpc::{AdminCall, AdminRequest};
use crate::{attributes, fencer};

impl Scope {
    /// Checks that the scope allows a request.
    ///
    /// # Errors
    /// Names the required scope.
    pub fn allow(self, request: &AdminRequest) -> Result<(), String> {
        match Self::required_for_request(request) {
            Some(needed) if needed <= self => Ok(()),
            Some(needed) => Err(format!(
                "permission denied: this token has the scope `{self}`, but the request requires \
                 `{needed}`; create one with `systole token --web --name NAME --scope {needed}`"
            )),
            None => Err(
                "permission denied: this operation requires a shell on a cluster node and is not \
                 available over the network"
                    .to_owned(),
            ),
        }
    }

    /// Returns the minimum scope for a request, or `None` for requests that manage members, keys or
    /// web credentials.
    fn required_for_request(request: &AdminRequest) -> Option<Self> {
        match request {
            AdminRequest::Status => Some(Self::Metrics),
            AdminRequest::Query { command, .. } | AdminRequest::Write { command, .. } => {
                let changes = command.op.writes() && !command.flags.dry_run;
                Some(if changes { Self::Write } else { Self::Read })
            }
            AdminRequest::Subscribe
            | AdminRequest::Explain { .. }
            | AdminRequest::Log { .. }
            | AdminRequest::Show { .. }
            | AdminRequest::About { .. } => Some(Self::Read),
            AdminRequest::Try { .. }
            | AdminRequest::EndTrial { .. }
            | AdminRequest::Cleanup { .. } => Some(Self::Write),
            AdminRequest::Fence { .. }
            | AdminRequest::Confirm { .. }
            | AdminRequest::StepDown { .. } => Some(Self::Admin),
            AdminRequest::Token { .. }
            | AdminRequest::Remove { .. }
            | AdminRequest::SetRole { .. }
            | AdminRequest::SetAddresses { .. }
            | AdminRequest::Rotate { .. }
            | AdminRequest::TwoNode { .. }
            | AdminRequest::Shutdown => None,
            AdminRequest::Call(name, _) if name == crate::rpc::EXCERPT_CALL => Some(Self::Read),
            // It runs agents with the caller's parameters, as a write can.
            AdminRequest::Call(name, _) if name == crate::rpc::READINESS_CALL => Some(Self::Write),
            AdminRequest::Call(name, body) => {
                Self::required_for_call(&AdminCall::read(name, body.clone()).ok()?)
            }
        }
    }

    fn required_for_call(call: &AdminCall) -> Option<Self> {
        match call {
            AdminCall::Metrics(()) => Some(Self::Metrics),
            AdminCall::Checkup(_) | AdminCall::Inputs(_) => Some(Self::Read),
            // No mask knows every secret that a service may log.
            AdminCall::Said(_) => Some(Self::Write),
            AdminCall::Attributes(attributes::Request::Query { .. }) => Some(Self::Read),
            AdminCall::Attributes(_) => Some(Self::Write),
            AdminCall::Fencer(request) => Some(match request {
                fencer::FencerToolRequest::Registered
                | fencer::FencerToolRequest::Able(..)
                | fencer::FencerToolRequest::Targets(..)
                | fencer::FencerToolRequest::History { .. } => Self::Read,
                _ => Self::Admin,
            }),
            AdminCall::Part(_) => Some(Self::Admin),
            AdminCall::Secrets(_) | AdminCall::Guests(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::{Command, Op, Target};
    use crate::rpc::WebAuthRequest;

    #[test]
    fn scope_denies_requests_above_it() {
        let write = |dry_run| {
            let mut command = Command::new(Op::Bump, Target::Whole, None);
            command.flags.dry_run = dry_run;
            AdminRequest::Write {
                client: uuid::Uuid::nil(),
                seq: 1,
                command: Box::new(command),
            }
        };
        let fence = AdminRequest::Confirm { node: "h1".into() };
        let requests = [
            AdminRequest::Status,
            write(true),
            write(false),
            fence,
            AdminRequest::Shutdown,
            AdminCall::Guests(WebAuthRequest::Note).into(),
            AdminRequest::Call("weather".into(), serde_json::Value::Null),
        ];
        for (scope, allowed_count) in [
            (Scope::Metrics, 1),
            (Scope::Read, 2),
            (Scope::Write, 3),
            (Scope::Admin, 4),
        ] {
            let allowed = requests.iter().filter(|it| scope.allow(it).is_ok()).count();
            assert_eq!(allowed, allowed_count, "{scope}");
            let first = requests.iter().take(allowed_count);
            assert!(first.clone().all(|it| scope.allow(it).is_ok()), "{scope}");
        }
        let why = Scope::Read.allow(&write(false)).expect_err("it writes");
        assert!(why.contains("--scope write"), "{why}");
    }
}
