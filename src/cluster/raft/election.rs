//! Heartbeat and election timers with pre-vote. openraft 0.9 has no pre-vote: a disconnected node
//! would raise its term indefinitely and depose a healthy leader on its return. openraft's timers
//! are therefore disabled and replaced by this state machine.
//!
//! When leadership flaps because nodes are overloaded, each election makes it worse. A node that
//! has recently started several terms therefore backs off, in both its election timeout and its
//! retry interval.

use std::cmp::Reverse;

use crate::clock::Mono;
use crate::terms::NodeId;

use super::candidacy::CampaignPhase;
use super::types::Timing;

/// Number of elections before backoff starts: enough for a failed leader and its successor.
const ELECTIONS_BEFORE_BACKOFF: u64 = 3;
/// The count of recent elections drops by one after this many leader lease periods (30 seconds)
/// without an election.
const BACKOFF_DECAY_PERIODS: u64 = 100;
/// After this many election timeouts without a leader, the elections count as stalled.
const STALLED_AFTER_TIMEOUTS: u64 = 4;

/// An urgent election begins this long after the leader lease, so that the other voters' leases have
/// ended too.
const URGENT_MARGIN_MS: u64 = 15;

/// The node's Raft state, as input to the election timers.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct ElectionInput {
    /// Whether openraft considers this node the leader.
    pub(crate) leading: bool,
    /// Whether this node is a voter.
    pub(crate) voter: bool,
    /// Whether there is only one voter.
    pub(crate) sole_voter: bool,
    /// Number of voters with a lower id than this node, excluding the leader. Witnesses come
    /// last. It staggers the election timeouts.
    pub(crate) rank: u64,
    /// When this node last heard from a leader or granted a pre-vote to another node.
    pub(crate) last_contact: Mono,
    /// Time until which this node neither leads nor campaigns.
    pub(crate) resigned_until: Mono,
    /// Whether the takeover of addresses may be waiting for a new leader (`address-lease`).
    pub(crate) is_urgent: bool,
    /// The state of this node's latest election.
    pub(super) campaign: CampaignPhase,
}

/// The next action of the election timers.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum ElectionAction {
    /// Send heartbeats, and step again at this time.
    Heartbeat(Mono),
    /// Run a pre-vote.
    PreVote,
    /// Start an election without a pre-vote.
    Elect,
    /// Wait until this time.
    Wait(Mono),
}

/// State machine of the heartbeat and election timers.
#[derive(Debug)]
pub(crate) struct ElectionTimers {
    timing: Timing,
    /// Time of the last pre-vote or election.
    last_attempt: Option<Mono>,
    /// Attempt counter, mixed into the jitter so that two candidates do not stay in lockstep.
    attempts: u64,
    seed: u64,
    next_heartbeat: Mono,
    /// When a candidate next repeats its pre-vote.
    next_repeat: Mono,
    /// How long this node's latest election took. The jitter before the next one grows with it, so
    /// that candidates on a slow link do not split the vote again.
    campaign_ms: u64,
    /// Number of terms that this node started recently, and when that number last changed.
    recent_campaigns: (u64, Mono),
}

impl ElectionTimers {
    pub(crate) fn new(timing: Timing, seed: u64) -> Self {
        Self {
            timing,
            last_attempt: None,
            attempts: 0,
            seed,
            next_heartbeat: Mono::default(),
            next_repeat: Mono::default(),
            campaign_ms: 0,
            recent_campaigns: (0, Mono::default()),
        }
    }

    /// Records that this node is starting a new term.
    pub(crate) fn record_campaign(&mut self, now: Mono) {
        self.recent_campaigns = (self.recent_campaigns.0 + 1, now);
    }

    /// Returns the backoff factor for timeouts.
    fn backoff_factor(&mut self, now: Mono) -> u64 {
        let (count, since) = self.recent_campaigns;
        if count > 0 && now.since(since) >= BACKOFF_DECAY_PERIODS * self.timing.lease_ms {
            self.recent_campaigns = (count - 1, now);
        }
        match self.recent_campaigns.0 {
            0..=ELECTIONS_BEFORE_BACKOFF => 1,
            4..=5 => 2,
            _ => 4,
        }
    }

    /// Returns the next action at `now`.
    pub(crate) fn step(&mut self, now: Mono, input: ElectionInput) -> ElectionAction {
        if input.leading {
            (self.last_attempt, self.attempts, self.campaign_ms) = (None, 0, 0);
            if now < input.resigned_until {
                return ElectionAction::Wait(input.resigned_until);
            }
            if now < self.next_heartbeat {
                return ElectionAction::Wait(self.next_heartbeat);
            }
            self.next_heartbeat = now.plus(self.timing.heartbeat_ms);
            return ElectionAction::Heartbeat(self.next_heartbeat);
        }
        if !input.voter {
            return ElectionAction::Wait(now.plus(self.timing.election_ms));
        }
        if now < input.resigned_until {
            return ElectionAction::Wait(input.resigned_until);
        }
        if input.campaign != CampaignPhase::Over {
            self.campaign_ms = now.since(self.recent_campaigns.1);
            self.last_attempt = Some(now);
            if input.campaign == CampaignPhase::SavingVote || now < self.next_repeat {
                return ElectionAction::Wait(now.plus(self.timing.stagger_ms));
            }
            self.next_repeat = now.plus(self.timing.heartbeat_ms);
            return ElectionAction::PreVote;
        }
        if self
            .last_attempt
            .is_some_and(|last_attempt| last_attempt < input.last_contact)
        {
            (self.last_attempt, self.attempts, self.campaign_ms) = (None, 0, 0);
        }
        let backoff = self.backoff_factor(now);
        let election_ms = match input.is_urgent {
            true => self
                .timing
                .election_ms
                .min(self.timing.lease_ms + URGENT_MARGIN_MS),
            false => self.timing.election_ms,
        };
        let due = match self.last_attempt {
            None if input.sole_voter => now,
            None => input
                .last_contact
                .plus(election_ms * backoff + input.rank * self.timing.stagger_ms),
            Some(last_attempt) => {
                last_attempt.plus((self.timing.lease_ms + self.jitter_ms()) * backoff)
            }
        };
        if now < due {
            return ElectionAction::Wait(due);
        }
        self.last_attempt = Some(now);
        self.attempts += 1;
        if input.sole_voter {
            ElectionAction::Elect
        } else {
            ElectionAction::PreVote
        }
    }

    /// Returns the jitter for this node and attempt: less than three stagger intervals, or than
    /// the latest election took.
    fn jitter_ms(&self) -> u64 {
        let mixed = (self.seed ^ self.attempts.wrapping_mul(0x9E37_79B9_7F4A_7C15))
            .wrapping_mul(0xD134_2543_DE82_EF95);
        (mixed >> 33) % (3 * self.timing.stagger_ms).max(self.campaign_ms).max(1)
    }
}

/// Returns whether to grant a pre-vote. This node grants it only if it has not heard from a leader
/// recently, is no candidate, and has not recently granted a pre-vote to another node. The last
/// condition matters when two voters time out in quick succession. Without it, the later voter
/// would depose the earlier one, which has just become leader.
pub(crate) fn should_grant_pre_vote(
    timing: &Timing,
    now: Mono,
    input: ElectionInput,
    acked: Option<Mono>,
    last_grant: Option<Mono>,
    candidate_log: (u64, u64),
    own_log: (u64, u64),
) -> bool {
    let fresh = |at: Mono| now.since(at) < timing.lease_ms;
    let has_leader = if input.leading {
        acked.is_some_and(fresh) && now >= input.resigned_until
    } else {
        fresh(input.last_contact)
    };
    let is_candidate = input.campaign != CampaignPhase::Over;
    !has_leader && !is_candidate && !last_grant.is_some_and(fresh) && candidate_log >= own_log
}

/// Returns whether a candidate may get this node's pre-vote although another candidate has just got
/// it. Candidates that each hold some of the grants keep asking, and could block each other forever.
/// Once elections have stalled, a longer log therefore takes precedence, and then a lower node id.
pub(crate) fn overrides_earlier_grants(
    timing: &Timing,
    leaderless_ms: u64,
    (candidate, candidate_log): (NodeId, (u64, u64)),
    (grantee, own_log): (NodeId, (u64, u64)),
) -> bool {
    leaderless_ms > STALLED_AFTER_TIMEOUTS * timing.election_ms
        && (candidate_log, Reverse(candidate)) >= (own_log, Reverse(grantee))
}

#[cfg(test)]
mod tests {
    use super::*;

    const INPUT: ElectionInput = ElectionInput {
        leading: false,
        voter: true,
        sole_voter: false,
        rank: 1,
        last_contact: Mono(1000),
        resigned_until: Mono(0),
        is_urgent: false,
        campaign: CampaignPhase::Over,
    };

    #[test]
    fn urgent_election_begins_just_after_the_leader_lease() {
        let input = ElectionInput {
            rank: 0,
            is_urgent: true,
            ..INPUT
        };
        let mut election = ElectionTimers::new(Timing::default(), 7);
        assert_eq!(
            election.step(Mono(1300), input),
            ElectionAction::Wait(Mono(1315))
        );
        assert_eq!(election.step(Mono(1315), input), ElectionAction::PreVote);
    }

    #[test]
    fn election_timeout_starts_pre_vote_with_jittered_retries() {
        let mut election = ElectionTimers::new(Timing::default(), 7);
        assert_eq!(
            election.step(Mono(1100), INPUT),
            ElectionAction::Wait(Mono(1410))
        );
        assert_eq!(election.step(Mono(1410), INPUT), ElectionAction::PreVote);
        let ElectionAction::Wait(again) = election.step(Mono(1411), INPUT) else {
            panic!("the pre-vote was retried without a delay");
        };
        assert!((1710..1860).contains(&again.0), "{again:?}");
        let contact = ElectionInput {
            last_contact: Mono(1500),
            ..INPUT
        };
        assert_eq!(
            election.step(again, contact),
            ElectionAction::Wait(Mono(1910))
        );
    }

    #[test]
    fn repeated_elections_back_off_until_stable() {
        let timing = Timing::default();
        let mut election = ElectionTimers::new(timing, 7);
        let timeout_ms = |election: &mut ElectionTimers, contact: Mono| {
            let input = ElectionInput {
                last_contact: contact,
                rank: 0,
                ..INPUT
            };
            match election.step(contact, input) {
                ElectionAction::Wait(due) => due.since(contact),
                step => panic!("{step:?}"),
            }
        };
        let mut waits = Vec::new();
        let mut now = Mono(100_000);
        for _ in 0..7 {
            waits.push(timeout_ms(&mut election, now));
            now = now.plus(2_000);
            election.record_campaign(now);
            now = now.plus(1);
        }
        let (once, twice) = (timing.election_ms, 2 * timing.election_ms);
        assert_eq!(waits, [once, once, once, once, twice, twice, 2 * twice]);
        for _ in 0..7 {
            now = now.plus(30_000);
            timeout_ms(&mut election, now);
        }
        assert_eq!(timeout_ms(&mut election, now), once);
    }

    #[test]
    fn longer_log_or_lower_id_overrides_earlier_grants_once_elections_have_stalled() {
        let timing = Timing::default();
        let overrides = |timeouts: u64, id, index| {
            let (candidate, earlier) = ((NodeId(id), (3, index)), (NodeId(2), (3, 9)));
            overrides_earlier_grants(&timing, timeouts * timing.election_ms, candidate, earlier)
        };
        assert!(overrides(5, 3, 10) && overrides(5, 1, 9));
        assert!(!overrides(5, 3, 9) && !overrides(5, 1, 8));
        assert!(!overrides(2, 1, 10));
    }

    #[test]
    fn leader_sends_heartbeats_until_it_resigns_and_learner_never_campaigns() {
        let mut election = ElectionTimers::new(Timing::default(), 7);
        let leading = ElectionInput {
            leading: true,
            ..INPUT
        };
        let next = Mono(2000).plus(Timing::default().heartbeat_ms);
        assert_eq!(
            election.step(Mono(2000), leading),
            ElectionAction::Heartbeat(next)
        );
        assert_eq!(
            election.step(Mono(2010), leading),
            ElectionAction::Wait(next)
        );
        let resigned = ElectionInput {
            resigned_until: Mono(5000),
            ..leading
        };
        assert_eq!(
            election.step(Mono(2060), resigned),
            ElectionAction::Wait(Mono(5000))
        );
        let learner = ElectionInput {
            voter: false,
            ..INPUT
        };
        std::assert_matches!(election.step(Mono(9000), learner), ElectionAction::Wait(_));
        let sole_voter = ElectionInput {
            sole_voter: true,
            ..INPUT
        };
        assert_eq!(election.step(Mono(9000), sole_voter), ElectionAction::Elect);
    }

    #[test]
    fn denies_pre_vote_with_a_live_leader_or_a_shorter_log() {
        let timing = Timing::default();
        let grants = |now, input, acked, candidate_log| {
            should_grant_pre_vote(
                &timing,
                Mono(now),
                input,
                acked,
                Some(Mono(600)),
                candidate_log,
                (3, 9),
            )
        };
        assert!(!grants(1200, INPUT, None, (3, 9)));
        assert!(grants(1301, INPUT, None, (3, 9)));
        assert!(!grants(1301, INPUT, None, (3, 8)));
        assert!(grants(1301, INPUT, None, (4, 1)));
        let leading = ElectionInput {
            leading: true,
            ..INPUT
        };
        let silent = ElectionInput {
            last_contact: Mono(0),
            ..INPUT
        };
        assert!(
            !grants(899, silent, None, (3, 9)),
            "a pre-vote was granted at 600"
        );
        assert!(grants(900, silent, None, (3, 9)));
        assert!(!grants(9000, leading, Some(Mono(8900)), (3, 9)));
        assert!(grants(9000, leading, Some(Mono(8000)), (3, 9)));
    }
}
