//! Fail counts, failure expiry, and clearing of fail counts (rules/input §25).

use std::collections::BTreeSet;

use super::clone::strip_instance_number;
use super::digest::DigestComparison;
use super::history::HistoryOp;
use super::options::ms_to_seconds;
use super::{ActionRequest, Facts};
use crate::cib::status::record::Recurrence;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::terms::{Score, Verb, text};

/// Failures of a resource on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FailCount {
    /// The number of failures.
    pub count: Score,
    /// Time of the last failure, in seconds since the epoch; 0 if there is none.
    pub last_failure_s: i64,
}

/// Options for counting failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FailQuery {
    /// Count expired failures as 0.
    pub effective: bool,
    /// Include the failures of launched resources.
    pub launched: bool,
}

/// Resources whose `failure-timeout` is permanently disabled because an operation with
/// on-fail=block failed (rules/input §25.2). Fail count queries add resources to the set, so its
/// content depends on the order of the queries. Later scheduler steps must therefore start from
/// [`Facts::timeouts_off`].
pub type TimeoutsOff = BTreeSet<RscIdx>;

impl Facts {
    /// Counts failures. // rules/input §25.2
    pub fn fail_count(
        &self,
        timeouts_off: &mut TimeoutsOff,
        rsc: RscIdx,
        node: NodeIdx,
        query: FailQuery,
    ) -> FailCount {
        self.count_failures(timeouts_off, rsc, node, query, None)
    }

    fn count_failures(
        &self,
        timeouts_off: &mut TimeoutsOff,
        rsc: RscIdx,
        node: NodeIdx,
        query: FailQuery,
        entry: Option<&HistoryOp>,
    ) -> FailCount {
        let resource = &self.rscs[rsc];
        let attributes = &self.nodes[node].attributes;
        let anonymous = !resource.flags.unique;
        let known = resource
            .history_id
            .as_ref()
            .unwrap_or(&resource.id)
            .as_str();
        let name = if anonymous {
            strip_instance_number(known)
        } else {
            known
        };
        let matching = |prefix: &'static str| {
            attributes
                .with_prefix(prefix)
                .filter(move |(attribute, _)| {
                    matches_resource(&attribute[prefix.len()..], name, anonymous)
                })
        };
        let mut count = matching("fail-count-")
            .map(|(_, value)| self.score(value).unwrap_or(Score::ZERO))
            .fold(Score::ZERO, |sum, value| sum + value);
        let mut last_failure_s = matching("last-failure-")
            .map(|(_, value)| text::integer(value).unwrap_or(0))
            .fold(0, i64::max);
        if count > Score::ZERO
            && self.failure_timeout_s(timeouts_off, rsc) > 0
            && self.failure_blocks(rsc, node, entry)
        {
            timeouts_off.insert(rsc);
        }
        let timeout_s = self.failure_timeout_s(timeouts_off, rsc);
        if query.effective
            && count > Score::ZERO
            && last_failure_s > 0
            && timeout_s > 0
            && self.now_s > last_failure_s.saturating_add(timeout_s)
        {
            count = Score::ZERO;
        }
        if query.launched && self.bundle_of(rsc).is_none() {
            for &launched in &resource.launched {
                let more = self.count_failures(timeouts_off, launched, node, query, entry);
                if more.count > Score::ZERO {
                    count += more.count;
                    last_failure_s = last_failure_s.max(more.last_failure_s);
                }
            }
        }
        if count == Score::ZERO {
            last_failure_s = 0;
        }
        FailCount {
            count,
            last_failure_s,
        }
    }

    /// Whether restarts on the node have not helped. // rules/cluster §11.1
    #[must_use]
    pub fn keeps_failing(&self, rsc: RscIdx, node: NodeIdx) -> bool {
        let resource = &self.rscs[rsc];
        let mut failed = self.failed_ops.iter().filter(|it| {
            let is_sibling = !resource.flags.unique && self.rscs[it.rsc].xml_id == resource.xml_id;
            it.node == node && (it.rsc == rsc || is_sibling)
        });
        failed.any(|it| {
            let op = &self.history.at(it.entry.0).recorded.ops[it.entry.1];
            match Recurrence::of_entry(&op.element, op.call_id) {
                Recurrence::Ordinary | Recurrence::Premature => false,
                Recurrence::Persistent => !resource.meta.contains("migration-threshold"),
                Recurrence::Rapid => true,
            }
        })
    }

    fn failure_timeout_s(&self, timeouts_off: &TimeoutsOff, rsc: RscIdx) -> i64 {
        if timeouts_off.contains(&rsc) {
            0
        } else {
            ms_to_seconds(self.rscs[rsc].failure_timeout_ms)
        }
    }

    // Whether an operation with `on-fail=block` has failed on the node. rules/input §25.3
    fn failure_blocks(&self, rsc: RscIdx, node: NodeIdx, entry: Option<&HistoryOp>) -> bool {
        let resource = &self.rscs[rsc];
        let base = strip_instance_number(resource.id.as_str());
        let blocking: Vec<_> = resource
            .ops
            .iter()
            .filter(|op| op.element.get("on-fail") == Some("block"))
            .collect();
        if blocking.is_empty() {
            return false;
        }
        let matches = |recorded: &HistoryOp| {
            blocking.iter().any(|op| {
                recorded
                    .task
                    .as_str()
                    .eq_ignore_ascii_case(op.name.as_str())
                    && recorded.interval_ms == op.interval_ms
                    && (recorded.id() == format!("{base}_last_failure_0")
                        || (recorded.id() == format!("{base}_{}_{}", op.name, op.interval_ms)
                            && recorded.rc.unwrap_or(-1) != recorded.target_rc))
            })
        };
        match entry {
            Some(entry) => matches(entry),
            None => self
                .recorded_ops(base, self.nodes[node].name.as_str())
                .iter()
                .any(matches),
        }
    }

    /// Whether clearing this fail count has already been requested. // rules/input §31 point 4a
    #[must_use]
    pub fn clears_failcount(&self, rsc: RscIdx, node: NodeIdx) -> bool {
        self.wishes.iter().any(|request| {
            matches!(request, ActionRequest::ClearFailcount { rsc: r, node: n, .. } if *r == rsc && *n == node)
        })
    }

    /// Whether a recorded result has expired. // rules/input §25.4
    pub(super) fn check_expired(
        &mut self,
        rsc: RscIdx,
        node: NodeIdx,
        entry: (usize, usize),
        op: &HistoryOp,
    ) -> bool {
        if op.status == Some(7) {
            return false;
        }
        let is_last_failure = op.flags.last_failure;
        let mut timeouts_off = std::mem::take(&mut self.timeouts_off);
        let timeout_s = self.failure_timeout_s(&timeouts_off, rsc);
        let effective = FailQuery {
            effective: true,
            launched: false,
        };
        let mut expired = false;
        let mut unexpired = FailCount::default();
        if timeout_s > 0
            && let Some(changed_s) = op.last_rc_change
        {
            unexpired = self.count_failures(&mut timeouts_off, rsc, node, effective, Some(op));
            let expires_s = changed_s.saturating_add(timeout_s);
            expired = self.now_s >= expires_s
                && !self.keeps_connection_failure(rsc, op)
                && !self.awaits_recovery(rsc, node, op);
            // The fail count may have expired earlier than this result will. The fail count is
            // cleared only when this result expires, so request a recheck for the result's expiry
            // time.
            if unexpired.count == Score::ZERO
                && self.now_s < expires_s
                && self
                    .count_failures(&mut timeouts_off, rsc, node, FailQuery::default(), Some(op))
                    .count
                    != Score::ZERO
            {
                self.propose_recheck(expires_s);
            }
            if unexpired.count != Score::ZERO {
                self.propose_recheck(
                    unexpired
                        .last_failure_s
                        .saturating_add(timeout_s)
                        .saturating_add(1),
                );
            }
        }
        let mut reason = None;
        if expired {
            let all =
                self.count_failures(&mut timeouts_off, rsc, node, FailQuery::default(), Some(op));
            if all.count != Score::ZERO {
                if unexpired.count == Score::ZERO {
                    reason = Some("it expired");
                } else {
                    expired = false;
                }
            } else if is_last_failure && self.rscs[rsc].reconnect_interval_ms > 0 {
                reason = Some("reconnect interval is set");
            }
        }
        self.timeouts_off = timeouts_off;
        if !expired && is_last_failure && matches!(op.task, Verb::Start | Verb::Monitor) {
            if self.address_is_deferred(rsc) {
                self.wishes
                    .push(ActionRequest::DeferredFailureCheck { rsc, node, entry });
            } else if matches!(
                self.compare_digest(rsc, node, op, None),
                DigestComparison::Mismatch | DigestComparison::Restart
            ) {
                reason = Some("resource parameters have changed");
            }
        }
        if let Some(reason) = reason {
            self.request_clear_failcount(rsc, node, reason);
        }
        expired && !(op.is_probe() && matches!(op.rc, Some(0 | 7 | 8 | 190 | 191)))
    }

    /// Whether a monitor of a managed resource still fails, and nothing has been done about that. Its
    /// time comes from its node's clock, so the failure may look old from the start.
    fn awaits_recovery(&self, rsc: RscIdx, node: NodeIdx, op: &HistoryOp) -> bool {
        let resource = &self.rscs[rsc];
        let is_candidate = op.interval_ms > 0
            && op.rc != Some(op.target_rc)
            && resource.flags.managed
            && !resource.flags.connection;
        is_candidate && self.own_status().is_some() && {
            let ops = self.recorded_ops(resource.id.base(), self.nodes[node].name.as_str());
            let monitors = || ops.iter().filter(|it| it.interval_ms == op.interval_ms);
            ops.iter().all(|it| it.call_id <= op.call_id)
                && monitors().all(|it| it.call_id < op.call_id || it.rc != Some(it.target_rc))
        }
    }

    // A remote connection's failure is kept until its node has been fenced. // rules/input §25.4 "hold"
    fn keeps_connection_failure(&self, rsc: RscIdx, op: &HistoryOp) -> bool {
        let resource = &self.rscs[rsc];
        resource.reconnect_interval_ms > 0
            && self.options.fencing_enabled
            && op.task == Verb::Monitor
            && op.interval_ms > 0
            && self
                .node_by_name(resource.id.as_str())
                .is_some_and(|node| !self.nodes[node].fenced)
    }

    fn request_clear_failcount(&mut self, rsc: RscIdx, node: NodeIdx, reason: &'static str) {
        let resource = &self.rscs[rsc];
        let fenced_first = self.options.fencing_enabled && resource.reconnect_interval_ms > 0;
        let after_fencing = self
            .node_by_name(resource.id.as_str())
            .filter(|_| fenced_first);
        self.wishes.push(ActionRequest::ClearFailcount {
            rsc,
            node,
            reason,
            after_fencing,
        });
    }
}

/// Whether the attribute name after `fail-count-` or `last-failure-` refers to this resource:
/// `NAME#TASK_INTERVAL`, or also `NAME:N#...` for anonymous instances. The name is matched as in a
/// regular expression, so its dots match any character. // rules/input §25.1
fn matches_resource(rest: &str, name: &str, anonymous: bool) -> bool {
    let (rest, name) = (rest.as_bytes(), name.as_bytes());
    let same = |(a, b): (&u8, &u8)| a == b || *b == b'.';
    if rest.len() <= name.len() || !rest.iter().zip(name).all(same) {
        return false;
    }
    let mut rest = &rest[name.len()..];
    if anonymous && rest[0] == b':' {
        let digits = rest[1..].iter().take_while(|b| b.is_ascii_digit()).count();
        if digits == 0 {
            return false;
        }
        rest = &rest[1 + digits..];
    }
    let Some((b'#', operation)) = rest.split_first() else {
        return false;
    };
    let digits = operation
        .iter()
        .rev()
        .take_while(|b| b.is_ascii_digit())
        .count();
    let before = operation.len() - digits;
    digits > 0 && before >= 2 && operation[before - 1] == b'_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fail_count_attributes_match_resource_and_operation() {
        assert!(matches_resource("db#monitor_10000", "db", false));
        assert!(!matches_resource("db", "db", false));
        assert!(!matches_resource("db2#monitor_10000", "db", false));
        assert!(!matches_resource("db:0#start_0", "db", false));
        assert!(matches_resource("db:0#start_0", "db", true));
        assert!(!matches_resource("db:#start_0", "db", true));
        assert!(!matches_resource("db#start", "db", true));
        assert!(!matches_resource("db#_0", "db", true));
    }
}
