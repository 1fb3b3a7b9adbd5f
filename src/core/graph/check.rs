//! Invariants of every transition graph, checked by code that shares nothing with the policy
//! engine.
//!
//! Most rules have the form "a precedes b". They are collected first and checked together: actions
//! are sorted topologically, and one pass in that order propagates a reachability bit for 64 of the
//! `a`s at a time.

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
    /// A resource starts on one node before it has stopped on the other.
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
    /// Whether the violation only blocks the affected action. Nothing unsafe happens, so the rest
    /// of the graph may be executed.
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
    let mut found = Vec::new();
    let index = match ActionIndex::build(graph, &mut found) {
        Some(index) => index,
        None => return found,
    };
    let mut wanted = Vec::new();
    require_fencing_order(&index, &mut wanted);
    require_resource_order(&index, &mut wanted);
    promoted::check_promotions(&index, &mut wanted, &mut found);
    let active = cib.map(|cib| active::find_active_resources(cib, &index));
    active::require_stop_before_start(&index, &active.unwrap_or_default(), &mut wanted, &mut found);
    for members in configuration.map(ordered_groups).unwrap_or_default() {
        require_group_order(&index, &members, &mut wanted);
    }
    for step in index
        .steps
        .iter()
        .filter(|step| step.kind == ActionKind::Resource)
    {
        if step.node.is_none() {
            found.push(Violation {
                rule: Rule::NoNode,
                first: String::new(),
                then: describe_action(step),
            });
        }
    }
    index.report_missing_orderings(wanted, &mut found);
    found
}

/// A required ordering, `first` before `then`, as indexes into `ActionIndex::steps`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RequiredOrdering {
    first: usize,
    then: usize,
    rule: Rule,
}

/// The graph's actions in topological order.
struct ActionIndex<'g> {
    steps: Vec<&'g Action>,
    inputs: Vec<Vec<usize>>,
    /// Marks actions that can never begin because they depend on an input that this graph does not
    /// execute.
    never: Vec<bool>,
    /// The actions of each resource, keyed by its internal id.
    by_rsc: BTreeMap<&'g str, Vec<usize>>,
}

impl<'g> ActionIndex<'g> {
    /// Builds the index. Returns `None` if the graph is too malformed to be sorted.
    fn build(graph: &'g Graph, found: &mut Vec<Violation>) -> Option<Self> {
        let mut place: BTreeMap<ActionId, usize> = BTreeMap::new();
        let actions: Vec<&Action> = graph.actions().collect();
        for (at, action) in actions.iter().enumerate() {
            if let Some(other) = place.insert(action.id, at) {
                let (first, then) = (describe_action(actions[other]), describe_action(action));
                found.push(Violation {
                    rule: Rule::NumberTwice,
                    first,
                    then,
                });
                return None;
            }
        }
        let mut dangling = vec![false; actions.len()];
        let mut waits_for = vec![Vec::new(); actions.len()];
        let mut followers = vec![Vec::new(); actions.len()];
        for (at, synapse) in graph.synapses.iter().enumerate() {
            for input in &synapse.inputs {
                let Some(&from) = place.get(input) else {
                    let first = graph
                        .action(*input)
                        .map_or_else(|| input.to_string(), describe_action);
                    let then = describe_action(&synapse.action);
                    found.push(Violation {
                        rule: Rule::WaitsForNothing,
                        first,
                        then,
                    });
                    dangling[at] = true;
                    continue;
                };
                waits_for[at].push(from);
                followers[from].push(at);
            }
        }
        let mut missing: Vec<usize> = waits_for.iter().map(Vec::len).collect();
        let mut order: Vec<usize> = (0..actions.len()).filter(|at| missing[*at] == 0).collect();
        let mut next = 0;
        while let Some(&at) = order.get(next) {
            next += 1;
            for &follower in &followers[at] {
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
                found.push(Violation {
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
            steps,
            inputs,
            never,
            by_rsc,
        })
    }

    /// Returns the actions that perform `verb` on the resource.
    fn find(&self, rsc: &str, verb: Verb) -> Vec<usize> {
        let all = self.by_rsc.get(rsc).into_iter().flatten().copied();
        all.filter(|at| self.steps[*at].task == verb).collect()
    }

    /// Reports the required orderings that the graph lacks.
    fn report_missing_orderings(
        &self,
        mut wanted: Vec<RequiredOrdering>,
        found: &mut Vec<Violation>,
    ) {
        wanted.sort();
        wanted.dedup();
        let mut firsts: Vec<usize> = wanted.iter().map(|one| one.first).collect();
        firsts.dedup();
        let mut rest = &wanted[..];
        for batch in firsts.chunks(64) {
            let mut after = vec![0u64; self.steps.len()];
            for at in 0..self.steps.len() {
                after[at] = self.inputs[at].iter().fold(0, |bits, from| {
                    let own = batch.binary_search(from).map_or(0, |bit| 1 << bit);
                    bits | after[*from] | own
                });
            }
            let end = rest.partition_point(|one| batch.last().is_some_and(|b| one.first <= *b));
            let (now, later) = rest.split_at(end);
            rest = later;
            for one in now {
                let bit = batch
                    .binary_search(&one.first)
                    .expect("the batch contains the first action of each ordering");
                if after[one.then] & (1 << bit) == 0 {
                    found.push(Violation {
                        rule: one.rule,
                        first: describe_action(self.steps[one.first]),
                        then: describe_action(self.steps[one.then]),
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
fn require_fencing_order(index: &ActionIndex<'_>, wanted: &mut Vec<RequiredOrdering>) {
    let kills: Vec<(usize, &str)> = index
        .steps
        .iter()
        .enumerate()
        .filter(|(_, action)| action.kills_node())
        .filter_map(|(at, action)| Some((at, action_node(action)?)))
        .collect();
    // A guest node is fenced once its container has stopped. Its fencing pseudo-action only
    // represents that stop, and not every action waits for it.
    let ends = |kill: usize| match index.steps[kill].kind {
        ActionKind::Pseudo => index.inputs[kill].clone(),
        _ => vec![kill],
    };
    let kills = kills.into_iter().flat_map(|(kill, node)| {
        let firsts = ends(kill).into_iter();
        firsts.map(move |first| (first, node))
    });
    for (first, node) in kills {
        for (then, action) in index.steps.iter().enumerate() {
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
                wanted.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::StartBeforeFencing,
                });
            } else if stopped {
                wanted.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::StoppedBeforeFencing,
                });
            }
        }
    }
}

/// Collects the orderings required between the actions of a single resource.
fn require_resource_order(index: &ActionIndex<'_>, wanted: &mut Vec<RequiredOrdering>) {
    let same_place =
        |a: usize, b: usize| action_node(index.steps[a]) == action_node(index.steps[b]);
    for (then, action) in index.steps.iter().enumerate() {
        let Some(rsc) = action_resource_id(action) else {
            continue;
        };
        match action.task {
            Task::Resource(Verb::Start) if is_real(action) => {
                for first in index.find(rsc, Verb::Stop) {
                    wanted.push(RequiredOrdering {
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
                    .filter(|first| same_place(*first, then))
                {
                    wanted.push(RequiredOrdering {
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
                    .filter(|first| same_place(*first, then))
                {
                    wanted.push(RequiredOrdering {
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
                    .filter(|first| same_place(*first, then));
                for first in starts {
                    wanted.push(RequiredOrdering {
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
    let mut open: Vec<&Element> = configuration.children_named("resources").collect();
    while let Some(element) = open.pop() {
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
                "clone" | "master" => open.push(child),
                _ => {}
            }
        }
    }
    groups
}

/// Whether the element sets `ordered`. The group, its clone or a default can disable ordering,
/// possibly through a rule; when in doubt the checker reports nothing.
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
    wanted: &mut Vec<RequiredOrdering>,
) {
    // An instance whose number is no longer needed belongs to no group instance, so no group stop
    // accompanies it.
    let belongs = |number: &str| {
        number.is_empty()
            || !index
                .find(&format!("{}{number}", members.group), Verb::Stop)
                .is_empty()
    };
    for pair in members.ids.windows(2) {
        let (front, behind) = (pair[0], pair[1]);
        for then in instance_actions(index, behind, Verb::Start) {
            let number = instance_suffix(index.steps[then], behind);
            for first in index.find(&format!("{front}{number}"), Verb::Start) {
                wanted.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::GroupStart,
                });
            }
        }
        for first in instance_actions(index, behind, Verb::Stop) {
            let number = instance_suffix(index.steps[first], behind);
            if !belongs(number) {
                continue;
            }
            for then in index.find(&format!("{front}{number}"), Verb::Stop) {
                if is_real(index.steps[then]) {
                    wanted.push(RequiredOrdering {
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
        .flat_map(|(_, found)| found.iter().copied())
        .filter(|at| is_real(index.steps[*at]) && index.steps[*at].task == verb)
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
            let words: Vec<&str> = what.split_whitespace().collect();
            let [id, kind, task, rsc, node] = words[..] else {
                panic!("five words in {line}")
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
                .map(|word| ActionId(word.parse().expect("a number")))
                .collect();
            graph.synapses.push(super::super::model::Synapse {
                priority: 0,
                action,
                inputs,
            });
        }
        graph
    }

    fn broken(lines: &str) -> Vec<String> {
        check(&graph(lines), None)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn promotions_do_not_exceed_promoted_max() {
        assert!(broken("1 real demote db:0 n1 \n 2 real promote db:1 n2 <- 1").is_empty());
        assert_eq!(
            broken("1 real demote db:0 n1 \n 2 real promote db:1 n2"),
            ["db:1_promote_0 on n2 may begin before db:0_demote_0 on n1 is done"]
        );
        let two = |inputs: &str| {
            let lines = format!("1 real promote db:0 n1 \n 2 real promote db:1 n2 <- {inputs}");
            let mut graph = graph(&lines);
            for synapse in &mut graph.synapses {
                let most = ("CRM_meta_promoted_max".into(), "1".into());
                synapse.action.attributes.push(most);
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
        assert!(broken("1 real stop db n1 \n 2 real start db n2 <- 1").is_empty());
        assert!(
            broken("1 real stop db n1 \n 3 pseudo x y n1 <- 1 \n 2 real start db n2 <- 3")
                .is_empty()
        );
        assert_eq!(
            broken("1 real stop db n1 \n 2 real start db n2"),
            ["db_start_0 on n2 may begin before db_stop_0 on n1 is done"]
        );
    }

    #[test]
    fn a_lost_node_is_fenced_first() {
        assert_eq!(
            broken("1 cluster stonith n1 n1 \n 2 pseudo stop db n1 \n 3 real start db n2 <- 2"),
            ["db_stop_0 on n1 is considered complete before n1_stonith_0 on n1 is confirmed"]
        );
    }

    #[test]
    fn guest_node_is_fenced_when_its_container_stops() {
        let fenced = "1 real stop container n1 \n 2 pseudo stonith g g <- 1 \n 3 real start db g";
        let unordered = ["db_start_0 on g may begin before container_stop_0 on n1 is confirmed"];
        assert_eq!(broken(fenced), unordered);
        assert_eq!(broken(&format!("{fenced} <- 1")), [""; 0]);
        assert_eq!(broken(&format!("{fenced} <- 2")), [""; 0]);
    }

    #[test]
    fn cycles_and_dangling_inputs_are_found() {
        assert_eq!(
            broken("1 real stop a n1 <- 2 \n 2 real stop b n1 <- 1").len(),
            2,
            "both wait for themselves"
        );
        assert_eq!(
            broken("1 real stop a n1 <- 7"),
            ["a_stop_0 on n1 waits for 7, which is never executed"]
        );
    }

    #[test]
    fn groups_start_in_order_and_stop_in_reverse() {
        let text = r#"<configuration><resources><clone id="c"><group id="g">
            <primitive id="a"/><primitive id="b"/></group></clone></resources></configuration>"#;
        let configuration = parse::parse(text, &Limits::default()).expect("well-formed");
        let removed =
            "1 real start a:1 n1\n2 real start b:1 n1\n3 real stop a:0 n2\n4 real stop b:0 n2";
        let rules = |lines: &str| -> Vec<Rule> {
            let found = check(&graph(lines), Some(&configuration));
            found.iter().map(|violation| violation.rule).collect()
        };
        assert_eq!(
            rules(removed),
            [Rule::GroupStart],
            "a:0 and b:0 are in no group any more"
        );
        let wanted = format!("{removed}\n5 pseudo stop g:0 n2");
        assert_eq!(rules(&wanted), [Rule::GroupStart, Rule::GroupStop]);
    }

    /// The recorded graphs are correct, so a rule that any of them violates is itself wrong.
    #[test]
    fn recorded_graphs_break_no_rule() {
        let Some(cases) = crate::graph::tests_support::recorded_cases() else {
            return;
        };
        let mut wrong = Vec::new();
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
                wrong.push(format!("{name}: {:?}: {violation}", violation.rule));
            }
        }
        assert!(
            wrong.is_empty(),
            "{}\n{} in all",
            wrong.join("\n"),
            wrong.len()
        );
    }
}
