//! The cluster options of each Pacemaker daemon, formatted as agent metadata.

use crate::{
    cib::config::{
        daemon::Daemon,
        device,
        options::{ClusterOption, Kind},
    },
    xml::Element,
};

use super::xml::text_element;

/// Returns the description and options of a daemon; `None` if it has none.
pub fn options(name: &str) -> Option<(&'static str, Vec<&'static ClusterOption>)> {
    Some(match name {
        "pacemaker-based" => (
            "cluster options of the CIB manager",
            Daemon::Based.options().collect(),
        ),
        "pacemaker-controld" => (
            "cluster options of the controller",
            Daemon::Controld.options().collect(),
        ),
        "pacemaker-fenced" => (
            "parameters common to all fence devices",
            device::PARAMETERS.iter().collect(),
        ),
        "pacemaker-schedulerd" => (
            "cluster options of the scheduler",
            Daemon::Schedulerd.options().collect(),
        ),
        _ => return None,
    })
}

/// Converts options to agent parameters, omitting their legacy names.
pub fn parameters(options: &'static [ClusterOption]) -> impl Iterator<Item = Element> {
    let options = options.iter();
    options.map(|option| parameter_element(option.name, option, option.help))
}

/// Formats options as agent metadata, using OCF type names.
pub fn metadata(name: &str, what: &str, options: Vec<&'static ClusterOption>) -> Element {
    let mut parameters = Element::new("parameters");
    for option in options {
        parameters.push(parameter_element(option.name, option, option.help));
        if let Some(old) = option.old_name {
            let help = format!("Deprecated, use {} instead", option.name);
            parameters.push(parameter_element(old, option, &help));
        }
    }
    Element::new("resource-agent")
        .with("name", name)
        .with_child(text_element("version", "1.1"))
        .with_child(text_element("longdesc", what).with("lang", "en"))
        .with_child(text_element("shortdesc", what).with("lang", "en"))
        .with_child(parameters)
}

fn parameter_element(name: &str, option: &ClusterOption, help: &str) -> Element {
    let kind = match option.kind {
        Kind::Boolean => "boolean",
        Kind::Integer | Kind::Count | Kind::Score => "integer",
        Kind::Duration | Kind::DurationBetween(..) | Kind::Timeout => "time",
        Kind::Percentage => "percentage",
        Kind::Text | Kind::Version => "string",
        Kind::Choice(_) => "select",
    };
    let mut content = Element::new("content")
        .with("type", kind)
        .with_some("default", option.default);
    if let Kind::Choice(words) = option.kind {
        for word in words {
            content.push(Element::new("option").with("value", word));
        }
    }
    Element::new("parameter")
        .with("name", name)
        .with_child(text_element("longdesc", help).with("lang", "en"))
        .with_child(text_element("shortdesc", help).with("lang", "en"))
        .with_child(content)
}
