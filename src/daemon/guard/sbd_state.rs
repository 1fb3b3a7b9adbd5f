//! The state of this node's SBD slots, and the self-fencing decision based on it. Pure.
//!
//! The fencing node writes a poison pill to the disks, waits for `msgwait`, and then assumes that
//! this node is dead. This node must therefore be dead by then, even if it could not read the pill.
//! It keeps running only while it has recent evidence that no pill was sent:
//!
//! ```text
//!   latest time at which   enough disks were read    ──┐
//!                          a majority heard from it  ──┴─► + msgwait - watchdog timeout: keepalives end
//! ```

use uuid::Uuid;

use crate::clock::Mono;
use crate::sbd::{Mailbox, Message};
use crate::terms::Disks;

/// Number of missed polls after which a slot counts as unreadable. A slot is polled twice per SBD
/// loop timeout, which the disk header specifies. At that rate, if two nodes fence each other, the
/// first poison pill takes effect before the second.
const MAX_MISSED_POLLS: u64 = 5;

/// How this machine self-fences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SelfFenceAction {
    Reset,
    Off,
    Crashdump,
}

/// The reaction to the message in a slot.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SlotReaction {
    /// The slot is empty.
    Nothing,
    /// Clear the slot and log this reason.
    Clear(String),
    /// Self-fence. The pill stays in the slot, visible to its sender, until this machine is back.
    Obey(SelfFenceAction),
}

/// Decides how to react to a slot's message. A pill from before this boot targeted an earlier
/// incarnation of the machine.
pub(crate) fn decide_reaction(mailbox: &Mailbox, predates_boot: bool) -> SlotReaction {
    let (message_name, from) = (mailbox.message.map(Message::as_str), &mailbox.from);
    let action = match mailbox.message {
        Ok(Message::Clear) => return SlotReaction::Nothing,
        Ok(Message::Test) => {
            return SlotReaction::Clear(format!("received a test message from {from}"));
        }
        Ok(Message::Exit) => {
            let why = "the guard exits only when the daemon stops";
            return SlotReaction::Clear(format!("ignored `exit` from {from}: {why}"));
        }
        Err(number) => {
            let why = "unknown to this release";
            return SlotReaction::Clear(format!(
                "ignored message type {number} from {from}: it is {why}"
            ));
        }
        Ok(Message::Reset) => SelfFenceAction::Reset,
        Ok(Message::Off) => SelfFenceAction::Off,
        Ok(Message::Crashdump) => SelfFenceAction::Crashdump,
    };
    match predates_boot {
        false => SlotReaction::Obey(action),
        true => SlotReaction::Clear(format!(
            "cleared a poison pill that {from} sent before this boot ({})",
            message_name.unwrap_or_default()
        )),
    }
}

pub use crate::rpc::details::SharedDisk;

/// Returns the disks through which a node with a watchdog timeout of `timeout_ms` can be fenced, or
/// the reason why it cannot.
pub(crate) fn fenceable_disks(disks: &[SharedDisk], timeout_ms: u64) -> Result<Disks, String> {
    if timeout_ms == 0 {
        return Err(
            "its watchdog is not armed, so it would not be reset if it lost its disks".into(),
        );
    }
    let is_too_short = |disk: &&SharedDisk| disk.msgwait_ms > 0 && disk.msgwait_ms < 2 * timeout_ms;
    if let Some(SharedDisk {
        device, msgwait_ms, ..
    }) = disks.iter().find(is_too_short)
    {
        let (has, needs) = (msgwait_ms / 1_000, (2 * timeout_ms).div_ceil(1_000));
        return Err(format!(
            "{device} has a msgwait of {has} s, but needs {needs} s (twice the watchdog timeout): \
             reinitialize the disk with `sbd -d {device} -4 {needs} create`, or lower the timeout \
             in systole.toml"
        ));
    }
    if disks.iter().filter(|disk| disk.is_read).count() < read_quorum(disks.len()) {
        let all = disks.iter().filter(|disk| !disk.is_read);
        let all = all.map(|disk| {
            disk.why
                .clone()
                .unwrap_or(format!("{} is not responding", disk.device))
        });
        return Err(all.collect::<Vec<String>>().join("; "));
    }
    Ok(Disks::new(disks.iter().map(|disk| disk.uuid)))
}

/// Returns how many disks must be read to be sure of seeing a poison pill that was written to a
/// majority of the disks.
fn read_quorum(disks: usize) -> usize {
    disks - disks / 2
}

/// The result of one poll of a slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PollResult {
    /// Index of the disk.
    pub(crate) disk: usize,
    /// When the poll began. Later writes may be missing from it.
    pub(crate) started_at: Mono,
    pub(crate) reading: Result<SlotReading, String>,
}

/// The data from a successful poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SlotReading {
    pub(crate) uuid: Option<Uuid>,
    pub(crate) msgwait_ms: u64,
    /// Poll interval.
    pub(crate) interval_ms: u64,
    pub(crate) action: Option<SelfFenceAction>,
}

/// The combined state of all slots.
#[derive(Debug)]
pub(crate) struct SbdState {
    /// Per disk: its status, when it was last read, and for how many milliseconds a read stays
    /// valid.
    disks: Vec<(SharedDisk, Option<Mono>, u64)>,
    /// The watchdog timeout, in milliseconds.
    timeout_ms: u64,
    /// `Some` once peers may rely on this node to honour poison pills. The value is a time up to
    /// which no pill is assumed to have been missed: this guard's start time if it took over from
    /// an earlier guard that read a slot, and 0 otherwise.
    relied_on: Option<Mono>,
    action: Option<SelfFenceAction>,
}

impl SbdState {
    /// Creates the state. Set `relied_on` if an earlier guard read a slot during this boot, because
    /// peers may then rely on this guard to honour poison pills too.
    pub(crate) fn new(now: Mono, devices: &[String], timeout_ms: u64, relied_on: bool) -> Self {
        let disk = |device: &String| SharedDisk {
            device: device.clone(),
            ..SharedDisk::default()
        };
        Self {
            disks: devices
                .iter()
                .map(|device| (disk(device), None, 0))
                .collect(),
            timeout_ms,
            relied_on: (relied_on && !devices.is_empty()).then_some(now),
            action: None,
        }
    }

    pub(crate) fn record_poll(&mut self, result: PollResult) {
        let Some((disk, read_at, stale_ms)) = self.disks.get_mut(result.disk) else {
            return;
        };
        match result.reading {
            Ok(reading) => {
                disk.uuid = reading.uuid;
                disk.msgwait_ms = reading.msgwait_ms;
                disk.why = None;
                *read_at = Some(result.started_at);
                *stale_ms = reading.interval_ms * MAX_MISSED_POLLS;
                self.action = self.action.or(reading.action);
            }
            Err(why) => disk.why = Some(why),
        }
    }

    /// Returns how to self-fence, if a poison pill was received.
    pub(crate) fn self_fence_action(&self) -> Option<SelfFenceAction> {
        self.action
    }

    /// Returns the current disk status. If the status shows that the disks are usable for fencing,
    /// also records that peers may now rely on this node to honour poison pills.
    pub(crate) fn disks(&mut self, now: Mono) -> Vec<SharedDisk> {
        let is_read = |at: Option<Mono>, stale_ms| at.is_some_and(|at| now.since(at) <= stale_ms);
        let disks = self.disks.iter().map(|(disk, at, stale_ms)| SharedDisk {
            is_read: is_read(*at, *stale_ms),
            ..disk.clone()
        });
        let disks: Vec<SharedDisk> = disks.collect();
        if !disks.is_empty() && fenceable_disks(&disks, self.timeout_ms).is_ok() {
            self.relied_on.get_or_insert(Mono(0));
        }
        disks
    }

    /// Records a clean daemon shutdown. Peers do not rely on fencing a node that runs nothing.
    pub(crate) fn record_clean_shutdown(&mut self) {
        self.relied_on = None;
    }

    /// Whether the machine may keep running. `heard` is when a majority last heard from it.
    pub(crate) fn may_keep_running(&self, now: Mono, heard: Mono) -> bool {
        if self.action.is_some() {
            return false;
        }
        let Some(since) = self.relied_on else {
            return true;
        };
        let mut reads: Vec<Mono> = self.disks.iter().filter_map(|(_, at, _)| *at).collect();
        reads.sort_unstable_by(|a, b| b.cmp(a));
        let read = reads.get(read_quorum(self.disks.len()).saturating_sub(1));
        let evidence_at = since.max(heard).max(read.copied().unwrap_or(Mono(0)));
        now < evidence_at.plus(self.grace_period_ms())
    }

    /// Returns the shortest `msgwait`, minus the watchdog timeout and a safety margin.
    fn grace_period_ms(&self) -> u64 {
        let timeouts = self.disks.iter().map(|(disk, ..)| disk.msgwait_ms);
        let msgwait_ms = timeouts.filter(|ms| *ms > 0).min();
        let left_ms = msgwait_ms.unwrap_or(0).max(2 * self.timeout_ms) - self.timeout_ms;
        left_ms - self.timeout_ms / 5
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn poll_result(disk: usize, at: u64, action: Option<SelfFenceAction>) -> PollResult {
        let reading = SlotReading {
            uuid: Some(Uuid::from_u128(disk as u128 + 1)),
            msgwait_ms: 10_000,
            interval_ms: 500,
            action,
        };
        PollResult {
            disk,
            started_at: Mono(at),
            reading: Ok(reading),
        }
    }

    #[test]
    fn node_without_shared_disks_never_self_fences_for_them() {
        let mut state = SbdState::new(Mono(1_000), &[], 5_000, true);
        assert!(state.disks(Mono(2_000)).is_empty());
        assert!(state.may_keep_running(Mono(1_000_000), Mono(0)));
    }

    /// A node with a 5 s watchdog that read all its disks at 1 s.
    fn state(disks: usize) -> SbdState {
        let names: Vec<String> = (0..disks).map(|disk| format!("/dev/{disk}")).collect();
        let mut state = SbdState::new(Mono(0), &names, 5_000, false);
        (0..disks).for_each(|disk| state.record_poll(poll_result(disk, 1_000, None)));
        let statuses = state.disks(Mono(1_100));
        assert_eq!(
            fenceable_disks(&statuses, 5_000).map(|disks| disks.count()),
            Ok(disks)
        );
        state
    }

    #[test]
    fn self_fences_within_msgwait_without_disks_and_peers() {
        let disk_failed_at = Mono(1_000);
        for (now, heard, keeps_running) in [
            (4_900, 0, true),
            // A last keepalive at 5 s resets the machine at 10 s. A pill sent at 1 s is assumed to
            // have taken effect one second later, at 11 s.
            (5_000, 0, false),
            (60_000, 58_000, true),
            (62_000, 58_000, false),
        ] {
            let state = state(1);
            assert_eq!(
                state.may_keep_running(Mono(now), Mono(heard)),
                keeps_running,
                "{disk_failed_at:?} {now}"
            );
        }
    }

    #[test]
    fn readable_disks_must_overlap_every_majority() {
        for (disks, readable, keeps_running) in [
            (1, 0, false),
            (1, 1, true),
            (2, 0, false),
            (2, 1, true),
            (3, 1, false),
            (3, 2, true),
        ] {
            let mut state = state(disks);
            (0..readable).for_each(|disk| state.record_poll(poll_result(disk, 59_000, None)));
            assert_eq!(
                state.may_keep_running(Mono(60_000), Mono(0)),
                keeps_running,
                "{readable} of {disks}"
            );
            let statuses = state.disks(Mono(60_000));
            assert_eq!(
                fenceable_disks(&statuses, 5_000).is_ok(),
                keeps_running,
                "{readable} of {disks}"
            );
        }
    }

    #[test]
    fn node_that_never_read_its_slot_is_not_reset() {
        let mut state = SbdState::new(Mono(0), &["/dev/a".into()], 5_000, false);
        state.record_poll(PollResult {
            disk: 0,
            started_at: Mono(10),
            reading: Err("/dev/a: not there".into()),
        });
        let why = fenceable_disks(&state.disks(Mono(20)), 5_000);
        assert_eq!(why, Err("/dev/a: not there".into()));
        assert!(state.may_keep_running(Mono(99_000), Mono(0)));
        // A restarted guard has to be told that the slot was read before.
        let restarted = SbdState::new(Mono(50_000), &["/dev/a".into()], 5_000, true);
        assert!(restarted.may_keep_running(Mono(53_000), Mono(0)));
        assert!(!restarted.may_keep_running(Mono(55_000), Mono(0)));
    }

    #[test]
    fn poison_pill_fences_the_node_even_while_peers_hear_it() {
        let mut state = state(3);
        state.record_poll(poll_result(2, 2_000, Some(SelfFenceAction::Off)));
        state.record_poll(poll_result(2, 2_500, None));
        assert_eq!(state.self_fence_action(), Some(SelfFenceAction::Off));
        assert!(!state.may_keep_running(Mono(2_600), Mono(2_600)));
    }

    #[test]
    fn rejects_msgwait_below_twice_the_watchdog_timeout() {
        let mut state = state(1);
        let statuses = state.disks(Mono(1_100));
        let why = fenceable_disks(&statuses, 6_000).expect_err("twice 6 s is more than 10 s");
        assert!(why.contains("-4 12 create"), "{why}");
        assert!(fenceable_disks(&statuses, 0).is_err());
    }

    #[test]
    fn handles_each_slot_message() {
        let react = |message, predates_boot| {
            let from = "h1".to_owned();
            decide_reaction(&Mailbox { message, from }, predates_boot)
        };
        assert_eq!(react(Ok(Message::Clear), false), SlotReaction::Nothing);
        assert_eq!(
            react(Ok(Message::Reset), false),
            SlotReaction::Obey(SelfFenceAction::Reset)
        );
        assert_eq!(
            react(Ok(Message::Off), false),
            SlotReaction::Obey(SelfFenceAction::Off)
        );
        assert_eq!(
            react(Ok(Message::Crashdump), false),
            SlotReaction::Obey(SelfFenceAction::Crashdump)
        );
        let is_cleared = |reaction| matches!(reaction, SlotReaction::Clear(_));
        assert!(is_cleared(react(Ok(Message::Reset), true)));
        assert!(is_cleared(react(Ok(Message::Test), false)));
        assert!(is_cleared(react(Ok(Message::Exit), false)));
        assert!(is_cleared(react(Err(9), false)));
    }
}
