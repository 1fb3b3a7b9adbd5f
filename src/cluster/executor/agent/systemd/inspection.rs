//! Reads whether units could be started, and whether systemd starts them by itself.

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
    /// The programs that a start must run.
    pub programs: Vec<String>,
    /// The account under which they run.
    pub user: Option<String>,
    /// The environment files that a start must read.
    pub files: Vec<String>,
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

async fn inspect(manager: &ManagerProxy<'static>, name: &str) -> zbus::Result<UnitReport> {
    let unit = manager.unit(name).await?;
    let obstacle = match unit.load_state().await?.as_str() {
        "masked" => Some(format!(
            "unit {name} is masked: run `systemctl unmask {name}`"
        )),
        _ => load_error(&unit, name).await?.and_then(|it| it.reason),
    };
    let (user, files) = unit.start_environment().await.unwrap_or_default();
    Ok(UnitReport {
        user,
        files,
        name: name.to_owned(),
        obstacle,
        is_enabled: unit.unit_file_state().await.is_ok_and(|it| it == "enabled"),
        programs: unit.start_programs().await.unwrap_or_default(),
    })
}
