//! The REST API (`/api/v1`) of `systole web`: it returns the same data and makes the same changes
//! as `crm`, and conforms to its OpenAPI document.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::loopback::Node;
use crate::metrics::Web;
use crate::wait::until;

mod generated_client;
mod remote;
mod safeguards;
mod verdicts;

/// Status, headers and body of an HTTP response.
struct Answer {
    status: u16,
    head: String,
    body: String,
}

impl Answer {
    fn json(&self) -> Value {
        let read = serde_json::from_str(&self.body);
        read.unwrap_or_else(|e| panic!("{e}: {}\n{}", self.head, self.body))
    }
}

fn connect(web: &Web) -> TcpStream {
    let stream = TcpStream::connect(web.at).expect("the server is listening");
    let limit = Some(Duration::from_secs(40));
    stream.set_read_timeout(limit).expect("a limit");
    stream
}

fn ask(web: &Web, method: &str, path: &str, more: &str, body: &str) -> Answer {
    let mut stream = connect(web);
    let length = body.len();
    let request = format!(
        "{method} /api/v1{path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n{more}\r\n{body}"
    );
    stream
        .write_all(request.as_bytes())
        .expect("the request is sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("UTF-8");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    Answer {
        status: status.expect("a status"),
        head: head.to_ascii_lowercase(),
        body: body.to_owned(),
    }
}

fn get(web: &Web, path: &str) -> Value {
    let answer = ask(web, "GET", path, "", "");
    assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    answer.json()
}

fn post(web: &Web, path: &str, body: &Value) -> Answer {
    ask(web, "POST", path, "", &body.to_string())
}

/// Starts a node with resources of several kinds, one of which is banned from it.
fn node() -> Node {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive one ocf:systole:Dummy params password=opensesame op monitor interval=10s");
    node.ok("crm configure primitive two ocf:systole:Dummy");
    node.ok("crm configure primitive three ocf:systole:Dummy");
    node.ok("crm -w configure clone many three");
    node.ok("crm -w resource ban two n1 for 2h");
    node
}

/// Fields that can change between two requests.
const MOVING: [&str; 8] = [
    "time",
    "more",
    "remaining_s",
    "index",
    "view",
    "left_ms",
    "at",
    "score",
];

/// Asserts that the API response matches the `crm` output.
fn same(crm: &Value, web: &Value, at: &str) {
    match (crm, web) {
        (Value::Object(crm), Value::Object(web)) => {
            let counts = |name: &String| !MOVING.contains(&name.as_str());
            for (name, value) in crm.iter().filter(|(name, _)| counts(name)) {
                let found = web.get(name);
                let found = found.unwrap_or_else(|| panic!("{at}: no {name} in {web:?}"));
                same(value, found, &format!("{at}/{name}"));
            }
            let number = |keys: Vec<&String>| keys.into_iter().filter(|it| counts(it)).count();
            let (more, all) = (web.keys().collect(), crm.keys().collect());
            assert_eq!(number(more), number(all), "{at}");
        }
        (Value::Array(crm), Value::Array(web)) => {
            assert_eq!(crm.len(), web.len(), "{at}: {crm:?} {web:?}");
            for (number, (crm, web)) in crm.iter().zip(web).enumerate() {
                same(crm, web, &format!("{at}/{number}"));
            }
        }
        _ => assert_eq!(crm, web, "{at}"),
    }
}

/// Validates a value against a JSON schema. Returns the violation, or `None` if it is valid.
fn wrong(all: &Value, schema: &Value, value: &Value) -> Option<String> {
    if let Some(name) = schema["$ref"].as_str() {
        let schema = all
            .pointer(name.trim_start_matches('#'))
            .expect("the schema exists");
        return wrong(all, schema, value).map(|why| format!("{name}: {why}"));
    }
    if let Some(parts) = schema["allOf"].as_array() {
        return parts.iter().find_map(|part| wrong(all, part, value));
    }
    for some in ["oneOf", "anyOf"] {
        if let Some(parts) = schema[some].as_array() {
            let found: Vec<_> = parts
                .iter()
                .filter_map(|part| wrong(all, part, value))
                .collect();
            return (found.len() == parts.len()).then(|| found.join(" or "));
        }
    }
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let wanted = match &schema["type"] {
        Value::Array(kinds) => kinds.iter().filter_map(Value::as_str).collect(),
        Value::String(kind) => vec![kind.as_str()],
        _ => vec![kind],
    };
    if !wanted.contains(&kind) {
        return Some(format!("{value} is no {wanted:?}"));
    }
    let required = schema["required"].as_array().into_iter().flatten();
    for name in required.filter_map(Value::as_str) {
        if value.get(name).is_none() {
            return Some(format!("{name} is missing in {value}"));
        }
    }
    let fields = schema["properties"].as_object().into_iter().flatten();
    for (name, schema) in fields {
        if let Some(why) = value.get(name).and_then(|value| wrong(all, schema, value)) {
            return Some(format!("{name}: {why}"));
        }
    }
    let items = value.as_array().filter(|_| schema.get("items").is_some());
    items
        .into_iter()
        .flatten()
        .find_map(|item| wrong(all, &schema["items"], item))
}

/// Asserts that a response conforms to the OpenAPI document.
fn fits(all: &Value, path: &str, method: &str, answer: &Value) {
    let schema =
        &all["paths"][path][method]["responses"]["200"]["content"]["application/json"]["schema"];
    assert!(schema.is_object(), "{method} {path} is not described");
    assert_eq!(wrong(all, schema, answer), None, "{method} {path}");
}

/// Every JSON `GET` endpoint: the request path, its OpenAPI path, the equivalent `crm` command, a
/// JSON pointer into that command's output, and the matching field of the response.
const SAME: [(&str, &str, &str, &str, &str); 22] = [
    ("/status", "/status", "crm status --json", "", ""),
    ("/cluster", "/cluster", "crm cluster status --json", "", ""),
    ("/services", "/services", "crm service list --json", "", ""),
    (
        "/problems",
        "/problems",
        "crm service problems --json",
        "",
        "",
    ),
    ("/nodes", "/nodes", "crm status --json", "/nodes", "nodes"),
    (
        "/nodes/n1",
        "/nodes/{name}",
        "crm status --json",
        "/nodes/0",
        "",
    ),
    (
        "/nodes/n1/explain",
        "/nodes/{name}/explain",
        "crm explain node n1 --json",
        "",
        "",
    ),
    (
        "/resources",
        "/resources",
        "crm status --json",
        "/resources",
        "resources",
    ),
    (
        "/resources/one",
        "/resources/{id}",
        "crm status --json",
        "/resources/0",
        "",
    ),
    (
        "/resources/two/explain?node=n1",
        "/resources/{id}/explain",
        "crm explain two --node n1 --json",
        "",
        "explanations",
    ),
    (
        "/history",
        "/history",
        "crm history log --json --last 100",
        "",
        "events",
    ),
    (
        "/history?about=many",
        "/history",
        "crm history log many --json --last 100",
        "",
        "events",
    ),
    (
        "/transitions",
        "/transitions",
        "crm history --json --last 100",
        "",
        "transitions",
    ),
    (
        "/transitions/n1/FIRST",
        "/transitions/{node}/{number}",
        "crm history --json --last 100",
        "/0",
        "",
    ),
    (
        "/transitions/n1/1/explain",
        "/transitions/{node}/{number}/explain",
        "crm explain --transition 1 --json",
        "",
        "",
    ),
    (
        "/changes?last=3",
        "/changes",
        "crm cib log --json -n 3",
        "",
        "changes",
    ),
    (
        "/changes/2",
        "/changes/{number}",
        "crm cib show 2 --json",
        "",
        "",
    ),
    ("/moves", "/moves", "crm status --json", "/moves", "moves"),
    ("/trial", "/trial", "crm status --json", "/trial", "trial"),
    ("/doctor", "/doctor", "crm doctor --json", "", "findings"),
    // The test makes an unconfirmed change before these last two entries, so that there is more to
    // compare.
    ("/trial", "/trial", "crm status --json", "/trial", "trial"),
    ("/cluster", "/cluster", "crm cluster status --json", "", ""),
];

#[test]
fn api_responses_match_crm_output() {
    let node = node();
    let web = Web::start(&node);
    let all = get(&web, "/openapi.json");
    for (number, (path, described, line, part, name)) in SAME.into_iter().enumerate() {
        if number == SAME.len() - 2 {
            let stop = json!({"confirm_within_s": 600});
            assert_eq!(post(&web, "/resources/one/stop", &stop).status, 200);
        }
        let said = node.run(&line.split(' ').collect::<Vec<_>>()).stdout;
        let said: Value = serde_json::from_slice(&said).unwrap_or_else(|e| panic!("{line}: {e}"));
        let said = said
            .pointer(part)
            .unwrap_or_else(|| panic!("{line}: {part}"));
        let first = said["input"].as_str().unwrap_or_default();
        let answer = get(&web, &path.replace("FIRST", first));
        assert_eq!(answer["view"]["node"], "n1", "{path}");
        let found = if name.is_empty() {
            &answer
        } else {
            &answer[name]
        };
        same(said, found, path);
        fits(&all, described, "get", &answer);
        assert!(!answer.to_string().contains("opensesame"), "{path}");
    }
    let paths = all["paths"].as_object().expect("all paths").iter();
    for (path, methods) in paths.filter(|(_, methods)| methods.get("get").is_some()) {
        let content = &methods["get"]["responses"]["200"]["content"];
        let is_text = content.get("application/json").is_none();
        let is_here = SAME.iter().any(|it| it.1 == path);
        assert!(
            is_text || is_here,
            "{path} has no crm command to compare with: add it to SAME"
        );
    }
    let drills = post(&web, "/drills", &json!({})).json();
    fits(&all, "/drills", "post", &drills);
    let said = node
        .run(&["crm", "drill", "--all-single-failures", "--json"])
        .stdout;
    let said: Value = serde_json::from_slice(&said).expect("JSON");
    same(&said, &drills["drills"], "/drills");

    let text = ask(&web, "GET", "/configuration", "", "");
    assert!(
        text.head.contains("text/x-crm") && text.head.contains("etag: \"0."),
        "{}",
        text.head
    );
    assert!(
        text.body.contains("password=\"******\"") || text.body.contains("password=******"),
        "{}",
        text.body
    );
    assert_eq!(text.body.trim(), node.ok("crm configure show").trim());
    let picture = ask(&web, "GET", "/transitions/n1/1/graph.svg", "", "");
    assert_eq!(picture.body.trim(), node.ok("crm history graph 1").trim());
    for name in ["one", "many", "three:0"] {
        assert_eq!(get(&web, &format!("/resources/{name}"))["id"], name);
    }
    assert_eq!(get(&web, "/resources/three")["id"], "many");
    assert_eq!(ask(&web, "GET", "/health", "", "").status, 200);
}

#[test]
fn commit_requires_the_previewed_plan_to_be_current() {
    let node = node();
    let web = Web::start(&node);
    let all = get(&web, "/openapi.json");
    let mut change = json!({"text": "primitive four ocf:systole:Dummy", "how": "update"});
    let plan = post(&web, "/plans", &change).json();
    fits(&all, "/plans", "post", &plan);
    let summary = plan["summary"].to_string();
    assert!(summary.contains("Start four (n1)"), "{plan}");
    change["shown"] = json!({"version": plan["version"], "digest": "another"});
    let other = post(&web, "/commits", &change);
    assert_eq!(other.status, 409, "{}", other.body);
    assert_eq!(other.json()["plan"]["digest"], plan["digest"]);
    change["shown"]["digest"] = plan["digest"].clone();
    change["comment"] = "more of them".into();
    let made = post(&web, "/commits", &change);
    assert_eq!(made.status, 200, "{}", made.body);
    fits(&all, "/commits", "post", &made.json());
    let log = node.ok("crm cib log -n 1");
    let user = format!("({}) on ", rustix::process::getuid().as_raw());
    assert!(
        log.contains("web by ") && log.contains(&user) && log.contains("more of them"),
        "{log}"
    );
    let late = post(&web, "/commits", &change);
    assert_eq!(late.status, 412, "{}", late.body);
    assert_eq!(late.json()["exit"], 103);

    let wrong = post(
        &web,
        "/plans",
        &json!({"text": "property a=b\nprimitve x y"}),
    );
    assert_eq!(wrong.status, 422, "{}", wrong.body);
    assert_eq!(wrong.json()["where"]["line"], 2);
    assert!(wrong.head.contains("application/problem+json"));

    // A change with automatic rollback, which is then confirmed.
    let stop = json!({"confirm_within_s": 60});
    assert_eq!(post(&web, "/resources/one/stop", &stop).status, 200);
    assert!(get(&web, "/trial")["trial"]["until"].is_string());
    assert_eq!(post(&web, "/trial/confirm", &json!({})).status, 200);
    until("a stop", || {
        (get(&web, "/resources/one")["active"] == false).then_some(())
    });
    let told = post(&web, "/resources/one/start", &json!({"dry_run": true})).json();
    assert_eq!(told["command"], "crm resource start one");
    assert_eq!(get(&web, "/resources/one")["target_role"], "Stopped");
    assert_eq!(post(&web, "/resources/one/start", &json!({})).status, 200);
    until("a start", || {
        (get(&web, "/resources/one")["active"] == true).then_some(())
    });
    assert_eq!(post(&web, "/resources/one/restart", &json!({})).status, 200);

    let moves = get(&web, "/moves");
    let id = moves["moves"][0]["id"].as_str().expect("the ban");
    assert_eq!(
        ask(&web, "DELETE", &format!("/moves/{id}"), "", "").status,
        200
    );
    assert_eq!(get(&web, "/moves")["moves"], json!([]));
    let again = json!({"resource": "two", "node": "n1", "ban": true, "for": "1h", "force": true});
    assert_eq!(post(&web, "/moves", &again).status, 200);
    assert!(get(&web, "/moves")["moves"][0]["until"].is_string());
    assert_eq!(post(&web, "/nodes/n1/standby", &json!({})).status, 200);
    assert_eq!(get(&web, "/nodes/n1")["standby"], true);
    assert_eq!(post(&web, "/nodes/n1/online", &json!({})).status, 200);
    assert_eq!(
        post(&web, "/changes/2/rollback", &json!({"dry_run": true})).status,
        200
    );
}

#[test]
fn errors_include_problem_type_and_remedy() {
    let node = Node::start();
    let web = Web::start(&node);
    let large = " ".repeat(64 << 10);
    for (method, path, more, body, status, cure) in [
        ("GET", "/resources/on", "", "", 404, "crm resource status"),
        ("GET", "/nodes/n2", "", "", 404, "n1"),
        ("GET", "/nothing", "", "", 404, "/api/v1/"),
        ("GET", "/changes/x", "", "", 400, "/changes"),
        ("GET", "/history?since=soon", "", "", 400, ""),
        ("POST", "/nodes/n1/dance", "", "", 404, "standby"),
        ("POST", "/nodes/n1/online", "", "{", 400, "example"),
        (
            "POST",
            "/nodes/n1/standby",
            "",
            r#"{"dryrun": true}"#,
            400,
            "example",
        ),
        (
            "POST",
            "/nodes/n1/online",
            "Sec-Fetch-Site: cross-site\r\n",
            "",
            403,
            "",
        ),
        (
            "POST",
            "/nodes/n1/online",
            "If-Match: \"9.9\"\r\n",
            "",
            412,
            "again",
        ),
        (
            "POST",
            "/nodes/n1/online",
            "",
            &format!("{large}{{}}"),
            413,
            "less",
        ),
        ("POST", "/nodes/n1/online", "", &large[2..], 400, "example"),
    ] {
        let answer = ask(&web, method, path, more, body);
        assert_eq!(answer.status, status, "{method} {path}: {}", answer.body);
        let problem = answer.json();
        assert!(
            problem["cure"].to_string().contains(cure),
            "{path}: {problem}"
        );
        assert!(
            problem["type"].to_string().contains("urn:systole:problem:"),
            "{problem}"
        );
    }
}

#[test]
fn serves_completions_for_editors() {
    let node = node();
    let web = Web::start(&node);
    let all = get(&web, "/openapi.json");
    let words = |body: Value| {
        let answer = post(&web, "/completions", &body);
        assert_eq!(answer.status, 200, "{}", answer.body);
        let answer = answer.json();
        fits(&all, "/completions", "post", &answer);
        answer
    };
    let told = words(json!({"text": "primitive vip ocf:systole:IPaddr2 params cidr"}));
    assert_eq!(told["from"], 41);
    let word = &told["words"][0];
    assert_eq!(word["text"], "cidr_netmask=");
    assert!(word["help"].as_str().is_some_and(|it| !it.is_empty()));
    let told = words(json!({"text": "group ü t\nproperty x=1", "at": 9}));
    assert_eq!(
        (&told["from"], &told["words"][0]["text"]),
        (&json!(8), &json!("three"))
    );
    let told = words(json!({"text": "property cluster-recheck-interval"}));
    assert_eq!(told["words"][0]["unit"], "s");
    // Nothing outside the agent directories is executed.
    let told = words(json!({"text": "primitive x ocf:..:../../../bin/sh params "}));
    let parts = told["words"].as_array().expect("a list").iter();
    let parts: Vec<_> = parts.filter_map(|it| it["text"].as_str()).collect();
    assert_eq!(parts, ["params", "meta", "op", "utilization"]);
}

/// A server-sent event stream, which yields the name, ID and data of each event.
struct Events(std::io::Lines<BufReader<TcpStream>>);

impl Events {
    fn listen(web: &Web, heard: &str) -> Self {
        let mut stream = connect(web);
        let request = format!("GET /api/v1/events HTTP/1.0\r\nHost: localhost\r\n{heard}\r\n");
        stream
            .write_all(request.as_bytes())
            .expect("the request is sent");
        let mut lines = BufReader::new(stream).lines();
        let head = lines.find(|line| line.as_ref().is_ok_and(String::is_empty));
        head.expect("a head").expect("valid UTF-8");
        Self(lines)
    }
}

impl Iterator for Events {
    type Item = (String, String, Value);

    fn next(&mut self) -> Option<Self::Item> {
        let (mut name, mut id, mut data) = (String::new(), String::new(), Value::Null);
        loop {
            let line = self.0.next()?.ok()?;
            match line.split_once(": ") {
                Some(("event", value)) => value.clone_into(&mut name),
                Some(("id", value)) => value.clone_into(&mut id),
                Some(("data", value)) => data = serde_json::from_str(value).expect("JSON"),
                _ if line.is_empty() && !name.is_empty() => return Some((name, id, data)),
                _ => {}
            }
        }
    }
}

#[test]
fn event_stream_reports_each_event_kind_and_resumes() {
    let node = node();
    let web = Web::start(&node);
    let mut events = Events::listen(&web, "");
    let (name, mut heard, whole) = events.find(|it| it.0 != "node").expect("a first event");
    assert_eq!(
        (name.as_str(), &whole["this_node"]),
        ("status", &json!("n1"))
    );
    node.ok("crm --comment because configure primitive four ocf:systole:Dummy");
    let (mut kinds, mut has_started) = (Vec::new(), false);
    for (name, id, data) in &mut events {
        if !id.is_empty() {
            heard = id;
        }
        if name == "change" && data["objects"] == json!(["four"]) {
            assert_eq!(data["comment"], "because", "{data}");
        }
        let text = data["text"].as_str().unwrap_or_default();
        has_started |= text.starts_with("start of four");
        let is_last = has_started && name == "status";
        kinds.push(name);
        if is_last {
            break;
        }
    }
    for kind in ["change", "transition", "operation", "status"] {
        assert!(kinds.iter().any(|it| it == kind), "{kind}: {kinds:?}");
    }
    drop(events);
    node.ok("crm configure primitive five ocf:systole:Dummy");
    let mut missed = Events::listen(&web, &format!("Last-Event-ID: {heard}\r\n"));
    let found = missed.find(|it| it.0 == "change" && it.2["objects"] == json!(["five"]));
    assert!(
        found.is_some(),
        "an event from before the reconnect must be delivered"
    );
    let mut late = Events::listen(&web, "Last-Event-ID: 1\r\n");
    let (name, _, whole) = late.find(|it| it.0 != "node").expect("a first event");
    assert_eq!(
        (name.as_str(), &whole["this_node"]),
        ("reset", &json!("n1"))
    );
    web.end();
    let (_, _, word) = late.find(|it| it.0 == "bye").expect("a bye event");
    assert_eq!(
        word["node"],
        Value::Null,
        "there is no other node to reconnect to"
    );
}

#[test]
fn a_cleanup_or_refresh_is_previewed_without_an_outage() {
    let node = node();
    node.ok("crm_resource --fail -r one -N n1");
    node.ok("crm cluster wait 60");
    let web = Web::start(&node);
    until("the recovery", || {
        let one = get(&web, "/resources/one");
        (one["active"] == true && one["failed"] == false).then_some(())
    });
    for path in ["one/cleanup", "one/refresh", "many/refresh"] {
        let plan = post(
            &web,
            &format!("/resources/{path}"),
            &json!({"dry_run": true}),
        )
        .json();
        assert!(
            plan["summary"] == json!([]) && plan["interrupted"] == json!([]),
            "{path}: {plan}"
        );
        assert!(
            plan["notes"].to_string().contains("is probed again on n1"),
            "{path}: {plan}"
        );
    }
}
