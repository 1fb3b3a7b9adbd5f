//! Arguments of the commands for migrating from Pacemaker or keepalived.

use clap::Args;

use crate::import::ImportFormat;

use super::CommitArgs;

/// `crm import`.
#[derive(Debug, Args)]
#[command(
    after_help = "Reads CIBs (including older schemas and pe-input-N.bz2), crm shell files, corosync.conf \
         and keepalived.conf.\nNotes explain how each line was converted, or what to use \
         instead.\n\nWithout --apply, nothing is changed: the configuration is printed in crm \
         shell syntax, with the notes as comments.\nReview and correct it, then load it with crm \
         configure load update FILE.\n\nNODE=FILE assigns a keepalived.conf to a node; without \
         NODE, the node is taken from its router_id or its @ lines.\nWith --mixed, the cluster \
         runs VRRP with hosts that still run keepalived. Import again without it once the \
         last\nhost has joined; that interrupts the addresses briefly.\n\nExamples:\n  crm import \
         /etc/corosync/corosync.conf /var/lib/pacemaker/cib/cib.xml\n  crm import \
         lb1=keepalived-lb1.conf lb2=keepalived-lb2.conf > cluster.crm\n  crm import --mixed \
         lb1=keepalived-lb1.conf lb2=keepalived-lb2.conf --apply\n  crm import keepalived.conf \
         --apply --dry-run\n  crm import cib.xml --apply --safe\n  crm import pe-input-12.bz2 \
         --json | jq '.notes[] | select(.verdict == \"no equivalent\")'"
)]
pub struct ImportArgs {
    /// Files to read; - is standard input
    #[arg(required = true, value_name = "[NODE=]FILE")]
    pub files: Vec<String>,
    /// File type, if it cannot be detected from the content
    #[arg(long, value_enum)]
    pub kind: Option<ImportFormat>,
    /// Use VRRP while some of these hosts still run keepalived
    #[arg(long)]
    pub mixed: bool,
    /// Show the planned actions, then load the result into the cluster
    #[arg(long)]
    pub apply: bool,
    /// Print the configuration without notes
    #[arg(short, long)]
    pub quiet: bool,
    /// Commit options
    #[command(flatten)]
    pub how: CommitArgs,
}

/// `crm watch`.
#[derive(Debug, Args)]
#[command(
    after_help = "Runs alongside Pacemaker without changing anything: it reads the CIB and computes its \
         own transition.\nIt compares the result with that of Pacemaker's crm_simulate for the \
         same CIB.\nIf crm_simulate is not installed, it compares with the cluster's next \
         actions.\nEach difference is reported when it appears and when it is resolved.\n\nWith \
         --once, the exit code is 0 if the decisions match and 1 if they differ.\nIt is 2 if all \
         differences are due to known changes between Pacemaker 2.1 and 3.0.\n\nExamples:\n  \
         systole watch\n  systole watch --once --scores\n  systole watch --file /tmp/cib.xml \
         --interval 10\n  systole watch --folder /var/lib/pacemaker/pengine --once --json\n  \
         systole watch --command '/usr/sbin/cibadmin --query --local'"
)]
pub struct WatchArgs {
    /// Poll this file for the CIB
    #[arg(long, group = "source", value_name = "CIB")]
    pub file: Option<std::path::PathBuf>,
    /// Read the saved inputs (pe-input-N.bz2, cib.xml) in this directory, oldest first; then wait
    /// for new files
    #[arg(long, group = "source", value_name = "DIR")]
    pub folder: Option<std::path::PathBuf>,
    /// Run this command to get the CIB
    #[arg(
        long,
        group = "source",
        value_name = "COMMAND",
        default_value = "/usr/sbin/cibadmin --query"
    )]
    pub command: String,
    /// Path of Pacemaker's crm_simulate (default: /usr/sbin/crm_simulate, if it is Pacemaker's)
    #[arg(long, value_name = "PROGRAM", conflicts_with = "no_peer")]
    pub peer: Option<std::path::PathBuf>,
    /// Compare with the cluster's next actions, even if crm_simulate is installed
    #[arg(long)]
    pub no_peer: bool,
    /// Also compare placement scores
    #[arg(long)]
    pub scores: bool,
    /// Compare once (with --folder: each existing file); the exit code shows whether decisions
    /// differ
    #[arg(long)]
    pub once: bool,
    /// Polling interval in seconds
    #[arg(short, long, default_value_t = 5.0)]
    pub interval: f64,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}
