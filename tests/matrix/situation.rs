//! What the cluster must and may do, given what the test has done to it. Pure, and independent of
//! anything that Systole reports.

use std::collections::BTreeSet;

use crate::cell::{Activity, Cell, Fencing, Place, Topology};
use crate::faults::Impact;

pub(crate) type HostSet = BTreeSet<String>;

/// The state into which the test has brought a cluster.
#[derive(Debug, Clone)]
pub(crate) struct Situation {
    pub(crate) cell: Cell,
    pub(crate) members: HostSet,
    pub(crate) witness: Option<String>,
    /// The hosts that have the fault.
    pub(crate) targets: HostSet,
    /// The hosts that lost their power or their cable.
    pub(crate) lost: HostSet,
    /// The hosts that were asked to shut down.
    pub(crate) departed: HostSet,
    /// The service that was killed, and its host.
    pub(crate) killed: Option<(String, String)>,
    pub(crate) is_in_maintenance: bool,
}

impl Situation {
    fn impact(&self) -> Impact {
        self.cell.fault.impact
    }

    fn has_device(&self) -> bool {
        self.cell.fencing == Fencing::Ipmi
    }

    /// Whether any service has to be started or moved.
    fn needs_recovery(&self) -> bool {
        self.killed.is_some()
            || !self.lost.is_empty()
            || !self.departed.is_empty()
            || self.cell.activity == Activity::ColdBoot
    }

    /// Whether the cluster may treat this host as dead.
    fn may_be_lost(&self, host: &str) -> bool {
        let by_fault = match self.impact() {
            Impact::Isolates => true,
            // If all nodes are equally impaired, none is degraded.
            Impact::Degrades => self.needs_recovery() && self.cell.place != Place::All,
            Impact::BreaksStop(_) => self.has_device(),
            _ => false,
        };
        self.lost.contains(host) || (by_fault && self.targets.contains(host))
    }

    /// Whether a host counts towards the majority that must make progress.
    pub(crate) fn works(&self, host: &str) -> bool {
        let is_degraded = self.impact() == Impact::Degrades && self.targets.contains(host);
        !is_degraded && !self.may_be_lost(host) && !self.departed.contains(host)
    }

    /// Whether the members for which `counts` holds can run the cluster.
    fn is_quorum(&self, counts: impl Fn(&str) -> bool) -> bool {
        let count = self.members.iter().filter(|it| counts(it)).count();
        match self.cell.topology {
            Topology::Two => count > 0,
            _ => count * 2 > self.members.len(),
        }
    }

    /// With two nodes, blocked requests to one cannot be told from blocked requests from the other.
    fn cannot_connect_to_lost_peer(&self, host: &str) -> bool {
        self.cell.topology == Topology::Two
            && self.cell.fault.name().starts_with("rpc-in-")
            && (self.targets.iter()).any(|it| it != host && self.may_be_lost(it))
            && self.lost.is_empty()
            && self.departed.is_empty()
    }

    pub(crate) fn may_be_fenced(&self, host: &str) -> bool {
        // In maintenance mode nothing is recovered, so nothing has to be fenced.
        !self.is_in_maintenance
            && (self.may_be_lost(host) || self.cannot_connect_to_lost_peer(host))
    }

    /// Whether a service may be stopped or demoted on this host.
    pub(crate) fn may_stop(&self, service: &str, host: &str) -> bool {
        let was_killed = (self.killed.as_ref()).is_some_and(|it| it.0 == service && it.1 == host);
        if was_killed
            || self.may_be_fenced(host)
            || self.lost.contains(host)
            || self.departed.contains(host)
        {
            return true;
        }
        let is_broken = match self.impact() {
            Impact::BreaksService(broken) | Impact::BreaksStop(broken) => broken == service,
            // Without its metadata, a changed parameter is not known to be reloadable.
            _ => self.cell.fault.action() == Some("meta-data") && service == "app",
        };
        let has_quorum = self.is_quorum(|it| !self.may_be_lost(it) && !self.departed.contains(it));
        !self.is_in_maintenance
            && (self.may_be_lost(host) || !has_quorum || (is_broken && self.targets.contains(host)))
    }

    /// Whether the cluster has everything that it needs to keep this service running.
    pub(crate) fn must_run(&self, service: &'static str) -> bool {
        let cannot_fence = self.impact() == Impact::BreaksFencing;
        let lacks_proof = match self.has_device() {
            true => cannot_fence && !self.lost.is_disjoint(&self.targets),
            // A node that was lost in maintenance mode has not promised to stop anything.
            false => {
                self.cell.activity == Activity::Maintenance
                    && self.members.iter().any(|it| self.may_be_lost(it))
            }
        };
        // After a cold boot, either of two nodes may have the newer state.
        let waits_for_peer = self.cell.topology == Topology::Two
            && matches!(
                self.cell.activity,
                Activity::ColdBoot | Activity::Maintenance
            )
            && self.targets.iter().any(|it| !self.works(it));
        let can_run = |host: &String| {
            // `app` and `db` have the same agent.
            let lacks_agent = self.cell.fault.dependency == "agent-file" && service != "unit";
            let is_broken = lacks_agent || self.impact() == Impact::BreaksService(service);
            self.works(host)
                && self.witness.as_ref() != Some(host)
                && !(is_broken && self.targets.contains(host))
        };
        let is_blocked = self.impact() == Impact::BreaksStop(service) && !self.has_device();
        !self.is_in_maintenance
            && self.is_quorum(|it| self.works(it))
            && self.members.iter().any(can_run)
            && !(lacks_proof || waits_for_peer || is_blocked)
    }

    /// Whether a shutdown of this host must let its services stop in their own time.
    pub(crate) fn must_stop_cleanly(&self, service: &str, host: &str) -> bool {
        let is_sound = match self.impact() {
            Impact::Harmless | Impact::BreaksFencing => true,
            Impact::BreaksService(broken) => broken != service,
            Impact::BreaksStop(_) => !self.targets.contains(host),
            Impact::Degrades | Impact::Isolates => false,
        };
        is_sound && self.departed.contains(host)
    }
}

/// Panics unless the expectations for some well-known situations are the documented ones.
pub(crate) fn check() {
    let hosts = |names: &[&str]| -> HostSet { names.iter().map(|&it| it.to_owned()).collect() };
    let on_b = |name: &str, members: &[&str]| Situation {
        cell: Cell::parse(name).unwrap(),
        members: hosts(members),
        witness: None,
        targets: hosts(&["b"]),
        lost: HostSet::new(),
        departed: HostSet::new(),
        killed: None,
        is_in_maintenance: false,
    };

    let mut full = on_b("disk-full.active.quiet.two.ipmi.service-dies", &["a", "b"]);
    assert!(!full.may_be_fenced("b") && !full.may_stop("unit", "b"));
    full.killed = Some(("app".into(), "b".into()));
    assert!(full.may_be_fenced("b") && !full.may_be_fenced("a") && full.must_run("app"));

    let mut one_way = on_b(
        "rpc-in-hung.leader.quiet.two.ipmi.service-dies",
        &["a", "b"],
    );
    assert!(!one_way.may_be_fenced("a"));
    one_way.killed = Some(("app".into(), "a".into()));
    assert!(one_way.may_be_fenced("a") && one_way.must_run("app"));

    let three = ["a", "b", "c"];
    let mut cut = on_b("link-absent.idle.quiet.three.ipmi.node-off", &three);
    assert!(cut.must_run("app") && !cut.may_stop("app", "a"));
    cut.lost = hosts(&["c"]);
    assert!(!cut.must_run("app") && cut.may_stop("app", "a") && !cut.may_be_fenced("a"));

    let mut bare = on_b(
        "agent-file-absent.idle.cold-boot.two+witness.unfenced.node-cut",
        &three,
    );
    bare.witness = Some("c".into());
    assert!(bare.must_run("db"));
    bare.lost = hosts(&["a"]);
    assert!(!bare.must_run("db") && bare.must_run("unit"));

    let mut device = on_b("device-hung.idle.quiet.three.ipmi.node-off", &three);
    device.lost = hosts(&["c"]);
    assert!(device.must_run("app"));
    device.lost = hosts(&["b"]);
    assert!(!device.must_run("app"));
}
