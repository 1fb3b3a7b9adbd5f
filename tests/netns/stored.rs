//! Whole clusters start from what each release has stored. `tests/released/record` describes the
//! data in `uneven` and `two-node`.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;
use systole_cluster::raft::Level;
use systole_lab::cluster::Cluster;
use systole_lab::lab::Lab;

use crate::cluster::lab_of;
use crate::released::{REFUSED_RELEASE, unpack_last_release, unpack_release, unpack_state};
use crate::upgrade::becomes;

macro_rules! scenarios {
    ($($release:literal),*) => {
        &[
            (
                "stored::only_the_last_release_upgrades_live",
                only_the_last_release_upgrades_live,
            ),
            $(
                (concat!("stored::all_nodes_of_", $release), || all_nodes($release)),
                (concat!("stored::without_the_owner_of_", $release), || without_the_owner($release)),
                (concat!("stored::without_the_leader_of_", $release), || without_the_leader($release)),
                (concat!("stored::both_of_two_nodes_of_", $release), || two_nodes($release, false)),
                (concat!("stored::one_of_two_nodes_of_", $release), || two_nodes($release, true)),
            )*
        ]
    };
}

pub(crate) const SCENARIOS: &[crate::Scenario] =
    scenarios!("d1bc13c", "e8396a7", "468780e", "ea75f568", "8c70662c");

/// The releases without an ownership record.
const BELOW_LEVEL_3: [&str; 2] = ["d1bc13c", "e8396a7"];

/// A cluster whose hosts have stored data. The node `hN` is on `hostN`, at 10.77.0.1N.
struct Stored<'a> {
    cluster: Cluster<'a>,
    dir: PathBuf,
}

impl<'a> Stored<'a> {
    fn unpack(lab: &'a Lab, release: &str, kind: &str) -> Self {
        let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
        let dir = dir.join("tests/released").join(release).join(kind);
        // The slowest profile, so that a busy machine causes no fencing.
        let cluster = Cluster::bootstrap_at(lab, Some("wan"), |_| Vec::new()).unwrap();
        for (n, host) in (1..=3).zip(lab.names()) {
            let add = format!("ip address add 10.77.0.1{n}/24 dev eth0");
            assert_eq!(cluster.run(&host, &["sh", "-c", &add]).unwrap().code, 0);
            unpack_state(&dir.join(format!("h{n}.tar.gz")), &lab.disk(&host));
        }
        Self { cluster, dir }
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.dir.join(name)).unwrap()
    }

    fn start(&self, nodes: &[u8]) {
        for n in nodes {
            self.cluster.start_daemon(&format!("host{n}")).unwrap();
        }
    }

    fn crm(&self, n: u8, line: &str) -> String {
        let words: Vec<&str> = line.split(' ').collect();
        (self.cluster.crm(&format!("host{n}"), &words)).unwrap_or_else(|e| e.to_string())
    }

    fn status(&self, n: u8) -> Value {
        serde_json::from_str(&self.crm(n, "cluster status --json")).unwrap_or_default()
    }

    fn wait(&self, what: &str, is_met: impl Fn() -> bool) {
        let waited = self.cluster.wait(what, 120_000, is_met);
        waited.unwrap_or_else(|e| panic!("{e}\n{}", self.crm(2, "status")));
    }

    /// Waits until these nodes hold a lease at this release's level.
    fn await_upgrade(&self, nodes: &[u8]) {
        self.wait("the upgrade", || {
            nodes.iter().all(|n| {
                let status = self.status(*n);
                let is_online = |it: &String| *it == format!("h{n}");
                status["more"]["level"]["now"] == Level::MAX_SUPPORTED.0
                    && status["quorate"] == true
                    && (self.cluster.online(&format!("host{n}")).iter()).any(is_online)
            })
        });
    }

    /// Checks a node's configuration against the last acknowledged one. Returns whether it also has
    /// the write that was never acknowledged.
    fn check_configuration(&self, n: u8) -> bool {
        let words = |text: &str| -> Vec<String> {
            let text = text.replace("\\\n", " ");
            // The cluster deletes this constraint once its date has passed.
            let lines = text.lines().filter(|it| !it.contains("cli-prefer-service"));
            let words = lines.flat_map(str::split_whitespace);
            words.map(str::to_owned).collect()
        };
        let mut expected = words(&self.read("configure.crm"));
        for limit in expected
            .iter_mut()
            .filter(|it| it.starts_with("level-limit="))
        {
            *limit = format!("level-limit={}", Level::MAX_SUPPORTED);
        }
        let mut shown = words(&self.crm(n, "configure show"));
        let unacknowledged = shown.extract_if(.., |it| it == "unacknowledged=1").count();
        assert_eq!(shown, expected, "h{n}");
        unacknowledged > 0
    }

    fn runs_db(&self, n: u8) -> bool {
        let status = self.crm(n, "status");
        let mut lines = status.lines().filter(|it| it.contains("* db\t"));
        lines.any(|it| it.ends_with("Started h1") || it.ends_with("Started h2"))
    }
}

fn all_nodes(release: &str) {
    let lab = lab_of(3, false);
    let it = Stored::unpack(&lab, release, "state");
    it.start(&[1, 2, 3]);
    it.await_upgrade(&[1, 2, 3]);
    let has_secret = it.read("configure.crm").contains("lrm://");
    assert_eq!(has_secret, release != "d1bc13c");
    for n in 1..=3 {
        it.check_configuration(n);
        let log = it.crm(n, "cib log");
        for change in it.read("log.txt").lines() {
            let (head, _) = change.split_once(" by ").unwrap();
            assert!(log.contains(head), "{change}\n{log}");
        }
        if has_secret {
            assert_eq!(
                it.crm(n, "resource secret pinged show fake").trim(),
                "example"
            );
        }
    }
    // During office hours, this rule can leave the service without a node.
    it.crm(1, "configure delete office");
    let vip = crate::cluster::VIP;
    it.wait("the service", || {
        it.crm(1, "status").contains("Promoted: [") && lab.holders(vip).len() == 1
    });
    assert_eq!(lab.overlap_us(vip), 0);
}

/// The node that ran the resource is missing, and there is no fencing.
fn without_the_owner(release: &str) {
    let lab = lab_of(4, false);
    let it = Stored::unpack(&lab, release, "uneven");
    it.start(&[1, 2]);
    it.await_upgrade(&[1, 2]);
    assert!(it.check_configuration(1), "the longest log counts");
    assert!(it.check_configuration(2));
    if BELOW_LEVEL_3.contains(&release) {
        it.wait("the end of h3's lease", || {
            let log = |host| std::fs::read_to_string(lab.log(host, "daemon")).unwrap();
            (log("host1") + &log("host2")).contains("the lease of node h3 has expired")
        });
        std::thread::sleep(Duration::from_secs(5));
        assert!(!it.runs_db(1), "nothing proves that h3 has stopped it");
        it.crm(1, "--force node clearstate h3");
    }
    it.wait("the recovery", || it.runs_db(1));

    let (token, address) = (it.read("token"), format!("{}:5405", lab.ip("host4")));
    let join = ["join", "--name", "h4", "--address", &address, token.trim()];
    it.cluster.systole("host4", &join).unwrap();
    it.start(&[4]);
    it.await_upgrade(&[4]);
    // The last release must apply the entry that has raised the level.
    let last = lab.dir().join("program/released");
    if unpack_last_release(&last) {
        becomes(&lab, "systole", &last);
    }
    it.start(&[3]);
    it.await_upgrade(&[3]);
    assert_eq!(it.crm(3, "configure show"), it.crm(1, "configure show"));
}

/// The node with the longest log returns only after the others have continued.
fn without_the_leader(release: &str) {
    let lab = lab_of(3, false);
    let it = Stored::unpack(&lab, release, "uneven");
    it.start(&[2, 3]);
    it.await_upgrade(&[2, 3]);
    it.start(&[1]);
    it.await_upgrade(&[1]);
    for n in 1..=3 {
        assert!(!it.check_configuration(n), "h1's last entry is replaced");
    }
}

fn two_nodes(release: &str, starts_alone: bool) {
    let lab = lab_of(2, false);
    let it = Stored::unpack(&lab, release, "two-node");
    it.start(&[1]);
    if starts_alone {
        it.wait("h1 to wait for its peer", || {
            it.status(1)["more"]["two_node"]["now"].is_object()
        });
        let confirm = ["--force", "cluster", "confirm-off", "h2"];
        it.cluster.crm("host1", &confirm).unwrap();
        it.await_upgrade(&[1]);
        it.wait("the recovery", || {
            it.crm(1, "status").contains("Started h1")
        });
    }
    it.start(&[2]);
    it.await_upgrade(&[1, 2]);
    for n in 1..=2 {
        it.check_configuration(n);
        assert_eq!(it.status(n)["more"]["two_node"]["on"], true);
    }
    it.wait("the resource", || it.runs_db(1));
}

/// Each way to upgrade h1 is refused until no node runs the release before the last.
fn only_the_last_release_upgrades_live() {
    let lab = lab_of(3, false);
    let [refused, last, steps] =
        ["refused", "released", "steps"].map(|it| lab.dir().join("program").join(it));
    if !unpack_release(REFUSED_RELEASE, &refused) || !unpack_last_release(&last) {
        return crate::skip("an earlier release is missing");
    }
    std::fs::write(&steps, include_str!("../../src/packages/steps")).unwrap();
    becomes(&lab, "systole", &refused);
    becomes(&lab, "crm", &refused);
    let it = Stored::unpack(&lab, REFUSED_RELEASE, "uneven");
    it.start(&[1, 2, 3]);
    it.await_upgrade(&[1, 2, 3]);
    let new = lab.program().display().to_string();
    let run = |host: &str, code: &str| it.cluster.run(host, &["sh", "-ec", code]).unwrap();
    let expect_checks = |is_refused: bool| {
        let package = format!(
            ". {}; program=systole; refuse_live_upgrade",
            steps.display()
        );
        for check in [format!("{new} check-settings"), package] {
            let output = run("host1", &check);
            let is_explained = output.err.contains("upgrade every node to release 0.3.0");
            let found = (output.code != 0, is_explained);
            assert_eq!(found, (is_refused, is_refused), "{check}: {}", output.err);
        }
    };
    let stop = |host: &str| {
        let daemon = it.cluster.daemon(host).unwrap();
        it.cluster
            .signal_daemon(host, rustix::process::Signal::TERM)
            .unwrap();
        lab.wait_for_exit(&daemon, Duration::from_secs(60)).unwrap();
    };
    expect_checks(true);

    let before = it.crm(2, "configure show");
    let (token, dir) = (it.read("token"), "/run/another-node");
    stop("host1");
    let start = run("host1", &format!("timeout 30 {new} daemon --profile wan"));
    assert!(
        start.code != 0 && start.err.contains("the earlier one on h2, h3"),
        "{}",
        start.err
    );
    assert_eq!(it.crm(2, "configure show"), before);

    becomes(&lab, "systole", &last);
    it.start(&[1]);
    for n in [2, 3] {
        it.await_upgrade(&[1, 2, 3]);
        expect_checks(true);
        stop(&format!("host{n}"));
        it.start(&[n]);
    }
    it.await_upgrade(&[1, 2, 3]);
    expect_checks(false);

    becomes(&lab, "systole", &lab.program());
    for n in [1, 2, 3] {
        stop(&format!("host{n}"));
        it.start(&[n]);
        it.await_upgrade(&[1, 2, 3]);
    }
    let join = format!(
        "SYSTOLE_DIR={dir} {} join --name h4 --address 10.77.0.1:6405 {token}",
        refused.display()
    );
    let output = run("host1", &join);
    assert!(
        output.err.contains("install the members' release"),
        "{}",
        output.err
    );
    assert_eq!(it.crm(2, "configure show"), before);
}
