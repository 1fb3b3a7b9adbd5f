//! Output of failed agents. The CIB stores only a short exit reason. The node that ran the agent
//! therefore logs the last lines of the agent's output. It also keeps these lines for the most
//! recent failures and returns them on request.

use serde::{Deserialize, Serialize};

use crate::language::secret::{MASK, SecretMasker, embedded_secrets, mask_values};
use crate::process::{CapturedOutput, ProcessExit, ProcessOutput};

/// Name of the query used by nodes and tools. It takes a list of resources and returns a list of
/// [`FailureOutput`].
pub const FAILURE_OUTPUT_QUERY: &str = "said";

/// Maximum number of lines kept per run.
const MAX_LINES: usize = 20;
/// Maximum number of characters per line. Longer lines are truncated with an ellipsis.
const MAX_LINE_CHARS: usize = 300;

/// The last output lines of a failed run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureOutput {
    /// The node that ran the agent.
    pub node: String,
    /// The resource id used in the history.
    pub rsc: String,
    /// The operation, as `RESOURCE_TASK_INTERVAL`.
    pub op: String,
    /// Description of the result.
    pub how: String,
    /// Completion time, as Unix time in seconds.
    pub at_s: i64,
    /// The last lines of output, without control characters.
    pub lines: Vec<String>,
}

/// The captured output of one run.
#[derive(Debug, Default)]
pub struct RunOutput {
    /// The last lines of output, if the run failed.
    pub last_lines: Vec<String>,
    out: CapturedOutput,
    errors: CapturedOutput,
    secrets: Vec<String>,
}

impl RunOutput {
    pub(super) fn new(output: ProcessOutput, secrets: Vec<String>) -> Self {
        let last_lines = match output.how {
            ProcessExit::Exited(0) => Vec::new(),
            _ => last_output_lines(&output, &secrets),
        };
        RunOutput {
            last_lines,
            out: output.stdout,
            errors: output.stderr,
            secrets,
        }
    }

    /// Returns standard output with secrets masked.
    pub fn stdout(&self) -> String {
        mask_secrets(&self.out, &self.secrets)
    }

    /// Returns standard error with secrets masked.
    pub fn stderr(&self) -> String {
        mask_secrets(&self.errors, &self.secrets)
    }
}

fn mask_secrets(stream: &CapturedOutput, secrets: &[String]) -> String {
    mask_values(&stream.text(), secrets)
}

fn mask_for_log(stream: &CapturedOutput, secrets: &[String]) -> String {
    let mut text = mask_values(&stream.text(), secrets);
    // A service logs secrets that the cluster does not know, as in its database's URL.
    for range in Vec::from_iter(embedded_secrets(&text)).into_iter().rev() {
        text.replace_range(range, MASK);
    }
    text
}

/// Returns the last lines of a process's output: standard output first, then standard error.
/// Terminal control sequences are removed, and the given secrets are masked.
pub(super) fn last_output_lines(output: &ProcessOutput, secrets: &[String]) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for stream in [&output.stdout, &output.stderr] {
        let text = mask_for_log(stream, secrets);
        lines.extend(
            text.lines()
                .map(sanitize_line)
                .filter(|line| !line.is_empty()),
        );
    }
    lines.split_off(lines.len().saturating_sub(MAX_LINES))
}

/// Returns the last log lines of a successful run, with secrets masked. `ocf_log` writes these
/// lines to standard error. For a monitor, only warnings and errors are returned, because monitors
/// run repeatedly.
pub(super) fn log_lines(
    output: &ProcessOutput,
    secrets: &[String],
    is_monitor: bool,
) -> Vec<String> {
    let is_severe = |line: &str| {
        ["WARNING:", "ERROR:", "CRIT:"]
            .iter()
            .any(|it| line.contains(it))
    };
    let text = mask_secrets(&output.stderr, secrets);
    let lines = text.lines().filter(|line| !is_monitor || is_severe(line));
    let mut lines: Vec<String> = lines
        .map(sanitize_line)
        .filter(|line| !line.is_empty())
        .collect();
    lines.split_off(lines.len().saturating_sub(MAX_LINES))
}

/// Returns the values to mask: those loaded from root-only secret files, and those that `masker`
/// hides.
pub(super) fn secret_values(
    masker: &SecretMasker,
    configured: &[(String, String)],
    resolved: &[(String, String)],
) -> Vec<String> {
    let is_from_secret_file = |name: &str, value: &str| {
        let named = || configured.iter().filter(|(given, _)| given == name);
        named().next().is_some() && named().all(|(_, given)| given != value)
    };
    let secrets = resolved
        .iter()
        .filter(|(name, value)| masker.hides(name, value) || is_from_secret_file(name, value));
    secrets.map(|(_, value)| value.clone()).collect()
}

/// Sanitizes a line for terminals and logs by removing ANSI escape sequences, other control
/// characters and bidirectional formatting characters.
pub fn sanitize_line(line: &str) -> String {
    let mut out = String::new();
    let mut count = 0;
    let mut chars = line.trim_end().chars().peekable();
    while let Some(c) = chars.next() {
        if c == '\u{1b}' && chars.next_if_eq(&'[').is_some() {
            // Skip the sequence's parameters and its final byte.
            while chars.next_if(|c| matches!(c, ' '..='?')).is_some() {}
            chars.next_if(|c| matches!(c, '@'..='~'));
            continue;
        }
        let is_bidi_control = matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if c != '\t' && (c.is_control() || is_bidi_control) {
            continue;
        }
        if count == MAX_LINE_CHARS {
            out.push_str("...");
            break;
        }
        out.push(if c == '\t' { ' ' } else { c });
        count += 1;
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_from_a_secret_file_is_masked_whatever_its_name() {
        let pair = |value: &str| [("LICENCE".to_owned(), value.to_owned())];
        let secrets = secret_values(&SecretMasker::default(), &pair("lrm://"), &pair("abc123"));
        assert_eq!(secrets, ["abc123"]);
    }

    fn process_output(out: &str, err: &str) -> ProcessOutput {
        let captured = |text: &str| {
            let mut captured = CapturedOutput::new(64 * 1024);
            captured.push(text.as_bytes());
            captured
        };
        ProcessOutput {
            how: ProcessExit::Exited(1),
            stdout: captured(out),
            stderr: captured(err),
            run_ms: 1,
        }
    }

    #[test]
    fn strips_control_sequences_and_truncates_long_output() {
        let lines = last_output_lines(
            &process_output(
                "starting\r\n",
                "\u{1b}[31;1mconnection to \u{7}10.0.0.5\u{1b}[0m refused\n\n\u{1b}]0;title\u{7}\u{202e}x\ty\n",
            ),
            &[],
        );
        assert_eq!(
            lines,
            ["starting", "connection to 10.0.0.5 refused", "]0;titlex y"]
        );
        let many: String = (0..100).map(|n| format!("line {n}\n")).collect();
        let lines = last_output_lines(&process_output(&many, &"z".repeat(1000)), &[]);
        assert_eq!((lines.len(), lines[0].as_str()), (MAX_LINES, "line 81"));
        assert_eq!(lines[MAX_LINES - 1].len(), MAX_LINE_CHARS + 3);
    }

    #[test]
    fn a_monitor_logs_only_warnings_and_errors() {
        let run = process_output("output", "INFO: up\nWARNING: s3cret lags\n");
        let lines = |is_monitor| log_lines(&run, &["s3cret".into()], is_monitor);
        assert_eq!(lines(false), ["INFO: up", "WARNING: ****** lags"]);
        assert_eq!(lines(true), ["WARNING: ****** lags"]);
    }

    #[test]
    fn secrets_are_masked() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let configured = [
            pair("key", "lrm://"),
            pair("user", "root"),
            pair("db_password", "swordfish"),
        ];
        let resolved = [
            pair("key", "s3cret"),
            pair("user", "root"),
            pair("db_password", "swordfish"),
        ];
        let secrets = secret_values(&SecretMasker::default(), &configured, &resolved);
        let lines = last_output_lines(
            &process_output("", "login root s3cret swordfish failed\n"),
            &secrets,
        );
        assert_eq!(lines, ["login root ****** ****** failed"]);
    }
}
