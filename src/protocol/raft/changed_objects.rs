//! The objects affected by a configuration change: a summary of a patch that is short enough for a
//! list.

use serde::{Deserialize, Serialize};

use crate::cib::{Change, Cib, Patch};
use crate::xml::Element;

/// Maximum number of objects recorded per change.
const MAX_CHANGED_OBJECTS: usize = 64;
const CONFIGURATION_PATH: &str = "/cib/configuration";

/// One affected object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AffectedObject {
    /// The object's id, or the name of a cluster option.
    pub id: String,
    /// How the object was affected.
    pub how: ObjectChangeKind,
}

/// How an object was affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ObjectChangeKind {
    /// The object was added.
    Added,
    /// The object was modified.
    Changed,
    /// The object was removed.
    Removed,
}

impl std::fmt::Display for AffectedObject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sign = match self.how {
            ObjectChangeKind::Added => '+',
            ObjectChangeKind::Changed => '~',
            ObjectChangeKind::Removed => '-',
        };
        write!(f, "{sign}{}", self.id)
    }
}

impl AffectedObject {
    /// Returns the objects that a patch affects, each once, in patch order.
    pub fn from_patch(patch: &Patch) -> Vec<AffectedObject> {
        let mut found: Vec<AffectedObject> = Vec::new();
        let mut record = |id: Option<String>, how| {
            let Some(id) = id else { return };
            match found.iter_mut().find(|it| it.id == id) {
                // An object that was removed and added elsewhere counts as changed.
                Some(existing) if existing.how != how => existing.how = ObjectChangeKind::Changed,
                Some(_) => {}
                None => found.push(AffectedObject { id, how }),
            }
        };
        for change in &patch.changes {
            match change {
                Change::Create { path, node, .. } => {
                    let Some(element) = node.as_element() else {
                        continue;
                    };
                    for (path, element) in objects_in(path, element) {
                        match own_object_id(&path, element) {
                            Some(id) => record(Some(id), ObjectChangeKind::Added),
                            None => record(containing_object(&path), ObjectChangeKind::Changed),
                        }
                    }
                }
                Change::Modify { path, result, .. } => {
                    let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
                    let id = own_object_id(parent, result).or_else(|| containing_object(path));
                    record(id, ObjectChangeKind::Changed);
                }
                Change::Move { path, .. } => {
                    record(containing_object(path), ObjectChangeKind::Changed)
                }
                Change::Delete { path, .. } => {
                    let how = if is_object(path) {
                        ObjectChangeKind::Removed
                    } else {
                        ObjectChangeKind::Changed
                    };
                    record(containing_object(path), how);
                }
            }
        }
        found.truncate(MAX_CHANGED_OBJECTS);
        found
    }

    /// Marks resources that exist both before and after a change as changed. A patch removes or
    /// adds a resource that only moves into or out of a group or clone.
    pub fn mark_regrouped(objects: &mut [AffectedObject], before: &Cib, after: &Cib) {
        let exists = |cib: &Cib, id: &str| {
            let found = cib.section("resources").and_then(|all| all.find_id(id));
            found.is_some_and(|element| is_resource(element.tag()))
        };
        for object in objects
            .iter_mut()
            .filter(|it| it.how != ObjectChangeKind::Changed)
        {
            if exists(before, &object.id) && exists(after, &object.id) {
                object.how = ObjectChangeKind::Changed;
            }
        }
    }
}

/// Returns the objects that are added when `element` is created under `parent`. For a section or an
/// option set, these are its contents. Otherwise the object is the element itself.
fn objects_in<'a>(parent: &str, element: &'a Element) -> Vec<(String, &'a Element)> {
    let child_path = format!("{parent}/{}", element.tag());
    let is_section = parent == CONFIGURATION_PATH || child_path == CONFIGURATION_PATH;
    let is_set = element.is("cluster_property_set");
    if is_section || is_set {
        let below = match element.id() {
            Some(id) => format!("{child_path}[@id='{id}']"),
            None => child_path,
        };
        let children = element.children();
        return children
            .flat_map(|child| objects_in(&below, child))
            .collect();
    }
    vec![(parent.to_owned(), element)]
}

/// Returns the element's object id, or `None` if the element, placed under `parent`, is not an
/// object.
fn own_object_id(parent: &str, element: &Element) -> Option<String> {
    let option = parent.contains("/crm_config/") && element.is("nvpair");
    if option {
        return element.get("name").map(str::to_owned);
    }
    is_object(&format!("{parent}/{}[@id='']", element.tag()))
        .then(|| element.id().map(str::to_owned))
        .flatten()
}

fn is_resource(tag: &str) -> bool {
    matches!(
        tag,
        "primitive" | "group" | "clone" | "master" | "bundle" | "template"
    )
}

/// Returns the tag and id of each path step below the configuration.
fn path_steps(path: &str) -> Vec<(&str, Option<&str>)> {
    let Some(rest) = path.strip_prefix(CONFIGURATION_PATH) else {
        return Vec::new();
    };
    rest.split('/')
        .filter(|step| !step.is_empty())
        .map(|step| match step.split_once("[@id='") {
            Some((tag, id)) => (tag, id.strip_suffix("']")),
            None => (step, None),
        })
        .collect()
}

/// Returns whether a path ends at an object rather than at a part of one.
fn is_object(path: &str) -> bool {
    match path_steps(path).as_slice() {
        [("crm_config", _), _set, ("nvpair", _)] => true,
        [("crm_config", _), ..] => false,
        [_section, (_, Some(_))] => true,
        [("resources", _), inner @ ..] => inner.iter().all(|(tag, _)| is_resource(tag)),
        _ => false,
    }
}

/// Returns the object that contains a path; for nested resources, the innermost one.
fn containing_object(path: &str) -> Option<String> {
    let steps = path_steps(path);
    match steps.as_slice() {
        [("crm_config", _), (_, set), ("nvpair", Some(id)), ..] => {
            let prefix = format!("{}-", set.unwrap_or_default());
            Some(id.strip_prefix(&prefix).unwrap_or(id).to_owned())
        }
        [("resources", _), inner @ ..] => {
            let resources = inner.iter().take_while(|(tag, _)| is_resource(tag));
            resources.last()?.1.map(str::to_owned)
        }
        [_section, (_, Some(id)), ..] => Some((*id).to_owned()),
        _ => None,
    }
}

impl super::HistoryEntry {
    /// Returns the setting, such as `standby=on`, if the change only sets or removes one that switches an object on or off.
    pub fn switch(&self) -> Option<String> {
        const SWITCHES: [&str; 5] = [
            "standby",
            "maintenance",
            "maintenance-mode",
            "target-role",
            "is-managed",
        ];
        const MAX_PATCH_BYTES: usize = 2_000;
        let text = self
            .patch
            .as_deref()
            .filter(|it| it.len() <= MAX_PATCH_BYTES)?;
        let patch =
            Patch::from_element(&crate::xml::parse(text, &crate::xml::Limits::STORED).ok()?)
                .ok()?;
        let changes = Vec::from_iter(patch.changes.iter().filter(|it| it.path() != "/cib"));
        let mut element = match changes[..] {
            [Change::Create { node, .. }] => node.as_element()?,
            [Change::Modify { result, .. }] => result,
            [Change::Delete { path, .. }] => {
                let name = SWITCHES
                    .iter()
                    .find(|it| path.ends_with(&format!("-{it}']")))?;
                return Some(format!("-{name}"));
            }
            _ => return None,
        };
        if let [pair] = element.nodes()
            && element.tag().ends_with("_attributes")
        {
            element = pair.as_element()?;
        }
        let name = element.get("name").filter(|it| SWITCHES.contains(it))?;
        Some(format!("{name}={}", element.get("value")?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::patch;
    use crate::xml::{Limits, parse};

    fn affected_objects(old: &str, new: &str) -> String {
        let read = |text: &str| {
            let text = format!("<cib><configuration>{text}</configuration></cib>");
            parse(&text, &Limits::CIB).expect("well-formed")
        };
        let patch = patch::diff(&read(old), &read(new));
        let labels: Vec<String> = AffectedObject::from_patch(&patch)
            .iter()
            .map(ToString::to_string)
            .collect();
        labels.join(" ")
    }

    #[test]
    fn change_lists_objects_but_not_their_parts() {
        let web = |inside: &str| {
            format!(
                "<resources><group id='g'><primitive id='web'>{inside}</primitive></group></resources>"
            )
        };
        assert_eq!(affected_objects("<resources/>", &web("")), "+g");
        assert_eq!(
            affected_objects(&web(""), &web("<meta_attributes id='m'/>")),
            "~web"
        );
        assert_eq!(
            affected_objects(&web("<operations/>"), "<resources/>"),
            "-g"
        );
        let two = "<resources><group id='g'><primitive id='web'/><primitive id='fs'/></group></resources>";
        assert_eq!(affected_objects(&web(""), two), "+fs");
        assert_eq!(affected_objects(two, &web("")), "-fs");
        assert_eq!(
            affected_objects("", "<constraints><rsc_location id='l'/></constraints>"),
            "+l"
        );
        assert_eq!(
            affected_objects(
                "<nodes><node id='1' uname='n1'/></nodes>",
                "<nodes><node id='1' uname='x'/></nodes>"
            ),
            "~1"
        );
    }

    #[test]
    fn cluster_options_are_listed_by_name() {
        let options = |pairs: &str| {
            format!(
                "<crm_config><cluster_property_set id='o'>{pairs}</cluster_property_set></crm_config>"
            )
        };
        let a = "<nvpair id='o-a' name='a' value='1'/>";
        assert_eq!(affected_objects("<crm_config/>", &options(a)), "+a");
        assert_eq!(affected_objects(&options(""), &options(a)), "+a");
        let b = "<nvpair id='o-a' name='a' value='2'/>";
        assert_eq!(affected_objects(&options(a), &options(b)), "~a");
        assert_eq!(affected_objects(&options(a), &options("")), "-a");
    }
}
