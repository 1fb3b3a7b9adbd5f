//! Imports crm shell files: configuration statements, possibly surrounded by script commands.

use crate::language::{
    KEYWORDS, ObjectSection as Section, Statement, SyntaxError, parse_statement, statements,
};

use super::note::{BlockSyntaxError, SourceLocation};
use super::{Source, draft::ImportBuilder, options, plugins};

/// Script commands that the import ignores. They only navigate, display or check the configuration,
/// or commit it, which the import does anyway.
const NAVIGATION_COMMANDS: &[&str] = &[
    "commit", "verify", "end", "up", "cd", "bye", "exit", "quit", "back", "ptest", "show",
    "refresh",
];

pub(super) fn read(source: &Source, builder: &mut ImportBuilder) -> Result<(), BlockSyntaxError> {
    let text = &source.text;
    let lines = LineIndex::new(text);
    let to_error = |error: SyntaxError| {
        let line = lines.line_at(error.span.start);
        let located = BlockSyntaxError::new(&source.file, line, error.message);
        match error.help {
            Some(help) => located.with_hint(help),
            None => located.with_hint("correct the line; crm configure help shows the syntax"),
        }
    };
    for mut statement in statements(text).map_err(to_error)? {
        let at = SourceLocation::new(&source.file, lines.line_at(statement.span.start));
        strip_command_prefix(&mut statement, text);
        let Some(first) = statement.words.first().map(|word| word.text.clone()) else {
            continue;
        };
        let is_statement = KEYWORDS.contains(&first.as_str())
            || matches!(first.as_str(), "collocation" | "master");
        if is_statement {
            let mut object = parse_statement(&statement).map_err(to_error)?;
            let what = format!("{first} {}", object.id());
            if object.place == Section::Node {
                builder.record_node(&object.element);
                builder.note_not_needed(
                    &at,
                    what,
                    "nodes are added by joining; their attributes are kept",
                );
            } else if object.place == Section::Property {
                options::upgrade_options(&at, &mut object.element, builder)?;
                if !object.element.has_children() {
                    continue;
                }
                builder.note_converted(&at, what.as_str(), format!("{what}, unchanged"));
            } else if !plugins::note_unsupported(&at, &object.element, builder) {
                builder.note_converted(&at, what.as_str(), format!("{what}, unchanged"));
            }
            builder.add_object(&at, object);
        } else if NAVIGATION_COMMANDS.contains(&first.as_str()) {
            builder.note_not_needed(&at, first, "the whole file is applied as one change");
        } else {
            let line: Vec<&str> = statement
                .words
                .iter()
                .map(|word| word.text.as_str())
                .collect();
            let line = line.join(" ");
            builder.note_no_equivalent(
                &at,
                line.as_str(),
                format!("not a configuration statement; run it once the cluster is up: crm {line}"),
            );
        }
    }
    Ok(())
}

/// Strips a leading `crm` and `configure` from a statement.
fn strip_command_prefix(statement: &mut Statement, text: &str) {
    let prefix_len = statement
        .words
        .iter()
        .take_while(|word| word.is("crm") || word.is("configure"))
        .count();
    let Some(word) = prefix_len
        .checked_sub(1)
        .and_then(|at| statement.words.get(at))
    else {
        return;
    };
    let from = word.span.end;
    statement.words.drain(..prefix_len);
    if let Some(word) = statement.words.first() {
        // `xml` statements are parsed from the text after their first word.
        let rest = text
            .get(word.span.end..statement.span.end)
            .unwrap_or_default();
        statement.rest = rest.trim().to_owned();
        statement.span.start = word.span.start;
    } else {
        statement.span.start = from;
    }
}

/// Index of line offsets. A file may have thousands of lines, and every statement needs its line
/// number.
struct LineIndex(Vec<usize>);

impl LineIndex {
    fn new(text: &str) -> Self {
        let ends = text.match_indices('\n').map(|(at, _)| at);
        LineIndex(ends.collect())
    }

    fn line_at(&self, byte: usize) -> u32 {
        let before = self.0.partition_point(|end| *end < byte);
        u32::try_from(before + 1).unwrap_or(u32::MAX)
    }
}
