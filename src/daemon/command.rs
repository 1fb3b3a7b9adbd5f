//! Node setup commands: create a cluster, issue join tokens, join, and install support files.

use std::io::{BufRead as _, BufReader, IsTerminal as _, Read, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::backup::Archive;
use super::outcome::{Failure, rpc_failure, run_and_report};
use super::web_token::WebTokenArgs;
use super::{preflight, systemd_unit};
use crate::clock::Mono;
use crate::raft::{Member, MemberRole};
use crate::rpc::{self, AdminRequest, AdminResponse, NodeConfig, Paths};
use crate::terms::{CrmExit, NodeName, span};

/// Timeout for a request to the daemon.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between the attempts of `join --wait`.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The systemd unit of a node.
const NODE_UNIT: &str = "systole.service";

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
    /// Token printed by `systole token` (with or without `--short`) on a cluster member. Use `-` to
    /// read it from standard input, since other users can see command-line arguments
    #[arg(required_unless_present = "file", conflicts_with = "file")]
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
            (Some("-"), _) => {
                let input = std::io::stdin();
                if input.is_terminal() {
                    // If standard error is closed, the prompt is not needed.
                    let _ = write!(std::io::stderr(), "token: ");
                }
                read_first_line(input, "standard input")?
            }
            (Some(token), _) => token.to_owned(),
            (None, Some(file)) => {
                let name = file.display().to_string();
                let opened = std::fs::File::open(file);
                read_first_line(opened.map_err(|e| token_read_error(&name, &e))?, &name)?
            }
            (None, None) => String::new(),
        };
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

/// `systole token`.
#[derive(Debug, Args)]
pub struct TokenArgs {
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Role of the new node: voter, learner (runs resources, does not vote) or witness (only votes)
    #[arg(long, default_value = "voter")]
    role: MemberRole,
    /// How long the token is valid. Default: 1h, or 90d for an API token
    #[arg(long, value_name = "SPAN")]
    valid: Option<String>,
    /// Create a token for the named remote node, which does not become a member; use it with
    /// `systole remote join`
    #[arg(long, value_name = "NAME", conflicts_with = "role")]
    remote: Option<String>,
    /// Print a short token that is easy to type: a member's address and a code
    #[arg(long)]
    short: bool,
    #[command(flatten)]
    web_token: WebTokenArgs,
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
        if init.if_needed && paths.config().exists() {
            return init
                .node
                .check_membership(&paths, |config, _| Ok(config.cluster_name == init.cluster));
        }
        let backup = init.history.as_deref().map(Archive::read).transpose()?;
        let history = backup.map(|backup| backup.history).unwrap_or_default();
        let mut addresses = init.node.addresses()?;
        if addresses.is_empty() {
            addresses.push(preflight::sole_address()?);
        }
        let params = rpc::BootstrapParams {
            cluster_name: init.cluster.clone(),
            name: init.node.name(),
            addresses,
            lease_addresses: Vec::new(),
        };
        refuse_member(&paths)?;
        if !init.setup.force {
            preflight::check(&params.name, &params.addresses, None)?;
        }
        let config = rpc::init_with_history(&paths, params, &history).map_err(rpc_failure)?;
        let created = format!(
            "{}created cluster {} with {} as node {}",
            changed_prefix(init.if_needed),
            config.cluster_name,
            config.name,
            config.node
        );
        let next = "run `systole token --short` to add another node";
        Ok(
            match init.setup.start_unit(NODE_UNIT, init.node.dir.as_deref())? {
                true => format!("{created}, and started it; {next}"),
                false => format!("{created}; start it with `systole daemon`"),
            },
        )
    })
}

/// Joins a cluster.
pub fn join(join: &JoinArgs) -> ExitCode {
    run_and_report("join", || {
        let paths = Paths::from_dir_or_env(join.node.dir.as_deref());
        let wait_ms = join.wait.as_deref().map_or(Ok(0), span::parse_ms);
        let wait_ms = wait_ms.map_err(|e| (CrmExit::USAGE, e.to_string()))?;
        if !join.if_needed {
            refuse_member(&paths)?;
        }
        let token = join.token.text()?;
        let deadline = Mono::now().plus(wait_ms);
        if paths.config().exists() {
            return join.node.check_membership(&paths, |config, members| {
                retry(deadline, || match resolve_token(&token) {
                    Ok((resolved, _)) => Ok(resolved.cluster == config.cluster),
                    // Compare addresses only if the token cannot be resolved, because another
                    // cluster may now use a member's address.
                    Err(_) if is_issued_by(&token, members) => Ok(true),
                    Err(failure) => Err(failure),
                })
            });
        }
        let config = retry(deadline, || join.attempt(&paths, &token))?;
        let joined = format!(
            "{}{} is node {} of cluster {}",
            changed_prefix(join.if_needed),
            config.name,
            config.node,
            config.cluster_name
        );
        Ok(
            match join.setup.start_unit(NODE_UNIT, join.node.dir.as_deref())? {
                true => format!("{joined}, and is running"),
                false => format!("{joined}; start it with `systole daemon`"),
            },
        )
    })
}

impl JoinArgs {
    /// Makes one attempt to join.
    fn attempt(&self, paths: &Paths, token: &str) -> Result<NodeConfig, Failure> {
        let mut addresses = self.node.addresses()?;
        let (token, cluster_s) = resolve_token(token)?;
        if addresses.is_empty() {
            let routed = token
                .addresses
                .iter()
                .find_map(|peer| preflight::source_address_for(*peer));
            addresses.push(routed.map_or_else(preflight::sole_address, Ok)?);
        }
        let params = rpc::JoinParams {
            token,
            name: self.node.name(),
            addresses,
            lease_addresses: Vec::new(),
        };
        if !self.setup.force {
            preflight::check(&params.name, &params.addresses, cluster_s)?;
        }
        let joined = build_runtime()?.block_on(rpc::join(paths, params));
        joined.map_err(rpc_failure)
    }
}

/// Repeats an attempt until the deadline while the cluster is unreachable or has no quorum.
fn retry<T>(deadline: Mono, mut attempt: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    loop {
        match attempt() {
            Err((CrmExit::DISCONNECTED | CrmExit::QUORUM | CrmExit::INDETERMINATE, _))
                if Mono::now() < deadline =>
            {
                std::thread::sleep(RETRY_INTERVAL);
            }
            result => return result,
        }
    }
}

/// Whether a short token contains the address of one of these members. Unlike resolving the token,
/// this check also works after the token has expired.
fn is_issued_by(token: &str, members: &[Member]) -> bool {
    let address = token.trim().rsplit_once('/').map(|(address, _)| address);
    let address = address.and_then(|text| rpc::parse_address(text, rpc::PORT).ok());
    address.is_some_and(|address| members.iter().any(|it| it.addresses.contains(&address)))
}

fn refuse_member(paths: &Paths) -> Result<(), Failure> {
    rpc::ensure_not_member(paths).map_err(|e| match e {
        rpc::Error::Joined { .. } => (e.exit(), format!("{e}. In scripts, use --if-needed")),
        e => rpc_failure(e),
    })
}

fn changed_prefix(if_needed: bool) -> &'static str {
    if if_needed { "changed: " } else { "" }
}

/// Creates and prints a join token, or with `--web` a login link or an API token.
pub fn token(token: &TokenArgs) -> ExitCode {
    run_and_report("token", || {
        let valid = token.valid.as_deref();
        if token.web_token.web {
            return token.web_token.run(token.dir.as_deref(), valid);
        }
        let valid = valid.unwrap_or("1h");
        let valid_ms = span::parse_ms(valid).map_err(|e| (CrmExit::USAGE, e.to_string()))?;
        let request = AdminRequest::Token {
            role: token.role,
            valid_s: span::ms_to_s(valid_ms),
            remote: token.remote.as_deref().map(NodeName::from),
            short: token.short,
        };
        send_request(token.dir.as_deref(), &request)
    })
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

impl SetupArgs {
    /// Starts the node's unit, unless it is not installed or `--no-start` was given. Returns
    /// whether it was started.
    pub(super) fn start_unit(&self, unit: &str, dir: Option<&Path>) -> Result<bool, Failure> {
        let should_start = !self.no_start && systemd_unit::can_start(unit, dir);
        if should_start {
            systemd_unit::start(unit)?;
        }
        Ok(should_start)
    }
}

impl LocalNodeArgs {
    /// Returns the "unchanged" message if the existing node matches these options.
    /// `is_same_cluster` is called with the current members, or with an empty list if the daemon is
    /// not running.
    fn check_membership(
        &self,
        paths: &Paths,
        is_same_cluster: impl FnOnce(&NodeConfig, &[Member]) -> Result<bool, Failure>,
    ) -> Result<String, Failure> {
        let config = NodeConfig::load(paths).map_err(rpc_failure)?;
        let members =
            match rpc::call_blocking(&paths.socket, &AdminRequest::Status, REQUEST_TIMEOUT) {
                Ok(AdminResponse::Status(status)) => status.members,
                _ => Vec::new(),
            };
        let addresses = self.addresses()?;
        let node = format!(
            "{} is already node {} of cluster {}",
            config.name, config.node, config.cluster_name
        );
        let difference = if !is_same_cluster(&config, &members)? {
            "which is not the requested cluster".to_owned()
        } else if self.name.is_some() && self.name() != config.name {
            format!("and cannot be renamed to {}", self.name())
        } else if !addresses.is_empty() && addresses != config.addresses {
            "with other addresses (see `crm cluster set-address`)".to_owned()
        } else {
            return Ok(format!("unchanged: {node}"));
        };
        let text = format!("{node}, {difference}; nothing was changed");
        Err((CrmExit::EXISTS, text))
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

fn send_request(dir: Option<&Path>, request: &AdminRequest) -> Result<String, Failure> {
    match rpc::call_blocking(
        &Paths::from_dir_or_env(dir).socket,
        request,
        REQUEST_TIMEOUT,
    )
    .map_err(rpc_failure)?
    {
        AdminResponse::Text(text) => Ok(text),
        AdminResponse::Failed { exit, message } => Err((exit, message)),
        _ => Ok(String::new()),
    }
}
