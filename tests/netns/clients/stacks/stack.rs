//! Sets up a stack by its guide, and measures what its client sees.

use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use systole_host::clock::wall_ms;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Lab, LabConfig};

use crate::clients::lab::{Ran, Stage, furnish, machine};
use systole_test_support::guide::{self, Step};

/// The service address, which is 192.0.2.100 in the guides.
pub(crate) const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);

/// Timeout of every wait.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The guides require a cluster with working fencing.
const FENCING: &str = "primitive power stonith:fence_hook \
    params hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none";

/// A running stack.
pub(crate) struct Stack<'a> {
    pub(crate) lab: &'a Lab,
    name: &'a str,
    cluster: Cluster<'a>,
    steps: Vec<Step>,
}

/// Starts an empty cluster, follows the guide's sections "Install" and "Set up", starts the client,
/// and calls `test`.
pub(crate) fn run(name: &str, test: impl FnOnce(&Stack<'_>)) {
    furnish();
    let lab = Lab::build(LabConfig {
        hosts: 3,
        program: PathBuf::from(crate::program()),
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: None,
    })
    .unwrap();
    let mut known = "127.0.0.1 localhost\n".to_owned();
    for host in lab.names() {
        known += &format!("{} {host}\n", lab.ip(&host));
    }
    fs::write(machine().join("hosts"), known).unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| fs::read_to_string(root.join(path)).unwrap();
    let functions = read("tests/netns/clients/stacks/common.sh");
    let functions = functions + &read(&format!("tests/netns/clients/stacks/{name}.sh"));
    fs::write(lab.dir().join("functions.sh"), functions).unwrap();

    let stack = Stack {
        lab: &lab,
        name,
        cluster: Cluster::bootstrap(&lab, None).unwrap(),
        steps: guide::steps(&with_lab_addresses(&read(&format!("docs/{name}.md")))),
    };
    stack.cluster.await_all_online(30_000).unwrap();
    stack.must("host1", &format!("crm configure {FENCING}"));
    for host in lab.names() {
        stack.mount_and_boot(&host);
        stack.must(&host, "install_packages");
    }
    stack.follow("Install", &[]);
    stack.follow("Set up", &[]);
    stack.wait_until_redundant();
    stack.must(CLIENT, "create_table");
    let argv = ["bash", "-c", &stack.script("write_forever")];
    let environment = stack.stage().environment(CLIENT);
    lab.start(CLIENT, "writer", &argv, &environment).unwrap();
    stack.wait_for_writes();
    test(&stack);
    assert_eq!(lab.overlap_us(ADDRESS), 0, "two nodes held the address");
    stack.cluster.check_daemons().unwrap();
}

/// Node N has the address 192.0.2.1N in the guides and 10.77.0.N in the lab.
fn with_lab_addresses(guide: &str) -> String {
    let node = regex::Regex::new(r"192\.0\.2\.1(\d)\b").unwrap();
    let guide = node.replace_all(guide, "10.77.0.$1");
    guide.replace("192.0.2.", "10.77.0.")
}

impl Stack<'_> {
    fn stage(&self) -> Stage<'_> {
        Stage {
            lab: self.lab,
            cluster: &self.cluster,
        }
    }

    /// Prefixes commands with the stack's shell functions, and puts Systole's `crm` first in PATH.
    fn script(&self, commands: &str) -> String {
        let (dir, bin) = (self.lab.dir().display(), self.lab.bin());
        let bin = bin.display();
        format!("set -e; LAB={dir}; PATH={bin}:$PATH; . $LAB/functions.sh\n{commands}")
    }

    fn shell(&self, host: &str, commands: &str) -> Ran {
        let argv = ["bash", "-c", &self.script(commands)];
        self.stage().run(host, &argv)
    }

    /// Runs commands that must succeed, and returns their output.
    pub(crate) fn must(&self, host: &str, commands: &str) -> String {
        let ran = self.shell(host, commands);
        assert!(
            ran.code == 0,
            "failed on {host} with exit status {}:\n{commands}\n{}\n{}",
            ran.code,
            ran.text(),
            self.diagnostics()
        );
        ran.out
    }

    fn diagnostics(&self) -> String {
        let mut text = self.stage().logs();
        for host in self.lab.names().iter().filter(|it| self.lab.is_on(it)) {
            let ran = self.shell(host, "set +e; crm_mon -1 -A -f -r; show_logs");
            text += &format!("\n--- state of {host}:\n{}", ran.text());
        }
        text
    }

    /// Gives a host its own copies of the stack's directories, and does what its boot would do.
    pub(crate) fn mount_and_boot(&self, host: &str) {
        self.must(host, "boot");
    }

    /// Runs the blocks of a section of the guide. `renamed` replaces host names in them.
    pub(crate) fn follow(&self, section: &str, renamed: &[(&str, &str)]) {
        let steps = self.steps.iter().filter(|step| step.section == section);
        assert!(steps.clone().count() > 0, "no commands in \"{section}\"");
        for step in steps {
            let rename = |script: String, (from, to): &(&str, &str)| script.replace(from, to);
            let script = renamed.iter().fold(step.script.clone(), rename);
            for host in guide::hosts(&script, self.lab.names()) {
                self.must(&host, &script);
                if script.contains("systemctl start systole") {
                    self.cluster.start_daemon(&host).unwrap();
                }
            }
        }
    }

    pub(crate) fn wait(&self, what: &str, condition: impl Fn() -> bool) {
        let is_met = self.stage().until(TIMEOUT, || {
            std::thread::sleep(Duration::from_millis(300));
            condition()
        });
        assert!(is_met, "timed out until {what}:\n{}", self.diagnostics());
    }

    /// Waits until all nodes replicate and the cluster has nothing left to do.
    pub(crate) fn wait_until_redundant(&self) {
        self.wait("all nodes replicate", || {
            let is_true = |host: &str, check: &str| self.shell(host, check).code == 0;
            is_true(CLIENT, "is_replicating") && is_true("host1", "is_ready")
        });
    }

    /// Returns the acknowledged writes: their numbers and times.
    fn acknowledged(&self) -> Vec<(u64, i64)> {
        let text = fs::read_to_string(self.lab.dir().join("acknowledged")).unwrap_or_default();
        let lines = text.split_inclusive('\n');
        let fields = lines.filter_map(|line| line.strip_suffix('\n')?.split_once(' '));
        let parse = |(number, ms): (&str, &str)| (number.parse().unwrap(), ms.parse().unwrap());
        fields.map(parse).collect()
    }

    fn wait_for_writes(&self) {
        let before = self.acknowledged().len();
        self.wait("writes are acknowledged", || {
            self.acknowledged().len() >= before + 10
        });
    }

    /// Runs `event`, waits for further writes, checks that none is lost, and prints the longest
    /// time without an acknowledgement.
    pub(crate) fn phase(&self, name: &str, event: impl FnOnce()) {
        let start_ms = wall_ms();
        event();
        self.wait_for_writes();
        let acknowledged = self.acknowledged();
        let stored = self.must(CLIENT, "read_rows");
        let stored: BTreeSet<u64> = stored.lines().map(|it| it.parse().unwrap()).collect();
        let numbers = acknowledged.iter().map(|(number, _)| number);
        let lost: Vec<_> = numbers.filter(|it| !stored.contains(*it)).collect();
        assert!(lost.is_empty(), "{name}: lost writes {lost:?}");
        let pairs = acknowledged.windows(2).filter(|pair| pair[1].1 >= start_ms);
        let outage_ms = pairs.map(|pair| pair[1].1 - pair[0].1).max().unwrap();
        println!(
            "{}: {name}: no write for {outage_ms} ms; {} acknowledged so far, none lost",
            self.name,
            acknowledged.len()
        );
    }
}
