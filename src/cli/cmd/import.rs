//! `crm import`: converts the configuration of other software, with a note for every input line.

use std::io::Read;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::{
    analysis::pair::{self, Membership},
    args, blocks, decode,
    failure::Failure,
    import::{self, BlockSyntaxError, ImportContext, ImportResult, PathPermissions, Source},
    language::{Mode, parse_all},
    rpc::Paths,
    scheduler_inputs,
    shell::Shell,
    terms::CrmExit,
    xml::Limits,
};

/// Maximum size of an included file, which is ample for a hand-written configuration. A CIB may be
/// larger than this.
const MAX_INCLUDE_SIZE: u64 = 16 << 20;
/// How much of a script is searched for commands that control keepalived.
const MAX_SCRIPT_SIZE: u64 = 256 << 10;

/// Runs `crm import`.
pub fn run(shell: &mut Shell, import: &args::ImportArgs) -> Result<(), Failure> {
    let options = &import.how;
    let applies = import.apply || options.dry_run;
    if !applies && (options.yes || options.ask || options.safe || options.confirm_within.is_some())
    {
        return Err(Failure::usage("nothing is committed without --apply")
            .with_hint("add --apply, or omit --yes, --ask, --safe and --confirm-within"));
    }
    let mut sources = Vec::new();
    for word in &import.files {
        sources.push(read_source(word, import.kind)?);
    }
    let (hostname, alerts) = (hostname(), alerts_directory());
    let (mut membership, mut may_combine) = (Membership::Single, false);
    let (mut existing, mut voters) = (None, 0);
    if applies {
        existing = Some(shell.session()?.document.clone());
        if let (_, Some(cluster)) = shell.access.whole()? {
            voters = cluster.members.iter().filter(|it| it.role.votes()).count();
            let is_two_node = cluster.more.is_two_node_mode();
            membership = Membership::classify(cluster.members.iter(), is_two_node);
            may_combine = true;
        }
    }
    let context = ImportContext {
        is_mixed: import.mixed,
        existing: existing.as_ref(),
        has_third_vote: voters > 2,
        may_combine,
        ..local_context(&hostname, &alerts)
    };
    let imported = import::import(&sources, &context).map_err(import_failure)?;
    if applies {
        return apply(shell, import, imported, membership);
    }
    let text = imported.text().map_err(import_failure)?;
    if options.json {
        shell.print_line(&format!("{:#}", as_json(&imported, &text)))
    } else if import.quiet {
        shell.print_line(&text)
    } else {
        shell.print_line(&format!("{}\n{text}", as_comments(&imported)))
    }
}

pub(super) fn hostname() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname");
    name.unwrap_or_default().trim().to_owned()
}

/// Returns the directory of the built-in alert agents.
pub(super) fn alerts_directory() -> String {
    let directory = Paths::from_env().data.join("agents/alert");
    directory.to_string_lossy().into_owned()
}

/// Returns the context of a plain import that reads included files and scripts on this host.
pub(super) fn local_context<'a>(local_host: &'a str, alerts: &'a str) -> ImportContext<'a> {
    ImportContext {
        local_host,
        alerts,
        is_mixed: false,
        pair: None,
        include: &read_includes,
        environment: &|name| std::env::var(name).ok(),
        read_program: &read_program,
        find_user: &|user, group| systole_host::process::nss::ids(user, group).ok(),
        path_permissions: &path_permissions,
        existing: None,
        has_third_vote: false,
        may_combine: false,
    }
}

/// Applies the result in the same way as `crm configure load`.
fn apply(
    shell: &mut Shell,
    import_args: &args::ImportArgs,
    mut imported: ImportResult,
    membership: Membership,
) -> Result<(), Failure> {
    let nodes = shell.session()?.document.nodes();
    for node in imported.keep_nodes(&nodes) {
        shell.warn(&format!(
            "{node} is not a node of this cluster yet, so its settings are skipped; join it to \
             the cluster and import again"
        ));
    }
    if !import_args.how.json && !import_args.quiet {
        shell.print_line(&as_comments(&imported))?;
    }
    let session = shell.session()?;
    let before = session.document.clone();
    let superseded = imported
        .apply_to(&mut session.document)
        .map_err(import_failure)?;
    let has_addresses = imported.has_keepalived_resources();
    if has_addresses && membership == Membership::Redundant && pair::is_enabled(&session.base) {
        let statement = parse_all(&format!("property {}=false", pair::OPTION));
        let ended = statement.and_then(|objects| session.document.put_all(objects, Mode::Update));
        ended.expect("setting a cluster option cannot fail");
        shell.note(
            "This import ends pair mode, because the cluster now survives the loss of a node.",
        );
    }
    if has_addresses
        && !shell.force
        && !import_args.how.dry_run
        && let Err(failure) = super::import_typos::check(shell, &imported)
    {
        shell.session()?.document = before;
        return Err(failure);
    }
    if has_addresses && membership == Membership::WithoutMajority {
        shell.warn(
            "this cluster cannot fail over: if either host is lost or stopped, the other loses \
             quorum and releases the addresses. Add a witness (`systole token --role witness`), or \
             use pair mode instead (`systole pair`); see docs/two-nodes.md",
        );
    }
    if !superseded.removed.is_empty() {
        let names = superseded.removed.join(" ");
        shell.warn(&format!(
            "{names}: removed, because the imported files no longer define them"
        ));
    }
    if !superseded.stopped.is_empty() {
        let names = superseded.stopped.join(" ");
        shell.warn(&format!(
            "{names}: stopped so that another resource can take over the addresses. After the \
             takeover, run `crm configure delete {names}`"
        ));
    }
    if shell.deferred {
        return Ok(());
    }
    super::commit::commit(shell, &import_args.how, false)
}

pub(super) fn import_failure(error: BlockSyntaxError) -> Failure {
    let failure = Failure::new(CrmExit::DATA, error.to_string());
    match error.cure {
        Some(hint) => failure.with_hint(hint),
        None => failure,
    }
}

/// Reads a `[NODE=]FILE` argument. The name of an existing file is never split at `=`.
pub(super) fn read_source(
    word: &str,
    kind: Option<import::ImportFormat>,
) -> Result<Source, Failure> {
    let (node, file) = match word.split_once('=') {
        Some((node, file)) if !Path::new(word).exists() => (Some(node.to_owned()), file),
        _ => (None, word),
    };
    if node
        .as_deref()
        .is_some_and(|node| node.is_empty() || node.contains(char::is_whitespace))
    {
        return Err(Failure::usage(format!(
            "{word}: the node name before = is missing or invalid"
        ))
        .with_hint("write NODE=FILE, for example lb1=keepalived.conf"));
    }
    let (name, bytes) = if file == "-" {
        let mut bytes = Vec::new();
        let limit = Limits::STORED.bytes as u64 + 1;
        let read = std::io::stdin().lock().take(limit).read_to_end(&mut bytes);
        ("standard input", read.map(|_| bytes))
    } else {
        (file, decode::read_file(file, Limits::STORED.bytes))
    };
    let bytes = bytes
        .and_then(|bytes| {
            if bytes.starts_with(b"BZh") {
                scheduler_inputs::unpack(&bytes)
            } else {
                Ok(bytes)
            }
        })
        .map_err(|error| {
            let failure = Failure::from(error);
            Failure::new(failure.exit, format!("failed to read {name}: {failure}"))
        })?;
    decode::check_size(name, &bytes, Limits::STORED.bytes)?;
    let decoded = decode::decode_file(name, &bytes)?;
    Ok(Source {
        file: name.to_owned(),
        text: decoded.text.into_owned(),
        is_lossy: decoded.is_lossy,
        kind,
        node,
    })
}

/// Reads the files matched by an include line. Paths are relative to the including file.
fn read_includes(from: &str, pattern: &str) -> Result<Vec<blocks::IncludedFile>, String> {
    let dir = Path::new(from).parent().unwrap_or(Path::new(""));
    let mut paths: Vec<PathBuf> = Vec::new();
    for one in blocks::expand_braces(pattern) {
        let found = glob::glob(&dir.join(one).to_string_lossy());
        let found = found.map_err(|error| error.to_string())?;
        paths.extend(found.filter_map(Result::ok).filter(|path| path.is_file()));
    }
    if paths.is_empty() && !pattern.contains(['*', '?', '[', '{']) {
        return Err(format!("{} does not exist", dir.join(pattern).display()));
    }
    let read = |path: PathBuf| {
        let name = path.display().to_string();
        let mut bytes = Vec::new();
        std::fs::File::open(&path)
            .and_then(|file| file.take(MAX_INCLUDE_SIZE).read_to_end(&mut bytes))
            .map_err(|error| format!("{name}: {error}"))?;
        let decoded = decode::decode_file(&name, &bytes).map_err(|failure| failure.message)?;
        let text = decoded.text.into_owned();
        Ok(blocks::IncludedFile { file: name, text })
    };
    paths.into_iter().map(read).collect()
}

/// Finds a program by its path, even if it is not executable, or by its name in `PATH`.
fn find_program(program: &str) -> Option<PathBuf> {
    if program.starts_with('/') {
        return Some(PathBuf::from(program)).filter(|path| path.is_file());
    }
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/local/sbin:/usr/sbin:/sbin";
    which::which_in(program, Some(path), "/").ok()
}

/// Returns the permissions along the path of a program, both as written and with symlinks resolved.
fn path_permissions(program: &str) -> Vec<PathPermissions> {
    let written = find_program(program);
    let resolved = written.as_ref().and_then(|it| it.canonicalize().ok());
    let parts = written
        .iter()
        .chain(&resolved)
        .flat_map(|it| it.ancestors());
    let permissions = parts.filter_map(|path| {
        let metadata = path.metadata().ok()?;
        Some(PathPermissions {
            path: path.display().to_string(),
            is_dir: metadata.is_dir(),
            uid: metadata.uid(),
            gid: metadata.gid(),
            mode: metadata.mode(),
        })
    });
    permissions.collect()
}

/// Reads the beginning of a script, given as a path or as a name in `PATH`. Returns `None` if the
/// file does not exist, and an empty string if it is unreadable or binary.
fn read_program(program: &str) -> Option<String> {
    let found = find_program(program)?;
    let mut bytes = Vec::new();
    let read = std::fs::File::open(found)
        .and_then(|file| file.take(MAX_SCRIPT_SIZE).read_to_end(&mut bytes));
    let is_script = read.is_ok() && !bytes.contains(&0);
    let text = is_script.then(|| String::from_utf8_lossy(&bytes).into_owned());
    Some(text.unwrap_or_default())
}

/// Formats the manual steps, warnings and notes as configuration comments.
fn as_comments(imported: &ImportResult) -> String {
    let mut out = String::new();
    // The steps come first, so that the many per-line notes do not bury them.
    if !imported.steps.is_empty() {
        out.push_str("# Run once before loading:\n");
        for step in &imported.steps {
            out.push_str(&format!("#   {step}\n"));
        }
        out.push_str("#\n");
    }
    let notes = imported.notes.iter();
    let (warnings, others): (Vec<_>, Vec<_>) = notes.partition(|note| note.verdict.is_problem());
    // Quoted input may contain a line break, which would end the comment.
    let comment =
        |note: &import::Note| format!("#   {}\n", note.to_string().replace(['\n', '\r'], " "));
    if !warnings.is_empty() {
        out.push_str("# Warnings:\n");
        out.extend(warnings.into_iter().map(comment));
        out.push_str("#\n");
    }
    out.push_str("# How each line was converted:\n");
    out.extend(others.into_iter().map(comment));
    out
}

fn as_json(imported: &ImportResult, text: &str) -> Value {
    let note = |note: &import::Note| {
        json!({
            "file": note.at.file,
            "line": note.at.line,
            "what": note.what,
            "verdict": note.verdict.label(),
            "text": note.verdict.text(),
        })
    };
    json!({
        "configuration": text,
        "notes": imported.notes.iter().map(note).collect::<Vec<_>>(),
        "steps": imported.steps,
    })
}
