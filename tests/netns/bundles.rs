//! A bundle on three hosts as described in Pacemaker's documentation, using Debian's podman and its
//! agent. The image contains our binary as `pacemaker-remoted`, an agent and a shell, and nothing
//! specific to this cluster.
//!
//! Each host has its own overlay on `/etc` and `/var`, so podman leaves only cgroups behind, which
//! are removed at the end.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use systole_host::clock::boot_us;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{Lab, LabConfig};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "bundles::replicas_run_in_podman_containers",
        replicas_run_in_podman_containers,
    ),
    (
        "bundles::remote_node_hosts_containers",
        remote_node_hosts_containers,
    ),
];

const HOSTS: [&str; 3] = ["host1", "host2", "host3"];

/// Setup script that runs on a host before its daemon starts. `IMAGE` is the directory with the
/// image's files.
const FURNISH: &str = r#"set -e
for dir in etc var; do
    mkdir -p /run/own/$dir /run/own/$dir.work
    mount -t overlay overlay -o lowerdir=/$dir,upperdir=/run/own/$dir,workdir=/run/own/$dir.work /$dir
done
mkdir -p /var/lib/containers /etc/containers
mount -t tmpfs tmpfs /var/lib/containers
rm -f /etc/pacemaker/authkey
cat > /etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=1024:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
END
tar -C IMAGE -c . | podman import -q - localhost/ward:1
"#;

/// Removes the containers' cgroups on drop, because they belong to the shared kernel and not to a
/// host.
struct Groups(String);

impl Groups {
    fn new() -> Self {
        Self(format!("systole-bundles-{}", boot_us()))
    }
}

impl Drop for Groups {
    fn drop(&mut self) {
        let mut roots = vec![PathBuf::from("/sys/fs/cgroup")];
        roots.extend(folders(Path::new("/sys/fs/cgroup")));
        for root in roots {
            remove_empty(&root.join(&self.0));
        }
    }
}

/// Powers off all hosts on drop, even after a failure.
struct Power<'a>(&'a Lab);

impl Drop for Power<'_> {
    fn drop(&mut self) {
        for host in self.0.names() {
            drop(self.0.crash(&host));
        }
    }
}

fn folders(at: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(at).into_iter().flatten().flatten();
    let folders = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
    folders.map(|it| it.path()).collect()
}

/// Removes a cgroup tree. Groups with processes remain, but there are none once the hosts are off.
fn remove_empty(group: &Path) {
    for inner in folders(group) {
        remove_empty(&inner);
    }
    drop(fs::remove_dir(group));
}

fn is_there(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok()
}

/// Creates the image's files and returns their directory.
fn draw_image(lab: &Lab) -> PathBuf {
    let image = lab.dir().join("image");
    let program = Path::new(crate::program());
    for dir in ["bin", "proc", "sys", "dev", "etc", "tmp", "srv", "usr/sbin"] {
        fs::create_dir_all(image.join(dir)).unwrap();
    }
    let add = |from: &Path, at: &str| {
        let at = image.join(at.trim_start_matches('/'));
        fs::create_dir_all(at.parent().unwrap()).unwrap();
        fs::copy(from, &at).unwrap();
        fs::set_permissions(&at, fs::Permissions::from_mode(0o755)).unwrap();
    };
    add(Path::new("/bin/busybox"), "bin/busybox");
    for name in ["sh", "true", "cat", "test", "rm"] {
        symlink("busybox", image.join("bin").join(name)).unwrap();
    }
    add(program, "usr/bin/systole");
    // Debug symbols make up most of the binary.
    let inside = image.join("usr/bin/systole");
    drop(Command::new("strip").arg(inside).output());
    let remoted = image.join("usr/sbin/pacemaker-remoted");
    symlink("../bin/systole", remoted).unwrap();
    let programs = [program, Path::new("/bin/busybox")];
    let libraries = Command::new("ldd").args(programs).output().unwrap().stdout;
    let libraries = String::from_utf8(libraries).unwrap();
    // In the output of `ldd`, a path followed by a colon names the program, not a library.
    let paths = libraries
        .split_whitespace()
        .filter(|word| word.starts_with('/'));
    for library in paths.filter(|word| !word.ends_with(':')) {
        add(Path::new(library), library);
    }
    let agent = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/netns/ward.sh");
    add(&agent, "usr/lib/ocf/resource.d/test/ward");
    image
}

struct Stage<'a> {
    cluster: &'a Cluster<'a>,
}

impl Stage<'_> {
    fn sh(&self, host: &str, line: &str) -> String {
        let output = self.cluster.run(host, &["sh", "-c", line]).unwrap();
        assert_eq!(
            output.code, 0,
            "{line} on {host}: {}{}",
            output.out, output.err
        );
        output.out
    }

    fn status(&self) -> String {
        self.cluster
            .crm_on_any_host(&["status"])
            .unwrap_or_default()
    }

    /// Returns the host and role of each running replica.
    fn replicas(&self) -> Vec<(String, String)> {
        let status = self.status();
        let lines = status
            .lines()
            .filter(|line| line.contains("(ocf:test:ward)"));
        let placed = lines.filter_map(|line| {
            let (_, place) = line.rsplit_once(":\t ")?;
            let (role, host) = place.split_once(' ')?;
            host.starts_with("host")
                .then(|| (host.to_owned(), role.to_owned()))
        });
        placed.collect()
    }

    /// Whether all replicas run on separate hosts and exactly one is promoted.
    fn is_settled(&self) -> bool {
        let replicas = self.replicas();
        let mut hosts: Vec<&str> = replicas.iter().map(|(host, _)| host.as_str()).collect();
        hosts.sort_unstable();
        let promoted = replicas.iter().filter(|(_, role)| role == "Promoted");
        hosts == HOSTS && promoted.count() == 1
    }

    fn promoted(&self) -> String {
        let mut replicas = self.replicas().into_iter();
        replicas.find(|(_, role)| role == "Promoted").unwrap().0
    }

    fn containers(&self, host: &str) -> String {
        self.sh(
            host,
            "podman ps -a --no-trunc --format '{{.ID}} {{.Names}}'",
        )
    }
}

/// Builds hosts with podman and the image. If a prerequisite is missing, reports a skip and returns
/// `None`.
fn hosts(count: u8) -> Option<Lab> {
    for program in ["podman", "runc", "busybox", "ldd"] {
        if !is_there(program) {
            crate::skip(&format!("{program} is not installed"));
            return None;
        }
    }
    let lab = Lab::build(LabConfig {
        hosts: count,
        program: PathBuf::from(crate::program()),
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: None,
    })
    .unwrap();
    let furnish = FURNISH.replace("IMAGE", &draw_image(&lab).display().to_string());
    for host in lab.names() {
        let limit = Duration::from_secs(60);
        let made = lab.run(&host, &["sh", "-c", &furnish], &[], limit).unwrap();
        if made.code != 0 {
            crate::skip(&format!("podman failed to create the image: {}", made.err));
            return None;
        }
    }
    Some(lab)
}

fn bundle(groups: &Groups, replicas: u8) -> String {
    format!(
        "property stonith-enabled=true\n\
         primitive power stonith:fence_hook params hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none\n\
         primitive ward-rsc ocf:test:ward op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted \
         meta notify=true\n\
         bundle ward podman image=localhost/ward:1 replicas={replicas} promoted-max=1 options=\"--cgroup-parent=/{}\" \
         network ip-range-start=10.77.0.101 host-interface=eth0 host-netmask=24 port-mapping port=80 \
         storage storage-mapping source-dir-root=/var/ward target-dir=/srv options=rw primitive ward-rsc\n",
        groups.0
    )
}

fn replicas_run_in_podman_containers() {
    // Dropped last, after all hosts are off.
    let groups = Groups::new();
    let Some(lab) = hosts(3) else { return };
    let _power = Power(&lab);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(60_000).unwrap();
    let stage = Stage { cluster: &cluster };
    let begun = boot_us();
    let took = |begun: u64| (boot_us() - begun) as f64 / 1e6;
    cluster.load(&bundle(&groups, 3)).unwrap();
    cluster
        .wait("three replicas", 60_000, || stage.is_settled())
        .unwrap();
    println!("three replicas after {:.1} s", took(begun));
    let status = stage.status();
    let title = "Container bundle set: ward [localhost/ward:1]";
    assert!(status.contains(title), "{status}");
    assert!(!status.contains("Failed"), "{status}");

    // All hosts share one authkey, readable only by root.
    let file = |host| {
        stage.sh(
            host,
            "stat -c %a /etc/pacemaker/authkey; cat /etc/pacemaker/authkey",
        )
    };
    let first = file("host1");
    assert!(first.starts_with("600\n"), "{first}");
    assert!(HOSTS.iter().all(|host| file(host) == first));

    // Check the calls that the agent received, and the remote node's log.
    let host = stage.promoted();
    let told = stage.sh(&host, "cat /var/ward/ward-*/ward.log");
    assert!(told.contains("start as ward-"), "{told}");
    let order = "\nnotify pre promote\npromote\nnotify post promote";
    assert!(told.contains(order), "{told}");
    let log = stage.sh(&host, "cat /var/log/pacemaker/bundles/ward-*/pacemaker.log");
    assert!(log.contains("remote node ward-"), "{log}");

    // Kill a container: a replacement starts and authenticates again.
    let before = stage.containers(&host);
    let begun = boot_us();
    stage.sh(&host, "podman kill $(podman ps -q)");
    let replaced = || {
        let now = stage.containers(&host);
        now != before && now.contains("ward-podman") && stage.is_settled()
    };
    cluster.wait("another container", 60_000, replaced).unwrap();
    println!("recovered after {:.1} s", took(begun));

    // Crash a host: another replica is promoted.
    let host = stage.promoted();
    let begun = boot_us();
    lab.crash(&host).unwrap();
    let promoted = || {
        let replicas = stage.replicas();
        let mut replicas = replicas.iter();
        replicas.any(|(now, role)| role == "Promoted" && *now != host)
    };
    cluster
        .wait("another replica to be promoted", 60_000, promoted)
        .unwrap();
    println!("promoted elsewhere after {:.1} s", took(begun));

    cluster
        .crm_on_any_host(&["resource", "stop", "ward"])
        .unwrap();
    let left = HOSTS.into_iter().filter(|it| *it != host);
    let left: Vec<&str> = left.collect();
    let gone = || {
        let mut left = left.iter();
        left.all(|host| stage.containers(host).trim().is_empty())
    };
    cluster
        .wait("the containers to be removed", 60_000, gone)
        .unwrap();
    // Each address is removed after its container.
    let bare = || {
        let mut left = left.iter();
        left.all(|host| {
            let addresses = stage.sh(host, "ip -o -4 address show dev eth0");
            !addresses.contains("10.77.0.10")
        })
    };
    cluster
        .wait("the addresses to be removed", 60_000, bare)
        .unwrap();
}

/// A bundle runs on a remote node. A cluster member holds the connections to both the remote node
/// and the container, and sends the remote node the files that its containers need.
fn remote_node_hosts_containers() {
    let groups = Groups::new();
    let Some(lab) = hosts(2) else { return };
    let _power = Power(&lab);
    let members = |name: &str| match name {
        "host1" => vec![lab.ip(name)],
        _ => Vec::new(),
    };
    let cluster = Cluster::bootstrap_at(&lab, None, members).unwrap();
    let stage = Stage { cluster: &cluster };
    let online = || cluster.online("host1").len() == 1;
    cluster.wait("a member", 60_000, online).unwrap();
    let token = cluster.systole("host1", &["token", "--remote", "host2"]);
    let token = token.unwrap().trim().to_owned();
    let program = lab.bin().join("systole").display().to_string();
    stage.sh("host2", &format!("{program} remote join {token}"));
    let dir = lab.disk("host2").display().to_string();
    let argv = [program.as_str(), "remote", "--dir", &dir];
    lab.start("host2", "remote", &argv, &[]).unwrap();
    // Give the bundle another control port, because the remote node itself listens on the default
    // port on all addresses.
    let bundle = bundle(&groups, 1).replace(" network ", " network control-port=3131 ");
    let remote = format!(
        "{bundle}primitive host2 ocf:pacemaker:remote params server={} op monitor interval=10s\n\
         location there ward inf: host2\n",
        lab.ip("host2")
    );
    cluster.load(&remote).unwrap();
    let runs = || stage.replicas() == [("host2".to_owned(), "Promoted".to_owned())];
    cluster.wait("a replica on host2", 60_000, runs).unwrap();
    assert!(stage.containers("host2").contains("ward-podman-0"));
    assert_eq!(stage.containers("host1").trim(), "");
}
