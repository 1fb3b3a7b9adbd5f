//! Join tokens: the cluster's addresses, its CA fingerprint, and a secret that admits one node.

use std::net::SocketAddr;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Error;
use crate::raft::{Member, State};

/// The prefix of every token.
const TOKEN_PREFIX: &str = "systole1.";

/// The contents of a join token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The cluster.
    #[serde(rename = "c")]
    pub cluster: Uuid,
    /// SHA-256 of the CA certificate.
    #[serde(rename = "f")]
    pub ca_fingerprint: String,
    /// The secret, which admits one node.
    #[serde(rename = "s")]
    pub secret: String,
    /// Addresses of the members that can sign certificates.
    #[serde(rename = "a")]
    pub addresses: Vec<SocketAddr>,
    /// Expiry in Unix seconds.
    #[serde(rename = "e")]
    pub expires_s: i64,
}

/// Omits the secret, to keep it out of logs.
impl std::fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Token({}, {:?})", self.cluster, self.addresses)
    }
}

impl JoinToken {
    /// Creates a token for the current members, with an empty secret.
    pub(super) fn without_secret(
        state: &State,
        ca_fingerprint: &str,
        expires_s: i64,
    ) -> Result<Self, Error> {
        // Witnesses do not have the CA key.
        let signs = |member: &&Member| member.role.runs_resources();
        let addresses = state.members.values().filter(signs);
        Ok(Self {
            cluster: state.uuid.ok_or(crate::raft::Error::NotJoined)?,
            ca_fingerprint: ca_fingerprint.into(),
            secret: String::new(),
            addresses: addresses
                .flat_map(|member| member.addresses.clone())
                .collect(),
            expires_s,
        })
    }

    /// Returns the hash of a secret, which is all that the cluster stores.
    pub fn hash(secret: &str) -> String {
        super::tls::fingerprint(secret.as_bytes())
    }

    /// Generates a random secret.
    pub(super) fn generate_secret() -> String {
        format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
    }
}

impl std::fmt::Display for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let json = serde_json::to_vec(self).map_err(|_| std::fmt::Error)?;
        write!(f, "{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(json))
    }
}

impl FromStr for JoinToken {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let text = text.trim();
        let coded = text
            .strip_prefix(TOKEN_PREFIX)
            .ok_or(Error::BadToken("it has the wrong prefix"))?;
        if coded.len() > 8192 {
            return Err(Error::BadToken("it is too long"));
        }
        let json = URL_SAFE_NO_PAD
            .decode(coded)
            .map_err(|_| Error::BadToken("it is malformed"))?;
        serde_json::from_slice(&json).map_err(|_| Error::BadToken("it is truncated or malformed"))
    }
}
