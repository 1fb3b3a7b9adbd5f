//! Explores every kind of ownership entry under every sequence of three events. The events exclude
//! fencing, reboots and manual confirmations.
//!
//! Safety property S3: a start or promotion is dispatched only if the owner is a member that has
//! committed to stopping or demoting the resource, and the resource's stop budget has elapsed or
//! the gate has cut it off. Two
//! kinds of entry always block the action: entries without a commitment (for a remote node or a
//! migration target), and entries with a failed stop.

use super::*;
use crate::coordinator::ownership::{
    self, ExpiryCommitment, Exposure, Isolation, LeaseExpiryAction,
};
use crate::coordinator::{Startup, TimeWithoutLease};
use crate::seeded::{Bug, seed};

const H2: NodeId = NodeId(2);
const BUDGET_MS: u64 = 2_200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    LeaseExpires,
    BudgetAlmostPasses,
    BudgetPasses,
    DaemonRestarts,
    NodeIsRemoved,
}

const STEPS: [Step; 5] = [
    Step::LeaseExpires,
    Step::BudgetAlmostPasses,
    Step::BudgetPasses,
    Step::DaemonRestarts,
    Step::NodeIsRemoved,
];

#[derive(Debug, Clone, Copy)]
struct Case {
    /// The owner's node id, which identifies either member 2 or a remote node.
    node_id: &'static str,
    on_loss: Option<LeaseExpiryAction>,
    stop_failed: bool,
    isolation: Isolation,
    /// The competing action is the promotion of a clone instance, not the start of a primitive.
    promotes: bool,
}

impl Case {
    fn all() -> Vec<Self> {
        use LeaseExpiryAction::{Demote, Keep, Stop};
        let owners = [
            ("remote1", None, false),
            ("2", None, false),
            ("2", Some(Stop), false),
            ("2", Some(Stop), true),
            ("2", Some(Demote), false),
            ("2", Some(Keep), false),
        ];
        let cases = owners.map(|(node_id, on_loss, stop_failed)| {
            [false, true].map(|promotes| Self {
                node_id,
                on_loss,
                stop_failed,
                isolation: Isolation::Unknown,
                promotes,
            })
        });
        let verdicts = [
            Isolation::Exposed(Exposure::NoGate),
            Isolation::After(BUDGET_MS - 1),
        ];
        let variants = verdicts.map(|isolation| Self {
            isolation,
            ..cases[2][0]
        });
        [cases.concat(), variants.into()].concat()
    }

    /// Whether an elapsed stop budget proves that the competing action is safe.
    fn expires(self) -> bool {
        match self.on_loss {
            Some(LeaseExpiryAction::Stop) => !self.stop_failed,
            Some(LeaseExpiryAction::Demote) => self.promotes,
            _ => false,
        }
    }

    fn world(self) -> World {
        let mut w = World::new(&[("stonith-enabled", "false")]);
        w.lead();
        let policy = LeaseExpiryPolicy {
            lets_go: true,
            watchdog_ms: 0,
            disks: Disks::NONE,
        };
        w.step(Event::ExpiryPolicy(H2, policy));
        let mut entry = ownership::identity_element(self.node_id, "vip")
            .with("node", self.node_id.replace('2', "h2"))
            .with("role", "Promoted")
            .with("stop-failed", self.stop_failed.to_string());
        if let Some(on_loss) = self.on_loss {
            let commitment = ExpiryCommitment {
                on_loss,
                budget_ms: BUDGET_MS,
                short_lease_ms: None,
                is_gated: false,
                backstop: crate::coordinator::ownership::Backstop::Kill,
                isolation: self.isolation,
            };
            entry = commitment.write_to(entry);
        }
        w.write(&ownership::merge(entry));
        w
    }

    fn competitor(self) -> Synapse {
        let mut synapse = run(1, if self.promotes { "promote" } else { "start" }, 3, &[]);
        if self.promotes {
            let meta = [("CRM_meta_clone", "0"), ("CRM_meta_promoted_max", "1")];
            synapse.action.attributes = meta.map(|(k, v)| (k.into(), v.into())).into();
        }
        synapse
    }

    /// Returns the number of steps applied before the competing action was dispatched, or `None` if
    /// it was never dispatched.
    fn dispatched_after(self, steps: [Step; 3]) -> Option<usize> {
        let mut w = self.world();
        for (done, step) in (1..).zip(steps) {
            apply_step(&mut w, step);
            for _ in 0..4 {
                if w.commands.is_empty() && w.machine.status().busy {
                    w.plan(vec![self.competitor()]);
                }
            }
            if !w.commands.is_empty() {
                return Some(done);
            }
        }
        None
    }
}

fn apply_step(w: &mut World, step: Step) {
    let lapse = |expired_ms| TimeWithoutLease {
        unrenewed_ms: Some(5_200 + expired_ms),
        drift_ms: 0,
        expired_ms: Some(expired_ms),
    };
    match step {
        Step::LeaseExpires => w.step(Event::Peer(H2, PeerLiveness::Expired)),
        Step::BudgetAlmostPasses => w.step(Event::LeaseLapsed(H2, lapse(BUDGET_MS - 1))),
        Step::BudgetPasses => w.step(Event::LeaseLapsed(H2, lapse(3_600_000))),
        Step::DaemonRestarts => {
            let (boot, resumed) = (5, true);
            w.step(Event::Startup(H2, Startup { boot, resumed }));
            w.step(Event::Peer(H2, PeerLiveness::Alive { incarnation: 21 }));
        }
        Step::NodeIsRemoved => {
            let others = [(NodeId(1), "h1".into()), (NodeId(3), "h3".into())];
            w.step(Event::Members(others.into()));
        }
    }
}

/// Checks all cases. Fails on the first violation of S3, or if an entry should expire but its
/// resource is never recovered.
fn explore() -> Result<(), String> {
    for case in Case::all() {
        let mut is_recovered = false;
        for number in 0..STEPS.len().pow(3) {
            let steps = [0, 1, 2].map(|digit| STEPS[number / STEPS.len().pow(digit) % STEPS.len()]);
            let Some(done) = case.dispatched_after(steps) else {
                continue;
            };
            let is_proof = |it: &Step| {
                *it == Step::BudgetPasses
                    || *it == Step::BudgetAlmostPasses && case.isolation.ms().is_some()
            };
            if !(case.expires() && steps[..done].iter().any(is_proof)) {
                return Err(format!("S3: {case:?} after {:?}", &steps[..done]));
            }
            is_recovered = true;
        }
        if case.expires() && !is_recovered {
            return Err(format!("{case:?} is never recovered"));
        }
    }
    Ok(())
}

#[test]
fn only_elapsed_stop_budget_releases_ownership() {
    assert_eq!(explore(), Ok(()));
}

#[test]
fn model_detects_ignored_ownership_record() {
    seed(Some(Bug::OwnershipIgnored));
    assert!(explore().is_err_and(|it| it.starts_with("S3")));
}
