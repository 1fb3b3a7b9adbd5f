//! Conclusions from the ledger and from the text of `crm status`. Pure.

use systole_lab::ledger::{Entry, Ledger, Run, Span, State, format_line};

/// The services of every cell: an OCF resource, a systemd unit and a promotable clone.
pub(crate) const SERVICES: [&str; 3] = ["app", "unit", "db"];
/// How long `host/writer.py` keeps writing after it is asked to stop, in microseconds.
const FLUSH_US: u64 = 1_000_000;

/// Whether a process in this state provides its service, so that there must be no second one.
pub(crate) fn is_serving(run: &Run, state: State) -> bool {
    run.service != "db" || state == State::Promoted
}

/// Describes each time that two processes provided the same service.
pub(crate) fn overlaps(ledger: &Ledger) -> Vec<String> {
    let mut spans: Vec<(&Run, &Span)> = Vec::new();
    for run in ledger.runs() {
        let serving = run.spans.iter().filter(|it| is_serving(run, it.state));
        spans.extend(serving.map(|span| (run, span)));
    }
    let mut found = Vec::new();
    for (at, (run, span)) in spans.iter().enumerate() {
        for (other, other_span) in &spans[at + 1..] {
            let from_us = span.from_us.max(other_span.from_us);
            let until_us = span.until_us.min(other_span.until_us);
            if run.service == other.service && from_us < until_us {
                found.push(format!(
                    "{} ran on {} and {} for {} ms from {} s",
                    run.service,
                    run.host,
                    other.host,
                    (until_us - from_us) / 1000,
                    from_us / 1_000_000
                ));
            }
        }
    }
    found
}

/// Returns the present history of a process of which `earlier` is a copy.
pub(crate) fn current<'a>(ledger: &'a Ledger, earlier: &Run) -> &'a Run {
    let identity = |it: &Run| (it.host.clone(), it.service.clone(), it.spans[0].from_us);
    let mut runs = ledger.runs().filter(|it| !it.spans.is_empty());
    runs.find(|it| identity(it) == identity(earlier)).unwrap()
}

/// Whether a process still wrote at `at_us`, and has not been demoted since `earlier`.
pub(crate) fn is_undisturbed(ledger: &Ledger, earlier: &Run, at_us: u64) -> bool {
    let run = current(ledger, earlier);
    let was_promoted = earlier.spans.last().unwrap().state == State::Promoted;
    run.stopping_us.is_none()
        && run.spans.last().unwrap().until_us >= at_us
        && !(was_promoted && run.spans.len() > earlier.spans.len())
}

/// Whether a process was asked to stop, and had the time to finish.
pub(crate) fn has_stopped_cleanly(run: &Run) -> bool {
    let last_us = run.spans.last().unwrap().until_us;
    run.stopping_us.is_some_and(|it| last_us >= it + FLUSH_US)
}

/// Whether the text of `crm status` draws attention to anything.
pub(crate) fn shows_problem(status: &str) -> bool {
    let alarms = [
        "Problems:",
        "WITHOUT quorum",
        "BLOCKED",
        "UNCLEAN",
        "DEGRADED",
        "WARNING",
    ];
    alarms.iter().any(|alarm| status.contains(alarm))
}

/// Panics unless overlaps, demotions and kills are found in a small ledger.
pub(crate) fn check() {
    let (started, promoted) = (Entry::Tick(State::Started), Entry::Tick(State::Promoted));
    let mut ledger = Ledger::default();
    let add = |ledger: &mut Ledger, lines: &[(u64, &str, Entry)]| {
        for &(at_s, host, entry) in lines {
            let line = format_line(at_s * 1_000_000, host, "db", 1, entry);
            ledger.add_lines(&line).unwrap();
        }
    };
    let both = [(1, "a", promoted), (1, "b", started), (2, "b", started)];
    add(&mut ledger, &both);
    let first = ledger.runs().next().unwrap().clone();
    add(&mut ledger, &[(3, "b", promoted), (3, "a", promoted)]);
    assert!(overlaps(&ledger).is_empty() && is_undisturbed(&ledger, &first, 3_000_000));
    assert!(!is_undisturbed(&ledger, &first, 4_000_000));
    add(&mut ledger, &[(4, "a", promoted), (5, "b", promoted)]);
    assert_eq!(
        overlaps(&ledger),
        ["db ran on a and b for 1000 ms from 3 s"]
    );
    add(&mut ledger, &[(5, "a", started)]);
    assert!(!is_undisturbed(&ledger, &first, 4_000_000));
    add(&mut ledger, &[(6, "a", Entry::Stopping), (6, "a", started)]);
    assert!(!has_stopped_cleanly(current(&ledger, &first)));
    add(&mut ledger, &[(7, "a", started)]);
    assert!(has_stopped_cleanly(current(&ledger, &first)));
}
