//! The timeline, which spares operators from reading the logs of every node. It shows each incident
//! with its trigger, decisions, actions and outages.

use std::collections::BTreeSet;

use maud::{Html, html};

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
use systole_admin::analysis::problem_record::recorded_problems;
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::fetch_entries;
use systole_admin::show::FencingHistoryView;

/// Number of configuration changes requested.
const MAX_CHANGES: usize = 500;
/// Number of incidents that each page adds.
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
        let mut events = it.events.iter();
        let is_about = |about: &str| {
            it.events
                .iter()
                .any(|it| it.about.iter().any(|it| it == about))
        };
        (self.about.is_empty() || self.about.iter().any(|about| is_about(about)))
            && self.node.is_none_or(is_about)
            && self
                .by
                .is_none_or(|by| events.any(|it| it.by.as_deref() == Some(by)))
            && self.since_ms.is_none_or(|since| it.end_ms() >= since)
            && self.until_ms.is_none_or(|until| it.start_ms() <= until)
    }
}

/// Renders the view.
pub(super) fn render_view(
    context: &mut PageContext,
    form: &FormFields,
) -> Result<PageContent, Failure> {
    let locale = context.locale;
    let all = group_incidents(collect_events(context)?);
    let since = |name: &str| {
        let text = form.get(name)?;
        let time = DateTime::parse(&text.replace('T', " "), DateTime::from_epoch(0));
        time.ok().map(|it| it.epoch_s() * 1000)
    };
    let mut about: Vec<String> = form.get("about").map(str::to_owned).into_iter().collect();
    let parts = about.first().and_then(|id| context.dashboard.find_row(id));
    let parts: Vec<String> = parts.into_iter().flat_map(|it| it.parts.clone()).collect();
    about.extend(parts);
    let filter = Filter {
        about: about.iter().map(String::as_str).collect(),
        node: form.get("node"),
        by: form.get("by"),
        since_ms: since("since"),
        until_ms: since("until"),
    };
    let authors = all.iter().flat_map(|it| &it.events);
    let authors: BTreeSet<&str> = authors.filter_map(|it| it.by.as_deref()).collect();
    let shown: Vec<&Incident> = all.iter().rev().filter(|it| filter.shows(it)).collect();
    let (health, title, sentence) = headline(locale, &shown);
    let reason = html! {
        p { (locale.timeline_coverage()) }
    };
    let more = [
        (locale.as_text(), "crm history log"),
        (locale.decision_reasons(), "crm explain --transition"),
    ];
    let pages: usize = form
        .get("pages")
        .and_then(|it| it.parse().ok())
        .unwrap_or(1);
    let limit = pages.saturating_mul(MAX_INCIDENTS);
    let filters = form.pairs().filter(|it| it.0 != "pages");
    let filters: String = filters
        .map(|(name, value)| format!("&{}={}", percent_encode(name), percent_encode(&value)))
        .collect();
    let next_page = format!("/timeline?pages={}{filters}", pages.saturating_add(1));
    // A permalink shows its incident whole.
    let max_events = if form.get("whole").is_some() {
        usize::MAX
    } else {
        MAX_EVENTS_PER_INCIDENT
    };
    let body = html! {
        (render_headline(health.into(), &sentence, &reason))
        (render_filter_form(locale, &context.dashboard, form, &authors))
        @for it in shown.iter().take(limit) { (render_incident(locale, it, max_events)) }
        @if shown.len() > limit { section.tile { p { a href=(next_page) { (locale.earlier_incidents_hidden(shown.len() - limit)) } } } }
        (commands_tile(locale, "more", locale.more_details(), &more))
    };
    Ok(PageContent::new(title, body))
}

/// Returns the events that this process observed, plus those that the cluster has recorded.
pub(super) fn collect_events(context: &mut PageContext) -> Result<Vec<TimelineEvent>, Failure> {
    let locale = context.locale;
    let changes = fetch_entries(&mut context.access, AdminRequest::Log { last: MAX_CHANGES })?;
    let fencing = FencingHistoryView::fetch(Some(context.status()));
    let mut operations = OperationEvents::new();
    collect_operations(context.cib().root(), &mut operations);
    for entry in &context.log_entries {
        if let EventLogKind::Operation(key, _) = &entry.kind {
            operations.remove(key);
        }
    }
    let recorded = operations.values().filter(|event| !event.routine);
    let all = context
        .log_entries
        .iter()
        .map(|it| TimelineEvent::from_log_entry(locale, it));
    let all = all.chain(
        changes
            .iter()
            .map(|it| TimelineEvent::from_change(locale, it)),
    );
    let all = all.chain(
        fencing
            .records()
            .iter()
            .filter_map(|it| TimelineEvent::from_fencing(locale, it)),
    );
    let (problems, now_ms) = (recorded_problems(context.cib()), crate::clock::wall_ms());
    Ok(all
        .chain(
            problems
                .iter()
                .flat_map(|it| TimelineEvent::from_problem(locale, it, now_ms)),
        )
        .chain(recorded.map(|it| TimelineEvent::from_operation(locale, it)))
        .collect())
}

/// Returns the severity, page title and headline.
fn headline(locale: Locale, shown: &[&Incident]) -> (DashboardHealth, String, Html) {
    let Some(worst) = shown.iter().find(|it| it.has_failure()) else {
        let (health, text) = match shown {
            [] => (DashboardHealth::Meant, locale.no_events_match()),
            _ => (DashboardHealth::Ok, locale.nothing_failed()),
        };
        return (health, text.to_owned(), html! { (text) });
    };
    let title = worst.title(locale);
    let longest = worst.outages().max_by_key(|(_, ms)| *ms);
    let sentence = match longest {
        Some((service, ms)) => {
            locale.incident_with_outage(&html! { (title) }, service, &format_duration(locale, ms))
        }
        None => html! { (title) "." },
    };
    (
        DashboardHealth::Warn,
        title.text().replace('\n', " "),
        sentence,
    )
}

fn format_duration(locale: Locale, ms: i64) -> String {
    locale.format_duration(ms.max(0).unsigned_abs())
}

fn render_filter_form(
    locale: Locale,
    dashboard: &ClusterDashboard,
    form: &FormFields,
    authors: &BTreeSet<&str>,
) -> Html {
    let rows = dashboard.resources.iter();
    let rows = rows.flat_map(|row| std::iter::once(row).chain(&row.members));
    let value = |name| form.get(name).unwrap_or_default();
    let cluster = Locale::En.the_cluster_itself();
    html! {
        form.tile.row #filter method="get" action="/timeline" aria-label=(locale.filter()) {
            label { (locale.about()) " " input name="about" list="known" size="14" placeholder=(locale.all()) value=(value("about")); }
            datalist #known { @for row in rows { option value=(row.id) {} } }
            label {
                (locale.node()) " "
                select name="node" {
                    option value="" { (locale.all()) }
                    @for it in &dashboard.nodes { option value=(it.name) selected[form.get("node") == Some(&it.name)] { (it.name) } }
                }
            }
            label {
                (locale.by()) " "
                select name="by" {
                    option value="" { (locale.anybody()) }
                    @for author in authors { option value=(author) selected[form.get("by") == Some(author)] { (if *author == cluster { locale.the_cluster_itself() } else { *author }) } }
                }
            }
            label { (locale.since()) " " input type="datetime-local" step="1" name="since" value=(value("since")); }
            label { (locale.until()) " " input type="datetime-local" step="1" name="until" value=(value("until")); }
            button { (locale.show()) }
            small.no-script { "UTC" }
        }
    }
}

fn render_incident(locale: Locale, it: &Incident, max_events: usize) -> Html {
    let (from, until) = (it.start_ms(), it.end_ms());
    // A time axis would mislead if times are known only to the second.
    let exact = it.events.iter().filter(|it| !it.is_approximate).count() > 1;
    let duration_ms = until - from;
    let second = |ms: i64| DateTime::from_epoch(ms).to_string().replace(' ', "T");
    let id = format!("at-{from}");
    let link = format!(
        "/timeline?since={}&until={}&whole=yes",
        percent_encode(second(from.div_euclid(1000)).trim_end_matches('Z')),
        percent_encode(second(until.div_euclid(1000) + 1).trim_end_matches('Z'))
    );
    let title = match it.title(locale) {
        SourcedText::Localized(text) => isolated_name(text.lines().next().unwrap_or_default()),
        SourcedText::Crm(text) => {
            html! { span lang="en" { (isolated_name(text.lines().next().unwrap_or_default())) } }
        }
    };
    let change = it.events.iter().find_map(|it| it.change);
    html! {
        section.tile #(id) aria-labelledby=(format!("{id}-h")) {
            h2 #(format!("{id}-h")) { (title) " " small { (render_time_ms(from, "day")) } }
            @if it.events.len() > 1 {
                table {
                    thead {
                        tr {
                            th scope="col" { (locale.when()) }
                            th.less scope="col" { (locale.kind()) }
                            th scope="col" { (locale.what()) }
                            @if exact { th.less.axis scope="col" { (locale.time_axis(&format_duration(locale, duration_ms))) } }
                            th.num scope="col" { (locale.duration()) }
                        }
                    }
                    tbody {
                        @for event in it.events.iter().take(max_events) { (render_row(locale, event, exact.then_some((from, duration_ms)))) }
                    }
                }
                @if it.events.len() > max_events { p { a href=(link) { (locale.and_more(it.events.len() - max_events)) } } }
            }
            p.row {
                a href=(link) { (locale.permalink()) }
                @for (label, address) in report::export_links(locale, it) { " " a href=(address) { (label) } }
                @if let Some(number) = change { " " a href=(format!("/configuration/changes/{number}")) { (locale.view_change(number)) } }
            }
        }
    }
}

fn render_row(locale: Locale, it: &TimelineEvent, axis: Option<(i64, i64)>) -> Html {
    let took = it.until_ms - it.from_ms;
    html! {
        tr {
            td { (render_time_ms(it.from_ms, if it.is_approximate { "clock" } else { "ms" })) }
            td.less { (locale.event_kind(it.kind)) }
            td {
                @match it.kind {
                    TimelineEventKind::Decision => { @for line in it.text.text().lines() { p { (crm_message(line)) } } }
                    TimelineEventKind::Outage => strong { (it.text) },
                    _ if it.failed => (status_badge(DashboardHealth::Bad, &it.text)),
                    _ => (it.text),
                }
            }
            @if let Some((from, duration_ms)) = axis { td.less { @if !it.is_approximate && it.kind != TimelineEventKind::Decision { (render_bar(it, from, duration_ms)) } } }
            td.num { @if took > 0 { (format_duration(locale, took)) } }
        }
    }
}

/// Renders an event as a bar on the incident's time axis.
fn render_bar(it: &TimelineEvent, from: i64, duration_ms: i64) -> Html {
    let at = |ms: i64| (ms - from) * AXIS_STEPS / duration_ms.max(1);
    let width = (at(it.until_ms) - at(it.from_ms)).max(AXIS_STEPS / 100);
    let start = at(it.from_ms).min(AXIS_STEPS - width);
    let class = (it.kind == TimelineEventKind::Outage).then_some("out");
    html! {
        svg.course viewBox=(format!("0 0 {AXIS_STEPS} 10")) preserveAspectRatio="none" aria-hidden="true" {
            path.axis d=(format!("M0 4.5h{AXIS_STEPS}v1H0z")) {}
            rect class=[class] x=(start) y="1" width=(width) height="8" {}
        }
    }
}
