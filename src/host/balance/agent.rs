//! OCF entry point: maps an action and its parameters to an exit status and reason. Long-running
//! work is done by the balancer process, which serves all virtual servers of the node
//! ([`super::serve`]).

use super::check;
use super::client;
use super::config::RealServerConfig;
use super::dataplane::{DataPlane, SYNC_UNSUPPORTED};
use super::param::{BalancerParams, parse_params};
use super::protocol::{Action, Reply, Request};
use super::state_dir::StateDir;
use super::table::ForwardingMethod;
use crate::ocf::{self, Env, OcfError};
use crate::terms::OcfExit;

fn reply_with_exit(exit: OcfExit) -> Reply {
    Reply { exit, reason: None }
}

/// Runs one action. Warnings go to standard error.
pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| OcfError::error(format!("failed to create the async runtime: {e}")))?;
    runtime.block_on(perform(action, env))
}

/// Runs one action on a shared thread. Returns `None` if it needs a process.
pub(crate) async fn run_in_process(action: &str, env: &Env) -> Option<Result<OcfExit, OcfError>> {
    // Stops are exempt from the executor's limit, and each request needs a socket.
    static REQUESTS: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(128);
    let namespace = env.get("OCF_RESKEY_network_namespace");
    if !matches!(action, "start" | "stop" | "monitor" | "reload-agent")
        || namespace.is_some_and(|it| !it.trim().is_empty())
    {
        return None;
    }
    let _permit = REQUESTS.acquire().await;
    Some(perform(action, env).await)
}

pub(super) async fn perform(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    if let Some(result) = crate::pair_control::observe(action, env).await {
        return result.map(|()| OcfExit::OK);
    }
    let reply = execute_action(action, env).await?;
    match reply.reason {
        Some(reason) => Err(OcfError::new(reply.exit, reason)),
        None => Ok(reply.exit),
    }
}

async fn execute_action(action: &str, env: &Env) -> Result<Reply, OcfError> {
    let params: Env = env
        .iter()
        .filter_map(|(name, value)| {
            Some((name.strip_prefix("OCF_RESKEY_")?.to_owned(), value.clone()))
        })
        .filter(|(name, _)| !name.starts_with("CRM_meta_"))
        .collect();
    let namespace = params.get("network_namespace").map_or("", |it| it.trim());
    let name = resource_name(env);
    let mut state_dir = StateDir::new(env, namespace);
    if matches!(
        action,
        "stop" | "monitor" | "status" | "reload" | "reload-agent"
    ) {
        let started = name.as_ref().ok().and_then(|name| match &state_dir {
            Ok(dir) => dir.record_path(name).exists().then(|| dir.clone()),
            // The resource may have been started before the parameter became invalid.
            Err(_) => StateDir::find(env, name),
        });
        // A resource that was never started needs neither the balancer process nor valid
        // parameters.
        match started {
            Some(dir) => state_dir = Ok(dir),
            None if action == "stop" => return Ok(reply_with_exit(OcfExit::OK)),
            None => return Ok(reply_with_exit(OcfExit::NOT_RUNNING)),
        }
    }
    let (name, state_dir) = (name?, state_dir?);
    match state_dir.enter_namespace() {
        // The network namespace was deleted, and its tables with it. Only the balancer process and
        // the resource's state file are left to clean up.
        Err(error) if action == "stop" && error.exit == OcfExit::NOT_INSTALLED => {
            state_dir.kill_process();
            state_dir.remove_record(&name);
            return Ok(reply_with_exit(OcfExit::OK));
        }
        entered => entered?,
    }
    let action = match action {
        "validate-all" => return validate(&name, &parse_params(&params)?).await,
        "start" => {
            validate(&name, &parse_params(&params)?).await?;
            Action::Start
        }
        "stop" => Action::Stop,
        "reload" | "reload-agent" => {
            validate(&name, &parse_params(&params)?).await?;
            Action::Reload
        }
        _ => Action::Monitor,
    };
    // On start and reload, replace the balancer process if it runs an outdated binary. The new
    // process adopts the tables without interrupting connections.
    let may_upgrade = matches!(action, Action::Start | Action::Reload);
    if state_dir.is_in_stale_namespace() || may_upgrade && state_dir.is_outdated() {
        state_dir.kill_process();
    }
    client::send_request(
        &state_dir,
        &Request {
            action,
            name,
            params,
        },
    )
    .await
}

/// Returns the resource name, without the clone instance number. All other names derive from it.
pub(super) fn resource_name(env: &Env) -> Result<String, OcfError> {
    let name = env
        .get("OCF_RESOURCE_INSTANCE")
        .map_or("default", |name| name);
    let name = name.split(':').next().unwrap_or(name);
    let is_name = !name.is_empty()
        && !name.starts_with('.')
        && name
            .chars()
            .all(|c| c.is_alphanumeric() || "-_.".contains(c));
    match is_name {
        true => Ok(name.to_owned()),
        false => Err(OcfError::new(
            OcfExit::NOT_CONFIGURED,
            format!("'{name}' is not a valid resource name"),
        )),
    }
}

/// Checks that this node supports the configuration. Unsupported features are printed as warnings,
/// or rejected with `strict=true`.
async fn validate(name: &str, config: &BalancerParams) -> Result<Reply, OcfError> {
    let plane = DataPlane::find(config.plane).await?;
    // nftables does not support tunnels. If every real server uses a tunnel, the table would refuse
    // every connection even though all checks pass.
    let servers = &config.service.servers;
    let is_tunnel = |real: &RealServerConfig| matches!(real.method, ForwardingMethod::Tunnel(_));
    if plane.name() == "nftables" && !servers.is_empty() && servers.iter().all(is_tunnel) {
        return Err(OcfError::new(
            OcfExit::NOT_INSTALLED,
            "lvs_method TUN requires IPVS, and this node uses nftables; load the module ip_vs, or \
             use NAT or DR",
        ));
    }
    let mut unsupported = config
        .table(name)
        .map(|table| plane.unsupported(&table))
        .unwrap_or_default();
    if config.sync.is_some() && !plane.supports_sync() {
        unsupported.push(SYNC_UNSUPPORTED.to_owned());
    }
    if config.strict && !unsupported.is_empty() {
        return Err(OcfError::new(
            OcfExit::NOT_INSTALLED,
            format!(
                "strict=true, but {} does not support the full configuration: {}",
                plane.name(),
                unsupported.join("; ")
            ),
        ));
    }
    for check in config.service.servers.iter().flat_map(|real| &real.checks) {
        if let Err(reason) = check::check_prerequisites(&check.probe).await {
            return Err(OcfError::new(OcfExit::NOT_INSTALLED, reason));
        }
    }
    for line in unsupported.iter().chain(&config.service.without_effect) {
        ocf::warn(&format!("WARNING: {line}"));
    }
    Ok(reply_with_exit(OcfExit::OK))
}
