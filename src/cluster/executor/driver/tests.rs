//! Tests that run small misbehaving agents in a real executor.

use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::executor::{Command, Execution, OperationCommand, PendingWriteMode};
use crate::terms::{NodeName, Term, TransitionKey};

struct Fixture {
    dir: tempfile::TempDir,
    handle: Handle,
    out: mpsc::UnboundedReceiver<ExecutorOutput>,
    commands_sent: i64,
}

impl Fixture {
    fn new() -> Self {
        Self::with_guard(None)
    }

    fn with_guard(guard: Option<GuardNotifier>) -> Self {
        Self::in_directory(tempfile::tempdir().expect("temporary directory"), guard)
    }

    /// Starts a new executor once the agent has created `$HA_RSCTMP/begun`.
    async fn restart_during_operation(self) -> Self {
        let begun = async {
            while !self.dir.path().join("rsctmp/begun").exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let begun = tokio::time::timeout(Duration::from_secs(20), begun).await;
        begun.expect("the agent runs");
        let Self {
            dir,
            handle,
            mut out,
            ..
        } = self;
        drop(handle);
        while out.recv().await.is_some() {}
        Self::in_directory(dir, None)
    }

    fn in_directory(dir: tempfile::TempDir, guard: Option<GuardNotifier>) -> Self {
        let root = dir.path();
        // Leftover processes are found machine-wide by node and resource name, so the name must be
        // unique.
        let node = format!("lab-{}", root.display());
        std::fs::create_dir_all(root.join("ocf/resource.d/test")).expect("writable");
        let agent_env = AgentEnvironment {
            node: NodeName::from(node.clone()),
            ocf_root: root.join("ocf"),
            own_agents: root.join("own"),
            tools: root.join("tools"),
            rsctmp: root.join("rsctmp"),
            secrets: root.join("secrets"),
            fence_agents: Vec::new(),
            bus: None,
            units: PathBuf::from("/nonexistent"),
            extra_env: Vec::new(),
        };
        let config = Config {
            place: agent_env,
            limit: 4,
            state_dir: root.join("state"),
            run_dir: root.join("run"),
            last_call: 41,
            guard,
            ready: None,
        };
        let (handle, out) = start(config, Arc::default(), root.join("run/agents"));
        Self {
            dir,
            handle,
            out,
            commands_sent: 0,
        }
    }

    fn agent(&self, name: &str, text: &str, mode: u32) {
        let path = self.dir.path().join("ocf/resource.d/test").join(name);
        std::fs::write(&path, text).expect("writable");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode))
            .expect("the file is owned by the test");
    }

    async fn send_command(&mut self, agent: &str, op: &str, timeout_ms: u64) {
        let agent = AgentName::new("ocf", Some("test"), agent);
        self.send_command_for(agent, op, timeout_ms).await;
    }

    async fn send_command_for(&mut self, agent: AgentName, op: &str, timeout_ms: u64) {
        self.commands_sent += 1;
        let key = TransitionKey {
            action: self.commands_sent,
            transition: 1,
            target_rc: 0,
            uuid: "u".into(),
        };
        let params = [
            ("CRM_meta_timeout", timeout_ms.to_string()),
            ("word", "a b".into()),
        ];
        let command = OperationCommand {
            term: Term(1),
            key,
            op: op.parse().expect("an operation key"),
            agent,
            node: NodeName::from("lab"),
            feature_set: "3.20".into(),
            params: params.map(|(name, value)| (name.to_owned(), value)).into(),
            pending: PendingWriteMode::Written,
            shutdown_lock: None,
            queue_limit: None,
        };
        self.handle
            .send(Event::Command(Box::new(Command::Execute(command))))
            .await;
    }

    async fn result(&mut self) -> Execution {
        let wait = Duration::from_secs(20);
        loop {
            let out = tokio::time::timeout(wait, self.out.recv())
                .await
                .expect("a result in time");
            let Some(ExecutorOutput::Reports(reports)) = out else {
                continue;
            };
            for report in reports {
                if let Report::Result(execution) = report {
                    return execution;
                }
            }
        }
    }

    /// Runs a stop, which needs no metadata, and returns its status, exit code and reason.
    /// Uses a resource of its own, because one whose stop has failed keeps its agent.
    async fn stop_new(&mut self, agent: &str, timeout_ms: u64) -> (ExecStatus, i32, String) {
        let op = format!("{}_stop_0", agent.replace(['.', '/'], ""));
        self.send_command(agent, &op, timeout_ms).await;
        let execution = self.result().await;
        (execution.status, execution.rc.0, execution.exit_reason)
    }

    /// Returns why a stop is not carried out.
    async fn stop_not_done(&mut self, agent: &str) -> String {
        self.send_command(agent, &format!("{agent}_stop_0"), 5000)
            .await;
        loop {
            let out = tokio::time::timeout(Duration::from_secs(20), self.out.recv()).await;
            let Some(ExecutorOutput::Reports(reports)) = out.expect("a report in time") else {
                continue;
            };
            for report in reports {
                assert!(!matches!(report, Report::Result(_)), "{report:?}");
                if let Report::NotDone { why, .. } = report {
                    return why;
                }
            }
        }
    }

    async fn stop(&mut self, agent: &str, timeout_ms: u64) -> (ExecStatus, i32, String) {
        self.send_command(agent, "r_stop_0", timeout_ms).await;
        let execution = self.result().await;
        (execution.status, execution.rc.0, execution.exit_reason)
    }
}

/// The daemon makes the connection, even if an agent of that name is installed.
#[tokio::test]
async fn remote_connection_ignores_installed_agent() {
    let mut fixture = Fixture::new();
    let directory = fixture.dir.path().join("ocf/resource.d/pacemaker");
    std::fs::create_dir_all(&directory).expect("writable");
    let script = directory.join("remote");
    std::fs::write(&script, "#!/bin/sh\nexit 1\n").expect("writable");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&script, mode).expect("the file is owned by the test");
    let remote = AgentName::new("ocf", Some("pacemaker"), "remote");
    fixture
        .send_command_for(remote.clone(), "r_start_0", 5000)
        .await;
    let request = tokio::time::timeout(Duration::from_secs(20), fixture.out.recv()).await;
    let Ok(Some(ExecutorOutput::Link(run, command))) = request else {
        panic!("{request:?}");
    };
    assert_eq!(
        (command.op.task.as_str(), command.timeout_ms()),
        ("start", 5000)
    );
    let event = Event::Ended(run, Outcome::done(0));
    fixture.handle.send(event).await;
    let execution = fixture.result().await;
    assert_eq!(execution.rc, OcfExit::OK);
    let restart = execution.digests.restart.expect("the built-in meta-data");
    assert_eq!(restart.0, " server port ");
}

/// Agents older than OCF 1.1 return "not implemented" for `reload-agent`.
#[tokio::test]
async fn reload_uses_action_name_from_metadata() {
    let mut fixture = Fixture::new();
    for (agent, action) in [("old", "reload"), ("new", "reload-agent")] {
        let text = format!(
            "#!/bin/sh\ncase $1 in\n{action}) exit 0;;\nmeta-data) echo '<resource-agent name=\"{agent}\"><actions>\
             <action name=\"{action}\"/></actions></resource-agent>';;\n*) exit 3;;\nesac\n"
        );
        fixture.agent(agent, &text, 0o755);
        fixture.send_command(agent, "r_reload-agent_0", 5000).await;
        let execution = fixture.result().await;
        assert_eq!(execution.rc.0, 0, "{action}");
        assert_eq!(execution.op.to_string(), "r_start_0", "recorded as a start");
    }
}

#[tokio::test]
async fn passes_environment_and_reports_result_and_call_id() {
    let mut fixture = Fixture::new();
    let text = "#!/bin/sh\n[ \"$1\" = meta-data ] && exit 3\n\
        env > \"$HA_RSCTMP/env\"; echo \"ocf-exit-reason:word is $OCF_RESKEY_word\" >&2; exit 255\n";
    fixture.agent("teller", text, 0o755);
    fixture.send_command("teller", "r_start_0", 5000).await;
    let execution = fixture.result().await;
    assert_eq!((execution.status, execution.rc.0), (ExecStatus::Done, 255));
    assert_eq!(execution.exit_reason, "word is a b");
    assert_eq!(
        execution.call_id, 42,
        "call ids continue from the highest in the CIB"
    );
    let env =
        std::fs::read_to_string(fixture.dir.path().join("rsctmp/env")).expect("the agent wrote it");
    for line in [
        "OCF_RESKEY_word=a b",
        "OCF_RESKEY_CRM_meta_timeout=5000",
        "OCF_RESOURCE_INSTANCE=r",
        "OCF_RESOURCE_TYPE=teller",
        "OCF_RESOURCE_PROVIDER=test",
        "OCF_RA_VERSION_MAJOR=1",
        "HA_debug=0",
        "OCF_EXIT_REASON_PREFIX=ocf-exit-reason:",
    ] {
        assert!(
            env.lines().any(|actual| actual == line),
            "{line} is missing in\n{env}"
        );
    }
    assert!(
        !env.contains("CARGO"),
        "the test's environment leaked into the agent:\n{env}"
    );
}

#[tokio::test]
async fn hanging_agent_times_out() {
    let mut fixture = Fixture::new();
    fixture.agent("hang", "#!/bin/sh\nsleep 1000 & wait\n", 0o755);
    let reason = "Resource agent did not complete within 300ms".to_owned();
    assert_eq!(
        fixture.stop("hang", 300).await,
        (ExecStatus::TimedOut, 1, reason)
    );
}

#[tokio::test]
async fn handles_100_mb_of_agent_output() {
    let mut fixture = Fixture::new();
    let text = "#!/bin/sh\nhead -c 100000000 /dev/zero\nhead -c 1000000 /dev/zero >&2\n\
        echo ocf-exit-reason:tired >&2\nexit 1\n";
    fixture.agent("printer", text, 0o755);
    assert_eq!(
        fixture.stop("printer", 60_000).await,
        (ExecStatus::Done, 1, "tired".into())
    );
}

#[tokio::test]
async fn reports_agents_that_cannot_be_run() {
    let mut fixture = Fixture::new();
    let dir = fixture.dir.path().join("ocf/resource.d/test");
    let path = |name: &str| dir.join(name).display().to_string();
    let missing = format!("{}: No such file or directory", path("missing"));
    assert_eq!(
        fixture.stop_new("missing", 5000).await,
        (ExecStatus::NotInstalled, 5, missing)
    );
    fixture.agent("nointerp", "#!/no/such/sh\n", 0o755);
    let (status, rc, reason) = fixture.stop_new("nointerp", 5000).await;
    assert_eq!((status, rc), (ExecStatus::NotInstalled, 5));
    assert!(
        reason.contains("interpreter in its first line is missing"),
        "{reason}"
    );
    fixture.agent("noexec", "#!/bin/sh\n", 0o644);
    let denied = format!(
        "could not run the agent: {}: Permission denied",
        path("noexec")
    );
    assert!(fixture.stop_not_done("noexec").await.ends_with(&denied));
    fixture.agent("everybodys", "#!/bin/sh\n", 0o777);
    let reason = fixture.stop_not_done("everybodys").await;
    assert!(reason.ends_with("fix it with chmod o-w"), "{reason}");
    let (_, rc, reason) = fixture.stop_new("../../../bin/true", 5000).await;
    assert!(
        rc == 5 && reason.contains("is not a valid agent name"),
        "{reason}"
    );
}

#[tokio::test]
async fn handles_signaled_agent_and_background_child() {
    let mut fixture = Fixture::new();
    fixture.agent("suicidal", "#!/bin/sh\nkill -SEGV $$\n", 0o755);
    let reason = "Resource agent interrupted by Segmentation fault signal".to_owned();
    assert_eq!(
        fixture.stop_new("suicidal", 5000).await,
        (ExecStatus::Error, 1, reason)
    );
    fixture.agent("forker", "#!/bin/sh\nsleep 15 &\nexit 0\n", 0o755);
    let before = Mono::now();
    assert_eq!(
        fixture.stop_new("forker", 20_000).await,
        (ExecStatus::Done, 0, String::new())
    );
    assert!(Mono::now().since(before) < 10_000);
}

#[tokio::test]
async fn nothing_is_started_before_the_guard_knows_how_to_stop_it() {
    let guard_responds = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let responds = Arc::clone(&guard_responds);
    let guard = GuardNotifier(Arc::new(move |_, _| responds.load(Ordering::SeqCst)));
    let mut fixture = Fixture::with_guard(Some(guard));
    let text = "#!/bin/sh\n[ \"$1\" = start ] && touch \"$HA_RSCTMP/started\"\nexit 0\n";
    fixture.agent("plain", text, 0o755);
    fixture.send_command("plain", "r_start_0", 60_000).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    let started = fixture.dir.path().join("rsctmp/started");
    assert!(
        !started.exists(),
        "the resource started before the guard was notified"
    );
    guard_responds.store(true, Ordering::SeqCst);
    while !started.exists() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_stop_does_not_wait_for_a_hanging_monitor() {
    let mut fixture = Fixture::new();
    let text = "#!/bin/sh\n[ \"$1\" = monitor ] && sleep 1000\nexit 0\n";
    fixture.agent("slow", text, 0o755);
    fixture.send_command("slow", "r_monitor_1000", 60_000).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    let before = Mono::now();
    assert_eq!(fixture.stop("slow", 5000).await.1, 0);
    assert!(Mono::now().since(before) < 10_000);
}

#[tokio::test]
async fn kill_all_kills_leftover_processes() {
    let mut fixture = Fixture::new();
    let text =
        "#!/bin/sh\nsetsid sleep 1000 </dev/null >/dev/null 2>&1 &\necho $! > \"$HA_RSCTMP/pid\"\n";
    fixture.agent("daemon", text, 0o755);
    assert_eq!(fixture.stop("daemon", 5000).await.1, 0);
    let pid = std::fs::read_to_string(fixture.dir.path().join("rsctmp/pid")).expect("written");
    let alive = |pid: &str| {
        let stat =
            std::fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
        !stat.is_empty() && !stat.contains(") Z")
    };
    assert!(alive(&pid), "the service outlives its agent");
    fixture.handle.send(Event::KillAll).await;
    for _ in 0..500 {
        if !alive(&pid) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("process {pid} survived");
}

#[tokio::test]
async fn emergency_address_stop_survives_kill_all() {
    let mut fixture = Fixture::new();
    let text = "#!/bin/sh\n[ \"$1\" = stop ] && sleep 0.3 && touch \"$HA_RSCTMP/gone\"\nexit 0\n";
    fixture.agent("IPaddrSlow", text, 0o755);
    fixture.send_command("IPaddrSlow", "r_start_0", 5000).await;
    assert_eq!(fixture.result().await.rc.0, 0);
    fixture.handle.send(Event::KillAll).await;
    let gone = fixture.dir.path().join("rsctmp/gone");
    for _ in 0..500 {
        if gone.exists() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("the emergency stop was killed");
}

#[tokio::test]
async fn agents_of_a_crashed_daemon_are_found() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let register = dir.path().to_path_buf();
    let mut spec = process::ProcessSpec::new("/bin/sleep").arg("1000");
    spec.register = Some(register.clone());
    let run = tokio::spawn(process::run(spec, std::future::pending()));
    let written = || {
        let mut entries = std::fs::read_dir(&register).expect("readable").flatten();
        entries.any(|entry| entry.metadata().is_ok_and(|meta| meta.len() > 0))
    };
    while !written() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(process::kill_leftovers(&register), 1);
    let output = run.await.expect("no panic");
    assert_eq!(output.how, process::ProcessExit::Signaled(9));
    // A PID that has been reused by another process is not killed.
    std::fs::write(register.join(std::process::id().to_string()), "1").expect("writable");
    assert_eq!(process::kill_leftovers(&register), 0);
}

#[tokio::test]
async fn probe_after_an_interrupted_stop_fails() {
    let mut fixture = Fixture::new();
    let script = "#!/bin/sh\n[ $1 != stop ] || { touch $HA_RSCTMP/begun; sleep 60; }\n";
    fixture.agent("slow", script, 0o755);
    fixture.send_command("slow", "r_stop_0", 60_000).await;
    let mut fixture = fixture.restart_during_operation().await;
    fixture.send_command("slow", "r_monitor_0", 20_000).await;
    let probe = fixture.result().await;
    assert_eq!(probe.rc, OcfExit::ERROR);
    assert!(probe.exit_reason.starts_with("stop was interrupted"));
}

#[tokio::test]
async fn service_of_an_interrupted_start_is_killed_before_it_is_reported_stopped() {
    let mut fixture = Fixture::new();
    let script = r#"#!/bin/sh
[ $1 = start ] || exit 7
cd $HA_RSCTMP
setsid sh -c 'echo $$ >pid; touch begun; exec sleep 60' &
sleep 60
"#;
    fixture.agent("slow", script, 0o755);
    fixture.send_command("slow", "r_start_0", 60_000).await;
    let mut fixture = fixture.restart_during_operation().await;
    let pid = std::fs::read_to_string(fixture.dir.path().join("rsctmp/pid")).expect("started");
    let is_alive = || PathBuf::from(format!("/proc/{}/exe", pid.trim())).exists();
    assert!(is_alive());
    fixture.send_command("slow", "r_monitor_0", 20_000).await;
    assert_eq!(fixture.result().await.rc, OcfExit::NOT_RUNNING);
    assert!(!is_alive());
}
