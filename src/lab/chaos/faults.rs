//! The kinds of fault and their properties.

use clap::ValueEnum;

use super::super::impairment::Impairment;

/// A fault of a host or of its daemon, network link or disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Fault {
    /// Power cut: the link goes down and all processes are killed
    PowerOff,
    /// All hosts lose power at once
    Blackout,
    /// SIGKILL to the daemon
    KillDaemon,
    /// SIGSTOP to the daemon for 0.2 to 23 s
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
    /// The network cables of all hosts are unplugged at once
    CutAll,
    /// Packets from the host to one other host are dropped
    CutPeer,
    /// A service's stop action fails and leaves it running
    StopFails,
    /// A service's stop action hangs and leaves it running
    StopHangs,
    /// The fence device rejects all requests for 2 to 20 s
    FenceBusy,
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

    /// Whether this fault only keeps hosts from taking part for a time, so that the cluster must
    /// tolerate it if it is short.
    pub(super) fn is_interruption(self) -> bool {
        matches!(
            self,
            Self::KillDaemon
                | Self::Pause
                | Self::Cut
                | Self::CutAll
                | Self::CutPeer
                | Self::Deaf
                | Self::DiskStall
                | Self::StorageStall
        )
    }

    /// Whether this fault affects other hosts besides the chosen one.
    pub(super) fn affects_several_hosts(self) -> bool {
        matches!(
            self,
            Self::Blackout | Self::StorageStall | Self::CutAll | Self::CutPeer
        )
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
    pub(super) fn weight(self) -> usize {
        match self {
            Self::Cut => 10,
            Self::Pause => 6,
            Self::PowerOff
            | Self::KillDaemon
            | Self::Deaf
            | Self::CutAll
            | Self::CutPeer
            | Self::FailResource
            | Self::DiskStall
            | Self::StorageStall => 4,
            Self::Blackout | Self::DiskFull | Self::ReadOnly | Self::DiskError | Self::Clock => 1,
            _ => 2,
        }
    }
}
