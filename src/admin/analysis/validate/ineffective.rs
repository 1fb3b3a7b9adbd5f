//! Finds the parts of rules that the schema accepts, but that never have an effect.

use crate::{ops::object::is_resource, xml::Element};

const SETS: [&str; 4] = [
    "instance_attributes",
    "meta_attributes",
    "utilization",
    "cluster_property_set",
];
/// Fields that the schema has for a duration, although they name a date.
const DATE_FIELDS: [&str; 4] = ["monthdays", "weekdays", "yeardays", "weekyears"];

/// Describes those in the changed elements of a configuration.
pub(super) fn find(configuration: &Element, changed: &dyn Fn(&Element) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for element in configuration.descendants() {
        if matches!(element.tag(), "date_spec" | "duration") && changed(element) {
            found.extend(unused_date_fields(element));
        }
        let sets = element.children().filter(|it| SETS.contains(&it.tag()));
        for set in sets.filter(|it| it.child("rule").is_some() && changed(it)) {
            let conditions = conditions(configuration, set).into_iter();
            found.extend(conditions.filter_map(|it| missing_input(element, set, it)));
        }
    }
    found
}

fn unused_date_fields(element: &Element) -> impl Iterator<Item = String> {
    let id = element.id().unwrap_or_default();
    element.attrs().filter_map(move |(name, _)| {
        let remedy = match element.tag() {
            "date_spec" if name == "yearsdays" => "yeardays",
            "duration" if DATE_FIELDS.contains(&name) => "days or years",
            _ => return None,
        };
        Some(format!("{id}: {name} has no effect; write {remedy}"))
    })
}

fn conditions<'a>(configuration: &'a Element, set: &'a Element) -> Vec<&'a Element> {
    let own = set.children_named("rule").flat_map(Element::descendants);
    let resolved = own.flat_map(|it| match it.get("id-ref") {
        Some(id) => Vec::from_iter(
            configuration
                .find_id(id)
                .into_iter()
                .flat_map(Element::descendants),
        ),
        None => vec![it],
    });
    resolved.collect()
}

/// Describes a condition on something that the rules of this set cannot see. // rules/input §5
fn missing_input(owner: &Element, set: &Element, condition: &Element) -> Option<String> {
    let is_operation = matches!(owner.tag(), "op" | "op_defaults");
    let is_resource =
        is_resource(owner.tag()) || matches!(owner.tag(), "template" | "rsc_defaults");
    let (subject, is_visible) = match condition.tag() {
        "expression" => (
            format!("the node attribute {}", condition.get("attribute")?),
            set.is("instance_attributes") && (is_resource || is_operation),
        ),
        "rsc_expression" => (
            "the resource's agent".to_owned(),
            set.is("meta_attributes") && (is_resource || is_operation),
        ),
        "op_expression" => (
            "the operation".to_owned(),
            set.is("meta_attributes") && is_operation,
        ),
        _ => return None,
    };
    let id = set.id().unwrap_or_default();
    (!is_visible).then(|| format!("{id}: {subject} can't be tested by a rule in this place"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn found(content: &str) -> Vec<String> {
        let text = format!("<configuration>{content}</configuration>");
        find(&parse(&text, &Limits::CIB).unwrap(), &|_| true)
    }

    #[test]
    fn only_parameters_can_depend_on_the_node() {
        let rule =
            r##"<rule id="r"><expression id="e" attribute="#uname" operation="defined"/></rule>"##;
        let text = format!(
            r#"<primitive id="p"><instance_attributes id="i">{rule}</instance_attributes>
               <meta_attributes id="m"><rule id-ref="r"/></meta_attributes></primitive>"#
        );
        assert_eq!(
            found(&text),
            ["m: the node attribute #uname can't be tested by a rule in this place"]
        );
    }

    #[test]
    fn unused_date_fields_are_named() {
        let text = r#"<date_spec id="s" yearsdays="1" weekdays="1"/><duration id="d" weekdays="1" days="2"/>"#;
        assert_eq!(
            found(text),
            [
                "s: yearsdays has no effect; write yeardays",
                "d: weekdays has no effect; write days or years"
            ]
        );
    }
}
