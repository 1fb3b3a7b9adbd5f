//! Node pages: each node's state, its resources, and how it is fenced when lost.

use maud::html;

use super::actions::{Verb, Whom, buttons};
use super::components::{answer, cmd, cols, crm, log, rsc, tile};
use super::layout::Content;
use super::overview::nodes;
use super::snapshot::Now;
use systole_admin::analysis::dashboard::Mood;
use systole_admin::analysis::events::{Event, recorded};
use systole_admin::analysis::explain::{Asked, node::explain, types::ResourceOnNode};
use systole_admin::failure::Failure;
use systole_admin::show;

/// Maximum number of events shown.
const EVENTS: usize = 30;
/// Maximum number of resources per table.
const RESOURCES: usize = 50;

/// Renders the node list.
pub(super) fn all(now: &Now) -> Content {
    let (say, nodes_of) = (now.say, &now.board.nodes);
    let bad: Vec<String> = nodes_of
        .iter()
        .filter(|it| it.mood == Mood::Bad)
        .map(|it| it.name.clone())
        .collect();
    let (mood, sentence) = match bad.len() {
        0 => (Mood::Ok, say.all_nodes_there().to_owned()),
        count => (Mood::Bad, say.nodes_need(&say.names(&bad), count)),
    };
    let body = html! { (answer(mood.into(), &sentence, &html! {})) (nodes(say, &now.board)) };
    Content::new(sentence, body)
}

/// Renders the page of one node.
pub(super) fn one(now: &mut Now, name: &str) -> Result<Content, Failure> {
    let say = now.say;
    let asked = Asked::present(&mut now.access)?;
    let (_, explained) = explain(&asked, asked.node(name)?, false);
    let events = recorded(&mut now.access)?;
    let answers = &explained.answer;
    let machine = now.board.nodes.iter().find(|it| it.name == name);
    let mood = machine.map_or(Mood::Unsure, |it| it.mood);
    let sentence = answers.first().cloned().unwrap_or_default();
    let state = &asked.outcome.facts.nodes[asked.node(name)?];
    let verbs = [
        if state.standby {
            Verb::Online
        } else {
            Verb::Standby
        },
        if state.maintenance {
            Verb::Care
        } else {
            Verb::Maintenance
        },
        Verb::Fence,
    ];
    let reason = html! {
        @for line in answers.iter().skip(1) { p { (crm(line)) } }
        (buttons(now, &Whom::Node(name.to_owned()), &verbs))
    };
    let (here, away): (Vec<_>, Vec<_>) = explained.resources.iter().partition(|it| it.runs_here);
    let table = |rows: &[&ResourceOnNode]| {
        html! {
            table {
                tbody {
                    @for row in rows.iter().take(RESOURCES) {
                        tr { th scope="row" { (rsc(&row.resource)) } td { (crm(&row.because)) } }
                    }
                }
            }
            @if rows.len() > RESOURCES {
                p { (say.all_of_them()) " " (cmd(&format!("crm explain node {name} --scores"))) }
            }
        }
    };
    let about = |event: &&Event| event.about.iter().any(|it| it == name);
    let happened = log(events.iter().rev().filter(about).take(EVENTS), "clock");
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
        .map(show::path)
        .collect();
    let facts = html! {
        dl.facts {
            @if let Some(protection) = machine.and_then(|it| it.protection.as_ref()) {
                dt { (say.before_takeover()) } dd { (crm(&protection.text)) }
            }
            @for path in &paths { dt { (say.path_from(now.node())) } dd { (crm(path)) } }
            @for (name, value) in machine.into_iter().flat_map(|it| &it.attributes) { dt { bdi { (name) } } dd { bdi { (value) } } }
        }
    };
    let right = html! {
        (tile("facts", say.known_of_it(), "", &facts))
    };
    let title = sentence.clone();
    let body = html! { (answer(mood.into(), crm(&sentence), &reason)) (cols(&left, &right)) };
    Ok(Content::new(title, body))
}
