//! Sync groups, like keepalived's `vrrp_sync_group`: either all member speakers on a host are
//! master or none is. Each is a separate process that sends its state to the others on every change
//! and several times per second. If one does not respond, none can be master.
// spec keepalived §3.7

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use super::control::{self, Request};
use super::machine::Others;
use crate::ocf::Env;

/// Interval of state updates, in addition to those on change.
const AGAIN: Duration = Duration::from_millis(200);
/// Response timeout, after which a member counts as absent.
const PATIENCE: Duration = Duration::from_millis(500);
/// Grace period for absent members while the cluster moves the group one speaker at a time.
const MOVING_US: u64 = 10_000_000;

/// State of one sync group member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stand {
    /// Resource name.
    pub(super) name: String,
    /// Its own fault, independent of the other members.
    pub(super) fault: Option<String>,
    pub(super) is_master: bool,
    /// Time until which it defers to another master.
    pub(super) obeys_until_us: u64,
    /// Whether it is moving to another node.
    pub(super) is_moving: bool,
}

/// Known state of the other members.
#[derive(Debug, Default)]
pub(super) struct Together {
    /// State by name; `None` if the member does not respond.
    known: BTreeMap<String, Option<Stand>>,
    moving_until_us: u64,
}

impl Together {
    /// Sets the member list.
    pub(super) fn name(&mut self, names: &[String]) {
        self.known.retain(|name, _| names.contains(name));
        for name in names {
            self.known.entry(name.clone()).or_default();
        }
    }

    /// Records a member's state, or `None` if it did not respond.
    pub(super) fn hear(&mut self, now_us: u64, name: &str, stand: Option<Stand>) {
        let Some(known) = self.known.get_mut(name) else {
            return;
        };
        let is_moving = stand.as_ref().is_some_and(|stand| stand.is_moving);
        *known = stand.filter(|_| !is_moving);
        if is_moving {
            self.moves(now_us);
        }
    }

    /// Starts the grace period of a move, during which absent members are tolerated.
    pub(super) fn moves(&mut self, now_us: u64) {
        self.moving_until_us = now_us + MOVING_US;
    }

    /// Returns a member's fault, which applies to the whole group.
    pub(super) fn fault(&self) -> Option<String> {
        self.known.iter().find_map(|(name, stand)| {
            let why = stand.as_ref()?.fault.as_ref()?;
            Some(format!(
                "{name}, a member of the same sync group, has a fault: {why}"
            ))
        })
    }

    /// Returns the group's constraint on the local election.
    pub(super) fn others(&self, now_us: u64) -> Others {
        let mut there = self.known.values().flatten();
        if self.waits_for(now_us).is_some() {
            Others::Wait
        } else if there.any(|stand| stand.is_master) {
            Others::Lead
        } else {
            Others::Free
        }
    }

    /// Describes the member that prevents this speaker from becoming master.
    pub(super) fn waits_for(&self, now_us: u64) -> Option<String> {
        self.known.iter().find_map(|(name, stand)| match stand {
            None if now_us < self.moving_until_us => None,
            None => Some(format!(
                "waiting for {name}, whose speaker is not running on this node"
            )),
            Some(stand) if stand.fault.is_some() => {
                Some(format!("waiting for {name}, which has a fault"))
            }
            Some(stand) if now_us < stand.obeys_until_us => {
                Some(format!("waiting for {name}, which is not master"))
            }
            Some(_) => None,
        })
    }
}

/// Sends state updates to the members until the receiver of their responses is dropped.
pub(super) async fn keep_telling(
    env: Env,
    mut stand: watch::Receiver<(Vec<String>, Stand)>,
    answers: mpsc::Sender<(String, Option<Stand>)>,
) {
    loop {
        let (names, ours) = stand.borrow_and_update().clone();
        for (name, answer) in tell(&env, &names, &ours).await {
            if answers.send((name, answer)).await.is_err() {
                return;
            }
        }
        let pause = if names.is_empty() {
            Duration::MAX
        } else {
            AGAIN
        };
        if let Ok(Err(_)) = tokio::time::timeout(pause, stand.changed()).await {
            return;
        }
    }
}

/// Sends the local state to all members concurrently and returns theirs.
pub(super) async fn tell(
    env: &Env,
    names: &[String],
    ours: &Stand,
) -> Vec<(String, Option<Stand>)> {
    let asked = names.iter().map(|name| async move {
        let request = Request::Together(ours.clone());
        let answer = control::ask_of(env, name, &request, PATIENCE).await;
        let stand = answer.ok().flatten().and_then(|answer| answer.stand);
        (name.clone(), stand)
    });
    futures_util::future::join_all(asked).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_are_master_or_none() {
        let mut together = Together::default();
        assert_eq!(together.others(0), Others::Free, "who is alone is free");
        together.name(&["a".to_owned(), "b".to_owned()]);
        let stand = |name: &str| Stand {
            name: name.to_owned(),
            ..Stand::default()
        };
        together.hear(1, "a", Some(stand("a")));
        assert_eq!(together.others(1), Others::Wait, "b is not there");
        let obeys = Stand {
            obeys_until_us: 9,
            ..stand("b")
        };
        together.hear(1, "b", Some(obeys));
        assert_eq!(together.others(8), Others::Wait);
        assert_eq!(together.others(9), Others::Free);
        let master = Stand {
            is_master: true,
            ..stand("b")
        };
        together.hear(9, "b", Some(master));
        assert_eq!(together.others(9), Others::Lead);
        let bad = Stand {
            fault: Some("no cable".to_owned()),
            ..stand("a")
        };
        together.hear(9, "a", Some(bad));
        assert_eq!(together.others(9), Others::Wait);
        assert!(together.fault().is_some_and(|why| why.starts_with("a, ")));
        together.hear(9, "stranger", None);

        // The whole group moves, one member at a time.
        let moving = Stand {
            is_moving: true,
            ..stand("a")
        };
        together.hear(10, "a", Some(moving));
        assert_eq!(together.others(10), Others::Lead);
        assert_eq!(together.others(10 + MOVING_US), Others::Wait);
    }
}
