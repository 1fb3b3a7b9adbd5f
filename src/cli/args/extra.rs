//! Arguments that were added to released commands. The library exports the command enums, so they
//! cannot gain fields. These arguments are declared on the enum variants and parsed separately.

use clap::{Arg, ArgAction, ArgMatches};

const JSON: &str = "extra-json";
const ALL_NODES: &str = "extra-all-nodes";
const SAFE: &str = "extra-safe";
const MORE_WORDS: &str = "extra-words";

/// The values of the added arguments.
#[derive(Debug, Default)]
pub(crate) struct ExtraArgs {
    /// Whether `--json` was given.
    pub(crate) json: bool,
    /// Whether `--all` was given.
    pub(crate) all_nodes: bool,
    /// Whether `--safe` was given.
    pub(crate) safe: bool,
    /// The positional arguments that follow those of the enum variant.
    pub(crate) words: Vec<String>,
}

impl ExtraArgs {
    /// Reads the arguments of the innermost subcommand.
    pub(crate) fn from_matches(mut matches: &ArgMatches) -> Self {
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        // Looking up an argument that the command does not declare may be an error.
        let is_set = |id: &str| matches!(matches.try_get_one::<bool>(id), Ok(Some(true)));
        let words = matches.try_get_many::<String>(MORE_WORDS).ok().flatten();
        ExtraArgs {
            json: is_set(JSON),
            safe: is_set(SAFE),
            all_nodes: is_set(ALL_NODES),
            words: words.into_iter().flatten().cloned().collect(),
        }
    }
}

/// Declares `--json`.
pub(super) fn json() -> Arg {
    Arg::new(JSON)
        .long("json")
        .action(ArgAction::SetTrue)
        .help("Print JSON")
}

/// Declares `--safe`.
pub(super) fn safe() -> Arg {
    Arg::new(SAFE)
        .long("safe")
        .action(ArgAction::SetTrue)
        .help("Refuse if a service could not continue elsewhere")
}

/// Declares `--all`.
pub(super) fn all_nodes() -> Arg {
    Arg::new(ALL_NODES)
        .long("all")
        .action(ArgAction::SetTrue)
        .help("All cluster nodes")
}

/// Declares further positional arguments. The first of them is at `position`, counted from 1.
pub(super) fn more_words(position: usize, name: &'static str, help: &'static str) -> Arg {
    Arg::new(MORE_WORDS)
        .index(position)
        .num_args(1..)
        .action(ArgAction::Append)
        .value_name(name)
        .help(help)
}
