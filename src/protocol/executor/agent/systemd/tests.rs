//! Tests against a fake systemd manager on a private bus.
#![expect(
    clippy::disallowed_types,
    reason = "the zbus interface macro generates a HashMap of properties; no result depends on its order"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use zbus::ObjectPath;
use zbus::object_server::SignalEmitter;

use super::*;
use crate::terms::NodeName;

/// A private bus that lives as long as one test.
struct Bus {
    daemon: Child,
    address: String,
}

impl Drop for Bus {
    fn drop(&mut self) {
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}

/// Starts a bus. If `dbus-daemon` is missing, panics in CI; elsewhere, prints a skip notice and
/// returns `None`.
fn bus() -> Option<Bus> {
    #[expect(clippy::disallowed_methods, reason = "a bus needs no process group")]
    let mut command = Command::new("dbus-daemon");
    let started = command
        .args(["--session", "--nofork", "--print-address=1"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut daemon = match started {
        Ok(daemon) => daemon,
        Err(error) if std::env::var_os("CI").is_none() => {
            eprintln!("skipped: no dbus-daemon (package dbus-daemon): {error}");
            return None;
        }
        Err(error) => panic!("dbus-daemon (package dbus-daemon) is needed: {error}"),
    };
    let mut address = String::new();
    let out = daemon.stdout.take().expect("piped");
    BufReader::new(out)
        .read_line(&mut address)
        .expect("dbus-daemon prints its address");
    Some(Bus {
        daemon,
        address: address.trim().to_owned(),
    })
}

/// Unit states by name, and the requests received in order.
#[derive(Clone, Default)]
struct World {
    states: Arc<Mutex<BTreeMap<String, String>>>,
    requests: Arc<Mutex<Vec<String>>>,
    /// The drop-in directory.
    drop_ins: PathBuf,
    /// A unit whose job is waiting for the cluster to stop, and the state that the job leads to.
    blocked_job: Arc<Mutex<Option<(String, String)>>>,
    /// The units that have a job.
    jobs: Arc<Mutex<BTreeSet<String>>>,
    /// How many of the next queries of a state fail as they do while systemd re-executes itself.
    outages: Arc<Mutex<u32>>,
    refuses_reloads: Arc<Mutex<bool>>,
}

impl World {
    fn state(&self, unit: &str) -> Option<String> {
        self.states
            .lock()
            .expect("the lock is not poisoned")
            .get(unit)
            .cloned()
    }

    fn set(&self, unit: &str, state: &str) {
        let mut states = self.states.lock().expect("the lock is not poisoned");
        states.insert(unit.to_owned(), state.to_owned());
    }

    /// Whether a drop-in makes the unit wait for the stopping cluster.
    fn is_held(&self, unit: &str) -> bool {
        let file = self.drop_ins.join(format!("{unit}.d/50-pacemaker.conf"));
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let jobs = self.jobs.lock().unwrap();
        [drop_in::TARGET, "systole.service"]
            .iter()
            .any(|later| text.contains(later) && jobs.contains(*later))
    }

    fn add_job(&self, unit: &str) {
        self.jobs.lock().unwrap().insert(unit.to_owned());
    }

    fn take_requests(&self) -> String {
        std::mem::take(&mut *self.requests.lock().unwrap()).join(", ")
    }

    fn record_request(&self, request: String) {
        self.requests
            .lock()
            .expect("the lock is not poisoned")
            .push(request);
    }
}

struct FakeManager(World);
struct FakeUnit(World, String);

fn path_of(unit: &str) -> String {
    let name: String = unit
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '_' })
        .collect();
    format!("/org/freedesktop/systemd1/unit/{name}")
}

impl FakeManager {
    /// Finishes a job. The unit's name selects the result.
    async fn end_job(
        &self,
        emitter: SignalEmitter<'_>,
        unit: &str,
        state: &str,
    ) -> zbus::fdo::Result<OwnedObjectPath> {
        let job = ObjectPath::try_from("/org/freedesktop/systemd1/job/1").expect("a path");
        let result = match unit {
            "bad.service" => "failed",
            "late.service" => "timeout",
            _ if unit == "never.service" || self.0.is_held(unit) => {
                self.0.add_job(unit);
                *self.0.blocked_job.lock().unwrap() = Some((unit.to_owned(), state.to_owned()));
                return Ok(job.into());
            }
            // The signal is lost.
            "silent.service" => {
                self.0.set(unit, state);
                *self.0.outages.lock().unwrap() = 2;
                return Ok(job.into());
            }
            "skipped.service" => "done",
            _ => {
                self.0.set(unit, state);
                "done"
            }
        };
        // The completion signal is sent before the job path is returned.
        FakeManager::job_removed(&emitter, 1, job.clone(), unit, result).await?;
        Ok(job.into())
    }
}

#[zbus::interface(name = "org.freedesktop.systemd1.Manager")]
impl FakeManager {
    async fn load_unit(
        &self,
        name: &str,
        #[zbus(object_server)] server: &zbus::ObjectServer,
    ) -> zbus::fdo::Result<OwnedObjectPath> {
        let path = path_of(name);
        let unit = FakeUnit(self.0.clone(), name.to_owned());
        server.at(path.as_str(), unit).await?;
        Ok(ObjectPath::try_from(path).expect("a path").into())
    }

    async fn start_unit(
        &self,
        name: &str,
        mode: &str,
        #[zbus(signal_emitter)] emitter: SignalEmitter<'_>,
    ) -> zbus::fdo::Result<OwnedObjectPath> {
        self.0.record_request(format!("start {name} {mode}"));
        self.end_job(emitter, name, "active").await
    }

    async fn stop_unit(
        &self,
        name: &str,
        mode: &str,
        #[zbus(signal_emitter)] emitter: SignalEmitter<'_>,
    ) -> zbus::fdo::Result<OwnedObjectPath> {
        self.0.record_request(format!("stop {name} {mode}"));
        self.end_job(emitter, name, "inactive").await
    }

    fn kill_unit(&self, name: &str, whom: &str, signal: i32) {
        self.0
            .record_request(format!("kill {name} {whom} {signal}"));
    }

    async fn reload(
        &self,
        #[zbus(signal_emitter)] emitter: SignalEmitter<'_>,
    ) -> zbus::fdo::Result<()> {
        self.0.record_request("reload".to_owned());
        if *self.0.refuses_reloads.lock().unwrap() {
            return Err(zbus::fdo::Error::NotSupported("/run is full".into()));
        }
        let blocked_job = self.0.blocked_job.lock().unwrap().take();
        if let Some((unit, state)) = blocked_job {
            self.0.jobs.lock().unwrap().remove(&unit);
            self.end_job(emitter, &unit, &state).await?;
        }
        Ok(())
    }

    fn subscribe(&self) {}

    #[zbus(signal)]
    async fn job_removed(
        emitter: &SignalEmitter<'_>,
        id: u32,
        job: ObjectPath<'_>,
        unit: &str,
        result: &str,
    ) -> zbus::Result<()>;
}

#[zbus::interface(name = "org.freedesktop.systemd1.Unit")]
impl FakeUnit {
    #[zbus(property)]
    fn job(&self) -> (u32, OwnedObjectPath) {
        let has_job = self.0.jobs.lock().unwrap().contains(&self.1);
        (has_job.into(), ObjectPath::default().into())
    }

    #[zbus(property)]
    fn active_state(&self) -> zbus::fdo::Result<String> {
        let mut outages = self.0.outages.lock().unwrap();
        if *outages > 0 {
            *outages -= 1;
            return Err(zbus::fdo::Error::NoReply("disconnected".into()));
        }
        // An activating unit becomes active after one query.
        let state = self.0.state(&self.1).unwrap_or_else(|| "inactive".into());
        if state == "activating" {
            self.0.set(&self.1, "active");
        }
        Ok(state)
    }

    #[zbus(property)]
    fn condition_result(&self) -> bool {
        self.1 != "skipped.service"
    }

    #[zbus(property)]
    fn load_state(&self) -> &str {
        if self.1 == "invalid.service" {
            "bad-setting"
        } else if self.0.state(&self.1).is_some() {
            "loaded"
        } else {
            "not-found"
        }
    }
}

fn invocation(unit: &str, task: &str) -> Invocation {
    Invocation {
        agent: AgentName::new("systemd", None, unit),
        rsc: unit.into(),
        task: task.into(),
        params: Vec::new(),
        // Only the job that never ends must time out, even on a busy machine.
        timeout_ms: if unit == "never" { 2_000 } else { 20_000 },
        kill_process_only: false,
    }
}

struct Fixture {
    _bus: Bus,
    server: zbus::Connection,
    world: World,
    agent_env: AgentEnvironment,
    dir: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Option<Self> {
        let bus = bus()?;
        let dir = tempfile::tempdir().expect("temporary directory");
        let world = World {
            drop_ins: dir.path().to_owned(),
            ..World::default()
        };
        for unit in ["web", "bad", "late", "never", "skipped", "silent"] {
            world.set(&format!("{unit}.service"), "inactive");
        }
        let server = zbus::connection::Builder::address(bus.address.as_str())
            .name("org.freedesktop.systemd1")
            .serve_at("/org/freedesktop/systemd1", FakeManager(world.clone()))
            .build()
            .await
            .expect("the bus is running");
        let agent_env = AgentEnvironment {
            node: NodeName::from("h1"),
            ocf_root: PathBuf::new(),
            own_agents: PathBuf::new(),
            tools: PathBuf::new(),
            rsctmp: PathBuf::new(),
            secrets: PathBuf::new(),
            fence_agents: Vec::new(),
            bus: Some(bus.address.clone()),
            units: dir.path().to_owned(),
            extra_env: Vec::new(),
        };
        Some(Self {
            _bus: bus,
            server,
            world,
            agent_env,
            dir,
        })
    }

    /// Runs an action and returns its status, exit code and reason.
    async fn run(&self, unit: &str, task: &str) -> (ExecStatus, i32, String) {
        let call = invocation(unit, task);
        let outcome = run(&self.agent_env, &call, std::future::pending()).await;
        let reason = outcome.reason.unwrap_or_default();
        (outcome.status, outcome.rc.0, reason)
    }

    fn drop_in(&self, unit: &str) -> Option<String> {
        let files = std::fs::read_dir(self.dir.path().join(format!("{unit}.d"))).ok()?;
        files
            .flatten()
            .map(|it| std::fs::read_to_string(it.path()).ok())
            .collect()
    }
}

#[tokio::test]
async fn starts_monitors_and_stops_unit() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    let done = |rc: i32, reason: &str| (ExecStatus::Done, rc, reason.to_owned());
    assert_eq!(fixture.run("web", "monitor").await, done(7, "inactive"));
    assert_eq!(fixture.run("web", "start").await, done(0, ""));
    let drop_in = fixture
        .drop_in("web.service")
        .expect("written before the start");
    assert!(drop_in.contains("Restart=no"), "{drop_in}");
    assert_eq!(fixture.run("web.service", "monitor").await, done(0, ""));
    assert_eq!(fixture.run("web", "stop").await, done(0, ""));
    assert_eq!(fixture.drop_in("web.service"), None);
    assert_eq!(
        fixture.world.take_requests(),
        "reload, start systole-resources.target ignore-dependencies, start web.service replace, \
         stop web.service replace, reload"
    );
}

#[tokio::test]
async fn a_stall_of_the_daemon_is_no_timeout_of_a_stop() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    fixture.world.set("web.service", "active");
    let mut call = invocation("web", "stop");
    call.timeout_ms = 3_000;
    let stall = async {
        tokio::task::yield_now().await;
        std::thread::sleep(Duration::from_millis(3_100));
        std::future::pending().await
    };
    let outcome = run(&fixture.agent_env, &call, stall).await;
    assert_eq!((outcome.status, outcome.rc.0), (ExecStatus::Done, 0));
}

/// Unless the drop-in is removed, the unit's job and the daemon's stop deadlock.
#[tokio::test]
async fn jobs_complete_during_shutdown() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    fixture.world.set(drop_in::TARGET, "active");
    fixture.world.add_job(drop_in::TARGET);
    for task in ["start", "stop"] {
        drop_in::write(&fixture.agent_env, &Parts::only("web.service"));
        assert_eq!(fixture.run("web", task).await.1, 0);
        assert_eq!(fixture.drop_in("web.service"), None);
    }
}

#[tokio::test]
async fn drop_in_does_not_wait_for_a_restart_of_the_daemon() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    fixture.world.set("systole.service", "deactivating");
    fixture.world.add_job("systole.service");
    assert_eq!(fixture.run("web", "start").await.1, 0);
    assert!(fixture.drop_in("web.service").is_some());
    assert_eq!(fixture.run("web", "stop").await.1, 0);
}

#[tokio::test]
async fn unit_starts_although_systemd_refuses_to_reload() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    *fixture.world.refuses_reloads.lock().unwrap() = true;
    let call = invocation("web", "start");
    let outcome = run(&fixture.agent_env, &call, std::future::pending()).await;
    assert_eq!(outcome.rc, OcfExit::OK, "{outcome:?}");
    assert_eq!(fixture.world.state("web.service").unwrap(), "active");
}

#[tokio::test]
async fn urgent_stop_does_not_reload() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    drop_in::write(&fixture.agent_env, &Parts::only("web.service"));
    let mut call = invocation("web", "stop");
    mark_urgent(&mut call);
    let outcome = run(&fixture.agent_env, &call, std::future::pending()).await;
    assert_eq!(outcome.status, ExecStatus::Done);
    assert_eq!(fixture.world.take_requests(), "stop web.service replace");
    assert_eq!(fixture.drop_in("web.service"), None);
}

#[tokio::test]
async fn actions_outlast_a_restart_of_systemd_and_request_one_job() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    for task in ["start", "monitor", "stop"] {
        *fixture.world.outages.lock().unwrap() = 2;
        let (status, rc, reason) = fixture.run("silent", task).await;
        assert_eq!((status, rc), (ExecStatus::Done, 0), "{task}: {reason}");
    }
    let requests = fixture.world.take_requests();
    assert_eq!(requests.matches("silent.service").count(), 2, "{requests}");
}

#[tokio::test]
async fn unit_with_a_queued_start_is_not_reported_as_stopped() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    fixture.world.add_job("never.service");
    assert_eq!(
        fixture.run("never", "monitor").await.0,
        ExecStatus::TimedOut
    );
}

#[tokio::test]
async fn running_unit_gets_its_drop_in_once_it_is_managed() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    let adopter = UnitAdopter::spawn(Arc::new(fixture.agent_env.clone()));
    for unit in ["web", "unmanaged"] {
        adopter.end(&invocation(unit, "monitor"), &Outcome::done(0));
    }
    adopter.set_managed(["web".into()].into());
    while fixture.world.state(drop_in::TARGET).is_none() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(fixture.world.take_requests().starts_with("reload, start"));
    assert!(fixture.drop_in("web.service").is_some());
    assert_eq!(fixture.drop_in("unmanaged.service"), None);
}

#[tokio::test]
async fn recorded_cgroup_is_killed_without_the_bus() {
    let Some(mut fixture) = Fixture::new().await else {
        return;
    };
    // A directory outside the hierarchy stands for the cgroup.
    let cgroup = tempfile::Builder::new()
        .suffix(".service")
        .tempdir()
        .unwrap();
    std::fs::write(cgroup.path().join("cgroup.procs"), "").unwrap();
    let mut parts = Parts::only("never.service");
    parts.all[0].cgroup = Some(format!("{}{}", "../".repeat(8), cgroup.path().display()));
    UnitFiles::new(&fixture.agent_env, "never.service").record(&parts);
    fixture.agent_env.bus = Some("unix:path=/nonexistent".into());
    let (status, _, reason) = fixture.run("never", KILL).await;
    assert_eq!(status, ExecStatus::TimedOut);
    assert!(reason.contains("last D-Bus error"), "{reason}");
    assert!(cgroup.path().join("cgroup.kill").exists());
}

#[tokio::test]
async fn monitor_handles_transitional_and_failed_states() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    fixture.world.set("web.service", "activating");
    assert_eq!(fixture.run("web", "monitor").await.1, 0);
    fixture.world.set("web.service", "failed");
    let failed = fixture.run("web", "monitor").await;
    assert_eq!(failed, (ExecStatus::Done, 7, "failed".to_owned()));
    fixture.world.set("web.service", "refreshing");
    assert_eq!(fixture.run("web", "monitor").await.1, 0);
    fixture.world.set("web.service", "hibernating");
    let (status, rc, reason) = fixture.run("web", "monitor").await;
    assert_eq!((status, rc), (ExecStatus::Error, 1), "{reason}");
}

#[tokio::test]
async fn maps_job_results() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    let (status, rc, reason) = fixture.run("bad", "start").await;
    assert_eq!((status, rc), (ExecStatus::Error, 1));
    assert_eq!(
        reason,
        "systemd start job for bad.service failed with result 'failed'"
    );
    let (status, rc, reason) = fixture.run("late", "stop").await;
    assert_eq!((status, rc), (ExecStatus::TimedOut, 1));
    assert_eq!(reason, "systemd stop job for late.service timed out");
    let (status, rc, _) = fixture.run("never", "stop").await;
    assert_eq!((status, rc), (ExecStatus::TimedOut, 1));
    let (status, rc, reason) = fixture.run("skipped", "start").await;
    assert_eq!((status, rc), (ExecStatus::Error, 1));
    assert!(reason.contains("a condition in its unit file"), "{reason}");
    // An inactive unit is no longer loaded.
    assert_eq!(fixture.run("web", KILL).await.1, 0);
    assert!(
        !fixture
            .world
            .requests
            .lock()
            .expect("the lock is not poisoned")
            .join(", ")
            .contains("kill")
    );
    fixture.world.set("web.service", "deactivating");
    assert_eq!(fixture.run("web", KILL).await.1, 0);
    let requests = fixture
        .world
        .requests
        .lock()
        .expect("the lock is not poisoned")
        .join(", ");
    assert!(
        requests.contains("kill web.service all 9, stop web.service"),
        "{requests}"
    );
}

#[tokio::test]
async fn reports_missing_unit_action_and_bus() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    let (status, rc, reason) = fixture.run("none", "start").await;
    assert_eq!((status, rc), (ExecStatus::NotInstalled, 5));
    assert!(reason.contains("none.service does not exist"), "{reason}");
    assert_eq!(fixture.run("none", "monitor").await.1, 5);
    assert_eq!(fixture.run("none", "stop").await.1, 0);
    let (status, rc, _) = fixture.run("web", "promote").await;
    assert_eq!((status, rc), (ExecStatus::Error, 3));
    // No systemd at all.
    let without_bus = Fixture {
        agent_env: AgentEnvironment {
            bus: Some("unix:path=/nonexistent".into()),
            units: "/nonexistent".into(),
            ..fixture.agent_env.clone()
        },
        ..fixture
    };
    let (status, rc, reason) = without_bus.run("web", "monitor").await;
    assert_eq!((status, rc), (ExecStatus::Error, 1));
    assert!(
        reason.contains("systemd request for web.service failed"),
        "{reason}"
    );
}

#[tokio::test]
async fn an_active_unit_that_fails_to_load_is_monitored_and_stopped() {
    let Some(fixture) = Fixture::new().await else {
        return;
    };
    fixture.world.set("invalid.service", "active");
    assert_eq!(fixture.run("invalid", "monitor").await.1, 0);
    assert_eq!(fixture.run("invalid", "stop").await.1, 0);
    let state = fixture.world.state("invalid.service");
    assert_eq!(state.as_deref(), Some("inactive"));
    let (_, rc, reason) = fixture.run("invalid", "monitor").await;
    assert!(rc == 5 && reason.contains("bad-setting"), "{reason}");
}

#[test]
fn names_and_metadata() {
    assert_eq!(unit_name("web"), "web.service");
    assert_eq!(unit_name("getty@tty1"), "getty@tty1.service");
    assert_eq!(unit_name("backup.timer"), "backup.timer");
    let agent = AgentName::new("systemd", None, "a<b");
    let metadata = crate::executor::agent::metadata::parse(&metadata_text(&agent));
    let metadata = metadata.expect("well-formed");
    assert!(metadata.parameters.is_empty());
    assert_eq!(metadata.actions.len(), 5);
}

#[tokio::test]
async fn end_of_a_unit_is_signalled_but_not_a_requested_stop() {
    let Some(it) = Fixture::new().await else {
        return;
    };
    let changes = UnitChanges::new(Arc::new(it.agent_env.clone()));
    let mut ended = std::pin::pin!(changes.ended("web.service"));
    let change_to = async |state| {
        it.world.set("web.service", state);
        let (path, interface) = (path_of("web.service"), "org.freedesktop.DBus.Properties");
        it.server
            .emit_signal(None::<&str>, path, interface, "PropertiesChanged", &())
            .await
            .unwrap();
    };
    let wait = |seconds| Duration::from_secs(seconds);
    it.world.add_job("web.service");
    assert!(tokio::time::timeout(wait(1), &mut ended).await.is_err());
    it.world.jobs.lock().unwrap().clear();
    change_to("inactive").await;
    assert!(tokio::time::timeout(wait(1), &mut ended).await.is_err());
    change_to("failed").await;
    tokio::time::timeout(wait(60), ended).await.unwrap();
}

#[test]
fn only_names_that_systemd_can_run_are_valid() {
    for name in [
        "db",
        "db.socket",
        "pg@15-main",
        r"dev-a\x2db.mount",
        "a:b_c.d",
    ] {
        assert!(is_valid_name(name), "{name}");
    }
    let long = "a".repeat(248);
    for name in [
        "",
        ".service",
        "/etc/db.service",
        "../db",
        "a b",
        "dö",
        "pg@",
        "pg@.service",
        "@a",
        "srv-@data.mount",
        &long,
    ] {
        assert!(!is_valid_name(name), "{name}");
    }
    assert_eq!(invalid_name_outcome("stop", "a b").rc, OcfExit::OK);
    assert_eq!(
        invalid_name_outcome("monitor", "a b").status,
        ExecStatus::NotInstalled
    );
}
