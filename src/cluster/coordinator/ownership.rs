//! The ownership record: which resources may be active on which node.
//!
//! ```xml
//! <status><ownership>
//!   <owner id="db@2" resource="db" node-id="2" node="h2" incarnation="71" role="Promoted"
//!          pending="" stop-failed="false" on-loss="stop" budget-ms="2200" short-lease-ms=""/>
//! </ownership></status>
//! ```
//!
//! A node writes its claim in the same transaction as the pending entry of a start, and removes it
//! with the result of a stop or probe. Otherwise only the coordinator removes it, and only with a
//! proof. Unlike the operation history, it survives cleanups, restarts and client writes.

use serde::{Deserialize, Serialize};

use crate::cib::{Cib, Command, Op, Target};
use crate::seeded::{Bug, seeded};
use crate::xml::{Element, xpath::literal};

/// What a node does with a resource when its lease ends, from the strictest to the weakest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LeaseExpiryAction {
    /// It stops the resource.
    Stop,
    /// It demotes the instance and leaves it running.
    Demote,
    /// It leaves the resource alone, and the cluster does not recover it without a proof.
    Keep,
    /// It leaves the resource alone, and the cluster recovers it anyway (`requires=nothing`).
    Ignore,
}

impl LeaseExpiryAction {
    const ALL: [Self; 4] = [Self::Stop, Self::Demote, Self::Keep, Self::Ignore];

    fn as_str(self) -> &'static str {
        match self {
            Self::Stop => "stop",
            Self::Demote => "demote",
            Self::Keep => "keep",
            Self::Ignore => "ignore",
        }
    }
}

/// What a node has undertaken to do with one resource when its lease ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryCommitment {
    /// The action.
    pub on_loss: LeaseExpiryAction,
    /// The action is complete this long after the end of the lease.
    pub budget_ms: u64,
    /// For an address that can move independently: its lease ends this long after the last renewal.
    pub short_lease_ms: Option<u64>,
}

impl ExpiryCommitment {
    /// The undertaking that satisfies both.
    pub fn strictest(self, other: Self) -> Self {
        let short = [self.short_lease_ms, other.short_lease_ms];
        Self {
            on_loss: self.on_loss.min(other.on_loss),
            budget_ms: self.budget_ms.min(other.budget_ms),
            short_lease_ms: short.into_iter().flatten().min(),
        }
    }

    /// Adds the undertaking to an `<owner>` element.
    pub(crate) fn write_to(self, owner: Element) -> Element {
        let short = self.short_lease_ms.map(|ms| ms.to_string());
        owner
            .with("on-loss", self.on_loss.as_str())
            .with("budget-ms", self.budget_ms.to_string())
            .with("short-lease-ms", short.unwrap_or_default())
    }
}

/// One entry of the record: a resource may be active on a node.
#[derive(Debug, Clone, Copy)]
pub struct OwnershipEntry<'a>(&'a Element);

impl<'a> OwnershipEntry<'a> {
    fn attribute(self, name: &str) -> &'a str {
        self.0.get(name).unwrap_or_default()
    }

    /// The resource, as the history names it.
    pub fn resource(self) -> &'a str {
        self.attribute("resource")
    }

    /// The resource without its instance number.
    pub fn base_resource(self) -> &'a str {
        let resource = self.resource();
        resource.split_once(':').map_or(resource, |(base, _)| base)
    }

    pub fn node_id(self) -> &'a str {
        self.attribute("node-id")
    }

    pub fn node(self) -> &'a str {
        self.attribute("node")
    }

    pub fn is_promoted(self) -> bool {
        self.attribute("role") == PROMOTED
    }

    /// Whether an operation that activates the resource is pending.
    pub(crate) fn is_pending(self) -> bool {
        !self.attribute("pending").is_empty()
    }

    pub(crate) fn stop_failed(self) -> bool {
        self.attribute("stop-failed") == "true"
    }

    /// Whether the node is a guest, whose resources end with its container.
    pub fn is_on_guest(self) -> bool {
        self.attribute("guest") == "true"
    }

    /// None on remote nodes, and on the target of a migration that has not taken over yet.
    pub fn commitment(self) -> Option<ExpiryCommitment> {
        let on_loss = self.0.get("on-loss")?;
        Some(ExpiryCommitment {
            on_loss: LeaseExpiryAction::ALL
                .into_iter()
                .find(|it| it.as_str() == on_loss)?,
            budget_ms: self.attribute("budget-ms").parse().ok()?,
            short_lease_ms: self.attribute("short-lease-ms").parse().ok(),
        })
    }

    /// Whether the node is the target of a migration that it has not taken over yet.
    pub(crate) fn is_incoming(self) -> bool {
        self.commitment().is_none() && self.is_pending()
    }

    /// Whether the migration target's guard stops its watchdog keepalives when the lease ends.
    pub fn resets_on_loss(self) -> bool {
        self.is_incoming() && self.attribute("reset-for") == self.attribute("pending")
    }

    /// Returns the write by which the migration target promises to reset when its lease ends.
    pub(crate) fn commit_to_reset_command(self) -> Command {
        update(
            identity_element(self.node_id(), self.resource())
                .with("reset-for", self.attribute("pending")),
        )
    }

    /// The undertaking, if it is still to be carried out and the cluster can rely on it.
    pub fn pending_commitment(self) -> Option<ExpiryCommitment> {
        self.commitment().filter(|it| match it.on_loss {
            LeaseExpiryAction::Stop => !self.stop_failed(),
            LeaseExpiryAction::Demote => self.is_promoted(),
            LeaseExpiryAction::Keep | LeaseExpiryAction::Ignore => false,
        })
    }

    /// The write that records the undertaking as carried out.
    pub(super) fn mark_fulfilled_command(self) -> Command {
        match self.commitment().map(|it| it.on_loss) {
            Some(LeaseExpiryAction::Demote) => {
                merge(identity_element(self.node_id(), self.resource()).with("role", STARTED))
            }
            _ => release(self.node_id(), self.resource(), ""),
        }
    }
}

/// Values of the attribute `role`.
pub(crate) const PROMOTED: &str = "Promoted";
pub(crate) const STARTED: &str = "Started";

/// The `<ownership>` element.
pub(crate) fn section(cib: &Cib) -> Option<&Element> {
    cib.status()?.child("ownership")
}

/// Whether two documents share their record.
pub(crate) fn is_unchanged(before: &Cib, after: &Cib) -> bool {
    match (section(before), section(after)) {
        (Some(before), Some(after)) => before.ptr_eq(after),
        (before, after) => before.is_none() && after.is_none(),
    }
}

/// All entries.
pub fn owners(cib: &Cib) -> impl Iterator<Item = OwnershipEntry<'_>> {
    section(cib)
        .into_iter()
        .flat_map(Element::children)
        .map(OwnershipEntry)
}

/// The entries of one node.
pub fn owners_on<'a>(cib: &'a Cib, node_id: &'a str) -> impl Iterator<Item = OwnershipEntry<'a>> {
    owners(cib).filter(move |owner| owner.node_id() == node_id)
}

/// The entry of one resource on one node.
pub fn find<'a>(cib: &'a Cib, node_id: &str, resource: &str) -> Option<OwnershipEntry<'a>> {
    section(cib)?
        .child_by_id("owner", &entry_id(node_id, resource))
        .map(OwnershipEntry)
}

fn entry_id(node_id: &str, resource: &str) -> String {
    format!("{resource}@{node_id}")
}

/// An `<owner>` element that has only its identity.
pub(crate) fn identity_element(node_id: &str, resource: &str) -> Element {
    Element::new("owner")
        .with("id", entry_id(node_id, resource))
        .with("resource", resource)
        .with("node-id", node_id)
}

/// Creates an entry, or merges into the existing one.
pub(crate) fn merge(owner: Element) -> Command {
    let status = Element::new("status").with_child(Element::new("ownership").with_child(owner));
    Command::new(
        Op::Modify,
        Target::XPath("/cib/status".into()),
        Some(status),
    )
}

/// Merges into an entry; fails if there is none.
pub(crate) fn update(owner: Element) -> Command {
    let target = Target::XPath("/cib/status/ownership".into());
    Command::new(Op::Modify, target, Some(owner))
}

/// Removes an entry if it meets `condition`, a list of XPath predicates.
pub(crate) fn release(node_id: &str, resource: &str, condition: &str) -> Command {
    let id = literal(&entry_id(node_id, resource));
    Command::delete_xpath(&format!("/cib/status/ownership/owner[@id={id}]{condition}"))
}

/// Removes all entries of a node.
pub(super) fn release_all(node_id: &str) -> Command {
    let xpath = format!("/cib/status/ownership/owner[@node-id={}]", literal(node_id));
    Command::new(Op::DeleteAll, Target::XPath(xpath), None)
}

/// Returns the releases that a watchdog proves: the node has carried out its undertakings, or was
/// reset. The node keeps sending watchdog keepalives while only kept resources run.
pub(crate) fn releases_proven_by_watchdog(cib: &Cib, node_id: &str) -> Vec<Command> {
    let is_bound = |owner: &OwnershipEntry<'_>| {
        let on_loss = owner.commitment().map(|it| it.on_loss);
        let resets = owner.resets_on_loss() || owner.is_incoming() && seeded(Bug::ResetAssumed);
        matches!(
            on_loss,
            Some(LeaseExpiryAction::Stop | LeaseExpiryAction::Demote)
        ) || resets
    };
    let bound = owners_on(cib, node_id).filter(is_bound);
    bound.map(OwnershipEntry::mark_fulfilled_command).collect()
}

// Released library paths.
#[doc(hidden)]
pub use self::ExpiryCommitment as Undertaking;
#[doc(hidden)]
pub use self::LeaseExpiryAction as OnLoss;
