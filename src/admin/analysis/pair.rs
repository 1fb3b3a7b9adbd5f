//! Pair mode: two hosts, each a one-node cluster, elect a master over VRRP. Neither host can prove
//! that the other is down, and each runs its own resources, so only stateless resources are allowed.

use std::fmt;

use systole_host::pair_control::{FILE_ATTRIBUTE, PEER_ATTRIBUTE};

use crate::cib::Cib;
use crate::cib::config::{nvset, options};
use crate::policy::facts::Facts;
use crate::raft::Member;
use crate::show::virtual_server::{format_speaker_status, is_speaker, speaker_statuses};
use crate::terms::text;

use crate::xml::Element;

/// The cluster option that enables the mode.
pub const OPTION: &str = "pair-mode";
/// The meta attribute with which an operator declares that a resource holds no data.
pub const STATELESS_ATTRIBUTE: &str = "stateless";
/// What the mode means, for status output.
pub const DESCRIPTION: &str =
    "the master is elected over VRRP; a network partition can give two masters";

/// Agent types that hold no data. This list and the next two are in lower case.
const STATELESS_TYPES: &[&str] = &[
    "check",
    "director",
    "dummy",
    "ethmonitor",
    "haproxy",
    "ifspeed",
    "linkmonitor",
    "nginx",
    "ping",
    "portcheck",
    "routes",
    "virtualserver",
    "vrrp",
];
/// Agent types that add an address without an election.
const ADDRESS_TYPES: &[&str] = &["addresses", "ipaddr", "ipaddr2", "ipv6addr"];
/// Agent types and service names of storage, databases and virtual machines.
const DATA_TYPES: &[&str] = &[
    "counter",
    "crypt",
    "ctdb",
    "db2",
    "drbd",
    "etcd",
    "exportfs",
    "filesystem",
    "galera",
    "iscsi",
    "iscsilogicalunit",
    "iscsitarget",
    "lvm",
    "lvm-activate",
    "lxc",
    "mariadb",
    "mdraid",
    "minio",
    "mongod",
    "mysql",
    "mysqld",
    "nfs-kernel-server",
    "nfs-server",
    "nfsserver",
    "nvmet-namespace",
    "oracle",
    "pgsql",
    "pgsqlms",
    "postgresql",
    "rabbitmq-cluster",
    "rabbitmq-server",
    "raid1",
    "redis",
    "redis-server",
    "sapdatabase",
    "virtualdomain",
    "xen",
    "zfs",
];

/// Whether pair mode is on.
pub fn is_enabled(cib: &Cib) -> bool {
    options::boolean(cib, OPTION)
}

/// The members of a cluster, as far as pair mode depends on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Membership {
    /// One node runs resources.
    Single,
    /// Several nodes run resources, but the loss of one stops the others.
    WithoutMajority,
    /// Several nodes run resources, and they continue after the loss of one.
    Redundant,
}

impl Membership {
    /// Classifies a member list.
    pub fn classify<'m>(members: impl Iterator<Item = &'m Member>, is_two_node: bool) -> Self {
        let (mut hosts, mut voters) = (0, 0);
        for member in members {
            hosts += usize::from(member.role.runs_resources());
            voters += usize::from(member.role.votes());
        }
        if hosts < 2 {
            Self::Single
        } else if voters > 2 || is_two_node {
            Self::Redundant
        } else {
            Self::WithoutMajority
        }
    }
}

/// Why pair mode does not allow a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Objection {
    HoldsData,
    AddressWithoutElection,
    Undeclared,
}

/// A resource that pair mode does not allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnsupportedResource {
    /// The resource.
    pub id: String,
    objection: Objection,
}

impl fmt::Display for UnsupportedResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self.objection {
            Objection::HoldsData => {
                "it holds data, and both hosts of a pair can be master at once. Add a witness \
                 first (docs/two-nodes.md)"
            }
            Objection::AddressWithoutElection => {
                "this host would add the address whether or not it is master. Add the address to \
                 keepalived.conf and run `systole pair`, or add a witness first (docs/two-nodes.md)"
            }
            Objection::Undeclared => {
                "it may hold data, and both hosts of a pair can run it at once. If that is \
                 harmless, give it `meta stateless=true`; otherwise add a witness first \
                 (docs/two-nodes.md)"
            }
        };
        write!(f, "pair mode does not allow `{}`: {text}", self.id)
    }
}

/// Returns the resources that pair mode does not allow, whether or not it is on.
pub fn unsupported_resources(cib: &Cib) -> Vec<UnsupportedResource> {
    let Some(resources) = cib.section("resources") else {
        return Vec::new();
    };
    let unsupported = |element: &Element| {
        Some(UnsupportedResource {
            objection: find_objection(cib, resources, element)?,
            id: element.id()?.to_owned(),
        })
    };
    resources.descendants().filter_map(unsupported).collect()
}

fn find_objection(cib: &Cib, resources: &Element, element: &Element) -> Option<Objection> {
    let has_meta = |name| text::is_true(nvset::value(cib.root(), element, "meta_attributes", name));
    let unless_declared = || (!has_meta(STATELESS_ATTRIBUTE)).then_some(Objection::Undeclared);
    match element.tag() {
        "clone" => has_meta("promotable").then_some(Objection::HoldsData),
        "bundle" => unless_declared(),
        "primitive" => {
            let template = element.get("template");
            let template = template.and_then(|id| resources.child_by_id("template", id));
            let agent = template.unwrap_or(element);
            let kind = agent.get("type").unwrap_or_default().to_ascii_lowercase();
            // A systemd unit may have an instance and a suffix: `postgresql@15-main.service`.
            let name = kind.split(['@', '.']).next().unwrap_or_default();
            if DATA_TYPES.contains(&name) || kind.ends_with(".mount") {
                Some(Objection::HoldsData)
            } else if ADDRESS_TYPES.contains(&name) {
                Some(Objection::AddressWithoutElection)
            } else if STATELESS_TYPES.contains(&name) || agent.get("class") == Some("stonith") {
                None
            } else {
                unless_declared()
            }
        }
        _ => None,
    }
}

/// Checks a configuration change against the rules of pair mode.
///
/// # Errors
/// Returns the reason and the next step.
pub fn check_change(before: &Cib, after: &Cib, membership: Membership) -> Result<(), String> {
    let tolerated = match (is_enabled(before), is_enabled(after)) {
        (false, false) => return Ok(()),
        (true, false) if membership == Membership::Redundant => return Ok(()),
        (false, true) if membership != Membership::Single => {
            return Err(
                "pair mode needs a one-node cluster on each host, but this cluster has \
                        several nodes. Add a witness, or follow docs/two-nodes.md to separate the \
                        hosts"
                    .to_owned(),
            );
        }
        (false, true) => Vec::new(),
        // Replacing the whole configuration drops the option, but the other host is still there.
        // The change that ends the mode therefore cannot add such resources either.
        (true, _) => unsupported_resources(before),
    };
    let mut unsupported = unsupported_resources(after).into_iter();
    match unsupported.find(|it| !tolerated.contains(it)) {
        Some(resource) => Err(resource.to_string()),
        None => Ok(()),
    }
}

/// Something that keeps a pair from failing over as its file says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PairProblem {
    /// One of [`Self::KINDS`].
    pub kind: &'static str,
    /// The resource, or the node for a problem of the file.
    pub object: String,
    /// A sentence.
    pub text: String,
    /// The next step.
    pub command: String,
}

impl PairProblem {
    /// This host cannot be master; the other one cannot; the file is not in effect.
    pub const KINDS: [&str; 3] = ["pair-impaired", "pair-peer", "pair-file"];
}

/// Returns the problems of one host of a pair.
pub fn problems(cib: &Cib, facts: &Facts) -> Vec<PairProblem> {
    let mut found = Vec::new();
    let Some(node) = facts
        .nodes
        .iter()
        .find(|it| it.online)
        .filter(|_| is_enabled(cib))
    else {
        return found;
    };
    let [impaired, peer, file] = PairProblem::KINDS;
    let mut add = |kind, object: &str, text, command| {
        found.push(PairProblem {
            kind,
            object: object.into(),
            text,
            command,
        })
    };
    for (id, election) in elections(facts) {
        if let Election::Impaired(status) = election {
            add(
                impaired,
                &id,
                format!("{id} cannot become master: {status}"),
                format!("crm explain {id}"),
            );
        } else if let Some(text) = node.attributes.get(&format!("{PEER_ATTRIBUTE}{id}")) {
            add(
                peer,
                &id,
                format!("{id}: {text}"),
                "crm status      (on that host, if it is up)".into(),
            );
        }
    }
    if let Some(text) = node.attributes.get(FILE_ATTRIBUTE) {
        add(
            file,
            node.name.as_str(),
            text.into(),
            "systole pair --check".into(),
        );
    }
    found
}

/// Returns a sentence on the role of each working instance, or `None` outside pair mode.
pub fn roles(cib: &Cib, facts: &Facts) -> Option<Vec<String>> {
    let role = |(id, election)| match election {
        Election::Decided(status) => Some(format!("{id}: {status}.")),
        _ => None,
    };
    is_enabled(cib).then(|| elections(facts).into_iter().filter_map(role).collect())
}

/// The progress of a VRRP speaker's election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Election {
    /// The speaker is not running.
    NotRunning,
    /// The speaker has not found a master yet.
    Listening,
    /// The speaker is master, or backup of a master; the text is its status.
    Decided(String),
    /// The speaker has a fault, or another host has its addresses without advertising them.
    Impaired(String),
}

/// Returns each configured VRRP speaker with the progress of its election.
pub fn elections(facts: &Facts) -> Vec<(String, Election)> {
    let speakers = facts.rscs.iter();
    let speakers = speakers.filter(|it| is_speaker(it) && !it.flags.removed);
    speakers
        .map(|it| {
            let status = speaker_statuses(facts, it.xml_id.as_str()).pop();
            let election = match status.map(|(_, status)| status) {
                _ if it.active.is_empty() || it.flags.failed => Election::NotRunning,
                Some(status) if status.state == "master" || status.master.is_some() => {
                    Election::Decided(format_speaker_status(&status))
                }
                Some(status) if status.state != "backup" => {
                    Election::Impaired(format_speaker_status(&status))
                }
                _ => Election::Listening,
            };
            (it.xml_id.to_string(), election)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::{Document, Mode, parse_all};

    fn cib(is_pair: bool, statements: &str) -> Cib {
        let mut document = Document::new(Element::new("configuration"));
        let text = format!("property {OPTION}={is_pair}\n{statements}");
        let objects = parse_all(&text).unwrap();
        document.put_all(objects, Mode::Update).unwrap();
        Cib::new(Element::new("cib").with_child(document.configuration().clone()))
    }

    #[test]
    fn resources_are_classified_by_agent_and_declaration() {
        use Objection::{AddressWithoutElection, HoldsData, Undeclared};
        for (statements, expected) in [
            ("primitive a systemd:haproxy", None),
            ("primitive a stonith:fence_ipmilan", None),
            ("primitive a systemd:mine", Some(Undeclared)),
            ("primitive a systemd:mine meta stateless=true", None),
            ("primitive a systemd:postgresql@15-main", Some(HoldsData)),
            ("primitive a systemd:srv.mount", Some(HoldsData)),
            (
                "primitive a ocf:heartbeat:Filesystem meta stateless=true",
                Some(HoldsData),
            ),
            (
                "rsc_template t ocf:linbit:drbd\nprimitive a @t\ngroup g a",
                Some(HoldsData),
            ),
            (
                "primitive a ocf:systole:Dummy\nclone c a meta promotable=true",
                Some(HoldsData),
            ),
            (
                "primitive a ocf:systole:IPaddr2",
                Some(AddressWithoutElection),
            ),
        ] {
            let found = unsupported_resources(&cib(true, statements));
            let found: Vec<Objection> = found.iter().map(|it| it.objection).collect();
            assert_eq!(found, Vec::from_iter(expected), "{statements}");
        }
    }

    #[test]
    fn data_needs_a_redundant_cluster_or_a_separate_end_of_the_mode() {
        use Membership::{Redundant, Single, WithoutMajority};
        let data = "primitive db ocf:heartbeat:pgsql";
        for (before, after, membership, is_allowed) in [
            ((true, ""), (true, data), Single, false),
            ((true, ""), (true, data), Redundant, false),
            ((false, data), (true, data), Single, false),
            ((true, ""), (false, data), Single, false),
            ((true, ""), (false, data), WithoutMajority, false),
            ((true, ""), (false, data), Redundant, true),
            ((true, ""), (false, ""), Single, true),
            ((false, ""), (true, ""), WithoutMajority, false),
            ((false, ""), (false, data), Single, true),
            // A configuration that already breaks the rule stays editable.
            ((true, data), (true, data), Single, true),
        ] {
            let (old, new) = (cib(before.0, before.1), cib(after.0, after.1));
            let result = check_change(&old, &new, membership);
            assert_eq!(
                result.is_ok(),
                is_allowed,
                "{before:?} {after:?} {result:?}"
            );
        }
    }
}
