//! Resource sets for all constraint types, with tags and templates expanded (rules/placement §7.2).

use super::super::facts::Facts;
use super::super::index::RscIdx;
use super::super::nvtable::Str;
use crate::terms::text;
use crate::xml::Element;

/// One `resource_set`, or one side of a simple constraint that names a tag.
#[derive(Debug, Clone)]
pub(super) struct ResourceSet {
    pub(super) id: Str,
    /// The configured resource names, with tags and templates expanded.
    pub(super) refs: Vec<Str>,
    /// `sequential`, if given.
    pub(super) sequential: Option<bool>,
    /// `require-all`, if given.
    pub(super) require_all: Option<bool>,
    pub(super) action: Option<Str>,
    pub(super) role: Option<Str>,
    pub(super) score: Option<Str>,
    pub(super) kind: Option<Str>,
    pub(super) symmetrical: Option<bool>,
    /// The legacy `ordering` attribute.
    pub(super) ordering: Option<Str>,
}

impl ResourceSet {
    /// Creates a synthetic set that is not configured as a `resource_set`.
    pub(super) fn synthetic(id: &str, refs: Vec<Str>, sequential: Option<bool>) -> Self {
        Self {
            id: id.into(),
            refs,
            sequential,
            require_all: None,
            action: None,
            role: None,
            score: None,
            kind: None,
            symmetrical: None,
            ordering: None,
        }
    }

    fn read(element: &Element) -> Self {
        let get = |name: &str| element.get(name).map(Str::from);
        let flag = |name: &str| element.get(name).map(|value| text::is_true(Some(value)));
        Self {
            id: element.get("id").unwrap_or_default().into(),
            refs: element
                .children_named("resource_ref")
                .filter_map(|reference| reference.get("id").map(Str::from))
                .collect(),
            sequential: flag("sequential"),
            require_all: flag("require-all"),
            action: get("action"),
            role: get("role"),
            score: get("score"),
            kind: get("kind"),
            symmetrical: flag("symmetrical"),
            ordering: get("ordering"),
        }
    }

    /// Resolves the set's names to resources. Returns the first unknown name as the error.
    pub(super) fn resources(&self, facts: &Facts) -> Result<Vec<RscIdx>, Str> {
        self.refs
            .iter()
            .map(|id| facts.rsc_named(id).ok_or_else(|| Str::clone(id)))
            .collect()
    }
}

/// Reads the sets of a constraint in order, with tags expanded. // rules/placement §7.2
pub(super) fn read_all(facts: &Facts, constraint: &Element) -> Vec<ResourceSet> {
    let document = &facts.context.document;
    let sets: Vec<ResourceSet> = constraint
        .children_named("resource_set")
        .filter_map(|set| document.resolve(set))
        .map(ResourceSet::read)
        .collect();
    let known = |id: &Str| facts.rsc_named(id).is_some() || tagged_resources(facts, id).is_some();
    if !sets.iter().flat_map(|set| &set.refs).all(known) {
        return sets;
    }
    let unfold = |mut set: ResourceSet| {
        set.refs = set
            .refs
            .iter()
            .flat_map(|id| match facts.rsc_named(id) {
                Some(_) => vec![Str::clone(id)],
                None => tagged_resources(facts, id).unwrap_or_default(),
            })
            .collect();
        set
    };
    sets.into_iter().map(unfold).collect()
}

/// Returns the resources of a template or tag, or `None` if the name is neither or has no
/// resources. // rules/placement §7.2
pub(super) fn tagged_resources(facts: &Facts, id: &str) -> Option<Vec<Str>> {
    let found = facts.templates.get(id).or_else(|| facts.tags.get(id))?;
    (!found.is_empty()).then(|| found.clone())
}

/// The target of one side of a simple constraint.
pub(super) enum ConstraintTarget {
    /// A resource.
    Rsc(RscIdx),
    /// A tag or template.
    Tag(Vec<Str>),
}

/// Resolves a name in a simple constraint.
pub(super) fn resolve_target(facts: &Facts, id: &str) -> Option<ConstraintTarget> {
    match facts.rsc_named(id) {
        Some(rsc) => Some(ConstraintTarget::Rsc(rsc)),
        None => tagged_resources(facts, id).map(ConstraintTarget::Tag),
    }
}
