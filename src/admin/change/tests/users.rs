//! Several users edit, stage, commit and take changes back at random. Every value is a unique word, so the words of a
//! configuration tell what a commit has lost.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IteratorRandom as _};

use super::*;
use crate::cib::edit::{Resolution, configuration_of, with_configuration};
use crate::raft::HistoryEntry;
use crate::rpc::{AdminRequest, AdminResponse, ClusterStatus};
use crate::show::changes::text_of;

/// A cluster with a history.
struct Shared {
    cib: InMemoryCib,
    history: Vec<HistoryEntry>,
    user: usize,
}

impl Shared {
    fn record(&mut self) {
        let number = self.history.len() as u64 + 1;
        self.history.push(HistoryEntry {
            number,
            index: number,
            time_s: 0,
            node: String::new(),
            client: "crm".into(),
            user: self.user.to_string(),
            uid: None,
            comment: String::new(),
            version: String::new(),
            objects: Vec::new(),
            patch: None,
            configuration: Some(configuration(&self.cib).to_string().into()),
        });
    }
}

impl Access for Shared {
    fn cib(&mut self) -> Result<Cib, Failure> {
        self.cib.cib()
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        self.cib.write(command).inspect(|_| self.record())
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminResponse, Failure> {
        Ok(match request {
            AdminRequest::Log { .. } => AdminResponse::History(self.history.clone()),
            AdminRequest::Show { number } => {
                AdminResponse::History(vec![self.history[number as usize - 1].clone()])
            }
            AdminRequest::Status => AdminResponse::Status(Box::new(ClusterStatus {
                quorate: true,
                ..ClusterStatus::default()
            })),
            other => return self.cib.ask(other),
        })
    }

    fn live(&self) -> bool {
        true
    }
}

/// Returns each word with the objects that contain it.
fn words(configuration: &Element) -> BTreeMap<String, Vec<String>> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let objects = configuration
        .children()
        .flat_map(Element::children)
        .flat_map(|it| {
            let members = it.children_named("primitive");
            std::iter::once(it).chain(members)
        });
    for object in objects {
        let values = object
            .descendants()
            .filter_map(|it| it.get("value").or(it.get("timeout")));
        for word in values
            .chain(object.id())
            .filter(|it| it.contains(char::is_numeric))
        {
            found
                .entry(word.to_owned())
                .or_default()
                .extend(object.id().map(str::to_owned));
        }
    }
    found
}

fn only_in(one: &Element, other: &Element) -> BTreeSet<String> {
    let other = words(other);
    words(one)
        .into_keys()
        .filter(|it| !other.contains_key(it))
        .collect()
}

/// Returns an edit of the configuration that a user sees, as the editor or a form makes it.
fn random_edit(seen: &Element, serial: usize, random: &mut StdRng) -> ChangeRequest {
    let text = text_of(seen);
    let resources = seen
        .child("resources")
        .unwrap()
        .descendants()
        .filter(|it| it.is("primitive"));
    let ids = resources
        .filter_map(Element::id)
        .filter(|it| it.starts_with('r'));
    let id = ids.choose(random).unwrap_or("vip").to_owned();
    let value = words(seen)
        .into_keys()
        .filter(|it| it.starts_with('w') || it.ends_with('s'))
        .choose(random);
    let in_object = |old: &str, new: &str| {
        let (head, tail) = text.split_at(text.find(&format!("primitive {id} ")).unwrap());
        format!("{head}{}", tail.replacen(old, new, 1))
    };
    let text = match (random.random_range(0..10), value) {
        (0..3, Some(old)) if old.starts_with('w') => text.replace(&old, &format!("w{serial}")),
        (0..3, Some(old)) => text.replace(&format!("timeout={old}"), &format!("timeout={serial}s")),
        (3, _) => in_object("******", &format!("p{serial}")),
        (4, _) => in_object("interval=", "interval=1"),
        (5, _) => format!("{text}location l{serial} {id} 5: n1\n"),
        (6, _) => format!(
            "{text}rsc_defaults note-{}=w{serial}\n",
            ["a", "b"][serial % 2]
        ),
        (7, _) if id != "vip" => return ChangeRequest::Delete { id },
        (8, _) => match text.lines().find(|it| it.starts_with("group")) {
            Some(line) if !line.contains(&id) => text.replace(line, &format!("{line} {id}")),
            Some(_) => text,
            None => format!("{text}group g{serial} {id}\n"),
        },
        _ => format!(
            "{text}primitive r{serial} ocf:systole:Dummy params fake=w{serial} passwd=p{serial} \
             op monitor interval=9 timeout={serial}s\n"
        ),
    };
    ChangeRequest::Text {
        text,
        language: None,
        how: LoadMode::Replace,
    }
}

/// A user's uncommitted work.
#[derive(Default)]
struct Draft {
    edits: Vec<ChangeRequest>,
    /// The words that the user has seen and removed, and those that the user has added.
    removed: BTreeSet<String>,
    added: BTreeSet<String>,
    preview: Option<Plan>,
}

/// Checks that a commit has only lost or brought back what its user meant, or was told of.
fn check(before: &Element, after: &Element, draft: &Draft, told: &str) {
    let objects = words(before);
    for lost in only_in(before, after).difference(&draft.removed) {
        let is_named = objects[lost].iter().any(|id| told.contains(id));
        assert!(
            is_named,
            "{lost} is lost; told {told:?}\n{}\n{}",
            text_of(before),
            text_of(after)
        );
    }
    assert!(
        only_in(after, before).is_subset(&draft.added) || !told.is_empty(),
        "{}\n{}",
        text_of(before),
        text_of(after)
    );
}

/// Returns the numbers of commits without and with a conflict.
fn play(seed: u64) -> [usize; 2] {
    let random = &mut StdRng::seed_from_u64(seed);
    let shared = &mut Shared {
        cib: cluster(),
        history: Vec::new(),
        user: 0,
    };
    shared.record();
    let mut drafts = Vec::from_iter((0..2 + seed % 2).map(|_| Draft::default()));
    let mut commits = [0, 0];
    for serial in 100..190 {
        shared.user = random.random_range(0..drafts.len());
        let (draft, before) = (&mut drafts[shared.user], configuration(&shared.cib));
        let staged = ChangeRequest::Batch(draft.edits.clone());
        let own = shared
            .history
            .iter()
            .rev()
            .take(8)
            .filter(|it| it.user == shared.user.to_string() && it.number > 1);
        match (
            random.random_range(0..8),
            own.map(|it| it.number).choose(random),
            &draft.preview,
        ) {
            (_, _, Some(preview)) => {
                let conflicts = preview
                    .guard_rails
                    .iter()
                    .filter(|it| it.kind == "conflict");
                let told: String = conflicts.map(|it| it.text.as_str()).collect();
                let options = CommitOptions {
                    shown: Some(preview.mark.clone()),
                    terms: crate::change::objections::Consent::REVIEWED.into(),
                    ..CommitOptions::default()
                };
                if commit(shared, &staged, &options).is_ok() {
                    let after = configuration(&shared.cib);
                    check(&before, &after, draft, &told);
                    let (kept, is_undo) = (
                        words(&after),
                        matches!(draft.edits[0], ChangeRequest::Undo { .. }),
                    );
                    let mut own = draft.added.difference(&draft.removed);
                    assert!(
                        is_undo || !told.is_empty() || own.all(|it| kept.contains_key(it)),
                        "{seed}: {}",
                        text_of(&after)
                    );
                    commits[usize::from(!told.is_empty())] += 1;
                    *draft = Draft::default();
                } else {
                    assert_eq!(configuration(&shared.cib), before);
                    draft.preview = plan(shared, &staged, &Default::default()).ok();
                }
            }
            (kind @ 0..2, Some(number), _) if draft.edits.is_empty() => {
                let inverse = reversal::inverse_of(shared, number).unwrap();
                draft.removed = only_in(&inverse.base, &inverse.result);
                draft.added = only_in(&inverse.result, &inverse.base);
                if kind == 0 {
                    draft.edits.push(ChangeRequest::Undo { number });
                    draft.preview = plan(shared, &draft.edits[0], &Default::default()).ok();
                    draft.edits.retain(|_| draft.preview.is_some());
                    continue;
                }
                // The confirmation timer, which nobody attends.
                let after = inverse.merge(&before, Resolution::Keep).configuration;
                check(&before, &after, &std::mem::take(draft), "");
                let old = shared.cib.0.root().clone();
                assert!(
                    crate::change::commit::write_if_unchanged(
                        shared,
                        &old,
                        &with_configuration(&old, after),
                        None
                    )
                    .unwrap()
                );
            }
            (0..5, ..) if !draft.edits.is_empty() => {
                draft.preview = plan(shared, &staged, &Default::default()).ok();
                if draft.preview.is_none() {
                    *draft = Draft::default();
                }
            }
            _ => {
                let current = shared.cib.0.clone();
                let Ok(seen) = staged.apply_to_copy(shared, current) else {
                    continue;
                };
                let base = configuration_of(seen.root());
                let edit = random_edit(&base, serial, random);
                let Ok(result) = edit.apply_to_copy(shared, seen) else {
                    continue;
                };
                let result = configuration_of(result.root());
                if draft.edits.is_empty() {
                    *draft = Draft::default();
                }
                draft.removed.extend(only_in(&base, &result));
                draft.added.extend(only_in(&result, &base));
                draft.edits.push(ChangeRequest::Based {
                    base,
                    change: Box::new(edit),
                });
            }
        }
    }
    commits
}

#[test]
fn no_value_disappears_unless_its_owner_or_a_confirming_user_removes_it() {
    let seeds = std::env::var("SYSTOLE_SEEDS").map_or(16, |it| it.parse().unwrap());
    let [plain, conflicting] = (0..seeds)
        .map(play)
        .fold([0, 0], |a, b| [a[0] + b[0], a[1] + b[1]]);
    println!("{plain} commits without a conflict, {conflicting} with one");
    assert!(plain > 100 && conflicting > 3, "{plain} {conflicting}");
}

#[test]
fn a_rollback_names_the_changes_of_several_users() {
    let shared = &mut Shared {
        cib: cluster(),
        history: Vec::new(),
        user: 0,
    };
    shared.record();
    for (user, id) in ["mine", "theirs"].into_iter().enumerate() {
        shared.user = user;
        let text = format!("primitive {id} ocf:systole:Dummy");
        commit(
            shared,
            &ChangeRequest::Text {
                text,
                language: None,
                how: LoadMode::Update,
            },
            &CommitOptions::default(),
        )
        .unwrap();
    }
    let rejected = commit(
        shared,
        &ChangeRequest::Rollback { number: 1 },
        &CommitOptions::default(),
    );
    assert!(
        into_failure(rejected.unwrap_err())
            .message
            .contains("takes back change 3: crm by 1")
    );
}
