//! Arguments of `crm service`.

use clap::{Args, Subcommand};

/// Services: make units and addresses highly available
#[derive(Debug, Subcommand)]
pub enum ServiceCommand {
    /// Run units and addresses together on one node, and wait until they serve
    #[command(
        after_help = "Checks every node first, and writes an ordinary group. If the service fails to start, it is \
             removed again.\n\nExamples:\n  crm service add shop --unit shop.service --ip 192.0.2.100/24 --check \
             http://localhost:8080/health\n  crm service add db --postgresql --ip 192.0.2.101/24"
    )]
    Add(ServiceArgs),
    /// Show the health of each service
    #[command(after_help = "Example:\n  crm service list")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the open and the recent problems
    #[command(after_help = "Example:\n  crm service problems")]
    Problems {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Stop a service, delete it, and give its units back to systemd
    #[command(after_help = "Example:\n  crm service remove shop")]
    Remove {
        /// The service
        name: String,
    },
}

/// `crm service add`.
#[derive(Debug, Args)]
pub struct ServiceArgs {
    /// The name of the service
    pub name: String,
    /// A systemd unit; several start in this order
    #[arg(long = "unit", value_name = "UNIT")]
    pub units: Vec<String>,
    /// A virtual IP address; may be repeated
    #[arg(long = "ip", value_name = "ADDRESS[/PREFIX]")]
    pub ips: Vec<String>,
    /// Announce the addresses through this routing daemon
    #[arg(long, value_name = "bird|frr", requires = "ips")]
    pub bgp: Option<String>,
    /// The health check of the last unit: http://..., https://..., tcp://ADDRESS:PORT or /PROGRAM
    #[arg(long, value_name = "URL")]
    pub check: Option<String>,
    /// Run replicated PostgreSQL on all nodes, with the addresses on its primary
    #[arg(long, conflicts_with_all = ["units", "check", "device", "fstype"])]
    pub postgresql: bool,
    /// Begin with this node's Debian cluster, such as 15/main, instead of a new one
    #[arg(long, value_name = "VERSION/NAME", requires = "postgresql")]
    pub adopt: Option<String>,
    /// The port of PostgreSQL. Default: 5432
    #[arg(long, requires = "postgresql")]
    pub port: Option<u16>,
    /// The device of a file system that is mounted first
    #[arg(long)]
    pub device: Option<String>,
    /// Its mount point, or the directory of the database
    #[arg(long)]
    pub directory: Option<String>,
    /// Its type
    #[arg(long, value_name = "TYPE")]
    pub fstype: Option<String>,
    /// Only check the nodes, and show the configuration
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}
