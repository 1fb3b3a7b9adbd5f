//! Locally installed agents: their locations, names and metadata.

mod description;

use std::{
    collections::{BTreeMap, BTreeSet},
    os::unix::fs::PermissionsExt,
    path::Path,
};

use crate::{
    agents, executor,
    failure::Failure,
    fencer,
    terms::{AgentName, CrmExit},
};

pub use crate::agent_paths::agent_search_paths;
pub(crate) use description::AdvertisedAction;
pub use description::AgentDescription;

/// Provider name of the built-in agents.
const BUILTIN_PROVIDER: &str = "systole";

/// Supported agent standards.
pub const STANDARDS: [&str; 5] = ["ocf", "lsb", "service", "systemd", "stonith"];

/// Providers that have an OCF agent of this name.
pub fn alternatives(kind: &str) -> Result<BTreeSet<String>, Failure> {
    let mut names = ocf_providers();
    names.retain(|provider| ocf_agents(provider).contains(kind));
    if names.is_empty() {
        return Err(Failure::new(
            CrmExit::NO_SUCH,
            format!("No OCF providers found for agent {kind}"),
        ));
    }
    Ok(names)
}

/// Omits a built-in agent if another provider offers an agent of the same name. Listing both would
/// break clients, which accept an agent name without a provider only if exactly one provider has
/// the agent.
pub fn without_duplicate_builtins(provider: &str, mut names: BTreeSet<String>) -> BTreeSet<String> {
    if provider == BUILTIN_PROVIDER {
        let mut others = ocf_providers();
        others.remove(BUILTIN_PROVIDER);
        let others: BTreeSet<String> = others.iter().flat_map(|it| ocf_agents(it)).collect();
        names.retain(|name| !others.contains(name));
    }
    names
}

/// Omits the built-in provider if another provider has the same agent.
pub fn without_builtin_provider(mut providers: BTreeSet<String>) -> BTreeSet<String> {
    if providers.len() > 1 {
        providers.remove(BUILTIN_PROVIDER);
    }
    providers
}

/// Lists the agents of a standard, optionally limited to one provider.
pub fn list_agents(standard: &str, provider: Option<&str>) -> Result<BTreeSet<String>, Failure> {
    let names = match (standard, provider) {
        ("ocf", Some(provider)) => ocf_agents(provider),
        ("ocf", None) => ocf_providers()
            .iter()
            .flat_map(|provider| ocf_agents(provider))
            .collect(),
        ("stonith", _) => fence_agents(),
        ("lsb", _) => list_executables(Path::new("/etc/init.d")),
        ("systemd", _) => systemd_services(),
        ("service", _) => {
            let mut names = list_executables(Path::new("/etc/init.d"));
            names.extend(systemd_services());
            names
        }
        _ => BTreeSet::new(),
    };
    if names.is_empty() {
        let of = provider
            .map(|provider| format!(" and provider '{provider}'"))
            .unwrap_or_default();
        let message = format!("No agents found for standard '{standard}'{of}");
        return Err(Failure::new(CrmExit::ERROR, message)
            .with_hint(format!("the standards are {}", STANDARDS.join(", "))));
    }
    Ok(names)
}

/// Returns an agent's raw metadata.
pub fn metadata(agent: &str) -> Result<(AgentName, String), Failure> {
    let name: AgentName = agent.parse().map_err(|_| {
        Failure::new(
            CrmExit::NO_SUCH,
            format!("'{agent}' is not a valid agent name"),
        )
        .with_hint("use the format CLASS[:PROVIDER]:TYPE")
    })?;
    // Fence agents share a directory with other system binaries. If one of those binaries were
    // asked for metadata, it would run normally instead of printing any.
    if name.is_fencing() && !name.kind.starts_with("fence_") {
        let why = format!(
            "Metadata query for {agent} failed: it is not a fence agent: fence agent names begin with fence_"
        );
        return Err(Failure::new(CrmExit::NO_SUCH, why).with_hint("crm ra list stonith"));
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let text = runtime
        .block_on(executor::metadata_text(&agent_search_paths(), &name))
        .map_err(|error| {
            Failure::new(
                CrmExit::NO_SUCH,
                format!("Metadata query for {agent} failed: {error}"),
            )
        })?;
    Ok((name, text))
}

/// Lists installed and built-in fence agents.
pub fn fence_agents() -> BTreeSet<String> {
    let search_paths = agent_search_paths();
    let own = search_paths.own_agents.join("fence");
    let dirs = search_paths
        .fence_agents
        .iter()
        .chain(std::iter::once(&own));
    dirs.flat_map(|dir| list_executables(dir))
        .filter(|name| name.starts_with("fence_"))
        .collect()
}

/// Validates parameters with a fence agent. Returns the agent's exit status, or the reason why
/// there is no exit status, together with the agent's output. References to secrets are resolved
/// with the secrets of the resource `device_id`.
pub fn validate_fence_agent(
    device_id: &str,
    agent: &str,
    params: &BTreeMap<String, String>,
    timeout_ms: u64,
) -> Result<(Result<i32, String>, String), Failure> {
    let search_paths = agent_search_paths();
    let search_paths = fencer::agent::FenceAgentEnv {
        agents: search_paths.fence_agents.clone(),
        path: search_paths.path(),
        secrets: search_paths.secrets.clone(),
        extra_env: search_paths.extra_env.clone(),
    };
    let device = fencer::Device {
        id: device_id.into(),
        agent: agent.to_owned(),
        params: params.clone(),
        provides_unfencing: false,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let validation =
        fencer::agent::run_device_action(&search_paths, &device, "validate-all", timeout_ms);
    let (result, output) = runtime.block_on(validation);
    Ok((result.map_err(|why| why.to_string()), output))
}

/// Returns the directories that contain OCF providers: the system's `resource.d`, and the built-in
/// agent directory with and without an `ocf` subdirectory.
fn ocf_dirs() -> [std::path::PathBuf; 3] {
    let search_paths = agent_search_paths();
    [
        search_paths.ocf_root.join("resource.d"),
        search_paths.own_agents.join("ocf"),
        search_paths.own_agents,
    ]
}

/// Providers of OCF agents.
pub fn ocf_providers() -> BTreeSet<String> {
    let mut names = BTreeSet::from([BUILTIN_PROVIDER.to_owned()]);
    for entry in ocf_dirs()
        .iter()
        .filter_map(|dir| std::fs::read_dir(dir).ok())
    {
        for entry in entry.flatten().filter(|entry| entry.path().is_dir()) {
            let name = entry.file_name().to_string_lossy().into_owned();
            // Skip the entries of the built-in agent directory that are not providers.
            if !name.starts_with('.') && !matches!(name.as_str(), "ocf" | "fence" | "alert" | "lib")
            {
                names.insert(name);
            }
        }
    }
    names
}

fn ocf_agents(provider: &str) -> BTreeSet<String> {
    if provider.contains('/') {
        return BTreeSet::new();
    }
    let dirs = ocf_dirs();
    let dirs = dirs.iter().map(|dir| dir.join(provider));
    let mut names: BTreeSet<String> = dirs.flat_map(|dir| list_executables(&dir)).collect();
    if provider == BUILTIN_PROVIDER {
        // Built-in agents are part of this binary, even if they are not installed on disk.
        names.extend(agents::OCF.into_iter().map(|(name, _)| name.to_owned()));
        names.extend(agents::NATIVE.iter().map(|name| (*name).to_owned()));
    }
    names
}

/// Lists the executables in a directory.
fn list_executables(dir: &Path) -> BTreeSet<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter(|entry| {
            std::fs::metadata(entry.path())
                .is_ok_and(|data| data.is_file() && data.permissions().mode() & 0o111 != 0)
        })
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| !name.starts_with('.'))
        .collect()
}

/// Lists systemd services, based on their unit files.
fn systemd_services() -> BTreeSet<String> {
    let dirs = [
        "/etc/systemd/system",
        "/run/systemd/system",
        "/usr/lib/systemd/system",
    ];
    let entries = dirs
        .iter()
        .filter_map(|dir| std::fs::read_dir(dir).ok())
        .flat_map(Iterator::flatten);
    entries
        .filter_map(|entry| {
            let name = entry.file_name().to_string_lossy().into_owned();
            name.strip_suffix(".service").map(str::to_owned)
        })
        .collect()
}
