//! Finds what a change deletes. A generator that fails halfway leaves a file that is valid, and would
//! delete everything that was to follow.

use std::collections::BTreeSet;

use systole_host::process::secrets::Secret;

use super::{MAX_NAMED, Objection, ObjectionKind};
use crate::{
    cib::{Cib, edit::configuration_of},
    ops::{
        configuration::deleted_resources,
        facts::{facts_of, running_on},
        object::is_resource,
        secrets,
    },
    xml::Element,
};

/// Objects if the CIB `new` lacks a resource that runs according to `old`, and `is_omitted` says that
/// nobody asked for its deletion.
pub(super) fn omission(
    old: &Element,
    new: &Element,
    is_omitted: impl Fn(&str) -> bool,
) -> Option<Objection> {
    let mut deleted = deleted_resources(&configuration_of(old), &configuration_of(new));
    deleted.retain(|id| is_omitted(id));
    let facts = (!deleted.is_empty()).then(|| facts_of(&Cib::new(old.clone())))?;
    let describe = |id: &String| Some(format!("{id} (on {})", running_on(&facts, id)?));
    let mut running = deleted.iter().filter_map(describe);
    let mut named: Vec<String> = running.by_ref().take(MAX_NAMED).collect();
    named.extend(running.next().map(|_| "more".to_owned()));
    let text = format!(
        "the new configuration would stop and delete running resources: {}",
        named.join(", ")
    );
    (!named.is_empty()).then(|| Objection::new(ObjectionKind::Omission, text))
}

/// Objects to each secret that ends although nobody has asked for that: a file omits its resource, or
/// the resource seems to get another id. `stored` has the secrets that come with the change.
pub(super) fn lost_secrets(
    old: &Element,
    new: &Element,
    stored: &[Secret],
    is_omitted: impl Fn(&str) -> bool,
) -> Vec<Objection> {
    let (old, new) = (configuration_of(old), configuration_of(new));
    let added = secrets::ended(&new, &old);
    let is_stored = |id, name| stored.iter().any(|it| it.rsc == id && it.param == name);
    let is_renamed = |name| {
        added
            .iter()
            .any(|&it| it.1 == name && !is_stored(it.0, it.1))
    };
    let lost = secrets::ended(&old, &new).into_iter();
    lost.filter(|(id, name)| is_omitted(id) || is_renamed(*name))
        .map(|(id, name)| Objection {
            remedy: Some("to keep it, use crm configure rename on the running cluster, also to take a rename back; to end it, use crm configure delete"),
            ..Objection::new(
                ObjectionKind::Omission,
                format!("the secret {name} of {id} would be deleted for good"),
            )
        })
        .collect()
}

/// Describes each object that is in the CIB `old` but not in `new`.
pub(super) fn describe(old: &Element, new: &Element) -> Vec<String> {
    let kept = BTreeSet::from_iter(objects(new));
    let deleted = objects(old).into_iter().filter(|it| !kept.contains(it));
    (deleted.map(|(kind, name)| format!("deletes {kind} {name}"))).collect()
}

/// Returns the objects of a CIB's configuration in document order, each with its kind.
fn objects(cib: &Element) -> Vec<(&str, &str)> {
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
        found.extend(names.map(|name| (kind, name)));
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
            describe(&old, &new),
            [
                "deletes property enable-acl",
                "deletes resource app",
                "deletes resource db",
                "deletes constraint near"
            ]
        );
        assert!(describe(&new, &old).is_empty());
    }
}
