//! Tests for impersonated requests.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn impersonated_user_has_their_own_permissions() {
    let node = bootstrapped().await;
    let mut client = Client::connect(&node.paths.socket).await.expect("listens");
    let mut send = async |uid, request| {
        let pass = UserCredential::User(uid);
        let response = client
            .call(&ImpersonatedRequest { pass, request }.into())
            .await;
        response.expect("an answer")
    };
    // The user who runs the tests is root or the daemon's own user.
    let own = rustix::process::getuid().as_raw();
    std::assert_matches!(
        send(own, AdminRequest::Status).await,
        AdminResponse::Status(_)
    );
    let nobody = u32::MAX - 7;
    let AdminResponse::Failed { exit, message } = send(nobody, AdminRequest::Status).await else {
        panic!("expected an unknown user to be denied");
    };
    assert_eq!(exit, CrmExit::INSUFFICIENT_PRIV);
    assert!(message.contains(&format!("uid-{nobody}")), "{message}");
}

#[test]
fn only_trusted_admins_may_impersonate() {
    let caller_named = |uid, user: &str, admin| Caller {
        uid,
        user: user.into(),
        groups: Vec::new(),
        admin,
        own: false,
    };
    let impersonate = |caller: Caller| crate::rpc::asserted_local_user(4711, &caller, "haclient");
    assert_eq!(
        impersonate(caller_named(0, "root", true))
            .expect("root may")
            .uid,
        4711
    );
    assert!(impersonate(caller_named(90, "hacluster", true)).is_ok());
    for (user, admin) in [("hacluster", false), ("alice", true), ("bob", false)] {
        let why = impersonate(caller_named(1000, user, admin)).expect_err(user);
        assert!(why.contains(user), "{why}");
    }
}
