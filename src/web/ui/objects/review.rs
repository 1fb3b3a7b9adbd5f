//! The preview beside an object's form, and the commit of the previewed change.

use maud::{Html, html};

use super::{route::ObjectRoute, staging};
use crate::terms::CrmExit;
use crate::ui::actions::{commit_options, render_commit_fields};
use crate::ui::components::{StatusStyle, crm_message, render_icon};
use crate::ui::configuration::hidden_commit_fields;
use crate::ui::forms::{FormFields, PageResponse};
use crate::ui::permissions::UiPermission;
use crate::ui::plan::{
    FormRejection, describe_effect, plan_for, render_diff, render_plan, reviewed_plan,
};
use crate::ui::progress::commit_change;
use crate::ui::snapshot::PageContext;
use systole_admin::change::ChangeRequest;
use systole_admin::change::trial::{DeviceCheck, try_on_nodes};

/// Identifies the requested change. A commit must match the previewed change as well as the plan,
/// since different changes can have the same plan.
pub(super) fn digest_of(change: &ChangeRequest) -> String {
    crate::xml::digest::bytes(format!("{change:?}").as_bytes())
}

/// Stages, discards or commits the change, as the pressed button says. A commit leads to `home`.
pub(super) fn submit(
    context: &PageContext,
    form: &FormFields,
    change: &ChangeRequest,
    home: String,
) -> Result<PageResponse, FormRejection> {
    match form.get("do") {
        Some("stage") => {
            staging::stage(context, change).map_err(|it| FormRejection::from(&it))?;
            return Ok(PageResponse::Redirect(ObjectRoute::List.path()));
        }
        Some("discard") => {}
        _ => commit_reviewed(context, form, change)?,
    }
    staging::set_staged(context, Vec::new());
    Ok(PageResponse::Redirect(home))
}

/// Has the nodes log in to the fence devices of the change, and renders the result.
fn render_device_test(context: &PageContext, change: &ChangeRequest, device: &str) -> Html {
    let (access, old) = (&mut *context.user_access(), context.cib());
    let Ok(new) = change.apply_to_copy(access, old.clone()) else {
        return html! {};
    };
    let trial = try_on_nodes(access, old.root(), new.root(), DeviceCheck::Test(device));
    let problems: Vec<_> = trial.risks.into_iter().chain(trial.unchecked).collect();
    html! {
        @for it in &problems { (render_verdict(StatusStyle::ALERT, &crm_message(it))) }
        @if problems.is_empty() { p { (context.locale.device_test_result(trial.checked > 1)) } }
    }
}

/// Commits the change if it is the one that the user has reviewed.
fn commit_reviewed(
    context: &PageContext,
    form: &FormFields,
    change: &ChangeRequest,
) -> Result<(), FormRejection> {
    let locale = context.locale;
    let mark = reviewed_plan(locale, form)?;
    if form.get("seen") != Some(&digest_of(change)) {
        return Err(FormRejection::new(
            CrmExit::OLD,
            locale.form_edited_after_preview(),
        ));
    }
    let result = commit_change(context, change.clone(), commit_options(context, form, mark));
    result.map_err(|it| FormRejection::from_commit(locale, &it))
}

/// What the preview shows.
pub(super) struct Review<'a> {
    /// The requested change, or an explanation of what is missing or wrong in the form.
    pub(super) change: Result<&'a ChangeRequest, Html>,
    /// Why the submitted change was not committed.
    pub(super) rejection: Option<FormRejection>,
    /// The fence device of the form, which can be tested.
    pub(super) device: Option<&'a str>,
    /// The path of the form.
    pub(super) path: &'a str,
    /// Where `Cancel` leads.
    pub(super) back: &'a str,
}

impl Review<'_> {
    /// Computes the plan, and renders it with the form's buttons.
    pub(super) fn render(&self, context: &PageContext, form: &FormFields) -> Html {
        let (locale, allowed) = (
            context.locale,
            context.check_allowed(UiPermission::Configure),
        );
        let (details, ready) = match &self.change {
            Err(explanation) => (explanation.clone(), None),
            Ok(change) => match plan_for(context, change) {
                Err(failure) => {
                    let error = FormRejection::from(&failure);
                    let shown = self.rejection.as_ref().map(|it| &it.sentence);
                    let is_shown = shown == Some(&error.sentence);
                    (html! { @if !is_shown { (render_error(&error)) } }, None)
                }
                Ok(plan) if plan.diff.is_empty() => {
                    (html! { p { (locale.form_nothing_changed()) } }, None)
                }
                Ok(plan) => {
                    let subject = html! { (locale.this()) };
                    let (health, sentence) = describe_effect(locale, &subject, &plan);
                    let details = html! {
                        (render_verdict(health.into(), &sentence))
                        (render_plan(locale, &plan))
                        h2 { (locale.configuration_diff()) }
                        (render_diff(&plan.diff))
                        input type="hidden" name="seen" value=(digest_of(change));
                    };
                    (details, Some(*change))
                }
            },
        };
        let testable = self.change.as_ref().ok().zip(self.device);
        let label = match ready {
            Some(ChangeRequest::Delete { .. }) => locale.form_delete(),
            _ => locale.commit(),
        };
        html! {
            section.tile.stack #plan aria-labelledby="plan-title" tabindex="-1" {
                h2 #plan-title { (locale.preview_heading()) }
                div #rejection role="alert" { @if let Some(it) = &self.rejection { (render_error(it)) } }
                div.stack #effect {
                    @if let Some((change, device)) = testable.filter(|_| form.get("do") == Some("test")) { (render_device_test(context, change, device)) }
                    (details)
                }
                div.stack #options {
                    @if ready.is_some() { (render_commit_fields(context, form)) } @else { (hidden_commit_fields(form)) }
                    @if let Err(why) = &allowed { p { small { (why) } } }
                }
                p.row.buttons {
                    // Enter in a field presses the first button, which must not be the commit.
                    button #preview formaction=(format!("{}/plan#plan", self.path)) formnovalidate { (locale.preview_button()) }
                    @if ready.is_some() && allowed.is_ok() { " " button.do #commit { (label) } }
                    @if self.path == ObjectRoute::Staged.path() { " " button #discard name="do" value="discard" formnovalidate { (locale.discard_changes()) } }
                    @else if ready.is_some() { " " button #stage name="do" value="stage" formnovalidate { (locale.stage()) } }
                    @if testable.is_some() {
                        " " button #test name="do" value="test" formaction=(format!("{}/plan#plan", self.path)) formnovalidate { (locale.test_device()) }
                    }
                    " " a.button href=(self.back) { (locale.cancel()) }
                }
            }
        }
    }
}

/// Renders the sentence that sums up the preview.
pub(super) fn render_verdict(style: StatusStyle, sentence: &Html) -> Html {
    html! { p class=(format!("verdict {}", style.class)) { (render_icon(style.class)) span { (sentence) } } }
}

fn render_error(error: &FormRejection) -> Html {
    html! {
        (render_verdict(StatusStyle::ALERT, &html! { (error.sentence) }))
        @if let Some(help) = &error.help { p { (help) } }
    }
}
