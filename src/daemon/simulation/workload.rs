//! What a simulated cluster runs: its services, their constraints, its fencing, and the CIB that
//! configures them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::scenario::{Profile, Scenario};
use crate::{cib::Cib, node::loss_timeout_ms, presence::Timing};

/// The name of the remote node and of its connection resource.
pub(super) const REMOTE_NODE: &str = "r1";
/// The promotable service, its clone, and the group.
pub(super) const DATABASE: &str = "db";
pub(super) const DATABASE_CLONE: &str = "db-clone";
pub(super) const GROUP: &str = "grp";
/// Neighbours that never settle: one dies soon after each start, and the other's monitors hang.
pub(super) const CRASHING: &str = "crashing";
pub(super) const HANGING: &str = "hanging";

/// How the loss of a node is proven.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fencing {
    Off,
    Power {
        slowest_ms: u64,
        /// Whether the device refuses a request while it handles another.
        is_exclusive: bool,
    },
    /// The device revokes access to storage, and the node keeps running.
    Fabric,
    Watchdog,
    /// A poison pill on a shared disk, and a watchdog.
    SharedDisk,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ServiceKind {
    /// It must never be active on more than one node.
    Single,
    /// A single virtual IP address.
    Address,
    Clone,
    Promotable,
    /// It runs on the first node from the beginning, and the cluster must not stop it.
    Unmanaged,
}

/// Whether a service can be killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Containment {
    /// One of our own agents.
    Native,
    /// A third-party agent whose service stays in its cgroup.
    Observed,
    /// It runs under another daemon, so only its agent can stop it.
    External,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Service {
    pub(super) kind: ServiceKind,
    pub(super) containment: Containment,
    /// The longest time that a stop or demotion takes.
    pub(super) slowest_stop_ms: u64,
    /// The timeout of all its operations.
    pub(super) timeout_ms: u64,
    /// Whether a group or constraint ties it to another service.
    pub(super) is_tied: bool,
}

impl Service {
    /// Returns a service of our own agents that stops at once.
    pub(super) fn new(kind: ServiceKind) -> Self {
        Self {
            kind,
            containment: Containment::Native,
            slowest_stop_ms: 0,
            timeout_ms: 20_000,
            is_tied: false,
        }
    }

    fn primitive(&self, id: &str, skips_fencing: bool, migrates: bool) -> String {
        let provider = match self.containment {
            Containment::Native => "systole",
            _ => "vendor",
        };
        let (agent, meta, monitor) = match self.kind {
            ServiceKind::Address => {
                let requires = skips_fencing.then(|| meta(id, "requires", "quorum"));
                let ip = format!(
                    r#"<instance_attributes id="{id}-i">
                    <nvpair id="{id}-ip" name="ip" value="192.0.2.{}"/></instance_attributes>"#,
                    id.len()
                );
                ("IPaddr2", ip + &requires.unwrap_or_default(), String::new())
            }
            ServiceKind::Promotable => (
                "Stateful",
                String::new(),
                format!(r#"<op id="{id}-monp" name="monitor" role="Promoted" interval="4s"/>"#),
            ),
            ServiceKind::Unmanaged => ("Dummy", meta(id, "is-managed", "false"), String::new()),
            _ if migrates => ("Dummy", meta(id, "allow-migrate", "true"), String::new()),
            _ => ("Dummy", String::new(), String::new()),
        };
        let mut operations =
            format!(r#"<op id="{id}-mon" name="monitor" interval="5s"/>{monitor}"#);
        for name in ["start", "stop", "demote"] {
            if name != "demote" || self.kind == ServiceKind::Promotable {
                let ms = self.timeout_ms;
                let _ = write!(
                    operations,
                    r#"<op id="{id}-{name}" name="{name}" interval="0" timeout="{ms}ms"/>"#
                );
            }
        }
        format!(
            r#"<primitive id="{id}" class="ocf" provider="{provider}" type="{agent}">{meta}
            <operations>{operations}</operations></primitive>"#
        )
    }
}

fn neighbours() -> String {
    let primitive = |id| Service::new(ServiceKind::Single).primitive(id, false, false);
    primitive(CRASHING).replace(r#"interval="5s""#, r#"interval="1s""#) + &primitive(HANGING)
}

fn meta(id: &str, name: &str, value: &str) -> String {
    format!(
        r#"<meta_attributes id="{id}-meta"><nvpair id="{id}-{name}" name="{name}" value="{value}"/>
        </meta_attributes>"#
    )
}

/// The services and settings of one run.
#[derive(Debug, Clone)]
pub(super) struct Workload {
    pub(super) services: BTreeMap<String, Service>,
    /// The members of [`GROUP`], in order.
    pub(super) group: Vec<String>,
    /// Mandatory orderings between single services outside the group, as (first, then).
    pub(super) orders: Vec<(String, String)>,
    /// Further constraints, as XML.
    pub(super) constraints: String,
    pub(super) fencing: Fencing,
    pub(super) no_quorum_policy: &'static str,
    pub(super) loss_timeout_ms: u64,
    /// The option `address-lease`.
    pub(super) address_lease_ms: Option<u64>,
    /// Whether addresses have `requires=quorum`.
    pub(super) addresses_skip_fencing: bool,
    /// Whether the promotable agent sets promotion scores. If not, constraints do.
    pub(super) agent_sets_scores: bool,
    pub(super) has_remote: bool,
    /// How far the nodes' wall clocks may be apart.
    pub(super) max_clock_skew_ms: u64,
    /// Whether the opposite safety options come first, under a rule that is not in effect.
    pub(super) has_option_rules: bool,
    /// The service that moves by live migration.
    pub(super) migratable: Option<String>,
    /// Whether there is a machine that the operator can add to the cluster.
    pub(super) has_spare: bool,
}

impl Workload {
    pub(super) fn kind(&self, rsc: &str) -> Option<ServiceKind> {
        self.services.get(rsc).map(|it| it.kind)
    }

    pub(super) fn containment(&self, rsc: &str) -> Containment {
        let service = self.services.get(rsc);
        service.map_or(Containment::Native, |it| it.containment)
    }

    /// Whether a resource must never be active on more than one node.
    pub(super) fn is_singleton(&self, rsc: &str) -> bool {
        matches!(
            self.kind(rsc),
            Some(ServiceKind::Single | ServiceKind::Address)
        )
    }

    /// Whether a resource is an address that may move after the short lease.
    pub(super) fn is_independent_address(&self, rsc: &str) -> bool {
        let is_independent = |it: &Service| it.kind == ServiceKind::Address && !it.is_tied;
        (self.fencing == Fencing::Off || self.addresses_skip_fencing)
            && self.services.get(rsc).is_some_and(is_independent)
    }

    /// Returns an upper bound on the time to stop all services one after another.
    pub(super) fn total_stop_ms(&self) -> u64 {
        let steps = |it: &Service| 1 + u64::from(it.kind == ServiceKind::Promotable);
        let all = self.services.values();
        all.map(|it| steps(it) * it.timeout_ms).sum()
    }

    /// Returns the initial CIB.
    pub(super) fn cib(&self, scenario: &Scenario) -> String {
        let hosts = 1..=scenario.nodes - u32::from(scenario.witness);
        let node = |n: u32| match scenario.has_automatic_roles {
            // The first five nodes are not the best spread.
            true => format!(
                r#"<node id="{n}" uname="h{n}"><instance_attributes id="domain-{n}">
                <nvpair id="domain-{n}-name" name="fault-domain" value="rack{}"/>
                </instance_attributes></node>"#,
                n / 3
            ),
            false => format!(r#"<node id="{n}" uname="h{n}"/>"#),
        };
        let nodes: String = hosts.map(node).collect();
        let option = |(name, value): (&str, String)| {
            format!(r#"<nvpair id="o-{name}" name="{name}" value="{value}"/>"#)
        };
        let address_lease = (self.address_lease_ms).map(|ms| ("address-lease", format!("{ms}ms")));
        // Setting it ends the short lease of independent addresses.
        let default_ms = loss_timeout_ms(&Cib::empty(), &Timing::NORMAL);
        let loss_timeout = (self.loss_timeout_ms != default_ms)
            .then(|| ("node-loss-timeout", format!("{}ms", self.loss_timeout_ms)));
        let has_watchdog = self.fencing == Fencing::Watchdog;
        let options = [
            ("stonith-enabled", scenario.fencing.to_string()),
            ("no-quorum-policy", self.no_quorum_policy.into()),
            // A large cluster would have a hundred thousand probes.
            ("enable-startup-probes", (scenario.more == 0).to_string()),
            (
                "stonith-watchdog-timeout",
                if has_watchdog { "10s" } else { "0" }.into(),
            ),
        ];
        let expired = match self.has_option_rules {
            false => String::new(),
            true => format!(
                r#"<cluster_property_set id="x" score="10"><rule id="xr" score="0">
                <date_expression id="xd" operation="lt" end="2020-01-01"/></rule>
                <nvpair id="xm" name="maintenance-mode" value="true"/>
                <nvpair id="xq" name="no-quorum-policy" value="ignore"/>
                <nvpair id="xs" name="stonith-enabled" value="{}"/></cluster_property_set>"#,
                !scenario.fencing
            ),
        };
        let (neighbours, failure_timeout) = match scenario.profile {
            Profile::Neighbours => (neighbours(), "0"),
            _ => (String::new(), "12s"),
        };
        format!(
            r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0">
            <configuration>
            <crm_config>{expired}<cluster_property_set id="o">{}</cluster_property_set></crm_config>
            <nodes>{nodes}</nodes><resources>{}{neighbours}</resources><constraints>{}</constraints>
            <rsc_defaults><meta_attributes id="rd">
            <nvpair id="rd-s" name="resource-stickiness" value="1000"/>
            <nvpair id="rd-g" name="stop-grace" value="2s"/>
            <nvpair id="rd-f" name="failure-timeout" value="{failure_timeout}"/>
            </meta_attributes></rsc_defaults>
            </configuration><status/></cib>"#,
            options
                .into_iter()
                .chain(loss_timeout)
                .chain(address_lease)
                .map(option)
                .collect::<String>(),
            self.resources(),
            self.all_constraints(scenario),
        )
    }

    fn resources(&self) -> String {
        let mut xml = String::new();
        for (id, service) in &self.services {
            let primitive = service.primitive(
                id,
                self.addresses_skip_fencing,
                self.migratable.as_ref() == Some(id),
            );
            let _ = match service.kind {
                _ if self.group.contains(id) => Ok(()),
                ServiceKind::Clone => write!(xml, r#"<clone id="{id}-clone">{primitive}</clone>"#),
                ServiceKind::Promotable => {
                    let meta = meta(DATABASE_CLONE, "promotable", "true");
                    write!(xml, r#"<clone id="{id}-clone">{meta}{primitive}</clone>"#)
                }
                _ => write!(xml, "{primitive}"),
            };
        }
        let members = self
            .group
            .iter()
            .map(|id| self.services[id].primitive(id, false, false));
        let members: String = members.collect();
        let _ = write!(xml, r#"<group id="{GROUP}">{members}</group>"#);
        let device = match self.fencing {
            Fencing::Off | Fencing::Watchdog => None,
            Fencing::Power { .. } => Some(("fence_hook", String::new())),
            Fencing::Fabric => Some(("fence_scsi", meta("power", "provides", "unfencing"))),
            Fencing::SharedDisk => Some(("fence_sbd", String::new())),
        };
        if let Some((agent, meta)) = device {
            let _ = write!(
                xml,
                r#"<primitive id="power" class="stonith" type="{agent}">{meta}
                <instance_attributes id="pi"><nvpair id="pi-c" name="pcmk_host_check" value="none"/>
                </instance_attributes></primitive>"#
            );
        }
        if self.has_remote {
            let _ = write!(
                xml,
                r#"<primitive id="{REMOTE_NODE}" class="ocf" provider="pacemaker" type="remote">
                <operations><op id="rm" name="monitor" interval="10s" timeout="20s"/>
                <op id="rs" name="start" interval="0" timeout="20s"/></operations></primitive>"#
            );
        }
        xml
    }

    fn all_constraints(&self, scenario: &Scenario) -> String {
        let mut xml = self.constraints.clone();
        for (first, then) in &self.orders {
            let _ = write!(
                xml,
                r#"<rsc_order id="{first}-{then}" first="{first}" then="{then}"/>"#
            );
        }
        if scenario.stateful && !self.agent_sets_scores {
            let members = (1..=scenario.nodes + 1).map(|n| format!("h{n}"));
            let remote = self.has_remote.then(|| REMOTE_NODE.to_owned());
            for (rank, name) in remote.into_iter().chain(members).enumerate() {
                let _ = write!(
                    xml,
                    r##"<rsc_location id="lp{rank}" rsc="{DATABASE_CLONE}">
                    <rule id="lr{rank}" role="Promoted" score="{}">
                    <expression id="le{rank}" attribute="#uname" operation="eq" value="{name}"/>
                    </rule></rsc_location>"##,
                    100 - rank
                );
            }
        }
        xml
    }
}
