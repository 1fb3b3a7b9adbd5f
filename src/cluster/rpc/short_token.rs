//! Short join tokens: an address and a code that an operator can read and type.
//!
//! A code has 80 random bits. A slow key derivation function turns the code into the token's
//! secret, so the cluster can store a short token like any other. A joining node that has only the
//! code requests the rest of the token from the member at the address. Both nodes know the secret's
//! hash, and neither sends it. The joining node authenticates its request with that hash, so a peer
//! without the code receives nothing that it could attack offline. The member uses the same hash to
//! authenticate its entire response, so a man in the middle cannot substitute another CA.

use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Mutex;

use ring::hmac;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::ShortCode;
use super::join::{JoinResponse, describe_rpc_failure};
use super::wire::peer_client::PeerClient;
use super::{Error, JoinToken, PORT, convert, parse_address, path, tls};
use crate::clock::{self, Mono};
use crate::raft::State;
use crate::terms::CrmExit;

/// Maximum number of wrong codes within [`ATTEMPT_WINDOW_MS`]. Long tokens are not affected by the
/// limit.
const MAX_FAILED_ATTEMPTS: usize = 10;
const ATTEMPT_WINDOW_MS: u64 = 60_000;

/// A member's address and a code: `192.0.2.11/K7QP-2M9X-4DTW-8HRC`.
pub struct ShortToken {
    pub(super) address: SocketAddr,
    pub(super) code: ShortCode,
}

impl std::fmt::Display for ShortToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.address.port() {
            PORT => write!(f, "{}/{}", self.address.ip(), self.code),
            _ => write!(f, "{}/{}", self.address, self.code),
        }
    }
}

impl FromStr for ShortToken {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let (address, code) = text
            .trim()
            .rsplit_once('/')
            .ok_or(Error::BadToken("it has the wrong format"))?;
        Ok(Self {
            code: code.parse()?,
            address: parse_address(address, PORT)?,
        })
    }
}

/// The request for the rest of a token.
#[derive(Serialize, Deserialize)]
pub(super) struct ResolveRequest {
    /// Random, and unique to this request.
    nonce: Uuid,
    proof: String,
}

/// The response with the rest of a token.
#[derive(Serialize, Deserialize)]
pub(super) struct ResolveResponse {
    /// A serialized [`TokenDetails`], exactly as covered by the proof.
    rest: String,
    proof: String,
}

/// A token without its secret.
#[derive(Serialize, Deserialize)]
struct TokenDetails {
    token: JoinToken,
    now_s: i64,
}

/// A full token resolved from a short one.
pub struct ResolvedToken {
    /// The token.
    pub token: JoinToken,
    /// The cluster's clock, in Unix seconds.
    pub now_s: i64,
}

const REQUEST_PROOF_LABEL: &str = "systole: who asks";
const RESPONSE_PROOF_LABEL: &str = "systole: who tells";

fn compute_proof(hash: &str, label: &str, nonce: Uuid, text: &str) -> hmac::Tag {
    let key = hmac::Key::new(hmac::HMAC_SHA256, hash.as_bytes());
    hmac::sign(&key, format!("{label}\n{nonce}\n{text}").as_bytes())
}

fn verify_proof(proof: &str, expected: &hmac::Tag) -> bool {
    let presented = tls::fingerprint(proof.as_bytes());
    // Compare digests to avoid a timing side channel.
    presented == tls::fingerprint(hex::encode(expected).as_bytes())
}

/// Times of recent wrong codes on this member, for rate limiting.
#[derive(Default)]
pub(super) struct FailedAttempts(Mutex<Vec<Mono>>);

impl FailedAttempts {
    /// Verifies the request and returns the rest of the token.
    pub(super) fn resolve(
        &self,
        state: &State,
        ca: &str,
        request: &ResolveRequest,
    ) -> Result<ResolveResponse, Error> {
        let now = Mono::now();
        let mut failures = self
            .0
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        failures.retain(|at| now.since(*at) < ATTEMPT_WINDOW_MS);
        let refused = |exit, message: &str| Error::Refused {
            exit,
            message: message.into(),
        };
        if failures.len() >= MAX_FAILED_ATTEMPTS {
            let why = "too many wrong codes within a minute: wait a minute, or use the long form that \
                 `systole token` prints";
            return Err(refused(CrmExit::INSUFFICIENT_PRIV, why));
        }
        let now_s = clock::wall_s();
        let open = state.tokens.values().filter(|it| now_s < it.expires_s);
        let mut matching = open.filter(|it| {
            verify_proof(
                &request.proof,
                &compute_proof(it.secret_hash(), REQUEST_PROOF_LABEL, request.nonce, ""),
            )
        });
        let Some(record) = matching.next() else {
            failures.push(now);
            let why = "no token has this code: it is mistyped, expired or revoked; create another with \
                 `systole token --short`";
            return Err(refused(CrmExit::INSUFFICIENT_PRIV, why));
        };
        let token = JoinToken::without_secret(state, ca, record.expires_s)?;
        let rest = serde_json::to_string(&TokenDetails { token, now_s })
            .map_err(|e| Error::Tls(format!("failed to serialize the token: {e}")))?;
        let proof = hex::encode(compute_proof(
            record.secret_hash(),
            RESPONSE_PROOF_LABEL,
            request.nonce,
            &rest,
        ));
        Ok(ResolveResponse { rest, proof })
    }
}

impl ShortToken {
    /// Returns the text of a new token that no cluster knows yet, for the member at `address`.
    #[doc(hidden)]
    pub fn generate(address: &str) -> String {
        format!("{address}/{}", ShortCode::generate())
    }

    /// Returns the secret of a token in text form. Its address is neither resolved nor contacted.
    ///
    /// # Errors
    /// Fails if the text is not a short token.
    #[doc(hidden)]
    pub fn secret_of(text: &str) -> Result<String, Error> {
        let parts = text.trim().rsplit_once('/');
        let (_, code) = parts.ok_or(Error::BadToken("it has the wrong format"))?;
        Ok(code.parse::<ShortCode>()?.derive_secret())
    }

    /// Fetches the rest of the token from the member at the address.
    ///
    /// # Errors
    /// Fails if the member is unreachable, the code is wrong, or the responder cannot prove that it
    /// knows the code.
    pub async fn resolve(&self) -> Result<ResolvedToken, Error> {
        let secret = self.code.derive_secret();
        let hash = JoinToken::hash(&secret);
        let nonce = Uuid::new_v4();
        let request = ResolveRequest {
            nonce,
            proof: hex::encode(compute_proof(&hash, REQUEST_PROOF_LABEL, nonce, "")),
        };
        // Accept any certificate: the exchange is authenticated by the code and contains no
        // secrets.
        let channel = path::one_shot_channel(
            self.address,
            tls::any_node(Uuid::nil()),
            tls::unverified_client_config()?,
        );
        let response = PeerClient::new(channel)
            .join(convert::encode_frame(&request))
            .await;
        let response = response.map_err(|e| Error::Unreachable {
            to: "the cluster".into(),
            detail: describe_rpc_failure(self.address, &e),
        })?;
        let resolved = match convert::decode_frame(response.get_ref()) {
            Ok(JoinResponse::Resolved(resolved)) => *resolved,
            Ok(JoinResponse::Refused { exit, message }) => {
                return Err(Error::Refused { exit, message });
            }
            _ => return Err(Error::Tls("unexpected response from the member".into())),
        };
        if !verify_proof(
            &resolved.proof,
            &compute_proof(&hash, RESPONSE_PROOF_LABEL, nonce, &resolved.rest),
        ) {
            let why = format!(
                "{} failed to prove that it knows this code, so it is not a member of the cluster \
                 that issued the code",
                self.address
            );
            return Err(Error::Tls(why));
        }
        let rest: TokenDetails = serde_json::from_str(&resolved.rest)
            .map_err(|e| Error::Tls(format!("failed to decode the member's response: {e}")))?;
        let mut token = rest.token;
        token.secret = secret;
        Ok(ResolvedToken {
            token,
            now_s: rest.now_s,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_parsing_tolerates_case_spaces_and_lookalikes() {
        let code = ShortCode::generate();
        assert_eq!(code.to_string().len(), 19);
        let typed = code.to_string().to_lowercase().replace('-', " ");
        assert!(typed.parse::<ShortCode>().expect("the same") == code);
        assert!(
            "oil0-0000-0000-0000"
                .parse::<ShortCode>()
                .expect("lookalike letters are read as digits")
                .to_string()
                .starts_with("011")
        );
        for wrong in [
            "",
            "K7QP",
            "K7QP-2M9X-4DTW-8HR",
            "K7QP-2M9X-4DTW-8HRU",
            "K7QP-2M9X-4DTW-8HR€",
        ] {
            assert!(wrong.parse::<ShortCode>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn default_port_is_optional() {
        for (written, address) in [
            ("192.0.2.11/K7QP-2M9X-4DTW-8HRC", "192.0.2.11:5405"),
            ("192.0.2.11:7/K7QP-2M9X-4DTW-8HRC", "192.0.2.11:7"),
            ("2001:db8::1/K7QP-2M9X-4DTW-8HRC", "[2001:db8::1]:5405"),
        ] {
            let short: ShortToken = written.parse().expect("a short token");
            assert_eq!(short.address.to_string(), address);
            assert_eq!(short.to_string(), written);
        }
    }
}
