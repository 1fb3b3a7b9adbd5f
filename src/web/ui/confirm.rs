//! Confirmation or rollback of an unconfirmed change, which is offered on every page.

use maud::html;

use super::components::{StatusStyle, render_headline};
use super::forms::{FormFields, PageResponse};
use super::layout::PageContent;
use super::plan::exit_http_status;
use super::snapshot::PageContext;
use crate::terms::CrmExit;
use systole_admin::change::{EndRejection, resolve_unconfirmed_change};
use systole_admin::failure::Failure;

/// Confirms or rolls back the change, then redirects to the previous page.
pub(super) fn confirm_or_revert(
    context: &PageContext,
    form: &FormFields,
) -> Result<PageResponse, Failure> {
    let back = form.get("back").filter(|path| is_local_path(path));
    let back = back.unwrap_or("/").to_owned();
    if form.is_submission {
        let keep = match form.get("do") {
            Some("keep") => true,
            Some("revert") => false,
            _ => {
                return Ok(rejection_reply(
                    CrmExit::USAGE,
                    context.locale.confirm_or_roll_back(),
                ));
            }
        };
        // The page may show an earlier change than the one that is pending now.
        let shown: Option<u64> = form.get("change").and_then(|it| it.parse().ok());
        let pending = context.status().trial.as_ref().map(|it| it.number);
        if shown.is_some() && pending.is_some() && shown != pending {
            return Ok(rejection_reply(
                CrmExit::OLD,
                context.locale.other_change_pending(),
            ));
        }
        match resolve_unconfirmed_change(&mut *context.user_access(), shown, keep, "") {
            // The preview names what depends on the change.
            Err(EndRejection::Needed(number, _)) => {
                let path = format!("/configuration/changes/{number}/undo");
                return Ok(PageResponse::Redirect(path));
            }
            Err(EndRejection::Foreign(_, failure) | EndRejection::Failed(failure)) => {
                return Err(failure);
            }
            Ok(_) => {}
        }
    }
    Ok(PageResponse::Redirect(back))
}

fn rejection_reply(exit: CrmExit, sentence: &str) -> PageResponse {
    let body = render_headline(StatusStyle::UNKNOWN, sentence, &html! {});
    let content = PageContent::new(sentence.to_owned(), body);
    PageResponse::Page(exit_http_status(exit), content)
}

/// Returns whether this is a path on this site; a leading `//` would refer to another host.
fn is_local_path(path: &str) -> bool {
    path.starts_with('/')
        && !path.starts_with("//")
        && !path.contains(|it: char| it == '\\' || it.is_control())
}
