//! Has the guard cover the resources that can be cut off, and tells the node when it does.

use super::Router;
use crate::clock::Mono;
use crate::coordinator::ownership::Isolation;
use crate::executor::Footprints;
use crate::guard::{IsolationReport, wanted_coverage};
use crate::node::Event;
use crate::node::stop_rules::{LocalIsolation, StopRules};

/// Interval between reports while the guard has covered all that it should.
const SETTLED_INTERVAL_MS: u64 = 950;

/// What the executor, the guard and the node have last said or heard.
#[derive(Debug, Default)]
pub(super) struct IsolationLink {
    footprints: Footprints,
    rules: std::sync::Arc<StopRules>,
    report: IsolationReport,
    verdicts: LocalIsolation,
    /// When the guard is asked next.
    report_at: Mono,
}

impl IsolationLink {
    pub(super) fn set_rules(&mut self, rules: &std::sync::Arc<StopRules>) {
        if !std::sync::Arc::ptr_eq(&self.rules, rules) {
            (self.rules, self.report_at) = (rules.clone(), Mono(0));
        }
    }
}

impl Router {
    pub(super) async fn update_isolation(&mut self) {
        let (now, link) = (Mono::now(), &mut self.guard.isolation);
        if let Some(footprints) = self.executor.local_resources().take_footprints() {
            // A report says nothing about endpoints that the guard has not been sent.
            (link.report.covered).retain(|it| footprints.get(it) == link.footprints.get(it));
            (link.footprints, link.report_at) = (footprints, now);
        }
        if now < link.report_at {
            return;
        }
        let wanted = wanted_coverage(&link.footprints, &link.rules);
        let needs_report = !wanted.is_empty() || link.report != IsolationReport::default();
        // A guard that is busy or restarting does not respond, but its gate stays in the kernel.
        let report = {
            let mut client = self.guard.client();
            client.send_coverage(wanted);
            needs_report.then(|| client.isolation_report()).flatten()
        };
        let link = &mut self.guard.isolation;
        let cut_off = report.as_ref().map(|it| it.cut_off.clone());
        let is_answered = report.map(|it| link.report = it).is_some();
        let verdicts = link.report.verdicts(&link.footprints);
        let is_pending = |(rsc, it)| it == &Isolation::Unknown && link.rules.isolates(rsc);
        let is_settled = !is_answered || !verdicts.iter().any(is_pending);
        link.report_at = now.plus(u64::from(is_settled) * SETTLED_INTERVAL_MS);
        if link.verdicts != verdicts {
            link.verdicts.clone_from(&verdicts);
            self.step(Event::LocalIsolation(verdicts)).await;
        }
        if let Some(resources) = cut_off.filter(|it| !it.is_empty()) {
            self.step(Event::CutOff(resources)).await;
        }
    }
}
