//! This node's part of a cluster-wide report. A local `crm_report` process writes the part to a
//! file. The daemon opens the file and unlinks it. A client fetches the part in chunks, through
//! whichever member the client is connected to.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use uuid::Uuid;

use crate::process::{self, ProcessExit, ProcessSpec};
use crate::rpc::{NodeReportPartRequest, Paths, ReportPartResponse, ReportPartSpec};

/// Maximum number of concurrent parts. Each needs a process and a file.
const MAX_CONCURRENT_PARTS: usize = 2;
/// Timeout for collecting a part.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long an unfetched part is kept.
const RETENTION: Duration = Duration::from_secs(300);
/// Chunk size in bytes. A Raft message may be queued behind one chunk.
const CHUNK_BYTES: usize = 256 << 10;
/// File name prefix of a part until it is unlinked.
const FILE_PREFIX: &str = "report-";

/// The parts that are being collected or fetched.
#[derive(Clone)]
pub(super) struct ReportParts {
    paths: Paths,
    all: Arc<Mutex<BTreeMap<Uuid, PartState>>>,
}

enum PartState {
    Collecting,
    Done(Arc<File>, u64),
    Failed(String),
}

impl ReportParts {
    /// Creates an empty set, and removes files left behind by a crashed daemon.
    pub(super) fn new(paths: Paths) -> Self {
        for entry in std::fs::read_dir(&paths.data)
            .into_iter()
            .flatten()
            .flatten()
        {
            if entry.file_name().to_string_lossy().starts_with(FILE_PREFIX) {
                // If this fails, it is retried at the next start.
                let _ = std::fs::remove_file(entry.path());
            }
        }
        let all = Arc::default();
        Self { paths, all }
    }

    /// Returns the node directory.
    pub(super) fn node_dir(&self) -> &Path {
        &self.paths.data
    }

    /// Handles a request to collect or read a part.
    pub(super) fn handle_request(&self, request: NodeReportPartRequest) -> ReportPartResponse {
        match request {
            NodeReportPartRequest::Collect(spec) => self.collect(&spec),
            NodeReportPartRequest::Read { part, offset } => self.read(part, offset),
        }
    }

    fn collect(&self, spec: &ReportPartSpec) -> ReportPartResponse {
        let number = Uuid::new_v4();
        {
            let mut all = self.all.lock().expect("lock is not poisoned");
            if all.len() >= MAX_CONCURRENT_PARTS {
                return ReportPartResponse::Failed(format!(
                    "the node is already collecting {MAX_CONCURRENT_PARTS} reports: try again in a few minutes"
                ));
            }
            all.insert(number, PartState::Collecting);
        }
        let (parts, args) = (self.clone(), spec.to_args());
        tokio::spawn(async move {
            let part = match parts.run(number, args).await {
                Ok((file, length)) => PartState::Done(Arc::new(file), length),
                Err(why) => PartState::Failed(why),
            };
            parts.set_state(number, Some(part));
            tokio::time::sleep(RETENTION).await;
            parts.set_state(number, None);
        });
        ReportPartResponse::Begun(number)
    }

    fn set_state(&self, number: Uuid, part: Option<PartState>) {
        let mut all = self.all.lock().expect("lock is not poisoned");
        match part {
            Some(part) => all.insert(number, part),
            None => all.remove(&number),
        };
    }

    async fn run(&self, number: Uuid, args: Vec<String>) -> Result<(File, u64), String> {
        let dest = self
            .paths
            .data
            .join(format!("{FILE_PREFIX}{number}.tar.bz2"));
        let spec = self.process_spec(&dest, args);
        let ended = process::run(spec, std::future::pending()).await;
        let opened = File::open(&dest).and_then(|file| Ok((file.metadata()?.len(), file)));
        // Unlink the file now; the open handle is enough to serve its contents.
        let _ = std::fs::remove_file(&dest);
        match (ended.how, opened) {
            (ProcessExit::Exited(0), Ok((length, file))) => Ok((file, length)),
            (ProcessExit::Exited(0), Err(e)) => {
                Err(format!("failed to open the node's report: {e}"))
            }
            (ProcessExit::TimedOut, _) => Err(format!(
                "collecting the report timed out after {} s",
                COLLECT_TIMEOUT.as_secs()
            )),
            (ProcessExit::CannotExec(_, why), _) => Err(why),
            (ProcessExit::Exited(_), _) => Err(ended.stderr.text().trim().to_owned()),
            (how, _) => Err(format!("crm_report failed: {how:?}")),
        }
    }

    fn process_spec(&self, dest: &Path, args: Vec<String>) -> ProcessSpec {
        // This path works even after an upgrade has replaced the binary.
        let program = PathBuf::from("/proc/self/exe");
        let mut spec = args
            .into_iter()
            .fold(ProcessSpec::new(program), ProcessSpec::arg);
        spec = spec.arg("--dest").arg(dest).timeout(COLLECT_TIMEOUT);
        spec.called = Some("crm_report".into());
        spec = spec.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        if self.paths != Paths::new(None) {
            spec = spec.env("SYSTOLE_DIR", &self.paths.data);
        }
        spec
    }

    fn read(&self, number: Uuid, offset: u64) -> ReportPartResponse {
        let file = match self.all.lock().expect("lock is not poisoned").get(&number) {
            None => {
                let retention_s = RETENTION.as_secs();
                let why =
                    format!("the report was already fetched, or expired after {retention_s} s");
                return ReportPartResponse::Failed(why);
            }
            Some(PartState::Collecting) => return ReportPartResponse::Collecting,
            Some(PartState::Failed(why)) => Err(why.clone()),
            Some(PartState::Done(file, length)) => Ok((Arc::clone(file), *length)),
        };
        let response = file.and_then(|(file, total)| {
            let mut bytes = vec![0; CHUNK_BYTES];
            let read = file.read_at(&mut bytes, offset);
            let read = read.map_err(|e| format!("failed to read the node's report: {e}"))?;
            let bytes = STANDARD.encode(&bytes[..read]);
            Ok(ReportPartResponse::Piece { bytes, of: total })
        });
        match response {
            Ok(ReportPartResponse::Piece { bytes, of: total }) if !bytes.is_empty() => {
                ReportPartResponse::Piece { bytes, of: total }
            }
            // End of file, or an error that a retry cannot fix.
            end => {
                self.set_state(number, None);
                end.unwrap_or_else(ReportPartResponse::Failed)
            }
        }
    }
}
