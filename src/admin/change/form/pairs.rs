//! Reads and writes an object's name-value pairs. A field stands for the pair that takes precedence
//! among the sets without a rule. Sets with a rule are never changed.

use std::collections::BTreeSet;

use super::field::{Field, FieldSection, Lock, PairSet, Slot, ValueType};
use crate::{
    cib::config::nvset,
    language::SecretMasker,
    xml::{Element, id_of},
};

/// Prefix of a value that is stored with `crm resource secret`.
const SECRET_REFERENCE: &str = "lrm://";

/// Generates ids that are not in use.
pub(super) struct IdGenerator(BTreeSet<String>);

impl IdGenerator {
    pub(super) fn new(configuration: &Element) -> Self {
        let ids = configuration.descendants().filter_map(Element::id);
        Self(ids.map(str::to_owned).collect())
    }

    /// Marks an id as used.
    pub(super) fn reserve(&mut self, id: &str) {
        self.0.insert(id.to_owned());
    }

    /// Returns the wanted id, with a numeric suffix if it is in use.
    pub(super) fn generate(&mut self, wanted: &str) -> String {
        let wanted = id_of(wanted);
        let mut id = wanted.clone();
        for number in 0.. {
            if self.0.insert(id.clone()) {
                break;
            }
            id = format!("{wanted}-{number}");
        }
        id
    }
}

/// The pair that determines a value.
struct EffectivePair<'a> {
    pair: &'a Element,
    /// Whether the pair or its set is included with `id-ref`.
    is_shared: bool,
}

fn find_effective<'a>(
    configuration: &'a Element,
    owner: &'a Element,
    set: PairSet,
    name: &str,
) -> Option<EffectivePair<'a>> {
    let sets = nvset::sets(configuration, owner, set.tag());
    sets.into_iter().find_map(|found| {
        found.children_named("nvpair").find_map(|entry| {
            let pair = nvset::resolve(configuration, entry)?;
            (pair.get("name") == Some(name)).then(|| EffectivePair {
                pair,
                is_shared: entry.has("id-ref") || !is_own_set(owner, found),
            })
        })
    })
}

fn is_own_set(owner: &Element, set: &Element) -> bool {
    owner.children().any(|it| it.id() == set.id())
}

/// Returns the names that have a value in sets with a rule, or in sets without one.
pub(super) fn configured_names<'a>(
    configuration: &'a Element,
    owner: &'a Element,
    set: PairSet,
    with_rule: bool,
) -> BTreeSet<&'a str> {
    let sets = owner.children().filter(|it| it.is(set.tag()));
    sets.filter_map(|it| nvset::resolve(configuration, it))
        .filter(|it| it.child("rule").is_some() == with_rule)
        .flat_map(|it| nvset::pairs(configuration, it))
        .map(|(name, _)| name)
        .collect()
}

/// Fills in the configured values of these fields, and adds a text field in `section` for each
/// other configured name.
pub(super) fn load_values(
    configuration: &Element,
    owner: &Element,
    (set, section): (PairSet, FieldSection),
    fields: &mut Vec<Field>,
) {
    for name in configured_names(configuration, owner, set, false) {
        let slot = Slot::Pair(set, name.to_owned());
        if !fields.iter().any(|it| it.slot == slot) {
            fields.push(Field::new(slot, section, ValueType::Text));
        }
    }
    let (masker, ruled) = (
        SecretMasker::default(),
        configured_names(configuration, owner, set, true),
    );
    for field in fields {
        let name = match &field.slot {
            Slot::Pair(own, name) if *own == set => name.as_str(),
            _ => continue,
        };
        field.has_rule = ruled.contains(name);
        field.is_secret |= masker.is_secret(name);
        if field.is_secret {
            field.value_type = ValueType::Text;
        }
        let Some(found) = find_effective(configuration, owner, set, name) else {
            continue;
        };
        field.current = found.pair.get("value").unwrap_or_default().to_owned();
        field.is_advanced = false;
        if masker.hides(name, &field.current) {
            (field.is_secret, field.value_type) = (true, ValueType::Text);
        }
        if field.current.starts_with(SECRET_REFERENCE) {
            (field.lock, field.is_secret) = (Some(Lock::StoredSecret), true);
        } else if found.is_shared {
            field.lock = Some(Lock::Shared);
        }
    }
}

/// Sets a value, or removes it if it is empty.
pub(super) fn store_value(
    configuration: &Element,
    owner: &mut Element,
    (set, name): (PairSet, &str),
    value: &str,
    ids: &mut IdGenerator,
) {
    let effective = find_effective(configuration, owner, set, name).filter(|it| !it.is_shared);
    match effective.and_then(|it| it.pair.id()).map(str::to_owned) {
        Some(id) if value.is_empty() => remove_pair(configuration, owner, set, &id),
        Some(id) => {
            let sets = owner.children_mut().filter(|it| it.is(set.tag()));
            let pairs = sets.flat_map(Element::children_mut);
            for pair in pairs.filter(|it| it.id() == Some(&id)) {
                pair.set("value", value);
            }
        }
        None if value.is_empty() => {}
        None => add_pair(configuration, owner, (set, name), value, ids),
    }
}

/// Removes a pair. Also removes its set if that becomes empty and nothing refers to it.
fn remove_pair(configuration: &Element, owner: &mut Element, set: PairSet, id: &str) {
    let mut emptied = None;
    for found in owner.children_mut().filter(|it| it.is(set.tag())) {
        if found.child_by_id("nvpair", id).is_some() {
            found.retain_children(|pair| pair.id() != Some(id));
            emptied = found
                .id()
                .filter(|_| found.nodes().is_empty())
                .map(str::to_owned);
        }
    }
    let is_unused = |id: &String| {
        let mut all = configuration.descendants();
        !all.any(|it| it.get("id-ref") == Some(id) || it.get("reference") == Some(id))
    };
    if let Some(id) = emptied.filter(is_unused) {
        owner.retain_children(|it| it.id() != Some(&id));
    }
}

/// Adds a pair. For a resource, it goes into the set with the lowest precedence, so that it does
/// not hide a value that depends on a rule.
fn add_pair(
    configuration: &Element,
    owner: &mut Element,
    (set, name): (PairSet, &str),
    value: &str,
    ids: &mut IdGenerator,
) {
    let sets = nvset::sets(configuration, owner, set.tag());
    let mut own = sets.into_iter().filter(|it| is_own_set(owner, it));
    let existing = match set {
        PairSet::Property => own.find(|it| it.id() == Some(nvset::BOOTSTRAP)),
        PairSet::Parameter | PairSet::Meta => own.next_back(),
    };
    let set_id = match existing.and_then(Element::id).map(str::to_owned) {
        Some(id) => id,
        None => {
            let id = ids.generate(&match set {
                PairSet::Property => nvset::BOOTSTRAP.to_owned(),
                _ => format!("{}-{}", owner.id().unwrap_or_default(), set.tag()),
            });
            // Among sets with equal scores, the first has the lowest precedence.
            let nodes = owner.nodes_mut();
            let is_set = |it: &Element| it.is(set.tag());
            let first = nodes
                .iter()
                .position(|it| it.as_element().is_some_and(is_set));
            let new = Element::new(set.tag()).with("id", &id);
            nodes.insert(first.unwrap_or(nodes.len()), new.into());
            id
        }
    };
    let pair = Element::new("nvpair")
        .with("id", ids.generate(&format!("{set_id}-{name}")))
        .with("name", name)
        .with("value", value);
    if let Some(found) = owner.children_mut().find(|it| it.id() == Some(&set_id)) {
        found.push(pair);
    }
}
