//! Entry point of the multi-call binary: `argv[0]` selects the daemon, a tool or an agent. Tools
//! must start in milliseconds, so nothing expensive happens before the name and first argument are
//! dispatched.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, CommandFactory, Parser, Subcommand};
use systole_cluster::sbd;
use systole_host::{balance, vip, vrrp};
use {systole_cli as cli, systole_daemon as daemon, systole_lab as lab, systole_web as web};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// High-availability cluster manager: keeps services and their virtual IP addresses running when
/// machines fail.
#[derive(Debug, Parser)]
#[command(
    name = "systole",
    version,
    after_help = "Examples:\n  \
         systole demo            see a failover on this machine\n  \
         systole init            create a cluster\n  \
         systole token --short   print a join token\n  \
         systole join TOKEN      join the cluster\n  \
         systole crm status      show the cluster status\n  \
         systole crm service add web --unit nginx.service --ip 192.0.2.100/24\n\n\
         Exit codes are \
         those of Pacemaker's tools: 0 success, 64 usage error, 78 configuration error,\n105 no \
         such object, 106 no quorum."
)]
struct Systole {
    #[command(subcommand)]
    command: Command,
}

/// The groups of `systole --help`.
const GROUPS: &cli::args::CommandGroups = &[
    (
        "Setup commands",
        &["demo", "init", "token", "join", "pair", "migrate"],
    ),
    (
        "Everyday commands",
        &["crm", "maintain", "web", "stop", "backup"],
    ),
    (
        "Recovery commands",
        &[
            "continue-alone",
            "force-quorum",
            "release",
            "restore",
            "set-address",
        ],
    ),
    (
        "Node commands",
        &["daemon", "keepalived", "remote", "check-settings", "sbd"],
    ),
];

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the cluster daemon on this node
    #[command(
        after_help = "Examples:\n  systole daemon\n  systole daemon --profile fast\n\nSIGTERM starts a \
             graceful shutdown: this node's resources are moved away first."
    )]
    Daemon(DaemonArgs),
    /// Create a cluster with this machine as its first node
    #[command(
        after_help = "Example:\n  systole init --name host1 --address 192.0.2.11:5405 --cluster web"
    )]
    Init(daemon::InitArgs),
    /// Create, list or revoke join tokens for new nodes (run it on a cluster node)
    #[command(
        after_help = "Examples:\n  systole token\n  systole token --role witness --valid 1h\n  \
             systole token --reusable --valid 24h\n  systole token list\n  systole \
             token --web                               create a web UI login link\n  systole \
             token --web --name grafana --scope read   create an API token\n  systole token --web \
             --revoke grafana"
    )]
    Token(daemon::TokenArgs),
    /// Join this machine to a cluster, using a token from one of its nodes
    #[command(after_help = "Examples:\n  \
        systole join --name host2 --address 192.0.2.12:5405 -          asks for the token\n  \
        ssh host1 systole token | systole join --name host2 --address 192.0.2.12:5405 -")]
    Join(daemon::JoinArgs),
    /// Replace keepalived on one of two hosts that have neither a witness nor a fence device
    #[command(
        after_help = "Examples:\n  systole pair --vip 192.0.2.100/24     on each of two empty machines\n  systole pair --check\n  \
        systole init && systole pair          on each host, the backup first\n\n\
        Each host is a one-node cluster, and the two elect a master over VRRP. As with keepalived,\n\
        a network partition can give two masters, so resources that hold data are rejected.\n\
        The command stops and disables keepalived. Run it again after editing the file."
    )]
    Pair(cli::cmd::pair::PairArgs),
    /// Replace Pacemaker on all nodes of its cluster while the services keep running
    #[command(
        after_help = "Examples:\n  systole migrate --dry-run\n  systole migrate\n  systole migrate --undo\n\nAfter an interruption, repeat the command on the same node."
    )]
    Migrate(systole_cli::cmd::migrate::MigrateArgs),
    /// Run this host's keepalived.conf, with keepalived's options and signals
    Keepalived(systole_cli::cmd::pair::KeepalivedArgs),
    /// Run resources for a cluster on a machine that is not a member (a remote node)
    #[command(
        args_conflicts_with_subcommands = true,
        after_help = "Examples:\n  systole token --remote web1          on a member of the cluster\n  \
             systole remote join -                on the machine that becomes web1; asks for the \
             token\n  systole remote                       run it; the cluster connects to port \
             3121\n  systole unit --remote                print a systemd unit that runs it\n  \
             crm configure primitive web1 ocf:pacemaker:remote params server=192.0.2.21 op \
             monitor interval=30s\n\nSIGTERM requests a graceful shutdown: this node's resources \
             are moved away first. Without a connection to the cluster,\nresources keep running. \
             This command can also be invoked as pacemaker-remoted. Bundle containers use that \
             name,\nand get their certificate from the cluster."
    )]
    Remote(RemoteCommandLine),
    /// Check this node's settings files, as a reload does
    #[command(after_help = "Examples:\n  systole check-settings\n  \
        systole check-settings systole.toml.new\n\n\
        The exit code is 78 if a setting is invalid, or the store or a certificate is missing.\n\
        An unknown key only causes a warning.")]
    CheckSettings(systole_daemon::CheckSettingsArgs),
    /// Change the addresses of this node while its daemon is stopped
    #[command(after_help = "Example:\n  systole set-address 192.0.2.23")]
    SetAddress(systole_daemon::SetAddressArgs),
    /// Stop the daemon on this node, after moving its resources away
    #[command(after_help = "Examples:\n  systole stop\n  systole stop --within 5m")]
    Stop(daemon::StopArgs),
    /// Wait for this node's turn, drain it, run a command, and reboot if asked
    #[command(after_help = "Examples:\n  \
        systole maintain --reboot -- apt-get -y upgrade     on all nodes at once\n  \
        systole maintain --status\n  systole maintain --clear\n\n\
        The next node begins when this one is ready again and its replicas have caught up.\n\
        A failed command stops the round, and leaves its node in standby.")]
    Maintain(daemon::MaintainArgs),
    /// Save the configuration, secrets and history to a file; the daemon may be stopped
    #[command(after_help = "Examples:\n  systole backup /root/cluster.backup\n  \
        systole backup --dir /mnt/var/lib/systole /root/cluster.backup\n  \
        systole backup --verify /root/cluster.backup\n\n\
        The file contains passwords. It is encrypted with a passphrase, for which the command asks.\n\
        Without a terminal or --passphrase-file, it is in clear text, and readable only by its owner.")]
    Backup(daemon::BackupArgs),
    /// Load the configuration and secrets of a backup into the running cluster
    #[command(
        after_help = "Examples:\n  systole restore --dry-run /root/cluster.backup\n  \
        systole restore /root/cluster.backup --node host1=new1 --without host3\n\n\
        To keep the history too, create the cluster with `systole init --history FILE`."
    )]
    Restore(daemon::RestoreArgs),
    /// Give this node quorum while a majority of the voters is off; they rejoin when they return
    #[command(after_help = "Example:\n  systole continue-alone\n\n\
        The missing nodes are then fenced, if fencing is enabled.\n\
        The override ends when a majority is back, or when this node is restarted.")]
    ContinueAlone(systole_daemon::ContinueAloneArgs),
    /// Make this node the only member of a new cluster, after a majority of the voters is lost
    #[command(
        after_help = "Examples:\n  systole force-quorum --dry-run\n  systole force-quorum\n\n\
        First power off the lost nodes, and run `systole stop` on the other survivors.\n\
        The configuration, secrets and history are kept; the cluster's identity and CA are new.\n\
        Other survivors follow with `systole join --rejoin TOKEN`.\n\
        Resources stay stopped until `crm cluster start --all`."
    )]
    ForceQuorum(daemon::ForceQuorumArgs),
    /// Allow a managed unit to be started by hand on this host, without the cluster
    #[command(
        after_help = "Examples:\n  systole release nginx.service && systemctl start nginx\n  systole release --all\n\n\
        With quorum, use `crm resource unmanage` instead."
    )]
    Release(daemon::ReleaseArgs),
    /// The crm shell
    #[command(disable_help_flag = true)]
    Crm(PassthroughArgs),
    /// Simulate what the cluster would do; takes crm_simulate's options
    #[command(disable_help_flag = true)]
    Simulate(PassthroughArgs),
    /// Run three hosts on this machine, inject a fault, and measure the outage that a client sees
    #[command(disable_help_flag = true)]
    Demo(PassthroughArgs),
    /// Run a built-in resource agent
    #[command(after_help = "Example:\n  systole agent IPaddr2 meta-data")]
    Agent(PassthroughArgs),
    /// Initialize a shared disk for SBD fencing, and send messages through it
    #[command(
        after_help = "Examples:\n  systole sbd -d /dev/disk/by-id/DISK create        OVERWRITES the first \
             megabyte\n  systole sbd -d /dev/disk/by-id/DISK list\n  systole sbd -d \
             /dev/disk/by-id/DISK message host2 test\n\nThe disk format and the commands are \
             compatible with Debian's sbd. A node watches its slot if its systole.toml \
             has\n[watchdog] device = \"/dev/watchdog\" and [sbd] devices = \
             [\"/dev/disk/by-id/DISK\"]. fence_sbd runs\n/usr/sbin/sbd: if that is not installed, \
             a symlink of that name to this binary works instead."
    )]
    Sbd(sbd::SbdArgs),
    /// Serve the web UI and Prometheus metrics
    #[command(
        args_conflicts_with_subcommands = true,
        after_help = "Examples:\n  systemctl enable --now systole-web      start it now and at \
             each boot\n  ssh -L 9664:localhost:9664 host1        from elsewhere; then open \
             http://localhost:9664\n  curl localhost:9664/metrics\n  systole web rules > \
             /etc/prometheus/systole.yml\n\nMetrics are served only to this machine, unless \
             /etc/systole/systole.toml lists other networks:\n  [metrics]\n  from = \
             [\"127.0.0.0/8\", \"::1\", \"192.0.2.0/24\"]\n\nBy default, the web UI is also served \
             only to this machine. Networks listed under [web] can reach the web UI and metrics at \
             https://THIS-MACHINE:7630, with a link or token from `systole token --web`."
    )]
    Web(web::WebArgs),
    /// Print a systemd unit for the daemon
    #[command(
        after_help = "Examples:\n  systole unit > /etc/systemd/system/systole.service\n  \
        systole unit --remote > /etc/systemd/system/systole-remote.service\n  \
        systole unit --web > /etc/systemd/system/systole-web.service"
    )]
    Unit {
        /// Print the unit for a remote node
        #[arg(long)]
        remote: bool,
        /// Print the unit for `systole web`
        #[arg(long, conflicts_with = "remote")]
        web: bool,
    },
    /// Create symlinks for the tools under their usual names
    #[command(
        after_help = "Examples:\n  systole links /usr/local/sbin\n  systole links --force \
             /usr/sbin\n\nExisting files that do not belong to Systole are left alone; the exit \
             code is then 108."
    )]
    Links {
        /// Rename conflicting files to NAME.saved
        #[arg(long)]
        force: bool,
        /// Directory in which to create the links
        dir: PathBuf,
    },
    /// Write the manual pages of systole, crm and all tools
    #[command(after_help = "Examples:\n  systole man /usr/local/share/man/man8\n  \
        systole man pages && man -l pages/crm-configure.8")]
    Man {
        /// Output directory
        dir: PathBuf,
    },
    /// Write the RELAX NG schemas of the CIB, for use by other shells and editors
    #[command(after_help = "Example:\n  systole schemas /usr/share/pacemaker")]
    Schemas {
        /// Output directory
        #[arg(default_value = systole_admin::schemas::DEFAULT_DIR)]
        dir: PathBuf,
    },
    /// Print completions for a shell
    #[command(
        after_help = "Examples:\n  systole completions bash > /etc/bash_completion.d/systole\n  \
        systole completions zsh > /usr/local/share/zsh/site-functions/_systole\n  \
        systole completions fish crm > ~/.config/fish/completions/crm.fish"
    )]
    Completions {
        /// bash, zsh, fish, elvish or powershell
        shell: clap_complete::Shell,
        /// The command to complete: systole or crm
        #[arg(default_value = "systole", value_parser = ["systole", "crm"])]
        program: String,
    },
    /// Run chaos, soak and outage tests on a test cluster of network namespaces on this machine
    #[command(
        subcommand,
        after_help = "Examples:\n  systole lab chaos --minutes 10 --seed 1\n  systole lab chaos --help\n  systole lab calm --minutes 60 --profile fast"
    )]
    Lab(LabCommand),
    /// Stop the resources of a dead daemon (started by the daemon)
    #[command(hide = true)]
    Guard(DirArgs),
}

#[derive(Debug, Subcommand)]
enum LabCommand {
    /// Inject sequential and overlapping faults, and audit the cluster in between
    #[command(
        disable_help_flag = true,
        after_help = "Example:\n  systole lab chaos --minutes 10 --seed 1"
    )]
    Chaos(PassthroughArgs),
    /// Soak test: load the machine without injecting faults, and count false alarms
    #[command(
        disable_help_flag = true,
        after_help = "Example:\n  systole lab calm --minutes 60 --profile fast"
    )]
    Calm(PassthroughArgs),
    /// Fail machines one after another, and measure the outage that a client sees
    #[command(
        disable_help_flag = true,
        after_help = "Example:\n  systole lab outages --rounds 100 --disks /var/tmp --stall 5000 --busy-disk"
    )]
    Outages(PassthroughArgs),
    /// Run a deterministic simulation of whole nodes with fault injection
    #[cfg(any(debug_assertions, feature = "simulation"))]
    #[command(after_help = "Examples:\n  systole lab sim --seeds 1000\n  \
        systole lab sim --from 17 --seeds 1 --scenario three --trace")]
    Sim(daemon::simulation::SimArgs),
}

#[derive(Debug, Args)]
struct RemoteCommandLine {
    #[command(subcommand)]
    command: Option<RemoteCommand>,
    #[command(flatten)]
    options: daemon::remote::RemoteArgs,
}

#[derive(Debug, Subcommand)]
enum RemoteCommand {
    /// Enroll this machine as a remote node, using a token created for it
    #[command(after_help = "Example:\n  systole remote join TOKEN")]
    Join(daemon::remote::RemoteJoinArgs),
}

#[derive(Debug, Args)]
struct DirArgs {
    /// Node directory. Default: /var/lib/systole and /run/systole
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct DaemonArgs {
    #[command(flatten)]
    dir: DirArgs,
    /// Timing profile: fast, normal or wan. Default: the configured profile
    #[arg(long)]
    profile: Option<String>,
    /// Exit when the parent process exits (for test clusters)
    #[arg(long, hide = true)]
    die_with_parent: bool,
}

#[derive(Debug, Args)]
struct PassthroughArgs {
    /// Arguments, passed on unchanged
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    args: Vec<OsString>,
}

/// Runs the VirtualServer agent. Only its long-running process writes a log; the OCF actions report
/// to their caller instead.
fn run_virtual_server_agent(args: &[String]) -> Option<u8> {
    let call = balance::called_as(args)?;
    if matches!(call, balance::InvocationMode::Serve(_)) {
        daemon::start_log();
    }
    Some(balance::main(&call))
}

fn main() -> ExitCode {
    systole_daemon::capture_panics();
    let code = dispatch();
    systole_daemon::flush_log();
    code
}

fn dispatch() -> ExitCode {
    if let Some(code) = systole_host::process::launch_if_called() {
        return ExitCode::from(code);
    }
    let args: Vec<String> = std::env::args_os()
        .map(|arg| arg.to_string_lossy().into_owned())
        .collect();
    let entry_points = [
        systole_host::process::agent_script::called_as,
        systole_cli::cmd::pair::called_as,
        vip::called_as,
        run_virtual_server_agent,
        systole_host::balance::director::called_as,
        systole_host::keepalived::called_as,
        vrrp::called_as,
        systole_postgresql::called_as,
        cli::cmd::simulate::called_as,
        lab::dispatch,
        daemon::remote::called_as,
        sbd::run_if_invoked_as_sbd,
        cli::entry::called_as,
    ];
    if let Some(code) = entry_points
        .iter()
        .find_map(|entry_point| entry_point(&args))
    {
        return ExitCode::from(code);
    }
    let command =
        match cli::args::parse_grouped::<Systole>(&Vec::from_iter(std::env::args_os()), GROUPS) {
            Ok(systole) => systole.command,
            Err(error) => {
                let exit = cli::entry::report_usage_error(&error);
                return ExitCode::from(u8::try_from(exit.0).unwrap_or(1));
            }
        };
    match command {
        Command::Daemon(d) => daemon::run(&daemon::Options {
            dir: d.dir.dir,
            profile: d.profile,
            die_with_parent: d.die_with_parent,
        }),
        Command::Init(init) => daemon::init(&init),
        Command::Token(token) => daemon::token(&token),
        Command::Join(join) => daemon::join(&join),
        Command::Migrate(args) => systole_cli::cmd::migrate::main(&args),
        Command::Pair(pair) => cli::cmd::pair::main(&pair),
        Command::Remote(remote) => match remote.command {
            Some(RemoteCommand::Join(join)) => daemon::remote::join(&join),
            None => daemon::remote::run(&remote.options),
        },
        Command::ContinueAlone(args) => systole_daemon::continue_alone(&args),
        Command::SetAddress(args) => systole_daemon::set_address(&args),
        Command::CheckSettings(args) => systole_daemon::check_settings(&args),
        Command::Stop(stop) => daemon::stop(&stop),
        Command::Maintain(args) => daemon::maintain(&args),
        Command::Backup(backup) => daemon::backup(&backup),
        Command::Restore(restore) => daemon::restore(&restore),
        Command::Release(args) => daemon::release(&args),
        Command::ForceQuorum(args) => daemon::force_quorum(&args),
        Command::Sbd(tool) => ExitCode::from(sbd::run(&tool)),
        Command::Guard(dir) => daemon::guard_process(dir.dir.as_deref()),
        #[cfg(any(debug_assertions, feature = "simulation"))]
        Command::Lab(LabCommand::Sim(sim)) => daemon::simulation::lab(&sim),
        Command::Web(web) => {
            daemon::start_log();
            web::run(&web)
        }
        Command::Unit { remote, web } => daemon::unit(remote, web),
        Command::Completions { shell, program } => {
            cli::completions::print(shell, &program, Systole::command())
        }
        Command::Links { force, dir } => daemon::links(&dir, force),
        Command::Man { dir } => cli::man::run(&dir, Systole::command()),
        Command::Schemas { dir } => daemon::schemas(&dir),
        Command::Agent(rest) => {
            let name = rest
                .args
                .first()
                .map(|n| n.to_string_lossy().into_owned())
                .unwrap_or_default();
            let known = systole_cluster::agents::NATIVE.join(", ");
            eprintln!("systole agent: there is no agent `{name}`; built-in agents: {known}");
            ExitCode::from(5)
        }
        Command::Crm(_)
        | Command::Keepalived(_)
        | Command::Simulate(_)
        | Command::Demo(_)
        | Command::Lab(LabCommand::Chaos(_) | LabCommand::Calm(_) | LabCommand::Outages(_)) => {
            unreachable!("dispatched before argument parsing")
        }
    }
}
