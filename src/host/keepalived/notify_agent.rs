//! The agent `ocf:systole:notify`, which reports each change of this node's state as keepalived does.
//!
//! It observes the addresses instead of being colocated with them: an address that is tied to
//! another resource loses its short lease, and would fail over several seconds later.
//!
//! ```text
//!   HA_RSCTMP/systole-notify-RESOURCE.started   exists while the resource is started
//!                                    .state     the last state that was reported
//!                                    .lock      locked until the most recent script has exited
//!                                    .links/    a hard link to the start_file of this term as master
//! ```

use std::fs::{self, File, TryLockError};
use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::notify::{NotifyEvent, StateChange};
use crate::net::NetworkSnapshot;
use crate::net::link::RouteNetlink;
use crate::ocf::{self, Env, OcfError, param};
use crate::process::script::{HEAD_START, Script};
use crate::process::{agent_script, fifo};

/// The action of the process that runs one script and outlives the agent.
const HELPER_ACTION: &str = "run-command";
/// Passes the script's words to that process, because `pgrep -f` would find them among arguments.
const WORDS_VARIABLE: &str = "SYSTOLE_NOTIFY_WORDS";
/// When the guard stops this resource, the daemon does not respond, and the scripts must not wait.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

fn state_path(env: &Env, extension: &str) -> PathBuf {
    ocf::state_dir(env).join(format!("systole-notify-{}.{extension}", ocf::resource(env)))
}

fn list<'e>(env: &'e Env, name: &str) -> impl Iterator<Item = &'e str> + use<'e> {
    param(env, name).unwrap_or_default().split_whitespace()
}

pub(super) async fn run(action: &str, env: &Env) -> Result<(), OcfError> {
    let started = state_path(env, "started");
    match action {
        HELPER_ACTION => run_script(env).await,
        "stop" if !started.exists() => Ok(()),
        "stop" => Notifier::new(env).stop(&started).await,
        "monitor" | "status" if !started.exists() => Err(OcfError::not_running()),
        "monitor" | "status" if ocf::is_recurring(env) => Notifier::new(env).update().await,
        "monitor" | "status" => Ok(()),
        _ if param(env, "addresses")
            .or(param(env, "state_files"))
            .is_none() =>
        {
            Err(OcfError::config(
                "set the parameter addresses or state_files",
            ))
        }
        "validate-all" => Ok(()),
        "start" => {
            ocf::write_state(&started, "")?;
            Notifier::new(env).update().await
        }
        _ => Notifier::new(env).update().await,
    }
}

struct Notifier<'e> {
    env: &'e Env,
    /// The last state that was reported.
    reported: String,
}

impl<'e> Notifier<'e> {
    fn new(env: &'e Env) -> Self {
        let text = fs::read_to_string(state_path(env, "state")).unwrap_or_default();
        let reported = text.trim().to_owned();
        Self { env, reported }
    }

    fn was_master(&self) -> bool {
        self.reported == NotifyEvent::Master.as_str()
    }

    /// A node becomes the master when it has everything, and stays it until it has nothing.
    fn is_master(&self) -> bool {
        // A dump may miss an entry while addresses change.
        let is_held = || held_items(self.env).is_none_or(|it| it.contains(&true));
        match self.was_master() {
            true => is_held() || is_held(),
            false => held_items(self.env).is_some_and(|it| !it.is_empty() && !it.contains(&false)),
        }
    }

    async fn is_shutting_down(&self) -> bool {
        ocf::is_node_shutting_down_within(self.env, QUERY_TIMEOUT).await
    }

    async fn update(&mut self) -> Result<(), OcfError> {
        if self.is_master() {
            self.report_master().await
        } else if self.was_master() && self.is_shutting_down().await {
            // The stop follows, and keepalived goes from MASTER straight to STOP.
            Ok(())
        } else if ocf::is_enabled(self.env, "fault") {
            self.report(NotifyEvent::Fault, "on_fault").await
        } else {
            self.report(NotifyEvent::Backup, "on_backup").await
        }
    }

    async fn report_master(&mut self) -> Result<(), OcfError> {
        let file = ocf::state_dir(self.env).join(param(self.env, "start_file").unwrap_or_default());
        let links = state_path(self.env, "links");
        let link = links.join(file.file_name().unwrap_or_default());
        let inode = |path: &Path| {
            path.metadata()
                .ok()
                .filter(|it| it.is_file())
                .map(|it| it.ino())
        };
        // Another node may have been the master since the last monitor.
        if (inode(&file).zip(inode(&link))).is_some_and(|(now, before)| now != before) {
            self.report(NotifyEvent::Backup, "on_backup").await?;
        }
        self.report(NotifyEvent::Master, "on_master").await?;
        if file.is_file() && !link.is_file() {
            let _ = fs::remove_dir_all(&links);
            let _ = fs::create_dir(&links).and_then(|()| fs::hard_link(file, link));
        }
        Ok(())
    }

    /// Only the removal of `started` can fail a stop: a lost report is no reason to fence the node.
    async fn stop(&mut self, started: &Path) -> Result<(), OcfError> {
        // If only this resource stops, the master's service must keep running.
        if self.is_master() {
            return ocf::remove_state(started);
        }
        let mut parameter = "on_stop";
        if self.was_master() && !self.is_shutting_down().await {
            let _ = self.report(NotifyEvent::Backup, "on_backup").await;
        } else if self.was_master() && param(self.env, parameter).is_none() {
            parameter = "on_backup";
        }
        let _ = self.report(NotifyEvent::Stop, parameter).await;
        ocf::remove_state(started)?;
        // The service manager may kill the scripts once the daemon has exited.
        if let Ok(lock) = File::open(state_path(self.env, "lock")) {
            await_unlock(&lock, ocf::action_timeout(self.env) / 2).await;
        }
        Ok(())
    }

    /// Reports a state, unless it is the current one. `parameter` names its own command.
    async fn report(&mut self, event: NotifyEvent, parameter: &str) -> Result<(), OcfError> {
        let env = self.env;
        if self.reported == event.as_str() {
            return Ok(());
        }
        let change = StateChange {
            kind: param(env, "kind").unwrap_or("INSTANCE"),
            name: param(env, "instance").unwrap_or(ocf::resource(env)),
            event,
            priority: param(env, "priority").unwrap_or("0").to_owned(),
        };
        for words in change.command_lines(&command(env, parameter), &command(env, "on_any")) {
            launch(env, &words)
                .map_err(|e| OcfError::error(format!("failed to start a notify script: {e}")))?;
        }
        if let Some(path) = param(env, "fifo").map(Path::new) {
            if !path.exists() {
                let user = param(env, "user").map(str::to_owned);
                let owner = Script {
                    words: Vec::new(),
                    user,
                }
                .ids()
                .await;
                let _ = fifo::create(path, owner.unwrap_or_default());
            }
            // Without a reader, or with one that does not keep up, the line is dropped.
            let _ = fifo::write_line(path, &change.fifo_line());
        }
        self.reported = event.as_str().to_owned();
        let _ = fs::remove_dir_all(state_path(env, "links"));
        ocf::write_state(&state_path(env, "state"), &format!("{}\n", self.reported))
    }
}

/// Returns for each address and state file whether this node has it, or `None` if that is unknown.
fn held_items(env: &Env) -> Option<Vec<bool>> {
    let files = list(env, "state_files").map(|it| ocf::state_dir(env).join(it).exists());
    let mut held = Vec::from_iter(files);
    if param(env, "addresses").is_none() {
        return Some(held);
    }
    let network = read_network(param(env, "network_namespace"))?;
    // The kernel silences these addresses, and another node may be the master by now.
    let suspended = list(env, "CRM_meta_suspended_addresses").filter_map(|it| it.parse().ok());
    let suspended: Vec<IpAddr> = suspended.collect();
    held.extend(list(env, "addresses").map(|address| {
        let (ip, interface) = address.split_once('%').unzip();
        let ip = ip
            .unwrap_or(address)
            .parse()
            .ok()
            .filter(|it| !suspended.contains(it));
        network.addresses.iter().any(|it| {
            Some(it.ip) == ip && interface.is_none_or(|name| network.link(it.link).has_name(name))
        })
    }));
    Some(held)
}

/// Reads on another thread, so that the scripts do not inherit the namespace.
fn read_network(namespace: Option<&str>) -> Option<NetworkSnapshot> {
    let read = || {
        namespace.map(ocf::enter_namespace).transpose().ok()?;
        let snapshot = ocf::block_on(async { RouteNetlink::connect()?.snapshot(None).await });
        snapshot.ok()?.ok()
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, read);
        thread.ok()?.join().ok()?
    })
}

/// Returns the words of the command in a parameter; none if it is not set or not valid.
fn command(env: &Env, parameter: &str) -> Vec<String> {
    let Some(line) = param(env, parameter) else {
        return Vec::new();
    };
    agent_script::words(line, param(env, "user")).unwrap_or_else(|| {
        ocf::syslog_warning(&format!(
            "notify script '{line}' is not a valid command line"
        ));
        Vec::new()
    })
}

/// Starts a script in the background. Its process gets the previous script's lock as standard input,
/// and its own lock as standard output.
fn launch(env: &Env, words: &[String]) -> io::Result<()> {
    let (path, mut options) = (state_path(env, "lock"), File::options());
    options.append(true).create(true).mode(0o600);
    let previous = options.open(&path)?;
    fs::remove_file(&path)?;
    let own = options.open(&path)?;
    own.lock()?;
    let mut helper = ocf::background_command("notify", &[HELPER_ACTION]);
    // The guard kills processes with this variable, but the script for its stop must finish.
    helper.env_remove("OCF_RESOURCE_INSTANCE");
    helper.env(WORDS_VARIABLE, serde_json::to_string(words)?);
    helper.stdin(previous).stdout(own).spawn().map(drop)
}

async fn run_script(env: &Env) -> Result<(), OcfError> {
    ocf::detach_session();
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let words = env
        .get(WORDS_VARIABLE)
        .and_then(|it| serde_json::from_str(it).ok());
    let words = words.ok_or_else(|| OcfError::error(format!("{WORDS_VARIABLE} is not set")))?;
    if let Ok(previous) = io::stdin().as_fd().try_clone_to_owned() {
        await_unlock(&previous.into(), HEAD_START).await;
    }
    Script { words, user: None }
        .run_notify(ocf::syslog_warning)
        .await;
    Ok(())
}

async fn await_unlock(lock: &File, limit: Duration) {
    let unlocked = async {
        while matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let _ = tokio::time::timeout(limit, unlocked).await;
}
