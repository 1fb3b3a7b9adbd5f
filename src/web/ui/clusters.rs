//! Multi-cluster overview: one status line per cluster, worst first. Actions are taken in each
//! cluster's own web UI.

use maud::{Markup, html};
use serde_json::json;

use super::components::{answer, cmd, crm, name, state, tile, time};
use super::layout::Content;
use super::overview::said;
use super::snapshot::Now;
use crate::clusters::Cluster;
use crate::i18n::Tongue;
use systole_admin::analysis::dashboard::Mood;

/// Returns this cluster's summary as JSON, for other clusters' overviews.
pub(super) fn own(now: &Now) -> String {
    let quorate = now.status().quorate;
    let verdicts = now.verdicts.as_deref();
    let said = |say| said(say, &now.board, quorate, now.node(), verdicts);
    let all = Tongue::ALL.map(|say| (say.lang(), said(say).sentence));
    let answer: serde_json::Map<_, _> = all
        .into_iter()
        .map(|(lang, sentence)| (lang.to_owned(), sentence.into()))
        .collect();
    let told = json!({
        "cluster": now.status().name,
        "state": said(Tongue::En).face.word,
        "quorate": quorate,
        "answer": answer,
    });
    format!("{told}\n")
}

/// Returns a cluster's reported state.
fn mood(it: &Cluster) -> Mood {
    let told = it.heard.as_ref().filter(|_| it.silent.is_none());
    match told.map(|(_, told)| told.state.as_str()) {
        Some("bad") => Mood::Bad,
        Some("warn") => Mood::Warn,
        Some("ok") => Mood::Ok,
        Some("meant") => Mood::Meant,
        _ => Mood::Unsure,
    }
}

/// Renders the view.
pub(super) fn content(say: Tongue, all: &[Cluster]) -> Content {
    let mut rows: Vec<(Mood, &Cluster)> = all.iter().map(|it| (mood(it), it)).collect();
    // An unreachable cluster ranks right after those that are down.
    let rank = |mood: Mood| match mood {
        Mood::Bad => 0,
        Mood::Unsure => 1,
        Mood::Warn => 2,
        Mood::Ok | Mood::Meant => 3,
    };
    rows.sort_by_key(|(mood, it)| (rank(*mood), it.name.as_str()));
    let of = |wanted: Mood| rows.iter().filter(|(mood, _)| *mood == wanted).count();
    let (bad, silent) = (of(Mood::Bad), of(Mood::Unsure));
    let (face, sentence) = match (rows.len(), bad, silent) {
        (0, ..) => (Mood::Meant, say.no_clusters().to_owned()),
        (1, 1, _) => (Mood::Bad, say.the_cluster_is_down().to_owned()),
        (1, 0, 1) => (Mood::Unsure, say.the_cluster_is_silent().to_owned()),
        (all, 0, 0) => (Mood::Ok, say.clusters_are_well(all)),
        (all, 0, silent) => (Mood::Unsure, say.clusters_are_silent(silent, all)),
        (all, bad, _) => (Mood::Bad, say.clusters_are_down(bad, all)),
    };
    let table = html! {
        table {
            thead { tr { th scope="col" { (say.cluster()) } th scope="col" { (say.in_short()) } } }
            tbody { @for (mood, it) in &rows { (row(say, *mood, it)) } }
        }
    };
    let body = html! {
        (answer(face.into(), &sentence, &html! {}))
        @if rows.is_empty() { (steps(say)) } @else { (tile("clusters", say.clusters(), "", &table)) }
    };
    let mut content = Content::new(sentence, body);
    content.down = bad;
    content
}

fn row(say: Tongue, mood: Mood, it: &Cluster) -> Markup {
    let heard = it.heard.as_ref();
    let sentence = heard.and_then(|(_, told)| {
        let answer = told.answer.get(say.lang());
        answer.or_else(|| told.answer.get("en"))
    });
    html! {
        tr {
            th scope="row" { a href=(it.link) { (name(&it.name)) } }
            td {
                @match &it.silent {
                    Some((since_s, why)) => {
                        (state(mood, say.silent_since(&time(*since_s, "short"))))
                        " " small { (crm(why)) }
                    }
                    None => (state(mood, sentence.map_or(say.being_asked(), String::as_str))),
                }
            }
        }
    }
}

/// Renders instructions for adding a cluster.
fn steps(say: Tongue) -> Markup {
    let steps = html! {
        ol.steps {
            li.stack {
                h3 { (say.let_it_be_asked()) }
                p { (cmd("systole token --web --name overview --scope read --valid 3650d > bank.token")) }
                p { (cmd("systole token --web --authority >> bank.token")) }
            }
            li.stack {
                h3 { (say.name_it_here()) }
                pre tabindex="0" { "[web]\nclusters = [\n  { name = \"bank\", addresses = [\"bank1\", \"bank2\"], token-file = \"/etc/systole/bank.token\" },\n]\n" }
            }
        }
    };
    tile("steps", say.to_begin(), "", &steps)
}
