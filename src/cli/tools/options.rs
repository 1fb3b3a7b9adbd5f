//! Option parsing for the tools, and their `--help` and `--version` output.

use std::io::Write;

use crate::failure::Failure;

use super::{option_help, tool::Tool};

/// Prints the `--version` output; clients parse the second word.
pub(crate) fn version(tool: &mut Tool) -> Result<(), Failure> {
    Ok(writeln!(
        tool.out,
        "Pacemaker 3.0.2 (Systole {})",
        env!("CARGO_PKG_VERSION")
    )?)
}

/// Prints the `--help` output; clients search it for option names.
pub(crate) fn help(
    tool: &mut Tool,
    name: &str,
    what: &str,
    options: &[(char, &str, bool)],
) -> Result<(), Failure> {
    writeln!(
        tool.out,
        "{name} - {what}\n\nUsage: {name} [OPTIONS]\n\nOptions:"
    )?;
    for (short, long, value) in options {
        let short = if *short == '\0' {
            "    ".to_owned()
        } else {
            format!("-{short}, ")
        };
        let value = if *value { "=VALUE" } else { "" };
        let option = format!("{short}--{long}{value}");
        let text = option_help::option_description(name, long);
        writeln!(tool.out, "  {option:<30}  {text}")?;
    }
    Ok(())
}

/// A getopt-style option parser: supports bundled flags, `=` and unambiguous abbreviations of long
/// names.
pub(crate) struct OptionParser<'a> {
    spec: &'a [(char, &'a str, bool)],
    words: Vec<String>,
    at: usize,
    /// The value attached to an option whose value is optional.
    attached: Option<String>,
    may_have_value: &'a [&'a str],
    /// Positional arguments.
    pub(crate) free: Vec<String>,
}

impl<'a> OptionParser<'a> {
    /// `spec`: short name (or NUL), long name, whether a value follows.
    pub(crate) fn new(spec: &'a [(char, &'a str, bool)], args: &[String]) -> Self {
        OptionParser {
            spec,
            words: args.to_vec(),
            at: 0,
            attached: None,
            may_have_value: &[],
            free: Vec::new(),
        }
    }

    /// Marks options (declared without a value in `spec`) as taking an optional value, which
    /// `take_optional` returns.
    pub(crate) fn with_optional(mut self, names: &'a [&'a str]) -> Self {
        self.may_have_value = names;
        self
    }

    /// Returns the next option's long name and value.
    pub(crate) fn next(&mut self) -> Result<Option<(&'a str, String)>, Failure> {
        self.attached = None;
        while let Some(word) = self.words.get(self.at).cloned() {
            self.at += 1;
            if word == "--" {
                self.free.extend(self.words.drain(self.at..));
            } else if let Some(long) = word.strip_prefix("--") {
                return self.parse_long(long).map(Some);
            } else if let Some(short) = word.strip_prefix('-').filter(|rest| !rest.is_empty()) {
                return self.parse_short(short).map(Some);
            } else {
                self.free.push(word);
            }
        }
        Ok(None)
    }

    fn parse_long(&mut self, text: &str) -> Result<(&'a str, String), Failure> {
        let (name, value) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (text, None),
        };
        let exact = self.spec.iter().find(|(_, long, _)| *long == name);
        let similar: Vec<_> = self
            .spec
            .iter()
            .filter(|(_, long, _)| long.starts_with(name))
            .collect();
        let found = match (exact, similar.as_slice()) {
            (Some(found), _) => found,
            (None, [found]) => *found,
            _ => return Err(Failure::usage(format!("unknown option --{name}")).cure("see --help")),
        };
        match (found.2, value) {
            (true, Some(value)) => Ok((found.1, value)),
            (true, None) => Ok((found.1, self.take_value(found.1)?)),
            (false, None) => Ok((found.1, String::new())),
            (false, value) if self.may_have_value.contains(&found.1) => {
                self.attached = value;
                Ok((found.1, String::new()))
            }
            (false, Some(_)) => Err(Failure::usage(format!("--{} takes no value", found.1))),
        }
    }

    fn parse_short(&mut self, text: &str) -> Result<(&'a str, String), Failure> {
        let mut chars = text.chars();
        let name = chars.next().unwrap_or_default();
        let rest = chars.as_str();
        let Some(found) = self.spec.iter().find(|(short, _, _)| *short == name) else {
            return Err(Failure::usage(format!("unknown option -{name}")).cure("see --help"));
        };
        if !found.2 {
            if !rest.is_empty() && self.may_have_value.contains(&found.1) {
                self.attached = Some(rest.to_owned());
            } else if !rest.is_empty() {
                self.at -= 1;
                self.words[self.at] = format!("-{rest}");
            }
            return Ok((found.1, String::new()));
        }
        if rest.is_empty() {
            Ok((found.1, self.take_value(found.1)?))
        } else {
            Ok((found.1, rest.to_owned()))
        }
    }

    /// Takes the value attached to the last option.
    pub(crate) fn take_attached(&mut self) -> Option<String> {
        self.attached.take()
    }

    /// Takes the last option's optional value, attached or in the next argument.
    pub(crate) fn take_optional(&mut self) -> Option<String> {
        if let Some(attached) = self.attached.take() {
            return Some(attached);
        }
        let word = self
            .words
            .get(self.at)
            .filter(|word| !word.starts_with('-'))?
            .clone();
        self.at += 1;
        Some(word)
    }

    fn take_value(&mut self, name: &str) -> Result<String, Failure> {
        let value = self.words.get(self.at).cloned();
        self.at += 1;
        value.ok_or_else(|| Failure::usage(format!("--{name} needs a value")))
    }
}
