//! Prints the parts of statements: pairs, rule expressions, constraint resources and sets, and
//! permissions.

use super::{LINE_CONTINUATION, format_token, quote_value, value_text};
use crate::language::{
    document,
    parse::{MEMBER_REF_TAG, expand_acl_shortcut},
};
use crate::xml::Element;

/// Formats a leading id as `ID: `, or as `$id=ID ` if crmsh would not recognize it.
pub(super) fn format_leading_id(id: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    if id.chars().all(plain) {
        format!("{id}: ")
    } else {
        format!("$id={} ", value_text(id))
    }
}

/// Returns a set's children with the rules first, as the language requires.
pub(super) fn rules_first(set: &Element) -> Vec<&Element> {
    let mut children: Vec<&Element> = set.children().collect();
    children.sort_by_key(|child| !child.is("rule"));
    children
}

/// Whether an element is a resource or a reference to one.
pub(super) fn is_member(element: &Element) -> bool {
    element.is(MEMBER_REF_TAG) || document::is_resource(element.tag())
}

/// Appends an element's attributes as `name=value` pairs.
pub(super) fn append_attributes(element: &Element, out: &mut String) {
    for (name, value) in element.attrs() {
        out.push_str(&format!(" {name}={}", value_text(value)));
    }
}

/// Formats an agent name.
pub(super) fn format_agent(element: &Element) -> Option<String> {
    let (class, kind) = (element.get("class")?, element.get("type")?);
    Some(match (class, element.get("provider")) {
        ("ocf", Some("heartbeat")) => kind.to_owned(),
        ("ocf", Some(provider)) => format!("ocf:{provider}:{kind}"),
        (_, Some(provider)) => format!("{class}:{provider}:{kind}"),
        (_, None) => format!("{class}:{kind}"),
    })
}

/// Formats a pair. Returns `None` if the language cannot express it.
pub(super) fn format_pair(pair: &Element) -> Option<String> {
    let name = pair.get("name");
    // crmsh derives the pair's id from its name, and rejects the whole file if that id is invalid.
    let is_id_char = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    if name.is_some_and(|name| !name.chars().all(is_id_char)) {
        return None;
    }
    if let Some(reference) = pair.get("id-ref") {
        return Some(match name {
            Some(name) => format!("@{reference}:{name}"),
            None => format!("@{reference}"),
        });
    }
    Some(match pair.get("value") {
        Some(value) => format!("{}={}", name?, value_text(value)),
        None => name?.to_owned(),
    })
}

/// Formats a rule expression.
pub(super) fn format_expression(element: &Element) -> Option<String> {
    let get = |name: &str| element.get(name);
    if element.is("date_expression") {
        let mut out = String::from("date ");
        match get("operation")? {
            "lt" => out.push_str(&format!("lt {}", value_text(get("end")?))),
            "gt" => out.push_str(&format!("gt {}", value_text(get("start")?))),
            "in_range" => {
                out.push_str("in");
                for name in ["start", "end"] {
                    if let Some(value) = get(name) {
                        out.push_str(&format!(" {name}={}", value_text(value)));
                    }
                }
                element
                    .child("duration")
                    .into_iter()
                    .for_each(|duration| append_date_fields(duration, &mut out));
            }
            "date_spec" => {
                out.push_str("spec");
                append_date_fields(element.child("date_spec")?, &mut out);
            }
            _ => return None,
        }
        return Some(out);
    }
    if !element.is("expression") {
        return None;
    }
    let (attribute, operation) = (format_token(get("attribute")?), get("operation")?);
    if matches!(operation, "defined" | "not_defined") {
        return Some(format!("{operation} {attribute}"));
    }
    let kind = get("type")
        .map(|kind| format!("{kind}:"))
        .unwrap_or_default();
    let value = match get("value-source") {
        None => format_token(get("value")?),
        Some(source) => format!("{source}{{{}}}", get("value")?),
    };
    Some(format!("{attribute} {kind}{operation} {value}"))
}

/// Appends the fields of a date specification or duration.
fn append_date_fields(element: &Element, out: &mut String) {
    for (name, value) in element.attrs().filter(|(name, _)| *name != "id") {
        out.push_str(&format!(" {name}={}", value_text(value)));
    }
}

/// Appends the resources of a constraint, as plain names or as resource sets.
pub(super) fn append_resources(
    element: &Element,
    simple: &[(&str, &str)],
    suffix: &str,
    out: &mut String,
) -> Option<()> {
    let sets: Vec<&Element> = element.children_named("resource_set").collect();
    if !sets.is_empty() {
        out.push_str(&format!(" {}", format_resource_sets(&sets, suffix)?));
        let named = sets.iter().map(|set| set.children().count()).sum::<usize>();
        let bare = sets.iter().all(|set| brackets(set).0.is_empty());
        if bare && named <= simple.len() {
            let at = out.len() - format_resource_sets(&sets, suffix)?.len();
            out.insert_str(at, "_rsc_set_ ");
        }
        return Some(());
    }
    for (name, qualifier) in simple {
        out.push_str(&format!(" {}", element.get(name)?));
        if let Some(qualifier) = element.get(qualifier) {
            out.push_str(&format!(":{qualifier}"));
        }
    }
    Some(())
}

/// Returns a set's opening and closing brackets.
fn brackets(set: &Element) -> (&'static str, &'static str) {
    match (set.get("sequential"), set.get("require-all")) {
        (Some("false"), Some("false")) => ("[ ", " ]"),
        (_, Some("false")) => ("[ ", " sequential=true ]"),
        (Some("false"), _) => ("( ", " )"),
        _ => ("", ""),
    }
}

/// Formats a sequence of resource sets.
pub(super) fn format_resource_sets(sets: &[&Element], suffix: &str) -> Option<String> {
    let mut parts = Vec::new();
    for set in sets {
        let qualifier = set
            .get(suffix)
            .map(|text| format!(":{text}"))
            .unwrap_or_default();
        let names: Option<Vec<String>> = set
            .children()
            .map(|rsc| Some(format!("{}{qualifier}", rsc.id()?)))
            .collect();
        let (open, close) = brackets(set);
        parts.push(format!("{open}{}{close}", names?.join(" ")));
    }
    Some(parts.join(" "))
}

/// Formats an ACL role with its permissions.
pub(super) fn format_acl_role(element: &Element) -> Option<String> {
    let mut out = format!("role {}", element.id()?);
    if let Some(text) = element.get("description") {
        out.push_str(&format!(
            "{LINE_CONTINUATION}description={}",
            value_text(text)
        ));
    }
    for permission in element.children() {
        out.push_str(&format!("{LINE_CONTINUATION}{}", permission.get("kind")?));
        if let Some(text) = permission.get("description") {
            out.push_str(&format!(" description={}", value_text(text)));
        }
        if let Some(attribute) = permission.get("attribute") {
            out.push_str(&format!(" attr:{attribute}"));
        }
        if let Some(reference) = permission.get("reference") {
            out.push_str(&format!(" ref:{reference}"));
        }
        if let Some(tag) = permission.get("object-type") {
            out.push_str(&format!(" type:{tag}"));
        }
        if let Some(path) = permission.get("xpath") {
            out.push(' ');
            out.push_str(
                &acl_shortcut(path).unwrap_or_else(|| format!("xpath:{}", quote_value(path))),
            );
        }
    }
    Some(out)
}

/// Returns the ACL shortcut for an XPath, if there is one.
fn acl_shortcut(path: &str) -> Option<String> {
    let quoted: Vec<&str> = path.split('\'').skip(1).step_by(2).collect();
    let candidates = |names: &[&str]| -> Vec<String> {
        let joined = quoted.join(":");
        names
            .iter()
            .map(|name| {
                if joined.is_empty() {
                    (*name).to_owned()
                } else {
                    format!("{name}:{joined}")
                }
            })
            .collect()
    };
    let mut texts = candidates(&[
        "meta",
        "params",
        "utilization",
        "property",
        "node",
        "nodeattr",
        "nodeutil",
        "status",
        "cib",
    ]);
    if quoted.len() == 2 && quoted[1] == quoted[0].strip_prefix("cli-prefer-").unwrap_or("?") {
        texts.push(format!("location:{}", quoted[1]));
    }
    texts.into_iter().find(|text| {
        let (name, rest) = match text.split_once(':') {
            Some((name, rest)) => (name, Some(rest)),
            None => (text.as_str(), None),
        };
        expand_acl_shortcut(name, rest).as_deref() == Some(path)
    })
}
