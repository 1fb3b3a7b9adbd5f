//! Three real daemons, and a fourth host that runs `systole remote`. Its resources are started and
//! monitored over the connection, and survive a power cut of the member that hosts the connection.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;
use systole_host::clock::boot_us;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{Job, Lab, LabConfig};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "remote::runs_and_recovers_resources",
        runs_and_recovers_resources,
    ),
    (
        "remote::without_fencing_nothing_runs_twice",
        without_fencing_nothing_runs_twice,
    ),
    (
        "remote::short_interruption_causes_no_fencing",
        short_interruption_causes_no_fencing,
    ),
    (
        "remote::survives_a_host_that_cannot_be_fenced",
        survives_a_host_that_cannot_be_fenced,
    ),
    (
        "remote::survives_maintenance_of_all_members",
        survives_maintenance_of_all_members,
    ),
    (
        "remote::survives_a_failed_migration",
        survives_a_failed_migration,
    ),
    ("remote::dead_node_is_fenced_once", dead_node_is_fenced_once),
    (
        "remote::guest_node_in_a_virtual_machine",
        guest_node_in_a_virtual_machine,
    ),
];

const REMOTE: &str = "host4";
const MEMBERS: [&str; 3] = ["host1", "host2", "host3"];

/// An agent that calls the cluster tools to get its node name and set an attribute.
const ASKS: &str = r#"#!/bin/sh
state="$HA_RSCTMP/asks.state"
case "$1" in
start)
    name=$(crm_node -n) || exit 1
    attrd_updater -n asked-daemon -U "$name" || exit 1
    crm_attribute -l reboot -n asked-cib -v "$name" || exit 1
    touch "$state";;
stop) rm -f "$state";;
monitor) test -e "$state" || exit 7;;
meta-data) echo '<resource-agent name="asks"><actions><action name="start"/></actions></resource-agent>';;
*) exit 3;;
esac
"#;

struct Stage<'a> {
    lab: &'a Lab,
    cluster: &'a Cluster<'a>,
}

fn on_stage(play: impl FnOnce(&Stage<'_>)) {
    let lab = Lab::build(LabConfig {
        hosts: 4,
        program: PathBuf::from(crate::program()),
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: None,
    })
    .unwrap();
    let members = |name: &str| match name == REMOTE {
        true => Vec::new(),
        false => vec![lab.ip(name)],
    };
    let cluster = Cluster::bootstrap_at(&lab, None, members).unwrap();
    let stage = Stage {
        lab: &lab,
        cluster: &cluster,
    };
    let all = || MEMBERS.iter().all(|host| cluster.online(host).len() == 3);
    cluster.wait("three members", 60_000, all).unwrap();
    stage.enrol();
    stage.start_remote();
    for host in lab.names() {
        let agent = lab.disk(&host).join("agents/ocf/systole/asks");
        std::fs::write(&agent, ASKS).unwrap();
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(&agent, mode).unwrap();
    }
    play(&stage);
}

impl Stage<'_> {
    fn run(&self, host: &str, argv: &[&str]) -> String {
        let output = self.cluster.run(host, argv).unwrap();
        assert_eq!(
            output.code, 0,
            "{argv:?} on {host}: {}{}",
            output.out, output.err
        );
        output.out
    }

    fn crm(&self, line: &str) {
        let args: Vec<&str> = line.split(' ').collect();
        self.cluster.crm_on_any_host(&args).unwrap();
    }

    fn assert_never_fenced(&self) {
        let log = self.lab.switch_log();
        assert!(
            !log.iter().any(|(_, line)| line.contains(REMOTE)),
            "{log:?}"
        );
    }

    fn program(&self) -> String {
        self.lab.bin().join("systole").display().to_string()
    }

    fn enrol(&self) {
        let token = self
            .cluster
            .systole("host1", &["token", "--remote", REMOTE]);
        let token = token.unwrap().trim().to_owned();
        self.run(REMOTE, &[&self.program(), "remote", "join", &token]);
        // Install the agents where a daemon would.
        std::fs::create_dir_all(self.lab.disk(REMOTE).join("agents/ocf/systole")).unwrap();
    }

    fn start_remote(&self) -> Job {
        let dir = self.lab.disk(REMOTE).display().to_string();
        let program = self.program();
        let argv = [program.as_str(), "remote", "--dir", &dir];
        self.lab.start(REMOTE, "remote", &argv, &[]).unwrap()
    }

    fn status(&self) -> String {
        self.cluster
            .crm_on_any_host(&["status"])
            .unwrap_or_default()
    }

    /// Returns the node on which a resource is started.
    fn place(&self, rsc: &str) -> Option<String> {
        let status = self.status();
        let line = status.lines().find(|line| {
            line.trim_start()
                .strip_prefix("* ")
                .is_some_and(|rest| rest.split_whitespace().next() == Some(rsc))
        })?;
        let (_, host) = line.split_once("Started ")?;
        host.split_whitespace().next().map(str::to_owned)
    }

    fn await_place(&self, rsc: &str, host: &str) {
        let there = || self.place(rsc).as_deref() == Some(host);
        let what = format!("{rsc} on {host}");
        self.cluster.wait(&what, 60_000, there).unwrap();
    }

    /// Returns the state file of a Dummy resource.
    fn state(&self, rsc: &str, host: &str) -> PathBuf {
        let name = format!("run/rsctmp/systole-Dummy-{rsc}.state");
        self.lab.disk(host).join(name)
    }

    /// Makes a Dummy resource fail, and waits until it is restarted on the same node.
    fn recovers(&self, rsc: &str, host: &str) -> f64 {
        let state = self.state(rsc, host);
        let begun = boot_us();
        std::fs::remove_file(&state).unwrap();
        let back = || state.exists();
        self.cluster
            .wait("recovery on the same node", 30_000, back)
            .unwrap();
        self.await_place(rsc, host);
        (boot_us() - begun) as f64 / 1000.0
    }

    fn load(&self, fencing: bool, more: &str) {
        let ip = self.lab.ip(REMOTE);
        let text = format!(
            "property stonith-enabled={fencing} no-quorum-policy=stop\n\
             rsc_defaults resource-stickiness=10\n\
             primitive power stonith:fence_hook params hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none\n\
             primitive d ocf:systole:Dummy op monitor interval=1s timeout=20s\n\
             location d-there d 100: {REMOTE}\n{}",
            more.replace("IP", &ip.to_string())
        );
        self.cluster.load(&text).unwrap();
    }
}

const CONNECTION: &str = "primitive host4 ocf:pacemaker:remote params server=IP op monitor interval=10s timeout=10s op start interval=0 timeout=15s\n";

// rules/cluster §14.5
fn runs_and_recovers_resources() {
    on_stage(|stage| {
        let asks = "primitive asks ocf:systole:asks op monitor interval=10s\n\
                    location asks-there asks inf: host4\n";
        stage.load(true, &format!("{CONNECTION}{asks}"));
        stage.await_place("d", REMOTE);
        stage.await_place("asks", REMOTE);
        assert!(
            stage.status().contains("RemoteOnline: [ host4 ]"),
            "{}",
            stage.status()
        );
        assert!(stage.state("d", REMOTE).exists());
        for name in ["asked-daemon", "asked-cib"] {
            let query = [
                "crm_attribute",
                "-N",
                REMOTE,
                "-l",
                "reboot",
                "-n",
                name,
                "-G",
                "-Q",
            ];
            assert_eq!(stage.tool("host1", &query).trim(), REMOTE);
        }
        assert_eq!(stage.tool(REMOTE, &["crm_node", "-n"]).trim(), REMOTE);
        println!("recovered after {:.0} ms", stage.recovers("d", REMOTE));

        // Rotate the cluster CA. The remote node gets a new certificate over the connection, and
        // the next member to connect trusts only the new CA.
        let pair = stage.lab.disk(REMOTE).join("remote.pem");
        let former = std::fs::read(&pair).unwrap();
        let rotate = ["cluster", "rotate-certificate", "--authority"];
        stage.cluster.crm_on_any_host(&rotate).unwrap();
        let renewed = || std::fs::read(&pair).unwrap() != former;
        stage
            .cluster
            .wait("another certificate", 30_000, renewed)
            .unwrap();

        // The member that hosts the connection loses power; remote resources are unaffected.
        let host = stage.place(REMOTE).unwrap();
        let before = std::fs::metadata(stage.state("d", REMOTE)).unwrap();
        let begun = boot_us();
        stage.lab.crash(&host).unwrap();
        let moved = || stage.place(REMOTE).is_some_and(|now| now != host);
        stage
            .cluster
            .wait("the connection to move", 60_000, moved)
            .unwrap();
        println!(
            "connection moved after {:.0} ms",
            (boot_us() - begun) as f64 / 1000.0
        );
        stage.await_place("d", REMOTE);
        std::thread::sleep(Duration::from_secs(3));
        let after = std::fs::metadata(stage.state("d", REMOTE)).unwrap();
        assert_eq!(
            (before.ino(), before.mtime(), before.mtime_nsec()),
            (after.ino(), after.mtime(), after.mtime_nsec()),
            "the resource must not be restarted"
        );
        // The resource is still monitored, and the new connection host receives its failure. By default, a second one moves it.
        let stay = ["resource", "meta", "d", "set", "migration-threshold", "0"];
        stage.cluster.crm_on_any_host(&stay).unwrap();
        println!("recovered after {:.0} ms", stage.recovers("d", REMOTE));

        // The remote node itself fails: it is fenced before its resources are recovered.
        let begun = boot_us();
        stage.lab.crash(REMOTE).unwrap();
        let elsewhere = || stage.place("d").is_some_and(|now| now != REMOTE);
        stage
            .cluster
            .wait("the resource to move", 60_000, elsewhere)
            .unwrap();
        println!(
            "recovered elsewhere after {:.0} ms",
            (boot_us() - begun) as f64 / 1000.0
        );
        let shots = stage.lab.switch_log();
        let shot = |(at, what): &(u64, String)| *at >= begun && what.contains(REMOTE);
        assert!(shots.iter().any(shot), "{shots:?}");
    });
}

fn await_failed_reconnects(stage: &Stage<'_>) {
    let failed_everywhere = || {
        let status = stage.status();
        MEMBERS
            .iter()
            .all(|host| status.contains(&format!("{REMOTE} start on {host}")))
    };
    let failed = stage
        .cluster
        .wait("all reconnects", 90_000, failed_everywhere);
    assert!(failed.is_ok(), "{}", stage.status());
}

fn without_fencing_nothing_runs_twice() {
    on_stage(|stage| {
        stage.load(false, &CONNECTION.replace("timeout=15s", "timeout=4s"));
        stage.await_place("d", REMOTE);
        stage.lab.cut(REMOTE).unwrap();
        let gone = || stage.status().contains("RemoteOFFLINE: [ host4 ]");
        stage
            .cluster
            .wait("the remote node offline", 60_000, gone)
            .unwrap();
        await_failed_reconnects(stage);
        assert!(
            stage.state("d", REMOTE).exists(),
            "the resource must keep running"
        );
        for host in MEMBERS {
            assert!(!stage.state("d", host).exists(), "{}", stage.status());
        }
        // An operator powers the node off and confirms it.
        stage.lab.crash(REMOTE).unwrap();
        stage.tool("host1", &["stonith_admin", "--confirm", REMOTE]);
        let elsewhere = || MEMBERS.iter().any(|host| stage.state("d", host).exists());
        stage
            .cluster
            .wait("the resource to move", 30_000, elsewhere)
            .unwrap();
    });
}

/// Reconnecting fails on every member in turn, which is no reason to fence again.
fn dead_node_is_fenced_once() {
    on_stage(|stage| {
        stage.load(true, &CONNECTION.replace("timeout=15s", "timeout=4s"));
        stage.await_place("d", REMOTE);
        stage.lab.cut(REMOTE).unwrap();
        await_failed_reconnects(stage);
        stage
            .cluster
            .crm_on_any_host(&["cluster", "wait", "60"])
            .unwrap();
        let history = stage.tool(
            "host1",
            &["stonith_admin", "--history", REMOTE, "--output-as=xml"],
        );
        assert_eq!(history.matches("<fence_event ").count(), 1, "{history}");
    });
}

/// The connection moves while its former host is still up, which must not report a failure.
fn survives_a_host_that_cannot_be_fenced() {
    on_stage(|stage| {
        let on_host2 = "primitive fatal ocf:systole:Dummy op monitor interval=1s on-fail=fence\n\
                        location fatal-home fatal inf: host2\n\
                        location connection-home host4 5: host2\n";
        stage.load(true, &format!("{CONNECTION}{on_host2}"));
        stage.crm("resource param power set pcmk_host_list host4");
        stage.crm("resource param power set pcmk_host_check static-list");
        stage.crm("cluster wait 60");
        stage.await_place(REMOTE, "host2");
        stage.await_place("d", REMOTE);
        let started_at = || {
            stage
                .state("d", REMOTE)
                .metadata()
                .unwrap()
                .modified()
                .unwrap()
        };
        let before = started_at();

        std::fs::remove_file(stage.state("fatal", "host2")).unwrap();
        let only_elsewhere = || {
            let places = stage.tool("host1", &["crm_resource", "--locate", "-r", REMOTE]);
            places.contains("is running on") && !places.contains("host2")
        };
        let moved = stage
            .cluster
            .wait("the connection to move", 60_000, only_elsewhere);
        assert!(moved.is_ok(), "{}", stage.status());

        stage.crm("resource cleanup fatal");
        stage.await_place("fatal", "host2");
        stage.crm("cluster wait 60");
        assert_eq!(started_at(), before, "the resource must not be restarted");
        stage.recovers("d", REMOTE);
        stage.assert_never_fenced();
    });
}

/// A refresh and a daemon restart leave the connection stopped, and no member may start it.
// rules/input §18.6
fn survives_maintenance_of_all_members() {
    on_stage(|stage| {
        stage.load(true, CONNECTION);
        stage.await_place("d", REMOTE);
        let host = stage.place(REMOTE).unwrap();
        for member in MEMBERS {
            stage.crm(&format!("-w node maintenance {member}"));
        }
        stage.crm("-w resource refresh host4");
        stage.assert_never_fenced();

        let daemon = stage.cluster.daemon(&host).unwrap();
        stage.cluster.signal_daemon(&host, Signal::USR2).unwrap();
        stage
            .lab
            .wait_for_exit(&daemon, Duration::from_secs(30))
            .unwrap();
        stage.cluster.start_daemon(&host).unwrap();
        let closed = || !stage.status().is_empty() && stage.place(REMOTE).is_none();
        stage
            .cluster
            .wait("the connection to end", 60_000, closed)
            .unwrap();
        stage.crm("cluster wait 60");
        stage.assert_never_fenced();

        stage.crm(&format!("-w node ready {host}"));
        stage.await_place(REMOTE, &host);
        stage.recovers("d", REMOTE);
        stage.assert_never_fenced();
    });
}

fn short_interruption_causes_no_fencing() {
    on_stage(|stage| {
        stage.load(true, CONNECTION);
        stage.await_place("d", REMOTE);
        stage.lab.cut(REMOTE).unwrap();
        std::thread::sleep(Duration::from_secs(4));
        stage.lab.heal(REMOTE).unwrap();
        std::thread::sleep(Duration::from_secs(8));
        stage.assert_never_fenced();

        // A raised timeout applies to the existing connection.
        stage.crm("configure property node-loss-timeout=20s");
        std::thread::sleep(Duration::from_secs(3));
        stage.lab.cut(REMOTE).unwrap();
        std::thread::sleep(Duration::from_secs(12));
        stage.lab.heal(REMOTE).unwrap();
        stage.recovers("d", REMOTE);
        stage.assert_never_fenced();
        assert!(stage.lab.is_on(REMOTE));
    });
}

/// Only host1 has a route to the remote node.
fn survives_a_failed_migration() {
    on_stage(|stage| {
        let ip = stage.lab.ip(REMOTE).to_string();
        for host in ["host2", "host3"] {
            stage.run(host, &["ip", "route", "add", "unreachable", &ip]);
        }
        let more = "op migrate_from interval=0 timeout=2s\nlocation via host4 50: host1\n";
        stage.load(true, &format!("{} {more}", CONNECTION.trim_end()));
        stage.await_place("d", REMOTE);
        let started = || std::fs::metadata(stage.state("d", REMOTE))?.modified();
        let before = started().unwrap();

        stage.crm("-w configure location better host4 500: host2");
        stage.assert_never_fenced();
        assert!(
            stage.status().contains("migrate_from"),
            "{}",
            stage.status()
        );
        stage.await_place(REMOTE, "host1");
        assert_eq!(started().unwrap(), before, "d must not be restarted");
        stage.recovers("d", REMOTE);

        // With no host left, the source stops the resources before it disconnects.
        stage.crm("-w configure location not-here host4 -inf: host1");
        let moved = || MEMBERS.iter().any(|host| stage.state("d", host).exists());
        stage.cluster.wait("d on a member", 30_000, moved).unwrap();
        assert!(!stage.state("d", REMOTE).exists());

        stage.run("host2", &["ip", "route", "del", "unreachable", &ip]);
        stage.crm("resource cleanup host4");
        stage.await_place(REMOTE, "host2");
        stage.await_place("d", REMOTE);
        stage.assert_never_fenced();
    });
}

/// A Dummy resource simulates the virtual machine.
fn guest_node_in_a_virtual_machine() {
    on_stage(|stage| {
        let guest = "primitive vm ocf:systole:Dummy op monitor interval=1s \
                     meta remote-node=host4 remote-addr=IP remote-connect-timeout=15s\n";
        stage.load(true, guest);
        stage.await_place("d", REMOTE);
        assert!(stage.state("d", REMOTE).exists());
        assert!(
            stage.status().contains("GuestOnline: [ host4 ]"),
            "{}",
            stage.status()
        );
        println!("recovered after {:.0} ms", stage.recovers("d", REMOTE));
    });
}

impl Stage<'_> {
    fn tool(&self, host: &str, argv: &[&str]) -> String {
        let tool = self.lab.disk(host).join("tools").join(argv[0]);
        let tool = tool.display().to_string();
        let argv: Vec<&str> = std::iter::once(tool.as_str())
            .chain(argv[1..].iter().copied())
            .collect();
        self.run(host, &argv)
    }
}
