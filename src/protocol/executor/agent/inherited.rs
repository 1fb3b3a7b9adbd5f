//! The part of the daemon's environment that agents inherit: proxies, credentials of cloud tools,
//! and whatever else the operator sets. // rules/cluster §14.3

use std::collections::BTreeMap;

use crate::process::nss::User;

/// Prefixes of variables that are not passed on.
const WITHHELD_PREFIXES: [&str; 12] = [
    // These variables would override the settings of the cluster's tools, or be mistaken for the
    // agent's own parameters.
    "SYSTOLE_",
    "CIB_",
    "CRM_alert_",
    "CRM_notify_",
    "OCF_RESKEY_",
    "OCF_RESOURCE_",
    "OCF_RA_",
    // Agents parse the output of programs, so they run in the C locale.
    "LC_",
    // systemd sets these for the daemon only.
    "LISTEN_",
    "WATCHDOG_",
    "MEMORY_PRESSURE_",
    "SYSTEMD_EXEC_",
];

/// Full names of variables that are not passed on, for the same reasons as `WITHHELD_PREFIXES`.
const WITHHELD_NAMES: [&str; 23] = [
    "OCF_ROOT",
    "OCF_CHECK_LEVEL",
    "OCF_EXIT_REASON_PREFIX",
    "HA_SBIN_DIR",
    "HA_RSCTMP",
    "PCMK_service",
    "PWD",
    "OLDPWD",
    "LANG",
    "LANGUAGE",
    "NOTIFY_SOCKET",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "MAINPID",
    "MANAGERPID",
    "PIDFILE",
    "FDSTORE",
    "RUNTIME_DIRECTORY",
    "STATE_DIRECTORY",
    "CACHE_DIRECTORY",
    "LOGS_DIRECTORY",
    "CONFIGURATION_DIRECTORY",
    "CREDENTIALS_DIRECTORY",
];

/// Returns the variables that agents inherit from this process. The agents' `PATH` begins with the
/// `path` argument. The remaining absolute directories of this process's `PATH` are appended.
pub fn environment(path: &str) -> Vec<(String, String)> {
    let all = std::env::vars_os();
    let all = all.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    select_variables(all.collect(), path, || {
        let user = User::find(&rustix::process::geteuid().as_raw().to_string());
        user.map_or("/".into(), |user| user.home.display().to_string())
    })
}

fn select_variables(
    mut env: BTreeMap<String, String>,
    path: &str,
    home: impl FnOnce() -> String,
) -> Vec<(String, String)> {
    env.retain(|name, _| {
        let has_prefix = WITHHELD_PREFIXES.iter().any(|it| name.starts_with(it));
        !has_prefix && !WITHHELD_NAMES.contains(&name.as_str())
    });
    // systemd sets no HOME for a system service.
    env.entry("HOME".into()).or_insert_with(home);
    let own_path = env.remove("PATH").unwrap_or_default();
    let mut dirs: Vec<&str> = path.split(':').collect();
    for dir in own_path.split(':') {
        if dir.starts_with('/') && !dirs.contains(&dir) {
            dirs.push(dir);
        }
    }
    env.insert("PATH".into(), dirs.join(":"));
    env.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_variables_are_withheld() {
        let inherited = "https_proxy=p NOTIFY_SOCKET=s WATCHDOG_USEC=1 CIB_file=f OCF_RESKEY_ip=1 \
                     LC_ALL=de SYSTOLE_NODE=n PATH=/bin:.::/snap/bin";
        let inherited = inherited.split(' ').filter_map(|it| it.split_once('='));
        let inherited = inherited.map(|(name, value)| (name.into(), value.into()));
        let env = select_variables(inherited.collect(), "/tools:/bin", || "/root".into());
        let env: Vec<String> = env.iter().map(|(n, v)| format!("{n}={v}")).collect();
        assert_eq!(
            env,
            ["HOME=/root", "PATH=/tools:/bin:/snap/bin", "https_proxy=p"]
        );
    }
}
