//! Agent lookup. Agents installed on the system take precedence, and built-in agents are the
//! fallback. For example, `ocf:heartbeat:IPaddr2` works even if the package that provides it is not
//! installed.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::terms::{AgentName, Standard};

use super::AgentEnvironment;

/// Why an agent cannot be located or used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AgentLookupError {
    /// The name could escape the agent directory.
    #[error(
        "'{0}' is not a valid agent name: use only letters, digits, '-', '_', '.', '@' and ':'"
    )]
    BadName(String),
    /// The file does not exist.
    #[error("{}: No such file or directory", .0.display())]
    Missing(PathBuf),
    /// The file is world-writable, so running it as root would give any user root access.
    #[error("{}: refusing to run a world-writable agent; fix it with chmod o-w", .0.display())]
    Unsafe(PathBuf),
    /// The resource class is not supported.
    #[error("class '{0}' is not supported: use ocf, systemd, lsb, service or stonith")]
    Class(String),
}

/// Providers for which built-in agents may be substituted.
const REPLACEABLE_PROVIDERS: [&str; 2] = ["heartbeat", "pacemaker"];

/// Returns the path of an `ocf` or `lsb` agent.
pub fn find(agent_env: &AgentEnvironment, agent: &AgentName) -> Result<PathBuf, AgentLookupError> {
    let provider = agent.provider.as_deref().unwrap_or("heartbeat");
    for name in [provider, &agent.kind] {
        if !is_safe_name(name) {
            return Err(AgentLookupError::BadName(name.to_owned()));
        }
    }
    let candidates = match agent.standard() {
        Standard::Ocf => ocf_candidates(agent_env, provider, &agent.kind),
        Standard::Lsb | Standard::Service => vec![Path::new("/etc/init.d").join(&agent.kind)],
        Standard::Systemd | Standard::Stonith | Standard::Unknown => {
            return Err(AgentLookupError::Class(agent.class.to_ascii_lowercase()));
        }
    };
    first_existing(candidates)
}

/// Returns the path of a fence agent.
pub fn find_fence(agent_env: &AgentEnvironment, agent: &str) -> Result<PathBuf, AgentLookupError> {
    if !is_safe_name(agent) {
        return Err(AgentLookupError::BadName(agent.to_owned()));
    }
    let builtin = agent_env.own_agents.join("fence");
    let directories = agent_env
        .fence_agents
        .iter()
        .chain(std::iter::once(&builtin));
    first_existing(directories.map(|directory| directory.join(agent)).collect())
}

fn ocf_candidates(agent_env: &AgentEnvironment, provider: &str, kind: &str) -> Vec<PathBuf> {
    // The provider directories are either under `ocf/`, where `agents::install` puts them, or
    // directly in the built-in agent directory.
    let builtin = [
        agent_env.own_agents.join("ocf"),
        agent_env.own_agents.clone(),
    ];
    let mut candidates = vec![
        agent_env
            .ocf_root
            .join("resource.d")
            .join(provider)
            .join(kind),
    ];
    candidates.extend(
        builtin
            .iter()
            .map(|builtin| builtin.join(provider).join(kind)),
    );
    if REPLACEABLE_PROVIDERS.contains(&provider) {
        candidates.extend(
            builtin
                .iter()
                .map(|builtin| builtin.join("systole").join(kind)),
        );
    }
    candidates
}

fn first_existing(candidates: Vec<PathBuf>) -> Result<PathBuf, AgentLookupError> {
    let found = candidates.iter().find(|path| path.exists());
    let Some(path) = found else {
        // Report the first candidate, which is the standard location.
        return Err(AgentLookupError::Missing(
            candidates.into_iter().next().unwrap_or_default(),
        ));
    };
    let writable = |path: &Path| {
        let mode = std::fs::metadata(path).map_or(0, |meta| meta.permissions().mode());
        mode & 0o002 != 0
    };
    if writable(path) {
        Err(AgentLookupError::Unsafe(path.clone()))
    } else {
        Ok(path.clone())
    }
}

fn is_safe_name(name: &str) -> bool {
    let has_valid_chars = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_.@:+".contains(c));
    has_valid_chars && !name.is_empty() && !name.starts_with('.')
}
