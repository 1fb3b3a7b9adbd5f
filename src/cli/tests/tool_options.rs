//! Every option of Pacemaker's tools is implemented, or the help says why it is not.

use crate::{
    access::FileAccess,
    dispatch::{TOOLS, help_text},
    failure::Failure,
    out::OutputWriter,
    tools::tool::{Tool, ToolOutput},
    xml::{Limits, parse, write},
};

/// Returns each tool with each of its entries in `tool_options.txt`.
pub(crate) fn listed_options() -> Vec<(&'static str, &'static str)> {
    let mut tool = "";
    let mut options = Vec::new();
    for line in include_str!("tool_options.txt").lines() {
        if line.starts_with(' ') {
            options.extend(line.split_whitespace().map(|option| (tool, option)));
        } else {
            tool = line;
        }
    }
    options
}

/// Returns the command-line spellings of an entry, with the long form first.
pub(crate) fn spellings(entry: &str) -> Vec<String> {
    let names = entry.trim_start_matches(['~', '!']).rsplit(':');
    let spell = |(dashes, name)| format!("{dashes}{name}");
    ["--", "-"].into_iter().zip(names).map(spell).collect()
}

fn run_tool(name: &str, access: FileAccess, args: &[&str]) -> Result<(), Failure> {
    let (_, run) = TOOLS.iter().find(|it| it.0 == name).expect("a tool");
    let mut tool = Tool {
        access: Box::new(access),
        out: OutputWriter::from_writer(std::io::sink()),
        output: ToolOutput::default(),
    };
    let args: Vec<String> = args.iter().map(ToString::to_string).collect();
    run(&mut tool, &args)
}

#[test]
fn every_option_is_implemented_or_explained() {
    let mut problems = Vec::new();
    // `crm_simulate` has its own parser and test.
    for (tool, entry) in listed_options() {
        if tool == "crm_simulate" {
            continue;
        }
        let words = spellings(entry);
        for word in &words {
            // `-` serves as the option's value, if the option takes one. `--version` makes the tool
            // exit without doing anything else.
            let result = run_tool(tool, FileAccess::new(""), &[word, "-", "--version"]);
            let error = result.err().map(|it| it.message).unwrap_or_default();
            let is_rejected = error.contains("not supported");
            if error.starts_with("unknown option") || is_rejected != entry.starts_with('!') {
                problems.push(format!("{tool} {word}: {error:?}"));
            }
        }
        let help = help_text(tool);
        let is_option = |word: &str| word.split('=').next() == Some(words[0].as_str());
        let mut lines = help.lines();
        let line = lines.find(|line| line.split_whitespace().take(2).any(is_option));
        let is_consistent = match line {
            Some(line) => {
                line.contains("Ignored; ") == entry.starts_with('~')
                    && line.contains("Not supported: ") == entry.starts_with('!')
            }
            None => entry.starts_with("help-"),
        };
        if !is_consistent {
            problems.push(format!("{tool} {entry}: the help has {line:?}"));
        }
    }
    assert_eq!(problems, Vec::<String>::new());
}

#[test]
fn ticket_attribute_value_may_precede_its_name() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let file = dir.path().join("cib.xml");
    let empty = write::pretty(crate::cib::Cib::empty().root());
    std::fs::write(&file, empty).expect("the file is written");
    let args = ["-t", "t", "-v", "1", "-S", "a", "-S", "b", "-v", "2"];
    run_tool("crm_ticket", FileAccess::new(&file), &args).expect("both are set");
    let text = std::fs::read(&file).expect("the file is read");
    let root = parse(&text, &Limits::CIB).expect("well-formed");
    let state = crate::ops::ticket::state(&root, "t").expect("the ticket has a state");
    assert_eq!((state.get("a"), state.get("b")), (Some("1"), Some("2")));
}
