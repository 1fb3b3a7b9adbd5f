//! Loads a file of statements or XML to update or replace the configuration.

use std::{fs, io::Read};

use crate::{
    args::{ApplyArgs, CommitArgs},
    cmd::{commit, migrate::by_hand::ManualMigration},
    decode,
    failure::Failure,
    ops::load::{self, InputFormat, LoadInput, LoadMode},
    shell::Shell,
    terms::CrmExit,
    xml::Limits,
};

fn read_input(file: &str) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let read = if file == "-" {
        std::io::stdin()
            .lock()
            .take(Limits::CIB.bytes as u64 + 1)
            .read_to_end(&mut bytes)
    } else {
        fs::File::open(file).and_then(|opened| {
            opened
                .take(Limits::CIB.bytes as u64 + 1)
                .read_to_end(&mut bytes)
        })
    };
    read.map_err(|error| {
        let failure = Failure::from(error);
        Failure::new(failure.exit, format!("failed to read {file}: {failure}"))
    })?;
    if bytes.len() > Limits::CIB.bytes {
        return Err(Failure::new(
            CrmExit::DATA,
            format!("{file} is larger than {} bytes", Limits::CIB.bytes),
        )
        .with_hint("split it, and load the parts one after the other"));
    }
    decode::decode_configuration(file, &bytes)
}

/// Replaces the configuration with the contents of a file.
pub(crate) fn apply(shell: &mut Shell, apply: &ApplyArgs) -> Result<(), Failure> {
    let words = ["replace".to_owned(), apply.file.clone()];
    match load_file(shell, &words, &apply.how)? {
        Some(result) => shell.print_line(&result),
        None => Ok(()),
    }
}

/// Updates or replaces the configuration from a file. Scripts written for crmsh expect nothing on
/// standard output, so the result goes to standard error, and only for a running cluster.
pub(super) fn load(
    shell: &mut Shell,
    words: &[String],
    options: &CommitArgs,
) -> Result<(), Failure> {
    if let Some(result) = load_file(shell, words, options)?
        && shell.access.live()
    {
        shell.note(&result);
    }
    Ok(())
}

/// Loads a file. Returns `changed: OBJECTS` or `unchanged` if it was committed without a preview.
fn load_file(
    shell: &mut Shell,
    words: &[String],
    options: &CommitArgs,
) -> Result<Option<String>, Failure> {
    let mut words: Vec<&str> = words.iter().map(String::as_str).collect();
    let is_xml = words.first() == Some(&"xml");
    if is_xml {
        words.remove(0);
    }
    let (mode, file) = match words.as_slice() {
        ["update", file] | [file] => (LoadMode::Update, *file),
        ["replace" | "push", file] => (LoadMode::Replace, *file),
        _ => {
            return Err(Failure::usage("expected [xml] update|replace|push FILE")
                .with_hint("for example: crm configure load update web.crm"));
        }
    };
    let source = read_input(file)?;
    let text = LoadInput {
        name: file,
        source: &source,
        language: match is_xml {
            true => InputFormat::Xml,
            false => InputFormat::detect(&source),
        },
    };
    let live = shell.access.live();
    let before = shell.session()?.document.clone();
    for note in load::load(shell.session()?, &text, mode, live)? {
        shell.warn(&note);
    }
    if shell.force {
        // In a session, the commit is a later command, without this one's --force.
        shell.session()?.omitted.clear();
    }
    if matches!(text.language, InputFormat::Crm) {
        super::warn_about_implicit_meta(shell, &source);
    }
    let migration = ManualMigration::detect(shell, &source).filter(|_| !options.dry_run);
    migration.iter().try_for_each(|it| it.copy_secrets(shell))?;
    let changes = commit::finish_edit(shell, before, options)?;
    migration.inspect(|it| it.copy_state(shell));
    Ok(changes.map(|changes| match changes.is_empty() {
        true => "unchanged".to_owned(),
        false => format!("changed: {}", commit::format_changes(&changes)),
    }))
}
