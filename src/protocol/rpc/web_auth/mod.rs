//! Authentication of web clients (browsers and API clients): their credentials and scopes, and the
//! shared state that lets each member authenticate them on its own, even without quorum.
//!
//! The shared state is replicated like resource secrets, under a name that no resource can have.
//! Each member writes its own token ledger, so concurrent changes are never lost.
//!
//! Inputs: login codes and access tokens that clients present, and their requests.
//! Outputs: the caller's identity or the reason for rejection; access tokens, login codes and web
//! UI certificates.
//! Side effects: reads this member's secrets. The caller performs the writes.

mod access_token;
mod attribution;
mod handover;
mod login_codes;
mod scope;
mod session_call;
mod token_registry;
mod trusted_proxy;
mod web_tls;

use serde::{Deserialize, Serialize};

pub use access_token::{AccessTokenClaims, TokenSigner};
pub use handover::HandoverTicket;
pub use login_codes::LoginCodeStore;
pub use session_call::{WEB_SESSION_CALL, WebSessionRequest, WebSessionResponse};
pub use token_registry::{ApiTokenInfo, OWNER, TokenLedger, TokenRegistry};
pub use trusted_proxy::{ProxySettings, UNMAPPED_UID, proxy_user};
pub use web_tls::{
    LinkedCluster, WEB_PORT, WebCa, WebCertificate, WebSettings, load_custom_certificate,
    matches_host, names_in,
};

use super::Caller;

/// The name of the call for web authentication.
pub const WEB_AUTH_CALL: &str = "guests";

/// A web authentication request from a tool or the web server process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebAuthRequest {
    /// Creates a one-time login code for the caller's browser.
    Note,
    /// Creates an API token with the caller's permissions.
    Token {
        /// The token name.
        name: String,
        /// The scope that limits those permissions.
        scope: Scope,
        /// The lifetime in seconds.
        valid_s: i64,
    },
    /// Lists the API tokens.
    List,
    /// Revokes an API token.
    Revoke(String),
    /// Returns the web CA certificate.
    Authority,
    /// Returns the web CA certificate, constrained to the cluster's present names.
    BrowserAuthority,
    /// Redeems a login code.
    Enter(BearerSecret),
    /// Authenticates an access token.
    Whose {
        /// The presented token.
        ticket: BearerSecret,
        /// Whether the user is active, which extends a session.
        active: bool,
    },
    /// Ends a session.
    Leave(BearerSecret),
    /// Returns the web UI's certificate and key.
    Site,
}

/// The response to a web authentication request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebAuthResponse {
    /// A one-time login code.
    Note {
        /// The login link to open in a browser.
        link: String,
        /// The code, for typing instead of the link.
        code: String,
        /// SHA-256 of the certificate presented to the browser.
        fingerprint: String,
    },
    /// Human-readable text.
    Text(String),
    /// The API tokens.
    Tokens(Vec<ApiTokenInfo>),
    /// An authenticated client.
    Guest(AuthenticatedClient),
    /// The web UI's certificate and key.
    Site(WebCertificate),
}

/// The scope of an access token. Each scope includes the preceding ones.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// Read Prometheus metrics
    Metrics,
    /// Read everything and preview changes
    Read,
    /// Change the configuration and control resources
    Write,
    /// Everything above, plus fencing
    Admin,
}

impl std::fmt::Display for Scope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Metrics => "metrics",
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        })
    }
}

/// The result of redeeming a login code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RedeemResult {
    /// The code was valid for this user and is now consumed.
    By(Caller),
    /// The code was already used.
    Used,
    /// This member does not know the code.
    Unknown,
}

/// An authenticated web client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthenticatedClient {
    /// The user.
    pub caller: Caller,
    /// The scope that limits the user's permissions.
    pub scope: Scope,
    /// A replacement token; `None` if the client should keep the token that it presented.
    pub ticket: Option<BearerSecret>,
}

/// A bearer credential. Its `Debug` output is masked to keep it out of logs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BearerSecret(pub String);

impl std::fmt::Debug for BearerSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("******")
    }
}
