//! Fencing of VMs by a hardware watchdog and by a poison pill on a shared disk (SBD).

use super::Test;
use super::cluster::{Cluster, HOSTS};
use super::long::runs_once;
use super::short::database;

pub(crate) const TESTS: &[Test] = &[
    ("a_watchdog_resets_a_frozen_machine", frozen),
    (
        "watchdog_fencing_resets_a_healthy_machine",
        watchdog_fencing,
    ),
    ("sbd_fences_a_partitioned_machine", shared_disk),
    ("two_machines_with_sbd_survive_each_other", two_with_sbd),
];

/// Watchdog timeout, long enough that slow emulation does not cause a reset.
const WATCHDOG_S: u32 = 30;

/// Configures the watchdog and the shared disk on one machine after another, as described in the
/// guide.
fn protect(cluster: &Cluster) {
    database(cluster);
    if cluster
        .tried(HOSTS[0], "grep -q ^.sbd /etc/systole/systole.toml")
        .0
    {
        return;
    }
    cluster.run(
        HOSTS[0],
        &format!("systole sbd -d /dev/vdb -1 {WATCHDOG_S} create"),
    );
    let settings = format!(
        "[watchdog]\ndevice = \"/dev/watchdog\"\ntimeout = \"{WATCHDOG_S}s\"\n[sbd]\ndevices = [\"/dev/vdb\"]"
    );
    for host in HOSTS {
        cluster.run(
            host,
            &format!("echo i6300esb > /etc/modules-load.d/watchdog.conf; modprobe i6300esb; echo '{settings}' >> /etc/systole/systole.toml; systemctl restart systole"),
        );
        cluster.settle();
    }
}

fn frozen(cluster: &Cluster) {
    protect(cluster);
    let host = cluster.host_of("db", HOSTS[0]);
    let boot = cluster.run(&host, "cat /proc/sys/kernel/random/boot_id");
    // Starve everything else of CPU: the daemon, the guard and the shell.
    cluster.run(
        &host,
        "sysctl -q kernel.sched_rt_runtime_us=-1; (sleep 5; exec chrt -f 99 sh -c 'while :; do :; done') >/dev/null 2>&1 &",
    );
    cluster.until(
        &host,
        &format!("! grep -q {boot} /proc/sys/kernel/random/boot_id"),
    );
    cluster.settle();
    runs_once(cluster);
}

/// Fences a healthy machine, on which systemd would restart the daemon immediately.
fn watchdog_fencing(cluster: &Cluster) {
    protect(cluster);
    cluster.run(
        HOSTS[0],
        "crm configure property stonith-enabled=true stonith-watchdog-timeout=60s",
    );
    let host = cluster.host_of("db", HOSTS[0]);
    let other = HOSTS.iter().find(|other| **other != host).unwrap();
    let boot = cluster.run(&host, "cat /proc/sys/kernel/random/boot_id");
    cluster.run(
        other,
        &format!("crm --force node fence {host} >/dev/null 2>&1 &"),
    );
    cluster.until(
        &host,
        &format!("! grep -q {boot} /proc/sys/kernel/random/boot_id"),
    );
    cluster.settle();
    runs_once(cluster);
    cluster.run(
        HOSTS[0],
        "crm configure property stonith-enabled=false; crm_attribute --type crm_config --name stonith-watchdog-timeout --delete",
    );
}

fn shared_disk(cluster: &Cluster) {
    protect(cluster);
    cluster.run(
        HOSTS[0],
        "crm configure primitive fence-disk stonith:fence_sbd params devices=/dev/vdb op monitor interval=600s timeout=200s op start timeout=200s; crm configure property stonith-enabled=true stonith-timeout=300s",
    );
    cluster.settle();
    cluster.host_of("fence-disk", HOSTS[0]);
    let host = cluster.host_of("db", HOSTS[0]);
    let other = HOSTS.iter().find(|other| **other != host).unwrap();
    let boot = cluster.run(&host, "cat /proc/sys/kernel/random/boot_id");
    cluster.power("unplug", &[&host]);
    cluster.until(
        &host,
        &format!("! grep -q {boot} /proc/sys/kernel/random/boot_id"),
    );
    cluster.await_takeover(&host, other);
    let history = cluster.run(other, &format!("stonith_admin --history {host}"));
    assert!(history.contains("last successful"), "{history}");
    cluster.power("plug", &[&host]);
    cluster.settle();
    runs_once(cluster);
    cluster.run(
        HOSTS[0],
        "crm configure property stonith-enabled=false; crm configure delete --force fence-disk",
    );
}

/// The third machine leaves for the duration of the test.
fn two_with_sbd(cluster: &Cluster) {
    let ([first, second, third], boot_id) = (HOSTS, "/proc/sys/kernel/random/boot_id");
    let boot = |host| cluster.run(host, &format!("cat {boot_id}"));
    let settle = || {
        let is_whole = "crm_mon -1 | grep -q 'Online: . host1 host2 .$' && crm cluster wait";
        cluster.until(first, is_whole);
        cluster.until(second, is_whole);
    };
    protect(cluster);
    cluster.run(third, "systemctl stop systole");
    cluster.run(
        first,
        "crm configure primitive fence-disk stonith:fence_sbd params devices=/dev/vdb op monitor interval=600s timeout=200s op start timeout=200s; crm configure property stonith-enabled=true stonith-timeout=300s",
    );
    cluster.until(first, &format!("crm cluster remove {third}"));
    cluster.until(first, "crm cluster status | grep '^Two nodes'");
    settle();

    // In a partition, exactly one machine is reset, and the other has the database.
    let before = [boot(first), boot(second)];
    cluster.power("unplug", &[second]);
    let is_reset = |at: usize| {
        let (has_run, now) = cluster.tried(HOSTS[at], &format!("cat {boot_id}"));
        has_run && now.trim() != before[at].trim()
    };
    let began = std::time::Instant::now();
    let loser = loop {
        if let Some(at) = (0..2).find(|at| is_reset(*at)) {
            break at;
        }
        assert!(began.elapsed().as_secs() < 600, "no machine was reset");
    };
    let (lost, survivor) = (HOSTS[loser], HOSTS[1 - loser]);
    cluster.await_takeover(lost, survivor);
    assert!(!is_reset(1 - loser), "both machines were reset");
    assert!(!cluster.tried(lost, "pidof postgres").0);
    cluster.power("plug", &[second]);
    settle();

    // The survivor loses power.
    cluster.power("cut", &[survivor]);
    cluster.await_takeover(survivor, lost);
    cluster.power("boot", &[survivor]);
    settle();

    let token = cluster.run(first, "systole token --short");
    let token = token.split_whitespace().last().unwrap();
    cluster.run(third, &format!("systole join --rejoin {token}"));
    cluster.settle();
    runs_once(cluster);
    cluster.run(
        first,
        "crm configure property stonith-enabled=false; crm configure delete --force fence-disk",
    );
}
