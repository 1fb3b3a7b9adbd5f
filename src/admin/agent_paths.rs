//! Where a tool finds the agents of its node.

use std::path::PathBuf;

use crate::executor::agent::AgentEnvironment;

/// Returns the local agent search paths, the same as the daemon uses.
pub fn agent_search_paths() -> AgentEnvironment {
    let dir = |name: &str, default: &str| {
        PathBuf::from(std::env::var_os(name).unwrap_or_else(|| default.into()))
    };
    // The daemon installs its agents and tools in its data directory. Default to those paths,
    // because clients may run the tools with an empty environment.
    let paths = crate::rpc::Paths::from_env();
    let data = &paths.data;
    let own = |name: &str, below: &str| {
        std::env::var_os(name).map_or_else(|| data.join(below), PathBuf::from)
    };
    let own_agents = own("SYSTOLE_AGENTS", "agents");
    let fence = own_agents.join("fence");
    AgentEnvironment {
        node: "localhost".into(),
        ocf_root: dir("OCF_ROOT", "/usr/lib/ocf"),
        own_agents,
        tools: own("HA_SBIN_DIR", "tools"),
        rsctmp: std::env::var_os("HA_RSCTMP").map_or_else(|| paths.agent_state(), PathBuf::from),
        secrets: data.join("secrets"),
        fence_agents: vec!["/usr/sbin".into(), "/usr/local/sbin".into(), fence],
        bus: None,
        units: "/run/systemd/system".into(),
        extra_env: Vec::new(),
    }
}
