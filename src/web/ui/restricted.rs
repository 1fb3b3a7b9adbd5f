//! Views for users whose ACLs allow reading only part of the CIB. Plans, explanations and forecasts
//! depend on the whole CIB and would leak the rest or be wrong, so they are omitted with a notice.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use maud::{Markup, html};

use super::View;
use super::components::{Face, answer, log, node, rsc, state, tile, told};
use super::forms::Reply;
use super::layout::Content;
use super::overview::places;
use super::snapshot::Now;
use crate::cib::Cib;
use crate::i18n::Tongue;
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::analysis::dashboard::{Machine, Mood, Row};
use systole_admin::analysis::events::{Event, Operations, done_by_agents};
use systole_admin::failure::Failure;
use systole_admin::show::changes::{text_about, text_of};

/// Maximum number of operations shown.
const EVENTS: usize = 20;

/// Renders one view of the readable part.
pub(super) fn reply(now: &Now, part: &Cib, view: &View) -> Result<Reply, Failure> {
    let seen = Part {
        say: now.say,
        now,
        part,
    };
    match view {
        View::Overview | View::Resources | View::Nodes => Ok(seen.overview().into()),
        View::Resource(id) => seen.resource(id).map(Reply::from),
        View::Node(name) => seen.node(name).map(Reply::from),
        View::Configuration => Ok(seen.configuration().into()),
        _ => {
            let say = now.say;
            let reason = html! { p { (told(say.a_role_shows_it())) } };
            let sentence = say.follows_from_all();
            let body = answer(Face::UNSURE, sentence, &reason);
            let content = Content::new(sentence.to_owned(), body);
            Ok(Reply::Page(StatusCode::FORBIDDEN, content))
        }
    }
}

struct Part<'n> {
    say: Tongue,
    now: &'n Now,
    part: &'n Cib,
}

impl Part<'_> {
    fn shows(&self, id: &str) -> bool {
        let resources = self.part.section("resources");
        resources.is_some_and(|all| all.find_id(id).is_some())
    }

    /// Returns whether all status records of these resources are readable too. Partial records
    /// would give a wrong state.
    fn knows(&self, ids: &BTreeSet<String>) -> bool {
        let all = |cib: &Cib| {
            let records = cib.root().descendants();
            let records = records.filter(|it| it.is("lrm_resource"));
            let of_them = records.filter(|it| {
                let id = it.id().unwrap_or_default();
                ids.contains(id) || id.split_once(':').is_some_and(|(id, _)| ids.contains(id))
            });
            of_them.count()
        };
        ids.iter().all(|id| self.shows(id)) && all(self.part) == all(self.now.cib())
    }

    fn nodes(&self) -> BTreeSet<&str> {
        let nodes = self.part.section("nodes");
        let nodes = nodes.into_iter().flat_map(Element::children);
        nodes.filter_map(|it| it.get("uname")).collect()
    }

    fn fares(&self, row: &Row) -> Markup {
        match self.knows(&row.parts) {
            true => state(row.mood, self.say.does(&row.state)),
            false => state(Mood::Unsure, self.say.not_shown()),
        }
    }

    fn places(&self, row: &Row) -> Markup {
        let nodes = self.nodes();
        let mut row = row.clone();
        let knows = self.knows(&row.parts);
        row.on
            .retain(|(on, _)| knows && nodes.contains(on.as_str()));
        places(self.say, &row)
    }

    fn overview(&self) -> Content {
        let say = self.say;
        let board = &self.now.board;
        let rows = board.resources.iter().filter(|row| self.shows(&row.id));
        let rows: Vec<&Row> = rows.collect();
        let nodes = self.nodes();
        let machines = board
            .nodes
            .iter()
            .filter(|it| nodes.contains(it.name.as_str()));
        let machines: Vec<&Machine> = machines.collect();
        let row = |row: &Row, inner: bool| {
            html! {
                tr class=[inner.then_some("in")] {
                    th scope="row" { (rsc(&row.id)) }
                    td { (self.fares(row)) }
                    td { (self.places(row)) }
                }
            }
        };
        let table = html! {
            table {
                thead { tr { th scope="col" { (say.resource()) } th scope="col" { (say.state()) } th scope="col" { (say.runs_on()) } } }
                tbody {
                    @for it in &rows {
                        (row(it, false))
                        @for member in it.members.iter().filter(|it| self.shows(&it.id)) { (row(member, true)) }
                    }
                }
            }
        };
        let down = rows.iter().filter(|row| row.mood == Mood::Bad);
        let down: Vec<&&Row> = down.filter(|row| self.knows(&row.parts)).collect();
        let (mood, sentence) = match down.as_slice() {
            _ if !self.now.status().quorate => (Mood::Unsure, say.cannot_decide(self.now.node())),
            [] if rows.iter().any(|row| !self.knows(&row.parts)) => {
                (Mood::Unsure, say.nothing_shown_is_down().to_owned())
            }
            [] => (Mood::Ok, say.nothing_shown_is_down().to_owned()),
            [one] => (Mood::Bad, say.one_down(&one.id)),
            some => (Mood::Bad, say.resources_down(some.len())),
        };
        let reason = html! {
            p { (say.you_see_a_part()) }
        };
        let of_nodes = html! {
            table {
                thead { tr { th scope="col" { (say.node()) } th scope="col" { (say.state()) } } }
                tbody { @for it in &machines { tr { th scope="row" { (node(&it.name)) } td { (self.stands(it)) } } } }
            }
        };
        let body = html! {
            (answer(mood.into(), &sentence, &reason))
            @if !rows.is_empty() { (tile("services", say.resources(), &rows.len().to_string(), &table)) }
            @if !machines.is_empty() { (tile("nodes", say.nodes(), &machines.len().to_string(), &of_nodes)) }
        };
        let mut content = Content::new(sentence, body);
        content.down = down.len();
        content
    }

    fn stands(&self, machine: &Machine) -> Markup {
        let states = self.part.status().into_iter().flat_map(Element::children);
        let mut known = states.filter(|it| it.get("uname") == Some(&machine.name));
        match known.any(|it| it.has("crmd")) {
            true => state(machine.mood, self.say.fares(machine.state)),
            false => state(Mood::Unsure, self.say.not_shown()),
        }
    }

    fn happened(&self, id: &str) -> Markup {
        let mut operations = Operations::new();
        done_by_agents(self.part.root(), &mut operations);
        let mut events: Vec<Event> = operations.into_values().collect();
        events.sort();
        let about = events.iter().rev();
        let about = about.filter(|event| event.about.iter().any(|it| it == id));
        tile(
            "happened",
            self.say.what_happened(),
            "",
            &log(about.take(EVENTS), "clock"),
        )
    }

    fn resource(&self, id: &str) -> Result<Content, Failure> {
        let row = self.now.board.row(id).filter(|_| self.shows(id));
        let row = row.ok_or_else(|| nothing("resource", id))?;
        let configuration = self.part.configuration().map(|all| text_about(all, &[id]));
        let reason = html! { p { (self.fares(row)) " " (self.places(row)) } };
        let mood = match self.knows(&row.parts) {
            true => row.mood,
            false => Mood::Unsure,
        };
        let body = html! {
            (answer(mood.into(), id, &reason))
            (self.happened(id))
            (self.text(&configuration.unwrap_or_default()))
        };
        Ok(Content::new(id.to_owned(), body))
    }

    fn node(&self, id: &str) -> Result<Content, Failure> {
        let machine = self.now.board.nodes.iter().find(|it| it.name == id);
        let machine = machine.filter(|_| self.nodes().contains(id));
        let machine = machine.ok_or_else(|| nothing("node", id))?;
        let reason = html! { p { (self.stands(machine)) } };
        let body = html! { (answer(Mood::Meant.into(), id, &reason)) (self.happened(id)) };
        Ok(Content::new(id.to_owned(), body))
    }

    fn configuration(&self) -> Content {
        let text = self.part.configuration().map(text_of).unwrap_or_default();
        let sentence = self.say.what_you_may_read();
        let reason = html! { p { (told(self.say.crm_changes_the_rest())) } };
        let body = html! { (answer(Mood::Meant.into(), sentence, &reason)) (self.text(&text)) };
        Content::new(self.say.configuration().to_owned(), body)
    }

    fn text(&self, text: &str) -> Markup {
        let text = html! { pre tabindex="0" { (text) } };
        let title = self.say.configuration();
        tile("configuration", title, "crm configure show", &text)
    }
}

/// Returns the same error for hidden and nonexistent objects.
fn nothing(what: &str, id: &str) -> Failure {
    let text = format!("there is no {what} {id:?} that you may see");
    Failure::new(CrmExit::NO_SUCH, text)
}
