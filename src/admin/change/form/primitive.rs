//! The parameter and operation fields of a primitive, built from its agent's metadata.

use std::collections::BTreeSet;

use super::{
    field::{Field, FieldSection, OperationPart, OperationRef, PairSet, Slot, ValueType},
    pairs::{configured_names, load_values},
};
use crate::{
    ops::agents::{AdvertisedAction, AgentDescription},
    show::resource_options::FENCING,
    terms::span,
    xml::Element,
};

/// Number of leading parameters that are never advanced. Resource agents list their most important
/// parameters first.
const LEADING_PARAMETERS: usize = 4;
/// Fence agents list their parameters alphabetically. These are the ones that most devices need.
const COMMON_FENCE_PARAMETERS: [&str; 5] = ["ip", "username", "password", "lanplus", "devices"];
/// Parameters of fence agents that the cluster supplies.
const SUPPLIED_FENCE_PARAMETERS: [&str; 3] = ["action", "plug", "port"];
/// The advertised actions that are offered as operations, and whether a new primitive gets them.
const OFFERED_ACTIONS: [(&str, bool); 8] = [
    ("start", true),
    ("stop", true),
    ("monitor", true),
    ("promote", true),
    ("demote", true),
    ("notify", true),
    ("migrate_to", false),
    ("migrate_from", false),
];
const FAILURE_RESPONSES: [&str; 7] = [
    "ignore", "block", "stop", "restart", "standby", "fence", "demote",
];

/// A primitive and what is known about its agent.
pub(super) struct PrimitiveFields<'a> {
    pub(super) configuration: &'a Element,
    pub(super) element: &'a Element,
    pub(super) template: Option<&'a Element>,
    pub(super) description: &'a AgentDescription,
    pub(super) is_fence_device: bool,
}

impl PrimitiveFields<'_> {
    /// Returns the parameter fields, the required ones first.
    pub(super) fn parameters(&self) -> Vec<Field> {
        let set = PairSet::Parameter;
        let names = |owner, with_rule| configured_names(self.configuration, owner, set, with_rule);
        let own = names(self.element, false);
        let mut elsewhere: BTreeSet<&str> = names(self.element, true);
        for template in self.template.into_iter() {
            elsewhere.extend(names(template, true).union(&names(template, false)));
        }
        let mut fields: Vec<Field> = Vec::new();
        for (at, it) in self.description.parameters.iter().enumerate() {
            let name = it.name.as_str();
            let slot = Slot::Pair(set, it.name.clone());
            let is_supplied = self.is_fence_device && SUPPLIED_FENCE_PARAMETERS.contains(&name);
            let is_hidden = it.deprecated || (is_supplied && name == "action");
            if (is_hidden && !own.contains(name)) || fields.iter().any(|it| it.slot == slot) {
                continue;
            }
            let former = it.obsoletes.as_deref();
            let is_satisfied = elsewhere.contains(name)
                || former.is_some_and(|it| own.contains(it) || elsewhere.contains(it));
            let is_required = it.required && !it.deprecated && !is_supplied && !is_satisfied;
            let is_common = match self.is_fence_device {
                true => COMMON_FENCE_PARAMETERS.contains(&name),
                false => at < LEADING_PARAMETERS,
            };
            let default = it.default.as_deref();
            let value_type = ValueType::from_metadata(&it.kind, it.choices.clone(), default);
            fields.push(Field {
                is_required,
                is_advanced: !is_required && !is_common,
                is_secret: it.private,
                summary: it.summary.clone(),
                details: it.details.clone(),
                default: it.default.clone(),
                ..Field::new(slot, FieldSection::Parameters, value_type)
            });
        }
        let rank = |field: &Field| match &field.slot {
            Slot::Pair(_, name) if self.is_fence_device => COMMON_FENCE_PARAMETERS
                .iter()
                .position(|it| *it == name.as_str()),
            _ => None,
        };
        fields.sort_by_key(|it| (!it.is_required, rank(it).unwrap_or(usize::MAX)));
        for option in FENCING.iter().filter(|_| self.is_fence_device) {
            let field = Field::from_option(set, FieldSection::Fencing, option);
            fields.retain(|it| it.slot != field.slot);
            fields.push(field);
        }
        let place = (set, FieldSection::Parameters);
        load_values(self.configuration, self.element, place, &mut fields);
        fields
    }

    /// Returns the fields of the configured operations, and of advertised ones that can be added.
    pub(super) fn operations(&self, is_new: bool) -> Vec<Field> {
        let lists = || self.element.children_named("operations");
        // The operations belong to another resource.
        if lists().any(|list| list.has("id-ref")) {
            return Vec::new();
        }
        let mut fields = Vec::new();
        let mut listed = BTreeSet::new();
        for op in lists().flat_map(|list| list.children_named("op")) {
            let operation = operation_ref(op);
            listed.insert((operation.name.clone(), operation.role.clone()));
            fields.extend(operation_fields(&operation, op));
        }
        // Do not offer to override the operations of a template.
        let inherited = self.template.into_iter().flat_map(Element::descendants);
        let inherited = inherited.filter(|it| it.is("op")).map(operation_ref);
        listed.extend(inherited.map(|it| (it.name, it.role)));
        for (name, is_suggested) in OFFERED_ACTIONS {
            let all = self.description.actions.iter();
            for action in all.filter(|it| it.name == name && !it.is_deep_check) {
                let op = self.suggested_operation(action);
                let operation = operation_ref(&op);
                if listed.insert((operation.name.clone(), operation.role.clone())) {
                    let mut row = operation_fields(&operation, &op);
                    row[0].suggested = (is_new && is_suggested).then(|| "yes".to_owned());
                    fields.extend(row);
                }
            }
        }
        fields
    }

    fn suggested_operation(&self, action: &AdvertisedAction) -> Element {
        let fallback = if self.is_fence_device { "60s" } else { "10s" };
        let interval = action.interval.as_deref();
        let interval = interval.filter(|it| span::ms_or_zero(Some(it)) > 0);
        let interval = (action.name == "monitor").then(|| interval.unwrap_or(fallback));
        Element::new("op")
            .with("name", &action.name)
            .with_some("role", action.role.as_ref())
            .with_some("interval", interval)
            .with_some("timeout", action.timeout.as_ref())
    }
}

fn operation_ref(op: &Element) -> OperationRef {
    let role = op.get("role").map(|role| match role {
        "Master" => "Promoted",
        "Slave" => "Unpromoted",
        role => role,
    });
    OperationRef {
        id: op.id().map(str::to_owned),
        name: op.get("name").unwrap_or_default().to_owned(),
        role: role.map(str::to_owned),
    }
}

/// Returns the fields of one operation. The first says whether the operation is configured.
fn operation_fields(operation: &OperationRef, op: &Element) -> Vec<Field> {
    let field = |part, value_type, current: Option<&str>| Field {
        current: current.unwrap_or_default().to_owned(),
        is_required: part == OperationPart::Attribute("interval"),
        ..Field::new(
            Slot::Operation(operation.clone(), part),
            FieldSection::Operations,
            value_type,
        )
    };
    let attribute = |name, kind| field(OperationPart::Attribute(name), kind, op.get(name));
    let used = operation.id.as_ref().map(|_| "yes");
    let mut fields = vec![field(OperationPart::Used, ValueType::Flag, used)];
    if operation.name == "monitor" || span::ms_or_zero(op.get("interval")) > 0 {
        fields.push(attribute("interval", ValueType::Duration));
    }
    fields.push(attribute("timeout", ValueType::Duration));
    fields.push(attribute("on-fail", ValueType::choice(&FAILURE_RESPONSES)));
    fields
}
