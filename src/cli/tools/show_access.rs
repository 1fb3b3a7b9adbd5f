//! `cibadmin --show-access`: the CIB annotated with a user's permissions as colours, headings or
//! namespaces. An unmarked element inherits from its parent. // rules/cluster §6

use std::collections::BTreeMap;

use crate::{
    cib::acl::AccessLevel,
    out::escape_controls,
    xml::{Element, Node, write},
};

/// How permissions are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AccessStyle {
    Color,
    Text,
    Namespace,
}

/// The elements where permissions change, keyed by index path.
type PermissionMap = BTreeMap<Vec<usize>, AccessLevel>;

fn permission_name(right: AccessLevel) -> &'static str {
    match right {
        AccessLevel::Write => "writable",
        AccessLevel::Read => "readable",
        AccessLevel::Denied => "denied",
    }
}

/// Renders the elements at `places` with their permissions; with `heads`, without their children.
pub(super) fn render(
    root: &Element,
    user: &str,
    rights: &PermissionMap,
    style: AccessStyle,
    places: &[Vec<usize>],
    heads: bool,
) -> String {
    let mut page = AccessRenderer {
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
        page.render_element(
            element,
            &mut place.clone(),
            around.copied().unwrap_or(AccessLevel::Denied),
        );
    }
    page.out
}

struct AccessRenderer<'a> {
    rights: &'a PermissionMap,
    style: AccessStyle,
    heads: bool,
    /// Depth of the element being shown.
    top: usize,
    out: String,
}

impl AccessRenderer<'_> {
    /// Escapes user-supplied text in colour mode, so that it cannot inject escape sequences.
    fn escape(&self, text: String) -> String {
        match self.style {
            AccessStyle::Color => escape_controls(&text).into_owned(),
            _ => text,
        }
    }

    fn render_element(&mut self, element: &Element, path: &mut Vec<usize>, around: AccessLevel) {
        let own = self.rights.get(path.as_slice()).copied();
        let right = own.unwrap_or(around);
        let is_top = path.len() == self.top;
        let marked = own.is_some() || is_top;
        let indent = "  ".repeat(path.len() - self.top);
        if marked && self.style == AccessStyle::Text {
            if !is_top {
                self.out.push_str(&format!("{indent}\n"));
            }
            let label = match right {
                AccessLevel::Write => "WRITABLE",
                AccessLevel::Read => "READABLE",
                AccessLevel::Denied => "~DENIED~",
            };
            self.out
                .push_str(&format!("{indent}vvv---[ {label} ]---vvv\n"));
        }
        let mut head = element.without_children();
        if marked && self.style == AccessStyle::Namespace {
            head.set_tag(&format!(
                "pcmk-access-{}:{}",
                permission_name(right),
                element.tag()
            ));
        }
        if is_top && self.style == AccessStyle::Namespace {
            for right in
                [AccessLevel::Write, AccessLevel::Read, AccessLevel::Denied].map(permission_name)
            {
                let uri = format!("http://clusterlabs.org/ns/pacemaker/access/{right}");
                head.set(&format!("xmlns:pcmk-access-{right}"), &uri);
            }
        }
        let (colour, plain) = match (self.style, right) {
            (AccessStyle::Color, AccessLevel::Write) => ("\x1b[32m", "\x1b[0m"),
            (AccessStyle::Color, AccessLevel::Read) => ("\x1b[34m", "\x1b[0m"),
            (AccessStyle::Color, AccessLevel::Denied) => ("\x1b[31m", "\x1b[0m"),
            _ => ("", ""),
        };
        let tag = self.escape(write::compact(&head));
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
                Node::Element(child) => self.render_element(child, path, right),
                Node::Comment(text) => {
                    let text = self.escape(text.to_string());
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
