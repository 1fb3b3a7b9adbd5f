//! Access control lists. A permission consists of an XPath and a kind (read, write or deny). Each
//! element that the XPath matches is marked with that kind. The nearest mark on an element or its
//! ancestors determines the access to that element. // rules/cluster §6

use std::collections::{BTreeMap, BTreeSet};

use super::{Change, Cib, Error, Origin, Patch, config::options, patch};
use crate::xml::{Element, Node, XPath, xpath::literal};

/// A user's permissions under one CIB. Empty if no ACL applies to the user.
#[derive(Debug)]
pub struct Acl {
    /// Whether a daemon has identified the user.
    is_live: bool,
    user: String,
    permissions: Vec<(PermissionKind, XPath)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PermissionKind {
    Read,
    Write,
    Deny,
}

/// The permission kinds that match an element.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct PermissionMarks {
    read: bool,
    write: bool,
    deny: bool,
}

/// Marks, keyed by the child-index path from the root to the element.
type MarksByPath = BTreeMap<Vec<usize>, PermissionMarks>;

/// A user's access to an element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessLevel {
    /// Read and write access.
    Write,
    /// Read-only access.
    Read,
    /// No access.
    Denied,
}

impl Acl {
    /// Returns the ACL for the requesting user, or `None` if access is unrestricted: for root, for
    /// `hacluster`, and for all users unless `enable-acl` is set.
    pub fn for_origin(cib: &Cib, origin: &Origin) -> Option<Self> {
        let user = origin.user.as_str();
        let trusted = user.is_empty() || user == "root" || user == "hacluster";
        if trusted || !options::boolean(cib, "enable-acl") {
            return None;
        }
        let permissions = collect_permissions(cib, user, &origin.groups);
        Some(Self {
            user: user.into(),
            permissions,
            is_live: origin.uid.is_some(),
        })
    }

    pub(super) fn denied_error(&self, what: String) -> Error {
        Error::Denied {
            user: self.user.clone(),
            what,
        }
    }

    /// Returns the document without the parts that the user may not read. // rules/cluster §6.4
    pub fn redact(&self, root: &Element) -> Result<Element, Error> {
        let marked = self.marks(root);
        let mut visible = redacted(root, &mut Vec::new(), &marked, false)
            .ok_or_else(|| self.denied_error("read anything".into()))?;
        // A write without this condition could undo a concurrent one.
        for name in ["admin_epoch", "epoch"]
            .into_iter()
            .filter(|_| self.is_live)
        {
            root.get(name).inspect(|it| visible.set(name, it));
        }
        Ok(visible)
    }

    /// Whether the user may read every version of the CIB in full, including earlier and later
    /// versions. That is the case if the root is readable and there is no deny rule.
    pub fn reads_all(&self, root: &Element) -> bool {
        let marked = self.marks(root);
        let root_marks = marked.get::<[usize]>(&[]);
        !self.has_deny_rule() && root_marks.is_some_and(|marks| marks.read || marks.write)
    }

    /// Whether the user may write the entire status section.
    pub fn writes_status(&self, root: &Element) -> bool {
        !self.has_deny_rule() && may_write(root, "/cib/status", &self.marks(root))
    }

    /// Returns the tags of the sections and the ids of the elements that the user may write.
    pub fn writable(&self, root: &Element) -> BTreeSet<String> {
        fn visit(
            element: &Element,
            path: &mut Vec<usize>,
            marked: &MarksByPath,
            found: &mut BTreeSet<String>,
        ) {
            if is_path_writable(path, marked) {
                found.insert(element.id().unwrap_or(element.tag()).to_owned());
            }
            for (index, node) in element.nodes().iter().enumerate() {
                if let Some(child) = node
                    .as_element()
                    .filter(|it| !it.is("status") && !it.tag().ends_with("_ref"))
                {
                    path.push(index);
                    visit(child, path, marked, found);
                    path.pop();
                }
            }
        }
        let mut found = BTreeSet::new();
        visit(root, &mut Vec::new(), &self.marks(root), &mut found);
        found
    }

    fn has_deny_rule(&self) -> bool {
        let mut kinds = self.permissions.iter().map(|(kind, _)| *kind);
        kinds.any(|kind| kind == PermissionKind::Deny)
    }

    /// Returns the elements at which access changes, keyed by child-index path. Always includes the
    /// root.
    pub fn access_levels(&self, root: &Element) -> BTreeMap<Vec<usize>, AccessLevel> {
        let own = |marks: &PermissionMarks| {
            if marks.deny {
                AccessLevel::Denied
            } else if marks.write {
                AccessLevel::Write
            } else {
                AccessLevel::Read
            }
        };
        let marked = self.marks(root);
        let mut levels: BTreeMap<Vec<usize>, AccessLevel> = BTreeMap::new();
        levels.insert(Vec::new(), AccessLevel::Denied);
        // Parents sort before their children, so the inherited access is already known.
        for (path, marks) in &marked {
            let inherited = (0..path.len())
                .rev()
                .find_map(|length| levels.get(&path[..length]))
                .copied();
            let level = own(marks);
            if inherited != Some(level) {
                levels.insert(path.clone(), level);
            }
        }
        levels
    }

    /// Checks that all changes in the patch are permitted. // rules/cluster §6.5
    pub fn check(&self, old: &Element, new: &Element, patch: &Patch) -> Result<(), Error> {
        let before = self.marks(old);
        let after = self.marks(new);
        for change in &patch.changes {
            let (allowed, what) = match change {
                Change::Create { path, node, .. } => {
                    let element = node.as_element();
                    let allowed = match patch::locate(new, path) {
                        Some(parent) => may_create(new, &parent, path, node, &after),
                        None => false,
                    };
                    let name = element.map_or_else(|| path.clone(), |e| patch::path_below(path, e));
                    (allowed, format!("create {name}"))
                }
                Change::Modify { path, .. } => {
                    (may_write(old, path, &before), format!("change {path}"))
                }
                Change::Delete { path, .. } => {
                    let path = path.strip_suffix("/comment").unwrap_or(path);
                    (may_write(old, path, &before), format!("delete {path}"))
                }
                Change::Move { path, .. } => {
                    (may_write(old, path, &before), format!("move {path}"))
                }
            };
            if !allowed {
                return Err(self.denied_error(what));
            }
        }
        Ok(())
    }

    fn marks(&self, root: &Element) -> MarksByPath {
        let mut marked = MarksByPath::new();
        for (kind, xpath) in &self.permissions {
            // If the XPath is too expensive to evaluate, fail closed: a `read` or `write`
            // permission matches nothing, and a `deny` permission matches everything.
            let found = match xpath.select(root) {
                Ok(found) => found.into_iter().map(|found| found.path).collect(),
                Err(_) if *kind == PermissionKind::Deny => vec![Vec::new()],
                Err(_) => Vec::new(),
            };
            for path in found {
                let marks = marked.entry(path).or_default();
                match kind {
                    PermissionKind::Read => marks.read = true,
                    PermissionKind::Write => marks.write = true,
                    PermissionKind::Deny => marks.deny = true,
                }
            }
        }
        marked
    }
}

/// Returns the user's permissions in document order: by target or group, then role, then
/// permission.
fn collect_permissions(cib: &Cib, user: &str, groups: &[String]) -> Vec<(PermissionKind, XPath)> {
    let Some(acls) = cib.section("acls") else {
        return Vec::new();
    };
    let name_of = |e: &Element| e.get("name").or(e.id()).unwrap_or_default().to_string();
    let applies_to_user = |e: &&Element| match e.tag() {
        "acl_target" => name_of(e) == user,
        "acl_group" => groups.contains(&name_of(e)),
        _ => false,
    };
    let references = acls
        .children()
        .filter(applies_to_user)
        .flat_map(|e| e.children_named("role"));
    let roles = references.filter_map(|reference| acls.child_by_id("acl_role", reference.id()?));
    roles
        .flat_map(|role| role.children_named("acl_permission"))
        .filter_map(parse_permission)
        .collect()
}

fn parse_permission(element: &Element) -> Option<(PermissionKind, XPath)> {
    let kind = match element.get("kind")? {
        "read" => PermissionKind::Read,
        "write" => PermissionKind::Write,
        "deny" => PermissionKind::Deny,
        _ => return None,
    };
    let (tag, reference) = (element.get("object-type"), element.get("reference"));
    let xpath = match (element.get("xpath"), tag, reference) {
        (Some(xpath), ..) => xpath.to_string(),
        (None, None, None) => return None,
        (None, tag, reference) => {
            let id = reference.map(|id| format!("@id={}", literal(id)));
            let attribute = element.get("attribute").map(|name| format!("@{name}"));
            let conditions: Vec<String> = id.into_iter().chain(attribute).collect();
            let conditions = conditions.join(" and ");
            let tag = tag.unwrap_or("*");
            if conditions.is_empty() {
                format!("//{tag}")
            } else {
                format!("//{tag}[{conditions}]")
            }
        }
    };
    match XPath::parse(&xpath) {
        Ok(xpath) => Some((kind, xpath)),
        // An unparsable grant grants nothing; an unparsable denial denies everything.
        Err(_) if kind == PermissionKind::Deny => Some((kind, XPath::parse("/*").ok()?)),
        Err(_) => None,
    }
}

/// Whether the path is writable. The nearest `write` or `deny` mark decides; the default is to
/// deny.
fn is_path_writable(path: &[usize], marked: &MarksByPath) -> bool {
    for length in (0..=path.len()).rev() {
        match marked.get(&path[..length]) {
            Some(marks) if marks.deny => return false,
            Some(marks) if marks.write => return true,
            _ => {}
        }
    }
    false
}

fn may_write(root: &Element, path: &str, marked: &MarksByPath) -> bool {
    patch::locate(root, path).is_some_and(|indexes| is_path_writable(&indexes, marked))
}

fn may_create(
    root: &Element,
    parent: &[usize],
    path: &str,
    node: &Node,
    marked: &MarksByPath,
) -> bool {
    let Some(new) = node.as_element() else {
        return is_path_writable(parent, marked);
    };
    let siblings = root.at(parent).map(Element::nodes).unwrap_or_default();
    let position = siblings
        .iter()
        .position(|n| n.as_element().is_some_and(|e| e.ptr_eq(new) || e == new));
    let own: Vec<usize> = parent.iter().copied().chain(position).collect();
    if is_path_writable(&own, marked) {
        return true;
    }
    // Allow a wrapper element that has no attribute but its id and contains only elements that the
    // user may create.
    let in_acls = path.starts_with("/cib/configuration/acls") || new.is("acls");
    let has_only_id = new.attrs().all(|(name, _)| name == "id");
    let denied = marked.get(&own).is_some_and(|marks| marks.deny);
    let own_path = patch::path_below(path, new);
    has_only_id
        && !in_acls
        && !denied
        && new
            .nodes()
            .iter()
            .all(|node| may_create(root, &own, &own_path, node, marked))
}

fn redacted(
    element: &Element,
    path: &mut Vec<usize>,
    marked: &MarksByPath,
    inherited: bool,
) -> Option<Element> {
    let readable = match marked.get(path.as_slice()) {
        Some(marks) if marks.deny => false,
        Some(marks) if marks.read || marks.write => true,
        _ => inherited,
    };
    let mut below = marked
        .range(path.clone()..)
        .filter(|(at, _)| at.len() > path.len());
    if !below.next().is_some_and(|(at, _)| at.starts_with(path)) {
        return readable.then(|| element.clone());
    }
    let mut copy = element.without_children();
    if !readable {
        let names: Vec<String> = copy.attrs().map(|(name, _)| name.into()).collect();
        names.iter().filter(|name| *name != "id").for_each(|name| {
            copy.unset(name);
        });
    }
    let mut nodes = Vec::new();
    for (index, node) in element.nodes().iter().enumerate() {
        match node {
            Node::Element(child) => {
                path.push(index);
                nodes.extend(redacted(child, path, marked, readable).map(Node::Element));
                path.pop();
            }
            other if readable => nodes.push(other.clone()),
            _ => {}
        }
    }
    if nodes.is_empty() && !readable {
        return None;
    }
    *copy.nodes_mut() = nodes;
    Some(copy)
}

#[cfg(test)]
mod tests;
