//! The keys and types that commands print with `--json`.
//!
//! `json_output.txt` is a scenario that was run twice with the binary of ea75f568. Below each
//! command are the fields that both runs printed, as `PARENT KEY:TYPE ...`, where `[]` stands for
//! any array element. The type `null` only requires the key. Omitted are actions in progress,
//! generated node attributes, fields that an earlier status command lists, and the second forms of
//! times and states. A command starts with a mode:
//!
//! - `setup` must succeed, and its output is ignored;
//! - `once` runs exactly once;
//! - `poll` changes nothing, and is repeated until the cluster has reached the recorded state.

#![expect(clippy::disallowed_methods, reason = "polling needs a deadline")]

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::{assert_none_missing, inputs};
use crate::loopback::Node;

/// A command of the scenario, with the path and type of each field that it printed.
struct Step {
    mode: &'static str,
    command: &'static str,
    fields: Vec<(String, &'static str)>,
}

fn parse_scenario() -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let lines = include_str!("json_output.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (first, rest) = line.trim_start().split_once(' ').expect("two words");
        if line.starts_with(' ') {
            let step = steps.last_mut().expect("a command precedes its fields");
            for field in rest.split(' ') {
                let (key, kind) = field.rsplit_once(':').expect("KEY:TYPE");
                step.fields.push((format!("{first}.{key}"), kind));
            }
        } else {
            steps.push(Step {
                mode: first,
                command: rest,
                fields: Vec::new(),
            });
        }
    }
    steps
}

/// Adds the path and type of `value` and of everything in it to `fields`.
fn collect_fields(value: &Value, path: String, fields: &mut BTreeSet<(String, &'static str)>) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            for item in items {
                collect_fields(item, format!("{path}[]"), fields);
            }
            "array"
        }
        Value::Object(members) => {
            for (key, member) in members {
                collect_fields(member, format!("{path}.{key}"), fields);
            }
            "object"
        }
    };
    fields.insert((path, kind));
}

/// Runs a step and describes the released fields that its output lacks.
fn run_step(node: &Node, step: &Step) -> Option<String> {
    let inputs = inputs().display().to_string();
    let tmp = node.dir.path().display().to_string();
    let expand = |word: &str| word.replace("{inputs}", &inputs).replace("{tmp}", &tmp);
    let args: Vec<String> = step.command.split(' ').map(expand).collect();
    let output = node.run(&args.iter().map(String::as_str).collect::<Vec<_>>());
    if step.mode == "setup" {
        assert!(output.status.success(), "{}: {output:?}", step.command);
        return None;
    }
    // The exit code is ignored: `doctor` and `drill` report their findings with it.
    let Ok(value) = serde_json::from_slice::<Value>(&output.stdout) else {
        return Some(format!("{}: no JSON in {output:?}", step.command));
    };
    let mut printed = BTreeSet::new();
    collect_fields(&value, "$".into(), &mut printed);
    let mut missing = step.fields.clone();
    missing.retain(|(path, kind)| {
        let mut at_path = printed.iter().filter(|field| field.0 == *path);
        !at_path.any(|field| *kind == "null" || field.1 == *kind)
    });
    (!missing.is_empty()).then(|| format!("{}: {missing:?} in {value}", step.command))
}

#[test]
fn json_output_has_every_released_field() {
    let node = Node::start();
    let mut missing = Vec::new();
    for step in parse_scenario() {
        let deadline = Instant::now() + Duration::from_secs(30);
        // After the first failure the test fails anyway, so later steps do not wait.
        let polls = step.mode == "poll" && missing.is_empty();
        let mut failure = run_step(&node, &step);
        while failure.is_some() && polls && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(200));
            failure = run_step(&node, &step);
        }
        missing.extend(failure);
    }
    assert_none_missing(&missing);
}
