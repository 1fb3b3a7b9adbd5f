//! Tests of the crm shell on CIB files.

use crate::{args::parse_line, cib::Cib, dispatch, out::OutputBuffer, terms::CrmExit, xml::write};

use super::{access::FileAccess, out::OutputWriter, shell::Shell};

mod commands;
mod crmsh_behaviour;
mod crmsh_syntax;
mod explain;
mod option_effects;
pub(crate) mod tool_options;

/// Runs commands in order on an empty CIB. Returns their output, errors and non-zero exit codes.
fn session(lines: &[&str]) -> String {
    session_on(&write::pretty(Cib::empty().root()), lines)
}

/// Like `session`, but on the given CIB.
fn session_on(cib: &str, lines: &[&str]) -> String {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let file = dir.path().join("cib.xml");
    std::fs::write(&file, cib).expect("a file is written");
    let mut output = String::new();
    for line in lines {
        let buffer = OutputBuffer::default();
        let mut shell = Shell::new(Box::new(FileAccess::new(&file)));
        shell.out = OutputWriter::from_writer(buffer.clone());
        shell.errors = OutputWriter::from_writer(buffer.clone());
        shell.colour = false;
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let exit = match parse_line(&words) {
            Ok(line) => match dispatch::run(&mut shell, line) {
                Ok(()) => CrmExit::OK,
                Err(failure) => shell.fail(&failure),
            },
            Err(_) => CrmExit::USAGE,
        };
        let text = buffer.take();
        output.push_str(&format!("$ {line}\n{text}"));
        if exit != CrmExit::OK {
            output.push_str(&format!("[{}]\n", exit.0));
        }
    }
    output
}

#[test]
fn configuration_commands_build_a_cib() {
    insta::assert_snapshot!(session(&[
        "configure node 1: n1",
        "configure node 2: n2",
        "configure property stonith-enabled=false",
        "configure property no-quorum-policy=banana",
        "configure property no-quorum-polcy=stop",
        "configure primitive a ocf:systole:Dummy meta priority=5",
        "configure primitive b ocf:systole:Dummy",
        "configure primitive t ocf:systole:Dummy op monitor interval=10s timout=5s",
        "configure delete t",
        "configure group g a b",
        "configure primitive a ocf:systole:Dummy",
        "configure colocation c inf: g g",
        "configure colocation c inf: g zz",
        "configure location l g 100: n1",
        "resource stop g",
        "resource move g n2",
        "resource move g n3",
        "node standby n1",
        "node attribute n1 set rack a",
        "node attribute n1 show rack",
        "configure show",
        "resource clear g",
        "configure delete l",
        "configure delete l",
        "configure rename b bb",
        "resource meta g delete target-role",
        "configure show g bb type:location",
        "resource strt g",
    ]));
}

#[test]
fn passwords_are_masked_and_a_mask_keeps_the_stored_value() {
    insta::assert_snapshot!(session(&[
        "configure primitive f ocf:systole:Dummy params passwd=hunter2 fake=x",
        "configure show f",
        "configure show obscure:fak* f",
        "configure show obscure:[ f",
        "configure show xml f",
        "configure primitive g ocf:systole:Dummy params passwd=******",
        "-F configure primitive f ocf:systole:Dummy params passwd=****** fake=y",
        "configure save - f",
    ]));
}

#[test]
fn configure_diff_masks_passwords() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let (file, commands) = (dir.path().join("cib.xml"), dir.path().join("b.crm"));
    std::fs::write(&file, write::pretty(Cib::empty().root())).expect("a file is written");
    let text = "configure\nprimitive f ocf:systole:Dummy params passwd=hunter2\ndiff\n";
    std::fs::write(&commands, text).expect("a file is written");
    let buffer = OutputBuffer::default();
    let mut shell = Shell::new(Box::new(FileAccess::new(&file)));
    shell.out = OutputWriter::from_writer(buffer.clone());
    shell.errors = OutputWriter::from_writer(OutputBuffer::default());
    super::prompt::batch(&mut shell, &commands.display().to_string()).expect("the batch succeeds");
    let output = buffer.take();
    assert!(
        output.contains("******") && !output.contains("hunter2"),
        "{output}"
    );
}

#[test]
fn batch_file_error_shows_the_invalid_word() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let (file, commands) = (dir.path().join("cib.xml"), dir.path().join("b.crm"));
    std::fs::write(&file, write::pretty(Cib::empty().root())).expect("a file is written");
    let text = "configure\nprimitive a ocf:systole:Dummy\nprimitve b ocf:systole:Dummy\n";
    std::fs::write(&commands, text).expect("a file is written");
    let mut shell = Shell::new(Box::new(FileAccess::new(&file)));
    let failure = super::prompt::batch(&mut shell, &commands.display().to_string())
        .expect_err("the misspelled command is rejected");
    assert_eq!(
        failure.message,
        "line 3: unrecognized subcommand 'primitve'"
    );
    let (source, span) = failure.source.expect("the error has a span");
    assert_eq!(&source[span], "primitve");
    let cib = shell.cib().expect("the file is read");
    assert!(cib.root().find_id("a").is_none(), "nothing is committed");
}
