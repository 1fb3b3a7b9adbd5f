//! Tests for the effect of ACLs on members of the admin group and on other users.

use super::*;
use crate::cib::{Op, Target};
use crate::raft::Outcome;
use crate::xml::Limits;

const SECRET: &str = "opensesame";

/// Eve may read everything but passwords, and write one resource; the group `ops` may read
/// everything.
pub(super) fn acl_configuration(acls: bool) -> Element {
    let text = format!(
        r#"<configuration>
        <crm_config><cluster_property_set id="o"><nvpair id="e" name="enable-acl" value="{acls}"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="n1"/></nodes>
        <resources><primitive id="a" class="ocf" provider="systole" type="Dummy"><instance_attributes id="i">
        <nvpair id="p" name="passwd" value="{SECRET}"/></instance_attributes></primitive>
        <primitive id="b" class="ocf" provider="systole" type="Dummy"/></resources><constraints/>
        <acls><acl_target id="eve"><role id="some"/></acl_target><acl_group id="ops"><role id="all"/></acl_group>
        <acl_role id="some"><acl_permission id="r1" kind="read" xpath="/cib"/><acl_permission id="r2" kind="deny" reference="p"/>
        <acl_permission id="r3" kind="write" reference="b"/></acl_role>
        <acl_role id="all"><acl_permission id="r4" kind="read" xpath="/cib"/></acl_role></acls></configuration>"#
    );
    crate::xml::parse(text, &Limits::CIB).expect("well-formed")
}

fn user(name: &str, groups: &[&str]) -> Caller {
    Caller {
        uid: 1000,
        user: name.into(),
        groups: groups.iter().map(|&group| group.into()).collect(),
        admin: groups.contains(&"haclient"),
        own: false,
    }
}

/// Authorizes and handles a request as the admin socket does.
async fn send(node: &Node, caller: &Caller, request: AdminRequest) -> AdminResponse {
    let cib = node.raft.local().cib.clone();
    match authorise(caller, "haclient", &request, &cib) {
        Ok(grant) => {
            let response = node.common.handle(caller, grant, &request).await;
            response.expect("handled by the common handler")
        }
        Err(denied) => AdminResponse::failed(CrmExit::INSUFFICIENT_PRIV, denied.to_string()),
    }
}

async fn write(node: &Node, caller: &Caller, command: Command) -> AdminResponse {
    let request = AdminRequest::Write {
        client: Uuid::new_v4(),
        seq: 1,
        command: Box::new(command),
    };
    send(node, caller, request).await
}

fn exit(response: &AdminResponse) -> CrmExit {
    match response {
        AdminResponse::Failed { exit, .. } => *exit,
        AdminResponse::Written(response) => response.outcome.exit(),
        _ => CrmExit::OK,
    }
}

async fn configured(node: &Node, acls: bool) {
    let target = Target::Section("configuration".into());
    let replace = Command::new(Op::Replace, target, Some(acl_configuration(acls)));
    let response = node.raft.propose(replace).await.expect("written");
    assert!(matches!(response.outcome, Outcome::Done(_)), "{response:?}");
}

fn reads(command: Command) -> AdminRequest {
    AdminRequest::Query {
        local: true,
        command: Box::new(command),
    }
}

fn history() -> [AdminRequest; 4] {
    [
        AdminRequest::Log { last: 9 },
        AdminRequest::Show { number: 1 },
        AdminRequest::About {
            ids: vec!["a".into()],
        },
        AdminRequest::Token {
            role: MemberRole::Voter,
            valid_s: 60,
            remote: None,
            short: false,
        },
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_acls_the_admin_group_has_only_acl_permissions() {
    let node = bootstrapped().await;
    let bob = user("bob", &["haclient"]);
    let eve = user("eve", &["haclient"]);
    configured(&node, false).await;
    for request in history() {
        assert_eq!(exit(&send(&node, &bob, request).await), CrmExit::OK);
    }
    configured(&node, true).await;
    for caller in [&bob, &eve] {
        for request in history() {
            let response = send(&node, caller, request.clone()).await;
            assert_eq!(exit(&response), CrmExit::INSUFFICIENT_PRIV, "{request:?}");
        }
    }
    let whole = || reads(Command::query("resources"));
    let response = send(&node, &bob, whole()).await;
    assert_eq!(exit(&response), CrmExit::INSUFFICIENT_PRIV, "no role");
    let AdminResponse::Xml(text) = send(&node, &eve, whole()).await else {
        panic!("expected the query to be allowed")
    };
    assert!(!text.contains(SECRET), "{text}");

    // Root, `hacluster` and the daemon's own user are exempt from ACLs.
    let mut hacluster = user("hacluster", &["haclient"]);
    let own = Caller {
        own: true,
        admin: true,
        ..user("dev", &[])
    };
    for caller in [&hacluster, &own] {
        for request in history() {
            assert_eq!(exit(&send(&node, caller, request).await), CrmExit::OK);
        }
        let AdminResponse::Xml(text) = send(&node, caller, whole()).await else {
            panic!("expected an unfiltered query result")
        };
        assert!(text.contains(SECRET), "{text}");
        let bump = Command::new(Op::Bump, Target::Whole, None);
        assert_eq!(exit(&write(&node, caller, bump).await), CrmExit::OK);
    }
    // The name `hacluster` alone does not make an administrator, but allows the web UI's read-only
    // requests.
    hacluster.admin = false;
    let [log, _, _, token] = history();
    assert_eq!(exit(&send(&node, &hacluster, log).await), CrmExit::OK);
    let response = send(&node, &hacluster, token).await;
    assert_eq!(exit(&response), CrmExit::INSUFFICIENT_PRIV);
}

#[test]
fn full_read_or_write_acl_authorizes_dependent_requests() {
    let text = acl_configuration(true).to_string();
    let whole = |text: &str| {
        let text = format!("<cib>{text}<status/></cib>");
        Cib::parse(text, &Limits::CIB).expect("well-formed")
    };
    let (reads, denied) = (
        whole(&text),
        whole(&text.replace(r#"reference="p""#, r#"reference="z""#)),
    );
    let writes = whole(&text.replace(r#"id="r4" kind="read""#, r#"id="r4" kind="write""#));
    let cleanup = AdminRequest::Cleanup {
        rsc: None,
        node: None,
        refresh: false,
    };
    let stop = AdminRequest::Shutdown;
    let log = AdminRequest::Log { last: 1 };
    let permitted = |cib: &Cib, user: &Caller| {
        [&log, &cleanup, &stop].map(|it| authorise(user, "haclient", it, cib).is_ok())
    };
    let (carl, eve) = (user("carl", &["ops"]), user("eve", &["haclient"]));
    assert_eq!(permitted(&reads, &carl), [true, false, false]);
    assert_eq!(permitted(&writes, &carl), [true, true, false]);
    // Any deny permission blocks these requests. Even if the permission matches no element now, it
    // may match an element in the history.
    assert_eq!(permitted(&denied, &eve), [false; 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_come_from_peer_credentials_not_the_request() {
    let node = bootstrapped().await;
    configured(&node, true).await;
    let mut claims = Command::query("resources");
    claims.origin.groups = vec!["ops".into()];
    let dry = |mut command: Command| {
        command.flags.dry_run = true;
        command
    };
    let eve = user("eve", &[]);
    let AdminResponse::Xml(text) = send(&node, &eve, reads(claims.clone())).await else {
        panic!("expected the query to be allowed")
    };
    assert!(!text.contains(SECRET), "she is not in that group");
    let response = write(&node, &eve, dry(claims)).await;
    assert!(!format!("{response:?}").contains(SECRET), "{response:?}");
    let carl = user("carl", &["ops"]);
    let AdminResponse::Xml(text) = send(&node, &carl, reads(Command::query("resources"))).await
    else {
        panic!("expected the group's query to be allowed")
    };
    assert!(text.contains(SECRET), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preview_reveals_no_more_than_a_query() {
    let node = bootstrapped().await;
    configured(&node, true).await;
    let eve = user("eve", &[]);
    let modify = |text: &str| {
        let input = crate::xml::parse(text, &Limits::CIB).expect("well-formed");
        Command::modify("resources", input)
    };
    let change = modify(r#"<primitive id="b" description="new"/>"#);
    let nothing = modify(r#"<primitive id="b"/>"#);
    for (command, new) in [(change, true), (nothing, false)] {
        let mut dry = command;
        dry.flags.dry_run = true;
        let AdminResponse::Xml(text) = write(&node, &eve, dry).await else {
            panic!("expected the change of b to be allowed")
        };
        assert_eq!(text.contains(r#"description="new""#), new, "{text}");
        assert!(!text.contains(SECRET), "{text}");
    }

    // If a rejected write and a no-op write got different responses, a user could test guesses of a
    // hidden value.
    let secret = |value: &str| format!(r#"<nvpair id="p" value="{value}"/>"#);
    for dry_run in [true, false] {
        let mut responses = Vec::new();
        for value in [SECRET, "wrong"] {
            let mut change = modify(&secret(value)).or_create();
            let mut delete = Command::delete("resources", change.input.clone().expect("given"));
            let mut by_path = Command::delete_xpath(&format!("//nvpair[@value='{value}']"));
            for command in [&mut change, &mut delete, &mut by_path] {
                command.flags.dry_run = dry_run;
            }
            let mut messages = Vec::new();
            for command in [change, delete, by_path] {
                messages.push(match write(&node, &eve, command).await {
                    AdminResponse::Written(response) => format!("{:?}", response.outcome.message()),
                    other => format!("{other:?}"),
                });
            }
            responses.push(messages);
        }
        assert_eq!(responses[0], responses[1]);
        assert!(responses[0][0].contains("eve may not"), "{responses:?}");
    }
    let root = node.raft.local().cib.root().clone();
    assert!(root.find_id("p").is_some(), "nothing was deleted");
}
