//! Time-based tasks of the leader: rolls back unconfirmed changes, and removes expired `move` and
//! `ban` constraints. All required data is replicated, so a new leader continues the work.
//! Repeating a task is harmless, because the Raft state machine validates it.
//!
//! The deadline of an unconfirmed change comes from another machine's clock, and the skew may
//! exceed the confirmation period. Each node therefore times the period from when it received the
//! change, and the leader uses its own timer.

use std::time::Duration;

use crate::cib::config::moves::Move;
use crate::cib::{Command, Origin, Patch, patch};
use crate::clock::{Mono, next_beat, wall_s};
use crate::counts;
use crate::raft::rollback::{self, Dependents};
use crate::raft::{Error, Raft, State};
use crate::terms::NodeName;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A task that is due.
#[derive(Debug, PartialEq)]
enum HousekeepingTask {
    /// Roll back this change, which was not confirmed in time.
    RollBack(u64),
    /// Remove these expired constraints.
    Clear(Vec<String>, Box<Patch>),
}

/// The number of the unconfirmed change, and when this node first saw it.
#[derive(Debug, Default)]
struct ConfirmationTimer(Option<(u64, Mono)>);

impl ConfirmationTimer {
    /// Returns the number of the change whose confirmation period has expired. Call this on every
    /// state change: the timer starts at the first call that sees a new change.
    fn expired_change(&mut self, state: &State, now: Mono) -> Option<u64> {
        let trial = state.trial.as_deref();
        let running = self
            .0
            .filter(|(number, _)| trial.is_some_and(|it| it.number == *number));
        self.0 = running.or(trial.map(|it| (it.number, now)));
        let period_ms = u64::try_from(trial?.timeout_s()).unwrap_or(0) * 1000;
        let (number, since) = self.0?;
        (now.since(since) >= period_ms).then_some(number)
    }
}

/// Runs the housekeeping loop.
pub(super) async fn run_loop(raft: Raft, name: NodeName) {
    let mut beat = Box::pin(next_beat(CHECK_INTERVAL));
    let (mut states, mut timer) = (raft.watch(), ConfirmationTimer::default());
    loop {
        tokio::select! {
            () = &mut beat => beat.set(next_beat(CHECK_INTERVAL)),
            changed = states.changed() => {
                if changed.is_err() {
                    return;
                }
                timer.expired_change(&states.borrow_and_update(), Mono::now());
                continue;
            }
        }
        let state = raft.local();
        let expired = timer.expired_change(&state, Mono::now());
        if !raft.leadership().borrow().mine {
            continue;
        }
        let now_s = wall_s();
        for task in due_tasks(&state, expired, now_s) {
            let description = task.describe();
            match run_task(&raft, &name, task, now_s).await {
                Ok(None) => tracing::info!("{description}"),
                Ok(Some(why)) => tracing::warn!(
                    error = %why,
                    "a housekeeping task was not completed ({description}): {why}"
                ),
                // The task is still due and will be retried.
                Err(e) => {
                    tracing::warn!(
                        error = %e,
                        "a housekeeping task failed ({description}); retrying: {e}"
                    )
                }
            }
        }
    }
}

/// For test clusters: offsets the wall clock by the number of seconds in a file.
pub(super) async fn follow_clock_offset(file: std::path::PathBuf) {
    loop {
        let text = tokio::fs::read_to_string(&file).await.unwrap_or_default();
        crate::clock::set_wall_offset_s(text.trim().parse().unwrap_or(0));
        tokio::time::sleep(CHECK_INTERVAL / 10).await;
    }
}

fn due_tasks(state: &State, expired: Option<u64>, now_s: i64) -> Vec<HousekeepingTask> {
    let mut tasks = Vec::new();
    tasks.extend(expired.map(HousekeepingTask::RollBack));
    let old = state.cib.root();
    let expired: Vec<String> = Move::all(old, now_s)
        .into_iter()
        .filter(|it| it.is_expired(now_s))
        .map(|it| it.id)
        .collect();
    if !expired.is_empty() {
        let mut new = old.clone();
        new.child_or_new("configuration")
            .child_or_new("constraints")
            .retain_children(|child| {
                !child
                    .id()
                    .is_some_and(|id| expired.iter().any(|it| it == id))
            });
        // The patch applies only to this CIB version, so it cannot remove a constraint that has
        // since been recreated with the same ID.
        let mut diff = patch::diff(old, &new);
        if let Some(target) = &mut diff.target {
            target.epoch += 1;
            target.num_updates = 0;
        }
        tasks.push(HousekeepingTask::Clear(expired, Box::new(diff)));
    }
    tasks
}

impl HousekeepingTask {
    fn describe(&self) -> String {
        match self {
            HousekeepingTask::RollBack(number) => {
                format!("change {number} rolled back: not confirmed in time")
            }
            HousekeepingTask::Clear(ids, _) => format!("expired: {}", ids.join(", ")),
        }
    }
}

/// Returns what the task has left undone, if anything.
async fn run_task(
    raft: &Raft,
    name: &NodeName,
    task: HousekeepingTask,
    now_s: i64,
) -> Result<Option<String>, Error> {
    let origin = |comment| Origin {
        node: name.to_string(),
        client: "systole".into(),
        comment,
        ..Origin::default()
    };
    match &task {
        HousekeepingTask::RollBack(number) => {
            let origin = origin("not confirmed in time".into());
            let result =
                rollback::roll_back(raft, *number, Dependents::Keep, origin, now_s).await?;
            Ok(result.map_or_else(
                |(_, why)| Some(why),
                |conflicts| {
                    counts::TRIALS.add(["expired"]);
                    conflicts
                        .iter()
                        .map(ToString::to_string)
                        .reduce(|a, b| format!("{a}; {b}"))
                },
            ))
        }
        HousekeepingTask::Clear(_, patch) => {
            let input = Some(patch.to_element());
            let command = Command::new(crate::cib::Op::Patch, crate::cib::Target::Whole, input);
            let response = raft
                .propose(command.from(origin(task.describe())).at(now_s))
                .await?;
            Ok(response.outcome.message())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::cib::{self, Cib};
    use crate::raft::UnconfirmedChange;
    use crate::xml::{Element, Limits};

    fn state(constraints: &str) -> State {
        let text = format!(
            "<cib validate-with='pacemaker-4.0' admin_epoch='0' epoch='3' num_updates='7'><configuration><crm_config/><nodes/><resources><primitive id='d' class='ocf' provider='systole' type='Dummy'/></resources>\
             <constraints>{constraints}</constraints></configuration><status/></cib>"
        );
        State {
            cib: Cib::parse(&text, &Limits::CIB).expect("well-formed"),
            ..State::default()
        }
    }

    const BAN: &str = "<rsc_location id='cli-ban-d-on-n1' rsc='d'><rule id='r' score='-INFINITY'>\
        <expression id='e' attribute='#uname' operation='eq' value='n1'/>\
        <date_expression id='t' operation='lt' end='1970-01-01 00:01:00Z'/></rule></rsc_location>";

    #[test]
    fn confirmation_period_is_independent_of_clock_skew() {
        let unconfirmed = |number, since_s| State {
            trial: Some(Arc::new(UnconfirmedChange {
                number,
                since_s,
                until_s: since_s + 60,
                user: String::new(),
                node: String::new(),
                comment: String::new(),
                before: Element::new("configuration"),
                after: Element::new("configuration"),
            })),
            ..state("")
        };
        let at = |s: u64| Mono(5_000 + s * 1000);
        // Changes from machines whose clocks are an hour behind and an hour ahead.
        for since_s in [wall_s() - 3600, wall_s() + 3600] {
            let (mut timer, first) = (ConfirmationTimer::default(), unconfirmed(7, since_s));
            assert_eq!(timer.expired_change(&first, at(0)), None);
            assert_eq!(timer.expired_change(&first, at(59)), None);
            assert_eq!(timer.expired_change(&first, at(60)), Some(7));
            assert_eq!(
                due_tasks(&first, Some(7), wall_s()),
                [HousekeepingTask::RollBack(7)]
            );
            let next = unconfirmed(9, since_s);
            assert_eq!(timer.expired_change(&next, at(61)), None, "another change");
            assert_eq!(timer.expired_change(&state(""), at(70)), None);
            assert_eq!(
                timer.expired_change(&next, at(130)),
                None,
                "the timer restarts for a new change"
            );
        }
    }

    #[test]
    fn removes_expired_ban_only_if_the_cib_is_unchanged() {
        let now = state(BAN);
        assert_eq!(due_tasks(&now, None, 59), []);
        let tasks = due_tasks(&now, None, 60);
        let [HousekeepingTask::Clear(ids, patch)] = tasks.as_slice() else {
            panic!("{tasks:?}");
        };
        assert_eq!(ids, &["cli-ban-d-on-n1"]);
        let command = Command::new(cib::Op::Patch, cib::Target::Whole, Some(patch.to_element()));
        let applied = cib::apply(&now.cib, &command);
        applied.answer.expect("the patch applies");
        assert!(applied.cib.root().find_id("cli-ban-d-on-n1").is_none());
        assert_eq!(applied.cib.version().to_string(), "0.4.0");
        let again = cib::apply(&applied.cib, &command);
        assert!(
            again.answer.is_err(),
            "the patch is for an older CIB version"
        );
    }
}
