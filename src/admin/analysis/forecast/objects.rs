//! The objects affected by a change, from the user's point of view. A resource that is moved into a
//! group is listed as changed, not as deleted. New members of a new group are listed as added.

use std::fmt;

use serde::Serialize;

use crate::{
    cib::{Patch, patch},
    ops::object::{find_resource_element, is_resource},
    raft::{AffectedObject, ObjectChangeKind},
    xml::Element,
};

/// A changed object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ForecastObject {
    /// The object's id and the kind of change.
    #[serde(flatten)]
    pub(crate) affected: AffectedObject,
    /// The group, clone or bundle that the object moves into.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) into: Option<String>,
    /// The group, clone or bundle that the object moves out of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) out_of: Option<String>,
    /// The name of a node, whose id is a number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
}

impl fmt::Display for ForecastObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let affected = AffectedObject {
            id: self.name.as_ref().unwrap_or(&self.affected.id).clone(),
            how: self.affected.how,
        };
        match (&self.into, &self.out_of) {
            (Some(into), _) => write!(f, "{affected} (into {into})"),
            (None, Some(out_of)) => write!(f, "{affected} (out of {out_of})"),
            (None, None) => write!(f, "{affected}"),
        }
    }
}

/// Returns the objects affected by the patch from `old` to `new`, without duplicates.
pub(super) fn changed_objects(patch: &Patch, old: &Element, new: &Element) -> Vec<ForecastObject> {
    let mut found: Vec<ForecastObject> = Vec::new();
    let mut add = |object: ForecastObject| {
        if found.iter().all(|it| it.affected.id != object.affected.id) {
            found.push(object);
        }
    };
    for affected in AffectedObject::from_patch(patch) {
        let members = match affected.how {
            ObjectChangeKind::Added => find_resource_element(new, &affected.id).map(|(it, _)| it),
            ObjectChangeKind::Changed | ObjectChangeKind::Removed => None,
        };
        for member in members.into_iter().flat_map(Element::descendants) {
            let id = member.id().filter(|_| is_resource(member.tag()));
            if let Some(id) = id.filter(|id| *id != affected.id) {
                let id = id.to_owned();
                let how = ObjectChangeKind::Added;
                add(classify_object(AffectedObject { id, how }, old, new));
            }
        }
        add(classify_object(affected, old, new));
    }
    found
}

/// Lists what differs between two CIBs, such as `+vip`. The list is empty only if nothing does.
pub fn describe_changes(old: &Element, new: &Element) -> Vec<String> {
    let patch = patch::diff(old, new).without_versions();
    let objects = changed_objects(&patch, old, new);
    if objects.is_empty() && !patch.changes.is_empty() {
        return vec!["~configuration".to_owned()];
    }
    objects.iter().map(ToString::to_string).collect()
}

/// Marks a resource that exists in both CIBs as changed, and records a change of parent.
fn classify_object(affected: AffectedObject, old: &Element, new: &Element) -> ForecastObject {
    let parent_id = |root| {
        let (_, parent) = find_resource_element(root, &affected.id)?;
        Some(parent.and_then(Element::id).map(str::to_owned))
    };
    let (Some(before), Some(after)) = (parent_id(old), parent_id(new)) else {
        let node_name = |root: &Element| {
            let nodes = root.descend(&["configuration", "nodes"])?;
            nodes
                .child_by_id("node", &affected.id)?
                .get("uname")
                .map(str::to_owned)
        };
        return ForecastObject {
            name: node_name(new).or_else(|| node_name(old)),
            affected,
            into: None,
            out_of: None,
        };
    };
    let moved = before != after;
    ForecastObject {
        affected: AffectedObject {
            how: ObjectChangeKind::Changed,
            ..affected
        },
        into: after.filter(|_| moved),
        out_of: before.filter(|_| moved),
        name: None,
    }
}

#[cfg(test)]
mod tests {
    use crate::xml::{Limits, parse};

    fn describe_changes(old: &str, new: &str) -> String {
        let read = |text: &str| {
            let text =
                format!("<cib><configuration><resources>{text}</resources></configuration></cib>");
            parse(&text, &Limits::CIB).expect("well-formed")
        };
        let (old, new) = (read(old), read(new));
        super::describe_changes(&old, &new).join(" ")
    }

    #[test]
    fn resource_moved_into_group_is_not_reported_as_deleted() {
        let (vip, db) = ("<primitive id='vip'/>", "<primitive id='db'/>");
        let app = format!("<group id='app'>{vip}{db}</group>");
        assert_eq!(describe_changes(vip, &app), "~vip (into app) +db +app");
        assert_eq!(describe_changes(&app, vip), "-app ~vip (out of app)");
        assert_eq!(describe_changes(&app, ""), "-app");
        assert_eq!(describe_changes(vip, db), "-vip +db");
    }
}
