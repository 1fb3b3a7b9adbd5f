//! Decides when this node renews its certificate and which CAs it trusts. Each decision is derived
//! from the files on disk and the replicated state, so a node that crashed between two steps
//! resumes correctly. Pure; the driver is `certificates.rs`.
//!
//! No step locks a node out. A new CA signs only once every member has stored it. An old CA is
//! dropped only once every member has a certificate from the new one. A node's older certificates
//! are rejected only after it has announced that it no longer uses them.

use std::collections::BTreeSet;

use crate::raft::{AuthorityRecord, KeyChange, State};
use crate::rpc::{CertificateFields, RemoteCertificateInfo};
use crate::terms::NodeId;

/// The keys and certificates on this node's disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LocalCredentials {
    /// The fields of its certificate.
    pub(super) certificate: CertificateFields,
    /// The CA that signed this node's certificate; `None` if that CA is no longer trusted.
    pub(super) issuer: Option<String>,
    /// The trusted CAs.
    pub(super) trusted: BTreeSet<String>,
    /// The CAs whose private keys this node holds.
    pub(super) keys: BTreeSet<String>,
}

/// A renewal step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RenewalStep {
    /// Trust exactly these CAs.
    Trust(Vec<AuthorityRecord>),
    /// Obtain a new certificate signed by this CA.
    Renew(String),
    /// Record a change in the replicated state.
    Propose(KeyChange),
    /// Fetch this CA's key from another member.
    Fetch(String),
}

/// Returns the steps that are due, in order. A step may fail; later steps do not depend on it.
pub(super) fn due_steps(
    me: NodeId,
    own: &LocalCredentials,
    state: &State,
    is_leader: bool,
    is_requested: bool,
    now_s: i64,
    days: i64,
) -> Vec<RenewalStep> {
    let Some(member) = state.members.get(&me) else {
        return Vec::new();
    };
    let all: BTreeSet<String> = state
        .authorities
        .iter()
        .map(|it| it.fingerprint.clone())
        .collect();
    if !all.is_empty() && all != own.trusted {
        // All other decisions depend on the updated trust set.
        return vec![RenewalStep::Trust(state.authorities.to_vec())];
    }
    let mut steps = Vec::new();
    let recorded = state.credentials.get(&me);
    if !all.is_empty() && recorded.is_none_or(|it| it.trusts != own.trusted) {
        steps.push(RenewalStep::Propose(KeyChange::Trusts {
            id: me,
            authorities: own.trusted.clone(),
        }));
    }
    let newest = state.authorities.last().map(|it| &it.fingerprint);
    let signing = state.signing_ca().map(|it| &it.fingerprint);
    let signing = signing.or(own.issuer.as_ref()).cloned();
    let expires_soon = is_renewal_due(own.certificate.until_s, now_s, days);
    // A certificate from the newest CA is never outdated: all nodes are moving to that CA.
    let outdated = own.issuer != signing && own.issuer.as_ref() != newest;
    match signing {
        Some(signing) if is_requested || expires_soon || outdated => {
            steps.push(RenewalStep::Renew(signing))
        }
        _ => steps.extend(certificate_announcement(me, own, state).map(RenewalStep::Propose)),
    }
    // The state lists no CA before the first rotation, but a former witness needs that key too.
    if let Some(needed) = newest.or(own.issuer.as_ref())
        && member.role.runs_resources()
        && !own.keys.contains(needed)
    {
        steps.push(RenewalStep::Fetch(needed.clone()));
    }
    if is_leader && let Some(newest) = newest {
        let has_new = |id| {
            let credential = state.credentials.get(id);
            credential.is_some_and(|it| it.issuer == *newest)
        };
        if state.members.keys().all(has_new) {
            let older = all.iter().filter(|it| *it != newest);
            steps.extend(older.map(|it| {
                RenewalStep::Propose(KeyChange::DropAuthority {
                    fingerprint: it.clone(),
                })
            }));
        }
    }
    steps
}

/// Whether a certificate is due for renewal: two thirds of the configured lifetime have passed.
fn is_renewal_due(until_s: i64, now_s: i64, days: i64) -> bool {
    days > 0 && until_s - now_s < days.saturating_mul(86_400) / 3
}

/// Whether the certificate that a remote node presents is due for renewal.
pub(super) fn remote_is_due(
    certificate: &RemoteCertificateInfo,
    state: &State,
    now_s: i64,
    days: i64,
) -> bool {
    let newest = state.authorities.last().map(|it| &it.fingerprint);
    let signing = state.signing_ca().map(|it| &it.fingerprint);
    let outdated = signing.is_some()
        && certificate.issuer.as_ref() != signing
        && certificate.issuer.as_ref() != newest;
    outdated || is_renewal_due(certificate.until_s, now_s, days)
}

/// Returns the change that announces this node's certificate, unless it is already recorded.
pub(super) fn certificate_announcement(
    me: NodeId,
    own: &LocalCredentials,
    state: &State,
) -> Option<KeyChange> {
    let issuer = own.issuer.clone()?;
    let certificate = &own.certificate;
    let recorded = state.credentials.get(&me);
    let is_recorded = recorded.is_some_and(|it| {
        (it.generation, &it.key, &it.issuer, it.until_s)
            == (
                certificate.generation,
                &certificate.key,
                &issuer,
                certificate.until_s,
            )
    });
    (!is_recorded).then(|| KeyChange::Uses {
        id: me,
        generation: certificate.generation,
        key: certificate.key.clone(),
        issuer,
        until_s: certificate.until_s,
    })
}

#[cfg(test)]
mod tests;
