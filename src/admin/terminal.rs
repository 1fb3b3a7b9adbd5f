//! Terminal-only output handling: line wrapping and redrawing the screen in place. Not used for
//! pipes.

pub mod keyboard;

use std::io::{IsTerminal, stdout};

use rustix::fd::AsFd;

use super::out::escape_controls;

/// Default columns and rows if the terminal does not report its size.
const DEFAULT_SIZE: (usize, usize) = (80, 24);

/// Minimum wrapping width.
const MIN_WRAP_WIDTH: usize = 40;

/// Columns of standard output, if it is a terminal.
pub fn columns() -> Option<usize> {
    stdout().is_terminal().then(|| size(stdout()).0)
}

/// Returns the terminal's columns and rows.
pub(crate) fn size(fd: impl AsFd) -> (usize, usize) {
    let size = rustix::termios::tcgetwinsize(fd).ok();
    let or = |given: Option<u16>, default: usize| {
        let given = given.map(usize::from).filter(|given| *given > 0);
        given.unwrap_or(default)
    };
    (
        or(size.map(|size| size.ws_col), DEFAULT_SIZE.0),
        or(size.map(|size| size.ws_row), DEFAULT_SIZE.1),
    )
}

/// Truncates a line so that it ends before the last column. Some terminals wrap when that column is
/// written.
pub(crate) fn truncate_line(line: &str, columns: usize) -> String {
    let available = columns.saturating_sub(1);
    if line.chars().count() <= available {
        return line.to_owned();
    }
    let prefix: String = line.chars().take(available.saturating_sub(3)).collect();
    format!("{prefix}...")
}

/// Wraps lines between words, indenting the continuation lines.
pub fn wrap_text(text: &str, columns: usize) -> String {
    let columns = columns.max(MIN_WRAP_WIDTH);
    let mut out = String::with_capacity(text.len());
    for line in text.lines() {
        wrap_line(&mut out, line, columns);
        out.push('\n');
    }
    out
}

/// Returns an upper bound of a text's display width, counting a tab as eight columns.
fn display_width(text: &str) -> usize {
    text.chars().map(|c| if c == '\t' { 8 } else { 1 }).sum()
}

fn wrap_line(out: &mut String, line: &str, columns: usize) {
    if display_width(line) <= columns {
        out.push_str(line);
        return;
    }
    let bullet = line.len() - line.trim_start_matches([' ', '*']).len();
    let indent = (bullet + 2).min(columns / 2);
    out.push_str(&line[..bullet]);
    let mut at = bullet;
    let mut has_word = false;
    for word in line[bullet..].split(' ') {
        let length = display_width(word);
        if has_word && at + 1 + length > columns {
            out.push('\n');
            out.push_str(&" ".repeat(indent));
            at = indent;
        } else if has_word {
            out.push(' ');
            at += 1;
        }
        out.push_str(word);
        at += length;
        has_word = true;
    }
}

/// Returns the escape sequence that redraws the screen with `text`, to be written with
/// [`super::out::OutputWriter::write_styled`].
///
/// To avoid flicker, the sequence moves the cursor home, erases the remainder of each line and then
/// erases everything below. Lines that do not fit are replaced by their count, so that the top
/// stays visible.
pub fn redraw_sequence(text: &str) -> String {
    let (columns, rows) = size(stdout());
    let text = wrap_text(&escape_controls(text), columns);
    let lines: Vec<&str> = text.lines().collect();
    let available = rows.saturating_sub(1);
    let shown = if lines.len() <= available {
        lines.len()
    } else {
        available.saturating_sub(1)
    };
    let mut out = "\x1b[H".to_owned();
    for line in &lines[..shown] {
        out.push_str(&format!("{line}\x1b[K\n"));
    }
    if shown < lines.len() {
        let more = format!("... and {} more lines", lines.len() - shown);
        out.push_str(&format!("{more}\x1b[K\n"));
    }
    out.push_str("\x1b[J");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_before_the_last_column() {
        assert_eq!(truncate_line("short", 80), "short");
        assert_eq!(truncate_line(&"x".repeat(79), 80), "x".repeat(79));
        let long = truncate_line(&"ä".repeat(200), 80);
        assert_eq!(long.chars().count(), 79);
        assert!(long.ends_with("ä..."));
        assert!(truncate_line("some line", 2).len() <= 3);
    }

    #[test]
    fn wraps_long_lines_between_words() {
        let text = "Troubles:\n  * vip: it failed on n1 and on n2, and then nowhere was left\n";
        let expected =
            "Troubles:\n  * vip: it failed on n1 and on n2, and\n      then nowhere was left\n";
        assert_eq!(wrap_text(text, 40), expected);
        assert_eq!(wrap_text(text, 80), text);
        let word = format!("  * {}\n", "x".repeat(60));
        assert_eq!(wrap_text(&word, 40), word, "a word is never broken");
    }
}
