//! Configuration history pages: the author and content of each change, and rollback.

use maud::{Html, html};

use super::actions::{ActionTarget, UiActionKind, render_buttons};
use super::components::{isolated_name, render_headline, render_time, tile, two_columns};
use super::layout::PageContent;
use super::plan::render_diff;
use super::snapshot::PageContext;
use crate::i18n::Locale;
use crate::rpc::AdminRequest;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{
    HistoryEntry, configuration_after, fetch_entries, fetch_entry, format_author,
};
use systole_admin::show::changes::{masked_diff, masked_text};

/// Maximum number of objects named in a row.
const MAX_NAMED_OBJECTS: usize = 4;

/// Returns the author of a change, by name if known.
pub(super) fn author_name(locale: Locale, entry: &HistoryEntry) -> String {
    match entry.user.as_str() {
        "" if entry.uid.is_none() => locale.the_cluster_itself().to_owned(),
        "" => format_author(entry),
        user => user.to_owned(),
    }
}

/// Renders the changes as a table, newest first.
pub(super) fn render_table(locale: Locale, log: &[HistoryEntry]) -> Html {
    html! {
        table {
            thead { tr { th scope="col" { (locale.change()) } th scope="col" { (locale.when()) } th scope="col" { (locale.by()) } th scope="col" { (locale.what()) } } }
            tbody {
                @for entry in log.iter().rev() {
                    tr {
                        th scope="row" { a href=(format!("/configuration/changes/{}", entry.number)) { (entry.number) } }
                        td { (render_time(entry.time_s, "short")) }
                        td { (isolated_name(&author_name(locale, entry))) }
                        td { (render_summary(locale, entry)) }
                    }
                }
            }
        }
        @if log.is_empty() { p { (locale.no_changes_recorded()) } }
    }
}

/// Renders the change's comment, or else its affected objects.
fn render_summary(locale: Locale, entry: &HistoryEntry) -> Html {
    let objects = entry.objects.iter().take(MAX_NAMED_OBJECTS);
    html! {
        @if entry.comment.is_empty() {
            @for (at, it) in objects.enumerate() { @if at > 0 { (locale.list_separator()) } (isolated_name(&it.to_string())) }
            @if let Some(switch) = entry.switch() { " " code { (switch) } }
            @if entry.objects.len() > MAX_NAMED_OBJECTS { (locale.list_separator()) (locale.more_objects(entry.objects.len() - MAX_NAMED_OBJECTS)) }
        } @else { (isolated_name(&entry.comment)) }
    }
}

/// Renders the page of one change.
pub(super) fn render_detail(
    context: &mut PageContext,
    number: u64,
) -> Result<PageContent, Failure> {
    let locale = context.locale;
    let access = &mut *context.user_access();
    let it = fetch_entry(access, number)?;
    let secrets = context.secrets();
    let newest = fetch_entries(access, AdminRequest::Log { last: 1 })?;
    let is_newest = newest.last().is_some_and(|last| last.number == number);
    let before = match number {
        0 | 1 => None,
        // The previous change may no longer be retained.
        number => fetch_entry(access, number - 1).ok(),
    };
    let before = before.and_then(|it| configuration_after(&it).ok());
    let after = configuration_after(&it).ok();
    let changed = match (&before, &after) {
        (Some(before), Some(after)) => render_diff(&masked_diff(&secrets, before, after)),
        _ => html! { p { (locale.diff_unavailable()) } },
    };
    let sentence = locale.change_made_by(number, &author_name(locale, &it));
    let reason = html! {
        @if !it.comment.is_empty() { p { q { (isolated_name(&it.comment)) } } }
        p {
            (render_time(it.time_s, "day"))
            @if !it.node.is_empty() { " \u{b7} " (locale.on_node(&isolated_name(&it.node))) }
            @if !it.client.is_empty() { " \u{b7} " (locale.with_tool(&isolated_name(&it.client))) }
            " \u{b7} "
            a href="/configuration" { (locale.all_changes()) }
        }
    };
    let rollback = html! {
        @if before.is_some() {
            h3 { (locale.only_this_change()) }
            (render_buttons(context, &ActionTarget::Change(number), &[UiActionKind::Undo]))
        }
        @if after.is_some() && !is_newest {
            h3 { (locale.after_this_change()) }
            (render_buttons(context, &ActionTarget::Change(number), &[UiActionKind::Rollback]))
        }
    };
    let left = tile("changed", locale.change_diff(), "", &changed);
    let right = html! {
        (tile("back", locale.rollback(), locale.nodes_unaffected(), &rollback))
        @if let Some(after) = &after {
            (tile("after", locale.full_configuration(), "", &html! { details #whole { summary { (locale.show_configuration()) } pre { (masked_text(&secrets, after)) } } }))
        }
    };
    let body = html! { (render_headline(DashboardHealth::Ok.into(), &sentence, &reason)) (two_columns(&left, &right)) };
    Ok(PageContent::new(locale.change_number(number), body))
}
