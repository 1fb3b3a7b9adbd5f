//! Routine machine events: installation, power cut, reboot, upgrade and package removal.

use super::Test;
use super::cluster::{ADDRESS, Cluster, HOSTS, STOP_TIMEOUT};

pub(crate) const TESTS: &[Test] = &[
    ("the_tutorial_ends_with_a_reachable_address", tutorial),
    (
        "a_systemd_unit_and_its_address_fail_over_after_a_power_cut",
        power_cut,
    ),
    (
        "a_unit_is_cut_off_and_taken_over_before_its_stop_timeout",
        cut_off,
    ),
    (
        "a_kernel_without_the_cgroup_match_keeps_the_long_wait",
        without_match,
    ),
    ("a_machine_that_runs_a_unit_reboots", reboot),
    ("a_package_upgrade_restarts_no_resource", upgrade),
    ("package_removal_keeps_data_and_purge_deletes_it", remove),
];

/// Configures a systemd-managed database behind the virtual IP.
pub(crate) fn database(cluster: &Cluster) {
    if cluster.tried(HOSTS[0], "crm configure show pg").0 {
        return;
    }
    // In one change, or the database would first start on a machine without the address.
    let text = format!(
        "primitive db systemd:postgresql@15-main op start timeout=300s op stop timeout={}s op monitor interval=20s timeout=100s\ngroup pg vip db",
        STOP_TIMEOUT.as_secs()
    );
    let load = format!("echo '{text}' > /root/db.crm; crm configure load update /root/db.crm");
    cluster.run(HOSTS[0], &load);
}

fn answers(cluster: &Cluster, host: &str) {
    // Retry, because a resource is reported on a machine as soon as its start is requested.
    cluster.until(
        host,
        "su - postgres -c 'psql -qAtc \"select 42\"' | grep -qx 42",
    );
    cluster.run(host, &format!("ip -4 address | grep -q 'inet {ADDRESS}/'"));
}

fn tutorial(cluster: &Cluster) {
    let host = cluster.host_of("vip", HOSTS[1]);
    let (fine, said) = cluster.client(&["ping", "-c", "3", "-i", "0.3", "-W", "5", ADDRESS]);
    assert!(fine, "{host} holds the address but does not reply: {said}");
    let units = cluster.run(
        &host,
        "systemctl is-enabled systole; systemctl is-active systole",
    );
    assert_eq!(units, "enabled\nactive");
}

fn power_cut(cluster: &Cluster) {
    database(cluster);
    let lost = cluster.host_of("db", HOSTS[0]);
    answers(cluster, &lost);
    cluster.power("cut", &[&lost]);
    let other = HOSTS.iter().find(|host| **host != lost).unwrap();
    cluster.await_takeover(&lost, other);
    let host = cluster.host_of("db", other);
    answers(cluster, &host);
    cluster.power("boot", &[&lost]);
    cluster.settle();
}

/// Only the kernel is left to silence the database, which its clients can still reach.
fn cut_off(cluster: &Cluster) {
    database(cluster);
    let lost = cluster.host_of("db", HOSTS[0]);
    let other = HOSTS.iter().find(|host| **host != lost).unwrap();
    answers(cluster, &lost);
    let listen = "alter system set listen_addresses = '*'";
    cluster.run(
        &lost,
        &format!(
            "su - postgres -c \"psql -c \\\"{listen}\\\"\"; systemctl restart postgresql@15-main"
        ),
    );
    let own = format!("192.0.2.1{}", &lost[4..]);
    let connect = format!("timeout 3 bash -c ': >/dev/tcp/{own}/5432'");
    cluster.until(other, &connect);
    cluster.until(
        other,
        "cibadmin -Q -o status | grep 'resource=\"db\"' | grep -q 'isolated-ms=\"[0-9]'",
    );
    cluster.run(&lost, "pkill -STOP -x systole");
    let began = std::time::Instant::now();
    cluster.await_takeover(&lost, other);
    println!("taken over after {:.0?}", began.elapsed());
    assert!(began.elapsed() < STOP_TIMEOUT);
    answers(cluster, &cluster.host_of("db", other));
    cluster.run(&lost, "pgrep postgres");
    assert!(!cluster.tried(other, &connect).0, "the old copy answers");
    cluster.run(&lost, "pkill -CONT -x systole");
    cluster.settle();
}

fn without_match(cluster: &Cluster) {
    database(cluster);
    let active = cluster.host_of("db", HOSTS[0]);
    let host = HOSTS.iter().find(|host| **host != active).unwrap();
    let file = "/etc/modprobe.d/without-match.conf";
    let restart = |change: String| {
        cluster.run(host, &format!("{change}; systemctl stop systole; sync"));
        cluster.power("cut", &[host]);
        cluster.power("boot", &[host]);
        cluster.settle();
    };
    restart(format!("echo install nft_socket /bin/false >{file}"));
    cluster.run(host, &format!("crm resource move pg {host}"));
    answers(cluster, host);
    cluster.until(host, "crm doctor | grep -q 'kernel cannot cut it off'");
    let drill = cluster.tried(host, &format!("crm drill --node {host}")).1;
    assert!(drill.contains("stop budget"), "{drill}");
    cluster.run(host, "crm resource clear pg");
    restart(format!("rm {file}"));
}

fn reboot(cluster: &Cluster) {
    database(cluster);
    let host = cluster.host_of("db", HOSTS[0]);
    let other = HOSTS.iter().find(|other| **other != host).unwrap();
    let before = cluster.run(&host, "cat /proc/sys/kernel/random/boot_id");
    let ping = cluster.ping(ADDRESS);
    cluster.run(&host, "systemctl reboot --no-block");
    // The node shuts down gracefully, so the others need no proof that it is down, and no operation
    // fails.
    cluster.await_takeover(&host, other);
    cluster.until(
        &host,
        &format!("! grep -q {before} /proc/sys/kernel/random/boot_id"),
    );
    cluster.settle();
    let silent = ping.longest_silence();
    println!("the address missed {silent} pings at 0.2 s intervals");
    let failed = cluster.run(other, "crm_mon -1 --inactive");
    assert!(!failed.contains("Failed"), "{failed}");
}

fn upgrade(cluster: &Cluster) {
    database(cluster);
    let host = cluster.host_of("db", HOSTS[0]);
    // If no earlier test has configured the database, it is still starting.
    answers(cluster, &host);
    cluster.settle();
    let pids = "systemctl show -p MainPID --value systole postgresql@15-main";
    let before = cluster.run(&host, pids);
    let ping = cluster.ping(ADDRESS);
    cluster.run(&host, "dpkg -i /root/systole_*.deb");
    let daemon = before.lines().next().unwrap();
    cluster.until(
        &host,
        &format!("systemctl is-active systole && ! {pids} | grep -qx {daemon}"),
    );
    cluster.settle();
    let after = cluster.run(&host, pids);
    assert_eq!(
        before.lines().last(),
        after.lines().last(),
        "the database was restarted"
    );
    assert_eq!(cluster.host_of("db", &host), host);
    assert!(ping.longest_silence() <= 2, "the address was unreachable");
}

fn remove(cluster: &Cluster) {
    let host = HOSTS[2];
    cluster.run(host, "dpkg --remove systole");
    cluster.run(
        host,
        "test -s /var/lib/systole/node.toml && test ! -e /usr/sbin/crm",
    );
    // The guard exits by itself once it learns that the daemon is shutting down.
    cluster.until(host, "! pgrep -x systole");
    // After reinstalling the removed package, the machine is the same node.
    cluster.run(
        host,
        "dpkg -i /root/systole_*.deb && systemctl start systole",
    );
    cluster.settle();
    cluster.run(host, "dpkg --purge systole");
    cluster.run(host, "test ! -e /var/lib/systole && test ! -e /etc/systole");
    cluster.run(HOSTS[0], &format!("crm cluster remove {host}"));
    cluster.install(host);
    let token = cluster.run(HOSTS[0], "systole token --short");
    cluster.run(host, &format!("systole join {token}"));
    cluster.settle();
}
