//! Shadow CIBs: files that are edited instead of the live CIB, then committed or discarded. A second file holds
//! the configuration from which a shadow was copied, so that a commit can tell its edits from the changes of others.

use std::{
    ffi::OsStr,
    fs,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use crate::{
    access::{Access, shadow_file, store_atomically as store_file},
    cib::{Cib, Command, Op, SCHEMA, Target, upgrade},
    failure::{Failure, errno_message},
    terms::CrmExit,
    xml::{Element, Limits, write},
};

/// Validates a shadow CIB name.
pub fn validate_name(name: &str) -> Result<(), Failure> {
    if name.is_empty() || name.contains('/') {
        return Err(Failure::usage(format!(
            "{name:?} is not a valid shadow CIB name"
        )));
    }
    Ok(())
}

/// Reads the shadow CIB with this name.
pub fn read(name: &OsStr) -> Result<Cib, Failure> {
    let file = shadow_file(name);
    let shown = name.to_string_lossy();
    let bytes = fs::read(&file).map_err(|error| {
        let exit = match error.kind() {
            std::io::ErrorKind::NotFound => CrmExit::NO_SUCH,
            _ => Failure::from(std::io::Error::from(error.kind())).exit,
        };
        let text = errno_message(error.raw_os_error().unwrap_or_default());
        Failure::new(
            exit,
            format!("Could not access shadow instance '{shown}': {text}"),
        )
        .with_hint(format!("expected it in the file {}", file.display()))
    })?;
    Cib::parse(&bytes, &Limits::CIB)
        .map_err(|error| Failure::new(CrmExit::DATA, format!("{}: {error}", file.display())))
}

/// Reads the active CIB.
pub fn active_cib(access: &mut dyn Access) -> Result<Cib, Failure> {
    access.cib().map_err(|failure| Failure {
        message: format!("Could not connect to CIB: {}", failure.message),
        ..failure
    })
}

/// Fails if the shadow CIB exists, unless `force` is set.
fn ensure_absent(name: &str, force: bool) -> Result<(), Failure> {
    if force || !shadow_file(OsStr::new(name)).exists() {
        return Ok(());
    }
    Err(Failure::new(
        CrmExit::CANNOT_CREATE,
        format!(
            "A shadow instance '{name}' already exists.\nTo prevent accidental destruction of the \
             shadow file, the --force flag is required in order to proceed."
        ),
    ))
}

fn store(name: &str, root: &Element) -> Result<(), Failure> {
    let file = shadow_file(OsStr::new(name));
    if let Some(dir) = file.parent().filter(|dir| !dir.exists()) {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o750)
            .create(dir)?;
    }
    store_file(&file, &write::pretty(root))
}

/// Creates a shadow copy of the active CIB, and returns it. Overwriting an existing one requires `force`.
pub fn create(access: &mut dyn Access, name: &str, force: bool) -> Result<Cib, Failure> {
    ensure_absent(name, force)?;
    reset_to_active(access, name)
}

/// Resets a shadow CIB to the active CIB, and returns that. It stores no base, because `crm_shadow` writes only the files
/// that Pacemaker's does.
pub fn reset_to_active(access: &mut dyn Access, name: &str) -> Result<Cib, Failure> {
    let cib = active_cib(access)?;
    replace(name, cib.root())?;
    Ok(cib)
}

/// Gives a shadow CIB new content, to which its base no longer applies.
pub fn replace(name: &str, root: &Element) -> Result<(), Failure> {
    remove_if_present(&base_file(name))?;
    store(name, root)
}

fn base_file(name: &str) -> PathBuf {
    shadow_file(OsStr::new(name)).with_file_name(format!("shadow-base.{name}"))
}

/// Records the CIB against which later edits of a shadow CIB are measured.
pub fn store_base(name: &str, root: &Element) -> Result<(), Failure> {
    let mut base = root.clone();
    *base.child_or_new("status") = Element::new("status");
    store_file(&base_file(name), &write::pretty(&base))
}

/// Returns the CIB from which a shadow CIB was copied, or that it had when it was last committed.
pub fn read_base(name: &str) -> Result<Option<Cib>, Failure> {
    let file = base_file(name);
    let failed =
        |exit, why: String| Failure::new(exit, format!("failed to read {}: {why}", file.display()));
    match fs::read(&file) {
        Ok(bytes) => Cib::parse(&bytes, &Limits::CIB)
            .map(Some)
            .map_err(|error| failed(CrmExit::DATA, error.to_string())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => {
            let failure = Failure::from(error);
            Err(failed(failure.exit, failure.message))
        }
    }
}

/// Returns the configuration of a shadow CIB or its base, in a schema that fits the CIB `active`.
pub fn configuration_for(name: &str, root: &Element, active: &Element) -> Result<Element, Failure> {
    // The configuration section alone carries no schema version.
    let root = match upgrade::schema_of(root) == upgrade::schema_of(active) {
        true => root.clone(),
        false => upgrade::latest(root).map_err(|violation| {
            let text = format!("the shadow copy {name} can't be committed: {violation}");
            Failure::new(CrmExit::CONFIG, text)
        })?,
    };
    root.child("configuration").cloned().ok_or_else(|| {
        Failure::new(
            CrmExit::DATA,
            format!("the shadow copy {name} has no configuration"),
        )
    })
}

/// Creates an empty shadow CIB for a schema. Returns the schema used.
pub fn create_empty(name: &str, schema: Option<&str>, force: bool) -> Result<String, Failure> {
    ensure_absent(name, force)?;
    let schema = schema.unwrap_or(SCHEMA);
    let mut root = Cib::empty().into_root();
    root.set("validate-with", schema);
    replace(name, &root)?;
    Ok(schema.to_owned())
}

/// Replaces the cluster's configuration with that of a shadow CIB, as `crm_shadow` does. If `all` is set, replaces the
/// whole document.
pub fn overwrite_active(access: &mut dyn Access, name: &str, all: bool) -> Result<(), Failure> {
    let root = read(OsStr::new(name))?.into_root();
    let now = active_cib(access)?.into_root();
    let (target, input) = if all {
        (Target::Whole, root.clone())
    } else {
        let configuration = configuration_for(name, &root, &now)?;
        (Target::Section("configuration".to_owned()), configuration)
    };
    let mut command = Command::new(Op::Replace, target, Some(input));
    command.origin.client = "crm_shadow".to_owned();
    access.write(command).map_err(|failure| {
        let message = format!("Could not commit shadow instance '{name}' to the CIB: {failure}");
        Failure { message, ..failure }
    })?;
    if base_file(name).exists() {
        // The commit has happened. With an outdated base, the next merge only repeats it.
        let _ = store_base(name, &root);
    }
    Ok(())
}

/// Deletes a shadow CIB.
pub fn delete(name: &str) -> Result<(), Failure> {
    remove_if_present(&shadow_file(OsStr::new(name)))?;
    remove_if_present(&base_file(name))
}

fn remove_if_present(file: &Path) -> Result<(), Failure> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            let failure = Failure::from(error);
            let message = format!("failed to remove {}: {failure}", file.display());
            Err(Failure::new(failure.exit, message))
        }
        _ => Ok(()),
    }
}
