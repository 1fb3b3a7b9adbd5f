//! Runs Debian's `ocf-tester` on each of our agents to check OCF compliance.

#![expect(
    clippy::disallowed_methods,
    reason = "the test starts the program as a person does"
)]

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use crate::SYSTOLE;

const TESTER: &str = "/usr/sbin/ocf-tester";

/// Script that creates a link for test addresses. It runs in a private network namespace.
const WITH_LINK: &str = "ip link set lo up && ip link add d0 type veth peer d1 && ip link set d0 up && ip link set d1 up && \
                         ip addr add 10.9.0.1/24 dev d0 && exec \"$@\"";

#[test]
fn all_own_agents_pass_ocf_tester() {
    for needed in [TESTER, "/usr/bin/xmllint", "/bin/ping"] {
        if !Path::new(needed).exists() {
            return skip(&format!("{needed} is not installed"));
        }
    }
    if !nix::unistd::geteuid().is_root() {
        return skip("ocf-tester tries agents as another user, too, and only root can");
    }
    let dir = tempfile::tempdir().expect("a temporary directory");
    let place = dir.path();
    let program = place.join("systole");
    // Link or copy the binary, because the user that runs the agents may not have access to the
    // build directory.
    if std::fs::hard_link(SYSTOLE, &program).is_err() {
        std::fs::copy(SYSTOLE, &program).expect("the binary can be copied");
    }
    systole_cluster::agents::install(&place.join("agents"), &program).expect("writable");
    // Stub `attrd_updater`, which would need a running cluster.
    write(&place.join("attrd_updater"), "#!/bin/sh\nexit 0\n");
    write(
        &place.join("smartctl"),
        "#!/bin/sh\necho SMART Health Status: OK\n",
    );
    std::fs::set_permissions(place, std::fs::Permissions::from_mode(0o755))
        .expect("chmod succeeds");

    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback");
    let port = listener.local_addr().expect("bound").port();
    let ours = systole_cluster::agents::OCF
        .into_iter()
        .map(|(name, _)| name);
    let mut failed = Vec::new();
    for agent in ours.chain(systole_cluster::agents::NATIVE) {
        let parameters = match agent {
            "Dummy" | "Stateful" | "HealthCPU" | "HealthIOWait" | "attribute" => Vec::new(),
            "HealthSMART" => vec![format!("smartctl={}/smartctl", place.display())],
            "ping" => vec!["host_list=127.0.0.1".to_owned(), "attempts=1".to_owned()],
            "Routes" => vec!["routes=10.8.0.0/16 via 10.9.0.2".to_owned()],
            "check" => vec!["command=/bin/true".to_owned()],
            "counter" => vec![format!("file={}", place.join("count").display())],
            "ethmonitor" | "linkmonitor" => vec!["interface=lo".to_owned()],
            "hostconfig" => vec![format!("pidfile={}/host.pid", place.display())],
            "notify" => vec!["state_files=absent".to_owned()],
            "portcheck" => vec!["ip=127.0.0.1".to_owned(), format!("port={port}")],
            "process" => vec!["command=/bin/sleep".to_owned(), "args=1000".to_owned()],
            "provider" => [
                "ip=192.0.2.7",
                "assign=true",
                "holder=hostname",
                "identity=hostname",
            ]
            .map(String::from)
            .into(),
            "Addresses" => vec!["addresses=10.9.0.7,10.9.0.8/24".to_owned()],
            "Director" => vec![
                "servers=a 192.0.2.100 80 { protocol TCP; real_server 127.0.0.1 80 { } }"
                    .to_owned(),
            ],
            "IPaddr2" => vec!["ip=10.9.0.7".to_owned(), "nic=d0".to_owned()],
            "VirtualServer" => vec![
                "address=192.0.2.100 80".to_owned(),
                "config=protocol TCP; real_server 127.0.0.1 80 { TCP_CHECK { } }".to_owned(),
            ],
            "vrrp" => vec![
                "interface=d0".to_owned(),
                "vrid=7".to_owned(),
                "addresses=10.9.0.7/24".to_owned(),
            ],
            // It needs a running cluster: see tests/operations/databases.py.
            "postgresql" => continue,
            other => panic!("add test parameters for the agent {other}"),
        };
        let mut tester = match agent {
            "Addresses" | "Director" | "IPaddr2" | "Routes" | "VirtualServer" | "vrrp" => {
                let mut apart = Command::new("unshare");
                apart.args(["--net", "sh", "-c", WITH_LINK, "sh", TESTER]);
                apart
            }
            _ => Command::new(TESTER),
        };
        let path = format!(
            "{}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            place.display()
        );
        let ended = tester
            .args(["-n", "tried"])
            .args(parameters.iter().flat_map(|it| ["-o", it]))
            .arg(place.join("agents/ocf/systole").join(agent))
            .env("PATH", &path)
            .env("OCF_ROOT", "/usr/lib/ocf")
            .env("HA_RSCTMP", place)
            .env("HA_VARRUN", place)
            .output()
            .expect("the program starts");
        if ["vrrp", "linkmonitor", "ethmonitor"].contains(&agent) {
            // ocf-tester ends with a migration to this node and does not stop the resource
            // afterwards.
            let stopped = Command::new(place.join("agents/ocf/systole").join(agent))
                .arg("stop")
                .envs(parameters.iter().filter_map(|it| {
                    let (name, value) = it.split_once('=')?;
                    Some((format!("OCF_RESKEY_{name}"), value))
                }))
                .env("PATH", &path)
                .env("OCF_RESOURCE_INSTANCE", "tried")
                .env("HA_RSCTMP", place)
                .status();
            assert!(stopped.expect("the program starts").success());
        }
        if !ended.status.success() {
            let said = [ended.stdout, ended.stderr].concat();
            failed.push(format!("{agent}:\n{}", String::from_utf8_lossy(&said)));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

fn write(path: &Path, script: &str) {
    std::fs::write(path, script).expect("writable");
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
}

/// Reports the test as skipped. Fails in CI.
fn skip(why: &str) {
    assert!(
        std::env::var_os("CI").is_none(),
        "tests cannot be skipped in CI: {why}"
    );
    eprintln!("SKIPPED: {why}");
}
