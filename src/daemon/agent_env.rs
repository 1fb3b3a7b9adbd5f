//! Directories and environment of the resource, fence and alert agents of this node.

use std::ffi::OsString;

use crate::executor::agent::{AgentEnvironment, inherited};
use crate::fencer;
use crate::process::nss::User;
use crate::rpc::{NodeConfig, Paths};
use crate::terms::NodeName;

/// Returns the directories and environment for this node's agents.
pub(super) fn agent_environment(paths: &Paths, name: &NodeName) -> AgentEnvironment {
    let dir = &paths.data;
    let ocf_root = std::env::var_os("OCF_ROOT").unwrap_or_else(|| OsString::from("/usr/lib/ocf"));
    let mut agent_env = AgentEnvironment {
        node: name.clone(),
        ocf_root: ocf_root.into(),
        own_agents: dir.join("agents"),
        tools: dir.join("tools"),
        rsctmp: paths.agent_state(),
        secrets: dir.join("secrets"),
        fence_agents: vec!["/usr/sbin".into()],
        bus: None,
        units: "/run/systemd/system".into(),
        extra_env: daemon_env_vars(paths),
    };
    agent_env
        .extra_env
        .extend(inherited::environment(&agent_env.path()));
    agent_env
}

/// Returns the environment variables with which tools that agents run can find this daemon. Returns
/// none for the default paths, which the tools use anyway. Setting `SYSTOLE_DIR` would be wrong
/// there, because the default socket is not in the data directory.
fn daemon_env_vars(paths: &Paths) -> Vec<(String, String)> {
    let dir = Some(paths.data.clone());
    if Paths::new(dir).socket != paths.socket {
        return Vec::new();
    }
    vec![("SYSTOLE_DIR".into(), paths.data.display().to_string())]
}

/// Returns the configuration of this node's fencer.
pub(super) fn fencer_config(paths: &Paths, config: &NodeConfig) -> fencer::driver::Config {
    fencer::driver::Config {
        node: config.name.clone(),
        place: fence_environment(&agent_environment(paths, &config.name)),
    }
}

/// Returns the search path and environment for fence agents.
pub(super) fn fence_environment(agent_env: &AgentEnvironment) -> fencer::agent::FenceAgentEnv {
    fencer::agent::FenceAgentEnv {
        agents: vec!["/usr/sbin".into(), agent_env.own_agents.join("fence")],
        path: agent_env.path(),
        secrets: agent_env.secrets.clone(),
        extra_env: agent_env.extra_env.clone(),
    }
}

/// Returns the environment of alert agents, apart from the event variables.
pub(super) fn alert_config(paths: &Paths, config: &NodeConfig) -> crate::alerts::driver::Config {
    let agent_env = agent_environment(paths, &config.name);
    let mut env = vec![
        ("LANG".into(), "C".into()),
        ("HA_SBIN_DIR".into(), agent_env.tools.display().to_string()),
    ];
    env.extend(agent_env.extra_env);
    crate::alerts::driver::Config {
        env,
        user: alert_user(),
        own: agent_env.own_agents.join("alert"),
        register: Some(super::runtime::alert_registry_path(paths)),
    }
}

/// Returns the user that alert agents run as: `hacluster`, if that user exists. Existing alert
/// scripts expect this user. // rules/cluster §17.2
fn alert_user() -> Option<crate::alerts::driver::User> {
    if !rustix::process::geteuid().is_root() {
        return None;
    }
    let user = User::find("hacluster")?;
    let ids = (user.uid, user.gid);
    // In a user namespace most ids are not mapped, so check that this user's UID and GID are
    // mapped.
    let maps = [("/proc/self/uid_map", ids.0), ("/proc/self/gid_map", ids.1)];
    let is_mapped = maps.iter().all(|(file, id)| is_id_mapped(file, *id));
    is_mapped.then_some(crate::alerts::driver::User {
        ids,
        home: user.home,
        name: user.name,
    })
}

fn is_id_mapped(file: &str, id: u32) -> bool {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.lines().any(|line| {
        let mut numbers = line.split_whitespace().map(str::parse::<u64>);
        let (first, _, count) = (numbers.next(), numbers.next(), numbers.next());
        matches!((first, count), (Some(Ok(first)), Some(Ok(count)))
            if (first..first + count).contains(&u64::from(id)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_environment_points_tools_at_the_socket() {
        assert_eq!(daemon_env_vars(&Paths::new(None)), []);
        let own = daemon_env_vars(&Paths::new(Some("/srv/n1".into())));
        assert_eq!(own, [("SYSTOLE_DIR".to_owned(), "/srv/n1".to_owned())]);
    }
}
