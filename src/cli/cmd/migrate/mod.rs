//! `systole migrate`: hands a running cluster from Pacemaker to Systole, or back.
//!
//! Both run side by side in maintenance mode until the new one has probed every resource and would
//! change nothing. The two directions have the same steps, because both have the same tools.
//!
//! Inputs: `corosync.conf`, both CIBs, and the journal.
//! Outputs: the plan, its progress and an exit status.
//! Side effects: runs tools and `systemctl` on all nodes; writes the journal.

pub(super) mod by_hand;
mod check;
mod hosts;
mod journal;
mod sbd;
mod state;
mod steps;

use std::io::Write as _;
use std::process::ExitCode;

use clap::Args;

use crate::{access, failure::Failure, rpc::Paths, shell::Shell, terms::CrmExit};
use hosts::{Hosts, Stack};
use journal::{Journal, Step};

/// `systole migrate`.
#[derive(Debug, Args)]
pub struct MigrateArgs {
    /// Only check the cluster and print the plan
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// Go back to Pacemaker, after a complete or an interrupted migration
    #[arg(long)]
    undo: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    /// Proceed even if resources would start, stop or move, or a failover might not work
    #[arg(long)]
    force: bool,
    /// The command that runs its arguments, NODE COMMAND..., as root on another node
    #[arg(
        short = 'e',
        long,
        value_name = "COMMAND",
        default_value = "ssh -o BatchMode=yes -o ConnectTimeout=10 -o LogLevel=ERROR"
    )]
    rsh: String,
}

/// Runs `systole migrate`.
pub fn main(args: &MigrateArgs) -> ExitCode {
    let mut shell = Shell::new(access::connect_to_socket(Paths::from_env().socket));
    let result = run(&mut shell, args);
    let flushed = shell.out.flush().map_err(Failure::from);
    let exit = result
        .and(flushed)
        .map_or_else(|failure| shell.fail(&failure), |()| CrmExit::OK);
    ExitCode::from(u8::try_from(exit.0).unwrap_or(1))
}

fn run(shell: &mut Shell, args: &MigrateArgs) -> Result<(), Failure> {
    let _lock = journal::lock()?;
    let mut journal = prepare(args)?;
    journal
        .remaining
        .retain(|it| *it != Step::Watchdog || !journal.sbd.is_empty());
    let target = journal.target;
    if journal.remaining.is_empty() {
        return shell.print_line(&format!("the migration to {target:?} is already complete"));
    }
    shell.print_line(&journal.describe())?;
    shell.out.flush()?;
    if args.dry_run {
        return Ok(());
    }
    if !args.yes && !shell.confirm("Proceed?")? {
        return Err(Failure::new(CrmExit::UNSAFE, "nothing was changed")
            .with_hint("confirm at a terminal, or add --yes"));
    }
    let hosts = Hosts::new(&args.rsh, &journal.local);
    while let Some(&step) = journal.remaining.first() {
        journal.save()?;
        if args.force
            && let absent @ [_, ..] = &steps::dispensable_hosts(&hosts, &journal)[..]
        {
            steps::take_over_without(absent, &hosts, journal).map_err(|it| {
                it.with_hint("in two-node mode, first run `systole crm cluster confirm-off NODE`")
            })?;
            let message = format!(
                "{target:?} manages the resources, but the migration is unfinished on {}",
                absent.join(", ")
            );
            return Err(Failure::new(CrmExit::ERROR, message)
                .with_hint("repeat the command when all hosts are back"));
        }
        shell.print_line(&format!("{} ...", step.describe(target)))?;
        shell.out.flush()?;
        if let Err(failure) = steps::run(step, &hosts, &mut journal, args.force) {
            let is_handed_back = steps::hand_back(step, &hosts, &journal);
            if is_handed_back {
                journal.has_paused_source = false;
                journal.save()?;
            }
            return Err(failure.with_hint(advice(&hosts, &journal, is_handed_back)));
        }
        journal.remaining.remove(0);
    }
    journal.save()?;
    let mode = if journal.stays_in_maintenance {
        ", and is in maintenance mode as before"
    } else {
        ""
    };
    shell.print_line(&format!("{target:?} runs the cluster{mode}"))?;
    if target == Stack::Systole {
        shell.print_line(
            "See `systole crm status`. Pacemaker's tools, crmsh and pcs cannot connect until you \
             install systole-pacemaker-tools.\nTo go back: `systole migrate --undo`.",
        )?;
    }
    Ok(())
}

/// Returns what remains to be done. Changes nothing.
fn prepare(args: &MigrateArgs) -> Result<Journal, Failure> {
    let target = if args.undo {
        Stack::Pacemaker
    } else {
        Stack::Systole
    };
    match Journal::load()? {
        Some(journal) if journal.target == target => Ok(journal.resumed()),
        Some(journal) if args.undo => check::before_undo(&args.rsh, journal),
        Some(journal) if !journal.remaining.is_empty() => Err(Failure::new(
            CrmExit::UNSAFE,
            "the return to Pacemaker is unfinished",
        )
        .with_hint("finish it first: systole migrate --undo")),
        None if args.undo => Err(Failure::new(
            CrmExit::NO_SUCH,
            "no migration was begun on this node",
        )
        .with_hint("run this on the node where `systole migrate` ran")),
        _ => check::before_migration(&args.rsh, args.force),
    }
}

fn advice(hosts: &Hosts, journal: &Journal, source_manages: bool) -> String {
    let target = journal.target;
    if let Some(host) = steps::dispensable_hosts(hosts, journal).first() {
        return format!(
            "to let {target:?} take over without {host} and recover its resources, repeat the command with --force"
        );
    }
    let state = match source_manages {
        true => format!("{:?} still manages the resources", target.other()),
        false => {
            "the resources keep running, but are not monitored or recovered in maintenance mode"
                .to_owned()
        }
    };
    let back = if target == Stack::Systole {
        ", or go back with `systole migrate --undo`"
    } else {
        ""
    };
    format!("{state}; remove the cause and repeat the command{back}")
}
