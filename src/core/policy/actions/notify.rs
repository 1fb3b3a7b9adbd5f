//! Clone notifications: instances are notified before and after the actions of any instance.
//! rules/actions §16
//!
//! The pseudo-actions (pre, confirmed-pre, post, confirmed-post) are created up front; the
//! recipients and the notification data are determined only when the graph is built.

use std::cell::OnceCell;
use std::sync::{Arc, LazyLock};

use super::super::facts::Facts;
use super::super::nvtable::Str;
use super::super::{NodeIdx, NvTable, RscIdx};
use super::ActionScheduler;
use super::plan::{ActIdx, ActionFlags, ActionKey, EdgeKinds, NotifyPhase, Plan, Task};
use super::request;
use crate::terms::Role;

/// The notification pseudo-actions for one task of one clone.
#[derive(Clone, Copy, Debug)]
pub struct NotifyPseudoActions {
    task: Task,
    pre: Option<(ActIdx, ActIdx)>,
    post: (ActIdx, ActIdx),
}

/// Creates the notification pseudo-actions around `action` and its completion `done`.
/// rules/actions §16.1
pub(super) fn create_pseudo_actions(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    task: Task,
    action: ActIdx,
    done: ActIdx,
) {
    let pre = create_pseudo_action(plan, facts, rsc, NotifyPhase::Pre, task, task, action, true);
    let pre_done = create_pseudo_action(
        plan,
        facts,
        rsc,
        NotifyPhase::ConfirmedPre,
        task,
        task,
        action,
        true,
    );
    plan.relate(pre, pre_done, EdgeKinds::ORD);
    plan.relate(pre_done, action, EdgeKinds::ORD);
    let post = create_post_pseudo_actions(plan, facts, rsc, task, action, done);
    plan.relate(pre_done, post.0, EdgeKinds::ORD);
    plan.notify.push((
        rsc,
        NotifyPseudoActions {
            task,
            pre: Some((pre, pre_done)),
            post,
        },
    ));
}

fn create_post_pseudo_actions(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    task: Task,
    action: ActIdx,
    done: ActIdx,
) -> (ActIdx, ActIdx) {
    let runnable = plan.get(done).runnable();
    let reported = plan.get(done).task;
    let post = create_pseudo_action(
        plan,
        facts,
        rsc,
        NotifyPhase::Post,
        reported,
        task,
        action,
        runnable,
    );
    let post_done = create_pseudo_action(
        plan,
        facts,
        rsc,
        NotifyPhase::ConfirmedPost,
        reported,
        task,
        action,
        runnable,
    );
    for idx in [post, post_done] {
        plan.get_mut(idx).priority = 1_000_000;
    }
    plan.relate(done, post, EdgeKinds::FIRST_PULLS);
    plan.relate(post, post_done, EdgeKinds::FIRST_PULLS);
    (post, post_done)
}

/// Meta attribute names of a notification pseudo-action. Shared, because each clone with
/// notifications has eight such actions.
static NOTIFY_META_NAMES: LazyLock<[Str; 4]> = LazyLock::new(|| {
    [
        "notify_key_type",
        "notify_key_operation",
        "notify_type",
        "notify_operation",
    ]
    .map(Str::from)
});

/// Returns the phase name used in keys and attributes, as a shared string.
fn phase_name(phase: NotifyPhase) -> Str {
    static ALL: LazyLock<[Str; 4]> = LazyLock::new(|| {
        use NotifyPhase::{ConfirmedPost, ConfirmedPre, Post, Pre};
        [Pre, ConfirmedPre, Post, ConfirmedPost].map(|phase| phase.text().into())
    });
    Str::clone(&ALL[phase as usize])
}

#[expect(
    clippy::too_many_arguments,
    reason = "each argument is one column of the table in the spec"
)]
fn create_pseudo_action(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    phase: NotifyPhase,
    reported: Task,
    operation: Task,
    related: ActIdx,
    runnable: bool,
) -> ActIdx {
    let task = match phase {
        NotifyPhase::Pre | NotifyPhase::Post => Task::NOTIFY,
        NotifyPhase::ConfirmedPre | NotifyPhase::ConfirmedPost => Task::NOTIFIED,
    };
    let optional = !plan.get(related).required();
    let idx = request::pseudo_action(
        plan,
        facts,
        rsc,
        ActionKey::Notify(phase, reported),
        task,
        optional,
        runnable,
    );
    let (reported, operation) = (
        Arc::clone(plan.name(reported)),
        Arc::clone(plan.name(operation)),
    );
    let action = plan.get_mut(idx);
    action.flags.set_to(ActionFlags::RUNNABLE, runnable);
    let plain = match phase {
        NotifyPhase::Pre | NotifyPhase::ConfirmedPre => NotifyPhase::Pre,
        NotifyPhase::Post | NotifyPhase::ConfirmedPost => NotifyPhase::Post,
    };
    let [key_type, key_operation, kind, lists] = &*NOTIFY_META_NAMES;
    action.meta.set_all([
        (Str::clone(key_type), phase_name(phase)),
        (Str::clone(key_operation), reported),
        (Str::clone(kind), phase_name(plain)),
        (Str::clone(lists), operation),
    ]);
    idx
}

/// Orders the confirmed post-notification of `before` ahead of the pre-notification of `after`.
pub(super) fn order_notifications(plan: &mut Plan, rsc: RscIdx, before: Task, after: Task) {
    let of = |task: Task| {
        plan.notify
            .iter()
            .find(|(owner, pseudo_actions)| *owner == rsc && pseudo_actions.task == task)
    };
    let (Some((_, before)), Some((_, after))) = (of(before), of(after)) else {
        return;
    };
    if let (done, Some((pre, _))) = (before.post.1, after.pre) {
        plan.relate(done, pre, EdgeKinds::ORD);
    }
}

impl ActionScheduler<'_> {
    /// Notifies the other instances of a stop that is implied by fencing. rules/actions §16.5
    pub(super) fn notify_after_fencing(
        &mut self,
        rsc: RscIdx,
        stop: ActIdx,
        fencing: ActIdx,
        target: NodeIdx,
    ) {
        let (plan, facts) = (&mut self.plan, self.facts);
        let post = create_post_pseudo_actions(plan, facts, rsc, Task::STOP, stop, fencing);
        let mut data = NvTable::new();
        data.set("notify_stop_resource", facts.rscs[rsc].id.as_str());
        data.set("notify_stop_uname", facts.nodes[target].name.as_str());
        let pseudo_actions = NotifyPseudoActions {
            task: Task::STOP,
            pre: None,
            post,
        };
        let notify_data = NotifyData::with_attributes(facts, data);
        for leaf in plan.now.leaves(facts.top_of(rsc)) {
            create_notifications(plan, facts, leaf, &pseudo_actions, &notify_data, true);
        }
    }
}

/// Creates a clone's notify actions and their data when the graph is built. rules/actions §16.2
pub(in super::super) fn create_clone_notifications(
    plan: &mut Plan,
    facts: &Facts,
    allowed: &[NodeIdx],
    clone: RscIdx,
) {
    let leaves = plan.now.leaves(clone);
    let notify_data = collect_notify_data(plan, facts, allowed, clone, &leaves);
    for task in NOTIFIED_TASKS {
        let found = plan
            .notify
            .iter()
            .find(|(owner, pseudo_actions)| *owner == clone && pseudo_actions.task == task);
        let Some((_, pseudo_actions)) = found.cloned() else {
            continue;
        };
        let any = notify_data
            .scheduled_tasks()
            .any(|activity| activity == task);
        if any {
            let (pre, post) = (pseudo_actions.pre, pseudo_actions.post);
            for idx in pre
                .into_iter()
                .flat_map(|(one, two)| [one, two])
                .chain([post.0, post.1])
            {
                plan.get_mut(idx).flags.clear(ActionFlags::OPTIONAL);
            }
        }
        for leaf in &leaves {
            create_notifications(plan, facts, *leaf, &pseudo_actions, &notify_data, any);
        }
    }
}

type InstanceNodes = Vec<(RscIdx, NodeIdx)>;

/// Notification data, identical for all instances. Formatted lazily, when first needed.
struct NotifyData<'a> {
    facts: &'a Facts,
    lists: NotifyLists,
    attributes: OnceCell<NvTable>,
}

/// A clone's scheduled actions and current roles, by instance and node.
#[derive(Default)]
struct NotifyLists {
    tasks: [InstanceNodes; 4],
    active: InstanceNodes,
    unpromoted: InstanceNodes,
    promoted: InstanceNodes,
    inactive: Vec<RscIdx>,
    available: Vec<NodeIdx>,
    hosts: Option<Vec<NodeIdx>>,
}

const NOTIFIED_TASKS: [Task; 4] = [Task::START, Task::STOP, Task::PROMOTE, Task::DEMOTE];

impl<'a> NotifyData<'a> {
    fn with_attributes(facts: &'a Facts, attributes: NvTable) -> Self {
        NotifyData {
            facts,
            lists: NotifyLists::default(),
            attributes: OnceCell::from(attributes),
        }
    }

    fn attributes(&self) -> &NvTable {
        self.attributes
            .get_or_init(|| self.lists.format_attributes(self.facts))
    }

    /// Returns the tasks that have at least one scheduled action.
    fn scheduled_tasks(&self) -> impl Iterator<Item = Task> {
        let with = NOTIFIED_TASKS.into_iter().zip(&self.lists.tasks);
        with.filter(|(_, entries)| !entries.is_empty())
            .map(|(task, _)| task)
    }
}

fn collect_notify_data<'a>(
    plan: &Plan,
    facts: &'a Facts,
    allowed: &[NodeIdx],
    clone: RscIdx,
    leaves: &[RscIdx],
) -> NotifyData<'a> {
    let mut lists = NotifyLists {
        available: allowed.to_vec(),
        ..NotifyLists::default()
    };
    for leaf in leaves {
        let active = facts.rscs[*leaf].active.first();
        match (plan.now.rscs[*leaf].orig_role, active) {
            (Role::Started, Some(node)) => lists.active.push((*leaf, *node)),
            (Role::Unpromoted, Some(node)) => {
                lists.unpromoted.push((*leaf, *node));
                lists.active.push((*leaf, *node));
            }
            (Role::Promoted, Some(node)) => {
                lists.promoted.push((*leaf, *node));
                lists.active.push((*leaf, *node));
            }
            (Role::Stopped, _) => lists.inactive.push(*leaf),
            _ => {}
        }
        for idx in plan.actions_of(*leaf) {
            let action = plan.get(*idx);
            let Some(node) = action.node else { continue };
            let Some(at) = NOTIFIED_TASKS.iter().position(|task| *task == action.task) else {
                continue;
            };
            let lost_stop = action.task == Task::STOP && plan.now.nodes[node].unclean;
            if action.required() && (action.runnable() || lost_stop) {
                lists.tasks[at].push((*leaf, node));
            }
        }
    }
    if facts.rscs[clone]
        .meta
        .get("container-attribute-target")
        .is_some_and(|on| on.eq_ignore_ascii_case("host"))
    {
        let host = |node: &NodeIdx| {
            facts
                .host_container(*node)
                .and_then(|container| plan.now.current(facts, container))
                .unwrap_or(*node)
        };
        lists.hosts = Some(facts.node_order.iter().map(host).collect());
    }
    NotifyData {
        facts,
        lists,
        attributes: OnceCell::new(),
    }
}

impl NotifyLists {
    fn format_attributes(&self, facts: &Facts) -> NvTable {
        let mut data = NvTable::new();
        let id = |rsc: RscIdx| facts.rscs[rsc].id.as_str();
        let mut both = |name: &str, entries: &InstanceNodes| {
            let mut entries = entries.clone();
            entries.sort_by(|(rsc_a, a), (rsc_b, b)| {
                let nodes = || facts.nodes[*a].id.cmp(&facts.nodes[*b].id);
                id(*rsc_a).cmp(id(*rsc_b)).then_with(nodes)
            });
            entries.dedup_by(|later, kept| id(later.0) == id(kept.0));
            data.set(
                format!("notify_{name}_resource"),
                join_names(entries.iter().map(|(rsc, _)| id(*rsc))),
            );
            let names = entries
                .iter()
                .map(|(_, node)| facts.nodes[*node].name.as_str());
            data.set(format!("notify_{name}_uname"), join_names(names));
        };
        for (name, entries) in ["start", "stop", "promote", "demote"]
            .into_iter()
            .zip(&self.tasks)
        {
            both(name, entries);
        }
        both("active", &self.active);
        both("unpromoted", &self.unpromoted);
        both("slave", &self.unpromoted);
        both("promoted", &self.promoted);
        both("master", &self.promoted);
        let mut inactive: Vec<&str> = self.inactive.iter().map(|rsc| id(*rsc)).collect();
        inactive.sort_unstable();
        inactive.dedup();
        data.set("notify_inactive_resource", join_names(inactive.into_iter()));
        let name = |node: &NodeIdx| facts.nodes[*node].name.as_str();
        data.set(
            "notify_available_uname",
            join_names(self.available.iter().map(name)),
        );
        data.set(
            "notify_all_uname",
            join_names(facts.node_order.iter().map(name)),
        );
        if let Some(hosts) = &self.hosts {
            data.set("notify_all_hosts", join_names(hosts.iter().map(name)));
        }
        data
    }
}

fn join_names<'a>(attributes: impl Iterator<Item = &'a str>) -> String {
    let text = attributes.collect::<Vec<_>>().join(" ");
    if text.is_empty() {
        " ".to_owned()
    } else {
        text
    }
}

/// Creates the notifications for one primitive. rules/actions §16.3
fn create_notifications(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    pseudo_actions: &NotifyPseudoActions,
    notify_data: &NotifyData<'_>,
    any: bool,
) {
    for at in 0..plan.actions_of(rsc).len() {
        let idx = plan.actions_of(rsc)[at];
        let action = plan.get_mut(idx);
        let is_notified_task = matches!(
            action.task,
            Task::START | Task::STOP | Task::PROMOTE | Task::DEMOTE
        );
        if is_notified_task && action.required() && action.node.is_some() {
            action.meta.overwrite(notify_data.attributes());
        }
    }
    let task = pseudo_actions.task;
    if task != Task::STOP && !any {
        return;
    }
    let (orig, next) = (plan.now.rscs[rsc].orig_role, plan.now.rscs[rsc].next_role);
    if matches!(task, Task::STOP | Task::DEMOTE) && orig != Role::Stopped {
        let stop = plan.newest(rsc, Task::STOP, None);
        for node in &facts.rscs[rsc].active {
            let node_state = &plan.now.nodes[*node];
            let implied = stop.is_some_and(|stop| plan.get(stop).pseudo())
                && (node_state.unclean || node_state.remote_reset);
            if implied {
                continue;
            }
            if let Some(pre) = pseudo_actions.pre {
                create_notify_action(
                    plan,
                    facts,
                    rsc,
                    *node,
                    NotifyPhase::Pre,
                    task,
                    pre,
                    notify_data,
                );
            }
            if task == Task::DEMOTE || stop.is_none_or(|stop| !plan.get(stop).required()) {
                create_post_notification(plan, facts, rsc, *node, pseudo_actions, notify_data);
            }
        }
    }
    if matches!(task, Task::START | Task::PROMOTE) && next != Role::Stopped {
        let start = plan.newest(rsc, Task::START, None);
        let unreachable = start
            .and_then(|start| plan.get(start).node)
            .and_then(|node| facts.nodes[node].connection);
        if let Some(connection) = unreachable
            && plan
                .newest(connection, Task::START, None)
                .is_some_and(|start| !plan.get(start).runnable())
        {
            return;
        }
        let Some(node) = plan.now.rscs[rsc].assigned else {
            return;
        };
        if (task == Task::PROMOTE || start.is_none_or(|start| !plan.get(start).required()))
            && let Some(pre) = pseudo_actions.pre
        {
            create_notify_action(
                plan,
                facts,
                rsc,
                node,
                NotifyPhase::Pre,
                task,
                pre,
                notify_data,
            );
        }
        create_post_notification(plan, facts, rsc, node, pseudo_actions, notify_data);
    }
}

fn create_post_notification(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    node: NodeIdx,
    pseudo_actions: &NotifyPseudoActions,
    notify_data: &NotifyData<'_>,
) {
    create_notify_action(
        plan,
        facts,
        rsc,
        node,
        NotifyPhase::Post,
        pseudo_actions.task,
        pseudo_actions.post,
        notify_data,
    );
    for at in 0..plan.actions_of(rsc).len() {
        let idx = plan.actions_of(rsc)[at];
        let action = plan.get(idx);
        if action.interval_ms() > 0 && action.task != Task::CANCEL {
            plan.relate(pseudo_actions.post.1, idx, EdgeKinds::ORD);
        }
    }
}

#[expect(
    clippy::too_many_arguments,
    reason = "recipient, node, phase, task and enclosing pseudo-actions are all needed"
)]
fn create_notify_action(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    node: NodeIdx,
    phase: NotifyPhase,
    task: Task,
    (point, confirmed): (ActIdx, ActIdx),
    notify_data: &NotifyData<'_>,
) {
    if !plan.now.nodes[node].online || !plan.get(point).runnable() {
        return;
    }
    let optional = !plan.get(point).required();
    let key = ActionKey::Notify(phase, task);
    let idx = request::resource_action(plan, facts, rsc, key, Task::NOTIFY, Some(node), optional);
    let inherited = plan.get(point).meta.clone();
    let action = plan.get_mut(idx);
    action.meta.add_missing(&inherited);
    let is_in_graph = action.required() || action.flags.has(ActionFlags::SHOW_ALWAYS);
    if is_in_graph || notify_data.attributes.get().is_some() {
        action.meta.overwrite(notify_data.attributes());
    }
    if phase == NotifyPhase::Post {
        action.priority = 1_000_000;
    }
    plan.relate(point, idx, EdgeKinds::ORD);
    plan.relate(idx, confirmed, EdgeKinds::ORD);
}
