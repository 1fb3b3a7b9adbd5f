//! Tests that every value round-trips through protobuf, and that unknown values are rejected.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::super::stored::json::is_json;
use super::super::two_node::{PeerDownProof, TwoNodeRecord};
use super::super::type_config::{Entry, LogId, Vote};
use super::super::types::{
    AuthorityRecord, ClientWrite, ClusterChange, KeyChange, Level, Member, MemberRole, Outcome,
    TokenRecord, WriteResponse,
};
use super::*;
use crate::cib::{self, Command, Op, Origin, Target, Version, Violation};
use crate::terms::{CrmExit, NodeId, Term};

fn assert_round_trips<T: Protobuf + PartialEq + std::fmt::Debug>(value: &T) {
    let bytes = encode(value);
    assert!(!is_json(&bytes), "{value:?} looks like JSON");
    assert_eq!(decode::<T>(&bytes).as_ref(), Ok(value));
}

fn member() -> Member {
    Member {
        id: NodeId(7),
        name: "n7".into(),
        addresses: vec![
            "10.0.0.7:5405".parse().expect("an address"),
            "[fd00::7]:5405".parse().expect("an address"),
        ],
        role: MemberRole::Witness,
        key: "key".into(),
    }
}

fn command() -> Command {
    let origin = Origin {
        node: "n1".into(),
        client: "crm".into(),
        user: "root".into(),
        uid: Some(0),
        groups: vec!["haclient".into()],
        comment: "why not & <how>".into(),
    };
    let input = Element::new("primitive").with("id", "a \"b\" & c\n");
    let mut command = Command::modify("resources", input).or_create();
    command.flags.digest = Some(String::new());
    command.from(origin).at(-5)
}

#[test]
fn cluster_changes_round_trip() {
    let authority = |name: &str| AuthorityRecord {
        fingerprint: name.into(),
        pem: format!("pem of {name}"),
    };
    let token = |used, remote: Option<&str>| TokenRecord {
        hash: "hash".into(),
        expires_s: 99,
        role: MemberRole::Learner,
        used,
        remote: remote.map(Into::into),
    };
    let (id, hash, key) = (NodeId(7), "hash".to_owned(), "key".to_owned());
    let changes = [
        ClusterChange::Found {
            name: "name".into(),
            uuid: Uuid::from_u128(5),
            member: member(),
            now_s: 1,
        },
        ClusterChange::AddToken(token(None, None)),
        ClusterChange::AddToken(token(Some((key.clone(), id)), Some("far"))),
        ClusterChange::DropToken { hash: hash.clone() },
        ClusterChange::Join {
            hash: hash.clone(),
            now_s: 3,
            name: "n7".into(),
            addresses: member().addresses,
            key: key.clone(),
            speaks: Level(2),
        },
        ClusterChange::Enrol {
            hash,
            now_s: 3,
            key: key.clone(),
        },
        ClusterChange::Remove { id, now_s: 4 },
        ClusterChange::SetRole {
            id,
            role: MemberRole::Voter,
        },
        ClusterChange::TwoNode { on: false },
        ClusterChange::TwoNode { on: true },
        ClusterChange::SetAddresses {
            id,
            addresses: member().addresses,
        },
        ClusterChange::Keys(KeyChange::Uses {
            id,
            generation: 2,
            key,
            issuer: "issuer".into(),
            until_s: 9,
        }),
        ClusterChange::Keys(KeyChange::Trusts {
            id,
            authorities: BTreeSet::from(["a".into(), "b".into()]),
        }),
        ClusterChange::Keys(KeyChange::AddAuthority {
            present: authority("a"),
            new: authority("b"),
        }),
        ClusterChange::Keys(KeyChange::DropAuthority {
            fingerprint: "a".into(),
        }),
        ClusterChange::Try {
            command: Box::new(command()),
            within_s: 60,
        },
        ClusterChange::EndTrial {
            number: 3,
            keep: true,
            origin: command().origin,
            now_s: 5,
        },
        ClusterChange::Raise {
            level: Level(2),
            speaks: vec![(id, Level(3))],
        },
    ];
    for change in changes {
        assert_round_trips(&ClientWrite::cluster(Uuid::from_u128(3), 4, change));
    }
}

#[test]
fn commands_round_trip() {
    let ops = [
        Op::Query,
        Op::Create,
        Op::Modify,
        Op::Replace,
        Op::Delete,
        Op::DeleteAll,
        Op::Erase,
        Op::Bump,
        Op::Patch,
        Op::Upgrade,
        Op::CommitTransaction(vec![command(), Command::delete_xpath("//x")]),
    ];
    for op in ops {
        let target = Target::XPath("//node".into());
        let write = ClientWrite::cib(Uuid::from_u128(3), 0, Command::new(op, target, None));
        assert_round_trips(&write.in_term(Term(0)));
    }
    assert_round_trips(&ClientWrite::cib(Uuid::nil(), 0, command()));
}

#[test]
fn responses_round_trip() {
    let version = |epoch| Version {
        admin_epoch: 0,
        epoch,
        num_updates: 7,
    };
    let violation = Violation {
        element: "primitive".into(),
        id: None,
        line: 3,
        problem: "it has no class".into(),
    };
    let errors = [
        cib::Error::NoSuch("x".into()),
        cib::Error::Exists {
            what: "x".into(),
            failed: Element::new("failed"),
        },
        cib::Error::OldData {
            found: version(1),
            current: version(2),
        },
        cib::Error::Denied {
            user: "u".into(),
            what: "x".into(),
        },
        cib::Error::Invalid("x".into()),
        cib::Error::Schema(vec![violation]),
        cib::Error::DiffFailed("x".into()),
        cib::Error::FeatureSet("3.99".into()),
        cib::Error::AlreadyLatest,
    ];
    let others = [
        Outcome::Done(None),
        Outcome::Done(Some(Element::new("cib"))),
        Outcome::Joined { id: NodeId(3) },
        Outcome::Refused {
            exit: CrmExit::OLD,
            message: String::new(),
        },
    ];
    for outcome in errors.map(Outcome::Failed).into_iter().chain(others) {
        assert_round_trips(&WriteResponse { index: 5, outcome });
    }
}

#[test]
fn unknown_variant_is_named_in_the_error() {
    // Unknown field 99 of a cluster change.
    let change = store::ClusterChange::decode(&[0x9a, 0x06, 0][..]).expect("skipped");
    let error = ClusterChange::from_message(change).expect_err("an unknown change is rejected");
    assert!(
        error.contains("a cluster change that this release"),
        "{error}"
    );
    let entry = store::Entry {
        id: Some(store::LogId { term: 1, index: 1 }),
        payload: None,
    };
    assert!(
        Entry::from_message(entry).is_err(),
        "an entry without a payload is not a blank entry"
    );
}

proptest! {
    #[test]
    fn log_ids_votes_and_proofs_round_trip(term: u64, index: u64, id: Option<u32>, flag: bool, text: String) {
        let log_id = LogId::new(openraft::CommittedLeaderId::new(term, NodeId(0)), index);
        assert_round_trips(&log_id);
        let leader_id = openraft::LeaderId { term, voted_for: id.map(NodeId) };
        assert_round_trips(&Vote { leader_id, committed: flag });
        let proof = if flag { PeerDownProof::Device(text) } else { PeerDownProof::Human(text) };
        assert_round_trips(&TwoNodeRecord { peer: NodeId(3), proof, at_s: -1, alone: flag });
    }
}
