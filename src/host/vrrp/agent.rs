//! OCF entry point: maps an action and its parameters to an exit status and reason.

use std::io::{self, Read, Write};
use std::process::{Child, Stdio};
use std::time::Duration;

use super::control::{self, SpeakerRequest, SpeakerResponse};
use super::lease;
use super::param::{self, VrrpParams};
use super::{attribute, no_accept, speaker, vmac};
use crate::clock::Mono;
use crate::net::link::RouteNetlink;
use crate::net::nft::Nft;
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
        match action {
            "start" => start(env).await.map(drop),
            "migrate_from" => migrate_from(env).await,
            "stop" => stop(env).await,
            "migrate_to" => migrate_to(env).await,
            "reload" | "reload-agent" => reload(env).await,
            "validate-all" => validate(env).await.map(drop),
            "speak" => {
                let param = param::parse_params(env)?;
                ocf::leave();
                let done = speaker::run(env, param).await;
                done.map_err(|e| OcfError::error(format!("the VRRP speaker failed: {e}")))
            }
            _ => monitor(env).await,
        }
    })?;
    Ok(OcfExit::OK)
}

async fn start(env: &Env) -> Result<SpeakerResponse, OcfError> {
    let param = validate(env).await?;
    if let Some(answer) = request_speaker(env, &SpeakerRequest::Reload(env.clone())).await? {
        return answer.refusal.map_or(Ok(query_status(env).await?), Err);
    }
    await_address_expiry(&param).await?;
    let mut child = spawn(env)
        .map_err(|e| OcfError::error(format!("failed to start the VRRP speaker: {e}")))?;
    let until = Mono::now().plus(FAULT_CLEAR_WAIT_MS);
    loop {
        if let Ok(Some(_)) = child.try_wait() {
            return Err(startup_error(&mut child));
        }
        match request_speaker(env, &SpeakerRequest::Status).await? {
            Some(answer) if answer.state != "fault" => return Ok(answer),
            Some(answer) if Mono::now() >= until => {
                stop_speaker(env, &SpeakerRequest::Stop).await?;
                return Err(OcfError::error(answer.text));
            }
            None if Mono::now() >= until => {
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

/// Spawns the speaker, which inherits only the environment.
fn spawn(env: &Env) -> io::Result<Child> {
    let mut command = ocf::lasting("vrrp", &["speak"]);
    command.env_clear().envs(env).stderr(Stdio::piped());
    command.spawn()
}

fn startup_error(child: &mut Child) -> OcfError {
    let mut said = String::new();
    if let Some(stderr) = &mut child.stderr {
        let _ = stderr.take(4096).read_to_string(&mut said);
    }
    let reason = said.trim().trim_start_matches("ocf-exit-reason:");
    OcfError::error(format!("the VRRP speaker exited at startup: {reason}"))
}

async fn query_status(env: &Env) -> Result<SpeakerResponse, OcfError> {
    let answer = request_speaker(env, &SpeakerRequest::Status).await?;
    answer.ok_or_else(|| OcfError::error("the VRRP speaker exited unexpectedly".to_owned()))
}

/// Waits for the addresses of a killed speaker to expire. Any that remain belong to something else
/// and are not touched.
async fn await_address_expiry(param: &VrrpParams) -> Result<(), OcfError> {
    let kernel = RouteNetlink::connect().map_err(|e| OcfError::error(e.to_string()))?;
    let until = Mono::now().plus(lease::GONE_MS);
    loop {
        let seen = kernel
            .seen(None)
            .await
            .map_err(|e| OcfError::error(e.to_string()))?;
        let here = seen
            .addresses
            .iter()
            .find(|here| param.all_addresses().any(|wanted| wanted.ip == here.ip));
        match here {
            None => return Ok(()),
            Some(here) if Mono::now() >= until => {
                let name = &seen.link(here.link).name;
                return Err(OcfError::error(format!(
                    "address {} is already on interface {name}; remove it, because the VRRP \
                     speaker adds it itself",
                    here.ip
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

/// Starts the speaker, as master immediately if the source node's speaker was master.
async fn migrate_from(env: &Env) -> Result<(), OcfError> {
    let source = env.get("OCF_RESKEY_CRM_meta_migrate_source");
    let was = match source {
        // The source node keeps its attribute until its `stop`, which runs after `migrate_from`.
        Some(node) => attribute::state_on_node(env, node).await,
        None => None,
    };
    let begun = Mono::now();
    start(env).await?;
    let param = param::parse_params(env)?;
    // After the master-down interval, an external peer has taken over, so hold a normal election.
    let patience_ms = u64::from(param.missed) * u64::from(param.interval_ms);
    if was.as_deref() == Some("master") && Mono::now() < begun.plus(patience_ms) {
        request_speaker(env, &SpeakerRequest::Inherit).await?;
    }
    Ok(())
}

async fn stop(env: &Env) -> Result<(), OcfError> {
    stop_speaker(env, &SpeakerRequest::Stop).await?;
    attribute::remove(env).await;
    Ok(())
}

/// Stops the speaker, kills it if it does not respond, and waits until its addresses are gone.
async fn stop_speaker(env: &Env, request: &SpeakerRequest) -> Result<(), OcfError> {
    let was_here = control::socket_path(env).exists();
    if control::send_request(env, request).await.is_err() {
        let killed = control::kill(env).await;
        killed.map_err(|e| {
            OcfError::error(format!("failed to kill the unresponsive VRRP speaker: {e}"))
        })?;
    }
    if param::may_have_drop_rules(env) {
        // A killed speaker leaves its rules behind.
        let opened = no_accept::remove(env).await;
        opened.map_err(|e| {
            OcfError::error(format!(
                "failed to remove the nftables rules for accept=false: {e}"
            ))
        })?;
    }
    if was_here {
        remove_interface(env).await;
    }
    let ours = param::addresses_to_remove(env);
    let kernel = RouteNetlink::connect().map_err(|e| OcfError::error(e.to_string()))?;
    // An address that outlasts this wait was added permanently by something else.
    let until = Mono::now().plus(lease::GONE_MS);
    while Mono::now() < until {
        let seen = kernel.seen(None).await;
        let seen = seen.map_err(|e| OcfError::error(e.to_string()))?;
        let is_ours = |ip| ours.iter().any(|address| address.ip == ip);
        if !seen.addresses.iter().any(|here| is_ours(here.ip)) {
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
        && let Ok(holder) = lease::AddressManager::connect()
        && let Ok(seen) = holder.snapshot().await
        && let Some(base) = seen.find_link(&param.interface)
        && let Some(own) = vmac::find(&seen, base.index, param.vrid, param.is_v4)
    {
        vmac::remove(holder.handle(), own.index).await;
    }
}

async fn reload(env: &Env) -> Result<(), OcfError> {
    param::parse_params(env)?;
    match request_speaker(env, &SpeakerRequest::Reload(env.clone())).await? {
        Some(answer) => answer.refusal.map_or(Ok(()), Err),
        None => Err(OcfError::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker is not running",
        )),
    }
}

async fn monitor(env: &Env) -> Result<(), OcfError> {
    match request_speaker(env, &SpeakerRequest::Status).await? {
        // A probe that finds nothing needs no exit reason.
        None if ocf::is_probe(env) => Err(OcfError::new(OcfExit::NOT_RUNNING, "")),
        None => Err(OcfError::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker has exited",
        )),
        Some(answer) if answer.state == "fault" => Err(OcfError::error(answer.text)),
        Some(answer) => {
            // This output is for operators; the cluster uses the attribute.
            drop(writeln!(io::stdout(), "{}", answer.text));
            Ok(())
        }
    }
}

async fn validate(env: &Env) -> Result<VrrpParams, OcfError> {
    let param = param::parse_params(env)?;
    let kernel = RouteNetlink::connect().map_err(|e| OcfError::error(e.to_string()))?;
    let seen = kernel
        .seen(None)
        .await
        .map_err(|e| OcfError::error(e.to_string()))?;
    if param.drops_packets() {
        let nft = Nft::find();
        nft.map_err(|e| OcfError::new(OcfExit::NOT_INSTALLED, format!("accept=false: {e}")))?;
    }
    let named = param
        .all_addresses()
        .filter_map(|address| address.dev.as_ref());
    for name in std::iter::once(&param.interface).chain(named) {
        if seen.find_link(name).is_none() {
            return Err(OcfError::new(
                OcfExit::NOT_INSTALLED,
                format!(
                    "interface {name} does not exist on this node; `ip link` lists those that do"
                ),
            ));
        }
    }
    Ok(param)
}

async fn request_speaker(
    env: &Env,
    request: &SpeakerRequest,
) -> Result<Option<SpeakerResponse>, OcfError> {
    let answer = control::send_request(env, request).await;
    answer.map_err(|e| {
        OcfError::error(format!(
            "the VRRP speaker is running but does not respond: {e}"
        ))
    })
}
