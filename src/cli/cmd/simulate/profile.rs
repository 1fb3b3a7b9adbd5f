//! Times the policy engine on a directory of CIBs. (rules/simulation §12.5)

use std::path::{Path, PathBuf};

use rustix::time::{ClockId, clock_gettime};

use super::args::{Options, Source};
use super::report::Report;
use super::{SimulateError, effective_time, input};
use crate::policy::{self, Input};
use crate::show::PageEntry;

pub(super) fn run(dir: &Path, options: &Options, report: &mut Report) -> Result<(), SimulateError> {
    let unreadable = |error| {
        SimulateError::Input(input::Error::Unreadable {
            name: dir.display().to_string(),
            error,
        })
    };
    let entries = std::fs::read_dir(dir).map_err(unreadable)?;
    let mut files: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| is_input_file(path))
        .collect();
    files.sort();
    let mut lines = Vec::new();
    for file in files {
        let input::LoadedCib {
            cib,
            notes,
            sanitized,
        } = input::read(&Source::File(file.clone()))?;
        report.errors.extend(notes);
        let (now_s, _) = effective_time(options, &cib, crate::clock::wall_s());
        let policy_input = Input {
            sanitized,
            causes: false,
            ..crate::clock::input_at(now_s)
        };
        let before = cpu_time_s();
        for _ in 0..options.repeat {
            std::hint::black_box(policy::schedule(&cib, &policy_input));
        }
        let spent = cpu_time_s() - before;
        lines.push(PageEntry::Item(format!(
            "Testing {} ... {spent:.2} secs",
            file.display()
        )));
    }
    report.section("Timings", &lines);
    Ok(())
}

fn is_input_file(path: &Path) -> bool {
    let name = path.file_name().map(|name| name.to_string_lossy());
    path.is_file() && name.is_some_and(|name| name.ends_with(".xml") && !name.starts_with('.'))
}

fn cpu_time_s() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}
