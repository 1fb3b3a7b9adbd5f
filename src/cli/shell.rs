//! The state of a crm shell session: the cluster connection, the output streams and uncommitted
//! configuration changes.

use regex::Regex;
use std::io::Write;

use crate::{
    access::{self, Access, unexpected_response},
    analysis::requested_state::{RequestedState, await_confirmation, require_state},
    cib::Cib,
    failure::Failure,
    ops::configuration::ConfigSession,
    ops::wait,
    out::{OutputWriter, escape_controls},
    rpc::{AdminRequest, AdminResponse},
    terminal,
    terms::CrmExit,
    waiting,
    xml::Element,
};

/// A crm shell session.
pub struct Shell {
    /// The connection to the cluster, or the CIB file in use.
    pub access: Box<dyn Access>,
    /// Standard output.
    pub out: OutputWriter,
    /// Standard error.
    pub errors: OutputWriter,
    /// Whether errors are coloured.
    pub colour: bool,
    /// Whether to proceed despite warnings.
    pub force: bool,
    /// Whether to wait for the resulting actions.
    pub wait: bool,
    /// Whether a user is at the terminal and can be prompted.
    pub person: bool,
    /// Whether all prompts are answered with no.
    pub declines: bool,
    /// The comment recorded in the configuration history for the current command's changes.
    pub comment: Option<String>,
    /// Whether changes wait for a commit, as in the interactive shell and in command files.
    pub deferred: bool,
    /// The configuration being edited, loaded on first use.
    pub session: Option<ConfigSession>,
    /// The secrets that the current command stores with its commit.
    pub secrets: Vec<crate::process::secrets::Secret>,
    /// The name of the shadow CIB in use instead of the cluster, if any.
    pub copy: Option<String>,
    /// The filters for `crm history`.
    pub past: HistoryFilter,
}

impl Shell {
    /// Creates a shell on the standard streams.
    pub fn new(access: Box<dyn Access>) -> Self {
        let errors = OutputWriter::from_stream(std::io::stderr());
        let colour = errors.is_terminal() && std::env::var_os("NO_COLOR").is_none();
        Shell {
            access,
            out: OutputWriter::from_stream(std::io::stdout()),
            errors,
            colour,
            force: false,
            wait: false,
            person: false,
            declines: false,
            comment: None,
            deferred: false,
            session: None,
            secrets: Vec::new(),
            copy: None,
            past: HistoryFilter::default(),
        }
    }

    /// The configuration being edited.
    pub fn session(&mut self) -> Result<&mut ConfigSession, Failure> {
        if self.session.is_none() {
            self.session = Some(ConfigSession::new(self.access.cib()?));
        }
        Ok(self.session.as_mut().expect("the session was just created"))
    }

    /// Makes the next command read the configuration again, unless there are uncommitted changes.
    pub(crate) fn reload_unless_changed(&mut self) {
        self.session.take_if(|session| !session.is_changed());
    }

    /// Reads the CIB from the cluster or file.
    pub fn cib(&mut self) -> Result<Cib, Failure> {
        self.access.cib()
    }

    /// Prints a line.
    pub fn print_line(&mut self, text: &str) -> Result<(), Failure> {
        writeln!(self.out, "{}", text.trim_end_matches('\n')).map_err(Failure::from)
    }

    /// Prints a report as indented JSON with sorted keys.
    pub(crate) fn print_json(&mut self, report: &impl serde::Serialize) -> Result<(), Failure> {
        self.print_line(&format!("{:#}", serde_json::json!(report)))
    }

    /// Prints text, wrapped to the width of the terminal if there is one.
    pub fn show(&mut self, text: &str) -> Result<(), Failure> {
        match terminal::columns() {
            Some(columns) => self.print_line(&terminal::wrap_text(&escape_controls(text), columns)),
            None => self.print_line(text),
        }
    }

    /// Prints a warning to standard error.
    pub fn warn(&mut self, text: &str) {
        // Nothing can be reported if standard error is closed.
        let _ = writeln!(self.errors, "warning: {text}");
    }

    /// Prints information to standard error.
    pub(crate) fn note(&mut self, text: &str) {
        // Nothing can be reported if standard error is closed.
        let _ = writeln!(self.errors, "{text}");
    }

    /// Asks a yes/no question. The default is no, also on Ctrl-C and end of input.
    pub fn confirm(&mut self, question: &str) -> Result<bool, Failure> {
        if self.declines {
            return Ok(false);
        }
        let answer = waiting::prompt_line(&mut self.out, &format!("{question} [y/N]"))?;
        let answer = answer.unwrap_or_default();
        Ok(matches!(
            answer.trim().to_ascii_lowercase().as_str(),
            "y" | "yes"
        ))
    }

    /// Edits the CIB with a single patch and, if requested, waits for the resulting actions.
    pub fn edit(
        &mut self,
        work: impl FnMut(&mut Element) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let changed = access::edit(&mut *self.access, work)?;
        self.settle(changed)
    }

    /// Waits for the cluster to become idle if something changed and waiting was requested.
    pub fn settle(&mut self, changed: bool) -> Result<(), Failure> {
        if changed && self.wait {
            wait::until_idle(&mut *self.access, 3600)
        } else {
            Ok(())
        }
    }

    /// If waiting was requested, fails unless the resources reach this state.
    pub(crate) fn require_state(
        &mut self,
        ids: &[String],
        state: RequestedState<'_>,
    ) -> Result<(), Failure> {
        if !self.wait {
            return Ok(());
        }
        // A command that changed nothing has not waited yet.
        if require_state(&mut *self.access, ids, state).is_err() {
            self.settle(true)?;
        }
        await_confirmation(&mut *self.access, ids)?;
        require_state(&mut *self.access, ids, state)
    }

    /// Sends a request to the daemon and prints the response.
    pub fn request_and_print(&mut self, request: AdminRequest) -> Result<(), Failure> {
        match self.access.ask(request)? {
            AdminResponse::Done | AdminResponse::Written(_) => Ok(()),
            AdminResponse::Text(text) | AdminResponse::Xml(text) => self.print_line(&text),
            AdminResponse::Json(value) => self.print_line(&format!("{value:#}")),
            AdminResponse::Failed { exit, message } => Err(Failure::new(exit, message)),
            other => Err(unexpected_response(&other)),
        }
    }

    /// Prints an error and returns its exit code.
    pub fn fail(&mut self, failure: &Failure) -> CrmExit {
        failure.print(&mut self.errors, self.colour);
        failure.exit
    }
}

/// History filters that persist during an interactive session.
#[derive(Debug, Default)]
pub struct HistoryFilter {
    /// Start of the time range.
    pub(super) from_s: Option<i64>,
    /// End of the time range.
    pub(super) to_s: Option<i64>,
    /// Patterns to exclude.
    pub(super) excluded: Vec<Regex>,
    /// Number of actions shown per transition.
    pub(super) max_actions: Option<usize>,
}

impl HistoryFilter {
    /// Whether a transition at this time is shown.
    pub(super) fn shows_time(&self, time_s: i64) -> bool {
        self.from_s.is_none_or(|from_s| time_s >= from_s)
            && self.to_s.is_none_or(|to_s| time_s <= to_s)
    }

    /// Whether an action is shown.
    pub(super) fn shows_action(&self, action: &str) -> bool {
        !self.excluded.iter().any(|pattern| pattern.is_match(action))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_filter_matches_time_and_pattern() {
        let filter = HistoryFilter {
            from_s: Some(10),
            to_s: Some(20),
            excluded: vec![Regex::new("^Start").expect("a valid regex")],
            max_actions: None,
        };
        assert!(filter.shows_time(10) && filter.shows_time(20));
        assert!(!filter.shows_time(9) && !filter.shows_time(21));
        assert!(filter.shows_action("Stop a") && !filter.shows_action("Start a"));
    }
}
