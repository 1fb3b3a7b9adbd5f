//! Resource pages: where each resource runs, why it was placed there, and its operations.

use maud::{Markup, html};

use super::actions::{ActionTarget, UiActionKind, render_buttons};
use super::components::{
    crm_message, event_list, isolated_name, node_link, render_headline, render_time, resource_link,
    status_badge, tile, two_columns,
};
use super::layout::{PageContent, capitalize};
use super::overview::render_locations;
use super::snapshot::PageContext;
use super::what_if::{render_downtime, render_outcome};
use crate::clock;
use crate::i18n::Locale;
use systole_admin::access::Access as _;
use systole_admin::analysis::dashboard::{DashboardHealth, ResourceRow};
use systole_admin::analysis::events::{ClusterEventRecord, load_events};
use systole_admin::analysis::explain::resource::{ScoreTableRow, explain_resource, score_tables};
use systole_admin::analysis::explain::{ExplainContext, agent_output::fetch_failure_output};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{Wish, move_constraints};
use systole_admin::ops::resource::unknown_resource_error;
use systole_admin::show::changes::text_about;
use systole_admin::show::service_states::LoadBalancerStates;

/// Maximum number of operations shown.
const MAX_OPERATIONS: usize = 20;

/// Renders the resource list.
pub(super) fn render_list(now: &PageContext) -> PageContent {
    let (say, rows) = (now.say, &now.board.resources);
    let row = |row: &ResourceRow, inner: bool| {
        html! {
            tr class=[inner.then_some("in")] {
                th scope="row" { (resource_link(&row.id)) }
                td { (status_badge(row.mood, say.does(&row.state))) }
                td { (render_locations(say, row)) }
                td.less { (say.made_of(&row.kind)) }
            }
        }
    };
    let table = html! {
        table {
            thead { tr { th scope="col" { (say.resource()) } th scope="col" { (say.state()) } th scope="col" { (say.runs_on()) } th.less scope="col" { (say.agent()) } } }
            tbody {
                @for it in rows { (row(it, false)) @for part in &it.members { (row(part, true)) } }
            }
        }
    };
    let bad = rows
        .iter()
        .filter(|row| row.mood == DashboardHealth::Bad)
        .count();
    let (mood, sentence) = match (rows.len(), bad) {
        (0, _) => (DashboardHealth::Meant, say.no_resources().to_owned()),
        (_, 0) => (DashboardHealth::Ok, say.no_resource_down().to_owned()),
        (_, some) => (DashboardHealth::Bad, say.resources_down(some)),
    };
    let body = html! {
        (render_headline(mood.into(), &sentence, &html! {}))
        (tile("services", say.resources(), &rows.len().to_string(), &table))
    };
    PageContent::new(sentence, body)
}

/// Renders the page of one resource.
pub(super) fn render_detail(now: &mut PageContext, id: &str) -> Result<PageContent, Failure> {
    let (say, cib) = (now.say, now.access.cib()?);
    let asked = ExplainContext::load_current(&mut now.access)?;
    let Some(found) = asked.find_resource(id) else {
        return Err(unknown_resource_error(cib.root(), id));
    };
    let facts = &asked.outcome.facts;
    // A clone instance is shown with its whole clone; a group member is shown alone.
    let top = facts.top_of(found);
    let found = match facts.rscs[top].group() {
        Some(_) => found,
        None => top,
    };
    let id = facts.rscs[found].xml_id.as_str();
    let parts = facts.leaves(found).into_iter();
    let parts: Vec<&str> = parts.map(|part| facts.rscs[part].xml_id.as_str()).collect();
    let told_of = explain_resource(&asked, found, None);
    let words = fetch_failure_output(&mut now.access, &asked, found);
    let events = load_events(&mut now.access)?;
    let row = now.board.find_row(id).cloned();
    let row = row.as_ref();
    let mood = row.map_or(DashboardHealth::Unsure, |row| row.mood);
    let wishes = move_constraints(&mut now.access, &cib);
    let now_s = clock::wall_s();
    let is_about = |wish: &&Wish| {
        let rsc = wish.what.rsc.as_str();
        (rsc == id || parts.contains(&rsc)) && !wish.what.is_over(now_s)
    };
    let wishes: Vec<&Wish> = wishes.iter().filter(is_about).collect();
    let moved = wishes.iter().any(|wish| wish.what.rsc == id);
    let verbs = applicable_actions(row, facts.rscs[found].flags.maintenance, moved);
    let (sentence, rest) = split_explanation(&told_of.head);
    let reason = html! {
        @if !rest.is_empty() { p { (crm_message(&capitalize(rest))) } }
        @for line in &told_of.more { p { (crm_message(line)) } }
        (render_buttons(now, &ActionTarget::Resource(id.to_owned()), &verbs))
    };
    let tables = score_tables(&asked, found);
    let why = html! {
        @for (part, candidates) in &tables { (render_scores(say, part, candidates, tables.len() > 1)) }
        @if !told_of.changes.is_empty() {
            h3 { (say.what_would_change_it()) " " small { (say.tried_on_a_copy()) } }
            @for (typed, effect) in &told_of.changes { p { (super::components::shell_command(typed)) " " (crm_message(effect)) } }
        }
    };
    let about = |event: &&ClusterEventRecord| {
        let mut about = event.about.iter();
        about.any(|it| it == id || parts.contains(&it.as_str()))
    };
    let did = html! {
        (event_list(events.iter().rev().filter(about).take(MAX_OPERATIONS), "clock"))
        @for it in &words {
            details {
                summary { (say.agent_printed(&it.op, &it.node, &render_time(it.at_s, "short"))) }
                pre.said dir="auto" tabindex="0" { (it.lines.join("\n")) }
            }
        }
    };
    let whole: Vec<&str> = std::iter::once(id).chain(parts.iter().copied()).collect();
    let configuration = cib.configuration().map(|all| text_about(all, &whole));
    let configuration = html! { pre { (configuration.unwrap_or_default()) } };
    let left = html! {
        (super::load_balancer::render_tiles(say, &LoadBalancerStates::within(facts, found)))
        (tile("why", say.why_here(), "", &why))
        (tile("did", say.what_happened_to_it(), "", &did))
    };
    let right = html! {
        (tile("if-lost", say.if_its_machine_dies(), "", &render_loss_forecast(now, row, &parts)))
        (tile("moves", say.moves_and_bans(), "", &render_moves(say, &wishes)))
        (tile("configuration", say.configuration(), "crm configure show", &configuration))
    };
    let body = html! { (render_headline(mood.into(), crm_message(&sentence), &reason)) (two_columns(&left, &right)) };
    Ok(PageContent::new(sentence, body))
}

/// Splits an explanation into the outcome and its reason.
fn split_explanation(told: &str) -> (String, &str) {
    match told.split_once(": ") {
        Some((what, why)) if !what.contains('`') => (format!("{what}."), why),
        _ => match told.split_once(". ") {
            Some((what, more)) if !what.contains('`') => (format!("{what}."), more),
            _ => (told.replace('`', ""), ""),
        },
    }
}

/// Returns the actions that apply in the resource's current state.
fn applicable_actions(
    row: Option<&ResourceRow>,
    is_in_maintenance: bool,
    is_moved: bool,
) -> Vec<UiActionKind> {
    let runs = row.is_some_and(|row| !row.on.is_empty());
    let mut verbs = match runs {
        true => vec![
            UiActionKind::Move,
            UiActionKind::Restart,
            UiActionKind::Stop,
        ],
        false => vec![UiActionKind::Start],
    };
    verbs.extend(is_moved.then_some(UiActionKind::Clear));
    verbs.extend([UiActionKind::Ban, UiActionKind::Cleanup]);
    verbs.push(match is_in_maintenance {
        true => UiActionKind::Care,
        false => UiActionKind::Maintenance,
    });
    verbs
}

/// Renders the active moves and bans with their authors.
fn render_moves(say: Locale, wishes: &[&Wish]) -> Markup {
    html! {
        @for wish in wishes {
            @let it = &wish.what;
            @let on = it.node.as_ref().map_or(html! { (say.some_nodes()) }, |it| node_link(it));
            p {
                @if it.ban { (say.kept_off(&on)) } @else { (say.wanted_on(&on)) }
                @if let Some(by) = &wish.by { " \u{b7} " (say.by_whom(&isolated_name(by))) }
                " \u{b7} "
                @match it.until_s {
                    Some(end) => (say.ends_at(&render_time(end, "left"))),
                    None => (say.until_ended()),
                }
            }
        }
        @if wishes.is_empty() { p { (say.no_wishes()) } }
    }
}

/// Renders the placement score of each node.
fn render_scores(
    say: Locale,
    part: &str,
    candidates: &[ScoreTableRow],
    is_one_of_several: bool,
) -> Markup {
    html! {
        table {
            @if is_one_of_several { caption { (isolated_name(part)) } }
            thead { tr { th scope="col" { (say.node()) } th.num scope="col" { (say.score()) } th scope="col" { (say.made_from()) } } }
            tbody {
                @for it in candidates {
                    tr class=[it.chosen.then_some("here")] {
                        th scope="row" { (node_link(&it.node)) }
                        td.num { (it.score.as_deref().unwrap_or("-")) }
                        td {
                            @if let Some(why) = it.hindrance { (crm_message(why)) br; }
                            @for (score, cause) in &it.made_of { (score) " " (crm_message(cause)) br; }
                            @if it.hindrance.is_none() && it.made_of.is_empty() { (say.nothing_speaks()) }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the forecast for the resource and its members if any node that it runs on is lost.
fn render_loss_forecast(now: &PageContext, row: Option<&ResourceRow>, parts: &[&str]) -> Markup {
    let say = now.say;
    let Some(verdicts) = &now.verdicts else {
        return html! { p { (say.worked_out_now()) } };
    };
    let on = |node: &String| row.is_some_and(|row| row.on.iter().any(|(there, _)| there == node));
    let lost: Vec<_> = verdicts
        .iter()
        .filter(|verdict| verdict.failure.nodes.iter().any(on))
        .collect();
    html! {
        @if lost.is_empty() { p { (say.runs_nowhere()) } }
        @for verdict in lost {
            p { (say.if_node_fails(&node_link(&verdict.failure.name))) }
            dl.facts {
                @for (rsc, fate) in verdict.fates.iter().filter(|(rsc, _)| parts.contains(&rsc.as_str())) {
                    dt { bdi { (rsc) } } dd { (render_outcome(say, fate)) (render_downtime(say, verdict, rsc)) }
                }
            }
        }
    }
}
