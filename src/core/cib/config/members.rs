//! Cluster members in the `<nodes>` section: checks that the policy engine sees every member, and
//! adapts an imported configuration to the current members.
//!
//! The policy engine reads `<node>` elements in order and stops at the first unknown type, such as
//! `normal` from old schemas. Commands are sent to the member whose id and name match the element.

use std::fmt;

use crate::xml::Element;

/// The reason why a member would be excluded from scheduling.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExclusionReason {
    /// No `<node>` has the member's id.
    Missing,
    /// The `<node>` with the member's id has a different name. Holds that name.
    Renamed(String),
    /// The member's `<node>` has an unknown type.
    Type(String),
    /// An earlier `<node>` has an unknown type. Holds its id and type.
    Behind(String, String),
    /// Another `<node>` has the member's name. Holds the id of that `<node>`.
    Twice(String),
}

impl fmt::Display for ExclusionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("there would be no <node> with its id"),
            Self::Renamed(name) => write!(f, "the <node> with its id would be called `{name}`"),
            Self::Type(kind) => write!(
                f,
                "its <node> would have the unsupported type=\"{kind}\" (remove `type`)"
            ),
            Self::Behind(id, kind) => write!(
                f,
                "it would follow <node> {id}, which has the unsupported type=\"{kind}\" (remove \
                 `type` from that node)"
            ),
            Self::Twice(id) => write!(f, "<node> {id} would have the same name"),
        }
    }
}

/// Returns the reason, if any, why these `<nodes>` exclude the given member from scheduling.
pub fn exclusion_reason(nodes: Option<&Element>, id: &str, name: &str) -> Option<ExclusionReason> {
    let mut own = None;
    let mut duplicate = None;
    let mut first_unknown = None;
    for node in nodes.into_iter().flat_map(|it| it.children_named("node")) {
        let Some(node_id) = node.id() else { continue };
        let node_name = node.get("uname").unwrap_or(node_id);
        let unknown = node.get("type").filter(|kind| !is_known_node_type(kind));
        if node_id == id {
            own = Some(match (&first_unknown, unknown) {
                (Some((first, kind)), _) => Err(ExclusionReason::Behind(
                    String::clone(first),
                    String::clone(kind),
                )),
                (None, Some(kind)) => Err(ExclusionReason::Type(kind.to_owned())),
                (None, None) if node_name != name => {
                    Err(ExclusionReason::Renamed(node_name.to_owned()))
                }
                (None, None) => Ok(()),
            });
        } else if first_unknown.is_none()
            && unknown.is_none()
            && node_name.eq_ignore_ascii_case(name)
        {
            duplicate.get_or_insert_with(|| ExclusionReason::Twice(node_id.to_owned()));
        }
        if let Some(kind) = unknown {
            first_unknown.get_or_insert_with(|| (node_id.to_owned(), kind.to_owned()));
        }
    }
    match own {
        None => Some(ExclusionReason::Missing),
        Some(Err(reason)) => Some(reason),
        Some(Ok(())) => duplicate,
    }
}

fn is_known_node_type(kind: &str) -> bool {
    ["member", "remote"]
        .iter()
        .any(|known| kind.eq_ignore_ascii_case(known))
}

/// Returns the `<nodes>` section for an imported configuration. The nodes come from the current
/// section, `now`, because an import does not change the membership. If the imported section,
/// `new`, has a node with the same name, that node supplies the child elements. Remote nodes are
/// part of the configuration, so they are taken from `new`.
pub fn merge_imported_nodes(now: &Element, new: Option<&Element>) -> Element {
    let imported_nodes = || new.into_iter().flat_map(|it| it.children_named("node"));
    let is_remote = |node: &Element| {
        node.get("type")
            .is_some_and(|kind| kind.eq_ignore_ascii_case("remote"))
    };
    let same_name = |node: &Element, other: &Element| {
        let name = |node: &Element| node.get("uname").map(str::to_ascii_lowercase);
        name(node).is_some() && name(node) == name(other)
    };
    let mut nodes = now.without_children();
    for node in now.children() {
        let mut node = node.clone();
        if let Some(imported) = imported_nodes().find(|other| same_name(&node, other)) {
            *node.nodes_mut() = imported.nodes().to_vec();
        }
        nodes.push(node);
    }
    for remote in imported_nodes().filter(|node| is_remote(node)) {
        if !now.children().any(|node| same_name(node, remote)) {
            nodes.push(remote.clone());
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn nodes(inner: &str) -> Element {
        parse(format!("<nodes>{inner}</nodes>"), &Limits::CIB).expect("well-formed")
    }

    #[test]
    fn member_needs_matching_id_name_and_known_type() {
        let reason_for = |inner: &str| exclusion_reason(Some(&nodes(inner)), "2", "b");
        let own = r#"<node id="2" uname="b"/>"#;
        assert_eq!(reason_for(own), None);
        assert_eq!(
            reason_for(r#"<node id="2" uname="b" type="Member"/>"#),
            None
        );
        assert_eq!(
            reason_for(&format!(r#"<node id="r" uname="r" type="remote"/>{own}"#)),
            None
        );
        assert_eq!(
            exclusion_reason(None, "2", "b"),
            Some(ExclusionReason::Missing)
        );
        assert_eq!(
            reason_for(r#"<node id="1084" uname="b"/>"#),
            Some(ExclusionReason::Missing)
        );
        assert_eq!(
            reason_for(r#"<node id="2" uname="a"/>"#),
            Some(ExclusionReason::Renamed("a".into()))
        );
        assert_eq!(
            reason_for(r#"<node id="2" uname="b" type="normal"/>"#),
            Some(ExclusionReason::Type("normal".into()))
        );
        assert_eq!(
            reason_for(&format!(r#"<node id="1" uname="a" type="normal"/>{own}"#)),
            Some(ExclusionReason::Behind("1".into(), "normal".into()))
        );
        assert_eq!(
            reason_for(&format!(r#"<node id="1084" uname="B"/>{own}"#)),
            Some(ExclusionReason::Twice("1084".into()))
        );
        // Nodes after one with an unknown type are ignored.
        let behind =
            format!(r#"{own}<node id="7" uname="p" type="ping"/><node id="8" uname="b"/>"#);
        assert_eq!(reason_for(&behind), None);
    }

    #[test]
    fn imported_configuration_keeps_current_members() {
        let now =
            nodes(r#"<node id="1" uname="a"><utilization id="u"/></node><node id="2" uname="b"/>"#);
        let new = nodes(
            r#"<node id="1084" uname="b" type="normal"><instance_attributes id="x"/></node>
               <node id="1085" uname="c" type="normal"/><node id="r" uname="r" type="remote"/>"#,
        );
        let kept = merge_imported_nodes(&now, Some(&new));
        assert_eq!(
            kept.to_string(),
            r#"<nodes><node id="1" uname="a"><utilization id="u"/></node><node id="2" uname="b"><instance_attributes id="x"/></node><node id="r" uname="r" type="remote"/></nodes>"#
        );
        for (id, name) in [("1", "a"), ("2", "b")] {
            assert_eq!(exclusion_reason(Some(&kept), id, name), None);
        }
        assert_eq!(super::merge_imported_nodes(&now, None), now);
    }
}
