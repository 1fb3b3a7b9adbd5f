//! Adds, finds and removes routes, rules and static addresses with `ip`, whose syntax keepalived uses.

use std::time::Duration;

use crate::ocf::Env;
use crate::process::script::search_path;
use crate::process::{self, ProcessExit, ProcessOutput, ProcessSpec};

const ROUTE_TYPES: [&str; 9] = [
    "unicast",
    "local",
    "broadcast",
    "multicast",
    "throw",
    "unreachable",
    "prohibit",
    "blackhole",
    "nat",
];

/// An address, a route or a rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The object of `ip`: `address`, `route` or `rule`.
    pub object: &'static str,
    /// The arguments of `ip OBJECT add`.
    pub words: String,
}

/// A change of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Add,
    Delete,
}

impl Operation {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Delete => "delete",
        }
    }

    /// Whether a line of `ip`'s errors only says that there was nothing to do, or where it stopped.
    fn is_harmless(self, line: &str) -> bool {
        let texts = match self {
            Self::Add => ["Command failed", "File exists", "already assigned"],
            Self::Delete => ["Command failed", "No such process", "answers: No such file"],
        };
        texts.iter().any(|it| line.contains(it))
    }
}

impl Entry {
    /// Returns the address family, as an option of `ip`.
    pub(super) fn family(&self) -> &'static str {
        let is_v6 = |word: &str| word == "inet6" || word.matches(':').count() > 1;
        match self.words.split(' ').any(is_v6) && !self.words.contains("via inet6") {
            true => "-6",
            false => "-4",
        }
    }

    /// Returns the words without those that only keepalived knows.
    fn arguments(&self) -> impl Iterator<Item = &str> {
        self.words.split(' ').filter(|it| {
            let is_family = ["inet", "inet6"].contains(it) && !self.words.contains("via inet");
            !is_family && !["add", "append", "prepend"].contains(it)
        })
    }

    fn command(&self, operation: Operation, protocol: Option<&str>) -> String {
        let verb = match (self.object, operation) {
            ("route", Operation::Add) if self.words.split(' ').any(|it| it == "append") => "append",
            // A route of the host stays behind ours, and applies again when ours is gone.
            ("route", Operation::Add) => "prepend",
            _ => operation.as_str(),
        };
        let mut words = vec![self.object, verb];
        if let Some(protocol) = protocol.filter(|_| self.object != "address") {
            words.extend(["protocol", protocol]);
        }
        words.extend(self.arguments());
        words.join(" ") + "\n"
    }

    /// `ip route show` takes the words that select a route, and none of those that describe it.
    fn show_command(&self) -> String {
        let (mut words, mut selector) = (self.arguments(), vec![self.object, "show"]);
        if self.object != "route" {
            selector.extend(words);
            return selector.join(" ") + "\n";
        }
        let mut destination = None;
        while let Some(word) = words.next() {
            match word {
                "table" | "dev" | "oif" | "via" => {
                    selector.push(word);
                    selector.extend(words.find(|it| !["inet", "inet6"].contains(it)));
                }
                "to" | "onlink" => {}
                // For a route with several paths, the destination is enough.
                "nexthop" => break,
                _ if ROUTE_TYPES.contains(&word) => selector.extend(["type", word]),
                _ if destination.is_none() && is_destination(word) => destination = Some(word),
                _ => drop(words.next()),
            }
        }
        // Without a destination, `ip` fails and so finds nothing.
        selector.push("exact");
        selector.extend(destination);
        selector.join(" ") + "\n"
    }
}

fn is_destination(word: &str) -> bool {
    word == "default" || word.contains(['.', ':', '/'])
}

/// How `ip` is run.
#[derive(Debug)]
pub(crate) struct Ip<'a> {
    pub(crate) env: &'a Env,
    pub(crate) timeout: Duration,
    /// The protocol number with which routes and rules are added, and which a removal requires.
    pub(crate) protocol: Option<&'a str>,
}

impl Ip<'_> {
    /// Changes all entries that the kernel accepts.
    ///
    /// # Errors
    /// Names the first one that it rejects.
    pub(crate) async fn apply(
        &self,
        operation: Operation,
        entries: impl IntoIterator<Item = &Entry>,
    ) -> Result<(), String> {
        let (v4, v6): (Vec<_>, Vec<_>) = entries.into_iter().partition(|it| it.family() == "-4");
        let mut result = Ok(());
        for entries in [v4, v6] {
            if entries.len() > 1 && self.apply_batch(operation, &entries).await.is_ok() {
                continue;
            }
            // `ip` ends at a syntax error, and one bad line must not cost the others.
            for it in entries {
                let (verb, Entry { object, words }) = (operation.as_str(), it);
                let describe = |why| format!("failed to {verb} {object} '{words}': {why}");
                result = result.and(self.apply_batch(operation, &[it]).await.map_err(describe));
            }
        }
        result
    }

    /// Changes one or more entries of the same family in one process.
    async fn apply_batch(&self, operation: Operation, entries: &[&Entry]) -> Result<(), String> {
        let lines = entries
            .iter()
            .map(|it| it.command(operation, self.protocol));
        let output = self.run(entries[0].family(), lines.collect()).await?;
        match output
            .stderr
            .text()
            .lines()
            .find(|it| !operation.is_harmless(it))
        {
            Some(line) if output.how != ProcessExit::Exited(0) => Err(line.to_owned()),
            _ => Ok(()),
        }
    }

    /// Whether the kernel has this route or rule, or a similar one.
    ///
    /// # Errors
    /// Fails if `ip` does not finish.
    pub(super) async fn has(&self, entry: &Entry) -> Result<bool, String> {
        let output = self.run(entry.family(), entry.show_command()).await?;
        Ok(!output.stdout.text().trim().is_empty())
    }

    async fn run(&self, family: &str, lines: String) -> Result<ProcessOutput, String> {
        let mut spec = ProcessSpec::new("/usr/bin/env").timeout(self.timeout);
        spec.args = ["ip", family, "-force", "-batch", "-"]
            .map(Into::into)
            .into();
        spec.env = self
            .env
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        (spec.stdin, spec.output_limit) = (Some(lines.into_bytes()), 1 << 20);
        let output =
            process::run_action(spec.env("PATH", search_path()), std::future::pending()).await;
        match output.how {
            ProcessExit::Exited(_) => Ok(output),
            _ => Err("`ip` did not finish".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_found_by_the_words_that_select_them() {
        for (words, family, selector) in [
            (
                "src 10.0.0.1 to 10.1.0.0/16 via 10.0.0.2 onlink dev d0 metric 5",
                "-4",
                "via 10.0.0.2 dev d0 exact 10.1.0.0/16",
            ),
            (
                "inet6 blackhole default table 7",
                "-6",
                "type blackhole table 7 exact default",
            ),
            (
                "append 10.8.0.0/16 nexthop via 10.0.0.1",
                "-4",
                "exact 10.8.0.0/16",
            ),
            (
                "10.8.0.0/16 via inet6 fe80::1",
                "-4",
                "via fe80::1 exact 10.8.0.0/16",
            ),
        ] {
            let entry = Entry {
                object: "route",
                words: words.into(),
            };
            assert_eq!(entry.family(), family, "{words}");
            assert_eq!(entry.show_command(), format!("route show {selector}\n"));
        }
    }
}
