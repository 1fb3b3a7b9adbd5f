//! The web UI of `systole web` from a user's point of view: access control, and live updates in a
//! browser.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start programs as a person does"
)]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::loopback::{Node, free_address};
use crate::metrics::{Running, Web, get, program};
use crate::wait::{TIMEOUT, until, within};

/// UID of an unprivileged user.
const NOBODY: u32 = 65534;

/// Sends a raw request and returns the response headers and body. The server may keep the
/// connection open.
fn asked(at: SocketAddr, request: &str) -> Option<(String, String)> {
    let mut stream = TcpStream::connect(at).ok()?;
    let limit = Some(Duration::from_secs(20));
    stream.set_read_timeout(limit).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    let (mut answer, mut piece) = (Vec::new(), [0; 4096]);
    loop {
        let read = stream.read(&mut piece).ok()?;
        answer.extend_from_slice(&piece[..read]);
        let end = answer.windows(4).position(|four| four == b"\r\n\r\n");
        let Some(end) = end.filter(|_| read > 0) else {
            if read == 0 {
                return None;
            }
            continue;
        };
        let head = String::from_utf8_lossy(&answer[..end]).to_ascii_lowercase();
        let mut lines = head.lines();
        let length =
            lines.find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok());
        if answer.len() >= end + 4 + length.unwrap_or(0_usize) {
            let body = String::from_utf8(answer.split_off(end + 4)).expect("UTF-8");
            return Some((head, body));
        }
    }
}

#[test]
fn every_view_renders_and_resists_injection() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive one ocf:systole:Dummy params password=opensesame op monitor interval=10s");
    let web = Web::start(&node);
    for path in ["/timeline/incident.txt", "/timeline/incident.json?at=noon"] {
        let (head, _) = get(web.at, path, "*/*").expect("the server responds");
        assert!(head.contains(" 400 bad request"), "{path}: {head}");
    }
    for (path, expected) in [
        ("/", "one is running."),
        ("/resources", "one is running."),
        ("/resources/one", "one runs on n1"),
        ("/nodes", "All nodes are online."),
        ("/nodes/n1", "n1 is online."),
        ("/timeline", "one started on n1"),
        ("/configuration", "primitive one ocf:systole:Dummy"),
        ("/what-if", "If n1 fails, services are lost."),
    ] {
        let (head, body) = get(web.at, path, "*/*").expect("the server responds");
        assert!(head.contains(" 200 ok"), "{path}: {head}\n{body}");
        assert!(body.contains(expected), "{path}: {body}");
        assert!(!body.contains("opensesame"), "{path}");
        for guard in [
            "default-src 'none'",
            "frame-ancestors 'none'",
            "x-content-type-options: nosniff",
            "cache-control: no-store",
        ] {
            assert!(head.contains(guard), "{path}: no {guard} in {head}");
        }
    }
    let (head, body) = get(web.at, "/resources/oen", "*/*").expect("the server responds");
    assert!(
        head.contains(" 404 ") && body.contains("did you mean"),
        "{body}"
    );
    let (_, body) = get(web.at, "/", "*/*").expect("the server responds");
    let style = body.split('"').find(|word| word.ends_with("/style.css"));
    let (head, _) = get(web.at, style.expect("a link"), "*/*").expect("the server responds");
    assert!(
        head.contains("immutable") && head.contains("text/css"),
        "{head}"
    );

    // User input is escaped and never interpreted, whatever it contains.
    let odd = "<b>a\"b'\u{202e}x</b>";
    node.run(&["crm_attribute", "-N", "n1", "-n", "odd", "-v", odd]);
    let (_, body) = get(web.at, "/nodes/n1", "*/*").expect("the server responds");
    let shown = r#"&lt;b&gt;a&quot;b'\u{202e}x&lt;/b&gt;"#;
    assert!(body.contains(shown) && !body.contains("<b>"), "{body}");

    // A foreign host name that resolves to this server (DNS rebinding) is rejected.
    let (head, body) =
        asked(web.at, "GET / HTTP/1.0\r\nHost: evil.example:9664\r\n\r\n").expect("a response");
    assert!(
        head.contains(" 421 ") && !body.contains("one"),
        "{head}\n{body}"
    );
    let part = "GET / HTTP/1.0\r\nHost: localhost\r\nX-Part: main\r\n\r\n";
    let (_, body) = asked(web.at, part).expect("a response");
    assert!(
        body.starts_with("<title>") && !body.contains("<head>"),
        "{body}"
    );
}

#[test]
fn unprivileged_local_user_has_only_acl_permissions() {
    let is_root = rustix::process::geteuid().is_root();
    if !crate::fixtures::require(is_root, "only root can ask as another user") {
        return;
    }
    let Some(bash) = program("bash") else { return };
    let node = Node::start();
    let web = Web::start(&node);
    let port = web.at.port();
    let script = format!(
        "exec 3<>/dev/tcp/127.0.0.1/{port}; printf 'GET / HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' >&3; cat <&3"
    );
    let ask = || {
        let mut command = Command::new(&bash);
        command
            .args(["-c", &script])
            .uid(NOBODY)
            .gid(NOBODY)
            .current_dir("/");
        let said = command.output().expect("the program starts").stdout;
        String::from_utf8(said).expect("valid UTF-8")
    };
    let said = ask();
    assert!(said.starts_with("HTTP/1.0 403"), "{said}");
    assert!(said.contains("add the user to the group"), "{said}");
    assert!(!said.contains("n1"), "{said}");
    node.ok("crm configure property enable-acl=true");
    node.ok("crm configure role part read xpath:/cib deny xpath:/cib/status");
    node.ok("crm configure acl_target nobody part");
    // A user with partial read access sees that part, and a notice that it is partial.
    let said = ask();
    assert!(said.starts_with("HTTP/1.0 200"), "{said}");
    for words in ["ACLs restrict your view", "n1", "hidden by ACLs"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    node.ok("crm configure delete nobody");
    node.ok("crm configure role all read xpath:/cib");
    node.ok("crm configure acl_target nobody all");
    let said = ask();
    assert!(said.starts_with("HTTP/1.0 200"), "{said}");
    assert!(said.contains("Logged in as <bdi>nobody</bdi>"), "{said}");
}

#[test]
fn partial_acl_role_acts_without_a_preview() {
    let is_root = rustix::process::geteuid().is_root();
    if !crate::fixtures::require(is_root, "only root can ask as another user") {
        return;
    }
    let Some(bash) = program("bash") else { return };
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false enable-acl=true");
    node.ok("crm configure primitive backup ocf:systole:Dummy");
    node.ok("crm configure primitive other ocf:systole:Dummy");
    node.ok("crm configure role part write ref:backup read ref:other read xpath:/cib/status read xpath:/cib/configuration/nodes");
    node.ok("crm configure acl_target nobody part");
    let web = Web::start(&node);
    let post = |request: &str, body: &str| {
        let script = format!(
            "exec 3<>/dev/tcp/127.0.0.1/{}; printf '{request} HTTP/1.0\\r\\nHost: localhost\\r\\n\
             Content-Type: application/x-www-form-urlencoded\\r\\nContent-Length: {}\\r\\n\\r\\n{body}' >&3; cat <&3",
            web.at.port(),
            body.len()
        );
        let mut command = Command::new(&bash);
        command.args(["-c", &script]).current_dir("/");
        let output = command.uid(NOBODY).gid(NOBODY).output();
        String::from_utf8(output.expect("the program starts").stdout).expect("valid UTF-8")
    };
    let ask = |request: &str| post(request, "");
    for (request, expected) in [
        ("GET /resources/backup", "/resources/backup/stop"),
        ("GET /resources/backup/stop", "There is no preview"),
        ("POST /resources/backup/stop", "HTTP/1.0 303"),
        ("POST /resources/other/stop", "HTTP/1.0 403"),
        ("GET /configuration/objects/other/edit", "HTTP/1.0 403"),
        ("POST /configuration/objects/backup/delete", "HTTP/1.0 403"),
    ] {
        let response = ask(request);
        assert!(response.contains(expected), "{request}: {response}");
    }
    let is_stopped = |id: &str| {
        let text = node.ok(&format!("crm configure show {id}"));
        text.contains("target-role=Stopped")
    };
    assert!(is_stopped("backup") && !is_stopped("other"));
    assert!(!ask("GET /resources/other").contains("/resources/other/stop"));
    assert!(ask("POST /resources/other/stop").contains("may not change the resource other"));

    // A role that reads everything gets previews, and commits them.
    node.ok("crm configure delete nobody");
    node.ok("crm configure role one read xpath:/cib write ref:backup");
    node.ok("crm -w configure acl_target nobody one");
    let page = ask("GET /resources/backup/start");
    let shown = page
        .split("name=\"shown\" value=\"")
        .nth(1)
        .and_then(|it| it.split('"').next());
    let response = post(
        "POST /resources/backup/start",
        &format!("shown={}", shown.expect("a plan").replace(' ', "+")),
    );
    assert!(
        response.contains("HTTP/1.0 303") && !is_stopped("backup"),
        "{response}"
    );
    let list = ask("GET /configuration/objects");
    assert!(
        list.contains("backup/edit")
            && !list.contains("other/edit")
            && !list.contains("/configuration/new/")
    );
}

/// A browser controlled through WebDriver.
struct Browser {
    at: SocketAddr,
    session: String,
    _profile: tempfile::TempDir,
    _driver: Running,
}

impl Browser {
    fn start() -> Option<Self> {
        let (driver, chromium) = (program("chromedriver")?, program("chromium")?);
        let at = free_address();
        let profile = tempfile::tempdir().expect("a temporary directory");
        let driver = Running::start(Command::new(driver).arg(format!("--port={}", at.port())));
        let status = format!("GET /status HTTP/1.1\r\nHost: {at}\r\n\r\n");
        until("the driver", || asked(at, &status));
        let mut flags = vec![
            "--headless".to_owned(),
            "--disable-gpu".to_owned(),
            "--disable-quic".to_owned(),
            "--no-first-run".to_owned(),
            "--disable-background-networking".to_owned(),
            "--disable-component-update".to_owned(),
            "--disable-sync".to_owned(),
            "--window-size=1400,1000".to_owned(),
            format!("--user-data-dir={}", profile.path().display()),
        ];
        if rustix::process::geteuid().is_root() {
            // Chromium does not start as root without this flag.
            flags.push("--no-sandbox".to_owned());
        }
        let mut browser = Self {
            at,
            session: String::new(),
            _profile: profile,
            _driver: driver,
        };
        let options = json!({ "binary": chromium, "args": flags });
        let wanted =
            json!({ "capabilities": { "alwaysMatch": { "goog:chromeOptions": options } } });
        let made = browser.post("/session", &wanted);
        let session = made["sessionId"].as_str();
        browser.session = session
            .unwrap_or_else(|| panic!("no session: {made}"))
            .to_owned();
        Some(browser)
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let (at, body) = (self.at, body.to_string());
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: {at}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let (head, body) = asked(at, &request).expect("a response");
        let answer: Value =
            serde_json::from_str(&body).unwrap_or_else(|e| panic!("{e}: {head}\n{body}"));
        answer["value"].clone()
    }

    fn open(&self, url: &str) {
        self.post(
            &format!("/session/{}/url", self.session),
            &json!({ "url": url }),
        );
    }

    fn run(&self, script: &str) -> Value {
        let path = format!("/session/{}/execute/sync", self.session);
        self.post(&path, &json!({ "script": script, "args": [] }))
    }

    fn answer(&self) -> String {
        let found = self.run("return document.querySelector('h1').textContent");
        found.as_str().unwrap_or_default().to_owned()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let request = format!(
            "DELETE /session/{} HTTP/1.1\r\nHost: {}\r\n\r\n",
            self.session, self.at
        );
        // The driver closes its browser. If the driver is already gone, so is the browser.
        let _ = asked(self.at, &request);
    }
}

#[test]
fn browser_shows_a_failure_without_reloading() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let mut node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok(
        "crm -w configure primitive web ocf:systole:Dummy meta migration-threshold=1 op monitor interval=10s",
    );
    let page = Web::start(&node);
    browser.open(&format!("http://localhost:{}/", page.at.port()));
    let until_it_says = |sentence: &str| {
        let found = within(TIMEOUT, || browser.answer().contains(sentence));
        assert!(
            found.is_some(),
            "{sentence:?} did not appear in {:?}",
            browser.answer()
        );
    };
    until_it_says("web is running.");
    browser.run("window.before = true");
    node.ok("crm_resource --fail -r web -N n1");
    until_it_says("web is not running.");
    node.ok("crm resource cleanup web");
    until_it_says("web is running.");
    node.daemon.kill().expect("the signal is sent");
    node.daemon
        .wait()
        .expect("waiting for the process succeeds");
    until_it_says("The daemon on this node is not responding.");
    assert_eq!(
        browser.run("return window.before"),
        true,
        "the page must update without a reload"
    );
}
