//! Writes the CIB schema files under the names that other programs expect.

use std::path::{Path, PathBuf};

use crate::cib::schema;

/// The default schema directory.
pub const DEFAULT_DIR: &str = "/usr/share/pacemaker";

/// A file that could not be written.
#[derive(Debug, thiserror::Error)]
#[error("failed to write {}: {cause}", path.display())]
pub struct SchemaWriteError {
    path: PathBuf,
    cause: std::io::Error,
}

/// Writes one file per schema into `dir`, creating it if needed. Returns the number of files.
pub fn write(dir: &Path) -> Result<usize, SchemaWriteError> {
    let named = |path: &Path| {
        let path = path.to_owned();
        move |cause| SchemaWriteError { path, cause }
    };
    std::fs::create_dir_all(dir).map_err(named(dir))?;
    let mut written = 0;
    for name in schema::names().chain(["pacemaker-next".to_owned()]) {
        let Some(text) = schema::rng(&name) else {
            continue;
        };
        let path = dir.join(format!("{name}.rng"));
        std::fs::write(&path, text).map_err(named(&path))?;
        written += 1;
    }
    Ok(written)
}
