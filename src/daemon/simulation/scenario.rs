//! The simulated cluster configurations.

use super::workload::{Containment, DATABASE, Fencing, Service, ServiceKind, Workload};
use crate::seeded::Bug;

/// A simulated cluster and its resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// Number of nodes.
    pub nodes: u32,
    /// Number of voters, which are the first nodes.
    pub voters: u32,
    /// Whether the cluster chooses its voters, starting from those.
    pub has_automatic_roles: bool,
    /// Whether the last node is a witness.
    pub witness: bool,
    /// Two-node mode: one voter may continue alone after fencing the other.
    pub two_node: bool,
    /// Whether there is a fence device.
    pub fencing: bool,
    /// Whether there is a promotable clone.
    pub stateful: bool,
    /// Whether an isolated node keeps its resources running (`no-quorum-policy=freeze`).
    pub freeze: bool,
    /// Whether the gate cuts services off when the run lease ends.
    pub isolates: bool,
    /// Number of additional primitives, for scale tests. If there are any, the only fault is the
    /// loss of one node.
    pub more: u32,
    /// The kind of services and faults.
    pub profile: Profile,
}

/// The kind of services, faults and operator commands in a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// All faults, some longer than a lease, and services that stop at once.
    QuickStops,
    /// Like `QuickStops`, but services take seconds to stop, and one is a gated address.
    SlowStops,
    /// Like `SlowStops`, plus a service that cannot be killed, an unmanaged resource, and an operator
    /// who writes transient attributes and deletes operation history.
    Mixed,
    /// Only network interruptions of up to 4 s: nothing may stop, and no node may be fenced.
    Interruptions,
    /// Like `QuickStops`, beside resources that crash in a loop, hang in monitors and change
    /// attributes. Failures do not expire, so they can exclude every node.
    Neighbours,
    /// No bursts. One of three nodes is lost and removed, and the others enter two-node mode.
    Removal,
    /// The seed selects the nodes, the fencing and the configuration, whatever the scenario's other
    /// fields say. All faults occur, and the operator uses every command.
    Generated,
}

impl Profile {
    /// Whether services take seconds to stop.
    pub(super) fn has_slow_stops(self) -> bool {
        matches!(self, Self::SlowStops | Self::Mixed | Self::Generated)
    }
}

/// The base scenario: three voters.
const THREE_VOTERS: Scenario = Scenario {
    name: "three",
    nodes: 3,
    voters: 3,
    has_automatic_roles: false,
    witness: false,
    two_node: false,
    fencing: false,
    stateful: false,
    freeze: false,
    isolates: false,
    more: 0,
    profile: Profile::QuickStops,
};

/// The fixed scenarios.
pub const SCENARIOS: [Scenario; 16] = [
    THREE_VOTERS,
    Scenario {
        name: "three-fencing",
        fencing: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "three-stateful",
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "three-freeze",
        fencing: true,
        freeze: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "five",
        nodes: 5,
        voters: 5,
        ..THREE_VOTERS
    },
    Scenario {
        name: "five-fencing",
        nodes: 5,
        voters: 5,
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "two-witness",
        witness: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "two-witness-fencing",
        witness: true,
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "two-node",
        nodes: 2,
        voters: 2,
        two_node: true,
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover",
        profile: Profile::SlowStops,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-fencing",
        profile: Profile::SlowStops,
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-five",
        profile: Profile::SlowStops,
        nodes: 5,
        voters: 5,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-witness",
        profile: Profile::SlowStops,
        witness: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-mixed",
        profile: Profile::Mixed,
        ..THREE_VOTERS
    },
    Scenario {
        name: "interruptions",
        profile: Profile::Interruptions,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "interruptions-fencing",
        profile: Profile::Interruptions,
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
];

/// A cluster and configuration that the seed selects.
pub const GENERATED: Scenario = Scenario {
    name: "generated",
    profile: Profile::Generated,
    ..THREE_VOTERS
};

/// Clusters whose gate cuts services off: a fixed one, and one that the seed selects.
pub const ISOLATION: [Scenario; 2] = [
    Scenario {
        name: "isolation",
        profile: Profile::Mixed,
        stateful: true,
        isolates: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "generated-isolation",
        isolates: true,
        ..GENERATED
    },
];

/// The longest time that a service takes to stop: three times the workload's `stop-grace`.
const SLOWEST_STOP_MS: u64 = 6_000;

/// A large cluster. It runs only when selected by name.
const LARGE_CLUSTER: Scenario = Scenario {
    name: "hundred",
    nodes: 100,
    voters: 5,
    fencing: true,
    more: 96,
    ..THREE_VOTERS
};

/// A cluster that is never idle. It runs only when selected by name.
const NEIGHBOURS: Scenario = Scenario {
    name: "neighbours",
    profile: Profile::Neighbours,
    fencing: true,
    stateful: true,
    ..THREE_VOTERS
};

/// A cluster that shrinks to two nodes. It runs only when selected by name.
const REMOVAL: Scenario = Scenario {
    name: "removal",
    profile: Profile::Removal,
    fencing: true,
    ..THREE_VOTERS
};

/// Clusters that choose their voters. They run only when selected by name.
const AUTOMATIC: [Scenario; 2] = {
    let base = Scenario {
        name: "automatic",
        nodes: 7,
        voters: 5,
        has_automatic_roles: true,
        ..THREE_VOTERS
    };
    let fencing = Scenario {
        name: "automatic-fencing",
        fencing: true,
        stateful: true,
        ..base
    };
    [base, fencing]
};

impl Scenario {
    /// Returns the scenario with this name.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = SCENARIOS
            .into_iter()
            .chain([GENERATED, LARGE_CLUSTER, NEIGHBOURS, REMOVAL])
            .chain(ISOLATION)
            .chain(AUTOMATIC);
        all.find(|s| s.name == name)
    }

    /// Whether the only fault is the permanent loss of a node.
    pub(super) fn only_loses_a_node(&self) -> bool {
        self.more > 0 || self.profile == Profile::Removal
    }

    /// Returns the scenario of a seed: a generated one for two seeds in three, and each of the fixed
    /// ones in turn for the third.
    pub(super) fn for_seed(seed: u64) -> Self {
        match seed % 3 {
            0 => SCENARIOS[(seed / 3 % SCENARIOS.len() as u64) as usize],
            1 => GENERATED,
            _ => ISOLATION[1],
        }
    }

    /// Returns the fixed scenario that exposes a seeded bug quickly, if there is one.
    pub(super) fn for_bug(bug: Bug) -> Option<Self> {
        Self::named(match bug {
            Bug::SuspectIsLost => "interruptions-fencing",
            Bug::ShortRunLease => "interruptions",
            Bug::TwoNodeWaitsForever => "removal",
            Bug::AllContained
            | Bug::UnmanagedStopped
            | Bug::AttributesDropped
            | Bug::PlanWeakened => "takeover-mixed",
            _ if Bug::ISOLATION.contains(&bug) => "isolation",
            _ if Bug::TAKEOVER.contains(&bug) => "takeover",
            _ => return None,
        })
    }

    /// Returns the services and settings of a scenario that is not generated.
    pub(super) fn workload(&self) -> Workload {
        let is_slow = self.profile.has_slow_stops();
        let service = |kind| Service {
            slowest_stop_ms: u64::from(is_slow) * SLOWEST_STOP_MS,
            ..Service::new(kind)
        };
        let (single, group) = (service(ServiceKind::Single), ["web", "vip"]);
        let member = Service {
            is_tied: true,
            ..single
        };
        let mut services = vec![("alpha", single), ("beta", single)];
        services.extend(group.map(|id| (id, member)));
        services.extend(is_slow.then_some(("address", Service::new(ServiceKind::Address))));
        services.extend((self.stateful).then_some((DATABASE, service(ServiceKind::Promotable))));
        if self.profile == Profile::Mixed {
            let third_party = |containment| Service {
                containment,
                timeout_ms: 8_000,
                ..single
            };
            services.push(("beta", third_party(Containment::Observed)));
            services.push(("external", third_party(Containment::External)));
            services.push(("unmanaged", service(ServiceKind::Unmanaged)));
        }
        let services = services.into_iter().map(|(id, it)| (id.to_owned(), it));
        let more = (0..self.more).map(|n| (format!("more{n}"), single));
        let power = Fencing::Power {
            slowest_ms: 300,
            is_exclusive: false,
        };
        Workload {
            services: services.chain(more).collect(),
            group: group.map(String::from).into(),
            orders: Vec::new(),
            constraints: String::new(),
            fencing: if self.fencing { power } else { Fencing::Off },
            no_quorum_policy: if self.freeze { "freeze" } else { "stop" },
            loss_timeout_ms: 5_000,
            address_lease_ms: None,
            addresses_skip_fencing: false,
            agent_sets_scores: false,
            has_remote: false,
            has_spare: false,
            max_clock_skew_ms: 0,
            has_option_rules: false,
            migratable: None,
        }
    }
}
