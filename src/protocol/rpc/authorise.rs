//! Authorization of admin requests. One function runs before any request is handled, and denies by
//! default. The executor and fencer have no sockets of their own that could bypass it.

use serde::{Deserialize, Serialize};

use super::excerpt::EXCERPT_CALL;
use super::health_report::HEALTH_REPORT_CALL;
use super::metrics::METRICS;
use super::scheduler_inputs::INPUTS;
use super::types::{AdminRequest, Caller};
use super::web_auth::{WEB_AUTH_CALL, WEB_SESSION_CALL};
use crate::attributes;
use crate::cib::acl::Acl;
use crate::cib::config::options;
use crate::cib::{Cib, Origin};
use crate::executor::FAILURE_OUTPUT_QUERY;
use crate::xml::Element;

/// The permissions granted to a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessGrant {
    /// Full access.
    All,
    /// Access as granted by the ACLs in the CIB.
    Acl,
}

/// Error for a request that the caller is not authorized to make.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("permission denied for user `{user}` (uid {uid}): {why}; run it as root{hint}")]
pub struct AuthorizationError {
    uid: u32,
    user: String,
    why: &'static str,
    /// Text that suggests remedies other than running as root.
    hint: String,
}

/// The cluster's service user, as named in ACLs.
const SERVICE_USER: &str = "hacluster";

impl Caller {
    /// Whether the user is exempt from ACLs: root, `hacluster`, or the daemon's own user.
    pub fn is_trusted(&self) -> bool {
        self.uid == 0 || self.own || self.user == SERVICE_USER
    }

    /// Sets the user and groups in a command's origin. The user comes from the peer credentials;
    /// the tool's own claims are overwritten.
    pub fn set_origin(&self, origin: &mut Origin, cib: &Cib) {
        // With ACLs on, the non-root user that runs the daemon acts as `hacluster`, which is
        // exempt.
        let uses_own_name = self.uid == 0 || !self.own || !is_acl_enabled(cib);
        let name = if uses_own_name {
            self.user.as_str()
        } else {
            SERVICE_USER
        };
        name.clone_into(&mut origin.user);
        origin.uid = Some(self.uid);
        origin.groups.clone_from(&self.groups);
    }
}

/// Authorizes a request. With ACLs disabled, the admin group has full access. With ACLs enabled,
/// members of that group have only the permissions that the ACLs grant, like all other users.
///
/// # Errors
/// Names the user and the possible remedies.
pub fn authorise(
    caller: &Caller,
    admin_group: &str,
    request: &AdminRequest,
    cib: &Cib,
) -> Result<AccessGrant, AuthorizationError> {
    let deny = |why, hint| {
        Err(AuthorizationError {
            uid: caller.uid,
            user: caller.user.clone(),
            why,
            hint,
        })
    };
    if caller.is_trusted() && is_monitoring_request(request) {
        return Ok(AccessGrant::All);
    }
    let needed = RequiredPermission::for_request(request);
    if !is_acl_enabled(cib) {
        if caller.admin {
            return Ok(AccessGrant::All);
        }
        let mut hint = format!(", or add the user to the group `{admin_group}`");
        if needed != RequiredPermission::Role {
            return deny("only administrators may do this", hint);
        }
        let target = format!("`acl_target id=\"{}\"`", caller.user);
        hint.push_str(&format!(
            ", or grant it a role with {target} and `enable-acl=true`"
        ));
        return deny("the user is not an administrator and ACLs are off", hint);
    }
    if caller.admin && caller.is_trusted() {
        return Ok(AccessGrant::All);
    }
    let mut origin = Origin::default();
    caller.set_origin(&mut origin, cib);
    let acl = Acl::for_origin(cib, &origin);
    let permits = |permission: fn(&Acl, &Element) -> bool| {
        let acl = acl.as_ref();
        acl.is_some_and(|acl| permission(acl, cib.root()))
    };
    match needed {
        RequiredPermission::Role if has_role(caller, cib) => Ok(AccessGrant::Acl),
        RequiredPermission::ReadAll if permits(Acl::reads_all) => Ok(AccessGrant::Acl),
        RequiredPermission::WriteStatus if permits(Acl::writes_status) => Ok(AccessGrant::Acl),
        RequiredPermission::Rollback
            if permits(Acl::reads_all) && permits(|acl, root| !acl.writable(root).is_empty()) =>
        {
            Ok(AccessGrant::Acl)
        }
        RequiredPermission::Rollback => deny(
            "an automatic rollback needs a role that may read everything and write something",
            String::new(),
        ),
        RequiredPermission::Role => {
            let target = format!("`acl_target id=\"{}\"`", caller.user);
            let hint = format!(", or grant it a role with {target}");
            deny("no ACL in the CIB applies to the user", hint)
        }
        RequiredPermission::ReadAll => deny(
            "the response may contain data that is hidden from the user",
            ", or grant it a role that reads /cib and has no deny permissions".into(),
        ),
        RequiredPermission::WriteStatus => deny(
            "the request needs write access to the CIB status section",
            ", or grant it a role that writes /cib/status and has no deny permissions".into(),
        ),
        RequiredPermission::Administrator => deny(
            "with `enable-acl`, only root and hacluster may do this",
            String::new(),
        ),
    }
}

/// Whether this is one of the read-only requests made by the process that serves metrics and the
/// web UI. That process runs as the cluster's service user, which need not be in the admin group.
fn is_monitoring_request(request: &AdminRequest) -> bool {
    match request {
        AdminRequest::Query { command, .. } => !command.op.writes(),
        AdminRequest::Status
        | AdminRequest::Subscribe
        | AdminRequest::Log { .. }
        | AdminRequest::About { .. } => true,
        AdminRequest::Call(name, _) => [
            EXCERPT_CALL,
            METRICS,
            HEALTH_REPORT_CALL,
            FAILURE_OUTPUT_QUERY,
            WEB_AUTH_CALL,
            WEB_SESSION_CALL,
            INPUTS,
        ]
        .contains(&name.as_str()),
        _ => false,
    }
}

/// The permission that a non-administrator needs for a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequiredPermission {
    /// Any ACL role. Reads and writes are then checked per element.
    Role,
    /// Permission to read everything.
    ReadAll,
    /// Permission to write the entire status section.
    WriteStatus,
    /// Permission to read everything, and to write something.
    Rollback,
    /// No ACL suffices.
    Administrator,
}

impl RequiredPermission {
    fn for_request(request: &AdminRequest) -> Self {
        match request {
            AdminRequest::Query { .. }
            | AdminRequest::Write { .. }
            | AdminRequest::Subscribe
            | AdminRequest::Status => Self::Role,
            AdminRequest::Log { .. } | AdminRequest::Show { .. } | AdminRequest::About { .. } => {
                Self::ReadAll
            }
            AdminRequest::Call(name, _) if name == EXCERPT_CALL => Self::Role,
            // Any user with a role may log in to the web UI with that role.
            AdminRequest::Call(name, _) if name == WEB_AUTH_CALL => Self::Role,
            // Scheduler inputs contain the entire CIB.
            AdminRequest::Call(name, _) if name == INPUTS => Self::ReadAll,
            AdminRequest::Cleanup { .. } => Self::WriteStatus,
            AdminRequest::Call(name, _) if name == attributes::NAME => Self::WriteStatus,
            AdminRequest::Try { .. } | AdminRequest::EndTrial { .. } => Self::Rollback,
            AdminRequest::Token { .. }
            | AdminRequest::Remove { .. }
            | AdminRequest::SetRole { .. }
            | AdminRequest::SetAddresses { .. }
            | AdminRequest::Rotate { .. }
            | AdminRequest::TwoNode { .. }
            | AdminRequest::Shutdown
            | AdminRequest::Explain { .. }
            | AdminRequest::Fence { .. }
            | AdminRequest::Confirm { .. }
            | AdminRequest::StepDown { .. }
            | AdminRequest::Call(..) => Self::Administrator,
        }
    }
}

/// Whether the `enable-acl` cluster option is set. // rules/cluster §6.1
fn is_acl_enabled(cib: &Cib) -> bool {
    options::boolean(cib, "enable-acl")
}

fn has_role(caller: &Caller, cib: &Cib) -> bool {
    let Some(acls) = cib.section("acls") else {
        return false;
    };
    acls.children().any(|acl| {
        let name = acl.get("name").or_else(|| acl.id()).unwrap_or_default();
        match acl.tag() {
            "acl_target" | "acl_user" => name == caller.user,
            "acl_group" => caller.groups.iter().any(|group| group == name),
            _ => false,
        }
    })
}
