//! Tab completion: commands, configured object names, agents and their parameters, and cluster
//! options.

use clap::CommandFactory;
use rustyline::{
    Context, Helper,
    completion::{Completer, Pair},
    highlight::Highlighter,
    hint::Hinter,
    validate::{ValidationContext, ValidationResult, Validator},
};

use crate::{
    args::ShellLine,
    completion::{Candidate, Names, arguments, matching, names_in, plain_candidates},
    shell::Shell,
};

/// Commands available at every level.
const GLOBAL_COMMANDS: &[&str] = &[
    "help", "up", "cd", "quit", "bye", "exit", "end", "back", "ls",
];
/// Returns the names of the configured objects.
pub(super) fn configured_names(shell: &mut Shell) -> Names {
    shell.cib().map(|cib| names_in(&cib)).unwrap_or_default()
}

/// Returns the completions that can follow these command-line words.
pub(crate) fn candidates(shell: &mut Shell, before: &[&str]) -> Vec<String> {
    // Options are not part of the command path.
    let before: Vec<&str> = before
        .iter()
        .copied()
        .filter(|word| !word.starts_with('-'))
        .collect();
    let words = ShellCompleter::new(None, configured_names(shell));
    let found = words.candidates(&before, "").into_iter();
    let found = found.map(|word| word.text);
    found
        .filter(|word| !GLOBAL_COMMANDS.contains(&word.as_str()))
        .collect()
}

/// The completer: offers the level's commands, then arguments that fit the position in the line.
pub(super) struct ShellCompleter {
    pub(super) level: Option<&'static str>,
    pub(super) names: Names,
}

impl ShellCompleter {
    /// Creates a completer for a level, with the configured names.
    pub(super) fn new(level: Option<&'static str>, names: Names) -> Self {
        Self { level, names }
    }

    /// Returns the completions of `prefix` after the words in `before`.
    fn matching(&self, before: &[&str], prefix: &str) -> Vec<Candidate> {
        matching(self.candidates(before, prefix), prefix)
    }

    fn candidates(&self, before: &[&str], prefix: &str) -> Vec<Candidate> {
        let mut command = ShellLine::command();
        command.build();
        let words: Vec<&str> = self
            .level
            .into_iter()
            .chain(before.iter().copied())
            .collect();
        let mut after = None;
        for (at, word) in words.iter().enumerate() {
            if after.is_some() {
                break;
            }
            match command.find_subcommand(word) {
                Some(found) => command = found.clone(),
                None => after = Some(at),
            }
        }
        let mut found: Vec<Candidate> = Vec::new();
        let subcommands: Vec<Candidate> = command
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(|command| {
                let about = command.get_about().map(ToString::to_string);
                Candidate::with(command.get_name(), &about.unwrap_or_default())
            })
            .collect();
        let given = &words[after.unwrap_or(words.len())..];
        if given.is_empty() {
            found.extend(subcommands.iter().cloned());
        }
        if before.is_empty() {
            found.extend(GLOBAL_COMMANDS.iter().copied().map(Candidate::bare));
        }
        if subcommands.is_empty() {
            let positional = self.resource_or_node_candidates(command.get_name(), given);
            found.extend(
                positional
                    .unwrap_or_else(|| arguments(&self.names, command.get_name(), given, prefix)),
            );
        }
        found
    }

    /// Returns candidates for positions that take only a resource or only a node.
    fn resource_or_node_candidates(&self, command: &str, given: &[&str]) -> Option<Vec<Candidate>> {
        let Names {
            nodes, resources, ..
        } = &self.names;
        match (command, given) {
            (
                "start" | "stop" | "restart" | "promote" | "demote" | "move" | "ban" | "clear"
                | "cleanup" | "manage" | "unmanage" | "trace" | "untrace",
                [],
            ) => Some(plain_candidates(resources)),
            ("move" | "ban" | "clear" | "cleanup", [_])
            | ("standby" | "online" | "ready" | "fence" | "clearstate", []) => {
                Some(plain_candidates(nodes))
            }
            _ => None,
        }
    }
}

impl Completer for ShellCompleter {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        at: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let start = line[..at]
            .trim_end_matches(|c: char| !c.is_whitespace())
            .len();
        let before: Vec<&str> = line[..start].split_whitespace().collect();
        let prefix = &line[start..at];
        let found = self.matching(&before, prefix).into_iter();
        Ok((
            start,
            found
                .map(|Candidate { text: word, .. }| {
                    // Add no space after `=` or `:`, since the word continues.
                    let end = if word.ends_with(['=', ':']) { "" } else { " " };
                    Pair {
                        replacement: format!("{word}{end}"),
                        display: word,
                    }
                })
                .collect(),
        ))
    }
}

impl Hinter for ShellCompleter {
    type Hint = String;
}

impl Highlighter for ShellCompleter {}

impl Validator for ShellCompleter {
    /// A backslash at the end continues the line.
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        Ok(if context.input().trim_end().ends_with('\\') {
            ValidationResult::Incomplete
        } else {
            ValidationResult::Valid(None)
        })
    }
}

impl Helper for ShellCompleter {}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(before: &str, prefix: &str) -> Vec<String> {
        at_level("configure", before, prefix)
    }

    fn at_level(level: &'static str, before: &str, prefix: &str) -> Vec<String> {
        let names = |all: &[&str]| all.iter().map(ToString::to_string).collect();
        let names = Names {
            all: names(&["near", "n1", "vip"]),
            nodes: names(&["n1"]),
            resources: names(&["vip"]),
        };
        let words = ShellCompleter::new(Some(level), names);
        let before: Vec<&str> = before.split_whitespace().collect();
        let found = words.matching(&before, prefix).into_iter();
        found.map(|word| word.text).collect()
    }

    #[test]
    fn candidates_depend_on_position_in_statement() {
        assert_eq!(after("", "primi"), ["primitive"]);
        assert_eq!(after("primitive", ""), [""; 0]);
        assert_eq!(after("primitive d", "o"), ["ocf:"]);
        assert_eq!(after("primitive d ocf:a:b", "me"), ["meta"]);
        assert!(after("primitive d ocf:a:b op", "").contains(&"monitor".to_owned()));
        let op = after("primitive d ocf:a:b op monitor", "ti");
        assert_eq!(op, ["timeout="]);
        let meta = after("primitive d ocf:a:b meta", "target");
        assert_eq!(meta, ["target-role="]);
        let given = after("primitive d ocf:a:b meta target-role=Stopped", "target");
        assert_eq!(given, [""; 0]);
        let role = after("primitive d ocf:a:b meta", "target-role=S");
        assert_eq!(role, ["target-role=Stopped", "target-role=Started"]);
        assert_eq!(after("property", "no-quorum"), ["no-quorum-policy="]);
        assert_eq!(after("delete", "v"), ["vip"]);
        assert_eq!(after("location l", "v"), ["vip"]);
    }

    #[test]
    fn text_completion_offers_the_shells_statements() {
        let mut expected =
            ShellCompleter::new(Some("configure"), Names::default()).matching(&[], "");
        expected.retain(|word| crate::language::KEYWORDS.contains(&word.text.as_str()));
        let offer = crate::completion::complete_in_text(&crate::cib::Cib::empty(), "", 0);
        assert_eq!(offer.words, expected);
    }

    #[test]
    fn move_completes_resource_then_node() {
        assert_eq!(at_level("resource", "move", ""), ["vip"]);
        assert_eq!(at_level("resource", "move vip", ""), ["n1"]);
        assert_eq!(at_level("node", "standby", ""), ["n1"]);
        assert_eq!(at_level("configure", "delete", "n"), ["near", "n1"]);
    }
}
