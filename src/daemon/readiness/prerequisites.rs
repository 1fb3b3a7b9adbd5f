//! Checks, without running an agent, that this node has what resources need.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use nix::ifaddrs::InterfaceAddress;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrStorage;
use systole_admin::analysis::doctor::inspection::{find_program, required_program};
use systole_admin::analysis::readiness::Candidate;
use systole_cluster::readiness::{Fault, FaultKind, UnitReport, inspect_units};
use systole_host::health_check::HealthCheck;
use systole_host::vip::{RoutingDaemon, RoutingFault};

use crate::executor::agent::find::{self, AgentLookupError};
use crate::executor::agent::{AgentEnvironment, systemd};
use crate::process::{nss, secrets};
use crate::raft::Member;

const SYSTEMD_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a package has instances of the unit, as Debian's `postgresql.service` has.
fn has_template(unit: &str) -> bool {
    Path::new("/lib/systemd/system")
        .join(unit.replace(".service", "@.service"))
        .exists()
}

/// Returns the faults of these resources. Every active unit is reported as a stray one.
pub(super) async fn check(
    agent_env: &AgentEnvironment,
    resources: &[Candidate],
    members: &[Member],
) -> Vec<Fault> {
    let (units, others): (Vec<_>, Vec<_>) =
        resources.iter().partition(|it| systemd::is_unit(&it.agent));
    let interfaces: Vec<_> = nix::ifaddrs::getifaddrs().into_iter().flatten().collect();
    let mut faults = check_units(agent_env, &units).await;
    faults.extend(
        resources
            .iter()
            .filter_map(|it| super::mistakes::check_operations(it, members)),
    );
    for it in resources {
        let checks = (it.health_checks.iter()).filter_map(|it| it.parse::<HealthCheck>().ok());
        let programs = checks.filter_map(|check| check.missing_program().map(str::to_owned));
        for program in programs.filter(|program| is_missing(agent_env, it, program)) {
            let cause = format!("its health check {program} is not installed, and is skipped");
            faults.push(Fault::new(FaultKind::Misconfigured, &it.id, &cause));
        }
    }
    faults.extend(check_sessions(agent_env, &others).await);
    // Many resources share an agent, whose files need one look.
    let mut software = BTreeMap::new();
    for it in others {
        let key = (it.agent.to_string(), it.is_testable(), programs_of(it));
        let found = (software.entry(key)).or_insert_with(|| check_software(agent_env, it));
        let found = found.clone().or_else(|| {
            let secret = secrets::resolve(&agent_env.secrets, &it.id, &mut it.params.clone());
            let cause = secret.err().map(|e| e.to_string());
            Some((
                FaultKind::Prerequisite,
                cause
                    .or_else(|| check_device(it))
                    .or_else(|| check_address(it, &interfaces, members))?,
            ))
        });
        faults.extend(found.map(|(kind, cause)| Fault::new(kind, &it.id, &cause)));
    }
    faults
}

/// Returns a fault for each routed address whose routing daemon has no BGP session.
async fn check_sessions(agent_env: &AgentEnvironment, resources: &[&Candidate]) -> Vec<Fault> {
    let mut routed: BTreeMap<(RoutingDaemon, bool), Vec<&str>> = BTreeMap::new();
    for it in resources.iter().filter(|it| it.is_address()) {
        if let Some(daemon) = it.param("bgp").and_then(|it| it.parse().ok()) {
            let is_ipv6 = it.param("ip").is_some_and(|ip| ip.contains(':'));
            routed.entry((daemon, is_ipv6)).or_default().push(&it.id);
        }
    }
    let (env, mut faults) = ([("PATH".into(), agent_env.path())].into(), Vec::new());
    for ((daemon, is_ipv6), ids) in routed {
        if let Err(RoutingFault::NoSession(cause)) = daemon.sessions(&env, is_ipv6).await {
            faults.extend(
                ids.iter()
                    .map(|id| Fault::new(FaultKind::Prerequisite, id, &cause)),
            );
        }
    }
    faults
}

/// Whether a program is missing, and cannot be on a file system that a failover mounts.
fn is_missing(agent_env: &AgentEnvironment, resource: &Candidate, program: &str) -> bool {
    let is_packaged = !program.starts_with('/')
        || ["/usr/bin/", "/usr/sbin/", "/usr/lib", "/bin/", "/sbin/"]
            .iter()
            .any(|it| program.starts_with(it));
    let configured = agent_env.extra_env.iter().rfind(|(name, _)| name == "PATH");
    let path = configured.map_or_else(|| agent_env.path(), |(_, value)| value.clone());
    (is_packaged || resource.is_testable()) && find_program(program, &path).is_none()
}

/// Returns the programs of which the resource's agent needs one.
fn programs_of(resource: &Candidate) -> Vec<String> {
    let agent = &resource.agent;
    let origin = agent.provider.as_deref().unwrap_or(&agent.class);
    required_program((origin, &agent.kind), |name| resource.param(name))
}

fn check_software(
    agent_env: &AgentEnvironment,
    resource: &Candidate,
) -> Option<(FaultKind, String)> {
    let agent = &resource.agent;
    let obstacle = match find::find(agent_env, agent) {
        Ok(file) => why_not_executable(agent_env, resource, &file),
        Err(AgentLookupError::Missing(_)) => {
            return Some((
                FaultKind::Software,
                format!("the agent {agent} is not installed"),
            ));
        }
        Err(error) => Some(error.to_string()),
    };
    obstacle
        .map(|it| (FaultKind::Prerequisite, it))
        .or_else(|| {
            let programs = programs_of(resource);
            let cause = format!("{} is not installed", programs.first()?);
            programs
                .iter()
                .all(|it| is_missing(agent_env, resource, it))
                .then_some((FaultKind::Software, cause))
        })
}

fn why_not_executable(
    agent_env: &AgentEnvironment,
    resource: &Candidate,
    file: &Path,
) -> Option<String> {
    let name = file.to_string_lossy();
    if find_program(&name, ".").is_none() {
        return Some(format!("{name} is not executable"));
    }
    let mut head = [0; 256];
    let length = std::fs::File::open(file).ok()?.read(&mut head).ok()?;
    let head = String::from_utf8_lossy(&head[..length]);
    let line = head.strip_prefix("#!")?.split('\n').next()?;
    let mut words = line.split([' ', '\t']).filter(|it| !it.is_empty());
    let (interpreter, is_missing) = match (words.next()?, words.next()) {
        // A unit may have a `PATH` of its own.
        ("/usr/bin/env", Some(it))
            if !it.starts_with('-') && !systemd::is_unit(&resource.agent) =>
        {
            (it, is_missing(agent_env, resource, it))
        }
        (it, _) => (it, !Path::new(it).exists()),
    };
    is_missing.then(|| format!("the interpreter of {name}, {interpreter:?}, is missing"))
}

fn check_address(
    resource: &Candidate,
    interfaces: &[InterfaceAddress],
    members: &[Member],
) -> Option<String> {
    let ips = systole_host::vip::list::ips_of(&resource.agent, &resource.params);
    let ip = *ips.first().filter(|_| resource.is_address())?;
    if let Some((owner, ip)) = members.iter().find_map(|it| {
        Some((
            it,
            it.addresses
                .iter()
                .map(|it| it.ip())
                .find(|it| ips.contains(it))?,
        ))
    }) {
        return Some(format!(
            "{ip} is the address of node {}, which would lose it",
            owner.name
        ));
    }
    if !resource.is_testable() || interfaces.is_empty() {
        return None;
    }
    let nic = resource.param("nic").and_then(|it| it.split(':').next());
    let nic = resource.param("bgp").map_or(nic, |_| Some("lo"));
    let is_usable = |it: &&InterfaceAddress| match nic {
        Some(nic) => it.interface_name == nic,
        None => is_in_subnet(ip, it) == Some(true),
    };
    let mut usable = interfaces.iter().filter(is_usable);
    let Some(first) = usable.clone().next() else {
        // The interface may have an alternative name.
        let missing = nic.filter(|it| nix::net::if_::if_nametoindex(*it).is_err());
        return missing.map(|nic| format!("there is no interface {nic}"));
    };
    let switch = format!(
        "/proc/sys/net/ipv6/conf/{}/disable_ipv6",
        first.interface_name
    );
    if ip.is_ipv6() && !std::fs::read(switch).is_ok_and(|it| it.starts_with(b"0")) {
        return Some(format!("IPv6 is disabled on {}", first.interface_name));
    }
    let has_no_carrier = |it: &InterfaceAddress| {
        it.flags & (InterfaceFlags::IFF_UP | InterfaceFlags::IFF_LOWER_UP) == InterfaceFlags::IFF_UP
    };
    usable
        .all(has_no_carrier)
        .then(|| format!("the interface {} has no carrier", first.interface_name))
}

fn is_in_subnet(ip: IpAddr, interface: &InterfaceAddress) -> Option<bool> {
    let bits = |it: Option<SockaddrStorage>| match ip {
        IpAddr::V4(_) => Some(u128::from(it?.as_sockaddr_in()?.ip().to_bits())),
        IpAddr::V6(_) => Some(it?.as_sockaddr_in6()?.ip().to_bits()),
    };
    let wanted = bits(Some(std::net::SocketAddr::new(ip, 0).into()))?;
    Some((wanted ^ bits(interface.address)?) & bits(interface.netmask)? == 0)
}

fn find_unmet_need(
    agent_env: &AgentEnvironment,
    resource: &Candidate,
    unit: &UnitReport,
) -> Option<String> {
    let needs = &unit.needs;
    let programs = needs.programs.iter().filter_map(|it| match Path::new(it) {
        file if is_missing(agent_env, resource, it) => {
            Some(match file.is_absolute() && file.exists() {
                true => format!("{it} is not executable"),
                false => format!("{it} is not installed"),
            })
        }
        file if file.is_absolute() && resource.is_testable() => {
            why_not_executable(agent_env, resource, file)
        }
        _ => None,
    });
    let files = needs
        .files
        .iter()
        .filter(|it| resource.is_testable() && !Path::new(it).exists());
    let user = needs.user.iter().filter_map(|it| nss::ids(it, None).err());
    let groups = needs
        .groups
        .iter()
        .filter_map(|it| nss::ids("root", Some(it)).err());
    programs
        .chain(files.map(|it| format!("{it} is missing")))
        .chain(user)
        .chain(groups)
        .next()
}

/// The agent validates a device only when it mounts it.
fn check_device(resource: &Candidate) -> Option<String> {
    let device = resource
        .param("device")
        .filter(|it| it.starts_with("/dev/"))?;
    (resource.agent.kind == "Filesystem" && resource.is_testable() && !Path::new(device).exists())
        .then(|| format!("there is no device {device}"))
}

async fn check_units(agent_env: &AgentEnvironment, units: &[&Candidate]) -> Vec<Fault> {
    if units.is_empty() {
        return Vec::new();
    }
    let kinds: Vec<&str> = units.iter().map(|it| it.agent.kind.as_str()).collect();
    let reports = tokio::time::timeout(SYSTEMD_TIMEOUT, inspect_units(agent_env, &kinds)).await;
    let reports = match reports.unwrap_or_else(|error| Err(error.to_string())) {
        Ok(reports) => reports,
        Err(error) => {
            let cause = format!("systemd does not respond: {error}");
            return units
                .iter()
                .map(|it| Fault::new(FaultKind::Prerequisite, &it.id, &cause))
                .collect();
        }
    };
    let mut faults = Vec::new();
    for (it, report) in units.iter().zip(reports) {
        let name = &report.name;
        let obstacle = report.obstacle.clone().or_else(|| {
            Some(format!(
                "unit {name}: {}",
                find_unmet_need(agent_env, it, &report)?
            ))
        });
        faults.extend(obstacle.map(|cause| Fault::new(FaultKind::Prerequisite, &it.id, &cause)));
        if matches!(&report.needs.programs[..], [only] if only.ends_with("bin/true"))
            && has_template(name)
            && !report.groups_daemons
        {
            let cause = format!(
                "unit {name} has no process to monitor: manage an instance of {}",
                name.replace(".service", "@")
            );
            faults.push(Fault::new(FaultKind::Misconfigured, &it.id, &cause));
        }
        if report.is_active && !it.is_clone {
            faults.push(Fault::new(
                FaultKind::StrayUnit,
                &it.id,
                &format!("unit {name} is active"),
            ));
        }
        if report.is_enabled
            && !it.is_clone
            && !crate::executor::agent::systemd::unit_gate::is_gated(name)
        {
            let cause = format!("unit {name} is enabled (`systemctl disable {name}`)");
            faults.push(Fault::new(FaultKind::EnabledUnit, &it.id, &cause));
        }
    }
    faults
}
