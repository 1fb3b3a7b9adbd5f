//! This node's part of a cluster-wide report. A local `crm_report` writes it to a file, which is
//! unlinked before it is read. A client fetches it in chunks through whichever member it is
//! connected to.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use uuid::Uuid;

use crate::process::{self, How, Spec};
use crate::rpc::{PartAnswer, PartAsk, PartWanted, Paths};

/// Maximum number of concurrent parts. Each needs a process and a file.
const MOST: usize = 2;
/// Timeout for collecting a part.
const PATIENCE: Duration = Duration::from_secs(300);
/// How long an unfetched part is kept.
const KEPT: Duration = Duration::from_secs(300);
/// Chunk size in bytes. A Raft message may be queued behind one chunk.
const PIECE: usize = 256 << 10;
/// File name prefix of a part until it is unlinked.
const NAME: &str = "report-";

/// The parts that are being collected or fetched.
#[derive(Clone)]
pub(super) struct Parts {
    paths: Paths,
    all: Arc<Mutex<BTreeMap<Uuid, Part>>>,
}

enum Part {
    Collecting,
    Done(Arc<File>, u64),
    Failed(String),
}

impl Parts {
    /// Creates an empty set, and removes files left behind by a crashed daemon.
    pub(super) fn new(paths: Paths) -> Self {
        for entry in std::fs::read_dir(&paths.data)
            .into_iter()
            .flatten()
            .flatten()
        {
            if entry.file_name().to_string_lossy().starts_with(NAME) {
                // If this fails, it is retried at the next start.
                let _ = std::fs::remove_file(entry.path());
            }
        }
        let all = Arc::default();
        Self { paths, all }
    }

    /// Returns the node directory.
    pub(super) fn data(&self) -> &Path {
        &self.paths.data
    }

    /// Handles a request to collect or read a part.
    pub(super) fn answer(&self, ask: PartAsk) -> PartAnswer {
        match ask {
            PartAsk::Collect(wanted) => self.collect(&wanted),
            PartAsk::Read { part, offset } => self.read(part, offset),
        }
    }

    fn collect(&self, wanted: &PartWanted) -> PartAnswer {
        let number = Uuid::new_v4();
        {
            let mut all = self.all.lock().expect("lock is not poisoned");
            if all.len() >= MOST {
                return PartAnswer::Failed(format!(
                    "the node is already collecting {MOST} reports: try again in a few minutes"
                ));
            }
            all.insert(number, Part::Collecting);
        }
        let (parts, words) = (self.clone(), wanted.words());
        tokio::spawn(async move {
            let part = match parts.run(number, words).await {
                Ok((file, length)) => Part::Done(Arc::new(file), length),
                Err(why) => Part::Failed(why),
            };
            parts.put(number, Some(part));
            tokio::time::sleep(KEPT).await;
            parts.put(number, None);
        });
        PartAnswer::Begun(number)
    }

    fn put(&self, number: Uuid, part: Option<Part>) {
        let mut all = self.all.lock().expect("lock is not poisoned");
        match part {
            Some(part) => all.insert(number, part),
            None => all.remove(&number),
        };
    }

    async fn run(&self, number: Uuid, words: Vec<String>) -> Result<(File, u64), String> {
        let dest = self.paths.data.join(format!("{NAME}{number}.tar.bz2"));
        let spec = self.spec(&dest, words);
        let ended = process::run(spec, std::future::pending()).await;
        let opened = File::open(&dest).and_then(|file| Ok((file.metadata()?.len(), file)));
        // The open handle is all that is needed to serve it.
        let _ = std::fs::remove_file(&dest);
        match (ended.how, opened) {
            (How::Exited(0), Ok((length, file))) => Ok((file, length)),
            (How::Exited(0), Err(e)) => Err(format!("failed to open the node's report: {e}")),
            (How::TimedOut, _) => Err(format!(
                "collecting the report timed out after {} s",
                PATIENCE.as_secs()
            )),
            (How::CannotExec(_, why), _) => Err(why),
            (How::Exited(_), _) => Err(ended.stderr.text().trim().to_owned()),
            (how, _) => Err(format!("crm_report failed: {how:?}")),
        }
    }

    fn spec(&self, dest: &Path, words: Vec<String>) -> Spec {
        // This path works even after an upgrade has replaced the binary.
        let program = PathBuf::from("/proc/self/exe");
        let mut spec = words.into_iter().fold(Spec::new(program), Spec::arg);
        spec = spec.arg("--dest").arg(dest).timeout(PATIENCE);
        spec.called = Some("crm_report".into());
        spec = spec.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        if self.paths != Paths::new(None) {
            spec = spec.env("SYSTOLE_DIR", &self.paths.data);
        }
        spec
    }

    fn read(&self, number: Uuid, offset: u64) -> PartAnswer {
        let file = match self.all.lock().expect("lock is not poisoned").get(&number) {
            None => {
                let kept = KEPT.as_secs();
                let why = format!("the report was already fetched, or expired after {kept} s");
                return PartAnswer::Failed(why);
            }
            Some(Part::Collecting) => return PartAnswer::Collecting,
            Some(Part::Failed(why)) => Err(why.clone()),
            Some(Part::Done(file, length)) => Ok((Arc::clone(file), *length)),
        };
        let answer = file.and_then(|(file, of)| {
            let mut bytes = vec![0; PIECE];
            let read = file.read_at(&mut bytes, offset);
            let read = read.map_err(|e| format!("failed to read the node's report: {e}"))?;
            let bytes = STANDARD.encode(&bytes[..read]);
            Ok(PartAnswer::Piece { bytes, of })
        });
        match answer {
            Ok(PartAnswer::Piece { bytes, of }) if !bytes.is_empty() => {
                PartAnswer::Piece { bytes, of }
            }
            // End of file, or an error that a retry cannot fix.
            end => {
                self.put(number, None);
                end.unwrap_or_else(PartAnswer::Failed)
            }
        }
    }
}
