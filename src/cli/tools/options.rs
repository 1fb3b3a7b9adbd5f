//! Option parsing for the tools, and their `--help` and `--version` output.

use std::io::Write;

use crate::failure::Failure;

use super::{option_help, tool::Tool};

/// An option: its short name (NUL if it has none), its long name, and whether it takes a value.
type OptionSpec<'a> = (char, &'a str, bool);

/// Options that every tool with `--output-as` has.
const OUTPUT_OPTIONS: &[OptionSpec<'static>] =
    &[('\0', "output-to", true), ('\0', "text-fancy", false)];

/// Returns the implied options: those that a tool accepts without declaring them in `spec`.
fn implied_options(spec: &[OptionSpec<'_>]) -> Vec<OptionSpec<'static>> {
    let declares = |name: &str| spec.iter().any(|(_, long, _)| *long == name);
    let mut implied = Vec::new();
    if declares("help") && !spec.iter().any(|(short, ..)| *short == 'h') {
        implied.push(('h', "help", false));
    }
    if declares("output-as") {
        implied.extend(OUTPUT_OPTIONS.iter().filter(|(_, long, _)| !declares(long)));
    }
    implied
}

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
    for (short, long, value) in options.iter().chain(&implied_options(options)) {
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
    /// The long names of the options that `next` has returned.
    given: Vec<&'a str>,
    /// Positional arguments.
    pub(crate) free: Vec<String>,
}

impl<'a> OptionParser<'a> {
    /// Each entry of `spec` holds an option's short name (NUL if it has none), its long name, and
    /// whether it takes a value.
    pub(crate) fn new(spec: &'a [(char, &'a str, bool)], args: &[String]) -> Self {
        OptionParser {
            spec,
            words: args.to_vec(),
            at: 0,
            attached: None,
            may_have_value: &[],
            given: Vec::new(),
            free: Vec::new(),
        }
    }

    /// Marks options as taking an optional value, which `take_optional` returns. These options must
    /// be declared without a value in `spec`.
    pub(crate) fn with_optional(mut self, names: &'a [&'a str]) -> Self {
        self.may_have_value = names;
        self
    }

    /// Returns the next option's long name and value.
    pub(crate) fn next(&mut self) -> Result<Option<(&'a str, String)>, Failure> {
        loop {
            match self.next_option()? {
                // There is only one text layout.
                Some(("text-fancy", _)) => {}
                option => {
                    self.given.extend(option.as_ref().map(|(name, _)| *name));
                    return Ok(option);
                }
            }
        }
    }

    /// Returns the long names of the options parsed so far, in command-line order.
    pub(crate) fn given(&self) -> &[&'a str] {
        &self.given
    }

    fn next_option(&mut self) -> Result<Option<(&'a str, String)>, Failure> {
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
        let found = self.find_long(name)?;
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

    /// Resolves a long name or its abbreviation.
    fn find_long(&self, name: &str) -> Result<OptionSpec<'a>, Failure> {
        // Pacemaker's tools split their help into groups, such as `--help-output`.
        let name = if name.starts_with("help-") {
            "help"
        } else {
            name
        };
        let implied: Vec<OptionSpec<'a>> = implied_options(self.spec);
        if let Some(found) = self.spec.iter().chain(&implied).find(|it| it.1 == name) {
            return Ok(*found);
        }
        // Try the declared options first, so that an implied option cannot make an abbreviation
        // ambiguous.
        for options in [self.spec, implied.as_slice()] {
            let mut similar = options.to_vec();
            similar.retain(|(_, long, _)| long.starts_with(name));
            // An option with several short names has one entry per short name, so deduplicate.
            similar.sort_by_key(|(_, long, _)| *long);
            similar.dedup_by_key(|(_, long, _)| *long);
            match similar[..] {
                [] => {}
                [found] => return Ok(found),
                _ => {
                    let names: Vec<&str> = similar.iter().map(|(_, long, _)| *long).collect();
                    return Err(Failure::usage(format!("ambiguous option --{name}"))
                        .with_hint(format!("use one of --{}", names.join(", --"))));
                }
            }
        }
        Err(Failure::usage(format!("unknown option --{name}")).with_hint("see --help"))
    }

    fn parse_short(&mut self, text: &str) -> Result<(&'a str, String), Failure> {
        let mut chars = text.chars();
        let name = chars.next().unwrap_or_default();
        let rest = chars.as_str();
        let implied = implied_options(self.spec);
        let mut known = self.spec.iter().copied().chain(implied);
        let Some(found) = known.find(|(short, _, _)| *short == name) else {
            return Err(Failure::usage(format!("unknown option -{name}")).with_hint("see --help"));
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

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: &[OptionSpec<'static>] = &[
        ('?', "help", false),
        ('q', "quiet", false),
        ('G', "query", false),
        ('Q', "quiet", false),
        ('\0', "output-as", true),
    ];

    fn parse(word: &str) -> Result<&'static str, String> {
        let option = OptionParser::new(OPTIONS, &[word.to_owned()]).next();
        let option = option.map_err(|failure| failure.message)?;
        Ok(option.map_or("", |(name, _)| name))
    }

    #[test]
    fn resolves_abbreviations() {
        assert_eq!(parse("--qui"), Ok("quiet"));
        assert_eq!(parse("--qu"), Err("ambiguous option --qu".to_owned()));
        assert_eq!(parse("--x"), Err("unknown option --x".to_owned()));
        assert_eq!(parse("--output=xml"), Ok("output-as"));
        assert_eq!(parse("--output-t=-"), Ok("output-to"));
    }

    #[test]
    fn accepts_every_form_of_help() {
        for word in ["-h", "-?", "--help-output", "--he"] {
            assert_eq!(parse(word), Ok("help"), "{word}");
        }
    }
}
