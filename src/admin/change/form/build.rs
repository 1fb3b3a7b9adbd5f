//! Builds the form of an object from its current configuration.

use std::collections::BTreeSet;

use super::{
    field::{Field, FieldSection, Lock, PairSet, Slot, ValueType},
    pairs::{configured_names, load_values},
    primitive::PrimitiveFields,
    target::{FormTarget, ObjectKind},
};
use crate::masking::masker_for;
use crate::{
    cib::{
        Cib,
        config::options::{Audience, ClusterOption, Kind, OPTIONS},
    },
    failure::Failure,
    ops::{agents::AgentDescription, facts::facts_of, object::is_resource},
    out::escape_controls,
    show::resource_options::PRIMITIVE,
    terms::{AgentName, CrmExit},
    xml::Element,
};

/// The meta attributes of primitives that are also offered for groups and clones.
const COLLECTIVE_META: [&str; 7] = [
    "priority",
    "target-role",
    "is-managed",
    "maintenance",
    "resource-stickiness",
    "migration-threshold",
    "failure-timeout",
];
/// The meta attributes of clones: name, type, default and description.
const CLONE_META: [(&str, &str, Option<&str>, &str); 9] = [
    (
        "promotable",
        "boolean",
        Some("false"),
        "whether instances can be promoted",
    ),
    (
        "clone-max",
        "integer",
        None,
        "number of instances; by default, the number of nodes",
    ),
    (
        "interleave",
        "boolean",
        None,
        "whether an instance waits only for other clones on its own node",
    ),
    (
        "notify",
        "boolean",
        Some("false"),
        "whether instances are notified of each other's actions",
    ),
    (
        "clone-node-max",
        "integer",
        Some("1"),
        "maximum number of instances on one node",
    ),
    (
        "promoted-max",
        "integer",
        Some("1"),
        "number of promoted instances",
    ),
    (
        "promoted-node-max",
        "integer",
        Some("1"),
        "maximum number of promoted instances on one node",
    ),
    (
        "ordered",
        "boolean",
        Some("false"),
        "whether instances start one after another",
    ),
    (
        "globally-unique",
        "boolean",
        None,
        "whether each instance has its own identity",
    ),
];
/// Number of leading entries of `CLONE_META` that are not advanced.
const COMMON_CLONE_META: usize = 4;
/// The cluster properties that are not advanced.
const COMMON_PROPERTIES: [&str; 5] = [
    "fencing-enabled",
    "fencing-action",
    "no-quorum-policy",
    "maintenance-mode",
    "symmetric-cluster",
];
const ROLES: [&str; 3] = ["Started", "Promoted", "Unpromoted"];
const ORDERED_ACTIONS: [&str; 4] = ["start", "stop", "promote", "demote"];

/// The form of one object.
#[derive(Debug, Clone)]
pub struct ObjectForm {
    /// The object.
    pub target: FormTarget,
    /// Its kind.
    pub kind: ObjectKind,
    /// The agent of a primitive, with its description or the reason why there is none.
    pub agent: Option<(AgentName, Result<AgentDescription, Failure>)>,
    /// The fields, in display order within each section.
    pub fields: Vec<Field>,
    /// Keys of fields that the user changed, but that another user's change has removed or locked.
    pub vanished: Vec<String>,
    /// The ids that a new object must not have.
    pub(super) used_ids: BTreeSet<String>,
}

impl ObjectForm {
    /// Builds the form. Call [`Self::read_input`] before displaying it.
    ///
    /// # Errors
    /// Fails if the object does not exist or has no form, or if the agent of a new primitive is not
    /// installed.
    pub fn new(cib: &Cib, target: FormTarget) -> Result<Self, Failure> {
        Self::with_descriptions(cib, target, &AgentDescription::query)
    }

    pub(super) fn with_descriptions(
        cib: &Cib,
        target: FormTarget,
        describe: &dyn Fn(&AgentName) -> Result<AgentDescription, Failure>,
    ) -> Result<Self, Failure> {
        let empty = Element::new("configuration");
        let configuration = cib.configuration().unwrap_or(&empty);
        let element = &target.element(configuration)?;
        let kind = match target {
            FormTarget::Properties => ObjectKind::Properties,
            _ => ObjectKind::of(element).ok_or_else(|| {
                let message = format!("there is no form for a {}", element.tag());
                Failure::new(CrmExit::NO_SUCH, message).with_hint("use the text editor")
            })?,
        };
        let mut builder = FormBuilder {
            cib,
            configuration,
            element,
            is_new: target.is_new(),
            fields: Vec::new(),
        };
        if builder.is_new {
            builder.add(Slot::Id, ValueType::Id).is_required =
                !kind.is_constraint() && kind != ObjectKind::Clone;
        }
        let mut agent = None;
        match kind {
            ObjectKind::Resource | ObjectKind::FenceDevice => {
                agent = builder.primitive(describe)?
            }
            ObjectKind::Group | ObjectKind::Clone => builder.collective(kind),
            ObjectKind::Location => builder.location(),
            ObjectKind::Colocation => builder.colocation(),
            ObjectKind::Order => builder.order(),
            ObjectKind::Properties => builder.properties(),
        }
        if kind != ObjectKind::Properties {
            builder
                .attribute("description", ValueType::Text)
                .is_advanced = !element.has("description");
        }
        let mut fields = builder.fields;
        // The agent may be missing on this node, but other nodes record its private parameters.
        let secrets = masker_for(cib.root());
        for field in &mut fields {
            if let Slot::Pair(PairSet::Parameter, name) = &field.slot
                && secrets.is_secret(name)
            {
                (field.is_secret, field.value_type) = (true, ValueType::Text);
            }
            if escape_controls(field.displayed()) != field.displayed() {
                field.lock.get_or_insert(Lock::ControlCharacters);
            }
        }
        let defining = configuration.descendants().filter(|it| !it.is("node"));
        let used_ids = defining.filter_map(Element::id).map(str::to_owned);
        Ok(Self {
            target,
            kind,
            agent,
            fields,
            vanished: Vec::new(),
            used_ids: used_ids.collect(),
        })
    }
}

struct FormBuilder<'a> {
    cib: &'a Cib,
    configuration: &'a Element,
    element: &'a Element,
    is_new: bool,
    fields: Vec<Field>,
}

impl<'a> FormBuilder<'a> {
    fn add(&mut self, slot: Slot, value_type: ValueType) -> &mut Field {
        let field = Field::new(slot, FieldSection::General, value_type);
        self.fields.push(field);
        self.fields.last_mut().expect("a field was just added")
    }

    fn attribute(&mut self, name: &'static str, value_type: ValueType) -> &mut Field {
        let current = self.element.get(name).unwrap_or_default();
        let field = self.add(Slot::Attribute(name), value_type);
        current.clone_into(&mut field.current);
        field
    }

    /// Adds a required attribute. An existing constraint that lacks it uses a rule, a pattern or
    /// resource sets instead, and gets no such field.
    fn required_attribute(
        &mut self,
        name: &'static str,
        value_type: ValueType,
        suggested: Option<&str>,
    ) {
        let is_new = self.is_new;
        if is_new || self.element.has(name) {
            let field = self.attribute(name, value_type);
            field.is_required = true;
            field.suggested = suggested.filter(|_| is_new).map(str::to_owned);
        }
    }

    fn optional_choice(&mut self, name: &'static str, values: &[&str], default: Option<&str>) {
        let field = self.attribute(name, ValueType::choice(values));
        field.default = default.map(str::to_owned);
        field.is_advanced = field.current.is_empty();
    }

    fn top_level(&self) -> impl Iterator<Item = &'a Element> + use<'a> {
        let resources = self.configuration.child("resources").into_iter();
        let resources = resources.flat_map(Element::children);
        resources.filter(|it| !it.is("template"))
    }

    /// Returns the resources that a constraint can name: all that are not inside a clone.
    fn constrainable(&self) -> ValueType {
        let with_members = |top: &'a Element| {
            let members = top.children_named("primitive");
            std::iter::once(top).chain(members.filter(move |_| top.is("group")))
        };
        ValueType::Choice(ids_of(self.top_level().flat_map(with_members)))
    }

    fn load_pairs(&mut self, set: PairSet, section: FieldSection) {
        let place = (set, section);
        load_values(self.configuration, self.element, place, &mut self.fields);
    }

    fn meta(&mut self, is_offered: impl Fn(&str) -> bool) {
        let options = PRIMITIVE.iter().filter(|it| is_offered(it.name));
        self.fields.extend(options.map(|option| Field {
            is_advanced: true,
            ..Field::from_option(PairSet::Meta, FieldSection::Meta, option)
        }));
        self.load_pairs(PairSet::Meta, FieldSection::Meta);
    }

    fn primitive(
        &mut self,
        describe: &dyn Fn(&AgentName) -> Result<AgentDescription, Failure>,
    ) -> Result<Option<(AgentName, Result<AgentDescription, Failure>)>, Failure> {
        let (resources, template) = (
            self.configuration.child("resources"),
            self.element.get("template"),
        );
        let template = template.and_then(|id| resources?.child_by_id("template", id));
        let source = template.unwrap_or(self.element);
        let (Some(class), Some(kind)) = (source.get("class"), source.get("type")) else {
            return Ok(None);
        };
        let agent = AgentName::new(class, source.get("provider"), kind);
        let description = match describe(&agent) {
            Err(failure) if self.is_new => return Err(failure),
            // An existing resource stays editable on a node that lacks its agent.
            description => description,
        };
        let unknown = AgentDescription::default();
        let primitive = PrimitiveFields {
            configuration: self.configuration,
            element: self.element,
            template,
            description: description.as_ref().unwrap_or(&unknown),
            is_fence_device: agent.is_fencing(),
        };
        if self.is_new && !agent.is_fencing() {
            let all = self.top_level().flat_map(Element::descendants);
            let groups = ids_of(all.filter(|it| it.is("group")));
            if !groups.is_empty() {
                self.add(Slot::Group, ValueType::Choice(groups));
            }
            let actions = &primitive.description.actions;
            let can_promote = actions.iter().any(|it| it.name == "promote");
            let kinds = &["clone", "promotable"][..1 + usize::from(can_promote)];
            self.add(Slot::Cloning, ValueType::choice(kinds))
                .is_advanced = !can_promote;
        }
        self.fields.extend(primitive.parameters());
        self.fields.extend(primitive.operations(self.is_new));
        self.meta(|name| !agent.is_fencing() || COLLECTIVE_META.contains(&name));
        Ok(Some((agent, description)))
    }

    fn collective(&mut self, kind: ObjectKind) {
        let is_group = kind == ObjectKind::Group;
        let members = ids_of(self.element.children().filter(|it| is_resource(it.tag())));
        let is_candidate = |it: &&Element| it.is("primitive") || (!is_group && it.is("group"));
        let mut choices = members.clone();
        choices.extend(ids_of(self.top_level().filter(is_candidate)));
        let lock = (!is_group && !self.is_new).then_some(Lock::Fixed);
        let value_type = match is_group {
            true => ValueType::List(choices),
            false => ValueType::Choice(choices),
        };
        let field = self.add(Slot::Members, value_type);
        (field.is_required, field.current, field.lock) = (true, members.join(" "), lock);
        let clone_meta = CLONE_META.into_iter().filter(|_| !is_group);
        for (at, (name, kind, default, summary)) in clone_meta.enumerate() {
            self.fields.push(Field {
                is_advanced: at >= COMMON_CLONE_META,
                summary: summary.to_owned(),
                default: default.map(str::to_owned),
                ..Field::new(
                    Slot::Pair(PairSet::Meta, name.to_owned()),
                    FieldSection::Meta,
                    ValueType::from_metadata(kind, Vec::new(), default),
                )
            });
        }
        self.meta(|name| COLLECTIVE_META.contains(&name));
    }

    fn location(&mut self) {
        let facts = facts_of(self.cib);
        let nodes = facts.node_order.iter();
        let nodes = nodes.map(|node| facts.nodes[*node].name.to_string());
        self.required_attribute("rsc", self.constrainable(), None);
        self.required_attribute("node", ValueType::Choice(nodes.collect()), None);
        self.required_attribute("score", ValueType::Score, Some("100"));
        self.optional_choice("role", &ROLES, Some("Started"));
        let modes = ["always", "never", "exclusive"];
        self.optional_choice("resource-discovery", &modes, Some("always"));
    }

    fn colocation(&mut self) {
        self.required_attribute("rsc", self.constrainable(), None);
        self.required_attribute("with-rsc", self.constrainable(), None);
        self.required_attribute("score", ValueType::Score, Some("INFINITY"));
        if self.element.child("resource_set").is_none() {
            self.optional_choice("rsc-role", &ROLES, Some("Started"));
            self.optional_choice("with-rsc-role", &ROLES, Some("Started"));
        }
    }

    fn order(&mut self) {
        self.required_attribute("first", self.constrainable(), None);
        self.required_attribute("then", self.constrainable(), None);
        if self.element.child("resource_set").is_none() {
            self.optional_choice("first-action", &ORDERED_ACTIONS, Some("start"));
            self.optional_choice("then-action", &ORDERED_ACTIONS, None);
        }
        // A score is the older way to state the kind.
        if self.element.has("score") {
            self.attribute("score", ValueType::Score);
        } else {
            let kinds = ["Mandatory", "Optional", "Serialize"];
            self.optional_choice("kind", &kinds, Some("Mandatory"));
        }
        self.optional_choice("symmetrical", &["true", "false"], None);
    }

    fn properties(&mut self) {
        let set = PairSet::Property;
        let configured = configured_names(self.configuration, self.element, set, false);
        for option in OPTIONS {
            let is_offered = option.no_effect_reason().is_none()
                && !matches!(option.audience, Audience::Cluster | Audience::Deprecated);
            let names = std::iter::once(option.name).chain(option.old_name);
            let mut names: Vec<&str> = names.filter(|it| configured.contains(it)).collect();
            if names.is_empty() && is_offered {
                names.push(option.name);
            }
            let fields = names.into_iter().map(|name| property_field(name, option));
            self.fields.extend(fields);
        }
        // Keep only the known options. Other names hold the state of agents and tools.
        let known = self.fields.len();
        self.load_pairs(set, FieldSection::Properties);
        self.fields.truncate(known);
    }
}

fn property_field(name: &str, option: &ClusterOption) -> Field {
    let value_type = match option.kind {
        Kind::Boolean => ValueType::boolean(None),
        Kind::Choice(keywords) => ValueType::choice(keywords),
        Kind::Duration | Kind::DurationBetween(..) => ValueType::Duration,
        Kind::Integer | Kind::Score => ValueType::Score,
        Kind::Count => ValueType::Integer,
        Kind::Timeout | Kind::Percentage | Kind::Text | Kind::Version => ValueType::Text,
    };
    let slot = Slot::Pair(PairSet::Property, name.to_owned());
    Field {
        is_advanced: !COMMON_PROPERTIES.contains(&option.name),
        lock: (option.audience == Audience::Cluster).then_some(Lock::Fixed),
        summary: option.help.to_owned(),
        default: option.default.map(str::to_owned),
        ..Field::new(slot, FieldSection::Properties, value_type)
    }
}

fn ids_of<'e>(elements: impl Iterator<Item = &'e Element>) -> Vec<String> {
    elements
        .filter_map(Element::id)
        .map(str::to_owned)
        .collect()
}
