//! The objects affected by a change, from the user's point of view: a resource moved into a group
//! is changed rather than deleted, and new members of a new group are listed as added.

use std::fmt;

use serde::Serialize;

use crate::{
    cib::Patch,
    ops::object::{find_resource_element, is_resource},
    raft::{AffectedObject, ObjectChangeKind},
    xml::Element,
};

/// A changed object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ForecastObject {
    /// The object's id and the kind of change.
    #[serde(flatten)]
    pub(crate) touched: AffectedObject,
    /// The group, clone or bundle that the object moves into.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) into: Option<String>,
    /// The group, clone or bundle that the object moves out of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) out_of: Option<String>,
}

impl fmt::Display for ForecastObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let touched = &self.touched;
        match (&self.into, &self.out_of) {
            (Some(into), _) => write!(f, "{touched} (into {into})"),
            (None, Some(out_of)) => write!(f, "{touched} (out of {out_of})"),
            (None, None) => write!(f, "{touched}"),
        }
    }
}

/// Returns the objects affected by the patch from `old` to `new`, without duplicates.
pub(super) fn changed_objects(patch: &Patch, old: &Element, new: &Element) -> Vec<ForecastObject> {
    let mut found: Vec<ForecastObject> = Vec::new();
    let mut note = |object: ForecastObject| {
        if found.iter().all(|it| it.touched.id != object.touched.id) {
            found.push(object);
        }
    };
    for touched in AffectedObject::of(patch) {
        let members = match touched.how {
            ObjectChangeKind::Added => find_resource_element(new, &touched.id).map(|(it, _)| it),
            ObjectChangeKind::Changed | ObjectChangeKind::Removed => None,
        };
        for member in members.into_iter().flat_map(Element::descendants) {
            let id = member.id().filter(|_| is_resource(member.tag()));
            if let Some(id) = id.filter(|id| *id != touched.id) {
                let id = id.to_owned();
                let how = ObjectChangeKind::Added;
                note(classify_object(AffectedObject { id, how }, old, new));
            }
        }
        note(classify_object(touched, old, new));
    }
    found
}

/// Marks a resource that exists in both CIBs as changed, and records a change of parent.
fn classify_object(touched: AffectedObject, old: &Element, new: &Element) -> ForecastObject {
    let place = |root| {
        let (_, parent) = find_resource_element(root, &touched.id)?;
        Some(parent.and_then(Element::id).map(str::to_owned))
    };
    let (Some(before), Some(after)) = (place(old), place(new)) else {
        return ForecastObject {
            touched,
            into: None,
            out_of: None,
        };
    };
    let moved = before != after;
    ForecastObject {
        touched: AffectedObject {
            how: ObjectChangeKind::Changed,
            ..touched
        },
        into: after.filter(|_| moved),
        out_of: before.filter(|_| moved),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::patch;
    use crate::xml::{Limits, parse};

    fn told(old: &str, new: &str) -> String {
        let read = |text: &str| {
            let text =
                format!("<cib><configuration><resources>{text}</resources></configuration></cib>");
            parse(&text, &Limits::CIB).expect("well-formed")
        };
        let (old, new) = (read(old), read(new));
        let all = changed_objects(&patch::diff(&old, &new), &old, &new);
        let all: Vec<String> = all.iter().map(ToString::to_string).collect();
        all.join(" ")
    }

    #[test]
    fn resource_moved_into_group_is_not_reported_as_deleted() {
        let (vip, db) = ("<primitive id='vip'/>", "<primitive id='db'/>");
        let app = format!("<group id='app'>{vip}{db}</group>");
        assert_eq!(told(vip, &app), "~vip (into app) +db +app");
        assert_eq!(told(&app, vip), "-app ~vip (out of app)");
        assert_eq!(told(&app, ""), "-app");
        assert_eq!(told(vip, db), "-vip +db");
    }
}
