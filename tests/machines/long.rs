//! Slow tests and rare failures.

use super::Test;
use super::cluster::{ADDRESS, Cluster, HOSTS};
use super::short::database;

pub(crate) const TESTS: &[Test] = &[
    ("all_machines_restart_their_daemons_at_once", restart_all),
    ("all_machines_reboot_at_once", reboot_all),
    ("a_paused_machine_rejoins", pause),
    ("a_machine_rejoins_after_a_link_failure", cable),
    ("a_full_disk_causes_no_service_loss", disk_full),
    ("a_machine_recovers_from_running_out_of_memory", memory_full),
];

/// Asserts that the database and its address run on exactly one machine.
pub(crate) fn runs_once(cluster: &Cluster) {
    let host = cluster.host_of("db", HOSTS[0]);
    for other in HOSTS {
        let has = cluster
            .tried(other, &format!("ip -4 address | grep -q 'inet {ADDRESS}/'"))
            .0;
        assert_eq!(has, other == host, "{other}, and {host} runs it");
    }
}

fn restart_all(cluster: &Cluster) {
    database(cluster);
    for host in HOSTS {
        cluster.run(host, "systemctl restart --no-block systole");
    }
    cluster.settle();
    runs_once(cluster);
}

fn reboot_all(cluster: &Cluster) {
    database(cluster);
    let boots = HOSTS.map(|host| cluster.run(host, "cat /proc/sys/kernel/random/boot_id"));
    for host in HOSTS {
        cluster.run(host, "systemctl reboot --no-block");
    }
    for (host, before) in HOSTS.iter().zip(boots) {
        cluster.until(
            host,
            &format!("! grep -q {before} /proc/sys/kernel/random/boot_id"),
        );
    }
    cluster.settle();
    runs_once(cluster);
}

fn pause(cluster: &Cluster) {
    database(cluster);
    let host = cluster.host_of("db", HOSTS[0]);
    cluster.power("pause", &[&host]);
    std::thread::sleep(std::time::Duration::from_secs(10));
    cluster.power("resume", &[&host]);
    cluster.settle();
    runs_once(cluster);
}

fn cable(cluster: &Cluster) {
    database(cluster);
    let host = cluster.host_of("db", HOSTS[0]);
    let other = HOSTS.iter().find(|other| **other != host).unwrap();
    cluster.power("unplug", &[&host]);
    cluster.await_takeover(&host, other);
    // The lost host must have released the address by the time another machine takes over.
    cluster.run(
        &host,
        &format!("! ip -4 address | grep -q 'inet {ADDRESS}/'"),
    );
    cluster.power("plug", &[&host]);
    cluster.settle();
    runs_once(cluster);
}

fn disk_full(cluster: &Cluster) {
    database(cluster);
    let host = cluster.host_of("db", HOSTS[0]);
    cluster.tried(&host, "dd if=/dev/zero of=/var/filler bs=1M 2>/dev/null");
    std::thread::sleep(std::time::Duration::from_secs(20));
    cluster.run(&host, "rm /var/filler");
    cluster.settle();
    runs_once(cluster);
}

fn memory_full(cluster: &Cluster) {
    database(cluster);
    let host = cluster.host_of("db", HOSTS[0]);
    // The memory hog runs in the cluster's unit, like processes started by agents, and its OOM kill
    // must not stop the unit. A machine that is out of memory for a minute may be declared lost,
    // and then rejoins.
    let glutton = "for group in /sys/fs/cgroup/system.slice/systole.service/*/cgroup.procs; do echo $$ > $group && break; done; exec perl -e '$x .= \"x\" x 1e7 while 1'";
    cluster.run(
        &host,
        &format!(
            "setsid bash -c '{}' </dev/null >/dev/null 2>&1 &",
            glutton.replace('\'', "'\\''")
        ),
    );
    cluster.until(&host, "dmesg | grep -q 'Killed process.*perl'");
    cluster.settle();
    cluster.run(&host, "systemctl is-active systole");
    let killed = cluster.run(&host, "dmesg | grep oom-kill:");
    assert!(killed.contains("systole.service"), "{killed}");
    runs_once(cluster);
}
