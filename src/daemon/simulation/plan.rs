//! Draws the bursts of a run. It sees nothing of the simulated nodes, so a seed gives the same
//! faults whatever the nodes do.

use super::faults::{Fault, FaultMix, MAX_MESSAGE_DELAY_MS};
use super::guard::{MSGWAIT_MS, WATCHDOG_TIMEOUT_MS};
use super::node::LEASE_TIMING;
use super::operator::OperatorCommand;
use super::random::Random;
use super::scenario::{Profile, Scenario};
use super::script::{Action, BurstScript, Step};
use crate::presence::LONGEST_LEASE_MS;
use crate::raft;

const GENERAL_FAULTS: [Fault; 21] = [
    Fault::Freeze,
    Fault::Compaction,
    Fault::Kill,
    Fault::Kill,
    Fault::Pause,
    Fault::PowerOff,
    Fault::PowerOff,
    Fault::PowerOffMany,
    Fault::Partition,
    Fault::CutSymmetric,
    Fault::CutAsymmetric,
    Fault::Leave,
    Fault::Loss,
    Fault::Delay,
    Fault::Late,
    Fault::Disk,
    Fault::Storage,
    Fault::Device,
    Fault::Failures,
    Fault::Agents,
    Fault::Voter,
];
const ELECTION_FAULTS: [Fault; 14] = [
    Fault::Compaction,
    Fault::Compaction,
    Fault::Kill,
    Fault::PowerOff,
    Fault::PowerOff,
    Fault::PowerOffMany,
    Fault::PowerOffMany,
    Fault::Partition,
    Fault::CutAsymmetric,
    Fault::Delay,
    Fault::Loss,
    Fault::Disk,
    Fault::Storage,
    Fault::Voter,
];
const FENCING_FAULTS: [Fault; 11] = [
    Fault::Freeze,
    Fault::Failures,
    Fault::Pause,
    Fault::PowerOff,
    Fault::CutSymmetric,
    Fault::CutAsymmetric,
    Fault::Partition,
    Fault::Late,
    Fault::Delay,
    Fault::Device,
    Fault::Device,
];
const LATE_MESSAGE_FAULTS: [Fault; 8] = [
    Fault::Late,
    Fault::Late,
    Fault::Kill,
    Fault::Kill,
    Fault::CutSymmetric,
    Fault::Pause,
    Fault::Delay,
    Fault::PowerOff,
];

const TIMEOUT_FAULTS: [Fault; 7] = [
    Fault::CutSymmetric,
    Fault::CutSymmetric,
    Fault::CutAsymmetric,
    Fault::Partition,
    Fault::Pause,
    Fault::Freeze,
    Fault::Storage,
];
const OUTAGE_FAULTS: [Fault; 5] = [
    Fault::CutSymmetric,
    Fault::CutSymmetric,
    Fault::CutAsymmetric,
    Fault::Partition,
    Fault::Pause,
];
const VOTER_FAULTS: [Fault; 5] = [
    Fault::Voter,
    Fault::Voter,
    Fault::Voter,
    Fault::Disk,
    Fault::Compaction,
];

/// The first burst begins when the cluster has had time to form.
const FAULTS_FROM_MS: u64 = 5_000;
const FIRST_BURST_MS: u64 = 50_000;

/// The source of a run's bursts.
pub(super) struct Planner {
    pub(super) random: Random,
    pub(super) scenario: Scenario,
    /// The number of machines, including a spare and a remote one.
    pub(super) machines: usize,
    pub(super) loss_timeout_ms: u64,
    /// The longest interruption that must have no consequence.
    pub(super) tolerated_ms: u64,
    /// No burst but the first starts after this time.
    pub(super) until: u64,
}

impl Planner {
    /// Draws a burst. An early one hits a cluster that is still starting.
    pub(super) fn burst(&mut self, is_early: bool, is_first: bool) -> BurstScript {
        let (delay_ms, duration_ms) = match is_early {
            true => (FAULTS_FROM_MS, FIRST_BURST_MS),
            false => (
                self.random.below(if is_first { 1_000 } else { 80_000 }),
                20_000 + self.random.below(30_000),
            ),
        };
        let (mix, mut steps) = (self.mix(), Vec::new());
        let mut at_ms = 0;
        while at_ms < duration_ms {
            at_ms += self.add_faults(mix, at_ms, &mut steps);
        }
        self.add_commands(mix, duration_ms, &mut steps);
        steps.sort_by_key(|step| step.at_ms);
        BurstScript {
            mix,
            delay_ms,
            duration_ms,
            steps,
        }
    }

    /// Returns the seed of the permanent loss that ends half of the runs.
    pub(super) fn loss(&mut self) -> Option<u64> {
        (self.scenario.only_loses_a_node() || self.random.one_in(2)).then(|| self.seed())
    }

    fn seed(&mut self) -> u64 {
        self.random.below(1 << 32)
    }

    fn node(&mut self) -> usize {
        self.random.below(self.machines as u64) as usize
    }

    fn mix(&mut self) -> FaultMix {
        let scenario = self.scenario;
        let is_generated = scenario.profile == Profile::Generated;
        match self.random.below(if is_generated { 12 } else { 6 }) {
            _ if scenario.profile == Profile::Interruptions => FaultMix::Harmless,
            0 | 1 => FaultMix::Anything,
            2 => FaultMix::Elections,
            3 | 4 if scenario.fencing => FaultMix::Fencing,
            3 | 4 | 11 if is_generated => FaultMix::Outages,
            3..=5 => FaultMix::Late,
            6 | 7 => FaultMix::Harmless,
            8 if !scenario.two_node => FaultMix::Voters,
            _ => FaultMix::Timeouts,
        }
    }

    /// Adds the faults that begin at `at_ms`, and returns the time until the next ones.
    fn add_faults(&mut self, mix: FaultMix, at_ms: u64, steps: &mut Vec<Step>) -> u64 {
        let (choices, gap_ms): (&[Fault], u64) = match mix {
            FaultMix::Anything => (&GENERAL_FAULTS, 7_500),
            FaultMix::Elections => (&ELECTION_FAULTS, 2_700),
            FaultMix::Fencing => (&FENCING_FAULTS, 7_500),
            FaultMix::Late => (&LATE_MESSAGE_FAULTS, 7_500),
            FaultMix::Voters => (&VOTER_FAULTS, 4_500),
            FaultMix::Timeouts => (&TIMEOUT_FAULTS, 7_500),
            FaultMix::Outages => (&OUTAGE_FAULTS, 2_100),
            FaultMix::Harmless => (&[Fault::CutSymmetric], 2_100),
        };
        let (fault, node) = (self.random.pick(choices), self.node());
        let lease_ms = LEASE_TIMING.run_lease_ms(self.loss_timeout_ms);
        let duration_ms = match mix {
            FaultMix::Timeouts => self.duration_near_a_timeout(u64::MAX),
            FaultMix::Outages => lease_ms + 2_000 + self.random.below(15_000),
            FaultMix::Harmless => self.duration_near_a_timeout(self.tolerated_ms - 100),
            _ => 200 + self.random.below(18_000),
        };
        let mut faults = vec![(fault, node, duration_ms)];
        let mut gap_ms = 200 + self.random.below(gap_ms);
        if matches!(
            mix,
            FaultMix::Timeouts | FaultMix::Outages | FaultMix::Harmless
        ) {
            gap_ms += duration_ms;
        }
        if mix == FaultMix::Outages && self.random.one_in(3) {
            faults.insert(0, (Fault::Kill, node, 0));
        }
        if mix == FaultMix::Harmless {
            gap_ms += 1_000;
            if self.random.one_in(2) {
                faults = (0..self.machines)
                    .map(|n| (fault, n, duration_ms))
                    .collect();
            }
            // Sometimes stall the disks too, to check that leases do not depend on them.
            if self.random.one_in(3) {
                faults.push((Fault::Storage, node, MAX_MESSAGE_DELAY_MS));
            }
        }
        steps.extend(faults.into_iter().map(|(fault, node, duration_ms)| Step {
            at_ms,
            action: Action::Fault(fault),
            node,
            duration_ms,
            seed: self.seed(),
        }));
        gap_ms
    }

    /// Returns a duration close to one of the cluster's timeouts, and at most `longest_ms`.
    fn duration_near_a_timeout(&mut self, longest_ms: u64) -> u64 {
        let (raft, loss_ms) = (raft::Timing::default(), self.loss_timeout_ms);
        let lease_ms = LEASE_TIMING.run_lease_ms(loss_ms);
        let mut timeouts = vec![
            raft.lease_ms,
            raft.election_ms,
            LEASE_TIMING.suspect_ms,
            LEASE_TIMING.lease_ms,
            LEASE_TIMING.lease_ms + LEASE_TIMING.stop_deadline_ms,
            self.tolerated_ms,
            loss_ms,
            lease_ms,
            lease_ms + 2_000,
            lease_ms + WATCHDOG_TIMEOUT_MS,
            loss_ms + MSGWAIT_MS,
            LONGEST_LEASE_MS,
            raft.write_deadline_ms,
        ];
        timeouts.retain(|ms| *ms <= longest_ms);
        (self.random.pick(&timeouts) + self.random.below(300) - 150).min(longest_ms)
    }

    /// Adds the operator's commands. Each burst uses only some of them, so that many bursts give the
    /// cluster no reason to stop anything.
    fn add_commands(&mut self, mix: FaultMix, duration_ms: u64, steps: &mut Vec<Step>) {
        use OperatorCommand::*;
        let mut commands = match self.scenario.profile {
            Profile::Interruptions | Profile::Neighbours | Profile::Removal => Vec::new(),
            Profile::QuickStops | Profile::SlowStops => vec![Standby, Move],
            Profile::Mixed => vec![Standby, Move, SetAttribute, DeleteHistory],
            Profile::Generated => {
                let mut all = vec![SetAttribute, PushSavedCib, DeleteHistory, Cleanup, Refresh];
                all.extend([Reload, Maintenance]);
                if mix != FaultMix::Harmless && self.random.one_in(2) {
                    all.extend([Standby, Move, Shutdown, Join, Fence]);
                }
                all.push(Remove);
                all.retain(|_| self.random.one_in(2));
                all
            }
        };
        commands.extend([Increment; 8]);
        let mut at_ms = self.random.below(800);
        while at_ms < duration_ms {
            steps.push(Step {
                at_ms,
                action: Action::Command(self.random.pick(&commands)),
                node: self.node(),
                duration_ms: 0,
                seed: self.seed(),
            });
            at_ms += 100 + self.random.below(700);
        }
    }
}
