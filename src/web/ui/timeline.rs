//! The timeline, which saves reading the logs of every node. It shows each incident with its
//! trigger, decisions, actions and outages.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::components::{Words, answer, crm, encoded, lines, name, state, time_ms};
use super::forms::Sent;
use super::incident::{Incident, Moment, Sort, incidents};
use super::layout::Content;
use super::report;
use super::snapshot::Now;
use crate::event_log::What;
use crate::i18n::Tongue;
use crate::rpc::AdminRequest;
use crate::terms::DateTime;
use systole_admin::analysis::dashboard::{Board, Mood};
use systole_admin::analysis::events::{Operations, done_by_agents};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::entries;
use systole_admin::show::Fencing;

/// Number of configuration changes requested.
const CHANGES: usize = 500;
/// Maximum number of incidents shown; `crm history log` has more.
const INCIDENTS: usize = 40;
/// Maximum number of events shown per incident.
const MOMENTS: usize = 40;
/// Resolution of the time axis, in steps.
const AXIS: i64 = 1_000;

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
            && self.since_ms.is_none_or(|since| it.until_ms() >= since)
            && self.until_ms.is_none_or(|until| it.begins_ms() <= until)
    }
}

/// Renders the view.
pub(super) fn content(now: &mut Now, sent: &Sent) -> Result<Content, Failure> {
    let say = now.say;
    let all = incidents(moments(now)?);
    let since = |name: &str| {
        let text = sent.get(name)?;
        let time = DateTime::parse(&text.replace('T', " "), DateTime::from_epoch(0));
        time.ok().map(|it| it.epoch_s() * 1000)
    };
    let mut about: Vec<String> = sent.get("about").map(str::to_owned).into_iter().collect();
    let parts = about.first().and_then(|id| now.board.row(id));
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
        (answer(mood.into(), &sentence, &reason))
        (form(say, &now.board, sent, &people))
        @for it in shown.iter().take(INCIDENTS) { (told_of(say, it)) }
        @if shown.len() > INCIDENTS { section.tile { p { (say.more_before(shown.len() - INCIDENTS)) } } }
        (lines(say, "more", say.to_know_more(), &more))
    };
    Ok(Content::new(title, body))
}

/// Returns the events that this process observed, plus those that the cluster has recorded.
pub(super) fn moments(now: &mut Now) -> Result<Vec<Moment>, Failure> {
    let say = now.say;
    let changes = entries(&mut now.access, AdminRequest::Log { last: CHANGES })?;
    let fencing = Fencing::of(Some(now.status()));
    let mut operations = Operations::new();
    done_by_agents(now.cib().root(), &mut operations);
    for note in &now.notes {
        if let What::Done(key, _) = &note.what {
            operations.remove(key);
        }
    }
    let known = operations.values().filter(|event| !event.routine);
    let all = now.notes.iter().map(|it| Moment::seen(say, it));
    let all = all.chain(changes.iter().map(|it| Moment::change(say, it)));
    let all = all.chain(fencing.records().iter().filter_map(Moment::fencing));
    Ok(all.chain(known.map(Moment::done)).collect())
}

/// Returns the severity, page title and headline.
fn headline(say: Tongue, shown: &[&Incident]) -> (Mood, String, Markup) {
    let Some(worst) = shown.iter().find(|it| it.failed()) else {
        let (mood, told) = match shown {
            [] => (Mood::Meant, say.nothing_fits()),
            _ => (Mood::Ok, say.nothing_failed()),
        };
        return (mood, told.to_owned(), html! { (told) });
    };
    let title = worst.title(say);
    let longest = worst.outages().max_by_key(|(_, ms)| *ms);
    let sentence = match longest {
        Some((service, ms)) => say.and_was_away(&html! { (title) }, service, &readable(say, ms)),
        None => html! { (title) "." },
    };
    (Mood::Warn, title.text().replace('\n', " "), sentence)
}

fn readable(say: Tongue, ms: i64) -> String {
    say.lasts(ms.max(0).unsigned_abs())
}

fn form(say: Tongue, board: &Board, sent: &Sent, people: &BTreeSet<&str>) -> Markup {
    let rows = board.resources.iter();
    let rows = rows.flat_map(|row| std::iter::once(row).chain(&row.members));
    let value = |name| sent.get(name).unwrap_or_default();
    let cluster = Tongue::En.the_cluster_itself();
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

fn told_of(say: Tongue, it: &Incident) -> Markup {
    let (from, until) = (it.begins_ms(), it.until_ms());
    // A time axis would mislead if times are known only to the second.
    let exact = it.moments.iter().filter(|it| !it.rough).count() > 1;
    let lasts = until - from;
    let second = |ms: i64| DateTime::from_epoch(ms).to_string().replace(' ', "T");
    let id = format!("at-{from}");
    let link = format!(
        "/timeline?since={}&until={}",
        encoded(second(from.div_euclid(1000)).trim_end_matches('Z')),
        encoded(second(until.div_euclid(1000) + 1).trim_end_matches('Z'))
    );
    let title = match it.title(say) {
        Words::Own(text) => name(text.lines().next().unwrap_or_default()),
        Words::Crm(text) => {
            html! { span lang="en" { (name(text.lines().next().unwrap_or_default())) } }
        }
    };
    let change = it.moments.iter().find_map(|it| it.change);
    html! {
        section.tile #(id) aria-labelledby=(format!("{id}-h")) {
            h2 #(format!("{id}-h")) { (title) " " small { (time_ms(from, "day")) } }
            @if it.moments.len() > 1 {
                table {
                    thead {
                        tr {
                            th scope="col" { (say.when()) }
                            th.less scope="col" { (say.kind()) }
                            th scope="col" { (say.what()) }
                            @if exact { th.less.axis scope="col" { (say.course(&readable(say, lasts))) } }
                            th.num scope="col" { (say.took()) }
                        }
                    }
                    tbody {
                        @for moment in it.moments.iter().take(MOMENTS) { (row(say, moment, exact.then_some((from, lasts)))) }
                    }
                }
                @if it.moments.len() > MOMENTS { p { (say.and_more(it.moments.len() - MOMENTS)) } }
            }
            p.row {
                a href=(link) { (say.link_to_this()) }
                @for (form, address) in report::addresses(say, it) { " " a href=(address) { (form) } }
                @if let Some(number) = change { " " a href=(format!("/configuration/changes/{number}")) { (say.what_change_was(number)) } }
            }
        }
    }
}

fn row(say: Tongue, it: &Moment, axis: Option<(i64, i64)>) -> Markup {
    let took = it.until_ms - it.from_ms;
    html! {
        tr {
            td { (time_ms(it.from_ms, if it.rough { "clock" } else { "ms" })) }
            td.less { (say.sort(it.sort)) }
            td {
                @match it.sort {
                    Sort::Decision => { @for line in it.text.text().lines() { p { (crm(line)) } } }
                    Sort::Outage => strong { (it.text) },
                    _ if it.failed => (state(Mood::Bad, &it.text)),
                    _ => (it.text),
                }
            }
            @if let Some((from, lasts)) = axis { td.less { @if !it.rough && it.sort != Sort::Decision { (bar(it, from, lasts)) } } }
            td.num { @if took > 0 { (readable(say, took)) } }
        }
    }
}

/// Renders an event as a bar on the incident's time axis.
fn bar(it: &Moment, from: i64, lasts: i64) -> Markup {
    let at = |ms: i64| (ms - from) * AXIS / lasts.max(1);
    let width = (at(it.until_ms) - at(it.from_ms)).max(AXIS / 100);
    let start = at(it.from_ms).min(AXIS - width);
    let class = (it.sort == Sort::Outage).then_some("out");
    html! {
        svg.course viewBox=(format!("0 0 {AXIS} 10")) preserveAspectRatio="none" aria-hidden="true" {
            path.axis d=(format!("M0 4.5h{AXIS}v1H0z")) {}
            rect class=[class] x=(start) y="1" width=(width) height="8" {}
        }
    }
}
