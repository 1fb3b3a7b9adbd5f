//! Draws a cluster and its workload from a seed. Every configuration can run all its services on
//! one node, so a settled cluster must run all of them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::random::Random;
use super::scenario::Scenario;
use super::workload::{
    Containment, DATABASE, DATABASE_CLONE, Fencing, GROUP, REMOTE_NODE, Service, ServiceKind,
    Workload,
};

/// Upper bounds on stop times. Most services are quick, so that most runs are short.
const STOP_TIMES_MS: [u64; 10] = [0, 0, 0, 500, 1_500, 3_000, 3_000, 6_000, 15_000, 60_000];

/// Returns a random variant of the scenario, and its workload.
pub(super) fn generate(random: &mut Random, base: Scenario, seed: u64) -> (Scenario, Workload) {
    let two_node = random.one_in(10);
    let (nodes, voters) = match two_node {
        true => (2, 2),
        false => random.pick(&[(3, 3), (3, 3), (3, 3), (4, 3), (4, 4), (5, 5)]),
    };
    let power = Fencing::Power {
        slowest_ms: random.pick(&[300, 300, 3_000, 9_000]),
        is_exclusive: random.one_in(3),
    };
    let fencing = match random.below(10) {
        _ if two_node => power,
        0..=3 => Fencing::Off,
        4..=6 => power,
        7 => Fencing::Fabric,
        8 => Fencing::Watchdog,
        _ => Fencing::SharedDisk,
    };
    // Without proof by a device, what a lost node keeps running is never recovered.
    let no_quorum_policy = match (random.below(8), fencing) {
        (0, Fencing::Power { .. } | Fencing::SharedDisk) if !two_node => "freeze",
        (1, Fencing::Power { .. } | Fencing::Off) if !two_node => "demote",
        _ => "stop",
    };
    let scenario = Scenario {
        nodes,
        voters,
        witness: nodes == 3 && random.one_in(5),
        two_node,
        fencing: fencing != Fencing::Off,
        stateful: random.one_in(2),
        freeze: no_quorum_policy == "freeze",
        ..base
    };
    let has_remote = !two_node && (fencing == Fencing::Off || fencing == power) && random.one_in(5);
    // A generator of its own, so that the seed in a saved script selects the same cluster.
    let mut extras = Random::new(seed.rotate_left(32));
    let mut workload = Workload {
        max_clock_skew_ms: extras.pick(&[0, 1_000, 15_000]),
        has_option_rules: extras.one_in(4),
        migratable: None,
        services: BTreeMap::new(),
        group: Vec::new(),
        orders: Vec::new(),
        constraints: String::new(),
        fencing,
        no_quorum_policy,
        loss_timeout_ms: random.pick(&[2_000, 5_000, 5_000, 5_000, 9_000]),
        address_lease_ms: None,
        addresses_skip_fencing: false,
        agent_sets_scores: !has_remote,
        has_remote,
        has_spare: !two_node && !scenario.witness && random.one_in(2),
    };
    let singles = add_services(random, &scenario, &mut workload);
    add_constraints(random, &scenario, &singles, &mut workload);
    if workload.services.contains_key("address") && !two_node && !has_remote {
        workload.address_lease_ms = random.pick(&[None, Some(200), Some(250), Some(600)]);
        workload.addresses_skip_fencing = scenario.fencing && workload.address_lease_ms.is_some();
    }
    let is_free = |id: &String| !workload.services[id].is_tied && !has_remote && extras.one_in(4);
    workload.migratable = singles.into_iter().find(is_free);
    (scenario, workload)
}

fn random_service(random: &mut Random, kind: ServiceKind) -> Service {
    use Containment::{External, Native, Observed};
    let slowest_stop_ms = random.pick(&STOP_TIMES_MS);
    Service {
        containment: random.pick(&[Native, Observed, External]),
        slowest_stop_ms,
        timeout_ms: slowest_stop_ms.max(3_000) + 1_000 + random.below(4_000),
        ..Service::new(kind)
    }
}

/// Adds the services. Returns the single services outside the group.
fn add_services(random: &mut Random, scenario: &Scenario, workload: &mut Workload) -> Vec<String> {
    let services = &mut workload.services;
    let singles: Vec<String> = (0..2 + random.below(3)).map(|n| format!("s{n}")).collect();
    workload.group = (0..2 + random.below(2)).map(|n| format!("g{n}")).collect();
    for id in singles.iter().chain(&workload.group) {
        let is_tied = workload.group.contains(id);
        let service = match is_tied && workload.group.last() == Some(id) && random.one_in(2) {
            true => Service::new(ServiceKind::Address),
            false => random_service(random, ServiceKind::Single),
        };
        services.insert(id.clone(), Service { is_tied, ..service });
    }
    if random.one_in(2) {
        services.insert("address".into(), Service::new(ServiceKind::Address));
    }
    if random.one_in(4) {
        services.insert("unmanaged".into(), Service::new(ServiceKind::Unmanaged));
    }
    if random.one_in(3) {
        services.insert("base".into(), random_service(random, ServiceKind::Clone));
    }
    if scenario.stateful {
        let database = random_service(random, ServiceKind::Promotable);
        services.insert(DATABASE.into(), database);
    }
    singles
}

/// Adds constraints. Each makes a service depend on an earlier one, so there are no cycles.
fn add_constraints(
    random: &mut Random,
    scenario: &Scenario,
    singles: &[String],
    workload: &mut Workload,
) {
    let (xml, mut tied) = (&mut workload.constraints, Vec::new());
    for (position, id) in singles.iter().enumerate() {
        let earlier = singles[..position].get(random.below(position as u64) as usize);
        let is_on_remote = workload.has_remote && position == 0;
        if is_on_remote || random.one_in(2) {
            let node = match is_on_remote {
                true => REMOTE_NODE.to_owned(),
                false => format!("h{}", 1 + random.below(scenario.nodes.into())),
            };
            let _ = write!(
                xml,
                r#"<rsc_location id="l-{id}" rsc="{id}" node="{node}" score="50"/>"#
            );
        }
        let colocation = |with: &str, more: &str| {
            format!(r#"<rsc_colocation id="c-{id}" rsc="{id}" with-rsc="{with}" {more}/>"#)
        };
        let order = |first: &str, more: &str| {
            format!(r#"<rsc_order id="o-{id}" first="{first}" then="{id}" {more}/>"#)
        };
        let mandatory = r#"score="INFINITY""#;
        *xml += &match (random.below(8), earlier) {
            (choice @ 0..=2, Some(earlier)) => {
                tied.push(earlier.as_str());
                if choice < 2 {
                    workload.orders.push((earlier.clone(), id.clone()));
                }
                match choice {
                    0 => String::new(),
                    1 => colocation(earlier, mandatory),
                    _ => colocation(earlier, r#"score="-200""#),
                }
            }
            (3, _) => colocation(GROUP, mandatory) + &order(GROUP, ""),
            (4, _) if scenario.stateful => {
                let promoted = format!(r#"{mandatory} with-rsc-role="Promoted""#);
                let after_promotion = r#"first-action="promote" then-action="start""#;
                colocation(DATABASE_CLONE, &promoted) + &order(DATABASE_CLONE, after_promotion)
            }
            (5, _) if workload.services.contains_key("base") => {
                colocation("base-clone", mandatory) + &order("base-clone", "")
            }
            _ => continue,
        };
        tied.push(id);
    }
    for (id, service) in &mut workload.services {
        service.is_tied |= tied.contains(&id.as_str());
    }
}
