//! The daemon's counters and gauges, for the metrics exporter. The exporter's other metrics come
//! from the cluster status.

use super::Service;
use crate::clock::Mono;
use crate::counts::{self, MetricFamily};
use crate::process::Usage;
use crate::rpc::MetricsResponse;

impl Service {
    /// Collects all of the daemon's metrics.
    pub(super) fn collect_metrics(&self) -> MetricsResponse {
        let (state, now) = (self.raft.local(), Mono::now());
        let cib = self.local_cib();
        let is_suspended = self
            .shared
            .suspension
            .lock()
            .expect("lock is not poisoned")
            .is_some();
        let suffix = match (self.is_isolated(), is_suspended) {
            (true, _) => " alone",
            (_, true) => " suspended",
            _ => "",
        };
        let heard = self.shared.heard.lock().expect("lock is not poisoned");
        let heard = heard.iter().filter_map(|(id, at)| {
            // The entry for this node dates from when it last led.
            let member = state.members.get(id).filter(|it| it.id != self.me)?;
            Some((member.name.clone(), now.since(*at)))
        });
        let lease = MetricFamily::gauge(
            "systole_lease_seconds",
            "Time for which this node's run lease stays valid if it is not renewed.",
        );
        let mut queues = MetricFamily::gauge(
            "systole_queue_length",
            "Number of events waiting in a queue of this daemon.",
        );
        for (queue, waiting) in [
            ("attributes", self.attributes.queue_len()),
            ("executor", self.executor.queue_len()),
            ("fencer", self.fencer.queue_len()),
        ] {
            queues.add(&[("queue", queue)], waiting as f64);
        }
        let options = crate::clock::effective_options(&cib);
        let loss_ms = crate::node::loss_timeout_ms(options.as_cib(), &self.timing);
        let lease_ms = self.timing.run_lease_ms(loss_ms);
        let mut families = counts::read();
        families.push(lease.with(&[], lease_ms as f64 / 1000.0));
        families.push(queues);
        families.extend(self.disks.families());
        let guard = self
            .guard_client
            .lock()
            .expect("lock is not poisoned")
            .guard_pid();
        families.extend(Usage::families([
            ("daemon", Usage::current_process()),
            (
                "guard",
                guard.and_then(|pid| Usage::for_pid(&pid.to_string())),
            ),
        ]));
        MetricsResponse {
            cib: format!("{}{suffix}", cib.version()),
            admin_group: self.common.config.admin_group.clone(),
            changed_s: state.history.entries().next_back().map(|it| it.time_s),
            heard_ms_ago: heard.collect(),
            families,
        }
    }
}
