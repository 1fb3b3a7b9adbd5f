//! The state of a round, and the transitions that a node makes by itself. Pure. The leader's
//! transitions are in `analysis::maintenance`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::terms::span;

/// A request that comes this long after the last turn begins a new round.
const ROUND_GAP_S: i64 = 12 * 3600;

/// One invocation of `systole maintain`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Identifies the invocation.
    pub id: String,
    /// The name of the member.
    pub node: String,
    /// The limit for each phase of its turn.
    pub timeout_ms: u64,
    /// What it waits for now.
    pub awaits: String,
}

impl Request {
    /// Adds what it waits for to the name of its state.
    pub fn describe(&self, state: &str) -> String {
        match self.awaits.as_str() {
            "" => state.to_owned(),
            awaits => format!("{state}: {awaits}"),
        }
    }
}

/// Keeps a resource that leaves the drained node off a node whose turn is still to come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ban {
    /// The id of a top-level resource. Of a clone, only the promoted role is banned.
    pub resource: String,
    /// The nodes to avoid.
    pub nodes: Vec<String>,
}

/// The steps of a turn, in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Resources are leaving the node.
    Draining(Vec<Ban>),
    /// The command may begin.
    Drained,
    /// The command has begun.
    Running,
    /// The command has succeeded, and the boot with this id is about to end.
    Rebooting(u64),
    /// The node takes resources again, and its replicas catch up.
    Returning,
}

impl Phase {
    /// Returns the name used in messages.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Draining(_) => "draining",
            Self::Drained => "drained",
            Self::Running => "running the command",
            Self::Rebooting(_) => "rebooting",
            Self::Returning => "returning to service",
        }
    }

    /// Whether the turn cannot go on without the process that has requested it.
    fn needs_client(&self) -> bool {
        matches!(self, Self::Draining(_) | Self::Drained | Self::Running)
    }
}

/// The one request that is being served.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// The request.
    pub request: Request,
    /// How far it has come.
    pub phase: Phase,
    /// Its beginning in Unix seconds.
    pub began_s: i64,
    /// The services that were down before it, and that it does not wait for.
    pub already_down: Vec<String>,
    /// For how long each service has been unavailable, in milliseconds.
    pub outages: BTreeMap<String, u64>,
}

impl Turn {
    /// Names the outages that have ended.
    pub fn describe_outages(&self) -> String {
        describe_outages(&self.outages)
    }
}

fn describe_outages(outages: &BTreeMap<String, u64>) -> String {
    let outage = |(id, ms): (&String, &u64)| format!("{id} {:.2} s", *ms as f64 / 1000.0);
    match Vec::from_iter(outages.iter().map(outage)) {
        all if all.is_empty() => "no outage".into(),
        all => format!("outage: {}", all.join(", ")),
    }
}

/// A turn that has succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finished {
    /// The id of its request.
    pub id: String,
    /// The number of its round.
    pub round: u64,
    /// Its end in Unix seconds.
    pub ended_s: i64,
    /// Its length.
    pub took_s: u64,
    /// For how long each service was unavailable, in milliseconds.
    pub outages: BTreeMap<String, u64>,
}

impl Finished {
    /// Names its length and its outages.
    pub fn describe(&self) -> String {
        let outages = describe_outages(&self.outages);
        format!("done in {}; {outages}", span::readable(self.took_s * 1000))
    }
}

/// Whether a node takes resources after its turn has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Aftermath {
    /// It does.
    InService,
    /// It stays drained, because its software is in an unknown state.
    Drained,
}

/// The failure that has stopped the round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Halt {
    /// The node whose turn has failed.
    pub node: String,
    /// The cause.
    pub why: String,
    /// What has become of the node.
    pub aftermath: Aftermath,
}

impl Halt {
    /// Names the node, the cause and the consequence.
    pub fn describe(&self) -> String {
        let Self {
            node,
            why,
            aftermath,
        } = self;
        match aftermath {
            Aftermath::InService => format!("maintenance has stopped at {node}: {why}"),
            Aftermath::Drained => {
                format!("maintenance has stopped at {node}, which stays in standby: {why}")
            }
        }
    }

    /// Names the commands that end it.
    pub fn remedy(&self) -> String {
        let node = &self.node;
        format!("repeat `systole maintain` on {node}, or run `systole maintain --clear`")
    }
}

/// All that the cluster knows about maintenance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// Counts the rounds.
    pub number: u64,
    /// The requests that wait, oldest first.
    pub waiting: Vec<Request>,
    /// The present turn.
    pub turn: Option<Turn>,
    /// While this is set, only its node can get a turn.
    pub halt: Option<Halt>,
    /// The last successful turn of each node.
    pub finished: BTreeMap<String, Finished>,
}

impl Round {
    /// Whether a request waits or is being served.
    pub fn is_active(&self) -> bool {
        self.turn.is_some() || !self.waiting.is_empty()
    }

    /// Whether the node has had its turn in this round, and has not requested another.
    pub fn is_done(&self, node: &str) -> bool {
        (self.finished.get(node)).is_some_and(|it| it.round == self.number)
            && !self.is_waiting(node)
    }

    /// Whether the node waits for a turn.
    pub fn is_waiting(&self, node: &str) -> bool {
        self.waiting.iter().any(|it| it.node == node)
    }

    /// Returns the turn if it belongs to this node.
    pub fn turn_of(&self, node: &str) -> Option<&Turn> {
        self.turn.as_ref().filter(|it| it.request.node == node)
    }

    /// Returns the node that must run nothing.
    pub fn drained_node(&self) -> Option<&str> {
        match (&self.turn, &self.halt) {
            (Some(it), _) => (it.phase != Phase::Returning).then_some(&it.request.node),
            (None, Some(it)) => (it.aftermath == Aftermath::Drained).then_some(&it.node),
            (None, None) => None,
        }
    }

    /// Whether the round counts on a process of `systole maintain` on this node.
    pub fn needs_client_on(&self, node: &str) -> bool {
        self.is_waiting(node) || self.turn_of(node).is_some_and(|it| it.phase.needs_client())
    }

    /// Adds a request. The caller is the only client on its node.
    ///
    /// # Errors
    /// The round has stopped at another node.
    pub fn join(&mut self, request: Request, now_s: i64) -> Result<(), Halt> {
        self.abandon(&request.node);
        if let Some(halt) = self.halt.as_ref().filter(|it| it.node != request.node) {
            return Err(halt.clone());
        }
        let is_recent = |it: &Finished| now_s - it.ended_s < ROUND_GAP_S;
        let is_over = !self.is_active() && !self.finished.values().any(is_recent);
        if is_over || self.is_done(&request.node) {
            self.number += 1;
        }
        self.waiting.push(request);
        Ok(())
    }

    /// Gives up what the client on this node has requested, because that client is gone.
    pub fn abandon(&mut self, node: &str) {
        self.waiting.retain(|it| it.node != node);
        match self.turn_of(node).map(|it| &it.phase) {
            Some(Phase::Draining(_) | Phase::Drained) => self.turn = None,
            Some(Phase::Running) => self.fail(
                "`systole maintain` ended before it had recorded the result of its command",
                Aftermath::Drained,
            ),
            Some(Phase::Rebooting(_) | Phase::Returning) | None => {}
        }
    }

    /// Notes the boot in which this node's daemon runs.
    pub fn note_boot(&mut self, node: &str, boot: u64) {
        let phase = self.turn_of(node).map(|it| &it.phase);
        if matches!(phase, Some(Phase::Rebooting(before)) if *before != boot) {
            self.enter(Phase::Returning);
        }
    }

    /// Moves the turn to another phase.
    pub fn enter(&mut self, phase: Phase) {
        if let Some(turn) = &mut self.turn {
            turn.phase = phase;
            turn.request.awaits.clear();
        }
    }

    /// Ends the turn with a failure, and with it the round.
    pub fn fail(&mut self, why: &str, aftermath: Aftermath) {
        if let Some(turn) = self.turn.take() {
            self.waiting.clear();
            self.halt = Some(Halt {
                node: turn.request.node,
                why: why.to_owned(),
                aftermath,
            });
        }
    }

    /// Ends the turn with success.
    pub(crate) fn finish(&mut self, now_s: i64) {
        if let Some(turn) = self.turn.take() {
            let finished = Finished {
                id: turn.request.id,
                round: self.number,
                ended_s: now_s,
                took_s: u64::try_from(now_s - turn.began_s).unwrap_or(0),
                outages: turn.outages,
            };
            self.finished.insert(turn.request.node, finished);
            self.halt = None;
        }
    }

    /// Returns a line for each node that takes part.
    pub fn describe(&self) -> Vec<String> {
        let line = |it: &Request, state: &str| format!("{}: {}", it.node, it.describe(state));
        let done = self.finished.iter().filter(|it| self.is_done(it.0));
        let mut done = Vec::from_iter(done);
        done.sort_by_key(|it| it.1.ended_s);
        let done = done
            .iter()
            .map(|(node, it)| format!("{node}: {}", it.describe()));
        done.chain((self.turn.iter()).map(|it| line(&it.request, it.phase.as_str())))
            .chain(self.waiting.iter().map(|it| line(it, "waiting")))
            .collect()
    }
}
