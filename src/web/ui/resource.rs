//! Resource pages: where each resource runs, why it was placed there, and its operations.

use maud::{Html, html};

use super::actions::{ActionTarget, UiActionKind, render_buttons};
use super::components::{
    crm_message, isolated_name, node_link, render_headline, render_time, tile, two_columns,
};
use super::events::event_list;
use super::layout::{PageContent, capitalize};
use super::objects::render_related;
use super::snapshot::PageContext;
use super::what_if::{render_downtime, render_outcome};
use crate::clock;
use crate::i18n::Locale;
use systole_admin::access::Access as _;
use systole_admin::analysis::dashboard::{DashboardHealth, DashboardResourceState, ResourceRow};
use systole_admin::analysis::events::{ClusterEventRecord, load_events};
use systole_admin::analysis::explain::resource::{ScoreTableRow, explain_resource, score_tables};
use systole_admin::analysis::explain::{ExplainContext, agent_output::fetch_failure_output};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{MoveRecord, move_constraints};
use systole_admin::ops::resource::unknown_resource_error;
use systole_admin::show::changes::masked_text_about;
use systole_admin::show::service_states::LoadBalancerStates;

/// Maximum number of operations shown.
const MAX_OPERATIONS: usize = 20;

/// Renders the page of one resource.
pub(super) fn render_detail(context: &mut PageContext, id: &str) -> Result<PageContent, Failure> {
    let (locale, cib) = (context.locale, context.access.cib()?);
    let explain_context = ExplainContext::load_current(&mut context.access)?;
    let Some(found) = explain_context.find_resource(id) else {
        return Err(unknown_resource_error(cib.root(), id));
    };
    let facts = &explain_context.outcome.facts;
    // A clone instance is shown with its whole clone; a group member is shown alone.
    let top = facts.top_of(found);
    let found = match facts.rscs[top].group() {
        Some(_) => found,
        None => top,
    };
    let id = facts.rscs[found].xml_id.as_str();
    let parts = facts.leaves(found).into_iter();
    let parts: Vec<&str> = parts.map(|part| facts.rscs[part].xml_id.as_str()).collect();
    let explanation = explain_resource(&explain_context, found, None);
    let agent_output = match context.user_access().is_read_only() {
        true => Vec::new(),
        false => fetch_failure_output(&mut context.access, &explain_context, found),
    };
    let events = load_events(&mut context.access)?;
    let row = context.dashboard.find_row(id).cloned();
    let row = row.as_ref();
    let health = row.map_or(DashboardHealth::Unsure, |row| row.mood);
    let moves = move_constraints(&mut context.access, &cib);
    let now_s = clock::wall_s();
    let is_about = |constraint: &&MoveRecord| {
        let rsc = constraint.what.rsc.as_str();
        (rsc == id || parts.contains(&rsc)) && !constraint.what.is_expired(now_s)
    };
    let moves: Vec<&MoveRecord> = moves.iter().filter(is_about).collect();
    let moved = !moves.is_empty();
    let mut kinds = applicable_actions(row, facts.rscs[found].flags.maintenance, moved);
    kinds.extend(
        facts.rscs[found]
            .group()
            .map(|_| UiActionKind::RemoveService),
    );
    let is_promotable = facts.rscs[top].flags.promotable;
    let is_everywhere = row.is_some_and(|row| row.on.len() >= context.dashboard.nodes.len());
    if let Some(at) = kinds.iter().position(|it| *it == UiActionKind::Move) {
        if is_promotable {
            kinds[at] = UiActionKind::Switchover;
        } else if is_everywhere {
            kinds.remove(at);
        }
    }
    // Without quorum, what the CIB says about other nodes may no longer be true.
    let unknown = locale.no_quorum_headline(context.node_name());
    let (sentence, rest) = match row.map(|it| &it.state) {
        Some(DashboardResourceState::Unknown) => (unknown, ""),
        _ => split_explanation(&explanation.head),
    };
    let reason = html! {
        @if !rest.is_empty() { p { (crm_message(&capitalize(rest))) } }
        @for line in &explanation.more { p { (crm_message(line)) } }
        (render_buttons(context, &ActionTarget::Resource(id.to_owned()), &kinds))
    };
    let tables = score_tables(&explain_context, found);
    let why = html! {
        @for (part, candidates) in &tables { (render_scores(locale, part, candidates, tables.len() > 1)) }
        @if !explanation.changes.is_empty() {
            h3 { (locale.placement_alternatives()) " " small { (locale.simulated()) } }
            @for (typed, effect) in &explanation.changes { p { (super::components::shell_command(typed)) " " (crm_message(effect)) } }
        }
    };
    let about = |event: &&ClusterEventRecord| {
        let mut about = event.about.iter();
        about.any(|it| it == id || parts.contains(&it.as_str()))
    };
    let history = html! {
        (event_list(locale, events.iter().rev().filter(about), MAX_OPERATIONS, "clock"))
        @for it in &agent_output {
            details {
                summary { (locale.agent_printed(&it.op, &it.node, &render_time(it.at_s, "short"))) }
                pre.said dir="auto" tabindex="0" { (it.lines.join("\n")) }
            }
        }
    };
    let whole: Vec<&str> = std::iter::once(id).chain(parts.iter().copied()).collect();
    let configuration = cib
        .configuration()
        .map(|all| masked_text_about(&context.secrets(), all, &whole));
    let configuration = html! { pre { (configuration.unwrap_or_default()) } };
    let left = html! {
        (super::load_balancer::render_tiles(locale, &LoadBalancerStates::within(facts, found)))
        (tile("why", locale.placement(), "", &why))
        (tile("did", locale.resource_events(), "", &history))
    };
    let configuration = html! { (render_related(context, id)) (configuration) };
    let right = html! {
        (tile("if-lost", locale.if_its_node_fails(), "", &render_loss_forecast(context, row, &parts)))
        (tile("moves", locale.moves_and_bans(), "", &render_moves(locale, &moves)))
        (tile("configuration", locale.configuration(), "crm configure show", &configuration))
    };
    let body = html! { (render_headline(health.into(), crm_message(&sentence), &reason)) (two_columns(&left, &right)) };
    Ok(PageContent::new(sentence, body))
}

/// Splits an explanation into the outcome and its reason.
fn split_explanation(explanation: &str) -> (String, &str) {
    match explanation.split_once(": ") {
        Some((what, why)) if !what.contains('`') => (format!("{what}."), why),
        _ => match explanation.split_once(". ") {
            Some((what, more)) if !what.contains('`') => (format!("{what}."), more),
            _ => (explanation.replace('`', ""), ""),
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
    let mut kinds = match runs {
        true => vec![
            UiActionKind::Move,
            UiActionKind::Restart,
            UiActionKind::Stop,
        ],
        false if row.is_some_and(|row| row.mood != DashboardHealth::Meant) => {
            vec![UiActionKind::Start, UiActionKind::Stop]
        }
        false => vec![UiActionKind::Start],
    };
    kinds.extend(is_moved.then_some(UiActionKind::Clear));
    kinds.extend([UiActionKind::Ban, UiActionKind::Cleanup]);
    kinds.push(match is_in_maintenance {
        true => UiActionKind::EndMaintenance,
        false => UiActionKind::Maintenance,
    });
    kinds
}

/// Renders the active moves and bans with their authors.
fn render_moves(locale: Locale, moves: &[&MoveRecord]) -> Html {
    html! {
        @for constraint in moves {
            @let it = &constraint.what;
            @let on = it.node.as_ref().map_or(html! { (locale.some_nodes()) }, |it| node_link(it));
            p {
                @if it.ban { (locale.banned_from(&on)) } @else { (locale.moved_to(&on)) }
                @if let Some(by) = &constraint.by { " \u{b7} " (locale.by_user(&isolated_name(by))) }
                " \u{b7} "
                @match it.until_s {
                    Some(end) => (locale.expires(&render_time(end, "left"))),
                    None => (locale.until_cleared()),
                }
            }
        }
        @if moves.is_empty() { p { (locale.no_moves()) } }
    }
}

/// Renders the placement score of each node.
fn render_scores(
    locale: Locale,
    part: &str,
    candidates: &[ScoreTableRow],
    is_one_of_several: bool,
) -> Html {
    html! {
        table {
            @if is_one_of_several { caption { (isolated_name(part)) } }
            thead { tr { th scope="col" { (locale.node()) } th.num scope="col" { (locale.score()) } th scope="col" { (locale.score_reasons()) } } }
            tbody {
                @for it in candidates {
                    tr class=[it.chosen.then_some("here")] {
                        th scope="row" { (node_link(&it.node)) }
                        td.num { (it.score.as_deref().unwrap_or("-")) }
                        td {
                            @if let Some(why) = it.hindrance { (crm_message(why)) br; }
                            @for (score, cause) in &it.made_of { (score) " " (crm_message(cause)) br; }
                            @if it.hindrance.is_none() && it.made_of.is_empty() { (locale.no_preference()) }
                        }
                    }
                }
            }
        }
    }
}

/// Renders what would happen to the resource and its members after the loss of each node that it
/// runs on.
fn render_loss_forecast(context: &PageContext, row: Option<&ResourceRow>, parts: &[&str]) -> Html {
    let locale = context.locale;
    let Some(forecast) = &context.forecast else {
        return html! { p { (locale.computing_forecast()) } };
    };
    let on =
        |node: &String| row.is_some_and(|row| row.on.iter().any(|(location, _)| location == node));
    let lost: Vec<_> = forecast
        .iter()
        .filter(|result| result.failure.nodes.iter().any(on))
        .collect();
    html! {
        @if lost.is_empty() { p { (locale.runs_nowhere()) } }
        @for result in lost {
            p { (locale.if_node_fails(&node_link(&result.failure.name))) }
            dl.facts {
                @for (rsc, outcome) in result.fates.iter().filter(|(rsc, _)| parts.contains(&rsc.as_str())) {
                    dt { bdi { (rsc) } } dd { (render_outcome(locale, outcome)) (render_downtime(locale, result, rsc)) }
                }
            }
        }
    }
}
