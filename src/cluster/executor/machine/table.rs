//! The executor's resources, split so that a step costs time only for those that have work.

use super::*;

#[derive(Debug, Default)]
pub(super) struct ResourceTable {
    /// Those with a running or queued operation, and those that the current step may have changed.
    pub(super) awake: BTreeMap<RscId, Resource>,
    dormant: BTreeMap<RscId, Resource>,
    /// When the next recurring operation of each dormant resource is due.
    timers: BTreeSet<(Mono, RscId)>,
    /// The resources considered active at the end of the last step.
    active: BTreeSet<RscId>,
}

impl ResourceTable {
    pub(super) fn get(&self, id: &RscId) -> Option<&Resource> {
        self.awake.get(id).or_else(|| self.dormant.get(id))
    }

    pub(super) fn get_mut(&mut self, id: &RscId) -> Option<&mut Resource> {
        self.wake(id);
        self.awake.get_mut(id)
    }

    pub(super) fn get_or_insert(&mut self, id: &RscId) -> &mut Resource {
        self.wake(id);
        self.awake.entry(id.clone()).or_default()
    }

    pub(super) fn remove(&mut self, id: &RscId) {
        self.wake(id);
        self.awake.remove(id);
        self.active.remove(id);
    }

    /// Returns all resources, in the order of their ids.
    pub(super) fn wake_all(&mut self) -> &mut BTreeMap<RscId, Resource> {
        self.timers.clear();
        self.awake.append(&mut self.dormant);
        &mut self.awake
    }

    /// Wakes the resources that have a recurring operation due.
    pub(super) fn wake_due(&mut self, now: Mono) {
        while let Some((_, id)) = self.timers.first().filter(|it| it.0 <= now).cloned() {
            self.wake(&id);
        }
    }

    fn wake(&mut self, id: &RscId) {
        if let Some((id, resource)) = self.dormant.remove_entry(id) {
            if let Some(due) = resource.next_due() {
                self.timers.remove(&(due, id.clone()));
            }
            self.awake.insert(id, resource);
        }
    }

    /// Ends a step.
    pub(super) fn settle(&mut self) {
        for (id, resource) in &self.awake {
            match resource.history.is_active() {
                true => self.active.insert(id.clone()),
                false => self.active.remove(id),
            };
        }
        for (id, resource) in self.awake.extract_if(.., |_, it| !it.has_work()) {
            self.timers
                .extend(resource.next_due().map(|due| (due, id.clone())));
            self.dormant.insert(id, resource);
        }
    }

    /// Returns when the next recurring operation is due.
    pub(super) fn next_due(&self) -> Option<Mono> {
        let awake = self.awake.values().filter_map(Resource::next_due);
        awake.chain(self.timers.first().map(|it| it.0)).min()
    }

    pub(super) fn active(&self) -> &BTreeSet<RscId> {
        &self.active
    }
}
