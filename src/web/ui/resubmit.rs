//! Handles a configuration submitted while the daemon was down: the text is returned with the
//! error, so that it can be submitted again.

use maud::html;

use super::components::{Face, answer, crm, told};
use super::configuration::{Written, editor, said_so_far};
use super::forms::Sent;
use super::layout::Content;
use crate::i18n::Tongue;

/// Renders the submitted text again, or returns `None` if there was none.
pub(super) fn content(say: Tongue, why: &str, sent: &Sent) -> Option<Content> {
    let written = Written {
        text: sent.text("text")?,
        version: sent.get("version")?.to_owned(),
        is_changed: true,
    };
    let sentence = say.nothing_changed_no_answer();
    let reason = html! {
        p { (crm(why)) }
        p { (told(say.what_you_wrote_is_below())) }
    };
    let body = html! {
        (answer(Face::LIT, sentence, &reason))
        form.tile.stack #plan-form method="post" action="/configuration/plan" {
            input type="hidden" name="version" value=(written.version);
            (said_so_far(sent))
            (editor(say, &written, None))
            p.row { button.do { (say.send_it_again()) } " " small { (say.plan_comes_first()) } }
        }
    };
    let mut content = Content::form(sentence.to_owned(), body);
    content.down = 1;
    Some(content)
}
