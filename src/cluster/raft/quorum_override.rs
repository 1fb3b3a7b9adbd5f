//! Lets one voter continue without a majority, after an operator has confirmed that the others are off.
//!
//! The node installs a snapshot of its own state in which it is the sole voter. Its term and index
//! are far beyond any that the others can reach, so ordinary replication replaces their logs when
//! they return, whatever they have committed. See `docs/design/replication.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;
use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use openraft::{CommittedLeaderId, EmptyNode};

use super::dedup::Dedup;
use super::handle::{Inner, Raft};
use super::membership::MembershipStep;
use super::override_marker::{MARKER_FILE, NO_MEMBER, Override};
use super::snapshot;
use super::state::{State, voting_members};
use super::store::disk_error;
use super::type_config::{LogId, Membership, SnapshotMeta, StoredMembership, Vote, term_of};
use super::types::Error;
use crate::cib::Cib;
use crate::cib::status::node_state::{FENCED_BOOT_ID_ATTRIBUTE, NodeState};
use crate::lifecycle::AWAITED_ATTRIBUTE;
use crate::terms::NodeId;
use crate::xml::{Element, write::pretty};
use crate::{clock, files};

/// The least distance that an override skips. No cluster has as many elections, or entries that one
/// of its voters lacks.
const GAP: u64 = 1_000_000_000;
/// Of two overrides that know nothing of each other, the later one skips further.
const POSITIONS_PER_SECOND: u64 = 1_000_000;
/// The distance that the end of an override skips: more than a sole voter writes while it starts.
const END_GAP: u64 = 1_000;
/// Another survivor denies a pre-vote that it has just granted to a third.
const PRE_VOTE_ROUNDS: u32 = 10;
const PRE_VOTE_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether this node has quorum only because an operator said so.
pub fn is_quorum_overridden(raft: &Raft) -> bool {
    *raft.inner.override_state() == Override::Active
        && raft.voters() == [BTreeSet::from([raft.node()])]
}

/// Makes this node the sole voter, if the voters that respond are a majority of `expected_votes`.
///
/// # Errors
/// `Refused` with the reason and the next step, or the failure of the disk.
pub async fn override_quorum(raft: &Raft, expected_votes: usize) -> Result<(), Error> {
    let inner = &raft.inner;
    check(raft, &inner.state_at_log_end()?.0, expected_votes)
        .await
        .map_err(Error::Refused)?;
    let (state, dedup) = inner.state_at_log_end()?;
    let marker = inner.config.dir.join(MARKER_FILE);
    files::replace(&marker, b"").map_err(|e| disk_error("write", &marker, &e))?;
    *inner.override_state() = Override::Active;
    let now = u64::try_from(clock::wall_s()).unwrap_or(0) * POSITIONS_PER_SECOND;
    let position = now.max(inner.furthest_position() + GAP);
    inner
        .replace_log(position, &state, &dedup, BTreeSet::from([inner.me]))
        .await
}

async fn check(raft: &Raft, state: &State, expected_votes: usize) -> Result<(), String> {
    let (inner, voters) = (&raft.inner, voting_members(state));
    if raft.two_node().is_some() {
        return Err("this cluster is in two-node mode: use `crm cluster confirm-off NODE`".into());
    }
    if !state.has_current_level() {
        return Err(
            "the data is from an earlier release: see `systole force-quorum --help`".into(),
        );
    }
    if !voters.contains(&inner.me) {
        return Err("this node has no vote: run the command on a voter".into());
    }
    let probes = voters
        .iter()
        .map(async |id| raft.responds(*id).await.then_some(*id));
    let mut up = BTreeSet::from_iter(
        futures_util::future::join_all(probes)
            .await
            .into_iter()
            .flatten(),
    );
    if 2 * up.len() <= expected_votes {
        return Err(format!(
            "{0} of {expected_votes} expected votes is no majority: expect {0}",
            up.len()
        ));
    }
    up.remove(&inner.me);
    for _ in 0..PRE_VOTE_ROUNDS {
        if !up.is_empty() {
            up = &up - &inner.collect_pre_votes(PRE_VOTE_TIMEOUT).await;
        }
    }
    if raft
        .leadership()
        .borrow()
        .leader
        .is_some_and(|id| id != inner.me)
        || raft.leadership().borrow().mine
    {
        return Err("the cluster has a leader: see `crm cluster status`".into());
    }
    match up.first() {
        None => Ok(()),
        Some(id) => Err(format!(
            "{} has newer state, or reaches a leader: run the command there",
            state.members[id].name
        )),
    }
}

/// Decides on an earlier daemon's override, before this one acts. It ends unless the node has stayed
/// up, because the others may have formed a majority meanwhile.
///
/// # Errors
/// The failure of the disk.
pub async fn resume_quorum_override(raft: &Raft, has_stayed_up: bool) -> Result<(), Error> {
    let inner = &raft.inner;
    if *inner.override_state() != Override::Inherited {
        return Ok(());
    }
    let core = inner.core();
    let voters =
        core.with_raft_state(|it| BTreeSet::from_iter(it.membership_state.effective().voter_ids()));
    let is_sole = voters.await.map_err(|e| Error::Stopped(e.to_string()))? == [inner.me].into();
    if is_sole && has_stayed_up {
        *inner.override_state() = Override::Active;
        return Ok(());
    }
    // The second case is a crash between the vote and the snapshot.
    if is_sole || inner.has_missed_override() {
        tracing::warn!(
            "the quorum override has ended with the restart: this node needs a majority again"
        );
        let (mut state, dedup) = inner.state_at_log_end()?;
        state.cib = with_absent_members_unknown(&state, inner.me);
        let position = inner.furthest_position() + END_GAP;
        inner
            .replace_log(position, &state, &dedup, voting_members(&state))
            .await?;
    }
    inner.end_override();
    Ok(())
}

/// Returns the CIB in which each absent member must be probed, or proven lost again.
fn with_absent_members_unknown(state: &State, me: NodeId) -> Cib {
    let mut root = state.cib.root().clone();
    for entry in root.child_or_new("status").children_mut() {
        let member = entry
            .id()
            .and_then(|id| state.members.get(&id.parse().ok()?));
        if let Some(member) = member.filter(|it| it.id != me && it.role.runs_resources())
            && entry.is("node_state")
            && !NodeState::read(entry).is_active()
        {
            let mut unknown = Element::new("node_state")
                .with("id", member.id.to_string())
                .with("uname", member.name.as_str());
            let fenced_boot = entry
                .get(FENCED_BOOT_ID_ATTRIBUTE)
                .map(|it| (FENCED_BOOT_ID_ATTRIBUTE, it));
            let online = [
                ("in_ccm", "1"),
                ("crmd", "1"),
                ("join", "member"),
                ("expected", "member"),
                (AWAITED_ATTRIBUTE, "true"),
            ];
            for (name, value) in online.into_iter().chain(fenced_boot) {
                unknown.set(name, value);
            }
            *entry = unknown;
        }
    }
    Cib::new(root)
}

impl Inner {
    fn override_state(&self) -> MutexGuard<'_, Override> {
        self.quorum_override
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn end_override(&self) {
        *self.override_state() = Override::Off;
        // The next daemon drops a marker that is left over.
        let _ = std::fs::remove_file(self.config.dir.join(MARKER_FILE));
    }

    fn furthest_position(&self) -> u64 {
        let index = self.log.last().map_or(0, |it| it.index);
        index.max(self.log.highest_term().load(Ordering::SeqCst))
    }

    fn is_after_override(&self, term: u64) -> bool {
        self.log
            .last()
            .is_some_and(|it| term >= term_of(&it) + POSITIONS_PER_SECOND / 2)
    }

    /// Whether this node knows the term of an override, but lacks its state. It must not lead then.
    pub(super) fn has_missed_override(&self) -> bool {
        self.is_after_override(self.log.highest_term().load(Ordering::SeqCst))
    }

    /// Includes entries that are not known to be committed: they may have been acknowledged.
    fn state_at_log_end(&self) -> Result<(State, Dedup), Error> {
        let read = |from| self.log.limited_entries(from, u64::MAX);
        self.machine.preview(read).map_err(Error::Refused)
    }

    /// Installs a state as if a leader in the term `position` had sent it.
    async fn replace_log(
        &self,
        position: u64,
        state: &State,
        dedup: &Dedup,
        voters: BTreeSet<NodeId>,
    ) -> Result<(), Error> {
        let id = LogId::new(CommittedLeaderId::new(position, NO_MEMBER), position);
        let nodes = BTreeMap::from_iter(state.members.keys().map(|id| (*id, EmptyNode {})));
        let snapshot = openraft::storage::Snapshot {
            meta: SnapshotMeta {
                last_log_id: Some(id),
                last_membership: StoredMembership::new(
                    Some(id),
                    Membership::new(vec![voters], nodes),
                ),
                snapshot_id: format!("{position}-{position}"),
            },
            snapshot: Box::new(Cursor::new(snapshot::save(state, dedup))),
        };
        let installed = self
            .core()
            .install_full_snapshot(Vote::new_committed(position, NO_MEMBER), snapshot)
            .await;
        installed
            .map(drop)
            .map_err(|e| Error::Stopped(e.to_string()))
    }

    /// Adapts the leader's next change of membership. An override lasts until a majority of all
    /// voters has caught up, because only then can the rest form none.
    pub(super) fn restrict_during_override(
        &self,
        step: Option<MembershipStep>,
    ) -> Option<MembershipStep> {
        let phase = *self.override_state();
        if phase != Override::Active {
            return step.filter(|_| phase == Override::Off);
        }
        let (all, alone) = (
            voting_members(&self.state.borrow()),
            BTreeSet::from([self.me]),
        );
        let membership = self.metrics().membership_config;
        let is_restored =
            matches!(&membership.membership().get_joint_config()[..], [only] if *only != alone);
        if is_restored || all == alone || self.state.borrow().two_node {
            tracing::info!("the quorum override has ended");
            self.end_override();
            return step;
        }
        match step? {
            MembershipStep::Voters(up) => {
                (2 * up.len() > all.len()).then_some(MembershipStep::Voters(all))
            }
            other => Some(other),
        }
    }

    /// Saves this node's configuration, if a snapshot from after an override lacks its last change.
    pub(super) fn save_superseded(&self, meta: &SnapshotMeta, data: &[u8]) -> Result<(), String> {
        if !meta
            .last_log_id
            .is_some_and(|it| self.is_after_override(term_of(&it)))
        {
            return Ok(());
        }
        let (own, _) = self.state_at_log_end().map_err(|e| e.to_string())?;
        let (new, _) = snapshot::restore(data).map_err(|e| e.to_string())?;
        let number = own.history.newest();
        let index_in = |state: &State| state.history.get(number).map(|it| it.index);
        if index_in(&own) != index_in(&new) {
            let path = self
                .config
                .dir
                .join(format!("superseded-{}.xml", own.index));
            files::replace(&path, pretty(own.cib.root()).as_bytes())
                .map_err(|e| disk_error("write", &path, &e).to_string())?;
            tracing::error!(
                path = %path.display(),
                "another node has continued alone without change {number} of this node, whose CIB is saved as {}",
                path.display()
            );
        }
        Ok(())
    }
}
