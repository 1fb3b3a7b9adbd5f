//! Invariants of every transition graph, checked by code that shares nothing with the policy
//! engine.
//!
//! Most rules have the form "A precedes B". These rules are collected first and then checked
//! together. The actions are sorted topologically. Each pass over the sorted list computes
//! reachability from up to 64 "A" actions at once, with one bit of a 64-bit mask per action.

mod active;
mod promoted;

use std::collections::BTreeMap;
use std::fmt;

use super::model::{Action, ActionId, ActionKind, Graph};
use super::task::Task;
use crate::terms::Verb;
use crate::xml::Element;

/// A rule violation and the actions involved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The violated rule.
    pub rule: Rule,
    /// The action that should come first (or the only action involved).
    pub first: String,
    /// The action that should wait for `first`.
    pub then: String,
}

/// The kinds of rule violation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Two actions have the same id.
    NumberTwice,
    /// An action depends on an input that this graph does not execute.
    WaitsForNothing,
    /// Actions form a dependency cycle.
    Cycle,
    /// A resource agent action has no node.
    NoNode,
    /// A resource starts on a node before that node's scheduled fencing completes.
    StartBeforeFencing,
    /// A resource is considered stopped on a lost node before that node is fenced.
    StoppedBeforeFencing,
    /// A resource starts on a new node before it has stopped on its previous node.
    StartBeforeStop,
    /// A single-instance resource starts while it is active on another node, with no preceding stop
    /// or fencing.
    StartedElsewhere,
    /// A resource is promoted before it is started.
    PromoteBeforeStart,
    /// An instance is promoted before the instance it replaces is demoted.
    PromoteBeforeDemote,
    /// More instances are promoted than `promoted-max`.
    TooManyPromoted,
    /// A resource stops before it is demoted.
    StopBeforeDemote,
    /// A recurring monitor begins before its resource has started.
    MonitorBeforeStart,
    /// A group member starts before the preceding member.
    GroupStart,
    /// A group member stops before the following member.
    GroupStop,
}

impl Rule {
    /// Whether the violation's only consequence is that the affected action cannot run. Nothing
    /// unsafe happens then, so the rest of the graph may be executed.
    #[must_use]
    pub fn only_blocks(self) -> bool {
        self == Self::WaitsForNothing
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Violation { rule, first, then } = self;
        match rule {
            Rule::NumberTwice => write!(f, "{first} and {then} have the same action id"),
            Rule::WaitsForNothing => write!(f, "{then} waits for {first}, which is never executed"),
            Rule::Cycle => write!(f, "{then} is blocked by a dependency cycle"),
            Rule::NoNode => write!(f, "{then} has no node"),
            Rule::StartBeforeFencing => write!(f, "{then} may begin before {first} is confirmed"),
            Rule::StoppedBeforeFencing => {
                write!(
                    f,
                    "{then} is considered complete before {first} is confirmed"
                )
            }
            Rule::StartedElsewhere => write!(f, "{then} may begin while {first} is still active"),
            Rule::TooManyPromoted => write!(f, "{then} exceeds {first}"),
            Rule::StartBeforeStop
            | Rule::PromoteBeforeDemote
            | Rule::PromoteBeforeStart
            | Rule::StopBeforeDemote
            | Rule::MonitorBeforeStart
            | Rule::GroupStart
            | Rule::GroupStop => write!(f, "{then} may begin before {first} is done"),
        }
    }
}

/// Returns all rule violations in the graph. Group ordering is checked only if `configuration` is
/// given.
pub fn check(graph: &Graph, configuration: Option<&Element>) -> Vec<Violation> {
    check_all_rules(graph, configuration, None)
}

/// Like `check`, but also uses the status section to verify that no resource starts while it is
/// active elsewhere.
pub fn check_against(graph: &Graph, cib: &Element) -> Vec<Violation> {
    check_all_rules(graph, cib.child("configuration"), Some(cib))
}

fn check_all_rules(
    graph: &Graph,
    configuration: Option<&Element>,
    cib: Option<&Element>,
) -> Vec<Violation> {
    let mut violations = Vec::new();
    let index = match ActionIndex::build(graph, &mut violations) {
        Some(index) => index,
        None => return violations,
    };
    let mut required = Vec::new();
    require_fencing_order(&index, &mut required);
    require_resource_order(&index, &mut required);
    promoted::check_promotions(&index, &mut required, &mut violations);
    let active = cib.map(|cib| active::find_active_resources(cib, &index));
    active::require_stop_before_start(
        &index,
        &active.unwrap_or_default(),
        &mut required,
        &mut violations,
    );
    for members in configuration.map(ordered_groups).unwrap_or_default() {
        require_group_order(&index, &members, &mut required);
    }
    for action in index
        .actions
        .iter()
        .filter(|action| action.kind == ActionKind::Resource)
    {
        if action.node.is_none() {
            violations.push(Violation {
                rule: Rule::NoNode,
                first: String::new(),
                then: describe_action(action),
            });
        }
    }
    index.report_missing_orderings(required, &mut violations);
    violations
}

/// A required ordering, `first` before `then`, as indexes into `ActionIndex::actions`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RequiredOrdering {
    first: usize,
    then: usize,
    rule: Rule,
}

/// The graph's actions in topological order.
struct ActionIndex<'g> {
    actions: Vec<&'g Action>,
    inputs: Vec<Vec<usize>>,
    /// Marks actions that can never begin because they depend on an input that this graph does not
    /// execute.
    unreachable: Vec<bool>,
    /// The actions of each resource, keyed by its internal id.
    by_rsc: BTreeMap<&'g str, Vec<usize>>,
}

impl<'g> ActionIndex<'g> {
    /// Builds the index. Returns `None` if the graph is too malformed to be sorted.
    fn build(graph: &'g Graph, violations: &mut Vec<Violation>) -> Option<Self> {
        let mut index_by_id: BTreeMap<ActionId, usize> = BTreeMap::new();
        let actions: Vec<&Action> = graph.actions().collect();
        for (at, action) in actions.iter().enumerate() {
            if let Some(other) = index_by_id.insert(action.id, at) {
                let (first, then) = (describe_action(actions[other]), describe_action(action));
                violations.push(Violation {
                    rule: Rule::NumberTwice,
                    first,
                    then,
                });
                return None;
            }
        }
        let mut dangling = vec![false; actions.len()];
        let mut waits_for = vec![Vec::new(); actions.len()];
        let mut dependents = vec![Vec::new(); actions.len()];
        for (at, synapse) in graph.synapses.iter().enumerate() {
            for input in &synapse.inputs {
                let Some(&from) = index_by_id.get(input) else {
                    let first = graph
                        .action(*input)
                        .map_or_else(|| input.to_string(), describe_action);
                    let then = describe_action(&synapse.action);
                    violations.push(Violation {
                        rule: Rule::WaitsForNothing,
                        first,
                        then,
                    });
                    dangling[at] = true;
                    continue;
                };
                waits_for[at].push(from);
                dependents[from].push(at);
            }
        }
        let mut missing: Vec<usize> = waits_for.iter().map(Vec::len).collect();
        let mut order: Vec<usize> = (0..actions.len()).filter(|at| missing[*at] == 0).collect();
        let mut next = 0;
        while let Some(&at) = order.get(next) {
            next += 1;
            for &follower in &dependents[at] {
                missing[follower] -= 1;
                if missing[follower] == 0 {
                    order.push(follower);
                }
            }
        }
        if order.len() < actions.len() {
            for (at, _) in missing
                .iter()
                .enumerate()
                .filter(|(_, missing)| **missing > 0)
            {
                let then = describe_action(actions[at]);
                violations.push(Violation {
                    rule: Rule::Cycle,
                    first: String::new(),
                    then,
                });
            }
            return None;
        }
        let mut position = vec![0; actions.len()];
        for (new, old) in order.iter().enumerate() {
            position[*old] = new;
        }
        let steps: Vec<&Action> = order.iter().map(|old| actions[*old]).collect();
        let inputs: Vec<Vec<usize>> = order
            .iter()
            .map(|old| waits_for[*old].iter().map(|from| position[*from]).collect())
            .collect();
        let mut never: Vec<bool> = order.iter().map(|old| dangling[*old]).collect();
        for at in 0..never.len() {
            never[at] |= inputs[at].iter().any(|from| never[*from]);
        }
        let mut by_rsc: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (at, action) in steps.iter().enumerate() {
            if let Some(rsc) = action_resource_id(action) {
                by_rsc.entry(rsc).or_default().push(at);
            }
        }
        Some(ActionIndex {
            actions: steps,
            inputs,
            unreachable: never,
            by_rsc,
        })
    }

    /// Returns the actions that perform `verb` on the resource.
    fn find(&self, rsc: &str, verb: Verb) -> Vec<usize> {
        let all = self.by_rsc.get(rsc).into_iter().flatten().copied();
        all.filter(|at| self.actions[*at].task == verb).collect()
    }

    /// Reports the required orderings that the graph lacks.
    fn report_missing_orderings(
        &self,
        mut required: Vec<RequiredOrdering>,
        violations: &mut Vec<Violation>,
    ) {
        required.sort();
        required.dedup();
        let mut firsts: Vec<usize> = required.iter().map(|ordering| ordering.first).collect();
        firsts.dedup();
        let mut rest = &required[..];
        for batch in firsts.chunks(64) {
            let mut after = vec![0u64; self.actions.len()];
            for at in 0..self.actions.len() {
                after[at] = self.inputs[at].iter().fold(0, |bits, from| {
                    let own = batch.binary_search(from).map_or(0, |bit| 1 << bit);
                    bits | after[*from] | own
                });
            }
            let end =
                rest.partition_point(|ordering| batch.last().is_some_and(|b| ordering.first <= *b));
            let (now, later) = rest.split_at(end);
            rest = later;
            for ordering in now {
                let bit = batch
                    .binary_search(&ordering.first)
                    .expect("the batch contains the first action of each ordering");
                if after[ordering.then] & (1 << bit) == 0 {
                    violations.push(Violation {
                        rule: ordering.rule,
                        first: describe_action(self.actions[ordering.first]),
                        then: describe_action(self.actions[ordering.then]),
                    });
                }
            }
        }
    }
}

/// Returns the id of the action's resource, including its instance number.
fn action_resource_id(action: &Action) -> Option<&str> {
    if action.is_fencing() {
        return None;
    }
    let key = action.internal_key.as_deref().unwrap_or(&action.key);
    let (rest, _interval) = key.rsplit_once('_')?;
    rest.strip_suffix(action.task.as_str())?.strip_suffix('_')
}

fn describe_action(action: &Action) -> String {
    match &action.node {
        Some(node) => format!("{} on {}", action.key, node.name),
        None => action.key.clone(),
    }
}

/// Returns the action's node, including for a pseudo-action that represents an action on a specific
/// node.
fn action_node(action: &Action) -> Option<&str> {
    action
        .node
        .as_ref()
        .map(|node| node.name.as_str())
        .or_else(|| action.meta("on_node"))
}

fn is_real(action: &Action) -> bool {
    action.kind == ActionKind::Resource
}

/// Requires that nothing happens on a node between the decision to fence it and the completion of
/// fencing.
fn require_fencing_order(index: &ActionIndex<'_>, required: &mut Vec<RequiredOrdering>) {
    let fencings: Vec<(usize, &str)> = index
        .actions
        .iter()
        .enumerate()
        .filter(|(_, action)| action.kills_node())
        .filter_map(|(at, action)| Some((at, action_node(action)?)))
        .collect();
    // A guest node is fenced once its container has stopped. The fencing pseudo-action only
    // represents that stop, and not every action waits for the pseudo-action. The pseudo-action's
    // inputs therefore count as the completion of fencing.
    let completions = |fencing: usize| match index.actions[fencing].kind {
        ActionKind::Pseudo => index.inputs[fencing].clone(),
        _ => vec![fencing],
    };
    let fencings = fencings.into_iter().flat_map(|(fencing, node)| {
        let firsts = completions(fencing).into_iter();
        firsts.map(move |first| (first, node))
    });
    for (first, node) in fencings {
        for (then, action) in index.actions.iter().enumerate() {
            if action_node(action) != Some(node) || action.is_fencing() {
                continue;
            }
            let Task::Resource(verb) = &action.task else {
                continue;
            };
            let brings_up = matches!(verb, Verb::Start | Verb::Promote | Verb::MigrateFrom);
            let takes_down = matches!(verb, Verb::Stop | Verb::Demote);
            let starts = is_real(action) && brings_up;
            let stopped = action.kind == ActionKind::Pseudo && takes_down;
            if starts {
                required.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::StartBeforeFencing,
                });
            } else if stopped {
                required.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::StoppedBeforeFencing,
                });
            }
        }
    }
}

/// Collects the orderings required between the actions of a single resource.
fn require_resource_order(index: &ActionIndex<'_>, required: &mut Vec<RequiredOrdering>) {
    let same_node =
        |a: usize, b: usize| action_node(index.actions[a]) == action_node(index.actions[b]);
    for (then, action) in index.actions.iter().enumerate() {
        let Some(rsc) = action_resource_id(action) else {
            continue;
        };
        match action.task {
            Task::Resource(Verb::Start) if is_real(action) => {
                for first in index.find(rsc, Verb::Stop) {
                    required.push(RequiredOrdering {
                        first,
                        then,
                        rule: Rule::StartBeforeStop,
                    });
                }
            }
            Task::Resource(Verb::Promote) if is_real(action) => {
                for first in index
                    .find(rsc, Verb::Start)
                    .into_iter()
                    .filter(|first| same_node(*first, then))
                {
                    required.push(RequiredOrdering {
                        first,
                        then,
                        rule: Rule::PromoteBeforeStart,
                    });
                }
            }
            Task::Resource(Verb::Stop) if is_real(action) => {
                for first in index
                    .find(rsc, Verb::Demote)
                    .into_iter()
                    .filter(|first| same_node(*first, then))
                {
                    required.push(RequiredOrdering {
                        first,
                        then,
                        rule: Rule::StopBeforeDemote,
                    });
                }
            }
            Task::Resource(Verb::Monitor) if is_real(action) && action.interval_ms() > 0 => {
                let starts = index
                    .find(rsc, Verb::Start)
                    .into_iter()
                    .filter(|first| same_node(*first, then));
                for first in starts {
                    required.push(RequiredOrdering {
                        first,
                        then,
                        rule: Rule::MonitorBeforeStart,
                    });
                }
            }
            _ => {}
        }
    }
}

/// A group and its members, in order.
struct OrderedGroup<'c> {
    group: &'c str,
    ids: Vec<&'c str>,
}

/// Returns the configured members of every ordered group.
fn ordered_groups(configuration: &Element) -> Vec<OrderedGroup<'_>> {
    let defaults = configuration
        .child("rsc_defaults")
        .into_iter()
        .flat_map(Element::children);
    if defaults.into_iter().any(mentions_ordered_attribute) {
        return Vec::new();
    }
    let mut groups = Vec::new();
    let mut stack: Vec<&Element> = configuration.children_named("resources").collect();
    while let Some(element) = stack.pop() {
        for child in element
            .children()
            .filter(|child| !sets_ordered_attribute(child))
        {
            match child.tag() {
                "group" => groups.push(OrderedGroup {
                    group: child.id().unwrap_or_default(),
                    ids: child
                        .children_named("primitive")
                        .filter_map(Element::id)
                        .collect(),
                }),
                "clone" | "master" => stack.push(child),
                _ => {}
            }
        }
    }
    groups
}

/// Whether the element sets the meta-attribute `ordered`. A group's ordering can be disabled on the
/// group, on its clone or in the defaults, possibly through a rule. The checker does not evaluate
/// rules, so it skips every group for which `ordered` is set.
fn sets_ordered_attribute(element: &Element) -> bool {
    element
        .children_named("meta_attributes")
        .any(mentions_ordered_attribute)
}

fn mentions_ordered_attribute(block: &Element) -> bool {
    block
        .children_named("nvpair")
        .any(|pair| pair.get("name") == Some("ordered"))
}

fn require_group_order(
    index: &ActionIndex<'_>,
    members: &OrderedGroup<'_>,
    required: &mut Vec<RequiredOrdering>,
) {
    // An orphaned instance of a group member belongs to no instance of the cloned group. No group
    // stop action exists for it, so nothing would order its stop.
    let belongs = |number: &str| {
        number.is_empty()
            || !index
                .find(&format!("{}{number}", members.group), Verb::Stop)
                .is_empty()
    };
    for pair in members.ids.windows(2) {
        let (earlier, later) = (pair[0], pair[1]);
        for then in instance_actions(index, later, Verb::Start) {
            let number = instance_suffix(index.actions[then], later);
            for first in index.find(&format!("{earlier}{number}"), Verb::Start) {
                required.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::GroupStart,
                });
            }
        }
        for first in instance_actions(index, later, Verb::Stop) {
            let number = instance_suffix(index.actions[first], later);
            if !belongs(number) {
                continue;
            }
            for then in index.find(&format!("{earlier}{number}"), Verb::Stop) {
                if is_real(index.actions[then]) {
                    required.push(RequiredOrdering {
                        first,
                        then,
                        rule: Rule::GroupStop,
                    });
                }
            }
        }
    }
}

/// Returns the real (non-pseudo) actions of a resource or any of its instances.
fn instance_actions(index: &ActionIndex<'_>, id: &str, verb: Verb) -> Vec<usize> {
    index
        .by_rsc
        .range(id..)
        .take_while(|(rsc, _)| rsc.starts_with(id))
        .filter(|(rsc, _)| rsc.len() == id.len() || rsc[id.len()..].starts_with(':'))
        .flat_map(|(_, violations)| violations.iter().copied())
        .filter(|at| is_real(index.actions[*at]) && index.actions[*at].task == verb)
        .collect()
}

/// Returns the instance suffix (`:2` for `db:2`), or an empty string.
fn instance_suffix<'a>(action: &'a Action, id: &str) -> &'a str {
    action_resource_id(action)
        .and_then(|rsc| rsc.strip_prefix(id))
        .unwrap_or("")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::read;
    use crate::xml::{Limits, read as parse};

    /// Parses a graph with one action per line, such as `1 rsc_op start db n2 <- 3 2`.
    pub(super) fn graph(lines: &str) -> Graph {
        let mut graph = Graph::default();
        for line in lines.trim().lines() {
            let (what, inputs) = line.split_once("<-").unwrap_or((line, ""));
            let fields: Vec<&str> = what.split_whitespace().collect();
            let [id, kind, task, rsc, node] = fields[..] else {
                panic!("expected five fields in {line}")
            };
            let kind = match kind {
                "real" => ActionKind::Resource,
                "cluster" => ActionKind::Cluster,
                _ => ActionKind::Pseudo,
            };
            let id = ActionId(id.parse().expect("a number"));
            let key = format!("{rsc}_{task}_0");
            let mut action = Action::new(id, kind, Task::read(kind, task), &key);
            action.node = Some(super::super::model::NodeRef {
                name: crate::terms::NodeName::from(node),
                uuid: node.into(),
            });
            let inputs = inputs
                .split_whitespace()
                .map(|field| ActionId(field.parse().expect("a number")))
                .collect();
            graph.synapses.push(super::super::model::Synapse {
                priority: 0,
                action,
                inputs,
            });
        }
        graph
    }

    fn violations_of(lines: &str) -> Vec<String> {
        check(&graph(lines), None)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn promotions_do_not_exceed_promoted_max() {
        assert!(violations_of("1 real demote db:0 n1 \n 2 real promote db:1 n2 <- 1").is_empty());
        assert_eq!(
            violations_of("1 real demote db:0 n1 \n 2 real promote db:1 n2"),
            ["db:1_promote_0 on n2 may begin before db:0_demote_0 on n1 is done"]
        );
        let two = |inputs: &str| {
            let lines = format!("1 real promote db:0 n1 \n 2 real promote db:1 n2 <- {inputs}");
            let mut graph = graph(&lines);
            for synapse in &mut graph.synapses {
                let limit = ("CRM_meta_promoted_max".into(), "1".into());
                synapse.action.attributes.push(limit);
            }
            check(&graph, None)
        };
        assert_eq!(two("1")[0].rule, Rule::TooManyPromoted);
        // A promotion that can never begin does not count towards the limit.
        assert_eq!(two("7")[0].rule, Rule::WaitsForNothing);
        assert_eq!(two("7").len(), 1);
    }

    #[test]
    fn a_move_waits_for_the_stop() {
        assert!(violations_of("1 real stop db n1 \n 2 real start db n2 <- 1").is_empty());
        assert!(
            violations_of("1 real stop db n1 \n 3 pseudo x y n1 <- 1 \n 2 real start db n2 <- 3")
                .is_empty()
        );
        assert_eq!(
            violations_of("1 real stop db n1 \n 2 real start db n2"),
            ["db_start_0 on n2 may begin before db_stop_0 on n1 is done"]
        );
    }

    #[test]
    fn a_lost_node_is_fenced_first() {
        assert_eq!(
            violations_of(
                "1 cluster stonith n1 n1 \n 2 pseudo stop db n1 \n 3 real start db n2 <- 2"
            ),
            ["db_stop_0 on n1 is considered complete before n1_stonith_0 on n1 is confirmed"]
        );
    }

    #[test]
    fn guest_node_is_fenced_when_its_container_stops() {
        let fenced = "1 real stop container n1 \n 2 pseudo stonith g g <- 1 \n 3 real start db g";
        let unordered = ["db_start_0 on g may begin before container_stop_0 on n1 is confirmed"];
        assert_eq!(violations_of(fenced), unordered);
        assert_eq!(violations_of(&format!("{fenced} <- 1")), [""; 0]);
        assert_eq!(violations_of(&format!("{fenced} <- 2")), [""; 0]);
    }

    #[test]
    fn cycles_and_dangling_inputs_are_found() {
        assert_eq!(
            violations_of("1 real stop a n1 <- 2 \n 2 real stop b n1 <- 1").len(),
            2,
            "both actions are in the cycle"
        );
        assert_eq!(
            violations_of("1 real stop a n1 <- 7"),
            ["a_stop_0 on n1 waits for 7, which is never executed"]
        );
    }

    #[test]
    fn actions_outside_a_cycle_remain_executable() {
        let mut graph = graph(
            "1 real stop a n1 <- 2 \n 2 real stop b n1 <- 1 \n 3 real start a n2 <- 1 \n \
             4 real stop c n1 \n 5 real start c n2 <- 4",
        );
        graph.remove_cycles();
        let left: Vec<u32> = graph.actions().map(|action| action.id.0).collect();
        assert_eq!(left, [4, 5]);
        assert_eq!(check(&graph, None), []);
    }

    #[test]
    fn groups_start_in_order_and_stop_in_reverse() {
        let text = r#"<configuration><resources><clone id="c"><group id="g">
            <primitive id="a"/><primitive id="b"/></group></clone></resources></configuration>"#;
        let configuration = parse::parse(text, &Limits::default()).expect("well-formed");
        let removed =
            "1 real start a:1 n1\n2 real start b:1 n1\n3 real stop a:0 n2\n4 real stop b:0 n2";
        let rules = |lines: &str| -> Vec<Rule> {
            let violations = check(&graph(lines), Some(&configuration));
            violations.iter().map(|violation| violation.rule).collect()
        };
        assert_eq!(
            rules(removed),
            [Rule::GroupStart],
            "a:0 and b:0 are in no group any more"
        );
        let required = format!("{removed}\n5 pseudo stop g:0 n2");
        assert_eq!(rules(&required), [Rule::GroupStart, Rule::GroupStop]);
    }

    /// The recorded graphs are correct, so a rule that any of them violates is itself wrong.
    #[test]
    fn recorded_graphs_break_no_rule() {
        let Some(cases) = crate::graph::tests_support::recorded_cases() else {
            return;
        };
        let mut failures = Vec::new();
        let folder = std::fs::read_dir(cases.join("exp")).expect("the folder of graphs");
        for entry in folder {
            let path = entry.expect("a folder entry").path();
            let parsed = |path: &std::path::Path| {
                let text = std::fs::read_to_string(path).expect("a readable case");
                parse::parse(&text, &Limits::default()).expect("well-formed")
            };
            let graph = read(&parsed(&path)).expect("a graph");
            let name = path
                .file_stem()
                .expect("a name")
                .to_string_lossy()
                .into_owned();
            let cib = parsed(&cases.join("xml").join(format!("{name}.xml")));
            for violation in check_against(&graph, &cib) {
                failures.push(format!("{name}: {:?}: {violation}", violation.rule));
            }
        }
        assert!(
            failures.is_empty(),
            "{}\n{} in all",
            failures.join("\n"),
            failures.len()
        );
    }
}
