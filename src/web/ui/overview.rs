//! The overview: whether all services are running, and what would happen if a node failed now.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::components::{
    SourcedText, StatusStyle, crm_message, event_list, isolated_name, node_link, render_headline,
    render_hint, render_icon, resource_link, shell_command, status_badge, tile, two_columns,
};
use super::layout::{PageContent, capitalize};
use super::snapshot::PageContext;
use super::strings::StoppedServices;
use crate::i18n::Locale;
use systole_admin::analysis::dashboard::{ClusterDashboard, DashboardHealth, ResourceRow};
use systole_admin::analysis::events::load_events;
use systole_admin::analysis::forecast::DrillResult;
use systole_admin::analysis::problems::ClusterProblem;

/// Maximum number of services shown. The rest are on their own view, since this one is reloaded on
/// every change.
const MAX_SERVICES: usize = 30;
const MAX_EVENTS: usize = 8;
/// Maximum number of names in the headline.
const MAX_HEADLINE_NAMES: usize = 3;

/// Renders the view.
pub(super) fn render_view(now: &mut PageContext) -> PageContent {
    let events = load_events(&mut now.access);
    let (say, board, quorate) = (now.say, &now.board, now.status().quorate);
    let said = choose_headline(
        say,
        board,
        quorate,
        now.node_name(),
        now.verdicts.as_deref(),
    );
    let reason = html! {
        @for line in &said.reason { p { (line) } }
        p { a href="/what-if" { (say.what_if_one_fails()) } }
    };
    let begun = !board.resources.is_empty();
    let left = html! {
        (render_problems(say, &board.troubles, quorate))
        @if begun { (render_services(say, board)) } @else { (render_getting_started(say)) }
    };
    let lately = html! {
        @match &events {
            Ok(events) => (event_list(events.iter().rev().filter(|it| !it.routine).take(MAX_EVENTS), "short")),
            Err(failure) => p { (crm_message(&failure.message)) },
        }
        p { a href="/timeline" { (say.all_that_happened()) } }
    };
    let right = html! { (render_nodes(say, board)) (tile("lately", say.lately(), "", &lately)) };
    let body = html! { (render_headline(said.face, &said.sentence, &reason)) (two_columns(&left, &right)) };
    let mut content = PageContent::new(said.sentence, body);
    content.down = said.down;
    content
}

/// The overview's headline.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct OverviewHeadline {
    pub(super) face: StatusStyle,
    pub(super) sentence: String,
    pub(super) reason: Vec<SourcedText>,
    pub(super) down: usize,
}

/// Returns the headline for the most severe current condition.
pub(super) fn choose_headline(
    say: Locale,
    board: &ClusterDashboard,
    quorate: bool,
    me: &str,
    verdicts: Option<&Vec<DrillResult>>,
) -> OverviewHeadline {
    let serves = |row: &&ResourceRow| !row.fences && row.mood != DashboardHealth::Meant;
    let services: Vec<&ResourceRow> = board.resources.iter().filter(serves).collect();
    let said = |face: StatusStyle, sentence: String, reason: Vec<SourcedText>, down: usize| {
        OverviewHeadline {
            face,
            sentence,
            reason,
            down,
        }
    };
    if !quorate {
        let (there, all) = board.votes;
        let reason = SourcedText::Own(say.votes_here(there, all, me));
        let down = services.len().max(1);
        return said(
            StatusStyle::ALERT,
            say.cannot_decide(me),
            vec![reason],
            down,
        );
    }
    let down: Vec<&ResourceRow> = services
        .iter()
        .copied()
        .filter(|row| row.mood == DashboardHealth::Bad)
        .collect();
    if !down.is_empty() {
        let ids: Vec<String> = down.iter().map(|row| row.id.clone()).collect();
        let subject = match ids.as_slice() {
            [one] => say.one_down(one),
            some if some.len() <= MAX_HEADLINE_NAMES => say.some_down(&say.format_list(some)),
            many => say.many_down(many.len(), services.len()),
        };
        let sentence = match services.len() - ids.len() {
            _ if ids.len() > MAX_HEADLINE_NAMES => subject,
            0 => subject,
            1 => say.join_sentences(&subject, say.the_other_runs()),
            _ => say.join_sentences(&subject, say.the_others_run()),
        };
        let why = board
            .troubles
            .iter()
            .find(|it| it.what.starts_with("resource "));
        let why = why.map(|it| match it.is_sentence {
            true => format!("{}.", it.why),
            false => {
                let id = it.what.strip_prefix("resource ").unwrap_or(&it.what);
                format!("{id}: {}.", it.why)
            }
        });
        let why = why.map(SourcedText::Crm);
        return said(
            StatusStyle::ALERT,
            sentence,
            why.into_iter().collect(),
            ids.len(),
        );
    }
    let all = match services.len() {
        0 if board.resources.is_empty() => {
            let sentence = say.cluster_is_new().to_owned();
            return said(DashboardHealth::Meant.into(), sentence, Vec::new(), 0);
        }
        0 => say.none_meant().to_owned(),
        1 => say.one_runs(&services[0].id),
        many => say.all_run(many),
    };
    let begins = services
        .iter()
        .find(|row| row.mood == DashboardHealth::Warn);
    let all = begins.map_or(all, |row| say.service_warning_headline(&row.id, &row.state));
    let Some(verdicts) = verdicts else {
        let looking = SourcedText::Own(say.being_worked_out().to_owned());
        let face = if board.troubles.is_empty() {
            DashboardHealth::Ok
        } else {
            DashboardHealth::Warn
        };
        return said(face.into(), all, vec![looking], 0);
    };
    let hurts = verdicts.iter().map(|it| {
        let lost: BTreeSet<&str> = it.lost_resources().collect();
        let is_hurt =
            |row: &&&ResourceRow| row.parts.iter().any(|part| lost.contains(part.as_str()));
        let hurt = services.iter().filter(is_hurt);
        (it, hurt.map(|row| row.id.clone()).collect::<Vec<_>>())
    });
    let hurts: Vec<_> = hurts.filter(|(_, hurt)| !hurt.is_empty()).collect();
    if let Some((worst, hurt)) = hurts.iter().max_by_key(|(_, hurt)| hurt.len()) {
        let machine = match (hurts.len(), verdicts.len()) {
            (1, _) => say.machine_named(&worst.failure.name),
            (some, all) if some == all => say.one_more_machine().to_owned(),
            (some, _) => say.one_of_machines(some),
        };
        let names = say.format_list(hurt);
        let stopped = match hurt.len() {
            1 => StoppedServices::One(&names),
            many if many == services.len() => StoppedServices::All,
            ..=MAX_HEADLINE_NAMES => StoppedServices::Some(&names),
            many => StoppedServices::Many(many),
        };
        let sentence = say.join_sentences(&all, &say.if_it_fails(&machine, stopped));
        return said(DashboardHealth::Warn.into(), sentence, Vec::new(), 0);
    }
    let away = verdicts.iter().flat_map(|it| &it.interruptions);
    let longest = away
        .filter_map(|it| Some((it.ms?, it)))
        .max_by_key(|it| it.0);
    let longest = longest.filter(|(ms, _)| *ms > 0);
    let longest = longest.map(|(ms, it)| say.longest_outage(&it.rsc, &say.format_duration(ms)));
    let may_fail = say.any_may_fail();
    let mut reason: Vec<SourcedText> = longest.map(SourcedText::Own).into_iter().collect();
    let (mood, sentence) = match (services.len(), board.troubles.as_slice()) {
        (0, []) => (DashboardHealth::Meant, all),
        (_, []) => (DashboardHealth::Ok, say.join_sentences(&all, may_fail)),
        (_, troubles) => {
            reason.insert(0, SourcedText::Own(may_fail.to_owned()));
            let but = match troubles {
                [one] => match one.what.split_once(' ') {
                    Some((_, id)) => say.but_it_needs_you(id),
                    None => say.but_it_needs_you(say.the_cluster()),
                },
                many => say.but_things_need_you(many.len()),
            };
            (DashboardHealth::Warn, say.join_sentences(&all, &but))
        }
    };
    said(mood.into(), sentence, reason, 0)
}

/// Renders the current problems with their next steps; empty if there are none.
fn render_problems(say: Locale, troubles: &[ClusterProblem], quorate: bool) -> Markup {
    // Resources that this node stopped for lack of quorum recover automatically.
    let counts = |it: &&ClusterProblem| quorate || !it.what.starts_with("resource ");
    let troubles: Vec<&ClusterProblem> = troubles.iter().filter(counts).collect();
    let about = |what: &str| match what.split_once(' ') {
        Some(("resource", id)) => resource_link(id),
        Some(("node", id)) => node_link(id),
        _ => html! { (say.the_cluster()) },
    };
    let list = html! {
        ul.needs {
            @for it in &troubles {
                li.bad {
                    (render_icon("bad"))
                    h3 { (about(&it.what)) }
                    // A full sentence starts with a name, which must not be capitalized.
                    p { @if it.is_sentence { (crm_message(&format!("{}.", it.why))) } @else { (crm_message(&format!("{}.", capitalize(&it.why)))) } }
                    p { (say.look_further()) " " span lang="en" { (render_hint(&it.look)) } }
                }
            }
        }
    };
    html! {
        @if !troubles.is_empty() { (tile("needs", say.needs_you(), &troubles.len().to_string(), &list)) }
    }
}

/// Renders the nodes on which a resource runs, with its role on each.
pub(super) fn render_locations(say: Locale, row: &ResourceRow) -> Markup {
    html! {
        @for (at, (place, does)) in row.on.iter().enumerate() {
            @if at > 0 { (say.list_separator()) }
            (node_link(place))
            @if let Some(does) = say.role_label(*does) { " " (does) }
        }
    }
}

fn render_services(say: Locale, board: &ClusterDashboard) -> Markup {
    let mut rows: Vec<&ResourceRow> = board.resources.iter().filter(|row| !row.fences).collect();
    rows.sort_by_key(|row| row.mood);
    let left = rows.len().saturating_sub(MAX_SERVICES);
    let of = |mood: DashboardHealth| rows.iter().filter(|row| row.mood == mood).count();
    let counts = [
        (
            of(DashboardHealth::Ok) + of(DashboardHealth::Warn),
            Locale::count_runs as fn(Locale, usize) -> String,
        ),
        (of(DashboardHealth::Bad), Locale::count_down),
        (of(DashboardHealth::Meant), Locale::count_off),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(count, told)| told(say, *count)).collect();
    let table = html! {
        table {
            thead { tr { th scope="col" { (say.service()) } th scope="col" { (say.state()) } th scope="col" { (say.runs_on()) } } }
            tbody {
                @for row in rows.iter().take(MAX_SERVICES) {
                    tr {
                        th scope="row" {
                            (resource_link(&row.id))
                            @if !row.members.is_empty() {
                                span.parts { @for part in &row.members { (resource_link(&part.id)) " " } }
                            }
                        }
                        td { (status_badge(row.mood, say.does(&row.state))) }
                        td { (render_locations(say, row)) }
                    }
                }
            }
        }
        @if left > 0 { p { (say.more_of_them(left)) " " a href="/resources" { (say.all_resources()) } } }
    };
    tile(
        "services",
        say.services(),
        &counts.join(say.list_separator()),
        &table,
    )
}

/// Renders each node's state and its fencing mechanism.
pub(super) fn render_nodes(say: Locale, board: &ClusterDashboard) -> Markup {
    let there = board
        .nodes
        .iter()
        .filter(|it| it.mood != DashboardHealth::Bad)
        .count();
    let (votes, all) = board.votes;
    let table = html! {
        table {
            thead { tr { th scope="col" { (say.node()) } th scope="col" { (say.state()) } th scope="col" { (say.before_takeover()) } } }
            tbody {
                @for it in &board.nodes {
                    tr {
                        th scope="row" { (node_link(&it.name)) }
                        td { (status_badge(it.mood, say.fares(it.state))) }
                        td {
                            @if let Some(protection) = &it.protection {
                                (crm_message(&protection.text))
                                @if let Some(proof) = &protection.proof { "; " (say.proof_of_loss(&isolated_name(proof))) }
                            }
                        }
                    }
                }
            }
        }
        @if all > 0 { p { (say.votes_there(votes, all)) } }
    };
    tile(
        "nodes",
        say.nodes(),
        &say.nodes_there(there, board.nodes.len()),
        &table,
    )
}

fn render_getting_started(say: Locale) -> Markup {
    let steps = html! {
        ol.steps {
            li.stack {
                h3 { (say.let_in_two()) }
                p { (say.with_three()) }
                p { (shell_command("systole token --short")) }
                p { (say.on_the_new_one()) }
                p { (shell_command("systole join TOKEN")) }
            }
            li.stack {
                h3 { (say.say_what_fences()) }
                p { (say.or_that_nothing_does()) }
                p { (shell_command("crm configure property stonith-enabled=false")) }
            }
            li.stack {
                h3 { (say.begin_with_address()) }
                p { (shell_command("crm configure primitive vip ocf:systole:IPaddr2 params ip=192.0.2.100 op monitor interval=5s")) }
            }
        }
    };
    tile("steps", say.to_begin(), say.in_a_shell(), &steps)
}
