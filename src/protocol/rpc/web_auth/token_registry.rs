//! Replicated records of issued API tokens and of revocations. Each member writes its own records
//! to a token ledger, and reads the ledgers of all members.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{AccessTokenClaims, Scope, TokenSigner};
use crate::clock;
use crate::process::secrets::Secret;
use crate::rpc::{AdminRequest, Caller};

/// The pseudo resource id under which the web authentication secrets are stored. It is not a valid
/// XML id, so no real resource can have it.
pub const OWNER: &str = "@web";
/// Secret name for the web CA's key and certificate. The token signing key is derived from it.
const WEB_CA_SECRET: &str = "authority";
/// Secret name prefix of a token ledger, followed by the member id.
const TOKEN_LEDGER_PREFIX: &str = "register.";

/// Base for the version of the web CA secret. If two CAs exist, the older one must win: a
/// partitioned node may have created the newer one, which no client trusts yet. Replication keeps
/// the secret with the greater version. The version is therefore this base minus the CA's creation
/// time.
const CA_VERSION_BASE: i64 = 1 << 62;
/// Range of the tiebreaker that orders CAs created in the same millisecond. The tiebreaker is a
/// hash of the CA's key and certificate.
const TIEBREAKER_RANGE: i64 = 1_000_000;

/// An API token's metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiTokenInfo {
    /// The token name.
    pub name: String,
    /// The scope that limits the creator's permissions.
    pub scope: Scope,
    /// The user who created the token.
    pub user: String,
    /// Creation time in Unix milliseconds.
    pub made_ms: i64,
    /// Expiry in Unix seconds.
    pub until_s: i64,
}

/// A revocation of an access token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct TokenRevocation {
    /// The API token name, session id or handover ticket id.
    label: String,
    /// Tokens created up to this time, in Unix milliseconds, are revoked. A token created later may
    /// reuse the name.
    made_ms: i64,
    /// The time by which all affected tokens have expired.
    until_s: i64,
}

/// The tokens and revocations recorded by one member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TokenLedger {
    tokens: Vec<ApiTokenInfo>,
    #[serde(rename = "ended")]
    revocations: Vec<TokenRevocation>,
}

impl TokenLedger {
    /// Records a new token.
    pub fn add(&mut self, entry: ApiTokenInfo) {
        self.tokens.push(entry);
    }

    /// Revokes tokens with this label that were created up to `made_ms`.
    pub fn revoke(&mut self, label: String, made_ms: i64, until_s: i64) {
        self.revocations.push(TokenRevocation {
            label,
            made_ms,
            until_s,
        });
    }

    /// Returns whether this ledger revokes a token with this label and creation time.
    pub(super) fn has_revoked(&self, label: &str, made_ms: i64) -> bool {
        let mut revocations = self.revocations.iter();
        revocations.any(|it| it.label == label && made_ms <= it.made_ms)
    }

    /// Removes expired tokens and revocations.
    pub fn remove_expired(&mut self, now_s: i64) {
        self.tokens.retain(|it| it.until_s > now_s);
        self.revocations.retain(|it| it.until_s > now_s);
    }
}

/// This member's view of the web authentication state.
#[derive(Debug, Clone)]
pub struct TokenRegistry {
    secrets: PathBuf,
}

impl TokenRegistry {
    /// Opens the state in this member's secrets directory.
    pub fn new(secrets: &Path) -> Self {
        Self {
            secrets: secrets.to_owned(),
        }
    }

    /// Returns the secret names under which the state is replicated, for member ids below
    /// `next_id`.
    pub fn names(next_id: u32) -> Vec<(String, String)> {
        // Include every id ever assigned. The founder may still be a member, and a revocation by
        // a removed member applies for as long as the token is valid, which can be ten years.
        let ledgers = (1..next_id).map(|id| format!("{TOKEN_LEDGER_PREFIX}{id}"));
        let all = std::iter::once(WEB_CA_SECRET.to_owned()).chain(ledgers);
        all.map(|param| (OWNER.to_owned(), param)).collect()
    }

    /// Returns the web CA's key and certificate as PEM, or `None` if this member does not have
    /// them.
    pub fn web_ca_pem(&self) -> Option<String> {
        Secret::read(&self.secrets, OWNER, WEB_CA_SECRET).map(|it| it.value)
    }

    /// Wraps a web CA as a secret to replicate to all members.
    pub fn web_ca_secret(pem: String, now_ms: i64) -> Secret {
        let tiebreaker = pem.bytes().fold(0, |hash, byte| {
            (hash * 31 + i64::from(byte)) % TIEBREAKER_RANGE
        });
        Secret {
            rsc: OWNER.to_owned(),
            param: WEB_CA_SECRET.to_owned(),
            since_ms: Some(CA_VERSION_BASE - now_ms * TIEBREAKER_RANGE - tiebreaker),
            value: pem,
        }
    }

    /// Returns the token ledger written by this member.
    pub fn ledger(&self, member: u32) -> TokenLedger {
        self.read_ledger(&format!("{TOKEN_LEDGER_PREFIX}{member}"))
    }

    /// Wraps an updated token ledger as a secret to replicate to all members.
    pub fn ledger_secret(member: u32, ledger: &TokenLedger) -> Secret {
        Secret {
            rsc: OWNER.to_owned(),
            param: format!("{TOKEN_LEDGER_PREFIX}{member}"),
            value: serde_json::to_string(ledger).expect("our types have only string map keys"),
            since_ms: None,
        }
    }

    fn read_ledger(&self, param: &str) -> TokenLedger {
        let secret = Secret::read(&self.secrets, OWNER, param);
        let ledger = secret.map(|it| serde_json::from_str(&it.value));
        match ledger {
            Some(Ok(ledger)) => ledger,
            None => TokenLedger::default(),
            Some(Err(e)) => {
                tracing::error!(
                    error = %e,
                    "failed to parse the local secret {OWNER}/{param}: {e}"
                );
                TokenLedger::default()
            }
        }
    }

    fn ledgers(&self) -> Vec<TokenLedger> {
        let files = std::fs::read_dir(self.secrets.join(OWNER)).into_iter();
        let names = files
            .flatten()
            .flatten()
            .filter_map(|file| file.file_name().into_string().ok());
        let ledgers = names.filter(|name| {
            let member = name.strip_prefix(TOKEN_LEDGER_PREFIX);
            member.is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_digit()))
        });
        ledgers.map(|name| self.read_ledger(&name)).collect()
    }

    /// Returns the valid API tokens, sorted by name.
    pub fn tokens(&self, now_s: i64) -> Vec<ApiTokenInfo> {
        let ledgers = self.ledgers();
        let is_valid =
            |it: &ApiTokenInfo| it.until_s > now_s && !is_revoked(&ledgers, &it.name, it.made_ms);
        let tokens = ledgers.iter().flat_map(|it| it.tokens.iter());
        let mut tokens: Vec<ApiTokenInfo> = tokens.filter(|it| is_valid(it)).cloned().collect();
        tokens.sort_by(|a, b| (&a.name, a.made_ms).cmp(&(&b.name, b.made_ms)));
        tokens
    }

    /// Returns the user of an access token, if it is valid and its scope allows the request.
    ///
    /// # Errors
    /// Returns the reason and a remedy.
    pub fn admit(
        &self,
        token: &str,
        admin_group: &str,
        request: &AdminRequest,
    ) -> Result<Caller, String> {
        let claims = self.check(token, clock::wall_s())?;
        claims.scope.allow(request)?;
        Ok(claims.caller(admin_group))
    }

    /// Verifies an access token.
    ///
    /// # Errors
    /// Returns the reason and a remedy.
    pub fn check(&self, token: &str, now_s: i64) -> Result<AccessTokenClaims, String> {
        let claims = self.signer()?.verify(token).ok_or(
            "this access token was not issued by this cluster: create one with `systole token \
             --web` on a cluster node",
        )?;
        self.check_claims(&claims, now_s)?;
        Ok(claims)
    }

    /// Returns the signer with the cluster's key.
    pub(super) fn signer(&self) -> Result<TokenSigner, String> {
        let ca_pem = self.web_ca_pem().ok_or(NO_SIGNING_KEY_ERROR)?;
        Ok(TokenSigner::new(&ca_pem))
    }

    /// Returns whether any member has revoked a token with this label and creation time.
    pub(super) fn has_revoked(&self, label: &str, made_ms: i64) -> bool {
        is_revoked(&self.ledgers(), label, made_ms)
    }

    /// Checks that authentic claims have not expired and were not revoked.
    pub(super) fn check_claims(
        &self,
        claims: &AccessTokenClaims,
        now_s: i64,
    ) -> Result<(), String> {
        let expired_hint =
            "has expired: create a new one with `systole token --web` on a cluster node";
        let what = match &claims.name {
            Some(name) => format!("the token `{name}`"),
            None => "this login".to_owned(),
        };
        if claims.until_s <= now_s {
            return Err(format!("{what} {expired_hint}"));
        }
        if self.has_revoked(&claims.label(), claims.made_ms) {
            return Err(match claims.name {
                Some(_) => {
                    format!("{what} was revoked: create a new one with `systole token --web`")
                }
                None => format!("{what} {expired_hint}"),
            });
        }
        Ok(())
    }
}

/// The error for a missing signing key. If a member was offline when the key was created, it
/// receives the key within seconds of coming back.
const NO_SIGNING_KEY_ERROR: &str = "this node has no key for access tokens yet: run `systole token --web` on it to create one or \
     fetch it from the other nodes";

fn is_revoked(ledgers: &[TokenLedger], label: &str, made_ms: i64) -> bool {
    ledgers.iter().any(|it| it.has_revoked(label, made_ms))
}

#[cfg(test)]
mod tests {
    use super::super::access_token::anna;
    use super::*;

    fn entry(name: &str, made_ms: i64) -> ApiTokenInfo {
        ApiTokenInfo {
            name: name.into(),
            scope: Scope::Read,
            user: "anna".into(),
            made_ms,
            until_s: 60,
        }
    }

    #[test]
    fn revocation_applies_on_members_that_have_the_register() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let registry = TokenRegistry::new(dir.path());
        let store = |secret: Secret| secret.write(dir.path()).expect("writable");
        let why = registry.check("x", 0).expect_err("nothing is here");
        assert!(why.contains("no key"), "{why}");
        store(TokenRegistry::web_ca_secret("kept".into(), 7));
        let sealed = |claims: &AccessTokenClaims| {
            TokenSigner::new("kept")
                .sign(claims)
                .expect("within the size limit")
                .0
        };
        let claims = AccessTokenClaims::api_token(&anna(), "grafana", Scope::Read, 5_000, 60);
        let session = AccessTokenClaims::session(&anna(), 5_000);
        let mut first = TokenLedger::default();
        first.add(entry("grafana", 5_000));
        store(TokenRegistry::ledger_secret(1, &first));
        assert_eq!(registry.check(&sealed(&claims), 6), Ok(claims.clone()));
        assert_eq!(registry.tokens(6).len(), 1);
        let why = registry.check(&sealed(&claims), 65).expect_err("too late");
        assert!(why.contains("`grafana` has expired"), "{why}");

        let mut second = TokenLedger::default();
        second.revoke("grafana".into(), 6_000, 65);
        second.revoke(session.label(), 5_000, session.max_expiry_s());
        store(TokenRegistry::ledger_secret(2, &second));
        let why = registry.check(&sealed(&claims), 6).expect_err("revoked");
        assert!(why.contains("was revoked"), "{why}");
        assert!(registry.check(&sealed(&session), 6).is_err());
        assert_eq!(registry.tokens(6), []);
        // A newer token with the same name is valid.
        let later = AccessTokenClaims::api_token(&anna(), "grafana", Scope::Read, 7_000, 60);
        assert_eq!(registry.check(&sealed(&later), 8), Ok(later));
        second.remove_expired(65);
        assert_eq!(
            second.revocations.len(),
            1,
            "the session's revocation has not expired"
        );
    }

    #[test]
    fn older_ca_takes_precedence() {
        let since = |now_ms| TokenRegistry::web_ca_secret(String::new(), now_ms).since_ms;
        assert!(since(1_700_000_000_000) > since(1_700_000_000_001));
    }

    #[test]
    fn registers_of_removed_members_are_included() {
        let names = TokenRegistry::names(3);
        let params: Vec<&str> = names.iter().map(|it| it.1.as_str()).collect();
        assert_eq!(params, ["authority", "register.1", "register.2"]);
        let names = TokenRegistry::names(1_000);
        assert_eq!((names.len(), names[1].1.as_str()), (1_000, "register.1"));
    }
}
