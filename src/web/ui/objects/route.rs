//! The URLs of the object forms.

use crate::ui::components::percent_encode;
use systole_admin::change::form::ObjectKind;

/// The kinds of object that can be created, with their path segments.
const NEW_KINDS: [(ObjectKind, &str); 7] = [
    (ObjectKind::Resource, "resource"),
    (ObjectKind::FenceDevice, "fence-device"),
    (ObjectKind::Group, "group"),
    (ObjectKind::Clone, "clone"),
    (ObjectKind::Location, "location"),
    (ObjectKind::Colocation, "colocation"),
    (ObjectKind::Order, "order"),
];

/// A page below `/configuration` about single objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::ui) enum ObjectRoute {
    List,
    New(ObjectKind),
    NewService,
    Edit(String),
    Delete(String),
    Properties,
    /// The review of the staged edits.
    Staged,
}

impl ObjectRoute {
    /// Parses the decoded path segments after `/configuration`.
    pub(in crate::ui) fn parse(segments: &[&str]) -> Option<Self> {
        Some(match segments {
            ["objects"] => Self::List,
            ["objects", id, "edit"] => Self::Edit((*id).to_owned()),
            ["objects", id, "delete"] => Self::Delete((*id).to_owned()),
            ["new", "service"] => Self::NewService,
            ["new", kind] => Self::New(NEW_KINDS.iter().find(|it| it.1 == *kind)?.0),
            ["staged"] => Self::Staged,
            ["properties"] => Self::Properties,
            _ => return None,
        })
    }

    pub(in crate::ui) fn path(&self) -> String {
        let rest = match self {
            Self::Staged => "staged".to_owned(),
            Self::NewService => "new/service".to_owned(),
            Self::List => "objects".to_owned(),
            Self::Edit(id) => format!("objects/{}/edit", percent_encode(id)),
            Self::Delete(id) => format!("objects/{}/delete", percent_encode(id)),
            Self::New(kind) => match NEW_KINDS.iter().find(|it| it.0 == *kind) {
                Some((_, segment)) => format!("new/{segment}"),
                None => return Self::Properties.path(),
            },
            Self::Properties => "properties".to_owned(),
        };
        format!("/configuration/{rest}")
    }
}
