//! Checks resources and fence devices, on a thread of its own because files may be on a hung disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::executor::run_masked;
use systole_admin::analysis::readiness::{Candidate, candidates, newly_tied};
use systole_admin::masking::masker_for;
use systole_cluster::readiness::{
    DeviceTest, DeviceTester, Fault, FaultKind, FencingCoverage, recorded_faults,
};
use systole_core::language::secret::{SecretMasker, mask_values};
use systole_host::health_check::HealthCheck;
use tokio::sync::{Mutex, oneshot};

use super::device_tests;
use super::prerequisites;
use super::sandbox::{self, Sandbox};
use crate::cib::Cib;
use crate::cib::config::{automatic, options};
use crate::executor::agent::{AgentEnvironment, metadata};
use crate::executor::{Invocation, driver};
use crate::fencer::Device;
use crate::raft::Member;
use crate::terms::{AgentName, ExecStatus, NodeName, OcfExit, Standard};
use crate::xml::Element;
use crate::{agent_env, clock};

const VALIDATE: &str = "validate-all";
const VALIDATE_TIMEOUT_MS: u64 = 20_000;

/// The first validation result of each resource since it became active here.
type Baseline = BTreeMap<String, Option<String>>;

/// A hung disk blocks at most one thread for the record and one for previews.
static THREADS: [Mutex<Baseline>; 2] = [const { Mutex::const_new(Baseline::new()) }; 2];

/// What to check.
pub(super) enum Scope {
    /// What needs no agent. These faults of the last full check remain, as far as they still apply.
    Quick(Vec<Fault>),
    /// Everything but the fence devices that were tested recently. These are the recorded faults.
    Periodic(Vec<Fault>),
    /// Everything.
    Full,
    /// What this configuration adds or changes.
    Change {
        configuration: Element,
        contacts_devices: bool,
        /// A fence device to test even if it is unchanged.
        device: Option<String>,
    },
}

/// One run of the checks.
pub(super) struct Inspection {
    pub(super) cib: Cib,
    pub(super) scope: Scope,
    pub(super) agent_env: AgentEnvironment,
    /// The primitives that run on this node.
    pub(super) active: BTreeSet<String>,
    pub(super) online: Vec<NodeName>,
    pub(super) members: Vec<Member>,
    /// Whether a node is being fenced. Tests give way to that, because a device may allow one session.
    pub(super) is_fencing: Box<dyn Fn() -> bool + Send>,
}

/// Runs the new health checks of a running resource that the change does not restart.
async fn try_health_checks(resource: &Candidate, old: &[Candidate]) -> Option<Fault> {
    const TIMEOUT_MS: u64 = 10_000;
    let old = old.iter().find(|it| {
        it.id == resource.id && it.agent == resource.agent && it.params == resource.params
    })?;
    for text in resource
        .health_checks
        .iter()
        .filter(|it| !old.health_checks.contains(it))
    {
        if let Err(why) = text.parse::<HealthCheck>().ok()?.run(TIMEOUT_MS).await {
            let cause = format!("its new health check fails, so it would be restarted: {why}");
            return Some(Fault::new(FaultKind::Misconfigured, &resource.id, &cause));
        }
    }
    None
}

impl Inspection {
    /// Returns the faults. Dropping the future kills the running agent.
    pub(super) async fn run(self) -> Result<Vec<Fault>, String> {
        let mut slot = THREADS[usize::from(matches!(self.scope, Scope::Change { .. }))]
            .lock()
            .await;
        let (sender, receiver) = oneshot::channel();
        // The policy engine recurses along long colocation chains.
        let thread = std::thread::Builder::new()
            .name("readiness".into())
            .stack_size(16 << 20);
        let spawned = thread.spawn(move || {
            let was_cancelled = std::cell::Cell::new(false);
            let is_cancelled = || {
                was_cancelled.set(was_cancelled.get() || sender.is_closed() || (self.is_fencing)());
                was_cancelled.get()
            };
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            let result =
                match runtime.map(|it| it.block_on(self.find_faults(&mut slot, &is_cancelled))) {
                    _ if was_cancelled.get() => Err("a node is being fenced".into()),
                    result => result.map_err(|e| e.to_string()),
                };
            drop(slot);
            let _ = sender.send(result);
        });
        spawned.map_err(|e| e.to_string())?;
        receiver.await.map_err(|e| e.to_string())?
    }

    async fn find_faults(
        &self,
        baseline: &mut Baseline,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Vec<Fault> {
        let (me, input) = (&self.agent_env.node, clock::input_at(clock::wall_s()));
        let resources_of = |cib: &Cib| candidates(cib.root(), me.as_str(), &self.active, &input);
        // Devices are usually added before fencing is enabled.
        let is_change = matches!(self.scope, Scope::Change { .. });
        let devices_of = |cib: &Cib| match is_change
            || clock::effective_options(cib).fencing_enabled()
            || options::boolean(cib, automatic::AUTO_FENCING)
        {
            true => FencingCoverage::new(cib, &input, self.online.iter().cloned()).tests_for(me),
            false => Vec::new(),
        };
        let (mut resources, mut devices) = (resources_of(&self.cib), devices_of(&self.cib));
        let mut mistakes = super::mistakes::find_duplicates(&resources);
        let mut cib = self.cib.clone();
        if !is_change {
            let active = resources.iter().filter(|it| self.active.contains(&it.id));
            mistakes.extend(super::conflicts::find(&Vec::from_iter(active)).await);
        }
        if let Scope::Change {
            configuration,
            contacts_devices,
            device,
        } = &self.scope
        {
            let mut root = self.cib.root().clone();
            *root.child_or_new("configuration") = configuration.clone();
            cib = Cib::new(root);
            let old = std::mem::replace(&mut resources, resources_of(&cib));
            // Of two resources for one unit, the later is at fault, and a merge may put the new one first.
            resources.sort_by_key(|it| !old.iter().any(|old| old.id == it.id));
            let known =
                std::mem::replace(&mut mistakes, super::mistakes::find_duplicates(&resources));
            mistakes.retain(|it| !known.contains(it));
            let tied = newly_tied(self.cib.root(), configuration);
            resources.retain(|it| !old.contains(it) || tied.contains(&it.id));
            if *contacts_devices && mistakes.is_empty() {
                let resources_now = self.cib.section("resources");
                let is_new = |id: &str| resources_now.is_none_or(|it| it.find_id(id).is_none());
                let new = Vec::from_iter(resources.iter().filter(|it| is_new(&it.id)));
                mistakes.extend(super::conflicts::find(&new).await);
            }
            // A half-typed check must not run.
            for it in resources
                .iter()
                .filter(|it| *contacts_devices && self.active.contains(&it.id))
            {
                mistakes.extend(try_health_checks(it, &old).await);
            }
            let old = std::mem::replace(&mut devices, devices_of(&cib));
            devices.retain(|it| !old.contains(it) || device.as_deref() == Some(it.0.id.as_str()));
        }
        baseline.retain(|id, _| self.active.contains(id));
        let mut faults = prerequisites::check(&self.agent_env, &resources, &self.members).await;
        faults.retain(|it| match it.kind {
            FaultKind::StrayUnit => !is_change && self.is_stopped_here(&it.subject),
            // A unit is gated once its resource is committed.
            FaultKind::EnabledUnit => !is_change,
            _ => true,
        });
        faults.extend(mistakes);
        resources.retain(|it| {
            let is_known = faults
                .iter()
                .any(|fault| fault.kind.prevents_start() && fault.subject == it.id);
            // A running resource has its monitor, and is validated once.
            !is_known && !baseline.contains_key(&it.id)
        });
        faults.extend(
            baseline.iter().filter_map(|(id, cause)| {
                Some(Fault::new(FaultKind::Harmless, id, cause.as_ref()?))
            }),
        );
        if let Scope::Quick(earlier) = &self.scope {
            let applies = |fault: &&Fault| {
                resources
                    .iter()
                    .any(|it| it.id == fault.subject && !self.active.contains(&it.id))
                    || devices
                        .iter()
                        .any(|(it, _)| it.id.as_str() == fault.subject)
            };
            faults.extend(earlier.iter().filter(applies).cloned());
            return faults;
        }
        faults.extend(
            self.validate_all(&cib, &resources, baseline, is_cancelled)
                .await,
        );
        let known = recorded_faults(self.cib.status());
        faults
            .iter_mut()
            .for_each(|it| it.discount(known.iter().map(|it| &it.1)));
        faults.extend(self.test_devices(&cib, &devices, is_cancelled).await);
        faults
    }

    /// Validates each distinct definition once. The result for a healthy resource is its baseline.
    async fn validate_all(
        &self,
        cib: &Cib,
        resources: &[Candidate],
        baseline: &mut Baseline,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Vec<Fault> {
        let stop = async || await_cancellation(is_cancelled).await;
        let sandbox = Sandbox::new(&self.agent_env, cib.clone());
        let is_change = matches!(self.scope, Scope::Change { .. });
        let mut faults = Vec::new();
        let (mut offers, mut results) = (BTreeMap::new(), BTreeMap::new());
        for it in resources.iter().take_while(|_| !is_cancelled()) {
            let agent = it.agent.to_string();
            if !offers.contains_key(&agent) {
                offers.insert(agent.clone(), self.validation_masker(&it.agent).await);
            }
            let key = (agent, &it.params, &it.meta, it.dependency);
            if let Some(masker) = offers[&key.0]
                .as_ref()
                .filter(|_| !results.contains_key(&key))
            {
                results.insert(
                    key.clone(),
                    self.validate(it, masker, &sandbox, stop()).await,
                );
            }
            let (cause, mut kind) = (results.get(&key).cloned().flatten(), FaultKind::Validation);
            if !is_change && self.is_healthy_here(&it.id) && !is_cancelled() {
                baseline.insert(it.id.clone(), cause.clone());
                kind = FaultKind::Harmless;
            }
            faults.extend(cause.map(|cause| Fault::new(kind, &it.id, &cause)));
        }
        faults
    }

    async fn test_devices(
        &self,
        cib: &Cib,
        devices: &[(Device, NodeName)],
        is_cancelled: &dyn Fn() -> bool,
    ) -> Vec<Fault> {
        let stop = async || await_cancellation(is_cancelled).await;
        let mut faults = Vec::new();
        let mut fence_env = agent_env::fence_environment(&self.agent_env);
        let only_validates =
            matches!(self.scope, Scope::Change { contacts_devices, .. } if !contacts_devices);
        fence_env
            .extra_env
            .extend(only_validates.then(sandbox::variable));
        let nodes = self.members.iter().map(|it| it.name.to_string()).collect();
        let interval_ms = clock::effective_options(cib).span_ms("readiness-interval");
        let interval = std::time::Duration::from_millis(interval_ms);
        let mut tester = DeviceTester::new(&fence_env, nodes, &stop);
        for (device, target) in devices.iter().take_while(|_| !is_cancelled()) {
            let recorded = match &self.scope {
                Scope::Periodic(recorded) => Some(recorded.iter().find(|it| {
                    it.subject == device.id.as_str()
                        && it.target.as_deref() == Some(target.as_str())
                })),
                _ => None,
            };
            if let Some(fault) =
                recorded.filter(|it| device_tests::is_current(device, target, *it, interval))
            {
                faults.extend(fault.cloned());
                continue;
            }
            let timeout_ms = device_tests::operation_timeout_ms(cib, Some(device.id.as_str()));
            tester.timeout_ms = timeout_ms.unwrap_or_default();
            let result = match only_validates {
                true => tester.validate(device, target.as_str()).await,
                false => tester.test(device, target.as_str()).await,
            };
            if !is_cancelled() && !matches!(self.scope, Scope::Change { .. }) {
                device_tests::note(device, target, result == DeviceTest::Passed);
            }
            let (kind, cause) = match result {
                DeviceTest::Passed => continue,
                DeviceTest::Failed(it) if only_validates && sandbox::is_inconclusive(&it) => {
                    continue;
                }
                DeviceTest::NotTarget => {
                    (FaultKind::NotTarget, format!("it does not list {target}"))
                }
                DeviceTest::Failed(cause) => {
                    (FaultKind::Device, self.mask(&cause, device.params.clone()))
                }
            };
            let target = Some(target.to_string());
            faults.push(Fault {
                target,
                ..Fault::new(kind, device.id.as_str(), &cause)
            });
        }
        faults
    }

    fn history(&self, id: &str) -> Option<&Element> {
        let mut states = self.cib.status()?.children();
        let own = states.find(|it| it.get("uname") == Some(self.agent_env.node.as_str()))?;
        own.descend(&["lrm", "lrm_resources"])?
            .child_by_id("lrm_resource", id)
    }

    /// Whether the resource is active here, with no failed or pending operation.
    fn is_healthy_here(&self, id: &str) -> bool {
        let is_success = |op: &Element| matches!(op.get("rc-code"), Some("0" | "8"));
        self.active.contains(id)
            && self
                .history(id)
                .is_some_and(|it| it.children().all(is_success))
    }

    /// Whether the cluster is sure that the resource does not run here.
    fn is_stopped_here(&self, id: &str) -> bool {
        let last = self
            .history(id)
            .and_then(|it| it.find_id(&format!("{id}_last_0")));
        let result = last.and_then(|op| op.get("operation").zip(op.get("rc-code")));
        !self.active.contains(id) && matches!(result, Some(("stop", "0") | ("monitor", "7")))
    }

    /// Returns the masker for an agent's output, if the agent can validate.
    async fn validation_masker(&self, agent: &AgentName) -> Option<SecretMasker> {
        if agent.standard() != Standard::Ocf {
            return None;
        }
        let text = driver::metadata_text(&self.agent_env, agent).await.ok()?;
        let described = metadata::parse(&text).ok()?;
        let private = described.parameters.iter().filter(|it| it.private);
        let masker = SecretMasker::with_private_names(private.map(|it| it.name.as_str()));
        (described.actions.iter().any(|it| it == VALIDATE)).then_some(masker)
    }

    /// Returns why the agent rejects the resource, unless a failover might bring what is missing.
    async fn validate(
        &self,
        resource: &Candidate,
        masker: &SecretMasker,
        sandbox: &Sandbox<'_>,
        stop: impl Future<Output = ()>,
    ) -> Option<String> {
        // Only these agents tell a wrong parameter from something that the host lacks, and are known
        // to change nothing.
        let is_bundled = resource.agent.provider.as_deref() == Some("systole");
        if !resource.is_testable() && !is_bundled {
            return None;
        }
        let mut params = [&resource.params[..], &resource.meta].concat();
        params.push(("CRM_meta_timeout".into(), VALIDATE_TIMEOUT_MS.to_string()));
        // OCF 1.1: also check this host.
        params.push(("OCF_CHECK_LEVEL".into(), "10".into()));
        // This agent rejects its own default, before it gets to the configuration file.
        if resource.agent.kind == "nginx" && resource.param("status10url").is_none() {
            params.push(("status10url".into(), "http://localhost/".into()));
        }
        let call = Invocation {
            agent: resource.agent.clone(),
            rsc: resource.id.as_str().into(),
            task: VALIDATE.into(),
            params,
            timeout_ms: VALIDATE_TIMEOUT_MS,
            kill_process_only: false,
        };
        let agent_env = match is_bundled {
            true => &self.agent_env,
            false => sandbox.environment(),
        };
        let (outcome, output) = run_masked(agent_env, call, masker, None, None, None, stop).await;
        let printed = format!("{}\n{}", output.stdout(), output.stderr());
        let is_rejected = match outcome.rc {
            OcfExit::OK | OcfExit::UNIMPLEMENTED | OcfExit::NOT_RUNNING => false,
            _ if outcome.status == ExecStatus::TimedOut => false,
            _ if !is_bundled && sandbox::is_inconclusive(&printed) => false,
            // `nginx -t` binds the service's address.
            _ if printed.contains("assign requested address") => false,
            rc => rc == OcfExit::NOT_CONFIGURED || resource.is_testable(),
        };
        let mut lines = printed.lines().filter(|it| !it.trim().is_empty());
        let error = lines
            .clone()
            .find_map(|it| Some(it.split_once("ERROR: ")?.1));
        let cause = outcome
            .reason
            .as_deref()
            .or(error)
            .or_else(|| lines.next_back());
        let cause = cause.map_or_else(
            || format!("{VALIDATE} fails: {}", outcome.rc.text().to_lowercase()),
            str::to_owned,
        );
        is_rejected.then(|| self.mask(&cause, resource.params.clone()))
    }

    /// Masks the values that the cluster's own patterns make secret.
    fn mask(&self, text: &str, params: impl IntoIterator<Item = (String, String)>) -> String {
        // A draft may name agents with private parameters that the CIB does not have yet.
        let mut root = self.cib.root().clone();
        if let Scope::Change { configuration, .. } = &self.scope {
            *root.child_or_new("configuration") = configuration.clone();
        }
        let masker = masker_for(&root);
        let secrets = params
            .into_iter()
            .filter(|(name, value)| masker.hides(name, value));
        mask_values(text, &secrets.map(|(_, value)| value).collect::<Vec<_>>())
    }
}

async fn await_cancellation(is_cancelled: &dyn Fn() -> bool) {
    while !is_cancelled() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
