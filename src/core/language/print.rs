//! Prints elements as statements, like `crm configure show`. Anything that the language cannot
//! express is printed as `xml`, so the output always round-trips.

mod parts;

use std::collections::BTreeSet;

use crate::xml::{Element, write};

use super::{
    equivalence::is_equivalent,
    ids,
    parse::{MEMBER_REF_TAG, ObjectSection, parse_all},
};
use parts::{
    append_attributes, append_resources, format_acl_role, format_agent, format_expression,
    format_leading_id, format_pair, format_resource_sets, is_member, rules_first,
};

const LINE_CONTINUATION: &str = " \\\n\t";

/// Prints one object. Ids of child elements appear only if they are referenced.
pub fn print_object(
    section: ObjectSection,
    element: &Element,
    referenced: &BTreeSet<String>,
    nodes: &[String],
) -> String {
    let printer = Printer { referenced, nodes };
    let text = match section {
        ObjectSection::OpDefaults => printer.options("op_defaults", element),
        _ => printer.object(element),
    };
    let comments = format_comments(element);
    let is_lossless = text
        .as_ref()
        .is_some_and(|text| round_trips(&format!("{comments}{text}"), element, referenced, nodes));
    match text {
        Some(text) if is_lossless => format!("{comments}{text}"),
        _ => match section {
            ObjectSection::RscDefaults | ObjectSection::OpDefaults => {
                format_raw_xml(&Element::new(section.section()).with_child(element.clone()))
            }
            _ => format_raw_xml(element),
        },
    }
}

fn format_comments(element: &Element) -> String {
    let comments = element.nodes().iter().filter_map(|node| node.as_comment());
    comments
        .map(|text| match text.trim() {
            heading if heading.starts_with("##") => format!("{heading}\n"),
            // crmsh stores the `#` in the comment. Strip it, as parsing does.
            text => match text.trim_start_matches(|c: char| c == '#' || c.is_whitespace()) {
                "" => "#\n".to_owned(),
                text => format!("# {text}\n"),
            },
        })
        .collect()
}

/// Whether the text parses back to an equivalent element.
fn round_trips(
    text: &str,
    element: &Element,
    referenced: &BTreeSet<String>,
    nodes: &[String],
) -> bool {
    let Ok(mut objects) = parse_all(text) else {
        return false;
    };
    let Some(mut object) = objects.pop().filter(|_| objects.is_empty()) else {
        return false;
    };
    if element.is("fencing-topology") {
        object.element = super::document::expand_untargeted_levels(&object.element, nodes);
    }
    ids::generate_ids(&mut object.element, &mut BTreeSet::new());
    let mut read = object.element;
    if element.is("node") && !read.has("id") && element.id() == element.get("uname") {
        read.set("id", element.id().unwrap_or_default());
    }
    let mut element = move_comments_first(element);
    if element.get("type") == Some("normal") && element.is("node") {
        element.unset("type");
    }
    if element.is("fencing-topology") {
        sort_levels(&mut read);
        sort_levels(&mut element);
    }
    is_equivalent(&read, &element, referenced)
}

/// Sorts fencing levels by target and index. Their order in the document has no meaning.
fn sort_levels(topology: &mut Element) {
    const KEY: [&str; 5] = [
        "target",
        "target-pattern",
        "target-attribute",
        "target-value",
        "index",
    ];
    topology.nodes_mut().sort_by_cached_key(|node| {
        let level = node.as_element();
        level.map(|level| KEY.map(|name| level.get(name).map(str::to_owned)))
    });
}

/// Moves comments to the front, as printing and parsing an object does.
fn move_comments_first(element: &Element) -> Element {
    let mut element = element.clone();
    if element
        .nodes()
        .iter()
        .any(|node| node.as_comment().is_some())
    {
        element
            .nodes_mut()
            .sort_by_key(|node| node.as_comment().is_none());
    }
    element
}

/// Prints an `xml` statement. Members of a collective become references, because they are shown
/// separately.
fn format_raw_xml(element: &Element) -> String {
    let mut element = element.clone();
    for child in element
        .children_mut()
        .filter(|child| super::document::is_resource(child.tag()))
    {
        *child = Element::new(MEMBER_REF_TAG).with("id", child.id().unwrap_or_default());
    }
    let text = write::pretty(&element);
    let lines: Vec<&str> = text.trim_end().lines().collect();
    format!("xml {}", lines.join(" \\\n"))
}

/// Formats the value in `name=value`, quoting it if necessary.
pub fn value_text(value: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.');
    if !value.is_empty() && value.chars().all(plain) {
        value.to_owned()
    } else {
        quote_value(value)
    }
}

fn quote_value(value: &str) -> String {
    let mut out = String::from("\"");
    let mut chars = value.chars().peekable();
    while let Some(c) = chars.next() {
        if c == '"' || (c == '\\' && matches!(chars.peek(), None | Some('"' | '\\'))) {
            out.push('\\');
        }
        out.push(c);
    }
    out.push('"');
    out
}

/// Formats a token for a context, such as a rule, where only whitespace separates tokens.
fn format_token(text: &str) -> String {
    let needs = text.is_empty()
        || text.contains(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\\'));
    if needs {
        quote_value(text)
    } else {
        text.to_owned()
    }
}

fn format_score(score: &str) -> String {
    score.replace("INFINITY", "inf")
}

struct Printer<'a> {
    referenced: &'a BTreeSet<String>,
    nodes: &'a [String],
}

impl Printer<'_> {
    fn object(&self, element: &Element) -> Option<String> {
        let id = element.id();
        Some(match element.tag() {
            "node" => self.node(element)?,
            "primitive" => self.primitive(element, "primitive")?,
            "template" => self.primitive(element, "rsc_template")?,
            "group" | "clone" | "master" => self.collective(element)?,
            "bundle" => self.bundle(element)?,
            "tag" => {
                let members: Vec<&str> = element.children().filter_map(Element::id).collect();
                format!("tag {} {}", id?, members.join(" "))
            }
            "rsc_location" => self.location(element)?,
            "rsc_colocation" => self.colocation(element)?,
            "rsc_order" => self.order(element)?,
            "rsc_ticket" => self.ticket(element)?,
            "cluster_property_set" => self.options("property", element)?,
            "meta_attributes" => self.options("rsc_defaults", element)?,
            "fencing-topology" => self.topology(element)?,
            "acl_role" => format_acl_role(element)?,
            "acl_target" | "acl_group" => {
                let roles: Vec<&str> = element.children().filter_map(Element::id).collect();
                format!(
                    "{} {}{LINE_CONTINUATION}{}",
                    element.tag(),
                    format_token(id?),
                    roles.join(" ")
                )
            }
            "alert" => self.alert(element)?,
            _ => return None,
        })
    }

    fn node(&self, element: &Element) -> Option<String> {
        let name = element.get("uname")?;
        let kind = element.get("type").filter(|kind| *kind != "normal");
        let mut out = String::from("node ");
        if let Some(id) = element.id().filter(|id| *id != name) {
            out.push_str(&format_leading_id(id));
        }
        out.push_str(name);
        out.push_str(&kind.map(|kind| format!(":{kind}")).unwrap_or_default());
        if let Some(text) = element.get("description") {
            out.push_str(&format!(
                "{LINE_CONTINUATION}description={}",
                value_text(text)
            ));
        }
        let needs_explicit_id = !super::parse::is_id(name);
        for child in element.children() {
            match child.tag() {
                "instance_attributes" => {
                    self.set_with(child, "attributes", needs_explicit_id, &mut out)?
                }
                "utilization" => {
                    self.set_with(child, "utilization", needs_explicit_id, &mut out)?
                }
                _ => return None,
            }
        }
        Some(out)
    }

    fn primitive(&self, element: &Element, keyword: &str) -> Option<String> {
        let agent = match element.get("template") {
            Some(template) => format!("@{template}"),
            None => format_agent(element)?,
        };
        let mut out = format!("{keyword} {} {agent}", element.id()?);
        self.sets_and_operations(element, &mut out, "params")?;
        Some(out)
    }

    fn collective(&self, element: &Element) -> Option<String> {
        let keyword = if element.is("master") {
            "ms"
        } else {
            element.tag()
        };
        let mut out = format!("{keyword} {}", element.id()?);
        for member in element.children().filter(|child| is_member(child)) {
            out.push(' ');
            out.push_str(member.id()?);
        }
        self.sets_and_operations(element, &mut out, "params")?;
        Some(out)
    }

    /// Prints a resource's description, attribute sets and operations, one per line.
    fn sets_and_operations(&self, element: &Element, out: &mut String, params: &str) -> Option<()> {
        if let Some(text) = element.get("description") {
            out.push_str(&format!(
                "{LINE_CONTINUATION}description={}",
                value_text(text)
            ));
        }
        for child in element.children() {
            match child.tag() {
                "instance_attributes" => self.set(child, params, out)?,
                "meta_attributes" => self.set(child, "meta", out)?,
                "utilization" => self.set(child, "utilization", out)?,
                "operations" => self.operations(child, out)?,
                _ if is_member(child) => {}
                _ => return None,
            }
        }
        Some(())
    }

    fn operations(&self, element: &Element, out: &mut String) -> Option<()> {
        if let Some(reference) = element.get("id-ref") {
            out.push_str(&format!(
                "{LINE_CONTINUATION}operations $id-ref={reference}"
            ));
        } else if let Some(id) = element.id() {
            out.push_str(&format!("{LINE_CONTINUATION}operations $id={id}"));
        }
        for op in element.children() {
            out.push_str(&format!("{LINE_CONTINUATION}op {}", op.get("name")?));
            if let Some(id) = op.id().filter(|id| self.referenced.contains(*id)) {
                out.push_str(&format!(" $id={id}"));
            }
            for (name, value) in op
                .attrs()
                .filter(|(name, _)| !matches!(*name, "id" | "name"))
            {
                out.push_str(&format!(" {name}={}", value_text(value)));
            }
            for child in op.children() {
                let keyword = match child.tag() {
                    "instance_attributes" => "op_params",
                    "meta_attributes" => "op_meta",
                    _ => return None,
                };
                self.set(child, keyword, out)?;
            }
        }
        Some(())
    }

    fn set(&self, set: &Element, keyword: &str, out: &mut String) -> Option<()> {
        self.set_with(set, keyword, false, out)
    }

    /// Prints an attribute set. `always_show_id` prints the set's id even if nothing references it.
    /// This is needed for a node whose name is not a valid id, because crmsh would otherwise derive
    /// an invalid set id from the name.
    fn set_with(
        &self,
        set: &Element,
        keyword: &str,
        always_show_id: bool,
        out: &mut String,
    ) -> Option<()> {
        out.push_str(&format!("{LINE_CONTINUATION}{keyword}"));
        if let Some(reference) = set.get("id-ref") {
            out.push_str(&format!(" $id-ref={reference}"));
            return Some(());
        }
        let wanted = |id: &&str| always_show_id || self.referenced.contains(*id);
        if let Some(id) = set.id().filter(wanted) {
            out.push_str(&format!(" $id={}", value_text(id)));
        }
        if let Some(score) = set.get("score") {
            out.push_str(&format!(" {}:", format_score(score)));
        }
        for child in rules_first(set) {
            out.push(' ');
            out.push_str(&match child.tag() {
                "rule" => self.rule(child)?,
                "nvpair" => self.pair(child)?,
                _ => return None,
            });
        }
        Some(())
    }

    /// Prints a pair, with its id if another pair references it.
    fn pair(&self, element: &Element) -> Option<String> {
        let text = format_pair(element)?;
        match element.id().filter(|id| self.referenced.contains(*id)) {
            Some(id) => Some(format!("${id}:{text}")),
            None => Some(text),
        }
    }

    /// Prints a set of cluster options or defaults, one per line.
    fn options(&self, keyword: &str, set: &Element) -> Option<String> {
        // crmsh does not accept a score here.
        if set.has("score") {
            return None;
        }
        let mut out = format!("{keyword} {}", format_leading_id(set.id()?).trim_end());
        for child in rules_first(set) {
            out.push_str(LINE_CONTINUATION);
            out.push_str(&match child.tag() {
                "rule" => self.rule(child)?,
                "nvpair" => self.pair(child)?,
                _ => return None,
            });
        }
        Some(out)
    }

    fn rule(&self, rule: &Element) -> Option<String> {
        let mut out = String::from("rule ");
        if let Some(reference) = rule.get("id-ref") {
            out.push_str(&format!("$id-ref={reference}"));
            return Some(out);
        }
        if let Some(id) = rule.id().filter(|id| self.referenced.contains(*id)) {
            out.push_str(&format!("$id={id} "));
        }
        if let Some(role) = rule.get("role") {
            out.push_str(&format!("$role={} ", value_text(role)));
        }
        match (rule.get("score"), rule.get("score-attribute")) {
            (Some("INFINITY"), None) => {}
            (Some(score), None) => out.push_str(&format!("{}: ", format_score(score))),
            (None, Some(attribute)) => out.push_str(&format!("{attribute}: ")),
            _ => return None,
        }
        let expressions: Option<Vec<String>> = rule.children().map(format_expression).collect();
        let operator = rule.get("boolean-op").unwrap_or("and");
        out.push_str(&expressions?.join(&format!(" {operator} ")));
        Some(out)
    }

    fn location(&self, element: &Element) -> Option<String> {
        let mut out = format!("location {} ", element.id()?);
        let sets: Vec<&Element> = element.children_named("resource_set").collect();
        match (
            element.get("rsc"),
            element.get("rsc-pattern"),
            sets.is_empty(),
        ) {
            (Some(rsc), None, true) => out.push_str(rsc),
            (None, Some(pattern), true) => out.push_str(&format!("/{pattern}/")),
            (None, None, false) => {
                out.push_str(&format!("{{ {} }}", format_resource_sets(&sets, "role")?))
            }
            _ => return None,
        }
        for name in ["role", "resource-discovery"] {
            if let Some(value) = element.get(name) {
                out.push_str(&format!(" {name}={value}"));
            }
        }
        if let (Some(score), Some(node)) = (element.get("score"), element.get("node")) {
            out.push_str(&format!(" {}: {}", format_score(score), format_token(node)));
        }
        for rule in element.children_named("rule") {
            out.push_str(LINE_CONTINUATION);
            out.push_str(&self.rule(rule)?);
        }
        Some(out)
    }

    fn colocation(&self, element: &Element) -> Option<String> {
        let mut out = format!(
            "colocation {} {}:",
            element.id()?,
            format_score(element.get("score")?)
        );
        let sides = [("rsc", "rsc-role"), ("with-rsc", "with-rsc-role")];
        append_resources(element, &sides, "role", &mut out)?;
        if let Some(attribute) = element.get("node-attribute") {
            out.push_str(&format!(" node-attribute={}", value_text(attribute)));
        }
        Some(out)
    }

    fn order(&self, element: &Element) -> Option<String> {
        let mut out = format!("order {}", element.id()?);
        if let Some(kind) = element.get("kind") {
            out.push_str(&format!(" {kind}:"));
        }
        let sides = [("first", "first-action"), ("then", "then-action")];
        append_resources(element, &sides, "action", &mut out)?;
        if let Some(symmetrical) = element.get("symmetrical") {
            out.push_str(&format!(" symmetrical={symmetrical}"));
        }
        Some(out)
    }

    fn ticket(&self, element: &Element) -> Option<String> {
        let mut out = format!("rsc_ticket {} {}:", element.id()?, element.get("ticket")?);
        append_resources(element, &[("rsc", "rsc-role")], "role", &mut out)?;
        if let Some(policy) = element.get("loss-policy") {
            out.push_str(&format!(" loss-policy={policy}"));
        }
        Some(out)
    }

    fn bundle(&self, element: &Element) -> Option<String> {
        let mut out = format!("bundle {}", element.id()?);
        if let Some(text) = element.get("description") {
            out.push_str(&format!(
                "{LINE_CONTINUATION}description={}",
                value_text(text)
            ));
        }
        // Print the container type first; crmsh needs it to recognize a bundle.
        let mut children: Vec<&Element> = element.children().collect();
        children.sort_by_key(|child| match child.tag() {
            "docker" | "podman" | "rkt" => 0,
            "network" => 1,
            "storage" => 2,
            "meta_attributes" => 3,
            _ => 4,
        });
        for child in children {
            match child.tag() {
                "docker" | "podman" | "rkt" | "network" | "storage" => {
                    out.push_str(&format!("{LINE_CONTINUATION}{}", child.tag()));
                    append_attributes(child, &mut out);
                    for mapping in child.children() {
                        out.push_str(&format!(" {}", mapping.tag()));
                        append_attributes(mapping, &mut out);
                    }
                }
                "meta_attributes" => self.set(child, "meta", &mut out)?,
                _ if is_member(child) => {
                    out.push_str(&format!("{LINE_CONTINUATION}primitive {}", child.id()?))
                }
                _ => return None,
            }
        }
        Some(out)
    }

    fn topology(&self, element: &Element) -> Option<String> {
        let mut targets: Vec<(String, Vec<&str>)> = Vec::new();
        let mut levels: Vec<&Element> = element.children().collect();
        levels.sort_by_key(|level| level.get("index").and_then(|at| at.parse::<u32>().ok()));
        for level in levels {
            let target = if let Some(node) = level.get("target") {
                format!("{node}:")
            } else if let Some(pattern) = level.get("target-pattern") {
                format!("pattern:{}", format_token(pattern))
            } else {
                let name = level.get("target-attribute")?;
                format!("attr:{name}={}", value_text(level.get("target-value")?))
            };
            let at = targets
                .iter()
                .position(|(known, _)| *known == target)
                .unwrap_or_else(|| {
                    targets.push((target, Vec::new()));
                    targets.len() - 1
                });
            let devices = &mut targets[at].1;
            devices.push(level.get("devices")?);
            if level.get("index") != Some(devices.len().to_string().as_str()) {
                return None;
            }
        }
        let first = &targets.first()?.1;
        let same_for_all_nodes = targets.len() == self.nodes.len()
            && targets
                .iter()
                .zip(self.nodes)
                .all(|((target, devices), node)| {
                    target.strip_suffix(':') == Some(node) && devices == first
                });
        if same_for_all_nodes {
            return Some(format!("fencing_topology {}", first.join(" ")));
        }
        let lines: Vec<String> = targets
            .iter()
            .map(|(target, devices)| format!("{target} {}", devices.join(" ")))
            .collect();
        Some(format!(
            "fencing_topology{LINE_CONTINUATION}{}",
            lines.join(LINE_CONTINUATION)
        ))
    }

    fn alert(&self, element: &Element) -> Option<String> {
        let mut out = format!(
            "alert {} {}",
            element.id()?,
            quote_value(element.get("path")?)
        );
        if let Some(text) = element.get("description") {
            out.push_str(&format!(
                "{LINE_CONTINUATION}description={}",
                value_text(text)
            ));
        }
        let recipients = element.children().position(|child| child.is("recipient"));
        for (at, child) in element.children().enumerate() {
            match child.tag() {
                "instance_attributes" => self.set(child, "attributes", &mut out)?,
                "meta_attributes" => self.set(child, "meta", &mut out)?,
                "select" => {
                    out.push_str(&format!("{LINE_CONTINUATION}select"));
                    for kind in child.children() {
                        out.push_str(&format!(" {}", kind.tag().strip_prefix("select_")?));
                        if kind.has_children() {
                            let names: Option<Vec<&str>> =
                                kind.children().map(|name| name.get("name")).collect();
                            out.push_str(&format!(" {{ {} }}", names?.join(" ")));
                        }
                    }
                }
                "recipient" => {
                    let value = value_text(child.get("value")?);
                    let mut parts = String::new();
                    if let Some(text) = child.get("description") {
                        parts.push_str(&format!(" description={}", value_text(text)));
                    }
                    for set in child.children() {
                        let keyword = if set.is("meta_attributes") {
                            "meta"
                        } else {
                            "attributes"
                        };
                        self.set(set, keyword, &mut parts)?;
                    }
                    // If the alert's own attribute sets follow a recipient, braces are needed.
                    // Without them, the sets would be parsed as belonging to that recipient.
                    let needs_braces = recipients.is_some()
                        && element
                            .children()
                            .skip(at + 1)
                            .any(|next| !next.is("recipient"));
                    let parts = parts.replace(LINE_CONTINUATION, " ");
                    out.push_str(&if needs_braces {
                        format!("{LINE_CONTINUATION}to {{ {value}{parts} }}")
                    } else {
                        format!("{LINE_CONTINUATION}to {value}{parts}")
                    });
                }
                _ => return None,
            }
        }
        Some(out)
    }
}
