//! Runs this node's readiness checks, periodically and on request, and records their faults.

mod agents;
mod conflicts;
mod device_tests;
pub(crate) mod interruptions;
mod mistakes;
mod prerequisites;
mod sandbox;
mod unit_copies;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use systole_admin::analysis::doctor;
use systole_cluster::degradation::Degradation;
use systole_cluster::readiness::{self, Fault, FaultKind, ReadinessRequest, ReadinessResponse};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use crate::cib::{Cib, status::node_state::NodeState};
use crate::raft::{Member, State};
use crate::rpc::DISK_HANGS_MS;
use crate::service::Service;
use crate::xml::{self, Element, Limits};
use crate::{clock, diagnostics, fencer, incidents};
use agents::{Inspection, Scope};

const TICK: Duration = Duration::from_secs(5);
/// Interval of the checks that run no agent. Like `readiness-interval`, it grows with the cluster.
const QUICK_INTERVAL: Duration = Duration::from_secs(15);
/// Delay from a start or a change of the resources to the checks that run agents.
const SETTLE_TIME: Duration = Duration::from_secs(30);
/// Added to that delay for each earlier node, because a fence device may allow one session.
const STAGGER: Duration = Duration::from_secs(5);
/// Up to this many nodes test their fence devices one after another.
const TURNS: usize = 6;
/// How long a node waits for its turn. With unreachable devices, the client would give up first.
const TURN_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for a node's checks, beyond the timeout of its slowest fence device.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(75);
/// Someone may be waiting to make an urgent change.
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum number of faults in a node's record.
const MAX_FAULTS: usize = 200;

/// Keeps an older result from overwriting a newer one.
static CHECKING: Mutex<()> = Mutex::const_new(());

fn is_online(cib: &Cib, member: &Member) -> bool {
    let state = cib
        .status()
        .and_then(|it| it.child_by_id("node_state", &member.id.to_string()));
    state.is_some_and(|it| NodeState::read(it).is_active())
}

fn online_members(state: &State) -> impl Iterator<Item = &Member> {
    let members = state.members.values();
    members.filter(|it| it.role.runs_resources() && is_online(&state.cib, it))
}

fn is_same(one: &[Fault], other: &[Fault]) -> bool {
    one.iter().map(Fault::key).eq(other.iter().map(Fault::key))
}

/// Checks this node for as long as the daemon runs.
pub(super) async fn run_loop(service: Arc<Service>) {
    let (mut quick_at, mut full_at) = (Instant::now(), Instant::now());
    let (mut resources, mut changed_at) = (None, None);
    // The faults of the previous check, if they included a new one.
    let mut unconfirmed: Option<Vec<Fault>> = None;
    loop {
        sleep(TICK).await;
        let state = service.raft.local();
        let is_member = online_members(&state).any(|it| it.id == service.me);
        if !is_member || !service.presence.snapshot().held {
            continue;
        }
        if resources.as_ref() != state.cib.section("resources") {
            resources = state.cib.section("resources").cloned();
            changed_at.get_or_insert_with(Instant::now);
        }
        let _checking = CHECKING.lock().await;
        let recorded = readiness::faults_of_node(&service.raft.local().cib, service.me);
        let interval = clock::effective_options(&state.cib).span_ms("readiness-interval");
        let scale = interval_scale(&state);
        let turn = online_members(&state)
            .position(|it| it.id == service.me)
            .unwrap_or(0)
            % TURNS;
        let settle_time = SETTLE_TIME + STAGGER * u32::try_from(turn).unwrap_or(0);
        let is_full = interval > 0
            && (full_at.elapsed() / scale >= Duration::from_millis(interval)
                || changed_at
                    .is_some_and(|at| !recorded.is_empty() || at.elapsed() / scale >= settle_time));
        let is_due = is_full || quick_at.elapsed() / scale >= QUICK_INTERVAL;
        if !is_due || (state.members.len() == 1 && recorded.is_empty()) {
            continue;
        }
        let scope = match is_full {
            true => Scope::Periodic(recorded.clone()),
            false => Scope::Quick(
                recorded
                    .iter()
                    .filter(|it| it.kind.needs_agent())
                    .cloned()
                    .collect(),
            ),
        };
        let Ok(mut faults) = check(&service, scope).await else {
            continue;
        };
        // A new fault counts once it is found twice in a row.
        let is_in = |all: &[Fault], fault: &Fault| {
            fault.kind == FaultKind::Harmless || all.iter().any(|it| it.key() == fault.key())
        };
        match unconfirmed.take() {
            Some(first) => faults.retain(|it| is_in(&recorded, it) || is_in(&first, it)),
            None if faults.iter().all(|it| is_in(&recorded, it)) => {}
            None => {
                unconfirmed = Some(faults);
                continue;
            }
        }
        quick_at = Instant::now();
        // A failed write is repeated after the next check.
        if faults != recorded && (is_full || !is_same(&faults, &recorded)) {
            let _ = record(&service, &recorded, &faults).await;
        }
        if is_full {
            (full_at, changed_at) = (quick_at, None);
        }
    }
}

/// Returns the factor that keeps the checks' share of a processor the same in a large cluster.
fn interval_scale(state: &State) -> u32 {
    let resources = state
        .cib
        .section("resources")
        .into_iter()
        .flat_map(Element::descendants);
    let primitives = resources.filter(|it| it.is("primitive")).count();
    u32::try_from(1 + primitives / 100 + state.members.len() / 16).unwrap_or(u32::MAX)
}

fn inspection(service: &Service, state: &State, scope: Scope) -> Inspection {
    let fencer = service.fencer.clone();
    let active = service.executor.status().active;
    Inspection {
        cib: state.cib.clone(),
        scope,
        agent_env: service.executor.agent_environment().clone(),
        active: active.iter().map(|it| it.base().to_owned()).collect(),
        online: online_members(state).map(|it| it.name.clone()).collect(),
        members: state.members.values().cloned().collect(),
        is_fencing: Box::new(move || {
            let is_pending =
                |state| matches!(state, fencer::State::Querying | fencer::State::Executing);
            fencer.history().iter().any(|it| is_pending(it.state))
        }),
    }
}

/// Returns this node's faults.
async fn check(service: &Service, scope: Scope) -> Result<Vec<Fault>, String> {
    let state = service.raft.local();
    let votes = state
        .members
        .get(&service.me)
        .is_some_and(|it| it.role.votes());
    let peers = state.members.values().filter(|it| {
        it.id != service.me
            && (votes || it.role.votes())
            && (is_online(&state.cib, it) || !it.role.runs_resources())
    });
    let links = join_all(peers.map(|it| readiness::test_peer(&service.raft, it)));
    let (links, faults) = tokio::join!(links, inspection(service, &state, scope).run());
    let mut faults = BTreeSet::from_iter(faults?);
    faults.extend(links.into_iter().flatten());
    let report = diagnostics::local_report(service, doctor::host_report_request()).await;
    let findings = doctor::host_findings(&report, clock::wall_s()).into_iter();
    faults.extend(findings.map(|it| Fault::new(FaultKind::Host, it.kind, &it.what)));
    faults.extend(interruptions::fault(service.name.as_str()));
    let now = service.raft.local();
    match online_members(&state).eq(online_members(&now)) && service.presence.snapshot().held {
        true => Ok(faults.into_iter().take(MAX_FAULTS).collect()),
        false => Err("a node joined or left during the checks".into()),
    }
}

async fn record(service: &Service, before: &[Fault], faults: &[Fault]) -> Result<(), String> {
    incidents::write_status(&service.raft, readiness::record_command(service.me, faults)).await?;
    let new = faults
        .iter()
        .filter(|it| before.iter().all(|old| old.key() != it.key()));
    let new: Vec<_> = new
        .map(|it| (service.name.to_string(), it.clone()))
        .collect();
    for fault in systole_admin::analysis::readiness::summarize_faults(&new) {
        tracing::warn!("readiness check: {}; see `crm doctor`", fault.text);
    }
    Ok(())
}

/// Returns the timeout of the slowest fence device, if the request logs in to any.
fn device_timeout(request: &ReadinessRequest, cib: &Cib) -> Option<Duration> {
    let timeout_ms = match request {
        ReadinessRequest::Validate {
            contacts_devices: false,
            ..
        }
        | ReadinessRequest::FindUnits(_)
        | ReadinessRequest::AwaitUnits(_)
        | ReadinessRequest::RestoreUnits(_) => None,
        _ => device_tests::operation_timeout_ms(cib, None),
    };
    timeout_ms.map(Duration::from_millis)
}

fn time_limit(request: &ReadinessRequest, cib: &Cib) -> Duration {
    match request {
        ReadinessRequest::Validate {
            contacts_devices: false,
            ..
        }
        | ReadinessRequest::AwaitUnits(_)
        | ReadinessRequest::FindUnits(_) => VALIDATION_TIMEOUT,
        _ => REFRESH_TIMEOUT + device_timeout(request, cib).unwrap_or_default(),
    }
}

async fn refresh(service: &Service) -> Result<Vec<Fault>, String> {
    // Recording the result might wait for that disk.
    if service.raft.disk_busy_ms() > DISK_HANGS_MS {
        return Err("its disk is stalled".into());
    }
    let _checking = CHECKING.lock().await;
    let state = service.raft.barrier().await.map_err(|e| e.to_string())?;
    let recorded = readiness::faults_of_node(&state.cib, service.me);
    let faults = check(service, Scope::Full).await?;
    if faults != recorded {
        record(service, &recorded, &faults).await?;
    }
    Ok(faults)
}

/// Handles a request on this node.
pub(super) async fn handle_request(
    service: &Service,
    request: ReadinessRequest,
) -> Result<Vec<Fault>, String> {
    let limit = time_limit(&request, &service.raft.local().cib);
    let agent_env = service.executor.agent_environment();
    let handled = async {
        match request {
            ReadinessRequest::Refresh => refresh(service).await,
            ReadinessRequest::Validate {
                configuration,
                contacts_devices,
                device,
            } => {
                let configuration = xml::parse(configuration, &Limits::CIB);
                let scope = Scope::Change {
                    configuration: configuration.map_err(|e| e.to_string())?,
                    contacts_devices,
                    device,
                };
                inspection(service, &service.raft.local(), scope)
                    .run()
                    .await
            }
            ReadinessRequest::FindUnits(units) => unit_copies::find(agent_env, &units).await,
            ReadinessRequest::AwaitUnits(units) => {
                unit_copies::await_release(agent_env, &units).await
            }
            ReadinessRequest::RestoreUnits(all) => Ok(unit_copies::restore(agent_env, &all).await),
        }
    };
    let late = |_| format!("its checks took longer than {} s", limit.as_secs());
    timeout(limit, handled).await.map_err(late)?
}

/// Handles a request on every online node.
pub(super) async fn broadcast(service: &Service, request: &ReadinessRequest) -> ReadinessResponse {
    let state = service.raft.local();
    if !service.presence.snapshot().held {
        return Vec::new();
    }
    let (cib, paths) = (&state.cib, &service.peers.paths());
    let responses = online_members(&state).map(|member| async move {
        let result = if Degradation::of_node(cib, &member.id.to_string()).is_some() {
            Err("it is degraded".into())
        } else if member.id == service.me {
            handle_request(service, request.clone()).await
        } else if paths.contains(&(member.id, None)) {
            Err("it is unreachable".into())
        } else {
            service
                .peers
                .call_named(member.id, request.clone(), time_limit(request, cib))
                .await
        };
        (member.name.to_string(), result)
    });
    let responses: Vec<_> = responses.collect();
    let turns = &Semaphore::new(match device_timeout(request, cib) {
        Some(_) => responses.len().div_ceil(TURNS),
        None => responses.len(),
    });
    let in_turn = responses.into_iter().map(|response| async move {
        let _turn = timeout(TURN_TIMEOUT, turns.acquire()).await;
        response.await
    });
    join_all(in_turn).await
}
