//! Checks that the tools read the same from an excerpt as from the whole CIB.

use systole_admin::ops::facts::{active_locations, facts_of, find_resource, running_on};
use systole_core::cib::{Cib, Excerpt, ExcerptCache};
use systole_core::policy::facts::Facts;
use systole_core::xml::Element;

/// The number of resources that are compared in one CIB.
const SAMPLE: usize = 6;

/// Compares the nodes, and a sample of the resources.
pub fn read_alike(root: &Element) -> Result<(), String> {
    let whole = facts_of(&Cib::new(root.clone()));
    let ids = (whole.rscs.iter()).flat_map(|it| [it.id.as_str(), it.xml_id.as_str()]);
    let step = (2 * whole.rscs.len() / SAMPLE) | 1;
    let (mut cache, variants) = (ExcerptCache::default(), variants(root));
    for id in ids.step_by(step).map(Some).chain([None]) {
        let excerpt = Excerpt::Resources(Vec::from_iter(id.map(str::to_owned)));
        for cib in variants.iter().flat_map(|it| [root, it]) {
            if excerpt.cut_cached(cib, &mut cache) != excerpt.cut(cib) {
                return Err(format!("the excerpt for {id:?} differs with the cache"));
            }
        }
        let part = facts_of(&Cib::new(excerpt.cut(root)));
        let (expected, found) = (describe(&whole, id), describe(&part, id));
        if expected != found {
            return Err(format!(
                "the excerpt for {id:?} has\n{found}\nand not\n{expected}"
            ));
        }
    }
    Ok(())
}

/// Returns the CIB with all nodes lost, and without its first resource. Both share the history with it.
fn variants(root: &Element) -> [Element; 2] {
    let [mut lost, mut smaller] = [root.clone(), root.clone()];
    for state in lost.child_or_new("status").children_mut() {
        state.set("in_ccm", "false");
    }
    let mut is_first = true;
    let resources = smaller
        .child_or_new("configuration")
        .child_or_new("resources");
    resources.retain_children(|_| !std::mem::take(&mut is_first));
    [lost, smaller]
}

fn describe(facts: &Facts, id: Option<&str>) -> String {
    let nodes = facts.nodes.iter().map(|it| {
        let state = [it.online, it.pending, it.unclean, it.standby];
        format!("{} {} {} {state:?}", it.id, it.name, it.pacemaker_remote)
    });
    let resource = id.and_then(|id| {
        let rsc = find_resource(facts, id)?;
        let it = &facts.rscs[rsc];
        let leaves = facts.leaves(rsc).into_iter().map(|it| &facts.rscs[it]);
        let states = leaves.map(|it| (&it.id, it.role, &it.active, it.pending.is_some()));
        let place = (active_locations(facts, id), running_on(facts, id));
        let params = facts.params(rsc, facts.current_node(rsc));
        let tables = [&*params, &it.meta, &it.utilization].map(|it| Vec::from_iter(it.iter()));
        Some(format!("{place:?} {:?} {tables:?}", Vec::from_iter(states)))
    });
    Vec::from_iter(nodes.chain(resource)).join("\n")
}
