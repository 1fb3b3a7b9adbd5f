//! Systole's own metrics: how well the cluster is protected, and how close it came to its limits.

use std::collections::BTreeSet;

use systole_protocol::rpc::details::WatchdogStatus;

use super::load_balancer_metrics;
use crate::cib::Cib;
use crate::cib::config::moves::Move;
use crate::clock;
use crate::counts::{MetricFamily, MetricKind};
use crate::rpc::{ClusterStatus, PathState};
use systole_admin::analysis::degraded::degraded_nodes;
use systole_admin::analysis::pair::{self, PairProblem};
use systole_admin::analysis::problem_record::recorded_problems;
use systole_admin::analysis::readiness::current_faults;
use systole_admin::analysis::service::{Services, services};
use systole_admin::ops::facts::facts_of;
use systole_admin::show;

fn bool_value(yes: bool) -> f64 {
    f64::from(u8::from(yes))
}

fn ms_to_seconds(ms: f64) -> f64 {
    ms / 1000.0
}

fn replica_metrics(services: &Services) -> [MetricFamily; 3] {
    let mut role = MetricFamily::gauge(
        "systole_replica_role",
        "Part that an instance of a database has in replication, as a label; always 1.",
    );
    let mut lag = MetricFamily::gauge(
        "systole_replica_lag_bytes",
        "Log of the primary that a streaming standby has yet to replay, rounded down to MiB.",
    );
    let mut restart = MetricFamily::gauge(
        "systole_replica_pending_restart",
        "Whether a setting of an instance takes effect only after a restart.",
    );
    for (id, service) in services {
        for (node, report) in &service.replicas {
            let labels = [("node", node.as_str()), ("resource", id)];
            role.add(&[labels[0], labels[1], ("role", report.role.as_str())], 1.0);
            restart.add(&labels, bool_value(report.pending_restart));
            if let Some(bytes) = report.lag_bytes {
                lag.add(&labels, bytes as f64);
            }
        }
    }
    [role, lag, restart]
}

/// Returns the metrics that change only with the CIB or with quorum.
pub(super) fn cib_metrics(cib: &Cib, status: &ClusterStatus) -> Vec<MetricFamily> {
    let facts = facts_of(cib);
    let mut states = MetricFamily::gauge(
        "systole_service_state",
        "Current state of the service that a resource provides, as a label; always 1.",
    );
    let mut instances = MetricFamily::gauge(
        "systole_service_instances",
        "Instances of a service that are usable, and that the nodes which are up could run.",
    );
    let services = services(cib, &facts, Some(status));
    let replicas = replica_metrics(&services);
    for (id, service) in services {
        let (usable, wanted) = service.instances();
        for (kind, count) in [("usable", usable), ("wanted", wanted)] {
            instances.add(&[("kind", kind), ("resource", &id)], count as f64);
        }
        states.add(&[("resource", &id), ("state", service.state.as_str())], 1.0);
    }
    let mut protection = MetricFamily::gauge(
        "systole_node_protection",
        "Mechanism that stops a lost node before its resources are recovered; 1 for the one in \
         effect.",
    );
    let mut degraded = MetricFamily::gauge(
        "systole_node_degraded",
        "Whether a node sends heartbeats but makes no progress, by cause.",
    );
    let mut readiness = MetricFamily::gauge(
        "systole_readiness_faults",
        "Number of faults that a node's readiness checks have found.",
    );
    let (degraded_nodes, faults) = (degraded_nodes(cib, &facts), current_faults(cib));
    for node in show::protections(cib, &facts) {
        let own = faults.iter().filter(|it| it.nodes.contains(&node.node));
        readiness.add(&[("node", &node.node)], own.count() as f64);
        let found = degraded_nodes.iter().find(|it| it.name == node.node);
        for cause in ["disk", "unreachable"] {
            let labels = [("cause", cause), ("node", node.node.as_str())];
            degraded.add(
                &labels,
                bool_value(found.is_some_and(|it| it.cause() == cause)),
            );
        }
        for by in systole_admin::show::Mechanism::ALL {
            let labels = [("by", by.as_str()), ("node", node.node.as_str())];
            protection.add(&labels, bool_value(by == node.by));
        }
    }
    let mut devices = MetricFamily::gauge(
        "systole_fence_device_ok",
        "Whether a fence device is monitored and its last monitor succeeded.",
    );
    for (device, is_ok) in show::fence_device_states(&facts) {
        devices.add(&[("device", &device)], bool_value(is_ok));
    }
    let moves = Move::all(cib.root(), clock::wall_s());
    let limited = moves.iter().filter(|it| it.until_s.is_some()).count();
    let moves = MetricFamily::gauge(
        "systole_moves",
        "Number of active moves and bans, by whether they expire.",
    )
    .with(&[("lifetime", "limited")], limited as f64)
    .with(&[("lifetime", "forever")], (moves.len() - limited) as f64);
    let mut pair = load_balancer_metrics::pair_problems_family();
    let problems = pair::problems(cib, &facts);
    for kind in PairProblem::KINDS {
        pair.add(
            &[("kind", kind)],
            problems.iter().filter(|it| it.kind == kind).count() as f64,
        );
    }
    let mut families = vec![
        states,
        instances,
        problem_metrics(cib),
        protection,
        degraded,
        readiness,
        pair,
        devices,
        moves,
    ];
    families.extend(replicas);
    families.extend(load_balancer_metrics::build_families(
        &show::service_states::LoadBalancerStates::all(&facts),
    ));
    families
}

fn problem_metrics(cib: &Cib) -> MetricFamily {
    let mut open = MetricFamily::gauge(
        "systole_problem_failures",
        "Failed operations of each open problem; the series ends with the problem.",
    );
    for it in recorded_problems(cib).iter().filter(|it| it.is_open()) {
        let labels = [
            ("kind", it.kind.as_str()),
            ("severity", it.kind.severity()),
            ("subject", &it.subject.to_string()),
        ];
        open.add(&labels, it.failures.into());
    }
    open
}

/// Returns the metrics from the daemon's status of itself and its peers.
pub(super) fn status_metrics(status: &ClusterStatus) -> Vec<MetricFamily> {
    let more = &status.more;
    let me = status.members.iter().find(|it| it.id == status.me);
    let me = me.map_or_else(|| status.me.to_string(), |me| me.name.to_string());
    let version = more.version.as_str();
    let info = [
        ("cluster", status.name.as_str()),
        ("node", &me),
        ("version", version),
    ];
    let gauge = |name, help, value| MetricFamily::gauge(name, help).with(&[], value);
    let lease = &more.lease;
    let repeating = more.coordinator.in_vain.len();
    let mut families = vec![
        MetricFamily::gauge(
            "systole_cluster_info",
            "Cluster name, node name and version; always 1.",
        )
        .with(&info, 1.0),
        gauge(
            "systole_quorate",
            "Whether this node has quorum.",
            bool_value(status.quorate),
        ),
        gauge(
            "systole_isolated",
            "Whether this node has lost quorum and is applying no-quorum-policy on its own.",
            bool_value(more.alone),
        ),
        gauge(
            "systole_leader",
            "Whether this node is the leader.",
            bool_value(status.leader == Some(status.me)),
        ),
        gauge(
            "systole_stopping",
            "Whether this node is shutting down.",
            bool_value(more.leaving.is_some()),
        ),
        MetricFamily::new(
            "systole_lease_near_misses",
            "Number of renewals at which less than a third of the run lease was left.",
            MetricKind::Counter,
        )
        .with(&[], lease.near_misses as f64),
        gauge(
            "systole_longest_pause_seconds",
            "Longest scheduling delay of the thread that renews the run lease.",
            ms_to_seconds(lease.longest_pause_ms as f64),
        ),
        gauge(
            "systole_disk_busy_seconds",
            "Time for which a disk write has been pending without progress.",
            ms_to_seconds(more.disk_busy_ms as f64),
        ),
        gauge(
            "systole_repeating_actions",
            "Number of completed actions that keep being rescheduled. Leader only.",
            repeating as f64,
        ),
        gauge(
            "systole_unconfirmed_change_deadline_timestamp_seconds",
            "Deadline of the change awaiting confirmation; 0 if there is none.",
            status.trial.as_ref().map_or(0.0, |it| it.until_s as f64),
        ),
    ];
    families.extend(path_metrics(status));
    families.push(certificate_metrics(status));
    families.extend(more.watchdog.iter().flat_map(watchdog_metrics));
    families
}

/// Counters that are initialized to 0, so that their first increment shows as an increase. Each
/// entry is the metric name, the label that names a node or resource, a second label, and the
/// values of the second label. An empty label name means that the metric has no such label.
const ZERO_INITIALIZED_COUNTERS: [(&str, &str, &str, &[&str]); 8] = [
    ("systole_fencing", "node", "result", &["success", "failed"]),
    (
        "systole_node_losses",
        "node",
        "proof",
        &["fenced", "watchdog", "lease", "assumed"],
    ),
    ("systole_suspicions", "peer", "", &[""]),
    ("systole_suspicions_withdrawn", "peer", "", &[""]),
    (
        "systole_transitions",
        "",
        "result",
        &["complete", "aborted", "failed"],
    ),
    (
        "systole_unconfirmed_changes",
        "",
        "result",
        &["confirmed", "rolled_back", "expired"],
    ),
    (
        "systole_queue_full",
        "",
        "queue",
        &["attributes", "executor", "fencer"],
    ),
    ("systole_action_failures", "resource", "", &[""]),
];

/// Aligns the daemon's counters with the configuration. Adds missing counters for configured
/// objects, with the value 0, and drops the counters of deleted objects.
pub(super) fn align_with_configuration(
    mut families: Vec<MetricFamily>,
    status: &ClusterStatus,
    cib: &Cib,
) -> Vec<MetricFamily> {
    let resources = cib.section("resources").into_iter();
    let ids = resources.flat_map(|all| all.descendants());
    let ids = ids.filter(|it| matches!(it.tag(), "primitive" | "bundle"));
    let ids: BTreeSet<&str> = ids.filter_map(|it| it.id()).collect();
    let nodes: Vec<&str> = status.members.iter().map(|it| it.name.as_str()).collect();
    let me = node_name(status, status.me);
    for family in &mut families {
        family.samples.retain(|sample| {
            let mut labels = sample.labels.iter();
            let named = labels.find(|(name, _)| name == "resource");
            // A bundle's implicit resources have its id as their prefix.
            let is_implicit = |id: &str| {
                ids.iter()
                    .any(|bundle| id.starts_with(&format!("{bundle}-")))
            };
            named.is_none_or(|(_, id)| ids.contains(id.as_str()) || is_implicit(id))
        });
        let Some((_, owner_label, second_label, values)) = ZERO_INITIALIZED_COUNTERS
            .iter()
            .find(|it| it.0 == family.name)
        else {
            continue;
        };
        let owners: Vec<&str> = match *owner_label {
            "" => vec![""],
            "resource" => ids.iter().copied().collect(),
            "peer" => nodes.iter().copied().filter(|node| *node != me).collect(),
            _ => nodes.clone(),
        };
        for owner in owners {
            for value in *values {
                let mut labels = vec![(*owner_label, owner), (*second_label, *value)];
                labels.retain(|(name, _)| !name.is_empty());
                if *owner_label == "resource" {
                    labels.extend([("action", "monitor"), ("reason", "exit")]);
                }
                family.add(&labels, 0.0);
            }
        }
    }
    families
}

fn node_name(status: &ClusterStatus, id: crate::terms::NodeId) -> String {
    let member = status.members.iter().find(|it| it.id == id);
    member.map_or_else(|| id.to_string(), |it| it.name.to_string())
}

fn path_metrics(status: &ClusterStatus) -> [MetricFamily; 2] {
    let mut up = MetricFamily::gauge(
        "systole_path_up",
        "Whether a peer responds at this address.",
    );
    let mut round_trip = MetricFamily::gauge(
        "systole_path_round_trip_seconds",
        "Round-trip time of this network path.",
    );
    for link in &status.links {
        let (peer, address) = (node_name(status, link.node), link.remote.ip().to_string());
        let labels = [("address", address.as_str()), ("peer", &peer)];
        // A path that has not been tried yet has no state to report.
        if link.state != PathState::Unknown {
            up.add(&labels, bool_value(link.state == PathState::Up));
        }
        if let Some(us) = link.round_trip_us {
            round_trip.add(&labels, us as f64 / 1e6);
        }
    }
    [up, round_trip]
}

fn certificate_metrics(status: &ClusterStatus) -> MetricFamily {
    let mut family = MetricFamily::gauge(
        "systole_certificate_expiry_timestamp_seconds",
        "Expiry time of a certificate.",
    );
    for certificate in &status.certificates {
        let node = node_name(status, certificate.node);
        family.add(
            &[("kind", "node"), ("node", &node)],
            certificate.until_s as f64,
        );
    }
    family
}

/// Returns the watchdog metrics; empty if there is no watchdog.
fn watchdog_metrics(watchdog: &WatchdogStatus) -> Vec<MetricFamily> {
    let timeout_s = ms_to_seconds(watchdog.timeout_ms as f64);
    let gauge = |name, help, value| MetricFamily::gauge(name, help).with(&[], value);
    vec![
        gauge(
            "systole_watchdog_armed",
            "Whether the watchdog is armed to reset this node.",
            bool_value(timeout_s > 0.0),
        ),
        gauge(
            "systole_watchdog_timeout_seconds",
            "Time without a keepalive after which the watchdog resets this node; 0 if it is not \
             armed.",
            timeout_s,
        ),
        MetricFamily::new(
            "systole_watchdog_near_misses",
            "Number of watchdog keepalives sent after more than half of the timeout.",
            MetricKind::Counter,
        )
        .with(&[], watchdog.near_misses as f64),
        gauge(
            "systole_watchdog_longest_gap_seconds",
            "Longest interval between two watchdog keepalives.",
            ms_to_seconds(watchdog.longest_gap_ms as f64),
        ),
    ]
}
