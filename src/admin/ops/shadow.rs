//! Shadow CIBs: files that are edited instead of the live CIB, then committed or discarded.

use std::{ffi::OsStr, fs, os::unix::fs::DirBuilderExt};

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

/// Creates a shadow copy of the active CIB. Overwriting an existing one requires `force`.
pub fn create(access: &mut dyn Access, name: &str, force: bool) -> Result<(), Failure> {
    ensure_absent(name, force)?;
    reset_to_active(access, name)
}

/// Resets a shadow CIB to the active CIB.
pub fn reset_to_active(access: &mut dyn Access, name: &str) -> Result<(), Failure> {
    let cib = active_cib(access)?;
    store(name, cib.root())
}

/// Creates an empty shadow CIB for a schema. Returns the schema used.
pub fn create_empty(name: &str, schema: Option<&str>, force: bool) -> Result<String, Failure> {
    ensure_absent(name, force)?;
    let schema = schema.unwrap_or(SCHEMA);
    let mut root = Cib::empty().into_root();
    root.set("validate-with", schema);
    store(name, &root)?;
    Ok(schema.to_owned())
}

/// Commits a shadow CIB's configuration to the cluster. If `all` is set, commits the whole
/// document.
pub fn commit(access: &mut dyn Access, name: &str, all: bool) -> Result<(), Failure> {
    let mut root = read(OsStr::new(name))?.into_root();
    let now = active_cib(access)?.into_root();
    // The configuration section alone carries no schema version, so upgrade a shadow CIB with an
    // older schema before committing it.
    if !all && upgrade::schema_of(&root) != upgrade::schema_of(&now) {
        root = upgrade::latest(&root).map_err(|violation| {
            Failure::new(
                CrmExit::CONFIG,
                format!("the shadow copy {name} can't be committed: {violation}"),
            )
        })?;
    }
    let (target, input) = if all {
        (Target::Whole, root)
    } else {
        let configuration = root.child("configuration").cloned().ok_or_else(|| {
            Failure::new(
                CrmExit::DATA,
                format!("the shadow copy {name} has no configuration"),
            )
        })?;
        (Target::Section("configuration".to_owned()), configuration)
    };
    let mut command = Command::new(Op::Replace, target, Some(input));
    command.origin.client = "crm_shadow".to_owned();
    access.write(command).map(|_| ()).map_err(|failure| {
        let message = format!("Could not commit shadow instance '{name}' to the CIB: {failure}");
        Failure { message, ..failure }
    })
}

/// Deletes a shadow CIB.
pub fn delete(name: &str) -> Result<(), Failure> {
    let file = shadow_file(OsStr::new(name));
    match fs::remove_file(&file) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            let failure = Failure::from(error);
            let message = format!("failed to remove {}: {failure}", file.display());
            Err(Failure::new(failure.exit, message))
        }
        _ => Ok(()),
    }
}
