//! Candidates for the arguments of a statement or command.

use super::Candidate;
use crate::{
    cib::{
        Cib,
        config::{device, options::OPTIONS},
    },
    ops::agents,
    out::escape_controls,
    show::{daemon::parameters, resource_options::meta_attributes},
    terms::Standard,
    xml::{self, Element, Limits},
};

/// Keywords that start a section of a resource definition.
const SECTION_KEYWORDS: [&str; 4] = ["params", "meta", "op", "utilization"];
/// Help texts for `SECTION_KEYWORDS`.
const SECTION_HELP: [&str; 4] = [
    "parameters passed to the agent",
    "how the cluster manages the resource",
    "an operation, with its interval and timeout",
    "node capacity that the resource requires",
];
/// Resource operations and their help texts.
const OPERATIONS: [(&str, &str); 6] = [
    ("monitor", "check whether the resource is running"),
    ("start", "start the resource"),
    ("stop", "stop the resource"),
    ("promote", "promote the instance"),
    ("demote", "demote the instance"),
    ("notify", "notify the instance about its peers"),
];

/// Ids and names that can be completed.
#[derive(Debug, Default)]
pub struct Names {
    /// Resources, nodes, constraints and tags.
    pub all: Vec<String>,
    /// Node names.
    pub nodes: Vec<String>,
    /// Resource ids.
    pub resources: Vec<String>,
}

/// Returns the names of the configured objects.
pub fn names_in(cib: &Cib) -> Names {
    let of = |sections: &[&str]| configured_names(cib.configuration(), sections);
    Names {
        all: of(&["resources", "nodes", "constraints", "tags"]),
        nodes: of(&["nodes"]),
        resources: of(&["resources"]),
    }
}

fn configured_names(configuration: Option<&Element>, sections: &[&str]) -> Vec<String> {
    let configuration = configuration.into_iter().flat_map(Element::children);
    let mut found: Vec<String> = configuration
        .filter(|section| sections.contains(&section.tag()))
        .flat_map(Element::descendants)
        .filter(|element| {
            matches!(
                element.tag(),
                "primitive" | "group" | "clone" | "master" | "bundle" | "template" | "node" | "tag"
            ) || element.tag().starts_with("rsc_")
        })
        .filter_map(|element| element.get("uname").or_else(|| element.id()))
        // Skip names with control characters: they cannot be typed, and a terminal would interpret
        // them.
        .filter(|name| escape_controls(name) == *name)
        .map(str::to_owned)
        .collect();
    found.sort();
    found.dedup();
    found
}

/// Returns the candidates for the next argument of `command`, after the arguments in `given`.
pub fn arguments(names: &Names, command: &str, given: &[&str], prefix: &str) -> Vec<Candidate> {
    candidates_at(command, given, prefix).unwrap_or_else(|| plain_candidates(&names.all))
}

/// Keeps the candidates that start with `prefix`. After `name=`, returns that parameter's values.
pub fn matching(mut candidates: Vec<Candidate>, prefix: &str) -> Vec<Candidate> {
    if let Some((name, _)) = prefix.split_once('=') {
        let is_named = |candidate: &&Candidate| candidate.text.strip_suffix('=') == Some(name);
        candidates = candidates
            .iter()
            .filter(is_named)
            .flat_map(Candidate::chosen)
            .collect();
    }
    candidates.retain(|candidate| candidate.text.starts_with(prefix));
    candidates
}

/// Converts names to candidates without a description.
pub fn plain_candidates(names: &[String]) -> Vec<Candidate> {
    names.iter().map(Candidate::bare).collect()
}

/// Returns the candidates for the next word of a statement. Returns `None` if the names of
/// configured objects should be offered instead.
fn candidates_at(statement: &str, given: &[&str], prefix: &str) -> Option<Vec<Candidate>> {
    let parts = || {
        let parts = SECTION_KEYWORDS.iter().zip(SECTION_HELP);
        parts.map(|(part, help)| Candidate::with(*part, help))
    };
    match statement {
        "property" => Some(parameter_candidates(parameters(OPTIONS))),
        "get_property" => {
            let mut found = parameter_candidates(parameters(OPTIONS));
            for candidate in &mut found {
                candidate.text.truncate(candidate.text.len() - 1);
            }
            Some(found)
        }
        "rsc_defaults" => Some(meta_attribute_candidates()),
        "op_defaults" => Some(operation_attributes()),
        "primitive" | "rsc_template" => match given {
            [] => Some(Vec::new()),
            [_] => Some(agents(prefix)),
            [_, agent, rest @ ..] => {
                let mut found = match rest
                    .iter()
                    .rev()
                    .find(|candidate| SECTION_KEYWORDS.contains(candidate))
                {
                    Some(&"params") => params(agent),
                    Some(&"meta") => meta_attribute_candidates(),
                    Some(&"op") if rest.last() == Some(&"op") => {
                        let operations = OPERATIONS.iter();
                        let words = operations.map(|(name, help)| Candidate::with(*name, help));
                        return Some(words.collect());
                    }
                    Some(&"op") => operation_attributes(),
                    _ => Vec::new(),
                };
                let is_given = |candidate: &Candidate| {
                    candidate.text.ends_with('=')
                        && rest.iter().any(|it| it.starts_with(&candidate.text))
                };
                found.retain(|candidate| rest.contains(&"op") || !is_given(candidate));
                found.extend(parts());
                Some(found)
            }
        },
        "group" | "clone" | "ms" => match given
            .iter()
            .rev()
            .find(|candidate| SECTION_KEYWORDS.contains(candidate))
        {
            Some(&"meta") => Some(meta_attribute_candidates()),
            _ => None,
        },
        "info" | "validate" | "list" => Some(agents(prefix)),
        _ => None,
    }
}

/// Completes the agent class first, then full agent names.
fn agents(prefix: &str) -> Vec<Candidate> {
    let of = |class: &str, provider: Option<&str>| -> Vec<Candidate> {
        let kind = match provider {
            Some(provider) => format!("{class}:{provider}"),
            None => class.to_owned(),
        };
        let types = agents::list_agents(class, provider).unwrap_or_default();
        let names = types.into_iter().map(|it| format!("{kind}:{it}"));
        names.map(Candidate::bare).collect()
    };
    match prefix.split(':').collect::<Vec<_>>().as_slice() {
        ["ocf", provider, _] => of("ocf", Some(provider)),
        ["ocf", _] => {
            let providers = agents::ocf_providers();
            let names = providers.iter().map(|it| format!("ocf:{it}:"));
            names.map(Candidate::bare).collect()
        }
        [class @ ("stonith" | "systemd" | "lsb" | "service"), _] => of(class, None),
        _ => [
            ("ocf:", "OCF resource agents"),
            ("stonith:", "fence agents"),
            ("systemd:", "systemd units"),
            ("lsb:", "init scripts"),
        ]
        .map(|(class, help)| Candidate::with(class, help))
        .into(),
    }
}

/// Returns the parameters of an agent.
fn params(agent: &str) -> Vec<Candidate> {
    let standard = Standard::from_class(agent.split(':').next().unwrap_or_default());
    // Init scripts and systemd units take no parameters. Do not ask them for metadata, because an
    // init script may do anything when it is run.
    if !matches!(standard, Standard::Ocf | Standard::Stonith) {
        return Vec::new();
    }
    // Completion ignores errors.
    let text = agents::metadata(agent).map(|(_, text)| text);
    let root = xml::parse(text.unwrap_or_default().as_bytes(), &Limits::METADATA);
    let root = root.ok();
    let own = root.iter().filter_map(|root| root.child("parameters"));
    let own = own.flat_map(|it| it.children_named("parameter"));
    let mut found = parameter_candidates(own.cloned());
    if standard == Standard::Stonith {
        let mut common = parameter_candidates(parameters(device::PARAMETERS));
        common.retain(|candidate| found.iter().all(|it| it.text != candidate.text));
        found.extend(common);
    }
    found
}

/// Converts metadata parameters to candidates.
fn parameter_candidates(parameters: impl Iterator<Item = Element>) -> Vec<Candidate> {
    parameters
        .filter_map(|it| Candidate::of_parameter(&it))
        .collect()
}

/// Returns the resource meta attributes.
fn meta_attribute_candidates() -> Vec<Candidate> {
    parameter_candidates(meta_attributes())
}

/// Returns the attributes of an operation.
fn operation_attributes() -> Vec<Candidate> {
    let candidate =
        |name: &str, help: &str, default: Option<&str>, unit, values: &[&str]| Candidate {
            text: format!("{name}="),
            help: help.to_owned(),
            default: default.map(str::to_owned),
            unit,
            values: values.iter().map(ToString::to_string).collect(),
            required: false,
        };
    let on_fail = [
        "ignore", "block", "demote", "stop", "restart", "fence", "standby",
    ];
    let roles = ["Started", "Stopped", "Promoted", "Unpromoted"];
    vec![
        candidate(
            "interval",
            "how often the operation runs; 0 means once",
            Some("0s"),
            Some("s"),
            &[],
        ),
        candidate(
            "timeout",
            "maximum duration of the operation",
            Some("20s"),
            Some("s"),
            &[],
        ),
        candidate(
            "on-fail",
            "recovery action if the operation fails",
            Some("restart"),
            None,
            &on_fail,
        ),
        candidate(
            "role",
            "run the operation only in this role",
            None,
            None,
            &roles,
        ),
        candidate(
            "enabled",
            "whether the operation is enabled",
            Some("true"),
            None,
            &["true", "false"],
        ),
    ]
}
