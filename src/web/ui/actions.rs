//! Actions on a resource, a node or an earlier configuration. Each has a page that previews its
//! effects first; with JavaScript, that page opens as a dialog.

use axum::http::StatusCode;
use maud::{Html, html};

use super::components::{
    SourcedText, StatusStyle, action_button, crm_message, isolated_name, node_link, percent_encode,
    render_icon, resource_link, shell_command,
};
use super::forms::{FormFields, PageResponse};
use super::layout::PageContent;
use super::permissions::UiPermission;
use super::plan::{
    FormRejection, describe_effect, plan_for, render_diff, render_plan, reviewed_plan,
};
use super::progress::commit_change;
use super::snapshot::PageContext;
use crate::i18n::Locale;
use crate::terms::{CrmExit, Role, span};
use systole_admin::access::Access as _;
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::analysis::explain::{ExplainContext, resource::score_tables};
use systole_admin::change::{
    ChangeRequest, CommitOptions, CommitRejection, MoveLifetime, NodeOperation, Plan,
    ResourceOperation, objections::Consent,
};
use systole_admin::failure::Failure;
use systole_admin::ops::resource::unknown_resource_error;

/// The lifetimes offered for a move.
const MOVE_LIFETIMES: [&str; 5] = ["1m", "10m", "30m", "8h", "forever"];
/// The default lifetime.
const DEFAULT_LIFETIME: &str = "30m";
/// Seconds after which an unconfirmed configuration change is rolled back.
pub(super) const CONFIRM_TIMEOUT_S: u64 = 300;

/// The value of `confirm` while another change occupies the automatic rollback, so that the user could not choose.
const WHEN_POSSIBLE: &str = "when-possible";

/// The actions on a selection of resources.
pub(super) const BULK_ACTIONS: [UiActionKind; 6] = [
    UiActionKind::Start,
    UiActionKind::Stop,
    UiActionKind::Cleanup,
    UiActionKind::Clear,
    UiActionKind::Maintenance,
    UiActionKind::EndMaintenance,
];

/// The target of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ActionTarget {
    Resource(String),
    Node(String),
    /// The resources that the form names in its `id` fields.
    Selection,
    /// The number of a configuration change.
    Change(u64),
}

/// The kind of action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UiActionKind {
    Move,
    /// A move of the promoted role.
    Switchover,
    Ban,
    Clear,
    Start,
    Stop,
    Restart,
    /// The stop and deletion of a group with its members.
    RemoveService,
    Cleanup,
    Maintenance,
    EndMaintenance,
    Standby,
    Online,
    Fence,
    /// The confirmation that a lost node is off.
    ConfirmOff,
    Rollback,
    Undo,
}

impl UiActionKind {
    const ALL: [UiActionKind; 17] = [
        UiActionKind::Move,
        UiActionKind::Switchover,
        UiActionKind::Ban,
        UiActionKind::Clear,
        UiActionKind::Start,
        UiActionKind::Stop,
        UiActionKind::Restart,
        UiActionKind::RemoveService,
        UiActionKind::Cleanup,
        UiActionKind::Maintenance,
        UiActionKind::EndMaintenance,
        UiActionKind::Standby,
        UiActionKind::Online,
        UiActionKind::Fence,
        UiActionKind::ConfirmOff,
        UiActionKind::Rollback,
        UiActionKind::Undo,
    ];

    /// Returns the action's URL path segment.
    fn path_segment(self) -> &'static str {
        match self {
            Self::Move => "move",
            Self::Switchover => "switchover",
            Self::Ban => "ban",
            Self::Clear => "clear",
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Restart => "restart",
            Self::RemoveService => "remove",
            Self::Cleanup => "cleanup",
            Self::Maintenance => "maintenance",
            Self::EndMaintenance => "care",
            Self::Standby => "standby",
            Self::Online => "online",
            Self::Fence => "fence",
            Self::ConfirmOff => "confirm-off",
            Self::Rollback => "rollback",
            Self::Undo => "undo",
        }
    }

    fn needs_typed_name(self) -> bool {
        matches!(self, Self::Fence | Self::ConfirmOff)
    }

    fn is_move(self) -> bool {
        matches!(self, Self::Move | Self::Switchover)
    }

    /// Returns the permission that the action requires.
    pub(super) fn required_permission(self) -> UiPermission {
        match self {
            Self::Cleanup => UiPermission::CleanUp,
            Self::Fence => UiPermission::Fence,
            Self::ConfirmOff => UiPermission::ConfirmOff,
            _ => UiPermission::Configure,
        }
    }
}

/// An action and its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct UiAction {
    pub(super) target: ActionTarget,
    pub(super) kind: UiActionKind,
}

impl UiAction {
    /// Parses an action from a URL. Returns `None` if it does not apply to the target.
    pub(super) fn parse(target: ActionTarget, segment: &str) -> Option<Self> {
        let kind = UiActionKind::ALL
            .into_iter()
            .find(|kind| kind.path_segment() == segment)?;
        let action = Self { target, kind };
        action.change(&FormFields::default()).map(|_| action)
    }

    /// Returns the change that the form requests.
    pub(super) fn change(&self, form: &FormFields) -> Option<ChangeRequest> {
        let to = form.get("to").map(str::to_owned);
        let lifetime = match form.get("for").unwrap_or(DEFAULT_LIFETIME) {
            "forever" => MoveLifetime::Forever,
            time => match span::parse_ms(time) {
                Ok(ms) => MoveLifetime::Seconds(ms / 1000),
                Err(_) => MoveLifetime::Usual,
            },
        };
        let change = match &self.target {
            ActionTarget::Resource(name) if self.kind == UiActionKind::RemoveService => {
                ChangeRequest::RemoveService { name: name.clone() }
            }
            ActionTarget::Resource(id) => ChangeRequest::Resource {
                id: id.clone(),
                operation: match self.kind {
                    UiActionKind::Move | UiActionKind::Switchover => ResourceOperation::Move {
                        node: to,
                        lasting: lifetime,
                    },
                    UiActionKind::Ban => ResourceOperation::Ban {
                        node: to,
                        lasting: lifetime,
                    },
                    UiActionKind::Clear => ResourceOperation::Clear { node: None },
                    UiActionKind::Start => ResourceOperation::Start,
                    UiActionKind::Stop => ResourceOperation::Stop,
                    UiActionKind::Restart => ResourceOperation::Restart,
                    UiActionKind::Cleanup => ResourceOperation::Cleanup { node: None },
                    UiActionKind::Maintenance => ResourceOperation::Maintenance { on: true },
                    UiActionKind::EndMaintenance => ResourceOperation::Maintenance { on: false },
                    _ => return None,
                },
            },
            ActionTarget::Node(name) => ChangeRequest::Node {
                name: name.clone(),
                operation: match self.kind {
                    UiActionKind::Standby => NodeOperation::Standby {
                        until_reboot: false,
                    },
                    UiActionKind::Online => NodeOperation::Online,
                    UiActionKind::Maintenance => NodeOperation::Maintenance,
                    UiActionKind::EndMaintenance => NodeOperation::Ready,
                    UiActionKind::Fence => NodeOperation::Fence,
                    UiActionKind::ConfirmOff => NodeOperation::Confirm,
                    _ => return None,
                },
            },
            ActionTarget::Change(number) if self.kind == UiActionKind::Rollback => {
                ChangeRequest::Rollback { number: *number }
            }
            ActionTarget::Change(number) if self.kind == UiActionKind::Undo => {
                ChangeRequest::Undo { number: *number }
            }
            ActionTarget::Selection if BULK_ACTIONS.contains(&self.kind) => {
                let one = |id: &str| {
                    Self {
                        target: ActionTarget::Resource(id.to_owned()),
                        kind: self.kind,
                    }
                    .change(form)
                };
                ChangeRequest::Batch(
                    form.checked_values("id")
                        .into_iter()
                        .filter_map(one)
                        .collect(),
                )
            }
            ActionTarget::Selection | ActionTarget::Change(_) => return None,
        };
        Some(change)
    }

    /// Returns the path of the target's page.
    pub(super) fn target_path(&self) -> String {
        match &self.target {
            ActionTarget::Resource(id) => format!("/resources/{}", percent_encode(id)),
            ActionTarget::Selection => "/resources".to_owned(),
            ActionTarget::Node(name) => format!("/nodes/{}", percent_encode(name)),
            ActionTarget::Change(number) => format!("/configuration/changes/{number}"),
        }
    }

    pub(super) fn path(&self) -> String {
        let segment = self.kind.path_segment();
        match self.target {
            ActionTarget::Selection => format!("/selection/{segment}"),
            _ => format!("{}/{segment}", self.target_path()),
        }
    }

    fn breadcrumbs(&self, locale: Locale) -> Html {
        let (list, title, one) = match &self.target {
            ActionTarget::Resource(id) => ("/resources", locale.resources(), resource_link(id)),
            ActionTarget::Selection => (
                "/resources",
                locale.resources(),
                html! { (locale.action_label(self.kind)) },
            ),
            ActionTarget::Node(name) => ("/nodes", locale.nodes(), node_link(name)),
            ActionTarget::Change(number) => {
                let home =
                    html! { a href=(self.target_path()) { (locale.change_number(*number)) } };
                ("/configuration", locale.configuration(), home)
            }
        };
        html! { p.crumbs { a href=(list) { (title) } " / " (one) } }
    }

    /// Returns the subject of the preview sentence, such as `Moving vip to host1`.
    pub(super) fn preview_subject(&self, locale: Locale, form: &FormFields) -> Html {
        let target = match &self.target {
            ActionTarget::Resource(id) | ActionTarget::Node(id) => isolated_name(id),
            ActionTarget::Change(number) => html! { (number) },
            ActionTarget::Selection => match Vec::from_iter(form.checked_values("id"))[..] {
                [id] => isolated_name(id),
                ref ids => html! { (locale.some_resources(ids.len())) },
            },
        };
        match (self.kind, form.get("to")) {
            (UiActionKind::Move, Some(to)) => locale.moving_to(&target, &isolated_name(to)),
            (UiActionKind::Switchover, Some(to)) => {
                locale.switching_to(&target, &isolated_name(to))
            }
            (UiActionKind::Ban, Some(from)) => locale.banning_from(&target, &isolated_name(from)),
            _ => locale.action_subject(self.kind, &target),
        }
    }
}

/// Renders the action buttons. If an action is currently impossible, its button is disabled and
/// shows the reason. If the user lacks permission, the button is omitted.
pub(super) fn render_buttons(
    context: &PageContext,
    target: &ActionTarget,
    kinds: &[UiActionKind],
) -> Html {
    let mut reasons = Vec::new();
    let mut add_reason = |why: Html| {
        let why = why.into_string();
        if !reasons.contains(&why) {
            reasons.push(why);
        }
    };
    let mut buttons = Vec::new();
    for kind in kinds {
        let action = UiAction {
            target: target.clone(),
            kind: *kind,
        };
        let change = action.change(&FormFields::new(
            vec![("for".to_owned(), "usual".to_owned())],
            false,
        ));
        let permitted = context.check_permission(kind.required_permission());
        if let Err(why) =
            permitted.and_then(|()| change.iter().try_for_each(|it| context.check_role(it)))
        {
            add_reason(why);
            continue;
        }
        let text = context.locale.action_label(*kind);
        let command = change.map(|it| it.command_line()).unwrap_or_default();
        buttons.push(match context.check_allowed(kind.required_permission()) {
            Ok(()) => action_button(&text, &command, &action.path()),
            Err(why) => {
                add_reason(why);
                html! { button type="button" disabled { (text) code { (command) } } }
            }
        });
    }
    html! {
        @if !buttons.is_empty() { div.row.acts { @for one in &buttons { (one) } } }
        @for why in reasons { p { small { (Html::from_already_escaped(why)) } } }
    }
}

/// Renders the preview page, or executes the submitted action.
pub(super) fn handle_request(
    context: &mut PageContext,
    action: &UiAction,
    form: &FormFields,
) -> Result<PageResponse, Failure> {
    let candidates = match action.kind {
        UiActionKind::Move | UiActionKind::Switchover | UiActionKind::Ban => {
            candidate_nodes(context, action)?
        }
        _ => Vec::new(),
    };
    // Preselect the most likely node when the page is first opened.
    let form = &match (form.get("to"), candidates.iter().find(|it| it.is_default)) {
        (None, Some(candidate)) => form.with_field("to", &candidate.node),
        _ => form.clone(),
    };
    let locale = context.locale;
    let unknown = || {
        Failure::new(
            CrmExit::NO_SUCH,
            "this action does not apply to this object",
        )
    };
    let change = action.change(form).ok_or_else(unknown)?;
    let compute_plan = |context: &PageContext| -> Result<Plan, Failure> {
        let mut plan = plan_for(context, &change)?;
        if let (UiActionKind::Fence, ActionTarget::Node(name)) = (action.kind, &action.target) {
            // The user confirms fencing by typing the node name, so omit the redundant warning that
            // this node will be fenced.
            let itself = format!("fences {name}:");
            plan.guard_rails
                .retain(|rail| !rail.text.starts_with(&itself));
        }
        Ok(plan)
    };
    let page = |context: &PageContext,
                planned: Result<&Plan, &Failure>,
                rejection: Option<FormRejection>| {
        let html = render_form(context, action, form, &candidates, planned, rejection);
        PageContent::form(locale.action_label(action.kind), html)
    };
    if !form.is_submission {
        let planned = compute_plan(context);
        // A nonexistent target gets no form.
        if let Err(failure) = &planned
            && failure.exit == CrmExit::NO_SUCH
            && candidates.is_empty()
        {
            return Err(failure.clone());
        }
        return Ok(page(context, planned.as_ref(), None).into());
    }
    let check_confirmation = || match &action.target {
        ActionTarget::Node(name)
            if action.kind.needs_typed_name() && form.get("sure") != Some(name) =>
        {
            Err(FormRejection::new(
                CrmExit::UNSAFE,
                locale.name_not_typed(name),
            ))
        }
        _ => reviewed_plan(locale, form),
    };
    let rejection = match check_confirmation() {
        Ok(mark) => {
            match commit_change(context, change.clone(), commit_options(context, form, mark)) {
                Ok(()) if action.kind == UiActionKind::RemoveService => {
                    return Ok(PageResponse::Redirect("/resources".into()));
                }
                Ok(()) => return Ok(PageResponse::Redirect(action.target_path())),
                Err(CommitRejection::Otherwise(plan)) => {
                    let rejection = FormRejection::new(CrmExit::OLD, locale.plan_changed());
                    let content = page(context, Ok(&plan), Some(rejection));
                    return Ok(PageResponse::Page(StatusCode::CONFLICT, content));
                }
                Err(rejection) => FormRejection::from_commit(locale, &rejection),
            }
        }
        Err(rejection) => rejection,
    };
    let (planned, status) = (compute_plan(context), rejection.status);
    let content = page(context, planned.as_ref(), Some(rejection));
    Ok(PageResponse::Page(status, content))
}

/// Returns the commit options from the form.
pub(super) fn commit_options(
    context: &PageContext,
    form: &FormFields,
    mark: systole_admin::change::Mark,
) -> CommitOptions {
    let rolls_back = match form.get("confirm") {
        Some(WHEN_POSSIBLE) => context.status().trial.is_none(),
        choice => choice.is_some(),
    };
    CommitOptions {
        shown: Some(mark),
        terms: Consent::REVIEWED.into(),
        comment: form.get("comment").map(str::to_owned),
        confirm_within_s: rolls_back.then_some(CONFIRM_TIMEOUT_S),
        ..CommitOptions::default()
    }
}

/// A candidate node for a resource.
struct CandidateNode {
    node: String,
    /// The reason why the resource cannot run on this node, or `None` if it can.
    hindrance: Option<&'static str>,
    is_current: bool,
    /// Whether this is the most likely choice for the action.
    is_default: bool,
}

fn candidate_nodes(
    context: &mut PageContext,
    action: &UiAction,
) -> Result<Vec<CandidateNode>, Failure> {
    let ActionTarget::Resource(id) = &action.target else {
        return Ok(Vec::new());
    };
    let explain_context = ExplainContext::load_current(&mut context.access)?;
    let Some(found) = explain_context.find_resource(id) else {
        return Err(unknown_resource_error(context.access.cib()?.root(), id));
    };
    let tables = score_tables(&explain_context, found);
    let facts = &explain_context.outcome.facts;
    // Moving a promotable clone moves its promoted role, so its other instances are the targets.
    let moves_role = action.kind.is_move() && facts.rscs[facts.top_of(found)].flags.promotable;
    let parts = facts.leaves(found);
    let runs_on = |node: &str| {
        let all = parts.iter().map(|part| &facts.rscs[*part]);
        let counted = all.filter(|it| !moves_role || it.role == Role::Promoted);
        let mut nodes = counted.flat_map(|it| &it.active);
        nodes.any(|on| facts.nodes[*on].name.as_str() == node)
    };
    let rows = tables.first().map(|(_, all)| all.as_slice());
    let mut candidates: Vec<CandidateNode> = rows
        .unwrap_or_default()
        .iter()
        .map(|it| CandidateNode {
            is_current: runs_on(&it.node),
            node: it.node.clone(),
            hindrance: it.hindrance,
            is_default: false,
        })
        .collect();
    // A ban defaults to the current node. A move defaults to the first of the other nodes.
    let is_ban = action.kind == UiActionKind::Ban;
    if let Some(best) = candidates
        .iter_mut()
        .find(|it| it.is_current == is_ban && it.hindrance.is_none())
    {
        best.is_default = true;
    }
    Ok(candidates)
}

fn render_form(
    context: &PageContext,
    action: &UiAction,
    form: &FormFields,
    candidates: &[CandidateNode],
    planned: Result<&Plan, &Failure>,
    rejection: Option<FormRejection>,
) -> Html {
    let (locale, path) = (context.locale, action.path());
    let (allowed, has_permission) = (
        context.check_allowed(action.kind.required_permission()),
        context
            .check_permission(action.kind.required_permission())
            .is_ok(),
    );
    let preview = match rejection {
        Some(rejection) => Err(rejection),
        None => planned.map_err(FormRejection::from),
    };
    let is_deferred = planned.is_ok_and(|plan| plan.obstacle.is_some() && action.kind.is_move());
    let (style, sentence, reason) = match preview {
        // The reason is among the plan's notes.
        Ok(_) if is_deferred => {
            let sentence = locale.is_deferred(&action.preview_subject(locale, form));
            (DashboardHealth::Warn.into(), sentence, None)
        }
        // The plan assumes that the confirmation is true.
        Ok(_) if action.kind == UiActionKind::ConfirmOff => (
            DashboardHealth::Warn.into(),
            action.preview_subject(locale, form),
            Some(SourcedText::Localized(locale.confirm_off_help().to_owned())),
        ),
        Ok(plan) => {
            let (health, sentence) =
                describe_effect(locale, &action.preview_subject(locale, form), plan);
            let reason =
                action_help(locale, action, plan).map(|it| SourcedText::Localized(it.to_owned()));
            (health.into(), sentence, reason)
        }
        Err(it) => (StatusStyle::UNKNOWN, html! { (it.sentence) }, it.help),
    };
    html! {
        section #asks class=(format!("answer {}", style.class)) aria-labelledby="plan-title" {
            (action.breadcrumbs(locale))
            (render_icon(style.class))
            h1 #plan-title tabindex="-1" aria-live="polite" { (sentence) }
            div.stack { @if let Some(line) = &reason { p { (line) } } }
        }
        form.tile #plan-form method="post" action=(path) data-plan=(format!("{path}/plan")) {
            (render_fields(locale, action, form, candidates))
            div.stack #plan {
                @if let Ok(plan) = planned {
                    (render_plan(locale, plan))
                    @if matches!(action.target, ActionTarget::Change(_)) {
                        h2 { (locale.configuration_diff()) } (render_diff(&plan.diff)) (render_commit_fields(context, form))
                    }
                    p { (shell_command(&plan.command)) }
                }
                @if let Err(why) = &allowed { p { small { (why) } } }
            }
            p.row #buttons {
                @if has_permission { button.do disabled[allowed.is_err()] { (locale.submit_label(action.kind)) } }
                " " button.no-script formaction=(format!("{path}/plan")) formnovalidate { (locale.update_preview()) }
                " " a.button href=(action.target_path()) data-close { (locale.cancel()) }
            }
        }
    }
}

/// Returns a short explanation of the action for first-time users.
fn action_help(locale: Locale, action: &UiAction, plan: &Plan) -> Option<&'static str> {
    Some(match (action.kind, &action.target) {
        (UiActionKind::Fence, _) => locale.fencing_help(),

        (UiActionKind::Switchover, _) => locale.switchover_help(),
        (UiActionKind::Standby, _) if plan.may_power_off => locale.standby_help(),
        (UiActionKind::Maintenance, ActionTarget::Node(_)) => locale.node_maintenance_help(),
        (UiActionKind::Maintenance, _) => locale.maintenance_help(),
        (UiActionKind::Cleanup, _) => locale.cleanup_help(),
        _ => return None,
    })
}

/// Formats a lifetime for display.
fn format_lifetime(locale: Locale, value: &str) -> String {
    match value.split_at(value.len() - 1) {
        (count, "m") if let Ok(count) = count.parse() => locale.minutes(count),
        (count, "h") if let Ok(count) = count.parse() => locale.hours(count),
        _ => locale.lifetime_forever().to_owned(),
    }
}

fn render_fields(
    locale: Locale,
    action: &UiAction,
    form: &FormFields,
    candidates: &[CandidateNode],
) -> Html {
    let chosen = form.get("for").unwrap_or(DEFAULT_LIFETIME);
    html! {
        @for id in form.checked_values("id") { input type="hidden" name="id" value=(id); }
        @if !candidates.is_empty() {
            fieldset {
                legend {
                    @match action.kind {
                        UiActionKind::Move => (locale.move_to()),
                        UiActionKind::Switchover => (locale.promote_on()),
                        _ => (locale.ban_from()),
                    }
                }
                @for it in candidates {
                    @let moves = action.kind.is_move();
                    @let is_disabled = it.hindrance.is_some() && moves || it.is_current && moves;
                    label.choice {
                        input type="radio" name="to" value=(it.node) checked[form.get("to") == Some(&it.node)] disabled[is_disabled];
                        (isolated_name(&it.node))
                        @match (it.hindrance, it.is_current) {
                            (Some(why), _) => { " " small { (crm_message(why)) } }
                            (None, true) => { " " small { (locale.current_node()) } }
                            _ => {}
                        }
                    }
                }
            }
            label.field {
                (locale.lifetime()) " "
                select name="for" {
                    @for value in MOVE_LIFETIMES { option value=(value) selected[value == chosen] { (format_lifetime(locale, value)) } }
                }
            }
        }
        @if action.kind.needs_typed_name() && let ActionTarget::Node(node) = &action.target {
            label.field {
                (locale.type_node_name()) " "
                input name="sure" required autocomplete="off" autocapitalize="off" spellcheck="false" size="20"
                    value=(form.get("sure").unwrap_or_default()) placeholder=(node);
            }
        }
    }
}

/// Renders the comment field and the automatic rollback option.
pub(super) fn render_commit_fields(context: &PageContext, form: &FormFields) -> Html {
    let (locale, allowed) = (
        context.locale,
        context.check_allowed(UiPermission::ConfigureWithRollback),
    );
    let is_occupied = allowed.is_ok() && context.status().trial.is_some();
    let allowed = allowed.and(match &context.status().trial {
        Some(pending) => Err(html! { (locale.rollback_in_use(pending.number)) }),
        None => Ok(()),
    });
    // Browsers do not submit an unticked checkbox, so its absence does not show whether the user
    // has seen the form. The comment field is always submitted. If that field is missing, the form
    // is being displayed for the first time, and the box is ticked by default.
    let confirm = form.raw_text("comment").is_none() || form.get("confirm").is_some();
    html! {
        label.field { (locale.comment()) " " input name="comment" size="40" value=(form.get("comment").unwrap_or_default()); }
        @if is_occupied && confirm { input type="hidden" name="confirm" value=(WHEN_POSSIBLE); }
        label.choice {
            input type="checkbox" name="confirm" value="yes" checked[confirm && allowed.is_ok()] disabled[allowed.is_err()];
            (locale.roll_back_automatically(CONFIRM_TIMEOUT_S / 60))
            @if let Err(why) = &allowed { " " small { (why) } }
        }
    }
}
