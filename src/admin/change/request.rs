//! Requested changes: a configuration text, an edit or deletion of one object, a rollback, or an
//! action on a resource or node. Each has an equivalent shell command.

use std::collections::BTreeSet;

use super::form::ObjectEdit;
use crate::{
    access::Access,
    cib::{Cib, edit::ConfigEdit},
    failure::Failure,
    ops::{
        configuration::ConfigSession,
        conflicts,
        load::{InputFormat, LoadMode},
        moves::{self, MoveRequest, default_expiry, expiry_after},
        node::{self, ensure_node_exists, fence_request, unknown_node_error},
        resource,
    },
    rpc::AdminRequest,
    xml::Element,
};

/// A requested change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeRequest {
    /// Replace or update the configuration from text.
    Text {
        /// crm shell statements or XML.
        text: String,
        /// Format of the text; detected from the first character if `None`.
        language: Option<InputFormat>,
        /// Whether to replace or update.
        how: LoadMode,
    },
    /// Create or change one object from the input of its form.
    Edit(ObjectEdit),
    /// Delete a resource or constraint, and the references to it.
    Delete {
        /// Id of the object.
        id: String,
    },
    /// Restore the configuration as it was after an earlier change.
    Rollback {
        /// Number of that change.
        number: u64,
    },
    /// Take back one earlier change, and keep those made since.
    Undo {
        /// Number of that change.
        number: u64,
    },
    /// A change that its author made to an earlier configuration, and that is merged into the current one.
    Based {
        /// The `<configuration>` that the author saw.
        base: Element,
        /// The change.
        change: Box<ChangeRequest>,
    },
    /// The pending changes of a session.
    Session(PendingEdit),
    /// An action on a resource.
    Resource {
        /// Id of the resource.
        id: String,
        /// The action.
        operation: ResourceOperation,
    },
    /// An action on a node.
    Node {
        /// Name of the node.
        name: String,
        /// The action.
        operation: NodeOperation,
    },
    /// Add a service.
    AddService(super::NewService),
    /// Stop a service and delete it.
    RemoveService {
        /// Its name.
        name: String,
    },
    /// Several changes in order. Changes of the configuration are written as one.
    Batch(Vec<ChangeRequest>),
}

/// An edit of the configuration that a client has made on its own copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingEdit {
    pub(super) edit: ConfigEdit,
    omitted: BTreeSet<String>,
    pub(super) has_import: bool,
}

impl From<&ConfigSession> for ChangeRequest {
    fn from(session: &ConfigSession) -> Self {
        Self::Session(PendingEdit {
            edit: ConfigEdit::between(session.base.root(), &session.result()),
            omitted: session.omitted.clone(),
            has_import: session.has_import,
        })
    }
}

/// An action on a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResourceOperation {
    /// Start the resource.
    Start,
    /// Stop the resource.
    Stop,
    /// Stop the resource and start it again.
    Restart,
    /// Promote an instance.
    Promote,
    /// Demote all instances.
    Demote,
    /// Clean up the resource's failures.
    Cleanup {
        /// Restrict the cleanup to this node.
        node: Option<String>,
    },
    /// Discard the resource's history and probe it again.
    Refresh {
        /// Restrict the refresh to this node.
        node: Option<String>,
    },
    /// Let the cluster manage the resource.
    Manage,
    /// Keep monitoring the resource, but no longer start or stop it.
    Unmanage,
    /// Enable or disable maintenance for the resource.
    Maintenance {
        /// Whether to enable maintenance.
        on: bool,
    },
    /// Move the resource to the given node. If no node is given, move it away from its current
    /// node.
    Move {
        /// Target node.
        node: Option<String>,
        /// Lifetime of the constraint.
        lasting: MoveLifetime,
    },
    /// Ban the resource from the given node. If no node is given, ban it from its current node.
    Ban {
        /// Node to ban it from.
        node: Option<String>,
        /// Lifetime of the constraint.
        lasting: MoveLifetime,
    },
    /// Remove the constraints created by `Move` and `Ban`.
    Clear {
        /// Remove only the constraints for this node.
        node: Option<String>,
    },
}

/// An action on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeOperation {
    /// Put the node in standby.
    Standby {
        /// Whether standby ends when the node restarts.
        until_reboot: bool,
    },
    /// Take the node out of standby.
    Online,
    /// Put the node in maintenance.
    Maintenance,
    /// Take the node out of maintenance.
    Ready,
    /// Fence the node.
    Fence,
    /// Confirm manually that the node is off.
    Confirm,
}

/// Lifetime of a move or ban.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MoveLifetime {
    /// The value of the cluster option `move-lifetime`.
    #[default]
    Usual,
    /// Until cleared.
    Forever,
    /// A number of seconds.
    Seconds(u64),
}

impl ChangeRequest {
    /// Whether it is more than an action, whose name says what it does.
    pub(super) fn edits_configuration(&self) -> bool {
        match self {
            Self::Batch(changes) => changes.iter().any(Self::edits_configuration),
            Self::Resource { .. } | Self::Node { .. } | Self::RemoveService { .. } => false,
            _ => true,
        }
    }

    /// Whether it would delete this resource without naming it.
    pub(super) fn omits(&self, id: &str) -> bool {
        match self {
            Self::Text { .. } | Self::Rollback { .. } => true,
            Self::Session(pending) => pending.omitted.contains(id),
            Self::Based { change, .. } => change.omits(id),
            Self::Batch(changes) => changes.iter().any(|it| it.omits(id)),
            _ => false,
        }
    }

    /// Whether the change is a way out of a loss of quorum, and so has to work without it.
    pub(super) fn can_restore_quorum(&self) -> bool {
        matches!(
            self,
            Self::Node {
                operation: NodeOperation::Fence | NodeOperation::Confirm,
                ..
            }
        )
    }

    /// Returns the equivalent shell command. A configuration text is represented as a file.
    pub fn command_line(&self) -> String {
        match self {
            Self::Text { how: mode, .. } => match mode {
                LoadMode::Replace => "crm apply -f FILE".to_owned(),
                LoadMode::Update => "crm configure load update FILE".to_owned(),
            },
            Self::Edit(edit) => match edit.id() {
                Some(id) => format!("crm configure edit {id}"),
                None => "crm configure edit".to_owned(),
            },
            Self::Batch(all) => all
                .iter()
                .map(Self::command_line)
                .collect::<Vec<_>>()
                .join("; "),
            Self::AddService(service) => service.command_line(),
            Self::Session(_) => "crm configure commit".to_owned(),
            Self::RemoveService { name } => format!("crm service remove {name}"),
            Self::Delete { id } => format!("crm configure delete {id}"),
            Self::Rollback { number } => format!("crm cib rollback {number}"),
            Self::Undo { number } => format!("crm undo {number}"),
            Self::Based { change, .. } => change.command_line(),
            Self::Resource { id, operation } => {
                format!("crm resource {}", operation.command_args(id))
            }
            Self::Node { name, operation } => format!("crm node {}", operation.command_args(name)),
        }
    }

    /// Whether the change is an action, such as a cleanup or fencing, rather than only a
    /// configuration write. Actions cannot be rolled back automatically.
    pub fn is_daemon_action(&self) -> bool {
        match self {
            Self::Text { .. }
            | Self::Edit(_)
            | Self::Delete { .. }
            | Self::Rollback { .. }
            | Self::Undo { .. }
            | Self::Based { .. }
            | Self::Session(_)
            | Self::AddService { .. } => false,
            Self::RemoveService { .. } => true,
            Self::Batch(all) => all.iter().any(Self::is_daemon_action),
            Self::Resource { operation, .. } => matches!(
                operation,
                ResourceOperation::Restart
                    | ResourceOperation::Cleanup { .. }
                    | ResourceOperation::Refresh { .. }
            ),
            Self::Node { operation, .. } => !matches!(
                operation,
                NodeOperation::Standby {
                    until_reboot: false
                } | NodeOperation::Maintenance
                    | NodeOperation::Ready
            ),
        }
    }
}

fn format_command(subcommand: &str, id: &str, node: Option<&String>, suffix: &str) -> String {
    let node = node.map(|node| format!(" {node}")).unwrap_or_default();
    format!("{subcommand} {id}{node}{suffix}")
}

impl ResourceOperation {
    fn command_args(&self, id: &str) -> String {
        match self {
            Self::Start => format!("start {id}"),
            Self::Stop => format!("stop {id}"),
            Self::Restart => format!("restart {id}"),
            Self::Promote => format!("promote {id}"),
            Self::Demote => format!("demote {id}"),
            Self::Manage => format!("manage {id}"),
            Self::Unmanage => format!("unmanage {id}"),
            Self::Maintenance { on: true } => format!("maintenance {id} on"),
            Self::Maintenance { on: false } => format!("maintenance {id} off"),
            Self::Cleanup { node } => format_command("cleanup", id, node.as_ref(), ""),
            Self::Refresh { node } => format_command("refresh", id, node.as_ref(), ""),
            Self::Move {
                node,
                lasting: lifetime,
            } => format_command("move", id, node.as_ref(), &lifetime.command_args()),
            Self::Ban {
                node,
                lasting: lifetime,
            } => format_command("ban", id, node.as_ref(), &lifetime.command_args()),
            Self::Clear { node } => format_command("clear", id, node.as_ref(), ""),
        }
    }

    /// Applies the action to the cluster or a copy, appending messages for the user to `notes`.
    pub(super) fn apply(
        &self,
        access: &mut dyn Access,
        id: &str,
        notes: &mut Vec<String>,
    ) -> Result<(), Failure> {
        let ids = [id.to_owned()];
        let mut meta = |access: &mut dyn Access, name: &str, value: &str| {
            let outcome = conflicts::set_meta(access, &ids, name, value, &[])?;
            notes.extend(outcome.held);
            Ok(())
        };
        match self {
            Self::Start => meta(access, "target-role", "Started"),
            Self::Stop => meta(access, "target-role", "Stopped"),
            Self::Manage => meta(access, "is-managed", "true"),
            Self::Unmanage => meta(access, "is-managed", "false"),
            Self::Maintenance { on } => meta(access, "maintenance", &on.to_string()),
            Self::Restart => super::rolling_restart::restart(access, &ids, &mut |_| {}),
            Self::Promote => resource::set_role(access, id, "Promoted").map(drop),
            Self::Demote => resource::set_role(access, id, "Unpromoted").map(drop),
            Self::Cleanup { node } => clean_up_resource(access, id, node.as_deref(), false, notes),
            Self::Refresh { node } => clean_up_resource(access, id, node.as_deref(), true, notes),
            Self::Move {
                node,
                lasting: lifetime,
            } => move_or_ban(access, id, node.as_ref(), *lifetime, true, notes),
            Self::Ban {
                node,
                lasting: lifetime,
            } => move_or_ban(access, id, node.as_ref(), *lifetime, false, notes),
            Self::Clear { node } => moves::clear(access, id, node.as_deref()).map(drop),
        }
    }
}

fn clean_up_resource(
    access: &mut dyn Access,
    id: &str,
    node: Option<&str>,
    refresh: bool,
    notes: &mut Vec<String>,
) -> Result<(), Failure> {
    notes.extend(resource::clean_up(access, Some(id), node, refresh)?.text);
    Ok(())
}

fn move_or_ban(
    access: &mut dyn Access,
    id: &str,
    node: Option<&String>,
    lifetime: MoveLifetime,
    prefer: bool,
    notes: &mut Vec<String>,
) -> Result<(), Failure> {
    let cib = access.cib()?;
    let named = |name: &String| {
        moves::node_named(&cib, name).ok_or_else(|| unknown_node_error(cib.root(), name))
    };
    let request = MoveRequest {
        prefer,
        node: node.map(named).transpose()?,
        until: lifetime.expiry(&cib),
    };
    let outcome = moves::relocate(access, id, &request, false)?;
    notes.extend(outcome.waits);
    notes.extend(outcome.banned);
    Ok(())
}

impl MoveLifetime {
    fn expiry(self, cib: &Cib) -> Option<String> {
        match self {
            Self::Usual => default_expiry(cib.root()),
            Self::Forever => None,
            Self::Seconds(seconds) => Some(expiry_after(seconds)),
        }
    }

    fn command_args(self) -> String {
        match self {
            Self::Usual => String::new(),
            Self::Forever => " forever".to_owned(),
            Self::Seconds(s) if s % 3600 == 0 => format!(" for {}h", s / 3600),
            Self::Seconds(s) if s % 60 == 0 => format!(" for {}m", s / 60),
            Self::Seconds(s) => format!(" for {s}s"),
        }
    }
}

impl NodeOperation {
    fn command_args(self, name: &str) -> String {
        match self {
            Self::Standby { until_reboot: true } => format!("standby {name} reboot"),
            Self::Standby {
                until_reboot: false,
            } => format!("standby {name}"),
            Self::Online => format!("online {name}"),
            Self::Maintenance => format!("maintenance {name}"),
            Self::Ready => format!("ready {name}"),
            Self::Fence => format!("fence {name}"),
            Self::Confirm => format!("clearstate {name}"),
        }
    }

    /// Applies the action to the cluster or to a copy of the CIB. Fencing and its manual
    /// confirmation cannot be applied to a copy, because they need the daemon.
    pub(super) fn apply(self, access: &mut dyn Access, name: &str) -> Result<(), Failure> {
        ensure_node_exists(access, name)?;
        match self {
            Self::Standby { until_reboot } => node::standby(access, name, until_reboot).map(drop),
            Self::Online => node::online(access, name).map(drop),
            Self::Maintenance => conflicts::set_maintenance(access, name, true, &[]).map(drop),
            Self::Ready => conflicts::set_maintenance(access, name, false, &[]).map(drop),
            Self::Fence => access.ask(fence_request(name)).map(drop),
            Self::Confirm => {
                let node = name.to_owned();
                access.ask(AdminRequest::Confirm { node }).map(drop)
            }
        }
    }
}
