//! Configuration history pages: the author and content of each change, and rollback.

use maud::{Markup, html};

use super::actions::{Verb, Whom, buttons};
use super::components::{answer, cols, name, tile, time};
use super::layout::Content;
use super::plan::difference;
use super::snapshot::Now;
use crate::i18n::Tongue;
use crate::rpc::AdminRequest;
use systole_admin::analysis::dashboard::Mood;
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{HistoryEntry, author, configuration, entries, entry};
use systole_admin::show::changes::{lines_changed, text_of};

/// Maximum number of objects named in a row.
const NAMED: usize = 4;

/// Returns the author of a change, by name if known.
pub(super) fn who(say: Tongue, entry: &HistoryEntry) -> String {
    match entry.user.as_str() {
        "" if entry.uid.is_none() => say.the_cluster_itself().to_owned(),
        "" => author(entry),
        user => user.to_owned(),
    }
}

/// Renders the changes as a table, newest first.
pub(super) fn table(say: Tongue, log: &[HistoryEntry]) -> Markup {
    html! {
        table {
            thead { tr { th scope="col" { (say.change()) } th scope="col" { (say.when()) } th scope="col" { (say.by()) } th scope="col" { (say.what()) } } }
            tbody {
                @for entry in log.iter().rev() {
                    tr {
                        th scope="row" { a href=(format!("/configuration/changes/{}", entry.number)) { (entry.number) } }
                        td { (time(entry.time_s, "short")) }
                        td { (name(&who(say, entry))) }
                        td { (what(say, entry)) }
                    }
                }
            }
        }
        @if log.is_empty() { p { (say.no_change_remembered()) } }
    }
}

/// Renders the change's comment, or else its affected objects.
fn what(say: Tongue, entry: &HistoryEntry) -> Markup {
    let objects = entry.objects.iter().take(NAMED);
    html! {
        @if entry.comment.is_empty() {
            @for (at, it) in objects.enumerate() { @if at > 0 { (say.comma()) } (name(&it.to_string())) }
            @if entry.objects.len() > NAMED { (say.comma()) (say.others_more(entry.objects.len() - NAMED)) }
        } @else { (name(&entry.comment)) }
    }
}

/// Renders the page of one change.
pub(super) fn one(now: &mut Now, number: u64) -> Result<Content, Failure> {
    let say = now.say;
    let access = &mut *now.theirs();
    let it = entry(access, number)?;
    let newest = entries(access, AdminRequest::Log { last: 1 })?;
    let is_newest = newest.last().is_some_and(|last| last.number == number);
    let before = match number {
        0 | 1 => None,
        // The previous change may no longer be retained.
        number => entry(access, number - 1).ok(),
    };
    let before = before.and_then(|it| configuration(&it).ok());
    let after = configuration(&it).ok();
    let changed = match (&before, &after) {
        (Some(before), Some(after)) => difference(&lines_changed(before, after)),
        _ => html! { p { (say.not_kept()) } },
    };
    let sentence = say.change_made_by(number, &who(say, &it));
    let reason = html! {
        @if !it.comment.is_empty() { p { q { (name(&it.comment)) } } }
        p {
            (time(it.time_s, "day"))
            @if !it.node.is_empty() { " \u{b7} " (say.on_node(&name(&it.node))) }
            @if !it.client.is_empty() { " \u{b7} " (say.with_tool(&name(&it.client))) }
            " \u{b7} "
            a href="/configuration" { (say.all_changes()) }
        }
    };
    let back = html! {
        @if before.is_some() {
            h3 { (say.before_this_change()) }
            (buttons(now, &Whom::Change(number - 1), &[Verb::Rollback]))
        }
        @if after.is_some() && !is_newest {
            h3 { (say.after_this_change()) }
            (buttons(now, &Whom::Change(number), &[Verb::Rollback]))
        }
    };
    let left = tile("changed", say.what_changed(), "", &changed);
    let right = html! {
        (tile("back", say.the_way_back(), say.nodes_stay(), &back))
        @if let Some(after) = &after {
            (tile("after", say.all_of_it(), "", &html! { details #whole { summary { (say.show_it()) } pre { (text_of(after)) } } }))
        }
    };
    let body = html! { (answer(Mood::Ok.into(), &sentence, &reason)) (cols(&left, &right)) };
    Ok(Content::new(say.change_number(number), body))
}
