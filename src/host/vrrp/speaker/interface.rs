//! A speaker's sockets and addresses.

use super::*;

/// How long the host's own address may be missing, as during a reconfiguration. Its routes go with it.
const SOURCE_GRACE_US: u64 = 2_500_000;

impl<O: SpeakerOwner> Speaker<O> {
    pub(super) async fn open_interface(&mut self, is_retry: bool) -> Result<(), String> {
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
        if snapshot.find_link(&self.param.interface).is_none() {
            self.interface = None;
        }
        let checked = check_links(&self.param, &snapshot);
        self.is_link_fault = checked.is_err();
        let link = checked?;
        if self.param.interface.is_empty() {
            self.param.interface.clone_from(&link.name);
        }
        let name = &link.name;

        let macvlan = vmac::find(&snapshot, link.index, &self.param).filter(|_| self.param.vmac);
        let source = socket::source_address(&self.param, link, &snapshot.addresses);
        self.source_lost_us = source
            .is_none()
            .then(|| self.source_lost_us.unwrap_or_else(boot_us));
        // After a flush, a restored virtual address would become the primary one.
        let is_flushed = || {
            *self.machine.state() == State::Master
                && addresses::find_present(self.param.all_addresses(), &snapshot).is_none()
        };
        let is_tolerated = self
            .source_lost_us
            .is_some_and(|since| boot_us() < since + SOURCE_GRACE_US && !is_flushed());
        if is_tolerated {
            self.recheck_us = Some(boot_us() + RECHECK_INTERVAL_US);
        }
        let is_open = self.interface.as_ref().is_some_and(|interface| {
            // Reopen if the source address is no longer local; it may have moved to another host.
            let from = interface.socket.source_ip();
            let stays = self.param.source == Some(from)
                || is_tolerated
                || snapshot.addresses.iter().any(|local| local.ip == from);
            // An interface that was created again has another index.
            let exists = |index| snapshot.links.iter().any(|it| it.index == index);
            interface.link.index == link.index
                && interface.addresses.iter().all(|(index, _)| exists(*index))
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
            vmac::create(self.address_manager.handle(), &snapshot, link, &self.param).await?;
            return match is_retry {
                true => Err("waiting for the virtual MAC interface to come up".to_owned()),
                false => Box::pin(self.open_interface(true)).await,
            };
        };
        let addresses = addresses::resolve_interfaces(
            self.param.all_addresses(),
            address_link.index,
            &snapshot,
        )?;
        let socket = AdvertSocket::open(&self.param, link, address_link, from)
            .map_err(|e| format!("failed to open interface {name} for adverts: {e}"))?;
        if self.param.is_pair && !self.is_resuming && *self.machine.state() != State::Master {
            for it in snapshot.addresses.iter().filter(|it| it.ip != from) {
                if let Some((link, address)) = addresses
                    .iter()
                    .find(|(link, own)| (*link, own.ip) == (it.link, it.ip))
                {
                    self.log(&format!("removing the leftover address {}", it.ip));
                    self.release(
                        *link,
                        &VirtualAddress {
                            prefix: it.prefix,
                            ..address.clone()
                        },
                    )
                    .await;
                }
            }
        }
        let mut probes = Vec::new();
        for (link, ips) in probe::addresses_by_link(&self.param, link, &snapshot)
            .into_iter()
            .filter(|_| self.param.probe_first)
        {
            match AddressProbe::open(link, &self.param, ips) {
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
            rejections: Vec::new(),
            link: link.clone(),
            macvlan: macvlan.map(|it| it.index),
        });
        Ok(())
    }

    /// Keeps the guard from removing the addresses.
    pub(super) fn renew_claim(&mut self) {
        // A cluster relies on the short claim. A pair keeps its addresses until the peer would take over.
        let silence_us = u64::from(self.param.missed) * u64::from(self.param.interval_ms) * 1000;
        let claim_us = match self.owner.daemon() {
            Some(_) => guard::MIN_CLAIM_US,
            None => guard::MIN_CLAIM_US.max(silence_us),
        };
        let now_us = boot_us();
        self.renew_us = Some(now_us + claim_us / 4);
        let result = guard::renew(&self.env, &self.held, now_us + claim_us);
        if let Some(error) = result.as_ref().err().filter(|_| !self.is_unguarded) {
            self.log(&format!("the addresses would outlast a hang or a kill, because their guard cannot start: {error}"));
        }
        self.is_unguarded = result.is_err();
    }

    /// Makes the held addresses those of the interface. See [`AddressManager::add`] for `replaces`.
    pub(super) async fn acquire_addresses(&mut self, replaces: bool) -> Result<(), String> {
        let wanted = self
            .interface
            .as_ref()
            .map(|it| it.addresses.clone())
            .unwrap_or_default();
        if self.held != wanted {
            for (link, address) in self.held.iter().filter(|it| !wanted.contains(it)) {
                self.release(*link, address).await;
            }
            self.held = wanted;
        }
        self.renew_claim();
        let interface = self
            .interface
            .as_mut()
            .ok_or("the interface no longer exists")?;
        let mut rejections = Vec::new();
        for (link, address) in &interface.addresses {
            rejections.extend(
                self.address_manager
                    .add(*link, address, replaces)
                    .await
                    .err(),
            );
        }
        // The other addresses stay, as with keepalived: the peer may be no better off.
        match rejections.first() {
            Some(why) if rejections.len() == interface.addresses.len() => return Err(why.clone()),
            Some(why) if rejections != interface.rejections => self.owner.log(why),
            _ => {}
        }
        interface.rejections = rejections;
        Ok(())
    }

    pub(super) async fn restore_addresses(&mut self, replaces: bool) {
        if *self.machine.state() == State::Master
            && let Err(reason) = self.acquire_addresses(replaces).await
        {
            self.step(Event::InterfaceUnusable(reason)).await;
            self.interface = None;
        }
    }

    /// Removes the held addresses. If that fails, the claim stays, and the guard tries again.
    pub(super) async fn release_addresses(&mut self) {
        self.renew_us = None;
        let mut is_released = true;
        for (link, address) in std::mem::take(&mut self.held) {
            is_released &= self.release(link, &address).await;
        }
        if is_released {
            guard::withdraw(&self.env);
        }
    }

    async fn release(&self, link: u32, address: &VirtualAddress) -> bool {
        let result = self.address_manager.release(link, address).await;
        result
            .inspect_err(|error| self.log(&error.to_string()))
            .is_ok()
    }

    pub(super) fn begin_announcing(&mut self) {
        if self.param.garp.count > 0 {
            self.announce();
        }
        self.bursts.begin(boot_us(), self.param.garp);
    }

    /// Sends one announcement for each address.
    pub(super) fn announce(&self) {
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
}
