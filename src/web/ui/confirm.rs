//! Confirmation or rollback of an unconfirmed change, which is offered on every page.

use maud::html;

use super::components::{Face, answer};
use super::forms::{Reply, Sent};
use super::layout::Content;
use super::plan::status;
use super::snapshot::Now;
use crate::terms::CrmExit;
use systole_admin::change::end_trial;
use systole_admin::failure::Failure;

/// Confirms or rolls back the change, then redirects to the previous page.
pub(super) fn ended(now: &Now, sent: &Sent) -> Result<Reply, Failure> {
    let back = sent.get("back").filter(|path| is_ours(path));
    let back = back.unwrap_or("/").to_owned();
    if sent.does {
        let keep = match sent.get("do") {
            Some("keep") => true,
            Some("revert") => false,
            _ => return Ok(refused(CrmExit::USAGE, now.say.keep_or_not())),
        };
        // The page may show an earlier change than the one that is pending now.
        let shown: Option<u64> = sent.get("change").and_then(|it| it.parse().ok());
        let waits = now.status().trial.as_ref().map(|it| it.number);
        if shown.is_some() && waits.is_some() && shown != waits {
            return Ok(refused(CrmExit::OLD, now.say.another_on_trial()));
        }
        end_trial(&mut *now.theirs(), keep, "")?;
    }
    Ok(Reply::See(back))
}

fn refused(exit: CrmExit, sentence: &str) -> Reply {
    let body = answer(Face::UNSURE, sentence, &html! {});
    let content = Content::new(sentence.to_owned(), body);
    Reply::Page(status(exit), content)
}

/// Returns whether this is a path on this site; a leading `//` would refer to another host.
fn is_ours(path: &str) -> bool {
    path.starts_with('/')
        && !path.starts_with("//")
        && !path.contains(|it: char| it == '\\' || it.is_control())
}
