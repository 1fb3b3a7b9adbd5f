//! Measures a tree in the dimensions that the parser limits, so that a change can be rejected if
//! its result could not be read back.

use super::read::{Limits, Problem, check_name};
use super::write::escaped_len;
use super::{Element, Node};

/// The size of a document.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Extent {
    /// An upper bound for the length of the indented text.
    bytes: usize,
    depth: usize,
    elements: usize,
    /// The most attributes of any element.
    attributes: usize,
}

/// The largest CIB that a change may produce. The margin to the parser's limits is for what the
/// cluster adds: attributes, status, and the elements that wrap a patch or a response.
const WRITABLE: Extent = Extent {
    bytes: Limits::CIB.bytes / 4 * 3,
    depth: Limits::CIB.depth - 8,
    elements: Limits::CIB.elements / 4 * 3,
    attributes: Limits::CIB.attributes - 16,
};

impl Extent {
    /// Measures a document.
    pub fn measure(root: &Element) -> Self {
        let mut extent = Self::default();
        extent.add(root, 1);
        extent
    }

    fn add(&mut self, element: &Element, depth: usize) {
        let line = 2 * depth + "<!---->\n".len();
        let attribute = |(name, value): (&str, &str)| name.len() + escaped_len(value) + 4;
        self.bytes += 2 * (line + element.tag().len());
        self.bytes += element.attrs().map(attribute).sum::<usize>();
        self.depth = self.depth.max(depth);
        self.elements += 1;
        self.attributes = self.attributes.max(element.attr_count());
        for node in element.nodes() {
            match node {
                Node::Element(child) => self.add(child, depth + 1),
                Node::Comment(text) | Node::Text(text) => self.bytes += line + escaped_len(text),
            }
        }
    }

    /// Whether the document stays writable wherever `fragment` is inserted or merged, once.
    pub fn has_room_for(mut self, fragment: &Element) -> bool {
        // A merge can put all attributes of the fragment on one element.
        let attributes = fragment.descendants().map(Element::attr_count);
        let attributes = self.attributes + attributes.sum::<usize>();
        self.add(fragment, self.depth + 1);
        self.attributes = attributes;
        self.excess(WRITABLE).is_none()
    }

    /// Describes the first dimension that exceeds both `WRITABLE` and `tolerated`.
    fn excess(self, tolerated: Self) -> Option<String> {
        let check = |dimension: fn(Self) -> usize, unit: &str| {
            let (found, limit) = (dimension(self), dimension(WRITABLE));
            (found > limit.max(dimension(tolerated)))
                .then(|| format!("{found} {unit}, but the limit is {limit}"))
        };
        check(|it| it.depth, "levels of nested elements")
            .or_else(|| check(|it| it.attributes, "attributes on one element"))
            .or_else(|| check(|it| it.elements, "elements"))
            .or_else(|| check(|it| it.bytes, "bytes"))
    }
}

/// Checks that a changed CIB can be read back. A CIB that was already too large stays editable, as
/// long as it does not grow in that dimension.
///
/// # Errors
/// Returns a message for the operator.
pub fn check_change(before: &Element, after: &Element) -> Result<(), String> {
    // A patch names attributes in values, so the parser has not seen those names.
    let mut names = after.descendants().flat_map(Element::attrs);
    let invalid: Option<Problem> = names.find_map(|(name, _)| check_name(name).err());
    if let Some(problem) = invalid {
        return Err(format!(
            "nothing was changed: {problem}; rename the attribute"
        ));
    }
    let extent = Extent::measure(after);
    let excess = extent.excess(WRITABLE);
    match excess.and_then(|_| extent.excess(Extent::measure(before))) {
        None => Ok(()),
        Some(excess) => Err(format!(
            "nothing was changed: the CIB would have {excess}; simplify the change or delete \
             unused objects"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{parse, write::pretty};

    fn nested(depth: usize) -> Element {
        (1..depth).fold(Element::new("a"), |inner, _| {
            Element::new("a").with_child(inner)
        })
    }

    fn wide(attributes: usize) -> Element {
        (0..attributes).fold(Element::new("a"), |it, n| it.with(&format!("n{n}"), ""))
    }

    #[test]
    fn every_limit_of_the_parser_is_checked() {
        let leaf = Element::new("a");
        let row = leaf.clone().with_children(vec![leaf.clone(); 2_000]);
        let quotes = leaf.clone().with("v", "\"".repeat(1 << 10));
        for (after, cause) in [
            (nested(121), "121 levels"),
            (wide(241), "241 attributes"),
            (leaf.clone().with_children(vec![row; 800]), "elements"),
            (leaf.clone().with_children(vec![quotes; 9_000]), "bytes"),
            (leaf.clone().with("a b", ""), "not a valid XML name"),
        ] {
            let message = check_change(&leaf, &after).expect_err(cause);
            assert!(message.contains(cause), "{message}");
        }
        for after in [nested(120), wide(240)] {
            assert_eq!(check_change(&leaf, &after), Ok(()));
            let text = pretty(&after);
            assert!(text.len() <= Extent::measure(&after).bytes);
            assert_eq!(parse(text, &Limits::CIB), Ok(after));
        }
    }

    #[test]
    fn an_oversized_document_opens_and_may_change_but_not_grow() {
        let before = nested(250).with_child(wide(500));
        assert_eq!(
            parse(pretty(&before), &Limits::STORED).as_ref(),
            Ok(&before)
        );
        assert_eq!(check_change(&before, &before.clone().with("a", "")), Ok(()));
        assert!(check_change(&before, &nested(251)).is_err());
    }

    #[test]
    fn room_is_estimated_for_the_worst_position() {
        assert!(Extent::measure(&nested(20)).has_room_for(&nested(100)));
        assert!(!Extent::measure(&nested(21)).has_room_for(&nested(100)));
        assert!(!Extent::measure(&wide(100)).has_room_for(&wide(100).with_child(wide(100))));
    }
}
