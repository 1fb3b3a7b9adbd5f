//! Command-line argument types. Help and completion are generated from the same definitions.

#![allow(
    rustdoc::broken_intra_doc_links,
    reason = "help texts put optional arguments in brackets"
)]

use clap::{Args, Parser, Subcommand, ValueEnum};

mod cluster;
mod configure;
mod crmsh;
mod crmsh_forms;
mod groups;
mod lazy;
mod migration;
mod operate;
mod service;

pub use cluster::ClusterCommand;
pub use configure::{ConfigureCommand, DefinitionArgs};
pub use crmsh::{
    HistoryArgs, HistoryCommand, MaintenanceCommand, RaCommand, SecretArgs, SiteCommand, TraceArgs,
};
pub(crate) use crmsh_forms::rewrite_crmsh_forms;
pub use groups::{CommandGroups, parse_grouped};
pub use lazy::LazySubcommand;
pub use migration::{ImportArgs, WatchArgs};
pub use operate::{
    ApplyArgs, CibCommand, CommitArgs, ConfirmFencingArgs, DoctorArgs, DrillArgs, UndoArgs,
};
pub use service::{ServiceArgs, ServiceCommand};

/// The groups of `crm --help`.
pub(crate) const CRM_GROUPS: &CommandGroups = &[
    (
        "Everyday commands",
        &["status", "service", "resource", "node", "maintenance"],
    ),
    (
        "Configuration commands",
        &["configure", "apply", "undo", "verify", "cib", "ra"],
    ),
    (
        "Troubleshooting commands",
        &["doctor", "explain", "drill", "history", "report"],
    ),
    ("Migration commands", &["import", "watch"]),
];

/// The crm shell.
#[derive(Debug, Parser)]
#[command(
    name = "crm",
    version,
    about = "Shows and changes the cluster using crm shell syntax",
    disable_help_subcommand = true,
    infer_subcommands = true,
    after_help = "Without a command, opens an interactive shell with completion and \
         history.\n\nExamples:\n  crm status\n  crm service add web --unit nginx.service --ip 192.0.2.100/24\n  \
         crm configure primitive vip ocf:systole:IPaddr2 \
         params ip=10.0.0.10 op monitor interval=10s\n  crm configure load update web.crm\n  crm \
         resource move vip node2\n  crm explain vip"
)]
pub struct CrmArgs {
    /// Proceed despite warnings or failed safety checks
    #[arg(short = 'F', long, global = true)]
    pub force: bool,
    /// Wait until all resulting actions have completed
    #[arg(short = 'w', long, global = true)]
    pub wait: bool,
    /// Reason for the change, recorded in the history (crm cib log)
    #[arg(long, value_name = "TEXT", global = true)]
    pub comment: Option<String>,
    /// Read commands from a file; - is standard input
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: Option<String>,
    /// Use this shadow CIB (crm cib list) or CIB file instead of the cluster; defaults to CIB_file,
    /// if set
    #[arg(short = 'c', long, value_name = "CIB", global = true)]
    pub cib: Option<String>,
    /// Colours of error messages; uppercase has no effect
    #[arg(short = 'D', long, value_name = "HOW", value_parser = ["plain", "color", "color-always", "uppercase"])]
    pub display: Option<String>,
    /// Answer no to all prompts
    #[arg(short = 'n', long)]
    pub no: bool,
    /// crmsh debugging option; ignored
    #[arg(short = 'd', long, hide = true)]
    pub debug: bool,
    /// crmsh testing option; ignored
    #[arg(short = 'R', long, hide = true)]
    pub regression_tests: bool,
    /// The command to run
    #[command(subcommand)]
    pub level: Option<ShellLevel>,
}

/// Shows and changes the cluster. `help COMMAND` shows details, Tab completes, `up` leaves a level,
/// `quit` exits.
#[derive(Debug, Parser)]
#[command(
    name = "crm",
    no_binary_name = true,
    disable_help_subcommand = true,
    infer_subcommands = true,
    disable_version_flag = true
)]
pub struct ShellLine {
    /// Proceed despite warnings
    #[arg(short = 'F', long, global = true)]
    pub force: bool,
    /// Wait until the cluster is idle again
    #[arg(short = 'w', long, global = true)]
    pub wait: bool,
    /// Reason for the change, recorded in the history (crm cib log)
    #[arg(long, value_name = "TEXT", global = true)]
    pub comment: Option<String>,
    /// The command to run
    #[command(subcommand)]
    pub level: ShellLevel,
}

/// The levels of the shell.
#[derive(Debug, Subcommand)]
pub enum ShellLevel {
    /// Show the status of nodes and resources, and any problems
    Status(StatusArgs),
    /// Services: make units and addresses highly available
    #[command(
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm service add shop --unit shop.service --ip 192.0.2.100/24\n  crm service list"
    )]
    Service {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<ServiceCommand>>,
    },
    /// Show and change the configuration
    #[command(
        subcommand_required = false,
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm configure show\n  crm configure primitive vip ocf:systole:IPaddr2 params ip=10.0.0.10\n  crm configure load update web.crm"
    )]
    Configure {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<ConfigureCommand>>,
    },
    /// Resources: start, stop, move, clean up
    #[command(
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm resource status\n  crm resource move vip node2\n  crm resource cleanup vip"
    )]
    Resource {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<ResourceCommand>>,
    },
    /// Nodes: standby, maintenance, attributes, fencing
    #[command(
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm node show\n  crm -w node standby node1\n  crm node online node1"
    )]
    Node {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<NodeCommand>>,
    },
    /// Cluster: create, join, leave
    #[command(
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm cluster status\n  crm cluster log"
    )]
    Cluster {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<ClusterCommand>>,
    },
    /// Configuration history and shadow CIBs
    #[command(
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm cib log\n  crm cib show 17\n  crm cib diff 12 17\n  crm cib rollback 12"
    )]
    Cib {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<CibCommand>>,
    },
    /// Undo a configuration change
    Undo(UndoArgs),
    /// Replace the configuration with the contents of a file
    Apply(ApplyArgs),
    /// Convert Pacemaker, Corosync or keepalived configuration files
    Import(ImportArgs),
    /// Watch a Pacemaker cluster and report where Systole would decide differently
    Watch(WatchArgs),
    /// Show which services survive a node failure
    Drill(DrillArgs),
    /// Check the cluster for latent problems
    Doctor(DoctorArgs),
    /// Explain where a resource runs, the state of a node, or the actions of a plan
    Explain(ExplainArgs),
    /// Show the transitions that this node ran as DC, and their actions
    History(HistoryArgs),
    /// Agents: list them, and show their descriptions and parameters
    #[command(
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm ra list ocf heartbeat\n  crm ra info IPaddr2"
    )]
    Ra {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<RaCommand>>,
    },
    /// Maintenance: temporarily stop managing one or all resources
    #[command(
        disable_help_subcommand = true,
        after_help = "Examples:\n  crm maintenance on\n  crm maintenance off vip"
    )]
    Maintenance {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<MaintenanceCommand>>,
    },
    /// Tickets: control which site may run which resources
    #[command(
        disable_help_subcommand = true,
        after_help = "Example:\n  crm site ticket show ticketA"
    )]
    Site {
        /// The subcommand; omit it to enter this level
        #[command(subcommand)]
        command: Option<LazySubcommand<SiteCommand>>,
    },
    /// Check the configuration, or a file, for errors
    #[command(
        after_help = "Examples:\n  crm verify\n  crm verify cluster.crm      needs no cluster"
    )]
    Verify {
        /// A complete configuration in crm shell syntax or XML; - is standard input
        file: Option<String>,
    },
    /// Collect logs, configuration and state from all nodes in one archive
    #[command(
        after_help = "crm report -f TIME [-t TIME] [OPTIONS] [DEST]\n\nGive -f a time before the problem \
             began. crm_report --help lists all options.\n\nExample:\n  crm report -f \
             \"2026-11-27 10:00\" fault"
    )]
    Report(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Assist(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Cibstatus(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Corosync(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Options(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Script(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Template(ForwardedArgs),
}

/// `crm status`.
#[derive(Debug, Args, Default)]
#[command(
    after_help = "Examples:\n  crm status\n  crm status --live\n  crm status --json | jq .resources"
)]
pub struct StatusArgs {
    /// Show the status once (the default without --live)
    #[arg(short = '1', long)]
    pub once: bool,
    /// Keep running and show every change; press q to quit
    #[arg(short, long, conflicts_with = "once")]
    pub live: bool,
    /// With --live: refresh interval in seconds
    #[arg(short, long, default_value_t = 1.0)]
    pub interval: f64,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// Print XML, as crm_mon does
    #[arg(long, conflicts_with = "json")]
    pub xml: bool,
    /// Include inactive resources
    #[arg(short = 'r', long)]
    pub inactive: bool,
    /// Group resources by node
    #[arg(short = 'n', long)]
    pub by_node: bool,
    /// Show all details
    #[arg(short = 'R', long)]
    pub detail: bool,
    /// Show node attributes
    #[arg(short = 'A', long)]
    pub attributes: bool,
    /// What to show, as crmsh keywords
    #[arg(value_enum)]
    pub what: Vec<StatusKeyword>,
}

/// Keywords accepted by `status`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum StatusKeyword {
    /// Everything
    Full,
    /// Group resources by node
    Bynode,
    /// Include inactive resources
    Inactive,
    /// As XML
    Xml,
    /// Operations of each resource
    Ops,
    /// Operations with start times and durations
    Timing,
    /// Fail counts
    Failcounts,
    /// Tickets
    Tickets,
    /// Show all details
    Detail,
    /// Number of primitives per agent
    Brief,
    /// Omit the summary header
    Noheaders,
    /// As HTML
    Html,
    /// In one line, for monitoring
    Simple,
    /// Ignored; the shell writes no debug log
    Verbose,
    /// Default output
    Quiet,
}

/// Resources: start, stop, move, clean up
#[derive(Debug, Subcommand)]
pub enum ResourceCommand {
    /// Show where resources run
    #[command(
        alias = "show",
        alias = "list",
        alias = "locate",
        after_help = "Examples:\n  crm resource status\n  crm resource status vip --json"
    )]
    Status {
        /// Resources to show (default: all)
        ids: Vec<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Start resources
    #[command(after_help = "Example:\n  crm -w resource start vip")]
    Start {
        /// Resources
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Stop resources, and keep them stopped
    #[command(after_help = "Example:\n  crm -w resource stop vip")]
    Stop {
        /// Resources
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Stop resources, wait, and start them again; a clone one instance at a time
    #[command(after_help = "Example:\n  crm resource restart web\n\n\
        The promoted instance of a clone is last. Each instance must be healthy, and a replica\n\
        must have caught up, before the next one stops. The first failure ends the restart.")]
    Restart {
        /// Resources
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Promote instances of a clone
    #[command(after_help = "Example:\n  crm resource promote db-clone")]
    Promote {
        /// The promotable clone
        id: String,
    },
    /// Demote instances of a clone
    #[command(after_help = "Example:\n  crm resource demote db-clone")]
    Demote {
        /// The promotable clone
        id: String,
    },
    /// Move a resource to another node
    #[command(
        alias = "migrate",
        after_help = "Creates the constraint cli-prefer-RESOURCE (without NODE: \
             cli-ban-RESOURCE-on-NODE).\nIt is removed by `crm resource clear`, or automatically \
             when it expires.\nThe cluster option move-lifetime sets the default \
             lifetime.\n\nExamples:\n  crm resource move vip node2\n  crm resource move vip node2 \
             for 30m\n  crm resource move vip node2 PT1H\n  crm resource move vip node2 forever"
    )]
    Move {
        /// The resource
        id: String,
        /// [NODE] [for TIME|PT30M|forever] [force]
        words: Vec<String>,
        /// Refuse if a service could not continue elsewhere
        #[arg(long)]
        safe: bool,
    },
    /// Keep a resource off a node
    #[command(
        after_help = "Examples:\n  crm resource ban vip node1\n  crm resource ban vip node1 for 2h"
    )]
    Ban {
        /// The resource
        id: String,
        /// [NODE] [for TIME|PT30M|forever] [force]
        words: Vec<String>,
        /// Refuse if a service could not continue elsewhere
        #[arg(long)]
        safe: bool,
    },
    /// Remove the constraints created by move and ban
    #[command(
        alias = "unmove",
        alias = "unmigrate",
        alias = "unban",
        after_help = "Examples:\n  crm resource clear vip\n  crm resource clear vip node1"
    )]
    Clear {
        /// The resource
        id: String,
        /// Remove only the constraints for this node
        node: Option<String>,
    },
    /// Clear failures and probe the failed resources again
    #[command(after_help = "Examples:\n  crm resource cleanup\n  crm resource cleanup vip node1")]
    Cleanup {
        /// Resource (default: all)
        id: Option<String>,
        /// Node (default: all)
        node: Option<String>,
    },
    /// Clear the recorded state of resources and probe them again on all nodes
    #[command(alias = "reprobe", after_help = "Example:\n  crm resource refresh vip")]
    Refresh {
        /// Resource (default: all)
        id: Option<String>,
        /// Node (default: all)
        node: Option<String>,
    },
    /// Let the cluster manage a resource again
    #[command(after_help = "Example:\n  crm resource manage vip")]
    Manage {
        /// The resource
        id: String,
    },
    /// Stop managing a resource: the cluster does not start, stop or recover it
    #[command(after_help = "Example:\n  crm resource unmanage vip")]
    Unmanage {
        /// The resource
        id: String,
    },
    /// Turn maintenance of a resource on or off
    #[command(after_help = "Example:\n  crm resource maintenance vip on")]
    Maintenance {
        /// The resource
        id: String,
        /// on or off
        #[arg(value_parser = ["on", "off", "true", "false"], default_value = "on")]
        value: String,
    },
    /// Show the constraints on a resource
    #[command(after_help = "Example:\n  crm resource constraints vip")]
    Constraints {
        /// The resource
        id: String,
    },
    /// Show, delete or set the fail count of a resource
    #[command(
        after_help = "Examples:\n  crm resource failcount vip show node1\n  crm resource failcount vip delete node1"
    )]
    Failcount {
        /// RESOURCE show|delete|set NODE [VALUE]
        #[arg(required = true)]
        words: Vec<String>,
    },
    /// Show, set or delete a parameter of a resource
    #[command(
        after_help = "Examples:\n  crm resource param vip show ip\n  crm resource param vip set ip 10.0.0.11\n  crm resource param vip delete nic"
    )]
    Param {
        /// RESOURCE show|set|delete NAME [VALUE]
        #[arg(required = true, num_args = 3..)]
        words: Vec<String>,
    },
    /// Show, set or delete a meta attribute of a resource
    #[command(
        after_help = "Examples:\n  crm resource meta vip set resource-stickiness 100\n  crm resource meta vip delete resource-stickiness"
    )]
    Meta {
        /// RESOURCE show|set|delete NAME [VALUE]
        #[arg(required = true, num_args = 3..)]
        words: Vec<String>,
    },
    /// Show, set or delete a utilization attribute of a resource
    #[command(after_help = "Example:\n  crm resource utilization db set memory 4096")]
    Utilization {
        /// RESOURCE show|set|delete NAME [VALUE]
        #[arg(required = true, num_args = 3..)]
        words: Vec<String>,
    },
    /// Show the operation history of resources
    #[command(
        after_help = "Examples:\n  crm resource operations\n  crm resource operations vip node1"
    )]
    Operations {
        /// Resource (default: all)
        id: Option<String>,
        /// Node (default: all)
        node: Option<String>,
    },
    /// Show the score of each node for each resource
    #[command(after_help = "Example:\n  crm resource scores")]
    Scores,
    /// Store a parameter value in a file readable only by root
    #[command(
        after_help = "The CIB then holds lrm:// in place of the value.\nAll members receive the file \
             before any resource is started with it; offline members receive it when they \
             rejoin.\nCopy it to remote nodes manually.\n\nExamples:\n  crm resource secret \
             fence1 set passwd s3cret\n  crm resource secret fence1 stash passwd\n  crm resource \
             secret fence1 check passwd"
    )]
    Secret(SecretArgs),
    /// Enable tracing for a resource's agent
    #[command(
        after_help = "Examples:\n  crm resource trace db monitor\n  crm resource trace db monitor 10s /var/log/trace"
    )]
    Trace(TraceArgs),
    /// Disable tracing for a resource's agent
    #[command(after_help = "Example:\n  crm resource untrace db")]
    Untrace(TraceArgs),
}

/// Nodes: standby, maintenance, attributes, fencing
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Show nodes with their attributes
    #[command(
        alias = "list",
        after_help = "Examples:\n  crm node show\n  crm node show node1 --json"
    )]
    Show {
        /// Node (default: all)
        node: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the state of nodes as XML
    #[command(after_help = "Example:\n  crm node status node1")]
    Status {
        /// Node (default: all)
        node: Option<String>,
    },
    /// Put a node in standby: move all resources off it
    #[command(
        after_help = "Examples:\n  crm -w node standby node1\n  crm node standby node1 reboot"
    )]
    Standby {
        /// [NODE...] [forever|reboot]; without NODE, this node
        words: Vec<String>,
        /// All cluster nodes
        #[arg(long)]
        all: bool,
        /// Refuse if a service could not continue elsewhere
        #[arg(long)]
        safe: bool,
    },
    /// Let a node run resources again
    #[command(after_help = "Examples:\n  crm node online node1\n  crm node online --all")]
    Online {
        /// Node (default: this node)
        node: Option<String>,
        /// All cluster nodes
        #[arg(long)]
        all: bool,
        /// Further nodes
        more: Vec<String>,
    },
    /// Put a node in maintenance: stop managing its resources
    #[command(after_help = "Example:\n  crm node maintenance node1")]
    Maintenance {
        /// Node (default: this node)
        node: Option<String>,
    },
    /// Take a node out of maintenance
    #[command(after_help = "Example:\n  crm node ready node1")]
    Ready {
        /// Node (default: this node)
        node: Option<String>,
    },
    /// Fence a node: reset it with a fence device
    #[command(after_help = "Example:\n  crm node fence node1")]
    Fence {
        /// The node
        node: String,
    },
    /// Confirm that a node is powered off, so that its resources are recovered elsewhere
    #[command(
        after_help = "On a terminal, first shows which resources will start where and asks for \
             confirmation.\n\nExamples:\n  crm node clearstate node1\n  crm node clearstate node1 \
             --dry-run"
    )]
    Clearstate {
        /// The node
        node: String,
        /// Preview and confirmation options
        #[command(flatten)]
        how: ConfirmFencingArgs,
    },
    /// Show, set or delete an attribute of a node
    #[command(
        after_help = "Examples:\n  crm node attribute node1 set rack a\n  crm node attribute node1 show rack\n  crm node attribute node1 delete rack"
    )]
    Attribute {
        /// NODE show|set|delete NAME [VALUE]
        #[arg(required = true, num_args = 3..)]
        words: Vec<String>,
    },
    /// Show, set or delete a utilization attribute of a node
    #[command(after_help = "Example:\n  crm node utilization node1 set memory 16384")]
    Utilization {
        /// NODE show|set|delete NAME [VALUE]
        #[arg(required = true, num_args = 3..)]
        words: Vec<String>,
    },
    /// Show, set or delete an attribute that lasts until the node restarts
    #[command(
        name = "status-attr",
        after_help = "Example:\n  crm node status-attr node1 set pingd 100"
    )]
    StatusAttr {
        /// NODE show|set|delete NAME [VALUE]
        #[arg(required = true, num_args = 3..)]
        words: Vec<String>,
    },
    /// Remove a node from the cluster
    #[command(after_help = "Example:\n  crm node delete node3")]
    Delete {
        /// The node
        node: String,
        /// Preview and confirmation options
        #[command(flatten)]
        how: ConfirmFencingArgs,
    },
    /// Show the host names of the cluster nodes
    #[command(after_help = "Example:\n  crm node server")]
    Server {
        /// Show only these nodes
        names: Vec<String>,
    },
}

/// Arguments passed through to another command.
#[derive(Debug, Args)]
pub struct ForwardedArgs {
    /// Arguments, as described below
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub words: Vec<String>,
}

/// `crm explain`.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crm explain vip                       why it is placed there, and what \
         would change that\n  crm explain vip --node node2          why it can or cannot run on \
         this node\n  crm explain vip --scores              its score on each node, and the \
         reasons\n  crm explain node node2                why it is fenced, in standby, ...; what \
         it can run\n  crm explain --transition              why each action of the current plan \
         is scheduled\n  crm explain --transition 7            the same for a saved transition \
         (see crm history)\n  crm explain --transition ./pe-warn-3.bz2\n  crm -c cib.xml explain \
         vip --json"
)]
pub struct ExplainArgs {
    /// A resource, or `node` followed by a node name
    #[arg(value_name = "RESOURCE|node NODE", num_args = 0..=2)]
    pub what: Vec<String>,
    /// Explain why the resource can, or can't, run on this node
    #[arg(short, long)]
    pub node: Option<String>,
    /// Explain each action of the current plan, or of a saved one (NUMBER, pe-warn-NUMBER or a
    /// file)
    #[arg(short, long, value_name = "NUMBER|FILE", num_args = 0..=1, default_missing_value = "")]
    pub transition: Option<String>,
    /// Show each resource's score on each node, and what contributes to it
    #[arg(short, long)]
    pub scores: bool,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// Parses a shell line into a command.
pub(crate) fn parse_line(words: &[String]) -> Result<ShellLine, clap::Error> {
    ShellLine::try_parse_from(rewrite_crmsh_forms(words)?)
}
