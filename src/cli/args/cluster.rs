//! Arguments of `crm cluster`: cluster-wide operations, membership and addresses.

use clap::Subcommand;

use super::{ConfirmFencingArgs, ForwardedArgs};

/// Cluster: create, join, leave
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show members, leader, quorum and network paths
    #[command(after_help = "Examples:\n  crm cluster status\n  crm cluster status --json")]
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Create a cluster on this host; `systole init --help` lists the options
    #[command(after_help = "Example:\n  crm cluster init --name host1 --address 192.0.2.11")]
    Init(ForwardedArgs),
    /// Join this host to a cluster; `systole join --help` lists the options
    #[command(
        alias = "add",
        after_help = "Example:\n  crm cluster join --name host2 --address 192.0.2.12 TOKEN"
    )]
    Join(ForwardedArgs),
    /// Print a join token for one host
    #[command(after_help = "Example:\n  crm cluster token")]
    Token(ForwardedArgs),
    /// Remove a node from the cluster
    #[command(alias = "delete", after_help = "Example:\n  crm cluster remove node3")]
    Remove {
        /// The node
        node: String,
        /// Preview and confirmation options
        #[command(flatten)]
        how: ConfirmFencingArgs,
    },
    /// Change the role of a node
    #[command(after_help = "Example:\n  crm cluster role node3 witness")]
    Role {
        /// The node
        node: String,
        /// Its new role, which the cluster then never changes; or auto, to let the cluster make it a
        /// voter or a learner
        #[arg(value_parser = ["auto", "voter", "learner", "witness"])]
        role: String,
    },
    /// Change the addresses of a node: one per network, the preferred one first
    #[command(
        name = "set-address",
        after_help = "The node listens on the new addresses immediately, without a restart, and on the old \
             ones for another 30 seconds.\n\nExamples:\n  crm cluster set-address node1 \
             192.0.2.11 198.51.100.11\n  crm cluster set-address node1 192.0.2.11:5405"
    )]
    SetAddress {
        /// The node
        node: String,
        /// All addresses of the node from now on, each as ADDRESS[:PORT]
        #[arg(required = true)]
        addresses: Vec<String>,
        /// Proceed even if the node cannot be reached to verify the addresses
        #[arg(long)]
        force: bool,
    },
    /// Replace the key and certificate of a running node; the old ones are rejected afterwards
    #[command(
        name = "rotate-certificate",
        after_help = "Nodes also rotate their certificates automatically when a third of the lifetime \
             remains (option certificate-days).\n\nExamples:\n  crm cluster rotate-certificate\n  \
             crm cluster rotate-certificate node2\n  crm cluster rotate-certificate --all\n  crm \
             cluster rotate-certificate --authority"
    )]
    RotateCertificate {
        /// Node (default: this node)
        node: Option<String>,
        /// Rotate on all nodes, one at a time
        #[arg(long, conflicts_with = "node")]
        all: bool,
        /// Replace the cluster CA and the certificates of all nodes
        #[arg(long, conflicts_with_all = ["node", "all"])]
        authority: bool,
    },
    /// Let one of two nodes continue alone after fencing the other (no witness needed)
    #[command(
        name = "two-node",
        after_help = "Examples:\n  crm cluster two-node on\n  crm cluster two-node off"
    )]
    TwoNode {
        /// On or off
        #[arg(value_parser = ["on", "off"])]
        mode: String,
    },
    /// Confirm that the peer in a two-node cluster is powered off and has not run the cluster alone
    #[command(
        name = "confirm-off",
        after_help = "Example:\n  crm cluster confirm-off node2"
    )]
    ConfirmOff {
        /// The node
        node: String,
        /// Preview and confirmation options
        #[command(flatten)]
        how: ConfirmFencingArgs,
    },
    /// Transfer leadership to another node
    #[command(
        name = "step-down",
        after_help = "Examples:\n  crm cluster step-down\n  crm cluster step-down node2"
    )]
    StepDown {
        /// The new leader (default: chosen by the cluster)
        node: Option<String>,
    },
    /// Stop the daemon on this node; the same as `StopNodes` without options
    #[command(skip)]
    Stop,
    /// Stop the daemon on this node, after moving its resources away
    #[command(
        name = "stop",
        after_help = "Examples:\n  crm cluster stop\n  crm cluster stop --all"
    )]
    StopNodes {
        /// Stop all resources where they run, then the daemons of all nodes; resume with crm
        /// cluster start --all
        #[arg(long)]
        all: bool,
    },
    /// List configuration changes with author, time and tool
    #[command(after_help = "Example:\n  crm cluster log -n 5")]
    Log {
        /// Number of changes to show
        #[arg(short = 'n', long, default_value_t = 20)]
        last: usize,
    },
    /// Show one configuration change
    #[command(after_help = "Example:\n  crm cluster show 17")]
    Show {
        /// Change number, as shown by crm cluster log
        number: u64,
    },
    /// Wait until the cluster is idle
    #[command(
        alias = "wait_for_startup",
        after_help = "Example:\n  crm cluster wait 30"
    )]
    Wait {
        /// Timeout in seconds
        #[arg(default_value_t = 60)]
        seconds: u64,
    },
    /// Check the cluster for latent problems; same as crm doctor
    #[command(after_help = "Example:\n  crm cluster health")]
    Health,
    /// With --all: start resources after `crm cluster stop --all`, once every daemon is running
    #[command(after_help = "Example:\n  crm cluster start --all")]
    Start(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Restart(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Enable(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Disable(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Copy(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Diff(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Run(ForwardedArgs),
    /// Rename the cluster, or a node that runs no resources
    #[command(
        after_help = "Examples:\n  crm cluster rename shop\n  crm cluster rename --node node3 db3"
    )]
    Rename(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true, name = "crash_test")]
    CrashTest(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(
        hide = true,
        name = "geo_init",
        alias = "geo_join",
        alias = "geo_init_arbitrator"
    )]
    Geo(ForwardedArgs),
}
