//! Shadow CIBs: `crm cib new`, `use`, `commit` and related commands. Edits to a shadow CIB do not
//! affect the cluster until the shadow CIB is committed.

use std::{ffi::OsStr, fs, path::Path};

use super::commit::accept_conflicts;
use crate::{
    access::{self, open_cluster, open_without_shadow},
    args::CommitArgs,
    change::rebase,
    cib::{
        Cib, SCHEMA,
        edit::{ConfigEdit, configuration_of},
    },
    decode,
    failure::Failure,
    language::Document,
    ops::{
        load::{InputFormat, LoadInput, LoadMode, load},
        shadow::{self, validate_name},
        transition_archive,
    },
    rpc::Paths,
    scheduler_inputs,
    shell::Shell,
    show::changes::masked_diff,
    terms::CrmExit,
    xml::{Element, Limits, write},
};
use systole_admin::masking::masker_for;

/// crmsh's name for the live CIB.
const LIVE_CIB_NAME: &str = "live";

/// Creates a shadow CIB, empty or copied from the live CIB, and switches to it.
pub(crate) fn create_shadow(
    shell: &mut Shell,
    name: &str,
    words: &[String],
) -> Result<(), Failure> {
    let mut empty = false;
    for word in words {
        match word.as_str() {
            "empty" => empty = true,
            "force" | "withstatus" => {}
            other => {
                return Err(Failure::usage(format!("unexpected argument {other:?}"))
                    .with_hint("crm cib new NAME [empty] [force]"));
            }
        }
    }
    let force = shell.force || words.iter().any(|word| word == "force");
    validate_name(name)?;
    if empty {
        shadow::create_empty(name, None, force)?;
    } else {
        let copy = shadow::create(&mut *open_without_shadow(), name, force)?;
        shadow::store_base(name, copy.root())?;
    }
    activate_shadow(shell, name)?;
    shell.print_line(&format!("{name}: shadow CIB created"))
}

/// Switches to a shadow CIB or back to the live CIB.
pub(crate) fn switch_cib(shell: &mut Shell, name: Option<&str>) -> Result<(), Failure> {
    let name = name.unwrap_or(LIVE_CIB_NAME);
    if name != LIVE_CIB_NAME && !access::shadow_file(OsStr::new(name)).exists() {
        return Err(unknown_shadow_error(name));
    }
    if !shell.deferred {
        return Err(
            Failure::usage("this setting only lasts for an interactive session").with_hint(
                format!(
                    "start `crm` and enter `cib use {name}`; for a single command, run \
                     `CIB_shadow={name} crm ...`"
                ),
            ),
        );
    }
    if name != LIVE_CIB_NAME {
        return activate_shadow(shell, name);
    }
    reject_uncommitted_changes(shell)?;
    shell.access = access::open_without_shadow();
    shell.copy = None;
    Ok(())
}

/// Switches an interactive or batch session to the shadow CIB.
fn activate_shadow(shell: &mut Shell, name: &str) -> Result<(), Failure> {
    if shell.deferred {
        reject_uncommitted_changes(shell)?;
        shell.access = open_cluster(access::shadow_file(OsStr::new(name)).to_str());
        shell.copy = Some(name.to_owned());
    }
    Ok(())
}

/// Rejects switching while there are uncommitted changes, which belong to the current CIB.
fn reject_uncommitted_changes(shell: &mut Shell) -> Result<(), Failure> {
    if shell
        .session
        .as_ref()
        .is_some_and(|session| session.is_changed())
    {
        return Err(
            Failure::new(CrmExit::EXISTS, "there are uncommitted changes")
                .with_hint("run configure commit, or configure refresh to discard them"),
        );
    }
    shell.session = None;
    Ok(())
}

fn unknown_shadow_error(name: &str) -> Failure {
    Failure::new(CrmExit::NO_SUCH, format!("there is no shadow CIB {name:?}"))
        .with_hint("crm cib list lists them; crm cib new NAME creates one")
}

/// Returns the named shadow CIB, or else the active one.
fn named_or_active_shadow(shell: &Shell, name: Option<&str>) -> Result<String, Failure> {
    let active = || access::active_shadow().map(|name| name.to_string_lossy().into_owned());
    name.map(str::to_owned)
        .or_else(|| shell.copy.clone())
        .or_else(active)
        .ok_or_else(|| {
            Failure::usage("no shadow CIB specified").with_hint("crm cib list lists them")
        })
}

/// Commits the edits of a shadow CIB to the cluster, like those of a session.
pub(crate) fn commit(
    shell: &mut Shell,
    name: Option<&str>,
    options: &CommitArgs,
) -> Result<(), Failure> {
    let name = named_or_active_shadow(shell, name)?;
    if !access::shadow_file(OsStr::new(&name)).exists() {
        return Err(unknown_shadow_error(&name));
    }
    validate_name(&name)?;
    let copy = shadow::read(OsStr::new(&name))?.into_root();
    let mut cluster = open_without_shadow();
    cluster.comment_on(shell.comment.as_deref().unwrap_or_default());
    let (access, session) = (
        std::mem::replace(&mut shell.access, cluster),
        shell.session.take(),
    );
    let result = stage_shadow(shell, &name, &copy, options)
        .and_then(|()| super::commit::commit(shell, options, false));
    (shell.access, shell.session) = (access, session);
    shell.reload_unless_changed();
    if options.dry_run {
        return result;
    }
    result?;
    // A change that is rolled back must still count as an edit for the next commit.
    if options.confirm_within.is_none()
        && let Err(failure) = shadow::store_base(&name, &copy)
    {
        shell.warn(&format!(
            "{failure}; run `crm cib reset {name}` before you edit it further"
        ));
    }
    match options.json {
        true => Ok(()),
        false => shell.print_line(&format!("{name}: committed to the cluster")),
    }
}

/// Makes the edits of the shadow CIB `copy` the session's pending changes.
fn stage_shadow(
    shell: &mut Shell,
    name: &str,
    copy: &Element,
    options: &CommitArgs,
) -> Result<(), Failure> {
    let current = shell.session()?.base.root().clone();
    access::require_quorum(&mut *shell.access)?;
    let result = shadow::configuration_for(name, copy, &current)?;
    let Some(base) = shadow::read_base(name)? else {
        return stage_replacement(shell, name, &result, options);
    };
    let base = shadow::configuration_for(name, base.root(), &current)?;
    if base == result && result != configuration_of(&current) {
        shell.warn(&format!(
            "{name} has no edits since it was copied or last committed"
        ));
    }
    let (merged, conflicts) = rebase(&ConfigEdit { base, result }, &current);
    let hint = format!(
        "to overwrite the other change, run crm with --force; crm cib reset {name} discards the edits"
    );
    accept_conflicts(shell, &conflicts, options, false).map_err(|it| it.with_hint(hint))?;
    shell.session()?.document = Document::new(configuration_of(&merged));
    Ok(())
}

/// Stages a shadow CIB that has no base. Its edits cannot be told from what others have changed, so it replaces the
/// configuration as a file does, and needs consent unless the cluster has no resources.
fn stage_replacement(
    shell: &mut Shell,
    name: &str,
    configuration: &Element,
    options: &CommitArgs,
) -> Result<(), Failure> {
    let resources = shell.session()?.base.section("resources");
    if resources.is_some_and(Element::has_children) {
        let conflict = format!(
            "{name} is not known to be a copy of this cluster, so it replaces the whole configuration"
        );
        accept_conflicts(shell, &[conflict], options, false).map_err(|it| {
            it.with_hint("review it with --dry-run; if that is intended, run crm with --force")
        })?;
    }
    let text = LoadInput {
        name,
        source: &write::pretty(configuration),
        language: InputFormat::Xml,
    };
    let live = shell.access.live();
    for note in load(shell.session()?, &text, LoadMode::Replace, live)? {
        shell.warn(&note);
    }
    Ok(())
}

/// Resets a shadow CIB to the live CIB.
pub(crate) fn reset(shell: &mut Shell, name: Option<&str>) -> Result<(), Failure> {
    let name = named_or_active_shadow(shell, name)?;
    validate_name(&name)?;
    let copy = shadow::reset_to_active(&mut *open_without_shadow(), &name)?;
    shadow::store_base(&name, copy.root())?;
    shell.print_line(&format!("{name}: reset to the live CIB"))
}

/// Deletes shadow CIBs.
pub(crate) fn delete(shell: &mut Shell, names: &[String]) -> Result<(), Failure> {
    for name in names {
        if shell.copy.as_deref() == Some(name) {
            return Err(Failure::new(
                CrmExit::UNSAFE,
                format!("cannot delete shadow CIB {name}: it is in use"),
            )
            .with_hint("switch to the live CIB first: cib use live"));
        }
        if !access::shadow_file(OsStr::new(name)).exists() {
            return Err(unknown_shadow_error(name));
        }
        validate_name(name)?;
        shadow::delete(name)?;
    }
    Ok(())
}

/// Lists the shadow CIBs, marking the active one with an asterisk.
pub(crate) fn list(shell: &mut Shell) -> Result<(), Failure> {
    let sample_path = access::shadow_file(OsStr::new("x"));
    let dir = sample_path.parent().unwrap_or(Path::new("."));
    let mut names: Vec<String> = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| {
            Some(
                entry
                    .file_name()
                    .to_str()?
                    .strip_prefix("shadow.")?
                    .to_owned(),
            )
        })
        .collect();
    names.sort();
    let line = |name: &String| match shell.copy.as_deref() == Some(name) {
        true => format!("{name} *"),
        false => name.clone(),
    };
    let lines: Vec<String> = names.iter().map(line).collect();
    match lines.is_empty() {
        true => Ok(()),
        false => shell.print_line(&lines.join("\n")),
    }
}

/// Shows the difference between the live CIB and the active shadow CIB.
pub(crate) fn diff(shell: &mut Shell, xml: bool) -> Result<(), Failure> {
    let name = named_or_active_shadow(shell, None)?;
    let file = access::shadow_file(OsStr::new(&name));
    let copy = read(&file)?;
    let mut cluster = open_without_shadow();
    let live = cluster.cib()?;
    access::require_quorum(&mut *cluster)?;
    let empty = Element::new("configuration");
    let (old, new) = (
        live.configuration().unwrap_or(&empty),
        copy.configuration().unwrap_or(&empty),
    );
    if xml && old != new {
        return super::cib::print_patch(shell, old.clone(), new.clone());
    }
    shell.print_line(&masked_diff(&masker_for(live.root()), old, new))
}

fn read(file: &Path) -> Result<Cib, Failure> {
    let failed = |text: String| {
        Failure::new(
            CrmExit::NO_INPUT,
            format!("failed to read {}: {text}", file.display()),
        )
    };
    let mut text =
        decode::read_file(file, Limits::STORED.bytes).map_err(|error| failed(error.to_string()))?;
    if file.extension().is_some_and(|end| end == "bz2") {
        text = scheduler_inputs::unpack(&text).map_err(|error| failed(error.to_string()))?;
    }
    Cib::parse(&text, &Limits::STORED).map_err(|error| failed(error.to_string()))
}

/// Creates a shadow CIB from a saved scheduler input or any CIB file.
pub(crate) fn import(shell: &mut Shell, input: &str, name: Option<&str>) -> Result<(), Failure> {
    let saved_name = scheduler_inputs::InputName::parse(input).filter(|_| !input.contains('/'));
    let file = match saved_name {
        Some(number) => scheduler_inputs::file(&Paths::from_env().data, number),
        None => input.into(),
    };
    // `host2:7` refers to a transition saved on another node.
    let other = input
        .split_once(':')
        .filter(|_| !input.contains('/') && !file.exists());
    let other =
        other.and_then(|(node, number)| Some((node, scheduler_inputs::InputName::parse(number)?)));
    let cib = match other {
        Some((node, name)) => {
            Cib::new(transition_archive::fetch(&mut *access::daemon(), node, name)?.cib)
        }
        None => read(&file)?,
    };
    let default_name = saved_name.map_or_else(
        || {
            let stem = Path::new(input).file_stem().unwrap_or_default();
            stem.to_string_lossy().into_owned()
        },
        |number| number.to_string(),
    );
    let name = name.unwrap_or(&default_name);
    if name.is_empty() || name.contains('/') || name == LIVE_CIB_NAME {
        return Err(Failure::usage(format!(
            "{name:?} is not a valid name for a shadow CIB"
        )));
    }
    let copy = access::shadow_file(OsStr::new(name));
    if copy.exists() && !shell.force {
        return Err(Failure::new(
            CrmExit::EXISTS,
            format!("shadow CIB {name:?} already exists"),
        )
        .with_hint("use crm -F to replace it, or choose another name: crm cib import INPUT NAME"));
    }
    let mut root = cib.into_root();
    // Drop the saved evaluation time, so that the copy behaves like any other configuration.
    root.unset("execution-date");
    if !root.has("validate-with") {
        root.set("validate-with", SCHEMA);
    }
    shadow::replace(name, &root)?;
    activate_shadow(shell, name)?;
    shell.print_line(&format!(
        "{name}: shadow CIB created from {}",
        file.display()
    ))
}
