//! Attribute locations: transient and permanent node attributes, cluster options, defaults and
//! tickets. Each location can find its name/value pairs and build the command that changes one.
//!
//! A change merges or removes a single pair, so writers of different attributes never conflict, and
//! `value++` increments the value present when the command is applied. // rules/cluster §2.2

use crate::{
    access::Access,
    cib::{
        Command, Flags,
        status::{self, node_state},
    },
    failure::Failure,
    ops::{
        node::no_node,
        object::{self, Set},
    },
    terms::CrmExit,
    xml::{Element, id_of},
};

/// An attribute location, with the attribute set if the caller named one.
pub struct Place {
    section: &'static str,
    /// Node name and id, for node attributes.
    node: Option<(String, String)>,
    set: Set,
    named: Option<String>,
    /// Whether the node is a remote one that has no entry yet.
    new_remote: bool,
}

/// An attribute found in a location.
pub struct Found {
    pub(crate) set: String,
    /// ID of the `nvpair`.
    pub id: String,
    /// Attribute name.
    pub name: String,
    /// Attribute value.
    pub value: String,
}

impl Place {
    /// Creates a location from a section name.
    pub fn new(
        section: &str,
        node: Option<(String, String)>,
        set: Set,
        named: Option<String>,
    ) -> Result<Place, Failure> {
        const SECTIONS: [&str; 6] = [
            "crm_config",
            "nodes",
            "status",
            "rsc_defaults",
            "op_defaults",
            "tickets",
        ];
        let section = SECTIONS
            .into_iter()
            .find(|known| *known == section)
            .ok_or_else(|| {
                Failure::usage(format!(
                    "{section:?} is not a section that holds attributes"
                ))
                .cure(format!("use one of {}", SECTIONS.join(", ")))
            })?;
        Ok(Place {
            section,
            node,
            set,
            named,
            new_remote: false,
        })
    }

    /// Sets whether a node entry that has to be created is that of a remote node.
    pub fn of_new_remote(self, new_remote: bool) -> Place {
        Place { new_remote, ..self }
    }

    /// Returns the section name.
    pub fn section(&self) -> &str {
        self.section
    }

    /// Whether this location holds node attributes.
    pub fn of_a_node(&self) -> bool {
        self.node.is_some()
    }

    /// Returns the attribute set that the caller named.
    pub fn named_set(&self) -> Option<&str> {
        self.named.as_deref()
    }

    /// Returns all attributes in this location, in document order.
    pub fn find(&self, root: &Element) -> Vec<Found> {
        let sets: Vec<&Element> = match (self.section, &self.node) {
            ("status", Some((_, id))) => root
                .child("status")
                .and_then(|status| status.child_by_id("node_state", id))
                .and_then(|state| state.child("transient_attributes"))
                .map(|owner| owner.children_named(self.set.tag()).collect())
                .unwrap_or_default(),
            ("nodes", Some((_, id))) => root
                .descend(&["configuration", "nodes"])
                .and_then(|nodes| nodes.child_by_id("node", id))
                .map(|owner| owner.children_named(self.set.tag()).collect())
                .unwrap_or_default(),
            ("tickets", _) => root
                .descend(&["status", "tickets"])
                .map(|tickets| tickets.children_named(self.set.tag()).collect())
                .unwrap_or_default(),
            (section, _) => root
                .descend(&["configuration", section])
                .map(|section| section.children().collect())
                .unwrap_or_default(),
        };
        let named = |set: &&Element| self.named.as_deref().is_none_or(|id| set.id() == Some(id));
        let text = |value: Option<&str>| value.unwrap_or_default().to_owned();
        sets.into_iter()
            .filter(named)
            .flat_map(|set| {
                set.children_named("nvpair").map(move |pair| Found {
                    set: text(set.id()),
                    id: text(pair.id()),
                    name: text(pair.get("name")),
                    value: text(pair.get("value")),
                })
            })
            .collect()
    }

    /// Builds a new attribute with the ids that Pacemaker's tools generate.
    pub(crate) fn fresh(&self, name: &str, id: Option<&str>) -> Result<Found, Failure> {
        let own = match (self.section, &self.node) {
            ("status", Some((_, id))) => format!("status-{id}"),
            ("nodes", Some((_, id))) => format!("nodes-{id}"),
            ("crm_config", _) => "cib-bootstrap-options".to_owned(),
            ("rsc_defaults", _) => "rsc-options".to_owned(),
            ("op_defaults", _) => "op-options".to_owned(),
            ("tickets", _) => "status-tickets".to_owned(),
            _ => return Err(Failure::usage("no node specified").cure("specify -N NODE")),
        };
        let own = match self.set {
            Set::Utilization => format!("{own}-utilization"),
            _ => own,
        };
        let set = self.named.clone().unwrap_or(own);
        let id = match id {
            Some(id) => id.to_owned(),
            None => id_of(&format!("{set}-{name}")),
        };
        Ok(Found {
            set,
            id,
            name: name.to_owned(),
            value: String::new(),
        })
    }

    /// Builds the command that sets the attribute to `value`.
    pub fn update(&self, pair: &Found, value: &str) -> Command {
        let tag = match self.section {
            "crm_config" => "cluster_property_set",
            "rsc_defaults" | "op_defaults" => "meta_attributes",
            _ => self.set.tag(),
        };
        let nvpair = Element::new("nvpair")
            .with("id", &pair.id)
            .with("name", &pair.name)
            .with("value", value);
        let set = Element::new(tag).with("id", &pair.set).with_child(nvpair);
        let (section, input) = match (self.section, &self.node) {
            ("status", Some((uname, id))) => {
                let owner = Element::new("transient_attributes")
                    .with("id", id)
                    .with_child(set);
                let state = Element::new("node_state")
                    .with("id", id)
                    .with("uname", uname)
                    .with_child(owner);
                ("status", state)
            }
            ("nodes", Some((uname, id))) => {
                // Without a type, the entry would be treated as a cluster member.
                let remote = self.new_remote.then_some("remote");
                let node = Element::new("node")
                    .with("id", id)
                    .with("uname", uname)
                    .with_some("type", remote);
                ("nodes", node.with_child(set))
            }
            ("tickets", _) => ("status", Element::new("tickets").with_child(set)),
            (section, _) => (section, set),
        };
        let mut command = Command::modify(section, input);
        command.flags = Flags {
            can_create: true,
            score: true,
            ..Flags::default()
        };
        command.origin.client = "crm_attribute".to_owned();
        command
    }

    /// Builds the command that deletes the attribute.
    pub fn delete(&self, pair: &Found) -> Command {
        let section = match self.section {
            "tickets" => "status",
            section => section,
        };
        let nvpair = Element::new("nvpair")
            .with("id", &pair.id)
            .with("name", &pair.name);
        let mut command = Command::delete(section, nvpair);
        command.origin.client = "crm_attribute".to_owned();
        command
    }
}

/// Returns output lines listing all matches of an ambiguous attribute name; empty if it is
/// unambiguous.
pub fn doubles(name: &str, found: &[Found]) -> Vec<String> {
    if found.len() < 2 {
        return Vec::new();
    }
    let head = format!("Multiple attributes match name={name}");
    let pairs = found.iter();
    let pairs = pairs.map(|pair| format!("  Value: {} \t(id={})", pair.value, pair.id));
    std::iter::once(head).chain(pairs).collect()
}

/// Returns the only match, if any. Fails if the name is ambiguous.
pub fn single<'a>(name: &str, found: &'a [Found]) -> Result<Option<&'a Found>, Failure> {
    if found.len() < 2 {
        return Ok(found.first());
    }
    Err(
        Failure::new(CrmExit::MULTIPLE, format!("{name} is set more than once"))
            .cure("select one with --set-name=SET or --id=ID"),
    )
}

/// Sets an attribute, updating the existing one (`found`) or creating it.
pub fn set(
    access: &mut dyn Access,
    place: &Place,
    found: &[Found],
    name: &str,
    id: Option<&str>,
    value: &str,
) -> Result<(), Failure> {
    let command = match single(name, found)? {
        Some(pair) => place.update(pair, value),
        None => place.update(&place.fresh(name, id)?, value),
    };
    access.write(command).map(|_| ())
}

/// Returns the name and id of a node.
pub fn known(root: &Element, name: &str) -> Result<(String, String), Failure> {
    if object::node(root, name).is_none() && is_remote(root, name) {
        return Ok((name.to_owned(), name.to_owned()));
    }
    let entry = object::node(root, name).ok_or_else(|| {
        Failure::new(
            CrmExit::NO_SUCH,
            format!("Could not map name={name} to a UUID: No such device or address"),
        )
        .cure(no_node(root, name).help.unwrap_or_default())
    })?;
    Ok((
        entry.get("uname").unwrap_or(name).to_owned(),
        entry.id().unwrap_or(name).to_owned(),
    ))
}

/// Whether `name` is a remote or guest node. These have a node entry only once a permanent
/// attribute is set. // rules/input §14.1
pub(crate) fn is_remote(root: &Element, name: &str) -> bool {
    let configured = root.descend(&["configuration", "resources"]).into_iter();
    let connection = |e: &Element| match e.tag() {
        "primitive" => e.get("type") == Some("remote") && e.id() == Some(name),
        "nvpair" => e.get("name") == Some("remote-node") && e.get("value") == Some(name),
        _ => false,
    };
    let state = || {
        let state = root.child("status")?.child_by_id("node_state", name)?;
        (state.get("remote_node") == Some("true")).then_some(())
    };
    configured.flat_map(Element::descendants).any(connection) || state().is_some()
}

/// Sets or removes a transient attribute with a single merge, so writers of different attributes
/// never conflict.
pub fn transient(
    access: &mut dyn Access,
    uname: &str,
    id: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let place = node_state::Place::new(id, uname);
    let mut command = status::attribute::set(&place, None, name, value);
    command.flags.score = value.is_some();
    command.origin.client = "attrd_updater".to_owned();
    access.write(command).map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_remote_node_entry_has_type_remote() {
        let kind = |name: &str, id: &str, new_remote| {
            let node = Some((name.to_owned(), id.to_owned()));
            let place = Place::new("nodes", node, Set::Params, None).expect("a section");
            let place = place.of_new_remote(new_remote);
            let pair = place.fresh("a", None).expect("a pair");
            let entry = place.update(&pair, "1").input.expect("an entry");
            entry.get("type").map(str::to_owned)
        };
        assert_eq!(kind("r", "r", true).as_deref(), Some("remote"));
        assert_eq!(
            kind("n1", "n1", false),
            None,
            "a member's id may be its name"
        );
    }
}
