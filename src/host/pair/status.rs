//! What the pair process tells its daemon and its peers.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::checks::Checks;
use super::config::Config;
use super::instances::{Instances, Running};
use super::log::log;
use super::peers::{Hello, PeerSocket};
use crate::clock::Mono;
use crate::ocf::Env;
use crate::ocf::attributes::{self, Attributes};
use crate::pair_control::{FILE_ATTRIBUTE, PEER_ATTRIBUTE};
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::vrrp::status::SpeakerState;

/// Exists only on a host that `systole pair` has set up.
pub(super) struct Publisher {
    pub(super) attributes: watch::Sender<Attributes>,
    pub(super) peers: Option<PeerSocket>,
    updater: JoinHandle<()>,
    /// The fingerprint of the running configuration.
    reloads: watch::Sender<String>,
}

fn hello(config: &Config, it: &Running) -> Hello {
    Hello::new(
        &it.config,
        &it.status,
        &config
            .servers
            .keys()
            .map(String::as_str)
            .collect::<String>(),
    )
}

impl Publisher {
    pub(super) async fn start(env: Env) -> Self {
        let (attributes, reloads) = (watch::Sender::default(), watch::Sender::default());
        tokio::spawn(update_resources(reloads.subscribe()));
        Self {
            updater: tokio::spawn(attributes::run(env, attributes.subscribe(), Arc::default())),
            peers: PeerSocket::open()
                .await
                .inspect_err(|error| log(&format!("peers are not shown: {error}")))
                .ok(),
            attributes,
            reloads,
        }
    }

    /// Has the daemon's resources follow the file.
    pub(super) fn on_reload(&self, fingerprint: &str) {
        self.reloads.send_replace(fingerprint.to_owned());
    }

    pub(super) fn greet_peers(&self, config: &Config, instances: &Instances) {
        let Some(socket) = &self.peers else { return };
        for it in instances
            .running
            .values()
            .filter(|it| !it.status.state.is_empty())
        {
            let master = it
                .status
                .master
                .or(it.status.refused.as_ref().map(|it| it.from));
            socket.send(
                &hello(config, it),
                it.config.param("interface"),
                master,
                &it.peers,
            );
        }
    }

    /// `refusal` says why the last reload failed.
    pub(super) fn publish(
        &self,
        config: &Config,
        instances: &Instances,
        checks: &Checks,
        refusal: Option<&String>,
    ) {
        let mut all: Attributes = self
            .attributes
            .borrow()
            .keys()
            .map(|it| (it.clone(), None))
            .collect();
        all.extend(describe(config, instances, checks, refusal, true));
        if *self.attributes.borrow() != all {
            self.attributes.send_replace(all);
        }
    }

    /// Gives the last update a moment.
    pub(super) async fn finish(self) {
        drop(self.attributes);
        let _ = tokio::time::timeout(Duration::from_millis(500), self.updater).await;
    }
}

/// Returns the state as node attributes.
pub(super) fn describe(
    config: &Config,
    instances: &Instances,
    checks: &Checks,
    refusal: Option<&String>,
    has_peer_reports: bool,
) -> Attributes {
    let mut all = Attributes::new();
    all.insert(
        FILE_ATTRIBUTE.into(),
        refusal.or(instances.routes.error.as_ref()).cloned(),
    );
    all.extend(
        checks
            .values
            .iter()
            .map(|(name, it)| (name.clone(), Some(it.to_string()))),
    );
    all.extend(
        checks
            .reasons
            .iter()
            .map(|(name, it)| (format!("{name}-reason"), it.clone())),
    );
    for it in instances
        .running
        .values()
        .filter(|it| !it.status.state.is_empty())
    {
        let (id, mut status) = (&it.config.id, it.status.clone());
        let peers = it.peers.describe(Mono::now(), &hello(config, it));
        status
            .text
            .extend(peers.iter().map(|it| format!("; {}", it.0)));
        if has_peer_reports && peers.is_empty() && status.state == "master" {
            status.text += "; no peer has reported";
        }
        all.insert(
            format!("{PEER_ATTRIBUTE}{id}"),
            peers.into_iter().find(|it| it.1).map(|it| it.0),
        );
        all.insert(SpeakerState::attribute(id), Some(status.value()));
        all.insert(format!("vrrp-{id}"), Some(status.state));
    }
    all
}

async fn update_resources(mut reloads: watch::Receiver<String>) {
    while reloads.changed().await.is_ok() {
        let mut spec = ProcessSpec::new("/proc/self/exe")
            .arg("pair")
            .arg("--update-resources")
            .arg(reloads.borrow().as_str())
            .timeout(Duration::from_secs(60));
        (spec.called, spec.env) = (Some("systole".into()), std::env::vars_os().collect());
        if process::run(spec, std::future::pending()).await.how != ProcessExit::Exited(0) {
            let _ = tokio::time::timeout(Duration::from_secs(30), reloads.changed()).await;
            reloads.mark_changed();
        }
    }
}
