//! Replicates resource secrets to all members over the cluster's own connections. Each member
//! periodically checks that it has the secrets that the configuration references, and fetches those
//! it missed while offline.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::service::Service;
use crate::cib::Cib;
use crate::clock::wall_ms;
use crate::process::secrets::{self, Secret};
use crate::raft::Raft;
use crate::rpc::{
    OWNER, PeerCall, PeerRequest, PeerResponse, Peers, SecretRequest, SecretResponse,
    SecretVersionInfo, TokenRegistry,
};
use crate::terms::NodeId;

/// Timeout for a request to a member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between configuration checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of checks between two syncs with peers.
const CHECKS_PER_SYNC: u32 = 10;
/// While a secret is missing, sync on every check up to this many times, since it may be needed
/// soon.
const MAX_URGENT_SYNCS: u32 = 30;

/// Handles a secrets request from another member or from this one.
pub(super) async fn handle_request(folder: PathBuf, ask: SecretRequest) -> PeerResponse {
    // Writes block on fsync.
    let done = tokio::task::spawn_blocking(move || {
        // A secret consists of several files, and several members may send it concurrently.
        let _turn = STORE_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        apply_request(&folder, ask)
    });
    match done.await {
        Ok(Ok(told)) => PeerResponse::to::<SecretRequest>(&told),
        Ok(Err(why)) => PeerResponse::Refused(why.to_string()),
        Err(why) => PeerResponse::Refused(why.to_string()),
    }
}

static STORE_LOCK: Mutex<()> = Mutex::new(());

fn apply_request(folder: &Path, ask: SecretRequest) -> std::io::Result<Vec<Secret>> {
    match ask {
        // Two updates in quick succession may arrive out of order.
        SecretRequest::Keep(secret) if is_outdated(folder, &secret) => Ok(Vec::new()),
        SecretRequest::Keep(secret) => secret.write(folder).map(|()| Vec::new()),
        SecretRequest::Forget { rsc, param } => {
            secrets::remove(folder, &rsc, &param).map(|()| Vec::new())
        }
        SecretRequest::Newer(known) => Ok(newer_secrets(folder, &known)),
    }
}

/// Whether this is web authentication data of which this node has a newer version.
fn is_outdated(folder: &Path, secret: &Secret) -> bool {
    secret.rsc == OWNER && secrets::since_ms(folder, &secret.rsc, &secret.param) > secret.since_ms
}

/// Timestamps a client's secret as the newest version, even if the previous one was set by a clock
/// that runs ahead.
pub(super) fn stamp_as_newest(ask: SecretRequest, folder: &Path) -> SecretRequest {
    match ask {
        SecretRequest::Keep(secret) => {
            let before_ms = secrets::since_ms(folder, &secret.rsc, &secret.param);
            let after_ms = before_ms.map_or(0, |before_ms| before_ms.saturating_add(1));
            let since_ms = Some(wall_ms().max(after_ms));
            SecretRequest::Keep(Secret { since_ms, ..secret })
        }
        other => other,
    }
}

/// Returns those of the listed secrets that are newer on this node. A manually created secret never
/// replaces another.
fn newer_secrets(folder: &Path, known: &[SecretVersionInfo]) -> Vec<Secret> {
    let here = |it: &SecretVersionInfo| {
        let secret = Secret::read(folder, &it.rsc, &it.param)?;
        let wanted = match it.since_ms {
            None => true,
            Some(theirs_ms) => secret.since_ms.is_some_and(|ours_ms| ours_ms > theirs_ms),
        };
        wanted.then_some(secret)
    };
    known.iter().filter_map(here).collect()
}

impl Service {
    /// Sends the request to all members that run resources and returns their results.
    pub(super) async fn broadcast_secret_request(&self, ask: SecretRequest) -> Vec<SecretResponse> {
        let members = self.raft.local().members.clone();
        let runs = members.values().filter(|it| it.role.runs_resources());
        let asked = runs.map(|member| {
            let (id, name) = (member.id, member.name.to_string());
            let (own, peers, ask) = (id == self.me, self.peers.clone(), ask.clone());
            let folder = self.executor.place().secrets.clone();
            tokio::spawn(async move {
                let answer = match own {
                    true => Ok(handle_request(folder, ask).await),
                    false => request_from_member(&peers, id, ask).await,
                };
                member_result(name, answer)
            })
        });
        let asked: Vec<_> = asked.collect();
        let mut all = Vec::new();
        for told in asked {
            all.extend(told.await.ok());
        }
        all
    }
}

fn member_result(node: String, answer: Result<PeerResponse, String>) -> SecretResponse {
    let (away, why) = match answer {
        Ok(answer) => (false, answer.read::<SecretRequest>().err()),
        Err(why) => (true, Some(why)),
    };
    SecretResponse { node, away, why }
}

pub(super) async fn request_from_member(
    peers: &Peers,
    id: NodeId,
    ask: SecretRequest,
) -> Result<PeerResponse, String> {
    let call = PeerRequest::from(PeerCall::Secrets(ask));
    match tokio::time::timeout(REQUEST_TIMEOUT, peers.call(id, &call)).await {
        Ok(answer) => answer.map_err(|why| why.to_string()),
        Err(_) => Err(format!(
            "no response within {} s",
            REQUEST_TIMEOUT.as_secs()
        )),
    }
}

/// Runs the sync loop. It syncs immediately when the configuration changes, as it does for a node
/// that rejoins.
pub(super) async fn run_sync_loop(raft: Raft, peers: Peers, me: NodeId, folder: PathBuf) {
    let (mut seen, mut speaks_of) = (None, Vec::new());
    // Checks since the last change, and consecutive syncs that left a secret missing.
    let (mut pauses, mut in_vain) = (0, 0);
    loop {
        let state = raft.local();
        let version = state.cib.version();
        let version = Some((version.admin_epoch, version.epoch));
        if seen != version {
            speaks_of = referenced_secrets(&state.cib);
            speaks_of.extend(TokenRegistry::names(state.next_id.0));
            (seen, pauses, in_vain) = (version, 0, 0);
        }
        let others: Vec<NodeId> = state
            .members
            .values()
            .filter(|it| it.id != me && it.role.runs_resources())
            .map(|it| it.id)
            .collect();
        let hurry = (1..=MAX_URGENT_SYNCS).contains(&in_vain);
        let due = pauses % CHECKS_PER_SYNC == 0 || hurry;
        if due && !speaks_of.is_empty() && !others.is_empty() {
            let missing = fetch_from_peers(&peers, &others, &folder, speaks_of.clone()).await;
            in_vain = if missing { in_vain + 1 } else { 0 };
        }
        pauses += 1;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Returns the resource and parameter names of all secrets that the configuration references.
fn referenced_secrets(cib: &Cib) -> Vec<(String, String)> {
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
    folder: &Path,
    wanted: Vec<(String, String)>,
) -> bool {
    let place = folder.to_owned();
    let known = tokio::task::spawn_blocking(move || {
        let known = wanted.into_iter().map(|(rsc, param)| SecretVersionInfo {
            since_ms: secrets::since_ms(&place, &rsc, &param),
            rsc,
            param,
        });
        known.collect::<Vec<_>>()
    });
    let Ok(known) = known.await else {
        return true;
    };
    let asked: Vec<_> = others
        .iter()
        .map(|id| {
            let (peers, id, ask) = (peers.clone(), *id, SecretRequest::Newer(known.clone()));
            tokio::spawn(async move { request_from_member(&peers, id, ask).await })
        })
        .collect();
    let mut newest: BTreeMap<(String, String), Secret> = BTreeMap::new();
    for answer in asked {
        // Skip peers that are offline or run an earlier release.
        let Ok(Ok(answer)) = answer.await else {
            continue;
        };
        for secret in answer.read::<SecretRequest>().unwrap_or_default() {
            let key = (secret.rsc.clone(), secret.param.clone());
            let older = newest
                .get(&key)
                .is_none_or(|it| it.since_ms < secret.since_ms);
            if older {
                newest.insert(key, secret);
            }
        }
    }
    // Web authentication data never counts as missing: it may not exist.
    let lacks = |it: &&SecretVersionInfo| it.since_ms.is_none() && it.rsc != OWNER;
    let mut missing = known.iter().filter(lacks).count();
    for (key, secret) in newest {
        let was_missing = known
            .iter()
            .filter(lacks)
            .any(|it| (&it.rsc, &it.param) == (&key.0, &key.1));
        let what = format!("the secret {} of {}", key.1, key.0);
        match handle_request(folder.to_owned(), SecretRequest::Keep(secret)).await {
            PeerResponse::Refused(why) => tracing::warn!("failed to store {what}: {why}"),
            _ if key.0 == OWNER => tracing::debug!("received {what} from another node"),
            _ => {
                tracing::info!("received {what} from another node");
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
        let folder = tempfile::tempdir().expect("a folder");
        let secret = |param: &str, since_ms| Secret {
            rsc: "db".into(),
            param: param.into(),
            value: "s3cret".into(),
            since_ms,
        };
        for secret in [secret("set", Some(20)), secret("by_hand", None)] {
            secret.write(folder.path()).expect("writable");
        }
        let of = |param: &str, since_ms| {
            let known = SecretVersionInfo {
                rsc: "db".into(),
                param: param.into(),
                since_ms,
            };
            newer_secrets(folder.path(), &[known]).len()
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
