//! A harmful change gets the same verdict from the shell, the API and the web UI.

use std::io::{Read as _, Write as _};
use std::process::Stdio;

use regex::Regex;
use serde_json::json;

use super::{connect, post};
use crate::loopback::Node;
use crate::metrics::Web;

/// What a change needs.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
enum Needs {
    Nothing,
    Review,
    /// A script that passes each plan on would not notice a truncated text.
    Person,
    More,
}

const BASE: &str = "primitive db ocf:systole:Dummy
primitive app ocf:systole:Dummy
primitive power stonith:fence_hook params hook=/bin/true pcmk_host_check=none
primitive idle ocf:systole:Dummy params passwd=lrm:// meta target-role=Stopped
colocation together inf: app db
";

/// Each case removes the lines of [`BASE`] with a word, and adds a text. Its refusal has the last words.
const CASES: [(&str, &str, Needs, &str); 8] = [
    (
        "nothing",
        "primitive more ocf:systole:Dummy",
        Needs::Nothing,
        "",
    ),
    ("app", "", Needs::Person, "delete running resources: app"),
    ("idle", "", Needs::Person, "secret passwd of idle"),
    ("nothing", "location never db -inf: n1", Needs::Review, "db"),
    (
        "nothing",
        "order a db app\norder b app db",
        Needs::Review,
        "app",
    ),
    ("power", "", Needs::More, "without a fence device"),
    (
        "nothing",
        "primitive more ocf:systole:Dummi",
        Needs::More,
        "Dummi",
    ),
    (
        "nothing",
        "property no-quorum-policy=never",
        Needs::More,
        "never",
    ),
];

struct Clients {
    node: Node,
    web: Web,
    file: String,
}

impl Clients {
    fn shell(&self, text: &str, is_reviewed: bool) -> Result<(), String> {
        std::fs::write(&self.file, text).expect("writable");
        let mut words = vec!["crm", "apply", "-f", &self.file];
        words.extend(is_reviewed.then_some("--ask"));
        let mut command = self.node.launcher.command(&self.node.home(), &words);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().expect("the shell starts");
        // A refusal may end the shell before it reads this.
        let _ = child.stdin.take().expect("a pipe").write_all(b"y\n");
        let output = child.wait_with_output().expect("the shell ends");
        let told = String::from_utf8_lossy(&output.stderr).into_owned();
        output.status.success().then_some(()).ok_or(told)
    }

    fn api(&self, text: &str, is_reviewed: bool) -> Result<(), String> {
        let mut request = json!({ "text": text });
        if is_reviewed {
            let plan = post(&self.web, "/plans", &request);
            if plan.status != 200 {
                return Err(plan.body);
            }
            let plan = plan.json();
            request["shown"] = json!({ "version": plan["version"], "digest": plan["digest"] });
        }
        let answer = post(&self.web, "/commits", &request);
        (answer.status == 200).then_some(()).ok_or(answer.body)
    }

    /// Types the text into the editor, ticks each warning, and commits.
    fn editor(&self, text: &str) -> Result<(), String> {
        let mut fields = inputs(&self.page("GET /configuration", &[]));
        fields.push(("text".into(), text.into()));
        let preview = self.page("POST /configuration/plan", &fields);
        let mut fields = inputs(&preview);
        fields.retain(|it| it.0 != "confirm");
        fields.push(("text".into(), text.into()));
        let answer = self.page("POST /configuration", &fields);
        answer
            .starts_with("HTTP/1.0 303")
            .then_some(())
            .ok_or(preview + &answer)
    }

    fn page(&self, request: &str, fields: &[(String, String)]) -> String {
        let body = url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs(fields)
            .finish();
        let mut stream = connect(&self.web);
        let length = body.len();
        write!(
            stream,
            "{request} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n\
             Content-Type: application/x-www-form-urlencoded\r\n\r\n{body}"
        )
        .expect("the request is sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("UTF-8");
        answer
    }

    /// Returns to [`BASE`], with its services running.
    fn reset(&self) {
        let without_secret = BASE.replace(" params passwd=lrm://", "");
        std::fs::write(&self.file, without_secret).expect("writable");
        self.node.ok(&format!("crm --force apply -f {}", self.file));
        self.node.ok("crm resource secret idle set passwd word");
        self.node.ok("crm cluster wait");
    }
}

/// Returns the names and values of a page's hidden fields and checkboxes.
fn inputs(page: &str) -> Vec<(String, String)> {
    let input = Regex::new(r#"<input type="(?:hidden|checkbox)" name="(\w+)" value="([^"]*)""#);
    let input = input.expect("a valid pattern");
    let found = input.captures_iter(page);
    found.map(|it| (it[1].into(), it[2].into())).collect()
}

#[test]
fn every_client_gives_the_same_verdict() {
    let node = Node::start();
    let (web, file) = (Web::start(&node), node.dir.path().join("all.crm"));
    let clients = Clients {
        node,
        web,
        file: file.display().to_string(),
    };
    clients.reset();
    let configuration = || clients.node.ok("crm configure show");
    for (removed, added, needs, reason) in CASES {
        let kept = BASE.lines().filter(|it| !it.contains(removed));
        let text = Vec::from_iter(kept.chain([added])).join("\n");
        let attempts: [(&str, Needs, &dyn Fn() -> Result<(), String>); 5] = [
            ("a script", Needs::Nothing, &|| clients.shell(&text, false)),
            ("the API", Needs::Nothing, &|| clients.api(&text, false)),
            ("the shell's prompt", Needs::Person, &|| {
                clients.shell(&text, true)
            }),
            ("the API after a plan", Needs::Review, &|| {
                clients.api(&text, true)
            }),
            ("the editor", Needs::Person, &|| clients.editor(&text)),
        ];
        for (client, gives, attempt) in attempts {
            let before = configuration();
            let result = attempt();
            let is_expected = needs <= gives;
            assert_eq!(result.is_ok(), is_expected, "{client}: {text}\n{result:?}");
            assert_eq!(configuration() != before, is_expected, "{client}: {text}");
            match result {
                Ok(()) => clients.reset(),
                Err(told) => assert!(told.contains(reason), "{client}: {text}\n{told}"),
            }
        }
    }
}
