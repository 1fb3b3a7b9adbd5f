//! Runs the frequent actions of native agents inside the daemon or the guard, without a process.
//!
//! Inputs: the specification of the agent process that would otherwise run.
//!
//! Outputs: what that process would have returned and printed.
//!
//! Side effects: those of the agents, on a thread of their own, because the kernel may block them.

pub mod check;

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::rc::Rc;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, sleep_until};

use crate::clock::timeout_excluding_stalls;
use crate::net::lease::RENEW_MS;
use crate::ocf::{self, Env};
use crate::process::{CapturedOutput, ProcessExit, ProcessOutput, ProcessSpec};
use crate::terms::OcfExit;
use crate::{balance, vip, vrrp};

/// Capacity of the queue of actions. Callers wait when it is full.
const QUEUE_CAPACITY: usize = 1024;

/// Virtual servers share one process, so on a slow node a whole batch would exceed the timeout of
/// one action. The timeout therefore begins when the action has one of these permits.
static BALANCER_PERMITS: Semaphore = Semaphore::const_new(32);

static IS_ENABLED: AtomicBool = AtomicBool::new(false);
static JOBS: LazyLock<mpsc::Sender<Job>> = LazyLock::new(start_thread);

/// A native agent whose frequent actions run inside the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InProcessKind {
    /// `IPaddr2`.
    Address,
    /// `Addresses`.
    AddressList,
    /// `VirtualServer`.
    VirtualServer,
    /// `linkmonitor`; only its monitor.
    LinkMonitor,
    /// `vrrp`; only its monitor.
    Vrrp,
}

impl InProcessKind {
    /// How many actions of addresses and virtual servers a node runs at once, beside those of other agents.
    pub const BATCH_SIZE: usize = 128;

    fn from_type(kind: &str) -> Option<Self> {
        match kind {
            "IPaddr2" => Some(Self::Address),
            vip::list::AGENT => Some(Self::AddressList),
            "VirtualServer" => Some(Self::VirtualServer),
            "linkmonitor" | "ethmonitor" => Some(Self::LinkMonitor),
            "vrrp" => Some(Self::Vrrp),
            _ => None,
        }
    }

    /// Whether an agent's actions count against [`Self::BATCH_SIZE`].
    pub fn is_batched(provider: Option<&str>, kind: &str) -> bool {
        provider == Some("systole")
            && matches!(
                Self::from_type(kind),
                Some(Self::Address | Self::AddressList | Self::VirtualServer)
            )
    }
}

struct Job {
    kind: InProcessKind,
    action: String,
    env: Env,
    /// Gets the exit status and standard error. It is dropped if the action needs a process.
    response: oneshot::Sender<(u8, String)>,
}

/// Lets this process run agents itself. A short-lived tool must not, because the helper processes
/// that it started would serve the whole node from the user's session.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Runs an OCF action like `process::run_action`. Returns `None` if it needs a process.
pub async fn run(spec: &ProcessSpec, stop: impl Future<Output = ()>) -> Option<ProcessOutput> {
    let kind = InProcessKind::from_type(spec.program.file_name()?.to_str()?)?;
    if !IS_ENABLED.load(Ordering::Relaxed) || !is_this_binary(&spec.program) {
        return None;
    }
    let (started, (response, responded)) = (Instant::now(), oneshot::channel());
    let job = Job {
        kind,
        action: spec.args.first()?.to_string_lossy().into_owned(),
        env: env_of(spec),
        response,
    };
    let result = async {
        let _permit = match kind {
            InProcessKind::VirtualServer => BALANCER_PERMITS.acquire().await.ok(),
            _ => None,
        };
        let action = async {
            JOBS.send(job).await.ok()?;
            responded.await.ok()
        };
        let result = timeout_excluding_stalls(spec.timeout?, action).await;
        result.ok_or(ProcessExit::TimedOut).transpose()
    };
    let stdout = CapturedOutput::new(spec.output_limit);
    let mut stderr = stdout.clone();
    let how = tokio::select! {
        biased;
        () = stop => ProcessExit::Stopped,
        result = result => match result? {
            Ok((status, messages)) => {
                stderr.push(messages.as_bytes());
                ProcessExit::Exited(status.into())
            }
            Err(how) => how,
        },
    };
    Some(ProcessOutput {
        how,
        stdout,
        stderr,
        run_ms: started.elapsed().as_millis() as u64,
    })
}

fn env_of(spec: &ProcessSpec) -> Env {
    let text = |text: &std::ffi::OsString| text.to_string_lossy().into_owned();
    let variables = spec.env.iter();
    variables
        .map(|(name, value)| (text(name), text(value)))
        .collect()
}

/// False for an operator's own agent of the same name, and for an upgraded binary.
fn is_this_binary(program: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    id(program).is_some_and(|it| Some(it) == id(Path::new("/proc/self/exe")))
}

/// Whether this process can open as many files as an action needs.
fn has_descriptors() -> bool {
    let files: Result<Vec<_>, _> = (0..8).map(|_| std::fs::File::open("/")).collect();
    files.is_ok()
}

/// If the thread fails, the channel closes and all actions run as processes.
fn start_thread() -> mpsc::Sender<Job> {
    let (jobs, inbox) = mpsc::channel(QUEUE_CAPACITY);
    drop(std::thread::Builder::new().name("agents".into()).spawn(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        LocalSet::new().block_on(&runtime.ok()?, serve(inbox))
    }));
    jobs
}

async fn serve(mut jobs: mpsc::Receiver<Job>) -> Option<()> {
    let addresses = Rc::new(vip::InProcessAgent::open().ok()?);
    let next_maintenance = || Instant::now() + Duration::from_millis(RENEW_MS);
    let mut due = None;
    loop {
        tokio::select! {
            job = jobs.recv() => {
                spawn_local(run_job(job?, Rc::clone(&addresses)));
                due.get_or_insert_with(next_maintenance);
            }
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                let has_jobs = Rc::strong_count(&addresses) > 1;
                due = (addresses.maintain() || has_jobs).then(next_maintenance);
            }
        }
    }
}

async fn run_job(job: Job, addresses: Rc<vip::InProcessAgent>) {
    let Job {
        kind,
        action,
        env,
        mut response,
    } = job;
    let run = ocf::MESSAGES.scope(Default::default(), async {
        let outcome = match kind {
            InProcessKind::Address => addresses.run(&action, &env).await,
            InProcessKind::AddressList => addresses.run_list(&action, &env).await,
            InProcessKind::VirtualServer => balance::run_in_process(&action, &env).await,
            _ if action != "monitor" => None,
            InProcessKind::LinkMonitor => Some(Ok(vip::monitor_link_watcher(&env))),
            InProcessKind::Vrrp => Some(vrrp::monitor(&env).await.map(|_| OcfExit::OK)),
        };
        // Spawning the agent instead waits for descriptors.
        let outcome = outcome.filter(|it| matches!(it, Ok(OcfExit::OK)) || has_descriptors());
        Some((
            ocf::report_outcome(&env, outcome?),
            ocf::MESSAGES.with(|it| it.take()),
        ))
    });
    tokio::select! {
        // An action that was cancelled or has timed out must not take another step.
        biased;
        () = response.closed() => {}
        result = run => drop(result.map(|it| response.send(it))),
    }
}
