//! Reads whether units could be started, and whether systemd starts them by itself.

use super::bus::UnitNeeds;
use super::parts::Parts;
use super::{AgentEnvironment, ManagerProxy, load_error, unit_name};

/// What systemd knows about a unit.
#[derive(Debug, Clone, Default)]
pub struct UnitReport {
    /// The full name.
    pub name: String,
    /// Why a start would be refused.
    pub obstacle: Option<String>,
    /// Whether the unit starts at boot.
    pub is_enabled: bool,
    /// Whether it is active.
    pub is_active: bool,
    /// Whether a daemon is among its other parts.
    pub groups_daemons: bool,
    /// What a start needs, except the files that something may create first.
    pub needs: UnitNeeds,
}

/// Returns a report for each unit.
///
/// # Errors
/// Fails if systemd cannot be reached.
pub async fn inspect_units(
    agent_env: &AgentEnvironment,
    kinds: &[&str],
) -> Result<Vec<UnitReport>, String> {
    let manager = ManagerProxy::connect(agent_env)
        .await
        .map_err(|e| e.to_string())?;
    let mut reports = Vec::new();
    for name in kinds.iter().map(|it| unit_name(it)) {
        reports.push(
            inspect(&manager, &name)
                .await
                .unwrap_or_else(|error| UnitReport {
                    obstacle: Some(format!("systemd request for {name} failed: {error}")),
                    name,
                    ..UnitReport::default()
                }),
        );
    }
    Ok(reports)
}

/// Returns the active ones among a unit and its parts.
///
/// # Errors
/// Fails if systemd cannot be reached.
pub async fn active_parts(agent_env: &AgentEnvironment, kind: &str) -> zbus::Result<Vec<String>> {
    let manager = ManagerProxy::connect(agent_env).await?;
    let parts = Parts::find(&manager, &unit_name(kind), |_| false).await?;
    let mut active = Vec::new();
    for part in parts.all.into_iter().filter(|it| !it.is_template()) {
        if manager.unit(&part.name).await?.active_state().await? == "active" {
            active.push(part.name);
        }
    }
    Ok(active)
}

/// Returns the longest start and stop timeouts of a unit's services in microseconds, if it has any.
///
/// # Errors
/// Fails if systemd cannot be reached.
pub async fn timeouts_us(
    agent_env: &AgentEnvironment,
    kind: &str,
) -> zbus::Result<Option<(u64, u64)>> {
    let name = unit_name(kind);
    let manager = ManagerProxy::connect(agent_env).await?;
    let Ok(unit) = manager.unit(&name).await else {
        return Ok(None);
    };
    if unit.load_state().await? != "loaded" {
        return Ok(None);
    }
    let mut longest = None;
    let parts = Parts::find(&manager, &name, |_| false).await?;
    for part in (parts.all.iter()).filter(|it| it.name.ends_with(".service") && !it.is_template()) {
        let (start, stop) = manager.unit(&part.name).await?.timeouts_us().await?;
        let (longest_start, longest_stop) = longest.unwrap_or_default();
        longest = Some((start.max(longest_start), stop.max(longest_stop)));
    }
    Ok(longest)
}

async fn inspect(manager: &ManagerProxy<'static>, name: &str) -> zbus::Result<UnitReport> {
    let unit = manager.unit(name).await?;
    let mut obstacle = match unit.load_state().await?.as_str() {
        "masked" => Some(format!(
            "unit {name} is masked: run `systemctl unmask {name}`"
        )),
        _ => load_error(&unit, name).await?.and_then(|it| it.reason),
    };
    let mut needs = unit.needs().await.unwrap_or_default();
    let required = [unit.requires().await, unit.binds_to().await]
        .map(Result::unwrap_or_default)
        .concat();
    for other in required.iter().filter(|it| it.ends_with(".service")) {
        let state = manager.unit(other).await?.load_state().await?;
        if state != "loaded" {
            obstacle.get_or_insert(format!("unit {name} requires {other}, which is {state}"));
        }
    }
    let wanted = unit.wants().await.unwrap_or_default();
    let may_create = |it: &String| {
        it.ends_with(".service")
            || (it.ends_with(".mount") && !["-.mount", "tmp.mount"].contains(&it.as_str()))
    };
    let has_helper = required.iter().chain(&wanted).any(may_create)
        || needs
            .programs
            .iter()
            .any(|it| it.ends_with("/mkdir") || it.ends_with("/install"));
    // systemd itself creates a unit's directories in /run and /var.
    needs.files.retain(|it| {
        !has_helper
            && it.starts_with('/')
            && !it.contains(['*', '?', '[', '$'])
            && !["/run/", "/var/"].iter().any(|dir| it.starts_with(dir))
    });
    let parts = Parts::find(manager, name, |_| false).await?;
    Ok(UnitReport {
        groups_daemons: parts.others().any(|it| it.is_daemon),
        needs,
        name: name.to_owned(),
        obstacle,
        is_active: unit.active_state().await? == "active",
        is_enabled: unit.is_enabled().await?,
    })
}
