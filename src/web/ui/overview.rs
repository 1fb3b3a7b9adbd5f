//! The overview: whether all services are running, and what would happen if a node failed now.

use std::collections::BTreeSet;

use maud::{Html, html};

use super::components::{
    SourcedText, StatusStyle, crm_message, isolated_name, node_link, render_headline, render_hint,
    render_icon, resource_link, shell_command, status_badge, tile, two_columns,
};
use super::events::event_list;
use super::layout::{PageContent, capitalize_any};
use super::objects::render_add_buttons;
use super::snapshot::PageContext;
use super::strings::StoppedServices;
use crate::i18n::Locale;
use systole_admin::analysis::dashboard::{
    ClusterDashboard, DashboardHealth, DashboardResourceState, ResourceRow,
};
use systole_admin::analysis::events::load_events;
use systole_admin::analysis::forecast::DrillResult;
use systole_admin::analysis::problem_record::Subject;
use systole_admin::analysis::problems::ClusterProblem;
use systole_admin::change::form::ObjectKind;
use systole_admin::show::Protection;

/// Maximum number of services shown. The others are listed in a separate view, because the overview
/// is reloaded on every change and must stay small.
const MAX_SERVICES: usize = 30;
const MAX_EVENTS: usize = 8;
/// Maximum number of names in the headline.
const MAX_HEADLINE_NAMES: usize = 3;

/// Renders the view.
pub(super) fn render_view(context: &mut PageContext) -> PageContent {
    let events = load_events(&mut context.access);
    let (locale, dashboard, quorate) =
        (context.locale, &context.dashboard, context.status().quorate);
    let headline = choose_headline(
        locale,
        dashboard,
        quorate,
        context.node_name(),
        context.forecast.as_deref(),
    );
    let reason = html! {
        @for line in &headline.reason { p { (line) } }
        p { a href="/what-if" { (locale.what_if_one_fails()) } }
    };
    let has_resources = !dashboard.resources.is_empty();
    let left = html! {
        (render_problems(locale, &dashboard.troubles, quorate))
        @if has_resources { (render_services(locale, dashboard)) } @else { (render_getting_started(context)) }
    };
    let recent = html! {
        @match &events {
            Ok(events) => (event_list(locale, events.iter().rev().filter(|it| !it.routine), MAX_EVENTS, "short")),
            Err(failure) => p { (crm_message(&failure.message)) },
        }
        p { a href="/timeline" { (locale.all_events()) } }
    };
    let right = html! { (render_nodes(locale, dashboard)) (tile("lately", locale.recent_events(), "", &recent)) };
    let body = html! { (render_headline(headline.style, &headline.sentence, &reason)) (two_columns(&left, &right)) };
    let mut content = PageContent::new(headline.sentence, body);
    content.down = headline.down;
    content
}

/// The overview's headline.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct OverviewHeadline {
    pub(super) style: StatusStyle,
    pub(super) sentence: String,
    pub(super) reason: Vec<SourcedText>,
    pub(super) down: usize,
}

/// Returns the headline for the most severe current condition.
pub(super) fn choose_headline(
    locale: Locale,
    dashboard: &ClusterDashboard,
    quorate: bool,
    me: &str,
    forecast: Option<&Vec<DrillResult>>,
) -> OverviewHeadline {
    let is_service = |row: &&ResourceRow| {
        !row.fences
            && (row.mood != DashboardHealth::Meant
                || row.state == DashboardResourceState::RunsAlone)
    };
    let services: Vec<&ResourceRow> = dashboard.resources.iter().filter(is_service).collect();
    let headline = |style: StatusStyle, sentence: String, reason: Vec<SourcedText>, down: usize| {
        OverviewHeadline {
            style,
            sentence,
            reason,
            down,
        }
    };
    if !quorate {
        let (online, all) = dashboard.votes;
        let reason = SourcedText::Localized(locale.votes_reachable(online, all, me));
        let down = services.len().max(1);
        return headline(
            StatusStyle::ALERT,
            locale.no_quorum_headline(me),
            vec![reason],
            down,
        );
    }
    let down: Vec<&ResourceRow> = services
        .iter()
        .copied()
        .filter(|row| row.mood == DashboardHealth::Bad)
        .collect();
    if !down.is_empty() {
        let ids: Vec<String> = down.iter().map(|row| row.id.clone()).collect();
        let subject = match ids.as_slice() {
            [one] => match &down[0].state {
                DashboardResourceState::Down | DashboardResourceState::PartDown(_) => {
                    locale.one_down(one)
                }
                state => locale.service_warning_headline(one, state),
            },
            some if some.len() <= MAX_HEADLINE_NAMES => locale.some_down(&locale.format_list(some)),
            many => locale.many_down(many.len(), services.len()),
        };
        let sentence = match services.len() - ids.len() {
            _ if ids.len() > MAX_HEADLINE_NAMES => subject,
            0 => subject,
            1 => locale.join_sentences(&subject, locale.the_other_runs()),
            _ => locale.join_sentences(&subject, locale.the_others_run()),
        };
        let is_down = |id: &str| {
            down.iter()
                .any(|row| row.id == id || row.parts.contains(id))
        };
        let mut problems = dashboard.troubles.iter();
        let why = problems.find(|it| it.class.is_some() && it.what.resource().is_some_and(is_down));
        let why = why.map(|it| match it.what.resource().filter(|_| !it.is_sentence) {
            Some(id) => format!("{id}: {}.", it.why),
            None => format!("{}.", it.why),
        });
        let why = why.map(SourcedText::Crm);
        return headline(
            StatusStyle::ALERT,
            sentence,
            why.into_iter().collect(),
            ids.len(),
        );
    }
    let all = match services.len() {
        0 if dashboard.resources.is_empty() => {
            let sentence = locale.cluster_is_new().to_owned();
            return headline(DashboardHealth::Meant.into(), sentence, Vec::new(), 0);
        }
        0 => locale.no_services_enabled().to_owned(),
        1 => locale.one_runs(&services[0].id),
        many => locale.all_run(many),
    };
    let with_warning = services
        .iter()
        .find(|row| row.mood == DashboardHealth::Warn);
    let all = with_warning.map_or(all, |row| {
        locale.service_warning_headline(&row.id, &row.state)
    });
    let Some(forecast) = forecast.filter(|_| dashboard.pair_roles.is_none()) else {
        let details = match &dashboard.pair_roles {
            Some(roles) => roles
                .iter()
                .take(MAX_HEADLINE_NAMES)
                .cloned()
                .map(SourcedText::Crm)
                .collect(),
            None => vec![SourcedText::Localized(
                locale.computing_failure_forecast().to_owned(),
            )],
        };
        let style = if dashboard.troubles.is_empty() {
            DashboardHealth::Ok
        } else {
            DashboardHealth::Warn
        };
        return headline(style.into(), all, details, 0);
    };
    let impacts = forecast.iter().map(|it| {
        let lost: BTreeSet<&str> = it.lost_resources().collect();
        let is_affected =
            |row: &&&ResourceRow| row.parts.iter().any(|part| lost.contains(part.as_str()));
        let affected = services.iter().filter(is_affected);
        (it, affected.map(|row| row.id.clone()).collect::<Vec<_>>())
    });
    let impacts: Vec<_> = impacts
        .filter(|(_, affected)| !affected.is_empty())
        .collect();
    if let Some((worst, affected)) = impacts.iter().max_by_key(|(_, affected)| affected.len()) {
        let node = match (impacts.len(), forecast.len()) {
            (1, _) => locale.named_node(&worst.failure.name),
            (some, all) if some == all => locale.one_more_node().to_owned(),
            (some, _) => locale.one_of_nodes(some),
        };
        let names = locale.format_list(affected);
        let stopped = match affected.len() {
            1 => StoppedServices::One(&names),
            many if many == services.len() => StoppedServices::All,
            ..=MAX_HEADLINE_NAMES => StoppedServices::Some(&names),
            many => StoppedServices::Many(many),
        };
        let sentence = locale.join_sentences(&all, &locale.if_it_fails(&node, stopped));
        return headline(DashboardHealth::Warn.into(), sentence, Vec::new(), 0);
    }
    let interruptions = forecast.iter().flat_map(|it| &it.interruptions);
    let longest = interruptions
        .filter_map(|it| Some((it.ms?, it)))
        .max_by_key(|it| it.0);
    let longest = longest.filter(|(ms, _)| *ms > 0);
    let longest =
        longest.map(|(ms, it)| locale.longest_outage(&it.rsc, &locale.format_duration(ms)));
    let tolerant = locale.tolerates_one_failure();
    let mut reason: Vec<SourcedText> = longest.map(SourcedText::Localized).into_iter().collect();
    let (health, sentence) = match (services.len(), dashboard.troubles.as_slice()) {
        (0, []) => (DashboardHealth::Meant, all),
        (_, []) => (DashboardHealth::Ok, locale.join_sentences(&all, tolerant)),
        (_, problems) => {
            reason.insert(0, SourcedText::Localized(tolerant.to_owned()));
            let attention = match problems {
                [one] => match one.what.resource().or(one.what.node()) {
                    Some(id) => locale.one_needs_attention(id),
                    None => locale.one_needs_attention(locale.the_cluster()),
                },
                many => locale.problems_need_attention(many.len()),
            };
            (
                DashboardHealth::Warn,
                locale.join_sentences(&all, &attention),
            )
        }
    };
    headline(health.into(), sentence, reason, 0)
}

/// Renders the current problems with their next steps; empty if there are none.
fn render_problems(locale: Locale, problems: &[ClusterProblem], quorate: bool) -> Html {
    // Without quorum, omit resource problems. This node stops resources when it loses quorum, and
    // they recover without an operator.
    let counts = |it: &&ClusterProblem| quorate || it.what.resource().is_none();
    let problems: Vec<&ClusterProblem> = problems.iter().filter(counts).collect();
    let about = |what: &Subject| match what {
        Subject::Resource(id) => resource_link(id),
        Subject::Node(name) => node_link(name),
        _ => html! { (locale.the_cluster()) },
    };
    let list = html! {
        ul.needs {
            @for it in &problems {
                li.bad {
                    (render_icon("bad"))
                    h3 { (about(&it.what)) }
                    // Do not capitalize a text that is already a full sentence. It starts with a
                    // name, whose case must be preserved.
                    p { @if it.is_sentence { (crm_message(&format!("{}.", it.why))) } @else { (crm_message(&format!("{}.", capitalize_any(&it.why)))) } }
                    p { (locale.details_prefix()) " " span lang="en" { (render_hint(&it.look)) } }
                }
            }
        }
    };
    html! {
        @if !problems.is_empty() { (tile("needs", locale.needs_attention(), &problems.len().to_string(), &list)) }
    }
}

/// Renders the nodes on which a resource runs, with its role on each.
pub(super) fn render_locations(locale: Locale, row: &ResourceRow) -> Html {
    html! {
        @for (at, (node, role)) in row.on.iter().enumerate() {
            @if at > 0 { (locale.list_separator()) }
            (node_link(node))
            @if let Some(role) = locale.role_label(*role) { " " (role) }
        }
    }
}

fn render_services(locale: Locale, dashboard: &ClusterDashboard) -> Html {
    let mut rows: Vec<&ResourceRow> = dashboard
        .resources
        .iter()
        .filter(|row| !row.fences)
        .collect();
    rows.sort_by_key(|row| row.mood);
    let left = rows.len().saturating_sub(MAX_SERVICES);
    let of = |health: DashboardHealth| rows.iter().filter(|row| row.mood == health).count();
    let is_unmanaged =
        |row: &&&ResourceRow| row.mood == DashboardHealth::Meant && !row.on.is_empty();
    let unmanaged = rows.iter().filter(is_unmanaged).count();
    let counts = [
        (
            of(DashboardHealth::Ok) + of(DashboardHealth::Warn) + unmanaged,
            Locale::count_running as fn(Locale, usize) -> String,
        ),
        (of(DashboardHealth::Bad), Locale::count_down),
        (
            of(DashboardHealth::Meant) - unmanaged,
            Locale::count_stopped,
        ),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(count, label)| label(locale, *count)).collect();
    let table = html! {
        table {
            thead { tr { th scope="col" { (locale.service()) } th scope="col" { (locale.state()) } th scope="col" { (locale.runs_on()) } } }
            tbody {
                @for row in rows.iter().take(MAX_SERVICES) {
                    tr {
                        th scope="row" {
                            (resource_link(&row.id))
                            @if !row.members.is_empty() {
                                span.parts { @for part in &row.members { (resource_link(&part.id)) " " } }
                            }
                        }
                        td { (status_badge(row.mood, locale.resource_state(&row.state))) }
                        td { (render_locations(locale, row)) }
                    }
                }
            }
        }
        @if left > 0 { p { (locale.more_services(left)) " " a href="/resources" { (locale.all_resources()) } } }
    };
    tile(
        "services",
        locale.services(),
        &counts.join(locale.list_separator()),
        &table,
    )
}

/// Renders how a node would be stopped if it were lost. The text of `crm status`, "fenced by pdu",
/// would read as the node's state here.
pub(super) fn render_protection(locale: Locale, protection: &Protection) -> Html {
    match protection.devices.is_empty() {
        false => locale.fence_device(&isolated_name(&protection.devices.join(", "))),
        true => crm_message(&protection.text),
    }
}

/// Renders each node's state and its fencing mechanism.
pub(super) fn render_nodes(locale: Locale, dashboard: &ClusterDashboard) -> Html {
    let online = dashboard
        .nodes
        .iter()
        .filter(|it| it.mood != DashboardHealth::Bad)
        .count();
    let (votes, all) = dashboard.votes;
    let table = html! {
        table {
            thead { tr { th scope="col" { (locale.node()) } th scope="col" { (locale.state()) } th scope="col" { (locale.protection()) } } }
            tbody {
                @for it in &dashboard.nodes {
                    tr {
                        th scope="row" { (node_link(&it.name)) @if dashboard.dc.as_ref() == Some(&it.name) { " " small lang="en" { "DC" } } }
                        td { (status_badge(it.mood, locale.node_state(it.state))) }
                        td {
                            @if let Some(protection) = &it.protection {
                                (render_protection(locale, protection))
                                @if let Some(proof) = &protection.proof { "; " (locale.proof_of_loss(&isolated_name(proof))) }
                            }
                        }
                    }
                }
            }
        }
        @if all > 0 { p { (locale.votes_online(votes, all)) } }
    };
    tile(
        "nodes",
        locale.nodes(),
        &locale.nodes_online(online, dashboard.nodes.len()),
        &table,
    )
}

fn render_getting_started(context: &PageContext) -> Html {
    let locale = context.locale;
    let steps = html! {
        ol.steps {
            li.stack {
                h3 { (locale.add_two_nodes()) }
                p { (locale.three_nodes_help()) }
                p { (shell_command("systole token --short")) }
                p { (locale.run_on_new_node()) }
                p { (shell_command("systole join TOKEN")) }
            }
            li.stack {
                h3 { (locale.configure_fencing()) }
                (render_add_buttons(context, &[ObjectKind::FenceDevice]))
                p { (locale.or_disable_fencing()) }
                p { (shell_command("crm configure property stonith-enabled=false")) }
            }
            li.stack {
                h3 { (locale.add_virtual_ip()) }
                (render_add_buttons(context, &[ObjectKind::Resource]))
                p { (shell_command("crm configure primitive vip ocf:systole:IPaddr2 params ip=192.0.2.100 op monitor interval=5s")) }
            }
        }
    };
    tile("steps", locale.getting_started(), "", &steps)
}
