//! Tests unmodified Pacemaker clients against real Systole daemons. Each test runs a long scripted
//! session of Debian's programs on three hosts (network namespaces), and verifies the effect of
//! each command in the cluster.
//!
//! ```text
//! cargo test --test netns -- crmsh::                          the sessions of one client
//! cargo test --test netns -- differential::                   the comparison with Pacemaker
//! SYSTOLE_HOLD=1 cargo test --test netns -- lab::hold --nocapture     a lab for manual use
//! ```

use crate::runner::{Test, Tier};

mod agents;
mod crmsh;
mod differential;
mod drbd;
mod lab;
mod operator;
mod pcs;
mod session;
mod stacks;

/// A session: its name, the required paths (space-separated), and a function that panics on
/// failure.
type Session = (&'static str, &'static str, fn());

/// Database servers and Pacemaker run as their own users, and crmsh and pcs need files of those
/// users. A single-user namespace does not have them.
const NEED_ROOT: [&str; 5] = [
    "agents::",
    "stacks::",
    "crmsh::",
    "pcs::",
    "differential::sequences",
];

pub(crate) fn tests() -> Vec<Test> {
    let test = |(name, paths, run): Session| Test {
        paths,
        needs_root: NEED_ROOT.iter().any(|prefix| name.starts_with(prefix)),
        // It runs four clusters at once.
        runs_alone: name == "differential::sequences",
        ..Test::new((name, run))
    };
    let sessions = [
        crmsh::SCENARIOS,
        pcs::SCENARIOS,
        agents::SCENARIOS,
        drbd::SCENARIOS,
        operator::SCENARIOS,
        differential::SCENARIOS,
    ];
    let mut tests: Vec<Test> = sessions.concat().into_iter().map(test).collect();
    tests.extend(stacks::SCENARIOS.iter().map(|it| Test {
        tier: Tier::Stacks,
        runs_alone: true,
        ..test(*it)
    }));
    tests.push(Test {
        tier: Tier::Manual("SYSTOLE_HOLD"),
        ..Test::new(("lab::hold", lab::hold))
    });
    tests
}
