//! Events as sentences in the user's language. Only the words of agents and devices stay English.

use maud::{Html, html};

use super::components::{SourcedText, render_time, status_badge};
use crate::i18n::Locale;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::analysis::events::{ClusterEventRecord, EventDetail};

/// Maximum number of changed objects that are named.
const MAX_OBJECTS: usize = 3;

/// Returns the sentence for an event.
pub(super) fn describe(locale: Locale, event: &ClusterEventRecord) -> SourcedText {
    SourcedText::Localized(match &event.detail {
        // For a change that the cluster made itself, the comment is a complete description.
        EventDetail::Change {
            user: None,
            comment,
            ..
        } if !comment.is_empty() => {
            return SourcedText::Crm(comment.clone());
        }
        EventDetail::Change {
            user,
            objects,
            comment,
        } => {
            let by = user.as_deref().unwrap_or(locale.the_cluster_itself());
            match (comment.as_str(), objects.len()) {
                ("", 0) => locale.changed_configuration(by),
                ("", ..=MAX_OBJECTS) => locale.changed_objects(by, &locale.format_list(objects)),
                ("", many) => locale.changed_many(by, many),
                (comment, _) => locale.changed_with_comment(by, comment),
            }
        }
        EventDetail::Fencing {
            action,
            target,
            by,
            result,
        } => match event.failed {
            true => locale.fencing_failed(action, target, result),
            false => locale.fencing_done(action, target, by),
        },
        EventDetail::Operation {
            task,
            rsc,
            node,
            result,
        } => match event.failed {
            _ if event.detail.is_probe_of_active_resource() => {
                locale.operation_done("monitor", rsc, node)
            }
            true => locale.operation_failed(&locale.operation_name(task), rsc, node, result),
            false => locale.operation_done(task, rsc, node),
        },
        EventDetail::Overlap { resources, nodes } => {
            locale.ran_twice(&locale.format_list(resources), &locale.format_list(nodes))
        }
        EventDetail::Transition => return SourcedText::Crm(event.text.clone()),
    })
}

/// Renders up to `limit` of the events, which the caller passes newest first. Repeats share a line.
pub(super) fn event_list<'e>(
    locale: Locale,
    events: impl Iterator<Item = &'e ClusterEventRecord>,
    limit: usize,
    format: &str,
) -> Html {
    let events: Vec<_> = events.collect();
    let runs = events.chunk_by(|a, b| (&a.detail, a.failed) == (&b.detail, b.failed));
    html! {
        ol.log {
            @for run in runs.take(limit) {
                @let (event, text) = (run[0], describe(locale, run[0]));
                @let is_failure = event.failed && !event.detail.is_probe_of_active_resource();
                li {
                    (render_time(event.time_s, format))
                    span { @if is_failure { (status_badge(DashboardHealth::Bad, text)) } @else { (text) } }
                    @if run.len() > 1 { small { (locale.repeated(run.len())) } }
                    @else if let Some(ms) = event.took_ms { small { (locale.format_duration(ms)) } }
                }
            }
        }
    }
}
