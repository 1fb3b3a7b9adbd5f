//! The configuration editor. It previews a change as the user types, shows errors at their
//! position, and shows concurrent changes by other users.

use std::ops::Range;

use axum::http::StatusCode;
use maud::{Markup, html};
use similar::TextDiff;

use super::actions::{for_now, terms};
use super::changes::{table, who};
use super::components::{Face, Words, cols, crm, name, sign, tile};
use super::forms::{Reply, Sent};
use super::layout::{Content, capital, sentence as headline_of};
use super::merge::merged;
use super::permissions::Deed;
use super::plan::{Refused, agreed, difference, done, effect, shown, status_of};
use super::snapshot::Now;
use crate::cib::Cib;
use crate::i18n::Tongue;
use crate::rpc::AdminRequest;
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::analysis::dashboard::Mood;
use systole_admin::change::{Change, Plan, Refusal, plan, version_of};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{HistoryEntry, configuration, entries, entry};
use systole_admin::ops::load::{How, Language};
use systole_admin::show::changes::{lines_changed, text_of};

/// Number of recent changes listed.
const CHANGES: usize = 25;
/// Number of recent changes whose full configuration may still be retained.
const KEPT: usize = 50;

/// The editor's text, and the configuration version that it is based on.
pub(super) struct Written {
    pub(super) text: String,
    pub(super) version: String,
    /// Whether the text differs from a freshly loaded page.
    pub(super) is_changed: bool,
}

/// The result of checking the text.
enum Verdict {
    /// The text has not been edited.
    Untouched,
    /// The text is valid and has this plan.
    Leads(Box<Plan>, Vec<String>),
    /// The text is invalid.
    Wrong(Failure),
    /// The configuration has changed in the meantime.
    Overtaken(Overtaken),
}

/// Concurrent changes by other users.
struct Overtaken {
    who: Vec<HistoryEntry>,
    theirs: String,
    yours: String,
    /// Whether the base configuration of the edit is still retained.
    can_merge: bool,
}

/// Renders the editor, or commits the submitted text.
pub(super) fn reply(now: &mut Now, sent: &Sent) -> Result<Reply, Failure> {
    let say = now.say;
    let (Some(text), Some(version)) = (sent.text("text"), sent.get("version")) else {
        let written = Written {
            text: text(now.cib()),
            version: now.version(),
            is_changed: false,
        };
        return Ok(page(now, sent, &written, &Verdict::Untouched, None)?.into());
    };
    let mut written = Written {
        text,
        version: version.to_owned(),
        is_changed: true,
    };
    let newest = match now.theirs().cib() {
        Ok(newest) => newest,
        // Without quorum nothing can be changed; keep the user's text in the editor.
        Err(failure) => {
            let status = status_of(&failure);
            let content = page(now, sent, &written, &Verdict::Wrong(failure), None)?;
            return Ok(Reply::Page(status, content));
        }
    };
    let is_newest = |written: &Written| written.version == version_of(&newest);
    let mut notes = Vec::new();
    if sent.get("merge").is_some() && !is_newest(&written) {
        notes = merge(now, &mut written, &newest)?;
    }
    if !is_newest(&written) {
        let verdict = Verdict::Overtaken(overtaken(now, &written, &newest)?);
        let content = page(now, sent, &written, &verdict, None)?;
        let status = match sent.does {
            true => StatusCode::PRECONDITION_FAILED,
            false => StatusCode::OK,
        };
        return Ok(Reply::Page(status, content));
    }
    let change = Change::Text {
        text: written.text.clone(),
        language: Some(Language::Crm),
        how: How::Replace,
    };
    let mut refused = None;
    if sent.does {
        let is_other = |seen: &str| seen != digest_of(&written);
        refused = match agreed(say, sent) {
            Err(refused) => Some(refused),
            Ok(_) if sent.get("seen").is_some_and(is_other) => {
                Some(Refused::new(CrmExit::OLD, say.another_text()))
            }
            Ok(mark) => match done(now, change.clone(), terms(sent, mark)) {
                Ok(_) => return Ok(Reply::See("/configuration".to_owned())),
                Err(Refusal::Otherwise(_)) => {
                    Some(Refused::new(CrmExit::OLD, say.cluster_moved_on()))
                }
                Err(Refusal::Failed(failure)) => Some(Refused::from(&failure)),
            },
        };
        // Another user committed a change while this one was being processed.
        let newest = now.theirs().cib().unwrap_or(newest);
        if written.version != version_of(&newest) {
            let verdict = Verdict::Overtaken(overtaken(now, &written, &newest)?);
            let content = page(now, sent, &written, &verdict, None)?;
            return Ok(Reply::Page(StatusCode::PRECONDITION_FAILED, content));
        }
    }
    let verdict = match plan(&mut *now.theirs(), &change) {
        Ok(plan) => Verdict::Leads(Box::new(plan), notes),
        Err(failure) => Verdict::Wrong(failure),
    };
    // Without a rejection, this was only a validation request.
    let status = refused.as_ref().map_or(StatusCode::OK, |it| it.status);
    let content = page(now, sent, &written, &verdict, refused)?;
    Ok(Reply::Page(status, content))
}

/// Returns the digest of the previewed text, since a different text may have the same plan.
fn digest_of(written: &Written) -> String {
    crate::xml::digest::bytes(written.text.as_bytes())
}

/// Carries the comment and rollback option in hidden fields while their inputs are not shown.
pub(super) fn said_so_far(sent: &Sent) -> Markup {
    html! {
        @for key in ["comment", "confirm"] {
            @if let Some(value) = sent.text(key) { input type="hidden" name=(key) value=(value); }
        }
    }
}

fn text(cib: &Cib) -> String {
    cib.configuration().map(text_of).unwrap_or_default()
}

/// Returns the base configuration of an edit, if still retained, and the changes since.
fn since(now: &Now, version: &str) -> Result<(Option<Element>, Vec<HistoryEntry>), Failure> {
    let access = &mut *now.theirs();
    let mut all = entries(access, AdminRequest::Log { last: KEPT })?;
    let is_it = |entry: &HistoryEntry| {
        let rest = entry.version.strip_prefix(version);
        rest.is_some_and(|rest| rest.starts_with('.'))
    };
    let Some(at) = all.iter().rposition(is_it) else {
        return Ok((None, all));
    };
    let later = all.split_off(at + 1);
    let number = all[at].number;
    let base = entry(access, number).ok();
    let base = base.and_then(|entry| configuration(&entry).ok());
    Ok((base, later))
}

fn overtaken(now: &Now, written: &Written, newest: &Cib) -> Result<Overtaken, Failure> {
    let (base, who) = since(now, &written.version)?;
    let Some(base) = base else {
        return Ok(Overtaken {
            who,
            theirs: String::new(),
            yours: String::new(),
            can_merge: false,
        });
    };
    let theirs = newest.configuration().map(|it| lines_changed(&base, it));
    let base = text_of(&base);
    let yours = TextDiff::from_lines(base.as_str(), written.text.as_str());
    Ok(Overtaken {
        who,
        theirs: theirs.unwrap_or_default(),
        yours: yours.unified_diff().context_radius(1).to_string(),
        can_merge: true,
    })
}

/// Rebases the user's text onto the latest configuration. Returns notes about conflicts.
fn merge(now: &Now, written: &mut Written, newest: &Cib) -> Result<Vec<String>, Failure> {
    let (Some(base), _) = since(now, &written.version)? else {
        return Ok(Vec::new());
    };
    let both = merged(&text_of(&base), &written.text, &text(newest));
    written.text = both.text;
    written.version = version_of(newest);
    let both = both.both.iter();
    Ok(both.map(|what| now.say.both_changed(what)).collect())
}

fn page(
    now: &mut Now,
    sent: &Sent,
    written: &Written,
    verdict: &Verdict,
    refused: Option<Refused>,
) -> Result<Content, Failure> {
    let say = now.say;
    let log = entries(&mut now.access, AdminRequest::Log { last: CHANGES })?;
    let last = log.last();
    let (mood, sentence, reasons) = headline(say, verdict, refused, last);
    let face = Face::from(mood);
    let wrong = match verdict {
        Verdict::Wrong(failure) => failure.source.as_ref().map(place),
        _ => None,
    };
    let (may, has_right) = (
        now.may(Deed::Configure),
        now.has_right(Deed::Configure).is_ok(),
    );
    let ready = matches!(verdict, Verdict::Leads(plan, _) if !plan.is_nothing()) && may.is_ok();
    let planned = html! {
        section.tile.stack #plan aria-label=(say.plan()) {
            (told_of(say, verdict, wrong.as_ref(), sent))
            @if has_right && matches!(verdict, Verdict::Leads(plan, _) if !plan.is_nothing()) { (for_now(now, sent)) }
            @else if !matches!(verdict, Verdict::Overtaken(_)) { (said_so_far(sent)) }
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
        &editor(say, written, wrong.as_ref().map(|it| it.line)),
    );
    let right = html! { (planned) (tile("changes", say.changes_so_far(), "crm cib log", &table(say, &log))) };
    let body = html! {
        p.band #moved role="status" hidden {
            (say.somebody_changed_it()) " "
            a href="/configuration" { (say.load_anew()) }
        }
        section #answer class=(format!("answer {}", face.word)) aria-labelledby="plan-title" {
            (sign(face.word))
            h1 #plan-title aria-live="polite" { (sentence) }
            div.stack { @for line in &reasons { p { (line) } } }
        }
        form #plan-form method="post" action="/configuration" data-plan="/configuration/plan" {
            input type="hidden" name="version" value=(written.version);
            (cols(&left, &right))
        }
    };
    Ok(Content::form(say.configuration().to_owned(), body))
}

/// Returns the headline's severity, sentence and details.
fn headline(
    say: Tongue,
    verdict: &Verdict,
    refused: Option<Refused>,
    last: Option<&HistoryEntry>,
) -> (Mood, Markup, Vec<Words>) {
    if let Some(it) = refused {
        return (Mood::Warn, html! { (it.sentence) }, Vec::from_iter(it.help));
    }
    let nothing_yet = Words::Own(say.nothing_changed_yet().to_owned());
    match verdict {
        Verdict::Untouched => {
            let sentence = match last {
                Some(last) => say.that_of_change(last.number, &who(say, last)),
                None => say.as_at_the_beginning().to_owned(),
            };
            let how = Words::Own(say.change_the_text().to_owned());
            (Mood::Ok, html! { (sentence) }, vec![how])
        }
        Verdict::Leads(plan, notes) => {
            let (mood, sentence) = effect(say, &html! { (say.this()) }, plan);
            let notes = notes.iter().cloned().map(Words::Own);
            (mood, sentence, notes.chain([nothing_yet]).collect())
        }
        Verdict::Wrong(failure) => {
            let sentence = match failure.source.as_ref().map(place) {
                Some(at) => say.line_cant_be_used(at.line, &crm(&failure.message)),
                None => crm(&headline_of(&failure.message)),
            };
            (Mood::Warn, sentence, vec![nothing_yet])
        }
        Verdict::Overtaken(overtaken) => {
            let sentence = match overtaken.who.last() {
                Some(last) => say.was_quicker(&who(say, last), last.number),
                None => say.somebody_was_quicker().to_owned(),
            };
            (Mood::Warn, html! { (sentence) }, vec![nothing_yet])
        }
    }
}

fn told_of(say: Tongue, verdict: &Verdict, wrong: Option<&Place>, sent: &Sent) -> Markup {
    match verdict {
        Verdict::Untouched => html! { h2 { (say.would_do()) } p { (say.this_changes_nothing()) } },
        Verdict::Leads(plan, _) if plan.is_nothing() => {
            html! { h2 { (say.would_do()) } p { (say.this_changes_nothing()) } }
        }
        Verdict::Leads(plan, _) => {
            html! { (shown(say, plan)) h2 { (say.what_changes()) } (difference(&plan.diff)) }
        }
        Verdict::Wrong(failure) => html! {
            h2 { (say.to_mend()) }
            ul.needs {
                li.bad {
                    (sign("bad"))
                    h3 {
                        @if let Some(at) = wrong {
                            a href="#text" data-line=(at.line) data-column=(at.column) data-length=(at.length) { (say.line(at.line)) } ": "
                        }
                        (crm(&failure.message))
                    }
                    @if let Some(at) = wrong { pre { (at.text) "\n" (" ".repeat(at.column - 1)) ("^".repeat(at.length.max(1))) } }
                    @if let Some(help) = &failure.help { p { (crm(&capital(help))) } }
                }
            }
        },
        Verdict::Overtaken(it) => html! {
            h2 { (say.they_changed()) }
            @for entry in &it.who {
                p { (say.change_by(entry.number, &name(&who(say, entry)))) @if !entry.comment.is_empty() { ": " q { (name(&entry.comment)) } } }
            }
            (said_so_far(sent))
            @if it.can_merge {
                (difference(&it.theirs))
                h2 { (say.you_changed()) }
                (difference(&it.yours))
                p { button name="merge" value="yes" formaction="/configuration/plan" formnovalidate { (say.merge_both()) } }
            } @else {
                p { (say.cant_merge()) }
            }
        },
    }
}

pub(super) fn editor(say: Tongue, written: &Written, wrong: Option<usize>) -> Markup {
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
struct Place {
    line: usize,
    column: usize,
    length: usize,
    text: String,
}

fn place((source, span): &(String, Range<usize>)) -> Place {
    let start = source.floor_char_boundary(span.start);
    let begin = source[..start].rfind('\n').map_or(0, |at| at + 1);
    let text = source[begin..].lines().next().unwrap_or_default();
    let end = source.floor_char_boundary(span.end.max(start));
    let end = end.min(begin + text.len()).max(start);
    Place {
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
        let found = place(&(source.clone(), at..at + 4));
        assert_eq!((found.line, found.column, found.length), (2, 13, 4));
        assert_eq!(found.text, "\u{e4} group web shpo");
        let end = source.len();
        let found = place(&(source, end..end));
        assert_eq!((found.line, found.column, found.length), (3, 1, 0));
    }
}
