//! The ledger, a shared file to which the services append their state many times a second. It is
//! the ground truth for what ran where. This module defines its format and summarizes it. Pure.
//!
//! ```text
//! TIME HOST SERVICE RUN ENTRY      TIME is in microseconds since boot; RUN identifies a process
//! ```

use std::collections::BTreeMap;

/// A service that has not written for this long counts as not running.
const LIVENESS_US: u64 = 1_000_000;

/// What a running service is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It runs, and is not promoted.
    Started,
    /// It runs in the promoted role.
    Promoted,
    /// Fabric fencing blocks its access to shared storage, so it cannot conflict with anything.
    Blocked,
}

/// The content of a ledger line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entry {
    /// The service was in this state.
    Tick(State),
    /// The service was asked to stop.
    Stopping,
    /// The agent's stop action failed or began to hang.
    StopFailed,
}

const KEYWORDS: [(Entry, &str); 5] = [
    (Entry::Tick(State::Started), "started"),
    (Entry::Tick(State::Promoted), "promoted"),
    (Entry::Tick(State::Blocked), "blocked"),
    (Entry::Stopping, "stopping"),
    (Entry::StopFailed, "stop-failed"),
];

/// Formats a ledger line, including its line break.
pub fn format_line(at_us: u64, host: &str, service: &str, run: u64, entry: Entry) -> String {
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == entry);
    let (_, keyword) = keyword.expect("every entry has a keyword");
    format!("{at_us} {host} {service} {run} {keyword}\n")
}

/// An interval during which a service was certainly in one state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// The state.
    pub state: State,
    /// Time of the first entry, in microseconds since boot.
    pub from_us: u64,
    /// Time of the last entry.
    pub until_us: u64,
}

/// The history of one service process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// The host on which the process ran.
    pub host: String,
    /// The service's name.
    pub service: String,
    /// Its states, the oldest first.
    pub spans: Vec<Span>,
    /// When the service was asked to stop.
    pub stopping_us: Option<u64>,
}

impl Run {
    /// Returns the service's state at `now_us`, or `None` if it no longer runs.
    pub fn state_at(&self, now_us: u64) -> Option<State> {
        let last = self.spans.last()?;
        (last.until_us + LIVENESS_US >= now_us).then_some(last.state)
    }
}

/// Summary of the ledger lines read so far.
#[derive(Debug, Default)]
pub struct Ledger {
    runs: BTreeMap<(u64, String, String), Run>,
    /// Time and host of each stop that failed or hung.
    pub(crate) failed_stops: Vec<(u64, String)>,
}

impl Ledger {
    /// Adds complete lines. Fails with the first malformed one.
    pub fn add_lines<'t>(&mut self, text: &'t str) -> Result<(), &'t str> {
        text.lines()
            .try_for_each(|line| self.add_line(line).ok_or(line))
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let [at_us, host, service, run, keyword] = line.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let (at_us, run) = (at_us.parse().ok()?, run.parse().ok()?);
        let (entry, _) = KEYWORDS.iter().find(|(_, known)| *known == keyword)?;
        match *entry {
            Entry::StopFailed => self.failed_stops.push((at_us, host.to_owned())),
            Entry::Stopping => self.run_mut(run, host, service).stopping_us = Some(at_us),
            Entry::Tick(state) => {
                let spans = &mut self.run_mut(run, host, service).spans;
                match spans.last_mut() {
                    Some(last) if last.state == state => last.until_us = at_us,
                    _ => spans.push(Span {
                        state,
                        from_us: at_us,
                        until_us: at_us,
                    }),
                }
            }
        }
        Some(())
    }

    fn run_mut(&mut self, run: u64, host: &str, service: &str) -> &mut Run {
        let key = (run, host.to_owned(), service.to_owned());
        self.runs.entry(key).or_insert_with(|| Run {
            host: host.to_owned(),
            service: service.to_owned(),
            spans: Vec::new(),
            stopping_us: None,
        })
    }

    /// Returns all runs, the oldest first.
    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        self.runs.values()
    }

    /// Returns the runs that are still writing at `now_us`.
    pub fn live_runs(&self, now_us: u64) -> impl Iterator<Item = &Run> {
        self.runs().filter(move |it| it.state_at(now_us).is_some())
    }

    /// Forgets everything but the current state of the live runs, so that the next audit sees only
    /// what happens from now on.
    pub(crate) fn forget_history(&mut self, now_us: u64) {
        self.failed_stops.clear();
        self.runs.retain(|_, run| run.state_at(now_us).is_some());
        for run in self.runs.values_mut() {
            run.spans = run.spans.split_off(run.spans.len() - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_merge_into_spans_until_the_state_changes() {
        let tick = |at_us, state| format_line(at_us, "h1", "db", 7, Entry::Tick(state));
        let text = [
            tick(10, State::Started),
            tick(20, State::Started),
            tick(30, State::Promoted),
            format_line(35, "h1", "db", 7, Entry::Stopping),
            tick(40, State::Promoted),
            format_line(45, "h2", "db", 0, Entry::StopFailed),
        ];
        let mut ledger = Ledger::default();
        ledger.add_lines(&text.concat()).unwrap();
        let runs: Vec<&Run> = ledger.runs().collect();
        assert_eq!(runs.len(), 1);
        let spans = runs[0].spans.iter().map(|it| (it.from_us, it.until_us));
        assert_eq!(spans.collect::<Vec<_>>(), [(10, 20), (30, 40)]);
        assert_eq!(runs[0].stopping_us, Some(35));
        assert_eq!(ledger.failed_stops, [(45, "h2".to_owned())]);
        ledger.forget_history(50);
        assert_eq!(ledger.runs().map(|it| it.spans.len()).sum::<usize>(), 1);
        ledger.forget_history(50 + LIVENESS_US);
        assert_eq!(ledger.runs().count(), 0);
    }

    #[test]
    fn a_malformed_line_is_an_error() {
        let text = "10 h1 db 7 started\n20 h1 db started\n";
        assert_eq!(Ledger::default().add_lines(text), Err("20 h1 db started"));
    }
}
