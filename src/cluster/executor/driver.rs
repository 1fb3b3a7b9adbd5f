//! Async driver for the executor: one loop that steps the state machine, and one task per running
//! agent.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::OptionFuture;
use tokio::sync::{mpsc, oneshot, watch};

use crate::clock::{self, Mono};
use crate::counts;
use crate::language::secret::SecretMasker;
use crate::process::{self, ControlGroup};
use crate::terms::{AgentName, ExecStatus, NodeName, OcfExit, OpKey, RscId, Term, Verb};

use super::agent::systemd::UnitAdopter;
use super::agent::{AgentEnvironment, ocf, systemd};
use super::call_ids::CallIdAllocator;
use super::local::LocalResourceTracker;
use super::machine::{InheritedResources, Machine, Now};
use super::output_store::AgentOutputStore;
use super::types::{
    DeviceTask, Effect, Event, Invocation, Metadata, OperationCommand, Outcome, Report, RunId,
};

mod failure_watch;
mod file_version;
mod health;
mod journal_store;
mod logging;
mod queued_stops;
mod stray_copy;

use failure_watch::FailureWatch;
use file_version::FileVersion;
use health::ServiceCheck;
use journal_store::JournalStore;
use logging::{log_failure, log_success, record_result_metrics};
use queued_stops::StopProgress;
use stray_copy::OwnerLookup;
use systole_protocol::executor::{AttributeReader, read_journal, read_metadata, run_masked};
pub use systole_protocol::executor::{metadata_text, run_agent, run_agent_with_output};

/// Executor configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// Paths and environment for agents.
    pub place: AgentEnvironment,
    /// Maximum number of concurrent agents. Stops are exempt.
    pub limit: usize,
    /// Directory for state that survives reboots: the call id counter.
    pub state_dir: PathBuf,
    /// Directory for volatile state: the running agents.
    pub run_dir: PathBuf,
    /// The highest call id of this node in the CIB.
    pub last_call: i64,
    /// Notifies the guard process, if any, which stops this node's resources when the daemon
    /// cannot.
    pub guard: Option<GuardNotifier>,
    /// Hook that prepares this node for a resource.
    pub ready: Option<PreStartHook>,
}

/// Hook called before each start and incoming migration, which may add parameters. An error fails
/// the operation.
#[derive(Clone)]
pub struct PreStartHook(pub Arc<dyn Fn(&mut Invocation) -> Result<(), String> + Send + Sync>);

impl std::fmt::Debug for PreStartHook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Ready")
    }
}

/// Callback that tells the guard process that a resource may be running and how to stop it. Passing
/// `None` tells the guard that the resource is stopped. Returns true once the notification is
/// delivered. Until then, the executor retries the call and does not start the resource.
#[derive(Clone)]
pub struct GuardNotifier(pub Arc<dyn Fn(&RscId, Option<&Invocation>) -> bool + Send + Sync>);

impl std::fmt::Debug for GuardNotifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Guard")
    }
}

impl Config {
    /// Returns the default agent concurrency for this machine.
    pub fn default_concurrency() -> usize {
        let cpus = std::thread::available_parallelism().map_or(2, usize::from);
        // The coordinator sends up to eight commands per core, and monitors need room beside them.
        (cpus * 10).max(24)
    }
}

/// A request from the executor to the daemon.
#[derive(Debug)]
pub enum ExecutorOutput {
    /// The reports of one step, in order, for a single write. Pending reports must be acknowledged
    /// with an event.
    Reports(Vec<Report>),
    /// A task for the fencer. The result returns as [`Event::Ended`].
    Device(RunId, DeviceTask),
    /// An operation on a remote node connection. The result returns as [`Event::Ended`].
    Link(RunId, Box<OperationCommand>),
}

/// The executor's status, also used during shutdown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExecutorStatus {
    /// Running operations.
    pub running: Vec<OpKey>,
    /// Resources considered active on this node.
    pub active: Vec<RscId>,
    /// Whether any operation is running or queued.
    pub busy: bool,
    /// Whether quick operations wait for their turn, so that more results will soon follow.
    pub has_backlog: bool,
}

/// Handle to a running executor, which exits when all handles are dropped.
#[derive(Debug, Clone)]
pub struct Handle {
    events: mpsc::Sender<Event>,
    status: watch::Receiver<ExecutorStatus>,
    agent_env: Arc<AgentEnvironment>,
    agent_output: Arc<AgentOutputStore>,
    local: Arc<LocalResourceTracker>,
    steps: Arc<AtomicU64>,
    attributes: Arc<OnceLock<AttributeReader>>,
    owners: OwnerLookup,
    units: UnitAdopter,
    inherited: Arc<Mutex<Option<InheritedResources>>>,
}

impl Handle {
    /// Sets the agents and parameters of the resources that the previous daemon left running, and
    /// the names of the parameters that belong to single operations.
    #[doc(hidden)]
    pub fn inherit_resources(
        &self,
        running: BTreeMap<RscId, (AgentName, Vec<(String, String)>)>,
        stopped: BTreeSet<RscId>,
        operation_params: BTreeSet<String>,
    ) {
        *self.inherited.lock().expect("lock is not poisoned") = Some(InheritedResources {
            running,
            stopped,
            operation_params,
            ..InheritedResources::default()
        });
    }

    /// Sets the resources that the cluster manages on this node, without instance numbers.
    #[doc(hidden)]
    pub fn set_managed_resources(&self, managed: BTreeSet<RscId>) {
        self.units.set_managed(managed);
    }

    /// Lets health checks read node attributes without a process.
    #[doc(hidden)]
    pub fn set_attribute_reader<F>(&self, read: impl Fn(String) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Option<String>> + Send + 'static,
    {
        self.attributes
            .get_or_init(|| AttributeReader(Arc::new(move |name| Box::pin(read(name)))));
    }

    /// Sets how to find out whether the cluster manages a resource and its unit, and only other nodes own it.
    #[doc(hidden)]
    pub fn set_owner_lookup(
        &self,
        is_elsewhere: impl Fn(RscId, String) -> futures_util::future::BoxFuture<'static, bool>
        + Send
        + Sync
        + 'static,
    ) {
        self.owners.set(is_elsewhere);
    }

    /// The resources that may run on this node.
    #[doc(hidden)]
    pub fn local_resources(&self) -> &LocalResourceTracker {
        &self.local
    }

    /// How many events the executor has handled.
    #[doc(hidden)]
    pub fn events_handled(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// Returns the number of queued events.
    pub fn queue_len(&self) -> usize {
        self.events.max_capacity() - self.events.capacity()
    }

    /// Sends an event, waiting while the queue is full.
    pub async fn send(&self, event: Event) {
        if self.events.capacity() == 0 {
            counts::QUEUE_FULL.add(["executor"]);
        }
        // A closed channel means that the daemon is going down.
        let _ = self.events.send(event).await;
    }

    /// Returns the current status.
    pub fn status(&self) -> ExecutorStatus {
        self.status.borrow().clone()
    }

    /// Returns a receiver for status changes.
    pub fn watch(&self) -> watch::Receiver<ExecutorStatus> {
        self.status.clone()
    }

    /// Returns an agent's raw metadata, for `crm ra` and parameter validation.
    pub async fn metadata_text(&self, agent: &AgentName) -> Result<String, String> {
        metadata_text(&self.agent_env, agent).await
    }

    /// Returns the output of agents that failed on this node.
    pub fn agent_output(&self) -> &AgentOutputStore {
        &self.agent_output
    }

    /// Returns the paths and environment for agents.
    pub fn agent_environment(&self) -> &AgentEnvironment {
        &self.agent_env
    }
}

/// Capacity of the event queue. Senders wait when the queue is full. Commands come from a single
/// coordinator, which retries them.
const EVENT_QUEUE_CAPACITY: usize = 1024;
/// The reports of a step share a write, so it takes all queued events, up to this many.
const MAX_EVENTS_PER_STEP: usize = 32;

/// How often the processes of a unit are examined while it starts.
const SLOW_START_INTERVAL: Duration = Duration::from_secs(1);
/// The pauses between the examinations that follow its start.
const YOUNG_SERVICE_PAUSES_S: [u64; 4] = [1, 1, 2, 4];

/// Starts the executor and returns a receiver for its requests to the daemon. The channel has no
/// capacity limit, because the executor and the daemon could otherwise block on each other. In
/// practice, it holds at most a few reports per operation in the CIB.
///
/// `newest_term` is the newest Raft term that this node knows. The node raises this value before
/// responding to a vote request for that term. The executor checks the value before starting any
/// operation. It therefore rejects a deposed coordinator's commands, even if the event that
/// announces the new term arrives only after the election.
///
/// Every agent run is registered in `registry_dir`, which should therefore be in memory.
pub fn start(
    config: Config,
    newest_term: Arc<AtomicU64>,
    registry_dir: PathBuf,
) -> (Handle, mpsc::UnboundedReceiver<ExecutorOutput>) {
    let (events, inbox) = mpsc::channel(EVENT_QUEUE_CAPACITY);
    let (out, outbox) = mpsc::unbounded_channel();
    let (status_sender, status) = watch::channel(ExecutorStatus::default());
    let agent_env = Arc::new(config.place.clone());
    systole_host::in_process::enable();
    create_directories(&config);
    let killed = process::kill_leftovers(&registry_dir);
    let (local, steps) = (
        Arc::<LocalResourceTracker>::default(),
        Arc::<AtomicU64>::default(),
    );
    if killed > 0 {
        tracing::warn!(
            killed,
            "killed {killed} agents left running by the previous daemon"
        );
    }
    let agent_output = Arc::<AgentOutputStore>::default();
    let (calls, first_call) =
        CallIdAllocator::open(config.state_dir.join("call-id"), config.last_call);
    let mut machine = Machine::new(config.limit, first_call);
    let (journal_store, journal) = JournalStore::open(registry_dir.join("operations"));
    machine.journal = journal;
    let units = UnitAdopter::spawn(Arc::clone(&agent_env));
    // Agent results must not queue behind commands.
    let results = mpsc::unbounded_channel();
    let driver = ExecutorDriver {
        failure_watch: FailureWatch::new(Arc::clone(&agent_env), units.clone(), results.0.clone()),
        units: units.clone(),
        inherited: Arc::default(),
        machine,
        journal_store,
        newest_term,
        metadata_cache: BTreeMap::new(),
        pending_versions: BTreeMap::new(),

        calls,
        results,
        kills: BTreeMap::new(),
        groups: ControlGroup::base(config.place.node.as_str()),
        out,
        status_sender,
        agent_env: Arc::clone(&agent_env),
        agent_output: Arc::clone(&agent_output),
        registry_dir,
        local: Arc::clone(&local),
        steps: Arc::clone(&steps),
        attributes: Arc::default(),
        owners: OwnerLookup::default(),
        stop_progress: StopProgress::default(),
        guard: config.guard,
        ready: config.ready,
    };
    let attributes = Arc::clone(&driver.attributes);
    let (inherited, owners) = (Arc::clone(&driver.inherited), driver.owners.clone());
    tokio::spawn(driver.run(inbox));
    (
        Handle {
            events,
            status,
            agent_env,
            agent_output,
            local,
            steps,
            attributes,
            owners,
            units,
            inherited,
        },
        outbox,
    )
}

fn create_directories(config: &Config) {
    let agents = config.run_dir.join("agents");
    for dir in [
        &config.state_dir,
        &config.run_dir,
        &agents,
        &config.place.rsctmp,
    ] {
        let result = std::fs::create_dir_all(dir);
        if let Err(error) = result {
            let path = dir.display();
            tracing::error!(%path, %error, "failed to create the agent directory {path}: {error}");
        }
    }
    let mut state = vec![&*agents];
    // Clear `rsctmp` only if it is inside `run_dir`. Otherwise it is under /run, which is emptied
    // at boot and may be shared with other programs.
    if config.place.rsctmp.starts_with(&config.run_dir) {
        state.push(&config.place.rsctmp);
    }
    if let Err(error) = super::boot::clear_after_reboot(&state, &config.run_dir.join("boot-id")) {
        let path = config.run_dir.display();
        tracing::error!(
            %path,
            %error,
            "failed to remove agent state from the previous boot in {path}: {error}"
        );
    }
}

struct ExecutorDriver {
    machine: Machine,
    journal_store: JournalStore,
    failure_watch: FailureWatch,
    stop_progress: StopProgress,
    newest_term: Arc<AtomicU64>,
    /// Cached metadata, with the version of the agent file that it was read from.
    metadata_cache: BTreeMap<AgentName, (FileVersion, Arc<Metadata>)>,
    /// Versions of the agent files whose metadata is being read.
    pending_versions: BTreeMap<AgentName, FileVersion>,
    calls: CallIdAllocator,
    results: (mpsc::UnboundedSender<Event>, mpsc::UnboundedReceiver<Event>),
    kills: BTreeMap<RunId, oneshot::Sender<()>>,
    groups: Option<ControlGroup>,
    out: mpsc::UnboundedSender<ExecutorOutput>,
    status_sender: watch::Sender<ExecutorStatus>,
    agent_env: Arc<AgentEnvironment>,
    agent_output: Arc<AgentOutputStore>,
    registry_dir: PathBuf,
    local: Arc<LocalResourceTracker>,
    steps: Arc<AtomicU64>,
    attributes: Arc<OnceLock<AttributeReader>>,
    owners: OwnerLookup,
    units: UnitAdopter,
    inherited: Arc<Mutex<Option<InheritedResources>>>,
    guard: Option<GuardNotifier>,
    ready: Option<PreStartHook>,
}

impl ExecutorDriver {
    async fn run(mut self, mut inbox: mpsc::Receiver<Event>) {
        loop {
            let wake = self.machine.next_wake().map(|at| at.wait_from(Mono::now()));
            let event = tokio::select! {
                event = self.results.1.recv() => event,
                event = inbox.recv() => match event {
                    Some(event) => Some(event),
                    None => return,
                },
                () = sleep(wake) => Some(Event::Tick),
            };
            let queued =
                std::iter::from_fn(|| self.results.1.try_recv().or_else(|_| inbox.try_recv()).ok());
            let events: Vec<Event> = event
                .into_iter()
                .chain(queued)
                .take(MAX_EVENTS_PER_STEP)
                .collect();
            self.steps.fetch_add(events.len() as u64, Ordering::Relaxed);
            self.handle(events);
            tokio::task::yield_now().await;
        }
    }

    fn note_event(&mut self, event: &Event) {
        match event {
            Event::Ended(run, _) => drop(self.kills.remove(run)),
            Event::Metadata(agent, Some(metadata)) => {
                if let Some(version) = self.pending_versions.remove(agent) {
                    self.metadata_cache
                        .insert(agent.clone(), (version, Arc::clone(metadata)));
                }
            }
            _ => {}
        }
    }

    fn handle(&mut self, events: Vec<Event>) {
        events.iter().for_each(|event| self.note_event(event));
        if let Some(inherited) = self.inherited.lock().expect("lock is not poisoned").take() {
            self.machine.inherited = inherited;
        }
        let mut effects = Vec::new();
        let now = Now {
            mono: Mono::now(),
            wall_s: clock::wall_s(),
        };
        let newest_term = Term(self.newest_term.load(Ordering::SeqCst));
        let events = std::iter::once(Event::TermSeen(newest_term)).chain(events);
        self.machine.step_all(now, events, &mut effects);

        for (op, outcome) in self.machine.tolerated_failures.drain(..) {
            let (resource, reason) = (
                &op.rsc,
                outcome.reason.as_deref().unwrap_or(outcome.rc.text()),
            );
            tracing::warn!(%resource, "tolerating a failure of {op}: {reason}");
        }

        // Persist the counter before any effect of this step exposes a new call id.
        self.calls.record_used(self.machine.last_call());
        self.journal_store.save(&self.machine.journal);
        let mut reports = Vec::new();
        let (mut undelivered, mut to_kill) = (BTreeMap::new(), Vec::new());
        for effect in effects {
            match effect {
                Effect::Report(report) => {
                    if let Report::Result(result) = &*report {
                        let failure = self.agent_output.record_result(result, now.wall_s);
                        record_result_metrics(result, failure.is_some());
                        match failure {
                            Some(failure) => log_failure(&failure),
                            None => log_success(result),
                        }
                    }
                    reports.push(*report);
                }
                Effect::Run(run, call) => {
                    let guard_notice = undelivered.remove(&call.rsc);
                    let agent_env = match to_kill.contains(&call.rsc) {
                        true => Arc::new(self.agent_env.for_emergency_stop()),
                        false => Arc::clone(&self.agent_env),
                    };
                    self.start_agent(agent_env, run, call, guard_notice);
                }
                Effect::Device(run, task) => drop(self.out.send(ExecutorOutput::Device(run, task))),
                Effect::Link(run, command) => {
                    drop(self.out.send(ExecutorOutput::Link(run, command)))
                }
                Effect::Kill(run) => {
                    if let Some(kill) = self.kills.remove(&run) {
                        let _ = kill.send(());
                    }
                }
                Effect::ReadMetadata(agent) => self.supply_metadata(agent),

                Effect::Refused(op, reason) => {
                    tracing::warn!(
                        resource = %op.rsc,
                        operation = %op,
                        error = %reason,
                        "executor rejected a command for {op}: {reason}"
                    )
                }
                Effect::KillGroup(rsc) => to_kill.push(rsc),
                Effect::MayRun(stop) => {
                    self.local.set_may_run(&stop.rsc, true);
                    if let Some(guard) = self.guard.clone()
                        && !guard.0(&stop.rsc, Some(&stop))
                    {
                        undelivered.insert(stop.rsc.clone(), (guard, stop));
                    }
                }
                Effect::Stopped(rsc) => {
                    self.local.set_may_run(&rsc, false);
                    self.failure_watch.end(&rsc);
                    if let Some(guard) = &self.guard {
                        guard.0(&rsc, None);
                    }
                }
            }
        }
        if !to_kill.is_empty() {
            tokio::task::spawn_blocking(self.process_killer(to_kill));
        }
        if !reports.is_empty() {
            // A closed channel means that the daemon is going down.
            let _ = self.out.send(ExecutorOutput::Reports(reports));
        }
        self.status_sender.send_if_modified(|status| {
            let (running, busy) = (self.machine.running(), self.machine.busy());
            let has_same_active = self.machine.has_active(&status.active);
            if !has_same_active {
                status.active = self.machine.active();
            }
            let flags = (busy, self.machine.has_backlog);
            let is_same = has_same_active
                && status.running == running
                && (status.busy, status.has_backlog) == flags;
            (status.running, (status.busy, status.has_backlog)) = (running, flags);
            !is_same
        });
    }

    /// Runs an agent, first telling the guard how to stop the resource if necessary.
    fn start_agent(
        &mut self,
        agent_env: Arc<AgentEnvironment>,
        run: RunId,
        mut call: Invocation,
        guard_notice: Option<(GuardNotifier, Invocation)>,
    ) {
        let (kill, stop) = oneshot::channel();
        self.kills.insert(run, kill);
        let results = self.results.0.clone();
        let group = self
            .groups
            .as_ref()
            .and_then(|base| base.child(call.rsc.as_str()));

        let (registry_dir, agent_output) =
            (self.registry_dir.clone(), Arc::clone(&self.agent_output));
        self.local.add_lease_parameters(&mut call);
        if self.machine.is_isolated {
            systemd::mark_urgent(&mut call);
        }
        self.local.add_start_sequence(&mut call);
        self.units.begin(&call);
        self.failure_watch.begin(&call, group.as_ref());
        let is_first_run = self.machine.is_first_run(&call.rsc);
        let unit =
            systemd::unit_of(&agent_env, &call.agent).map(|_| (self.units.clone(), call.clone()));
        let stray_stop = (self.owners.stop_for_stray_copy(&agent_env, &call))
            .filter(|_| !self.machine.is_isolated);
        let local = Arc::clone(&self.local);
        let attributes = self.attributes.get().cloned();
        let observed = local.begin_observation(&agent_env, &call, group.as_ref());
        let ready = self.ready.clone().filter(|_| {
            matches!(call.task, Verb::Start | Verb::MigrateFrom)
                || super::history::adds_addresses(&call.agent, &call.task)
        });
        let metadata = self.metadata_cache.get(&call.agent).into_iter();
        let private = metadata
            .flat_map(|(_, it)| &it.parameters)
            .filter(|it| it.private);
        let masker = SecretMasker::with_private_names(private.map(|it| it.name.as_str()));
        let abort_start = (self.machine.journal.has_interrupted_start(&call.rsc))
            .then(|| self.process_killer(vec![call.rsc.clone()]));
        let (stop_progress, is_isolated) = (self.stop_progress.clone(), self.machine.is_isolated);
        tokio::spawn(async move {
            // Short-lived actions leave no processes behind, so they skip the cost of joining a
            // control group.
            let repairs = call.agent.provider.as_deref() == Some("systole")
                && crate::agents::repairs_service(&call.agent.kind);
            let is_short_lived = match call.task {
                Verb::Monitor | Verb::Notify => !repairs,
                _ => call.task == Verb::Stop,
            };
            let (task, run_group) = (call.task.clone(), group.clone().filter(|_| !is_short_lived));
            let mut may_run = wait_for_guard(guard_notice, call.timeout_ms).await;
            if let (Some(ready), Ok(())) = (ready, &may_run) {
                may_run = run_pre_start_hook(ready, &mut call).await;
            }
            let outcome = match may_run {
                Ok(()) => {
                    let rsc = call.rsc.clone();
                    let labels = (call.agent.to_string(), call.task.to_string());
                    let check = ServiceCheck::of(&call, is_first_run);
                    let mut stop = std::pin::pin!(wait_for_stop_request(stop).fuse());
                    let timer = (!is_isolated)
                        .then(|| stop_progress.take_timeout(&mut call))
                        .flatten();
                    let mut timed_out = None;
                    let end = async {
                        let expired = OptionFuture::from(timer.map(|it| it.expired()));
                        tokio::select! {
                            () = &mut stop => {}
                            Some(outcome) = expired => timed_out = Some(outcome),
                        }
                    };
                    let run = run_masked(
                        &agent_env,
                        call,
                        &masker,
                        attributes,
                        run_group,
                        Some(registry_dir),
                        end,
                    );
                    let watch_start = async {
                        while task == Verb::Start && unit.is_some() {
                            tokio::time::sleep(SLOW_START_INTERVAL).await;
                            local.observe_slow_start(&agent_env, &observed);
                        }
                        std::future::pending::<Infallible>().await
                    };
                    let mut watch_start = std::pin::pin!(watch_start);
                    let (mut outcome, mut output) = tokio::select! {
                        result = run => result,
                        never = &mut watch_start => match never {},
                    };
                    if let Some(timed_out) =
                        timed_out.filter(|_| outcome.status == ExecStatus::Cancelled)
                    {
                        outcome = Outcome {
                            run_ms: outcome.run_ms,
                            ..timed_out
                        };
                    }
                    stop_progress.note(&task, &outcome);
                    if let Some(check) = check {
                        outcome = tokio::select! {
                            outcome = check.apply(&agent_env, outcome, &mut stop) => outcome,
                            never = &mut watch_start => match never {},
                        };
                    }
                    if let Some((_, call)) = &unit
                        && call.monitors_running_service()
                        && !is_first_run
                        && outcome.rc != OcfExit::OK
                    {
                        let has_waited = tokio::select! {
                            has_waited = systemd::await_upgrade(&agent_env, call) => has_waited,
                            () = &mut stop => false,
                        };
                        if has_waited {
                            outcome =
                                run_agent(&agent_env, call.clone(), None, None, &mut stop).await;
                        }
                    }
                    if let Some(stray_stop) = stray_stop {
                        outcome = stray_stop.run(&agent_env, outcome, stop).await;
                    }
                    if let Some((_, call)) = &unit {
                        output = read_journal(&agent_env, call, &outcome).await;
                    }
                    let took = Duration::from_millis(outcome.run_ms);
                    counts::ACTIONS.observe_duration([&labels.0, &labels.1], took);
                    agent_output.record_output(rsc, output.last_lines);
                    outcome
                }
                Err(reason) => Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason),
            };
            // This result lets the resource start elsewhere, so it must not come up here later.
            if let Some(kill) = abort_start.filter(|_| outcome.rc == OcfExit::NOT_RUNNING) {
                let _ = tokio::task::spawn_blocking(kill).await;
            }
            local.observe(&agent_env, &observed, &outcome);
            let is_young = task == Verb::Start && unit.is_some();
            if let Some((units, call)) = unit {
                units.end(&call, &outcome);
            }
            let has_ended =
                task == Verb::Stop || outcome.rc != OcfExit::OK && !local.may_run(&observed);
            if let Some(group) = group.filter(|_| has_ended) {
                group.remove();
            }

            let _ = results.send(Event::Ended(run, outcome));
            // systemd may report a start before the service has opened its sockets or containers.
            for pause in YOUNG_SERVICE_PAUSES_S.into_iter().filter(|_| is_young) {
                tokio::time::sleep(Duration::from_secs(pause)).await;
                local.observe_young_service(&agent_env, &observed);
            }
        });
    }

    /// Supplies an agent's metadata to the state machine, which requests it before every start. The
    /// agent is run to obtain the metadata only if the agent file has changed.
    fn supply_metadata(&mut self, agent: AgentName) {
        let version = FileVersion::for_agent(&self.agent_env, &agent);
        match self.metadata_cache.get(&agent) {
            Some((cached_version, metadata)) if Some(*cached_version) == version => {
                let event = Event::Metadata(agent, Some(Arc::clone(metadata)));
                let _ = self.results.0.send(event);
            }
            _ => self.read_metadata(agent, version),
        }
    }

    fn read_metadata(&mut self, agent: AgentName, version: Option<FileVersion>) {
        let (agent_env, results) = (Arc::clone(&self.agent_env), self.results.0.clone());
        // Record the version before running the agent, so that a change to the file during the run
        // invalidates the cache entry.
        if let Some(version) = version {
            self.pending_versions.insert(agent.clone(), version);
        }

        tokio::spawn(async move {
            let metadata = match read_metadata(&agent_env, &agent).await {
                Ok(metadata) => Some(Arc::new(metadata)),
                Err(error) => {
                    tracing::info!(
                        %agent,
                        %error,
                        "failed to read the metadata of agent {agent}: {error}; recording results \
                         without restart and secure digests"
                    );
                    None
                }
            };
            let _ = results.send(Event::Metadata(agent, metadata));
        });
    }

    /// Returns a blocking job that kills the processes of these resources.
    fn process_killer(&self, resources: Vec<RscId>) -> impl FnOnce() + Send + use<> {
        let (base, node) = (self.groups.clone(), self.agent_env.node.clone());
        move || {
            kill_leftover_processes(
                base.as_ref(),
                &node,
                resources.iter().map(RscId::as_str).collect(),
            );
        }
    }
}

/// Kills all processes that these resources have left on this node. Blocking. `base` is the parent
/// of their control groups.
pub fn kill_leftover_processes(
    base: Option<&ControlGroup>,
    node: &NodeName,
    resource_ids: Vec<&str>,
) {
    for rsc in &resource_ids {
        let group = base.and_then(|base| base.child(rsc));
        if let Some(Err(error)) = group.map(|group| group.kill()) {
            tracing::error!(
                resource = %rsc,
                %error,
                "failed to kill the control group of resource {rsc}: {error}"
            );
        }
    }
    // Processes started by a stop or monitor are in no control group. Find them by their
    // environment variables. Search once for all resources, because each search reads the
    // environment of every process. The search misses anything that another daemon or the kernel
    // runs for a resource; `crm doctor` warns about such resources when there is no fencing.
    let resources = resource_ids.len();
    let killed = process::kill_marked(&process::EnvMarker {
        all: (ocf::NODE_MARKER_VARIABLE, node.as_str()),
        each: ("OCF_RESOURCE_INSTANCE", resource_ids),
    });
    tracing::warn!(%node, resources, killed, "killed leftover resource processes");
}

impl Drop for ExecutorDriver {
    fn drop(&mut self) {
        if let Some(groups) = &self.groups {
            groups.remove();
        }
    }
}

/// Waits until the guard has been told how to stop the resource.
async fn wait_for_guard(
    guard_notice: Option<(GuardNotifier, Invocation)>,
    limit_ms: u64,
) -> Result<(), String> {
    let Some((guard, stop)) = guard_notice else {
        return Ok(());
    };
    let until = Mono::now().plus(limit_ms);
    while !guard.0(&stop.rsc, Some(&stop)) {
        if Mono::now() >= until {
            return Err(
                "start refused: the guard process on this node (systole guard) is not responding; \
                 see its messages in the log"
                    .to_owned(),
            );
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Runs the pre-start hook on the blocking pool, since it may wait for a disk.
async fn run_pre_start_hook(ready: PreStartHook, call: &mut Invocation) -> Result<(), String> {
    let mut copy = call.clone();
    let result = tokio::task::spawn_blocking(move || ready.0(&mut copy).map(|()| copy)).await;
    *call = result.map_err(|e| e.to_string())??;
    Ok(())
}

async fn sleep(wait: Option<Duration>) {
    match wait {
        Some(wait) => tokio::time::sleep(wait).await,
        None => std::future::pending().await,
    }
}

async fn wait_for_stop_request(stop: oneshot::Receiver<()>) {
    // A dropped sender means that the run has ended; it is not a stop request.
    if stop.await.is_err() {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests;
