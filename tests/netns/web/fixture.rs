//! Test fixture: a three-host cluster with the web UI on each host, and browsers.

use std::path::PathBuf;
use std::time::Duration;

use systole_lab::cluster::{Cluster, Prober};
use systole_lab::lab::{Lab, LabConfig};

use super::browser::Browser;

/// A fence device, a virtual IP and a group of two resources.
pub(crate) const CONFIGURATION: &str = r#"
property stonith-enabled=true no-quorum-policy=stop
rsc_defaults resource-stickiness=100
primitive power stonith:fence_hook \
    params hook="/run/systole-lab/bin/fence_netns" pcmk_host_check=none \
    op monitor interval=60s timeout=20s
primitive vip ocf:systole:IPaddr2 \
    params ip=10.77.0.100 cidr_netmask=24 \
    op start interval=0 timeout=20s \
    op stop interval=0 timeout=20s \
    op monitor interval=10s timeout=20s
primitive files ocf:systole:Dummy \
    op monitor interval=10s timeout=20s
primitive shop ocf:systole:Dummy \
    op monitor interval=10s timeout=20s
group web files shop
"#;

/// The environment of a workflow.
pub(crate) struct Stage<'a> {
    pub(crate) lab: &'a Lab,
    pub(crate) cluster: &'a Cluster<'a>,
    pub(crate) prober: &'a Prober<'a>,
}

/// Starts the cluster and the web servers, runs `play`, and shuts them down.
pub(crate) fn on_stage(play: impl FnOnce(&Stage<'_>)) {
    // Browsers load the CPUs, so use a slow profile in which a delayed host is not declared lost.
    on_stage_in("wan", play);
}

/// Like `on_stage`, with the given timing profile.
pub(crate) fn on_stage_in(profile: &str, play: impl FnOnce(&Stage<'_>)) {
    on_empty_stage(profile, |stage| {
        stage.cluster.load(CONFIGURATION).unwrap();
        stage.prober.await_reply(30_000).unwrap();
        play(stage);
    });
}

/// Like `on_stage_in`, with nothing configured.
pub(crate) fn on_empty_stage(profile: &str, play: impl FnOnce(&Stage<'_>)) {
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
    let cluster = Cluster::bootstrap(&lab, Some(profile)).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let program = lab.program().display().to_string();
    for host in lab.names() {
        // Allow remote access.
        let settings = lab.disk(&host).join("node.toml");
        let text = std::fs::read_to_string(&settings).unwrap();
        std::fs::write(&settings, text + "\n[web]\nfrom = [\"10.77.0.0/24\"]\n").unwrap();
        let env = [("SYSTOLE_DIR", lab.disk(&host).display().to_string())];
        lab.start(&host, "web", &[&program, "web"], &env).unwrap();
    }
    let vip = std::net::Ipv4Addr::new(10, 77, 0, 100);
    let prober = Prober::start(&lab, vip).unwrap();
    play(&Stage {
        lab: &lab,
        cluster: &cluster,
        prober: &prober,
    });
}

impl Stage<'_> {
    /// Starts a browser on this host.
    pub(crate) fn browser(&self, host: &str) -> Browser {
        Browser::start(self.lab, host)
    }

    /// Returns the host that replies on the virtual IP.
    pub(crate) fn active(&self) -> String {
        self.prober.await_reply(20_000).unwrap()
    }

    /// Runs the crm shell on any host.
    pub(crate) fn crm(&self, words: &[&str]) -> String {
        self.cluster.crm_on_any_host(words).unwrap()
    }
}
