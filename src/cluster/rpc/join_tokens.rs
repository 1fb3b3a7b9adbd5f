//! Creates, lists and revokes join tokens on a member.

use serde::{Deserialize, Serialize};

use super::ShortCode;
use super::{AdminRequest, CommonAdminHandler, Error, JoinToken, Question, tls};
use crate::clock;
use crate::raft::{ClusterChange, MemberRole, Raft, RoleOrigin, State, TokenRecord, WriteResponse};
use crate::terms::{CrmExit, NodeName};

/// The name of the admin call.
pub const JOIN_TOKENS_CALL: &str = "join-tokens";

/// Maximum lifetime of a join token, in seconds.
const MAX_LIFETIME_S: u64 = 30 * 86_400;
/// How long an expired token is kept, so that an error can say "expired" instead of "unknown".
const RETENTION_S: i64 = 7 * 86_400;
/// Length of a token's id, in hexadecimal digits.
const ID_LENGTH: usize = 12;

/// The properties of a token to create.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTokenSpec {
    /// What the token admits.
    pub kind: JoinTokenKind,
    /// The role of a member that joins with the token.
    pub role: MemberRole,
    /// Whether an operator has asked for a voter. Otherwise the cluster decides whether a member
    /// with the role `Voter` votes.
    #[serde(default)]
    pub keeps_vote: bool,
    /// The lifetime in seconds. It is capped at 30 days.
    pub valid_s: u64,
}

/// What a token admits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinTokenKind {
    /// One member.
    SingleUse,
    /// Any number of members.
    Reusable,
    /// The remote node with this name.
    Remote(NodeName),
}

/// A request about join tokens. The response lists the tokens that it concerns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinTokenRequest {
    /// Creates a token.
    Create {
        /// The token's properties.
        spec: JoinTokenSpec,
        /// Whether to return the short form.
        short: bool,
    },
    /// Lists the tokens with which a node can still join.
    List,
    /// Revokes the token with this id.
    Revoke(String),
}

impl Question<AdminRequest> for JoinTokenRequest {
    type Answer = Vec<JoinTokenInfo>;

    fn request(self) -> AdminRequest {
        let body = serde_json::to_value(self).expect("our types have only string map keys");
        AdminRequest::Call(JOIN_TOKENS_CALL.into(), body)
    }
}

/// A join token as shown to an operator.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTokenInfo {
    /// Identifies the token without revealing its secret.
    pub id: String,
    /// The role of a member that joins with it; `None` for a remote node's token.
    pub role: Option<MemberRole>,
    /// Whether the cluster chooses that member's role. `role` then applies only while there are
    /// fewer than five voters.
    #[serde(default)]
    pub automatic: bool,
    /// The remote node that it enrolls.
    pub remote: Option<NodeName>,
    /// Whether it admits any number of members.
    pub reusable: bool,
    /// Expiry in Unix seconds.
    pub expires_s: i64,
    /// The token itself. It is known only when it is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

impl JoinTokenInfo {
    fn new(state: &State, record: &TokenRecord) -> Self {
        Self {
            id: token_id(record.secret_hash()),
            role: record.remote.is_none().then_some(record.role),
            automatic: record.remote.is_none()
                && origin_of_role(state, record) == RoleOrigin::Automatic,
            remote: record.remote.clone(),
            reusable: record.is_reusable(),
            expires_s: record.expires_s,
            token: None,
        }
    }
}

/// Derives a token's id from the hash of its secret. The hash itself must not be shown, because it
/// authenticates the cluster to the holder of a short token.
fn token_id(hash: &str) -> String {
    tls::fingerprint(hash.as_bytes())[..ID_LENGTH].to_owned()
}

/// Returns who decides the role of a member that joins with this token.
pub(super) fn origin_of_role(state: &State, token: &TokenRecord) -> RoleOrigin {
    match token.role == MemberRole::Voter && !state.is_voter_token(&token_id(token.secret_hash())) {
        true => RoleOrigin::Automatic,
        false => RoleOrigin::Assigned,
    }
}

impl JoinTokenSpec {
    /// Returns the record of a token with this secret that is created now.
    pub(super) fn record(&self, secret: &str) -> TokenRecord {
        let valid_s = i64::try_from(self.valid_s.min(MAX_LIFETIME_S)).expect("a month fits");
        let (hash, expires_s) = (JoinToken::hash(secret), clock::wall_s() + valid_s);
        let remote = match &self.kind {
            JoinTokenKind::Reusable => return TokenRecord::reusable(&hash, self.role, expires_s),
            JoinTokenKind::SingleUse => None,
            JoinTokenKind::Remote(name) => Some(name.clone()),
        };
        TokenRecord {
            hash,
            expires_s,
            role: self.role,
            used: None,
            remote,
        }
    }
}

impl CommonAdminHandler {
    /// Handles a request about join tokens.
    pub(super) async fn handle_join_tokens(
        &self,
        request: JoinTokenRequest,
    ) -> Result<Vec<JoinTokenInfo>, Error> {
        match request {
            JoinTokenRequest::Create { spec, short } => {
                Ok(vec![self.create_token(&spec, short).await?])
            }
            JoinTokenRequest::List => {
                let (state, now_s) = (self.raft.barrier().await?, clock::wall_s());
                let tokens = state.tokens.values();
                let usable = tokens.filter(|it| it.used.is_none() && now_s < it.expires_s);
                let mut usable: Vec<JoinTokenInfo> =
                    usable.map(|it| JoinTokenInfo::new(&state, it)).collect();
                usable.sort_by_key(|it| it.expires_s);
                Ok(usable)
            }
            JoinTokenRequest::Revoke(id) => {
                let state = self.raft.barrier().await?;
                let mut tokens = state.tokens.values();
                let Some(record) = tokens.find(|it| token_id(it.secret_hash()) == id) else {
                    // The argument is not repeated, because it may be a token given by mistake.
                    return Err(Error::Refused {
                        exit: CrmExit::NO_SUCH,
                        message: "no join token has this id: see `systole token list`".into(),
                    });
                };
                let hash = record.hash.clone();
                commit(&self.raft, ClusterChange::DropToken { hash }).await?;
                tracing::info!("join token {id} was revoked");
                Ok(vec![JoinTokenInfo::new(&state, record)])
            }
        }
    }

    /// Creates a token in long or short form. A short token contains the address of a member that
    /// can resolve its code: either this node or another member.
    pub(super) async fn create_token(
        &self,
        spec: &JoinTokenSpec,
        short: bool,
    ) -> Result<JoinTokenInfo, Error> {
        let code = short.then(ShortCode::generate);
        let secret = code.as_ref().map(ShortCode::derive_secret);
        let secret = secret.unwrap_or_else(JoinToken::generate_secret);
        let (token, record) = issue(&self.raft, &self.ca_fingerprint(), spec, secret).await?;
        let own = self.config.addresses.first();
        let own = own.filter(|own| token.addresses.contains(own));
        let text = match (code, own.or(token.addresses.first())) {
            (Some(code), Some(&address)) => super::ShortToken { address, code }.to_string(),
            _ => token.to_string(),
        };
        Ok(JoinTokenInfo {
            token: Some(text),
            ..JoinTokenInfo::new(&*self.raft.barrier().await?, &record)
        })
    }
}

/// Issues a join token with this secret.
pub(super) async fn issue(
    raft: &Raft,
    ca_fingerprint: &str,
    spec: &JoinTokenSpec,
    secret: String,
) -> Result<(JoinToken, TokenRecord), Error> {
    let state = raft.barrier().await?;
    match &spec.kind {
        JoinTokenKind::SingleUse | JoinTokenKind::Reusable => {}
        JoinTokenKind::Remote(name) => {
            super::join::check_name(name)?;
            super::remote_enrollment::check_name_unused(&state, name)?;
        }
    }
    let record = spec.record(&secret);
    let token = JoinToken {
        secret,
        ..JoinToken::without_secret(&state, ca_fingerprint, record.expires_s)?
    };
    let cutoff_s = clock::wall_s() - RETENTION_S;
    for old in state.tokens.values().filter(|it| it.expires_s < cutoff_s) {
        let hash = old.hash.clone();
        // The outcome is ignored: another member may have dropped the token first.
        raft.change(ClusterChange::DropToken { hash }).await?;
    }
    commit(raft, ClusterChange::AddToken(record.clone())).await?;
    if spec.keeps_vote {
        let state = raft.barrier().await?;
        let exists = |id: &str| {
            state
                .tokens
                .values()
                .any(|it| token_id(it.secret_hash()) == id)
        };
        let mark = state.voter_token_command(&token_id(record.secret_hash()), exists);
        check_accepted(&raft.propose(mark).await?)?;
    }
    Ok((token, record))
}

pub(super) async fn commit(raft: &Raft, change: ClusterChange) -> Result<(), Error> {
    check_accepted(&raft.change(change).await?)
}

pub(super) fn check_accepted(response: &WriteResponse) -> Result<(), Error> {
    let exit = response.outcome.exit();
    let refusal = response.outcome.message();
    refusal.map_or(Ok(()), |message| Err(Error::Refused { exit, message }))
}
