//! The fencer state machine. It owns the operations requested on this node and runs devices for
//! other nodes' operations. It sends the same messages to itself as to its peers, so local and
//! remote requests share one code path.

mod suspension;
mod two_node;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::clock::Mono;
use crate::fencer::Delegate;
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeName, RscId, Term};

use super::history::History;
use super::jobs::Jobs;
use super::operation::{Operation, TargetConfig, WATCHDOG_DEVICE};
use super::step::{Now, StepOutput};
use super::tool_requests::ToolRequests;
use super::topology::{self, NodeAttributes};
use super::types::{
    Action, Command, Effect, Event, Failure, FencerIncarnation, FencerResponse, Level, Message,
    OpId, OperationUpdate, Outcome, PeerRequestId, PriorityDelay, Record, Request, State,
};

/// The clients ([`Request::client`]) that request fencing because a node is unresponsive.
/// [`Event::Withdraw`] cancels only the operations of these clients.
const UNRESPONSIVE_NODE_CLIENT: [&str; 2] = [COORDINATOR_CLIENT, TWO_NODE_CLIENT];
const TWO_NODE_CLIENT: &str = "two-node";
const COORDINATOR_CLIENT: &str = "coordinator";

/// The fencer of one node.
#[derive(Debug)]
pub struct Machine {
    pub(super) me: NodeName,
    incarnation: u64,
    newest: Term,
    pub(super) peers: BTreeSet<NodeName>,
    levels: Vec<Level>,
    pub(super) manual_levels: Vec<Level>,
    attributes: NodeAttributes,
    watchdogs: BTreeMap<NodeName, u64>,
    renewing: BTreeSet<NodeName>,
    pub(super) jobs: Jobs,
    operations: Vec<Operation>,
    pub(super) history: History,
    /// When and how this node last fenced each node, unless it has been heard since.
    last_fenced: BTreeMap<NodeName, (Mono, two_node::LastFencing)>,
    pub(super) tools: ToolRequests,
    next_op: u64,
    next_request_id: u64,
    stepped_at: Mono,
    /// Until when no agent starts after a suspension.
    resumes_at: Mono,
}

impl Machine {
    /// Creates this node's fencer. `incarnation` must differ on every start.
    pub fn new(me: NodeName, incarnation: u64) -> Self {
        Self {
            peers: BTreeSet::from([me.clone()]),
            me,
            incarnation,
            newest: Term(0),
            levels: Vec::new(),
            manual_levels: Vec::new(),
            attributes: BTreeMap::new(),
            watchdogs: BTreeMap::new(),
            renewing: BTreeSet::new(),
            jobs: Jobs::for_incarnation(FencerIncarnation(incarnation)),
            operations: Vec::new(),
            history: History::default(),
            last_fenced: BTreeMap::new(),
            tools: ToolRequests::default(),
            next_op: 0,
            next_request_id: first_request_id(incarnation),
            stepped_at: Mono(0),
            resumes_at: Mono(0),
        }
    }

    /// Handles one event and appends the resulting effects to `effects`.
    pub fn step(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        let me = self.me.clone();
        let (mut local_messages, mut next_request_id) = (VecDeque::new(), self.next_request_id);
        let mut out = StepOutput {
            me: &me,
            effects,
            local_messages: &mut local_messages,
            next_request_id: &mut next_request_id,
        };
        let (revision, term) = (self.history.revision(), self.newest);
        self.handle_suspension(now, &mut out);
        self.withdraw_after_mode_change(now, &mut out);
        self.handle_event(now, event, &mut out);
        // A cancellation of a local job must arrive before the job can start.
        while let Some(message) = out.local_messages.pop_front() {
            self.on_message(now, me.clone(), message, &mut out);
        }
        loop {
            if now.mono >= self.resumes_at {
                self.jobs.advance(now, &mut out);
            }
            for operation in &mut self.operations {
                let target = &operation.request.target;
                let is_renewing = self.renewing.iter().any(|it| same_node(it, target));
                operation.follow_log(now.mono, &mut self.jobs.log);
                operation.advance(now, self.resumes_at, is_renewing, &mut out);
            }
            let open = self.operations.len();
            self.finish_operations(now, &mut out);
            match out.local_messages.pop_front() {
                Some(message) => self.on_message(now, me.clone(), message, &mut out),
                // A finished operation may have left a node to be switched on.
                None if self.operations.len() < open => {}
                None => break,
            }
        }
        self.jobs.close_log_entries(&Vec::from_iter(
            self.operations.iter().filter_map(Operation::log_entry),
        ));
        let writes = self.jobs.log.take_writes();
        out.effects.extend(writes.into_iter().map(Effect::Write));
        self.reply_with_history(now, &mut out);
        if self.history.revision() != revision {
            out.push_effect(Effect::HistoryChanged);
        }
        self.next_request_id = next_request_id;
        self.stepped_at = now.mono;
        self.assert_invariants(term);
    }

    fn assert_invariants(&self, earlier_term: Term) {
        assert!(self.newest >= earlier_term, "terms never decrease");
        for (index, op) in self.operations.iter().enumerate() {
            let request = &op.request;
            op.assert_invariants();
            assert!(
                request.term.is_none_or(|term| term >= self.newest),
                "no operation of a deposed coordinator stays open"
            );
            let is_same = |other: &Operation| {
                other.request.target == request.target && other.request.action == request.action
            };
            assert!(
                !self.operations[..index].iter().any(is_same),
                "equal requests share one operation"
            );
        }
    }

    /// Returns the next time at which a timer expires.
    pub fn next_wake(&self, now: Mono) -> Option<Mono> {
        if self.stepped_at < self.resumes_at {
            return Some(self.resumes_at);
        }
        let operations = self.operations.iter().filter_map(Operation::next_wake);
        // A job whose delay has ended since the last step still needs a tick.
        let others = self.jobs.next_wake(now.min(self.stepped_at)).into_iter();
        let check = self.next_suspension_check();
        let timers = operations.chain(others).chain(check);
        timers.chain(self.tools.next_wake()).min()
    }

    /// All known operations, except withdrawn ones.
    pub fn history(&self) -> Vec<Record> {
        self.history.visible()
    }

    fn handle_event(&mut self, now: Now, event: Event, out: &mut StepOutput) {
        match event {
            Event::Command(command) => self.on_command(now, *command, out),
            Event::ToolRequest(ticket, request) => self.on_tool_request(now, ticket, request, out),
            Event::Configured {
                devices,
                levels,
                node_attributes,
                watchdogs,
                slots,
            } => {
                self.levels = levels;
                self.attributes = node_attributes;
                self.watchdogs = watchdogs;
                self.jobs.slots = slots;
                self.jobs.configure(devices, out);
            }
            Event::Peers(peers) => self.on_peers_changed(now, peers, out),
            Event::TermSeen(term) => self.on_term_seen(term, out),
            Event::LeaseLost => {
                self.jobs.incarnation = self.jobs.incarnation.next();
                let reason =
                    "the node that was to run the device has lost contact with the cluster";
                self.jobs.abandon_coordinator_jobs(now, reason, out);
            }
            Event::QueryPower(target) => {
                if !same_node(&target, &self.me) && self.jobs.may_query_power(now, &target) {
                    let levels = self.levels_for(&target);
                    self.jobs.query_power(now, target, levels);
                }
            }
            Event::TargetRestarted(node) => {
                self.last_fenced.remove(&node);
                (self.operations.iter_mut())
                    .filter(|op| op.request.action.kills() && same_node(&op.request.target, &node))
                    .for_each(Operation::on_target_restarted);
            }
            Event::Withdraw(target) => self.withdraw(now, &target, out),
            Event::Renewing(nodes) => self.renewing = nodes,
            Event::Message(from, message) => self.on_message(now, from, message, out),
            Event::Unreachable(peer) => {
                (self.operations.iter_mut()).for_each(|op| op.on_peer_unreachable(&peer));
                self.tools.mark_peer_done(&peer);
            }
            Event::Undelivered(peer, message) => {
                (self.operations.iter_mut()).for_each(|op| op.on_undelivered(&peer, &message));
                self.tools.mark_peer_done(&peer);
            }
            Event::AgentExited {
                run,
                result,
                output,
            } => {
                self.jobs.on_agent_exit(now, run, result, &output, out);
            }
            Event::FeaturesRead(agent, features) => {
                self.jobs.on_features_read(now, agent, features)
            }
            Event::Written(write, is_accepted) => {
                self.jobs.log.on_written(now.mono, &write, is_accepted);
            }
            Event::Tick => {}
        }
    }

    fn on_command(&mut self, now: Now, command: Command, out: &mut StepOutput) {
        match command {
            Command::Fence(request) => self.fence(now, request, out),
            Command::Confirm { target, client } => self.confirm(now, target, client, out),
            Command::Device(call) => self.jobs.on_device_call(now, call, out),
        }
    }

    fn refuse(&mut self, request: Request, failure: Failure, out: &mut StepOutput) {
        let outcome = Outcome::failure(failure);
        out.push_effect(Effect::Done(request, self.allocate_op_id(), outcome));
    }

    fn fence(&mut self, now: Now, request: Request, out: &mut StepOutput) {
        if let Some(term) = request.term {
            if term < self.newest && !seeded(Bug::OldFenceAccepted) {
                let failure = Failure::OldTerm {
                    got: term,
                    newest: self.newest,
                };
                return self.refuse(request, failure, out);
            }
            self.on_term_seen(term, out);
        }
        let recent = match &*request.client {
            TWO_NODE_CLIENT => match self.check_last_fencing(now.mono, &request) {
                Ok(record) => record,
                Err(failure) => return self.refuse(request, failure, out),
            },
            _ => self.recent_success(now, &request),
        };
        if let Some(record) = recent {
            tracing::info!(
                node = %request.target,
                operation = %record.op,
                "skipping fencing of node {}: it was fenced within the tolerance period",
                request.target
            );
            let outcome = Outcome {
                delegate: record.delegate,
                result: Ok(()),
            };
            out.push_effect(Effect::Done(request, record.op, outcome));
            return;
        }
        let same = |op: &&mut Operation| {
            // The operator decides whether the node comes on again.
            let is_covered = is_by_operator(&op.request)
                && request.client == TWO_NODE_CLIENT
                && op.request.action.kills();
            op.is_open()
                && op.request.target == request.target
                && (op.request.action == request.action || is_covered)
        };
        let (target_incarnation, _) = self.jobs.sbd_slot(&request.target);
        if let Some(running) = self.operations.iter_mut().find(same) {
            tracing::info!(
                node = %request.target,
                operation = %running.id,
                "fencing request for node {} merged into an operation in progress",
                request.target
            );
            running.merge_request(request, target_incarnation);
            return;
        }
        let id = self.allocate_op_id();
        tracing::info!(
            node = %request.target,
            action = %request.action,
            client = request.client,
            operation = %id,
            "fencing operation started for node {}",
            request.target
        );
        if request.action.kills() {
            self.jobs.cancel_power_on(&request.target, out);
        }
        let target = self.target_config(&request);
        let operation = Operation::begin(now, id, request, &self.peers, target, out);
        self.publish(operation.record(now), out);
        self.operations.push(operation);
    }

    fn target_config(&self, request: &Request) -> TargetConfig {
        let target = &request.target;
        let watchdog = self.watchdogs.iter().find(|it| same_node(it.0, target));
        TargetConfig {
            incarnation: self.jobs.sbd_slot(target).0,
            levels: self.levels_for(target),
            watchdog_ms: watchdog.map_or(0, |(_, ms)| *ms),
            split_devices: match request.action == Action::Reboot && !same_node(target, &self.me) {
                true => self.jobs.split_reboot_devices(target),
                false => BTreeSet::new(),
            },
        }
    }

    /// An operation keeps its order. Once two-node mode is switched on or off, the other fencers
    /// expect the other one, so the coordinator must request the fencing again.
    fn withdraw_after_mode_change(&mut self, now: Now, out: &mut StepOutput) {
        for op in &mut self.operations {
            if op.is_only_for(&[COORDINATOR_CLIENT]) && op.order() != now.order {
                op.withdraw(now, out);
            }
        }
    }

    fn levels_for(&self, target: &NodeName) -> Vec<Vec<RscId>> {
        let levels = self.levels.iter().chain(&self.manual_levels);
        let levels: Vec<Level> = levels.cloned().collect();
        topology::levels_for(target, &levels, &self.attributes)
    }

    fn withdraw(&mut self, now: Now, target: &NodeName, out: &mut StepOutput) {
        self.last_fenced.remove(target);
        self.jobs.cancel_power_query(target, out);
        for op in &mut self.operations {
            if same_node(&op.request.target, target)
                && op.request.action.kills()
                && op.is_only_for(&UNRESPONSIVE_NODE_CLIENT)
            {
                op.withdraw(now, out);
            }
        }
    }

    /// Returns a successful operation that is recent enough to satisfy this request.
    fn recent_success(&self, now: Now, request: &Request) -> Option<Record> {
        let is_recent = |record: &Record| {
            let age = now.wall_ms - record.completed_ms.unwrap_or(0);
            u64::try_from(age).is_ok_and(|age| age < request.tolerance_ms)
        };
        self.history.all().into_iter().find(|record| {
            record.state == State::Done
                && record.target == request.target
                && record.action == request.action
                && is_recent(record)
        })
    }

    fn allocate_op_id(&mut self) -> OpId {
        self.next_op += 1;
        OpId {
            owner: self.me.clone(),
            incarnation: self.incarnation,
            number: self.next_op,
        }
    }

    /// Handles an operator's confirmation that the node is down.
    fn confirm(&mut self, now: Now, target: NodeName, client: String, out: &mut StepOutput) {
        let mut confirmed_any = false;
        for op in &mut self.operations {
            if op.request.target == target && op.request.action.kills() && op.is_open() {
                op.on_manual_confirmation();
                confirmed_any = true;
            }
        }
        if confirmed_any {
            return;
        }
        let request = Request {
            term: None,
            target,
            action: Action::Off,
            timeout_ms: 0,
            delay: PriorityDelay::None,
            client,
            allow_self: false,
            tag: Delegate::Operator.encode(),
            tolerance_ms: 0,
        };
        let id = self.allocate_op_id();
        let (no_peers, target) = (BTreeSet::new(), TargetConfig::default());
        let mut operation = Operation::begin(now, id, request, &no_peers, target, out);
        operation.on_manual_confirmation();
        self.operations.push(operation);
    }

    fn on_peers_changed(&mut self, now: Now, peers: BTreeSet<NodeName>, out: &mut StepOutput) {
        let all = self.history_for_peers();
        // The first time a peer is reachable, also request the peers' history. It covers the time
        // before this daemon started.
        let is_first_contact = self.peers.len() == 1;
        for new in peers
            .difference(&self.peers)
            .filter(|peer| **peer != self.me)
        {
            out.send(new, Message::History(all.clone()));
            if is_first_contact {
                out.send(new, Message::Want);
            }
        }
        for departed in self.peers.difference(&peers) {
            self.operations
                .iter_mut()
                .for_each(|op| op.on_peer_unreachable(departed));
        }
        self.peers = peers;
        self.peers.insert(self.me.clone());
        for record in self.history.fail_orphaned(&self.peers, now.wall_ms) {
            // Only the leader sees which nodes have left, so notify the others.
            self.broadcast(&record, out);
            out.push_effect(Effect::Ended(record));
        }
    }

    fn on_term_seen(&mut self, term: Term, out: &mut StepOutput) {
        if term <= self.newest || seeded(Bug::OldFenceAccepted) {
            return;
        }
        self.newest = term;
        self.jobs.on_term_seen(term, out);
        for op in &mut self.operations {
            if op.request.term.is_some_and(|old| old < term) && op.is_open() {
                op.fail_for_stale_term(term);
            }
        }
    }

    fn on_message(&mut self, now: Now, from: NodeName, message: Message, out: &mut StepOutput) {
        match message {
            Message::Query(query) => {
                if self.reject_if_stale_term(&from, query.ask, query.term, out) {
                    return;
                }
                // If this node is the target, respond at once without a device lookup. The
                // requester needs only this node's fencer incarnation.
                if query.target == self.me && query.action.kills() {
                    let response = FencerResponse::Capable(self.jobs.incarnation, Vec::new());
                    return out.send(&from, Message::Answer(query.ask, response));
                }
                self.jobs.start_query(now, from, query);
            }
            Message::Run(run) => {
                if self.reject_if_stale_term(&from, run.ask, run.term, out) {
                    return;
                }
                if run.life != self.jobs.incarnation && from != self.me {
                    // The request was delayed in transit, and its sender has replanned since.
                    let text =
                        "the peer's fencer restarted or lost its lease after offering its devices";
                    let failure = Failure::Failed(text.to_owned());
                    return self.jobs.results.send(&run.op, run.ask, Err(failure), out);
                }
                if run.device.as_str() == WATCHDOG_DEVICE
                    && run.target == self.me
                    && run.action.kills()
                {
                    out.push_effect(Effect::SelfFence(format!(
                        "fenced by {} through the watchdog",
                        run.op
                    )));
                    return;
                }
                self.jobs.queue_fencing(now, from, run, out);
            }
            Message::Answer(request_id, response) => {
                if let FencerResponse::OldTerm(term) = response {
                    self.on_term_seen(term, out);
                }
                if let FencerResponse::Capable(_, devices) = &response
                    && self.tools.on_capabilities(request_id, devices, out)
                {
                    return;
                }
                self.operations
                    .iter_mut()
                    .any(|op| op.on_response(&from, request_id, &response));
            }
            Message::Notice(notice) => {
                if notice.record.state == State::Executing {
                    self.jobs.results.repeat(&notice.record.op, out);
                }
                if let Some(request_id) = notice.cancel {
                    self.jobs.cancel(&notice.record.op, request_id, out);
                }
                self.on_peer_record(notice.record, out);
            }
            Message::History(all) => {
                self.jobs.on_history(now, &from, &all, out);
                all.into_iter()
                    .for_each(|record| self.store_synced_record(record));
                self.tools.mark_peer_done(&from);
            }
            Message::Want => out.send(&from, Message::History(self.history_for_peers())),
            Message::Cleanup(target) => self.history.cleanup(target.as_ref()),
        }
    }

    /// Omits the operations that are being cancelled. A peer that missed the cancellation would take
    /// their records as the confirmation of its delayed job.
    fn history_for_peers(&self) -> Vec<Record> {
        let mut records = self.history.all();
        for operation in self.operations.iter().filter(|op| op.is_cancelling()) {
            records.retain(|record| record.op != operation.id);
        }
        records
    }

    fn reject_if_stale_term(
        &mut self,
        from: &NodeName,
        request_id: PeerRequestId,
        term: Option<Term>,
        out: &mut StepOutput,
    ) -> bool {
        let Some(term) = term else { return false };
        if term < self.newest {
            out.send(
                from,
                Message::Answer(request_id, FencerResponse::OldTerm(self.newest)),
            );
            return true;
        }
        self.on_term_seen(term, out);
        false
    }

    fn on_peer_record(&mut self, record: Record, out: &mut StepOutput) {
        if self.is_own(&record) || !self.history.store(record.clone()) || record.is_withdrawn() {
            return;
        }
        if record.action.kills() && record.completed_ms.is_none() {
            self.jobs.cancel_power_on(&record.target, out);
        }
        // An operator may have confirmed the fencing on another node. A confirmation does not apply
        // to an operation that began after it, because the confirmation refers to an earlier loss
        // of the target.
        let is_manual_confirmation =
            record.delegate == Some(Delegate::Operator) && record.state == State::Done;
        for op in self
            .operations
            .iter_mut()
            .filter(|_| is_manual_confirmation)
        {
            let same = op.request.target == record.target && op.request.action.kills();
            let is_later = record.completed_ms.is_some_and(|at| at >= op.begun.wall_ms);
            if same && is_later && op.is_open() {
                op.on_manual_confirmation();
            }
        }
        out.push_effect(Effect::Ended(record));
    }

    /// Stores a record from history synchronization without notifying listeners again.
    fn store_synced_record(&mut self, record: Record) {
        if !self.is_own(&record) {
            self.history.store(record);
        }
    }

    /// Whether this fencer owns the operation. If so, this fencer's state of the operation is
    /// authoritative.
    fn is_own(&self, record: &Record) -> bool {
        record.op.owner == self.me && record.op.incarnation == self.incarnation
    }

    fn finish_operations(&mut self, now: Now, out: &mut StepOutput) {
        let (ended, open): (Vec<Operation>, Vec<Operation>) = std::mem::take(&mut self.operations)
            .into_iter()
            .partition(|op| !op.is_open());
        self.operations = open;
        for op in ended {
            let record = op.record(now);
            self.publish(record.clone(), out);
            self.follow_up_reboot(&op);
            self.note_last_fencing(now.mono, &op, &record);
            let outcome = op.outcome().expect("only finished operations get here");
            let (node, operation) = (&op.request.target, &op.id);
            match &outcome.result {
                Ok(()) => tracing::info!(
                    %node,
                    %operation,
                    action = %op.request.action,
                    delegate = outcome.delegate.as_ref().map(Delegate::name).unwrap_or("none"),
                    "fencing operation succeeded for node {node}"
                ),
                Err(reason @ Failure::Withdrawn) => {
                    tracing::info!(%node, %operation, "{reason}");
                }
                Err(reason) => {
                    tracing::error!(
                        %node,
                        %operation,
                        error = %reason,
                        "fencing failed for node {node}: {reason}"
                    );
                }
            }
            if !record.is_withdrawn() {
                out.push_effect(Effect::Ended(record));
            }
            let id = op.id.clone();
            for (request, outcome) in op.into_results() {
                out.push_effect(Effect::Done(request, id.clone(), outcome));
            }
        }
    }

    /// Switches on the target of a split reboot. After a timeout, the next reboot takes the other
    /// form: the agent may have waited for the power to return, or `off` may have too little time.
    fn follow_up_reboot(&mut self, op: &Operation) {
        let target = &op.request.target;
        let Some(Outcome { result, .. }) = op.outcome().filter(|_| op.request.action.kills())
        else {
            return;
        };
        match result {
            Ok(()) => {
                self.jobs.seems_off.remove(target);
                self.jobs.queue_power_on(target, &op.plan.switched_off);
            }
            Err(Failure::TimedOut(_)) if !op.plan.split_devices.is_empty() => {
                self.jobs.seems_off.remove(target);
            }
            Err(Failure::TimedOut(_)) if op.is_only_for(&UNRESPONSIVE_NODE_CLIENT) => {
                self.jobs.seems_off.insert(target.clone());
            }
            Err(_) => {}
        }
    }

    /// Adds a record to the local history and sends it to all peers.
    fn publish(&mut self, record: Record, out: &mut StepOutput) {
        self.broadcast(&record, out);
        self.history.store(record);
    }

    fn broadcast(&self, record: &Record, out: &mut StepOutput) {
        for peer in self.peers.iter().filter(|peer| **peer != self.me) {
            let record = record.clone();
            out.send(
                peer,
                Message::Notice(OperationUpdate {
                    record,
                    cancel: None,
                }),
            );
        }
    }
}

/// Spreads the request ids of incarnations over 52 bits. A response carries only that id, and a
/// peer may still be running a device for an earlier incarnation, against another target.
fn first_request_id(incarnation: u64) -> u64 {
    incarnation.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 12
}

fn is_by_operator(request: &Request) -> bool {
    !UNRESPONSIVE_NODE_CLIENT.contains(&request.client.as_str())
}

fn same_node(a: &NodeName, b: &NodeName) -> bool {
    a.as_str().eq_ignore_ascii_case(b.as_str())
}

#[cfg(test)]
mod tests;
