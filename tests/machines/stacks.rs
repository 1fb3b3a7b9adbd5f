//! Follows the guides for stateful services that need a kernel of their own, while a client on host3
//! writes. No acknowledged write may be lost, and the longest outage of each phase is printed.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use super::cluster::{self, ADDRESS, HOSTS};
use super::guide::{self, Step};
use super::lab::Lab;

/// The machines cannot reach a package mirror, so the image has the guides' packages.
const PACKAGES: &str = "drbd-utils nfs-kernel-server resource-agents psmisc e2fsprogs booth";
/// Replaces `apt-get install` with a check that the packages are installed.
const PRELUDE: &str = "set -e; apt-get() { shift; dpkg -s \"$@\" >/dev/null; }";

/// Shell agents are very slow on an emulated processor.
const LIMIT: Duration = Duration::from_secs(600);

const CLIENT: &str = HOSTS[2];
const DRBD_IS_REDUNDANT: &str = "grep -q 'cs:Connected .* ds:UpToDate/UpToDate' /proc/drbd";
const HAS_BAN: &str = "cibadmin -Q -o constraints | grep -q drbd-fence-by-handler";

struct Stack {
    lab: Lab,
    name: &'static str,
    steps: Vec<Step>,
    /// The file on the server that holds the client's writes.
    file: &'static str,
}

impl Stack {
    /// Starts the machines, and installs Systole and its Pacemaker-compatible tools on `nodes`.
    fn start(name: &'static str, file: &'static str, nodes: &[&str]) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let guide = std::fs::read_to_string(root.join(format!("docs/{name}.md"))).unwrap();
        let stack = Self {
            lab: Lab::start("stacks", PACKAGES),
            name,
            steps: guide::steps(&guide.replace("/dev/sdb", "/dev/vdc")),
            file,
        };
        let install = include_str!("../../docs/pacemaker-tools.md");
        let install = cluster::block(install, "## Install");
        let package = cluster::package();
        let packages = [cluster::tools_package(&package), package];
        let scripts = root.join("tests/machines/stacks");
        let prepare = |host: &str| {
            stack.lab.copy(host, &scripts, "/root");
            if nodes.contains(&host) {
                for package in &packages {
                    stack.lab.copy(host, package, "/root");
                }
                cluster::install(&stack.lab, host, &install);
            }
            // A power cut must not lose the test's own files.
            stack.lab.run(host, "sync");
        };
        std::thread::scope(|scope| {
            for host in HOSTS {
                scope.spawn(move || prepare(host));
            }
        });
        stack
    }

    /// Runs the blocks of a section of the guide.
    fn follow(&self, section: &str) {
        let steps = self.steps.iter().filter(|step| step.section == section);
        assert!(steps.clone().count() > 0, "no commands in \"{section}\"");
        for step in steps {
            for host in guide::hosts(&step.script, HOSTS.map(String::from).into()) {
                let script = format!("{PRELUDE}\n{}", step.script);
                self.lab.run_within(&host, &script, LIMIT);
            }
        }
    }

    fn start_writer(&self, host: &str, arguments: &str) {
        let line = format!("systemd-run /root/stacks/writer.py {arguments}");
        self.lab.run(host, &line);
    }

    fn serves(&self, host: &str) -> bool {
        self.lab.tried(host, &has_address()).0
    }

    /// Returns the acknowledged writes: their numbers, and times in milliseconds.
    fn acknowledged(&self) -> Vec<(u64, u64)> {
        let text = self.lab.run(CLIENT, "cat /root/acknowledged");
        let fields = text.lines().map(|line| line.split_once(' ').unwrap());
        let parse = |(number, ms): (&str, &str)| (number.parse().unwrap(), ms.parse().unwrap());
        fields.map(parse).collect()
    }

    fn wait_for_writes(&self) {
        let count = "wc -l < /root/acknowledged";
        let before = self.lab.until(CLIENT, count);
        let has_more = format!("test $({count}) -ge $(({before} + 10))");
        self.lab.until(CLIENT, &has_more);
    }

    /// Runs `event`, waits for further writes, checks that `server` has all of them, and prints the
    /// longest time without an acknowledgement.
    fn phase(&self, name: &str, server: &str, event: impl FnOnce()) {
        let first = self.acknowledged().len() - 1;
        event();
        self.lab.until_within(server, &has_address(), LIMIT);
        self.wait_for_writes();
        let acknowledged = self.acknowledged();
        let stored = self.lab.run(server, &format!("cat {}", self.file));
        let stored: BTreeSet<u64> = stored.lines().flat_map(str::parse).collect();
        let numbers = acknowledged.iter().map(|(number, _)| number);
        let lost: Vec<_> = numbers.filter(|it| !stored.contains(*it)).collect();
        assert!(lost.is_empty(), "{name}: lost writes {lost:?}");
        let gaps = acknowledged[first..].windows(2);
        let outage_ms = gaps.map(|pair| pair[1].1 - pair[0].1).max().unwrap();
        println!(
            "{}: {name}: no write for {outage_ms} ms; {} acknowledged so far, none lost",
            self.name,
            acknowledged.len()
        );
    }
}

fn has_address() -> String {
    format!("ip -o address | grep -qF {ADDRESS}/")
}

pub(crate) fn nfs_on_drbd() {
    let stack = Stack::start("nfs-drbd", "/srv/nfs/export/writes", &HOSTS);
    let lab = &stack.lab;
    let _switch = lab.power_switch();
    cluster::found(lab);
    let device = "power stonith:fence_hook params hook=/root/stacks/power.sh pcmk_host_check=none";
    lab.run("host1", &format!("crm configure primitive {device}"));
    stack.follow("Install");
    stack.follow("Set up");
    let wait_until_redundant = || {
        let is_ready = format!("{DRBD_IS_REDUNDANT} && ! {HAS_BAN} && crm cluster wait");
        lab.until_within("host1", &is_ready, LIMIT);
    };
    let serve_on_host1 = || {
        let to_host1 = "crm --wait resource move nfs host1 && crm resource clear nfs";
        if !stack.serves("host1") {
            lab.run_within("host1", to_host1, LIMIT);
        }
    };
    wait_until_redundant();
    lab.run("host1", "! crm doctor --json | grep -- '-missing\"'");
    serve_on_host1();
    stack.follow("Mount");
    stack.start_writer(CLIENT, "file /mnt/writes");
    stack.wait_for_writes();

    stack.phase("switchover", "host2", || stack.follow("Switch over"));
    stack.phase("power cut", "host1", || lab.power("cut", &["host2"]));
    lab.run("host1", HAS_BAN);
    stack.phase("return", "host1", || {
        lab.power("boot", &["host2"]);
        wait_until_redundant();
    });

    stack.phase("power cut of the secondary", "host1", || {
        lab.power("cut", &["host2"]);
        lab.until("host1", HAS_BAN);
    });
    stack.phase("only the outdated copy is up", "host1", || {
        lab.power("cut", &["host1"]);
        lab.power("boot", &["host2"]);
        let has_settled = "crm_mon -1 | grep -qF 'Unpromoted: [ host2 ]' && crm cluster wait";
        lab.until_within("host2", has_settled, LIMIT);
        lab.run("host2", "grep -q ro:Secondary/ /proc/drbd");
        assert!(!stack.serves("host2"), "outdated data is served");
        lab.power("boot", &["host1"]);
        wait_until_redundant();
        serve_on_host1();
    });
}

pub(crate) fn two_sites_with_booth() {
    let sites = [HOSTS[0], HOSTS[1]];
    let stack = Stack::start("booth", "/srv/data/writes", &sites);
    let lab = &stack.lab;
    // This package depends on Pacemaker, which Systole's tools provide, so it is not in the image.
    let agents = cluster::download("booth-pacemaker");
    for host in sites {
        lab.copy(host, &agents, "/root");
        lab.run(host, "apt install /root/booth-pacemaker_*.deb");
        lab.run(host, "systole init");
        lab.until(host, "crm configure property stonith-enabled=false");
    }
    stack.follow("Install");
    stack.follow("Set up");
    for host in sites {
        stack.start_writer(host, "serve /srv/data/writes");
    }
    stack.start_writer(CLIENT, &format!("send {ADDRESS}"));
    stack.wait_for_writes();
    assert!(stack.serves("host1") && !stack.serves("host2"));

    stack.phase("switchover", "host2", || stack.follow("Switch over"));
    stack.phase("power cut", "host1", || lab.power("cut", &["host2"]));
    stack.phase("return", "host1", || {
        lab.power("boot", &["host2"]);
        let has_settled = format!("{DRBD_IS_REDUNDANT} && booth list && crm cluster wait");
        lab.until("host2", &has_settled);
    });
    let promotions = "dmesg | grep -c 'role( Secondary -> Primary )' || true";
    assert_ne!(lab.run("host1", promotions), "0");
    assert_eq!(lab.run("host2", promotions), "0", "both sites ran it");
}
