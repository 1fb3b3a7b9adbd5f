//! Which resources depend on each other, through containment, ordering or colocation.

use std::collections::BTreeMap;

use crate::xml::Element;

/// A resource, or a joint between two sets of a constraint.
pub(super) type Vertex = usize;

/// The direction of a search.
#[derive(Debug, Clone, Copy)]
pub(super) enum Towards {
    Dependents,
    Prerequisites,
}

/// The dependency graph of one or more configurations. The parts of a group, clone or bundle all
/// depend on each other.
#[derive(Debug, Default)]
pub struct Relations {
    vertices: BTreeMap<String, Vertex>,
    /// Per vertex, its neighbours in each direction.
    edges: Vec<[Vec<Vertex>; 2]>,
    /// Per vertex, the lowest vertex that it is connected to in any way.
    components: Vec<Vertex>,
    bundles: Vec<(String, Vertex)>,
    /// The resources that provide a remote or guest node.
    connections: Vec<Vertex>,
}

/// The resources that each tag and template stands for.
type Aliases<'a> = BTreeMap<&'a str, Vec<&'a str>>;

impl Relations {
    /// Reads the relations that any of these configurations has.
    pub fn read<'a>(configurations: impl IntoIterator<Item = &'a Element>) -> Self {
        let mut relations = Self::default();
        for configuration in configurations {
            relations.add_configuration(configuration);
        }
        relations.find_components();
        relations
    }

    /// Returns the vertex of a configured resource, given without an instance number, or of a
    /// remote node's connection.
    pub fn find(&self, id: &str) -> Option<Vertex> {
        self.vertices.get(id).copied().or_else(|| {
            let bundles = self.bundles.iter();
            let owners = bundles.filter(|(prefix, _)| id.starts_with(prefix));
            owners.max_by_key(|(prefix, _)| prefix.len()).map(|it| it.1)
        })
    }

    /// Returns a number that all resources share which are connected in any way.
    pub fn component(&self, id: &str) -> Option<Vertex> {
        self.components.get(self.find(id)?).copied()
    }

    /// Returns the vertices that are connected to this one in any way.
    pub fn connected(&self, vertex: Vertex) -> impl Iterator<Item = Vertex> {
        let component = self.components.get(vertex);
        (0..self.components.len()).filter(move |it| self.components.get(*it) == component)
    }

    /// Whether a component provides a remote or guest node, on which any resource may run.
    pub fn has_connection(&self, component: Vertex) -> bool {
        (self.connections.iter()).any(|it| self.components[*it] == component)
    }

    pub(super) fn neighbours(&self, vertex: Vertex, towards: Towards) -> &[Vertex] {
        (self.edges.get(vertex)).map_or(&[], |it| &it[towards as usize])
    }

    /// Returns the number of vertices.
    pub fn vertex_count(&self) -> usize {
        self.edges.len()
    }

    fn add_joint(&mut self) -> Vertex {
        self.edges.push(Default::default());
        self.edges.len() - 1
    }

    fn add_resource(&mut self, id: &str) -> Vertex {
        self.vertices.get(id).copied().unwrap_or_else(|| {
            let vertex = self.add_joint();
            self.vertices.insert(id.to_owned(), vertex);
            vertex
        })
    }

    fn add_edge(&mut self, prerequisite: Vertex, dependent: Vertex) {
        self.edges[prerequisite][Towards::Dependents as usize].push(dependent);
        self.edges[dependent][Towards::Prerequisites as usize].push(prerequisite);
    }

    fn add_edges(&mut self, prerequisites: &[Vertex], dependents: &[Vertex]) {
        let joint = self.add_joint();
        (prerequisites.iter()).for_each(|it| self.add_edge(*it, joint));
        (dependents.iter()).for_each(|it| self.add_edge(joint, *it));
    }

    fn add_configuration(&mut self, configuration: &Element) {
        let section = |name| (configuration.child(name).into_iter()).flat_map(Element::children);
        let mut aliases = Aliases::new();
        for top in section("resources").filter(|it| !it.is("template")) {
            self.add_tree(top, &mut aliases);
        }
        for tag in section("tags") {
            let members = tag.children().filter_map(Element::id).collect();
            aliases.insert(tag.id().unwrap_or_default(), members);
        }
        for constraint in section("constraints") {
            let names = match constraint.tag() {
                "rsc_order" => ["first", "then"],
                "rsc_colocation" => ["with-rsc", "rsc"],
                _ => continue,
            };
            let [prerequisites, dependents] =
                names.map(|name| self.resolve(constraint.get(name), &aliases));
            self.add_edges(&prerequisites, &dependents);
            self.add_sets(constraint, configuration, &aliases);
        }
    }

    fn add_tree<'a>(&mut self, top: &'a Element, aliases: &mut Aliases<'a>) {
        let id = top.id().unwrap_or_default();
        let whole = self.add_resource(id);
        if top.is("bundle") {
            self.bundles.push((format!("{id}-"), whole));
        }
        for element in top.descendants() {
            let part = match element.tag() {
                "primitive" | "group" => element.id(),
                // A guest node's connection belongs to its virtual machine.
                "nvpair" if element.get("name") == Some("remote-node") => element.get("value"),
                _ => None,
            };
            let Some(part) = part else { continue };
            if element.is("nvpair") || element.get("type") == Some("remote") {
                self.connections.push(whole);
            }
            if let Some(template) = element.get("template") {
                aliases.entry(template).or_default().push(part);
            }
            let part = self.add_resource(part);
            self.add_edge(whole, part);
            self.add_edge(part, whole);
        }
    }

    fn add_sets(&mut self, constraint: &Element, configuration: &Element, aliases: &Aliases<'_>) {
        let mut previous = Vec::new();
        for set in constraint.children_named("resource_set") {
            let referenced = set.get("id-ref").and_then(|id| configuration.find_id(id));
            let set = referenced.unwrap_or(set);
            let mut members = self.resolve(set.children().filter_map(Element::id), aliases);
            if set.get("ordering") == Some("listed") {
                members.reverse();
            }
            let sequential = set.get("sequential");
            if sequential.is_none() || crate::terms::text::is_true(sequential) {
                (members.windows(2)).for_each(|pair| self.add_edge(pair[0], pair[1]));
            }
            match constraint.is("rsc_order") {
                true => self.add_edges(&previous, &members),
                false => self.add_edges(&members, &previous),
            }
            previous = members;
        }
    }

    fn resolve<'a>(
        &self,
        ids: impl IntoIterator<Item = &'a str>,
        aliases: &Aliases<'_>,
    ) -> Vec<Vertex> {
        let mut found = Vec::new();
        for id in ids {
            match aliases.get(id) {
                Some(members) => found.extend(members.iter().filter_map(|it| self.find(it))),
                None => found.extend(id.split(':').next().and_then(|it| self.find(it))),
            }
        }
        found
    }

    fn find_components(&mut self) {
        self.components = vec![Vertex::MAX; self.vertex_count()];
        for first in 0..self.vertex_count() {
            let mut open = vec![first];
            while let Some(vertex) = open.pop() {
                if self.components[vertex] == Vertex::MAX {
                    self.components[vertex] = first;
                    open.extend(self.edges[vertex].iter().flatten());
                }
            }
        }
    }
}
