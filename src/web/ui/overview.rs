//! The overview: whether all services are running, and what would happen if a node failed now.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::components::{
    Face, Words, advised, answer, cmd, cols, crm, log, name, node, rsc, sign, state, tile,
};
use super::layout::{Content, capital};
use super::snapshot::Now;
use super::strings::Stopped;
use crate::i18n::Tongue;
use systole_admin::analysis::dashboard::{Board, Mood, Row};
use systole_admin::analysis::events::recorded;
use systole_admin::analysis::forecast::Verdict;
use systole_admin::analysis::problems::Trouble;

/// Maximum number of services shown. The rest are on their own view, since this one is reloaded on
/// every change.
const SERVICES: usize = 30;
const EVENTS: usize = 8;
/// Maximum number of names in the headline.
const NAMED: usize = 3;

/// Renders the view.
pub(super) fn content(now: &mut Now) -> Content {
    let events = recorded(&mut now.access);
    let (say, board, quorate) = (now.say, &now.board, now.status().quorate);
    let said = said(say, board, quorate, now.node(), now.verdicts.as_deref());
    let reason = html! {
        @for line in &said.reason { p { (line) } }
        p { a href="/what-if" { (say.what_if_one_fails()) } }
    };
    let begun = !board.resources.is_empty();
    let left = html! {
        (needs(say, &board.troubles, quorate))
        @if begun { (services(say, board)) } @else { (first_steps(say)) }
    };
    let lately = html! {
        @match &events {
            Ok(events) => (log(events.iter().rev().filter(|it| !it.routine).take(EVENTS), "short")),
            Err(failure) => p { (crm(&failure.message)) },
        }
        p { a href="/timeline" { (say.all_that_happened()) } }
    };
    let right = html! { (nodes(say, board)) (tile("lately", say.lately(), "", &lately)) };
    let body = html! { (answer(said.face, &said.sentence, &reason)) (cols(&left, &right)) };
    let mut content = Content::new(said.sentence, body);
    content.down = said.down;
    content
}

/// The overview's headline.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Said {
    pub(super) face: Face,
    pub(super) sentence: String,
    pub(super) reason: Vec<Words>,
    pub(super) down: usize,
}

/// Returns the headline for the most severe current condition.
pub(super) fn said(
    say: Tongue,
    board: &Board,
    quorate: bool,
    me: &str,
    verdicts: Option<&Vec<Verdict>>,
) -> Said {
    let serves = |row: &&Row| !row.fences && row.mood != Mood::Meant;
    let services: Vec<&Row> = board.resources.iter().filter(serves).collect();
    let said = |face: Face, sentence: String, reason: Vec<Words>, down: usize| Said {
        face,
        sentence,
        reason,
        down,
    };
    if !quorate {
        let (there, all) = board.votes;
        let reason = Words::Own(say.votes_here(there, all, me));
        let down = services.len().max(1);
        return said(Face::LIT, say.cannot_decide(me), vec![reason], down);
    }
    let down: Vec<&Row> = services
        .iter()
        .copied()
        .filter(|row| row.mood == Mood::Bad)
        .collect();
    if !down.is_empty() {
        let ids: Vec<String> = down.iter().map(|row| row.id.clone()).collect();
        let subject = match ids.as_slice() {
            [one] => say.one_down(one),
            some if some.len() <= NAMED => say.some_down(&say.names(some)),
            many => say.many_down(many.len(), services.len()),
        };
        let sentence = match services.len() - ids.len() {
            _ if ids.len() > NAMED => subject,
            0 => subject,
            1 => say.then(&subject, say.the_other_runs()),
            _ => say.then(&subject, say.the_others_run()),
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
        let why = why.map(Words::Crm);
        return said(Face::LIT, sentence, why.into_iter().collect(), ids.len());
    }
    let all = match services.len() {
        0 if board.resources.is_empty() => {
            let sentence = say.cluster_is_new().to_owned();
            return said(Mood::Meant.into(), sentence, Vec::new(), 0);
        }
        0 => say.none_meant().to_owned(),
        1 => say.one_runs(&services[0].id),
        many => say.all_run(many),
    };
    let begins = services.iter().find(|row| row.mood == Mood::Warn);
    let all = begins.map_or(all, |row| say.told_of(&row.id, &row.state));
    let Some(verdicts) = verdicts else {
        let looking = Words::Own(say.being_worked_out().to_owned());
        let face = if board.troubles.is_empty() {
            Mood::Ok
        } else {
            Mood::Warn
        };
        return said(face.into(), all, vec![looking], 0);
    };
    let hurts = verdicts.iter().map(|it| {
        let lost: BTreeSet<&str> = it.lost().collect();
        let is_hurt = |row: &&&Row| row.parts.iter().any(|part| lost.contains(part.as_str()));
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
        let names = say.names(hurt);
        let stopped = match hurt.len() {
            1 => Stopped::One(&names),
            many if many == services.len() => Stopped::All,
            ..=NAMED => Stopped::Some(&names),
            many => Stopped::Many(many),
        };
        let sentence = say.then(&all, &say.if_it_fails(&machine, stopped));
        return said(Mood::Warn.into(), sentence, Vec::new(), 0);
    }
    let away = verdicts.iter().flat_map(|it| &it.interruptions);
    let longest = away
        .filter_map(|it| Some((it.ms?, it)))
        .max_by_key(|it| it.0);
    let longest = longest.filter(|(ms, _)| *ms > 0);
    let longest = longest.map(|(ms, it)| say.longest_outage(&it.rsc, &say.lasts(ms)));
    let may_fail = say.any_may_fail();
    let mut reason: Vec<Words> = longest.map(Words::Own).into_iter().collect();
    let (mood, sentence) = match (services.len(), board.troubles.as_slice()) {
        (0, []) => (Mood::Meant, all),
        (_, []) => (Mood::Ok, say.then(&all, may_fail)),
        (_, troubles) => {
            reason.insert(0, Words::Own(may_fail.to_owned()));
            let but = match troubles {
                [one] => match one.what.split_once(' ') {
                    Some((_, id)) => say.but_it_needs_you(id),
                    None => say.but_it_needs_you(say.the_cluster()),
                },
                many => say.but_things_need_you(many.len()),
            };
            (Mood::Warn, say.then(&all, &but))
        }
    };
    said(mood.into(), sentence, reason, 0)
}

/// Renders the current problems with their next steps; empty if there are none.
fn needs(say: Tongue, troubles: &[Trouble], quorate: bool) -> Markup {
    // Resources that this node stopped for lack of quorum recover automatically.
    let counts = |it: &&Trouble| quorate || !it.what.starts_with("resource ");
    let troubles: Vec<&Trouble> = troubles.iter().filter(counts).collect();
    let about = |what: &str| match what.split_once(' ') {
        Some(("resource", id)) => rsc(id),
        Some(("node", id)) => node(id),
        _ => html! { (say.the_cluster()) },
    };
    let list = html! {
        ul.needs {
            @for it in &troubles {
                li.bad {
                    (sign("bad"))
                    h3 { (about(&it.what)) }
                    // A full sentence starts with a name, which must not be capitalized.
                    p { @if it.is_sentence { (crm(&format!("{}.", it.why))) } @else { (crm(&format!("{}.", capital(&it.why)))) } }
                    p { (say.look_further()) " " span lang="en" { (advised(&it.look)) } }
                }
            }
        }
    };
    html! {
        @if !troubles.is_empty() { (tile("needs", say.needs_you(), &troubles.len().to_string(), &list)) }
    }
}

/// Renders the nodes on which a resource runs, with its role on each.
pub(super) fn places(say: Tongue, row: &Row) -> Markup {
    html! {
        @for (at, (place, does)) in row.on.iter().enumerate() {
            @if at > 0 { (say.comma()) }
            (node(place))
            @if let Some(does) = say.part(*does) { " " (does) }
        }
    }
}

fn services(say: Tongue, board: &Board) -> Markup {
    let mut rows: Vec<&Row> = board.resources.iter().filter(|row| !row.fences).collect();
    rows.sort_by_key(|row| row.mood);
    let left = rows.len().saturating_sub(SERVICES);
    let of = |mood: Mood| rows.iter().filter(|row| row.mood == mood).count();
    let counts = [
        (
            of(Mood::Ok) + of(Mood::Warn),
            Tongue::count_runs as fn(Tongue, usize) -> String,
        ),
        (of(Mood::Bad), Tongue::count_down),
        (of(Mood::Meant), Tongue::count_off),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(count, told)| told(say, *count)).collect();
    let table = html! {
        table {
            thead { tr { th scope="col" { (say.service()) } th scope="col" { (say.state()) } th scope="col" { (say.runs_on()) } } }
            tbody {
                @for row in rows.iter().take(SERVICES) {
                    tr {
                        th scope="row" {
                            (rsc(&row.id))
                            @if !row.members.is_empty() {
                                span.parts { @for part in &row.members { (rsc(&part.id)) " " } }
                            }
                        }
                        td { (state(row.mood, say.does(&row.state))) }
                        td { (places(say, row)) }
                    }
                }
            }
        }
        @if left > 0 { p { (say.more_of_them(left)) " " a href="/resources" { (say.all_resources()) } } }
    };
    tile(
        "services",
        say.services(),
        &counts.join(say.comma()),
        &table,
    )
}

/// Renders each node's state and its fencing mechanism.
pub(super) fn nodes(say: Tongue, board: &Board) -> Markup {
    let there = board.nodes.iter().filter(|it| it.mood != Mood::Bad).count();
    let (votes, all) = board.votes;
    let table = html! {
        table {
            thead { tr { th scope="col" { (say.node()) } th scope="col" { (say.state()) } th scope="col" { (say.before_takeover()) } } }
            tbody {
                @for it in &board.nodes {
                    tr {
                        th scope="row" { (node(&it.name)) }
                        td { (state(it.mood, say.fares(it.state))) }
                        td {
                            @if let Some(protection) = &it.protection {
                                (crm(&protection.text))
                                @if let Some(proof) = &protection.proof { "; " (say.proof_of_loss(&name(proof))) }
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

fn first_steps(say: Tongue) -> Markup {
    let steps = html! {
        ol.steps {
            li.stack {
                h3 { (say.let_in_two()) }
                p { (say.with_three()) }
                p { (cmd("systole token --short")) }
                p { (say.on_the_new_one()) }
                p { (cmd("systole join TOKEN")) }
            }
            li.stack {
                h3 { (say.say_what_fences()) }
                p { (say.or_that_nothing_does()) }
                p { (cmd("crm configure property stonith-enabled=false")) }
            }
            li.stack {
                h3 { (say.begin_with_address()) }
                p { (cmd("crm configure primitive vip ocf:systole:IPaddr2 params ip=192.0.2.100 op monitor interval=5s")) }
            }
        }
    };
    tile("steps", say.to_begin(), say.in_a_shell(), &steps)
}
