//! Reconstructs the CIB after every change from the daemon's change notices. Polling would miss the
//! loss of a node if the cluster recovered from it before the next poll.

use crate::cib::{Cib, Patch};
use crate::clock::Mono;
use crate::rpc::ChangeNotice;
use crate::xml::{Limits, parse};

/// A change notice and its arrival time.
pub(super) type TimedNotice = (Mono, ChangeNotice);

/// The latest known CIB, if any.
#[derive(Default)]
pub(super) struct CibFollower {
    latest: Option<Cib>,
}

impl CibFollower {
    /// Applies the notices and returns each resulting CIB. After a patch that does not apply, the
    /// CIB is unknown until the next [`set_cib`](Self::set_cib).
    pub(super) fn apply_notices(&mut self, notices: &[TimedNotice]) -> Vec<(Mono, Cib)> {
        let mut states = Vec::new();
        for (at, notice) in notices {
            let Some(current) = self.latest.take() else {
                break;
            };
            let patch = notice.patch.as_ref();
            let patch = patch.and_then(|text| parse(text, &Limits::STORED).ok());
            let Some(patch) = patch.and_then(|patch| Patch::from_element(&patch).ok()) else {
                // A no-op write has no patch and leaves the version unchanged.
                self.latest = Some(current).filter(|it| it.version().to_string() == notice.version);
                continue;
            };
            // This change is already included in the known CIB.
            if patch
                .target
                .is_some_and(|target| target <= current.version())
            {
                self.latest = Some(current);
                continue;
            }
            if patch.check_source(current.version()).is_ok()
                && let Ok(root) = patch.apply(current.root())
            {
                let cib = Cib::new(root);
                states.push((*at, cib.clone()));
                self.latest = Some(cib);
            }
        }
        states
    }

    /// Returns the latest CIB, if it is known.
    pub(super) fn latest(&self) -> Option<&Cib> {
        self.latest.as_ref()
    }

    /// Sets the CIB to which later notices are applied.
    pub(super) fn set_cib(&mut self, cib: Cib) {
        self.latest = Some(cib);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::{Command, Origin, apply};
    use crate::xml::{Element, write};

    #[test]
    fn yields_each_change_exactly_once() {
        let mut cib = Cib::empty();
        let mut follower = CibFollower::default();
        follower.set_cib(cib.clone());
        let mut notices = Vec::new();
        for id in ["a", "b", "c"] {
            let element = Element::new("primitive")
                .with("id", id)
                .with("class", "ocf")
                .with("provider", "systole")
                .with("type", "Dummy");
            let command = Command::create("resources", element).from(Origin::default());
            let applied = apply(&cib, &command);
            let patch = applied.patch.expect("the command changes the CIB");
            cib = applied.cib;
            let notice = ChangeNotice {
                index: 0,
                version: cib.version().to_string(),
                patch: Some(write::compact(&patch.to_element())),
            };
            notices.push((Mono(notices.len() as u64), notice));
        }
        let has = |states: &[(Mono, Cib)]| -> Vec<usize> {
            let resources = states
                .iter()
                .filter_map(|(_, cib)| cib.section("resources"));
            resources.map(|all| all.children().count()).collect()
        };
        assert_eq!(has(&follower.apply_notices(&notices[..2])), [1, 2]);
        assert_eq!(has(&follower.apply_notices(&notices)), [3]);
        assert_eq!(follower.latest().map(Cib::version), Some(cib.version()));
        // One notice is missing.
        follower.set_cib(Cib::empty());
        assert!(follower.apply_notices(&notices[1..]).is_empty());
        assert!(follower.latest().is_none());
    }
}
