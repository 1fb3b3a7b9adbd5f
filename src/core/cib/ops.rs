//! The effect of each operation on the document, before version updates and validation.
//! // rules/cluster §2

use std::collections::BTreeMap;

use super::{
    Cib, Command, Error, Flags, Op, Patch, Target, Version, Violation, sections, upgrade,
    version::COUNTER_ATTRIBUTES,
};
use crate::{
    terms::Score,
    xml::{Element, Node, XPath, digest, xpath::Match},
};

/// The result of an operation.
pub(super) struct Outcome {
    pub(super) root: Element,
    pub(super) answer: Option<Element>,
    pub(super) counters: CounterUpdate,
}

/// How to update the version counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CounterUpdate {
    /// Increment according to what changed.
    Managed,
    /// Always increment as for a configuration change.
    Configuration,
    /// Leave unchanged, because the document is a copy of another node's CIB.
    AsReceived,
    /// Set to a patch's target version.
    Exactly(Version),
}

pub(super) fn perform(root: &Element, command: &Command) -> Result<Outcome, Error> {
    perform_on(root.clone(), command)
}

/// Takes the document by value, so that a transaction copies each changed element only once.
fn perform_on(mut new: Element, command: &Command) -> Result<Outcome, Error> {
    let input = || {
        let problem = || Error::Invalid(format!("{} needs an element", command.op.name()));
        command.input.as_ref().ok_or_else(problem)
    };
    let (target, flags) = (&command.target, &command.flags);
    let mut counters = CounterUpdate::Managed;
    match &command.op {
        Op::Query => {
            let answer = Some(query(&new, target, flags)?);
            return Ok(Outcome {
                root: new,
                answer,
                counters,
            });
        }
        Op::Create => create(&mut new, target, input()?, flags)?,
        Op::Modify => modify(&mut new, target, input()?, flags)?,
        Op::Replace => counters = replace(&mut new, target, input()?, flags)?,
        Op::Delete => match target {
            Target::XPath(xpath) => delete_matches(&mut new, xpath, flags.multiple)?,
            _ => delete(&mut new, target, input()?),
        },
        Op::DeleteAll => match target {
            Target::XPath(xpath) => delete_matches(&mut new, xpath, true)?,
            _ => delete(&mut new, target, input()?),
        },
        Op::Erase => {
            erase(&mut new);
            counters = CounterUpdate::Configuration;
        }
        Op::Bump => increment_counter(&mut new, "epoch"),
        Op::Patch => counters = apply_patch_element(&mut new, input()?)?,
        Op::Upgrade => upgrade_all(&mut new)?,
        Op::CommitTransaction(commands) => {
            for (index, nested) in commands.iter().enumerate() {
                if matches!(nested.op, Op::CommitTransaction(_) | Op::Query) {
                    let name = nested.op.name();
                    return Err(Error::Invalid(format!(
                        "{name} is not allowed in a transaction"
                    )));
                }
                let outcome = perform_on(new, nested).map_err(|error| match error {
                    Error::Invalid(text) => {
                        Error::Invalid(format!("request {} of the transaction: {text}", index + 1))
                    }
                    other => other,
                })?;
                new = outcome.root;
            }
        }
    }
    Ok(Outcome {
        root: new,
        answer: None,
        counters,
    })
}

pub(super) fn query(root: &Element, target: &Target, flags: &Flags) -> Result<Element, Error> {
    let copy = |element: &Element| {
        if flags.no_children {
            element.without_children()
        } else {
            element.clone()
        }
    };
    let Target::XPath(xpath) = target else {
        let found = match section_path(target) {
            Some(path) => root.descend(path),
            None => Some(root),
        };
        return found
            .map(copy)
            .ok_or_else(|| Error::NoSuch(describe_target(target)));
    };
    let found = select(root, xpath)?;
    match found.as_slice() {
        [] => Err(Error::NoSuch(describe_target(target))),
        [
            Match {
                element,
                attribute: None,
                ..
            },
        ] => Ok(copy(element)),
        many => {
            let mut answer = Element::new("xpath-query");
            for found in many {
                match found.attribute {
                    Some((name, value)) => answer.set(name, value),
                    None => answer.push(copy(found.element)),
                }
            }
            Ok(answer)
        }
    }
}

fn create(
    root: &mut Element,
    target: &Target,
    input: &Element,
    flags: &Flags,
) -> Result<(), Error> {
    let parent = match target {
        Target::XPath(xpath) => {
            let first = select(root, xpath)?
                .into_iter()
                .next()
                .map(|found| found.path);
            let path = first.ok_or_else(|| Error::NoSuch(describe_target(target)))?;
            root.at_mut(&path)
                .expect("an XPath match is in the document")
        }
        _ => match section_path(target) {
            Some(path) if !input.is("cib") => section_or_new(root, path),
            _ => return modify(root, target, input, flags),
        },
    };
    if input.is(parent.tag()) {
        for child in input.children() {
            create_child(parent, child)?;
        }
        return Ok(());
    }
    create_child(parent, input)
}

fn create_child(parent: &mut Element, new: &Element) -> Result<(), Error> {
    let exists = parent
        .children_named(new.tag())
        .any(|old| new.id().is_none() || old.id() == new.id());
    if exists {
        let update = Element::new("failed_update")
            .with_some("id", new.id())
            .with("object-type", new.tag())
            .with("operation", "cib_create")
            .with("reason", "File exists")
            .with_child(new.clone());
        let failed = Element::new("failed").with_child(update);
        return Err(Error::Exists {
            what: describe_element(new),
            failed,
        });
    }
    let mut copy = new.clone();
    copy.unset("replace");
    parent.push(copy);
    Ok(())
}

fn modify(
    root: &mut Element,
    target: &Target,
    input: &Element,
    flags: &Flags,
) -> Result<(), Error> {
    let missing = || Error::NoSuch(describe_element(input));
    if let Target::XPath(xpath) = target {
        let paths: Vec<_> = select(root, xpath)?
            .into_iter()
            .map(|candidate| candidate.path)
            .collect();
        let mut merged = false;
        for path in paths {
            let top = root.at(&path).expect("an XPath match is in the document");
            if let Some(below) = find_path(top, |e| has_same_tag_and_id(e, input)) {
                let path: Vec<usize> = path.into_iter().chain(below).collect();
                merge_at(root, &path, input, flags);
                merged = true;
                if !flags.multiple {
                    break;
                }
            }
        }
        return if merged { Ok(()) } else { Err(missing()) };
    }
    let section = section_path(target);
    let input = narrow_to_section(section, input);
    let section = match section {
        Some(path) => section_or_new(root, path),
        None => root,
    };
    // Fast path: some tags occur only as direct children of the section. For those tags, check the
    // direct children before searching the whole subtree.
    let direct = |section: &Element| {
        let candidate = matches!(input.tag(), "node_state" | "tickets" | "node");
        let is_match = |n: &Node| {
            n.as_element()
                .is_some_and(|e| has_same_tag_and_id(e, input))
        };
        candidate
            .then(|| section.nodes().iter().position(is_match).map(|at| vec![at]))
            .flatten()
    };
    match direct(section).or_else(|| find_path(section, |e| has_same_tag_and_id(e, input))) {
        Some(path) => merge_at(section, &path, input, flags),
        None if flags.can_create => {
            let mut new = Element::new(input.tag());
            merge(&mut new, input, flags);
            section.push(new);
        }
        None => return Err(missing()),
    }
    Ok(())
}

fn merge_at(top: &mut Element, path: &[usize], input: &Element, flags: &Flags) {
    let found = top
        .at_mut(path)
        .expect("the path of a found element is valid");
    merge(found, input, flags);
}

/// Merges the input into the target without removing anything. // rules/cluster §2.1
pub(super) fn merge(target: &mut Element, input: &Element, flags: &Flags) {
    let is_copy = target.attr_count() == 0 && input.attr_count() > 0 && !flags.score;
    if is_copy {
        target.take_attrs(input);
    }
    for (name, value) in input.attrs().filter(|_| !is_copy) {
        let old = target.get(name).or(flags.from_zero.then_some("0"));
        let expanded = if flags.score {
            expand_increment(name, value, old)
        } else {
            None
        };
        target.set(name, expanded.as_deref().unwrap_or(value));
    }
    let mut child_index = ChildIndex::build(target, input);
    for node in input.nodes() {
        match node {
            Node::Element(child) => match child_index.find_counterpart(target, child) {
                Some(at) => merge_at(target, &[at], child, flags),
                None => {
                    let mut new = Element::new(child.tag());
                    merge(&mut new, child, flags);
                    target.push(new);
                    child_index.record_append(target, child);
                }
            },
            Node::Comment(_) if !target.nodes().contains(node) => {
                target.nodes_mut().push(node.clone());
            }
            Node::Comment(_) | Node::Text(_) => {}
        }
    }
}

/// Index of child positions by tag and id. Both the section and the merged input may have thousands
/// of children.
struct ChildIndex(Option<BTreeMap<(String, String), usize>>);

impl ChildIndex {
    /// Minimum number of input children for which an index is faster than linear search.
    const MIN_INDEXED_CHILDREN: usize = 16;

    fn build(target: &Element, input: &Element) -> Self {
        let many = input.nodes().len() >= Self::MIN_INDEXED_CHILDREN;
        Self(many.then(|| {
            let mut child_index = BTreeMap::new();
            for (at, node) in target.nodes().iter().enumerate() {
                if let Some((child, id)) = node.as_element().and_then(|e| Some((e, e.id()?))) {
                    child_index
                        .entry((child.tag().into(), id.into()))
                        .or_insert(at);
                }
            }
            child_index
        }))
    }

    /// Returns the position of the target's child that `child` merges into.
    fn find_counterpart(&self, target: &Element, child: &Element) -> Option<usize> {
        if let (Some(child_index), Some(id)) = (&self.0, child.id()) {
            return child_index.get(&(child.tag().into(), id.into())).copied();
        }
        let (id, reference) = (child.id(), child.get("id-ref"));
        let is_counterpart = |e: &Element| {
            (id.is_none() || e.id_hash() == child.id_hash())
                && e.is(child.tag())
                && match (id, reference) {
                    (Some(id), _) => e.id() == Some(id),
                    (None, Some(reference)) => e.get("id-ref") == Some(reference),
                    (None, None) => true,
                }
        };
        let is_match = |node: &Node| node.as_element().is_some_and(is_counterpart);
        target.nodes().iter().position(is_match)
    }

    /// Records that `child` was appended to the target.
    fn record_append(&mut self, target: &Element, child: &Element) {
        if let (Some(child_index), Some(id)) = (&mut self.0, child.id()) {
            let at = target.nodes().len() - 1;
            child_index.insert((child.tag().into(), id.into()), at);
        }
    }
}

/// Expands `NAME++` and `NAME+=N` for an existing attribute. // rules/cluster §2.2
fn expand_increment(name: &str, value: &str, old: Option<&str>) -> Option<String> {
    let old = Score::parse(old?).unwrap_or_default();
    let step = match value.strip_prefix(name)? {
        "++" => Score::new(1),
        rest => Score::parse(rest.strip_prefix("+=")?).unwrap_or_default(),
    };
    Some((old + step).value().to_string())
}

fn replace(
    root: &mut Element,
    target: &Target,
    input: &Element,
    flags: &Flags,
) -> Result<CounterUpdate, Error> {
    if let Target::XPath(xpath) = target {
        let found = select(root, xpath)?;
        if found.is_empty() {
            return Err(Error::NoSuch(describe_target(target)));
        }
        let limit = if flags.multiple { found.len() } else { 1 };
        let paths: Vec<_> = found
            .into_iter()
            .take(limit)
            .map(|found| found.path)
            .collect();
        // Iterate in reverse so that the remaining paths stay valid.
        for path in paths.iter().rev() {
            let Some((index, parent)) = path.split_last() else {
                return replace_whole(root, input, flags);
            };
            if let Some(parent) = root.at_mut(parent) {
                parent.nodes_mut().remove(*index);
                parent.push(input.clone());
            }
        }
        return Ok(CounterUpdate::Managed);
    }
    let section = section_path(target);
    let input = narrow_to_section(section, input);
    if input.is("cib") {
        return replace_whole(root, input, flags);
    }
    let is_match =
        |e: &Element| e.is(input.tag()) && (input.id().is_none() || e.id() == input.id());
    let missing = || Error::NoSuch(describe_element(input));
    let full_path = match section {
        Some(path) if path.last() != Some(&input.tag()) => {
            let top = section_index(root, path).ok_or_else(missing)?;
            let section = root.at(&top).expect("the path of a found section is valid");
            let below = find_descendant_path(section, is_match).ok_or_else(missing)?;
            top.into_iter().chain(below).collect::<Vec<_>>()
        }
        _ => find_path(root, is_match).ok_or_else(missing)?,
    };
    *root
        .at_mut(&full_path)
        .expect("the path of a found element is valid") = input.clone();
    Ok(CounterUpdate::Managed)
}

fn replace_whole(
    root: &mut Element,
    input: &Element,
    flags: &Flags,
) -> Result<CounterUpdate, Error> {
    if !input.is("cib") {
        let problem = format!(
            "a CIB can only be replaced by a <cib>, not by a <{}>",
            input.tag()
        );
        return Err(Error::Invalid(problem));
    }
    let (current, found) = (Version::from_element(root), Version::from_element(input));
    if found < current {
        return Err(Error::OldData { found, current });
    }
    if let Some(expected) = &flags.digest
        && *expected != digest::v2(input)
    {
        return Err(Error::Invalid(format!(
            "the CIB does not have the digest {expected}"
        )));
    }
    *root = input.clone();
    Ok(if flags.as_received {
        CounterUpdate::AsReceived
    } else {
        CounterUpdate::Managed
    })
}

fn delete(root: &mut Element, target: &Target, input: &Element) {
    let section = section_path(target);
    let input = narrow_to_section(section, input);
    let top = match section {
        Some(path) => section_index(root, path),
        None => Some(Vec::new()),
    };
    let Some(section) = top.and_then(|top| root.at_mut(&top)) else {
        return;
    };
    if input.is(section.tag()) {
        for child in input.children() {
            delete_first_matching(section, child);
        }
    } else {
        delete_first_matching(section, input);
    }
}

/// Removes the first descendant that has all attributes of `pattern`.
fn delete_first_matching(top: &mut Element, pattern: &Element) {
    let is_match = |e: &Element| {
        let has = |(name, value): (&str, &str)| {
            e.get(name)
                .is_some_and(|found| found.eq_ignore_ascii_case(value))
        };
        e.is(pattern.tag()) && pattern.attrs().all(has)
    };
    if let Some(path) = find_descendant_path(top, is_match) {
        remove_at(top, &path);
    }
}

fn delete_matches(root: &mut Element, xpath: &str, multiple: bool) -> Result<(), Error> {
    let found = select(root, xpath)?;
    if found.iter().any(|found| found.attribute.is_some()) {
        let problem = format!("`{xpath}` matches attributes, but only elements can be deleted");
        return Err(Error::Invalid(problem));
    }
    if found.iter().any(|found| found.path.is_empty()) {
        return Err(Error::Invalid(
            "the CIB itself cannot be deleted; erase it".into(),
        ));
    }
    let limit = if multiple { found.len() } else { 1 };
    let paths: Vec<_> = found
        .into_iter()
        .take(limit)
        .map(|found| found.path)
        .collect();
    for path in paths.iter().rev() {
        remove_at(root, path);
    }
    Ok(())
}

fn remove_at(top: &mut Element, path: &[usize]) {
    if let Some((index, parent)) = path.split_last()
        && let Some(parent) = top.at_mut(parent)
    {
        parent.nodes_mut().remove(*index);
    }
}

fn erase(root: &mut Element) {
    *root.nodes_mut() = Cib::empty().into_root().nodes().to_vec();
    increment_counter(root, "admin_epoch");
}

fn increment_counter(root: &mut Element, counter: &str) {
    let version = Version::from_element(root);
    let at = COUNTER_ATTRIBUTES
        .iter()
        .position(|name| *name == counter)
        .expect("the name is one of the version counters");
    root.set(
        counter,
        &version.counters()[at].saturating_add(1).to_string(),
    );
}

fn apply_patch_element(root: &mut Element, input: &Element) -> Result<CounterUpdate, Error> {
    let patch = Patch::from_element(input)?;
    patch.check_source(Version::from_element(root))?;
    let counters = patch
        .target
        .map_or(CounterUpdate::Managed, CounterUpdate::Exactly);
    *root = patch.apply(root)?;
    if let Some(target) = patch.target {
        target.write_to(root);
        patch.check_digest(root)?;
    }
    Ok(counters)
}

/// Upgrades the schema, increments `admin_epoch` and resets the other counters.
/// // rules/cluster §1.2
fn upgrade_all(root: &mut Element) -> Result<(), Error> {
    if upgrade::is_latest(root) {
        return Err(Error::AlreadyLatest);
    }
    let new = upgrade::latest(root).map_err(|violation| {
        Error::Schema(vec![Violation {
            line: 0,
            ..violation
        }])
    })?;
    let admin_epoch = Version::from_element(root).admin_epoch.saturating_add(1);
    *root = new;
    Version {
        admin_epoch,
        epoch: 1,
        num_updates: 1,
    }
    .write_to(root);
    Ok(())
}

fn select<'a>(root: &'a Element, xpath: &str) -> Result<Vec<Match<'a>>, Error> {
    let to_error = |error: crate::xml::XPathError| Error::Invalid(error.to_string());
    XPath::parse(xpath)
        .map_err(to_error)?
        .select(root)
        .map_err(to_error)
}

/// Returns the tags from the root to the section, or `None` for the whole document.
fn section_path(target: &Target) -> Option<&'static [&'static str]> {
    match target {
        Target::Section(name) => sections::path(name),
        Target::Whole | Target::XPath(_) => None,
    }
}

/// If the input is a whole CIB and a section is named, returns that section of the input.
fn narrow_to_section<'a>(section: Option<&[&str]>, input: &'a Element) -> &'a Element {
    match section {
        Some(path) if input.is("cib") => input.descend(path).unwrap_or(input),
        _ => input,
    }
}

fn section_or_new<'a>(root: &'a mut Element, path: &[&str]) -> &'a mut Element {
    path.iter()
        .fold(root, |element, tag| element.child_or_new(tag))
}

fn section_index(root: &Element, path: &[&str]) -> Option<Vec<usize>> {
    let mut at = root;
    let mut out = Vec::new();
    for tag in path {
        let index = at
            .nodes()
            .iter()
            .position(|n| n.as_element().is_some_and(|e| e.is(tag)))?;
        out.push(index);
        at = at.nodes()[index].as_element()?;
    }
    Some(out)
}

fn has_same_tag_and_id(a: &Element, b: &Element) -> bool {
    a.id_hash() == b.id_hash() && a.is(b.tag()) && a.id() == b.id()
}

/// Returns the path of the first matching element in document order, including `top` itself.
fn find_path(top: &Element, predicate: impl Fn(&Element) -> bool) -> Option<Vec<usize>> {
    if predicate(top) {
        Some(Vec::new())
    } else {
        find_descendant_path(top, predicate)
    }
}

fn find_descendant_path(top: &Element, predicate: impl Fn(&Element) -> bool) -> Option<Vec<usize>> {
    fn walk(at: &Element, predicate: &dyn Fn(&Element) -> bool, path: &mut Vec<usize>) -> bool {
        for (index, node) in at.nodes().iter().enumerate() {
            if let Some(child) = node.as_element() {
                path.push(index);
                if predicate(child) || walk(child, predicate, path) {
                    return true;
                }
                path.pop();
            }
        }
        false
    }
    let mut path = Vec::new();
    walk(top, &predicate, &mut path).then_some(path)
}

fn describe_element(element: &Element) -> String {
    match element.id() {
        Some(id) => format!("<{} id=\"{id}\">", element.tag()),
        None => format!("<{}>", element.tag()),
    }
}

fn describe_target(target: &Target) -> String {
    match target {
        Target::Whole => "CIB".into(),
        Target::Section(name) => format!("section {name}"),
        Target::XPath(xpath) => format!("match of {xpath}"),
    }
}
