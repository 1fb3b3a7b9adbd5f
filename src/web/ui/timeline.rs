//! The timeline, which saves reading the logs of every node. It shows each incident with its
//! trigger, decisions, actions and outages.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::components::{
    SourcedText, commands_tile, crm_message, isolated_name, percent_encode, render_headline,
    render_time_ms, status_badge,
};
use super::forms::FormFields;
use super::incident::{Incident, TimelineEvent, TimelineEventKind, group_incidents};
use super::layout::PageContent;
use super::report;
use super::snapshot::PageContext;
use crate::event_log::EventLogKind;
use crate::i18n::Locale;
use crate::rpc::AdminRequest;
use crate::terms::DateTime;
use systole_admin::analysis::dashboard::{ClusterDashboard, DashboardHealth};
use systole_admin::analysis::events::{OperationEvents, collect_operations};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::fetch_entries;
use systole_admin::show::FencingHistoryView;

/// Number of configuration changes requested.
const MAX_CHANGES: usize = 500;
/// Maximum number of incidents shown; `crm history log` has more.
const MAX_INCIDENTS: usize = 40;
/// Maximum number of events shown per incident.
const MAX_EVENTS_PER_INCIDENT: usize = 40;
/// Resolution of the time axis, in steps.
const AXIS_STEPS: i64 = 1_000;

/// The timeline filter.
struct Filter<'s> {
    /// Objects to match; a group also matches its members.
    about: Vec<&'s str>,
    node: Option<&'s str>,
    by: Option<&'s str>,
    since_ms: Option<i64>,
    until_ms: Option<i64>,
}

impl Filter<'_> {
    fn shows(&self, it: &Incident) -> bool {
        let mut moments = it.moments.iter();
        let is_about = |about: &str| {
            it.moments
                .iter()
                .any(|it| it.about.iter().any(|it| it == about))
        };
        (self.about.is_empty() || self.about.iter().any(|about| is_about(about)))
            && self.node.is_none_or(is_about)
            && self
                .by
                .is_none_or(|by| moments.any(|it| it.by.as_deref() == Some(by)))
            && self.since_ms.is_none_or(|since| it.end_ms() >= since)
            && self.until_ms.is_none_or(|until| it.start_ms() <= until)
    }
}

/// Renders the view.
pub(super) fn render_view(
    now: &mut PageContext,
    sent: &FormFields,
) -> Result<PageContent, Failure> {
    let say = now.say;
    let all = group_incidents(collect_events(now)?);
    let since = |name: &str| {
        let text = sent.get(name)?;
        let time = DateTime::parse(&text.replace('T', " "), DateTime::from_epoch(0));
        time.ok().map(|it| it.epoch_s() * 1000)
    };
    let mut about: Vec<String> = sent.get("about").map(str::to_owned).into_iter().collect();
    let parts = about.first().and_then(|id| now.board.find_row(id));
    let parts: Vec<String> = parts.into_iter().flat_map(|it| it.parts.clone()).collect();
    about.extend(parts);
    let filter = Filter {
        about: about.iter().map(String::as_str).collect(),
        node: sent.get("node"),
        by: sent.get("by"),
        since_ms: since("since"),
        until_ms: since("until"),
    };
    let people = all.iter().flat_map(|it| &it.moments);
    let people: BTreeSet<&str> = people.filter_map(|it| it.by.as_deref()).collect();
    let shown: Vec<&Incident> = all.iter().rev().filter(|it| filter.shows(it)).collect();
    let (mood, title, sentence) = headline(say, &shown);
    let reason = html! {
        p { (say.how_far_back()) }
    };
    let more = [
        (say.as_text(), "crm history log"),
        (say.why_decided(), "crm explain --transition"),
    ];
    let body = html! {
        (render_headline(mood.into(), &sentence, &reason))
        (render_filter_form(say, &now.board, sent, &people))
        @for it in shown.iter().take(MAX_INCIDENTS) { (render_incident(say, it)) }
        @if shown.len() > MAX_INCIDENTS { section.tile { p { (say.more_before(shown.len() - MAX_INCIDENTS)) } } }
        (commands_tile(say, "more", say.to_know_more(), &more))
    };
    Ok(PageContent::new(title, body))
}

/// Returns the events that this process observed, plus those that the cluster has recorded.
pub(super) fn collect_events(now: &mut PageContext) -> Result<Vec<TimelineEvent>, Failure> {
    let say = now.say;
    let changes = fetch_entries(&mut now.access, AdminRequest::Log { last: MAX_CHANGES })?;
    let fencing = FencingHistoryView::of(Some(now.status()));
    let mut operations = OperationEvents::new();
    collect_operations(now.cib().root(), &mut operations);
    for note in &now.notes {
        if let EventLogKind::Done(key, _) = &note.what {
            operations.remove(key);
        }
    }
    let known = operations.values().filter(|event| !event.routine);
    let all = now
        .notes
        .iter()
        .map(|it| TimelineEvent::from_log_entry(say, it));
    let all = all.chain(changes.iter().map(|it| TimelineEvent::from_change(say, it)));
    let all = all.chain(
        fencing
            .records()
            .iter()
            .filter_map(TimelineEvent::from_fencing),
    );
    Ok(all
        .chain(known.map(TimelineEvent::from_operation))
        .collect())
}

/// Returns the severity, page title and headline.
fn headline(say: Locale, shown: &[&Incident]) -> (DashboardHealth, String, Markup) {
    let Some(worst) = shown.iter().find(|it| it.has_failure()) else {
        let (mood, told) = match shown {
            [] => (DashboardHealth::Meant, say.nothing_fits()),
            _ => (DashboardHealth::Ok, say.nothing_failed()),
        };
        return (mood, told.to_owned(), html! { (told) });
    };
    let title = worst.title(say);
    let longest = worst.outages().max_by_key(|(_, ms)| *ms);
    let sentence = match longest {
        Some((service, ms)) => {
            say.and_was_away(&html! { (title) }, service, &format_duration(say, ms))
        }
        None => html! { (title) "." },
    };
    (
        DashboardHealth::Warn,
        title.text().replace('\n', " "),
        sentence,
    )
}

fn format_duration(say: Locale, ms: i64) -> String {
    say.format_duration(ms.max(0).unsigned_abs())
}

fn render_filter_form(
    say: Locale,
    board: &ClusterDashboard,
    sent: &FormFields,
    people: &BTreeSet<&str>,
) -> Markup {
    let rows = board.resources.iter();
    let rows = rows.flat_map(|row| std::iter::once(row).chain(&row.members));
    let value = |name| sent.get(name).unwrap_or_default();
    let cluster = Locale::En.the_cluster_itself();
    html! {
        form.tile.row #filter method="get" action="/timeline" aria-label=(say.filter()) {
            label { (say.about()) " " input name="about" list="known" size="14" placeholder=(say.all()) value=(value("about")); }
            datalist #known { @for row in rows { option value=(row.id) {} } }
            label {
                (say.node()) " "
                select name="node" {
                    option value="" { (say.all()) }
                    @for it in &board.nodes { option value=(it.name) selected[sent.get("node") == Some(&it.name)] { (it.name) } }
                }
            }
            label {
                (say.by()) " "
                select name="by" {
                    option value="" { (say.anybody()) }
                    @for who in people { option value=(who) selected[sent.get("by") == Some(who)] { (if *who == cluster { say.the_cluster_itself() } else { *who }) } }
                }
            }
            label { (say.since()) " " input type="datetime-local" name="since" value=(value("since")); }
            label { (say.until()) " " input type="datetime-local" name="until" value=(value("until")); }
            button { (say.show()) }
            small { "UTC" }
        }
    }
}

fn render_incident(say: Locale, it: &Incident) -> Markup {
    let (from, until) = (it.start_ms(), it.end_ms());
    // A time axis would mislead if times are known only to the second.
    let exact = it.moments.iter().filter(|it| !it.rough).count() > 1;
    let lasts = until - from;
    let second = |ms: i64| DateTime::from_epoch(ms).to_string().replace(' ', "T");
    let id = format!("at-{from}");
    let link = format!(
        "/timeline?since={}&until={}",
        percent_encode(second(from.div_euclid(1000)).trim_end_matches('Z')),
        percent_encode(second(until.div_euclid(1000) + 1).trim_end_matches('Z'))
    );
    let title = match it.title(say) {
        SourcedText::Own(text) => isolated_name(text.lines().next().unwrap_or_default()),
        SourcedText::Crm(text) => {
            html! { span lang="en" { (isolated_name(text.lines().next().unwrap_or_default())) } }
        }
    };
    let change = it.moments.iter().find_map(|it| it.change);
    html! {
        section.tile #(id) aria-labelledby=(format!("{id}-h")) {
            h2 #(format!("{id}-h")) { (title) " " small { (render_time_ms(from, "day")) } }
            @if it.moments.len() > 1 {
                table {
                    thead {
                        tr {
                            th scope="col" { (say.when()) }
                            th.less scope="col" { (say.kind()) }
                            th scope="col" { (say.what()) }
                            @if exact { th.less.axis scope="col" { (say.course(&format_duration(say, lasts))) } }
                            th.num scope="col" { (say.took()) }
                        }
                    }
                    tbody {
                        @for moment in it.moments.iter().take(MAX_EVENTS_PER_INCIDENT) { (render_row(say, moment, exact.then_some((from, lasts)))) }
                    }
                }
                @if it.moments.len() > MAX_EVENTS_PER_INCIDENT { p { (say.and_more(it.moments.len() - MAX_EVENTS_PER_INCIDENT)) } }
            }
            p.row {
                a href=(link) { (say.link_to_this()) }
                @for (form, address) in report::export_links(say, it) { " " a href=(address) { (form) } }
                @if let Some(number) = change { " " a href=(format!("/configuration/changes/{number}")) { (say.what_change_was(number)) } }
            }
        }
    }
}

fn render_row(say: Locale, it: &TimelineEvent, axis: Option<(i64, i64)>) -> Markup {
    let took = it.until_ms - it.from_ms;
    html! {
        tr {
            td { (render_time_ms(it.from_ms, if it.rough { "clock" } else { "ms" })) }
            td.less { (say.sort(it.sort)) }
            td {
                @match it.sort {
                    TimelineEventKind::Decision => { @for line in it.text.text().lines() { p { (crm_message(line)) } } }
                    TimelineEventKind::Outage => strong { (it.text) },
                    _ if it.failed => (status_badge(DashboardHealth::Bad, &it.text)),
                    _ => (it.text),
                }
            }
            @if let Some((from, lasts)) = axis { td.less { @if !it.rough && it.sort != TimelineEventKind::Decision { (render_bar(it, from, lasts)) } } }
            td.num { @if took > 0 { (format_duration(say, took)) } }
        }
    }
}

/// Renders an event as a bar on the incident's time axis.
fn render_bar(it: &TimelineEvent, from: i64, lasts: i64) -> Markup {
    let at = |ms: i64| (ms - from) * AXIS_STEPS / lasts.max(1);
    let width = (at(it.until_ms) - at(it.from_ms)).max(AXIS_STEPS / 100);
    let start = at(it.from_ms).min(AXIS_STEPS - width);
    let class = (it.sort == TimelineEventKind::Outage).then_some("out");
    html! {
        svg.course viewBox=(format!("0 0 {AXIS_STEPS} 10")) preserveAspectRatio="none" aria-hidden="true" {
            path.axis d=(format!("M0 4.5h{AXIS_STEPS}v1H0z")) {}
            rect class=[class] x=(start) y="1" width=(width) height="8" {}
        }
    }
}
