//! Previews a change, and commits it if its plan is still the same.

use std::sync::mpsc;
use std::time::Duration;

use axum::http::StatusCode;
use maud::{Markup, html};

use super::components::{SourcedText, crm_message, resource_link};
use super::forms::FormFields;
use super::layout::{capitalize, to_headline};
use super::snapshot::PageContext;
use crate::i18n::Locale;
use crate::terms::CrmExit;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::change::{
    ChangeRequest, CommitOptions, CommitOutcome, CommitRejection, Interrupted, Mark, Plan, commit,
};
use systole_admin::failure::Failure;

/// Maximum number of services named in a sentence.
const MAX_NAMED_SERVICES: usize = 4;
/// How long to wait for a commit. A slower one, such as a restart, continues in the background.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A rejection, shown on the page that made the request.
pub(super) struct FormRejection {
    /// The HTTP status.
    pub(super) status: StatusCode,
    /// The error message.
    pub(super) sentence: SourcedText,
    /// The suggested next step.
    pub(super) help: Option<SourcedText>,
}

impl FormRejection {
    /// Creates a rejection with a localized message.
    pub(super) fn new(exit: CrmExit, sentence: impl Into<String>) -> Self {
        Self {
            status: exit_http_status(exit),
            sentence: SourcedText::Own(sentence.into()),
            help: None,
        }
    }

    /// Adds a suggested next step.
    pub(super) fn with_hint(self, help: &str) -> Self {
        let help = Some(SourcedText::Own(help.to_owned()));
        Self { help, ..self }
    }
}

impl From<&Failure> for FormRejection {
    fn from(failure: &Failure) -> Self {
        let help = failure.help.as_ref();
        Self {
            status: failure_http_status(failure),
            sentence: SourcedText::Crm(to_headline(&failure.message)),
            help: help.map(|it| SourcedText::Crm(capitalize(it))),
        }
    }
}

/// Returns the severity of an action's effect on services, and a sentence describing it that starts
/// with `deed`.
pub(super) fn describe_effect(
    say: Locale,
    deed: &Markup,
    plan: &Plan,
) -> (DashboardHealth, Markup) {
    let named = |all: &[&Interrupted]| {
        let names: Vec<String> = all.iter().map(|it| it.resource.clone()).collect();
        match names.len() {
            ..=MAX_NAMED_SERVICES => say.format_list(&names),
            many => say.some_resources(many),
        }
    };
    let (ends, away): (Vec<_>, Vec<_>) = plan.interrupted.iter().partition(|it| it.ends);
    let longest = away.iter().filter_map(|it| it.expected_ms).max();
    let longest = longest.filter(|ms| *ms > 0);
    let time = match longest {
        Some(ms) if away.iter().all(|it| it.all_times_known) => {
            say.for_about(&say.format_duration(ms))
        }
        Some(ms) => say.for_more_than(&say.format_duration(ms)),
        None => say.for_unknown_time().to_owned(),
    };
    let sentence = match (ends.as_slice(), away.as_slice()) {
        ([], []) if plan.is_noop() => return (DashboardHealth::Meant, say.changes_nothing(deed)),
        ([], []) => return (DashboardHealth::Ok, say.interrupts_nothing(deed)),
        (ends, []) => say.stops(deed, &named(ends)),
        ([], away) => say.interrupts(deed, &named(away), &time),
        (ends, away) => say.stops_and_interrupts(deed, &named(ends), &named(away), &time),
    };
    (DashboardHealth::Warn, sentence)
}

/// Renders a plan's warnings, actions and interruptions, with the hidden fields that the form must
/// send back.
pub(super) fn render_plan(say: Locale, plan: &Plan) -> Markup {
    html! {
        @if !plan.guard_rails.is_empty() {
            h2 { (say.think_first()) }
            @for rail in &plan.guard_rails {
                label.choice {
                    input type="checkbox" name="rail" value=(rail.text) required;
                    (crm_message(&rail.text))
                }
            }
        }
        h2 { (say.will_be_done()) }
        @match plan.summary.as_slice() {
            [] if plan.actions == 0 => p { (say.nothing_done()) },
            [] => p { (say.only_monitors()) },
            deeds => ol { @for deed in deeds { li { (crm_message(deed)) } } }
        }
        @if plan.due_anyway > 0 { p { (say.busy_anyway()) } }
        @if !plan.interrupted.is_empty() {
            table {
                thead { tr { th scope="col" { (say.interrupted()) } th.num scope="col" { (say.expected()) } th.num scope="col" { (say.at_most()) } } }
                tbody { @for it in &plan.interrupted { (render_interruption(say, it)) } }
            }
        }
        @for note in &plan.notes { p { (crm_message(note)) } }
        input type="hidden" name="shown" value=(format!("{} {}", plan.mark.version, plan.mark.digest));
        input type="hidden" name="rails" value=(plan.guard_rails.len());
    }
}

fn render_interruption(say: Locale, it: &Interrupted) -> Markup {
    let expected = match it.expected_ms {
        _ if it.ends => say.until_started().to_owned(),
        Some(ms) if ms > 0 && it.all_times_known => say.format_duration(ms),
        Some(ms) if ms > 0 => say.over(&say.format_duration(ms)),
        _ => say.not_known_yet().to_owned(),
    };
    let expected = match it.fencing {
        true => say.with_fencing(&expected),
        false => expected,
    };
    let most = it
        .worst_ms
        .filter(|ms| *ms > 0)
        .map(|ms| say.format_duration(ms));
    html! {
        tr {
            th scope="row" { (resource_link(&it.resource)) @if it.promoted_role { " " small { (say.promoted()) } } }
            td.num { (expected) }
            td.num { (most.unwrap_or_default()) }
        }
    }
}

/// Renders a configuration diff, including the `+` and `-` signs.
pub(super) fn render_diff(text: &str) -> Markup {
    html! {
        pre.diff tabindex="0" {
            @for line in text.lines() {
                @match line.as_bytes().first() {
                    Some(b'+') => ins { (line) },
                    Some(b'-') => del { (line) },
                    Some(b'@') => span.dim { "\u{2026}" },
                    _ => span { (line) },
                }
            }
        }
    }
}

/// Returns the plan that the user reviewed before submitting.
///
/// # Errors
/// The plan was not reviewed, or a warning was not acknowledged.
pub(super) fn reviewed_plan(say: Locale, sent: &FormFields) -> Result<Mark, FormRejection> {
    let shown = sent.get("shown").and_then(|it| it.split_once(' '));
    let Some((version, digest)) = shown else {
        return Err(
            FormRejection::new(CrmExit::USAGE, say.nobody_saw_it()).with_hint(say.look_first())
        );
    };
    let rails = sent.get("rails").and_then(|it| it.parse().ok());
    if sent.checked_values("rail").len() < rails.unwrap_or(0) {
        return Err(
            FormRejection::new(CrmExit::UNSAFE, say.think_was_due()).with_hint(say.tick_each())
        );
    }
    Ok(Mark {
        version: version.to_owned(),
        digest: digest.to_owned(),
    })
}

/// Commits a change with the current user's permissions. Returns `None` if it is still in progress.
pub(super) fn commit_change(
    now: &PageContext,
    change: ChangeRequest,
    terms: CommitOptions,
) -> Result<Option<CommitOutcome>, CommitRejection> {
    let (reach, (told, hears)) = (now.reach.clone(), mpsc::channel());
    std::thread::spawn(move || {
        let done = commit(&mut *reach(), &change, &terms);
        // The request has timed out; the result appears on the affected object's page.
        if let Err(late) = told.send(done)
            && let Err(CommitRejection::Failed(failure)) = late.0
        {
            tracing::warn!("{}: {failure}", change.command_line());
        }
    });
    match hears.recv_timeout(COMMIT_TIMEOUT) {
        Ok(done) => done.map(Some),
        Err(_) => Ok(None),
    }
}

/// Returns the HTTP status for a failure.
pub(super) fn failure_http_status(failure: &Failure) -> StatusCode {
    exit_http_status(failure.exit)
}

/// Returns the HTTP status for a `crm` exit status.
pub(super) fn exit_http_status(exit: CrmExit) -> StatusCode {
    match exit {
        CrmExit::NO_SUCH | CrmExit::NO_HOST => StatusCode::NOT_FOUND,
        CrmExit::INSUFFICIENT_PRIV => StatusCode::FORBIDDEN,
        CrmExit::DISCONNECTED | CrmExit::QUORUM => StatusCode::SERVICE_UNAVAILABLE,
        CrmExit::OLD => StatusCode::PRECONDITION_FAILED,
        CrmExit::UNSAFE | CrmExit::EXISTS | CrmExit::MULTIPLE => StatusCode::CONFLICT,
        CrmExit::USAGE => StatusCode::BAD_REQUEST,
        CrmExit::DATA | CrmExit::CONFIG => StatusCode::UNPROCESSABLE_ENTITY,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
