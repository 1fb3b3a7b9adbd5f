//! CIB secrets: the parameter value `lrm://` refers to a root-only file with a digest file next to
//! it (rules/cluster §14.4).

use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::files;
use crate::xml::digest;

/// A secret is missing or corrupt.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Unable to load CIB secrets")]
pub struct SecretError {
    /// Parameter name.
    pub param: String,
}

/// Placeholder stored in the CIB instead of the value.
pub const REFERENCE: &str = "lrm://";

/// A secret parameter value, stored outside the CIB.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    /// Resource ID.
    pub rsc: String,
    /// Parameter name.
    pub param: String,
    /// The value.
    pub value: String,
    /// Time when the secret was set cluster-wide, in milliseconds since 1970; `None` if it was
    /// created manually.
    pub since_ms: Option<i64>,
}

impl std::fmt::Debug for Secret {
    /// Omits the value, since the output may be logged.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secret({} of {})", self.param, self.rsc)
    }
}

impl Secret {
    /// Reads the local secret, if it matches its digest.
    pub fn read(secrets: &Path, rsc: &str, param: &str) -> Option<Self> {
        let (value, digest) = read_verified(secrets, rsc, param)?;
        let time =
            std::fs::read_to_string(companion_path(secrets, rsc, param, TIMESTAMP_EXTENSION))
                .unwrap_or_default();
        let mut words = time.split_whitespace();
        let since_ms = words.next().and_then(|text| text.parse().ok());
        // The timestamp file also records the digest of the value. If that digest differs, the
        // value has since been overwritten and the timestamp is stale.
        let same = words.next() == Some(digest.as_str());
        Some(Secret {
            rsc: rsc.to_owned(),
            param: param.to_owned(),
            since_ms: since_ms.filter(|_| same),
            value,
        })
    }

    /// Stores the secret locally, readable only by root. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the names are not valid file names.
    pub fn write(&self, secrets: &Path) -> io::Result<()> {
        if !is_safe_name(&self.rsc) || !is_safe_name(&self.param) {
            let reason = format!(
                "{:?} or {:?} is not a valid file name",
                self.rsc, self.param
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        let dir = secrets.join(&self.rsc);
        let mut builder = std::fs::DirBuilder::new();
        builder.recursive(true).mode(0o700).create(&dir)?;
        let digest = digest::bytes(self.value.as_bytes());
        // Between the two writes, readers reject the new value because it does not match the old
        // digest.
        files::replace(&dir.join(&self.param), self.value.as_bytes())?;
        let signature = companion_path(secrets, &self.rsc, &self.param, DIGEST_EXTENSION);
        files::replace(&signature, format!("{digest}\n").as_bytes())?;
        let time = companion_path(secrets, &self.rsc, &self.param, TIMESTAMP_EXTENSION);
        match self.since_ms {
            Some(since_ms) => files::replace(&time, format!("{since_ms} {digest}\n").as_bytes()),
            None => remove_if_exists(&time),
        }
    }
}

/// Returns the time at which the local value was set, in milliseconds since 1970. For a manually
/// created secret, this is the file's modification time.
pub fn since_ms(secrets: &Path, rsc: &str, param: &str) -> Option<i64> {
    let secret = Secret::read(secrets, rsc, param)?;
    secret.since_ms.or_else(|| {
        let changed = std::fs::metadata(secrets.join(rsc).join(param)).ok()?;
        let since = changed
            .modified()
            .ok()?
            .duration_since(std::time::UNIX_EPOCH);
        i64::try_from(since.ok()?.as_millis()).ok()
    })
}

/// Returns the resource and parameter of each secret that the cluster stored before `until_ms`.
/// Manually created ones are left out. Blocks on the disk.
pub fn stored_before(secrets: &Path, until_ms: i64) -> Vec<(String, String)> {
    let names_in = |dir: &Path| -> Vec<String> {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        entries
            .filter_map(|it| it.file_name().into_string().ok())
            .collect()
    };
    let mut all = Vec::new();
    for rsc in names_in(secrets) {
        for param in names_in(&secrets.join(&rsc)) {
            let since_ms = Secret::read(secrets, &rsc, &param).and_then(|it| it.since_ms);
            all.extend(
                since_ms
                    .filter(|it| *it < until_ms)
                    .map(|_| (rsc.clone(), param)),
            );
        }
    }
    all
}

/// Deletes a secret and its companion files.
///
/// # Errors
/// Fails on an I/O error.
pub fn remove(secrets: &Path, rsc: &str, param: &str) -> io::Result<()> {
    if !is_safe_name(rsc) || !is_safe_name(param) {
        return Ok(());
    }
    remove_if_exists(&secrets.join(rsc).join(param))?;
    remove_if_exists(&companion_path(secrets, rsc, param, DIGEST_EXTENSION))?;
    remove_if_exists(&companion_path(secrets, rsc, param, TIMESTAMP_EXTENSION))
}

/// Extensions of a secret's companion files: its digest and its timestamp.
const DIGEST_EXTENSION: &str = "sign";
const TIMESTAMP_EXTENSION: &str = "time";

fn companion_path(secrets: &Path, rsc: &str, param: &str, extension: &str) -> PathBuf {
    secrets.join(rsc).join(format!("{param}.{extension}"))
}

fn remove_if_exists(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
        _ => Ok(()),
    }
}

fn is_safe_name(name: &str) -> bool {
    !name.is_empty() && !name.contains('/') && !name.starts_with('.')
}

/// Replaces secret references with their values.
pub fn resolve(
    secrets: &Path,
    rsc: &str,
    params: &mut [(String, String)],
) -> Result<(), SecretError> {
    for (name, value) in params.iter_mut().filter(|(_, value)| value == REFERENCE) {
        let (secret, _) = read_verified(secrets, rsc, name).ok_or_else(|| SecretError {
            param: name.clone(),
        })?;
        *value = secret;
    }
    Ok(())
}

/// Removes secret references, so that a stop can proceed without them.
pub fn remove_references(params: &mut Vec<(String, String)>) {
    params.retain(|(_, value)| value != REFERENCE);
}

/// Returns the verified value and the digest of the whole file. Trailing newlines, which editors
/// add, are removed from the value.
fn read_verified(secrets: &Path, rsc: &str, param: &str) -> Option<(String, String)> {
    if !is_safe_name(rsc) || !is_safe_name(param) {
        return None;
    }
    let file = secrets.join(rsc).join(param);
    let content = std::fs::read(&file).ok()?;
    let signature =
        std::fs::read_to_string(companion_path(secrets, rsc, param, DIGEST_EXTENSION)).ok()?;
    let digest = digest::bytes(&content);
    let value = String::from_utf8_lossy(&content)
        .trim_end_matches('\n')
        .to_owned();
    // Pacemaker's `cibsecret` signs the value without the newline that it writes.
    let signature = signature.split_whitespace().next()?;
    (signature == digest || signature == digest::bytes(value.as_bytes())).then_some((value, digest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_files_of_cibsecret() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("db")).unwrap();
        std::fs::write(dir.path().join("db/pw"), "s3cret\n").unwrap();
        std::fs::write(dir.path().join("db/pw.sign"), digest::bytes(b"s3cret")).unwrap();
        assert_eq!(
            Secret::read(dir.path(), "db", "pw").unwrap().value,
            "s3cret"
        );
    }

    #[test]
    fn secrets_are_checked_against_their_signature() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let rsc = dir.path().join("db");
        std::fs::create_dir(&rsc).expect("writable");
        std::fs::write(rsc.join("pw"), "s3cret\n").expect("writable");
        let params = || {
            vec![
                ("pw".to_owned(), "lrm://".to_owned()),
                ("a".into(), "b".into()),
            ]
        };
        let mut unsigned = params();
        assert!(resolve(dir.path(), "db", &mut unsigned).is_err());
        std::fs::write(rsc.join("pw.sign"), digest::bytes(b"s3cret\n")).expect("writable");
        let mut signed = params();
        resolve(dir.path(), "db", &mut signed).expect("the digest matches");
        assert_eq!(signed[0].1, "s3cret");
        remove_references(&mut unsigned);
        assert_eq!(unsigned.len(), 1);
    }

    fn secret_of_db() -> Secret {
        Secret {
            rsc: "db".into(),
            param: "pw".into(),
            value: "s3cret".into(),
            since_ms: Some(7),
        }
    }

    #[test]
    fn secret_is_private_and_timestamped() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().expect("temporary directory");
        let secret = secret_of_db();
        secret.write(dir.path()).expect("writable");
        assert_eq!(Secret::read(dir.path(), "db", "pw"), Some(secret));
        let whole_lines = Secret {
            param: "key".into(),
            value: "a\nb\n".into(),
            ..secret_of_db()
        };
        whole_lines.write(dir.path()).expect("writable");
        let read = Secret::read(dir.path(), "db", "key").expect("the digest matches");
        assert_eq!((read.value.as_str(), read.since_ms), ("a\nb", Some(7)));
        remove(dir.path(), "db", "key").expect("removable");
        let file = dir.path().join("db/pw");
        let mode = std::fs::metadata(&file)
            .expect("the file exists")
            .permissions();
        assert_eq!(mode.mode() & 0o077, 0);
        // The secret is replaced manually.
        std::fs::write(&file, "other").expect("writable");
        assert_eq!(Secret::read(dir.path(), "db", "pw"), None);
        std::fs::write(dir.path().join("db/pw.sign"), digest::bytes(b"other")).expect("writable");
        let other = Secret::read(dir.path(), "db", "pw").expect("the digest matches");
        assert_eq!(other.since_ms, None);
        assert!(since_ms(dir.path(), "db", "pw") > Some(7));
        remove(dir.path(), "db", "pw").expect("removable");
        let left = std::fs::read_dir(dir.path().join("db")).expect("the directory exists");
        assert_eq!(left.count(), 0);
    }
}
