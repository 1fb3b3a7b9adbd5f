//! Faults that would prevent a failover are reported beforehand, and commands heed them.

use rustix::process::Signal;

use crate::balance::shell;
use crate::blocked_ports::{block, with_firewall};
use crate::cluster::{Stage, on_stage_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    ("readiness::closed_port_is_named", || {
        with_firewall(closed_port_is_named)
    }),
    ("readiness::mistakes_are_named", || {
        on_stage_of(3, false, mistakes_are_named)
    }),
    ("readiness::stopped_node_changes_address", || {
        on_stage_of(3, false, stopped_node_changes_address)
    }),
    ("readiness::old_cluster_prevents_a_start", || {
        on_stage_of(3, false, old_cluster_prevents_a_start)
    }),
];

/// Runs a command line, and checks its exit code and a part of its output.
#[track_caller]
fn expect(stage: &Stage<'_>, host: &str, line: &str, code: i32, text: &str) {
    let output = stage.cluster.run(host, &["sh", "-c", line]).unwrap();
    let printed = output.out + &output.err;
    assert!(
        output.code == code && printed.contains(text),
        "{line}: exit {}: {printed}",
        output.code
    );
}

fn await_status(stage: &Stage<'_>, host: &str, what: &str, holds: impl Fn(&str) -> bool) {
    let is_shown = || {
        stage
            .cluster
            .crm(host, &["status"])
            .is_ok_and(|it| holds(&it))
    };
    stage.cluster.wait(what, 60_000, is_shown).unwrap();
}

fn closed_port_is_named(stage: &Stage<'_>) {
    let active = stage.active();
    expect(stage, &active, "systole stop --dry-run", 0, "safely");
    block(stage, "host3", "input", "udp dport 5406");
    let port = format!("UDP {}:5406", stage.lab.ip("host3"));
    await_status(stage, "host1", "the port", |it| it.contains(&port));
    shell(stage.lab, "host3", "nft delete table inet blocked");
    stage.cluster.run("host1", &["crm", "doctor"]).unwrap();
    await_status(stage, "host1", "the repair", |it| !it.contains("5406"));
    assert_eq!(stage.active(), active);
}

fn mistakes_are_named(stage: &Stage<'_>) {
    stage.cluster.await_level(60_000).unwrap();
    let active = stage.active();
    let own = stage.lab.ip("host2").to_string();
    for (address, cause) in [
        ("10.77.0.300", "cannot start"),
        (&own, "address of node host2"),
        ("10.77.0.100", "both have the address"),
        ("10.77.0.101 op stop timeout=20ms", "only 20 ms"),
        (
            &format!("10.77.0.101 op monitor interval=9s health-check=tcp://{own}:1"),
            "always tests node host2",
        ),
        (
            "10.77.0.101; echo primitive p ocf:systole:process command=/bin/sleep user=nobdy",
            "nobdy",
        ),
        (
            "10.77.0.101; echo location l bad rule -inf: defined \\#uname",
            "would not start",
        ),
    ] {
        let line = format!(
            "(crm configure show; echo primitive bad ocf:systole:IPaddr2 params ip={address}) >/run/new.crm; \
             ! crm apply -f /run/new.crm --safe --yes"
        );
        expect(stage, &active, &line, 0, cause);
    }

    for command in [
        format!("crm -F resource param vip set ip {own}"),
        format!("systole crm_resource -r vip -p ip -v {own}"),
        format!("crm -F configure primitive bad ocf:heartbeat:IPaddr2 params ip={own}"),
        format!(
            "crm -F configure primitive bad ocf:systole:Addresses params addresses=10.77.0.101,{own}/24"
        ),
        format!(
            "systole cibadmin -Q | sed s/10.77.0.100/{own}/ | systole cibadmin --replace --xml-pipe"
        ),
    ] {
        expect(
            stage,
            &active,
            &format!("! ({command})"),
            0,
            "nothing was changed",
        );
    }

    for (setting, cause) in [
        ("pcmk_reboot_action=of", "does not offer"),
        ("pcmk_reboot_action=on", "without fencing"),
        (
            "pcmk_host_map=host2:host3 pcmk_host_list=host3",
            "the same plug",
        ),
    ] {
        let line =
            format!("crm configure show | sed 's/hook=/{setting} &/' | crm apply -f - --safe");
        expect(stage, &active, &format!("! {line}"), 0, cause);
    }

    // Only the active node has this interface.
    shell(
        stage.lab,
        &active,
        "ip link add only up type veth peer name end; ip link set end up",
    );
    let resource =
        "primitive local ocf:systole:IPaddr2 params ip=10.99.0.1 cidr_netmask=24 nic=only";
    let line = format!("crm -w configure {resource}");
    expect(stage, &active, &line, 0, "there is no interface only");
    expect(
        stage,
        &active,
        "systole stop --safe",
        107,
        "local would be down",
    );
    for line in [
        "crm node standby --safe".into(),
        format!("crm resource ban local {active} --safe"),
    ] {
        expect(stage, &active, &line, 107, "interface only");
    }
    stage.cluster.check_daemons().unwrap();

    stage.cluster.signal_daemon(&active, Signal::USR2).unwrap();
    let line = "for n in $(seq 40); do cibadmin -Q -o nodes || exit; done";
    let tools = stage.lab.disk(&active).join("tools");
    std::thread::scope(|scope| {
        scope.spawn(|| {
            expect(
                stage,
                &active,
                &format!("PATH={}:$PATH; {line}", tools.display()),
                0,
                "host1",
            )
        });
        let daemon = stage.cluster.daemon(&active).unwrap();
        if stage
            .lab
            .wait_for_exit(&daemon, std::time::Duration::from_secs(10))
            .is_ok()
        {
            stage.cluster.start_daemon(&active).unwrap();
        }
    });
}

fn stopped_node_changes_address(stage: &Stage<'_>) {
    stage.cluster.await_level(60_000).unwrap();
    let set = "systole set-address 10.77.0.33";
    expect(stage, "host3", set, 107, "the daemon is running");
    expect(stage, "host3", "systole stop --safe", 0, "");
    let is_unsafe = || {
        stage
            .cluster
            .run("host2", &["systole", "stop", "-n"])
            .unwrap()
            .err
            .contains("quorum")
    };
    assert!(is_unsafe());
    expect(stage, "host3", set, 78, "10.77.0.33");
    let old = stage.lab.ip("host3");
    shell(
        stage.lab,
        "host3",
        &format!("ip address delete {old}/24 dev eth0; ip address add 10.77.0.33/24 dev eth0"),
    );
    expect(stage, "host3", set, 0, "saved");
    expect(
        stage,
        "host1",
        "crm cluster set-address host3 10.77.0.33 --force",
        0,
        "",
    );
    stage.cluster.start_daemon("host3").unwrap();
    stage.cluster.await_all_online(60_000).unwrap();
}

fn old_cluster_prevents_a_start(stage: &Stage<'_>) {
    expect(stage, "host3", "systole stop", 0, "");
    stage.lab.cut("host3").unwrap();
    expect(stage, "host3", "systole force-quorum --yes", 0, "");
    stage.lab.heal("host3").unwrap();
    stage.cluster.start_daemon("host3").unwrap();
    await_status(stage, "host3", "the new cluster", |it| {
        it.contains("with quorum")
    });
    expect(
        stage,
        "host3",
        "! crm cluster start --all",
        0,
        "daemon of the old cluster",
    );
    stage.never_twice();
}
