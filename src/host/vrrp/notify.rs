//! Reports a speaker's changes of state to keepalived-style notify scripts and a FIFO.
// spec keepalived §7.1

use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use crate::ocf::Env;
use crate::process::fifo::write_line;
use crate::process::script::{Script, ScriptQueue};
use crate::process::split_quoted;

/// Event to notify.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NotifyEvent {
    Master,
    Backup,
    Fault,
    /// The speaker stops because its node leaves the cluster.
    Stop,
    /// The master received a lower-priority advert.
    Lower,
}

impl NotifyEvent {
    /// Returns the word that scripts get.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Master => "MASTER",
            Self::Backup => "BACKUP",
            Self::Fault => "FAULT",
            Self::Stop => "STOP",
            Self::Lower => LOWER_PRIORITY_EVENT,
        }
    }
}

/// Notify scripts and their settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NotifyConfig {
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
    pub(crate) fn parse<'a>(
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

    /// Without a stop script, has the backup script undo what the master script did.
    pub(crate) fn with_stop_fallback(mut self) -> Self {
        if self.stop.is_empty() {
            self.stop.clone_from(&self.backup);
        }
        self
    }

    /// Queues the scripts of an event, and writes it to the FIFO.
    pub(crate) fn deliver(
        &self,
        event: NotifyEvent,
        resource: &str,
        priority: u8,
        scripts: &ScriptQueue,
        log: fn(&str),
    ) {
        let state = event.as_str();
        // Adverts may arrive faster than scripts finish.
        if event != NotifyEvent::Lower || scripts.is_empty() {
            for words in self.command_lines(state, resource, priority) {
                scripts.push(Script {
                    words,
                    user: self.user.clone(),
                });
            }
        }
        if let Some(fifo) = &self.fifo {
            let (kind, name, priority) = self.script_arguments(resource, priority);
            if let Err(error) = write_line(
                Path::new(fifo),
                &format!("{kind} \"{name}\" {state} {priority}"),
            ) {
                log(&format!("{fifo}: failed to write notification: {error}"));
            }
        }
    }

    /// Returns the command lines to run for a state, in order.
    fn command_lines(&self, state: &str, resource: &str, priority: u8) -> Vec<Vec<String>> {
        let script = match state {
            "MASTER" => &self.master,
            "BACKUP" => &self.backup,
            "FAULT" => &self.fault,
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

/// Starts a resource's queue of scripts, on a thread of its own.
///
/// # Errors
/// Fails if the thread cannot be started.
pub(super) fn start_queue(env: &Env, log: fn(&str)) -> io::Result<ScriptQueue> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (env, context) = (env.clone(), runtime.enter());
    let queue = ScriptQueue::new(log, async move { acquire_notify_lock(&env) });
    drop(context);
    std::thread::Builder::new()
        .name("notify".into())
        .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(queue)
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
            commands_for(&all.clone().with_stop_fallback(), "STOP"),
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
        let notifier = start_queue(&env, |_| {}).unwrap();
        for _ in 0..100 {
            notify
                .as_ref()
                .unwrap()
                .deliver(NotifyEvent::Lower, "gw", 150, &notifier, |_| {});
        }
        notify
            .as_ref()
            .unwrap()
            .deliver(NotifyEvent::Backup, "gw", 150, &notifier, |_| {});
        notifier.finish().await;
        let log = std::fs::read_to_string(log).unwrap();
        let log: Vec<&str> = log.lines().collect();
        assert!(log.len() < 5 && log.ends_with(&["backup"]), "{log:?}");
    }
}
