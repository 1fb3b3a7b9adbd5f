//! Fault scenarios: the sequences that the matrix does not generate, such as a loss in the middle
//! of an action. See "Fault scenarios" in docs/reference/test-methods.md.
//!
//! A family is a function, and each row of its table is a scenario, named
//! `scenario::FAMILY.ARGUMENT...`. host1 leads, and the service is on host2 unless an argument says
//! otherwise.

use std::collections::BTreeSet;
use std::fmt::Debug;

/// Lists scenarios: each family, and the arguments with which it is called.
macro_rules! table {
    ($($family:ident: $(($($argument:expr),*))+;)+) => {
        vec![$($(super::Scenario::new(
            stringify!($family),
            &[$(&$argument),*],
            || $family($($argument),*),
        ),)+)+]
    };
}

mod cluster;
mod faults;
mod fencing;
mod losses;
mod operator;
mod restarts;
mod two_nodes;

pub(crate) const PREFIX: &str = "scenario::";

pub(crate) struct Scenario {
    pub(crate) name: String,
    /// Panics if the scenario fails.
    pub(crate) run: fn(),
}

impl Scenario {
    fn new(family: &str, arguments: &[&dyn Debug], run: fn()) -> Self {
        let mut name = format!("{PREFIX}{}", family.replace('_', "-"));
        for argument in arguments {
            name = format!("{name}.{}", label(&format!("{argument:?}")));
        }
        Self { name, run }
    }
}

/// Turns `BriefCut` into `brief-cut`, and `["a", "b"]` into `a+b`.
fn label(debug: &str) -> String {
    let (mut label, mut previous) = (String::new(), ' ');
    for letter in debug.chars() {
        match letter {
            '"' | '[' | ']' | ' ' => {}
            ',' => label.push('+'),
            'A'..='Z' if previous.is_lowercase() => label.extend(['-', letter]),
            _ => label.push(letter),
        }
        previous = letter;
    }
    label.to_lowercase()
}

pub(crate) fn all() -> Vec<Scenario> {
    let subjects = [
        losses::scenarios(),
        operator::scenarios(),
        fencing::scenarios(),
        two_nodes::scenarios(),
        restarts::scenarios(),
    ];
    subjects.into_iter().flatten().collect()
}

/// Panics if two scenarios have the same name, of which only one would run.
pub(crate) fn check() {
    let mut names = BTreeSet::new();
    for Scenario { name, .. } in all() {
        assert!(names.insert(name.clone()), "{name} is listed twice");
    }
}
