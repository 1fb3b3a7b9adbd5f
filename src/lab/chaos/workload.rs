//! Chaos test workload: a client increments a counter in the CIB, and an operator moves resources
//! and puts nodes in standby. Every acknowledged write must be present at the end.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::super::cluster::{Cluster, ClusterError};

/// Name of the cluster property that holds the counter.
pub(super) const COUNTER_PROPERTY: &str = "chaos-count";

/// Workload generator that acts as both client and operator.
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

    /// Initializes the counter to zero.
    pub(super) fn reset_counter(&self) -> Result<(), ClusterError> {
        let zero = format!("{COUNTER_PROPERTY}=0");
        self.cluster
            .crm_on_any_host(&["configure", "property", &zero])
            .map(drop)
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
        while !stop.load(Ordering::Relaxed) {
            let (host, what, target) = {
                let mut rng = self.rng.lock().unwrap_or_else(PoisonError::into_inner);
                let names = self.cluster.lab.names();
                let mut pick = || names[rng.random_range(0..names.len())].clone();
                let (host, target) = (pick(), pick());
                (host, rng.random_range(0..30), target)
            };
            if self.cluster.lab.is_on(&host) {
                match what {
                    0 => self.run_crm(&host, &["node", "standby", &target]),
                    1 => self.run_crm(&host, &["node", "online", &target]),
                    2 => self.run_crm(&host, &["resource", "move", "service", &target]),
                    3 => self.run_crm(&host, &["resource", "clear", "service"]),
                    _ => self.increment_counter(&host),
                }
            }
            thread::sleep(Duration::from_millis(150));
        }
    }

    fn run_crm(&self, host: &str, args: &[&str]) {
        // Failures are expected while faults are injected.
        let _ = self.cluster.crm(host, args);
    }

    fn increment_counter(&self, host: &str) {
        let program = self.cluster.lab.disk(host).join("tools/cibadmin");
        let program = program.to_string_lossy();
        let one = format!(
            r#"<cluster_property_set id="cib-bootstrap-options"><nvpair id="cib-bootstrap-options-{COUNTER_PROPERTY}" name="{COUNTER_PROPERTY}" value="value++"/></cluster_property_set>"#
        );
        let argv = [
            &*program,
            "--modify",
            "--score",
            "-o",
            "crm_config",
            "-X",
            &one,
        ];
        // If the host dies during the write, the outcome is unknown.
        let done = self
            .cluster
            .run(host, &argv)
            .is_ok_and(|output| output.code == 0);
        let counter = if done {
            &self.acknowledged
        } else {
            &self.in_doubt
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Reverts the operator's standby and move commands.
    pub(super) fn revert_operator_commands(&self) -> Result<(), ClusterError> {
        for host in self.cluster.lab.names() {
            self.cluster.crm_on_any_host(&["node", "online", &host])?;
        }
        self.cluster
            .crm_on_any_host(&["resource", "clear", "service"])?;
        Ok(())
    }
}
