//! The ownership record: which resources may be active on which node.
//!
//! ```xml
//! <status><ownership>
//!   <owner id="db@2" resource="db" node-id="2" node="h2" incarnation="71" role="Promoted"
//!          pending="" stop-failed="false" on-loss="stop" budget-ms="2200" short-lease-ms=""/>
//! </ownership></status>
//! ```
//!
//! A node adds its `<owner>` entry in the transaction that records a start as pending, and removes
//! the entry in the transaction that records the result of a stop or probe. The only other
//! component that removes entries is the coordinator, which needs proof that the resource has
//! stopped. Unlike the operation history, the record survives cleanups, restarts and client writes.

use serde::{Deserialize, Serialize};
pub use systole_host::net::gate::Exposure;

use crate::cib::{Cib, Command, Op, Target};
use crate::seeded::{Bug, seeded};
use crate::xml::{Element, xpath::literal};

/// The margin for clock drift and the kernel's timer resolution when the gate closes.
#[doc(hidden)]
pub const GATE_MARGIN_MS: u64 = 20;

/// What a node does with a resource when its lease expires, ordered from strictest to weakest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LeaseExpiryAction {
    /// The node stops the resource.
    Stop,
    /// The node demotes the instance and leaves it running.
    Demote,
    /// The node leaves the resource running, and the cluster recovers it only after fencing or a
    /// manual confirmation.
    Keep,
    /// The node leaves the resource running, and the cluster recovers it anyway
    /// (`requires=nothing`).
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

/// What ends a resource whose stop fails on a node without a lease. The strictest comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Backstop {
    /// The guard resets the host, because the resource cannot be killed.
    Reset,
    /// The guard kills its processes.
    #[default]
    Kill,
    /// The guard kills the processes that it knows, but the promoted role may outlast them.
    KillUnpromoted,
    /// Nothing can, so the end of the stop budget proves nothing.
    Nothing,
}

impl Backstop {
    const ALL: [Self; 4] = [Self::Reset, Self::Kill, Self::KillUnpromoted, Self::Nothing];

    fn as_str(self) -> &'static str {
        match self {
            Self::Reset => "reset",
            Self::Kill => "",
            Self::KillUnpromoted => "unpromoted",
            Self::Nothing => "none",
        }
    }
}

/// Whether the kernel cuts a resource off the network when the run lease ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Isolation {
    /// That is not known yet, or makes no difference.
    #[default]
    Unknown,
    /// It does not.
    Exposed(Exposure),
    /// It does. This many milliseconds later, the resources that use this one are cut off or stopped too.
    After(u64),
}

impl Isolation {
    /// Returns the wait of [`Self::After`].
    pub fn ms(self) -> Option<u64> {
        match self {
            Self::After(ms) => Some(ms),
            Self::Unknown | Self::Exposed(_) => None,
        }
    }

    /// Returns the cause of [`Self::Exposed`].
    pub fn exposure(self) -> Option<Exposure> {
        match self {
            Self::Exposed(it) => Some(it),
            Self::Unknown | Self::After(_) => None,
        }
    }
}

/// What a node has committed to do with one resource when its lease expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryCommitment {
    /// The action taken on lease expiry.
    pub on_loss: LeaseExpiryAction,
    /// The stop budget: the node completes the lease-expiry action within this many milliseconds
    /// after lease expiry.
    pub budget_ms: u64,
    /// The length of the short lease, in milliseconds from the last renewal. Set only for an
    /// independent IP address: one that is not grouped, colocated or ordered with a resource that
    /// must wait for the run lease. The address then uses the short lease instead of the run lease.
    pub short_lease_ms: Option<u64>,
    /// Whether the kernel silences the address when its short lease ends, so that recovery need
    /// not wait for the stop budget.
    #[serde(default)]
    pub is_gated: bool,
    /// What happens at the end of the stop budget if the stop has not succeeded.
    #[serde(default)]
    pub backstop: Backstop,
    /// Whether recovery may begin while the resource is still stopping.
    #[serde(default)]
    pub isolation: Isolation,
}

impl ExpiryCommitment {
    /// Returns the commitment that satisfies both `self` and `other`.
    pub fn strictest(self, other: Self) -> Self {
        let short = [self.short_lease_ms, other.short_lease_ms];
        Self {
            on_loss: self.on_loss.min(other.on_loss),
            budget_ms: self.budget_ms.min(other.budget_ms),
            short_lease_ms: short.into_iter().flatten().min(),
            is_gated: self.is_gated || other.is_gated,
            backstop: self.backstop.min(other.backstop),
            isolation: std::cmp::min_by_key(self.isolation, other.isolation, |it| {
                it.ms().unwrap_or(u64::MAX)
            }),
        }
    }

    /// Returns how long after the end of the run lease the resource has certainly ceased to serve.
    pub fn wait_ms(self) -> u64 {
        self.budget_ms.min(self.isolation.ms().unwrap_or(u64::MAX))
    }

    /// Returns how long after the last renewal an address under the short lease has certainly
    /// ended. `drift_ms` is the margin for a process that must act on time.
    pub fn short_lease_wait_ms(self, drift_ms: u64) -> Option<u64> {
        Some(match self.is_gated {
            true => self.short_lease_ms? + GATE_MARGIN_MS,
            false => self.short_lease_ms? + drift_ms + self.budget_ms,
        })
    }

    /// Adds the commitment to an `<owner>` element.
    pub fn write_to(self, owner: Element) -> Element {
        let short = self.short_lease_ms.map(|ms| ms.to_string());
        let isolated = self.isolation.ms().map(|ms| ms.to_string());
        owner
            .with("on-loss", self.on_loss.as_str())
            .with("budget-ms", self.budget_ms.to_string())
            .with("short-lease-ms", short.unwrap_or_default())
            .with("gated", if self.is_gated { "true" } else { "" })
            .with("backstop", self.backstop.as_str())
            .with("isolated-ms", isolated.unwrap_or_default())
            .with(
                "exposure",
                self.isolation.exposure().map_or("", Exposure::as_str),
            )
    }
}

/// One entry of the record: a resource may be active on a node.
#[derive(Debug, Clone, Copy)]
pub struct OwnershipEntry<'a>(&'a Element);

impl<'a> OwnershipEntry<'a> {
    fn attribute(self, name: &str) -> &'a str {
        self.0.get(name).unwrap_or_default()
    }

    /// The resource id as it appears in the operation history, including any instance number.
    pub fn resource(self) -> &'a str {
        self.attribute("resource")
    }

    /// The resource without its instance number.
    pub fn base_resource(self) -> &'a str {
        let resource = self.resource();
        resource.split_once(':').map_or(resource, |(base, _)| base)
    }

    /// Returns the id of the owning node.
    pub fn node_id(self) -> &'a str {
        self.attribute("node-id")
    }

    /// Returns the name of the owning node.
    pub fn node(self) -> &'a str {
        self.attribute("node")
    }

    /// Whether the owner holds the promoted role.
    pub fn is_promoted(self) -> bool {
        self.attribute("role") == PROMOTED
    }

    /// Whether an operation that activates the resource is pending.
    pub fn is_pending(self) -> bool {
        !self.attribute("pending").is_empty()
    }

    /// Whether the resource has failed to stop on this node.
    pub fn stop_failed(self) -> bool {
        self.attribute("stop-failed") == "true"
    }

    /// Whether a monitor has found the resource running, or it was promoted.
    pub fn has_role(self) -> bool {
        self.0.has("role")
    }

    /// Whether the node is a guest node, whose resources stop with its container.
    pub fn is_on_guest(self) -> bool {
        self.attribute("guest") == "true"
    }

    /// Returns the node's commitment for lease expiry. Returns `None` for a remote node and for the
    /// target of a migration that is still in progress.
    pub fn commitment(self) -> Option<ExpiryCommitment> {
        let on_loss = self.0.get("on-loss")?;
        let exposure =
            (Exposure::ALL.into_iter()).find(|it| it.as_str() == self.attribute("exposure"));
        let isolated = self
            .attribute("isolated-ms")
            .parse()
            .ok()
            .map(Isolation::After);
        Some(ExpiryCommitment {
            on_loss: LeaseExpiryAction::ALL
                .into_iter()
                .find(|it| it.as_str() == on_loss)?,
            budget_ms: self.attribute("budget-ms").parse().ok()?,
            short_lease_ms: self.attribute("short-lease-ms").parse().ok(),
            is_gated: self.attribute("gated") == "true",
            backstop: (Backstop::ALL.into_iter())
                .find(|it| it.as_str() == self.attribute("backstop"))
                .unwrap_or(Backstop::Nothing),
            isolation: isolated
                .or(exposure.map(Isolation::Exposed))
                .unwrap_or_default(),
        })
    }

    /// Whether the node is the target of a migration that is still in progress.
    pub fn is_incoming(self) -> bool {
        self.commitment().is_none() && self.is_pending()
    }

    /// Whether the node is a migration target that has committed to a watchdog reset on lease
    /// expiry. Its guard process causes the reset by no longer sending watchdog keepalives.
    pub fn resets_on_loss(self) -> bool {
        self.is_incoming() && self.attribute("reset-for") == self.attribute("pending")
    }

    /// Returns the write by which the migration target commits to a watchdog reset on lease expiry.
    pub fn commit_to_reset_command(self) -> Command {
        update(
            identity_element(self.node_id(), self.resource())
                .with("reset-for", self.attribute("pending")),
        )
    }

    /// Whether the entry names a short lease. This is cheaper than reading its commitment.
    pub fn has_short_lease(self) -> bool {
        !self.attribute("short-lease-ms").is_empty()
    }

    /// Whether the resource may still serve when the wait of its commitment has passed.
    pub fn may_outlast(self, commitment: ExpiryCommitment) -> bool {
        match commitment.backstop {
            Backstop::Reset | Backstop::Kill => false,
            Backstop::KillUnpromoted => self.is_promoted() && commitment.isolation.ms().is_none(),
            Backstop::Nothing => true,
        }
    }

    /// Returns the commitment if it has yet to be fulfilled and the cluster can rely on it.
    pub fn pending_commitment(self) -> Option<ExpiryCommitment> {
        self.commitment().filter(|it| match it.on_loss {
            LeaseExpiryAction::Stop => !self.stop_failed() && !self.may_outlast(*it),
            LeaseExpiryAction::Demote => self.is_promoted() && !self.may_outlast(*it),
            LeaseExpiryAction::Keep | LeaseExpiryAction::Ignore => false,
        })
    }

    /// Returns the write that withdraws a pending commitment, if there is one.
    pub fn withdraw_commitment_command(self) -> Option<Command> {
        let keep = self.pending_commitment().map(|it| ExpiryCommitment {
            on_loss: LeaseExpiryAction::Keep,
            short_lease_ms: None,
            is_gated: false,
            isolation: Isolation::Unknown,
            ..it
        })?;
        Some(update(
            keep.write_to(identity_element(self.node_id(), self.resource())),
        ))
    }

    /// Returns the write that records the commitment as fulfilled.
    pub fn mark_fulfilled_command(self) -> Command {
        match self.commitment().map(|it| it.on_loss) {
            Some(LeaseExpiryAction::Demote) => {
                merge(identity_element(self.node_id(), self.resource()).with("role", STARTED))
            }
            _ => release(self.node_id(), self.resource(), ""),
        }
    }
}

/// Values of the attribute `role`.
pub const PROMOTED: &str = "Promoted";
/// The role of an owner that is not promoted.
pub const STARTED: &str = "Started";

/// The `<ownership>` element.
pub fn section(cib: &Cib) -> Option<&Element> {
    cib.status()?.child("ownership")
}

/// Whether the ownership record is the same shared element in both CIBs.
pub fn is_unchanged(before: &Cib, after: &Cib) -> bool {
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

/// The entries of one resource.
pub fn owners_of<'a>(cib: &'a Cib, resource: &str) -> impl Iterator<Item = OwnershipEntry<'a>> {
    let entries = section(cib).into_iter();
    entries
        .flat_map(move |it| it.children_with("resource", resource))
        .map(OwnershipEntry)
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

/// Returns an `<owner>` element with only its identifying attributes.
pub fn identity_element(node_id: &str, resource: &str) -> Element {
    Element::new("owner")
        .with("id", entry_id(node_id, resource))
        .with("resource", resource)
        .with("node-id", node_id)
}

/// Creates an entry, or merges into the existing one.
pub fn merge(owner: Element) -> Command {
    merge_if(owner, "")
}

/// Like [`merge`], but fails if another node has an entry for the resource. With `role`, only an
/// entry in that role counts. Entries that the coordinator's own check may disregard do not count.
pub fn merge_exclusively(owner: Element, role: Option<&str>) -> Command {
    let [resource, node_id] =
        ["resource", "node-id"].map(|name| literal(owner.get(name).unwrap_or_default()));
    let role = role.map(|role| format!("[@role={}]", literal(role)));
    let rival = format!(
        "owner[@resource={resource}][not(@node-id={node_id})][not(@guest='true')]\
         [not(@on-loss='{}')]{}",
        LeaseExpiryAction::Ignore.as_str(),
        role.unwrap_or_default()
    );
    merge_if(owner, &format!("[not(ownership/{rival})]"))
}

/// Merges an entry if the status section meets `condition`, a list of XPath predicates.
fn merge_if(owner: Element, condition: &str) -> Command {
    let status = Element::new("status").with_child(Element::new("ownership").with_child(owner));
    let target = Target::XPath(format!("/cib/status{condition}"));
    Command::new(Op::Modify, target, Some(status))
}

/// Merges into an entry; fails if there is none.
pub fn update(owner: Element) -> Command {
    let target = Target::XPath("/cib/status/ownership".into());
    Command::new(Op::Modify, target, Some(owner))
}

/// Removes an entry if it meets `condition`, a list of XPath predicates.
pub fn release(node_id: &str, resource: &str, condition: &str) -> Command {
    let id = literal(&entry_id(node_id, resource));
    Command::delete_xpath(&format!("/cib/status/ownership/owner[@id={id}]{condition}"))
}

/// Removes all entries of a node.
pub fn release_all(node_id: &str) -> Command {
    let xpath = format!("/cib/status/ownership/owner[@node-id={}]", literal(node_id));
    Command::new(Op::DeleteAll, Target::XPath(xpath), None)
}

/// Returns the writes that mark a lost node's lease-expiry commitments as fulfilled. This is safe
/// because the node has a watchdog: it has either fulfilled the commitments or been reset.
/// Resources that keep running on lease expiry are not released. The node may continue to send
/// watchdog keepalives while they run, so it may not have been reset.
pub fn releases_proven_by_watchdog(cib: &Cib, node_id: &str) -> Vec<Command> {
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
