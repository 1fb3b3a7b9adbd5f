//! What the lab's commands share: parsing the arguments, entering the namespaces, the exit status.

use std::io::{self, Write};

use clap::Parser;

use super::error::HarnessError;
use super::namespaces::{NamespaceSide, enter_namespaces};

/// Parses the arguments of the command `name`, and runs it. Returns the exit status.
pub(super) fn main<Args: Parser>(
    name: &str,
    argv: &[&str],
    run: fn(&Args) -> Result<bool, HarnessError>,
) -> u8 {
    match Args::try_parse_from(std::iter::once(&name).chain(argv)) {
        Ok(args) => run_in_namespaces(name, || run(&args)),
        Err(e) => print_usage(&e),
    }
}

/// Prints a usage error or the help text, and returns the exit status.
pub(super) fn print_usage(error: &clap::Error) -> u8 {
    drop(error.print());
    if error.use_stderr() { 64 } else { 0 }
}

/// Calls `run` in private namespaces. The exit status is 0 if it returns `true`.
pub(super) fn run_in_namespaces(
    name: &str,
    run: impl FnOnce() -> Result<bool, HarnessError>,
) -> u8 {
    let has_passed = match enter_namespaces() {
        Ok(NamespaceSide::Outside(code)) => return code,
        Ok(NamespaceSide::Inside) => run().map_err(|e| e.to_string()),
        Err(e) => Err(e.to_string()),
    };
    if let Err(e) = &has_passed {
        drop(writeln!(io::stderr(), "{name}: {e}"));
    }
    u8::from(has_passed != Ok(true))
}
