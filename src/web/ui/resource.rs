//! Resource pages: where each resource runs, why it was placed there, and its operations.

use maud::{Markup, html};

use super::actions::{Verb, Whom, buttons};
use super::components::{answer, cols, crm, log, name, node, rsc, state, tile, time};
use super::layout::{Content, capital};
use super::overview::places;
use super::snapshot::Now;
use super::what_if::{away, becomes};
use crate::clock;
use crate::i18n::Tongue;
use systole_admin::access::Access as _;
use systole_admin::analysis::dashboard::{Mood, Row};
use systole_admin::analysis::events::{Event, recorded};
use systole_admin::analysis::explain::resource::{Candidate, story, tables};
use systole_admin::analysis::explain::{Asked, agent_output::said};
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{Wish, wishes};
use systole_admin::ops::resource::no_resource;
use systole_admin::show::changes::text_about;
use systole_admin::show::service_states::States;

/// Maximum number of operations shown.
const EVENTS: usize = 20;

/// Renders the resource list.
pub(super) fn all(now: &Now) -> Content {
    let (say, rows) = (now.say, &now.board.resources);
    let row = |row: &Row, inner: bool| {
        html! {
            tr class=[inner.then_some("in")] {
                th scope="row" { (rsc(&row.id)) }
                td { (state(row.mood, say.does(&row.state))) }
                td { (places(say, row)) }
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
    let bad = rows.iter().filter(|row| row.mood == Mood::Bad).count();
    let (mood, sentence) = match (rows.len(), bad) {
        (0, _) => (Mood::Meant, say.no_resources().to_owned()),
        (_, 0) => (Mood::Ok, say.no_resource_down().to_owned()),
        (_, some) => (Mood::Bad, say.resources_down(some)),
    };
    let body = html! {
        (answer(mood.into(), &sentence, &html! {}))
        (tile("services", say.resources(), &rows.len().to_string(), &table))
    };
    Content::new(sentence, body)
}

/// Renders the page of one resource.
pub(super) fn one(now: &mut Now, id: &str) -> Result<Content, Failure> {
    let (say, cib) = (now.say, now.access.cib()?);
    let asked = Asked::present(&mut now.access)?;
    let Some(found) = asked.resource(id) else {
        return Err(no_resource(cib.root(), id));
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
    let told_of = story(&asked, found, None);
    let words = said(&mut now.access, &asked, found);
    let events = recorded(&mut now.access)?;
    let row = now.board.row(id).cloned();
    let row = row.as_ref();
    let mood = row.map_or(Mood::Unsure, |row| row.mood);
    let wishes = wishes(&mut now.access, &cib);
    let now_s = clock::wall_s();
    let is_about = |wish: &&Wish| {
        let rsc = wish.what.rsc.as_str();
        (rsc == id || parts.contains(&rsc)) && !wish.what.is_over(now_s)
    };
    let wishes: Vec<&Wish> = wishes.iter().filter(is_about).collect();
    let moved = wishes.iter().any(|wish| wish.what.rsc == id);
    let verbs = verbs(row, facts.rscs[found].flags.maintenance, moved);
    let (sentence, rest) = headline(&told_of.head);
    let reason = html! {
        @if !rest.is_empty() { p { (crm(&capital(rest))) } }
        @for line in &told_of.more { p { (crm(line)) } }
        (buttons(now, &Whom::Resource(id.to_owned()), &verbs))
    };
    let tables = tables(&asked, found);
    let why = html! {
        @for (part, candidates) in &tables { (table(say, part, candidates, tables.len() > 1)) }
        @if !told_of.changes.is_empty() {
            h3 { (say.what_would_change_it()) " " small { (say.tried_on_a_copy()) } }
            @for (typed, effect) in &told_of.changes { p { (super::components::cmd(typed)) " " (crm(effect)) } }
        }
    };
    let about = |event: &&Event| {
        let mut about = event.about.iter();
        about.any(|it| it == id || parts.contains(&it.as_str()))
    };
    let did = html! {
        (log(events.iter().rev().filter(about).take(EVENTS), "clock"))
        @for it in &words {
            details {
                summary { (say.agent_printed(&it.op, &it.node, &time(it.at_s, "short"))) }
                pre.said dir="auto" tabindex="0" { (it.lines.join("\n")) }
            }
        }
    };
    let whole: Vec<&str> = std::iter::once(id).chain(parts.iter().copied()).collect();
    let configuration = cib.configuration().map(|all| text_about(all, &whole));
    let configuration = html! { pre { (configuration.unwrap_or_default()) } };
    let left = html! {
        (super::load_balancer::tiles(say, &States::within(facts, found)))
        (tile("why", say.why_here(), "", &why))
        (tile("did", say.what_happened_to_it(), "", &did))
    };
    let right = html! {
        (tile("if-lost", say.if_its_machine_dies(), "", &if_lost(now, row, &parts)))
        (tile("moves", say.moves_and_bans(), "", &wished(say, &wishes)))
        (tile("configuration", say.configuration(), "crm configure show", &configuration))
    };
    let body = html! { (answer(mood.into(), crm(&sentence), &reason)) (cols(&left, &right)) };
    Ok(Content::new(sentence, body))
}

/// Splits an explanation into the outcome and its reason.
fn headline(told: &str) -> (String, &str) {
    match told.split_once(": ") {
        Some((what, why)) if !what.contains('`') => (format!("{what}."), why),
        _ => match told.split_once(". ") {
            Some((what, more)) if !what.contains('`') => (format!("{what}."), more),
            _ => (told.replace('`', ""), ""),
        },
    }
}

/// Returns the actions that apply in the resource's current state.
fn verbs(row: Option<&Row>, is_in_maintenance: bool, is_moved: bool) -> Vec<Verb> {
    let runs = row.is_some_and(|row| !row.on.is_empty());
    let mut verbs = match runs {
        true => vec![Verb::Move, Verb::Restart, Verb::Stop],
        false => vec![Verb::Start],
    };
    verbs.extend(is_moved.then_some(Verb::Clear));
    verbs.extend([Verb::Ban, Verb::Cleanup]);
    verbs.push(match is_in_maintenance {
        true => Verb::Care,
        false => Verb::Maintenance,
    });
    verbs
}

/// Renders the active moves and bans with their authors.
fn wished(say: Tongue, wishes: &[&Wish]) -> Markup {
    html! {
        @for wish in wishes {
            @let it = &wish.what;
            @let on = it.node.as_ref().map_or(html! { (say.some_nodes()) }, |it| node(it));
            p {
                @if it.ban { (say.kept_off(&on)) } @else { (say.wanted_on(&on)) }
                @if let Some(by) = &wish.by { " \u{b7} " (say.by_whom(&name(by))) }
                " \u{b7} "
                @match it.until_s {
                    Some(end) => (say.ends_at(&time(end, "left"))),
                    None => (say.until_ended()),
                }
            }
        }
        @if wishes.is_empty() { p { (say.no_wishes()) } }
    }
}

/// Renders the placement score of each node.
fn table(say: Tongue, part: &str, candidates: &[Candidate], is_one_of_several: bool) -> Markup {
    html! {
        table {
            @if is_one_of_several { caption { (name(part)) } }
            thead { tr { th scope="col" { (say.node()) } th.num scope="col" { (say.score()) } th scope="col" { (say.made_from()) } } }
            tbody {
                @for it in candidates {
                    tr class=[it.chosen.then_some("here")] {
                        th scope="row" { (node(&it.node)) }
                        td.num { (it.score.as_deref().unwrap_or("-")) }
                        td {
                            @if let Some(why) = it.hindrance { (crm(why)) br; }
                            @for (score, cause) in &it.made_of { (score) " " (crm(cause)) br; }
                            @if it.hindrance.is_none() && it.made_of.is_empty() { (say.nothing_speaks()) }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the forecast for the resource and its members if any node that it runs on is lost.
fn if_lost(now: &Now, row: Option<&Row>, parts: &[&str]) -> Markup {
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
            p { (say.if_node_fails(&node(&verdict.failure.name))) }
            dl.facts {
                @for (rsc, fate) in verdict.fates.iter().filter(|(rsc, _)| parts.contains(&rsc.as_str())) {
                    dt { bdi { (rsc) } } dd { (becomes(say, fate)) (away(say, verdict, rsc)) }
                }
            }
        }
    }
}
