//! Collects node-local diagnostics: clock, agents, name resolution, interfaces, certificate, guard.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use systole_admin::analysis::doctor::inspection;
use systole_admin::decode::read_lossy;

use super::service::Service;
use crate::clock::{Mono, wall_ms};
use crate::executor::agent::{AgentEnvironment, find};
use crate::process::nss;
use crate::raft::Member;
use crate::rpc::{HealthReportRequest, NodeHealthReport};
use crate::sbd;
use crate::settings;
use crate::terms::AgentName;
use crate::xml;

/// A node that does not respond within this time is reported as unresponsive.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of attempts to sample all nodes of a busy cluster at the same log index.
const MAX_SAMPLE_ATTEMPTS: u32 = 5;

/// Collects the reports of all members, ordered by node ID.
pub(super) async fn collect_reports(
    service: &Service,
    request: HealthReportRequest,
) -> Vec<NodeHealthReport> {
    let members = service.raft.local().members.clone();
    let mut reports = Vec::new();
    for member in members.values() {
        reports.push(match member.id == service.me {
            true => local_report(service, request.clone()).await,
            false => request_report(service, member, &request).await,
        });
    }
    if request.cib {
        for _ in 0..MAX_SAMPLE_ATTEMPTS {
            if same_log_index(&reports) {
                return reports;
            }
            resample_reports(service, &mut reports).await;
        }
        // The nodes never reported the same log index, so their CIBs cannot be compared.
        reports.iter_mut().for_each(|report| report.cib = None);
    }
    reports
}

/// Whether all nodes that responded have applied the same log index.
fn same_log_index(reports: &[NodeHealthReport]) -> bool {
    let mut indexes = reports
        .iter()
        .filter_map(|report| Some(report.cib.as_ref()?.0));
    let first = indexes.next();
    indexes.all(|index| Some(index) == first)
}

async fn resample_reports(service: &Service, reports: &mut [NodeHealthReport]) {
    let request = HealthReportRequest {
        cib: true,
        ..HealthReportRequest::default()
    };
    let members = service.raft.local().members.clone();
    for member in members.values() {
        let has_responded = |report: &&mut NodeHealthReport| {
            report.name == member.name.as_str() && report.cib.is_some()
        };
        let Some(report) = reports.iter_mut().find(has_responded) else {
            continue;
        };
        report.cib = match member.id == service.me {
            true => local_report(service, request.clone()).await.cib,
            false => request_report(service, member, &request).await.cib,
        };
    }
}

/// Requests another member's report. Its clock is compared at the midpoint of the round trip.
async fn request_report(
    service: &Service,
    member: &Member,
    request: &HealthReportRequest,
) -> NodeHealthReport {
    let unresponsive = |why: String| NodeHealthReport {
        name: member.name.to_string(),
        silent: Some(why),
        ..NodeHealthReport::default()
    };
    // The first request may include connection setup, which distorts the clock measurement.
    let mut report = unresponsive("it was not queried".into());
    for query in [&HealthReportRequest::default(), request] {
        let (started, wall) = (Mono::now(), wall_ms());
        let response = service
            .peers
            .call_named(member.id, query.clone(), RESPONSE_TIMEOUT)
            .await;
        let round_trip_ms = Mono::now().since(started);
        let received = match response {
            Ok(received) => received,
            Err(why) => return unresponsive(why),
        };
        // The short request measures the clock; the full one returns everything else.
        let first = *query == HealthReportRequest::default();
        let half = i64::try_from(round_trip_ms / 2).unwrap_or(0);
        let clock = match first {
            true => (received.time_ms - wall - half, round_trip_ms),
            false => (report.ahead_ms, report.round_trip_ms),
        };
        report = NodeHealthReport {
            ahead_ms: clock.0,
            round_trip_ms: clock.1,
            ..received
        };
        if first && query == request {
            break;
        }
    }
    report
}

/// Builds this node's report.
pub(super) async fn local_report(
    service: &Service,
    request: HealthReportRequest,
) -> NodeHealthReport {
    let guard = service
        .guard_client
        .lock()
        .expect("lock is not poisoned")
        .connect();
    let agent_env = service.executor.agent_environment().clone();
    let until_s = service.common.keys.certificate_fields().until_s;
    let addresses = service
        .addresses
        .subscribe_peer_addresses()
        .borrow()
        .clone();
    let paths = service.peers.path_statuses();
    let name = service.name.to_string();
    let time_ms = wall_ms();
    let disk_busy_ms = service.raft.disk_busy_ms();
    let disk_sync_ms = service.raft.disk_sync_ms();
    let repeating_actions = service.coordinator.status().repeating_actions.clone();
    let state = service.raft.local();
    let watchdog = service
        .shared
        .watchdog
        .lock()
        .expect("lock is not poisoned")
        .clone();
    let (runtime, node) = (tokio::runtime::Handle::current(), name.clone());
    // Reading files, resolving names and listing interfaces are blocking calls.
    let task = tokio::task::spawn_blocking(move || NodeHealthReport {
        name,
        silent: None,
        time_ms,
        ahead_ms: 0,
        round_trip_ms: 0,
        version: env!("CARGO_PKG_VERSION").into(),
        protocol: crate::rpc::PROTOCOL,
        agents: request
            .agents
            .iter()
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(|agent| (agent.clone(), agent_digest(&agent_env, agent)))
            .collect(),
        prerequisites: match request.prerequisites {
            true => runtime.block_on(inspection::report(&state.cib, &node, &agent_env.path())),
            false => Vec::new(),
        },
        settings_problem: match request.settings {
            true => settings::inspect(&settings::node_paths(&agent_env.own_agents)),
            false => None,
        },
        disk_sync_ms,
        unresolved: request
            .names
            .into_iter()
            .filter(|name| nss::addresses(name).is_err())
            .collect(),
        mtus: addresses
            .iter()
            .filter_map(|address| Some((address.to_string(), interface_mtu(*address)?)))
            .collect(),
        certificate_until_s: Some(until_s),
        paths,
        guard,
        disk_busy_ms,
        disks_unread: watchdog
            .as_ref()
            .filter(|watchdog| !watchdog.disks.is_empty())
            .and_then(|watchdog| crate::guard::watched_disks(watchdog).err()),
        sbd_defaults: match &watchdog {
            Some(watchdog) if !watchdog.disks.is_empty() => None,
            watchdog => read_lossy(sbd::DEFAULTS)
                .or_else(|| read_lossy("/etc/sysconfig/sbd"))
                .and_then(|text| sbd::as_node_toml(&text, watchdog.is_some())),
        },
        disk_free_mib: free_mib(&agent_env),
        in_vain: repeating_actions,
        cib: request
            .cib
            .then(|| (state.index, xml::digest::on_disk(state.cib.root()))),
    });
    task.await.unwrap_or_default()
}

/// Returns the free space on the file system of the node directory, in MiB.
pub(super) fn free_mib(agent_env: &AgentEnvironment) -> Option<u64> {
    let disk = rustix::fs::statvfs(agent_env.own_agents.parent()?).ok()?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize) >> 20)
}

/// Returns the digest of an agent's file, if it is installed. systemd units have no digest.
fn agent_digest(agent_env: &AgentEnvironment, agent: &str) -> Option<String> {
    let mut parts = agent.split(':');
    let (class, second, third) = (parts.next()?, parts.next()?, parts.next());
    let path: PathBuf = match (class, third) {
        ("stonith", _) => find::find_fence(agent_env, third.unwrap_or(second)).ok()?,
        (_, Some(kind)) => {
            find::find(agent_env, &AgentName::new(class, Some(second), kind)).ok()?
        }
        (_, None) => find::find(agent_env, &AgentName::new(class, None, second)).ok()?,
    };
    // Agents that link to this binary are identified by its version; it is too large to hash.
    let own = std::env::current_exe().and_then(std::fs::canonicalize);
    if own.is_ok_and(|own| std::fs::canonicalize(&path).is_ok_and(|path| path == own)) {
        return Some(format!("systole {}", env!("CARGO_PKG_VERSION")));
    }
    let mut file = std::fs::File::open(path).ok()?;
    let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
    let mut buffer = vec![0; 64 << 10];
    loop {
        match file.read(&mut buffer).ok()? {
            0 => break,
            read => digest.update(&buffer[..read]),
        }
    }
    let digest = digest.finish();
    let hex = digest.as_ref().iter().take(8);
    Some(hex.map(|byte| format!("{byte:02x}")).collect())
}

/// Returns the name and MTU of the interface that has this address.
fn interface_mtu(address: SocketAddr) -> Option<(String, u64)> {
    let mut all = nix::ifaddrs::getifaddrs().ok()?;
    let has = |storage: &nix::sys::socket::SockaddrStorage| {
        let v4 = storage
            .as_sockaddr_in()
            .map(|it| std::net::IpAddr::from(it.ip()));
        let v6 = storage
            .as_sockaddr_in6()
            .map(|it| std::net::IpAddr::from(it.ip()));
        v4.or(v6) == Some(address.ip())
    };
    let found = all.find(|it| it.address.as_ref().is_some_and(has))?;
    let name = found.interface_name;
    let text = std::fs::read_to_string(format!("/sys/class/net/{name}/mtu")).ok()?;
    Some((name, text.trim().parse().ok()?))
}
