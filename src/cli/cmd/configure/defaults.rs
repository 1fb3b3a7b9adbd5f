//! Cluster options, resource defaults and operation defaults. A name without a value is deleted
//! from its set, which restores the built-in default.

use crate::{
    cmd::commit::apply_change,
    failure::Failure,
    language::Document,
    ops::configuration::{ConfigSession, add_statements},
    shell::Shell,
    xml::Element,
};

use super::{define_object, join_statement, overwrite_mode};

/// Sets the names that have a value and deletes the others.
pub(super) fn run(shell: &mut Shell, keyword: &str, words: Vec<String>) -> Result<(), Failure> {
    let (to_delete, rest): (Vec<String>, Vec<String>) = words
        .into_iter()
        .partition(|word| name_without_value(word).is_some());
    // A statement with a rule defines its own attribute set, which is replaced as a whole.
    if to_delete.is_empty() || rest.iter().any(|word| word == "rule") {
        return define_object(shell, keyword, rest.into_iter().chain(to_delete).collect());
    }
    let set = rest.iter().find_map(|word| word.strip_suffix(':'));
    let set = set.map(str::to_owned);
    let names: Vec<&str> = to_delete
        .iter()
        .filter_map(|word| name_without_value(word))
        .collect();
    let has_values = rest.iter().any(|word| word.contains('='));
    let source = has_values.then(|| join_statement(keyword, &rest));
    let mode = overwrite_mode(shell);
    let mut unknown = Vec::new();
    apply_change(shell, |session| {
        if let Some(source) = &source {
            add_statements(&mut session.document, source, mode)?;
        }
        unknown = delete(session, keyword, set.as_deref(), &names);
        Ok(())
    })?;
    for name in unknown {
        shell.warn(&format!("{name} was not set"));
    }
    Ok(())
}

/// Returns the name if `word` has the form `NAME=`.
fn name_without_value(word: &str) -> Option<&str> {
    let name = word.strip_suffix('=')?;
    (!name.is_empty() && !name.contains(['=', '"', '\''])).then_some(name)
}

/// Deletes the names from the attribute set with the id `set`, or else from all sets without a
/// rule. Returns the names that were not found.
fn delete<'n>(
    session: &mut ConfigSession,
    keyword: &str,
    set: Option<&str>,
    names: &[&'n str],
) -> Vec<&'n str> {
    let section = match keyword {
        "property" => "crm_config",
        other => other,
    };
    let mut configuration = session.document.configuration().clone();
    let mut unknown = names.to_vec();
    if let Some(section) = configuration.child_mut(section) {
        let is_selected = |found: &Element| match set {
            Some(id) => found.id() == Some(id),
            None => found.child("rule").is_none(),
        };
        for found in section.children_mut().filter(|found| is_selected(found)) {
            found.retain_children(|pair| {
                let name = pair.get("name").filter(|name| names.contains(name));
                unknown.retain(|it| Some(*it) != name);
                name.is_none()
            });
        }
    }
    session.document = Document::new(configuration);
    unknown
}
