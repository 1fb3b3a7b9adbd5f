//! The backup file: the line `systole-backup FORMAT SHA256`, followed by the JSON document that the
//! digest covers. With the format `1-encrypted`, the document is [encrypted](super::encryption), and
//! the digest covers the result.

use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::encryption::{Passphrase, PassphraseSource};
use super::io_failure;
use crate::cib::Cib;
use crate::outcome::Failure;
use crate::process::secrets::Secret;
use crate::raft::HistoryEntry;
use crate::terms::{CrmExit, DateTime};
use crate::xml::Limits;

/// The start of every backup.
const MAGIC: &str = "systole-backup ";
/// The format that this release reads and writes.
const FORMAT: u32 = 1;
const ENCRYPTED_SUFFIX: &str = "-encrypted";
/// Read limit, far above the size of the largest CIB with its history.
const MAX_BYTES: u64 = 512 << 20;

/// The contents of a backup.
#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct Archive {
    pub(super) cluster_name: String,
    pub(super) cluster: Uuid,
    /// Unix time of the backup, in seconds.
    pub(super) created_s: i64,
    /// The CIB as XML. Its status section is not restored.
    pub(super) cib: String,
    pub(super) secrets: Vec<Secret>,
    /// The configuration changes, oldest first.
    pub(crate) history: Vec<HistoryEntry>,
}

impl Archive {
    /// Reads and verifies a backup.
    pub(crate) fn read(path: &Path, passphrase: &PassphraseSource) -> Result<Self, Failure> {
        let invalid = |why: String| (CrmExit::DATA, format!("{} {why}", path.display()));
        let bytes = read_file(path)?;
        match unwrap(&bytes).map_err(invalid)? {
            Body::Plain(document) => Self::parse(document),
            Body::Encrypted(data) => match passphrase.for_reading()?.decrypt(data) {
                Some(document) => Self::parse(&document),
                None => Err("has another passphrase".into()),
            },
        }
        .map_err(invalid)
    }

    /// Writes the backup to the directory `scratch`, reads it back, and only then moves it to
    /// `path`. The file is readable only by its owner.
    pub(super) fn write(
        &self,
        path: &Path,
        scratch: &Path,
        passphrase: Option<&Passphrase>,
    ) -> Result<(), Failure> {
        let failed = |e| io_failure("write", path, e);
        let draft = scratch.join("backup");
        let bytes = self.encode(passphrase);
        crate::files::replace(&draft, &bytes).map_err(failed)?;
        if read_file(&draft)? != bytes || Self::parse(&self.document()).as_ref() != Ok(self) {
            let text = format!("failed to write {}: verification failed", path.display());
            return Err((CrmExit::IO, text));
        }
        std::fs::rename(&draft, path).map_err(failed)?;
        let parent = File::open(scratch.join(".."));
        parent.and_then(|dir| dir.sync_all()).map_err(failed)
    }

    pub(super) fn parse_cib(&self) -> Result<Cib, Failure> {
        Cib::parse(&self.cib, &Limits::STORED).map_err(|e| (CrmExit::DATA, e.to_string()))
    }

    fn document(&self) -> Vec<u8> {
        let text = serde_json::to_string(self).expect("our types have only string map keys");
        (text + "\n").into_bytes()
    }

    fn encode(&self, passphrase: Option<&Passphrase>) -> Vec<u8> {
        let (suffix, body) = match passphrase {
            Some(it) => (ENCRYPTED_SUFFIX, it.encrypt(self.document())),
            None => ("", self.document()),
        };
        let header = format!("{MAGIC}{FORMAT}{suffix} {}\n", sha256(&body));
        [header.into_bytes(), body].concat()
    }

    /// The error continues a sentence that starts with the file name.
    fn parse(document: &[u8]) -> Result<Self, String> {
        // Discard the parser's error message, which could quote a secret.
        let archive: Self =
            serde_json::from_slice(document).map_err(|_| damaged("its contents are invalid"))?;
        let cib = archive.parse_cib().map_err(|(_, why)| damaged(&why))?;
        if cib.configuration().is_none() {
            return Err(damaged("it has no configuration"));
        }
        Ok(archive)
    }
}

impl fmt::Display for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let resources = self.parse_cib().map_or(0, |cib| {
            let all = cib.section("resources").into_iter();
            let all = all.flat_map(|section| section.descendants());
            all.filter(|element| element.is("primitive")).count()
        });
        write!(
            f,
            "cluster {} at {} (resources: {resources}, secrets: {}, history entries: {})",
            self.cluster_name,
            DateTime::from_epoch(self.created_s),
            self.secrets.len(),
            self.history.len()
        )
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|mut file| {
        // Check the start of the file first: a file given by mistake may be a huge disk image.
        (&mut file)
            .take(MAGIC.len() as u64)
            .read_to_end(&mut bytes)?;
        match bytes == MAGIC.as_bytes() {
            true => file.take(MAX_BYTES).read_to_end(&mut bytes),
            false => Ok(0),
        }
    });
    read.map_err(|e| io_failure("read", path, e))?;
    Ok(bytes)
}

/// What follows the header.
enum Body<'a> {
    Plain(&'a [u8]),
    Encrypted(&'a [u8]),
}

/// Checks the header and the digest. The error continues a sentence that starts with the file name.
fn unwrap(bytes: &[u8]) -> Result<Body<'_>, String> {
    let rest = bytes.strip_prefix(MAGIC.as_bytes());
    let rest = rest.ok_or("is not a file written by `systole backup`")?;
    let mut lines = rest.splitn(2, |byte| *byte == b'\n');
    let header = String::from_utf8_lossy(lines.next().unwrap_or_default());
    let body = lines.next().unwrap_or_default();
    let (format, digest) = header.split_once(' ').unwrap_or((&header, ""));
    let (format, wrapped) = match format.strip_suffix(ENCRYPTED_SUFFIX) {
        Some(format) => (format, Body::Encrypted(body)),
        None => (format, Body::Plain(body)),
    };
    if format != FORMAT.to_string() {
        return Err(match format.parse::<u32>() {
            Ok(format) if format > FORMAT => {
                format!("has format {format}, which requires a newer release")
            }
            _ => damaged("its header is invalid"),
        });
    }
    if digest != sha256(body) {
        return Err(damaged("its checksum does not match"));
    }
    Ok(wrapped)
}

fn damaged(why: &str) -> String {
    format!("is damaged ({why}): use another copy")
}

fn sha256(bytes: &[u8]) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
    let bytes = digest.as_ref().iter();
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_truncation_and_bit_flip_is_rejected() {
        let archive = Archive {
            cluster_name: "web".into(),
            cluster: Uuid::nil(),
            created_s: 7,
            cib: "<cib><configuration/></cib>".into(),
            secrets: Vec::new(),
            history: Vec::new(),
        };
        let bytes = archive.encode(None);
        let Ok(Body::Plain(document)) = unwrap(&bytes) else {
            panic!("the file is rejected");
        };
        assert!(Archive::parse(document).is_ok_and(|read| read == archive));
        for at in 0..bytes.len() {
            assert!(unwrap(&bytes[..at]).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut flipped = bytes.clone();
                flipped[at] ^= 1 << bit;
                assert!(unwrap(&flipped).is_err(), "bit {bit} of {at}");
            }
        }
        let newer = unwrap(b"systole-backup 2 x\n").err();
        assert!(newer.is_some_and(|why| why.contains("newer release")));
    }
}
