//! Uses scores and colocations to explain why a resource cannot run anywhere, why it leaves a node,
//! or why it is placed on a node.

use super::{
    cause_text,
    node_scores::{self, NodeEvaluation},
    planned_outcome::{self, ManagementState, PlannedActionKind},
    resource::final_scores,
    root_cause::{Nature, RootCauseSearch},
};
use crate::{
    analysis::pending_ops,
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{Cause, Contribution, NO_ELIGIBLE_NODE},
    },
    terms::{Role, Score},
};

/// Maximum number of colocated resources to search.
const MAX_COLOCATED_SEARCH: usize = 60;

impl RootCauseSearch<'_> {
    /// Explains why no node can run the resource.
    pub(super) fn why_unplaced(&mut self, rsc: RscIdx) -> Option<String> {
        let outcome = self.outcome;
        if let Some(why) =
            node_scores::why_connection_ends(outcome, rsc).or_else(|| self.why_partner_blocked(rsc))
        {
            return Some(why);
        }
        // A ban that applies to all nodes is the cause.
        let mut entry = outcome.causes.scores.iter();
        if let Some(ban) = entry.find(|it| {
            it.rsc == rsc
                && it.node.is_none()
                && it.score.is_minus_infinite()
                && !is_colocation(&it.cause)
                && it.cause != Cause::Implied(NO_ELIGIBLE_NODE)
        }) {
            let partner = match &ban.cause {
                Cause::Partner { constraint, with } => {
                    self.why_partner_missing(rsc, *with, constraint)
                }
                _ => None,
            };
            return partner.or_else(|| Some(cause_text::describe_cause(outcome, &ban.cause)));
        }
        // For a clone instance, explain only why it leaves its current node. The other nodes
        // normally have an instance already, which is not worth reporting.
        let facts = &outcome.facts;
        let mut lineage = node_scores::self_and_ancestors(outcome, rsc).into_iter();
        let is_instance = facts.bundle_of(rsc).is_some()
            || lineage.any(|member| facts.rscs[member].clone_facts().is_some());
        let is_queried = self.chain.len() == 1;
        if let Some(from) = facts.rscs[rsc]
            .active
            .first()
            .filter(|_| is_instance && is_queried)
            && let Some(why) = self.why_leaves_node(rsc, Some(*from), None)
        {
            return Some(why);
        }
        // A bundled resource can run only in its own container.
        let bundle = facts.bundle_of(rsc).and_then(|it| facts.rscs[it].bundle());
        let mut replicas = bundle.into_iter().flat_map(|it| &it.replicas);
        if let Some(container) = replicas
            .find(|it| it.child == Some(rsc))
            .map(|it| it.container)
            && let Some(why) =
                self.descend(container, None, |it| it.why_collective_absent(container))
        {
            return Some(why);
        }
        let usable: Vec<NodeIdx> = self.usable_nodes();
        let bans = |node: NodeIdx| node_scores::bans(outcome, rsc, node);
        // A dependency that runs nowhere is a cause common to all nodes.
        let mut with: Vec<(RscIdx, &str)> = Vec::new();
        for ban in usable.iter().flat_map(|node| bans(*node)) {
            if let Cause::Colocation {
                constraint,
                with: other,
                apart: false,
            } = &ban.cause
                && !with.iter().any(|(entry, _)| entry == other)
            {
                with.push((*other, constraint));
            }
        }
        for (other, constraint) in &with {
            if self.is_fully_stopped(*other)
                && let Some(why) = self.descend(*other, Some(constraint), |it| {
                    it.why_collective_absent(*other)
                })
            {
                return Some(why);
            }
        }
        for (other, constraint) in &with {
            let why = self.descend(*other, Some(constraint), |it| it.why_not_promoted(*other));
            if why.is_some() {
                return why;
            }
        }
        let scores = final_scores(outcome, rsc);
        let mut nodes: Vec<NodeEvaluation> = Vec::new();
        for node in facts
            .node_order
            .iter()
            .filter(|node| is_relevant_node(outcome, **node))
        {
            let mut evaluation =
                node_scores::evaluate_node(outcome, rsc, *node, scores.get(node).copied());
            if let Some((why, remedy)) = &mut evaluation.obstacle {
                // The summary shows one fix, verified by a dry run.
                *remedy = None;
                if usable.contains(node)
                    && let Some(traced) = self.trace_colocation_ban(rsc, *node)
                {
                    *why = traced;
                }
            }
            nodes.push(evaluation);
        }
        if nodes.iter().all(|node| node.obstacle.is_none())
            && let Some(why) = self.why_start_unrunnable(rsc)
        {
            return Some(why);
        }
        // The resource has a node, so scores are not what keeps it from running.
        if let Some(name) = cause_text::assigned_node(outcome, rsc).map(|it| &facts.nodes[it].name)
            && (nodes.iter()).any(|it| it.name == name.as_str() && it.obstacle.is_none())
        {
            let no_quorum = Cause::Option("no-quorum-policy");
            return (!facts.quorate).then(|| cause_text::describe_cause(outcome, &no_quorum));
        }
        for node in facts.node_order.iter().filter(|it| bans(**it).is_empty()) {
            self.note_obstacle(*node);
        }
        nodes.iter_mut().for_each(NodeEvaluation::ensure_obstacle);
        let obstacles = node_scores::format_obstacles(&nodes);
        Some(
            if rsc == self.queried || outcome.facts.is_ancestor(self.queried, rsc) {
                format!("no node may run it{obstacles}")
            } else {
                format!(
                    "no node may run {}{obstacles}",
                    cause_text::id(outcome, rsc)
                )
            },
        )
    }

    /// Names the failure that blocks a colocated clone instance on a node that the resource could use.
    fn why_partner_blocked(&mut self, rsc: RscIdx) -> Option<String> {
        let outcome = self.outcome;
        let mut nodes = self.usable_nodes();
        nodes.retain(|it| {
            node_scores::own_ban(outcome, rsc, *it)
                .is_none_or(|it| it.cause == Cause::Implied(NO_ELIGIBLE_NODE))
        });
        nodes.into_iter().find_map(|node| {
            node_scores::bans(outcome, rsc, node)
                .into_iter()
                .find_map(|ban| {
                    let Cause::Colocation {
                        constraint,
                        with,
                        apart: false,
                    } = &ban.cause
                    else {
                        return None;
                    };
                    let blocked = outcome.facts.leaves(*with).into_iter().find(|leaf| {
                        let it = &outcome.facts.rscs[*leaf];
                        it.instance.is_some() && it.flags.blocked && it.active.contains(&node)
                    })?;
                    self.descend(blocked, Some(constraint), |it| {
                        Some(it.blocked_by_failure(blocked))
                    })
                })
        })
    }

    /// If only colocations keep the resource off a node, explains why the resource that it is
    /// colocated with is not on that node.
    fn trace_colocation_ban(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        if node_scores::own_ban(outcome, rsc, node).is_some() {
            return None;
        }
        node_scores::bans(outcome, rsc, node)
            .into_iter()
            .find_map(|ban| {
                let Cause::Colocation {
                    constraint,
                    with,
                    apart,
                } = &ban.cause
                else {
                    return None;
                };
                let why = match apart {
                    true => None,
                    false => self.why_excluded_from(*with, node),
                };
                // Add the other resource to the chain even if no cause was found for it, because
                // moving it may be the fix.
                if !self.chain.contains(with) {
                    self.chain.push(*with);
                    if why.is_some() {
                        self.record_step(*with, Some(constraint));
                    }
                }
                let colocation = cause_text::describe_cause(outcome, &ban.cause);
                Some(format!("{colocation}, and {}", why?))
            })
    }

    /// Names the ban that keeps a resource, with all its instances, off a node.
    pub(super) fn why_excluded_from(&self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        if has_instance_on(outcome, rsc, node) {
            return None;
        }
        outcome.facts.leaves(rsc).into_iter().find_map(|leaf| {
            let ban = node_scores::own_ban(outcome, leaf, node)?;
            Some(format!(
                "{} may not run on {}: {}",
                cause_text::display_name(outcome, rsc),
                cause_text::name(outcome, node),
                cause_text::describe_contribution(outcome, ban, rsc)
            ))
        })
    }

    /// Explains a ban caused by an anti-colocation with another resource that is placed on the
    /// node. Also explains why the other resource is placed there.
    fn why_displaced(&mut self, found: &Contribution, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        let Cause::Colocation {
            constraint,
            with,
            apart: true,
        } = &found.cause
        else {
            return None;
        };
        let mut leaves = outcome.facts.leaves(*with).into_iter();
        let leaf = leaves.find(|leaf| cause_text::assigned_node(outcome, *leaf) == Some(node))?;
        let colocation = cause_text::describe_cause(outcome, &found.cause);
        let name = cause_text::name(outcome, node);
        let active = &outcome.facts.rscs[leaf].active;
        if active.contains(&node) {
            return Some(format!("{colocation}, which runs on {name}"));
        }
        let verb = if active.is_empty() {
            "is started on"
        } else {
            "is moved to"
        };
        let why = self.descend(leaf, Some(constraint), |search| {
            search.explain_outcome(leaf)
        });
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        Some(format!("{colocation}, which {verb} {name}{why}"))
    }

    /// Explains why an instance of an interleaved clone has no partner on its node. The clone
    /// depends on the clone given in `with`, so the explanation says why no instance of that clone
    /// will run on the node.
    fn why_partner_missing(
        &mut self,
        rsc: RscIdx,
        with: RscIdx,
        constraint: &str,
    ) -> Option<String> {
        let outcome = self.outcome;
        let rscs = &outcome.facts.rscs;
        let shares_node = |leaf: &RscIdx| {
            let mut active = rscs[rsc].active.iter();
            active.any(|node| rscs[*leaf].active.contains(node))
        };
        let mut leaves = outcome.facts.leaves(with).into_iter();
        let partner = leaves.find(|leaf| {
            shares_node(leaf) && !planned_outcome::reaches_planned_node(outcome, *leaf)
        });
        self.descend(with, Some(constraint), |search| {
            let why = partner.and_then(|it| {
                search.why_absent(it, planned_outcome::planned_outcome_of(outcome, it))
            });
            why.or_else(|| search.why_collective_absent(with))
        })
    }

    /// Returns the nodes that are able to run resources.
    fn usable_nodes(&self) -> Vec<NodeIdx> {
        let all = self.outcome.facts.node_order.iter().copied();
        all.filter(|node| is_relevant_node(self.outcome, *node))
            .filter(|node| node_scores::node_obstacle(self.outcome, *node).is_none())
            .collect()
    }

    /// Explains why the resource leaves a node.
    pub(super) fn why_leaves_node(
        &mut self,
        rsc: RscIdx,
        from: Option<NodeIdx>,
        to: Option<NodeIdx>,
    ) -> Option<String> {
        if let Some(from) = from {
            let node_facts = &self.outcome.facts.nodes[from];
            if node_facts.unclean && !node_facts.online {
                // The sentence about the target node already mentions the pending fencing.
                let already_mentioned = to.is_some() && self.chain.len() == 1;
                return (!already_mentioned).then(|| format!("{} is lost", node_facts.name));
            }
            if let Some(host) = self.outcome.facts.host_container(from)
                && planned_outcome::planned_outcome_of(self.outcome, host).action
                    != PlannedActionKind::Nothing
                && let Some(why) = self.descend(host, None, |search| search.why_changed(host))
            {
                return Some(why);
            }
            if let Some(why) = node_scores::why_fenced(self.outcome, from) {
                return Some(format!("{} must be fenced: {why}", node_facts.name));
            }
            if let Some(found) = node_scores::node_obstacle(self.outcome, from) {
                self.note_obstacle(from);
                return Some(match found.why.strip_prefix("it ") {
                    Some(why) => format!("{} {why}", node_facts.name),
                    None => format!("{} must be fenced", node_facts.name),
                });
            }
            if let Some(why) = self.why_banned(rsc, from) {
                return Some(why);
            }
        }
        let mut handled = self.outcome.facts.handled.iter().rev();
        if let Some((.., failure)) = handled.find(|(owner, ..)| *owner == rsc) {
            return Some(cause_text::describe_cause(self.outcome, failure));
        }
        // A colocation with a group scores its last member.
        let (outcome, members) = (self.outcome, followers(self.outcome, rsc));
        if let (Some(from), Some(to), [_, .., last]) = (from, to, &members[..]) {
            let mut scores = [from, to]
                .into_iter()
                .flat_map(|it| node_scores::contributions(outcome, *last, it));
            if let Some(why) = scores.find_map(|it| self.why_displaced(it, from)) {
                return Some(why);
            }
        }
        // Fall back to the lowest finite negative score on the node that the resource leaves.
        let contributions = from.map(|from| node_scores::contributions(self.outcome, rsc, from));
        let mut negative = contributions.unwrap_or_default();
        negative.retain(|it| it.score < Score::ZERO && !is_colocation_with(&it.cause, rsc));
        let worst = negative.into_iter().min_by_key(|it| it.score);
        if let Some((worst, from)) = worst.zip(from)
            && let Some(why) = self.why_displaced(worst, from)
        {
            return Some(why);
        }
        self.why_preferred(rsc, to?).or_else(|| {
            let worst = worst?;
            let cause = cause_text::describe_contribution(self.outcome, worst, rsc);
            Some(cause_text::describe_with_score(&cause, worst.score))
        })
    }

    /// Explains why the resource is banned from a node.
    fn why_banned(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        let found = node_scores::bans(outcome, rsc, node);
        let own = node_scores::own_ban(outcome, rsc, node).or_else(|| {
            let only_limits = found.iter().all(|it| !is_colocation(&it.cause));
            found.first().copied().filter(|_| only_limits)
        });
        if let Some(own) = own {
            return Some(cause_text::describe_contribution(outcome, own, rsc));
        }
        if let Some(why) = found.iter().find_map(|ban| self.why_displaced(ban, node)) {
            return Some(why);
        }
        if found.is_empty() {
            return None;
        }
        for ban in &found {
            if let Cause::Colocation {
                constraint,
                with,
                apart: false,
            } = &ban.cause
                && outcome.facts.top_of(*with) != outcome.facts.top_of(rsc)
                && self.is_fully_stopped(outcome.facts.top_of(*with))
                && let Some(why) = self.descend(*with, Some(constraint), |it| {
                    it.why_collective_absent(*with)
                })
            {
                return Some(why);
            }
        }
        if let Some(why) = self.why_banned_by_colocation(rsc, node) {
            return Some(why);
        }
        for ban in found {
            let Cause::Colocation {
                constraint,
                with,
                apart: false,
            } = &ban.cause
            else {
                continue;
            };
            if outcome.facts.top_of(*with) == outcome.facts.top_of(rsc)
                && let Some(why) = self.why_dependent_leaves(rsc, node)
            {
                return Some(why);
            }
            // Later members of a group only pass this member's choice back to it.
            if followers(outcome, rsc).contains(with) {
                continue;
            }
            let leaves = outcome.facts.leaves(*with);
            let is_promoted =
                |leaf: &&RscIdx| outcome.plan.now.rscs[**leaf].next_role == Role::Promoted;
            if let Some(promoted) = leaves.iter().find(is_promoted)
                && let Some(other) =
                    cause_text::assigned_node(outcome, *promoted).filter(|it| *it != node)
            {
                // Explain why the promoted instance is demoted.
                let mut here = leaves.iter();
                let here =
                    here.find(|leaf| cause_text::assigned_node(outcome, **leaf) == Some(node));
                let demoted = here.filter(|it| outcome.facts.rscs[**it].role == Role::Promoted);
                let why = demoted.and_then(|it| {
                    self.descend(*with, Some(constraint), |search| {
                        search.why_role_changed(*it)
                    })
                });
                return Some(why.unwrap_or_else(|| {
                    let (with, other) = (
                        cause_text::display_name(outcome, *with),
                        cause_text::name(outcome, other),
                    );
                    format!("colocation {constraint}: {with} will be promoted on {other}")
                }));
            }
            let was_here = |leaf: &&RscIdx| outcome.facts.rscs[**leaf].active.contains(&node);
            let why = self.descend(*with, Some(constraint), |search| {
                leaves.iter().filter(was_here).find_map(|leaf| {
                    let planned = planned_outcome::planned_outcome_of(outcome, *leaf);
                    let stays = planned_outcome::reaches_planned_node(outcome, *leaf)
                        && planned.management == ManagementState::Managed;
                    match stays {
                        true if planned.to == Some(node) => None,
                        true => search.explain_outcome(*leaf),
                        false => search.why_absent(*leaf, planned),
                    }
                })
            });
            if why.is_some() {
                return why;
            }
            let mut elsewhere = leaves
                .iter()
                .filter_map(|it| cause_text::assigned_node(outcome, *it));
            if let Some(other) = elsewhere.find(|other| *other != node) {
                let (with, other) = (
                    cause_text::display_name(outcome, *with),
                    cause_text::name(outcome, other),
                );
                return Some(match constraint.starts_with('#') {
                    true => format!(
                        "it is implicitly colocated with {with}, which is placed on {other}"
                    ),
                    false => format!("colocation {constraint}: {with} is placed on {other}"),
                });
            }
        }
        None
    }

    /// Explains a ban that a group member inherits from a resource which is colocated with the group.
    /// The scores name only the member that passed it on, so this looks for a banned resource that
    /// makes the same move.
    fn why_dependent_leaves(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        let to = cause_text::assigned_node(outcome, rsc)?;
        let (other, ban) = outcome.placed.iter().find_map(|(other, on)| {
            let follows = *on == Some(to) && outcome.facts.rscs[*other].active.contains(&node);
            let ban = follows.then(|| node_scores::own_ban(outcome, *other, node))??;
            Some((*other, ban))
        })?;
        self.chain.push(other);
        Some(cause_text::describe_contribution(outcome, ban, other))
    }

    /// Finds the nearest colocated resource that is itself banned from the node. The direction in
    /// which a ban propagates depends on placement order, so colocations are followed both ways.
    fn why_banned_by_colocation(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        // Each entry holds the resource, the index of its predecessor and the linking constraint.
        let mut queue: Vec<(RscIdx, usize, &str)> = vec![(rsc, 0, "")];
        let mut at = 0;
        while at < queue.len() && queue.len() < MAX_COLOCATED_SEARCH {
            let current = queue[at].0;
            // Ignore the ban if another instance of the same clone is placed on the node: the clone
            // still runs there.
            let own = node_scores::own_ban(outcome, current, node)
                .filter(|_| !has_instance_on(outcome, current, node));
            if let Some(own) = own.filter(|_| at > 0) {
                let mut steps = Vec::new();
                let mut back = at;
                while back > 0 {
                    steps.push((queue[back].0, queue[back].2));
                    back = queue[back].1;
                }
                for (to, constraint) in steps.into_iter().rev() {
                    self.chain.push(to);
                    self.record_step(to, Some(constraint));
                }
                return Some(cause_text::describe_contribution(outcome, own, current));
            }
            let parent = outcome.facts.rscs[current].parent;
            let group = parent.filter(|it| {
                outcome.facts.rscs[*it]
                    .group()
                    .is_some_and(|it| it.colocated)
            });
            for leaf in group.map(|it| outcome.facts.leaves(it)).unwrap_or_default() {
                if !queue.iter().any(|(visited, ..)| *visited == leaf) {
                    queue.push((leaf, at, "#group"));
                }
            }
            for it in outcome.causes.scores.iter() {
                let Cause::Colocation {
                    constraint,
                    with,
                    apart: false,
                } = &it.cause
                else {
                    continue;
                };
                let has_here = |rsc| rsc == current || outcome.facts.is_ancestor(rsc, current);
                let other = if has_here(it.rsc) {
                    *with
                } else if has_here(*with) {
                    it.rsc
                } else {
                    continue;
                };
                if !it.score.is_minus_infinite() && !it.score.is_infinite() {
                    continue;
                }
                for leaf in outcome.facts.leaves(other) {
                    if !queue.iter().any(|(visited, ..)| *visited == leaf) {
                        queue.push((leaf, at, constraint));
                    }
                }
            }
            at += 1;
        }
        None
    }

    /// Returns the strongest reason for choosing a node.
    pub(super) fn why_preferred(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        let found = node_scores::contributions(outcome, rsc, node);
        let found = found
            .into_iter()
            .filter(|it| it.score > Score::ZERO && !is_colocation_with(&it.cause, rsc));
        let found = found.filter(|it| match it.cause {
            Cause::Colocation { with, .. } => cause_text::unplaced_suffix(outcome, with).is_empty(),
            _ => true,
        });
        let best: Option<&Contribution> =
            found.max_by_key(|it| (it.score, !is_colocation(&it.cause)));
        let Some(best) = best else {
            return self.explain_tie(rsc, node);
        };
        if let Cause::Colocation {
            constraint, with, ..
        } = &best.cause
        {
            let leaves = outcome.facts.leaves(*with);
            let mut here = leaves
                .into_iter()
                .filter(|leaf| cause_text::assigned_node(outcome, *leaf) == Some(node));
            if let Some(leaf) = here.next() {
                return Some(self.explain_colocation(*with, leaf, constraint, node));
            }
        }
        let cause = match best.cause {
            Cause::Stickiness if self.subject(rsc) != "it" => {
                format!(
                    "{} prefers to stay (resource-stickiness)",
                    cause_text::id(outcome, rsc)
                )
            }
            _ => cause_text::describe_contribution(outcome, best, rsc),
        };
        Some(cause_text::describe_with_score(&cause, best.score))
    }

    /// Explains a placement that is caused by a colocation with another resource, given in `with`.
    /// If the other resource already runs on the node, that is the root cause. Otherwise, the
    /// search goes on to find out why the other resource is placed there.
    fn explain_colocation(
        &mut self,
        with: RscIdx,
        leaf: RscIdx,
        constraint: &str,
        node: NodeIdx,
    ) -> String {
        let outcome = self.outcome;
        let node_facts = &outcome.facts.rscs[leaf];
        let promoted = outcome.plan.now.rscs[leaf].next_role == Role::Promoted;
        if let Some(pending) = pending_ops::pending_of(&outcome.facts, leaf) {
            return format!("waiting for {pending}");
        }
        let state = match (promoted, node_facts.active.contains(&node)) {
            (true, true) if node_facts.role == Role::Promoted => "is promoted",
            (true, _) => "will be promoted",
            (false, true) => "runs",
            (false, false) => {
                let why = self.descend(with, Some(constraint), |it| {
                    match node_facts.active.first() {
                        Some(from) => it.why_leaves_node(leaf, Some(*from), Some(node)),
                        None => it.why_preferred(leaf, node),
                    }
                });
                match why {
                    Some(why) if self.nature != Nature::Tie => return why,
                    _ => self.nature = Nature::Lasting,
                }
                "is placed"
            }
        };
        let state = format!("{state} on {}", cause_text::name(outcome, node));
        let with = cause_text::display_name(outcome, with);
        match constraint.starts_with('#') {
            true => format!("it is implicitly colocated with {with}, which {state}"),
            false => format!("colocation {constraint}: {with} {state}"),
        }
    }

    /// Explains placement among equal scores. Applies only to a resource placed on a new node.
    fn explain_tie(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let scores = final_scores(self.outcome, rsc);
        let mut usable = self.usable_nodes();
        usable.retain(|node| scores.get(node).is_some_and(|it| !it.is_minus_infinite()));
        let all_equal = usable.iter().all(|it| scores.get(it) == scores.get(&node));
        let new = !self.outcome.facts.rscs[rsc].active.contains(&node);
        if !new || !all_equal || usable.len() < 2 {
            return None;
        }
        // An active resource moves between nodes with equal scores only if it has no stickiness.
        let suffix = match self.outcome.facts.rscs[rsc].active.is_empty() {
            true => "",
            false => "; it has no preference for its current node (resource-stickiness=0)",
        };
        self.nature = Nature::Tie;
        Some(format!(
            "scores are equal, so the node with the fewest resources was chosen{suffix}"
        ))
    }
}

/// Whether a node is considered in explanations. Guest nodes are left out, because they run only
/// the resources meant for them.
fn is_relevant_node(outcome: &Outcome, node: NodeIdx) -> bool {
    !outcome.facts.is_guest(node)
}

/// Whether the resource, or another instance of it, is placed on the node.
fn has_instance_on(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> bool {
    let rscs = &outcome.facts.rscs;
    let leaves = outcome.facts.leaves(rsc);
    let mut here = outcome.placed.iter().filter(|(_, on)| *on == Some(node));
    here.any(|(other, _)| {
        leaves
            .iter()
            .any(|it| rscs[*it].xml_id == rscs[*other].xml_id)
    })
}

fn is_colocation(cause: &Cause) -> bool {
    matches!(cause, Cause::Colocation { .. })
}

/// Returns the resource, and the members after it if it is in a group.
fn followers(outcome: &Outcome, rsc: RscIdx) -> Vec<RscIdx> {
    let facts = &outcome.facts;
    let group = facts.rscs[rsc]
        .parent
        .filter(|it| facts.rscs[*it].group().is_some());
    let members = group.map_or_else(|| vec![rsc], |it| facts.leaves(it));
    members.into_iter().skip_while(|it| *it != rsc).collect()
}

fn is_colocation_with(cause: &Cause, rsc: RscIdx) -> bool {
    matches!(cause, Cause::Colocation { with, .. } if *with == rsc)
}
