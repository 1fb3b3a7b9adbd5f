//! The TLS listener with a real daemon: named tokens, partial ACL roles, and a trusted proxy that
//! is configured as in `docs/reverse-proxy.md`.

#![expect(clippy::disallowed_methods, reason = "the tests run curl and nginx")]

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::fixtures::require;
use crate::loopback::{Launcher, Node, free_address};
use crate::metrics::{Running, Web};
use crate::wait::until;

const CURL: &str = "/usr/bin/curl";
const NGINX: &str = "/usr/sbin/nginx";
const SECRET: &str = "0123456789abcdef0123456789abcdef";
const SAME_ORIGIN: &str = "Sec-Fetch-Site: same-origin";

/// A node with the resources `backup` and `hidden`, and a TLS listener on loopback.
struct Server {
    _web: Web,
    node: Node,
    at: SocketAddr,
}

impl Server {
    fn start() -> Option<Self> {
        Self::start_by(Launcher::tolerant())
    }

    fn start_by(launcher: Launcher) -> Option<Self> {
        if !require(Path::new(CURL).exists(), "curl is not installed") {
            return None;
        }
        let at = free_address();
        let node = Node::launch(launcher, |it| {
            format!("{it}\n[web]\nlisten = '{at}'\nnames = ['ha.example.org']\n")
        });
        node.ok("crm configure property stonith-enabled=false");
        node.ok("crm configure primitive backup ocf:systole:Dummy");
        node.ok("crm -w configure primitive hidden ocf:systole:Dummy");
        let _web = Web::start(&node);
        let server = Self { _web, node, at };
        server.write(
            "systole-ca.pem",
            &server.node.ok("token --web --authority"),
            0o644,
        );
        until("the TLS listener", || {
            (server.get("/api/v1/health", &[]).0 == 200).then_some(())
        });
        Some(server)
    }

    fn file(&self, name: &str) -> String {
        self.node.home().join(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str, mode: u32) {
        let file = self.file(name);
        std::fs::write(&file, text).expect("writable");
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(mode)).expect("our file");
    }

    fn trust_proxy(&self, from: &str) {
        self.write("proxy.secret", &format!("{SECRET}\n"), 0o600);
        let file = self.file("proxy.secret");
        let settings = format!("[web-proxy]\nfrom = ['{from}']\nsecret-file = '{file}'\n");
        self.write("systole.toml", &settings, 0o644);
    }

    fn curl(&self, at: SocketAddr, path: &str, headers: &[&str]) -> Command {
        let mut curl = Command::new(CURL);
        curl.args(["-sS", "--noproxy", "*", "--max-time", "40", "--cacert"]);
        curl.arg(self.file("systole-ca.pem"))
            .arg(format!("https://{at}{path}"));
        curl.args(headers.iter().flat_map(|header| ["-H", header]));
        curl
    }

    fn get(&self, path: &str, headers: &[&str]) -> (u16, String) {
        send(&mut self.curl(self.at, path, headers))
    }

    fn post(&self, path: &str, headers: &[&str], body: &str) -> (u16, String) {
        send(self.curl(self.at, path, headers).args(["-d", body]))
    }
}

/// Runs curl, and returns the HTTP status and the body.
fn send(curl: &mut Command) -> (u16, String) {
    let output = curl
        .args(["-w", "\n%{http_code}"])
        .output()
        .expect("curl starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let (body, status) = text.rsplit_once('\n').expect("a status");
    (status.parse().expect("a number"), body.to_owned())
}

#[track_caller]
fn assert_response((status, body): (u16, String), expected_status: u16, part: &str) {
    assert!(
        status == expected_status && body.contains(part),
        "{status}: {body}"
    );
}

#[test]
fn token_is_named_in_the_history_and_its_revocation_closes_streams() {
    let Some(server) = Server::start() else {
        return;
    };
    let token = server.node.ok("token --web --name deploy --scope write");
    let bearer = format!("Authorization: Bearer {}", token.trim());
    assert_response(
        server.post("/api/v1/resources/backup/stop", &[&bearer], "{}"),
        200,
        "",
    );
    let log = server.node.ok("crm cib log -n 1");
    assert!(log.contains("web by "), "{log}");
    assert!(log.contains("(token deploy)"), "{log}");
    assert_response(
        server.get("/", &[&bearer]),
        200,
        "(token <bdi>deploy</bdi>)",
    );

    let large = "x".repeat((64 << 10) + 1);
    for (expected, (status, body)) in [
        (401, server.get("/api/v1/status", &[])),
        (405, server.post("/api/v1/status", &[&bearer], "")),
        (413, server.post("/api/v1/moves", &[&bearer], &large)),
        (
            421,
            server.get("/api/v1/status", &["Host: other.example.org"]),
        ),
    ] {
        let problem: Value = serde_json::from_str(&body).expect(&body);
        assert!(
            status == expected && problem["status"] == expected,
            "{body}"
        );
        assert!(
            problem["exit"].is_i64() && problem["detail"] != "",
            "{body}"
        );
    }

    let events = server.file("events");
    let mut curl = server.curl(server.at, "/api/v1/events", &[&bearer]);
    let mut stream = curl
        .args(["-N", "-o", &events])
        .spawn()
        .expect("curl starts");
    until("the first event", || {
        std::fs::read_to_string(&events)
            .ok()
            .filter(|text| text.contains("event: status"))
    });
    server.node.ok("token --web --revoke deploy");
    let exit = stream.wait().expect("curl exits");
    assert!(
        exit.success(),
        "the server must close the stream before curl times out: {exit}"
    );

    let (_, limited) = until("the limit for failed logins", || {
        Some(server.get("/api/v1/status", &[&bearer])).filter(|response| response.0 == 429)
    });
    assert!(
        limited.contains("urn:systole:problem:rate-limit"),
        "{limited}"
    );
}

#[test]
fn proxy_must_prove_itself_and_its_users_get_their_acl_roles() {
    let Some(server) = Server::start() else {
        return;
    };
    let node = &server.node;
    node.ok(
        "crm configure role backups write ref:backup read xpath:/cib/status read xpath://nodes",
    );
    node.ok("crm configure acl_target anna@example.org backups");
    node.ok("crm configure property enable-acl=true");
    let secret = format!("X-Systole-Proxy-Secret: {SECRET}");
    let anna = "X-Systole-User: anna@example.org";
    let status = |headers: &[&str]| server.get("/api/v1/status", headers);

    assert_response(status(&[anna, &secret]), 403, "not a trusted proxy");
    server.trust_proxy("192.0.2.5");
    assert_response(status(&[anna, &secret]), 403, "not a trusted proxy");
    server.trust_proxy("127.0.0.1");
    assert_response(status(&[anna]), 401, "no credentials");
    assert_response(status(&[&secret]), 401, "no credentials");
    assert_response(
        status(&[anna, "X-Systole-Proxy-Secret: other"]),
        403,
        "secret is wrong",
    );
    assert_response(status(&[anna, anna, &secret]), 403, "several");
    for (user, reason) in [
        ("root", "ACLs do not apply"),
        ("hacluster", "ACLs do not apply"),
        ("0", "permission denied for user `0`"),
        ("jonas", "permission denied for user `jonas`"),
        ("anna, root", "invalid user name"),
    ] {
        assert_response(
            status(&[&format!("X-Systole-User: {user}"), &secret]),
            403,
            reason,
        );
    }
    server.write("proxy.secret", SECRET, 0o644);
    assert_response(status(&[anna, &secret]), 503, "chmod 600");
    server.write("proxy.secret", "short", 0o600);
    assert_response(
        status(&[anna, "X-Systole-Proxy-Secret: short"]),
        503,
        "shorter than 32",
    );
    server.trust_proxy("127.0.0.1");

    // The role reads a part of the CIB, and writes one resource.
    assert_response(status(&[anna, &secret]), 200, "\"backup\"");
    let (_, configuration) = server.get("/api/v1/configuration", &[anna, &secret]);
    assert!(
        configuration.contains("backup") && !configuration.contains("hidden"),
        "{configuration}"
    );
    for path in [
        "/api/v1/history",
        "/api/v1/transitions",
        "/api/v1/changes",
        "/api/v1/doctor",
    ] {
        assert_response(server.get(path, &[anna, &secret]), 403, "permission denied");
    }
    let act = |path: &str, origin: &str| {
        server.post(&format!("/api/v1{path}"), &[anna, &secret, origin], "{}")
    };
    let before = node.ok("crm configure show");
    for origin in [
        "Origin:",
        "Origin: https://other.example.org",
        "Sec-Fetch-Site: cross-site",
    ] {
        assert_response(act("/resources/backup/stop", origin), 403, "Cross-site");
    }
    assert_response(
        act("/resources/backup/stop?dry_run", SAME_ORIGIN),
        403,
        "whole CIB",
    );
    assert_response(act("/resources/hidden/stop", SAME_ORIGIN), 404, "");
    assert_response(act("/nodes/n1/standby", SAME_ORIGIN), 403, "");
    assert_response(act("/nodes/n1/fence", SAME_ORIGIN), 403, "");
    assert_eq!(node.ok("crm configure show"), before);
    assert_response(
        act("/resources/backup/stop", SAME_ORIGIN),
        200,
        "\"changed\":true",
    );
    let log = node.ok("crm cib log -n 1");
    assert!(log.contains("web by anna@example.org"), "{log}");
}

#[test]
fn nginx_example_from_the_manual_authenticates_users() {
    if !require(Path::new(NGINX).exists(), "nginx is not installed") {
        return;
    }
    let Some(server) = Server::start() else {
        return;
    };
    let manual = include_str!("../../../docs/reverse-proxy.md");
    for line in manual
        .lines()
        .filter(|line| line.starts_with("crm configure "))
    {
        server.node.ok(line);
    }
    server.trust_proxy("127.0.0.1");
    server.write("systole.htpasswd", "anna:{PLAIN}sesame\n", 0o600);
    let (_, example) = manual.split_once("```nginx\n").expect("an example");
    let (example, _) = example.split_once("```").expect("its end");
    let (proxy, dir) = (free_address(), server.file(""));
    // Nothing listens at the first node's address, and nginx presents the node's own certificate.
    let example = example
        .replace("192.0.2.11:7630", &free_address().to_string())
        .replace("192.0.2.12:7630", &server.at.to_string())
        .replace("listen 443", &format!("listen {proxy}"))
        .replace("ha.example.org.pem", "web.pem")
        .replace("ha.example.org.key", "web.pem")
        .replace("/etc/nginx/", &dir)
        .replace("SECRET", SECRET);
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary
        .map(|kind| format!("{kind}_temp_path {dir}{kind};"))
        .concat();
    let configuration = format!(
        "daemon off; master_process off; pid {dir}nginx.pid; error_log {dir}nginx.log; events {{}}\n\
         http {{ access_log off; {temporary}\n{example} }}"
    );
    server.write("nginx.conf", &configuration, 0o600);
    let _nginx = Running::start(Command::new(NGINX).args(["-c", &server.file("nginx.conf")]));
    let request = |path: &str, headers: &[&str], more: &[&str]| {
        send(server.curl(proxy, path, headers).args(more))
    };
    until("nginx", || (request("/", &[], &[]).0 == 401).then_some(()));

    let login = ["-u", "anna:sesame"];
    let (status, page) = request("/", &["X-Systole-User: jonas"], &login);
    assert!(
        status == 200 && page.contains("Logged in as <bdi>anna</bdi>"),
        "{page}"
    );
    assert!(!page.contains("/logout"), "{page}");
    let (stop, post) = (
        "/api/v1/resources/backup/stop",
        [login, ["-d", "{}"]].concat(),
    );
    assert_response(
        request(stop, &["Origin: https://other.example.org"], &post),
        403,
        "Cross-site",
    );
    assert_response(
        request(stop, &[&format!("Origin: https://{proxy}")], &post),
        200,
        "",
    );
    let log = server.node.ok("crm cib log -n 1");
    assert!(log.contains("web by anna"), "{log}");
}

#[test]
fn a_session_ends_after_an_idle_hour_and_after_twelve() {
    let clock = tempfile::NamedTempFile::new().unwrap();
    let launcher =
        Launcher::tolerant().with_env("SYSTOLE_LAB_CLOCK", clock.path().to_str().unwrap());
    let Some(server) = Server::start_by(launcher) else {
        return;
    };
    let visit = |jar: &str, path: &str| {
        let jar = server.file(jar);
        send(
            server
                .curl(server.at, path, &[])
                .args(["-b", &jar, "-c", &jar]),
        )
        .0
    };
    for jar in ["idle", "active"] {
        let told = server.node.ok("token --web");
        let link = told.lines().next().unwrap();
        assert_eq!(visit(jar, &link[link.find("/login").unwrap()..]), 200);
    }
    for minutes in (50..=750).step_by(50) {
        std::fs::write(clock.path(), (minutes * 60).to_string()).unwrap();
        // A token that expires at once shows when the daemon has set its clock.
        let name = format!("probe{minutes}");
        let probe = server.node.ok(&format!(
            "token --web --name {name} --scope read --valid 1s"
        ));
        let bearer = format!("Authorization: Bearer {}", probe.trim());
        until("the clock", || {
            (server.get("/nodes", &[&bearer]).0 != 200).then_some(())
        });
        assert_eq!(visit("active", "/nodes") == 200, minutes < 720, "{minutes}");
        if minutes == 100 {
            assert_eq!(visit("idle", "/nodes"), 401);
        }
    }
}

#[test]
fn no_page_shows_a_secret_to_a_reader() {
    let Some(server) = Server::start() else {
        return;
    };
    let text = "primitive share ocf:systole:Dummy params fake=\"username=svc,password=HIDEmount\" \
        op monitor interval=1h health-check=\"/bin/true --login HIDEcheck\"";
    server.write("share.crm", text, 0o600);
    let file = server.file("share.crm");
    server
        .node
        .ok(&format!("crm -w configure load update {file}"));
    let token = server.node.ok("token --web --name viewer --scope read");
    let bearer = format!("Authorization: Bearer {}", token.trim());
    let log = server.node.ok("crm cib log -n 1");
    let change = log.split_whitespace().next().expect("a number");
    let mut answers = Vec::from_iter(
        [
            "/configuration",
            "/resources/share",
            "/api/v1/configuration",
            &format!("/api/v1/changes/{change}"),
        ]
        .map(|path| server.get(path, &[&bearer])),
    );
    for form in ["edit", "delete"] {
        let path = format!("/configuration/objects/share/{form}");
        let (_, page) = server.get(&path, &[&bearer]);
        assert!(!page.contains("HIDE"), "{page}");
    }
    let deletion = r#"{"text": "property stonith-enabled=false", "force": true}"#;
    answers.push(server.post("/api/v1/plans", &[&bearer], deletion));
    for (status, body) in answers {
        assert!(
            status == 200 && body.contains("share") && !body.contains("HIDE"),
            "{status} {body}"
        );
    }
}
