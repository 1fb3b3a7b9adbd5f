//! Edits that a user has staged for one commit. They are kept in this process, because they may
//! contain passwords.

use std::collections::BTreeMap;
use std::sync::Mutex;

use maud::{Html, html};

use super::route::ObjectRoute;
use crate::cib::{Cib, edit::configuration_of};
use crate::clock::Mono;
use crate::ui::permissions::UiPermission;
use crate::ui::snapshot::PageContext;
use systole_admin::change::ChangeRequest;
use systole_admin::failure::Failure;

/// Forgotten edits must not join a much later commit.
const LIFETIME_MS: u64 = 3_600_000;

/// Each user's edits, and the time of the last one.
static STAGED: Mutex<BTreeMap<String, (Mono, Vec<ChangeRequest>)>> = Mutex::new(BTreeMap::new());

/// Returns the user's staged edits.
pub(super) fn staged(context: &PageContext) -> Vec<ChangeRequest> {
    let mut all = STAGED.lock().expect("the lock is not poisoned");
    all.retain(|_, (at, _)| Mono::now().since(*at) < LIFETIME_MS);
    let own = all
        .get(&context.caller.user)
        .filter(|_| context.check_permission(UiPermission::Configure).is_ok());
    own.map(|(_, edits)| edits.clone()).unwrap_or_default()
}

/// Stages the last edit of `change`, with the configuration that the user has seen.
pub(super) fn stage(context: &PageContext, change: &ChangeRequest) -> Result<(), Failure> {
    let edit = match change {
        ChangeRequest::Batch(edits) => edits.last().unwrap_or(change),
        edit => edit,
    };
    let access = &mut *context.user_access();
    let seen = with_staged(context, access.cib()?);
    edit.apply_to_copy(access, seen.clone())?;
    let based = ChangeRequest::Based {
        base: configuration_of(seen.root()),
        change: Box::new(edit.clone()),
    };
    set_staged(context, [staged(context), vec![based]].concat());
    Ok(())
}

/// Replaces the user's staged edits.
pub(super) fn set_staged(context: &PageContext, edits: Vec<ChangeRequest>) {
    let mut all = STAGED.lock().expect("the lock is not poisoned");
    all.insert(context.caller.user.clone(), (Mono::now(), edits));
}

/// Returns the staged edits followed by this one.
pub(super) fn after_staged(context: &PageContext, edit: ChangeRequest) -> ChangeRequest {
    match staged(context) {
        edits if edits.is_empty() => edit,
        edits => ChangeRequest::Batch([edits, vec![edit]].concat()),
    }
}

/// Returns the CIB with the staged edits. If they no longer apply, the preview says why.
pub(super) fn with_staged(context: &PageContext, cib: Cib) -> Cib {
    let edits = ChangeRequest::Batch(staged(context));
    edits
        .apply_to_copy(&mut *context.user_access(), cib.clone())
        .unwrap_or(cib)
}

/// Renders the reminder of staged edits, if there are any.
pub(in crate::ui) fn render_staged_banner(context: &PageContext) -> Html {
    let (locale, count) = (context.locale, staged(context).len());
    html! {
        @if count > 0 {
            div.band #staged {
                p { (locale.staged_count(count)) }
                a.button href=(ObjectRoute::Staged.path()) { (locale.review_staged()) }
            }
        }
    }
}
