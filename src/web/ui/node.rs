//! Node pages: each node's state, its resources, and how it is fenced when lost.

use maud::html;

use super::actions::{ActionTarget, UiActionKind, render_buttons};
use super::components::{
    crm_message, event_list, render_headline, resource_link, shell_command, tile, two_columns,
};
use super::layout::PageContent;
use super::overview::render_nodes;
use super::snapshot::PageContext;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::analysis::events::{ClusterEventRecord, load_events};
use systole_admin::analysis::explain::{ExplainContext, node::explain, types::ResourceOnNode};
use systole_admin::failure::Failure;
use systole_admin::show;

/// Maximum number of events shown.
const MAX_EVENTS: usize = 30;
/// Maximum number of resources per table.
const MAX_RESOURCES: usize = 50;

/// Renders the node list.
pub(super) fn render_list(now: &PageContext) -> PageContent {
    let (say, nodes_of) = (now.say, &now.board.nodes);
    let bad: Vec<String> = nodes_of
        .iter()
        .filter(|it| it.mood == DashboardHealth::Bad)
        .map(|it| it.name.clone())
        .collect();
    let (mood, sentence) = match bad.len() {
        0 => (DashboardHealth::Ok, say.all_nodes_there().to_owned()),
        count => (
            DashboardHealth::Bad,
            say.nodes_need(&say.format_list(&bad), count),
        ),
    };
    let body = html! { (render_headline(mood.into(), &sentence, &html! {})) (render_nodes(say, &now.board)) };
    PageContent::new(sentence, body)
}

/// Renders the page of one node.
pub(super) fn render_detail(now: &mut PageContext, name: &str) -> Result<PageContent, Failure> {
    let say = now.say;
    let asked = ExplainContext::load_current(&mut now.access)?;
    let (_, explained) = explain(&asked, asked.find_node(name)?, false);
    let events = load_events(&mut now.access)?;
    let answers = &explained.answer;
    let machine = now.board.nodes.iter().find(|it| it.name == name);
    let mood = machine.map_or(DashboardHealth::Unsure, |it| it.mood);
    let sentence = answers.first().cloned().unwrap_or_default();
    let state = &asked.outcome.facts.nodes[asked.find_node(name)?];
    let verbs = [
        if state.standby {
            UiActionKind::Online
        } else {
            UiActionKind::Standby
        },
        if state.maintenance {
            UiActionKind::Care
        } else {
            UiActionKind::Maintenance
        },
        UiActionKind::Fence,
    ];
    let reason = html! {
        @for line in answers.iter().skip(1) { p { (crm_message(line)) } }
        (render_buttons(now, &ActionTarget::Node(name.to_owned()), &verbs))
    };
    let (here, away): (Vec<_>, Vec<_>) = explained.resources.iter().partition(|it| it.runs_here);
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
                p { (say.all_of_them()) " " (shell_command(&format!("crm explain node {name} --scores"))) }
            }
        }
    };
    let about = |event: &&ClusterEventRecord| event.about.iter().any(|it| it == name);
    let happened = event_list(events.iter().rev().filter(about).take(MAX_EVENTS), "clock");
    let left = html! {
        @if !here.is_empty() { (tile("here", say.runs_here(), &here.len().to_string(), &table(&here))) }
        @if !away.is_empty() { (tile("away", say.runs_elsewhere(), &away.len().to_string(), &table(&away))) }
        (tile("happened", say.what_happened_here(), "", &happened))
    };
    let status = now.status();
    let member = status.members.iter().find(|it| it.name.as_str() == name);
    let paths: Vec<String> = status
        .links
        .iter()
        .filter(|link| member.is_some_and(|it| it.id == link.node))
        .map(show::format_path)
        .collect();
    let facts = html! {
        dl.facts {
            @if let Some(protection) = machine.and_then(|it| it.protection.as_ref()) {
                dt { (say.before_takeover()) } dd { (crm_message(&protection.text)) }
            }
            @for path in &paths { dt { (say.path_from(now.node_name())) } dd { (crm_message(path)) } }
            @for (name, value) in machine.into_iter().flat_map(|it| &it.attributes) { dt { bdi { (name) } } dd { bdi { (value) } } }
        }
    };
    let right = html! {
        (tile("facts", say.known_of_it(), "", &facts))
    };
    let title = sentence.clone();
    let body = html! { (render_headline(mood.into(), crm_message(&sentence), &reason)) (two_columns(&left, &right)) };
    Ok(PageContent::new(title, body))
}
