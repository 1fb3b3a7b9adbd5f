//! Tells scripts, FIFOs, mail and the log of changes of state.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::net::unix::pipe;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::config::{Command, Config, Mail, Notifications};
use super::log::log;
use crate::keepalived::mail::{Message, Relay, state_subject};
use crate::keepalived::notify::{NotifyConfig, NotifyEvent};
use crate::process::fifo;
use crate::process::script::ScriptQueue;

/// How long the process waits at its end for mail and for the readers of FIFOs.
const EXIT_WAIT: Duration = Duration::from_secs(2);

/// An instance or a sync group, by name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Instance(String),
    Group(String),
}

/// A FIFO that is held open, so that lines wait for a reader.
struct Fifo {
    reader: Option<Command>,
    _pipe: pipe::Receiver,
    _stop: oneshot::Sender<()>,
}

#[derive(Default)]
pub(super) struct Notifier {
    queues: BTreeMap<Subject, ScriptQueue>,
    fifos: BTreeMap<String, Fifo>,
    mail: Option<Mail>,
    tasks: JoinSet<()>,
}

/// Opens a FIFO for reading and writing, creating it if needed.
pub(super) fn open_fifo(path: &Path, owner: Option<(u32, u32)>) -> io::Result<pipe::Receiver> {
    fifo::create(path, owner)?;
    pipe::OpenOptions::new()
        .read_write(true)
        .open_receiver(path)
}

impl Notifier {
    pub(super) async fn configure(&mut self, config: &Config) {
        self.mail.clone_from(&config.mail);
        self.fifos
            .retain(|path, it| config.fifos.get(path) == Some(&it.reader));
        for (path, reader) in &config.fifos {
            if !self.fifos.contains_key(path)
                && let Err(error) = self.open(path, reader.clone()).await
            {
                log(&format!("failed to open the FIFO {path}: {error}"));
            }
        }
    }

    async fn open(&mut self, path: &str, reader: Option<Command>) -> io::Result<()> {
        let script = reader.as_ref().map(Command::script);
        let owner = match &script {
            Some(it) => it.ids().await.map_err(io::Error::other)?,
            None => None,
        };
        let (_stop, mut stopped) = oneshot::channel();
        self.fifos.insert(
            path.to_owned(),
            Fifo {
                reader,
                _pipe: open_fifo(Path::new(path), owner)?,
                _stop,
            },
        );
        let Some(mut script) = script else {
            return Ok(());
        };
        script.words.push(path.to_owned());
        self.tasks.spawn(async move {
            while stopped.try_recv() == Err(oneshot::error::TryRecvError::Empty) {
                // The reader gets a moment for the last lines.
                let stop = async {
                    let _ = (&mut stopped).await;
                    tokio::time::sleep(EXIT_WAIT / 4).await;
                };
                let result = script.status(None, stop).await;
                if !stopped.is_terminated()
                    && tokio::time::timeout(5 * EXIT_WAIT, &mut stopped)
                        .await
                        .is_err()
                {
                    log(&format!(
                        "starting {} again: {}",
                        script.words[0],
                        result.map_or_else(|why| why, |it| format!("exit status {it}"))
                    ));
                }
            }
        });
        Ok(())
    }

    pub(super) fn tell(
        &mut self,
        subject: Subject,
        whom: &Notifications,
        event: NotifyEvent,
        priority: u8,
    ) {
        let state = event.as_str();
        let (kind, name, line) = match &subject {
            Subject::Instance(name) => {
                ("Instance", name, format!("({name}) Entering {state} STATE"))
            }
            Subject::Group(name) => (
                "Group",
                name,
                format!("VRRP_Group({name}) Syncing instances to {state} state"),
            ),
        };
        if !matches!(event, NotifyEvent::Lower | NotifyEvent::Stop) {
            log(&line);
        }
        match event {
            _ if !whom.mails => {}
            NotifyEvent::Lower => {}
            NotifyEvent::Stop => self.mail(format!("VRRP {kind} {name} - Stopping")),
            _ => self.mail(state_subject(&format!("VRRP {kind} {name}"), state)),
        }
        match NotifyConfig::parse(|name| whom.params.get(name).map(String::as_str)) {
            Ok(scripts) => {
                let queue = self
                    .queues
                    .entry(subject.clone())
                    .or_insert_with(|| ScriptQueue::new(log, async {}));
                scripts.deliver(event, name, priority, queue, log);
            }
            Err((keyword, why)) => log(&format!("({name}) {keyword}: {why}")),
        }
    }

    pub(super) fn mail(&mut self, subject: String) {
        while self.tasks.try_join_next().is_some() {}
        if let Some(mail) = &self.mail {
            self.tasks.spawn(send_mail(mail.clone(), subject));
        }
    }

    /// Waits until everyone has been told.
    pub(super) async fn finish(&mut self) {
        self.fifos.clear();
        for queue in std::mem::take(&mut self.queues).into_values() {
            queue.finish().await;
        }
        let _ = tokio::time::timeout(EXIT_WAIT, std::mem::take(&mut self.tasks).join_all()).await;
    }
}

async fn send_mail(mail: Mail, subject: String) {
    let relay = Relay {
        server: &mail.server,
        helo: &mail.helo,
        timeout: mail.timeout,
    };
    let message = Message {
        from: &mail.from,
        to: &mail.to,
        subject: &format!("[{}] {subject}", mail.router_id),
        body: &subject,
    };
    if let Err(error) = relay.send(&message).await {
        log(&format!(
            "failed to send mail through {}: {error}",
            mail.server
        ));
    }
}
