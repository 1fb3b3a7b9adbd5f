//! Handover tickets, with which a browser continues its session on another node. A cookie is sent
//! only to the node that set it, and that node may be lost by the time the ticket is needed. Each
//! page therefore contains a ticket in advance, which any member can verify on its own.
//!
//! A ticket is not an access token. It can be redeemed once, and yields a token of the same
//! session, so logout and the session's time limits apply on all nodes together.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{AccessTokenClaims, BearerSecret, TokenLedger, TokenRegistry};

/// The prefix of every ticket. It is signed too, so tickets and tokens are not interchangeable.
const TICKET_PREFIX: &str = "systole-handover1.";

/// The signed content of a handover ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoverTicket {
    id: Uuid,
    /// The session as it was when the ticket was issued. The ticket expires with it.
    pub session: AccessTokenClaims,
}

impl HandoverTicket {
    /// Issues a ticket for a session token. Returns `None` for an API token, whose holder can log
    /// in on any node anyway.
    ///
    /// # Errors
    /// Fails if the token is not valid.
    pub fn issue(
        registry: &TokenRegistry,
        token: &str,
        now_s: i64,
    ) -> Result<Option<BearerSecret>, String> {
        let session = registry.check(token, now_s)?;
        if session.name.is_some() {
            return Ok(None);
        }
        let id = Uuid::new_v4();
        let signer = registry.signer()?;
        signer
            .sign_value(TICKET_PREFIX, &Self { id, session })
            .map(Some)
    }

    /// Verifies that a ticket is authentic and unused, and that its session is still valid.
    ///
    /// # Errors
    /// Returns the reason.
    pub fn verify(registry: &TokenRegistry, text: &str, now_s: i64) -> Result<Self, String> {
        let signer = registry.signer()?;
        let ticket: Option<Self> = signer.verify_value(TICKET_PREFIX, text);
        let ticket = ticket.ok_or("the handover ticket was not issued by this cluster")?;
        registry.check_claims(&ticket.session, now_s)?;
        match registry.has_revoked(&ticket.id.to_string(), ticket.session.made_ms) {
            true => Err(ALREADY_USED.to_owned()),
            false => Ok(ticket),
        }
    }

    /// Records in this member's ledger that the ticket is used.
    ///
    /// # Errors
    /// Fails if a concurrent request has used it since it was verified.
    pub fn mark_used(&self, ledger: &mut TokenLedger) -> Result<(), String> {
        let (label, made_ms) = (self.id.to_string(), self.session.made_ms);
        if ledger.has_revoked(&label, made_ms) {
            return Err(ALREADY_USED.to_owned());
        }
        ledger.revoke(label, made_ms, self.session.until_s);
        Ok(())
    }
}

const ALREADY_USED: &str = "the handover ticket was already used";

#[cfg(test)]
mod tests {
    use super::super::access_token::anna;
    use super::super::{Scope, TokenSigner};
    use super::*;

    #[test]
    fn ticket_is_single_use_and_ends_with_its_session() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let registry = TokenRegistry::new(dir.path());
        let ca = TokenRegistry::web_ca_secret("kept".into(), 7);
        ca.write(dir.path()).expect("writable");
        let store = |ledger: &TokenLedger| {
            let secret = TokenRegistry::ledger_secret(2, ledger);
            secret.write(dir.path()).expect("writable");
        };
        let sign = |claims| TokenSigner::new("kept").sign(claims).expect("short").0;
        let issue = |token: &str| HandoverTicket::issue(&registry, token, 6).expect("valid");
        let verify = |text: &str, now_s| HandoverTicket::verify(&registry, text, now_s);

        let api_token = AccessTokenClaims::api_token(&anna(), "wall", Scope::Read, 5_000, 60);
        assert_eq!(issue(&sign(&api_token)), None);
        let session = AccessTokenClaims::session(&anna(), 5_000);
        let token = sign(&session);
        let [first, second] = [(); 2].map(|()| issue(&token).expect("a session").0);
        assert!(registry.check(&first, 6).is_err(), "a ticket is no token");
        assert!(verify(&token, 6).is_err(), "a token is no ticket");
        assert!(verify(&first, session.until_s).is_err(), "it has expired");

        let ticket = verify(&first, 6).expect("valid");
        assert_eq!(ticket.session, session);
        let mut ledger = TokenLedger::default();
        assert_eq!(ticket.mark_used(&mut ledger), Ok(()));
        assert!(ticket.mark_used(&mut ledger).is_err());
        store(&ledger);
        assert_eq!(verify(&first, 6), Err(ALREADY_USED.to_owned()));
        assert!(verify(&second, 6).is_ok());

        ledger.revoke(session.label(), session.made_ms, session.max_expiry_s());
        store(&ledger);
        assert!(verify(&second, 6).is_err(), "the user has logged out");
    }
}
