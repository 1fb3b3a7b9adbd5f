//! Tests of admission and login against a mock daemon that handles only tokens, and of the TLS
//! listener.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode, header};
use axum::routing::get;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;

use super::admission::AdmissionControl;
use crate::auth::WebRequest;
use crate::cib::Cib;
use crate::clock::{Mono, wall_ms, wall_s};
use crate::rpc::{
    AccessGrant, AccessTokenClaims, AdminCall, AdminRequest, AdminResponse, AdminService,
    AuthenticatedClient, BearerSecret, Caller, ChangeNotice, ListenerHandle, LoginCodeStore, Paths,
    RedeemResult, Scope, TokenRegistry, TokenSigner, WebAuthRequest, WebAuthResponse, WebCa,
    serve_tools,
};
use crate::serve::ConnectionAddrs;
use crate::terms::CrmExit;

const SHARED_SECRET: &str = "the secret of all members";

/// A mock daemon that only authenticates web clients.
struct MockDaemon {
    tokens: TokenRegistry,
    login_codes: LoginCodeStore,
}

impl MockDaemon {
    fn authenticate(&self, request: WebAuthRequest) -> Result<WebAuthResponse, String> {
        let authenticated = |claims: &AccessTokenClaims, sealed| {
            Ok(WebAuthResponse::Guest(AuthenticatedClient {
                caller: claims.caller("haclient"),
                scope: claims.scope,
                ticket: sealed,
            }))
        };
        match request {
            WebAuthRequest::Enter(BearerSecret(code)) => {
                let digest = LoginCodeStore::digest(&code).ok_or("malformed login code")?;
                let RedeemResult::By(caller) = self.login_codes.redeem(&digest, Mono::now()) else {
                    return Err(
                        "the code was already used: create another with `systole token --web`"
                            .into(),
                    );
                };
                let claims = AccessTokenClaims::session(&caller, wall_ms());
                let sealed = TokenSigner::new(SHARED_SECRET).sign(&claims)?;
                authenticated(&claims, Some(sealed))
            }
            WebAuthRequest::Whose { ticket: claims, .. } => {
                authenticated(&self.tokens.check(&claims.0, wall_s())?, None)
            }
            _ => Ok(WebAuthResponse::Text(String::new())),
        }
    }
}

#[async_trait::async_trait]
impl AdminService for MockDaemon {
    fn cib(&self) -> Cib {
        Cib::empty()
    }

    async fn admin(&self, _: Caller, _: AccessGrant, request: AdminRequest) -> AdminResponse {
        let AdminRequest::Call(name, body) = request else {
            panic!("expected a web authentication request");
        };
        let Ok(AdminCall::Guests(auth_request)) = AdminCall::read(&name, body) else {
            panic!("expected a web authentication request");
        };
        match self.authenticate(auth_request) {
            Ok(response) => AdminResponse::Json(serde_json::to_value(response).expect("JSON")),
            Err(why) => AdminResponse::failed(CrmExit::INSUFFICIENT_PRIV, why),
        }
    }

    async fn subscribe(&self, _: Caller, _: AccessGrant) -> mpsc::Receiver<ChangeNotice> {
        mpsc::channel(1).1
    }
}

struct Fixture {
    admission: Arc<AdmissionControl>,
    daemon: Arc<MockDaemon>,
    paths: Paths,
    _listener: ListenerHandle,
    _dir: TempDir,
}

/// Test handler that reports whether the request passes the cross-site check.
async fn csrf_probe(request: WebRequest) -> String {
    assert!(request.is_remote() && request.require_local().is_ok());
    format!("same origin: {}", request.check_csrf().is_ok())
}

async fn set_up(settings: &str) -> Fixture {
    let dir = TempDir::new().expect("a temporary directory");
    let paths = Paths::new(Some(dir.path().join("node")));
    std::fs::create_dir(&paths.data).expect("writable");
    let (cluster, incarnation) = (uuid::Uuid::new_v4(), uuid::Uuid::new_v4());
    let text = format!(
        "cluster_name = 'shop'\ncluster = '{cluster}'\nnode = 1\nincarnation = '{incarnation}'\n\
         key = ''\nname = 'host1'\nrole = 'voter'\naddresses = ['127.0.0.1:5405']\n{settings}"
    );
    std::fs::write(paths.config(), text).expect("writable");
    let secrets = paths.data.join("secrets");
    let authority = TokenRegistry::web_ca_secret(SHARED_SECRET.into(), wall_ms());
    authority.write(&secrets).expect("writable");
    let daemon = Arc::new(MockDaemon {
        tokens: TokenRegistry::new(&secrets),
        login_codes: LoginCodeStore::default(),
    });
    let service = Arc::clone(&daemon) as Arc<dyn AdminService>;
    let listener = serve_tools(&paths.socket, "haclient", service).await;
    let routes = Router::new()
        .route("/", get(csrf_probe).post(csrf_probe))
        .route("/metrics", get(csrf_probe))
        .route(
            "/theme",
            get(async |request: WebRequest| request.theme.unwrap_or_default()),
        )
        .route("/api/v1/events", get(async || "event data"))
        .route("/assets/{name}", get(async || "public asset"));
    let admission = Arc::new(AdmissionControl::new(&paths, &Default::default(), routes));
    admission.set_host_names(vec!["host1".into(), "192.0.2.11".into()]);
    Fixture {
        admission,
        daemon,
        paths,
        _listener: listener.expect("the mock daemon listens"),
        _dir: dir,
    }
}

fn anna() -> Caller {
    Caller {
        uid: 1000,
        user: "anna".into(),
        groups: vec!["haclient".into()],
        admin: true,
        own: false,
    }
}

fn token(scope: Scope) -> String {
    let claims = AccessTokenClaims::api_token(&anna(), "p", scope, wall_ms(), 60);
    TokenSigner::new(SHARED_SECRET)
        .sign(&claims)
        .expect("within the size limit")
        .0
}

/// A response: status, relevant headers and body.
struct TestResponse {
    status: StatusCode,
    cookie: String,
    location: String,
    text: String,
}

impl Fixture {
    async fn send(
        &self,
        from: &str,
        line: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> TestResponse {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let mut request = Request::builder().method(method).uri(path);
        if !headers.iter().any(|it| it.0 == "host") {
            request = request.header("host", "host1:7630");
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request
            .body(Body::from(body.to_owned()))
            .expect("a request");
        let peer = SocketAddr::new(from.parse().expect("an address"), 40_000);
        let response = self
            .admission
            .handle(ConnectionAddrs { peer, local: None }, request)
            .await;
        let header = |name| {
            let value = response
                .headers()
                .get(name)
                .map(|it| it.to_str().expect("text"));
            value.unwrap_or_default().to_owned()
        };
        assert!(header(header::CONTENT_SECURITY_POLICY).contains("frame-ancestors 'none'"));
        let (status, cookie, location) = (
            response.status(),
            header(header::SET_COOKIE),
            header(header::LOCATION),
        );
        let bytes = to_bytes(response.into_body(), 1 << 20)
            .await
            .expect("within the size limit");
        TestResponse {
            status,
            cookie,
            location,
            text: String::from_utf8(bytes.to_vec()).expect("text"),
        }
    }
}

const CLIENT_IP: &str = "192.0.2.7";

#[tokio::test]
async fn login_code_is_exchanged_for_a_cookie_once() {
    let fixture = set_up("").await;
    let page = [("accept", "text/html,*/*")];
    let rejected = fixture.send(CLIENT_IP, "GET /nodes/h%201", &page, "").await;
    assert_eq!(rejected.status, StatusCode::SEE_OTHER);
    assert_eq!(rejected.location, "/login?to=/nodes/h%25201");
    let form = fixture
        .send(CLIENT_IP, "GET /login?to=/nodes/h%25201", &page, "")
        .await;
    assert!(
        form.text.contains(r#"value="/nodes/h%201""#),
        "{}",
        form.text
    );

    let code = fixture.daemon.login_codes.issue(&anna(), Mono::now());
    let sent = format!("to=%2F%2Fevil.example&code={code}");
    let own = [("sec-fetch-site", "same-origin")];
    let foreign = [("sec-fetch-site", "cross-site")];
    let forged = fixture
        .send(CLIENT_IP, "POST /login", &foreign, &sent)
        .await;
    assert_eq!(forged.status, StatusCode::FORBIDDEN);
    let done = fixture.send(CLIENT_IP, "POST /login", &own, &sent).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    assert!(!done.text.contains("evil"), "{}", done.text);
    for guard in [
        "__Host-systole=",
        "; Secure",
        "; HttpOnly",
        "; SameSite=Strict",
        "; Path=/;",
    ] {
        assert!(done.cookie.contains(guard), "{}", done.cookie);
    }
    let again = fixture
        .send(CLIENT_IP, &format!("GET /login?code={code}"), &page, "")
        .await;
    assert_eq!(again.status, StatusCode::FORBIDDEN);
    assert!(again.text.contains("systole token --web") && again.cookie.is_empty());

    let cookie = done.cookie.split(';').next().expect("a cookie");
    let inside = fixture
        .send(CLIENT_IP, "GET /", &[("cookie", cookie)], "")
        .await;
    assert_eq!(
        inside.text, "same origin: false",
        "a request with a cookie must have origin headers"
    );
    let inside = fixture
        .send(CLIENT_IP, "POST /", &[("cookie", cookie), own[0]], "")
        .await;
    assert_eq!(inside.text, "same origin: true");
    let out = fixture
        .send(CLIENT_IP, "POST /logout", &[("cookie", cookie), own[0]], "")
        .await;
    assert!(
        out.cookie.contains("systole=;") && out.cookie.contains("Max-Age=0"),
        "{}",
        out.cookie
    );
}

#[tokio::test]
async fn a_form_that_is_submitted_twice_logs_in() {
    let fixture = set_up("").await;
    let code = fixture.daemon.login_codes.issue(&anna(), Mono::now());
    let own = [("sec-fetch-site", "same-origin")];
    for (form, is_admitted) in [("one", true), ("one", true), ("other", false), ("", false)] {
        let response = fixture
            .send(
                CLIENT_IP,
                "POST /login",
                &own,
                &format!("form={form}&code={code}"),
            )
            .await;
        assert_eq!(!response.cookie.is_empty(), is_admitted, "{form}");
    }
}

#[tokio::test]
async fn the_theme_is_read_from_any_cookie_header() {
    let fixture = set_up("").await;
    let session = format!("__Host-systole={}", token(Scope::Read));
    let cookies = [
        ("cookie", session.as_str()),
        ("cookie", "systole_theme=dark"),
    ];
    assert_eq!(
        fixture
            .send(CLIENT_IP, "GET /theme", &cookies, "")
            .await
            .text,
        "dark"
    );
}

#[tokio::test]
async fn api_tokens_are_limited_to_their_scope() {
    let fixture = set_up("").await;
    let rejected = fixture.send(CLIENT_IP, "GET /", &[], "").await;
    assert_eq!(rejected.status, StatusCode::UNAUTHORIZED);
    assert!(
        rejected.text.contains("Authorization: Bearer"),
        "{}",
        rejected.text
    );
    for (scope, path, status) in [
        (Scope::Read, "GET /", StatusCode::OK),
        (Scope::Metrics, "GET /metrics", StatusCode::OK),
        (Scope::Metrics, "GET /", StatusCode::FORBIDDEN),
    ] {
        let bearer = format!("Bearer {}", token(scope));
        let response = fixture
            .send(CLIENT_IP, path, &[("authorization", &bearer)], "")
            .await;
        assert_eq!(response.status, status, "{scope} {path}: {}", response.text);
    }
    let asset = fixture.send(CLIENT_IP, "GET /assets/x", &[], "").await;
    assert_eq!(asset.text, "public asset");
}

#[tokio::test]
async fn each_rejection_names_its_limit() {
    let fixture = set_up("\n[web]\nfrom = ['192.0.2.0/24']\n").await;
    let other_name = [("host", "evil.example:7630")];
    let bearer = format!("Bearer {}", token(Scope::Write));
    let large = "x".repeat((64 << 10) + 1);
    for (from, headers, body, status, hint) in [
        (
            "198.51.100.1",
            &[][..],
            "",
            StatusCode::FORBIDDEN,
            "\"198.51.100.1\"",
        ),
        (
            CLIENT_IP,
            &other_name[..],
            "",
            StatusCode::MISDIRECTED_REQUEST,
            "names = ",
        ),
        (
            CLIENT_IP,
            &[("authorization", bearer.as_str())][..],
            large.as_str(),
            StatusCode::PAYLOAD_TOO_LARGE,
            "64 KiB",
        ),
    ] {
        let response = fixture.send(from, "POST /", headers, body).await;
        assert_eq!(response.status, status, "{}", response.text);
        assert!(response.text.contains(hint), "{}", response.text);
    }
    let fits = fixture
        .send(
            CLIENT_IP,
            "POST /",
            &[("authorization", &bearer)],
            &large[1..],
        )
        .await;
    assert_eq!(fits.status, StatusCode::OK, "{}", fits.text);

    // After ten wrong codes or tokens, even a valid code is rejected. Other addresses are
    // unaffected.
    for guess in 0..10 {
        let response = match guess % 2 {
            0 => {
                fixture
                    .send(CLIENT_IP, "GET /login?code=AAAA-AAAA-AAAA-AAAA", &[], "")
                    .await
            }
            _ => {
                fixture
                    .send(CLIENT_IP, "GET /", &[("authorization", "Bearer x")], "")
                    .await
            }
        };
        assert_ne!(response.status, StatusCode::TOO_MANY_REQUESTS, "{guess}");
    }
    let code = fixture.daemon.login_codes.issue(&anna(), Mono::now());
    let line = format!("GET /login?code={code}");
    let late = fixture.send(CLIENT_IP, &line, &[], "").await;
    assert_eq!(late.status, StatusCode::TOO_MANY_REQUESTS);
    assert!(late.text.contains("10 wrong codes"), "{}", late.text);
    assert_eq!(
        fixture.send("192.0.2.8", &line, &[], "").await.status,
        StatusCode::OK
    );
    let logged_in = fixture
        .send(CLIENT_IP, "GET /", &[("authorization", &bearer)], "")
        .await;
    assert_eq!(logged_in.status, StatusCode::OK);
    // At the limit, a new event stream is rejected until an open one is closed.
    let mut open = Vec::new();
    let status = loop {
        let request = Request::get("/api/v1/events").header("host", "host1");
        let request = request.header("authorization", &bearer).body(Body::empty());
        let peer = SocketAddr::new("192.0.2.10".parse().expect("an address"), 40_000);
        let addrs = ConnectionAddrs { peer, local: None };
        let response = fixture
            .admission
            .handle(addrs, request.expect("a request"))
            .await;
        match response.status() {
            StatusCode::OK => open.push(response),
            status => break status,
        }
    };
    assert_eq!((open.len(), status), (8, StatusCode::TOO_MANY_REQUESTS));
    let read = to_bytes(open.remove(0).into_body(), 100).await;
    assert_eq!(read.expect("within the size limit"), "event data");
    let again = fixture
        .send(
            "192.0.2.10",
            "GET /api/v1/events",
            &[("authorization", &bearer)],
            "",
        )
        .await;
    assert_eq!(again.status, StatusCode::OK);
    // Requests beyond the burst limit are rejected.
    let mut answered = 0;
    while fixture
        .send("192.0.2.9", "GET /login", &[], "")
        .await
        .status
        == StatusCode::OK
    {
        answered += 1;
        assert!(answered < 1000, "the rate limit never applied");
    }
    assert!(answered >= 60, "{answered}");
}

#[tokio::test]
async fn token_is_unverified_without_a_daemon() {
    let fixture = set_up("").await;
    std::fs::remove_file(&fixture.paths.socket).expect("the socket exists");
    let bearer = format!("Bearer {}", token(Scope::Read));
    let response = fixture
        .send(CLIENT_IP, "GET /", &[("authorization", &bearer)], "")
        .await;
    assert_eq!(response.text, "same origin: false");
}

/// Connects over TLS like a browser that trusts the CA.
async fn over_tls(
    fixture: &Fixture,
    alpn: &[&[u8]],
    versions: &[&'static rustls::SupportedProtocolVersion],
) -> Result<(Option<Vec<u8>>, String), String> {
    let authority = WebCa::create("shop").expect("creation succeeds");
    let names = ["localhost".to_owned()].into();
    let certificate = authority
        .issue(&names, wall_s())
        .expect("the CA issues a certificate");
    let (config, named) = super::tls::build_server_config(&certificate)?;
    fixture.admission.set_host_names(named);
    let mut roots = rustls::RootCertStore::empty();
    let ca = crate::rpc::parse_certificate(&authority.certificate_pem()).expect("a certificate");
    roots.add(ca).expect("a valid CA certificate");
    let provider = systole_host::crypto::crypto_provider();
    let mut client = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .map_err(|e| e.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    client.alpn_protocols = alpn.iter().map(|it| it.to_vec()).collect();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let at = listener.local_addr().expect("a local address");
    let client_side = async {
        let stream = tokio::net::TcpStream::connect(at)
            .await
            .map_err(|e| e.to_string())?;
        let host = "localhost".try_into().expect("a name");
        let tls = tokio_rustls::TlsConnector::from(Arc::new(client));
        let mut tls = tls.connect(host, stream).await.map_err(|e| e.to_string())?;
        let protocol = tls.get_ref().1.alpn_protocol().map(<[u8]>::to_vec);
        let mut text = Vec::new();
        if protocol.as_deref() != Some(b"h2") {
            let request = b"GET /login HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
            tls.write_all(request).await.map_err(|e| e.to_string())?;
            tls.read_to_end(&mut text)
                .await
                .map_err(|e| e.to_string())?;
        }
        Ok((protocol, String::from_utf8_lossy(&text).into_owned()))
    };
    let server_side = async {
        let (stream, peer) = listener.accept().await.expect("the client connects");
        let (addrs, admission) = (
            ConnectionAddrs { peer, local: None },
            Arc::clone(&fixture.admission),
        );
        super::tls::serve_connection(stream, addrs, config, admission, false).await;
    };
    tokio::join!(client_side, server_side).0
}

#[tokio::test]
async fn serves_http_1_and_2_over_tls_1_3_only() {
    let fixture = set_up("").await;
    let new = [&rustls::version::TLS13];
    let (protocol, text) = over_tls(&fixture, &[b"http/1.1"], &new)
        .await
        .expect("the server responds");
    assert_eq!(protocol.as_deref(), Some(&b"http/1.1"[..]));
    assert!(
        text.starts_with("HTTP/1.1 200") && text.contains("systole token --web"),
        "{text}"
    );
    let (protocol, _) = over_tls(&fixture, &[b"h2", b"http/1.1"], &new)
        .await
        .expect("the server responds");
    assert_eq!(protocol.as_deref(), Some(&b"h2"[..]));
    let old = over_tls(&fixture, &[], &[&rustls::version::TLS12]).await;
    assert!(old.is_err(), "{old:?}");
}
