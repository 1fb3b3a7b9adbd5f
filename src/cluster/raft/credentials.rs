//! Replicated key state: the certificate that each member uses, and the trusted CAs. Nodes present
//! their certificates when they connect; this state serves to revoke superseded certificates.
//!
//! ```text
//!   CA rotation:   add the   every member     members get certificates   drop the
//!                  new CA    trusts both CAs  from the new CA            old CA
//! ```

use std::sync::Arc;

use super::state::State;
use super::types::{AuthorityRecord, KeyChange};
use crate::terms::{CrmExit, NodeId};

impl State {
    /// Returns whether every member is known to trust this CA.
    pub fn is_trusted_by_all(&self, fingerprint: &str) -> bool {
        self.members.keys().all(|id| {
            let credential = self.credentials.get(id);
            credential.is_some_and(|it| it.trusts.contains(fingerprint))
        })
    }

    /// Returns the CA that signs new certificates: the newest one, once every member trusts it.
    /// Returns `None` before the first rotation, when all members share the original CA.
    pub fn signing_ca(&self) -> Option<&AuthorityRecord> {
        let newest = self.authorities.last()?;
        match self.is_trusted_by_all(&newest.fingerprint) {
            true => Some(newest),
            false => self.authorities.first(),
        }
    }
}

/// Applies a key change to the state.
pub(super) fn apply(state: &mut State, change: &KeyChange) -> Result<(), (CrmExit, String)> {
    let member = |state: &State, id: NodeId| match state.members.contains_key(&id) {
        true => Ok(()),
        false => Err((CrmExit::NO_SUCH, format!("no member has the id {id}"))),
    };
    match change {
        KeyChange::Uses {
            id,
            generation,
            key,
            issuer,
            until_s,
        } => {
            member(state, *id)?;
            let all = Arc::make_mut(&mut state.credentials);
            let credential = all.entry(*id).or_default();
            // A delayed message must not make an older certificate valid again.
            if *generation < credential.generation {
                let newer = credential.generation;
                let why = format!("node {id} already uses its newer certificate {newer}");
                return Err((CrmExit::OLD, why));
            }
            credential.generation = *generation;
            credential.key.clone_from(key);
            credential.issuer.clone_from(issuer);
            credential.until_s = *until_s;
        }
        KeyChange::Trusts { id, authorities } => {
            member(state, *id)?;
            let all = Arc::make_mut(&mut state.credentials);
            all.entry(*id).or_default().trusts.clone_from(authorities);
        }
        KeyChange::AddAuthority { present, new } => add_authority(state, present, new)?,
        KeyChange::DropAuthority { fingerprint } => {
            let used = state.members.keys().find(|id| {
                let issuer = state.credentials.get(id).map(|it| it.issuer.as_str());
                issuer.is_none_or(|issuer| issuer == fingerprint)
            });
            if let Some(id) = used {
                let why = format!("node {id} still has a certificate issued by that CA");
                return Err((CrmExit::UNSAFE, why));
            }
            let all = Arc::make_mut(&mut state.authorities);
            if all.len() > 1 {
                all.retain(|it| it.fingerprint != *fingerprint);
            }
        }
    }
    Ok(())
}

fn add_authority(
    state: &mut State,
    present: &AuthorityRecord,
    new: &AuthorityRecord,
) -> Result<(), (CrmExit, String)> {
    if let Some(signing_ca) = state.authorities.first()
        && signing_ca.fingerprint != present.fingerprint
    {
        let why = "the CA has changed since the request was made: retry".to_owned();
        return Err((CrmExit::OLD, why));
    }
    let newest = state.authorities.get(1).map(|it| it.fingerprint.clone());
    if newest.is_some_and(|newest| state.is_trusted_by_all(&newest)) {
        // Members may already have certificates from the new CA.
        let why = "a CA rotation is already in progress: `crm cluster status` shows the nodes that have no new certificate yet";
        return Err((CrmExit::EXISTS, why.into()));
    }
    state.authorities = Arc::new(vec![present.clone(), new.clone()]);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::types::{Member, MemberRole};
    use super::*;

    fn cluster(members: u32) -> State {
        let mut state = State::default();
        let member = |id| Member {
            id: NodeId(id),
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        state.members = Arc::new((1..=members).map(|id| (NodeId(id), member(id))).collect());
        state
    }

    fn uses(id: u32, generation: u64, issuer: &str) -> KeyChange {
        KeyChange::Uses {
            id: NodeId(id),
            generation,
            key: format!("key {generation} of {id}"),
            issuer: issuer.into(),
            until_s: 0,
        }
    }

    fn trusts(id: u32, all: &[&str]) -> KeyChange {
        KeyChange::Trusts {
            id: NodeId(id),
            authorities: all.iter().map(|it| (*it).to_owned()).collect(),
        }
    }

    fn record(fingerprint: &str) -> AuthorityRecord {
        AuthorityRecord {
            fingerprint: fingerprint.into(),
            pem: String::new(),
        }
    }

    fn add(present: &str, new: &str) -> KeyChange {
        KeyChange::AddAuthority {
            present: record(present),
            new: record(new),
        }
    }

    #[test]
    fn rejects_older_certificate_generation() {
        let mut state = cluster(1);
        assert_eq!(apply(&mut state, &uses(1, 1, "a")), Ok(()));
        assert_eq!(apply(&mut state, &uses(1, 2, "a")), Ok(()));
        let (exit, why) = apply(&mut state, &uses(1, 1, "a")).expect_err("older");
        assert_eq!(exit, CrmExit::OLD, "{why}");
        assert_eq!(state.credentials[&NodeId(1)].key, "key 2 of 1");
        assert!(apply(&mut state, &uses(7, 1, "a")).is_err(), "no member");
    }

    #[test]
    fn ca_signs_once_trusted_by_all_and_is_dropped_once_unused() {
        let mut state = cluster(2);
        assert_eq!(state.signing_ca(), None);
        apply(&mut state, &uses(1, 0, "a")).expect("applied");
        apply(&mut state, &uses(2, 0, "a")).expect("applied");
        apply(&mut state, &add("a", "lost")).expect("rotation started");
        apply(&mut state, &trusts(1, &["a", "lost"])).expect("applied");
        // Not all members trust the new CA yet, so it has issued no certificates and can be
        // replaced.
        apply(&mut state, &add("a", "b")).expect("the rotation restarts");
        apply(&mut state, &trusts(1, &["a", "b"])).expect("applied");
        assert_eq!(state.signing_ca(), Some(&record("a")), "2 does not know b");
        apply(&mut state, &trusts(2, &["a", "b"])).expect("applied");
        assert_eq!(state.signing_ca(), Some(&record("b")));
        assert!(apply(&mut state, &add("a", "c")).is_err(), "one at a time");
        apply(&mut state, &uses(1, 1, "b")).expect("applied");
        let drop = KeyChange::DropAuthority {
            fingerprint: "a".into(),
        };
        let (_, why) = apply(&mut state, &drop).expect_err("node 2 still uses the old CA");
        assert!(why.contains("node 2 still has"), "{why}");
        apply(&mut state, &uses(2, 1, "b")).expect("applied");
        apply(&mut state, &drop).expect("the old CA is unused");
        assert_eq!(*state.authorities, [record("b")]);
        assert!(apply(&mut state, &add("a", "c")).is_err(), "a is gone");
        apply(&mut state, &add("b", "c")).expect("the next rotation starts");
    }
}
