//! Models of joins, shutdowns and the coordinator's fencing.

use super::*;
use crate::lifecycle::{FencingRequest, Hold};

const NODE: NodeId = NodeId(2);

fn join(incarnation: u64, previous: Option<u64>) -> Transition {
    Transition::Join {
        node: NODE,
        incarnation,
        previous,
    }
}

fn entry(state: &State) -> &Element {
    state
        .cib
        .status()
        .and_then(|it| it.child_by_id("node_state", "2"))
        .unwrap()
}

/// Node 2 restarts twice, and each incarnation may join and shut down. Any write may be applied
/// at any later time, and again.
fn joins_and_shutdowns(checks: fn(&Transition) -> bool) -> Result<usize, String> {
    explore((cluster(2), (1, BTreeSet::<String>::new())), |world| {
        let (state, (running, proposed)) = world;
        let joined = joined_incarnation(&state.cib, NODE);
        let mut next = vec![after(world, |_, it| it.0 = 3.min(running + 1))];
        let proposals = match joined == Some(*running) {
            true => vec![
                Transition::Drain(NODE, joined),
                Transition::Approve(NODE, joined),
            ],
            false => vec![join(*running, joined)],
        };
        next.push(after(world, |_, it| {
            it.1.extend(
                proposals
                    .iter()
                    .map(|it| serde_json::to_string(it).unwrap()),
            )
        }));
        for transition in proposed.iter().map(|it| serde_json::from_str(it).unwrap()) {
            let (element, owner) = match transition {
                Transition::Join { incarnation, .. } => (online(2, incarnation), Some(incarnation)),
                Transition::Drain(_, it) | Transition::Approve(_, it) => (
                    Element::new("node_state")
                        .with("id", "2")
                        .with("expected", "down"),
                    it,
                ),
                _ => unreachable!("it is never proposed"),
            };
            let command = Command::modify("status", element);
            let command = if checks(&transition) {
                transition.with(vec![command])
            } else {
                command
            };
            let new = after(world, |state, _| _ = coordinate(state, command));
            if entry(&new.0) != entry(state) && owner < joined {
                return Err(format!(
                    "{transition:?} changes the state of a later incarnation"
                ));
            }
            next.push(new);
        }
        Ok(next)
    })
}

#[test]
fn write_for_one_incarnation_never_affects_a_later_one() {
    assert!(joins_and_shutdowns(|_| true).unwrap() > 30);
    assert!(joins_and_shutdowns(|it| !matches!(it, Transition::Join { .. })).is_err());
    assert!(joins_and_shutdowns(|it| !matches!(it, Transition::Drain(..))).is_err());
    assert!(joins_and_shutdowns(|it| !matches!(it, Transition::Approve(..))).is_err());
}

#[test]
fn fenced_incarnation_does_not_join() {
    let mut state = cluster(2);
    coordinate(
        &mut state,
        Command::modify("status", online(2, 1).with("fenced-incarnation", "1")),
    );
    assert_eq!(commit(&mut state, &join(1, Some(1))), CrmExit::UNSAFE);
    assert_eq!(commit(&mut state, &join(2, Some(1))), CrmExit::OK);
}

/// The leader of term 1 fences node 2 through node 3.
#[derive(Debug, Clone, Default)]
struct Operation {
    is_deposed: bool,
    has_joined: bool,
    is_withdrawn: bool,
    /// Odd while an agent runs.
    agent_steps: u32,
    is_node_used: bool,
}

fn coordinator_fencing(uses_log: bool) -> Result<usize, String> {
    let mut state = cluster(3);
    commit(&mut state, &Transition::Request("op".into(), Some(NODE)));
    let run = FencingRequest {
        target: NODE,
        requester: NodeId(3),
        incarnation: 1,
        timeout_ms: 1,
        holds: Hold::Use,
    };
    let arm = trusted_command(&Transition::Arm("op".into(), Some(("run".into(), run))));
    explore((state, Operation::default()), |world| {
        let is_running = world.1.agent_steps % 2 == 1;
        if is_running && world.1.is_node_used {
            return Err("an agent fences a node that is in use".into());
        }
        Ok(vec![
            after(world, |_, it| it.is_deposed = true),
            after(world, |state, it| {
                it.has_joined = commit(state, &join(1, Some(1))) == CrmExit::OK
            }),
            after(world, |state, it| {
                it.is_withdrawn = commit(state, &Transition::Withdraw("op".into())) == CrmExit::OK
            }),
            // The first leader also waits for its own operation, once that has run an agent.
            after(world, |state, it| {
                it.is_node_used |= it.has_joined
                    && Record::read(&state.cib).fencing.is_empty()
                    && (it.is_deposed || it.is_withdrawn || it.agent_steps == 0)
            }),
            after(world, |state, it| {
                if is_running {
                    commit(state, &Transition::EndFencing("run".into(), None));
                    it.agent_steps += 1;
                } else if it.agent_steps < 4 {
                    let write = ClientWrite::cib(Uuid::nil(), 1, arm.clone()).in_term(Term(1));
                    let (response, _) = apply(
                        state,
                        &mut Dedup::default(),
                        1,
                        Term(1 + u64::from(it.is_deposed)),
                        write,
                    );
                    it.agent_steps +=
                        u32::from(response.outcome.exit() == CrmExit::OK || !uses_log);
                }
            }),
        ])
    })
}

#[test]
fn no_agent_runs_against_a_node_that_is_in_use_again() {
    assert!(coordinator_fencing(true).unwrap() > 30);
    assert!(coordinator_fencing(false).is_err());
    crate::seeded::seed(Some(crate::seeded::Bug::OldTermWrites));
    assert!(coordinator_fencing(true).is_err());
}
