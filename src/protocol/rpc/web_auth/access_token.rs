//! Access tokens for browsers and API clients: user, scope and expiry, signed with an HMAC. Any
//! member that has the key can verify a token locally.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{BearerSecret, Scope};
use crate::rpc::Caller;

/// The prefix of every token.
const TOKEN_PREFIX: &str = "systole-web1.";
/// Maximum token length, so that browsers can store the token.
const MAX_TOKEN_LENGTH: usize = 3800;

/// Idle timeout of a session.
const SESSION_IDLE_TIMEOUT_S: i64 = 3600;
/// Maximum lifetime of a session, regardless of activity.
const MAX_SESSION_LIFETIME_S: i64 = 12 * 3600;
/// Minimum age of a session token before it is renewed.
const MIN_RENEWAL_AGE_S: i64 = 300;

/// The claims of an access token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessTokenClaims {
    /// The session id, which is kept across renewals.
    pub number: Uuid,
    /// The API token's name; `None` for a session.
    pub name: Option<String>,
    /// The scope that limits the user's permissions.
    pub scope: Scope,
    /// The user.
    uid: u32,
    user: String,
    groups: Vec<String>,
    own: bool,
    /// Creation time in Unix milliseconds. Distinguishes the token from a revoked one with the same
    /// name.
    pub made_ms: i64,
    /// Expiry in Unix seconds.
    pub until_s: i64,
    /// The time beyond which renewals cannot extend the token, in Unix seconds.
    last_s: i64,
}

impl AccessTokenClaims {
    /// Creates a session token for a user who has just logged in.
    pub fn session(caller: &Caller, now_ms: i64) -> Self {
        let now_s = now_ms / 1000;
        Self {
            until_s: now_s + SESSION_IDLE_TIMEOUT_S,
            last_s: now_s + MAX_SESSION_LIFETIME_S,
            ..Self::new(caller, None, Scope::Admin, now_ms)
        }
    }

    /// Creates an API token.
    pub fn api_token(caller: &Caller, name: &str, scope: Scope, now_ms: i64, valid_s: i64) -> Self {
        let until_s = (now_ms / 1000).saturating_add(valid_s);
        Self {
            until_s,
            last_s: until_s,
            ..Self::new(caller, Some(name.to_owned()), scope, now_ms)
        }
    }

    fn new(caller: &Caller, name: Option<String>, scope: Scope, now_ms: i64) -> Self {
        Self {
            number: Uuid::new_v4(),
            name,
            scope,
            uid: caller.uid,
            user: caller.user.clone(),
            groups: caller.groups.clone(),
            own: caller.own,
            made_ms: now_ms,
            until_s: 0,
            last_s: 0,
        }
    }

    /// Returns the token's user. Admin status is evaluated against the current admin group.
    pub fn caller(&self, admin_group: &str) -> Caller {
        let in_group = self.groups.iter().any(|group| group == admin_group);
        Caller {
            uid: self.uid,
            user: self.user.clone(),
            groups: self.groups.clone(),
            admin: self.uid == 0 || self.own || in_group,
            own: self.own,
        }
    }

    /// Returns the name of an API token, or `None` for a session. The signature is not checked, so
    /// the token must have been verified before.
    #[doc(hidden)]
    pub fn unverified_name(token: &BearerSecret) -> Option<String> {
        Self::unverified(token)?.name
    }

    /// The same for the id of its user.
    #[doc(hidden)]
    pub fn unverified_uid(token: &BearerSecret) -> Option<u32> {
        Some(Self::unverified(token)?.uid)
    }

    fn unverified(token: &BearerSecret) -> Option<Self> {
        decode(token.0.strip_prefix(TOKEN_PREFIX)?.split_once('.')?.0)
    }

    /// Returns the label under which the token is revoked.
    pub fn label(&self) -> String {
        match &self.name {
            Some(name) => name.clone(),
            None => self.number.to_string(),
        }
    }

    /// Returns the latest time at which this token, or any renewal of it, can expire.
    pub fn max_expiry_s(&self) -> i64 {
        self.last_s.max(self.until_s)
    }

    /// Returns a renewed token, or `None` if this one is recent or cannot be extended.
    pub fn renewed(&self, now_s: i64) -> Option<Self> {
        let until_s = (now_s + SESSION_IDLE_TIMEOUT_S).min(self.last_s);
        let is_due = self.name.is_none() && until_s - self.until_s >= MIN_RENEWAL_AGE_S;
        is_due.then(|| Self {
            until_s,
            ..self.clone()
        })
    }
}

/// Signs and verifies access tokens.
pub struct TokenSigner(hmac::Key);

impl TokenSigner {
    /// Derives the signing key from the secret shared by all members. Signatures do not reveal the
    /// secret.
    pub fn new(secret: &str) -> Self {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let own = hmac::sign(&secret, b"systole: tickets of guests");
        Self(hmac::Key::new(hmac::HMAC_SHA256, own.as_ref()))
    }

    /// Encodes and signs a token.
    ///
    /// # Errors
    /// Fails if the result is too long for a browser.
    pub fn sign(&self, claims: &AccessTokenClaims) -> Result<BearerSecret, String> {
        let token = self.sign_value(TOKEN_PREFIX, claims)?;
        match token.0.len() <= MAX_TOKEN_LENGTH {
            true => Ok(token),
            false => Err(format!(
                "user `{}` belongs to too many groups that are used in ACLs: the group names do \
                 not fit into an access token",
                claims.user
            )),
        }
    }

    /// Decodes a token if its signature is valid. Does not check expiry or revocation.
    pub fn verify(&self, text: &str) -> Option<AccessTokenClaims> {
        if text.len() > MAX_TOKEN_LENGTH {
            return None;
        }
        self.verify_value(TOKEN_PREFIX, text)
    }

    /// Encodes a value after `prefix`, and signs both.
    pub(super) fn sign_value(
        &self,
        prefix: &str,
        value: &impl Serialize,
    ) -> Result<BearerSecret, String> {
        let json = serde_json::to_vec(value).map_err(|e| e.to_string())?;
        let payload = format!("{prefix}{}", URL_SAFE_NO_PAD.encode(json));
        let seal = URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, payload.as_bytes()));
        Ok(BearerSecret(format!("{payload}.{seal}")))
    }

    /// Decodes a value if it was signed with this key and prefix.
    pub(super) fn verify_value<T: DeserializeOwned>(&self, prefix: &str, text: &str) -> Option<T> {
        let (payload, seal) = text.rsplit_once('.')?;
        let coded = payload.strip_prefix(prefix)?;
        let seal = URL_SAFE_NO_PAD.decode(seal).ok()?;
        hmac::verify(&self.0, payload.as_bytes(), &seal).ok()?;
        decode(coded)
    }
}

fn decode<T: DeserializeOwned>(coded: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(coded).ok()?).ok()
}

#[cfg(test)]
pub(super) fn anna() -> Caller {
    Caller {
        uid: 1000,
        user: "anna".into(),
        groups: vec!["haclient".into()],
        admin: true,
        own: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_verifies_only_with_the_key_and_unmodified() {
        let signer = TokenSigner::new("kept");
        let claims = AccessTokenClaims::api_token(&anna(), "grafana", Scope::Read, 5_000, 60);
        let text = signer.sign(&claims).expect("within the size limit").0;
        assert_eq!(signer.verify(&text), Some(claims.clone()));
        assert_eq!(TokenSigner::new("kept").verify(&text), Some(claims));
        assert_eq!(TokenSigner::new("other").verify(&text), None);
        for at in 0..text.len() {
            let mut other = text.clone().into_bytes();
            other[at] = if other[at] == b'A' { b'B' } else { b'A' };
            let other = String::from_utf8(other).expect("letters");
            assert_eq!(signer.verify(&other), None, "letter {at}");
        }
        assert!(signer.verify("").is_none() && signer.verify(TOKEN_PREFIX).is_none());
    }

    #[test]
    fn session_renews_while_active_for_up_to_twelve_hours() {
        let mut claims = AccessTokenClaims::session(&anna(), 0);
        assert_eq!(claims.until_s, SESSION_IDLE_TIMEOUT_S);
        assert_eq!(claims.renewed(MIN_RENEWAL_AGE_S - 1), None);
        let mut now_s = 0;
        while let Some(next) = claims.renewed(now_s + SESSION_IDLE_TIMEOUT_S / 2) {
            now_s += SESSION_IDLE_TIMEOUT_S / 2;
            assert_eq!(next.number, claims.number);
            claims = next;
        }
        assert_eq!(claims.until_s, MAX_SESSION_LIFETIME_S);
        let program = AccessTokenClaims::api_token(&anna(), "p", Scope::Read, 0, 60);
        assert_eq!(program.renewed(59), None);
    }

    #[test]
    fn admin_status_follows_the_current_admin_group() {
        let claims = AccessTokenClaims::session(&anna(), 0);
        assert!(claims.caller("haclient").admin);
        assert!(!claims.caller("wheel").admin);
    }
}
