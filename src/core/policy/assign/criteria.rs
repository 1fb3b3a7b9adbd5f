//! Node criteria applied before assignment: tickets, shutdown locks, locations, stickiness,
//! migration thresholds, exclusive discovery, and bans implied by launchers (containers or virtual
//! machines in which other resources run). rules/placement §6, §8, §17

use super::super::causes::Cause;
use super::super::constraints::ticket::TicketEffectKind;
use super::super::constraints::{ImplicitBan, RoleFilter};
use super::super::facts::{ActionRequest, ResourceKind};
use super::super::{AllowedNode, Discovery, NodeIdx, RscIdx};
use super::Assigner;
use crate::terms::{Role, Score};

const BAN: Score = Score::MINUS_INFINITY;

impl Assigner<'_> {
    /// Applies all criteria in the required order.
    pub(super) fn apply_criteria(&mut self) {
        self.apply_tickets();
        for at in 0..self.placement.order.len() {
            self.apply_shutdown_lock(self.placement.order[at]);
        }
        for location in &self.constraints.locations {
            if location.discovery == Discovery::Exclusive {
                self.placement.now.rscs[location.rsc].exclusive_discovery = true;
            }
        }
        for at in (0..self.constraints.locations.len()).rev() {
            self.apply_location(self.constraints.locations[at].rsc, at);
        }
        for at in 0..self.placement.order.len() {
            self.apply_stickiness(self.placement.order[at]);
        }
        self.apply_thresholds_and_discovery();
        self.apply_implicit_bans();
    }

    /// Applies the effects of missing tickets. rules/placement §17
    fn apply_tickets(&mut self) {
        for effect in &self.constraints.ticket_effects {
            let constraint = &self.constraints.tickets[effect.constraint];
            let cause = Cause::Ticket {
                ticket: constraint.ticket.clone(),
                constraint: constraint.id.clone(),
            };
            match &effect.kind {
                TicketEffectKind::Ban => self.add_score_everywhere(effect.rsc, BAN, &cause),
                TicketEffectKind::Freeze => {
                    self.placement.now.rscs[effect.rsc].managed = false;
                    self.placement.now.rscs[effect.rsc].blocked = true;
                }
                TicketEffectKind::Fence(nodes) => {
                    for node in nodes {
                        self.mark_for_fencing(*node, "deadman ticket was lost", &cause);
                    }
                }
            }
        }
    }

    /// Marks a node for fencing, in the same way as when reading the facts. rules/input §27.2
    fn mark_for_fencing(&mut self, node: NodeIdx, reason: &str, cause: &Cause) {
        let now = &mut self.placement.now;
        if self.facts.is_guest(node) {
            if let Some(host) = self.facts.host_container(node)
                && !now.rscs[host].failed
                && now.rscs[host].managed
            {
                now.nodes[node].remote_reset = true;
                now.rscs[host].failed = true;
                now.rscs[host].stop_if_failed = true;
            }
            return;
        }
        if self.facts.nodes[node].pacemaker_remote {
            let managed = self.facts.nodes[node]
                .connection
                .is_none_or(|rsc| now.rscs[rsc].managed);
            now.nodes[node].remote_reset |= managed;
        } else if now.nodes[node].unclean {
            return;
        }
        now.nodes[node].unclean = true;
        self.placement
            .fencing
            .push((node, reason.into(), cause.clone()));
    }

    /// Applies shutdown locks to a resource. rules/placement §6.1, rules/input §29.2
    fn apply_shutdown_lock(&mut self, rsc: RscIdx) {
        if !self.facts.options.shutdown_lock {
            return;
        }
        match self.facts.rscs[rsc].kind {
            ResourceKind::Primitive => {}
            ResourceKind::Group(_) => {
                for member in self.facts.rscs[rsc].children.clone() {
                    self.apply_shutdown_lock(member);
                }
                return;
            }
            ResourceKind::Clone(_) | ResourceKind::Bundle(_) => return,
        }
        let fact = &self.facts.rscs[rsc];
        if fact.flags.fence_device || fact.flags.connection {
            return;
        }
        if let Some((node, _)) = fact.lock {
            if !fact.active.is_empty() {
                self.placement.now.rscs[rsc].lock = None;
                self.placement.dropped_locks.push((rsc, node));
                return;
            }
        } else if let [node] = fact.active[..]
            && self.placement.now.nodes[node].shutdown
            && !self.placement.now.nodes[node].unclean
        {
            let since = self.facts.nodes[node]
                .attributes
                .get("shutdown")
                .and_then(|text| text.parse::<i64>().ok());
            let since = since
                .filter(|since| *since != 0)
                .unwrap_or(self.facts.now_s);
            self.placement.now.rscs[rsc].lock = Some((node, since));
        }
        let Some((locked_to, since)) = self.placement.now.rscs[rsc].lock else {
            return;
        };
        let limit = self.facts.options.shutdown_lock_limit_s;
        if limit > 0 {
            self.placement.recheck_by.push(since + limit + 1);
        }
        let cause = Cause::ShutdownLock { node: locked_to };
        for node in &self.facts.node_order {
            if *node != locked_to {
                self.add_score(rsc, *node, BAN, &cause);
            }
        }
    }

    /// Applies the location constraint with index `at` to a resource. The effect depends on the
    /// kind of resource. rules/placement §6.3
    fn apply_location(&mut self, rsc: RscIdx, at: usize) {
        match &self.facts.rscs[rsc].kind {
            ResourceKind::Primitive => self.apply_location_scores(rsc, at, false),
            ResourceKind::Group(group) => {
                let colocated = group.colocated;
                self.apply_location_scores(rsc, at, false);
                for (position, member) in self.facts.rscs[rsc].children.iter().enumerate() {
                    self.apply_location_scores(*member, at, colocated && position > 0);
                }
            }
            ResourceKind::Clone(_) => {
                self.apply_location_scores(rsc, at, false);
                for instance in &self.facts.rscs[rsc].children {
                    self.apply_location(*instance, at);
                }
            }
            ResourceKind::Bundle(bundle) => {
                self.apply_location_scores(rsc, at, false);
                for replica in &bundle.replicas {
                    self.apply_location(replica.container, at);
                    if let Some(ip) = replica.ip {
                        self.apply_location(ip, at);
                    }
                }
                if let Some(clone) = bundle.clone
                    && self.constraints.locations[at].role == Some(RoleFilter::Promoted)
                {
                    self.apply_location(clone, at);
                    self.placement.locations[clone].insert(0, at);
                }
            }
        }
    }

    fn apply_location_scores(&mut self, rsc: RscIdx, at: usize, zero_scores: bool) {
        let location = &self.constraints.locations[at];
        let wanted = match location.role {
            None => None,
            Some(RoleFilter::Promoted) => Some(Role::Promoted),
            Some(RoleFilter::Stopped) => Some(Role::Stopped),
        };
        if wanted.is_some_and(|role| role != self.placement.now.rscs[rsc].next_role) {
            return;
        }
        for (node, score) in &location.nodes {
            let score = if zero_scores { Score::ZERO } else { *score };
            add_location_score(
                &mut self.placement.allowed[rsc],
                *node,
                score,
                location.discovery,
            );
            self.record_contribution(rsc, Some(*node), score, &location.cause);
        }
        if location.discovery == Discovery::Exclusive && !location.nodes.is_empty() {
            self.placement.now.rscs[rsc].exclusive_discovery = true;
        }
    }

    /// Adds stickiness to the score of a resource's current node. rules/placement §6.4
    fn apply_stickiness(&mut self, rsc: RscIdx) {
        if !self.facts.rscs[rsc].is_primitive() {
            for child in &self.facts.rscs[rsc].children {
                self.apply_stickiness(*child);
            }
            return;
        }
        let fact = &self.facts.rscs[rsc];
        let [node] = fact.active[..] else { return };
        if !self.placement.now.rscs[rsc].managed || fact.stickiness <= Score::ZERO {
            return;
        }
        if self.facts.options.symmetric_cluster || self.placement.allowed[rsc].contains(node) {
            self.add_score(rsc, node, fact.stickiness, &Cause::Stickiness);
        }
    }

    /// Applies migration thresholds and exclusive discovery for each node and resource.
    /// rules/placement §6.5, §6.6
    fn apply_thresholds_and_discovery(&mut self) {
        let nodes = &self.facts.node_order;
        for node in nodes {
            let has_fail_counts = self.facts.nodes[*node]
                .attributes
                .with_prefix("fail-count-")
                .next()
                .is_some();
            for at in 0..self.placement.order.len() {
                let rsc = self.placement.order[at];
                if has_fail_counts {
                    for leaf in self.facts.leaves(rsc) {
                        self.apply_migration_threshold(leaf, *node);
                    }
                }
                self.apply_exclusive_discovery(rsc, *node);
            }
        }
    }

    fn apply_migration_threshold(&mut self, rsc: RscIdx, node: NodeIdx) {
        if !self.threshold_reached(rsc, node) {
            return;
        }
        let fact = &self.facts.rscs[rsc];
        let (count, last_failure_s) = self.facts.failures(rsc, node);
        let cause = Cause::Threshold {
            rsc,
            count,
            threshold: fact.threshold,
            last_failure_s,
        };
        let banned = if fact.flags.unique {
            rsc
        } else {
            self.facts.top_of(rsc)
        };
        self.add_score(banned, node, BAN, &cause);
    }

    /// Whether the resource has reached its migration threshold on the node, or keeps failing there.
    pub(super) fn threshold_reached(&self, rsc: RscIdx, node: NodeIdx) -> bool {
        let fact = &self.facts.rscs[rsc];
        if fact.threshold == Score::ZERO
            || fact.flags.failure_ignored
            || self.is_clearing_failcount(rsc, node)
        {
            return false;
        }
        let (count, _) = self.facts.failures(rsc, node);
        count > Score::ZERO && (fact.threshold <= count || self.facts.keeps_failing(rsc, node))
    }

    fn is_clearing_failcount(&self, rsc: RscIdx, node: NodeIdx) -> bool {
        self.facts.wishes.iter().any(
            |request| matches!(request, ActionRequest::ClearFailcount { rsc: owner, node: on, .. } if *owner == rsc && *on == node),
        )
    }

    fn apply_exclusive_discovery(&mut self, rsc: RscIdx, node: NodeIdx) {
        let top = self.facts.top_of(rsc);
        if !self.placement.now.rscs[rsc].exclusive_discovery
            && !self.placement.now.rscs[top].exclusive_discovery
        {
            return;
        }
        for child in &self.facts.rscs[rsc].children {
            self.apply_exclusive_discovery(*child, node);
        }
        if let Some(entry) = self.placement.allowed[rsc].get_mut(node)
            && entry.discovery != Discovery::Exclusive
        {
            entry.score = BAN;
            self.record_contribution(rsc, Some(node), BAN, &Cause::ExclusiveDiscovery);
        }
    }

    /// Applies the bans implied by launchers and connections. rules/placement §8
    fn apply_implicit_bans(&mut self) {
        for ban in &self.constraints.implicit_bans {
            let (rsc, only) = match ban {
                ImplicitBan::NotOnRemote(rsc) => (*rsc, None),
                ImplicitBan::OnlyOn { rsc, connection } => (*rsc, Some(*connection)),
            };
            let mut banned = Vec::new();
            for (node, entry) in self.placement.allowed[rsc].iter_mut() {
                let connection = self.facts.nodes[node].connection;
                let ban = match only {
                    None => connection.is_some(),
                    Some(only) => connection != Some(only),
                };
                if ban {
                    entry.score = BAN;
                    banned.push(node);
                }
            }
            for node in banned {
                self.record_contribution(
                    rsc,
                    Some(node),
                    BAN,
                    &Cause::Implied(
                        "it cannot run on remote nodes, or is restricted to its own guest node",
                    ),
                );
            }
        }
    }
}

/// Adds one (node, score) pair of a location constraint to the table. If the node has no entry yet,
/// its new entry gets exactly that score. rules/placement §6.3
pub(super) fn add_location_score(
    table: &mut super::super::NodeTable,
    node: NodeIdx,
    score: Score,
    discovery: Discovery,
) {
    match table.get_mut(node) {
        Some(entry) => {
            entry.score += score;
            entry.discovery = entry.discovery.max(discovery);
        }
        None => table.insert(
            node,
            AllowedNode {
                score,
                discovery,
                count: 0,
            },
        ),
    }
}
