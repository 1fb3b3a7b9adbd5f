//! What the environment of an action says about its resource, and the resource's state files.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use super::{Env, OcfError, parse_bool};

const DEFAULT_TIMEOUT_MS: u64 = 20_000;

/// Returns a parameter, unless it is missing or empty.
pub fn param<'e>(env: &'e Env, name: &str) -> Option<&'e str> {
    let value = env.get(&format!("OCF_RESKEY_{name}"));
    value.map(String::as_str).filter(|it| !it.is_empty())
}

/// Whether a boolean parameter is true. An invalid value is false.
pub(crate) fn is_enabled(env: &Env, name: &str) -> bool {
    parse_bool(name, param(env, name)) == Ok(Some(true))
}

/// Checks a parameter that names a node attribute.
pub(crate) fn check_attribute_name(parameter: &str, name: &str) -> Result<(), OcfError> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    match !name.starts_with('-') && name.chars().all(is_valid) {
        true => Ok(()),
        false => Err(OcfError::config(format!(
            "parameter {parameter}: '{name}' is not a valid name; use letters, digits, _, . and -"
        ))),
    }
}

/// Returns the resource's name, with the number of a clone instance if it has one.
pub(crate) fn instance(env: &Env) -> &str {
    env.get("OCF_RESOURCE_INSTANCE").map_or("none", |it| it)
}

/// Returns the resource's name without an instance number.
pub fn resource(env: &Env) -> &str {
    instance(env).split(':').next().unwrap_or_default()
}

/// Whether the action is a recurring monitor.
pub(crate) fn is_recurring(env: &Env) -> bool {
    param(env, "CRM_meta_interval").is_some_and(|it| it != "0")
}

/// Returns the time limit of the action.
pub fn action_timeout(env: &Env) -> Duration {
    let ms = param(env, "CRM_meta_timeout").and_then(|it| it.parse().ok());
    Duration::from_millis(ms.unwrap_or(DEFAULT_TIMEOUT_MS))
}

/// Returns the directory of the agents' state files.
pub(crate) fn state_dir(env: &Env) -> &Path {
    Path::new(env.get("HA_RSCTMP").map_or("/run/resource-agents", |it| it))
}

/// Writes a state file, and creates its directory if needed.
pub(crate) fn write_state(path: &Path, text: &str) -> Result<(), OcfError> {
    let directory = path.parent().filter(|it| !it.is_dir());
    (directory.map_or(Ok(()), fs::create_dir_all))
        .and_then(|()| fs::write(path, text))
        .map_err(|e| OcfError::error(format!("failed to write {}: {e}", path.display())))
}

/// Removes a state file, if it exists.
pub(crate) fn remove_state(path: &Path) -> Result<(), OcfError> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound && path.exists() => Err(OcfError::error(
            format!("failed to remove {}: {e}", path.display()),
        )),
        _ => Ok(()),
    }
}
