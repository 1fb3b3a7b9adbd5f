//! Masks secrets in a report. The names remain, to show that a value was set.
//!
//! Reports go to third parties, so they hide more than the screen does: the recipients of alerts,
//! the earlier values of parameters that are now stored as secrets, and every secret value wherever
//! else it appears, such as in a log. Show all CIBs to the masker before masking anything.

use std::collections::BTreeSet;

use regex::{Captures, Regex};
use systole_admin::masking::masker_for;

use crate::{
    failure::Failure,
    language::{
        SecretMasker,
        secret::{embedded_secrets, mask_values},
    },
    process::secrets::REFERENCE,
    terms::text::boolean,
    xml::{Element, Node},
};

/// The replacement for a masked value.
const MASK: &str = "****";

/// The XML attributes that hold free text. The others are identifiers, which must stay intact even
/// if a password is the same word.
const TEXT_ATTRIBUTES: [&str; 5] = [
    "value",
    "description",
    "exit-reason",
    "exitreason",
    "reason",
];

/// What to mask.
#[derive(Debug, Clone)]
pub(super) struct ReportMasker {
    /// The names that only a report masks.
    names: Regex,
    /// Covers the private parameters of all CIBs seen so far.
    secrets: SecretMasker,
    /// The owner and the name of each parameter that some CIB has as a reference to a secret.
    stashed: BTreeSet<(String, String)>,
    /// The secret values seen so far.
    values: Vec<String>,
    /// Matches `name=value` and similar forms, up to the value.
    assigned: Regex,
    /// Matches the value that follows.
    value: Regex,
    /// Matches a name and value given as two XML attributes.
    pair: Regex,
}

/// Returns the id of the resource that the element's descendants belong to.
fn owner_of<'e>(element: &'e Element, outer: &'e str) -> &'e str {
    let id = element
        .id()
        .filter(|_| systole_admin::ops::object::is_resource(element.tag()));
    id.unwrap_or(outer)
}

/// Calls `visit` with each element and the id of its resource.
fn walk(element: &Element, owner: &str, visit: &mut impl FnMut(&Element, &str)) {
    visit(element, owner);
    for child in element.children() {
        walk(child, owner_of(element, owner), visit);
    }
}

impl ReportMasker {
    /// Creates the masks with additional name patterns.
    pub(super) fn new(more: &[String]) -> Result<Self, Failure> {
        let mut names = ".*private.*".to_owned();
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
            stashed: BTreeSet::new(),
            values: Vec::new(),
            assigned: regex("([A-Za-z0-9_.-]+)[\"']?\\s*[=:]\\s*")?,
            value: regex("^(?:\"[^\"\n]*\"?|'[^'\n]*'?|[^\\s\"',;]+)")?,
            pair: regex("(name=[\"']([^\"']*)[\"']\\s+value=)(?:\"[^\"]*\"|'[^']*')")?,
        })
    }

    /// From now on, also masks the secrets of this CIB. Pass the newest CIB first, because a
    /// parameter's plain value precedes its reference.
    pub(super) fn learn(&mut self, cib: &Element) {
        self.secrets.merge_private_names(masker_for(cib));
        walk(cib, "", &mut |element, owner| {
            let (name, Some(value)) = (element.get("name"), element.get("value")) else {
                return;
            };
            if let Some(name) = name.filter(|_| value == REFERENCE) {
                self.stashed.insert((owner.to_owned(), name.to_owned()));
            }
            // Other recipients, such as `root`, are too common a word to be masked in logs.
            if self.hides(element, owner) && (name.is_some() || value.contains("://")) {
                self.add_value(value);
                for range in embedded_secrets(value) {
                    self.add_value(value[range].trim_matches(['"', '\'']));
                }
            }
        });
    }

    /// From now on, also masks a parameter that is stored as a secret, and its value.
    pub(super) fn add_stashed(&mut self, resource: &str, name: &str, value: &str) {
        self.stashed.insert((resource.to_owned(), name.to_owned()));
        self.add_value(value);
    }

    fn add_value(&mut self, value: &str) {
        // A switch such as `use_token=true` has a secret's name.
        if boolean(value).is_none() && !self.values.iter().any(|it| it == value) {
            self.values.push(value.to_owned());
        }
    }

    fn is_secret(&self, name: &str) -> bool {
        self.names.is_match(name)
            || self
                .secrets
                .is_secret(name.trim_start_matches("OCF_RESKEY_"))
    }

    /// Whether the element's whole `value` is masked.
    fn hides(&self, element: &Element, owner: &str) -> bool {
        match (element.get("name"), element.get("value")) {
            (_, None | Some(REFERENCE)) => false,
            (None, Some(_)) => element.is("recipient"),
            (Some(name), Some(value)) => {
                self.names.is_match(name)
                    || self.secrets.hides(name, value)
                    || self.stashed.contains(&(owner.to_owned(), name.to_owned()))
            }
        }
    }

    /// Masks the secrets in an XML document.
    pub(super) fn mask_element(&self, element: &mut Element) {
        self.mask_within(element, "");
    }

    fn mask_within(&self, element: &mut Element, owner: &str) {
        let masked = element.attrs().filter_map(|(name, value)| {
            let is_hidden = match name {
                "value" => self.hides(element, owner),
                _ => self.names.is_match(name) || SecretMasker::default().is_secret(name),
            };
            let masked = match is_hidden {
                true => MASK.to_owned(),
                false if TEXT_ATTRIBUTES.contains(&name) => self.mask_text(value),
                false => return None,
            };
            (masked != value).then(|| (name.to_owned(), masked))
        });
        for (name, value) in masked.collect::<Vec<_>>() {
            element.set(&name, &value);
        }
        let owner = owner_of(element, owner).to_owned();
        for node in element.nodes_mut() {
            if let Some(child) = node.as_element_mut() {
                self.mask_within(child, &owner);
            } else if let Some(comment) = node.as_comment() {
                *node = Node::comment(&self.mask_text(comment));
            }
        }
    }

    /// Masks the secrets in plain text.
    pub(super) fn mask_text(&self, text: &str) -> String {
        let mut text = mask_values(text, &self.values);
        for range in embedded_secrets(&text)
            .collect::<Vec<_>>()
            .into_iter()
            .rev()
        {
            let quote = usize::from(text[range.clone()].starts_with(['"', '\'']));
            text.replace_range(range.start + quote..range.end - quote, MASK);
        }
        let text = self.pair.replace_all(&text, |found: &Captures<'_>| {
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
        masks.mask_element(&mut element);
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

    #[test]
    fn masks_secrets_by_content_and_history_wherever_they_appear() {
        let cib = |value: &str| {
            let text = format!(
                "<cib><primitive id='postgres' description='uses HIDEmount'><!-- password: HIDEnote -->\
                 <nvpair name='key' value='{value}'/><nvpair name='password' value='postgres'/>\
                 <nvpair name='options' value='username=u,password=HIDEmount'/></primitive>\
                 <primitive id='other'><nvpair name='key' value='visible'/></primitive>\
                 <alert><recipient value='https://example.com/HIDEurl'/></alert>\
                 <lrm_rsc_op exit-reason='HIDEstashed was rejected'/></cib>"
            );
            parse(&text, &Limits::CIB).expect("XML")
        };
        let mut masks = ReportMasker::new(&[]).expect("valid");
        masks.learn(&cib(REFERENCE));
        let mut earlier = cib("HIDEstashed");
        masks.learn(&earlier);
        masks.mask_element(&mut earlier);
        let text = write::compact(&earlier);
        assert!(!text.contains("HIDE"), "{text}");
        assert!(
            text.contains("id=\"postgres\"") && text.contains("visible"),
            "{text}"
        );
        let log = "HIDEstashed HIDEmount https://example.com/HIDEurl redis://:HIDEnew@db";
        assert!(!masks.mask_text(log).contains("HIDE"));
    }
}
