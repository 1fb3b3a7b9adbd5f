//! Runs Pacemaker's `crm_simulate` on a copy of the CIB. It reads only that copy.

use std::path::{Path, PathBuf};

use crate::{
    access,
    cmd::simulate::{self, SimulationOutput, Source},
    failure::Failure,
    terms::CrmExit,
    watch::SchedulerResult,
};

use super::source::run;

/// Default path of Pacemaker's `crm_simulate`.
const DEFAULT_CRM_SIMULATE_PATH: &str = "/usr/sbin/crm_simulate";

/// Output to request. Pacemaker 2 omits headings when it shows scores, so scores need a separate
/// run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestedOutput {
    Summary,
    Scores,
}

/// Pacemaker's `crm_simulate`.
pub(super) struct PacemakerSimulator {
    program: PathBuf,
    /// Whether the simulator is from Pacemaker 2, which schedules differently from 3.0.
    is_version_2: bool,
    /// Private directory, removed on drop.
    dir: ScratchDir,
}

struct ScratchDir(PathBuf);

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // A leftover copy in a private directory is harmless.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Rejects a program that is a link to this binary, since Systole would be compared with itself.
pub(super) fn reject_own_binary(program: &Path) -> Result<(), Failure> {
    let same = |a: PathBuf, b: PathBuf| a == b;
    let (Ok(target), Ok(current)) = (
        program.canonicalize(),
        std::env::current_exe().and_then(|current| current.canonicalize()),
    ) else {
        return Ok(());
    };
    if same(target, current) {
        return Err(
            Failure::usage(format!("{} is a link to this program", program.display()))
                .with_hint("specify the path of Pacemaker's program, not Systole's"),
        );
    }
    Ok(())
}

impl PacemakerSimulator {
    /// Finds the named program, or the default one if it exists and is not a link to this binary.
    pub(super) fn find(named: Option<&Path>, disabled: bool) -> Result<Option<Self>, Failure> {
        if disabled {
            return Ok(None);
        }
        let default_path = Path::new(DEFAULT_CRM_SIMULATE_PATH);
        let program = match named {
            Some(program) => {
                reject_own_binary(program)?;
                program
            }
            None if default_path.exists() && reject_own_binary(default_path).is_ok() => {
                default_path
            }
            None => return Ok(None),
        };
        let words = [program.display().to_string(), "--version".to_owned()];
        let (code, text) = run(&words, &[])?;
        let version = text
            .split_whitespace()
            .nth(1)
            .unwrap_or_default()
            .to_owned();
        if code != 0 || !text.starts_with("Pacemaker") {
            return Err(Failure::new(
                CrmExit::USAGE,
                format!("{} is not Pacemaker's crm_simulate", words[0]),
            )
            .with_hint("specify its path with --peer, or use --no-peer to compare with the cluster's next actions"));
        }
        let dir = std::env::temp_dir().join(format!("systole-watch-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir(&dir)?;
        Ok(Some(PacemakerSimulator {
            program: program.to_owned(),
            is_version_2: version.starts_with("2."),
            dir: ScratchDir(dir),
        }))
    }

    pub(super) fn is_version_2(&self) -> bool {
        self.is_version_2
    }

    /// Writes a copy of the CIB for both schedulers to read.
    pub(super) fn write_cib_copy(&self, text: &[u8]) -> Result<PathBuf, Failure> {
        let path = self.dir.0.join("cib.xml");
        let text = String::from_utf8_lossy(text);
        access::store_atomically(&path, &text)?;
        Ok(path)
    }

    /// Returns Pacemaker's result for the copy.
    pub(super) fn simulate(
        &self,
        copy: &Path,
        what: RequestedOutput,
    ) -> Result<SchedulerResult, Failure> {
        let mut words = vec![self.program.display().to_string()];
        let options = if what == RequestedOutput::Scores {
            "-sQR"
        } else {
            "-R"
        };
        words.extend([
            "-x".to_owned(),
            copy.display().to_string(),
            options.to_owned(),
        ]);
        // Point `crm_simulate` at the copy, so that it cannot access the live CIB.
        let env = [
            ("CIB_file", copy.display().to_string()),
            ("CIB_shadow_dir", self.dir.0.display().to_string()),
        ];
        let (code, text) = run(&words, &env)?;
        if code != 0 {
            return Err(Failure::new(
                CrmExit::DATA,
                format!(
                    "{} failed to read this CIB ({code}): {}",
                    words[0],
                    text.trim()
                ),
            )
            .with_hint("use --no-peer to compare with the cluster's next actions"));
        }
        Ok(parse_output(&text, what))
    }
}

/// Runs Systole's simulator on the CIB copy, and parses its output in the same way as Pacemaker's.
pub(super) fn simulate_with_systole(copy: &Path, what: RequestedOutput) -> SchedulerResult {
    let shown = match what {
        RequestedOutput::Summary => SimulationOutput::Plan,
        RequestedOutput::Scores => SimulationOutput::ScoresOnly,
    };
    let (mut out, mut errors) = (Vec::new(), Vec::new());
    simulate::show(Source::File(copy.into()), shown, &mut out, &mut errors);
    parse_output(&String::from_utf8_lossy(&out), what)
}

fn parse_output(text: &str, what: RequestedOutput) -> SchedulerResult {
    match what {
        RequestedOutput::Summary => SchedulerResult {
            summary: SchedulerResult::parse_summary(text),
            ..SchedulerResult::default()
        },
        RequestedOutput::Scores => SchedulerResult {
            scores: SchedulerResult::parse_scores(text),
            ..SchedulerResult::default()
        },
    }
}
