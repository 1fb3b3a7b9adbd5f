//! What people are told about problems.

use systole_admin::analysis::problem_record::{ProblemKind, RecordedProblem};

use crate::alerts::{AlertEvent, AlertKind, Moment, ProblemNotice};
use crate::terms::{NodeName, span};

/// More problems than this that begin or end together make one message.
const MAX_SINGLE: usize = 3;

/// A message about the beginning or the end of problems.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) recipient: String,
    problems: Vec<String>,
    is_end: bool,
}

impl Message {
    /// Returns the next message that a recipient is owed. Beginnings go first.
    pub(super) fn next_for(recipient: &str, record: &[RecordedProblem]) -> Option<Self> {
        [false, true].into_iter().find_map(|is_end| {
            let is_owed = |it: &&RecordedProblem| {
                let untold = if is_end {
                    &it.untold_of_end
                } else {
                    &it.untold
                };
                untold.iter().any(|it| it == recipient) && it.is_ripe(crate::clock::wall_ms())
            };
            let mut problems =
                Vec::from_iter(record.iter().filter(is_owed).map(|it| it.id.clone()));
            if problems.len() <= MAX_SINGLE {
                problems.truncate(1);
            }
            let recipient = recipient.to_owned();
            (!problems.is_empty()).then_some(Self {
                recipient,
                problems,
                is_end,
            })
        })
    }

    /// Notes that the message has arrived. Returns whether the record lacked that.
    pub(super) fn mark_told(&self, record: &mut [RecordedProblem]) -> bool {
        let mut was_untold = false;
        for it in record
            .iter_mut()
            .filter(|it| self.problems.contains(&it.id))
        {
            let untold = if self.is_end {
                &mut it.untold_of_end
            } else {
                &mut it.untold
            };
            was_untold |= untold.contains(&self.recipient);
            untold.retain(|it| *it != self.recipient);
        }
        was_untold
    }

    pub(super) fn event(
        &self,
        record: &[RecordedProblem],
        cluster: &str,
        node: &NodeName,
        at: Moment,
    ) -> AlertEvent {
        let all = Vec::from_iter(record.iter().filter(|it| self.problems.contains(&it.id)));
        let worst = all
            .iter()
            .min_by_key(|it| it.kind)
            .expect("a message has a problem");
        let headline = match worst.about.first() {
            _ if self.is_end => worst.latest.clone(),
            Some(service) if worst.kind == ProblemKind::ServiceDown && worst.failures > 0 => {
                format!("{service} is down: {}", worst.cause)
            }
            _ => worst.cause.clone(),
        };
        let notice = ProblemNotice {
            id: self.problems.join(" "),
            state: if self.is_end { "closed" } else { "open" },
            class: worst.kind.as_str(),
            severity: worst.kind.severity(),
            cluster: cluster.to_owned(),
            subject: worst.subject.to_string(),
            summary: match all.len() - 1 {
                0 => headline,
                more => format!("{headline} (and {more} more)"),
            },
            details: Vec::from_iter(all.iter().map(|it| self.describe(it))).join("\n"),
        };
        AlertEvent {
            at,
            node: node.clone(),
            what: AlertKind::Problem(notice),
        }
    }

    fn describe(&self, problem: &RecordedProblem) -> String {
        let RecordedProblem {
            cause,
            latest,
            command,
            ..
        } = problem;
        let Some(until_ms) = problem.until_ms.filter(|_| self.is_end) else {
            let now = if latest == cause {
                String::new()
            } else {
                format!("  now: {latest}\n")
            };
            return format!(
                "{cause}\n{now}  {}\n  details: {command}\n",
                problem.describe_course()
            );
        };
        let length = |ms: u64| span::readable(ms.div_ceil(1000) * 1000);
        let mut course = format!(
            "{}, for {}",
            problem.describe_course(),
            length(until_ms.abs_diff(problem.from_ms))
        );
        if problem.down_ms > 0 {
            course += &format!("; down for {}", length(problem.down_ms));
        }
        format!("{latest}\n  it began with: {cause}\n  {course}\n")
    }
}

/// Logs the problems that have begun or ended.
pub(super) fn log_changes(old: &[RecordedProblem], new: &[RecordedProblem]) {
    for it in new {
        match old.iter().find(|old| old.id == it.id) {
            None => tracing::warn!("problem: {}; details: {}", it.cause, it.command),
            Some(old) if old.is_open() && !it.is_open() => {
                tracing::info!("problem ended: {}", it.latest)
            }
            Some(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the size of each message about this many problems that have ended untold.
    fn messages(count: i64) -> Vec<(usize, bool)> {
        let problem = |from_ms| RecordedProblem {
            untold: vec!["mail".into()],
            untold_of_end: vec!["mail".into()],
            ..RecordedProblem::new(ProblemKind::ServiceDown, "resource web", "", "", from_ms)
        };
        let mut record = Vec::from_iter((0..count).map(problem));
        assert_eq!(Message::next_for("hook", &record), None);
        let next = || {
            let message = Message::next_for("mail", &record)?;
            assert!(message.mark_told(&mut record) && !message.mark_told(&mut record));
            Some((message.problems.len(), message.is_end))
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn each_beginning_and_end_is_told_once_and_many_together() {
        assert_eq!(messages(2), [(1, false), (1, false), (1, true), (1, true)]);
        assert_eq!(messages(50), [(50, false), (50, true)]);
    }
}
