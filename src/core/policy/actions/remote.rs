//! Orders actions on remote and guest nodes relative to their connection resources.
//! rules/actions §11

use super::super::causes::Cause;
use super::super::{NodeIdx, RscIdx};
use super::plan::{ActIdx, ActionKey, EdgeKinds, OrderingSide, Task};
use super::{ActionScheduler, fencing};
use crate::terms::Role;

/// The state of the connection to a remote node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionState {
    /// The connection is not active yet, or is waiting to reconnect after its node was fenced.
    Unknown,
    /// The connection is active on a healthy host.
    Alive,
    /// The connection is temporarily unusable: its host is lost, it is being migrated, or it has
    /// failed and will be restarted without fencing.
    Resting,
    /// The connection has failed or lost its host, and will not be recovered.
    Failed,
    /// The connection is stopped, or will be stopped cleanly.
    Stopped,
}

impl ActionScheduler<'_> {
    /// Returns the state of a connection resource. rules/actions §11.1
    pub(super) fn connection_state(&self, rsc: RscIdx) -> ConnectionState {
        let facts = self.facts;
        let now = &self.plan.now.rscs[rsc];
        let host = self.plan.now.current(facts, rsc);
        if now.next_role == Role::Stopped || now.assigned.is_none() {
            if host.is_some_and(|host| self.plan.now.nodes[host].unclean) {
                return ConnectionState::Failed;
            }
            if !now.failed {
                return ConnectionState::Stopped;
            }
            let node = facts.node_by_name(facts.rscs[rsc].id.as_str());
            let fenced = node.is_some_and(|node| {
                let fact = &facts.nodes[node];
                fact.fenced
                    && fact
                        .attributes
                        .get("shutdown")
                        .is_none_or(|text| text == "0")
            });
            if now.next_role == Role::Stopped && facts.rscs[rsc].reconnect_interval_ms > 0 && fenced
            {
                return ConnectionState::Unknown;
            }
            return ConnectionState::Failed;
        }
        let Some(host) = host else {
            return ConnectionState::Unknown;
        };
        if !self.plan.now.clean(host)
            || self.is_reconnecting(rsc)
            || now.failed && !facts.options.fencing_enabled
        {
            return ConnectionState::Resting;
        }
        if facts.rscs[rsc].active.len() > 1
            && now.migration_source.is_some()
            && now.migration_target.is_some()
        {
            return ConnectionState::Resting;
        }
        ConnectionState::Alive
    }

    /// Whether this is a connection that must restart because its migration was interrupted.
    /// rules/input §24.1
    pub(super) fn is_reconnecting(&self, rsc: RscIdx) -> bool {
        let flags = &self.facts.rscs[rsc].flags;
        flags.connection && flags.stop_required && !flags.failed
    }

    /// Orders all actions on remote and guest nodes relative to their connections.
    /// rules/actions §11.2
    pub(super) fn order_remote(&mut self) {
        let facts = self.facts;
        if !facts.nodes.iter().any(|node| node.pacemaker_remote) {
            return;
        }
        for idx in self.plan.newest_first() {
            let action = self.plan.get(idx);
            let Some(rsc) = action.rsc else { continue };
            if facts.rscs[rsc].flags.connection && action.task == Task::CLEAR {
                self.order(
                    OrderingSide::action(idx),
                    OrderingSide::task(rsc, Task::START),
                    EdgeKinds::ORD,
                );
                continue;
            }
            let Some(node) = action.node else { continue };
            let Some(connection) = facts.nodes[node]
                .connection
                .filter(|_| facts.nodes[node].pacemaker_remote)
            else {
                continue;
            };
            if action.pseudo() {
                continue;
            }
            if action.task == Task::START {
                self.order_stops_after_connection(rsc, node, connection);
            }
            match facts.rscs[connection].launcher {
                Some(launcher) => self.order_on_guest(idx, node, connection, launcher),
                None => self.order_on_remote(idx, node, connection),
            }
        }
    }

    /// Keeps a resource that moves to a remote node running until the connection has started.
    fn order_stops_after_connection(&mut self, rsc: RscIdx, to: NodeIdx, connection: RscIdx) {
        let actions = |rsc, task| self.plan.with_key(rsc, ActionKey::non_recurring(task));
        let (local, elsewhere): (Vec<ActIdx>, Vec<ActIdx>) = (actions(rsc, Task::STOP).into_iter())
            .filter(|stop| self.plan.get(*stop).node.is_some())
            .partition(|stop| self.plan.get(*stop).node == Some(to));
        // A migration that waits for one stop of a resource waits for all of them.
        if !local.is_empty() && !actions(connection, Task::MIGRATE_TO).is_empty() {
            return;
        }
        for stop in elsewhere {
            self.order(
                OrderingSide::task(connection, Task::START),
                OrderingSide::action(stop),
                EdgeKinds::ORD,
            );
        }
    }

    fn order_after_start(&mut self, rsc: RscIdx, idx: ActIdx, kinds: EdgeKinds) {
        let kinds = EdgeKinds::GUEST_OK | EdgeKinds::FIRST_GATES | kinds;
        self.order(
            OrderingSide::task(rsc, Task::START),
            OrderingSide::action(idx),
            kinds,
        );
    }

    fn order_before_stop(&mut self, rsc: RscIdx, idx: ActIdx, kinds: EdgeKinds) {
        self.order(
            OrderingSide::action(idx),
            OrderingSide::task(rsc, Task::STOP),
            EdgeKinds::GUEST_OK | kinds,
        );
    }

    /// Returns the task to use for ordering (a migration is treated as a stop) and whether the
    /// action recurs.
    fn ordering_task(&self, idx: ActIdx) -> (Task, bool) {
        let action = self.plan.get(idx);
        let task = match action.task {
            Task::MIGRATE_TO | Task::MIGRATE_FROM => Task::STOP,
            other => other,
        };
        let recurring = action.meta.get("interval").is_some_and(|text| text != "0");
        (task, recurring)
    }

    fn order_on_remote(&mut self, idx: ActIdx, node: NodeIdx, connection: RscIdx) {
        let state = self.connection_state(connection);
        let (task, recurring) = self.ordering_task(idx);
        match task {
            Task::START | Task::PROMOTE => {
                let kinds = if state == ConnectionState::Failed {
                    EdgeKinds::FIRST_PULLS
                } else {
                    EdgeKinds::NONE
                };
                self.order_after_start(connection, idx, kinds);
            }
            Task::STOP => match state {
                ConnectionState::Alive => {
                    self.order_before_stop(connection, idx, EdgeKinds::THEN_PULLS)
                }
                ConnectionState::Failed => {
                    let reason = "resources are active but connection is unrecoverable";
                    fencing::request_fencing(
                        &mut self.plan,
                        self.facts,
                        node,
                        reason,
                        false,
                        || Cause::Recovery { rsc: connection },
                    );
                }
                _ if self.plan.now.rscs[connection].next_role == Role::Stopped => {
                    self.order_before_stop(connection, idx, EdgeKinds::THEN_PULLS);
                }
                _ => self.order_after_start(connection, idx, EdgeKinds::NONE),
            },
            Task::DEMOTE => {
                if matches!(state, ConnectionState::Resting | ConnectionState::Unknown) {
                    self.order_after_start(connection, idx, EdgeKinds::NONE);
                }
            }
            _ if recurring => self.order_after_start(connection, idx, EdgeKinds::FIRST_PULLS),
            _ => {
                if task == Task::MONITOR && state == ConnectionState::Failed {
                    let reason = "resources are in unknown state and connection is unrecoverable";
                    fencing::request_fencing(
                        &mut self.plan,
                        self.facts,
                        node,
                        reason,
                        false,
                        || Cause::Recovery { rsc: connection },
                    );
                }
                let current = self.plan.now.current(self.facts, connection);
                if state == ConnectionState::Stopped && current.is_some() {
                    self.order_before_stop(connection, idx, EdgeKinds::FIRST_GATES);
                } else {
                    self.order_after_start(connection, idx, EdgeKinds::NONE);
                }
            }
        }
    }

    fn order_on_guest(&mut self, idx: ActIdx, node: NodeIdx, connection: RscIdx, launcher: RscIdx) {
        let failed = self.plan.now.rscs[launcher].failed;
        if failed {
            fencing::request_fencing(
                &mut self.plan,
                self.facts,
                node,
                "container failed",
                false,
                || Cause::Recovery { rsc: launcher },
            );
        }
        let (task, recurring) = self.ordering_task(idx);
        match task {
            Task::START | Task::PROMOTE => {
                self.order_after_start(launcher, idx, EdgeKinds::FIRST_PULLS);
                self.order_after_start(connection, idx, EdgeKinds::NONE);
            }
            Task::STOP | Task::DEMOTE => {
                if !failed {
                    self.order_before_stop(connection, idx, EdgeKinds::NONE);
                }
            }
            _ if recurring => {
                if task != Task::CANCEL {
                    self.order_after_start(connection, idx, EdgeKinds::FIRST_PULLS);
                }
            }
            _ => self.order_after_start(connection, idx, EdgeKinds::NONE),
        }
    }
}
