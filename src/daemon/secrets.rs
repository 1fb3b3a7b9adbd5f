//! Replicates resource secrets to all members over the cluster's own connections. Each member
//! periodically checks that it has the secrets that the configuration references, and fetches those
//! it missed while offline.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::Mutex;

use super::service::Service;
use crate::cib::Cib;
use crate::clock::wall_ms;
use crate::coordinator::ownership;
use crate::process::secrets::{self, Secret};
use crate::raft::{Raft, State};
use crate::rpc::{
    OWNER, PeerCall, PeerRequest, PeerResponse, Peers, SecretRequest, SecretResponse,
    SecretVersionInfo, TokenRegistry,
};
use crate::terms::NodeId;
use crate::xml::Element;

/// Timeout for a request to a member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between configuration checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of checks between two syncs with peers.
const CHECKS_PER_SYNC: u32 = 10;
/// Number of checks between two searches for secrets without a resource, unless something changes.
const CHECKS_PER_CLEANUP: u32 = 600;
/// How long a new secret may wait for its resource.
const UNOWNED_MS: i64 = 3_600_000;
/// Maximum number of consecutive urgent syncs. While a secret is missing, every check triggers a
/// sync, since the secret may be needed soon.
const MAX_URGENT_SYNCS: u32 = 30;

/// With more peers than this, a routine sync asks only [`SAMPLED_PEERS`] of them, in turn.
const MAX_ROUTINE_PEERS: usize = 10;
const SAMPLED_PEERS: usize = 2;

/// Handles a secrets request from another member or from this one.
pub(super) async fn handle_request(dir: PathBuf, request: SecretRequest) -> PeerResponse {
    // A secret consists of several files, and several members may send it concurrently. Requests
    // that wait for a hung disk must not each take a thread: agents are started from the same pool.
    let lock = STORE_LOCK.lock().await;
    let done = tokio::task::spawn_blocking(move || {
        let _lock = lock;
        apply_request(&dir, request)
    });
    match done.await {
        Ok(Ok(response)) => PeerResponse::encode_reply::<SecretRequest>(&response),
        Ok(Err(why)) => PeerResponse::Refused(why.to_string()),
        Err(why) => PeerResponse::Refused(why.to_string()),
    }
}

static STORE_LOCK: Mutex<()> = Mutex::const_new(());

fn apply_request(dir: &Path, request: SecretRequest) -> std::io::Result<Vec<Secret>> {
    match request {
        // Two updates in quick succession may arrive out of order.
        SecretRequest::Keep(secret) if is_outdated(dir, &secret) => Ok(Vec::new()),
        SecretRequest::Keep(secret) => secret.write(dir).map(|()| Vec::new()),
        SecretRequest::Forget { rsc, param } => {
            secrets::remove(dir, &rsc, &param).map(|()| Vec::new())
        }
        SecretRequest::Newer(versions) => Ok(newer_secrets(dir, &versions)),
    }
}

/// Whether the secret is web authentication data and this node already has a newer version.
fn is_outdated(dir: &Path, secret: &Secret) -> bool {
    secret.rsc == OWNER && secrets::since_ms(dir, &secret.rsc, &secret.param) > secret.since_ms
}

/// Gives a client's secret a timestamp that makes it the newest version, even if the previous
/// version was timestamped by a clock that runs ahead.
pub(super) fn stamp_as_newest(request: SecretRequest, dir: &Path) -> SecretRequest {
    match request {
        SecretRequest::Keep(secret) => {
            let before_ms = secrets::since_ms(dir, &secret.rsc, &secret.param);
            let after_ms = before_ms.map_or(0, |before_ms| before_ms.saturating_add(1));
            let since_ms = Some(wall_ms().max(after_ms));
            SecretRequest::Keep(Secret { since_ms, ..secret })
        }
        other => other,
    }
}

/// Returns each listed secret that the requester lacks, or of which this node has a newer version.
/// A manually created secret has no timestamp, so it never replaces an existing secret.
fn newer_secrets(dir: &Path, versions: &[SecretVersionInfo]) -> Vec<Secret> {
    let read_if_newer = |it: &SecretVersionInfo| {
        let secret = Secret::read(dir, &it.rsc, &it.param)?;
        let is_newer = match it.since_ms {
            None => true,
            Some(theirs_ms) => secret.since_ms.is_some_and(|ours_ms| ours_ms > theirs_ms),
        };
        is_newer.then_some(secret)
    };
    versions.iter().filter_map(read_if_newer).collect()
}

impl Service {
    /// Sends the request to all members that run resources and returns their results.
    pub(super) async fn broadcast_secret_request(
        &self,
        request: SecretRequest,
    ) -> Vec<SecretResponse> {
        let members = self.raft.local().members.clone();
        let runs = members.values().filter(|it| it.role.runs_resources());
        let tasks = runs.map(|member| {
            let (id, name) = (member.id, member.name.to_string());
            let (own, peers, request) = (id == self.me, self.peers.clone(), request.clone());
            let dir = self.executor.agent_environment().secrets.clone();
            tokio::spawn(async move {
                let result = match own {
                    true => Ok(handle_request(dir, request).await),
                    false => request_from_member(&peers, id, request).await,
                };
                member_result(name, result)
            })
        });
        let tasks: Vec<_> = tasks.collect();
        let mut all = Vec::new();
        for response in tasks {
            all.extend(response.await.ok());
        }
        all
    }
}

fn member_result(node: String, result: Result<PeerResponse, String>) -> SecretResponse {
    let (away, why) = match result {
        Ok(result) => (false, result.read::<SecretRequest>().err()),
        Err(why) => (true, Some(why)),
    };
    SecretResponse { node, away, why }
}

pub(super) async fn request_from_member(
    peers: &Peers,
    id: NodeId,
    request: SecretRequest,
) -> Result<PeerResponse, String> {
    let call = PeerRequest::from(PeerCall::Secrets(request));
    match tokio::time::timeout(REQUEST_TIMEOUT, peers.call(id, &call)).await {
        Ok(result) => result.map_err(|why| why.to_string()),
        Err(_) => Err(format!(
            "no response within {} s",
            REQUEST_TIMEOUT.as_secs()
        )),
    }
}

/// Runs the sync loop. A configuration change triggers a sync immediately. This includes the
/// changes that a node receives when it rejoins.
pub(super) async fn run_sync_loop(raft: Raft, peers: Peers, me: NodeId, dir: PathBuf) {
    let (mut last_version, mut referenced) = (None, Vec::new());
    // The number of checks since the last change, and the number of consecutive syncs that left a
    // secret missing.
    let (mut checks, mut incomplete_syncs) = (0, 0);
    let (mut syncs, mut has_pruned) = (0, false);
    let (mut checked, mut had_owner) = ((None, None), BTreeSet::new());
    loop {
        let state = raft.local();
        // A witness gets no secrets, but its role may change.
        if !state
            .members
            .get(&me)
            .is_some_and(|it| it.role.runs_resources())
        {
            crate::clock::next_beat(CHECK_INTERVAL).await;
            continue;
        }
        let version = state.cib.version();
        let version = Some((version.admin_epoch, version.epoch));
        if last_version != version {
            let mut now = referenced_secrets(&state.cib);
            now.extend(TokenRegistry::names(state.next_id.0));
            has_pruned &= now == referenced;
            referenced = now;
            (last_version, checks, incomplete_syncs) = (version, 0, 0);
        }
        let trial = state.trial.as_ref().map(|it| it.number);
        if (checked != (version, trial) || checks % CHECKS_PER_CLEANUP == 0)
            && remove_ownerless(&raft, &dir, &mut had_owner).await
        {
            checked = (version, trial);
        }
        let mut others: Vec<NodeId> = state
            .members
            .values()
            .filter(|it| it.id != me && it.role.runs_resources())
            .map(|it| it.id)
            .collect();
        if !has_pruned && checks % CHECKS_PER_SYNC == 0 && raft.barrier().await.is_ok() {
            let referenced = referenced_secrets(&raft.local().cib);
            has_pruned = remove_deleted(&peers, &others, &dir, &referenced).await;
        }
        let is_urgent = (1..=MAX_URGENT_SYNCS).contains(&incomplete_syncs);
        let due = checks % CHECKS_PER_SYNC == 0 || is_urgent;
        if due && !referenced.is_empty() && !others.is_empty() {
            // An agent may be about to need a resource's secret.
            let is_needed = is_urgent || checks == 0 && referenced.iter().any(|it| it.0 != OWNER);
            if others.len() > MAX_ROUTINE_PEERS && syncs > 0 && !is_needed {
                let first = (me.0 as usize + syncs * SAMPLED_PEERS) % others.len();
                others.rotate_left(first);
                others.truncate(SAMPLED_PEERS);
            }
            syncs += 1;
            let missing = fetch_from_peers(&peers, &others, &dir, referenced.clone()).await;
            incomplete_syncs = if missing { incomplete_syncs + 1 } else { 0 };
        }
        checks += 1;
        crate::clock::next_beat(CHECK_INTERVAL).await;
    }
}

/// Whether this configuration has the object to which a secret belongs.
pub(super) fn has_owner(configuration: &Element, rsc: &str) -> bool {
    let id = rsc.split(':').next().unwrap_or(rsc);
    rsc == OWNER || configuration.find_id(id).is_some()
}

/// Removes the secrets of deleted resources, unless a pending rollback or a stop needs them.
/// `had_owner` has the resources that this daemon has seen with a secret. Returns whether it is done.
async fn remove_ownerless(raft: &Raft, dir: &Path, had_owner: &mut BTreeSet<String>) -> bool {
    let store = dir.to_owned();
    let list = move || {
        let stored_before = |until_ms| secrets::stored_before(&store, until_ms);
        (
            stored_before(i64::MAX),
            stored_before(wall_ms() - UNOWNED_MS),
        )
    };
    let (mut stored, old) = tokio::task::spawn_blocking(list).await.unwrap_or_default();
    let is_needed = |state: &State, rsc: &str| {
        let pending = state.trial.iter().map(|it| &it.before);
        (pending.chain(state.cib.configuration())).any(|it| has_owner(it, rsc))
    };
    let local = raft.local();
    had_owner.retain(|rsc| stored.iter().any(|it| it.0 == *rsc));
    let owned = stored.extract_if(.., |it| is_needed(&local, &it.0));
    had_owner.extend(owned.map(|it| it.0));
    // A new secret reaches the members before its resource does.
    let ownerless = |it: &(String, String)| had_owner.contains(&it.0) || old.contains(it);
    stored.retain(ownerless);
    if stored.is_empty() {
        return true;
    }
    let Ok(state) = raft.barrier().await else {
        return false;
    };
    let is_active = |rsc: &str| ownership::owners_of(&state.cib, rsc).next().is_some();
    let is_done = !stored.iter().any(|it| is_active(&it.0));
    for (rsc, param) in stored {
        if !is_needed(&state, &rsc) && !is_active(&rsc) {
            tracing::info!(resource = %rsc, "removing the secret {param} of the deleted resource {rsc}");
            handle_request(dir.to_owned(), SecretRequest::Forget { rsc, param }).await;
        }
    }
    is_done
}

/// Removes the secrets whose deletion this node has missed: nothing refers to them, and no other
/// member has them. Returns whether all
/// members have responded.
async fn remove_deleted(
    peers: &Peers,
    others: &[NodeId],
    dir: &Path,
    referenced: &[(String, String)],
) -> bool {
    // A new secret reaches the members one by one, and its reference follows.
    let (store, until_ms) = (
        dir.to_owned(),
        wall_ms() - 2 * REQUEST_TIMEOUT.as_millis() as i64,
    );
    let stored = tokio::task::spawn_blocking(move || secrets::stored_before(&store, until_ms));
    let mut unused = stored.await.unwrap_or_default();
    unused.retain(|it| it.0 != OWNER && !referenced.contains(it));
    if others.is_empty() {
        return true;
    }
    for id in others {
        if unused.is_empty() {
            break;
        }
        let wanted = unused
            .iter()
            .cloned()
            .map(|(rsc, param)| SecretVersionInfo {
                rsc,
                param,
                since_ms: None,
            });
        let response =
            request_from_member(peers, *id, SecretRequest::Newer(wanted.collect())).await;
        let Ok(theirs) = response.and_then(|it| it.read::<SecretRequest>()) else {
            return false;
        };
        unused.retain(|(rsc, param)| !theirs.iter().any(|it| (&it.rsc, &it.param) == (rsc, param)));
    }
    for (rsc, param) in unused {
        tracing::info!(resource = %rsc, "removing the deleted secret {param} of {rsc}");
        handle_request(dir.to_owned(), SecretRequest::Forget { rsc, param }).await;
    }
    true
}

/// Returns the resource and parameter names of all secrets that the configuration references.
pub(super) fn referenced_secrets(cib: &Cib) -> Vec<(String, String)> {
    let resources = cib.section("resources").into_iter();
    let primitives = resources
        .flat_map(|it| it.descendants())
        .filter(|it| it.is("primitive"));
    let secrets = primitives.flat_map(|primitive| {
        let sets = primitive.children_named("instance_attributes");
        let pairs = sets.flat_map(|set| set.children());
        let secret = pairs.filter(|pair| pair.get("value") == Some(secrets::REFERENCE));
        secret.filter_map(|pair| Some((primitive.id()?.to_owned(), pair.get("name")?.to_owned())))
    });
    secrets.collect()
}

/// Fetches missing and newer secrets from peers. Returns whether any is still missing.
pub(super) async fn fetch_from_peers(
    peers: &Peers,
    others: &[NodeId],
    dir: &Path,
    names: Vec<(String, String)>,
) -> bool {
    let store_dir = dir.to_owned();
    let versions = tokio::task::spawn_blocking(move || {
        let versions = names.into_iter().map(|(rsc, param)| SecretVersionInfo {
            since_ms: secrets::since_ms(&store_dir, &rsc, &param),
            rsc,
            param,
        });
        versions.collect::<Vec<_>>()
    });
    let Ok(versions) = versions.await else {
        return true;
    };
    let tasks: Vec<_> = others
        .iter()
        .map(|id| {
            let (peers, id, request) = (peers.clone(), *id, SecretRequest::Newer(versions.clone()));
            tokio::spawn(async move { request_from_member(&peers, id, request).await })
        })
        .collect();
    let mut newest: BTreeMap<(String, String), Secret> = BTreeMap::new();
    for result in tasks {
        // Skip peers that are offline.
        let Ok(Ok(result)) = result.await else {
            continue;
        };
        for secret in result.read::<SecretRequest>().unwrap_or_default() {
            let key = (secret.rsc.clone(), secret.param.clone());
            let older = newest
                .get(&key)
                .is_none_or(|it| it.since_ms < secret.since_ms);
            if older {
                newest.insert(key, secret);
            }
        }
    }
    // Web authentication data never counts as missing, because the cluster may have none.
    let is_missing = |it: &&SecretVersionInfo| it.since_ms.is_none() && it.rsc != OWNER;
    let mut missing = versions.iter().filter(is_missing).count();
    for (key, secret) in newest {
        let was_missing = versions
            .iter()
            .filter(is_missing)
            .any(|it| (&it.rsc, &it.param) == (&key.0, &key.1));
        let description = format!("the secret {} of {}", key.1, key.0);
        match handle_request(dir.to_owned(), SecretRequest::Keep(secret)).await {
            PeerResponse::Refused(why) => tracing::warn!(
                resource = %key.0,
                error = %why,
                "failed to store {description}: {why}"
            ),
            _ if key.0 == OWNER => tracing::debug!(
                resource = %key.0,
                "received {description} from another node"
            ),
            _ => {
                tracing::info!(resource = %key.0, "received {description} from another node");
                missing -= usize::from(was_missing);
            }
        }
    }
    missing > 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    #[test]
    fn node_receives_missing_and_newer_secrets() {
        let dir = tempfile::tempdir().expect("a folder");
        let secret = |param: &str, since_ms| Secret {
            rsc: "db".into(),
            param: param.into(),
            value: "s3cret".into(),
            since_ms,
        };
        for secret in [secret("set", Some(20)), secret("by_hand", None)] {
            secret.write(dir.path()).expect("writable");
        }
        let of = |param: &str, since_ms| {
            let versions = SecretVersionInfo {
                rsc: "db".into(),
                param: param.into(),
                since_ms,
            };
            newer_secrets(dir.path(), &[versions]).len()
        };
        assert_eq!((of("set", None), of("by_hand", None)), (1, 1));
        assert_eq!((of("set", Some(10)), of("set", Some(20))), (1, 0));
        assert_eq!((of("by_hand", Some(10)), of("other", None)), (0, 0));
    }

    #[test]
    fn finds_secrets_referenced_by_the_configuration() {
        let text = "<cib validate-with='pacemaker-4.0'><configuration><crm_config/><nodes/><resources><group id='g'>\
            <primitive id='db' class='ocf' provider='systole' type='Dummy'><instance_attributes id='a'>\
            <nvpair id='a1' name='pw' value='lrm://'/><nvpair id='a2' name='user' value='me'/></instance_attributes></primitive>\
            </group></resources><constraints/></configuration><status/></cib>";
        let cib = Cib::parse(text, &Limits::CIB).expect("well-formed");
        assert_eq!(
            referenced_secrets(&cib),
            [("db".to_owned(), "pw".to_owned())]
        );
    }
}
