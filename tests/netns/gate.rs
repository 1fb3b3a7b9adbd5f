//! The kernel's gate for independent addresses, judged by what the client and the host can reach.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use rustix::process::Signal;
use systole::clock::boot_us;
use systole::demo::cluster::{Cluster, Prober};
use systole::demo::lab::{Lab, LabConfig};

use crate::balance::shell;
use crate::cluster::{Stage, VIP};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "gate::addresses_stop_answering_without_any_process",
        addresses_stop_answering_without_any_process,
    ),
    (
        "gate::unmanaged_address_keeps_answering",
        unmanaged_address_keeps_answering,
    ),
    (
        "gate::reload_extends_the_lease_and_shutdown_removes_the_gate",
        reload_extends_the_lease_and_shutdown_removes_the_gate,
    ),
    (
        "gate::address_that_requires_quorum_does_not_wait_for_fencing",
        address_that_requires_quorum_does_not_wait_for_fencing,
    ),
    (
        "gate::damaged_tables_are_restored",
        damaged_tables_are_restored,
    ),
    (
        "gate::new_guard_takes_over_the_tables",
        new_guard_takes_over_the_tables,
    ),
];

const VIP6: &str = "2001:db8::100";
/// Without a kernel lifetime, only the gate can end these addresses once the processes are dead.
const ADDRESSES: &str = "primitive vip ocf:systole:IPaddr2 params ip=10.77.0.100 lease=false\n\
    primitive vip6 ocf:systole:IPaddr2 params ip=2001:db8::100 cidr_netmask=64 nic=eth0 nodad=true lease=false\n\
    location home vip 10: host2\nlocation home6 vip6 10: host2\n";
const NO_FENCING: &str = "property stonith-enabled=false\n";
/// Long enough for an unoptimized build on a busy machine.
const ADDRESS_LEASE: &str = "property address-lease=900ms\n";

/// Runs `play` once host2 has both addresses behind its gate. The fence device takes a minute.
fn with_gate(configuration: &[&str], play: impl FnOnce(&Stage<'_>)) {
    if !std::path::Path::new("/usr/sbin/nft").exists() {
        return crate::skip("nft is not installed");
    }
    let lab = Lab::build(LabConfig {
        hosts: 3,
        program: env!("CARGO_BIN_EXE_systole").into(),
        fence_delay: Duration::from_secs(60),
        service_network: false,
        disks: None,
    })
    .unwrap();
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(60_000).unwrap();
    cluster.await_level(60_000).unwrap();
    cluster.load(&(configuration.concat() + ADDRESSES)).unwrap();
    let prober = Prober::start(&lab, VIP).unwrap();
    let stage = Stage {
        lab: &lab,
        cluster: &cluster,
        prober: &prober,
        vip: VIP,
    };
    await_covered(&stage, true);
    assert_eq!(stage.active(), "host2");
    play(&stage);
}

fn await_covered(stage: &Stage<'_>, is_covered: bool) {
    let is_so = || {
        let rules = shell(stage.lab, "host2", "nft list ruleset");
        [VIP.to_string().as_str(), VIP6].map(|ip| rules.contains(ip)) == [is_covered; 2]
    };
    stage.cluster.wait("the gate", 30_000, is_so).unwrap();
}

/// Waits until the ownership record has this gated lease for both addresses.
fn await_recorded_lease(stage: &Stage<'_>, ms: u64) {
    let expected = format!(r#"short-lease-ms="{ms}" gated="true""#);
    let program = stage.lab.program().display().to_string();
    let is_recorded = || {
        let query = [program.as_str(), "cibadmin", "--query"];
        let cib = stage.cluster.run("host1", &query).unwrap();
        cib.out.matches(&expected).count() == 2
    };
    stage.cluster.wait(&expected, 30_000, is_recorded).unwrap();
}

fn kill_daemon_and_guard(stage: &Stage<'_>) {
    let daemon = stage.cluster.daemon("host2").unwrap();
    let pid = stage.lab.pid(&daemon).unwrap();
    let kill = format!("kill -9 $(pgrep -f '[g]uard --dir') {pid}");
    shell(stage.lab, "host2", &kill);
}

/// Whether host2 can open connections to its own IPv4 and IPv6 address. A refusal is an answer.
fn local_answers(stage: &Stage<'_>) -> [bool; 2] {
    [VIP.to_string().as_str(), VIP6].map(|ip| {
        let connect = format!("timeout 1 bash -c ': </dev/tcp/{ip}/9' 2>&1; true");
        shell(stage.lab, "host2", &connect).contains("Connection refused")
    })
}

fn holds(stage: &Stage<'_>, host: &str, ip: Ipv4Addr) -> bool {
    stage.lab.holders(ip).iter().any(|it| it == host)
}

// rules/safety S13
fn addresses_stop_answering_without_any_process() {
    with_gate(&[NO_FENCING], |stage| {
        shell(stage.lab, "host2", "nft flush ruleset");
        await_covered(stage, true);
        assert_eq!(local_answers(stage), [true; 2]);
        let fault_us = boot_us();
        kill_daemon_and_guard(stage);
        stage.taken_over(fault_us, "host2");
        assert!(holds(stage, "host2", VIP), "nothing has removed it");
        assert_eq!(local_answers(stage), [false; 2]);
        let record = stage.prober.record();
        let changes = record.describe_host_changes();
        assert_eq!(record.count_conflicts(), 0, "{changes}");
    });
}

// rules/safety S17
fn unmanaged_address_keeps_answering() {
    with_gate(&[NO_FENCING, ADDRESS_LEASE], |stage| {
        let maintenance = ["configure", "property", "maintenance-mode=true"];
        stage.cluster.crm("host1", &maintenance).unwrap();
        await_covered(stage, false);
        kill_daemon_and_guard(stage);
        std::thread::sleep(Duration::from_secs(3));
        assert_eq!(stage.active(), "host2");
        assert_eq!(local_answers(stage), [true; 2]);
    });
}

fn reload_extends_the_lease_and_shutdown_removes_the_gate() {
    with_gate(&[NO_FENCING, ADDRESS_LEASE], |stage| {
        let end_daemon = |signal| {
            let daemon = stage.cluster.daemon("host2").unwrap();
            stage.cluster.signal_daemon("host2", signal).unwrap();
            let limit = Duration::from_secs(60);
            stage.lab.wait_for_exit(&daemon, limit).unwrap();
        };
        await_recorded_lease(stage, 900);
        end_daemon(Signal::USR2);
        // The next daemon shortens the lease again, so read the guard's plan before it starts.
        let journal = "grep -F '\"vip\",{' /run/systole/guard/journal | tail -1";
        let step = shell(stage.lab, "host2", journal);
        assert!(
            step.contains(r#""short_lease_ms":1100,"is_gated":false"#),
            "{step}"
        );
        stage.cluster.start_daemon("host2").unwrap();
        await_recorded_lease(stage, 900);
        end_daemon(Signal::TERM);
        let is_removed = || shell(stage.lab, "host2", "nft list tables").is_empty();
        stage.cluster.wait("no table", 30_000, is_removed).unwrap();
    });
}

fn address_that_requires_quorum_does_not_wait_for_fencing() {
    let fencing = "primitive power stonith:fence_hook \
        params hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none\n\
        rsc_defaults requires=quorum\n";
    with_gate(&[fencing, ADDRESS_LEASE], |stage| {
        await_recorded_lease(stage, 900);
        let fault_us = boot_us();
        stage.lab.crash("host2").unwrap();
        stage.taken_over(fault_us, "host2");
        let log = stage.lab.switch_log();
        let is_fenced = |(_, text): &(u64, String)| text == "switch: host2 has no power";
        assert!(!log.iter().any(is_fenced), "{log:?}");
        let read = |host| std::fs::read_to_string(stage.lab.log(host, "daemon")).unwrap();
        let logs = read("host1") + &read("host3");
        assert!(
            logs.contains("the short lease of host2 has expired"),
            "{logs}"
        );
    });
}

fn damaged_tables_are_restored() {
    with_gate(&[NO_FENCING], |stage| {
        let rules = || shell(stage.lab, "host2", "nft --terse list ruleset");
        let complete = rules();
        let table = complete.split_whitespace().nth(2).unwrap();
        for damage in [
            format!("delete table arp {table}"),
            format!("flush chain inet {table} prerouting"),
        ] {
            shell(stage.lab, "host2", &format!("nft {damage}"));
            stage
                .cluster
                .wait(&damage, 30_000, || rules() == complete)
                .unwrap();
            await_covered(stage, true);
        }
        // Operators save their rule set this way. No renewal may exceed the timers' timeout.
        let saved = shell(stage.lab, "host2", "nft list ruleset");
        let mut timers = saved.lines().filter(|it| it.contains(" expires "));
        assert!(timers.all(|it| it.contains("timeout 10s ")), "{saved}");
        shell(
            stage.lab,
            "host2",
            "nft list ruleset | nft --check --file -",
        );
    });
}

fn new_guard_takes_over_the_tables() {
    with_gate(&[NO_FENCING], |stage| {
        let run = |line: &str| shell(stage.lab, "host2", line);
        let handles = || run("nft --handle list ruleset | grep ^table");
        let guard = || run("pgrep -f '[g]uard --dir'; true");
        let (tables, old) = (handles(), guard());
        // What an upgraded daemon sends.
        let mut socket = UnixStream::connect(stage.lab.disk("host2").join("guard.sock")).unwrap();
        socket.write_all(b"?\"Successor\"\n\"Bye\"\n").unwrap();
        let is_replaced = || guard().lines().next().is_some_and(|it| it != old.trim());
        stage
            .cluster
            .wait("a new guard", 30_000, is_replaced)
            .unwrap();
        await_covered(stage, true);
        assert_eq!(handles(), tables, "the tables were recreated");
    });
}
