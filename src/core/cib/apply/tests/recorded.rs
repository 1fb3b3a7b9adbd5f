//! Replays recorded `cibadmin` runs as commands and compares the results with Pacemaker's.

use crate::{
    cib::{Cib, Command, Op, Origin, Target, apply, query},
    fixtures::tool_cases,
    xml::{Element, Limits, digest, parse},
};

/// Returns the recorded cases. They are not part of the repository, but CI must have them.
fn cases() -> Option<Vec<serde_json::Value>> {
    let file = tool_cases()?.join("cases/cibadmin.json");
    let cases = std::fs::read_to_string(file).expect("the recorded cases are readable");
    Some(serde_json::from_str(&cases).unwrap())
}

fn text(value: &serde_json::Value) -> Option<String> {
    match value {
        serde_json::Value::String(text) => Some(text.clone()),
        serde_json::Value::Object(object) => {
            let name = object.get("data")?.as_str()?;
            std::fs::read_to_string(tool_cases()?.join("cases/data").join(name)).ok()
        }
        _ => None,
    }
}

fn read(value: &serde_json::Value) -> Option<Element> {
    parse(text(value)?, &Limits::CIB).ok()
}

/// Removes attributes that are not compared: the feature set and update metadata.
fn without_metadata(mut root: Element) -> Element {
    for name in [
        "crm_feature_set",
        "cib-last-written",
        "update-origin",
        "update-client",
        "update-user",
    ] {
        root.unset(name);
    }
    root
}

/// Converts a recorded command line to a command, if the `cib` module alone can run it.
fn command(case: &serde_json::Value) -> Option<Command> {
    let args: Vec<&str> = case["args"]
        .as_array()?
        .iter()
        .filter_map(|arg| arg.as_str())
        .collect();
    let mut command = Command::new(Op::Query, Target::Whole, None);
    let mut arguments = args.iter().copied();
    while let Some(argument) = arguments.next() {
        match argument {
            "-Q" => command.op = Op::Query,
            "-M" => {
                command.op = Op::Modify;
                command.flags.score = true;
            }
            "-C" | "--create" => command.op = Op::Create,
            "-R" | "--replace" => command.op = Op::Replace,
            "-D" => command.op = Op::Delete,
            "-E" => command.op = Op::Erase,
            "--upgrade" => command.op = Op::Upgrade,
            "-o" => command.target = Target::Section(arguments.next()?.into()),
            "-p" => command.input = read(&case["stdin"]),
            "--xml-text" => command.input = parse(arguments.next()?, &Limits::CIB).ok(),
            "--xml-file" => {
                arguments.next()?;
                command.input = case["files"].as_object()?.values().next().and_then(read);
            }
            "--user" => command.origin.user = arguments.next()?.into(),
            "--force" | "-V" | "--output-as=xml" | "--score" => {}
            argument if argument.starts_with("--xml-text=") => {
                command.input = parse(argument.strip_prefix("--xml-text=")?, &Limits::CIB).ok();
            }
            _ => return None,
        }
    }
    if let Some(user) = case["env"]["CIB_user"].as_str() {
        command.origin = Origin {
            user: user.into(),
            ..command.origin
        };
    }
    Some(command)
}

#[test]
fn results_match_recorded_runs() {
    let Some(cases) = cases() else { return };
    let (mut run, mut mismatches) = (0, Vec::new());
    for case in &cases {
        let name = case["name"].as_str().unwrap();
        let (Some(command), Some(cib)) = (command(case), read(&case["cib"]).map(Cib::new)) else {
            continue;
        };
        let rc = case["rc"].as_i64().unwrap();
        if rc == 107 {
            continue;
        }
        run += 1;
        if command.op == Op::Query {
            let found = query(&cib, &command);
            let expected = read(&case["stdout"]).filter(|e| e.is("cib") || e.is("crm_config"));
            match (found, expected) {
                (Err(error), _) if i64::from(error.exit().0) == rc => {}
                (Ok(Some(found)), Some(expected))
                    if without_metadata(found.clone()) == without_metadata(expected.clone()) => {}
                (Ok(Some(_)), None) if rc == 0 => {}
                (found, _) => mismatches.push(format!("{name}: {found:?}")),
            }
            continue;
        }
        let applied = apply(&cib, &command);
        let exit = applied
            .answer
            .as_ref()
            .map_or_else(|error| i64::from(error.exit().0), |_| 0);
        let expected = read(&case["cib_after"]).unwrap_or_else(|| cib.root().clone());
        if exit != rc || without_metadata(applied.cib.root().clone()) != without_metadata(expected)
        {
            let answer = applied.answer.map_err(|error| error.to_string());
            mismatches.push(format!(
                "{name}: {exit} for {rc}, {answer:?}\n{:?}",
                applied.cib.root()
            ));
        }
        if let Some(patch) = applied.patch {
            assert_eq!(
                patch.apply(cib.root()).unwrap(),
                *applied.cib.root(),
                "{name}"
            );
        }
    }
    assert!(
        run > 40 && mismatches.is_empty(),
        "{run} run\n{}",
        mismatches.join("\n")
    );
}

#[test]
fn on_disk_digest_matches_recorded_digest() {
    let Some(cases) = cases() else { return };
    let case = cases
        .iter()
        .find(|case| case["name"] == "cibadmin.digest-calculation")
        .unwrap();
    let input = read(&case["stdin"]).unwrap();
    assert_eq!(
        digest::on_disk(&input),
        case["stdout"].as_str().unwrap().trim()
    );
}
