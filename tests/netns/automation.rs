//! The Ansible role and the cloud-init user data in `cib-examples/` each build a three-node cluster.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use systole_lab::cluster::{Cluster, Prober};
use systole_lab::lab::Lab;

use crate::cluster::{VIP, lab_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "automation::ansible_builds_a_cluster_and_then_changes_nothing",
        ansible_builds_a_cluster_and_then_changes_nothing,
    ),
    (
        "automation::user_data_builds_a_cluster_in_any_boot_order",
        user_data_builds_a_cluster_in_any_boot_order,
    ),
];

fn example(name: &str) -> PathBuf {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("cib-examples");
    examples.join(name)
}

/// Returns a handle for a cluster that no host has joined yet.
fn empty_cluster(lab: &Lab) -> Cluster<'_> {
    Cluster::bootstrap_at(lab, None, |_| Vec::new()).unwrap()
}

fn write_script(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Returns the PID of a host's init process.
fn init_pid(host: &str) -> String {
    let is_init = |pid: &String| {
        let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.contains(&format!("\0lab-host\0{host}\0")) && line.ends_with("\0inside\0")
    };
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let mut pids = entries.map(|entry| entry.file_name().into_string().unwrap());
    pids.find(is_init).unwrap()
}

/// Copies the example, and writes an inventory in which each host's Python interpreter enters that
/// host's namespaces. Returns the directory.
fn prepare_playbook(lab: &Lab) -> PathBuf {
    let dir = lab.dir().join("ansible");
    let mut copy = Command::new("cp");
    copy.arg("-r").arg(example("ansible")).arg(&dir);
    assert!(copy.status().unwrap().success());
    let configuration = fs::read_to_string(dir.join("cluster.crm")).unwrap();
    let configuration = configuration.replace("192.0.2.100", &VIP.to_string());
    fs::write(dir.join("cluster.crm"), configuration).unwrap();
    write_script(&lab.bin().join("systemctl"), include_str!("systemctl.sh"));
    let mut inventory = String::from("[systole]\n");
    for host in lab.names() {
        let (home, disk, bin) = (lab.dir().join(&host), lab.disk(&host), lab.bin());
        let python = home.join("python");
        let (home, disk, bin) = (home.display(), disk.display(), bin.display());
        let script = format!(
            "#!/bin/sh\nexport SYSTOLE_DIR={disk} UNIT_STATE={home} PATH={bin}:$PATH\n\
             exec nsenter --target {} --net --uts --mount --pid /usr/bin/python3 \"$@\"\n",
            init_pid(&host)
        );
        write_script(&python, &script);
        inventory += &format!(
            "{host} ansible_connection=local ansible_become=false ansible_python_interpreter={} \
             systole_packages=[] systole_data_dir={disk} systole_addresses=\"['{}']\" \
             systole_settings_file={home}/systole.toml systole_settings=\"profile = 'normal'\"\n",
            python.display(),
            lab.ip(&host)
        );
    }
    fs::write(dir.join("inventory.ini"), inventory).unwrap();
    dir
}

/// Runs the playbook, and meanwhile starts the daemons that it asks for. Returns its success and
/// output.
fn run_playbook(cluster: &Cluster<'_>, dir: &Path, options: &[&str]) -> (bool, String) {
    let log = fs::File::create(dir.join("log")).unwrap();
    let mut playbook = Command::new("ansible-playbook")
        .args(["-i", "inventory.ini", "site.yml"])
        .args(options)
        .current_dir(dir)
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .env("LC_ALL", "C.UTF-8")
        .env("HOME", dir)
        .env("ANSIBLE_REMOTE_TMP", dir.join("tmp"))
        .env("ANSIBLE_PIPELINING", "true")
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap();
    while playbook.try_wait().unwrap().is_none() {
        for host in cluster.lab.names() {
            let is_wanted = cluster.lab.dir().join(&host).join("start").exists();
            if is_wanted && cluster.daemon(&host).is_none() {
                cluster.start_daemon(&host).unwrap();
            }
            reload_if_requested(cluster, &host);
        }
        thread::sleep(Duration::from_millis(50));
    }
    let output = fs::read_to_string(dir.join("log")).unwrap();
    (playbook.wait().unwrap().success(), output)
}

fn reload_if_requested(cluster: &Cluster<'_>, host: &str) {
    let file = |host: &str, name: &str| cluster.lab.dir().join(host).join(name);
    if !file(host, "reload").exists() {
        return;
    }
    let (daemon, limit) = (cluster.daemon(host).unwrap(), Duration::from_secs(30));
    cluster.signal_daemon(host, Signal::USR2).unwrap();
    cluster.lab.wait_for_exit(&daemon, limit).unwrap();
    thread::sleep(Duration::from_secs(1));
    cluster.start_daemon(host).unwrap();
    fs::rename(file(host, "reload"), file(host, "reloaded")).unwrap();
    for other in cluster.lab.names() {
        assert!(!file(&other, "reload").exists(), "overlapping reloads");
    }
}

fn ansible_builds_a_cluster_and_then_changes_nothing() {
    if !crate::has_programs(&["ansible-playbook", "nsenter"]) {
        return;
    }
    let lab = lab_of(3, false);
    let (cluster, dir) = (empty_cluster(&lab), prepare_playbook(&lab));

    let (ok, output) = run_playbook(&cluster, &dir, &["--limit", "host2"]);
    assert!(!ok && output.contains("host1, host3 may be"), "{output}");
    assert!(!lab.disk("host2").join("node.toml").exists());

    let (ok, output) = run_playbook(&cluster, &dir, &[]);
    assert!(ok && !output.contains("changed=0"), "{output}");
    let (_, apply) = output.split_once("Apply the configuration").unwrap();
    assert!(apply.contains("changed: [host1]"), "{output}");
    cluster.await_all_online(30_000).unwrap();
    let prober = Prober::start(&lab, VIP).unwrap();
    prober.await_reply(30_000).unwrap();
    prober.stop().unwrap();
    let history = cluster.crm("host3", &["cib", "log"]).unwrap();

    let (ok, output) = run_playbook(&cluster, &dir, &[]);
    assert!(ok && output.matches("changed=0").count() == 3, "{output}");
    assert_eq!(cluster.crm("host3", &["cib", "log"]).unwrap(), history);

    let changed = r##"{"systole_settings": "# changed"}"##;
    let (ok, output) = run_playbook(&cluster, &dir, &["--extra-vars", changed]);
    assert!(ok, "{output}");
    for host in lab.names() {
        assert!(lab.dir().join(host).join("reloaded").exists(), "{output}");
    }
}

/// Returns a shell script that does what cloud-init does for `write_files` and `runcmd`.
fn user_data_script(name: &str, token: &str) -> String {
    let text = fs::read_to_string(example("cloud-init").join(name)).unwrap();
    let text = text.replace("TOKEN", token);
    let value = |key: &str| text.lines().find_map(|line| line.trim().strip_prefix(key));
    let (_, commands) = text.split_once("\nruncmd:\n").unwrap();
    format!(
        "set -e; printf %s '{}' > {}\n{}",
        value("content: ").unwrap(),
        value("- path: ").unwrap(),
        commands.replace("  - ", "")
    )
}

fn user_data_builds_a_cluster_in_any_boot_order() {
    let lab = lab_of(3, false);
    let cluster = empty_cluster(&lab);
    let first = lab.ip("host1").to_string();
    let token = cluster.systole("host3", &["token", "generate", &first]);
    let token = token.unwrap();
    let boot = |host: &str, user_data: &str| {
        let script = user_data_script(user_data, token.trim());
        let output = cluster.run(host, &["/bin/sh", "-c", &script]).unwrap();
        assert!(output.out.starts_with("changed"), "{host}: {output:?}");
        // On a real machine, `init` and `join` start the systemd unit.
        cluster.start_daemon(host).unwrap();
    };
    thread::scope(|scope| {
        for host in ["host2", "host3"] {
            scope.spawn(move || boot(host, "other-nodes.yaml"));
        }
        boot("host1", "first-node.yaml");
    });
    cluster.await_all_online(30_000).unwrap();
}
