//! A speaker's sockets and addresses.

use super::*;
use crate::net::lease::LIFETIME_S;

/// How long the host's own address may be missing, as during a reconfiguration. Its routes go with it.
const SOURCE_GRACE_US: u64 = 2_500_000;

impl<O: SpeakerOwner> Speaker<O> {
    pub(super) async fn open_interface(&mut self, is_retry: bool) -> Result<(), String> {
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

    /// Returns the addresses currently held, with their interface indexes.
    pub(super) fn held_addresses(&self) -> Vec<(u32, VirtualAddress)> {
        let interface = self.interface.as_ref();
        interface
            .filter(|_| *self.machine.state() == State::Master)
            .map(|interface| interface.addresses.clone())
            .unwrap_or_default()
    }

    pub(super) async fn acquire_addresses(&mut self) -> Result<(), String> {
        // A cluster relies on the short lifetime. A pair keeps its addresses until the peer would take over.
        let lifetime_s = match self.owner.daemon() {
            Some(_) => LIFETIME_S,
            None => LIFETIME_S.max(self.param.missed * self.param.interval_ms / 1000),
        };
        self.renew_us = Some(boot_us() + u64::from(lifetime_s) * 250_000);
        let interface = self
            .interface
            .as_mut()
            .ok_or("the interface no longer exists")?;
        let mut rejections = Vec::new();
        for (link, address) in &interface.addresses {
            rejections.extend(
                self.address_manager
                    .add_or_renew(*link, address, lifetime_s)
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

    pub(super) async fn renew_addresses(&mut self) {
        if *self.machine.state() == State::Master
            && let Err(reason) = self.acquire_addresses().await
        {
            self.step(Event::InterfaceUnusable(reason)).await;
            self.interface = None;
        }
    }

    pub(super) async fn release(&self, link: u32, address: &VirtualAddress) {
        if let Err(error) = self.address_manager.release(link, address).await {
            // The address is no longer renewed, so it expires .
            self.log(&error.to_string());
        }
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
