//! Actions on a resource, a node or an earlier configuration. Each has a page that previews its
//! effects first; with JavaScript, that page opens as a dialog.

use axum::http::StatusCode;
use maud::{Markup, html};

use super::components::{
    SourcedText, StatusStyle, action_button, crm_message, isolated_name, node_link, percent_encode,
    render_icon, resource_link, shell_command,
};
use super::forms::{FormFields, PageResponse};
use super::layout::PageContent;
use super::permissions::UiPermission;
use super::plan::{
    FormRejection, commit_change, describe_effect, render_diff, render_plan, reviewed_plan,
};
use super::snapshot::PageContext;
use crate::i18n::Locale;
use crate::terms::{CrmExit, span};
use systole_admin::access::Access as _;
use systole_admin::analysis::explain::{ExplainContext, resource::score_tables};
use systole_admin::change::{
    ChangeRequest, CommitOptions, CommitRejection, MoveLifetime, NodeOperation, Plan,
    ResourceOperation, plan,
};
use systole_admin::failure::Failure;
use systole_admin::ops::resource::unknown_resource_error;

/// The lifetimes offered for a move.
const MOVE_LIFETIMES: [&str; 5] = ["1m", "10m", "30m", "8h", "forever"];
/// The default lifetime.
const DEFAULT_LIFETIME: &str = "30m";
/// Seconds after which an unconfirmed configuration change is rolled back.
pub(super) const CONFIRM_TIMEOUT_S: u64 = 300;

/// The target of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ActionTarget {
    Resource(String),
    Node(String),
    /// The configuration after this change.
    Change(u64),
}

/// The kind of action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UiActionKind {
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

impl UiActionKind {
    const ALL: [UiActionKind; 13] = [
        UiActionKind::Move,
        UiActionKind::Ban,
        UiActionKind::Clear,
        UiActionKind::Start,
        UiActionKind::Stop,
        UiActionKind::Restart,
        UiActionKind::Cleanup,
        UiActionKind::Maintenance,
        UiActionKind::Care,
        UiActionKind::Standby,
        UiActionKind::Online,
        UiActionKind::Fence,
        UiActionKind::Rollback,
    ];

    /// Returns the action's URL path segment.
    fn path_segment(self) -> &'static str {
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
    pub(super) fn required_permission(self) -> UiPermission {
        match self {
            Self::Cleanup => UiPermission::CleanUp,
            Self::Fence => UiPermission::Fence,
            _ => UiPermission::Configure,
        }
    }
}

/// An action and its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct UiAction {
    pub(super) whom: ActionTarget,
    pub(super) verb: UiActionKind,
}

impl UiAction {
    /// Parses an action from a URL. Returns `None` if it does not apply to the target.
    pub(super) fn parse(whom: ActionTarget, word: &str) -> Option<Self> {
        let verb = UiActionKind::ALL
            .into_iter()
            .find(|verb| verb.path_segment() == word)?;
        let act = Self { whom, verb };
        act.change(&FormFields::default()).map(|_| act)
    }

    /// Returns the change that the form requests.
    fn change(&self, sent: &FormFields) -> Option<ChangeRequest> {
        let to = sent.get("to").map(str::to_owned);
        let lasting = match sent.get("for").unwrap_or(DEFAULT_LIFETIME) {
            "forever" => MoveLifetime::Forever,
            time => match span::parse_ms(time) {
                Ok(ms) => MoveLifetime::Seconds(ms / 1000),
                Err(_) => MoveLifetime::Usual,
            },
        };
        let change = match &self.whom {
            ActionTarget::Resource(id) => ChangeRequest::Resource {
                id: id.clone(),
                deed: match self.verb {
                    UiActionKind::Move => ResourceOperation::Move { node: to, lasting },
                    UiActionKind::Ban => ResourceOperation::Ban { node: to, lasting },
                    UiActionKind::Clear => ResourceOperation::Clear { node: None },
                    UiActionKind::Start => ResourceOperation::Start,
                    UiActionKind::Stop => ResourceOperation::Stop,
                    UiActionKind::Restart => ResourceOperation::Restart,
                    UiActionKind::Cleanup => ResourceOperation::Cleanup { node: None },
                    UiActionKind::Maintenance => ResourceOperation::Maintenance { on: true },
                    UiActionKind::Care => ResourceOperation::Maintenance { on: false },
                    _ => return None,
                },
            },
            ActionTarget::Node(name) => ChangeRequest::Node {
                name: name.clone(),
                deed: match self.verb {
                    UiActionKind::Standby => NodeOperation::Standby {
                        until_reboot: false,
                    },
                    UiActionKind::Online => NodeOperation::Online,
                    UiActionKind::Maintenance => NodeOperation::Maintenance,
                    UiActionKind::Care => NodeOperation::Ready,
                    UiActionKind::Fence => NodeOperation::Fence,
                    _ => return None,
                },
            },
            ActionTarget::Change(number) if self.verb == UiActionKind::Rollback => {
                ChangeRequest::Rollback { number: *number }
            }
            ActionTarget::Change(_) => return None,
        };
        Some(change)
    }

    /// Returns the path of the target's page.
    fn target_path(&self) -> String {
        match &self.whom {
            ActionTarget::Resource(id) => format!("/resources/{}", percent_encode(id)),
            ActionTarget::Node(name) => format!("/nodes/{}", percent_encode(name)),
            ActionTarget::Change(number) => format!("/configuration/changes/{number}"),
        }
    }

    fn path(&self) -> String {
        format!("{}/{}", self.target_path(), self.verb.path_segment())
    }

    fn breadcrumbs(&self, say: Locale) -> Markup {
        let (list, title, one) = match &self.whom {
            ActionTarget::Resource(id) => ("/resources", say.resources(), resource_link(id)),
            ActionTarget::Node(name) => ("/nodes", say.nodes(), node_link(name)),
            ActionTarget::Change(number) => {
                let home = html! { a href=(self.target_path()) { (say.change_number(*number)) } };
                ("/configuration", say.configuration(), home)
            }
        };
        html! { p.crumbs { a href=(list) { (title) } " / " (one) } }
    }

    /// Returns the subject of the preview sentence, such as `Moving vip to host1`.
    fn preview_subject(&self, say: Locale, sent: &FormFields) -> Markup {
        let whom = match &self.whom {
            ActionTarget::Resource(id) | ActionTarget::Node(id) => isolated_name(id),
            ActionTarget::Change(number) => html! { (number) },
        };
        match (self.verb, sent.get("to")) {
            (UiActionKind::Move, Some(to)) => say.moving_to(&whom, &isolated_name(to)),
            (UiActionKind::Ban, Some(from)) => say.banning_from(&whom, &isolated_name(from)),
            _ => say.doing(self.verb, &whom),
        }
    }
}

/// Renders the action buttons. A button is disabled, with the reason, if the action is currently
/// impossible, and omitted if the user lacks permission.
pub(super) fn render_buttons(
    now: &PageContext,
    whom: &ActionTarget,
    verbs: &[UiActionKind],
) -> Markup {
    let mut reasons: Vec<Markup> = Vec::new();
    let mut each = Vec::new();
    for verb in verbs {
        if let Err(why) = now.check_permission(verb.required_permission()) {
            if !reasons.iter().any(|known| known.0 == why.0) {
                reasons.push(why);
            }
            continue;
        }
        let act = UiAction {
            whom: whom.clone(),
            verb: *verb,
        };
        let text = now.say.verb(*verb);
        let bare = FormFields::new(vec![("for".to_owned(), "usual".to_owned())], false);
        let line = act
            .change(&bare)
            .map(|it| it.command_line())
            .unwrap_or_default();
        each.push(match now.check_allowed(verb.required_permission()) {
            Ok(()) => action_button(&text, &line, &act.path()),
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
pub(super) fn handle_request(
    now: &mut PageContext,
    act: &UiAction,
    sent: &FormFields,
) -> Result<PageResponse, Failure> {
    let places = match act.verb {
        UiActionKind::Move | UiActionKind::Ban => candidate_nodes(now, act)?,
        _ => Vec::new(),
    };
    // Preselect the most likely node when the page is first opened.
    let sent = &match (sent.get("to"), places.iter().find(|it| it.likely)) {
        (None, Some(place)) => sent.with_field("to", &place.node),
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
    let look = |now: &PageContext| -> Result<Plan, Failure> {
        let mut plan = plan(&mut *now.user_access(), &change)?;
        if let (UiActionKind::Fence, ActionTarget::Node(name)) = (act.verb, &act.whom) {
            // Typing the node name is confirmation enough, so drop this warning.
            let itself = format!("fences {name}:");
            plan.guard_rails
                .retain(|rail| !rail.text.starts_with(&itself));
        }
        Ok(plan)
    };
    let page =
        |now: &PageContext, planned: Result<&Plan, &Failure>, refused: Option<FormRejection>| {
            let form = render_form(now, act, sent, &places, planned, refused);
            PageContent::form(say.verb(act.verb), form)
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
        ActionTarget::Node(name)
            if act.verb == UiActionKind::Fence && sent.get("sure") != Some(name) =>
        {
            Err(FormRejection::new(
                CrmExit::UNSAFE,
                say.name_not_typed(name),
            ))
        }
        _ => reviewed_plan(say, sent),
    };
    let refused = match is_sure() {
        Ok(mark) => match commit_change(now, change.clone(), commit_options(sent, mark)) {
            Ok(_) => return Ok(PageResponse::See(act.target_path())),
            Err(CommitRejection::Otherwise(plan)) => {
                let refused = FormRejection::new(CrmExit::OLD, say.cluster_changed());
                let content = page(now, Ok(&plan), Some(refused));
                return Ok(PageResponse::Page(StatusCode::CONFLICT, content));
            }
            Err(CommitRejection::Failed(failure)) => FormRejection::from(&failure),
        },
        Err(refused) => refused,
    };
    let (planned, status) = (look(now), refused.status);
    let content = page(now, planned.as_ref(), Some(refused));
    Ok(PageResponse::Page(status, content))
}

/// Returns the commit options from the form.
pub(super) fn commit_options(
    sent: &FormFields,
    mark: systole_admin::change::Mark,
) -> CommitOptions {
    CommitOptions {
        shown: Some(mark),
        comment: sent.get("comment").map(str::to_owned),
        confirm_within_s: sent.get("confirm").map(|_| CONFIRM_TIMEOUT_S),
    }
}

/// A candidate node for a resource.
struct CandidateNode {
    node: String,
    /// Why the resource cannot run there, if it cannot.
    hindrance: Option<&'static str>,
    is_there: bool,
    /// Whether this is the most likely choice for the action.
    likely: bool,
}

fn candidate_nodes(now: &mut PageContext, act: &UiAction) -> Result<Vec<CandidateNode>, Failure> {
    let ActionTarget::Resource(id) = &act.whom else {
        return Ok(Vec::new());
    };
    let asked = ExplainContext::load_current(&mut now.access)?;
    let Some(found) = asked.find_resource(id) else {
        return Err(unknown_resource_error(now.access.cib()?.root(), id));
    };
    let tables = score_tables(&asked, found);
    let there = |node: &str| {
        let row = now.board.find_row(id);
        row.is_some_and(|row| row.on.iter().any(|(on, _)| on == node))
    };
    let candidates = tables.first().map(|(_, all)| all.as_slice());
    let mut places: Vec<CandidateNode> = candidates
        .unwrap_or_default()
        .iter()
        .map(|it| CandidateNode {
            is_there: there(&it.node),
            node: it.node.clone(),
            hindrance: it.hindrance,
            likely: false,
        })
        .collect();
    // A ban defaults to the current node, and a move to the first of the others.
    let leaves = act.verb == UiActionKind::Ban;
    if let Some(best) = places
        .iter_mut()
        .find(|it| it.is_there == leaves && it.hindrance.is_none())
    {
        best.likely = true;
    }
    Ok(places)
}

fn render_form(
    now: &PageContext,
    act: &UiAction,
    sent: &FormFields,
    places: &[CandidateNode],
    planned: Result<&Plan, &Failure>,
    refused: Option<FormRejection>,
) -> Markup {
    let (say, path) = (now.say, act.path());
    let (may, has_right) = (
        now.check_allowed(act.verb.required_permission()),
        now.check_permission(act.verb.required_permission()).is_ok(),
    );
    let leads = match refused {
        Some(refused) => Err(refused),
        None => planned.map_err(FormRejection::from),
    };
    let (face, sentence, reason) = match leads {
        Ok(plan) => {
            let (mood, sentence) = describe_effect(say, &act.preview_subject(say, sent), plan);
            let reason = action_help(say, act).map(|it| SourcedText::Own(it.to_owned()));
            (mood.into(), sentence, reason)
        }
        Err(it) => (StatusStyle::UNKNOWN, html! { (it.sentence) }, it.help),
    };
    html! {
        section #asks class=(format!("answer {}", face.word)) aria-labelledby="plan-title" {
            (act.breadcrumbs(say))
            (render_icon(face.word))
            h1 #plan-title tabindex="-1" aria-live="polite" { (sentence) }
            div.stack { @if let Some(line) = &reason { p { (line) } } }
        }
        form.tile #plan-form method="post" action=(path) data-plan=(format!("{path}/plan")) {
            (render_fields(say, act, sent, places))
            div.stack #plan {
                @if let Ok(plan) = planned {
                    (render_plan(say, plan))
                    @if act.verb == UiActionKind::Rollback { h2 { (say.what_changes()) } (render_diff(&plan.diff)) }
                    @if act.verb == UiActionKind::Rollback { (render_commit_fields(now, sent)) }
                    p { (shell_command(&plan.command)) }
                }
                @if let Err(why) = &may { p { small { (why) } } }
            }
            p.row {
                @if has_right { button.do disabled[may.is_err()] { (say.do_it(act.verb)) } }
                " " button.no-script formaction=(format!("{path}/plan")) formnovalidate { (say.work_out_again()) }
                " " a.button href=(act.target_path()) data-close { (say.leave_it()) }
            }
        }
    }
}

/// Returns a short explanation of the action for first-time users.
fn action_help(say: Locale, act: &UiAction) -> Option<&'static str> {
    Some(match (act.verb, &act.whom) {
        (UiActionKind::Fence, _) => say.fencing_means(),
        (UiActionKind::Standby, _) => say.standby_means(),
        (UiActionKind::Maintenance, ActionTarget::Node(_)) => say.node_maintenance_means(),
        (UiActionKind::Maintenance, _) => say.maintenance_means(),
        (UiActionKind::Cleanup, _) => say.cleanup_means(),
        _ => return None,
    })
}

/// Formats a lifetime for display.
fn format_lifetime(say: Locale, value: &str) -> String {
    match value.split_at(value.len() - 1) {
        (count, "m") if let Ok(count) = count.parse() => say.minutes(count),
        (count, "h") if let Ok(count) = count.parse() => say.hours(count),
        _ => say.for_good().to_owned(),
    }
}

fn render_fields(
    say: Locale,
    act: &UiAction,
    sent: &FormFields,
    places: &[CandidateNode],
) -> Markup {
    let chosen = sent.get("for").unwrap_or(DEFAULT_LIFETIME);
    html! {
        @if !places.is_empty() {
            fieldset {
                legend { @if act.verb == UiActionKind::Move { (say.move_it_to()) } @else { (say.keep_it_off()) } }
                @for it in places {
                    @let moves = act.verb == UiActionKind::Move;
                    @let off = it.hindrance.is_some() && moves || it.is_there && moves;
                    label.choice {
                        input type="radio" name="to" value=(it.node) checked[sent.get("to") == Some(&it.node)] disabled[off];
                        (isolated_name(&it.node))
                        @match (it.hindrance, it.is_there) {
                            (Some(why), _) => { " " small { (crm_message(why)) } }
                            (None, true) => { " " small { (say.it_is_there()) } }
                            _ => {}
                        }
                    }
                }
            }
            label.field {
                (say.for_how_long()) " "
                select name="for" {
                    @for value in MOVE_LIFETIMES { option value=(value) selected[value == chosen] { (format_lifetime(say, value)) } }
                }
            }
        }
        @if act.verb == UiActionKind::Fence && let ActionTarget::Node(node) = &act.whom {
            label.field {
                (say.type_its_name()) " "
                input name="sure" required autocomplete="off" autocapitalize="off" spellcheck="false" size="20"
                    value=(sent.get("sure").unwrap_or_default()) placeholder=(node);
            }
        }
    }
}

/// Renders the comment field and the automatic rollback option.
pub(super) fn render_commit_fields(now: &PageContext, sent: &FormFields) -> Markup {
    let (say, may) = (now.say, now.check_allowed(UiPermission::Try));
    // An unticked checkbox is not submitted. The comment field shows whether the form was displayed
    // before.
    let confirm = sent.raw_text("comment").is_none() || sent.get("confirm").is_some();
    html! {
        label.field { (say.what_is_it_for()) " " input name="comment" size="40" value=(sent.get("comment").unwrap_or_default()); }
        label.choice {
            input type="checkbox" name="confirm" value="yes" checked[confirm && may.is_ok()] disabled[may.is_err()];
            (say.returns_by_itself(CONFIRM_TIMEOUT_S / 60))
            @if let Err(why) = &may { " " small { (why) } }
        }
    }
}
