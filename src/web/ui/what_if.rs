//! The effect of each node's loss on each service: `crm drill --all-single-failures` as a table.

use maud::{Markup, html};

use super::components::{answer, crm, lines, rsc, state, tile};
use super::layout::Content;
use super::snapshot::Now;
use crate::i18n::Tongue;
use systole_admin::analysis::dashboard::Mood;
use systole_admin::analysis::forecast::{Fate, Verdict};

/// Renders the view.
pub(super) fn content(now: &Now) -> Content {
    let say = now.say;
    let shell = [
        (say.same_as_text(), "crm drill --all-single-failures"),
        (say.several_at_once(), "crm drill --site SITE"),
        (say.for_real(), "crm drill --node NODE --really"),
    ];
    let shell = lines(say, "shell", say.try_it_yourself(), &shell);
    let Some(verdicts) = &now.verdicts else {
        let sentence = say.takes_longer();
        let body = html! { (answer(Mood::Unsure.into(), sentence, &html! {})) (shell) };
        return Content::new(sentence.to_owned(), body);
    };
    let fatal = verdicts.iter().filter(|it| it.lost().next().is_some());
    let fatal: Vec<String> = fatal.map(|it| it.failure.name.clone()).collect();
    let runs = verdicts.iter().any(|it| !it.fates.is_empty());
    let (mood, sentence) = match fatal.len() {
        _ if !runs => (Mood::Meant, say.nothing_to_lose().to_owned()),
        0 => (Mood::Ok, say.any_may_fail().to_owned()),
        all if all == verdicts.len() && all > 1 => (Mood::Warn, say.any_loss_hurts().to_owned()),
        1 => (Mood::Warn, say.one_loss_hurts(&fatal[0])),
        _ => (Mood::Warn, say.some_losses_hurt(&say.names(&fatal))),
    };
    let mut names: Vec<&str> = Vec::new();
    for (rsc, _) in verdicts.iter().flat_map(|it| &it.fates) {
        if !names.contains(&rsc.as_str()) {
            names.push(rsc);
        }
    }
    let cell = |verdict: &Verdict, rsc: &str| {
        let fate = verdict
            .fates
            .iter()
            .find(|(id, _)| id == rsc)
            .map(|it| &it.1);
        html! {
            @match fate {
                None => {}
                Some(Fate::Stays) => span.dim { (becomes(say, &Fate::Stays)) },
                Some(fate) if fate.is_lost() => (state(Mood::Bad, becomes(say, fate))),
                Some(fate) => { (becomes(say, fate)) (away(say, verdict, rsc)) }
            }
        }
    };
    let table = html! {
        div.wide tabindex="0" role="group" aria-label=(say.can_be_scrolled()) {
            table {
                thead { tr { th scope="col" { (say.service()) } @for it in verdicts.iter() { th scope="col" { (say.fails(&it.failure.name)) } } } }
                tbody {
                    @for id in &names {
                        tr { th scope="row" { (rsc(id)) } @for it in verdicts.iter() { td { (cell(it, id)) } } }
                    }
                }
            }
        }
    };
    let reason = html! { p { (say.worked_out_on_copy()) } };
    let body = html! {
        (answer(mood.into(), &sentence, &reason))
        @if runs { (tile("losses", say.each_loss(), "", &table)) }
        (shell)
    };
    Content::new(sentence, body)
}

/// Describes the predicted outcome for a resource.
pub(super) fn becomes(say: Tongue, fate: &Fate) -> Markup {
    let told = match fate {
        Fate::Stays => say.survives().to_owned(),
        Fate::Fewer { on, before } => say.survives_on(&say.names(on), on.len(), *before),
        Fate::Moves { from, to } => say.moves_from_to(&say.names(from), &say.names(to)),
        Fate::Promotes { on } => say.is_promoted_on(&say.names(on)),
        Fate::Unpromoted { on } => say.lost_unpromoted(&say.names(on)),
        Fate::Lost { why } => return say.lost_because(&crm(why)),
    };
    html! { (told) }
}

/// Renders the predicted downtime, as a suffix to the outcome.
pub(super) fn away(say: Tongue, verdict: &Verdict, rsc: &str) -> Markup {
    let found = verdict.interruptions.iter().find(|it| it.rsc == rsc);
    let told = found.and_then(|it| say.away(it));
    html! { @if let Some(told) = told { (say.comma()) (told) } }
}
