//! Takeover scenarios. They are checked against logs that the resources' agent and processes write
//! themselves.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use rustix::process::Signal;
use systole_lab::cluster::Cluster;
use systole_lab::lab::Lab;

use crate::cluster::lab_of;
use crate::upgrade::{becomes, lab_of_last_release};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "takeover::status_says_what_recovery_waits_for",
        status_says_what_recovery_waits_for,
    ),
    (
        "takeover::short_interruptions_stop_and_fence_nothing",
        short_interruptions_stop_and_fence_nothing,
    ),
    (
        "takeover::a_slow_stop_never_overlaps_its_successor",
        a_slow_stop_never_overlaps_its_successor,
    ),
    (
        "takeover::a_helper_in_the_cgroup_does_not_shorten_the_stop_budget",
        a_helper_in_the_cgroup_does_not_shorten_the_stop_budget,
    ),
    (
        "takeover::an_interrupted_stop_is_completed_before_dependents_start",
        an_interrupted_stop_is_completed_before_dependents_start,
    ),
    (
        "takeover::a_reload_causes_no_resource_action",
        a_reload_causes_no_resource_action,
    ),
    (
        "takeover::an_upgrade_causes_no_resource_action",
        an_upgrade_causes_no_resource_action,
    ),
    (
        "takeover::an_isolated_shutdown_leaves_a_blocked_resource_to_the_guard",
        an_isolated_shutdown_leaves_a_blocked_resource_to_the_guard,
    ),
    (
        "takeover::only_a_refresh_of_its_node_ends_a_shutdown_lock",
        only_a_refresh_of_its_node_ends_a_shutdown_lock,
    ),
];

/// An agent that logs its actions. With the parameter `ticks`, it also runs a process that logs its
/// node name, and the stop action takes 6 s. Like `ping` and database agents, it sets its node
/// attribute in every monitor. Monitors of a running resource take 3 s while `LOG.slow` exists.
const AGENT: &str = r#"#!/bin/sh
state="$HA_RSCTMP/logged-$OCF_RESOURCE_INSTANCE"
node="$OCF_RESKEY_CRM_meta_on_node"
publish() {
    [ -z "$OCF_RESKEY_attribute" ] || attrd_updater -n "$OCF_RESKEY_attribute" -U 100
}
case "$1" in
meta-data)
    echo '<resource-agent name="logged"><parameters><parameter name="log"/><parameter name="ticks"/>
<parameter name="attribute"/></parameters><actions><action name="start"/><action name="promote"/></actions></resource-agent>'
    exit 0 ;;
monitor)
    [ -e "$state" ] || exit 7
    [ ! -e "$OCF_RESKEY_log.slow" ] || sleep 3
    publish
    grep -q promoted "$state" && exit 8
    exit 0 ;;
start | stop | promote | demote) echo "$1 $OCF_RESOURCE_INSTANCE $node" >>"$OCF_RESKEY_log" ;;
*) exit 3 ;;
esac
case "$1" in
start)
    : >"$state"
    publish
    [ -z "$OCF_RESKEY_ticks" ] ||
        while [ -e "$state" ]; do echo "$node" >>"$OCF_RESKEY_ticks"; sleep 0.05; done </dev/null >/dev/null 2>&1 &
    ;;
stop) [ -z "$OCF_RESKEY_ticks" ] || sleep 6; rm -f "$state" ;;
promote) echo promoted >"$state" ;;
demote) : >"$state" ;;
esac
exit 0
"#;

/// A service on host2 whose stop outlasts the grace period after lease expiry.
pub(crate) const SLOW: &str = "primitive slow ocf:systole:logged params log=LOG ticks=TICKS op monitor interval=2s\n\
                    location at slow 100: host2\n";

/// Like `SLOW`, but the service runs outside the resource's cgroup.
const DELEGATED: &str = "primitive slow ocf:vendor:delegating params log=LOG ticks=TICKS \
                         op monitor interval=2s op stop timeout=8s\n\
                         location at slow 100: host2\n";

/// An agent that leaves only a helper process in the resource's cgroup. The service runs in the
/// daemon's cgroup and without the agent's environment, as if another daemon had started it.
const DELEGATING_AGENT: &str = r#"#!/bin/sh
agent="$(dirname "$0")/../systole/logged"
[ "$1" = start ] || exec "$agent" "$1"
sleep 600 </dev/null >/dev/null 2>&1 &
cgroup="$(findmnt -nt cgroup2 -o TARGET | head -1)$(sed -n 's/^0:://p' "/proc/$PPID/cgroup")"
echo $$ >"$cgroup/cgroup.procs"
exec env -u SYSTOLE_NODE "$agent" start
"#;

/// A promotable clone, and a service that needs the attribute of a ping clone.
const DEPENDENT: &str = "primitive ping ocf:systole:logged params log=LOG attribute=pingd op monitor interval=2s\n\
    clone pings ping\n\
    primitive db ocf:systole:logged params log=LOG attribute=master-db \
    op monitor interval=2s op monitor interval=3s role=Promoted\n\
    clone dbs db meta promotable=true\n\
    primitive app ocf:systole:logged params log=LOG op monitor interval=2s\n\
    location connected app rule -inf: not_defined pingd or pingd lte 0\n";

pub(crate) const POWER: &str = "primitive power stonith:fence_hook params hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none\n\
                     property stonith-enabled=true\n";
pub(crate) const NO_FENCING: &str = "property stonith-enabled=false\n";

pub(crate) struct Logged<'a> {
    lab: &'a Lab,
    pub(crate) cluster: Cluster<'a>,
}

impl<'a> Logged<'a> {
    /// Starts a cluster with this configuration, and waits until the log contains all of `awaited`.
    pub(crate) fn start(lab: &'a Lab, configuration: &[&str], awaited: &[&str]) -> Self {
        let cluster = Cluster::bootstrap(lab, None).unwrap();
        cluster.await_all_online(60_000).unwrap();
        for host in lab.names() {
            for (name, text) in [
                ("systole/logged", AGENT),
                ("vendor/delegating", DELEGATING_AGENT),
            ] {
                let agent = lab.disk(&host).join("agents/ocf").join(name);
                std::fs::create_dir_all(agent.parent().unwrap()).unwrap();
                std::fs::write(&agent, text).unwrap();
                std::fs::set_permissions(&agent, std::fs::Permissions::from_mode(0o755)).unwrap();
            }
        }
        let it = Self { lab, cluster };
        // The services of all hosts write to one log.
        let text = (configuration.concat()
            + "rsc_defaults resource-stickiness=1000 shared-storage=true\n")
            .replace("LOG", it.file("actions").to_str().unwrap())
            .replace("TICKS", it.file("ticks").to_str().unwrap());
        it.cluster.load(&text).unwrap();
        let has_all = || awaited.iter().all(|line| it.read("actions").contains(line));
        it.cluster.wait("the resources", 60_000, has_all).unwrap();
        it.settle();
        it
    }

    fn file(&self, name: &str) -> PathBuf {
        self.lab.disk("host1").with_file_name(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    pub(crate) fn settle(&self) {
        sleep(Duration::from_secs(3));
        self.cluster
            .crm_on_any_host(&["cluster", "wait", "60"])
            .unwrap();
    }

    pub(crate) fn end_daemon(&self, host: &str, signal: Signal) {
        let daemon = self.cluster.daemon(host).unwrap();
        self.cluster.signal_daemon(host, signal).unwrap();
        self.lab
            .wait_for_exit(&daemon, Duration::from_secs(90))
            .unwrap();
    }

    /// Restarts each daemon as `systemctl reload` does.
    fn restart_all(&self, signal: Signal) {
        for host in self.lab.names() {
            self.end_daemon(&host, signal);
            self.cluster.start_daemon(&host).unwrap();
            self.cluster.await_all_online(60_000).unwrap();
            self.settle();
        }
    }
}

// rules/safety S16
fn short_interruptions_stop_and_fence_nothing() {
    let lab = lab_of(3, false);
    let it = Logged::start(&lab, &[NO_FENCING, SLOW], &["start slow host2"]);
    it.cluster.await_level(30_000).unwrap();
    let (before, all) = (it.read("actions"), lab.names());
    for fencing in [NO_FENCING, POWER] {
        it.cluster.load(fencing).unwrap();
        it.settle();
        for hosts in [&all[1..2], &all[..]] {
            hosts.iter().for_each(|host| lab.cut(host).unwrap());
            sleep(Duration::from_secs(3));
            hosts.iter().for_each(|host| lab.heal(host).unwrap());
            sleep(Duration::from_secs(5));
        }
    }
    assert_eq!(it.read("actions"), before);
    assert!(all.iter().all(|host| lab.is_on(host)));
}

// rules/safety S1
fn a_slow_stop_never_overlaps_its_successor() {
    let lab = lab_of(3, false);
    let it = Logged::start(&lab, &[NO_FENCING, SLOW], &["start slow host2"]);
    cut_off_and_expect_no_overlap(&it);
}

// rules/safety S1
fn a_helper_in_the_cgroup_does_not_shorten_the_stop_budget() {
    let lab = lab_of(3, false);
    let it = Logged::start(&lab, &[NO_FENCING, DELEGATED], &["start slow host2"]);
    cut_off_and_expect_no_overlap(&it);
}

fn cut_off_and_expect_no_overlap(it: &Logged<'_>) {
    it.cluster.await_level(30_000).unwrap();
    it.lab.cut("host2").unwrap();
    expect_takeover_without_overlap(it);
}

fn expect_takeover_without_overlap(it: &Logged<'_>) {
    let moved = || it.read("ticks").lines().any(|host| host != "host2");
    it.cluster.wait("the takeover", 60_000, moved).unwrap();
    sleep(Duration::from_secs(6));
    let ticks = it.read("ticks");
    let mut turns: Vec<&str> = ticks.lines().collect();
    turns.dedup();
    assert_eq!(turns.len(), 2, "{turns:?}");
}

// rules/safety S9
fn an_interrupted_stop_is_completed_before_dependents_start() {
    let lab = lab_of(3, false);
    let group = "primitive app ocf:systole:logged params log=LOG\ngroup both slow app\n";
    let it = Logged::start(&lab, &[NO_FENCING, SLOW, group], &["start app host2"]);
    it.cluster.await_level(30_000).unwrap();
    let await_action = |line: &str| {
        let is_logged = || it.read("actions").contains(line);
        it.cluster.wait(line, 60_000, is_logged).unwrap();
    };
    it.cluster
        .load("property stop-all-resources=true\n")
        .unwrap();
    await_action("stop slow");
    it.cluster
        .load("property stop-all-resources=false\n")
        .unwrap();
    it.end_daemon("host2", Signal::KILL);
    std::fs::write(it.file("actions"), "").unwrap();
    it.cluster.start_daemon("host2").unwrap();
    await_action("start app");
    assert_eq!(
        it.read("actions"),
        "stop slow host2\nstart slow host2\nstart app host2\n"
    );
}

const RUNNING: [&str; 2] = ["promote db", "start app"];

fn a_reload_causes_no_resource_action() {
    let lab = lab_of(3, false);
    let it = Logged::start(&lab, &[NO_FENCING, DEPENDENT], &RUNNING);
    it.cluster.await_level(30_000).unwrap();
    let before = it.read("actions");
    it.restart_all(Signal::USR2);
    // Tools do not show a resource as stopped while it is being probed.
    let locate = || {
        it.cluster
            .run("host1", &["systole", "crm_resource", "-QWr", "app"])
            .unwrap()
            .out
    };
    let owner = locate();
    std::fs::write(it.file("actions.slow"), "").unwrap();
    it.end_daemon(owner.trim(), Signal::USR2);
    it.cluster.start_daemon(owner.trim()).unwrap();
    for _ in 0..10 {
        std::thread::sleep(Duration::from_millis(300));
        assert_eq!(locate(), owner);
    }
    assert_eq!(it.read("actions"), before);
}

fn an_upgrade_causes_no_resource_action() {
    let Some((lab, _)) = lab_of_last_release() else {
        return;
    };
    let it = Logged::start(&lab, &[NO_FENCING, DEPENDENT], &RUNNING);
    it.cluster.await_level(30_000).unwrap();
    let before = it.read("actions");
    becomes(&lab, "systole", &lab.program());
    it.restart_all(Signal::USR2);
    becomes(&lab, "crm", &lab.program());
    it.settle();
    assert_eq!(it.read("actions"), before);
}

// rules/safety S1
fn an_isolated_shutdown_leaves_a_blocked_resource_to_the_guard() {
    let lab = lab_of(3, false);
    let blocking = SLOW.replace("interval=2s", "interval=2s timeout=2s on-fail=block");
    // The daemon must exit before its lease expires.
    let configuration = [NO_FENCING, &blocking, "property node-loss-timeout=9s\n"];
    let it = Logged::start(&lab, &configuration, &["start slow host2"]);
    it.cluster.await_level(30_000).unwrap();
    it.settle();
    std::fs::write(it.file("actions.slow"), "").unwrap();
    let is_blocked =
        || (it.cluster.crm("host2", &["status"])).is_ok_and(|it| it.contains("blocked"));
    it.cluster.wait("the failure", 30_000, is_blocked).unwrap();
    std::fs::remove_file(it.file("actions.slow")).unwrap();
    // The cluster cannot approve the shutdown, so the daemon exits after 10 idle seconds.
    it.cluster.signal_daemon("host2", Signal::TERM).unwrap();
    sleep(Duration::from_secs(8));
    lab.cut("host2").unwrap();
    expect_takeover_without_overlap(&it);
}

fn only_a_refresh_of_its_node_ends_a_shutdown_lock() {
    let lab = lab_of(3, false);
    let configuration = [NO_FENCING, SLOW, "property shutdown-lock=true\n"];
    let it = Logged::start(&lab, &configuration, &["start slow host2"]);
    it.end_daemon("host2", Signal::TERM);
    it.settle();
    for (command, starts) in [("resource refresh", 1), ("resource refresh slow host2", 2)] {
        let args: Vec<&str> = command.split(' ').collect();
        it.cluster.crm("host1", &args).unwrap();
        it.settle();
        let actions = it.read("actions");
        assert_eq!(actions.matches("start slow").count(), starts, "{command}");
    }
}

/// A node that is cut off counts as online until the loss timeout.
fn status_says_what_recovery_waits_for() {
    crate::cluster::on_stage_of(3, false, |stage| {
        let lost = stage.active();
        let survivor = if lost == "host1" { "host2" } else { "host1" };
        stage.lab.cut(&lost).unwrap();
        let line = format!("NOT RESPONDING: {lost}. Recovery waits for");
        let is_shown = || {
            let status = stage.cluster.crm(survivor, &["status"]);
            status.is_ok_and(|status| status.contains(&line))
        };
        stage.cluster.wait("the notice", 20_000, is_shown).unwrap();
        let is_over = || stage.cluster.online(survivor).len() == 2 && !is_shown();
        stage.cluster.wait("the loss", 30_000, is_over).unwrap();
    });
}
