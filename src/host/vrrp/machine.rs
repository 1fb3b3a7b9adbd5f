//! VRRP election state machine of one speaker. The master sends adverts and backups wait. A higher
//! priority gives a shorter timeout, so lower-priority backups hear the new master before their own
//! timers expire.
//!
//! ```text
//!  last advert        probe for the address        down: master
//!  |--- interval ---|--- interval ---|--?---?---?---|- skew -|
//! ```
//!
//! VRRP cannot prove that a peer is dead, so the addresses of a silent master are probed before
//! they are taken. A reply means that the master still has the addresses and that only its adverts
//! are lost; the speaker then enters the state `contested`. A lower-priority master is not probed
//! as long as its adverts arrive.
//!
//! Times are in microseconds, because rounding would give different priorities the same timeout at
//! short intervals.
// spec keepalived §3.2, §3.3, §3.4, §9.5

use std::net::IpAddr;

use super::packet::Version;
use crate::net::garp::{Mac, mac_text};

/// Election settings of this speaker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Priority. 255 is the address owner, which starts as master.
    pub priority: u8,
    /// VRRP version. It determines the skew time, and whether a backup uses its own advert interval
    /// or the master's.
    pub version: Version,
    /// Advert interval.
    pub interval_us: u64,
    /// Number of missed adverts after which the master is considered down.
    pub missed: u32,
    /// Whether to preempt a lower-priority master.
    pub preempt: bool,
    /// Delay before preempting.
    pub preempt_delay_us: u64,
    /// Whether to probe for a silent master's addresses before taking them.
    pub ask: bool,
    /// Whether a master answers a lower-priority advert immediately with its own.
    pub answer_lower: bool,
    /// Whether a master sends one more advert before it yields. That advert makes the new master
    /// announce the addresses again.
    pub last_word: bool,
    /// Source address of adverts. The higher address wins at equal priority.
    pub source: IpAddr,
    /// Time to listen before joining the election.
    pub startup_delay_us: u64,
    /// Time since the boot before which the speaker only listens.
    pub boot_delay_us: u64,
}

/// State of the other local speakers in the sync group (keepalived's `vrrp_sync_group`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SyncGroupState {
    /// There are no other speakers, or they impose no constraint.
    #[default]
    Free,
    /// One of them cannot be master, so this one cannot either.
    Wait,
    /// One of them is master.
    Lead,
}

/// Input to the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The interface can carry the addresses.
    InterfaceUsable,
    /// The interface is unusable, for this reason.
    InterfaceUnusable(String),
    /// A valid advert arrived from another speaker.
    Advert {
        /// Sender address.
        from: IpAddr,
        /// Sender's priority; 0 means that it is resigning.
        priority: u8,
        /// Sender's advert interval.
        interval_us: u64,
    },
    /// Another host answered a probe for one of the addresses.
    Claimed(Mac),
    /// The deadline from [`Machine::wake_us`] has passed.
    Tick,
    /// Settings changed.
    Configured(Settings),
    /// The state of the sync group changed.
    SyncGroup(SyncGroupState),
    /// The cluster's previous speaker was master and has handed over to this one.
    Inherited,
    /// The speaker stops, and an external peer should take over.
    Stopped,
    /// The speaker stops without resigning, because another cluster node takes over.
    HandedOver,
}

/// Output of the state machine, to be applied in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Send an advert with this priority.
    Advertise(u8),
    /// Add the addresses.
    AddAddresses,
    /// Remove the addresses.
    RemoveAddresses,
    /// Announce the addresses to the network.
    Announce,
    /// Probe the network for the addresses.
    Probe,
}

/// A master whose adverts are received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerMaster {
    /// Source address of its adverts.
    pub from: IpAddr,
    /// Its priority.
    pub priority: u8,
}

/// Election state of this speaker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// The speaker cannot take part in the election.
    Fault(String),
    /// Another speaker is master, or none is yet.
    Backup(Option<PeerMaster>),
    /// No adverts arrive, but another host has the addresses.
    Contested(Mac),
    /// This speaker holds the addresses.
    Master,
    /// The speaker has stopped.
    Ended,
}

impl State {
    /// Returns the value of the node attribute.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Fault(_) => "fault",
            Self::Backup(_) => "backup",
            Self::Contested(_) => "contested",
            Self::Master => "master",
            Self::Ended => "ended",
        }
    }

    /// Returns a human-readable status that includes the local priority.
    pub fn text(&self, priority: u8) -> String {
        match self {
            Self::Fault(reason) => format!("fault: {reason}"),
            Self::Backup(None) => format!("backup, no master seen yet (priority {priority})"),
            Self::Backup(Some(peer)) => format!(
                "backup of {} (priority {}, ours {priority})",
                peer.from, peer.priority
            ),
            Self::Contested(mac) => format!(
                "contested: no valid adverts from a master, but {} has the address; compare both \
                 configurations and check the switch",
                mac_text(mac)
            ),
            Self::Master => format!("master (priority {priority})"),
            Self::Ended => "ended".to_owned(),
        }
    }
}

/// Master-down timer of a backup.
#[derive(Debug, Clone, Copy, Default)]
struct MasterDownTimer {
    /// Time at which this speaker becomes master.
    down_us: u64,
    /// Time of the first probe.
    first_probe_us: u64,
    /// Number of probes sent.
    probes_sent: u32,
    /// Whether the master resigned, so that no probe is needed.
    master_resigned: bool,
}

/// Number of probes before taking the addresses, since one may be lost.
const PROBE_COUNT: u32 = 3;

/// Election state machine of one speaker.
#[derive(Debug, Clone)]
pub struct Machine {
    settings: Settings,
    state: State,
    /// Advert interval of the current master, or the local one if there is none.
    master_interval_us: u64,
    down_timer: MasterDownTimer,
    next_advert_us: u64,
    /// Times of the first and last advert from a lower-priority master.
    lower_adverts_us: Option<(u64, u64)>,
    /// Whether the speaker has not yet joined an election.
    is_new: bool,
    group_state: SyncGroupState,
    /// Until this time, this speaker assumes that another one is master and does not replace it.
    defer_until_us: u64,
}

impl Machine {
    /// Creates a speaker in the fault state, until the interface is checked.
    pub fn new(settings: Settings) -> Self {
        Self {
            master_interval_us: settings.interval_us,
            settings,
            state: State::Fault("the interface has not been checked yet".to_owned()),
            down_timer: MasterDownTimer::default(),
            next_advert_us: 0,
            lower_adverts_us: None,
            is_new: true,
            group_state: SyncGroupState::Free,
            defer_until_us: 0,
        }
    }

    /// Returns the state of the sync group.
    pub fn sync_group_state(&self) -> SyncGroupState {
        self.group_state
    }

    /// Returns the time until which this speaker defers to another master. Its sync group defers
    /// for just as long.
    pub fn defers_until_us(&self) -> u64 {
        self.defer_until_us
    }

    /// Returns the election state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the current settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// When [`Event::Tick`] is due.
    pub fn wake_us(&self) -> Option<u64> {
        match self.state {
            State::Fault(_) | State::Ended => None,
            State::Master => Some(self.next_advert_us),
            State::Backup(_) | State::Contested(_) => {
                let probe_us = self.next_probe_us().filter(|_| self.settings.ask);
                Some(probe_us.map_or(self.down_timer.down_us, |at| {
                    at.min(self.down_timer.down_us)
                }))
            }
        }
    }

    /// Handles one event and appends the resulting effects.
    pub fn step(&mut self, now_us: u64, event: Event, effects: &mut Vec<Effect>) {
        if self.state == State::Ended {
            return;
        }
        if self.state == State::Master && self.has_stalled(now_us) {
            // This master stalled, so a peer has taken over or is about to. Return to backup and
            // listen first.
            effects.push(Effect::RemoveAddresses);
            self.become_backup(now_us, None, 1);
        }
        match event {
            Event::InterfaceUsable => {
                if matches!(self.state, State::Fault(_)) {
                    self.join_election(now_us, effects);
                }
            }
            Event::InterfaceUnusable(reason) => {
                self.resign(true, effects);
                self.state = State::Fault(reason);
            }
            Event::Stopped => {
                self.resign(true, effects);
                self.state = State::Ended;
            }
            Event::HandedOver => {
                self.resign(false, effects);
                self.state = State::Ended;
            }
            Event::Configured(settings) => {
                self.next_advert_us = self.next_advert_us.min(now_us + settings.interval_us);
                // Keep the interval learnt from the current master.
                let has_learnt =
                    settings.version == Version::V3 && matches!(self.state, State::Backup(Some(_)));
                if !has_learnt {
                    self.master_interval_us = settings.interval_us;
                }
                self.settings = settings;
            }
            Event::Inherited => {
                if matches!(self.state, State::Backup(_) | State::Contested(_)) {
                    self.become_master(now_us, effects);
                }
            }
            Event::SyncGroup(group_state) => self.follow_sync_group(now_us, group_state, effects),
            Event::Claimed(mac) => self.on_address_claimed(now_us, mac),
            Event::Advert {
                from,
                priority,
                interval_us,
            } => {
                let peer = PeerMaster { from, priority };
                match self.state {
                    State::Master => self.on_advert_as_master(now_us, peer, interval_us, effects),
                    State::Backup(_) | State::Contested(_) => {
                        self.on_advert_as_backup(now_us, peer, interval_us);
                    }
                    State::Fault(_) | State::Ended => {}
                }
            }
            Event::Tick => match self.state {
                State::Master => self.advertise_if_due(now_us, effects),
                State::Backup(_) | State::Contested(_) => self.on_backup_timer(now_us, effects),
                State::Fault(_) | State::Ended => {}
            },
        }
    }

    fn join_election(&mut self, now_us: u64, effects: &mut Vec<Effect>) {
        let delay_us = if self.is_new {
            self.settings.startup_delay_us
        } else {
            0
        };
        let delay_us = delay_us.max(self.settings.boot_delay_us.saturating_sub(now_us));
        self.is_new = false;
        self.lower_adverts_us = None;
        self.master_interval_us = self.settings.interval_us;
        self.become_backup(now_us + delay_us, None, self.settings.missed);
        // If a master exists, its advert arrives by `defer_until_us`. Until then, the other members
        // of the sync group must not take over either.
        self.defer_until_us = now_us + delay_us + self.settings.interval_us + self.skew_us();
        if self.settings.priority == u8::MAX
            && delay_us == 0
            && self.group_state != SyncGroupState::Wait
        {
            self.become_master(now_us, effects);
        }
    }

    /// Follows the sync group, whose members win or lose an election together.
    fn follow_sync_group(
        &mut self,
        now_us: u64,
        group_state: SyncGroupState,
        effects: &mut Vec<Effect>,
    ) {
        self.group_state = group_state;
        let is_backup = matches!(self.state, State::Backup(_) | State::Contested(_));
        if group_state == SyncGroupState::Wait && self.state == State::Master {
            // Resign, so that the group's new master can take these addresses without waiting.
            self.resign(true, effects);
            self.become_backup(now_us, None, self.settings.missed);
        } else if group_state == SyncGroupState::Lead && is_backup && now_us >= self.defer_until_us
        {
            self.become_master(now_us, effects);
        }
    }

    fn resign(&mut self, send_priority_zero: bool, effects: &mut Vec<Effect>) {
        if self.state == State::Master {
            if send_priority_zero {
                effects.push(Effect::Advertise(0));
            }
            effects.push(Effect::RemoveAddresses);
        }
    }

    fn become_master(&mut self, now_us: u64, effects: &mut Vec<Effect>) {
        self.state = State::Master;
        self.defer_until_us = 0;
        self.master_interval_us = self.settings.interval_us;
        self.next_advert_us = now_us + self.settings.interval_us;
        self.lower_adverts_us = None;
        effects.extend([
            Effect::Advertise(self.settings.priority),
            Effect::AddAddresses,
            Effect::Announce,
        ]);
    }

    /// Whether this master's next advert is so overdue that its backups consider it down.
    fn has_stalled(&self, now_us: u64) -> bool {
        let timeout_us = u64::from(self.settings.missed) * self.settings.interval_us;
        now_us > self.next_advert_us + timeout_us
    }

    fn advertise_if_due(&mut self, now_us: u64, effects: &mut Vec<Effect>) {
        if now_us >= self.next_advert_us {
            self.advertise(now_us, effects);
        }
    }

    fn advertise(&mut self, now_us: u64, effects: &mut Vec<Effect>) {
        effects.push(Effect::Advertise(self.settings.priority));
        self.next_advert_us = now_us + self.settings.interval_us;
    }

    fn on_advert_as_master(
        &mut self,
        now_us: u64,
        peer: PeerMaster,
        interval_us: u64,
        effects: &mut Vec<Effect>,
    ) {
        let ours = (self.settings.priority, self.settings.source);
        if peer.priority == 0 {
            self.advertise(now_us, effects);
        } else if (peer.priority, peer.from) > ours {
            if self.settings.last_word {
                effects.push(Effect::Advertise(self.settings.priority));
            }
            effects.push(Effect::RemoveAddresses);
            self.adopt_interval(interval_us);
            self.defer_to_master(now_us, peer);
        } else {
            if self.settings.answer_lower {
                self.advertise(now_us, effects);
            }
            effects.push(Effect::Announce);
        }
    }

    fn on_advert_as_backup(&mut self, now_us: u64, peer: PeerMaster, interval_us: u64) {
        if peer.priority == 0 {
            self.lower_adverts_us = None;
            self.defer_until_us = 0;
            self.down_timer = MasterDownTimer {
                down_us: now_us + self.skew_us(),
                master_resigned: true,
                ..MasterDownTimer::default()
            };
            self.state = State::Backup(None);
            return;
        }
        self.adopt_interval(interval_us);
        if peer.priority >= self.settings.priority {
            self.lower_adverts_us = None;
            self.defer_to_master(now_us, peer);
            return;
        }
        let (first_us, _) = self.lower_adverts_us.unwrap_or((now_us, now_us));
        let should_defer =
            !self.settings.preempt || now_us < first_us + self.settings.preempt_delay_us;
        if should_defer {
            self.defer_to_master(now_us, peer);
        }
        self.lower_adverts_us = Some((first_us, now_us));
        self.state = State::Backup(Some(peer));
    }

    /// Defers to a master that was just heard. The sync group treats that master as present until
    /// its next advert is overdue.
    fn defer_to_master(&mut self, now_us: u64, master: PeerMaster) {
        self.become_backup(now_us, Some(master), self.settings.missed);
        let intervals = u64::from(self.settings.missed.min(2));
        // Defer for at least 500 ms, since sync group members exchange state only a few times per
        // second.
        self.defer_until_us = now_us + (intervals * self.master_interval_us).max(500_000);
    }

    /// With version 3, a backup adopts the master's interval.
    fn adopt_interval(&mut self, interval_us: u64) {
        if self.settings.version == Version::V3 && interval_us > 0 {
            self.master_interval_us = interval_us;
        }
    }

    fn skew_us(&self) -> u64 {
        let unit_us = match self.settings.version {
            Version::V2 => 1_000_000,
            Version::V3 => self.master_interval_us,
        };
        (256 - u64::from(self.settings.priority)) * unit_us / 256
    }

    /// Enters the backup state and waits for `intervals` missed adverts.
    fn become_backup(&mut self, now_us: u64, master: Option<PeerMaster>, intervals: u32) {
        let interval_us = self.master_interval_us;
        let silent_us = now_us + u64::from(intervals) * interval_us;
        // When the timer covers only one advert interval, start probing late in that interval, so
        // that the advert has time to arrive.
        let early_us = if intervals > 1 {
            interval_us * 3 / 4
        } else {
            interval_us / 4
        };
        self.down_timer = MasterDownTimer {
            down_us: silent_us + self.skew_us(),
            first_probe_us: silent_us - early_us,
            probes_sent: 0,
            master_resigned: false,
        };
        self.state = State::Backup(master);
    }

    /// Returns the time of the next probe, if any remain.
    fn next_probe_us(&self) -> Option<u64> {
        let MasterDownTimer {
            down_us,
            first_probe_us,
            probes_sent,
            master_resigned,
        } = self.down_timer;
        let pause_us = down_us.saturating_sub(first_probe_us) / u64::from(PROBE_COUNT);
        (!master_resigned && probes_sent < PROBE_COUNT)
            .then(|| first_probe_us + u64::from(probes_sent) * pause_us)
    }

    /// Whether a lower-priority master was heard recently. Its addresses need not be probed, since
    /// it yields when it receives our advert.
    fn has_lower_priority_master(&self, now_us: u64) -> bool {
        self.lower_adverts_us
            .is_some_and(|(_, last_us)| now_us < last_us + 2 * self.master_interval_us)
    }

    fn on_backup_timer(&mut self, now_us: u64, effects: &mut Vec<Effect>) {
        let should_probe = self.settings.ask
            && !self.down_timer.master_resigned
            && !self.has_lower_priority_master(now_us);
        if should_probe && self.down_timer.probes_sent == 0 && now_us >= self.down_timer.down_us {
            // The timer expired before any probe was sent, so this speaker must have stalled.
            // Restart the probe window, so that a peer that took over meanwhile can answer.
            let window_us = self.down_timer.down_us - self.down_timer.first_probe_us;
            self.down_timer.first_probe_us = now_us;
            self.down_timer.down_us = now_us + window_us;
        }
        if let Some(at_us) = self.next_probe_us()
            && now_us >= at_us
            && now_us < self.down_timer.down_us
        {
            self.down_timer.probes_sent += 1;
            if should_probe {
                effects.push(Effect::Probe);
            }
        }
        if now_us < self.down_timer.down_us {
            return;
        }
        if self.group_state == SyncGroupState::Wait {
            // Another sync group member cannot be master, so stay backup and restart the timer.
            self.become_backup(now_us, None, 1);
        } else {
            self.become_master(now_us, effects);
        }
    }

    fn on_address_claimed(&mut self, now_us: u64, mac: Mac) {
        let should_probe = self.settings.ask
            && self.down_timer.probes_sent > 0
            && !self.has_lower_priority_master(now_us);
        if !should_probe || !matches!(self.state, State::Backup(_) | State::Contested(_)) {
            return;
        }
        // Probe again after one interval.
        self.become_backup(now_us, None, 2);
        self.defer_until_us = self.down_timer.down_us;
        self.state = State::Contested(mac);
    }
}

#[cfg(test)]
mod tests;
