//! Finds the configuration objects that a change deletes. A text that replaces the configuration
//! deletes everything that it omits, so the API reports deletions. It refuses those of running
//! resources unless forced, and all of them on request.

use std::collections::BTreeSet;

use crate::cib::edit::configuration_of;
use crate::terms::CrmExit;
use crate::xml::Element;
use systole_admin::failure::Failure;
use systole_admin::ops::deletions::refuse_omitted;
use systole_admin::ops::object::is_resource;
use systole_admin::ops::safeguards::removed_safeguards;

/// Maximum number of objects named in a refusal.
const MAX_NAMED_OBJECTS: usize = 20;

/// Whether a change may delete objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeletionPolicy {
    /// Delete them, and list them in the notes.
    Report,
    /// Like `Report`, but reject the change if it deletes a running resource.
    ProtectRunning,
    /// Like `Report`, with a note if `ProtectRunning` would reject the change.
    WarnOfRunning,
    /// Reject the change.
    Refuse,
    /// Like `Refuse`, and also reject a change that lifts a hold, as a text does by omitting it.
    RefuseWithHolds,
}

impl DeletionPolicy {
    /// Returns one note per object that is in the CIB `old` but not in `new`.
    ///
    /// # Errors
    /// Names the objects if deletions are refused.
    pub(super) fn check(self, old: &Element, new: &Element) -> Result<Vec<String>, Failure> {
        let kept: BTreeSet<String> = objects(new).into_iter().collect();
        let mut deleted = objects(old);
        deleted.retain(|object| !kept.contains(object));
        let mut notes = Vec::from_iter(deleted.iter().map(|it| format!("deletes {it}")));
        match self {
            Self::Refuse | Self::RefuseWithHolds if !deleted.is_empty() => {}
            Self::RefuseWithHolds => return refuse_lifted_holds(old, new).map(|()| notes),
            Self::Refuse | Self::Report => return Ok(notes),
            Self::WarnOfRunning => {
                let refusal = refuse_omitted(old, new, |_| true).err();
                notes.extend(refusal.map(|it| format!("{it}; this needs \"force\"")));
                return Ok(notes);
            }
            Self::ProtectRunning => {
                let hint = "nothing was changed; to keep the objects that a text omits, send \"how\": \
                     \"update\"; to delete them, stop them first or send \"force\": true";
                refuse_omitted(old, new, |_| true).map_err(|it| it.with_hint(hint))?;
                return Ok(notes);
            }
        }
        let (named, others) = deleted.split_at(deleted.len().min(MAX_NAMED_OBJECTS));
        let mut text = format!(
            "nothing was changed: \"safe\" is set, and the change would delete {}",
            named.join(", ")
        );
        if !others.is_empty() {
            text.push_str(&format!(" and {} more", others.len()));
        }
        let hint = "to keep the objects that a text omits, send \"how\": \"update\"; to delete them, \
             omit \"safe\"";
        Err(Failure::new(CrmExit::UNSAFE, text).with_hint(hint))
    }
}

fn refuse_lifted_holds(old: &Element, new: &Element) -> Result<(), Failure> {
    let (old, new) = (configuration_of(old), configuration_of(new));
    let lifted = removed_safeguards(&old, &new, crate::clock::wall_s());
    if lifted.is_empty() {
        return Ok(());
    }
    let text = format!(
        "nothing was changed: \"safe\" is set, and the text {}",
        lifted.join("; ")
    );
    Err(Failure::new(CrmExit::UNSAFE, text).with_hint("if that is intended, omit \"safe\""))
}

/// Returns the objects of a CIB's configuration in document order, each as `KIND NAME`.
fn objects(cib: &Element) -> Vec<String> {
    let mut found = Vec::new();
    for section in cib
        .child("configuration")
        .into_iter()
        .flat_map(Element::children)
    {
        let options = || section.descendants().filter(|it| it.is("nvpair")).collect();
        let children = || section.children().collect();
        let (kind, key, elements): (_, _, Vec<&Element>) = match section.tag() {
            "resources" => {
                let resources = section.descendants().filter(|it| is_resource(it.tag()));
                ("resource", "id", resources.collect())
            }
            "crm_config" => ("property", "name", options()),
            "rsc_defaults" => ("resource default", "name", options()),
            "op_defaults" => ("operation default", "name", options()),
            "nodes" => ("node", "uname", children()),
            "constraints" => ("constraint", "id", children()),
            "fencing-topology" => ("fencing level", "id", children()),
            "acls" => ("ACL entry", "id", children()),
            "alerts" => ("alert", "id", children()),
            "tags" => ("tag", "id", children()),
            other => (other, "id", children()),
        };
        let names = elements.into_iter().filter_map(|it| it.get(key));
        found.extend(names.map(|name| format!("{kind} {name}")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn cib(configuration: &str) -> Element {
        let text = format!("<cib><configuration>{configuration}</configuration></cib>");
        parse(&text, &Limits::CIB).expect("well-formed")
    }

    #[test]
    fn lists_deleted_members_and_options_but_not_moved_resources() {
        let old = cib(
            "<crm_config><cluster_property_set id='s'><nvpair id='p' name='enable-acl'/>\
             </cluster_property_set></crm_config>\
             <resources><group id='app'><primitive id='vip'/><primitive id='db'/></group></resources>\
             <constraints><rsc_location id='near'/></constraints>",
        );
        let new = cib("<resources><primitive id='vip'/></resources>");
        assert_eq!(
            DeletionPolicy::Report.check(&old, &new).expect("allowed"),
            [
                "deletes property enable-acl",
                "deletes resource app",
                "deletes resource db",
                "deletes constraint near"
            ]
        );
        assert!(DeletionPolicy::Refuse.check(&old, &new).is_err());
        let added = DeletionPolicy::Refuse.check(&new, &old);
        assert!(added.expect("nothing is deleted").is_empty());
    }
}
