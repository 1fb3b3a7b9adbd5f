//! The VRRP speaker: a separate process that outlives `start` and daemon restarts. One loop feeds
//! events to the election state machine and applies its effects.

use std::io;
use std::os::unix::net::UnixDatagram;

use futures_util::StreamExt;
use rtnetlink::MulticastGroup;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};

use super::announce::AnnounceSchedule;
use super::control::{self, SpeakerRequest, SpeakerResponse};
use super::lease::{self, AddressManager};
use super::machine::{Effect, Event, Machine, State, SyncGroupState};
use super::notify::{self, NotifyEvent, ScriptNotifier};
use super::packet::{Advert, Checksum};
use super::param::{self, VirtualAddress, VrrpParams};
use super::probe::AddressProbe;
use super::socket::{self, AdvertSocket};
use super::status::{SpeakerStatusTracker, Story};
use super::sync_group::{self, SyncGroupTracker, SyncMemberState};
use super::timer::BootTimer;
use super::validate::{AcceptedAdvert, AdvertValidator, RejectedAdvert};
use super::{attribute, no_accept, vmac};
use crate::clock::{boot_us, wall_s};
use crate::net::{LinkInfo, garp};
use crate::ocf::{Env, OcfError};

/// Interval for rechecking the interface during a fault, in addition to netlink notifications.
const RECHECK_INTERVAL_US: u64 = 500_000;
/// How long replies to a probe are accepted.
const PROBE_REPLY_WINDOW_US: u64 = 2_000_000;
/// Minimum interval between log messages about dropped adverts.
const LOG_INTERVAL_US: u64 = 60_000_000;

/// Reason that the loop woke up.
enum WakeReason {
    Packets,
    Claimed(garp::Mac, std::net::IpAddr),
    Links,
    Asked(SpeakerRequest, oneshot::Sender<SpeakerResponse>),
    Told(String, Option<SyncMemberState>),
    Terminated,
    Time,
}

/// Runs the speaker until it is stopped.
///
/// # Errors
/// Fails if the control socket or netlink cannot be opened.
pub(super) async fn run(env: &Env, param: VrrpParams) -> io::Result<()> {
    let attribute = attribute::spawn_publisher(env)?;
    let caller = ScriptNotifier::start(env, log)?;
    // Raise the priority only now, so that the helper threads and their tools do not inherit it.
    if let Err(error) = crate::process::favour_this_thread() {
        log(env, &format!("running without realtime priority: {error}"));
    }
    lock_memory(env);
    let groups = [MulticastGroup::Link];
    let (connection, _handle, mut links) = rtnetlink::new_multicast_connection(&groups)?;
    tokio::spawn(connection);
    let mut terminated = signal(SignalKind::terminate())?;
    let mut speaker = Speaker::new(env.clone(), param, attribute, caller)?;
    if speaker.param.drops_packets() {
        let closed = no_accept::apply_rules(env, &speaker.param).await;
        closed.map_err(io::Error::other)?;
    }
    speaker.check_interface().await;
    // Listen only after the first interface check, so that clients get a meaningful state.
    let mut asked = control::listen(env)?;
    let (answers, mut told) = mpsc::channel(16);
    let stand = speaker.stand.subscribe();
    tokio::spawn(sync_group::run_state_exchange(env.clone(), stand, answers));
    let alarm = BootTimer::new()?;
    while *speaker.machine.state() != State::Ended {
        let woken = tokio::select! {
            biased;
            // Process a late advert before a timer that expired meanwhile.
            () = speaker.wait_for_packets() => WakeReason::Packets,
            (mac, ip) = speaker.wait_for_claim() => WakeReason::Claimed(mac, ip),
            Some((request, answer)) = asked.recv() => WakeReason::Asked(request, answer),
            Some((name, stand)) = told.recv() => WakeReason::Told(name, stand),
            Some(_) = links.next() => WakeReason::Links,
            _ = terminated.recv() => WakeReason::Terminated,
            done = alarm.sleep_until(speaker.wake_us()) => {
                done?;
                WakeReason::Time
            }
        };
        speaker.handle(woken).await;
        speaker.publish_member_state();
    }
    speaker.shut_down(asked).await;
    Ok(())
}

struct Speaker {
    env: Env,
    param: VrrpParams,
    machine: Machine,
    ear: AdvertValidator,
    holder: AddressManager,
    /// Sockets of the interface, while it is usable.
    place: Option<InterfaceState>,
    /// Checksum variant for outgoing adverts.
    form: Checksum,
    renew_us: Option<u64>,
    bursts: AnnounceSchedule,
    look_us: Option<u64>,
    answers_until_us: u64,
    /// The last advert that was dropped.
    dropped: Option<(u64, String)>,
    dropped_count: u64,
    attribute: watch::Sender<Story>,
    teller: SpeakerStatusTracker,
    caller: ScriptNotifier,
    /// Whether it is handing over to another speaker of the cluster.
    is_moving: bool,
    /// Whether it was a backup when it stopped, so that no backup notification is due.
    was_backup: bool,
    together: SyncGroupTracker,
    /// Local fault, independent of the sync group.
    fault: Option<String>,
    /// Members of the sync group, and the state sent to them.
    stand: watch::Sender<(Vec<String>, SyncMemberState)>,
}

/// Sockets and state tied to the interface.
struct InterfaceState {
    link: LinkInfo,
    wire: AdvertSocket,
    probe: Option<AddressProbe>,
    /// All virtual addresses with their interface indexes.
    homes: Vec<(u32, VirtualAddress)>,
    links: Vec<LinkInfo>,
}

impl Speaker {
    fn new(
        env: Env,
        param: VrrpParams,
        attribute: watch::Sender<Story>,
        caller: ScriptNotifier,
    ) -> io::Result<Self> {
        let unknown = if param.is_v4 {
            std::net::Ipv4Addr::UNSPECIFIED.into()
        } else {
            std::net::Ipv6Addr::UNSPECIFIED.into()
        };
        let mut together = SyncGroupTracker::default();
        together.set_members(&param.together);
        Ok(Self {
            stand: watch::Sender::new((param.together.clone(), SyncMemberState::default())),
            together,
            fault: None,
            caller,
            is_moving: false,
            was_backup: false,
            machine: Machine::new(param.settings(unknown)),
            form: param.checksum.unwrap_or(Checksum::Pseudo),
            env,
            param,
            ear: AdvertValidator::default(),
            holder: AddressManager::connect().map_err(io::Error::other)?,
            place: None,
            renew_us: None,
            bursts: AnnounceSchedule::default(),
            look_us: None,
            answers_until_us: 0,
            dropped: None,
            dropped_count: 0,
            attribute,
            teller: SpeakerStatusTracker::default(),
        })
    }

    async fn wait_for_packets(&self) {
        let Some(place) = &self.place else {
            return std::future::pending().await;
        };
        if place.wire.readable().await.is_err() {
            // The interface disappeared; netlink reports that separately.
            std::future::pending::<()>().await;
        }
    }

    async fn wait_for_claim(&self) -> (garp::Mac, std::net::IpAddr) {
        let probe = self.place.as_ref().and_then(|place| place.probe.as_ref());
        if let Some(probe) = probe.filter(|_| boot_us() < self.answers_until_us)
            && let Ok(answer) = probe.recv_claim().await
        {
            return answer;
        }
        std::future::pending().await
    }

    fn wake_us(&self) -> u64 {
        [
            self.machine.wake_us(),
            self.renew_us,
            self.bursts.next_us(),
            self.look_us,
        ]
        .into_iter()
        .flatten()
        .min()
        // Wake up periodically even when idle, in case the interface disappears without a
        // notification.
        .unwrap_or_else(|| boot_us() + 10 * RECHECK_INTERVAL_US)
    }

    async fn handle(&mut self, woken: WakeReason) {
        match woken {
            WakeReason::Packets => self.receive_adverts().await,
            WakeReason::Claimed(mac, ip) => {
                if self.param.all_addresses().any(|address| address.ip == ip) {
                    self.step(Event::Claimed(mac)).await;
                }
            }
            WakeReason::Links => self.check_interface().await,
            WakeReason::Terminated => self.step(Event::Stopped).await,
            WakeReason::Asked(request, answer) => {
                let said = self.handle_request(request).await;
                // The client may have disconnected.
                let _ = answer.send(said);
            }
            WakeReason::Told(name, stand) => self.on_member_state(&name, stand).await,
            WakeReason::Time => self.on_timer().await,
        }
    }

    /// Handles a state update from a sync group member; `None` if it is unreachable.
    async fn on_member_state(&mut self, name: &str, stand: Option<SyncMemberState>) {
        self.together.record_state(boot_us(), name, stand);
        if self.together.fault().is_some() != matches!(self.machine.state(), State::Fault(_)) {
            self.check_interface().await;
        }
        self.follow_sync_group().await;
    }

    /// Passes the sync group's state to the election.
    async fn follow_sync_group(&mut self) {
        let others = self.together.group_state(boot_us());
        let is_behind = others == SyncGroupState::Lead && *self.machine.state() != State::Master;
        if others != self.machine.others() || is_behind {
            self.step(Event::Others(others)).await;
        }
    }

    fn member_state(&self) -> SyncMemberState {
        SyncMemberState {
            name: control::resource_name(&self.env).to_owned(),
            fault: self.fault.clone(),
            is_master: *self.machine.state() == State::Master,
            obeys_until_us: self.machine.obeys_until_us(),
            is_moving: false,
        }
    }

    /// Updates the state for the sync group, sending it immediately if the change is significant.
    fn publish_member_state(&self) {
        let now = (self.param.together.clone(), self.member_state());
        let is_new = |(names, before): &(Vec<String>, SyncMemberState)| {
            *names != now.0
                || before.is_master != now.1.is_master
                || before.fault != now.1.fault
                || (before.obeys_until_us == 0) != (now.1.obeys_until_us == 0)
        };
        self.stand.send_if_modified(|said| {
            let is_new = is_new(said);
            *said = now.clone();
            is_new
        });
    }

    /// Cleans up on exit and runs the final notifications.
    async fn shut_down(self, asked: mpsc::Receiver<control::PendingRequest>) {
        self.stand
            .send_replace((Vec::new(), SyncMemberState::default()));
        if self.param.vmac
            && let Ok(seen) = self.holder.snapshot().await
            && let Some(base) = seen.find_link(&self.param.interface)
            && let Some(own) = vmac::find(&seen, base.index, self.param.vrid, self.param.is_v4)
        {
            vmac::remove(self.holder.handle(), own.index).await;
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
        // waiting for the new speaker, so drop it before the notifications.
        let asked = Some(asked).filter(|_| !self.is_moving);
        if self.param.notify.is_configured() && notify::is_node_shutting_down(&self.env).await {
            self.notify(NotifyEvent::Stop);
        } else if !self.was_backup {
            self.notify(NotifyEvent::Backup);
        }
        let Self {
            attribute, caller, ..
        } = self;
        // Stop publishing: the agent removes the attribute, and it must not be set again.
        drop(attribute);
        drop(asked);
        caller.finish().await;
    }

    async fn on_timer(&mut self) {
        // Process adverts that arrived during a stall before expired timers.
        self.receive_adverts().await;
        self.follow_sync_group().await;
        let now_us = boot_us();
        if self.machine.wake_us().is_some_and(|at| at <= now_us) {
            self.step(Event::Woke).await;
        }
        if self.renew_us.is_some_and(|at| at <= now_us) {
            self.renew_addresses().await;
        }
        if self.bursts.is_due(now_us, self.param.announcing) {
            self.announce();
        }
        if self.look_us.is_some_and(|at| at <= now_us) {
            self.check_interface().await;
        }
    }

    async fn handle_request(&mut self, request: SpeakerRequest) -> SpeakerResponse {
        let mut refusal = None;
        match request {
            SpeakerRequest::Status => self.check_interface().await,
            SpeakerRequest::Reload(env) => refusal = self.reload(env).await.err(),
            SpeakerRequest::Inherit => {
                self.together.start_move_grace(boot_us());
                self.follow_sync_group().await;
                self.step(Event::Inherited).await;
            }
            SpeakerRequest::Stop => self.step(Event::Stopped).await,
            SpeakerRequest::HandOver => {
                let moving = SyncMemberState {
                    is_moving: true,
                    ..self.member_state()
                };
                sync_group::exchange_state(&self.env, &self.param.together, &moving).await;
                self.is_moving = true;
                self.step(Event::HandedOver).await;
            }
            SpeakerRequest::Together(stand) => {
                let name = stand.name.clone();
                self.on_member_state(&name, Some(stand)).await;
            }
        }
        let state = self.machine.state();
        let mut text = state.text(self.param.priority);
        if let Some((at_us, why)) = &self.dropped
            && boot_us() < at_us + LOG_INTERVAL_US
        {
            text = format!("{text}; {why}");
        }
        if matches!(state, State::Backup(_))
            && let Some(why) = self.together.wait_reason(boot_us())
        {
            text = format!("{text}; {why}");
        }
        SpeakerResponse {
            state: state.word().to_owned(),
            text,
            refusal,
            stand: Some(self.member_state()),
        }
    }

    async fn reload(&mut self, env: Env) -> Result<(), OcfError> {
        let param = param::parse_params(&env)?;
        // As on start, an address that is already on this host belongs to something else.
        if let Ok(seen) = self.holder.snapshot().await {
            let is_new = |ip: std::net::IpAddr| {
                param.all_addresses().any(|a| a.ip == ip)
                    && !self.param.all_addresses().any(|a| a.ip == ip)
            };
            if let Some(here) = seen.addresses.iter().find(|here| is_new(here.ip)) {
                let reason = format!(
                    "address {} is already on interface {}; remove it, because the VRRP speaker \
                     adds it itself",
                    here.ip,
                    seen.link(here.link).name
                );
                return Err(OcfError::new(crate::terms::OcfExit::ERROR, reason));
            }
        }
        // Running `nft` stalls the election, so do it only if the rules change.
        if param.drops_packets() != self.param.drops_packets()
            || (param.drops_packets() && !param.all_addresses().eq(self.param.all_addresses()))
        {
            let closed = no_accept::apply_rules(&env, &param).await;
            closed.map_err(OcfError::error)?;
        }
        self.env = env;
        if param == self.param {
            return Ok(());
        }
        let had = self.held_addresses();
        self.form = param.checksum.unwrap_or(self.form);
        self.param = param;
        self.together.set_members(&self.param.together);
        self.ear.forget();
        self.teller.clear_rejection();
        // Reopen the sockets, since the peers may have changed.
        self.place = None;
        self.check_interface().await;
        let has = self.held_addresses();
        for (link, address) in had.iter().filter(|home| !has.contains(home)) {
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
        let place = self.place.as_ref();
        place
            .filter(|_| *self.machine.state() == State::Master)
            .map(|place| place.homes.clone())
            .unwrap_or_default()
    }

    /// Checks whether the interface is usable, and opens it.
    async fn check_interface(&mut self) {
        self.look_us = None;
        let settled = self.open_interface().await;
        self.fault = settled.as_ref().err().cloned();
        match settled.and_then(|()| self.together.fault().map_or(Ok(()), Err)) {
            Ok(()) => {
                let from = self.place.as_ref().map(|place| place.wire.source_ip());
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
            Err(why) => {
                self.look_us = Some(boot_us() + RECHECK_INTERVAL_US);
                self.step(Event::Unfit(why)).await;
            }
        }
    }

    async fn open_interface(&mut self) -> Result<(), String> {
        let name = &self.param.interface;
        let seen = match self.holder.snapshot().await {
            // A dump may miss an entry while links change, so two dumps must confirm that it is
            // gone.
            Ok(seen) if seen.find_link(name).is_none() => self.holder.snapshot().await,
            seen => seen,
        };
        let seen = match seen {
            Ok(seen) => seen,
            // Tolerate a failed query; the next check retries it.
            Err(_) if self.place.is_some() => return Ok(()),
            Err(error) => return Err(error.to_string()),
        };
        let Some(link) = seen.find_link(name) else {
            self.place = None;
            return Err(format!("interface {name} does not exist"));
        };
        if !link.up {
            return Err(format!(
                "interface {name} is down; `ip link set {name} up` brings it back"
            ));
        }
        if !link.carrier {
            let state = &link.state;
            return Err(format!(
                "interface {name} has no link (state {state}); check cable and switch"
            ));
        }
        let source = socket::source_address(&self.param, link, &seen.addresses);
        let is_open = self.place.as_ref().is_some_and(|place| {
            // Reopen if the source address is no longer local; it may have moved to another host.
            let from = place.wire.source_ip();
            let stays = self.param.source == Some(from)
                || source.is_none()
                || seen.addresses.iter().any(|here| here.ip == from);
            place.link.index == link.index && place.link.mac == link.mac && stays
        });
        if is_open {
            return Ok(());
        }
        let Some(from) = source else {
            let kind = if self.param.is_v4 {
                "IPv4"
            } else {
                "link-local IPv6"
            };
            return Err(format!(
                "interface {name} has no {kind} address to send adverts from; add one, or set \
                 source"
            ));
        };
        let (vrid, is_v4) = (self.param.vrid, self.param.is_v4);
        let home = if !self.param.vmac {
            link
        } else if let Some(own) = vmac::find(&seen, link.index, vrid, is_v4) {
            own
        } else {
            vmac::create(self.holder.handle(), &seen, link, vrid, is_v4).await?;
            return Err("waiting for the virtual MAC interface to come up".to_owned());
        };
        let homes = lease::resolve_interfaces(self.param.all_addresses(), home.index, &seen)?;
        let wire = AdvertSocket::open(&self.param, link, home, from)
            .map_err(|e| format!("failed to open interface {name} for adverts: {e}"))?;
        let probe = AddressProbe::open(link);
        if let Err(error) = &probe {
            self.log(&format!(
                "addresses will be taken over without probing: {error}"
            ));
        }
        self.place = Some(InterfaceState {
            wire,
            probe: probe.ok(),
            homes,
            links: seen.links.clone(),
            link: link.clone(),
        });
        Ok(())
    }

    async fn receive_adverts(&mut self) {
        let expected = self.param.expected_advert();
        loop {
            let Some(place) = &mut self.place else {
                return;
            };
            let Some(datagram) = place.wire.try_recv() else {
                return;
            };
            // Some switches reflect our own adverts.
            if datagram.from == self.machine.settings().source {
                continue;
            }
            match self.ear.hear(&datagram, &expected) {
                Ok(None) => {}
                Ok(Some(heard)) => self.on_advert(heard).await,
                Err(dropped) => self.on_rejected_advert(&dropped),
            }
        }
    }

    async fn on_advert(&mut self, heard: AcceptedAdvert) {
        self.teller.record_advert(boot_us());
        if self.param.checksum.is_none() {
            self.form = heard.checksum;
        }
        let was_master = *self.machine.state() == State::Master;
        let is_lower = heard.priority > 0;
        self.step(Event::Heard {
            from: heard.from,
            priority: heard.priority,
            interval_us: u64::from(heard.interval_ms) * 1000,
        })
        .await;
        if was_master && is_lower && *self.machine.state() == State::Master {
            self.notify(NotifyEvent::Lower);
        }
    }

    fn notify(&self, said: NotifyEvent) {
        let VrrpParams {
            notify, priority, ..
        } = &self.param;
        self.caller.enqueue(notify, said, *priority);
    }

    fn on_rejected_advert(&mut self, dropped: &RejectedAdvert) {
        self.dropped_count += 1;
        let (now_us, why) = (boot_us(), dropped.to_string());
        self.teller.record_rejection(now_us, dropped);
        self.publish_status();
        let is_old = |(at_us, _): &(u64, String)| now_us >= at_us + LOG_INTERVAL_US;
        if self.dropped.as_ref().is_none_or(is_old) {
            self.log(&format!("{why} ({} dropped in total)", self.dropped_count));
            self.dropped = Some((now_us, why));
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
                if let Err(why) = self.perform(effect).await {
                    next = Some(Event::Unfit(why));
                    is_broken = true;
                }
            }
            let state = self.machine.state();
            if before.word() != state.word() {
                let text = state.text(self.param.priority);
                self.log(&text);
                if *state == State::Master {
                    self.ear.forget();
                }
                match (&before, state) {
                    (_, State::Master) => self.notify(NotifyEvent::Master),
                    (_, State::Fault(_)) => self.notify(NotifyEvent::Fault),
                    (before, State::Ended) => {
                        self.was_backup = matches!(before, State::Backup(_) | State::Contested(_));
                    }
                    // In both states another host has the addresses, so there is nothing to notify.
                    (State::Backup(_), State::Contested(_)) | (State::Contested(_), _) => {}
                    (_, State::Backup(_) | State::Contested(_)) => self.notify(NotifyEvent::Backup),
                }
            }
        }
        if is_broken {
            self.fault = match self.machine.state() {
                State::Fault(why) => Some(why.clone()),
                _ => None,
            };
            // Reopen the interface after any failure.
            self.place = None;
        }
        self.publish_status();
        if matches!(self.machine.state(), State::Fault(_)) && self.look_us.is_none() {
            self.look_us = Some(boot_us() + RECHECK_INTERVAL_US);
        }
    }

    /// Publishes status changes to the cluster.
    fn publish_status(&mut self) {
        let state = self.machine.state();
        if *state == State::Ended {
            return;
        }
        let (now_us, priority) = (boot_us(), self.param.priority);
        let story = self.teller.status(now_us, wall_s(), state, priority);
        self.attribute.send_if_modified(|known| {
            let is_new = known != story;
            if is_new {
                known.clone_from(story);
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
                let homes = self.place.as_ref().map(|place| place.homes.clone());
                for (link, address) in homes.unwrap_or_default() {
                    self.release(link, &address).await;
                }
            }
            Effect::Announce => self.begin_announcing(),
            Effect::Ask => {
                self.answers_until_us = boot_us() + PROBE_REPLY_WINDOW_US;
                if let Some(probe) = self.place.as_ref().and_then(|place| place.probe.as_ref()) {
                    probe.send_probes(self.param.all_addresses().map(|address| address.ip));
                }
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
        if let Some(place) = &mut self.place
            && let Err(error) = place.wire.send(&advert, self.form, password)
        {
            self.log(&format!("failed to send an advert: {error}"));
        }
    }

    async fn acquire_addresses(&mut self) -> Result<(), String> {
        self.renew_us = Some(boot_us() + lease::RENEW_INTERVAL_US);
        let place = self
            .place
            .as_ref()
            .ok_or("the interface no longer exists")?;
        for (link, address) in &place.homes {
            self.holder.add_or_renew(*link, address).await?;
        }
        Ok(())
    }

    async fn renew_addresses(&mut self) {
        if *self.machine.state() == State::Master
            && let Err(why) = self.acquire_addresses().await
        {
            self.step(Event::Unfit(why)).await;
            self.place = None;
        }
    }

    async fn release(&self, link: u32, address: &VirtualAddress) {
        if let Err(error) = self.holder.release(link, address).await {
            // The address is no longer renewed, so it expires within two seconds.
            self.log(&error.to_string());
        }
    }

    fn begin_announcing(&mut self) {
        if self.param.announcing.count > 0 {
            self.announce();
        }
        self.bursts.begin(boot_us(), self.param.announcing);
    }

    /// Sends one announcement for each address.
    fn announce(&self) {
        let Some(place) = &self.place else {
            return;
        };
        for link in place.links.iter().filter(|link| link.is_ethernet()) {
            let here: Vec<_> = place
                .homes
                .iter()
                .filter(|(index, _)| *index == link.index)
                .collect();
            if here.is_empty() {
                continue;
            }
            let Ok(mut wire) = garp::PacketSocket::open(link) else {
                continue;
            };
            for (_, address) in here {
                // A full queue is not fatal; the announcement is repeated.
                drop(wire.announce(address.ip));
            }
            // Closing a packet socket blocks.
            tokio::task::spawn_blocking(move || drop(wire));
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
