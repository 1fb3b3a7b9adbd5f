//! The VRRP speaker: a separate process that outlives `start` and daemon restarts. One loop feeds
//! events to the election state machine and applies its effects.

use std::io;
use std::os::unix::net::UnixDatagram;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};

use super::announce::AnnounceSchedule;
use super::control::{self, SpeakerRequest, SpeakerResponse};
use super::daemon_contact::DaemonContact;
use super::lease::{self, AddressManager};
use super::link::{check_links, no_source_fault};
use super::machine::{Effect, Event, Machine, State, SyncGroupState};
use super::notify::{self, NotifyEvent, ScriptNotifier};
use super::packet::{Advert, Checksum};
use super::param::{self, VirtualAddress, VrrpParams};
use super::probe::{self, AddressProbe};
use super::socket::{self, AdvertSocket};
use super::status::{SpeakerState, SpeakerStatusTracker};
use super::sync_group::{self, SyncGroupTracker, SyncMemberState};
use super::timer::BootTimer;
use super::validate::{AcceptedAdvert, AdvertValidator, RejectedAdvert};
use super::{attribute, no_accept, vmac};
use crate::clock::{boot_us, wall_s};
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
    Terminated,
    Time,
}

/// Runs the speaker until it is stopped.
///
/// # Errors
/// Fails if the control socket or netlink cannot be opened.
pub(super) async fn run(env: &Env, param: VrrpParams) -> io::Result<()> {
    let daemon = DaemonContact::new(boot_us());
    let attribute = attribute::spawn_publisher(env, daemon.clone())?;
    let notifier = ScriptNotifier::start(env, log)?;
    // Raise the priority only now, so that the helper threads and their tools do not inherit it.
    if let Err(error) = crate::process::set_realtime_priority() {
        log(env, &format!("running without realtime priority: {error}"));
    }
    lock_memory(env);
    let link_events = LinkEvents::open()?;
    let mut terminated = signal(SignalKind::terminate())?;
    let mut speaker = Speaker::new(env.clone(), param, attribute, notifier, daemon)?;
    if speaker.param.drops_packets() {
        let applied = no_accept::apply_rules(env, &speaker.param).await;
        applied.map_err(io::Error::other)?;
    }
    speaker.check_interface().await;
    // A speaker is created in the fault state, so a fault at startup is not a change of state.
    if speaker.param.is_pair && (speaker.is_link_fault || speaker.param.fault.is_some()) {
        speaker.notify(NotifyEvent::Fault);
    }
    // Listen only after the first interface check, so that clients get a meaningful state.
    let mut requests = control::listen(env)?;
    let (member_tx, mut member_rx) = mpsc::channel(16);
    let member_state = speaker.member_state.subscribe();
    tokio::spawn(sync_group::run_state_exchange(
        env.clone(),
        member_state,
        member_tx,
    ));
    let timer = BootTimer::new()?;
    while *speaker.machine.state() != State::Ended {
        let wake_reason = tokio::select! {
            biased;
            // If an advert and the timer are both ready, process the advert first.
            () = speaker.wait_for_packets() => WakeReason::Packets,
            mac = speaker.wait_for_claim() => WakeReason::Claimed(mac),
            Some((request, reply)) = requests.recv() => WakeReason::Request(request, reply),
            Some((name, member_state)) = member_rx.recv() => WakeReason::MemberState(name, member_state),
            Ok(()) = link_events.changed() => WakeReason::Links,
            _ = terminated.recv() => WakeReason::Terminated,
            done = timer.sleep_until(speaker.wake_us()) => {
                done?;
                WakeReason::Time
            }
        };
        speaker.handle(wake_reason).await;
        let is_running = *speaker.machine.state() != State::Ended;
        if is_running && speaker.fault.is_none() && speaker.imposed_fault().is_some() {
            speaker.check_interface().await;
        }
        speaker.publish_member_state();
    }
    speaker.shut_down(requests).await;
    Ok(())
}

struct Speaker {
    env: Env,
    param: VrrpParams,
    machine: Machine,
    validator: AdvertValidator,
    address_manager: AddressManager,
    /// Sockets of the interface, while it is usable.
    interface: Option<InterfaceState>,
    /// Checksum variant for outgoing adverts.
    checksum_variant: Checksum,
    renew_us: Option<u64>,
    bursts: AnnounceSchedule,
    recheck_us: Option<u64>,
    probe_replies_until_us: u64,
    /// The last advert that was dropped.
    dropped: Option<(u64, String)>,
    dropped_count: u64,
    attribute: watch::Sender<SpeakerState>,
    status_tracker: SpeakerStatusTracker,
    notifier: ScriptNotifier,
    daemon: DaemonContact,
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
}

impl Speaker {
    fn new(
        env: Env,
        param: VrrpParams,
        attribute: watch::Sender<SpeakerState>,
        notifier: ScriptNotifier,
        daemon: DaemonContact,
    ) -> io::Result<Self> {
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
            notifier,
            daemon,
            is_moving: false,
            was_master: false,
            machine: Machine::new(param.settings(unknown)),
            checksum_variant: param.checksum.unwrap_or(Checksum::Pseudo),
            env,
            param,
            validator: AdvertValidator::default(),
            address_manager: AddressManager::connect().map_err(io::Error::other)?,
            interface: None,
            renew_us: None,
            bursts: AnnounceSchedule::default(),
            recheck_us: None,
            probe_replies_until_us: 0,
            dropped: None,
            dropped_count: 0,
            attribute,
            status_tracker: SpeakerStatusTracker::default(),
        })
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
        if boot_us() < self.probe_replies_until_us && self.probes().next().is_some() {
            let claims = self.probes().map(|probe| Box::pin(probe.recv_claim()));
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
                self.renew_addresses().await;
            }
            WakeReason::Terminated => self.step(Event::Stopped).await,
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
            self.step(Event::Others(group_state)).await;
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

    /// Cleans up on exit and runs the final notifications.
    async fn shut_down(self, requests: mpsc::Receiver<control::PendingRequest>) {
        self.member_state
            .send_replace((Vec::new(), SyncMemberState::default()));
        if self.param.vmac
            && let Ok(snapshot) = self.address_manager.snapshot().await
            && let Some(parent) = snapshot.find_link(&self.param.interface)
            && let Some(macvlan) =
                vmac::find(&snapshot, parent.index, self.param.vrid, self.param.is_v4)
        {
            vmac::remove(self.address_manager.handle(), macvlan.index).await;
        }
        if self.param.drops_packets()
            && let Err(error) = no_accept::remove(&self.env).await
        {
            self.log(&format!(
                "failed to remove the nftables rules for accept=false: {error}"
            ));
        }
        self.log("the VRRP speaker has stopped");
        // Dropping the receiver lets the agent's action return. During a move, network clients are
        // waiting for the new speaker, so drop the receiver before running the notify scripts.
        let requests = Some(requests).filter(|_| !self.is_moving);
        if self.param.notify.is_configured() && notify::is_node_shutting_down(&self.env).await {
            self.notify(NotifyEvent::Stop);
        } else if self.was_master {
            self.notify(NotifyEvent::Backup);
        }
        let Self {
            attribute,
            notifier,
            ..
        } = self;
        // Stop publishing the node attribute. The agent is about to remove it, and the speaker must
        // not set it again.
        drop(attribute);
        drop(requests);
        notifier.finish().await;
    }

    async fn on_timer(&mut self) {
        // First process any adverts that arrived during a stall, then the expired timers.
        self.receive_adverts().await;
        self.follow_sync_group().await;
        let now_us = boot_us();
        if self.machine.wake_us().is_some_and(|at| at <= now_us) {
            self.step(Event::Woke).await;
        }
        if self.renew_us.is_some_and(|at| at <= now_us) {
            self.renew_addresses().await;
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
                self.daemon.record(boot_us());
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
            member_state: Some(self.member_state()),
        }
    }

    async fn reload(&mut self, env: Env) -> Result<(), OcfError> {
        let param = param::parse_params(&env)?;
        // As on start, reject a newly configured address that is already on this host: another
        // program or resource owns it.
        if let Ok(snapshot) = self.address_manager.snapshot().await {
            let is_new = |new: &&VirtualAddress| self.param.all_addresses().all(|a| a.ip != new.ip);
            if let Some(local) =
                lease::find_present(param.all_addresses().filter(is_new), &snapshot)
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
        if param == self.param {
            return Ok(());
        }
        let old_addresses = self.held_addresses();
        self.checksum_variant = param.checksum.unwrap_or(self.checksum_variant);
        self.param = param;
        self.sync_group.set_members(&self.param.sync_group);
        self.validator.reset();
        self.status_tracker.clear_rejection();
        // Reopen the sockets, since the peers may have changed.
        self.interface = None;
        self.check_interface().await;
        let new_addresses = self.held_addresses();
        for (link, address) in old_addresses
            .iter()
            .filter(|entry| !new_addresses.contains(entry))
        {
            self.release(*link, address).await;
        }
        if *self.machine.state() == State::Master {
            self.renew_addresses().await;
            self.begin_announcing();
        }
        Ok(())
    }

    /// Returns the addresses currently held, with their interface indexes.
    fn held_addresses(&self) -> Vec<(u32, VirtualAddress)> {
        let interface = self.interface.as_ref();
        interface
            .filter(|_| *self.machine.state() == State::Master)
            .map(|interface| interface.addresses.clone())
            .unwrap_or_default()
    }

    /// Returns a fault that does not come from an interface.
    fn imposed_fault(&self) -> Option<String> {
        let unresponsive = || self.daemon.fault(boot_us()).filter(|_| self.param.is_pair);
        self.param.fault.clone().or_else(unresponsive)
    }

    /// Checks whether the speaker can take part in the election, and opens the interface.
    async fn check_interface(&mut self) {
        self.recheck_us = None;
        let opened = self.open_interface().await;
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
                    self.step(Event::Fit).await;
                }
            }
            Err(reason) => {
                self.recheck_us = Some(boot_us() + RECHECK_INTERVAL_US);
                self.step(Event::Unfit(reason)).await;
            }
        }
    }

    async fn open_interface(&mut self) -> Result<(), String> {
        let name = &self.param.interface;
        let snapshot = match self.address_manager.snapshot().await {
            // A netlink dump may miss an entry while links change, so confirm a link fault with a
            // second dump.
            Ok(snapshot) if check_links(&self.param, &snapshot).is_err() => {
                self.address_manager.snapshot().await
            }
            snapshot => snapshot,
        };
        let snapshot = match snapshot {
            Ok(snapshot) => snapshot,
            // Tolerate a failed query; the next check retries it.
            Err(_) if self.interface.is_some() => return Ok(()),
            Err(error) => return Err(error.to_string()),
        };
        if snapshot.find_link(name).is_none() {
            self.interface = None;
        }
        let checked = check_links(&self.param, &snapshot);
        self.is_link_fault = checked.is_err();
        let link = checked?;
        let (vrid, is_v4) = (self.param.vrid, self.param.is_v4);
        let macvlan = vmac::find(&snapshot, link.index, vrid, is_v4).filter(|_| self.param.vmac);
        let source = socket::source_address(&self.param, link, &snapshot.addresses);
        let is_open = self.interface.as_ref().is_some_and(|interface| {
            // Reopen if the source address is no longer local; it may have moved to another host.
            let from = interface.socket.source_ip();
            let stays = self.param.source == Some(from)
                || source.is_none()
                || snapshot.addresses.iter().any(|local| local.ip == from);
            interface.link.index == link.index
                && interface.link.mac == link.mac
                && interface.macvlan == macvlan.map(|it| it.index)
                && stays
        });
        if is_open {
            return Ok(());
        }
        let Some(from) = source else {
            self.is_link_fault = true;
            return Err(no_source_fault(&self.param));
        };
        let address_link = if !self.param.vmac {
            link
        } else if let Some(macvlan) = macvlan {
            macvlan
        } else {
            vmac::create(self.address_manager.handle(), &snapshot, link, vrid, is_v4).await?;
            return Err("waiting for the virtual MAC interface to come up".to_owned());
        };
        let addresses =
            lease::resolve_interfaces(self.param.all_addresses(), address_link.index, &snapshot)?;
        let socket = AdvertSocket::open(&self.param, link, address_link, from)
            .map_err(|e| format!("failed to open interface {name} for adverts: {e}"))?;
        let mut probes = Vec::new();
        for (link, ips) in probe::addresses_by_link(&self.param, link, &snapshot) {
            match AddressProbe::open(link, ips) {
                Ok(probe) => probes.push(probe),
                Err(error) => self.log(&format!(
                    "addresses will be taken over without probing: {error}"
                )),
            }
        }
        self.interface = Some(InterfaceState {
            socket,
            probes,
            addresses,
            links: snapshot.links.clone(),
            link: link.clone(),
            macvlan: macvlan.map(|it| it.index),
        });
        Ok(())
    }

    async fn receive_adverts(&mut self) {
        let expected = self.param.expected_advert();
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
            match self.validator.check_advert(&datagram, &expected) {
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
        if self.param.checksum.is_none() {
            self.checksum_variant = advert.checksum;
        }
        let was_master = *self.machine.state() == State::Master;
        let is_lower = advert.priority > 0;
        self.step(Event::Heard {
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
        let VrrpParams {
            notify, priority, ..
        } = &self.param;
        self.notifier.enqueue(notify, event, *priority);
    }

    fn on_rejected_advert(&mut self, dropped: &RejectedAdvert) {
        self.dropped_count += 1;
        let (now_us, reason) = (boot_us(), dropped.to_string());
        self.status_tracker.record_rejection(now_us, dropped);
        self.publish_status();
        let is_old = |(at_us, _): &(u64, String)| now_us >= at_us + LOG_INTERVAL_US;
        if self.dropped.as_ref().is_none_or(is_old) {
            self.log(&format!(
                "{reason} ({} dropped in total)",
                self.dropped_count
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
                    next = Some(Event::Unfit(reason));
                    is_broken = true;
                }
            }
            let state = self.machine.state();
            if before.as_str() != state.as_str() {
                let text = state.text(self.param.priority);
                self.log(&text);
                if *state == State::Master {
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
        if *state == State::Ended {
            return;
        }
        let (now_us, priority) = (boot_us(), self.param.priority);
        let status = self
            .status_tracker
            .status(now_us, wall_s(), state, priority);
        self.attribute.send_if_modified(|published| {
            let is_new = published != status;
            if is_new {
                published.clone_from(status);
            }
            is_new
        });
    }

    async fn perform(&mut self, effect: Effect) -> Result<(), String> {
        match effect {
            Effect::Advertise(priority) => self.advertise(priority),
            Effect::Take => return self.acquire_addresses().await,
            Effect::Drop => {
                self.renew_us = None;
                self.bursts = AnnounceSchedule::default();
                let addresses = self
                    .interface
                    .as_ref()
                    .map(|interface| interface.addresses.clone());
                for (link, address) in addresses.unwrap_or_default() {
                    self.release(link, &address).await;
                }
            }
            Effect::Announce => self.begin_announcing(),
            Effect::Ask => {
                self.probe_replies_until_us = boot_us() + PROBE_REPLY_WINDOW_US;
                self.probes().for_each(AddressProbe::send_probes);
            }
        }
        Ok(())
    }

    fn advertise(&mut self, priority: u8) {
        let advert = Advert {
            version: self.param.version,
            vrid: self.param.vrid,
            priority,
            interval_ms: self.param.interval_ms,
            addresses: self.param.addresses.iter().map(|a| a.ip).collect(),
            auth: self.param.auth,
        };
        let password = self.param.ah_password.as_deref();
        if let Some(interface) = &mut self.interface
            && let Err(error) = interface
                .socket
                .send(&advert, self.checksum_variant, password)
        {
            self.log(&format!("failed to send an advert: {error}"));
        }
    }

    async fn acquire_addresses(&mut self) -> Result<(), String> {
        self.renew_us = Some(boot_us() + lease::RENEW_INTERVAL_US);
        let interface = self
            .interface
            .as_ref()
            .ok_or("the interface no longer exists")?;
        for (link, address) in &interface.addresses {
            self.address_manager.add_or_renew(*link, address).await?;
        }
        Ok(())
    }

    async fn renew_addresses(&mut self) {
        if *self.machine.state() == State::Master
            && let Err(reason) = self.acquire_addresses().await
        {
            self.step(Event::Unfit(reason)).await;
            self.interface = None;
        }
    }

    async fn release(&self, link: u32, address: &VirtualAddress) {
        if let Err(error) = self.address_manager.release(link, address).await {
            // The address is no longer renewed, so it expires within two seconds.
            self.log(&error.to_string());
        }
    }

    fn begin_announcing(&mut self) {
        if self.param.garp.count > 0 {
            self.announce();
        }
        self.bursts.begin(boot_us(), self.param.garp);
    }

    /// Sends one announcement for each address.
    fn announce(&self) {
        let Some(interface) = &self.interface else {
            return;
        };
        for link in interface.links.iter().filter(|link| link.is_ethernet()) {
            let local: Vec<_> = interface
                .addresses
                .iter()
                .filter(|(index, _)| *index == link.index)
                .collect();
            if local.is_empty() {
                continue;
            }
            let Ok(mut socket) = garp::PacketSocket::open(link) else {
                continue;
            };
            for (_, address) in local {
                // A full queue is not fatal; the announcement is repeated.
                drop(socket.announce(address.ip));
            }
            // Closing a packet socket blocks.
            tokio::task::spawn_blocking(move || drop(socket));
        }
    }

    fn log(&self, text: &str) {
        log(&self.env, text);
    }
}

/// Locks memory so that paging cannot delay the election.
fn lock_memory(env: &Env) {
    use rustix::mm::{MlockAllFlags, mlockall};
    if let Err(error) = mlockall(MlockAllFlags::CURRENT | MlockAllFlags::ONFAULT) {
        log(
            env,
            &format!("failed to lock memory, so paging may cause delays: {error}"),
        );
    }
}

/// Logs to syslog, since this process's output is not read.
fn log(env: &Env, text: &str) {
    const DAEMON_NOTICE: u8 = 3 << 3 | 5;
    let name = control::resource_name(env);
    let line = format!(
        "<{DAEMON_NOTICE}>systole-vrrp[{}]: {name}: {text}",
        std::process::id()
    );
    // Without a syslog socket, the message is discarded.
    if let Ok(socket) = UnixDatagram::unbound()
        && socket.set_nonblocking(true).is_ok()
    {
        let _ = socket.send_to(line.as_bytes(), "/dev/log");
    }
}
