//! Views for users whose ACLs allow reading only part of the CIB. Plans, explanations and forecasts
//! depend on the whole CIB and would leak the rest or be wrong, so they are omitted with a notice.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use maud::{Markup, html};

use super::View;
use super::components::{
    StatusStyle, event_list, message_with_commands, node_link, render_headline, resource_link,
    status_badge, tile,
};
use super::forms::PageResponse;
use super::layout::PageContent;
use super::overview::render_locations;
use super::snapshot::PageContext;
use crate::cib::Cib;
use crate::i18n::Locale;
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::analysis::dashboard::{DashboardHealth, NodeRow, ResourceRow};
use systole_admin::analysis::events::{ClusterEventRecord, OperationEvents, collect_operations};
use systole_admin::failure::Failure;
use systole_admin::show::changes::{text_about, text_of};

/// Maximum number of operations shown.
const MAX_OPERATIONS: usize = 20;

/// Renders one view of the readable part.
pub(super) fn render_view(
    now: &PageContext,
    part: &Cib,
    view: &View,
) -> Result<PageResponse, Failure> {
    let seen = RestrictedView {
        say: now.say,
        now,
        part,
    };
    match view {
        View::Overview | View::Resources | View::Nodes => Ok(seen.render_overview().into()),
        View::Resource(id) => seen.render_resource(id).map(PageResponse::from),
        View::Node(name) => seen.render_node(name).map(PageResponse::from),
        View::Configuration => Ok(seen.render_configuration().into()),
        _ => {
            let say = now.say;
            let reason = html! { p { (message_with_commands(say.a_role_shows_it())) } };
            let sentence = say.follows_from_all();
            let body = render_headline(StatusStyle::UNKNOWN, sentence, &reason);
            let content = PageContent::new(sentence.to_owned(), body);
            Ok(PageResponse::Page(StatusCode::FORBIDDEN, content))
        }
    }
}

struct RestrictedView<'n> {
    say: Locale,
    now: &'n PageContext,
    part: &'n Cib,
}

impl RestrictedView<'_> {
    fn is_visible(&self, id: &str) -> bool {
        let resources = self.part.section("resources");
        resources.is_some_and(|all| all.find_id(id).is_some())
    }

    /// Returns whether all status records of these resources are readable too. Partial records
    /// would give a wrong state.
    fn is_status_readable(&self, ids: &BTreeSet<String>) -> bool {
        let all = |cib: &Cib| {
            let records = cib.root().descendants();
            let records = records.filter(|it| it.is("lrm_resource"));
            let of_them = records.filter(|it| {
                let id = it.id().unwrap_or_default();
                ids.contains(id) || id.split_once(':').is_some_and(|(id, _)| ids.contains(id))
            });
            of_them.count()
        };
        ids.iter().all(|id| self.is_visible(id)) && all(self.part) == all(self.now.cib())
    }

    fn visible_nodes(&self) -> BTreeSet<&str> {
        let nodes = self.part.section("nodes");
        let nodes = nodes.into_iter().flat_map(Element::children);
        nodes.filter_map(|it| it.get("uname")).collect()
    }

    fn render_resource_state(&self, row: &ResourceRow) -> Markup {
        match self.is_status_readable(&row.parts) {
            true => status_badge(row.mood, self.say.does(&row.state)),
            false => status_badge(DashboardHealth::Unsure, self.say.not_shown()),
        }
    }

    fn render_locations(&self, row: &ResourceRow) -> Markup {
        let nodes = self.visible_nodes();
        let mut row = row.clone();
        let knows = self.is_status_readable(&row.parts);
        row.on
            .retain(|(on, _)| knows && nodes.contains(on.as_str()));
        render_locations(self.say, &row)
    }

    fn render_overview(&self) -> PageContent {
        let say = self.say;
        let board = &self.now.board;
        let rows = board
            .resources
            .iter()
            .filter(|row| self.is_visible(&row.id));
        let rows: Vec<&ResourceRow> = rows.collect();
        let nodes = self.visible_nodes();
        let machines = board
            .nodes
            .iter()
            .filter(|it| nodes.contains(it.name.as_str()));
        let machines: Vec<&NodeRow> = machines.collect();
        let row = |row: &ResourceRow, inner: bool| {
            html! {
                tr class=[inner.then_some("in")] {
                    th scope="row" { (resource_link(&row.id)) }
                    td { (self.render_resource_state(row)) }
                    td { (self.render_locations(row)) }
                }
            }
        };
        let table = html! {
            table {
                thead { tr { th scope="col" { (say.resource()) } th scope="col" { (say.state()) } th scope="col" { (say.runs_on()) } } }
                tbody {
                    @for it in &rows {
                        (row(it, false))
                        @for member in it.members.iter().filter(|it| self.is_visible(&it.id)) { (row(member, true)) }
                    }
                }
            }
        };
        let down = rows.iter().filter(|row| row.mood == DashboardHealth::Bad);
        let down: Vec<&&ResourceRow> = down
            .filter(|row| self.is_status_readable(&row.parts))
            .collect();
        let (mood, sentence) = match down.as_slice() {
            _ if !self.now.status().quorate => (
                DashboardHealth::Unsure,
                say.cannot_decide(self.now.node_name()),
            ),
            [] if rows.iter().any(|row| !self.is_status_readable(&row.parts)) => (
                DashboardHealth::Unsure,
                say.nothing_shown_is_down().to_owned(),
            ),
            [] => (DashboardHealth::Ok, say.nothing_shown_is_down().to_owned()),
            [one] => (DashboardHealth::Bad, say.one_down(&one.id)),
            some => (DashboardHealth::Bad, say.resources_down(some.len())),
        };
        let reason = html! {
            p { (say.you_see_a_part()) }
        };
        let of_nodes = html! {
            table {
                thead { tr { th scope="col" { (say.node()) } th scope="col" { (say.state()) } } }
                tbody { @for it in &machines { tr { th scope="row" { (node_link(&it.name)) } td { (self.render_node_state(it)) } } } }
            }
        };
        let body = html! {
            (render_headline(mood.into(), &sentence, &reason))
            @if !rows.is_empty() { (tile("services", say.resources(), &rows.len().to_string(), &table)) }
            @if !machines.is_empty() { (tile("nodes", say.nodes(), &machines.len().to_string(), &of_nodes)) }
        };
        let mut content = PageContent::new(sentence, body);
        content.down = down.len();
        content
    }

    fn render_node_state(&self, machine: &NodeRow) -> Markup {
        let states = self.part.status().into_iter().flat_map(Element::children);
        let mut known = states.filter(|it| it.get("uname") == Some(&machine.name));
        match known.any(|it| it.has("crmd")) {
            true => status_badge(machine.mood, self.say.fares(machine.state)),
            false => status_badge(DashboardHealth::Unsure, self.say.not_shown()),
        }
    }

    fn render_operations(&self, id: &str) -> Markup {
        let mut operations = OperationEvents::new();
        collect_operations(self.part.root(), &mut operations);
        let mut events: Vec<ClusterEventRecord> = operations.into_values().collect();
        events.sort();
        let about = events.iter().rev();
        let about = about.filter(|event| event.about.iter().any(|it| it == id));
        tile(
            "happened",
            self.say.what_happened(),
            "",
            &event_list(about.take(MAX_OPERATIONS), "clock"),
        )
    }

    fn render_resource(&self, id: &str) -> Result<PageContent, Failure> {
        let row = self.now.board.find_row(id).filter(|_| self.is_visible(id));
        let row = row.ok_or_else(|| not_found("resource", id))?;
        let configuration = self.part.configuration().map(|all| text_about(all, &[id]));
        let reason =
            html! { p { (self.render_resource_state(row)) " " (self.render_locations(row)) } };
        let mood = match self.is_status_readable(&row.parts) {
            true => row.mood,
            false => DashboardHealth::Unsure,
        };
        let body = html! {
            (render_headline(mood.into(), id, &reason))
            (self.render_operations(id))
            (self.configuration_tile(&configuration.unwrap_or_default()))
        };
        Ok(PageContent::new(id.to_owned(), body))
    }

    fn render_node(&self, id: &str) -> Result<PageContent, Failure> {
        let machine = self.now.board.nodes.iter().find(|it| it.name == id);
        let machine = machine.filter(|_| self.visible_nodes().contains(id));
        let machine = machine.ok_or_else(|| not_found("node", id))?;
        let reason = html! { p { (self.render_node_state(machine)) } };
        let body = html! { (render_headline(DashboardHealth::Meant.into(), id, &reason)) (self.render_operations(id)) };
        Ok(PageContent::new(id.to_owned(), body))
    }

    fn render_configuration(&self) -> PageContent {
        let text = self.part.configuration().map(text_of).unwrap_or_default();
        let sentence = self.say.what_you_may_read();
        let reason = html! { p { (message_with_commands(self.say.crm_changes_the_rest())) } };
        let body = html! { (render_headline(DashboardHealth::Meant.into(), sentence, &reason)) (self.configuration_tile(&text)) };
        PageContent::new(self.say.configuration().to_owned(), body)
    }

    fn configuration_tile(&self, text: &str) -> Markup {
        let text = html! { pre tabindex="0" { (text) } };
        let title = self.say.configuration();
        tile("configuration", title, "crm configure show", &text)
    }
}

/// Returns the same error for hidden and nonexistent objects.
fn not_found(what: &str, id: &str) -> Failure {
    let text = format!("there is no {what} {id:?} that you may see");
    Failure::new(CrmExit::NO_SUCH, text)
}
