//! The multi-cluster overview: two clusters, monitored from a machine that belongs to neither.

use std::path::PathBuf;
use std::time::Duration;

use systole_lab::cluster::Cluster;
use systole_lab::lab::{Lab, LabConfig};

use super::browser::Browser;
use crate::wait::until;

const SERVICE: &str =
    "property stonith-enabled=false\nprimitive till ocf:systole:Dummy op monitor interval=10s\n";

pub(crate) fn two() {
    let lab = Lab::build(LabConfig {
        hosts: 3,
        program: PathBuf::from(crate::program()),
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: None,
    })
    .unwrap();
    // The test runs in the bridge's namespace, and needs its own address to reach the hosts.
    let address = ["address", "add", "10.77.0.254/24", "dev", "lan"];
    let done = std::process::Command::new("ip").args(address).status();
    assert!(done.unwrap().success(), "ip {}", address.join(" "));
    let program = lab.program().display().to_string();
    let mut named = String::new();
    let mut clusters = Vec::new();
    for (host, name) in [("host1", "bank"), ("host2", "shop")] {
        let only = |it: &str| {
            if it == host {
                vec![lab.ip(it)]
            } else {
                Vec::new()
            }
        };
        let cluster = Cluster::bootstrap_at(&lab, Some("wan"), only).unwrap();
        let settings = lab.disk(host).join("node.toml");
        let text = std::fs::read_to_string(&settings).unwrap();
        std::fs::write(&settings, text + "\n[web]\nfrom = [\"10.77.0.0/24\"]\n").unwrap();
        let env = [("SYSTOLE_DIR", lab.disk(host).display().to_string())];
        lab.start(host, "web", &[&program, "web"], &env).unwrap();
        // Follow the instructions that the web UI shows when no clusters are configured.
        let words = ["token", "--web", "--name", "overview", "--scope", "read"];
        let mut token = until("the token", || cluster.systole(host, &words).ok());
        token += &cluster
            .systole(host, &["token", "--web", "--authority"])
            .unwrap();
        let file = lab.dir().join(format!("{name}.token"));
        std::fs::write(&file, token).unwrap();
        let ip = lab.ip(host);
        named += &format!(
            "  {{ name = \"{name}\", addresses = [\"{ip}\"], token-file = \"{}\" }},\n",
            file.display()
        );
        clusters.push(cluster);
    }
    let file = lab.dir().join("service.crm");
    std::fs::write(&file, SERVICE).unwrap();
    let file = file.display().to_string();
    let load = ["-w", "configure", "load", "update", &file];
    for (cluster, host) in clusters.iter().zip(["host1", "host2"]) {
        cluster.crm(host, &load).unwrap();
    }

    let outside = lab.disk("host3");
    let dir = outside.display().to_string();
    let argv = [program.as_str(), "web", "--only-clusters", "--dir", &dir];
    lab.start("host3", "web", &argv, &[]).unwrap();
    let anna = Browser::start(&lab, "host3");
    until("the web server", || anna.opens("/").then_some(()));
    anna.reads(
        "main",
        &[
            "No other clusters are configured",
            "token --web --name overview",
        ],
    );
    std::fs::write(
        outside.join("systole.toml"),
        format!("[web]\nclusters = [\n{named}]\n"),
    )
    .unwrap();
    anna.reads("h1", &["None of the 2 clusters is down."]);
    anna.reads(
        "#clusters",
        &[
            "bank",
            "shop",
            "till is running. If host1 fails",
            "till is running. If host2 fails",
        ],
    );

    // The cluster in the worst state is listed first, and an unreachable one is not shown as
    // healthy.
    let nowhere = [
        "-F",
        "configure",
        "location",
        "nowhere",
        "till",
        "-inf:",
        "host2",
    ];
    clusters[1].crm("host2", &nowhere).unwrap();
    anna.reads("h1", &["1 of 2 clusters needs immediate attention."]);
    let first = "return document.querySelector('#clusters tbody tr').innerText";
    let first = || {
        anna.run(first, vec![])
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    assert!(
        first().contains("shop") && first().contains("till is not running"),
        "{}",
        first()
    );
    clusters[1]
        .crm("host2", &["configure", "delete", "nowhere"])
        .unwrap();
    anna.reads("h1", &["None of the 2 clusters is down."]);
    lab.crash("host2").unwrap();
    anna.reads("h1", &["1 of 2 clusters is not responding."]);
    assert!(first().contains("not responding since"), "{}", first());
    let html = anna.run("return document.documentElement.outerHTML", vec![]);
    assert!(
        !html.as_str().unwrap().contains("systole-web1"),
        "tokens must not reach the browser"
    );
}
