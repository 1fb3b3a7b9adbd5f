//! Tests with real TLS on loopback: bootstrap, joining by token, writes through each node, and
//! foreign certificates.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::join::JoinHandler;
use super::*;
use crate::cib::{Cib, Command};
use crate::clock;
use crate::raft::{MemberRole, Raft, TransportError};
use crate::terms::{CrmExit, NodeId, NodeName};
use crate::xml::Element;

/// A daemon with only RPC and Raft.
struct Node {
    raft: Raft,
    peers: Peers,
    common: Arc<CommonAdminHandler>,
    paths: Paths,
    _listeners: (ListenerHandle, ListenerHandle),
    _dir: Arc<TempDir>,
}

struct Service(
    Arc<CommonAdminHandler>,
    std::sync::atomic::AtomicU64,
    TokenRegistry,
);

#[async_trait::async_trait]
impl PeerService for Service {
    async fn peer(&self, from: NodeId, request: PeerRequest) -> PeerResponse {
        match request {
            PeerRequest::StepDown(to) => match self.0.raft.step_down(to).await {
                Ok(()) => PeerResponse::Done,
                Err(e) => PeerResponse::Refused(e.to_string()),
            },
            PeerRequest::Call(name, _) if name == "count" => {
                let before = self.1.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
                PeerResponse::Json((before + 1).into())
            }
            _ => PeerResponse::Json(serde_json::json!({ "from": from })),
        }
    }
}

#[async_trait::async_trait]
impl AdminService for Service {
    fn cib(&self) -> Cib {
        self.0.raft.local().cib.clone()
    }

    fn guest(&self, token: &str, group: &str, request: &AdminRequest) -> Result<Caller, String> {
        self.2.admit(token, group, request)
    }

    async fn admin(
        &self,
        caller: Caller,
        grant: AccessGrant,
        request: AdminRequest,
    ) -> AdminResponse {
        let response = self.0.handle(&caller, grant, &request).await;
        response.unwrap_or(AdminResponse::Text(caller.user))
    }

    async fn subscribe(&self, _: Caller, _: AccessGrant) -> mpsc::Receiver<ChangeNotice> {
        let mut changes = self.0.raft.subscribe();
        let (tx, rx) = mpsc::channel(8);
        tokio::spawn(async move {
            while let Ok(Some(change)) = changes.next().await {
                let notice = ChangeNotice {
                    index: change.index,
                    version: change.after.version().to_string(),
                    patch: None,
                };
                if tx.send(notice).await.is_err() {
                    return;
                }
            }
        });
        rx
    }
}

fn free_address() -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("loopback");
    listener.local_addr().expect("bound")
}

fn directory() -> (Arc<TempDir>, Paths) {
    let dir = TempDir::new().expect("a temporary directory");
    let paths = Paths::new(Some(dir.path().join("node")));
    (Arc::new(dir), paths)
}

async fn start(dir: Arc<TempDir>, paths: Paths) -> Node {
    let config = Arc::new(NodeConfig::load(&paths).expect("written by init or join"));
    let keys = Keyring::load(&paths, config.cluster, config.node).expect("valid keys");
    let peers = Peers::new(keys.clone());
    let raft = Raft::start(super::raft_config(&config, &paths), Arc::new(peers.clone()))
        .await
        .expect("starts");
    let common = CommonAdminHandler::new(
        raft.clone(),
        peers.clone(),
        Arc::clone(&config),
        keys.clone(),
    );
    let common = Arc::new(common);
    let joins = JoinHandler::load(&paths, config.cluster).expect("readable");
    let registry = TokenRegistry::new(&paths.data.join("secrets"));
    let service = Arc::new(Service(Arc::clone(&common), 0.into(), registry));
    let listener = serve_peers(
        tokio::sync::watch::channel(config.addresses.clone()).1,
        &keys,
        raft.clone(),
        joins,
        service.clone(),
    )
    .await;
    let tools = serve_tools(&paths.socket, &config.admin_group, service).await;
    Node {
        raft,
        peers,
        common,
        paths,
        _listeners: (listener.expect("listens"), tools.expect("listens")),
        _dir: dir,
    }
}

async fn bootstrapped() -> Node {
    let (dir, paths) = directory();
    let params = BootstrapParams {
        cluster_name: "demo".into(),
        name: "n1".into(),
        addresses: vec![free_address()],
        lease_addresses: Vec::new(),
    };
    init(&paths, params.clone()).expect("created");
    let again = init(&paths, params).expect_err("is a member").to_string();
    assert!(
        again.contains("already node 1 of cluster `demo`"),
        "{again}"
    );
    let node = start(dir, paths).await;
    wait_until("bootstrapped", || node.raft.local().uuid.is_some()).await;
    node
}

async fn token(node: &Node, role: MemberRole) -> JoinToken {
    make_token(&node.raft, &node.common.ca_fingerprint(), (role, None), 60)
        .await
        .expect("token issued")
}

fn joining(token: JoinToken, name: &str) -> JoinParams {
    JoinParams {
        token,
        name: NodeName::from(name),
        addresses: vec![free_address()],
        lease_addresses: Vec::new(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_member_inherits_the_timing_profile() {
    let (dir, paths) = directory();
    let params = BootstrapParams {
        cluster_name: "demo".into(),
        name: "n1".into(),
        addresses: vec![free_address()],
        lease_addresses: Vec::new(),
    };
    let mut config = init(&paths, params).expect("created");
    config.profile = super::Profile::Wan;
    config.save(&paths).expect("saved");
    let first = start(dir, paths).await;
    wait_until("bootstrapped", || first.raft.local().uuid.is_some()).await;

    let (_dir, paths) = directory();
    let token = token(&first, MemberRole::Learner).await;
    join(&paths, joining(token, "n2")).await.expect("admitted");
    let stored = NodeConfig::load(&paths).expect("saved");
    assert_eq!(stored.profile, config.profile);
}

async fn joined(member: &Node, name: &str, role: MemberRole) -> Node {
    let (dir, paths) = directory();
    let token = token(member, role).await;
    // Round-trip the token through its text form.
    let token = token.to_string().parse().expect("the same");
    join(&paths, joining(token, name)).await.expect("admitted");
    let node = start(dir, paths).await;
    wait_until("the new member has applied its own join", || {
        node.raft.local().member_named(name).is_some()
    })
    .await;
    node
}

async fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(15);
    while !done() {
        assert!(Instant::now() < deadline, "{what}: not within 15 s");
        sleep(Duration::from_millis(5)).await;
    }
}

fn set(id: &str, value: &str) -> Command {
    let pair = Element::new("nvpair")
        .with("id", id)
        .with("name", id)
        .with("value", value);
    let set = Element::new("cluster_property_set")
        .with("id", "options")
        .with_child(pair);
    Command::modify("crm_config", set).or_create()
}

fn query() -> AdminRequest {
    AdminRequest::Query {
        local: false,
        command: Box::new(Command::query("crm_config")),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_join_over_tls_and_serve_tools() {
    let first = bootstrapped().await;
    let second = joined(&first, "n2", MemberRole::Voter).await;
    // Any member can issue tokens and admit nodes.
    let third = joined(&second, "n3", MemberRole::Witness).await;
    assert!(second.paths.data.join("ca.key").exists());
    assert!(
        !third.paths.data.join("ca.key").exists(),
        "a witness cannot sign"
    );
    let nodes = [&first, &second, &third];
    let leads = || {
        nodes
            .iter()
            .filter(|node| node.raft.leadership().borrow().mine)
            .count()
    };
    wait_until("a leader exists", || leads() == 1).await;

    let mut times = Vec::new();
    for (number, node) in nodes.iter().enumerate() {
        let mut tool = Client::connect(&node.paths.socket).await.expect("listens");
        let write = AdminRequest::Write {
            client: Uuid::new_v4(),
            seq: 1,
            command: Box::new(set("option", &format!("w{number}"))),
        };
        let began = Instant::now();
        let response = tool.call(&write).await.expect("answered");
        times.push(began.elapsed());
        let AdminResponse::Written(response) = response else {
            panic!("{response:?}");
        };
        let again = tool.call(&write).await.expect("answered");
        assert_eq!(again, AdminResponse::Written(response), "applied once");
        for reader in nodes {
            let mut tool = Client::connect(&reader.paths.socket)
                .await
                .expect("listens");
            let AdminResponse::Xml(xml) = tool.call(&query()).await.expect("answered") else {
                panic!("no XML");
            };
            assert!(xml.contains(&format!("value=\"w{number}\"")), "{xml}");
        }
    }
    println!("write by a tool: {times:?}");
    let state = first.raft.local();
    let last = state
        .history
        .entries()
        .next_back()
        .expect("written")
        .clone();
    assert_eq!(last.node, "n3");
    assert!(
        !last.user.is_empty(),
        "the user comes from the peer credentials"
    );
    let status = second.common.status();
    assert!(status.quorate);
    assert_eq!(status.paths.len(), 2);
    assert!(
        state
            .cib
            .section("nodes")
            .expect("present")
            .find_id("3")
            .is_none(),
        "a witness has no node entry"
    );

    let who = PeerRequest::Call("who".into(), serde_json::Value::Null);
    let response = first.peers.call(NodeId(2), &who).await.expect("reached");
    assert_eq!(
        response,
        PeerResponse::Json(serde_json::json!({ "from": 1 }))
    );

    // Transfer leadership through any node, then remove a node: its certificate is no longer
    // accepted.
    let caller = Caller {
        uid: 0,
        user: "root".into(),
        groups: Vec::new(),
        admin: true,
        own: true,
    };
    let request = AdminRequest::StepDown {
        node: Some("n2".into()),
    };
    if !second.raft.leadership().borrow().mine {
        let response = third
            .common
            .handle(&caller, AccessGrant::All, &request)
            .await
            .expect("handled by the common handler");
        assert_eq!(response, AdminResponse::Done);
    }
    wait_until("n2 leads", || second.raft.leadership().borrow().mine).await;
    let request = AdminRequest::Remove { node: "n3".into() };
    let response = second
        .common
        .handle(&caller, AccessGrant::All, &request)
        .await
        .expect("handled by the common handler");
    assert_eq!(response, AdminResponse::Done);
    let call_as_removed = async || {
        let call = PeerRequest::Call("who".into(), serde_json::Value::Null);
        third.peers.call(NodeId(1), &call).await
    };
    wait_until("the removal is applied on n1", || {
        first.raft.local().was_removed(NodeId(3))
    })
    .await;
    let refused = call_as_removed().await.expect_err("removed").to_string();
    assert!(
        refused.contains("node 3 was removed from the cluster"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_tokens_and_foreign_certificates_are_rejected_with_reason() {
    let first = bootstrapped().await;
    let other = bootstrapped().await;
    let (_dir, paths) = directory();
    let good = token(&first, MemberRole::Voter).await;
    let refused = async |token: JoinToken| {
        let error = join(&paths, joining(token, "n2"))
            .await
            .expect_err("refused");
        assert!(!paths.config().exists(), "nothing was changed");
        (error.exit(), error.to_string())
    };

    let (exit, text) = refused(JoinToken {
        secret: "guess".into(),
        ..good.clone()
    })
    .await;
    assert!(text.contains("does not know the token"), "{text}");
    assert_eq!(exit, CrmExit::INSUFFICIENT_PRIV);
    // The cluster decides expiry, regardless of the token's content and the local clock.
    let authority = first.common.ca_fingerprint();
    let old = make_token(&first.raft, &authority, (MemberRole::Voter, None), 0).await;
    let mut old = old.expect("token issued");
    old.expires_s += 3600;
    let (exit, text) = refused(old).await;
    assert!(
        text.contains("expired 0 s ago") || text.contains("expired 1 s ago"),
        "{text}"
    );
    assert_eq!(exit, CrmExit::EXPIRED);
    let foreign = JoinToken {
        addresses: other.common.config.addresses.clone(),
        ..good.clone()
    };
    let (_, text) = refused(foreign).await;
    assert!(text.contains("belongs to another cluster"), "{text}");
    let nowhere = JoinToken {
        addresses: vec![free_address()],
        expires_s: clock::wall_s() - 7,
        ..good.clone()
    };
    let (_, text) = refused(nowhere).await;
    assert!(text.contains("refused"), "{text}");
    assert!(
        text.contains("this machine's clock, the token expired"),
        "{text}"
    );
    let whole = good.to_string();
    for garbled in [&whole[..whole.len() - 9], "systole1.x", "hello", ""] {
        assert!(garbled.parse::<JoinToken>().is_err(), "{garbled}");
    }

    let by_a_wrong_clock = JoinToken {
        expires_s: clock::wall_s() - 7,
        ..good.clone()
    };
    join(&paths, joining(by_a_wrong_clock, "n2"))
        .await
        .expect("admitted");
    let (_dir, paths) = directory();
    let used = join(&paths, joining(good, "n4"))
        .await
        .expect_err("used")
        .to_string();
    assert!(used.contains("was used by node 2"), "{used}");
    let again = token(&first, MemberRole::Voter).await;
    let taken = join(&paths, joining(again, "n2"))
        .await
        .expect_err("name taken")
        .to_string();
    assert!(
        taken.contains("a member named `n2` already exists"),
        "{taken}"
    );

    // A node of another cluster is rejected in both directions.
    other
        .peers
        .set_addresses([(NodeId(9), first.common.config.addresses.clone())]);
    let call = PeerRequest::Call("who".into(), serde_json::Value::Null);
    let refused = other
        .peers
        .call(NodeId(9), &call)
        .await
        .expect_err("foreign");
    assert!(
        matches!(refused, TransportError::Unreachable { .. }),
        "{refused:?}"
    );
    assert!(
        refused.to_string().contains("belongs to another cluster"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_receives_changes_and_reports_missing_daemon() {
    use futures_util::StreamExt as _;
    let node = bootstrapped().await;
    let mut tool = Client::connect(&node.paths.socket).await.expect("listens");
    let mut changes = tool.subscribe().await.expect("allowed");
    node.raft
        .propose(set("option", "x"))
        .await
        .expect("written");
    let notice = changes.next().await.expect("one").expect("no stream error");
    assert_eq!(notice.version, node.raft.local().cib.version().to_string());

    let (socket, limit) = (node.paths.socket.clone(), Duration::from_secs(5));
    let pending =
        tokio::task::spawn_blocking(move || call_blocking(&socket, &AdminRequest::Status, limit));
    std::assert_matches!(
        pending.await.expect("no panic"),
        Ok(AdminResponse::Status(_))
    );
    let nobody = node.paths.data.join("nobody.sock");
    let Err(error) = Client::connect(&nobody).await else {
        panic!("expected the connection to fail");
    };
    assert!(
        error.to_string().contains("is `systole daemon` running?"),
        "{error}"
    );
}

#[test]
fn only_administrators_and_acl_users_are_authorized() {
    let caller = |user: &str, admin| Caller {
        uid: 1000,
        user: user.into(),
        groups: vec!["staff".into()],
        admin,
        own: false,
    };
    let cib = |text: &str| {
        let text = format!("<cib><configuration>{text}</configuration><status/></cib>");
        Cib::parse(text, &crate::xml::Limits::default()).expect("well formed")
    };
    let on = "<crm_config><cluster_property_set id=\"o\"><nvpair id=\"e\" name=\"enable-acl\" \
              value=\"true\"/></cluster_property_set></crm_config>";
    let acls = "<acls><acl_target id=\"alice\"/><acl_group id=\"staff\"/></acls>";
    let ask = |caller: &Caller, request: &AdminRequest, cib: &Cib| {
        authorise(caller, "haclient", request, cib)
    };
    let (off, on) = (cib(acls), cib(&format!("{on}{acls}")));
    assert_eq!(
        ask(&caller("root", true), &AdminRequest::Shutdown, &off),
        Ok(AccessGrant::All)
    );
    let denied = ask(&caller("alice", false), &query(), &off)
        .expect_err("ACLs are off")
        .to_string();
    assert!(
        denied.contains("`alice` (uid 1000)") && denied.contains("`haclient`"),
        "{denied}"
    );
    assert_eq!(
        ask(&caller("alice", false), &query(), &on),
        Ok(AccessGrant::Acl)
    );
    assert_eq!(
        ask(&caller("bob", false), &query(), &on),
        Ok(AccessGrant::Acl),
        "by group"
    );
    assert!(ask(&caller("alice", false), &AdminRequest::Shutdown, &on).is_err());
    let fence = AdminRequest::Confirm { node: "n1".into() };
    assert!(ask(&caller("alice", false), &fence, &on).is_err());
    let mut mallory = caller("mallory", false);
    mallory.groups.clear();
    assert!(ask(&mallory, &query(), &on).is_err());
}

mod acls;
mod certificates;
mod impersonation;
mod paths;
mod preauth_limits;
mod remote;
mod web_auth;
