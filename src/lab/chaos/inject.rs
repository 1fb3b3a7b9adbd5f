//! Injects faults into the lab's hosts, heals them, and records them for the audit.

use std::io;

use clap::ValueEnum;
use nix::mount::{MsFlags, mount};
use rustix::process::Signal;

use super::super::control_group::is_in_lab_cgroup;
use super::super::disk_freezer::StallTiming;
use super::super::lab::CLIENT;
use super::faults::Fault;
use super::plan::Injection;
use super::service::{Defect, ServiceFiles};
use super::verdict::Disturbance;
use super::world::{Device, Launcher};
use super::{ChaosTest, HarnessError};
use crate::clock::{self, Mono};

/// A fault that lasts until it is healed.
#[derive(Debug)]
pub(super) struct ActiveFault {
    injection: Injection,
    /// When it began, in microseconds since boot.
    from_us: u64,
    until: Mono,
}

/// Whether a fault changes the state of a host's link, disk or daemon until it is healed. A host
/// has one such fault at a time.
fn is_exclusive(fault: Fault) -> bool {
    !is_instant(fault)
        && !matches!(
            fault,
            Fault::StopFails | Fault::StopHangs | Fault::FenceBusy
        )
}

/// Whether a fault needs no healing.
fn is_instant(fault: Fault) -> bool {
    matches!(
        fault,
        Fault::PowerOff | Fault::Blackout | Fault::KillDaemon | Fault::FailResource
    )
}

impl ChaosTest<'_> {
    /// Injects a fault, unless the host is down or has a conflicting fault.
    pub(super) fn inject(&mut self, injection: Injection) -> Result<(), HarnessError> {
        let (fault, host) = (injection.fault, injection.host.as_str());
        let is_taken = is_exclusive(fault) && self.has_fault(host, is_exclusive);
        if !self.is_exposed(host, fault) || self.lab.is_disk_stalled(host) || is_taken {
            return Ok(());
        }
        let from_us = clock::boot_us();
        let mut target = match fault {
            Fault::Blackout | Fault::CutAll | Fault::StorageStall => "all hosts".to_owned(),
            Fault::CutPeer => format!("{host} to {}", injection.peer),
            Fault::FenceBusy => "the device".to_owned(),
            Fault::FailResource | Fault::StopFails | Fault::StopHangs => {
                match self.damage_service(&injection)? {
                    Some(service) => format!("{service} on {host}"),
                    None => return Ok(()),
                }
            }
            _ => host.to_owned(),
        };
        if !is_instant(fault) {
            target += &format!(" for {} ms", injection.duration_ms);
        }
        if let Some(impairment) = fault.impairment(injection.severity) {
            target += &format!(" {impairment}");
        }
        self.print_progress(&format!("{}: {target}", fault.name()))?;
        *self.report.faults.entry(fault.name()).or_default() += 1;
        if !fault.is_interruption() {
            for host in self.affected_hosts(&injection) {
                let failure = Disturbance::Failure { host };
                self.disturbances.push((from_us, failure));
            }
        }
        self.apply(&injection)?;
        if !is_instant(fault) {
            self.active_faults.push(ActiveFault {
                until: Mono(from_us / 1000).plus(injection.duration_ms),
                injection,
                from_us,
            });
        }
        Ok(())
    }

    /// Whether a fault can strike a host now. A power cut needs no daemon, so it does not depend on
    /// how long a reload takes.
    fn is_exposed(&self, host: &str, fault: Fault) -> bool {
        let is_being_replaced = self.supervision.being_replaced.as_deref() == Some(host);
        match fault {
            Fault::PowerOff | Fault::Blackout if !is_being_replaced => self.lab.is_on(host),
            _ => self.is_healthy(host),
        }
    }

    /// Returns the hosts that a fault disturbs. A stop that fails disturbs its host only when it
    /// runs, which the ledger records.
    fn affected_hosts(&self, injection: &Injection) -> Vec<String> {
        match injection.fault {
            Fault::Blackout | Fault::CutAll | Fault::StorageStall => self.lab.names(),
            Fault::CutPeer => vec![injection.host.clone(), injection.peer.clone()],
            Fault::FailResource | Fault::StopFails | Fault::StopHangs | Fault::FenceBusy => {
                Vec::new()
            }
            _ => vec![injection.host.clone()],
        }
    }

    fn apply(&mut self, injection: &Injection) -> Result<(), HarnessError> {
        let (fault, host) = (injection.fault, &injection.host);
        let (duration_ms, severity) = (injection.duration_ms, injection.severity);
        match fault {
            Fault::PowerOff | Fault::Blackout => {
                for host in self.affected_hosts(injection) {
                    self.unless_off(&host, self.lab.crash(&host))?;
                }
            }
            Fault::KillDaemon | Fault::ReadOnly => {
                self.supervision.expected_exits.insert(host.clone());
                self.signal(host, Signal::KILL)?;
                if fault == Fault::ReadOnly {
                    self.set_disk_read_only(host, true)?;
                }
            }
            Fault::Pause => self.signal(host, Signal::STOP)?,
            Fault::Cut | Fault::CutAll => {
                for host in self.affected_hosts(injection) {
                    self.unless_off(&host, self.lab.cut(&host))?;
                }
            }
            Fault::CutPeer => self.drop_packets_to_peer(injection, true),
            Fault::Deaf => {
                let _ = self.lab.block_inbound(host, true);
            }
            Fault::Loss | Fault::Delay | Fault::Duplicate | Fault::Slow => {
                // This may fail if the host is losing power at this moment, which removes its link.
                if let Some(impairment) = fault.impairment(severity)
                    && let Err(e) = self.lab.impair(host, impairment, duration_ms)
                {
                    self.print_progress(&e.to_string())?;
                }
            }
            Fault::DiskFull => self.fill_disk(host)?,
            Fault::DiskStall | Fault::StorageStall => {
                self.stall_disks(&self.affected_hosts(injection), duration_ms, 0)?;
            }
            Fault::DiskSlow => {
                let stop_ms = 10 + severity * 2;
                self.stall_disks(std::slice::from_ref(host), stop_ms, duration_ms)?;
            }
            Fault::DiskBusy => {
                let writer = self.lab.keep_disk_busy(host)?;
                self.writers.insert(host.clone(), writer);
            }
            Fault::DiskError => self.lab.break_disk(host)?,
            Fault::Clock => {
                let ahead_s = (severity as i64 - 50) * 1_728;
                std::fs::write(self.cluster.clock(host), ahead_s.to_string())?;
            }
            Fault::FenceBusy => self.lab.switch.set_unavailable(true),
            // Applied by `damage_service`.
            Fault::FailResource | Fault::StopFails | Fault::StopHangs => {}
        }
        Ok(())
    }

    /// Gives a defect to a service that runs on the host. Returns its name, or `None` if no
    /// suitable one runs there.
    fn damage_service(&mut self, injection: &Injection) -> Result<Option<String>, HarnessError> {
        let defects: &[Defect] = match (injection.fault, injection.severity < 60) {
            (Fault::StopFails, true) => &[Defect::StopFails, Defect::Sick],
            (Fault::StopFails, false) => &[Defect::StopFails],
            (Fault::StopHangs, true) => &[Defect::StopHangs, Defect::Sick],
            (Fault::StopHangs, false) => &[Defect::StopHangs],
            _ => &[Defect::Crash],
        };
        let running = self.services_on(&injection.host)?;
        // Without a fence device, nothing is guaranteed for a service that can be neither stopped
        // nor killed.
        let must_be_killable = self.world.device == Device::None && defects != [Defect::Crash];
        let candidates = self.world.services().filter(|(_, service)| {
            let is_killable = service.launcher == Launcher::Agent && is_in_lab_cgroup();
            running.contains(&service.id) && (is_killable || !must_be_killable)
        });
        let candidates: Vec<_> = candidates.collect();
        let chosen = injection.severity as usize % candidates.len().max(1);
        let Some(&(resource, service)) = candidates.get(chosen) else {
            return Ok(None);
        };
        if defects.contains(&Defect::Sick) || defects.contains(&Defect::Crash) {
            let restart = Disturbance::Restart { resource };
            self.disturbances.push((clock::boot_us(), restart));
        }
        let files = self.service_files(&injection.host, &service.id);
        defects.iter().try_for_each(|it| files.add(*it))?;
        Ok(Some(service.id.clone()))
    }

    fn service_files(&self, host: &str, service: &str) -> ServiceFiles {
        ServiceFiles::new(&self.lab.dir().join(host).join("run"), service)
    }

    /// Starts or stops dropping the host's packets to its peer, by sending them to a MAC address
    /// that no host has.
    fn drop_packets_to_peer(&self, injection: &Injection, drops: bool) {
        let ip = self.lab.ip(&injection.peer);
        let change = match drops {
            true => format!("replace {ip} lladdr 02:77:ff:ff:ff:ff nud permanent"),
            false => format!("del {ip}"),
        };
        let script = format!("PATH=$PATH:/usr/sbin:/sbin; ip neigh {change} dev eth0");
        // This fails if the host has lost power, which also ends the fault.
        drop(self.cluster.run(&injection.host, &["sh", "-c", &script]));
    }

    fn has_fault(&self, host: &str, is_wanted: impl Fn(Fault) -> bool) -> bool {
        let mut active = self.active_faults.iter().map(|it| &it.injection);
        active.any(|it| it.host == host && is_wanted(it.fault))
    }

    pub(super) fn has_disk_fault(&self, host: &str) -> bool {
        self.has_fault(host, Fault::fails_disk_writes)
    }

    /// Determines which of the requested faults this machine supports, by trying them on the
    /// client's link.
    pub(super) fn detect_supported_faults(&mut self) -> Result<(), HarnessError> {
        let lab = self.lab;
        let disks = self.args.disks.is_some();
        let all = Fault::value_variants().iter().copied();
        let requested: Vec<Fault> = match self.args.only.as_slice() {
            [] => all.filter(|it| disks || !it.needs_file_system()).collect(),
            some => some.to_vec(),
        };
        let works = |fault: &Fault| match fault {
            it if it.needs_file_system() => lab.file_systems().is_ok(),
            Fault::Deaf | Fault::CutPeer => {
                lab.block_inbound(CLIENT, true) && lab.block_inbound(CLIENT, false)
            }
            _ => match fault.impairment(1) {
                Some(impairment) => lab.impair(CLIENT, impairment, 1).is_ok(),
                None => true,
            },
        };
        self.supported_faults = requested.iter().copied().filter(works).collect();
        self.lab.remove_impairment(CLIENT)?;
        let left_out = requested
            .iter()
            .filter(|fault| !self.supported_faults.contains(fault));
        let left_out: Vec<String> = left_out.map(|fault| fault.name()).collect();
        if !left_out.is_empty() {
            self.print_progress(&format!(
                "SKIPPED, not supported on this machine (requires iproute2 and /dev/net/tun; disk \
                 faults require --disks DIR, root and e2fsprogs): {}",
                left_out.join(", ")
            ))?;
        }
        if self.supported_faults.is_empty() {
            return Err(
                io::Error::other("none of the faults can be injected on this machine").into(),
            );
        }
        self.report.left_out = left_out;
        Ok(())
    }

    /// Heals the faults that end by `now`, and records how long each interruption really lasted.
    pub(super) fn heal_due_faults(&mut self, now: Mono) -> Result<(), HarnessError> {
        let due = self.active_faults.extract_if(.., |it| it.until <= now);
        for active in due.collect::<Vec<_>>() {
            self.heal(&active.injection)?;
            if active.injection.fault.is_interruption() {
                let until_us = clock::boot_us();
                for host in self.affected_hosts(&active.injection) {
                    let interruption = Disturbance::Interruption { host, until_us };
                    self.disturbances.push((active.from_us, interruption));
                }
            }
        }
        Ok(())
    }

    /// Heals a lasting fault. If the host lost power during the fault, its original link and
    /// processes no longer exist.
    fn heal(&mut self, injection: &Injection) -> Result<(), HarnessError> {
        let (fault, host) = (injection.fault, injection.host.as_str());
        let is_on = self.lab.is_on(host);
        match fault {
            Fault::DiskFull => self.free_disk(host),
            Fault::DiskStall | Fault::DiskSlow | Fault::StorageStall => {
                for host in self.affected_hosts(injection) {
                    self.lab.resume_disk(&host);
                }
            }
            // With `--disks`, the next boot mounts the disk writable again.
            Fault::ReadOnly if is_on || self.args.disks.is_none() => {
                self.set_disk_read_only(host, false)?;
            }
            Fault::Clock => std::fs::remove_file(self.cluster.clock(host))?,
            Fault::FenceBusy => self.lab.switch.set_unavailable(false),
            Fault::StopFails | Fault::StopHangs => {
                for (_, service) in self.world.services() {
                    let files = self.service_files(host, &service.id);
                    files.remove(Defect::StopFails);
                    files.remove(Defect::StopHangs);
                }
            }
            Fault::Cut | Fault::CutAll => {
                for host in self.affected_hosts(injection) {
                    if self.lab.is_on(&host) && !self.has_fault(&host, |it| it == Fault::Cut) {
                        self.unless_off(&host, self.lab.heal(&host))?;
                    }
                }
            }
            _ if !is_on => {}
            Fault::DiskError => self.unless_off(host, self.lab.crash(host))?,
            Fault::DiskBusy => {
                if let Some(writer) = self.writers.remove(host) {
                    self.unless_off(host, self.lab.signal(&writer, Signal::KILL))?;
                }
            }
            Fault::Pause => self.signal(host, Signal::CONT)?,
            Fault::CutPeer => self.drop_packets_to_peer(injection, false),
            Fault::Deaf => {
                let _ = self.lab.block_inbound(host, false);
            }
            Fault::Loss | Fault::Delay | Fault::Duplicate | Fault::Slow => {
                if let Err(e) = self.lab.remove_impairment(host) {
                    self.print_progress(&e.to_string())?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Remounts a host's disk read-only or read-write. The remount fails while an exiting process
    /// still has a file open.
    fn set_disk_read_only(&self, host: &str, read_only: bool) -> Result<(), HarnessError> {
        let disk = self.lab.disk(host);
        let access_flag = if read_only {
            MsFlags::MS_RDONLY
        } else {
            MsFlags::empty()
        };
        for _ in 0..50 {
            let none: Option<&str> = None;
            match mount(none, &disk, none, MsFlags::MS_REMOUNT | access_flag, none) {
                Err(nix::Error::EBUSY) => std::thread::sleep(std::time::Duration::from_millis(10)),
                done => return done.map_err(HarnessError::Disk),
            }
        }
        Ok(self.print_progress(&format!(
            "{host}: cannot remount the disk: files are still open"
        ))?)
    }

    /// Stalls the hosts' disks for `stop_ms`, and repeats the stall until `for_ms` has passed.
    /// Hosts that have just lost power are skipped.
    fn stall_disks(&self, hosts: &[String], stop_ms: u64, for_ms: u64) -> Result<(), HarnessError> {
        let timing = StallTiming {
            stop_ms,
            go_ms: 20,
            for_ms: for_ms.max(stop_ms),
        };
        let on = hosts.iter().filter(|host| self.lab.is_on(host));
        let on: Vec<String> = on.cloned().collect();
        match self.lab.stall_disks(&on, timing) {
            Err(e) => Ok(self.print_progress(&e.to_string())?),
            Ok(()) => Ok(()),
        }
    }

    /// Removes the filler file. If the host is powered off when its fault is healed, this is called
    /// again after it boots.
    pub(super) fn free_disk(&self, host: &str) {
        let _ = std::fs::remove_file(self.lab.disk(host).join(FILLER_FILE));
    }

    fn fill_disk(&self, host: &str) -> io::Result<()> {
        let mut file = std::fs::File::create(self.lab.disk(host).join(FILLER_FILE))?;
        let block = vec![0; 64 << 10];
        // Stop at ENOSPC. Also stop after writing more data than the disk can hold, which is
        // possible only if the disk was unmounted because its host lost power.
        let mut blocks = 0..8192;
        while blocks.next().is_some() && io::Write::write_all(&mut file, &block).is_ok() {}
        Ok(())
    }
}

const FILLER_FILE: &str = "filler";
