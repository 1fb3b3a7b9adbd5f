//! The lives of a node that ask, one after the other. A question comes over every path, and so more than once; a copy that
//! was held up must neither make its node look alive nor bring back what it said in an earlier life.

use std::collections::VecDeque;

/// Earlier lives of a node that are remembered: copies of what they said arrive within seconds, if at all.
const FORMER: usize = 16;

/// A process draws the number of its first life, and counts on from there when it has to become somebody new.
const OF_ONE_PROCESS: u64 = 1 << 32;

/// Who spoke, and with which question last.
#[derive(Debug, Clone, Default)]
pub(super) struct Lives {
    /// The newest life that spoke; 0 before there is one.
    newest: u64,
    question: u64,
    /// Earlier ones, newest last.
    former: VecDeque<u64>,
}

impl Lives {
    /// Whether this question says anything that was not known. `recent` if the node was heard a moment ago.
    pub(super) fn is_told(&mut self, life: u64, question: u64, recent: bool) -> bool {
        let older = question <= self.question;
        if life != self.newest {
            // A new life asks with greater numbers, unless its machine was started anew, which takes longer than a moment.
            if self.former.contains(&life) || (older && recent && self.newest != 0) {
                return false;
            }
            // Who was started anew a moment ago remembers no former lives. What one of them said may come late, by another path.
            if self.newest.wrapping_sub(life) < OF_ONE_PROCESS && self.newest != 0 {
                return false;
            }
            if self.newest != 0 {
                self.former.push_back(self.newest);
            }
            if self.former.len() > FORMER {
                self.former.pop_front();
            }
        } else if older {
            return false;
        }
        (self.newest, self.question) = (life, question);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_word_of_a_former_life_does_not_bring_it_back() {
        // A node that was started anew meanwhile has heard of one life only.
        let mut lives = Lives::default();
        let (former, now) = (7 << 40, (7 << 40) + 1);
        assert!(lives.is_told(now, 2_000, false));
        assert!(!lives.is_told(former, 1_000, false));
        assert!(lives.is_told(now, 2_100, false), "it is heard as before");
        // Another process draws another number, be it smaller or greater.
        assert!(lives.is_told(3 << 40, 10, false));
        assert!(!lives.is_told(now, 2_200, false));
    }
}
