//! Actions that `crm explain` can suggest. Each can be applied to a copy of the CIB and is
//! displayed as the equivalent command.

use std::fmt;

use crate::{
    access::Access,
    failure::Failure,
    language::Mode,
    ops::{
        configuration, moves, node,
        object::{self, AttributeSetKind},
        resource::{self, unknown_resource_error},
        ticket,
    },
    terms::CrmExit,
};

/// A command and the resource, node or constraint it applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SuggestedAction {
    /// Start a resource.
    Start(String),
    /// Make a resource managed.
    Manage(String),
    /// Make a resource unmanaged, so that it stays as it is.
    Unmanage(String),
    /// Clean up a resource's failures.
    CleanUp(String),
    /// Discard a resource's history and probe it again.
    Refresh(String),
    /// Take a resource out of maintenance.
    EndMaintenance(String),
    /// Set a meta attribute.
    Meta {
        rsc: String,
        name: &'static str,
        value: String,
    },
    /// Remove the constraints created by `move` or `ban`.
    Clear(String),
    /// Move a resource to a node.
    Move { rsc: String, node: String },
    /// Take a node out of standby.
    Online(String),
    /// Take a node out of maintenance.
    Ready(String),
    /// Delete a node's transient or permanent health attribute.
    ClearHealthAttribute {
        node: String,
        name: String,
        transient: bool,
    },
    /// Raise a node's configured capacity.
    Capacity {
        node: String,
        name: String,
        value: i64,
    },
    /// Promote an instance on a node, regardless of the agent's promotion score.
    Promote {
        rsc: String,
        node: String,
        score: i64,
    },
    /// Grant a ticket to this site.
    Grant(String),
    /// Take a granted ticket out of standby.
    Activate(String),
    /// Delete a configuration object.
    Delete(String),
    /// Delete a constraint that exists to protect something.
    DeleteSafeguard(String, Safeguard),
    /// Add a configuration object, given in crm syntax.
    Configure(String),
}

/// The purpose of a constraint whose deletion needs the operator's judgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Safeguard {
    /// A location rule that tests a node attribute, such as connectivity.
    Condition,
    /// A location that decides where an instance may be promoted.
    Promotion,
    /// A mandatory colocation.
    Colocation,
}

/// The invasiveness of actions that are suggested only if nothing else works.
pub(super) const LAST_RESORT: u8 = 4;

impl fmt::Display for SuggestedAction {
    /// Formats the arguments of `crm`, quoted for a shell: agents and users choose some of the names.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut write = |words: &[&str]| {
            let words: Vec<String> = words.iter().map(|it| shell_word(it)).collect();
            f.write_str(&words.join(" "))
        };
        match self {
            Self::Start(rsc) => write(&["resource", "start", rsc]),
            Self::Manage(rsc) => write(&["resource", "manage", rsc]),
            Self::Unmanage(rsc) => write(&["resource", "unmanage", rsc]),
            Self::CleanUp(rsc) => write(&["resource", "cleanup", rsc]),
            Self::Refresh(rsc) => write(&["resource", "refresh", rsc]),
            Self::EndMaintenance(rsc) => write(&["resource", "maintenance", rsc, "off"]),
            Self::Meta { rsc, name, value } => {
                write(&["resource", "meta", rsc, "set", name, value])
            }
            Self::Clear(rsc) => write(&["resource", "clear", rsc]),
            Self::Move { rsc, node } => write(&["resource", "move", rsc, node]),
            Self::Online(node) => write(&["node", "online", node]),
            Self::Ready(node) => write(&["node", "ready", node]),
            Self::ClearHealthAttribute {
                node,
                name,
                transient,
            } => {
                let level = if *transient {
                    "status-attr"
                } else {
                    "attribute"
                };
                write(&["node", level, node, "delete", name])
            }
            Self::Capacity { node, name, value } => {
                write(&["node", "utilization", node, "set", name, &value.to_string()])
            }
            Self::Promote { rsc, node, score } => {
                Self::Configure(promotion_constraint(rsc, node, *score)).fmt(f)
            }
            // Needs `-F`: the operator must verify that no other site holds the ticket.
            Self::Grant(ticket) => write(&["-F", "site", "ticket", "grant", ticket]),
            Self::Activate(ticket) => write(&["site", "ticket", "activate", ticket]),
            Self::Delete(id) | Self::DeleteSafeguard(id, _) => write(&["configure", "delete", id]),
            Self::Configure(text) => write(&Vec::from_iter(
                ["configure"].into_iter().chain(text.split(' ')),
            )),
        }
    }
}

fn shell_word(word: &str) -> String {
    match !word.is_empty()
        && word
            .chars()
            .all(|c| c.is_alphanumeric() || "-_.:=/@+,".contains(c))
    {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}

impl SuggestedAction {
    /// Ranks how invasive the action is: 0 lifts an obstacle such as standby, 1 moves, refreshes or
    /// reconfigures a resource, 2 deletes configuration, 3 needs a check by the operator, and 4
    /// deletes a mandatory colocation.
    pub(super) fn invasiveness(&self) -> u8 {
        match self {
            SuggestedAction::DeleteSafeguard(_, Safeguard::Colocation) => LAST_RESORT,
            SuggestedAction::ClearHealthAttribute { .. } => 1,
            _ if self.precondition().is_some() => 3,
            SuggestedAction::Delete(_) => 2,
            SuggestedAction::Move { .. }
            | SuggestedAction::Refresh(_)
            | SuggestedAction::Meta { .. } => 1,
            _ => 0,
        }
    }

    /// Returns a precondition that the cluster cannot check, so the operator must verify it.
    pub(super) fn precondition(&self) -> Option<&'static str> {
        match self {
            SuggestedAction::Grant(_) => Some("only if no other site holds the ticket"),
            SuggestedAction::Unmanage(_) => {
                Some("only as a temporary measure, because a failure is then not recovered")
            }
            SuggestedAction::Capacity { .. } => Some("only if the node really has that capacity"),
            SuggestedAction::Promote { .. } => Some("only if that node has the newest data"),
            SuggestedAction::DeleteSafeguard(_, purpose) => Some(match purpose {
                Safeguard::Condition => "only if the rule is no longer wanted",
                Safeguard::Promotion => "only if the node to be promoted has the newest data",
                Safeguard::Colocation => "only if the resources are safe without that colocation",
            }),
            SuggestedAction::ClearHealthAttribute { .. } => {
                Some("only after the fault that the attribute reports is repaired")
            }
            _ => None,
        }
    }

    /// Whether the action discards resource history.
    pub(super) fn discards_history(&self) -> bool {
        matches!(
            self,
            SuggestedAction::CleanUp(_) | SuggestedAction::Refresh(_)
        )
    }

    /// Whether `text` names the resource, node or constraint that the action applies to. Actions
    /// whose object appears in the cause are suggested first.
    pub(super) fn is_mentioned_in(&self, text: &str) -> bool {
        let object = match self {
            SuggestedAction::Start(it)
            | SuggestedAction::Manage(it)
            | SuggestedAction::Unmanage(it)
            | SuggestedAction::CleanUp(it)
            | SuggestedAction::Refresh(it)
            | SuggestedAction::EndMaintenance(it)
            | SuggestedAction::Clear(it)
            | SuggestedAction::Online(it)
            | SuggestedAction::Ready(it)
            | SuggestedAction::Grant(it)
            | SuggestedAction::Activate(it)
            | SuggestedAction::DeleteSafeguard(it, _)
            | SuggestedAction::Delete(it) => it,
            SuggestedAction::Meta { rsc, .. } | SuggestedAction::Move { rsc, .. } => rsc,
            SuggestedAction::ClearHealthAttribute { node, .. }
            | SuggestedAction::Capacity { node, .. }
            | SuggestedAction::Promote { node, .. } => node,
            SuggestedAction::Configure(_) => return false,
        };
        let mut words = text.split([' ', ',', ':', ';', '(', ')']);
        words.any(|word| word == object)
    }

    /// Applies the action without safety checks.
    pub(super) fn apply(&self, access: &mut dyn Access) -> Result<(), Failure> {
        let meta = |access: &mut dyn Access, rsc: &String, name: &str, value: &str| {
            resource::set_meta(access, std::slice::from_ref(rsc), name, value)
        };
        let ticket = |access: &mut dyn Access, id: &String, name: &str, value: &str| {
            let change = (name.to_owned(), Some(value.to_owned()));
            ticket::update_attributes(access, id, &[change], true).map(|()| true)
        };
        match self {
            SuggestedAction::Start(rsc) => meta(access, rsc, "target-role", "Started"),
            SuggestedAction::Manage(rsc) => meta(access, rsc, "is-managed", "true"),
            SuggestedAction::Unmanage(rsc) => meta(access, rsc, "is-managed", "false"),
            SuggestedAction::CleanUp(rsc) => {
                resource::clean_up(access, Some(rsc), None, false).map(|done| done.changed)
            }
            SuggestedAction::Refresh(rsc) => {
                resource::clean_up(access, Some(rsc), None, true).map(|done| done.changed)
            }
            SuggestedAction::EndMaintenance(rsc) => meta(access, rsc, "maintenance", "false"),
            SuggestedAction::Meta { rsc, name, value } => meta(access, rsc, name, value),
            SuggestedAction::Clear(rsc) => moves::clear(access, rsc, None),
            SuggestedAction::Move { rsc, node } => {
                let root = access.cib()?.into_root();
                object::find_resource_element(&root, rsc)
                    .ok_or_else(|| unknown_resource_error(&root, rsc))?;
                let until = moves::default_expiry(&root);
                moves::add_move_constraint(access, rsc, node, true, until.as_deref())
            }
            SuggestedAction::Online(node) => {
                node::ensure_node_exists(access, node)?;
                node::online(access, node)
            }
            SuggestedAction::Ready(node) => {
                node::ensure_node_exists(access, node)?;
                node::set(
                    access,
                    AttributeSetKind::Params,
                    node,
                    "maintenance",
                    Some("off"),
                )
            }
            SuggestedAction::ClearHealthAttribute {
                node,
                name,
                transient: true,
            } => node::set_transient(access, node, name, None),
            SuggestedAction::ClearHealthAttribute { node, name, .. } => {
                node::set(access, AttributeSetKind::Params, node, name, None)
            }
            SuggestedAction::Capacity { node, name, value } => {
                let value = value.to_string();
                node::set(
                    access,
                    AttributeSetKind::Utilization,
                    node,
                    name,
                    Some(&value),
                )
            }
            SuggestedAction::Promote { rsc, node, score } => {
                configuration::edit(access, |document| {
                    configuration::add_statements(
                        document,
                        &promotion_constraint(rsc, node, *score),
                        Mode::Update,
                    )
                })
            }
            SuggestedAction::Grant(id) => ticket(access, id, "granted", "true"),
            SuggestedAction::Activate(id) => ticket(access, id, "standby", "false"),
            SuggestedAction::Delete(id) | SuggestedAction::DeleteSafeguard(id, _) => {
                configuration::edit(access, |document| {
                    let result = document.delete(id).map(drop);
                    result.map_err(|message| Failure::new(CrmExit::NO_SUCH, message))
                })
            }
            SuggestedAction::Configure(text) => configuration::edit(access, |document| {
                configuration::add_statements(document, text, Mode::Update)
            }),
        }
        .map(drop)
    }
}

/// Returns a location constraint, in crm syntax, that prefers promotion on `node`.
fn promotion_constraint(rsc: &str, node: &str, score: i64) -> String {
    format!("location {rsc}-promoted-on-{node} {rsc} role=Promoted {score}: {node}")
}
