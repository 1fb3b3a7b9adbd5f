//! Handles a configuration submitted while the daemon was down: the text is returned with the
//! error, so that it can be submitted again.

use maud::html;

use super::components::{StatusStyle, crm_message, message_with_commands, render_headline};
use super::configuration::{EditorDraft, hidden_commit_fields, render_editor};
use super::forms::FormFields;
use super::layout::PageContent;
use crate::i18n::Locale;

/// Renders the submitted text again, or returns `None` if there was none.
pub(super) fn render_view(locale: Locale, why: &str, form: &FormFields) -> Option<PageContent> {
    let draft = EditorDraft {
        text: form.raw_text("text")?,
        version: form.get("version")?.to_owned(),
        is_changed: true,
    };
    let sentence = locale.nothing_changed_daemon_down();
    let reason = html! {
        p { (crm_message(why)) }
        p { (message_with_commands(locale.text_is_below())) }
    };
    let body = html! {
        (render_headline(StatusStyle::ALERT, sentence, &reason))
        form.tile.stack #plan-form method="post" action="/configuration/plan" {
            input type="hidden" name="version" value=(draft.version);
            (hidden_commit_fields(form))
            (render_editor(locale, &draft, None))
            p.row { button.do { (locale.resubmit()) } " " small { (locale.plan_comes_first()) } }
        }
    };
    let mut content = PageContent::form(sentence.to_owned(), body);
    content.down = 1;
    Some(content)
}

/// Renders the submitted fields of the object form at `path` as hidden fields.
pub(super) fn render_fields(
    locale: Locale,
    why: &str,
    path: &str,
    form: &FormFields,
) -> PageContent {
    let sentence = locale.nothing_changed_daemon_down();
    let reason = html! { p { (crm_message(why)) } p { (locale.form_input_is_kept()) } };
    let body = html! {
        (render_headline(StatusStyle::ALERT, sentence, &reason))
        form.tile method="post" action=(format!("{path}/plan")) {
            @for (name, value) in form.pairs() { input type="hidden" name=(name) value=(value); }
            p.row { button.do { (locale.resubmit()) } " " small { (locale.plan_comes_first()) } }
        }
    };
    let mut content = PageContent::form(sentence.to_owned(), body);
    content.down = 1;
    content
}
