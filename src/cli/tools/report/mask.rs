//! Masks passwords and the values of user-specified names in a report. The names remain, to show
//! that a value was set.

use regex::{Captures, Regex};
use systole_admin::masking::masker_for;

use crate::{
    failure::Failure,
    language::{SECRET_WORDS, SecretMasker},
    xml::Element,
};

/// The replacement for a masked value.
const MASK: &str = "****";

/// Returns the pattern of names whose values are always masked. The pattern matches the keywords
/// that are masked on screen. It also matches `private`, because reports are sent to third parties.
fn default_name_pattern() -> String {
    format!("[a-z_-]*(?:{SECRET_WORDS}|private)[a-z0-9_-]*")
}

/// The patterns of what to mask.
#[derive(Debug, Clone)]
pub(super) struct ReportMasker {
    names: Regex,
    /// Covers the private parameters of all CIBs seen so far.
    secrets: SecretMasker,
    /// Matches `name=value` and similar forms, up to the value.
    assigned: Regex,
    /// Matches the value that follows.
    value: Regex,
    /// Matches a name and value given as two XML attributes.
    pair: Regex,
}

impl ReportMasker {
    /// Creates the masks with additional name patterns.
    pub(super) fn new(more: &[String]) -> Result<Self, Failure> {
        let mut names = default_name_pattern();
        for pattern in more {
            Regex::new(pattern).map_err(|error| {
                Failure::usage(format!("-p {pattern}: {error}"))
                    .with_hint("specify a valid regular expression")
            })?;
            names.push_str(&format!("|{pattern}"));
        }
        let regex =
            |text: &str| Regex::new(text).map_err(|error| Failure::usage(format!("-p: {error}")));
        Ok(ReportMasker {
            names: regex(&format!("(?i)^(?:{names})$"))?,
            secrets: SecretMasker::default(),
            assigned: regex("([A-Za-z0-9_.-]+)[\"']?\\s*[=:]\\s*")?,
            value: regex("^(?:\"[^\"\n]*\"?|'[^'\n]*'?|[^\\s\"',;]+)")?,
            pair: regex("(name=[\"']([^\"']*)[\"']\\s+value=)(?:\"[^\"]*\"|'[^']*')")?,
        })
    }

    /// From now on, also masks the parameters that the agents of this CIB mark as private.
    pub(super) fn add_private_names(&mut self, cib: &Element) {
        self.secrets.merge_private_names(masker_for(cib));
    }

    fn is_secret(&self, name: &str) -> bool {
        self.names.is_match(name)
            || self
                .secrets
                .is_secret(name.trim_start_matches("OCF_RESKEY_"))
    }

    /// Masks values in an XML document. Returns how many were masked.
    pub(super) fn mask_element(&self, element: &mut Element) -> usize {
        let mut count = 0;
        let secret = element.get("name").is_some_and(|name| self.is_secret(name));
        if secret && element.has("value") {
            element.set("value", MASK);
            count += 1;
        }
        let named: Vec<String> = element
            .attrs()
            .filter(|(name, _)| self.names.is_match(name))
            .map(|(name, _)| name.to_owned())
            .collect();
        for name in named {
            element.set(&name, MASK);
            count += 1;
        }
        count
            + element
                .children_mut()
                .map(|child| self.mask_element(child))
                .sum::<usize>()
    }

    /// Masks values in plain text.
    pub(super) fn mask_text(&self, text: &str) -> String {
        let text = self.pair.replace_all(text, |found: &Captures<'_>| {
            match self.is_secret(&found[2]) {
                true => format!("{}\"{MASK}\"", &found[1]),
                false => found[0].to_owned(),
            }
        });
        let (mut masked, mut at) = (String::new(), 0);
        while let Some(found) = self.assigned.captures_at(&text, at) {
            // Also scan the value of a harmless name, since it may contain a secret assignment.
            let end = found.get_match().end();
            masked.push_str(&text[at..end]);
            at = end;
            let secret = self.is_secret(&found[1]);
            if secret && let Some(value) = self.value.find(&text[at..]) {
                masked.push_str(MASK);
                at += value.end();
            }
        }
        masked + &text[at..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse, write};

    #[test]
    fn masks_values_of_secret_names() {
        let masks = ReportMasker::new(&["pin.*".to_owned()]).expect("a pattern");
        let text = "<a><nvpair name=\"passwd\" value=\"x1\"/><nvpair name=\"ip\" value=\"x2\"/>\
                    <nvpair name=\"pincode\" value=\"x3\"/><b password=\"x4\"/></a>";
        let mut element = parse(text, &Limits::CIB).expect("XML");
        assert_eq!(masks.mask_element(&mut element), 3);
        let text = write::compact(&element);
        for (word, is_visible) in [("x1", false), ("x2", true), ("x3", false), ("x4", false)] {
            assert_eq!(text.contains(word), is_visible, "{word}: {text}");
        }
        let of = |text: &str| masks.mask_text(text);
        let line = of("fence: login=root passwd=hunter2 pincode: 4711, ip=1.2.3.4");
        assert_eq!(
            line,
            "fence: login=root passwd=**** pincode: ****, ip=1.2.3.4"
        );
        assert_eq!(of("why: passwd=\"two words\", x"), "why: passwd=****, x");
        assert_eq!(of("{\"passwd\": \"a\"}"), "{\"passwd\": ****}");
        let logged = "<nvpair id=\"i\" name=\"passwd\" value=\"x y\"/>";
        assert_eq!(of(logged), logged.replace("x y", "****"));
        assert!(ReportMasker::new(&["(".to_owned()]).is_err());
    }
}
