//! Applies a patch. Deletions and attribute changes are applied first; created and moved nodes are
//! then inserted in order of position. // rules/cluster §3.4

use super::{
    super::{Error, Version},
    Change, Patch,
};
use crate::xml::{Element, Node, digest};

impl Patch {
    /// Checks that the patch applies to a CIB of this version.
    pub fn check_source(&self, current: Version) -> Result<(), Error> {
        let (Some(source), Some(target)) = (self.source, self.target) else {
            return Ok(());
        };
        for (actual, needed) in current.counters().into_iter().zip(source.counters()) {
            if actual < needed {
                let problem =
                    format!("it requires version {source}, but the current version is {current}");
                return Err(Error::DiffFailed(problem));
            }
            if actual > needed {
                return Err(Error::OldData {
                    found: source,
                    current,
                });
            }
        }
        if target <= source {
            return Err(Error::OldData {
                found: target,
                current,
            });
        }
        Ok(())
    }

    /// Applies the patch to a document without checking versions.
    pub fn apply(&self, old: &Element) -> Result<Element, Error> {
        let mut root = old.clone();
        let mut queue: Vec<&Change> = Vec::new();
        for change in &self.changes {
            match change {
                Change::Delete { path, position } => delete(&mut root, path, *position)?,
                Change::Modify { path, result, .. } => {
                    let indexes =
                        locate(&root, path)?.ok_or_else(|| missing_element_error(path))?;
                    let element = root
                        .at_mut(&indexes)
                        .ok_or_else(|| missing_element_error(path))?;
                    element.take_attrs(result);
                }
                Change::Create { .. } => queue.push(change),
                Change::Move { path, .. } => {
                    // Move the node to the end for now, so that it does not shift its siblings. It
                    // is inserted at its final position later.
                    let indexes =
                        locate(&root, path)?.ok_or_else(|| missing_element_error(path))?;
                    let (parent, index) = parent_of(&mut root, &indexes, path)?;
                    let node = parent.nodes_mut().remove(index);
                    parent.nodes_mut().push(node);
                    queue.push(change);
                }
            }
        }
        queue.sort_by_key(|change| match change {
            Change::Create { position, .. } => position.unwrap_or(usize::MAX),
            Change::Move { position, .. } => *position,
            _ => 0,
        });
        for change in queue {
            place_node(&mut root, change)?;
        }
        Ok(root)
    }

    /// Checks the result against the sender's digest.
    pub fn check_digest(&self, result: &Element) -> Result<(), Error> {
        match &self.digest {
            Some(expected) if *expected != digest::v2(result) => Err(Error::DiffFailed(
                "the digest of the result does not match".into(),
            )),
            _ => Ok(()),
        }
    }
}

fn delete(root: &mut Element, path: &str, position: Option<usize>) -> Result<(), Error> {
    if let (Some(parent), Some(index)) = (path.strip_suffix("/comment"), position) {
        let Some(indexes) = locate(root, parent)? else {
            return Ok(());
        };
        let is_comment = |e: &Element| {
            e.nodes()
                .get(index)
                .is_some_and(|node| node.as_comment().is_some())
        };
        if root.at(&indexes).is_some_and(is_comment)
            && let Some(parent) = root.at_mut(&indexes)
        {
            parent.nodes_mut().remove(index);
        }
        return Ok(());
    }
    let Some(indexes) = locate(root, path)? else {
        return Ok(());
    };
    let (parent, index) = parent_of(root, &indexes, path)?;
    parent.nodes_mut().remove(index);
    Ok(())
}

fn place_node(root: &mut Element, change: &Change) -> Result<(), Error> {
    match change {
        Change::Create {
            path,
            position,
            node,
        } => {
            let indexes = locate(root, path)?.ok_or_else(|| missing_element_error(path))?;
            let parent = root
                .at_mut(&indexes)
                .ok_or_else(|| missing_element_error(path))?;
            let end = parent.nodes().len();
            let index = position.unwrap_or(end).min(end);
            parent.nodes_mut().insert(index, node.clone());
        }
        Change::Move { path, position } => {
            let indexes = locate(root, path)?.ok_or_else(|| missing_element_error(path))?;
            let (parent, index) = parent_of(root, &indexes, path)?;
            if *position >= parent.nodes().len() {
                return Err(Error::DiffFailed(format!(
                    "{path} cannot be moved to position {position}"
                )));
            }
            let node = parent.nodes_mut().remove(index);
            parent.nodes_mut().insert(*position, node);
        }
        Change::Modify { .. } | Change::Delete { .. } => {}
    }
    Ok(())
}

fn parent_of<'a>(
    root: &'a mut Element,
    indexes: &[usize],
    path: &str,
) -> Result<(&'a mut Element, usize), Error> {
    let (index, parent) = indexes
        .split_last()
        .ok_or_else(|| Error::DiffFailed(format!("{path} is the whole document")))?;
    let parent = root
        .at_mut(parent)
        .ok_or_else(|| missing_element_error(path))?;
    Ok((parent, *index))
}

fn missing_element_error(path: &str) -> Error {
    Error::DiffFailed(format!("there is no {path}"))
}

/// Resolves a path to the child indexes of its first match.
pub(super) fn locate(root: &Element, path: &str) -> Result<Option<Vec<usize>>, Error> {
    let steps = parse_path_steps(path)?;
    let mut steps = steps.into_iter();
    let first: Option<PathStep<'_>> = steps.next();
    if !first.is_some_and(|(tag, _)| root.is(tag)) {
        return Ok(None);
    }
    let mut at = root;
    let mut indexes = Vec::new();
    for (tag, id) in steps {
        let is_match = |node: &Node| {
            node.as_element()
                .is_some_and(|e| e.is(tag) && (id.is_none() || e.id() == id))
        };
        let Some(index) = at.nodes().iter().position(is_match) else {
            return Ok(None);
        };
        indexes.push(index);
        at = at.nodes()[index]
            .as_element()
            .expect("the predicate matches only elements");
    }
    Ok(Some(indexes))
}

/// A tag and an optional id.
type PathStep<'a> = (&'a str, Option<&'a str>);

/// Splits a path into steps. An id may contain any text; it ends at the first `']` that is followed
/// by `/` or the end of the path.
fn parse_path_steps(path: &str) -> Result<Vec<PathStep<'_>>, Error> {
    let invalid = || Error::Invalid(format!("`{path}` is not a path of a patch"));
    let mut rest = path;
    let mut out = Vec::new();
    while !rest.is_empty() {
        rest = rest.strip_prefix('/').ok_or_else(invalid)?;
        let end = rest.find(['/', '[']).unwrap_or(rest.len());
        let tag = &rest[..end];
        rest = &rest[end..];
        let mut id = None;
        if let Some(predicate) = rest.strip_prefix("[@id='") {
            let end = predicate
                .match_indices("']")
                .map(|(end, _)| end)
                .find(|end| matches!(predicate.as_bytes().get(end + 2), None | Some(b'/')));
            let end = end.ok_or_else(invalid)?;
            id = Some(&predicate[..end]);
            rest = &predicate[end + 2..];
        }
        if tag.is_empty() {
            return Err(invalid());
        }
        out.push((tag, id));
    }
    Ok(out)
}
