//! Node pages: each node's state, its resources, and how it is fenced when lost.

use maud::html;

use super::actions::{ActionTarget, UiActionKind, render_buttons};
use super::components::{
    crm_message, render_headline, resource_link, shell_command, tile, two_columns,
};
use super::events::event_list;
use super::layout::PageContent;
use super::overview::{render_nodes, render_protection};
use super::snapshot::PageContext;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::analysis::events::{ClusterEventRecord, load_events};
use systole_admin::analysis::explain::{
    ExplainContext, node::explain_with_history, types::ResourceOnNode,
};
use systole_admin::failure::Failure;
use systole_admin::show;

/// Maximum number of events shown.
const MAX_EVENTS: usize = 30;
/// Maximum number of resources per table.
const MAX_RESOURCES: usize = 50;

/// Renders the node list.
pub(super) fn render_list(context: &PageContext) -> PageContent {
    let (locale, nodes) = (context.locale, &context.dashboard.nodes);
    let bad: Vec<String> = nodes
        .iter()
        .filter(|it| it.mood == DashboardHealth::Bad)
        .map(|it| it.name.clone())
        .collect();
    let (health, sentence) = match bad.len() {
        0 => (DashboardHealth::Ok, locale.all_nodes_online().to_owned()),
        count => (
            DashboardHealth::Bad,
            locale.nodes_need_attention(&locale.format_list(&bad), count),
        ),
    };
    let body = html! { (render_headline(health.into(), &sentence, &html! {})) (render_nodes(locale, &context.dashboard)) };
    PageContent::new(sentence, body)
}

/// Renders the page of one node.
pub(super) fn render_detail(context: &mut PageContext, name: &str) -> Result<PageContent, Failure> {
    let locale = context.locale;
    let explain_context = ExplainContext::load_current(&mut context.access)?;
    let (_, explained) = explain_with_history(
        &mut context.access,
        &explain_context,
        explain_context.find_node(name)?,
        false,
    );
    let events = load_events(&mut context.access)?;
    let answers = &explained.answer;
    let node = context.dashboard.nodes.iter().find(|it| it.name == name);
    let health = node.map_or(DashboardHealth::Unsure, |it| it.mood);
    let sentence = answers.first().cloned().unwrap_or_default();
    let state = &explain_context.outcome.facts.nodes[explain_context.find_node(name)?];
    let mut kinds = vec![
        if state.standby {
            UiActionKind::Online
        } else {
            UiActionKind::Standby
        },
        if state.maintenance {
            UiActionKind::EndMaintenance
        } else {
            UiActionKind::Maintenance
        },
        UiActionKind::Fence,
    ];
    kinds.extend((state.unclean && !state.online).then_some(UiActionKind::ConfirmOff));
    let reason = html! {
        @for line in answers.iter().skip(1) { p { (crm_message(line)) } }
        (render_buttons(context, &ActionTarget::Node(name.to_owned()), &kinds))
    };
    let (running, not_running): (Vec<_>, Vec<_>) =
        explained.resources.iter().partition(|it| it.runs_here);
    let table = |rows: &[&ResourceOnNode]| {
        html! {
            table {
                tbody {
                    @for row in rows.iter().take(MAX_RESOURCES) {
                        tr { th scope="row" { (resource_link(&row.resource)) } td { (crm_message(&row.because)) } }
                    }
                }
            }
            @if rows.len() > MAX_RESOURCES {
                p { (locale.full_list()) " " (shell_command(&format!("crm explain node {name} --scores"))) }
            }
        }
    };
    let about = |event: &&ClusterEventRecord| event.about.iter().any(|it| it == name);
    let history = event_list(
        locale,
        events.iter().rev().filter(about),
        MAX_EVENTS,
        "clock",
    );
    let left = html! {
        @if !running.is_empty() { (tile("here", locale.runs_here(), &running.len().to_string(), &table(&running))) }
        @if !not_running.is_empty() { (tile("away", locale.runs_elsewhere(), &not_running.len().to_string(), &table(&not_running))) }
        (tile("happened", locale.node_events(), "", &history))
    };
    let status = context.status();
    let member = status.members.iter().find(|it| it.name.as_str() == name);
    let paths: Vec<String> = status
        .links
        .iter()
        .filter(|link| member.is_some_and(|it| it.id == link.node))
        .map(show::format_path)
        .collect();
    let facts = html! {
        dl.facts {
            @if let Some(protection) = node.and_then(|it| it.protection.as_ref()) {
                dt { (locale.protection()) } dd { (render_protection(locale, protection)) }
            }
            @for path in &paths { dt { (locale.path_from(context.node_name())) } dd { (crm_message(path)) } }
            @for (name, value) in node.into_iter().flat_map(|it| &it.attributes) { dt { bdi { (name) } } dd { bdi { (value) } } }
        }
    };
    let right = html! {
        (tile("facts", locale.node_details(), "", &facts))
    };
    let title = sentence.clone();
    let body = html! { (render_headline(health.into(), crm_message(&sentence), &reason)) (two_columns(&left, &right)) };
    Ok(PageContent::new(title, body))
}
