//! The faults that are known and not fixed, from `known-faults.txt`.

use regex::Regex;

use crate::cell::Cell;

/// An entry of the file.
pub(crate) struct KnownFault {
    cells: Regex,
    /// The names of the properties that may be violated.
    pub(crate) properties: Vec<String>,
    pub(crate) reason: String,
}

fn all() -> Vec<KnownFault> {
    let text = std::fs::read_to_string(crate::source("known-faults.txt")).unwrap();
    let lines = text
        .lines()
        .filter(|it| !it.is_empty() && !it.starts_with('#'));
    let parse = |line: &str| {
        let [property, cells, reason] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("known-faults.txt: expected PROPERTY CELLS REASON: {line}");
        };
        KnownFault {
            cells: Regex::new(cells).unwrap(),
            properties: property.split(',').map(str::to_owned).collect(),
            reason: reason.to_owned(),
        }
    };
    lines.map(parse).collect()
}

/// Returns the entries that apply to a cell.
pub(crate) fn faults_of(cell: &Cell) -> Vec<KnownFault> {
    let name = cell.to_string();
    let entries = all().into_iter();
    entries.filter(|it| it.cells.is_match(&name)).collect()
}

/// Panics if an entry applies to no cell.
pub(crate) fn check() {
    let names: Vec<String> = Cell::all().iter().map(Cell::to_string).collect();
    for entry in all() {
        let is_used = names.iter().any(|name| entry.cells.is_match(name));
        assert!(is_used, "no cell matches {}", entry.cells);
    }
}
