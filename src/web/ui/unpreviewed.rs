//! Actions for users whose ACLs hide part of the CIB. A preview depends on the whole CIB, so these
//! users only confirm the action. The daemon then checks it against their roles, as for `crm`.

use axum::http::StatusCode;
use maud::html;

use super::actions::{ActionTarget, UiAction, UiActionKind};
use super::components::{StatusStyle, render_icon, shell_command};
use super::forms::{FormFields, PageResponse};
use super::layout::PageContent;
use super::plan::FormRejection;
use super::snapshot::PageContext;
use systole_admin::change::perform_without_preview;

/// The actions on a resource that need no choice of node.
pub(super) const RESOURCE_ACTIONS: [UiActionKind; 5] = [
    UiActionKind::Start,
    UiActionKind::Stop,
    UiActionKind::Cleanup,
    UiActionKind::Maintenance,
    UiActionKind::EndMaintenance,
];
/// The actions on a node.
pub(super) const NODE_ACTIONS: [UiActionKind; 4] = [
    UiActionKind::Standby,
    UiActionKind::Online,
    UiActionKind::Maintenance,
    UiActionKind::EndMaintenance,
];

/// Asks for confirmation, or performs the confirmed action. Returns `None` for an action that is
/// not available without a preview.
pub(super) fn handle_request(
    context: &PageContext,
    action: &UiAction,
    form: &FormFields,
) -> Option<PageResponse> {
    let is_offered = RESOURCE_ACTIONS.contains(&action.kind) || NODE_ACTIONS.contains(&action.kind);
    let is_offered = is_offered && action.target != ActionTarget::Selection;
    let (locale, change) = (context.locale, action.change(form).filter(|_| is_offered)?);
    let mut rejection = None;
    if form.is_submission {
        match perform_without_preview(&mut *context.user_access(), &change) {
            Ok(_) => return Some(PageResponse::Redirect(action.target_path())),
            Err(failure) => rejection = Some(FormRejection::from(&failure)),
        }
    }
    let (class, allowed) = (
        StatusStyle::UNKNOWN.class,
        context.check_allowed(action.kind.required_permission()),
    );
    let body = html! {
        section #asks class=(format!("answer {class}")) aria-labelledby="plan-title" {
            (render_icon(class))
            h1 #plan-title tabindex="-1" {
                @if let Some(it) = &rejection { (it.sentence) } @else { (action.preview_subject(locale, form)) }
            }
            div.stack {
                @if let Some(it) = &rejection { @if let Some(help) = &it.help { p { (help) } } }
                @else { p { (locale.no_preview_with_acls()) } }
            }
        }
        form.tile #plan-form method="post" action=(action.path()) {
            p { (shell_command(&change.command_line())) }
            @if let Err(why) = &allowed { p { small { (why) } } }
            p.row {
                button.do disabled[allowed.is_err()] { (locale.submit_label(action.kind)) }
                " " a.button href=(action.target_path()) data-close { (locale.cancel()) }
            }
        }
    };
    let status = rejection.map_or(StatusCode::OK, |it| it.status);
    let content = PageContent::form(locale.action_label(action.kind), body);
    Some(PageResponse::Page(status, content))
}
