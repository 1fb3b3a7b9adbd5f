//! `systole continue-alone`: gives the last node quorum until the others return.

use std::path::PathBuf;
use std::process::ExitCode;

use systole_admin::access::{connect_to_socket, send_request};

use crate::outcome::{admin_failure, confirm, run_and_report};
use crate::rpc::{ClusterRequest, Paths};

/// Arguments of `systole continue-alone`.
#[derive(Debug, clap::Args)]
pub struct ContinueAloneArgs {
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Do not ask whether the missing nodes are off
    #[arg(short = 'y', long)]
    yes: bool,
}

/// Runs `systole continue-alone`.
pub fn continue_alone(args: &ContinueAloneArgs) -> ExitCode {
    run_and_report("continue-alone", || {
        if !args.yes {
            let risk = "if the missing nodes are only cut off, they will be fenced, or resources will run twice";
            confirm(
                risk,
                "Are they off?",
                ". Make sure that they are off, then confirm with --yes",
            )?;
        }
        let mut daemon = connect_to_socket(Paths::from_dir_or_env(args.dir.as_deref()).socket);
        send_request(&mut *daemon, ClusterRequest::ExpectVotes(1)).map_err(admin_failure)
    })
}
