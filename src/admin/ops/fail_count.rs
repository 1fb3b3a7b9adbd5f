//! Querying and clearing the fail counts of a resource on a node.

use crate::{
    access::{self, Access},
    failure::Failure,
    terms::{CrmExit, Score},
    xml::Element,
};

use super::{attribute, node::unknown_node_error, object, resource};

/// Selects fail counts.
pub struct FailCountSelector {
    /// The resource.
    pub rsc: String,
    /// The operation and its interval; `None` selects all operations.
    pub operation: Option<(String, u64)>,
    /// The node.
    pub node: String,
}

impl FailCountSelector {
    /// Returns the part of the attribute name that follows `fail-count-`.
    fn attribute_suffix(&self) -> String {
        match &self.operation {
            Some((name, ms)) => format!("{}#{name}_{ms}", self.rsc),
            None => self.rsc.clone(),
        }
    }

    fn matches_attribute(&self, name: &str, prefix: &str) -> bool {
        let Some(rest) = name
            .strip_prefix(prefix)
            .and_then(|rest| rest.strip_prefix('-'))
            .and_then(|rest| rest.strip_prefix(self.rsc.as_str()))
        else {
            return false;
        };
        match (&self.operation, rest) {
            (_, "") => true,
            (None, rest) => rest.starts_with('#'),
            (Some((name, ms)), rest) => rest == format!("#{name}_{ms}"),
        }
    }

    /// Returns the node's id and the names and values of its transient attributes.
    fn node_attributes(&self, root: &Element) -> Result<(String, Vec<(String, String)>), Failure> {
        let (_, id) = attribute::resolve_node(root, &self.node)
            .map_err(|_| unknown_node_error(root, &self.node))?;
        let sets: Vec<&Element> = root
            .child("status")
            .and_then(|status| status.child_by_id("node_state", &id))
            .and_then(|state| state.child("transient_attributes"))
            .map(|owner| owner.children_named("instance_attributes").collect())
            .unwrap_or_default();
        let pairs = sets
            .into_iter()
            .flat_map(Element::children)
            .filter_map(|pair| Some((pair.get("name")?.to_owned(), pair.get("value")?.to_owned())));
        Ok((id, pairs.collect()))
    }

    /// Returns the total fail count in the format of Pacemaker's tools.
    pub fn format_total(&self, access: &mut dyn Access, quiet: bool) -> Result<String, Failure> {
        let root = attribute::fetch(access, Some(&self.node), None)?;
        let (_, pairs) = self.node_attributes(&root)?;
        let counts = pairs
            .iter()
            .filter(|(name, _)| self.matches_attribute(name, "fail-count"))
            .map(|(_, value)| Score::parse(value).unwrap_or_default());
        let sum = counts.fold(Score::default(), |sum, count| sum + count);
        Ok(if quiet {
            sum.to_string()
        } else {
            let name = self.attribute_suffix();
            format!("scope=status  name=fail-count-{name} value={sum}")
        })
    }

    /// Clears the fail counts.
    pub fn clear(&self, access: &mut dyn Access) -> Result<(), Failure> {
        let root = access.cib()?.into_root();
        if object::find_resource_element(&root, &self.rsc).is_none() {
            return Err(Failure::new(
                CrmExit::NO_SUCH,
                format!("Resource '{}' not found", self.rsc),
            ));
        }
        let (id, pairs) = self.node_attributes(&root)?;
        let uname = self.node.clone();
        // Clear the failure history together with the count, or the failure would be counted again.
        if self.operation.is_none() {
            resource::clean_up(access, Some(&self.rsc), Some(&uname), false)?;
        } else {
            access::edit(access, |root| {
                self.clear_last_failure(root, &id);
                Ok(())
            })?;
        }
        // Also clear a count that was set manually without any failure.
        let root = access.cib()?.into_root();
        let (_, left) = self.node_attributes(&root).unwrap_or((id.clone(), pairs));
        for (name, _) in left {
            if self.matches_attribute(&name, "fail-count")
                || self.matches_attribute(&name, "last-failure")
            {
                attribute::set_transient(access, &uname, &id, &name, None)?;
            }
        }
        Ok(())
    }

    /// Removes the last failure from the history of the node with this `id`, if the failure belongs
    /// to the selected operation.
    fn clear_last_failure(&self, root: &mut Element, id: &str) {
        let Some((name, ms)) = &self.operation else {
            return;
        };
        let states = root.child_mut("status").into_iter();
        let state = states
            .flat_map(Element::children_mut)
            .find(|state| state.id() == Some(id));
        let resources = state
            .and_then(|state| state.child_mut("lrm"))
            .and_then(|lrm| lrm.child_mut("lrm_resources"));
        let is_selected = |result: &Element| {
            result
                .id()
                .is_some_and(|id| id.ends_with("_last_failure_0"))
                && result.get("operation") == Some(name)
                && result.get("interval") == Some(&ms.to_string())
        };
        let is_selected_resource = |entry: &&mut Element| entry.id() == Some(&self.rsc);
        let entries = resources.into_iter().flat_map(Element::children_mut);
        for entry in entries.filter(is_selected_resource) {
            let failed = entry.children().find(|result| is_selected(result));
            if let Some(call) = failed.and_then(|result| result.get("call-id").map(str::to_owned)) {
                // Remove by call id, because the same call may also be recorded as the last
                // operation.
                entry.retain_children(|result| result.get("call-id") != Some(&call));
            }
        }
    }
}
