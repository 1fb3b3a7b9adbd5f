//! Detects unsupported resources: cluster-glue plugins and resources that require Corosync.

use crate::{
    ops::{corosync, glue_plugins},
    xml::Element,
};

use super::draft::Draft;
use super::note::Place;

/// Adds a note with the alternative for each unsupported resource. Returns whether there was one.
pub(super) fn tell(at: &Place, element: &Element, draft: &mut Draft) -> bool {
    let mut found = false;
    for device in element.descendants() {
        let kind = device.get("type").unwrap_or_default();
        if let Some(why) = corosync::needed(device) {
            let name = device.id().unwrap_or_default();
            let text = format!("{why}; instead, {}", corosync::INSTEAD);
            draft.nothing(at, format!("{kind} of {name}"), text);
            found = true;
            continue;
        }
        let instead = match device.get("class") {
            Some("stonith") => glue_plugins::instead(kind),
            _ => None,
        };
        let Some(instead) = instead else {
            continue;
        };
        let name = device.id().unwrap_or_default();
        let text = format!(
            "cluster-glue plugins are not supported, so the device will not start; use instead: \
             {instead}"
        );
        draft.nothing(at, format!("stonith:{kind} of {name}"), text);
        found = true;
    }
    found
}
