//! Installs, starts and stops either cluster stack on the lab's hosts.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::mount::{MsFlags, mount};
use rustix::process::Signal;
use systole_admin::links;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Job, Lab, LabConfig, Output};

use super::sequence::{HOSTS, hosts};

/// The `PATH` of daemons and commands.
pub(super) const PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// Time limit of a command.
const COMMAND_LIMIT: Duration = Duration::from_secs(90);

/// Time limit of a clean shutdown. It never ends if a resource cannot be stopped.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(25);

/// The cluster options at the start, for both stacks. Pacemaker would otherwise wait 20 s for an
/// existing DC, and run fewer actions at once on a busy machine. `node-loss-timeout` is Systole's
/// equivalent of Corosync's token timeout. Readiness checks would call agents at arbitrary steps.
const OPTIONS: &str = r#"<crm_config><cluster_property_set id="cib-bootstrap-options">
<nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="false"/>
<nvpair id="deadtime" name="dc-deadtime" value="4s"/>
<nvpair id="loss" name="node-loss-timeout" value="5s"/>
<nvpair id="readiness" name="readiness-interval" value="0"/>
<nvpair id="load" name="load-threshold" value="0%"/>
<nvpair id="actions" name="node-action-limit" value="30"/>
</cluster_property_set></crm_config>"#;

/// Gives a host its own directories for Pacemaker, and keeps Pacemaker from resetting the machine.
const PREPARE_PACEMAKER: &str = r#"set -e
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
mkdir -p lib/corosync lib/pacemaker/pengine lib/pacemaker/cores log/pacemaker
chown -R hacluster:haclient lib/pacemaker log/pacemaker
mount --bind lib /var/lib
mount --bind log /var/log"#;

/// Starts Pacemaker once Corosync responds.
const START_PACEMAKER: &str = "until corosync-cmapctl >/dev/null 2>&1; do sleep 0.3; done
exec env -i PATH=$PATH SITE_SETTING=$SITE_SETTING PCMK_logfacility=none pacemakerd";

/// A cluster stack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stack {
    Pacemaker,
    Systole,
}

/// Installs the recording agents, in this mount namespace only, and boots the hosts.
pub(super) fn build_lab(program: PathBuf, is_pair: bool) -> Lab {
    let agents = [
        (
            "/usr/sbin",
            "fence_recorder",
            include_str!("fence_recorder"),
        ),
        (
            "/usr/lib/ocf/resource.d",
            "test/Recorder",
            include_str!("Recorder"),
        ),
    ];
    for (directory, name, text) in agents {
        let layer = format!("/run/layers{directory}");
        let path = Path::new(&layer).join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
        let options = format!("lowerdir={layer}:{directory}");
        let overlay = Some("overlay");
        mount(
            overlay,
            directory,
            overlay,
            MsFlags::empty(),
            Some(&*options),
        )
        .unwrap();
    }
    let lab = Lab::build(LabConfig {
        hosts: if is_pair { 2 } else { 3 },
        program,
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: None,
    })
    .unwrap();
    lab.crash(CLIENT).unwrap();
    lab
}

/// The nodes of one cluster.
pub(super) struct Nodes<'a> {
    pub(super) lab: &'a Lab,
    pub(super) hosts: &'static [&'static str],
    /// Systole's daemons, or `None` if the stack is Pacemaker.
    systole: Option<Cluster<'a>>,
    /// Each host's daemons, in the order in which they are stopped.
    daemons: BTreeMap<&'static str, Vec<Job>>,
}

impl<'a> Nodes<'a> {
    /// Creates a cluster without resources and starts its nodes.
    pub(super) fn bootstrap(lab: &'a Lab, stack: Stack) -> Self {
        let mut nodes = Self {
            lab,
            hosts: hosts(lab.names().len() == 2),
            systole: None,
            daemons: BTreeMap::new(),
        };
        if stack == Stack::Pacemaker {
            for host in nodes.hosts {
                nodes.configure_pacemaker(host);
                nodes.prepare_pacemaker(host);
                nodes.start(host);
            }
            return nodes;
        }
        links::create(&lab.dir().join("tools"), &lab.program(), false).unwrap();
        // A slow profile, so that a busy machine is not mistaken for a node failure.
        let cluster = Cluster::bootstrap(lab, Some("wan")).unwrap();
        cluster.await_level(60_000).unwrap();
        let daemons = nodes
            .hosts
            .iter()
            .map(|host| (*host, vec![cluster.daemon(host).unwrap()]));
        nodes.daemons = daemons.collect();
        nodes.systole = Some(cluster);
        let output = nodes.sh(
            HOSTS[0],
            &format!("cibadmin --modify --xml-text '{OPTIONS}'"),
        );
        assert_eq!(output.code, 0, "{}", output.err);
        nodes
    }

    fn configure_pacemaker(&self, host: &str) {
        let members = self.hosts.iter().zip(1..).map(|(name, id)| {
            let address = self.lab.ip(name);
            format!("node {{\nname: {name}\nnodeid: {id}\nring0_addr: {address}\n}}\n")
        });
        let corosync = format!(
            "totem {{\nversion: 2\ncluster_name: demo\ntransport: udpu\ntoken: 5000\n}}\n\
             system {{\nsched_rr: no\nmove_to_root_cgroup: no\n}}\n\
             logging {{\nto_syslog: no\n}}\n\
             quorum {{\nprovider: corosync_votequorum\ntwo_node: {}\n}}\nnodelist {{\n{}}}\n",
            u8::from(self.hosts.len() == 2),
            members.collect::<String>()
        );
        let cib = format!(
            r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0">
<configuration>{OPTIONS}<nodes/><resources/><constraints/></configuration><status/></cib>"#
        );
        let disk = self.lab.disk(host);
        fs::write(disk.join("corosync.conf"), corosync).unwrap();
        fs::create_dir_all(disk.join("lib/pacemaker/cib")).unwrap();
        fs::write(disk.join("lib/pacemaker/cib/cib.xml"), cib).unwrap();
    }

    fn prepare_pacemaker(&self, host: &str) {
        let disk = self.lab.disk(host);
        let output = self.sh(host, &format!("cd {}\n{PREPARE_PACEMAKER}", disk.display()));
        assert_eq!(output.code, 0, "{}", output.err);
    }

    fn isolation_marker(&self, host: &str) -> PathBuf {
        self.lab.dir().join(format!("isolated.{host}"))
    }

    pub(super) fn isolate(&self, host: &str) {
        fs::write(self.isolation_marker(host), "").unwrap();
        self.lab.cut(host).unwrap();
    }

    pub(super) fn is_isolated(&self, host: &str) -> bool {
        self.isolation_marker(host).exists()
    }

    /// Boots or reconnects a host, and starts its cluster software.
    pub(super) fn start(&mut self, host: &'static str) {
        if fs::remove_file(self.isolation_marker(host)).is_ok() && self.lab.is_on(host) {
            return self.lab.heal(host).unwrap();
        }
        if !self.lab.is_on(host) {
            self.lab.boot(host).unwrap();
            if self.systole.is_none() {
                self.prepare_pacemaker(host);
            }
        }
        let daemons = if let Some(cluster) = &self.systole {
            cluster.start_daemon(host).unwrap();
            vec![cluster.daemon(host).unwrap()]
        } else {
            let file = self.lab.disk(host).join("corosync.conf");
            let corosync = ["corosync", "-f", "-c", file.to_str().unwrap()];
            let environment = [("PATH", PATH.to_owned())];
            [&["sh", "-c", START_PACEMAKER][..], &corosync]
                .map(|argv| self.lab.start(host, "daemon", argv, &environment).unwrap())
                .into()
        };
        self.daemons.insert(host, daemons);
    }

    /// Shuts down a host's cluster software. If that does not end in time, cuts the power and
    /// returns `false`.
    pub(super) fn stop(&self, host: &str) -> bool {
        for job in &self.daemons[host] {
            self.lab.signal(job, Signal::TERM).unwrap();
            if self.lab.wait_for_exit(job, SHUTDOWN_LIMIT).is_err() {
                self.lab.crash(host).unwrap();
                return false;
            }
        }
        true
    }

    /// Returns the hosts whose cluster software is running, and that are not cut off.
    pub(super) fn running(&self) -> Vec<&'static str> {
        let runs = |host: &&str| {
            self.daemons[host]
                .iter()
                .all(|job| self.lab.is_running(job))
        };
        self.hosts
            .iter()
            .copied()
            .filter(runs)
            .filter(|it| !self.is_isolated(it))
            .collect()
    }

    /// Runs a shell command with this stack's tools. The exit code is -1 if the host lost power or
    /// the command timed out.
    pub(super) fn sh(&self, host: &str, line: &str) -> Output {
        let tools = self.lab.dir().join("tools");
        let environment = [
            ("PATH", format!("{}:{PATH}", tools.display())),
            ("SYSTOLE_DIR", self.lab.disk(host).display().to_string()),
        ];
        let result = (self.lab).run(host, &["/bin/sh", "-c", line], &environment, COMMAND_LIMIT);
        result.unwrap_or_else(|error| Output {
            code: -1,
            out: String::new(),
            err: error.to_string(),
        })
    }
}
