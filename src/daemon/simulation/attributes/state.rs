//! A daemon's attribute manager.

use std::collections::BTreeMap;

use crate::attributes::{AttributeManager, CurrentTime};
use crate::cib::status::attribute;
use crate::clock::Mono;
use crate::terms::{FEATURE_SET, NodeId, NodeName};

/// A daemon's attribute manager, and the recipients of its unacknowledged messages.
pub(in crate::simulation) struct Attributes {
    pub(super) manager: AttributeManager,
    pub(super) sending: BTreeMap<u64, NodeId>,
}

impl Attributes {
    pub(in crate::simulation) fn new(me: NodeId, name: NodeName, now: CurrentTime) -> Self {
        Self {
            manager: AttributeManager::new(me, name, now)
                .with_attribute_on_join(attribute::FEATURE_SET, FEATURE_SET),
            sending: BTreeMap::new(),
        }
    }

    pub(in crate::simulation) fn next_wake(&self) -> Option<Mono> {
        self.manager.next_wake()
    }
}
