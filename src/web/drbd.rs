//! DRBD metrics under ha_cluster_exporter's names, from `drbdsetup status --json` and the files
//! that DRBD's split-brain handler creates.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;

use crate::counts::MetricFamily;
use crate::process::{self, ProcessExit, ProcessSpec};

/// Locations of `drbdsetup` in different distributions.
const DRBDSETUP_PATHS: [&str; 3] = [
    "/usr/sbin/drbdsetup",
    "/sbin/drbdsetup",
    "/usr/bin/drbdsetup",
];
/// Directory and name prefix of the split-brain handler's files.
const SPLIT_BRAIN_FILES: (&str, &str) = ("/run/drbd/splitbrain", "drbd-split-brain-detected-");
/// Timeout for `drbdsetup`; the kernel normally responds immediately.
const DRBDSETUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum output size, enough for hundreds of devices.
const MAX_OUTPUT_BYTES: usize = 4 << 20;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Resource {
    name: String,
    role: String,
    #[serde(default)]
    devices: Vec<Device>,
    #[serde(default)]
    connections: Vec<Connection>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
struct Device {
    volume: u32,
    disk_state: String,
    quorum: bool,
    read: u64,
    written: u64,
    al_writes: u64,
    bm_writes: u64,
    upper_pending: u64,
    lower_pending: u64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
struct Connection {
    peer_node_id: u32,
    peer_role: String,
    // The only key in `drbdsetup`'s output that has an underscore instead of a hyphen.
    #[serde(rename = "peer_devices")]
    peer_devices: Vec<PeerDevice>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
struct PeerDevice {
    volume: u32,
    peer_disk_state: String,
    received: u64,
    sent: u64,
    pending: u64,
    unacked: u64,
    percent_in_sync: f64,
}

/// Collects this host's DRBD metrics.
///
/// # Errors
/// Why DRBD could not be queried.
pub(super) async fn collect_metrics() -> Result<Vec<MetricFamily>, String> {
    let program = DRBDSETUP_PATHS
        .into_iter()
        .find(|path| Path::new(path).exists());
    let Some(program) = program else {
        return Err(
            "drbdsetup is not installed; install drbd-utils, or remove drbd = true from [metrics]"
                .into(),
        );
    };
    let mut spec = ProcessSpec::new(program)
        .arg("status")
        .arg("--json")
        .timeout(DRBDSETUP_TIMEOUT);
    spec.output_limit = MAX_OUTPUT_BYTES;
    // Run the command in its own task, with a second timeout. A process stuck in the kernel cannot
    // be killed, and waiting for it would block every scrape.
    let run = tokio::spawn(process::run(spec, std::future::pending()));
    let Ok(Ok(finished)) = tokio::time::timeout(2 * DRBDSETUP_TIMEOUT, run).await else {
        return Err(format!(
            "`{program} status --json` timed out and could not be killed"
        ));
    };
    if finished.how != ProcessExit::Exited(0) {
        return Err(format!(
            "`{program} status --json` failed ({:?}): {}",
            finished.how,
            finished.stderr.text().trim()
        ));
    }
    let split = std::fs::read_dir(SPLIT_BRAIN_FILES.0)
        .into_iter()
        .flatten()
        .flatten();
    let split = split.map(|file| file.file_name().to_string_lossy().into_owned());
    let stdout = finished.stdout.text();
    parse_status(&stdout, split)
        .map_err(|e| format!("failed to parse the output of `{program} status --json`: {e}"))
}

/// Converts the status output to metric families. `files` are the split-brain handler's files.
fn parse_status(
    json: &str,
    files: impl Iterator<Item = String>,
) -> Result<Vec<MetricFamily>, serde_json::Error> {
    let all: Vec<Resource> = serde_json::from_str(json)?;
    let gauge = |name: &str, help| MetricFamily::gauge(&format!("ha_cluster_drbd_{name}"), help);
    let mut resources = gauge("resources", "DRBD resources on this node, and their state.");
    type Number<T> = fn(&T) -> f64;
    let numbers: [(&str, &str, Number<Device>); 7] = [
        ("written", "KiB written to the disk.", |it| {
            it.written as f64
        }),
        ("read", "KiB read from the disk.", |it| it.read as f64),
        ("al_writes", "Writes to the activity log.", |it| {
            it.al_writes as f64
        }),
        ("bm_writes", "Writes to the bitmap.", |it| {
            it.bm_writes as f64
        }),
        (
            "upper_pending",
            "Requests to DRBD that have not completed.",
            |it| it.upper_pending as f64,
        ),
        (
            "lower_pending",
            "Requests to the backing device that have not completed.",
            |it| it.lower_pending as f64,
        ),
        ("quorum", "Whether the DRBD volume has quorum.", |it| {
            f64::from(u8::from(it.quorum))
        }),
    ];
    let mut connections = gauge("connections", "State of the DRBD volume on each peer.");
    let between: [(&str, &str, Number<PeerDevice>); 5] = [
        (
            "connections_sync",
            "Percentage of the volume that is in sync with the peer.",
            |it| it.percent_in_sync,
        ),
        (
            "connections_received",
            "KiB received from the peer.",
            |it| it.received as f64,
        ),
        ("connections_sent", "KiB sent to the peer.", |it| {
            it.sent as f64
        }),
        (
            "connections_pending",
            "Requests sent to the peer and not yet acknowledged.",
            |it| it.pending as f64,
        ),
        (
            "connections_unacked",
            "Requests received from the peer and not yet acknowledged.",
            |it| it.unacked as f64,
        ),
    ];
    let mut of_device = numbers.map(|(name, help, _)| gauge(name, help));
    let mut of_peer = between.map(|(name, help, _)| gauge(name, help));
    for resource in &all {
        let name = ("resource", resource.name.as_str());
        for device in &resource.devices {
            let (volume, state) = (device.volume.to_string(), device.disk_state.to_lowercase());
            let role = ("role", resource.role.as_str());
            resources.add(
                &[("disk_state", &state), name, role, ("volume", &volume)],
                1.0,
            );
            for (family, (_, _, number)) in of_device.iter_mut().zip(numbers) {
                family.add(&[name, ("volume", &volume)], number(device));
            }
        }
        for peer in &resource.connections {
            let id = peer.peer_node_id.to_string();
            for device in &peer.peer_devices {
                let volume = device.volume.to_string();
                let state = device.peer_disk_state.to_lowercase();
                let labels = [
                    ("peer_disk_state", state.as_str()),
                    ("peer_node_id", &id),
                    ("peer_role", &peer.peer_role),
                    name,
                    ("volume", &volume),
                ];
                connections.add(&labels, 1.0);
                for (family, (_, _, number)) in of_peer.iter_mut().zip(between) {
                    let labels = [("peer_node_id", id.as_str()), name, ("volume", &volume)];
                    family.add(&labels, number(device));
                }
            }
        }
    }
    let mut split = gauge(
        "split_brain",
        "Split brain was detected on this volume; remove the marker file in /run/drbd/splitbrain \
         after resolving it.",
    );
    for file in files {
        if let Some((resource, volume)) = file
            .strip_prefix(SPLIT_BRAIN_FILES.1)
            .and_then(|it| it.rsplit_once('-'))
        {
            split.add(&[("resource", resource), ("volume", volume)], 1.0);
        }
    }
    let mut families = vec![resources, connections, split];
    families.extend(of_device);
    families.extend(of_peer);
    Ok(families)
}

#[cfg(test)]
mod tests {
    use super::super::exposition::{ExpositionFormat, render_families};
    use super::*;

    /// The expected lines are the output of Debian's ha_cluster_exporter for the same input.
    #[test]
    fn matches_ha_cluster_exporter_output() {
        let files = [
            "drbd-split-brain-detected-my-res-1",
            "drbd-split-brain-detected-r0-0",
            "other",
        ];
        let families = parse_status(
            include_str!("drbd/status.json"),
            files.into_iter().map(str::to_owned),
        );
        let text = render_families(
            &families.expect("valid drbdsetup output"),
            ExpositionFormat::Prometheus,
        );
        let mut ours: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        ours.sort_unstable();
        let theirs: Vec<&str> = include_str!("drbd/exporter.txt").lines().collect();
        assert_eq!(ours, theirs);
    }
}
