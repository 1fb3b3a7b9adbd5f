//! Waits for the cluster to become idle after a change.

use std::time::Duration;

use crate::{
    access::Access,
    clock::Mono,
    failure::Failure,
    ops::{cluster, plan::describe_remaining_actions},
    rpc::HealthReportRequest,
    terms::CrmExit,
    waiting::InterruptibleWait,
};

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Interval between checks for actions that repeat without effect, in milliseconds.
const REPEAT_CHECK_INTERVAL_MS: u64 = 5_000;

/// Waits until the daemon responds, and then until the cluster is idle. The daemon may have only
/// just started.
pub fn until_ready(access: &mut dyn Access, seconds: u64) -> Result<(), Failure> {
    let deadline = Mono::now().plus(seconds * 1000);
    let mut waiting = InterruptibleWait::begin();
    loop {
        match access.cib() {
            Err(failure) if failure.exit == CrmExit::DISCONNECTED && Mono::now() < deadline => {
                waiting.show_progress("the daemon is not responding yet");
                waiting.pause(POLL_INTERVAL)?;
            }
            Err(failure) => return Err(failure),
            Ok(_) => return until_idle(access, deadline.since(Mono::now()).div_ceil(1000)),
        }
    }
}

/// Waits until a transition computed from the CIB is empty. Returns immediately when offline.
///
/// # Errors
/// Fails on timeout, or if the cluster keeps repeating actions without effect.
pub fn until_idle(access: &mut dyn Access, seconds: u64) -> Result<(), Failure> {
    if !access.live() {
        return Ok(());
    }
    let deadline = Mono::now().plus(seconds * 1000);
    let mut idle_polls = 0;
    let mut next_repeat_check = Mono::now().plus(REPEAT_CHECK_INTERVAL_MS);
    let mut waiting = InterruptibleWait::begin();
    loop {
        let cib = access.cib()?;
        match describe_remaining_actions(&cib) {
            None => idle_polls += 1,
            Some(remaining) => {
                idle_polls = 0;
                waiting.show_progress(&remaining);
                if Mono::now() >= next_repeat_check {
                    ensure_converging(access)?;
                    next_repeat_check = Mono::now().plus(REPEAT_CHECK_INTERVAL_MS);
                }
            }
        }
        if idle_polls >= 2 {
            return Ok(());
        }
        if Mono::now().0 >= deadline.0 {
            return Err(Failure::new(
                CrmExit::TIMEOUT,
                format!("the cluster is still busy after {seconds} s"),
            )
            .with_hint("see crm status and crm explain RESOURCE"));
        }
        waiting.pause(POLL_INTERVAL)?;
    }
}

/// Fails if actions repeat without effect. Waiting would take too long in that case, because the DC
/// retries an unchanged transition with a backoff of up to 15 minutes.
fn ensure_converging(access: &mut dyn Access) -> Result<(), Failure> {
    // If the node reports are unavailable, e.g. to an unauthorized user, keep waiting.
    let Ok(nodes) = cluster::fetch_node_reports(access, HealthReportRequest::default()) else {
        return Ok(());
    };
    let actions: Vec<String> = nodes.into_iter().flat_map(|node| node.in_vain).collect();
    if actions.is_empty() {
        return Ok(());
    }
    let text = format!(
        "actions are repeating without effect: {}",
        actions.join(", ")
    );
    Err(Failure::new(CrmExit::ERROR, text).with_hint(
        "run `crm explain RESOURCE` to see why the actions are scheduled, or `crm resource \
         refresh RESOURCE` to probe again",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cib::{Cib, Command},
        rpc::{AdminRequest, AdminResponse, NodeHealthReport},
        xml::Element,
    };

    /// A mock two-node cluster whose second node is DC and repeats these actions without effect.
    struct TwoNodeCluster(Vec<String>);

    impl Access for TwoNodeCluster {
        fn cib(&mut self) -> Result<Cib, Failure> {
            Ok(Cib::empty())
        }

        fn write(&mut self, _: Command) -> Result<Option<Element>, Failure> {
            Ok(None)
        }

        fn ask(&mut self, _: AdminRequest) -> Result<AdminResponse, Failure> {
            let second = NodeHealthReport {
                in_vain: self.0.clone(),
                ..NodeHealthReport::default()
            };
            let nodes = vec![NodeHealthReport::default(), second];
            Ok(AdminResponse::Json(
                serde_json::to_value(nodes).unwrap_or_default(),
            ))
        }

        fn live(&self) -> bool {
            true
        }
    }

    #[test]
    fn wait_fails_when_actions_repeat_without_effect() {
        let of = |actions: &[&str]| {
            let actions = actions.iter().map(ToString::to_string).collect();
            ensure_converging(&mut TwoNodeCluster(actions))
        };
        assert!(of(&[]).is_ok());
        let failure = of(&["vip_start_0 on n1"]).expect_err("repeating actions fail the wait");
        let text = failure.to_string();
        assert!(text.contains("vip_start_0 on n1"), "{text}");
    }
}
