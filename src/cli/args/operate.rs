//! What operators have beside the crm shell's own words: changes looked at before they are made, and after.

use clap::{Args, Subcommand};

/// How a change is committed.
#[derive(Debug, Clone, Default, Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
pub struct Committing {
    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,
    /// Ask even without a terminal (the answer is read from standard input)
    #[arg(long, conflicts_with = "yes")]
    pub ask: bool,
    /// Only show what would be done
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Refuse the change if it has a risk: a service lost, a node fenced, ...
    #[arg(long)]
    pub safe: bool,
    /// Undo the change after this time (5m, 90s, ...), unless crm configure confirm comes first
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub confirm_within: Option<u64>,
    /// Show what will be done as JSON
    #[arg(long)]
    pub json: bool,
}

/// What happens before somebody's word about a machine is passed on.
#[derive(Debug, Clone, Default, Args)]
pub struct Vouching {
    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,
    /// Ask even without a terminal (the answer is read from standard input)
    #[arg(long, conflicts_with = "yes")]
    pub ask: bool,
    /// Only show what would be done
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// A time of at least a second, with a unit or as ISO 8601 writes it.
pub(crate) fn seconds(text: &str) -> Result<u64, String> {
    let iso = crate::terms::Duration::parse(text).map(|it| it.approximate_seconds());
    let plain = || {
        let ms = crate::terms::span::parse_ms(text).ok()?;
        i64::try_from(ms / 1000).ok()
    };
    let seconds = iso.or_else(plain).filter(|seconds| *seconds > 0);
    seconds
        .and_then(|seconds| u64::try_from(seconds).ok())
        .ok_or_else(|| format!("{text:?} is no time: write for example 90s, 5m, 2h or PT1H"))
}

/// `crm undo`.
#[derive(Debug, Args)]
#[command(after_help = "Said again, it takes back the change before that one.\n\
        Nodes that joined or left since stay as they are, and so does what agents and fence handlers wrote.\n\
        The command first shows what will be done; at a terminal, it asks.\n\n\
        Examples:\n  crm undo\n  crm undo --dry-run\n  crm cib log                 all changes; crm cib rollback returns to any of them")]
pub struct Undo {
    /// How it is committed
    #[command(flatten)]
    pub how: Committing,
}

/// `crm apply`.
#[derive(Debug, Args)]
#[command(
    after_help = "The file holds the whole configuration, in the crm shell's language or as XML.\n\
        What it does not name is deleted, except nodes and what agents and fence handlers wrote.\n\
        The command first shows what will be done; at a terminal, it asks.\n\n\
        Examples:\n  crm apply -f cluster.crm\n  crm apply -f cluster.crm --dry-run --json\n  \
        crm apply -f cluster.xml --yes --safe --comment \"change 4711\"\n  crm apply -f cluster.crm --confirm-within 5m"
)]
pub struct Apply {
    /// The file; - is standard input
    #[arg(short, long)]
    pub file: String,
    /// How it is committed
    #[command(flatten)]
    pub how: Committing,
}

/// Earlier versions of the configuration, and copies to try things on
#[derive(Debug, Subcommand)]
pub enum Cib {
    /// List changes of the configuration, the newest last
    #[command(
        after_help = "Every node keeps the newest 500 changes, and for the newest 50 (at most 4 MiB) the whole configuration.\n\n\
        Examples:\n  crm cib log\n  crm cib log -n 3\n  crm cib log --json"
    )]
    Log {
        /// How many to show, the newest ones
        #[arg(short = 'n', long, default_value_t = 20)]
        last: usize,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show one change: who, when, what
    #[command(
        after_help = "Examples:\n  crm cib show 17\n  crm cib show 17 --xml      the patch\n  crm cib show 17 --full     the whole configuration after it"
    )]
    Show {
        /// Number of the change, as crm cib log shows it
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
    /// Show what differs between the configurations after two changes
    #[command(
        after_help = "Examples:\n  crm cib diff 12 17\n  crm cib diff 12            against what is in force\n  crm cib diff 12 17 --xml"
    )]
    Diff {
        /// Number of the first change; without it, compare the copy in use with the cluster
        from: Option<u64>,
        /// Number of the second change; without it, compare with the present configuration
        to: Option<u64>,
        /// Print an XML patch
        #[arg(long)]
        xml: bool,
    },
    /// Make a copy of the configuration, and work on it
    #[command(
        after_help = "At a prompt, later commands work on the copy, until cib use.\n\
        For other tools, name the copy in the environment variable CIB_shadow.\n\n\
        Examples:\n  crm cib new test\n  crm cib new test empty"
    )]
    New {
        /// Name of the copy
        name: String,
        /// empty: begin with nothing; force: replace a copy that has this name
        words: Vec<String>,
    },
    /// At a prompt: work on a copy, or on the cluster (live) again
    #[command(after_help = "Examples (at a prompt):\n  cib use test\n  cib use live")]
    Use {
        /// Copy to work on; without it, the cluster
        name: Option<String>,
    },
    /// Replace the cluster's configuration with that of a copy
    #[command(after_help = "Example:\n  crm cib commit test")]
    Commit {
        /// Copy; without it, the one in use
        name: Option<String>,
    },
    /// Make a copy anew from the cluster's configuration
    #[command(after_help = "Example:\n  crm cib reset test")]
    Reset {
        /// Copy; without it, the one in use
        name: Option<String>,
    },
    /// Delete copies
    #[command(after_help = "Example:\n  crm cib delete test")]
    Delete {
        /// The copies
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// List all copies
    #[command(after_help = "Example:\n  crm cib list")]
    List,
    /// Make a copy from what a transition began with, or from a file
    #[command(
        after_help = "Examples:\n  crm cib import 7\n  crm cib import /tmp/pe-warn-3.bz2 fault"
    )]
    Import {
        /// Number of a transition, as crm history lists them, or a file
        input: String,
        /// The name of the copy
        name: Option<String>,
    },
    /// Go back to the configuration as it was after a change; the list of nodes stays
    #[command(
        after_help = "Nodes that joined or left since stay as they are, and so does what agents and fence handlers wrote.\n\
        The command first shows what will be done; at a terminal, it asks.\n\n\
        Examples:\n  crm cib rollback 12\n  crm cib rollback 12 --dry-run\n  crm cib rollback 12 --yes --confirm-within 5m"
    )]
    Rollback {
        /// Number of that change, as crm cib log shows it
        number: u64,
        /// How it is committed
        #[command(flatten)]
        how: Committing,
    },
    /// Take back the last change of the configuration; the same as crm undo
    Undo(Undo),
}

/// `crm drill`.
#[derive(Debug, Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
#[command(after_help = "Each failure is tried on a copy of the live state.\n\
        You see what survives, what moves where, what is lost and why, and which capacity is left.\n\
        The exit code is 113 when a service would be lost.\n\n\
        With --really, the node goes into standby until all has settled, and online again; with --fence, it is fenced.\n\
        The times measured are compared with those expected.\n\
        If a service would be lost, nothing is done without --force.\n\n\
        Examples:\n  crm drill --node n1\n  crm drill --all-single-failures --json\n  crm drill --site a\n  \
        crm drill --by rack --site r7\n  crm drill --node n1 --really\n  crm -F drill --node n1 --really --fence")]
pub struct Drill {
    /// Let this node fail
    #[arg(long, group = "failure")]
    pub node: Option<String>,
    /// Let each node that is online fail, one at a time
    #[arg(long, group = "failure")]
    pub all_single_failures: bool,
    /// Let all nodes of this site fail together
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
    /// Try it for real: empty the node, and measure
    #[arg(long, requires = "node")]
    pub really: bool,
    /// With --really: fence it instead of emptying it
    #[arg(long, requires = "really")]
    pub fence: bool,
    /// With --really: leave it in standby afterwards
    #[arg(long, requires = "really")]
    pub keep: bool,
    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,
    /// Ask even without a terminal
    #[arg(long, conflicts_with = "yes")]
    pub ask: bool,
}

/// `crm doctor`.
#[derive(Debug, Args)]
#[command(
    after_help = "Each finding says what is wrong, why it matters, and what to type.\n\
        The exit code is 0 without findings, 1 with warnings, 2 when something can cost a service.\n\n\
        Examples:\n  crm doctor\n  crm doctor --json\n  crm -c cib.xml doctor"
)]
pub struct Doctor {
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
