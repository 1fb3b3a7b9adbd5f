//! The configuration editor. It previews a change as the user types, shows errors at their
//! position, and merges it with concurrent changes by other users.

use std::ops::Range;

use axum::http::StatusCode;
use maud::{Html, html};

use super::actions::{commit_options, render_commit_fields};
use super::changes::{author_name, render_table};
use super::components::{SourcedText, StatusStyle, crm_message, render_icon, tile};
use super::forms::{FormFields, PageResponse};
use super::layout::{PageContent, capitalize, to_headline as headline_of};
use super::objects::render_tabs;
use super::permissions::UiPermission;
use super::plan::{
    FormRejection, describe_effect, failure_http_status, plan_for, render_diff, render_plan,
    reviewed_plan,
};
use super::progress::commit_change;
use super::snapshot::PageContext;
use crate::cib::Cib;
use crate::i18n::Locale;
use crate::language::parse_all;
use crate::rpc::AdminRequest;
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::change::{ChangeRequest, Plan, config_version};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{
    HistoryEntry, configuration_after, fetch_entries, fetch_entry,
};
use systole_admin::ops::load::{InputFormat, LoadMode};
use systole_admin::show::changes::masked_text;

/// Number of recent changes listed.
const RECENT_CHANGES: usize = 25;
/// Number of recent changes whose full configuration may still be retained.
const RETAINED_VERSIONS: usize = 50;

/// The editor's text, and the configuration version that it is based on.
pub(super) struct EditorDraft {
    pub(super) text: String,
    pub(super) version: String,
    /// Whether the text differs from a freshly loaded page.
    pub(super) is_changed: bool,
}

/// The result of checking the text.
enum DraftCheck {
    /// The text has not been edited.
    Untouched,
    /// The text is valid and has this plan.
    Valid(Box<Plan>),
    /// The text is invalid.
    Invalid(Failure),
    /// The configuration that the text is based on is no longer retained.
    Outdated,
}

/// Renders the editor, or commits the submitted text.
pub(super) fn handle_request(
    context: &mut PageContext,
    form: &FormFields,
) -> Result<PageResponse, Failure> {
    let locale = context.locale;
    let (Some(text), Some(version)) = (form.raw_text("text"), form.get("version")) else {
        let draft = EditorDraft {
            text: configuration_text(context),
            version: context.version(),
            is_changed: false,
        };
        return Ok(render_page(context, form, &draft, &DraftCheck::Untouched, None)?.into());
    };
    let draft = EditorDraft {
        text,
        version: version.to_owned(),
        is_changed: true,
    };
    let newest = match context.user_access().cib() {
        Ok(newest) => newest,
        // Without quorum nothing can be changed; keep the user's text in the editor.
        Err(failure) => {
            let status = failure_http_status(&failure);
            let content = render_page(context, form, &draft, &DraftCheck::Invalid(failure), None)?;
            return Ok(PageResponse::Page(status, content));
        }
    };
    let Some(base) = configuration_at(context, &draft.version, &newest)? else {
        let content = render_page(context, form, &draft, &DraftCheck::Outdated, None)?;
        return Ok(PageResponse::Page(StatusCode::PRECONDITION_FAILED, content));
    };
    let change = ChangeRequest::Based {
        base,
        change: Box::new(ChangeRequest::Text {
            text: draft.text.clone(),
            language: Some(InputFormat::Crm),
            how: LoadMode::Replace,
        }),
    };
    let mut rejection = None;
    if form.is_submission {
        let is_other = |digest: &str| digest != digest_of(&draft);
        rejection = match reviewed_plan(locale, form) {
            Err(rejection) => Some(rejection),
            Ok(_) if form.get("seen").is_some_and(is_other) => Some(FormRejection::new(
                CrmExit::OLD,
                locale.text_edited_after_preview(),
            )),
            Ok(mark) => {
                match commit_change(context, change.clone(), commit_options(context, form, mark)) {
                    Ok(()) => return Ok(PageResponse::Redirect("/configuration".to_owned())),
                    Err(rejection) => Some(FormRejection::from_commit(locale, &rejection)),
                }
            }
        };
    }
    let check = match plan_for(context, &change) {
        Ok(plan) => DraftCheck::Valid(Box::new(plan)),
        Err(failure) => DraftCheck::Invalid(with_position(failure, &draft.text)),
    };
    // If nothing was rejected, the user only asked to validate the text.
    let status = rejection.as_ref().map_or(StatusCode::OK, |it| it.status);
    let content = render_page(context, form, &draft, &check, rejection)?;
    Ok(PageResponse::Page(status, content))
}

/// Points an error about an object, such as `vip: there is no agent ...`, at that object's name.
fn with_position(mut failure: Failure, text: &str) -> Failure {
    if failure.source.is_none()
        && let Some((id, _)) = failure.message.split_once(": ")
        && let Ok(objects) = parse_all(text)
        && let Some(object) = objects.iter().find(|it| it.id() == id)
    {
        failure.source = Some((text.to_owned(), object.name_span.clone()));
    }
    failure
}

/// Returns the digest of the draft. A commit must match the previewed text as well as the plan,
/// since different texts can have the same plan.
fn digest_of(draft: &EditorDraft) -> String {
    crate::xml::digest::bytes(draft.text.as_bytes())
}

/// Carries the comment and rollback option in hidden fields while their inputs are not shown.
pub(super) fn hidden_commit_fields(form: &FormFields) -> Html {
    html! {
        @for key in ["comment", "confirm"] {
            @if let Some(value) = form.raw_text(key) { input type="hidden" name=(key) value=(value); }
        }
    }
}

fn configuration_text(context: &PageContext) -> String {
    let secrets = context.secrets();
    context
        .cib()
        .configuration()
        .map(|it| masked_text(&secrets, it))
        .unwrap_or_default()
}

/// Returns the configuration of this version, if it is still retained.
fn configuration_at(
    context: &PageContext,
    version: &str,
    newest: &Cib,
) -> Result<Option<Element>, Failure> {
    let epochs =
        |version: &str| Vec::from_iter(version.split('.').take(2).map(|it| it.parse::<u64>().ok()));
    if epochs(version) >= epochs(&config_version(newest)) {
        return Ok(newest
            .configuration()
            .filter(|_| version == config_version(newest))
            .cloned());
    }
    let access = &mut *context.user_access();
    let all = fetch_entries(
        access,
        AdminRequest::Log {
            last: RETAINED_VERSIONS,
        },
    )?;
    // The epoch can also rise without a change.
    let found = all
        .iter()
        .rfind(|it| epochs(&it.version) <= epochs(version));
    Ok(found.and_then(|it| configuration_after(&fetch_entry(access, it.number).ok()?).ok()))
}

fn render_page(
    context: &mut PageContext,
    form: &FormFields,
    draft: &EditorDraft,
    check: &DraftCheck,
    rejection: Option<FormRejection>,
) -> Result<PageContent, Failure> {
    let locale = context.locale;
    let listed = form
        .get("changes")
        .and_then(|it| it.parse().ok())
        .unwrap_or(RECENT_CHANGES);
    let log = fetch_entries(&mut context.access, AdminRequest::Log { last: listed })?;
    let history = html! {
        (render_table(locale, &log))
        @if log.len() == listed && log.first().is_some_and(|it| it.number > 1) {
            p { a href=(format!("/configuration?changes={}#changes", listed + 4 * RECENT_CHANGES)) { (locale.older_changes()) } }
        }
    };
    let last = log.last();
    let (health, sentence, reasons) = headline(locale, check, rejection, last);
    let style = StatusStyle::from(health);
    let error_position = match check {
        DraftCheck::Invalid(failure) => failure.source.as_ref().map(locate_error),
        _ => None,
    };
    let (allowed, has_permission) = (
        context.check_allowed(UiPermission::Configure),
        context.check_permission(UiPermission::Configure).is_ok(),
    );
    let ready = matches!(check, DraftCheck::Valid(plan) if !plan.is_noop()) && allowed.is_ok();
    let planned = html! {
        section.tile.stack #plan aria-label=(locale.plan()) {
            (render_check_result(locale, check, error_position.as_ref()))
            @if has_permission && matches!(check, DraftCheck::Valid(plan) if !plan.is_noop()) { (render_commit_fields(context, form)) }
            @else { (hidden_commit_fields(form)) }
            input type="hidden" name="seen" value=(digest_of(draft));
            @if let Err(why) = &allowed { p { small { (why) } } }
            p.row {
                @if has_permission { button.do disabled[!ready] { (locale.commit()) code { "crm apply -f FILE" } } }
                " " button.no-script formaction="/configuration/plan" formnovalidate { (locale.preview_button()) }
                @if draft.is_changed { " " a.button href="/configuration" { (locale.discard_changes()) } }
            }
        }
    };
    let left = tile(
        "edit",
        locale.configuration(),
        "crm configure edit",
        &render_editor(locale, draft, error_position.as_ref().map(|it| it.line)),
    );
    let body = html! {
        (render_tabs(locale, true))
        p.band #moved role="status" hidden {
            (locale.configuration_changed_since_load()) " "
            a href="/configuration" { (locale.reload()) }
        }
        section #answer class=(format!("answer {}", style.class)) aria-labelledby="plan-title" {
            (render_icon(style.class))
            h1 #plan-title aria-live="polite" { (sentence) }
            div.stack { @for line in &reasons { p { (line) } } }
        }
        form #plan-form method="post" action="/configuration" data-plan="/configuration/plan" {
            input type="hidden" name="version" value=(draft.version);
            div.cols { div.col { (left) } div.col.beside { (planned) } }
        }
        (tile("changes", locale.change_history(), "crm cib log", &history))
    };
    Ok(PageContent::form(locale.configuration().to_owned(), body))
}

/// Returns the headline's severity, sentence and details.
fn headline(
    locale: Locale,
    check: &DraftCheck,
    rejection: Option<FormRejection>,
    last: Option<&HistoryEntry>,
) -> (DashboardHealth, Html, Vec<SourcedText>) {
    if let Some(it) = rejection {
        return (
            DashboardHealth::Warn,
            html! { (it.sentence) },
            Vec::from_iter(it.help),
        );
    }
    let nothing_yet = SourcedText::Localized(locale.nothing_changed_yet().to_owned());
    match check {
        DraftCheck::Untouched => {
            let sentence = match last {
                Some(last) => locale.current_configuration(last.number, &author_name(locale, last)),
                None => locale.initial_configuration().to_owned(),
            };
            let how = SourcedText::Localized(locale.editor_help().to_owned());
            (DashboardHealth::Ok, html! { (sentence) }, vec![how])
        }
        DraftCheck::Valid(plan) => {
            let (health, sentence) = describe_effect(locale, &html! { (locale.this()) }, plan);
            (health, sentence, vec![nothing_yet])
        }
        DraftCheck::Invalid(failure) => {
            let sentence = match failure.source.as_ref().map(locate_error) {
                Some(at) => locale.error_in_line(at.line, &crm_message(&failure.message)),
                None => crm_message(&headline_of(&failure.message)),
            };
            (DashboardHealth::Warn, sentence, vec![nothing_yet])
        }
        DraftCheck::Outdated => (
            DashboardHealth::Warn,
            html! { (locale.cannot_merge()) },
            vec![nothing_yet],
        ),
    }
}

fn render_check_result(
    locale: Locale,
    check: &DraftCheck,
    error_position: Option<&ErrorPosition>,
) -> Html {
    match check {
        DraftCheck::Untouched => {
            html! { h2 { (locale.preview_heading()) } p { (locale.this_changes_nothing()) } }
        }
        DraftCheck::Valid(plan) if plan.is_noop() => {
            html! { h2 { (locale.preview_heading()) } p { (locale.this_changes_nothing()) } }
        }
        DraftCheck::Valid(plan) => {
            html! { (render_plan(locale, plan)) h2 { (locale.configuration_diff()) } (render_diff(&plan.diff)) }
        }
        DraftCheck::Invalid(failure) => html! {
            h2 { (locale.error_to_fix()) }
            ul.needs {
                li.bad {
                    (render_icon("bad"))
                    h3 {
                        @if let Some(at) = error_position {
                            a href="#text" data-line=(at.line) data-column=(at.column) data-length=(at.length) { (locale.line(at.line)) } ": "
                        }
                        (crm_message(&failure.message))
                    }
                    @if let Some(at) = error_position { pre { (at.text) "\n" (" ".repeat(at.column - 1)) ("^".repeat(at.length.max(1))) } }
                    @if let Some(help) = &failure.help { p { (crm_message(&capitalize(help))) } }
                }
            }
        },
        DraftCheck::Outdated => html! {},
    }
}

pub(super) fn render_editor(
    locale: Locale,
    draft: &EditorDraft,
    error_position: Option<usize>,
) -> Html {
    let lines = draft.text.matches('\n').count() + 1;
    html! {
        div.editor {
            ol #lines aria-hidden="true" {
                @for line in 1..=lines { li class=[(error_position == Some(line)).then_some("bad")] { (line) } }
            }
            // Browsers drop the first line break in a textarea.
            textarea #text name="text" rows=(lines) spellcheck="false" autocapitalize="off" autocomplete="off"
                aria-label=(locale.editor_label()) aria-describedby="plan-title"
                data-changed[draft.is_changed] { "\n" (draft.text) }
            ul #words role="listbox" aria-label=(locale.completions()) hidden {}
        }
        p.script #keys { small { (locale.tab_completes()) } }
    }
}

/// Position of an error. Line and column start at 1 and count characters, not bytes.
#[derive(Debug, PartialEq, Eq)]
struct ErrorPosition {
    line: usize,
    column: usize,
    length: usize,
    text: String,
}

fn locate_error((source, span): &(String, Range<usize>)) -> ErrorPosition {
    let start = source.floor_char_boundary(span.start);
    let begin = source[..start].rfind('\n').map_or(0, |at| at + 1);
    let text = source[begin..].lines().next().unwrap_or_default();
    let end = source.floor_char_boundary(span.end.max(start));
    let end = end.min(begin + text.len()).max(start);
    ErrorPosition {
        line: source[..start].matches('\n').count() + 1,
        column: source[begin..start].chars().count() + 1,
        length: source[start..end].chars().count(),
        text: text.replace('\t', " "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_about_an_object_points_at_its_name() {
        let text = "primitive a ocf:x:A\nprimitive vip ocf:x:B\n";
        let failure = Failure::new(CrmExit::CONFIG, "vip: there is no agent ocf:x:B");
        let source = with_position(failure, text).source.expect("a position");
        let found = locate_error(&source);
        assert_eq!((found.line, found.column, found.length), (2, 11, 3));
    }

    #[test]
    fn error_position_counts_characters() {
        let source = "node 1: h1\n\u{e4}\tgroup web shpo\n".to_owned();
        let at = source.find("shpo").expect("the source contains the word");
        let found = locate_error(&(source.clone(), at..at + 4));
        assert_eq!((found.line, found.column, found.length), (2, 13, 4));
        assert_eq!(found.text, "\u{e4} group web shpo");
        let end = source.len();
        let found = locate_error(&(source, end..end));
        assert_eq!((found.line, found.column, found.length), (3, 1, 0));
    }
}
