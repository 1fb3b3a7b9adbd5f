//! Decides when a problem begins and ends. Pure. It measures time on the leader's monotonic clock,
//! and starts from the record, so a new leader continues the open problems.

use std::collections::{BTreeMap, BTreeSet};

use super::Subject;
use super::symptoms::{Observation, Symptom};
use super::{ProblemKind, RecordedProblem};
use crate::clock::Mono;

/// The size of the record. A further problem opens when there is room.
const MAX_OPEN: usize = 100;
const MAX_CLOSED: usize = 100;
/// A problem ends after twice the longest time for which it has seemed to be over, within this range.
const QUIET_RANGE_MS: (u64, u64) = (20_000, 600_000);
/// What begins again within this time is expected to return.
const RELAPSE_MS: u64 = 300_000;
/// How long planned work, or a slow action, may affect a service before that is a problem.
const PLANNED_MS: u64 = 300_000;
/// A service that is down for this long has an outage, not a restart.
const OUTAGE_MS: u64 = 10_000;
/// Texts contain times, so each rewrite would lead to another.
const REWRITE_INTERVAL_MS: u64 = 10_000;

/// What is known about a subject that has, or has recently had, a symptom.
#[derive(Debug)]
struct Course {
    began: Mono,
    /// Since when it has had no symptom.
    healthy_since: Option<Mono>,
    quiet_ms: u64,
    rewritten: Mono,
    /// Whether its problem has ended.
    is_over: bool,
}

/// The state of the leader's bookkeeping.
#[derive(Debug, Default)]
pub struct ProblemTracker {
    courses: BTreeMap<Subject, Course>,
    /// The failures that have been accounted for; `None` before the first observation.
    known_failures: Option<BTreeSet<String>>,
    /// The services that each node has last run.
    last_about: BTreeMap<Subject, Vec<String>>,
    /// Until when planned work excuses a symptom. What it has stopped needs a moment to begin its start.
    excused_until: Mono,
}

/// The circumstances of an update.
#[derive(Debug, Clone, Copy)]
pub struct Circumstances<'a> {
    /// The monotonic time.
    pub now: Mono,
    /// The same time in Unix milliseconds.
    pub now_ms: i64,
    /// Whether the coordinator is at work.
    pub is_busy: bool,
    /// The services that wait for another attempt, with its time.
    pub retries: &'a [(String, Mono)],
    /// The recipients of alerts about problems.
    pub recipients: &'a [String],
}

impl Circumstances<'_> {
    fn wall_ms(&self, at: Mono) -> i64 {
        (self.now_ms.saturating_add_unsigned(at.since(self.now)))
            .saturating_sub_unsigned(self.now.since(at))
    }

    /// Returns how long a symptom must last to be a problem.
    fn grace_ms(
        &self,
        subject: &Subject,
        kind: ProblemKind,
        seen: &Observation,
        excused_until: Mono,
    ) -> u64 {
        use ProblemKind::*;
        match kind {
            NoQuorum | Overlap | NodeLost | ServiceFailed | MaintenanceFailed => 0,
            NodeAbsent => 3 * PLANNED_MS,
            ServiceDown if seen.blocked.contains(subject) => OUTAGE_MS,
            _ if self.now < excused_until => PLANNED_MS,
            ServiceDown if self.is_busy => PLANNED_MS,
            ServiceDown | NodeDegraded => OUTAGE_MS,
            ServiceDegraded | NotReady => 30_000,
        }
    }
}

impl ProblemTracker {
    /// Whether time alone can change the record.
    pub fn is_waiting(&self) -> bool {
        self.courses.values().any(|it| !it.is_over)
    }

    /// Returns the record after an observation.
    pub fn update(
        &mut self,
        record: &[RecordedProblem],
        seen: &Observation,
        at: Circumstances<'_>,
    ) -> Vec<RecordedProblem> {
        let mut record = record.to_vec();
        if seen.has_planned_work {
            self.excused_until = at.now.plus(OUTAGE_MS);
        }
        let failures = self.new_failures(seen);
        let open = record
            .iter()
            .filter(|it| it.is_open() && it.kind != ProblemKind::NoQuorum);
        let mut subjects = BTreeSet::from_iter(open.map(|it| it.subject.clone()));
        subjects.extend(
            (seen
                .symptoms
                .keys()
                .chain(failures.keys())
                .chain(self.courses.keys()))
            .cloned(),
        );
        for subject in subjects {
            let failures = failures.get(&subject).map_or(&[][..], Vec::as_slice);
            self.update_subject(&mut record, &subject, failures, seen, at);
        }
        (self.courses).retain(|_, it| {
            !it.is_over
                || it
                    .healthy_since
                    .is_some_and(|since| at.now.since(since) < RELAPSE_MS)
        });
        // A lost node's history is erased.
        self.last_about
            .retain(|subject, _| seen.about.contains_key(subject));
        for (subject, about) in seen
            .about
            .iter()
            .filter(|it| !seen.symptoms.contains_key(it.0))
        {
            self.last_about.insert(subject.clone(), about.clone());
        }
        let mut excess =
            (record.iter().filter(|it| !it.is_open()).count()).saturating_sub(MAX_CLOSED);
        record.retain(|it| {
            let is_dropped = !it.is_open() && excess > 0;
            excess -= usize::from(is_dropped);
            !is_dropped
        });
        record
    }

    fn new_failures<'s>(&mut self, seen: &'s Observation) -> BTreeMap<Subject, Vec<&'s Symptom>> {
        let all = seen.failures.values().flatten().map(|it| it.0.clone());
        let Some(known) = self.known_failures.replace(all.collect()) else {
            return BTreeMap::new();
        };
        let new = seen.failures.iter().map(|(subject, all)| {
            let new = all.iter().filter(|it| !known.contains(&it.0));
            (subject.clone(), Vec::from_iter(new.map(|it| &it.1)))
        });
        new.filter(|(_, new)| !new.is_empty()).collect()
    }

    fn update_subject(
        &mut self,
        record: &mut Vec<RecordedProblem>,
        subject: &Subject,
        failures: &[&Symptom],
        seen: &Observation,
        at: Circumstances<'_>,
    ) {
        let mut index = record
            .iter()
            .position(|it| it.is_open() && it.subject == *subject);
        let (symptom, is_down) = (seen.symptoms.get(subject), seen.down.contains(subject));
        let is_troubled = symptom.is_some() || !failures.is_empty() || is_down && index.is_some();
        let course = self.courses.entry(subject.to_owned()).or_insert(Course {
            began: at.now,
            healthy_since: None,
            quiet_ms: QUIET_RANGE_MS.0,
            rewritten: at.now,
            is_over: false,
        });
        course.observe(is_troubled, at.now);
        if index.is_none() {
            // Before the history shows a failure of a service, its symptom may be planned work.
            let has_failed = is_down && seen.failures.contains_key(subject) && !at.is_busy;
            let is_due = |it: &&Symptom| {
                has_failed
                    || at.now.since(course.began)
                        >= at.grace_ms(subject, it.kind, seen, self.excused_until)
            };
            let first = failures.first().copied().or(symptom.filter(is_due));
            if !is_troubled && !course.is_over {
                self.courses.remove(subject);
                return;
            }
            let has_room = record.iter().filter(|it| it.is_open()).count() < MAX_OPEN;
            let Some(first) = first.filter(|_| has_room) else {
                return;
            };
            let about = self.last_about.get(subject).or(seen.about.get(subject));
            index = Some(record.len());
            record.push(RecordedProblem {
                about: about.cloned().unwrap_or_default(),
                down_since_ms: is_down.then(|| at.wall_ms(course.began)),
                untold: at.recipients.to_vec(),
                ..RecordedProblem::new(
                    first.kind,
                    subject.clone(),
                    &first.text,
                    &first.command,
                    at.wall_ms(course.began),
                )
            });
        }
        let problem = &mut record[index.expect("it is open by now")];
        let before = problem.clone();
        problem.failures += u32::try_from(failures.len()).unwrap_or(0);
        problem.note_outage(is_down, at.now_ms);
        let retry = (at.retries.iter()).find(|(id, _)| subject.resource() == Some(id));
        problem.retry_at_ms = retry.map(|it| problem.retry_at_ms.unwrap_or(at.wall_ms(it.1)));
        // A failure that a restart is dealing with is no outage yet.
        let lasting = symptom.filter(|it| it.kind != ProblemKind::ServiceDown || !at.is_busy);
        let is_outage = problem
            .down_since_ms
            .is_some_and(|it| at.now_ms.abs_diff(it) >= OUTAGE_MS);
        let kinds = lasting
            .map(|it| it.kind)
            .filter(|it| *it != ProblemKind::ServiceDown)
            .into_iter();
        problem.kind = kinds
            .chain(is_outage.then_some(ProblemKind::ServiceDown))
            .fold(problem.kind, Ord::min);
        // Those who are paged only for critical problems have not been told yet.
        if problem.kind.severity() != before.kind.severity() {
            problem.untold = at.recipients.to_vec();
        }
        if let Some(latest) = failures.last().copied().or(lasting)
            && (*problem != before || at.now.since(course.rewritten) >= REWRITE_INTERVAL_MS)
        {
            (problem.latest, course.rewritten) = (latest.text.clone(), at.now);
        }
        let Some(since) = course.healthy_since else {
            return;
        };
        if at.now.since(since) >= course.quiet_ms {
            course.is_over = true;
            problem.until_ms = Some(at.wall_ms(since).max(problem.from_ms));
            problem.untold_of_end = at.recipients.to_vec();
        }
        // The text of a failure stays true, but that of a symptom does not.
        if !problem.is_open() || problem.kind != ProblemKind::ServiceFailed {
            problem.latest = (seen.states.get(subject).cloned())
                .unwrap_or_else(|| format!("{subject}: the problem no longer occurs"));
        }
    }
}

impl Course {
    fn observe(&mut self, is_troubled: bool, now: Mono) {
        if !is_troubled {
            self.healthy_since.get_or_insert(now);
        } else if let Some(since) = self.healthy_since.take() {
            self.quiet_ms = (2 * now.since(since)).clamp(self.quiet_ms, QUIET_RANGE_MS.1);
            if std::mem::take(&mut self.is_over) {
                self.began = now;
            }
        }
    }
}

impl RecordedProblem {
    fn note_outage(&mut self, is_down: bool, now_ms: i64) {
        if is_down {
            self.down_since_ms.get_or_insert(now_ms);
        } else {
            (self.down_ms, self.down_since_ms) = (self.outage_ms(now_ms), None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEB: &str = "resource web";

    /// Observes each second, and returns the record.
    fn run(
        seconds: u64,
        observe: impl Fn(u64, &mut Observation, &mut ProblemTracker),
    ) -> Vec<RecordedProblem> {
        let (mut tracker, mut record) = (ProblemTracker::default(), Vec::new());
        for second in 0..seconds {
            let mut seen = Observation::default();
            observe(second, &mut seen, &mut tracker);
            let at = Circumstances {
                now: Mono(second * 1000),
                now_ms: second as i64 * 1000,
                is_busy: false,
                retries: &[],
                recipients: &["mail".into()],
            };
            record = tracker.update(&record, &seen, at);
        }
        record
    }

    fn symptom(kind: ProblemKind) -> Symptom {
        Symptom::new(kind, "text", "crm explain".into())
    }

    fn fail(seen: &mut Observation, subject: &str, number: u64) {
        let failure = (
            format!("{subject} {number}"),
            symptom(ProblemKind::ServiceFailed),
        );
        seen.failures.insert(subject.into(), vec![failure]);
    }

    #[test]
    fn a_restart_loop_is_one_problem_also_across_leaders() {
        let record = run(400, |second, seen, tracker| {
            fail(seen, WEB, second.min(300) / 5);
            if second == 102 {
                *tracker = ProblemTracker::default();
            }
        });
        let [it] = &record[..] else {
            panic!("{record:?}")
        };
        assert_eq!(
            (it.from_ms, it.until_ms, it.failures),
            (5_000, Some(301_000), 60)
        );
        assert_eq!([&it.untold, &it.untold_of_end], [&["mail"]; 2]);
    }

    #[test]
    fn a_failure_becomes_critical_when_the_service_stays_down() {
        let kind_after = |down_s| {
            let record = run(40, |second, seen, _| {
                fail(seen, WEB, second.min(1));
                seen.down
                    .extend((1..down_s).contains(&second).then(|| WEB.into()));
            });
            record[0].kind
        };
        assert_eq!(
            [kind_after(5), kind_after(30)],
            [ProblemKind::ServiceFailed, ProblemKind::ServiceDown]
        );
    }

    #[test]
    fn an_outage_shows_the_recovery_before_it_is_closed() {
        let record = run(32, |second, seen, _| {
            seen.states.insert(WEB.into(), "web runs on h2".into());
            if second < 30 {
                seen.symptoms
                    .insert(WEB.into(), symptom(ProblemKind::ServiceDown));
                seen.down.insert(WEB.into());
            }
        });
        assert!(record[0].is_open());
        assert_eq!(
            [&record[0].cause, &record[0].latest],
            ["text", "web runs on h2"]
        );
    }

    #[test]
    fn a_slow_loop_soon_stays_open() {
        let record = run(3_000, |second, seen, _| fail(seen, WEB, second / 90));
        assert_eq!(
            Vec::from_iter(record.iter().map(RecordedProblem::is_open)),
            [false, true]
        );
    }

    #[test]
    fn a_reboot_is_no_problem_unless_the_node_stays_away() {
        let absent_for = |seconds| {
            run(2_000, move |second, seen, _| {
                if second < seconds {
                    seen.has_planned_work = second + 3 < seconds;
                    seen.symptoms
                        .insert("node h1".into(), symptom(ProblemKind::NodeAbsent));
                    seen.symptoms
                        .insert(WEB.into(), symptom(ProblemKind::ServiceDown));
                    seen.down.insert(WEB.into());
                }
            })
        };
        assert_eq!(absent_for(240), []);
        let record = absent_for(1_000);
        let course = Vec::from_iter(
            record
                .iter()
                .map(|it| (it.from_ms, it.until_ms, it.down_ms)),
        );
        assert_eq!(
            course,
            [(0, Some(1_000_000), 1_000_000), (0, Some(1_000_000), 0)]
        );
    }

    #[test]
    fn the_record_is_bounded() {
        let record = run(300, |second, seen, _| {
            for n in 0..20 {
                fail(seen, &format!("resource r{second}-{n}"), 0);
            }
        });
        assert_eq!(record.len(), MAX_OPEN + MAX_CLOSED);
    }
}
