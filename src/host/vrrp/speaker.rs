//! The VRRP speaker. One loop feeds events to the election state machine and applies its effects.

mod interface;

use std::io;
use std::net::IpAddr;

use tokio::sync::{mpsc, oneshot, watch};

use super::addresses::{self, AddressManager};
use super::announce::AnnounceSchedule;
use super::control::{self, Counters, PendingRequest, SpeakerRequest, SpeakerResponse};
use super::daemon_contact::DaemonContact;
use super::link::{check_links, no_source_fault};
use super::machine::{Effect, Event, Machine, State, SyncGroupState};
use super::packet::{Advert, Checksum};
use super::param::{self, VirtualAddress, VrrpParams};
use super::probe::{self, AddressProbe};
use super::socket::{self, AdvertSocket};
use super::status::{SpeakerState, SpeakerStatusTracker};
use super::sync_group::{self, SyncGroupTracker, SyncMemberState};
use super::timer::BootTimer;
use super::validate::{AcceptedAdvert, AdvertValidator, RejectedAdvert};
use super::{guard, no_accept, vmac};
use crate::clock::{boot_us, wall_s};
use crate::keepalived::notify::NotifyEvent;
use crate::net::events::LinkEvents;
use crate::net::{LinkInfo, garp};
use crate::ocf::{Env, OcfError};

/// During a fault, the interface is rechecked at this interval, as well as on each netlink
/// notification.
const RECHECK_INTERVAL_US: u64 = 500_000;
/// How long replies to a probe are accepted.
const PROBE_REPLY_WINDOW_US: u64 = 2_000_000;
/// Minimum interval between log messages about dropped adverts.
const LOG_INTERVAL_US: u64 = 60_000_000;

/// Reason that the loop woke up.
enum WakeReason {
    Packets,
    Claimed(garp::Mac),
    Links,
    Request(SpeakerRequest, oneshot::Sender<SpeakerResponse>),
    MemberState(String, Option<SyncMemberState>),
    Time,
}

/// The process that runs a speaker. No method may block.
pub(super) trait SpeakerOwner {
    fn log(&self, text: &str);
    /// Called when the status has changed.
    fn publish(&self, status: &SpeakerState);
    fn notify(&self, param: &VrrpParams, event: NotifyEvent);
    /// Returns the daemon, if the speaker is one of its resources.
    fn daemon(&self) -> Option<&DaemonContact> {
        None
    }
}

/// How a speaker has ended.
pub(super) struct Ending {
    pub(super) param: VrrpParams,
    pub(super) is_moving: bool,
    pub(super) was_master: bool,
}

pub(super) struct Speaker<O> {
    env: Env,
    param: VrrpParams,
    machine: Machine,
    validator: AdvertValidator,
    address_manager: AddressManager,
    /// Sockets of the interface, while it is usable.
    interface: Option<InterfaceState>,
    /// Checksum variant for outgoing adverts.
    checksum_variant: Checksum,
    /// Whether the peer omits the single quotes of the password, so that this speaker must too.
    is_unquoted: bool,
    /// The addresses that this speaker has added, with their interface indexes. They outlast
    /// `interface`, which a fault closes.
    held: Vec<(u32, VirtualAddress)>,
    /// When to renew the claim on them.
    renew_us: Option<u64>,
    /// Whether the last renewal has failed.
    is_unguarded: bool,
    bursts: AnnounceSchedule,
    recheck_us: Option<u64>,
    probe_replies_until_us: u64,
    /// The last advert that was dropped.
    dropped: Option<(u64, String)>,
    counters: Counters,
    status_tracker: SpeakerStatusTracker,
    published: SpeakerState,
    owner: O,
    /// The sender of the last advert, even an invalid one.
    last_master: Option<IpAddr>,
    /// Whether the speaker is starting as master, so that its addresses are no leftovers.
    is_resuming: bool,
    /// Since when the interface has had no address of its own.
    source_lost_us: Option<u64>,
    /// Whether this speaker is handing over to another speaker of the cluster.
    is_moving: bool,
    /// Whether this speaker was master when it stopped. If so, a backup notification is due.
    was_master: bool,
    sync_group: SyncGroupTracker,
    /// Local fault, independent of the sync group.
    fault: Option<String>,
    /// Whether the last check found a link unusable.
    is_link_fault: bool,
    /// Members of the sync group, and the state sent to them.
    member_state: watch::Sender<(Vec<String>, SyncMemberState)>,
}

/// Sockets and state tied to the interface.
struct InterfaceState {
    link: LinkInfo,
    /// Index of the virtual MAC interface, if any.
    macvlan: Option<u32>,
    socket: AdvertSocket,
    probes: Vec<AddressProbe>,
    /// All virtual addresses with their interface indexes.
    addresses: Vec<(u32, VirtualAddress)>,
    links: Vec<LinkInfo>,
    /// Why the kernel rejected some of the addresses at the last attempt.
    rejections: Vec<String>,
}

impl Drop for InterfaceState {
    fn drop(&mut self) {
        self.probes.drain(..).for_each(AddressProbe::close);
    }
}

impl<O: SpeakerOwner> Speaker<O> {
    pub(super) fn new(env: Env, param: VrrpParams, owner: O) -> io::Result<Self> {
        let unknown = if param.is_v4 {
            std::net::Ipv4Addr::UNSPECIFIED.into()
        } else {
            std::net::Ipv6Addr::UNSPECIFIED.into()
        };
        let mut sync_group = SyncGroupTracker::default();
        sync_group.set_members(&param.sync_group);
        Ok(Self {
            member_state: watch::Sender::new((
                param.sync_group.clone(),
                SyncMemberState::default(),
            )),
            sync_group,
            fault: None,
            is_link_fault: false,
            owner,
            last_master: None,
            is_resuming: false,
            source_lost_us: None,
            is_moving: false,
            was_master: false,
            machine: Machine::new(param.settings(unknown)),
            checksum_variant: param.checksum.unwrap_or(Checksum::Pseudo),
            is_unquoted: false,
            env,
            param,
            validator: AdvertValidator::default(),
            address_manager: AddressManager::connect().map_err(io::Error::other)?,
            interface: None,
            held: Vec::new(),
            renew_us: None,
            is_unguarded: false,
            bursts: AnnounceSchedule::default(),
            recheck_us: None,
            probe_replies_until_us: 0,
            dropped: None,
            counters: Counters::default(),
            published: SpeakerState::default(),
            status_tracker: SpeakerStatusTracker::default(),
        })
    }

    /// Runs the speaker until it is stopped. With `is_master`, it skips the first election.
    ///
    /// # Errors
    /// Fails if the control socket or netlink cannot be opened.
    pub(super) async fn run(
        mut self,
        is_master: bool,
        sender: mpsc::Sender<PendingRequest>,
        requests: &mut mpsc::Receiver<PendingRequest>,
    ) -> io::Result<Ending> {
        let link_events = LinkEvents::open()?;
        if self.param.drops_packets() {
            let applied = no_accept::apply_rules(&self.env, &self.param).await;
            applied.map_err(io::Error::other)?;
        }
        if !is_master {
            // A predecessor may have been killed together with its guard.
            guard::revoke(&self.env).await?;
        }
        self.is_resuming = is_master;
        self.check_interface().await;
        if std::mem::take(&mut self.is_resuming) {
            self.handle_request(SpeakerRequest::Inherit).await;
            if *self.machine.state() != State::Master {
                // Opening the interface again removes the addresses that were inherited.
                self.interface = None;
                self.check_interface().await;
            }
        }
        // A speaker is created in the fault state, so a fault at startup is not a change of state.
        if self.param.is_pair && self.fault.is_some() {
            self.notify(NotifyEvent::Fault);
        }
        self.publish_member_state();
        // Listen only after the first interface check, so that clients get a meaningful state.
        control::listen(&self.env, sender)?;
        let (member_tx, mut member_rx) = mpsc::channel(16);
        let member_state = self.member_state.subscribe();
        tokio::spawn(sync_group::run_state_exchange(
            self.env.clone(),
            member_state,
            member_tx,
        ));
        let timer = BootTimer::new()?;
        while *self.machine.state() != State::Ended {
            let wake_reason = tokio::select! {
                biased;
                // If an advert and the timer are both ready, process the advert first.
                () = self.wait_for_packets() => WakeReason::Packets,
                mac = self.wait_for_claim() => WakeReason::Claimed(mac),
                Some((request, reply)) = requests.recv() => WakeReason::Request(request, reply),
                Some((name, member_state)) = member_rx.recv() => WakeReason::MemberState(name, member_state),
                Ok(()) = link_events.changed() => WakeReason::Links,
                done = timer.sleep_until(self.wake_us()) => {
                    done?;
                    WakeReason::Time
                }
            };
            self.handle(wake_reason).await;
            let is_running = *self.machine.state() != State::Ended;
            if is_running && self.fault.is_none() && self.imposed_fault().is_some() {
                self.check_interface().await;
            }
            self.publish_member_state();
        }
        Ok(self.shut_down().await)
    }

    async fn wait_for_packets(&self) {
        let Some(interface) = &self.interface else {
            return std::future::pending().await;
        };
        if interface.socket.readable().await.is_err() {
            // The interface disappeared; netlink reports that separately.
            std::future::pending::<()>().await;
        }
    }

    fn probes(&self) -> impl Iterator<Item = &AddressProbe> {
        self.interface.iter().flat_map(|it| &it.probes)
    }

    async fn wait_for_claim(&self) -> garp::Mac {
        if self.probes().next().is_some() {
            let is_master = *self.machine.state() == State::Master;
            let is_probing = !is_master && boot_us() < self.probe_replies_until_us;
            let claims = self
                .probes()
                .map(|probe| Box::pin(probe.serve(is_master, is_probing)));
            if let Ok((mac, _)) = futures_util::future::select_ok(claims).await {
                return mac;
            }
        }
        std::future::pending().await
    }

    fn wake_us(&self) -> u64 {
        [
            self.machine.wake_us(),
            self.renew_us,
            self.bursts.next_us(),
            self.recheck_us,
        ]
        .into_iter()
        .flatten()
        .min()
        // Wake up periodically even when idle, in case the interface disappears without a
        // notification.
        .unwrap_or_else(|| boot_us() + 10 * RECHECK_INTERVAL_US)
    }

    async fn handle(&mut self, wake_reason: WakeReason) {
        match wake_reason {
            WakeReason::Packets => self.receive_adverts().await,
            WakeReason::Claimed(mac) => self.step(Event::Claimed(mac)).await,
            WakeReason::Links => {
                self.check_interface().await;
                // Restore addresses that another program has removed.
                self.restore_addresses(false).await;
            }

            WakeReason::Request(request, reply) => {
                let response = self.handle_request(request).await;
                // The client may have disconnected.
                let _ = reply.send(response);
            }
            WakeReason::MemberState(name, member_state) => {
                self.on_member_state(&name, member_state).await
            }
            WakeReason::Time => self.on_timer().await,
        }
    }

    /// Handles a state update from a sync group member; `None` if it is unreachable.
    async fn on_member_state(&mut self, name: &str, member_state: Option<SyncMemberState>) {
        self.sync_group.record_state(boot_us(), name, member_state);
        if self.sync_group.fault().is_some() != matches!(self.machine.state(), State::Fault(_)) {
            self.check_interface().await;
        }
        self.follow_sync_group().await;
    }

    /// Passes the sync group's state to the election.
    async fn follow_sync_group(&mut self) {
        let group_state = self.sync_group.group_state(boot_us());
        let is_behind =
            group_state == SyncGroupState::Lead && *self.machine.state() != State::Master;
        if group_state != self.machine.sync_group_state() || is_behind {
            self.step(Event::SyncGroup(group_state)).await;
        }
    }

    fn member_state(&self) -> SyncMemberState {
        SyncMemberState {
            name: control::resource_name(&self.env).to_owned(),
            fault: self.fault.clone(),
            is_master: *self.machine.state() == State::Master,
            defer_until_us: self.machine.defers_until_us(),
            is_moving: false,
        }
    }

    /// Updates the state that this speaker reports to its sync group. A significant change is sent
    /// immediately.
    fn publish_member_state(&self) {
        let now = (self.param.sync_group.clone(), self.member_state());
        let is_new = |(names, before): &(Vec<String>, SyncMemberState)| {
            *names != now.0
                || before.is_master != now.1.is_master
                || before.fault != now.1.fault
                || (before.defer_until_us == 0) != (now.1.defer_until_us == 0)
        };
        self.member_state.send_if_modified(|published| {
            let is_new = is_new(published);
            *published = now.clone();
            is_new
        });
    }

    /// Cleans up on exit .
    async fn shut_down(self) -> Ending {
        self.member_state
            .send_replace((Vec::new(), SyncMemberState::default()));
        vmac::remove(&self.address_manager, &self.param).await;
        if self.param.drops_packets()
            && let Err(error) = no_accept::remove(&self.env).await
        {
            self.log(&format!(
                "failed to remove the nftables rules for accept=false: {error}"
            ));
        }
        self.log("the VRRP speaker has stopped");
        Ending {
            param: self.param,
            is_moving: self.is_moving,
            was_master: self.was_master,
        }
    }

    async fn on_timer(&mut self) {
        // First process any adverts that arrived during a stall, then the expired timers.
        self.receive_adverts().await;
        self.follow_sync_group().await;
        let now_us = boot_us();
        if self.machine.wake_us().is_some_and(|at| at <= now_us) {
            self.step(Event::Tick).await;
        }
        if self.renew_us.is_some_and(|at| at <= now_us) {
            match self
                .interface
                .as_ref()
                .is_some_and(|it| it.rejections.is_empty())
            {
                true => self.renew_claim(),
                false => self.restore_addresses(false).await,
            }
        }
        if self.bursts.is_due(now_us, self.param.garp) {
            self.announce();
        }
        if self.recheck_us.is_some_and(|at| at <= now_us) {
            self.check_interface().await;
        }
    }

    async fn handle_request(&mut self, request: SpeakerRequest) -> SpeakerResponse {
        let mut error = None;
        match request {
            SpeakerRequest::Status => {
                if let Some(daemon) = self.owner.daemon() {
                    daemon.record(boot_us());
                }
                self.check_interface().await;
            }
            SpeakerRequest::Reload(env) => error = self.reload(env).await.err(),
            SpeakerRequest::Inherit => {
                self.sync_group.start_move_grace(boot_us());
                self.follow_sync_group().await;
                self.step(Event::Inherited).await;
            }
            SpeakerRequest::Stop => self.step(Event::Stopped).await,
            SpeakerRequest::HandOver => {
                let moving = SyncMemberState {
                    is_moving: true,
                    ..self.member_state()
                };
                sync_group::exchange_state(&self.env, &self.param.sync_group, &moving).await;
                self.is_moving = true;
                self.step(Event::HandedOver).await;
            }
            SpeakerRequest::MemberState(member_state) => {
                let name = member_state.name.clone();
                self.on_member_state(&name, Some(member_state)).await;
            }
        }
        let state = self.machine.state();
        let mut text = state.text(self.param.priority);
        if let Some((at_us, reason)) = &self.dropped
            && boot_us() < at_us + LOG_INTERVAL_US
        {
            text = format!("{text}; {reason}");
        }
        if matches!(state, State::Backup(_))
            && let Some(reason) = self.sync_group.wait_reason(boot_us())
        {
            text = format!("{text}; {reason}");
        }
        SpeakerResponse {
            state: state.as_str().to_owned(),
            text,
            is_link_fault: self.is_link_fault,
            error,
            counters: self.counters,
            member_state: Some(self.member_state()),
        }
    }

    async fn reload(&mut self, env: Env) -> Result<(), OcfError> {
        let mut param = param::parse_params(&env)?;
        if param.interface.is_empty() {
            param.interface.clone_from(&self.param.interface);
        }
        // As on start, reject a newly configured address that is already on this host: another
        // program or resource owns it.
        if !param.is_pair
            && let Ok(snapshot) = self.address_manager.snapshot().await
        {
            let is_new = |new: &&VirtualAddress| self.param.all_addresses().all(|a| a.ip != new.ip);
            if let Some(local) =
                addresses::find_present(param.all_addresses().filter(is_new), &snapshot)
            {
                let reason = format!(
                    "address {} is already on interface {}; remove it, because the VRRP speaker \
                     adds it itself",
                    local.ip,
                    snapshot.link(local.link).name
                );
                return Err(OcfError::new(crate::terms::OcfExit::ERROR, reason));
            }
        }
        // Running `nft` stalls the election, so do it only if the rules change.
        if param.drops_packets() != self.param.drops_packets()
            || (param.drops_packets() && !param.all_addresses().eq(self.param.all_addresses()))
        {
            let applied = no_accept::apply_rules(&env, &param).await;
            applied.map_err(OcfError::error)?;
        }
        self.env = env;
        if (self.param.priority, &self.param.fault) != (param.priority, &param.fault) {
            (self.param.priority, self.param.fault) = (param.priority, param.fault.clone());
            self.check_interface().await;
        }
        if param == self.param {
            return Ok(());
        }
        if !param.is_same_router(&self.param) {
            self.step(Event::InterfaceUnusable(
                "the virtual router has changed".into(),
            ))
            .await;
            vmac::remove(&self.address_manager, &self.param).await;
            self.last_master = None;
        }
        if param.sync_group != self.param.sync_group {
            self.sync_group.start_move_grace(boot_us());
        }
        self.checksum_variant = param.checksum.unwrap_or(self.checksum_variant);
        self.param = param;
        self.sync_group.set_members(&self.param.sync_group);
        self.validator.reset();
        self.status_tracker.clear_rejection();
        // Reopen the sockets, since the peers may have changed.
        self.interface = None;
        self.check_interface().await;
        if *self.machine.state() == State::Master {
            self.restore_addresses(true).await;
            self.begin_announcing();
        }
        Ok(())
    }

    /// Returns a fault that does not come from an interface.
    fn imposed_fault(&self) -> Option<String> {
        let unresponsive = || {
            self.owner
                .daemon()?
                .fault(boot_us())
                .filter(|_| self.param.is_pair)
        };
        self.param.fault.clone().or_else(unresponsive)
    }

    /// Checks whether the speaker can take part in the election, and opens the interface.
    async fn check_interface(&mut self) {
        self.recheck_us = None;
        let opened = self.open_interface(false).await;
        let opened = opened.and_then(|()| self.imposed_fault().map_or(Ok(()), Err));
        self.fault = opened.as_ref().err().cloned();
        match opened.and_then(|()| self.sync_group.fault().map_or(Ok(()), Err)) {
            Ok(()) => {
                let from = self
                    .interface
                    .as_ref()
                    .map(|interface| interface.socket.source_ip());
                if let Some(from) = from {
                    let settings = self.param.settings(from);
                    if settings != *self.machine.settings() {
                        self.step(Event::Configured(settings)).await;
                    }
                }
                if matches!(self.machine.state(), State::Fault(_)) {
                    self.step(Event::InterfaceUsable).await;
                }
            }
            Err(reason) => {
                self.recheck_us = Some(boot_us() + RECHECK_INTERVAL_US);
                self.step(Event::InterfaceUnusable(reason)).await;
            }
        }
    }

    async fn receive_adverts(&mut self) {
        loop {
            let Some(interface) = &mut self.interface else {
                return;
            };
            let Some(datagram) = interface.socket.try_recv() else {
                return;
            };
            // Some switches reflect our own adverts.
            if datagram.from == self.machine.settings().source {
                continue;
            }
            let sequence = datagram.seal.as_ref().map_or(0, |header| header.sequence);
            let mut check = |is_unquoted| {
                let expected = self.param.expected_advert(is_unquoted);
                self.validator.check_advert(&datagram, &expected)
            };
            let checked = check(self.is_unquoted).or_else(|dropped| {
                let advert = check(!self.is_unquoted).map_err(|_| dropped)?;
                self.is_unquoted = !self.is_unquoted;
                Ok(advert)
            });
            match checked {
                Ok(None) => {}
                Ok(Some(advert)) => {
                    interface.socket.follow_sequence(sequence);
                    self.on_advert(advert).await;
                }
                Err(dropped) => self.on_rejected_advert(&dropped),
            }
        }
    }

    async fn on_advert(&mut self, advert: AcceptedAdvert) {
        self.status_tracker.record_advert(boot_us());
        if self.last_master.replace(advert.from) != Some(advert.from) && advert.is_unlisted {
            self.log(&format!(
                "accepting adverts from {}, which is not a unicast peer; set check_unicast_src to drop them",
                advert.from
            ));
        }
        self.counters.advert_rcvd += 1;
        self.counters.pri_zero_rcvd += u64::from(advert.priority == 0);
        if self.param.checksum.is_none() {
            self.checksum_variant = advert.checksum;
        }
        let was_master = *self.machine.state() == State::Master;
        let is_lower = advert.priority > 0;
        self.step(Event::Advert {
            from: advert.from,
            priority: advert.priority,
            interval_us: u64::from(advert.interval_ms) * 1000,
        })
        .await;
        if was_master && is_lower && *self.machine.state() == State::Master {
            self.notify(NotifyEvent::Lower);
        }
    }

    fn notify(&self, event: NotifyEvent) {
        if !self.is_resuming || event == NotifyEvent::Master {
            self.owner.notify(&self.param, event);
        }
    }

    fn on_rejected_advert(&mut self, dropped: &RejectedAdvert) {
        self.counters.advert_dropped += 1;
        self.last_master = Some(dropped.from);
        let (now_us, reason) = (boot_us(), dropped.to_string());
        self.status_tracker.record_rejection(now_us, dropped);
        self.publish_status();
        let is_old = |(at_us, _): &(u64, String)| now_us >= at_us + LOG_INTERVAL_US;
        if self.dropped.as_ref().is_none_or(is_old) {
            self.log(&format!(
                "{reason} ({} dropped in total)",
                self.counters.advert_dropped
            ));
            self.dropped = Some((now_us, reason));
        }
    }

    /// Handles one event and applies all resulting effects.
    async fn step(&mut self, event: Event) {
        let mut next = Some(event);
        let mut is_broken = false;
        while let Some(event) = next.take() {
            let before = self.machine.state().clone();
            let mut effects = Vec::new();
            self.machine.step(boot_us(), event, &mut effects);
            for effect in effects {
                if let Err(reason) = self.perform(effect).await {
                    next = Some(Event::InterfaceUnusable(reason));
                    is_broken = true;
                }
            }
            let state = self.machine.state();
            if before.as_str() != state.as_str() {
                let text = state.text(self.param.priority);
                self.log(&text);
                self.counters.release_master += u64::from(before == State::Master);
                if *state == State::Master {
                    self.counters.become_master += 1;
                    self.validator.reset();
                }
                match (&before, state) {
                    (_, State::Master) => self.notify(NotifyEvent::Master),
                    (_, State::Fault(_)) => self.notify(NotifyEvent::Fault),
                    (before, State::Ended) => self.was_master = *before == State::Master,
                    // In both states another host has the addresses, so there is nothing to notify.
                    (State::Backup(_), State::Contested(_)) | (State::Contested(_), _) => {}
                    (_, State::Backup(_) | State::Contested(_)) => self.notify(NotifyEvent::Backup),
                }
            }
        }
        if is_broken {
            self.fault = match self.machine.state() {
                State::Fault(reason) => Some(reason.clone()),
                _ => None,
            };
            // Reopen the interface after any failure.
            self.interface = None;
        }
        self.publish_status();
        if matches!(self.machine.state(), State::Fault(_)) && self.recheck_us.is_none() {
            self.recheck_us = Some(boot_us() + RECHECK_INTERVAL_US);
        }
    }

    /// Publishes status changes to the cluster.
    fn publish_status(&mut self) {
        let state = self.machine.state();
        if *state == State::Ended || self.is_resuming {
            return;
        }
        let (now_us, priority) = (boot_us(), self.param.priority);
        let status = self
            .status_tracker
            .status(now_us, wall_s(), state, priority);
        if self.published != *status {
            self.published.clone_from(status);
            self.owner.publish(status);
        }
    }

    async fn perform(&mut self, effect: Effect) -> Result<(), String> {
        match effect {
            Effect::Advertise(priority) => self.advertise(priority),
            Effect::AddAddresses => return self.acquire_addresses(true).await,
            Effect::RemoveAddresses => {
                self.bursts = AnnounceSchedule::default();
                self.release_addresses().await;
            }
            Effect::Announce => self.begin_announcing(),
            Effect::Probe => {
                self.probe_replies_until_us = boot_us() + PROBE_REPLY_WINDOW_US;
                let only_peer = match self.param.peers[..] {
                    [peer] if self.param.is_pair => Some(peer),
                    _ => None,
                };
                let master = self
                    .interface
                    .as_ref()
                    .map(|it| it.link.index)
                    .zip(self.last_master.or(only_peer));
                self.probes().for_each(|it| it.send_probes(master));
            }
        }
        Ok(())
    }

    fn advertise(&mut self, priority: u8) {
        self.counters.advert_sent += 1;
        self.counters.pri_zero_sent += u64::from(priority == 0);
        let (auth, password) = self.param.credentials(self.is_unquoted);
        let advert = Advert {
            version: self.param.version,
            vrid: self.param.vrid,
            priority,
            interval_ms: self.param.interval_ms,
            addresses: self.param.addresses.iter().map(|a| a.ip).collect(),
            auth,
        };
        if let Some(interface) = &mut self.interface
            && let Err(error) = interface
                .socket
                .send(&advert, self.checksum_variant, password)
        {
            self.log(&format!("failed to send an advert: {error}"));
        }
    }

    fn log(&self, text: &str) {
        self.owner.log(text);
    }
}

/// Keeps other processes and paging from delaying the elections on this thread.
pub(super) fn prioritize_thread(log: fn(&str)) {
    use rustix::mm::{MlockAllFlags, mlockall};
    if let Err(error) = crate::process::set_realtime_priority() {
        log(&format!("running without realtime priority: {error}"));
    }
    if let Err(error) = mlockall(MlockAllFlags::CURRENT | MlockAllFlags::ONFAULT) {
        log(&format!(
            "failed to lock memory, so paging may cause delays: {error}"
        ));
    }
}
