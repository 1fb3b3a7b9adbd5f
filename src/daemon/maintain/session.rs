//! One request of `systole maintain`, from the queue to the end of its turn.

use std::ffi::OsString;
use std::io::Write as _;
use std::time::Duration;

use systole_admin::access::Access;
use systole_admin::analysis::maintenance::Survey;
use systole_admin::failure::Failure;
use systole_admin::ops::maintenance::{
    Aftermath, Halt, Phase, Request, Round, Turn, recorded_round, write_round,
};
use systole_admin::out::OutputWriter;
use systole_admin::waiting::InterruptibleWait;

use super::host;
use crate::clock::{Mono, wall_s};
use crate::runtime::boot_id;
use crate::terms::{CrmExit, span};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a write is repeated. The command may have restarted the daemon.
const WRITE_LIMIT_MS: u64 = 120_000;
/// How long a reboot waits for another node that has failed during the command.
const REBOOT_WAIT_MS: u64 = 30_000;

/// Changes the round, again if another node has changed it first or no leader responds.
pub(super) fn update<T>(
    access: &mut dyn Access,
    change: impl Fn(&mut Round) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let deadline = Mono::now().plus(WRITE_LIMIT_MS);
    loop {
        let written = match access.cib() {
            Ok(cib) => {
                let mut round = recorded_round(&cib)?;
                let result = change(&mut round)?;
                write_round(access, &cib, &round).map(|()| result)
            }
            Err(failure) => Err(failure),
        };
        let is_final = |it: &Failure| {
            [CrmExit::INSUFFICIENT_PRIV, CrmExit::CONFIG].contains(&it.exit)
                || Mono::now() >= deadline
        };
        match written {
            Err(failure) if !is_final(&failure) => std::thread::sleep(POLL_INTERVAL),
            result => return result,
        }
    }
}

fn halted(halt: &Halt, exit: CrmExit) -> Failure {
    Failure::new(exit, halt.describe()).with_hint(halt.remedy())
}

/// Whether a turn includes a reboot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reboot {
    No,
    AfterCommand,
}

/// A client of the round. It holds its node's lock.
pub(super) struct Session<'a> {
    access: &'a mut dyn Access,
    request: Request,
    began: Mono,
    last_shown: String,
}

impl<'a> Session<'a> {
    pub(super) fn new(access: &'a mut dyn Access, request: Request) -> Self {
        Self {
            access,
            request,
            began: Mono::now(),
            last_shown: String::new(),
        }
    }

    /// Takes a turn, and returns the last line of output. After an early return, the daemon gives
    /// up the request.
    pub(super) fn run(&mut self, command: &[OsString], reboot: Reboot) -> Result<String, Failure> {
        let request = self.request.clone();
        update(self.access, |round| {
            (round.join(request.clone(), wall_s())).map_err(|it| halted(&it, CrmExit::UNSATISFIED))
        })?;
        let is_drained = |round: &Round| {
            let turn = own_turn(round, &request)?;
            (turn.phase == Phase::Drained).then_some(())
        };
        self.wait_for(is_drained, "the command has not run")?;
        self.enter(Phase::Running)?;
        if !command.is_empty() {
            self.show(Phase::Running.as_str());
        }
        host::run(command).map_err(|why| self.fail(&why, Aftermath::Drained))?;
        if reboot == Reboot::AfterCommand {
            return self.reboot();
        }
        self.enter(Phase::Returning)?;
        let finished = |round: &Round| {
            let finished = round.finished.get(&request.node)?;
            (finished.id == request.id).then(|| finished.describe())
        };
        let result = self.wait_for(finished, "the cluster completes the turn by itself")?;
        Ok(format!("{}: {result}", request.node))
    }

    fn reboot(&mut self) -> Result<String, Failure> {
        let deadline = Mono::now().plus(REBOOT_WAIT_MS);
        while let Some(why) = self.reboot_obstacle() {
            if Mono::now() >= deadline {
                let why = format!("the command succeeded, but a reboot is unsafe: {why}");
                return Err(self.fail(&why, Aftermath::InService));
            }
            self.show(&format!("waiting to reboot: {why}"));
            std::thread::sleep(POLL_INTERVAL);
        }
        let turn = self.enter(Phase::Rebooting(boot_id()))?;
        // The reboot may end this process before it can print.
        self.show(&format!("rebooting; so far {}", turn.describe_outages()));
        host::reboot().map_err(|why| self.fail(&why, Aftermath::Drained))?;
        Ok(format!(
            "{}: the turn ends when this node is ready again; see `systole maintain --status`",
            self.request.node
        ))
    }

    fn reboot_obstacle(&mut self) -> Option<String> {
        match self.access.whole() {
            Ok((cib, Some(cluster))) if cluster.quorate => {
                Survey::new(&cib, &cluster).shutdown_obstacle(&self.request.node)
            }
            Ok(_) => Some("this node has no quorum".into()),
            Err(failure) => Some(failure.message),
        }
    }

    fn enter(&mut self, phase: Phase) -> Result<Turn, Failure> {
        update(self.access, |round| {
            let turn = own_turn(round, &self.request).cloned();
            let turn = turn.ok_or_else(|| dropped(round, &self.request))?;
            round.enter(phase.clone());
            Ok(turn)
        })
    }

    /// Stops the round, and returns the error for the operator.
    fn fail(&mut self, why: &str, aftermath: Aftermath) -> Failure {
        let recorded = update(self.access, |round| {
            if own_turn(round, &self.request).is_some() {
                round.fail(why, aftermath);
            }
            Ok(round.halt.clone().filter(|it| it.why == why))
        });
        match recorded {
            Ok(Some(halt)) => halted(&halt, CrmExit::ERROR),
            Ok(None) | Err(_) => Failure::new(CrmExit::ERROR, why),
        }
    }

    /// Shows the progress until `outcome` has a result. `otherwise` is the hint for an early end.
    fn wait_for<T>(
        &mut self,
        outcome: impl Fn(&Round) -> Option<T>,
        otherwise: &str,
    ) -> Result<T, Failure> {
        let waiting = InterruptibleWait::begin();
        let (mut last_step, mut deadline) = (None, Mono::now().plus(self.request.timeout_ms));
        loop {
            match self.access.cib().and_then(|cib| recorded_round(&cib)) {
                Ok(round) => {
                    if let Some(result) = outcome(&round) {
                        return Ok(result);
                    }
                    let text = progress(&round, &self.request);
                    self.show(&text.ok_or_else(|| dropped(&round, &self.request))?);
                    let turn = round.turn.as_ref();
                    let step = turn.map(|it| (it.request.id.clone(), it.phase.clone()));
                    if step != last_step {
                        // The leader limits each phase, and a new leader starts again.
                        let limit = turn.map(|it| it.request.timeout_ms.saturating_mul(2));
                        deadline = Mono::now().plus(limit.unwrap_or(self.request.timeout_ms));
                        last_step = step;
                    }
                }
                Err(failure) => self.show(&format!("waiting: {}", failure.message)),
            }
            if Mono::now() >= deadline {
                let waited = span::readable(Mono::now().since(self.began) / 1000 * 1000);
                let message = format!("gave up after {waited} while {}", self.last_shown);
                return Err(Failure::new(CrmExit::TIMEOUT, message).with_hint(otherwise));
            }
            (waiting.pause(POLL_INTERVAL)).map_err(|it| it.with_hint(otherwise))?;
        }
    }

    /// Prints a line if it is new, also to a log. A closed stream does not end the turn.
    fn show(&mut self, text: &str) {
        if self.last_shown != text {
            let seconds = Mono::now().since(self.began) / 1000;
            let mut errors = OutputWriter::from_stream(std::io::stderr());
            let _ = writeln!(errors, "{seconds:>4} s  {text}");
            text.clone_into(&mut self.last_shown);
        }
    }
}

fn own_turn<'r>(round: &'r Round, request: &Request) -> Option<&'r Turn> {
    round.turn.as_ref().filter(|it| it.request.id == request.id)
}

/// Describes how far a request has come; `None` if the round no longer has it.
fn progress(round: &Round, request: &Request) -> Option<String> {
    if let Some(turn) = own_turn(round, request) {
        return Some(turn.request.describe(turn.phase.as_str()));
    }
    let waiting = round.waiting.iter().find(|it| it.id == request.id)?;
    Some(match &round.turn {
        Some(it) => format!("waiting: {} is {}", it.request.node, it.phase.as_str()),
        None => waiting.describe("waiting for the turn"),
    })
}

/// Explains why the round no longer has a request.
fn dropped(round: &Round, request: &Request) -> Failure {
    match &round.halt {
        Some(halt) if halt.node == request.node => halted(halt, CrmExit::ERROR),
        Some(halt) => halted(halt, CrmExit::UNSATISFIED),
        None => Failure::new(CrmExit::UNSATISFIED, "the cluster has dropped the request")
            .with_hint("this node was offline, or the round has stopped; see `crm status`"),
    }
}
