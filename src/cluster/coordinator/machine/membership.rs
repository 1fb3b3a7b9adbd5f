//! Reconciles membership in the CIB with the failure detector on every step.

use super::*;
use crate::coordinator::ownership;
use crate::lifecycle::{Transition as Lifecycle, joined_incarnation};
use crate::policy::{EffectiveOptions, Input};
use crate::seeded::{Bug, seeded};

impl CoordinatorMachine {
    /// Makes a new coordinator's first writes: the DC, quorum, the node list, and the end of its
    /// predecessor's fencing operations.
    pub(super) fn write_initial_state(&mut self, effects: &mut Vec<Effect>) {
        self.ensure_quorum(effects);
        self.ensure_nodes(effects);
        for id in crate::lifecycle::Record::read(&self.cib)
            .operations
            .into_keys()
        {
            self.write(
                WritePurpose::Other,
                Lifecycle::Withdraw(id).command(),
                effects,
            );
        }
    }

    /// Restores `dc-uuid` and `have-quorum`, because replacing the CIB may drop or change them.
    /// Without `have-quorum`, no resource would start.
    pub(super) fn ensure_quorum(&mut self, effects: &mut Vec<Effect>) {
        let in_progress = self.writes.values().any(|p| *p == WritePurpose::Quorum);
        if in_progress || !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        let me = self.settings.me.to_string();
        let root = self.cib.root();
        if root.get("dc-uuid") != Some(me.as_str()) || root.get("have-quorum") != Some("1") {
            let cib = crate::xml::Element::new("cib")
                .with("dc-uuid", &me)
                .with("have-quorum", "1");
            self.write(WritePurpose::Quorum, Command::modify("cib", cib), effects);
        }
    }

    /// Ensures that every member that runs resources has a `node` element.
    pub(super) fn ensure_nodes(&mut self, effects: &mut Vec<Effect>) {
        self.ensure_nodes_where(|_, _| true, effects);
    }

    /// Ensures that every live member has a `node` element. An operator may have removed the
    /// element while the node was offline. Alternatively, a node of an earlier release may have
    /// accepted a configuration that lacks this cluster's nodes.
    pub(super) fn ensure_live_nodes(&mut self, effects: &mut Vec<Effect>) {
        let alive = |peers: &BTreeMap<NodeId, PeerLiveness>, id: NodeId| {
            matches!(peers.get(&id), Some(PeerLiveness::Alive { .. }))
        };
        self.ensure_nodes_where(alive, effects);
    }

    fn ensure_nodes_where(
        &mut self,
        is_selected: impl Fn(&BTreeMap<NodeId, PeerLiveness>, NodeId) -> bool,
        effects: &mut Vec<Effect>,
    ) {
        if !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        // A push that was admitted before a removal can restore the node's entry after it.
        let removed = self.removed_members.iter();
        let commands = removed.flat_map(|id| join::removed_entry_commands(&self.cib, *id));
        let commands: Vec<Command> = commands.collect();
        if !commands.is_empty() {
            self.write(
                WritePurpose::Other,
                dispatch::transaction(commands),
                effects,
            );
        }
        for (id, name) in self.members.clone() {
            let is_member = |id| self.members.contains_key(&id);
            let mut commands = join::conflicting_entry_commands(&self.cib, &name, is_member);
            if !commands.is_empty() {
                effects.push(Effect::Say(format!(
                    "deleting CIB entries that have the name of node {name} but not its id {id}"
                )));
            }
            if is_selected(&self.peers, id) {
                commands.extend(join::node_entry_command(
                    self.cib.section("nodes"),
                    id,
                    &name,
                ));
            }
            if !commands.is_empty() {
                self.write(
                    WritePurpose::Other,
                    dispatch::transaction(commands),
                    effects,
                );
            }
        }
    }

    pub(super) fn on_members(
        &mut self,
        members: BTreeMap<NodeId, NodeName>,
        effects: &mut Vec<Effect>,
    ) {
        let removed = self.members.keys().filter(|id| !members.contains_key(id));
        for id in removed.copied().collect::<Vec<_>>() {
            // A node is removed only once it runs nothing, and it can report no further result.
            effects.push(Effect::Life(id, None));
            self.fail_actions_on_node(id, false, effects);
            self.drop_abandoned(id);
            self.removed_members.insert(id);
        }
        self.removed_members.retain(|id| !members.contains_key(id));
        let previous = std::mem::replace(&mut self.members, members);
        self.peers.retain(|id, _| self.members.contains_key(id));
        self.incarnations
            .retain(|id, _| self.members.contains_key(id));
        self.fenced_incarnations
            .retain(|id, _| self.members.contains_key(id));
        self.ensure_nodes(effects);
        self.record_new_members(&previous, effects);
    }

    pub(super) fn on_peer(&mut self, id: NodeId, peer: PeerLiveness, effects: &mut Vec<Effect>) {
        let name = self.name_of(id);
        let before = self.peers.insert(id, peer);
        match peer {
            PeerLiveness::Alive { incarnation } => {
                if self.incarnations.insert(id, incarnation) != Some(incarnation) {
                    self.drop_abandoned(id);
                    self.await_interrupted_commands(id, incarnation);
                    self.ensure_live_nodes(effects);
                }
                effects.push(Effect::Life(id, Some(incarnation)));
                self.on_responding(id, before, effects);
            }
            // The same incarnation may respond again and then execute the commands it was sent.
            PeerLiveness::Suspect { .. } | PeerLiveness::Silent { .. } => {}
            PeerLiveness::Expired => effects.push(Effect::Life(id, None)),
        }
        match (before, peer) {
            (
                Some(PeerLiveness::Alive { .. }) | None,
                PeerLiveness::Suspect { heard: true } | PeerLiveness::Silent { heard: true },
            ) => {
                effects.push(Effect::Say(format!("heartbeat timed out for node {name}")));
            }
            (
                Some(PeerLiveness::Suspect { .. } | PeerLiveness::Silent { .. }),
                PeerLiveness::Expired,
            ) => {
                effects.push(Effect::Say(format!("the lease of node {name} has expired")));
            }
            (
                Some(
                    PeerLiveness::Suspect { .. }
                    | PeerLiveness::Silent { .. }
                    | PeerLiveness::Expired,
                ),
                PeerLiveness::Alive { .. },
            ) => {
                effects.push(Effect::Say(format!("heartbeats from node {name} resumed")));
            }
            _ => {}
        }
        if seeded(Bug::LostOrdersKept) || !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        let state = join::state_of(&self.cib, id);
        let proof = join::node_loss_proof(self.loss_proof(), self.expiry_policy_of(id), state);
        match peer {
            PeerLiveness::Alive { .. } if before == Some(peer) => {}
            PeerLiveness::Alive { incarnation } => {
                let recorded = state.and_then(|s| s.get("incarnation"));
                if recorded.is_none_or(|recorded| recorded == incarnation.to_string()) {
                    self.query_pending_operations(id, effects);
                } else {
                    // Commands are addressed to one incarnation, so the new incarnation will not
                    // execute those sent to the previous one.
                    self.fail_actions_on_node(id, false, effects);
                }
            }
            PeerLiveness::Suspect { .. } => {}
            PeerLiveness::Silent { .. } | PeerLiveness::Expired => {
                let proven = peer == PeerLiveness::Expired && proof == LossProof::Lease
                    || state.is_some_and(|s| s.get("expected") == Some("down"));
                if peer == PeerLiveness::Expired
                    && before != Some(peer)
                    && !proven
                    && proof == LossProof::Nothing
                {
                    effects.push(Effect::Say(format!(
                        "{name} may still run resources: if it is off, run `crm node clearstate {name}`"
                    )));
                }
                // Fail the node's actions only if its lease has expired, its loss is proven, or it
                // is going to be fenced. Otherwise the node may still return a result.
                if proven || peer == PeerLiveness::Expired || proof == LossProof::Fencing {
                    self.fail_actions_on_node(id, !proven, effects);
                }
            }
        }
    }

    /// Undoes the decisions that were made because a node was unresponsive.
    fn on_responding(
        &mut self,
        id: NodeId,
        before: Option<PeerLiveness>,
        effects: &mut Vec<Effect>,
    ) {
        let name = self.name_of(id);
        let evicted = self.evicted.len();
        self.evicted.retain(|(node, _)| *node != id);
        if self.evicted.len() < evicted {
            self.abort(
                Abort::restart("Node responds again"),
                name.as_str(),
                effects,
            );
        }
        if matches!(
            before,
            Some(PeerLiveness::Silent { .. } | PeerLiveness::Expired)
        ) {
            self.fencing_failures.remove(&name);
            self.cancel_unrequested_fencing(&name, effects);
            effects.push(Effect::Withdraw(name.clone()));
        }
        if self.awaits_reboot(id) {
            effects.push(Effect::Say(format!(
                "{name} is not allowed to rejoin: it was cut off from its storage and has not \
                 rebooted since. Reboot it, or stop its resources and its daemon and run `crm \
                 node clearstate {name}`"
            )));
        }
    }

    /// Fails the in-flight actions on a lost node. // rules/cluster §8.4
    ///
    /// Until the node is proven dead it may still execute them. Actions that activate a resource
    /// are therefore recorded as pending, so that the resource does not start elsewhere without
    /// proof.
    fn fail_actions_on_node(&mut self, id: NodeId, may_still_run: bool, effects: &mut Vec<Effect>) {
        let name = self.name_of(id);
        let is_affected = |a: &Action| dispatch::executor_node(a).is_some_and(|node| *node == name);
        self.fail_actions_where(is_affected, &name, may_still_run, effects);
    }

    /// Fails the in-flight actions on a remote node whose connection was lost. These actions will
    /// not return a result, but they may keep running on the remote node.
    pub(super) fn fail_actions_on_remote(&mut self, remote: &NodeName, effects: &mut Vec<Effect>) {
        let is_affected = |a: &Action| {
            a.router.is_some() && a.node.as_ref().is_some_and(|node| node.name == *remote)
        };
        self.fail_actions_where(is_affected, remote, true, effects);
    }

    fn fail_actions_where(
        &mut self,
        is_affected: impl Fn(&Action) -> bool,
        name: &NodeName,
        may_still_run: bool,
        effects: &mut Vec<Effect>,
    ) {
        let lost: Vec<(ActionRef, Action)> = (self.in_flight())
            .filter(|(_, a)| a.kind == ActionKind::Resource && is_affected(a))
            .map(|(at, a)| (at, a.clone()))
            .collect();
        if lost.is_empty() {
            return;
        }
        lost.iter().for_each(|(at, _)| self.fail(*at));
        for (at, action) in lost.iter().filter(|_| may_still_run) {
            let key = transition_key(&self.uuid, at.transition, action);
            self.track_abandoned(action, &key);
            if let Some(command) = failure::pending_record(action, &key) {
                self.write(WritePurpose::Other, command, effects);
            }
        }
        self.abort(Abort::restart("Node failure"), name.as_str(), effects);
    }

    /// Handles a gap in the CIB updates. The missed updates may have contained action results that
    /// have since been overwritten. Commands sent in this term are still valid, so the coordinator
    /// queries their nodes for the outcome instead of abandoning the commands.
    pub(super) fn on_missed_changes(&mut self, effects: &mut Vec<Effect>) {
        let has_result = |a: &Action| {
            a.kind == ActionKind::Resource && a.task != Verb::Cancel && a.task != Verb::Delete
        };
        for (at, action) in self.in_flight().filter(|(_, a)| has_result(a)) {
            let node = dispatch::executor_node(action).and_then(|name| self.id_of(name));
            let (Some(node), Some(op)) = (node, action.op()) else {
                continue;
            };
            let key = transition_key(&self.uuid, at.transition, action);
            let request = NodeLevelAction::Account(op);
            effects.push(match (&action.router, &action.node) {
                (Some(_), Some(remote)) => Effect::Through(node, remote.name.clone(), key, request),
                _ => Effect::Tell(node, key, request),
            });
        }
        if self.authority != CommandAuthority::None {
            self.abort(Abort::restart("Changes were missed"), "", effects);
        }
    }

    /// Queries a node for the outcome of pending operations that no action is waiting for. The
    /// coordinator that requested these operations is gone or has abandoned them. Their commands
    /// may never have reached the node.
    pub(super) fn query_pending_operations(&self, id: NodeId, effects: &mut Vec<Effect>) {
        let abandoned = self
            .abandoned
            .iter()
            .filter(|((node, _), _)| *node == id.to_string());
        for (op, key) in abandoned.map(|(_, command)| command) {
            effects.push(Effect::Tell(
                id,
                key.clone(),
                NodeLevelAction::Account(op.clone()),
            ));
        }
        let resources = join::state_of(&self.cib, id)
            .and_then(|state| state.descend(&["lrm", "lrm_resources"]))
            .into_iter()
            .flat_map(|all| all.children());
        for rsc in resources {
            let pending = |op| cib_diff::read_pending(rsc.id()?, op);
            for entry in rsc.children().filter_map(pending) {
                if self.abandoned.values().any(|(_, key)| *key == entry.key) {
                    continue;
                }
                if self.find_in_flight(&entry.key).is_none() {
                    effects.push(Effect::Tell(
                        id,
                        entry.key,
                        NodeLevelAction::Account(entry.op),
                    ));
                }
            }
        }
    }

    /// Queries a node about a pending operation that this coordinator did not request. The node may
    /// not know the operation either: the entry may have been written by hand or restored with an
    /// old CIB.
    pub(super) fn query_operation_outcome(
        &self,
        node: &str,
        entry: &OpHistoryEntry,
        effects: &mut Vec<Effect>,
    ) {
        if let Ok(id) = node.parse().map(NodeId)
            && let Some(PeerLiveness::Alive { .. }) = self.peers.get(&id)
        {
            let request = NodeLevelAction::Account(entry.op.clone());
            effects.push(Effect::Tell(id, entry.key.clone(), request));
        }
    }

    /// Updates every `node_state` that differs from the failure detector's view.
    pub(super) fn reconcile_members(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        self.deny_leases_to_fenced(effects);
        if self.awaits_all_peers() {
            return;
        }
        self.await_booting_members(effects);
        let grace_elapsed = self.startup_grace_deadline().is_none_or(|end| now >= end);
        let (cluster_proof, cib) = (self.loss_proof(), self.cib.clone());
        let lifecycle = crate::lifecycle::Record::read(&cib);
        for (id, name) in self.members.clone() {
            let Some(peer) = self.liveness_of(id) else {
                continue;
            };
            if let PeerLiveness::Alive { incarnation } = peer
                && (self.fenced_incarnations.get(&id) == Some(&incarnation)
                    || lifecycle.has_left(id, incarnation)
                    || self.awaits_reboot(id))
            {
                continue;
            }
            let state = join::state_of(&cib, id);
            let expiry_policy = self.expiry_policy_of(id);
            let proof = join::node_loss_proof(cluster_proof, expiry_policy, state);
            let desired = join::desired_membership(peer, state, proof, grace_elapsed);
            // The fencing may lock the node out, which the CIB shows only after the write.
            if self.is_writing_membership(id)
                || desired == DesiredMembership::Offline
                    && self.apply_late_fencing(now, id, effects)
            {
                continue;
            }
            if join::matches_desired(desired, state, expiry_policy) {
                if let (PeerLiveness::Alive { incarnation }, DesiredMembership::Online(_)) =
                    (peer, desired)
                    && let Some(command) = (self.missing_boot_id_command(id))
                        .or_else(|| self.stale_shutdown_command(state?, incarnation))
                        .or_else(|| cold_start::arrival_command(state?))
                {
                    self.write(WritePurpose::Membership(id), command, effects);
                }
                continue;
            }
            let text = match desired {
                DesiredMembership::Online(_) => "Node join",
                _ if state.is_some_and(join::has_requested_shutdown) => "Node shutdown",
                _ => "Node failure",
            };
            let is_recorded = join::matches_desired(desired, state, None);
            let proven = match (proof, peer) {
                (LossProof::Lease, PeerLiveness::Expired)
                    if expiry_policy.is_some_and(|p| p.watchdog_ms > 0) =>
                {
                    Some(join::WATCHDOG_DELEGATE)
                }
                (LossProof::Lease, PeerLiveness::Expired) => Some("lease"),
                _ => None,
            };
            match (desired, proven) {
                _ if is_recorded => {}
                (DesiredMembership::Online(_), _) => {
                    effects.push(Effect::Say(format!("{name} joins")))
                }
                _ if state.is_some_and(join::has_requested_shutdown) => {
                    effects.push(Effect::Say(format!(
                        "{name} left the cluster after requesting shutdown"
                    )));
                }
                (_, Some(proven)) => {
                    effects.push(Effect::Say(format!("{name} is lost (proof: {proven})")));
                }
                _ => effects.push(Effect::Say(format!("{name} is lost"))),
            }
            let evidence = (expiry_policy, proven);
            let keeps_attributes = self.keeps_attributes(id) && !seeded(Bug::AttributesDropped);
            if let Some(mut commands) = join::membership_commands(
                &self.cib,
                id,
                &name,
                desired,
                evidence,
                keeps_attributes,
                self.now_s,
            ) {
                if proven == Some(join::WATCHDOG_DELEGATE) {
                    commands.extend(ownership::releases_proven_by_watchdog(
                        &self.cib,
                        &id.to_string(),
                    ));
                }
                let command = match desired {
                    DesiredMembership::Online(incarnation) if !is_recorded => {
                        commands.extend(self.join_commands(id));
                        let join = Lifecycle::Join {
                            node: id,
                            incarnation,
                            previous: joined_incarnation(&cib, id),
                        };
                        self.transition_command(&join, commands)
                    }
                    _ => Command::transaction(commands),
                };
                self.write(WritePurpose::Membership(id), command, effects);
            }
            if !is_recorded {
                self.abort(Abort::restart(text), name.as_str(), effects);
            }
        }
    }

    pub(super) fn is_writing_membership(&self, id: NodeId) -> bool {
        self.writes.values().any(|purpose| {
            matches!(purpose, WritePurpose::Membership(it) | WritePurpose::Fenced(it, _) if *it == id)
        })
    }

    /// Returns the incarnation recorded in a node's `node_state`.
    pub(super) fn incarnation_of(&self, name: &NodeName) -> Option<u64> {
        let state = join::state_of(&self.cib, self.id_of(name)?)?;
        state.get("incarnation")?.parse().ok()
    }

    /// Returns the latest incarnation seen of a node, falling back to its `node_state`.
    pub(super) fn latest_incarnation_of(&self, name: &NodeName) -> Option<u64> {
        let observed = self
            .id_of(name)
            .and_then(|id| self.incarnations.get(&id).copied());
        observed.or_else(|| self.incarnation_of(name))
    }

    /// Marks an incarnation as dead. Its delayed messages are ignored from now on, even if the CIB
    /// does not record the fencing yet.
    pub(super) fn mark_incarnation_dead(
        &mut self,
        id: NodeId,
        incarnation: u64,
        effects: &mut Vec<Effect>,
    ) {
        self.fenced_incarnations.insert(id, incarnation);
        effects.push(Effect::Condemn(id, incarnation));
        // Drop undelivered commands now instead of at lease expiry, which may be much later.
        if self
            .incarnations
            .get(&id)
            .is_none_or(|newest| *newest == incarnation)
        {
            effects.push(Effect::Life(id, None));
        }
    }

    /// Denies leases to fenced incarnations that still send heartbeats, whichever leader fenced
    /// them. This happens if heartbeats are delayed, a fence device reports false success, or a
    /// manual confirmation is wrong. If the fenced node is in fact alive, losing its lease makes it
    /// stop its resources and rejoin with a new incarnation. The check also covers the
    /// coordinator's own node, because no other node would deny it a lease.
    fn deny_leases_to_fenced(&self, effects: &mut Vec<Effect>) {
        if seeded(Bug::CondemnForgotten) {
            return;
        }
        for (id, peer) in &self.peers {
            let PeerLiveness::Alive { incarnation } = *peer else {
                continue;
            };
            let state = join::state_of(&self.cib, *id);
            let fenced_incarnation = state.and_then(|s| s.get("fenced-incarnation"));
            if fenced_incarnation.is_some_and(|fenced| fenced == incarnation.to_string()) {
                effects.push(Effect::Condemn(*id, incarnation));
            }
        }
    }

    /// Returns the lease-expiry policy that a node reported to this leader. Falls back to the
    /// policy that an earlier leader recorded.
    pub(super) fn expiry_policy_of(&self, id: NodeId) -> Option<LeaseExpiryPolicy> {
        let reported = self.expiry_policies.get(&id).copied();
        reported.or_else(|| join::state_of(&self.cib, id).and_then(join::recorded_expiry_policy))
    }

    /// Keeps the `have-watchdog` option, which the policy engine reads, in sync with what the nodes
    /// report. // rules/cluster §16.9
    pub(super) fn ensure_watchdog_option(&mut self, effects: &mut Vec<Effect>) {
        if !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        let expiry_policies: Vec<Option<LeaseExpiryPolicy>> = self
            .members
            .keys()
            .map(|id| self.expiry_policy_of(*id))
            .collect();
        let any_watchdog = expiry_policies.iter().flatten().any(|p| p.watchdog_ms > 0);
        let all_known = expiry_policies.iter().all(Option::is_some);
        // Not the effective value: if another set overrode this write, it would repeat forever.
        let (set, pair) = self.option_ids("have-watchdog");
        let recorded = (self.cib.section("crm_config")).and_then(|it| it.find_id(&pair));
        let is_true = crate::terms::text::is_true(recorded.and_then(|it| it.get("value")));
        if any_watchdog == is_true
            || (!any_watchdog && !all_known)
            || self.writes.values().any(|p| *p == WritePurpose::Watchdog)
        {
            return;
        }
        let pair = crate::xml::Element::new("nvpair")
            .with("id", pair)
            .with("name", "have-watchdog")
            .with("value", any_watchdog.to_string());
        let set = crate::xml::Element::new("cluster_property_set")
            .with("id", set)
            .with_child(pair);
        let command = Command::modify("crm_config", set).or_create();
        self.write(WritePurpose::Watchdog, command, effects);
    }

    /// Returns the ids of the set and nvpair that hold a cluster option. If the option is not set,
    /// returns the ids that the command-line tools would create.
    fn option_ids(&self, name: &str) -> (String, String) {
        let sets = self.cib.section("crm_config").into_iter();
        let found = sets.flat_map(|config| config.children()).find_map(|set| {
            let mut pairs = set.children_named("nvpair");
            let pair = pairs.find(|pair| pair.get("name") == Some(name))?;
            Some((set.id()?.to_owned(), pair.id()?.to_owned()))
        });
        found.unwrap_or_else(|| {
            let set = crate::cib::config::nvset::BOOTSTRAP;
            (set.to_owned(), format!("{set}-{name}"))
        })
    }

    pub(super) fn loss_proof(&self) -> LossProof {
        let options = self.options();
        let policy = options.value("no-quorum-policy").unwrap_or_default();
        join::cluster_loss_proof(options.fencing_enabled(), &policy.to_ascii_lowercase())
    }

    /// Returns the cluster options in effect.
    pub(super) fn options(&self) -> EffectiveOptions {
        EffectiveOptions::evaluate(&self.cib, &self.policy_input())
    }

    pub(super) fn policy_input(&self) -> Input {
        Input {
            utc_offset_s: self.utc_offset_s,
            ..Input::at(self.now_s)
        }
    }

    /// Returns the effective value of the first of these options that has one.
    pub(super) fn cluster_option(&self, names: &[&str]) -> Option<String> {
        let options = self.options();
        let value = names.iter().find_map(|name| options.value(name));
        value.map(str::to_owned)
    }

    /// Returns the end of the startup grace period. Until then, a node that has never been seen is
    /// not considered lost.
    pub(super) fn startup_grace_deadline(&self) -> Option<Mono> {
        let deadtime_ms = self.options().duration_ms("dc-deadtime").unwrap_or(0);
        let grace_ms = self.settings.startup_grace_ms.max(deadtime_ms);
        self.started.map(|started| started.plus(grace_ms))
    }

    pub(super) fn has_unseen_member(&self) -> bool {
        self.members.keys().any(|id| match self.liveness_of(*id) {
            Some(PeerLiveness::Silent { heard: false }) => {
                join::state_of(&self.cib, *id).is_none_or(|s| s.get("expected") != Some("down"))
            }
            _ => false,
        })
    }

    /// Whether every member's state is known well enough to plan: online, lost, or past the grace
    /// period.
    pub(super) fn all_member_states_known(&self, now: Mono) -> bool {
        let grace_over = self.startup_grace_deadline().is_none_or(|end| now >= end);
        self.members.keys().all(|id| match self.liveness_of(*id) {
            None => false,
            Some(PeerLiveness::Silent { heard: false }) => grace_over || !self.has_unseen_member(),
            // Wait unless the node shut down cleanly: the policy engine would fence a node whose
            // state is unclean or unknown.
            Some(PeerLiveness::Suspect { heard: false }) => join::state_of(&self.cib, *id)
                .is_some_and(|state| state.get("expected") == Some("down")),
            Some(_) => true,
        })
    }

    /// Whether a node is unresponsive but still online in the CIB. It will either respond or be
    /// declared lost.
    pub(super) fn is_in_doubt(&self, id: NodeId) -> bool {
        let is_unresponsive = matches!(
            self.peers.get(&id),
            Some(PeerLiveness::Suspect { .. } | PeerLiveness::Silent { .. })
        );
        is_unresponsive && self.is_recorded_online(id)
    }

    /// Returns the nodes in doubt that this leader has never heard. Commands cannot be addressed to
    /// them, because their incarnation is unknown.
    pub(super) fn unaddressable_nodes(&self) -> BTreeSet<NodeName> {
        let is_leader = matches!(self.authority, CommandAuthority::Leader(_));
        let unheard = (self.peers.keys()).filter(|id| !self.incarnations.contains_key(id));
        let in_doubt = unheard.filter(|id| is_leader && self.is_in_doubt(**id));
        in_doubt.map(|id| self.name_of(*id)).collect()
    }

    pub(super) fn name_of(&self, id: NodeId) -> NodeName {
        self.members
            .get(&id)
            .cloned()
            .unwrap_or_else(|| NodeName::from(id.to_string()))
    }

    pub(super) fn id_of(&self, name: &NodeName) -> Option<NodeId> {
        self.members
            .iter()
            .find(|(_, n)| *n == name)
            .map(|(id, _)| *id)
    }
}
