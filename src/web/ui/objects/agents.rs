//! The first step in creating a resource or fence device: choosing its agent.

use maud::{Html, html};

use super::route::ObjectRoute;
use crate::i18n::Locale;
use crate::terms::AgentName;
use crate::ui::components::{crm_message, percent_encode, render_headline, tile};
use crate::ui::layout::{PageContent, capitalize};
use systole_admin::analysis::dashboard::DashboardHealth;
use systole_admin::change::form::ObjectKind;
use systole_admin::failure::Failure;
use systole_admin::ops::agents::{list_agents, ocf_providers};

/// The provider of the built-in agents, which are listed first.
const BUILTIN_PROVIDER: &str = "systole";

/// Returns the agents that are installed on this node, by standard and provider.
fn installed_agents(kind: ObjectKind) -> Vec<(String, Vec<AgentName>)> {
    let mut providers = Vec::from_iter(ocf_providers());
    providers.sort_by_key(|it| it != BUILTIN_PROVIDER);
    let ocf = providers.iter().map(|it| ("ocf", Some(it.as_str())));
    let sources: Vec<_> = match kind {
        ObjectKind::FenceDevice => vec![("stonith", None)],
        _ => ocf.chain([("systemd", None), ("lsb", None)]).collect(),
    };
    let list = |(class, provider): (&str, Option<&str>)| {
        let names = list_agents(class, provider).ok()?.into_iter();
        let agents = names.map(|name| AgentName::new(class, provider, &name));
        let title = provider.map_or_else(|| class.to_owned(), |it| format!("{class}:{it}"));
        Some((title, agents.collect()))
    };
    sources.into_iter().filter_map(list).collect()
}

/// Parses the typed agent. A bare name such as `IPaddr2` selects the first installed agent with
/// that name.
pub(super) fn parse_agent(kind: ObjectKind, typed: &str) -> Result<AgentName, Failure> {
    typed.parse::<AgentName>().or_else(|invalid| {
        let mut all = installed_agents(kind).into_iter().flat_map(|it| it.1);
        let found = all.find(|agent| agent.kind.eq_ignore_ascii_case(typed));
        found.ok_or_else(|| Failure::usage(invalid.to_string()))
    })
}

/// Renders the choice of agents. `rejected` is the typed agent and the reason why it is unusable.
pub(super) fn render_view(
    locale: Locale,
    kind: ObjectKind,
    rejected: Option<(&str, &Failure)>,
) -> PageContent {
    let (path, sources) = (ObjectRoute::New(kind).path(), installed_agents(kind));
    let link = |agent: &AgentName| -> Html {
        let query = percent_encode(&agent.to_string());
        html! { a href=(format!("{path}?agent={query}")) { (agent.kind) } }
    };
    let chooser = html! {
        form.entry method="get" action=(path) {
            label for="agent" { (locale.form_agent_name()) }
            div.row {
                input #agent name="agent" list="agents" required size="36" autocomplete="off" autocapitalize="off" spellcheck="false"
                    value=[rejected.map(|it| it.0)] aria-invalid=[rejected.map(|_| "true")] aria-describedby="agent-problem";
                button.do { (locale.form_continue()) }
            }
            div.problem #agent-problem { @if let Some((_, failure)) = rejected { p { (crm_message(&capitalize(&failure.message))) } } }
            datalist #agents { @for agent in sources.iter().flat_map(|it| &it.1) { option value=(agent.to_string()) {} } }
        }
        @for (at, (title, agents)) in sources.iter().enumerate() {
            details open[at == 0] {
                summary { (title) " (" (agents.len()) ")" }
                ul.agents { @for agent in agents { li { (link(agent)) } } }
            }
        }
    };
    let title = locale.form_add(kind);
    let reason = html! { p { (locale.form_kind_help(kind)) } };
    let body = html! {
        (render_headline(DashboardHealth::Meant.into(), &title, &reason))
        (tile("choose", locale.form_choose_agent(), "", &chooser))
    };
    PageContent::form(title, body)
}
