//! The cluster options that the coordinator reads, and the one that it writes.

use super::CoordinatorMachine;
use super::writes::WritePurpose;
use crate::cib::Command;
use crate::coordinator::join::{self, LossProof};
use crate::coordinator::types::Effect;
use crate::policy::{EffectiveOptions, Input};
use crate::xml::Element;

impl CoordinatorMachine {
    /// Keeps the `have-watchdog` option, which the policy engine reads, in sync with what the nodes
    /// report. // rules/cluster §16.9
    pub(super) fn ensure_watchdog_option(&mut self, effects: &mut Vec<Effect>) {
        let members = self.membership.member_ids();
        let expiry_policies: Vec<_> = members.map(|id| self.expiry_policy_of(id)).collect();
        let any_watchdog = expiry_policies.iter().flatten().any(|p| p.watchdog_ms > 0);
        let all_known = expiry_policies.iter().all(Option::is_some);
        // Not the effective value: if another set overrode this write, it would repeat forever.
        let (set, pair) = self.option_ids("have-watchdog");
        let recorded = (self.cib.section("crm_config")).and_then(|it| it.find_id(&pair));
        let is_true = crate::terms::text::is_true(recorded.and_then(|it| it.get("value")));
        if any_watchdog == is_true
            || (!any_watchdog && !all_known)
            || self.writes.contains(&WritePurpose::Watchdog)
        {
            return;
        }
        let pair = Element::new("nvpair")
            .with("id", pair)
            .with("name", "have-watchdog")
            .with("value", any_watchdog.to_string());
        let set = Element::new("cluster_property_set")
            .with("id", set)
            .with_child(pair);
        let command = Command::modify("crm_config", set).or_create();
        self.write(WritePurpose::Watchdog, command, effects);
    }

    /// Returns the ids of the set and nvpair that hold a cluster option. If the option is not set,
    /// returns the ids that the command-line tools would create.
    fn option_ids(&self, name: &str) -> (String, String) {
        let sets = self.cib.section("crm_config").into_iter();
        let found = sets.flat_map(|config| config.children()).find_map(|set| {
            let mut pairs = set.children_named("nvpair");
            let pair = pairs.find(|pair| pair.get("name") == Some(name))?;
            Some((set.id()?.to_owned(), pair.id()?.to_owned()))
        });
        found.unwrap_or_else(|| {
            let set = crate::cib::config::nvset::BOOTSTRAP;
            (set.to_owned(), format!("{set}-{name}"))
        })
    }

    pub(super) fn loss_proof(&self) -> LossProof {
        let options = self.options();
        let policy = options.value("no-quorum-policy").unwrap_or_default();
        join::cluster_loss_proof(options.fencing_enabled(), &policy.to_ascii_lowercase())
    }

    /// Returns the cluster options in effect.
    pub(super) fn options(&self) -> EffectiveOptions {
        EffectiveOptions::evaluate(&self.cib, &self.policy_input())
    }

    pub(super) fn policy_input(&self) -> Input {
        Input {
            utc_offset_s: self.utc_offset_s,
            ..Input::at(self.now_s)
        }
    }
}
