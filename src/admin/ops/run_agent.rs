//! Runs a resource agent directly on the local node, bypassing the cluster.

use std::time::Duration;

use crate::{
    access::Access,
    executor::{self, Heard, Invocation},
    failure::Failure,
    policy::facts::Facts,
    terms::{AgentName, CrmExit, OcfExit, RscId},
};

use super::{
    agents,
    facts::{facts_of, find, found, places},
    fence_device,
    node::local_node,
};

const PATIENCE_MS: u64 = 20_000;

/// The agent action to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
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

impl Task {
    /// Returns the name that Pacemaker's tools use in options and output.
    pub fn word(self) -> &'static str {
        match self {
            Task::Validate => "validate",
            Task::Check => "force-check",
            Task::Start => "force-start",
            Task::Stop => "force-stop",
            Task::Promote => "force-promote",
            Task::Demote => "force-demote",
        }
    }

    /// Returns the action name passed to the agent.
    fn action(self) -> &'static str {
        match self {
            Task::Validate => "validate-all",
            Task::Check => "monitor",
            Task::Start => "start",
            Task::Stop => "stop",
            Task::Promote => "promote",
            Task::Demote => "demote",
        }
    }
}

/// The agent to run, with its resource and parameters.
pub struct Subject {
    /// The agent.
    pub agent: AgentName,
    /// The resource id, if any.
    pub rsc: Option<String>,
    params: Vec<(String, String)>,
}

/// The result of an agent run.
pub struct Ran {
    /// The agent that was run.
    pub subject: Subject,
    /// The action that was run.
    pub task: Task,
    /// The exit status.
    pub outcome: executor::Outcome,
    /// The agent's output.
    pub heard: executor::Heard,
}

impl Ran {
    /// Passes the agent's exit code on as the command's exit code.
    pub fn result(&self) -> Result<(), Failure> {
        match self.outcome.rc {
            OcfExit::OK => Ok(()),
            rc => Err(Failure::new(CrmExit(rc.0), "")),
        }
    }
}

/// Runs the agent and waits for it to exit.
pub fn run(subject: Subject, task: Task, timeout_ms: Option<u64>) -> Result<Ran, Failure> {
    let timeout_ms = timeout_ms.unwrap_or(PATIENCE_MS);
    let call = Invocation {
        agent: subject.agent.clone(),
        rsc: RscId::from(subject.rsc.as_deref().unwrap_or("test")),
        task: task.action().into(),
        params: subject.params.clone(),
        timeout_ms,
        kill_process_only: false,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let place = agents::place();
    let outcome = runtime.block_on(async {
        let limit = Duration::from_millis(timeout_ms);
        let stop = std::future::pending();
        let run = async {
            match call.agent.is_fencing() {
                true => (fence_device::run(&place, &call).await, Heard::default()),
                false => executor::driver::run_and_hear(&place, call, None, None, stop).await,
            }
        };
        // The agent's own timeout fires first; this one covers an agent that cannot be killed.
        tokio::time::timeout(limit + Duration::from_secs(5), run).await
    });
    let (outcome, heard) = outcome
        .map_err(|_| Failure::new(CrmExit::TIMEOUT, format!("{} timed out", subject.agent)))?;
    Ok(Ran {
        subject,
        task,
        outcome,
        heard,
    })
}

impl Subject {
    /// Uses a resource's agent and parameters. A resource that may already be running locally is
    /// not started without `force`.
    pub fn resource(
        access: &mut dyn Access,
        id: &str,
        task: Task,
        force: bool,
    ) -> Result<Self, Failure> {
        let cib = access.cib()?;
        let facts = facts_of(&cib);
        let rsc = found(&facts, &cib, id)?;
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
                .cure("name one of its members"));
        }
        if matches!(task, Task::Start | Task::Promote | Task::Demote) && !force {
            refuse_clone(access, &facts, id)?;
        }
        let it = &facts.rscs[leaf];
        let mut words = vec![it.agent.class.to_string()];
        words.extend(it.agent.provider.as_ref().map(ToString::to_string));
        words.push(it.agent.kind.to_string());
        let words = words.join(":");
        let agent = words.parse().map_err(|_| {
            Failure::new(CrmExit::NO_SUCH, format!("{id}: agent '{words}' not found"))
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
        Ok(Subject {
            agent,
            rsc: Some(it.xml_id.to_string()),
            params,
        })
    }

    /// An agent without a resource.
    pub fn agent(class: &str, provider: Option<&str>, kind: &str) -> Result<Self, Failure> {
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
        let place = agents::place();
        let known = match class {
            "stonith" => executor::agent::find::find_fence(&place, kind),
            _ => executor::agent::find::find(&place, &agent),
        };
        known.map_err(|error| unknown().cure(error.to_string()))?;
        Ok(Subject {
            agent,
            rsc: None,
            params: Vec::new(),
        })
    }

    /// Overrides a configured parameter.
    pub fn set(&mut self, name: &str, value: &str) {
        self.params.retain(|(known, _)| known != name);
        self.params.push((name.to_owned(), value.to_owned()));
    }

    /// Sets the monitor depth (`OCF_CHECK_LEVEL`).
    pub fn check_level(&mut self, level: &str) {
        let level = ("OCF_CHECK_LEVEL".to_owned(), level.to_owned());
        self.params.push(level);
    }
}

/// Fails if a clone instance is already running locally, since it would be started twice.
fn refuse_clone(access: &mut dyn Access, facts: &Facts, id: &str) -> Result<(), Failure> {
    let cloned =
        find(facts, id).is_some_and(|rsc| facts.rscs[facts.top_of(rsc)].clone_facts().is_some());
    let here = local_node(access)?;
    let runs = places(facts, id)
        .iter()
        .any(|(node, _)| facts.nodes[*node].name.as_str() == here);
    if cloned && runs {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            format!("the cluster reports that an instance of {id} is already running on {here}"),
        )
        .cure("use --force to override"));
    }
    Ok(())
}

/// Parses a `NAME=VALUE` parameter override.
pub fn parameter(text: &str) -> Result<(String, String), Failure> {
    text.split_once('=')
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or_else(|| Failure::usage(format!("--option {text}: expected NAME=VALUE")))
}
