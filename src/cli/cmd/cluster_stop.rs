//! `crm cluster stop --all` and `crm cluster start --all`. Resources are stopped before any node
//! leaves, and started only after all nodes have returned. This keeps resources from moving between
//! nodes.

use std::time::Duration;

use crate::{
    analysis::readiness::shutdown_risk,
    cib::{Cib, Command, config::options, status, status::node_state::NodeIdentity},
    clock::{self, Mono},
    failure::Failure,
    ops::{
        attribute::{self, AttributeLocation},
        cluster::cluster_status,
        facts::facts_of,
        former_members,
        object::AttributeSetKind,
        wait,
    },
    raft::Member,
    rpc::AdminRequest,
    shell::Shell,
    terms::CrmExit,
    waiting::InterruptibleWait,
};

/// The cluster option that keeps resources stopped.
const STOP_ALL: &str = "stop-all-resources";
/// Timeout for all resources to stop, in seconds.
const RESOURCE_TIMEOUT_S: u64 = 3600;
/// Timeout for daemons to exit or to come online, in seconds.
const DAEMON_TIMEOUT_S: u64 = 60;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Stops the local daemon, after a check whether that causes an outage.
pub(super) fn stop_local(shell: &mut Shell) -> Result<(), Failure> {
    if let Ok(Some(risk)) = shutdown_risk(&mut *shell.access) {
        shell.warn(&risk.text);
        let is_refused = match shell.person {
            _ if shell.force => false,
            true => !shell.confirm("Stop this node anyway?")?,
            false => risk.ends_quorum,
        };
        if is_refused {
            let hint = "`crm cluster stop --all` stops the whole cluster; --force stops this node";
            return Err(Failure::new(CrmExit::UNSAFE, "nothing was stopped").with_hint(hint));
        }
    }
    shell.request_and_print(AdminRequest::Shutdown)
}

/// Stops all resources, and then the daemons of all members that run resources.
pub(super) fn stop_all(shell: &mut Shell) -> Result<(), Failure> {
    let cluster = cluster_status(&mut *shell.access)?;
    set_stop_all(shell, "true", "crm cluster stop --all")?;
    let cib = await_stopped_resources(shell).map_err(|failure| {
        failure.with_hint(
            "no daemon was stopped; check `crm status` and repeat the command, or start the \
             resources again with `crm cluster start --all`",
        )
    })?;
    let (online, others): (Vec<&Member>, Vec<&Member>) =
        (cluster.members.iter()).partition(|member| is_online(&cib, member));
    if !others.is_empty() {
        let others = names(&others);
        shell.warn(&format!(
            "witnesses and offline nodes are skipped: {others}"
        ));
    }
    // Send all shutdown requests in one write, so that they are recorded before quorum is lost.
    // Otherwise a node could be fenced for leaving.
    let now_s = clock::wall_s().to_string();
    let requests = online.iter().map(|member| {
        let node = NodeIdentity::new(member.id, member.name.clone());
        status::attribute::set(&node, None, "shutdown", Some(&now_s))
    });
    shell
        .access
        .write(Command::transaction(requests.collect()))?;
    if online.iter().any(|member| member.id == cluster.me) {
        await_local_exit(shell)?;
    }
    shell.print_line(&format!(
        "All managed resources are stopped, and the daemons were told to exit on: {}\nTo resume, \
         start the daemon on every node, then run: crm cluster start --all",
        names(&online)
    ))
}

/// Waits until no managed resource is active, and returns the CIB.
fn await_stopped_resources(shell: &mut Shell) -> Result<Cib, Failure> {
    wait::until_idle(&mut *shell.access, RESOURCE_TIMEOUT_S)?;
    let cib = shell.cib()?;
    let facts = facts_of(&cib);
    let (mut stuck, mut unmanaged) = (Vec::new(), Vec::new());
    let active = facts.rscs.iter().filter(|rsc| !rsc.active.is_empty());
    for rsc in active.filter(|rsc| rsc.children.is_empty()) {
        // A resource that is blocked by a failed stop is also marked as unmanaged.
        match rsc.flags.managed || (rsc.flags.failed && rsc.flags.blocked) {
            true => stuck.push(rsc.id.to_string()),
            false => unmanaged.push(rsc.id.to_string()),
        }
    }
    if !stuck.is_empty() {
        let text = format!("failed to stop these resources: {}", stuck.join(", "));
        return Err(Failure::new(CrmExit::ERROR, text));
    }
    if !unmanaged.is_empty() {
        let unmanaged = unmanaged.join(", ");
        shell.warn(&format!("unmanaged resources keep running: {unmanaged}"));
    }
    Ok(cib)
}

fn await_local_exit(shell: &mut Shell) -> Result<(), Failure> {
    let deadline = Mono::now().plus(DAEMON_TIMEOUT_S * 1000);
    let mut waiting = InterruptibleWait::begin();
    while !cluster_status(&mut *shell.access).is_err_and(|e| e.exit == CrmExit::DISCONNECTED) {
        if Mono::now() >= deadline {
            let text = format!("the local daemon is still running after {DAEMON_TIMEOUT_S} s");
            return Err(
                Failure::new(CrmExit::TIMEOUT, text).with_hint("run systole stop on each node")
            );
        }
        waiting.show_progress("the local daemon is shutting down");
        waiting.pause(POLL_INTERVAL)?;
    }
    Ok(())
}

/// Lets resources start again, once all members are online.
pub(super) fn start_all(shell: &mut Shell) -> Result<(), Failure> {
    let start_daemons = "run systemctl start systole on every node first";
    cluster_status(&mut *shell.access).map_err(|failure| failure.with_hint(start_daemons))?;
    let deadline = Mono::now().plus(DAEMON_TIMEOUT_S * 1000);
    let mut waiting = InterruptibleWait::begin();
    while !shell.force
        && let Some(obstacle) = start_obstacle(shell)?
    {
        if Mono::now() >= deadline {
            let text = format!("resources were not started: {obstacle}");
            let hint = format!("{start_daemons}, or use crm -F cluster start --all");
            return Err(Failure::new(CrmExit::TIMEOUT, text).with_hint(hint));
        }
        waiting.show_progress(&obstacle);
        waiting.pause(POLL_INTERVAL)?;
    }
    drop(waiting);
    if !options::boolean(&shell.cib()?, STOP_ALL) {
        return shell.print_line("unchanged: the cluster is not stopped");
    }
    let (cib, members) = (shell.cib()?, cluster_status(&mut *shell.access)?.members);
    if !shell.force
        && let Some(node) = former_members::find_running(&cib, &members)
    {
        let text = format!("resources were not started: {node} runs a daemon of the old cluster");
        let hint = "power it off, or run `systole stop` and `systole join --rejoin` there";
        return Err(Failure::new(CrmExit::UNSAFE, text).with_hint(hint));
    }
    set_stop_all(shell, "false", "crm cluster start --all")?;
    former_members::forget(&mut *shell.access)?;
    shell.settle(true)
}

/// Returns the reason why resources should not start yet, or `None` if they can start. Either the
/// cluster has no quorum, or some members are still offline and would get no resources.
fn start_obstacle(shell: &mut Shell) -> Result<Option<String>, Failure> {
    let cluster = cluster_status(&mut *shell.access)?;
    if !cluster.quorate {
        return Ok(Some("the cluster has no quorum".into()));
    }
    let cib = shell.cib()?;
    let members = cluster.members.iter();
    let offline: Vec<&Member> = members
        .filter(|member| member.role.runs_resources() && !is_online(&cib, member))
        .collect();
    let is_waiting = options::boolean(&cib, STOP_ALL) && !offline.is_empty();
    Ok(is_waiting.then(|| format!("offline nodes: {}", names(&offline))))
}

/// Whether a member runs resources, is online and is not shutting down.
fn is_online(cib: &Cib, member: &Member) -> bool {
    let facts = facts_of(cib);
    let mut nodes = facts.nodes.iter();
    nodes.any(|node| node.name == member.name && node.online && !node.shutdown)
}

fn names(members: &[&Member]) -> String {
    let names = members.iter().map(|member| member.name.as_str());
    names.collect::<Vec<_>>().join(", ")
}

fn set_stop_all(shell: &mut Shell, value: &str, comment: &str) -> Result<(), Failure> {
    let location = AttributeLocation::new("crm_config", None, AttributeSetKind::Params, None)?;
    let mut found = location.find(shell.cib()?.root());
    found.retain(|pair| pair.name == STOP_ALL);
    let access = &mut *shell.access;
    access.comment_on(shell.comment.as_deref().unwrap_or(comment));
    attribute::set(access, &location, &found, STOP_ALL, None, value)
}
