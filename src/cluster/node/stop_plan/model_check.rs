//! Explores every interleaving of these activities: two migrations to a node, that node's stop
//! planning, and one restart of its daemon.
//!
//! Safety property S21: the coordinator may release a migration target's ownership with the
//! target's watchdog as proof. It may do so only if the target's guard stops the watchdog
//! keepalives when the lease expires.

use super::super::stop_rules::NodeProtection;
use super::*;
use crate::cib::apply;
use crate::policy::Input;
use crate::seeded::seed;
use crate::xml::Limits;

const TARGET: &str = "2";
const VM: &str = "vm";
const MIGRATIONS: u32 = 2;

const CIB: &str = r#"<cib validate-with="pacemaker-3.9" have-quorum="1" admin_epoch="0" epoch="1" num_updates="0">
    <configuration><crm_config/><nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes>
    <resources><primitive id="vm" class="ocf" provider="heartbeat" type="VirtualDomain"/></resources>
    <constraints/></configuration><status/></cib>"#;

#[derive(Debug, Clone, Copy)]
enum Step {
    /// The source records a migration to the target.
    Claim,
    /// The migration has failed, and the target has stopped the resource.
    Release,
    /// The target applies the committed log.
    CatchUp,
    /// The target updates its guard and proposes its writes.
    UpdatePlan,
    /// The target's writes are committed.
    Commit,
    /// The target's daemon restarts with an outdated CIB. Its guard keeps running.
    Restart,
}

const STEPS: [Step; 6] = [
    Step::Claim,
    Step::Release,
    Step::CatchUp,
    Step::UpdatePlan,
    Step::Commit,
    Step::Restart,
];

#[derive(Clone)]
struct World {
    initial: Cib,
    committed: Cib,
    /// The target's copy.
    local: Cib,
    planner: StopPlanner,
    guard: Option<StopStep>,
    proposed: Vec<Command>,
    migrations: u32,
    has_restarted: bool,
}

impl World {
    fn new() -> Self {
        let cib = Cib::parse(CIB, &Limits::default()).expect("a CIB");
        let input = Input::at(1_800_000_000);
        let rules = StopRules::evaluate(&cib, &input, &"h2".into(), NodeProtection::default());
        Self {
            initial: cib.clone(),
            committed: cib.clone(),
            local: cib,
            planner: StopPlanner {
                rules: Arc::new(rules),
                ..StopPlanner::default()
            },
            guard: None,
            proposed: Vec::new(),
            migrations: 0,
            has_restarted: false,
        }
    }

    fn write(&mut self, command: &Command) {
        self.committed = apply(&self.committed, command).cib;
    }

    /// The next state, if the step is possible.
    fn after(&self, step: Step) -> Option<Self> {
        let mut next = self.clone();
        let is_claimed = ownership::find(&self.committed, TARGET, VM).is_some();
        match step {
            Step::Claim if !is_claimed && self.migrations < MIGRATIONS => {
                next.migrations += 1;
                let key = ownership::identity_element(TARGET, VM)
                    .with("pending", next.migrations.to_string());
                next.write(&ownership::merge(key));
            }
            Step::Release if is_claimed => next.write(&ownership::release(TARGET, VM, "")),
            Step::CatchUp => {
                next.local = self.committed.clone();
                if !std::mem::replace(&mut next.planner.has_caught_up, true) {
                    // The new daemon has joined, so the CIB rejects its predecessor's writes.
                    next.proposed.clear();
                }
            }
            Step::UpdatePlan => {
                next.planner.recompute(&self.local, TARGET);
                let step = next.planner.plan[&RscId::from(VM)].clone();
                next.guard = Some(step.merged_after(self.guard.as_ref()));
                if self.planner.has_caught_up {
                    let writes = next.planner.next_writes(&self.local, TARGET);
                    next.proposed.extend(writes);
                }
            }
            Step::Commit if !self.proposed.is_empty() => {
                for command in std::mem::take(&mut next.proposed) {
                    next.write(&command);
                }
                next.planner.on_written(true);
            }
            Step::Restart if !self.has_restarted => {
                next.has_restarted = true;
                next.local = self.initial.clone();
                next.planner = StopPlanner {
                    rules: Arc::clone(&self.planner.rules),
                    ..StopPlanner::default()
                };
            }
            _ => return None,
        }
        Some(next)
    }

    fn is_released_by_watchdog(&self) -> bool {
        !ownership::releases_proven_by_watchdog(&self.committed, TARGET).is_empty()
    }

    /// Identifies the state, leaving out version counters.
    fn fingerprint(&self) -> String {
        let record = |cib| ownership::section(cib).map(ToString::to_string);
        let records = [record(&self.committed), record(&self.local)];
        let rest = (&self.planner, &self.guard, &self.proposed);
        format!(
            "{records:?}{rest:?}{}{}",
            self.migrations, self.has_restarted
        )
    }
}

/// Returns the number of states in which the target's ownership is released with its watchdog as
/// proof. If S21 is violated, returns the steps that lead to the violation as the error.
fn explore() -> Result<usize, Vec<Step>> {
    let mut open = vec![(World::new(), Vec::new())];
    let (mut seen, mut releases) = (BTreeSet::new(), 0);
    while let Some((world, path)) = open.pop() {
        if world.is_released_by_watchdog() {
            releases += 1;
            if !world.guard.as_ref().is_some_and(|step| step.is_incoming) {
                return Err(path);
            }
        }
        for step in STEPS {
            if let Some(next) = world.after(step).filter(|it| seen.insert(it.fingerprint())) {
                open.push((next, [&path[..], &[step]].concat()));
            }
        }
    }
    Ok(releases)
}

#[test]
fn a_released_migration_target_is_reset_by_its_watchdog() {
    let releases = explore().expect("no violation of S21");
    assert!(releases > 0, "the target never promised to reset");
}

#[test]
fn seeded_bugs_are_found() {
    for bug in [Bug::ResetAssumed, Bug::PlanWeakened] {
        seed(Some(bug));
        assert!(explore().is_err(), "{bug:?} was not found");
    }
}

#[test]
fn maintenance_does_not_weaken_the_plan_before_a_claim_in_flight_is_applied() {
    let action_in_maintenance = |is_claimed: bool| {
        let World {
            mut planner, local, ..
        } = World::new();
        planner.recompute(&local, TARGET);
        planner.claimed.extend(is_claimed.then(|| VM.into()));
        let maintenance = r#"<crm_config><cluster_property_set id="o">
            <nvpair id="m" name="maintenance-mode" value="true"/></cluster_property_set></crm_config>"#;
        let cib = CIB.replace("<crm_config/>", maintenance);
        let cib = Cib::parse(cib, &Limits::default()).expect("a CIB");
        let input = Input::at(1_800_000_000);
        let rules = StopRules::evaluate(&cib, &input, &"h2".into(), NodeProtection::default());
        planner.rules = Arc::new(rules);
        planner.recompute(&cib, TARGET);
        planner.plan[&RscId::from(VM)].undertaking.on_loss
    };
    assert_eq!(action_in_maintenance(true), LeaseExpiryAction::Stop);
    assert_eq!(action_in_maintenance(false), LeaseExpiryAction::Keep);
}
