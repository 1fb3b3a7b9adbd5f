//! Multi-cluster overview: one status line per cluster, worst first. Actions are taken in each
//! cluster's own web UI.

use maud::{Markup, html};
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
pub(super) fn own_summary_json(now: &PageContext) -> String {
    let quorate = now.status().quorate;
    let verdicts = now.verdicts.as_deref();
    let said = |say| choose_headline(say, &now.board, quorate, now.node_name(), verdicts);
    let all = Locale::ALL.map(|say| (say.lang(), said(say).sentence));
    let answer: serde_json::Map<_, _> = all
        .into_iter()
        .map(|(lang, sentence)| (lang.to_owned(), sentence.into()))
        .collect();
    let told = json!({
        "cluster": now.status().name,
        "state": said(Locale::En).face.word,
        "quorate": quorate,
        "answer": answer,
    });
    format!("{told}\n")
}

/// Returns a cluster's reported state.
fn cluster_severity(it: &MonitoredCluster) -> DashboardHealth {
    let told = it.heard.as_ref().filter(|_| it.silent.is_none());
    match told.map(|(_, told)| told.state.as_str()) {
        Some("bad") => DashboardHealth::Bad,
        Some("warn") => DashboardHealth::Warn,
        Some("ok") => DashboardHealth::Ok,
        Some("meant") => DashboardHealth::Meant,
        _ => DashboardHealth::Unsure,
    }
}

/// Renders the view.
pub(super) fn render_view(say: Locale, all: &[MonitoredCluster]) -> PageContent {
    let mut rows: Vec<(DashboardHealth, &MonitoredCluster)> =
        all.iter().map(|it| (cluster_severity(it), it)).collect();
    // An unreachable cluster ranks right after those that are down.
    let rank = |mood: DashboardHealth| match mood {
        DashboardHealth::Bad => 0,
        DashboardHealth::Unsure => 1,
        DashboardHealth::Warn => 2,
        DashboardHealth::Ok | DashboardHealth::Meant => 3,
    };
    rows.sort_by_key(|(mood, it)| (rank(*mood), it.name.as_str()));
    let of = |wanted: DashboardHealth| rows.iter().filter(|(mood, _)| *mood == wanted).count();
    let (bad, silent) = (of(DashboardHealth::Bad), of(DashboardHealth::Unsure));
    let (face, sentence) = match (rows.len(), bad, silent) {
        (0, ..) => (DashboardHealth::Meant, say.no_clusters().to_owned()),
        (1, 1, _) => (DashboardHealth::Bad, say.the_cluster_is_down().to_owned()),
        (1, 0, 1) => (
            DashboardHealth::Unsure,
            say.the_cluster_is_silent().to_owned(),
        ),
        (all, 0, 0) => (DashboardHealth::Ok, say.clusters_are_well(all)),
        (all, 0, silent) => (
            DashboardHealth::Unsure,
            say.clusters_are_silent(silent, all),
        ),
        (all, bad, _) => (DashboardHealth::Bad, say.clusters_are_down(bad, all)),
    };
    let table = html! {
        table {
            thead { tr { th scope="col" { (say.cluster()) } th scope="col" { (say.in_short()) } } }
            tbody { @for (mood, it) in &rows { (render_row(say, *mood, it)) } }
        }
    };
    let body = html! {
        (render_headline(face.into(), &sentence, &html! {}))
        @if rows.is_empty() { (render_setup_instructions(say)) } @else { (tile("clusters", say.clusters(), "", &table)) }
    };
    let mut content = PageContent::new(sentence, body);
    content.down = bad;
    content
}

fn render_row(say: Locale, mood: DashboardHealth, it: &MonitoredCluster) -> Markup {
    let heard = it.heard.as_ref();
    let sentence = heard.and_then(|(_, told)| {
        let answer = told.answer.get(say.lang());
        answer.or_else(|| told.answer.get("en"))
    });
    html! {
        tr {
            th scope="row" { a href=(it.link) { (isolated_name(&it.name)) } }
            td {
                @match &it.silent {
                    Some((since_s, why)) => {
                        (status_badge(mood, say.silent_since(&render_time(*since_s, "short"))))
                        " " small { (crm_message(why)) }
                    }
                    None => (status_badge(mood, sentence.map_or(say.being_asked(), String::as_str))),
                }
            }
        }
    }
}

/// Renders instructions for adding a cluster.
fn render_setup_instructions(say: Locale) -> Markup {
    let steps = html! {
        ol.steps {
            li.stack {
                h3 { (say.let_it_be_asked()) }
                p { (shell_command("systole token --web --name overview --scope read --valid 3650d > bank.token")) }
                p { (shell_command("systole token --web --authority >> bank.token")) }
            }
            li.stack {
                h3 { (say.name_it_here()) }
                pre tabindex="0" { "[web]\nclusters = [\n  { name = \"bank\", addresses = [\"bank1\", \"bank2\"], token-file = \"/etc/systole/bank.token\" },\n]\n" }
            }
        }
    };
    tile("steps", say.to_begin(), "", &steps)
}
