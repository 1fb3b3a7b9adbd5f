//! Detects unsupported resources: cluster-glue plugins and resources that require Corosync.

use crate::{
    ops::{corosync, glue_plugins},
    xml::Element,
};

use super::draft::ImportBuilder;
use super::note::SourceLocation;

/// Adds a note with the alternative for each unsupported resource. Returns whether any resource was
/// unsupported.
pub(super) fn note_unsupported(
    at: &SourceLocation,
    element: &Element,
    builder: &mut ImportBuilder,
) -> bool {
    let mut found = false;
    for device in element.descendants() {
        let kind = device.get("type").unwrap_or_default();
        if let Some(why) = corosync::why_requires_corosync(device) {
            let name = device.id().unwrap_or_default();
            let text = format!("{why}; instead, {}", corosync::ALTERNATIVE_HINT);
            builder.note_no_equivalent(at, format!("{kind} of {name}"), text);
            found = true;
            continue;
        }
        let alternative = match device.get("class") {
            Some("stonith") => glue_plugins::replacement_for(kind),
            _ => None,
        };
        let Some(alternative) = alternative else {
            continue;
        };
        let name = device.id().unwrap_or_default();
        let text = format!(
            "cluster-glue plugins are not supported, so the device will not start; use instead: \
             {alternative}"
        );
        builder.note_no_equivalent(at, format!("stonith:{kind} of {name}"), text);
        found = true;
    }
    found
}
