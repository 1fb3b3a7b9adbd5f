//! OCF entry point: maps an action and its parameters to an exit status and reason.

use std::io::{self, Read, Write};
use std::process::{Child, Stdio};
use std::time::Duration;

use super::addresses;
use super::control::{self, SpeakerRequest, SpeakerResponse};
use super::param::{self, VrrpParams};
use super::{attribute, guard, link, no_accept, process, vmac};
use crate::clock::Mono;
use crate::net::NetworkSnapshot;
use crate::net::lease::MAX_EXPIRY_MS;
use crate::net::link::RouteNetlink;
use crate::net::nft::Nft;
use crate::net::recovery::{LinkRecovery, WATCH_ACTION};
use crate::ocf::{self, Env, OcfError};
use crate::terms::OcfExit;

/// Maximum wait for the speaker to leave the fault state, for example on an interface that just
/// came up.
const FAULT_CLEAR_WAIT_MS: u64 = 5000;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| OcfError::error(format!("failed to create the async runtime: {e}")))?;
    runtime.block_on(async {
        if let Some(result) = crate::pair_control::observe(action, env).await {
            return result;
        }
        match action {
            "start" => start(env).await.map(drop),
            "migrate_from" => migrate_from(env).await,
            "stop" => stop(env).await,
            "migrate_to" => migrate_to(env).await,
            "reload" | "reload-agent" => reload(env).await,
            "validate-all" => validate(env).await,
            "speak" => {
                let param = param::parse_params(env)?;
                ocf::detach_session();
                let result = process::run(env, param).await;
                result.map_err(|e| OcfError::error(format!("the VRRP speaker failed: {e}")))
            }
            guard::GUARD_ACTION => {
                guard::run().await;
                Ok(())
            }
            WATCH_ACTION => {
                let param = param::parse_params(env)?;
                let is_usable = async |snapshot: &NetworkSnapshot, _: &str| {
                    link::find_fault(&param, snapshot).is_none()
                };
                recovery(env).watch(is_usable).await
            }
            // This output is for operators; the cluster uses the attribute.
            _ => monitor(env)
                .await
                .map(|text| drop(writeln!(io::stdout(), "{text}"))),
        }
    })?;
    Ok(OcfExit::OK)
}

fn recovery(env: &Env) -> LinkRecovery<'_> {
    LinkRecovery::new("vrrp", env)
}

/// Records a link fault. The watcher checks all interfaces of the speaker, so none is named.
fn record_link_fault(env: &Env) {
    recovery(env).record_fault("");
}

async fn start(env: &Env) -> Result<SpeakerResponse, OcfError> {
    let param = param::parse_params(env)?;
    let snapshot = read_network().await?;
    check_tools(&param)?;
    // In a pair, the speaker itself waits for a missing interface.
    if !param.is_pair {
        check_interfaces_exist(&param, &snapshot).inspect_err(|_| record_link_fault(env))?;
    }
    if let Some(response) = request_speaker(env, &SpeakerRequest::Reload(env.clone())).await? {
        return response.error.map_or(Ok(query_status(env).await?), Err);
    }
    // If an earlier action failed on a link that is still unusable, fail at once: waiting for the
    // link would delay the move to another node.
    if !param.is_pair
        && recovery(env).is_waiting()
        && let Some(fault) = link::find_fault(&param, &snapshot)
    {
        record_link_fault(env);
        return Err(OcfError::error(format!("fault: {fault}")));
    }
    revoke_claim(env).await?;
    await_address_expiry(&param).await?;
    let mut child = spawn(env)
        .map_err(|e| OcfError::error(format!("failed to start the VRRP speaker: {e}")))?;
    let deadline = Mono::now().plus(FAULT_CLEAR_WAIT_MS);
    loop {
        if let Ok(Some(_)) = child.try_wait() {
            return Err(startup_error(&mut child));
        }
        match request_speaker(env, &SpeakerRequest::Status).await? {
            Some(response) if !has_failed(env, &response) => return Ok(response),
            Some(response) if Mono::now() >= deadline => {
                stop_speaker(env, &SpeakerRequest::Stop).await?;
                return Err(fault_error(env, response));
            }
            None if Mono::now() >= deadline => {
                // The speaker has no control socket to stop it through, so kill it.
                let _ = child.kill();
                return Err(OcfError::error(
                    "the VRRP speaker did not open its control socket".to_owned(),
                ));
            }
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Whether the speaker's state is a failure of the resource, after which the cluster tries another
/// node. A host of a pair has no other node.
fn has_failed(env: &Env, response: &SpeakerResponse) -> bool {
    response.state == "fault" && !param::is_pair(env)
}

/// Returns the error for a speaker in the fault state. If a link is the cause, the failure is
/// cleaned up when the link returns.
fn fault_error(env: &Env, response: SpeakerResponse) -> OcfError {
    if response.is_link_fault {
        record_link_fault(env);
    }
    OcfError::error(response.text)
}

/// Spawns the speaker, which inherits only the environment.
fn spawn(env: &Env) -> io::Result<Child> {
    let mut command = ocf::background_command("vrrp", &["speak"]);
    command.env_clear().envs(env).stderr(Stdio::piped());
    command.spawn()
}

fn startup_error(child: &mut Child) -> OcfError {
    let mut stderr_text = String::new();
    if let Some(stderr) = &mut child.stderr {
        let _ = stderr.take(4096).read_to_string(&mut stderr_text);
    }
    let reason = stderr_text.trim().trim_start_matches("ocf-exit-reason:");
    OcfError::error(format!("the VRRP speaker exited at startup: {reason}"))
}

async fn query_status(env: &Env) -> Result<SpeakerResponse, OcfError> {
    let response = request_speaker(env, &SpeakerRequest::Status).await?;
    response.ok_or_else(|| OcfError::error("the VRRP speaker exited unexpectedly".to_owned()))
}

/// Removes the addresses of a killed speaker.
async fn revoke_claim(env: &Env) -> Result<(), OcfError> {
    guard::revoke(env)
        .await
        .map_err(|e| OcfError::error(e.to_string()))
}

/// Waits for addresses with a lifetime to expire. Those that remain after the wait belong to
/// something else, and are left alone.
async fn await_address_expiry(param: &VrrpParams) -> Result<(), OcfError> {
    let netlink = RouteNetlink::connect().map_err(|e| OcfError::error(e.to_string()))?;
    let deadline = Mono::now().plus(MAX_EXPIRY_MS);
    loop {
        let snapshot = netlink
            .snapshot(None)
            .await
            .map_err(|e| OcfError::error(e.to_string()))?;
        match addresses::find_present(param.all_addresses(), &snapshot) {
            None => return Ok(()),
            Some(local) if Mono::now() >= deadline => {
                let name = &snapshot.link(local.link).name;
                return Err(OcfError::error(format!(
                    "address {} is already on interface {name}; remove it, because the VRRP \
                     speaker adds it itself",
                    local.ip
                )));
            }
            Some(_) => tokio::time::sleep(5 * POLL_INTERVAL).await,
        }
    }
}

/// Stops the speaker without a priority 0 advert. The attribute is kept for the target node to
/// read.
async fn migrate_to(env: &Env) -> Result<(), OcfError> {
    if request_speaker(env, &SpeakerRequest::Status)
        .await?
        .is_none()
    {
        return Err(OcfError::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker is not running",
        ));
    }
    stop_speaker(env, &SpeakerRequest::HandOver).await
}

/// Starts the speaker. If the source node's speaker was master, the new speaker becomes master
/// immediately.
async fn migrate_from(env: &Env) -> Result<(), OcfError> {
    let source = env.get("OCF_RESKEY_CRM_meta_migrate_source");
    let source_state = match source {
        // The source node keeps its attribute until its `stop`, which runs after `migrate_from`.
        Some(node) => attribute::state_on_node(env, node).await,
        None => None,
    };
    let started = Mono::now();
    start(env).await?;
    let param = param::parse_params(env)?;
    // Inherit the master state only within the master-down interval. After that, an external peer
    // has taken over, so the speaker joins a normal election.
    let timeout_ms = u64::from(param.missed) * u64::from(param.interval_ms);
    if source_state.as_deref() == Some("master") && Mono::now() < started.plus(timeout_ms) {
        request_speaker(env, &SpeakerRequest::Inherit).await?;
    }
    Ok(())
}

async fn stop(env: &Env) -> Result<(), OcfError> {
    stop_speaker(env, &SpeakerRequest::Stop).await?;
    attribute::remove(env).await;
    recovery(env).spawn_watcher();
    Ok(())
}

/// Stops the speaker, kills it if it does not respond, and waits until its addresses are gone.
async fn stop_speaker(env: &Env, request: &SpeakerRequest) -> Result<(), OcfError> {
    let had_socket = control::socket_path(env).exists();
    if control::send_request(env, request).await.is_err() {
        let killed = control::kill(env).await;
        killed.map_err(|e| {
            OcfError::error(format!("failed to kill the unresponsive VRRP speaker: {e}"))
        })?;
    }
    revoke_claim(env).await?;
    if param::may_have_drop_rules(env) {
        // A killed speaker leaves its rules behind.
        let removed = no_accept::remove(env).await;
        removed.map_err(|e| {
            OcfError::error(format!(
                "failed to remove the nftables rules for accept=false: {e}"
            ))
        })?;
    }
    if had_socket {
        remove_interface(env).await;
    }
    let ours = param::addresses_to_remove(env);
    let netlink = RouteNetlink::connect().map_err(|e| OcfError::error(e.to_string()))?;
    // A speaker that has run since before an upgrade gave its addresses a lifetime, and has no claim.
    let deadline = Mono::now().plus(MAX_EXPIRY_MS);
    while Mono::now() < deadline {
        let snapshot = netlink.snapshot(None).await;
        let snapshot = snapshot.map_err(|e| OcfError::error(e.to_string()))?;
        if addresses::find_present(ours.iter(), &snapshot).is_none() {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Removes the virtual MAC interface that a killed speaker left behind.
async fn remove_interface(env: &Env) {
    if let Ok(param) = param::parse_params(env)
        && param.vmac
        && let Ok(manager) = addresses::AddressManager::connect()
    {
        vmac::remove(&manager, &param).await;
    }
}

async fn reload(env: &Env) -> Result<(), OcfError> {
    param::parse_params(env)?;
    match request_speaker(env, &SpeakerRequest::Reload(env.clone())).await? {
        Some(response) => response.error.map_or(Ok(()), Err),
        None => Err(OcfError::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker is not running",
        )),
    }
}

/// Checks the speaker, and returns a description of its state.
pub(crate) async fn monitor(env: &Env) -> Result<String, OcfError> {
    if let Some(result) = crate::pair_control::observe("monitor", env).await {
        return result.map(|()| String::new());
    }
    match request_speaker(env, &SpeakerRequest::Status).await? {
        // A probe that finds nothing needs no exit reason.
        None if ocf::is_probe(env) => Err(OcfError::new(OcfExit::NOT_RUNNING, "")),
        None => Err(OcfError::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker has exited",
        )),
        Some(response) if has_failed(env, &response) => Err(fault_error(env, response)),
        Some(response) => Ok(response.text),
    }
}

async fn validate(env: &Env) -> Result<(), OcfError> {
    let param = param::parse_params(env)?;
    check_tools(&param)?;
    check_interfaces_exist(&param, &read_network().await?)
}

async fn read_network() -> Result<NetworkSnapshot, OcfError> {
    let netlink = RouteNetlink::connect().map_err(|e| OcfError::error(e.to_string()))?;
    let snapshot = netlink.snapshot(None).await;
    snapshot.map_err(|e| OcfError::error(e.to_string()))
}

fn check_tools(param: &VrrpParams) -> Result<(), OcfError> {
    if param.drops_packets() {
        let nft = Nft::find();
        nft.map_err(|e| OcfError::new(OcfExit::NOT_INSTALLED, format!("accept=false: {e}")))?;
    }
    Ok(())
}

fn check_interfaces_exist(param: &VrrpParams, snapshot: &NetworkSnapshot) -> Result<(), OcfError> {
    let named = param
        .all_addresses()
        .filter_map(|address| address.dev.as_ref());
    for name in std::iter::once(&param.interface).chain(named) {
        if !name.is_empty() && snapshot.find_link(name).is_none() {
            return Err(OcfError::new(
                OcfExit::NOT_INSTALLED,
                format!(
                    "interface {name} does not exist on this node; `ip link` lists those that do"
                ),
            ));
        }
    }
    Ok(())
}

async fn request_speaker(
    env: &Env,
    request: &SpeakerRequest,
) -> Result<Option<SpeakerResponse>, OcfError> {
    let response = control::send_request(env, request).await;
    response.map_err(|e| {
        OcfError::error(format!(
            "the VRRP speaker is running but does not respond: {e}"
        ))
    })
}
