//! Tests that an access token is limited by both its creator's permissions and its scope.

use super::acls::acl_configuration;
use super::*;
use crate::cib::{Op, Target};

const SHARED_SECRET: &str = "the secret shared by all members";

fn eve() -> Caller {
    Caller {
        uid: 4711,
        user: "eve".into(),
        groups: Vec::new(),
        admin: false,
        own: false,
    }
}

async fn send(node: &Node, token: &BearerSecret, request: AdminRequest) -> AdminResponse {
    let pass = UserCredential::Token(token.clone());
    let mut client = Client::connect(&node.paths.socket).await.expect("listens");
    let response = client
        .call(&ImpersonatedRequest { pass, request }.into())
        .await;
    response.expect("an answer")
}

fn query() -> AdminRequest {
    AdminRequest::Query {
        local: true,
        command: Box::new(Command::query("resources")),
    }
}

fn write() -> AdminRequest {
    let input = r#"<primitive id="b" description="new"/>"#;
    let input = crate::xml::parse(input, &crate::xml::Limits::CIB).expect("well-formed");
    AdminRequest::Write {
        client: Uuid::new_v4(),
        seq: 1,
        command: Box::new(Command::modify("resources", input)),
    }
}

fn refusal(response: AdminResponse) -> String {
    let AdminResponse::Failed { exit, message } = response else {
        panic!("expected a rejection, got {response:?}");
    };
    assert_eq!(exit, CrmExit::INSUFFICIENT_PRIV, "{message}");
    message
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_has_its_creators_permissions_limited_by_scope() {
    let node = bootstrapped().await;
    let target = Target::Section("configuration".into());
    let replace = Command::new(Op::Replace, target, Some(acl_configuration(true)));
    node.raft.propose(replace).await.expect("written");
    let secrets = node.paths.data.join("secrets");
    let now_ms = clock::wall_ms();
    let sealed = |scope| {
        let claims = AccessTokenClaims::api_token(&eve(), "grafana", scope, now_ms, 60);
        TokenSigner::new(SHARED_SECRET)
            .sign(&claims)
            .expect("within the size limit")
    };
    let why = refusal(send(&node, &sealed(Scope::Read), query()).await);
    assert!(why.contains("no key for access tokens yet"), "{why}");
    let ca_secret = TokenRegistry::web_ca_secret(SHARED_SECRET.into(), now_ms);
    ca_secret.write(&secrets).expect("writable");

    // The token's creator may read everything but passwords, and write one resource.
    let AdminResponse::Xml(text) = send(&node, &sealed(Scope::Read), query()).await else {
        panic!("expected the query to be allowed");
    };
    assert!(
        text.contains("passwd") || text.contains("id=\"b\""),
        "{text}"
    );
    assert!(!text.contains("opensesame"), "{text}");
    let why = refusal(send(&node, &sealed(Scope::Read), write()).await);
    assert!(why.contains("--scope write"), "{why}");
    let AdminResponse::Written(response) = send(&node, &sealed(Scope::Write), write()).await else {
        panic!("expected the change of b to be allowed");
    };
    assert_eq!(response.outcome.exit(), CrmExit::OK, "{response:?}");
    // A scope does not grant permissions that the user lacks.
    let log = AdminRequest::Log { last: 1 };
    let why = refusal(send(&node, &sealed(Scope::Admin), log).await);
    assert!(why.contains("`eve`"), "{why}");

    // A modified token, like one from another cluster, is rejected.
    let mut forged = sealed(Scope::Read);
    forged.0.insert(20, 'x');
    let why = refusal(send(&node, &forged, query()).await);
    assert!(why.contains("systole token --web"), "{why}");

    // Another member revokes the token.
    let mut ledger = TokenLedger::default();
    ledger.revoke("grafana".into(), now_ms, now_ms / 1000 + 60);
    let ledger = TokenRegistry::ledger_secret(2, &ledger);
    ledger.write(&secrets).expect("writable");
    let why = refusal(send(&node, &sealed(Scope::Read), query()).await);
    assert!(why.contains("`grafana` was revoked"), "{why}");
}
