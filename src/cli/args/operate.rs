//! Arguments of the commands that extend crmsh: previewing changes, and reviewing them afterwards.

use clap::{Args, Subcommand};

use crate::duration::parse_seconds;

/// Options for committing a change.
#[derive(Debug, Clone, Default, Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
pub struct CommitArgs {
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// Ask for confirmation even without a terminal (reads the answer from standard input)
    #[arg(long, conflicts_with = "yes")]
    pub ask: bool,
    /// Only show the planned actions, and the old and new values
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// With --dry-run, exit with 104 if something would change
    #[arg(long, requires = "dry_run")]
    pub exit_code: bool,
    /// Reject the change if it is risky, e.g. if it stops a service or fences a node
    #[arg(long)]
    pub safe: bool,
    /// Roll the change back after this time (5m, 90s, ...) unless crm configure confirm is run
    /// first
    #[arg(long, value_name = "TIME", value_parser = parse_seconds)]
    pub confirm_within: Option<u64>,
    /// Print the planned actions as JSON
    #[arg(long)]
    pub json: bool,
}

/// Preview and confirmation options for commands that declare that a node is powered off.
#[derive(Debug, Clone, Default, Args)]
pub struct ConfirmFencingArgs {
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// Ask for confirmation even without a terminal (reads the answer from standard input)
    #[arg(long, conflicts_with = "yes")]
    pub ask: bool,
    /// Only show the planned actions
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// `crm undo`.
#[derive(Debug, Args)]
#[command(
    after_help = "Run it again to roll back the next older change.\nNode membership and the state written by \
     agents and fence handlers are not rolled back.\nThe command first shows the planned actions; \
     on a terminal, it asks for confirmation.\n\nExamples:\n  crm undo\n  crm undo 17 --dry-run\n  \
     crm cib log                 lists all changes; crm cib rollback returns to any of them"
)]
pub struct UndoArgs {
    /// The change to undo, as shown by crm cib log; later changes stay (default: the last one)
    pub number: Option<u64>,
    /// Commit options
    #[command(flatten)]
    pub how: CommitArgs,
}

/// `crm apply`.
#[derive(Debug, Args)]
#[command(
    after_help = "The file holds the complete configuration, in crm shell syntax or as XML.\nObjects that \
         are not in it are deleted, except nodes and the state written by agents and fence \
         handlers.\nThe command first shows the planned actions; on a terminal, it asks for \
         confirmation.\n\nExamples:\n  crm apply -f cluster.crm\n  crm apply -f cluster.crm \
         --dry-run --json\n  crm apply -f cluster.xml --yes --safe --comment \"change 4711\"\n  \
         crm apply -f cluster.crm --confirm-within 5m"
)]
pub struct ApplyArgs {
    /// The file; - is standard input
    #[arg(short, long)]
    pub file: String,
    /// Store a parameter as a secret, with the content of this file; - is standard input
    #[arg(long, value_name = "RESOURCE.PARAMETER=FILE")]
    pub secret: Vec<String>,
    /// Commit options
    #[command(flatten)]
    pub how: CommitArgs,
}

/// Configuration history and shadow CIBs
#[derive(Debug, Subcommand)]
pub enum CibCommand {
    /// List configuration changes, newest last
    #[command(
        after_help = "Every node stores the latest 500 changes, and the complete configuration for the \
             latest 50 (at most 4 MiB).\n\nExamples:\n  crm cib log\n  crm cib log -n 3\n  crm \
             cib log --json"
    )]
    Log {
        /// Number of latest changes to show
        #[arg(short = 'n', long, default_value_t = 20)]
        last: usize,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show one change with its author, time and content
    #[command(
        after_help = "Examples:\n  crm cib show 17\n  crm cib show 17 --xml      the patch\n  crm cib show 17 --full     the whole configuration after it"
    )]
    Show {
        /// Change number, as shown by crm cib log
        number: u64,
        /// Print an XML patch; with --full, the whole configuration as XML
        #[arg(long)]
        xml: bool,
        /// Show the whole configuration as it was after the change
        #[arg(long)]
        full: bool,
        /// Print JSON
        #[arg(long, conflicts_with_all = ["xml", "full"])]
        json: bool,
    },
    /// Compare the configurations after two changes
    #[command(
        after_help = "Examples:\n  crm cib diff 12 17\n  crm cib diff 12            against the current \
             configuration\n  crm cib diff 12 17 --xml"
    )]
    Diff {
        /// First change number; omit it to compare the active shadow CIB with the cluster
        from: Option<u64>,
        /// Second change number (default: the current configuration)
        to: Option<u64>,
        /// Print an XML patch
        #[arg(long)]
        xml: bool,
    },
    /// Create a shadow CIB and switch to it
    #[command(
        after_help = "In the interactive shell, later commands use the shadow CIB until cib use.\nFor \
             other tools, set the environment variable CIB_shadow to its name.\n\nExamples:\n  \
             crm cib new test\n  crm cib new test empty"
    )]
    New {
        /// Name of the shadow CIB
        name: String,
        /// empty: start with an empty configuration; force: overwrite an existing shadow CIB
        words: Vec<String>,
    },
    /// Interactive: switch to a shadow CIB, or back to the cluster (live)
    #[command(after_help = "Examples (interactive):\n  cib use test\n  cib use live")]
    Use {
        /// Shadow CIB (default: the live cluster)
        name: Option<String>,
    },
    /// Apply the edits of a shadow CIB to the cluster; changes that others have made since stay
    #[command(after_help = "Example:\n  crm cib commit test")]
    Commit {
        /// Shadow CIB (default: the active one)
        name: Option<String>,
        /// Commit options
        #[command(flatten)]
        how: CommitArgs,
    },
    /// Reset a shadow CIB to the cluster's configuration
    #[command(after_help = "Example:\n  crm cib reset test")]
    Reset {
        /// Shadow CIB (default: the active one)
        name: Option<String>,
    },
    /// Delete shadow CIBs
    #[command(after_help = "Example:\n  crm cib delete test")]
    Delete {
        /// Names of the shadow CIBs
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// List shadow CIBs
    #[command(after_help = "Example:\n  crm cib list")]
    List,
    /// Create a shadow CIB from a scheduler input or a file
    #[command(
        after_help = "Examples:\n  crm cib import 7\n  crm cib import /tmp/pe-warn-3.bz2 fault"
    )]
    Import {
        /// A transition number, as listed by crm history, or a file
        input: String,
        /// Name of the shadow CIB
        name: Option<String>,
    },
    /// Restore the configuration as it was after a given change, keeping the current node list
    #[command(
        after_help = "Node membership and the state written by agents and fence handlers are not rolled \
             back.\nThe command first shows the planned actions; on a terminal, it asks for \
             confirmation.\n\nExamples:\n  crm cib rollback 12\n  crm cib rollback 12 \
             --dry-run\n  crm cib rollback 12 --yes --confirm-within 5m"
    )]
    Rollback {
        /// Change number, as shown by crm cib log
        number: u64,
        /// Commit options
        #[command(flatten)]
        how: CommitArgs,
    },
    /// Roll back the last configuration change; same as crm undo
    Undo(UndoArgs),
}

/// `crm drill`.
#[derive(Debug, Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
#[command(
    after_help = "Each failure is simulated on a copy of the live state.\nThe report shows which services \
     survive, move or are lost and why, and the remaining capacity.\nThe exit code is 113 if a \
     service would be lost.\n\nWith --really, the node is put in standby until the cluster is \
     idle, then brought online; with --fence, it is fenced.\nThe measured times are compared with \
     the expected ones.\nIf a service would be lost, --force is required.\n\nExamples:\n  crm \
     drill --node n1\n  crm drill --all-single-failures --json\n  crm drill --site a\n  crm drill \
     --by rack --site r7\n  crm drill --node n1 --really\n  crm -F drill --node n1 --really \
     --fence"
)]
pub struct DrillArgs {
    /// Simulate the failure of this node
    #[arg(long, group = "failure")]
    pub node: Option<String>,
    /// Simulate the failure of each online node in turn
    #[arg(long, group = "failure")]
    pub all_single_failures: bool,
    /// Simulate the failure of all nodes of this site
    #[arg(long, group = "failure")]
    pub site: Option<String>,
    /// The node attribute that names the site
    #[arg(
        long,
        value_name = "ATTRIBUTE",
        default_value = "site",
        requires = "site"
    )]
    pub by: String,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// Run the drill on the live cluster: drain the node and measure the times
    #[arg(long, requires = "node")]
    pub really: bool,
    /// With --really: fence the node instead of draining it
    #[arg(long, requires = "really")]
    pub fence: bool,
    /// With --really: leave the node in standby afterwards
    #[arg(long, requires = "really")]
    pub keep: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// Ask for confirmation even without a terminal
    #[arg(long, conflicts_with = "yes")]
    pub ask: bool,
}

/// `crm doctor`.
#[derive(Debug, Args)]
#[command(
    after_help = "Each finding gives the problem, its impact and the command that fixes it.\nThe exit code \
         is 0 without findings, 1 with warnings, and 2 if a finding can cause a service \
         outage.\n\nExamples:\n  crm doctor\n  crm doctor --json\n  crm -c cib.xml doctor"
)]
pub struct DoctorArgs {
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
