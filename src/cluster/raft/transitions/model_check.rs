//! Explores every interleaving of lifecycle transitions through the real `apply`. Each proposer
//! decides on one state, and its write is applied to any later one. Every model is also run without
//! the log's precondition, and must then find a violation.

mod incarnations;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use uuid::Uuid;

use super::super::dedup::Dedup;
use super::super::state::apply;
use super::super::state::membership_change;
use super::super::types::{ClientWrite, Level, Member, MemberRole};
use super::*;
use crate::cib::Cib;
use crate::lifecycle::{Proof, Record, joined_incarnation};
use crate::terms::{CrmExit, Term};
use crate::xml::Element;

fn online(id: u32, incarnation: u64) -> Element {
    let state = Element::new("node_state").with("id", id.to_string());
    let attributes = [
        ("uname", format!("h{id}")),
        ("in_ccm", "1".into()),
        ("crmd", "1".into()),
        ("join", "member".into()),
        ("expected", "member".into()),
        ("incarnation", incarnation.to_string()),
    ];
    (attributes.iter()).fold(state, |it, (name, value)| it.with(name, value))
}

/// Returns a cluster whose nodes all vote, and have joined with incarnation 1.
fn cluster(nodes: u32) -> State {
    let member = |id| Member {
        id: NodeId(id),
        name: format!("h{id}").as_str().into(),
        addresses: Vec::new(),
        role: MemberRole::Voter,
        key: String::new(),
    };
    let mut root = Cib::empty().into_root();
    for id in 1..=nodes {
        root.child_or_new("status").push(online(id, 1));
    }
    State {
        cib: Cib::new(root),
        members: Arc::new((1..=nodes).map(|id| (NodeId(id), member(id))).collect()),
        level: Level::MAX_SUPPORTED,
        ..State::default()
    }
}

fn write(state: &mut State, write: ClientWrite) -> CrmExit {
    let (response, _) = apply(state, &mut Dedup::default(), 1, Term(1), write);
    response.outcome.exit()
}

fn commit(state: &mut State, transition: &Transition) -> CrmExit {
    let command = trusted_command(transition);
    write(state, ClientWrite::cib(Uuid::nil(), 1, command))
}

fn coordinate(state: &mut State, command: Command) -> CrmExit {
    write(
        state,
        ClientWrite::cib(Uuid::nil(), 1, command).in_term(Term(1)),
    )
}

/// The replicated state, and what the nodes and operators do outside it.
type World<T> = (State, T);

/// Returns the number of states, or the first violation.
fn explore<T: Clone + Debug>(
    start: World<T>,
    successors: impl Fn(&World<T>) -> Result<Vec<World<T>>, String>,
) -> Result<usize, String> {
    let (mut seen, mut open) = (BTreeSet::new(), vec![start]);
    while let Some(world) = open.pop() {
        let (state, outside) = &world;
        let status = state.cib.status().map(ToString::to_string);
        let key = format!("{status:?} {:?} {outside:?}", voting_members(state));
        if seen.insert(key.clone()) {
            open.extend(successors(&world).map_err(|why| format!("{why}: {key}"))?);
        }
    }
    Ok(seen.len())
}

/// Returns the world after one step.
fn after<T: Clone>(world: &World<T>, step: impl FnOnce(&mut State, &mut T)) -> World<T> {
    let (mut state, mut outside) = world.clone();
    step(&mut state, &mut outside);
    (state, outside)
}

#[derive(Debug, Clone, PartialEq)]
enum Voter {
    /// It does not leave. The flag says whether its guard has the full stop timeouts.
    Staying(bool),
    Running,
    /// It has found these voters unresponsive.
    Probed(BTreeSet<NodeId>),
    Waiting,
    Cleared,
    Down,
}

/// Voter 1 runs services, the last one may have crashed, and the others leave.
fn departures(nodes: u32, has_crash: bool, uses_log: bool) -> Result<usize, String> {
    let mut voters = vec![Voter::Running; nodes as usize];
    voters[0] = Voter::Staying(false);
    if has_crash {
        voters[nodes as usize - 1] = Voter::Down;
    }
    explore((cluster(nodes), voters), |world| {
        let (state, voters) = world;
        let down = (1..)
            .map(NodeId)
            .zip(voters)
            .filter(|(_, it)| **it == Voter::Down);
        let down: BTreeSet<NodeId> = down.map(|(id, _)| id).collect();
        if 2 * down.len() >= voters.len() {
            return match voters[0] {
                Voter::Staying(true) => Ok(Vec::new()),
                _ => Err("quorum has ended before node 1 was prepared".into()),
            };
        }
        let record = Record::read(&state.cib);
        // The voters that leave have had their shutdown approved.
        let is_awaited = record.awaited_nodes(&state.cib).contains(&("h1", false));
        let mut next = Vec::new();
        for (n, voter) in voters.iter().enumerate() {
            let node = NodeId(n as u32 + 1);
            next.push(after(world, |state, voters| {
                voters[n] = match voter {
                    Voter::Staying(true) if record.ends_quorum => {
                        commit(state, &Transition::Prepare(node));
                        return;
                    }
                    Voter::Staying(_) => Voter::Staying(record.ends_quorum),
                    Voter::Running => Voter::Probed(down.clone()),
                    Voter::Probed(down) if !uses_log && 2 * (down.len() + 1) < voters.len() => {
                        Voter::Cleared
                    }
                    Voter::Probed(unreachable) => {
                        let leave = Transition::Leave {
                            node,
                            incarnation: 1,
                            unreachable: unreachable.clone(),
                        };
                        commit(state, &leave);
                        Voter::Waiting
                    }
                    Voter::Waiting if is_awaited => Voter::Waiting,
                    Voter::Waiting => Voter::Cleared,
                    Voter::Cleared | Voter::Down => Voter::Down,
                };
            }));
        }
        Ok(next)
    })
}

#[test]
fn no_order_of_departures_ends_quorum_unprepared() {
    for (nodes, has_crash) in [(2, false), (3, false), (3, true), (4, false), (5, true)] {
        let states = departures(nodes, has_crash, true).unwrap();
        assert!(states > 5, "{nodes} nodes: {states}");
    }
    assert!(departures(3, false, false).is_err());
}

/// Node 2, the operator who fences it, and the coordinator.
#[derive(Debug, Clone, Default)]
struct Fencing {
    /// The incarnation that runs, or ran last.
    incarnation: u64,
    is_running: bool,
    /// The operator's proof, and whether the device has acted.
    operation: Option<(Proof, bool)>,
    has_ended: bool,
    /// The coordinator's writes in flight. They may be applied in any order.
    join: Option<u64>,
    settle: Option<Proof>,
}

fn operator_fencing(uses_log: bool) -> Result<usize, String> {
    let start = Fencing {
        incarnation: 1,
        is_running: true,
        ..Fencing::default()
    };
    let node = NodeId(2);
    explore((cluster(2), start), |world| {
        let (state, it) = world;
        let joined = joined_incarnation(&state.cib, node);
        let entry = state
            .cib
            .status()
            .and_then(|it| it.child_by_id("node_state", "2"));
        let is_fenced = entry.and_then(|it| it.get("expected")) == Some("down");
        if is_fenced && it.is_running && joined == Some(it.incarnation) {
            return Err("an incarnation that runs is recorded as fenced".into());
        }
        let mut next = vec![
            after(world, |_, it| {
                if it.incarnation < 3 {
                    (it.incarnation, it.is_running) = (it.incarnation + 1, true);
                }
            }),
            after(world, |state, it| match it.join.take() {
                Some(new) => drop(coordinate(state, Command::modify("status", online(2, new)))),
                None => it.join = Some(it.incarnation).filter(|new| Some(*new) > joined),
            }),
        ];
        next.push(after(world, |state, it| match &mut it.operation {
            _ if it.has_ended => {}
            None => {
                let proof = Proof {
                    node,
                    incarnation: joined,
                    delegate: "h1".into(),
                };
                it.operation = Some((proof, false));
            }
            Some((_, has_acted @ false)) => (*has_acted, it.is_running) = (true, false),
            Some((proof, true)) => {
                commit(
                    state,
                    &Transition::EndFencing("id".into(), Some(proof.clone())),
                );
                it.has_ended = true;
            }
        }));
        next.push(after(world, |state, it| {
            let Some(proof) = it.settle.take() else {
                it.settle = Record::read(&state.cib).proofs.pop_first();
                return;
            };
            let fenced = Element::new("node_state").with("id", "2");
            let mut parts = vec![Command::modify("status", fenced.with("expected", "down"))];
            if uses_log {
                parts.insert(0, Transition::Settle(proof).command());
            }
            coordinate(state, Command::transaction(parts));
        }));
        Ok(next)
    })
}

#[test]
fn proof_never_applies_to_a_later_incarnation() {
    assert!(operator_fencing(true).unwrap() > 50);
    assert!(operator_fencing(false).is_err());
}

/// Three operators each take the vote of a running node, while the last `down` of five are down.
fn concurrent_demotions(down: u32, uses_log: bool) -> Result<usize, String> {
    let has_majority = |voters: &BTreeSet<NodeId>| {
        2 * voters.iter().filter(|it| it.0 + down <= 5).count() > voters.len()
    };
    explore((cluster(5), vec![None; 3]), |world| {
        let voters = voting_members(&world.0);
        if !has_majority(&voters) {
            return Err("the running voters are no majority".into());
        }
        let step = |n: usize| {
            let (node, removal) = (NodeId(n as u32 + 1), VoteRemoval::Demote);
            after(world, |state, checked| match checked[n].take() {
                None if has_majority(&(&voters - &BTreeSet::from([node]))) => {
                    checked[n] = Some(voters.clone());
                }
                None => {}
                Some(voters) if uses_log => {
                    let transition = Transition::RemoveVote {
                        node,
                        removal,
                        voters,
                    };
                    commit(state, &transition);
                }
                Some(_) => drop(state.apply_cluster_change(&membership_change(node, removal, 0))),
            })
        };
        Ok((0..3).map(step).collect())
    })
}

#[test]
fn concurrent_demotions_never_cost_quorum() {
    for down in 0..=1 {
        assert!(concurrent_demotions(down, true).unwrap() > 20);
    }
    assert!(concurrent_demotions(1, false).is_err());
}

#[test]
fn node_that_has_rejoined_is_not_removed() {
    let mut state = cluster(3);
    let removal = Transition::RemoveVote {
        node: NodeId(3),
        removal: VoteRemoval::Remove,
        voters: voting_members(&state),
    };
    assert_eq!(commit(&mut state, &removal), CrmExit::UNSAFE);
    let left = online(3, 1).with("expected", "down");
    coordinate(&mut state, Command::modify("status", left));
    assert_eq!(commit(&mut state, &removal), CrmExit::OK);
    assert_eq!(state.members.len(), 2);
}

#[test]
fn record_is_protected_and_ends_with_the_last_return() {
    let (mut state, node) = (cluster(3), NodeId(3));
    let before = state.cib.status().cloned();
    let leave = Transition::Leave {
        node,
        incarnation: 1,
        unreachable: BTreeSet::new(),
    };
    let by_client = |command| ClientWrite::cib(Uuid::nil(), 1, command);
    assert_ne!(write(&mut state, by_client(leave.command())), CrmExit::OK);
    assert_eq!(commit(&mut state, &leave), CrmExit::OK);
    let deletion = by_client(Command::delete_xpath("//absent"));
    assert_eq!(write(&mut state, deletion), CrmExit::UNSAFE);

    let comeback = |absence| Transition::Return { node, absence };
    assert_eq!(commit(&mut state, &comeback(None)), CrmExit::UNSAFE);
    assert_eq!(commit(&mut state, &comeback(Some(1))), CrmExit::OK);
    assert_eq!(state.cib.status().cloned(), before);

    state.level = Level::OWNERSHIP;
    assert_ne!(
        commit(&mut state, &leave),
        CrmExit::OK,
        "as in earlier releases"
    );
}

#[test]
fn stored_form_of_transitions_does_not_change() {
    let proof = r#"{"node":2,"incarnation":7,"delegate":"h1"}"#;
    for json in [
        r#"{"leave":{"node":1,"incarnation":7,"unreachable":[2]}}"#.to_owned(),
        r#"{"return":{"node":1,"absence":null}}"#.into(),
        r#"{"prepare":1}"#.into(),
        r#"{"join":{"node":1,"incarnation":7,"previous":null}}"#.into(),
        r#"{"drain":[1,7]}"#.into(),
        r#"{"approve":[1,7]}"#.into(),
        r#"{"request":["id",2]}"#.into(),
        r#"{"arm":["id",null]}"#.into(),
        r#"{"withdraw":"id"}"#.into(),
        r#"{"begin_fencing":["id",{"target":2,"requester":1,"incarnation":7,"timeout_ms":9,"holds":"fencing"}]}"#
            .into(),
        format!(r#"{{"end_fencing":["id",{proof}]}}"#),
        format!(r#"{{"confirm":{proof}}}"#),
        format!(r#"{{"settle":{proof}}}"#),
        format!(r#"{{"discard":{proof}}}"#),
        r#"{"remove_vote":{"node":1,"removal":"demote","voters":[1,2]}}"#.into(),
        r#"{"remove_vote":{"node":1,"removal":"remove","voters":[1,2]}}"#.into(),
    ] {
        let transition: Transition = serde_json::from_str(&json).unwrap();
        assert_eq!(serde_json::to_string(&transition).unwrap(), json);
    }
}
