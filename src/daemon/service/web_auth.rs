//! Web authentication on a member: issues one-time login codes and API tokens, verifies access
//! tokens, and provides the web server's certificate. All of it works without quorum, so that an
//! operator can log in on the minority side of a partition.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use super::Service;
use crate::cib::Cib;
use crate::clock::{Mono, wall_ms, wall_s};
use crate::files;
use crate::outcome::{Failure, rpc_failure};
use crate::process::nss;
use crate::rpc::{
    AccessGrant, AccessTokenClaims, ApiTokenInfo, AuthenticatedClient, BearerSecret, Caller, Error,
    LoginCodeStore, Paths, PeerCall, PeerRequest, PeerResponse, RedeemLoginCode, RedeemResult,
    Scope, SecretRequest, TokenLedger, TokenRegistry, TokenSigner, UNMAPPED_UID, WebAuthRequest,
    WebAuthResponse, WebCa, WebCertificate, WebSettings, load_custom_certificate,
};
use crate::secrets;
use crate::terms::{CrmExit, NodeId};

/// How long a login waits for an unreachable member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of API tokens per cluster.
const MAX_TOKENS: usize = 500;
/// Maximum token lifetime, in seconds.
const MAX_TOKEN_LIFETIME_S: i64 = 3_660 * 86_400;
/// The file with the web server's certificate and key.
const SERVER_CERTIFICATE_FILE: &str = "web.pem";

/// A member's web authentication state.
pub(crate) struct WebAuthState {
    pub(super) paths: Paths,
    secrets: PathBuf,
    pub(super) registry: TokenRegistry,
    pub(super) login_codes: LoginCodeStore,
    /// Serializes changes to the stored state.
    update_lock: Mutex<()>,
}

impl WebAuthState {
    /// Creates the state for the node with these directories.
    pub(crate) fn new(paths: Paths, secrets: PathBuf) -> Self {
        Self {
            registry: TokenRegistry::new(&secrets),
            paths,
            secrets,
            login_codes: LoginCodeStore::default(),
            update_lock: Mutex::new(()),
        }
    }
}

impl Service {
    /// Handles a web authentication request from a client or the web server.
    pub(super) async fn handle_web_auth(
        &self,
        caller: Caller,
        grant: AccessGrant,
        request: WebAuthRequest,
    ) -> Result<WebAuthResponse, Failure> {
        match request {
            WebAuthRequest::Note => self.issue_login_code(&caller).await,
            WebAuthRequest::Token {
                name,
                scope,
                valid_s,
            } => self.create_token(&caller, name, scope, valid_s).await,
            WebAuthRequest::List => Ok(WebAuthResponse::Tokens(
                self.list_tokens(&caller, grant).await,
            )),
            WebAuthRequest::Revoke(name) => self.revoke_token(&caller, grant, &name).await,
            WebAuthRequest::Authority => {
                let authority = WebCa::from_pem(&self.web_ca_key().await?);
                let authority = authority.map_err(rpc_failure)?;
                Ok(WebAuthResponse::Text(authority.certificate_pem()))
            }
            WebAuthRequest::BrowserAuthority => self.constrained_web_ca().await,
            WebAuthRequest::Enter(BearerSecret(code)) => self.redeem_login_code(&code).await,
            WebAuthRequest::Whose {
                ticket: token,
                active,
            } => self.authenticate_token(token, active).await,
            WebAuthRequest::Leave(token) => self.log_out(token).await,
            WebAuthRequest::Site if caller.is_trusted() => {
                Ok(WebAuthResponse::Site(self.server_certificate().await?))
            }
            WebAuthRequest::Site => Err((
                CrmExit::INSUFFICIENT_PRIV,
                format!(
                    "permission denied: the web server's key is available only to root and \
                     `hacluster`, not to `{}`",
                    caller.user
                ),
            )),
        }
    }

    async fn issue_login_code(&self, caller: &Caller) -> Result<WebAuthResponse, Failure> {
        let settings = self.web_settings()?;
        if !settings.is_remote_access_enabled() {
            let file = self.web_auth.paths.settings();
            let file = file.unwrap_or_else(|| self.web_auth.paths.config());
            return Err((
                CrmExit::CONFIG,
                format!(
                    "the web UI on this machine accepts only local connections. To allow others, \
                     add to {}:\n\n[web]\nfrom = [\"192.0.2.0/24\"]\n\nwith the network that \
                     needs access, and run: systemctl restart systole-web",
                    file.display()
                ),
            ));
        }
        let fingerprint = self
            .server_certificate()
            .await?
            .fingerprint()
            .map_err(rpc_failure)?;
        let own = self.raft.local().members.get(&self.me).cloned();
        let own = own.and_then(|it| it.addresses.first().map(|at| at.ip()));
        let url = settings.url(own).map_err(rpc_failure)?;
        let code = self
            .web_auth
            .login_codes
            .issue(&self.with_relevant_groups(caller), Mono::now());
        Ok(WebAuthResponse::Note {
            link: format!("{url}/login?code={code}"),
            code,
            fingerprint,
        })
    }

    async fn create_token(
        &self,
        caller: &Caller,
        name: String,
        scope: Scope,
        valid_s: i64,
    ) -> Result<WebAuthResponse, Failure> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if name.is_empty() || name.len() > 64 || !name.chars().all(is_plain) {
            let why = format!(
                "{name:?} is not a valid token name: use 1 to 64 letters, digits, dots, `_` or `-`"
            );
            return Err((CrmExit::USAGE, why));
        }
        if !(1..=MAX_TOKEN_LIFETIME_S).contains(&valid_s) {
            let why = "a token must be valid for at least one second and at most ten years, for example \
                 --valid 90d";
            return Err((CrmExit::USAGE, why.to_owned()));
        }
        let signer = TokenSigner::new(&self.web_ca_key().await?);
        let tokens = self
            .with_token_store(|registry| registry.tokens(wall_s()))
            .await?;
        if tokens.iter().any(|it| it.name == name) {
            let why = format!(
                "token `{name}` already exists: choose another name, or revoke it with `systole \
                 token --web --revoke {name}`"
            );
            return Err((CrmExit::EXISTS, why));
        }
        if tokens.len() >= MAX_TOKENS {
            let why = format!(
                "the limit of {MAX_TOKENS} tokens is reached: `systole token --web --list` shows \
                 them, `--revoke NAME` revokes one"
            );
            return Err((CrmExit::ERROR, why));
        }
        let now_ms = wall_ms();
        let claims = AccessTokenClaims::api_token(
            &self.with_relevant_groups(caller),
            &name,
            scope,
            now_ms,
            valid_s,
        );
        let text = signer.sign(&claims);
        let text = text.map_err(|why| (CrmExit::ERROR, why))?;
        let entry = ApiTokenInfo {
            name,
            scope,
            user: caller.user.clone(),
            made_ms: claims.made_ms,
            until_s: claims.until_s,
        };
        // Offline members receive the register entry later. They accept the token even without it.
        self.update_token_register(|ledger| ledger.add(entry))
            .await?;
        Ok(WebAuthResponse::Text(text.0))
    }

    /// Lists the caller's tokens. Administrators see all tokens.
    async fn list_tokens(&self, caller: &Caller, grant: AccessGrant) -> Vec<ApiTokenInfo> {
        let tokens = self
            .with_token_store(|registry| registry.tokens(wall_s()))
            .await;
        let mut tokens = tokens.unwrap_or_default();
        tokens.retain(|it| grant == AccessGrant::All || it.user == caller.user);
        tokens
    }

    async fn revoke_token(
        &self,
        caller: &Caller,
        grant: AccessGrant,
        name: &str,
    ) -> Result<WebAuthResponse, Failure> {
        let mut tokens = self.list_tokens(caller, grant).await;
        tokens.retain(|it| it.name == name);
        let latest = tokens
            .iter()
            .map(|it| (it.made_ms, it.until_s))
            .reduce(|a, b| (a.0.max(b.0), a.1.max(b.1)));
        let (made_ms, until_s) = latest.ok_or_else(|| {
            let why = format!(
                "there is no token `{name}` that you may revoke: `systole token --web --list` shows them"
            );
            (CrmExit::NO_SUCH, why)
        })?;
        let sent = self
            .update_token_register(|ledger| ledger.revoke(name.to_owned(), made_ms, until_s))
            .await?;
        let mut unreached = Vec::new();
        for (id, response) in sent {
            let acknowledged = response.await.is_ok_and(|sent| {
                sent.is_ok_and(|response| response.read::<SecretRequest>().is_ok())
            });
            if !acknowledged {
                unreached.push(self.member_name(id).to_string());
            }
        }
        let mut message = format!("revoked token `{name}`");
        if !unreached.is_empty() {
            message.push_str(&format!(
                "; failed to reach {}: the token stays valid there until the revocation arrives",
                unreached.join(", ")
            ));
        }
        Ok(WebAuthResponse::Text(message))
    }

    /// Redeems a login code on the member that issued it.
    async fn redeem_login_code(&self, code: &str) -> Result<WebAuthResponse, Failure> {
        let denied = |why: &str| (CrmExit::INSUFFICIENT_PRIV, why.to_owned());
        let digest = LoginCodeStore::digest(code);
        let digest = digest.ok_or_else(|| {
            denied(
                "a login code has four groups of four letters or digits, like K7QP-2M9X-4DTW-8HRC",
            )
        })?;
        let mut redeemed = self.web_auth.login_codes.redeem(&digest, Mono::now());
        if redeemed == RedeemResult::Unknown {
            let mut queries: FuturesUnordered<_> = self
                .other_secret_holders()
                .into_iter()
                .map(|id| {
                    let (peers, digest) = (self.peers.clone(), digest.clone());
                    let call = PeerRequest::from(PeerCall::Note(RedeemLoginCode { digest }));
                    async move {
                        let response =
                            tokio::time::timeout(MEMBER_TIMEOUT, peers.call(id, &call)).await;
                        response.ok()?.ok()?.read::<RedeemLoginCode>().ok()
                    }
                })
                .collect();
            while redeemed == RedeemResult::Unknown
                && let Some(response) = queries.next().await
            {
                redeemed = response.unwrap_or(RedeemResult::Unknown);
            }
        }
        let caller = match redeemed {
            RedeemResult::By(caller) => caller,
            RedeemResult::Used => {
                return Err(denied(
                    "this code was used already: create a new one with `systole token --web`",
                ));
            }
            RedeemResult::Unknown => {
                return Err(denied(
                    "unknown login code: it is mistyped, or it expired after five minutes; create \
                     a new one with `systole token --web`",
                ));
            }
        };
        let claims = AccessTokenClaims::session(&caller, wall_ms());
        let signed = TokenSigner::new(&self.web_ca_key().await?).sign(&claims);
        let signed = signed.map_err(|why| (CrmExit::ERROR, why))?;
        tracing::info!(user = %caller.user, "user {} logged in to the web UI", caller.user);
        Ok(WebAuthResponse::Guest(
            self.web_client(&claims, Some(signed)),
        ))
    }

    async fn authenticate_token(
        &self,
        BearerSecret(token): BearerSecret,
        active: bool,
    ) -> Result<WebAuthResponse, Failure> {
        let now_s = wall_s();
        let found = self.with_token_store(move |registry| {
            let claims = registry.check(&token, now_s)?;
            limit_to_account(&token, claims.caller(""), "")?;
            let next = claims.renewed(now_s).filter(|_| active);
            let signer = registry
                .web_ca_pem()
                .map(|ca_pem| TokenSigner::new(&ca_pem));
            let signed = next
                .zip(signer)
                .and_then(|(next, signer)| signer.sign(&next).ok());
            Ok::<_, String>((claims, signed))
        });
        let found = found.await?;
        let (claims, signed) = found.map_err(|why| (CrmExit::INSUFFICIENT_PRIV, why))?;
        Ok(WebAuthResponse::Guest(self.web_client(&claims, signed)))
    }

    async fn log_out(&self, BearerSecret(token): BearerSecret) -> Result<WebAuthResponse, Failure> {
        let found = self
            .with_token_store(move |registry| registry.check(&token, wall_s()))
            .await?;
        // An invalid session needs no logout.
        if let Ok(claims) = found
            && claims.name.is_none()
        {
            let (label, made_ms, until_s) = (claims.label(), claims.made_ms, claims.max_expiry_s());
            // Do not wait for offline members.
            self.update_token_register(|ledger| ledger.revoke(label, made_ms, until_s))
                .await?;
        }
        Ok(WebAuthResponse::Text(String::new()))
    }

    pub(super) fn web_client(
        &self,
        claims: &AccessTokenClaims,
        signed: Option<BearerSecret>,
    ) -> AuthenticatedClient {
        AuthenticatedClient {
            caller: claims.caller(&self.common.config.admin_group),
            scope: claims.scope,
            ticket: signed,
        }
    }

    /// Returns a copy of the caller that keeps only the admin group and the groups that the ACLs
    /// mention. The rest are dropped because users in large organisations belong to hundreds of
    /// groups.
    pub(super) fn with_relevant_groups(&self, caller: &Caller) -> Caller {
        let mut filtered = caller.clone();
        let cib = self.raft.local().cib.clone();
        let admin_group = &self.common.config.admin_group;
        filtered
            .groups
            .retain(|group| group == admin_group || is_in_acls(&cib, group));
        filtered
    }

    fn web_settings(&self) -> Result<WebSettings, Failure> {
        WebSettings::load(&self.web_auth.paths).map_err(rpc_failure)
    }

    /// Returns the other members that store secrets.
    fn other_secret_holders(&self) -> Vec<NodeId> {
        let members = self.raft.local().members.clone();
        let others = members
            .values()
            .filter(|it| it.id != self.me && it.role.runs_resources());
        others.map(|it| it.id).collect()
    }

    pub(super) async fn with_token_store<T: Send + 'static>(
        &self,
        read: impl FnOnce(&TokenRegistry) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let registry = self.web_auth.registry.clone();
        let done = tokio::task::spawn_blocking(move || read(&registry)).await;
        done.map_err(|e| (CrmExit::ERROR, e.to_string()))
    }

    /// Updates this member's token register and sends it to all others.
    pub(super) async fn update_token_register(
        &self,
        change: impl FnOnce(&mut TokenLedger),
    ) -> Result<Vec<(NodeId, JoinHandle<Result<PeerResponse, String>>)>, Failure> {
        let _lock = self.web_auth.update_lock.lock().await;
        let me = self.me.0;
        let mut ledger = self
            .with_token_store(move |registry| registry.ledger(me))
            .await?;
        ledger.remove_expired(wall_s());
        change(&mut ledger);
        let secret = SecretRequest::Keep(TokenRegistry::ledger_secret(me, &ledger));
        self.replicate_secret(secrets::stamp_as_newest(secret, &self.web_auth.secrets))
            .await
    }

    /// Stores a secret locally, then sends it to the other members. Returns one task per member,
    /// which the caller does not have to await.
    async fn replicate_secret(
        &self,
        request: SecretRequest,
    ) -> Result<Vec<(NodeId, JoinHandle<Result<PeerResponse, String>>)>, Failure> {
        let stored = secrets::handle_request(self.web_auth.secrets.clone(), request.clone()).await;
        stored
            .read::<SecretRequest>()
            .map_err(|why| (CrmExit::CANNOT_CREATE, why))?;
        let send = |id| {
            let (peers, request) = (self.peers.clone(), request.clone());
            let sent =
                tokio::spawn(
                    async move { secrets::request_from_member(&peers, id, request).await },
                );
            (id, sent)
        };
        Ok(self.other_secret_holders().into_iter().map(send).collect())
    }

    /// Returns the key and certificate of the web CA. The CA is created on first use, because
    /// clusters set up by earlier releases have no web CA.
    pub(super) async fn web_ca_key(&self) -> Result<String, Failure> {
        let _lock = self.web_auth.update_lock.lock().await;
        if let Some(ca_pem) = self.with_token_store(TokenRegistry::web_ca_pem).await? {
            return Ok(ca_pem);
        }
        let state = self.raft.local();
        let stores_secrets = |id| {
            let member = state.members.get(&id);
            member.is_some_and(|it| it.role.runs_resources())
        };
        if !stores_secrets(self.me) {
            let why = format!(
                "{} is a witness and stores no keys: use a node that runs resources",
                self.name
            );
            return Err((CrmExit::UNIMPLEMENTED, why));
        }
        let others = self.other_secret_holders();
        let names = TokenRegistry::names(state.next_id.0);
        secrets::fetch_from_peers(&self.peers, &others, &self.web_auth.secrets, names.clone())
            .await;
        if let Some(ca_pem) = self.with_token_store(TokenRegistry::web_ca_pem).await? {
            return Ok(ca_pem);
        }
        let pem = WebCa::create(&state.name).map_err(rpc_failure)?;
        let secret = TokenRegistry::web_ca_secret(pem.to_pem(), wall_ms());
        for (_, sent) in self.replicate_secret(SecretRequest::Keep(secret)).await? {
            // Offline members fetch it when they rejoin.
            drop(sent.await);
        }
        // Another node may have created a CA concurrently. Sync first, so that no client sees a CA
        // that is about to be replaced.
        secrets::fetch_from_peers(&self.peers, &others, &self.web_auth.secrets, names).await;
        tracing::info!("created the CA for the web UI");
        let ca_pem = self.with_token_store(TokenRegistry::web_ca_pem).await?;
        ca_pem.ok_or_else(|| {
            let why = "the web CA was created but cannot be read back: check the `@web` files among the \
                 node's secrets";
            (CrmExit::CANNOT_CREATE, why.to_owned())
        })
    }

    async fn constrained_web_ca(&self) -> Result<WebAuthResponse, Failure> {
        let authority = WebCa::from_pem(&self.web_ca_key().await?).map_err(rpc_failure)?;
        let (own, state) = (
            self.certificate_names(&self.web_settings()?)?,
            self.raft.local(),
        );
        let members = state.members.values().map(|it| it.name.as_str());
        let names = members
            .filter(|it| is_host_name(it))
            .chain(own.iter().map(String::as_str));
        let pem = authority.constrained_pem(names).map_err(rpc_failure)?;
        Ok(WebAuthResponse::Text(pem))
    }

    /// Returns the web server's certificate. If none is configured, a certificate is generated. The
    /// generated certificate is renewed as it ages or when the node's names change.
    async fn server_certificate(&self) -> Result<WebCertificate, Failure> {
        let settings = self.web_settings()?;
        if let Some(certificate) = load_custom_certificate(&settings).map_err(rpc_failure)? {
            return Ok(certificate);
        }
        let ca_pem = self.web_ca_key().await?;
        let names = self.certificate_names(&settings)?;
        let file = self.web_auth.paths.data.join(SERVER_CERTIFICATE_FILE);
        let task = tokio::task::spawn_blocking(move || {
            let authority = WebCa::from_pem(&ca_pem)?;
            let now_s = wall_s();
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            let at = text.find("-----BEGIN CERTIFICATE").unwrap_or(text.len());
            let (key, chain) = text.split_at(at);
            let certificate = WebCertificate {
                chain: chain.to_owned(),
                key: BearerSecret(key.to_owned()),
            };
            if certificate.is_up_to_date(&authority, &names, now_s) {
                return Ok(certificate);
            }
            let certificate = authority.issue(&names, now_s)?;
            let text = certificate.key.0.clone() + &certificate.chain;
            if let Err(e) = files::replace(&file, text.as_bytes()) {
                tracing::warn!(
                    path = %file.display(),
                    error = %e,
                    "failed to write {}, so browsers will warn about the certificate again: {e}",
                    file.display()
                );
            }
            Ok::<_, Error>(certificate)
        });
        let task = task.await.map_err(|e| (CrmExit::ERROR, e.to_string()))?;
        task.map_err(rpc_failure)
    }

    /// Returns the host names and addresses that the certificate must cover.
    fn certificate_names(&self, settings: &WebSettings) -> Result<BTreeSet<String>, Failure> {
        let state = self.raft.local();
        let member = state.members.get(&self.me);
        let addresses = member.into_iter().flat_map(|it| &it.addresses);
        let mut names: BTreeSet<String> = addresses.map(|at| at.ip().to_string()).collect();
        let listens = settings.address().map_err(rpc_failure)?.map(|at| at.ip());
        names.extend(
            listens
                .filter(|ip| !ip.is_unspecified())
                .map(|ip| ip.to_string()),
        );
        let own = self.name.as_str();
        names.extend(is_host_name(own).then(|| own.to_lowercase()));
        names.insert("localhost".to_owned());
        names.extend(
            settings
                .names
                .iter()
                .map(|name| match name.parse::<IpAddr>() {
                    Ok(ip) => ip.to_string(),
                    Err(_) => name.to_lowercase(),
                }),
        );
        Ok(names)
    }
}

fn is_host_name(name: &str) -> bool {
    name.bytes()
        .all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it))
}

/// Limits the caller of a verified token to what its account still has. A session ends with any of its
/// groups. May block on a directory server.
pub(super) fn limit_to_account(
    token: &str,
    mut caller: Caller,
    admin_group: &str,
) -> Result<Caller, String> {
    if caller.uid == 0 || caller.own || caller.uid == UNMAPPED_UID && caller.groups.is_empty() {
        return Ok(caller);
    }
    let user = &caller.user;
    let account = nss::User::find(user)
        .ok_or_else(|| format!("the token's user `{user}` does not exist on this node"))?;
    let groups = account.groups();
    let is_session = AccessTokenClaims::unverified_name(&BearerSecret(token.into())).is_none();
    if let Some(left) = caller
        .groups
        .iter()
        .find(|it| is_session && !groups.contains(it))
    {
        return Err(format!(
            "`{user}` is not in the group `{left}` on this node"
        ));
    }
    caller.groups.retain(|it| groups.contains(it));
    caller.admin = caller.groups.iter().any(|it| it == admin_group);
    Ok(caller)
}

/// Whether the ACLs mention a group.
fn is_in_acls(cib: &Cib, group: &str) -> bool {
    let acls = cib.section("acls").into_iter();
    let mut groups = acls.flat_map(|acls| acls.children_named("acl_group"));
    groups.any(|it| it.get("name").or_else(|| it.id()) == Some(group))
}

/// Whether a request targets web authentication data, which clients must not change as ordinary
/// secrets.
pub(super) fn is_reserved(request: &SecretRequest) -> bool {
    let rsc = match request {
        SecretRequest::Keep(secret) => &secret.rsc,
        SecretRequest::Forget { rsc, .. } => rsc,
        SecretRequest::Newer(_) => return false,
    };
    rsc == crate::rpc::OWNER
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_token_ends_with_its_account_and_its_groups() {
        let limited = |user: &str| {
            let caller = Caller {
                uid: 1_000,
                user: user.into(),
                groups: vec!["haclient".into()],
                admin: true,
                own: false,
            };
            let claims = AccessTokenClaims::api_token(&caller, "ci", Scope::Admin, wall_ms(), 60);
            let token = TokenSigner::new("key").sign(&claims).unwrap();
            limit_to_account(&token.0, caller, "haclient")
        };
        assert!(
            limited("deleted-user")
                .unwrap_err()
                .contains("does not exist")
        );
        assert!(!limited("nobody").unwrap().admin);
    }

    #[test]
    fn session_ends_with_its_account_and_its_groups() {
        let lasts = |user: &str, groups: &[&str]| {
            let caller = Caller {
                uid: 1_000,
                user: user.into(),
                groups: groups.iter().map(|it| (*it).to_owned()).collect(),
                admin: true,
                own: false,
            };
            let token =
                TokenSigner::new("key").sign(&AccessTokenClaims::session(&caller, wall_ms()));
            limit_to_account(&token.unwrap().0, caller, "haclient").is_ok()
        };
        assert!(lasts("nobody", &[]) && !lasts("nobody", &["haclient"]));
        assert!(!lasts("deleted-user", &[]));
    }
}
