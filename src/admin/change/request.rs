//! Requested changes: a configuration text, a rollback, or an action on a resource or node. Each
//! has an equivalent shell command.

use crate::{
    access::Access,
    cib::Cib,
    failure::Failure,
    ops::{
        conflicts,
        load::{How, Language},
        moves::{self, Aim, end_after, usual_end},
        node::{self, fencing, known, no_node},
        resource,
        restart::restart,
    },
    rpc::AdminRequest,
};

/// A requested change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Replace or update the configuration from text.
    Text {
        /// crm shell statements or XML.
        text: String,
        /// Format of the text; detected from the first character if `None`.
        language: Option<Language>,
        /// Whether to replace or update.
        how: How,
    },
    /// Restore the configuration as it was after an earlier change.
    Rollback {
        /// Number of that change.
        number: u64,
    },
    /// An action on a resource.
    Resource {
        /// Id of the resource.
        id: String,
        /// The action.
        deed: RscDeed,
    },
    /// An action on a node.
    Node {
        /// Name of the node.
        name: String,
        /// The action.
        deed: NodeDeed,
    },
}

/// An action on a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RscDeed {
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
    /// Move the resource to a node or, without one, away from its current node.
    Move {
        /// Target node.
        node: Option<String>,
        /// Lifetime of the constraint.
        lasting: Lasting,
    },
    /// Ban the resource from a node or, without one, from its current node.
    Ban {
        /// Node to ban it from.
        node: Option<String>,
        /// Lifetime of the constraint.
        lasting: Lasting,
    },
    /// Remove the constraints created by `Move` and `Ban`.
    Clear {
        /// Remove only the constraints for this node.
        node: Option<String>,
    },
}

/// An action on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeDeed {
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
pub enum Lasting {
    /// The value of the cluster option `move-lifetime`.
    #[default]
    Usual,
    /// Until cleared.
    Forever,
    /// A number of seconds.
    Seconds(u64),
}

impl Change {
    /// Returns the equivalent shell command. A configuration text is represented as a file.
    pub fn line(&self) -> String {
        match self {
            Self::Text { how, .. } => match how {
                How::Replace => "crm apply -f FILE".to_owned(),
                How::Update => "crm configure load update FILE".to_owned(),
            },
            Self::Rollback { number } => format!("crm cib rollback {number}"),
            Self::Resource { id, deed } => format!("crm resource {}", deed.words(id)),
            Self::Node { name, deed } => format!("crm node {}", deed.words(name)),
        }
    }

    /// Whether the change is more than a configuration write. The daemon performs such changes and
    /// cannot roll them back.
    pub(crate) fn is_deed(&self) -> bool {
        match self {
            Self::Text { .. } | Self::Rollback { .. } => false,
            Self::Resource { deed, .. } => matches!(
                deed,
                RscDeed::Restart | RscDeed::Cleanup { .. } | RscDeed::Refresh { .. }
            ),
            Self::Node { deed, .. } => !matches!(
                deed,
                NodeDeed::Standby {
                    until_reboot: false
                } | NodeDeed::Maintenance
                    | NodeDeed::Ready
            ),
        }
    }
}

fn with(word: &str, id: &str, node: Option<&String>, end: &str) -> String {
    let node = node.map(|node| format!(" {node}")).unwrap_or_default();
    format!("{word} {id}{node}{end}")
}

impl RscDeed {
    fn words(&self, id: &str) -> String {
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
            Self::Cleanup { node } => with("cleanup", id, node.as_ref(), ""),
            Self::Refresh { node } => with("refresh", id, node.as_ref(), ""),
            Self::Move { node, lasting } => with("move", id, node.as_ref(), &lasting.words()),
            Self::Ban { node, lasting } => with("ban", id, node.as_ref(), &lasting.words()),
            Self::Clear { node } => with("clear", id, node.as_ref(), ""),
        }
    }

    /// Applies the action to the cluster or a copy, appending messages for the user to `notes`.
    pub(super) fn done(
        &self,
        access: &mut dyn Access,
        id: &str,
        notes: &mut Vec<String>,
    ) -> Result<(), Failure> {
        let ids = [id.to_owned()];
        let mut meta = |access: &mut dyn Access, name: &str, value: &str| {
            let put = conflicts::set_meta(access, &ids, name, value, &[])?;
            notes.extend(put.held);
            Ok(())
        };
        match self {
            Self::Start => meta(access, "target-role", "Started"),
            Self::Stop => meta(access, "target-role", "Stopped"),
            Self::Manage => meta(access, "is-managed", "true"),
            Self::Unmanage => meta(access, "is-managed", "false"),
            Self::Maintenance { on } => meta(access, "maintenance", &on.to_string()),
            Self::Restart => restart(access, &ids),
            Self::Promote => resource::set_role(access, id, "Promoted").map(drop),
            Self::Demote => resource::set_role(access, id, "Unpromoted").map(drop),
            Self::Cleanup { node } => forget(access, id, node.as_deref(), false, notes),
            Self::Refresh { node } => forget(access, id, node.as_deref(), true, notes),
            Self::Move { node, lasting } => place(access, id, node.as_ref(), *lasting, true, notes),
            Self::Ban { node, lasting } => place(access, id, node.as_ref(), *lasting, false, notes),
            Self::Clear { node } => moves::clear(access, id, node.as_deref()).map(drop),
        }
    }
}

fn forget(
    access: &mut dyn Access,
    id: &str,
    node: Option<&str>,
    refresh: bool,
    notes: &mut Vec<String>,
) -> Result<(), Failure> {
    notes.extend(resource::clean_up(access, Some(id), node, refresh)?.text);
    Ok(())
}

fn place(
    access: &mut dyn Access,
    id: &str,
    node: Option<&String>,
    lasting: Lasting,
    prefer: bool,
    notes: &mut Vec<String>,
) -> Result<(), Failure> {
    let cib = access.cib()?;
    let named =
        |name: &String| moves::node_named(&cib, name).ok_or_else(|| no_node(cib.root(), name));
    let aim = Aim {
        prefer,
        node: node.map(named).transpose()?,
        until: lasting.end(&cib),
    };
    let aimed = moves::relocate(access, id, &aim, false)?;
    notes.extend(aimed.waits);
    notes.extend(aimed.banned);
    Ok(())
}

impl Lasting {
    fn end(self, cib: &Cib) -> Option<String> {
        match self {
            Self::Usual => usual_end(cib.root()),
            Self::Forever => None,
            Self::Seconds(seconds) => Some(end_after(seconds)),
        }
    }

    fn words(self) -> String {
        match self {
            Self::Usual => String::new(),
            Self::Forever => " forever".to_owned(),
            Self::Seconds(s) if s % 3600 == 0 => format!(" for {}h", s / 3600),
            Self::Seconds(s) if s % 60 == 0 => format!(" for {}m", s / 60),
            Self::Seconds(s) => format!(" for {s}s"),
        }
    }
}

impl NodeDeed {
    fn words(self, name: &str) -> String {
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

    /// Applies the action to the cluster or, except for fencing, to a copy.
    pub(super) fn done(self, access: &mut dyn Access, name: &str) -> Result<(), Failure> {
        known(access, name)?;
        match self {
            Self::Standby { until_reboot } => node::standby(access, name, until_reboot).map(drop),
            Self::Online => node::online(access, name).map(drop),
            Self::Maintenance => conflicts::set_maintenance(access, name, true, &[]).map(drop),
            Self::Ready => conflicts::set_maintenance(access, name, false, &[]).map(drop),
            Self::Fence => access.ask(fencing(name)).map(drop),
            Self::Confirm => {
                let node = name.to_owned();
                access.ask(AdminRequest::Confirm { node }).map(drop)
            }
        }
    }
}
