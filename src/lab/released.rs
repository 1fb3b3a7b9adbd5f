//! Former names of methods that earlier releases exported. Each forwards to the renamed method. New
//! code uses the current names.

use std::net::Ipv4Addr;
use std::time::Duration;

use crate::cluster::{Cluster, ClusterError, Prober};
use crate::disk_freezer::StallTiming;
use crate::impairment::Impairment;
use crate::lab::{AddressHold, AddressOverlap, Job, Lab, LabError};
use crate::prober::{ProbeLog, ProbeReply, ReplyGap};

impl<'a> Cluster<'a> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `bootstrap`")]
    pub fn found(lab: &'a Lab, profile: Option<&str>) -> Result<Self, ClusterError> {
        Self::bootstrap(lab, profile)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `bootstrap_at`")]
    pub fn found_at(
        lab: &'a Lab,
        profile: Option<&str>,
        addresses: impl Fn(&str) -> Vec<Ipv4Addr>,
    ) -> Result<Self, ClusterError> {
        Self::bootstrap_at(lab, profile, addresses)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `crm_on_any_host`")]
    pub fn anywhere(&self, args: &[&str]) -> Result<String, ClusterError> {
        self.crm_on_any_host(args)
    }
}

impl<'a> Prober<'a> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `await_reply`")]
    pub fn await_answer(&self, limit_ms: u64) -> Result<String, ClusterError> {
        self.await_reply(limit_ms)
    }
}

impl Lab {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `stall_disks`")]
    pub fn stop_disks(&self, hosts: &[String], timing: StallTiming) -> Result<(), LabError> {
        self.stall_disks(hosts, timing)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_disk_stalled`")]
    pub fn disk_is_stopped(&self, host: &str) -> bool {
        self.is_disk_stalled(host)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `resume_disk`")]
    pub fn disk_goes_on(&self, host: &str) {
        self.resume_disk(host)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `impair`")]
    pub fn roughen(&self, name: &str, impairment: Impairment, seed: u64) -> Result<(), LabError> {
        self.impair(name, impairment, seed)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `remove_impairment`")]
    pub fn smooth(&self, name: &str) -> Result<(), LabError> {
        self.remove_impairment(name)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `block_inbound`")]
    pub fn deafen(&self, name: &str, deaf: bool) -> bool {
        self.block_inbound(name, deaf)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `wait_for_exit`")]
    pub fn ended(&self, job: &Job, limit: Duration) -> Result<i32, LabError> {
        self.wait_for_exit(job, limit)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_running`")]
    pub fn runs(&self, job: &Job) -> bool {
        self.is_running(job)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `address_holds`")]
    pub fn held(&self, name: &str, ip: Ipv4Addr) -> Vec<AddressHold> {
        self.address_holds(name, ip)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `overlap_us`")]
    pub fn held_twice_us(&self, ip: Ipv4Addr) -> u64 {
        self.overlap_us(ip)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `overlaps`")]
    pub fn held_twice(&self, ip: Ipv4Addr) -> Vec<AddressOverlap> {
        self.overlaps(ip)
    }
}

impl ProbeLog {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `longest_gap`")]
    pub fn silence(&self, from_us: u64, until_us: u64) -> ReplyGap {
        self.longest_gap(from_us, until_us)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `first_takeover`")]
    pub fn taken_over(&self, after_us: u64, old: &str) -> Option<&ProbeReply> {
        self.first_takeover(after_us, old)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `count_conflicts`")]
    pub fn seen_twice(&self) -> usize {
        self.count_conflicts()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `describe_host_changes`")]
    pub fn turns(&self) -> String {
        self.describe_host_changes()
    }
}
