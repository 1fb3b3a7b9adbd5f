//! Values that a known setting cannot have. The schema accepts them as text, and the policy engine
//! would ignore them, so the daemon rejects new ones from every client.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use systole_host::health_check::{self, HealthCheck};
use systole_protocol::executor::{TOLERATED_FAILURES_PARAMETER, agent::systemd::unit_name};

use super::unique::read_primitives;
use crate::{
    cib::config::{
        device,
        options::{self, Kind},
    },
    language::closest_match,
    show::resource_options::{all_meta_attributes, meta_attribute_kind},
    xml::Element,
};

/// Linux limits each environment variable of a process to this many bytes.
const MAX_VARIABLE_BYTES: usize = 128 * 1024;
/// Half of the usual limit for a whole environment.
const MAX_ENVIRONMENT_BYTES: usize = 1024 * 1024;
/// The agents whose parameter is an address that one node holds.
const ADDRESS_PARAMETERS: [(&str, &str); 3] = [
    ("IPaddr2", "ip"),
    ("IPaddr", "ip"),
    ("IPv6addr", "ipv6addr"),
];

/// A setting whose value cannot take effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct InvalidSetting {
    /// Names the object, the setting and its value.
    pub problem: String,
    /// Says what would be valid.
    pub remedy: String,
    /// Whether the schema check also warns of it.
    pub(crate) is_in_schema: bool,
    /// Whether it may be a name of the user's own, which only the clients refuse.
    pub is_guess: bool,
}

impl fmt::Display for InvalidSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.problem, self.remedy)
    }
}

/// Returns the invalid settings that the configuration `new` has, and `old` has not.
pub fn new_invalid_settings(old: &Element, new: &Element) -> Vec<InvalidSetting> {
    let is_changed = |section: &Element| old.child(section.tag()) != Some(section);
    let mut found = find_in(new, &is_changed);
    if !found.is_empty() {
        let existing = BTreeSet::from_iter(invalid_settings(old));
        found.retain(|it| !existing.contains(it));
    }
    found
}

/// Returns the invalid settings of a configuration.
pub fn invalid_settings(configuration: &Element) -> Vec<InvalidSetting> {
    find_in(configuration, &|_| true)
}

/// Whether a change brings the first services into a cluster, as a migration does.
pub fn is_initial_load(old: &Element, new: &Element) -> bool {
    let has_services = |configuration: &Element| {
        let all = configuration.child("resources").into_iter();
        all.flat_map(Element::descendants)
            .any(|it| it.is("primitive") && it.get("class") != Some("stonith"))
    };
    !has_services(old) && has_services(new)
}

fn find_in(configuration: &Element, is_checked: &dyn Fn(&Element) -> bool) -> Vec<InvalidSetting> {
    let mut found = Vec::new();
    for section in configuration.children().filter(|it| is_checked(it)) {
        visit(section, section.tag(), &mut found);
        if section.is("resources") {
            check_parameters(configuration, section, &mut found);
        }
    }
    found
}

/// Checks the attribute sets in `owner` and below it. `object` names the enclosing object.
fn visit(owner: &Element, object: &str, found: &mut Vec<InvalidSetting>) {
    for child in owner.children() {
        let is_set = child.tag().ends_with("_attributes") || child.is("cluster_property_set");
        if is_set {
            let pairs = child.children_named("nvpair");
            for (name, value) in pairs.filter_map(|it| it.get("name").zip(it.get("value"))) {
                found.extend(check_pair(owner, child, object, name, value));
            }
        } else if child.is("op") {
            for (name, value) in child.attrs() {
                let invalid = check(operation_kind(name), object, name, value);
                found.extend(invalid.map(|it| InvalidSetting {
                    is_in_schema: true,
                    ..it
                }));
            }
            visit(child, object, found);
        } else {
            let name = child.get("uname").or(child.id());
            let name = name.filter(|_| !child.is("operations"));
            visit(child, name.unwrap_or(object), found);
        }
    }
}

fn check_pair(
    owner: &Element,
    set: &Element,
    object: &str,
    name: &str,
    value: &str,
) -> Option<InvalidSetting> {
    let kind = match (owner.tag(), set.tag()) {
        ("crm_config", _) => {
            let Some(kind) = options::find(name).map(|it| it.kind) else {
                let known = options::OPTIONS.iter().map(|it| it.name);
                return misspelling(name, known, "there is no cluster option");
            };
            return (!is_valid(kind, value)).then(|| InvalidSetting {
                is_in_schema: false,
                is_guess: false,
                problem: format!("the cluster option {name} can't be {value:?}"),
                remedy: format!("expected {}", kind.describe()),
            });
        }
        ("node", "instance_attributes") if matches!(name, "standby" | "maintenance") => {
            Some(Kind::Boolean)
        }
        ("op", "instance_attributes") if name == health_check::PARAMETER => {
            return Some(InvalidSetting {
                is_in_schema: false,
                is_guess: false,
                problem: format!("{object}: invalid {name}"),
                remedy: value.parse::<HealthCheck>().err()?,
            });
        }
        ("op", "instance_attributes") if name == TOLERATED_FAILURES_PARAMETER => Some(Kind::Count),
        ("op" | "op_defaults", "meta_attributes") => operation_kind(name),
        (
            "rsc_defaults" | "primitive" | "template" | "group" | "clone" | "bundle",
            "meta_attributes",
        ) => {
            let known = all_meta_attributes().map(|it| it.name);
            let typo = misspelling(
                name,
                known,
                &format!("{object}: there is no meta attribute"),
            );
            let typo = typo.map(|it| InvalidSetting {
                is_guess: true,
                ..it
            });
            return typo.or_else(|| check(meta_attribute_kind(name), object, name, value));
        }
        (_, "instance_attributes") if owner.get("class") == Some("stonith") => {
            let known = device::PARAMETERS.iter().find(|it| it.name == name);
            known.map(|it| it.kind)
        }
        _ => None,
    };
    check(kind, object, name, value)
}

/// Users and agents may define names of their own, so only a long one that is nearly a known one is a
/// mistake.
fn misspelling<'a>(
    name: &str,
    known: impl Iterator<Item = &'a str>,
    problem: &str,
) -> Option<InvalidSetting> {
    const MIN_LENGTH: usize = 8;
    let similar = known.filter(|it| it.len() >= MIN_LENGTH && it.len().abs_diff(name.len()) <= 2);
    let meant = closest_match(name, similar).filter(|it| *it != name)?;
    Some(InvalidSetting {
        is_in_schema: true,
        is_guess: false,
        problem: format!("{problem} {name:?}"),
        remedy: format!("did you mean {meant:?}?"),
    })
}

fn operation_kind(name: &str) -> Option<Kind> {
    const FAILURE_RESPONSES: &[&str] = &[
        "ignore",
        "block",
        "stop",
        "restart",
        "standby",
        "fence",
        "demote",
        "restart-container",
    ];
    match name {
        "timeout" | "interval" | "start-delay" => Some(Kind::Duration),
        "enabled" | "record-pending" => Some(Kind::Boolean),
        "on-fail" => Some(Kind::Choice(FAILURE_RESPONSES)),
        _ => None,
    }
}

fn check(kind: Option<Kind>, object: &str, name: &str, value: &str) -> Option<InvalidSetting> {
    let kind = kind.filter(|kind| !is_valid(*kind, value))?;
    Some(InvalidSetting {
        is_in_schema: false,
        is_guess: false,
        problem: format!("{object}: {name} can't be {value:?}"),
        remedy: format!("expected {}", kind.describe()),
    })
}

fn is_valid(kind: Kind, value: &str) -> bool {
    let is_any = |words: &[&str]| words.iter().any(|it| it.eq_ignore_ascii_case(value));
    // The first three restore the default, and the last one stands for a secret.
    is_any(&["", "#default", "default", "lrm://"])
        || kind.accepts(value)
        || match kind {
            Kind::Score => is_any(&["red", "yellow", "green"]),
            Kind::Choice(roles) if roles.contains(&"Promoted") => is_any(&["Master", "Slave"]),
            _ => false,
        }
}

/// Finds parameters that no process can receive, and addresses and units with two owners.
fn check_parameters(configuration: &Element, resources: &Element, found: &mut Vec<InvalidSetting>) {
    let mut owners: BTreeMap<_, Vec<(&str, Option<&str>)>> = BTreeMap::new();
    let cloned = resources
        .children_named("clone")
        .flat_map(Element::descendants);
    let (cloned, mut units) = (
        BTreeSet::from_iter(cloned.filter_map(Element::id)),
        BTreeMap::new(),
    );
    for primitive in read_primitives(configuration, resources) {
        let (id, parameters) = (
            primitive.element.id().unwrap_or_default(),
            primitive.parameters,
        );
        let is_unit = ["systemd", "service"].contains(&primitive.agent.class.as_str());
        let unit = is_unit.then(|| unit_name(&primitive.agent.kind));
        let rival = unit.and_then(|unit| {
            let others: &mut Vec<&str> = units.entry(unit.clone()).or_default();
            // Clones may divide the nodes between them.
            let is_rival = |other: &&str| !(cloned.contains(id) && cloned.contains(other));
            let other = others.iter().copied().find(is_rival);
            others.push(id);
            Some((unit, other?))
        });
        if let Some((unit, other)) = rival {
            found.push(InvalidSetting {
                is_in_schema: false,
                is_guess: false,
                problem: format!("{} and {} both manage {unit}", id.min(other), id.max(other)),
                remedy: "it could run on two nodes at once; delete one of them".to_owned(),
            });
        }
        if primitive.agent.class != "ocf" {
            continue;
        }
        let size = |(name, value): (&&str, &&str)| "OCF_RESKEY_=".len() + name.len() + value.len();
        let largest = parameters.iter().max_by_key(|it| size(*it));
        if let Some(largest @ (name, _)) = largest
            && (size(largest) >= MAX_VARIABLE_BYTES
                || parameters.iter().map(size).sum::<usize>() > MAX_ENVIRONMENT_BYTES)
        {
            found.push(InvalidSetting {
                is_in_schema: false,
                is_guess: false,
                problem: format!("{id}: the parameter {name} is too large for an agent"),
                remedy:
                    "the limits are 128 KiB for one and 1 MiB for all; put the content in a file"
                        .to_owned(),
            });
        }
        let name = (ADDRESS_PARAMETERS.iter()).find(|(agent, _)| primitive.agent.kind == *agent);
        let address = name.and_then(|(_, name)| parameters.get(name)?.parse::<IpAddr>().ok());
        let Some(address) = address else { continue };
        let nic = parameters.get("nic").copied();
        let namespace = parameters.get("network_namespace").copied();
        let others = owners.entry((address, namespace)).or_default();
        // Separate networks may use the same address.
        let shares_network = |other: Option<&str>| nic.zip(other).is_none_or(|(a, b)| a == b);
        if let Some((other, _)) = others.iter().find(|(_, nic)| shares_network(*nic)) {
            let (first, second) = (id.min(other), id.max(other));
            found.push(InvalidSetting {
                is_in_schema: false,
                is_guess: false,
                problem: format!("{first} and {second} both have the address {address}"),
                remedy: "two nodes could hold it at once; change or delete one of them".to_owned(),
            });
        }
        others.push((id, nic));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::{Document, Mode, parse_all};

    fn configuration(text: &str) -> Element {
        let mut document = Document::new(Element::new("configuration"));
        let objects = parse_all(text).unwrap();
        document.put_all(objects, Mode::Create).unwrap();
        document.configuration().clone()
    }

    fn problems(text: &str) -> Vec<String> {
        let found = invalid_settings(&configuration(text));
        found.into_iter().map(|it| it.problem).collect()
    }

    #[test]
    fn each_kind_of_setting_is_checked() {
        let large = format!("primitive a Dummy params state={}", "x".repeat(200_000));
        for (text, expected) in [
            ("property maintenance-mode=ture", "maintenance-mode"),
            (
                "primitive a Dummy meta target-role=Stoped",
                "a: target-role",
            ),
            ("primitive a Dummy meta failure-timeout=1day", "a: failure-"),
            (
                "primitive a Dummy\nclone c a meta notify=flase",
                "c: notify",
            ),
            ("rsc_defaults migration-threshold=three", "migration-"),
            ("op_defaults timeout=soon", "op_defaults: timeout"),
            ("node n1 attributes standby=of", "n1: standby"),
            (
                "primitive a Dummy op monitor interval=1s health-check=x",
                "a: invalid",
            ),
            (
                "primitive f stonith:x params pcmk_delay_max=long",
                "f: pcmk_",
            ),
            (&large, "a: the parameter state is too large"),
            (
                "primitive a IPaddr2 params ip=2001:db8::1\n\
                 primitive b IPv6addr params ipv6addr=2001:DB8:0::1",
                "a and b both have",
            ),
        ] {
            let found = problems(text);
            assert!(found.len() == 1 && found[0].contains(expected), "{found:?}");
        }
    }

    #[test]
    fn what_pacemaker_accepts_is_valid() {
        let text = "primitive a IPaddr2 params ip=192.0.2.1 nic=eth0 meta target-role=master \
                    is-managed=default resource-stickiness=INFINITY failure-timeout=PT1M own=x\n\
                    primitive b IPaddr2 params ip=192.0.2.1 nic=eth1";
        assert_eq!(problems(text), [""; 0]);
    }

    #[test]
    fn a_stored_invalid_value_does_not_block_other_changes() {
        let stored = "primitive a Dummy meta priority=high";
        let added = |more| configuration(&format!("{stored}\nprimitive b Dummy {more}"));
        let old = configuration(stored);
        assert_eq!(new_invalid_settings(&old, &added("")), []);
        let invalid = added("meta priority=high");
        assert_eq!(new_invalid_settings(&old, &invalid).len(), 1);
    }
}
