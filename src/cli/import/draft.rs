//! The configuration being assembled from several imported files.

use std::collections::{BTreeMap, BTreeSet};

use crate::language::{
    Document, Object, ObjectSection as Section, SyntaxError, parse_statement, statements,
};
use crate::xml::Element;

use super::handover;
use super::note::{BlockSyntaxError, ConversionResult, Note, SourceLocation};
use super::reload::{FILES_ATTRIBUTE, MARK, PreviousImport};

/// The import result under construction.
#[derive(Debug, Default)]
pub(super) struct ImportBuilder {
    objects: Vec<Object>,
    locations: BTreeMap<String, SourceLocation>,
    /// Notes with their sequence numbers. They are reported by file, then line, then insertion
    /// order.
    notes: BTreeMap<Note, usize>,
    steps: Vec<String>,
    /// Files in reporting order.
    files: Vec<String>,
    /// Ids and names of the nodes in the imported configuration.
    nodes: Vec<(String, String)>,
    /// Nodes that already have an `init` or `join` step.
    nodes_with_steps: BTreeSet<String>,
    /// Location of the first object; errors about the whole configuration are reported there.
    first: Option<SourceLocation>,
    /// The objects that an earlier import of keepalived files left in the configuration.
    pub(super) previous: PreviousImport,
    /// As in the context.
    pub(super) may_combine: bool,
    /// Whether the pair process runs the files.
    pub(super) is_pair: bool,
    pub(super) pair: systole_host::pair::config::Config,
    /// The primitives generated from keepalived files.
    generated: BTreeSet<String>,
}

/// The effects of an import on the existing objects.
#[derive(Debug)]
pub(crate) struct Superseded {
    /// Resources set to stopped, because another agent takes over their addresses.
    pub(crate) stopped: Vec<String>,
    /// Objects removed, because the files no longer define them.
    pub(crate) removed: Vec<String>,
}

/// The result of an import.
#[derive(Debug)]
pub(crate) struct ImportResult {
    /// The objects, in the order of their files.
    pub(crate) objects: Vec<Object>,
    /// A note for every input line.
    pub(crate) notes: Vec<Note>,
    /// Manual steps needed in addition to the configuration, in order.
    pub(crate) steps: Vec<String>,
    /// The configuration of the pair process, if the import is for one.
    pub(crate) pair: systole_host::pair::config::Config,
    locations: BTreeMap<String, SourceLocation>,
    first: Option<SourceLocation>,
    previous: PreviousImport,
    generated: BTreeSet<String>,
}

impl ImportBuilder {
    pub(super) fn new(files: impl Iterator<Item = String>) -> Self {
        ImportBuilder {
            files: files.collect(),
            ..ImportBuilder::default()
        }
    }

    /// Adds a note, ignoring duplicates.
    pub(super) fn note(
        &mut self,
        at: &SourceLocation,
        what: impl Into<String>,
        verdict: ConversionResult,
    ) {
        let note = Note {
            at: at.clone(),
            what: what.into(),
            verdict,
        };
        if !self.files.contains(&note.at.file) {
            self.files.push(note.at.file.clone());
        }
        let number = self.notes.len();
        self.notes.entry(note).or_insert(number);
    }

    pub(super) fn note_converted(
        &mut self,
        at: &SourceLocation,
        what: impl Into<String>,
        new: impl Into<String>,
    ) {
        self.note(at, what, ConversionResult::Became(new.into()));
    }

    pub(super) fn note_not_needed(
        &mut self,
        at: &SourceLocation,
        what: impl Into<String>,
        why: impl Into<String>,
    ) {
        self.note(at, what, ConversionResult::NotNeeded(why.into()));
    }

    pub(super) fn note_no_equivalent(
        &mut self,
        at: &SourceLocation,
        what: impl Into<String>,
        alternative: impl Into<String>,
    ) {
        self.note(at, what, ConversionResult::NoEquivalent(alternative.into()));
    }

    /// Like [`Self::note_no_equivalent`], with an alternative that only a cluster has.
    pub(super) fn note_cluster_alternative(
        &mut self,
        at: &SourceLocation,
        what: impl Into<String>,
        alternative: impl Into<String>,
    ) {
        match self.is_pair {
            true => self.note_no_equivalent(at, what, "this is not supported, and has no effect"),
            false => self.note_no_equivalent(at, what, alternative),
        }
    }

    pub(super) fn note_warning(
        &mut self,
        at: &SourceLocation,
        what: impl Into<String>,
        problem: impl Into<String>,
    ) {
        self.note(at, what, ConversionResult::Warning(problem.into()));
    }

    /// Runs `generate`, and marks the primitives that it adds so that a later import finds them. If
    /// the result will be applied, `files` holds the names of the imported files, which are
    /// recorded in each primitive.
    pub(super) fn with_marks(
        &mut self,
        files: Option<&[&str]>,
        generate: impl FnOnce(&mut Self) -> Result<(), BlockSyntaxError>,
    ) -> Result<(), BlockSyntaxError> {
        let first = self.objects.len();
        generate(self)?;
        let added = self.objects[first..].iter_mut();
        for object in added.filter(|object| object.element.is("primitive")) {
            let pair = Element::new("nvpair").with("name", MARK.0);
            let meta = object.element.child_or_new("meta_attributes");
            meta.push(pair.with("value", MARK.1));
            if let Some(files) = files {
                let pair = Element::new("nvpair").with("name", FILES_ATTRIBUTE);
                meta.push(pair.with("value", files.join("/")));
            }
            self.generated.insert(object.id().to_owned());
        }
        Ok(())
    }

    /// Notes a line that the other software skips too.
    pub(super) fn note_mistake(
        &mut self,
        at: &SourceLocation,
        what: impl Into<String>,
        why: impl Into<String>,
    ) {
        self.note(at, what, ConversionResult::Mistake(why.into()));
    }

    /// Records a node named in a configuration.
    pub(super) fn record_node(&mut self, element: &Element) {
        let attribute = |name| element.get(name).unwrap_or_default().to_owned();
        self.nodes.push((attribute("id"), attribute("uname")));
    }

    /// Returns the name of the node with this id.
    pub(super) fn name_of(&self, number: &str) -> Option<&str> {
        let is_match = |(id, name): &&(String, String)| id == number && !name.is_empty();
        let found = self.nodes.iter().find(is_match);
        found.map(|(_, name)| name.as_str())
    }

    /// Adds the manual step (`init` or `join`) that sets up a node.
    pub(super) fn add_node_step(&mut self, name: &str, step: &str) {
        self.nodes_with_steps.insert(name.to_owned());
        self.add_step(step);
    }

    /// Adds a manual step.
    pub(super) fn add_step(&mut self, step: impl Into<String>) {
        let step = step.into();
        if !self.steps.contains(&step) {
            self.steps.push(step);
        }
    }

    pub(super) fn add_object(&mut self, at: &SourceLocation, object: Object) {
        self.first.get_or_insert_with(|| at.clone());
        self.locations.insert(object.id().to_owned(), at.clone());
        self.objects.push(object);
    }

    /// Adds a manual step before all others.
    pub(super) fn prepend_step(&mut self, step: impl Into<String>) {
        let step = step.into();
        if !self.steps.contains(&step) {
            self.steps.insert(0, step);
        }
    }

    /// Adds a generated crm shell statement.
    pub(super) fn add_statement(
        &mut self,
        at: &SourceLocation,
        line: &str,
    ) -> Result<(), BlockSyntaxError> {
        let to_error = |error: SyntaxError| {
            let located = BlockSyntaxError::at(at, format!("{} (in: {line})", error.message));
            located.with_hint("use a simpler name")
        };
        for statement in statements(line).map_err(to_error)? {
            let object = parse_statement(&statement).map_err(to_error)?;
            self.add_object(at, object);
        }
        Ok(())
    }

    /// Whether an id is taken.
    pub(super) fn is_taken(&self, id: &str) -> bool {
        self.locations.contains_key(id)
    }

    /// Whether an imported file set one of these cluster options.
    pub(super) fn has_option(&self, names: &[&str]) -> bool {
        let sets = self
            .objects
            .iter()
            .filter(|object| object.place == Section::Property);
        sets.flat_map(|object| object.element.descendants())
            .any(|pair| pair.get("name").is_some_and(|name| names.contains(&name)))
    }

    /// Whether an imported file defined a fence device.
    pub(super) fn has_fence_device(&self) -> bool {
        let elements = self
            .objects
            .iter()
            .flat_map(|object| object.element.descendants());
        elements
            .into_iter()
            .any(|it| it.get("class") == Some("stonith"))
    }

    pub(super) fn finish(mut self) -> ImportResult {
        for (_, name) in std::mem::take(&mut self.nodes) {
            if !self.nodes_with_steps.contains(&name) {
                self.add_step(super::corosync::join_command(&name, "ADDRESS"));
            }
        }
        let files: BTreeMap<&String, usize> = self.files.iter().zip(0..).collect();
        let mut notes: Vec<(Note, usize)> = self.notes.into_iter().collect();
        notes.sort_by_key(|(note, number)| (files.get(&note.at.file), note.at.line, *number));
        ImportResult {
            objects: self.objects,
            notes: notes.into_iter().map(|(note, _)| note).collect(),
            steps: self.steps,
            pair: self.pair,
            locations: self.locations,
            first: self.first,
            previous: self.previous,
            generated: self.generated,
        }
    }
}

/// Whether the element is a node with nothing but a name.
fn is_bare_node(section: Section, element: &Element) -> bool {
    section == Section::Node && !element.has_children()
}

impl ImportResult {
    /// Returns the line that an object comes from.
    pub(crate) fn location(&self, id: &str) -> Option<&SourceLocation> {
        self.locations.get(id)
    }

    /// Notes the interfaces of a pair that this host lacks as mistakes, unless they may appear later.
    pub(crate) fn with_missing_interfaces(mut self) -> Self {
        if self
            .notes
            .iter()
            .any(|it| it.what.starts_with("dynamic_interfaces"))
        {
            return self;
        }
        for (id, name) in self.pair.missing_interfaces() {
            let why = "this host has no such interface; if it appears later, set dynamic_interfaces in global_defs";
            self.notes.extend(self.locations.get(id).map(|at| Note {
                at: at.clone(),
                what: format!("interface {name}"),
                verdict: ConversionResult::Mistake(why.into()),
            }));
        }
        self
    }

    /// Whether any resource was generated from keepalived files.
    pub(crate) fn has_keepalived_resources(&self) -> bool {
        !self.generated.is_empty()
    }

    /// Adds the imported objects to `document`, replacing those from an earlier import of
    /// keepalived files. `document` must be the configuration that was passed to the import. It is
    /// left unchanged on an error.
    pub(crate) fn apply_to(&self, document: &mut Document) -> Result<Superseded, BlockSyntaxError> {
        let refused = |text: String| self.locate_error(SyntaxError::at(0..0, text));
        let mut changed = document.clone();
        for group in self.previous.dissolved_groups(&self.objects) {
            self.previous
                .dissolve(&mut changed, group)
                .map_err(refused)?;
        }
        let stopped = handover::add_with_handover(&mut changed, &self.objects)
            .map_err(|error| self.locate_error(error))?;
        let removed = self
            .previous
            .remove_obsolete(&mut changed, &self.objects, &stopped)
            .map_err(refused)?;
        if let Some((new, old, ip)) = handover::find_duplicate(&changed, &self.generated) {
            let text = format!("{new}: the resource {old} already has the address {ip}");
            return Err(refused(text).with_hint(format!(
                "remove the address from the file, or delete that resource: crm configure delete {old}"
            )));
        }
        *document = changed;
        Ok(Superseded { stopped, removed })
    }

    /// Renders the configuration in crm shell syntax. Nodes are created by joining, so only nodes
    /// with attributes are included.
    pub(crate) fn text(&self) -> Result<String, BlockSyntaxError> {
        let mut document = Document::new(Element::new("configuration"));
        self.apply_to(&mut document)?;
        Ok(document.show(|section, element| !is_bare_node(section, element)))
    }

    /// Reports a consistency error at the source line of the affected object.
    fn locate_error(&self, error: SyntaxError) -> BlockSyntaxError {
        let id = error.message.split(':').next().unwrap_or_default();
        let at = self.locations.get(id).or(self.first.as_ref());
        let fallback = SourceLocation::new("import", 0);
        let located = BlockSyntaxError::at(at.unwrap_or(&fallback), error.message.clone());
        match error.help {
            Some(help) => located.with_hint(help),
            None if error.message.contains("there is no") => located.with_hint(
                "also import the file that defines the missing object, or use --apply if the \
                 cluster already has that object",
            ),
            None => located,
        }
    }

    /// Drops the nodes that are not in `known`. Returns the names of those that had attributes.
    pub(crate) fn keep_nodes(&mut self, known: &[String]) -> Vec<String> {
        let mut unknown = Vec::new();
        self.objects.retain(|object| {
            let stays = object.place != Section::Node || known.iter().any(|it| it == object.id());
            if !stays && object.element.has_children() {
                unknown.push(object.id().to_owned());
            }
            stays
        });
        unknown
    }
}
