//! Detects parameter changes by comparing digests of the current definition with those recorded in
//! the history (rules/input §28).

use std::cmp::Ordering;
use std::sync::Arc;

use super::Facts;
use super::history::{ComparisonResult, HistoryOp};
use super::nvset;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nvtable::NvTable;
use crate::terms::{Verb, text};
use crate::xml::{Element, digest};

/// Result of comparing recorded digests with those of the current definition. // rules/input §28.3
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DigestComparison {
    /// Nothing changed.
    Match,
    /// No digest is recorded.
    Unknown,
    /// A parameter changed.
    Mismatch,
    /// A parameter changed that requires a restart.
    Restart,
}

/// Digests of an operation as currently defined. // rules/input §28.2
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Digests {
    /// Digest of all parameters.
    pub main: String,
    /// Digest of the parameters whose change requires a restart, if the history entry has one.
    pub restart: Option<String>,
    /// Digest of the non-private parameters; only for sanitized input and for unfencing.
    pub secure: Option<String>,
    /// Whether a mismatch requires a restart because the operation has its own parameters.
    pub preset_restart: bool,
}

impl Digests {
    /// Compares an operation's recorded digests with these.
    fn compared_with(&self, op: &HistoryOp) -> DigestComparison {
        if let (Some(current), Some(recorded)) =
            (&self.restart, op.element.get("op-restart-digest"))
            && current != recorded
        {
            return DigestComparison::Restart;
        }
        match op.element.get("op-digest") {
            None => DigestComparison::Unknown,
            Some(recorded) if recorded == self.main => DigestComparison::Match,
            Some(_) if self.preset_restart => DigestComparison::Restart,
            Some(_) => DigestComparison::Mismatch,
        }
    }
}

/// Digests computed in this run, with their cache key.
#[derive(Debug)]
pub(super) struct ComputedDigests {
    node: NodeIdx,
    task: Verb,
    interval_ms: u64,
    digests: Arc<Digests>,
}

/// Parameter names treated as private when no history entry lists them.
pub const PRIVATE: [&str; 3] = ["passwd", "password", "user"];

impl Facts {
    /// Whether this connection's address is known only after assignment. // rules/input §15.8
    #[must_use]
    pub fn address_is_deferred(&self, rsc: RscIdx) -> bool {
        self.rscs[rsc].flags.connection && self.params(rsc, None).get("addr") == Some("#uname")
    }

    /// Compares a recorded operation with the current definition. `address` is the address of a
    /// deferred connection. // rules/input §28.3
    #[must_use]
    pub fn compare_digest(
        &self,
        rsc: RscIdx,
        node: NodeIdx,
        op: &HistoryOp,
        address: Option<&str>,
    ) -> DigestComparison {
        let current = self.digests(rsc, &op.task, op.interval_ms, node, Some(op), address);
        let compared = op.compared.get();
        match compared.filter(|it| Arc::ptr_eq(&it.digests, &current)) {
            Some(compared) => compared.verdict,
            None => current.compared_with(op),
        }
    }

    /// Whether the operation need not be compared with its definition again. That is the case if
    /// the operation matched the definition before, the definition is unchanged, and no other
    /// operation in the history entry has the same task and interval.
    #[must_use]
    pub fn is_settled(&self, rsc: RscIdx, op: &HistoryOp) -> bool {
        let same = |it: &&ComparisonResult| Arc::ptr_eq(&it.spec, &self.rscs[rsc].spec);
        let compared = op.compared.get().filter(same);
        op.flags.unique
            && compared.is_some_and(|it| it.configured && it.verdict == DigestComparison::Match)
    }

    /// Whether only private parameters changed, that is, the recorded secure digest matches the
    /// current one. // rules/actions §6.2
    #[must_use]
    pub fn only_private_changed(
        &self,
        rsc: RscIdx,
        node: NodeIdx,
        op: &HistoryOp,
        address: Option<&str>,
    ) -> bool {
        let Some(recorded) = op
            .element
            .get("op-secure-digest")
            .filter(|_| self.sanitized)
        else {
            return false;
        };
        let current = self.digests(rsc, &op.task, op.interval_ms, node, Some(op), address);
        current.secure.as_deref() == Some(recorded)
    }

    /// Returns the digests of a resource's operation on a node. They are computed once per
    /// resource, node, task and interval, even if several history entries with that key differ.
    /// // rules/input §28.2
    #[must_use]
    pub fn digests(
        &self,
        rsc: RscIdx,
        task: &Verb,
        interval_ms: u64,
        node: NodeIdx,
        entry: Option<&HistoryOp>,
        address: Option<&str>,
    ) -> Arc<Digests> {
        let mut cached = self
            .context
            .digests
            .lock()
            .expect("digest computation does not panic while holding the lock");
        let of_rsc = cached.entry(rsc).or_default();
        let key = |it: &&ComputedDigests| {
            it.node == node && it.interval_ms == interval_ms && it.task == *task
        };
        if let Some(computed) = of_rsc.iter().find(key) {
            return Arc::clone(&computed.digests);
        }
        let make = || {
            let element = entry.map(|entry| &entry.element);
            Arc::new(self.compute_digests(rsc, task, interval_ms, node, element, address))
        };
        let digests = match entry.filter(|_| address.is_none()) {
            None => make(),
            Some(entry) => self.cached_digests(rsc, entry, make),
        };
        of_rsc.push(ComputedDigests {
            node,
            task: task.clone(),
            interval_ms,
            digests: Arc::clone(&digests),
        });
        digests
    }

    /// Returns the digests that are cached in the history entry, if they were computed from the
    /// current definition object. Otherwise computes new digests. Comparing object identity is
    /// enough, because a new definition object is created whenever the enclosing element or the
    /// defaults change.
    fn cached_digests(
        &self,
        rsc: RscIdx,
        entry: &HistoryOp,
        make: impl FnOnce() -> Arc<Digests>,
    ) -> Arc<Digests> {
        let spec = &self.rscs[rsc].spec;
        let cached = entry.compared.get();
        if let Some(cached) = cached.filter(|cached| Arc::ptr_eq(&cached.spec, spec)) {
            return Arc::clone(&cached.digests);
        }
        let digests = make();
        if self.has_static_parameters(rsc) {
            // The cell can be set only once. If it holds the result for an earlier definition, the
            // digests are recomputed on each run until the entry changes.
            let _ = entry.compared.set(ComparisonResult {
                spec: Arc::clone(spec),
                digests: Arc::clone(&digests),
                verdict: digests.compared_with(entry),
                configured: entry.interval_ms == 0
                    || self
                        .find_op(rsc, &entry.task.clone().into(), entry.interval_ms, false)
                        .is_some(),
            });
        }
        digests
    }

    /// Whether the parameters of a resource and its operations depend only on its definition.
    fn has_static_parameters(&self, rsc: RscIdx) -> bool {
        let has_rules = |blocks: &[nvset::NvBlock]| nvset::have_rules(blocks);
        let ops = &self.rscs[rsc].ops;
        !self
            .self_and_ancestors(rsc)
            .any(|at| has_rules(&self.rscs[at].spec.params))
            && !ops
                .iter()
                .any(|op| has_rules(&op.params) || has_rules(&op.meta))
            && !has_rules(&self.context.op_defaults)
            && !self.address_is_deferred(rsc)
    }

    fn compute_digests(
        &self,
        rsc: RscIdx,
        task: &Verb,
        interval_ms: u64,
        node: NodeIdx,
        entry: Option<&Element>,
        address: Option<&str>,
    ) -> Digests {
        let params = self.params(rsc, Some(node));
        let mut all = NvTable::new();
        if let Some(address) = address.filter(|_| self.address_is_deferred(rsc)) {
            all.set("addr", address);
        }
        all.add_missing(&params);
        let task = task.clone().into();
        let op = self.find_op(rsc, &task, interval_ms, true);
        let own = op
            .map(|op| self.op_params(rsc, op, Some(node)))
            .unwrap_or_default();
        all.add_missing(&own);
        all.retain(is_digest_parameter);
        let mut secure_base = all.clone();
        if interval_ms > 0 {
            let meta = self.op_meta(rsc, Some(node), &task, interval_ms);
            all.add("CRM_meta_timeout", meta.timeout_ms.to_string());
            secure_base.add("CRM_meta_timeout", meta.timeout_ms.to_string());
        }
        let restart = entry
            .filter(|entry| entry.has("op-restart-digest"))
            .map(|entry| match entry.get("op-force-restart") {
                None => operation_digest(&all),
                Some(names) => {
                    let mut some = all.clone();
                    some.retain(|name, _| names.split_ascii_whitespace().any(|n| n == name));
                    operation_digest(&some)
                }
            });
        let wants_secure =
            entry.is_none_or(|entry| self.sanitized && entry.has("op-secure-digest"));
        let secure = wants_secure.then(|| {
            let old = self.uses_legacy_digest(entry);
            let mut base = if old { (*params).clone() } else { secure_base };
            base.retain(is_digest_parameter);
            match entry {
                None => base.retain(|name, _| !PRIVATE.contains(&name)),
                Some(entry) => {
                    let private = entry.get("op-secure-params").unwrap_or_default();
                    base.retain(|name, _| !private.split_ascii_whitespace().any(|p| p == name));
                }
            }
            if old && self.rscs[rsc].flags.fence_device {
                base.retain(|name, _| !is_fencer_parameter(name));
            }
            operation_digest(&base)
        });
        Digests {
            main: operation_digest(&all),
            restart,
            secure,
            preset_restart: interval_ms == 0 && !own.is_empty(),
        }
    }
}

impl Facts {
    /// Whether an entry's digests use the parameter selection from before feature set 3.16.0.
    /// // rules/input §28.2
    pub fn uses_legacy_digest(&self, entry: Option<&Element>) -> bool {
        let feature_set = entry.and_then(|entry| entry.get("crm_feature_set"));
        let feature_set = feature_set.unwrap_or(&self.feature_set);
        text::compare_versions(feature_set, "3.16.0") == Ordering::Less
    }
}

fn operation_digest(table: &NvTable) -> String {
    digest::operation(table.iter())
}

/// Whether a parameter is included in digests.
pub fn is_digest_parameter(name: &str, _value: &str) -> bool {
    !name.starts_with("CRM_meta_")
        && !matches!(
            name,
            "id" | "crm_feature_set"
                | "op-digest"
                | "on_node"
                | "on_node_uuid"
                | "pcmk_external_ip"
        )
}

/// Whether a fence device parameter is read by the fencer itself. // rules/input §28.2
pub fn is_fencer_parameter(name: &str) -> bool {
    const KNOWN: [&str; 9] = [
        "provides",
        "stonith-timeout",
        "pcmk_action_limit",
        "pcmk_delay_base",
        "pcmk_delay_max",
        "pcmk_host_argument",
        "pcmk_host_check",
        "pcmk_host_list",
        "pcmk_host_map",
    ];
    const SUFFIXES: [&str; 3] = ["_action", "_timeout", "_retries"];
    KNOWN.contains(&name)
        || name
            .strip_prefix("pcmk_")
            .is_some_and(|rest| SUFFIXES.iter().any(|s| rest.ends_with(s)))
}
