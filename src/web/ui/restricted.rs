//! Views for users whose ACLs allow reading only part of the CIB. Plans, explanations and forecasts
//! depend on the whole CIB, so they would either reveal the hidden part or be wrong. They are
//! omitted, and a notice says so.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use maud::{Html, html};

use super::View;
use super::actions::{ActionTarget, render_buttons};
use super::components::{
    StatusStyle, message_with_commands, node_link, render_headline, resource_link, status_badge,
    tile,
};
use super::events::event_list;
use super::forms::PageResponse;
use super::layout::PageContent;
use super::overview::render_locations;
use super::snapshot::PageContext;
use super::unpreviewed::{NODE_ACTIONS, RESOURCE_ACTIONS};
use crate::cib::Cib;
use crate::i18n::Locale;
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::analysis::dashboard::{DashboardHealth, NodeRow, ResourceRow};
use systole_admin::analysis::events::{ClusterEventRecord, OperationEvents, collect_operations};
use systole_admin::failure::Failure;
use systole_admin::show::changes::{masked_text, masked_text_about};

/// Maximum number of operations shown.
const MAX_OPERATIONS: usize = 20;

/// Renders one view of the readable part.
pub(super) fn render_view(
    context: &PageContext,
    readable_cib: &Cib,
    view: &View,
) -> Result<PageResponse, Failure> {
    let restricted = RestrictedView {
        locale: context.locale,
        now: context,
        readable_cib,
    };
    match view {
        View::Overview | View::Resources | View::Nodes => Ok(restricted.render_overview().into()),
        View::Resource(id) => restricted.render_resource(id).map(PageResponse::from),
        View::Node(name) => restricted.render_node(name).map(PageResponse::from),
        View::Configuration => Ok(restricted.render_configuration().into()),
        _ => {
            let locale = context.locale;
            let reason = html! { p { (message_with_commands(locale.full_read_role_required())) } };
            let sentence = locale.needs_whole_configuration();
            let body = render_headline(StatusStyle::UNKNOWN, sentence, &reason);
            let content = PageContent::new(sentence.to_owned(), body);
            Ok(PageResponse::Page(StatusCode::FORBIDDEN, content))
        }
    }
}

struct RestrictedView<'n> {
    locale: Locale,
    now: &'n PageContext,
    readable_cib: &'n Cib,
}

impl RestrictedView<'_> {
    fn is_visible(&self, id: &str) -> bool {
        let resources = self.readable_cib.section("resources");
        resources.is_some_and(|all| all.find_id(id).is_some())
    }

    /// Returns whether the user may read all status records of these resources. A state computed
    /// from only some of the records would be wrong.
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
        ids.iter().all(|id| self.is_visible(id)) && all(self.readable_cib) == all(self.now.cib())
    }

    fn visible_nodes(&self) -> BTreeSet<&str> {
        let nodes = self.readable_cib.section("nodes");
        let nodes = nodes.into_iter().flat_map(Element::children);
        nodes.filter_map(|it| it.get("uname")).collect()
    }

    fn render_resource_state(&self, row: &ResourceRow) -> Html {
        match self.is_status_readable(&row.parts) {
            true => status_badge(row.mood, self.locale.resource_state(&row.state)),
            false => status_badge(DashboardHealth::Unsure, self.locale.hidden_by_acls()),
        }
    }

    fn render_locations(&self, row: &ResourceRow) -> Html {
        let nodes = self.visible_nodes();
        let mut row = row.clone();
        let is_readable = self.is_status_readable(&row.parts);
        row.on
            .retain(|(on, _)| is_readable && nodes.contains(on.as_str()));
        render_locations(self.locale, &row)
    }

    fn render_overview(&self) -> PageContent {
        let locale = self.locale;
        let dashboard = &self.now.dashboard;
        // A group that is hidden in part is represented by its visible members.
        let rows = dashboard.resources.iter().flat_map(|row| {
            let is_whole = row.members.iter().all(|it| self.is_visible(&it.id));
            if is_whole {
                std::slice::from_ref(row)
            } else {
                &row.members
            }
        });
        let rows = rows.filter(|row| self.is_visible(&row.id));
        let rows: Vec<&ResourceRow> = rows.collect();
        let nodes = self.visible_nodes();
        let node_rows = dashboard
            .nodes
            .iter()
            .filter(|it| nodes.contains(it.name.as_str()));
        let node_rows: Vec<&NodeRow> = node_rows.collect();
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
                thead { tr { th scope="col" { (locale.resource()) } th scope="col" { (locale.state()) } th scope="col" { (locale.runs_on()) } } }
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
        let (health, sentence) = match down.as_slice() {
            _ if !self.now.status().quorate => (
                DashboardHealth::Unsure,
                locale.no_quorum_headline(self.now.node_name()),
            ),
            [] if rows.iter().any(|row| !self.is_status_readable(&row.parts)) => (
                DashboardHealth::Unsure,
                locale.states_are_hidden().to_owned(),
            ),
            [] => (
                DashboardHealth::Ok,
                locale.nothing_shown_is_down().to_owned(),
            ),
            [one] => (DashboardHealth::Bad, locale.one_down(&one.id)),
            some => (DashboardHealth::Bad, locale.resources_down(some.len())),
        };
        let reason = html! {
            p { (locale.restricted_view_notice()) }
        };
        let of_nodes = html! {
            table {
                thead { tr { th scope="col" { (locale.node()) } th scope="col" { (locale.state()) } } }
                tbody { @for it in &node_rows { tr { th scope="row" { (node_link(&it.name)) } td { (self.render_node_state(it)) } } } }
            }
        };
        let body = html! {
            (render_headline(health.into(), &sentence, &reason))
            @if !rows.is_empty() { (tile("services", locale.resources(), &rows.len().to_string(), &table)) }
            @if !node_rows.is_empty() { (tile("nodes", locale.nodes(), &node_rows.len().to_string(), &of_nodes)) }
        };
        let mut content = PageContent::new(sentence, body);
        content.down = down.len();
        content
    }

    fn render_node_state(&self, node: &NodeRow) -> Html {
        let states = self
            .readable_cib
            .status()
            .into_iter()
            .flat_map(Element::children);
        let mut matching = states.filter(|it| it.get("uname") == Some(&node.name));
        match matching.any(|it| it.has("crmd")) {
            true => status_badge(node.mood, self.locale.node_state(node.state)),
            false => status_badge(DashboardHealth::Unsure, self.locale.hidden_by_acls()),
        }
    }

    fn render_operations(&self, id: &str) -> Html {
        let mut operations = OperationEvents::new();
        collect_operations(self.readable_cib.root(), &mut operations);
        let mut events: Vec<ClusterEventRecord> = operations.into_values().collect();
        events.sort();
        let about = events.iter().rev();
        let about = about.filter(|event| event.about.iter().any(|it| it == id));
        tile(
            "happened",
            self.locale.events(),
            "",
            &event_list(self.locale, about, MAX_OPERATIONS, "clock"),
        )
    }

    fn render_resource(&self, id: &str) -> Result<PageContent, Failure> {
        let row = self
            .now
            .dashboard
            .find_row(id)
            .filter(|_| self.is_visible(id));
        let row = row.ok_or_else(|| not_found("resource", id))?;
        let configuration = self
            .readable_cib
            .configuration()
            .map(|all| masked_text_about(&self.now.secrets(), all, &[id]));
        let reason =
            html! { p { (self.render_resource_state(row)) " " (self.render_locations(row)) } };
        let target = ActionTarget::Resource(id.to_owned());
        let reason = html! { (reason) (render_buttons(self.now, &target, &RESOURCE_ACTIONS)) };
        let health = match self.is_status_readable(&row.parts) {
            true => row.mood,
            false => DashboardHealth::Unsure,
        };
        let body = html! {
            (render_headline(health.into(), id, &reason))
            (self.render_operations(id))
            (self.configuration_tile(&configuration.unwrap_or_default()))
        };
        Ok(PageContent::new(id.to_owned(), body))
    }

    fn render_node(&self, id: &str) -> Result<PageContent, Failure> {
        let node = self.now.dashboard.nodes.iter().find(|it| it.name == id);
        let node = node.filter(|_| self.visible_nodes().contains(id));
        let node = node.ok_or_else(|| not_found("node", id))?;
        let reason = html! {
            p { (self.render_node_state(node)) }
            (render_buttons(self.now, &ActionTarget::Node(id.to_owned()), &NODE_ACTIONS))
        };
        let body = html! { (render_headline(DashboardHealth::Meant.into(), id, &reason)) (self.render_operations(id)) };
        Ok(PageContent::new(id.to_owned(), body))
    }

    fn render_configuration(&self) -> PageContent {
        let text = self
            .readable_cib
            .configuration()
            .map(|all| masked_text(&self.now.secrets(), all))
            .unwrap_or_default();
        let sentence = self.locale.readable_configuration();
        let reason = html! { p { (message_with_commands(self.locale.use_crm_configure())) } };
        let body = html! { (render_headline(DashboardHealth::Meant.into(), sentence, &reason)) (self.configuration_tile(&text)) };
        PageContent::new(self.locale.configuration().to_owned(), body)
    }

    fn configuration_tile(&self, text: &str) -> Html {
        let text = html! { pre tabindex="0" { (text) } };
        let title = self.locale.configuration();
        tile("configuration", title, "crm configure show", &text)
    }
}

/// Returns the same error for hidden and nonexistent objects.
fn not_found(what: &str, id: &str) -> Failure {
    let text = format!("there is no {what} {id:?} that you may see");
    Failure::new(CrmExit::NO_SUCH, text)
}
