//! A copy-on-write XML tree. An `Element` is a pointer with a few bytes of hashes. Modifying an
//! element copies it. If the element was reached through `children_mut` or a similar method, its
//! ancestors are copied too. Everything else stays shared.
//!
//! An element's attribute values are stored length-prefixed in one string. Its tag and attribute
//! names are stored in a `Shape`, which all elements with the same tag and names can share.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    characters::replace_forbidden,
    read::{self, Limits},
    shape::Shape,
    write,
};

/// An XML element: tag, ordered attributes and child nodes.
#[derive(Clone)]
pub struct Element(Arc<Inner>, Keys);

#[derive(Clone)]
struct Inner {
    shape: Arc<Shape>,
    values: Box<str>,
    nodes: Vec<Node>,
    line: u32,
}

/// A hash of an attribute's value, or of its absence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyHash(Option<u16>);

impl KeyHash {
    pub(crate) fn new(value: Option<&str>) -> Self {
        use std::hash::BuildHasher as _;
        Self(value.map(|it| foldhash::fast::FixedState::default().hash_one(it) as u16))
    }
}

/// The attributes by which the daemons search among thousands of siblings.
const KEY_NAMES: [&str; 2] = ["id", "resource"];

/// The hashes of [`KEY_NAMES`]. They are stored in the parent's list, so a search reads no other memory.
type Keys = [KeyHash; 2];

impl Inner {
    fn keys(&self) -> Keys {
        KEY_NAMES.map(|name| {
            let index = self.shape.position(name);
            KeyHash::new(index.and_then(|index| Values(&self.values).nth(index)))
        })
    }
}

/// A child node of an element.
#[derive(Clone, PartialEq)]
pub enum Node {
    /// An element.
    Element(Element),
    /// The text of a comment.
    Comment(Arc<String>),
    /// Text. The parser keeps text only if configured to; it discards the text of a CIB.
    Text(Arc<String>),
}

impl Node {
    /// The element, if it is one.
    pub fn as_element(&self) -> Option<&Element> {
        match self {
            Node::Element(element) => Some(element),
            _ => None,
        }
    }

    /// Returns the element mutably, if the node is one.
    pub fn as_element_mut(&mut self) -> Option<&mut Element> {
        match self {
            Node::Element(element) => Some(element),
            _ => None,
        }
    }

    /// The comment's text, if it is one.
    pub fn as_comment(&self) -> Option<&str> {
        match self {
            Node::Comment(text) => Some(text),
            _ => None,
        }
    }

    /// Creates a comment. XML forbids `--` inside a comment and `-` at its end, so a space is
    /// inserted after such hyphens.
    pub fn comment(text: &str) -> Self {
        let mut text = replace_forbidden(text)
            .replace("--", "- -")
            .replace("--", "- -");
        if text.ends_with('-') {
            text.push(' ');
        }
        Node::Comment(Arc::new(text))
    }

    /// Creates a text node. Forbidden characters become U+FFFD.
    pub fn text(text: &str) -> Self {
        Node::Text(Arc::new(replace_forbidden(text).into_owned()))
    }
}

impl From<Element> for Node {
    fn from(element: Element) -> Self {
        Node::Element(element)
    }
}

/// Construction and accessors.
impl Element {
    /// An empty element.
    pub fn new(tag: &str) -> Self {
        Self::assemble(Shape::new(tag), Box::default(), Vec::new(), 0)
    }

    pub(super) fn assemble(
        shape: Arc<Shape>,
        values: Box<str>,
        nodes: Vec<Node>,
        line: u32,
    ) -> Self {
        let inner = Inner {
            shape,
            values,
            nodes,
            line,
        };
        let keys = inner.keys();
        Self(Arc::new(inner), keys)
    }

    /// Returns the element with an attribute added or changed.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl AsRef<str>) -> Self {
        self.set(name, value.as_ref());
        self
    }

    /// Sets the attribute if `value` is `Some`.
    #[must_use]
    pub fn with_some(self, name: &str, value: Option<impl AsRef<str>>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    /// Returns the element with a child appended.
    #[must_use]
    pub fn with_child(mut self, child: Element) -> Self {
        self.push(child);
        self
    }

    /// Returns the element with children appended.
    #[must_use]
    pub fn with_children(mut self, children: impl IntoIterator<Item = Element>) -> Self {
        self.nodes_mut()
            .extend(children.into_iter().map(Node::Element));
        self
    }

    /// Returns the tag name.
    pub fn tag(&self) -> &str {
        &self.0.shape.tag
    }

    /// Whether the element has this tag.
    pub fn is(&self, tag: &str) -> bool {
        self.tag() == tag
    }

    /// Returns the element's first line in the source, or 0 if it was not parsed from text.
    pub fn line(&self) -> u32 {
        self.0.line
    }

    /// The value of an attribute.
    pub fn get(&self, name: &str) -> Option<&str> {
        let index = self.0.shape.position(name)?;
        Values(&self.0.values).nth(index)
    }

    /// The attribute `id`.
    pub fn id(&self) -> Option<&str> {
        self.get("id")
    }

    pub(crate) fn id_hash(&self) -> KeyHash {
        self.1[0]
    }

    /// Returns a test for `name="value"` that rejects most siblings cheaply.
    pub(crate) fn attribute_test(name: &str, value: &str) -> impl Fn(&Element) -> bool {
        let key = KEY_NAMES.iter().position(|it| *it == name);
        let hash = KeyHash::new(Some(value));
        move |it| key.is_none_or(|key| it.1[key] == hash) && it.get(name) == Some(value)
    }

    /// Whether there is such an attribute.
    pub fn has(&self, name: &str) -> bool {
        self.0.shape.position(name).is_some()
    }

    /// Attributes, in document order.
    pub fn attrs(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.shared_attrs().map(|(name, value)| (&**name, value))
    }

    /// Like `attrs`, but returns the shared names, which are cheap to clone.
    pub fn shared_attrs(&self) -> impl ExactSizeIterator<Item = (&Arc<str>, &str)> {
        let mut values = Values(&self.0.values);
        self.0.shape.names.iter().map(move |name| {
            (
                name,
                values
                    .next()
                    .expect("an element has a value for every name of its shape"),
            )
        })
    }

    /// Returns the number of attributes.
    pub fn attr_count(&self) -> usize {
        self.0.shape.names.len()
    }

    /// Returns all child nodes, including comments.
    pub fn nodes(&self) -> &[Node] {
        &self.0.nodes
    }

    /// Returns the child elements.
    pub fn children(&self) -> impl DoubleEndedIterator<Item = &Element> {
        self.0.nodes.iter().filter_map(Node::as_element)
    }

    /// Returns the child elements with this tag.
    pub fn children_named<'a>(
        &'a self,
        tag: &'a str,
    ) -> impl DoubleEndedIterator<Item = &'a Element> {
        self.children().filter(move |child| child.is(tag))
    }

    /// Whether the element has child elements.
    pub fn has_children(&self) -> bool {
        self.children().next().is_some()
    }

    /// Returns the first child element with this tag.
    pub fn child(&self, tag: &str) -> Option<&Element> {
        self.children().find(|child| child.is(tag))
    }

    /// Returns the child elements whose attribute `name` has this value.
    pub fn children_with(&self, name: &str, value: &str) -> impl Iterator<Item = &Element> {
        let matches = Self::attribute_test(name, value);
        self.children().filter(move |child| matches(child))
    }

    /// Returns the first child element with this tag and id.
    pub fn child_by_id(&self, tag: &str, id: &str) -> Option<&Element> {
        let hash = KeyHash::new(Some(id));
        self.children()
            .find(|child| child.id_hash() == hash && child.is(tag) && child.id() == Some(id))
    }

    /// Follows a path of tags, taking the first match at each step.
    pub fn descend(&self, tags: &[&str]) -> Option<&Element> {
        tags.iter()
            .try_fold(self, |element, tag| element.child(tag))
    }

    /// Returns this element and its descendants in document order.
    pub fn descendants(&self) -> Descendants<'_> {
        Descendants { stack: vec![self] }
    }

    /// Finds the first element with this id in document order, starting with this one.
    pub fn find_id(&self, id: &str) -> Option<&Element> {
        let hash = KeyHash::new(Some(id));
        self.descendants()
            .find(|element| element.id_hash() == hash && element.id() == Some(id))
    }

    /// Returns the concatenated text of the direct text nodes.
    pub fn text(&self) -> String {
        let texts = self.0.nodes.iter().filter_map(|node| match node {
            Node::Text(text) => Some(text.as_str()),
            _ => None,
        });
        texts.collect()
    }

    /// The element at the end of a path of node indexes.
    pub fn at(&self, path: &[usize]) -> Option<&Element> {
        path.iter().try_fold(self, |element, index| {
            element.0.nodes.get(*index)?.as_element()
        })
    }

    /// Whether both point to the same tree in memory.
    pub fn ptr_eq(&self, other: &Element) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Whether both have the same attributes with the same values, in whatever order.
    pub fn same_attrs(&self, other: &Element) -> bool {
        if Shape::same(&self.0.shape, &other.0.shape) {
            return self.0.values == other.0.values;
        }
        self.attr_count() == other.attr_count()
            && self
                .attrs()
                .all(|(name, value)| other.get(name) == Some(value))
    }
}

/// Mutation.
impl Element {
    fn inner(&mut self) -> &mut Inner {
        Arc::make_mut(&mut self.0)
    }

    /// Sets an attribute, appending it if it is new. Forbidden characters become U+FFFD.
    pub fn set(&mut self, name: &str, value: &str) {
        let value = &*replace_forbidden(value);
        match self.0.shape.position(name) {
            Some(index) => {
                if Values(&self.0.values).nth(index) != Some(value) {
                    let mut values = String::with_capacity(self.0.values.len() + value.len());
                    for (at, old) in Values(&self.0.values).enumerate() {
                        push_value(&mut values, if at == index { value } else { old });
                    }
                    self.inner().values = values.into();
                }
            }
            None => {
                let inner = self.inner();
                let mut values = String::with_capacity(inner.values.len() + value.len() + 2);
                values.push_str(&inner.values);
                push_value(&mut values, value);
                inner.values = values.into();
                inner.shape = inner.shape.with_attribute(name);
            }
        }
        if KEY_NAMES.contains(&name) {
            self.1 = self.0.keys();
        }
    }

    /// Removes an attribute and returns whether it existed.
    pub fn unset(&mut self, name: &str) -> bool {
        let Some(index) = self.0.shape.position(name) else {
            return false;
        };
        let inner = self.inner();
        let mut values = String::with_capacity(inner.values.len());
        for (at, old) in Values(&inner.values).enumerate() {
            if at != index {
                push_value(&mut values, old);
            }
        }
        inner.values = values.into();
        inner.shape = inner.shape.without_attribute(index);
        self.1 = self.0.keys();
        true
    }

    /// Changes the tag.
    pub fn set_tag(&mut self, tag: &str) {
        if !self.is(tag) {
            let inner = self.inner();
            inner.shape = inner.shape.with_tag(tag);
        }
    }

    /// Replaces all attributes with those of another element.
    pub fn take_attrs(&mut self, other: &Element) {
        let inner = self.inner();
        if inner.shape.tag == other.0.shape.tag {
            inner.shape = other.0.shape.clone();
        } else {
            inner.shape = other.0.shape.with_tag(&inner.shape.tag);
        }
        inner.values = other.0.values.clone();
        self.1 = other.1;
    }

    /// Returns a copy without child nodes.
    pub fn without_children(&self) -> Element {
        let inner = &self.0;
        Self::assemble(
            inner.shape.clone(),
            inner.values.clone(),
            Vec::new(),
            inner.line,
        )
    }

    /// Appends a child.
    pub fn push(&mut self, mut child: Element) {
        child.share_shape(self.0.nodes.iter().rev().find_map(Node::as_element));
        self.inner().nodes.push(Node::Element(child));
    }

    /// Returns the child nodes mutably.
    pub fn nodes_mut(&mut self) -> &mut Vec<Node> {
        &mut self.inner().nodes
    }

    /// Returns the child elements mutably. Only those that are changed are copied.
    pub fn children_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut Element> {
        self.inner()
            .nodes
            .iter_mut()
            .filter_map(Node::as_element_mut)
    }

    /// Returns the first child element with this tag mutably.
    pub fn child_mut(&mut self, tag: &str) -> Option<&mut Element> {
        self.child(tag)?;
        self.children_mut().find(|child| child.is(tag))
    }

    /// Returns the first child element with this tag, appending one if there is none.
    pub fn child_or_new(&mut self, tag: &str) -> &mut Element {
        let found = self
            .0
            .nodes
            .iter()
            .position(|n| n.as_element().is_some_and(|e| e.is(tag)));
        let index = found.unwrap_or_else(|| {
            self.push(Element::new(tag));
            self.0.nodes.len() - 1
        });
        self.inner().nodes[index]
            .as_element_mut()
            .expect("the node at this index is an element")
    }

    /// Returns the element at a path of node indexes mutably. Only that path is copied.
    pub fn at_mut(&mut self, path: &[usize]) -> Option<&mut Element> {
        self.at(path)?;
        path.iter().try_fold(self, |element, index| {
            element.inner().nodes.get_mut(*index)?.as_element_mut()
        })
    }

    /// Retains the child elements that match the predicate. Comments and text are kept.
    pub fn retain_children(&mut self, mut keep: impl FnMut(&Element) -> bool) {
        // Call the predicate once per child, because it may be stateful.
        let keep = |node: &Node| node.as_element().is_none_or(&mut keep);
        let retained: Vec<bool> = self.0.nodes.iter().map(keep).collect();
        if retained.contains(&false) {
            let mut retained = retained.into_iter();
            self.inner().nodes.retain(|_| retained.next() == Some(true));
        }
    }

    /// Removes all child nodes.
    pub fn clear(&mut self) {
        if !self.0.nodes.is_empty() {
            self.inner().nodes = Vec::new();
        }
    }

    /// Reuses another element's shape (tag and attribute names) if the two are equal, so that
    /// elements added one by one also share a single allocation.
    fn share_shape(&mut self, with: Option<&Element>) {
        let Some(with) = with else { return };
        let other = &with.0.shape;
        if !Arc::ptr_eq(&self.0.shape, other)
            && self.0.shape == *other
            && let Some(inner) = Arc::get_mut(&mut self.0)
        {
            inner.shape = other.clone();
        }
    }
}

impl PartialEq for Element {
    /// Compares tag, attributes in any order, and child nodes in order. Source lines are ignored.
    fn eq(&self, other: &Self) -> bool {
        self.ptr_eq(other)
            || (self.is(other.tag()) && self.same_attrs(other) && self.0.nodes == other.0.nodes)
    }
}

impl Eq for Element {}

impl fmt::Debug for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&write::compact(self))
    }
}

impl fmt::Display for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&write::compact(self))
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Node::Element(element) => fmt::Debug::fmt(element, f),
            Node::Comment(text) => write!(f, "<!--{text}-->"),
            Node::Text(text) => fmt::Debug::fmt(text, f),
        }
    }
}

impl Serialize for Element {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&write::compact(self))
    }
}

impl<'de> Deserialize<'de> for Element {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        read::parse(&text, &Limits::STORED).map_err(serde::de::Error::custom)
    }
}

/// See [`Element::descendants`].
pub struct Descendants<'a> {
    stack: Vec<&'a Element>,
}

impl<'a> Iterator for Descendants<'a> {
    type Item = &'a Element;

    fn next(&mut self) -> Option<&'a Element> {
        let next = self.stack.pop()?;
        self.stack
            .extend(next.0.nodes.iter().rev().filter_map(Node::as_element));
        Some(next)
    }
}

/// Concatenated, length-prefixed values. The length is a varint with six bits per byte, least
/// significant group first, and the seventh bit as continuation flag. The prefix is ASCII, so the
/// buffer remains valid UTF-8.
struct Values<'a>(&'a str);

const CONTINUATION_BIT: u8 = 0x40;

impl<'a> Iterator for Values<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let bytes = self.0.as_bytes();
        let (mut length, mut shift, mut at) = (0usize, 0, 0);
        loop {
            let byte = *bytes.get(at)?;
            length |= usize::from(byte & (CONTINUATION_BIT - 1)) << shift;
            shift += 6;
            at += 1;
            if byte & CONTINUATION_BIT == 0 {
                break;
            }
        }
        let value = &self.0[at..at + length];
        self.0 = &self.0[at + length..];
        Some(value)
    }
}

pub(super) fn push_value(values: &mut String, value: &str) {
    let mut length = value.len();
    loop {
        let low = u8::try_from(length & 0x3f).expect("six bits fit a byte");
        length >>= 6;
        values.push(char::from(if length > 0 {
            low | CONTINUATION_BIT
        } else {
            low
        }));
        if length == 0 {
            break;
        }
    }
    values.push_str(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn child_is_found_after_each_way_to_change_its_id() {
        let edits: [fn(&mut Element); 3] = [
            |it| it.set("id", "new"),
            |it| it.take_attrs(&Element::new("other").with("id", "new")),
            |it| {
                it.unset("id");
                it.set("id", "new");
            },
        ];
        for edit in edits {
            let mut child = Element::new("a").with("x", "1").with("id", "old");
            edit(&mut child);
            let parent = Element::new("p").with_child(child);
            assert!(parent.child_by_id("a", "new").is_some() && parent.find_id("new").is_some());
            assert!(parent.child_by_id("a", "old").is_none());
        }
    }

    #[test]
    fn children_are_found_by_a_changed_attribute_among_many() {
        let child = |n: usize| Element::new("a").with("resource", n.to_string());
        let mut parent = Element::new("p").with_children((0..100_000).map(child));
        parent.at_mut(&[7]).unwrap().set("resource", "8");
        parent.at_mut(&[9]).unwrap().unset("resource");
        let count = |value| parent.children_with("resource", value).count();
        assert_eq!(["6", "7", "8", "9"].map(count), [1, 0, 2, 0]);
    }

    fn sample() -> Element {
        Element::new("a")
            .with("x", "1")
            .with("long", "v".repeat(5000))
            .with("y", "é")
            .with_child(Element::new("b").with("id", "b1"))
            .with_child(Element::new("b").with("id", "b2"))
    }

    #[test]
    fn attributes_are_set_changed_and_removed() {
        let mut e = sample();
        e.set("x", "22");
        e.set("new", "");
        assert!(e.unset("long") && !e.unset("long"));
        let attrs: Vec<_> = e.attrs().collect();
        assert_eq!(attrs, [("x", "22"), ("y", "é"), ("new", "")]);
        assert_eq!(sample().get("long").map(str::len), Some(5000));
    }

    #[test]
    fn a_change_copies_one_path() {
        let before = sample();
        let mut after = before.clone();
        after.at_mut(&[1]).unwrap().set("id", "changed");
        assert_eq!(before.at(&[1]).unwrap().id(), Some("b2"));
        assert!(before.at(&[0]).unwrap().ptr_eq(after.at(&[0]).unwrap()));
        assert_ne!(before, after);
        assert!(after.at_mut(&[7]).is_none());
    }

    #[test]
    fn equality_ignores_attribute_order() {
        let a = Element::new("e").with("a", "1").with("b", "2");
        let b = Element::new("e").with("b", "2").with("a", "1");
        assert_eq!(a, b);
        assert_ne!(a, b.with("c", "3"));
    }

    #[test]
    fn descendants_come_in_document_order() {
        let tree = Element::new("r")
            .with_child(sample())
            .with_child(Element::new("z"));
        let tags: Vec<_> = tree.descendants().map(Element::tag).collect();
        assert_eq!(tags, ["r", "a", "b", "b", "z"]);
    }

    #[test]
    fn an_element_is_small() {
        assert!(size_of::<Inner>() <= 56, "{}", size_of::<Inner>());
        assert_eq!(size_of::<Node>(), 16);
    }
}
