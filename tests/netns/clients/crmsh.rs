//! Sessions with Debian's unmodified crmsh: the everyday commands to set up, operate and tear down
//! a cluster. The effect of each command is verified on another host.

use std::time::Duration;

use super::lab::{Stage, on_stage};
use super::session::*;

mod configure;
mod operate;
mod shadows;

pub(crate) const SCENARIOS: &[crate::clients::Session] = &[
    ("crmsh::configure", CRM, || run(configure::play)),
    ("crmsh::operate", CRM, || run(operate::play)),
    ("crmsh::shadows", CRM, || run(shadows::play)),
];

/// Absolute path, because `crm` on `PATH` may be ours.
const CRM: &str = "/usr/sbin/crm";

/// Runs a command under a pseudo-terminal, which prompts and editors need.
const TERMINAL: &str = "python3 -c 'import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) >> 8)' ";

fn run(play: fn(&mut Session<'_>)) {
    on_stage(|stage: &Stage<'_>| {
        let mut s = Session::new(stage, &[CRM], Duration::from_secs(30));
        play(&mut s);
        s.end();
    });
}
