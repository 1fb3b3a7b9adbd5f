//! What this node's executor reports, as writes to the status section: which reports travel together, and what is for the
//! coordinator alone. Whoever waits for a result sees it as a change of the CIB, or never.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::claims::Claims;
use super::stop_rules::StopRules;
use crate::cib::status::node_state::Place;
use crate::cib::status::record::{self, Counting};
use crate::cib::{self, Cib, Command};
use crate::executor::{Event, Execution, Report};
use crate::terms::{NodeId, NodeName, TransitionKey};

/// Reports that one write holds.
#[derive(Debug, Clone)]
pub(crate) struct Batch {
    place: Place,
    reports: Vec<Report>,
    /// For the undertakings in new claims; a remote node makes none.
    rules: Option<Arc<StopRules>>,
}

impl Batch {
    /// The next reports that may be written at once, taken from the front; none when there are none.
    pub(crate) fn next(
        waiting: &mut VecDeque<Report>,
        me: NodeId,
        name: &NodeName,
    ) -> Option<Self> {
        Self::next_at(waiting, &Place::new(me, name.clone()))
    }

    /// The same for any node, a remote one perhaps.
    pub(crate) fn next_at(waiting: &mut VecDeque<Report>, place: &Place) -> Option<Self> {
        let mut reports = Vec::new();
        let mut told = BTreeSet::new();
        while let Some(report) = waiting.pop_front_if(|next| !hides(next, &told)) {
            if let Report::Result(execution) = &report {
                told.insert(execution.op.rsc.clone());
            }
            reports.push(report);
        }
        (!reports.is_empty()).then(|| Self {
            place: place.clone(),
            reports,
            rules: None,
        })
    }

    /// The one write for all of them; none when nothing of it is for the CIB. It is refused when the node's entry is of another
    /// life: what comes late must not speak for a node that was fenced, or was looked at anew. // rules/safety S10
    pub(crate) fn command(&self, cib: &Cib, life: Option<u64>) -> Option<Command> {
        let rules = Counting::of(cib);
        let place = &self.place;
        let commands = self.reports.iter().filter_map(|report| {
            Some(match report {
                Report::Pending(execution) => record::pending(place, &recorded(execution)),
                Report::Result(execution) => record::result(place, &recorded(execution), rules),
                // What a stop or a promotion ended by itself keeps its entry: nobody asked for its end.
                Report::Cancelled { by: None, .. } => return None,
                Report::Cancelled {
                    op, call_id, key, ..
                } => record::cancelled(place, op, *call_id, key.as_ref()),
                Report::Withdrawn { op, key } => record::withdrawn(place, op, key),
                Report::Forgotten { rsc, .. } => record::forgotten(place, rsc),
                Report::Known(all) => {
                    let all: Vec<_> = all.iter().map(recorded).collect();
                    record::known(place, &all)
                }
                Report::NotDone { .. } => return None,
            })
        });
        let claims = Claims {
            cib,
            place,
            incarnation: life,
            rules: self.rules.as_deref(),
        };
        let claims = self
            .reports
            .iter()
            .flat_map(|report| claims.commands(report));
        let mut commands = flatten(commands.chain(claims).collect());
        if commands.is_empty() {
            return None;
        }
        if let Some(life) = life {
            commands.insert(0, record::in_life(place, life));
        }
        Some(Command::transaction(commands))
    }

    /// What the executor is told about its pending entries.
    pub(crate) fn confirmations(&self, written: bool) -> impl Iterator<Item = Event> {
        self.reports.iter().filter_map(move |report| match report {
            Report::Pending(execution) if written => Some(Event::PendingWritten(execution.ticket)),
            Report::Pending(execution) => Some(Event::PendingLost(execution.ticket)),
            _ => None,
        })
    }

    /// Actions whose results nobody will read, if the write was refused.
    pub(crate) fn unread(&self) -> impl Iterator<Item = (&TransitionKey, String)> {
        self.reports.iter().filter_map(|report| match report {
            Report::Result(e) => Some((&e.key, format!("{}: its result was not accepted", e.op))),
            _ => None,
        })
    }
}

/// How often the node had begun to act alone when something was reported, and the incarnation it was in.
pub(crate) type Life = (u64, Option<u64>);

/// Reports that are not written yet, in their order: those of one life of the node. What an earlier one reported is of no use
/// any more, since a new life is looked at anew.
#[derive(Debug)]
pub(crate) struct Waiting {
    place: Place,
    life: Life,
    reports: VecDeque<Report>,
    /// The node's current stop rules; none below cluster level 3.
    pub(crate) rules: Option<Arc<StopRules>>,
}

impl Waiting {
    pub(crate) fn new(me: NodeId, name: &NodeName) -> Self {
        Self {
            place: Place::new(me, name.clone()),
            life: (0, None),
            reports: VecDeque::new(),
            rules: None,
        }
    }

    /// Whose reports wait, or did last.
    pub(crate) fn life(&self) -> Life {
        self.life
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.reports.is_empty()
    }

    /// Takes more, and gives up what waits of another life: the executor is told that.
    pub(crate) fn take(&mut self, life: Life, reports: Vec<Report>) -> Vec<Event> {
        let lost = match life == self.life {
            true => Vec::new(),
            false => self.give_up(),
        };
        self.life = life;
        self.reports.extend(reports);
        lost
    }

    /// Nothing that waits will be written.
    pub(crate) fn give_up(&mut self) -> Vec<Event> {
        let mut lost = Vec::new();
        while let Some(batch) = Batch::next_at(&mut self.reports, &self.place) {
            lost.extend(batch.confirmations(false));
        }
        lost
    }

    /// What is written next, and how; none when nothing waits that is for the CIB.
    pub(crate) fn next(&mut self, cib: &Cib) -> Option<(Batch, Command)> {
        loop {
            let mut batch = Batch::next_at(&mut self.reports, &self.place)?;
            batch.rules.clone_from(&self.rules);
            if let Some(command) = batch.command(cib, self.life.1) {
                return Some((batch, command));
            }
        }
    }
}

/// Whether a report, written together with results of these resources, would leave one of them unseen.
fn hides(report: &Report, told: &BTreeSet<crate::terms::RscId>) -> bool {
    match report {
        Report::Pending(e) | Report::Result(e) => told.contains(&e.op.rsc),
        Report::Cancelled { op, .. } | Report::Withdrawn { op, .. } => told.contains(&op.rsc),
        Report::Forgotten { rsc, .. } => told.contains(rsc),
        Report::Known(_) => !told.is_empty(),
        Report::NotDone { .. } => false,
    }
}

/// Actions that are done by being reported, whatever the CIB said of them.
pub(crate) fn done(reports: &[Report]) -> impl Iterator<Item = &TransitionKey> {
    reports.iter().filter_map(|report| match report {
        Report::Cancelled {
            by: Some(by),
            call_id: None,
            ..
        } => Some(by),
        _ => None,
    })
}

/// Actions that will not be carried out, and why.
pub(crate) fn not_done(reports: &[Report]) -> impl Iterator<Item = (&TransitionKey, &str)> {
    reports.iter().filter_map(|report| match report {
        Report::NotDone { key, why } => Some((key, why.as_str())),
        _ => None,
    })
}

/// The executor's words in the CIB's.
fn recorded(e: &Execution) -> record::Execution {
    record::Execution {
        agent: e.agent.clone(),
        op: e.op.clone(),
        key: e.key.clone(),
        call_id: e.call_id,
        status: e.status,
        rc: e.rc,
        exit_reason: e.exit_reason.clone(),
        last_rc_change_s: e.last_rc_change_s,
        exec_ms: e.exec_ms,
        queue_ms: e.queue_ms,
        digests: record::Digests {
            all: e.digests.all.clone(),
            restart: e.digests.restart.clone(),
            secure: e.digests.secure.clone(),
        },
        feature_set: e.feature_set.clone(),
        node: e.node.clone(),
        notify: e.notify.clone(),
        migrate: e.migrate.clone(),
        container: e.container.clone(),
        shutdown_lock: e.shutdown_lock,
        ignore_failure: e.ignore_failure,
    }
}

/// A transaction holds no transactions.
pub(crate) fn flatten(commands: Vec<Command>) -> Vec<Command> {
    commands
        .into_iter()
        .flat_map(|command| match command.op {
            cib::Op::CommitTransaction(inner) => flatten(inner),
            _ => vec![command],
        })
        .collect()
}

#[cfg(test)]
mod tests;

#[cfg(test)]
pub(crate) use tests::{pending_for_tests, result_for_tests};
