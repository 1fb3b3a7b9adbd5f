//! Keeps the speakers in step with the configuration and the checks, and acts on their changes of state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use futures_util::future::join_all;
use tokio::sync::mpsc;

use super::config::{Config, Instance, Notifications};
use super::log::log;
use super::notifier::{Notifier, Subject};
use super::peers::Peers;
use super::routes::{self, Routes};

use crate::clock::{Mono, wall_s};
use crate::keepalived::notify::NotifyEvent;
use crate::ocf::{Env, action_env};
use crate::vrrp::embedded::{self, Elections, Report, SpeakerHandle};
use crate::vrrp::status::SpeakerState;

/// The pause before a speaker that has failed is started again.
const RETRY_MS: u64 = 5000;

/// An instance that has joined the election.
#[derive(Default)]
pub(super) struct Running {
    /// Tells its reports from those of an earlier speaker.
    number: u64,
    pub(super) config: Instance,
    pub(super) speaker: Option<SpeakerHandle>,
    failed_at: Option<Mono>,
    env: Env,
    pub(super) status: SpeakerState,
    /// The last state that scripts were told.
    pub(super) told: Option<NotifyEvent>,
    pub(super) peers: Peers,
}

pub(super) struct Instances {
    pub(super) running: BTreeMap<String, Running>,
    /// The notifications and the last state of each sync group.
    groups: BTreeMap<String, (Notifications, NotifyEvent)>,
    /// The states that the previous binary left.
    pub(super) inherited: BTreeMap<String, String>,
    pub(super) notifier: Notifier,
    pub(super) routes: Routes,
    elections: Elections,
    started: u64,
    sender: mpsc::UnboundedSender<(u64, Report)>,
    pub(super) reports: mpsc::UnboundedReceiver<(u64, Report)>,
    dir: PathBuf,
    /// The environment of the daemon's agents.
    agents: Env,
}

impl Instances {
    pub(super) fn new(
        dir: PathBuf,
        agents: Env,
        inherited: BTreeMap<String, String>,
    ) -> io::Result<Self> {
        let (sender, reports) = mpsc::unbounded_channel();
        Ok(Self {
            running: BTreeMap::new(),
            groups: BTreeMap::new(),
            inherited,
            notifier: Notifier::default(),
            routes: Routes::default(),
            elections: Elections::start(log)?,
            started: 0,
            sender,
            reports,
            dir,
            agents,
        })
    }

    /// Starts and reconfigures speakers. One starts once no check of its sync group is awaited.
    pub(super) async fn update(
        &mut self,
        config: &Config,
        values: &BTreeMap<String, i64>,
        suspended: &BTreeSet<String>,
    ) {
        for (name, it) in config
            .instances
            .iter()
            .filter(|it| !suspended.contains(&it.1.id))
        {
            let group = Vec::from_iter(config.instances.iter().filter(|other| {
                other.0 == name || it.group.is_some() && other.1.group == it.group
            }));
            let mut params = it.params.clone();
            params.insert("priority".into(), config.standing(it, values).0.to_string());
            params.extend(
                group
                    .iter()
                    .find_map(|it| config.standing(it.1, values).1)
                    .map(|it| ("fault".into(), it)),
            );
            params.insert(
                "together".into(),
                Vec::from_iter(group.iter().map(|it| socket_name(it.0))).join(" "),
            );
            let env = action_env(
                &[("HA_RSCTMP".into(), self.dir.display().to_string())].into(),
                &socket_name(name),
                &params,
            );
            match self.running.get_mut(name) {
                Some(running)
                    if running
                        .failed_at
                        .is_none_or(|at| Mono::now().since(at) < RETRY_MS) =>
                {
                    running.config.clone_from(it);
                    if let Some(speaker) = running.speaker.as_ref().filter(|_| running.env != env) {
                        match speaker.reload(env.clone()).await {
                            Some(why) => log(&format!(
                                "({name}) failed to apply the configuration: {why}"
                            )),
                            None => running.env = env,
                        }
                    }
                }
                _ => {
                    // A new member follows its group, which would otherwise resign.
                    let leads = group
                        .iter()
                        .filter_map(|it| self.running.get(it.0))
                        .any(|it| it.told == Some(NotifyEvent::Master));
                    let is_checked = group
                        .iter()
                        .flat_map(|it| &it.1.tracks)
                        .all(|it| values.contains_key(&it.check) || !config.is_awaited(it));
                    if leads || is_checked || self.inherited.contains_key(name) {
                        self.start(config, name, env, leads).await;
                    }
                }
            }
        }
        self.set_routes(config).await;
    }

    async fn start(&mut self, config: &Config, name: &str, env: Env, leads: bool) {
        let it = &config.instances[name];
        let inherited = self
            .inherited
            .remove(name)
            .or(embedded::replace_resource(&action_env(&self.agents, &it.id, &Env::new())).await);
        let told = inherited.map(|it| match &*it {
            "master" => NotifyEvent::Master,
            "fault" => NotifyEvent::Fault,
            _ => NotifyEvent::Backup,
        });
        if let Some((group, told)) = it.group.as_ref().zip(told) {
            self.groups
                .insert(group.clone(), (config.groups[group].clone(), told));
        }
        let is_master = leads || told == Some(NotifyEvent::Master);
        self.started += 1;
        let (number, sender) = (self.started, self.sender.clone());
        let speaker = self.elections.join(
            env.clone(),
            is_master,
            Box::new(move |it| drop(sender.send((number, it)))),
        );
        let told = told.or(self.running.get(name).and_then(|it| it.told));
        self.running.insert(
            name.to_owned(),
            Running {
                number,
                config: it.clone(),
                speaker: Some(speaker),
                env,
                told,
                ..Running::default()
            },
        );
        if !is_master {
            // A process that was killed has left its routes.
            routes::remove(&it.routes).await;
        }
    }

    pub(super) async fn set_routes(&mut self, config: &Config) {
        let masters = self
            .running
            .values()
            .filter(|it| it.told == Some(NotifyEvent::Master));
        self.routes
            .set(
                config
                    .statics
                    .iter()
                    .chain(masters.flat_map(|it| &it.config.routes))
                    .cloned()
                    .collect(),
            )
            .await;
    }

    /// Ends the selected speakers at once, and reports `event` for them. With `undoes`, an instance
    /// without a stop script runs its backup script.
    pub(super) async fn stop(
        &mut self,
        config: &Config,
        event: NotifyEvent,
        undoes: bool,
        is_selected: impl Fn(&str, &Instance) -> bool,
    ) {
        let mut stopped: Vec<_> = self
            .running
            .extract_if(.., |name, it| is_selected(name, &it.config))
            .collect();
        join_all(
            stopped
                .iter_mut()
                .filter_map(|it| it.1.speaker.take())
                .map(SpeakerHandle::stop),
        )
        .await;
        self.set_routes(config).await;
        let instances = stopped.into_iter().map(|(name, it)| {
            (
                Subject::Instance(name),
                it.config.notifications,
                it.told,
                it.status.priority,
            )
        });
        let groups = self.groups.extract_if(.., |name, _| {
            self.running
                .values()
                .all(|it| it.config.group.as_ref() != Some(name))
        });
        let groups = groups
            .filter(|it| config.groups.contains_key(&it.0))
            .map(|(name, (whom, told))| (Subject::Group(name), whom, Some(told), 0));
        for (subject, mut whom, told, priority) in instances.chain(groups) {
            if let Some(backup) = whom.params.get("notify_backup").filter(|_| undoes).cloned() {
                whom.params.entry("notify_stop".into()).or_insert(backup);
            }
            if event == NotifyEvent::Fault {
                // It has left the file, which keepalived reports only to `notify` and the FIFO.
                whom.params.remove("notify_fault");
            }
            if told != Some(event) {
                self.notifier.tell(subject, &whom, event, priority);
            }
        }
    }

    pub(super) async fn on_report(&mut self, config: &Config, (number, report): (u64, Report)) {
        let Some((name, it)) = self.running.iter_mut().find(|it| it.1.number == number) else {
            return;
        };
        let (event, priority) = match report {
            Report::Log(text) => return log(&format!("({name}) {text}")),
            Report::Status(status) => return it.status = status,
            Report::Notify(event, priority) => (event, priority),
            Report::Failed(why) => {
                log(&format!("({name}) {why}"));
                (it.speaker, it.failed_at) = (None, Some(Mono::now()));
                it.status = SpeakerState {
                    state: "fault".into(),
                    text: format!("fault: {why}"),
                    since_s: wall_s(),
                    ..SpeakerState::default()
                };
                (NotifyEvent::Fault, it.config.priority)
            }
        };
        if event != NotifyEvent::Lower && it.told.replace(event) == Some(event) {
            return;
        }
        let (subject, whom, group) = (
            Subject::Instance(name.clone()),
            it.config.notifications.clone(),
            it.config.group.clone(),
        );
        self.set_routes(config).await;
        self.notifier.tell(subject, &whom, event, priority);
        let mut members = self.running.values().filter(|it| it.config.group == group);
        if members.all(|it| it.told == Some(event))
            && let Some((name, whom)) = group.and_then(|it| config.groups.get_key_value(&it))
            && self
                .groups
                .insert(name.clone(), (whom.clone(), event))
                .is_none_or(|old| old.1 != event)
        {
            self.notifier
                .tell(Subject::Group(name.clone()), whom, event, 0);
        }
    }
}

/// Returns a name that fits a socket's path and a list of members.
fn socket_name(name: &str) -> String {
    match name.len() <= 32
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    {
        true => name.to_owned(),
        false => crate::xml::digest::bytes(name.as_bytes()),
    }
}
