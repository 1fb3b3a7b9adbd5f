//! The chaos test's client, which increments a counter in the CIB. Every acknowledged write must be
//! present at the end.
//!
//! The counter is the CIB's `admin_epoch`. The cluster rejects a CIB with a lower one, so the
//! operator can push old configurations without undoing increments.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::super::cluster::Cluster;
use super::world::pick;
use crate::xml::{Limits, parse};

const INCREMENT: &str = r#"<cib admin_epoch="admin_epoch++"/>"#;

/// Returns the counter's value in a CIB.
pub(super) fn read_counter(cib: &str) -> Option<u64> {
    let root = parse(cib, &Limits::CIB).ok()?;
    root.get("admin_epoch")?.parse().ok()
}

/// Client that writes through random hosts.
pub(super) struct WorkloadClient<'a> {
    cluster: &'a Cluster<'a>,
    rng: Mutex<StdRng>,
    acknowledged: AtomicU64,
    in_doubt: AtomicU64,
}

impl<'a> WorkloadClient<'a> {
    pub(super) fn new(cluster: &'a Cluster<'a>, seed: u64) -> Self {
        Self {
            cluster,
            rng: Mutex::new(StdRng::seed_from_u64(!seed)),
            acknowledged: AtomicU64::new(0),
            in_doubt: AtomicU64::new(0),
        }
    }

    /// Returns the number of acknowledged writes and of writes with an unknown outcome.
    pub(super) fn write_counts(&self) -> (u64, u64) {
        (
            self.acknowledged.load(Ordering::Relaxed),
            self.in_doubt.load(Ordering::Relaxed),
        )
    }

    /// Sends requests through random powered-on hosts until `stop` is set.
    pub(super) fn run(&self, stop: &AtomicBool) {
        let names = self.cluster.lab.names();
        let mut rng = self.rng.lock().unwrap_or_else(PoisonError::into_inner);
        while !stop.load(Ordering::Relaxed) {
            let host = pick(&mut rng, &names);
            if self.cluster.lab.is_on(host) {
                self.increment_counter(host);
            }
            // Long pauses let the operator push a CIB before it is outdated.
            let pause_ms = *pick(&mut rng, &[50, 150, 150, 150, 1_500]);
            thread::sleep(Duration::from_millis(pause_ms));
        }
    }

    fn increment_counter(&self, host: &str) {
        let args = ["--modify", "--score", "-X", INCREMENT];
        // If the host dies during the write, the outcome is unknown.
        let counter = match self.cluster.tool(host, "cibadmin", &args) {
            Ok(_) => &self.acknowledged,
            Err(_) => &self.in_doubt,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}
