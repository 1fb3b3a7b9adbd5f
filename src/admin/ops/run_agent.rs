//! Runs a resource agent directly on the local node, bypassing the cluster.

use std::time::Duration;

use crate::{
    access::Access,
    executor::{self, Invocation, RunOutput},
    failure::Failure,
    policy::facts::Facts,
    terms::{AgentName, CrmExit, OcfExit, RscId},
};

use super::{
    agents,
    facts::{active_locations, facts_of, find_resource, require_resource},
    fence_device,
    node::local_node,
};

const DEFAULT_TIMEOUT_MS: u64 = 20_000;

/// The agent action to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentTask {
    /// Validate the parameters.
    Validate,
    /// Check whether the resource is running.
    Check,
    /// Start the resource.
    Start,
    /// Stop the resource.
    Stop,
    /// Promote the resource.
    Promote,
    /// Demote the resource.
    Demote,
}

impl AgentTask {
    /// Returns the name that Pacemaker's tools use in options and output.
    pub fn option_name(self) -> &'static str {
        match self {
            AgentTask::Validate => "validate",
            AgentTask::Check => "force-check",
            AgentTask::Start => "force-start",
            AgentTask::Stop => "force-stop",
            AgentTask::Promote => "force-promote",
            AgentTask::Demote => "force-demote",
        }
    }

    /// Returns the action name passed to the agent.
    fn action(self) -> &'static str {
        match self {
            AgentTask::Validate => "validate-all",
            AgentTask::Check => "monitor",
            AgentTask::Start => "start",
            AgentTask::Stop => "stop",
            AgentTask::Promote => "promote",
            AgentTask::Demote => "demote",
        }
    }
}

/// The agent to run, with its resource and parameters.
pub struct AgentTarget {
    /// The agent.
    pub agent: AgentName,
    /// The resource id, if any.
    pub rsc: Option<String>,
    params: Vec<(String, String)>,
}

/// The result of an agent run.
pub struct AgentRunResult {
    /// The agent that was run.
    pub subject: AgentTarget,
    /// The action that was run.
    pub task: AgentTask,
    /// The exit status.
    pub outcome: executor::Outcome,
    /// The agent's output.
    pub heard: executor::RunOutput,
}

impl AgentRunResult {
    /// Passes the agent's exit code on as the command's exit code.
    pub fn result(&self) -> Result<(), Failure> {
        match self.outcome.rc {
            OcfExit::OK => Ok(()),
            rc => Err(Failure::new(CrmExit(rc.0), "")),
        }
    }
}

/// Runs the agent and waits for it to exit.
pub fn run(
    target: AgentTarget,
    task: AgentTask,
    timeout_ms: Option<u64>,
) -> Result<AgentRunResult, Failure> {
    let timeout_ms = timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS);
    let call = Invocation {
        agent: target.agent.clone(),
        rsc: RscId::from(target.rsc.as_deref().unwrap_or("test")),
        task: task.action().into(),
        params: target.params.clone(),
        timeout_ms,
        kill_process_only: false,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let search_paths = agents::agent_search_paths();
    let outcome = runtime.block_on(async {
        let limit = Duration::from_millis(timeout_ms);
        let stop = std::future::pending();
        let run = async {
            match call.agent.is_fencing() {
                true => (
                    fence_device::run(&search_paths, &call).await,
                    RunOutput::default(),
                ),
                false => {
                    executor::run_agent_with_output(&search_paths, call, None, None, stop).await
                }
            }
        };
        // The agent's own timeout fires first. This outer timeout covers an agent that cannot be
        // killed.
        tokio::time::timeout(limit + Duration::from_secs(5), run).await
    });
    let (outcome, output) = outcome
        .map_err(|_| Failure::new(CrmExit::TIMEOUT, format!("{} timed out", target.agent)))?;
    Ok(AgentRunResult {
        subject: target,
        task,
        outcome,
        heard: output,
    })
}

impl AgentTarget {
    /// Uses a resource's agent and parameters. A resource that may already be running locally is
    /// not started without `force`.
    pub fn from_resource(
        access: &mut dyn Access,
        id: &str,
        task: AgentTask,
        force: bool,
    ) -> Result<Self, Failure> {
        let cib = access.cib()?;
        let facts = facts_of(&cib);
        let rsc = require_resource(&facts, &cib, id)?;
        let it = &facts.rscs[rsc];
        let Some(leaf) = facts
            .leaves(rsc)
            .first()
            .copied()
            .filter(|_| it.bundle().is_none())
        else {
            return Err(Failure::usage(format!("{id} has no agent of its own")));
        };
        if !it.is_primitive() && it.clone_facts().is_none() {
            return Err(Failure::usage(format!("{id} has no agent of its own"))
                .with_hint("name one of its members"));
        }
        if matches!(
            task,
            AgentTask::Start | AgentTask::Promote | AgentTask::Demote
        ) && !force
        {
            reject_running_clone(access, &facts, id)?;
        }
        let it = &facts.rscs[leaf];
        let mut parts = vec![it.agent.class.to_string()];
        parts.extend(it.agent.provider.as_ref().map(ToString::to_string));
        parts.push(it.agent.kind.to_string());
        let parts = parts.join(":");
        let agent = parts.parse().map_err(|_| {
            Failure::new(CrmExit::NO_SUCH, format!("{id}: agent '{parts}' not found"))
        })?;
        let params = facts.params(leaf, None);
        let params = params.iter();
        let mut params: Vec<(String, String)> = params
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        params.push((
            "crm_feature_set".to_owned(),
            crate::terms::FEATURE_SET.to_owned(),
        ));
        Ok(AgentTarget {
            agent,
            rsc: Some(it.xml_id.to_string()),
            params,
        })
    }

    /// An agent without a resource.
    pub fn from_agent(class: &str, provider: Option<&str>, kind: &str) -> Result<Self, Failure> {
        let name = match provider {
            Some(provider) => format!("{class}:{provider}:{kind}"),
            None => format!("{class}:{kind}"),
        };
        let shown = provider.unwrap_or_default();
        let unknown = || Failure::usage(format!("{class}:{shown}:{kind} is not a known resource"));
        let agent: AgentName = name.parse().map_err(|_| unknown())?;
        if class == "ocf" && provider.is_none() {
            return Err(unknown());
        }
        let search_paths = agents::agent_search_paths();
        let known = match class {
            "stonith" => executor::agent::find::find_fence(&search_paths, kind),
            _ => executor::agent::find::find(&search_paths, &agent),
        };
        known.map_err(|error| unknown().with_hint(error.to_string()))?;
        Ok(AgentTarget {
            agent,
            rsc: None,
            params: Vec::new(),
        })
    }

    /// Overrides a configured parameter.
    pub fn set_parameter(&mut self, name: &str, value: &str) {
        self.params.retain(|(known, _)| known != name);
        self.params.push((name.to_owned(), value.to_owned()));
    }

    /// Sets the monitor depth (`OCF_CHECK_LEVEL`).
    pub fn set_check_level(&mut self, level: &str) {
        let level = ("OCF_CHECK_LEVEL".to_owned(), level.to_owned());
        self.params.push(level);
    }
}

/// Fails if a clone instance is already running locally, since it would be started twice.
fn reject_running_clone(access: &mut dyn Access, facts: &Facts, id: &str) -> Result<(), Failure> {
    let cloned = find_resource(facts, id)
        .is_some_and(|rsc| facts.rscs[facts.top_of(rsc)].clone_facts().is_some());
    let local = local_node(access)?;
    let runs = active_locations(facts, id)
        .iter()
        .any(|(node, _)| facts.nodes[*node].name.as_str() == local);
    if cloned && runs {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            format!("the cluster reports that an instance of {id} is already running on {local}"),
        )
        .with_hint("use --force to override"));
    }
    Ok(())
}

/// Parses a `NAME=VALUE` parameter override.
pub fn parse_parameter(text: &str) -> Result<(String, String), Failure> {
    text.split_once('=')
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or_else(|| Failure::usage(format!("--option {text}: expected NAME=VALUE")))
}
