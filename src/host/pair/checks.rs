//! Runs the tracked checks, each in a task of its own.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::config::Check;
use super::log::log;
use crate::keepalived::streak::{Streak, Thresholds};
use crate::net::events::LinkEvents;
use crate::net::link::RouteNetlink;

const FILE_INTERVAL: Duration = Duration::from_millis(200);
const LINK_INTERVAL: Duration = Duration::from_secs(5);

/// A check's task ends once its definition has been dropped.
#[derive(Clone)]
struct Task {
    key: String,
    definition: Weak<Check>,
    value: Option<i64>,
    reason: Option<String>,
    results: mpsc::UnboundedSender<Task>,
}

/// The running checks and their results.
pub(super) struct Checks {
    running: BTreeMap<String, Arc<Check>>,
    pub(super) values: BTreeMap<String, i64>,
    /// Why scripts fail.
    pub(super) reasons: BTreeMap<String, Option<String>>,
    sender: mpsc::UnboundedSender<Task>,
    results: mpsc::UnboundedReceiver<Task>,
}

impl Checks {
    pub(super) fn new(values: BTreeMap<String, i64>) -> Self {
        let (sender, results) = mpsc::unbounded_channel();
        Self {
            running: BTreeMap::new(),
            values,
            reasons: BTreeMap::new(),
            sender,
            results,
        }
    }

    /// Starts new and changed checks. A changed one keeps its value.
    pub(super) fn configure(&mut self, checks: &BTreeMap<String, Check>) {
        self.running
            .retain(|key, it| checks.get(key) == Some(&**it));
        self.values.retain(|key, _| checks.contains_key(key));
        self.reasons.retain(|key, _| checks.contains_key(key));
        for (key, check) in checks {
            self.running.entry(key.clone()).or_insert_with(|| {
                let definition = Arc::new(check.clone());
                let task = Task {
                    key: key.clone(),
                    definition: Arc::downgrade(&definition),
                    value: self.values.get(key).copied(),
                    reason: None,
                    results: self.sender.clone(),
                };
                tokio::spawn(task.run(check.clone()));
                definition
            });
        }
    }

    /// Waits for a new value.
    pub(super) async fn changed(&mut self) {
        if let Some(task) = self.results.recv().await.filter(Task::is_wanted) {
            self.values
                .extend(task.value.map(|it| (task.key.clone(), it)));
            self.reasons.insert(task.key, task.reason);
        }
    }
}

impl Task {
    fn is_wanted(&self) -> bool {
        self.definition.strong_count() > 0
    }

    fn report(&mut self, value: i64) {
        if self.value.replace(value) != Some(value) {
            let _ = self.results.send(self.clone());
        }
    }

    async fn run(mut self, check: Check) {
        match check {
            Check::Script {
                name,
                command,
                interval,
                rise,
                fall,
                init_fail,
            } => {
                if init_fail {
                    self.report(self.value.unwrap_or(0));
                }
                let (script, mut streak) = (command.script(), Streak::default());
                while self.is_wanted() {
                    let next = Instant::now() + interval;
                    let result = script
                        .attempt(command.timeout, std::future::pending())
                        .await;
                    let could_run = result.is_ok();
                    let reason = match result.flatten() {
                        Ok(0) => None,
                        Ok(status) => Some(format!("exit status {status}")),
                        Err(why) => Some(why),
                    };
                    let before = std::mem::replace(&mut self.reason, reason);
                    // A deployment may break the script on both hosts, which says nothing about the service.
                    if let Some(why) = &self.reason
                        && (!could_run || script.program().is_err())
                    {
                        if before != self.reason {
                            log(&format!("VRRP_Script({name}) keeps its result: {why}"));
                        }
                        self.report(self.value.unwrap_or(1));
                        sleep_until(next).await;
                        continue;
                    }
                    let is_good = self.reason.is_none();
                    let counts = streak.record(is_good, Thresholds { rise, fall });
                    let value = i64::from(is_good);
                    if self.value.is_none_or(|old| counts && old != value) {
                        let result = self
                            .reason
                            .as_ref()
                            .map_or("succeeded".into(), |it| format!("failed ({it})"));
                        log(&format!("VRRP_Script({name}) {result}"));
                        self.report(value);
                    }
                    sleep_until(next).await;
                }
            }
            Check::File {
                path,
                factor,
                initial,
            } => {
                if let Some((number, overwrites)) = initial.filter(|_| self.value.is_none()) {
                    initialize_file(&path, &number, overwrites);
                }
                let mut was_empty = false;
                while self.is_wanted() {
                    let number = match tokio::fs::read(&path).await {
                        Ok(bytes) => {
                            let number = parse_number(&String::from_utf8_lossy(&bytes));
                            number
                                .or(std::mem::replace(&mut was_empty, number.is_none())
                                    .then_some(0))
                        }
                        Err(error) => (error.kind() == io::ErrorKind::NotFound).then_some(0),
                    };
                    self.report(
                        number
                            .map(|it| it.saturating_mul(factor))
                            .or(self.value)
                            .unwrap_or(0),
                    );
                    sleep(FILE_INTERVAL).await;
                }
            }
            Check::Link(name) => {
                while let Err(error) = self.follow_link(&name).await {
                    log(&format!("failed to read the state of {name}: {error}"));
                    sleep(LINK_INTERVAL).await;
                }
            }
        }
    }

    async fn follow_link(&mut self, name: &str) -> io::Result<()> {
        let (events, netlink) = (
            LinkEvents::open()?,
            RouteNetlink::connect().map_err(io::Error::other)?,
        );
        let is_up = async || {
            let snapshot = netlink.snapshot(None).await.map_err(io::Error::other)?;
            io::Result::Ok(
                snapshot
                    .find_link(name)
                    .is_some_and(|it| it.up && it.carrier),
            )
        };
        while self.is_wanted() {
            // A dump may miss an entry while links change.
            self.report(i64::from(is_up().await? || is_up().await?));
            timeout(LINK_INTERVAL, events.changed())
                .await
                .unwrap_or(Ok(()))?;
        }
        Ok(())
    }
}

/// Returns `None` for an empty file, which counts as 0 unless it is just being written.
fn parse_number(text: &str) -> Option<i64> {
    Some(text.split_whitespace().next()?.parse().unwrap_or(0))
}

fn initialize_file(path: &str, number: &str, overwrites: bool) {
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut options = std::fs::File::options();
    options
        .write(true)
        .create(true)
        .truncate(true)
        .create_new(!overwrites)
        .custom_flags(nix::libc::O_NOFOLLOW);
    if let Err(error) = options
        .open(path)
        .and_then(|mut it| writeln!(it, "{number}"))
        && error.kind() != io::ErrorKind::AlreadyExists
    {
        log(&format!("failed to initialize {path}: {error}"));
    }
}
