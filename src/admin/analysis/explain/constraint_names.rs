//! Maps causes back to the constraints as the operator configured them. Resource set ids are
//! replaced because they never appear in crm syntax. Rules are shown by their expressions, which
//! are more informative than their ids.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    language::Document,
    policy::causes::{Cause, Causes},
    xml::Element,
};

/// Replaces resource set ids in causes with the id of the enclosing constraint.
pub(super) fn resolve_constraint_ids(causes: &mut Causes, root: &Element) {
    let constraints = root.descend(&["configuration", "constraints"]);
    let constraints = constraints.into_iter().flat_map(Element::children);
    let sets: BTreeMap<&str, &str> = constraints
        .filter_map(|constraint| Some((constraint.id()?, constraint)))
        .flat_map(|(id, constraint)| {
            let sets = constraint.children_named("resource_set");
            sets.filter_map(move |set| Some((set.id()?, id)))
        })
        .collect();
    let mut rules = RuleRenderer {
        configuration: root.child("configuration"),
        document: None,
        cache: BTreeMap::new(),
    };
    let rename = |id: &mut Arc<str>| {
        // For a `require-all=false` ordering, the id has a prefix that ends in `:`. Strip it.
        let bare = id.rsplit(':').next().unwrap_or(id);
        let name = sets.get(bare).copied().unwrap_or(bare);
        if name != &**id {
            *id = name.into();
        }
    };
    let scores = causes.scores.iter_mut().map(|it| &mut it.cause);
    let actions = causes.actions.iter_mut().flat_map(|it| &mut it.causes);
    for cause in scores.chain(actions.map(|(_, cause)| cause)) {
        match cause {
            Cause::Colocation { constraint, .. }
            | Cause::PromotedWith { constraint, .. }
            | Cause::Partner { constraint, .. }
            | Cause::Ordering { constraint } => rename(constraint),
            Cause::Location {
                constraint,
                rule: Some(rule),
            } => {
                if let Some(text) = rules.text(constraint, rule) {
                    *rule = text;
                }
            }
            _ => {}
        }
    }
    let consequences = causes.consequences.iter_mut();
    consequences.for_each(|it| it.constraint.iter_mut().for_each(rename));
}

/// Renders location rules in crm syntax. The document is built only when a cause needs it.
struct RuleRenderer<'a> {
    configuration: Option<&'a Element>,
    document: Option<Document>,
    cache: BTreeMap<Arc<str>, Option<Arc<str>>>,
}

impl RuleRenderer<'_> {
    /// Returns the expressions of a rule.
    fn text(&mut self, constraint: &str, rule: &Arc<str>) -> Option<Arc<str>> {
        if let Some(cached) = self.cache.get(rule) {
            return cached.clone();
        }
        let configuration = self.configuration?;
        let document = self
            .document
            .get_or_insert_with(|| Document::new(configuration.clone()));
        let text = configuration
            .child("constraints")
            .and_then(|all| all.child_by_id("rsc_location", constraint))
            .and_then(|location| {
                let mut rules = location.children_named("rule");
                let at = rules.position(|it| it.id() == Some(&**rule))?;
                extract_expressions(&document.text(constraint)?, at)
            });
        let text: Option<Arc<str>> = text.map(Into::into);
        self.cache.insert(rule.clone(), text.clone());
        text
    }
}

/// Extracts a rule's expressions from a statement, without its role and score.
fn extract_expressions(statement: &str, at: usize) -> Option<String> {
    let words: Vec<&str> = statement.split_whitespace().collect();
    let mut clauses = words.split(|word| *word == "rule").skip(1);
    let clause = clauses.nth(at)?;
    let expressions = clause
        .iter()
        .skip_while(|word| word.starts_with('$') || word.ends_with(':'));
    let expressions: Vec<&str> = expressions.copied().filter(|word| *word != "\\").collect();
    (!expressions.is_empty()).then(|| expressions.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describes_rule_by_its_expressions() {
        let statement = "location l web \\\n    rule $role=Promoted 10: a eq 1 and b eq 2 \\\n    rule #uname eq h1";
        let expressions = |at| extract_expressions(statement, at);
        assert_eq!(expressions(0).as_deref(), Some("a eq 1 and b eq 2"));
        assert_eq!(expressions(1).as_deref(), Some("#uname eq h1"));
        assert_eq!(expressions(2), None);
    }
}
