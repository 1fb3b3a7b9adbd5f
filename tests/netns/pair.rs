//! Pair mode (`systole pair`): two one-node clusters that replace two keepalived hosts. Observed by a
//! client that probes every 5 ms, and by the kernels' record of which host holds the address.

use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use rustix::process::Signal;
use systole_host::clock::boot_us;
use systole_lab::cluster::{Cluster, Prober};
use systole_lab::lab::{CLIENT, Lab, Output};
use systole_lab::prober::ProbeReply;

use crate::cluster::lab_of;
use crate::vrrp::{has_partner, keepalived, shell};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "pair::address_returns_to_a_recreated_interface",
        recreated_interface,
    ),
    ("pair::replaces_keepalived", replaces_keepalived),
    ("pair::restores_keepalived", restores_keepalived),
    ("pair::survives_either_host", survives_either_host),
    ("pair::follows_checks_and_links", follows_checks_and_links),
    ("pair::heals_a_partition", heals_a_partition),
    ("pair::needs_no_daemon", needs_no_daemon),
    ("pair::reloads_in_place", reloads_in_place),
    ("pair::starts_from_nothing", starts_from_nothing),
    ("pair::matches_keepalived", matches_keepalived),
    (
        "pair::takes_over_from_vrrp_resources",
        takes_over_from_vrrp_resources,
    ),
    ("pair::refuses_data", refuses_data),
    ("pair::gains_a_witness", gains_a_witness),
    ("pair::is_offered_to_two_voters", is_offered_to_two_voters),
];

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
const HOSTS: [&str; 2] = ["host1", "host2"];
const UNSAFE: i32 = 107;
/// The longest gap that a client may see. It leaves room for a busy machine, but is shorter than
/// keepalived's usual failover.
const GAP_MS: f64 = 3000.0;
/// Short adverts keep the scenarios short, with enough margin for a busy machine.
const FAST: &str = "version 3\n advert_int 0.3";

/// Returns the scenario's name, for use in resource names. Concurrent labs share the cgroups of
/// resources with the same name, so one scenario's guard would kill the processes of another.
fn scenario() -> String {
    std::env::var(crate::runner::SCENARIO)
        .unwrap()
        .replace("pair::", "")
}

/// Returns one keepalived.conf for both hosts. `/run/sick` fails the check, and `/run/weak` lowers
/// the priority.
fn conf(lab: &Lab, more: &str) -> String {
    let name = scenario();
    let notify = script(lab, "notify", "echo \"$3\" >> /run/notified");
    format!(
        "vrrp_script sick_{name} {{\n script \"/usr/bin/test ! -e /run/sick\"\n interval 1\n timeout 5\n}}\n\
         vrrp_script weak_{name} {{\n script \"/usr/bin/test ! -e /run/weak\"\n interval 1\n timeout 5\n weight -60\n}}\n\
         vrrp_instance {name} {{\n interface eth0\n virtual_router_id 51\n@host1 priority 150\n@host2 priority 100\n \
         {more}\n virtual_ipaddress {{\n {VIP}/24\n }}\n track_script {{\n sick_{name}\n weak_{name}\n }}\n notify {notify}\n}}\n"
    )
}

/// Creates a shell script in the `PATH` of the tools, and returns its path.
fn script(lab: &Lab, name: &str, text: &str) -> String {
    let path = lab.bin().join(name);
    std::fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
    path.display().to_string()
}

/// Two hosts with a one-node cluster each, and a client.
struct Pair<'a> {
    lab: &'a Lab,
    /// Runs the daemons and tools.
    nodes: Cluster<'a>,
    client: Prober<'a>,
    file: String,
}

impl<'a> Pair<'a> {
    /// Runs `systole init` on both hosts.
    fn init(lab: &'a Lab, conf: &str) -> Self {
        Self::init_with_profile(lab, conf, None)
    }

    fn init_with_profile(lab: &'a Lab, conf: &str, profile: Option<&str>) -> Self {
        let nodes = Cluster::bootstrap_at(lab, profile, |_| Vec::new()).unwrap();
        for host in HOSTS {
            nodes.systole(host, &["init"]).unwrap();
            nodes.start_daemon(host).unwrap();
        }
        Self::with_nodes(nodes, conf)
    }

    fn with_nodes(nodes: Cluster<'a>, conf: &str) -> Self {
        let lab = nodes.lab;
        let file = lab.dir().join("keepalived.conf").display().to_string();
        std::fs::write(&file, conf).unwrap();
        let client = Prober::start(lab, VIP).unwrap();
        Self {
            lab,
            nodes,
            client,
            file,
        }
    }

    fn start(lab: &'a Lab) -> Self {
        Self::init(lab, &conf(lab, FAST)).take_over()
    }

    /// Runs `systole pair` on both hosts, and waits until host1 is master.
    fn take_over(self) -> Self {
        for host in HOSTS {
            self.succeeds(host, "systole pair FILE");
        }
        self.await_master("host1");
        self
    }

    /// Runs a shell command with the tools' environment. `FILE` stands for the keepalived.conf.
    fn run(&self, host: &str, line: &str) -> Output {
        let line = line.replace("FILE", &self.file);
        self.nodes.run(host, &["sh", "-c", &line]).unwrap()
    }

    fn succeeds(&self, host: &str, line: &str) -> String {
        let output = self.run(host, line);
        assert_eq!(output.code, 0, "{line} on {host}: {output:?}");
        output.out
    }

    fn fails(&self, host: &str, line: &str, code: i32, reason: &str) {
        let output = self.run(host, line);
        assert!(
            output.code == code && output.err.contains(reason),
            "{line} on {host}: {output:?}"
        );
    }

    fn wait(&self, what: &str, condition: impl Fn() -> bool) {
        let result = self.nodes.wait(what, 30_000, condition);
        result.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Waits until the client's replies come from `host`, and no other kernel has the address.
    fn await_master(&self, host: &str) {
        let since_us = boot_us();
        self.wait(&format!("{host} to be the only master"), || {
            let is_reply = |it: &ProbeReply| it.at_us > since_us && it.who == host;
            self.lab.holders(VIP) == [host]
                && self.client.record().answers.last().is_some_and(is_reply)
        });
    }

    fn await_status(&self, host: &str, text: &str) {
        self.wait(&format!("`{text}` in the status of {host}"), || {
            std::thread::sleep(Duration::from_millis(100));
            self.run(host, "crm status").out.contains(text)
        });
    }

    /// Waits until the last state passed to the notify script is `state`.
    fn await_notified(&self, host: &str, state: &str) {
        self.wait(&format!("the notification {state} on {host}"), || {
            self.run(host, "tail -n 1 /run/notified").out.trim() == state
        });
    }

    /// Causes an event, waits until `master` serves, and checks the longest gap that the client saw.
    fn expect(&self, event: &str, master: &str, limit_ms: f64, act: impl FnOnce()) {
        let since_us = boot_us();
        act();
        self.await_master(master);
        let gap_ms = self.client.record().longest_gap(since_us, boot_us()).ms();
        println!("pair: {event}: {master} answers, after a gap of {gap_ms:.0} ms");
        assert!(gap_ms < limit_ms, "{event}: a gap of {gap_ms} ms");
    }

    /// Causes an event on host2, and checks that host1 holds the address throughout.
    fn expect_no_effect(&self, event: &str, act: impl FnOnce()) {
        let holds = self.lab.address_holds("host1", VIP);
        self.expect(event, "host1", GAP_MS, || {
            act();
            // Longer than the master down interval, and than a cluster takes to drop an address.
            std::thread::sleep(Duration::from_secs(2));
        });
        assert_eq!(self.lab.address_holds("host1", VIP), holds, "{event}");
    }

    fn boot(&self, host: &str) {
        self.lab.boot(host).unwrap();
        self.nodes.start_daemon(host).unwrap();
    }
}

/// host1 runs keepalived under a mock systemd, host2 without systemd.
fn replaces_keepalived() {
    if !has_partner() {
        return;
    }
    let lab = lab_of(2, false);
    let conf = conf(&lab, "advert_int 1");
    let master = keepalived(&lab, "host1", &conf);
    let backup = keepalived(&lab, "host2", &conf);
    let systemctl = "echo \"$1\" >> /run/systemctl.log\ncase $1 in\n\
         stop) kill \"$(cat /run/keepalived.pid)\"; while [ -e /run/keepalived.pid ]; do sleep 0.02; done ;;\n\
         is-active) [ -e /run/keepalived.pid ] ;;\nesac";
    script(&lab, "systemctl", systemctl);
    shell(&lab, "host1", "mkdir -p /run/systemd/system");
    crate::wait::until_within("keepalived is master", Duration::from_secs(15), || {
        lab.holders(VIP) == ["host1"]
    });
    let pair = Pair::init(&lab, &conf);
    pair.await_master("host1");

    // A file that would not work is rejected while keepalived still runs.
    let edited = |edit: &str| format!("sed '{edit}' FILE > /run/edited; systole pair /run/edited");
    pair.fails(
        "host2",
        &edited("s/advert_int 1/use_ipvlan/"),
        UNSAFE,
        "--force",
    );
    pair.fails(
        "host2",
        &edited("s/advert_int 1/version 3\\nadvert_int 50/"),
        78,
        "advert_int",
    );
    assert!(lab.is_running(&backup));

    pair.expect_no_effect("the backup is replaced", || {
        pair.succeeds("host2", "systole pair FILE");
        pair.await_status("host2", "backup of 10.77.0.1");
    });
    pair.expect("the master is replaced", "host1", GAP_MS, || {
        pair.succeeds("host1", "systole pair FILE");
    });
    assert!(!lab.is_running(&master) && !lab.is_running(&backup));
    let calls = shell(&lab, "host1", "cat /run/systemctl.log");
    assert!(calls.ends_with("disable\nstop\n"), "{calls}");

    // Repeating the command works like a reload.
    pair.expect("the priority is lowered", "host2", GAP_MS, || {
        pair.succeeds("host1", &edited("s/priority 150/priority 50/"));
    });
}

/// If the speaker does not start, the configuration and keepalived's unit are put back.
fn restores_keepalived() {
    let lab = lab_of(2, false);
    let pair = Pair::init(&lab, &conf(&lab, FAST));
    script(&lab, "systemctl", "echo \"$1\" >> /run/systemctl.log");
    pair.await_status("host1", "Online: [ host1 ]");
    pair.succeeds(
        "host1",
        "mkdir -p /run/systemd/system && crm node standby host1",
    );
    let before = pair.succeeds("host1", "crm configure show");
    pair.fails("host1", "systole pair FILE", 1, "-vrrp was not started");
    pair.succeeds("host1", "test ! -e /run/systemctl.log");
    assert_eq!(pair.succeeds("host1", "crm configure show"), before);
    // The process cannot listen there.
    pair.succeeds(
        "host1",
        "crm -w node online host1 && mkdir -p /run/keepalived.systole/socket",
    );
    let before = pair.succeeds("host1", "crm configure show");
    pair.fails("host1", "systole pair FILE", 1, "did not start");
    assert_eq!(pair.succeeds("host1", "crm configure show"), before);
    let calls = shell(&lab, "host1", "cat /run/systemctl.log");
    assert!(calls.ends_with("disable\nstop\nenable\nstart\n"), "{calls}");
}

fn survives_either_host() {
    let lab = lab_of(2, false);
    let pair = Pair::start(&lab);
    let stop = |host| drop(pair.succeeds(host, "systole stop"));
    pair.expect_no_effect("the backup is stopped", || stop("host2"));
    pair.nodes.start_daemon("host2").unwrap();
    pair.await_status("host2", "backup of 10.77.0.1");
    pair.expect("the master is stopped", "host2", GAP_MS, || stop("host1"));
    pair.await_notified("host1", "STOP");
    let start = || pair.nodes.start_daemon("host1").unwrap();
    pair.expect("the master is started", "host1", GAP_MS, start);
    pair.expect_no_effect("the backup is lost", || lab.crash("host2").unwrap());

    lab.crash("host1").unwrap();
    pair.expect("the backup boots alone", "host2", 30_000.0, || {
        pair.boot("host2")
    });
    pair.expect("the master boots", "host1", GAP_MS, || pair.boot("host1"));
    pair.expect("the master is lost", "host2", GAP_MS, || {
        lab.crash("host1").unwrap()
    });
    pair.await_notified("host2", "MASTER");
}

fn follows_checks_and_links() {
    let lab = lab_of(2, false);
    let pair = Pair::start(&lab);
    let on_host1 = |line| drop(shell(&lab, "host1", line));
    pair.expect("a check fails", "host2", GAP_MS, || {
        on_host1("touch /run/sick")
    });
    pair.await_notified("host1", "FAULT");
    pair.await_status("host1", "fault: vrrp_script sick_");

    // A host that starts with a failing check never takes the address.
    let holds = lab.address_holds("host1", VIP);
    pair.succeeds("host1", "systole stop");
    pair.await_notified("host1", "STOP");
    pair.nodes.start_daemon("host1").unwrap();
    pair.await_notified("host1", "FAULT");
    assert_eq!(lab.address_holds("host1", VIP), holds);
    pair.expect("the check recovers", "host1", GAP_MS, || {
        on_host1("rm /run/sick")
    });

    pair.expect("a weighted check fails", "host2", GAP_MS, || {
        on_host1("touch /run/weak")
    });
    pair.await_notified("host1", "BACKUP");
    pair.expect("it recovers", "host1", GAP_MS, || on_host1("rm /run/weak"));

    for (line, master) in [
        ("ip address delete 10.77.0.1/24 dev eth0", "host2"),
        ("ip address add 10.77.0.1/24 dev eth0", "host1"),
    ] {
        pair.expect(line, master, GAP_MS, || on_host1(line));
    }

    pair.expect("the cable is cut", "host2", GAP_MS, || {
        lab.cut("host1").unwrap()
    });
    pair.await_notified("host1", "FAULT");
    pair.expect("the cable is back", "host1", GAP_MS, || {
        lab.heal("host1").unwrap()
    });
    let status = pair.succeeds("host1", "crm status");
    assert!(!status.contains("Failed"), "{status}");
}

fn heals_a_partition() {
    if !crate::has_programs(&["ip", "nft"]) {
        return;
    }
    let lab = lab_of(2, false);
    let pair = Pair::start(&lab);

    // If only the adverts are lost, the probe finds the master.
    let filter = "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; \
         add rule ip t c ip protocol 112 drop'";
    shell(&lab, "host2", filter);
    pair.await_status("host2", "contested");
    assert_eq!(lab.address_holds("host2", VIP), []);
    shell(&lab, "host2", "nft delete table ip t");
    pair.await_status("host2", "backup of 10.77.0.1");

    // Isolated bridge ports reach the client, but not each other.
    let isolate = |state| {
        for port in HOSTS {
            let args = [
                "link",
                "set",
                "dev",
                port,
                "type",
                "bridge_slave",
                "isolated",
                state,
            ];
            let mut ip = std::process::Command::new("ip");
            ip.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
            assert!(ip.args(args).status().unwrap().success());
        }
    };
    isolate("on");
    let cached = || shell(&lab, CLIENT, &format!("ip neighbour show {VIP}"));
    pair.wait("two masters, with the client on host2", || {
        lab.holders(VIP) == HOSTS && cached().contains(":02 ")
    });
    let healed_us = boot_us();
    pair.expect("the partition heals", "host1", GAP_MS, || isolate("off"));
    let overlap = lab.overlaps(VIP).pop().unwrap();
    let late_ms = (overlap.from_us + overlap.for_us).saturating_sub(healed_us) / 1000;
    println!("pair: one master {late_ms} ms after the partition has healed");
    assert!(late_ms < 1500, "{overlap:?}");
    pair.await_notified("host2", "BACKUP");
}

fn needs_no_daemon() {
    let lab = lab_of(2, false);
    let pair = Pair::start(&lab);
    pair.expect_no_effect("the daemon is killed", || {
        pair.nodes.signal_daemon("host1", Signal::KILL).unwrap();
        // Longer than the run lease.
        std::thread::sleep(Duration::from_secs(7));
    });
    for (line, master) in [
        ("touch /run/sick", "host2"),
        ("rm /run/sick", "host1"),
        ("kill $(cat /run/keepalived.pid)", "host2"),
    ] {
        pair.expect(line, master, GAP_MS, || drop(shell(&lab, "host1", line)));
    }
    pair.nodes.start_daemon("host1").unwrap();
    pair.await_status("host1", "the pair process is not running");
    pair.await_status("host2", "peer host1 is down");
    // A start copes with a lost brace, as keepalived does.
    pair.succeeds(
        "host1",
        "sed '$d' FILE > /run/part && echo include /run/part > FILE && systole keepalived",
    );
    pair.await_master("host1");
}

fn recreated_interface() {
    let lab = lab_of(2, false);
    let pair = Pair::start(&lab);
    let create = "ip link add side up type veth peer name far && ip link set far up";
    let edit = r"sed -i 's/version 3/&\nvirtual_ipaddress_excluded {\n10.9.0.1 dev side\n}/' FILE";
    for line in [
        format!("{create} && {edit} && systole keepalived --reload"),
        format!("ip link delete side && sleep 1 && {create}"),
    ] {
        pair.succeeds("host1", &line);
        pair.wait(&line, || {
            pair.succeeds("host1", "ip address show side")
                .contains("10.9.0.1")
        });
    }
}

fn reloads_in_place() {
    let lab = lab_of(2, false);
    let pair = Pair::start(&lab);
    let edit = |script: &str| format!("sed -i '{script}' FILE; systole keepalived --reload");
    pair.await_status("host1", "peer host2 is backup");
    pair.expect_no_effect("edits", || {
        pair.fails("host1", &edit("s/eth0/eht0/"), 1, "no such interface");
        pair.succeeds("host1", "cp FILE /run/saved; sed -i s/eht0/eth0/ /run/saved; sysctl -e net.ipv6.conf.eth0.disable_ipv6=1");
        pair.succeeds("host1", &edit("s/eht0/eth0/; s/version 3/&\\nvirtual_ipaddress_excluded {\\nfd00::1\\n}/"));
        pair.succeeds("host1", "sleep 1; cp /run/saved FILE; systole keepalived --reload");
        pair.fails("host1", &edit("s/0.100/0.1000/"), 1, "keepalived.conf:20:");
        pair.fails("host1", "systole keepalived -t", 5, "0.1000");
        pair.fails("host1", "systole pair", UNSAFE, "0.1000");
        pair.await_status("host1", "the running configuration stays");
        pair.succeeds(
            "host1",
            &edit(
                "s/0.1000/0.100/; s/version 3/&\\nvirtual_ipaddress_excluded {\\n10.77.0.101\\n}/",
            ),
        );
        pair.await_status("host2", "peer host1 has other addresses");
        pair.wait("the resource", || {
            pair.succeeds("host1", "crm configure show")
                .contains("10.77.0.101")
        });
    });
    for (line, master) in [
        ("crm node standby", "host2"),
        ("crm -w node online", "host1"),
        (
            "crm -w resource stop reloads_in_place-vrrp && systole pair",
            "host2",
        ),
        ("crm -w resource start reloads_in_place-vrrp", "host1"),
        (
            "crm resource param reloads_in_place-vrrp set priority 10",
            "host2",
        ),
        ("systole pair", "host1"),
    ] {
        pair.expect(line, master, GAP_MS, || drop(pair.succeeds("host1", line)));
    }
    // Any changed parameter applies, also after a restart.
    for line in [
        "crm -w resource param reloads_in_place-vrrp set excluded 10.77.0.102",
        "kill $(cat /run/keepalived.pid); flock /run/keepalived.systole true; systole keepalived",
    ] {
        pair.succeeds("host1", line);
        pair.wait(line, || lab.holders([10, 77, 0, 102].into()) == ["host1"]);
    }
}

fn takes_over_from_vrrp_resources() {
    let lab = lab_of(2, false);
    let pair = Pair::init(
        &lab,
        &conf(&lab, "virtual_routes {\n10.78.0.0/24 via 10.77.0.9\n}"),
    );
    for host in HOSTS {
        pair.wait("the daemon", || {
            let line = "crm configure property stonith-enabled=false";
            pair.run(host, line).code == 0
        });
        pair.succeeds(host, &format!("crm import --mixed --apply {host}=FILE"));
    }
    pair.await_master("host1");
    let has_route = |host| !shell(&lab, host, "ip route show 10.78.0.0/24").is_empty();
    pair.wait("the route", || has_route("host1"));
    pair.expect_no_effect("the conversion", || {
        for host in ["host2", "host1"] {
            pair.succeeds(host, "systole pair FILE");
        }
    });
    pair.wait("the route", || has_route("host1"));
    pair.await_status("host1", "peer host2 is backup");
    pair.expect("a check fails", "host2", GAP_MS, || {
        drop(shell(&lab, "host1", "touch /run/sick"))
    });
    pair.wait("the route to move", || {
        has_route("host2") && !has_route("host1")
    });
}

fn starts_from_nothing() {
    let lab = lab_of(2, false);
    let pair = Pair::init(&lab, "");
    pair.fails(
        "host1",
        "systole pair --vip 10.77.0.100 FILE",
        UNSAFE,
        "exists",
    );
    for host in HOSTS {
        pair.succeeds(host, r#"systole pair --vip 10.77.0.100 --check '/usr/bin/test ! -e "/run/s\ck"' /run/new.conf"#);
    }
    pair.await_master("host1");
    pair.await_status("host1", "peer host2 is backup");
    pair.succeeds(
        "host1",
        r"systole pair --check /run/new.conf | grep -x '/run/new.conf can be used' && touch '/run/s\ck'",
    );
    pair.await_master("host2");

    let with_check = "systole pair --dry-run --vip 10.77.0.100 --check";
    pair.fails(
        "host1",
        &format!("{with_check} tcp://10.77.0.100:80"),
        64,
        "localhost",
    );
    let script = format!("{with_check} tcp://localhost:9 | grep -o \"'.*'\" | sh");
    pair.fails("host1", &script, 1, "refused");
}

/// A sample of the differential test.
fn matches_keepalived() {
    if !has_partner()
        || !crate::has_programs(&["python3"])
        || !crate::has_real_root("keepalived's script_user")
    {
        return;
    }
    let mut python = std::process::Command::new("/usr/bin/python3");
    assert!(
        python
            .current_dir(systole_test_support::repository())
            .args(["-Bm", "tests.pair.differential", crate::program(), "0", "2"])
            .status()
            .unwrap()
            .success()
    );
}

fn refuses_data() {
    let lab = lab_of(2, false);
    let pair = Pair::init(&lab, &conf(&lab, FAST));
    let data = "primitive fs ocf:heartbeat:Filesystem params device=/dev/null directory=/run/fs \
         fstype=xfs meta target-role=Stopped";
    let xml = "<primitive id=\"fs\" class=\"ocf\" provider=\"heartbeat\" type=\"Filesystem\"/>";
    let refusal = "pair mode does not allow `fs`";
    pair.wait("the daemon", || pair.nodes.online("host1") == ["host1"]);
    pair.succeeds(
        "host1",
        &format!("crm --force configure {data} && systole backup /run/backup"),
    );
    for line in ["systole pair FILE", "crm configure property pair-mode=true"] {
        pair.fails("host1", line, UNSAFE, refusal);
    }
    pair.succeeds("host1", "crm configure delete fs && systole pair FILE");

    let before = pair.succeeds("host1", "crm configure show");
    for line in [
        format!("crm --force configure {data}"),
        format!("echo '{data}' | crm --force configure load replace -"),
        format!("systole cibadmin --create --scope resources --xml-text '{xml}'"),
        "systole restore --replace --yes /run/backup".to_owned(),
    ] {
        pair.fails("host1", &line, UNSAFE, refusal);
    }
    pair.fails(
        "host1",
        "crm import --apply --quiet host1=FILE",
        UNSAFE,
        "systole pair",
    );
    let service =
        "crm configure primitive app ocf:systole:process params command=/bin/sleep args=600";
    pair.fails("host1", service, UNSAFE, "stateless=true");
    assert_eq!(pair.succeeds("host1", "crm configure show"), before);
    pair.succeeds("host1", &format!("{service} meta stateless=true"));

    for (line, text) in [
        ("crm status", "Pair mode: "),
        ("crm status --json", "\"pair_mode\": true"),
        ("crm doctor", "two masters"),
    ] {
        let output = pair.run("host1", line);
        assert!(output.out.contains(text), "{line}: {output:?}");
    }
}

/// Follows the procedure in docs/two-nodes.md.
fn gains_a_witness() {
    if !crate::has_programs(&["ip"]) {
        return;
    }
    let lab = lab_of(3, false);
    // The slow profile avoids elections on a busy machine.
    let pair = Pair::init_with_profile(&lab, &conf(&lab, FAST), Some("wan")).take_over();
    pair.expect("the witness is added", "host1", 20_000.0, || {
        let token = pair.succeeds("host1", "systole token --role witness --short");
        pair.succeeds("host3", &format!("systole join {}", token.trim()));
        pair.nodes.start_daemon("host3").unwrap();
        let token = pair.succeeds("host1", "systole token --short");
        let join = format!("systole join --no-start --rejoin {}", token.trim());
        script(&lab, "systemctl", "echo \"$*\" >> /run/systemctl.log");
        let units = "mount -t tmpfs units /etc/systemd && mkdir -p /etc/systemd/system /run/systemd/system && touch /etc/systemd/system/systole-pair.service";
        pair.succeeds("host2", &format!("systole stop && unshare -m sh -c '{units} && {join}' && rm -r /run/systemd && grep disable /run/systemctl.log"));
        pair.nodes.start_daemon("host2").unwrap();
        pair.await_status("host1", "Votes: host1, host3 (witness), host2\n");
        for line in [
            "crm --wait import --apply host1=FILE host2=FILE",
            "crm configure delete gains_a_witness-vrrp",
            "crm --wait resource cleanup",
        ] {
            pair.succeeds("host1", line);
        }
    });
    let status = pair.succeeds("host2", "crm status");
    assert!(
        !status.contains("Pair mode") && !status.contains("Failed"),
        "{status}"
    );

    // An isolated master is now silent before the other host takes over, although the address may
    // stay configured behind its gate. No client reaches that host, so it has to probe itself.
    let answers = || {
        let connect = format!("timeout 1 bash -c ': </dev/tcp/{VIP}/9' 2>&1; true");
        crate::balance::shell(&lab, "host1", &connect).contains("Connection refused")
    };
    let holds = |host: &str| lab.holders(VIP).iter().any(|it| it == host);
    assert!(answers());
    pair.expect("the master is isolated", "host2", 30_000.0, || {
        assert!(lab.block_inbound("host1", true));
        pair.nodes
            .wait("the takeover", 30_000, || holds("host2"))
            .unwrap();
        let is_removed = || {
            assert!(!answers(), "both hosts answer");
            !holds("host1")
        };
        pair.nodes.wait("the removal", 30_000, is_removed).unwrap();
    });
}

/// An import into two nodes without a third vote succeeds, as in earlier releases, but warns.
fn is_offered_to_two_voters() {
    let lab = lab_of(2, false);
    let nodes = Cluster::bootstrap(&lab, None).unwrap();
    nodes.await_all_online(30_000).unwrap();
    nodes.await_level(30_000).unwrap();
    let pair = Pair::with_nodes(nodes, &conf(&lab, FAST));
    pair.fails("host1", "systole pair FILE", UNSAFE, "one-node cluster");
    let output = pair.run("host1", "crm import --apply --quiet FILE");
    assert!(
        output.code == UNSAFE && output.err.contains("`systole pair`"),
        "{output:?}"
    );
}
