//! `systole keepalived` without a daemon or systemd, as controllers and containers run it.

use std::net::Ipv4Addr;
use std::time::Duration;

use systole_lab::lab::{CLIENT, Lab, Output};

use crate::cluster::lab_of;
use crate::wait::until_within;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "pair_process::probe_needs_an_answer_of_the_master",
        probe_needs_an_answer_of_the_master,
    ),
    (
        "pair_process::addresses_are_permanent_and_guarded",
        addresses_are_permanent_and_guarded,
    ),
    (
        "pair_process::weighted_check_delays_no_election",
        weighted_check_delays_no_election,
    ),
    (
        "pair_process::runs_without_instances",
        runs_without_instances,
    ),
    (
        "pair_process::check_outlasts_its_user",
        check_outlasts_its_user,
    ),
    (
        "pair_process::instance_names_tell_processes_apart",
        instance_names_tell_processes_apart,
    ),
    (
        "pair_process::is_the_first_process_of_a_container",
        is_the_first_process_of_a_container,
    ),
    (
        "pair_process::addresses_have_their_options",
        addresses_have_their_options,
    ),
    (
        "pair_process::unicast_needs_no_interface",
        unicast_needs_no_interface,
    ),
    (
        "pair_process::password_follows_the_quotes_of_the_peer",
        password_follows_the_quotes_of_the_peer,
    ),
];

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
/// Longer than the master-down interval of [`instance`].
const ELECTION: Duration = Duration::from_secs(2);
const START: &str = "systole keepalived -f /run/k.conf";

/// Returns an instance with these further lines.
fn instance(more: &str) -> String {
    format!(
        "vrrp_instance A {{\ninterface eth0\nvirtual_router_id 51\nversion 3\nadvert_int 0.3\n\
         @host1 priority 150\nvirtual_ipaddress {{\n{VIP}/24\n}}\n{more}\n}}\n"
    )
}

fn run(lab: &Lab, host: &str, line: &str) -> Output {
    let env = [
        (
            "PATH",
            format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", lab.bin().display()),
        ),
        ("SYSTOLE_DIR", "/run/node".to_owned()),
    ];
    lab.run(host, &["sh", "-c", line], &env, Duration::from_secs(30))
        .unwrap()
}

fn shell(lab: &Lab, host: &str, line: &str) -> String {
    let output = run(lab, host, line);
    assert_eq!(output.code, 0, "{line} on {host}: {output:?}");
    output.out
}

fn write(lab: &Lab, host: &str, conf: &str) {
    shell(
        lab,
        host,
        &format!("cat > /run/k.conf <<'END'\n{conf}\nEND"),
    );
}

fn start(lab: &Lab, host: &str, conf: &str) {
    write(lab, host, conf);
    shell(lab, host, START);
}

/// Starts the process with the options that `systole pair` saves.
fn start_probing(lab: &Lab, host: &str, conf: &str) {
    shell(
        lab,
        host,
        r#"mkdir -p /run/node; echo '{"file": "/run/k.conf"}' > /run/node/pair.json"#,
    );
    start(lab, host, conf);
}

fn await_holders(lab: &Lab, hosts: &[&str]) {
    let what = format!("the address is on {hosts:?}");
    until_within(&what, Duration::from_secs(15), || lab.holders(VIP) == hosts);
}

fn probe_needs_an_answer_of_the_master() {
    if !crate::has_programs(&["ip", "nft"]) {
        return;
    }
    let lab = lab_of(2, false);
    let drop = |host, rule: &str| {
        let chain = "add table ip t; add chain ip t c { type filter hook input priority 0; }";
        shell(
            &lab,
            host,
            &format!("nft '{chain}; add rule ip t c {rule} drop'"),
        );
    };
    // The backup never hears an advert, and the master answers no ping.
    drop("host1", "ip protocol icmp");
    drop("host2", "ip protocol 112");
    start_probing(&lab, "host1", &instance(""));
    await_holders(&lab, &["host1"]);
    start_probing(&lab, "host2", &instance(""));
    std::thread::sleep(2 * ELECTION);
    assert_eq!(lab.address_holds("host2", VIP), []);

    // Like a cache, the client answers ARP for both addresses of the dead master, and nothing else.
    shell(&lab, "host2", "nft delete table ip t");
    std::thread::sleep(ELECTION);
    drop(CLIENT, "ip protocol icmp");
    shell(
        &lab,
        CLIENT,
        &format!("ip address add {VIP}/32 dev lo; ip address add 10.77.0.1/32 dev lo"),
    );
    lab.crash("host1").unwrap();
    until_within("the takeover", Duration::from_secs(15), || {
        !lab.address_holds("host2", VIP).is_empty()
    });
}

fn addresses_are_permanent_and_guarded() {
    const PROCESS: &str = "$(cat /run/keepalived.pid)";
    const GUARD: &str = "$(pgrep -f '[a]gent vrrp guard')";
    if !crate::has_programs(&["ip", "pgrep"]) {
        return;
    }
    let lab = lab_of(1, false);
    let sh = |line: &str| shell(&lab, "host1", line);
    start(&lab, "host1", &instance(""));
    await_holders(&lab, &["host1"]);
    assert!(!sh("ip -4 address").contains("dynamic"));
    assert_eq!(sh("timeout 3 ip -4 monitor address; true"), "");

    // A guard that is killed is replaced, and its successor ends the addresses of a hung process.
    sh(&format!("kill -9 {GUARD}; sleep 1; kill -STOP {PROCESS}"));
    await_holders(&lab, &[]);
    sh(&format!("kill -CONT {PROCESS}"));
    await_holders(&lab, &["host1"]);
    sh("pkill -9 -f '[k]eepalived'; true");
    await_holders(&lab, &[]);

    // If both are killed, the unit's last command or the next start removes the addresses.
    for next in [
        format!("{START} --clean-up"),
        format!("sed -i s/0.100/0.101/ /run/k.conf; {START}"),
    ] {
        sh(START);
        await_holders(&lab, &["host1"]);
        sh(&format!(
            "sleep 1; kill -9 {PROCESS} {GUARD}; flock /run/keepalived.systole true"
        ));
        assert_eq!(lab.holders(VIP), ["host1"]);
        sh(&next);
        await_holders(&lab, &[]);
    }
}

fn weighted_check_delays_no_election() {
    let lab = lab_of(1, false);
    let check = "vrrp_script slow {\nscript \"/bin/sleep 50\"\ninterval 60\nweight -5\n}\n";
    start(
        &lab,
        "host1",
        &(check.to_owned() + &instance("track_script {\nslow\n}")),
    );
    await_holders(&lab, &["host1"]);
}

fn runs_without_instances() {
    let lab = lab_of(1, false);
    start(&lab, "host1", "global_defs {\n}");
    shell(&lab, "host1", &format!("{START} --config-test"));
    let scripts = "notify_fault \"/usr/bin/touch /run/fault\"\nnotify \"/bin/sh -c 'touch /run/$3' sh\"\nnotify /bin/true";
    for (conf, holders) in [(instance(scripts), &["host1"][..]), (String::new(), &[])] {
        write(&lab, "host1", &conf);
        shell(&lab, "host1", "kill -HUP $(cat /run/keepalived.pid)");
        await_holders(&lab, holders);
    }
    shell(
        &lab,
        "host1",
        "until [ -e /run/FAULT ]; do sleep 0.1; done; test ! -e /run/fault",
    );
}

fn check_outlasts_its_user() {
    let lab = lab_of(1, false);
    let check =
        "vrrp_script ok {\nscript \"/usr/bin/test ! -e /run/sick\"\nuser monitor\ntimeout 9\n}\n";
    write(
        &lab,
        "host1",
        &(check.to_owned() + &instance("track_script {\nok\n}")),
    );
    let users = "echo monitor:x:0:0::/:/bin/sh > /run/passwd; mount --bind /run/passwd /etc/passwd";
    shell(
        &lab,
        "host1",
        &format!("unshare -m sh -c '{users} && {START}'"),
    );
    await_holders(&lab, &["host1"]);
    shell(&lab, "host1", ": > /run/passwd; sleep 3");
    assert_eq!(lab.holders(VIP), ["host1"]);
    shell(&lab, "host1", "touch /run/sick");
    await_holders(&lab, &[]);
}

fn instance_names_tell_processes_apart() {
    let lab = lab_of(1, false);
    let other = instance("").replace("51", "52").replace("0.100", "0.101");
    write(&lab, "host1", &other);
    shell(
        &lab,
        "host1",
        "mv /run/k.conf /run/other.conf; systole keepalived -f /run/other.conf",
    );
    shell(&lab, "host1", "systole keepalived -f /run/other.conf");
    write(&lab, "host1", &instance(""));
    assert_eq!(run(&lab, "host1", START).code, 1, "nothing was started");

    start(&lab, "host1", &format!("instance blue\n{}", instance("")));
    await_holders(&lab, &["host1"]);
    let refusal = run(
        &lab,
        "host1",
        &format!("echo }} >> /run/k.conf; {START} --reload"),
    );
    assert!(refusal.err.contains("unmatched }"), "{refusal:?}");
    shell(
        &lab,
        "host1",
        "kill $(cat /run/keepalived/keepalived_blue.pid)",
    );
    await_holders(&lab, &[]);
    assert_eq!(lab.holders([10, 77, 0, 101].into()), ["host1"]);
}

fn is_the_first_process_of_a_container() {
    if !crate::has_programs(&["pgrep", "unshare"]) {
        return;
    }
    let lab = lab_of(1, false);
    let sh = |line: &str| shell(&lab, "host1", line);
    let check = "vrrp_script orphans {\nscript \"/bin/sh -c 'sleep 0.1 & true'\"\n}\n";
    write(&lab, "host1", check);
    let container = format!("unshare --pid --fork --mount-proc {START}");
    sh(&format!(
        "(setsid {container}; echo $? > /run/status) > /run/log 2>&1 &"
    ));
    sh("until [ -e /run/keepalived.pid ]; do sleep 0.1; done");
    let init = sh("pgrep -P $(pgrep -x unshare)");
    let init = init.trim();
    write(
        &lab,
        "host1",
        &(check.to_owned() + &instance("track_script {\norphans\n}")),
    );
    sh(&format!("kill -HUP {init}"));
    await_holders(&lab, &["host1"]);
    let zombies = sh(&format!("sleep 3; pgrep -c -r Z -P {init}; true"));
    assert!(zombies.trim().parse::<u32>().unwrap() < 2, "{zombies}");

    // The guard ends with the container, so the first process removes the address.
    sh(&format!(
        "pkill -9 -x keepalived -P {init}; until [ -s /run/status ]; do sleep 0.1; done"
    ));
    assert_eq!(sh("cat /run/status"), "137\n");
    await_holders(&lab, &[]);
}

/// The expected lines are those of keepalived 2.2.7 and 2.3.3.
fn addresses_have_their_options() {
    let lab = lab_of(1, false);
    let cases = [
        ("10.5.0.1/24 label foo", "10.5.0.1/24 scope global foo"),
        (
            "10.6.0.1/24 dev lo label eth0:2 scope link",
            "10.6.0.1/24 scope link eth0:2",
        ),
        (
            "10.7.0.1/24 brd +",
            "10.7.0.1/24 brd 10.7.0.255 scope global eth0",
        ),
        (
            "10.8.0.1 peer 10.3.0.2 scope host",
            "10.8.0.1 peer 10.3.0.2/32 scope host eth0",
        ),
    ];
    let lines = cases.map(|it| it.0).join("\n");
    start(
        &lab,
        "host1",
        &instance(&format!("virtual_ipaddress_excluded {{\n{lines}\n}}")),
    );
    shell(&lab, "host1", &format!("{START} --config-test"));
    let count = || {
        let found = shell(&lab, "host1", "ip -4 address");
        cases.iter().filter(|it| found.contains(it.1)).count()
    };
    until_within("all addresses", Duration::from_secs(15), || {
        count() == cases.len()
    });
    shell(&lab, "host1", "kill $(cat /run/keepalived.pid)");
    until_within("their removal", Duration::from_secs(15), || count() == 0);
}

/// Neither host sends from the address that its peer lists.
fn unicast_needs_no_interface() {
    let lab = lab_of(2, false);
    let peers = "unicast_peer {\n@host1 10.77.0.202\n@host2 10.77.0.201\n}";
    let conf = instance(peers).replace("interface eth0\n", "");
    for (host, number) in [("host1", 201), ("host2", 202)] {
        shell(
            &lab,
            host,
            &format!("ip address add 10.77.0.{number}/24 dev eth0"),
        );
    }
    start(&lab, "host1", &conf);
    await_holders(&lab, &["host1"]);
    start(&lab, "host2", &conf);
    shell(
        &lab,
        "host2",
        &format!("{START} --config-test && {START} --reload"),
    );
    std::thread::sleep(ELECTION);
    assert_eq!(lab.address_holds("host2", VIP), []);
    lab.crash("host1").unwrap();
    await_holders(&lab, &["host2"]);
}

/// host1 is the preferred master, and sends its password without quotes as `ea75f568` does.
fn password_follows_the_quotes_of_the_peer() {
    let lab = lab_of(2, false);
    let conf = |password: &str| {
        instance(&format!(
            "authentication {{\nauth_type PASS\nauth_pass {password}\n}}"
        ))
        .replace("version 3\nadvert_int 0.3\n", "")
    };
    start(&lab, "host2", &conf("'morethaneight'"));
    await_holders(&lab, &["host2"]);
    start(&lab, "host1", &conf("morethaneight"));
    await_holders(&lab, &["host1"]);
    // Now host2 must be heard in turn.
    write(
        &lab,
        "host1",
        &conf("morethaneight").replace("priority 150", "priority 50"),
    );
    shell(&lab, "host1", &format!("{START} --reload"));
    await_holders(&lab, &["host2"]);
}
