//! The life of the pair process: start, main loop, reload, upgrade and exit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use sd_notify::NotifyState;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;
use tokio::sync::watch;

use super::checks::Checks;
use super::config::{Command, Config};
use super::dump;
use super::inputs::{self, Input, MAIL_FIFO};
use super::instances::Instances;
use super::log::log;
use super::notifier::{Notifier, Subject};
use super::overrides::Overrides;
use super::servers::{self, Servers};
use super::status::{self, Publisher};
use crate::clock::Mono;
use crate::keepalived::notify::NotifyEvent;
use crate::ocf::{self, Env};
use crate::pair_control::{FILE_LINK, Request, Response, STORED_SUSPENDED, SUSPENDED, run_dir};
use crate::process::script::{Script, search_path};
use crate::process::{self, ProcessExit, ProcessSpec};

/// The interval of reports to peers, and of retries.
const TICK: Duration = Duration::from_secs(2);
/// Lists the virtual servers that have been started.
const SERVERS_FILE: &str = "servers.json";
/// Passes [`Handover`] to a new binary.
const HANDOVER_VARIABLE: &str = "SYSTOLE_PAIR_HANDOVER";

/// The states of the instances, and the values of the checks.
type Handover = (BTreeMap<String, String>, BTreeMap<String, i64>);

/// The result of reading the file.
#[derive(Debug)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// Whether `systole pair` has set the host up, so that a daemon shows the state.
    pub is_observed: bool,
}

/// Where the process keeps and finds its files.
#[derive(Debug)]
pub struct Setup {
    /// The absolute path of keepalived.conf.
    pub file: PathBuf,
    /// The PID files. The first one identifies the process.
    pub pid_files: Vec<PathBuf>,
    /// The node's data directory, which need not exist.
    pub data: PathBuf,
    /// The state directory of the node's agents.
    pub agent_state: PathBuf,
}

impl Setup {
    fn env(&self) -> Env {
        let mut env = ocf::env();
        env.insert("HA_RSCTMP".into(), self.agent_state.display().to_string());
        env.insert(
            "PATH".into(),
            format!("{}:{}", self.data.join("tools").display(), search_path()),
        );
        env
    }
}

/// Runs until the process is told to stop. `load` reads the file again.
///
/// # Errors
/// Fails if the process cannot start.
pub fn run(
    setup: &Setup,
    first: Loaded,
    load: &mut dyn FnMut() -> Result<Loaded, String>,
) -> io::Result<()> {
    let dir = run_dir(&setup.pid_files[0]);
    fs::create_dir_all(dir.join(SUSPENDED)).map_err(|error| {
        io::Error::other(format!(
            "failed to create {}: {error}; make that place writable, or choose another with --pid",
            dir.display()
        ))
    })?;
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o700))?;
    let lock = File::open(&dir)?;
    lock.try_lock()
        .map_err(|_| io::Error::other("the pair process is already running"))?;
    let _ = fs::remove_file(dir.join(FILE_LINK));
    std::os::unix::fs::symlink(&setup.file, dir.join(FILE_LINK))?;
    if let Some(name) = &first.config.namespace {
        ocf::enter_namespace(name).map_err(|it| io::Error::other(it.reason))?;
    }
    crate::process::raise_descriptor_limit();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = runtime.block_on(serve(setup, dir, first, load));
    for file in &setup.pid_files {
        let _ = fs::remove_file(file);
    }
    drop(lock);
    runtime.shutdown_background();
    // The client of a stop learns of the end when its connection closes.
    result.map(drop)
}

/// Does what a process that was killed would have done at its end.
///
/// # Errors
/// Fails if there can be no runtime.
pub fn clean_up(setup: &Setup, config: &Config) -> io::Result<()> {
    if fs::remove_file(&setup.pid_files[0]).is_err() {
        return Ok(());
    }
    if let Some(name) = &config.namespace {
        ocf::enter_namespace(name).map_err(|it| io::Error::other(it.reason))?;
    }
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            if let Err(error) = crate::vrrp::revoke_all(&run_dir(&setup.pid_files[0])).await {
                log(&error.to_string());
            }
            let mut notifier = Notifier::default();
            for (name, it) in &config.instances {
                super::routes::remove(&it.routes).await;
                notifier.tell(
                    Subject::Instance(name.clone()),
                    &it.notifications,
                    NotifyEvent::Stop,
                    it.priority,
                );
            }
            for (name, whom) in &config.groups {
                notifier.tell(Subject::Group(name.clone()), whom, NotifyEvent::Stop, 0);
            }
            let (_, none) = watch::channel(Servers::new());
            servers::run(
                setup.env(),
                run_dir(&setup.pid_files[0]).join(SERVERS_FILE),
                none,
            )
            .await;
            notifier.finish().await;
        });
    Ok(())
}

struct Host {
    config: Config,
    dir: PathBuf,
    data: PathBuf,
    /// The environment of agents and cluster tools.
    env: Env,
    instances: Instances,
    checks: Checks,
    servers: watch::Sender<Servers>,
    suspended: BTreeSet<String>,
    overrides: Overrides,
    publisher: Option<Publisher>,
    /// Why the last reload failed.
    refusal: Option<String>,
}

async fn serve(
    setup: &Setup,
    dir: PathBuf,
    first: Loaded,
    load: &mut dyn FnMut() -> Result<Loaded, String>,
) -> io::Result<Option<UnixStream>> {
    let program = std::env::current_exe()?;
    for id in file_names(&setup.data.join(STORED_SUSPENDED))
        .iter()
        .filter(|_| first.is_observed)
    {
        File::create(dir.join(SUSPENDED).join(id))?;
    }
    let mut inputs = inputs::open(&dir)?;
    let _ = rustix::thread::set_name(c"keepalived");
    for file in &setup.pid_files {
        if let Err(error) = fs::write(file, format!("{}\n", std::process::id())) {
            log(&format!("failed to write {}: {error}", file.display()));
        }
    }
    let _ = sd_notify::notify(&[NotifyState::Ready]);
    let handover: Option<Handover> = std::env::var(HANDOVER_VARIABLE)
        .ok()
        .and_then(|it| serde_json::from_str(&it).ok());
    if handover.is_none() {
        // A killed process may have left addresses of instances that wait for a check, or are gone.
        crate::vrrp::revoke_all(&dir).await?;
    }
    run_hook(first.config.startup.as_ref().filter(|_| handover.is_none())).await;
    let mut host = Host::new(setup, dir, handover.unwrap_or_default())?;
    host.configure(first).await;
    let servers = tokio::spawn(servers::run(
        host.env.clone(),
        host.dir.join(SERVERS_FILE),
        host.servers.subscribe(),
    ));
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let client = loop {
        let peers = host.publisher.as_ref().and_then(|it| it.peers.as_ref());
        tokio::select! {
            biased;
            Some(report) = host.instances.reports.recv() => host.instances.on_report(&host.config, report).await,
            () = host.checks.changed() => host.update().await,
            Some(input) = inputs.recv() => match input {
                Input::Request(Request::Stop, client) => {
                    if !host.config.keeps_statics { host.config.statics.clear(); }
                    break client;
                }
                Input::Request(Request::Retire, client) => {
                    servers.abort();
                    // The cluster's checks set the same attributes.
                    (host.publisher, host.config.shutdown) = (None, None);
                    break client;
                }
                Input::Request(request, client) => {
                    let is_reload = matches!(request, Request::Reload);
                    let response = host.handle(request, load).await;
                    if let Some(mut client) = client {
                        let _ = tokio::time::timeout(TICK, client.write_all(&serde_json::to_vec(&response)?)).await;
                    }
                    if is_reload && response.is_ok() {
                        host.upgrade(&program).await;
                    }
                }
                Input::Dump(dump) => dump::write(dump, &host.config, &host.instances.running).await,
                Input::Network => host.instances.routes.restore().await,
                Input::Mail(subject) => host.instances.notifier.mail(subject),
            },
            _ = tick.tick() => host.on_tick().await,
            Some((from, hello)) = async { Some(peers?.receive().await) } => {
                if let Some(it) = hello.subject(&host.config.instances).and_then(|it| host.instances.running.get_mut(it)) {
                    it.peers.record(Mono::now(), from, hello);
                }
                // The next tick publishes it.
                continue;
            }
        }
        if host.instances.reports.is_empty() {
            host.publish();
        }
    };
    let _ = sd_notify::notify(&[NotifyState::Stopping]);
    host.shut_down(servers).await;
    Ok(client)
}

fn file_names(dir: &Path) -> BTreeSet<String> {
    fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|it| it.file_name().into_string().ok())
        .collect()
}

async fn run_hook(command: Option<&Command>) {
    if let Some(it) = command
        && let Err(why) = it.script().run(it.timeout).await
    {
        log(&format!("{} failed: {why}", it.line));
    }
}

impl Host {
    fn new(setup: &Setup, dir: PathBuf, (states, values): Handover) -> io::Result<Self> {
        let env = setup.env();
        Ok(Self {
            config: Config::default(),
            instances: Instances::new(dir.clone(), env.clone(), states)?,
            checks: Checks::new(values),
            servers: watch::Sender::default(),
            suspended: file_names(&dir.join(SUSPENDED)),
            data: setup.data.clone(),
            publisher: None,
            refusal: None,
            overrides: Overrides::default(),
            dir,
            env,
        })
    }

    async fn configure(
        &mut self,
        Loaded {
            config,
            is_observed,
        }: Loaded,
    ) {
        self.instances
            .stop(&config, NotifyEvent::Fault, false, |name, _| {
                !config.instances.contains_key(name)
            })
            .await;
        self.instances.notifier.configure(&config).await;
        self.checks.configure(&config.checks);
        // Their directory server may be down when a script is due.
        for user in config.notify_users() {
            let script = Script {
                words: Vec::new(),
                user: Some(user.clone()),
            };
            tokio::spawn(async move { script.ids().await });
        }
        // The node is probably in standby. If not, the daemon starts the new resources.
        if !self.config.instances.is_empty()
            && self
                .config
                .instances
                .values()
                .all(|it| self.suspended.contains(&it.id))
        {
            for it in config
                .instances
                .values()
                .filter(|it| self.suspended.insert(it.id.clone()))
            {
                let _ = File::create(self.dir.join(SUSPENDED).join(&it.id));
                let _ = File::create(self.data.join(STORED_SUSPENDED).join(&it.id));
            }
        }
        let fingerprint = config.fingerprint();
        self.config = config;
        self.overrides.reapply(&mut self.config);
        self.update().await;
        if is_observed && self.publisher.is_none() {
            self.publisher = Some(Publisher::start(self.env.clone()).await);
        }
        self.publisher
            .iter()
            .for_each(|it| it.on_reload(&fingerprint));
    }

    async fn update(&mut self) {
        self.instances
            .update(&self.config, &self.checks.values, &self.suspended)
            .await;
        let servers = self
            .config
            .servers
            .iter()
            .filter(|it| !self.suspended.contains(it.0))
            .map(|(id, it)| {
                let mut params = it.params.clone();
                if it.mails {
                    *params.entry("fifo".into()).or_default() +=
                        &format!(" {}", self.dir.join(MAIL_FIFO).display());
                }
                (id.clone(), params)
            });
        let servers = servers.collect();
        if *self.servers.borrow() != servers {
            self.servers.send_replace(servers);
        }
    }

    async fn on_tick(&mut self) {
        if self
            .instances
            .running
            .values()
            .any(|it| it.speaker.is_none())
        {
            self.update().await;
        }
        if self.instances.routes.error.is_some() {
            self.instances.routes.restore().await;
        }
        self.publisher
            .iter()
            .for_each(|it| it.greet_peers(&self.config, &self.instances));
    }

    fn publish(&self) {
        if let Some(it) = &self.publisher {
            it.publish(
                &self.config,
                &self.instances,
                &self.checks,
                self.refusal.as_ref(),
            );
        }
    }

    async fn handle(
        &mut self,
        request: Request,
        load: &mut dyn FnMut() -> Result<Loaded, String>,
    ) -> Response {
        match request {
            Request::Status | Request::Stop | Request::Retire => {}
            Request::DumpJson => {
                dump::write(dump::Dump::Json, &self.config, &self.instances.running).await
            }
            Request::Reload => {
                log("Reloading");
                let loaded =
                    load().and_then(|it| match it.config.namespace == self.config.namespace {
                        true => Ok(it),
                        false => Err("a change of net_namespace needs a restart".to_owned()),
                    });
                let loaded = loaded.map_err(|why| {
                    format!("the file was refused, and the running configuration stays: {why}")
                });
                self.refusal = loaded.as_ref().err().inspect(|it| log(it)).cloned();
                self.configure(loaded?).await;
            }
            Request::Suspensions { is_shutdown } => self.follow_suspensions(is_shutdown).await,
            Request::Adjust(id, base, params) => {
                match self.overrides.set(&mut self.config, &id, &base, params) {
                    Ok(true) => self.update().await,
                    Ok(false) => {}
                    Err(why) => log(&format!(
                        "the parameters of {id} were refused, and the running ones stay: {why}"
                    )),
                }
            }
        }
        Ok(match &self.publisher {
            Some(it) => it.attributes.borrow().clone(),
            None => status::describe(
                &self.config,
                &self.instances,
                &self.checks,
                self.refusal.as_ref(),
                false,
            ),
        })
    }

    async fn follow_suspensions(&mut self, is_shutdown: bool) {
        self.suspended = file_names(&self.dir.join(SUSPENDED));
        // The cluster also stops the resources of what has left the file.
        let is_gone = |id: &String| {
            !self.config.servers.contains_key(id)
                && self.config.instances.values().all(|it| it.id != *id)
        };
        for id in self.suspended.extract_if(.., is_gone) {
            let _ = fs::remove_file(self.dir.join(SUSPENDED).join(&id));
            let _ = fs::remove_file(self.data.join(STORED_SUSPENDED).join(id));
        }
        let event = if is_shutdown {
            // One at a time, the rest of a sync group would first become backup.
            self.suspended
                .extend(self.config.instances.values().map(|it| it.id.clone()));
            NotifyEvent::Stop
        } else {
            NotifyEvent::Backup
        };
        self.instances
            .stop(&self.config, event, true, |_, it| {
                self.suspended.contains(&it.id)
            })
            .await;
        self.update().await;
    }

    /// Continues with a new binary, if one is installed and accepts the file. Addresses outlast the gap.
    async fn upgrade(&mut self, program: &Path) {
        let identity = |it: &Path| fs::metadata(it).map(|it| (it.dev(), it.ino())).ok();
        if identity(program) == identity(Path::new("/proc/self/exe")) {
            return;
        }
        let mut trial = ProcessSpec::new(program).timeout(5 * TICK);
        (trial.called, trial.args) = (
            std::env::args_os().next(),
            std::env::args_os().skip(1).collect(),
        );
        trial.env = std::env::vars_os().collect();
        if process::run(trial.arg("--load-only"), std::future::pending())
            .await
            .how
            != ProcessExit::Exited(0)
        {
            return log(&format!(
                "{} cannot run this configuration; the previous version continues",
                program.display()
            ));
        }
        loop {
            self.instances.notifier.finish().await;
            let Ok(report) = self.instances.reports.try_recv() else {
                break;
            };
            self.instances.on_report(&self.config, report).await;
        }
        let states = self
            .instances
            .running
            .iter()
            .map(|(name, it)| (name.clone(), it.status.state.clone()));
        let handover: Handover = (states.collect(), self.checks.values.clone());
        #[expect(clippy::disallowed_methods, reason = "replaces this process")]
        let mut command = std::process::Command::new(program);
        let mut args = std::env::args_os();
        command.arg0(args.next().unwrap_or_default()).args(args);
        let error = command
            .env(
                HANDOVER_VARIABLE,
                serde_json::to_string(&handover).unwrap_or_default(),
            )
            .exec();
        log(&format!("failed to execute {}: {error}", program.display()));
        self.instances.notifier.configure(&self.config).await;
    }

    async fn shut_down(mut self, servers: tokio::task::JoinHandle<()>) {
        self.checks.configure(&BTreeMap::new());

        self.instances
            .stop(&self.config, NotifyEvent::Stop, false, |_, _| true)
            .await;
        self.publish();
        self.servers.send_replace(Servers::new());
        drop(self.servers);
        let _ = servers.await;
        self.instances.notifier.finish().await;
        run_hook(self.config.shutdown.as_ref()).await;
        if let Some(publisher) = self.publisher {
            publisher.finish().await;
        }
        log("Stopped");
    }
}
