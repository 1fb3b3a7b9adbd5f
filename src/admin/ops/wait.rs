//! Waits for the cluster to become idle after a change.

use std::time::Duration;

use crate::{
    access::{Access, ChangeSignal},
    cib::{Cib, Excerpt},
    clock::Mono,
    failure::Failure,
    ops::{cluster, plan::describe_remaining_actions},
    rpc::HealthReportRequest,
    terms::CrmExit,
    waiting::InterruptibleWait,
};

/// Polling interval while there is no subscription. Also the longest delay of a read after a change.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The longest wait for a change. No notification comes for a rule that depends on the time, nor on a
/// remote or isolated node.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// While changes keep coming, the pause after a read is this multiple of the time that it took.
const PAUSE_FACTOR: u64 = 3;

/// How long the cluster must stay idle. An agent's last writes may follow its result.
const SETTLE_TIME: Duration = Duration::from_millis(100);

/// Interval between checks for actions that repeat without effect, in milliseconds.
const REPEAT_CHECK_INTERVAL_MS: u64 = 5_000;

/// A wait for a condition of the CIB. The caller reads the CIB after `begin` and after each `next`.
pub(crate) struct ChangeWait {
    /// Subscribed before the latest read, so that no change is missed.
    signal: Option<ChangeSignal>,
    read_at: Mono,
    waiting: InterruptibleWait,
}

impl ChangeWait {
    pub(crate) fn begin(access: &mut dyn Access) -> Self {
        Self {
            waiting: InterruptibleWait::begin(),
            signal: access.subscribe(),
            read_at: Mono::now(),
        }
    }

    /// Shows what is awaited, and returns when the CIB should be read again. Fails on Ctrl-C.
    pub(crate) fn next(
        &mut self,
        access: &mut dyn Access,
        awaited: &str,
        deadline: Mono,
    ) -> Result<(), Failure> {
        self.waiting.show_progress(awaited);
        let now = Mono::now();
        let mut pause = POLL_INTERVAL;
        if let Some(signal) = &mut self.signal {
            let mut left = RECHECK_INTERVAL.min(Duration::from_millis(deadline.since(now)));
            while !signal(left.min(POLL_INTERVAL)) {
                self.waiting.pause(Duration::ZERO)?;
                left = left.saturating_sub(POLL_INTERVAL);
                if left.is_zero() {
                    self.read_at = Mono::now();
                    return Ok(());
                }
            }
            let due = now.plus(PAUSE_FACTOR * now.since(self.read_at));
            pause = pause.min(Duration::from_millis(due.since(Mono::now())));
        }
        // The next read covers the changes during the pause, so the daemon need not send them.
        self.signal = None;
        self.waiting.pause(pause)?;
        (self.signal, self.read_at) = (access.subscribe(), Mono::now());
        Ok(())
    }
}

/// Waits until the daemon responds, and then until the cluster is idle. The daemon may have only
/// just started.
pub fn until_ready(access: &mut dyn Access, seconds: u64) -> Result<(), Failure> {
    let deadline = Mono::now().plus(seconds * 1000);
    let mut waiting = InterruptibleWait::begin();
    loop {
        match access.excerpt(&Excerpt::Attributes(None)) {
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
    let mut was_idle = false;
    let mut next_repeat_check = Mono::now().plus(REPEAT_CHECK_INTERVAL_MS);
    let mut changes = ChangeWait::begin(access);
    loop {
        let cib = access.cib()?;
        let Some(remaining) = describe_remaining_actions(&cib) else {
            if was_idle {
                return Ok(());
            }
            changes.waiting.pause(SETTLE_TIME)?;
            if is_current(access, &cib)? {
                return Ok(());
            }
            was_idle = true;
            continue;
        };
        was_idle = false;
        if Mono::now() >= next_repeat_check {
            ensure_converging(access)?;
            next_repeat_check = Mono::now().plus(REPEAT_CHECK_INTERVAL_MS);
        }
        if Mono::now() >= deadline {
            return Err(Failure::new(
                CrmExit::TIMEOUT,
                format!("the cluster is still busy after {seconds} s"),
            )
            .with_hint("see crm status and crm explain RESOURCE"));
        }
        changes.next(access, &remaining, deadline)?;
    }
}

/// Whether the cluster's CIB still has the version and the node states of `cib`.
fn is_current(access: &mut dyn Access, cib: &Cib) -> Result<bool, Failure> {
    let excerpt = Excerpt::Attributes(None);
    Ok(excerpt.cut(access.excerpt(&excerpt)?.root()) == excerpt.cut(cib.root()))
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
        cib::Command,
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

    /// A cluster that has a resource to start until the fifth wait for a change.
    #[derive(Default)]
    struct SlowStart {
        waits: std::rc::Rc<std::cell::Cell<u32>>,
        whole_reads: u32,
    }

    impl Access for SlowStart {
        fn cib(&mut self) -> Result<Cib, Failure> {
            self.whole_reads += 1;
            self.excerpt(&Excerpt::Attributes(None))
        }

        fn excerpt(&mut self, _: &Excerpt) -> Result<Cib, Failure> {
            const BUSY: &str = r#"<cib have-quorum="1"><configuration>
                <nodes><node id="1" uname="n1"/></nodes>
                <resources><primitive id="r" class="ocf" provider="x" type="S"/></resources>
                </configuration><status><node_state id="1" uname="n1" in_ccm="true" crmd="online"
                join="member" expected="member"/></status></cib>"#;
            Ok(match self.waits.get() {
                ..5 => Cib::parse(BUSY, &crate::xml::Limits::CIB).expect("well-formed"),
                _ => Cib::empty(),
            })
        }

        fn subscribe(&mut self) -> Option<ChangeSignal> {
            let waits = std::rc::Rc::clone(&self.waits);
            Some(Box::new(move |_| {
                waits.set(waits.get() + 1);
                waits.get() == 5
            }))
        }

        fn write(&mut self, _: Command) -> Result<Option<Element>, Failure> {
            unreachable!("nothing is written")
        }

        fn ask(&mut self, _: AdminRequest) -> Result<AdminResponse, Failure> {
            Ok(AdminResponse::Done)
        }

        fn live(&self) -> bool {
            true
        }
    }

    #[test]
    fn wait_reads_the_cib_only_at_first_and_after_a_change() {
        let mut cluster = SlowStart::default();
        until_idle(&mut cluster, 600).expect("the cluster becomes idle");
        assert_eq!((cluster.waits.get(), cluster.whole_reads), (5, 2));
    }

    #[test]
    fn wait_without_a_change_ends_at_the_deadline() {
        let failure = until_idle(&mut SlowStart::default(), 0).expect_err("it stays busy");
        assert_eq!(failure.exit, CrmExit::TIMEOUT);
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
