//! The command line of `systole maintain`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use systole_admin::access::{self, Access};
use systole_admin::duration::parse_seconds;
use systole_admin::failure::Failure;
use systole_admin::ops::maintenance::{Request, recorded_round};
use systole_admin::ops::{cluster::cluster_status, node, readiness};

use super::session::{Reboot, Session, update};
use super::{client_lock, host};
use crate::outcome::{admin_failure, run_and_report, warn};
use crate::rpc::Paths;
use crate::terms::CrmExit;

/// Timeout for a request to the daemon, after which it is repeated.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// `systole maintain`.
#[derive(Debug, Args)]
pub struct MaintainArgs {
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Reboot if the command succeeds
    #[arg(long)]
    reboot: bool,
    /// Limit for each step: the wait until the cluster can spare this node, the drain, the command,
    /// the reboot, and the catching up of replicas
    #[arg(long, value_name = "SPAN", default_value = "30m", value_parser = parse_seconds)]
    timeout: u64,
    /// Show the round; the exit code is 111 while it lasts, and 1 if it has stopped
    #[arg(long, conflicts_with_all = ["reboot", "timeout", "clear", "command"])]
    status: bool,
    /// End the problem of a round that has stopped, and return its node to service
    #[arg(long, conflicts_with_all = ["reboot", "timeout", "command"])]
    clear: bool,
    /// The program to run while this node is drained, and its arguments
    #[arg(last = true, required_unless_present_any = ["reboot", "status", "clear"])]
    command: Vec<OsString>,
}

/// Runs `systole maintain`.
pub fn maintain(args: &MaintainArgs) -> ExitCode {
    run_and_report("maintain", || {
        let paths = Paths::from_dir_or_env(args.dir.as_deref());
        let daemon = &mut *access::connect_to_socket(paths.socket.clone());
        let result = match (args.status, args.clear) {
            (true, _) => show_status(daemon),
            (_, true) => clear(daemon),
            _ => take_turn(daemon, &paths, args),
        };
        result.map_err(admin_failure)
    })
}

fn take_turn(
    daemon: &mut dyn Access,
    paths: &Paths,
    args: &MaintainArgs,
) -> Result<String, Failure> {
    let cluster = cluster_status(daemon)?;
    if cluster.remote.is_some() || cluster.members.len() < 2 {
        let message = "only the members of a cluster of two or more nodes can take turns";
        return Err(Failure::new(CrmExit::UNSAFE, message).with_hint("use `crm node standby`"));
    }
    (args.command.first()).map_or(Ok(()), |it| host::require_program(it))?;
    if args.reboot {
        host::require_start_at_boot(paths)?;
    }
    let _lock = client_lock::acquire(paths)?;
    readiness::refresh(daemon).iter().for_each(|it| warn(it));
    daemon.set_timeout(REQUEST_TIMEOUT);
    let request = Request {
        id: uuid::Uuid::new_v4().to_string(),
        node: node::local_name(daemon)?,
        timeout_ms: args.timeout.saturating_mul(1000),
        awaits: String::new(),
    };
    let reboot = match args.reboot {
        true => Reboot::AfterCommand,
        false => Reboot::No,
    };
    Session::new(daemon, request).run(&args.command, reboot)
}

fn show_status(daemon: &mut dyn Access) -> Result<String, Failure> {
    let (cib, cluster) = daemon.whole()?;
    if !cluster.is_some_and(|it| it.quorate) {
        let message = "this node has no quorum, so its record of the round may be outdated";
        return Err(Failure::new(CrmExit::QUORUM, message));
    }
    let round = recorded_round(&cib)?;
    let lines = round.describe();
    let with_lines = |first: String| [vec![first], lines.clone()].concat().join("\n");
    match &round.halt {
        _ if round.is_active() => Err(Failure::new(
            CrmExit::NOT_YET,
            with_lines("the round is in progress".into()),
        )),
        Some(halt) => Err(Failure::new(
            CrmExit::ERROR,
            with_lines(format!("{}; {}", halt.describe(), halt.remedy())),
        )),
        None => Ok(with_lines("no round is in progress".into())),
    }
}

fn clear(daemon: &mut dyn Access) -> Result<String, Failure> {
    // Without a daemon, fail now instead of retrying.
    daemon.cib()?;
    let halt = update(daemon, |round| Ok(round.halt.take()))?;
    Ok(match halt {
        Some(halt) => format!("cleared the failure of {}: {}", halt.node, halt.why),
        None => "no round has stopped".into(),
    })
}
