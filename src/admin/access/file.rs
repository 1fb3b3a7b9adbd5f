//! A CIB file in the place of the cluster.

use std::{
    fs,
    io::{Read, Write},
    os::unix::fs::{FileTypeExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use uuid::Uuid;

use super::Access;
use crate::{
    cib::{self, Cib, Command},
    clock, decode,
    failure::Failure,
    rpc::{AdminRequest, AdminResponse},
    terms::{CrmExit, FEATURE_SET, text},
    xml::{Element, Limits, write},
};

/// A CIB in a file.
#[derive(Debug)]
pub struct FileAccess {
    path: PathBuf,
    user: String,
    cached: Option<Cib>,
}

impl FileAccess {
    /// Creates access to the CIB file at `path`. The file need not exist until it is read.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        FileAccess {
            path: path.into(),
            user: String::new(),
            cached: None,
        }
    }

    /// Acts as `user`, subject to the ACLs in the file.
    #[must_use]
    pub fn on_behalf_of(mut self, user: String) -> Self {
        self.user = user;
        self
    }

    fn is_pipe(&self) -> bool {
        self.path.as_os_str() == "-"
            || fs::metadata(&self.path)
                .is_ok_and(|data| data.file_type().is_fifo() || data.file_type().is_char_device())
    }

    /// Returns the document without ACL filtering.
    fn document(&mut self) -> Result<Cib, Failure> {
        if let Some(cib) = &self.cached {
            return Ok(cib.clone());
        }
        let display_path = self.path.display();
        let read = if self.path.as_os_str() == "-" {
            let mut bytes = Vec::new();
            let limit = Limits::CIB.bytes as u64 + 1;
            let input = std::io::stdin().lock().take(limit).read_to_end(&mut bytes);
            input.map(|_| bytes)
        } else {
            decode::read_file(&self.path, Limits::CIB.bytes)
        };
        let bytes = read.map_err(|error| {
            // Like Pacemaker's tools, use the same exit code for a missing file as for a cluster
            // that cannot be found.
            let exit = match error.kind() {
                std::io::ErrorKind::NotFound => CrmExit::NO_SUCH,
                _ => Failure::from(std::io::Error::from(error.kind())).exit,
            };
            Failure::new(
                exit,
                format!("failed to read the CIB file {display_path}: {error}"),
            )
        })?;
        let mut root = Cib::parse(&bytes, &Limits::CIB)
            .map_err(|error| Failure::new(CrmExit::DATA, format!("{display_path}: {error}")))?
            .into_root();
        // Like Pacemaker, treat a missing status section as empty. The schema requires the section,
        // so without it every write would be rejected.
        if root.is("cib") && root.child("status").is_none() {
            root.push(Element::new("status"));
        }
        let cib = Cib::new(root);
        self.cached = Some(cib.clone());
        Ok(cib)
    }
}

impl Access for FileAccess {
    fn cib(&mut self) -> Result<Cib, Failure> {
        let cib = self.document()?;
        if self.user.is_empty() {
            return Ok(cib);
        }
        let mut query = Command::new(cib::Op::Query, cib::Target::Whole, None);
        query.origin.user.clone_from(&self.user);
        let visible = cib::query(&cib, &query)?;
        Ok(visible.map_or(cib, Cib::new))
    }

    fn write(&mut self, mut command: Command) -> Result<Option<Element>, Failure> {
        let cib = self.document()?;
        if command.origin.user.is_empty() {
            command.origin.user.clone_from(&self.user);
        }
        if self.is_pipe() {
            return Err(Failure::new(
                CrmExit::CANNOT_CREATE,
                "cannot modify a CIB read from a pipe",
            ));
        }
        let time_s = clock::wall_s();
        // Pacemaker quirk: in a CIB file, replacing a section with identical content still
        // increments `num_updates`. Do the same, because clients compare the version numbers.
        let is_section = matches!(command.target, cib::Target::Section(_));
        let counts_as_update =
            is_section && command.op == cib::Op::Replace && !command.flags.dry_run;
        let command = command.at(time_s);
        let mut applied = cib::apply_to_file(&cib, &command);
        // Pacemaker does not check the XPath of an ACL. A cluster does when the file is pushed.
        if matches!(&applied.answer, Err(cib::Error::Schema(all)) if all.iter().all(|it| it.element == "acl_permission"))
        {
            applied =
                cib::apply_with_strictness(&cib, &command, cib::schema::SchemaStrictness::Common);
        }
        let response = applied.answer?;
        let next = if applied.patch.is_some() {
            crate::xml::extent::check_change(cib.root(), applied.cib.root())
                .map_err(|why| Failure::new(CrmExit::CONFIG, why))?;
            applied.cib
        } else if counts_as_update {
            let mut root = cib.into_root();
            let mut version = cib::Version::from_element(&root);
            version.num_updates = version.num_updates.saturating_add(1);
            version.write_to(&mut root);
            Cib::new(root)
        } else {
            return Ok(response);
        };
        store_in_place(&self.path, &write::pretty(next.root()))?;
        self.cached = Some(next);
        Ok(response)
    }

    fn ask(&mut self, _: AdminRequest) -> Result<AdminResponse, Failure> {
        Err(Failure::new(
            CrmExit::DISCONNECTED,
            "this operation requires a running cluster, not a CIB file",
        )
        .with_hint("unset CIB_file and run the command on a cluster node"))
    }

    fn live(&self) -> bool {
        false
    }

    fn doubt(&self) -> Option<String> {
        let feature_set = self.cached.as_ref()?.root().get("crm_feature_set")?;
        text::compare_versions(feature_set, FEATURE_SET).is_gt().then(|| {
            format!(
                "{} has feature set {feature_set}, newer than our {FEATURE_SET}: nodes and resources are not read from it; upgrade \
                 this machine first",
                self.path.display()
            )
        })
    }
}

/// Overwrites a file without changing its inode. pcs needs this: it passes the name of a file that
/// it holds open, and reads the result through the open descriptor. The new content is first
/// written to a sibling file, so a complete copy always exists.
pub(super) fn store_in_place(path: &Path, text: &str) -> Result<(), Failure> {
    let Ok(mut file) = fs::OpenOptions::new().write(true).open(path) else {
        return store_atomically(path, text);
    };
    let sibling = unique_sibling_path(path);
    store_atomically(&sibling, text)?;
    let written = file
        .write_all(text.as_bytes())
        .and_then(|()| file.set_len(text.len() as u64))
        .and_then(|()| file.sync_all());
    match written {
        // Ignore a failure to remove the sibling file. A leftover file is harmless, because only
        // this user can read it.
        Ok(()) => drop(fs::remove_file(&sibling)),
        Err(error) => {
            return Err(Failure::new(
                Failure::from(std::io::Error::from(error.kind())).exit,
                format!("failed to write {}: {error}", path.display()),
            )
            .with_hint(format!("the new content is in {}", sibling.display())));
        }
    }
    Ok(())
}

fn parent_dir(path: &Path) -> &Path {
    let dir = path.parent().filter(|dir| *dir != Path::new(""));
    dir.unwrap_or(Path::new("."))
}

/// Returns a unique path in the same directory.
fn unique_sibling_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!(".{name}.{}", Uuid::new_v4()))
}

/// Replaces a file atomically and durably: readers see the complete old or new content, and the new
/// content survives a power loss.
#[doc(hidden)]
pub fn store_atomically(path: &Path, text: &str) -> Result<(), Failure> {
    let failed = |error: std::io::Error| {
        let failure = Failure::from(error);
        Failure::new(
            failure.exit,
            format!("failed to write {}: {failure}", path.display()),
        )
    };
    let mode = fs::metadata(path).map_or(0o600, |data| data.permissions().mode() & 0o777);
    let sibling = unique_sibling_path(path);
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&sibling)
        .map_err(failed)?;
    let written = file
        .write_all(text.as_bytes())
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&sibling, path))
        .and_then(|()| match fs::File::open(parent_dir(path)) {
            Ok(dir) => dir.sync_all(),
            // The directory may be writable but not readable, in which case it cannot be synced.
            Err(_) => Ok(()),
        });
    written.map_err(|error| {
        // Remove the partially written file.
        let _ = fs::remove_file(&sibling);
        failed(error)
    })
}
