//! Editing the configuration as a document of objects: adding, replacing and deleting them.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    access::Access,
    cib::{Cib, upgrade},
    executor,
    failure::Failure,
    language::{Document, Mode, Object, SyntaxError, parse_all},
    terms::{AgentName, CrmExit},
    xml::Element,
};

use super::agents;

/// A configuration being edited.
#[derive(Debug)]
pub struct ConfigSession {
    /// The CIB at the start of the session.
    pub base: Cib,
    /// The configuration with the pending changes.
    pub document: Document,
    /// The resources that a text has deleted by omitting them, rather than by naming them.
    pub omitted: BTreeSet<String>,
    /// Whether the pending changes include a configuration that was exported or stored, not typed.
    pub has_import: bool,
    /// Whether a loaded text is an edited copy of this configuration, so that its omissions are meant.
    pub is_edited_copy: bool,
}

impl ConfigSession {
    /// Starts a session from a CIB.
    pub fn new(base: Cib) -> Self {
        let configuration = base
            .configuration()
            .cloned()
            .unwrap_or_else(|| Element::new("configuration"));
        ConfigSession {
            document: Document::new(configuration),
            base,
            omitted: BTreeSet::new(),
            has_import: false,
            is_edited_copy: false,
        }
    }

    /// Returns the complete CIB with the pending changes.
    pub fn changed(&self) -> Element {
        let mut root = self.base.root().clone();
        *root.child_or_new("configuration") = self.document.configuration().clone();
        root
    }

    /// Like [`Self::changed`], in the current syntax: `ms` creates a promotable clone.
    pub fn result(&self) -> Element {
        let new = self.changed();
        upgrade::convert_obsolete_syntax(&new).unwrap_or(new)
    }

    /// Edits the complete CIB as a tree; only changes to the configuration section are kept.
    pub fn edit(
        &mut self,
        work: impl FnOnce(&mut Element) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut root = self.changed();
        work(&mut root)?;
        let configuration = root.child("configuration").cloned();
        self.document =
            Document::new(configuration.unwrap_or_else(|| Element::new("configuration")));
        Ok(())
    }

    /// Whether there are uncommitted changes.
    pub fn is_changed(&self) -> bool {
        self.base.configuration() != Some(self.document.configuration())
    }
}

/// Returns the primitives and bundles that are in the configuration `old`, but not in `new`.
/// Removing a group or a clone around them deletes no service.
pub fn deleted_resources(old: &Element, new: &Element) -> BTreeSet<String> {
    fn ids(configuration: &Element) -> BTreeSet<&str> {
        let all = configuration.child("resources").into_iter();
        let all = all.flat_map(Element::descendants);
        let services = all.filter(|it| it.is("primitive") || it.is("bundle"));
        services.filter_map(Element::id).collect()
    }
    let (old, new) = (ids(old), ids(new));
    old.difference(&new).map(|id| (*id).to_owned()).collect()
}

/// Parses statements and normalizes parameter names to the agent's spelling. For example, users
/// often write `cidr-netmask` for `cidr_netmask`.
pub(crate) fn parse_statements(source: &str) -> Result<Vec<Object>, SyntaxError> {
    let mut objects = parse_all(source)?;
    let mut parameter_cache = BTreeMap::new();
    for object in &mut objects {
        let (class, kind) = (object.element.get("class"), object.element.get("type"));
        let (Some(class), Some(kind)) = (class, kind) else {
            continue;
        };
        let agent = AgentName::new(class, object.element.get("provider"), kind);
        let sets = object.element.children_mut();
        let sets = sets.filter(|part| part.is("instance_attributes"));
        for pair in sets.flat_map(Element::children_mut) {
            let Some(dashed) = pair.get("name").filter(|name| name.contains('-')) else {
                continue;
            };
            let name = dashed.replace('-', "_");
            // Fencer parameters are recognized without agent metadata.
            if name.starts_with("pcmk_")
                || has_only_parameter(&mut parameter_cache, &agent, &name, dashed)
            {
                pair.set("name", &name);
            }
        }
    }
    Ok(objects)
}

/// Whether an agent has a parameter `name` and no parameter `other`.
fn has_only_parameter(
    cache: &mut BTreeMap<String, Vec<String>>,
    agent: &AgentName,
    name: &str,
    other: &str,
) -> bool {
    let agent = agent.to_string();
    let names = cache.entry(agent.clone()).or_insert_with(|| {
        let metadata = agents::metadata(&agent).ok();
        let metadata = metadata.and_then(|(_, text)| executor::agent::metadata::parse(&text).ok());
        let parameters = metadata.into_iter().flat_map(|it| it.parameters);
        parameters.map(|parameter| parameter.name).collect()
    });
    names.iter().any(|it| it == name) && !names.iter().any(|it| it == other)
}

/// Parses statements and adds them to the document atomically.
pub fn add_statements(document: &mut Document, source: &str, mode: Mode) -> Result<(), Failure> {
    let syntax_failure = |error: SyntaxError| Failure::syntax(error, source, CrmExit::CONFIG);
    let objects = parse_statements(source).map_err(syntax_failure)?;
    let mut changed = document.clone();
    changed.put_all(objects, mode).map_err(|error| {
        let exit = if error.message.starts_with("there is already") {
            CrmExit::EXISTS
        } else {
            CrmExit::CONFIG
        };
        Failure::syntax(error, source, exit)
    })?;
    *document = changed;
    Ok(())
}

/// Replaces the objects in `ids` with the edited text. An empty `ids` selects all objects. Selected
/// objects that are missing from the text are deleted. Returns the dependent objects that were also
/// removed.
pub fn replace_objects(
    document: &mut Document,
    ids: &[String],
    source: &str,
) -> Result<Vec<String>, Failure> {
    let syntax_failure = |error: SyntaxError| Failure::syntax(error, source, CrmExit::CONFIG);
    let objects = parse_statements(source).map_err(syntax_failure)?;
    let mut changed = document.clone();
    if ids.is_empty() {
        changed.replace_all(objects).map_err(syntax_failure)?;
        *document = changed;
        return Ok(Vec::new());
    }
    let retained: Vec<String> = objects.iter().map(|it| it.id().to_owned()).collect();
    changed
        .put_all(objects, Mode::Define)
        .map_err(syntax_failure)?;
    let deleted = ids.iter().filter(|id| !retained.contains(id));
    let dependents = delete_all(&mut changed, deleted.cloned().collect())?;
    *document = changed;
    Ok(dependents)
}

/// Deletes objects in dependency order, e.g. a template after its users. Returns the dependent
/// objects that were also removed.
fn delete_all(document: &mut Document, mut ids: Vec<String>) -> Result<Vec<String>, Failure> {
    let mut dependents = Vec::new();
    while !ids.is_empty() {
        let (before, mut last_error) = (ids.len(), None);
        ids.retain(|id| {
            // Already deleted together with another object.
            if document.find(id).is_none() {
                return false;
            }
            match document.delete(id) {
                Ok(removed) => dependents.extend(removed),
                Err(message) => last_error = Some(message),
            }
            last_error.is_some() && document.find(id).is_some()
        });
        if let Some(message) = last_error.filter(|_| ids.len() == before) {
            return Err(Failure::new(CrmExit::CONFIG, message));
        }
    }
    Ok(dependents)
}

/// Applies an edit immediately, without safety checks. Returns whether anything changed.
pub(crate) fn edit(
    access: &mut dyn Access,
    work: impl FnOnce(&mut Document) -> Result<(), Failure>,
) -> Result<bool, Failure> {
    let mut session = ConfigSession::new(access.cib()?);
    work(&mut session.document)?;
    access.apply_patch(session.base.root(), &session.result())
}
