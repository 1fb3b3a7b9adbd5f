//! The list of resources, with search, filters, sorting and actions on a selection.

use std::collections::BTreeMap;

use maud::{Html, html};

use super::actions::{ActionTarget, BULK_ACTIONS, UiAction};
use super::components::{percent_encode, render_headline, resource_link, status_badge, tile};
use super::forms::FormFields;
use super::layout::PageContent;
use super::objects::{ObjectRoute, render_add_buttons};
use super::overview::{choose_headline, render_locations};
use super::permissions::UiPermission;
use super::snapshot::PageContext;
use crate::i18n::Locale;
use crate::xml::Element;
use systole_admin::analysis::dashboard::{DashboardHealth, ResourceRow};
use systole_admin::change::form::ObjectKind;

const FILTERS: [&str; 3] = ["q", "state", "node"];
const STATES: [&str; 3] = ["problem", "running", "stopped"];
/// Each column's name in the parameter `sort`, and its heading.
const COLUMNS: [(&str, fn(Locale) -> &'static str); 4] = [
    ("name", Locale::resource),
    ("state", Locale::state),
    ("node", Locale::runs_on),
    ("agent", Locale::agent),
];

/// Whether the text contains every word of the search, in any case.
pub(super) fn matches_search(form: &FormFields, text: &str) -> bool {
    let (search, text) = (
        form.get("q").unwrap_or_default().to_lowercase(),
        text.to_lowercase(),
    );
    search.split_whitespace().all(|word| text.contains(word))
}

/// Renders the search field.
pub(super) fn render_search(locale: Locale, form: &FormFields) -> Html {
    html! { label { (locale.search()) " " input #search type="search" name="q" size="20" value=[form.get("q")]; } }
}

/// Returns a resource's IP address and description.
pub(super) fn describe_purpose(resource: &Element) -> String {
    let own = resource
        .child("primitive")
        .filter(|_| resource.is("clone"))
        .unwrap_or(resource);
    let mut pairs = own
        .children_named("instance_attributes")
        .flat_map(Element::children);
    let is_address = own.get("type").is_some_and(|it| it.starts_with("IP"));
    let address = pairs.find(|it| is_address && matches!(it.get("name"), Some("ip" | "ipv6addr")));
    let description = resource.get("description").or(own.get("description"));
    let parts = [
        address.and_then(|it| it.get("value")),
        description.and_then(|it| it.lines().next()),
    ];
    parts
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join(" \u{b7} ")
}

fn state_of(row: &ResourceRow) -> &'static str {
    match row.mood {
        DashboardHealth::Ok | DashboardHealth::Meant if row.on.is_empty() => "stopped",
        DashboardHealth::Ok | DashboardHealth::Meant => "running",
        _ => "problem",
    }
}

/// Returns the rows that pass the filters, in the chosen order. A group passes if a member does.
fn select_rows<'a>(
    context: &'a PageContext,
    form: &FormFields,
    purposes: &BTreeMap<&str, String>,
) -> Vec<&'a ResourceRow> {
    let locale = context.locale;
    let passes = |it: &ResourceRow| {
        let purpose = purposes.get(it.id.as_str()).map_or("", String::as_str);
        let text = format!(
            "{} {:?} {purpose} {}",
            it.id,
            it.parts,
            locale.resource_type(&it.kind)
        );
        matches_search(form, &text)
            && form.get("state").is_none_or(|state| state == state_of(it))
            && form
                .get("node")
                .is_none_or(|node| it.on.iter().any(|on| on.0 == node))
    };
    let all = context.dashboard.resources.iter();
    let mut rows: Vec<_> = all
        .filter(|it| passes(it) || it.members.iter().any(passes))
        .collect();
    let sort = form.get("sort").unwrap_or_default();
    match sort.trim_start_matches('-') {
        // Puts `vip2` before `vip10`.
        "name" => rows.sort_by_cached_key(|it| {
            (
                it.id
                    .trim_end_matches(|c: char| c.is_ascii_digit())
                    .to_lowercase(),
                it.id.len(),
                &it.id,
            )
        }),
        "state" => rows.sort_by_key(|it| it.mood),
        "node" => rows.sort_by_key(|it| it.on.first().map(|on| &on.0)),
        "agent" => rows.sort_by_cached_key(|it| locale.resource_type(&it.kind)),
        _ => {}
    }
    if sort.starts_with('-') {
        rows.reverse();
    }
    rows
}

fn render_heading(form: &FormFields, column: &str, label: &str) -> Html {
    let (order, next) = match form.get("sort") {
        Some(sort) if sort == column => (Some("ascending"), "-"),
        Some(sort) if sort.strip_prefix('-') == Some(column) => (Some("descending"), ""),
        _ => (None, ""),
    };
    let filters = FILTERS
        .iter()
        .filter_map(|it| Some(format!("&{it}={}", percent_encode(form.get(it)?))));
    let address = format!(
        "/resources?sort={next}{column}{}",
        filters.collect::<String>()
    );
    html! { th.less[column == "agent"] scope="col" aria-sort=[order] { a href=(address) { (label) } } }
}

fn render_filters(context: &PageContext, form: &FormFields) -> Html {
    let locale = context.locale;
    html! {
        form.tile.row #filter method="get" action="/resources" role="search" data-filter {
            (render_search(locale, form))
            label {
                (locale.state()) " "
                select name="state" {
                    option value="" { (locale.all()) }
                    @for it in STATES { option value=(it) selected[form.get("state") == Some(it)] { (locale.state_filter(it)) } }
                }
            }
            label {
                (locale.node()) " "
                select name="node" {
                    option value="" { (locale.all()) }
                    @for it in &context.dashboard.nodes { option value=(it.name) selected[form.get("node") == Some(&it.name)] { (it.name) } }
                }
            }
            input type="hidden" name="sort" value=[form.get("sort")];
            button.no-script { (locale.show()) }
        }
    }
}

/// Renders the view.
pub(super) fn render_view(context: &PageContext, form: &FormFields) -> PageContent {
    let (locale, dashboard) = (context.locale, &context.dashboard);
    let elements = context
        .cib()
        .section("resources")
        .into_iter()
        .flat_map(Element::descendants);
    let purposes: BTreeMap<_, _> = elements
        .filter_map(|it| Some((it.id()?, describe_purpose(it))))
        .collect();
    let rows = select_rows(context, form, &purposes);
    let can_select = context.check_permission(UiPermission::Configure).is_ok() && !rows.is_empty();
    let row = |row: &ResourceRow, is_member: bool| {
        html! {
            tr class=[is_member.then_some("in")] {
                @if can_select { td.pick { input type="checkbox" name="id" value=(row.id) aria-label=(locale.select_resource(&row.id)); } }
                th scope="row" {
                    (resource_link(&row.id))
                    @if let Some(text) = purposes.get(row.id.as_str()).filter(|it| !it.is_empty()) { " " small.purpose dir="auto" { (text) } }
                }
                td { (status_badge(row.mood, locale.resource_state(&row.state))) }
                td { (render_locations(locale, row)) }
                td.less { (locale.resource_type(&row.kind)) }
            }
        }
    };
    let table = html! {
        form.stack #selection method="get" {
            @if can_select {
                p.row.bulk {
                    span.dim { (locale.with_selection()) }
                    @for kind in BULK_ACTIONS {
                        @let path = UiAction { target: ActionTarget::Selection, kind }.path();
                        button formaction=(path) disabled[context.check_allowed(kind.required_permission()).is_err()] { (locale.action_label(kind)) }
                    }
                }
            }
            table {
                thead { tr {
                    @if can_select { td.pick { input.script #select-all type="checkbox" aria-label=(locale.select_all()); } }
                    @for (column, label) in COLUMNS { (render_heading(form, column, label(locale))) }
                } }
                tbody { @for it in &rows { (row(it, false)) @for member in &it.members { (row(member, true)) } } }
            }
        }
    };
    let headline = choose_headline(
        locale,
        dashboard,
        context.status().quorate,
        context.node_name(),
        None,
    );
    let kinds = [
        ObjectKind::Resource,
        ObjectKind::FenceDevice,
        ObjectKind::Group,
        ObjectKind::Clone,
    ];
    let buttons = html! {
        (render_add_buttons(context, &kinds))
        p { a href=(ObjectRoute::List.path()) { (locale.constraints_and_properties()) } }
    };
    let count = match dashboard.resources.len() {
        all if all == rows.len() => all.to_string(),
        all => format!("{} / {all}", rows.len()),
    };
    let body = html! {
        (render_headline(headline.style, &headline.sentence, &buttons))
        (render_filters(context, form))
        (tile("services", locale.resources(), &count, &table))
    };
    PageContent {
        down: headline.down,
        ..PageContent::new(headline.sentence, body)
    }
}
