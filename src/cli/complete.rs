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
    cib::{
        Cib,
        config::{device, options::OPTIONS},
    },
    ops::agents,
    terms::Standard,
    xml::{self, Element, Limits},
};

use super::{args::Line, out::visible, shell::Shell, show::daemon::parameters};

mod candidate;
mod text;

pub use candidate::Candidate;
pub use text::{Offer, in_text};

/// Commands available at every level.
pub(super) const EVERYWHERE: &[&str] = &[
    "help", "up", "cd", "quit", "bye", "exit", "end", "back", "ls",
];
/// Keywords that start a section of a resource definition.
const PARTS: [&str; 4] = ["params", "meta", "op", "utilization"];
/// Help texts for `PARTS`.
const OF_PARTS: [&str; 4] = [
    "parameters passed to the agent",
    "how the cluster manages the resource",
    "an operation, with its interval and timeout",
    "node capacity that the resource requires",
];
/// Resource operations and their help texts.
const OPERATIONS: [(&str, &str); 6] = [
    ("monitor", "check whether the resource is running"),
    ("start", "start the resource"),
    ("stop", "stop the resource"),
    ("promote", "promote the instance"),
    ("demote", "demote the instance"),
    ("notify", "notify the instance about its peers"),
];

/// Ids and names that can be completed.
#[derive(Debug, Default)]
pub(super) struct Names {
    all: Vec<String>,
    nodes: Vec<String>,
    resources: Vec<String>,
}

/// Returns the names of the configured objects.
pub(super) fn names(shell: &mut Shell) -> Names {
    shell.cib().map(|cib| names_in(&cib)).unwrap_or_default()
}

fn names_in(cib: &Cib) -> Names {
    let of = |sections: &[&str]| named(cib.configuration(), sections);
    Names {
        all: of(&["resources", "nodes", "constraints", "tags"]),
        nodes: of(&["nodes"]),
        resources: of(&["resources"]),
    }
}

fn named(configuration: Option<&Element>, sections: &[&str]) -> Vec<String> {
    let configuration = configuration.into_iter().flat_map(Element::children);
    let mut found: Vec<String> = configuration
        .filter(|section| sections.contains(&section.tag()))
        .flat_map(Element::descendants)
        .filter(|element| {
            matches!(
                element.tag(),
                "primitive" | "group" | "clone" | "master" | "bundle" | "template" | "node" | "tag"
            ) || element.tag().starts_with("rsc_")
        })
        .filter_map(|element| element.get("uname").or_else(|| element.id()))
        // Skip names with control characters: they cannot be typed, and a terminal would interpret
        // them.
        .filter(|name| visible(name) == *name)
        .map(str::to_owned)
        .collect();
    found.sort();
    found.dedup();
    found
}

/// Returns the completions that can follow these command-line words.
pub(crate) fn candidates(shell: &mut Shell, before: &[&str]) -> Vec<String> {
    // Options are not part of the command path.
    let before: Vec<&str> = before
        .iter()
        .copied()
        .filter(|word| !word.starts_with('-'))
        .collect();
    let words = Words::new(None, names(shell));
    let found = words.candidates(&before, "").into_iter();
    let found = found.map(|word| word.text);
    found
        .filter(|word| !EVERYWHERE.contains(&word.as_str()))
        .collect()
}

/// The completer: offers the level's commands, then arguments that fit the position in the line.
pub(super) struct Words {
    pub(super) level: Option<&'static str>,
    pub(super) names: Names,
}

impl Words {
    /// Creates a completer for a level, with the configured names.
    pub(super) fn new(level: Option<&'static str>, names: Names) -> Self {
        Self { level, names }
    }

    /// Returns the completions of the prefix `begun`.
    fn fitting(&self, before: &[&str], begun: &str) -> Vec<Candidate> {
        let mut found = self.candidates(before, begun);
        if let Some((name, _)) = begun.split_once('=') {
            let is_meant = |word: &&Candidate| word.text.strip_suffix('=') == Some(name);
            found = found
                .iter()
                .filter(is_meant)
                .flat_map(Candidate::chosen)
                .collect();
        }
        found.retain(|word| word.text.starts_with(begun));
        found
    }

    fn candidates(&self, before: &[&str], begun: &str) -> Vec<Candidate> {
        let mut command = Line::command();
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
            found.extend(EVERYWHERE.iter().copied().map(Candidate::bare));
        }
        if subcommands.is_empty() {
            let of_place = self.of_kind(command.get_name(), given);
            let of_place = of_place.or_else(|| of_place_in(command.get_name(), given, begun));
            found.extend(of_place.unwrap_or_else(|| bare(&self.names.all)));
        }
        found
    }

    /// Returns candidates for positions that take only a resource or only a node.
    fn of_kind(&self, command: &str, given: &[&str]) -> Option<Vec<Candidate>> {
        let Names {
            nodes, resources, ..
        } = &self.names;
        match (command, given) {
            (
                "start" | "stop" | "restart" | "promote" | "demote" | "move" | "ban" | "clear"
                | "cleanup" | "manage" | "unmanage" | "trace" | "untrace",
                [],
            ) => Some(bare(resources)),
            ("move" | "ban" | "clear" | "cleanup", [_])
            | ("standby" | "online" | "ready" | "fence" | "clearstate", []) => Some(bare(nodes)),
            _ => None,
        }
    }
}

fn bare(names: &[String]) -> Vec<Candidate> {
    names.iter().map(Candidate::bare).collect()
}

/// Returns candidates for a position in a statement; `None` where configured names apply.
fn of_place_in(statement: &str, given: &[&str], begun: &str) -> Option<Vec<Candidate>> {
    let parts = || {
        let parts = PARTS.iter().zip(OF_PARTS);
        parts.map(|(part, help)| Candidate::with(*part, help))
    };
    match statement {
        "property" => Some(described(parameters(OPTIONS))),
        "get_property" => {
            let mut found = described(parameters(OPTIONS));
            for word in &mut found {
                word.text.truncate(word.text.len() - 1);
            }
            Some(found)
        }
        "rsc_defaults" => Some(metas()),
        "op_defaults" => Some(of_operations()),
        "primitive" | "rsc_template" => match given {
            [] => Some(Vec::new()),
            [_] => Some(agents(begun)),
            [_, agent, rest @ ..] => {
                let mut found = match rest.iter().rev().find(|word| PARTS.contains(word)) {
                    Some(&"params") => params(agent),
                    Some(&"meta") => metas(),
                    Some(&"op") if rest.last() == Some(&"op") => {
                        let operations = OPERATIONS.iter();
                        let words = operations.map(|(name, help)| Candidate::with(*name, help));
                        return Some(words.collect());
                    }
                    Some(&"op") => of_operations(),
                    _ => Vec::new(),
                };
                let is_given = |word: &Candidate| {
                    word.text.ends_with('=') && rest.iter().any(|it| it.starts_with(&word.text))
                };
                found.retain(|word| rest.contains(&"op") || !is_given(word));
                found.extend(parts());
                Some(found)
            }
        },
        "group" | "clone" | "ms" => match given.iter().rev().find(|word| PARTS.contains(word)) {
            Some(&"meta") => Some(metas()),
            _ => None,
        },
        "info" | "validate" | "list" => Some(agents(begun)),
        _ => None,
    }
}

/// Completes the agent class first, then full agent names.
fn agents(begun: &str) -> Vec<Candidate> {
    let of = |class: &str, provider: Option<&str>| -> Vec<Candidate> {
        let kind = match provider {
            Some(provider) => format!("{class}:{provider}"),
            None => class.to_owned(),
        };
        let types = agents::of(class, provider).unwrap_or_default();
        let names = types.into_iter().map(|it| format!("{kind}:{it}"));
        names.map(Candidate::bare).collect()
    };
    match begun.split(':').collect::<Vec<_>>().as_slice() {
        ["ocf", provider, _] => of("ocf", Some(provider)),
        ["ocf", _] => {
            let providers = agents::ocf_providers();
            let names = providers.iter().map(|it| format!("ocf:{it}:"));
            names.map(Candidate::bare).collect()
        }
        [class @ ("stonith" | "systemd" | "lsb" | "service"), _] => of(class, None),
        _ => [
            ("ocf:", "OCF resource agents"),
            ("stonith:", "fence agents"),
            ("systemd:", "systemd units"),
            ("lsb:", "init scripts"),
        ]
        .map(|(class, help)| Candidate::with(class, help))
        .into(),
    }
}

/// Returns the parameters of an agent.
fn params(agent: &str) -> Vec<Candidate> {
    let standard = Standard::of(agent.split(':').next().unwrap_or_default());
    // Init scripts and units take no parameters, and init scripts may do anything when asked for
    // metadata.
    if !matches!(standard, Standard::Ocf | Standard::Stonith) {
        return Vec::new();
    }
    // Completion ignores errors.
    let text = agents::metadata(agent).map(|(_, text)| text);
    let root = xml::parse(text.unwrap_or_default().as_bytes(), &Limits::METADATA);
    let root = root.ok();
    let own = root.iter().filter_map(|root| root.child("parameters"));
    let own = own.flat_map(|it| it.children_named("parameter"));
    let mut found = described(own.cloned());
    if standard == Standard::Stonith {
        let mut of_all = described(parameters(device::PARAMETERS));
        of_all.retain(|word| found.iter().all(|it| it.text != word.text));
        found.extend(of_all);
    }
    found
}

/// Converts metadata parameters to candidates.
fn described(parameters: impl Iterator<Item = Element>) -> Vec<Candidate> {
    parameters
        .filter_map(|it| Candidate::of_parameter(&it))
        .collect()
}

/// Returns the resource meta attributes.
fn metas() -> Vec<Candidate> {
    described(crate::show::resource_options::meta_attributes())
}

/// Returns the attributes of an operation.
fn of_operations() -> Vec<Candidate> {
    let word = |name: &str, help: &str, default: Option<&str>, unit, values: &[&str]| Candidate {
        text: format!("{name}="),
        help: help.to_owned(),
        default: default.map(str::to_owned),
        unit,
        values: values.iter().map(ToString::to_string).collect(),
        required: false,
    };
    let on_fail = [
        "ignore", "block", "demote", "stop", "restart", "fence", "standby",
    ];
    let roles = ["Started", "Stopped", "Promoted", "Unpromoted"];
    vec![
        word(
            "interval",
            "how often the operation runs; 0 means once",
            Some("0s"),
            Some("s"),
            &[],
        ),
        word(
            "timeout",
            "maximum duration of the operation",
            Some("20s"),
            Some("s"),
            &[],
        ),
        word(
            "on-fail",
            "recovery action if the operation fails",
            Some("restart"),
            None,
            &on_fail,
        ),
        word(
            "role",
            "run the operation only in this role",
            None,
            None,
            &roles,
        ),
        word(
            "enabled",
            "whether the operation is enabled",
            Some("true"),
            None,
            &["true", "false"],
        ),
    ]
}

impl Completer for Words {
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
        let begun = &line[start..at];
        let found = self.fitting(&before, begun).into_iter();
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

impl Hinter for Words {
    type Hint = String;
}

impl Highlighter for Words {}

impl Validator for Words {
    /// A backslash at the end continues the line.
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        Ok(if context.input().trim_end().ends_with('\\') {
            ValidationResult::Incomplete
        } else {
            ValidationResult::Valid(None)
        })
    }
}

impl Helper for Words {}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(before: &str, begun: &str) -> Vec<String> {
        at_level("configure", before, begun)
    }

    fn at_level(level: &'static str, before: &str, begun: &str) -> Vec<String> {
        let names = |all: &[&str]| all.iter().map(ToString::to_string).collect();
        let names = Names {
            all: names(&["near", "n1", "vip"]),
            nodes: names(&["n1"]),
            resources: names(&["vip"]),
        };
        let words = Words::new(Some(level), names);
        let before: Vec<&str> = before.split_whitespace().collect();
        let found = words.fitting(&before, begun).into_iter();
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
    fn move_completes_resource_then_node() {
        assert_eq!(at_level("resource", "move", ""), ["vip"]);
        assert_eq!(at_level("resource", "move vip", ""), ["n1"]);
        assert_eq!(at_level("node", "standby", ""), ["n1"]);
        assert_eq!(at_level("configure", "delete", "n"), ["near", "n1"]);
    }
}
