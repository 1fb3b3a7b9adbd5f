//! Schema validation. `schema/table.rs` lists each element's attributes, their types and its
//! children. Rules that a table cannot express, such as alternative or co-dependent attributes, are
//! checked here. All violations are reported at once, each with element, id, line and remedy.
//!
//! The status section is not validated, because software writes it, including newer releases.

mod rng;
mod table;

use foldhash::fast::RandomState;
use indexmap::{IndexMap, IndexSet, map::Entry};

use super::{Cib, SCHEMA, Violation};
use crate::{
    terms::{Role, Score, span, text},
    xml::{Element, is_id},
};
use table::{AttributeRule, AttributeType, ElementRules};

/// How strictly a document is validated. All members must reject the same changes, so the
/// strictness depends on the cluster level (the cluster-wide compatibility version).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaStrictness {
    /// Every value must match its type, as in the first releases.
    Exact,
    /// Accepts any text where Pacemaker does. An unparsable value causes a warning and is treated
    /// as unset.
    Lenient,
    /// Rejects only what Pacemaker's schema also rejects. Allows invalid XPaths, whitespace around
    /// a score, and constraints between a resource and itself.
    Common,
}

/// The known schema versions, in order.
const SCHEMA_VERSIONS: [(u32, &[u32]); 4] = [
    (1, &[0, 2, 3]),
    (2, &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]),
    (3, &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]),
    (4, &[0]),
];

/// Parses a schema name into its version, if it is known.
pub fn version(name: &str) -> Option<(u32, u32)> {
    let (major, minor) = name.strip_prefix("pacemaker-")?.split_once('.')?;
    let (major, minor) = (major.parse().ok()?, minor.parse().ok()?);
    let known = SCHEMA_VERSIONS
        .iter()
        .any(|(m, minors)| *m == major && minors.contains(&minor));
    known.then_some((major, minor))
}

/// Returns the known schema names, oldest first.
pub fn names() -> impl Iterator<Item = String> {
    let all = SCHEMA_VERSIONS
        .iter()
        .flat_map(|(major, minors)| minors.iter().map(move |minor| (major, minor)));
    all.map(|(major, minor)| format!("pacemaker-{major}.{minor}"))
}

/// Returns a schema's RELAX NG grammar, or `None` if the schema is unknown.
pub fn rng(name: &str) -> Option<String> {
    let name = if name == "pacemaker-next" {
        SCHEMA
    } else {
        name
    };
    version(name).map(rng::grammar)
}

/// Returns the oldest schema that is newer than the declared one and accepts the document. Users
/// often forget to update `validate-with` when they adopt newer syntax.
pub fn next_valid_schema(root: &Element) -> Option<String> {
    let named = version(root.get("validate-with")?)?;
    let newer = names().filter(|name| version(name) > Some(named));
    newer.into_iter().find(|name| {
        let mut tried = root.clone();
        tried.set("validate-with", name);
        check_all(&Cib::new(tried), false, SchemaStrictness::Lenient).is_empty()
    })
}

/// Returns all schema violations; none if the CIB has `validate-with="none"`.
pub fn check(cib: &Cib) -> Vec<Violation> {
    check_all(cib, true, SchemaStrictness::Lenient)
}

/// Returns values that are allowed but unparsable. They are treated as unset.
pub fn unparsable_values(cib: &Cib) -> Vec<Violation> {
    let expected_type = check(cib);
    let mut found = check_all(cib, true, SchemaStrictness::Exact);
    found.retain(|violation| !expected_type.contains(violation));
    found
}

/// Returns all violations. Line numbers are omitted, because they differ between a node that read
/// the CIB from a file and a node that read it from the Raft log.
pub fn check_replicated(cib: &Cib, strictness: SchemaStrictness) -> Vec<Violation> {
    let mut found = check_all(cib, false, strictness);
    found.iter_mut().for_each(|violation| violation.line = 0);
    found
}

fn check_all(cib: &Cib, with_lines: bool, strictness: SchemaStrictness) -> Vec<Violation> {
    let root = cib.root();
    if !root.is("cib") {
        return vec![Violation::at(root, "the root element must be <cib>")];
    }
    let version = match root.get("validate-with") {
        Some("none") => return Vec::new(),
        Some("pacemaker-next") => version(SCHEMA),
        Some(name) => version(name),
        None => {
            let problem = format!("it has no validate-with; write validate-with=\"{SCHEMA}\"");
            return vec![Violation::at(root, problem)];
        }
    };
    let Some(version) = version else {
        let name = root.get("validate-with").unwrap_or_default();
        let problem = format!("the schema {name} is not known; the newest one is {SCHEMA}");
        return vec![Violation::at(root, problem)];
    };
    let mut checker = Checker {
        rules: table::rules(),
        version,
        strictness,
        with_lines,
        ids: IndexMap::default(),
        plain_ids: IndexSet::default(),
        references: Vec::new(),
        violations: Vec::new(),
    };
    checker.check_element(root, None);
    checker.check_references();
    checker.violations
}

struct Checker<'a> {
    rules: &'static table::Table,
    version: (u32, u32),
    strictness: SchemaStrictness,
    /// Whether messages include line numbers.
    with_lines: bool,
    /// Elements by id. Never iterated, so the output does not depend on its order. The hasher is
    /// randomized against hash flooding, because any user with write access can choose ids.
    ids: IndexMap<&'a str, &'a Element, RandomState>,
    /// Ids that the schema treats as plain text, such as node numbers. A `<tag>` element may also
    /// reference these.
    plain_ids: IndexSet<&'a str, RandomState>,
    /// References to check: element, attribute and the expected kind of target.
    references: Vec<(&'a Element, &'static str, ReferenceTarget)>,
    violations: Vec<Violation>,
}

/// What a reference may point to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReferenceTarget {
    Resource,
    Template,
    Role,
    Anything,
    SameTag,
}

impl<'a> Checker<'a> {
    fn report(&mut self, element: &Element, problem: impl Into<String>) {
        // Limits the size of the response for a document with very many errors.
        const MAX_VIOLATIONS: usize = 200;
        if self.violations.len() < MAX_VIOLATIONS {
            self.violations.push(Violation::at(element, problem));
        }
    }

    fn check_element(&mut self, element: &'a Element, parent: Option<&str>) {
        let Some(rules) = self.rules.get(element.tag()) else {
            let location = parent.map(|p| format!(" in <{p}>")).unwrap_or_default();
            self.report(element, format!("unknown element{location}; remove it"));
            return;
        };
        self.check_attributes(element, rules);
        if element.is("status") {
            return;
        }
        for child in element.children() {
            match rules.children.iter().find(|rule| rule.name == child.tag()) {
                Some(rule) if rule.applies_to(self.version) => {
                    self.check_element(child, Some(element.tag()))
                }
                Some(_) => {
                    let name = self.schema_name();
                    let problem =
                        format!("the schema {name} does not support it; upgrade or remove it");
                    self.report(child, problem);
                }
                None => {
                    let known: Vec<_> = rules.children.iter().map(|rule| rule.name).collect();
                    let problem = match known.is_empty() {
                        true => format!("<{}> must not have child elements", element.tag()),
                        false => format!(
                            "it is not allowed in <{}>, which allows only {}",
                            element.tag(),
                            known.join(", ")
                        ),
                    };
                    self.report(child, problem);
                }
            }
        }
        let counted = |rule: &&table::ChildRule| rule.required || rule.once;
        for rule in rules.children.iter().filter(counted) {
            let mut found = element.children_named(rule.name);
            match (found.next(), found.next()) {
                (None, _) if rule.required => {
                    self.report(element, format!("it must have a <{}>", rule.name));
                }
                (_, Some(second)) if rule.once => {
                    let problem = format!(
                        "only one is allowed in <{}>; merge it into the other one",
                        element.tag()
                    );
                    self.report(second, problem);
                }
                _ => {}
            }
        }
        self.check_combination(element);
    }

    fn schema_name(&self) -> String {
        format!("pacemaker-{}.{}", self.version.0, self.version.1)
    }

    fn check_attributes(&mut self, element: &'a Element, rules: &'static ElementRules) {
        for (name, value) in element.attrs() {
            match rules.attributes.iter().find(|rule| rule.name == name) {
                Some(rule) if rule.applies_to(self.version) => {
                    self.check_value(element, rule, value)
                }
                Some(_) => {
                    let schema = self.schema_name();
                    self.report(
                        element,
                        format!("attribute {name} is not in the schema {schema}"),
                    );
                }
                None => {
                    let known: Vec<_> = rules.attributes.iter().map(|rule| rule.name).collect();
                    let known = known.join(", ");
                    self.report(
                        element,
                        format!("unknown attribute {name}; expected one of {known}"),
                    );
                }
            }
        }
        for rule in rules.attributes.iter().filter(|rule| rule.required) {
            if !element.has(rule.name) {
                self.report(element, format!("attribute {} is missing", rule.name));
            }
        }
    }

    fn check_value(&mut self, element: &'a Element, rule: &'static AttributeRule, value: &'a str) {
        if rule.any_text && self.strictness != SchemaStrictness::Exact {
            return;
        }
        let expected_type = match &rule.kind {
            AttributeType::Text => {
                if rule.name == "id" {
                    self.plain_ids.insert(value);
                }
                None
            }
            AttributeType::Id => {
                self.declare_id(element, value);
                None
            }
            AttributeType::Reference(referent) => {
                self.references.push((element, rule.name, *referent));
                None
            }
            AttributeType::Boolean if text::boolean(value).is_none() => {
                Some("true or false".to_string())
            }
            AttributeType::Number if value.parse::<u64>().is_err() => Some("a number".to_string()),
            AttributeType::Score if !is_score(self.trim_number(value)) => {
                Some("a number, INFINITY or -INFINITY".to_string())
            }
            AttributeType::Span if span::parse_ms(value).is_err() => {
                Some("a time span such as 10s or 1min".to_string())
            }
            AttributeType::Role if Role::parse(value).is_none_or(|role| role == Role::Unknown) => {
                Some("one of Stopped, Started, Promoted, Unpromoted".to_string())
            }
            AttributeType::Choice(keywords) if !keywords.contains(&value) => {
                Some(format!("one of {}", keywords.join(", ")))
            }
            AttributeType::Boolean
            | AttributeType::Number
            | AttributeType::Score
            | AttributeType::Span
            | AttributeType::Role => None,
            AttributeType::Choice(_) => None,
        };
        if let Some(wanted) = expected_type {
            self.report(
                element,
                format!("{} is `{value}`, it must be {wanted}", rule.name),
            );
        }
    }

    /// Pacemaker's schema accepts whitespace around a number.
    fn trim_number<'b>(&self, value: &'b str) -> &'b str {
        match self.strictness {
            SchemaStrictness::Common => value.trim(),
            SchemaStrictness::Exact | SchemaStrictness::Lenient => value,
        }
    }

    fn declare_id(&mut self, element: &'a Element, id: &'a str) {
        if !is_id(id) {
            let problem = format!(
                "`{id}` is not a valid id; begin with a letter or _, then letters, digits, and . \
                 _ - only"
            );
            self.report(element, problem);
        }
        let first = match self.ids.entry(id) {
            Entry::Vacant(location) => {
                location.insert(element);
                None
            }
            Entry::Occupied(first) => Some(*first.get()),
        };
        if let Some(first) = first {
            let line = match first.line() {
                line if line == 0 || !self.with_lines => String::new(),
                line => format!(" in line {line}"),
            };
            let problem = format!(
                "the id is taken by a <{}>{line}; choose another one",
                first.tag()
            );
            self.report(element, problem);
        }
    }

    fn check_references(&mut self) {
        for (element, name, referent) in std::mem::take(&mut self.references) {
            let id = element.get(name).unwrap_or_default();
            let target = self.ids.get(id).map(|found| found.tag());
            let is_one_of = |tags: &[&str]| target.is_some_and(|tag| tags.contains(&tag));
            let wanted = match referent {
                ReferenceTarget::Resource if is_one_of(&table::RESOURCE_TAGS) => continue,
                ReferenceTarget::Resource => "resource",
                ReferenceTarget::Template if is_one_of(&["template"]) => continue,
                ReferenceTarget::Template => "template",
                ReferenceTarget::Role if is_one_of(&["acl_role"]) => continue,
                ReferenceTarget::Role => "acl_role",
                ReferenceTarget::Anything if target.is_some() || self.plain_ids.contains(id) => {
                    continue;
                }
                ReferenceTarget::Anything => "element",
                ReferenceTarget::SameTag if target == Some(element.tag()) => continue,
                ReferenceTarget::SameTag => element.tag(),
            };
            let problem = format!(
                "{name} names `{id}`, and no {wanted} has that id; create it first, or correct {name}"
            );
            self.report(element, problem);
        }
    }

    /// Checks rules that involve several attributes or children.
    fn check_combination(&mut self, element: &'a Element) {
        let has = |name: &str| element.has(name);
        let sets = element.child("resource_set").is_some();
        let strictly = self.strictness != SchemaStrictness::Common;
        let same = |a: &str, b: &str| strictly && has(a) && element.get(a) == element.get(b);
        let problem = match element.tag() {
            "nvpair" if !has("id-ref") && !(has("id") && has("name")) => {
                "it needs id and name, or an id-ref"
            }
            "nvpair" if self.version.0 >= 4 && !has("value") && !has("id-ref") => "it has no value",
            "rule"
            | "operations"
            | "resource_set"
            | "meta_attributes"
            | "instance_attributes"
            | "utilization"
            | "cluster_property_set"
                if has("id") && has("id-ref") =>
            {
                "it has both an id and an id-ref; only one is allowed"
            }
            "rule"
            | "resource_set"
            | "meta_attributes"
            | "instance_attributes"
            | "utilization"
            | "cluster_property_set"
                if !has("id") && !has("id-ref") =>
            {
                "it needs an id, or an id-ref"
            }
            "rule" if has("score") && has("score-attribute") => {
                "score and score-attribute are mutually exclusive"
            }
            "primitive" if !has("template") && !(has("class") && has("type")) => {
                "it needs class and type, or a template"
            }
            "primitive" if has("template") && has("class") => {
                "template and class are mutually exclusive"
            }
            "primitive" | "template" if element.get("class") == Some("ocf") && !has("provider") => {
                "an ocf agent needs a provider"
            }
            "group" if element.child("primitive").is_none() => "a group needs a primitive",
            "clone" | "master"
                if element
                    .children()
                    .filter(|e| table::RESOURCE_TAGS.contains(&e.tag()))
                    .count()
                    != 1 =>
            {
                "there must be exactly one primitive or group in it"
            }
            "bundle"
                if ["docker", "podman", "rkt"]
                    .iter()
                    .filter(|tag| element.child(tag).is_some())
                    .count()
                    != 1 =>
            {
                "it needs a <podman> or a <docker>"
            }
            "rsc_location" if !has("rsc") && !has("rsc-pattern") && !sets => {
                "it needs rsc, rsc-pattern or a <resource_set>"
            }
            "rsc_location" if has("node") != has("score") && element.child("rule").is_none() => {
                "it needs node and score, or a rule"
            }
            "rsc_location" if !has("node") && element.child("rule").is_none() => {
                "it needs node and score, or a rule"
            }
            "rsc_colocation" if !sets && !(has("rsc") && has("with-rsc")) => {
                "it needs rsc and with-rsc, or a <resource_set>"
            }
            "rsc_colocation" if same("rsc", "with-rsc") => {
                "a resource cannot be placed relative to itself; name another one in with-rsc"
            }
            "rsc_order" if !sets && !(has("first") && has("then")) => {
                "it needs first and then, or a <resource_set>"
            }
            "rsc_order"
                if same("first", "then")
                    && element.get("first-action") == element.get("then-action") =>
            {
                "a resource cannot be ordered relative to itself; name another one in then"
            }
            "rsc_order" if has("kind") && has("score") => "kind and score are mutually exclusive",
            "rsc_ticket" if !sets && !has("rsc") => "it needs rsc, or a <resource_set>",
            "fencing-level"
                if !has("target") && !has("target-pattern") && !has("target-attribute") =>
            {
                "it needs target, target-pattern or target-attribute"
            }
            "fencing-level" if has("target-attribute") && !has("target-value") => {
                "a target-attribute needs a target-value"
            }
            "acl_permission" if !has("xpath") && !has("reference") && !has("object-type") => {
                "it needs xpath, reference or object-type"
            }
            "acl_permission" if strictly => {
                match element.get("xpath").map(crate::xml::XPath::parse) {
                    Some(Err(error)) => return self.report(element, error.to_string()),
                    _ => return,
                }
            }
            _ => return,
        };
        self.report(element, problem);
    }
}

/// Whether the value is an integer without a suffix, or an infinity.
fn is_score(value: &str) -> bool {
    let number = value.strip_prefix(['+', '-']).unwrap_or(value);
    let digits = !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
    digits
        || matches!(value, "INFINITY" | "+INFINITY" | "-INFINITY") && Score::parse(value).is_some()
}

#[cfg(test)]
mod tests;
