//! The effect of each node's loss on each service: `crm drill --all-single-failures` as a table.

use maud::{Markup, html};

use super::components::{
    commands_tile, crm_message, render_headline, resource_link, status_badge, tile,
};
use super::layout::PageContent;
use super::snapshot::PageContext;
use crate::i18n::Locale;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::analysis::forecast::{DrillOutcome, DrillResult};

/// Renders the view.
pub(super) fn render_view(now: &PageContext) -> PageContent {
    let say = now.say;
    let shell = [
        (say.same_as_text(), "crm drill --all-single-failures"),
        (say.several_at_once(), "crm drill --site SITE"),
        (say.for_real(), "crm drill --node NODE --really"),
    ];
    let shell = commands_tile(say, "shell", say.try_it_yourself(), &shell);
    let Some(verdicts) = &now.verdicts else {
        let sentence = say.takes_longer();
        let body = html! { (render_headline(DashboardHealth::Unsure.into(), sentence, &html! {})) (shell) };
        return PageContent::new(sentence.to_owned(), body);
    };
    let fatal = verdicts
        .iter()
        .filter(|it| it.lost_resources().next().is_some());
    let fatal: Vec<String> = fatal.map(|it| it.failure.name.clone()).collect();
    let runs = verdicts.iter().any(|it| !it.fates.is_empty());
    let (mood, sentence) = match fatal.len() {
        _ if !runs => (DashboardHealth::Meant, say.nothing_to_lose().to_owned()),
        0 => (DashboardHealth::Ok, say.any_may_fail().to_owned()),
        all if all == verdicts.len() && all > 1 => {
            (DashboardHealth::Warn, say.any_loss_hurts().to_owned())
        }
        1 => (DashboardHealth::Warn, say.one_loss_hurts(&fatal[0])),
        _ => (
            DashboardHealth::Warn,
            say.some_losses_hurt(&say.format_list(&fatal)),
        ),
    };
    let mut names: Vec<&str> = Vec::new();
    for (rsc, _) in verdicts.iter().flat_map(|it| &it.fates) {
        if !names.contains(&rsc.as_str()) {
            names.push(rsc);
        }
    }
    let cell = |verdict: &DrillResult, rsc: &str| {
        let fate = verdict
            .fates
            .iter()
            .find(|(id, _)| id == rsc)
            .map(|it| &it.1);
        html! {
            @match fate {
                None => {}
                Some(DrillOutcome::Stays) => span.dim { (render_outcome(say, &DrillOutcome::Stays)) },
                Some(fate) if fate.is_lost() => (status_badge(DashboardHealth::Bad, render_outcome(say, fate))),
                Some(fate) => { (render_outcome(say, fate)) (render_downtime(say, verdict, rsc)) }
            }
        }
    };
    let table = html! {
        div.wide tabindex="0" role="group" aria-label=(say.can_be_scrolled()) {
            table {
                thead { tr { th scope="col" { (say.service()) } @for it in verdicts.iter() { th scope="col" { (say.fails(&it.failure.name)) } } } }
                tbody {
                    @for id in &names {
                        tr { th scope="row" { (resource_link(id)) } @for it in verdicts.iter() { td { (cell(it, id)) } } }
                    }
                }
            }
        }
    };
    let reason = html! { p { (say.worked_out_on_copy()) } };
    let body = html! {
        (render_headline(mood.into(), &sentence, &reason))
        @if runs { (tile("losses", say.each_loss(), "", &table)) }
        (shell)
    };
    PageContent::new(sentence, body)
}

/// Describes the predicted outcome for a resource.
pub(super) fn render_outcome(say: Locale, fate: &DrillOutcome) -> Markup {
    let told = match fate {
        DrillOutcome::Stays => say.survives().to_owned(),
        DrillOutcome::Fewer { on, before } => {
            say.survives_on(&say.format_list(on), on.len(), *before)
        }
        DrillOutcome::Moves { from, to } => {
            say.moves_from_to(&say.format_list(from), &say.format_list(to))
        }
        DrillOutcome::Promotes { on } => say.is_promoted_on(&say.format_list(on)),
        DrillOutcome::Unpromoted { on } => say.lost_unpromoted(&say.format_list(on)),
        DrillOutcome::Lost { why } => return say.lost_because(&crm_message(why)),
    };
    html! { (told) }
}

/// Renders the predicted downtime, as a suffix to the outcome.
pub(super) fn render_downtime(say: Locale, verdict: &DrillResult, rsc: &str) -> Markup {
    let found = verdict.interruptions.iter().find(|it| it.rsc == rsc);
    let told = found.and_then(|it| say.predicted_downtime(it));
    html! { @if let Some(told) = told { (say.list_separator()) (told) } }
}
