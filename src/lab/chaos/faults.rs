//! Fault types, their durations, and how they are injected and healed.

use std::io;

use clap::ValueEnum;
use nix::mount::{MsFlags, mount};
use rustix::process::Signal;

use super::super::disk_freezer::StallTiming;
use super::super::impairment::Impairment;
use super::super::lab::CLIENT;
use super::audit::COUNTER_RUNNING_TEST;
use super::{ChaosTest, HarnessError};
use crate::clock::Mono;

/// A fault of a host or of its daemon, network link or disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Fault {
    /// Power cut: the link goes down and all processes are killed
    PowerOff,
    /// All hosts lose power at once
    Blackout,
    /// SIGKILL to the daemon
    KillDaemon,
    /// SIGSTOP to the daemon for 0.2 to 8 s
    Pause,
    /// The network cable is unplugged
    Cut,
    /// One-way partition: the host can send but not receive
    Deaf,
    /// Up to 30 % of the packets to the host are dropped
    Loss,
    /// Packets to the host are delayed and reordered
    Delay,
    /// Packets to the host are duplicated
    Duplicate,
    /// Link bandwidth is limited; excess packets are queued or dropped
    Slow,
    /// The disk is full
    DiskFull,
    /// The daemon is killed and restarts with a read-only disk
    ReadOnly,
    /// Disk I/O stalls for 0.2 to 8 s, as during a snapshot
    DiskStall,
    /// Disk I/O stalls on all hosts at once
    StorageStall,
    /// Disk I/O stalls intermittently
    DiskSlow,
    /// Another process continuously writes to the disk and syncs
    DiskBusy,
    /// All disk writes fail; the host is then rebooted
    DiskError,
    /// The wall clock jumps forward or back by up to a day
    Clock,
    /// The service's process is killed
    FailResource,
}

/// Formats all faults with their descriptions.
pub(super) fn format_fault_list() -> String {
    let one = |fault: &Fault| {
        let value = fault.to_possible_value()?;
        let help = value.get_help().map(ToString::to_string);
        Some(format!(
            "{:<14} {}\n",
            value.get_name(),
            help.unwrap_or_default()
        ))
    };
    Fault::value_variants().iter().filter_map(one).collect()
}

impl Fault {
    pub(super) fn name(self) -> String {
        self.to_possible_value()
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Returns the default faults for real machines: those that need no manual recovery.
    pub(super) fn self_recovering() -> Vec<Self> {
        vec![
            Self::KillDaemon,
            Self::Pause,
            Self::Cut,
            Self::Deaf,
            Self::FailResource,
        ]
    }

    /// Whether this fault can be injected on real machines.
    pub(super) fn supports_real_machines(self) -> bool {
        !matches!(self, Self::Blackout | Self::ReadOnly | Self::Clock) && !self.needs_file_system()
    }

    /// Whether this fault needs a real file system rather than a plain directory.
    pub(super) fn needs_file_system(self) -> bool {
        matches!(
            self,
            Self::DiskStall
                | Self::StorageStall
                | Self::DiskSlow
                | Self::DiskBusy
                | Self::DiskError
        )
    }

    /// Whether this fault makes disk writes fail, in which case the daemon may exit.
    pub(super) fn fails_disk_writes(self) -> bool {
        matches!(self, Self::DiskFull | Self::ReadOnly | Self::DiskError)
    }

    /// Returns the programs that this fault requires on a real machine.
    pub(super) fn required_programs(self) -> &'static [&'static str] {
        match self {
            Self::Cut | Self::Deaf => &["nft", "setsid"],
            Self::Loss | Self::Delay | Self::Duplicate | Self::Slow => &["tc", "ip", "setsid"],
            Self::Pause => &["setsid"],
            Self::DiskFull => &["setsid", "timeout"],
            _ => &[],
        }
    }

    /// Returns the network impairment for this fault, if any. `severity` is 0 to 99.
    pub(super) fn impairment(self, severity: u64) -> Option<Impairment> {
        Some(match self {
            Self::Loss => Impairment::Lost {
                percent: 1 + severity * 3 / 10,
            },
            Self::Delay => Impairment::Late {
                ms: 5 + severity,
                spread_ms: severity / 2,
                ahead_percent: 25,
            },
            Self::Duplicate => Impairment::Twice {
                percent: 1 + severity / 2,
            },
            Self::Slow => Impairment::Narrow {
                kbit: 100 + 20 * severity,
            },
            _ => return None,
        })
    }

    /// Returns the relative probability of this fault.
    fn weight(self) -> u64 {
        match self {
            Self::Blackout => 1,
            Self::DiskFull | Self::ReadOnly | Self::DiskError | Self::Clock => 2,
            _ => 4,
        }
    }
}

impl ChaosTest<'_> {
    /// Injects a random fault on a random host.
    pub(super) fn inject_random_fault(&mut self, now: Mono) -> Result<(), HarnessError> {
        let fault = self.pick_fault();
        let names = self.lab.names();
        let host = names[self.random_below(names.len() as u64) as usize].clone();
        let duration_ms = 200 + self.random_below(7_800);
        let severity = self.random_below(100);
        let busy = |(_, _, at): &(Mono, Fault, String)| *at == host;
        let stopped = self.lab.is_disk_stalled(&host);
        if !self.is_healthy(&host) || stopped || self.active_faults.iter().any(busy) {
            return Ok(());
        }
        let impairment = fault.impairment(severity);
        let description = impairment
            .map(|impairment| impairment.to_string())
            .unwrap_or_default();
        self.print_progress(&match fault {
            Fault::Blackout => "blackout".to_owned(),
            Fault::PowerOff | Fault::KillDaemon | Fault::FailResource => {
                format!("{}: {host}", fault.name())
            }
            _ => format!(
                "{}: {host} for {duration_ms} ms {description}",
                fault.name()
            ),
        })?;
        *self.report.faults.entry(fault.name()).or_default() += 1;
        match fault {
            Fault::PowerOff => self.lab.crash(&host)?,
            Fault::Blackout => {
                for host in names.iter().filter(|host| self.lab.is_on(host)) {
                    self.lab.crash(host)?;
                }
            }
            Fault::KillDaemon => {
                self.killed_by_test.insert(host.clone());
                self.signal(&host, Signal::KILL)?;
            }
            Fault::Pause => self.signal(&host, Signal::STOP)?,
            Fault::Cut => self.lab.cut(&host)?,
            Fault::Deaf => {
                let _ = self.lab.block_inbound(&host, true);
            }
            Fault::Loss | Fault::Delay | Fault::Duplicate | Fault::Slow => {
                let seed = self.random_below(u64::MAX);
                // This may fail if the host is losing power at this moment, which removes its link.
                if let Some(impairment) = impairment
                    && let Err(e) = self.lab.impair(&host, impairment, seed)
                {
                    self.print_progress(&e.to_string())?;
                }
            }
            Fault::DiskFull => self.fill_disk(&host)?,
            Fault::ReadOnly => {
                self.killed_by_test.insert(host.clone());
                self.signal(&host, Signal::KILL)?;
                self.set_disk_read_only(&host, true)?;
            }
            Fault::DiskStall => self.stall_disks(std::slice::from_ref(&host), duration_ms, 0)?,
            Fault::StorageStall => self.stall_disks(&names, duration_ms, 0)?,
            Fault::DiskSlow => {
                let stop_ms = 10 + severity * 2;
                self.stall_disks(std::slice::from_ref(&host), stop_ms, duration_ms)?;
            }
            Fault::DiskBusy => {
                let writer = self.lab.keep_disk_busy(&host)?;
                self.writers.insert(host.clone(), writer);
            }
            Fault::DiskError => self.lab.break_disk(&host)?,
            Fault::Clock => {
                let ahead_s = (severity as i64 - 50) * 1_728;
                std::fs::write(self.cluster.clock(&host), ahead_s.to_string())?;
            }
            Fault::FailResource => {
                let script = format!("{COUNTER_RUNNING_TEST} && kill -KILL \"$pid\"");
                let file = self.counter_pid_file(&host);
                // Has no effect on a host where the counter is not running.
                let _ = self.cluster.run(&host, &["sh", "-c", &script, "sh", &file]);
            }
        }
        if !matches!(
            fault,
            Fault::PowerOff | Fault::Blackout | Fault::KillDaemon | Fault::FailResource
        ) {
            self.active_faults
                .push((now.plus(duration_ms), fault, host));
        }
        Ok(())
    }

    fn pick_fault(&mut self) -> Fault {
        let all = self.supported_faults.clone();
        let total: u64 = all.iter().map(|fault| fault.weight()).sum();
        let mut at = self.random_below(total);
        for fault in &all {
            if at < fault.weight() {
                return *fault;
            }
            at -= fault.weight();
        }
        all[0]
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
            Fault::Deaf => lab.block_inbound(CLIENT, true) && lab.block_inbound(CLIENT, false),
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

    /// Heals a lasting fault. If the host lost power during the fault, its original link and
    /// processes no longer exist.
    pub(super) fn heal(&mut self, fault: Fault, host: &str) -> Result<(), HarnessError> {
        match fault {
            Fault::DiskFull => self.free_disk(host),
            Fault::DiskStall | Fault::DiskSlow => self.lab.resume_disk(host),
            Fault::StorageStall => {
                for host in self.lab.names() {
                    self.lab.resume_disk(&host);
                }
            }
            // The disk is mounted writable again at the next boot.
            Fault::ReadOnly if !self.lab.is_on(host) && self.args.disks.is_some() => {}
            Fault::ReadOnly => self.set_disk_read_only(host, false)?,
            Fault::Clock => std::fs::remove_file(self.cluster.clock(host))?,
            _ => {}
        }
        if !self.lab.is_on(host) {
            return Ok(());
        }
        match fault {
            Fault::DiskError => self.lab.crash(host)?,
            Fault::DiskBusy => {
                if let Some(writer) = self.writers.remove(host) {
                    self.lab.signal(&writer, Signal::KILL)?;
                }
            }
            Fault::Pause => self.signal(host, Signal::CONT)?,
            Fault::Cut => self.lab.heal(host)?,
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
