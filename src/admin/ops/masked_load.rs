//! Loads a configuration text for a caller who may preview changes but must not learn secrets.
//!
//! An ordinary preview shows whether a value differs from the current one, and so confirms a guessed
//! password. Here the text is loaded into a masked copy of the configuration, and every secret then
//! gets its current value back. The result does not depend on the secrets in the text.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    configuration::ConfigSession,
    load::{LoadInput, LoadMode, load},
};
use crate::masking::masker_for;
use crate::{
    cib::Cib,
    failure::Failure,
    language::{Document, SecretMasker, secret::MASK},
    terms::CrmExit,
    xml::{Element, write},
};

/// Attributes through which rules and constraints name a node attribute or a parameter to compare.
const COMPARING_ATTRIBUTES: [&str; 3] = ["attribute", "score-attribute", "node-attribute"];

/// Like [`load`], but keeps the current value of every secret. Fails if the text adds a rule or
/// reference through which the policy engine would compare a secret.
pub(crate) fn load_without_secrets(
    session: &mut ConfigSession,
    text: &LoadInput<'_>,
    mode: LoadMode,
    live: bool,
) -> Result<Vec<String>, Failure> {
    let secrets = masker_for(session.base.root()).for_reader(true);
    let mut masked = ConfigSession::new(Cib::new(secrets.masked(session.base.root())));
    let mut notes = load(&mut masked, text, mode, live)?;
    let (old, mut new) = (
        session.document.configuration(),
        masked.document.configuration().clone(),
    );
    let known = comparisons(&secrets, old);
    let mut added = comparisons(&secrets, &new)
        .into_iter()
        .filter(|it| !known.contains(it));
    if let Some((name, _)) = added.next() {
        let why = format!(
            "cannot preview {}: it would compare the secret {name}",
            text.name
        );
        let hint =
            "use a token with the scope `write` to preview rules and references that use secrets";
        return Err(Failure::new(CrmExit::INSUFFICIENT_PRIV, why).with_hint(hint));
    }
    let current = secret_pairs(&secrets, old)
        .filter_map(|pair| Some((pair.id()?, pair)))
        .collect();
    let mut ignored = BTreeSet::new();
    restore_secrets(&secrets, &mut new, &current, &mut ignored);
    if !ignored.is_empty() {
        notes.push(format!(
            "a read-only token cannot compare or change secrets, so the given values of these were \
             ignored: {}",
            Vec::from_iter(ignored).join(", ")
        ));
    }
    session.document = Document::new(new);
    Ok(notes)
}

fn secret_pairs<'e>(
    secrets: &SecretMasker,
    configuration: &'e Element,
) -> impl Iterator<Item = &'e Element> {
    configuration
        .descendants()
        .filter(|it| secrets.hides_value_of(it))
}

/// Returns each element that makes the policy engine read a secret, as the secret's name and the
/// element's XML.
fn comparisons(secrets: &SecretMasker, configuration: &Element) -> BTreeSet<(String, String)> {
    let pairs = secret_pairs(secrets, configuration);
    let names: BTreeMap<&str, &str> = pairs.filter_map(|it| it.id().zip(it.get("name"))).collect();
    let comparison = |element: &Element| {
        let parameter = element
            .get("value")
            .filter(|_| matches!(element.get("value-source"), Some("param" | "meta")));
        let referenced = element.get("id-ref").and_then(|id| names.get(id).copied());
        let named = COMPARING_ATTRIBUTES.iter().filter_map(|it| element.get(it));
        let name = named
            .chain(parameter)
            .chain(referenced)
            .find(|it| secrets.is_secret(it))?;
        Some((name.to_owned(), write::compact(&element.without_children())))
    };
    configuration.descendants().filter_map(comparison).collect()
}

/// Gives each secret its current value, or the mask if it is new. Adds the names of those for which
/// the caller gave a value to `ignored`.
fn restore_secrets(
    secrets: &SecretMasker,
    element: &mut Element,
    current: &BTreeMap<&str, &Element>,
    ignored: &mut BTreeSet<String>,
) {
    if secrets.hides_value_of(element) {
        if element.get("value") != Some(MASK) {
            ignored.extend(element.get("name").map(str::to_owned));
        }
        let pair = element.id().and_then(|id| current.get(id));
        let pair = pair.filter(|pair| pair.get("name") == element.get("name"));
        element.set(
            "value",
            pair.and_then(|pair| pair.get("value")).unwrap_or(MASK),
        );
    }
    for child in element.children_mut() {
        restore_secrets(secrets, child, current, ignored);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::load::InputFormat;

    const CURRENT: &str = "node 1: n1 attributes ipmi_password=right\n\
        primitive db ocf:systole:Dummy params passwd=right fake=1\n";

    fn input(source: &str) -> LoadInput<'_> {
        LoadInput {
            name: "the text",
            source,
            language: InputFormat::Crm,
        }
    }

    /// Returns whether the text changes the configuration, and the notes.
    fn preview(source: &str) -> Result<(bool, Vec<String>), Failure> {
        let mut session = ConfigSession::new(Cib::empty());
        load(&mut session, &input(CURRENT), LoadMode::Update, false)?;
        let mut session = ConfigSession::new(Cib::new(session.changed()));
        let before = session.document.configuration().clone();
        let notes = load_without_secrets(&mut session, &input(source), LoadMode::Update, false)?;
        Ok((*session.document.configuration() != before, notes))
    }

    #[test]
    fn right_and_wrong_guesses_give_the_same_result() {
        let guess = |value: &str| preview(&CURRENT.replace("right", value)).expect("valid");
        assert_eq!(guess("right"), guess("wrong"));
        let (changed, notes) = guess("wrong");
        assert!(
            !changed && notes[0].ends_with("ipmi_password, passwd"),
            "{notes:?}"
        );
        assert_eq!(guess(MASK), (false, Vec::new()));
        assert!(
            preview(&CURRENT.replace("fake=1", "fake=2"))
                .expect("valid")
                .0
        );
    }

    #[test]
    fn a_rule_cannot_compare_a_secret() {
        let failure =
            preview("location l db rule -inf: ipmi_password eq right").expect_err("refused");
        assert_eq!(failure.exit, CrmExit::INSUFFICIENT_PRIV);
        assert!(
            preview("location l db rule -inf: rack eq 7")
                .expect("valid")
                .0
        );
    }
}
