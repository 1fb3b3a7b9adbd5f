//! The REST API on several nodes: each node serves the transitions of all coordinators, and a
//! client can resume its event stream at another node.

use std::collections::BTreeMap;
use std::path::PathBuf;

use rustix::process::Signal;
use serde_json::{Map, Value, json};
use systole_lab::lab::Job;

use crate::cluster::{Stage, on_stage_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "rest_api::any_node_answers_for_all",
    any_node_answers_for_all,
)];

/// Status fields that are lists of objects with an `id`.
const LISTS: [&str; 2] = ["nodes", "resources"];
/// Status fields that depend on the responding node or on the time.
const OWN: [&str; 5] = ["time", "view", "more", "paths", "this_node"];

fn get(stage: &Stage<'_>, host: &str, path: &str) -> Value {
    let url = format!("http://localhost:9664/api/v1{path}");
    let answer = stage.cluster.run(host, &["curl", "-sS", &url]).unwrap();
    let read = serde_json::from_str(&answer.out);
    read.unwrap_or_else(|e| panic!("{host} {path}: {e}: {}{}", answer.out, answer.err))
}

/// A client of the event stream.
struct Subscriber {
    job: Job,
    file: PathBuf,
}

impl Subscriber {
    /// Subscribes at a host, after the event `last_id` unless that is empty.
    fn start(stage: &Stage<'_>, host: &str, last_id: &str) -> Self {
        let file = stage.lab.dir().join(format!("events-of-{host}"));
        let (to, id) = (
            file.display().to_string(),
            format!("Last-Event-ID: {last_id}"),
        );
        let url = "http://localhost:9664/api/v1/events";
        let mut argv = vec!["curl", "-sN", "-o", &to, url];
        if !last_id.is_empty() {
            argv.extend(["-H", &id]);
        }
        let job = stage.lab.start(host, "subscriber", &argv, &[]).unwrap();
        let subscriber = Self { job, file };
        subscriber.wait(stage, "the first event", |text| text.contains("\nid: "));
        subscriber
    }

    /// The complete events received so far.
    fn text(&self) -> String {
        let mut text = std::fs::read_to_string(&self.file).unwrap_or_default();
        text.truncate(text.rfind("\n\n").unwrap_or(0));
        text
    }

    fn wait(&self, stage: &Stage<'_>, what: &str, holds: impl Fn(&str) -> bool) {
        let holds = || holds(&self.text());
        stage.cluster.wait(what, 60_000, holds).unwrap();
    }
}

/// Applies events to a status as described in the manual. Returns the last event ID and the count
/// of each event kind.
fn fold(status: &mut Map<String, Value>, text: &str) -> (String, BTreeMap<String, usize>) {
    let (mut last, mut kinds) = (String::new(), BTreeMap::new());
    for event in text.split("\n\n") {
        let fields: BTreeMap<&str, &str> = event
            .lines()
            .filter_map(|line| line.split_once(": "))
            .collect();
        let (Some(name), Some(data)) = (fields.get("event"), fields.get("data")) else {
            continue;
        };
        let Ok(Value::Object(mut data)) = serde_json::from_str(data) else {
            continue;
        };
        if let Some(id) = fields.get("id") {
            (*id).clone_into(&mut last);
        }
        *kinds.entry((*name).to_owned()).or_default() += 1;
        match *name {
            "reset" => *status = data,
            "status" => {
                let order = data.remove("order").unwrap_or_default();
                for (name, value) in data {
                    let value = match LISTS.contains(&name.as_str()) {
                        true => merged(status.get(&name), &value, &order[&name]),
                        false => value,
                    };
                    status.insert(name, value);
                }
            }
            _ => {}
        }
    }
    (last, kinds)
}

fn merged(old: Option<&Value>, new: &Value, order: &Value) -> Value {
    let mut all = old.and_then(Value::as_array).cloned().unwrap_or_default();
    for one in new.as_array().unwrap() {
        match all.iter_mut().find(|it| it["id"] == one["id"]) {
            Some(known) => *known = one.clone(),
            None => all.push(one.clone()),
        }
    }
    let Some(ids) = order.as_array() else {
        return all.into();
    };
    let find = |id: &Value| all.iter().find(|it| it["id"] == *id).cloned();
    ids.iter().filter_map(find).collect()
}

/// Makes configuration changes of several kinds, in an order determined by the seed.
fn change(stage: &Stage<'_>, seed: &mut u64, times: usize) {
    for _ in 0..times {
        *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let (what, which) = (*seed >> 33, format!("r{}", (*seed >> 60) & 3));
        let words: Vec<&str> = match what % 6 {
            0 | 1 => vec!["configure", "primitive", &which, "ocf:systole:Dummy"],
            2 => vec!["-F", "configure", "delete", &which],
            3 => vec!["resource", "stop", &which],
            4 => vec!["node", "standby", "host3"],
            _ => vec!["node", "online", "host3"],
        };
        // Creating an existing resource or changing a missing one is rejected, which is fine here.
        drop(stage.cluster.crm("host3", &words));
    }
}

fn is_same(status: &Map<String, Value>, now: &Value) -> bool {
    let calm = |status: &Map<String, Value>| {
        let mut status = status.clone();
        status.retain(|name, _| !OWN.contains(&name.as_str()));
        status
    };
    now.as_object().is_some_and(|now| calm(now) == calm(status))
}

fn any_node_answers_for_all() {
    if !std::path::Path::new("/usr/bin/curl").exists() {
        return crate::skip("there is no curl");
    }
    on_stage_of(3, false, |stage| {
        let (lab, cluster) = (stage.lab, stage.cluster);
        let program = lab.program().display().to_string();
        for host in lab.names() {
            let env = [("SYSTOLE_DIR", lab.disk(&host).display().to_string())];
            lab.start(&host, "web", &[&program, "web"], &env).unwrap();
        }
        let answers = |host: &String| {
            let url = "http://localhost:9664/api/v1/health";
            let asked = cluster.run(host, &["curl", "-sf", url]);
            asked.is_ok_and(|it| it.code == 0)
        };
        let all = || lab.names().iter().all(answers);
        cluster.wait("the REST API", 20_000, all).unwrap();
        events(stage);
        transitions(stage);
    });
}

/// Applying the events to the initial status yields the final status, even when they come from two
/// nodes.
fn events(stage: &Stage<'_>) {
    let mut seed = u64::from(std::process::id());
    println!("seed {seed}");
    let Value::Object(mut status) = get(stage, "host1", "/status") else {
        panic!("a status")
    };
    let create = |id: &str| {
        let command = ["configure", "primitive", id, "ocf:systole:Dummy"];
        stage.cluster.crm("host3", &command).unwrap();
    };
    let first = Subscriber::start(stage, "host1", "");
    create("first");
    change(stage, &mut seed, 12);
    first.wait(stage, "change and operation events", |text| {
        let (_, kinds) = fold(&mut status.clone(), text);
        kinds.contains_key("change") && kinds.contains_key("operation")
    });
    stage.lab.signal(&first.job, Signal::KILL).unwrap();
    let (last_id, _) = fold(&mut status, &first.text());
    // Make changes while no client is subscribed.
    change(stage, &mut seed, 4);
    create("last");
    let second = Subscriber::start(stage, "host2", &last_id);
    change(stage, &mut seed, 8);
    second.wait(stage, "the missed change at the other node", |text| {
        text.contains("\"objects\":[\"last\"]")
    });
    second.wait(stage, "the events to add up to the status", |text| {
        let mut status = status.clone();
        let (_, kinds) = fold(&mut status, text);
        assert_eq!(kinds.get("reset"), None, "no event may be missed");
        is_same(&status, &get(stage, "host2", "/status"))
    });
}

/// A third node serves the transitions of two coordinators, and names any node that it cannot
/// reach.
fn transitions(stage: &Stage<'_>) {
    let cluster = stage.cluster;
    let first = cluster.leader("host1").unwrap();
    cluster.crm(&first, &["cluster", "step-down"]).unwrap();
    let leads = || cluster.leader(&first).is_some_and(|it| it != first);
    cluster.wait("another leader", 20_000, leads).unwrap();
    let second = cluster.leader(&first).unwrap();
    let decides = ["-w", "configure", "primitive", "new", "ocf:systole:Dummy"];
    cluster.crm("host1", &decides).unwrap();
    let names = stage.lab.names();
    let third = names.iter().find(|it| **it != first && **it != second);
    let third = third.unwrap();
    let told = get(stage, third, "/transitions?last=500");
    assert_eq!(told["missing"], json!([]));
    for node in [&first, &second] {
        let mut all = told["transitions"].as_array().unwrap().iter();
        let one = all.find(|it| it["coordinator"] == **node);
        let one = one.unwrap_or_else(|| panic!("no transition of {node}: {told}"));
        let at = format!("/transitions/{node}/{}", one["input"].as_str().unwrap());
        assert_eq!(get(stage, third, &at)["summary"], one["summary"]);
        assert!(get(stage, third, &format!("{at}/explain"))["actions"].is_array());
    }
    let shell = cluster
        .crm(third, &["history", "--json", "--last", "500"])
        .unwrap();
    let shell: Value = serde_json::from_str(&shell).unwrap();
    assert_eq!(
        shell.as_array().map(Vec::len),
        told["transitions"].as_array().map(Vec::len)
    );
    let text = cluster.crm(third, &["history"]).unwrap();
    let name = text
        .split_whitespace()
        .find(|word| word.starts_with(&format!("{second}:")));
    let name = name.unwrap_or_else(|| panic!("{text}"));
    cluster
        .crm(third, &["explain", "--transition", name])
        .unwrap();

    stage.lab.crash(&first).unwrap();
    let missing = || get(stage, third, "/transitions")["missing"][0]["node"] == *first;
    cluster
        .wait("the node to be reported as unreachable", 20_000, missing)
        .unwrap();
    // With one of three nodes down, a drill reports that losing another would lose quorum.
    let gone = || {
        get(stage, third, "/status")["nodes"]
            .to_string()
            .contains("\"online\":false")
    };
    cluster.wait("the loss of the node", 20_000, gone).unwrap();
    let lost = cluster.crm(third, &["drill", "--node", &second]);
    let lost = lost.unwrap_err().to_string();
    assert!(lost.contains("no quorum is left"), "{lost}");
    assert!(!lost.contains("it is to be started"), "{lost}");
}
