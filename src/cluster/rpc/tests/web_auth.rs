//! Tests that an access token is limited by both its creator's permissions and its scope.

use super::acls::guarded;
use super::*;
use crate::cib::{Op, Target};

const KEPT: &str = "what all members keep";

fn eve() -> Caller {
    Caller {
        uid: 4711,
        user: "eve".into(),
        groups: Vec::new(),
        admin: false,
        own: false,
    }
}

async fn ask(node: &Node, shown: &BearerSecret, request: AdminRequest) -> AdminResponse {
    let pass = UserCredential::Token(shown.clone());
    let mut page = Client::connect(&node.paths.socket).await.expect("listens");
    let answer = page
        .call(&ImpersonatedRequest { pass, request }.into())
        .await;
    answer.expect("an answer")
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

fn refusal(answer: AdminResponse) -> String {
    let AdminResponse::Failed { exit, message } = answer else {
        panic!("this is refused, and not answered by {answer:?}");
    };
    assert_eq!(exit, CrmExit::INSUFFICIENT_PRIV, "{message}");
    message
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_has_its_creators_permissions_limited_by_scope() {
    let node = founded().await;
    let target = Target::Section("configuration".into());
    let replace = Command::new(Op::Replace, target, Some(guarded(true)));
    node.raft.propose(replace).await.expect("written");
    let secrets = node.paths.data.join("secrets");
    let now_ms = clock::wall_ms();
    let sealed = |scope| {
        let ticket = AccessTokenClaims::program(&eve(), "grafana", scope, now_ms, 60);
        TokenSigner::new(KEPT).seal(&ticket).expect("short")
    };
    let why = refusal(ask(&node, &sealed(Scope::Read), query()).await);
    assert!(why.contains("no key for access tokens yet"), "{why}");
    let kept = TokenRegistry::new_authority(KEPT.into(), now_ms);
    kept.write(&secrets).expect("writable");

    // She may read everything but passwords, and write one resource.
    let AdminResponse::Xml(text) = ask(&node, &sealed(Scope::Read), query()).await else {
        panic!("she may read");
    };
    assert!(
        text.contains("passwd") || text.contains("id=\"b\""),
        "{text}"
    );
    assert!(!text.contains("opensesame"), "{text}");
    let why = refusal(ask(&node, &sealed(Scope::Read), write()).await);
    assert!(why.contains("--scope write"), "{why}");
    let AdminResponse::Written(answer) = ask(&node, &sealed(Scope::Write), write()).await else {
        panic!("she may change b");
    };
    assert_eq!(answer.outcome.exit(), CrmExit::OK, "{answer:?}");
    // A scope does not grant permissions that the user lacks.
    let log = AdminRequest::Log { last: 1 };
    let why = refusal(ask(&node, &sealed(Scope::Admin), log).await);
    assert!(why.contains("`eve`"), "{why}");

    // A modified token, like one from another cluster, is rejected.
    let mut forged = sealed(Scope::Read);
    forged.0.insert(20, 'x');
    let why = refusal(ask(&node, &forged, query()).await);
    assert!(why.contains("systole token --web"), "{why}");

    // Another member revoked it.
    let mut register = TokenLedger::default();
    register.end("grafana".into(), now_ms, now_ms / 1000 + 60);
    let register = TokenRegistry::new_register(2, &register);
    register.write(&secrets).expect("writable");
    let why = refusal(ask(&node, &sealed(Scope::Read), query()).await);
    assert!(why.contains("`grafana` was revoked"), "{why}");
}
