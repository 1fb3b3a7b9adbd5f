//! `--digests`: the hashes used to detect configuration changes, and their inputs.
//! (rules/input §28)

use crate::{
    failure::Failure,
    ops::facts::{facts_of, require_node, require_resource},
    policy::{
        NodeIdx, NvTable, RscIdx,
        facts::{
            Facts, HistoryOp,
            digest::{PRIVATE, is_digest_parameter, is_fencer_parameter},
        },
    },
    terms::{CrmExit, OcfExit, Verb},
    tools::tool::Tool,
    xml::{Element, digest},
};

use super::CrmResourceArgs;

const TIMEOUT: &str = "CRM_meta_timeout";
const INTERVAL: &str = "CRM_meta_interval";

/// Prints the digests of a resource on a node, applying parameter overrides from the command line.
pub(super) fn show(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let id = options.require_resource()?;
    let node_name = options.require_node()?;
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let rsc = require_resource(&facts, &cib, id)?;
    let node = require_node(&facts, node_name)?;
    if !facts.rscs[rsc].is_primitive() {
        let text = format!("cannot compute digests: {id} is not a primitive");
        let code = CrmExit(OcfExit::UNIMPLEMENTED.0);
        return Err(Failure::new(code, text).with_hint("specify a primitive"));
    }
    let override_of = |name: &str| {
        let mut pairs = options.pairs.iter().rev();
        pairs
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    };
    let op = representative_op(&facts, rsc, node);
    let interval_ms = match override_of(INTERVAL) {
        Some(text) => text
            .parse()
            .map_err(|_| Failure::usage(format!("{INTERVAL}={text}: expected milliseconds")))?,
        None => op.map_or(0, |op| op.interval_ms),
    };
    let mut all = (*facts.params(rsc, Some(node))).clone();
    for (name, value) in &options.pairs {
        all.set(name.as_str(), value.as_str());
    }
    all.retain(is_digest_parameter);
    let base = all.clone();
    if interval_ms > 0 {
        let timeout = match override_of(TIMEOUT) {
            Some(text) => text.to_owned(),
            None => {
                let task = op.map_or(Verb::Start, |op| op.task.clone());
                let meta = facts.op_meta(rsc, Some(node), &task.into(), interval_ms);
                meta.timeout_ms.to_string()
            }
        };
        all.set(TIMEOUT, timeout);
    }
    let entry = last_start(&facts, rsc, node);
    let mut element = Element::new("digests")
        .with("resource", facts.rscs[rsc].id.as_str())
        .with("node", facts.nodes[node].name.as_str())
        .with("task", op.map_or("start", |op| op.task.as_str()))
        .with("interval", format!("{interval_ms}ms"));
    let listed = |name: &str| {
        let names = entry.and_then(|entry| entry.get(name));
        names.map(|names| names.split_ascii_whitespace().collect::<Vec<_>>())
    };
    let private = listed("op-secure-params").unwrap_or_else(|| PRIVATE.to_vec());
    let mut nonprivate = base.clone();
    nonprivate.retain(|name, _| !private.contains(&name));
    if facts.rscs[rsc].flags.fence_device && facts.uses_legacy_digest(op.map(|op| &op.element)) {
        nonprivate.retain(|name, _| !is_fencer_parameter(name));
    }
    // Without a parameter list, a recorded restart digest covers all parameters.
    let restart = listed("op-force-restart").map(|names| {
        let mut some = base.clone();
        some.retain(|name, _| names.contains(&name));
        some
    });
    let restart = restart.or_else(|| {
        let recorded = entry.is_some_and(|entry| entry.has("op-restart-digest"));
        recorded.then(|| base.clone())
    });
    let kinds = [
        ("all", "all parameters", Some(all)),
        ("nonprivate", "non-private parameters", Some(nonprivate)),
        ("nonreloadable", "non-reloadable parameters", restart),
    ];
    for (kind, label, table) in kinds {
        let Some(table) = table else { continue };
        let hash = digest::operation(table.iter());
        tool.line(&format!("{hash} ({label})"))?;
        element.push(
            Element::new("digest")
                .with("type", kind)
                .with("hash", hash)
                .with_child(parameters(&table)),
        );
    }
    tool.element(element);
    Ok(())
}

fn parameters(table: &NvTable) -> Element {
    let mut element = Element::new("parameters");
    for (name, value) in table.iter() {
        element.set(name, value);
    }
    element
}

/// Returns the operation that best reflects how the resource was started on a node. This is the
/// newest probe, start, promote or migration. If there is none, any other operation is used, and a
/// failure only as a last resort.
fn representative_op(facts: &Facts, rsc: RscIdx, node: NodeIdx) -> Option<&HistoryOp> {
    let mut known = facts.history.iter();
    let entry = known.find(|entry| entry.rsc == Some(rsc) && entry.node == node)?;
    let rank = |op: &HistoryOp| {
        let is_activation = matches!(
            op.task,
            Verb::Monitor | Verb::Start | Verb::Promote | Verb::MigrateFrom
        );
        let failure = op.id().ends_with("_last_failure_0");
        (
            is_activation && op.interval_ms == 0,
            op.interval_ms > 0,
            !failure,
            op.last_rc_change.unwrap_or(-1),
            op.call_id,
        )
    };
    entry.recorded.ops.iter().max_by_key(|op| rank(op))
}

/// Returns the last start or monitor entry with parameter digests for the resource on the node.
fn last_start(facts: &Facts, rsc: RscIdx, node: NodeIdx) -> Option<&Element> {
    let entry = facts
        .history
        .iter()
        .find(|entry| entry.rsc == Some(rsc) && entry.node == node)?;
    let described = |element: &&Element| element.has("op-digest");
    let last = |verb: Verb| {
        let ops = entry.recorded.ops.iter().rev().filter(|op| op.task == verb);
        ops.map(|op| &op.element).find(described)
    };
    last(Verb::Start).or_else(|| last(Verb::Monitor))
}
