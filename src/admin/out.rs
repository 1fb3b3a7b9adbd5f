//! Command output, protected against terminal escape injection.
//!
//! User-supplied text (names, values, comments, agent output) must not move the cursor, hide text
//! or reverse its direction. On a terminal, therefore, every control character is printed as its
//! code point. Pipes and files get the bytes unchanged: nothing interprets them there, and scripts
//! must read back what was written. Our own colours and cursor movements go through
//! [`OutputWriter::write_styled`].

use std::borrow::Cow;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::Mutex;

use crate::terms::CrmExit;

/// An output stream, file or other writer.
pub struct OutputWriter {
    writer: Box<dyn Write>,
    terminal: bool,
}

impl OutputWriter {
    /// Wraps a standard stream.
    pub fn from_stream(stream: impl Write + IsTerminal + 'static) -> Self {
        Self {
            terminal: stream.is_terminal(),
            writer: Box::new(stream),
        }
    }

    /// Wraps a file or an in-memory buffer.
    pub fn from_writer(writer: impl Write + 'static) -> Self {
        Self {
            writer: Box::new(writer),
            terminal: false,
        }
    }

    /// Whether the output is a terminal.
    #[doc(hidden)]
    pub fn is_terminal(&self) -> bool {
        self.terminal
    }

    /// Writes text with escape sequences. User-supplied parts must be escaped with [`escape_controls`]
    /// first.
    ///
    /// # Errors
    /// Fails if the stream is closed.
    #[doc(hidden)]
    pub fn write_styled(&mut self, text: &str) -> std::io::Result<()> {
        self.writer.write_all(text.as_bytes())
    }
}

impl Write for OutputWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if !self.terminal {
            return self.writer.write(bytes);
        }
        let text = String::from_utf8_lossy(bytes);
        self.writer.write_all(escape_controls(&text).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.writer.flush()
    }
}

/// Whether a terminal would interpret the character instead of showing it. The last ranges are
/// bidirectional controls.
fn is_terminal_control(c: char) -> bool {
    (c.is_control() && !matches!(c, '\n' | '\t'))
        || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes each character that a terminal would interpret as `\u{..}`.
#[doc(hidden)]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    if !text.contains(is_terminal_control) {
        return text.into();
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        match is_terminal_control(c) {
            true => shown.extend(c.escape_unicode()),
            false => shown.push(c),
        }
    }
    shown.into()
}

/// Like `escape_controls`, but preserves byte offsets: each byte of a control character becomes
/// `?`.
pub(crate) fn mask_controls(text: &str) -> String {
    let shown = |c: char| match is_terminal_control(c) {
        true => "?".repeat(c.len_utf8()),
        false => c.to_string(),
    };
    text.chars().map(shown).collect()
}

/// An in-memory output buffer.
#[derive(Clone, Default)]
#[doc(hidden)]
pub struct OutputBuffer(Arc<Mutex<Vec<u8>>>);

impl OutputBuffer {
    /// Takes the text written so far.
    pub fn take(&self) -> String {
        let bytes = std::mem::take(&mut *self.0.lock().expect("buffer lock is not poisoned"));
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

impl Write for OutputBuffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0
            .lock()
            .expect("buffer lock is not poisoned")
            .extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Runs a `systole` command, prints its output or error, and returns the exit code.
#[doc(hidden)]
pub fn run_and_report(
    command: &str,
    action: impl FnOnce() -> Result<String, (CrmExit, String)>,
) -> ExitCode {
    let (exit, written) = match action() {
        Ok(text) if text.is_empty() => (CrmExit::OK, Ok(())),
        Ok(text) => (
            CrmExit::OK,
            writeln!(OutputWriter::from_stream(std::io::stdout()), "{text}"),
        ),
        Err((exit, message)) => (
            exit,
            writeln!(
                OutputWriter::from_stream(std::io::stderr()),
                "systole {command}: {message}"
            ),
        ),
    };
    let exit = if written.is_err() { CrmExit::IO } else { exit };
    ExitCode::from(u8::try_from(exit.0).unwrap_or(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputBuffer;

    #[test]
    fn escapes_control_characters_on_a_terminal() {
        let text = "a\tb\u{1b}[2J\r\u{9b}1A\u{7f}\u{202e}ä\n";
        let shown = "a\tb\\u{1b}[2J\\u{d}\\u{9b}1A\\u{7f}\\u{202e}ä\n";
        for (terminal, expected) in [(true, shown), (false, text)] {
            let buffer = OutputBuffer::default();
            let mut out = OutputWriter {
                writer: Box::new(buffer.clone()),
                terminal,
            };
            write!(out, "{text}").expect("write to buffer succeeds");
            assert_eq!(buffer.take(), expected);
            out.write_styled("\u{1b}[H")
                .expect("write to buffer succeeds");
            assert_eq!(buffer.take(), "\u{1b}[H");
        }
        assert_eq!(mask_controls(text).len(), text.len());
        assert!(!mask_controls(text).contains(is_terminal_control));
    }
}
