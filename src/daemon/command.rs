//! Node setup commands: create a cluster, join one, and install support files.

use std::io::{BufRead as _, BufReader, IsTerminal as _, Read, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use uuid::Uuid;

use super::backup::{Archive, PassphraseSource};
use super::identity_switch::{self, IdentitySwitch, Secrets};
use super::outcome::{Failure, rpc_failure, run_and_report};
use super::systemd_unit::NODE_UNIT;
use super::{join_check, preflight, systemd_unit, token};
use crate::clock::Mono;
use crate::raft::MemberRole;
use crate::rpc::{self, AdminRequest, AdminResponse, NodeConfig, Paths};
use crate::terms::{CrmExit, NodeId, NodeName, span};

/// Timeout for a request to the daemon.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between the attempts of `join --wait`.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// `systole init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    #[command(flatten)]
    node: LocalNodeArgs,
    /// Name of the cluster
    #[arg(long, default_value = "systole")]
    cluster: String,
    /// Import the configuration history from this file, written by `systole backup`
    #[arg(long, value_name = "BACKUP")]
    history: Option<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseSource,
    /// Let any number of voters join with the pre-shared token in this file, written by `systole
    /// token generate`
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// How long the pre-shared token is valid. Default: 1h
    #[arg(long, value_name = "SPAN", requires = "token_file")]
    token_valid: Option<String>,
    /// Succeed without a change if this node is already a member of a cluster with that name. The
    /// output starts with "changed" or "unchanged"
    #[arg(long)]
    if_needed: bool,
    #[command(flatten)]
    setup: SetupArgs,
}

/// Options for creating a node.
#[derive(Debug, Args)]
pub(super) struct SetupArgs {
    /// Do not start the node. By default it is started now and enabled at boot, if its systemd unit
    /// is installed
    #[arg(long)]
    no_start: bool,
    /// Create the node even if the checks of its name, address, ports or clock fail
    #[arg(long)]
    force: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// `systole join`.
#[derive(Debug, Args)]
pub struct JoinArgs {
    #[command(flatten)]
    node: LocalNodeArgs,
    #[command(flatten)]
    token: TokenSource,
    /// Succeed without a change if this node is already a member of the token's cluster. The output
    /// starts with "changed" or "unchanged"
    #[arg(long)]
    if_needed: bool,
    /// Replace this node's membership in a cluster that has lost quorum or has removed it. The node
    /// keeps its name, addresses and settings, and its old data is kept in its directory
    #[arg(long)]
    rejoin: bool,
    /// Retry for this long (5m if no span is given) while the cluster is unreachable or has no
    /// quorum
    #[arg(long, value_name = "SPAN", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "5m")]
    wait: Option<String>,
    #[command(flatten)]
    setup: SetupArgs,
}

/// The source of a join token. A file or standard input keeps the token out of the process list.
#[derive(Debug, Args)]
pub(super) struct TokenSource {
    /// Token printed by `systole token` (with or without `--short`) on a cluster member. Without it,
    /// or with `-`, the token is read from standard input
    #[arg(conflicts_with = "file")]
    token: Option<String>,
    /// Read the token from this file
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl TokenSource {
    /// Read limit in bytes, larger than any token.
    const MAX_BYTES: u64 = 16 << 10;

    /// Returns the token. A short token is resolved by contacting a member; in that case the
    /// member's Unix time, in seconds, is returned too.
    pub(super) fn read(&self) -> Result<(rpc::JoinToken, Option<i64>), Failure> {
        resolve_token(&self.text()?)
    }

    /// Returns the token as the operator gave it.
    fn text(&self) -> Result<String, Failure> {
        let text = match (self.token.as_deref(), &self.file) {
            (Some("-"), _) | (None, None) => {
                let input = std::io::stdin();
                if input.is_terminal() {
                    // If standard error is closed, the prompt is not needed.
                    let _ = write!(std::io::stderr(), "token: ");
                }
                read_first_line(input, "standard input")?
            }
            (Some(token), _) => {
                crate::process::hide_argument(token);
                token.to_owned()
            }
            (None, Some(file)) => read_token_file(file)?,
        };
        if text.trim().is_empty() && self.file.is_none() {
            let text = "no TOKEN was given: create one with `systole token` on a member";
            return Err((CrmExit::USAGE, text.into()));
        }
        Ok(text)
    }
}

/// Parses a token; see [`TokenSource::read`].
fn resolve_token(text: &str) -> Result<(rpc::JoinToken, Option<i64>), Failure> {
    if text.contains('/') {
        let short: rpc::ShortToken = text.parse().map_err(rpc_failure)?;
        let resolved = build_runtime()?
            .block_on(short.resolve())
            .map_err(rpc_failure)?;
        return Ok((resolved.token, Some(resolved.now_s)));
    }
    Ok((text.parse().map_err(rpc_failure)?, None))
}

fn read_token_file(file: &Path) -> Result<String, Failure> {
    let name = file.display().to_string();
    let opened = std::fs::File::open(file);
    read_first_line(opened.map_err(|e| token_read_error(&name, &e))?, &name)
}

/// Reads one line, so that interactive input ends at Enter.
fn read_first_line(from: impl Read, name: &str) -> Result<String, Failure> {
    let mut text = String::new();
    let mut from = BufReader::new(from.take(TokenSource::MAX_BYTES));
    let read = from.read_line(&mut text);
    read.map_err(|e| token_read_error(name, &e))?;
    Ok(text)
}

fn token_read_error(name: &str, e: &std::io::Error) -> Failure {
    let text = format!("failed to read the token from {name}: {e}");
    (CrmExit::NO_INPUT, text)
}

/// Options that describe the local node.
#[derive(Debug, Args)]
struct LocalNodeArgs {
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Name of this node. Default: the host name
    #[arg(long)]
    name: Option<String>,
    /// Address on which this node listens for its peers, as ADDRESS[:PORT] (default port 5405).
    /// Give one per network, the preferred one first. Nodes connect over TCP to this port and, for
    /// leases, to the next one. Default: the machine's only address, or the one with a route to the
    /// cluster
    #[arg(long = "address", value_name = "ADDRESS")]
    addresses: Vec<String>,
}

/// Creates a cluster.
pub fn init(init: &InitArgs) -> ExitCode {
    run_and_report("init", || {
        let paths = Paths::from_dir_or_env(init.node.dir.as_deref());
        identity_switch::check_not_interrupted(&paths)?;
        if init.if_needed && paths.config().exists() {
            let config = NodeConfig::load(&paths).map_err(rpc_failure)?;
            if config.cluster_name != init.cluster {
                return Err(mismatch(&config, OTHER_CLUSTER));
            }
            init.node.check_matches(&config)?;
            return Ok(init.setup.report_unchanged(&config));
        }
        let read = |file| Archive::read(file, &init.passphrase);
        let backup = init.history.as_deref().map(read).transpose()?;
        let history = backup.map(|backup| backup.history).unwrap_or_default();
        let token = init.preshared_token()?;
        let mut addresses = init.node.addresses()?;
        preflight::warn_of_loopback_names(&init.node.addresses, &addresses);
        if addresses.is_empty() {
            addresses.push(preflight::sole_address()?);
        }
        let params = rpc::BootstrapParams {
            cluster_name: init.cluster.clone(),
            name: init.node.name(),
            addresses,
            lease_addresses: Vec::new(),
        };
        refuse_member(&paths, "In scripts, use --if-needed")?;
        if !init.setup.force {
            preflight::check(&params.name, &params.addresses, None)?;
        }
        let config = rpc::init_with(&paths, params, &history, token).map_err(rpc_failure)?;
        let started = init.setup.start_unit(init.node.dir.as_deref())?;
        let text = format!(
            "{}created cluster {} with {} as node {}{}",
            changed_prefix(init.if_needed),
            config.cluster_name,
            config.name,
            config.node,
            match started {
                true => ", and started it; run `systole token --short` to add another node",
                false => START_HINT,
            }
        );
        Ok(init.setup.report(&config, Setup::Changed { started }, text))
    })
}

impl InitArgs {
    /// Returns the secret and the properties of the pre-shared token, if one is given.
    fn preshared_token(&self) -> Result<Option<(String, rpc::JoinTokenSpec)>, Failure> {
        let Some(file) = &self.token_file else {
            return Ok(None);
        };
        let secret = rpc::ShortToken::secret_of(&read_token_file(file)?).map_err(|_| {
            let text = format!(
                "{} does not hold a pre-shared token: create one with `systole token generate \
                 ADDRESS`",
                file.display()
            );
            (CrmExit::USAGE, text)
        })?;
        let spec = rpc::JoinTokenSpec {
            kind: rpc::JoinTokenKind::Reusable,
            role: MemberRole::Voter,
            keeps_vote: false,
            valid_s: token::parse_lifetime_s(self.token_valid.as_deref().unwrap_or("1h"))?,
        };
        Ok(Some((secret, spec)))
    }
}

/// Joins a cluster.
pub fn join(join: &JoinArgs) -> ExitCode {
    run_and_report("join", || {
        let paths = Paths::from_dir_or_env(join.node.dir.as_deref());
        let wait_ms = join.wait.as_deref().map_or(Ok(0), span::parse_ms);
        let wait_ms = wait_ms.map_err(|e| (CrmExit::USAGE, e.to_string()))?;
        if join.rejoin && identity_switch::is_interrupted(&paths) {
            let former = IdentitySwitch::lock(&paths)?.finish()?;
            return join.finish(&paths, Some(&former));
        }
        identity_switch::check_not_interrupted(&paths)?;
        if !join.if_needed && !join.rejoin {
            let hint = "After `systole force-quorum` on another node, use --rejoin; in scripts, \
                        use --if-needed";
            refuse_member(&paths, hint)?;
        }
        // Reject a mistyped address now: the attempts below retry if a host name is unknown.
        join.node.addresses()?;
        let token = join.token.text()?;
        let deadline = Mono::now().plus(wait_ms);
        if !paths.config().exists() {
            retry(deadline, || join.attempt(&paths, &token, None))?;
            return join.finish(&paths, None);
        }
        let config = NodeConfig::load(&paths).map_err(rpc_failure)?;
        match retry(deadline, || join.check_membership(&paths, &config, &token))? {
            Membership::Current | Membership::Unknown => {
                join.node.check_matches(&config)?;
                Ok(join.setup.report_unchanged(&config))
            }
            _ if join.rejoin => {
                let former = join.replace_membership(&paths, &config, &token, deadline)?;
                join.finish(&paths, Some(&former))
            }
            Membership::OtherCluster => Err(mismatch(&config, OTHER_CLUSTER)),
            Membership::Removed => {
                let text = format!(
                    "{} was removed from cluster {}; nothing was changed. To add it again, run \
                     `systole stop`, then `systole join --rejoin` with a new token",
                    config.name, config.cluster_name
                );
                Err((CrmExit::EXISTS, text))
            }
        }
    })
}

impl JoinArgs {
    /// Like `membership`, but with `--rejoin` an unknown result is an error that `retry` repeats.
    fn check_membership(
        &self,
        paths: &Paths,
        config: &NodeConfig,
        token: &str,
    ) -> Result<Membership, Failure> {
        match membership(paths, config, token)? {
            Membership::Unknown if self.rejoin => Err(unknown_membership(paths, config)),
            result => Ok(result),
        }
    }

    /// Makes one attempt to join. The name and addresses default to those in `previous`.
    fn attempt(
        &self,
        paths: &Paths,
        token: &str,
        previous: Option<&NodeConfig>,
    ) -> Result<NodeConfig, Failure> {
        let (token, cluster_s) = resolve_token(token)?;
        let mut params = rpc::JoinParams {
            token,
            name: self.node.name(),
            addresses: self.node.addresses()?,
            lease_addresses: Vec::new(),
        };
        if let Some(previous) = previous {
            if self.node.name.is_none() {
                params.name.clone_from(&previous.name);
            }
            if params.addresses.is_empty() {
                params.addresses.clone_from(&previous.addresses);
                params.lease_addresses.clone_from(&previous.lease_addresses);
            }
        }
        if params.addresses.is_empty() {
            let mut peers = params.token.addresses.iter();
            let routed = peers.find_map(|peer| preflight::source_address_for(*peer));
            let address = routed.map_or_else(preflight::sole_address, Ok)?;
            params.addresses.push(address);
        }
        if !self.setup.force {
            preflight::check(&params.name, &params.addresses, cluster_s)?;
            preflight::check_reachable(&params.addresses, &params.token.addresses)?;
        }
        let joined = build_runtime()?.block_on(rpc::join(paths, params));
        joined.map_err(rpc_failure)
    }

    /// Joins in place of the membership in `config`, which is untouched until the cluster has
    /// admitted the node. Returns the directory with the old data.
    fn replace_membership(
        &self,
        paths: &Paths,
        config: &NodeConfig,
        token: &str,
        deadline: Mono,
    ) -> Result<PathBuf, Failure> {
        let switch = IdentitySwitch::lock(paths)?;
        let staging = switch.staging();
        // An interrupted attempt may have been admitted already. If it missed the response, the
        // cluster recognizes the node by the key in the staging directory.
        if let Ok(staged) = NodeConfig::load(&staging) {
            match retry(deadline, || self.check_membership(&staging, &staged, token))? {
                Membership::Unknown => return Err(unknown_membership(&staging, &staged)),
                Membership::Current => return switch.commit(Secrets::LeaveBehind),
                Membership::Removed | Membership::OtherCluster => switch.clear_staging()?,
            }
        }
        retry(deadline, || self.attempt(&staging, token, Some(config)))?;
        switch.commit(Secrets::LeaveBehind)
    }

    /// Starts the node that has joined, and returns the output. `former` holds its old data.
    fn finish(&self, paths: &Paths, former: Option<&Path>) -> Result<String, Failure> {
        let config = NodeConfig::load(paths).map_err(rpc_failure)?;
        // Otherwise keepalived.service would claim the cluster's addresses at the next boot.
        if let Some(former) =
            former.filter(|it| systole_host::pair_control::SavedOptions::path(it).exists())
        {
            build_runtime()?.block_on(systole_host::pair_control::retire(former));
        }
        let started = self.setup.start_unit(self.node.dir.as_deref())?;
        if started && !self.setup.force {
            join_check::verify(paths, &config)?;
        }
        let mut text = format!(
            "{}{} is node {} of cluster {}{}",
            changed_prefix(self.if_needed),
            config.name,
            config.node,
            config.cluster_name,
            match started {
                true => ", and is running",
                false => START_HINT,
            }
        );
        if let Some(former) = former {
            text.push_str(&format!("\nits old data is in {}", former.display()));
        }
        Ok(self.setup.report(&config, Setup::Changed { started }, text))
    }
}

/// How a node that has joined before relates to a token's cluster.
enum Membership {
    Current,
    Removed,
    OtherCluster,
    /// The cluster is unreachable, or does not accept the node's certificate.
    Unknown,
}

fn unknown_membership(paths: &Paths, config: &NodeConfig) -> Failure {
    let text = format!(
        "cannot tell whether {} is still a member of cluster {}: no other member is reachable and \
         accepts its certificate; nothing was changed. Retry when the cluster is reachable. If \
         `crm_node -l` on a member does not list this node, run `systole stop`, move {} aside, and \
         join with a new token",
        config.name,
        config.cluster_name,
        paths.data.display()
    );
    (CrmExit::DISCONNECTED, text)
}

/// Compares a node with the token's cluster. The token with which the node joined is recognized
/// without the cluster, so it may have expired or been revoked. A node counts as removed only if a
/// member reports that.
fn membership(paths: &Paths, config: &NodeConfig, token: &str) -> Result<Membership, Failure> {
    let is_own = || {
        rpc::ShortToken::secret_of(token)
            .is_ok_and(|secret| rpc::has_joined_with(paths, config, &secret))
    };
    let mut addresses = match token.trim().rsplit_once('/') {
        // Resolving an expired short token would fail, and would count as a wrong code.
        Some((address, _)) if is_own() => Vec::from_iter(rpc::parse_address(address, rpc::PORT)),
        _ => match resolve_token(token)? {
            (resolved, _) if resolved.cluster == config.cluster => resolved.addresses,
            _ => return Ok(Membership::OtherCluster),
        },
    };
    if let Ok(AdminResponse::Status(status)) =
        rpc::call_blocking(&paths.socket, &AdminRequest::Status, REQUEST_TIMEOUT)
    {
        addresses.extend(status.members.into_iter().flat_map(|it| it.addresses));
    }
    addresses.sort();
    addresses.dedup();
    let report = build_runtime()?.block_on(rpc::query_membership(paths, config, &addresses));
    Ok(match report.map_err(rpc_failure)? {
        rpc::MembershipReport::Removed => Membership::Removed,
        rpc::MembershipReport::Member => Membership::Current,
        rpc::MembershipReport::Unknown => Membership::Unknown,
    })
}

/// Repeats an attempt until the deadline while the cluster is unreachable or has no quorum.
fn retry<T>(deadline: Mono, mut attempt: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    loop {
        match attempt() {
            Err((
                CrmExit::DISCONNECTED | CrmExit::NO_HOST | CrmExit::QUORUM | CrmExit::INDETERMINATE,
                _,
            )) if Mono::now() < deadline => {
                std::thread::sleep(RETRY_INTERVAL);
            }
            result => return result,
        }
    }
}

fn refuse_member(paths: &Paths, hint: &str) -> Result<(), Failure> {
    rpc::ensure_not_member(paths).map_err(|e| match e {
        rpc::Error::Joined { .. } => (e.exit(), format!("{e}. {hint}")),
        e => rpc_failure(e),
    })
}

const START_HINT: &str = "; start it with `systole daemon`";
const OTHER_CLUSTER: &str = "which is not the requested cluster";

fn describe_member(config: &NodeConfig) -> String {
    format!(
        "{} is already node {} of cluster {}",
        config.name, config.node, config.cluster_name
    )
}

/// Returns the error for an existing node that differs from the requested one.
fn mismatch(config: &NodeConfig, difference: &str) -> Failure {
    let node = describe_member(config);
    let text = format!("{node}, {difference}; nothing was changed");
    (CrmExit::EXISTS, text)
}

fn changed_prefix(if_needed: bool) -> &'static str {
    if if_needed { "changed: " } else { "" }
}

/// Creates the symlinks for the command-line tools.
pub fn links(dir: &Path, force: bool) -> ExitCode {
    run_and_report("links", || {
        let program = std::env::current_exe().map_err(|e| (CrmExit::OS, e.to_string()))?;
        let report = systole_admin::links::create(dir, &program, force)
            .map_err(|e| (CrmExit::CANNOT_CREATE, e.to_string()))?;
        let mut text = format!("{} links in {}", report.links, dir.display());
        for path in &report.kept {
            text.push_str(&format!(
                "\nthe existing file was saved as {}",
                path.display()
            ));
        }
        if report.left.is_empty() {
            return Ok(text);
        }
        text.push_str("; these names are used by other files and were left alone:");
        for (path, description) in &report.left {
            text.push_str(&format!("\n  {} ({description})", path.display()));
        }
        text.push_str(if force {
            "\nmove them away, or choose another directory"
        } else {
            "\n--force renames existing files and links to NAME.saved; or choose another \
             directory that comes earlier in PATH"
        });
        Err((CrmExit::EXISTS, text))
    })
}

/// Writes the schemas that other tools use to validate a CIB.
pub fn schemas(dir: &Path) -> ExitCode {
    run_and_report("schemas", || {
        let written = systole_admin::schemas::write(dir)
            .map_err(|e| (CrmExit::CANNOT_CREATE, e.to_string()))?;
        Ok(format!("{written} schemas in {}", dir.display()))
    })
}

/// Prints the systemd unit of a node, a remote node or the web server. The unit runs the current
/// binary.
pub fn unit(remote: bool, web: bool) -> ExitCode {
    run_and_report("unit", || {
        let text = match (remote, web) {
            (true, _) => include_str!("systole-remote.service"),
            (_, true) => include_str!("../web/systole-web.service"),
            _ => include_str!("systole.service"),
        };
        let program = std::env::current_exe().map_err(|e| (CrmExit::OS, e.to_string()))?;
        let program = program.display().to_string();
        if program.contains(|c: char| c.is_whitespace() || "%$\"'\\".contains(c)) {
            let text = format!(
                "the path {program} contains characters that are special to systemd: move the \
                 binary elsewhere"
            );
            return Err((CrmExit::CONFIG, text));
        }
        Ok(text.trim_end().replace(PACKAGED_BINARY_PATH, &program))
    })
}

/// Where packages install the binary.
const PACKAGED_BINARY_PATH: &str = "/usr/sbin/systole";

/// What `init` or `join` did.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Setup {
    Unchanged,
    Changed { started: bool },
}

/// The JSON output of `init` and `join`.
#[derive(Serialize)]
struct SetupReport<'a> {
    changed: bool,
    /// Whether this command started the daemon.
    started: bool,
    cluster: &'a str,
    cluster_uuid: Uuid,
    name: &'a NodeName,
    id: NodeId,
}

/// Points out an unused watchdog. It is not opened unasked, because that arms it.
fn offer_watchdog(paths: &Paths) {
    let is_unused = || NodeConfig::load(paths).is_ok_and(|it| it.watchdog.is_none());
    if let Some(file) = paths.settings().filter(|_| paths.is_system())
        && Path::new("/dev/watchdog").exists()
        && is_unused()
    {
        crate::outcome::warn(&format!(
            "this machine has a watchdog, which would reset it if it hangs. To use it, set \
             device = \"/dev/watchdog\" under [watchdog] in {}, and run `systemctl restart systole`",
            file.display()
        ));
    }
}

impl SetupArgs {
    /// Starts the node's unit, unless it is not installed or `--no-start` was given. Returns
    /// whether it was started.
    fn start_unit(&self, dir: Option<&Path>) -> Result<bool, Failure> {
        let should_start = !self.no_start && systemd_unit::can_start(NODE_UNIT, dir);
        if should_start {
            systemd_unit::start(NODE_UNIT)?;
        }
        offer_watchdog(&Paths::from_dir_or_env(dir));
        Ok(should_start)
    }

    /// Returns the command's output: `text`, or JSON if that was requested.
    fn report(&self, config: &NodeConfig, setup: Setup, text: String) -> String {
        if !self.json {
            return text;
        }
        let report = SetupReport {
            changed: setup != Setup::Unchanged,
            started: setup == Setup::Changed { started: true },
            cluster: &config.cluster_name,
            cluster_uuid: config.cluster,
            name: &config.name,
            id: config.node,
        };
        serde_json::to_string(&report).expect("our types have only string map keys")
    }

    fn report_unchanged(&self, config: &NodeConfig) -> String {
        let text = format!("unchanged: {}", describe_member(config));
        self.report(config, Setup::Unchanged, text)
    }
}

impl LocalNodeArgs {
    /// Checks that the existing node has the name and addresses that were given, if any.
    fn check_matches(&self, config: &NodeConfig) -> Result<(), Failure> {
        let addresses = self.addresses()?;
        if self.name.is_some() && self.name() != config.name {
            let difference = format!("and cannot be renamed to {}", self.name());
            return Err(mismatch(config, &difference));
        }
        if !addresses.is_empty() && addresses != config.addresses {
            let difference = "with other addresses (see `crm cluster set-address`)";
            return Err(mismatch(config, difference));
        }
        Ok(())
    }

    fn name(&self) -> NodeName {
        let host = || {
            rustix::system::uname()
                .nodename()
                .to_string_lossy()
                .into_owned()
        };
        NodeName::from(self.name.clone().unwrap_or_else(host))
    }

    fn addresses(&self) -> Result<Vec<SocketAddr>, Failure> {
        let mut all = Vec::new();
        for text in &self.addresses {
            all.push(rpc::parse_address(text, rpc::PORT).map_err(rpc_failure)?);
        }
        if !all.is_empty() {
            crate::raft::validate_node_addresses(&all).map_err(|why| (CrmExit::USAGE, why))?;
        }
        Ok(all)
    }
}

/// Builds a single-threaded runtime for a command that awaits one future.
pub(super) fn build_runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| (CrmExit::OS, e.to_string()))
}
