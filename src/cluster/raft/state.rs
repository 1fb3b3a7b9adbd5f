//! The replicated state, and the one function that changes it. Everything here is derived from the
//! log alone: no clock, no randomness and no node-local data.
//!
//! Rejection messages are part of that state, because `dedup.rs` caches them and snapshots store
//! them. Rewording one would make the state differ between releases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uuid::Uuid;

use super::AffectedObject;
use super::addresses;
use super::cluster_level;
use super::confirmed_commit::{CONFIRM_TIMEOUT_RANGE_S, UnconfirmedChange};
use super::credentials;
use super::dedup::Dedup;
use super::history::{History, HistoryEntry};
use super::new_member::{initial_status_command, reset_status_command};
use super::ownership;
use super::two_node::check_preconditions;
use super::types::{
    AuthorityRecord, Change, ClientWrite, ClusterChange, Credential, Level, Member, MemberRole,
    Outcome, TokenRecord, WriteBody, WriteResponse,
};
use crate::cib::{self, Cib, Command, Origin, Patch};
use crate::lifecycle::{Entry, Rejection, Transition, VoteRemoval};
use crate::seeded::{Bug, seeded};
use crate::terms::{CrmExit, NodeId, NodeName, Term};
use crate::xml::{Element, write::compact};

/// Maximum number of outstanding join tokens.
const MAX_JOIN_TOKENS: usize = 1000;

/// The replicated state. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct State {
    /// Log index of the last applied entry.
    pub index: u64,
    /// Term of that entry.
    pub term: Term,
    /// Name of the cluster.
    pub name: String,
    /// UUID of the cluster; `None` until the bootstrap entry is applied.
    pub uuid: Option<Uuid>,
    /// The CIB.
    pub cib: Cib,
    /// The cluster's members.
    pub members: Arc<BTreeMap<NodeId, Member>>,
    /// The lowest node id that has never been used.
    pub next_id: NodeId,
    /// Join tokens, keyed by the hash of their secret.
    pub tokens: Arc<BTreeMap<String, TokenRecord>>,
    /// The configuration history.
    pub history: Arc<History>,
    /// The unconfirmed change, if any.
    pub trial: Option<Arc<UnconfirmedChange>>,
    /// Whether two-node mode is on: when one of two voters has fenced the other, it continues
    /// alone.
    pub two_node: bool,
    /// The certificate that each member uses.
    pub credentials: Arc<BTreeMap<NodeId, Credential>>,
    /// The trusted CAs, newest last. Empty until the first CA rotation.
    pub authorities: Arc<Vec<AuthorityRecord>>,
    /// The cluster level; see [`Self::level`].
    pub level: Level,
}

impl State {
    /// Returns the member with this name.
    pub fn member_named(&self, name: &str) -> Option<&Member> {
        self.members.values().find(|member| member.name == *name)
    }

    /// Returns whether this node is a former member.
    pub fn was_removed(&self, id: NodeId) -> bool {
        id < self.next_id && !self.members.contains_key(&id)
    }
}

/// Applies one write atomically.
pub(crate) fn apply(
    state: &mut State,
    dedup: &mut Dedup,
    index: u64,
    term: Term,
    write: ClientWrite,
) -> (WriteResponse, Option<Change>) {
    state.index = index;
    state.term = term;
    if let Some(response) = dedup.cached_response(&write)
        && !seeded(Bug::ApplyTwice)
    {
        return (response, None);
    }
    let before = state.cib.clone();
    let members = Arc::clone(&state.members);
    let stale_term = write.term.filter(|write_term| *write_term != term);
    let rollback =
        (!ownership::is_trusted(&write) && state.has_level_3_rules()).then(|| state.clone());
    let (mut outcome, mut patch) = match &write.body {
        // The leader of an earlier term may have missed later writes, so its write may be stale.
        // // rules/safety S7
        _ if let Some(write_term) = stale_term
            && !seeded(Bug::OldTermWrites) =>
        {
            let message =
                format!("the write is from term {write_term}, but the current term is {term}");
            (rejected_outcome(CrmExit::OLD, message), None)
        }
        WriteBody::Cib(command)
            if state.has_level_4_rules()
                && ownership::is_trusted(&write)
                && let Some(entry) = Entry::read(command) =>
        {
            apply_transition(state, entry)
        }
        WriteBody::Cib(command) => apply_cib(state, command),
        WriteBody::Cluster(change) => apply_cluster(state, change),
    };
    if let Some(rollback) = rollback
        && ownership::has_record_changed(&before, state)
    {
        *state = rollback;
        (outcome, patch) = (
            rejected_outcome(CrmExit::UNSAFE, ownership::RECORD_PROTECTED_ERROR.into()),
            None,
        );
    }
    let response = WriteResponse { index, outcome };
    dedup.cache_response(&write, &response);
    let change = Change {
        index,
        before,
        after: state.cib.clone(),
        patch: patch.map(Arc::new),
        write: Some(Arc::new(write)),
        outcome: Some(response.outcome.clone()),
        members_changed: !Arc::ptr_eq(&members, &state.members),
    };
    (response, Some(change))
}

/// Applies a lifecycle transition if its precondition holds.
fn apply_transition(
    state: &mut State,
    entry: Result<Entry<'_>, Rejection>,
) -> (Outcome, Option<Patch>) {
    let voters = voting_members(state);
    let resolved = entry.and_then(|it| Ok((it.resolve(&state.cib, &voters)?, it.transition)));
    match resolved {
        Ok((command, Transition::RemoveVote { node, removal, .. })) => {
            let before = state.cib.clone();
            let change = membership_change(node, removal, command.time_s);
            let (outcome, _) = apply_cluster(state, &change);
            if outcome.message().is_none() {
                apply_cib(state, &command);
            }
            let patch = cib::patch::diff(before.root(), state.cib.root());
            (outcome, Some(patch).filter(|it| !it.changes.is_empty()))
        }
        Ok((command, Transition::Rename { node, name, change })) => {
            rename(state, node, name, change, &command)
        }
        Ok((command, _)) => apply_cib(state, &command),
        Err(why @ Rejection::VotersChanged) => {
            (rejected_outcome(CrmExit::OLD, why.to_string()), None)
        }
        Err(why) => (rejected_outcome(CrmExit::UNSAFE, why.to_string()), None),
    }
}

fn rename(
    state: &mut State,
    node: Option<NodeId>,
    name: String,
    change: u64,
    command: &Command,
) -> (Outcome, Option<Patch>) {
    let is_blocked = |id| {
        !state.members.contains_key(&id)
            || state.owns_resources(id)
            || state.member_named(&name).is_some()
    };
    if state.history.newest() != change || node.is_some_and(is_blocked) {
        let message = "the cluster has changed meanwhile; nothing was renamed, so try again";
        return (rejected_outcome(CrmExit::OLD, message.into()), None);
    }
    let before = state.cib.clone();
    let (outcome, _) = apply_cib(state, command);
    if outcome.message().is_none() {
        match node.and_then(|id| Arc::make_mut(&mut state.members).get_mut(&id)) {
            // A new map announces the change to those who list the members.
            None => (state.name, state.members) = (name, Arc::new((*state.members).clone())),
            Some(member) => {
                member.name = name.as_str().into();
                let member = member.clone();
                if let Some(reset) =
                    reset_status_command(state, &member).filter(|_| member.role.runs_resources())
                {
                    apply_cib(state, &reset);
                }
            }
        }
    }
    let patch = cib::patch::diff(before.root(), state.cib.root());
    (outcome, Some(patch).filter(|it| !it.changes.is_empty()))
}

fn apply_cluster(state: &mut State, change: &ClusterChange) -> (Outcome, Option<Patch>) {
    let done = || (Outcome::Done(None), None);
    let refuse = |exit, message| (rejected_outcome(exit, message), None);
    match change {
        ClusterChange::Found {
            name,
            uuid,
            member,
            now_s,
        } => {
            if state.uuid.is_some() {
                return refuse(CrmExit::EXISTS, "the cluster is already initialized".into());
            }
            state.name.clone_from(name);
            state.uuid = Some(*uuid);
            add_member(state, member.clone(), *now_s)
        }
        ClusterChange::AddToken(token) => {
            if state.tokens.len() >= MAX_JOIN_TOKENS {
                let message = format!(
                    "the limit of {MAX_JOIN_TOKENS} unused join tokens is reached: wait for some to expire"
                );
                return refuse(CrmExit::UNSATISFIED, message);
            }
            // Below level 3, drop the tokens that expire at least a week before the new token
            // does, even if they are still valid. From level 3, the issuer drops expired tokens.
            let keeps_all = state.has_level_3_rules();
            let tokens = Arc::make_mut(&mut state.tokens);
            tokens.retain(|_, old| keeps_all || old.expires_s + 7 * 86_400 > token.expires_s);
            tokens.insert(token.hash.clone(), token.clone());
            done()
        }
        ClusterChange::DropToken { hash } => {
            if Arc::make_mut(&mut state.tokens).remove(hash).is_none() {
                let message = "there is no such token; it may have expired".into();
                return refuse(CrmExit::NO_SUCH, message);
            }
            done()
        }
        ClusterChange::Join {
            hash,
            now_s,
            name,
            addresses,
            key,
            speaks,
        } => match cluster_level::check_joining_level(state, *speaks) {
            Ok(()) => apply_join(state, hash, *now_s, name, addresses, key),
            Err((exit, why)) => refuse(exit, why),
        },
        ClusterChange::Enrol { hash, now_s, key } => apply_enrollment(state, hash, *now_s, key),
        ClusterChange::Remove { id, now_s } => remove_member(state, *id, *now_s),
        ClusterChange::SetRole { id, role } => set_role(state, *id, *role),
        ClusterChange::TwoNode { on } => {
            if *on && let Err(why) = check_preconditions(&state.cib, state.members.values()) {
                return refuse(CrmExit::UNSAFE, why);
            }
            state.two_node = *on;
            done()
        }
        ClusterChange::SetAddresses { id, addresses } => {
            if let Err(why) = addresses::validate_addresses(addresses, *id, &state.members) {
                return refuse(CrmExit::UNSATISFIED, why);
            }
            let Some(member) = Arc::make_mut(&mut state.members).get_mut(id) else {
                return refuse(CrmExit::NO_SUCH, unknown_member_message(*id));
            };
            member.addresses.clone_from(addresses);
            done()
        }
        ClusterChange::Keys(change) => match credentials::apply(state, change) {
            Ok(()) => done(),
            Err((exit, why)) => refuse(exit, why),
        },
        ClusterChange::Try { command, within_s } => apply_unconfirmed(state, command, *within_s),
        ClusterChange::EndTrial {
            number,
            keep,
            origin,
            now_s,
        } => resolve_unconfirmed(state, *number, *keep, origin, *now_s),
        ClusterChange::Raise { level, speaks } => {
            match cluster_level::apply_level_upgrade(state, *level, speaks) {
                Ok(()) => done(),
                Err((exit, why)) => refuse(exit, why),
            }
        }
    }
}

impl State {
    /// Applies one cluster change without a log entry, for tests in this and other crates.
    #[doc(hidden)]
    pub fn apply_cluster_change(&mut self, change: &ClusterChange) -> Outcome {
        apply_cluster(self, change).0
    }
}

/// Applies a change that must be confirmed. Only one unconfirmed change may be pending at a time. A
/// second change would have no known configuration to roll back to until the first is confirmed or
/// rolled back.
fn apply_unconfirmed(
    state: &mut State,
    command: &Command,
    within_s: u64,
) -> (Outcome, Option<Patch>) {
    let refuse = |exit, message| (rejected_outcome(exit, message), None);
    if let Some(trial) = &state.trial {
        let message = format!(
            "change {} still awaits confirmation: run `crm configure confirm` or `crm configure revert` first",
            trial.number
        );
        return refuse(CrmExit::EXISTS, message);
    }
    if !CONFIRM_TIMEOUT_RANGE_S.contains(&within_s) {
        let message = format!(
            "the confirmation timeout must be from {} to {} seconds, not {within_s}",
            CONFIRM_TIMEOUT_RANGE_S.start(),
            CONFIRM_TIMEOUT_RANGE_S.end()
        );
        return refuse(CrmExit::USAGE, message);
    }
    let before = state.cib.configuration().cloned();
    let number = state.history.newest();
    let (outcome, patch) = apply_cib(state, command);
    let changed = state.history.newest() > number;
    if let (true, Some(before), Some(after)) = (changed, before, state.cib.configuration()) {
        state.trial = Some(Arc::new(UnconfirmedChange {
            number: state.history.newest(),
            since_s: command.time_s,
            until_s: command.time_s + i64::try_from(within_s).expect("bounded above"),
            user: command.origin.user.clone(),
            node: command.origin.node.clone(),
            comment: command.origin.comment.clone(),
            before,
            after: after.clone(),
        }));
    }
    (outcome, patch)
}

fn resolve_unconfirmed(
    state: &mut State,
    number: u64,
    keep: bool,
    origin: &Origin,
    now_s: i64,
) -> (Outcome, Option<Patch>) {
    let Some(trial) = state.trial.clone().filter(|trial| trial.number == number) else {
        let message =
            format!("change {number} was already confirmed or rolled back: see `crm cib log`");
        return (rejected_outcome(CrmExit::NO_SUCH, message), None);
    };
    // The change is resolved even if the rollback fails, so that the leader does not retry forever.
    state.trial = None;
    if keep {
        return (Outcome::Done(None), None);
    }
    let mut last = (Outcome::Done(None), None);
    for command in trial.rollback_commands(&state.cib) {
        // Skip ACLs: the author had permission to make this change, and the user who rolls it back
        // does not need that permission.
        let without_user = Origin {
            user: String::new(),
            ..origin.clone()
        };
        last = apply_cib_as(state, &command.from(without_user).at(now_s), origin);
        if matches!(last.0, Outcome::Done(_)) {
            break;
        }
    }
    last
}

/// Returns the members whose role has a vote.
pub fn voting_members(state: &State) -> BTreeSet<NodeId> {
    let voters = state.members.values().filter(|it| it.role.votes());
    voters.map(|it| it.id).collect()
}

/// Returns the unconditional change that removes a vote.
pub(super) fn membership_change(id: NodeId, removal: VoteRemoval, now_s: i64) -> ClusterChange {
    match removal {
        VoteRemoval::Demote => ClusterChange::SetRole {
            id,
            role: MemberRole::Learner,
        },
        VoteRemoval::Remove => ClusterChange::Remove { id, now_s },
    }
}

fn count_voters(state: &State) -> usize {
    state
        .members
        .values()
        .filter(|member| member.role.votes())
        .count()
}

const NEW_TOKEN_HINT: &str = "make a new one with `systole token` on a member";

fn unknown_member_message(id: NodeId) -> String {
    format!("no member has the id {id}: see `crm cluster status`")
}

fn apply_join(
    state: &mut State,
    hash: &str,
    now_s: i64,
    name: &NodeName,
    addresses: &[std::net::SocketAddr],
    key: &str,
) -> (Outcome, Option<Patch>) {
    let refuse = |exit, message| (rejected_outcome(exit, message), None);
    let reusable = state.reusable_token(hash);
    let reusable = reusable.filter(|_| state.has_level_3_rules());
    let Some(token) = reusable.or_else(|| state.tokens.get(hash)) else {
        let message = format!("this cluster does not know the token: {NEW_TOKEN_HINT}");
        return refuse(CrmExit::INSUFFICIENT_PRIV, message);
    };
    match &token.used {
        Some((by, id)) if by == key && state.members.contains_key(id) => {
            // The same node is retrying because it missed the response.
            return (Outcome::Joined { id: *id }, None);
        }
        Some((_, id)) => {
            let message = format!("the token was used by node {id}: {NEW_TOKEN_HINT}");
            return refuse(CrmExit::INSUFFICIENT_PRIV, message);
        }
        None if token.expires_s <= now_s => {
            let ago = now_s - token.expires_s;
            let message = format!("the token expired {ago} s ago: {NEW_TOKEN_HINT}");
            return refuse(CrmExit::EXPIRED, message);
        }
        None => {}
    }
    if let Some(remote) = &token.remote {
        let message = format!(
            "the token is for the remote node `{remote}`, not for a member: use it with `systole remote join`"
        );
        return refuse(CrmExit::USAGE, message);
    }
    if let Some(other) = state.member_named(name.as_str()) {
        if reusable.is_some() && other.key == key {
            // The same node is retrying because it missed the response.
            return (Outcome::Joined { id: other.id }, None);
        }
        let message = format!(
            "a member named `{name}` already exists (id {}): choose another name, \
             or remove the old one with `crm cluster remove {name}`",
            other.id
        );
        return refuse(CrmExit::EXISTS, message);
    }
    let id = state.next_id;
    let member = Member {
        id,
        name: name.clone(),
        addresses: addresses.to_vec(),
        role: token.role,
        key: key.into(),
    };
    if state.two_node
        && member.role.votes()
        && count_voters(state) == 1
        && let Err(why) = check_preconditions(&state.cib, state.members.values().chain([&member]))
    {
        let message = format!("`{name}` can't be the second voter in two-node mode: {why}");
        return refuse(CrmExit::UNSAFE, message);
    }
    if let Some(token) = Arc::make_mut(&mut state.tokens).get_mut(hash) {
        token.used = Some((key.into(), id));
    }
    let (_, patch) = add_member(state, member, now_s);
    (Outcome::Joined { id }, patch)
}

/// Consumes a remote node's token. The node itself is not recorded here, since it is a CIB
/// resource.
fn apply_enrollment(
    state: &mut State,
    hash: &str,
    now_s: i64,
    key: &str,
) -> (Outcome, Option<Patch>) {
    let refuse = |exit, message| (rejected_outcome(exit, message), None);
    let Some(token) = state.tokens.get(hash) else {
        let message = format!("this cluster does not know the token: {NEW_TOKEN_HINT}");
        return refuse(CrmExit::INSUFFICIENT_PRIV, message);
    };
    match (&token.used, &token.remote) {
        (_, None) => {
            let message = "the token is for a member: use it with `systole join`, or make one with `systole token --remote NAME`";
            return refuse(CrmExit::USAGE, message.into());
        }
        (Some((by, _)), _) if by == key => return (Outcome::Done(None), None),
        (Some(_), Some(name)) => {
            let message =
                format!("the token for `{name}` was used by another machine: {NEW_TOKEN_HINT}");
            return refuse(CrmExit::INSUFFICIENT_PRIV, message);
        }
        (None, _) if token.expires_s <= now_s => {
            let ago = now_s - token.expires_s;
            let message = format!("the token expired {ago} s ago: {NEW_TOKEN_HINT}");
            return refuse(CrmExit::EXPIRED, message);
        }
        (None, Some(_)) => {}
    }
    if let Some(token) = Arc::make_mut(&mut state.tokens).get_mut(hash) {
        token.used = Some((key.into(), NodeId(0)));
    }
    (Outcome::Done(None), None)
}

/// Adds a member and, unless it is a witness, its node entry in the CIB.
fn add_member(state: &mut State, member: Member, now_s: i64) -> (Outcome, Option<Patch>) {
    state.next_id = state.next_id.max(NodeId(member.id.0 + 1));
    let command =
        (member.role != MemberRole::Witness).then(|| node_entry_command(state, &member, now_s));
    Arc::make_mut(&mut state.members).insert(member.id, member);
    match command {
        Some(command) => apply_cib(state, &command),
        None => (Outcome::Done(None), None),
    }
}

fn set_role(state: &mut State, id: NodeId, role: MemberRole) -> (Outcome, Option<Patch>) {
    let refuse = |exit, message| (rejected_outcome(exit, message), None);
    let (voters, owns_resources) = (count_voters(state), state.owns_resources(id));
    let Some(member) = Arc::make_mut(&mut state.members).get_mut(&id) else {
        return refuse(CrmExit::NO_SUCH, unknown_member_message(id));
    };
    if !role.votes() && member.role.votes() && voters == 1 {
        let message = format!("`{}` is the only voter: add another one first", member.name);
        return refuse(CrmExit::UNSAFE, message);
    }
    let ran_resources = member.role.runs_resources();
    if owns_resources && ran_resources && !role.runs_resources() {
        let message = format!(
            "resources may be active on `{0}`: run `crm -w node standby {0}` first",
            member.name
        );
        return refuse(CrmExit::UNSAFE, message);
    }
    member.role = role;
    let command = match (ran_resources, role.runs_resources()) {
        (false, true) => initial_status_command(state, &state.members[&id]),
        (true, false) => reset_status_command(state, &state.members[&id]),
        _ => None,
    };
    match command {
        Some(command) => apply_cib(state, &command),
        None => (Outcome::Done(None), None),
    }
}

fn remove_member(state: &mut State, id: NodeId, now_s: i64) -> (Outcome, Option<Patch>) {
    let Some(member) = state.members.get(&id) else {
        return (
            rejected_outcome(CrmExit::NO_SUCH, unknown_member_message(id)),
            None,
        );
    };
    if member.role.votes() && count_voters(state) == 1 {
        let message = format!(
            "`{}` is the last voter and cannot be removed: to shut down the cluster, run `systole stop`",
            member.name
        );
        return (rejected_outcome(CrmExit::UNSAFE, message), None);
    }
    if state.owns_resources(id) && !seeded(Bug::OwnerRemoved) {
        let message = format!(
            "resources may still be active on `{0}`: if it is powered off, run `crm node clearstate {0}` first",
            member.name
        );
        return (rejected_outcome(CrmExit::UNSAFE, message), None);
    }
    let node = Element::new("node").with("id", id.to_string());
    let node_state = Element::new("node_state").with("id", id.to_string());
    let commands = vec![
        Command::delete("nodes", node),
        Command::delete("status", node_state),
    ];
    let comment = format!("node {} removed", member.name);
    let command = with_system_origin(Command::transaction(commands), comment, now_s);
    Arc::make_mut(&mut state.members).remove(&id);
    Arc::make_mut(&mut state.credentials).remove(&id);
    apply_cib(state, &command)
}

/// Returns the command that creates a new member's node entry in the CIB. If an entry with the same
/// name but another id exists, the command reuses it, so that the entry's configuration applies to
/// the new node.
fn node_entry_command(state: &State, member: &Member, now_s: i64) -> Command {
    let id = member.id.to_string();
    let nodes = state.cib.section("nodes").into_iter();
    let nodes = nodes.flat_map(Element::children);
    let same: Vec<&Element> = nodes
        .filter(|node| node.get("uname") == Some(member.name.as_str()) && node.id() != Some(&id))
        .collect();
    let entry = same
        .first()
        .map_or_else(|| Element::new("node"), |node| (*node).clone());
    let entry = entry.with("id", &id).with("uname", member.name.as_str());
    let drop = |node: &&Element| Command::delete("nodes", node.without_children());
    let mut commands: Vec<Command> = same.iter().map(drop).collect();
    if state.has_level_3_rules() {
        // After a forced quorum, a former member has a status entry without a name.
        let status = state.cib.status();
        let entries = same
            .iter()
            .filter_map(|node| status?.child_by_id("node_state", node.id()?));
        let unnamed = entries.filter(|entry| !entry.has("uname"));
        commands.extend(unnamed.map(|entry| Command::delete("status", entry.without_children())));
    }
    commands.push(Command::modify("nodes", entry).or_create());
    commands.extend(initial_status_command(state, member));
    let comment = format!("node {} joined", member.name);
    with_system_origin(Command::transaction(commands), comment, now_s)
}

fn with_system_origin(command: Command, comment: String, now_s: i64) -> Command {
    let origin = Origin {
        client: "systole".into(),
        comment,
        ..Origin::default()
    };
    command.from(origin).at(now_s)
}

fn apply_cib(state: &mut State, command: &Command) -> (Outcome, Option<Patch>) {
    apply_cib_as(state, command, &command.origin)
}

/// Applies a CIB command and attributes it to `origin` in the history.
fn apply_cib_as(state: &mut State, command: &Command, origin: &Origin) -> (Outcome, Option<Patch>) {
    let applied = cib::apply_with_strictness(&state.cib, command, state.schema_strictness());
    let outcome = match applied.answer {
        Ok(output) => Outcome::Done(output),
        Err(error) => Outcome::Failed(error),
    };
    let patch = applied.patch;
    let before = std::mem::replace(&mut state.cib, applied.cib);
    if let Some(patch) = patch.as_ref().filter(|patch| patch.configuration_changed()) {
        let mut objects = AffectedObject::from_patch(patch);
        if state.has_level_3_rules() {
            AffectedObject::mark_regrouped(&mut objects, &before, &state.cib);
        }
        let configuration = state
            .cib
            .configuration()
            .map(|element| compact(element).into());
        let entry = HistoryEntry {
            number: 0,
            index: state.index,
            time_s: command.time_s,
            node: origin.node.clone(),
            client: origin.client.clone(),
            user: origin.user.clone(),
            uid: origin.uid,
            comment: origin.comment.clone(),
            version: state.cib.version().to_string(),
            objects,
            patch: Some(compact(&patch.to_element()).into()),
            configuration,
        };
        Arc::make_mut(&mut state.history).add(entry);
    }
    (outcome, patch)
}

fn rejected_outcome(exit: CrmExit, message: String) -> Outcome {
    Outcome::Refused { exit, message }
}
