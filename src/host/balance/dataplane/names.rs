//! Kernel names of protocols and schedulers, shared by both data planes.

use crate::balance::table::{Protocol, Scheduler};

pub(super) fn protocol(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
        Protocol::Sctp => "sctp",
    }
}

pub(super) fn scheduler(scheduler: Scheduler) -> &'static str {
    match scheduler {
        Scheduler::Rr => "rr",
        Scheduler::Wrr => "wrr",
        Scheduler::Lc => "lc",
        Scheduler::Wlc => "wlc",
        Scheduler::Sh => "sh",
        Scheduler::Dh => "dh",
        Scheduler::Mh => "mh",
        Scheduler::Sed => "sed",
        Scheduler::Nq => "nq",
        Scheduler::Lblc => "lblc",
        Scheduler::Lblcr => "lblcr",
        Scheduler::Fo => "fo",
        Scheduler::Ovf => "ovf",
        Scheduler::Twos => "twos",
    }
}
