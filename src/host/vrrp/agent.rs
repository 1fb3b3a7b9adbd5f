//! OCF entry point: maps an action and its parameters to an exit status and reason.

use std::io::{self, Read, Write};
use std::process::{Child, Stdio};
use std::time::Duration;

use super::control::{self, Answer, Request};
use super::lease;
use super::param::{self, Param};
use super::{attribute, no_accept, speaker, vmac};
use crate::clock::Mono;
use crate::net::link::Kernel;
use crate::net::nft::Nft;
use crate::ocf::{self, Env, Refusal};
use crate::terms::OcfExit;

/// Maximum wait for the speaker to leave the fault state, for example on an interface that just
/// came up.
const FIT_MS: u64 = 5000;
const LOOK: Duration = Duration::from_millis(10);

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, Refusal> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Refusal::error(format!("failed to start: {e}")))?;
    runtime.block_on(async {
        match action {
            "start" => start(env).await.map(drop),
            "migrate_from" => migrate_from(env).await,
            "stop" => stop(env).await,
            "migrate_to" => migrate_to(env).await,
            "reload" | "reload-agent" => reload(env).await,
            "validate-all" => validate(env).await.map(drop),
            "speak" => {
                let param = param::read(env)?;
                ocf::leave();
                let done = speaker::run(env, param).await;
                done.map_err(|e| Refusal::error(format!("the VRRP speaker failed: {e}")))
            }
            _ => monitor(env).await,
        }
    })?;
    Ok(OcfExit::OK)
}

async fn start(env: &Env) -> Result<Answer, Refusal> {
    let param = validate(env).await?;
    if let Some(answer) = ask(env, &Request::Reload(env.clone())).await? {
        return answer.refusal.map_or(Ok(answer_of(env).await?), Err);
    }
    await_absence(&param).await?;
    let mut child =
        spawn(env).map_err(|e| Refusal::error(format!("failed to start the speaker: {e}")))?;
    let until = Mono::now().plus(FIT_MS);
    loop {
        if let Ok(Some(_)) = child.try_wait() {
            return Err(last_words(&mut child));
        }
        match ask(env, &Request::Status).await? {
            Some(answer) if answer.state != "fault" => return Ok(answer),
            Some(answer) if Mono::now() >= until => {
                end(env, &Request::Stop).await?;
                return Err(Refusal::error(answer.text));
            }
            None if Mono::now() >= until => {
                // Kill our child, since it is unreachable.
                let _ = child.kill();
                return Err(Refusal::error(
                    "the VRRP speaker did not open its control socket".to_owned(),
                ));
            }
            _ => tokio::time::sleep(LOOK).await,
        }
    }
}

/// Spawns the speaker, which inherits only the environment.
fn spawn(env: &Env) -> io::Result<Child> {
    let mut command = ocf::lasting("vrrp", &["speak"]);
    command.env_clear().envs(env).stderr(Stdio::piped());
    command.spawn()
}

fn last_words(child: &mut Child) -> Refusal {
    let mut said = String::new();
    if let Some(stderr) = &mut child.stderr {
        let _ = stderr.take(4096).read_to_string(&mut said);
    }
    let reason = said.trim().trim_start_matches("ocf-exit-reason:");
    Refusal::error(format!("the VRRP speaker exited at startup: {reason}"))
}

async fn answer_of(env: &Env) -> Result<Answer, Refusal> {
    let answer = ask(env, &Request::Status).await?;
    answer.ok_or_else(|| Refusal::error("the VRRP speaker exited unexpectedly".to_owned()))
}

/// Waits for the addresses of a killed speaker to expire. Any that remain belong to something else
/// and are not touched.
async fn await_absence(param: &Param) -> Result<(), Refusal> {
    let kernel = Kernel::connect().map_err(|e| Refusal::error(e.to_string()))?;
    let until = Mono::now().plus(lease::GONE_MS);
    loop {
        let seen = kernel
            .seen(None)
            .await
            .map_err(|e| Refusal::error(e.to_string()))?;
        let here = seen
            .addresses
            .iter()
            .find(|here| param.all().any(|wanted| wanted.ip == here.ip));
        match here {
            None => return Ok(()),
            Some(here) if Mono::now() >= until => {
                let name = &seen.link(here.link).name;
                return Err(Refusal::error(format!(
                    "address {} is already on interface {name}; remove it, because the VRRP \
                     speaker adds it itself",
                    here.ip
                )));
            }
            Some(_) => tokio::time::sleep(5 * LOOK).await,
        }
    }
}

/// Stops the speaker without a priority 0 advert. The attribute is kept for the target node to
/// read.
async fn migrate_to(env: &Env) -> Result<(), Refusal> {
    if ask(env, &Request::Status).await?.is_none() {
        return Err(Refusal::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker is not running",
        ));
    }
    end(env, &Request::HandOver).await
}

/// Starts the speaker, as master immediately if the source node's speaker was master.
async fn migrate_from(env: &Env) -> Result<(), Refusal> {
    let source = env.get("OCF_RESKEY_CRM_meta_migrate_source");
    let was = match source {
        // The attribute stays until the old node's stop, which comes after this.
        Some(node) => attribute::on(env, node).await,
        None => None,
    };
    let begun = Mono::now();
    start(env).await?;
    let param = param::read(env)?;
    // After this long, external peers have taken over, so a normal election applies.
    let patience_ms = u64::from(param.missed) * u64::from(param.interval_ms);
    if was.as_deref() == Some("master") && Mono::now() < begun.plus(patience_ms) {
        ask(env, &Request::Inherit).await?;
    }
    Ok(())
}

async fn stop(env: &Env) -> Result<(), Refusal> {
    end(env, &Request::Stop).await?;
    attribute::remove(env).await;
    Ok(())
}

/// Stops the speaker, kills it if it does not respond, and waits until its addresses are gone.
async fn end(env: &Env, request: &Request) -> Result<(), Refusal> {
    let was_here = control::path(env).exists();
    if control::ask(env, request).await.is_err() {
        let killed = control::kill(env).await;
        killed.map_err(|e| {
            Refusal::error(format!("failed to kill the unresponsive VRRP speaker: {e}"))
        })?;
    }
    if param::refuses(env) {
        // A killed speaker leaves its rules behind.
        let opened = no_accept::remove(env).await;
        opened.map_err(|e| {
            Refusal::error(format!("failed to remove the rules of accept=false: {e}"))
        })?;
    }
    if was_here {
        remove_interface(env).await;
    }
    let ours = param::leftovers(env);
    let kernel = Kernel::connect().map_err(|e| Refusal::error(e.to_string()))?;
    // An address that outlasts this wait was added permanently by something else.
    let until = Mono::now().plus(lease::GONE_MS);
    while Mono::now() < until {
        let seen = kernel.seen(None).await;
        let seen = seen.map_err(|e| Refusal::error(e.to_string()))?;
        let is_ours = |ip| ours.iter().any(|address| address.ip == ip);
        if !seen.addresses.iter().any(|here| is_ours(here.ip)) {
            break;
        }
        tokio::time::sleep(LOOK).await;
    }
    Ok(())
}

/// Removes the virtual MAC interface that a killed speaker left behind.
async fn remove_interface(env: &Env) {
    if let Ok(param) = param::read(env)
        && param.vmac
        && let Ok(holder) = lease::Holder::connect()
        && let Ok(seen) = holder.seen().await
        && let Some(base) = seen.find(&param.interface)
        && let Some(own) = vmac::find(&seen, base.index, param.vrid, param.is_v4)
    {
        vmac::remove(holder.handle(), own.index).await;
    }
}

async fn reload(env: &Env) -> Result<(), Refusal> {
    param::read(env)?;
    match ask(env, &Request::Reload(env.clone())).await? {
        Some(answer) => answer.refusal.map_or(Ok(()), Err),
        None => Err(Refusal::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker is not running",
        )),
    }
}

async fn monitor(env: &Env) -> Result<(), Refusal> {
    match ask(env, &Request::Status).await? {
        // A probe that finds nothing needs no exit reason.
        None if ocf::is_probe(env) => Err(Refusal::new(OcfExit::NOT_RUNNING, "")),
        None => Err(Refusal::new(
            OcfExit::NOT_RUNNING,
            "the VRRP speaker has exited",
        )),
        Some(answer) if answer.state == "fault" => Err(Refusal::error(answer.text)),
        Some(answer) => {
            // This output is for operators; the cluster uses the attribute.
            drop(writeln!(io::stdout(), "{}", answer.text));
            Ok(())
        }
    }
}

async fn validate(env: &Env) -> Result<Param, Refusal> {
    let param = param::read(env)?;
    let kernel = Kernel::connect().map_err(|e| Refusal::error(e.to_string()))?;
    let seen = kernel
        .seen(None)
        .await
        .map_err(|e| Refusal::error(e.to_string()))?;
    if param.is_closed() {
        let nft = Nft::find();
        nft.map_err(|e| Refusal::new(OcfExit::NOT_INSTALLED, format!("accept=false: {e}")))?;
    }
    let named = param.all().filter_map(|address| address.dev.as_ref());
    for name in std::iter::once(&param.interface).chain(named) {
        if seen.find(name).is_none() {
            return Err(Refusal::new(
                OcfExit::NOT_INSTALLED,
                format!(
                    "interface {name} does not exist on this node; `ip link` lists those that do"
                ),
            ));
        }
    }
    Ok(param)
}

async fn ask(env: &Env, request: &Request) -> Result<Option<Answer>, Refusal> {
    let answer = control::ask(env, request).await;
    answer.map_err(|e| {
        Refusal::error(format!(
            "the VRRP speaker is running but does not respond: {e}"
        ))
    })
}
