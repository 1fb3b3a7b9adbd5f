//! Compatibility with released versions: this build opens their data directories, and replaces
//! their nodes in a rolling upgrade. The released binaries and data directories are in
//! `tests/released`.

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

use super::released::{released, unpack_program};
use crate::loopback::{SYSTOLE, free_addresses, guards_of};

/// The level of a fully upgraded cluster.
const OURS: u64 = Level::MAX_SUPPORTED.0 as u64;

fn unpack(archive: &Path, into: &Path) {
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .arg("-C")
        .arg(into)
        .output();
    let unpacked = unpacked.expect("tar is installed");
    assert!(unpacked.status.success(), "{unpacked:?}");
}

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
            unpack(&release.join(format!("state/{node}.tar.gz")), dir.path());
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
    /// Starts all nodes with the released version.
    fn of(release: &Path) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let old = dir.path().join("systole-old");
        unpack_program(release, &old);
        let mut cluster = Self {
            dir,
            old: old.clone(),
            daemons: [const { None }; 3],
        };
        let addresses = free_addresses(3);
        for n in 1..=3 {
            let (name, address) = (format!("n{n}"), &addresses[n - 1]);
            let at = ["--name", &name, "--address", address];
            let token = match n {
                1 => String::new(),
                _ => cluster.ok(&old, 1, &["token"]),
            };
            match n {
                1 => cluster.ok(&old, n, &[&["init"][..], &at].concat()),
                _ => cluster.ok(&old, n, &[&["join"][..], &at, &[token.trim()]].concat()),
            };
            cluster.start(&old, n);
        }
        cluster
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
            let online = (1..=3).all(|n| {
                let status = cluster.run(&old, n, &["crm", "status"]).stdout;
                String::from_utf8_lossy(&status).contains("Online: [ n1 n2 n3 ]")
            });
            if !online {
                // A leader running a released version may record a node as leaving after it has
                // rejoined, and never correct that.
                for id in 1..=3 {
                    let back = format!(r#"<node_state id="{id}" expected="member"/>"#);
                    cluster.run(&old, 1, &["cibadmin", "-M", "-o", "status", "-X", &back]);
                }
            }
            online
        });
        // Released versions drop a shutdown request that arrives while they are joining.
        std::thread::sleep(Duration::from_secs(1));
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

    /// Waits until the released cluster has reached its highest level, and returns that level.
    fn await_released_level(&self) -> u64 {
        let level = |n: usize, key: &str| {
            let status = self.ok(&self.old, n, &["crm", "cluster", "status", "--json"]);
            let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
            // The first release does not report a level.
            status["more"]["level"][key].as_u64().unwrap_or(1)
        };
        let highest = level(1, "ours");
        self.until("the released cluster has its highest level", |_| {
            (1..=3).all(|n| level(n, "now") == highest)
        });
        highest
    }

    /// Returns the cluster level that a node of this build sees, and its explanation of what blocks
    /// an upgrade.
    fn level(&self, n: usize) -> (u64, String) {
        let status = self.ok(
            Path::new(SYSTOLE),
            n,
            &["crm", "cluster", "status", "--json"],
        );
        let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
        let level = &status["more"]["level"];
        let waits = level["waits"].as_str().unwrap_or_default();
        (level["now"].as_u64().expect("a number"), waits.to_owned())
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
fn rolling_upgrade_loses_no_acknowledged_write() {
    for release in released() {
        let mut cluster = Cluster::of(&release);
        let (old, new) = (cluster.old.clone(), PathBuf::from(SYSTOLE));
        let homes: Vec<PathBuf> = (1..=3).map(|n| cluster.home(n)).collect();
        let level = cluster.await_released_level();
        let end = AtomicBool::new(false);
        let written = std::thread::scope(|scope| {
            let writer = scope.spawn(|| write_on(&old, &homes, &end));
            let upgraded = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                upgrade(&mut cluster, level, &old, &new);
            }));
            end.store(true, Ordering::SeqCst);
            let written = writer.join().expect("no panic");
            if let Err(panic) = upgraded {
                std::panic::resume_unwind(panic);
            }
            written
        });
        println!("{written} writes were acknowledged");
        assert!(written > 20, "only {written} writes were acknowledged");
        for n in 1..=3 {
            let shown = cluster.ok(&new, n, &["crm", "configure", "show"]);
            let lost = (0..written).find(|i| !shown.contains(&format!("written-{i}=1")));
            assert_eq!(lost, None, "an acknowledged write is missing on n{n}");
        }
        // Restart all nodes once more, so that they load the new on-disk format.
        let before = cluster.ok(&new, 1, &["crm", "configure", "show"]);
        for n in 1..=3 {
            cluster.replace(n, &new);
        }
        assert_eq!(cluster.ok(&new, 2, &["crm", "configure", "show"]), before);
        assert_eq!(cluster.level(3), (OURS, String::new()));

        if level == OURS {
            // The level is unchanged, so the release must read what this build has stored.
            for n in 1..=3 {
                cluster.replace(n, &old);
            }
            assert_eq!(cluster.ok(&old, 2, &["crm", "configure", "show"]), before);
            continue;
        }
        // A downgrade is no longer possible. The old binary must refuse to start, and its error
        // must advise an upgrade rather than only advise deleting the data.
        cluster.stop(3);
        let home = cluster.home(3).display().to_string();
        let refused = cluster.run(&old, 3, &["daemon", "--dir", &home]);
        let text = [refused.stdout, refused.stderr].concat();
        let text = String::from_utf8_lossy(&text);
        assert!(!refused.status.success(), "{text}");
        let advice = ["UPGRADE THIS PROGRAM", "upgrade this node"];
        assert!(advice.iter().any(|it| text.contains(it)), "{text}");
        cluster.start(&new, 3);
    }
}

/// Replaces the nodes of a cluster that runs at the release's highest `level`.
fn upgrade(cluster: &mut Cluster, level: u64, old: &Path, new: &Path) {
    let blocked_by = |nodes: &[&str]| {
        if level == OURS {
            return (level, String::new());
        }
        let nodes = nodes
            .iter()
            .map(|it| format!("{it} supports level {level}"));
        let nodes = nodes.collect::<Vec<_>>().join(", ");
        (level, format!("upgrade all members: {nodes}"))
    };
    cluster.replace(3, new);
    cluster.until(
        "n3 reports which nodes block the level upgrade",
        |cluster| cluster.level(3) == blocked_by(&["n1", "n2"]),
    );
    // A downgrade is possible as long as the cluster level is unchanged.
    cluster.replace(3, old);
    cluster.replace(3, new);
    cluster.replace(2, new);
    cluster.until("only n1 blocks the level upgrade", |cluster| {
        cluster.level(2) == blocked_by(&["n1"])
    });
    cluster.replace(1, new);
    cluster.until("the cluster level is upgraded", |cluster| {
        (1..=3).all(|n| cluster.level(n) == (OURS, String::new()))
    });
}
