//! This build opens the data directories of all releases (`tests/released`), and shares a cluster
//! with the last one. `tests/netns/stored.rs` starts whole clusters from those directories.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the programs as a person does"
)]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use systole::terms::{DateTime, NodeId};
use systole::xml::write::pretty;
use systole_cluster::raft::{Level, Member, Raft, State, Transport, TransportError};
use systole_cluster::rpc::{NodeConfig, Paths};

use super::released::{unpack_last_release, unpack_state};
use crate::loopback::{SYSTOLE, free_addresses, guards_of};

/// The level of a fully upgraded cluster.
const OURS: u64 = Level::MAX_SUPPORTED.0 as u64;

/// A transport that reaches no peer.
struct Nobody;

#[async_trait::async_trait]
impl Transport for Nobody {
    async fn raft(&self, to: NodeId, _: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        Err(TransportError::Unreachable {
            to,
            why: "this node is alone".into(),
        })
    }

    fn members(&self, _: &BTreeMap<NodeId, Member>) {}
}

/// Returns the state of a node started from this directory without any peers.
fn state_in(dir: &Path) -> Arc<State> {
    let paths = Paths::new(Some(dir.to_owned()));
    let config = NodeConfig::load(&paths).expect("the node configuration is readable");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let raft = Raft::start(
            systole_cluster::rpc::raft_config(&config, &paths),
            Arc::new(Nobody),
        )
        .await;
        let raft = raft.expect("the Raft store opens");
        let mut state = raft.watch();
        let founded = state.wait_for(|state| state.uuid.is_some());
        let waited = tokio::time::timeout(Duration::from_secs(20), founded).await;
        waited
            .expect("the node loads its cluster state in time")
            .expect("Raft keeps running");
        // Committed entries are applied in one batch.
        tokio::time::sleep(Duration::from_millis(300)).await;
        raft.shutdown().await;
        raft.local()
    })
}

#[test]
fn released_data_directories_open_with_all_their_contents() {
    for release in super::released::stored() {
        let read = |name: &str| std::fs::read_to_string(release.join("state").join(name));
        let (configuration, log) = (read("configure.crm"), read("log.txt"));
        let (configuration, log) = (
            configuration.expect("the file exists"),
            log.expect("the file exists"),
        );
        for node in ["h1", "h2", "h3"] {
            let dir = tempfile::tempdir().expect("a temporary directory");
            unpack_state(&release.join(format!("state/{node}.tar.gz")), dir.path());
            // The second pass reads what this build has written.
            for time in ["first", "second"] {
                let what = format!("{node} of {}, {time} time", release.display());
                let state = state_in(dir.path());
                let file = dir.path().join("cib.xml");
                std::fs::write(&file, pretty(state.cib.root())).expect("written");
                let shown = Command::new(SYSTOLE)
                    .args(["crm", "configure", "show"])
                    .env("CIB_file", &file)
                    .output()
                    .expect("the program starts");
                let shown = String::from_utf8_lossy(&shown.stdout).into_owned();
                assert_eq!(shown.trim(), configuration.trim(), "{what}");

                let entries: Vec<_> = state.history.entries().collect();
                assert_eq!(entries.len(), log.lines().count(), "{what}");
                for (entry, line) in entries.iter().zip(log.lines()) {
                    let (number, version) = (entry.number, &entry.version);
                    let time = DateTime::from_epoch(entry.time_s);
                    let start = format!("{number:>5}  {time}  {version:<9}  {} by ", entry.client);
                    assert!(line.starts_with(&start), "{what}: {line}\n{start}");
                    // Skip numeric IDs, because the log shows nodes by name.
                    let objects = entry.objects.iter().take(3);
                    for object in objects.filter(|object| object.id.parse::<u32>().is_err()) {
                        assert!(
                            line.contains(&object.to_string()),
                            "{what}: {line}\n{object}"
                        );
                    }
                    assert!(line.ends_with(&entry.comment), "{what}: {line}");
                }
            }
        }
    }
}

/// Three daemons on loopback, each of which can run either version.
struct Cluster {
    dir: tempfile::TempDir,
    old: PathBuf,
    daemons: [Option<Child>; 3],
}

impl Cluster {
    /// Forms a cluster, with the last release on the nodes in `old_nodes`. Returns `None` if its
    /// binary is missing.
    fn with_last_release_on(old_nodes: &[usize]) -> Option<Self> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let old = dir.path().join("systole-old");
        unpack_last_release(&old).then_some(())?;
        let mut cluster = Self {
            dir,
            old: old.clone(),
            daemons: [const { None }; 3],
        };
        let addresses = free_addresses(3);
        for n in 1..=3 {
            let (name, address) = (format!("n{n}"), &addresses[n - 1]);
            let at = ["--name", &name, "--address", address];
            let program = match old_nodes.contains(&n) {
                true => old.clone(),
                false => SYSTOLE.into(),
            };
            let token = match n {
                1 => String::new(),
                _ => cluster.ok(&program, 1, &["token"]),
            };
            match n {
                1 => cluster.ok(&program, n, &[&["init"][..], &at].concat()),
                _ => cluster.ok(&program, n, &[&["join"][..], &at, &[token.trim()]].concat()),
            };
            cluster.start(&program, n);
            // The last release creates a cluster at level 1.
            cluster.until("the level is raised", |it| it.level(n) == OURS);
        }
        Some(cluster)
    }

    fn home(&self, n: usize) -> PathBuf {
        self.dir.path().join(format!("n{n}"))
    }

    fn run(&self, program: &Path, n: usize, words: &[&str]) -> Output {
        Command::new(program)
            .args(words)
            .env("SYSTOLE_DIR", self.home(n))
            .env_remove("CIB_file")
            .output()
            .expect("the program starts")
    }

    fn ok(&self, program: &Path, n: usize, words: &[&str]) -> String {
        let output = self.run(program, n, words);
        assert!(
            output.status.success(),
            "{words:?} on n{n}: {output:?}\n{}",
            self.logs()
        );
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Starts a daemon and waits until it has joined.
    fn start(&mut self, program: &Path, n: usize) {
        let log = self.dir.path().join(format!("log{n}"));
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(log);
        let log = log.expect("a file");
        let daemon = Command::new(program)
            .args(["daemon", "--profile", "wan", "--dir"])
            .arg(self.home(n))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a file"))
            .stderr(log)
            .spawn();
        self.daemons[n - 1] = Some(daemon.expect("the program starts"));
        let program = program.to_owned();
        self.until(&format!("n{n} takes part"), |cluster| {
            let ready = cluster.run(&program, n, &["crm", "cluster", "wait", "5"]);
            ready.status.success()
        });
    }

    /// Stops a daemon gracefully and starts another binary in its place.
    fn replace(&mut self, n: usize, program: &Path) {
        self.stop(n);
        self.start(program, n);
    }

    fn stop(&mut self, n: usize) {
        let old = self.old.clone();
        self.until("all are online", |cluster| {
            (1..=3).all(|n| {
                let status = cluster.run(&old, n, &["crm", "status"]).stdout;
                String::from_utf8_lossy(&status).contains("Online: [ n1 n2 n3 ]")
            })
        });
        let mut daemon = self.daemons[n - 1].take().expect("the daemon is running");
        let pid = i32::try_from(daemon.id()).expect("the PID fits in i32");
        let pid = rustix::process::Pid::from_raw(pid).expect("not 0");
        rustix::process::kill_process(pid, rustix::process::Signal::TERM)
            .expect("the signal is sent");
        let mut ended = false;
        for _ in 0..600 {
            ended = daemon
                .try_wait()
                .expect("waiting for the process succeeds")
                .is_some();
            if ended {
                break;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        if !ended {
            self.daemons[n - 1] = Some(daemon);
            panic!("n{n} did not exit within 30 s\n{}", self.logs());
        }
    }

    fn until(&self, what: &str, true_at_last: impl Fn(&Self) -> bool) {
        let end = Instant::now() + Duration::from_secs(60);
        while !true_at_last(self) {
            let seen = || {
                let status = self.run(&self.old, 1, &["cibadmin", "-Q", "-o", "status"]);
                String::from_utf8_lossy(&status.stdout).into_owned()
            };
            assert!(
                Instant::now() < end,
                "timed out after 60 s waiting for: {what}\n{}\n{}",
                seen(),
                self.logs()
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn level(&self, n: usize) -> u64 {
        let status = self.ok(
            Path::new(SYSTOLE),
            n,
            &["crm", "cluster", "status", "--json"],
        );
        let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
        status["more"]["level"]["now"].as_u64().expect("a number")
    }

    fn logs(&self) -> String {
        let log = |n: usize| {
            let text = std::fs::read_to_string(self.dir.path().join(format!("log{n}")));
            let text = text.unwrap_or_default();
            // Drop the lines about policy engine runs, which the writer triggers constantly.
            let lines = text.lines().filter(|line| !line.contains("nothing to do"));
            let lines: Vec<&str> = lines.collect();
            let last = &lines[lines.len().saturating_sub(60)..];
            format!("--- n{n}\n{}\n", last.join("\n"))
        };
        (1..=3).map(log).collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let guards: Vec<_> = (1..=3).flat_map(|n| guards_of(&self.home(n))).collect();
        for daemon in self.daemons.iter_mut().flatten() {
            // Ignore errors: the test is over, whatever state the daemon is in.
            let _ = daemon.kill();
            let _ = daemon.wait();
        }
        for guard in guards {
            let _ = rustix::process::kill_process(guard, rustix::process::Signal::KILL);
        }
    }
}

/// Writes one property after another through each node in turn until `end` is set. Returns the
/// number of acknowledged writes.
fn write_on(program: &Path, homes: &[PathBuf], end: &AtomicBool) -> usize {
    let mut written = 0;
    // A node that is being replaced does not respond, so the same write goes to the next one.
    for home in homes.iter().cycle() {
        if end.load(Ordering::SeqCst) {
            break;
        }
        let name = format!("written-{written}");
        let words = ["--type", "crm_config", "--name", &name, "--update", "1"];
        let write = Command::new(program)
            .arg("crm_attribute")
            .args(words)
            .env("SYSTOLE_DIR", home)
            .env_remove("CIB_file")
            .output();
        if write.expect("the program starts").status.success() {
            written += 1;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    written
}

#[test]
fn rolling_upgrade_and_downgrade_lose_no_acknowledged_write() {
    let Some(mut cluster) = Cluster::with_last_release_on(&[1, 2, 3]) else {
        return;
    };
    let (old, new) = (cluster.old.clone(), PathBuf::from(SYSTOLE));
    let homes: Vec<PathBuf> = (1..=3).map(|n| cluster.home(n)).collect();
    let end = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_on(&old, &homes, &end));
        let replaced = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for (n, program) in [
                (3, &new),
                (2, &new),
                (1, &new),
                (1, &old),
                (2, &old),
                (3, &old),
            ] {
                cluster.replace(n, program);
            }
        }));
        end.store(true, Ordering::SeqCst);
        let written = writer.join().expect("no panic");
        replaced.map_or_else(|panic| std::panic::resume_unwind(panic), |()| written)
    });
    assert!(written > 20, "only {written} writes were acknowledged");
    for n in 1..=3 {
        let shown = cluster.ok(&new, n, &["crm", "configure", "show"]);
        let lost = (0..written).find(|i| !shown.contains(&format!("written-{i}=1")));
        assert_eq!(lost, None, "an acknowledged write is missing on n{n}");
    }
}

#[test]
fn this_release_and_the_last_join_each_other() {
    for old_nodes in [&[1][..], &[2, 3]] {
        let Some(mut cluster) = Cluster::with_last_release_on(old_nodes) else {
            return;
        };
        cluster.stop(1);
        let new = Path::new(SYSTOLE);
        cluster.ok(
            new,
            2,
            &["crm", "configure", "property", "stonith-enabled=false"],
        );
        let shown = cluster.ok(new, 3, &["crm", "configure", "show"]);
        assert!(shown.contains("stonith-enabled=false"), "{shown}");
    }
}
