//! IP addresses that are still configured, but silenced by the closed gate.

use systole_host::vip::list;

use super::{Effect, Invocation, Machine, Mono, Now, RscId};

/// A shorter suspension is probably a late renewal, for which notify scripts must not run.
const NOTIFY_AFTER_MS: u64 = 500;

impl Machine {
    pub(super) fn suspend(&mut self, now: Now, addresses: Vec<RscId>) {
        for rsc in addresses {
            self.suspended.entry(rsc).or_insert(now.mono);
        }
    }

    /// Monitors the addresses at once, because the guard removes them if its gate needs repair.
    pub(super) fn resume(&mut self, now: Now) {
        for rsc in std::mem::take(&mut self.suspended).keys() {
            self.make_monitors_due(now, rsc);
        }
    }

    pub(super) fn stop_suspended(&mut self, now: Now, effects: &mut Vec<Effect>) {
        for rsc in std::mem::take(&mut self.suspended).keys() {
            self.stop_now(now, rsc, effects);
        }
    }

    /// Tells `ocf:systole:notify` which of the addresses that it sees do not answer.
    pub(super) fn pass_suspended_addresses(&self, now: Now, call: &mut Invocation) {
        if call.agent.provider.as_deref() != Some("systole") || call.agent.kind != "notify" {
            return;
        }
        let address = |(rsc, since): (&RscId, &Mono)| {
            let command = self.resources.get(rsc)?.last_command.as_ref()?;

            (now.mono.since(*since) >= NOTIFY_AFTER_MS)
                .then(|| list::ips_of(&command.agent, &command.params))
        };
        let watched = call.param("addresses").unwrap_or_default();
        let addresses: Vec<String> = self
            .suspended
            .iter()
            .filter_map(address)
            .flatten()
            .map(|it| it.to_string())
            .filter(|it| watched.is_empty() || watched.contains(it))
            .collect();
        if !addresses.is_empty() {
            call.params
                .push(("CRM_meta_suspended_addresses".into(), addresses.join(" ")));
        }
    }
}
