//! `rise` and `fall`: how many equal results in a row change the state of a check.

/// The consecutive results after which a check counts as good, and as bad.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Thresholds {
    pub(crate) rise: u32,
    pub(crate) fall: u32,
}

/// The last result of a check, and how often it has occurred in a row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Streak {
    pub(crate) is_good: bool,
    /// It stops at the threshold, so that a steady check leaves the streak unchanged.
    pub(crate) count: u32,
}

impl Streak {
    /// Adds a result, and returns whether it has reached its threshold.
    pub(crate) fn record(&mut self, is_good: bool, Thresholds { rise, fall }: Thresholds) -> bool {
        let needed = if is_good { rise } else { fall };
        let before = if is_good == self.is_good {
            self.count
        } else {
            0
        };
        let count = before.saturating_add(1).min(needed);
        *self = Self { is_good, count };
        count == needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_result_restarts_the_count() {
        let (mut streak, thresholds) = (Streak::default(), Thresholds { rise: 2, fall: 3 });
        let results = "--+----+++".chars();
        let counted = results.map(|it| {
            if streak.record(it == '+', thresholds) {
                it
            } else {
                '.'
            }
        });
        assert_eq!(String::from_iter(counted), ".....--.++");
    }
}
