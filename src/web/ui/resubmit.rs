//! Handles a configuration submitted while the daemon was down: the text is returned with the
//! error, so that it can be submitted again.

use maud::html;

use super::components::{StatusStyle, crm_message, message_with_commands, render_headline};
use super::configuration::{EditorDraft, hidden_commit_fields, render_editor};
use super::forms::FormFields;
use super::layout::PageContent;
use crate::i18n::Locale;

/// Renders the submitted text again, or returns `None` if there was none.
pub(super) fn render_view(say: Locale, why: &str, sent: &FormFields) -> Option<PageContent> {
    let written = EditorDraft {
        text: sent.raw_text("text")?,
        version: sent.get("version")?.to_owned(),
        is_changed: true,
    };
    let sentence = say.nothing_changed_no_answer();
    let reason = html! {
        p { (crm_message(why)) }
        p { (message_with_commands(say.what_you_wrote_is_below())) }
    };
    let body = html! {
        (render_headline(StatusStyle::ALERT, sentence, &reason))
        form.tile.stack #plan-form method="post" action="/configuration/plan" {
            input type="hidden" name="version" value=(written.version);
            (hidden_commit_fields(sent))
            (render_editor(say, &written, None))
            p.row { button.do { (say.send_it_again()) } " " small { (say.plan_comes_first()) } }
        }
    };
    let mut content = PageContent::form(sentence.to_owned(), body);
    content.down = 1;
    Some(content)
}
