//! This build opens the data directories of all releases (`tests/released`), and shares a cluster
//! with the last one. `tests/netns/stored.rs` starts whole clusters from those directories.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the programs as a person does"
)]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use systole::terms::{DateTime, NodeId};
use systole::xml::write::pretty;
use systole_cluster::raft::{Member, Raft, State, Transport, TransportError};
use systole_cluster::rpc::{NodeConfig, Paths};

use super::released::{unpack_last_release, unpack_state};
use crate::SYSTOLE;
use crate::loopback::{Cluster, Launcher};
use crate::wait::within;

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

/// Three daemons on loopback, each of which can run either release.
struct MixedCluster {
    nodes: Cluster,
    old: Launcher,
    new: Launcher,
}

impl MixedCluster {
    /// Forms a cluster, with the last release on the nodes in `old_nodes`. Returns `None` if its
    /// binary is missing.
    fn with_last_release_on(old_nodes: &[usize]) -> Option<Self> {
        let mut nodes = Cluster::empty();
        let (mut old, new) = (Launcher::new("wan"), Launcher::new("wan"));
        old.program = nodes.dir.path().join("systole-old");
        unpack_last_release(&old.program).then_some(())?;
        for n in 1..=3 {
            nodes.launcher = if old_nodes.contains(&n) { &old } else { &new }.clone();
            nodes.add_node();
            nodes.launcher = new.clone();
        }
        Some(Self { nodes, old, new })
    }

    /// Stops a daemon gracefully and starts another binary in its place.
    fn replace(&mut self, n: usize, launcher: &Launcher) {
        self.stop(n);
        self.nodes.launcher = launcher.clone();
        self.nodes.daemon(n);
        self.nodes.await_ready(n);
        self.nodes.launcher = self.new.clone();
    }

    fn stop(&mut self, n: usize) {
        self.nodes.eventually("all are online", |nodes| {
            (1..=3).all(|n| {
                let status = self.old.run(&nodes.home(n), &["crm", "status"]).stdout;
                String::from_utf8_lossy(&status).contains("Online: [ n1 n2 n3 ]")
            })
        });
        let daemon = &mut self.nodes.daemons[n - 1];
        kill_process(Pid::from_child(daemon), Signal::TERM).expect("the signal is sent");
        let exit = within(Duration::from_secs(30), || {
            daemon.try_wait().expect("a child")
        });
        assert!(
            exit.is_some(),
            "n{n} did not exit within 30 s\n{}",
            self.nodes.logs()
        );
    }
}

/// Writes one property after another through each node in turn until `end` is set. Returns the
/// number of acknowledged writes.
fn write_on(tools: &Launcher, homes: &[PathBuf], end: &AtomicBool) -> usize {
    let mut written = 0;
    // A node that is being replaced does not respond, so the same write goes to the next one.
    for home in homes.iter().cycle() {
        if end.load(Ordering::SeqCst) {
            break;
        }
        let name = format!("written-{written}");
        let words = [
            "crm_attribute",
            "--type",
            "crm_config",
            "--name",
            &name,
            "--update",
            "1",
        ];
        if tools.run(home, &words).status.success() {
            written += 1;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    written
}

#[test]
fn rolling_upgrade_and_downgrade_lose_no_acknowledged_write() {
    let Some(mut cluster) = MixedCluster::with_last_release_on(&[1, 2, 3]) else {
        return;
    };
    let (old, new) = (cluster.old.clone(), cluster.new.clone());
    let homes: Vec<PathBuf> = (1..=3).map(|n| cluster.nodes.home(n)).collect();
    let end = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_on(&old, &homes, &end));
        let replaced = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for (n, launcher) in [
                (3, &new),
                (2, &new),
                (1, &new),
                (1, &old),
                (2, &old),
                (3, &old),
            ] {
                cluster.replace(n, launcher);
            }
        }));
        end.store(true, Ordering::SeqCst);
        let written = writer.join().expect("no panic");
        replaced.map_or_else(|panic| std::panic::resume_unwind(panic), |()| written)
    });
    assert!(written > 20, "only {written} writes were acknowledged");
    for n in 1..=3 {
        let shown = cluster.nodes.say(n, "crm configure show");
        let lost = (0..written).find(|i| !shown.contains(&format!("written-{i}=1")));
        assert_eq!(lost, None, "an acknowledged write is missing on n{n}");
    }
}

#[test]
fn this_release_joins_a_cluster_of_the_last() {
    let Some(mut cluster) = MixedCluster::with_last_release_on(&[1]) else {
        return;
    };
    cluster.stop(1);
    cluster
        .nodes
        .say(2, "crm configure property stonith-enabled=false");
    let shown = cluster.nodes.say(3, "crm configure show");
    assert!(shown.contains("stonith-enabled=false"), "{shown}");
}
