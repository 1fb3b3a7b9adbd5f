//! `cibadmin --show-access`: the CIB annotated with a user's permissions as colours, headings or
//! namespaces. An unmarked element inherits from its parent. // rules/cluster §6

use std::collections::BTreeMap;

use crate::{
    cib::acl::Right,
    out::visible,
    xml::{Element, Node, write},
};

/// How permissions are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    Color,
    Text,
    Namespace,
}

/// The elements where permissions change, keyed by index path.
type Rights = BTreeMap<Vec<usize>, Right>;

fn word(right: Right) -> &'static str {
    match right {
        Right::Write => "writable",
        Right::Read => "readable",
        Right::Denied => "denied",
    }
}

/// Renders the elements at `places` with their permissions; with `heads`, without their children.
pub(super) fn render(
    root: &Element,
    user: &str,
    rights: &Rights,
    style: Style,
    places: &[Vec<usize>],
    heads: bool,
) -> String {
    let mut page = Page {
        rights,
        style,
        heads,
        top: 0,
        out: format!("<!-- ACLs as evaluated for user {user} -->\n"),
    };
    for place in places {
        let Some(element) = root.at(place) else {
            continue;
        };
        // An element inherits its ancestor's permission unless it has its own.
        let around = (0..place.len())
            .rev()
            .find_map(|length| rights.get(&place[..length]));
        page.top = place.len();
        page.element(
            element,
            &mut place.clone(),
            around.copied().unwrap_or(Right::Denied),
        );
    }
    page.out
}

struct Page<'a> {
    rights: &'a Rights,
    style: Style,
    heads: bool,
    /// Depth of the element being shown.
    top: usize,
    out: String,
}

impl Page<'_> {
    /// Escapes user-supplied text in colour mode, so that it cannot inject escape sequences.
    fn text(&self, text: String) -> String {
        match self.style {
            Style::Color => visible(&text).into_owned(),
            _ => text,
        }
    }

    fn element(&mut self, element: &Element, path: &mut Vec<usize>, around: Right) {
        let own = self.rights.get(path.as_slice()).copied();
        let right = own.unwrap_or(around);
        let is_top = path.len() == self.top;
        let marked = own.is_some() || is_top;
        let indent = "  ".repeat(path.len() - self.top);
        if marked && self.style == Style::Text {
            if !is_top {
                self.out.push_str(&format!("{indent}\n"));
            }
            let label = match right {
                Right::Write => "WRITABLE",
                Right::Read => "READABLE",
                Right::Denied => "~DENIED~",
            };
            self.out
                .push_str(&format!("{indent}vvv---[ {label} ]---vvv\n"));
        }
        let mut head = element.without_children();
        if marked && self.style == Style::Namespace {
            head.set_tag(&format!("pcmk-access-{}:{}", word(right), element.tag()));
        }
        if is_top && self.style == Style::Namespace {
            for right in [Right::Write, Right::Read, Right::Denied].map(word) {
                let uri = format!("http://clusterlabs.org/ns/pacemaker/access/{right}");
                head.set(&format!("xmlns:pcmk-access-{right}"), &uri);
            }
        }
        let (colour, plain) = match (self.style, right) {
            (Style::Color, Right::Write) => ("\x1b[32m", "\x1b[0m"),
            (Style::Color, Right::Read) => ("\x1b[34m", "\x1b[0m"),
            (Style::Color, Right::Denied) => ("\x1b[31m", "\x1b[0m"),
            _ => ("", ""),
        };
        let tag = self.text(write::compact(&head));
        if element.nodes().is_empty() || self.heads {
            self.out
                .push_str(&format!("{indent}{colour}{tag}{plain}\n"));
            return;
        }
        let open = tag.strip_suffix("/>").unwrap_or(&tag);
        self.out.push_str(&format!("{indent}{colour}{open}>\n"));
        for (index, node) in element.nodes().iter().enumerate() {
            path.push(index);
            match node {
                Node::Element(child) => self.element(child, path, right),
                Node::Comment(text) => {
                    let text = self.text(text.to_string());
                    self.out.push_str(&format!("{indent}  <!--{text}-->\n"));
                }
                Node::Text(_) => {}
            }
            path.pop();
        }
        let tag = head.tag();
        self.out
            .push_str(&format!("{indent}{colour}</{tag}>{plain}\n"));
    }
}
