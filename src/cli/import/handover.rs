//! Hands addresses over between a VRRP speaker (the `vrrp` agent) and `IPaddr2` resources, in
//! either direction, for example once the last keepalived host has joined the cluster. Two
//! resources with the same address would conflict, so the old one stops first. It stays in the
//! configuration until the operator deletes it, because a resource deleted while running is stopped
//! without ordering.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::language::{Document, Mode, Object, ObjectSection, SyntaxError, parse_all};
use crate::xml::Element;

/// A resource that holds addresses.
struct AddressHolder {
    id: String,
    is_speaker: bool,
    addresses: BTreeSet<IpAddr>,
}

/// Returns the addresses of a `vrrp` or `IPaddr2` primitive.
fn address_holder(element: &Element) -> Option<AddressHolder> {
    let is_speaker = match element.get("type") {
        Some("vrrp") => true,
        Some("IPaddr2") => false,
        _ => return None,
    };
    let pairs = element.descendants().filter(|it| it.is("nvpair"));
    let named =
        pairs.filter(|pair| matches!(pair.get("name"), Some("ip" | "addresses" | "excluded")));
    let all = named
        .filter_map(|pair| pair.get("value"))
        .flat_map(|value| value.split(','));
    // Each entry is an address, optionally followed by a prefix length and options.
    let addresses = all.filter_map(|text| text.trim().split([' ', '/']).next()?.parse().ok());
    Some(AddressHolder {
        id: element.id()?.to_owned(),
        is_speaker,
        addresses: addresses.collect(),
    })
}

/// Returns the group that contains this resource, or the resource itself.
fn group_or_self(document: &Document, id: &str) -> String {
    let objects = document.objects();
    let groups = objects.iter().filter(|(_, element)| element.is("group"));
    let mut parents =
        groups.filter(|(_, group)| group.children().any(|child| child.id() == Some(id)));
    let found = parents.next().and_then(|(_, group)| group.id());
    found.unwrap_or(id).to_owned()
}

fn is_stopped(element: &Element) -> bool {
    let sets = element.children_named("meta_attributes");
    let mut pairs = sets.flat_map(Element::children);
    pairs
        .any(|pair| pair.get("name") == Some("target-role") && pair.get("value") == Some("Stopped"))
}

/// Adds the objects to the configuration. Existing resources that hold the same addresses with the
/// other agent (`vrrp` or `IPaddr2`) are stopped before the new ones start; returns their names.
pub(super) fn add_with_handover(
    document: &mut Document,
    objects: &[Object],
) -> Result<Vec<String>, SyntaxError> {
    document.put_all(objects.to_vec(), Mode::Update)?;
    let is_new = |id: &str| objects.iter().any(|object| object.id() == id);
    let existing = document.objects();
    let all = existing
        .iter()
        .filter_map(|(_, element)| address_holder(element));
    let (new, old): (Vec<AddressHolder>, Vec<AddressHolder>) =
        all.partition(|holder| is_new(&holder.id));
    let mut pairs: Vec<(String, String)> = Vec::new();
    for old in &old {
        let takes_over = |new: &&AddressHolder| {
            new.is_speaker != old.is_speaker && !new.addresses.is_disjoint(&old.addresses)
        };
        if let Some(new) = new.iter().find(takes_over) {
            let pair = (
                group_or_self(document, &old.id),
                group_or_self(document, &new.id),
            );
            if !pairs.contains(&pair) {
                pairs.push(pair);
            }
        }
    }
    // Also stop the route resources that are tied to a replaced speaker.
    for (_, location) in existing
        .iter()
        .filter(|(section, _)| *section == ObjectSection::Constraint)
    {
        let Some(rsc) = location.get("rsc").filter(|rsc| !is_new(rsc)) else {
            continue;
        };
        let mut attributes = location.descendants().filter_map(|it| it.get("attribute"));
        let speaker = attributes.find_map(|name| name.strip_prefix("vrrp-"));
        let with = speaker.and_then(|speaker| {
            let speaker = group_or_self(document, speaker);
            let (_, new) = pairs.iter().find(|(old, _)| *old == speaker)?;
            Some((rsc.to_owned(), new.clone()))
        });
        pairs.extend(with);
    }
    let mut text = String::new();
    for (old, new) in &pairs {
        let stopped = document
            .find(old)
            .is_some_and(|(_, element)| is_stopped(element));
        if let (false, Some(statement)) = (stopped, document.text(old)) {
            text.push_str(&format!(
                "{} \\\n\tmeta target-role=Stopped\n",
                statement.trim_end()
            ));
        }
        text.push_str(&format!(
            "order {old}-before-{new} Mandatory: {old}:stop {new}:start\n"
        ));
    }
    document.put_all(parse_all(&text)?, Mode::Update)?;
    for (old, new) in &pairs {
        // Remove the ordering left by a handover in the opposite direction.
        let reverse_order = format!("{new}-before-{old}");
        if document.find(&reverse_order).is_some() {
            // Cannot fail: the constraint exists and nothing refers to it.
            let _ = document.delete(&reverse_order);
        }
    }
    let mut names: Vec<String> = pairs.into_iter().map(|(old, _)| old).collect();
    names.dedup();
    Ok(names)
}
