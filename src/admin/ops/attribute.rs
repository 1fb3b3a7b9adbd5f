//! Attribute locations: transient and permanent node attributes, cluster options, defaults and
//! tickets. Each location can find its name/value pairs and build the command that changes one.
//!
//! A change merges or removes a single pair, so writers of different attributes never conflict. For
//! the same reason, `value++` increments the value that is present when the command is applied.
//! // rules/cluster §2.2

use crate::{
    access::Access,
    cib::{
        Command, Excerpt, Flags,
        status::{self, node_state},
    },
    failure::Failure,
    ops::{
        maintenance::drain,
        node::unknown_node_error,
        object::{self, AttributeSetKind},
    },
    terms::CrmExit,
    xml::{Element, id_of},
};

/// An attribute location. Includes the attribute set if the caller named one.
pub struct AttributeLocation {
    section: &'static str,
    /// Node name and id, for node attributes.
    node: Option<(String, String)>,
    set: AttributeSetKind,
    set_name: Option<String>,
    /// Whether the node is a remote node that has no `node` element yet.
    new_remote: bool,
}

/// An attribute found in a location.
pub struct AttributeMatch {
    pub(crate) set: String,
    /// ID of the `nvpair`.
    pub id: String,
    /// Attribute name.
    pub name: String,
    /// Attribute value.
    pub value: String,
}

impl AttributeLocation {
    /// Creates a location from a section name.
    pub fn new(
        section: &str,
        node: Option<(String, String)>,
        set: AttributeSetKind,
        set_name: Option<String>,
    ) -> Result<AttributeLocation, Failure> {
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
                .with_hint(format!("use one of {}", SECTIONS.join(", ")))
            })?;
        Ok(AttributeLocation {
            section,
            node,
            set,
            set_name,
            new_remote: false,
        })
    }

    /// Sets whether the node is a remote node. This matters only if its node entry has to be
    /// created.
    pub fn with_remote(self, new_remote: bool) -> AttributeLocation {
        AttributeLocation { new_remote, ..self }
    }

    /// Returns the section name.
    pub fn section(&self) -> &str {
        self.section
    }

    /// Whether this location holds node attributes.
    pub fn is_node_location(&self) -> bool {
        self.node.is_some()
    }

    /// Returns the attribute set that the caller named.
    pub fn named_set(&self) -> Option<&str> {
        self.set_name.as_deref()
    }

    /// Returns all attributes in this location, in document order.
    pub fn find(&self, root: &Element) -> Vec<AttributeMatch> {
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
        let named = |set: &&Element| {
            self.set_name
                .as_deref()
                .is_none_or(|id| set.id() == Some(id))
        };
        let text = |value: Option<&str>| value.unwrap_or_default().to_owned();
        sets.into_iter()
            .filter(|set| named(set) && !drain::is_owned(set))
            .flat_map(|set| {
                set.children_named("nvpair")
                    .map(move |pair| AttributeMatch {
                        set: text(set.id()),
                        id: text(pair.id()),
                        name: text(pair.get("name")),
                        value: text(pair.get("value")),
                    })
            })
            .collect()
    }

    /// Builds a new attribute with the ids that Pacemaker's tools generate.
    pub(crate) fn new_attribute(
        &self,
        name: &str,
        id: Option<&str>,
    ) -> Result<AttributeMatch, Failure> {
        let own = match (self.section, &self.node) {
            ("status", Some((_, id))) => format!("status-{id}"),
            ("nodes", Some((_, id))) => format!("nodes-{id}"),
            ("crm_config", _) => "cib-bootstrap-options".to_owned(),
            ("rsc_defaults", _) => "rsc-options".to_owned(),
            ("op_defaults", _) => "op-options".to_owned(),
            ("tickets", _) => "status-tickets".to_owned(),
            _ => return Err(Failure::usage("no node specified").with_hint("specify -N NODE")),
        };
        let own = match self.set {
            AttributeSetKind::Utilization => format!("{own}-utilization"),
            _ => own,
        };
        let set = self.set_name.clone().unwrap_or(own);
        let id = match id {
            Some(id) => id.to_owned(),
            None => id_of(&format!("{set}-{name}")),
        };
        Ok(AttributeMatch {
            set,
            id,
            name: name.to_owned(),
            value: String::new(),
        })
    }

    /// Builds the command that sets the attribute to `value`.
    pub fn update_command(&self, pair: &AttributeMatch, value: &str) -> Command {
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
    pub fn delete_command(&self, pair: &AttributeMatch) -> Command {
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

/// If an attribute name is ambiguous, returns output lines that list all matches. Otherwise returns
/// no lines.
pub fn ambiguous_match_lines(name: &str, found: &[AttributeMatch]) -> Vec<String> {
    if found.len() < 2 {
        return Vec::new();
    }
    let head = format!("Multiple attributes match name={name}");
    let pairs = found.iter();
    let pairs = pairs.map(|pair| format!("  Value: {} \t(id={})", pair.value, pair.id));
    std::iter::once(head).chain(pairs).collect()
}

/// Returns the only match, if any. Fails if the name is ambiguous.
pub fn single_match<'a>(
    name: &str,
    found: &'a [AttributeMatch],
) -> Result<Option<&'a AttributeMatch>, Failure> {
    if found.len() < 2 {
        return Ok(found.first());
    }
    Err(
        Failure::new(CrmExit::MULTIPLE, format!("{name} is set more than once"))
            .with_hint("select one with --set-name=SET or --id=ID"),
    )
}

/// Sets an attribute, updating the existing one (`found`) or creating it.
pub fn set(
    access: &mut dyn Access,
    location: &AttributeLocation,
    found: &[AttributeMatch],
    name: &str,
    id: Option<&str>,
    value: &str,
) -> Result<(), Failure> {
    let command = match single_match(name, found)? {
        Some(pair) => location.update_command(pair, value),
        None => location.update_command(&location.new_attribute(name, id)?, value),
    };
    access.write(command).map(|_| ())
}

/// Returns a CIB without resources, for the attributes of this name or all. If `node` is given,
/// [`resolve_node`] has the same result for it as on the whole CIB.
pub fn fetch(
    access: &mut dyn Access,
    node: Option<&str>,
    name: Option<&str>,
) -> Result<Element, Failure> {
    let excerpt = Excerpt::Attributes(name.map(str::to_owned));
    let root = access.excerpt(&excerpt)?.into_root();
    // Only the resources define a remote node that has never been connected.
    match node.is_some_and(|it| resolve_node(&root, it).is_err()) {
        true => Ok(access.cib()?.into_root()),
        false => Ok(root),
    }
}

/// Returns the name and id of a node.
pub fn resolve_node(root: &Element, name: &str) -> Result<(String, String), Failure> {
    if object::find_node_element(root, name).is_none() && is_remote(root, name) {
        return Ok((name.to_owned(), name.to_owned()));
    }
    let entry = object::find_node_element(root, name).ok_or_else(|| {
        Failure::new(
            CrmExit::NO_SUCH,
            format!("Could not map name={name} to a UUID: No such device or address"),
        )
        .with_hint(unknown_node_error(root, name).help.unwrap_or_default())
    })?;
    Ok((
        entry.get("uname").unwrap_or(name).to_owned(),
        entry.id().unwrap_or(name).to_owned(),
    ))
}

/// Whether `name` is a remote or guest node. These nodes get a node entry only when a permanent
/// attribute is set for them. // rules/input §14.1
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
pub fn set_transient(
    access: &mut dyn Access,
    uname: &str,
    id: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let identity = node_state::NodeIdentity::new(id, uname);
    let mut command = status::attribute::set(&identity, None, name, value);
    command.flags.score = value.is_some();
    command.origin.client = "attrd_updater".to_owned();
    access.write(command).map(|_| ())
}

/// Returns a utilization value from the status section of the node with this id.
#[doc(hidden)]
pub fn get_transient_utilization<'a>(root: &'a Element, id: &str, name: &str) -> Option<&'a str> {
    let state = root.child("status")?.child_by_id("node_state", id)?;
    let sets = state
        .child("transient_attributes")?
        .children_named("utilization");
    sets.flat_map(Element::children)
        .find(|pair| pair.get("name") == Some(name))?
        .get("value")
}

/// Sets or removes a utilization value that lasts until the node leaves.
#[doc(hidden)]
pub fn set_transient_utilization(
    access: &mut dyn Access,
    identity: &node_state::NodeIdentity,
    set_id: Option<&str>,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    use crate::cib::{Command, Op};
    use crate::xml::{id_of, xpath::literal};

    let mut command = if let Some(value) = value {
        let set_id = set_id.map_or_else(
            || format!("status-{}-utilization", identity.id),
            str::to_owned,
        );
        let pair = Element::new("nvpair")
            .with("id", id_of(&format!("{set_id}-{name}")))
            .with("name", name)
            .with("value", value);
        let set = Element::new("utilization").with("id", set_id);
        let owner = Element::new("transient_attributes").with("id", &identity.id);
        let state = identity
            .element()
            .with_child(owner.with_child(set.with_child(pair)));
        Command::modify("status", state).or_create()
    } else {
        let pair = format!(
            "/transient_attributes/utilization/nvpair[@name={}]",
            literal(name)
        );
        Command {
            op: Op::DeleteAll,
            ..Command::delete_xpath(&identity.xpath(&pair))
        }
    };
    command.flags.score = value.is_some();
    command.flags.from_zero = value.is_some();
    command.origin.client = "attrd_updater".to_owned();
    access.write(command).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_remote_node_entry_has_type_remote() {
        let kind = |name: &str, id: &str, new_remote| {
            let node = Some((name.to_owned(), id.to_owned()));
            let location = AttributeLocation::new("nodes", node, AttributeSetKind::Params, None)
                .expect("a section");
            let location = location.with_remote(new_remote);
            let pair = location.new_attribute("a", None).expect("a pair");
            let entry = location.update_command(&pair, "1").input.expect("an entry");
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
