//! Selects the cells to run: a pairwise-covering list, and the gate's sample of it.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use crate::cell::{Cell, Topology};
use crate::known;

/// Number of cells that are compared for each uncovered pair.
const CANDIDATES: usize = 40;
/// Number of cells in the gate.
const SAMPLE_SIZE: usize = 3;

/// Two values on different axes, each as the number that [`Numbering`] gives it.
type Pair = (usize, usize);

/// Numbers the values of all axes.
#[derive(Default)]
struct Numbering(BTreeMap<(usize, &'static str), usize>);

impl Numbering {
    fn pairs(&mut self, cell: &Cell) -> Vec<Pair> {
        let number = |value| {
            let next = self.0.len();
            *self.0.entry(value).or_insert(next)
        };
        let numbers: Vec<usize> = cell.values().into_iter().enumerate().map(number).collect();
        let mut pairs = Vec::new();
        for (at, &first) in numbers.iter().enumerate() {
            pairs.extend(numbers[at + 1..].iter().map(|&second| (first, second)));
        }
        pairs
    }
}

fn is_two(cell: &Cell) -> bool {
    cell.topology == Topology::Two
}

/// Returns cells that contain every pair of values that any meaningful cell contains. At least a
/// third of them have two nodes. The order is random, so a prefix is a fair sample.
pub(crate) fn covering(seed: u64) -> Vec<Cell> {
    let mut rng = StdRng::seed_from_u64(seed);
    let cells = Cell::all();
    let mut numbering = Numbering::default();
    let pairs: Vec<Vec<Pair>> = cells.iter().map(|it| numbering.pairs(it)).collect();
    let mut cells_by_pair: BTreeMap<Pair, Vec<usize>> = BTreeMap::new();
    for (index, pairs) in pairs.iter().enumerate() {
        for pair in pairs {
            cells_by_pair.entry(*pair).or_default().push(index);
        }
    }
    // Rare pairs come first, because their cells also cover the common ones.
    let mut open: Vec<_> = cells_by_pair.into_iter().collect();
    open.sort_by_key(|(_, holders)| holders.len());
    let (mut covered, mut chosen) = (BTreeSet::new(), Vec::new());
    let lacks_two =
        |chosen: &[Cell]| chosen.iter().filter(|it| is_two(it)).count() * 3 < chosen.len();
    for (pair, holders) in open {
        if covered.contains(&pair) {
            continue;
        }
        let wants_two = lacks_two(&chosen);
        let candidates = (0..CANDIDATES).map(|_| holders[rng.random_range(0..holders.len())]);
        let best = candidates.max_by_key(|&index| {
            let gain = pairs[index].iter().filter(|it| !covered.contains(*it));
            (is_two(&cells[index]) == wants_two, gain.count())
        });
        let best = best.unwrap();
        covered.extend(pairs[best].iter().copied());
        chosen.push(cells[best]);
    }
    while lacks_two(&chosen) {
        let cell = cells[rng.random_range(0..cells.len())];
        if is_two(&cell) && !chosen.contains(&cell) {
            chosen.push(cell);
        }
    }
    chosen.shuffle(&mut rng);
    chosen
}

/// Returns the gate's cells: the first ones with few hosts and no known fault.
pub(crate) fn sample(cells: Vec<Cell>) -> Vec<Cell> {
    let fits = |cell: &Cell| cell.hosts() <= 3 && known::faults_of(cell).is_empty();
    cells.into_iter().filter(fits).take(SAMPLE_SIZE).collect()
}

/// Panics unless `cells` has the properties that [`covering`] promises.
pub(crate) fn check(cells: &[Cell]) {
    let mut numbering = Numbering::default();
    let mut pairs_of = |cells: &[Cell]| -> BTreeSet<Pair> {
        cells.iter().flat_map(|it| numbering.pairs(it)).collect()
    };
    assert!(
        pairs_of(cells) == pairs_of(&Cell::all()),
        "a pair is missing"
    );
    let two = cells.iter().filter(|it| is_two(it)).count();
    assert!(two * 3 >= cells.len(), "{two} cells have two nodes");
    let names: BTreeSet<String> = cells.iter().map(Cell::to_string).collect();
    assert_eq!(names.len(), cells.len(), "a name is not unique");
    assert_eq!(Cell::parse(&cells[0].to_string()), Some(cells[0]));
}
