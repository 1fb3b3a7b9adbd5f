//! Sets routes, rules and static addresses with `ip`, whose syntax the file uses.
//!
//! Routes and rules carry keepalived's protocol number, so a removal never hits a similar one of the host.

use std::time::Duration;

use super::config::Entry;
use super::log::log;
use crate::process::script::search_path;
use crate::process::{self, ProcessExit, ProcessSpec};

const PROTOCOL: &str = "18";
const TIMEOUT: Duration = Duration::from_secs(5);

/// The entries that are in the kernel, or may be.
#[derive(Default)]
pub(super) struct Routes {
    entries: Vec<Entry>,
    /// Why some could not be added.
    pub(super) error: Option<String>,
}

impl Routes {
    /// Applies the difference.
    pub(super) async fn set(&mut self, wanted: Vec<Entry>) {
        if self.entries == wanted {
            return;
        }
        let mut old = std::mem::replace(&mut self.entries, wanted);
        old.retain(|it| !self.entries.contains(it));
        remove(&old).await;
        self.restore().await;
    }

    /// Adds what is missing.
    pub(super) async fn restore(&mut self) {
        let error = run(self.entries.iter(), "add", PROTOCOL).await;
        if let Some(text) = error.as_ref().filter(|_| error != self.error) {
            log(text);
        }
        self.error = error;
    }
}

/// Removes entries. Most failures mean that a route went with its address.
pub(super) async fn remove(entries: &[Entry]) {
    run(entries.iter().rev(), "delete", PROTOCOL).await;
}

async fn run(entries: impl Iterator<Item = &Entry>, verb: &str, protocol: &str) -> Option<String> {
    let is_v6 = |word: &str| word == "inet6" || word.matches(':').count() > 1;
    let (v6, v4): (Vec<_>, Vec<_>) =
        entries.partition(|it| it.words.split(' ').any(is_v6) && !it.words.contains("via inet6"));
    let mut error = None;
    for (family, entries) in [("-4", v4), ("-6", v6)]
        .iter()
        .filter(|it| !it.1.is_empty())
    {
        let lines: String = entries
            .iter()
            .map(|it| command(it, verb, protocol))
            .collect();
        match ip(family, lines).await {
            Some(_) if entries.len() > 1 => {
                // `ip` ends at a syntax error, and one bad line must not cost the others.
                for it in entries {
                    let why = ip(family, command(it, verb, protocol)).await;
                    error = error.or(why.map(|why| (it.words.clone(), why)));
                }
            }
            why => error = error.or(why.map(|why| (entries[0].words.clone(), why))),
        }
    }
    error.map(|(words, why)| format!("failed to {verb} '{words}': {why}"))
}

fn command(Entry { object, words }: &Entry, verb: &str, protocol: &str) -> String {
    let is_own = |it: &&str| {
        ["add", "append", "prepend"].contains(it)
            || ["inet", "inet6"].contains(it) && !words.contains("via inet")
    };
    let (own, rest): (Vec<_>, Vec<_>) = words.split(' ').partition(is_own);
    let rest = rest.join(" ");
    match (*object, verb) {
        ("address", _) => format!("address {verb} {rest}\n"),
        ("route", "add") if own.contains(&"append") => {
            format!("route append protocol {protocol} {rest}\n")
        }
        ("route", "add") => format!("route prepend protocol {protocol} {rest}\n"),
        _ => format!("{object} {verb} protocol {protocol} {rest}\n"),
    }
}

/// Returns the first error, unless it says that there was nothing to do.
async fn ip(family: &str, lines: String) -> Option<String> {
    const HARMLESS: [&str; 5] = [
        "Command failed",
        "File exists",
        "already assigned",
        "No such process",
        "answers: No such file",
    ];
    let mut spec = ProcessSpec::new("/usr/bin/env")
        .env("PATH", search_path())
        .timeout(TIMEOUT);
    spec.args = ["ip", family, "-force", "-batch", "-"]
        .map(Into::into)
        .into();
    (spec.stdin, spec.output_limit) = (Some(lines.into_bytes()), 1 << 20);
    let output = process::run(spec, std::future::pending()).await;
    match output.how {
        ProcessExit::Exited(0) => None,
        ProcessExit::Exited(_) => output
            .stderr
            .text()
            .lines()
            .find(|line| !HARMLESS.iter().any(|it| line.contains(it)))
            .map(str::to_owned),
        _ => Some("`ip` did not finish".to_owned()),
    }
}

/// Removes what `ocf:systole:Routes` has set, given as `KIND FAMILY WORDS` lines. Call it once the successors exist.
pub(super) async fn remove_inherited(state: &str) {
    for line in state.lines() {
        match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["routes", family, words] => {
                ip(family, format!("route delete protocol boot {words}\n")).await
            }
            // No selector excludes our own rule, so both go, and ours is restored.
            ["rules", family, words] => {
                ip(family, format!("rule delete {words}\n").repeat(2)).await
            }
            _ => None,
        };
    }
}
