//! Plans a round: which faults and operator actions happen when. Pure, so a seed repeats the plan
//! whatever the cluster does.

use clap::ValueEnum;
use rand::RngExt;
use rand::rngs::StdRng;

use super::faults::Fault;
use super::verdict::RECOVERY_MS;
use super::world::{Device, World, pick};

/// The time that a restarted daemon is allowed for renewing its lease.
pub(super) const DAEMON_STARTUP_MS: u64 = 1_500;

/// What the simulated operator does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Action {
    /// Puts a node in standby, or back online
    Standby,
    /// Moves a resource, or clears the move
    Move,
    /// Cleans up failures, or deletes operation history
    Cleanup,
    /// Turns maintenance on or off for the cluster, a node or a resource
    Maintenance,
    /// Replaces the CIB with one from the start of this or an earlier round
    PushCib,
    /// Restarts a daemon as `systemctl reload` does
    Reload,
    /// Makes a node a learner, or a voter again
    Voters,
    /// Removes a node, after a shutdown or during a fault, and joins it again
    Replace,
}

/// One operator action with its arguments. An action ignores those that it does not need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Operation {
    pub(super) action: Action,
    /// The host on which the operator runs the command.
    pub(super) via: String,
    pub(super) host: String,
    /// Index in [`World::resources`].
    pub(super) resource: usize,
    /// Selects among the forms of the action; 0 to 99.
    pub(super) variant: usize,
}

/// One fault with its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Injection {
    pub(super) fault: Fault,
    pub(super) host: String,
    /// Another host, for a fault between two.
    pub(super) peer: String,
    pub(super) duration_ms: u64,
    /// 0 to 99.
    pub(super) severity: u64,
}

/// An element of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    Inject(Injection),
    Operate(Operation),
}

/// How hard a round is. The fewer hosts have faults, the more the audit can demand of the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Intensity {
    /// Only short interruptions and harmless actions, so nothing may be stopped or fenced.
    Tolerable,
    /// Any fault, but all on one host.
    OneHost,
    /// Any fault on any host.
    AllHosts,
}

/// The inputs for planning a round.
pub(super) struct Planner<'a> {
    pub(super) world: &'a World,
    pub(super) faults: &'a [Fault],
    pub(super) actions: &'a [Action],
    pub(super) round_ms: u64,
    /// The longest interruption that must have no effect; 0 if there is no such guarantee.
    pub(super) tolerance_ms: u64,
}

impl Planner<'_> {
    /// Returns the steps of a round in order, each with its offset from the start of the round. If
    /// none of the selected faults suits the intensity, a higher one is used.
    pub(super) fn plan(&self, rng: &mut StdRng, intensity: Intensity) -> Vec<(u64, Step)> {
        let suits = |fault: &Fault| match intensity {
            _ if *fault == Fault::FenceBusy && self.world.device == Device::None => false,
            Intensity::Tolerable => fault.is_interruption() && self.tolerance_ms > 0,
            Intensity::OneHost => !fault.affects_several_hosts(),
            Intensity::AllHosts => true,
        };
        let faults = self.faults.iter().copied().filter(suits);
        let faults = faults.flat_map(|fault| std::iter::repeat_n(fault, fault.weight()));
        let faults: Vec<Fault> = faults.collect();
        let mut steps = match intensity {
            Intensity::AllHosts if faults.is_empty() => Vec::new(),
            _ if faults.is_empty() => return self.plan(rng, Intensity::AllHosts),
            Intensity::Tolerable => self.plan_tolerable_faults(rng, &faults),
            Intensity::OneHost | Intensity::AllHosts => self.plan_faults(rng, &faults, intensity),
        };
        let operations = self.plan_operations(rng, intensity, &steps);
        steps.extend(operations);
        steps.retain(|(at_ms, _)| *at_ms < self.round_ms);
        steps.sort_by_key(|(at_ms, _)| *at_ms);
        steps
    }

    fn plan_faults(
        &self,
        rng: &mut StdRng,
        faults: &[Fault],
        intensity: Intensity,
    ) -> Vec<(u64, Step)> {
        let victim = rng.random_range(0..self.world.hosts.len());
        let victim = (intensity == Intensity::OneHost).then_some(victim);
        let mut steps = Vec::new();
        let mut at_ms = rng.random_range(500..2_500);
        while at_ms < self.round_ms {
            let injection = self.generate_injection(rng, faults, victim);
            steps.push((at_ms, Step::Inject(injection)));
            at_ms += rng.random_range(200..6_000_u64);
        }
        steps
    }

    /// Plans interruptions and reloads that are short, and far enough apart not to add up.
    fn plan_tolerable_faults(&self, rng: &mut StdRng, faults: &[Fault]) -> Vec<(u64, Step)> {
        // Leave room for the time that injecting and healing take.
        let longest_ms = self.tolerance_ms * 19 / 20;
        let mut steps = Vec::new();
        let mut at_ms = rng.random_range(500..1_500);
        while at_ms < self.round_ms {
            let mut injection = self.generate_injection(rng, faults, None);
            injection.duration_ms = match injection.fault {
                Fault::KillDaemon => DAEMON_STARTUP_MS + 500,
                _ => injection.duration_ms.min(longest_ms),
            };
            let mut duration_ms = injection.duration_ms;
            if self.actions.contains(&Action::Reload) && rng.random_bool(0.2) {
                let reload = self.generate_operation(rng, Action::Reload);
                steps.push((at_ms, Step::Operate(reload)));
                duration_ms = DAEMON_STARTUP_MS + 1_000;
            } else {
                steps.push((at_ms, Step::Inject(injection)));
            }
            at_ms += duration_ms + RECOVERY_MS + rng.random_range(300..1_000_u64);
        }
        steps
    }

    fn plan_operations(
        &self,
        rng: &mut StdRng,
        intensity: Intensity,
        faults: &[(u64, Step)],
    ) -> Vec<(u64, Step)> {
        let mut steps = Vec::new();
        let is_tolerable = intensity == Intensity::Tolerable;
        let replaces =
            !is_tolerable && self.actions.contains(&Action::Replace) && rng.random_bool(0.4);
        if replaces {
            let mut replace = self.generate_operation(rng, Action::Replace);
            let mut at_ms = rng.random_range(0..=self.round_ms / 2);
            // Mostly aim at a host that has just had a fault, while its loss is not yet proven.
            if let Some((fault_ms, Step::Inject(injection))) = faults.get(rng.random_range(0..4))
                && rng.random_bool(0.7)
            {
                replace.host.clone_from(&injection.host);
                at_ms = fault_ms + rng.random_range(0..3_000_u64);
            }
            steps.push((at_ms, Step::Operate(replace)));
        }
        // Some actions make the audit accept more stops, so only some rounds have them.
        let (displaces, changes_voters) = (rng.random_bool(0.5), rng.random_bool(0.5));
        let suits = |action: &Action| match action {
            Action::Cleanup | Action::Maintenance | Action::PushCib => true,
            Action::Reload => !is_tolerable,
            Action::Standby | Action::Move => !is_tolerable && displaces,
            // Shutting down one of two voters would end the quorum that its removal needs.
            Action::Voters => !replaces && changes_voters,
            Action::Replace => false,
        };
        let actions: Vec<Action> = self.actions.iter().copied().filter(suits).collect();
        let mut at_ms = rng.random_range(500..3_000);
        while at_ms < self.round_ms && !actions.is_empty() {
            let action = *pick(rng, &actions);
            steps.push((at_ms, Step::Operate(self.generate_operation(rng, action))));
            at_ms += rng.random_range(200..5_000_u64);
        }
        steps
    }

    fn generate_operation(&self, rng: &mut StdRng, action: Action) -> Operation {
        Operation {
            action,
            via: pick(rng, &self.world.hosts).clone(),
            host: pick(rng, &self.world.hosts).clone(),
            resource: rng.random_range(0..self.world.resources.len()),
            variant: rng.random_range(0..100),
        }
    }

    fn generate_injection(
        &self,
        rng: &mut StdRng,
        faults: &[Fault],
        victim: Option<usize>,
    ) -> Injection {
        let hosts = &self.world.hosts;
        let fault = *pick(rng, faults);
        let host = victim.unwrap_or_else(|| rng.random_range(0..hosts.len()));
        let peer = (host + rng.random_range(1..hosts.len())) % hosts.len();
        let duration_ms = match fault {
            Fault::StopFails | Fault::StopHangs => self.round_ms,
            Fault::FenceBusy => rng.random_range(2_000..20_000),
            _ if fault.is_interruption() && !fault.needs_file_system() && rng.random_bool(0.8) => {
                let timeout_ms = *pick(rng, &self.timeouts_ms());
                let spread_ms = (timeout_ms / 4).min(400);
                rng.random_range(timeout_ms - spread_ms..=timeout_ms + spread_ms)
            }
            _ => rng.random_range(200..8_000),
        };
        Injection {
            fault,
            host: hosts[host].clone(),
            peer: hosts[peer].clone(),
            duration_ms,
            severity: rng.random_range(0..100),
        }
    }

    /// Returns the times after which the cluster changes its treatment of a silent node, with the
    /// default profile. Races are most likely when the node returns at one of them.
    fn timeouts_ms(&self) -> [u64; 12] {
        let loss = self.world.loss_timeout_ms;
        [
            350,                               // suspected
            1_100,                             // the short lease ends
            1_600,                             // an independent address is taken over
            loss - 1_000,                      // the longest tolerated interruption
            loss,                              // lost
            loss + 200,                        // the run lease ends without a fence device
            loss + self.world.device_delay_ms, // the fence device acts
            loss + 2_500,                      // contained services are killed and taken over
            loss + 5_000,                      // failed fencing is retried
            10_000,                            // the run lease ends with a fence device
            loss + 15_000,                     // lost although only the leader cannot hear it
            20_000,                            // a new coordinator stops waiting for it
        ]
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::chaos::world::tests::generated;

    fn plan(seed: u64, faults: &[Fault], intensity: Intensity) -> Vec<(u64, Step)> {
        let planner = Planner {
            world: &generated(seed),
            faults,
            actions: Action::value_variants(),
            round_ms: 40_000,
            tolerance_ms: 4_000,
        };
        planner.plan(&mut StdRng::seed_from_u64(seed), intensity)
    }

    fn injections(steps: Vec<(u64, Step)>) -> Vec<(u64, Injection)> {
        let injection = |(at_ms, step)| match step {
            Step::Inject(injection) => Some((at_ms, injection)),
            Step::Operate(_) => None,
        };
        steps.into_iter().filter_map(injection).collect()
    }

    #[test]
    fn tolerable_rounds_have_only_short_and_separate_interruptions() {
        for seed in 0..50 {
            let all = injections(plan(seed, Fault::value_variants(), Intensity::Tolerable));
            assert!(!all.is_empty());
            let mut free_ms = 0;
            for (at_ms, it) in all {
                assert!(it.fault.is_interruption() && it.duration_ms < 4_000);
                assert!(at_ms >= free_ms, "seed {seed}");
                free_ms = at_ms + it.duration_ms + RECOVERY_MS;
            }
        }
    }

    #[test]
    fn a_round_for_one_host_spares_the_others() {
        let all = injections(plan(1, Fault::value_variants(), Intensity::OneHost));
        assert!(all.len() > 1);
        assert!(all.iter().all(|(_, it)| it.host == all[0].1.host));
    }

    #[test]
    fn a_selected_fault_is_injected_at_every_intensity() {
        for intensity in [Intensity::Tolerable, Intensity::OneHost] {
            let all = injections(plan(1, &[Fault::Blackout], intensity));
            assert!(all.iter().any(|(_, it)| it.fault == Fault::Blackout));
        }
    }

    #[test]
    fn seeds_cover_every_fault_and_action() {
        let all = (0..50).flat_map(|it| plan(it, Fault::value_variants(), Intensity::AllHosts));
        let steps: Vec<Step> = all.map(|(_, step)| step).collect();
        for fault in Fault::value_variants() {
            let is_it = |step: &Step| matches!(step, Step::Inject(it) if it.fault == *fault);
            assert!(steps.iter().any(is_it), "{fault:?}");
        }
        for action in Action::value_variants() {
            let is_it = |step: &Step| matches!(step, Step::Operate(it) if it.action == *action);
            assert!(steps.iter().any(is_it), "{action:?}");
        }
    }
}
