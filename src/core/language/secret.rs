//! Masks secret values for every output. A secret is recognized by its name (the name suggests a
//! password or key, or an agent's metadata marks it as private) or by its content, such as
//! `password=` among mount options. `show` prints a mask in place of the value, as crmsh does with
//! its `obscure` patterns. In input, a mask stands for the existing value.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::LazyLock;

use glob::{MatchOptions, Pattern};
use regex::Regex;

use crate::terms::AgentName;
use crate::xml::Element;

/// The text printed instead of a secret.
pub const MASK: &str = "******";
/// The text that a diff prints instead of a changed secret.
pub const CHANGED_MASK: &str = "******(changed)";

/// The parameter of a monitor whose value may be a command line.
const CHECK_PARAMETER: &str = "health-check";

/// Name fragments whose values are always secret.
const SECRET_NAME_PATTERN: &str = "passw|secret|token|community|auth_pass|passphrase$|(?:admin|db|login|root|test|user)_pass$|(?:api|access)[_-]?key$|authorization$|webhook_header$|hexadecimal[_-]kg$|(?:^|[_-])psk$";

static SECRET_NAME_REGEX: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("(?i-u){SECRET_NAME_PATTERN}")).expect("a valid pattern"));

/// The forms in which options, connection strings, URLs and headers carry a secret. The group that
/// takes part in a match is the secret.
static EMBEDDED_SECRET_REGEX: LazyLock<Regex> = LazyLock::new(|| {
    let name = "(?:passw(?:or)?d|passphrase|secret|token|(?:api|access|secret)[_-]?key|(?-u:\\b)pass|requirepass|masterauth|pwd)";
    let value = r#"("[^"\n]+"|'[^'\n]+'|[^\s"',;&]+)"#;
    let forms = [
        format!(r#"{name}(?:\s*=|["']\s*:)\s*{value}"#),
        format!(r"--[a-z-]*{name}[ \t]+{value}"),
        r"://[^/\s:@]*:([^/\s]+)@".to_owned(),
        r"(?:authorization|api-key|-token):[ \t]*([^\n\x22']+)".to_owned(),
        r"(?-u:\b)bearer[ \t]+([^\s\x22']{8,})".to_owned(),
        r"(?-u:\b)user(?:name)?=[^\s,%]+%([^\s,]+)".to_owned(),
        r"PRIVATE KEY-----([^-]+)".to_owned(),
    ];
    Regex::new(&format!("(?i){}", forms.join("|"))).expect("a valid pattern")
});

/// Returns the byte ranges of the secrets that a text reveals by its form.
pub fn embedded_secrets(text: &str) -> impl Iterator<Item = Range<usize>> {
    // Most values are single words, and a tool that sees only those need not compile the pattern.
    let has_form = text.contains(['=', ' ', '\t', '@', ':']);
    let matches = has_form.then(|| EMBEDDED_SECRET_REGEX.captures_iter(text));
    let secrets = matches.into_iter().flatten();
    secrets.filter_map(|found| Some(found.iter().skip(1).flatten().next()?.range()))
}

/// Selects the values to mask: those with a secret name, and those matching additional patterns.
#[derive(Debug, Clone, Default)]
pub struct SecretMasker {
    patterns: Vec<Pattern>,
    private_names: BTreeSet<String>,
    /// The agents whose private names are included.
    agents: BTreeSet<AgentName>,
    /// Returns the private names of another agent.
    lookup: Option<fn(&AgentName) -> Vec<String>>,
    hides_all_arguments: bool,
}

fn agent_of(resource: &Element) -> Option<AgentName> {
    Some(AgentName::new(
        resource.get("class")?,
        resource.get("provider"),
        resource.get("type")?,
    ))
}

fn is_hidden_recipient(value: &str) -> bool {
    value.contains("://") || value == MASK
}

/// Values shorter than this are not masked in free text, where they would match by chance.
const MIN_SECRET_LEN: usize = 3;

impl SecretMasker {
    /// Returns a masker that also covers the parameters that the cluster's agents mark as private.
    /// The nodes record their names in the operation history, so `cib` must include the status.
    #[doc(hidden)]
    pub fn for_cib(cib: &Element) -> Self {
        let history = cib
            .child("status")
            .into_iter()
            .flat_map(Element::descendants);
        let lists = history.filter_map(|operation| operation.get("op-secure-params"));
        // For an agent that marks nothing as private, the list is a default that includes `user`.
        let names = lists
            .flat_map(str::split_whitespace)
            .filter(|name| *name != "user");
        Self::with_private_names(names)
    }

    /// Like `for_cib`, and looks up the agents that the history does not describe, such as those of new, stopped
    /// and deleted resources.
    #[doc(hidden)]
    pub fn with_metadata(cib: &Element, lookup: fn(&AgentName) -> Vec<String>) -> Self {
        let history = cib
            .child("status")
            .into_iter()
            .flat_map(Element::descendants);
        let has_metadata = |op: &Element| {
            op.get("op-secure-params")
                .or(op.get("op-force-restart"))
                .is_some()
        };
        let described = history.filter(|it| it.children().any(has_metadata));
        let masker = Self {
            agents: described.filter_map(agent_of).collect(),
            lookup: Some(lookup),
            ..Self::for_cib(cib)
        };
        masker.with_agents_of(cib.child("configuration").unwrap_or(cib))
    }

    fn with_agents_of(mut self, element: &Element) -> Self {
        let Some(lookup) = self.lookup else {
            return self;
        };
        let has_parameters =
            |it: &&Element| it.is("template") || it.child("instance_attributes").is_some();
        let all = std::iter::once(element).chain(element.descendants());
        for agent in all.filter(has_parameters).filter_map(agent_of) {
            if !self.agents.contains(&agent) {
                self.private_names.extend(lookup(&agent));
                self.agents.insert(agent);
            }
        }
        self
    }

    /// Returns a masker that also covers these names.
    #[doc(hidden)]
    pub fn with_private_names<'n>(names: impl IntoIterator<Item = &'n str>) -> Self {
        let names: BTreeSet<&str> = names.into_iter().collect();
        Self {
            private_names: names.into_iter().map(str::to_owned).collect(),
            ..Self::default()
        }
    }

    /// Also masks the private names that another masker knows.
    #[doc(hidden)]
    pub fn merge_private_names(&mut self, other: Self) {
        self.private_names.extend(other.private_names);
    }

    /// Returns what to show for a parameter or attribute: its value, or the mask. An empty value
    /// and a reference to a secret (`lrm://`) reveal nothing, and are shown.
    #[doc(hidden)]
    pub fn shown<'v>(&self, name: &str, value: &'v str) -> &'v str {
        match self.hides(name, value) {
            true => MASK,
            false => value,
        }
    }

    /// Whether this value of a parameter or attribute is masked.
    #[doc(hidden)]
    pub fn hides(&self, name: &str, value: &str) -> bool {
        !value.is_empty()
            && !value.starts_with("lrm://")
            && (self.is_secret(name)
                || embedded_secrets(value).next().is_some()
                || name == CHECK_PARAMETER && self.hides_arguments_of(value))
    }

    /// Programs take a password with any short option: `mysqladmin -p`, `redis-cli -a`, `curl -u`.
    fn hides_arguments_of(&self, check: &str) -> bool {
        let mut arguments = check.split_whitespace().skip(1);
        let may_be_password = |it: &str| {
            ["-p", "-P", "-a", "-w"]
                .iter()
                .any(|option| it.starts_with(option))
        };
        let has_login = check.contains(" -u") && check.contains(':');
        has_login || arguments.any(|it| self.hides_all_arguments || may_be_password(it))
    }

    /// Also masks every health check that has arguments, for a client that may only read.
    #[doc(hidden)]
    #[must_use]
    pub fn for_reader(self, is_read_only: bool) -> Self {
        Self {
            hides_all_arguments: is_read_only,
            ..self
        }
    }

    /// Whether this element's value is masked. The URL of a webhook is its credential.
    #[doc(hidden)]
    pub fn hides_value_of(&self, element: &Element) -> bool {
        match (element.get("name"), element.get("value")) {
            (Some(name), Some(value)) => self.hides(name, value),
            (None, Some(value)) => element.is("recipient") && is_hidden_recipient(value),
            (_, None) => false,
        }
    }

    /// Also masks names that match this glob pattern.
    pub fn add_pattern(&mut self, glob: &str) -> Result<(), String> {
        let pattern = Pattern::new(glob).map_err(|error| format!("{glob:?}: {error}"))?;
        self.patterns.push(pattern);
        Ok(())
    }

    /// Whether the value with this name is secret.
    pub fn is_secret(&self, name: &str) -> bool {
        let case = MatchOptions {
            case_sensitive: false,
            ..MatchOptions::default()
        };
        SECRET_NAME_REGEX.is_match(name)
            || self.private_names.contains(name)
            || self
                .patterns
                .iter()
                .any(|pattern| pattern.matches_with(name, case))
    }

    /// Returns a configuration or patch with secrets masked. References to secrets (`lrm://`) are
    /// not masked.
    pub fn masked(&self, element: &Element) -> Element {
        let mut masked = element.clone();
        self.clone().with_agents_of(element).mask(&mut masked);
        masked
    }

    /// Like [`Self::masked`], but marks each secret that has another value in `old`, so that a diff shows it.
    pub fn masked_after(&self, old: &Element, new: &Element) -> Element {
        fn mark(masked: &mut Element, new: &Element, values: &BTreeMap<&str, &str>) {
            let before = new.id().and_then(|id| values.get(id).copied());
            if masked.get("value") == Some(MASK)
                && before.is_some_and(|it| new.get("value") != Some(it))
            {
                masked.set("value", CHANGED_MASK);
            }
            for (masked, new) in masked.children_mut().zip(new.children()) {
                mark(masked, new, values);
            }
        }
        let values = old
            .descendants()
            .filter_map(|it| it.id().zip(it.get("value")));
        let mut masked = self.masked(new);
        mark(&mut masked, new, &values.collect());
        masked
    }

    fn mask(&self, element: &mut Element) {
        let is_secret = |it: &Element| self.hides_value_of(it);
        if is_secret(element) {
            element.set("value", MASK);
        }
        // A patch contains the new value twice: in the change list and in the result.
        let result = element.child("change-result");
        if element.is("change") && result.is_some_and(|result| result.children().any(is_secret)) {
            let list = element.child_mut("change-list");
            for attr in list.into_iter().flat_map(Element::children_mut) {
                if attr.get("name") == Some("value") {
                    attr.set("value", MASK);
                }
            }
        }
        for child in element.children_mut() {
            self.mask(child);
        }
    }
}

/// Masks these secret values wherever they occur in free text, such as an agent's output.
#[doc(hidden)]
pub fn mask_values(text: &str, secrets: &[String]) -> String {
    // Output is handled line by line, so each line of a secret must be masked on its own.
    let lines = secrets
        .iter()
        .flat_map(|secret| secret.lines())
        .map(str::trim);
    let mut values: Vec<&str> = lines.filter(|it| it.len() >= MIN_SECRET_LEN).collect();
    // Mask the longest first, so that nothing remains of a secret that contains another.
    values.sort_by_key(|value| std::cmp::Reverse(value.len()));
    values
        .into_iter()
        .fold(text.to_owned(), |text, value| text.replace(value, MASK))
}

/// Returns the error for a masked value whose original is unknown.
pub fn unknown(name: &str) -> String {
    format!("the value of {name} is masked, and the original value is unknown")
}

/// The hint for the error that [`unknown`] returns.
pub const UNKNOWN_VALUE_HINT: &str =
    "specify the real value: `crm configure show` masks it, but `crm configure save FILE` does not";

/// Whether any value in the element is masked.
pub fn has_mask(element: &Element) -> bool {
    element.get("value") == Some(MASK) || element.children().any(has_mask)
}

/// Returns the name of a new value that is a mask with a character too few or too many.
pub(crate) fn find_damaged_mask<'e, 'f>(
    element: &'e Element,
    former: impl Fn() -> Option<&'f Element>,
) -> Option<&'e str> {
    element.descendants().find_map(|pair| {
        let (name, value) = (pair.get("name")?, pair.get("value")?);
        let is_like_mask = value.len() > 3 && value.bytes().all(|it| it == b'*')
            || (value.starts_with(MASK) || value.ends_with(MASK))
                && SECRET_NAME_REGEX.is_match(name);
        let is_stored = || former().is_some_and(|it| unique_value(it, name) == Some(value));
        (is_like_mask && value != MASK && !is_stored()).then_some(name)
    })
}

/// Replaces each mask with the value from the previous version. Pairs are matched by id. Pairs
/// without an id, such as those parsed from statements, are matched by name. If the previous value
/// of a pair is unknown or ambiguous, returns the pair's name as the error.
pub fn unmask(element: &mut Element, former: Option<&Element>) -> Result<(), String> {
    if element.get("value") == Some(MASK)
        && let Some(name) = element.get("name").map(str::to_owned)
    {
        let value = match (former, element.id()) {
            (None, _) => None,
            (Some(former), Some(id)) => former
                .find_id(id)
                .filter(|pair| pair.get("name") == Some(&name))
                .and_then(|pair| pair.get("value")),
            (Some(former), None) => unique_value(former, &name),
        };
        let Some(value) = value else {
            return Err(name);
        };
        element.set("value", value);
    }
    if element.is("alert") {
        unmask_recipients(element, former)?;
    }
    let mut children = element.children_mut();
    children.try_for_each(|child| unmask(child, former))
}

/// Masked recipients look alike, so they are matched by position, and only if none was added or removed.
fn unmask_recipients(alert: &mut Element, former: Option<&Element>) -> Result<(), String> {
    let hidden = |alert: &Element| -> Vec<String> {
        let values = alert
            .children_named("recipient")
            .filter_map(|it| it.get("value"));
        values
            .filter(|it| is_hidden_recipient(it))
            .map(str::to_owned)
            .collect()
    };
    let id = alert.id().unwrap_or_default().to_owned();
    let former = former.and_then(|it| {
        Some(it)
            .filter(|it| it.id() == Some(&id))
            .or(it.find_id(&id))
    });
    let (old, new) = (former.map(hidden).unwrap_or_default(), hidden(alert));
    if !new.iter().any(|it| it == MASK) {
        return Ok(());
    }
    // Further recipients may follow the masked ones.
    if new.len() < old.len() || new[old.len()..].iter().any(|it| it == MASK) {
        return Err(format!("a recipient of {id}"));
    }
    let is_hidden =
        |it: &&mut Element| it.is("recipient") && it.get("value").is_some_and(is_hidden_recipient);
    for (recipient, value) in alert.children_mut().filter(is_hidden).zip(&old) {
        if recipient.get("value") == Some(MASK) {
            recipient.set("value", value);
        }
    }
    Ok(())
}

/// Returns the value with this name, if it is unambiguous.
fn unique_value<'e>(element: &'e Element, name: &str) -> Option<&'e str> {
    let mut found = Vec::new();
    collect_values(element, name, &mut found);
    found.dedup();
    match found.as_slice() {
        [value] => Some(value),
        _ => None,
    }
}

fn collect_values<'e>(element: &'e Element, name: &str, found: &mut Vec<&'e str>) {
    if element.get("name") == Some(name) {
        found.extend(element.get("value"));
    }
    for child in element.children() {
        collect_values(child, name, found);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse, write};

    fn read(text: &str) -> Element {
        parse(text, &Limits::CIB).expect("XML")
    }

    const FENCE: &str = "<primitive id=\"f\"><instance_attributes id=\"f-i\">\
        <nvpair id=\"f-1\" name=\"ip\" value=\"192.0.2.1\"/><nvpair id=\"f-2\" name=\"passwd\" value=\"hunter2\"/>\
        <nvpair id=\"f-3\" name=\"snmp_priv_password\" value=\"lrm://\"/></instance_attributes></primitive>";

    #[test]
    fn mask_and_unmask_round_trip() {
        let fence = read(FENCE);
        let mut secrets = SecretMasker::default();
        assert!(secrets.is_secret("auth_pass") && !secrets.is_secret("passive"));
        let masked = secrets.masked(&fence);
        let text = write::compact(&masked);
        assert!(
            !text.contains("hunter2") && text.contains("192.0.2.1"),
            "{text}"
        );
        assert!(text.contains("lrm://"), "{text}");
        secrets.add_pattern("i*").expect("a pattern");
        let text = write::compact(&secrets.masked(&fence));
        assert!(!text.contains("192.0.2.1"), "{text}");
        assert!(secrets.add_pattern("[").is_err());
        let mut restored = masked;
        unmask(&mut restored, Some(&fence)).expect("the original values are known");
        assert_eq!(restored, fence);
    }

    #[test]
    fn keys_and_private_parameters_are_secret() {
        let cib = read("<cib><status><lrm_rsc_op op-secure-params=' pin user '/></status></cib>");
        let secrets = SecretMasker::for_cib(&cib);
        for name in [
            "pin",
            "api_key",
            "apikey",
            "access-key",
            "test_pass",
            "ipmi_password",
        ] {
            assert_eq!(secrets.shown(name, "1234"), MASK, "{name}");
        }
        for name in [
            "user",
            "keyfile",
            "bypass",
            "ping",
            "proxy_pass",
            "private_key",
            "api_key_file",
            "passphrase_file",
        ] {
            assert_eq!(secrets.shown(name, "1234"), "1234", "{name}");
        }
    }

    #[test]
    fn secrets_are_recognized_by_content() {
        for value in [
            "username=u,password=HIDE,vers=3",
            "user=u%HIDE,ro",
            "ro,pass=HIDE",
            "host=db password='HIDE' port=1",
            "Server=db;Pwd=HIDE;",
            "postgres://u:HIDE@db/x",
            "https://example.com/?a=1&access_token=HIDE",
            "--port 1 --requirepass HIDE",
            "--db-password=HIDE",
            "Authorization: HIDE",
            "X-Auth-Token: HIDE",
            r#"{"api_key": "HIDE"}"#,
        ] {
            let found: Vec<_> = embedded_secrets(value).map(|it| &value[it]).collect();
            assert_eq!(found.concat().trim_matches(['"', '\'']), "HIDE", "{value}");
            assert_eq!(SecretMasker::default().shown("options", value), MASK);
        }
        for value in [
            "rw,noatime,bypass=1",
            "credentials=/etc/cifs",
            "--password-file /etc/pw",
            "http://localhost:8080/health",
            "ssh://root@host",
            "2001:db8::1",
        ] {
            assert_eq!(SecretMasker::default().shown("options", value), value);
        }
    }

    #[test]
    fn values_are_masked_in_free_text() {
        let secrets = ["abc", "abcdef", "first\nsecond", "x"].map(str::to_owned);
        let masked = mask_values("x: abcdef, abc, first", &secrets);
        assert_eq!(masked, "x: ******, ******, ******");
    }

    #[test]
    fn secrets_in_patches_are_masked() {
        let old = read(FENCE);
        let mut new = old.clone();
        let set = new
            .child_mut("instance_attributes")
            .expect("the set exists");
        set.nodes_mut().remove(1);
        set.push(read(
            "<nvpair id=\"f-2\" name=\"passwd\" value=\"correct-horse\"/>",
        ));
        set.push(read(
            "<nvpair id=\"f-4\" name=\"auth_token\" value=\"battery\"/>",
        ));
        let whole = |primitive: Element| Element::new("cib").with_child(primitive);
        let patch = crate::cib::patch::diff(&whole(old), &whole(new)).to_element();
        let (unmasked, masked) = (
            write::compact(&patch),
            write::compact(&SecretMasker::default().masked(&patch)),
        );
        for secret in ["correct-horse", "battery"] {
            assert!(unmasked.contains(secret), "{unmasked}");
            assert!(!masked.contains(secret), "{masked}");
        }
    }

    #[test]
    fn mask_without_previous_value_is_rejected_by_name() {
        let mut new = SecretMasker::default().masked(&read(FENCE));
        assert_eq!(unmask(&mut new, None), Err("passwd".to_owned()));
        let other = read("<primitive id=\"f\"/>");
        assert_eq!(unmask(&mut new, Some(&other)), Err("passwd".to_owned()));
    }
}
