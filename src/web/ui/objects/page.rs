//! The page that creates, edits or deletes one object: its form, and the preview beside it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::http::StatusCode;
use maud::{Html, html};
use uuid::Uuid;

use super::fields::{FieldRenderer, as_sentence, control_id};
use super::review::{Review, digest_of, render_verdict, submit};
use super::route::ObjectRoute;
use super::{agents, list, staging};
use crate::cib::Cib;
use crate::i18n::Locale;
use crate::ui::components::{StatusStyle, crm_message, percent_encode, render_icon, tile};
use crate::ui::forms::{FormFields, PageResponse};
use crate::ui::layout::PageContent;
use crate::ui::plan::FormRejection;
use crate::ui::snapshot::PageContext;
use crate::xml::Element;
use systole_admin::change::ChangeRequest;
use systole_admin::change::form::{FormTarget, ObjectForm, ObjectKind, Slot, find_object};
use systole_admin::failure::Failure;
use systole_admin::masking::masker_for;
use systole_admin::show::changes::masked_text_about;

/// Keeps the digests by which forms detect a changed secret from revealing that secret.
static SECRET_SALT: LazyLock<String> = LazyLock::new(|| Uuid::new_v4().to_string());

/// Renders the page, or commits the submitted form.
pub(in crate::ui) fn handle_request(
    context: &PageContext,
    route: &ObjectRoute,
    form: &FormFields,
) -> Result<PageResponse, Failure> {
    let locale = context.locale;
    // Without quorum, show the form for the last known CIB, so that the user's input is kept.
    let newest = || context.user_access().cib();
    let newest =
        || staging::with_staged(context, newest().unwrap_or_else(|_| context.cib().clone()));
    let (cib, target) = match route {
        ObjectRoute::List => return Ok(list::render_view(context, form).into()),
        ObjectRoute::NewService => return Ok(super::service::handle_request(context, form)),
        ObjectRoute::Staged => return Ok(handle_staged(context, form)),
        ObjectRoute::Delete(id) => return handle_deletion(context, &newest(), id, form),
        ObjectRoute::New(kind @ (ObjectKind::Resource | ObjectKind::FenceDevice)) => {
            let Some(typed) = form.get("agent") else {
                return Ok(agents::render_view(locale, *kind, None).into());
            };
            let cib = newest();
            let target = agents::parse_agent(*kind, typed).map(FormTarget::NewPrimitive);
            return Ok(match target.and_then(|it| ObjectForm::new(&cib, it)) {
                Ok(object) => handle_form(context, &cib, route, object, form),
                Err(failure) => {
                    let content = agents::render_view(locale, *kind, Some((typed, &failure)));
                    PageResponse::Page(StatusCode::UNPROCESSABLE_ENTITY, content)
                }
            });
        }
        ObjectRoute::New(kind) => (newest(), FormTarget::New(*kind)),
        ObjectRoute::Edit(id) => (newest(), FormTarget::Existing(id.clone())),
        ObjectRoute::Properties => (newest(), FormTarget::Properties),
    };
    let object = ObjectForm::new(&cib, target)?;
    Ok(handle_form(context, &cib, route, object, form))
}

/// Returns the submitted values by name. The rows of a group's members become one list.
fn submitted_values(form: &FormFields) -> BTreeMap<String, String> {
    let pairs = form.pairs();
    let mut values: BTreeMap<_, _> = pairs.map(|(name, it)| (name.to_owned(), it)).collect();
    let key = Slot::Members.key();
    if let Some(list) = values.get_mut(&key) {
        let rows = form.pairs().filter(|it| it.0 == key && !it.1.is_empty());
        *list = rows.map(|it| it.1).collect::<Vec<_>>().join(" ");
    }
    values
}

/// Returns the page that shows an object.
fn home_of(kind: ObjectKind, id: Option<&str>) -> String {
    match id {
        Some(id) if !kind.is_constraint() => format!("/resources/{}", percent_encode(id)),
        _ => ObjectRoute::List.path(),
    }
}

fn handle_form(
    context: &PageContext,
    cib: &Cib,
    route: &ObjectRoute,
    mut object: ObjectForm,
    form: &FormFields,
) -> PageResponse {
    let locale = context.locale;
    object.read_input(&submitted_values(form), &SECRET_SALT);
    let edit = object.edit();
    let home = home_of(object.kind, edit.as_ref().and_then(|it| it.id()));
    let change = edit.map(|it| staging::after_staged(context, ChangeRequest::Edit(it)));
    let (mut status, mut rejection) = (StatusCode::OK, None);
    match &change {
        _ if !form.is_submission => {}
        None => status = StatusCode::UNPROCESSABLE_ENTITY,
        Some(change) => match submit(context, form, change, home) {
            Ok(next) => return next,
            Err(why) => (status, rejection) = (why.status, Some(why)),
        },
    }
    let existing = match &object.target {
        FormTarget::Existing(id) => Some(id.as_str()),
        _ => None,
    };
    let renderer = FieldRenderer {
        locale,
        form: &object,
        nodes: context
            .dashboard
            .nodes
            .iter()
            .map(|it| it.name.as_str())
            .collect(),
        shows_problems: form.get("filled").is_some(),
    };
    let path = route.path();
    let review = Review {
        change: change
            .as_ref()
            .ok_or_else(|| explain_input(&renderer, &path)),
        rejection,
        path: &path,
        device: (object.kind == ObjectKind::FenceDevice)
            .then(|| existing.unwrap_or(object.input(&Slot::Id))),
        back: &home_of(object.kind, existing),
    };
    let title = match existing {
        Some(id) => locale.form_edit_object(id),
        None => locale.form_add(object.kind),
    };
    let fields = html! {
        input type="hidden" name="filled" value="yes";
        @if let FormTarget::NewPrimitive(agent) = &object.target { input type="hidden" name="agent" value=(agent.to_string()); }
        (renderer.render_sections())
        @if let Some(id) = existing { (render_definition(locale, cib, id, Some(locale.form_keeps_the_rest()))) }
    };
    let page = FormPage {
        title,
        introduction: introduce(locale, &object),
        fields,
        review,
    };
    PageResponse::Page(status, page.render(context, form))
}

fn handle_deletion(
    context: &PageContext,
    cib: &Cib,
    id: &str,
    form: &FormFields,
) -> Result<PageResponse, Failure> {
    let locale = context.locale;
    let empty = Element::new("configuration");
    let kind = ObjectKind::of(find_object(cib.configuration().unwrap_or(&empty), id)?);
    let change = staging::after_staged(context, ChangeRequest::Delete { id: id.to_owned() });
    let mut rejection: Option<FormRejection> = None;
    if form.is_submission {
        match submit(context, form, &change, ObjectRoute::List.path()) {
            Ok(next) => return Ok(next),
            Err(why) => rejection = Some(why),
        }
    }
    let status = rejection.as_ref().map_or(StatusCode::OK, |it| it.status);
    let page = FormPage {
        title: locale.form_delete_object(id),
        introduction: html! { p { (locale.form_delete_help()) } },
        fields: render_definition(locale, cib, id, None),
        review: Review {
            change: Ok(&change),
            device: None,
            rejection,
            path: &ObjectRoute::Delete(id.to_owned()).path(),
            back: &kind.map_or_else(|| ObjectRoute::List.path(), |it| home_of(it, Some(id))),
        },
    };
    Ok(PageResponse::Page(status, page.render(context, form)))
}

fn handle_staged(context: &PageContext, form: &FormFields) -> PageResponse {
    let (locale, edits, list) = (
        context.locale,
        staging::staged(context),
        ObjectRoute::List.path(),
    );
    // Another tab may have changed the list, so the button names the edit itself.
    if let Some(digest) = form.get("drop").filter(|_| form.is_submission) {
        let at = edits.iter().position(|it| digest_of(it) == digest);
        let rest = edits.into_iter().enumerate().filter(|it| Some(it.0) != at);
        staging::set_staged(context, rest.map(|it| it.1).collect());
        return PageResponse::Redirect(ObjectRoute::Staged.path());
    }
    let change = ChangeRequest::Batch(edits.clone());
    let rejection =
        match form
            .is_submission
            .then(|| match edits.is_empty() && form.get("do").is_none() {
                true => Err(FormRejection::new(
                    crate::terms::CrmExit::OLD,
                    locale.staged_edits_are_gone(),
                )),
                false => submit(context, form, &change, list.clone()),
            }) {
            Some(Ok(next)) => return next,
            result => result.and_then(Result::err),
        };
    let status = rejection.as_ref().map_or(StatusCode::OK, |it| it.status);
    let commands = html! {
        // Enter in a field presses the form's first button.
        button hidden formaction=(format!("{}/plan#plan", ObjectRoute::Staged.path())) formnovalidate {}
        ol.members {
            @for edit in &edits {
                li { code { (edit.command_line()) } " " button name="drop" value=(digest_of(edit)) formnovalidate { (locale.drop_edit()) } }
            }
        }
    };
    let page = FormPage {
        title: locale.review_staged().to_owned(),
        introduction: html! { p { (locale.staged_count(edits.len())) } },
        fields: tile("edits", locale.your_changes(), "", &commands),
        review: Review {
            change: Ok(&change),
            device: None,
            rejection,
            path: &ObjectRoute::Staged.path(),
            back: &list,
        },
    };
    PageResponse::Page(status, page.render(context, form))
}

/// The parts of a form's page.
pub(super) struct FormPage<'a> {
    pub(super) title: String,
    pub(super) introduction: Html,
    pub(super) fields: Html,
    pub(super) review: Review<'a>,
}

impl FormPage<'_> {
    pub(super) fn render(self, context: &PageContext, form: &FormFields) -> PageContent {
        let path = self.review.path;
        let body = html! {
            section #answer .answer.meant aria-labelledby="said" {
                p.crumbs { a href=(ObjectRoute::List.path()) { (context.locale.configuration()) } }
                (render_icon("meant"))
                h1 #said { (self.title) }
                div.stack { (self.introduction) }
            }
            // While the form is open, the script refreshes the banners from the cheaper list page.
            form #plan-form method="post" action=(path) data-plan=(format!("{path}/plan"))
                data-object=(ObjectRoute::List.path()) data-changed[form.get("filled").is_some()] {
                div.cols { div.col { (self.fields) } div.col.beside { (self.review.render(context, form)) } }
            }
        };
        PageContent::form(self.title, body)
    }
}

/// Describes the agent of a primitive, or else the kind of object.
fn introduce(locale: Locale, object: &ObjectForm) -> Html {
    html! {
        @match &object.agent {
            None => p { (locale.form_kind_help(object.kind)) },
            Some((agent, Ok(description))) => {
                p { code { (agent.to_string()) } " " span lang="en" { (as_sentence(&description.summary)) } }
                @if !description.details.is_empty() {
                    details { summary { (locale.form_details()) } p lang="en" { (description.details) } }
                }
            }
            Some((_, Err(failure))) => p { (locale.form_no_metadata()) " " (crm_message(&as_sentence(&failure.message))) },
        }
    }
}

/// Lists the fields that prevent a preview, with links to them.
fn explain_input(renderer: &FieldRenderer<'_>, path: &str) -> Html {
    let (locale, object) = (renderer.locale, renderer.form);
    let rejected: Vec<_> = object.fields.iter().filter(|it| it.is_rejected()).collect();
    let alert = |sentence: &str| render_verdict(StatusStyle::ALERT, &html! { (sentence) });
    html! {
        @if !object.vanished.is_empty() {
            (alert(&locale.form_vanished(&locale.format_list(&object.vanished))))
            p { a href=(path) { (locale.reload()) } }
        }
        @if !rejected.is_empty() {
            @if renderer.shows_problems { (alert(locale.form_correct_fields())) } @else { p { (locale.form_fill_in()) } }
            ul.links {
                @for field in rejected { li { a href=(format!("#{}", control_id(field))) { (renderer.full_label(field)) } } }
            }
        }
    }
}

/// Renders the object and those that refer to it in crm shell syntax.
fn render_definition(locale: Locale, cib: &Cib, id: &str, note: Option<&str>) -> Html {
    let (secrets, configuration) = (masker_for(cib.root()), cib.configuration());
    let text = configuration.map(|all| masked_text_about(&secrets, all, &[id]));
    let body = html! {
        pre { (text.unwrap_or_default()) }
        @if let Some(note) = note { p { small { (note) " " a href="/configuration" { (locale.form_tab_text()) } } } }
    };
    let title = locale.form_definition();
    tile("definition", title, "crm configure show", &body)
}
