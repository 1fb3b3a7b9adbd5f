//! Actions that `crm explain` can suggest. Each can be applied to a copy of the CIB and is
//! displayed as the equivalent command.

use std::fmt;

use crate::{
    access::Access,
    failure::Failure,
    language::Mode,
    ops::{
        configuration, moves, node,
        object::{self, Set},
        resource::{self, no_resource},
        ticket,
    },
    terms::CrmExit,
};

/// A command and the resource, node or constraint it applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Deed {
    /// Start a resource.
    Start(String),
    /// Make a resource managed.
    Manage(String),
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
    Healthy {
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
    Promote { rsc: String, node: String },
    /// Grant a ticket to this site.
    Grant(String),
    /// Take a granted ticket out of standby.
    Activate(String),
    /// Delete a configuration object.
    Delete(String),
    /// Add a configuration object, given in crm syntax.
    Put(String),
}

impl fmt::Display for Deed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Deed::Start(rsc) => write!(f, "resource start {rsc}"),
            Deed::Manage(rsc) => write!(f, "resource manage {rsc}"),
            Deed::CleanUp(rsc) => write!(f, "resource cleanup {rsc}"),
            Deed::Refresh(rsc) => write!(f, "resource refresh {rsc}"),
            Deed::EndMaintenance(rsc) => write!(f, "resource maintenance {rsc} off"),
            Deed::Meta { rsc, name, value } => write!(f, "resource meta {rsc} set {name} {value}"),
            Deed::Clear(rsc) => write!(f, "resource clear {rsc}"),
            Deed::Move { rsc, node } => write!(f, "resource move {rsc} {node}"),
            Deed::Online(node) => write!(f, "node online {node}"),
            Deed::Ready(node) => write!(f, "node ready {node}"),
            Deed::Healthy {
                node,
                name,
                transient,
            } => {
                let level = if *transient {
                    "status-attr"
                } else {
                    "attribute"
                };
                // Quoted, because `#` starts a shell comment.
                write!(f, "node {level} {node} delete '{name}'")
            }
            Deed::Capacity { node, name, value } => {
                write!(f, "node utilization {node} set {name} {value}")
            }
            Deed::Promote { rsc, node } => write!(f, "configure {}", promoted(rsc, node)),
            // Needs `-F`: the operator must verify that no other site holds the ticket.
            Deed::Grant(ticket) => write!(f, "-F site ticket grant {ticket}"),
            Deed::Activate(ticket) => write!(f, "site ticket activate {ticket}"),
            Deed::Delete(id) => write!(f, "configure delete {id}"),
            Deed::Put(text) => write!(f, "configure {text}"),
        }
    }
}

impl Deed {
    /// Returns how invasive the action is: lowest for ending a state, higher for changing the
    /// configuration, highest for risking data.
    pub(super) fn weight(&self) -> u8 {
        match self {
            _ if self.only_if().is_some() => 3,
            Deed::Delete(_) => 2,
            Deed::Move { .. } | Deed::Refresh(_) | Deed::Meta { .. } => 1,
            _ => 0,
        }
    }

    /// Returns a precondition that the operator must verify because the cluster cannot.
    pub(super) fn only_if(&self) -> Option<&'static str> {
        match self {
            Deed::Grant(_) => Some("only if no other site holds the ticket"),
            Deed::Capacity { .. } => Some("only if the node really has that capacity"),
            Deed::Promote { .. } => Some("only if that node has the newest data"),
            _ => None,
        }
    }

    /// Whether the action discards resource history.
    pub(super) fn forgets(&self) -> bool {
        matches!(self, Deed::CleanUp(_) | Deed::Refresh(_))
    }

    /// Whether `text` names the action's object. Such actions are suggested before others that
    /// would also help.
    pub(super) fn is_in(&self, text: &str) -> bool {
        let about = match self {
            Deed::Start(it)
            | Deed::Manage(it)
            | Deed::CleanUp(it)
            | Deed::Refresh(it)
            | Deed::EndMaintenance(it)
            | Deed::Clear(it)
            | Deed::Online(it)
            | Deed::Ready(it)
            | Deed::Grant(it)
            | Deed::Activate(it)
            | Deed::Delete(it) => it,
            Deed::Meta { rsc, .. } | Deed::Move { rsc, .. } => rsc,
            Deed::Healthy { node, .. }
            | Deed::Capacity { node, .. }
            | Deed::Promote { node, .. } => node,
            Deed::Put(_) => return false,
        };
        let mut words = text.split([' ', ',', ':', ';', '(', ')']);
        words.any(|word| word == about)
    }

    /// Applies the action without safety checks.
    pub(super) fn carry_out(&self, access: &mut dyn Access) -> Result<(), Failure> {
        let meta = |access: &mut dyn Access, rsc: &String, name: &str, value: &str| {
            resource::set_meta(access, std::slice::from_ref(rsc), name, value)
        };
        let ticket = |access: &mut dyn Access, id: &String, name: &str, value: &str| {
            let change = (name.to_owned(), Some(value.to_owned()));
            ticket::change(access, id, &[change], true).map(|()| true)
        };
        match self {
            Deed::Start(rsc) => meta(access, rsc, "target-role", "Started"),
            Deed::Manage(rsc) => meta(access, rsc, "is-managed", "true"),
            Deed::CleanUp(rsc) => {
                resource::clean_up(access, Some(rsc), None, false).map(|done| done.changed)
            }
            Deed::Refresh(rsc) => {
                resource::clean_up(access, Some(rsc), None, true).map(|done| done.changed)
            }
            Deed::EndMaintenance(rsc) => meta(access, rsc, "maintenance", "false"),
            Deed::Meta { rsc, name, value } => meta(access, rsc, name, value),
            Deed::Clear(rsc) => moves::clear(access, rsc, None),
            Deed::Move { rsc, node } => {
                let root = access.cib()?.into_root();
                object::resource(&root, rsc).ok_or_else(|| no_resource(&root, rsc))?;
                let until = moves::usual_end(&root);
                moves::put(access, rsc, node, true, until.as_deref())
            }
            Deed::Online(node) => {
                node::known(access, node)?;
                node::online(access, node)
            }
            Deed::Ready(node) => {
                node::known(access, node)?;
                node::set(access, Set::Params, node, "maintenance", Some("off"))
            }
            Deed::Healthy {
                node,
                name,
                transient: true,
            } => node::set_transient(access, node, name, None),
            Deed::Healthy { node, name, .. } => node::set(access, Set::Params, node, name, None),
            Deed::Capacity { node, name, value } => {
                let value = value.to_string();
                node::set(access, Set::Utilization, node, name, Some(&value))
            }
            Deed::Promote { rsc, node } => configuration::edit(access, |document| {
                configuration::put(document, &promoted(rsc, node), Mode::Update)
            }),
            Deed::Grant(id) => ticket(access, id, "granted", "true"),
            Deed::Activate(id) => ticket(access, id, "standby", "false"),
            Deed::Delete(id) => configuration::edit(access, |document| {
                let gone = document.delete(id).map(drop);
                gone.map_err(|message| Failure::new(CrmExit::NO_SUCH, message))
            }),
            Deed::Put(text) => configuration::edit(access, |document| {
                configuration::put(document, text, Mode::Update)
            }),
        }
        .map(drop)
    }
}

/// Returns a location constraint, in crm syntax, that prefers promotion on `node`.
fn promoted(rsc: &str, node: &str) -> String {
    format!("location {rsc}-promoted-on-{node} {rsc} role=Promoted 100: {node}")
}
