//! Sync groups, like keepalived's `vrrp_sync_group`: either all member speakers on a host are
//! master or none is. Each member is a separate process. It sends its state to the other members on
//! every change, and also several times per second. If any member does not respond, no member can
//! be master.
// spec keepalived §3.7

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use super::control::{self, SpeakerRequest};
use super::machine::SyncGroupState;
use crate::ocf::Env;

/// Interval at which a member sends its state to the others. It also sends its state on every
/// change.
const UPDATE_INTERVAL: Duration = Duration::from_millis(200);
/// Response timeout, after which a member counts as absent.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// Grace period for absent members while the cluster moves the group one speaker at a time.
const MOVE_GRACE_US: u64 = 10_000_000;

/// State of one sync group member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SyncMemberState {
    /// Resource name.
    pub(super) name: String,
    /// The member's own fault, independent of the other members.
    pub(super) fault: Option<String>,
    pub(super) is_master: bool,
    /// Time until which it defers to another master.
    #[serde(rename = "obeys_until_us")]
    pub(super) defer_until_us: u64,
    /// Whether it is moving to another node.
    pub(super) is_moving: bool,
}

/// Known state of the other members.
#[derive(Debug, Default)]
pub(super) struct SyncGroupTracker {
    /// State by name; `None` if the member does not respond.
    members: BTreeMap<String, Option<SyncMemberState>>,
    moving_until_us: u64,
}

impl SyncGroupTracker {
    /// Sets the member list.
    pub(super) fn set_members(&mut self, names: &[String]) {
        self.members.retain(|name, _| names.contains(name));
        for name in names {
            self.members.entry(name.clone()).or_default();
        }
    }

    /// Records a member's state, or `None` if it did not respond.
    pub(super) fn record_state(
        &mut self,
        now_us: u64,
        name: &str,
        member_state: Option<SyncMemberState>,
    ) {
        let Some(entry) = self.members.get_mut(name) else {
            return;
        };
        let is_moving = member_state
            .as_ref()
            .is_some_and(|member_state| member_state.is_moving);
        *entry = member_state.filter(|_| !is_moving);
        if is_moving {
            self.start_move_grace(now_us);
        }
    }

    /// Starts the grace period of a move, during which absent members are tolerated.
    pub(super) fn start_move_grace(&mut self, now_us: u64) {
        self.moving_until_us = now_us + MOVE_GRACE_US;
    }

    /// Returns a member's fault, which applies to the whole group.
    pub(super) fn fault(&self) -> Option<String> {
        self.members.iter().find_map(|(name, member_state)| {
            let reason = member_state.as_ref()?.fault.as_ref()?;
            Some(format!(
                "{name}, a member of the same sync group, has a fault: {reason}"
            ))
        })
    }

    /// Returns the group's constraint on the local election.
    pub(super) fn group_state(&self, now_us: u64) -> SyncGroupState {
        let mut states = self.members.values().flatten();
        if self.wait_reason(now_us).is_some() {
            SyncGroupState::Wait
        } else if states.any(|member_state| member_state.is_master) {
            SyncGroupState::Lead
        } else {
            SyncGroupState::Free
        }
    }

    /// Describes the member that prevents this speaker from becoming master.
    pub(super) fn wait_reason(&self, now_us: u64) -> Option<String> {
        self.members
            .iter()
            .find_map(|(name, member_state)| match member_state {
                None if now_us < self.moving_until_us => None,
                None => Some(format!(
                    "waiting for {name}, whose speaker is not running on this node"
                )),
                Some(member_state) if member_state.fault.is_some() => {
                    Some(format!("waiting for {name}, which has a fault"))
                }
                Some(member_state) if now_us < member_state.defer_until_us => {
                    Some(format!("waiting for {name}, which is not master"))
                }
                Some(_) => None,
            })
    }
}

/// Sends state updates to the members until the receiver of their responses is dropped.
pub(super) async fn run_state_exchange(
    env: Env,
    mut member_state: watch::Receiver<(Vec<String>, SyncMemberState)>,
    responses: mpsc::Sender<(String, Option<SyncMemberState>)>,
) {
    loop {
        let (names, ours) = member_state.borrow_and_update().clone();
        for (name, response) in exchange_state(&env, &names, &ours).await {
            if responses.send((name, response)).await.is_err() {
                return;
            }
        }
        let pause = if names.is_empty() {
            Duration::MAX
        } else {
            UPDATE_INTERVAL
        };
        if let Ok(Err(_)) = tokio::time::timeout(pause, member_state.changed()).await {
            return;
        }
    }
}

/// Sends the local state to all members concurrently and returns theirs.
pub(super) async fn exchange_state(
    env: &Env,
    names: &[String],
    ours: &SyncMemberState,
) -> Vec<(String, Option<SyncMemberState>)> {
    let exchanges = names.iter().map(|name| async move {
        let request = SpeakerRequest::MemberState(ours.clone());
        let response = control::send_request_to(env, name, &request, RESPONSE_TIMEOUT).await;
        let member_state = response
            .ok()
            .flatten()
            .and_then(|response| response.member_state);
        (name.clone(), member_state)
    });
    futures_util::future::join_all(exchanges).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_are_master_or_none() {
        let mut group = SyncGroupTracker::default();
        assert_eq!(
            group.group_state(0),
            SyncGroupState::Free,
            "a speaker without a group is unconstrained"
        );
        group.set_members(&["a".to_owned(), "b".to_owned()]);
        let member_state = |name: &str| SyncMemberState {
            name: name.to_owned(),
            ..SyncMemberState::default()
        };
        group.record_state(1, "a", Some(member_state("a")));
        assert_eq!(
            group.group_state(1),
            SyncGroupState::Wait,
            "b has not responded"
        );
        let deferring = SyncMemberState {
            defer_until_us: 9,
            ..member_state("b")
        };
        group.record_state(1, "b", Some(deferring));
        assert_eq!(group.group_state(8), SyncGroupState::Wait);
        assert_eq!(group.group_state(9), SyncGroupState::Free);
        let master = SyncMemberState {
            is_master: true,
            ..member_state("b")
        };
        group.record_state(9, "b", Some(master));
        assert_eq!(group.group_state(9), SyncGroupState::Lead);
        let bad = SyncMemberState {
            fault: Some("no cable".to_owned()),
            ..member_state("a")
        };
        group.record_state(9, "a", Some(bad));
        assert_eq!(group.group_state(9), SyncGroupState::Wait);
        assert!(
            group
                .fault()
                .is_some_and(|reason| reason.starts_with("a, "))
        );
        group.record_state(9, "not-a-member", None);

        // The whole group moves, one member at a time.
        let moving = SyncMemberState {
            is_moving: true,
            ..member_state("a")
        };
        group.record_state(10, "a", Some(moving));
        assert_eq!(group.group_state(10), SyncGroupState::Lead);
        assert_eq!(group.group_state(10 + MOVE_GRACE_US), SyncGroupState::Wait);
    }
}
