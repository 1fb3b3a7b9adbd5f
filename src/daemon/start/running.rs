//! Starts a node's listeners, main loop and background tasks, and waits for a reason to exit.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::Context as _;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::components::Components;
use super::open::OpenNode;
use crate::raft::ChangeStream;
use crate::rpc::{self, JoinHandler};
use crate::supervisor::{Supervisor, WatchedTasks};
use crate::{
    cib_files, deliver, duplicate, housekeeping, names, pair, process_alias, progress, readiness,
    reload, runtime, secrets, start_state, stop,
};

/// A node that serves peers and clients.
pub(super) struct RunningNode {
    pub(super) components: Components,
    routing: JoinHandle<String>,
    pub(super) reload: JoinHandle<()>,
    failures: mpsc::Receiver<String>,
    pub(super) is_shutting_down: Arc<AtomicBool>,
    _admin_listener: rpc::ListenerHandle,
    _peer_listener: rpc::ListenerHandle,
}

impl RunningNode {
    pub(super) async fn start(node: &OpenNode, changes: ChangeStream) -> anyhow::Result<Self> {
        let OpenNode {
            paths,
            config,
            raft,
            ..
        } = node;
        let (components, mut inbox) = Components::start(node, changes).await?;
        let (supervisor, failures) = Supervisor::new();
        let service = components.start_service(node, &supervisor);
        let remote_connections = service.remote_connections.clone();
        // Not supervised: a failed check must not end the daemon.
        tokio::spawn(readiness::run_loop(Arc::clone(&service)));
        if node.role().runs_resources() {
            let service = Arc::clone(&service);
            let agent_env = service.executor.agent_environment().clone();
            let probe = move |resource: String| {
                let service = Arc::clone(&service);
                async move { service.cleanup(Some(&resource), None, true).await.is_ok() }
            };
            let (raft, is_system) = (raft.clone(), paths.is_system());
            tokio::spawn(crate::managed_units::run_loop(
                raft,
                config.node,
                agent_env,
                is_system,
                probe,
            ));
        }
        let peer_listener = rpc::serve_peers(
            components.addresses.subscribe_peer_addresses(),
            &node.keys,
            raft.clone(),
            Some(JoinHandler::new(paths, config.cluster)?),
            Arc::clone(&service) as Arc<dyn rpc::PeerService>,
        )
        .await?;
        let admin_listener = rpc::serve_tools(&paths.socket, &config.admin_group, service).await?;
        runtime::link_pacemaker_socket(paths);

        let router = components
            .router(node, remote_connections, &supervisor)
            .await?;
        WatchedTasks {
            router_steps: Arc::clone(&router.steps),
            coordinator: components.coordinator.clone(),
            executor: components.executor.clone(),
            fencer: components.fencer.clone(),
            raft: raft.clone(),
        }
        .start()
        .context("failed to start the supervisor's thread")?;
        // After a reload or a crash, standby would stop running resources.
        if !node.startup.resumed && node.role().runs_resources() {
            let output = cib_files::load_restored(raft, paths, inbox.executor);
            inbox.executor =
                start_state::apply(paths.socket.clone(), config.name.to_string(), output);
        }
        let member = reload::Member {
            raft: raft.clone(),
            presence: components.presence.clone(),
            router: components.router_requests.clone(),
            socket: paths.socket.clone(),
        };
        let running = Self {
            routing: tokio::spawn(router.run(inbox)),
            reload: tokio::spawn(reload::exit_on_signal(
                components.executor.clone(),
                Some(member),
            )),
            components,
            failures,
            is_shutting_down: Arc::default(),
            _admin_listener: admin_listener,
            _peer_listener: peer_listener,
        };
        running.spawn_background_tasks(node, &supervisor);
        Ok(running)
    }

    fn spawn_background_tasks(&self, node: &OpenNode, supervisor: &Supervisor) {
        let OpenNode {
            paths,
            config,
            peers,
            raft,
            ..
        } = node;
        let Components {
            presence,
            attributes,
            executor,
            ..
        } = &self.components;
        let coordinator = self.components.coordinator.clone();
        let is_idle = move || !coordinator.status().busy;
        supervisor.spawn(
            "the placement of the leader",
            (peers.clone()).place_leader(raft.clone(), presence.clone(), is_idle),
        );
        supervisor.spawn(
            "the address watcher",
            Arc::clone(&self.components.addresses).sync_listeners(raft.clone()),
        );
        supervisor.spawn(
            "the progress monitor",
            progress::run(
                raft.clone(),
                presence.clone(),
                attributes.clone(),
                node.timing.presence,
                &deliver::BACKLOG,
                Arc::clone(&self.is_shutting_down),
            ),
        );
        supervisor.spawn(
            "housekeeping",
            housekeeping::run_loop(raft.clone(), config.name.clone()),
        );
        let secrets_dir = executor.agent_environment().secrets.clone();
        supervisor.spawn(
            "the replication of secrets",
            secrets::run_sync_loop(raft.clone(), peers.clone(), config.node, secrets_dir),
        );
        if node.role().runs_resources() {
            let (raft, name) = (raft.clone(), config.name.clone());
            executor.set_owner_lookup(move |rsc, unit| {
                Box::pin(crate::managed_units::runs_elsewhere(
                    raft.clone(),
                    name.clone(),
                    rsc,
                    unit,
                ))
            });
        }
        let recorder = crate::problems::Recorder {
            raft: raft.clone(),
            name: config.name.clone(),
            coordinator: self.components.coordinator.clone(),
            presence: presence.clone(),
            alerts: self.components.alerts.clone(),
            is_shutting_down: Arc::clone(&self.is_shutting_down),
        };
        tokio::spawn(recorder.run());
        crate::maintain::spawn(raft, paths, config.name.as_str());
        tokio::spawn(cib_files::run_loop(raft.clone(), paths.clone()));
        tokio::spawn(pair::retire_when_replaced(raft.clone(), paths.data.clone()));
        if let Some(file) = std::env::var_os(crate::clock::LAB_CLOCK) {
            tokio::spawn(housekeeping::follow_clock_offset(file.into()));
        }
    }

    /// Returns once the node is to shut down.
    ///
    /// # Errors
    /// A component has failed, or the daemon must restart.
    pub(super) async fn serve(&mut self, node: &OpenNode) -> anyhow::Result<()> {
        let OpenNode {
            paths,
            config,
            raft,
            ..
        } = node;
        let Components {
            presence,
            executor,
            guard_client,
            shared,
            shutdown_handle,
            ..
        } = &self.components;
        let (me, name) = (config.node, &config.name);
        // Without systemd there is nothing to notify.
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
        tracing::info!(node = %name, "{name} (node {me}) is up");

        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let duplicate = duplicate::await_report(paths.clone(), presence.clone(), node.startup.boot);
        let renamed = names::await_rename(
            raft.clone(),
            presence.clone(),
            paths.clone(),
            Arc::clone(config),
        );
        let is_idle = || executor.status().active.is_empty() && !raft.local().owns_resources(me);
        let failure = tokio::select! {
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
            () = shutdown_handle.requested() => None,
            () = stop::await_cluster_stop(raft, me, shared) => None,
            // In a task of its own, because each Raft message would wake this thread.
            Ok(why) = tokio::spawn(raft.stopped()) => Some(format!("raft has stopped: {why}")),
            ended = &mut self.routing => Some(ended.unwrap_or_else(|e| format!("the daemon's main loop failed: {e}"))),
            Some(why) = self.failures.recv() => Some(why),
            _ = &mut self.reload => Some("the reload handler has ended".into()),
            Ok(why) = tokio::spawn(duplicate) => Some(why),
            Ok(Some(())) = tokio::spawn(process_alias::await_kill(paths.clone())) => Some("pacemakerd was killed".into()),
            Ok(()) = tokio::spawn(renamed) => Some(names::restart(paths, guard_client, is_idle).await),
        };
        failure.map_or(Ok(()), |why| Err(anyhow::anyhow!(why)))
    }
}
