//! Permission checks for the UI. The daemon enforces permissions itself; these checks only tell the
//! user in advance.

use maud::{Markup, html};
use uuid::Uuid;

use super::components::crm_message;
use super::snapshot::PageContext;
use crate::cib::acl::{AccessLevel, Acl};
use crate::cib::{Command, Op, Origin, Target};
use crate::fencer::Action;
use crate::rpc::{AdminRequest, Scope, authorise};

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
    pub(super) fn check_allowed(&self, permission: UiPermission) -> Result<(), Markup> {
        self.check_permission(permission)?;
        // In two-node mode, the confirmation is what restores quorum.
        let needs_quorum = permission != UiPermission::ConfirmOff
            || !systole_admin::change::is_two_node_mode(Some(self.status()));
        if needs_quorum && !self.status().quorate {
            return Err(html! { (self.locale.changes_need_quorum()) });
        }
        Ok(())
    }

    /// Checks that the current user has permission for this operation. A user without permission
    /// sees no button.
    ///
    /// # Errors
    /// The reason, as shown in place of the button.
    pub(super) fn check_permission(&self, permission: UiPermission) -> Result<(), Markup> {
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
        let mut origin = Origin::default();
        self.caller.set_origin(&mut origin, self.cib());
        let root = self.cib().root();
        match Acl::for_origin(self.cib(), &origin) {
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
