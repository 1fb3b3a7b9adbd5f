//! What a node does with its independent IP addresses when their short lease ends.
//!
//! A gated address is only suspended, because the kernel keeps it silent. It resumes if the next
//! renewal proves that no leader has released it. Every other address is stopped.

use tracing::Level;

use super::{Effect, Machine, Now};
use crate::clock::Mono;
use crate::executor::Event;
use crate::presence::Timing;
use crate::terms::RscId;

/// Suspended addresses are stopped this long before the run lease ends. The guard kills a daemon
/// that still has addresses then.
const STOP_MARGIN_MS: u64 = 1_000;

/// Returns the shortest lease that outlasts the interval between heartbeats before they speed up.
pub(super) fn min_address_lease_ms(timing: &Timing) -> u64 {
    2 * timing.renew_ms.min(Timing::NORMAL.renew_ms)
}

/// How long a slow link is remembered, so that addresses do not keep changing their lease.
const SLOW_RENEWALS_MEMORY_MS: u64 = 60_000;

/// How old this node's renewals are when they arrive. On a slow link a short lease has ended by
/// then, so that an address could never run under it.
#[derive(Debug, Default)]
pub(super) struct RenewalDelay {
    heard: Mono,
    ages_ms: [u64; 5],
    /// The highest age that all of `ages_ms` have recently reached, and when.
    peak: (u64, Mono),
}

impl RenewalDelay {
    /// Takes the time of the latest renewal.
    pub(super) fn observe(&mut self, now: Mono, heard: Mono) {
        if heard <= self.heard {
            return;
        }
        self.heard = heard;
        self.ages_ms.rotate_left(1);
        self.ages_ms[4] = now.since(heard);
        let sustained_ms = self.ages_ms.into_iter().min().unwrap_or(0);
        if sustained_ms >= self.peak.0 || now.since(self.peak.1) > SLOW_RENEWALS_MEMORY_MS {
            self.peak = (sustained_ms, now);
        }
    }

    /// Whether renewals arrive in time for a lease of this length.
    pub(super) fn permits(&self, lease_ms: u64) -> bool {
        self.peak.0 < lease_ms * 3 / 4
    }
}

fn has_time_to_wait(now: &Now) -> bool {
    now.presence.held && now.presence.until.since(now.mono) > STOP_MARGIN_MS
}

fn warn_of_expiry(action: &str, addresses: &[RscId]) -> Effect {
    let names: Vec<&str> = addresses.iter().map(RscId::as_str).collect();
    let text = format!(
        "the short lease for independent IP addresses has expired: {action} {}",
        names.join(", ")
    );
    Effect::Log(Level::WARN, text)
}

impl Machine {
    /// Handles the end of the short lease that was last renewed at `heard`. The leader may be
    /// moving the addresses now, although the run lease is still valid.
    pub(super) fn on_short_lease_expired(
        &mut self,
        now: &Now,
        heard: Mono,
        effects: &mut Vec<Effect>,
    ) {
        self.end_addresses(now, heard, |_| true, effects);
    }

    /// Runs on every tick, because an address may have been started since the lease expired.
    pub(super) fn check_short_lease(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.resolve_suspension(now, effects);
        let heard = now.presence.heard;
        let unrenewed_ms = now.mono.since(heard);
        if now.presence.held && unrenewed_ms > min_address_lease_ms(&self.settings.timing) {
            self.end_addresses(now, heard, |lease_ms| lease_ms < unrenewed_ms, effects);
        }
    }

    fn resolve_suspension(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        let takeover = &mut self.takeover;
        let may_wait = takeover.has_gate && has_time_to_wait(now);
        let is_over = |after: &mut Mono| now.presence.heard > *after || !may_wait;
        let Some(after) = takeover.suspended_after.take_if(is_over) else {
            return;
        };
        let is_unreleased = now.presence.unrefused_since.is_some_and(|it| it <= after);
        let (text, event) = match may_wait && is_unreleased {
            true => (
                "the short lease was renewed: the suspended IP addresses answer again",
                Event::Resume,
            ),
            false => (
                "stopping the suspended IP addresses: another node may have taken them over",
                Event::StopSuspended,
            ),
        };
        effects.extend([
            Effect::Log(Level::WARN, text.into()),
            Effect::Executor(event),
        ]);
    }

    /// Suspends or stops the addresses with a short lease whose length meets `has_expired`.
    fn end_addresses(
        &mut self,
        now: &Now,
        heard: Mono,
        has_expired: impl Fn(u64) -> bool,
        effects: &mut Vec<Effect>,
    ) {
        if self.keeps_running_without_lease(now) {
            return;
        }
        let takeover = &mut self.takeover;
        let may_wait = takeover.has_gate && has_time_to_wait(now);
        let [suspended, stopped] = [true, false].map(|waits| {
            takeover.planner.local_resources_where(|it| {
                it.short_lease_ms.is_some_and(&has_expired) && (it.is_gated && may_wait) == waits
            })
        });
        if !suspended.is_empty() {
            if takeover.suspended_after.is_none() {
                takeover.suspended_after = Some(heard);
                effects.push(warn_of_expiry("suspending", &suspended));
            }
            effects.push(Effect::Executor(Event::Suspend(suspended)));
        }
        if !stopped.is_empty() {
            effects.push(warn_of_expiry("stopping", &stopped));
            effects.push(Effect::Executor(Event::StopNow(stopped)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_lease_is_given_up_only_while_renewals_keep_arriving_late() {
        let (mut delay, mut heard) = (RenewalDelay::default(), Mono(10_000));
        let mut permits_after = |renewals: u64, age_ms: u64| {
            for _ in 0..renewals {
                heard = heard.plus(100);
                delay.observe(heard.plus(age_ms), heard);
            }
            delay.permits(Timing::NORMAL.lease_ms)
        };
        assert!(permits_after(2, 3_000) && permits_after(10, 400));
        assert!(!permits_after(10, 2_000) && !permits_after(100, 1));
        assert!(permits_after(600, 1));
    }
}
