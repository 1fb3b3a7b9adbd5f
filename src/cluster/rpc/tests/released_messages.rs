//! Checks that the join messages and the join token of release e8396a7 keep their JSON form.
//!
//! `released_join_messages.txt` was generated from the type definitions of that release. The public
//! message types are covered by `tests/suite/compatibility/rpc_messages.rs`, whose fixture was
//! generated in the same way.

#[path = "../../../../tests/suite/compatibility/round_trip.rs"]
mod round_trip;

use round_trip::{assert_preserved, round_trip};

use crate::rpc::JoinToken;
use crate::rpc::join::{JoinResponse, UnauthenticatedRequest};

#[test]
fn released_join_messages_survive_a_round_trip() {
    let fixture = include_str!("released_join_messages.txt");
    assert_preserved(fixture, |kind, json| match kind {
        "JoinRequest" => round_trip::<UnauthenticatedRequest>(json),
        "JoinResponse" => round_trip::<JoinResponse>(json),
        "Token" => round_trip::<JoinToken>(json),
        _ => panic!("unknown kind {kind}"),
    });
}
