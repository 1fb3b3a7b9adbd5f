//! `systole release`: gives units back to the administrator of a node that has no quorum or no cluster.

use std::process::ExitCode;

use clap::Args;

use crate::agent_env::agent_environment;
use crate::executor::agent::systemd::unit_gate::{self, ExclusiveUnits};
use crate::guard;
use crate::outcome::run_and_report;
use crate::rpc::Paths;
use crate::terms::CrmExit;

/// `systole release`.
#[derive(Debug, Args)]
pub struct ReleaseArgs {
    /// The unit, with its parts. It is released until the next boot, or until this node has quorum again
    #[arg(required_unless_present = "all")]
    unit: Option<String>,
    /// Release all units for good, on a host that has left its cluster
    #[arg(long, conflicts_with = "unit")]
    all: bool,
}

/// Releases units on this host.
pub fn release(args: &ReleaseArgs) -> ExitCode {
    run_and_report("release", || {
        release_units(args).map_err(|e| (CrmExit::ERROR, e.to_string()))
    })
}

fn release_units(args: &ReleaseArgs) -> std::io::Result<String> {
    let paths = Paths::from_dir_or_env(None);
    let agent_env = agent_environment(&paths, &"".into());
    if let Some(unit) = &args.unit {
        let unit = unit_gate::release(&agent_env, unit)?;
        return Ok(format!(
            "{unit} may be started on this host; first make sure that it runs nowhere else"
        ));
    }
    if guard::is_alive(&paths.data) {
        return Err(std::io::Error::other(
            "this node is still running: run `systole stop` first",
        ));
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(unit_gate::set_gated(
        &agent_env,
        &ExclusiveUnits::default(),
        true,
    ))?;
    Ok("systemd controls all units on this host again".into())
}
