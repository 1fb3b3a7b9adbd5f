//! Multi-cluster overview: one status line per cluster, worst first. Actions are taken in each
//! cluster's own web UI.

use maud::{Html, html};
use serde_json::json;

use super::components::{
    crm_message, isolated_name, render_headline, render_time, shell_command, status_badge, tile,
};
use super::layout::PageContent;
use super::overview::choose_headline;
use super::snapshot::PageContext;
use crate::clusters::MonitoredCluster;
use crate::i18n::Locale;
use systole_admin::analysis::dashboard::DashboardHealth;

/// Returns this cluster's summary as JSON, for other clusters' overviews.
pub(super) fn own_summary_json(context: &PageContext) -> String {
    let quorate = context.status().quorate;
    let forecast = context.forecast.as_deref();
    let headline = |locale| {
        choose_headline(
            locale,
            &context.dashboard,
            quorate,
            context.node_name(),
            forecast,
        )
    };
    let all = Locale::ALL.map(|locale| (locale.lang(), headline(locale).sentence));
    let answer: serde_json::Map<_, _> = all
        .into_iter()
        .map(|(lang, sentence)| (lang.to_owned(), sentence.into()))
        .collect();
    let summary = json!({
        "cluster": context.status().name,
        "state": headline(Locale::En).style.class,
        "quorate": quorate,
        "answer": answer,
    });
    format!("{summary}\n")
}

/// Returns a cluster's reported state.
fn cluster_severity(it: &MonitoredCluster) -> DashboardHealth {
    let summary = it
        .last_response
        .as_ref()
        .filter(|_| it.unreachable.is_none());
    match summary.map(|(_, summary)| summary.state.as_str()) {
        Some("bad") => DashboardHealth::Bad,
        Some("warn") => DashboardHealth::Warn,
        Some("ok") => DashboardHealth::Ok,
        Some("meant") => DashboardHealth::Meant,
        _ => DashboardHealth::Unsure,
    }
}

/// Renders the view.
pub(super) fn render_view(locale: Locale, all: &[MonitoredCluster]) -> PageContent {
    let mut rows: Vec<(DashboardHealth, &MonitoredCluster)> =
        all.iter().map(|it| (cluster_severity(it), it)).collect();
    // An unreachable cluster ranks right after those that are down.
    let rank = |health: DashboardHealth| match health {
        DashboardHealth::Bad => 0,
        DashboardHealth::Unsure => 1,
        DashboardHealth::Warn => 2,
        DashboardHealth::Ok | DashboardHealth::Meant => 3,
    };
    rows.sort_by_key(|(health, it)| (rank(*health), it.name.as_str()));
    let of = |wanted: DashboardHealth| rows.iter().filter(|(health, _)| *health == wanted).count();
    let (bad, unreachable) = (of(DashboardHealth::Bad), of(DashboardHealth::Unsure));
    let (style, sentence) = match (rows.len(), bad, unreachable) {
        (0, ..) => (DashboardHealth::Meant, locale.no_clusters().to_owned()),
        (1, 1, _) => (
            DashboardHealth::Bad,
            locale.the_cluster_is_down().to_owned(),
        ),
        (_, 0, 1..)
            if all
                .iter()
                .all(|it| it.unreachable.is_none() || it.rejects_token())
                && all.iter().any(MonitoredCluster::rejects_token) =>
        {
            (
                DashboardHealth::Unsure,
                locale.a_token_is_rejected().to_owned(),
            )
        }
        (1, 0, 1) => (
            DashboardHealth::Unsure,
            locale.cluster_not_responding().to_owned(),
        ),
        (all, 0, 0) => (DashboardHealth::Ok, locale.no_cluster_down(all)),
        (all, 0, unreachable) => (
            DashboardHealth::Unsure,
            locale.clusters_not_responding(unreachable, all),
        ),
        (all, bad, _) => (DashboardHealth::Bad, locale.clusters_are_down(bad, all)),
    };
    let table = html! {
        table {
            thead { tr { th scope="col" { (locale.cluster()) } th scope="col" { (locale.cluster_status()) } } }
            tbody { @for (health, it) in &rows { (render_row(locale, *health, it)) } }
        }
    };
    let body = html! {
        (render_headline(style.into(), &sentence, &html! {}))
        @if rows.is_empty() { (render_setup_instructions(locale)) } @else { (tile("clusters", locale.clusters(), "", &table)) }
    };
    let mut content = PageContent::new(sentence, body);
    content.down = bad;
    content
}

fn render_row(locale: Locale, health: DashboardHealth, it: &MonitoredCluster) -> Html {
    let last_response = it.last_response.as_ref();
    let sentence = last_response.and_then(|(_, summary)| {
        let answer = summary.answer.get(locale.lang());
        answer.or_else(|| summary.answer.get("en"))
    });
    html! {
        tr {
            th scope="row" { a href=(it.link) { (isolated_name(&it.name)) } }
            td {
                @match &it.unreachable {
                    Some((since_s, why)) => {
                        @let since = render_time(*since_s, "short");
                        @match last_response {
                            _ if it.rejects_token() => (status_badge(health, locale.token_rejected())),
                            Some(_) => (status_badge(health, locale.not_responding_since(&since))),
                            None => (status_badge(health, locale.not_responding_since_at_least(&since))),
                        }
                        " " small { (crm_message(why)) }
                    }
                    None => (status_badge(health, sentence.map_or(locale.checking(), String::as_str))),
                }
            }
        }
    }
}

/// Renders instructions for adding a cluster.
fn render_setup_instructions(locale: Locale) -> Html {
    let steps = html! {
        ol.steps {
            li.stack {
                h3 { (locale.create_read_only_token()) }
                p { (shell_command("systole token --web --name overview --scope read --valid 3650d > bank.token")) }
                p { (shell_command("systole token --web --authority >> bank.token")) }
            }
            li.stack {
                h3 { (locale.add_cluster_to_settings()) }
                pre tabindex="0" { "[web]\nclusters = [\n  { name = \"bank\", addresses = [\"bank1\", \"bank2\"], token-file = \"/etc/systole/bank.token\" },\n]\n" }
            }
        }
    };
    tile("steps", locale.getting_started(), "", &steps)
}
