//! Unconfirmed configuration changes, which are rolled back unless confirmed in time. The pending
//! change is part of the replicated state, so the rollback happens even if the shell, node or
//! leader that started it is gone.
//!
//! `rollback` undoes it.

use serde::{Deserialize, Serialize};

use crate::cib::{self, Cib, Command, Op, Patch, Target};
use crate::xml::Element;

/// Allowed range of the confirmation timeout, in seconds.
pub(crate) const CONFIRM_TIMEOUT_RANGE_S: std::ops::RangeInclusive<u64> = 1..=7 * 86_400;

/// A change awaiting confirmation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct UnconfirmedChange {
    /// The number of the change in the history.
    pub number: u64,
    /// Unix time of the change, in seconds.
    pub since_s: i64,
    /// Unix time of the automatic rollback, in seconds.
    pub until_s: i64,
    /// The user who made the change.
    pub user: String,
    /// The node on which it was made.
    pub node: String,
    /// The user's comment.
    pub comment: String,
    /// `<configuration>` before the change.
    pub before: Element,
    /// `<configuration>` after the change.
    pub after: Element,
}

impl UnconfirmedChange {
    /// Returns the confirmation timeout in seconds. Both timestamps come from the originating
    /// node's clock.
    pub fn timeout_s(&self) -> i64 {
        self.until_s.saturating_sub(self.since_s)
    }

    /// Returns the commands by which the logs of earlier releases roll the change back. Each is tried
    /// only if the previous one fails.
    pub(crate) fn rollback_commands(&self, cib: &Cib) -> Vec<Command> {
        let with = |configuration: &Element| {
            let mut root = Element::new("cib");
            root.push(configuration.clone());
            root
        };
        let patch: Patch =
            cib::patch::diff(&with(&self.after), &with(&self.before)).without_versions();
        let reverse_patch = Command::new(Op::Patch, Target::Whole, Some(patch.to_element()));
        let mut whole = self.before.clone();
        if let Some(nodes) = cib.configuration().and_then(|now| now.child("nodes")) {
            *whole.child_or_new("nodes") = nodes.clone();
        }
        let target = Target::Section("configuration".into());
        vec![
            reverse_patch,
            Command::new(Op::Replace, target, Some(whole)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::super::dedup::Dedup;
    use super::super::snapshot::{restore, save};
    use super::super::state::{State, apply};
    use super::super::types::{ClientWrite, ClusterChange, Outcome};
    use super::*;
    use crate::cib::Origin;
    use crate::terms::Term;
    use uuid::Uuid;

    struct World {
        state: State,
        dedup: Dedup,
        seq: u64,
    }

    impl World {
        fn new() -> Self {
            let mut world = World {
                state: State::default(),
                dedup: Dedup::default(),
                seq: 0,
            };
            world.state.cib = Cib::empty();
            assert!(world.write(Command::create("resources", primitive("a"))));
            world
        }

        fn apply(&mut self, write: ClientWrite) -> Outcome {
            let (response, _) = apply(&mut self.state, &mut self.dedup, self.seq, Term(1), write);
            response.outcome
        }

        fn write(&mut self, command: Command) -> bool {
            self.seq += 1;
            let write = ClientWrite::cib(Uuid::nil(), self.seq, command);
            matches!(self.apply(write), Outcome::Done(_))
        }

        fn change(&mut self, change: ClusterChange) -> Outcome {
            self.seq += 1;
            self.apply(ClientWrite::cluster(Uuid::nil(), self.seq, change))
        }

        fn apply_unconfirmed(&mut self, command: Command, within_s: u64) -> Outcome {
            let command = Box::new(command.at(1000));
            self.change(ClusterChange::Try { command, within_s })
        }

        fn resolve(&mut self, number: u64, keep: bool) -> Outcome {
            let origin = Origin {
                client: "systole".into(),
                comment: "rolled back".into(),
                ..Origin::default()
            };
            self.change(ClusterChange::EndTrial {
                number,
                keep,
                origin,
                now_s: 2000,
            })
        }

        fn has(&self, id: &str) -> bool {
            self.state.cib.root().find_id(id).is_some()
        }
    }

    fn primitive(id: &str) -> Element {
        Element::new("primitive")
            .with("id", id)
            .with("class", "ocf")
            .with("provider", "systole")
            .with("type", "Dummy")
    }

    fn location(id: &str, rsc: &str) -> Command {
        let element = Element::new("rsc_location")
            .with("id", id)
            .with("rsc", rsc)
            .with("node", "n1")
            .with("score", "1");
        Command::create("constraints", element)
    }

    #[test]
    fn rollback_keeps_unrelated_changes() {
        let mut world = World::new();
        let outcome = world.apply_unconfirmed(Command::create("resources", primitive("b")), 60);
        assert_eq!(outcome, Outcome::Done(None));
        let trial = world
            .state
            .trial
            .clone()
            .expect("a change awaits confirmation");
        assert_eq!((trial.number, trial.until_s), (2, 1060));
        assert!(world.write(Command::create("resources", primitive("c"))));
        let second = world.apply_unconfirmed(Command::create("resources", primitive("d")), 60);
        assert!(
            second
                .message()
                .is_some_and(|why| why.contains("change 2 still awaits confirmation"))
        );

        // A snapshot carries the pending change to a node that was offline.
        let bytes = save(&world.state, &world.dedup);
        let (restored, _) = restore(&bytes).expect("our own snapshot");
        assert_eq!(restored.trial, world.state.trial);
        assert_eq!(restored.history, world.state.history);
        world.state = restored;

        assert!(
            world.resolve(1, false).message().is_some(),
            "another change"
        );
        assert!(world.has("b"));
        assert_eq!(world.resolve(2, false), Outcome::Done(None));
        assert!(world.has("a") && !world.has("b") && world.has("c"));
        assert_eq!(world.state.trial, None);
        let newest = world.state.history.get(4).expect("recorded");
        assert_eq!(newest.comment, "rolled back");
        assert_eq!(newest.objects[0].to_string(), "-b");
        assert!(
            world.resolve(2, false).message().is_some(),
            "the change is already resolved"
        );
    }

    #[test]
    fn replayed_rollback_drops_dependent_changes_but_keeps_new_nodes() {
        let mut world = World::new();
        world.apply_unconfirmed(Command::create("resources", primitive("b")), 60);
        assert!(world.write(location("l", "b")));
        let node = Element::new("node").with("id", "1").with("uname", "n1");
        assert!(world.write(Command::create("nodes", node)));
        assert_eq!(world.resolve(2, false), Outcome::Done(None));
        assert!(!world.has("b") && !world.has("l") && world.has("1"));
    }

    #[test]
    fn undo_keeps_what_a_later_change_depends_on_and_says_so() {
        let mut world = World::new();
        let both = ["b", "c"].map(|id| Command::create("resources", primitive(id)));
        world.apply_unconfirmed(Command::transaction(both.into()), 60);
        assert!(world.write(location("l", "b")));
        let merged = world.state.trial.as_ref().unwrap().undo(&world.state.cib);
        let has = |id| merged.configuration.find_id(id).is_some();
        assert!(has("b") && has("l") && !has("c"));
        let kept = merged.configuration.find_id("b").unwrap().to_string();
        assert!(
            kept.contains("rollback of change 2: another change has made l depend on b"),
            "{kept}"
        );
    }

    #[test]
    fn confirmed_change_stays_and_no_op_needs_no_confirmation() {
        let mut world = World::new();
        world.apply_unconfirmed(Command::create("resources", primitive("b")), 60);
        assert_eq!(world.resolve(2, true), Outcome::Done(None));
        assert!(world.has("b") && world.state.trial.is_none());
        let same = Command::modify("resources", primitive("b"));
        assert_eq!(world.apply_unconfirmed(same, 60), Outcome::Done(None));
        assert_eq!(world.state.trial, None);
        let long = world.apply_unconfirmed(Command::create("resources", primitive("c")), 1 << 40);
        assert!(long.message().is_some() && !world.has("c"));
    }
}
