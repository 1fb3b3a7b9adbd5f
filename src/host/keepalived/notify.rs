//! Reports changes of state to notify scripts and a FIFO, with keepalived's arguments.

use std::path::Path;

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
            Self::Lower => "MASTER_RX_LOWER_PRI",
        }
    }
}

/// An event of an instance or a sync group, as scripts and FIFOs get it.
#[derive(Debug)]
pub(super) struct StateChange<'a> {
    /// `INSTANCE` or `GROUP`.
    pub(super) kind: &'a str,
    pub(super) name: &'a str,
    pub(super) event: NotifyEvent,
    pub(super) priority: String,
}

impl StateChange<'_> {
    /// Returns the command lines to run, in order: the event's `own`, then the one for `any` state.
    pub(super) fn command_lines(&self, own: &[String], any: &[String]) -> Vec<Vec<String>> {
        let mut commands = vec![own.to_vec()];
        if self.event != NotifyEvent::Lower && !any.is_empty() {
            let more = [self.kind, self.name, self.event.as_str(), &self.priority];
            commands.push([any, &more.map(str::to_owned)].concat());
        }
        commands.retain(|words| !words.is_empty());
        commands
    }

    pub(super) fn fifo_line(&self) -> String {
        let Self {
            kind,
            name,
            event,
            priority,
        } = self;
        format!("{kind} \"{name}\" {} {priority}", event.as_str())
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
    pub(crate) fn is_configured(&self) -> bool {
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
        let change = self.state_change(event, resource, priority);
        // Adverts may arrive faster than scripts finish.
        if event != NotifyEvent::Lower || scripts.is_empty() {
            for words in self.command_lines(&change) {
                scripts.push(Script {
                    words,
                    user: self.user.clone(),
                });
            }
        }
        if let Some(fifo) = &self.fifo
            && let Err(error) = write_line(Path::new(fifo), &change.fifo_line())
        {
            log(&format!("{fifo}: failed to write notification: {error}"));
        }
    }

    fn command_lines(&self, change: &StateChange<'_>) -> Vec<Vec<String>> {
        let own = match change.event {
            NotifyEvent::Master => &self.master,
            NotifyEvent::Backup => &self.backup,
            NotifyEvent::Fault => &self.fault,
            NotifyEvent::Stop => &self.stop,
            NotifyEvent::Lower => &self.lower,
        };
        change.command_lines(own, &self.any)
    }

    /// Groups have priority 0.
    fn state_change<'a>(
        &'a self,
        event: NotifyEvent,
        resource: &'a str,
        priority: u8,
    ) -> StateChange<'a> {
        let (kind, name) = match &self.subject {
            Some((kind, name)) => (kind.as_str(), name.as_str()),
            None => ("INSTANCE", resource),
        };
        let priority = if kind == "GROUP" { 0 } else { priority }.to_string();
        StateChange {
            kind,
            name,
            event,
            priority,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notify(params: &'static [(&'static str, &'static str)]) -> NotifyConfig {
        let text = |name| params.iter().find(|(key, _)| *key == name).map(|it| it.1);
        NotifyConfig::parse(text).unwrap()
    }

    fn commands_for(notify: &NotifyConfig, event: NotifyEvent) -> String {
        let commands = notify.command_lines(&notify.state_change(event, "gw", 150));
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
            commands_for(&all, NotifyEvent::Master),
            "/bin/n|a b|master then /bin/any|x|INSTANCE|gw|MASTER|150"
        );
        assert_eq!(
            commands_for(&all.clone().with_stop_fallback(), NotifyEvent::Stop),
            "/bin/n|backup then /bin/any|x|INSTANCE|gw|STOP|150"
        );
        assert_eq!(
            commands_for(&all, NotifyEvent::Fault),
            "/bin/any|x|INSTANCE|gw|FAULT|150"
        );
        assert_eq!(commands_for(&all, NotifyEvent::Lower), "/bin/lower");
        let group = notify(&[("notify", "/bin/any"), ("notify_as", "GROUP G 1")]);
        assert_eq!(
            commands_for(&group, NotifyEvent::Master),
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
        let notifier = ScriptQueue::new(|_| {}, async {});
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
