//! Hands addresses over between a VRRP speaker (the `vrrp` agent) and `IPaddr2` resources, in
//! either direction. This happens, for example, once the last keepalived host has joined the
//! cluster.
//!
//! Two resources with the same address would conflict, so the old resource is stopped before the
//! new one starts. The old resource stays in the configuration until the operator deletes it. If it
//! were deleted while running, its stop would not be ordered before the start of the new one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::language::{Document, Mode, Object, ObjectSection, SyntaxError, parse_all};
use crate::xml::Element;

/// An address, and the scope in which it must be unique.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HeldAddress {
    pub(super) ip: IpAddr,
    /// The interface of an IPv6 link-local address.
    pub(super) link: Option<String>,
    pub(super) namespace: Option<String>,
}

impl HeldAddress {
    pub(super) fn new(ip: IpAddr, nic: Option<&str>, namespace: Option<&str>) -> Self {
        let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        HeldAddress {
            ip,
            link: nic.filter(|_| is_link_local).map(str::to_owned),
            namespace: namespace.map(str::to_owned),
        }
    }
}

/// A resource that holds addresses.
struct AddressHolder {
    id: String,
    is_speaker: bool,
    addresses: BTreeSet<HeldAddress>,
}

/// Returns the addresses in the parameters of a primitive.
pub(super) fn held_addresses(element: &Element) -> Vec<HeldAddress> {
    let values = |names: &[&str]| -> Vec<&str> {
        let pairs = element.descendants().filter(|it| it.is("nvpair"));
        let named = pairs.filter(|pair| pair.get("name").is_some_and(|it| names.contains(&it)));
        named.filter_map(|pair| pair.get("value")).collect()
    };
    let nic = values(&["nic", "interface"]).first().copied();
    let namespace = values(&["network_namespace"]).first().copied();
    let lists = values(&["ip", "addresses", "excluded"]);
    // Each entry is an address, optionally followed by a prefix length and options.
    let parse = |text: &str| {
        let ip = text.trim().split([' ', '/']).next()?.parse().ok()?;
        let dev = text.split(' ').skip_while(|word| *word != "dev").nth(1);
        let dev = dev.or(text.split(' ').find_map(|it| it.strip_prefix("nic=")));
        Some(HeldAddress::new(ip, dev.or(nic), namespace))
    };
    let entries = lists.iter().flat_map(|list| list.split(','));
    entries.filter_map(parse).collect()
}

/// Returns the addresses of a primitive that holds any.
fn address_holder(element: &Element) -> Option<AddressHolder> {
    let is_speaker = match element.get("type") {
        Some("vrrp") => true,
        Some("IPaddr" | "IPaddr2" | "Addresses") => false,
        _ => return None,
    };
    Some(AddressHolder {
        id: element.id()?.to_owned(),
        is_speaker,
        addresses: held_addresses(element).into_iter().collect(),
    })
}

/// Finds a resource in `generated` that shares an address with a resource outside that set. Both
/// must be VRRP speakers, or both plain address resources. Returns both ids and the address.
pub(super) fn find_duplicate(
    document: &Document,
    generated: &BTreeSet<String>,
) -> Option<(String, String, IpAddr)> {
    let objects = document.objects();
    let all = objects.iter().filter_map(|(_, it)| address_holder(it));
    let (new, old): (Vec<AddressHolder>, Vec<AddressHolder>) =
        all.partition(|holder| generated.contains(&holder.id));
    old.iter().find_map(|old| {
        let mut rivals = new.iter().filter(|new| new.is_speaker == old.is_speaker);
        rivals.find_map(|new| {
            let address = new.addresses.intersection(&old.addresses).next()?;
            Some((new.id.clone(), old.id.clone(), address.ip))
        })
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

/// Returns the resources among `objects` that report the state of the failover unit `unit`.
fn notifiers<'o>(objects: &'o [Object], unit: &str) -> Vec<&'o str> {
    objects
        .iter()
        .filter(|object| object.element.get("then") == Some(unit))
        .filter_map(|object| object.element.get("first"))
        .filter(|first| first.starts_with("notify-") && !first.starts_with("notify-reader"))
        .collect()
}

/// Adds the objects to the configuration. If an existing resource holds the same addresses with the
/// other agent (`vrrp` or `IPaddr2`), it is stopped before the new resource starts. Returns the
/// names of the stopped resources.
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
        // Start each notifier (a resource that runs the notify scripts) after the old resource has
        // stopped. Otherwise the notifier would mistake the old resource's addresses for those of
        // the new resource.
        for notifier in notifiers(objects, new) {
            text.push_str(&format!(
                "order {old}-before-{notifier} Optional: {old}:stop {notifier}:start \
                 symmetrical=false\n"
            ));
        }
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
