//! Cluster bootstrap and node joining.

use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::ca::{self, CertificateSpec, ClusterCa, KeyAndCsr};
use super::join_tokens::JoinTokenSpec;
use super::node::{create_data_dir, read_text_file, write_private_file};
use super::remote_enrollment::EnrollmentResponse;
use super::wire::peer_client::PeerClient;
use super::{ADMIN_GROUP, Error, JoinToken, NodeConfig, Paths, Profile, convert, path};
use super::{short_token, tls};
use crate::cib::Cib;
use crate::cib::config::options;
use crate::clock;
use crate::raft::{
    ClusterChange, HistoryEntry, Identity, Level, MemberRole, Outcome, Raft, State, Store,
};
use crate::terms::{CrmExit, NodeId, NodeName};

/// Parameters of `init`.
#[derive(Debug, Clone)]
pub struct BootstrapParams {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of this node.
    pub name: NodeName,
    /// Addresses on which this node listens for peers, and which it advertises to them.
    pub addresses: Vec<SocketAddr>,
    /// Listen addresses for lease traffic. If empty, the peer addresses are used with their
    /// port + 1.
    pub lease_addresses: Vec<SocketAddr>,
}

/// Parameters of `join`.
#[derive(Debug, Clone)]
pub struct JoinParams {
    /// The join token.
    pub token: JoinToken,
    /// Name of this node.
    pub name: NodeName,
    /// Addresses on which this node listens for peers, and which it advertises to them.
    pub addresses: Vec<SocketAddr>,
    /// Listen addresses for lease traffic. If empty, the peer addresses are used with their
    /// port + 1.
    pub lease_addresses: Vec<SocketAddr>,
}

/// Bootstraps a one-node cluster in this data directory. Runs before the daemon is started.
///
/// # Errors
/// Fails if the node is already a member, or a file cannot be written.
pub fn init(paths: &Paths, params: BootstrapParams) -> Result<NodeConfig, Error> {
    init_with(paths, params, &[], None)
}

/// Like [`init`], but the new cluster continues the configuration history of an earlier one, and
/// accepts the pre-shared token with this secret and these properties.
///
/// # Errors
/// Fails if the node is already a member, or a file cannot be written.
#[doc(hidden)]
pub fn init_with(
    paths: &Paths,
    params: BootstrapParams,
    history: &[HistoryEntry],
    token: Option<(String, JoinTokenSpec)>,
) -> Result<NodeConfig, Error> {
    let mut state = State::with_history(history);
    if let Some((secret, spec)) = &token {
        let record = spec.record(secret);
        Arc::make_mut(&mut state.tokens).insert(record.hash.clone(), record);
    }
    let state = (!history.is_empty() || token.is_some()).then_some(state);
    bootstrap(paths, params, NodeId(1), |_| Ok(state))
}

/// Creates a cluster identity, a CA and the files of the first node. The cluster starts with the
/// state that `initial_state` returns, or else with an empty one.
pub(super) fn bootstrap(
    paths: &Paths,
    params: BootstrapParams,
    node: NodeId,
    initial_state: impl FnOnce(&NodeConfig) -> Result<Option<State>, Error>,
) -> Result<NodeConfig, Error> {
    ensure_not_member(paths)?;
    check_name(&params.name)?;
    create_data_dir(&paths.data)?;
    let cluster = Uuid::new_v4();
    let authority = ClusterCa::create(cluster)?;
    let key = KeyAndCsr::create(None)?;
    let spec = CertificateSpec {
        cluster,
        node,
        generation: 1,
        until_s: certificate_expiry(&Cib::default(), clock::wall_s()),
    };
    let certificate = authority.sign(&key.request, spec)?;
    authority.save(&paths.data)?;
    write_private_file(&paths.data.join("node.key"), &key.key_pem)?;
    let config = NodeConfig {
        cluster_name: params.cluster_name,
        cluster,
        node,
        incarnation: Uuid::new_v4(),
        founder: true,
        key: ca::csr_key_fingerprint(&key.request)?,
        name: params.name,
        role: MemberRole::Voter,
        addresses: params.addresses,
        lease_addresses: params.lease_addresses,
        profile: Profile::default(),
        admin_group: ADMIN_GROUP.into(),
        watchdog: None,
        sbd: None,
        metrics: None,
        web: None,
    };
    let ca = tls::to_pem(authority.certificate());
    let state = initial_state(&config)?;
    write_member_files(paths, &config, &ca, &certificate, state.as_ref())?;
    Ok(config)
}

/// Writes the certificates, the store and finally the configuration, which marks the node as a
/// member.
fn write_member_files(
    paths: &Paths,
    config: &NodeConfig,
    ca: &str,
    own: &[u8],
    initial_state: Option<&State>,
) -> Result<(), Error> {
    write_private_file(&paths.data.join("ca.pem"), ca)?;
    write_private_file(&paths.data.join("node.pem"), &tls::to_pem(own))?;
    remove_leftover(paths, "raft.redb")?;
    remove_leftover(paths, "raft.tail")?;
    let Identity { .. } = config.identity();
    Store::create(&paths.data, config.identity())?;
    if let Some(state) = initial_state {
        Store::import_state(&paths.data, state)?;
    }
    config.save(paths)
}

/// Removes a file that an attempt left behind when it failed before writing the configuration.
fn remove_leftover(paths: &Paths, name: &str) -> Result<(), Error> {
    let path = paths.data.join(name);
    match std::fs::remove_file(&path) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
            Err(super::node::file_error("remove", &path, &e))
        }
        _ => Ok(()),
    }
}

/// Checks that this machine is not already a member.
///
/// # Errors
/// Names the cluster that it belongs to.
pub fn ensure_not_member(paths: &Paths) -> Result<(), Error> {
    if !paths.config().exists() {
        return Ok(());
    }
    let config = NodeConfig::load(paths)?;
    Err(Error::Joined {
        node: config.node,
        cluster: config.cluster_name,
        path: paths.data.display().to_string(),
    })
}

/// Validates a node name. Names are used in paths, attributes and environment variables.
pub fn check_name(name: &NodeName) -> Result<(), Error> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let text = name.as_str();
    let is_valid = !text.is_empty()
        && text.len() <= 253
        && text.chars().all(plain)
        && text.starts_with(|c: char| c.is_ascii_alphanumeric());
    if is_valid {
        return Ok(());
    }
    Err(Error::Refused {
        exit: CrmExit::USAGE,
        message: format!(
            "`{text}` is not a valid node name: use letters, digits, `-`, `_` and `.`, and start \
             with a letter or digit"
        ),
    })
}

/// The request of a node that has no certificate yet.
#[derive(Serialize, Deserialize)]
pub(super) struct JoinRequest {
    pub(super) secret: String,
    pub(super) name: NodeName,
    pub(super) addresses: Vec<SocketAddr>,
    /// The certificate signing request, in base64.
    pub(super) request: String,
    /// Whether to enroll as the remote node that the token names, rather than as a member.
    #[serde(default)]
    pub(super) remote: bool,
    /// The highest cluster level that the node's software supports.
    #[serde(default)]
    pub(super) speaks: Level,
    /// The node's [`super::PROTOCOL`], or 0 if its release sends none.
    #[serde(default)]
    pub(super) protocol: u32,
}

/// The requests allowed without a certificate.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum UnauthenticatedRequest {
    /// Resolves a short token's code to the rest of the token.
    Resolve(short_token::ResolveRequest),
    Join(JoinRequest),
}

/// The response to an unauthenticated request.
#[derive(Serialize, Deserialize)]
pub(super) enum JoinResponse {
    #[serde(rename = "Welcome")]
    Accepted(Box<JoinAccepted>),
    #[serde(rename = "Told")]
    Resolved(Box<short_token::ResolveResponse>),
    Enrolled(Box<EnrollmentResponse>),
    Refused {
        exit: CrmExit,
        message: String,
    },
}

#[derive(Serialize, Deserialize)]
pub(super) struct JoinAccepted {
    id: NodeId,
    role: MemberRole,
    cluster_name: String,
    /// The trusted CA certificates as PEM, the signing CA first.
    ca: String,
    /// The node's certificate as PEM.
    certificate: String,
    /// The CA's key and certificate as PEM; `None` for a witness. Every member that runs resources
    /// gets the key and can therefore admit nodes. This is acceptable because those members are
    /// fully trusted anyway.
    ca_key: Option<String>,
    /// The timing profile of the admitting member.
    #[serde(default)]
    profile: Profile,
}

/// Admits joining nodes on a member that has the CA key.
pub struct JoinHandler {
    pub(super) paths: Paths,
    pub(super) cluster: Uuid,
    failed_attempts: short_token::FailedAttempts,
    /// This member's timing profile, which new members inherit.
    profile: Profile,
}

impl JoinHandler {
    /// Returns `None` on a member without the CA key.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn load(paths: &Paths, cluster: Uuid) -> Result<Option<Self>, Error> {
        let handler = Self::new(paths, cluster)?;
        Ok(handler.can_sign()?.then_some(handler))
    }

    /// Returns a handler that admits nodes whenever this member has the CA key.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    #[doc(hidden)]
    pub fn new(paths: &Paths, cluster: Uuid) -> Result<Self, Error> {
        Ok(Self {
            paths: paths.clone(),
            cluster,
            failed_attempts: short_token::FailedAttempts::default(),
            profile: NodeConfig::load(paths)?.profile,
        })
    }

    pub(super) fn can_sign(&self) -> Result<bool, Error> {
        Ok(!ClusterCa::all(&self.paths.data)?.is_empty())
    }

    /// Returns the signing CA and the PEM of all trusted CAs, the signing one first.
    pub(super) fn signing_ca(&self, state: &State) -> Result<(ClusterCa, String), Error> {
        let signing = state.signing_ca();
        let all = ClusterCa::all(&self.paths.data)?.into_iter();
        let mut all = all.filter(|it| signing.is_none_or(|w| w.fingerprint == it.fingerprint()));
        let authority = all.next().ok_or_else(|| Error::Refused {
            exit: CrmExit::UNSATISFIED,
            message:
                "this member cannot sign certificates while the cluster CA is being rotated: try \
                 another member"
                    .into(),
        })?;
        let first = authority.fingerprint();
        let others = state.authorities.iter();
        let others = others.filter(|it| it.fingerprint != first);
        let mut trusted = tls::to_pem(authority.certificate());
        others.for_each(|it| trusted.push_str(&it.pem));
        Ok((authority, trusted))
    }

    pub(super) async fn handle_request(
        &self,
        raft: &Raft,
        request: UnauthenticatedRequest,
    ) -> JoinResponse {
        let admitted = match request {
            UnauthenticatedRequest::Resolve(resolve) => self
                .resolve_short_token(raft, &resolve)
                .await
                .map(|resolved| JoinResponse::Resolved(Box::new(resolved))),
            UnauthenticatedRequest::Join(join_request) => self.admit_node(raft, join_request).await,
        };
        admitted.unwrap_or_else(|e| JoinResponse::Refused {
            exit: e.exit(),
            message: e.to_string(),
        })
    }

    async fn resolve_short_token(
        &self,
        raft: &Raft,
        resolve: &short_token::ResolveRequest,
    ) -> Result<short_token::ResolveResponse, Error> {
        // The local copy may be stale.
        let state = raft.barrier().await?;
        require_founded(&state)?;
        let (authority, _) = self.signing_ca(&state)?;
        self.failed_attempts
            .resolve(&state, &authority.fingerprint(), resolve)
    }

    async fn admit_node(
        &self,
        raft: &Raft,
        join_request: JoinRequest,
    ) -> Result<JoinResponse, Error> {
        // Nothing in its request tells the last release from those before it.
        if join_request.protocol < super::PROTOCOL {
            return Err(Error::Refused {
                exit: CrmExit::UNSATISFIED,
                message: "the new node runs an earlier release: install the members' release on \
                          it, then retry with the same token"
                    .into(),
            });
        }
        if join_request.remote {
            self.enrol(raft, &join_request.secret, &join_request.request)
                .await
                .map(|enrolled| JoinResponse::Enrolled(Box::new(enrolled)))
        } else {
            self.admit_member(raft, join_request)
                .await
                .map(|accepted| JoinResponse::Accepted(Box::new(accepted)))
        }
    }

    async fn admit_member(
        &self,
        raft: &Raft,
        join_request: JoinRequest,
    ) -> Result<JoinAccepted, Error> {
        check_name(&join_request.name)?;
        let request = decode_csr(&join_request.request)?;
        let key = ca::csr_key_fingerprint(&request)?;
        // Check that this member can sign before consuming the token.
        self.signing_ca(&raft.local())?;
        // A pre-shared token exists before the first member does.
        require_founded(&raft.local())?;
        let hash = JoinToken::hash(&join_request.secret);
        let join = ClusterChange::Join {
            hash: hash.clone(),
            now_s: clock::wall_s(),
            name: join_request.name,
            addresses: join_request.addresses,
            key,
            speaks: join_request.speaks,
        };
        let id = match propose(raft, join).await? {
            Outcome::Joined { id } => id,
            other => {
                return Err(Error::Refused {
                    exit: other.exit(),
                    message: other.message().unwrap_or_default(),
                });
            }
        };
        super::roles::settle_role(raft, id, &hash).await?;
        let state = raft.barrier().await?;
        let role = state
            .members
            .get(&id)
            .map_or(MemberRole::Learner, |member| member.role);
        let (authority, trusted) = self.signing_ca(&state)?;
        let spec = CertificateSpec {
            cluster: self.cluster,
            node: id,
            generation: 1,
            until_s: certificate_expiry(&state.cib, clock::wall_s()),
        };
        let certificate = authority.sign(&request, spec)?;
        tracing::info!(node = %id, "node {id} joined as {role}");
        Ok(JoinAccepted {
            id,
            role,
            cluster_name: state.name.clone(),
            ca: trusted,
            certificate: tls::to_pem(&certificate),
            ca_key: role.runs_resources().then(|| authority.to_pem()),
            profile: self.profile,
        })
    }
}

/// Fails until the cluster's first member is recorded. `join --wait` retries on the exit status.
fn require_founded(state: &State) -> Result<(), Error> {
    state.uuid.map(drop).ok_or_else(|| Error::Refused {
        exit: CrmExit::QUORUM,
        message: "the cluster is still starting: retry, or use `systole join --wait`".into(),
    })
}

/// Proposes a change for a client that has presented only a token secret. A change that would be
/// rejected is not proposed; otherwise anyone who can reach the port could fill the Raft log.
pub(super) async fn propose(raft: &Raft, change: ClusterChange) -> Result<Outcome, Error> {
    if raft.local().dry_run(&change).message().is_some() {
        // The local copy may be stale.
        let outcome = raft.barrier().await?.dry_run(&change);
        if outcome.message().is_some() {
            return Ok(outcome);
        }
    }
    Ok(raft.change(change).await?.outcome)
}

/// Returns the expiry of a certificate issued now; `None` for no expiry.
pub fn certificate_expiry(cib: &Cib, now_s: i64) -> Option<i64> {
    let days = options::integer(cib, CERTIFICATE_DAYS_OPTION);
    (days > 0).then(|| now_s.saturating_add(days.saturating_mul(86_400)))
}

/// The cluster option for certificate validity in days.
pub const CERTIFICATE_DAYS_OPTION: &str = "certificate-days";

pub(super) fn decode_csr(base64: &str) -> Result<Vec<u8>, Error> {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD
        .decode(base64)
        .map_err(|e| Error::Tls(format!("the signing request is malformed: {e}")))
}

/// Joins the cluster that issued the token. Runs before the daemon is started. Can be retried after
/// a failure: the same node gets the same id.
///
/// # Errors
/// Fails if the token is invalid or the cluster rejects the request.
pub async fn join(paths: &Paths, params: JoinParams) -> Result<NodeConfig, Error> {
    use base64::Engine as _;
    ensure_not_member(paths)?;
    super::remote_enrollment::reject_if_remote_node(paths)?;
    check_name(&params.name)?;
    let token = &params.token;
    create_data_dir(&paths.data)?;
    let key_path = paths.data.join("node.key");
    let old = key_path
        .exists()
        .then(|| read_text_file(&key_path))
        .transpose()?;
    let key = KeyAndCsr::create(old.as_deref())?;
    write_private_file(&key_path, &key.key_pem)?;

    let request = JoinRequest {
        secret: token.secret.clone(),
        name: params.name.clone(),
        addresses: params.addresses.clone(),
        request: base64::engine::general_purpose::STANDARD.encode(&key.request),
        remote: false,
        speaks: Level::MAX_SUPPORTED,
        protocol: super::PROTOCOL,
    };
    let JoinResponse::Accepted(accepted) = send_join_request(token, &request).await? else {
        return Err(Error::Tls("unexpected response from the cluster".into()));
    };
    let accepted = *accepted;
    let ca = tls::parse_pem_certificate(accepted.ca.as_bytes(), "the cluster's certificate")?;
    let own =
        tls::parse_pem_certificate(accepted.certificate.as_bytes(), "this node's certificate")?;
    if tls::fingerprint(&ca) != token.ca_fingerprint
        || tls::certificate_node_id(&own) != Some(accepted.id)
    {
        return Err(Error::Tls(
            "the cluster's response does not match the token".into(),
        ));
    }
    match &accepted.ca_key {
        Some(ca_key) => write_private_file(&paths.data.join("ca.key"), ca_key)?,
        None => remove_leftover(paths, "ca.key")?,
    }
    let config = NodeConfig {
        cluster_name: accepted.cluster_name,
        cluster: token.cluster,
        node: accepted.id,
        incarnation: Uuid::new_v4(),
        founder: false,
        key: ca::csr_key_fingerprint(&key.request)?,
        name: params.name,
        role: accepted.role,
        addresses: params.addresses,
        lease_addresses: params.lease_addresses,
        profile: accepted.profile,
        admin_group: ADMIN_GROUP.into(),
        watchdog: None,
        sbd: None,
        metrics: None,
        web: None,
    };
    super::rejoin::write_receipt(paths, token)?;
    write_member_files(paths, &config, &accepted.ca, &own, None)?;
    Ok(config)
}

/// Sends the request to each member in the token until one responds.
pub(super) async fn send_join_request(
    token: &JoinToken,
    request: &JoinRequest,
) -> Result<JoinResponse, Error> {
    let config = tls::pinned_client_config(token.ca_fingerprint.clone())?;
    let mut failed = Vec::new();
    for address in &token.addresses {
        let name = tls::any_node(token.cluster);
        let channel = path::one_shot_channel(*address, name, Arc::clone(&config));
        match PeerClient::new(channel)
            .join(convert::encode_frame(request))
            .await
        {
            Ok(response) => match convert::decode_frame(response.get_ref()) {
                Ok(JoinResponse::Refused { exit, message }) => {
                    return Err(Error::Refused { exit, message });
                }
                Ok(accepted) => return Ok(accepted),
                Err(e) => failed.push(format!("{address}: {}", e.message())),
            },
            Err(e) => failed.push(describe_rpc_failure(*address, &e)),
        }
    }
    // No member responded. If the token is old, its cluster may no longer exist. Mention the
    // token's expiry only as a hint, because the cluster's clock decides whether a token has
    // expired.
    let late_s = clock::wall_s() - token.expires_s;
    if late_s >= 0 {
        failed.push(format!(
            "by this machine's clock, the token expired {late_s} s ago"
        ));
    }
    Err(Error::Unreachable {
        to: "the cluster".into(),
        detail: failed.join("; "),
    })
}

pub(super) fn describe_rpc_failure(address: SocketAddr, status: &tonic::Status) -> String {
    use std::error::Error as _;
    let mut why = format!("{address}: {}", status.message());
    let mut source = status.source();
    while let Some(inner) = source {
        why = inner.to_string();
        source = inner.source();
    }
    why
}
