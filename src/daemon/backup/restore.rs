//! `systole restore`: loads a backup's configuration and secrets into a running cluster. Everything
//! is checked before the first change.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use systole_admin::access::{self, Access, send_request};
use systole_admin::ops::cluster::cluster_status;
use systole_admin::ops::configuration::ConfigSession;
use systole_admin::ops::load::{self, InputFormat, LoadInput, LoadMode};

use super::nodes::NodeMap;
use super::{Archive, PassphraseSource, missing_secrets, node_paths, read_secrets};
use crate::cib::config::options;
use crate::cib::{Cib, Command, Op, upgrade};
use crate::outcome::{Failure, admin_failure, run_and_report, warn};
use crate::process::secrets::Secret;
use crate::rpc::SecretRequest;
use crate::terms::CrmExit;
use crate::xml::{Element, write::compact};

/// `systole restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The file written by `systole backup`
    file: PathBuf,
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Let the member NEW take the place of the backup's node OLD (repeatable)
    #[arg(long = "node", value_name = "OLD=NEW", value_parser = parse_rename)]
    renames: Vec<(String, String)>,
    /// Leave out a node of the backup that has no counterpart in this cluster (repeatable)
    #[arg(long, value_name = "OLD")]
    without: Vec<String>,
    /// Restore even if this cluster already has resources; its configuration is replaced
    #[arg(long)]
    replace: bool,
    /// Confirm that the backup's resources run nowhere outside this cluster
    #[arg(long)]
    yes: bool,
    /// Check everything, but change nothing
    #[arg(short = 'n', long)]
    dry_run: bool,
    #[command(flatten)]
    passphrase: PassphraseSource,
}

fn parse_rename(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((old, new)) if !old.is_empty() && !new.is_empty() => Ok((old.into(), new.into())),
        _ => Err("expected OLD=NEW"),
    }
}

/// Restores a backup.
pub fn restore(args: &RestoreArgs) -> ExitCode {
    run_and_report("restore", || {
        let archive = Archive::read(&args.file, &args.passphrase)?;
        let paths = node_paths(args.dir.as_deref());
        let daemon = &mut *access::connect_to_socket(paths.socket.clone());
        let current = daemon.deciding().map_err(admin_failure)?;
        check_target(daemon, &current, &archive, args)?;
        let configuration = adapt_configuration(&archive, &current, args)?;
        let mut command = Command::modify("configuration", configuration);
        command.op = Op::Replace;
        command.origin.client = "systole restore".into();
        command.origin.comment = format!("restored from {}", args.file.display());
        let mut dry_run = command.clone();
        dry_run.flags.dry_run = true;
        daemon.write(dry_run).map_err(admin_failure)?;
        let previous = read_secrets(&paths)?;
        if args.dry_run {
            return Ok(format!("would restore {archive}"));
        }
        if !args.yes {
            confirm(&args.file)?;
            let latest = daemon.cib().map_err(admin_failure)?;
            if latest.configuration() != current.configuration() {
                let text = "the configuration was modified concurrently; repeat the restore";
                return Err((CrmExit::OLD, text.into()));
            }
        }
        // Secrets come first, so that no resource starts without them.
        let mut secrets = archive.secrets.iter().cloned();
        let sent = secrets.try_for_each(|secret| distribute(daemon, SecretRequest::Keep(secret)));
        if let Err(failure) = sent {
            revert_secrets(daemon, &archive.secrets, &previous);
            return Err(failure);
        }
        if let Err(failure) = daemon.write(command) {
            // After a lost response, the new configuration may be in effect.
            let unknown = [
                CrmExit::INDETERMINATE,
                CrmExit::TIMEOUT,
                CrmExit::DISCONNECTED,
            ];
            match unknown.contains(&failure.exit) {
                true => warn(
                    "the secrets were restored; run `crm cib log` to check whether the \
                     configuration was restored too",
                ),
                false => revert_secrets(daemon, &archive.secrets, &previous),
            }
            return Err(admin_failure(failure));
        }
        Ok(format!(
            "restored the configuration and secrets of {archive}"
        ))
    })
}

fn has_resources(cib: &Cib) -> bool {
    cib.section("resources").is_some_and(Element::has_children)
}

/// Checks that the cluster can take the backup without losing anything unintentionally.
fn check_target(
    daemon: &mut dyn Access,
    current: &Cib,
    archive: &Archive,
    args: &RestoreArgs,
) -> Result<(), Failure> {
    let status = cluster_status(daemon).map_err(admin_failure)?;
    if status.trial.is_some() {
        let text = "a change awaits confirmation: run `crm configure confirm` or `crm configure \
                    revert` first";
        return Err((CrmExit::UNSAFE, text.into()));
    }
    if has_resources(current) && !args.replace {
        let origin = match status.uuid == Some(archive.cluster) {
            true => "this cluster",
            false => "another cluster",
        };
        let text = format!(
            "cluster {} already has resources, and {} is a backup of {origin} ({}): use --replace \
             to replace the whole configuration",
            status.name,
            args.file.display(),
            archive.cluster_name
        );
        return Err((CrmExit::EXISTS, text));
    }
    if status.name != archive.cluster_name {
        warn(&format!(
            "the backup is of cluster {}, but this cluster is named {}",
            archive.cluster_name, status.name
        ));
    }
    Ok(())
}

/// Returns the configuration to write, and prints what the operator should check.
fn adapt_configuration(
    archive: &Archive,
    current: &Cib,
    args: &RestoreArgs,
) -> Result<Element, Failure> {
    let saved = Cib::new(upgrade::to_current_syntax(archive.parse_cib()?.root()));
    let Some((old, new)) = saved.configuration().zip(current.configuration()) else {
        return Err((CrmExit::DATA, "the CIB has no configuration".into()));
    };
    let nodes = NodeMap::new(old, new, &args.renames, &args.without)?;
    let mut configuration = nodes.adapted();
    if has_resources(current) {
        // Load the configuration as `crm configure load replace` does. This keeps what agents and
        // fence handlers have recorded about the resources' data, which is newer than the backup.
        let mut session = ConfigSession::new(current.clone());
        let input = LoadInput {
            name: "the backup",
            source: &compact(&configuration),
            language: InputFormat::Xml,
        };
        let notes = load::load(&mut session, &input, LoadMode::Replace, true);
        for note in notes.map_err(admin_failure)? {
            warn(&note);
        }
        configuration = session.document.configuration().clone();
    }
    let stale = nodes.stale_parameters();
    if !stale.is_empty() {
        let stale = stale.join(", ");
        warn(&format!("these parameters keep old node names: {stale}"));
    }
    if (configuration.descendants()).any(|element| element.get("class") == Some("stonith")) {
        warn("fence devices are restored unchanged: check that they control these machines");
    }
    if let Some(missing) = missing_secrets(archive)? {
        warn(&format!(
            "the backup lacks these secrets: {missing}; set them with `crm resource secret`"
        ));
    }
    if options::boolean(&saved, "stop-all-resources") {
        warn(
            "the backup has stop-all-resources=true, so its resources stay stopped; run \
             `crm cluster start --all` to start them",
        );
    }
    Ok(configuration)
}

/// Requires the operator's confirmation, since this cluster cannot see or fence the old one.
fn confirm(file: &Path) -> Result<(), Failure> {
    let risk = format!(
        "restoring {} starts its resources; if they still run on a node outside this cluster, \
         they will run twice and may corrupt data",
        file.display()
    );
    let question = "Is every such node powered off, or are its resources stopped?";
    let hint = ". Power off such nodes, then confirm with --yes";
    crate::outcome::confirm(&risk, question, hint)
}

/// Sends a secret request to all members. Offline members fetch the secret when they return.
fn distribute(daemon: &mut dyn Access, request: SecretRequest) -> Result<(), Failure> {
    let responses = send_request(daemon, request).map_err(admin_failure)?;
    let mut reachable = responses.iter().filter(|response| !response.away);
    let refusal = reachable.find_map(|response| Some((&response.node, response.why.as_ref()?)));
    match refusal {
        Some((node, why)) => Err((
            CrmExit::IO,
            format!("failed to update a secret on {node}: {why}"),
        )),
        None if responses.iter().all(|response| response.away) => Err((
            CrmExit::DISCONNECTED,
            "no member that stores secrets is reachable".into(),
        )),
        None => Ok(()),
    }
}

/// Reverts the `restored` secrets to their previous values. A secret whose previous value is
/// unknown keeps its restored value, because another member may depend on it.
fn revert_secrets(daemon: &mut dyn Access, restored: &[Secret], previous: &[Secret]) {
    for old in previous {
        let overwrites = |new: &Secret| new.rsc == old.rsc && new.param == old.param;
        if restored.iter().any(overwrites)
            && let Err((_, why)) = distribute(daemon, SecretRequest::Keep(old.clone()))
        {
            warn(&format!(
                "failed to revert the secret {} of {}: {why}",
                old.param, old.rsc
            ));
        }
    }
}
