//! Previews a change, and commits it if its plan is still the same.

use axum::http::StatusCode;
use maud::{Html, html};

use super::components::{SourcedText, crm_message, resource_link};
use super::forms::FormFields;
use super::layout::{capitalize, to_headline};
use super::snapshot::PageContext;
use crate::i18n::Locale;
use crate::terms::CrmExit;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::change::objections::{Consent, Refusal};
use systole_admin::change::{ChangeRequest, CommitRejection, Interrupted, Mark, Plan, plan};
use systole_admin::failure::Failure;

/// Maximum number of services named in a sentence.
const MAX_NAMED_SERVICES: usize = 4;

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
            sentence: SourcedText::Localized(sentence.into()),
            help: None,
        }
    }

    /// Describes why a commit has not succeeded.
    pub(super) fn from_commit(locale: Locale, rejection: &CommitRejection) -> Self {
        match rejection {
            CommitRejection::Otherwise(_) => {
                Self::new(CrmExit::OLD, locale.cluster_state_changed())
            }
            CommitRejection::Refused(refusal) => Self::from(&refusal_error(refusal)),
            CommitRejection::Failed(failure) => match failure.exit {
                CrmExit::OLD => Self::new(CrmExit::OLD, locale.form_configuration_changed()),
                CrmExit::INDETERMINATE | CrmExit::TIMEOUT => {
                    Self::new(CrmExit::DISCONNECTED, locale.outcome_unknown())
                        .with_hint(locale.outcome_unknown_help())
                }
                _ => Self::from(failure),
            },
        }
    }

    /// Adds a suggested next step.
    pub(super) fn with_hint(self, help: &str) -> Self {
        let help = Some(SourcedText::Localized(help.to_owned()));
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

/// A user accepts the objections that the plan shows, and cannot force the others.
pub(super) fn refusal_error(refusal: &Refusal) -> Failure {
    refusal.to_failure("revise the change")
}

/// Returns the plan of a change that the user could commit.
pub(super) fn plan_for(context: &PageContext, change: &ChangeRequest) -> Result<Plan, Failure> {
    let plan = plan(
        &mut *context.user_access(),
        change,
        &Consent::REVIEWED.into(),
    )?;
    (Consent::REVIEWED.check(&plan.objections)).map_err(|it| refusal_error(&it))?;
    Ok(plan)
}

/// Returns the severity of an action's effect on services, and a sentence that describes the
/// effect. The sentence starts with `subject`.
pub(super) fn describe_effect(
    locale: Locale,
    subject: &Html,
    plan: &Plan,
) -> (DashboardHealth, Html) {
    let named = |all: &[&Interrupted]| {
        let names: Vec<String> = all.iter().map(|it| it.resource.clone()).collect();
        match names.len() {
            ..=MAX_NAMED_SERVICES => locale.format_list(&names),
            many => locale.some_resources(many),
        }
    };
    let (stopped, interrupted): (Vec<_>, Vec<_>) = plan.interrupted.iter().partition(|it| it.ends);
    let longest = interrupted.iter().filter_map(|it| it.expected_ms).max();
    let longest = longest.filter(|ms| *ms > 0);
    let time = match longest {
        Some(ms) if interrupted.iter().all(|it| it.all_times_known) => {
            locale.for_about(&locale.format_duration(ms))
        }
        Some(ms) => locale.for_more_than(&locale.format_duration(ms)),
        None => locale.for_unknown_time().to_owned(),
    };
    let sentence = match (stopped.as_slice(), interrupted.as_slice()) {
        ([], []) if plan.obstacle.is_some() => locale.is_deferred(subject),
        ([], []) if plan.is_noop() => {
            return (DashboardHealth::Meant, locale.changes_nothing(subject));
        }
        _ if plan.guard_rails.iter().any(|it| it.kind == "conflict") => {
            locale.has_conflicts(subject)
        }
        ([], []) if !plan.guard_rails.is_empty() => locale.has_risks(subject),
        ([], []) => return (DashboardHealth::Ok, locale.interrupts_nothing(subject)),
        (stopped, []) => locale.stops(subject, &named(stopped)),
        ([], interrupted) => locale.interrupts(subject, &named(interrupted), &time),
        (stopped, interrupted) => {
            locale.stops_and_interrupts(subject, &named(stopped), &named(interrupted), &time)
        }
    };
    (DashboardHealth::Warn, sentence)
}

/// Renders a plan's warnings, actions and interruptions, with the hidden fields that the form must
/// send back.
pub(super) fn render_plan(locale: Locale, plan: &Plan) -> Html {
    // Nobody reads each of forty warnings of one kind.
    let kinds = plan.guard_rails.chunk_by(|a, b| a.kind == b.kind);
    let groups = kinds.flat_map(|it| {
        it.chunks(if it.len() > MAX_NAMED_SERVICES {
            it.len()
        } else {
            1
        })
    });
    let groups = Vec::from_iter(groups);
    html! {
        @if !plan.guard_rails.is_empty() {
            h2 { (locale.warnings()) }
            @for group in &groups {
                label.choice {
                    input type="checkbox" name="rail" value=(group[0].text) required;
                    span { @for (at, rail) in group.iter().enumerate() { @if at > 0 { br; } (crm_message(&rail.text)) } }
                }
            }
        }
        h2 { (locale.planned_actions()) }
        @match plan.summary.as_slice() {
            [] if plan.actions == 0 => p { (locale.nothing_done()) },
            [] => p { (locale.only_monitors()) },
            actions => ol { @for action in actions { li { (crm_message(action)) } } }
        }
        @if plan.due_anyway > 0 { p { (locale.actions_already_due()) } }
        @if !plan.interrupted.is_empty() {
            table {
                thead { tr { th scope="col" { (locale.interrupted()) } th.num scope="col" { (locale.expected()) } th.num scope="col" { (locale.at_most()) } } }
                tbody { @for it in &plan.interrupted { (render_interruption(locale, it)) } }
            }
        }
        @for entry in &plan.notes { p.note { (crm_message(entry)) } }
        input type="hidden" name="shown" value=(format!("{} {}", plan.mark.version, plan.mark.digest));
        input type="hidden" name="rails" value=(groups.len());
    }
}

fn render_interruption(locale: Locale, it: &Interrupted) -> Html {
    let expected = match it.expected_ms {
        _ if it.ends => locale.until_started().to_owned(),
        Some(ms) if ms > 0 && it.all_times_known => locale.format_duration(ms),
        Some(ms) if ms > 0 => locale.over(&locale.format_duration(ms)),
        _ => locale.not_known_yet().to_owned(),
    };
    let expected = match it.fencing {
        true => locale.with_fencing(&expected),
        false => expected,
    };
    let worst_case = it
        .worst_ms
        .filter(|ms| *ms > 0)
        .map(|ms| locale.format_duration(ms));
    html! {
        tr {
            th scope="row" { (resource_link(&it.resource)) @if it.promoted_role { " " small { (locale.promoted()) } } }
            td.num { (expected) }
            td.num { (worst_case.unwrap_or_default()) }
        }
    }
}

/// Renders a configuration diff, including the `+` and `-` signs.
pub(super) fn render_diff(text: &str) -> Html {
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

/// Returns the version and digest of the plan that the user reviewed before submitting.
///
/// # Errors
/// The plan was not reviewed, or a warning was not acknowledged.
pub(super) fn reviewed_plan(locale: Locale, form: &FormFields) -> Result<Mark, FormRejection> {
    let shown = form.get("shown").and_then(|it| it.split_once(' '));
    let Some((version, digest)) = shown else {
        return Err(
            FormRejection::new(CrmExit::USAGE, locale.plan_not_reviewed())
                .with_hint(locale.preview_first()),
        );
    };
    let rails = form.get("rails").and_then(|it| it.parse().ok());
    if form.checked_values("rail").len() < rails.unwrap_or(0) {
        return Err(
            FormRejection::new(CrmExit::UNSAFE, locale.warnings_not_acknowledged())
                .with_hint(locale.tick_each()),
        );
    }
    Ok(Mark {
        version: version.to_owned(),
        digest: digest.to_owned(),
    })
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
