//! The objects that forms create and edit.

use crate::{
    failure::Failure,
    ops::object::is_resource,
    terms::{AgentName, CrmExit},
    xml::Element,
};

/// A kind of object that has a form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    /// A primitive that is not a fence device.
    Resource,
    /// A primitive of class `stonith`.
    FenceDevice,
    /// A group.
    Group,
    /// A clone, which may be promotable.
    Clone,
    /// A location constraint.
    Location,
    /// A colocation constraint.
    Colocation,
    /// An ordering constraint.
    Order,
    /// The cluster properties.
    Properties,
}

impl ObjectKind {
    /// Returns the kind of a configuration element, or `None` if it has no form.
    pub fn of(element: &Element) -> Option<Self> {
        Some(match element.tag() {
            "primitive" if element.get("class") == Some("stonith") => Self::FenceDevice,
            "primitive" => Self::Resource,
            "group" => Self::Group,
            "clone" | "master" => Self::Clone,
            "rsc_location" => Self::Location,
            "rsc_colocation" => Self::Colocation,
            "rsc_order" => Self::Order,
            _ => return None,
        })
    }

    /// Whether this is a kind of constraint.
    pub fn is_constraint(self) -> bool {
        matches!(self, Self::Location | Self::Colocation | Self::Order)
    }

    fn tag(self) -> &'static str {
        match self {
            Self::Resource | Self::FenceDevice => "primitive",
            Self::Group => "group",
            Self::Clone => "clone",
            Self::Location => "rsc_location",
            Self::Colocation => "rsc_colocation",
            Self::Order => "rsc_order",
            Self::Properties => "crm_config",
        }
    }
}

/// The object of a form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FormTarget {
    /// A new resource or fence device with this agent.
    NewPrimitive(AgentName),
    /// A new group, clone or constraint.
    New(ObjectKind),
    /// The resource or constraint with this id.
    Existing(String),
    /// The cluster properties.
    Properties,
}

impl FormTarget {
    /// Whether the form creates an object.
    pub fn is_new(&self) -> bool {
        matches!(self, Self::NewPrimitive(_) | Self::New(_))
    }

    /// Returns the object's current element. For a new object, the element is empty and has no id.
    pub(super) fn element(&self, configuration: &Element) -> Result<Element, Failure> {
        Ok(match self {
            Self::NewPrimitive(agent) => Element::new("primitive")
                .with("class", &agent.class)
                .with_some("provider", agent.provider.as_ref())
                .with("type", &agent.kind),
            Self::New(kind) => Element::new(kind.tag()),
            Self::Existing(id) => find_object(configuration, id)?.clone(),
            Self::Properties => {
                let section = configuration.child("crm_config").cloned();
                section.unwrap_or_else(|| Element::new("crm_config"))
            }
        })
    }
}

/// Finds a resource, template or constraint.
///
/// # Errors
/// Fails if there is none with this id.
pub fn find_object<'a>(configuration: &'a Element, id: &str) -> Result<&'a Element, Failure> {
    let resources = configuration.child("resources").into_iter();
    let resources = resources.flat_map(Element::descendants);
    let resources = resources.filter(|it| is_resource(it.tag()));
    let constraints = configuration.child("constraints").into_iter();
    let mut all = resources.chain(constraints.flat_map(Element::children));
    all.find(|it| it.id() == Some(id)).ok_or_else(|| {
        let message = format!("there is no resource or constraint {id:?}");
        Failure::new(CrmExit::NO_SUCH, message).with_hint("another user may have deleted it")
    })
}
