//! Shrinks a sequence that shows a difference.

use super::sequence::Sequence;

/// Removes steps and parts of the configuration for as long as `still_fails` holds, calling it at
/// most `tries` times. The last step, which shows the difference, is kept.
pub(super) fn shrink(
    mut sequence: Sequence,
    mut tries: usize,
    mut still_fails: impl FnMut(&Sequence) -> bool,
) -> Sequence {
    type Length = fn(&Sequence) -> usize;
    type Remove = fn(&mut Sequence, std::ops::Range<usize>);
    // Constraints go before resources, because a CIB with a dangling reference is rejected.
    let lists: [(Length, Remove); 4] = [
        (
            |it| it.steps.len().saturating_sub(1),
            |it, range| drop(it.steps.drain(range)),
        ),
        (
            |it| it.configuration.constraints.len(),
            |it, range| drop(it.configuration.constraints.drain(range)),
        ),
        (
            |it| it.configuration.resources.len(),
            |it, range| drop(it.configuration.resources.drain(range)),
        ),
        (
            |it| it.configuration.defaults.len(),
            |it, range| drop(it.configuration.defaults.drain(range)),
        ),
    ];
    for (length, remove) in lists {
        let mut chunk = length(&sequence);
        while chunk > 0 {
            let mut start = 0;
            while start < length(&sequence) && tries > 0 {
                tries -= 1;
                let mut smaller = sequence.clone();
                remove(&mut smaller, start..length(&sequence).min(start + chunk));
                match still_fails(&smaller) {
                    true => sequence = smaller,
                    false => start += chunk,
                }
            }
            chunk /= 2;
        }
    }
    sequence
}

/// Checks that shrinking finds the only two steps and the one resource that a failure needs.
pub(super) fn check() {
    let sequence = super::generate::generate(1, 20);
    let text = |it: &Sequence| it.steps.iter().map(ToString::to_string).collect::<Vec<_>>();
    let needed = [text(&sequence)[7].clone(), text(&sequence)[19].clone()];
    let resource = sequence.configuration.resources[1].clone();
    let small = shrink(sequence, 100, |it| {
        text(it).contains(&needed[0]) && it.configuration.resources.contains(&resource)
    });
    assert_eq!(text(&small), needed);
    assert_eq!(small.configuration.resources, [resource]);
    assert!(small.configuration.constraints.is_empty());
}
