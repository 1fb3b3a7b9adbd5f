//! Web clients outside the cluster: login by one-time code, by read-only token and with a
//! restricted ACL role, and failure of the node that serves their page.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::json;
use systole_lab::lab::CLIENT;

use super::browser::Browser;
use super::fixture::{Stage, on_stage};
use crate::wait::until;

/// UID of an existing, unprivileged user.
const NOBODY: &str = "65534";
/// Script that records the log index of each change event that this page receives.
const LISTENS: &str = "window.heard = []; const events = new EventSource('/api/v1/events');
    events.addEventListener('change', (it) => heard.push(JSON.parse(it.data).index));
    return new Promise((go) => events.addEventListener('open', () => go(true)));";

/// A workflow and its description.
type Flow = (&'static str, fn(&Stage<'_>, &Browser));
const FLOWS: &[Flow] = &[
    ("a login code works only once", note),
    ("a read-only token shows no buttons", looking),
    ("ACLs restrict the view", part),
];

pub(crate) fn visit() {
    on_stage(|stage| {
        let (anna, jonas) = (stage.browser(CLIENT), stage.browser("host3"));
        for (name, flow) in FLOWS {
            let begin = Instant::now();
            flow(stage, &anna);
            println!("{name}: {:.1} s", begin.elapsed().as_secs_f64());
        }
        lost(stage, &anna, &jonas);
    });
}

impl Stage<'_> {
    /// Returns the output of `systole token --web`, once the web UI is reachable from other
    /// machines.
    fn token(&self, host: &str, words: &[&str]) -> String {
        let all = [&["token", "--web"], words].concat();
        until("the web server", || {
            let told = self.cluster.systole(host, &all).ok()?;
            let is_open = !told.contains("The web server is not responding");
            is_open.then(|| told.trim().to_owned())
        })
    }

    fn link(&self, host: &str) -> String {
        let told = self.token(host, &[]);
        told.lines().next().unwrap_or_default().to_owned()
    }

    /// Returns the external URL of a view on a host.
    fn at(&self, host: &str, path: &str) -> String {
        format!("https://{}:7630{path}", self.lab.ip(host))
    }
}

/// Login with a one-time code.
fn note(stage: &Stage<'_>, anna: &Browser) {
    let link = stage.link("host1");
    // The first request may have to be repeated, which would use up the code.
    anna.go(&stage.at("host1", "/"));
    anna.go(&link);
    anna.reads("h1", &["All 2 services are running"]);
    anna.forget();
    anna.go(&link);
    anna.reads("main", &["was used already", "systole token --web"]);
    // After login, the user returns to the requested page, including its filters.
    anna.go(&stage.at("host1", "/timeline?about=vip"));
    let link = stage.link("host1");
    anna.type_in("#code", link.rsplit_once('=').unwrap().1);
    anna.press("button.do");
    anna.reads("#filter", &["Object"]);
    let about = "return document.querySelector('[name=about]').value";
    assert_eq!(anna.run(about, vec![]), "vip");
    anna.forget();
}

/// A read-only token cannot make changes.
fn looking(stage: &Stage<'_>, anna: &Browser) {
    let token = stage.token("host1", &["--name", "wall", "--scope", "read"]);
    anna.go(&stage.at("host1", "/"));
    anna.type_in("#code", &token);
    anna.press("button.do");
    anna.reads("h1", &["All 2 services are running"]);
    for path in [
        "/resources/vip",
        "/nodes/host1",
        "/configuration",
        "/configuration/changes/2",
    ] {
        anna.go(&stage.at("host1", path));
        anna.reads("main", &["This token is read-only"]);
        let buttons =
            "return document.querySelectorAll('main :is(.do, [data-dialog], .acts button)').length";
        assert_eq!(anna.run(buttons, vec![]), 0, "{path}");
    }
    let forged = "return fetch(arguments[0], { method: 'POST', body: new URLSearchParams({ shown: '0 0', rails: '0' }) })
        .then((answer) => answer.status)";
    for path in [
        "/resources/vip/stop",
        "/configuration",
        "/trial",
        "/nodes/host1/fence",
    ] {
        assert_eq!(anna.run(forged, vec![json!(path)]), 403, "{path}");
    }
    anna.forget();
}

/// ACLs restrict what is shown.
fn part(stage: &Stage<'_>, anna: &Browser) {
    let role = [
        "configure",
        "role",
        "seer",
        "read",
        "xpath://nodes",
        "read",
        "xpath:\"//primitive[@id='files']\"",
        "read",
        "xpath:\"//lrm_resource[@id='files']\"",
    ];
    stage.crm(&role);
    stage.crm(&["configure", "acl_target", "nobody", "seer"]);
    stage.crm(&["configure", "property", "enable-acl=true"]);
    let dir = stage.lab.disk("host1").display().to_string();
    let program = stage.lab.program().display().to_string();
    let as_nobody = [
        "setpriv",
        "--reuid",
        NOBODY,
        "--regid",
        NOBODY,
        "--clear-groups",
    ];
    let asks = [program.as_str(), "token", "--dir", &dir, "--web"];
    let told = stage
        .cluster
        .run("host1", &[&as_nobody[..], &asks].concat())
        .unwrap();
    if told.err.contains("setpriv") {
        return println!(
            "SKIPPED: cannot impersonate other users here: {}",
            told.err.trim()
        );
    }
    assert_eq!(told.code, 0, "{}", told.err);
    anna.go(told.out.lines().next().unwrap());
    anna.reads("#answer", &["ACLs restrict your view"]);
    anna.reads("#services", &["files", "is running"]);
    let all = "return document.documentElement.outerHTML";
    for path in [
        "/",
        "/resources",
        "/resources/files",
        "/nodes",
        "/configuration",
    ] {
        anna.go(&stage.at("host1", path));
        anna.reads("h1", &[]);
        let html = anna.run(all, vec![]);
        let html = html.as_str().unwrap();
        for hidden in ["shop", "vip", "IPaddr2"] {
            assert!(!html.contains(hidden), "{path} reveals {hidden}: {html}");
        }
    }
    for path in [
        "/resources/vip",
        "/what-if",
        "/timeline",
        "/configuration/changes/2",
    ] {
        anna.go(&stage.at("host1", path));
        anna.reads("h1", &[]);
        let buttons = "return document.querySelectorAll('main :is(.do, [data-dialog])').length";
        assert_eq!(anna.run(buttons, vec![]), 0, "{path}");
        assert!(!anna.text("main").contains("10.77.0.100"), "{path}");
    }
    // Events tell this client that something changed, but not what.
    anna.go(&stage.at("host1", "/"));
    let listens = "window.said = []; const events = new EventSource('/api/v1/events');
        events.addEventListener('status', (it) => said.push(it.lastEventId + ' ' + it.data));
        return new Promise((go) => events.addEventListener('open', () => go(true)));";
    anna.run(listens, vec![]);
    stage.crm(&["resource", "meta", "shop", "set", "priority", "3"]);
    let said = until("the change event", || {
        let said = anna.run("return said.join('\\n')", vec![]);
        let said = said.as_str()?.to_owned();
        // The first event is for the initial state, and the next one for the change.
        let places: BTreeSet<&str> = said.lines().filter_map(|it| it.split(' ').next()).collect();
        (places.len() > 1).then_some(said)
    });
    assert!(said.lines().all(|it| it.ends_with(" {}")), "{said}");
    stage.crm(&["configure", "property", "enable-acl=false"]);
    anna.forget();
}

/// The node that serves the page fails.
fn lost(stage: &Stage<'_>, anna: &Browser, jonas: &Browser) {
    // The session on host1 is handed over to host2 later.
    anna.go(&stage.link("host1"));
    anna.reads("h1", &["All 2 services are running"]);
    jonas.open("/");
    jonas.run(LISTENS, vec![]);
    anna.run(LISTENS, vec![]);
    let places = |who: &Browser, list: &str| -> Vec<u64> {
        let all = who.run(&format!("return {list}"), vec![]);
        serde_json::from_value(all).unwrap()
    };
    let change = |to: &str| stage.crm(&["resource", "meta", "shop", "set", "priority", to]);
    change("4");
    change("5");
    let told = || places(anna, "heard").len() == 2;
    stage.cluster.wait("two changes", 10_000, told).unwrap();
    let cut = Instant::now();
    stage.lab.crash("host1").unwrap();
    anna.reads(
        "#old:not([hidden])",
        &["This page is out of date", "Open this page on"],
    );
    let late = cut.elapsed();
    assert!(
        late < Duration::from_secs(5),
        "marked as stale after {late:?}"
    );
    let before = places(anna, "heard");
    change("6");
    change("7");
    let other = stage.lab.ip("host2");
    anna.press(&format!("#old button[formaction*='{other}']"));
    anna.reads("#needs", &["host1"]);
    // An API client resumes the event stream where it was interrupted.
    let resumes = "window.later = []; let text = '';
        const answer = await fetch('/api/v1/events', { headers: { 'Last-Event-ID': String(arguments[0]) } });
        const parts = answer.body.pipeThrough(new TextDecoderStream()).getReader();
        (async () => {
            for (let part = await parts.read(); !part.done; part = await parts.read()) {
                text += part.value;
                const whole = text.split('\\n\\n').slice(0, -1).filter((one) => one.startsWith('event: change'));
                later = whole.map((one) => JSON.parse(one.split('data: ')[1]).index);
            }
        })();";
    let resumes = format!("return (async () => {{ {resumes} }})()")
        .replace("arguments[0]", &before.last().unwrap().to_string());
    anna.run(&resumes, vec![]);
    let (seen, expected) = until("all changes", || {
        let expected = places(jonas, "heard");
        // A resumed stream may repeat an event, but must not omit or reorder any.
        let mut seen = [before.clone(), places(anna, "later")].concat();
        seen.dedup();
        (seen.len() >= 4 && expected.len() >= 4).then_some((seen, expected))
    });
    assert_eq!(seen, expected, "an event is missing or out of order");
    println!(
        "the serving node fails: marked as stale after {late:?}, {} changes, none missed",
        seen.len()
    );
}
