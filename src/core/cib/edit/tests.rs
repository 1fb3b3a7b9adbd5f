use super::*;
use crate::cib::{self, Cib, Error, Origin};
use crate::language::{Document, parse_all};

const BASE: &str =
    "primitive a ocf:x:A params password=one port=1 op monitor interval=10s timeout=20s
primitive b ocf:x:A
primitive c ocf:x:A
group g b c
";

fn load(base: &Element, text: &str) -> Element {
    let mut document = Document::new(base.clone());
    document.replace_all(parse_all(text).unwrap()).unwrap();
    document.configuration().clone()
}

/// Returns the merged configuration and its conflicts as text.
fn merge(base: &str, mine: &str, theirs: &str, resolution: Resolution) -> (String, String) {
    let base = load(Cib::empty().configuration().unwrap(), base);
    let (result, current) = (load(&base, mine), load(&base, theirs));
    let merged = ConfigEdit { base, result }.merge(&current, resolution);
    let cib = Cib::new(with_configuration(
        Cib::empty().root(),
        merged.configuration.clone(),
    ));
    assert_eq!(cib::schema::check(&cib), []);
    let conflicts: Vec<String> = merged.conflicts.iter().map(Conflict::to_string).collect();
    (
        Document::new(merged.configuration).show(|_, _| true),
        conflicts.join("\n"),
    )
}

#[test]
fn changes_of_different_fields_both_apply() {
    let edits = [
        ("password=one", "password=two"),
        ("port=1", "port=2"),
        ("interval=10s", "interval=30s"),
        ("timeout=20s", "timeout=40s"),
        ("primitive b ocf:x:A", "primitive b ocf:x:A meta priority=1"),
        (
            "primitive b ocf:x:A",
            "primitive b ocf:x:A meta is-managed=false",
        ),
        ("g b c", "g c b"),
        ("group g", "property batch-limit=3\ngroup g"),
        ("group g", "property migration-limit=4\ngroup g"),
        ("group g", "clone k a\ngroup g"),
    ];
    for (at, mine) in edits.iter().enumerate() {
        for theirs in &edits[at + 1..] {
            let [one, other] = [mine, theirs].map(|it| BASE.replace(it.0, it.1));
            for (one, other) in [(&one, &other), (&other, &one)] {
                let (text, conflicts) = merge(BASE, one, other, Resolution::Keep);
                assert_eq!(conflicts, "", "{mine:?} {theirs:?}");
                for (_, new) in [mine, theirs] {
                    let line = new.lines().next().unwrap();
                    let part = line
                        .rsplit(' ')
                        .next()
                        .filter(|it| it.contains('='))
                        .unwrap_or(line);
                    assert!(text.contains(part), "{mine:?} {theirs:?}: {text}");
                }
            }
        }
    }
}

#[test]
fn both_new_members_join_a_group() {
    let with = |id: &str| BASE.replace("g b c", &format!("g b c {id}\nprimitive {id} ocf:x:A"));
    let (text, conflicts) = merge(BASE, &with("d"), &with("e"), Resolution::Keep);
    assert!(
        text.contains("group g b c e d") && conflicts.is_empty(),
        "{text}"
    );
}

#[test]
fn a_conflict_names_the_field_and_no_value() {
    let [mine, theirs] = ["mine", "theirs"].map(|it| BASE.replace("one", it));
    for (resolution, winner) in [
        (Resolution::Keep, "theirs"),
        (Resolution::Overwrite, "mine"),
    ] {
        let (text, conflicts) = merge(BASE, &mine, &theirs, resolution);
        assert!(text.contains(&format!("password={winner}")), "{text}");
        assert!(
            conflicts.starts_with("another change has set password of a; "),
            "{conflicts}"
        );
        assert!(!conflicts.contains(winner));
    }
}

#[test]
fn an_undo_keeps_or_deletes_what_depends_on_it() {
    let added = format!("{BASE}primitive new ocf:x:A\norder own a new\nprimitive spare ocf:x:A\n");
    let later = format!("{added}primitive other ocf:x:A\ncolocation with inf: other new\n");
    let (text, conflicts) = merge(&added, BASE, &later, Resolution::Keep);
    assert_eq!(
        conflicts,
        "another change has made with depend on new; new stays"
    );
    for kept in [
        "primitive new",
        "order own",
        "primitive other",
        "colocation with",
    ] {
        assert!(text.contains(kept), "{text}");
    }
    assert!(!text.contains("spare"), "{text}");
    let (text, conflicts) = merge(&added, BASE, &later, Resolution::Delete);
    assert!(
        text.contains("primitive other") && !text.contains("new"),
        "{text}"
    );
    assert!(
        conflicts.contains("made with depend on new; this deletes new"),
        "{conflicts}"
    );
}

#[test]
fn an_edit_of_a_deleted_object_is_a_conflict() {
    let without = BASE.split_once('\n').unwrap().1;
    for mine in [
        BASE.replace("port=1", "port=2"),
        format!("{BASE}order o a g"),
    ] {
        let (text, conflicts) = merge(BASE, &mine, without, Resolution::Overwrite);
        assert_eq!(
            conflicts,
            "another change has deleted a; this creates it again"
        );
        assert!(text.contains("password=one"), "{text}");
        let (text, _) = merge(BASE, &mine, without, Resolution::Keep);
        assert!(!text.contains(" a "), "{text}");
    }
}

#[test]
fn a_group_is_not_left_empty() {
    let [mine, theirs] = ["g b", "g c"].map(|it| BASE.replace("g b c", it));
    let (text, conflicts) = merge(BASE, &mine, &theirs, Resolution::Overwrite);
    assert!(
        text.contains("group g c") && conflicts.contains("c stays"),
        "{text}"
    );
}

#[test]
fn a_conditional_patch_needs_only_its_own_permission_and_version() {
    let text = format!(
        "{BASE}property enable-acl=true\nrole r read xpath:/cib write ref:a\nacl_target anna r"
    );
    let empty = Cib::empty();
    let old = with_configuration(empty.root(), load(empty.configuration().unwrap(), &text));
    let new = with_configuration(
        &old,
        load(&configuration_of(&old), &text.replace("port=1", "port=2")),
    );
    let origin = Origin {
        user: "anna".into(),
        ..Origin::default()
    };
    let command = conditional_patch(&old, &new).from(origin);
    let applied = cib::apply(&Cib::new(old.with("num_updates", "9")), &command);
    assert_eq!(applied.answer, Ok(None));
    assert_eq!(applied.cib.configuration(), new.child("configuration"));
    let again = cib::apply(&applied.cib, &command);
    assert!(matches!(again.answer, Err(Error::NoSuch(_))), "{again:?}");
}
