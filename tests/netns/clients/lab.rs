//! Test cluster shared by all client sessions: three real daemons, on a machine that appears to
//! have Systole installed instead of Pacemaker.
//!
//! ```text
//! path on the machine            mounted over it, in our namespace only
//!   /usr/sbin/cibadmin, ...        our binary, which dispatches on its name
//!   /usr/lib/pacemaker             symlinks to our binary under the daemons' names
//!   /usr/share/pacemaker           our schemas, as written by `systole schemas`
//!   /usr/lib/ocf/resource.d        third-party resource agents, plus ours
//!   /etc/hosts                     the hosts, under their node names
//!   /var/lib/pacemaker, /var/log   empty
//! ```

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use nix::mount::{MsFlags, mount};
use systole::xml::{self, Element, Limits, XPath};
use systole_admin::links;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{Lab, LabConfig};

/// The lab directory, which has the same path on every host.
const TOP: &str = "/run/systole-lab";

/// Timeout for any command. The slowest case is waiting for a cluster in which an action was lost.
const LIMIT: Duration = Duration::from_secs(150);

/// Result of a command.
#[derive(Debug, Clone)]
pub(crate) struct Ran {
    pub(crate) line: String,
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) took: Duration,
}

impl Ran {
    /// Returns standard output followed by standard error.
    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.out, self.err)
    }
}

/// A running three-node cluster with fencing disabled and no other configuration.
pub(crate) struct Stage<'a> {
    pub(crate) lab: &'a Lab,
    pub(crate) cluster: &'a Cluster<'a>,
}

/// Sets up the machine, starts the cluster, and calls `play` once all three hosts are online.
pub(crate) fn on_stage(play: impl FnOnce(&Stage<'_>)) {
    furnish();
    let lab = Lab::build(LabConfig {
        hosts: 3,
        program: PathBuf::from(crate::program()),
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: None,
    })
    .unwrap();
    let hosts = lab.names();
    let known = hosts
        .iter()
        .map(|host| format!("{} {host}\n", lab.ip(host)));
    fs::write(machine().join("hosts"), known.collect::<String>()).unwrap();
    // Sessions do not test timing. Use a slow profile so that a busy machine is not mistaken for a
    // host failure.
    let cluster = Cluster::bootstrap(&lab, Some("wan")).unwrap();
    cluster.await_all_online(30_000).unwrap();
    cluster.load("property stonith-enabled=false\n").unwrap();
    play(&Stage {
        lab: &lab,
        cluster: &cluster,
    });
    cluster.check_daemons().unwrap();
}

/// Mounts the files that clients expect. This affects only our mount namespace, which the hosts
/// inherit.
pub(crate) fn furnish() {
    let top = machine();
    let daemons = top.join("daemons");
    links::create(&daemons, Path::new(crate::program()), false).unwrap();
    // Remove our `crm`, because crmsh's is the client under test.
    fs::remove_file(daemons.join("crm")).unwrap();
    for name in links::names().filter(|name| *name != "crm") {
        for folder in ["/usr/sbin", "/usr/bin"] {
            let path = Path::new(folder).join(name);
            if path.is_file() {
                bind(Path::new(crate::program()), &path);
            }
        }
    }
    for folder in ["/usr/lib/pacemaker", "/usr/libexec/pacemaker"] {
        if Path::new(folder).is_dir() {
            bind(&daemons, Path::new(folder));
        }
    }
    let schemas = top.join("schemas");
    systole_admin::schemas::write(&schemas).unwrap();
    bind_if_there(&schemas, Path::new("/usr/share/pacemaker"));
    let state = top.join("state");
    for name in ["cib", "pengine", "cores", "blackbox"] {
        fs::create_dir_all(state.join(name)).unwrap();
    }
    bind_if_there(&state, Path::new("/var/lib/pacemaker"));
    let log = top.join("log");
    for name in ["crmsh", "pcsd", "pacemaker"] {
        fs::create_dir_all(log.join(name)).unwrap();
    }
    bind_if_there(&log, Path::new("/var/log"));
    let hosts = top.join("hosts");
    fs::write(&hosts, "").unwrap();
    bind(&hosts, Path::new("/etc/hosts"));
    let agents = top.join("agents");
    systole_cluster::agents::install(&agents, Path::new(crate::program())).unwrap();
    let there = Path::new("/usr/lib/ocf/resource.d");
    if there.is_dir() {
        let (others, both) = (top.join("ocf-others"), top.join("ocf"));
        fs::create_dir_all(&others).unwrap();
        fs::create_dir_all(&both).unwrap();
        bind(there, &others);
        symlink(others.join("heartbeat"), both.join("heartbeat")).unwrap();
        symlink(agents.join("ocf/systole"), both.join("systole")).unwrap();
        bind(&both, there);
    }
}

pub(crate) fn machine() -> PathBuf {
    Path::new(TOP).join("machine")
}

fn bind_if_there(from: &Path, to: &Path) {
    if to.is_dir() {
        bind(from, to);
    }
}

fn bind(from: &Path, to: &Path) {
    let done = mount(Some(from), to, None::<&str>, MsFlags::MS_BIND, None::<&str>);
    done.unwrap_or_else(|e| panic!("{} over {}: {e}", from.display(), to.display()));
}

impl Stage<'_> {
    /// Returns the environment of an operator's shell on a host.
    pub(crate) fn environment(&self, host: &str) -> Vec<(&'static str, String)> {
        let disk = self.lab.disk(host).display().to_string();
        let daemons = format!("{TOP}/machine/daemons");
        vec![
            ("PATH", format!("{daemons}:/usr/sbin:/usr/bin:/sbin:/bin")),
            ("HOME", disk.clone()),
            ("SYSTOLE_AGENTS", format!("{disk}/agents")),
            ("SYSTOLE_DIR", disk),
            ("HA_RSCTMP", "/run/resource-agents".to_owned()),
            ("LC_ALL", "C.UTF-8".to_owned()),
            ("TERM", "dumb".to_owned()),
        ]
    }

    /// Runs a program on a host and returns its result, whatever the exit status.
    pub(crate) fn run(&self, host: &str, argv: &[&str]) -> Ran {
        let start = Instant::now();
        let ended = self
            .lab
            .run(host, argv, &self.environment(host), LIMIT)
            .unwrap_or_else(|e| panic!("{}: {e}", argv.join(" ")));
        Ran {
            line: argv.join(" "),
            code: ended.code,
            out: ended.out,
            err: ended.err,
            took: start.elapsed(),
        }
    }

    /// Returns a powered-on host.
    pub(crate) fn host(&self) -> String {
        let mut names = self.lab.names().into_iter();
        names.find(|host| self.lab.is_on(host)).unwrap()
    }

    /// Runs a shell command on a host.
    pub(crate) fn sh(&self, host: &str, line: &str) -> Ran {
        let mut ran = self.run(host, &["/bin/sh", "-c", line]);
        line.clone_into(&mut ran.line);
        ran
    }

    /// Writes a file on a host's disk and returns its path.
    pub(crate) fn file(&self, host: &str, name: &str, text: &str) -> String {
        let path = self.lab.disk(host).join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Returns the CIB as read on a host.
    pub(crate) fn cib_of(&self, host: &str) -> Element {
        let ran = self.run(host, &["cibadmin", "-Q"]);
        assert_eq!(ran.code, 0, "cibadmin -Q: {}", ran.text());
        xml::parse(&ran.out, &Limits::CIB).unwrap()
    }

    /// Returns the CIB as read on the last host, which is not the one that runs the commands.
    pub(crate) fn cib(&self) -> Element {
        self.cib_of(&self.lab.names().pop().unwrap())
    }

    /// Returns the number of XPath matches in the CIB.
    pub(crate) fn count(&self, path: &str) -> usize {
        let cib = self.cib();
        XPath::parse(path).unwrap().select(&cib).unwrap().len()
    }

    /// Waits until no actions are pending.
    pub(crate) fn settle(&self) {
        let host = self.lab.names().remove(0);
        // A lost action times out after 80 s.
        let ran = self.run(&host, &["crm_resource", "--wait", "--timeout=120s"]);
        if ran.code != 0 {
            panic!("the cluster does not settle: {}{}", ran.text(), self.logs());
        }
    }

    /// Returns the tail of each daemon's log.
    pub(crate) fn logs(&self) -> String {
        let end = |host: String| {
            let log = std::fs::read_to_string(self.lab.log(&host, "daemon")).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = lines[lines.len().saturating_sub(30)..].join("\n");
            format!("\n--- end of the log of {host}:\n{end}\n")
        };
        self.lab.names().into_iter().map(end).collect()
    }

    /// Polls until a condition holds. Returns `false` on timeout.
    pub(crate) fn until(&self, limit: Duration, is_so: impl Fn() -> bool) -> bool {
        crate::wait::within(limit, is_so).is_some()
    }

    /// Returns the hosts on which a resource runs, according to the cluster status.
    pub(crate) fn runs_on(&self, rsc: &str) -> Vec<String> {
        self.instances(rsc)
            .into_iter()
            .map(|(host, _)| host)
            .collect()
    }

    /// Returns the hosts on which a resource runs, each with its role.
    pub(crate) fn instances(&self, rsc: &str) -> Vec<(String, String)> {
        let ran = self.run(&self.host(), &["crm_mon", "--output-as=xml"]);
        assert_eq!(ran.code, 0, "crm_mon: {}", ran.text());
        let shown = xml::parse(&ran.out, &Limits::CIB).unwrap();
        let mut found: Vec<(String, String)> = Vec::new();
        for element in shown.descendants().filter(|e| e.is("resource")) {
            let id = element.id().unwrap_or_default();
            if id != rsc && id.split(':').next() != Some(rsc) {
                continue;
            }
            let role = element.get("role").unwrap_or_default();
            for node in element.children().filter(|e| e.is("node")) {
                found.push((node.get("name").unwrap_or_default().into(), role.into()));
            }
        }
        found.sort();
        found.dedup();
        found
    }
}

/// Keeps the lab running for an hour, for manual experiments.
pub(crate) fn hold() {
    on_stage(|stage| {
        let me = fs::read_link("/proc/self").unwrap();
        println!("the test cluster is up (pid {} inside)", me.display());
        for host in stage.lab.names() {
            let job = stage.cluster.daemon(&host).unwrap();
            let script = stage.file(&host, "enter", &entering(stage, &host));
            println!(
                "{host}: daemon {:?} inside, environment in {script}",
                stage.lab.pid(&job)
            );
        }
        thread::sleep(Duration::from_secs(3600));
    });
}

fn entering(stage: &Stage<'_>, host: &str) -> String {
    stage
        .environment(host)
        .iter()
        .map(|(name, value)| format!("export {name}='{value}'\n"))
        .collect()
}
