//! Every option of Pacemaker's tools and every optional part of crmsh's syntax has an effect.
//!
//! `option_effects.txt` has command lines with parts in angle brackets. Each line runs once in
//! full, and once without each of those parts. The output, the exit code, the written files or the
//! requests to the daemon must differ. The file explains its syntax.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    path::Path,
    rc::Rc,
    sync::LazyLock,
    time::Duration,
};

use regex::Regex;

use super::tool_options::{listed_options, spellings};
use crate::{
    access::{Access, FileAccess},
    cib::{Cib, Command},
    cmd::simulate,
    dispatch::TOOLS,
    failure::Failure,
    out::{OutputBuffer, OutputWriter},
    prompt,
    rpc::{AdminRequest, AdminResponse},
    shell::Shell,
    terms::CrmExit,
    tools::{
        option_scope::OPTION_SCOPES,
        tool::{Tool, ToolOutput},
    },
    xml::Element,
};

/// The files that each run finds in its directory.
const FILES: &[(&str, &str)] = &[
    ("cib.xml", include_str!("option_effects.xml")),
    ("new.xml", r#"<node id="9" uname="n9"/>"#),
    ("old.xml", r#"<node id="2" uname="n2"/>"#),
    (
        "changed.xml",
        r#"<node id="2" uname="n2" description="x"/>"#,
    ),
    (
        "patch.xml",
        r#"<diff format="2"><change operation="delete" path="/cib/configuration/tags"/></diff>"#,
    ),
    ("new.crm", "primitive loaded ocf:systole:Dummy\n"),
];

/// A CIB file that can pose as a running cluster. It records the requests to the daemon, and
/// answers them with an error.
struct RecordingAccess {
    file: FileAccess,
    is_live: bool,
    requests: Rc<RefCell<Vec<String>>>,
}

impl Access for RecordingAccess {
    fn cib(&mut self) -> Result<Cib, Failure> {
        self.file.cib()
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        self.file.write(command)
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminResponse, Failure> {
        self.requests.borrow_mut().push(format!("{request:?}"));
        Err(Failure::new(CrmExit::DISCONNECTED, "no daemon"))
    }

    fn live(&self) -> bool {
        self.is_live
    }

    fn set_timeout(&mut self, timeout: Duration) {
        self.requests.borrow_mut().push(format!("{timeout:?}"));
    }
}

/// What a user or the daemon can see of one run, apart from warnings.
#[derive(Debug, PartialEq)]
struct Effects {
    exit: CrmExit,
    error: String,
    output: String,
    files: BTreeMap<OsString, String>,
    requests: Vec<String>,
}

/// Removes times of day and Unix times, which would make any two runs differ.
fn without_times(text: &str) -> String {
    static TIME: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new("[0-9]{2}:[0-9]{2}:[0-9]{2}|[0-9]{10}").expect("a valid pattern")
    });
    TIME.replace_all(text, "").into_owned()
}

/// Runs a command line in a directory with fresh `FILES`. Returns its effects and its warnings.
fn run(dir: &Path, line: &str) -> (Effects, Vec<String>) {
    let entries = || std::fs::read_dir(dir).expect("a directory").flatten();
    entries().for_each(|entry| std::fs::remove_file(entry.path()).expect("a file is removed"));
    for (name, text) in FILES {
        std::fs::write(dir.join(name), text).expect("a file is written");
    }
    let line = line.replace("DIR", &dir.display().to_string());
    let (is_live, line) = line
        .strip_prefix("live ")
        .map_or((false, line.as_str()), |rest| (true, rest));
    let requests = Rc::default();
    let access = Box::new(RecordingAccess {
        file: FileAccess::new(dir.join("cib.xml")),
        is_live,
        requests: Rc::clone(&requests),
    });
    let buffer = OutputBuffer::default();
    let mut out = OutputWriter::from_writer(buffer.clone());
    let (name, rest) = line.split_once(' ').unwrap_or((line, ""));
    let insert_text = |word: &str| {
        let replace = |word: String, (name, text): &(&str, &str)| {
            word.replace(&format!("TEXT({name})"), text)
        };
        FILES.iter().fold(word.to_owned(), replace)
    };
    let args: Vec<String> = rest.split_whitespace().map(insert_text).collect();
    let (mut warnings, mut error) = (Vec::new(), String::new());
    let mut exit_of = |result: &Result<(), Failure>| match result {
        Ok(()) => CrmExit::OK,
        Err(failure) => {
            error.clone_from(&failure.message);
            failure.exit
        }
    };
    let exit = if name == "crm" {
        let script = dir.join("script");
        std::fs::write(&script, rest.replace("; ", "\n")).expect("a file is written");
        let mut shell = Shell::new(access);
        (shell.out, shell.errors) = (out, OutputWriter::from_writer(std::io::sink()));
        let result = prompt::batch(&mut shell, &script.display().to_string());
        std::fs::remove_file(script).expect("a file is removed");
        exit_of(&result)
    } else if name == "crm_simulate" {
        let words: Vec<OsString> = args.iter().map(OsString::from).collect();
        simulate::run(&words, &mut out, &mut std::io::sink())
    } else {
        let (_, run) = TOOLS.iter().find(|it| it.0 == name).expect("a tool");
        let output = ToolOutput::default();
        let mut tool = Tool {
            access,
            out,
            output,
        };
        let result = run(&mut tool, &args);
        warnings = std::mem::take(&mut tool.output.warnings);
        // Keep the message from the test's standard error.
        let exit = exit_of(&result);
        tool.finish(name, result.map_err(|_| Failure::new(exit, "")))
    };
    let read = |entry: std::fs::DirEntry| {
        let content = std::fs::read_to_string(entry.path()).expect("a file is read");
        (entry.file_name(), without_times(&content))
    };
    let effects = Effects {
        exit,
        error,
        output: without_times(&buffer.take()),
        files: entries().map(read).collect(),
        requests: requests.take(),
    };
    (effects, warnings)
}

/// Returns the lines of `option_effects.txt`, with one line for each alternative in `A|B`.
fn example_lines() -> Vec<String> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/option_effects.txt");
    let text = std::fs::read_to_string(path).expect("the examples are read");
    let text = text.replace("\n  ", " ");
    let mut lines = Vec::new();
    for line in text
        .lines()
        .filter(|it| !it.is_empty() && !it.starts_with('#'))
    {
        match line.split([' ', '<', '>']).find(|word| word.contains('|')) {
            Some(word) => lines.extend(word.split('|').map(|one| line.replace(word, one))),
            None => lines.push(line.to_owned()),
        }
    }
    lines
}

/// Returns the parts of a line that are in angle brackets.
fn marked_parts(line: &str) -> impl Iterator<Item = &str> {
    line.split(['<', '>']).skip(1).step_by(2)
}

/// Returns a line without angle brackets, and without the marked part with this index.
fn without_part(line: &str, omitted: Option<usize>) -> String {
    let pieces = line.split(['<', '>']).enumerate();
    let kept = pieces.filter(|(at, _)| omitted.is_none_or(|part| *at != 2 * part + 1));
    kept.map(|(_, piece)| piece).collect()
}

/// Returns a message for each marked part of a line that has no effect.
fn find_problems(dir: &Path, line: &str) -> Vec<String> {
    let (may_fail, line) = line
        .strip_prefix("! ")
        .map_or((false, line), |it| (true, it));
    let full_line = without_part(line, None);
    let (full, warnings) = run(dir, &full_line);
    let has_failed = full.exit != CrmExit::OK && full.requests.is_empty();
    if has_failed && !may_fail || !warnings.is_empty() {
        return vec![format!(
            "{full_line}: {:?} {} {warnings:?}",
            full.exit, full.error
        )];
    }
    marked_parts(line)
        .enumerate()
        .filter(|(at, _)| run(dir, &without_part(line, Some(*at))).0 == full)
        .map(|(_, part)| format!("{part} has no effect in {full_line}"))
        .collect()
}

#[test]
fn every_marked_part_has_an_effect() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let mut lines = example_lines();
    lines.retain(|line| !line.starts_with("untested "));
    let problems = lines
        .iter()
        .flat_map(|line| find_problems(dir.path(), line));
    let problems: Vec<String> = problems.collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_option_has_an_example() {
    // The tool, any option on the line, and an option that is marked on the same line.
    let mut covered: BTreeSet<(&str, &str, &str)> = BTreeSet::new();
    let lines = example_lines();
    for line in &lines {
        let mut words = line.split(' ');
        let tool = words.find(|word| !matches!(*word, "!" | "live" | "untested"));
        let tool = tool.expect("a line names a tool");
        for marked in marked_parts(line).flat_map(option_names) {
            covered.extend(option_names(line).map(|other| (tool, other, marked)));
        }
    }
    let mut missing = Vec::new();
    for (tool, entry) in listed_options() {
        let option = spellings(entry).swap_remove(0);
        let name = option.trim_start_matches('-');
        let is_exempt =
            entry.starts_with(['~', '!']) || name.starts_with("help") || name == "version";
        if !is_exempt && !covered.contains(&(tool, name, name)) {
            missing.push(format!("{tool} {option}"));
        }
    }
    for (tool, commands, options) in OPTION_SCOPES {
        for command in commands.split(' ') {
            let mut options: Vec<&str> = options.split_whitespace().collect();
            options.retain(|option| !covered.contains(&(*tool, command, *option)));
            missing.extend(
                options
                    .iter()
                    .map(|it| format!("{tool} --{command} --{it}")),
            );
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// Returns the names of the long options in a text.
fn option_names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split([' ', '<', '>', '=']);
    words.filter_map(|word| word.strip_prefix("--"))
}

#[test]
fn option_that_the_command_does_not_use_causes_a_warning() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    for (line, expected) in [
        (
            "crm_resource -W -r a -H n2",
            "--host-uname has no effect with --locate",
        ),
        ("crm_resource -M -B -r a", "--move has no effect with --ban"),
        (
            "crm_ticket -t T -s -l",
            "--standby has no effect with --info",
        ),
        (
            "cibadmin -Q -c",
            "--allow-create has no effect with --query",
        ),
        (
            "crm_mon -1 -i 3",
            "--interval has no effect with --one-shot",
        ),
        (
            "crm_node -l n1",
            "the argument \"n1\" has no effect; this tool takes only options",
        ),
    ] {
        let (effects, warnings) = run(dir.path(), line);
        assert_eq!(effects.exit, CrmExit::OK, "{line}");
        assert_eq!(warnings, [expected], "{line}");
    }
}

/// Returns the exit code of a command line, and the CIB if it has changed.
fn changed_cib(line: &str) -> (CrmExit, Option<String>) {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let (mut effects, _) = run(dir.path(), line);
    let cib = effects.files.remove(&OsString::from("cib.xml"));
    let cib = cib.expect("the CIB exists");
    (
        effects.exit,
        Some(cib).filter(|cib| *cib != without_times(FILES[0].1)),
    )
}

#[test]
fn option_that_cannot_limit_a_change_is_rejected() {
    for line in [
        "cibadmin --erase --force --scope=constraints",
        "crm_standby n2 -v on",
    ] {
        assert_eq!(changed_cib(line), (CrmExit::USAGE, None), "{line}");
    }
}

#[test]
fn last_of_several_commands_applies() {
    for line in [
        "crm_failcount -r a -N n1 -D -G",
        "crm_standby -N n1 -v on -G",
        "crm_attribute -n batch-limit -D -G",
    ] {
        assert_eq!(changed_cib(line), (CrmExit::OK, None), "{line}");
    }
    let (_, cib) = changed_cib("crm_attribute -n added -G -v 1");
    assert!(cib.is_some_and(|cib| cib.contains("added")));
}

#[test]
fn promoted_role_is_dropped_from_the_move_of_a_primitive() {
    let (_, cib) = changed_cib("crm_resource -M -r a -N n2 --promoted");
    let constraint = r#"id="cli-prefer-a" rsc="a" role="Started""#;
    assert!(cib.is_some_and(|cib| cib.contains(constraint)));
}

#[test]
fn dry_run_in_a_script_changes_nothing() {
    for line in [
        "crm configure erase --dry-run",
        "crm configure load update DIR/new.crm --dry-run; configure commit",
        "crm apply -f DIR/new.crm --dry-run",
        "crm configure; delete tg; commit --dry-run; up",
    ] {
        assert_eq!(changed_cib(line), (CrmExit::OK, None), "{line}");
    }
    let rejected = changed_cib("crm apply -f DIR/new.crm --safe");
    assert_eq!(rejected, (CrmExit::UNSAFE, None));
}

#[test]
fn schema_change_keeps_pending_changes() {
    let (_, cib) = changed_cib("crm configure; tag pending a; schema pacemaker-3.10; commit");
    assert!(cib.is_some_and(|cib| cib.contains("pending") && cib.contains("pacemaker-3.10")));
}

#[test]
fn json_reports_are_selected_and_masked() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let json = |line: &str| -> serde_json::Value {
        let output = run(dir.path(), line).0.output;
        assert!(!output.contains("hunter2"), "{output}");
        serde_json::from_str(&output).expect("JSON")
    };
    let objects = json("crm configure show --json a g type:op_defaults");
    assert_eq!(objects[0]["parameters"]["passwd"], "******");
    assert_eq!(objects[0]["operations"][0]["interval"], "10s");
    assert_eq!(objects[1]["members"], serde_json::json!(["b", "c"]));
    assert_eq!(objects[2]["kind"], "op_defaults");
    assert!(json("crm configure show --json")[8].is_object());
    let nodes = json("crm node show n1 --json");
    assert_eq!(nodes[0]["attributes"]["password"], "******");
    assert!(nodes[0]["online"] == true && nodes[1].is_null());
    let instances = json("crm resource status s --json");
    assert_eq!(instances[0]["role"], "Promoted");
    assert_eq!(instances[1]["nodes"][0], "n2");
}
