//! Actions that take a primitive from its current role and node to its next role and assigned node.
//! rules/actions §8.3

use super::super::causes::Cause;
use super::super::facts::MultipleActive;
use super::super::{NodeIdx, RscIdx};
use super::ActionScheduler;
use super::plan::{ActionFlags, Task};
use crate::terms::Role;

/// What a primitive needs in order to reach its target state.
#[derive(Clone, Copy, Debug, Default)]
struct RequiredSteps {
    need_stop: bool,
    need_promote: bool,
    may_migrate: bool,
    moving: bool,
}

impl ActionScheduler<'_> {
    pub(super) fn create_primitive(&mut self, rsc: RscIdx) {
        let facts = self.facts;
        let now = &mut self.plan.now.rscs[rsc];
        if now.next_role == Role::Unknown {
            now.next_role = if now.assigned.is_some() {
                Role::Started
            } else {
                Role::Stopped
            };
        }
        let (assigned, next_role) = (now.assigned, now.next_role);
        let current = self.plan.now.current(facts, rsc);
        self.cause = Some(Cause::Interrupted);
        for source in &facts.rscs[rsc].dangling_sources {
            let stop = self.schedule_stop_on(rsc, *source, false);
            self.plan
                .get_mut(stop)
                .flags
                .set(ActionFlags::MIGRATION_ABORT);
        }
        let mut steps = RequiredSteps::default();
        if let (Some(from), Some(to)) = (current, assigned)
            && from != to
            && next_role >= Role::Started
        {
            steps.moving = true;
            steps.may_migrate = self.may_migrate(rsc, from, to);
            steps.need_stop = true;
            self.cause = Some(Cause::Placed {
                rsc,
                from: current,
                to: assigned,
            });
        }
        self.handle_multiple_active(rsc, current, assigned, &mut steps);
        if self.plan.now.rscs[rsc].start_pending
            && let Some(to) = assigned
        {
            let start = self.find_or_create_action(rsc, Task::START, Some(to), true);
            self.plan.get_mut(start).flags.set(ActionFlags::SHOW_ALWAYS);
        }
        if !steps.moving {
            self.check_restart_in_place(rsc, current, assigned, &mut steps);
        }
        self.schedule_restart(rsc, steps.need_stop, steps.need_promote);
        let now = &self.plan.now.rscs[rsc];
        let (from, to) = (now.orig_role, now.next_role);
        self.cause = Some(
            if assigned.is_none() || from == Role::Stopped || to == Role::Stopped {
                Cause::Placed {
                    rsc,
                    from: current,
                    to: assigned.filter(|_| to != Role::Stopped),
                }
            } else {
                Cause::Role { rsc, from, to }
            },
        );
        self.schedule_role_transitions(rsc);
        self.cause = None;
        self.create_recurring(rsc);
        if steps.may_migrate
            && let (Some(from), Some(to)) = (current, assigned)
        {
            self.create_migration(rsc, from, to);
        }
    }

    /// Handles partial migrations and multiply active resources. rules/actions §8.3 steps 4, 5
    fn handle_multiple_active(
        &mut self,
        rsc: RscIdx,
        current: Option<NodeIdx>,
        assigned: Option<NodeIdx>,
        steps: &mut RequiredSteps,
    ) {
        let facts = self.facts;
        let (all, clean) = self.plan.now.active_counts(facts, rsc);
        let now = &mut self.plan.now.rscs[rsc];
        let (source, target) = (now.migration_source, now.migration_target);
        let mut multiply = false;
        let continues = source.is_some()
            && target.is_some()
            && steps.may_migrate
            && all == 2
            && source == current
            && target == assigned;
        if continues {
        } else if source.is_some() || target.is_some() {
            steps.need_stop = true;
            self.cause = Some(Cause::Interrupted);
            now.migration_source = None;
            now.migration_target = None;
            steps.may_migrate = false;
        } else {
            multiply = if facts.rscs[rsc].needs_fencing() {
                all
            } else {
                clean
            } > 1;
        }
        if multiply {
            self.cause = Some(Cause::MultiplyActive { rsc });
            match facts.rscs[rsc].multiple_active {
                MultipleActive::StopStart => steps.need_stop = true,
                MultipleActive::StopUnexpected => {
                    steps.need_stop = true;
                    now.stop_unexpected = true;
                }
                MultipleActive::StopOnly | MultipleActive::Block => {}
            }
        } else {
            now.stop_unexpected = false;
        }
    }

    /// Decides whether a resource that does not move needs a restart. rules/actions §8.3 step 7
    fn check_restart_in_place(
        &mut self,
        rsc: RscIdx,
        current: Option<NodeIdx>,
        assigned: Option<NodeIdx>,
        steps: &mut RequiredSteps,
    ) {
        let now = &self.plan.now.rscs[rsc];
        if now.failed {
            self.cause = Some(Cause::Recovery { rsc });
            if now.stop_if_failed {
                steps.need_stop = true;
            } else if now.next_role == Role::Promoted {
                steps.need_promote = true;
            }
        } else if self.is_reconnecting(rsc) {
            self.cause = Some(Cause::Interrupted);
            steps.need_stop = true;
        } else if now.blocked {
            self.cause = Some(Cause::Recovery { rsc });
            steps.need_stop = true;
        } else if now.orig_role > Role::Started
            && current.is_some()
            && let Some(to) = assigned
        {
            let start = self.find_or_create_action(rsc, Task::START, Some(to), true);
            if self.plan.get(start).required() {
                self.cause = Some(Cause::Restart { rsc });
                steps.need_stop = true;
            }
        }
    }

    /// Creates the actions that take the resource down to Stopped and back up to its current role.
    /// They are optional unless `need_stop` or `need_promote` makes them required.
    /// rules/actions §8.4
    fn schedule_restart(&mut self, rsc: RscIdx, need_stop: bool, need_promote: bool) {
        self.plan.now.rscs[rsc].restarting = true;
        let orig = self.plan.now.rscs[rsc].orig_role;
        let mut role = orig;
        while role != Role::Stopped {
            let next = next_role_toward(role, Role::Stopped);
            self.schedule_role_step(rsc, role, next, !need_stop);
            role = next;
        }
        loop {
            let now = &self.plan.now.rscs[rsc];
            if !(now.orig_role <= now.next_role && role != now.orig_role && !now.blocked) {
                break;
            }
            let next = next_role_toward(role, now.orig_role);
            let required = need_stop || (next == Role::Promoted && need_promote);
            self.schedule_role_step(rsc, role, next, !required);
            role = next;
        }
        self.plan.now.rscs[rsc].restarting = false;
    }

    fn schedule_role_transitions(&mut self, rsc: RscIdx) {
        let mut role = self.plan.now.rscs[rsc].orig_role;
        loop {
            let wanted = self.plan.now.rscs[rsc].next_role;
            if role == wanted {
                break;
            }
            let next = next_role_toward(role, wanted);
            if !self.schedule_role_step(rsc, role, next, false) {
                break;
            }
            role = next;
        }
    }
}

/// Returns the next role on the way from `from` to `to`. rules/actions §8.2
fn next_role_toward(from: Role, to: Role) -> Role {
    use Role::{Promoted, Started, Stopped, Unknown, Unpromoted};
    match (from, to) {
        (Unknown, _) => Stopped,
        (Stopped, Promoted) => Unpromoted,
        (Unpromoted, Stopped | Started) => Stopped,
        (Promoted, Stopped | Started | Unpromoted) => Unpromoted,
        (_, other) => other,
    }
}
