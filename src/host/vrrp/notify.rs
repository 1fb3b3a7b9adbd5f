//! Runs keepalived-style notify scripts on the node where a state change happened. A dedicated
//! thread runs them one at a time. This differs from keepalived, which runs them concurrently, so
//! that they can finish out of order after rapid state changes.
// spec keepalived §7.1

use std::ffi::OsString;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::mpsc;

use crate::ocf::Env;
use crate::process::fifo::write_line;
use crate::process::nss::ids;
use crate::process::{ProcessExit, ProcessSpec, run, signal_text, split_quoted};

/// Timeout of a script, so that it cannot block the queue.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(60);
/// Total time allowed for pending scripts after the speaker stops. The agent's stop action does not
/// wait for these scripts.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(180);
const PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// Event to notify.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NotifyEvent {
    Master,
    Backup,
    Fault,
    /// The speaker stops because its node leaves the cluster.
    Stop,
    /// The master received a lower-priority advert.
    Lower,
}

/// Notify scripts and their settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct NotifyConfig {
    master: Vec<String>,
    backup: Vec<String>,
    fault: Vec<String>,
    stop: Vec<String>,
    lower: Vec<String>,
    any: Vec<String>,
    fifo: Option<String>,
    user: Option<String>,
    /// `INSTANCE` or `GROUP`, and its name.
    subject: Option<(String, String)>,
}

impl NotifyConfig {
    /// Parses the notify parameters.
    ///
    /// # Errors
    /// Returns the invalid parameter and a hint.
    pub(super) fn parse<'a>(
        text: impl Fn(&'static str) -> Option<&'a str>,
    ) -> Result<Self, (&'static str, String)> {
        let program = |name| {
            let value = text(name).unwrap_or_default();
            let words = split_quoted(value);
            match words.as_ref().map(|words| words.first()) {
                Some(None) => Ok(Vec::new()),
                Some(Some(first)) if first.starts_with('/') => Ok(words.unwrap_or_default()),
                _ => Err((
                    name,
                    format!(
                        "'{value}' is not a valid command line; use an absolute path and close all \
                         quotes"
                    ),
                )),
            }
        };
        let subject = match text("notify_as") {
            None => None,
            Some(value) => match value.split_once(' ') {
                Some((kind @ ("INSTANCE" | "GROUP"), name)) => {
                    Some((kind.to_owned(), name.trim().to_owned()))
                }
                _ => {
                    let reason = format!(
                        "'{value}' is not INSTANCE or GROUP followed by a name; use, for example, \
                         INSTANCE VI_1"
                    );
                    return Err(("notify_as", reason));
                }
            },
        };
        let fifo = text("notify_fifo");
        if let Some(fifo) = fifo.filter(|fifo| !fifo.starts_with('/')) {
            let reason = format!("'{fifo}' is not an absolute path");
            return Err(("notify_fifo", reason));
        }
        Ok(Self {
            master: program("notify_master")?,
            backup: program("notify_backup")?,
            fault: program("notify_fault")?,
            stop: program("notify_stop")?,
            lower: program("notify_master_rx_lower_pri")?,
            any: program("notify")?,
            fifo: fifo.map(str::to_owned),
            user: text("notify_user").map(str::to_owned),
            subject,
        })
    }

    /// Whether any notification is configured.
    pub(super) fn is_configured(&self) -> bool {
        *self != Self::default()
    }

    /// Returns the command lines to run for a state, in order.
    fn command_lines(&self, state: &str, resource: &str, priority: u8) -> Vec<Vec<String>> {
        let script = match state {
            "MASTER" => &self.master,
            "BACKUP" => &self.backup,
            "FAULT" => &self.fault,
            // Without a stop script, the backup script must undo what the master script did.
            "STOP" if self.stop.is_empty() => &self.backup,
            "STOP" => &self.stop,
            _ => &self.lower,
        };
        let mut commands = vec![script.clone()];
        if state != LOWER_PRIORITY_EVENT && !self.any.is_empty() {
            let (kind, name, priority) = self.script_arguments(resource, priority);
            let more = [kind, name, state.to_owned(), priority];
            commands.push(self.any.iter().cloned().chain(more).collect());
        }
        commands.retain(|words| !words.is_empty());
        commands
    }

    /// Returns the kind, name and priority passed to scripts. Groups have priority 0.
    fn script_arguments(&self, resource: &str, priority: u8) -> (String, String, String) {
        let (kind, name) = match &self.subject {
            Some((kind, name)) => (kind.as_str(), name.as_str()),
            None => ("INSTANCE", resource),
        };
        let priority = if kind == "GROUP" { 0 } else { priority };
        (kind.to_owned(), name.to_owned(), priority.to_string())
    }
}

const LOWER_PRIORITY_EVENT: &str = "MASTER_RX_LOWER_PRI";

/// A queued notification.
struct QueuedNotification {
    notify: NotifyConfig,
    event: NotifyEvent,
    priority: u8,
}

/// Handle to the notification thread.
pub(super) struct ScriptNotifier {
    queue: mpsc::UnboundedSender<QueuedNotification>,
    /// Whether a notification about a lower-priority advert is queued. At most one is queued at a
    /// time, since adverts arrive faster than scripts finish.
    lower: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl ScriptNotifier {
    /// Starts the thread. Script failures are passed to `log`.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub(super) fn start(env: &Env, log: fn(&Env, &str)) -> io::Result<Self> {
        let (queue, mut queue_rx) = mpsc::unbounded_channel::<QueuedNotification>();
        let env = env.clone();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let lower = Arc::new(AtomicBool::new(false));
        let lower_queued = Arc::clone(&lower);
        let thread = std::thread::Builder::new().name("notify".into());
        let thread = thread.spawn(move || {
            // Scripts of the previous speaker may still be running.
            let _lock = acquire_notify_lock(&env);
            runtime.block_on(async {
                while let Some(notification) = queue_rx.recv().await {
                    if notification.event == NotifyEvent::Lower {
                        lower_queued.store(false, Ordering::Relaxed);
                    }
                    run_notification(&env, notification, log).await;
                }
            });
        })?;
        Ok(Self {
            queue,
            lower,
            thread,
        })
    }

    /// Queues a notification after all earlier ones.
    pub(super) fn enqueue(&self, notify: &NotifyConfig, event: NotifyEvent, priority: u8) {
        let lower_queued = event == NotifyEvent::Lower && self.lower.load(Ordering::Relaxed);
        if notify.is_configured() && !lower_queued {
            if event == NotifyEvent::Lower {
                self.lower.store(true, Ordering::Relaxed);
            }
            let notify = notify.clone();
            let notification = QueuedNotification {
                notify,
                event,
                priority,
            };
            // The thread runs as long as this process.
            let _ = self.queue.send(notification);
        }
    }

    /// Waits until all notifications are done or the timeout expires.
    pub(super) async fn finish(self) {
        let Self { queue, thread, .. } = self;
        drop(queue);
        let output = tokio::task::spawn_blocking(move || thread.join());
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, output).await;
    }
}

/// Takes the resource's notify lock, waiting for the previous speaker's scripts to finish.
fn acquire_notify_lock(env: &Env) -> io::Result<std::fs::File> {
    let path = super::control::socket_path(env).with_extension("notify");
    let dir = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)?;
    let file = std::fs::File::create(&path)?;
    file.lock()?;
    Ok(file)
}

async fn run_notification(env: &Env, notification: QueuedNotification, log: fn(&Env, &str)) {
    let QueuedNotification {
        notify,
        event,
        priority,
    } = notification;
    let state = match event {
        NotifyEvent::Master => "MASTER",
        NotifyEvent::Backup => "BACKUP",
        NotifyEvent::Fault => "FAULT",
        NotifyEvent::Stop => "STOP",
        NotifyEvent::Lower => LOWER_PRIORITY_EVENT,
    };
    let resource = super::control::resource_name(env);
    for words in notify.command_lines(state, resource, priority) {
        if let Err(reason) = run_script(&words, notify.user.as_deref()).await {
            log(env, &format!("{}: {reason}", words.join(" ")));
        }
    }
    if let Some(fifo) = &notify.fifo {
        let (kind, name, priority) = notify.script_arguments(resource, priority);
        let line = format!("{kind} \"{name}\" {state} {priority}");
        if let Err(error) = write_line(Path::new(fifo), &line) {
            log(
                env,
                &format!("{fifo}: failed to write notification: {error}"),
            );
        }
    }
}

async fn run_script(words: &[String], user: Option<&str>) -> Result<(), String> {
    let (program, arguments) = words.split_first().ok_or("empty command line")?;
    let mut spec = ProcessSpec::new(program)
        .env("PATH", PATH)
        .env("LANG", "C")
        .timeout(SCRIPT_TIMEOUT);
    spec.args = arguments.iter().map(OsString::from).collect();
    spec.output_limit = 1024;
    if let Some(user) = user {
        let (user, group) = user
            .split_once(':')
            .map_or((user, None), |it| (it.0, Some(it.1)));
        spec.run_as = Some(ids(user, group.filter(|it| !it.is_empty()))?);
    }
    let output = run(spec, std::future::pending()).await;
    match output.how {
        ProcessExit::Exited(0) => Ok(()),
        ProcessExit::Exited(status) => Err(format!(
            "exit status {status}: {}",
            output.stderr.text().trim()
        )),
        ProcessExit::Signaled(signal) => Err(signal_text(signal)),
        ProcessExit::TimedOut | ProcessExit::Stopped => {
            Err(format!("killed after {} s", SCRIPT_TIMEOUT.as_secs()))
        }
        ProcessExit::CannotExec(_, error) => Err(format!("failed to execute: {error}")),
    }
}

/// Whether this node is leaving the cluster, according to its `shutdown` attribute.
pub(super) async fn is_node_shutting_down(env: &Env) -> bool {
    let path = env.get("PATH").map_or(PATH, String::as_str);
    let mut candidates = path
        .split(':')
        .map(|dir| Path::new(dir).join("crm_attribute"));
    let Some(tool) = candidates.find(|tool| tool.is_file()) else {
        return false;
    };
    let mut spec = ProcessSpec::new(tool).timeout(Duration::from_secs(2));
    let words = [
        "--name",
        "shutdown",
        "--lifetime",
        "reboot",
        "--query",
        "--quiet",
    ];
    spec.args = words.iter().map(OsString::from).collect();
    for (name, value) in env {
        spec = spec.env(name, value);
    }
    let output = run(spec, std::future::pending()).await;
    let since = output.stdout.text();
    output.how == ProcessExit::Exited(0) && !["", "0"].contains(&since.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notify(params: &'static [(&'static str, &'static str)]) -> NotifyConfig {
        let text = |name| params.iter().find(|(key, _)| *key == name).map(|it| it.1);
        NotifyConfig::parse(text).unwrap()
    }

    fn commands_for(notify: &NotifyConfig, state: &str) -> String {
        let commands = notify.command_lines(state, "gw", 150);
        let lines: Vec<String> = commands.iter().map(|words| words.join("|")).collect();
        lines.join(" then ")
    }

    #[test]
    fn scripts_get_keepalived_arguments() {
        let all = notify(&[
            ("notify_master", "/bin/n 'a b' master"),
            ("notify_backup", "/bin/n backup"),
            ("notify_master_rx_lower_pri", "/bin/lower"),
            ("notify", "/bin/any x"),
        ]);
        assert_eq!(
            commands_for(&all, "MASTER"),
            "/bin/n|a b|master then /bin/any|x|INSTANCE|gw|MASTER|150"
        );
        assert_eq!(
            commands_for(&all, "STOP"),
            "/bin/n|backup then /bin/any|x|INSTANCE|gw|STOP|150"
        );
        assert_eq!(
            commands_for(&all, "FAULT"),
            "/bin/any|x|INSTANCE|gw|FAULT|150"
        );
        assert_eq!(commands_for(&all, LOWER_PRIORITY_EVENT), "/bin/lower");
        let group = notify(&[("notify", "/bin/any"), ("notify_as", "GROUP G 1")]);
        assert_eq!(
            commands_for(&group, "MASTER"),
            "/bin/any|GROUP|G 1|MASTER|0"
        );
    }

    #[tokio::test]
    async fn lower_priority_notifications_are_coalesced() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("heard");
        let line = |state: &str, then: &str| {
            let log = log.display();
            format!("/bin/sh -c 'echo {state} >> {log}; {then}'")
        };
        let (lower, backup) = (line("lower", "sleep 0.3"), line("backup", ":"));
        let notify = NotifyConfig::parse(|name| match name {
            "notify_master_rx_lower_pri" => Some(lower.as_str()),
            "notify_backup" => Some(backup.as_str()),
            _ => None,
        });
        let env = Env::from([("HA_RSCTMP".to_owned(), dir.path().display().to_string())]);
        let notifier = ScriptNotifier::start(&env, |_, _| {}).unwrap();
        for _ in 0..100 {
            notifier.enqueue(notify.as_ref().unwrap(), NotifyEvent::Lower, 150);
        }
        notifier.enqueue(notify.as_ref().unwrap(), NotifyEvent::Backup, 150);
        notifier.finish().await;
        let log = std::fs::read_to_string(log).unwrap();
        let log: Vec<&str> = log.lines().collect();
        assert!(log.len() < 5 && log.ends_with(&["backup"]), "{log:?}");
    }
}
