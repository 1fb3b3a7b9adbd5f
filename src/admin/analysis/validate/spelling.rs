//! Detects misspelt meta attributes, operation names and fencer parameters. Users, rules and agents
//! may define their own names, so an unknown name is reported only if it is close to a known name.

use systole_host::health_check;
use systole_protocol::coordinator::restart_backoff;
use systole_protocol::executor::TOLERATED_FAILURES_PARAMETER;

use crate::{
    cib::config::device, language::closest_match, ops::object::is_resource,
    show::resource_options::all_meta_attributes, xml::Element,
};

/// Operations on resources and fence devices.
const OPERATIONS: &[&str] = &[
    "demote",
    "list",
    "meta-data",
    // An operation named `migrate` is the fallback for both `migrate_to` and `migrate_from`.
    // // rules/input §16.1
    "migrate",
    "migrate_from",
    "migrate_to",
    "monitor",
    "notify",
    "off",
    "on",
    "promote",
    "reboot",
    "reload",
    "reload-agent",
    "start",
    "status",
    "stop",
    "validate-all",
];

/// A misspelt name, which the cluster ignores.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Misspelling {
    /// Id of the resource or defaults set.
    pub(crate) object: String,
    /// Description of the problem, with the suggested name.
    pub(crate) text: String,
}

/// Returns the misspelt names in the changed elements.
pub(crate) fn find_misspellings(
    configuration: &Element,
    changed: &dyn Fn(&Element) -> bool,
) -> Vec<Misspelling> {
    let mut found = Vec::new();
    let sections = ["resources", "rsc_defaults"].into_iter();
    for section in sections.filter_map(|name| configuration.child(name)) {
        collect_misspellings(section, changed, &mut found);
    }
    found
}

fn collect_misspellings(
    owner: &Element,
    changed: &dyn Fn(&Element) -> bool,
    found: &mut Vec<Misspelling>,
) {
    let is_fence_device = owner.get("class") == Some("stonith");
    for child in owner.children() {
        if is_resource(child.tag()) {
            collect_misspellings(child, changed, found);
            continue;
        }
        // Always check an `operations` element: it has no id, so `changed` cannot look it up.
        let list = child.is("operations");
        if !list && !changed(child) {
            continue;
        }
        let object = owner.id().or_else(|| child.id()).unwrap_or_default();
        let mut report = |text: Option<String>| {
            found.extend(text.map(|text| Misspelling {
                object: object.to_owned(),
                text,
            }));
        };
        match child.tag() {
            "meta_attributes" => {
                nvpair_names(child).for_each(|name| report(suggest_meta_attribute(name)));
                child
                    .children()
                    .for_each(|it| report(check_failure_handling(it, false)));
            }
            "operations" => {
                let ops = child.children().filter(|op| changed(op));
                ops.filter_map(|op| op.get("name"))
                    .for_each(|name| report(suggest_operation(name)));
                for op in child.children().filter(|op| changed(op)) {
                    for set in op.children() {
                        let is_read =
                            op.get("name") == Some("monitor") && set.is("instance_attributes");
                        set.children()
                            .for_each(|it| report(check_failure_handling(it, is_read)));
                    }
                }
            }
            "instance_attributes" if is_fence_device => {
                nvpair_names(child).for_each(|name| report(suggest_fencing_parameter(name)))
            }
            _ => {}
        }
    }
}

fn nvpair_names(set: &Element) -> impl Iterator<Item = &str> {
    set.children().filter_map(|it| it.get("name"))
}

fn suggest_meta_attribute(name: &str) -> Option<String> {
    let known: Vec<&str> = all_meta_attributes().map(|it| it.name).collect();
    let meant = closest_known_name(name, &known)?;
    Some(format!(
        "there is no meta attribute {name:?} (did you mean {meant:?}?)"
    ))
}

/// Reports a setting for failure handling that is misspelt or misplaced.
fn check_failure_handling(pair: &Element, is_monitor_parameter: bool) -> Option<String> {
    const PARAMETERS: [&str; 2] = [health_check::PARAMETER, TOLERATED_FAILURES_PARAMETER];
    let name = pair.get("name")?;
    let cause = match name {
        _ if PARAMETERS.contains(&name) && !is_monitor_parameter => {
            format!("it is a parameter of a monitor: write `op monitor interval=10s {name}=...`")
        }
        restart_backoff::ATTRIBUTE | restart_backoff::MAX_ATTRIBUTE if is_monitor_parameter => {
            format!("it is a meta attribute: write `meta {name}=...`")
        }
        _ if is_monitor_parameter => {
            format!("did you mean {:?}?", closest_known_name(name, &PARAMETERS)?)
        }
        _ => return None,
    };
    Some(format!("{name} is ignored: {cause}"))
}

fn suggest_operation(name: &str) -> Option<String> {
    let meant = closest_known_name(name, OPERATIONS)?;
    Some(format!(
        "there is no operation {name:?} (did you mean {meant:?}?)"
    ))
}

/// Returns the closest known name if `name` is unknown.
fn closest_known_name<'k>(name: &str, known: &[&'k str]) -> Option<&'k str> {
    match known.contains(&name) {
        true => None,
        false => closest_match(name, known.iter().copied()),
    }
}

fn suggest_fencing_parameter(name: &str) -> Option<String> {
    let known: Vec<&str> = device::PARAMETERS.iter().map(|it| it.name).collect();
    if !name.starts_with("pcmk_") || known.contains(&name) {
        return None;
    }
    // These suffixes are valid for any agent action.
    let action_suffixes = ["_action", "_timeout", "_retries"];
    let hint = match closest_match(name, known) {
        Some(meant) => format!(" (did you mean {meant:?}?)"),
        None if action_suffixes.iter().any(|end| name.ends_with(end)) => return None,
        None => String::new(),
    };
    Some(format!("no fence device has a parameter {name:?}{hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    #[test]
    fn reports_misspelt_names_with_suggestions() {
        let pairs = |names: &[&str]| -> String {
            let pair = |name: &&str| format!("<nvpair id='{name}' name='{name}' value='1'/>");
            names.iter().map(pair).collect()
        };
        let text = format!(
            "<configuration><resources><group id='g'><meta_attributes id='gm'>{}</meta_attributes>\
             <primitive id='f' class='stonith' type='x'><instance_attributes id='fi'>{}</instance_attributes>\
             <operations><op id='o' name='monitr' interval='5s'/><op id='p' name='fsck' interval='5s'/></operations>\
             </primitive></group></resources></configuration>",
            pairs(&["is-manged", "is-managed", "colour"]),
            pairs(&[
                "pcmk_host_lst",
                "pcmk_host_list",
                "pcmk_fsck_timeout",
                "pcmk_rebot_timeout",
                "pcmk_weather",
                "ip"
            ]),
        );
        let root = parse(&text, &Limits::CIB).expect("well-formed");
        let all: Vec<String> = find_misspellings(&root, &|_| true)
            .into_iter()
            .map(|it| format!("{}: {}", it.object, it.text))
            .collect();
        assert_eq!(
            all,
            [
                "g: there is no meta attribute \"is-manged\" (did you mean \"is-managed\"?)",
                "f: no fence device has a parameter \"pcmk_host_lst\" (did you mean \"pcmk_host_list\"?)",
                "f: no fence device has a parameter \"pcmk_rebot_timeout\" (did you mean \"pcmk_reboot_timeout\"?)",
                "f: no fence device has a parameter \"pcmk_weather\"",
                "f: there is no operation \"monitr\" (did you mean \"monitor\"?)",
            ]
        );
        assert_eq!(find_misspellings(&root, &|_| false), []);
    }

    #[test]
    fn listed_meta_attributes_are_accepted() {
        for attribute in all_meta_attributes() {
            assert_eq!(suggest_meta_attribute(attribute.name), None);
        }
    }
}
