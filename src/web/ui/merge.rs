//! Three-way merge of configuration texts, statement by statement. Pure.

use indexmap::IndexMap;

/// The result of a merge.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct MergeResult {
    /// The merged text. In a conflict, `mine` wins.
    pub(super) text: String,
    /// The conflicting statements, identified by their first words.
    pub(super) conflicts: Vec<String>,
}

/// Applies the changes from `base` to `mine` on top of `theirs`.
pub(super) fn three_way_merge(base: &str, mine: &str, theirs: &str) -> MergeResult {
    let [base, mine, theirs] = [base, mine, theirs].map(split_statements);
    let (mut out, mut conflicts) = (IndexMap::new(), Vec::new());
    for (key, theirs) in &theirs {
        let (before, mine) = (base.get(key), mine.get(key));
        let chosen = match mine {
            Some(mine) if Some(mine) == before || mine == theirs => theirs,
            Some(mine) => {
                if Some(theirs) != before {
                    conflicts.push(key.clone());
                }
                mine
            }
            // Deleted in mine and unchanged in theirs.
            None if before == Some(theirs) => continue,
            None => {
                if before.is_some() {
                    conflicts.push(key.clone());
                }
                theirs
            }
        };
        out.insert(key.clone(), chosen.clone());
    }
    let mut position = 0;
    for (key, text) in &mine {
        if let Some(at) = out.get_index_of(key) {
            position = at + 1;
            continue;
        }
        let before = base.get(key);
        // Deleted in theirs and unchanged in mine.
        if before == Some(text) {
            continue;
        }
        if before.is_some() {
            conflicts.push(key.clone());
        }
        out.shift_insert(position, key.clone(), text.clone());
        position += 1;
    }
    MergeResult {
        text: out.into_values().collect(),
        conflicts,
    }
}

/// Splits a text into statements, each including its continuation lines. A statement's key is its
/// first two words: the kind and the name.
fn split_statements(text: &str) -> IndexMap<String, String> {
    let mut all: IndexMap<String, String> = IndexMap::new();
    let mut is_continuation = false;
    for line in text.lines() {
        if !is_continuation && line.trim().is_empty() {
            continue;
        }
        let append_line = |text: &mut String| {
            text.push_str(line);
            text.push('\n');
        };
        if is_continuation && let Some((_, last)) = all.last_mut() {
            append_line(last);
        } else {
            let words: Vec<&str> = line.split_whitespace().take(2).collect();
            append_line(all.entry(words.join(" ")).or_default());
        }
        is_continuation = line.ends_with('\\');
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: &str =
        "node 1: h1\nprimitive a Dummy \\\n\tparams x=1\nprimitive b Dummy\nprimitive c Dummy\n";

    #[test]
    fn merge_contains_both_changes() {
        let mine = BASE.replace("x=1", "x=2") + "primitive mine Dummy\n";
        let theirs = BASE.replace("primitive b Dummy\n", "primitive theirs Dummy\n");
        let merged = three_way_merge(BASE, &mine, &theirs);
        assert_eq!(
            merged.text,
            "node 1: h1\nprimitive a Dummy \\\n\tparams x=2\nprimitive theirs Dummy\nprimitive c Dummy\nprimitive mine Dummy\n"
        );
        assert!(merged.conflicts.is_empty(), "{merged:?}");
    }

    #[test]
    fn conflict_is_reported_and_mine_wins() {
        let (mine, theirs) = (BASE.replace("x=1", "x=2"), BASE.replace("x=1", "x=3"));
        let merged = three_way_merge(BASE, &mine, &theirs);
        assert_eq!(merged.text, mine);
        assert_eq!(merged.conflicts, ["primitive a"]);
    }

    #[test]
    fn statement_deleted_on_one_side_and_changed_on_the_other_is_kept() {
        let (without, changed) = (
            BASE.replace("primitive c Dummy\n", ""),
            BASE.replace("c Dummy", "c Stateful"),
        );
        for (mine, theirs) in [(&without, &changed), (&changed, &without)] {
            let merged = three_way_merge(BASE, mine, theirs);
            assert!(merged.text.contains("c Stateful"), "{merged:?}");
            assert_eq!(merged.conflicts, ["primitive c"]);
        }
        let same = three_way_merge(BASE, &without, &without);
        assert_eq!((same.text, same.conflicts), (without, Vec::new()));
    }
}
