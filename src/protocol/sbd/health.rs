//! Health metrics of this node's SBD disks. Disks are checked on demand in the background, so a
//! hung disk does not block a scrape.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use super::{Disk, Header};
use crate::clock::Mono;
use crate::counts::MetricFamily;

/// How long a check result is reused.
const CHECK_CACHE_TTL_MS: u64 = 30_000;
/// Time after which a pending read counts as hung.
const HUNG_READ_TIMEOUT_MS: u64 = 10_000;

/// Health of this node's SBD disks.
#[derive(Debug)]
pub struct Health(Vec<Arc<MonitoredDisk>>);

#[derive(Debug)]
struct MonitoredDisk {
    path: PathBuf,
    check: Mutex<DiskCheck>,
}

#[derive(Debug, Clone, Copy, Default)]
struct DiskCheck {
    /// Start time of the last check.
    began: Mono,
    is_running: bool,
    /// Last header read; `None` if the disk was unreadable.
    header: Option<Header>,
}

impl Health {
    /// Starts a first check, so that results are ready for the first scrape.
    pub fn new(disks: Vec<PathBuf>) -> Self {
        let watched = |path| {
            let check = Mutex::default();
            let disk = Arc::new(MonitoredDisk { path, check });
            disk.poll_check(Mono::now());
            disk
        };
        Self(disks.into_iter().map(watched).collect())
    }

    /// Returns metrics named as in ha_cluster_exporter; none if there are no disks.
    pub fn families(&self) -> Vec<MetricFamily> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let mut devices = MetricFamily::gauge(
            "ha_cluster_sbd_devices",
            "SBD disks used to fence this node, and whether it can read them.",
        );
        let mut timeouts = MetricFamily::gauge(
            "ha_cluster_sbd_timeouts",
            "Timeouts stored in the SBD disk header, in seconds.",
        );
        let now = Mono::now();
        for disk in &self.0 {
            let check = disk.poll_check(now);
            let waits_ms = now.since(check.began);
            let hangs = check.is_running && waits_ms >= HUNG_READ_TIMEOUT_MS;
            let header = check.header.filter(|_| !hangs);
            // The first check is still running, so the state is unknown.
            if header.is_none() && check.is_running && !hangs {
                continue;
            }
            let path = disk.path.display().to_string();
            let status = match header {
                Some(_) => "healthy",
                None => "unhealthy",
            };
            devices.add(&[("device", &path), ("status", status)], 1.0);
            let Some(header) = header else { continue };
            for (kind, seconds) in [
                ("msgwait", header.msgwait_s),
                ("watchdog", header.watchdog_s),
            ] {
                let labels = [("device", path.as_str()), ("type", kind)];
                timeouts.add(&labels, f64::from(seconds));
            }
        }
        vec![devices, timeouts]
    }
}

impl MonitoredDisk {
    /// Returns the last result, and starts a background check if it is stale.
    fn poll_check(self: &Arc<Self>, now: Mono) -> DiskCheck {
        let mut check = self.check.lock().unwrap_or_else(PoisonError::into_inner);
        let is_fresh = check.began > Mono::default() && now.since(check.began) < CHECK_CACHE_TTL_MS;
        if check.is_running || is_fresh {
            return *check;
        }
        let previous = *check;
        let disk = Arc::clone(self);
        let reader = std::thread::Builder::new().name("sbd".into());
        let reader = reader.spawn(move || {
            let header = Disk::open(&disk.path, false).map(|disk| disk.header);
            let mut check = disk.check.lock().unwrap_or_else(PoisonError::into_inner);
            check.is_running = false;
            check.header = header.ok();
        });
        check.began = now;
        check.is_running = reader.is_ok();
        match previous.header {
            Some(_) => previous,
            None => *check,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counts::Value;

    /// Uses two disks: one is missing, and the other has no UUID, like disks in a format older than
    /// version 2.1.
    #[test]
    fn readable_disk_is_healthy() {
        let dir = tempfile::tempdir().expect("a directory");
        let (disk, missing) = (dir.path().join("disk"), dir.path().join("gone"));
        std::fs::File::create(&disk)
            .and_then(|file| file.set_len(4 << 20))
            .expect("a file");
        let header = Header {
            slots: 8,
            watchdog_s: 7,
            msgwait_s: 14,
            ..Header::default()
        };
        Disk::create(&disk, header).expect("a disk");
        let health = Health::new(vec![disk.clone(), missing.clone()]);
        let samples = || {
            let mut lines = Vec::new();
            for family in health.families() {
                for sample in family.samples {
                    let Value::Number(value) = sample.value else {
                        continue;
                    };
                    let labels: Vec<&str> = sample.labels.iter().map(|(_, it)| &**it).collect();
                    lines.push(format!("{} {value}", labels.join(" ")));
                }
            }
            lines
        };
        let [disk, missing] = [disk, missing].map(|path| path.display().to_string());
        let expected = [
            format!("{disk} healthy 1"),
            format!("{missing} unhealthy 1"),
            format!("{disk} msgwait 14"),
            format!("{disk} watchdog 7"),
        ];
        let until = Mono::now().plus(5_000);
        while samples() != expected && Mono::now() < until {
            std::thread::yield_now();
        }
        assert_eq!(samples(), expected);
    }
}
