//! Finds the unmet prerequisites of the resources on this node, for its health report. This is the
//! only part of the doctor that reads files and runs a program (`drbdadm dump-xml`).
//!
//! All paths come from the CIB, none from the request: a user who may only read the status must not
//! be able to make the daemon open other files.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use systole_host::process::{self, ControlGroup, ProcessExit, ProcessSpec};

use crate::{
    cib::Cib,
    ops::facts::facts_of,
    policy::{RscIdx, facts::Facts},
    rpc::PrerequisiteProblem as Problem,
    terms::Score,
    xml::{self, Element, Limits},
};

/// Problems, each with the id of its resource.
type Problems = Vec<(String, Problem)>;

/// The `PATH` with which the kernel runs DRBD's handlers.
const HANDLER_PATH: &str = "/sbin:/usr/sbin:/bin:/usr/bin";
/// The tools that DRBD's `crm-fence-peer` scripts call.
const HANDLER_TOOLS: [&str; 5] = ["cibadmin", "crm_diff", "crm_mon", "crm_node", "crmadmin"];
/// Timeout of `drbdadm`. It is shorter than the time for which a health report is awaited.
const DRBDADM_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the unmet prerequisites on `node`, for its health report. `agent_path` is the
/// `PATH` of agents. Blocks on the file system.
pub async fn report(cib: &Cib, node: &str, agent_path: &str) -> Problems {
    let facts = facts_of(cib);
    let mut problems = inspect(cib, &facts, node, agent_path).await;
    problems.extend(inspect_host(&facts, node).map(|problem| (String::new(), problem)));
    problems
}

/// Checks what the kernel grants this process. It matters only if there is a node to fail over to.
fn inspect_host(facts: &Facts, node: &str) -> impl Iterator<Item = Problem> + use<> {
    let is_relevant = facts.nodes.iter().count() > 1;
    let runs_resources = facts.node_by_name(node).is_some();
    let is_refused = || {
        let thread = std::thread::Builder::new().spawn(process::set_realtime_priority);
        thread.is_ok_and(|it| matches!(it.join(), Ok(Err(_))))
    };
    let has_no_cgroup = is_relevant && runs_resources && ControlGroup::base(node).is_none();
    let problems = [
        has_no_cgroup.then_some(Problem::NoCgroup),
        (is_relevant && is_refused()).then_some(Problem::NoRealtimePriority),
    ];
    problems.into_iter().flatten()
}

async fn inspect(cib: &Cib, facts: &Facts, node: &str, agent_path: &str) -> Problems {
    let Some(node_index) = facts.node_by_name(node) else {
        return Problems::new();
    };
    let mut problems = Problems::new();
    let mut drbd_configurations = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for index in facts.rscs.indexes() {
        let rsc = &facts.rscs[index];
        // The programs of a bundled resource are in its container image.
        let is_local = rsc.is_primitive() && !rsc.flags.removed && facts.bundle_of(index).is_none();
        if !is_local || !seen.insert(&rsc.xml_id) {
            continue;
        }
        let params = facts.params(index, Some(node_index));
        let param = |name: &str| params.get(name).filter(|value| !value.is_empty());
        let origin = rsc.agent.provider.as_deref().unwrap_or(&rsc.agent.class);
        let agent = (origin, &*rsc.agent.kind);
        let programs = required_program(agent, param);
        if programs.is_empty() || is_banned(cib, facts, index, node) {
            continue;
        }
        let id = rsc.xml_id.to_string();
        let Some(program) = programs.iter().find_map(|it| find_program(it, agent_path)) else {
            let program = programs[0].clone();
            let problem = match may_be_banned(cib, facts, index, node) {
                true => Problem::ProgramPossiblyNeeded { program },
                false => Problem::ProgramMissing { program },
            };
            problems.push((id, problem));
            continue;
        };
        let (("linbit", "drbd"), Some(name)) = (agent, param("drbd_resource")) else {
            continue;
        };
        let file = param("drbdconf").unwrap_or("/etc/drbd.conf").to_owned();
        if !drbd_configurations.contains_key(&file) {
            let dump = read_drbd_configuration(&program, &file, agent_path).await;
            drbd_configurations.insert(file.clone(), dump);
        }
        let found = match &drbd_configurations[&file] {
            Ok(configuration) => check_drbd_fencing(configuration, name),
            Err(cause) => vec![Problem::DrbdConfiguration {
                cause: cause.clone(),
            }],
        };
        problems.extend(found.into_iter().map(|problem| (id.clone(), problem)));
    }
    problems
}

/// Returns the names under which a well-known agent looks for its main program; one of them must be
/// installed. The list is empty for other agents. `agent` is the provider (or class) and the type.
///
/// The agent's probe cannot replace this table: most agents report a missing program as "stopped".
pub fn required_program<'a>(
    agent: (&str, &str),
    param: impl Fn(&str) -> Option<&'a str>,
) -> Vec<String> {
    let (parameter, defaults): (Option<&str>, &[&str]) = match agent {
        ("heartbeat", "pgsqlms") => {
            return vec![format!("{}/pg_ctl", param("bindir").unwrap_or("/usr/bin"))];
        }
        ("heartbeat", "pgsql") => (Some("pgctl"), &["/usr/bin/pg_ctl"]),
        ("heartbeat", "mysql" | "galera" | "mariadb") => {
            (Some("binary"), &["mysqld_safe", "safe_mysqld"])
        }
        ("heartbeat", "redis") => (Some("bin"), &["redis-server"]),
        // These two agents use the defaults also if their parameter names a missing file.
        ("heartbeat", "nginx") => (None, &["nginx", param("httpd").unwrap_or("nginx")]),
        ("heartbeat", "apache") => (
            None,
            &["apache2", "httpd2", param("httpd").unwrap_or("httpd")],
        ),
        ("heartbeat", "exportfs" | "nfsserver") => (None, &["exportfs"]),
        ("heartbeat", "LVM-activate") => (None, &["lvm"]),
        ("heartbeat", "portblock") => (None, &["iptables", "nft"]),
        ("heartbeat", "iSCSITarget" | "iSCSILogicalUnit")
            if param("implementation") == Some("lio-t") =>
        {
            (None, &["targetcli"])
        }
        ("heartbeat", "VirtualDomain") => (None, &["virsh"]),
        ("heartbeat", "podman") => (None, &["podman"]),
        ("heartbeat", "docker") => (None, &["docker"]),
        ("linbit", "drbd") => (None, &["drbdadm"]),
        ("pacemaker", "booth-site") => (None, &["boothd"]),
        ("pacemaker" | "systole", "ping") => (None, &["ping", "fping"]),
        ("pacemaker" | "systole", "HealthSMART") => (Some("smartctl"), &["smartctl"]),
        ("stonith", "fence_ipmilan" | "fence_idrac" | "fence_ilo4" | "fence_ilo5") => {
            (Some("ipmitool_path"), &["ipmitool"])
        }
        _ => (None, &[]),
    };
    match parameter.and_then(&param) {
        Some(program) => vec![program.to_owned()],
        None => defaults.iter().map(|&name| name.to_owned()).collect(),
    }
}

/// Whether location constraints that name nodes keep the resource off `node`, as on a node that
/// only provides quorum. Constraints with rules are not evaluated.
pub(super) fn is_banned(cib: &Cib, facts: &Facts, rsc: RscIdx, node: &str) -> bool {
    let ancestors = std::iter::successors(Some(rsc), |it| facts.rscs[*it].parent);
    let ids: Vec<&str> = ancestors.map(|it| facts.rscs[it].xml_id.as_str()).collect();
    let constraints = cib.section("constraints").into_iter();
    let locations: Vec<&Element> = constraints
        .flat_map(|all| all.children_named("rsc_location"))
        .filter(|it| it.get("rsc").is_some_and(|id| ids.contains(&id)))
        .filter(|it| matches!(it.get("role"), None | Some("Started")))
        // `crm resource move` and `ban` are temporary: the resource is expected to return.
        .filter(|it| !it.id().is_some_and(|id| id.starts_with("cli-")))
        .collect();
    let scores = locations.iter().filter(|it| it.get("node") == Some(node));
    let mut scores = scores.filter_map(|it| Score::parse(it.get("score")?));
    let is_opt_in = !facts.options.symmetric_cluster && locations.iter().all(|it| it.has("node"));
    match is_opt_in && !locations.is_empty() {
        true => scores.all(|score| score < Score::ZERO),
        false => scores.any(Score::is_minus_infinite),
    }
}

/// Whether a constraint that [`is_banned`] does not evaluate may keep the resource off `node`: a
/// rule, a pattern, a set, or a ban on a resource with which it is grouped or colocated.
fn may_be_banned(cib: &Cib, facts: &Facts, rsc: RscIdx, node: &str) -> bool {
    let Some(constraints) = cib.section("constraints") else {
        return false;
    };
    let top = facts.top_of(rsc);
    let is_related = |id: &str| {
        let mut all = facts.rscs.indexes();
        all.any(|it| facts.rscs[it].xml_id.as_str() == id && facts.top_of(it) == top)
    };
    let applies = |constraint: &Element| {
        let mut references = constraint.descendants().filter(|it| it.is("resource_ref"));
        constraint.has("rsc-pattern")
            || constraint.get("rsc").is_some_and(&is_related)
            || references.any(|it| it.id().is_some_and(&is_related))
    };
    let is_colocated = constraints.children_named("rsc_colocation").any(&applies);
    let may_exclude_node = |location: &Element| match location.get("node") {
        Some(name) if facts.options.symmetric_cluster => {
            let score = location.get("score").and_then(Score::parse);
            name == node && score.is_some_and(Score::is_minus_infinite)
        }
        _ => true,
    };
    constraints
        .children_named("rsc_location")
        .filter(|it| matches!(it.get("role"), None | Some("Started")))
        .filter(|it| !it.id().is_some_and(|id| id.starts_with("cli-")))
        .any(|it| may_exclude_node(it) && (is_colocated || applies(it)))
}

/// Returns the executable file that a shell with this `PATH` would run for `program`.
pub fn find_program(program: &str, search_path: &str) -> Option<PathBuf> {
    which::which_in(program, Some(search_path), "/").ok()
}

/// Whether a file is this program, or the `systole` that has replaced it in an upgrade.
fn is_systole(path: &Path) -> bool {
    let identity = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    identity(path) == identity(Path::new("/proc/self/exe"))
        || path.canonicalize().is_ok_and(|it| it.ends_with("systole"))
}

/// Returns the `<config>` element that `drbdadm` prints for a configuration file.
async fn read_drbd_configuration(
    drbdadm: &Path,
    file: &str,
    agent_path: &str,
) -> Result<Element, String> {
    let mut spec = ProcessSpec::new(drbdadm)
        .env("PATH", agent_path)
        .timeout(DRBDADM_TIMEOUT);
    spec.args = ["-c", file, "dump-xml", "all"].map(Into::into).into();
    spec.output_limit = Limits::CIB.bytes;
    let output = process::run(spec, std::future::pending()).await;
    match output.how {
        ProcessExit::Exited(0) => xml::parse(output.stdout.text(), &Limits::CIB)
            .map_err(|error| format!("failed to parse the output of drbdadm: {error}")),
        ProcessExit::TimedOut => Err("drbdadm timed out".to_owned()),
        // The error output may quote the file, which contains DRBD's shared secret.
        _ => Err(format!("drbdadm failed to read {file}")),
    }
}

/// Checks that DRBD can fence the peer of resource `name`, given the output of `drbdadm dump-xml`.
fn check_drbd_fencing(configuration: &Element, name: &str) -> Vec<Problem> {
    let mut resources = configuration.children_named("resource");
    let Some(resource) = resources.find(|it| it.get("name") == Some(name)) else {
        let cause = format!("it has no resource {name}");
        return vec![Problem::DrbdConfiguration { cause }];
    };
    // The section of an option depends on the DRBD version. The resource overrides `common`.
    let option = |name: &str| {
        let scopes = [Some(resource), configuration.child("common")];
        let mut elements = scopes.into_iter().flatten().flat_map(Element::descendants);
        let option = elements.find(|it| it.is("option") && it.get("name") == Some(name))?;
        option.get("value")
    };
    if matches!(option("fencing"), None | Some("dont-care")) {
        return match option("quorum") {
            None | Some("off") => vec![Problem::DrbdUnfenced],
            Some(_) => Vec::new(),
        };
    }
    let Some(handler) = option("fence-peer").and_then(|it| it.split_whitespace().next()) else {
        return vec![Problem::HandlerUnset];
    };
    // A handler is a shell command, so it may also begin with an assignment or a keyword.
    let is_path = handler.starts_with('/') && !handler.contains([';', '$', '|', '&', '>']);
    if is_path && find_program(handler, HANDLER_PATH).is_none() {
        let handler = handler.to_owned();
        return vec![Problem::HandlerMissing { handler }];
    }
    if !handler.contains("crm-fence-peer") {
        return Vec::new();
    }
    let mut problems = Vec::new();
    let is_missing =
        |tool: &&str| !find_program(tool, HANDLER_PATH).is_some_and(|it| is_systole(&it));
    let missing = HANDLER_TOOLS.into_iter().filter(is_missing);
    let tools: Vec<String> = missing.map(str::to_owned).collect();
    if !tools.is_empty() {
        problems.push(Problem::HandlerToolsMissing { tools });
    }
    if option("unfence-peer").is_none() && option("after-resync-target").is_none() {
        problems.push(Problem::UnfenceHandlerUnset);
    }
    problems
}
