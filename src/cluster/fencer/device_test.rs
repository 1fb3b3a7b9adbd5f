//! Tests a fence device without fencing anything.

use std::collections::BTreeMap;

use super::agent::{self, FenceAgentEnv};
use super::device::{HostCheck, find_mistake, parse_host_list};
use super::types::{AgentRun, Device, FenceAgentFeatures};

/// The shortest timeout of an action for which the device has none.
const TIMEOUT_MS: u64 = 30_000;
/// The exit status of `status` for a node that is off.
const STATUS_OFF: i32 = 2;

/// The result of a test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeviceTest {
    /// Nothing is wrong.
    Passed,
    /// The device works, but not for this node.
    NotTarget,
    /// The device does not work, for this reason.
    Failed(String),
}

/// Runs tests in sequence. An action that is the same for several targets runs once.
pub struct DeviceTester<'a, S> {
    agent_env: &'a FenceAgentEnv,
    nodes: Vec<String>,
    stop: S,
    /// The timeout of an action for which the device has no parameter, in milliseconds.
    pub timeout_ms: u64,
    features: BTreeMap<String, Result<FenceAgentFeatures, String>>,
    results: Vec<(AgentRun, agent::Result)>,
}

impl<'a, S: AsyncFn()> DeviceTester<'a, S> {
    /// `nodes` are the names of the members. An agent is killed when `stop` completes.
    pub fn new(agent_env: &'a FenceAgentEnv, nodes: Vec<String>, stop: S) -> Self {
        Self {
            agent_env,
            nodes,
            stop,
            timeout_ms: TIMEOUT_MS,
            features: BTreeMap::new(),
            results: Vec::new(),
        }
    }

    /// Has the agent validate the parameters, which does not contact the device.
    pub async fn validate(&mut self, device: &Device, target: &str) -> DeviceTest {
        match self.features(device).await {
            Ok(it) if let Some(why) = find_mistake(device, &it, target, &self.nodes) => {
                DeviceTest::Failed(why)
            }
            Ok(it) if !it.actions.contains("validate-all") => DeviceTest::Passed,
            Ok(it) => verdict(self.run(device, &it, "validate-all", Some(target)).await),
            Err(why) => DeviceTest::Failed(why),
        }
    }

    /// Tests whether the device responds, and knows `target` as a node that is on.
    pub async fn test(&mut self, device: &Device, target: &str) -> DeviceTest {
        let features = match self.features(device).await {
            Ok(it) if let Some(why) = find_mistake(device, &it, target, &self.nodes) => {
                return DeviceTest::Failed(why);
            }
            Ok(features) => features,
            Err(why) => return DeviceTest::Failed(why),
        };
        let monitored = verdict(self.run(device, &features, "monitor", None).await);
        if monitored != DeviceTest::Passed {
            return monitored;
        }
        let check = device.host_check(Some(&features));
        if check == Some(HostCheck::DynamicList)
            && let (Ok(0), list) = self.run(device, &features, "list", None).await
            && !device.is_listed(target, &parse_host_list(&list))
        {
            return DeviceTest::NotTarget;
        }
        // A home-made script may fence whatever the action is, so only agents from the fence-agents
        // library, which all offer `manpage`, get the name of a healthy node.
        let is_safe = features.actions.contains("manpage")
            && !device.params.contains_key("pcmk_status_action");
        if !is_safe || !device.reports_power(&features) {
            return DeviceTest::Passed;
        }
        match self.run(device, &features, "status", Some(target)).await {
            (Ok(STATUS_OFF), _) => DeviceTest::Failed(format!(
                "it reports {target} as off, so it controls another machine"
            )),
            (Ok(1), _) if check == Some(HostCheck::Status) => DeviceTest::NotTarget,
            result => verdict(result),
        }
    }

    async fn features(&mut self, device: &Device) -> Result<FenceAgentFeatures, String> {
        if !self.features.contains_key(&device.agent) {
            let read = agent::features(self.agent_env, &device.agent).await;
            self.features.insert(device.agent.clone(), read);
        }
        self.features[&device.agent].clone()
    }

    async fn run(
        &mut self,
        device: &Device,
        features: &FenceAgentFeatures,
        action: &str,
        target: Option<&str>,
    ) -> agent::Result {
        let timeout_ms = device.timeout_ms(action, self.timeout_ms.max(TIMEOUT_MS));
        let (action, input) = device.agent_input(action, target, Some(features));
        let mut earlier = self.results.iter();
        if let Some((_, result)) =
            earlier.find(|(it, _)| it.device == device.id && it.input == input)
        {
            return result.clone();
        }
        let run = AgentRun {
            agent: device.agent.clone(),
            device: device.id.clone(),
            action,
            input,
            timeout_ms,
            target: None,
        };
        let result = agent::run_until(self.agent_env, &run, (self.stop)()).await;
        self.results.push((run, result.clone()));
        result
    }
}

fn verdict((result, output): agent::Result) -> DeviceTest {
    let lines = output.lines().filter(|it| !it.trim().is_empty());
    // The fence-agents library puts the time before an error, and a hint on usage after it.
    let error = lines
        .clone()
        .find_map(|it| Some(it.split_once("ERROR: ")?.1));
    match (result, error.or_else(|| lines.clone().next_back())) {
        (Ok(0), _) => DeviceTest::Passed,
        (Ok(_), Some(line)) => DeviceTest::Failed(line.to_owned()),
        (Ok(code), None) => DeviceTest::Failed(format!("its agent exits with status {code}")),
        (Err(failure), _) => DeviceTest::Failed(failure.to_string()),
    }
}
