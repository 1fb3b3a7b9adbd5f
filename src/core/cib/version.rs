//! The CIB version, `admin_epoch.epoch.num_updates`.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{terms::text, xml::Element};

/// The version of a CIB, ordered lexicographically.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Version {
    /// Incremented by an administrator to make this CIB take precedence.
    pub admin_epoch: i64,
    /// Incremented by a configuration change.
    pub epoch: i64,
    /// Incremented by any other change.
    pub num_updates: i64,
}

/// The attributes that hold the counters, the most significant first.
pub(super) const COUNTER_ATTRIBUTES: [&str; 3] = ["admin_epoch", "epoch", "num_updates"];

impl Version {
    /// Reads the version from an element's attributes.
    pub fn from_element(element: &Element) -> Self {
        let read = |name| element.get(name).and_then(text::integer).unwrap_or(0);
        let [admin_epoch, epoch, num_updates] = COUNTER_ATTRIBUTES.map(read);
        Self {
            admin_epoch,
            epoch,
            num_updates,
        }
    }

    pub(super) fn counters(self) -> [i64; 3] {
        [self.admin_epoch, self.epoch, self.num_updates]
    }

    /// Writes the counters into the attributes of this element.
    pub fn write_to(self, element: &mut Element) {
        for (name, value) in COUNTER_ATTRIBUTES.iter().zip(self.counters()) {
            element.set(name, &value.to_string());
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{}.{}",
            self.admin_epoch, self.epoch, self.num_updates
        )
    }
}
