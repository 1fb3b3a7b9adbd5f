//! User-facing errors: a message, the offending source span, a hint and the exit code.

use std::{fmt, io::stderr, ops::Range};

use miette::{Diagnostic, GraphicalReportHandler, GraphicalTheme, LabeledSpan, SourceCode};

use super::{
    out::{OutputWriter, escape_controls, mask_controls},
    terminal,
};
use crate::{cib, language::SyntaxError, terms::CrmExit};

/// Width of the source excerpt when the output is not a terminal.
const DEFAULT_EXCERPT_WIDTH: usize = 100;
/// Length in bytes above which a source line is not shown in full.
const MAX_EXCERPT_LINE: usize = 1000;

/// The error of a rejected or failed command.
#[derive(Debug, Clone, PartialEq)]
pub struct Failure {
    /// Exit code of the program.
    pub exit: CrmExit,
    /// The problem, naming the affected object.
    pub message: String,
    /// A hint on how to fix it.
    pub help: Option<String>,
    /// The source text and the offending span.
    pub source: Option<(String, Range<usize>)>,
}

impl Failure {
    /// Creates an error.
    pub fn new(exit: CrmExit, message: impl Into<String>) -> Self {
        Failure {
            exit,
            message: message.into(),
            help: None,
            source: None,
        }
    }

    /// Creates a usage error.
    pub fn usage(message: impl Into<String>) -> Self {
        Failure::new(CrmExit::USAGE, message)
    }

    /// Adds a hint.
    #[must_use]
    pub fn with_hint(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// Creates an error that points into a source text.
    pub fn syntax(error: SyntaxError, source: &str, exit: CrmExit) -> Self {
        Failure {
            exit,
            message: error.message,
            help: error.help,
            source: Some((source.to_owned(), error.span)),
        }
    }

    /// Prints the error. Failures to write to standard error are ignored.
    pub fn print(&self, errors: &mut OutputWriter, colour: bool) {
        if self.message.is_empty() {
            return;
        }
        let shortened = self.shortened();
        let escaped = errors.is_terminal().then(|| shortened.escaped());
        let theme = if colour {
            GraphicalTheme::unicode()
        } else {
            GraphicalTheme::none()
        };
        let mut text = String::new();
        // Wrap only on a terminal: scripts expect a message on one line.
        let columns = escaped.as_ref().map(|_| terminal::size(stderr()).0);
        let handler = GraphicalReportHandler::new_themed(theme)
            .with_width(columns.unwrap_or(DEFAULT_EXCERPT_WIDTH))
            .with_wrap_lines(columns.is_some());
        let escaped = escaped.as_ref().unwrap_or(&shortened);
        if handler.render_report(&mut text, escaped).is_err() {
            text = format!("{escaped}\n");
        }
        let _ = errors.write_styled(text.trim_start_matches('\n'));
    }

    /// Returns a copy of the error in which very long source lines are cut to the part around the
    /// start of the span. Line numbers stay the same.
    fn shortened(&self) -> Self {
        let mut copy = self.clone();
        let Some((text, span)) = &self.source else {
            return copy;
        };
        if text.split('\n').all(|line| line.len() <= MAX_EXCERPT_LINE) {
            return copy;
        }
        let (mut excerpt, mut new_span, mut line_start) = (String::new(), 0..0, 0);
        for line in text.split('\n') {
            let column = span.start.checked_sub(line_start);
            let column = column.filter(|column| *column <= line.len());
            let (from, to) = match line.len() > MAX_EXCERPT_LINE {
                true => {
                    let from = column
                        .unwrap_or(0)
                        .saturating_sub(DEFAULT_EXCERPT_WIDTH / 2);
                    let to = line.floor_char_boundary(from + DEFAULT_EXCERPT_WIDTH);
                    (line.floor_char_boundary(from), to)
                }
                false => (0, line.len()),
            };
            excerpt.push_str(if from > 0 { "..." } else { "" });
            if let Some(column) = column {
                let start = excerpt.len() + column - from;
                new_span = start..start + span.len().min(to.saturating_sub(column));
            }
            excerpt.push_str(&line[from..to]);
            excerpt.push_str(if to < line.len() { "...\n" } else { "\n" });
            line_start += line.len() + 1;
        }
        excerpt.pop();
        copy.message = shorten_words(&self.message);
        copy.help = self.help.as_deref().map(shorten_words);
        copy.source = Some((excerpt, new_span));
        copy
    }

    /// Returns a copy of the error with control characters escaped for a terminal. Escaping is
    /// needed because the error may contain user input.
    fn escaped(&self) -> Self {
        let source = self.source.as_ref();
        Self {
            exit: self.exit,
            message: escape_controls(&self.message).into_owned(),
            help: self
                .help
                .as_ref()
                .map(|help| escape_controls(help).into_owned()),
            source: source.map(|(text, span)| (mask_controls(text), span.clone())),
        }
    }
}

/// Cuts very long words, which a message may quote from the input.
fn shorten_words(text: &str) -> String {
    let shorten = |word: &str| match word.len() > MAX_EXCERPT_LINE {
        true => format!(
            "{}...",
            &word[..word.floor_char_boundary(DEFAULT_EXCERPT_WIDTH)]
        ),
        false => word.to_owned(),
    };
    text.split(' ').map(shorten).collect::<Vec<_>>().join(" ")
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl Diagnostic for Failure {
    fn help<'a>(&'a self) -> Option<Box<dyn fmt::Display + 'a>> {
        self.help
            .as_ref()
            .map(|help| Box::new(crate::links::runnable(help)) as Box<dyn fmt::Display>)
    }

    fn source_code(&self) -> Option<&dyn SourceCode> {
        self.source
            .as_ref()
            .map(|(text, _)| text as &dyn SourceCode)
    }

    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        let (_, span) = self.source.as_ref()?;
        let label = LabeledSpan::new_with_span(Some("here".to_owned()), span.clone());
        Some(Box::new(std::iter::once(label)))
    }
}

impl From<cib::Error> for Failure {
    fn from(error: cib::Error) -> Self {
        let error = match error {
            cib::Error::Denied { user, what } => cib::Error::Denied {
                user,
                what: denied_object(&what).unwrap_or(what),
            },
            other => other,
        };
        Failure::new(error.exit(), error.to_string())
    }
}

/// Turns a verb and the path of an element into the verb and the object that contains the element.
fn denied_object(what: &str) -> Option<String> {
    let (verb, path) = what.split_once(" /cib/configuration/")?;
    let steps = Vec::from_iter(path.split('/'));
    let is_member = |step: &&str| step.starts_with("primitive[") || step.starts_with("group[");
    let at = steps.iter().rposition(is_member).unwrap_or(1);
    let (tag, id) = steps.get(at)?.strip_suffix("']")?.split_once("[@id='")?;
    let verb = if at + 1 == steps.len() {
        verb
    } else {
        "change"
    };
    Some(match tag {
        "cluster_property_set" => "change cluster properties".to_owned(),
        "node" => format!("{verb} the node with the id {id}"),
        _ if steps[0] == "resources" => format!("{verb} the resource {id}"),
        _ if steps[0] == "constraints" => format!("{verb} the constraint {id}"),
        _ => format!("{verb} {id}"),
    })
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            // The reader closed the pipe; print no message.
            return Failure::new(CrmExit::IO, "");
        }
        let exit = match error.kind() {
            std::io::ErrorKind::NotFound => CrmExit::NO_INPUT,
            std::io::ErrorKind::PermissionDenied => CrmExit::INSUFFICIENT_PRIV,
            _ => CrmExit::IO,
        };
        Failure::new(exit, error.to_string())
    }
}

/// Returns the system's message for an errno value.
#[doc(hidden)]
pub fn errno_message(code: i32) -> String {
    let text = std::io::Error::from_raw_os_error(code).to_string();
    match text.strip_suffix(&format!(" (os error {code})")) {
        Some(text) => text.to_owned(),
        None => text,
    }
}
