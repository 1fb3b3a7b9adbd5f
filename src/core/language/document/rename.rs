//! Renames an object and updates all references to it.

use super::Document;
use crate::{cib::config::constraint::RESOURCE_ATTRIBUTES, xml::Element};

/// Attributes that hold the id of an object, in addition to the constraint attributes in `RESOURCE_ATTRIBUTES`.
const REFERENCE_ATTRIBUTES: [&str; 3] = ["id", "template", "reference"];

impl Document {
    /// Returns a copy of the configuration with the object renamed.
    pub fn rename(&self, old: &str, new: &str) -> Self {
        let mut configuration = self.configuration().clone();
        rename(&mut configuration, old, new);
        Self::new(configuration)
    }
}

fn rename(element: &mut Element, old: &str, new: &str) {
    for name in REFERENCE_ATTRIBUTES.into_iter().chain(RESOURCE_ATTRIBUTES) {
        if element.get(name) == Some(old) {
            element.set(name, new);
        }
    }
    if let Some(devices) = element.get("devices").map(str::to_owned) {
        let devices: Vec<&str> = devices
            .split(',')
            .map(|device| if device == old { new } else { device })
            .collect();
        element.set("devices", &devices.join(","));
    }
    for child in element.children_mut() {
        rename(child, old, new);
    }
}
