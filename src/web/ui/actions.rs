//! Actions on a resource, a node or an earlier configuration. Each has a page that previews its
//! effects first; with JavaScript, that page opens as a dialog.

use axum::http::StatusCode;
use maud::{Markup, html};

use super::components::{Face, Words, action, cmd, crm, encoded, name, node, rsc, sign};
use super::forms::{Reply, Sent};
use super::layout::Content;
use super::permissions::Deed;
use super::plan::{Refused, agreed, difference, done, effect, shown};
use super::snapshot::Now;
use crate::i18n::Tongue;
use crate::terms::{CrmExit, span};
use systole_admin::access::Access as _;
use systole_admin::analysis::explain::{Asked, resource::tables};
use systole_admin::change::{Change, Lasting, NodeDeed, Plan, Refusal, RscDeed, Terms, plan};
use systole_admin::failure::Failure;
use systole_admin::ops::resource::no_resource;

/// The lifetimes offered for a move.
const LASTING: [&str; 5] = ["1m", "10m", "30m", "8h", "forever"];
/// The default lifetime.
const USUAL: &str = "30m";
/// Seconds after which an unconfirmed configuration change is rolled back.
pub(super) const CONFIRM_S: u64 = 300;

/// The target of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Whom {
    Resource(String),
    Node(String),
    /// The configuration after this change.
    Change(u64),
}

/// The kind of action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Move,
    Ban,
    Clear,
    Start,
    Stop,
    Restart,
    Cleanup,
    Maintenance,
    Care,
    Standby,
    Online,
    Fence,
    Rollback,
}

impl Verb {
    const ALL: [Verb; 13] = [
        Verb::Move,
        Verb::Ban,
        Verb::Clear,
        Verb::Start,
        Verb::Stop,
        Verb::Restart,
        Verb::Cleanup,
        Verb::Maintenance,
        Verb::Care,
        Verb::Standby,
        Verb::Online,
        Verb::Fence,
        Verb::Rollback,
    ];

    /// Returns the action's URL path segment.
    fn word(self) -> &'static str {
        match self {
            Self::Move => "move",
            Self::Ban => "ban",
            Self::Clear => "clear",
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Restart => "restart",
            Self::Cleanup => "cleanup",
            Self::Maintenance => "maintenance",
            Self::Care => "care",
            Self::Standby => "standby",
            Self::Online => "online",
            Self::Fence => "fence",
            Self::Rollback => "rollback",
        }
    }

    /// Returns the permission that the action requires.
    pub(super) fn needs(self) -> Deed {
        match self {
            Self::Cleanup => Deed::CleanUp,
            Self::Fence => Deed::Fence,
            _ => Deed::Configure,
        }
    }
}

/// An action and its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Act {
    pub(super) whom: Whom,
    pub(super) verb: Verb,
}

impl Act {
    /// Parses an action from a URL. Returns `None` if it does not apply to the target.
    pub(super) fn at(whom: Whom, word: &str) -> Option<Self> {
        let verb = Verb::ALL.into_iter().find(|verb| verb.word() == word)?;
        let act = Self { whom, verb };
        act.change(&Sent::default()).map(|_| act)
    }

    /// Returns the change that the form requests.
    fn change(&self, sent: &Sent) -> Option<Change> {
        let to = sent.get("to").map(str::to_owned);
        let lasting = match sent.get("for").unwrap_or(USUAL) {
            "forever" => Lasting::Forever,
            time => match span::parse_ms(time) {
                Ok(ms) => Lasting::Seconds(ms / 1000),
                Err(_) => Lasting::Usual,
            },
        };
        let change = match &self.whom {
            Whom::Resource(id) => Change::Resource {
                id: id.clone(),
                deed: match self.verb {
                    Verb::Move => RscDeed::Move { node: to, lasting },
                    Verb::Ban => RscDeed::Ban { node: to, lasting },
                    Verb::Clear => RscDeed::Clear { node: None },
                    Verb::Start => RscDeed::Start,
                    Verb::Stop => RscDeed::Stop,
                    Verb::Restart => RscDeed::Restart,
                    Verb::Cleanup => RscDeed::Cleanup { node: None },
                    Verb::Maintenance => RscDeed::Maintenance { on: true },
                    Verb::Care => RscDeed::Maintenance { on: false },
                    _ => return None,
                },
            },
            Whom::Node(name) => Change::Node {
                name: name.clone(),
                deed: match self.verb {
                    Verb::Standby => NodeDeed::Standby {
                        until_reboot: false,
                    },
                    Verb::Online => NodeDeed::Online,
                    Verb::Maintenance => NodeDeed::Maintenance,
                    Verb::Care => NodeDeed::Ready,
                    Verb::Fence => NodeDeed::Fence,
                    _ => return None,
                },
            },
            Whom::Change(number) if self.verb == Verb::Rollback => {
                Change::Rollback { number: *number }
            }
            Whom::Change(_) => return None,
        };
        Some(change)
    }

    /// Returns the path of the target's page.
    fn home(&self) -> String {
        match &self.whom {
            Whom::Resource(id) => format!("/resources/{}", encoded(id)),
            Whom::Node(name) => format!("/nodes/{}", encoded(name)),
            Whom::Change(number) => format!("/configuration/changes/{number}"),
        }
    }

    fn path(&self) -> String {
        format!("{}/{}", self.home(), self.verb.word())
    }

    fn crumbs(&self, say: Tongue) -> Markup {
        let (list, title, one) = match &self.whom {
            Whom::Resource(id) => ("/resources", say.resources(), rsc(id)),
            Whom::Node(name) => ("/nodes", say.nodes(), node(name)),
            Whom::Change(number) => {
                let home = html! { a href=(self.home()) { (say.change_number(*number)) } };
                ("/configuration", say.configuration(), home)
            }
        };
        html! { p.crumbs { a href=(list) { (title) } " / " (one) } }
    }

    /// Returns the subject of the preview sentence, such as `Moving vip to host1`.
    fn begins(&self, say: Tongue, sent: &Sent) -> Markup {
        let whom = match &self.whom {
            Whom::Resource(id) | Whom::Node(id) => name(id),
            Whom::Change(number) => html! { (number) },
        };
        match (self.verb, sent.get("to")) {
            (Verb::Move, Some(to)) => say.moving_to(&whom, &name(to)),
            (Verb::Ban, Some(from)) => say.banning_from(&whom, &name(from)),
            _ => say.doing(self.verb, &whom),
        }
    }
}

/// Renders the action buttons. A button is disabled, with the reason, if the action is currently
/// impossible, and omitted if the user lacks permission.
pub(super) fn buttons(now: &Now, whom: &Whom, verbs: &[Verb]) -> Markup {
    let mut reasons: Vec<Markup> = Vec::new();
    let mut each = Vec::new();
    for verb in verbs {
        if let Err(why) = now.has_right(verb.needs()) {
            if !reasons.iter().any(|known| known.0 == why.0) {
                reasons.push(why);
            }
            continue;
        }
        let act = Act {
            whom: whom.clone(),
            verb: *verb,
        };
        let text = now.say.verb(*verb);
        let bare = Sent::new(vec![("for".to_owned(), "usual".to_owned())], false);
        let line = act.change(&bare).map(|it| it.line()).unwrap_or_default();
        each.push(match now.may(verb.needs()) {
            Ok(()) => action(&text, &line, &act.path()),
            Err(why) => {
                if !reasons.iter().any(|known| known.0 == why.0) {
                    reasons.push(why);
                }
                html! { button type="button" disabled { (text) code { (line) } } }
            }
        });
    }
    html! {
        @if !each.is_empty() { div.row.acts { @for one in &each { (one) } } }
        @for why in &reasons { p { small { (why) } } }
    }
}

/// Renders the preview page, or executes the submitted action.
pub(super) fn reply(now: &mut Now, act: &Act, sent: &Sent) -> Result<Reply, Failure> {
    let places = match act.verb {
        Verb::Move | Verb::Ban => places(now, act)?,
        _ => Vec::new(),
    };
    // Preselect the most likely node when the page is first opened.
    let sent = &match (sent.get("to"), places.iter().find(|it| it.likely)) {
        (None, Some(place)) => sent.with("to", &place.node),
        _ => sent.clone(),
    };
    let say = now.say;
    let unknown = || {
        Failure::new(
            CrmExit::NO_SUCH,
            "this action does not apply to this object",
        )
    };
    let change = act.change(sent).ok_or_else(unknown)?;
    let look = |now: &Now| -> Result<Plan, Failure> {
        let mut plan = plan(&mut *now.theirs(), &change)?;
        if let (Verb::Fence, Whom::Node(name)) = (act.verb, &act.whom) {
            // Typing the node name is confirmation enough, so drop this warning.
            let itself = format!("fences {name}:");
            plan.guard_rails
                .retain(|rail| !rail.text.starts_with(&itself));
        }
        Ok(plan)
    };
    let page = |now: &Now, planned: Result<&Plan, &Failure>, refused: Option<Refused>| {
        let form = form(now, act, sent, &places, planned, refused);
        Content::form(say.verb(act.verb), form)
    };
    if !sent.does {
        let planned = look(now);
        // A nonexistent target gets no form.
        if let Err(failure) = &planned
            && failure.exit == CrmExit::NO_SUCH
            && places.is_empty()
        {
            return Err(failure.clone());
        }
        return Ok(page(now, planned.as_ref(), None).into());
    }
    let is_sure = || match &act.whom {
        Whom::Node(name) if act.verb == Verb::Fence && sent.get("sure") != Some(name) => {
            Err(Refused::new(CrmExit::UNSAFE, say.name_not_typed(name)))
        }
        _ => agreed(say, sent),
    };
    let refused = match is_sure() {
        Ok(mark) => match done(now, change.clone(), terms(sent, mark)) {
            Ok(_) => return Ok(Reply::See(act.home())),
            Err(Refusal::Otherwise(plan)) => {
                let refused = Refused::new(CrmExit::OLD, say.cluster_changed());
                let content = page(now, Ok(&plan), Some(refused));
                return Ok(Reply::Page(StatusCode::CONFLICT, content));
            }
            Err(Refusal::Failed(failure)) => Refused::from(&failure),
        },
        Err(refused) => refused,
    };
    let (planned, status) = (look(now), refused.status);
    let content = page(now, planned.as_ref(), Some(refused));
    Ok(Reply::Page(status, content))
}

/// Returns the commit options from the form.
pub(super) fn terms(sent: &Sent, mark: systole_admin::change::Mark) -> Terms {
    Terms {
        shown: Some(mark),
        comment: sent.get("comment").map(str::to_owned),
        confirm_within_s: sent.get("confirm").map(|_| CONFIRM_S),
    }
}

/// A candidate node for a resource.
struct Place {
    node: String,
    /// Why the resource cannot run there, if it cannot.
    hindrance: Option<&'static str>,
    is_there: bool,
    /// Whether this is the most likely choice for the action.
    likely: bool,
}

fn places(now: &mut Now, act: &Act) -> Result<Vec<Place>, Failure> {
    let Whom::Resource(id) = &act.whom else {
        return Ok(Vec::new());
    };
    let asked = Asked::present(&mut now.access)?;
    let Some(found) = asked.resource(id) else {
        return Err(no_resource(now.access.cib()?.root(), id));
    };
    let tables = tables(&asked, found);
    let there = |node: &str| {
        let row = now.board.row(id);
        row.is_some_and(|row| row.on.iter().any(|(on, _)| on == node))
    };
    let candidates = tables.first().map(|(_, all)| all.as_slice());
    let mut places: Vec<Place> = candidates
        .unwrap_or_default()
        .iter()
        .map(|it| Place {
            is_there: there(&it.node),
            node: it.node.clone(),
            hindrance: it.hindrance,
            likely: false,
        })
        .collect();
    // A ban defaults to the current node, and a move to the first of the others.
    let leaves = act.verb == Verb::Ban;
    if let Some(best) = places
        .iter_mut()
        .find(|it| it.is_there == leaves && it.hindrance.is_none())
    {
        best.likely = true;
    }
    Ok(places)
}

fn form(
    now: &Now,
    act: &Act,
    sent: &Sent,
    places: &[Place],
    planned: Result<&Plan, &Failure>,
    refused: Option<Refused>,
) -> Markup {
    let (say, path) = (now.say, act.path());
    let (may, has_right) = (
        now.may(act.verb.needs()),
        now.has_right(act.verb.needs()).is_ok(),
    );
    let leads = match refused {
        Some(refused) => Err(refused),
        None => planned.map_err(Refused::from),
    };
    let (face, sentence, reason) = match leads {
        Ok(plan) => {
            let (mood, sentence) = effect(say, &act.begins(say, sent), plan);
            let reason = reason(say, act).map(|it| Words::Own(it.to_owned()));
            (mood.into(), sentence, reason)
        }
        Err(it) => (Face::UNSURE, html! { (it.sentence) }, it.help),
    };
    html! {
        section #asks class=(format!("answer {}", face.word)) aria-labelledby="plan-title" {
            (act.crumbs(say))
            (sign(face.word))
            h1 #plan-title tabindex="-1" aria-live="polite" { (sentence) }
            div.stack { @if let Some(line) = &reason { p { (line) } } }
        }
        form.tile #plan-form method="post" action=(path) data-plan=(format!("{path}/plan")) {
            (fields(say, act, sent, places))
            div.stack #plan {
                @if let Ok(plan) = planned {
                    (shown(say, plan))
                    @if act.verb == Verb::Rollback { h2 { (say.what_changes()) } (difference(&plan.diff)) }
                    @if act.verb == Verb::Rollback { (for_now(now, sent)) }
                    p { (cmd(&plan.command)) }
                }
                @if let Err(why) = &may { p { small { (why) } } }
            }
            p.row {
                @if has_right { button.do disabled[may.is_err()] { (say.do_it(act.verb)) } }
                " " button.no-script formaction=(format!("{path}/plan")) formnovalidate { (say.work_out_again()) }
                " " a.button href=(act.home()) data-close { (say.leave_it()) }
            }
        }
    }
}

/// Returns a short explanation of the action for first-time users.
fn reason(say: Tongue, act: &Act) -> Option<&'static str> {
    Some(match (act.verb, &act.whom) {
        (Verb::Fence, _) => say.fencing_means(),
        (Verb::Standby, _) => say.standby_means(),
        (Verb::Maintenance, Whom::Node(_)) => say.node_maintenance_means(),
        (Verb::Maintenance, _) => say.maintenance_means(),
        (Verb::Cleanup, _) => say.cleanup_means(),
        _ => return None,
    })
}

/// Formats a lifetime for display.
fn lasting(say: Tongue, value: &str) -> String {
    match value.split_at(value.len() - 1) {
        (count, "m") if let Ok(count) = count.parse() => say.minutes(count),
        (count, "h") if let Ok(count) = count.parse() => say.hours(count),
        _ => say.for_good().to_owned(),
    }
}

fn fields(say: Tongue, act: &Act, sent: &Sent, places: &[Place]) -> Markup {
    let chosen = sent.get("for").unwrap_or(USUAL);
    html! {
        @if !places.is_empty() {
            fieldset {
                legend { @if act.verb == Verb::Move { (say.move_it_to()) } @else { (say.keep_it_off()) } }
                @for it in places {
                    @let moves = act.verb == Verb::Move;
                    @let off = it.hindrance.is_some() && moves || it.is_there && moves;
                    label.choice {
                        input type="radio" name="to" value=(it.node) checked[sent.get("to") == Some(&it.node)] disabled[off];
                        (name(&it.node))
                        @match (it.hindrance, it.is_there) {
                            (Some(why), _) => { " " small { (crm(why)) } }
                            (None, true) => { " " small { (say.it_is_there()) } }
                            _ => {}
                        }
                    }
                }
            }
            label.field {
                (say.for_how_long()) " "
                select name="for" {
                    @for value in LASTING { option value=(value) selected[value == chosen] { (lasting(say, value)) } }
                }
            }
        }
        @if act.verb == Verb::Fence && let Whom::Node(node) = &act.whom {
            label.field {
                (say.type_its_name()) " "
                input name="sure" required autocomplete="off" autocapitalize="off" spellcheck="false" size="20"
                    value=(sent.get("sure").unwrap_or_default()) placeholder=(node);
            }
        }
    }
}

/// Renders the comment field and the automatic rollback option.
pub(super) fn for_now(now: &Now, sent: &Sent) -> Markup {
    let (say, may) = (now.say, now.may(Deed::Try));
    // An unticked checkbox is not submitted. The comment field shows whether the form was displayed
    // before.
    let confirm = sent.text("comment").is_none() || sent.get("confirm").is_some();
    html! {
        label.field { (say.what_is_it_for()) " " input name="comment" size="40" value=(sent.get("comment").unwrap_or_default()); }
        label.choice {
            input type="checkbox" name="confirm" value="yes" checked[confirm && may.is_ok()] disabled[may.is_err()];
            (say.returns_by_itself(CONFIRM_S / 60))
            @if let Err(why) = &may { " " small { (why) } }
        }
    }
}
