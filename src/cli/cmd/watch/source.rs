//! CIB sources: a command, a file or a directory. CIBs that have already been seen are skipped.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::process::{self, ProcessExit, ProcessSpec};
use crate::terms::CrmExit;
use crate::xml::Limits;
use crate::{args, decode, failure::Failure, scheduler_inputs};

/// Timeout for external commands.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Read-only `cibadmin` options. All others are rejected, so that nothing is written to the
/// Pacemaker cluster.
const READ_ONLY_OPTIONS: &[&str] = &[
    "-Q",
    "--query",
    "-l",
    "--local",
    "-o",
    "--scope",
    "-V",
    "--verbose",
    "-x",
    "-N",
    "--node",
];

/// A CIB as read from a source at one point in time.
#[derive(Debug)]
pub(super) struct CibSnapshot {
    /// Name of the source.
    pub(super) name: String,
    /// The CIB as XML.
    pub(super) text: Vec<u8>,
}

/// Reads CIBs from a source.
pub(super) struct SnapshotReader {
    source: Source,
    /// Hash of the last CIB from a file or command.
    last: Option<u64>,
    /// Last file read from a directory.
    after: Option<(SystemTime, PathBuf)>,
    queue: Vec<(SystemTime, PathBuf)>,
    reported_empty: bool,
}

enum Source {
    Command(Vec<String>),
    File(PathBuf),
    Directory(PathBuf),
}

impl SnapshotReader {
    pub(super) fn new(watch: &args::WatchArgs) -> Result<Self, Failure> {
        let source = if let Some(file) = &watch.file {
            Source::File(file.clone())
        } else if let Some(dir) = &watch.folder {
            Source::Directory(dir.clone())
        } else {
            Source::Command(parse_command(&watch.command)?)
        };
        Ok(SnapshotReader {
            source,
            last: None,
            after: None,
            queue: Vec::new(),
            reported_empty: false,
        })
    }

    /// Returns the next unseen CIB, if one is available.
    pub(super) fn next(&mut self) -> Result<Option<CibSnapshot>, Failure> {
        let snapshot = match &self.source {
            Source::Command(words) => CibSnapshot {
                name: words.join(" "),
                text: command_output(words)?,
            },
            Source::File(path) => read(path)?,
            Source::Directory(dir) => {
                if self.queue.is_empty() {
                    self.queue = list_new_files(dir, self.after.as_ref())?;
                }
                if self.queue.is_empty() {
                    return match self.after.is_none() && !self.reported_empty {
                        true => {
                            self.reported_empty = true;
                            empty_directory_error(dir)
                        }
                        false => Ok(None),
                    };
                }
                let next = self.queue.remove(0);
                let snapshot = read(&next.1)?;
                self.after = Some(next);
                return Ok(Some(snapshot));
            }
        };
        let hash = hash_cib(&snapshot.text);
        if self.last == Some(hash) {
            return Ok(None);
        }
        self.last = Some(hash);
        Ok(Some(snapshot))
    }

    pub(super) fn is_directory(&self) -> bool {
        matches!(self.source, Source::Directory(_))
    }

    /// Whether more files are queued.
    pub(super) fn has_more(&self) -> bool {
        !self.queue.is_empty()
    }
}

fn empty_directory_error(dir: &Path) -> Result<Option<CibSnapshot>, Failure> {
    Err(Failure::new(
        CrmExit::NO_INPUT,
        format!("there is no CIB in {}", dir.display()),
    )
    .with_hint(
        "specify the directory with the pe-input-N.bz2 files, usually /var/lib/pacemaker/pengine, \
         or omit --once to wait for such files",
    ))
}

/// Hashes a CIB, so that changes can be detected without keeping megabytes of text.
fn hash_cib(text: &[u8]) -> u64 {
    use std::hash::{DefaultHasher, Hash, Hasher};
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

fn read(path: &Path) -> Result<CibSnapshot, Failure> {
    let name = path.display().to_string();
    let bytes = decode::read_file(path, Limits::STORED.bytes).and_then(|bytes| {
        match bytes.starts_with(b"BZh") {
            true => scheduler_inputs::unpack(&bytes),
            false => Ok(bytes),
        }
    });
    let text = bytes.map_err(|error| {
        let failure = Failure::from(error);
        Failure::new(failure.exit, format!("failed to read {name}: {failure}"))
    })?;
    Ok(CibSnapshot { name, text })
}

/// Lists the files newer than `after`, oldest first. Files with the same time are ordered by
/// number.
fn list_new_files(
    dir: &Path,
    after: Option<&(SystemTime, PathBuf)>,
) -> Result<Vec<(SystemTime, PathBuf)>, Failure> {
    let failed = |error: std::io::Error| {
        let failure = Failure::from(error);
        Failure::new(
            failure.exit,
            format!("failed to read {}: {failure}", dir.display()),
        )
    };
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let is_cib = path
            .extension()
            .is_some_and(|end| end == "bz2" || end == "xml");
        // Skip files that have been deleted since the listing.
        let Ok(data) = path.metadata() else { continue };
        if is_cib && data.is_file() {
            let at = (data.modified().map_err(failed)?, path);
            if after.is_none_or(|last| sort_key(&at) > sort_key(last)) {
                found.push(at);
            }
        }
    }
    found.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
    Ok(found)
}

fn sort_key(of: &(SystemTime, PathBuf)) -> (SystemTime, u64, &Path) {
    let name =
        of.1.file_stem()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default();
    let number = name
        .rsplit('-')
        .next()
        .and_then(|number| number.parse().ok());
    (of.0, number.unwrap_or(0), &of.1)
}

/// Splits and validates a command that prints a CIB.
fn parse_command(line: &str) -> Result<Vec<String>, Failure> {
    let mut words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let Some(program) = words.first().cloned() else {
        return Err(Failure::usage("--command is empty").with_hint("--command /usr/sbin/cibadmin"));
    };
    if !program.starts_with('/') {
        return Err(
            Failure::usage(format!("{program} is not an absolute path")).with_hint(
                "give the absolute path, to select Pacemaker's program rather than Systole's: \
                 /usr/sbin/cibadmin",
            ),
        );
    }
    super::peer::reject_own_binary(Path::new(&program))?;
    let name = Path::new(&program)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    if name.starts_with("cibadmin") {
        if words.len() == 1 {
            words.push("--query".to_owned());
        }
        let writes = words[1..]
            .iter()
            .filter(|word| word.starts_with('-'))
            .find(|word| !READ_ONLY_OPTIONS.contains(&word.split('=').next().unwrap_or_default()));
        if let Some(word) = writes {
            return Err(Failure::usage(format!(
                "the cibadmin option {word} may change the watched cluster"
            ))
            .with_hint(
                "only queries are allowed: --command '/usr/sbin/cibadmin --query --local'",
            ));
        }
    }
    Ok(words)
}

fn command_output(words: &[String]) -> Result<Vec<u8>, Failure> {
    let output = run(words, &[])?;
    match output {
        (0, out) => Ok(out.into_bytes()),
        (code, out) => Err(Failure::new(
            CrmExit::DISCONNECTED,
            format!("{} exited with {code}: {}", words.join(" "), out.trim()),
        )
        .with_hint("check that Pacemaker is running on this host, or read a file with --file")),
    }
}

/// Runs a program to completion, and returns its exit code and output. If the program failed, the
/// output includes its standard error.
pub(super) fn run(words: &[String], env: &[(&str, String)]) -> Result<(i32, String), Failure> {
    let (program, args) = words.split_first().expect("a command is not empty");
    let mut spec = args.iter().fold(
        ProcessSpec::new(program).timeout(COMMAND_TIMEOUT),
        ProcessSpec::arg,
    );
    spec.output_limit = 2 * Limits::CIB.bytes;
    for name in ["PATH", "LANG", "HOME"] {
        if let Some(value) = std::env::var_os(name) {
            spec = spec.env(name, value);
        }
    }
    spec = env
        .iter()
        .fold(spec, |spec, (name, value)| spec.env(name, value));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let output = runtime.block_on(process::run(spec, std::future::pending()));
    let failed = |why: String| {
        Failure::new(
            CrmExit::OS,
            format!("failed to run {}: {why}", words.join(" ")),
        )
    };
    match output.how {
        ProcessExit::Exited(0) => Ok((0, output.stdout.text())),
        ProcessExit::Exited(code) => Ok((
            code,
            format!("{}{}", output.stderr.text(), output.stdout.text()),
        )),
        ProcessExit::Signaled(signal) => Err(failed(format!("killed by signal {signal}"))),
        ProcessExit::TimedOut | ProcessExit::Stopped => Err(failed(format!(
            "timed out after {} s",
            COMMAND_TIMEOUT.as_secs()
        ))),
        ProcessExit::CannotExec(_, why) => {
            Err(failed(why).with_hint("specify the absolute path of Pacemaker's program"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_read_only_commands() {
        let ok = |line: &str| parse_command(line).map(|words| words.join(" "));
        assert_eq!(
            ok("/opt/x/cibadmin").as_deref(),
            Ok("/opt/x/cibadmin --query")
        );
        assert!(ok("/opt/x/cibadmin -Q --local").is_ok());
        for line in [
            "/opt/x/cibadmin --erase --force",
            "/opt/x/cibadmin -Q -R",
            "cibadmin",
            "",
        ] {
            assert!(ok(line).is_err(), "{line}");
        }
    }

    #[test]
    fn directory_files_are_read_in_order_and_once() {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        for (name, later) in [
            ("pe-input-10.xml", 0),
            ("pe-input-9.xml", 0),
            ("pe-input-1.xml", 5),
            ("x.txt", 0),
        ] {
            let path = dir.path().join(name);
            std::fs::write(&path, "<cib/>").expect("writable");
            let file = std::fs::File::options()
                .write(true)
                .open(&path)
                .expect("the file exists");
            file.set_modified(time + Duration::from_secs(later))
                .expect("writable");
        }
        let names = |after: Option<&(SystemTime, PathBuf)>| -> Vec<String> {
            let found = list_new_files(dir.path(), after).expect("readable");
            found
                .iter()
                .filter_map(|(_, path)| Some(path.file_stem()?.to_string_lossy().into_owned()))
                .collect()
        };
        assert_eq!(names(None), ["pe-input-9", "pe-input-10", "pe-input-1"]);
        let last = list_new_files(dir.path(), None)
            .expect("readable")
            .swap_remove(1);
        assert_eq!(names(Some(&last)), ["pe-input-1"]);
    }
}
