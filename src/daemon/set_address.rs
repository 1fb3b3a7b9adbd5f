//! `systole set-address`: changes the addresses of a node whose daemon cannot start with the old ones.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::outcome::{rpc_failure, run_and_report};
use crate::process::describe_bind_error;
use crate::raft::validate_node_addresses;
use crate::rpc::{self, NodeConfig, Paths};
use crate::terms::CrmExit;

/// Arguments of `systole set-address`.
#[derive(Debug, clap::Args)]
pub struct SetAddressArgs {
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// The new addresses, as ADDRESS[:PORT], the preferred one first
    #[arg(required = true, value_name = "ADDRESS")]
    addresses: Vec<String>,
}

/// Runs `systole set-address`.
pub fn set_address(args: &SetAddressArgs) -> ExitCode {
    run_and_report("set-address", || {
        let paths = Paths::from_dir_or_env(args.dir.as_deref());
        let config = NodeConfig::load(&paths).map_err(rpc_failure)?;
        let command = format!(
            "crm cluster set-address {} {}",
            config.name,
            args.addresses.join(" ")
        );
        if crate::backup::is_daemon_running(&paths) {
            let text = format!("the daemon is running: use `{command}`, or stop it first");
            return Err((CrmExit::UNSAFE, text));
        }
        let port = config.addresses.first().map_or(rpc::PORT, |it| it.port());
        let parsed = args.addresses.iter().map(|it| rpc::parse_address(it, port));
        let addresses = parsed.collect::<Result<Vec<_>, _>>().map_err(rpc_failure)?;
        validate_node_addresses(&addresses).map_err(|why| (CrmExit::USAGE, why))?;
        for address in &addresses {
            TcpListener::bind(address)
                .map_err(|e| (CrmExit::CONFIG, describe_bind_error(*address, &e)))?;
        }
        NodeConfig::move_to(&addresses, &paths).map_err(rpc_failure)?;
        Ok(format!(
            "saved; run `{command} --force` on another member, and start this node"
        ))
    })
}
