//! Chooses the ids of address resources. The cluster restarts a resource whose id or address
//! changes. An address therefore keeps the id that an earlier import gave it, even if its position
//! in the files has changed.

use std::collections::{BTreeMap, BTreeSet};

use crate::import::draft::ImportBuilder;
use crate::import::handover::HeldAddress;
use crate::import::keepalived::merge::Router;

use super::vip;

/// Assigns resource ids to addresses, reusing the ids from an earlier import.
pub(super) struct ResourceIds {
    /// The id of each address that is already configured, and its position in the configuration.
    retained: BTreeMap<HeldAddress, (usize, String)>,
    reserved: BTreeSet<String>,
    /// The lists of addresses that have been generated.
    pub(super) lists: BTreeSet<String>,
}

impl ResourceIds {
    pub(super) fn new(routers: &[Router<'_>], builder: &ImportBuilder) -> Self {
        let addresses = routers.iter().flat_map(vip::distinct_addresses);
        let wanted: BTreeSet<HeldAddress> = addresses.map(|(address, _)| address).collect();
        let mut retained = BTreeMap::new();
        for (position, primitive) in builder.previous.primitives.iter().enumerate() {
            let limit = if builder.previous.is_list(&primitive.id) {
                usize::MAX
            } else {
                1
            };
            for address in primitive
                .addresses
                .iter()
                .filter(|it| wanted.contains(it))
                .take(limit)
            {
                let entry = retained.entry(address.clone());
                entry.or_insert_with(|| (position, primitive.id.clone()));
            }
        }
        let reserved = retained.values().map(|(_, id)| id.clone()).collect();
        ResourceIds {
            retained,
            reserved,
            lists: BTreeSet::new(),
        }
    }

    /// Returns the position and id of an address that is already configured.
    pub(super) fn retained(&self, address: &HeldAddress) -> Option<(usize, String)> {
        self.retained.get(address).cloned()
    }

    /// Whether this id belongs to an address, either from an earlier import or newly allocated.
    pub(super) fn is_reserved(&self, id: &str) -> bool {
        self.reserved.contains(id)
    }

    /// Allocates an unused resource id for a new address.
    pub(super) fn allocate(&mut self, base: &str, kind: &str, builder: &ImportBuilder) -> String {
        let mut candidates = (1..).map(|number: u32| format!("{base}-{kind}-{number}"));
        let id = candidates
            .find(|id| {
                !builder.previous.resource_ids.contains(id)
                    && !builder.is_taken(id)
                    && !self.reserved.contains(id)
            })
            .expect("the candidates are unlimited");
        self.reserved.insert(id.clone());
        id
    }
}
