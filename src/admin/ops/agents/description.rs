//! The parts of an agent's metadata that are meant for people: descriptions, types, defaults and
//! suggested operations.

use crate::{
    executor,
    failure::Failure,
    terms::{AgentName, CrmExit, text},
    xml::Element,
};

/// An agent's description of itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AgentDescription {
    /// One line about the agent.
    pub summary: String,
    /// The full description.
    pub details: String,
    /// The parameters, in the agent's order.
    pub(crate) parameters: Vec<ParameterDescription>,
    /// The advertised actions, in the agent's order.
    pub(crate) actions: Vec<AdvertisedAction>,
}

/// A parameter of an agent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ParameterDescription {
    pub(crate) name: String,
    pub(crate) summary: String,
    pub(crate) details: String,
    /// The declared type, such as `string` or `integer`.
    pub(crate) kind: String,
    /// The allowed values of a `select` parameter.
    pub(crate) choices: Vec<String>,
    pub(crate) default: Option<String>,
    pub(crate) required: bool,
    /// Whether the value is sensitive.
    pub(crate) private: bool,
    pub(crate) deprecated: bool,
    /// The deprecated parameter that this one replaces.
    pub(crate) obsoletes: Option<String>,
    /// Two resources must not have the same values for all parameters of one such group. A
    /// parameter that is marked `unique` forms a group of its own.
    pub(crate) unique_group: Option<String>,
}

/// An action with the settings that the agent suggests for it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AdvertisedAction {
    pub(crate) name: String,
    pub(crate) role: Option<String>,
    pub(crate) interval: Option<String>,
    pub(crate) timeout: Option<String>,
    /// Whether this is a monitor with a check level above 0.
    pub(crate) is_deep_check: bool,
}

impl AgentDescription {
    /// Runs the locally installed agent to get its description.
    ///
    /// # Errors
    /// Fails if the agent is not installed or prints no valid metadata.
    pub fn query(agent: &AgentName) -> Result<Self, Failure> {
        let (_, output) = super::metadata(&agent.to_string())?;
        let root = executor::agent::metadata::root(&output).map_err(|error| {
            let message = format!("the metadata of {agent} is not valid XML: {error}");
            Failure::new(CrmExit::DATA, message)
        })?;
        Ok(Self::from_metadata(&root))
    }

    /// Reads a `resource-agent` element.
    pub(crate) fn from_metadata(root: &Element) -> Self {
        let list = |tag: &str| root.child(tag).into_iter().flat_map(Element::children);
        Self {
            // Fence agents have their summary in an attribute.
            summary: attribute(root, "shortdesc").unwrap_or_else(|| prose(root, "shortdesc")),
            details: prose(root, "longdesc"),
            parameters: list("parameters").filter_map(read_parameter).collect(),
            actions: list("actions").filter_map(read_action).collect(),
        }
    }
}

fn read_parameter(element: &Element) -> Option<ParameterDescription> {
    let name = attribute(element, "name")?;
    let flag = |name: &str| text::is_true(element.get(name).map(str::trim));
    let content = element.child("content");
    let options = content.into_iter().flat_map(Element::children);
    Some(ParameterDescription {
        summary: prose(element, "shortdesc"),
        details: prose(element, "longdesc"),
        kind: content
            .and_then(|it| attribute(it, "type"))
            .unwrap_or_default(),
        choices: options.filter_map(|it| attribute(it, "value")).collect(),
        default: content.and_then(|it| attribute(it, "default")),
        required: flag("required"),
        private: flag("private"),
        deprecated: flag("deprecated") || element.child("deprecated").is_some(),
        obsoletes: attribute(element, "obsoletes"),
        unique_group: attribute(element, "unique-group")
            .or_else(|| flag("unique").then(|| name.clone())),
        name,
    })
}

fn read_action(element: &Element) -> Option<AdvertisedAction> {
    Some(AdvertisedAction {
        name: attribute(element, "name")?,
        role: attribute(element, "role"),
        interval: attribute(element, "interval"),
        timeout: attribute(element, "timeout"),
        is_deep_check: attribute(element, "depth").is_some_and(|depth| depth != "0"),
    })
}

/// Returns a trimmed attribute, or `None` if it is missing or empty.
fn attribute(element: &Element, name: &str) -> Option<String> {
    let value = element.get(name)?.trim();
    (!value.is_empty()).then(|| value.to_owned())
}

/// Returns the text of a description element on one line, preferring English.
fn prose(parent: &Element, tag: &str) -> String {
    let mut all = parent.children().filter(|it| it.is(tag));
    let english = all.find(|it| it.get("lang") == Some("en"));
    let text = english.or(parent.child(tag)).map(Element::text);
    let text = text.unwrap_or_default();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
