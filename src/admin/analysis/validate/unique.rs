//! Detects resources that share a value which their agent declares unique, such as an IP address.

use std::collections::BTreeMap;

use crate::{
    cib::config::nvset, language::SecretMasker, ops::agents::AgentDescription, terms::AgentName,
    xml::Element,
};

/// A primitive with its effective parameters.
pub(super) struct Primitive<'a> {
    pub(super) element: &'a Element,
    pub(super) agent: AgentName,
    pub(super) parameters: BTreeMap<&'a str, &'a str>,
}

/// Returns a warning for each changed primitive that has the same unique parameters as another
/// primitive. Agents of the same name count as one, whatever their provider.
pub(super) fn find_duplicates(
    root: &Element,
    changed: &dyn Fn(&Element) -> bool,
    describe: &dyn Fn(&AgentName) -> Option<AgentDescription>,
) -> Vec<String> {
    let Some(resources) = root.descend(&["configuration", "resources"]) else {
        return Vec::new();
    };
    let primitives = read_primitives(root, resources);
    // Index the values, so that an agent is queried only if two of its resources share a value.
    let mut holders: BTreeMap<(&str, &str, &str), Vec<usize>> = BTreeMap::new();
    for (at, primitive) in primitives.iter().enumerate() {
        for (name, value) in &primitive.parameters {
            let key = (primitive.agent.kind.as_str(), *name, *value);
            holders.entry(key).or_default().push(at);
        }
    }
    let mut descriptions = BTreeMap::new();
    let mut warnings = Vec::new();
    for (at, own) in primitives.iter().enumerate() {
        let holders_of = |name: &str, value: &str| {
            let found = holders.get(&(own.agent.kind.as_str(), name, value));
            found.filter(|all| all.len() > 1).cloned()
        };
        let mut values = own.parameters.iter();
        if !changed(own.element) || !values.any(|(name, value)| holders_of(name, value).is_some()) {
            continue;
        }
        let description = descriptions
            .entry(&own.agent)
            .or_insert_with(|| describe(&own.agent));
        for names in description.iter().flat_map(unique_groups) {
            let set = |name: &&str| Some(format!("{name}={}", own.parameters.get(name)?));
            let mut configured = names
                .iter()
                .filter_map(|it| own.parameters.get_key_value(it));
            let candidates = configured.next().and_then(|(n, v)| holders_of(n, v));
            let others = candidates.into_iter().flatten().filter(|it| *it != at);
            let mut others = others.map(|other| &primitives[other]);
            let is_same = |other: &&Primitive<'_>| {
                let mut names = names.iter();
                names.all(|name| own.parameters.get(name) == other.parameters.get(name))
            };
            if let Some(other) = others.find(is_same) {
                warnings.push(format!(
                    "{}: {} is already used by {}, but the agent requires a unique value for each \
                     resource",
                    own.element.id().unwrap_or_default(),
                    names.iter().filter_map(set).collect::<Vec<_>>().join(" "),
                    other.element.id().unwrap_or_default(),
                ));
            }
        }
    }
    warnings
}

pub(super) fn read_primitives<'a>(root: &'a Element, resources: &'a Element) -> Vec<Primitive<'a>> {
    // A primitive in a bundle has its container's own addresses and files.
    let outside_bundles = resources.children().filter(|it| !it.is("bundle"));
    let elements = outside_bundles.flat_map(Element::descendants);
    let read = |element: &'a Element| {
        let template = element.get("template");
        let template = template.and_then(|id| resources.child_by_id("template", id));
        let source = template.unwrap_or(element);
        let mut parameters = BTreeMap::new();
        for owner in template.into_iter().chain([element]) {
            parameters.extend(nvset::values(root, owner, "instance_attributes"));
        }
        parameters.retain(|_, value| !value.is_empty() && !value.starts_with("lrm://"));
        let (class, kind) = (source.get("class")?, source.get("type")?);
        Some(Primitive {
            element,
            agent: AgentName::new(class, source.get("provider"), kind),
            parameters,
        })
    };
    let primitives = elements.filter(|it| it.is("primitive"));
    // The remote connection agent marks `port` as unique, but remote nodes usually share a port.
    let primitives = primitives.filter_map(read);
    primitives.filter(|it| !it.agent.is_connection()).collect()
}

/// Returns the parameter names of each unique group. Omits groups that contain a secret, because
/// the warning would reveal it.
fn unique_groups(description: &AgentDescription) -> Vec<Vec<&str>> {
    let masker = SecretMasker::default();
    let mut groups: BTreeMap<&str, (Vec<&str>, bool)> = BTreeMap::new();
    for parameter in &description.parameters {
        if let Some(group) = &parameter.unique_group {
            let (names, has_secret) = groups.entry(group).or_default();
            names.push(&parameter.name);
            *has_secret |= parameter.private || masker.is_secret(&parameter.name);
        }
    }
    let public = groups.into_values().filter(|(_, has_secret)| !has_secret);
    public.map(|(names, _)| names).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    #[test]
    fn warns_only_if_a_whole_unique_group_is_equal() {
        let metadata = "<resource-agent><parameters><parameter name='ip' unique='1'/>\
            <parameter name='host' unique-group='socket'/><parameter name='port' unique-group='socket'/>\
            <parameter name='password' unique='1'/><parameter name='nic'/></parameters></resource-agent>";
        let metadata = parse(metadata, &Limits::CIB).expect("well-formed");
        let warnings = |new: &str| {
            let primitive = |id: &str, provider: &str, parameters: &str| {
                let pairs = parameters.split(' ').filter_map(|it| it.split_once('='));
                let pairs = pairs.map(|(n, v)| format!("<nvpair name='{n}' value='{v}'/>"));
                format!(
                    "<primitive id='{id}' class='ocf' provider='{provider}' type='A'>\
                     <instance_attributes>{}</instance_attributes></primitive>",
                    pairs.collect::<String>()
                )
            };
            let cib = format!(
                "<cib><configuration><resources>{}{}</resources></configuration></cib>",
                primitive("old", "one", "ip=1 host=h port=80 password=p nic=e"),
                primitive("new", "two", new),
            );
            find_duplicates(
                &parse(&cib, &Limits::CIB).expect("well-formed"),
                &|it| it.id() == Some("new"),
                &|_| Some(AgentDescription::from_metadata(&metadata)),
            )
        };
        assert_eq!(warnings("ip=2 host=h port=81 password=p nic=e"), [""; 0]);
        for (new, shared) in [("ip=1", "ip=1"), ("ip=2 host=h port=80", "host=h port=80")] {
            let found = warnings(new);
            let expected = format!("new: {shared} is already used by old");
            std::assert_matches!(&found[..], [one] if one.starts_with(&expected));
        }
    }
}
