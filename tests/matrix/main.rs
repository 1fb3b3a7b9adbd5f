//! The failure matrix: one dependency of the packaged daemon fails on hosts that boot systemd, and
//! the services' own writes show what the cluster did. See "Failure matrix" in
//! docs/reference/test-methods.md.
//!
//! | Variable | Effect |
//! |---|---|
//! | `SYSTOLE_MATRIX=all` | Runs the pairwise-covering list, and the [`scenarios`] |
//! | `SYSTOLE_MATRIX=sample` | Runs a sample of it, as the gate does |
//! | `SYSTOLE_MATRIX_SEED` | Selects another list |
//! | `SYSTOLE_MATRIX_LOGS` | Directory for the logs of tests that fail |
//! | `SYSTOLE_PACKAGES` | Directory with the Debian packages; by default this build is packaged |
//!
//! Without `SYSTOLE_MATRIX` or a filter, only the tests of the harness run.
//!
//! The full name of any meaningful cell runs that cell, even if it is not in the list, and a filter
//! that starts with `scenario::` runs those scenarios. Both need root, cgroup v2, loop devices,
//! `/dev/net/tun` and [`PROGRAMS`]. Without them they are reported as ignored; with `CI=true`, that
//! is a failure.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    missing_docs,
    reason = "a custom test harness: it prints its results and spawns the programs under test"
)]

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use std::{env, fs, io};

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use systole_lab::namespaces::{NamespaceSide, enter_namespaces};
use systole_test_support::fixtures;
use tempfile::TempDir;

use cell::Cell;
use hosts::{Hosts, run_here};

mod cell;
mod faults;
mod hosts;
mod known;
mod pair;
mod plan;
mod restart;
mod run;
mod scenarios;
mod setup;
mod situation;
mod verdict;

/// These variables tell a child process its test, and the image of its hosts.
const CELL: &str = "SYSTOLE_MATRIX_CELL";
const IMAGE: &str = "SYSTOLE_MATRIX_IMAGE";
/// A child process prints this before each violation.
const VIOLATION: &str = "VIOLATED ";
const DEFAULT_SEED: u64 = 1;

const PROGRAMS: [&str; 12] = [
    "/lib/systemd/systemd",
    "/usr/bin/dbus-daemon",
    "/lib/systemd/system/dbus.service",
    "/usr/bin/dpkg-shlibdeps",
    "/usr/bin/ipmi_sim",
    "/usr/bin/ipmitool",
    "/usr/bin/pgrep",
    "/usr/bin/python3",
    "/usr/sbin/fence_ipmilan",
    "/usr/sbin/nft",
    "/sbin/mkfs.ext4",
    "/bin/ping",
];

/// What the cells of one run share.
#[derive(Default)]
struct Matrix {
    /// Whether this run is meant to boot hosts.
    is_selected: bool,
    /// The directory with the hosts' image, which the first cell builds.
    work: OnceLock<TempDir>,
    tally: Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    cells: usize,
    new_faults: Vec<String>,
    known_faults: Vec<String>,
}

/// Returns the path of a file in this directory.
fn source(name: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    root.join("tests/matrix").join(name)
}

fn main() -> ExitCode {
    match env::var(CELL) {
        Ok(name) => inside(&name),
        Err(_) => outside(),
    }
}

fn outside() -> ExitCode {
    let mut arguments = Arguments::from_args();
    arguments.test_threads = arguments.test_threads.or(Some(4));
    let seed = env::var("SYSTOLE_MATRIX_SEED").map_or(DEFAULT_SEED, |it| {
        it.parse().expect("SYSTOLE_MATRIX_SEED must be a number")
    });
    let selection = env::var("SYSTOLE_MATRIX").ok();
    let matrix = Arc::new(Matrix {
        is_selected: selection.is_some() || arguments.filter.is_some(),
        ..Matrix::default()
    });
    let mut trials = Vec::new();
    let (cells, generated) = match arguments.filter.as_deref().and_then(Cell::parse) {
        Some(cell) => (vec![cell], 1),
        None => {
            let list = plan::covering(seed);
            trials = self_tests(list.clone());
            let mut names = vec![restart::NAME.to_owned()];
            let filter = arguments.filter.as_deref().unwrap_or_default();
            if selection.as_deref() == Some("all") || filter.starts_with(scenarios::PREFIX) {
                names.extend(scenarios::all().into_iter().map(|it| it.name));
            }
            trials.extend(names.into_iter().map(|name| {
                let matrix = Arc::clone(&matrix);
                Trial::ignorable_test(name.clone(), move || matrix.run_scripted(&name))
            }));
            let generated = list.len() + pair::cells().len();
            match selection.as_deref() {
                Some("all") => ([list, pair::cells()].concat(), generated),
                Some("sample") | None => (plan::sample(list), generated),
                Some(text) => panic!("SYSTOLE_MATRIX={text}: expected `all` or `sample`"),
            }
        }
    };
    trials.extend(cells.into_iter().map(|cell| {
        let matrix = Arc::clone(&matrix);
        Trial::ignorable_test(cell.to_string(), move || matrix.run(cell))
    }));
    let conclusion = libtest_mimic::run(&arguments, trials);
    let tally = matrix.tally.lock().unwrap();
    if tally.cells > 0 {
        let (new, known) = (&tally.new_faults, &tally.known_faults);
        known.iter().for_each(|it| println!("known fault: {it}"));
        new.iter().for_each(|it| println!("NEW FAULT: {it}"));
        println!(
            "matrix: ran {} of {generated} cells (seed {seed}); {} new faults, {} known",
            tally.cells,
            new.len(),
            known.len()
        );
    }
    conclusion.exit_code()
}

/// Tests of the harness itself.
fn self_tests(list: Vec<Cell>) -> Vec<Trial> {
    let test = |name: &str, check: Box<dyn FnOnce() + Send>| {
        Trial::test(format!("harness::{name}"), || {
            check();
            Ok(())
        })
    };
    vec![
        test(
            "the_list_covers_all_pairs",
            Box::new(move || plan::check(&list)),
        ),
        test("known_faults_name_cells", Box::new(known::check)),
        test(
            "expectations_follow_the_guarantees",
            Box::new(situation::check),
        ),
        test("scenarios_have_distinct_names", Box::new(scenarios::check)),
        test("the_ledger_shows_violations", Box::new(verdict::check)),
    ]
}

/// Returns what this machine lacks.
fn unmet_requirement() -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("root".to_owned());
    }
    let mut files = PROGRAMS
        .iter()
        .chain(&["/dev/loop-control", "/dev/net/tun"]);
    if let Some(missing) = files.find(|it| !Path::new(it).exists()) {
        return Some((*missing).to_owned());
    }
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    if !mounts.contains(" cgroup2 rw") {
        return Some("a writable cgroup v2 hierarchy".to_owned());
    }
    let unshare = Command::new("unshare").args(["-mnp", "true"]).output();
    let has_namespaces = unshare.is_ok_and(|it| it.status.success());
    (!has_namespaces).then(|| "namespaces".to_owned())
}

impl Matrix {
    /// Returns the result of a test that boots hosts, if it is not to run.
    fn ignored(&self) -> Option<Completion> {
        if !self.is_selected {
            return Some(Completion::ignored_with(".ci/hosts runs it"));
        }
        let why = format!("the failure matrix needs {}", unmet_requirement()?);
        fixtures::require(false, &why);
        Some(Completion::ignored_with(why))
    }

    fn image(&self) -> PathBuf {
        let work = self.work.get_or_init(|| {
            let work = TempDir::new().unwrap();
            let packages = env::var_os("SYSTOLE_PACKAGES").map(PathBuf::from);
            let packages = packages.unwrap_or_else(|| {
                let mut build = Command::new(source("../../src/packages/build"));
                build.args(["--program", env!("CARGO_BIN_EXE_systole")]);
                run_here(build.args(["--only", "deb", "--fast"]).arg(work.path()));
                work.path().to_owned()
            });
            run_here(Command::new(source("image")).arg(packages).arg(work.path()));
            work
        });
        work.path().join("image")
    }

    /// Runs a test in a child process. Returns whether it completed, and its output.
    fn run_child(&self, name: &str) -> io::Result<(bool, String)> {
        drop(fs::remove_dir_all(log_dir(name)));
        let mut child = Command::new(env::current_exe()?);
        let output = child.env(CELL, name).env(IMAGE, self.image()).output()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let dir = log_dir(name);
        if dir.exists() {
            fs::write(dir.join("timeline"), &text)?;
        }
        Ok((output.status.success(), text))
    }

    /// Runs a test that makes its own assertions.
    fn run_scripted(&self, name: &str) -> Result<Completion, Failed> {
        if let Some(ignored) = self.ignored() {
            return Ok(ignored);
        }
        match self.run_child(name)? {
            (true, _) => Ok(Completion::Completed),
            (false, text) => Err(text.into()),
        }
    }

    fn run(&self, cell: Cell) -> Result<Completion, Failed> {
        if let Some(ignored) = self.ignored() {
            return Ok(ignored);
        }
        let (has_completed, text) = self.run_child(&cell.to_string())?;
        let known = known::faults_of(&cell);
        let mut tally = self.tally.lock().unwrap();
        tally.cells += 1;
        let new_before = tally.new_faults.len();
        for violation in text.lines().filter_map(|it| it.strip_prefix(VIOLATION)) {
            let (property, _) = violation.split_once(':').unwrap();
            match known
                .iter()
                .find(|it| it.properties.iter().any(|it| it == property))
            {
                Some(it) => {
                    (tally.known_faults).push(format!("{cell}: {violation}. {}", it.reason))
                }
                None => tally.new_faults.push(format!("{cell}: {violation}")),
            }
        }
        if !has_completed {
            tally
                .new_faults
                .push(format!("{cell}: the cell did not complete"));
        }
        match tally.new_faults.len() == new_before {
            true => Ok(Completion::Completed),
            false => Err(text.into()),
        }
    }
}

/// Returns the directory for the logs of a test that has failed.
fn log_dir(name: &str) -> PathBuf {
    let default = || Path::new(env!("CARGO_TARGET_TMPDIR")).join("matrix");
    let all = env::var_os("SYSTOLE_MATRIX_LOGS").map_or_else(default, PathBuf::from);
    all.join(name.replace("::", "."))
}

fn inside(name: &str) -> ExitCode {
    if let NamespaceSide::Outside(code) = enter_namespaces().unwrap() {
        return ExitCode::from(code);
    }
    if name == restart::NAME {
        restart::run(&Hosts::new(1, Duration::ZERO));
        return ExitCode::SUCCESS;
    }
    if let Some(scenario) = scenarios::all().into_iter().find(|it| it.name == name) {
        (scenario.run)();
        return ExitCode::SUCCESS;
    }
    let cell = Cell::parse(name).unwrap();
    let hosts = Hosts::new(cell.hosts(), Duration::ZERO);
    let result = catch_unwind(AssertUnwindSafe(|| match cell.topology {
        cell::Topology::Pair => pair::run(&hosts, cell),
        _ => run::CellRun::run(&hosts, cell),
    }));
    for violation in result.iter().flatten() {
        println!("{VIOLATION}{violation}");
    }
    if !result.as_ref().is_ok_and(Vec::is_empty) {
        hosts.save_logs();
    }
    ExitCode::from(u8::from(result.is_err()))
}
