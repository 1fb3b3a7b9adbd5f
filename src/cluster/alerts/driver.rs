//! Alert driver: one loop that feeds the state machine, and one task per running agent.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use crate::cib::Cib;
use crate::process::{self, ProcessExit, ProcessSpec};

use super::config::AlertRecipient;
use super::environment::build_call;
use super::machine::AlertDispatcher;
use super::types::{AlertCall, AlertEvent, Effect, Event};

/// Configuration of the alert driver.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// Base environment of every agent.
    pub env: Vec<(String, String)>,
    /// Account that agents run as. If `None`, they run as the daemon's user. // rules/cluster §17.2
    pub user: Option<User>,
    /// Directory of the bundled agents, accessible only to the daemon's user.
    pub own: PathBuf,
    /// Directory in which running agents are registered.
    pub register: Option<PathBuf>,
}

/// Account that alert agents run as.
#[derive(Debug, Clone)]
pub struct User {
    /// User ID and group ID.
    pub ids: (u32, u32),
    /// `HOME`.
    pub home: PathBuf,
    /// `USER` and `LOGNAME`.
    pub name: String,
}

/// Event queue capacity. Events are dropped when it is full, so alerts never block the sender.
const QUEUE_CAPACITY: usize = 4096;

/// Grace period at shutdown, added to the longest agent timeout. // rules/cluster §17.2
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

enum AlertControl {
    Configured(Cib),
    Finish(oneshot::Sender<()>),
}

/// Handle to the alert driver, which exits when all handles are dropped.
#[derive(Debug, Clone)]
pub struct Handle {
    events: mpsc::Sender<Event>,
    control: mpsc::UnboundedSender<AlertControl>,
    config: Arc<Config>,
}

impl std::fmt::Debug for AlertControl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            AlertControl::Configured(_) => "Configured",
            AlertControl::Finish(_) => "Finish",
        })
    }
}

impl Handle {
    /// Updates the alert configuration.
    pub fn set_config(&self, cib: Cib) {
        // A closed channel means that the daemon is shutting down.
        let _ = self.control.send(AlertControl::Configured(cib));
    }

    /// Queues an event for alerting.
    pub fn notify(&self, event: AlertEvent) {
        if let Err(mpsc::error::TrySendError::Full(_)) = self.events.try_send(Event::Raised(event))
        {
            tracing::warn!("alert queue is full; dropping an event");
        }
    }

    /// Runs one receiver's agent outside the queues, and returns whether it has succeeded.
    pub fn deliver(
        &self,
        receiver: &AlertRecipient,
        event: &AlertEvent,
    ) -> impl Future<Output = bool> + use<> {
        let (config, call) = (Arc::clone(&self.config), build_call(receiver, event, 0));
        async move { call_agent(&config, call, std::future::pending()).await }
    }

    /// Waits for running and queued calls. Kills agents that outlast the longest timeout.
    pub async fn finish(&self) {
        let (done, finished) = oneshot::channel();
        let _ = self.control.send(AlertControl::Finish(done));
        let _ = finished.await;
    }
}

/// Starts the alert driver and kills agents left running by a previous daemon.
pub fn start(config: Config) -> Handle {
    if let Some(register) = &config.register {
        if let Err(e) = std::fs::create_dir_all(register) {
            tracing::warn!(
                path = %register.display(),
                error = %e,
                "failed to create alert agent registry {}: {e}",
                register.display()
            );
        }
        process::kill_leftovers(register);
    }
    let (events, inbox) = mpsc::channel(QUEUE_CAPACITY);
    let (control, control_inbox) = mpsc::unbounded_channel();
    let config = Arc::new(config);
    let driver = AlertDriver {
        machine: AlertDispatcher::default(),
        config: Arc::clone(&config),
        results: mpsc::unbounded_channel(),
        stop: watch::Sender::new(false),
        finishing: None,
    };
    tokio::spawn(driver.run(inbox, control_inbox));
    Handle {
        events,
        control,
        config,
    }
}

struct AlertDriver {
    machine: AlertDispatcher,
    config: Arc<Config>,
    results: (mpsc::UnboundedSender<Event>, mpsc::UnboundedReceiver<Event>),
    stop: watch::Sender<bool>,
    finishing: Option<oneshot::Sender<()>>,
}

impl AlertDriver {
    async fn run(
        mut self,
        mut inbox: mpsc::Receiver<Event>,
        mut control_inbox: mpsc::UnboundedReceiver<AlertControl>,
    ) {
        loop {
            let event = tokio::select! {
                biased;
                Some(message) = control_inbox.recv() => match message {
                    AlertControl::Configured(cib) => Event::Configured(cib),
                    AlertControl::Finish(done) => {
                        while let Ok(event) = inbox.try_recv() {
                            self.handle(event);
                        }
                        self.finish(done);
                        continue;
                    }
                },
                Some(event) = self.results.1.recv() => event,
                event = inbox.recv() => match event {
                    Some(event) => event,
                    None => return,
                },
            };
            self.handle(event);
            self.notify_if_drained();
        }
    }

    fn handle(&mut self, event: Event) {
        let mut effects = Vec::new();
        self.machine.step(event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Run(call) => self.start_agent(call),
                Effect::Dropped(receiver) => {
                    tracing::warn!(
                        alert = %receiver,
                        "queue of alert {receiver} is full; dropping the oldest queued agent call"
                    );
                }
            }
        }
    }

    fn start_agent(&self, call: AlertCall) {
        let (config, results) = (Arc::clone(&self.config), self.results.0.clone());
        let mut stop = self.stop.subscribe();
        tokio::spawn(async move {
            let receiver = call.receiver.clone();
            let stopped = async move {
                if stop.wait_for(|stop| *stop).await.is_err() {
                    // The driver has exited, so no stop signal will come. The agent's own timeout
                    // still applies.
                    std::future::pending().await
                }
            };
            call_agent(&config, call, stopped).await;
            let _ = results.send(Event::Ended(receiver));
        });
    }

    fn finish(&mut self, done: oneshot::Sender<()>) {
        let limit = Duration::from_millis(self.machine.longest_timeout_ms()) + SHUTDOWN_GRACE;
        let stop = self.stop.clone();
        tokio::spawn(async move {
            tokio::time::sleep(limit).await;
            stop.send_replace(true);
        });
        self.finishing = Some(done);
        self.notify_if_drained();
    }

    fn notify_if_drained(&mut self) {
        if self.machine.is_idle()
            && let Some(done) = self.finishing.take()
        {
            let _ = done.send(());
        }
    }
}

/// Runs one agent, logs a failure, and returns whether it has succeeded. // rules/cluster §17.2
async fn call_agent(config: &Config, call: AlertCall, stop: impl Future<Output = ()>) -> bool {
    let output = process::run(process_spec(config, &call), stop).await;
    let reason = match output.how {
        ProcessExit::Exited(0) => return true,
        ProcessExit::Exited(code) => format!("exit status {code}"),
        ProcessExit::Signaled(signal) => process::signal_text(signal),
        ProcessExit::TimedOut => format!("timed out after {} ms and was killed", call.timeout_ms),
        ProcessExit::Stopped => "it was killed at shutdown".into(),
        ProcessExit::CannotExec(_, reason) => reason,
    };
    let (receiver, path) = (&call.receiver, call.path.display());
    let stderr = output.stderr.text();
    tracing::warn!(
        alert = %receiver,
        %path,
        error = %reason,
        "alert {receiver}: agent {path} failed: {reason}: {}",
        stderr.trim()
    );
    false
}

fn process_spec(config: &Config, call: &AlertCall) -> ProcessSpec {
    let mut spec = ProcessSpec::new(&call.path).timeout(Duration::from_millis(call.timeout_ms));
    let user = config
        .user
        .as_ref()
        .filter(|_| !is_bundled_agent(config, &call.path));
    spec.run_as = user.map(|user| user.ids);
    spec = spec.env("HOME", "/");
    for (name, value) in &config.env {
        spec = spec.env(name, value);
    }
    if let Some(user) = user {
        spec = spec.env("HOME", &user.home);
        spec = spec.env("USER", &user.name).env("LOGNAME", &user.name);
    }
    for (name, value) in &call.env {
        spec = spec.env(name, value);
    }
    spec.register.clone_from(&config.register);
    spec
}

/// Whether `path` is directly inside the bundled agent directory. Requiring a direct child rules
/// out path traversal.
fn is_bundled_agent(config: &Config, path: &Path) -> bool {
    path.parent() == Some(config.own.as_path())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::{AlertKind, Moment};
    use crate::cib::Cib;
    use crate::xml::Limits;

    /// Runs a real script and checks order and environment. A hung call is killed and the next one
    /// runs.
    #[tokio::test]
    async fn agents_run_in_order_with_their_environment() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let (script, log_file) = (dir.path().join("alert.sh"), dir.path().join("seen"));
        let text = "#!/bin/sh\n[ \"$CRM_alert_desc\" = hang ] && exec sleep 60\n\
            echo \"$CRM_alert_rsc $CRM_alert_task $CRM_alert_desc $word\" >> \"$CRM_alert_recipient\"\n";
        std::fs::write(&script, text).unwrap();
        std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
        let cib = format!(
            "<cib><configuration><alerts><alert id=\"a\" path=\"{}\">\
             <meta_attributes id=\"m\"><nvpair id=\"m1\" name=\"timeout\" value=\"300ms\"/></meta_attributes>\
             <instance_attributes id=\"i\"><nvpair id=\"i1\" name=\"word\" value=\"a b\"/></instance_attributes>\
             <recipient id=\"r\" value=\"{}\"/></alert></alerts></configuration></cib>",
            script.display(),
            log_file.display()
        );
        let alerts = start(Config {
            env: vec![("PATH".into(), "/usr/bin:/bin".into())],
            register: Some(dir.path().join("run")),
            ..Config::default()
        });
        alerts.set_config(Cib::parse(&cib, &Limits::STORED).unwrap());
        for desc in ["ok", "hang", "not running"] {
            alerts.notify(AlertEvent {
                at: Moment::now(),
                node: "n1".into(),
                what: AlertKind::Resource {
                    rsc: "r".into(),
                    task: "start".into(),
                    interval_ms: 0,
                    target_rc: 0,
                    rc: 0,
                    status: 0,
                    exec_ms: 5,
                    desc: desc.into(),
                },
            });
        }
        // Calls that are already queued still complete at shutdown.
        alerts.finish().await;
        let expected = "r start ok a b\nr start not running a b\n";
        assert_eq!(std::fs::read_to_string(&log_file).unwrap(), expected);
    }

    // rules/cluster §17.2
    #[test]
    fn third_party_agents_run_as_configured_user() {
        let config = Config {
            user: Some(User {
                ids: (1, 2),
                home: "/home/one".into(),
                name: "one".into(),
            }),
            own: "/var/agents/alert".into(),
            ..Config::default()
        };
        for (path, expected) in [
            ("/usr/local/bin/tell", Some((1, 2))),
            ("/var/agents/alert/../../tmp/tell", Some((1, 2))),
            ("/var/agents/alert/alert_file", None),
        ] {
            let call = AlertCall {
                receiver: "a".into(),
                path: path.into(),
                env: Vec::new(),
                timeout_ms: 1,
            };
            assert_eq!(process_spec(&config, &call).run_as, expected, "{path}");
        }
    }
}
