//! Parses the XML that an agent's `meta-data` action prints. The parser is lenient: values may
//! contain extra whitespace, flags may be missing, and a `DOCTYPE` is common.

use crate::executor::types::{Metadata, Parameter};
use crate::terms::text;
use crate::xml::{self, Element, Limits, Node, ReadError, write};

/// Parses agent metadata.
pub fn parse(output: &str) -> Result<Metadata, ReadError> {
    Ok(read(&root(output)?))
}

/// Parses the metadata document. Leading text is skipped, since some agents log to standard output.
pub fn root(output: &str) -> Result<Element, ReadError> {
    let start = output
        .find("<?xml")
        .or_else(|| output.find("<resource-agent"))
        .unwrap_or(0);
    xml::parse(&output[start..], &Limits::METADATA)
}

fn read(root: &Element) -> Metadata {
    let list = |tag: &str| root.child(tag).into_iter().flat_map(|list| list.children());
    let flag = |element: &Element, name: &str| {
        element
            .get(name)
            .is_some_and(|value| text::is_true(Some(value.trim())))
    };
    let parameter = |element: &Element| {
        Some(Parameter {
            name: element.get("name")?.trim().to_owned(),
            unique: flag(element, "unique"),
            reloadable: flag(element, "reloadable"),
            private: flag(element, "private"),
            required: flag(element, "required"),
            obsoletes: element.get("obsoletes").map(|old| old.trim().to_owned()),
        })
    };
    let action = |element: &Element| Some(element.get("name")?.trim().to_owned());
    Metadata {
        parameters: list("parameters")
            .filter(|e| e.is("parameter"))
            .filter_map(parameter)
            .collect(),
        actions: list("actions")
            .filter(|e| e.is("action"))
            .filter_map(action)
            .collect(),
    }
}

/// Generates the metadata of an agent that has no parameters and does not describe itself.
pub(super) fn generate(
    name: &str,
    standard: &str,
    (short, long): (&str, &str),
    (timeout, monitor_interval): (&str, &str),
) -> String {
    let description = |tag: &str, text: &str| {
        let mut element = Element::new(tag).with("lang", "en");
        element.nodes_mut().push(Node::text(text));
        element
    };
    let action = |name: &str, timeout: &str| {
        Element::new("action")
            .with("name", name)
            .with("timeout", timeout)
    };
    let actions = [
        action("start", timeout),
        action("stop", timeout),
        action("status", timeout),
        action("monitor", timeout).with("interval", monitor_interval),
        action("meta-data", "5s"),
    ];
    let root = Element::new("resource-agent")
        .with("name", name)
        .with("version", "1.0")
        .with_child(description("longdesc", long))
        .with_child(description("shortdesc", short))
        .with_child(Element::new("parameters"))
        .with_child(Element::new("actions").with_children(actions))
        .with_child(Element::new("special").with("tag", standard));
    format!("<?xml version=\"1.0\"?>\n{}", write::pretty(&root))
}

/// Returns the required parameters that are not set. Fence agents mark both the deprecated name and
/// the current name of a parameter as required. Setting either name is enough. If neither is set,
/// the current name is returned.
pub fn missing<'a>(metadata: &'a Metadata, given: &[&str]) -> Vec<&'a str> {
    let parameters = &metadata.parameters;
    let is_deprecated = |name: &str| {
        let mut others = parameters.iter();
        others.any(|other| other.obsoletes.as_deref() == Some(name))
    };
    let is_given = |name: &str| given.contains(&name);
    let missing = parameters.iter().filter(|parameter| {
        let deprecated_name = parameter.obsoletes.as_deref();
        parameter.required
            && !is_deprecated(&parameter.name)
            && !is_given(&parameter.name)
            && !deprecated_name.is_some_and(is_given)
    });
    missing.map(|parameter| parameter.name.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_parameters_and_actions() {
        let text = r#"<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="x" version="1.0"><version>1.1</version>
<parameters><parameter name="ip " unique="1" required="1"><content type="string"/></parameter>
<parameter name="pw" private="1" reloadable="1"/></parameters>
<actions><action name="start" timeout=" 20"/><action name="reload-agent"/></actions></resource-agent>"#;
        let metadata = parse(text).expect("the metadata parses");
        let [ip, pw] = metadata.parameters.as_slice() else {
            panic!("{metadata:?}")
        };
        assert_eq!(
            (ip.name.as_str(), ip.unique, ip.required, ip.reloadable),
            ("ip", true, true, false)
        );
        assert!(pw.private && pw.reloadable);
        assert_eq!(metadata.actions, ["start", "reload-agent"]);
    }

    #[test]
    fn deprecated_name_satisfies_required_parameter() {
        let text = r#"<resource-agent name="fence_x"><parameters>
<parameter name="ip" required="1" obsoletes="ipaddr"/><parameter name="ipaddr" required="1" deprecated="1"/>
<parameter name="key" required="1"/></parameters></resource-agent>"#;
        let metadata = parse(text).expect("the metadata parses");
        assert_eq!(missing(&metadata, &[]), ["ip", "key"]);
        assert_eq!(missing(&metadata, &["ip"]), ["key"]);
        assert_eq!(missing(&metadata, &["ipaddr", "key"]), [""; 0]);
    }
}
