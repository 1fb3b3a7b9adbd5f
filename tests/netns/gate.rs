//! The kernel's gate for independent addresses, judged by what the client and the host can reach.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use systole_host::clock::boot_us;
use systole_host::net::gate::{Endpoint, GateControl, GateLease, GateTables};
use systole_lab::cluster::{Cluster, Prober};
use systole_lab::lab::{Lab, LabConfig};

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
        "gate::damage_before_the_first_verification_is_found",
        damage_before_the_first_verification_is_found,
    ),
    (
        "gate::host_settings_do_not_silence_addresses",
        host_settings_do_not_silence_addresses,
    ),
    (
        "gate::closed_gate_survives_edits",
        closed_gate_survives_edits,
    ),
    (
        "gate::late_renewal_reopens_the_gate",
        late_renewal_reopens_the_gate,
    ),
    (
        "gate::returning_node_leaves_a_moved_address_alone",
        returning_node_leaves_a_moved_address_alone,
    ),
    (
        "gate::suspended_master_notifies_backup",
        suspended_master_notifies_backup,
    ),
    (
        "gate::new_guard_takes_over_the_tables",
        new_guard_takes_over_the_tables,
    ),
    ("gate::hung_guard_is_replaced", hung_guard_is_replaced),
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
        program: crate::program().into(),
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

fn await_idle(stage: &Stage<'_>) {
    let program = stage.lab.program().display().to_string();
    let waited = stage
        .cluster
        .run("host1", &[&program, "crm_resource", "--wait"]);
    assert_eq!(waited.unwrap().code, 0);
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

fn host_settings_do_not_silence_addresses() {
    with_gate(&[NO_FENCING], |stage| {
        let run = |line: &str| shell(stage.lab, "host2", line);
        let saved = run("nft list ruleset");
        run("ip link set lo arp off");
        await_covered(stage, false);
        run("ip link set lo arp on");
        await_covered(stage, true);

        // A firewall reload brings back tables that the node no longer needs.
        let is_absent = || !run("nft list tables").lines().any(|it| saved.contains(it));
        stage
            .cluster
            .load("group both vip vip6 app\nprimitive app ocf:systole:Dummy\n")
            .unwrap();
        stage.cluster.wait("no gate", 30_000, is_absent).unwrap();
        run(&format!("nft -f - <<'RULES'\n{saved}\nRULES"));
        stage
            .cluster
            .wait("no old gate", 30_000, is_absent)
            .unwrap();
    });
}

/// The first verification records what later ones expect, so it must not accept damaged tables.
fn damage_before_the_first_verification_is_found() {
    if !crate::has_programs(&["nft"]) {
        return;
    }
    let (table, addresses) = (
        "systole_gate_800000",
        BTreeSet::from([Endpoint::Address(VIP.into())]),
    );
    let mut control = GateControl::open(GateTables::new(0, GateLease::Short)).unwrap();
    let mut is_found = |change: &str| {
        control.install(&addresses).unwrap();
        let nft = Command::new("/usr/sbin/nft").arg(change).status();
        assert!(nft.unwrap().success(), "{change}");
        control.is_damaged(&addresses, true).unwrap()
    };
    assert!(!is_found("add table other"));
    for damage in [
        format!("add table arp {table} {{ flags dormant; }}"),
        format!("add table inet {table} {{ flags dormant; }}"),
        format!("flush chain arp {table} output; add rule arp {table} output accept"),
        format!("flush chain arp {table} output; add rule arp {table} input counter"),
    ] {
        assert!(is_found(&damage), "{damage}");
    }
}

fn damaged_tables_are_restored() {
    with_gate(&[NO_FENCING], |stage| {
        let list = "nft list ruleset | sed 's/ expires [0-9ms]*//'";
        let rules = || shell(stage.lab, "host2", list);
        let complete = rules();
        // Operators save their rule set this way. No renewal may exceed the timers' timeout.
        assert_eq!(
            complete.matches("{ 0x00000000 timeout 10s }").count(),
            2,
            "{complete}"
        );
        let table = complete.split_whitespace().nth(2).unwrap();
        for damage in [
            format!("delete table arp {table}"),
            format!("flush chain inet {table} prerouting"),
            format!("flush set arp {table} ipv4"),
            format!("delete element inet {table} ipv6 {{ {VIP6} }}"),
            format!("add element inet {table} ipv4 {{ 192.0.2.9 }}"),
            format!("flush set inet {table} open; add element inet {table} open {{ 0 }}"),
            format!("flush chain arp {table} output; add rule arp {table} output accept"),
            format!("add table arp {table} {{ flags dormant; }}"),
        ] {
            shell(stage.lab, "host2", &format!("nft '{damage}'"));
            stage
                .cluster
                .wait(&damage, 30_000, || rules() == complete)
                .unwrap();
            await_covered(stage, true);
        }
        let handles = || {
            shell(
                stage.lab,
                "host2",
                "nft --handle list ruleset | grep ^table",
            )
        };
        let before = handles();
        shell(
            stage.lab,
            "host2",
            "nft add table other; sleep 1; nft delete table other; sleep 1",
        );
        assert_eq!(handles(), before, "another table is no damage");
        shell(
            stage.lab,
            "host2",
            "nft list ruleset | nft --check --file -",
        );
    });
}

fn new_guard_takes_over_the_tables() {
    with_gate(&[NO_FENCING, ADDRESS_LEASE], |stage| {
        await_recorded_lease(stage, 900);
        let answers_for_two_seconds = || {
            let until = Instant::now() + Duration::from_secs(2);
            while Instant::now() < until {
                assert_eq!(local_answers(stage), [true; 2]);
            }
        };
        // Outside an upgrade, the daemon starts at most one guard in that time.
        answers_for_two_seconds();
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
        answers_for_two_seconds();
        await_covered(stage, true);
        assert_eq!(handles(), tables, "the tables were recreated");
    });
}

fn hung_guard_is_replaced() {
    // The lease that the guard knows ends before it is replaced.
    with_gate(&[NO_FENCING, "property node-loss-timeout=2s\n"], |stage| {
        let guard = shell(stage.lab, "host2", "pgrep -of '[g]uard --dir'");
        let run = |line: &str| shell(stage.lab, "host2", &line.replace("PID", guard.trim()));
        run("kill -STOP PID");
        let is_gone = || run("pgrep -f '[g]uard --dir' | grep -x PID; true").is_empty();
        stage.cluster.wait("its end", 30_000, is_gone).unwrap();
        let answers = || local_answers(stage) == [true; 2];
        stage
            .cluster
            .wait("the addresses", 60_000, answers)
            .unwrap();
        stage.cluster.check_daemons().unwrap();
        stage.never_twice();
    });
}

/// Leaves a slow machine enough time before suspended addresses are removed.
const LONG_RUN_LEASE: &str = "property node-loss-timeout=8s\n";
const HOSTS: [&str; 3] = ["host1", "host2", "host3"];

fn closed_gate_survives_edits() {
    with_gate(&[NO_FENCING, ADDRESS_LEASE, LONG_RUN_LEASE], |stage| {
        await_recorded_lease(stage, 900);
        let rules = || shell(stage.lab, "host2", "nft list ruleset");
        let table = rules().split_whitespace().nth(2).unwrap().to_owned();
        // A frozen daemon sends nothing that would wake the guard.
        stage.cluster.signal_daemon("host2", Signal::STOP).unwrap();
        let is_closed = || {
            let rules = rules();
            rules.contains(VIP6) && !rules.contains(" expires ")
        };
        stage.cluster.wait("the lapse", 30_000, is_closed).unwrap();
        for damage in [
            "flush ruleset",
            &format!("add element inet {table} open {{ 0 timeout 1h }}"),
        ] {
            shell(stage.lab, "host2", &format!("nft '{damage}'"));
            stage.cluster.wait(damage, 30_000, is_closed).unwrap();
        }
    });
}

fn late_renewal_reopens_the_gate() {
    with_gate(&[NO_FENCING, ADDRESS_LEASE, LONG_RUN_LEASE], |stage| {
        await_recorded_lease(stage, 900);
        let additions = || HOSTS.map(|host| stage.lab.address_holds(host, VIP).len());
        let before = additions();
        HOSTS
            .iter()
            .for_each(|host| stage.lab.cut_from_hosts(host).unwrap());
        let is_closed = || local_answers(stage) == [false; 2];
        stage.cluster.wait("the lapse", 30_000, is_closed).unwrap();
        for host in ["host2", "host1"] {
            stage.lab.heal(host).unwrap();
        }
        let is_open = || local_answers(stage) == [true; 2];
        stage.cluster.wait("the renewal", 30_000, is_open).unwrap();
        // Any earlier, it could reach host1 before the holder does, and form a majority without it.
        stage.lab.heal("host3").unwrap();
        stage.cluster.await_all_online(60_000).unwrap();
        assert_eq!(stage.active(), "host2");
        assert_eq!(additions(), before, "the address was started again");
    });
}

fn returning_node_leaves_a_moved_address_alone() {
    let sticky = "rsc_defaults resource-stickiness=100\n";
    with_gate(
        &[NO_FENCING, ADDRESS_LEASE, LONG_RUN_LEASE, sticky],
        |stage| {
            await_recorded_lease(stage, 900);
            let fault_us = boot_us();
            stage.lab.cut_from_hosts("host2").unwrap();
            stage.taken_over(fault_us, "host2");
            let additions = || HOSTS.map(|host| stage.lab.address_holds(host, VIP).len());
            let before = additions();
            stage.lab.heal("host2").unwrap();
            let is_removed = || !holds(stage, "host2", VIP);
            stage
                .cluster
                .wait("the removal", 30_000, is_removed)
                .unwrap();
            stage.cluster.await_all_online(60_000).unwrap();
            await_idle(stage);
            assert_eq!(additions(), before, "the address was started again");
            let record = stage.prober.record();
            assert_eq!(
                record.count_conflicts(),
                0,
                "{}",
                record.describe_host_changes()
            );
        },
    );
}

fn suspended_master_notifies_backup() {
    let notifier = r#"primitive state ocf:systole:notify \
        params addresses="10.77.0.100%eth0 2001:db8::100" \
        on_master="cp /proc/sys/kernel/hostname /run/state" \
        on_backup="cp /proc/net/fib_trie /run/state" op monitor interval=300ms
clone states state
"#;
    with_gate(
        &[NO_FENCING, ADDRESS_LEASE, LONG_RUN_LEASE, notifier],
        |stage| {
            await_recorded_lease(stage, 900);
            await_idle(stage);
            let state_has = |text| shell(stage.lab, "host2", "cat /run/state; true").contains(text);
            stage
                .cluster
                .wait("MASTER", 30_000, || state_has("host2"))
                .unwrap();
            stage.lab.cut_from_hosts("host2").unwrap();
            stage
                .cluster
                .wait("BACKUP", 30_000, || state_has("127.0.0.1"))
                .unwrap();
            let log = std::fs::read_to_string(stage.lab.log("host2", "daemon")).unwrap();
            assert!(
                state_has("10.77.0.100"),
                "BACKUP waited for the removal:\n{log}"
            );
        },
    );
}
