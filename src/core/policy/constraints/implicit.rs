//! Implicit constraints: for example, a group starts in order, an instance starts before it is
//! promoted, and a guest node is colocated with its container (rules/placement §8;
//! rules/actions §8.1, §9).

use super::colocation::internal;
use super::ordering::{EdgeKinds, OrderItem};
use super::{ConstraintReader, ImplicitBan};
use crate::policy::facts::options::PlacementStrategy;
use crate::policy::facts::{Replica, Requires, ResourceKind};
use crate::policy::index::RscIdx;
use crate::policy::task::Task;
use crate::terms::{Role, Score};

const ORD: EdgeKinds = EdgeKinds::ORD;
const PULLS: EdgeKinds = EdgeKinds::FIRST_PULLS;
const GATES: EdgeKinds = EdgeKinds::FIRST_GATES;
const SHOWS_FIRST: EdgeKinds = EdgeKinds::THEN_SHOWS_FIRST;
const SHOWS_THEN: EdgeKinds = EdgeKinds::FIRST_SHOWS_THEN;

/// Adds all implicit constraints of a resource and its descendants.
pub(super) fn add_for_resource(reader: &mut ConstraintReader<'_>, rsc: RscIdx) {
    match &reader.facts.rscs[rsc].kind {
        ResourceKind::Primitive => add_for_primitive(reader, rsc),
        ResourceKind::Group(_) => add_for_group(reader, rsc),
        ResourceKind::Clone(_) => add_for_clone(reader, rsc),
        ResourceKind::Bundle(_) => add_for_bundle(reader, rsc),
    }
}

impl ConstraintReader<'_> {
    fn order_pair(
        &mut self,
        first: RscIdx,
        first_task: Task,
        then: RscIdx,
        then_task: Task,
        kinds: EdgeKinds,
    ) {
        self.order(None, (first, first_task), (then, then_task), kinds);
    }
}

// Adds the implicit orderings, colocations and bans of a primitive. rules/actions §8.1,
// rules/placement §8
fn add_for_primitive(reader: &mut ConstraintReader<'_>, rsc: RscIdx) {
    let facts = reader.facts;
    let resource = &facts.rscs[rsc];
    if !resource.flags.managed || reader.frozen.contains(&rsc) {
        return;
    }
    reader.order_pair(
        rsc,
        Task::STOP,
        rsc,
        Task::START,
        ORD | PULLS | EdgeKinds::RESTART_STOP,
    );
    let top = facts.top_of(rsc);
    if facts.rscs[top].flags.promotable || resource.role == Role::Promoted {
        reader.order_pair(
            rsc,
            Task::DEMOTE,
            rsc,
            Task::STOP,
            EdgeKinds::PROMOTED_THEN_PULLS,
        );
        reader.order_pair(rsc, Task::START, rsc, Task::PROMOTE, GATES);
    }
    reader.order_pair(
        rsc,
        Task::LRM_DELETE,
        rsc,
        Task::MONITOR,
        EdgeKinds::SAME_NODE | EdgeKinds::THEN_CANCELS,
    );
    if resource.requires == Requires::Unfencing && !resource.flags.fence_device && facts.unfencing {
        reader.out.orderings.push(OrderItem::Unfencing(rsc));
    }
    let strategy = facts.options.placement_strategy;
    if !resource.utilization.is_empty() && strategy != PlacementStrategy::Default {
        reader.out.orderings.push(OrderItem::Load(rsc));
    }
    if let Some(launcher) = resource.launcher {
        add_for_launched(reader, rsc, launcher);
    }
    if resource.flags.connection || resource.flags.fence_device {
        reader.out.implicit_bans.push(ImplicitBan::NotOnRemote(rsc));
    }
}

// Adds the implicit constraints between a resource and the container that it runs in.
// rules/actions §8.1 rule 6, rules/placement §8 point 1
fn add_for_launched(reader: &mut ConstraintReader<'_>, rsc: RscIdx, launcher: RscIdx) {
    let facts = reader.facts;
    let resource = &facts.rscs[rsc];
    if resource.flags.connection {
        reader.order_pair(launcher, Task::MONITOR, rsc, Task::STOP, ORD);
        if !resource.flags.nesting_allowed {
            reader
                .out
                .implicit_bans
                .push(ImplicitBan::NotOnRemote(launcher));
        }
    } else {
        let is_connection = |at: &RscIdx| facts.rscs[*at].flags.connection;
        let host_connection = Some(launcher).filter(is_connection).or_else(|| {
            facts.rscs[launcher]
                .launched
                .iter()
                .copied()
                .find(is_connection)
        });
        if let Some(connection) = host_connection {
            reader
                .out
                .implicit_bans
                .push(ImplicitBan::OnlyOn { rsc, connection });
            return;
        }
    }
    reader.order_pair(launcher, Task::START, rsc, Task::START, PULLS | GATES);
    reader.order_pair(rsc, Task::STOP, launcher, Task::STOP, EdgeKinds::THEN_PULLS);
    let score = if resource.flags.nesting_allowed {
        Score::new(10_000)
    } else {
        Score::INFINITY
    };
    reader.implied_colocation(internal::WITH_CONTAINER, rsc, launcher, score, true);
}

// Adds the implicit constraints between a group and its members. rules/actions §9.2
fn add_for_group(reader: &mut ConstraintReader<'_>, rsc: RscIdx) {
    let facts = reader.facts;
    let group = *facts.rscs[rsc].group().expect("the resource is a group");
    let promotable = facts.rscs[facts.top_of(rsc)].flags.promotable;
    reader.order_pair(rsc, Task::STOP, rsc, Task::STOPPED, GATES);
    reader.order_pair(rsc, Task::STOPPED, rsc, Task::START, ORD);
    reader.order_pair(rsc, Task::START, rsc, Task::RUNNING, GATES);
    let mut previous: Option<RscIdx> = None;
    let mut last_active: Option<RscIdx> = None;
    for &member in &facts.rscs[rsc].children {
        add_for_resource(reader, member);
        let resource = &facts.rscs[member];
        if let Some(previous) = previous.filter(|_| group.colocated) {
            let (id, critical) = (internal::GROUP_MEMBERS, resource.flags.critical);
            reader.implied_colocation(id, member, previous, Score::INFINITY, critical);
        }
        let first = previous.is_none();
        let (down, post) = if group.ordered && first {
            (SHOWS_FIRST | ORD, PULLS)
        } else {
            (SHOWS_FIRST, SHOWS_THEN)
        };
        if promotable {
            reader.order_pair(rsc, Task::DEMOTE, member, Task::DEMOTE, down);
            reader.order_pair(member, Task::DEMOTE, rsc, Task::DEMOTED, post);
            reader.order_pair(
                member,
                Task::PROMOTE,
                rsc,
                Task::PROMOTED,
                GATES | PULLS | SHOWS_THEN,
            );
            reader.order_pair(rsc, Task::PROMOTE, member, Task::PROMOTE, SHOWS_FIRST);
        }
        reader.order_pair(rsc, Task::STOP, member, Task::STOP, down);
        reader.order_pair(member, Task::STOP, rsc, Task::STOPPED, post);
        reader.order_pair(rsc, Task::START, member, Task::START, SHOWS_FIRST);
        reader.order_pair(
            member,
            Task::START,
            rsc,
            Task::RUNNING,
            GATES | PULLS | SHOWS_THEN,
        );
        match previous {
            _ if !group.ordered => {
                let kinds = PULLS | GATES | SHOWS_FIRST;
                reader.order_pair(rsc, Task::START, member, Task::START, kinds);
                if promotable {
                    reader.order_pair(rsc, Task::PROMOTE, member, Task::PROMOTE, kinds);
                }
            }
            None => {}
            Some(previous) => {
                reader.order_pair(previous, Task::START, member, Task::START, PULLS | GATES);
                reader.order_pair(
                    member,
                    Task::STOP,
                    previous,
                    Task::STOP,
                    ORD | EdgeKinds::RESTART_STOP,
                );
                if !resource.active.is_empty() && facts.rscs[previous].active.is_empty() {
                    reader.order_pair(
                        member,
                        Task::STOP,
                        previous,
                        Task::START,
                        EdgeKinds::THEN_PULLS | GATES,
                    );
                }
                if promotable {
                    reader.order_pair(
                        previous,
                        Task::PROMOTE,
                        member,
                        Task::PROMOTE,
                        PULLS | GATES,
                    );
                    reader.order_pair(member, Task::DEMOTE, previous, Task::DEMOTE, ORD);
                }
            }
        }
        if !resource.active.is_empty() {
            if let (true, Some(previous), Some(last)) = (group.ordered, previous, last_active)
                && facts.rscs[previous].active.is_empty()
            {
                reader.order_pair(member, Task::STOP, last, Task::STOP, ORD);
            }
            last_active = Some(member);
        }
        previous = Some(member);
    }
}

// Adds the implicit orderings between a clone and its instances. rules/actions §9.4
fn add_for_clone(reader: &mut ConstraintReader<'_>, rsc: RscIdx) {
    let facts = reader.facts;
    let ordered = facts.rscs[rsc]
        .clone_facts()
        .is_some_and(|clone| clone.ordered);
    let promotable = facts.rscs[rsc].flags.promotable;
    reader.order_pair(rsc, Task::STOPPED, rsc, Task::START, ORD);
    reader.order_pair(rsc, Task::START, rsc, Task::RUNNING, GATES);
    reader.order_pair(rsc, Task::STOP, rsc, Task::STOPPED, GATES);
    if promotable {
        reader.order_pair(rsc, Task::DEMOTED, rsc, Task::STOP, ORD);
        reader.order_pair(rsc, Task::RUNNING, rsc, Task::PROMOTE, GATES);
    }
    let instances = &facts.rscs[rsc].children;
    for (at, &instance) in instances.iter().enumerate() {
        add_for_resource(reader, instance);
        reader.order_pair(rsc, Task::START, instance, Task::START, GATES | SHOWS_FIRST);
        reader.order_pair(instance, Task::START, rsc, Task::RUNNING, SHOWS_THEN);
        reader.order_pair(rsc, Task::STOP, instance, Task::STOP, SHOWS_FIRST);
        reader.order_pair(instance, Task::STOP, rsc, Task::STOPPED, SHOWS_THEN);
        if ordered {
            for &later in &instances[at + 1..] {
                reader.order_pair(instance, Task::START, later, Task::START, ORD);
                reader.order_pair(later, Task::STOP, instance, Task::STOP, ORD);
            }
        }
    }
    if promotable {
        add_promotion_orderings(reader, rsc);
        let mut last: Option<RscIdx> = None;
        for &instance in instances {
            reader.order_pair(instance, Task::DEMOTE, instance, Task::PROMOTE, ORD);
            reader.order_pair(rsc, Task::PROMOTE, instance, Task::PROMOTE, ORD);
            reader.order_pair(instance, Task::PROMOTE, rsc, Task::PROMOTED, ORD);
            if let Some(last) = last.filter(|_| ordered) {
                reader.order_pair(last, Task::PROMOTE, instance, Task::PROMOTE, ORD);
            }
            reader.order_pair(rsc, Task::DEMOTE, instance, Task::DEMOTE, SHOWS_FIRST);
            reader.order_pair(instance, Task::DEMOTE, rsc, Task::DEMOTED, SHOWS_THEN);
            if let Some(last) = last.filter(|_| ordered) {
                reader.order_pair(instance, Task::DEMOTE, last, Task::DEMOTE, ORD);
            }
            last = Some(instance);
        }
    }
}

/// Adds the seven orderings common to a promotable clone and its bundle. // rules/actions §9.5
fn add_promotion_orderings(reader: &mut ConstraintReader<'_>, rsc: RscIdx) {
    reader.order_pair(rsc, Task::STOPPED, rsc, Task::START, ORD);
    reader.order_pair(rsc, Task::STOPPED, rsc, Task::PROMOTE, ORD);
    reader.order_pair(rsc, Task::DEMOTED, rsc, Task::STOP, ORD);
    reader.order_pair(rsc, Task::DEMOTED, rsc, Task::START, ORD);
    reader.order_pair(rsc, Task::DEMOTED, rsc, Task::PROMOTE, ORD);
    reader.order_pair(rsc, Task::RUNNING, rsc, Task::PROMOTE, ORD);
    reader.order_pair(rsc, Task::DEMOTE, rsc, Task::DEMOTED, ORD);
}

// Adds the implicit constraints between a bundle, its replicas and its clone. rules/actions §9.6
fn add_for_bundle(reader: &mut ConstraintReader<'_>, rsc: RscIdx) {
    let facts = reader.facts;
    let bundle = facts.rscs[rsc].bundle().expect("the resource is a bundle");
    for replica in &bundle.replicas {
        add_for_replica(reader, rsc, replica);
    }
    let Some(inner) = bundle.clone else { return };
    reader.order_pair(rsc, Task::START, inner, Task::START, SHOWS_FIRST);
    reader.order_pair(inner, Task::RUNNING, rsc, Task::RUNNING, SHOWS_THEN);
    reader.order_pair(rsc, Task::STOP, inner, Task::STOP, SHOWS_FIRST);
    reader.order_pair(inner, Task::STOPPED, rsc, Task::STOPPED, SHOWS_THEN);
    add_for_clone(reader, inner);
    if facts.rscs[inner].flags.promotable {
        add_promotion_orderings(reader, rsc);
        reader.order_pair(rsc, Task::DEMOTE, inner, Task::DEMOTE, SHOWS_FIRST);
        reader.order_pair(inner, Task::DEMOTED, rsc, Task::DEMOTED, SHOWS_THEN);
        reader.order_pair(rsc, Task::PROMOTE, inner, Task::PROMOTE, SHOWS_FIRST);
        reader.order_pair(inner, Task::PROMOTED, rsc, Task::PROMOTED, SHOWS_THEN);
    }
}

fn add_for_replica(reader: &mut ConstraintReader<'_>, rsc: RscIdx, replica: &Replica) {
    let container = replica.container;
    add_for_resource(reader, container);
    reader.order_pair(
        rsc,
        Task::START,
        container,
        Task::START,
        GATES | SHOWS_FIRST,
    );
    if let Some(child) = replica.child {
        reader.order_pair(rsc, Task::STOP, child, Task::STOP, SHOWS_FIRST);
    }
    reader.order_pair(rsc, Task::STOP, container, Task::STOP, SHOWS_FIRST);
    reader.order_pair(container, Task::START, rsc, Task::RUNNING, SHOWS_THEN);
    reader.order_pair(container, Task::STOP, rsc, Task::STOPPED, SHOWS_THEN);
    if let Some(ip) = replica.ip {
        add_for_resource(reader, ip);
        reader.order_pair(
            ip,
            Task::START,
            container,
            Task::START,
            GATES | EdgeKinds::GUEST_OK,
        );
        reader.order_pair(
            container,
            Task::STOP,
            ip,
            Task::STOP,
            EdgeKinds::THEN_PULLS | EdgeKinds::GUEST_OK,
        );
        let (id, score) = (internal::IP_WITH_CONTAINER, Score::INFINITY);
        reader.implied_colocation(id, ip, container, score, true);
    }
    if let Some(connection) = replica.connection {
        add_for_resource(reader, connection);
    }
}
