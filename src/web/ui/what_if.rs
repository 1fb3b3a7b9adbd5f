//! The effect of each node's loss on each service: `crm drill --all-single-failures` as a table.

use maud::{Html, html};

use super::components::{
    commands_tile, crm_message, render_headline, resource_link, status_badge, tile,
};
use super::layout::PageContent;
use super::snapshot::PageContext;
use crate::i18n::Locale;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::analysis::forecast::{DrillOutcome, DrillResult};

/// Renders the view.
pub(super) fn render_view(context: &PageContext) -> PageContent {
    let locale = context.locale;
    let shell = [
        (locale.same_as_text(), "crm drill --all-single-failures"),
        (locale.site_failure(), "crm drill --site SITE"),
        (locale.real_drill(), "crm drill --node NODE --really"),
    ];
    let shell = commands_tile(locale, "shell", locale.run_a_drill(), &shell);
    let Some(forecast) = &context.forecast else {
        let sentence = locale.forecast_timed_out();
        let body = html! { (render_headline(DashboardHealth::Unsure.into(), sentence, &html! {})) (shell) };
        return PageContent::new(sentence.to_owned(), body);
    };
    let fatal = forecast
        .iter()
        .filter(|it| it.lost_resources().next().is_some());
    let fatal: Vec<String> = fatal.map(|it| it.failure.name.clone()).collect();
    let runs = forecast.iter().any(|it| !it.fates.is_empty());
    let (health, sentence) = match fatal.len() {
        _ if !runs => (
            DashboardHealth::Meant,
            locale.no_services_running().to_owned(),
        ),
        0 => (
            DashboardHealth::Ok,
            locale.tolerates_one_failure().to_owned(),
        ),
        all if all == forecast.len() && all > 1 => (
            DashboardHealth::Warn,
            locale.any_failure_loses_services().to_owned(),
        ),
        1 => (
            DashboardHealth::Warn,
            locale.one_failure_loses_services(&fatal[0]),
        ),
        _ => (
            DashboardHealth::Warn,
            locale.some_failures_lose_services(&locale.format_list(&fatal)),
        ),
    };
    let mut names: Vec<&str> = Vec::new();
    for (rsc, _) in forecast.iter().flat_map(|it| &it.fates) {
        if !names.contains(&rsc.as_str()) {
            names.push(rsc);
        }
    }
    names.sort_by_cached_key(|rsc| {
        !forecast
            .iter()
            .any(|it| it.lost_resources().any(|lost| lost == *rsc))
    });
    let cell = |result: &DrillResult, rsc: &str| {
        let outcome = result
            .fates
            .iter()
            .find(|(id, _)| id == rsc)
            .map(|it| &it.1);
        html! {
            @match outcome {
                None => {}
                Some(DrillOutcome::Stays) => span.dim { (render_outcome(locale, &DrillOutcome::Stays)) },
                Some(outcome) if outcome.is_lost() => (status_badge(DashboardHealth::Bad, render_outcome(locale, outcome))),
                Some(outcome) => { (render_outcome(locale, outcome)) (render_downtime(locale, result, rsc)) }
            }
        }
    };
    let table = html! {
        div.wide tabindex="0" role="group" aria-label=(locale.can_be_scrolled()) {
            table {
                thead { tr { th scope="col" { (locale.service()) } @for it in forecast.iter() { th scope="col" { (locale.fails(&it.failure.name)) } } } }
                tbody {
                    @for id in &names {
                        tr { th scope="row" { (resource_link(id)) } @for it in forecast.iter() { td { (cell(it, id)) } } }
                    }
                }
            }
        }
    };
    let reason = html! { p { (locale.forecast_method()) } };
    let body = html! {
        (render_headline(health.into(), &sentence, &reason))
        @if runs { (tile("losses", locale.effect_of_each_failure(), "", &table)) }
        (shell)
    };
    PageContent::new(sentence, body)
}

/// Describes the predicted outcome for a resource.
pub(super) fn render_outcome(locale: Locale, outcome: &DrillOutcome) -> Html {
    let text = match outcome {
        DrillOutcome::Stays => locale.survives().to_owned(),
        DrillOutcome::Fewer { on, before } => {
            locale.survives_on(&locale.format_list(on), on.len(), *before)
        }
        DrillOutcome::Moves { from, to } => {
            locale.moves_from_to(&locale.format_list(from), &locale.format_list(to))
        }
        DrillOutcome::Promotes { on } => locale.is_promoted_on(&locale.format_list(on)),
        DrillOutcome::Unpromoted { on } => locale.lost_unpromoted(&locale.format_list(on)),
        DrillOutcome::Lost { why } => return locale.lost_because(&crm_message(why)),
    };
    html! { (text) }
}

/// Renders the predicted downtime, as a suffix to the outcome.
pub(super) fn render_downtime(locale: Locale, result: &DrillResult, rsc: &str) -> Html {
    let found = result.interruption(rsc);
    let text = found.and_then(|it| locale.predicted_downtime(it));
    html! { @if let Some(text) = text { (locale.list_separator()) (text) } }
}
