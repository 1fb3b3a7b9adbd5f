//! Excerpts: small CIBs that answer one kind of query exactly as the whole CIB does. The daemon cuts
//! them out, so a tool runs the same code on an excerpt, a whole CIB and a file.

use serde::{Deserialize, Serialize};

use super::{Cib, Error, Origin, acl::Acl, status::node_state::NodeState};
use crate::xml::Element;

/// The part of a CIB that a query needs. Every excerpt has the cluster options, the defaults, the
/// nodes with their states, and the tickets. An excerpt may have more, up to the whole CIB.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Excerpt {
    /// The transient attributes of this name, or all. It has no resources, so a remote node appears
    /// only if it has a node entry or a state.
    Attributes(Option<String>),
    /// What determines the state and the settings of these resources, and the state of all nodes.
    /// It has no constraints, so it must not be scheduled.
    Resources(Vec<String>),
}

/// Indexes that the excerpts of successive CIBs share. Each is valid for as long as its element is
/// the same object, so it cannot be stale.
#[derive(Debug, Default)]
pub struct ExcerptCache {
    resources: Option<ResourceIndex>,
    lists: Vec<ListIndex>,
}

/// Index of the section `resources`. A top-level resource is known by its position.
#[derive(Debug)]
struct ResourceIndex {
    section: Element,
    /// The top-level resource that has each resource id.
    top_of: indexmap::IndexMap<String, usize, foldhash::fast::FixedState>,
    /// Whether each top-level resource is in every excerpt.
    shared: Vec<bool>,
}

/// Index of a node's history, or of the ownership record.
#[derive(Debug)]
struct ListIndex {
    list: Element,
    is_online: bool,
    /// The top-level resource of each entry, if it is configured.
    tops: Vec<Option<usize>>,
    /// The top-level resources whose history may get the node fenced or put in standby. That changes
    /// how the history of the others is read. // rules/input §23.2
    eventful: Vec<usize>,
}

/// The sections of the configuration that every excerpt has.
const COMMON_SECTIONS: [&str; 4] = ["crm_config", "nodes", "rsc_defaults", "op_defaults"];

impl Excerpt {
    /// Returns the excerpt of the part of `cib` that the user may read.
    pub fn read(
        &self,
        cib: &Cib,
        origin: &Origin,
        cache: &mut ExcerptCache,
    ) -> Result<Element, Error> {
        match Acl::for_origin(cib, origin) {
            Some(acl) => Ok(self.cut(&acl.redact(cib.root())?)),
            None => Ok(self.cut_cached(cib.root(), cache)),
        }
    }

    /// Returns the excerpt of a `<cib>` element.
    pub fn cut(&self, root: &Element) -> Element {
        self.cut_cached(root, &mut ExcerptCache::default())
    }

    /// Like `cut`, and reads only the parts that have changed since the last use of the cache.
    pub fn cut_cached(&self, root: &Element, cache: &mut ExcerptCache) -> Element {
        match self {
            Self::Attributes(name) => cut_attributes(root, name.as_deref()),
            Self::Resources(ids) => cut_resources(root, ids, cache).unwrap_or_else(|| root.clone()),
        }
    }
}

impl ResourceIndex {
    fn new(section: &Element) -> Self {
        let has_shared_template = section.children_named("template").any(is_shared);
        let (mut top_of, mut shared) = (indexmap::IndexMap::default(), Vec::new());
        for (at, top) in section.children().enumerate() {
            shared.push(top.is("template") || is_shared(top));
            for_each_member(top, &mut |it| {
                shared[at] |= has_shared_template && it.has("template");
                // Of two resources with one id, the policy engine takes the first valid one.
                if let Some(other) = it.id().and_then(|id| top_of.insert(id.to_owned(), at)) {
                    (shared[other], shared[at]) = (true, true);
                }
            });
        }
        Self {
            section: section.clone(),
            top_of,
            shared,
        }
    }

    fn top(&self, id: &str) -> Option<usize> {
        let base = id.split_once(':').map_or(id, |(base, _)| base);
        self.top_of.get(base).copied()
    }
}

impl ListIndex {
    fn new(list: &Element, is_online: bool, resources: &ResourceIndex) -> Self {
        let key = if list.is("ownership") {
            "resource"
        } else {
            "id"
        };
        let tops = Vec::from_iter(list.children().map(|it| resources.top(it.get(key)?)));
        let eventful = (list.children().zip(&tops))
            .filter(|(entry, _)| !entry.children().all(|op| is_uneventful(op, is_online)));
        Self {
            list: list.clone(),
            is_online,
            eventful: eventful.filter_map(|(_, top)| *top).collect(),
            tops,
        }
    }
}

impl ExcerptCache {
    /// Returns the indexes for this CIB.
    fn update(&mut self, root: &Element) -> Option<(&ResourceIndex, &[ListIndex])> {
        let section = root.descend(&["configuration", "resources"])?;
        if self
            .resources
            .take_if(|it| !it.section.ptr_eq(section))
            .is_some()
        {
            self.lists.clear();
        }
        let resources = self
            .resources
            .get_or_insert_with(|| ResourceIndex::new(section));
        let mut known = std::mem::take(&mut self.lists);
        for part in root.child("status").into_iter().flat_map(Element::children) {
            let node = NodeState::read(part);
            let is_online = node.is_active() && !node.remote;
            let history = part.descend(&["lrm", "lrm_resources"]);
            let Some(list) = history.or(part.is("ownership").then_some(part)) else {
                continue;
            };
            let is_valid = |it: &ListIndex| it.list.ptr_eq(list) && it.is_online == is_online;
            self.lists.push(match known.iter().position(is_valid) {
                Some(at) => known.swap_remove(at),
                None => ListIndex::new(list, is_online, resources),
            });
        }
        Some((resources, &self.lists))
    }
}

/// Copies an element, with each child replaced by the result of `cut`.
fn map_children<'a>(
    element: &'a Element,
    cut: impl FnMut(&'a Element) -> Option<Element>,
) -> Element {
    let children = element.children().filter_map(cut);
    element.without_children().with_children(children)
}

fn filter_children(element: &Element, keep: impl Fn(&Element) -> bool) -> Element {
    map_children(element, |it| keep(it).then(|| it.clone()))
}

fn cut_attributes(root: &Element, name: Option<&str>) -> Element {
    let is_named = |it: &Element| name.is_none() || it.get("name") == name;
    let cut_state = |state| {
        map_children(state, |it| {
            it.is("transient_attributes")
                .then(|| map_children(it, |set| Some(filter_children(set, is_named))))
        })
    };
    map_children(root, |section| match section.tag() {
        "configuration" => Some(filter_children(section, |it| {
            COMMON_SECTIONS.contains(&it.tag())
        })),
        "status" => Some(map_children(section, |it| match it.tag() {
            "node_state" => Some(cut_state(it)),
            "tickets" => Some(it.clone()),
            _ => None,
        })),
        _ => None,
    })
}

/// Returns `None` if only the whole CIB will do: an id is not that of a configured resource, or the
/// excerpt would refer to something outside it.
fn cut_resources(root: &Element, ids: &[String], cache: &mut ExcerptCache) -> Option<Element> {
    let (index, lists) = cache.update(root)?;
    let mut kept = index.shared.clone();
    for id in ids {
        kept[index.top(id)?] = true;
    }
    for top in lists.iter().flat_map(|it| &it.eventful) {
        kept[*top] = true;
    }
    let is_kept = |top: Option<usize>| top.is_none_or(|it| kept[it]);
    let resources = select_children(&index.section, kept.iter().copied());
    let configuration = map_children(root.child("configuration")?, |it| match it.tag() {
        "resources" => Some(resources.clone()),
        tag => COMMON_SECTIONS.contains(&tag).then(|| it.clone()),
    });
    let refers_outside = |it: &Element| {
        it.has("id-ref")
            || matches!(it.get("name"), Some("container" | "remote-node"))
                && it.get("value").is_some_and(|id| !is_kept(index.top(id)))
    };
    if configuration.descendants().any(refers_outside) {
        return None;
    }
    let cut_list = |list: &Element| match lists.iter().find(|it| it.list.ptr_eq(list)) {
        Some(found) => select_children(list, found.tops.iter().copied().map(is_kept)),
        None => list.clone(),
    };
    let cut_history = |lrm| map_children(lrm, |all| Some(cut_list(all)));
    let cut_status = |it| match Element::tag(it) {
        "node_state" => Some(map_children(it, |part| match part.tag() {
            "lrm" => Some(cut_history(part)),
            _ => Some(part.clone()),
        })),
        "ownership" => Some(cut_list(it)),
        "tickets" | "containment" => Some(it.clone()),
        _ => None,
    };
    let status = root.child("status").map(|it| map_children(it, cut_status));
    let excerpt = root.without_children().with_child(configuration);
    Some(excerpt.with_children(status))
}

/// Copies an element with the children whose flag is set.
fn select_children(element: &Element, mut flags: impl Iterator<Item = bool>) -> Element {
    map_children(element, |it| flags.next()?.then(|| it.clone()))
}

/// Visits a resource and those inside it.
fn for_each_member(resource: &Element, visit: &mut impl FnMut(&Element)) {
    visit(resource);
    for child in resource.children() {
        if matches!(child.tag(), "primitive" | "group" | "clone" | "master") {
            for_each_member(child, visit);
        }
    }
}

/// Whether a definition bears on all resources: it defines a node, or has to do with fencing.
fn is_shared(definition: &Element) -> bool {
    let has = |name, value| {
        let found = definition.get(name);
        found.is_some_and(|it| it.eq_ignore_ascii_case(value))
    };
    match definition.tag() {
        "bundle" => true,
        "operations" | "instance_attributes" | "utilization" => false,
        "nvpair" => has("name", "remote-node") || has("value", "unfencing"),
        _ => {
            has("class", "stonith") || has("type", "remote") || definition.children().any(is_shared)
        }
    }
}

/// Whether a result is no failure and, unless the node is online, leaves the resource stopped.
fn is_uneventful(op: &Element, is_online: bool) -> bool {
    let is_probe = || op.get("interval") == Some("0") && op.get("operation") == Some("monitor");
    let expected = || op.get("transition-key")?.split(':').nth(2);
    match (op.get("op-status"), op.get("rc-code")) {
        (Some("-1"), _) => is_online,
        (Some("0"), Some("7")) => is_probe() || expected() == Some("7"),
        (Some("0"), Some(rc @ ("0" | "8"))) if is_online => {
            expected().is_some_and(|it| it == rc || it == "7" && is_probe())
        }
        (Some("0"), Some("0")) => op.get("operation") == Some("stop") && expected() == Some("0"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse, write::compact};

    /// A CIB with groups `gN` of one primitive `rN`, which runs on the only node.
    fn cluster(size: usize, extra: &str) -> Element {
        let each = |text: &str| -> String {
            let all = (0..size).map(|n| text.replace('N', &n.to_string()));
            all.collect()
        };
        let resources = each(r#"<group id="gN"><primitive id="rN" class="ocf" type="d"/></group>"#);
        let history = each(
            r#"<lrm_resource id="rN"><lrm_rsc_op id="rN_last_0" operation="start" interval="0"
            op-status="0" rc-code="0" transition-key="1:1:0:u"/></lrm_resource>"#,
        );
        let (constraints, scores, owners) = (
            each(r#"<rsc_location id="lN" rsc="gN" node="n" score="1"/>"#),
            each(r#"<nvpair id="sN" name="master-rN" value="1"/>"#),
            each(r#"<owner id="rN@1" resource="rN"/>"#),
        );
        let text = format!(
            r#"<cib><configuration><nodes><node id="1" uname="n"/></nodes>
            <resources>{resources}{extra}</resources><constraints>{constraints}</constraints></configuration>
            <status><node_state id="1" uname="n" in_ccm="true" crmd="online" join="member">
            <lrm><lrm_resources>{history}</lrm_resources></lrm>
            <transient_attributes><instance_attributes>{scores}</instance_attributes></transient_attributes>
            </node_state><ownership>{owners}</ownership></status></cib>"#
        );
        parse(&text, &Limits::CIB).expect("well-formed")
    }

    fn resource(id: &str) -> Excerpt {
        Excerpt::Resources(vec![id.into()])
    }

    #[test]
    fn other_resources_do_not_enlarge_an_excerpt() {
        let (small, large) = (cluster(3, ""), cluster(300, ""));
        let score = Excerpt::Attributes(Some("master-r1".into()));
        assert_eq!(score.cut(&small), score.cut(&large));
        assert!(score.cut(&large).find_id("s1").is_some());
        let without_scores = |root: &Element| {
            let excerpt = resource("r1").cut(root);
            let ids = excerpt.descendants().filter(|it| !it.is("nvpair"));
            Vec::from_iter(ids.filter_map(|it| Some(it.id()?.to_owned())))
        };
        let expected = ["1", "g1", "r1", "1", "r1", "r1_last_0", "r1@1"];
        assert_eq!(without_scores(&large), expected);
    }

    #[test]
    fn failed_resources_and_those_on_a_lost_node_are_kept() {
        let text = compact(&cluster(3, ""));
        let has_r0 = |text: String| {
            let root = parse(&text, &Limits::CIB).expect("well-formed");
            resource("r1").cut(&root).find_id("g0").is_some()
        };
        assert!(!has_r0(text.clone()));
        assert!(has_r0(text.replacen("rc-code=\"0\"", "rc-code=\"1\"", 1)));
        assert!(has_r0(text.replace("in_ccm=\"true\"", "in_ccm=\"false\"")));
    }

    #[test]
    fn unknown_ids_and_references_yield_the_whole_cib() {
        let root = cluster(
            3,
            r#"<primitive id="p"><meta_attributes id-ref="m"/></primitive>"#,
        );
        assert_ne!(resource("r1").cut(&root), root);
        assert_eq!(resource("p").cut(&root), root);
        assert_eq!(resource("r9").cut(&root), root);
    }
}
