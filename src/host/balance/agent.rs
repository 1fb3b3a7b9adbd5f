//! OCF entry point: maps an action and its parameters to an exit status and reason. Long-running
//! work is done by the balancer process, which serves all virtual servers of the node
//! ([`super::serve`]).

use std::io::{self, Write};

use super::check;
use super::client;
use super::dataplane::{Plane, UNSHARED};
use super::param::{Param, read};
use super::protocol::{Action, Reply, Request};
use super::state_dir::Place;
use crate::ocf::{Env, Refusal};
use crate::terms::OcfExit;

fn done(exit: OcfExit) -> Reply {
    Reply { exit, reason: None }
}

/// Runs one action. Warnings go to standard error.
pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, Refusal> {
    let reply = act(action, env)?;
    match reply.reason {
        Some(reason) => Err(Refusal::new(reply.exit, reason)),
        None => Ok(reply.exit),
    }
}

fn act(action: &str, env: &Env) -> Result<Reply, Refusal> {
    let given: Env = env
        .iter()
        .filter_map(|(name, value)| {
            Some((name.strip_prefix("OCF_RESKEY_")?.to_owned(), value.clone()))
        })
        .filter(|(name, _)| !name.starts_with("CRM_meta_"))
        .collect();
    let name = instance(env)?;
    let place = Place::new(
        env,
        given
            .get("network_namespace")
            .map_or("", |name| name.trim()),
    )?;
    let is_known = place.record(&name).exists();
    // A resource that was never started needs neither the balancer process nor valid parameters.
    match action {
        "stop" if !is_known => return Ok(done(OcfExit::OK)),
        "monitor" | "status" | "reload" | "reload-agent" if !is_known => {
            return Ok(done(OcfExit::NOT_RUNNING));
        }
        _ => {}
    }
    match place.enter() {
        // The tables disappeared with the namespace, so any remaining process is useless.
        Err(refusal) if action == "stop" && refusal.exit == OcfExit::NOT_INSTALLED => {
            place.end_process();
            place.forget(&name);
            return Ok(done(OcfExit::OK));
        }
        entered => entered?,
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Refusal::error(format!("failed to start: {e}")))?;
    runtime.block_on(async {
        let action = match action {
            "validate-all" => return validate(&name, &read(&given)?).await,
            "start" => {
                validate(&name, &read(&given)?).await?;
                Action::Start
            }
            "stop" => Action::Stop,
            "reload" | "reload-agent" => {
                validate(&name, &read(&given)?).await?;
                Action::Reload
            }
            _ => Action::Monitor,
        };
        // A new process takes over without interrupting connections.
        let renews = matches!(action, Action::Start | Action::Reload);
        if place.is_lost() || renews && place.is_old() {
            place.end_process();
        }
        client::call(
            &place,
            &Request {
                action,
                name,
                given,
            },
        )
        .await
    })
}

/// Returns the resource name, without the clone instance number. All other names derive from it.
fn instance(env: &Env) -> Result<String, Refusal> {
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
        false => Err(Refusal::new(
            OcfExit::NOT_CONFIGURED,
            format!("'{name}' is not a valid resource name"),
        )),
    }
}

/// Checks that this node supports the configuration. Deviations are reported on standard error.
async fn validate(name: &str, param: &Param) -> Result<Reply, Refusal> {
    let plane = Plane::find(param.plane).await?;
    let mut lacks = param
        .table(name)
        .map(|table| plane.unsupported(&table))
        .unwrap_or_default();
    if param.sync.is_some() && !plane.shares() {
        lacks.push(UNSHARED.to_owned());
    }
    if param.strict && !lacks.is_empty() {
        return Err(Refusal::new(
            OcfExit::NOT_INSTALLED,
            format!(
                "strict=true, but {} does not support the full configuration: {}",
                plane.name(),
                lacks.join("; ")
            ),
        ));
    }
    for check in param.service.servers.iter().flat_map(|real| &real.checks) {
        if let Err(why) = check::is_possible(&check.probe).await {
            return Err(Refusal::new(OcfExit::NOT_INSTALLED, why));
        }
    }
    for line in lacks.iter().chain(&param.service.without_effect) {
        drop(writeln!(io::stderr(), "WARNING: {line}"));
    }
    Ok(done(OcfExit::OK))
}
