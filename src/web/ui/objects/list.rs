//! Lists of configuration objects, with links to their forms.

use maud::{Html, html};

use super::route::ObjectRoute;
use crate::cib::config::{constraint::referenced_resources, options};
use crate::i18n::Locale;
use crate::ui::components::{isolated_name, render_headline, resource_link, tile};
use crate::ui::forms::FormFields;
use crate::ui::layout::PageContent;
use crate::ui::permissions::UiPermission;
use crate::ui::resource_list::{describe_purpose, matches_search, render_search};
use crate::ui::snapshot::PageContext;
use crate::xml::Element;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::change::form::{ObjectKind, find_object};
use systole_admin::ops::object::is_resource;

/// Renders the links between the list of objects and the text editor.
pub(in crate::ui) fn render_tabs(locale: Locale, is_editor: bool) -> Html {
    let current = |is_current: bool| is_current.then_some("page");
    html! {
        nav.tabs aria-label=(locale.configuration()) {
            a href=(ObjectRoute::List.path()) aria-current=[current(!is_editor)] { (locale.form_tab_objects()) }
            a href="/configuration" aria-current=[current(is_editor)] { (locale.form_tab_text()) }
        }
    }
}

/// Renders a button that adds each kind of object, if the user has permission.
pub(in crate::ui) fn render_add_buttons(context: &PageContext, kinds: &[ObjectKind]) -> Html {
    let section = if kinds.iter().any(|it| it.is_constraint()) {
        "constraints"
    } else {
        "resources"
    };
    html! {
        @if context.writable()(section) {
            div.row {
                @if kinds.contains(&ObjectKind::Resource) { a.button href=(ObjectRoute::NewService.path()) { (context.locale.add_service()) } }
                @for kind in kinds { a.button href=(ObjectRoute::New(*kind).path()) { (context.locale.form_add(*kind)) } }
            }
        }
    }
}

/// Renders a resource, its members and their constraints.
pub(in crate::ui) fn render_related(context: &PageContext, id: &str) -> Html {
    let configuration = context.cib().configuration();
    let resource = configuration.and_then(|all| find_object(all, id).ok());
    let parts = resource.into_iter().flat_map(Element::descendants);
    let mut objects: Vec<&Element> = parts.filter(|it| is_resource(it.tag())).collect();
    let ids: Vec<&str> = objects.iter().filter_map(|it| it.id()).collect();
    let constraints = section(context.cib(), "constraints");
    objects.extend(constraints.filter(|it| referenced_resources(it).any(|id| ids.contains(&id))));
    render_table(context, &objects)
}

/// Renders all objects.
pub(super) fn render_view(context: &PageContext, form: &FormFields) -> PageContent {
    let locale = context.locale;
    let cib = &super::staging::with_staged(context, context.cib().clone());
    let all = section(cib, "resources").flat_map(Element::descendants);
    let (devices, resources): (Vec<_>, Vec<_>) = all
        .filter(|it| is_resource(it.tag()))
        .partition(|it| ObjectKind::of(it) == Some(ObjectKind::FenceDevice));
    let constraints: Vec<_> = section(cib, "constraints").collect();
    let list = |id, title, objects: &[&Element], kinds: &[ObjectKind]| {
        let text = |it: &Element| {
            format!(
                "{} {} {}",
                it.id().unwrap_or_default(),
                summarize(locale, it),
                describe_purpose(it)
            )
        };
        let objects: Vec<_> = objects
            .iter()
            .copied()
            .filter(|it| matches_search(form, &text(it)))
            .collect();
        let body = html! { (render_table(context, &objects)) (render_add_buttons(context, kinds)) };
        tile(id, title, &objects.len().to_string(), &body)
    };
    let configured = |option: &options::ClusterOption| {
        Some((option.name, options::configured(cib, option.name)?))
    };
    let properties = html! {
        dl.facts {
            @for (name, value) in options::OPTIONS.iter().filter_map(configured) { dt { (name) } dd { (isolated_name(value)) } }
        }
        @if context.writable()("crm_config") {
            div.row { a.button href=(ObjectRoute::Properties.path()) { (locale.form_add(ObjectKind::Properties)) } }
        }
    };
    let reason = html! {
        p { (locale.form_list_help()) }
        @if let Err(why) = context.check_allowed(UiPermission::Configure) { p { small { (why) } } }
    };
    let body = html! {
        (render_tabs(locale, false))
        (render_headline(DashboardHealth::Meant.into(), locale.configuration(), &reason))
        form.tile.row #filter method="get" action=(ObjectRoute::List.path()) role="search" data-filter {
            (render_search(locale, form)) button.no-script { (locale.show()) }
        }
        div.cols.even {
            div.col {
                (list("resources", locale.resources(), &resources, &[ObjectKind::Resource, ObjectKind::Group, ObjectKind::Clone]))
                (list("constraints", locale.form_constraints(), &constraints, &[ObjectKind::Location, ObjectKind::Colocation, ObjectKind::Order]))
            }
            div.col {
                (list("devices", locale.form_fence_devices(), &devices, &[ObjectKind::FenceDevice]))
                (tile("properties", &locale.form_kind(ObjectKind::Properties), "", &properties))
            }
        }
    };
    PageContent::new(locale.configuration().to_owned(), body)
}

fn section<'c>(
    cib: &'c crate::cib::Cib,
    name: &str,
) -> impl Iterator<Item = &'c Element> + use<'c> {
    let section = cib.section(name);
    section.into_iter().flat_map(Element::children)
}

fn render_table(context: &PageContext, objects: &[&Element]) -> Html {
    let (locale, is_writable) = (context.locale, context.writable());
    let all = section(context.cib(), "resources").flat_map(Element::descendants);
    let committed: std::collections::BTreeSet<&str> = all.filter_map(Element::id).collect();
    let is_staged = |id: &str| {
        !committed.contains(id) && is_writable("resources") && is_writable("constraints")
    };
    html! {
        @if !objects.is_empty() {
            table.objects { tbody {
                @for object in objects {
                    @let (id, kind) = (object.id().unwrap_or_default(), ObjectKind::of(object));
                    @let has_page = is_resource(object.tag()) && !object.is("template") && committed.contains(id);
                    tr {
                        th scope="row" {
                            @if has_page { (resource_link(id)) } @else { (isolated_name(id)) }
                            " " small.purpose dir="auto" { (describe_purpose(object)) }
                            br; small { (summarize(locale, object)) }
                        }
                        td.num {
                            @if is_writable(id) || is_staged(id) {
                                @if kind.is_some() { a href=(ObjectRoute::Edit(id.to_owned()).path()) aria-label=(locale.form_edit_object(id)) { (locale.form_edit()) } " " }
                                a href=(ObjectRoute::Delete(id.to_owned()).path()) aria-label=(locale.form_delete_object(id)) { (locale.form_delete()) }
                            }
                        }
                    }
                }
            } }
        }
    }
}

/// Describes an object in a few words.
fn summarize(locale: Locale, object: &Element) -> String {
    let Some(kind) = ObjectKind::of(object) else {
        return object.tag().to_owned();
    };
    if let Some(sentence) = describe_constraint(locale, object) {
        return sentence;
    }
    let values = |names: &[&str]| -> Vec<&str> {
        let names = names.iter();
        names.filter_map(|name| object.get(name)).collect()
    };
    let details = match kind {
        ObjectKind::Resource | ObjectKind::FenceDevice => {
            return values(&["class", "provider", "type", "template"]).join(":");
        }
        ObjectKind::Location | ObjectKind::Colocation | ObjectKind::Order => {
            let mut names: Vec<&str> = referenced_resources(object).collect();
            names.extend(values(&["rsc-pattern", "node", "score", "kind"]));
            names
        }
        _ => {
            let members = object.children().filter(|it| is_resource(it.tag()));
            members.filter_map(Element::id).collect()
        }
    };
    let details = details.join(locale.list_separator());
    format!("{}: {details}", locale.form_kind(kind))
}

/// Describes a constraint without sets or rules, with its roles or actions.
fn describe_constraint(locale: Locale, it: &Element) -> Option<String> {
    let part = |id: &str, detail: &str| {
        Some(match it.get(detail) {
            None | Some("Started" | "start") => it.get(id)?.to_owned(),
            Some(detail) => format!("{} ({detail})", it.get(id)?),
        })
    };
    let score = it
        .get("score")
        .unwrap_or("INFINITY")
        .trim_start_matches('+');
    let strength = (score.ends_with("INFINITY"), score.starts_with('-'));
    Some(match it.tag() {
        "rsc_location" => {
            locale.location_sentence(strength, &part("rsc", "role")?, it.get("node")?, score)
        }
        "rsc_colocation" => locale.colocation_sentence(
            strength,
            &part("rsc", "rsc-role")?,
            &part("with-rsc", "with-rsc-role")?,
            score,
        ),
        "rsc_order" => {
            let kind = it.get("kind").unwrap_or(if score == "0" {
                "Optional"
            } else {
                "Mandatory"
            });
            let then_action = if it.has("then-action") {
                "then-action"
            } else {
                "first-action"
            };
            locale.order_sentence(
                kind,
                &part("first", "first-action")?,
                &part("then", then_action)?,
            )
        }
        _ => return None,
    })
}
