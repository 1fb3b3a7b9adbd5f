//! `systole pair`: makes this one-node cluster one host of a VRRP pair, in place of its keepalived.
//!
//! Everything that can be checked is checked while keepalived still runs. keepalived is then stopped
//! before anything starts: on exit it runs `notify_stop` and removes its virtual servers, routes and
//! interfaces, which would undo the work of its successor. The other host serves meanwhile.

mod keepalived;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::commit::report_findings;
use super::import::{alerts_directory, hostname, import_failure, local_context, read_source};
use crate::{
    access,
    analysis::{
        pair::{self, Election, Membership},
        validate,
    },
    cib::Cib,
    clock::Mono,
    failure::Failure,
    import::{self, ImportContext, ImportFormat, ImportResult, PairSettings},
    language::Document,
    ops::{configuration::ConfigSession, facts::facts_of, wait},
    rpc::{ClusterStatus, Paths},
    shell::Shell,
    terms::CrmExit,
};
use keepalived::Keepalived;

/// How long a daemon that has just been started may take to become ready.
const DAEMON_TIMEOUT_MS: u64 = 15_000;
/// How long the resources may take to start.
const START_TIMEOUT_S: u64 = 120;
/// How long to wait for the result of the elections. They may take longer, without any harm.
const ELECTION_TIMEOUT_MS: u64 = 6_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// `systole pair`.
#[derive(Debug, Args)]
pub struct PairArgs {
    /// This host's keepalived configuration
    #[arg(default_value = "/etc/keepalived/keepalived.conf")]
    file: String,
    /// The id that selects the file's @ID lines, as in keepalived -i. Default: the host name
    #[arg(short = 'i', long, value_name = "ID")]
    config_id: Option<String>,
    /// Take over without probing for the addresses. Needed where the network answers ARP for every
    /// address, as in most clouds
    #[arg(long)]
    no_probe: bool,
    /// Proceed even if some lines of the file will not work as they do with keepalived
    #[arg(long)]
    force: bool,
    /// Print the resulting configuration and change nothing
    #[arg(short = 'n', long)]
    dry_run: bool,
}

/// Runs `systole pair`.
pub fn main(args: &PairArgs) -> ExitCode {
    let mut shell = Shell::new(access::connect_to_socket(Paths::from_env().socket));
    let result = match args.dry_run {
        true => preview(&mut shell, args),
        false => run(&mut shell, args),
    };
    let flushed = shell.out.flush().map_err(Failure::from);
    let exit = match result.and(flushed) {
        Ok(()) => CrmExit::OK,
        Err(failure) => shell.fail(&failure),
    };
    ExitCode::from(u8::try_from(exit.0).unwrap_or(1))
}

fn preview(shell: &mut Shell, args: &PairArgs) -> Result<(), Failure> {
    let imported = import_file(args, &hostname(), None)?;
    warn_of_problems(shell, &imported);
    shell.print_line(&imported.text().map_err(import_failure)?)
}

fn run(shell: &mut Shell, args: &PairArgs) -> Result<(), Failure> {
    let (cib, cluster) = await_daemon(shell)?;
    let node = sole_node(&cluster)?;
    let mut session = ConfigSession::new(cib);
    let imported = import_file(args, &node, Some(&session.document))?;
    let problems = warn_of_problems(shell, &imported);
    if problems > 0 && !args.force {
        let message = "nothing was changed, because the lines above would not work as they do \
             with keepalived";
        return Err(Failure::new(CrmExit::UNSAFE, message)
            .with_hint("correct the file, or accept the differences with --force"));
    }
    let superseded = imported.apply_to(&mut session.document);
    let superseded = superseded.map_err(import_failure)?;
    let (old, new) = (&session.base, &Cib::new(session.changed()));
    let refusal = |exit, why: String| Failure::new(exit, format!("nothing was changed: {why}"));
    pair::check_change(old, new, Membership::Single).map_err(|it| refusal(CrmExit::UNSAFE, it))?;
    pair::check_speakers(&facts_of(new)).map_err(|it| refusal(CrmExit::CONFIG, it))?;
    report_findings(
        shell,
        validate::validate_changes(old.root(), new.root()),
        false,
    )?;

    let keepalived = Keepalived::find();
    keepalived.stop()?;
    if let Err(failure) = activate(shell, old, new) {
        if keepalived.was_running() {
            roll_back(shell, old, &keepalived);
        }
        return Err(failure);
    }
    if let Some(text) = keepalived.describe_stop() {
        shell.print_line(text)?;
    }
    if !superseded.removed.is_empty() {
        let names = superseded.removed.join(" ");
        shell.print_line(&format!(
            "removed, because the file no longer defines them: {names}"
        ))?;
    }
    report_elections(shell)?;
    shell.print_line(&format!("{node} is in pair mode: {}", pair::DESCRIPTION))
}

/// Returns the CIB and the cluster status once the daemon accepts changes.
fn await_daemon(shell: &mut Shell) -> Result<(Cib, ClusterStatus), Failure> {
    if !Paths::from_env().config().exists() {
        return Err(
            Failure::new(CrmExit::DISCONNECTED, "this host is not a cluster node yet")
                .with_hint("as root, run `systole init`, then repeat this command"),
        );
    }
    let deadline = Mono::now().plus(DAEMON_TIMEOUT_MS);
    loop {
        let failure = match shell.access.whole() {
            Ok((cib, Some(cluster))) if is_ready(&cib, &cluster) => {
                return Ok((cib, cluster));
            }
            Ok(_) => Failure::new(CrmExit::QUORUM, "this node has no quorum, or is not online")
                .with_hint("a pair needs a one-node cluster on each host; see docs/two-nodes.md"),
            Err(failure) if failure.exit == CrmExit::DISCONNECTED => failure,
            Err(failure) => return Err(failure),
        };
        if Mono::now() >= deadline {
            return Err(failure);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Whether the cluster can start resources. A new daemon has quorum before it has applied its log.
fn is_ready(cib: &Cib, cluster: &ClusterStatus) -> bool {
    let is_member = cluster.members.iter().any(|it| it.id == cluster.me);
    cluster.quorate && is_member && facts_of(cib).nodes.iter().any(|node| node.online)
}

/// Returns the name of this node, which must be the only one that runs resources.
fn sole_node(cluster: &ClusterStatus) -> Result<String, Failure> {
    let mut hosts = cluster.members.iter().filter(|it| it.role.runs_resources());
    match (hosts.next(), hosts.next()) {
        (Some(host), None) if host.id == cluster.me => Ok(host.name.to_string()),
        _ => Err(Failure::new(
            CrmExit::UNSAFE,
            "nothing was changed: a pair needs a one-node cluster on each host, but this cluster \
             has other nodes",
        )
        .with_hint(
            "add a witness and use `crm import`, or separate the hosts; see docs/two-nodes.md",
        )),
    }
}

fn import_file(
    args: &PairArgs,
    node: &str,
    existing: Option<&Document>,
) -> Result<ImportResult, Failure> {
    let mut source = read_source(&args.file, Some(ImportFormat::Keepalived))?;
    let config_id = args.config_id.clone().unwrap_or_else(hostname);
    source.node = Some(format!("{node}:{config_id}"));
    let alerts = alerts_directory();
    let context = ImportContext {
        pair: Some(PairSettings {
            probes: !args.no_probe,
        }),
        existing,
        ..local_context(node, &alerts)
    };
    let imported = import::import(&[source], &context).map_err(import_failure)?;
    let mut agents = imported.objects.iter().map(|it| it.element.get("type"));
    if !agents.any(|agent| agent == Some("vrrp")) {
        let message = format!("{} defines no vrrp_instance for this host", args.file);
        return Err(Failure::new(CrmExit::DATA, message)
            .with_hint("check the file name and --config-id; without VRRP, use `crm import`"));
    }
    Ok(imported)
}

/// Prints the lines that will not work as they do with keepalived, and returns their number.
fn warn_of_problems(shell: &mut Shell, imported: &ImportResult) -> usize {
    let mut problems = 0;
    for note in &imported.notes {
        let is_problem = note.verdict.is_problem();
        if is_problem
            || note
                .verdict
                .text()
                .starts_with(crate::import::DISABLED_SCRIPT_NOTE)
        {
            shell.note(&note.to_string());
        }
        problems += usize::from(is_problem);
    }
    problems
}

/// Writes the configuration, and waits until all VRRP speakers run.
fn activate(shell: &mut Shell, old: &Cib, new: &Cib) -> Result<(), Failure> {
    shell.access.comment_on("systole pair");
    shell.access.apply_patch(old.root(), new.root())?;
    wait::until_idle(&mut *shell.access, START_TIMEOUT_S)?;
    let cib = shell.cib()?;
    let elections = pair::elections(&facts_of(&cib));
    let Some((id, _)) = elections.iter().find(|(_, it)| *it == Election::NotRunning) else {
        return Ok(());
    };
    // Quote the agent's reason, because a rollback deletes the resource's history.
    let history = cib.status().into_iter().flat_map(|it| it.descendants());
    let history = history.filter(|it| it.is("lrm_resource") && it.id() == Some(id.as_str()));
    let mut reasons = history.flat_map(|it| it.children().filter_map(|op| op.get("exit-reason")));
    Err(match reasons.find(|reason| !reason.is_empty()) {
        Some(reason) => Failure::new(CrmExit::ERROR, format!("failed to start {id}: {reason}")),
        None => Failure::new(CrmExit::ERROR, format!("{id} was not started"))
            .with_hint("check `crm status` for standby or maintenance mode"),
    })
}

/// Restores the previous configuration, and then keepalived.
fn roll_back(shell: &mut Shell, old: &Cib, keepalived: &Keepalived) {
    let restored = access::edit(&mut *shell.access, |root| {
        if let Some(configuration) = old.configuration() {
            *root.child_or_new("configuration") = configuration.clone();
        }
        Ok(())
    });
    if let Err(failure) =
        restored.and_then(|_| wait::until_idle(&mut *shell.access, START_TIMEOUT_S))
    {
        shell.warn(&format!(
            "failed to restore the previous configuration: {failure}; check `crm status`"
        ));
    }
    match keepalived.restart() {
        Ok(()) => shell.note("keepalived was started again"),
        Err(failure) => shell.warn(&failure.message),
    }
}

/// Waits briefly for the elections, and prints each speaker's state.
fn report_elections(shell: &mut Shell) -> Result<(), Failure> {
    let deadline = Mono::now().plus(ELECTION_TIMEOUT_MS);
    let mut elections = pair::elections(&facts_of(&shell.cib()?));
    while elections.iter().any(|(_, it)| *it == Election::Listening) && Mono::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
        elections = pair::elections(&facts_of(&shell.cib()?));
    }
    for (id, election) in elections {
        match election {
            Election::Decided(status) => shell.print_line(&format!("{id}: {status}"))?,
            Election::Listening => shell.print_line(&format!("{id}: listening for a master"))?,
            Election::Impaired(status) => shell.warn(&format!("{id}: {status}")),
            Election::NotRunning => shell.warn(&format!("{id} has failed; see `crm explain {id}`")),
        }
    }
    Ok(())
}
