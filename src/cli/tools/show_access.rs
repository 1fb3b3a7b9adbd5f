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

fn permission_name(permission: AccessLevel) -> &'static str {
    match permission {
        AccessLevel::Write => "writable",
        AccessLevel::Read => "readable",
        AccessLevel::Denied => "denied",
    }
}

/// Renders the elements at `index_paths` with their permissions. If `no_children` is set, their
/// children are omitted.
pub(super) fn render(
    root: &Element,
    user: &str,
    permissions: &PermissionMap,
    style: AccessStyle,
    index_paths: &[Vec<usize>],
    no_children: bool,
) -> String {
    let mut renderer = AccessRenderer {
        permissions,
        style,
        no_children,
        root_depth: 0,
        out: format!("<!-- ACLs as evaluated for user {user} -->\n"),
    };
    for index_path in index_paths {
        let Some(element) = root.at(index_path) else {
            continue;
        };
        // An element inherits its ancestor's permission unless it has its own.
        let inherited = (0..index_path.len())
            .rev()
            .find_map(|length| permissions.get(&index_path[..length]));
        renderer.root_depth = index_path.len();
        renderer.render_element(
            element,
            &mut index_path.clone(),
            inherited.copied().unwrap_or(AccessLevel::Denied),
        );
    }
    renderer.out
}

struct AccessRenderer<'a> {
    permissions: &'a PermissionMap,
    style: AccessStyle,
    no_children: bool,
    /// Depth of the element being shown.
    root_depth: usize,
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

    fn render_element(&mut self, element: &Element, path: &mut Vec<usize>, inherited: AccessLevel) {
        let own = self.permissions.get(path.as_slice()).copied();
        let permission = own.unwrap_or(inherited);
        let is_top = path.len() == self.root_depth;
        let marked = own.is_some() || is_top;
        let indent = "  ".repeat(path.len() - self.root_depth);
        if marked && self.style == AccessStyle::Text {
            if !is_top {
                self.out.push_str(&format!("{indent}\n"));
            }
            let label = match permission {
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
                permission_name(permission),
                element.tag()
            ));
        }
        if is_top && self.style == AccessStyle::Namespace {
            for permission in
                [AccessLevel::Write, AccessLevel::Read, AccessLevel::Denied].map(permission_name)
            {
                let uri = format!("http://clusterlabs.org/ns/pacemaker/access/{permission}");
                head.set(&format!("xmlns:pcmk-access-{permission}"), &uri);
            }
        }
        let (colour, plain) = match (self.style, permission) {
            (AccessStyle::Color, AccessLevel::Write) => ("\x1b[32m", "\x1b[0m"),
            (AccessStyle::Color, AccessLevel::Read) => ("\x1b[34m", "\x1b[0m"),
            (AccessStyle::Color, AccessLevel::Denied) => ("\x1b[31m", "\x1b[0m"),
            _ => ("", ""),
        };
        let tag = self.escape(write::compact(&head));
        if element.nodes().is_empty() || self.no_children {
            self.out
                .push_str(&format!("{indent}{colour}{tag}{plain}\n"));
            return;
        }
        let open = tag.strip_suffix("/>").unwrap_or(&tag);
        self.out.push_str(&format!("{indent}{colour}{open}>\n"));
        for (index, node) in element.nodes().iter().enumerate() {
            path.push(index);
            match node {
                Node::Element(child) => self.render_element(child, path, permission),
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
