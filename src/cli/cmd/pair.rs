//! `systole pair`: makes this one-node cluster one host of a VRRP pair, in place of its keepalived.
//!
//! Everything that can be checked is checked while keepalived still runs. keepalived is then stopped
//! before anything starts: on exit it runs `notify_stop` and removes its virtual servers, routes and
//! interfaces, which would undo the work of its successor. The other host serves meanwhile.

mod file;
mod genhash;
mod keepalived;
mod process;
mod template;

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use systole_host::health_check::HealthCheck;
use systole_host::pair_control::{self, PID_FILE, Request, SavedOptions, run_dir};

use super::commit::report_findings;
use super::import::{hostname, import_failure};
use crate::{
    access,
    analysis::{
        pair::{self, Election, Membership},
        validate,
    },
    cib::Cib,
    clock::Mono,
    failure::Failure,
    import::ImportResult,
    ops::{configuration::ConfigSession, facts::facts_of, wait},
    rpc::{ClusterStatus, Paths},
    shell::Shell,
    terms::CrmExit,
    xml::Element,
};
use keepalived::Keepalived;
pub use process::{KeepalivedArgs, called_as};
use template::Template;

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
    /// This host's keepalived configuration. Without it, the file and options of the last run apply,
    /// or else /etc/keepalived/keepalived.conf
    file: Option<String>,
    /// Create the node and the file, for this virtual address
    #[arg(long, value_name = "ADDRESS[/PREFIX]")]
    vip: Option<String>,
    /// With --vip: the other host's address, for a network without multicast
    #[arg(long, value_name = "ADDRESS", requires = "vip")]
    peer: Option<std::net::IpAddr>,
    /// With --vip: the virtual router id. Default: the last byte of the address
    #[arg(long, value_name = "ID", requires = "vip", value_parser = clap::value_parser!(u8).range(1..))]
    vrid: Option<u8>,
    /// The id that selects the file's @ID lines, as in keepalived -i. Default: the host name
    #[arg(short = 'i', long, value_name = "ID")]
    config_id: Option<String>,
    /// Take over as soon as the adverts stop, without asking whether the master still runs
    #[arg(long)]
    no_probe: bool,
    /// Proceed even if some lines of the file will not work as they do with keepalived
    #[arg(long)]
    force: bool,
    /// Print the resulting configuration and change nothing
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// Change nothing, and fail if the file has a mistake or a line that would not work. With --vip:
    /// the health check that a host must pass: http://..., https://..., tcp://ADDRESS:PORT or /PROGRAM
    #[arg(long, value_name = "URL")]
    check: Option<Option<String>>,
    /// Only run this health check, as the file of --vip does
    #[arg(long, value_name = "URL", exclusive = true)]
    run_check: Option<HealthCheck>,
    /// Only make the resources show the file, if it still has this fingerprint.
    #[arg(long, hide = true)]
    update_resources: Option<String>,
}

impl PairArgs {
    /// Without --vip, the word after --check is the file.
    fn file(&self) -> Result<Option<&str>, Failure> {
        let after_check = self
            .check
            .as_ref()
            .and_then(Option::as_deref)
            .filter(|_| self.vip.is_none());
        match (self.file.as_deref(), after_check) {
            (Some(_), Some(word)) => Err(Failure::usage(format!("--check {word} needs --vip"))),
            (file, word) => Ok(file.or(word)),
        }
    }

    fn options(&self, saved: Option<&SavedOptions>) -> Result<SavedOptions, Failure> {
        let named = self.file()?;
        let last = saved.filter(|_| named.is_none());
        let file = named
            .or(last.map(|it| &*it.file))
            .unwrap_or(file::DEFAULT_FILE);
        Ok(SavedOptions {
            file: if file == "-" {
                file.into()
            } else {
                std::path::absolute(file)?.display().to_string()
            },
            config_id: self.config_id.clone().or_else(|| last?.config_id.clone()),
            no_probe: self.no_probe || last.is_some_and(|it| it.no_probe),
            accepted: saved.map(|it| it.accepted.clone()).unwrap_or_default(),
        })
    }
}

/// Runs `systole pair`.
pub fn main(args: &PairArgs) -> ExitCode {
    let mut shell = Shell::new(access::connect_to_socket(Paths::from_env().socket));
    let result = run(&mut shell, args);
    let flushed = shell.out.flush().map_err(Failure::from);
    let exit = match result.and(flushed) {
        Ok(()) => CrmExit::OK,
        Err(failure) => shell.fail(&failure),
    };
    ExitCode::from(u8::try_from(exit.0).unwrap_or(1))
}

fn block_on<T>(future: impl Future<Output = T>) -> Result<T, Failure> {
    Ok(tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(future))
}

/// Has the process with this run directory read its file again.
fn reload(dir: &Path) -> Result<(), Failure> {
    match block_on(pair_control::send(
        dir,
        &Request::Reload,
        Duration::from_secs(60),
    ))? {
        Some(response) => response
            .map(drop)
            .map_err(|why| Failure::new(CrmExit::CONFIG, why)),
        None => Err(
            Failure::new(CrmExit::DISCONNECTED, "the pair process is not running")
                .with_hint("as root, start it"),
        ),
    }
}

fn run(shell: &mut Shell, args: &PairArgs) -> Result<(), Failure> {
    if let Some(check) = &args.run_check {
        return block_on(check.run(template::CHECK_TIMEOUT_S * 1000))?
            .map_err(|why| Failure::new(CrmExit::ERROR, why));
    }
    let is_test = args.check.is_some() && args.vip.is_none();
    let data = Paths::from_env().data;
    let saved = SavedOptions::load(&data);
    let mut options = args.options(saved.as_ref())?;
    if let Some(running) = &args.update_resources {
        await_daemon(shell)?;
        if file::read(&options, &hostname(), None)?.pair.fingerprint() != *running {
            return Ok(());
        }
        return update_resources(shell, &options, Overrides::Keep).map(drop);
    }
    if let Some(vip) = &args.vip {
        let missing = || Failure::usage("with --vip, --check needs a URL or a program");
        let check = args
            .check
            .as_ref()
            .map(|it| it.as_deref().ok_or_else(missing))
            .transpose()?;
        let template = Template::new(vip, args.peer, args.vrid, check)?;
        if args.dry_run {
            return shell.print_line(template.text.trim_end());
        }
        template.install(Path::new(&options.file))?;
    }
    let is_stream = options.file == "-"
        || std::fs::metadata(&options.file).is_ok_and(|it| !it.is_file() && !it.is_dir());
    if is_stream && !args.dry_run && !is_test {
        // The process reads its file at each start.
        let text = super::import::read_source(&options.file, None)?.text;
        let copy = data.join(format!(
            "pair-{}.conf",
            crate::xml::digest::bytes(text.as_bytes())
        ));
        systole_host::files::replace(&copy, text.as_bytes())?;
        options.file = copy.display().to_string();
    }
    let imported = file::read(&options, &hostname(), None)?;
    if imported.pair.instances.is_empty() && saved.is_none() {
        return Err(file::no_instance(&options));
    }
    file::problems(&imported).for_each(|it| shell.note(&it.to_string()));
    if args.dry_run && !is_test {
        return shell.print_line(&imported.text().map_err(import_failure)?);
    }
    if !args.force {
        refuse_problems(&imported, &options, is_test || saved.is_some())?;
    }
    file::check(&imported)?;
    if is_test {
        return shell.print_line(&format!("{} can be used", options.file));
    }
    options.accepted = file::problems(&imported).map(file::key).collect();
    let removed = match saved.is_some() {
        true => apply_again(shell, &options, &data)?,
        false => set_up(shell, &options, &data)?,
    };
    if !removed.is_empty() {
        shell.print_line(&format!(
            "removed resources that are no longer needed: {}",
            removed.join(" ")
        ))?;
    }
    if let Ok((_, Some(cluster))) = shell.access.whole() {
        report_elections(shell)?;
        shell.print_line(&format!(
            "{} is in pair mode: {}",
            sole_node(&cluster)?,
            pair::DESCRIPTION
        ))?;
    }
    Ok(())
}

/// A line that keepalived has always skipped does not prevent its replacement. In an edit, it is a typo.
fn refuse_problems(
    imported: &ImportResult,
    options: &SavedOptions,
    is_edit: bool,
) -> Result<(), Failure> {
    let mut new = file::problems(imported).filter(|it| !options.accepted.contains(&file::key(it)));
    match new.find(|it| is_edit || !it.verdict.is_mistake()) {
        None => Ok(()),
        Some(note) => Err(Failure::new(
            CrmExit::UNSAFE,
            format!(
                "nothing was changed, because {} would not work as it is written",
                note.at
            ),
        )
        .with_hint("correct the file, or accept the lines above with --force")),
    }
}

/// The CIB before and after its resources follow the file.
struct Change {
    old: Cib,
    new: Cib,
    removed: Vec<String>,
}

/// What becomes of parameters that an operator has changed in a resource.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Overrides {
    /// They stay unless the file changes that resource.
    Keep,
    Discard,
}

fn plan(
    shell: &mut Shell,
    options: &SavedOptions,
    overrides: Overrides,
) -> Result<Change, Failure> {
    let (cib, cluster) = await_daemon(shell)?;
    let mut session = ConfigSession::new(cib);
    let imported = file::read(options, &sole_node(&cluster)?, Some(&session.document))?;

    file::check(&imported)?;
    let removed = imported
        .apply_to(&mut session.document)
        .map_err(import_failure)?
        .removed;
    let (mut root, old) = (session.changed(), session.base);
    keep_operator_settings(
        root.child_or_new("configuration").child_or_new("resources"),
        &old,
        overrides,
    );
    let new = Cib::new(root);
    pair::check_change(&old, &new, Membership::Single)
        .map_err(|why| Failure::new(CrmExit::UNSAFE, format!("nothing was changed: {why}")))?;
    report_findings(
        shell,
        validate::validate_changes(old.root(), new.root()),
        false,
    )?;
    Ok(Change { old, new, removed })
}

fn file_digest(primitive: &Element) -> Option<&str> {
    let mut params = primitive
        .children_named("instance_attributes")
        .flat_map(Element::children);
    params
        .find(|it| it.get("name") == Some(pair_control::DIGEST_PARAMETER))?
        .get("value")
}

/// Keeps resources stopped or unmanaged, although the import has replaced their definitions.
fn keep_operator_settings(parent: &mut Element, old: &Cib, overrides: Overrides) {
    for it in parent
        .children_mut()
        .filter(|it| matches!(it.tag(), "primitive" | "group" | "clone"))
    {
        keep_operator_settings(it, old, overrides);
        let before = it.id().and_then(|id| old.section("resources")?.find_id(id));
        if let Some(before) = before.filter(|before| {
            overrides == Overrides::Keep
                && file_digest(it).is_some()
                && file_digest(before) == file_digest(it)
        }) {
            it.clone_from(before);
        }
        for set in before
            .into_iter()
            .flat_map(|it| it.children_named("meta_attributes"))
        {
            for pair in set.children().filter(|it| {
                matches!(
                    it.get("name"),
                    Some("target-role" | "is-managed" | "maintenance")
                )
            }) {
                if pair.id().is_some_and(|id| it.find_id(id).is_none()) {
                    let own = it.child_or_new("meta_attributes");
                    if own.id().is_none() {
                        own.set("id", set.id().unwrap_or_default());
                    }
                    own.push(pair.clone());
                }
            }
        }
    }
}

/// Returns the ids of the removed resources.
fn update_resources(
    shell: &mut Shell,
    options: &SavedOptions,
    overrides: Overrides,
) -> Result<Vec<String>, Failure> {
    // The pair process updates them too.
    let lock = std::fs::File::open(SavedOptions::path(&Paths::from_env().data))?;
    lock.lock()?;
    let Change { old, new, removed } = plan(shell, options, overrides)?;
    if old.configuration() != new.configuration() {
        shell.access.comment_on("systole pair");
        shell.access.apply_patch(old.root(), new.root())?;
    }
    Ok(removed)
}

/// Applies an edit, with or without the daemon.
fn apply_again(
    shell: &mut Shell,
    options: &SavedOptions,
    data: &Path,
) -> Result<Vec<String>, Failure> {
    start(shell, options, data)?;
    Ok(
        update_resources(shell, options, Overrides::Discard).unwrap_or_else(|failure| {
            shell.warn(&format!(
                "the file is in effect, but `crm status` does not show that yet: {failure}"
            ));
            Vec::new()
        }),
    )
}

/// Makes this node one host of a pair. On a failure, restores the previous configuration.
fn set_up(shell: &mut Shell, options: &SavedOptions, data: &Path) -> Result<Vec<String>, Failure> {
    let Change { old, new, removed } = plan(shell, options, Overrides::Discard)?;
    std::fs::create_dir_all(run_dir(PID_FILE))?;
    let result = activate(shell, &old, &new).and_then(|()| start(shell, options, data));
    if result.is_err() {
        let _ = std::fs::remove_file(SavedOptions::path(data));
        roll_back(shell, &old);
    }
    result.map(|()| removed)
}

/// Reloads the pair process, or starts it in place of keepalived.
fn start(shell: &mut Shell, options: &SavedOptions, data: &Path) -> Result<(), Failure> {
    options.save(data).map_err(|error| {
        Failure::new(
            CrmExit::ERROR,
            format!(
                "failed to write {}: {error}",
                SavedOptions::path(data).display()
            ),
        )
    })?;
    if pair_control::is_running(&run_dir(PID_FILE)) {
        return reload(&run_dir(PID_FILE));
    }
    let keepalived = Keepalived::find(file::own_pid_file(options, None).as_deref());
    keepalived.stop()?;
    if let Err(why) = block_on(pair_control::start(data))? {
        match keepalived.restart() {
            Ok(()) if keepalived.was_running() => shell.note("keepalived was started again"),
            Ok(()) => {}
            Err(failure) => shell.warn(&failure.message),
        }
        return Err(Failure::new(CrmExit::ERROR, why));
    }
    keepalived
        .describe_stop()
        .map_or(Ok(()), |text| shell.print_line(text))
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

/// Writes the configuration, and waits until the resources of all instances have started.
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

/// Restores the previous configuration.
fn roll_back(shell: &mut Shell, old: &Cib) {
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
}

/// Waits briefly for the elections, and prints each speaker's state.
fn report_elections(shell: &mut Shell) -> Result<(), Failure> {
    let deadline = Mono::now().plus(ELECTION_TIMEOUT_MS);
    let mut elections = pair::elections(&facts_of(&shell.cib()?));
    while elections
        .iter()
        .any(|(_, it)| !matches!(it, Election::Decided(_)))
        && Mono::now() < deadline
    {
        std::thread::sleep(POLL_INTERVAL);
        elections = pair::elections(&facts_of(&shell.cib()?));
    }
    for (id, election) in elections {
        match election {
            Election::Decided(status) => shell.print_line(&format!("{id}: {status}"))?,
            Election::Listening => shell.print_line(&format!("{id}: listening for a master"))?,
            Election::Impaired(status) => shell.warn(&format!("{id}: {status}")),
            Election::NotRunning => {
                shell.warn(&format!("{id} is suspended; see `crm explain {id}`"))
            }
        }
    }
    Ok(())
}
