//! Loads a file of statements or XML to update or replace the configuration.

use std::{fs, io::Read};

use crate::{
    analysis::{forecast, validate},
    args::{ApplyArgs, CommitArgs},
    cib::{Cib, upgrade},
    cmd::{commit, migrate::by_hand::ManualMigration, secret},
    decode,
    failure::Failure,
    language::secret::MASK,
    ops::configuration::ConfigSession,
    ops::load::{self, InputFormat, LoadInput, LoadMode},
    process::secrets::Secret,
    shell::Shell,
    terms::CrmExit,
    xml::Limits,
};

const MAX_SECRET_BYTES: usize = 64 << 10;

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
    let from_stdin = apply.secret.iter().filter(|it| it.ends_with("=-")).count();
    if from_stdin + usize::from(apply.file == "-") > 1 {
        return Err(Failure::usage("only one file can come from standard input"));
    }
    shell.secrets = apply
        .secret
        .iter()
        .map(|it| read_secret(it))
        .collect::<Result<_, _>>()?;
    let result = load_file(shell, &words, &apply.how);
    shell.secrets.clear();
    match result? {
        Some(result) => shell.print_line(&result),
        None => Ok(()),
    }
}

/// Reads the value of `RESOURCE.PARAMETER=FILE`.
fn read_secret(argument: &str) -> Result<Secret, Failure> {
    let parts = argument
        .split_once('=')
        .and_then(|(name, file)| Some((name.rsplit_once('.')?, file)));
    let Some(((rsc, param), file)) = parts else {
        return Err(Failure::usage("--secret takes RESOURCE.PARAMETER=FILE"));
    };
    secret::check_names(rsc, param)?;
    // The argument may be the secret itself, given by mistake.
    let failure = |exit, why: &str| {
        Failure::new(exit, format!("the file for the secret {rsc}.{param} {why}"))
    };
    let text = read_input(file).map_err(|it| failure(it.exit, "cannot be read as text"))?;
    let value = text.trim_end_matches(['\r', '\n']).to_owned();
    if value.is_empty() || value.len() > MAX_SECRET_BYTES {
        return Err(failure(CrmExit::DATA, "is empty, or larger than 64 KiB"));
    }
    Ok(Secret {
        rsc: rsc.to_owned(),
        param: param.to_owned(),
        value,
        since_ms: None,
    })
}

/// Checks a file without a cluster. An agent that is missing here may be installed there.
pub(crate) fn verify(shell: &mut Shell, file: &str) -> Result<(), Failure> {
    // A mask stands for a value that the cluster has.
    let source = read_input(file)?.replace(MASK, "masked");
    let text = LoadInput {
        name: file,
        source: &source,
        language: InputFormat::detect(&source),
    };
    let mut session = ConfigSession::new(Cib::empty());
    load::load(&mut session, &text, LoadMode::Replace, false)?;
    let new = session.changed();
    let new = upgrade::convert_obsolete_syntax(&new).unwrap_or(new);
    let mut findings = validate::validate_load(session.base.root(), &new, session.has_import);
    for it in findings
        .iter_mut()
        .filter(|it| it.text.contains("there is no agent"))
    {
        it.wrong = None;
    }
    commit::report_findings(shell, findings, false)?;
    let cycle = forecast::find_cycle(&new);
    cycle.map_or(Ok(()), |why| Err(Failure::new(CrmExit::CONFIG, why)))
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
    secret::refer_to_pending(shell)?;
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
