//! Completion inside a configuration text being edited. Objects defined in the text count as
//! configured.

use crate::{
    cib::Cib,
    language::{KEYWORDS, statements},
};

use super::{Candidate, EVERYWHERE, Names, Words, names_in};

/// The completions at a position in a text.
#[derive(Debug, PartialEq, Eq)]
pub struct Offer {
    /// Start offset of the word being completed.
    pub from: usize,
    /// The candidates.
    pub words: Vec<Candidate>,
}

/// Returns the completions at offset `at` in a text of `crm configure` statements.
pub fn in_text(cib: &Cib, text: &str, at: usize) -> Offer {
    let written = &text[..at];
    let statement = begin(written);
    let from = written.trim_end_matches(|c: char| !c.is_whitespace()).len();
    let begun = &written[from..];
    let nothing = Offer {
        from,
        words: Vec::new(),
    };
    // Offer nothing inside quotes or comments.
    let Ok(before) = statements(&written[statement..from]) else {
        return nothing;
    };
    if written[statement..].trim_start().starts_with('#') {
        return nothing;
    }
    let before = before.last().map(|it| it.words.as_slice());
    let before: Vec<&str> = before
        .unwrap_or_default()
        .iter()
        .map(|word| word.text.as_str())
        .collect();
    let mut names = names_in(cib);
    names.learn(text, at);
    let mut words = Words::new(Some("configure"), names).fitting(&before, begun);
    if before.is_empty() {
        let is_statement = |word: &Candidate| KEYWORDS.contains(&word.text.as_str());
        words.retain(|word| is_statement(word) && !EVERYWHERE.contains(&word.text.as_str()));
    }
    Offer { from, words }
}

/// Returns the start offset of the last statement; a backslash joins lines.
fn begin(text: &str) -> usize {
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

    fn offered(text: &str) -> (usize, Vec<String>) {
        let cib = "<cib><configuration><nodes><node id='1' uname='host1'/></nodes><resources><primitive id='vip'/></resources></configuration></cib>";
        let cib = Cib::new(parse(cib, &Limits::CIB).expect("well-formed"));
        let at = text.find('|').expect("a place");
        let offer = in_text(&cib, &text.replace('|', ""), at);
        let words = offer.words.into_iter().map(|it| it.text).collect();
        (offer.from, words)
    }

    #[test]
    fn completes_names_defined_in_the_text() {
        let words = |text: &str| offered(text).1;
        assert_eq!(words("prim|"), ["primitive"]);
        assert_eq!(words("com|"), [""; 0], "no statement of a text");
        let text = "primitive web systemd:nginx\ngroup all vip w|\nprimitive wait a:b";
        assert_eq!(offered(text), (42, vec!["wait".into(), "web".into()]));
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
