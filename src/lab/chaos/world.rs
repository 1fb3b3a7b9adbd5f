//! Generates the configuration under test: services, constraints and a fence device. Pure.
//!
//! Every generated configuration can run all of its resources once all hosts are up.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use clap::ValueEnum;
use rand::RngExt;
use rand::rngs::StdRng;

/// The virtual IP address, in configurations that have one.
pub(super) const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
/// The default of the cluster option `node-loss-timeout`.
const DEFAULT_LOSS_TIMEOUT_MS: u64 = 5_000;
/// How much longer an operation's timeout is than the operation.
const TIMEOUT_MARGIN_MS: u64 = 10_000;

/// Kind of fence device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Device {
    /// A power switch that acts at once
    Power,
    /// A power switch that acts 1 to 8 s after it has accepted a command
    Slow,
    /// A power switch that serves one session at a time and rejects the others
    Busy,
    /// Blocks a host's access to shared storage until the host is unfenced
    Fabric,
    /// No fence device
    None,
}

/// How many instances of a resource run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// One: a primitive or a group.
    Single,
    /// One on every host.
    Clone,
    /// One on every host, of which one is promoted.
    Promotable,
}

/// Which process launches a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Launcher {
    /// The agent, so the service runs in the resource's cgroup.
    Agent,
    /// The host's service manager, so the service runs outside that cgroup, as under libvirt.
    Manager,
    /// The service manager, but the agent leaves a helper process in the cgroup.
    ManagerWithHelper,
}

/// A primitive that writes to the ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Service {
    pub(super) id: String,
    pub(super) launcher: Launcher,
    pub(super) start_ms: u64,
    /// How long the service keeps writing after it has been asked to stop.
    pub(super) stop_ms: u64,
}

/// A top-level resource: a primitive, a group or a clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Resource {
    pub(super) id: String,
    pub(super) shape: Shape,
    pub(super) services: Vec<Service>,
}

/// A constraint on [`World::resources`], which it names by index. A constraint on the promotable
/// clone applies to its promoted instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Constraint {
    Prefer { resource: usize, host: String },
    Ban { resource: usize, host: String },
    Order { first: usize, then: usize },
    Together { resource: usize, with: usize },
    Apart { resource: usize, with: usize },
}

/// Where the virtual IP address is configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Address {
    /// Nowhere, because fabric fencing protects storage but not addresses.
    Absent,
    /// As a resource without constraints, which has the short lease.
    Independent,
    /// As the first member of the group with this index.
    InGroup(usize),
}

/// The limits within which a configuration is generated.
#[derive(Debug, Clone)]
pub(super) struct WorldLimits<'a> {
    pub(super) hosts: &'a [String],
    pub(super) devices: &'a [Device],
    pub(super) max_stop_ms: u64,
    /// Whether `node-loss-timeout` may be set. It would override a timing profile.
    pub(super) varies_loss_timeout: bool,
}

/// A generated configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct World {
    /// Prefix of all IDs, so that successive configurations share none.
    pub(super) prefix: String,
    pub(super) hosts: Vec<String>,
    pub(super) device: Device,
    /// How long the fence device takes to act.
    pub(super) device_delay_ms: u64,
    pub(super) loss_timeout_ms: u64,
    pub(super) no_quorum_policy: &'static str,
    pub(super) address: Address,
    pub(super) resources: Vec<Resource>,
    pub(super) constraints: Vec<Constraint>,
}

/// Returns a random element of a slice that is not empty.
pub(super) fn pick<'a, T>(rng: &mut StdRng, all: &'a [T]) -> &'a T {
    &all[rng.random_range(0..all.len())]
}

/// Returns the command-line name of an enum value.
pub(super) fn value_name(value: &impl ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

impl World {
    /// Generates the configuration with this sequence number.
    pub(super) fn generate(rng: &mut StdRng, number: u32, limits: &WorldLimits<'_>) -> Self {
        let prefix = format!("c{number}");
        let device = *pick(rng, limits.devices);
        let mut layout = vec![
            ("db".to_owned(), Shape::Promotable, 1),
            ("each".to_owned(), Shape::Clone, 1),
            ("web".to_owned(), Shape::Single, rng.random_range(2..=3)),
        ];
        for app in 1..=rng.random_range(1..=3_u32) {
            layout.push((format!("app{app}"), Shape::Single, *pick(rng, &[1, 1, 2])));
        }
        let resources = layout.into_iter().map(|(name, shape, size): (_, _, u8)| {
            let id = format!("{prefix}-{name}");
            let member = |at: u8| match (shape, size) {
                (Shape::Single, 1) => id.clone(),
                _ => format!("{id}-{}", char::from(b'a' + at)),
            };
            let services = (0..size).map(|at| generate_service(rng, member(at), limits));
            let mut services: Vec<Service> = services.collect();
            // These hosts cannot reset themselves, so only a device or a kill proves a demotion.
            if shape == Shape::Promotable && device == Device::None {
                services
                    .iter_mut()
                    .for_each(|it| it.launcher = Launcher::Agent);
            }
            Resource {
                id,
                shape,
                services,
            }
        });
        let resources: Vec<Resource> = resources.collect();
        Self {
            hosts: limits.hosts.to_vec(),
            device,
            device_delay_ms: match device {
                Device::Power | Device::None => 5,
                Device::Slow => rng.random_range(1_000..=8_000),
                Device::Busy => rng.random_range(300..=1_500),
                Device::Fabric => rng.random_range(5..=300),
            },
            loss_timeout_ms: match rng.random_range(0..6) {
                0 if limits.varies_loss_timeout => 3_000,
                1 if limits.varies_loss_timeout => 8_000,
                _ => DEFAULT_LOSS_TIMEOUT_MS,
            },
            no_quorum_policy: *pick(rng, &["stop", "stop", "stop", "demote"]),
            address: match device {
                Device::Fabric => Address::Absent,
                _ => *pick(rng, &[Address::Independent, Address::InGroup(2)]),
            },
            constraints: generate_constraints(rng, &resources, limits.hosts),
            resources,
            prefix,
        }
    }

    /// Returns each service with the index of its resource.
    pub(super) fn services(&self) -> impl Iterator<Item = (usize, &Service)> {
        let resources = self.resources.iter().enumerate();
        resources.flat_map(|(at, it)| it.services.iter().map(move |service| (at, service)))
    }

    /// Returns the index of the resource that contains a service.
    pub(super) fn resource_of(&self, service: &str) -> Option<usize> {
        let found = self.services().find(|(_, it)| it.id == service);
        found.map(|(at, _)| at)
    }

    /// Returns a resource and all that order and colocation constraints connect it to, directly or
    /// indirectly.
    pub(super) fn connected_to(&self, resource: usize) -> BTreeSet<usize> {
        let mut connected = BTreeSet::from([resource]);
        for _ in &self.resources {
            for (one, other) in self.constraints.iter().filter_map(Constraint::pair) {
                if connected.contains(&one) || connected.contains(&other) {
                    connected.extend([one, other]);
                }
            }
        }
        connected
    }

    /// Returns the longest time that stopping all services one after another may take.
    pub(super) fn total_stop_timeout_ms(&self) -> u64 {
        let services = self.services();
        services.map(|(_, it)| it.stop_ms + TIMEOUT_MARGIN_MS).sum()
    }

    /// Returns the configuration in crm shell syntax.
    pub(super) fn to_crm(&self) -> String {
        let prefix = &self.prefix;
        let mut lines = vec![
            format!(
                "property stonith-enabled={} no-quorum-policy={}",
                self.device != Device::None,
                self.no_quorum_policy
            ),
            // Stickiness outweighs all preferences, so a host's return moves nothing. All services write one ledger.
            "rsc_defaults resource-stickiness=1000 failure-timeout=10s shared-storage=true"
                .to_owned(),
        ];
        if self.loss_timeout_ms != DEFAULT_LOSS_TIMEOUT_MS {
            lines[0] += &format!(" node-loss-timeout={}ms", self.loss_timeout_ms);
        }
        if self.device != Device::None {
            let fabric = match self.device {
                Device::Fabric => " pcmk_reboot_action=off meta provides=unfencing",
                _ => "",
            };
            lines.push(format!(
                "primitive {prefix}-fence stonith:fence_hook params \
                 hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none{fabric} \
                 op monitor interval=60s"
            ));
        }
        if self.address != Address::Absent {
            // A monitor that finds no carrier would restart the group after any short cut.
            let checks_link = self.address == Address::Independent;
            lines.push(format!(
                "primitive {prefix}-vip ocf:systole:IPaddr2 params ip={VIP} cidr_netmask=24 \
                 check_link_status={checks_link} op monitor interval=5s"
            ));
        }
        for (at, resource) in self.resources.iter().enumerate() {
            let Resource { id, shape, .. } = resource;
            let mut members = String::new();
            if self.address == Address::InGroup(at) {
                members += &format!(" {prefix}-vip");
            }
            for service in &resource.services {
                lines.push(service.to_crm(*shape));
                members += &format!(" {}", service.id);
            }
            match shape {
                Shape::Single if resource.services.len() == 1 => {}
                Shape::Single => lines.push(format!("group {id}{members}")),
                Shape::Clone => lines.push(format!("clone {id}{members} meta interleave=true")),
                Shape::Promotable => {
                    lines.push(format!("clone {id}{members} meta promotable=true"));
                }
            }
        }
        let constraints = self.constraints.iter().enumerate();
        lines.extend(constraints.map(|(at, it)| self.constraint_to_crm(at, it)));
        lines.join("\n") + "\n"
    }

    fn constraint_to_crm(&self, number: usize, constraint: &Constraint) -> String {
        let id = format!("{}-rule{number}", self.prefix);
        let name = |at: &usize, if_promotable: &str| match &self.resources[*at] {
            it if it.shape == Shape::Promotable => format!("{}{if_promotable}", it.id),
            it => it.id.clone(),
        };
        match constraint {
            Constraint::Prefer { resource, host } => {
                format!("location {id} {} 100: {host}", name(resource, ""))
            }
            Constraint::Ban { resource, host } => {
                format!("location {id} {} -inf: {host}", name(resource, ""))
            }
            Constraint::Order { first, then } => {
                let (first, then) = (name(first, ":promote"), name(then, ""));
                format!("order {id} Mandatory: {first} {then}:start")
            }
            Constraint::Together { resource, with } | Constraint::Apart { resource, with } => {
                let is_apart = matches!(constraint, Constraint::Apart { .. });
                let score = if is_apart { "-inf" } else { "inf" };
                let (resource, with) = (name(resource, ""), name(with, ":Promoted"));
                format!("colocation {id} {score}: {resource} {with}")
            }
        }
    }
}

impl Constraint {
    /// Returns the two resources of an order or colocation constraint.
    fn pair(&self) -> Option<(usize, usize)> {
        match *self {
            Self::Prefer { .. } | Self::Ban { .. } => None,
            Self::Order { first, then } => Some((then, first)),
            Self::Together { resource, with } | Self::Apart { resource, with } => {
                Some((resource, with))
            }
        }
    }
}

impl Service {
    fn to_crm(&self, shape: Shape) -> String {
        let monitors = match shape {
            Shape::Promotable => format!(
                "op monitor interval=5s role=Unpromoted op monitor interval=4s role=Promoted \
                 op demote timeout={}ms",
                self.stop_ms / 4 + TIMEOUT_MARGIN_MS
            ),
            Shape::Single | Shape::Clone => "op monitor interval=3s".to_owned(),
        };
        format!(
            "primitive {} ocf:lab:Ledger params launcher={} start_ms={} stop_ms={} \
             op stop timeout={}ms {monitors}",
            self.id,
            value_name(&self.launcher),
            self.start_ms,
            self.stop_ms,
            self.stop_ms + TIMEOUT_MARGIN_MS,
        )
    }
}

fn generate_service(rng: &mut StdRng, id: String, limits: &WorldLimits<'_>) -> Service {
    let stop_ms: u64 = match rng.random_range(0..100) {
        0..45 => 0,
        45..78 => rng.random_range(100..=3_000),
        78..94 => rng.random_range(3_000..=12_000),
        _ => rng.random_range(12_000..=60_000),
    };
    Service {
        id,
        launcher: match rng.random_range(0..10) {
            0..6 => Launcher::Agent,
            6..8 => Launcher::Manager,
            _ => Launcher::ManagerWithHelper,
        },
        start_ms: *pick(rng, &[0, 0, 0, 500, 3_000]),
        stop_ms: stop_ms.min(limits.max_stop_ms),
    }
}

/// Generates constraints that can all be met. A resource follows only earlier ones and has at most
/// one colocation, and no colocated resource is banned anywhere.
fn generate_constraints(
    rng: &mut StdRng,
    resources: &[Resource],
    hosts: &[String],
) -> Vec<Constraint> {
    let mut constraints = Vec::new();
    let mut colocated = BTreeSet::new();
    let singles = || (0..resources.len()).filter(|at| resources[*at].shape == Shape::Single);
    for resource in singles() {
        let mut with = rng.random_range(0..resource);
        if rng.random_bool(0.45) {
            colocated.extend([resource, with]);
            constraints.push(
                match resources[with].shape != Shape::Clone && rng.random_bool(0.3) {
                    true => Constraint::Apart { resource, with },
                    false => Constraint::Together { resource, with },
                },
            );
        }
        if rng.random_bool(0.3) {
            with = rng.random_range(0..resource);
        }
        if rng.random_bool(0.45) {
            let (first, then) = (with, resource);
            constraints.push(Constraint::Order { first, then });
        }
    }
    for resource in singles() {
        let host = pick(rng, hosts).clone();
        match rng.random_range(0..4) {
            0 if !colocated.contains(&resource) => {
                constraints.push(Constraint::Ban { resource, host });
            }
            1 => {}
            _ => constraints.push(Constraint::Prefer { resource, host }),
        }
    }
    constraints
}

#[cfg(test)]
pub(super) mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Returns the configuration of a seed, for three hosts named h1 to h3.
    pub(in crate::chaos) fn generated(seed: u64) -> World {
        let hosts = ["h1", "h2", "h3"].map(str::to_owned);
        let limits = WorldLimits {
            hosts: &hosts,
            devices: Device::value_variants(),
            max_stop_ms: 60_000,
            varies_loss_timeout: true,
        };
        World::generate(&mut StdRng::seed_from_u64(seed), 1, &limits)
    }

    #[test]
    fn a_seed_determines_the_configuration() {
        assert_eq!(generated(7), generated(7));
        assert_ne!(generated(7), generated(8));
    }

    #[test]
    fn seeds_cover_every_feature() {
        let worlds: Vec<World> = (0..100).map(generated).collect();
        let text: String = worlds.iter().map(World::to_crm).collect();
        for feature in [
            "stonith-enabled=false",
            "provides=unfencing",
            "node-loss-timeout=3000ms",
            "launcher=manager-with-helper",
            "group c1-web c1-vip",
            "Mandatory: c1-db:promote",
            " inf: c1-web c1-db:Promoted",
            "-inf: c1-app1 c1-web",
            "-inf: h2",
            " 100: h3",
        ] {
            assert!(text.contains(feature), "{feature}");
        }
        let stops = || worlds.iter().flat_map(World::services);
        assert!(stops().any(|(_, it)| it.stop_ms == 0));
        assert!(stops().any(|(_, it)| it.stop_ms > 50_000));
    }

    #[test]
    fn constraints_connect_resources_indirectly() {
        let mut world = generated(1);
        world.constraints = vec![
            Constraint::Order { first: 0, then: 2 },
            Constraint::Apart {
                resource: 3,
                with: 2,
            },
        ];
        assert_eq!(world.connected_to(3), BTreeSet::from([0, 2, 3]));
        assert_eq!(world.connected_to(1), BTreeSet::from([1]));
    }
}
