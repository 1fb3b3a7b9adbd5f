//! Completion inside a configuration text being edited. Objects defined in the text count as
//! configured.

use crate::{
    cib::Cib,
    language::{KEYWORDS, statements},
};

use super::{Candidate, Names, arguments, matching, names_in};

/// The statement keywords and their descriptions. A test in the CLI checks that they match the crm
/// shell's help texts.
const STATEMENTS: [(&str, &str); 21] = [
    ("primitive", "Add a resource"),
    ("rsc_template", "Add a template for primitives"),
    ("group", "Add a group: members start in order, on one node"),
    ("clone", "Add a clone: a resource on several nodes"),
    ("ms", "Add a promotable clone, in crmsh's older form"),
    ("bundle", "Add a bundle: a container on several nodes"),
    (
        "location",
        "Add a location constraint: where a resource may, must or must not run",
    ),
    (
        "colocation",
        "Add a colocation constraint: which resources run together or apart",
    ),
    (
        "order",
        "Add an ordering constraint: which resource starts first",
    ),
    ("rsc_ticket", "Make resources depend on a ticket"),
    ("property", "Set or delete cluster options"),
    ("rsc_defaults", "Set or delete resource defaults"),
    ("op_defaults", "Set or delete operation defaults"),
    ("node", "Add a node or set its attributes"),
    (
        "fencing_topology",
        "Define which devices fence each node, and in which order",
    ),
    ("tag", "Add a tag: a named set of objects"),
    (
        "role",
        "Define an ACL role: what its users may read and write",
    ),
    ("acl_target", "Assign roles to a user"),
    ("acl_group", "Assign roles to a group of users"),
    (
        "alert",
        "Add an alert: a program that the cluster runs on events",
    ),
    ("xml", "Add or replace an object given as XML"),
];

/// The completions at a position in a text.
#[derive(Debug, PartialEq, Eq)]
pub struct Offer {
    /// Start offset of the word being completed.
    pub from: usize,
    /// The candidates.
    pub words: Vec<Candidate>,
}

/// Returns the completions at offset `at` in a text of `crm configure` statements.
pub fn complete_in_text(cib: &Cib, text: &str, at: usize) -> Offer {
    let typed = &text[..at];
    let statement = last_statement_start(typed);
    let from = typed.trim_end_matches(|c: char| !c.is_whitespace()).len();
    let prefix = &typed[from..];
    let empty = Offer {
        from,
        words: Vec::new(),
    };
    // Offer nothing inside quotes or comments.
    let Ok(before) = statements(&typed[statement..from]) else {
        return empty;
    };
    if typed[statement..].trim_start().starts_with('#') {
        return empty;
    }
    let before = before.last().map(|it| it.words.as_slice());
    let before: Vec<&str> = before
        .unwrap_or_default()
        .iter()
        .map(|word| word.text.as_str())
        .collect();
    let mut names = names_in(cib);
    names.learn(text, at);
    let candidates = match before.as_slice() {
        [] => STATEMENTS
            .map(|(keyword, help)| Candidate::with(keyword, help))
            .into(),
        ["master", given @ ..] => arguments(&names, "ms", given, prefix),
        ["collocation", given @ ..] => arguments(&names, "colocation", given, prefix),
        [keyword, given @ ..] if KEYWORDS.contains(keyword) => {
            arguments(&names, keyword, given, prefix)
        }
        _ => return empty,
    };
    Offer {
        from,
        words: matching(candidates, prefix),
    }
}

/// Returns the start offset of the last statement; a backslash joins lines.
fn last_statement_start(text: &str) -> usize {
    let mut ends = text.rmatch_indices('\n').map(|(at, _)| at);
    let end = ends.find(|at| {
        !text[..*at]
            .trim_end_matches([' ', '\t', '\r'])
            .ends_with('\\')
    });
    end.map_or(0, |at| at + 1)
}

impl Names {
    /// Adds the names that the text defines, except the word being typed.
    fn learn(&mut self, text: &str, at: usize) {
        let mut start = 0;
        for line in text.split_inclusive('\n') {
            let here = start..=start + line.len();
            start += line.len();
            let mut words = line.split_whitespace();
            let (Some(keyword), Some(name)) = (words.next(), words.next()) else {
                continue;
            };
            let unfinished = here.contains(&at) && words.next().is_none();
            if unfinished || !KEYWORDS.contains(&keyword) || name.contains(['=', '"']) {
                continue;
            }
            match keyword {
                "property" | "rsc_defaults" | "op_defaults" | "fencing_topology" | "xml" => {
                    continue;
                }
                "node" => self.nodes.push(name.to_owned()),
                "primitive" | "group" | "clone" | "ms" | "bundle" => {
                    self.resources.push(name.to_owned());
                }
                _ => {}
            }
            self.all.push(name.to_owned());
        }
        for names in [&mut self.all, &mut self.nodes, &mut self.resources] {
            names.sort();
            names.dedup();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn complete(text: &str) -> (usize, Vec<String>) {
        let cib = "<cib><configuration><nodes><node id='1' uname='host1'/></nodes><resources><primitive id='vip'/></resources></configuration></cib>";
        let cib = Cib::new(parse(cib, &Limits::CIB).expect("well-formed"));
        let at = text.find('|').expect("text has a cursor marker");
        let offer = complete_in_text(&cib, &text.replace('|', ""), at);
        let words = offer.words.into_iter().map(|it| it.text).collect();
        (offer.from, words)
    }

    #[test]
    fn completes_names_defined_in_the_text() {
        let words = |text: &str| complete(text).1;
        assert_eq!(words("prim|"), ["primitive"]);
        assert_eq!(words("com|"), [""; 0], "shell commands are not offered");
        let text = "primitive web systemd:nginx\ngroup all vip w|\nprimitive wait a:b";
        assert_eq!(complete(text), (42, vec!["wait".into(), "web".into()]));
        assert_eq!(
            words("primitive a systemd:b \\\n  meta \\\n  target-role=P|"),
            ["target-role=Promoted"]
        );
        assert_eq!(words("# primi|"), [""; 0]);
        assert_eq!(words("primitive a systemd:b params x=\"a me|"), [""; 0]);
        assert_eq!(
            words("property no-quorum-policy=fr|"),
            ["no-quorum-policy=freeze"]
        );
        assert_eq!(words("location l vip 100: h|"), ["host1"]);
    }
}
