//! The configuration editor. It previews a change as the user types, shows errors at their
//! position, and shows concurrent changes by other users.

use std::ops::Range;

use axum::http::StatusCode;
use maud::{Markup, html};
use similar::TextDiff;

use super::actions::{commit_options, render_commit_fields};
use super::changes::{author_name, render_table};
use super::components::{
    SourcedText, StatusStyle, crm_message, isolated_name, render_icon, tile, two_columns,
};
use super::forms::{FormFields, PageResponse};
use super::layout::{PageContent, capitalize, to_headline as headline_of};
use super::merge::three_way_merge;
use super::permissions::UiPermission;
use super::plan::{
    FormRejection, commit_change, describe_effect, failure_http_status, render_diff, render_plan,
    reviewed_plan,
};
use super::snapshot::PageContext;
use crate::cib::Cib;
use crate::i18n::Locale;
use crate::rpc::AdminRequest;
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::change::{ChangeRequest, CommitRejection, Plan, config_version, plan};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{
    HistoryEntry, configuration_after, fetch_entries, fetch_entry,
};
use systole_admin::ops::load::{InputFormat, LoadMode};
use systole_admin::show::changes::{lines_changed, text_of};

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
    Leads(Box<Plan>, Vec<String>),
    /// The text is invalid.
    Wrong(Failure),
    /// The configuration has changed in the meantime.
    Overtaken(ConcurrentChanges),
}

/// Concurrent changes by other users.
struct ConcurrentChanges {
    who: Vec<HistoryEntry>,
    theirs: String,
    yours: String,
    /// Whether the base configuration of the edit is still retained.
    can_merge: bool,
}

/// Renders the editor, or commits the submitted text.
pub(super) fn handle_request(
    now: &mut PageContext,
    sent: &FormFields,
) -> Result<PageResponse, Failure> {
    let say = now.say;
    let (Some(text), Some(version)) = (sent.raw_text("text"), sent.get("version")) else {
        let written = EditorDraft {
            text: configuration_text(now.cib()),
            version: now.version(),
            is_changed: false,
        };
        return Ok(render_page(now, sent, &written, &DraftCheck::Untouched, None)?.into());
    };
    let mut written = EditorDraft {
        text,
        version: version.to_owned(),
        is_changed: true,
    };
    let newest = match now.user_access().cib() {
        Ok(newest) => newest,
        // Without quorum nothing can be changed; keep the user's text in the editor.
        Err(failure) => {
            let status = failure_http_status(&failure);
            let content = render_page(now, sent, &written, &DraftCheck::Wrong(failure), None)?;
            return Ok(PageResponse::Page(status, content));
        }
    };
    let is_newest = |written: &EditorDraft| written.version == config_version(&newest);
    let mut notes = Vec::new();
    if sent.get("merge").is_some() && !is_newest(&written) {
        notes = rebase_draft(now, &mut written, &newest)?;
    }
    if !is_newest(&written) {
        let verdict = DraftCheck::Overtaken(find_concurrent_changes(now, &written, &newest)?);
        let content = render_page(now, sent, &written, &verdict, None)?;
        let status = match sent.does {
            true => StatusCode::PRECONDITION_FAILED,
            false => StatusCode::OK,
        };
        return Ok(PageResponse::Page(status, content));
    }
    let change = ChangeRequest::Text {
        text: written.text.clone(),
        language: Some(InputFormat::Crm),
        how: LoadMode::Replace,
    };
    let mut refused = None;
    if sent.does {
        let is_other = |seen: &str| seen != digest_of(&written);
        refused = match reviewed_plan(say, sent) {
            Err(refused) => Some(refused),
            Ok(_) if sent.get("seen").is_some_and(is_other) => {
                Some(FormRejection::new(CrmExit::OLD, say.another_text()))
            }
            Ok(mark) => match commit_change(now, change.clone(), commit_options(sent, mark)) {
                Ok(_) => return Ok(PageResponse::See("/configuration".to_owned())),
                Err(CommitRejection::Otherwise(_)) => {
                    Some(FormRejection::new(CrmExit::OLD, say.cluster_moved_on()))
                }
                Err(CommitRejection::Failed(failure)) => Some(FormRejection::from(&failure)),
            },
        };
        // Another user committed a change while this one was being processed.
        let newest = now.user_access().cib().unwrap_or(newest);
        if written.version != config_version(&newest) {
            let verdict = DraftCheck::Overtaken(find_concurrent_changes(now, &written, &newest)?);
            let content = render_page(now, sent, &written, &verdict, None)?;
            return Ok(PageResponse::Page(StatusCode::PRECONDITION_FAILED, content));
        }
    }
    let verdict = match plan(&mut *now.user_access(), &change) {
        Ok(plan) => DraftCheck::Leads(Box::new(plan), notes),
        Err(failure) => DraftCheck::Wrong(failure),
    };
    // Without a rejection, this was only a validation request.
    let status = refused.as_ref().map_or(StatusCode::OK, |it| it.status);
    let content = render_page(now, sent, &written, &verdict, refused)?;
    Ok(PageResponse::Page(status, content))
}

/// Returns the digest of the previewed text, since a different text may have the same plan.
fn digest_of(written: &EditorDraft) -> String {
    crate::xml::digest::bytes(written.text.as_bytes())
}

/// Carries the comment and rollback option in hidden fields while their inputs are not shown.
pub(super) fn hidden_commit_fields(sent: &FormFields) -> Markup {
    html! {
        @for key in ["comment", "confirm"] {
            @if let Some(value) = sent.raw_text(key) { input type="hidden" name=(key) value=(value); }
        }
    }
}

fn configuration_text(cib: &Cib) -> String {
    cib.configuration().map(text_of).unwrap_or_default()
}

/// Returns the base configuration of an edit, if still retained, and the changes since.
fn base_and_changes_since(
    now: &PageContext,
    version: &str,
) -> Result<(Option<Element>, Vec<HistoryEntry>), Failure> {
    let access = &mut *now.user_access();
    let mut all = fetch_entries(
        access,
        AdminRequest::Log {
            last: RETAINED_VERSIONS,
        },
    )?;
    let is_it = |entry: &HistoryEntry| {
        let rest = entry.version.strip_prefix(version);
        rest.is_some_and(|rest| rest.starts_with('.'))
    };
    let Some(at) = all.iter().rposition(is_it) else {
        return Ok((None, all));
    };
    let later = all.split_off(at + 1);
    let number = all[at].number;
    let base = fetch_entry(access, number).ok();
    let base = base.and_then(|entry| configuration_after(&entry).ok());
    Ok((base, later))
}

fn find_concurrent_changes(
    now: &PageContext,
    written: &EditorDraft,
    newest: &Cib,
) -> Result<ConcurrentChanges, Failure> {
    let (base, who) = base_and_changes_since(now, &written.version)?;
    let Some(base) = base else {
        return Ok(ConcurrentChanges {
            who,
            theirs: String::new(),
            yours: String::new(),
            can_merge: false,
        });
    };
    let theirs = newest.configuration().map(|it| lines_changed(&base, it));
    let base = text_of(&base);
    let yours = TextDiff::from_lines(base.as_str(), written.text.as_str());
    Ok(ConcurrentChanges {
        who,
        theirs: theirs.unwrap_or_default(),
        yours: yours.unified_diff().context_radius(1).to_string(),
        can_merge: true,
    })
}

/// Rebases the user's text onto the latest configuration. Returns notes about conflicts.
fn rebase_draft(
    now: &PageContext,
    written: &mut EditorDraft,
    newest: &Cib,
) -> Result<Vec<String>, Failure> {
    let (Some(base), _) = base_and_changes_since(now, &written.version)? else {
        return Ok(Vec::new());
    };
    let both = three_way_merge(&text_of(&base), &written.text, &configuration_text(newest));
    written.text = both.text;
    written.version = config_version(newest);
    let both = both.both.iter();
    Ok(both.map(|what| now.say.both_changed(what)).collect())
}

fn render_page(
    now: &mut PageContext,
    sent: &FormFields,
    written: &EditorDraft,
    verdict: &DraftCheck,
    refused: Option<FormRejection>,
) -> Result<PageContent, Failure> {
    let say = now.say;
    let log = fetch_entries(
        &mut now.access,
        AdminRequest::Log {
            last: RECENT_CHANGES,
        },
    )?;
    let last = log.last();
    let (mood, sentence, reasons) = headline(say, verdict, refused, last);
    let face = StatusStyle::from(mood);
    let wrong = match verdict {
        DraftCheck::Wrong(failure) => failure.source.as_ref().map(locate_error),
        _ => None,
    };
    let (may, has_right) = (
        now.check_allowed(UiPermission::Configure),
        now.check_permission(UiPermission::Configure).is_ok(),
    );
    let ready = matches!(verdict, DraftCheck::Leads(plan, _) if !plan.is_noop()) && may.is_ok();
    let planned = html! {
        section.tile.stack #plan aria-label=(say.plan()) {
            (render_check_result(say, verdict, wrong.as_ref(), sent))
            @if has_right && matches!(verdict, DraftCheck::Leads(plan, _) if !plan.is_noop()) { (render_commit_fields(now, sent)) }
            @else if !matches!(verdict, DraftCheck::Overtaken(_)) { (hidden_commit_fields(sent)) }
            input type="hidden" name="seen" value=(digest_of(written));
            @if let Err(why) = &may { p { small { (why) } } }
            p.row {
                @if has_right { button.do disabled[!ready] { (say.commit()) code { "crm apply -f FILE" } } }
                " " button.no-script formaction="/configuration/plan" formnovalidate { (say.what_would_it_do()) }
                @if written.is_changed { " " a.button href="/configuration" { (say.drop_my_changes()) } }
            }
        }
    };
    let left = tile(
        "edit",
        say.configuration(),
        "crm configure edit",
        &render_editor(say, written, wrong.as_ref().map(|it| it.line)),
    );
    let right = html! { (planned) (tile("changes", say.changes_so_far(), "crm cib log", &render_table(say, &log))) };
    let body = html! {
        p.band #moved role="status" hidden {
            (say.somebody_changed_it()) " "
            a href="/configuration" { (say.load_anew()) }
        }
        section #answer class=(format!("answer {}", face.word)) aria-labelledby="plan-title" {
            (render_icon(face.word))
            h1 #plan-title aria-live="polite" { (sentence) }
            div.stack { @for line in &reasons { p { (line) } } }
        }
        form #plan-form method="post" action="/configuration" data-plan="/configuration/plan" {
            input type="hidden" name="version" value=(written.version);
            (two_columns(&left, &right))
        }
    };
    Ok(PageContent::form(say.configuration().to_owned(), body))
}

/// Returns the headline's severity, sentence and details.
fn headline(
    say: Locale,
    verdict: &DraftCheck,
    refused: Option<FormRejection>,
    last: Option<&HistoryEntry>,
) -> (DashboardHealth, Markup, Vec<SourcedText>) {
    if let Some(it) = refused {
        return (
            DashboardHealth::Warn,
            html! { (it.sentence) },
            Vec::from_iter(it.help),
        );
    }
    let nothing_yet = SourcedText::Own(say.nothing_changed_yet().to_owned());
    match verdict {
        DraftCheck::Untouched => {
            let sentence = match last {
                Some(last) => say.that_of_change(last.number, &author_name(say, last)),
                None => say.as_at_the_beginning().to_owned(),
            };
            let how = SourcedText::Own(say.change_the_text().to_owned());
            (DashboardHealth::Ok, html! { (sentence) }, vec![how])
        }
        DraftCheck::Leads(plan, notes) => {
            let (mood, sentence) = describe_effect(say, &html! { (say.this()) }, plan);
            let notes = notes.iter().cloned().map(SourcedText::Own);
            (mood, sentence, notes.chain([nothing_yet]).collect())
        }
        DraftCheck::Wrong(failure) => {
            let sentence = match failure.source.as_ref().map(locate_error) {
                Some(at) => say.line_cant_be_used(at.line, &crm_message(&failure.message)),
                None => crm_message(&headline_of(&failure.message)),
            };
            (DashboardHealth::Warn, sentence, vec![nothing_yet])
        }
        DraftCheck::Overtaken(overtaken) => {
            let sentence = match overtaken.who.last() {
                Some(last) => say.was_quicker(&author_name(say, last), last.number),
                None => say.somebody_was_quicker().to_owned(),
            };
            (
                DashboardHealth::Warn,
                html! { (sentence) },
                vec![nothing_yet],
            )
        }
    }
}

fn render_check_result(
    say: Locale,
    verdict: &DraftCheck,
    wrong: Option<&ErrorPosition>,
    sent: &FormFields,
) -> Markup {
    match verdict {
        DraftCheck::Untouched => {
            html! { h2 { (say.would_do()) } p { (say.this_changes_nothing()) } }
        }
        DraftCheck::Leads(plan, _) if plan.is_noop() => {
            html! { h2 { (say.would_do()) } p { (say.this_changes_nothing()) } }
        }
        DraftCheck::Leads(plan, _) => {
            html! { (render_plan(say, plan)) h2 { (say.what_changes()) } (render_diff(&plan.diff)) }
        }
        DraftCheck::Wrong(failure) => html! {
            h2 { (say.to_mend()) }
            ul.needs {
                li.bad {
                    (render_icon("bad"))
                    h3 {
                        @if let Some(at) = wrong {
                            a href="#text" data-line=(at.line) data-column=(at.column) data-length=(at.length) { (say.line(at.line)) } ": "
                        }
                        (crm_message(&failure.message))
                    }
                    @if let Some(at) = wrong { pre { (at.text) "\n" (" ".repeat(at.column - 1)) ("^".repeat(at.length.max(1))) } }
                    @if let Some(help) = &failure.help { p { (crm_message(&capitalize(help))) } }
                }
            }
        },
        DraftCheck::Overtaken(it) => html! {
            h2 { (say.they_changed()) }
            @for entry in &it.who {
                p { (say.change_by(entry.number, &isolated_name(&author_name(say, entry)))) @if !entry.comment.is_empty() { ": " q { (isolated_name(&entry.comment)) } } }
            }
            (hidden_commit_fields(sent))
            @if it.can_merge {
                (render_diff(&it.theirs))
                h2 { (say.you_changed()) }
                (render_diff(&it.yours))
                p { button name="merge" value="yes" formaction="/configuration/plan" formnovalidate { (say.merge_both()) } }
            } @else {
                p { (say.cant_merge()) }
            }
        },
    }
}

pub(super) fn render_editor(say: Locale, written: &EditorDraft, wrong: Option<usize>) -> Markup {
    let lines = written.text.matches('\n').count() + 1;
    html! {
        div.editor {
            ol #lines aria-hidden="true" {
                @for line in 1..=lines { li class=[(wrong == Some(line)).then_some("bad")] { (line) } }
            }
            // Browsers drop the first line break in a textarea.
            textarea #text name="text" rows=(lines) spellcheck="false" autocapitalize="off" autocomplete="off"
                aria-label=(say.text_in_crm()) aria-describedby="plan-title"
                data-changed[written.is_changed] { "\n" (written.text) }
            ul #words role="listbox" aria-label=(say.words_that_fit()) hidden {}
        }
        p.script #keys { small { (say.tab_completes()) } }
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
    fn error_position_counts_characters() {
        let source = "node 1: h1\n\u{e4}\tgroup web shpo\n".to_owned();
        let at = source.find("shpo").expect("there");
        let found = locate_error(&(source.clone(), at..at + 4));
        assert_eq!((found.line, found.column, found.length), (2, 13, 4));
        assert_eq!(found.text, "\u{e4} group web shpo");
        let end = source.len();
        let found = locate_error(&(source, end..end));
        assert_eq!((found.line, found.column, found.length), (3, 1, 0));
    }
}
