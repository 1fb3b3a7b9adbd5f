//! Location constraints created by move and ban.

use crate::{
    access::{Access, edit},
    cib::{
        Cib,
        config::{moves::Move, options},
    },
    clock,
    failure::Failure,
    policy::facts::Facts,
    terms::{CrmExit, DateTime},
    xml::Element,
};

use super::{
    facts::{facts_of, require_node, running_on},
    object,
    resource::unknown_resource_error,
};

/// A move or ban request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveRequest {
    /// True to move to the node, false to ban from it.
    pub prefer: bool,
    /// The node; `None` moves the resource away from its current node.
    pub node: Option<String>,
    /// The expiry time; `None` if permanent.
    pub until: Option<String>,
}

/// The result of a move or ban.
#[derive(Debug)]
pub struct MoveOutcome {
    /// Whether the CIB changed.
    pub changed: bool,
    /// A note explaining why nothing can start on the target node yet.
    pub waits: Option<String>,
    /// A note that the resource is banned, and until when.
    pub banned: Option<String>,
}

/// Moves or bans a resource. Moving it to its current node requires `force`.
pub fn relocate(
    access: &mut dyn Access,
    id: &str,
    request: &MoveRequest,
    force: bool,
) -> Result<MoveOutcome, Failure> {
    let cib = access.cib()?;
    let root = cib.root();
    let (element, _) =
        object::find_resource_element(root, id).ok_or_else(|| unknown_resource_error(root, id))?;
    let cloned = matches!(element.tag(), "clone" | "master" | "bundle");
    let facts = facts_of(&cib);
    let current = running_on(&facts, id);
    let (prefer, node) = match (&request.node, &current) {
        (Some(node), _) => (request.prefer, node.clone()),
        (None, Some(node)) if !cloned => (false, node.clone()),
        (None, Some(_)) => {
            return Err(
                Failure::usage(format!("{id:?} runs on several nodes")).with_hint("name the node")
            );
        }
        (None, None) => {
            return Err(Failure::new(
                CrmExit::NO_SUCH,
                format!("cannot move {id:?} away: it is not running"),
            )
            .with_hint(format!("name the node: crm resource move {id} NODE")));
        }
    };
    if prefer && !cloned && current.as_deref() == Some(node.as_str()) && !force {
        return Err(Failure::new(
            CrmExit::ERROR,
            format!("{id:?} is already running on {node}"),
        )
        .with_hint("name another node, or use --force to keep it there"));
    }
    let changed = add_move_constraint(access, id, &node, prefer, request.until.as_deref())?;
    let pending_note = why_node_unusable(&facts, &node)
        .filter(|_| prefer)
        .map(|state| {
            format!(
                "{node} {state}: {id} will move there when the node is available, unless you run \
             `crm resource clear {id}` first"
            )
        });
    let until = request
        .until
        .as_ref()
        .map(|until| format!("{until}, or until "));
    let until = until.unwrap_or_default();
    let banned = || format!("{id} is banned from {node} until {until}crm resource clear {id}");
    Ok(MoveOutcome {
        changed,
        waits: pending_note,
        banned: (!prefer).then(banned),
    })
}

/// If nothing can start on a node, returns the reason.
fn why_node_unusable(facts: &Facts, node: &str) -> Option<&'static str> {
    let node = &facts.nodes[require_node(facts, node).ok()?];
    match node {
        node if node.unclean => Some("must be fenced first"),
        node if !node.online => Some("is offline"),
        node if node.standby => Some("is in standby"),
        node if node.maintenance => Some("is in maintenance"),
        _ => None,
    }
}

/// Resolves a node name, whether the node is configured or only has a status entry.
pub fn node_named(cib: &Cib, name: &str) -> Option<String> {
    if let Some(node) = object::find_node_element(cib.root(), name) {
        return node.get("uname").map(str::to_owned);
    }
    let facts = facts_of(cib);
    let mut names = facts.nodes.iter().map(|node| node.name.as_str());
    names.find(|known| *known == name).map(str::to_owned)
}

/// Adds a constraint that moves a resource to a node (if `prefer` is set) or bans it from the node.
/// The constraint lasts until a given time or permanently. Removes earlier move and ban constraints
/// that conflict with it.
pub(crate) fn add_move_constraint(
    access: &mut dyn Access,
    id: &str,
    node: &str,
    prefer: bool,
    until: Option<&str>,
) -> Result<bool, Failure> {
    edit(access, |root| {
        let constraints = root
            .child_or_new("configuration")
            .child_or_new("constraints");
        // Remove expired constraints: they have no effect, and without a DC nothing else removes
        // them.
        let now_s = clock::wall_s();
        constraints.retain_children(|child| {
            !Move::from_constraint(child, now_s)
                .is_some_and(|other| other.rsc == id && other.is_expired(now_s))
        });
        constraints
            .retain_children(|child| !is_move_constraint(child, id, (!prefer).then_some(node)));
        constraints.push(build_move_constraint(id, node, prefer, until));
        Ok(())
    })
}

/// Removes the move and ban constraints of a resource and its members, for one node or all nodes.
pub fn clear(access: &mut dyn Access, id: &str, node: Option<&str>) -> Result<bool, Failure> {
    edit(access, |root| {
        let (resource, _) = object::find_resource_element(root, id)
            .ok_or_else(|| unknown_resource_error(root, id))?;
        let parts = resource
            .descendants()
            .filter(|it| object::is_resource(it.tag()));
        let ids: Vec<String> = parts.filter_map(Element::id).map(str::to_owned).collect();
        root.child_or_new("configuration")
            .child_or_new("constraints")
            .retain_children(|child| !ids.iter().any(|id| is_move_constraint(child, id, node)));
        Ok(())
    })
}

/// Returns the default expiry time of a move (`move-lifetime`); `None` if moves are permanent.
pub fn default_expiry(root: &Element) -> Option<String> {
    let lifetime_s = options::span_ms(&Cib::new(root.clone()), "move-lifetime") / 1000;
    (lifetime_s > 0).then(|| expiry_after(lifetime_s))
}

/// Builds the constraint that `crm_resource --move` and `--ban` create.
pub fn build_move_constraint(id: &str, node: &str, prefer: bool, until: Option<&str>) -> Element {
    // Use Pacemaker's ids. Each node can have its own ban with its own lifetime.
    let (score, own, parts) = if prefer {
        let parts = ["rule", "expr", "lifetime-end"].map(|part| format!("cli-prefer-{part}-{id}"));
        ("INFINITY", format!("cli-prefer-{id}"), parts)
    } else {
        let own = format!("cli-ban-{id}-on-{node}");
        let parts = ["rule", "expr", "lifetime"].map(|part| format!("{own}-{part}"));
        ("-INFINITY", own, parts)
    };
    let [rule, expression, lifetime] = parts;
    let element = Element::new("rsc_location")
        .with("id", own)
        .with("rsc", id)
        .with("role", "Started");
    match until {
        None => element.with("node", node).with("score", score),
        Some(until) => element.with_child(
            Element::new("rule")
                .with("id", rule)
                .with("score", score)
                .with("boolean-op", "and")
                .with_child(
                    Element::new("expression")
                        .with("id", expression)
                        .with("attribute", "#uname")
                        .with("operation", "eq")
                        .with("value", node)
                        .with("type", "string"),
                )
                .with_child(
                    Element::new("date_expression")
                        .with("id", lifetime)
                        .with("operation", "lt")
                        .with("end", until),
                ),
        ),
    }
}

/// Whether a constraint was created by moving or banning this resource. If `node` is given, the
/// constraint must also refer to that node.
pub fn is_move_constraint(constraint: &Element, rsc: &str, node: Option<&str>) -> bool {
    let Some(id) = constraint.id() else {
        return false;
    };
    let is_for_resource = constraint.is("rsc_location")
        && (id == format!("cli-prefer-{rsc}")
            || id == format!("cli-standby-{rsc}")
            || id.strip_prefix(&format!("cli-ban-{rsc}-on-")).is_some());
    let refers_to = |node: &str| {
        constraint.get("node") == Some(node)
            || constraint.descendants().any(|part| {
                part.get("attribute") == Some("#uname") && part.get("value") == Some(node)
            })
    };
    is_for_resource && node.is_none_or(refers_to)
}

/// Returns the time `seconds` from now, formatted for a constraint.
pub fn expiry_after(seconds: u64) -> String {
    let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
    DateTime::from_epoch(clock::wall_s().saturating_add(seconds)).to_string()
}
