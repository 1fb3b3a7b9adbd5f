//! One-time login codes issued by this node. A code is valid for only minutes, so it is kept only
//! in the daemon's memory. It must be redeemed on the node that issued it.

use std::sync::{Mutex, PoisonError};

use super::RedeemResult;
use crate::clock::Mono;
use crate::rpc::ShortCode;
use crate::rpc::{Caller, tls};

/// Lifetime of a login code.
const CODE_LIFETIME_MS: u64 = 300_000;
/// Maximum number of stored codes. The oldest is evicted first.
const MAX_LOGIN_CODES: usize = 256;

struct LoginCodeEntry {
    digest: String,
    issued_at: Mono,
    /// The user; `None` once the code is used.
    user: Option<Caller>,
}

/// This node's login codes.
#[derive(Default)]
pub struct LoginCodeStore(Mutex<Vec<LoginCodeEntry>>);

impl LoginCodeStore {
    /// Issues a one-time login code for this user.
    pub fn issue(&self, user: &Caller, now: Mono) -> String {
        let code = ShortCode::generate();
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|it| now.since(it.issued_at) < CODE_LIFETIME_MS);
        if entries.len() >= MAX_LOGIN_CODES {
            entries.remove(0);
        }
        entries.push(LoginCodeEntry {
            digest: digest(&code),
            issued_at: now,
            user: Some(user.clone()),
        });
        code.to_string()
    }

    /// Returns the lookup digest of a login code that a user typed, or `None` if the code is
    /// malformed.
    pub fn digest(typed: &str) -> Option<String> {
        typed.parse().ok().map(|code| digest(&code))
    }

    /// Redeems a code.
    pub fn redeem(&self, digest: &str, now: Mono) -> RedeemResult {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|it| now.since(it.issued_at) < CODE_LIFETIME_MS);
        match entries.iter_mut().find(|it| it.digest == digest) {
            Some(entry) => entry
                .user
                .take()
                .map_or(RedeemResult::Used, RedeemResult::By),
            None => RedeemResult::Unknown,
        }
    }
}

fn digest(code: &ShortCode) -> String {
    tls::fingerprint(format!("systole: a guest's code {code}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::super::access_token::anna;
    use super::*;

    #[test]
    fn login_code_is_single_use_and_expires_after_five_minutes() {
        let (entries, now) = (LoginCodeStore::default(), Mono::now());
        let code = entries.issue(&anna(), now);
        let typed = LoginCodeStore::digest(&code.to_lowercase().replace('-', " ")).expect("a code");
        assert_eq!(
            entries.redeem(&typed, now.plus(1)),
            RedeemResult::By(anna())
        );
        assert_eq!(entries.redeem(&typed, now.plus(2)), RedeemResult::Used);
        assert_eq!(
            entries.redeem(&typed, now.plus(CODE_LIFETIME_MS)),
            RedeemResult::Unknown
        );
        let late = LoginCodeStore::digest(&entries.issue(&anna(), now)).expect("a code");
        assert_eq!(
            entries.redeem(&late, now.plus(CODE_LIFETIME_MS)),
            RedeemResult::Unknown
        );
        assert_eq!(LoginCodeStore::digest("K7QP"), None);
    }

    #[test]
    fn oldest_code_is_evicted_at_the_limit() {
        let (entries, now) = (LoginCodeStore::default(), Mono::now());
        let codes: Vec<String> = (0..=MAX_LOGIN_CODES)
            .map(|_| entries.issue(&anna(), now))
            .collect();
        let take =
            |code: &String| entries.redeem(&LoginCodeStore::digest(code).expect("a code"), now);
        assert_eq!(take(&codes[0]), RedeemResult::Unknown);
        assert_eq!(take(&codes[1]), RedeemResult::By(anna()));
    }
}
