//! Starts the state machines' drivers, and builds the service and the main loop that connect them.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::mpsc;

use super::open::OpenNode;
use super::planner::planner;
use crate::addresses::ListenAddresses;
use crate::agent_env::{agent_environment, alert_config, fencer_config};
use crate::certificates::CertificateManager;
use crate::clock::Mono;
use crate::containers::ContainerEnrollment;
use crate::deliver::CoordinatorNotifier;
use crate::guard::{GuardClient, Journal, RenewalSender};
use crate::incidents::IncidentRecorder;
use crate::notifications::{Alerter, corosync_conf_writer};
use crate::raft::{ChangeStream, Raft};
use crate::remote::{self, RemoteConnections};
use crate::report_part::ReportParts;
use crate::result_writer::ResultWriter;
use crate::route::{GuardLink, Inbox, Router};
use crate::rpc::{self, NodeConfig, Paths};
use crate::scheduler_inputs::InputArchiver;
use crate::service::Service;
use crate::service::web_auth::WebAuthState;
use crate::shared::{RouterRequest, SharedState};
use crate::stop::ShutdownHandle;
use crate::supervisor::Supervisor;
use crate::{
    alerts, attributes, coordinator, executor, fencer, fencing_log, node, presence, runtime,
};

/// The handles of a node's components.
pub(super) struct Components {
    pub(super) addresses: Arc<ListenAddresses>,
    pub(super) presence: presence::Handle,
    pub(super) guard_client: Arc<Mutex<GuardClient>>,
    certificates: Arc<CertificateManager>,
    containers: Arc<ContainerEnrollment>,
    pub(super) executor: executor::driver::Handle,
    pub(super) fencer: fencer::driver::Handle,
    pub(super) attributes: attributes::driver::Handle,
    pub(super) alerts: alerts::driver::Handle,
    incidents: IncidentRecorder,
    pub(super) coordinator: coordinator::Handle,
    notifier: CoordinatorNotifier,
    pub(super) router_requests: mpsc::UnboundedSender<RouterRequest>,
    pub(super) shared: Arc<SharedState>,
    pub(super) shutdown_handle: ShutdownHandle,
}

impl Components {
    /// Returns the components, and the channels that carry their outputs.
    pub(super) async fn start(
        node: &OpenNode,
        changes: ChangeStream,
    ) -> anyhow::Result<(Self, Inbox)> {
        let OpenNode {
            paths,
            config,
            keys,
            peers,
            raft,
            ..
        } = node;
        let addresses = ListenAddresses::new(config, paths.clone(), raft);
        let (presence, presence_out) = start_presence(node, &addresses).await?;
        let guard_client = Arc::new(Mutex::new(GuardClient::new(&paths.data)));
        let certificates =
            CertificateManager::start(raft.clone(), peers.clone(), keys.clone(), paths.clone())?;
        let containers =
            ContainerEnrollment::new(Arc::clone(&certificates), keys.clone(), raft.clone());
        let (executor, executor_out) = executor::driver::start(
            executor_config(paths, config, raft, &guard_client, &containers),
            raft.highest_term(),
            runtime::agent_registry_path(paths),
        );
        let log = Arc::new(fencing_log::Writer(raft.clone(), presence.clone()));
        let (fencer, fencer_out) =
            fencer::driver::start(fencer_config(paths, config), raft.highest_term(), log);
        let (attributes, attributes_out) =
            attributes::driver::start(config.node, config.name.clone());
        let reader = attributes.clone();
        executor.set_attribute_reader(move |name| reader.clone().local_value(name));
        let incidents = IncidentRecorder::start(raft.clone());
        let (coordinator, coordinator_out) = start_coordinator(node, incidents.clone())?;
        let (router_requests, router_inbox) = mpsc::unbounded_channel();
        let inbox = Inbox {
            changes,
            presence: presence_out,
            coordinator: coordinator_out,
            executor: executor_out,
            fencer: fencer_out,
            attributes: attributes_out,
            router_requests: router_inbox,
            two_node_requests: (raft.take_two_node_requests())
                .context("the Raft request channel is already in use")?,
        };
        let components = Self {
            addresses,
            presence,
            guard_client,
            certificates,
            containers,
            executor,
            fencer,
            attributes,
            alerts: alerts::driver::start(alert_config(paths, config)),
            incidents,
            notifier: CoordinatorNotifier::new(raft.clone(), peers.clone(), coordinator.clone()),
            coordinator,
            router_requests,
            shared: Arc::default(),
            shutdown_handle: ShutdownHandle::new(),
        };
        Ok((components, inbox))
    }

    /// Starts the connections to remote nodes, and returns the handler of all requests.
    pub(super) fn start_service(&self, node: &OpenNode, supervisor: &Supervisor) -> Arc<Service> {
        let OpenNode {
            paths,
            config,
            keys,
            peers,
            raft,
            ..
        } = node;
        let (forwarded_requests, forwarded_inbox) = mpsc::unbounded_channel();
        let remote_connections = RemoteConnections::start(remote::Settings {
            name: config.name.clone(),
            raft: raft.clone(),
            keys: keys.clone(),
            certificates: Arc::clone(&self.certificates),
            containers: Arc::clone(&self.containers),
            notifier: self.notifier.clone(),
            highest_term: raft.highest_term(),
            executor: self.executor.clone(),
            attributes: self.attributes.clone(),
            router_requests: self.router_requests.clone(),
            forwarded_requests,
        });
        let secrets_dir = self.executor.agent_environment().secrets.clone();
        let service = Arc::new(Service {
            remote_connections,
            me: config.node,
            name: config.name.clone(),
            raft: raft.clone(),
            peers: peers.clone(),
            common: rpc::CommonAdminHandler::new(
                raft.clone(),
                peers.clone(),
                Arc::clone(config),
                keys.clone(),
            ),
            presence: self.presence.clone(),
            coordinator: self.coordinator.clone(),
            executor: self.executor.clone(),
            fencer: self.fencer.clone(),
            attributes: self.attributes.clone(),
            router_requests: self.router_requests.clone(),
            highest_term: raft.highest_term(),
            shared: Arc::clone(&self.shared),
            shutdown_handle: self.shutdown_handle.clone(),
            guard_client: Arc::clone(&self.guard_client),
            addresses: Arc::clone(&self.addresses),
            certificates: Arc::clone(&self.certificates),
            isolated_writes: crate::service::isolated_writes::IsolatedWrites::load(&paths.data),
            report_parts: ReportParts::new(paths.clone()),
            web_auth: WebAuthState::new(paths.clone(), secrets_dir),
            disks: crate::sbd::Health::new(config.sbd.clone().unwrap_or_default().devices),
            timing: node.timing.presence,
        });
        let group = config.admin_group.clone();
        let for_remotes = remote::serve_tools(Arc::clone(&service), group, forwarded_inbox);
        supervisor.spawn("the service for remote nodes", for_remotes);
        let automatic_settings = Arc::clone(&service).run_automatic_settings();
        supervisor.spawn("the automatic settings", automatic_settings);
        let isolated_writes = Arc::clone(&service).commit_isolated_writes();
        supervisor.spawn("the writes made without quorum", isolated_writes);
        service
    }

    /// Connects to the guard, and returns the main loop.
    pub(super) async fn router(
        &self,
        node: &OpenNode,
        remote_connections: RemoteConnections,
        supervisor: &Supervisor,
    ) -> anyhow::Result<Router> {
        let OpenNode {
            paths,
            config,
            raft,
            ..
        } = node;
        let guard_client = Arc::clone(&self.guard_client);
        let guard = GuardLink::connect(paths, config, node.program.clone(), guard_client).await;
        let (state, runs_resources) = (raft.local(), node.role().runs_resources());
        let settings = node::Settings {
            has_sysrq: crate::guard::may_reset_host(paths),
            me: config.node,
            name: config.name.clone(),
            runs_resources,
            timing: node.timing.presence,
        };
        let mut machine = node::Machine::new(settings, Mono::now(), state.cib.clone(), state.index);
        resume_two_node_mode(raft, paths, &mut machine).await;
        Ok(Router {
            me: config.node,
            name: config.name.clone(),
            node: machine,
            raft: raft.clone(),
            peers: node.peers.clone(),
            presence: self.presence.clone(),
            suspect_ms: node.timing.presence.suspect_ms,
            announced: Default::default(),
            coordinator: self.coordinator.clone(),
            executor: self.executor.clone(),
            fencer: self.fencer.clone(),
            attributes: self.attributes.clone(),
            alerts: Alerter::new(self.alerts.clone(), runs_resources),
            remote_connections,
            reports: ResultWriter::start(
                raft.clone(),
                self.executor.clone(),
                (config.node, config.name.clone()),
                self.notifier.clone(),
                supervisor,
            ),
            notifier: self.notifier.clone(),
            router_requests: self.router_requests.clone(),
            highest_term: raft.highest_term(),
            shared: Arc::clone(&self.shared),
            guard,
            write_member_list: corosync_conf_writer(paths, config)?,
            steps: Arc::default(),
            voter_selection: Default::default(),
            reload: None,
            incidents: self.incidents.clone(),
            event_counter: Default::default(),
        })
    }
}

async fn start_presence(
    node: &OpenNode,
    addresses: &ListenAddresses,
) -> anyhow::Result<(presence::Handle, mpsc::UnboundedReceiver<presence::Effect>)> {
    let OpenNode {
        paths,
        config,
        raft,
        ..
    } = node;
    let (presence, effects) = presence::spawn(presence::Settings {
        node: config.node,
        incarnation: rand::random::<u64>().max(1),
        notebook: presence::VoterRecordStore::new(&paths.data, config.incarnation),
        timing: node.timing.presence,
        listen: addresses.subscribe_lease_addresses(),
        tls: lease_tls(&node.keys, config.cluster),
        highest_term: raft.highest_term(),
        newest_voters: raft.newest_voters(),
        raft_terms: {
            let (sender, receiver) = (raft.piggyback(), raft.piggyback());
            presence::RaftTerms {
                outgoing: Box::new(move |to, now| sender.outgoing(to, now)),
                incoming: Box::new(move |from, term, now| receiver.incoming(from, term, now)),
            }
        },
    })?;
    presence.send(presence::Event::Startup(node.startup)).await;
    let renewals = Mutex::new(RenewalSender::new(&paths.data));
    presence.on_renewal(move |view| {
        renewals.lock().expect("lock is not poisoned").send(view);
        crate::readiness::interruptions::on_renewal(view);
    });
    Ok((presence, effects))
}

fn start_coordinator(
    node: &OpenNode,
    incidents: IncidentRecorder,
) -> anyhow::Result<(
    coordinator::Handle,
    mpsc::UnboundedReceiver<coordinator::Effect>,
)> {
    let settings = coordinator::Settings {
        me: node.config.node,
        seed: rand::random(),
        actions_per_node: 2 * std::thread::available_parallelism().map_or(2, usize::from),
        startup_grace_ms: node.timing.startup_grace_ms,
    };
    let archiver = InputArchiver::start(&node.paths.data)
        .context("failed to start the thread that saves scheduler inputs")?;
    Ok(coordinator::spawn(
        settings,
        Arc::new(planner(archiver, incidents)),
    ))
}

/// Continues what the previous daemon of this boot was doing about its peer.
async fn resume_two_node_mode(raft: &Raft, paths: &Paths, node: &mut node::Machine) {
    if raft.local().two_node {
        await_two_node_phase(raft).await;
        let last_lease = runtime::guard_dir(paths).and_then(|it| Journal::last_lease(&it));
        if last_lease.is_some_and(|it| it.keep) {
            node.keep_running_while_waiting();
        }
    }
    if let Some(path) = runtime::succession_file(paths)
        && let Err(e) = raft.open_succession(&path, runtime::boot_id())
    {
        tracing::warn!(error = %e, "failed to open {}: {e}", path.display());
    }
}

/// Waits briefly until Raft has read its voters. Before that, the node would act as outside
/// two-node mode, and tell its guard to stop the resources.
async fn await_two_node_phase(raft: &Raft) {
    let voters = raft
        .local()
        .members
        .values()
        .filter(|it| it.role.votes())
        .count();
    let known = async {
        while voters == 2 && raft.two_node().is_none() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let _ = tokio::time::timeout(Duration::from_secs(1), known).await;
}

/// Wraps the keyring in a `presence::Tls`, so that the lease module need not depend on the keyring
/// type.
fn lease_tls(keys: &rpc::Keyring, cluster: uuid::Uuid) -> presence::Tls {
    let (server, client, peer_of) = (keys.clone(), keys.clone(), keys.clone());
    let (revision, round) = (keys.clone(), keys.clone());
    presence::Tls {
        server: Arc::new(move || server.server(true)),
        client: Arc::new(move || client.client()),
        server_name: rpc::any_node(cluster),
        peer_of: Arc::new(move |der| peer_of.member_of(der)),
        revision: Arc::new(move || revision.revision()),
        round: Arc::new(move || round.rotation_count()),
    }
}

fn executor_config(
    paths: &Paths,
    config: &NodeConfig,
    raft: &Raft,
    guard_client: &Arc<Mutex<GuardClient>>,
    containers: &Arc<ContainerEnrollment>,
) -> executor::driver::Config {
    let containers = Arc::clone(containers);
    let guard_client = Arc::clone(guard_client);
    let gate = crate::guard::GateBarrier::new(&paths.data);
    let notify_guard = move |rsc: &_, stop: Option<&_>| {
        let mut guard_client = guard_client.lock().expect("lock is not poisoned");
        guard_client.resource(rsc, stop)
    };
    executor::driver::Config {
        place: agent_environment(paths, &config.name),
        limit: executor::driver::Config::default_concurrency(),
        state_dir: paths.data.join("executor"),
        run_dir: paths.data.join("run"),
        last_call: last_call_id(raft, config),
        guard: Some(executor::driver::GuardNotifier(Arc::new(notify_guard))),
        ready: Some(executor::driver::PreStartHook(Arc::new(move |call| {
            gate.wait(call)?;
            containers.write_authkey(call)
        }))),
    }
}

/// Returns this node's highest call ID in the CIB.
fn last_call_id(raft: &Raft, config: &NodeConfig) -> i64 {
    let state = raft.local();
    let entries = crate::cib::status::history::of_node(&state.cib, &config.node.to_string());
    entries.iter().map(|entry| entry.call_id).max().unwrap_or(0)
}
