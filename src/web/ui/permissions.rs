//! Permission checks for the UI. The daemon enforces permissions itself; these checks only tell the
//! user in advance.

use maud::{Html, html};
use uuid::Uuid;

use super::components::crm_message;
use super::snapshot::PageContext;
use crate::cib::acl::{AccessLevel, Acl};
use crate::cib::edit::{configuration_of, with_configuration};
use crate::cib::{Command, Op, Origin, Target, patch};
use crate::fencer::Action;
use crate::rpc::{AdminRequest, Scope, authorise};
use systole_admin::change::{ChangeRequest, InMemoryCib, ResourceOperation};

/// An operation that requires permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UiPermission {
    /// Changing the configuration.
    Configure,
    /// Changing the configuration so that the change is rolled back unless it is confirmed.
    ConfigureWithRollback,
    /// Confirming or rolling back an unconfirmed change.
    EndTrial,
    /// Cleaning up failures.
    CleanUp,
    /// Fencing a node.
    Fence,
    /// Confirming that a node is off.
    ConfirmOff,
}

impl UiPermission {
    /// Returns the corresponding daemon request.
    fn request(self) -> AdminRequest {
        let (client, seq) = (Uuid::nil(), 0);
        let command = Box::new(Command::new(Op::Patch, Target::Whole, None));
        match self {
            Self::Configure => AdminRequest::Write {
                client,
                seq,
                command,
            },
            Self::ConfigureWithRollback => AdminRequest::Try {
                client,
                seq,
                command,
                within_s: 0,
            },
            Self::EndTrial => AdminRequest::EndTrial {
                keep: true,
                comment: String::new(),
                number: None,
            },
            Self::CleanUp => AdminRequest::Cleanup {
                rsc: None,
                node: None,
                refresh: false,
            },
            Self::ConfirmOff => AdminRequest::Confirm {
                node: String::new(),
            },
            Self::Fence => AdminRequest::Fence {
                node: String::new(),
                action: Action::Reboot,
                timeout_ms: 0,
            },
        }
    }
}

impl PageContext {
    /// Checks that the current user can perform this operation now.
    ///
    /// # Errors
    /// The reason, as shown beside the disabled button.
    pub(super) fn check_allowed(&self, permission: UiPermission) -> Result<(), Html> {
        self.check_permission(permission)?;
        // In two-node mode, the confirmation is what restores quorum.
        let needs_quorum = permission != UiPermission::ConfirmOff
            || !systole_admin::change::is_two_node_mode(Some(self.status()));
        if needs_quorum && !self.status().quorate {
            return Err(html! { (self.locale.changes_need_quorum()) });
        }
        Ok(())
    }

    fn acl(&self) -> Option<Acl> {
        let mut origin = Origin::default();
        self.caller.set_origin(&mut origin, self.cib());
        Acl::for_origin(self.cib(), &origin)
    }

    /// Returns a test of whether the user may write an object with this id, or a section with this tag.
    pub(super) fn writable(&self) -> impl Fn(&str) -> bool + use<> {
        let is_permitted = self.check_permission(UiPermission::Configure).is_ok();
        let names = self.acl().map(|acl| acl.writable(self.cib().root()));
        move |name| is_permitted && names.as_ref().is_none_or(|all| all.contains(name))
    }

    /// Checks that the user's role may write what an action changes.
    ///
    /// # Errors
    /// The reason, as shown in place of the button.
    pub(super) fn check_role(&self, change: &ChangeRequest) -> Result<(), Html> {
        let Some(acl) = self.acl() else { return Ok(()) };
        let change = match change {
            ChangeRequest::Resource {
                id,
                operation: ResourceOperation::Restart,
            } => &ChangeRequest::Resource {
                id: id.clone(),
                operation: ResourceOperation::Stop,
            },
            other => other,
        };
        // The action's own page reports any other error.
        let Ok(new) =
            change.apply_to_copy(&mut InMemoryCib(self.cib().clone()), self.cib().clone())
        else {
            return Ok(());
        };
        let old = self.cib().root();
        let new = with_configuration(old, configuration_of(new.root()));
        acl.check(old, &new, &patch::diff(old, &new))
            .map_err(|_| html! { (self.locale.role_forbids()) })
    }

    /// Checks that the current user has permission for this operation. A user without permission
    /// sees no button.
    ///
    /// # Errors
    /// The reason, as shown in place of the button.
    pub(super) fn check_permission(&self, permission: UiPermission) -> Result<(), Html> {
        if self.scope.allow(&permission.request()).is_err() {
            let why = match self.scope {
                Scope::Write => self.locale.token_cannot_fence(),
                _ => self.locale.token_is_read_only(),
            };
            return Err(html! { (why) });
        }
        let granted = authorise(
            &self.caller,
            &self.admin_group,
            &permission.request(),
            self.cib(),
        );
        granted.map_err(|denied| crm_message(&format!("{denied}.")))?;
        // The check above lets any role request a change, so also check that the ACLs give this
        // user write access to something.
        let root = self.cib().root();
        match self.acl() {
            Some(acl)
                if acl
                    .access_levels(root)
                    .values()
                    .all(|it| *it != AccessLevel::Write) =>
            {
                Err(html! { (self.locale.no_write_role(&self.caller.user)) })
            }
            _ => Ok(()),
        }
    }
}
