//! `systole force-quorum`: makes a survivor the only member of a new cluster that has the old one's
//! configuration, secrets and history.
//!
//! The new cluster has its own identity and CA, so it can neither see nor fence the old nodes. Three
//! measures keep resources from running twice: no other member's daemon may respond, the operator
//! confirms that the other nodes are off, and the new cluster starts nothing until it is told to.

mod configuration;

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use systole_admin::access;
use systole_admin::ops::{cluster::cluster_status, former_members};

use crate::backup;
use crate::cib::edit::with_configuration;
use crate::cib::{Cib, Command, Op, Origin, Target};
use crate::clock::{input_at, wall_s};
use crate::identity_switch::{self, IdentitySwitch, Secrets};
use crate::outcome::{Failure, admin_failure, confirm, rpc_failure, run_and_report, warn};
use crate::policy::facts::{self, Facts};
use crate::raft::{Member, State};
use crate::rpc::{self, AdminRequest, AdminResponse, NodeConfig, Paths};
use crate::secrets::referenced_secrets;
use crate::terms::CrmExit;
use crate::xml::Limits;
use crate::{stop, systemd_unit};

/// Timeout for connecting to another member. It allows for one lost packet.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The outcome of a refusal before the daemon is stopped.
const UNCHANGED: &str = "nothing was changed";

/// `systole force-quorum`.
#[derive(Debug, Args)]
pub struct ForceQuorumArgs {
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Confirm that every other node is powered off, or has stopped its daemon and will rejoin
    #[arg(long)]
    yes: bool,
    /// Check that this node may force quorum and show what it knows, but change nothing. The new
    /// configuration is not built or validated
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// Do not start the node. By default it is started now and enabled at boot, if its systemd unit
    /// is installed
    #[arg(long)]
    no_start: bool,
}

/// Forms a new cluster from this node's data.
pub fn force_quorum(args: &ForceQuorumArgs) -> ExitCode {
    run_and_report("force-quorum", || {
        let paths = backup::node_paths(args.dir.as_deref());
        if identity_switch::is_interrupted(&paths) {
            if args.dry_run {
                return Ok("would finish the interrupted command".into());
            }
            let former = IdentitySwitch::lock(&paths)?.finish()?;
            return args.start(&paths, &former);
        }
        let config = NodeConfig::load(&paths).map_err(rpc_failure)?;
        let view = LocalView::read(&paths)?;
        if config.founder && view.members.iter().all(|it| it.id == config.node) {
            return Ok(format!(
                "unchanged: {} is the only member of cluster {}, so it has quorum whenever its \
                 daemon runs",
                config.name, config.cluster_name
            ));
        }
        let summary = view.check(&config, UNCHANGED)?;
        if args.dry_run {
            return Ok(format!("would form a new cluster. {summary}"));
        }
        if !args.yes {
            let risk = format!(
                "the new cluster cannot see or fence the other nodes. If one of them still runs \
                 resources, or forms the old cluster again, resources will run twice and may \
                 corrupt data. {summary}"
            );
            let question = "Is every other node powered off, or stopped until it rejoins?";
            let hint = "\nPower off the lost nodes, run `systole stop` on the others, then confirm \
                        with --yes";
            confirm(&risk, question, hint)?;
        }
        if backup::is_daemon_running(&paths) {
            // The cluster may have regained quorum during the prompt.
            LocalView::read(&paths)?.check(&config, UNCHANGED)?;
            stop::stop_daemon(&paths.socket, stop::DEFAULT_TIMEOUT)?;
        }
        let former = replace_cluster(&paths)?;
        args.start(&paths, &former)
    })
}

impl ForceQuorumArgs {
    /// Starts the new node if possible, and returns the final message.
    fn start(&self, paths: &Paths, former: &Path) -> Result<String, Failure> {
        let config = NodeConfig::load(paths).map_err(rpc_failure)?;
        let unit = systemd_unit::NODE_UNIT;
        let mut start = "\n  Start this node:       systole daemon";
        if !self.no_start && systemd_unit::can_start(unit, self.dir.as_deref()) {
            systemd_unit::start(unit)?;
            start = "";
        }
        Ok(format!(
            "{} is now the only member of cluster {}; its old data is in {}\n\
             Resources stay stopped until the last of these steps:{start}\n  \
             Create a token:        systole token --short --reusable\n  \
             On each survivor:      systole join --rejoin TOKEN\n  \
             Start the resources:   crm cluster start --all",
            config.name,
            config.cluster_name,
            former.display()
        ))
    }
}

/// Replaces the stopped node's cluster with its successor. Returns the directory with the old data.
fn replace_cluster(paths: &Paths) -> Result<PathBuf, Failure> {
    let switch = IdentitySwitch::lock(paths)?;
    let config = NodeConfig::load(paths).map_err(rpc_failure)?;
    let mut state = read_state(paths)?;
    // A node may have started while the daemon was stopping.
    let outcome = "this node's daemon is stopped, but its cluster was not replaced";
    LocalView::of_stopped_node(&state).check(&config, outcome)?;
    let origin = |comment: String| Origin {
        node: config.name.to_string(),
        client: "systole force-quorum".into(),
        comment,
        ..Origin::default()
    };
    let before_rollback = read_facts(&state.cib);
    if let Some(trial) = state.trial.take() {
        let merged = trial.undo(&state.cib);
        state.cib = Cib::new(with_configuration(state.cib.root(), merged.configuration));
        warn(&format!(
            "change {} was not confirmed, and is rolled back",
            trial.number
        ));
        merged.conflicts.iter().for_each(|it| warn(&it.to_string()));
    }
    let facts = read_facts(&state.cib);
    let mut held =
        configuration::hold_resources(&state.cib, &facts, &before_rollback, &config.name);
    let others = state.members.values().filter(|it| it.id != config.node);
    former_members::record(held.configuration.child_or_new("crm_config"), others);
    let mut change = Command::modify("configuration", held.configuration);
    change.op = Op::Replace;
    let comment = format!("quorum forced on {}", config.name);
    let change = change.from(origin(comment)).at(wall_s());
    switch.clear_staging()?;
    rpc::init_successor(&switch.staging(), &config, &state, change).map_err(rpc_failure)?;

    for (rsc, node) in &held.unmanaged {
        warn(&format!(
            "{rsc} may still run on {node}, so it stays unmanaged; run \
             `crm resource manage {rsc}` once {node} has rejoined or is powered off"
        ));
    }
    let secrets = backup::read_secrets(paths)?;
    for (rsc, param) in referenced_secrets(&state.cib) {
        if !secrets.iter().any(|it| it.rsc == rsc && it.param == param) {
            warn(&format!(
                "this node lacks the secret {param} of {rsc}; set it with `crm resource secret`"
            ));
        }
    }
    if state.two_node {
        warn(
            "two-node mode is now off; run `crm cluster two-node on` once a second node has joined",
        );
    }
    switch.commit(Secrets::Copy)
}

fn read_state(paths: &Paths) -> Result<State, Failure> {
    let scratch = backup::ScratchDir::beside(&paths.config())?;
    backup::read_stored_state(paths, scratch.path())
}

/// Reads the CIB as if all members were online. Without fencing, the policy engine ignores the
/// operation history of an offline node, although its unmanaged resources may still run.
fn read_facts(cib: &Cib) -> Facts {
    let mut root = cib.root().clone();
    for state in root.child_or_new("status").children_mut() {
        if state.is("node_state") && !state.has("remote_node") {
            state.set("in_ccm", "true");
            state.set("crmd", "online");
            state.set("join", "member");
            state.set("expected", "member");
        }
    }
    facts::read(&root, &input_at(wall_s()))
}

/// What this node knows about the old cluster.
struct LocalView {
    has_quorum: bool,
    members: Vec<Member>,
    cib: Cib,
    /// The number of the latest configuration change.
    latest_change: u64,
}

impl LocalView {
    fn read(paths: &Paths) -> Result<Self, Failure> {
        if !backup::is_daemon_running(paths) {
            return Ok(Self::of_stopped_node(&read_state(paths)?));
        }
        let daemon = &mut *access::connect_to_socket(paths.socket.clone());
        let status = cluster_status(daemon).map_err(admin_failure)?;
        let history = backup::fetch_history(daemon, AdminRequest::Log { last: 1 })?;
        // An ordinary query would wait for quorum.
        let command = Box::new(Command::new(Op::Query, Target::Whole, None));
        let cib = match daemon.ask(AdminRequest::Query {
            local: true,
            command,
        }) {
            Ok(AdminResponse::Xml(text)) => Cib::parse(text, &Limits::STORED),
            Ok(other) => return Err(admin_failure(access::unexpected_response(&other))),
            Err(failure) => return Err(admin_failure(failure)),
        };
        Ok(Self {
            has_quorum: status.quorate && status.leader.is_some(),
            members: status.members,
            cib: cib.map_err(|e| (CrmExit::PROTOCOL, e.to_string()))?,
            latest_change: history.last().map_or(0, |entry| entry.number),
        })
    }

    fn of_stopped_node(state: &State) -> Self {
        Self {
            has_quorum: false,
            members: state.members.values().cloned().collect(),
            cib: state.cib.clone(),
            latest_change: state.history.newest(),
        }
    }

    /// Checks that this node may replace its cluster. Returns a description of the other nodes.
    /// A refusal starts with `outcome`, which says in what state the command leaves the node.
    fn check(&self, config: &NodeConfig, outcome: &str) -> Result<String, Failure> {
        let refuse = |why: String| Err((CrmExit::UNSAFE, format!("{outcome}: {why}")));
        let (name, elsewhere) = (&config.name, "run this command on another survivor");
        match self.members.iter().find(|it| it.id == config.node) {
            None => return refuse(format!("{name} has no current cluster data; {elsewhere}")),
            Some(me) if !me.role.runs_resources() => {
                return refuse(format!(
                    "{name} is a witness and has no secrets; {elsewhere}"
                ));
            }
            Some(_) if self.has_quorum => {
                return refuse(format!(
                    "cluster {} has quorum; to drop a lost node, run `crm cluster remove NODE`",
                    config.cluster_name
                ));
            }
            Some(_) => {}
        }
        let others = self.members.iter().filter(|it| it.id != config.node);
        let others: Vec<&Member> = others.collect();
        let facts = read_facts(&self.cib);
        let mut lines = Vec::new();
        for (member, probe) in others.iter().zip(probe_all(&others)) {
            let state = match probe {
                Probe::Unreachable => "does not respond",
                Probe::Refused => "is powered on, but its daemon is stopped",
                Probe::Listening(address) => {
                    return refuse(format!(
                        "the daemon of {0} is running at {address}. If {0} has already formed a \
                         new cluster, use `systole join --rejoin` here; otherwise run `systole \
                         stop` on {0} first",
                        member.name
                    ));
                }
            };
            lines.push(describe_node(&facts, member.name.as_str(), state));
        }
        for (_, node) in facts
            .nodes
            .enumerate()
            .filter(|(at, _)| facts.is_remote(*at))
        {
            let state = "is a remote node, and keeps running resources until it is stopped";
            lines.push(describe_node(&facts, node.name.as_str(), state));
        }
        Ok(format!(
            "{name} has the configuration up to change {}. The other nodes:{}",
            self.latest_change,
            lines.concat()
        ))
    }
}

/// Returns a line with a node's state and the resources that were last recorded as active on it.
fn describe_node(facts: &Facts, name: &str, state: &str) -> String {
    let nodes = facts.nodes.iter().filter(|node| node.name == *name);
    let running = nodes.flat_map(|node| &node.running);
    let running: Vec<&str> = running.map(|rsc| facts.rscs[*rsc].id.base()).collect();
    match running.is_empty() {
        true => format!("\n  {name} {state}"),
        false => format!("\n  {name} {state}; it last ran {}", running.join(", ")),
    }
}

/// The result of connecting to a member's peer port, ordered by how much it reveals.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Probe {
    Unreachable,
    Refused,
    /// Any listener counts as a daemon. The kernel accepts connections even for a daemon that hangs,
    /// or whose certificate this node no longer trusts.
    Listening(SocketAddr),
}

/// Probes all addresses of these members concurrently, and returns one result per member.
fn probe_all(members: &[&Member]) -> Vec<Probe> {
    let probe = |address: SocketAddr| match TcpStream::connect_timeout(&address, PROBE_TIMEOUT) {
        Ok(_) => Probe::Listening(address),
        Err(e) if e.kind() == ErrorKind::ConnectionRefused => Probe::Refused,
        Err(_) => Probe::Unreachable,
    };
    let start = |member: &&Member| -> Vec<_> {
        let addresses = member.addresses.iter().copied();
        (addresses.map(|address| std::thread::spawn(move || probe(address)))).collect()
    };
    let started: Vec<_> = members.iter().map(start).collect();
    let results = started.into_iter().map(|threads| {
        let threads = threads.into_iter();
        let results = threads.map(|it| it.join().expect("a probe does not panic"));
        results.max().unwrap_or(Probe::Unreachable)
    });
    results.collect()
}
