//! Shared attribute names. A *shape* is a tag with its ordered attribute names, stored once for all
//! elements that have it. A document with a million operation entries has a few dozen shapes, and
//! each entry stores only its values.

use std::{collections::BTreeMap, sync::Arc};

/// A tag and its attribute names.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) tag: Arc<str>,
    pub(super) names: Box<[Arc<str>]>,
}

impl Shape {
    pub(super) fn new(tag: &str) -> Arc<Self> {
        Arc::new(Self {
            tag: tag.into(),
            names: Box::default(),
        })
    }

    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|n| &**n == name)
    }

    /// Returns the shape with an attribute name appended.
    pub(super) fn with_attribute(&self, name: &str) -> Arc<Self> {
        let names = self
            .names
            .iter()
            .cloned()
            .chain([Arc::from(name)])
            .collect();
        Arc::new(Self {
            tag: self.tag.clone(),
            names,
        })
    }

    /// Returns the shape without the name at this index.
    pub(super) fn without_attribute(&self, index: usize) -> Arc<Self> {
        let mut names = self.names.to_vec();
        names.remove(index);
        Arc::new(Self {
            tag: self.tag.clone(),
            names: names.into(),
        })
    }

    pub(super) fn with_tag(&self, tag: &str) -> Arc<Self> {
        Arc::new(Self {
            tag: tag.into(),
            names: self.names.clone(),
        })
    }

    /// Whether two shapes are equal. Pointer equality is the common case.
    pub(super) fn same(a: &Arc<Self>, b: &Arc<Self>) -> bool {
        Arc::ptr_eq(a, b) || a == b
    }
}

/// A trie of the shapes seen while parsing a document. Edges are names, so finding an element's
/// shape costs one short search per attribute.
#[derive(Default)]
pub(super) struct ShapeTrie {
    names: BTreeMap<Box<str>, Arc<str>>,
    roots: BTreeMap<Arc<str>, usize>,
    nodes: Vec<TrieNode>,
}

struct TrieNode {
    name: Arc<str>,
    parent: Option<usize>,
    next: BTreeMap<Arc<str>, usize>,
    /// The edge that the previous element took. The next one usually takes it too.
    recent: Option<usize>,
    shape: Option<Arc<Shape>>,
}

/// A trie node: a tag and the attribute names seen so far.
#[derive(Clone, Copy)]
pub(super) struct TriePosition(usize);

impl ShapeTrie {
    /// Returns the trie root for this tag, if there is one.
    pub(super) fn tag(&self, tag: &str) -> Option<TriePosition> {
        self.roots.get(tag).copied().map(TriePosition)
    }

    /// Adds a tag that is not known yet.
    pub(super) fn add_tag(&mut self, tag: &str) -> TriePosition {
        let name = self.intern(tag);
        let at = self.push(name.clone(), None);
        self.roots.insert(name, at);
        TriePosition(at)
    }

    /// Follows the edge for this name, if it exists.
    pub(super) fn attribute(&mut self, position: TriePosition, name: &str) -> Option<TriePosition> {
        let node = &self.nodes[position.0];
        if let Some(at) = node.recent.filter(|at| *self.nodes[*at].name == *name) {
            return Some(TriePosition(at));
        }
        let at = *node.next.get(name)?;
        self.nodes[position.0].recent = Some(at);
        Some(TriePosition(at))
    }

    /// Adds an edge for a new name.
    pub(super) fn add_attribute(&mut self, position: TriePosition, name: &str) -> TriePosition {
        let name = self.intern(name);
        let at = self.push(name.clone(), Some(position.0));
        let node = &mut self.nodes[position.0];
        node.next.insert(name, at);
        node.recent = Some(at);
        TriePosition(at)
    }

    /// Whether the name occurs on the path to this node.
    pub(super) fn has(&self, position: TriePosition, name: &str) -> bool {
        let mut at = position.0;
        while let Some(parent) = self.nodes[at].parent {
            if *self.nodes[at].name == *name {
                return true;
            }
            at = parent;
        }
        false
    }

    pub(super) fn shape(&mut self, position: TriePosition) -> Arc<Shape> {
        if let Some(shape) = &self.nodes[position.0].shape {
            return shape.clone();
        }
        let mut names = Vec::new();
        let mut at = position.0;
        while let Some(parent) = self.nodes[at].parent {
            names.push(self.nodes[at].name.clone());
            at = parent;
        }
        names.reverse();
        let shape = Arc::new(Shape {
            tag: self.nodes[at].name.clone(),
            names: names.into(),
        });
        self.nodes[position.0].shape = Some(shape.clone());
        shape
    }

    fn intern(&mut self, text: &str) -> Arc<str> {
        if let Some(name) = self.names.get(text) {
            return name.clone();
        }
        let name: Arc<str> = text.into();
        self.names.insert(text.into(), name.clone());
        name
    }

    fn push(&mut self, name: Arc<str>, parent: Option<usize>) -> usize {
        self.nodes.push(TrieNode {
            name,
            parent,
            next: BTreeMap::new(),
            recent: None,
            shape: None,
        });
        self.nodes.len() - 1
    }
}
