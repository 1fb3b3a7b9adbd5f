//! Serves the metrics of a pair process that has no daemon, as in a container.

use std::net::{Ipv4Addr, SocketAddr};

use axum::Router;
use axum::http::{StatusCode, header::CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use systole_admin::analysis::pair::PairProblem;
use systole_admin::show::service_states::{LoadBalancerStates, PerNodeStatus};
use systole_host::pair::Summary;
use systole_host::pair_control::{PID_FILE, run_dir};
use tokio::signal::unix::{SignalKind, signal};

use crate::counts::MetricFamily;
use crate::exposition::{ExpositionFormat, render_families};
use crate::serve::bind;
use crate::{PORT, load_balancer_metrics};

/// Serves requests until the process is terminated.
pub(super) async fn run(listen: Option<SocketAddr>) -> Result<(), String> {
    let loopback = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), PORT);
    let listener = bind(Some(listen.unwrap_or(loopback))).await?;
    // The first process of a container ignores a signal that it does not handle.
    let mut end = signal(SignalKind::terminate()).map_err(|e| e.to_string())?;
    let routes = Router::new().route("/metrics", get(serve_metrics));
    tokio::select! {
        served = axum::serve(listener, routes) => served.map_err(|e| e.to_string()),
        _ = end.recv() => Ok(()),
    }
}

async fn serve_metrics() -> Response {
    let summary = match Summary::read(&run_dir(PID_FILE)).await {
        Ok(summary) => summary,
        Err(cause) => return (StatusCode::SERVICE_UNAVAILABLE, cause + "\n").into_response(),
    };
    let format = ExpositionFormat::Prometheus;
    let text = render_families(&families(summary), format);
    ([(CONTENT_TYPE, format.content_type())], text).into_response()
}

fn families(summary: Summary) -> Vec<MetricFamily> {
    let [impaired, _, file] = PairProblem::KINDS;
    let faults = summary.instances.values().filter(|it| it.state == "fault");
    let problems = load_balancer_metrics::pair_problems_family()
        .with(&[("kind", impaired)], faults.count() as f64)
        .with(
            &[("kind", file)],
            summary.file_problem.iter().count() as f64,
        );
    let node = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let speakers = summary
        .instances
        .into_iter()
        .map(|(id, state)| PerNodeStatus {
            id,
            nodes: vec![(node.clone(), Some(state))],
        });
    let mut all = load_balancer_metrics::build_families(&LoadBalancerStates {
        speakers: speakers.collect(),
        ..LoadBalancerStates::default()
    });
    all.push(problems);
    all
}
