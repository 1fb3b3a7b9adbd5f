//! `systole maintain` and rolling restarts, with real daemons and a promotable clone.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use rustix::process::Signal;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{Job, Lab};

use crate::cluster::lab_of;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    ("maintain::three_reboots_take_one_switchover", three_reboots),
    ("maintain::a_failed_command_stops_the_round", failed_command),
    (
        "maintain::a_killed_client_or_a_lost_leader_ends_the_turn",
        interruptions,
    ),
    ("maintain::two_nodes_reboot_without_fencing", two_nodes),
    (
        "maintain::a_rolling_restart_waits_and_stops_at_a_failure",
        rolling_restart,
    ),
];

/// A replica has caught up unless the file `lags` exists. `broken` names a host where starts fail.
const AGENT: &str = r#"#!/bin/sh
state=/run/db.state host=$OCF_RESKEY_CRM_meta_on_node
score() { PROGRAM crm_attribute --promotion db "$@"; }
replica() { if [ -e DIR/lags ]; then score -v -1000; else score -v 5; fi; }
case $1 in start | stop | promote) echo "$1 $host" >>DIR/actions ;; esac
case $1 in
meta-data) echo '<resource-agent><parameters/></resource-agent>' ;;
start) ! grep -qs "$host" DIR/broken || exit 1; echo 0 >$state; replica ;;
demote) echo 0 >$state; replica ;;
promote) echo 8 >$state; score -v 10 ;;
stop) rm -f $state; score -D; exit 0 ;;
monitor) [ -e $state ] || exit 7; read -r rc <$state; [ "$rc" = 8 ] || [ -e DIR/lags ] || replica; exit "$rc" ;;
esac
"#;

const DATABASE: &str = "primitive db ocf:systole:db op monitor interval=1s role=Unpromoted \
    op monitor interval=2s role=Promoted\nclone dbs db meta promotable=true\n";

struct Database<'a> {
    lab: &'a Lab,
    cluster: &'a Cluster<'a>,
}

impl<'a> Database<'a> {
    fn start(lab: &'a Lab, cluster: &'a Cluster<'a>) -> Self {
        let it = Self { lab, cluster };
        for host in lab.names() {
            it.install(&format!("{host}/disk/agents/ocf/systole/db"), AGENT);
        }
        // The scenario reboots the host when this has run.
        it.install("fake/systemctl", "#!/bin/sh\necho $HOST >DIR/reboot\n");
        cluster.load(DATABASE).unwrap();
        it.wait("a promotion", || it.read("actions").contains("promote"));
        cluster.crm_on_any_host(&["cluster", "wait", "60"]).unwrap();
        it
    }

    fn file(&self, name: &str) -> std::path::PathBuf {
        self.lab.dir().join(name)
    }

    fn expand(&self, text: &str) -> String {
        let dir = self.file("").display().to_string();
        (text.replace("DIR/", &dir)).replace("PROGRAM", self.lab.program().to_str().unwrap())
    }

    fn install(&self, name: &str, text: &str) {
        let path = self.file(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, self.expand(text)).unwrap();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    fn wait(&self, what: &str, holds: impl Fn() -> bool) {
        self.cluster.wait(what, 90_000, holds).unwrap();
    }

    fn actions(&self, verb: &str) -> Vec<String> {
        let text = self.read("actions");
        let hosts = text.lines().filter_map(|it| it.strip_prefix(verb));
        hosts.map(|it| it.trim().to_owned()).collect()
    }

    /// Starts `systole` on a host. Only the fake `systemctl` is on its path.
    fn spawn(&self, host: &str, args: &[&str]) -> Job {
        let env = [
            ("SYSTOLE_DIR", self.lab.disk(host).display().to_string()),
            ("PATH", self.file("fake").display().to_string()),
            ("HOST", host.to_owned()),
        ];
        let program = self.lab.program();
        let argv = [&[program.to_str().unwrap()], args].concat();
        self.lab.start(host, "client", &argv, &env).unwrap()
    }

    fn maintain(&self, host: &str, options: &[&str], script: &str) -> Job {
        let script = self.expand(&format!(
            "PATH=/usr/bin:/bin; echo $HOST >>DIR/ran; {script}"
        ));
        let args = [&["maintain"], options, &["--", "/bin/sh", "-c", &script]].concat();
        self.spawn(host, &args)
    }

    fn exit(&self, job: &Job) -> i32 {
        (self.lab.wait_for_exit(job, Duration::from_secs(120))).unwrap()
    }

    fn output(&self, host: &str) -> String {
        std::fs::read_to_string(self.lab.log(host, "client")).unwrap()
    }

    fn status(&self, host: &str) -> (i32, String) {
        let program = self.lab.program();
        let argv = [program.to_str().unwrap(), "maintain", "--status"];
        let output = self.cluster.run(host, &argv).unwrap();
        (output.code, output.out + &output.err)
    }

    fn problems(&self) -> String {
        (self.cluster.crm_on_any_host(&["service", "problems"])).unwrap()
    }

    fn has_standby(&self) -> bool {
        let nodes = self.cluster.crm_on_any_host(&["node", "show"]).unwrap();
        nodes.contains("standby")
    }

    /// Reboots all hosts in the order of their turns, and checks the result.
    fn reboot_all(&self) {
        let hosts = self.lab.names();
        for host in &hosts {
            self.maintain(host, &["--reboot"], "true");
        }
        for _ in &hosts {
            self.wait("a reboot", || self.read("reboot").ends_with('\n'));
            let host = self.read("reboot").trim().to_owned();
            std::fs::remove_file(self.file("reboot")).unwrap();
            let daemon = self.cluster.daemon(&host).unwrap();
            self.cluster.signal_daemon(&host, Signal::TERM).unwrap();
            assert_eq!(self.exit(&daemon), 0);
            self.lab.crash(&host).unwrap();
            self.lab.boot(&host).unwrap();
            self.cluster.start_daemon(&host).unwrap();
        }
        self.wait("the end of the round", || self.status("host1").0 == 0);
        let (promotions, status) = (self.actions("promote"), self.status("host1").1);
        assert_eq!(promotions.len(), 2, "{promotions:?}");
        assert_eq!(self.read("ran").lines().last(), Some(&*promotions[0]));
        assert_eq!(status.matches("done in").count(), hosts.len(), "{status}");
        assert!(status.contains("outage: db"), "{status}");
        assert!(!self.has_standby());
        assert!(!self.problems().contains("host"), "{}", self.problems());
    }
}

fn on_three(play: impl FnOnce(&Database<'_>)) {
    let lab = lab_of(3, false);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(60_000).unwrap();
    cluster.load(crate::takeover::NO_FENCING).unwrap();
    play(&Database::start(&lab, &cluster));
}

fn three_reboots() {
    on_three(|it| it.reboot_all());
}

fn two_nodes() {
    crate::two_nodes::on_two(false, |stage| {
        let it = Database::start(stage.lab, stage.cluster);
        // The address shares the node of the primary, so that one node is idle.
        stage.settle_on(&it.actions("promote")[0]);
        it.reboot_all();
        stage.never_twice();
    });
}

fn failed_command() {
    on_three(|it| {
        let hosts = it.lab.names();
        let script = "until [ -e DIR/go ]; do sleep 0.1; done; exit 3";
        let jobs = Vec::from_iter(hosts.iter().map(|host| it.maintain(host, &[], script)));
        it.wait("all requests", || it.status("host1").1.lines().count() == 4);
        it.install("go", "");
        let mut codes = Vec::from_iter(jobs.iter().map(|job| it.exit(job)));
        codes.sort_unstable();
        assert_eq!(codes, [1, 113, 113]);
        assert_eq!(it.read("ran").lines().count(), 1);
        it.wait("the problem", || {
            it.problems().contains("exited with status 3")
        });
        assert!(it.has_standby());
        it.cluster
            .systole("host1", &["maintain", "--clear"])
            .unwrap();
        assert!(!it.has_standby());
        assert_eq!(it.exit(&it.maintain("host1", &[], "true")), 0);
    });
}

fn interruptions() {
    on_three(|it| {
        let leader = it.cluster.leader("host1").unwrap();
        let others = Vec::from_iter(it.lab.names().into_iter().filter(|it| *it != leader));
        let (first, second) = (others[0].as_str(), others[1].as_str());
        let begin = |host: &str| {
            let job = it.maintain(host, &[], "exec sleep 600");
            it.wait("the command", || it.read("ran").contains(host));
            job
        };
        let running = begin(first);
        let waiting = it.maintain(second, &[], "true");
        it.wait("the request", || it.status(first).1.contains("waiting"));
        it.lab.signal(&waiting, Signal::KILL).unwrap();
        it.wait("its removal", || !it.status(first).1.contains("waiting"));
        it.lab.signal(&running, Signal::KILL).unwrap();
        it.wait("the problem", || it.problems().contains("ended before"));
        it.cluster
            .systole(second, &["maintain", "--clear"])
            .unwrap();

        begin(&leader);
        let waiting = it.maintain(second, &[], "true");
        it.wait("the request", || it.status(first).1.contains("waiting"));
        it.lab.crash(&leader).unwrap();
        assert_eq!(it.exit(&waiting), 113);
        assert!(it.output(second).contains("lost during the command"));
        assert!(!it.read("ran").contains(second));
    });
}

fn rolling_restart() {
    on_three(|it| {
        let (primary, restart) = (
            it.actions("promote").remove(0),
            ["crm", "resource", "restart", "db"],
        );
        it.install("actions", "");
        it.install("lags", "");
        let job = it.spawn("host1", &restart);
        it.wait("the first start", || it.actions("start").len() == 1);
        std::thread::sleep(Duration::from_secs(3));
        assert_eq!(it.actions("stop").len(), 1);
        std::fs::remove_file(it.file("lags")).unwrap();
        assert_eq!(it.exit(&job), 0, "{}", it.output("host1"));
        assert_eq!(it.actions("stop"), it.actions("start"));
        assert_eq!(it.actions("stop").last(), Some(&primary));
        assert_eq!(it.actions("promote").len(), 1);

        it.install("actions", "");
        it.install("broken", "host1 host2 host3");
        assert_eq!(it.exit(&it.spawn("host1", &restart)), 1);
        assert!(
            it.output("host1").contains("failed start on host"),
            "{}",
            it.output("host1")
        );
        let mut stopped = it.actions("stop");
        stopped.dedup();
        assert_eq!(stopped.len(), 1);
    });
}
