//! Speakers inside the pair process. They share one thread, which does nothing else.

use std::io;

use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;

pub(crate) use super::control::Counters;
use super::control::{self, PendingRequest, SpeakerRequest, SpeakerResponse};
use super::param::{self, VrrpParams};
use super::speaker::{self, Speaker, SpeakerOwner};
use super::status::SpeakerState;
use crate::keepalived::notify::NotifyEvent;
use crate::ocf::Env;

/// What a speaker tells the process.
pub(crate) enum Report {
    Log(String),
    Status(SpeakerState),
    /// An event, and the priority at that time.
    Notify(NotifyEvent, u8),
    /// The speaker has ended by itself.
    Failed(String),
}

type Sink = Box<dyn Fn(Report) + Send>;

impl SpeakerOwner for &Sink {
    fn log(&self, text: &str) {
        self(Report::Log(text.to_owned()));
    }

    fn publish(&self, status: &SpeakerState) {
        self(Report::Status(status.clone()));
    }

    fn notify(&self, param: &VrrpParams, event: NotifyEvent) {
        self(Report::Notify(event, param.priority));
    }
}

struct Job {
    env: Env,
    is_master: bool,
    sink: Sink,
    sender: mpsc::Sender<PendingRequest>,
    requests: mpsc::Receiver<PendingRequest>,
}

impl Job {
    async fn run(mut self) {
        let run = async {
            let param = param::parse_params(&self.env).map_err(|it| io::Error::other(it.reason))?;
            let speaker = Speaker::new(self.env, param, &self.sink)?;
            speaker
                .run(self.is_master, self.sender, &mut self.requests)
                .await
        };
        let result = futures_util::FutureExt::catch_unwind(std::panic::AssertUnwindSafe(run)).await;
        if let Err(error) = result.unwrap_or_else(|_| Err(io::Error::other("internal error"))) {
            (self.sink)(Report::Failed(error.to_string()));
        }
    }
}

/// The thread of the elections.
pub(crate) struct Elections(mpsc::UnboundedSender<Job>);

impl Elections {
    pub(crate) fn start(log: fn(&str)) -> io::Result<Self> {
        let (jobs, mut queued) = mpsc::unbounded_channel::<Job>();
        let (started, outcome) = std::sync::mpsc::channel();
        std::thread::Builder::new()
            .name("vrrp".into())
            .spawn(move || {
                // A `LocalSet` would cost two more system calls at each wake-up.
                let runtime = match Builder::new_current_thread()
                    .enable_all()
                    .build_local(LocalOptions::default())
                {
                    Ok(runtime) => runtime,
                    Err(error) => return drop(started.send(error)),
                };
                drop(started);
                speaker::prioritize_thread(log);
                runtime.block_on(async {
                    while let Some(job) = queued.recv().await {
                        spawn_local(job.run());
                    }
                });
            })?;
        outcome.recv().map_or(Ok(Self(jobs)), Err)
    }

    /// Starts a speaker with an agent's environment. With `is_master`, it skips the election.
    pub(crate) fn join(&self, env: Env, is_master: bool, sink: Sink) -> SpeakerHandle {
        let (sender, requests) = control::channel();
        let handle = SpeakerHandle(sender.clone());
        let _ = self.0.send(Job {
            env,
            is_master,
            sink,
            sender,
            requests,
        });
        handle
    }
}

/// A running speaker.
pub(crate) struct SpeakerHandle(mpsc::Sender<PendingRequest>);

impl SpeakerHandle {
    async fn request(&self, request: SpeakerRequest) -> Option<SpeakerResponse> {
        let (reply, response) = oneshot::channel();
        self.0.send((request, reply)).await.ok()?;
        response.await.ok()
    }

    /// Applies new parameters. Returns the reason if the old ones stay.
    pub(crate) async fn reload(&self, env: Env) -> Option<String> {
        Some(
            self.request(SpeakerRequest::Reload(env))
                .await?
                .error?
                .reason,
        )
    }

    pub(crate) async fn counters(&self) -> Counters {
        self.request(SpeakerRequest::Status)
            .await
            .map(|it| it.counters)
            .unwrap_or_default()
    }

    /// Resigns, and waits until the addresses are gone.
    pub(crate) async fn stop(self) {
        self.request(SpeakerRequest::Stop).await;
        self.0.closed().await;
    }
}

/// Ends a resource's speaker so that neither its peers nor its scripts notice, and returns its state.
/// Its addresses remain.
pub(crate) async fn replace_resource(env: &Env) -> Option<String> {
    let response = control::send_request(env, &SpeakerRequest::Status)
        .await
        .transpose()?;
    control::kill(env).await.ok()?;
    super::guard::withdraw(env);
    let _ = super::no_accept::remove(env).await;
    Some(response.ok()?.state)
}
