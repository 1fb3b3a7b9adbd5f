//! The HTTP server: web UI, REST API and metrics. It is a separate process, which keeps the daemon
//! small and can report when the daemon is down.
//!
//! Inputs: HTTP requests; responses from the local daemon's client socket.
//! Outputs: metrics, matching alert rules and a dashboard, and the web UI.
//! Side effects: listens on its port, uses the daemon's client socket, reads this host's settings.
//! It makes no cluster decisions.

use systole_core::{cib, language, terms, xml};
use systole_host::{balance, clock, counts, process, vrrp};
use systole_protocol::{fencer, rpc};

mod allowlist;
mod api;
mod auth;
mod backfill;
mod change_feed;
mod cib_follower;
mod clusters;
mod daemon;
mod drbd;
mod event_log;
mod exporter;
mod exposition;
mod findings;
mod forecast;
mod i18n;
mod load_balancer_metrics;
mod metrics;
mod outages;
mod pair_metrics;
pub mod remote_access;
mod serve;
mod subscribers;
mod systole_metrics;
mod ui;
mod watch;

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};

use crate::rpc::Paths;
use crate::terms::CrmExit;

/// The default port, the same as ha_cluster_exporter's.
pub const PORT: u16 = 9664;

/// Alert rules for Prometheus.
const PROMETHEUS_RULES: &str = include_str!("assets/rules.yml");
/// A dashboard for Grafana.
const GRAFANA_DASHBOARD: &str = include_str!("assets/dashboard.json");

/// `systole web`.
#[derive(Debug, Args)]
pub struct WebArgs {
    /// Print monitoring configuration for this release instead of starting the server
    #[command(subcommand)]
    command: Option<PrintCommand>,
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Listen address, as ADDRESS:PORT; defaults to port 9664 on all addresses
    #[arg(long)]
    listen: Option<SocketAddr>,
    /// Show only the overview of other clusters, for a host that is not a cluster node. Reads
    /// `clusters` under [web] in /etc/systole/systole.toml or DIR/systole.toml
    #[arg(long)]
    only_clusters: bool,
    /// Serve only the metrics of a pair process that has no daemon, as in a container. Listens on
    /// loopback by default, and admits every client that reaches it
    #[arg(long, conflicts_with = "only_clusters")]
    only_pair: bool,
}

/// Subcommands that print monitoring configuration.
#[derive(Debug, Subcommand)]
enum PrintCommand {
    /// Print alert rules for Prometheus
    #[command(after_help = "Example:\n  systole web rules > /etc/prometheus/systole.yml")]
    Rules,
    /// Print a dashboard for Grafana
    #[command(after_help = "Example:\n  systole web dashboard > systole.json")]
    Dashboard,
}

/// Serves until terminated, or prints the requested file.
pub fn run(web: &WebArgs) -> ExitCode {
    let text = match &web.command {
        Some(PrintCommand::Rules) => PROMETHEUS_RULES,
        Some(PrintCommand::Dashboard) => GRAFANA_DASHBOARD,
        None => return run_server(web),
    };
    match std::io::stdout().write_all(text.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => to_exit_code(CrmExit::CANNOT_CREATE),
    }
}

fn run_server(web: &WebArgs) -> ExitCode {
    let paths = Paths::from_dir_or_env(web.dir.as_deref());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        // A forecast occupies a thread for seconds; pages and metrics must not wait for it.
        .max_blocking_threads(8)
        // Configuration parsing is recursive. Only touched stack pages use memory.
        .thread_stack_size(16 << 20)
        .build();
    let served = match runtime {
        Ok(runtime) if web.only_clusters => {
            runtime.block_on(clusters::standalone::run(paths, web.listen))
        }
        Ok(runtime) if web.only_pair => runtime.block_on(pair_metrics::run(web.listen)),
        Ok(runtime) => runtime.block_on(serve::run(paths, web.listen)),
        Err(e) => Err(e.to_string()),
    };
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            tracing::error!(error = %why, "the web server failed: {why}");
            to_exit_code(CrmExit::OS)
        }
    }
}

fn to_exit_code(exit: CrmExit) -> ExitCode {
    ExitCode::from(u8::try_from(exit.0).unwrap_or(1))
}
