//! Writes a remote node's state to the CIB: which member holds its connection, its incarnation, and
//! its operation history. The member that holds the connection makes these writes.
//!
//! Each write applies only if the node state still contains the connection's stamp
//! (`CommandStamp`) and the remote node's incarnation. Once a later connection is recorded, writes
//! that are still in flight have no effect. // ARCHITECTURE.md, promise 4

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{Mutex, mpsc, watch};

use crate::cib::status::node_state::{
    CONNECTION, CONNECTION_HOST, NodeIdentity, NodeState, PROBE_ALL,
};
use crate::cib::{self, Cib, Command, Op, Target};
use crate::clock::wall_s;
use crate::executor::{self, Event, Report};
use crate::node::reports::ReportBatch;
use crate::raft::{ClientWrite, Raft};
use crate::result_writer::{self, WriteResult, cleanup_key};
use crate::rpc::{CommandStamp, ToRemote};
use crate::terms::{ExecStatus, NodeName, OpKey, RscId, Term, TransitionKey};
use crate::xml::{Element, xpath::literal};

/// Node state attribute with the remote node's incarnation at the last connect.
const INCARNATION_ATTRIBUTE: &str = "incarnation";

/// Performs the CIB writes of one connection.
pub(crate) struct ConnectionWriter {
    pub(crate) raft: Raft,
    /// Notifies the coordinator that an action will not be executed, and why.
    pub(crate) notify_not_executed: Box<dyn Fn(TransitionKey, String) + Send + Sync>,
    pub(crate) highest_term: Arc<AtomicU64>,
    /// This member.
    pub(crate) host: NodeName,
    /// The remote node.
    pub(crate) node: NodeName,
    pub(crate) stamp: CommandStamp,
    pub(crate) sender: mpsc::Sender<ToRemote>,
    /// Changes when this member becomes isolated, which makes pending writes obsolete.
    pub(crate) isolations: watch::Receiver<u64>,
}

/// Report batches, each with the highest batch number that it covers.
pub(crate) type Batches = mpsc::UnboundedReceiver<(u64, Vec<Report>)>;

/// Lets a member's writers for one remote node run one at a time. All attempts of a start have the
/// same stamp, so the CIB cannot tell which of them is the latest.
pub(crate) type WriterLock = Arc<Mutex<()>>;

impl ConnectionWriter {
    /// Records the connection, passes the outcome to `on_recorded`, and writes results. Returns why
    /// a recorded connection has ended.
    pub(crate) async fn run(
        mut self,
        lock: WriterLock,
        incarnation: u64,
        inbox: Batches,
        on_recorded: impl FnOnce(Result<(), String>),
    ) -> Option<String> {
        let _exclusive = lock.lock().await;
        let recorded = self.record_connect(incarnation).await;
        on_recorded(recorded.clone());
        recorded.ok()?;
        Some(self.serve(incarnation, inbox).await)
    }

    /// Records the connection in the CIB, and queries the outcome of the operations that the CIB
    /// lists as pending.
    async fn record_connect(&mut self, incarnation: u64) -> Result<(), String> {
        let mut rejected = None;
        loop {
            let state = self.raft.barrier().await.map_err(|e| e.to_string())?;
            let previous = Some(unchanged_connection_path(&state.cib, &self.node));
            if previous == rejected {
                return Err("the CIB rejected the connection record".into());
            }
            let commands =
                connect_commands(&state.cib, &self.node, &self.host, self.stamp, incarnation)?;
            match self.write(Command::transaction(commands)).await {
                WriteResult::Committed(_) => break,
                // An earlier connection's record may have been committed since the read.
                WriteResult::Rejected => rejected = previous,
                WriteResult::Abandoned => {
                    return Err("this node lost contact with the cluster".into());
                }
            }
        }
        let term = Term(self.highest_term.load(Ordering::Acquire));
        for (op, key) in pending_operations(&self.raft.local().cib, &self.node) {
            let query = executor::Command::Account { term, op, key };
            self.send_message(ToRemote::Execute(Box::new(query))).await;
        }
        // Request the full resource state: the previous host may have stopped a resource without
        // being able to record that.
        self.send_message(ToRemote::Tell).await;
        Ok(())
    }

    /// Writes results until the connection ends or must be closed. Returns the reason why it
    /// stopped.
    async fn serve(mut self, incarnation: u64, mut inbox: Batches) -> String {
        let identity = status_location(&self.node);
        while let Some((number, reports)) = inbox.recv().await {
            let cib = self.raft.local().cib.clone();
            let mut waiting: VecDeque<Report> = reports.into();
            waiting.retain(|report| !is_already_recorded(&cib, &self.node, report));
            while let Some(mut batch) = ReportBatch::take_next_for(&mut waiting, &identity) {
                let cib = self.raft.local().cib.clone();
                batch.is_exclusive = true;
                let Some(command) = batch.command(&cib, None) else {
                    continue;
                };
                let command = result_command(&self.node, self.stamp, incarnation, command);
                let written = self.write(command).await;
                if let WriteResult::Rejected = written {
                    match recorded_stamp(&self.raft.local().cib, &self.node) {
                        Some(stamp) if stamp == self.stamp => {}
                        Some(by) => return format!("the CIB records a newer connection ({by})"),
                        None => return "the remote node was fenced".into(),
                    }
                    batch.requeue_results(&mut waiting);
                    for (key, why) in batch.unrecorded_actions() {
                        (self.notify_not_executed)(key.clone(), why);
                    }
                }
                for (ticket, written) in
                    pending_confirmations(&batch, matches!(written, WriteResult::Committed(_)))
                {
                    self.send_message(ToRemote::Pending(ticket, written)).await;
                }
                if let WriteResult::Abandoned = written {
                    return "this node lost contact with the cluster".into();
                }
            }
            self.send_message(ToRemote::Taken(number)).await;
        }
        "the connection was closed".into()
    }

    async fn send_message(&self, message: ToRemote) {
        // The reader task detects a lost connection.
        let _ = self.sender.send(message).await;
    }

    async fn write(&mut self, command: Command) -> WriteResult {
        let origin = cib::Origin {
            node: self.host.to_string(),
            client: "remote-executor".into(),
            ..cib::Origin::default()
        };
        let (client, seq) = self.raft.next_write();
        let write = ClientWrite::cib(client, seq, command.from(origin).at(wall_s()));
        // Any report may wait behind this write, uncounted.
        let _unwritten = crate::deliver::BACKLOG.results(crate::progress::Urgency::Always);
        tokio::select! {
            biased;
            written = result_writer::write_until_done(&self.raft, write) => written,
            _ = self.isolations.changed() => WriteResult::Abandoned,
        }
    }
}

/// Returns the confirmations of pending entries to send to the remote executor.
pub(crate) fn pending_confirmations(
    batch: &ReportBatch,
    written: bool,
) -> impl Iterator<Item = (i64, bool)> {
    batch
        .confirmations(written)
        .filter_map(|event| match event {
            Event::PendingWritten(ticket) => Some((ticket, true)),
            Event::PendingLost(ticket) => Some((ticket, false)),
            _ => None,
        })
}

/// Returns the identity of a remote node's entry in the status section. A remote node's name also
/// serves as its ID. // rules/cluster §8.3
pub(crate) fn status_location(node: &NodeName) -> NodeIdentity {
    NodeIdentity {
        id: node.to_string(),
        name: node.clone(),
        remote: true,
    }
}

fn find_node_state<'a>(cib: &'a Cib, node: &NodeName) -> Option<&'a Element> {
    cib.status()?.child_by_id("node_state", node.as_str())
}

/// Returns the stamp of the latest connection to a remote node, according to the CIB.
pub(crate) fn recorded_stamp(cib: &Cib, node: &NodeName) -> Option<CommandStamp> {
    let text = find_node_state(cib, node)?.get(CONNECTION)?;
    let mut numbers = text.split('.').map(str::parse::<i64>);
    let mut next = || numbers.next()?.ok();
    Some(CommandStamp {
        term: Term(u64::try_from(next()?).ok()?),
        transition: next()?,
        action: next()?,
    })
}

/// Returns the member that holds the connection to a remote node, according to the CIB.
fn host_of(cib: &Cib, node: &NodeName) -> Option<NodeName> {
    let state = find_node_state(cib, node)?;
    let is_member = state.get("in_ccm").is_some_and(|since| since != "0");
    state
        .get(CONNECTION_HOST)
        .filter(|_| is_member)
        .map(NodeName::from)
}

/// Returns the remote nodes that have a node state, each with the member that holds its connection.
pub(crate) fn remote_node_hosts(cib: &Cib) -> Vec<(NodeName, Option<NodeName>)> {
    NodeState::all(cib)
        .into_iter()
        .filter(|state| state.remote)
        .map(|state| {
            let node = NodeName::from(state.name.as_str());
            let host = host_of(cib, &node);
            (node, host)
        })
        .collect()
}

/// Returns the writes that record a connection as the current connection. If the remote daemon has
/// restarted, the state of its resources is unknown. They are then probed again, as after the
/// restart of a member.
fn connect_commands(
    cib: &Cib,
    node: &NodeName,
    host: &NodeName,
    stamp: CommandStamp,
    incarnation: u64,
) -> Result<Vec<Command>, String> {
    if let Some(by) = recorded_stamp(cib, node).filter(|by| *by > stamp) {
        return Err(format!("the CIB records a newer connection ({by})"));
    }
    let existing = find_node_state(cib, node);
    let incarnation = incarnation.to_string();
    let unchanged = Target::XPath(unchanged_connection_path(cib, node));
    let mut commands = vec![Command::new(
        Op::Modify,
        unchanged,
        Some(Element::new("status")),
    )];
    if existing.is_some_and(|state| state.get(INCARNATION_ATTRIBUTE) != Some(incarnation.as_str()))
    {
        for part in ["lrm", "transient_attributes"] {
            let part = Element::new(part).with("id", node.as_str());
            commands.push(Command::delete("status", part));
        }
    }
    let since = existing.and_then(|state| state.get("in_ccm"));
    let since = since.filter(|since| *since != "0").map(str::to_owned);
    let mut state = status_location(node)
        .element()
        .with("in_ccm", since.unwrap_or_else(|| wall_s().to_string()))
        .with("join", "member")
        .with("expected", "member")
        .with("node_fenced", "0")
        .with(INCARNATION_ATTRIBUTE, &incarnation)
        .with(CONNECTION_HOST, host.as_str())
        .with(CONNECTION, stamp.to_string());
    let before = existing.and_then(|state| state.get(INCARNATION_ATTRIBUTE));
    if before.is_some_and(|before| before != incarnation) {
        // Probe even where startup probes are disabled: resources may be running there.
        state.set(PROBE_ALL, "true");
    }
    commands.push(Command::modify("status", state).or_create());
    Ok(commands)
}

/// Returns the write that records the end of a connection.
pub(crate) fn disconnect_command(node: &NodeName, stamp: CommandStamp) -> Command {
    let state = status_location(node).element().with("in_ccm", "0");
    let state = Command::modify("status", state).or_create();
    Command::transaction(vec![
        require_attribute(node, CONNECTION, &stamp.to_string()),
        state,
    ])
}

/// Returns the executor event that deletes a connection resource's history on this member.
pub(crate) fn delete_history_event(rsc: RscId, term: Term) -> Event {
    let key = cleanup_key();
    Event::Command(Box::new(executor::Command::Forget { term, rsc, key }))
}

/// Makes a write of results conditional on the connection that they came from.
fn result_command(
    node: &NodeName,
    stamp: CommandStamp,
    incarnation: u64,
    write: Command,
) -> Command {
    Command::transaction(result_writer::flatten_transactions(vec![
        require_attribute(node, CONNECTION, &stamp.to_string()),
        require_attribute(node, INCARNATION_ATTRIBUTE, &incarnation.to_string()),
        write,
    ]))
}

/// Returns an XPath that matches the status section while it records the same connection as `cib`.
fn unchanged_connection_path(cib: &Cib, node: &NodeName) -> String {
    let [stamp, incarnation] = [CONNECTION, INCARNATION_ATTRIBUTE].map(|name| {
        let attribute = format!("node_state[@id={}]/@{name}", literal(node.as_str()));
        match find_node_state(cib, node).and_then(|state| state.get(name)) {
            Some(value) => format!("{attribute}={}", literal(value)),
            None => format!("not({attribute})"),
        }
    });
    format!("/cib/status[{stamp} and {incarnation}]")
}

/// Returns a command that fails its transaction unless the node state has this attribute value.
fn require_attribute(node: &NodeName, name: &str, value: &str) -> Command {
    let path = format!(
        "/cib/status/node_state[@id={} and @{name}={}]",
        literal(node.as_str()),
        literal(value)
    );
    let state = Element::new("node_state").with("id", node.as_str());
    Command::new(Op::Modify, Target::XPath(path), Some(state))
}

/// Returns the operations that the CIB lists as pending on a remote node.
fn pending_operations(cib: &Cib, node: &NodeName) -> Vec<(OpKey, TransitionKey)> {
    let resources = find_node_state(cib, node)
        .and_then(|state| state.descend(&["lrm", "lrm_resources"]))
        .into_iter()
        .flat_map(Element::children);
    let pending = ExecStatus::Pending.code().to_string();
    resources
        .flat_map(|rsc| rsc.children().map(move |op| (rsc, op)))
        .filter(|(_, op)| op.get("op-status") == Some(pending.as_str()))
        .filter_map(|(rsc, op)| {
            let interval = op.get("interval")?.parse().ok()?;
            let op_key = OpKey::new(rsc.id()?, op.get("operation")?, interval);
            Some((op_key, op.get("transition-key")?.parse().ok()?))
        })
        .collect()
}

/// Whether the member that previously held the connection already wrote this failure, but could not
/// acknowledge it to the remote node. A second write would count the failure twice.
fn is_already_recorded(cib: &Cib, node: &NodeName, report: &Report) -> bool {
    let Report::Result(result) = report else {
        return false;
    };
    let entry = || {
        let (call, key) = (result.call_id.to_string(), result.key.to_string());
        let id = format!("{}_last_failure_0", result.op.rsc);
        find_node_state(cib, node)?
            .descend(&["lrm", "lrm_resources"])?
            .child_by_id("lrm_resource", result.op.rsc.as_str())?
            .child_by_id("lrm_rsc_op", &id)
            .filter(|op| op.get("call-id") == Some(call.as_str()))
            .filter(|op| op.get("transition-key") == Some(key.as_str()))
    };
    result.failed() && entry().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::apply;
    use crate::node::reports::samples;

    fn stamp(transition: i64) -> CommandStamp {
        CommandStamp {
            term: Term(3),
            transition,
            action: 4,
        }
    }

    fn node() -> NodeName {
        NodeName::from("r.1")
    }

    fn connect(cib: &Cib, transition: i64, incarnation: u64) -> Cib {
        let host = NodeName::from("h");
        let commands = connect_commands(cib, &node(), &host, stamp(transition), incarnation)
            .expect("the stamp is the newest");
        let applied = apply(cib, &Command::transaction(commands));
        applied.answer.expect("the CIB accepts the write");
        applied.cib
    }

    fn result(cib: &Cib, transition: i64, report: Report) -> (Cib, bool) {
        let mut waiting = VecDeque::from([report]);
        let batch = ReportBatch::take_next_for(&mut waiting, &status_location(&node()))
            .expect("one batch is queued");
        let command = batch
            .command(cib, None)
            .expect("the batch needs a CIB write");
        let applied = apply(cib, &result_command(&node(), stamp(transition), 7, command));
        (applied.cib, applied.answer.is_ok())
    }

    #[test]
    fn results_from_a_replaced_connection_are_rejected() {
        let first = connect(&Cib::empty(), 1, 7);
        assert_eq!(recorded_stamp(&first, &node()), Some(stamp(1)));
        assert_eq!(host_of(&first, &node()), Some(NodeName::from("h")));
        let (first, accepted) = result(&first, 1, samples::result("a_start_0", 0));
        assert!(accepted);
        let second = connect(&first, 2, 7);
        let history =
            |cib: &Cib| find_node_state(cib, &node()).and_then(|s| s.child("lrm").cloned());
        assert!(
            history(&second).is_some(),
            "the history of the same incarnation is kept"
        );
        let (same, accepted) = result(&second, 1, samples::result("a_stop_0", 0));
        assert!(!accepted);
        assert_eq!(same.root(), second.root());
        let older = connect_commands(&second, &node(), &NodeName::from("h"), stamp(1), 7);
        assert!(older.is_err(), "{older:?}");
    }

    #[test]
    fn results_from_before_a_reboot_are_rejected_despite_the_same_stamp() {
        let rebooted = connect(&connect(&Cib::empty(), 1, 7), 1, 8);
        let (_, accepted) = result(&rebooted, 1, samples::result("a_start_0", 0));
        assert!(!accepted);
    }

    #[test]
    fn delayed_connection_record_does_not_replace_a_later_one() {
        for before in [Cib::empty(), connect(&Cib::empty(), 1, 7)] {
            let delayed = connect_commands(&before, &node(), &"old".into(), stamp(2), 7);
            let delayed = Command::transaction(delayed.expect("the stamp is the newest"));
            for later in [connect(&before, 3, 7), connect(&before, 2, 8)] {
                assert_eq!(apply(&later, &delayed).cib.root(), later.root());
            }
        }
    }

    #[test]
    fn late_write_for_a_fenced_node_is_rejected() {
        let up = connect(&Cib::empty(), 1, 7);
        let fenced = status_location(&node()).element().with(CONNECTION, "");
        let fenced = apply(&up, &Command::modify("status", fenced)).cib;
        let (same, accepted) = result(&fenced, 1, samples::result("a_start_0", 0));
        assert!(!accepted);
        assert_eq!(same.root(), fenced.root());
        let back = connect(&fenced, 2, 8);
        assert_eq!(recorded_stamp(&back, &node()), Some(stamp(2)));
    }

    #[test]
    fn new_incarnation_clears_the_history() {
        let first = connect(&Cib::empty(), 1, 7);
        let (first, _) = result(&first, 1, samples::result("a_start_0", 0));
        let second = connect(&first, 2, 8);
        let state = find_node_state(&second, &node()).expect("the entry exists");
        assert!(state.child("lrm").is_none());
        assert_eq!(state.get("remote_node"), Some("true"));
        assert_eq!(state.get(PROBE_ALL), Some("true"));
        let first = find_node_state(&first, &node()).expect("the entry exists");
        assert_eq!(
            first.get(PROBE_ALL),
            None,
            "the first incarnation needs no forced probe"
        );
    }

    #[test]
    fn resent_failure_is_recognized() {
        let first = connect(&Cib::empty(), 1, 7);
        let failed = || samples::result("a_monitor_10000", 7);
        assert!(!is_already_recorded(&first, &node(), &failed()));
        let (first, _) = result(&first, 1, failed());
        assert!(is_already_recorded(&first, &node(), &failed()));
    }

    #[test]
    fn closed_connection_has_no_host() {
        let cib = connect(&Cib::empty(), 1, 7);
        let left = apply(&cib, &disconnect_command(&node(), stamp(1)));
        left.answer.expect("the CIB accepts the write");
        assert_eq!(host_of(&left.cib, &node()), None);
    }
}
