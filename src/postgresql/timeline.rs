//! Timeline histories and the names of WAL segments. Pure.

use crate::record::Lsn;

/// Returns where the history of a later timeline leaves `timeline`, if it descends from it.
pub(crate) fn fork_point(history: &str, timeline: u32) -> Option<Lsn> {
    history.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        (words.next()?.parse() == Ok(timeline)).then_some(())?;
        parse_lsn(words.next()?)
    })
}

pub(crate) fn parse_lsn(text: &str) -> Option<Lsn> {
    let (high, low) = text.split_once('/')?;
    Some(u64::from_str_radix(high, 16).ok()? << 32 | u64::from_str_radix(low, 16).ok()?)
}

/// Whether a file of `pg_wal` is a segment that holds any of the log from `first` to `last`.
pub(crate) fn is_segment_between(
    name: &str,
    segment_bytes: u64,
    (first, last): (Lsn, Lsn),
) -> bool {
    let number = |digits: Option<&str>| u64::from_str_radix(digits?, 16).ok();
    let parts = number(name.get(8..16)).zip(number(name.get(16..24)));
    parts.is_some_and(|(high, low)| {
        let start = (high << 32) + low * segment_bytes;
        start <= last && start + segment_bytes > first
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fork_point_is_that_of_the_own_timeline() {
        let history =
            "1\t0/1500790\tno recovery target specified\n\n3\t1/A0\tno recovery target specified\n";
        assert_eq!(
            [1, 2, 3].map(|it| fork_point(history, it)),
            [Some(0x150_0790), None, Some(0x1_0000_00A0)]
        );
    }

    #[test]
    fn segments_are_selected_by_position() {
        let is_kept = |name| is_segment_between(name, 16 << 20, (0x1_0300_0060, 0x1_0400_0010));
        assert!(is_kept("000000020000000100000003") && is_kept("000000020000000100000004"));
        assert!(!is_kept("000000020000000100000002") && !is_kept("000000020000000100000005"));
        assert!(!is_kept("00000002.history"));
    }
}
