//! Compares the preview of an action with what a simulated cluster then does.

use std::collections::{BTreeMap, BTreeSet};

use systole_admin::access::Access;
use systole_admin::change::{
    ChangeRequest, InMemoryCib, MoveLifetime, NodeOperation, ResourceOperation, plan,
};
use systole_admin::failure::Failure;

use super::super::requests;
use super::*;
use crate::cib::{Command, edit};
use crate::rpc::{AdminRequest, AdminResponse, ClusterStatus};
use crate::terms::Role;
use crate::xml::Element;

const SCENARIOS: [&str; 8] = [
    "three",
    "three-fencing",
    "three-stateful",
    "three-freeze",
    "five-fencing",
    "two-witness",
    "two-witness-fencing",
    "two-node",
];

/// A node's view of the cluster.
struct View(InMemoryCib, ClusterStatus);

impl Access for View {
    fn cib(&mut self) -> Result<Cib, Failure> {
        self.0.cib()
    }

    fn write(&mut self, _: Command) -> Result<Option<Element>, Failure> {
        panic!("a preview writes nothing")
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminResponse, Failure> {
        match request {
            AdminRequest::Status => Ok(AdminResponse::Status(Box::new(self.1.clone()))),
            other => self.0.ask(other),
        }
    }

    fn live(&self) -> bool {
        true
    }
}

impl World {
    /// Runs without an operator, and leaves nodes off. Returns the services that were down at some time.
    fn run_for(&mut self, ms: u64) -> BTreeSet<String> {
        let (end, mut down) = (self.now + ms, BTreeSet::new());
        let running = self.placement();
        while self.now < end {
            let ((at, id), event) = self.queue.pop_first().unwrap();
            self.now = at;
            if !matches!(*event, SimEvent::Client | SimEvent::PowerOn(_)) {
                self.handle_sim_event(id, *event);
            }
            let is_down = |rsc: &&String| self.checks.active.keys().all(|it| it.0 != **rsc);
            down.extend(running.keys().filter(is_down).cloned());
        }
        down
    }

    /// Returns each running service's nodes, and whether it is promoted there.
    fn placement(&self) -> BTreeMap<String, BTreeMap<String, bool>> {
        let mut found: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for ((rsc, n), is_promoted) in &self.checks.active {
            found
                .entry(rsc.clone())
                .or_default()
                .insert(self.nodes[*n].name.to_string(), *is_promoted);
        }
        found
    }

    fn leader(&self) -> usize {
        self.nodes
            .iter()
            .position(|it| it.up && it.view.leadership.mine)
            .expect("a leader")
    }

    fn view(&self) -> View {
        let state = &self.nodes[self.leader()].view.state;
        let status = ClusterStatus {
            quorate: true,
            members: state.members.values().cloned().collect(),
            more: serde_json::from_value(
                serde_json::json!({ "two_node": { "on": state.two_node } }),
            )
            .expect("a valid status"),
            ..ClusterStatus::default()
        };
        View(InMemoryCib(state.cib.clone()), status)
    }

    fn random_action(&mut self, hosts: u64) -> ChangeRequest {
        let (name, lasting) = (
            format!("h{}", 1 + self.random_below(hosts)),
            MoveLifetime::Forever,
        );
        let ids = ["alpha", "beta", "grp", "web", "db-clone"];
        let id = self
            .random
            .pick(&ids[..4 + usize::from(self.scenario.stateful)])
            .to_owned();
        let node = Some(name.clone());
        let operation = match self.random_below(12) {
            0 | 1 => ResourceOperation::Move { node, lasting },
            2 => ResourceOperation::Ban { node, lasting },
            3 => ResourceOperation::Stop,
            4 => ResourceOperation::Start,
            5 => ResourceOperation::Maintenance { on: self.one_in(2) },
            kind => {
                let (standby, fence) = (
                    NodeOperation::Standby {
                        until_reboot: false,
                    },
                    NodeOperation::Fence,
                );
                let others = [
                    NodeOperation::Online,
                    NodeOperation::Maintenance,
                    NodeOperation::Ready,
                ];
                let operation = match kind {
                    6 | 7 => standby,
                    8..=10 if self.scenario.fencing => fence,
                    _ => self.random.pick(&others),
                };
                return ChangeRequest::Node { name, operation };
            }
        };
        ChangeRequest::Resource { id, operation }
    }

    /// Performs an action, and returns whether it was accepted.
    fn carry_out(&mut self, action: &ChangeRequest) -> bool {
        if let ChangeRequest::Node {
            name,
            operation: NodeOperation::Fence,
        } = action
        {
            let target = self.nodes.iter().position(|it| it.name == **name).unwrap();
            let via = (0..self.nodes.len())
                .find(|n| *n != target && self.nodes[*n].up && self.runs_resources(*n));
            return via
                .inspect(|n| self.fence_by_operator(*n, target))
                .is_some();
        }
        let mut view = self.view();
        let old = view.0.0.clone();
        let new = action.apply_to_copy(&mut view, old.clone()).ok();
        let new =
            new.map(|it| edit::with_configuration(old.root(), edit::configuration_of(it.root())));
        new.inspect(|it| self.client_write(self.leader(), edit::conditional_patch(old.root(), it)))
            .is_some()
    }
}

/// Returns `None` if the seed's action is rejected, and else how its preview was wrong.
fn compare(seed: u64) -> Option<Result<(), String>> {
    let scenario = Scenario::named(SCENARIOS[seed as usize % SCENARIOS.len()]).unwrap();
    let world = &mut World::new(Source::Script(Script::new(scenario, seed), 0), false);
    let hosts = u64::from(scenario.nodes - u32::from(scenario.witness));
    world.run_for(6_000);
    let mut history = Vec::new();
    if world.one_in(2) {
        let n = world.random_below(hosts) as usize;
        history.push(format!("h{} is off", n + 1));
        world.power_off(n, "fault");
        world.run_for(20_000);
    }
    for _ in 0..world.random_below(4) {
        let action = world.random_action(hosts);
        if world.one_in(8) {
            history.push("maintenance mode".into());
            world.client_write(world.leader(), requests::set_maintenance_mode(true));
        } else if !action.is_daemon_action() || action.command_line().contains("online") {
            history.push(action.command_line());
            world.carry_out(&action);
        }
        world.run_for(2_000);
    }
    let action = world.random_action(hosts);
    let preview = plan(&mut world.view(), &action, &Default::default()).ok()?;
    let is_fencing = action.command_line().contains("fence");
    let down = world
        .carry_out(&action)
        .then(|| world.run_for(if is_fencing { 30_000 } else { 4_000 }))?;

    let services = preview
        .placement()
        .iter()
        .filter(|it| it.0 != "power" && !it.1.is_empty());
    let roles = |on: &BTreeMap<String, Role>| {
        on.iter()
            .map(|(node, role)| (node.clone(), *role == Role::Promoted))
            .collect()
    };
    let placement: BTreeMap<_, _> = services.map(|(rsc, on)| (rsc.clone(), roles(on))).collect();
    let interrupted = preview
        .interrupted
        .iter()
        .filter(|it| !it.promoted_role && it.resource != "power");
    let (said, done) = (
        (
            placement,
            interrupted.map(|it| it.resource.clone()).collect(),
        ),
        (world.placement(), down),
    );
    Some(match said == done {
        true => Ok(()),
        false => Err(format!(
            "seed {seed}, {}, {history:?}: {}\n  said {said:?}\n  done {done:?}",
            scenario.name, preview.command
        )),
    })
}

#[test]
fn previews_are_what_the_cluster_then_does() {
    compare_pairs(20);
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn previews_are_true_for_200_pairs() {
    compare_pairs(200);
}

fn compare_pairs(count: usize) {
    let results =
        (0..).filter_map(|seed| crate::raft::simulated::with_wake_order(|| compare(seed)));
    let wrong = Vec::from_iter(results.take(count).filter_map(Result::err));
    assert!(
        wrong.is_empty(),
        "{} of {count}:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}
