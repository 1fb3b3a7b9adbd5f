//! The limit on the length of dependency chains. The scheduler follows colocations and orderings by
//! recursion, and a stack overflow would abort every node that becomes the leader.

use std::collections::BTreeMap;

use crate::{terms::text, xml::Element};

/// The most resources that one chain of colocations, or of orderings, may have.
pub const LIMIT: usize = 2000;

/// A chain with more than [`LIMIT`] resources.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the {kind} chain that starts at `{start}` has {length} resources, and at most {LIMIT} are \
     supported: split the chain, or make the resources depend on a common one"
)]
pub struct OverlongChain {
    /// `colocation` or `ordering`.
    pub kind: &'static str,
    /// A resource at one end of the chain.
    pub start: String,
    /// The number of resources in the chain.
    pub length: usize,
}

/// Returns the number of primitives and bundles in an element, itself included.
pub fn count_resources(element: &Element) -> usize {
    let own = usize::from(element.is("primitive") || element.is("bundle"));
    own + element.children().map(count_resources).sum::<usize>()
}

/// Checks the length of the dependency chains in a `<cib>`. If a chain passes through a group or a
/// dependency cycle, all resources of that group or cycle count towards its length.
///
/// # Errors
/// Names the longest chain, if it exceeds the limit.
pub fn check(cib: &Element) -> Result<(), OverlongChain> {
    let Some(configuration) = cib.child("configuration") else {
        return Ok(());
    };
    if configuration.child("resources").map_or(0, count_resources) <= LIMIT {
        return Ok(());
    }
    let chains = ["ordering", "colocation"].map(|kind| {
        let (length, start) =
            DependencyGraph::from_configuration(configuration, kind == "ordering").longest_path();
        let start = start.to_owned();
        OverlongChain {
            kind,
            start,
            length,
        }
    });
    let longest = chains.into_iter().max_by_key(|chain| chain.length);
    longest
        .filter(|chain| chain.length > LIMIT)
        .map_or(Ok(()), Err)
}

/// Top-level resources and their dependencies. Two sets of resources are connected through an
/// auxiliary vertex of weight 0, which avoids an edge for every pair of resources.
#[derive(Default)]
struct DependencyGraph<'a> {
    vertices: Vec<Vertex<'a>>,
    /// The vertices that the id of a resource, template or tag stands for.
    ids: BTreeMap<&'a str, Vec<usize>>,
}

#[derive(Default)]
struct Vertex<'a> {
    id: &'a str,
    weight: usize,
    successors: Vec<usize>,
    predecessors: Vec<usize>,
}

impl<'a> DependencyGraph<'a> {
    /// Edges lead from `first` to `then` for orderings, and from dependent to primary otherwise.
    fn from_configuration(configuration: &'a Element, ordering: bool) -> Self {
        let section = |tag| {
            configuration
                .child(tag)
                .into_iter()
                .flat_map(Element::children)
        };
        let mut graph = Self::default();
        for top in section("resources").filter(|top| !top.is("template")) {
            let vertex = graph.add_vertex(top.id().unwrap_or_default(), count_resources(top));
            graph.index_resource(top, vertex);
        }
        for tag in section("tags") {
            let members = tag
                .children()
                .flat_map(|it| graph.resolve(it.id()))
                .collect();
            graph.ids.insert(tag.id().unwrap_or_default(), members);
        }
        let (tag, from, to) = match ordering {
            true => ("rsc_order", "first", "then"),
            false => ("rsc_colocation", "rsc", "with-rsc"),
        };
        for constraint in section("constraints").filter(|it| it.is(tag)) {
            let [from, to] = [from, to].map(|name| graph.resolve(constraint.get(name)));
            graph.connect(&from, &to);
            let mut previous = Vec::new();
            for set in constraint.children_named("resource_set") {
                let members = set.children().flat_map(|it| graph.resolve(it.id()));
                let mut members: Vec<usize> = members.collect();
                if !ordering {
                    members.reverse();
                }
                if set.get("sequential").and_then(text::boolean) != Some(false) {
                    for pair in members.windows(2) {
                        graph.add_edge(pair[0], pair[1]);
                    }
                }
                graph.connect(&previous, &members);
                previous = members;
            }
        }
        graph
    }

    fn add_vertex(&mut self, id: &'a str, weight: usize) -> usize {
        self.vertices.push(Vertex {
            id,
            weight,
            ..Vertex::default()
        });
        self.vertices.len() - 1
    }

    fn index_resource(&mut self, resource: &'a Element, vertex: usize) {
        for id in resource.id().into_iter().chain(resource.get("template")) {
            self.ids.entry(id).or_default().push(vertex);
        }
        for child in resource
            .children()
            .filter(|it| it.is("primitive") || it.is("group"))
        {
            self.index_resource(child, vertex);
        }
    }

    fn resolve(&self, id: Option<&str>) -> Vec<usize> {
        id.and_then(|id| self.ids.get(id))
            .cloned()
            .unwrap_or_default()
    }

    fn add_edge(&mut self, from: usize, to: usize) {
        self.vertices[from].successors.push(to);
        self.vertices[to].predecessors.push(from);
    }

    /// Connects each of `from` to each of `to`, with a linear number of edges.
    fn connect(&mut self, from: &[usize], to: &[usize]) {
        let hub = self.add_vertex("", 0);
        for vertex in from {
            self.add_edge(*vertex, hub);
        }
        for vertex in to {
            self.add_edge(hub, *vertex);
        }
    }

    /// Returns the vertices in the order in which an iterative depth-first search finishes them.
    fn postorder(&self) -> Vec<usize> {
        let (mut order, mut visited) = (Vec::new(), vec![false; self.vertices.len()]);
        let mut stack: Vec<(usize, bool)> = (0..visited.len()).map(|at| (at, false)).collect();
        while let Some((at, finished)) = stack.pop() {
            if finished {
                order.push(at);
            } else if !std::mem::replace(&mut visited[at], true) {
                stack.push((at, true));
                stack.extend(
                    self.vertices[at]
                        .successors
                        .iter()
                        .map(|next| (*next, false)),
                );
            }
        }
        order
    }

    /// Returns the weight and the start of the heaviest path. Kosaraju's algorithm yields the
    /// strongly connected components in topological order.
    fn longest_path(&self) -> (usize, &'a str) {
        let count = self.vertices.len();
        let (mut visited, mut paths) = (vec![false; count], vec![(0, ""); count]);
        for root in self.postorder().into_iter().rev() {
            let (mut component, mut stack) = (Vec::new(), vec![root]);
            let (mut before, mut own) = ((0, ""), (0, ""));
            while let Some(at) = stack.pop() {
                if std::mem::replace(&mut visited[at], true) {
                    before = before.max(paths[at]);
                    continue;
                }
                let vertex = &self.vertices[at];
                own = (own.0 + vertex.weight, own.1.max(vertex.id));
                component.push(at);
                stack.extend(&vertex.predecessors);
            }
            let start = if before.0 > 0 { before.1 } else { own.1 };
            for at in component {
                paths[at] = (before.0 + own.0, start);
            }
        }
        paths.into_iter().max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNT: usize = LIMIT + 1;

    fn named(tag: &str, number: usize) -> Element {
        Element::new(tag).with("id", format!("r{number}"))
    }

    fn all(parent: &str, tag: &str) -> Element {
        Element::new(parent).with_children((0..COUNT).map(|number| named(tag, number)))
    }

    fn colocation(dependent: usize, primary: usize) -> Element {
        Element::new("rsc_colocation")
            .with("rsc", format!("r{dependent}"))
            .with("with-rsc", format!("r{primary}"))
    }

    fn checked(resources: Element, constraints: Vec<Element>) -> Result<(), OverlongChain> {
        let configuration = Element::new("configuration")
            .with_child(resources)
            .with_child(Element::new("constraints").with_children(constraints));
        check(&Element::new("cib").with_child(configuration))
    }

    fn length(constraints: impl IntoIterator<Item = Element>) -> Option<usize> {
        let result = checked(
            all("resources", "primitive"),
            constraints.into_iter().collect(),
        );
        result.err().map(|chain| chain.length)
    }

    #[test]
    fn chains_cycles_sets_and_groups_are_limited() {
        let chain = |count| (1..count).map(|at| colocation(at - 1, at));
        assert_eq!(length(chain(LIMIT)), None);
        assert_eq!(length(chain(COUNT)), Some(COUNT));
        assert_eq!(
            length(chain(COUNT).chain([colocation(LIMIT, 0)])),
            Some(COUNT)
        );
        for tag in ["rsc_order", "rsc_colocation"] {
            let set = all("resource_set", "resource_ref");
            assert_eq!(
                length([Element::new(tag).with_child(set.clone())]),
                Some(COUNT)
            );
            let unordered = set.with("sequential", "false");
            assert_eq!(length([Element::new(tag).with_child(unordered)]), None);
        }
        let group = Element::new("resources").with_child(all("group", "primitive").with("id", "g"));
        let error = checked(group, Vec::new()).expect_err("too long");
        assert_eq!((error.start.as_str(), error.length), ("g", COUNT));
    }

    #[test]
    fn many_short_chains_are_accepted() {
        assert_eq!(length((1..COUNT).map(|at| colocation(at, 0))), None);
        let pairs = (0..LIMIT).map(|at| colocation(at, at ^ 1));
        assert_eq!(length(pairs), None);
    }
}
