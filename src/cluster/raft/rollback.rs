//! Confirms or rolls back an unconfirmed change. The proposer merges the inverse of the change into the current
//! configuration, writes the result on the condition that the configuration is still the same, and then ends the
//! change. If it fails between the two writes, the next attempt finds nothing left to undo.

use super::{ClusterChange, Error, Outcome, Raft, State, UnconfirmedChange};
use crate::cib::config::automatic::keep_fencing_off;
use crate::cib::edit::{self, ConfigEdit, Conflict, Merged, Resolution};
use crate::cib::{Cib, Origin};
use crate::terms::CrmExit;
use crate::xml::{Element, Node};

/// What a rollback does if later changes depend on an object that it would delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dependents {
    /// It changes nothing, and names them. For a user, who can decide.
    Refuse,
    /// It keeps that object, and undoes the rest.
    Keep,
}

/// The conflicts that a rollback has left to the later changes, or why it has failed.
pub type RollbackResult = Result<Vec<Conflict>, (CrmExit, String)>;

impl UnconfirmedChange {
    /// Returns the configuration without this change. An object that stays gets a comment that says why.
    pub fn undo(&self, cib: &Cib) -> Merged {
        let inverse = ConfigEdit {
            base: self.after.clone(),
            result: self.before.clone(),
        };
        let current = edit::configuration_of(cib.root());
        let mut merged = inverse.merge(&current, Resolution::Keep);
        // The cluster could not stop the services that this deletes, nor recover the others.
        keep_fencing_off(&mut merged.configuration, &current);
        for conflict in merged.conflicts.iter().filter(|it| it.is_dependency()) {
            let text = format!(
                "kept by the rollback of change {}: {}",
                self.number,
                conflict.cause()
            );
            annotate(
                &mut merged.configuration,
                &conflict.object,
                &Node::comment(&text),
            );
        }
        merged
    }
}

fn annotate(parent: &mut Element, id: &str, comment: &Node) {
    let is_object = |it: &Element| it.id() == Some(id) && it.attr_count() + it.nodes().len() > 1;
    match parent
        .children_mut()
        .find(|it| it.descendants().any(is_object))
    {
        Some(child) if !is_object(child) => annotate(child, id, comment),
        Some(object) if !object.nodes().contains(comment) => {
            object.nodes_mut().insert(0, comment.clone())
        }
        _ => {}
    }
}

fn comment_of_rollback(number: u64) -> String {
    format!("change {number} rolled back")
}

async fn end(raft: &Raft, number: u64, origin: Origin, now_s: i64) -> Result<Outcome, Error> {
    let change = ClusterChange::EndTrial {
        number,
        keep: true,
        origin,
        now_s,
    };
    Ok(raft.change(change).await?.outcome)
}

/// Confirms a change. Fails if a rollback has come first.
pub async fn confirm(
    raft: &Raft,
    number: u64,
    origin: Origin,
    now_s: i64,
) -> Result<RollbackResult, Error> {
    let outcome = end(raft, number, origin, now_s).await?;
    let is_rolled_back = |state: &State| {
        let mut later = state.history.entries().filter(|it| it.number > number);
        later.any(|it| it.comment.starts_with(&comment_of_rollback(number)))
    };
    Ok(match outcome.message() {
        Some(why) => Err((outcome.exit(), why)),
        None if is_rolled_back(&*raft.barrier().await?) => Err((
            CrmExit::NO_SUCH,
            format!("change {number} was already rolled back: see `crm cib log`"),
        )),
        None => Ok(Vec::new()),
    })
}

/// Rolls a change back. The comment in `origin` gives the reason.
pub async fn roll_back(
    raft: &Raft,
    number: u64,
    dependents: Dependents,
    origin: Origin,
    now_s: i64,
) -> Result<RollbackResult, Error> {
    let mut state = raft.barrier().await?;
    loop {
        let Some(trial) = state.trial.as_deref().filter(|it| it.number == number) else {
            let why =
                format!("change {number} was already confirmed or rolled back: see `crm cib log`");
            return Ok(Err((CrmExit::NO_SUCH, why)));
        };
        let Merged {
            configuration,
            conflicts,
        } = trial.undo(&state.cib);
        let causes = Vec::from_iter(
            conflicts
                .iter()
                .filter(|it| it.is_dependency())
                .map(Conflict::cause),
        );
        if dependents == Dependents::Refuse && !causes.is_empty() {
            let why = format!("nothing was rolled back: {}", causes.join("; "));
            return Ok(Err((CrmExit::UNSAFE, why)));
        }
        let reason = Some(origin.comment.clone()).filter(|it| !it.is_empty());
        let comment = [comment_of_rollback(number)].into_iter().chain(reason);
        let comment =
            Vec::from_iter(comment.chain(conflicts.iter().map(Conflict::to_string))).join(": ");
        let old = state.cib.root();
        let command = edit::conditional_patch(old, &edit::with_configuration(old, configuration));
        let command = command
            .from(Origin {
                comment,
                ..origin.clone()
            })
            .at(now_s);
        let outcome = raft.propose(command).await?.outcome;
        let failure = outcome.message().map(|why| (outcome.exit(), why));
        let earlier = std::mem::replace(&mut state, raft.barrier().await?);
        let epochs = |state: &State| (state.cib.version().admin_epoch, state.cib.version().epoch);
        if failure.is_some() && epochs(&earlier) != epochs(&state) {
            continue;
        }
        // The leader must not retry for ever.
        if failure.is_none() || dependents == Dependents::Keep {
            end(raft, number, origin, now_s).await?;
        }
        return Ok(failure.map_or(Ok(conflicts), Err));
    }
}
