//! Lazily built subcommands. A level's commands are registered with clap only when that level is
//! used, because building all of them takes longer than running most commands.

use clap::{ArgMatches, Command, Error, FromArgMatches, Subcommand};

/// A subcommand whose clap definition is built on demand.
#[derive(Debug)]
pub struct LazySubcommand<C>(pub C);

impl<C: FromArgMatches> FromArgMatches for LazySubcommand<C> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        C::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        self.0.update_from_arg_matches(matches)
    }
}

impl<C: Subcommand> Subcommand for LazySubcommand<C> {
    fn augment_subcommands(command: Command) -> Command {
        command.defer(C::augment_subcommands)
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        command.defer(C::augment_subcommands_for_update)
    }

    fn has_subcommand(name: &str) -> bool {
        C::has_subcommand(name)
    }
}
