//! The simulated cluster configurations.

use std::fmt::Write as _;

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
    /// Number of additional primitives, for scale tests. If there are any, the only fault is the
    /// loss of one node.
    pub more: u32,
    /// Whether the cluster level is raised during the run, switching from leader-granted to
    /// voter-granted leases.
    pub raised: bool,
    /// Whether the cluster is at level 3 and, if so, which faults are injected.
    pub takeover: Takeover,
}

/// How a scenario exercises the loss timeout, the ownership record and stop budgets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Takeover {
    /// None of these is in use, as during a rolling upgrade.
    Off,
    /// All faults, some longer than a lease, and services that take seconds to stop.
    Faults,
    /// Like `Faults`, plus a service that cannot be killed, an unmanaged resource, and an operator
    /// who writes transient attributes and deletes operation history.
    Mixed,
    /// Only network interruptions of up to 4 s: nothing may stop, and no node may be fenced.
    Interruptions,
}

impl Takeover {
    /// Whether stops are slow and faults may outlast a lease.
    pub(super) fn has_faults(self) -> bool {
        matches!(self, Self::Faults | Self::Mixed)
    }
}

/// The base scenario: three voters.
const THREE_VOTERS: Scenario = Scenario {
    name: "three",
    nodes: 3,
    voters: 3,
    witness: false,
    two_node: false,
    fencing: false,
    stateful: false,
    freeze: false,
    more: 0,
    raised: false,
    takeover: Takeover::Off,
};

/// All scenarios; a seed picks one of them unless one is named.
pub const SCENARIOS: [Scenario; 13] = [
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
        name: "three-raised",
        raised: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "three-fencing-raised",
        fencing: true,
        stateful: true,
        raised: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "five-raised",
        nodes: 5,
        voters: 5,
        raised: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "two-node-raised",
        nodes: 2,
        voters: 2,
        two_node: true,
        fencing: true,
        stateful: true,
        raised: true,
        ..THREE_VOTERS
    },
];

/// Scenarios at cluster level 3. They run only when selected by name.
pub const TAKEOVER_SCENARIOS: [Scenario; 8] = [
    Scenario {
        name: "takeover",
        takeover: Takeover::Faults,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-fencing",
        takeover: Takeover::Faults,
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-five",
        takeover: Takeover::Faults,
        nodes: 5,
        voters: 5,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-witness",
        takeover: Takeover::Faults,
        witness: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-mixed",
        takeover: Takeover::Mixed,
        ..THREE_VOTERS
    },
    Scenario {
        name: "takeover-raised",
        takeover: Takeover::Faults,
        fencing: true,
        raised: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "interruptions",
        takeover: Takeover::Interruptions,
        stateful: true,
        ..THREE_VOTERS
    },
    Scenario {
        name: "interruptions-fencing",
        takeover: Takeover::Interruptions,
        fencing: true,
        stateful: true,
        ..THREE_VOTERS
    },
];

/// An `IPaddr2` resource that is not tied to any other kind of resource. It exists in scenarios
/// with [`Takeover::Faults`].
pub(super) const INDEPENDENT_ADDRESS: &str = "address";

/// The longest time that a service takes to stop: three times the default `stop-grace`.
pub(super) const SLOWEST_STOP_MS: u64 = 6_000;

/// With [`Takeover::Mixed`]: a service that runs under another daemon, so it cannot be killed and
/// only its resource agent can stop it.
pub(super) const EXTERNAL_SERVICE: &str = "external";

/// With [`Takeover::Mixed`]: an unmanaged resource that runs on the first node from the beginning.
pub(super) const UNMANAGED_RESOURCE: &str = "unmanaged";

/// A large cluster. It runs only when selected by name.
const LARGE_CLUSTER: Scenario = Scenario {
    name: "hundred",
    nodes: 100,
    voters: 5,
    fencing: true,
    more: 996,
    ..THREE_VOTERS
};

/// Resources that must never be active on more than one node.
const SINGLETON_RESOURCES: [&str; 4] = ["alpha", "beta", "web", "vip"];

impl Scenario {
    /// Returns the scenario with this name.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = SCENARIOS
            .into_iter()
            .chain(TAKEOVER_SCENARIOS)
            .chain([LARGE_CLUSTER]);
        all.find(|s| s.name == name)
    }

    /// Returns the scenario that exposes a seeded bug, if the bug affects takeover at cluster level
    /// 3. Returns `None` for other bugs; the seed then picks the scenario.
    pub(super) fn for_bug(bug: Bug) -> Option<Self> {
        Self::named(match bug {
            Bug::SuspectIsLost => "interruptions-fencing",
            Bug::ShortRunLease => "interruptions",
            Bug::AllContained
            | Bug::UnmanagedStopped
            | Bug::AttributesDropped
            | Bug::PlanWeakened => "takeover-mixed",
            Bug::BootUnrecorded => "takeover-raised",
            _ if Bug::TAKEOVER.contains(&bug) => "takeover",
            _ => return None,
        })
    }

    /// Returns the number of nodes that run resources, which are the first nodes.
    pub(super) fn host_count(&self) -> u32 {
        self.nodes - u32::from(self.witness)
    }

    /// Whether a resource must never be active on more than one node.
    pub(super) fn is_singleton(&self, rsc: &str) -> bool {
        SINGLETON_RESOURCES.contains(&rsc)
            || [INDEPENDENT_ADDRESS, EXTERNAL_SERVICE].contains(&rsc)
            || rsc.starts_with("more")
    }

    /// Returns all single-instance resources.
    pub(super) fn singletons(&self) -> impl Iterator<Item = String> + use<> {
        let more = (0..self.more).map(|n| format!("more{n}"));
        let address = self.takeover.has_faults().then_some(INDEPENDENT_ADDRESS);
        let external = (self.takeover == Takeover::Mixed).then_some(EXTERNAL_SERVICE);
        SINGLETON_RESOURCES
            .into_iter()
            .chain(address)
            .chain(external)
            .map(str::to_owned)
            .chain(more)
    }

    /// Returns the initial CIB.
    pub(super) fn cib(&self) -> String {
        let primitive = |id: &str, kind: &str| {
            format!(
                r#"<primitive id="{id}" class="ocf" provider="systole" type="{kind}"><operations>
                <op id="{id}-start" name="start" interval="0" timeout="20s"/>
                <op id="{id}-stop" name="stop" interval="0" timeout="20s"/>
                <op id="{id}-mon" name="monitor" interval="5s" timeout="20s"/></operations></primitive>"#
            )
        };
        // A third-party agent's stop budget depends on whether its service's processes are found in
        // the resource's cgroup.
        let third_party = |id: &str| {
            primitive(id, "Service")
                .replace("systole", "vendor")
                .replace("20s", "8s")
        };
        let beta = match self.takeover {
            Takeover::Mixed => third_party("beta"),
            _ => primitive("beta", "Dummy"),
        };
        let mut resources = primitive("alpha", "Dummy") + &beta;
        let group = primitive("web", "Dummy") + &primitive("vip", "Dummy");
        let _ = write!(resources, r#"<group id="grp">{group}</group>"#);
        resources.extend((0..self.more).map(|n| primitive(&format!("more{n}"), "Dummy")));
        if self.takeover.has_faults() {
            resources += &primitive(INDEPENDENT_ADDRESS, "IPaddr2");
        }
        if self.takeover == Takeover::Mixed {
            resources += &third_party(EXTERNAL_SERVICE);
            resources += &primitive(UNMANAGED_RESOURCE, "Dummy").replace(
                "<operations>",
                r#"<meta_attributes id="um"><nvpair id="um-m" name="is-managed" value="false"/>
                </meta_attributes><operations>"#,
            );
        }
        if self.stateful {
            let _ = write!(
                resources,
                r#"<clone id="db-clone"><meta_attributes id="dbm">
                <nvpair id="dbm-p" name="promotable" value="true"/></meta_attributes>{}</clone>"#,
                primitive("db", "Stateful").replace(
                    r#"<op id="db-mon" name="monitor" interval="5s" timeout="20s"/>"#,
                    r#"<op id="db-mon" name="monitor" interval="5s" timeout="20s"/>
                       <op id="db-monp" name="monitor" role="Promoted" interval="4s" timeout="20s"/>"#
                )
            );
        }
        if self.fencing {
            resources += r#"<primitive id="power" class="stonith" type="fence_hook">
                <instance_attributes id="pi">
                <nvpair id="pi-c" name="pcmk_host_check" value="none"/></instance_attributes></primitive>"#;
        }
        let mut constraints = String::new();
        if self.stateful {
            for n in 1..=self.host_count() {
                let _ = write!(
                    constraints,
                    r##"<rsc_location id="lp{n}" rsc="db-clone"><rule id="lr{n}" role="Promoted" score="{}">
                    <expression id="le{n}" attribute="#uname" operation="eq" value="h{n}"/></rule></rsc_location>"##,
                    100 - n
                );
            }
        }
        let nodes: String = (1..=self.host_count())
            .map(|n| format!(r#"<node id="{n}" uname="h{n}"/>"#))
            .collect();
        format!(
            r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration>
            <crm_config><cluster_property_set id="o">
            <nvpair id="o-s" name="stonith-enabled" value="{}"/>
            <nvpair id="o-q" name="no-quorum-policy" value="{}"/>
            <nvpair id="o-p" name="enable-startup-probes" value="{}"/></cluster_property_set></crm_config>
            <nodes>{nodes}</nodes><resources>{resources}</resources>
            <constraints>{constraints}</constraints>
            <rsc_defaults><meta_attributes id="rd">
            <nvpair id="rd-s" name="resource-stickiness" value="100"/>
            <nvpair id="rd-f" name="failure-timeout" value="12s"/></meta_attributes></rsc_defaults>
            </configuration><status/></cib>"#,
            self.fencing,
            if self.freeze { "freeze" } else { "stop" },
            // Skip startup probes in large clusters, where there would be a hundred thousand.
            self.more == 0
        )
    }
}
